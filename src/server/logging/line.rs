//! The format of a log line: `[2026-03-01T12:00:00Z INFO  gtstore::node] text`.
//!
//! It is the default format of `env_logger`, whose own timestamps would need a second calendar library.

use env_logger::fmt::Formatter;
use env_logger::fmt::style::AnsiColor;
use gtstore_net::clock::wall;
use gtstore_protocol::text::utc;
use log::Record;
use std::io::{self, Write};

/// Writes one record. Further lines of its text are indented.
pub(super) fn write(out: &mut Formatter, record: &Record<'_>) -> io::Result<()> {
    let (time, level, target) = (utc(wall().0), record.level(), record.target());
    let colour = out.default_level_style(level);
    // The level's style is plain exactly if colours are off.
    let dim = if colour.is_plain() { colour } else { AnsiColor::BrightBlack.on_default() };
    let text = record.args().to_string().replace('\n', "\n    ");
    // The first 19 characters of the time end with its seconds.
    writeln!(out, "{dim}[{dim:#}{time:.19}Z {colour}{level:<5}{colour:#} {target}{dim}]{dim:#} {text}")
}
