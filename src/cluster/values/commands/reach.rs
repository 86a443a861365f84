//! Keys that a command uses without naming them, as scripts and SORT do. A view gets them from its surroundings.

use super::view::{Stored, View};
use super::work::TOO_MUCH_WORK;
use crate::values::call::Call;
use crate::values::reply::Reply;
use crate::values::scripts::Interpreter;
use bytes::Bytes;
use gtstore_protocol::limits::REDIS_TRANSACTION_KEYS_MAX;

/// Steps to fetch one key.
const FETCH_STEPS: usize = 1500;

const NO_SURROUNDINGS: Reply = Reply::fixed_error("ERR this command needs a strong keyspace");
/// No client sees it, since the commands run again elsewhere.
const OUT_OF_REACH: Reply = Reply::fixed_error("ERR the command needs a key of another group");

/// The database around a view. What it does not have yet, it takes for absent or empty: it then drops the view's
/// results, and has the commands run again.
pub trait Surroundings: std::fmt::Debug {
    /// What a key holds; none if the commands cannot run here.
    fn fetch(&self, key: &Bytes) -> Option<Option<Stored>>;

    /// The reply to a command that lists keys; none if the commands cannot run here.
    fn list(&self, call: &Call) -> Option<Reply>;

    /// None if scripts cannot run here.
    fn interpreter(&self) -> Option<&Interpreter>;
}

impl<'a> View<'a> {
    /// Loads a key, unless it is loaded.
    ///
    /// # Errors
    /// The command must end.
    pub fn reach(&mut self, key: &Bytes) -> Result<(), Reply> {
        if self.place(key).is_some() {
            return Ok(());
        }
        let (surroundings, loaded) = (self.surroundings().ok_or(NO_SURROUNDINGS)?, self.key_count());
        let reserved = self.work().reserve(FETCH_STEPS);
        if reserved.is_err() || loaded >= REDIS_TRANSACTION_KEYS_MAX {
            return Err(self.note_over_limit(TOO_MUCH_WORK));
        }
        let stored = surroundings.fetch(key).ok_or_else(|| self.note_over_limit(OUT_OF_REACH))?;
        self.load(key.clone(), stored);
        Ok(())
    }

    /// Answers KEYS or the like. It does not see the view's changes.
    pub(in crate::values) fn list(&self, call: &Call) -> Result<Reply, Reply> {
        let reply = self.surroundings().and_then(|it| it.list(call));
        reply
            .inspect(|reply| self.work().charge(reply.weight()))
            .ok_or_else(|| self.note_over_limit(OUT_OF_REACH))
    }

    pub(in crate::values) fn interpreter(&self) -> Result<&'a Interpreter, Reply> {
        self.surroundings().and_then(Surroundings::interpreter).ok_or(NO_SURROUNDINGS)
    }
}
