//! Commands on a whole database, as one step at its only leader (`docs/design/redis.md`, "Steps on a whole database").
//!
//! The leader's index has the keys. A key of which the index is not sure is loaded, as a script would load it.

use super::glob;
use super::scan::Scan;
use super::view::View;
use super::words::Outcome;
use super::work::TOO_MUCH_WORK;
use crate::footprint::{BUFFER, ITEM};
use crate::loans::cancel;
use crate::reply::Reply;
use crate::runs::{Counted, LeaderPage, PageWanted};
use crate::single_key::EMPTY_KEY;
use crate::table::{self, Class, Database};
use bytes::Bytes;
use gtstore_protocol::limits::SCAN_KEYS_MAX;
use gtstore_protocol::wire::peer::{KeyFilter, Position};

/// The work of one page of the index, in steps of about a nanosecond.
const PAGE_STEPS: usize = 500_000;
/// The work of one key that a count must look at.
const COUNTED_KEY_STEPS: usize = 60;

/// The error of a step that has found [its index unrepaired](KeyIndex::is_unrepaired).
pub const UNREPAIRED: &str = "TRYAGAIN the database's leader is new, and cannot list all keys until the owners' copies \
     are repaired; nothing was changed; SCAN works meanwhile; see `gtstore health` if this lasts";

/// The keys of a database at the instant of a step. A method returns `None` if the commands cannot run here and now.
pub trait KeyIndex {
    /// One page of the keys, by their stored names.
    fn page(&self, wanted: &PageWanted) -> Option<LeaderPage>;

    /// Counts the keys. It leaves the sectors for `later` that would have it walk more than `looks` keys.
    fn count(&self, looks: &mut usize) -> Option<Counted>;

    /// Whether a method has returned `None` because the leader may lack writes of an earlier term.
    fn is_unrepaired(&self) -> bool;

    /// The cluster's number of sectors.
    fn sectors(&self) -> usize;
}

/// The keys from one position to another.
pub(super) struct Stretch {
    pub(super) keys: Vec<Bytes>,
    /// Where the stretch ends; `None` at the end of the database.
    pub(super) next: Option<Position>,
}

/// KEYS, DBSIZE, RANDOMKEY and FLUSHDB.
pub(crate) fn run(view: &mut View<'_>, args: &[Bytes]) -> Outcome {
    match table::find(&args[0]).map(|spec| &spec.class) {
        Some(Class::Database(Database::Flush)) => flush(view),
        Some(&Class::Database(command)) => view.list(command, &args[1..]),
        Some(Class::Keys(_) | Class::Session(_)) | None => Err(Reply::SYNTAX),
    }
}

/// What the index is told of a pattern. It need not match one that is only a prefix and stars.
#[must_use]
pub fn filter_of(pattern: &Bytes) -> KeyFilter {
    let prefix = pattern.slice_ref(glob::plain_prefix(pattern));
    let is_prefix =
        pattern[prefix.len()..].starts_with(b"*") && pattern[prefix.len()..].iter().all(|&it| it == b'*');
    KeyFilter { prefix, pattern: if is_prefix { Bytes::new() } else { pattern.clone() } }
}

fn flush(view: &mut View<'_>) -> Outcome {
    let keys_max = view.limits().keys();
    let Some(Stretch { keys, .. }) = view.indexed_keys(&Scan::of_keys(0, None, keys_max + 1, None))? else {
        return Err(view.lister().err().unwrap_or(Reply::SYNTAX));
    };
    if keys.len() > keys_max {
        // Unlike the errors of other limits, this one does not bring a long step about. The manager is asked first.
        return Err(Reply::error(format!(
            "ERR too large for one atomic step: a flush of more than {keys_max} keys needs the manager, which has not \
             carried it out; no key was deleted; see `gtstore health`"
        )));
    }
    for key in keys {
        let key = if key.is_empty() { Bytes::from_static(EMPTY_KEY) } else { key };
        view.reach(&key)?;
        cancel(view, &key);
        view.take(&key);
    }
    Ok(Reply::OK)
}

impl<'a> View<'a> {
    pub(super) fn index(&self) -> Option<&'a dyn KeyIndex> {
        self.surroundings()?.index()
    }

    /// The keys of one SCAN before the running commands; `None` without an index. A key that is absent may be among
    /// them if it is loaded.
    pub(super) fn indexed_keys(&mut self, scan: &Scan) -> Result<Option<Stretch>, Reply> {
        let Some(index) = self.index() else { return Ok(None) };
        let filter = scan.pattern.as_ref().map(filter_of).unwrap_or_default();
        let client_name = |key: Bytes| if key == EMPTY_KEY { Bytes::new() } else { key };
        let matches = |key: &Bytes| scan.pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, key));
        let (mut keys, mut next) = (Vec::new(), Some(Position::of_cursor(scan.cursor)));
        while let Some(from) = next.filter(|_| keys.len() < scan.count) {
            self.reserve_listing(PAGE_STEPS)?;
            let count = u16::try_from(scan.count - keys.len()).unwrap_or(u16::MAX).min(SCAN_KEYS_MAX);
            let Some(page) = index.page(&PageWanted { from, count, filter: filter.clone() }) else {
                return Ok(None);
            };
            let found = page.sure.into_iter().map(|key| (key, true));
            for (key, is_sure) in found.chain(page.unsure.into_iter().map(|key| (key, false))) {
                let key = client_name(key);
                if !matches(&key) {
                    continue;
                }
                self.hold(1, 2 * ITEM + BUFFER + key.len()).map_err(|error| self.note_over_limit(error))?;
                if !is_sure || scan.kind.is_some() {
                    self.reach(&key)?;
                }
                if scan.kind.is_none() || self.kind_of(&key).is_some_and(|kind| scan.admits(kind)) {
                    keys.push(key);
                }
            }
            next = page.next;
        }
        Ok(Some(Stretch { keys, next }))
    }

    /// The number of keys before the running commands; `None` without an index.
    pub(super) fn indexed_size(&mut self) -> Result<Option<i64>, Reply> {
        let looks_max = self.work().left() / COUNTED_KEY_STEPS;
        let mut looks = looks_max;
        let Some(counted) = self.index().and_then(|index| index.count(&mut looks)) else { return Ok(None) };
        self.work().charge((looks_max - looks) * COUNTED_KEY_STEPS + PAGE_STEPS);
        if !counted.later.is_empty() {
            return Err(self.note_over_limit(TOO_MUCH_WORK));
        }
        counted.unsure.iter().try_for_each(|key| self.reach(key))?;
        let existing = counted.unsure.iter().filter(|key| self.has_existed(key)).count();
        Ok(Some((counted.keys + existing as u64).cast_signed()))
    }

    /// Whether a key that is loaded has existed before the running commands.
    pub(super) fn has_existed(&self, key: &Bytes) -> bool {
        self.surroundings().and_then(|it| it.fetch(key)).flatten().is_some()
    }
}
