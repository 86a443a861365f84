//! Lines of keys and values: JSON Lines and tab-separated.

use crate::cli::options::FileFormat;
use crate::text::{EXPIRY, bytes_of_json, escaped, unescaped, write_json_line};
use crate::types::WallMs;
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;

/// The format implied by a file's extension.
pub(crate) fn format_of_name(file: &str) -> Option<FileFormat> {
    Path::new(file).extension()?.to_str()?.parse().ok()
}

/// Guesses the format from the first line.
pub(crate) fn sniff(line: &[u8]) -> FileFormat {
    let Some(inside) = line.trim_ascii_start().strip_prefix(b"{") else { return FileFormat::Tabs };
    if parse_line(FileFormat::JsonLines, line).is_ok() {
        return FileFormat::JsonLines;
    }
    // A tab-separated key may start with a brace (`{tag}key`) or be JSON itself. But malformed JSON, such as a
    // string with a raw tab, must be rejected as JSON.
    match line.iter().position(|&byte| byte == b'\t').map(|tab| &line[..tab]) {
        Some(key) if !inside.trim_ascii_start().starts_with(b"\"") || is_json(key) => FileFormat::Tabs,
        Some(_) | None => FileFormat::JsonLines,
    }
}

fn is_json(text: &[u8]) -> bool {
    serde_json::from_slice::<serde_json::Value>(text).is_ok()
}

/// A key and one of its values.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Line {
    pub(crate) key: Vec<u8>,
    pub(crate) value: Vec<u8>,
    /// When the value expires; `None` for never, and always in tab-separated lines.
    pub(crate) expiry: Option<WallMs>,
}

/// Parses one line without its line ending.
///
/// # Errors
/// A message that says why the line is malformed.
pub(crate) fn parse_line(format: FileFormat, line: &[u8]) -> Result<Line, String> {
    match format {
        FileFormat::JsonLines => match serde_json::from_slice(line) {
            Ok(Value::Object(object)) => match doubled_name(line) {
                Some(name) => Err(format!("{name} is there twice: which one is meant is not known")),
                None => Ok(Line {
                    key: bytes_of_json(&object, "key")?,
                    value: bytes_of_json(&object, "value")?,
                    expiry: expiry_of_json(&object)?,
                }),
            },
            Ok(_) => Err("not a JSON object".to_owned()),
            Err(error) => Err(format!("not JSON: {error}")),
        },
        FileFormat::Tabs => {
            let tab = line.iter().position(|&byte| byte == b'\t').ok_or("no tab between key and value")?;
            let (key, value) = (&line[..tab], &line[tab + 1..]);
            Ok(Line { key: unescaped(key), value: unescaped(value), expiry: None })
        }
    }
}

fn expiry_of_json(object: &Map<String, Value>) -> Result<Option<WallMs>, String> {
    match object.get(EXPIRY) {
        None | Some(Value::Null) => Ok(None),
        Some(number) => match number.as_u64() {
            Some(ms) => Ok(Some(WallMs(ms))),
            None => Err(format!("\"{EXPIRY}\" is no time in milliseconds since 1970")),
        },
    }
}

/// Finds a duplicate field name in a valid JSON object, comparing names as written. `serde_json` would silently
/// keep the last.
fn doubled_name(line: &[u8]) -> Option<String> {
    let (mut depth, mut names) = (0usize, BTreeSet::new());
    let mut rest = line;
    while let Some((&byte, after)) = rest.split_first() {
        rest = after;
        match byte {
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.saturating_sub(1),
            b'"' => {
                let end = end_of_string(after);
                let (text, behind) = after.split_at(end);
                rest = behind.get(1..).unwrap_or_default();
                let is_name = depth == 1 && rest.trim_ascii_start().starts_with(b":");
                if is_name && !names.insert(text) {
                    return Some(format!("\"{}\"", String::from_utf8_lossy(text)));
                }
            }
            _ => {}
        }
    }
    None
}

/// The offset of the closing quote, given the bytes after the opening one.
fn end_of_string(bytes: &[u8]) -> usize {
    let mut at = 0;
    while let Some(&byte) = bytes.get(at) {
        match byte {
            b'"' => return at,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    bytes.len()
}

/// Writes one line.
pub(crate) fn write_line(
    out: &mut dyn Write,
    format: FileFormat,
    key: &[u8],
    value: &[u8],
    expiry: Option<WallMs>,
) -> io::Result<()> {
    match format {
        FileFormat::JsonLines => write_json_line(out, key, value, expiry),
        FileFormat::Tabs => writeln!(out, "{}\t{}", escaped(key), escaped(value)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn what_is_exported_can_be_imported(key: Vec<u8>, value: Vec<u8>, expires_ms: Option<u64>) {
            for (format, expiry) in [(FileFormat::JsonLines, expires_ms.map(WallMs)), (FileFormat::Tabs, None)] {
                let mut line = Vec::new();
                write_line(&mut line, format, &key, &value, expiry).unwrap();
                let text = line.strip_suffix(b"\n").unwrap();
                prop_assert!(!text.contains(&b'\n'));
                prop_assert_eq!(parse_line(format, text), Ok(Line { key: key.clone(), value: value.clone(), expiry }));
            }
        }

        #[test]
        fn no_line_is_too_strange_to_be_refused(line: Vec<u8>) {
            let _ = parse_line(sniff(&line), &line);
        }
    }

    #[test]
    fn the_format_is_told_by_the_first_line() {
        assert_eq!(sniff(b" {\"key\":1}"), FileFormat::JsonLines);
        assert_eq!(sniff(b"{\t\"key\": \"k\", \"value\": \"v\"}"), FileFormat::JsonLines);
        assert_eq!(sniff(b"{\"key\": \"k\", \"val"), FileFormat::JsonLines, "to be refused as what it is");
        assert_eq!(sniff(b"bash\t5.2"), FileFormat::Tabs);
        assert_eq!(sniff(b"{ann}cart\tapples"), FileFormat::Tabs);
        assert_eq!(sniff(b"{}\t"), FileFormat::Tabs);
        assert_eq!(
            sniff(b"{\"key\":\"a\",\"value\":\"x\ty\"}"),
            FileFormat::JsonLines,
            "a tab is none in JSON"
        );
        assert_eq!(sniff(b"{\"id\":1}\tapples"), FileFormat::Tabs);
    }

    #[test]
    fn a_wrong_line_is_refused_with_its_reason() {
        for (format, line) in [
            (FileFormat::Tabs, "no tab here"),
            (FileFormat::JsonLines, "{\"key\":\"k\"}"),
            (FileFormat::JsonLines, "[1]"),
            (FileFormat::JsonLines, "{"),
            (FileFormat::JsonLines, "{\"key\":1,\"value\":\"v\"}"),
            (FileFormat::JsonLines, r#"{"key":"a","value":"v", "key" :"b"}"#),
            (FileFormat::JsonLines, r#"{"key":"a","value":"v","expires_ms":"soon"}"#),
            (FileFormat::JsonLines, r#"{"key":"a","value":"v","expires_ms":-1}"#),
        ] {
            assert!(parse_line(format, line.as_bytes()).is_err(), "{line}");
        }
        let same_inside = r#"{"key":"k\"","value":"\"key\":","more":{"key":1,"value":["key",{"key":2}]}}"#;
        let read = parse_line(FileFormat::JsonLines, same_inside.as_bytes());
        assert_eq!(read, Ok(Line { key: b"k\"".to_vec(), value: b"\"key\":".to_vec(), expiry: None }));
    }
}
