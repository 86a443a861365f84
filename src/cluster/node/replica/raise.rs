//! A member's steps in a round that raises the fence. `upkeep::reaping` leads the rounds.
//!
//! ```text
//! Promise --> no round with this fence or a lower one goes on here, except this one
//! Adopt   --> objects read from now on are marked with the fence; done when the older requests have ended
//! Enforce --> objects read under an older fence are refused
//! ```
//! The reply to `Enforce` names the *stray* shards: those of which this node has had data since `Adopt` that the
//! owners' agreement does not cover. They are not reaped behind this fence.

use super::Replica;
use super::hints::{HintKind, kind_of};
use crate::base::Base;
use crate::limits::FENCE_STEP_MAX;
use crate::view::View;
use gtstore_engine::Ticket;
use gtstore_protocol::limits::STRAY_SHARDS_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Fence, Instant, Shard};
use gtstore_protocol::wire::peer::{FenceReply, FenceRequest, FenceStep, FenceVerdict, RoundId};
use std::collections::BTreeSet;

/// The round that has this node's promise. The round is forgotten at a restart, which therefore ends it.
#[derive(Debug, Default)]
pub(super) struct Joined {
    round: RoundId,
    stray: BTreeSet<Shard>,
    /// When the round's leader last asked for a step; none once the round is finished.
    asked_at: Option<Instant>,
}

impl Replica {
    /// Takes a step of a round. The reply must wait until the ticket is durable. `is_vetoed` says that a member which
    /// the round excludes is up.
    pub fn raise_fence(
        &mut self,
        request: &FenceRequest,
        is_vetoed: bool,
        base: &mut Base,
    ) -> (FenceReply, Ticket) {
        let verdict = self.take_step(request, is_vetoed, base);
        let is_last = (verdict, request.step) == (FenceVerdict::Done, FenceStep::Enforce);
        let reply = FenceReply {
            verdict,
            tenure: self.tenure(),
            promised: self.fences.promised,
            enforced: self.fences.enforced,
            reaped: self.fences.reaped_stamp,
            stray: self.joined.stray.iter().copied().filter(|_| is_last).collect(),
        };
        (reply, self.fences_ticket)
    }

    /// When the leader of an unfinished round last asked this node for a step.
    pub fn round_asked_at(&self) -> Option<Instant> {
        self.joined.asked_at
    }

    /// Notes that the round with this fence is over.
    pub fn end_round(&mut self, fence: Fence) {
        self.joined.asked_at.take_if(|_| fence == self.fences.promised);
    }

    /// Notes the arrival of a hint that was read under `fence`. The hint will be delivered under this node's fence. If
    /// this node's fence is later, the hint's old data would be accepted as new, and could bring a reaped key back. So
    /// its shard must not be reaped in this round.
    pub(super) fn note_hint(&mut self, shard: Shard, fence: Fence) {
        if fence < self.fences.adopted {
            self.joined.stray.insert(shard);
        }
    }

    /// Whether a fence may come next. The step is bounded so that one bad number cannot exhaust the counter. A node
    /// without a fence accepts any.
    pub(super) fn is_near(&self, fence: Fence) -> bool {
        self.fences.promised == Fence(0) || fence.0.saturating_sub(self.fences.promised.0) <= FENCE_STEP_MAX
    }

    fn take_step(&mut self, request: &FenceRequest, is_vetoed: bool, base: &mut Base) -> FenceVerdict {
        let &FenceRequest { round, step, fence, enforced, reaped, .. } = request;
        if base.view.epoch() > round.epoch {
            return FenceVerdict::Refused;
        }
        if base.view.durable_table().is_none_or(|table| table.epoch < round.epoch) {
            return FenceVerdict::NotYet;
        }
        if step == FenceStep::Promise && fence > self.fences.promised && self.is_near(fence) && !is_vetoed {
            (self.fences.promised, self.joined.round) = (fence, round);
            self.store_fences(base);
        }
        if (fence, round) != (self.fences.promised, self.joined.round) {
            return FenceVerdict::Refused;
        }
        self.joined.asked_at = Some(base.now.mono);
        match step {
            FenceStep::Promise => FenceVerdict::Done,
            // This node must first catch up with the round that it has missed. Adopting the new fence would hide that
            // it missed one.
            FenceStep::Adopt if self.has_missed(enforced) => FenceVerdict::NotYet,
            FenceStep::Adopt => {
                if self.fences.adopted < fence {
                    (self.fences.adopted, self.joined.stray) = (fence, self.stray_shards(&base.view));
                    self.raise_reaped(reaped);
                    // Writing the fence file also syncs the log. So the tombstones that this node has confirmed for
                    // reaping become durable, and so do its removals of hints and shards.
                    self.store_fences(base);
                }
                if has_rows_before(fence, base) { FenceVerdict::NotYet } else { FenceVerdict::Done }
            }
            FenceStep::Enforce => self.enforce(fence, base),
        }
    }

    fn enforce(&mut self, fence: Fence, base: &mut Base) -> FenceVerdict {
        if self.fences.adopted != fence || self.joined.stray.len() > STRAY_SHARDS_MAX {
            return FenceVerdict::Refused;
        }
        if has_rows_before(fence, base) {
            return FenceVerdict::NotYet;
        }
        if self.fences.enforced < fence {
            self.fences.enforced = fence;
            self.store_fences(base);
        }
        FenceVerdict::Done
    }

    /// The eventual shards of which this node has hinted copies, a copy that it does not own, or an incomplete one.
    fn stray_shards(&self, view: &View) -> BTreeSet<Shard> {
        let stray = self.engine.places(Shard::default()).filter_map(|shelf| match kind_of(shelf) {
            Some((HintKind::Copy, shard)) => (!self.planted.is(Mutant::ReapWithHints)).then_some(shard),
            // A hint that only names a key holds no old value: its object is read when it is delivered.
            Some((HintKind::Debt, _)) => None,
            None => Some(shelf).filter(|&shard| !view.owns(shard) || self.is_incomplete(shard)),
        });
        stray.filter(|shard| !shard.0.is_strong()).collect()
    }
}

/// Whether a request in flight holds objects that were read before a fence.
fn has_rows_before(fence: Fence, base: &Base) -> bool {
    !base.is_planted(Mutant::ReapWithOldRows)
        && base.pending.oldest_fence().is_some_and(|oldest| oldest < fence)
}
