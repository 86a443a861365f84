//! The functions of `string` and `table` whose cost is not known in advance, and so must be charged as they run.
//!
//! None calls back into a script. `gmatch`, and `gsub` with a function or a table, are loops in `prelude.lua` over
//! `next_match`.

mod matcher;

use std::ops::Range;

use mlua::{Lua, MultiValue, Table, Value};

use self::matcher::{Capture, Matcher, Stop};
use crate::limits::{BYTES_PER_STEP, MATCH_STEPS};
use crate::native::{Call, Fault, Natives, Output, Results, results, type_name, until_zero};
use crate::number::{self, LUA_DIGITS};

pub(crate) fn library(lua: &Lua, natives: &Natives) -> mlua::Result<Table> {
    natives.library(
        lua,
        &[
            ("find", find),
            ("match", first_match),
            ("next_match", next_match),
            ("gsub", gsub),
            ("rep", rep),
            ("concat", concat),
        ],
    )
}

/// A search for a Lua pattern in a string. Its work is charged to the script that made the call.
struct Search<'a> {
    call: &'a Call<'a>,
    matcher: Matcher<'a>,
    is_anchored: bool,
}

impl<'a> Search<'a> {
    /// Prepares a search. `may_anchor` is false for `gmatch`, in which a leading `^` is not an anchor.
    fn new(
        call: &'a Call<'a>,
        subject: &'a [u8],
        pattern: &'a [u8],
        may_anchor: bool,
    ) -> Result<Search<'a>, Fault> {
        call.budget.charge(pattern.len())?;
        let is_anchored = may_anchor && pattern.starts_with(b"^");
        let matcher = Matcher::new(subject, until_zero(&pattern[usize::from(is_anchored)..]), call.budget);
        Ok(Search { call, matcher, is_anchored })
    }

    /// The first match from this offset on.
    fn from(&mut self, start: usize) -> Result<Option<Range<usize>>, Fault> {
        let last = if self.is_anchored { start } else { usize::MAX };
        let found = self.matcher.search(start..last.min(self.matcher.subject.len()) + 1);
        found.map_err(|stop| match stop {
            Stop::OutOfSteps => self.call.budget.abort().into(),
            Stop::Pattern(message) => message.into(),
        })
    }

    /// Appends the captures of the last match to `values`. If the pattern has no captures, appends the text in `whole`
    /// instead.
    fn captures(&self, mut values: MultiValue, whole: Option<Range<usize>>) -> Results {
        let whole = whole.filter(|_| self.matcher.captures.is_empty());
        let whole = whole.map(|whole| Capture::Text(whole.start, whole.end));
        for &capture in self.matcher.captures.iter().chain(&whole) {
            values.push_back(match capture {
                Capture::Open(_) => return Err("unfinished capture".into()),
                Capture::Position(offset) => integer(offset + 1),
                Capture::Text(start, end) => self.call.string(&self.matcher.subject[start..end])?,
            });
        }
        Ok(values)
    }

    /// Writes the replacement of the last match, in which `%1` stands for a capture.
    fn expand(
        &self,
        mut template: &[u8],
        whole: &Range<usize>,
        output: &mut Output<'_>,
    ) -> Result<(), Fault> {
        while let Some(at) = memchr::memchr(b'%', template) {
            self.call.budget.charge(2 * MATCH_STEPS)?;
            output.push(&template[..at])?;
            // After a `%` at the very end, Lua reads the string's terminating zero as the escaped byte.
            let escaped = template.get(at + 1).copied().unwrap_or(0);
            template = template.get(at + 2..).unwrap_or_default();
            let captures = &self.matcher.captures;
            match escaped {
                b'0' => output.push(&self.matcher.subject[whole.clone()]),
                b'1' if captures.is_empty() => output.push(&self.matcher.subject[whole.clone()]),
                b'1'..=b'9' => match captures.get(usize::from(escaped - b'1')) {
                    None => Err("invalid capture index".into()),
                    Some(Capture::Open(_)) => Err("unfinished capture".into()),
                    Some(&Capture::Position(offset)) => output.push_number(offset as f64 + 1.0, LUA_DIGITS),
                    Some(&Capture::Text(start, end)) => output.push(&self.matcher.subject[start..end]),
                },
                other => output.push(&[other]),
            }?;
        }
        output.push(template)
    }
}

fn find(call: &Call<'_>) -> Results {
    let (subject, pattern) = (call.bytes(1)?, call.bytes(2)?);
    let start = start_offset(call, subject.len())?;
    call.budget.charge(pattern.len())?;
    if is_true(call, 4) || !until_zero(&pattern).iter().any(|byte| b"^$*+?.([%-".contains(byte)) {
        let rest = &subject[start..];
        let found = memchr::memmem::find(rest, &pattern);
        call.budget.charge(found.unwrap_or(rest.len()) / BYTES_PER_STEP)?;
        let Some(offset) = found else { return results([Value::Nil]) };
        return results([integer(start + offset + 1), integer(start + offset + pattern.len())]);
    }
    let mut search = Search::new(call, &subject, &pattern, true)?;
    let Some(found) = search.from(start)? else { return results([Value::Nil]) };
    search.captures(results([integer(found.start + 1), integer(found.end)])?, None)
}

fn first_match(call: &Call<'_>) -> Results {
    let (subject, pattern) = (call.bytes(1)?, call.bytes(2)?);
    let mut search = Search::new(call, &subject, &pattern, true)?;
    let Some(found) = search.from(start_offset(call, subject.len())?)? else { return results([Value::Nil]) };
    search.captures(MultiValue::new(), Some(found))
}

/// `next_match(subject, pattern, offset, may_anchor)` returns a match's two offsets and its captures, or nothing.
fn next_match(call: &Call<'_>) -> Results {
    let (subject, pattern) = (call.bytes(1)?, call.bytes(2)?);
    let mut search = Search::new(call, &subject, &pattern, is_true(call, 4))?;
    let Some(found) = search.from(call.integer(3)? as usize)? else { return results([]) };
    search.captures(results([integer(found.start), integer(found.end)])?, Some(found))
}

/// `gsub` with a string as the replacement.
fn gsub(call: &Call<'_>) -> Results {
    let (subject, pattern) = (call.bytes(1)?, call.bytes(2)?);
    let count_max = call.integer_or(4, i64::MAX)?;
    if !matches!(call.given(3), Some(Value::String(_) | Value::Integer(_) | Value::Number(_))) {
        return Err(Fault::argument(3, "string/function/table expected"));
    }
    let template = call.bytes(3)?;
    let mut search = Search::new(call, &subject, &pattern, true)?;
    let count_max = if search.is_anchored { count_max.min(1) } else { count_max };
    let mut output = Output::new(call);
    let (mut count, mut copied, mut start) = (0, 0, 0);
    while count < count_max
        && let Some(found) = search.from(start)?
    {
        call.budget.charge(4 * MATCH_STEPS)?;
        output.push(&subject[copied..found.start])?;
        search.expand(&template, &found, &mut output)?;
        (count, copied, start) = (count + 1, found.end, found.end + usize::from(found.is_empty()));
    }
    output.push(&subject[copied..])?;
    results([output.finish()?, Value::Integer(count)])
}

fn rep(call: &Call<'_>) -> Results {
    let piece = call.bytes(1)?;
    let count = if piece.is_empty() { call.integer(2)?.min(0) } else { call.integer(2)? };
    let count = usize::try_from(count).unwrap_or(0);
    call.allocate(piece.len().saturating_mul(count))?;
    results([call.string(&piece.repeat(count))?])
}

fn concat(call: &Call<'_>) -> Results {
    let separator = call.given(2).map(|_| call.bytes(2)).transpose()?;
    let Some(Value::Table(table)) = call.given(1) else { return Err(call.expected(1, "table")) };
    let (first, last) = (call.integer_or(3, 1)?, call.integer_or(4, table.raw_len() as i64)?);
    let mut output = Output::new(call);
    for index in first..=last {
        let value = call.element(table, index)?;
        match (&value, number::of(&value)) {
            (Value::String(string), _) => output.push(&string.as_bytes())?,
            (_, Some(number)) => output.push_number(number, LUA_DIGITS)?,
            (_, None) => {
                let kind = type_name(&value);
                return Err(Fault::Message(format!(
                    "invalid value ({kind}) at index {index} in table for 'concat'"
                )));
            }
        }
        if let Some(separator) = separator.as_ref().filter(|_| index < last) {
            output.push(separator)?;
        }
    }
    results([output.finish()?])
}

/// Converts the third argument, a start position, to an offset. The position counts from 1, or from the end if it is
/// negative.
fn start_offset(call: &Call<'_>, length: usize) -> Result<usize, Fault> {
    let offset = match call.integer_or(3, 1)? {
        from_end @ ..0 => length as i64 + from_end,
        position => position - 1,
    };
    Ok(offset.clamp(0, length as i64) as usize)
}

fn is_true(call: &Call<'_>, position: usize) -> bool {
    !matches!(call.given(position), None | Some(Value::Boolean(false)))
}

fn integer(offset: usize) -> Value {
    Value::Integer(offset as i64)
}
