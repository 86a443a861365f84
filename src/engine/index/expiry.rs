//! Takes the expired values of eventual keyspaces out of the cache and out of their keyspace's size.
//!
//! An expired value stays in the index and the log until it is reaped, because this node's clock may be wrong. This
//! sweep destroys no data, so it can follow that clock in both directions. Strong keys are deleted by their leader
//! instead. A memory-only value has no copy in the log, so the sweep does not remove it. If memory is short, the sweep
//! reports its key to the caller, which may free the value.
//!
//! ```text
//! resting --a value has expired, or the clock was set back--> sweeping the shards that this concerns --> resting
//! ```

use super::cache::Owners;
use super::census::FIRST_UNCOUNTED;
use super::entry::Entry;
use super::outline::{Kind, Stored};
use super::weight::bytes_of;
use super::{Index, shelf_mut};
use crate::limits::{EXPIRY_KEYS_PER_REST_MS, EXPIRY_REST_MS, TIDIED_KEYS_PER_TURN};
use crate::shards::next_shard;
use gtstore_protocol::types::{Instant, Key, KeyspaceId, Now, Shard, WallMs};
use gtstore_protocol::version::Sibling;
use std::cmp::Ordering;

/// The wall time up to which a shard's values are treated as expired, and so are left out of its key and byte counts. A
/// sweep applies the new time key by key, in the order of their hash tags. So a key's tag shows which time it was
/// counted with, and index entries need no flag for that.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Horizon {
    /// The time of the last complete sweep, and when the next is due.
    swept: Schedule,
    /// The time of the sweep in progress, which holds for the keys with a tag below `tag`. Between sweeps `tag` is 0.
    sweeping: WallMs,
    tag: u32,
}

/// The times from which it follows whether another sweep for expired values is needed.
#[derive(Clone, Copy, Debug, Default)]
struct Schedule {
    /// The latest time up to which a value is treated as expired.
    until: WallMs,
    /// A lower bound on the expiry of the values that a sweep has yet to handle.
    next: Option<WallMs>,
    /// Whether a sweep has come upon an expired memory-only value, which may still hold its memory.
    has_pinned: bool,
}

/// One turn's share of a sweep.
struct Slice {
    now: WallMs,
    /// Values from this log position on stay cached until a later sweep.
    written: u64,
    /// Whether the memory of expired memory-only values is needed.
    is_short: bool,
    /// The number of keys that may still be visited.
    looks: usize,
    /// The keys with an expired memory-only value, if that memory is needed.
    pinned: Vec<(Shard, Key)>,
}

/// The progress of the sweep over all shards.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    schedule: Schedule,
    /// The shard at which the sweep in progress resumes; `None` between sweeps. `visited` counts the keys that this
    /// sweep has visited.
    pub(super) at: Option<Shard>,
    visited: u64,
    rest_until: Instant,
    /// Whether a first sweep has found the values that had already expired when the engine was opened.
    pub(super) has_caught_up: bool,
}

impl Horizon {
    /// The time up to which the values of keys with this tag are treated as expired.
    #[inline(always)]
    pub(super) fn at(&self, tag: u32) -> WallMs {
        if tag < self.tag { self.sweeping } else { self.swept.until }
    }
}

impl Schedule {
    fn expect(&mut self, expiry: Option<WallMs>) {
        self.next = self.next.into_iter().chain(expiry).min();
    }

    fn add(&mut self, shard: Self) {
        self.expect(shard.next);
        self.until = self.until.max(shard.until);
        self.has_pinned |= shard.has_pinned;
    }

    fn is_due(self, slice: &Slice) -> bool {
        slice.now < self.until
            || self.next.is_some_and(|next| next <= slice.now)
            || (self.has_pinned && slice.is_short)
    }
}

impl Sweep {
    /// Notes the expiries of siblings that were stored in the shard of `horizon`.
    #[inline(always)]
    pub(super) fn note(&mut self, keyspace: KeyspaceId, horizon: &mut Horizon, siblings: &[Sibling<Stored>]) {
        for sibling in siblings {
            let is_value = || matches!(sibling.content.kind, Kind::Value(_));
            if sibling.expiry.is_some() && is_value() && !keyspace.is_strong() && keyspace < FIRST_UNCOUNTED {
                horizon.swept.expect(sibling.expiry);
                self.schedule.expect(sibling.expiry);
            }
        }
    }
}

impl Index {
    /// Does one turn's share of the sweep. Values from log position `written` on stay cached until a later sweep.
    /// Returns the keys whose expired memory-only values should be freed.
    pub(crate) fn sweep_expired(&mut self, now: Now, written: u64) -> Vec<(Shard, Key)> {
        let (is_short, looks) = (self.cache.is_short_of_memory(), TIDIED_KEYS_PER_TURN);
        let mut slice = Slice { now: now.wall, written, is_short, looks, pinned: Vec::new() };
        if self.expiry.at.is_none() {
            if !self.expiry.schedule.is_due(&slice) || now.mono < self.expiry.rest_until {
                self.expiry.has_caught_up = true;
                return slice.pinned;
            }
            // Start a sweep. Reset the overall schedule, which the sweep rebuilds from the schedules of the shards.
            (self.expiry.schedule, self.expiry.visited) = Default::default();
            self.expiry.at = Some(Shard::default());
        }
        while slice.looks > 0
            && let Some(from) = self.expiry.at.take()
        {
            let Some(shard) = self.places(from).next() else { break };
            slice.looks -= 1;
            self.sweep_shard(shard, &mut slice);
            let horizon = shelf_mut(&mut self.shelves, shard).horizon;
            if horizon.tag > 0 {
                self.expiry.at = Some(shard);
            } else {
                self.expiry.at = next_shard(shard);
                self.expiry.schedule.add(horizon.swept);
            }
        }
        self.expiry.visited += (looks - slice.looks) as u64;
        if self.expiry.at.is_none() {
            let rest_ms = EXPIRY_REST_MS.max(self.expiry.visited / EXPIRY_KEYS_PER_REST_MS);
            (self.expiry.rest_until, self.expiry.has_caught_up) = (now.mono.after_ms(rest_ms), true);
        }
        slice.pinned
    }

    /// Begins or continues the sweep of one shard, if that is due.
    fn sweep_shard(&mut self, shard: Shard, slice: &mut Slice) {
        let Self { shelves, arena, actors, cache, .. } = self;
        let shelf = shelf_mut(shelves, shard);
        let (mut horizon, mut weight) = (shelf.horizon, shelf.weight);
        if horizon.tag == 0 {
            if !horizon.swept.is_due(slice) {
                return;
            }
            horizon.sweeping = slice.now;
            horizon.swept = Schedule { until: horizon.swept.until, ..Schedule::default() };
        }
        let mut last = None;
        for (tag, handle) in shelf.after(std::mem::take(&mut horizon.tag), |_| Ordering::Greater) {
            // Never pause between two keys with the same hash tag. The sweep's progress is stored as a tag, so all keys
            // with one tag must be counted with the same expiry time.
            if last.replace(tag).is_some_and(|last| last != tag) && slice.looks == 0 {
                horizon.tag = tag;
                break;
            }
            slice.looks = slice.looks.saturating_sub(1);
            let entry = Entry::new(arena.get(handle));
            let (key, outline) = ((shard.0, entry.key()), entry.outline(actors));
            let bytes = |until| bytes_of(key, outline.siblings(), until);
            weight.note(key, bytes(horizon.swept.until), bytes(horizon.sweeping));
            if outline.siblings().iter().any(|it| it.content.is_pinned() && it.has_expired(horizon.sweeping))
            {
                horizon.swept.has_pinned = true;
                slice.pinned.extend(slice.is_short.then(|| (shard, Key::copy_from_slice(key.1))));
            }
            for sibling in outline.siblings().iter().filter(|it| matches!(it.content.kind, Kind::Value(_))) {
                let Stored { kind, location, slot, .. } = sibling.content;
                match (sibling.has_expired(horizon.sweeping), slot.zip(location)) {
                    (true, Some((slot, location))) if location.position < slice.written => {
                        cache.remove(slot, kind.value_bytes());
                        arena.change(handle, slot, None);
                    }
                    (true, None) => {}
                    (true, Some(_)) | (false, _) => horizon.swept.expect(sibling.expiry),
                }
            }
        }
        if horizon.tag == 0 {
            horizon.swept.until = horizon.sweeping;
        }
        (shelf.horizon, shelf.weight) = (horizon, weight);
    }
}
