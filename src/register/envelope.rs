//! A register as the engine stores it: an ordinary object of one sibling.
//!
//! ```text
//! dot      the ballot. All registers have one actor, so a merge keeps the higher ballot
//! stamp    the millisecond of the last command, and the number of receipts in the low 16 bits
//! expiry   the value's end; WallMs::DELETED for a tombstone
//! value    | version u64 | last command u64 | horizon u64 | receipt ... | the client's value |
//! receipt  | client u64 | seq u64 | stamp u64 | status u8 | version u64 | number i64 |
//! ```
//! So log, index, cache, compaction, moves and anti-entropy need no second kind of entry, and the index alone shows
//! a register's age, its value's length, and whether it is dead.

use super::{Receipt, Register};
use crate::limits::{RECEIPTS_MAX, STORED_VALUE_BYTES_MAX, VALUE_BYTES_MAX};
use crate::types::{Stamp, WallMs};
use crate::version::{Content, Sibling};
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::field::Field;
use crate::wire::layout::structs;
use crate::wire::peer::Envelope;

const HEAD_BYTES: usize = 24;
const RECEIPT_BYTES: usize = <Receipt as Field>::BYTES_MIN;
/// The bits of a sibling's stamp that count the receipts.
const COUNT: u64 = 0xffff;

const _: () = assert!(HEAD_BYTES + RECEIPTS_MAX * RECEIPT_BYTES + VALUE_BYTES_MAX <= STORED_VALUE_BYTES_MAX);

structs! {
    Receipt { client, seq, stamp, effect }
}

impl Register {
    /// The register as it is sent and stored.
    #[must_use]
    pub fn seal(&self) -> Envelope {
        let value = self.value.as_deref().unwrap_or_default();
        let mut out = Writer::with_capacity(HEAD_BYTES + self.receipts.len() * RECEIPT_BYTES + value.len());
        [self.version, self.changed.0, self.horizon.0].into_iter().for_each(|number| out.u64(number));
        self.receipts.iter().for_each(|receipt| receipt.write(&mut out));
        out.raw(value);
        Envelope {
            stamp: Stamp(self.changed.0 & !COUNT | self.receipts.len() as u64),
            expiry: if self.value.is_some() { self.expiry } else { Some(WallMs::DELETED) },
            bytes: out.into_bytes(),
        }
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
        let count = (sibling.stamp.0 & COUNT) as usize;
        // With room for the next one.
        let mut receipts = Vec::with_capacity(count.min(RECEIPTS_MAX) + 1);
        for _ in 0..count {
            receipts.push(Receipt::read(&mut reader, "receipt")?);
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
    stored_bytes.saturating_sub(HEAD_BYTES as u32 + (stamp.0 & COUNT) as u32 * RECEIPT_BYTES as u32)
}
