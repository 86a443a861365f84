//! A *loan* keeps what a pop has taken until its client has it (`docs/design/loans.md`).
//!
//! | file | owns |
//! |---|---|
//! | this one | a loan's id and bytes, and what clients' commands do to loans |
//! | `settle` | the command that releases, renews, inspects or returns a loan |
//!
//! ```text
//! loan | serial u64 | renewals u32 | whereabouts u4, origin u4 | the key's expiry u64, or 0 | (length | element) ... |
//! ```
//! A loan is a register beside its key, and changes in the same frame. The client's node names and settles it.

mod settle;
#[cfg(test)]
mod tests;

pub(crate) use settle::{SETTLE_WORD, settle};
pub use settle::{Seen, Verdict};

use crate::call::Call;
use crate::commands::View;
use crate::limits::{TOKEN_BYTES_MAX, TOKEN_LOANS_MAX};
use crate::pages::{PageName, Paged};
use crate::prefixed::{prefixed_bytes, split_prefixed, write_prefixed};
use crate::reply::Reply;
use crate::table::TAKE;
use bytes::{Buf, Bytes};

/// What the word of a [`LoanId`] begins with. No command has such a name.
const ID_MARK: &[u8] = b"\0loan";
/// The first word of the command that [`taking`] makes.
pub(crate) const TAKE_WORD: &[u8] = b"\0take";
/// How many consecutive slots share a *lease*, which is a loan without elements in the first of them. Renewing the
/// lease renews them all.
pub const SLOTS_PER_LEASE: u64 = 4096;
/// Stands for all loans of a key, in the commit of a node that cannot list them.
pub const EVERY_SLOT: u64 = 0;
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

/// Where a loan's elements are now. All but the first need level 13.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Whereabouts {
    /// Only the reply has them.
    Taken,
    /// The element was pushed to the left end of another list. That list's key comes before it in the loan.
    MovedLeft,
    /// The element was pushed to the right end of another list.
    MovedRight,
    /// A client has pushed an equal element to the empty list, as the holder of a mutex does with its token.
    GivenBack,
}

/// A stored loan, without its elements.
#[derive(Clone, Copy, Debug)]
struct Head {
    serial: u64,
    renewals: u32,
    origin: Origin,
    whereabouts: Whereabouts,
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
    /// A lease that has never been renewed.
    const LEASE: Self = Self {
        serial: 0,
        renewals: 0,
        origin: Origin::Left,
        whereabouts: Whereabouts::Taken,
        expiry_ms: None,
    };

    /// The loan with this head and these encoded elements.
    fn with(self, encoded: &[u8]) -> Bytes {
        let mut loan = self.encode(encoded.len());
        loan.extend_from_slice(encoded);
        loan.into()
    }

    fn encode(self, more_bytes: usize) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEAD_BYTES + more_bytes);
        out.extend_from_slice(&self.serial.to_le_bytes());
        out.extend_from_slice(&self.renewals.to_le_bytes());
        out.push((self.whereabouts as u8) << 4 | self.origin as u8);
        out.extend_from_slice(&self.expiry_ms.unwrap_or(0).to_le_bytes());
        out
    }

    /// Reads a loan's head, and returns it with the encoded elements.
    fn decode(loan: &Bytes) -> Option<(Self, Bytes)> {
        use Whereabouts::{GivenBack, MovedLeft, MovedRight, Taken};
        let mut head = loan.get(..HEAD_BYTES)?;
        let (serial, renewals, kinds) = (head.get_u64_le(), head.get_u32_le(), usize::from(head.get_u8()));
        let origin = *[Origin::Left, Origin::Right, Origin::Sorted].get(kinds & 0xf)?;
        let whereabouts = *[Taken, MovedLeft, MovedRight, GivenBack].get(kinds >> 4)?;
        let expiry_ms = Some(head.get_u64_le().min(i64::MAX as u64)).filter(|&at| at > 0);
        Some((Self { serial, renewals, origin, whereabouts, expiry_ms }, loan.slice(HEAD_BYTES..)))
    }
}

/// The client's key and the slot of the loan that is stored under this internal key.
#[must_use]
pub fn parse_key(key: &[u8]) -> Option<(&[u8], u64)> {
    let name = PageName::of_page_or_loan(key).filter(|name| name.is_of_loans())?;
    Some((name.owner, PageName::number_of(key)?))
}

/// The slot of the lease that covers a slot.
#[must_use]
pub fn lease_of(slot: u64) -> u64 {
    slot - slot % SLOTS_PER_LEASE
}

/// Whether a key is short enough to be part of the key of a loan.
#[must_use]
pub fn suits(key: &[u8]) -> bool {
    Paged::suits(key)
}

/// The key from which a pop has taken elements, as its reply shows. `keys` are those that it may take from.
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

/// The half of a move that takes the element from its source and writes the loan, for lists with different leaders.
/// `ends` says for the source and the target whether the move uses the left end.
#[must_use]
pub fn taking(id: LoanId, source: Bytes, target: Bytes, ends: [bool; 2]) -> Call {
    let ends = Bytes::copy_from_slice(&ends.map(u8::from));
    Call { spec: &TAKE, args: vec![Bytes::from_static(TAKE_WORD), source, target, ends], loan: Some(id) }
}

pub(crate) fn take(view: &mut View<'_>, args: &[Bytes]) -> Result<Reply, Reply> {
    let &[from_left, to_left] = &args[3][..] else { return Err(Reply::SYNTAX) };
    let (name, origin) = if from_left == 1 { ("lpop", Origin::Left) } else { ("rpop", Origin::Right) };
    let (source, id) = (&args[1], view.loan);
    let origin = (origin, view.expiry_ms(source));
    let reply = Call::parse(vec![name.into(), source.clone()])?.run(view);
    view.loan = id;
    if let Reply::Bulk(element) = &reply {
        lend_moved(view, source, origin, (&args[2], to_left == 1), element);
    }
    Ok(reply)
}

/// Writes the loan of the running pop, if that has an id. `elements` are in the order in which they have left, and
/// `origin` has the expiry that the key had before.
pub(crate) fn lend(view: &View<'_>, key: &[u8], origin: (Origin, Option<u64>), elements: &[Bytes]) {
    write(view, key, origin, Whereabouts::Taken, elements);
}

/// Like [`lend`], for an element that has been pushed to an end of `target`.
pub(crate) fn lend_moved(
    view: &View<'_>,
    key: &[u8],
    origin: (Origin, Option<u64>),
    (target, is_left): (&Bytes, bool),
    element: &Bytes,
) {
    let whereabouts = if is_left { Whereabouts::MovedLeft } else { Whereabouts::MovedRight };
    write(view, key, origin, whereabouts, &[target.clone(), element.clone()]);
}

fn write(
    view: &View<'_>,
    key: &[u8],
    (origin, expiry_ms): (Origin, Option<u64>),
    whereabouts: Whereabouts,
    elements: &[Bytes],
) {
    let Some((id, page_cache)) = view.loan.zip(view.page_cache()) else { return };
    if elements.is_empty() || !suits(key) {
        return;
    }
    let head = Head { serial: id.serial, renewals: 0, origin, whereabouts, expiry_ms };
    let mut loan = head.encode(elements.iter().map(|element| prefixed_bytes(element.len())).sum());
    elements.iter().for_each(|element| write_prefixed(&mut loan, element));
    page_cache.put_loan(key, id.slot, Some(loan.into()));
}

/// Deletes the loans of a key that the running command deletes or replaces, even if the key is absent.
pub(crate) fn cancel(view: &View<'_>, key: &[u8]) {
    view.page_cache().into_iter().for_each(|page_cache| page_cache.cancel_loans(key));
}

/// Notes that a client has pushed this element to an empty list. If it is a token that is on loan, its holder must have
/// got it, and has perhaps lost its node since.
pub(crate) fn give_back(view: &View<'_>, key: &[u8], element: &Bytes) {
    let may_be_token = element.len() <= TOKEN_BYTES_MAX && !view.is_returning && view.limits().knows_tokens();
    let Some(page_cache) = view.page_cache().filter(|_| may_be_token) else { return };
    for slot in page_cache.loan_slots(key, TOKEN_LOANS_MAX).into_iter().filter(|&it| it != lease_of(it)) {
        // A loan that is not in memory makes the push run again. No other fault may fail the push.
        if let Ok(Some(loan)) = page_cache.loan(key, slot)
            && let Some((head, encoded)) = Head::decode(&loan)
            && head.whereabouts == Whereabouts::Taken
            && elements(&encoded).eq([element.clone()])
        {
            let given_back = Head { whereabouts: Whereabouts::GivenBack, ..head };
            return page_cache.put_loan(key, slot, Some(given_back.with(&encoded)));
        }
    }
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
