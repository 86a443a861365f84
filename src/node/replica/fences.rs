//! Fences, which decide whether an object in transit may still be merged, and a member's part in raising them.
//!
//! ```text
//! a leader's round       Adopt --> objects read from now on are marked with the new fence
//! (reaping)              Enforce --> objects read under an older fence are refused
//! ```
//! An object sent to be stored carries the fence under which it was read. In a round, every member adopts the new fence
//! while it has no hinted copies, finishes its older requests, and then refuses older objects. After that, only the
//! owners have data from before the round, which makes reaping safe (`docs/protocol.md`, "Tombstones and fences"). One
//! fence serves the whole cluster, since a round needs every member anyway.
//!
//! Every member adopts a fence durably before any enforces it. So a node that is refused for an older fence joined
//! after that round. Its data was read after the round too, and it may adopt the fence at once. The exception is a
//! restored directory, whose stale data `upkeep::restored` must drop.

use super::Replica;
use crate::engine::{FileName, Storage, Ticket};
use crate::limits::FENCE_STEP_MAX;
use crate::mutant::Mutant;
use crate::node::base::Base;
use crate::node::view::View;
use crate::types::{Epoch, Fence, NodeId, SectorId, Stamp};
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::peer::{FenceRequest, FenceStep, ReapReply, Refusal, RoundId};
use bytes::Bytes;

const MAGIC: u64 = u64::from_le_bytes(*b"GTSFEN01");

/// The fences of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Fences {
    /// Objects read here are marked with this fence.
    adopted: Fence,
    /// Objects read under a lower fence are refused.
    enforced: Fence,
    /// The table's epoch when `enforced` was raised.
    epoch: Epoch,
    /// No higher stamp was reaped in the cluster: every member records a round's highest before anything is reaped.
    /// A write to an absent key is stamped above it, because another owner may still have the tombstone.
    reaped_stamp: Stamp,
    /// The round that set `adopted`; unknown after a restart.
    round: RoundId,
    /// The disk request that makes this state durable.
    ticket: Ticket,
}

impl Fences {
    /// Reads the file of a data directory.
    ///
    /// # Errors
    /// A message, if the file is damaged or the disk fails.
    pub(super) fn read(storage: &mut impl Storage) -> Result<Self, String> {
        let read = storage.read(FileName::Fence).map_err(|error| format!("the fence file: {error}"))?;
        let Some(bytes) = read else { return Ok(Self::default()) };
        Self::decode(&bytes).map_err(|error| {
            format!(
                "the fence file is damaged ({error}): which copies are too old to be merged is not known, and \
                 deleted values could come back. Move the directory away, and start with an empty one to join \
                 as a new node; the other owners have copies of what was here, and gtstore-storage --dump DIR \
                 prints it"
            )
        })
    }

    pub(super) fn raise_stamp(&mut self, stamp: Stamp) {
        self.reaped_stamp = self.reaped_stamp.max(stamp);
    }

    /// Makes the present round fail here, because this node may have data that was read before the adopted fence.
    pub(super) fn void_round(&mut self) {
        self.round = RoundId::default();
    }

    /// Whether a fence may be adopted next. The step is bounded so that one bad number cannot exhaust the counter. A
    /// node without a fence accepts any.
    fn is_near(&self, fence: Fence) -> bool {
        let is_first = self.adopted == Fence::default();
        fence > self.adopted && (is_first || fence.0 - self.adopted.0 <= FENCE_STEP_MAX)
    }

    /// Whether objects read before `fence` are refused here.
    pub(super) fn enforces(&self, fence: Fence) -> bool {
        self.enforced >= fence
    }

    fn encode(&self) -> Bytes {
        let mut out = Writer::default();
        out.u64(MAGIC);
        out.u32(self.adopted.0);
        out.u32(self.enforced.0);
        out.u64(self.epoch.0);
        out.u64(self.reaped_stamp.0);
        let body = out.into_bytes();
        let mut out = Writer::default();
        out.raw(&body);
        out.u32(crc32c::crc32c(&body));
        out.into_bytes()
    }

    /// Decodes the `fence` file.
    ///
    /// # Errors
    /// The file is damaged or has an unknown format.
    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes.clone());
        if reader.u64()? != MAGIC {
            return Err(DecodeError::Invalid("fence format"));
        }
        let (adopted, enforced) = (Fence(reader.u32()?), Fence(reader.u32()?));
        let (epoch, reaped_stamp) = (Epoch(reader.u64()?), Stamp(reader.u64()?));
        let fences = Self { adopted, enforced, epoch, reaped_stamp, ..Self::default() };
        let checked = bytes.len().saturating_sub(4);
        if reader.u32()? != crc32c::crc32c(bytes.get(..checked).unwrap_or_default()) {
            return Err(DecodeError::Invalid("fence checksum"));
        }
        reader.finish()?;
        Ok(fences)
    }
}

/// The error in a `fence` file, if it is invalid.
#[must_use]
pub fn fence_fault(bytes: &Bytes) -> Option<DecodeError> {
    Fences::decode(bytes).err()
}

impl Replica {
    /// The fence that objects read now are marked with.
    pub fn fence(&self) -> Fence {
        self.fences.adopted
    }

    /// Takes a peer's bound on reaped stamps. It is higher than ours if this node is new, or was restored.
    pub fn learn_reaped(&mut self, reaped: Stamp, base: &mut Base) {
        if reaped > self.fences.reaped_stamp {
            self.fences.reaped_stamp = reaped;
            self.store_fences(base);
        }
    }

    /// An upper bound on the stamps that were reaped in the cluster.
    pub fn reaped_stamp(&self) -> Stamp {
        self.fences.reaped_stamp
    }

    /// Checks that an object read under this fence may be merged.
    pub fn check_fence(&self, fence: Fence) -> Result<(), Refusal> {
        let Fences { enforced, epoch, .. } = self.fences;
        if fence < enforced && !self.planted.is(Mutant::AcceptOldFence) {
            return Err(Refusal::Fenced { fence: enforced, epoch });
        }
        Ok(())
    }

    /// Adopts a newer fence that a peer enforces. The table must be at least as new as that fence.
    pub fn learn_fence(&mut self, fence: Fence, base: &mut Base) {
        let me = base.view.me();
        let is_member = base.view.table().is_some_and(|table| table.present().any(|(node, _)| node == me));
        if self.fences.is_near(fence) && is_member {
            (self.fences.adopted, self.fences.round) = (fence, RoundId::default());
            self.store_fences(base);
        }
    }

    /// Takes a member's step in a round. The reply must wait until the ticket is durable.
    pub fn raise_fence(
        &mut self,
        from: NodeId,
        request: &FenceRequest,
        base: &mut Base,
    ) -> (ReapReply, Ticket) {
        let &FenceRequest { round, step, fence, ref sectors, reaped } = request;
        let done = base.view.durable_table().is_some_and(|table| table.epoch == round.epoch)
            && from == round.leader
            && match step {
                FenceStep::Adopt => self.adopt_fence(round, fence, reaped, base),
                FenceStep::Enforce => self.enforce_fence(round, fence, base),
            };
        let is_stray = |&sector: &SectorId| done && self.has_stray_copy(sector, &base.view);
        let stray = sectors.iter().copied().filter(is_stray).collect();
        // If another round has taken this fence, reply with a higher one, which ends the sender's round.
        let is_taken = fence == self.fences.adopted && round != self.fences.round;
        let adopted = Fence(self.fences.adopted.0.saturating_add(u32::from(is_taken)));
        (ReapReply::FenceRaised { done, fence: adopted, stray }, self.fences.ticket)
    }

    /// Writes the fence file. With the ticket all earlier writes to the log are durable, too.
    pub fn store_fences(&mut self, base: &mut Base) -> Ticket {
        self.fences.ticket = self.replace_file(FileName::Fence, self.fences.encode(), base);
        self.fences.ticket
    }

    /// Returns whether no object read before the fence is left here.
    fn adopt_fence(&mut self, round: RoundId, fence: Fence, reaped: Stamp, base: &mut Base) -> bool {
        if (fence, round) != (self.fences.adopted, self.fences.round) {
            let has_hints = self.has_hinted_copies() && !self.planted.is(Mutant::ReapWithHints);
            if !self.fences.is_near(fence) || has_hints {
                return false;
            }
            (self.fences.adopted, self.fences.round) = (fence, round);
            self.fences.raise_stamp(reaped);
            // This also makes the removal of delivered hints durable.
            self.store_fences(base);
        }
        !has_rows_before(fence, base)
    }

    fn enforce_fence(&mut self, round: RoundId, fence: Fence, base: &mut Base) -> bool {
        if (fence, round) != (self.fences.adopted, self.fences.round) || has_rows_before(fence, base) {
            return false;
        }
        if self.fences.enforced < fence {
            (self.fences.enforced, self.fences.epoch) = (fence, round.epoch);
            self.store_fences(base);
        }
        true
    }

    /// Whether this node has data of a sector that anti-entropy does not compare: it is no owner, or its copy is
    /// incomplete.
    fn has_stray_copy(&self, sector: SectorId, view: &View) -> bool {
        let keyspaces = view.table().into_iter().flat_map(|table| table.keyspaces.keys());
        keyspaces.map(|&keyspace| (keyspace, sector)).any(|shard| {
            self.is_incomplete(shard) || (!view.owns(shard) && self.engine.walk(shard, None).next().is_some())
        })
    }
}

/// Whether a request in flight holds objects that were read before a fence.
fn has_rows_before(fence: Fence, base: &Base) -> bool {
    !base.is_planted(Mutant::ReapWithOldRows)
        && base.pending.oldest_fence().is_some_and(|oldest| oldest < fence)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_fence_is_never_taken_for_another() {
        let fences = Fences {
            adopted: Fence(7),
            enforced: Fence(6),
            epoch: Epoch(9),
            reaped_stamp: Stamp(8),
            ..Fences::default()
        };
        let bytes = fences.encode();
        assert_eq!(Fences::decode(&bytes), Ok(fences));
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(fence_fault(&Bytes::from(flipped)).is_some(), "bit {bit}");
        }
    }
}
