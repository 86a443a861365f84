//! Arguments and errors that commands of several kinds have in common.

use super::numbers::{at_least, float, integer};
use crate::reply::Reply;
use bytes::Bytes;
use std::ops::Range;

/// A command's reply, or its error reply.
pub type Outcome = Result<Reply, Reply>;

pub(super) const NO_SUCH_KEY: Reply = Reply::fixed_error("ERR no such key");

/// The error for a reply above one of the caps on replies.
#[must_use]
pub fn reply_too_large() -> Reply {
    Reply::fixed_error("ERR the reply would be too large; ask for less at once")
}

/// Whether a word is this option, in any case.
pub fn is(word: &[u8], option: &str) -> bool {
    word.eq_ignore_ascii_case(option.as_bytes())
}

/// The meaning of a word that must be one of some options.
pub(super) fn one_of<T: Copy>(word: &[u8], options: &[(&str, T)]) -> Result<T, Reply> {
    options.iter().find(|(option, _)| is(word, option)).map(|&(_, meaning)| meaning).ok_or(Reply::SYNTAX)
}

/// The error for a wrong number of arguments that the table's arity does not catch, such as an HSET with a field but no
/// value. It is only for commands without subcommands.
pub(super) fn wrong_arity(args: &[Bytes]) -> Reply {
    Reply::wrong_arity(&name(args))
}

/// A command's name as errors quote it.
pub(super) fn name(args: &[Bytes]) -> String {
    String::from_utf8_lossy(&args[0]).to_lowercase()
}

/// A first and a last position, which count from the end if they are negative.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span(pub(super) i64, pub(super) i64);

impl Span {
    pub(super) fn parse(first: &[u8], last: &[u8]) -> Result<Self, Reply> {
        Ok(Self(integer(first)?, integer(last)?))
    }

    /// The positions that the span covers in a collection of this length.
    pub(super) fn of_entries(self, length: usize) -> Range<usize> {
        let length = length as i64;
        let from_start = |at: i64| if at < 0 { at + length } else { at };
        let end = from_start(self.1).saturating_add(1).clamp(0, length);
        from_start(self.0).clamp(0, end) as usize..end as usize
    }

    /// The positions that the span covers in a string. Unlike in a collection, a last position before the start means
    /// the first byte.
    pub(super) fn of_string(self, length: usize) -> Range<usize> {
        Self(self.0, self.1.max(-(length as i64))).of_entries(length)
    }

    /// Whether both positions count from the end, and the first lies after the last.
    pub(super) fn is_backwards(self) -> bool {
        self.0 < 0 && self.0 > self.1
    }
}

/// Parses the timeout of a blocking pop, given in seconds, into milliseconds. `u64::MAX` means no timeout.
pub(crate) fn timeout_ms(word: &[u8]) -> Result<u64, Reply> {
    let seconds = float(word).ok_or(Reply::fixed_error("ERR timeout is not a float or out of range"))?;
    match (seconds * 1000.0).ceil() {
        ..0.0 => Err(Reply::fixed_error("ERR timeout is negative")),
        0.0 => Ok(u64::MAX),
        ms if ms < i64::MAX as f64 => Ok(ms as u64),
        _ => Err(Reply::fixed_error("ERR timeout is out of range")),
    }
}

/// The keys, the end and the count of LMPOP and ZMPOP, from `numkeys key ... end [COUNT count]`.
pub(super) fn multi_pop<'a, T: Copy>(
    words: &'a [Bytes],
    ends: &[(&str, T)],
) -> Result<(&'a [Bytes], T, usize), Reply> {
    let count = at_least(1, &words[0], "ERR numkeys should be greater than 0")?;
    let Some((keys, [end, options @ ..])) = words[1..].split_at_checked(count) else {
        return Err(Reply::SYNTAX);
    };
    let end = one_of(end, ends)?;
    match options {
        [] => Ok((keys, end, 1)),
        [option, count, rest @ ..] if is(option, "count") => {
            let count = at_least(1, count, "ERR count should be greater than 0")?;
            if rest.is_empty() { Ok((keys, end, count)) } else { Err(Reply::SYNTAX) }
        }
        _ => Err(Reply::SYNTAX),
    }
}
