//! The patterns of KEYS and MATCH: `*`, `?`, `[a-c]`, `[^a]`, and `\` before a letter that stands for itself.

use crate::limits::REDIS_PATTERN_BYTES_MAX;
use crate::reply::Reply;

/// Checks that a client's pattern is short enough for [`matches`](fn@matches), and returns it.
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
pub(crate) fn too_long() -> Reply {
    Reply::error(format!("ERR pattern too long: at most {REDIS_PATTERN_BYTES_MAX} bytes"))
}

/// Whether all of `text` matches. Only the last star is retried, so the time is at most the product of the lengths.
#[must_use]
pub fn matches(pattern: &[u8], text: &[u8]) -> bool {
    matches_within(pattern, text, &mut { usize::MAX }) == Some(true)
}

/// Like [`matches`](fn@matches), but takes one of the `steps` for each byte of the pattern that it reads. `None` if the
/// steps run out.
pub fn matches_within(mut pattern: &[u8], mut text: &[u8], steps: &mut usize) -> Option<bool> {
    // The pattern after the last star, and the text against which that was last tried.
    let mut retry = None;
    loop {
        if let [b'*', rest @ ..] = pattern {
            (pattern, *steps) = (rest, steps.checked_sub(1)?);
            retry = Some((pattern, text));
            continue;
        }
        let [letter, after @ ..] = text else { return Some(pattern.is_empty()) };
        let (is_match, rest) = step(pattern, *letter);
        *steps = steps.checked_sub((pattern.len() - rest.len()).max(1))?;
        match (is_match.then_some(rest), retry) {
            (Some(rest), _) => (pattern, text) = (rest, after),
            (None, Some(([], _))) => return Some(true),
            (None, Some((rest, [_, later @ ..]))) => {
                (pattern, text) = (rest, later);
                retry = Some((pattern, text));
            }
            (None, _) => return Some(false),
        }
    }
}

/// The letters with which every match of a pattern begins: those before its first special one.
#[must_use]
pub fn plain_prefix(pattern: &[u8]) -> &[u8] {
    pattern.split(|letter| b"*?[\\".contains(letter)).next().unwrap_or_default()
}

/// Whether the first item of a pattern matches `letter`, and the pattern after it.
fn step(pattern: &[u8], letter: u8) -> (bool, &[u8]) {
    match pattern {
        [] => (false, pattern),
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', class @ ..] => {
            let (is_member, rest) = in_class(class, letter);
            (!is_member, rest)
        }
        [b'[', class @ ..] => in_class(class, letter),
        [b'\\', own, rest @ ..] | [own, rest @ ..] => (*own == letter, rest),
    }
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
