//! A frame: registers of one strong keyspace that a leader proposes together (`docs/design/strong.md`).
//!
//! ```text
//! frame    | keyspace u16 | epoch | entry ... |
//! entry    | sector u16 | ballot u64 | key | length u32 | register | stamp u64 | expiry u64 |
//! ```
//! An entry of length 0 ends there. It names a key that was read, and that the frame leaves as it is. A frame is
//! encoded once, and the same bytes are sent, logged and merged.

use crate::limits::{KEY_BYTES_MAX, STORED_VALUE_BYTES_MAX, STRONG_FRAME_BYTES_MAX};
use crate::types::{Ballot, Epoch, KeyspaceId, SectorId, Stamp, WallMs};
use crate::wire::codec::{Cursor, DecodeError, Reader, Writer};
use crate::wire::field::Field;
use crate::wire::layout::structs;
use bytes::Bytes;

const HEAD_BYTES: usize = KeyspaceId::BYTES_MIN + Epoch::BYTES_MIN;

/// An encoded frame, known to be well-formed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Frame {
    pub keyspace: KeyspaceId,
    /// Of its leader's table.
    pub epoch: Epoch,
    bytes: Bytes,
}

/// Names a frame within its keyspace, by its first entry. No ballot of a shard is given out twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct FrameId {
    pub sector: SectorId,
    pub ballot: Ballot,
}

/// One key of a frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Entry<'a> {
    pub sector: SectorId,
    /// Equal in all entries of the sector.
    pub ballot: Ballot,
    pub key: &'a [u8],
    /// The key's next state; none if the frame only depends on the present one.
    pub envelope: Option<Envelope<'a>>,
}

/// A register as it is sent and stored. `register::envelope` has the layout.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Envelope<'a> {
    /// The sibling's stamp.
    pub stamp: Stamp,
    /// The sibling's expiry.
    pub expiry: Option<WallMs>,
    /// The sibling's value, which is never empty.
    pub bytes: &'a [u8],
}

/// Encodes a frame.
#[derive(Debug)]
pub struct FrameWriter {
    keyspace: KeyspaceId,
    epoch: Epoch,
    out: Writer,
}

impl Frame {
    /// Checks the bytes of a frame.
    ///
    /// # Errors
    /// They are no frame.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let (keyspace, epoch) = <(_, _) as Field>::read(&mut Reader::new(bytes.clone()), "frame")?;
        let mut cursor = Cursor::over(bytes.get(HEAD_BYTES..).unwrap_or_default());
        while cursor.left() > 0 {
            Entry::read(&mut cursor)?;
        }
        Ok(Self { keyspace, epoch, bytes })
    }

    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    #[must_use]
    pub fn id(&self) -> FrameId {
        self.entries()
            .next()
            .map(|Entry { sector, ballot, .. }| FrameId { sector, ballot })
            .unwrap_or_default()
    }

    #[inline]
    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        let mut cursor = Cursor::over(self.bytes.get(HEAD_BYTES..).unwrap_or_default());
        std::iter::from_fn(move || Entry::read(&mut cursor).ok())
    }

    /// Its sectors in order, each with its ballot.
    #[must_use]
    pub fn ballots(&self) -> Vec<(SectorId, Ballot)> {
        let mut ballots: Vec<_> = self.entries().map(|entry| (entry.sector, entry.ballot)).collect();
        ballots.sort_unstable();
        ballots.dedup();
        ballots
    }
}

impl<'a> Entry<'a> {
    /// What an entry takes beside its key and its register.
    pub const OVERHEAD_BYTES: usize = 2 + 8 + 4 + 4 + 8 + 8;

    #[inline]
    fn read(cursor: &mut Cursor<'a>) -> Result<Self, DecodeError> {
        let (sector, ballot) = (SectorId(cursor.u16()?), Ballot(cursor.u64()?));
        let key = cursor.slice("key", KEY_BYTES_MAX)?;
        let envelope = match cursor.slice("register", STORED_VALUE_BYTES_MAX)? {
            [] => None,
            bytes => {
                let (stamp, expiry) = (Stamp(cursor.u64()?), cursor.u64()?);
                Some(Envelope { stamp, expiry: (expiry != 0).then_some(WallMs(expiry)), bytes })
            }
        };
        Ok(Self { sector, ballot, key, envelope })
    }
}

impl Envelope<'_> {
    /// The low 16 bits of the stamp while a transaction needs the register.
    pub const PINNED: u64 = 0xffff;
    /// The fields that every register begins with.
    pub const HEAD_BYTES: usize = 24;

    /// Whether the register has no value.
    #[inline]
    #[must_use]
    pub fn is_tombstone(&self) -> bool {
        self.expiry == Some(WallMs::DELETED)
    }

    /// The length of the client's value, from the stamp and the length of its sibling. A lock counts as part of it.
    #[inline]
    #[must_use]
    pub fn value_bytes(stamp: Stamp, stored_bytes: u32) -> u32 {
        let receipt_bytes = if is_pinned(stamp) { 0 } else { stamp.0 & Self::PINNED };
        stored_bytes
            .saturating_sub(u32::try_from(Self::HEAD_BYTES as u64 + receipt_bytes).unwrap_or(u32::MAX))
    }
}

/// Whether a transaction still needs the register whose sibling has this stamp.
#[inline]
#[must_use]
pub fn is_pinned(stamp: Stamp) -> bool {
    stamp.0 & Envelope::PINNED == Envelope::PINNED
}

impl FrameWriter {
    /// For entries of about this many bytes.
    #[must_use]
    pub fn new(keyspace: KeyspaceId, epoch: Epoch, bytes: usize) -> Self {
        let mut out = Writer::with_capacity(HEAD_BYTES + bytes);
        keyspace.write(&mut out);
        epoch.write(&mut out);
        Self { keyspace, epoch, out }
    }

    pub fn add(&mut self, Entry { sector, ballot, key, envelope }: Entry<'_>) {
        let Some(Envelope { stamp, expiry, bytes }) = envelope else {
            self.begin_entry(sector, ballot, key);
            return self.out.count(0);
        };
        self.add_with((sector, ballot, key), |out| {
            out.raw(bytes);
            (stamp, expiry)
        });
    }

    /// Adds the register that `seal` writes. Returns its stamp and expiry, as `seal` does.
    #[inline]
    pub fn add_with(
        &mut self,
        (sector, ballot, key): (SectorId, Ballot, &[u8]),
        seal: impl FnOnce(&mut Writer) -> (Stamp, Option<WallMs>),
    ) -> (Stamp, Option<WallMs>) {
        self.begin_entry(sector, ballot, key);
        let mark = self.out.mark();
        self.out.count(0);
        let (stamp, expiry) = seal(&mut self.out);
        let length = u32::try_from(self.out.len() - mark.total - 4).unwrap_or(u32::MAX);
        self.out.patch(mark, &length.to_le_bytes());
        self.out.u64(stamp.0);
        self.out.u64(expiry.map_or(0, |at| at.0));
        (stamp, expiry)
    }

    #[must_use]
    pub fn finish(self) -> Frame {
        Frame { keyspace: self.keyspace, epoch: self.epoch, bytes: self.out.into_bytes() }
    }

    #[inline]
    fn begin_entry(&mut self, sector: SectorId, ballot: Ballot, key: &[u8]) {
        self.out.u16(sector.0);
        self.out.u64(ballot.0);
        self.out.bytes(key);
    }
}

impl Field for Frame {
    const BYTES_MIN: usize = 4 + HEAD_BYTES;

    fn write(&self, out: &mut Writer) {
        out.value(&self.bytes);
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        Self::decode(reader.bytes(name, STRONG_FRAME_BYTES_MAX)?)
    }
}

structs! { FrameId { sector, ballot } }
