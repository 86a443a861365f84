//! Unsigned LEB128, in which stored formats write small numbers.
//!
//! Each byte holds seven bits, the low ones first. Its high bit says that another byte follows.

/// Appends the shortest encoding of a number.
#[inline]
pub fn write(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Returns the number that `bytes` begin with, and the rest. Returns `None` if it is cut off or exceeds 64 bits.
#[inline]
pub fn split(bytes: &[u8]) -> Option<(u64, &[u8])> {
    // Most numbers fit in one byte.
    if let [byte @ ..0x80, rest @ ..] = bytes {
        return Some((u64::from(*byte), rest));
    }
    let mut number = 0;
    for (at, &byte) in bytes.iter().enumerate().take(10) {
        number |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            // The tenth byte has room for one bit.
            return (at < 9 || byte <= 1).then_some((number, &bytes[at + 1..]));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_every_width_come_back_unless_they_are_cut_off() {
        for number in (0..64).flat_map(|shift| [1 << shift, u64::MAX >> shift]).chain([0]) {
            let mut bytes = Vec::new();
            write(&mut bytes, number);
            assert_eq!(split(&bytes[..bytes.len() - 1]), None);
            bytes.push(7);
            assert_eq!(split(&bytes), Some((number, &[7][..])));
        }
    }

    #[test]
    fn the_low_bits_come_first() {
        assert_eq!(split(&[0xe5, 0x8e, 0x26]), Some((624_485, &[][..])));
    }

    #[test]
    fn a_number_beyond_64_bits_is_refused() {
        assert_eq!(split(&[&[0xff; 9][..], &[2]].concat()), None);
        assert_eq!(split(&[&[0x80; 10][..], &[0]].concat()), None);
    }
}
