//! The value of a hash in which some field expires (`docs/design/collections.md`, "Hash fields that expire"). No other
//! hash has this form.
//!
//! ```text
//! value   | format = 3 | last u64 | the key's own expiry u64 | a flat hash, or a head |      big-endian; 0 for none
//! field   | expiry u48 | value |
//! ```
//! `last` is the expiry of the last field, if all have one. The key's register then expires at that time, unless the
//! key's own expiry is earlier. Commands see only the key's own: the register converts with [`own_expiry_ms`] and
//! [`for_register`].

use super::commands::Stored;
use super::kind::Kind;
use bytes::Bytes;

const FORMAT: u8 = 3;
const OWN_AT: usize = 1 + size_of::<u64>();
const HEADER_BYTES: usize = OWN_AT + size_of::<u64>();
pub(super) const TIME_BYTES: usize = 6;

/// What a hash holds under one name.
#[derive(Clone, Debug)]
pub(super) struct Field {
    pub(super) value: Bytes,
    /// The field is missing from this time on, in milliseconds since 1970.
    pub(super) expiry_ms: Option<u64>,
}

/// A name, and its new field or none to remove it.
pub(super) type FieldChange = (Bytes, Option<Field>);

impl Field {
    /// Decodes a stored field. Its value is empty if the bytes are damaged.
    pub(super) fn decode(bytes: &Bytes) -> Self {
        Self { value: bytes.slice(TIME_BYTES.min(bytes.len())..), expiry_ms: time_of(bytes) }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        [&time_bytes(self.expiry_ms.unwrap_or(0))[..], &self.value].concat()
    }

    pub(super) fn is_alive(&self, now_ms: u64) -> bool {
        self.expiry_ms.is_none_or(|expiry_ms| expiry_ms > now_ms)
    }
}

/// Encodes a time in big-endian order, so that the bytes sort as the times do.
pub(super) fn time_bytes(ms: u64) -> [u8; TIME_BYTES] {
    let [_, _, bytes @ ..] = ms.min(u64::MAX >> 16).to_be_bytes();
    bytes
}

/// The time that some bytes begin with.
pub(super) fn time_of(bytes: &[u8]) -> Option<u64> {
    number(bytes.get(..TIME_BYTES)?)
}

fn number(bytes: &[u8]) -> Option<u64> {
    Some(bytes.iter().fold(0, |number, &byte| number << 8 | u64::from(byte))).filter(|&number| number > 0)
}

/// Whether a key's value is a hash in which some field has an expiry.
#[inline]
pub(crate) fn is_expiring(kind: Kind, value: &[u8]) -> bool {
    kind == Kind::Hash && value.len() > HEADER_BYTES && value[0] == FORMAT
}

/// The collection inside a key's value, without the header that a hash with expiring fields has.
pub(super) fn inner(kind: Kind, value: &[u8]) -> &[u8] {
    if is_expiring(kind, value) { &value[HEADER_BYTES..] } else { value }
}

/// Prepends the header of a hash with expiring fields to an encoded hash. The key's own expiry is filled in later, by
/// [`for_register`].
pub(super) fn wrap(last_ms: Option<u64>, inner: &[u8]) -> Bytes {
    [&[FORMAT][..], &last_ms.unwrap_or(0).to_be_bytes(), &[0; size_of::<u64>()], inner].concat().into()
}

/// When the last field of a hash expires; `None` unless all its fields have an expiry.
#[inline]
pub(super) fn last_ms(kind: Kind, value: &[u8]) -> Option<u64> {
    if is_expiring(kind, value) { number(&value[1..OWN_AT]) } else { None }
}

/// The expiry that a key was given, from its value and the expiry of its register.
#[inline]
pub(crate) fn own_expiry_ms(kind: Kind, value: &[u8], register_ms: Option<u64>) -> Option<u64> {
    match last_ms(kind, value) {
        last_ms @ Some(_) if last_ms == register_ms => number(&value[OWN_AT..HEADER_BYTES]),
        Some(_) | None => register_ms,
    }
}

/// Prepares a key's value for storage. If all fields of a hash expire, the key's own expiry moves into the header, and
/// the stored expiry becomes the earlier of it and the last field's.
#[inline]
pub(crate) fn for_register(stored: Stored) -> Stored {
    let Some(last_ms) = last_ms(stored.kind, &stored.bytes) else { return stored };
    let Stored { kind, mut bytes, expiry_ms } = stored;
    let own = expiry_ms.unwrap_or(0).to_be_bytes();
    if bytes[OWN_AT..HEADER_BYTES] != own {
        bytes = [&bytes[..OWN_AT], &own, &bytes[HEADER_BYTES..]].concat().into();
    }
    Stored { kind, bytes, expiry_ms: Some(expiry_ms.map_or(last_ms, |own_ms| own_ms.min(last_ms))) }
}
