//! Finds the layout of a table in its first rows: separator, quotes, title, header, and the columns to import.
//!
//! If two interpretations are plausible, it refuses the file and names the options that choose between them.

use super::input::{SAMPLE_LINES, Sample};
use super::table::{Dialect, Rows, Table, field_names, is_empty};
use super::tsv::{self, Backslash};
use crate::files::lifetime::LIFETIME_FIELDS;
use crate::files::record::{listed, refusal};
use crate::options::{Choices, FileFormat};
use gtstore_protocol::text::quoted;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// How many of the first rows are searched for the header.
const TITLE_ROWS_MAX: usize = 20;
/// Column names that mean the key, the best first. Names match in any case.
const KEY_NAMES: [&str; 7] = ["key", "name", "id", "setting", "variable", "property", "parameter"];
/// Column names that mean the key under `--row`. They exclude `name`, which is seldom unique in a wide table.
const ROW_KEY_NAMES: [&str; 2] = ["key", "id"];
const VALUE_NAMES: [&str; 2] = ["value", "val"];

/// A row of the sample. A malformed one has a single cell.
struct Row {
    line: u64,
    cells: Vec<Vec<u8>>,
}

/// How to read the table that begins with `sample`.
pub(crate) fn plan(sample: &Sample<'_>, choices: &Choices) -> io::Result<Table> {
    let dialect = dialect_of(sample, choices)?;
    let rows = rows_of(sample, dialect);
    let named = named_header(&rows, choices).filter(|_| choices.has_header != Some(false));
    let (title, rows) = rows.split_at(named.unwrap_or_else(|| title_rows(&rows)));
    let Some((first, below)) = rows.split_first() else { return Err(unknown()) };
    if sample.may_grow && named.is_some() && below.is_empty() {
        return Err(refusal("no row has come below the header"));
    }
    let has_header =
        named.is_some() || choices.has_header.unwrap_or_else(|| chosen_names(choices).count() > 0);
    let cells = if has_header { first.cells.len() } else { usual_width(rows).map_or(0, |usual| usual.0) };
    // Spreadsheets add empty columns at the right.
    let filled = |row: &Row| row.cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1);
    let width = rows.iter().filter(|row| row.cells.len() == cells).map(filled).max().unwrap_or(0).max(2);
    if !has_header
        && choices.has_header.is_none()
        && !is_pairs(dialect, width)
        && is_header_like(first, below)
    {
        return Err(refusal(format!(
            "line {} may be a header of the columns {}: choose two with --key NAME --value NAME, or use --no-header",
            first.line,
            listed(first.cells.iter().take(width))
        )));
    }
    let header = has_header.then_some(first.cells.as_slice());
    let (key, value) = columns(first, has_header, width, choices)?;
    let mut names = BTreeSet::new();
    if let Some(header) = header.filter(|_| choices.takes_row)
        && let Some(twice) = field_names(header).take(width).find(|name| !names.insert(name.clone()))
    {
        return Err(refusal(format!(
            "two columns are called {}; rename one for --row",
            quoted(twice.as_bytes())
        )));
    }
    let lifetime = LIFETIME_FIELDS.iter().find_map(|field| Some((position(header?, field.0)?, *field)));
    Ok(Table {
        dialect: match dialect {
            Dialect::Tabs(backslash) if cells == 2 && (key, value) == (0, Some(1)) => {
                Dialect::Pairs(backslash)
            }
            Dialect::Tabs(_) | Dialect::Pairs(_) | Dialect::Quoted { .. } => dialect,
        },
        first_line: if title.iter().all(|row| is_empty(&row.cells)) { 1 } else { first.line },
        header: header.map(<[_]>::to_vec),
        width,
        key,
        value,
        lifetime: lifetime.filter(|(column, _)| ![Some(key), value].contains(&Some(*column))),
    })
}

/// Whether tab-separated text has only one line, with the usual names of the columns.
pub(crate) fn is_lone_header(sample: &Sample<'_>, choices: &Choices) -> bool {
    let rows = rows_of(sample, Dialect::Tabs(Backslash::Itself));
    sample.lines().count() == 1 && named_header(&rows, choices).is_some()
}

/// Whether a table has exactly two tab-separated columns. Its first line is then taken for data, unless it has the
/// usual column names.
fn is_pairs(dialect: Dialect, width: usize) -> bool {
    matches!(dialect, Dialect::Tabs(_)) && width == 2
}

fn unknown() -> io::Error {
    refusal(
        "it is not JSON, not settings, and most lines have no tab, comma or semicolon between key and value; name \
         what it is with --separator or --format",
    )
}

fn dialect_of(sample: &Sample<'_>, choices: &Choices) -> io::Result<Dialect> {
    match choices.format {
        Some(FileFormat::Tabs) => return Ok(Dialect::Tabs(Backslash::Escapes)),
        Some(FileFormat::RawTabs) => return Ok(Dialect::Tabs(Backslash::Itself)),
        Some(_) | None => {}
    }
    let separator = choices.separator.or_else(|| separator_of(sample, choices)).ok_or_else(unknown)?;
    if separator == b'\t' && choices.format.is_none() && !has_quotes(sample) {
        return Ok(Dialect::Tabs(tsv::backslash_of(sample)));
    }
    // Files typed by hand may have a space after each separator.
    let after_first = |line: &[u8]| {
        line.iter().position(|&byte| byte == separator).and_then(|at| line.get(at + 1)).copied()
    };
    let mut followers = sample.lines().filter_map(after_first).peekable();
    let is_spaced = separator != b'\t' && followers.peek().is_some() && followers.all(|byte| byte == b' ');
    Ok(Dialect::Quoted { separator, is_spaced })
}

fn separator_of(sample: &Sample<'_>, choices: &Choices) -> Option<u8> {
    if let [b's', b'e', b'p', b'=', separator] = sample.lines().next()? {
        return Some(*separator);
    }
    let candidates = b"\t,;|"
        .map(|separator| (separator, rows_of(sample, Dialect::Quoted { separator, is_spaced: false })));
    if let Some((separator, _)) = candidates.iter().find(|(_, rows)| named_header(rows, choices).is_some()) {
        return Some(*separator);
    }
    if tsv::has_tabs(sample) {
        return Some(b'\t');
    }
    // Choose the separator that gives the most rows the same width. In a tie, take the one that comes first in the row,
    // since keys seldom contain a separator.
    let score = |(separator, rows): &(u8, Vec<Row>)| {
        let rows = &rows[title_rows(rows)..];
        let (_, alike) = usual_width(rows)?;
        let key_bytes = rows.iter().find(|row| row.cells.len() > 1)?.cells[0].len();
        let is_most = alike * 2 > rows.iter().filter(|row| !is_empty(&row.cells)).count();
        is_most.then_some((alike, Reverse(key_bytes), *separator))
    };
    candidates.iter().filter_map(score).max().map(|(_, _, separator)| separator)
}

/// Whether tab-separated text has quotes as a spreadsheet writes them, and not just values that are in quotes.
fn has_quotes(sample: &Sample<'_>) -> bool {
    let fields = || sample.all_lines().flat_map(|line| line.split(|&byte| byte == b'\t'));
    if !fields().any(|field| field.starts_with(b"\"")) {
        return false;
    }
    let (mut input, mut has_needed_them) = (sample.input(), false);
    let mut rows = Rows::new(Dialect::Quoted { separator: b'\t', is_spaced: false }, sample.line_end);
    loop {
        let line = input.line;
        match rows.next_row(&mut input) {
            Ok(Some((_, Ok(cells)))) => {
                has_needed_them |= input.line > line + 1 || cells.iter().any(|cell| cell.contains(&b'\t'));
            }
            Ok(None) => break,
            // The sample may end within a cell.
            Err(_) if !sample.is_whole && input.peek().is_ok_and(<[u8]>::is_empty) => break,
            Ok(Some((_, Err(_)))) | Err(_) => return false,
        }
    }
    let has_doubled = |field: &[u8]| matches!(field, [b'"', inside @ .., b'"'] if inside.contains(&b'"'));
    has_needed_them
        || fields().any(has_doubled)
        || sample.text.contains(&b'\r')
        || sample.lines().all(|line| line.starts_with(b"\""))
}

fn rows_of(sample: &Sample<'_>, dialect: Dialect) -> Vec<Row> {
    let (mut input, mut rows) = (sample.input(), Rows::new(dialect, sample.line_end));
    let row = |(line, cells): (u64, Result<_, String>)| Row {
        line,
        cells: cells.unwrap_or_else(|why| vec![why.into()]),
    };
    std::iter::from_fn(|| rows.next_row(&mut input).ok()?).take(SAMPLE_LINES).map(row).collect()
}

/// The most common number of cells above one, and how many rows have it.
fn usual_width(rows: &[Row]) -> Option<(usize, usize)> {
    let mut counts = BTreeMap::new();
    for row in rows.iter().filter(|row| row.cells.len() > 1 && !is_empty(&row.cells)) {
        *counts.entry(row.cells.len()).or_insert(0) += 1;
    }
    counts.into_iter().max_by_key(|&(width, count)| (count, Reverse(width)))
}

/// How many rows are above a table that has no known header: comments, and single cells above an empty row.
fn title_rows(rows: &[Row]) -> usize {
    let ends_title = |row: &Row| match row.cells.as_slice() {
        [only, rest @ ..] if only.starts_with(b"sep=") && rest.iter().all(Vec::is_empty) => true,
        [only] if only.starts_with(b"#") => true,
        cells => is_empty(cells),
    };
    let single = rows.iter().take(TITLE_ROWS_MAX).take_while(|row| filled_cells(row) <= 1).count();
    // Rows with one cell may also be keys with empty values, so they count as a title only if wider rows follow.
    let last = rows[..single].iter().rposition(ends_title).filter(|_| single < rows.len());
    let title = last.map_or(0, |last| last + 1);
    title + rows[title..].iter().take_while(|row| is_empty(&row.cells)).count()
}

fn filled_cells(row: &Row) -> usize {
    row.cells.iter().filter(|cell| !cell.trim_ascii().is_empty()).count()
}

/// The values of `--key` and `--value` that are column names rather than column numbers.
fn chosen_names(choices: &Choices) -> impl Iterator<Item = &String> {
    [&choices.key, &choices.value].into_iter().flatten().filter(|choice| choice.parse::<usize>().is_err())
}

/// The index of the row that has the names of the key and value columns, with at most a title above it.
fn named_header(rows: &[Row], choices: &Choices) -> Option<usize> {
    let has_any = |row: &Row, names: &[&str]| names.iter().any(|name| position(&row.cells, name).is_some());
    let is_header = |row: &Row| match chosen_names(choices).next() {
        Some(name) => row.cells.len() > 1 && has_any(row, &[name]),
        None if choices.takes_row => has_any(row, &ROW_KEY_NAMES),
        None => has_any(row, &KEY_NAMES) && has_any(row, &VALUE_NAMES),
    };
    let at = rows.iter().take(TITLE_ROWS_MAX).position(is_header)?;
    let is_comment = |row: &Row| row.cells.first().is_some_and(|cell| cell.starts_with(b"#"));
    let is_title = |row: &Row| filled_cells(row) < filled_cells(&rows[at]) || is_comment(row);
    let is_set_off = rows[..at].last().is_some_and(|above| is_empty(&above.cells));
    (is_set_off || rows[..at].iter().all(is_title)).then_some(at)
}

fn position(header: &[Vec<u8>], name: &str) -> Option<usize> {
    let exact = header.iter().position(|cell| cell == name.as_bytes());
    exact.or_else(|| header.iter().position(|cell| cell.trim_ascii().eq_ignore_ascii_case(name.as_bytes())))
}

/// Whether the first row looks like a header: all its cells are words, and either it begins with a usual name for a
/// key, or some column below it has no words.
fn is_header_like(first: &Row, below: &[Row]) -> bool {
    let is_word = |cell: &[u8]| {
        cell.iter().all(|byte| byte.is_ascii_alphabetic() || *byte >= 0x80 || b" _-".contains(byte))
    };
    let below: Vec<&Row> = below.iter().filter(|row| !is_empty(&row.cells)).collect();
    let has_no_words =
        |column: usize| below.iter().all(|row| row.cells.get(column).is_some_and(|cell| !is_word(cell)));
    let is_usual = KEY_NAMES.iter().any(|name| position(&first.cells, name) == Some(0));
    first.cells.iter().all(|cell| is_word(cell))
        && (is_usual && !below.is_empty() || below.len() > 1 && (0..first.cells.len()).any(has_no_words))
}

/// The indexes of the key and value columns. The value's index is `None` if the whole row is the value.
fn columns(
    first: &Row,
    has_header: bool,
    width: usize,
    choices: &Choices,
) -> io::Result<(usize, Option<usize>)> {
    let header = if has_header { first.cells.as_slice() } else { &[] };
    let cells = listed(first.cells.iter().take(width));
    let find = |choice: &Option<String>, usual: &[&str]| {
        let Some(choice) = choice else { return Ok(usual.iter().find_map(|name| position(header, name))) };
        let numbered = || choice.parse::<usize>().ok()?.checked_sub(1).filter(|&column| column < width);
        position(header, choice).or_else(numbered).map(Some).ok_or_else(|| {
            refusal(format!(
                "it has no column {}; line {} has {cells}",
                quoted(choice.as_bytes()),
                first.line
            ))
        })
    };
    if choices.takes_row {
        let why = || refusal(format!("line {} has {cells}: choose the key's column with --key", first.line));
        return Ok((find(&choices.key, &ROW_KEY_NAMES)?.ok_or_else(why)?, None));
    }
    let (key, value) = (find(&choices.key, &KEY_NAMES)?, find(&choices.value, &VALUE_NAMES)?);
    // A column that was found by its usual name is dropped if the user has chosen it for the other role.
    let key = key.filter(|_| choices.key.is_some() || key != value);
    let value = value.filter(|_| choices.value.is_some() || key != value);
    match (key, value) {
        (Some(key), Some(value)) => Ok((key, Some(value))),
        (Some(key @ ..2), None) if width == 2 && choices.key.is_some() => Ok((key, Some(1 - key))),
        (None, Some(value @ ..2)) if width == 2 => Ok((1 - value, Some(value))),
        (_, None) if width == 2 => Ok((0, Some(1))),
        (_, _) => Err(refusal(format!(
            "it has {width} columns, and line {} has {cells}: choose two with --key and --value, by name or by \
             number, or store whole rows with --key and --row",
            first.line
        ))),
    }
}
