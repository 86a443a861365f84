//! Output formats: tables, tab-separated rows and JSON.

use super::options::Format;
use super::screen::{Screen, Style, width, wrap};
use crate::exit::CommandResult;
use comfy_table::{CellAlignment, Table};
pub(crate) use gtstore_admin::json::{json_provenance, json_version, object};
use gtstore_protocol::text::{escaped, human_bytes, printable, printable_json};
use serde_json::Value;
use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};

/// Blanks between two columns.
const GAP: usize = 2;
/// The narrowest column into which text is wrapped.
const WRAPPED_MIN: usize = 16;

/// Where a command's results go, and their format.
pub(crate) struct Output<'a> {
    pub(crate) format: Format,
    writer: &'a mut dyn Write,
}

impl<'a> Output<'a> {
    pub(crate) fn new(format: Format, writer: &'a mut dyn Write) -> Self {
        Self { format, writer }
    }

    pub(crate) fn text(&mut self, text: &str) -> CommandResult {
        Ok(self.write_all(text.as_bytes())?)
    }

    /// Prints one JSON value on a line.
    pub(crate) fn json(&mut self, value: impl Into<Value>) -> CommandResult {
        Ok(writeln!(self, "{}", printable_json(&value.into().to_string()))?)
    }

    /// Prints the form of a result that the format asks for.
    pub(crate) fn report(
        &mut self,
        text: &str,
        rows: &[Vec<String>],
        json: impl Into<Value>,
    ) -> CommandResult {
        match self.format {
            Format::Table => self.text(text),
            Format::Plain => self.text(&plain(rows)),
            Format::Json => self.json(json),
        }
    }

    /// Prints rows as a [`table`] or as [`plain`] lines. Callers handle JSON themselves.
    pub(crate) fn rows(
        &mut self,
        headings: &[&str],
        right: &[usize],
        rows: Vec<Vec<String>>,
    ) -> CommandResult {
        self.text(&if self.format == Format::Plain { plain(&rows) } else { table(headings, right, rows) })
    }
}

impl Write for Output<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.writer.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

/// A borderless table for standard output. `right` lists the right-aligned columns.
pub(crate) fn table(headings: &[&str], right: &[usize], rows: Vec<Vec<String>>) -> String {
    table_sparing(headings, right, rows, &[])
}

/// A [`table`] whose `spare` columns may be left out, in this order, where the terminal is too narrow.
pub(crate) fn table_sparing(
    headings: &[&str],
    right: &[usize],
    rows: Vec<Vec<String>>,
    spare: &[&str],
) -> String {
    let column = |(at, &heading)| {
        let cell = |row: &Vec<String>| row.get(at).map(String::as_bytes).map(printable).unwrap_or_default();
        Column { heading, is_right: right.contains(&at), cells: rows.iter().map(cell).collect() }
    };
    fit(Screen::stdout(), headings.iter().enumerate().map(column).collect(), spare)
}

#[derive(Clone)]
struct Column<'a> {
    heading: &'a str,
    is_right: bool,
    cells: Vec<String>,
}

/// Fits a table to the screen without cutting a cell: leaves out spare columns, then wraps the text of the last one, or
/// else continues in a second table below.
fn fit(screen: Screen, mut columns: Vec<Column<'_>>, spare: &[&str]) -> String {
    let room = screen.columns.unwrap_or(usize::MAX);
    for &heading in spare {
        if total_width(&columns) > room {
            columns.retain(|column| column.heading != heading);
        }
    }
    if total_width(&columns) > room
        && let Some((last, others)) = columns.split_last_mut()
        && let left @ WRAPPED_MIN.. = room.saturating_sub(total_width(others) + GAP)
    {
        last.cells.iter_mut().for_each(|cell| *cell = wrap(cell, 0, left));
    }
    // The first columns identify a row, so each part of a split table repeats them.
    let repeated = columns.iter().take(3).position(|column| column.heading == "Node").unwrap_or(0) + 1;
    let mut parts = Vec::new();
    loop {
        let fitting = (repeated + 1..=columns.len()).rfind(|&count| total_width(&columns[..count]) <= room);
        let count = fitting.unwrap_or(columns.len());
        parts.push(draw(screen, &columns[..count]));
        if count == columns.len() {
            return parts.join("\n");
        }
        columns.drain(repeated..count);
    }
}

fn total_width(columns: &[Column<'_>]) -> usize {
    let widest = |column: &Column<'_>| {
        let lines = column.cells.iter().flat_map(|cell| cell.lines());
        lines.map(width).fold(width(column.heading), usize::max)
    };
    columns.iter().map(|column| widest(column) + GAP).sum::<usize>().saturating_sub(GAP)
}

fn draw(screen: Screen, columns: &[Column<'_>]) -> String {
    let mut table = Table::new();
    table.load_style(comfy_table::presets::NOTHING);
    table.set_header(columns.iter().map(|column| column.heading));
    for at in 0..columns.first().map_or(0, |column| column.cells.len()) {
        table.add_row(columns.iter().map(|column| &column.cells[at]));
    }
    for (drawn, column) in table.column_iter_mut().zip(columns) {
        drawn.set_padding((0, GAP as u16));
        if column.is_right {
            drawn.set_cell_alignment(CellAlignment::Right);
        }
    }
    let finish = |(at, line): (usize, String)| match at {
        0 => screen.paint(Style::Heading, line.trim_end()) + "\n",
        _ => line.trim_end().to_owned() + "\n",
    };
    table.lines().enumerate().map(finish).collect()
}

/// Tab-separated fields, one row to a line.
pub(crate) fn plain(rows: &[Vec<String>]) -> String {
    rows.iter().map(|row| printable(row.join("\t").as_bytes()) + "\n").collect()
}

/// A value for standard output: raw for a file or pipe, escaped for a terminal, which would interpret control bytes.
pub(crate) fn bare(format: Format, value: &[u8]) -> Cow<'_, [u8]> {
    match format {
        _ if !io::stdout().is_terminal() => Cow::Borrowed(value),
        Format::Table => Cow::Owned(escaped(value).into_bytes()),
        Format::Plain | Format::Json => Cow::Owned(printable(value).into_bytes()),
    }
}

/// The items as text, with a separator between them.
pub(crate) fn joined<T: ToString>(items: impl IntoIterator<Item = T>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// A row of values of different types.
pub(crate) fn cells(values: &[&dyn ToString]) -> Vec<String> {
    values.iter().map(|value| value.to_string()).collect()
}

/// A number of bytes: exact for programs, rounded for people.
pub(crate) fn bytes_cell(format: Format, bytes: u64) -> String {
    if format == Format::Table { human_bytes(bytes) } else { bytes.to_string() }
}

/// A table cell. An unknown value is shown as `-`, so that it is not mistaken for 0.
pub(crate) fn cell<T: ToString>(known: Option<T>) -> String {
    known.map_or("-".to_owned(), |known| known.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_line_up_and_have_no_trailing_blanks() {
        let rows = vec![vec!["a".to_owned(), "1".to_owned()], vec!["bbb".to_owned(), "22".to_owned()]];
        assert_eq!(table(&["Name", "N"], &[1], rows), "Name   N\na      1\nbbb   22\n");
    }

    #[test]
    fn no_cell_turns_its_row_around() {
        let rows = vec![vec!["a\u{202e}b".to_owned()]];
        assert_eq!(plain(&rows), "a\\xe2\\x80\\xaeb\n");
        assert_eq!(table(&["Note"], &[], rows), "Note\na\\xe2\\x80\\xaeb\n");
    }

    #[test]
    fn a_narrow_terminal_loses_only_spare_columns() {
        let fitted = |cells: &[(&str, &str)], spare| {
            let columns = cells.iter().map(|&(heading, cell)| Column {
                heading,
                is_right: false,
                cells: vec![cell.into()],
            });
            fit(Screen::terminal(30, |_| None), columns.collect(), spare)
        };
        let wide = [("Node", "1"), ("Address", "n1.example.com:7401"), ("Keys", "1000000")];
        assert_eq!(fitted(&wide, &["Address", "Keys"]), "Node  Keys\n1     1000000\n");
        assert_eq!(
            fitted(&wide, &[]),
            "Node  Address\n1     n1.example.com:7401\n\nNode  Keys\n1     1000000\n"
        );
        let wordy = [("Node", "1"), ("Note", "it is down, and has been for long")];
        assert_eq!(fitted(&wordy, &[]), "Node  Note\n1     it is down, and has been\n      for long\n");
    }
}
