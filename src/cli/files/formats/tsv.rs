//! Tab-separated lines without quotes, and how to tell their kinds apart.
//!
//! `export`, jq and databases write `\t`, `\n` and `\\` for what a field cannot hold. Most other programs write
//! backslashes as they are, and spreadsheets use quotes, which `csv` reads.

use super::input::Sample;
use crate::limits::{SECTORS_DEFAULT, SECTORS_MAX};
use crate::ring::{sector_of, tag_of};
use crate::text::{escaped, unescaped};
use std::io::{self, Write};

/// With this many keys a file is in the order of an export by chance less than once in a thousand times.
const TELLING_KEYS: usize = 8;

/// What a backslash means.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Backslash {
    /// It begins an escape, as the user or the order of the keys says.
    Escapes,
    /// Every backslash of the sample began an escape, which may be chance.
    MayEscape,
    Itself,
}

/// Whether `export` wrote a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Likeness {
    Export,
    /// It could have, but there are too few keys to be sure.
    ShortExport,
    Other,
}

/// An export has no mark of its own. It has two fields a line, escaped in one way only, in the order of sectors.
pub(crate) fn likeness(sample: &Sample<'_>) -> Likeness {
    let key_of = |line: &[u8]| {
        let (key, value) = line.split_at(line.iter().position(|&byte| byte == b'\t')?);
        let is_canonical = |field: &[u8]| escaped(&unescaped(field)).as_bytes() == field;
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

/// PostgreSQL and MySQL write this for NULL.
pub(super) fn is_null(field: &[u8]) -> bool {
    field == b"\\N"
}

/// Whether each backslash begins an escape.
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

/// Writes one line.
pub(crate) fn write_line(out: &mut dyn Write, key: &[u8], value: &[u8]) -> io::Result<()> {
    writeln!(out, "{}\t{}", escaped(key), escaped(value))
}
