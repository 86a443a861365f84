//! INI files: `name = value` below `[section]`, stored as `section.name`.
//!
//! Programs disagree about comments after a value, so only whole lines are comments here, and a note tells of others.

use crate::cli::files::record::{Record, Sink, refusal_at};
use crate::limits::KEY_BYTES_MAX;
use std::io;

pub(super) fn read(text: &str, sink: &mut Sink<'_>) -> io::Result<()> {
    let mut prefix = String::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some((section, rest)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            if !rest.is_empty() && !rest.trim_start().starts_with(['#', ';']) {
                return Err(refusal_at(number, "text follows the name of a section"));
            }
            if section.len() > KEY_BYTES_MAX {
                return Err(refusal_at(number, "the section's name is longer than a key may be"));
            }
            prefix = format!("{}.", section.trim());
            continue;
        }
        // The first separator counts, since a value may contain the other.
        let splits = [line.split_once('='), line.split_once(": ")];
        let Some((name, value)) = splits.into_iter().flatten().min_by_key(|(name, _)| name.len()) else {
            return Err(refusal_at(
                number,
                "expected NAME = VALUE or [SECTION]; --format names another language",
            ));
        };
        let value = value.trim();
        let inside =
            |quote| value.strip_prefix(quote)?.strip_suffix(quote).filter(|inside| !inside.contains(quote));
        let unquoted = inside('"').or_else(|| inside('\''));
        if unquoted.is_none() && (value.contains(" ;") || value.contains(" #")) {
            sink.note("what may be a comment after a value was kept as part of it");
        }
        sink.at_line(number, Ok(Record::new(format!("{prefix}{}", name.trim()), unquoted.unwrap_or(value))))?;
    }
    Ok(())
}
