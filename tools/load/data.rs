//! Generates keys and values, and verifies the values read.
//!
//! A key is a prefix and a number. A value carries its own checksum:
//! ```text
//!  0                    8             16
//!  +--------------------+-------------+------------------------+
//!  | XXH3-64 of key and | number of   | filler, the same in    |
//!  | all that follows   | the write   | all values of a length |
//!  +--------------------+-------------+------------------------+
//! ```
//! Short values truncate this layout, and the checksum covers the key and the remainder. So a
//! value of another key, a torn one, or one that nobody wrote is detected, whichever run wrote
//! it and however long it is.
//!
//! All bytes come from one buffer, which is reused once they have been sent.

use bytes::{BufMut, Bytes, BytesMut};
use std::fmt::Write;
use twox_hash::XxHash3_64;

const SUM_BYTES: usize = 8;
const NUMBER_BYTES: usize = 8;
/// The smallest value that holds its write's number.
pub const HEAD_BYTES: usize = SUM_BYTES + NUMBER_BYTES;
/// The length of the longest number in a key.
const DIGITS_MAX: usize = 20;
/// Size of the buffer, which holds many keys and values before it is reused.
const BUFFER_BYTES: usize = 256 << 10;

/// A generator of keys and values.
#[derive(Debug)]
pub struct Data {
    prefix: String,
    /// Filler for the longest value.
    filler: Bytes,
    buffer: BytesMut,
}

impl Data {
    /// Creates a generator for keys with this prefix and values up to this size.
    pub fn new(prefix: &str, value_bytes_max: usize) -> Self {
        let letters = (b'a'..=b'z').cycle();
        Self {
            prefix: prefix.to_owned(),
            filler: letters.take(value_bytes_max.saturating_sub(HEAD_BYTES)).collect(),
            buffer: BytesMut::with_capacity(BUFFER_BYTES + value_bytes_max),
        }
    }

    /// The key of this number.
    pub fn key(&mut self, number: u64) -> Bytes {
        // Reserve room for the key's value too, because the buffer cannot be reused while this key lies in it.
        if self.buffer.capacity() < self.prefix.len() + DIGITS_MAX + HEAD_BYTES + self.filler.len() {
            self.buffer.reserve(BUFFER_BYTES + self.filler.len());
        }
        self.buffer.put_slice(self.prefix.as_bytes());
        // Writing to a growable buffer cannot fail.
        let _ = write!(self.buffer, "{number}");
        self.buffer.split().freeze()
    }

    /// Generates a value of this size for this key. Each write number gives a different value.
    pub fn value(&mut self, key: &[u8], write: u64, value_bytes: usize) -> Bytes {
        self.buffer.put_bytes(0, value_bytes.min(SUM_BYTES));
        let number = write.to_le_bytes();
        let number_bytes = value_bytes.saturating_sub(SUM_BYTES).min(NUMBER_BYTES);
        self.buffer.put_slice(number.get(..number_bytes).unwrap_or_default());
        self.buffer.put_slice(self.filler.get(..value_bytes.saturating_sub(HEAD_BYTES)).unwrap_or_default());
        let mut value = self.buffer.split();
        let (sum, rest) = value.split_at_mut(value_bytes.min(SUM_BYTES));
        let right = checksum(key, rest);
        sum.copy_from_slice(right.get(..sum.len()).unwrap_or_default());
        value.freeze()
    }

    /// Whether `value` has a valid checksum for key `number`.
    pub fn is_right(&mut self, number: u64, value: &[u8]) -> bool {
        let key = self.key(number);
        let (sum, rest) = value.split_at(value.len().min(SUM_BYTES));
        checksum(&key, rest).get(..sum.len()) == Some(sum)
    }
}

/// The write number in a value; `None` if the value is too short.
pub fn write_of(value: &[u8]) -> Option<u64> {
    value.get(SUM_BYTES..HEAD_BYTES)?.try_into().ok().map(u64::from_le_bytes)
}

fn checksum(key: &[u8], rest: &[u8]) -> [u8; SUM_BYTES] {
    XxHash3_64::oneshot_with_seed(XxHash3_64::oneshot(key), rest).to_le_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZES: [usize; 11] = [0, 1, 7, 8, 9, 15, 16, 17, 100, 5000, 1 << 20];

    #[test]
    fn keys_are_the_prefix_and_the_number() {
        let mut data = Data::new("k{1}:", 0);
        assert_eq!(data.key(0), "k{1}:0");
        assert_eq!(data.key(u64::MAX), "k{1}:18446744073709551615");
    }

    #[test]
    fn a_value_has_its_size_and_is_right_for_its_own_key() {
        for size in SIZES {
            let mut data = Data::new("p", size);
            let key = data.key(5);
            for write in [0, 1, u64::MAX] {
                let value = data.value(&key, write, size);
                assert_eq!(value.len(), size);
                assert_eq!(write_of(&value), (size >= HEAD_BYTES).then_some(write));
                assert!(data.is_right(5, &value), "{size} bytes, write {write}");
                assert!(Data::new("p", 100).is_right(5, &value), "of a run with another size");
            }
        }
    }

    #[test]
    fn two_writes_of_a_key_differ_where_there_is_room() {
        let mut data = Data::new("p", 16);
        let key = data.key(5);
        assert_ne!(data.value(&key, 1, 16), data.value(&key, 2, 16));
    }

    #[test]
    fn a_value_of_another_key_a_cut_one_and_a_damaged_one_are_wrong() {
        for size in [8, 16, 100, 5000] {
            let mut data = Data::new("p", size);
            let key = data.key(5);
            let value = data.value(&key, 9, size);
            assert!(!data.is_right(6, &value));
            assert!(!Data::new("q", size).is_right(5, &value));
            for at in (0..size).step_by(1 + size / 50) {
                let mut damaged = value.to_vec();
                damaged[at] ^= 1;
                assert!(!data.is_right(5, &damaged), "byte {at} of {size}");
            }
            if size > SUM_BYTES {
                assert!(!data.is_right(5, &value[..size - 1]));
            }
        }
    }

    #[test]
    fn the_buffer_is_used_again_once_what_was_laid_into_it_is_gone() {
        let mut data = Data::new("p", 100);
        let (start, capacity) = (data.buffer.as_ptr() as usize, data.buffer.capacity());
        for write in 0..100_000 {
            let key = data.key(write);
            let value = data.value(&key, write, 100);
            assert!((start..start + capacity).contains(&(value.as_ptr() as usize)));
        }
    }
}
