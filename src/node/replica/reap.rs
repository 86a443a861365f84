//! An owner's part in reaping: it confirms that it holds the leader's candidates, and later removes them.
//! `upkeep::reaping` leads the rounds.
//!
//! Expiry depends on clocks, and one may be hours off. An owner confirms an expired key only when the expiry is
//! [long past](crate::engine::Engine::long_past) by its own clock. So neither one wrong clock nor a short error of
//! all clocks removes a value.

use super::Replica;
use crate::engine::Outline;
use crate::mutant::Mutant;
use crate::node::base::{Asker, Base};
use crate::node::io::Output;
use crate::ring::{Durability, Slot};
use crate::types::{Fence, SectorId, WallMs};
use crate::wire::peer::{Place, ReapCandidate, ReapReply};

/// Least time between two warnings that clocks differ.
const CLOCK_WARNING_EVERY_MS: u64 = 600_000;

/// Whether every sibling of a key is a tombstone or has expired by `wall`.
pub fn is_dead(outline: &Outline, wall: WallMs) -> bool {
    outline.siblings().iter().all(|sibling| sibling.is_over(wall))
}

impl Replica {
    /// Tells the leader which candidates this node cannot confirm, once all that it holds is durable.
    pub fn confirm_candidates(&mut self, to: Asker, places: &[(Place, Vec<ReapCandidate>)], base: &mut Base) {
        let (mut differ, past) = (Vec::new(), self.engine.long_past());
        for (index, (place, candidate)) in numbered(places) {
            let held = self.held_as(place, candidate);
            let is_due = |held: &Outline| candidate.stays || is_dead(held, past);
            if !self.serves(place, base) || !held.as_ref().is_some_and(is_due) {
                differ.push(index);
            }
            if held.is_some_and(|held| !is_due(&held) && !is_dead(&held, base.now.wall)) {
                self.warn_of_clocks(place.sector, base);
            }
        }
        let reply = ReapReply::Settled { differ };
        if self.planted.is(Mutant::AgreeBeforeDurable) {
            return base.reply(to, reply);
        }
        let ticket = self.store_fences(base);
        self.reply_when_durable(to, reply.into(), (ticket, Durability::Sync), base);
    }

    /// Reaps the candidates of a round that has raised this fence.
    pub fn reap_candidates(
        &mut self,
        to: Asker,
        fence: Fence,
        places: &[(Place, Vec<ReapCandidate>)],
        base: &mut Base,
    ) {
        // Always true if the leader keeps to the protocol.
        let is_fenced = self.fences.enforces(fence) || self.planted.is(Mutant::ReapWithoutFence);
        let mut differ = Vec::new();
        for (index, (place, candidate)) in numbered(places) {
            if !(is_fenced && self.serves(place, base) && self.reap(place, candidate, base)) {
                differ.push(index);
            }
        }
        self.store_fences(base);
        base.reply(to, ReapReply::Settled { differ });
    }

    /// Removes a key or trims its context, if it is still held as the leader found it. Returns whether it was.
    pub fn reap(&mut self, place: Place, candidate: &ReapCandidate, base: &mut Base) -> bool {
        let Some(held) = self.held_as(place, candidate) else { return false };
        let (shard, durability) = (place.shard(), base.view.durability(place.keyspace).unsynced());
        let mut left = Vec::new();
        let done = if candidate.stays {
            left.extend(held.siblings().iter().map(|sibling| sibling.dot));
            self.engine.trim(shard, &candidate.key, durability)
        } else {
            self.engine.forget(shard, &candidate.key, held.context(), durability)
        };
        if done.changed {
            self.fences.raise_stamp(held.highest_stamp());
            let (key, context) = (candidate.key.clone(), held.context().clone());
            base.out.push(Output::Reaped { at: shard, key, context, left });
        }
        true
    }

    fn serves(&self, place: Place, base: &Base) -> bool {
        base.view.check_owner(place, None).is_ok() && !self.is_incomplete(place.shard())
    }

    /// The key's object, if it equals the leader's.
    fn held_as(&self, place: Place, candidate: &ReapCandidate) -> Option<Outline> {
        let ReapCandidate { key, context, digest, .. } = candidate;
        let held = self.engine.outline(place.shard(), key);
        held.filter(|held| held.context() == context && self.digest(held, key) == *digest)
    }

    /// A value is alive by this node's clock, and long expired by that of the sector's leader.
    fn warn_of_clocks(&mut self, sector: SectorId, base: &Base) {
        if base.now.mono >= self.clock_warning_at {
            self.clock_warning_at = base.now.mono.after_ms(CLOCK_WARNING_EVERY_MS);
            log::warn!(
                "the clocks of this node and node {} differ by more than {} s: a value is kept until it has \
                 expired by both",
                base.view.slots(sector, 1).first().map(Slot::holder).unwrap_or_default(),
                base.options.reap_after_ms / 1000
            );
        }
    }
}

/// Each candidate with its index in the whole list, by which a reply names it.
fn numbered(places: &[(Place, Vec<ReapCandidate>)]) -> impl Iterator<Item = (u16, (Place, &ReapCandidate))> {
    let all = places.iter().flat_map(|(place, candidates)| candidates.iter().map(|one| (*place, one)));
    (0..=u16::MAX).zip(all)
}
