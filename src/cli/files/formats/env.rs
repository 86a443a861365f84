//! `.env` files: `NAME=value`, with an optional `export`, comments, and quotes that may span lines.
//!
//! Variables in values are not expanded: that would copy the importer's own environment into the store.

use crate::files::record::{Record, Sink, refusal_at};
use std::io;

pub(super) fn read(text: &str, sink: &mut Sink<'_>) -> io::Result<()> {
    let mut lines = (1..).zip(text.lines());
    while let Some((number, line)) = lines.next() {
        let line = line.trim_start();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let assignment = line
            .strip_prefix("export")
            .filter(|rest| rest.starts_with([' ', '\t']))
            .unwrap_or(line)
            .split_once('=');
        let (name, rest) = assignment.ok_or_else(|| refusal_at(number, "expected NAME=value"))?;
        let value = match rest.trim_start().split_at_checked(1) {
            Some((quote @ ("\"" | "'"), inside)) => {
                let mut more = lines.by_ref().map(|(_, line)| line);
                quoted(inside, &mut more, quote == "\"").map_err(|why| refusal_at(number, why))?
            }
            Some(_) | None => without_comment(rest).trim().to_owned(),
        };
        if value.contains("${") {
            sink.note("a ${VARIABLE} in a value was kept, not expanded");
        }
        sink.at_line(number, Ok(Record::new(name.trim(), value)))?;
    }
    Ok(())
}

/// A comment begins with a `#` after a space.
fn without_comment(text: &str) -> &str {
    [" #", "\t#"].iter().filter_map(|start| text.find(start)).min().map_or(text, |at| &text[..at])
}

/// Reads a quoted value, from after its opening quote and over as many lines as needed. Only double quotes allow
/// escapes.
fn quoted<'a>(
    first: &'a str,
    more: &mut impl Iterator<Item = &'a str>,
    is_double: bool,
) -> Result<String, &'static str> {
    let (mut value, mut letters) = (String::new(), first.chars());
    loop {
        match letters.next() {
            None => {
                letters = more.next().ok_or("a quote is not closed")?.chars();
                value.push('\n');
            }
            Some('"') if is_double => break,
            Some('\'') if !is_double => break,
            Some('\\') if is_double => match letters.next() {
                Some('n') => value.push('\n'),
                Some('r') => value.push('\r'),
                Some('t') => value.push('\t'),
                Some(letter @ ('"' | '\\' | '$')) => value.push(letter),
                other => value.extend(['\\'].into_iter().chain(other)),
            },
            Some(letter) => value.push(letter),
        }
    }
    let rest = letters.as_str().trim();
    if rest.is_empty() || rest.starts_with('#') { Ok(value) } else { Err("text follows a closing quote") }
}
