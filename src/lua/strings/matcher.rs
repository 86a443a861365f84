//! Lua 5.1's patterns, matched within a number of steps. No hook runs inside Lua's own matcher, which can take years.
//!
//! This matcher backtracks in the same order as `lstrlib.c`, and so reports an invalid pattern exactly when Lua would.

use std::ops::Range;

use crate::budget::Budget;
use crate::limits::{CAPTURES_MAX, MATCH_DEPTH_MAX, MATCH_STEPS};

/// Why matching has stopped without a result.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stop {
    OutOfSteps,
    /// The pattern is wrong, with Lua's message.
    Pattern(&'static str),
}

#[derive(Clone, Copy)]
pub(super) enum Capture {
    /// A capture that begins at this offset, and is not closed yet.
    Open(usize),
    /// A position capture `()`, at this offset.
    Position(usize),
    Text(usize, usize),
}

/// Where a match ends, if there is one.
type Outcome = Result<Option<usize>, Stop>;

pub(super) struct Matcher<'a> {
    pub subject: &'a [u8],
    pattern: &'a [u8],
    /// The captures of the last match.
    pub captures: Vec<Capture>,
    budget: &'a Budget,
}

impl<'a> Matcher<'a> {
    pub(super) fn new(subject: &'a [u8], pattern: &'a [u8], budget: &'a Budget) -> Matcher<'a> {
        Matcher { subject, pattern, captures: Vec::new(), budget }
    }

    /// The first match that begins at one of these offsets, none of which is beyond the subject's end.
    pub(super) fn search(&mut self, starts: Range<usize>) -> Result<Option<Range<usize>>, Stop> {
        self.captures.clear();
        for start in starts {
            if let Some(end) = self.rest(start, 0, 0)? {
                return Ok(Some(start..end));
            }
        }
        Ok(None)
    }

    /// Matches the pattern from `item` on against the subject from `at` on. A failure leaves the captures as they were.
    fn rest(&mut self, mut at: usize, mut item: usize, depth: usize) -> Outcome {
        if depth == MATCH_DEPTH_MAX {
            return Err(Stop::Pattern("pattern too complex"));
        }
        loop {
            self.spend(MATCH_STEPS)?;
            let (end, next) = match self.pattern[item..] {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok(Some(at).filter(|&at| at == self.subject.len())),
                [b'(', b')', ..] => return self.open(Capture::Position(at), at, item + 2, depth),
                [b'(', ..] => return self.open(Capture::Open(at), at, item + 1, depth),
                [b')', ..] => return self.close(at, item + 1, depth),
                [b'%', b'b', open, close, ..] => (self.balanced(at, open, close)?, item + 4),
                [b'%', b'b', ..] => return Err(Stop::Pattern("unbalanced pattern")),
                [b'%', b'f', b'[', ..] => {
                    let class = self.class(item + 2)?;
                    let before = at.checked_sub(1).map_or(0, |before| self.subject[before]);
                    let after = self.subject.get(at).copied().unwrap_or(0);
                    let is_frontier = !is_in_class(before, class) && is_in_class(after, class);
                    (is_frontier.then_some(at), item + 2 + class.len())
                }
                [b'%', b'f', ..] => return Err(Stop::Pattern("missing '[' after '%f' in pattern")),
                [b'%', digit @ b'0'..=b'9', ..] => (self.repeated_capture(at, digit)?, item + 2),
                _ => {
                    let class = self.class(item)?;
                    let next = item + class.len();
                    match self.pattern.get(next) {
                        Some(b'*') => return self.longest(at, 0, class, next + 1, depth),
                        Some(b'+') => return self.longest(at, 1, class, next + 1, depth),
                        Some(b'-') => return self.shortest(at, class, next + 1, depth),
                        Some(b'?') => {
                            if self.accepts(at, class)?
                                && let Some(end) = self.rest(at + 1, next + 1, depth + 1)?
                            {
                                return Ok(Some(end));
                            }
                            (Some(at), next + 1)
                        }
                        _ => (self.accepts(at, class)?.then_some(at + 1), next),
                    }
                }
            };
            let Some(end) = end else { return Ok(None) };
            (at, item) = (end, next);
        }
    }

    fn longest(&mut self, at: usize, least: usize, class: &[u8], next: usize, depth: usize) -> Outcome {
        let mut most = at;
        while self.accepts(most, class)? {
            most += 1;
        }
        for at in (at + least..=most).rev() {
            if let Some(end) = self.rest(at, next, depth + 1)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn shortest(&mut self, mut at: usize, class: &[u8], next: usize, depth: usize) -> Outcome {
        loop {
            let end = self.rest(at, next, depth + 1)?;
            if end.is_some() || !self.accepts(at, class)? {
                return Ok(end);
            }
            at += 1;
        }
    }

    fn open(&mut self, capture: Capture, at: usize, next: usize, depth: usize) -> Outcome {
        if self.captures.len() == CAPTURES_MAX {
            return Err(Stop::Pattern("too many captures"));
        }
        self.captures.push(capture);
        let end = self.rest(at, next, depth + 1)?;
        if end.is_none() {
            self.captures.pop();
        }
        Ok(end)
    }

    fn close(&mut self, at: usize, next: usize, depth: usize) -> Outcome {
        let innermost = self.captures.iter().enumerate().rev().find_map(|(index, capture)| match *capture {
            Capture::Open(start) => Some((index, start)),
            Capture::Position(_) | Capture::Text(..) => None,
        });
        let (index, start) = innermost.ok_or(Stop::Pattern("invalid pattern capture"))?;
        self.captures[index] = Capture::Text(start, at);
        let end = self.rest(at, next, depth + 1)?;
        if end.is_none() {
            self.captures[index] = Capture::Open(start);
        }
        Ok(end)
    }

    /// Matches `%b`: a balanced pair of `open` and `close`.
    fn balanced(&mut self, at: usize, open: u8, close: u8) -> Outcome {
        if self.subject.get(at) != Some(&open) {
            return Ok(None);
        }
        let mut unclosed = 1_usize;
        for (at, &byte) in self.subject.iter().enumerate().skip(at + 1) {
            self.spend(2)?;
            if byte == close {
                unclosed -= 1;
                if unclosed == 0 {
                    return Ok(Some(at + 1));
                }
            } else if byte == open {
                unclosed += 1;
            }
        }
        Ok(None)
    }

    /// Matches a back-reference, `%1` to `%9`.
    fn repeated_capture(&mut self, at: usize, digit: u8) -> Outcome {
        match digit.checked_sub(b'1').and_then(|index| self.captures.get(usize::from(index))) {
            None | Some(Capture::Open(_)) => Err(Stop::Pattern("invalid capture index")),
            Some(Capture::Position(_)) => Ok(None),
            Some(&Capture::Text(start, end)) => {
                self.spend((end - start) / 8)?;
                Ok(self.subject[at..].starts_with(&self.subject[start..end]).then_some(at + end - start))
            }
        }
    }

    /// The class that begins at `item`: a byte, an escape or a set.
    fn class(&mut self, item: usize) -> Result<&'a [u8], Stop> {
        let rest = &self.pattern[item..];
        let length = match rest {
            [b'%'] => return Err(Stop::Pattern("malformed pattern (ends with '%')")),
            [b'%', ..] => 2,
            [b'[', ..] => {
                // The first byte of a set never closes it.
                let mut at = if rest.get(1) == Some(&b'^') { 2 } else { 1 };
                loop {
                    let byte = rest.get(at).ok_or(Stop::Pattern("malformed pattern (missing ']')"))?;
                    self.spend(2)?;
                    at += if *byte == b'%' { 2 } else { 1 };
                    if rest.get(at) == Some(&b']') {
                        break at + 1;
                    }
                }
            }
            _ => 1,
        };
        Ok(&rest[..length])
    }

    fn accepts(&mut self, at: usize, class: &[u8]) -> Result<bool, Stop> {
        self.spend(2 + class.len())?;
        Ok(self.subject.get(at).is_some_and(|&byte| is_in_class(byte, class)))
    }

    fn spend(&mut self, steps: usize) -> Result<(), Stop> {
        self.budget.charge(steps).map_err(|_| Stop::OutOfSteps)
    }
}

fn is_in_class(byte: u8, class: &[u8]) -> bool {
    match *class {
        [b'.'] => true,
        [b'%', letter] => is_in_named_class(byte, letter),
        [b'[', b'^', ref set @ .., b']'] => !is_in_set(byte, set),
        [b'[', ref set @ .., b']'] => is_in_set(byte, set),
        _ => class == [byte],
    }
}

fn is_in_set(byte: u8, mut set: &[u8]) -> bool {
    loop {
        let (is_in, length) = match *set {
            [] => return false,
            [b'%', letter, ..] => (is_in_named_class(byte, letter), 2),
            // After a range that ends in `%`, Lua takes the closing bracket as escaped.
            [b'%'] => (byte == b']', 1),
            [low, b'-', high, ..] => ((low..=high).contains(&byte), 3),
            [single, ..] => (single == byte, 1),
        };
        if is_in {
            return true;
        }
        set = &set[length..];
    }
}

fn is_in_named_class(byte: u8, letter: u8) -> bool {
    let is_in = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return byte == letter,
    };
    is_in == letter.is_ascii_lowercase()
}
