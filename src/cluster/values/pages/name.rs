//! The key of a page.
//!
//! ```text
//! | the reserved prefix | p{ | tag, 2 bytes | } | the collection's id u64 | number u48 | the collection's key |
//! ```
//! The hash tag puts the page into the same slot as the collection's key. That key is included in full, so that an
//! erasure by prefix finds the pages even of a collection that was deleted long ago.
//!
//! A [loan](crate::loans) is read and written like a page, and has such a key with `l` in place of `p`. It belongs to
//! no collection, so backups, mirrors and the search for orphans do not take it for a page.

use bytes::Bytes;
use gtstore_protocol::limits::KEY_BYTES_MAX;
use gtstore_protocol::ring::tag_beside;
use gtstore_protocol::wire::peer::Address;

const NUMBER_BYTES: usize = 6;
pub(super) const NUMBER_MAX: u64 = (1 << (8 * NUMBER_BYTES)) - 1;
const NUMBER_AT: usize = Address::PREFIX.len() + 5 + size_of::<u64>();
/// What the key of a loan has in place of a collection's id.
const LOANS: u64 = u64::MAX;
/// The longest key whose collection can have pages.
pub(super) const OWNER_BYTES_MAX: usize = KEY_BYTES_MAX - NUMBER_AT - NUMBER_BYTES;

/// What a page's key says of its collection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PageName<'a> {
    /// The collection's key.
    pub owner: &'a [u8],
    pub id: u64,
}

impl<'a> PageName<'a> {
    /// Parses a key of a strong keyspace; `None` if it is not the key of a page.
    #[must_use]
    pub fn of(key: &'a [u8]) -> Option<Self> {
        Self::of_page_or_loan(key).filter(|name| !name.is_of_loans())
    }

    /// Like [`of`](Self::of), but accepts the key of a loan too.
    #[must_use]
    pub fn of_page_or_loan(key: &'a [u8]) -> Option<Self> {
        let [mark, b'{', _, _, b'}', rest @ ..] = key.strip_prefix(Address::PREFIX)? else { return None };
        let (id, rest) = rest.split_first_chunk()?;
        let name = Self { owner: rest.get(NUMBER_BYTES..)?, id: u64::from_be_bytes(*id) };
        (name.mark() == *mark).then_some(name)
    }

    /// The name that the loans of a client's key share. Their numbers are their slots.
    #[must_use]
    pub fn of_loans(owner: &'a [u8]) -> Self {
        Self { owner, id: LOANS }
    }

    #[must_use]
    pub fn is_of_loans(self) -> bool {
        self.id == LOANS
    }

    fn mark(self) -> u8 {
        if self.is_of_loans() { b'l' } else { b'p' }
    }

    /// The number in the key of a page.
    #[must_use]
    pub fn number_of(key: &[u8]) -> Option<u64> {
        let bytes = key.get(NUMBER_AT..NUMBER_AT + NUMBER_BYTES)?;
        Some(bytes.iter().rev().fold(0, |number, &byte| number << 8 | u64::from(byte)))
    }

    /// The key of the collection's page with this number.
    #[must_use]
    pub fn key(self, number: u64) -> Bytes {
        let mut key = self.first_key();
        renumber(&mut key, number);
        key.into()
    }

    /// What the keys of the collection's pages begin with. Those of all loans in one hash slot begin alike.
    #[must_use]
    pub fn prefix(self) -> Vec<u8> {
        let mut key = self.first_key();
        key.truncate(NUMBER_AT);
        key
    }

    /// The key of the collection's page 0.
    pub(super) fn first_key(self) -> Vec<u8> {
        let (tag, id) = (tag_beside(self.owner), self.id.to_be_bytes());
        [Address::PREFIX, &[self.mark(), b'{'], &tag, b"}", &id, &[0; NUMBER_BYTES], self.owner].concat()
    }
}

/// The client's key to which a key of a strong keyspace belongs: that of its collection if it is a page or a loan.
#[must_use]
pub fn owner_of(key: &[u8]) -> &[u8] {
    PageName::of_page_or_loan(key).map_or(key, |name| name.owner)
}

/// Whether a key could be that of a page or a loan of this client's key.
pub(crate) fn is_page_of(key: &[u8], owner: &[u8]) -> bool {
    let is_beside = |name: PageName<'_>| name.first_key()[..NUMBER_AT] == key[..NUMBER_AT];
    PageName::of_page_or_loan(key).is_some_and(|name| name.owner == owner && is_beside(name))
}

/// The collection's key, in a key that [`PageName`] has made.
pub(super) fn owner_in(key: &[u8]) -> &[u8] {
    &key[NUMBER_AT + NUMBER_BYTES..]
}

/// Turns the key of a page into that of another page of its collection.
pub(super) fn renumber(key: &mut [u8], number: u64) {
    key[NUMBER_AT..][..NUMBER_BYTES].copy_from_slice(&number.to_le_bytes()[..NUMBER_BYTES]);
}
