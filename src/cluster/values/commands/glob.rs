//! The patterns of KEYS and MATCH: `*`, `?`, `[a-c]`, `[^a]`, and `\` before a letter that stands for itself.

use crate::limits::REDIS_PATTERN_BYTES_MAX;
use crate::values::reply::Reply;

/// Passes a client's pattern if it may be given to [`matches`](fn@matches).
///
/// # Errors
/// It is longer than `REDIS_PATTERN_BYTES_MAX`.
pub fn checked<P: AsRef<[u8]>>(pattern: P) -> Result<P, Reply> {
    match pattern.as_ref().len() <= REDIS_PATTERN_BYTES_MAX {
        true => Ok(pattern),
        false => Err(too_long()),
    }
}

/// The error for a pattern over the limit.
pub(in crate::values) fn too_long() -> Reply {
    Reply::error(format!("ERR pattern too long: at most {REDIS_PATTERN_BYTES_MAX} bytes"))
}

/// Whether all of `text` matches. Only the last star is retried, so the time is at most the product of the lengths.
#[must_use]
pub fn matches(mut pattern: &[u8], mut text: &[u8]) -> bool {
    // What follows the last star, and the text from which that was last tried.
    let mut retry = None;
    loop {
        if let [b'*', rest @ ..] = pattern {
            pattern = rest;
            retry = Some((pattern, text));
            continue;
        }
        let [letter, after @ ..] = text else { return pattern.is_empty() };
        match (step(pattern, *letter), retry) {
            (Some(rest), _) => (pattern, text) = (rest, after),
            (None, Some(([], _))) => return true,
            (None, Some((rest, [_, later @ ..]))) => {
                (pattern, text) = (rest, later);
                retry = Some((pattern, text));
            }
            (None, _) => return false,
        }
    }
}

/// The rest of a pattern whose first item matches `letter`.
fn step(pattern: &[u8], letter: u8) -> Option<&[u8]> {
    let (is_match, rest) = match pattern {
        [] => return None,
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', class @ ..] => {
            let (is_member, rest) = in_class(class, letter);
            (!is_member, rest)
        }
        [b'[', class @ ..] => in_class(class, letter),
        [b'\\', own, rest @ ..] | [own, rest @ ..] => (*own == letter, rest),
    };
    is_match.then_some(rest)
}

/// Whether a class has `letter`, and the pattern after it. A class without its `]` ends with the pattern.
fn in_class(mut class: &[u8], letter: u8) -> (bool, &[u8]) {
    let mut is_member = false;
    loop {
        let (from, to, rest) = match class {
            [] => return (is_member, class),
            [b']', rest @ ..] => return (is_member, rest),
            [b'\\', own, rest @ ..] => (own, own, rest),
            [from, b'-', to, rest @ ..] => (from.min(to), from.max(to), rest),
            [own, rest @ ..] => (own, own, rest),
        };
        is_member |= (from..=to).contains(&&letter);
        class = rest;
    }
}
