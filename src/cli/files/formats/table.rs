//! Turns the rows of a table into records. `layout` finds the separator, the header and the columns.

use super::csv::{self, Cells};
use super::formula::is_formula;
use super::input::{Input, is_blank};
use super::tsv::{self, Backslash};
use crate::files::lifetime::{Lifetime, Unit};
use crate::files::record::{Content, Parsed, Record, Sink, listed};
use crate::limits::IMPORT_COLUMNS_MAX;
use gtstore_protocol::text::{quoted, unescaped};
use serde_json::{Map, Value};
use std::io;

/// How a table is read. Columns count from 0.
pub(crate) struct Table {
    pub(super) dialect: Dialect,
    /// The first line after the title.
    pub(super) first_line: u64,
    /// The cells of the header. Rows that equal it are skipped, since concatenated files repeat the header.
    pub(super) header: Option<Vec<Vec<u8>>>,
    /// The number of columns. Any further cells must be empty.
    pub(super) width: usize,
    pub(super) key: usize,
    /// The value's column; `None` if the whole row is the value.
    pub(super) value: Option<usize>,
    pub(super) lifetime: Option<(usize, (&'static str, Unit))>,
}

/// How a line is split into cells.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Dialect {
    /// At each tab.
    Tabs(Backslash),
    /// At the first tab.
    Pairs(Backslash),
    /// At each separator outside quotes.
    Quoted {
        separator: u8,
        /// Whether spaces after a separator belong to it.
        is_spaced: bool,
    },
}

/// Reads the rows of any dialect. Escapes are left in place.
pub(super) enum Rows {
    Plain { cells_max: usize, text: Vec<u8> },
    Quoted(Box<csv::Reader>),
}

impl Rows {
    pub(super) fn new(dialect: Dialect, line_end: u8) -> Self {
        match dialect {
            Dialect::Tabs(_) => Rows::Plain { cells_max: IMPORT_COLUMNS_MAX, text: Vec::new() },
            Dialect::Pairs(_) => Rows::Plain { cells_max: 2, text: Vec::new() },
            Dialect::Quoted { separator, is_spaced } => {
                Rows::Quoted(Box::new(csv::Reader::new(separator, is_spaced, line_end)))
            }
        }
    }

    /// The next row with the number of its first line; `None` at the end.
    pub(super) fn next_row(&mut self, input: &mut Input) -> io::Result<Option<(u64, Cells)>> {
        match self {
            Rows::Plain { cells_max, text } => Ok(input.read_line(text)?.map(|line| {
                (line, Ok(text.splitn(*cells_max, |&byte| byte == b'\t').map(<[u8]>::to_vec).collect()))
            })),
            Rows::Quoted(reader) => reader.next_row(input),
        }
    }

    fn ended_in_quotes(&self) -> bool {
        matches!(self, Rows::Quoted(reader) if reader.ended_in_quotes())
    }
}

/// Whether a row is an empty line or has only separators.
pub(super) fn is_empty(cells: &[Vec<u8>]) -> bool {
    cells.iter().all(Vec::is_empty) || matches!(cells, [only] if is_blank(only))
}

/// The names of the columns as JSON fields. A column without a name has its number.
pub(super) fn field_names(header: &[Vec<u8>]) -> impl Iterator<Item = String> {
    (1usize..).zip(header).map(|(number, name)| match name.trim_ascii() {
        [] => number.to_string(),
        name => String::from_utf8_lossy(name).into_owned(),
    })
}

/// Removes the apostrophes that an export has put before cells that look like spreadsheet formulas. An export marks
/// such a row by quoting its last cell.
fn remove_guards(cells: &mut [Vec<u8>], ended_in_quotes: bool, sink: &mut Sink<'_>) {
    let [key, value, _] = cells else { return };
    let is_guarded = |cell: &[u8]| {
        cell.strip_prefix(b"'").and_then(|rest| str::from_utf8(rest).ok()).is_some_and(is_formula)
    };
    // An export marks a row only if it has put an apostrophe before a formula in it. Without such a cell, quotes around
    // the last cell come from another program, and mean nothing here.
    if !is_guarded(key) && !is_guarded(value) {
        return;
    }
    if !ended_in_quotes {
        return sink.note("an apostrophe before a formula was kept as part of its cell");
    }
    for cell in [key, value].into_iter().filter(|cell| cell.starts_with(b"'")) {
        cell.remove(0);
    }
}

impl Dialect {
    /// The separator's name.
    pub(super) fn separator(self) -> String {
        match self {
            Dialect::Tabs(_) | Dialect::Pairs(_) | Dialect::Quoted { separator: b'\t', .. } => {
                "tab".to_owned()
            }
            Dialect::Quoted { separator: b',', .. } => "comma".to_owned(),
            Dialect::Quoted { separator: b';', .. } => "semicolon".to_owned(),
            Dialect::Quoted { separator, .. } => quoted(&[separator]),
        }
    }
}

impl Table {
    /// The layout that `export` writes: key, tab and value.
    pub(crate) fn exported() -> Self {
        let dialect = Dialect::Pairs(Backslash::Escapes);
        Self { dialect, first_line: 1, header: None, width: 2, key: 0, value: Some(1), lifetime: None }
    }

    /// The layout for a file that may be an export. It is read like one, with notes about cells that another program
    /// may have meant differently.
    pub(crate) fn perhaps_exported() -> Self {
        Self { dialect: Dialect::Pairs(Backslash::MayEscape), ..Self::exported() }
    }

    pub(super) fn read(&self, input: &mut Input, sink: &mut Sink<'_>) -> io::Result<()> {
        let mut rows = Rows::new(self.dialect, input.line_end);
        let (mut is_export, mut first_empty) = (false, None);
        while let Some((line, mut cells)) = rows.next_row(input)? {
            match &mut cells {
                // A quoted header is not an export's. It comes from a program that quotes every cell.
                Ok(cells) if csv::is_exported_header(cells) => is_export = !rows.ended_in_quotes(),
                Ok(cells) if is_export => remove_guards(cells, rows.ended_in_quotes(), sink),
                Ok(_) | Err(_) => {}
            }
            let is_data = |cells: &Vec<Vec<u8>>| !is_empty(cells) && self.header.as_ref() != Some(cells);
            if line < self.first_line {
                if cells.is_ok_and(|cells| cells.iter().filter(|cell| !cell.is_empty()).count() > 1) {
                    sink.leave_out(
                        "a row of several cells was skipped as a title; --no-header may take it for data",
                    );
                }
            } else if cells.as_ref().map_or(true, is_data) {
                let parsed = cells.and_then(|cells| self.record(&cells, sink));
                if parsed
                    .as_ref()
                    .is_ok_and(|record| record.value == Content::String(Vec::new()) && !record.key.is_empty())
                {
                    let first = *first_empty.get_or_insert(line);
                    sink.note(&format!("a row has an empty value, first on line {first}"));
                }
                sink.at_line(line, parsed)?;
                input.end_gap();
            }
        }
        Ok(())
    }

    fn record(&self, cells: &[Vec<u8>], sink: &mut Sink<'_>) -> Parsed {
        let (Some(key), Some(value)) = (cells.get(self.key), cells.get(self.value.unwrap_or(self.key)))
        else {
            return Err(match cells.len() {
                1 => format!("no {} between key and value", self.dialect.separator()),
                count => format!("it has only {count} of {} cells", self.width),
            });
        };
        if cells.iter().skip(self.width).any(|cell| !cell.is_empty()) {
            let (count, width, separator) = (cells.len(), self.width, self.dialect.separator());
            return Err(format!("it has {count} cells, not {width}: a cell with a {separator} needs quotes"));
        }
        if cells.iter().enumerate().any(|(column, cell)| !self.uses(column) && !cell.is_empty()) {
            sink.leave_out(
                "further cells of a row were left out; --value picks a column, and --row stores all",
            );
        }
        let is_guess = self.header.is_none() && self.dialect != Dialect::Pairs(Backslash::Escapes);
        if is_guess && value.eq_ignore_ascii_case(b"value") {
            sink.note("a row that looks like a header was taken for data; --header skips the first row");
        }
        let lifetime = match self.lifetime.and_then(|(column, field)| Some((cells.get(column)?, field))) {
            Some((cell, (name, _))) if self.may_group_thousands(cell) => {
                return Err(format!(
                    "\"{name}\" is {}, and in a file with semicolons its point may separate thousands: write a whole \
                     number without one",
                    quoted(cell)
                ));
            }
            Some((cell, field)) if !tsv::is_null(cell) => Lifetime::parse(field, cell)?,
            Some(_) | None => None,
        };
        let value =
            if self.value.is_some() { self.text_of(value, sink)? } else { self.json_of(cells, sink)? };
        Ok(Record { lifetime, ..Record::new(self.text_of(key, sink)?, value) })
    }

    fn uses(&self, column: usize) -> bool {
        column == self.key
            || self.value.is_none_or(|value| value == column)
            || self.lifetime.is_some_and(|(lifetime, _)| lifetime == column)
    }

    /// Whether a number like `3.600` may mean 3600. Spreadsheets separate cells by semicolons where the comma is the
    /// decimal mark, and there the point separates thousands.
    fn may_group_thousands(&self, cell: &[u8]) -> bool {
        let number = cell.trim_ascii();
        let Some((high, [b'.', low @ ..])) = number.split_last_chunk::<4>() else { return false };
        matches!(self.dialect, Dialect::Quoted { separator: b';', .. })
            && matches!(high, [b'1'..=b'9'] | [b'1'..=b'9', _] | [b'1'..=b'9', _, _])
            && high.iter().chain(low).all(u8::is_ascii_digit)
    }

    /// A row as JSON text: an object if the columns have names, else an array. Cells are strings, since a table does
    /// not tell `007` from a number. Missing cells and NULL are null.
    fn json_of(&self, cells: &[Vec<u8>], sink: &mut Sink<'_>) -> Result<Vec<u8>, String> {
        let has_nulls = matches!(self.dialect, Dialect::Tabs(Backslash::MayEscape));
        let mut values = Vec::new();
        for column in 0..self.width {
            let cell = cells.get(column).filter(|cell| !(has_nulls && tsv::is_null(cell)));
            let text =
                cell.map(|cell| self.text_of(cell, sink)).transpose()?.map(String::from_utf8).transpose();
            values.push(Value::from(text.map_err(|_| "a cell is not UTF-8, which JSON cannot hold")?));
        }
        let json = match &self.header {
            Some(header) => Value::from(field_names(header).zip(values).collect::<Map<_, _>>()),
            None => values.into(),
        };
        Ok(json.to_string().into_bytes())
    }

    /// Decodes a cell to the bytes that it stands for, and adds a note for the user where that is a guess.
    fn text_of(&self, cell: &[u8], sink: &mut Sink<'_>) -> Result<Vec<u8>, String> {
        let backslash = match self.dialect {
            Dialect::Tabs(backslash) | Dialect::Pairs(backslash) => Some(backslash),
            Dialect::Quoted { .. } => None,
        };
        // An export writes only one tab per line, so keeping a further tab in the value is a guess that the user should
        // know of.
        if backslash.is_some() && cell.contains(&b'\t') {
            sink.note("a line has more columns than two, and the value is all after the first tab");
        }
        if backslash == Some(Backslash::Escapes) {
            return Ok(unescaped(cell));
        }
        if cell.starts_with(b" ") || cell.ends_with(b" ") {
            sink.note("spaces at the start or end of a cell were kept");
        }
        if backslash.is_some() && matches!(cell, [b'"', .., b'"']) {
            sink.note("quotes around a cell were kept; --format csv removes them");
        }
        if backslash != Some(Backslash::MayEscape) || !cell.contains(&b'\\') {
            return Ok(cell.to_vec());
        }
        if tsv::is_null(cell) {
            return Err("\\N stands for NULL; --format tsv-raw stores these two characters".to_owned());
        }
        if !tsv::has_only_escapes(cell) {
            return Ok(cell.to_vec());
        }
        sink.note("backslash escapes in a cell were undone; --format tsv-raw keeps backslashes");
        Ok(unescaped(cell))
    }

    pub(super) fn describe(&self) -> String {
        let kind = match self.dialect {
            Dialect::Tabs(Backslash::Itself) | Dialect::Pairs(Backslash::Itself) => " with plain backslashes",
            Dialect::Quoted { separator: b'\t', .. } => " with quotes",
            Dialect::Tabs(_) | Dialect::Pairs(_) | Dialect::Quoted { .. } => "",
        };
        let mut text = format!("{}-separated text{kind}", self.dialect.separator());
        if self.first_line > 1 {
            text += &format!(", from line {} (a title is above it)", self.first_line);
        }
        let values = |name: &dyn Fn(usize) -> String| match self.value {
            Some(column) => format!("values in {}", name(column)),
            None => "whole rows as values".to_owned(),
        };
        let Some(header) = &self.header else {
            let number = |column: usize| format!("column {}", column + 1);
            return format!("{text}, no header, keys in {}, {}", number(self.key), values(&number));
        };
        let name = |column: usize| quoted(header.get(column).map_or(&[], |name| name.trim_ascii()));
        text += &format!(", a header, keys in {}, {}", name(self.key), values(&name));
        let lifetime = self.lifetime.map(|(column, _)| column);
        text.extend(lifetime.map(|column| format!(", TTLs in {}", name(column))));
        let unused =
            listed(header.iter().take(self.width).enumerate().filter(|at| !self.uses(at.0)).map(|at| at.1));
        if unused.is_empty() { text } else { format!("{text}, leaving out {unused}") }
    }
}
