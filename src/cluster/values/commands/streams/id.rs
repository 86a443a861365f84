//! The id of an entry, as commands write it and as it is stored.
//!
//! ```text
//! number      | length u8 | big-endian, without leading zeros |        so numbers sort as bytes
//! id          | milliseconds | sequence |
//! ```

use crate::commands::view::DAMAGED;
use crate::reply::Reply;
use bytes::Bytes;

const INVALID: Reply = Reply::fixed_error("ERR Invalid stream ID specified as stream command argument");
/// Longest text of an id in bytes, as in Redis.
const TEXT_BYTES_MAX: usize = 127;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Id {
    pub(super) ms: u64,
    pub(super) sequence: u64,
}

impl Id {
    pub(super) const MIN: Self = Self { ms: 0, sequence: 0 };
    pub(super) const MAX: Self = Self { ms: u64::MAX, sequence: u64::MAX };

    /// Parses `ms-sequence` or `ms`.
    pub(super) fn parse(word: &[u8]) -> Result<Self, Reply> {
        Self::parse_with(word, 0)
    }

    pub(super) fn parse_all(words: &[Bytes]) -> Result<Vec<Self>, Reply> {
        words.iter().map(|word| Self::parse(word)).collect()
    }

    /// Parses an id, `-` or `+`. An id without a sequence number gets `sequence`.
    pub(super) fn parse_bound(word: &[u8], sequence: u64) -> Result<Self, Reply> {
        match word {
            b"-" => Ok(Self::MIN),
            b"+" => Ok(Self::MAX),
            _ => Self::parse_with(word, sequence),
        }
    }

    /// The first id of a range. `(` excludes the one that is named.
    pub(super) fn parse_start(word: &[u8]) -> Result<Self, Reply> {
        let Some(word) = word.strip_prefix(b"(") else { return Self::parse_bound(word, 0) };
        Self::parse(word)?.next().ok_or(Reply::fixed_error("ERR invalid start ID for the interval"))
    }

    /// The last id of a range.
    pub(super) fn parse_end(word: &[u8]) -> Result<Self, Reply> {
        let Some(word) = word.strip_prefix(b"(") else { return Self::parse_bound(word, u64::MAX) };
        let before = Self::parse_with(word, u64::MAX)?.whole().checked_sub(1);
        before.map(Self::of).ok_or(Reply::fixed_error("ERR invalid end ID for the interval"))
    }

    /// Decodes a stored id from the start of `bytes`, and advances past it.
    pub(super) fn take(bytes: &mut &[u8]) -> Result<Self, Reply> {
        Ok(Self { ms: take_number(bytes)?, sequence: take_number(bytes)? })
    }

    pub(super) fn write(self, out: &mut Vec<u8>) {
        write_number(out, self.ms);
        write_number(out, self.sequence);
    }

    /// A record key: `prefix`, followed by this id.
    pub(super) fn behind(self, prefix: &[u8]) -> Vec<u8> {
        let mut key = Vec::with_capacity(prefix.len() + 18);
        key.extend_from_slice(prefix);
        self.write(&mut key);
        key
    }

    pub(super) fn next(self) -> Option<Self> {
        self.whole().checked_add(1).map(Self::of)
    }

    fn parse_with(word: &[u8], sequence: u64) -> Result<Self, Reply> {
        let text =
            (word.len() <= TEXT_BYTES_MAX).then(|| str::from_utf8(word).ok()).flatten().ok_or(INVALID)?;
        let (ms, sequence) =
            text.split_once('-').map_or((text, Ok(sequence)), |(ms, rest)| (ms, rest.parse()));
        ms.parse().and_then(|ms| Ok(Self { ms, sequence: sequence? })).map_err(|_| INVALID)
    }

    fn of(whole: u128) -> Self {
        Self { ms: (whole >> 64) as u64, sequence: whole as u64 }
    }

    fn whole(self) -> u128 {
        u128::from(self.ms) << 64 | u128::from(self.sequence)
    }
}

impl From<Id> for Reply {
    fn from(Id { ms, sequence }: Id) -> Self {
        Self::bulk(format!("{ms}-{sequence}"))
    }
}

pub(super) fn write_number(out: &mut Vec<u8>, number: u64) {
    let digits = &number.to_be_bytes()[number.leading_zeros() as usize / 8..];
    out.push(digits.len() as u8);
    out.extend_from_slice(digits);
}

pub(super) fn take_number(bytes: &mut &[u8]) -> Result<u64, Reply> {
    let length = bytes.split_off_first().filter(|&&length| length <= 8).ok_or(DAMAGED)?;
    let digits = bytes.split_off(..usize::from(*length)).ok_or(DAMAGED)?;
    Ok(digits.iter().fold(0, |number, &digit| number << 8 | u64::from(digit)))
}
