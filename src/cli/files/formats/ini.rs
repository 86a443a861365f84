//! INI files: `name = value` below `[section]`, stored as `section.name`.
//!
//! Programs disagree about comments after a value, so only whole lines are comments here. What looks like a trailing
//! comment stays in the value, with a note to the user. Lines that are indented deeper than a name continue its value,
//! as in Python's `configparser`.

use crate::files::record::{Record, Sink, refusal_at};
use gtstore_protocol::limits::KEY_BYTES_MAX;
use std::io;
use std::iter::Peekable;

const COMMENT: [char; 2] = ['#', ';'];

pub(super) fn read(text: &str, sink: &mut Sink<'_>) -> io::Result<()> {
    let (mut prefix, mut lines) = (String::new(), (1..).zip(text.lines()).peekable());
    while let Some((number, whole)) = lines.next() {
        let line = whole.trim();
        if line.is_empty() || line.starts_with(COMMENT) {
            continue;
        }
        if let Some((section, is_alone)) = section_of(line) {
            if !is_alone {
                return Err(refusal_at(number, "text follows the name of a section"));
            }
            if section.len() > KEY_BYTES_MAX {
                return Err(refusal_at(number, "the section's name is longer than a key may be"));
            }
            prefix = format!("{}.", section.trim());
            continue;
        }
        // The first separator counts, since a value may contain the other.
        let splits =
            [line.split_once('='), line.split_once(": "), line.strip_suffix(':').map(|name| (name, ""))];
        let Some((name, value)) = splits.into_iter().flatten().min_by_key(|(name, _)| name.len()) else {
            return Err(refusal_at(
                number,
                "expected NAME = VALUE or [SECTION]; --format names another language",
            ));
        };
        let more = continuation(indent_of(whole), &mut lines);
        if !more.is_empty() {
            sink.note("indented lines were taken to continue the value above them");
        }
        let value = value.trim().to_owned() + &more;
        let inside = |quote| value.strip_circumfix(quote, quote).filter(|inside| !inside.contains(quote));
        let unquoted = inside('"').or_else(|| inside('\''));
        if unquoted.is_none() && (value.contains(" ;") || value.contains(" #")) {
            sink.note("what may be a comment after a value was kept as part of it");
        }
        sink.at_line(
            number,
            Ok(Record::new(format!("{prefix}{}", name.trim()), unquoted.unwrap_or(&value))),
        )?;
    }
    Ok(())
}

/// The name in the brackets that begin a line, and whether at most a comment follows them.
fn section_of(line: &str) -> Option<(&str, bool)> {
    let (name, rest) = line.strip_prefix('[')?.split_once(']')?;
    Some((name, rest.is_empty() || rest.trim_start().starts_with(COMMENT)))
}

fn indent_of(line: &str) -> &str {
    &line[..line.len() - line.trim_start().len()]
}

/// Takes the lines that continue a value, and returns them trimmed, each after a line feed.
fn continuation<'a>(indent: &str, lines: &mut Peekable<impl Iterator<Item = (u64, &'a str)>>) -> String {
    let continues = |&(_, whole): &(u64, &str)| {
        // A tab and spaces may be meant as the same depth, so a deeper line must begin with the name's exact
        // indentation.
        let is_deeper = indent_of(whole).strip_prefix(indent).is_some_and(|more| !more.is_empty());
        let line = whole.trim();
        line.is_empty()
            || line.starts_with(COMMENT)
            || is_deeper && !matches!(section_of(line), Some((_, true)))
    };
    let taken = std::iter::from_fn(|| lines.next_if(continues)).map(|(_, line)| line.trim());
    let text: String =
        taken.filter(|line| !line.starts_with(COMMENT)).flat_map(|line| ["\n", line]).collect();
    text.trim_end().to_owned()
}
