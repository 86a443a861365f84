//! Fences, which decide whether an object in transit may still be merged, and the file that keeps them.
//!
//! An object sent to be stored carries the fence under which it was read. After a round, objects read before it are
//! refused, so only the owners have data from before the round. That makes reaping safe (`docs/design/replication.md`,
//! "Tombstones and fences"). One fence serves the whole cluster. [`raise`](super::raise) has a member's steps.
//!
//! Every member of a round adopts its fence durably before any enforces it. So a node whose adopted fence is below one
//! that another node enforces has missed a round, and must [catch up](super::excluded).

use super::Replica;
use crate::base::Base;
use crate::identity::sealed;
use bytes::Bytes;
use gtstore_engine::{FileName, Storage, Ticket};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Fence, Stamp};
use gtstore_protocol::wire::codec::{DecodeError, Reader, Writer};
use gtstore_protocol::wire::peer::Refusal;

const MAGIC: u64 = u64::from_le_bytes(*b"GTSFEN02");
/// The magic of format 1, which had a table's epoch in place of the fields `promised` and `standing`.
const MAGIC_1: u64 = u64::from_le_bytes(*b"GTSFEN01");

/// The content of the `fence` file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Fences {
    /// The fence of the latest round of reaping that this node has joined. It refuses rounds with a lower fence.
    pub(super) promised: Fence,
    /// Objects read here are marked with this fence.
    pub(super) adopted: Fence,
    /// Objects read under a lower fence are refused.
    pub(super) enforced: Fence,
    /// No higher stamp was reaped in the cluster: every member records a round's highest before anything is reaped.
    /// A write to an absent key is stamped above it, because another owner may still have the tombstone.
    pub(super) reaped_stamp: Stamp,
    pub(super) standing: Standing,
}

/// How far a node has caught up with the rounds that it has missed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Standing {
    #[default]
    Current,
    /// Some shards may hold keys that were reaped under a later fence than this one.
    Outdated { since: Fence },
    /// No shard holds reaped keys any more, but some have dropped values that another owner may still hold.
    InDoubt,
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

    fn encode(&self) -> Bytes {
        let (standing, since) = match self.standing {
            Standing::Current => (0, Fence(0)),
            Standing::Outdated { since } => (1, since),
            Standing::InDoubt => (2, Fence(0)),
        };
        let mut out = Writer::default();
        out.u64(MAGIC);
        out.u32(self.adopted.0);
        out.u32(self.enforced.0);
        out.u32(self.promised.0);
        out.u8(standing);
        out.u32(since.0);
        out.u64(self.reaped_stamp.0);
        sealed(out)
    }

    fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes.clone());
        let (magic, adopted, enforced) = (reader.u64()?, Fence(reader.u32()?), Fence(reader.u32()?));
        let (promised, standing) = match magic {
            MAGIC => (Fence(reader.u32()?), (reader.u8()?, Fence(reader.u32()?))),
            MAGIC_1 => reader.u64().map(|_epoch| (adopted, (0, Fence(0))))?,
            _ => return Err(DecodeError::Invalid("fence format")),
        };
        let standing = match standing {
            (0, _) => Standing::Current,
            (1, since) => Standing::Outdated { since },
            (2, _) => Standing::InDoubt,
            _ => return Err(DecodeError::Invalid("fence standing")),
        };
        let reaped_stamp = Stamp(reader.u64()?);
        let checked = bytes.len().saturating_sub(4);
        if reader.u32()? != crc32c::crc32c(bytes.get(..checked).unwrap_or_default()) {
            return Err(DecodeError::Invalid("fence checksum"));
        }
        reader.finish()?;
        Ok(Self { promised, adopted, enforced, reaped_stamp, standing })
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

    /// The lowest fence whose objects are accepted.
    pub fn enforced_fence(&self) -> Fence {
        self.fences.enforced
    }

    /// The fence of the latest round that this node has joined.
    pub fn promised_fence(&self) -> Fence {
        self.fences.promised
    }

    /// Whether this node has missed a round, given the fence that another node enforces.
    pub fn has_missed(&self, enforced: Fence) -> bool {
        enforced > self.fences.adopted
    }

    /// Takes a peer's bound on reaped stamps. It is higher than ours if this node is new, or was restored.
    pub fn learn_reaped(&mut self, reaped: Stamp, base: &mut Base) {
        if reaped > self.fences.reaped_stamp {
            self.raise_reaped(reaped);
            self.store_fences(base);
        }
    }

    /// Raises the bound on reaped stamps. The next step of a round makes that durable.
    pub fn raise_reaped(&mut self, stamp: Stamp) {
        self.fences.reaped_stamp = self.fences.reaped_stamp.max(stamp);
    }

    /// An upper bound on the stamps that were reaped in the cluster.
    pub fn reaped_stamp(&self) -> Stamp {
        self.fences.reaped_stamp
    }

    /// Checks that an object read under this fence may be merged.
    pub fn check_fence(&self, fence: Fence) -> Result<(), Refusal> {
        if fence < self.fences.enforced && !self.planted.is(Mutant::AcceptOldFence) {
            return Err(Refusal::Fenced);
        }
        Ok(())
    }

    /// Writes the fence file. Once the returned ticket is synced, all earlier writes to the log are durable, too.
    pub(super) fn store_fences(&mut self, base: &mut Base) -> Ticket {
        self.fences_ticket = self.replace_file(FileName::Fence, self.fences.encode(), base);
        self.fences_ticket
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_fence_is_never_taken_for_another() {
        let fences = Fences {
            promised: Fence(9),
            adopted: Fence(7),
            enforced: Fence(6),
            reaped_stamp: Stamp(8),
            standing: Standing::Outdated { since: Fence(3) },
        };
        let bytes = fences.encode();
        assert_eq!(Fences::decode(&bytes), Ok(fences));
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(fence_fault(&Bytes::from(flipped)).is_some(), "bit {bit}");
        }
    }

    #[test]
    fn a_file_of_the_first_format_has_promised_what_it_has_adopted() {
        let mut out = Writer::default();
        out.u64(MAGIC_1);
        [7, 6].into_iter().for_each(|fence| out.u32(fence));
        [9, 8].into_iter().for_each(|number| out.u64(number));
        let (promised, adopted, enforced) = (Fence(7), Fence(7), Fence(6));
        let expected = Fences { promised, adopted, enforced, reaped_stamp: Stamp(8), ..Fences::default() };
        assert_eq!(Fences::decode(&sealed(out)), Ok(expected));
    }
}
