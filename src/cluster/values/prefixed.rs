//! A byte string after its length in LEB128, as flat collections and pages store their entries.

pub(super) fn prefixed_bytes(length: usize) -> usize {
    length.max(1).ilog2() as usize / 7 + 1 + length
}

pub(super) fn write_prefixed(out: &mut Vec<u8>, bytes: &[u8]) {
    let mut length = bytes.len();
    while length >= 0x80 {
        out.push(length as u8 | 0x80);
        length >>= 7;
    }
    out.push(length as u8);
    out.extend_from_slice(bytes);
}

/// The string that `bytes` begin with, after its length, and the rest.
#[inline]
pub(super) fn split_prefixed(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    if let [length @ ..0x80, rest @ ..] = bytes {
        return rest.split_at_checked(usize::from(*length));
    }
    let mut length = 0;
    for (at, &byte) in bytes.iter().enumerate().take(4) {
        length |= usize::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            // A length has one spelling, so that sizes can be computed.
            return bytes[at + 1..].split_at_checked(length).filter(|_| byte != 0 || at == 0);
        }
    }
    None
}
