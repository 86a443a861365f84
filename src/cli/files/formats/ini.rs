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
        if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            if section.len() > KEY_BYTES_MAX {
                return Err(refusal_at(number, "the section's name is longer than a key may be"));
            }
            prefix = format!("{}.", section.trim());
            continue;
        }
        let Some((name, value)) = line.split_once('=').or_else(|| line.split_once(": ")) else {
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
