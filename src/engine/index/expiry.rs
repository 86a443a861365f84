//! Takes the expired values of eventual keyspaces out of the cache and out of their keyspace's size.
//!
//! Such a value stays in the index and the log until it is reaped, because this node's clock may be wrong. This sweep
//! destroys nothing, so it can follow that clock in both directions. Strong keys are deleted by their leader instead.
//!
//! ```text
//! resting --a value has expired, or the clock was set back--> sweeping the shards that this concerns --> resting
//! ```

use super::cache::Owners;
use super::census::FIRST_UNCOUNTED;
use super::entry::Entry;
use super::outline::{Kind, Stored};
use super::weight::Load;
use super::{Index, shelf_mut};
use crate::limits::{EXPIRY_KEYS_PER_REST_MS, EXPIRY_REST_MS, TIDIED_KEYS_PER_TURN};
use crate::shards::next_shard;
use gtstore_protocol::types::{Instant, KeyspaceId, Now, Shard, WallMs};
use gtstore_protocol::version::Sibling;
use std::cmp::Ordering;

/// The wall time up to which a shard's values are treated as expired. A sweep changes it key by key, so each key is
/// taken out of the shard's sums exactly as it was put in, and no entry needs a mark.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Horizon {
    /// The time of the last complete sweep, and when the next is due.
    swept: Schedule,
    /// The time of the sweep in progress, which holds for the keys with a tag below `tag`. Between sweeps `tag` is 0.
    sweeping: WallMs,
    tag: u32,
}

/// Says whether a sweep would change anything.
#[derive(Clone, Copy, Debug, Default)]
struct Schedule {
    /// The latest time up to which a value is treated as expired.
    until: WallMs,
    /// A lower bound on the expiry of the values that a sweep has yet to handle.
    next: Option<WallMs>,
}

/// The progress of the sweep over all shards.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    schedule: Schedule,
    /// The shard at which a sweep in progress goes on, and the keys that it has visited.
    pub(super) at: Option<Shard>,
    visited: u64,
    rest_until: Instant,
    /// Whether the values that expired before the start have been found.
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

    fn is_due(self, now: WallMs) -> bool {
        now < self.until || self.next.is_some_and(|next| next <= now)
    }
}

impl Sweep {
    /// Notes the expiries of siblings that were stored in the shard of `horizon`.
    #[inline(always)]
    pub(super) fn note(&mut self, keyspace: KeyspaceId, horizon: &mut Horizon, siblings: &[Sibling<Stored>]) {
        for sibling in siblings {
            if sibling.expiry.is_some() && !keyspace.is_strong() && keyspace < FIRST_UNCOUNTED {
                horizon.swept.expect(sibling.expiry);
                self.schedule.expect(sibling.expiry);
            }
        }
    }
}

impl Index {
    /// Does one turn's share of the sweep. Values from log position `written` on stay cached until a later sweep.
    pub(crate) fn sweep_expired(&mut self, now: Now, written: u64) {
        if self.expiry.at.is_none() {
            if !self.expiry.schedule.is_due(now.wall) || now.mono < self.expiry.rest_until {
                self.expiry.has_caught_up = true;
                return;
            }
            // The sweep gathers the schedule anew from the shards.
            (self.expiry.schedule, self.expiry.visited) = Default::default();
            self.expiry.at = Some(Shard::default());
        }
        let mut looks = TIDIED_KEYS_PER_TURN;
        while looks > 0
            && let Some(from) = self.expiry.at.take()
        {
            let Some(shard) = self.places(from).next() else { break };
            looks -= 1;
            self.sweep_shard(shard, now.wall, written, &mut looks);
            let horizon = shelf_mut(&mut self.shelves, shard).horizon;
            if horizon.tag > 0 {
                self.expiry.at = Some(shard);
            } else {
                self.expiry.at = next_shard(shard);
                self.expiry.schedule.expect(horizon.swept.next);
                self.expiry.schedule.until = self.expiry.schedule.until.max(horizon.swept.until);
            }
        }
        self.expiry.visited += (TIDIED_KEYS_PER_TURN - looks) as u64;
        if self.expiry.at.is_none() {
            let rest_ms = EXPIRY_REST_MS.max(self.expiry.visited / EXPIRY_KEYS_PER_REST_MS);
            (self.expiry.rest_until, self.expiry.has_caught_up) = (now.mono.after_ms(rest_ms), true);
        }
    }

    /// Begins or continues the sweep of one shard, if that is due, for about `looks` keys. Counts `looks` down.
    fn sweep_shard(&mut self, shard: Shard, now: WallMs, written: u64, looks: &mut usize) {
        let Self { shelves, arena, actors, cache, .. } = self;
        let shelf = shelf_mut(shelves, shard);
        let (mut horizon, mut weight) = (shelf.horizon, shelf.weight);
        if horizon.tag == 0 {
            if !horizon.swept.is_due(now) {
                return;
            }
            (horizon.sweeping, horizon.swept.next) = (now, None);
        }
        let mut last = None;
        for (tag, handle) in shelf.after(std::mem::take(&mut horizon.tag), |_| Ordering::Greater) {
            // Stop only between different tags, because the horizon changes at a tag.
            if last.replace(tag).is_some_and(|last| last != tag) && *looks == 0 {
                horizon.tag = tag;
                break;
            }
            *looks = looks.saturating_sub(1);
            let entry = Entry::new(arena.get(handle));
            let (key, outline) = ((shard.0, entry.key()), entry.outline(actors));
            let load = |until| Load::of(key, outline.siblings(), until);
            weight.note(key, load(horizon.swept.until), load(horizon.sweeping));
            for sibling in outline.siblings().iter().filter(|it| matches!(it.content.kind, Kind::Value(_))) {
                let Stored { kind, location, slot, .. } = sibling.content;
                match (sibling.has_expired(horizon.sweeping), slot.zip(location)) {
                    (true, Some((slot, location))) if location.position < written => {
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
