//! One page of names: from the ring, or else from a walk of the index, if either can tell all that has changed.

use crate::limits::FEED_LOOKED_MAX;
use crate::node::env::Env;
use crate::node::replica::Replica;
use crate::register::is_reserved;
use gtstore_protocol::limits::watch::NAMES_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Incarnation, Key, Lived, SectorId};
use gtstore_protocol::wire::peer::{Bookmark, Names, Poll, Since, Walk};

/// What this process knows of the bookmarks that its directory has given out.
#[derive(Debug)]
pub(super) struct Pages {
    /// The incarnations in this process's bookmarks.
    lives: Vec<Incarnation>,
    /// The last incarnation of the process before, unless that may have lost written records.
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

    pub(super) fn page(&mut self, poll: &Poll, env: &Env) -> Names {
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
        // Its first page is asked for like the others, so that it counts against the turn.
        let walk = Walk { log, sector: SectorId(0), is_valueless: false, after: None, then: end };
        match can_walk(poll, log, env) {
            true => Names::Page { keys: Vec::new(), next: Since::Walk(walk), has_more: true },
            false => Names::Gap,
        }
    }

    /// The bookmark behind all changes so far.
    fn end(&mut self, env: &Env) -> Bookmark {
        let (engine, life) = (&env.replica.engine, env.replica.identity.incarnation);
        if self.lives.last() != Some(&life) {
            self.lives.push(life);
        }
        // After a crash, the positions behind the durable one are used again.
        Bookmark { life, number: engine.next_name(), log: engine.durable_position() }
    }

    /// Whether the log has all that the former process may have shown since a bookmark. An eventual read shows writes
    /// that are not in the log yet, and a crash takes them back without a trace.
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

/// Whether a walk would find every change from this log position on. One key is read sooner than it is searched for.
fn can_walk(poll: &Poll, log: u64, env: &Env) -> bool {
    let is_logged = env.base.view.durability(poll.keyspace) != Durability::Memory;
    poll.keys.is_prefix && is_logged && env.replica.engine.has_traces(poll.keyspace, log)
}

/// The next part of a walk. Keys that change meanwhile are in the ring.
fn walk_on(poll: &Poll, mut walk: Walk, env: &Env) -> Names {
    let engine = &env.replica.engine;
    if !can_walk(poll, walk.log, env) {
        return Names::Gap;
    }
    let (mut keys, mut left) = (Vec::new(), NAMES_MAX);
    let sectors = env.table().map_or(0, |table| table.sectors.len());
    while usize::from(walk.sector.0) < sectors {
        let (shard, after) = ((poll.keyspace, walk.sector), walk.after.take());
        let found: Vec<(Key, u64)> = match walk.is_valueless {
            false => engine.stored_keys(shard, after.as_ref()).take(left).collect(),
            true if env.is_planted(Mutant::WalkWithoutForgotten) => Vec::new(),
            true => engine.valueless_keys(shard, after.as_ref()).take(left).collect(),
        };
        left -= found.len();
        walk.after = found.last().filter(|_| left == 0).map(|(key, _)| key.clone());
        let changed = found.into_iter().filter(|(key, log)| *log >= walk.log && is_wanted(poll, key));
        keys.extend(changed.map(|(key, _)| key));
        if left == 0 {
            return Names::Page { keys, next: Since::Walk(walk), has_more: true };
        }
        walk.sector.0 += u16::from(walk.is_valueless);
        walk.is_valueless = !walk.is_valueless;
    }
    Names::Page { keys, next: Since::Bookmark(walk.then), has_more: true }
}
