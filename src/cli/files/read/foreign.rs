//! Recognises kinds of files that cannot be imported, and says what to do with each.

use crate::files::formats::input::Sample;

/// Known binary formats: the offset of the magic number, the magic number, and the advice for the user.
const BINARY: [(usize, &[u8], &str); 14] = [
    (0, b"\xfd7zXZ\0", "it is compressed with xz; use: xz -dc FILE | gtstore import -"),
    (4, b"1AY&SY", "it is compressed with bzip2; use: bzip2 -dc FILE | gtstore import -"),
    (0, b"\x04\x22\x4d\x18", "it is compressed with lz4; use: lz4 -dc FILE | gtstore import -"),
    (0, b"\x1f\x8b", "it is compressed twice; use: gzip -dcf FILE | gtstore import -"),
    (
        0,
        b"VCS\x01",
        "it is a snapshot of Valkey that is compressed twice or in a new way; unpack it, or import from Valkey",
    ),
    (0, b"7z\xbc\xaf\x27\x1c", "it is a 7-Zip archive; unpack it first"),
    (
        0,
        b"PK\x03\x04",
        "it is a zip archive or a spreadsheet (.xlsx, .ods); save a sheet as CSV, or use: unzip -p FILE | gtstore \
         import -",
    ),
    (
        257,
        b"ustar",
        "it is a tar archive; unpack it first. A snapshot of Consul cannot be read: use consul kv export",
    ),
    (0, b"\xd0\xcf\x11\xe0", "it is a spreadsheet or another Office file; save the sheet as CSV"),
    (
        0,
        b"SQLite format 3\0",
        "it is an SQLite database; use: sqlite3 -json FILE 'select ...' | gtstore import -",
    ),
    (0, b"PAR1", "it is a Parquet file; convert it to CSV or JSON Lines"),
    (0, b"PGDMP", "it is a dump of PostgreSQL; write a table with: \\copy TABLE to FILE csv header"),
    (0, b"%PDF-", "it is a PDF document; export the data as CSV from where it came"),
    (
        16,
        b"\xed\xda\x0c\xed",
        "it is a snapshot of etcd, or another bbolt database; use: etcdctl get '' --prefix -w json",
    ),
];

/// The advice for a binary file that has a known magic number.
pub(super) fn binary(head: &[u8]) -> Option<&'static str> {
    // A key may begin with the letters of a magic number.
    let is_text = |bytes: &[u8]| !bytes.iter().any(is_control) && std::str::from_utf8(bytes).is_ok();
    let has = |at: usize, magic| head.get(at..).is_some_and(|rest| rest.starts_with(magic));
    let (_, _, why) = BINARY.iter().find(|(at, magic, _)| has(*at, magic))?;
    // The head may end within a character.
    let lines = &head[..head.iter().rposition(u8::is_ascii).map_or(0, |last| last + 1)];
    (!is_text(lines)).then_some(why)
}

/// Whether the bytes have too many control characters to be text. A few are allowed, since a value may contain them.
pub(super) fn is_binary(head: &[u8]) -> bool {
    let controls = |bytes: &[u8]| bytes.iter().filter(|byte| is_control(byte)).count();
    let first_line = head.split(|&byte| byte == b'\n').next().unwrap_or_default();
    let is_utf8 = std::str::from_utf8(head).err().is_none_or(|error| error.error_len().is_none());
    controls(first_line) * 4 > first_line.len() || (!is_utf8 && controls(head) * 50 > head.len())
}

/// Whether a byte is a control character that text does not contain. ESC is allowed because it begins colour codes, and
/// 0x1a because DOS ends a text with it.
fn is_control(byte: &u8) -> bool {
    *byte < b' ' && !matches!(byte, b'\t' | b'\n' | b'\r' | 0x1a | 0x1b)
}

/// The advice for a known kind of text that cannot be imported, although its lines might pass for a table or for
/// settings.
pub(super) fn text(sample: &Sample<'_>) -> Option<&'static str> {
    let first = sample.lines().next()?.trim_ascii();
    let starts = |starts: &[&str]| starts.iter().any(|start| first.starts_with(start.as_bytes()));
    let has_line = |starts: &[&str]| {
        sample.lines().any(|line| starts.iter().any(|start| line.starts_with(start.as_bytes())))
    };
    if starts(&["```"]) {
        Some("it begins with a Markdown code fence (```); remove the first and the last line")
    } else if starts(&["//", "/*", "#"]) && has_line(&["{\"", "[{"])
        || starts(&["//", "/*"]) && has_line(&["{", "["])
    {
        Some("it is JSON with a comment above it, which JSON does not allow; remove the comment")
    } else if starts(&["<"]) && first.ends_with(b">") && !first.contains(&b'\t') {
        Some("it is XML or HTML; convert it to CSV or JSON")
    } else if has_line(&["INSERT INTO ", "CREATE TABLE "]) && !first.contains(&b'\t') {
        Some("it is SQL; load it into its database, and write the table as CSV")
    } else if starts(&["|", "+-"]) && has_line(&["|-", "| -", "|:-", "| :-", "+-"]) {
        Some("it is a table drawn with | and -; write it as CSV or tab-separated text")
    } else {
        None
    }
}
