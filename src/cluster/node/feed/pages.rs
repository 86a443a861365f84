//! Builds one page of changed keys for a poll. The keys come from the engine's ring of recent changes, or else from a
//! walk of the index. If neither covers all changes since the poll's bookmark, the reply reports a gap.

use crate::env::Env;
use crate::limits::FEED_LOOKED_MAX;
use crate::replica::Replica;
use gtstore_engine::{Engine, Met, Outline, Search};
use gtstore_protocol::limits::watch::NAMES_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, tag_of};
use gtstore_protocol::types::{Incarnation, Key, Lived, SectorId, Shard};
use gtstore_protocol::wire::peer::{Bookmark, Names, Poll, Since, Walk};
use gtstore_values::register::is_reserved;

/// What this process needs to validate bookmarks, the positions in the stream of changes from which watches resume.
#[derive(Debug)]
pub(super) struct Pages {
    /// The incarnations that this process has named in the bookmarks that it has given to watches.
    lives: Vec<Incarnation>,
    /// The last incarnation of the previous process, unless that process may have lost written records.
    former: Option<Lived>,
    has_stopped_in_order: bool,
    is_first_process: bool,
}

impl Pages {
    pub(super) fn new(replica: &Replica) -> Self {
        let is_whole = !replica.trust.has_lost(Durability::Os) && !replica.trust.has_lost(Durability::Sync);
        Self {
            lives: Vec::new(),
            former: replica.identity.former.first().copied().filter(|_| is_whole),
            has_stopped_in_order: replica.has_stopped_in_order,
            is_first_process: !replica.trust.has_lost(Durability::Memory),
        }
    }

    pub(super) fn page(&mut self, poll: &Poll, env: &mut Env) -> Names {
        let (engine, end) = (&env.replica.engine, self.end(env));
        let log = match &poll.since {
            Since::Now => {
                return Names::Page { keys: Vec::new(), next: Since::Bookmark(end), has_more: false };
            }
            Since::Walk(walk) if self.lives.contains(&walk.then.life) => {
                return walk_on(poll, walk.clone(), env);
            }
            Since::Bookmark(at)
                if self.lives.contains(&at.life) && engine.has_names(poll.keyspace, at.number) =>
            {
                return from_ring(poll, *at, end, env);
            }
            Since::Bookmark(at) if self.lives.contains(&at.life) || self.goes_on_from(*at, poll, env) => {
                at.log
            }
            Since::Start if self.is_first_process => 0,
            Since::Start | Since::Bookmark(_) | Since::Walk(_) => return Names::Gap,
        };
        // Return an empty page. The watch then polls again for the first page of the index scan, which so counts
        // against the cap on such pages per turn.
        let walk = Walk { log, sector: SectorId(0), is_valueless: false, after: None, then: end };
        match can_walk(poll, log, env) {
            true => Names::Page { keys: Vec::new(), next: Since::Walk(walk), has_more: true },
            false => Names::Gap,
        }
    }

    /// The bookmark that follows all changes so far.
    fn end(&mut self, env: &Env) -> Bookmark {
        let (engine, life) = (&env.replica.engine, env.replica.identity.incarnation);
        if self.lives.last() != Some(&life) {
            self.lives.push(life);
        }
        Bookmark { life, number: engine.next_name(), log: engine.next_trace() }
    }

    /// Whether a watch can resume from a bookmark that this node gave out before its restart. The log must have every
    /// write that the watch may have seen. In an eventual keyspace that needs an orderly stop, because reads show
    /// writes that are not in the log yet, and a crash loses those without a trace.
    fn goes_on_from(&self, at: Bookmark, poll: &Poll, env: &Env) -> bool {
        let is_whole = self.has_stopped_in_order || poll.keyspace.is_strong();
        is_whole && self.former.is_some_and(|former| former.life == at.life && at.log <= former.until)
            || env.is_planted(Mutant::ResumePastCrash)
    }
}

fn is_wanted(poll: &Poll, key: &[u8]) -> bool {
    poll.keys.covers(key) && !(poll.keyspace.is_strong() && is_reserved(key))
}

fn from_ring(poll: &Poll, from: Bookmark, end: Bookmark, env: &Env) -> Names {
    let mut keys: Vec<Key> = Vec::new();
    for (looked, name) in env.replica.engine.names_since(from.number).enumerate() {
        if looked >= FEED_LOOKED_MAX || keys.len() >= NAMES_MAX {
            let next = Bookmark { number: name.number, log: name.log.min(end.log), ..end };
            return Names::Page { keys, next: Since::Bookmark(next), has_more: true };
        }
        let is_repeat = keys.last().is_some_and(|last| last == name.key);
        if name.keyspace == poll.keyspace && !is_repeat && is_wanted(poll, name.key) {
            keys.push(Key::copy_from_slice(name.key));
        }
    }
    Names::Page { keys, next: Since::Bookmark(end), has_more: false }
}

/// Whether a walk would find every change from this log position on. There is no walk for a single key, since reading
/// it is cheaper.
fn can_walk(poll: &Poll, log: u64, env: &Env) -> bool {
    let is_logged = env.base.view.durability(poll.keyspace) != Durability::Memory;
    poll.keys.is_prefix && is_logged && env.replica.engine.has_traces(poll.keyspace, log)
}

/// The next page of a scan of the index for changed keys. Keys that change during the scan are found afterwards in the
/// engine's ring buffer of recent changes.
fn walk_on(poll: &Poll, mut walk: Walk, env: &mut Env) -> Names {
    if !can_walk(poll, walk.log, env) {
        return Names::Gap;
    }
    let (mut keys, mut left, mut search) = (Vec::new(), NAMES_MAX, Search::new(&poll.keys.bytes, NAMES_MAX));
    let sectors = env.table().map_or(0, |table| table.sectors.len());
    while usize::from(walk.sector.0) < sectors {
        if search.is_spent() {
            return Names::Page { keys, next: Since::Walk(walk), has_more: true };
        }
        let (shard, after) = ((poll.keyspace, walk.sector), walk.after.take());
        let (found, passed) = match walk.is_valueless {
            false => stored_keys(shard, after.as_deref(), &mut search, left, &mut env.replica.engine),
            true if env.is_planted(Mutant::WalkWithoutForgotten) => (Vec::new(), None),
            true => (env.replica.engine.valueless_keys(shard, after.as_ref()).take(left).collect(), None),
        };
        left -= found.len();
        walk.after = passed.or_else(|| found.last().filter(|_| left == 0).map(|(key, _)| key.clone()));
        let changed = found.into_iter().filter(|(key, log)| *log >= walk.log && is_wanted(poll, key));
        keys.extend(changed.map(|(key, _)| key));
        if walk.after.is_some() {
            return Names::Page { keys, next: Since::Walk(walk), has_more: true };
        }
        walk.sector.0 += u16::from(walk.is_valueless);
        walk.is_valueless = !walk.is_valueless;
    }
    Names::Page { keys, next: Since::Bookmark(walk.then), has_more: true }
}

/// Up to `count` of a shard's keys with the search's prefix, each with the log position of its latest value. If the
/// search ends the page sooner, it also returns the key after which the next page goes on.
fn stored_keys(
    shard: Shard,
    after: Option<&[u8]>,
    search: &mut Search<'_>,
    count: usize,
    engine: &mut Engine,
) -> (Vec<(Key, u64)>, Option<Key>) {
    engine.prepare_search(shard, search, after.is_some());
    let latest = |outline: &Outline| {
        let locations = outline.siblings().iter().map(|sibling| sibling.content.location);
        locations.map(|location| location.map_or(u64::MAX, |it| it.position)).max().unwrap_or(0)
    };
    let (after, mut found) = (after.map_or((0, &b""[..]), |key| (tag_of(key), key)), Vec::new());
    for Met { key, outline, .. } in engine.matching(shard, after, search).take(count) {
        let key = Key::copy_from_slice(key);
        let Some(outline) = outline else { return (found, Some(key)) };
        found.push((key, latest(&outline)));
    }
    (found, None)
}
