//! Keys that a command uses without naming them, as scripts and SORT do. They are loaded on demand.

use super::database::KeyIndex;
use super::listed::Lister;
use super::view::{Stored, View};
use super::work::TOO_MUCH_WORK;
use crate::reply::Reply;
use crate::scripts::Interpreter;
use bytes::Bytes;
use gtstore_protocol::wire::peer::Publication;

/// The work that is charged for fetching one key, in steps of about a nanosecond.
const FETCH_STEPS: usize = 1500;

const NO_SURROUNDINGS: Reply = Reply::fixed_error("ERR this command needs a strong keyspace");
/// No client sees this error, since the commands then run again at another node.
const OUT_OF_REACH: Reply = Reply::fixed_error("ERR the command needs a key of another group");

/// The source of keys that a command uses without naming them. If it lacks a key or a listing, it reports that as
/// absent or empty. Its owner then discards the commands' results, and runs them again once the data is there.
pub trait Surroundings: std::fmt::Debug {
    /// What a key holds. The outer `None` means that the commands cannot run here.
    fn fetch(&self, key: &Bytes) -> Option<Option<Stored>>;

    /// The source of listings of keys; none if commands that need one cannot run here.
    fn lister(&self) -> Option<&dyn Lister>;

    /// The keys of the whole database at this instant, if the commands run at its only leader.
    fn index(&self) -> Option<&dyn KeyIndex> {
        None
    }

    /// The Lua interpreter; `None` if scripts cannot run here.
    fn interpreter(&self) -> Option<&Interpreter>;

    /// How many subscribers would get a message. Until they are counted this is 1, and the results are discarded.
    fn receivers(&self, message: &Publication) -> u32;

    /// How many copies every acknowledged write has.
    fn write_quorum(&self) -> u8;

    /// The number of the database; `None` for a keyspace that is selected by its name.
    fn database(&self) -> Option<u8>;

    /// What times the commands that a script calls; `None` if they are not timed.
    fn stopwatch(&self) -> Option<&crate::timing::Stopwatch> {
        None
    }
}

impl<'a> View<'a> {
    /// Loads a key that the command has not named, unless it is loaded already.
    ///
    /// # Errors
    /// The key is not available at this node, or a limit is exceeded. The command must end with this error.
    pub fn reach(&mut self, key: &Bytes) -> Result<(), Reply> {
        if self.place(key).is_some() {
            return Ok(());
        }
        let (surroundings, loaded) = (self.surroundings().ok_or(NO_SURROUNDINGS)?, self.key_count());
        let reserved = self.work().reserve(FETCH_STEPS);
        if reserved.is_err() || loaded >= self.limits().keys() {
            return Err(self.note_over_limit(TOO_MUCH_WORK));
        }
        let stored = surroundings.fetch(key).ok_or_else(|| self.note_over_limit(OUT_OF_REACH))?;
        self.load(key.clone(), stored);
        Ok(())
    }

    pub(super) fn lister(&self) -> Result<&'a dyn Lister, Reply> {
        self.surroundings().and_then(Surroundings::lister).ok_or_else(|| self.note_over_limit(OUT_OF_REACH))
    }

    pub(crate) fn interpreter(&self) -> Result<&'a Interpreter, Reply> {
        self.surroundings().and_then(Surroundings::interpreter).ok_or(NO_SURROUNDINGS)
    }
}
