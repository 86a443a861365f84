//! A *loan* keeps what a pop has taken until its client has it (`docs/design/loans.md`).
//!
//! | file | owns |
//! |---|---|
//! | this one | a loan's id and bytes, and how a pop writes it |
//! | `settle` | the command that releases, renews, inspects or returns a loan |
//!
//! ```text
//! loan | serial u64 | renewals u32 | origin u8 | the key's expiry u64, or 0 | (length | element) ... |
//! ```
//! A loan is a register beside its key, and changes in the same frame. The client's node names and settles it.

mod settle;
#[cfg(test)]
mod tests;

pub(crate) use settle::{SETTLE_WORD, settle};
pub use settle::{Seen, Verdict};

use crate::commands::View;
use crate::pages::{PageName, Paged};
use crate::prefixed::{prefixed_bytes, split_prefixed, write_prefixed};
use crate::reply::Reply;
use bytes::{Buf, Bytes};

/// What the word of a [`LoanId`] begins with. No command has such a name.
const ID_MARK: &[u8] = b"\0loan";
/// The bytes of a loan before its elements.
const HEAD_BYTES: usize = 21;

/// Names the loan of one pop.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LoanId {
    /// Which of the key's registers for loans is used. Only the low 48 bits count. A pop overwrites the loan that is
    /// there, and so releases it at no further cost.
    pub slot: u64,
    /// Rises with each pop of the client's node, and roughly follows its clock. So it tells the loans of a slot apart,
    /// and puts those of a key into the order of their pops.
    pub serial: u64,
}

/// Where a loan's elements were taken, and so where they go back.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Origin {
    Left,
    Right,
    /// The elements are entries of a sorted set, with their scores.
    Sorted,
}

/// A stored loan, without its elements.
#[derive(Clone, Copy, Debug)]
struct Head {
    serial: u64,
    renewals: u32,
    origin: Origin,
    expiry_ms: Option<u64>,
}

impl LoanId {
    /// The word that goes before a pop's own words on its way to the leader.
    pub(crate) fn word(self) -> Bytes {
        [ID_MARK, &self.slot.to_le_bytes(), &self.serial.to_le_bytes()].concat().into()
    }

    pub(crate) fn of_word(word: &[u8]) -> Option<Self> {
        let mut numbers = word.strip_prefix(ID_MARK).filter(|numbers| numbers.len() == 16)?;
        Some(Self { slot: numbers.get_u64_le(), serial: numbers.get_u64_le() })
    }
}

impl Head {
    fn encode(self, more_bytes: usize) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEAD_BYTES + more_bytes);
        out.extend_from_slice(&self.serial.to_le_bytes());
        out.extend_from_slice(&self.renewals.to_le_bytes());
        out.push(self.origin as u8);
        out.extend_from_slice(&self.expiry_ms.unwrap_or(0).to_le_bytes());
        out
    }

    /// Reads a loan's head, and returns it with the encoded elements.
    fn decode(loan: &Bytes) -> Option<(Self, Bytes)> {
        let mut head = loan.get(..HEAD_BYTES)?;
        let (serial, renewals) = (head.get_u64_le(), head.get_u32_le());
        let origin = *[Origin::Left, Origin::Right, Origin::Sorted].get(usize::from(head.get_u8()))?;
        let expiry_ms = Some(head.get_u64_le().min(i64::MAX as u64)).filter(|&at| at > 0);
        Some((Self { serial, renewals, origin, expiry_ms }, loan.slice(HEAD_BYTES..)))
    }
}

/// The client's key and the slot of the loan that is stored under this internal key.
#[must_use]
pub fn parse_key(key: &[u8]) -> Option<(&[u8], u64)> {
    let name = PageName::of_page_or_loan(key).filter(|name| name.is_of_loans())?;
    Some((name.owner, PageName::number_of(key)?))
}

/// Whether a key is short enough to be part of the key of a loan.
#[must_use]
pub fn suits(key: &[u8]) -> bool {
    Paged::suits(key)
}

/// The key from which a pop has taken elements, as its reply shows. `keys` are those that it has named.
#[must_use]
pub fn popped_key<'a>(keys: &'a [Bytes], reply: &'a Reply) -> Option<&'a Bytes> {
    match (keys, reply) {
        (_, Reply::Nil | Reply::NilArray | Reply::Error(_)) => None,
        (_, Reply::Array(items)) if items.is_empty() => None,
        (_, Reply::Pairs(pairs)) if pairs.is_empty() => None,
        ([only], _) => Some(only),
        (_, Reply::Array(items)) if let Some(Reply::Bulk(key)) = items.first() => Some(key),
        _ => None,
    }
}

/// Writes the loan of the running pop, if that has an id. `elements` are in the order in which they have left, and
/// `expiry_ms` is what the key had before.
pub(crate) fn lend(
    view: &View<'_>,
    key: &[u8],
    (origin, expiry_ms): (Origin, Option<u64>),
    elements: &[Bytes],
) {
    let Some((id, page_cache)) = view.loan.zip(view.page_cache()) else { return };
    if elements.is_empty() || !suits(key) {
        return;
    }
    let head = Head { serial: id.serial, renewals: 0, origin, expiry_ms };
    let mut loan = head.encode(elements.iter().map(|element| prefixed_bytes(element.len())).sum());
    elements.iter().for_each(|element| write_prefixed(&mut loan, element));
    page_cache.put_loan(key, id.slot, Some(loan.into()));
}

/// The elements of a loan, as far as they can be read.
fn elements(encoded: &Bytes) -> impl Iterator<Item = Bytes> {
    let mut rest = &encoded[..];
    std::iter::from_fn(move || {
        let element;
        (element, rest) = split_prefixed(rest)?;
        Some(encoded.slice_ref(element))
    })
}
