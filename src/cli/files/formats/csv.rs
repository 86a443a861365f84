//! Cells in optional quotes (RFC 4180), with any separator.
//!
//! `csv_core` accepts any input. This file adds the check that quotes are closed, and closed at the end of a cell.

use super::input::{Input, check_length};
use crate::cli::files::record::refusal_at;
use crate::limits::cli::IMPORT_COLUMNS_MAX;
use crate::text::{EXPIRY, quoted};
use crate::types::WallMs;
use csv_core::{ReadFieldResult, ReaderBuilder, Terminator};
use std::io::{self, Write};

/// The cells of a row, or why it is malformed.
pub(super) type Cells = Result<Vec<Vec<u8>>, String>;

/// Reads rows.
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

    /// The next cell, and whether it ends the row that began on `line` and has `row_bytes` so far.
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
            check_length(line, row_bytes + self.raw.len() + used)?;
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
    [b'"'].into_iter().chain(doubled).chain([b'"']).collect()
}

/// Writes the first row of an export.
pub(crate) fn write_header(out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "key,value,{EXPIRY}")
}

/// Writes one row.
///
/// # Errors
/// The key or value is not UTF-8: CSV has no escapes, and other programs would misread the whole file.
pub(crate) fn write_row(
    out: &mut dyn Write,
    key: &[u8],
    value: &[u8],
    expiry: Option<WallMs>,
) -> io::Result<()> {
    for cell in [key, value] {
        let Ok(text) = std::str::from_utf8(cell) else {
            let why = format!(
                "{} has bytes that are not UTF-8, which CSV cannot hold; use jsonl or tsv",
                quoted(key)
            );
            return Err(io::Error::other(why));
        };
        if text.contains([',', '"', '\n', '\r', '\u{feff}']) || text.trim() != text {
            out.write_all(&in_quotes(cell))?;
        } else {
            out.write_all(cell)?;
        }
        out.write_all(b",")?;
    }
    match expiry {
        Some(at) => writeln!(out, "{}", at.0),
        None => writeln!(out),
    }
}
