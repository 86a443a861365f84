//! Tab-separated lines without quotes, and how to tell their kinds apart.
//!
//! `export`, jq and databases write `\t`, `\n` and `\\` for what a field cannot hold. Most other programs write
//! backslashes as they are, and spreadsheets use quotes, which `csv` reads.

use super::formula::is_formula;
use super::input::Sample;
use gtstore_protocol::limits::{SECTORS_DEFAULT, SECTORS_MAX};
use gtstore_protocol::ring::{sector_of, tag_of};
use gtstore_protocol::text::{escaped, is_bidi_control, push_hex, unescaped};
use std::io::{self, Write};

/// How many keys must be in sector order to identify an export. With this many, the order arises by chance less than
/// once in a thousand files.
const TELLING_KEYS: usize = 8;

/// What a backslash means.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Backslash {
    /// A backslash begins an escape. The user has said so, or the order of the keys identifies an export.
    Escapes,
    /// Every backslash of the sample began an escape, which may be chance.
    MayEscape,
    Itself,
}

/// Whether `export` wrote a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Likeness {
    Export,
    /// The file could be an export, but has too few keys to be sure.
    ShortExport,
    Other,
}

/// Judges whether a sample is from an export. An export has no marker, but it has two fields per line, escaped in
/// exactly one way, and its keys are in sector order.
pub(crate) fn likeness(sample: &Sample<'_>) -> Likeness {
    let key_of = |line: &[u8]| {
        let (key, value) = line.split_at(line.iter().position(|&byte| byte == b'\t')?);
        (!key.is_empty() && is_canonical(key) && is_canonical(&value[1..])).then(|| unescaped(key))
    };
    let keys: Option<Vec<Vec<u8>>> = sample.lines().map(key_of).collect();
    let Some(mut keys) = keys.filter(|_| !sample.text.contains(&b'\r')) else { return Likeness::Other };
    keys.dedup();
    let is_in_order =
        |sectors| keys.iter().map(|key| (sector_of(key, sectors), tag_of(key), key)).is_sorted();
    let is_telling = keys.len() >= TELLING_KEYS;
    if is_telling && (0..=SECTORS_MAX.ilog2()).any(|bits| is_in_order(1 << bits)) {
        Likeness::Export
    } else if !is_telling && is_in_order(SECTORS_DEFAULT.into()) && !(sample.may_grow && keys == [b"key"]) {
        Likeness::ShortExport
    } else {
        Likeness::Other
    }
}

/// Whether a field is escaped exactly as an export would write it. Unescaped bidirectional control characters are
/// accepted, because earlier releases did not escape them.
fn is_canonical(field: &[u8]) -> bool {
    let Ok(field) = str::from_utf8(field) else { return false };
    let mut current = String::with_capacity(field.len());
    for letter in field.chars() {
        if is_bidi_control(letter) {
            push_hex(&mut current, letter.encode_utf8(&mut [0; 4]).as_bytes());
        } else {
            current.push(letter);
        }
    }
    let raw = escaped(&unescaped(field.as_bytes()));
    current == raw || as_text(&raw).is_some_and(|guarded| current == guarded)
}

/// If a spreadsheet would run this escaped field as a formula, returns it with its first character escaped too. Leading
/// quotes are ignored, since a spreadsheet removes them first.
fn as_text(field: &str) -> Option<String> {
    let cell = field.trim_start_matches(['"', ' ']);
    // After a quote that stays open, the cell goes on with the next fields, which may hold anything.
    let goes_on = field.starts_with('"') && field.matches('"').count() % 2 == 1;
    let may_run = if goes_on { is_formula(&format!("{cell}\t=")) } else { is_formula(cell) };
    let first = field.chars().next().filter(|_| may_run)?;
    let (first, rest) = field.split_at(first.len_utf8());
    let mut text = String::new();
    push_hex(&mut text, first.as_bytes());
    Some(text + rest)
}

/// Whether at least half of the lines have a tab that is not indentation.
pub(crate) fn has_tabs(sample: &Sample<'_>) -> bool {
    let with_tab = sample.lines().filter(|line| line.trim_ascii_start().contains(&b'\t')).count();
    with_tab * 2 >= sample.lines().count()
}

/// What the backslashes of a sample mean.
pub(super) fn backslash_of(sample: &Sample<'_>) -> Backslash {
    let is_path = |field: &[u8]| matches!(field, [b'C'..=b'F', b':', b'\\', b't' | b'n' | b'r', ..]);
    let mut fields = sample.all_lines().flat_map(|line| line.split(|&byte| byte == b'\t'));
    if fields.all(|field| is_null(field) || (has_only_escapes(field) && !is_path(field))) {
        Backslash::MayEscape
    } else {
        Backslash::Itself
    }
}

/// Whether a field is `\N`, which PostgreSQL and MySQL write for NULL.
pub(super) fn is_null(field: &[u8]) -> bool {
    field == b"\\N"
}

pub(super) fn has_only_escapes(mut field: &[u8]) -> bool {
    while let Some(at) = field.iter().position(|&byte| byte == b'\\') {
        field = match &field[at + 1..] {
            [b'\\' | b't' | b'n' | b'r', rest @ ..] => rest,
            [b'x', high, low, rest @ ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => rest,
            _ => return false,
        };
    }
    true
}

/// Writes one line. Unless `is_raw` is set, a field that would run as a formula is escaped. Returns whether any field
/// was escaped.
pub(crate) fn write_line(out: &mut dyn Write, key: &[u8], value: &[u8], is_raw: bool) -> io::Result<bool> {
    let mut has_formula = false;
    for (bytes, end) in [(key, '\t'), (value, '\n')] {
        let field = escaped(bytes);
        let guarded = if is_raw { None } else { as_text(&field) };
        has_formula |= guarded.is_some();
        write!(out, "{}{end}", guarded.unwrap_or(field))?;
    }
    Ok(has_formula)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_quote_cannot_join_later_fields_into_a_formula() {
        for (field, guarded) in
            [("\"+1", Some("\\x22+1")), ("\"", Some("\\x22")), ("\"a", None), ("\"\"", None)]
        {
            assert_eq!(as_text(field).as_deref(), guarded, "{field}");
        }
    }
}
