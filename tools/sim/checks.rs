//! Consistency checks on a history. They use the clients' requests, replies and timing, not the cluster's internals.

use super::clocks::Clocks;
use super::process::Process;
use super::swarm::Space;
use super::workload::{Asked, Op, Told, key_bytes};
use super::world::{Seen, World};
use gtstore_protocol::limits::STAMP_SKEW_MS_MAX;
use gtstore_protocol::types::{Dot, Key, KeyspaceId};
use std::collections::BTreeMap;

/// Upper bound on the lifetime of a write attempt, however it is delayed.
const ATTEMPT_US: u64 = 10_000_000;
/// How far a stamp may be from the cluster's time: a node's bounds on that time are up to a second apart, and the reply
/// that tells it to a client may take the two seconds of a call.
const TIME_UNSURE_US: u64 = 3_000_000;

/// Returns a description of every violated guarantee.
///
/// `spaces` are the keyspaces with their ids. `off` has the periods in which clocks were wrong by hours.
pub(super) fn check(
    history: &[Op],
    spaces: &[(Space, KeyspaceId)],
    world: &World,
    off: Option<&Clocks>,
) -> Vec<String> {
    let (seen, skew_us) = (&world.seen, world.skew_ms_max * 1000);
    let is_off = |process: &Process| process.wall_skew_ms.unsigned_abs() > world.skew_ms_max;
    let mut servers = world.procs.iter().filter(|process| process.is_node()).chain(world.procs.first());
    let is_time_right = off.is_none() && !servers.any(is_off);
    let mut broken: Vec<String> = Vec::new();
    let mut by_key: BTreeMap<(usize, usize), Vec<&Op>> = BTreeMap::new();
    for op in history {
        by_key.entry((op.space, op.key)).or_default().push(op);
    }
    for ((space, key), ops) in by_key {
        let Some((space, id)) = spaces.get(space) else { continue };
        let judge = Judge { space, id: *id, key: key_bytes(key), ops: &ops, seen, skew_us, off };
        for op in &ops {
            if let Told::Values(values, _) = &op.told
                && op.asked == Asked::Get
            {
                judge.values(op, values, &mut broken);
                if op.is_last && space.is_lww() && is_time_right {
                    judge.last_write_stands(op, values, &mut broken);
                }
            }
            if matches!(op.told, Told::Values(..)) {
                judge.covers_acknowledged(op, &mut broken);
            }
            let true_ms = || world.procs[0].now(op.start_us).wall.0;
            if is_time_right && op.given.stamp.wall().0 > true_ms() + judge.stamp_error_us() / 1000 {
                broken.push(judge.say(op, "a stamp was taken that is ahead of the cluster's time"));
            }
            if op.is_foreign && matches!(op.told, Told::Stored(_)) {
                broken.push(judge.say(op, "a context of another cluster was taken"));
            }
            if space.strict && op.fallbacks > 0 {
                broken.push(judge.say(op, "a fallback was counted although owners alone were to be"));
            }
        }
    }
    broken
}

/// Checks the operations on one key.
struct Judge<'a> {
    space: &'a Space,
    id: KeyspaceId,
    key: Key,
    ops: &'a [&'a Op],
    seen: &'a Seen,
    skew_us: u64,
    off: Option<&'a Clocks>,
}

impl Judge<'_> {
    fn say(&self, read: &Op, what: &str) -> String {
        format!("{} key{} at {} us: {what}", self.space.name, read.key, read.end_us)
    }

    fn writer_of(&self, value: &bytes::Bytes) -> Option<&Op> {
        self.ops.iter().copied().find(|op| op.asked == Asked::Put(value.clone()))
    }

    fn acknowledged_before(&self, read: &Op) -> impl Iterator<Item = (&Op, Dot)> {
        let start_us = read.start_us;
        self.ops.iter().filter_map(move |op| match op.told {
            Told::Stored(dot) if op.end_us < start_us => Some((*op, dot)),
            Told::Stored(_) | Told::Nothing | Told::Values(..) | Told::Failed | Told::Unknown => None,
        })
    }

    /// Whether at least one copy of an acknowledged write must have survived.
    fn is_kept(&self, write: &Op, dot: Dot) -> bool {
        let lost =
            self.seen.losers_since(write.start_us, self.space.settings.durability, Some(dot.actor.node));
        lost.len() < usize::from(write.needed)
    }

    /// Whether a node may have lost all trace of a write started at `since_us`.
    fn is_forgotten_since(&self, since_us: u64) -> bool {
        self.seen.is_forgotten_since(since_us, self.space.settings.durability)
    }

    /// Whether a write was acknowledged, and never retried.
    fn is_stored_once(&self, write: &Op) -> bool {
        matches!(write.told, Told::Stored(_)) && write.op.is_none_or(|op| !self.seen.retried.contains(&op))
    }

    /// The latest time at which an attempt of this write could be in flight.
    fn done_us(&self, write: &Op) -> u64 {
        if self.is_stored_once(write) { write.end_us } else { write.start_us.saturating_add(ATTEMPT_US) }
    }

    /// Whether it is uncertain when the value expires, because a clock was wrong by hours during the write or during
    /// the read.
    fn is_end_unsure(&self, write: &Op, read: &Op) -> bool {
        let were_off = |from_us, until_us| self.off.is_some_and(|clocks| clocks.were_off(from_us, until_us));
        were_off(write.start_us, self.done_us(write)) || were_off(read.start_us, read.end_us)
    }

    /// Whether the read may consider the written value expired.
    fn may_have_expired(&self, write: &Op, read: &Op) -> bool {
        let Some(ttl_ms) = write.ttl_ms else { return false };
        let expires_us = write.start_us.saturating_add(ttl_ms * 1000).saturating_sub(2 * self.skew_us);
        expires_us <= read.end_us || self.is_end_unsure(write, read)
    }

    /// Whether the value had expired on every clock before the read started.
    fn must_have_expired(&self, write: &Op, read: &Op) -> bool {
        let Some(ttl_ms) = write.ttl_ms else { return false };
        let expired_us = self.done_us(write).saturating_add(ttl_ms * 1000 + 2 * self.skew_us + 2000);
        expired_us < read.start_us && !self.is_end_unsure(write, read)
    }

    /// The writes that a read must reflect, among those acknowledged before it began. A write counts if both it and the
    /// read used overlapping quorums of owners, without fallbacks, and no node may have lost the write unnoticed. For
    /// the final read after healing, every write with a surviving copy counts.
    fn known_to(&self, read: &Op) -> impl Iterator<Item = (&Op, Dot)> {
        let by_owners = self.space.quorums_meet() && read.fallbacks == 0;
        let is_last = read.is_last;
        self.acknowledged_before(read)
            .filter(move |(write, _)| is_last || (by_owners && write.fallbacks == 0))
            .filter(move |(write, dot)| {
                self.is_kept(write, *dot) && (is_last || !self.is_forgotten_since(write.start_us))
            })
    }

    /// The time after which a write can no longer take effect: its reply, if it was sent once and stored on owners
    /// only. Otherwise unbounded.
    fn over_us(&self, write: &Op) -> u64 {
        if self.is_stored_once(write) && write.fallbacks == 0 { write.end_us } else { u64::MAX }
    }

    /// Checks that a read's context covers every write that was acknowledged before the read started.
    fn covers_acknowledged(&self, read: &Op, broken: &mut Vec<String>) {
        let Told::Values(values, context) = &read.told else { return };
        for (write, dot) in self.known_to(read) {
            if !context.covers(dot) && !self.seen.is_reaped(self.id, &self.key, dot, read.end_us) {
                broken.push(
                    self.say(read, &format!("acknowledged write {dot} ({:?}) is not known", write.asked)),
                );
            }
        }
        // A read that finds nothing must not have missed a write that only owners acknowledged, since "not found" needs
        // enough owners to overlap every such write. One exception is an owner that has lost the write: it does not
        // report the key as absent, but may answer with an older tombstone that it has received since.
        let is_there = |dot: Dot| !self.seen.is_reaped(self.id, &self.key, dot, read.end_us);
        let may_be_older = |write: &Op| !context.is_empty() && self.is_forgotten_since(write.start_us);
        let mut missed = self.acknowledged_before(read).filter(|(write, dot)| {
            write.fallbacks == 0
                && self.is_kept(write, *dot)
                && is_there(*dot)
                && !context.covers(*dot)
                && !may_be_older(write)
                && !self.seen.was_unaware(write.start_us, read.start_us)
        });
        if values.is_empty() && missed.next().is_some() {
            broken.push(self.say(read, "nothing was found although a write was acknowledged"));
        }
    }

    /// Whether a write's tombstone was removed before a read, so that the write must not be returned. There are three
    /// exceptions. Restoring a key's only copy brings the write back, as a backup should. So does a read with R = 1
    /// from a restored node that has not reached a peer yet. And so does a read that is answered only by nodes that do
    /// not know yet that tombstones were removed without them.
    fn must_stay_gone(&self, dot: Dot, read: &Op) -> bool {
        if self.seen.absences.unaware_during(read.start_us, read.end_us) >= usize::from(read.needed).max(1) {
            return false;
        }
        let is_undone = |at_us| {
            let is_alone = read.needed == 1 && self.seen.was_unaware(at_us, read.start_us);
            (self.space.settings.n == 1 || is_alone) && self.seen.was_restored(at_us, read.end_us)
        };
        self.seen.gone_at(self.id, &self.key, dot, read.start_us).is_some_and(|at_us| !is_undone(at_us))
    }

    fn values(&self, read: &Op, values: &[(Dot, bytes::Bytes)], broken: &mut Vec<String>) {
        for (dot, value) in values {
            let flaw = match self.writer_of(value) {
                None => Some("was never written"),
                Some(write) if write.start_us > read.end_us => Some("was read before it was written"),
                Some(write) if write.told == Told::Failed => Some("was read although its write failed"),
                Some(write) => self.must_have_expired(write, read).then_some("was read, and had expired"),
            };
            broken.extend(flaw.map(|flaw| self.say(read, &format!("value {value:?} {flaw}"))));
            if self.must_stay_gone(*dot, read) {
                broken.push(self.say(read, &format!("value {value:?} ({dot}) is back from the dead")));
            }
            // Only the version vector of a write's context counts. The context may also name the client's own last
            // write, but that survives if the coordinator had not seen it.
            let replaced = self.known_to(read).find(|(write, _)| write.given.vector.covers(*dot));
            if let Some((write, by)) = replaced {
                let what =
                    format!("value {value:?} ({dot}) is back after {:?} ({by}) replaced it", write.asked);
                broken.push(self.say(read, &what));
            }
        }
        if self.space.is_lww() {
            self.latest(read, values, broken);
            self.stays_replaced(read, values, broken);
        } else {
            self.all_there(read, values, broken);
        }
    }

    /// Checks that in an `lww` keyspace a value that was read and replaced does not return under another dot. A retry
    /// cannot bring it back, because a retried write keeps its first timestamp.
    fn stays_replaced(&self, read: &Op, values: &[(Dot, bytes::Bytes)], broken: &mut Vec<String>) {
        for (_, value) in values {
            let replaced = self.known_to(read).find(|(write, _)| {
                self.ops.iter().any(|other| match &other.told {
                    Told::Values(earlier, _) => {
                        earlier.iter().any(|(dot, old)| old == value && write.given.vector.covers(*dot))
                    }
                    Told::Stored(_) | Told::Nothing | Told::Failed | Told::Unknown => false,
                })
            });
            if let Some((write, by)) = replaced {
                let what = format!("value {value:?} is back by a retry after {:?} ({by})", write.asked);
                broken.push(self.say(read, &what));
            }
        }
    }

    /// Checks that in a `siblings` keyspace a read has each acknowledged value, unless it has expired or a writer that
    /// saw it has replaced it.
    fn all_there(&self, read: &Op, values: &[(Dot, bytes::Bytes)], broken: &mut Vec<String>) {
        for (write, dot) in self.known_to(read) {
            let there = values.iter().any(|entry| entry.0 == dot);
            let replaced = self.ops.iter().any(|other| {
                other.asked != Asked::Get
                    && other.told != Told::Failed
                    && other.start_us < read.end_us
                    && other.given.covers(dot)
            });
            let expired = self.may_have_expired(write, read);
            if matches!(write.asked, Asked::Put(_)) && !there && !replaced && !expired {
                broken.push(self.say(read, &format!("acknowledged value {:?} ({dot}) is lost", write.asked)));
            }
        }
    }

    /// How far apart the stamps of two writes of one instant may be, while the servers' clocks are right.
    fn stamp_error_us(&self) -> u64 {
        STAMP_SKEW_MS_MAX * 1000 + TIME_UNSURE_US + 2 * self.skew_us
    }

    /// The writes that may have left what a read has found in an `lww` keyspace.
    fn sources_of(&self, read: &Op, values: &[(Dot, bytes::Bytes)]) -> impl Iterator<Item = &Op> {
        self.ops.iter().copied().filter(move |op| match values.first() {
            Some((_, value)) => op.asked == Asked::Put(value.clone()),
            None => {
                let leaves_nothing = op.asked == Asked::Delete || self.may_have_expired(op, read);
                leaves_nothing && op.told != Told::Failed && op.start_us < read.end_us
            }
        })
    }

    /// Checks that once the cluster is whole, an `lww` keyspace shows no write that had ended well before an
    /// acknowledged one began. That holds whatever the clients' clocks say, and whether either write has been retried,
    /// has counted fallbacks or has missed its quorum. A restored directory may bring a deleted key back.
    fn last_write_stands(&self, read: &Op, values: &[(Dot, bytes::Bytes)], broken: &mut Vec<String>) {
        let unsure_us = self.stamp_error_us();
        let done_us = self.sources_of(read, values).map(|write| self.done_us(write)).max().unwrap_or(0);
        let stands = |write: &Op| write.start_us > done_us + unsure_us && !self.may_have_expired(write, read);
        let newer = self.known_to(read).find(|(write, _)| stands(write));
        if let Some((write, dot)) = newer.filter(|_| self.seen.restored().is_none()) {
            let told = values.first().map(|entry| &entry.1);
            broken
                .push(self.say(read, &format!("{told:?} has outlasted the later {:?} ({dot})", write.asked)));
        }
    }

    /// Checks that in an `lww` keyspace a read never returns a write that finished before another acknowledged write
    /// started, however shortly. That needs no clock, if both were sent once and stored on owners.
    fn latest(&self, read: &Op, values: &[(Dot, bytes::Bytes)], broken: &mut Vec<String>) {
        // A write's timestamp exceeds its predecessor's only if the predecessor was not lost.
        if !self.space.writes_meet() || self.is_forgotten_since(0) {
            return;
        }
        let over_us = self.sources_of(read, values).map(|write| self.over_us(write)).max().unwrap_or(0);
        let newer = self
            .known_to(read)
            .find(|(write, _)| write.start_us > over_us && self.over_us(write) != u64::MAX);
        if let Some((write, dot)) = newer {
            let told = values.first().map(|entry| &entry.1);
            let what = format!("{told:?} was read, older than acknowledged {:?} ({dot})", write.asked);
            broken.push(self.say(read, &what));
        }
    }
}
