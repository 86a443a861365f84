//! A register as the engine stores it: an ordinary object of one sibling.
//!
//! ```text
//! dot      the ballot. All registers have one actor, so a merge keeps the higher ballot
//! stamp    the millisecond of the last command, and the bytes of the receipts in the low 16 bits
//! expiry   the value's end; WallMs::DELETED for a tombstone
//! value    | version u64 | last command u64 | horizon u64 | receipt ... | the client's value |
//! receipt  | client u64 | seq u64 | stamp u64 | 0 for a put, or 1 | status u8 | version u64 | number i64 |
//! ```
//! So log, index, cache, compaction, moves and anti-entropy need no second kind of entry, and the index alone shows
//! a register's age, its value's length, and whether it is dead.

use super::{Receipt, Register};
use crate::limits::{RECEIPTS_MAX, STORED_VALUE_BYTES_MAX, VALUE_BYTES_MAX};
use crate::types::{Stamp, WallMs};
use crate::version::{Content, Object, Sibling};
use crate::wire::client::{Effect, Status};
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::field::Field;
use crate::wire::peer::Envelope;

const HEAD_BYTES: usize = 24;
const RECEIPT_BYTES_MIN: usize = 25;
const RECEIPT_BYTES_MAX: usize = RECEIPT_BYTES_MIN + <Effect as Field>::BYTES_MIN;
/// The bits of a sibling's stamp that count the bytes of the receipts.
const COUNT: u64 = 0xffff;

const _: () =
    assert!(HEAD_BYTES + RECEIPTS_MAX * RECEIPT_BYTES_MAX + VALUE_BYTES_MAX <= STORED_VALUE_BYTES_MAX);

impl Receipt {
    fn write(&self, out: &mut Writer) {
        [self.client, self.seq, self.stamp.0].into_iter().for_each(|number| out.u64(number));
        <Option<Effect> as Field>::write(
            &Some(self.effect).filter(|&effect| effect != put_at(self.stamp)),
            out,
        );
    }

    fn read(reader: &mut Reader) -> Result<Self, DecodeError> {
        let (client, seq, stamp) = (reader.u64()?, reader.u64()?, Stamp(reader.u64()?));
        let effect = <Option<Effect> as Field>::read(reader, "receipt")?.unwrap_or(put_at(stamp));
        Ok(Self { client, seq, stamp, effect })
    }
}

/// The effect of a put, which is the usual one and is not stored.
fn put_at(stamp: Stamp) -> Effect {
    Effect { status: Status::Applied, version: stamp.0, number: 0 }
}

impl Register {
    /// The register as it is sent and stored.
    #[must_use]
    pub fn seal(&self) -> Envelope {
        let value = self.value.as_deref().unwrap_or_default();
        let mut out =
            Writer::with_capacity(HEAD_BYTES + self.receipts.len() * RECEIPT_BYTES_MAX + value.len());
        [self.version, self.changed.0, self.horizon.0].into_iter().for_each(|number| out.u64(number));
        self.receipts.iter().for_each(|receipt| receipt.write(&mut out));
        let receipt_bytes = out.len() - HEAD_BYTES;
        out.raw(value);
        Envelope {
            stamp: Stamp(self.changed.0 & !COUNT | receipt_bytes as u64),
            expiry: if self.value.is_some() { self.expiry } else { Some(WallMs::DELETED) },
            bytes: out.into_bytes(),
        }
    }

    /// The register in an object; none if it holds no envelope.
    #[must_use]
    pub fn of(object: &Object) -> Option<Self> {
        Self::open(object.winner()?).ok()
    }

    /// Reads a stored register.
    ///
    /// # Errors
    /// The sibling's value is no envelope.
    pub fn open(sibling: &Sibling) -> Result<Self, DecodeError> {
        let is_deleted = sibling.expiry == Some(WallMs::DELETED);
        let Content::Value(bytes) = &sibling.content else {
            // Compaction has emptied it. Other owners may still have the value, so its end must be accepted.
            return Ok(Self { expiry: Some(WallMs(0)), ..Self::absent(last_change(sibling.stamp)) });
        };
        let mut reader = Reader::new(bytes.clone());
        let (version, changed, horizon) = (reader.u64()?, Stamp(reader.u64()?), Stamp(reader.u64()?));
        let receipt_bytes = (sibling.stamp.0 & COUNT) as usize;
        let value_bytes = reader.left().checked_sub(receipt_bytes).ok_or(DecodeError::Truncated)?;
        // With room for the next one.
        let mut receipts = Vec::with_capacity(receipt_bytes / RECEIPT_BYTES_MIN + 1);
        while reader.left() > value_bytes {
            receipts.push(Receipt::read(&mut reader)?);
        }
        let value = (!is_deleted).then(|| bytes.slice(bytes.len() - reader.left()..));
        Ok(Self {
            value,
            expiry: sibling.expiry.filter(|_| !is_deleted),
            version,
            changed,
            horizon,
            receipts,
        })
    }
}

/// An upper bound on the version and the receipts of a register whose sibling has this stamp.
#[must_use]
pub fn last_change(stamp: Stamp) -> Stamp {
    Stamp(stamp.0 | COUNT)
}

/// The length of the client's value, from the stamp and the length of its sibling.
#[must_use]
pub fn value_bytes(stamp: Stamp, stored_bytes: u32) -> u32 {
    stored_bytes.saturating_sub(HEAD_BYTES as u32 + (stamp.0 & COUNT) as u32)
}
