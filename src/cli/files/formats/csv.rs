//! Cells in optional quotes (RFC 4180), with any separator.
//!
//! `csv_core` accepts any input. This file adds the check that quotes are closed, and closed at the end of a cell.
//!
//! An export puts an apostrophe before a cell that a spreadsheet would run as a formula. Other files have such
//! apostrophes too, so the export marks the row by quoting its third cell, which never needs quotes. The mark makes no
//! difference to other programs. In a marked row, an apostrophe at the start of the key or value is always one that the
//! export has added.

use super::formula::is_formula;
use super::input::{Input, check_length};
use crate::files::record::refusal_at;
use crate::limits::{IMPORT_COLUMNS_MAX, IMPORT_LINE_BYTES_MAX};
use csv_core::{ReadFieldResult, ReaderBuilder, Terminator};
use gtstore_protocol::text::{EXPIRY, quoted};
use gtstore_protocol::types::WallMs;
use std::io::{self, Write};

const HEADER: [&str; 3] = ["key", "value", EXPIRY];

/// The cells of a row, or why it is malformed.
pub(super) type Cells = Result<Vec<Vec<u8>>, String>;

pub(super) struct Reader {
    core: csv_core::Reader,
    /// Whether spaces after a separator belong to the separator.
    is_spaced: bool,
    /// The current cell as it is in the file.
    raw: Vec<u8>,
    scratch: Vec<u8>,
}

impl Reader {
    pub(super) fn new(separator: u8, is_spaced: bool, line_end: u8) -> Self {
        let core = ReaderBuilder::new().delimiter(separator).terminator(Terminator::Any(line_end)).build();
        Self { core, is_spaced, raw: Vec::new(), scratch: vec![0; 4096] }
    }

    /// The next row with the number of its first line; `None` at the end. An empty line has no cells.
    pub(super) fn next_row(&mut self, input: &mut Input) -> io::Result<Option<(u64, Cells)>> {
        let line = input.line;
        input.skip_byte_order_mark()?;
        let Some(first) = input.peek_byte()? else { return Ok(None) };
        if first == input.line_end {
            input.advance(1);
            return Ok(Some((line, Ok(Vec::new()))));
        }
        let (mut cells, mut bytes, mut is_well_formed) = (Vec::new(), 0, true);
        loop {
            let (cell, is_last) = self.next_cell(input, (line, bytes))?;
            bytes += self.raw.len();
            if self.raw.starts_with(b"\"") && self.raw != in_quotes(&cell) {
                if self.raw.contains(&input.line_end) {
                    let why = "a quote is not closed at the end of its cell; if quotes mean nothing in tab-separated \
                               text, use --format tsv-raw";
                    return Err(refusal_at(line, why));
                }
                is_well_formed = false;
            }
            cells.push(cell);
            if is_last {
                let why = || "a quote is not closed at the end of its cell".to_owned();
                return Ok(Some((line, is_well_formed.then_some(cells).ok_or_else(why))));
            }
            if cells.len() >= IMPORT_COLUMNS_MAX {
                return Err(refusal_at(line, format!("a row has more than {IMPORT_COLUMNS_MAX} cells")));
            }
            while self.is_spaced && input.peek_byte()? == Some(b' ') {
                input.advance(1);
            }
        }
    }

    /// Whether the last cell that was read stood in quotes.
    pub(super) fn ended_in_quotes(&self) -> bool {
        self.raw.starts_with(b"\"")
    }

    /// Reads the next cell, and returns whether it ends its row. The row began on `line` and has `row_bytes` so far.
    fn next_cell(
        &mut self,
        input: &mut Input,
        (line, row_bytes): (u64, usize),
    ) -> io::Result<(Vec<u8>, bool)> {
        let mut cell = Vec::new();
        self.raw.clear();
        let is_last = loop {
            let bytes = input.peek()?;
            let (result, used, made) = self.core.read_field(bytes, &mut self.scratch);
            check_length(line, row_bytes + self.raw.len() + used, IMPORT_LINE_BYTES_MAX)?;
            self.raw.extend_from_slice(&bytes[..used]);
            cell.extend_from_slice(&self.scratch[..made]);
            input.advance(used);
            match result {
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
                ReadFieldResult::Field { record_end } => {
                    // The separator or line end was consumed too, unless the input has ended.
                    self.raw.pop_if(|_| used > 0);
                    break record_end;
                }
                ReadFieldResult::End => break true,
            }
        };
        if is_last && self.raw.pop_if(|byte| *byte == b'\r').is_some() {
            cell.pop();
        }
        Ok((cell, is_last))
    }
}

fn in_quotes(cell: &[u8]) -> Vec<u8> {
    let doubled = cell.iter().flat_map(|&byte| std::iter::repeat_n(byte, 1 + usize::from(byte == b'"')));
    std::iter::once(b'"').chain(doubled).chain(std::iter::once(b'"')).collect()
}

pub(super) fn is_exported_header(cells: &[Vec<u8>]) -> bool {
    cells.iter().eq(HEADER.map(str::as_bytes))
}

/// Writes the first row of an export.
pub(crate) fn write_header(out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "{}", HEADER.join(","))
}

/// Writes one row. Unless `is_raw` is set, a cell that would run as a formula is escaped. Returns whether any cell was
/// escaped.
///
/// # Errors
/// The key or value is not UTF-8: CSV has no escapes, and other programs would misread the whole file.
pub(crate) fn write_row(
    out: &mut dyn Write,
    (key, value, expiry): (&[u8], &[u8], Option<WallMs>),
    is_raw: bool,
) -> io::Result<bool> {
    let (Ok(key), Ok(value)) = (str::from_utf8(key), str::from_utf8(value)) else {
        let why =
            format!("{} has bytes that are not UTF-8, which CSV cannot hold; use jsonl or tsv", quoted(key));
        return Err(io::Error::other(why));
    };
    let is_marked = !is_raw && (is_formula(key) || is_formula(value));
    for cell in [key, value] {
        let is_guarded = is_marked && (is_formula(cell) || cell.starts_with('\''));
        let cell = if is_guarded { &format!("'{cell}") } else { cell };
        // A spreadsheet may split at these separators too.
        let hides_formula = !is_raw && cell.split([';', '\t']).skip(1).any(is_formula);
        if cell.contains([',', '"', '\n', '\r', '\u{feff}']) || cell.trim() != cell || hides_formula {
            out.write_all(&in_quotes(cell.as_bytes()))?;
        } else {
            out.write_all(cell.as_bytes())?;
        }
        out.write_all(b",")?;
    }
    let mark = if is_marked { "\"" } else { "" };
    match expiry {
        Some(at) => writeln!(out, "{mark}{}{mark}", at.0)?,
        None => writeln!(out, "{mark}{mark}")?,
    }
    Ok(is_marked)
}
