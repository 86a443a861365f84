//! Output formats: tables, tab-separated rows and JSON.

use super::options::Format;
pub(crate) use crate::report::json::{json_provenance, json_version, object};
use crate::text::escaped;
use comfy_table::{CellAlignment, Table};
use serde_json::Value;
use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};

/// A borderless table with two spaces between columns. `right` lists the right-aligned columns.
pub(crate) fn table(headings: &[&str], right: &[usize], rows: Vec<Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(comfy_table::presets::NOTHING);
    table.set_header(headings.to_vec());
    for row in rows {
        table.add_row(row);
    }
    for (at, column) in table.column_iter_mut().enumerate() {
        column.set_padding((0, 2));
        if right.contains(&at) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table.lines().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// Tab-separated fields, one row to a line.
pub(crate) fn plain(rows: &[Vec<String>]) -> String {
    rows.iter().map(|row| row.join("\t") + "\n").collect()
}

/// Prints one JSON value on a line.
pub(crate) fn print_json(out: &mut dyn Write, value: impl Into<Value>) -> io::Result<()> {
    writeln!(out, "{}", value.into())
}

/// Prints rows as a table or as plain lines. Callers handle JSON themselves.
pub(crate) fn print_rows(
    out: &mut dyn Write,
    format: Format,
    headings: &[&str],
    right: &[usize],
    rows: Vec<Vec<String>>,
) -> io::Result<()> {
    match format {
        Format::Table | Format::Json => out.write_all(table(headings, right, rows).as_bytes()),
        Format::Plain => out.write_all(plain(&rows).as_bytes()),
    }
}

/// A value for standard output: raw for a file or pipe, escaped for a terminal, which would interpret control bytes.
pub(crate) fn bare(format: Format, value: &[u8]) -> Cow<'_, [u8]> {
    if format == Format::Table && io::stdout().is_terminal() {
        Cow::Owned(escaped(value).into_bytes())
    } else {
        Cow::Borrowed(value)
    }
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
}
