//! A byte string after its length in LEB128, as flat collections and pages store their entries.

use gtstore_protocol::leb128;

pub(super) fn prefixed_bytes(length: usize) -> usize {
    length.max(1).ilog2() as usize / 7 + 1 + length
}

pub(super) fn write_prefixed(out: &mut Vec<u8>, bytes: &[u8]) {
    leb128::write(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// The string that `bytes` begin with, after its length, and the rest.
#[inline]
pub(super) fn split_prefixed(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    if let [length @ ..0x80, rest @ ..] = bytes {
        return rest.split_at_checked(usize::from(*length));
    }
    let (length, rest) = leb128::split(bytes)?;
    let (string, rest) = rest.split_at_checked(usize::try_from(length).ok()?)?;
    // Only the shortest encoding of a length is accepted, so that sizes can be computed.
    (bytes.len() - rest.len() == prefixed_bytes(string.len())).then_some((string, rest))
}
