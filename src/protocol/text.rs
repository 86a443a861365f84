//! Bytes as text and back: escapes, hex contexts, base64 in JSON.

pub use crate::authority::host_of;
pub use crate::hex::{from_hex, hex};
pub use crate::size::human_bytes;

use crate::types::WallMs;
use crate::version::Context;
use crate::wire::field::{decode, encode};
use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::general_purpose::{GeneralPurpose, PAD};
use bytes::Bytes;
use serde_json::{Map, Value};
use std::borrow::Cow;
use std::fmt::Write as _;
use std::io;
use time::UtcDateTime;

/// Some systems start UTF-8 files with this mark. It is not part of the text.
const BYTE_ORDER_MARK: char = '\u{feff}';

/// A key for a message: quoted, on one line, shortened if it is long.
pub fn quoted(key: &[u8]) -> String {
    const SHOWN: usize = 60;
    match key.get(..SHOWN) {
        Some(start) if key.len() > SHOWN => format!("\"{}...\" ({} bytes)", escaped(start), key.len()),
        Some(_) | None => format!("\"{}\"", escaped(key)),
    }
}

/// Escapes bytes as a single-line field. UTF-8 is kept; backslash, tab, newline and carriage return become `\\ \t
/// \n \r`; other controls, byte order marks and invalid UTF-8 become `\xNN`.
pub fn escaped(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '\\' => text.push_str("\\\\"),
                '\t' => text.push_str("\\t"),
                '\n' => text.push_str("\\n"),
                '\r' => text.push_str("\\r"),
                // An import would strip an unescaped mark from the first key of a file.
                other if is_control(other) || other == BYTE_ORDER_MARK => {
                    push_hex(&mut text, other.encode_utf8(&mut [0; 4]).as_bytes());
                }
                other => text.push(other),
            }
        }
        push_hex(&mut text, chunk.invalid());
    }
    text
}

/// Whether a terminal interprets a character instead of showing it.
fn is_control(letter: char) -> bool {
    letter.is_control() || is_bidi_control(letter)
}

/// Unicode's property `Bidi_Control`. These change the order in which the rest of a line is shown.
pub fn is_bidi_control(letter: char) -> bool {
    matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes bytes for display in a terminal. Tabs, line feeds and backslashes are kept; other controls and invalid UTF-8
/// become `\xNN`. Unlike [`escaped`] it is not reversible, and applying it twice changes nothing more.
pub fn printable(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            if is_control(letter) && !matches!(letter, '\t' | '\n') {
                push_hex(&mut text, letter.encode_utf8(&mut [0; 4]).as_bytes());
            } else {
                text.push(letter);
            }
        }
        push_hex(&mut text, chunk.invalid());
    }
    text
}

/// Escapes as `\uNNNN` the control characters that JSON allows unescaped in strings, so that a terminal can show the
/// JSON.
pub fn printable_json(json: &str) -> Cow<'_, str> {
    let is_left = |letter: char| letter > ' ' && is_control(letter);
    if !json.contains(is_left) {
        return Cow::Borrowed(json);
    }
    let mut text = String::with_capacity(json.len());
    for letter in json.chars() {
        let _ = if is_left(letter) {
            write!(text, "\\u{:04x}", u32::from(letter))
        } else {
            text.write_char(letter)
        };
    }
    Cow::Owned(text)
}

/// Appends each byte as `\xNN`.
pub fn push_hex(text: &mut String, bytes: &[u8]) {
    for byte in bytes {
        let _ = write!(text, "\\x{byte:02x}");
    }
}

/// Decodes a field that [`escaped`] has written. A backslash before anything but `\ t n r xNN` stands for itself.
pub fn unescaped(field: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(field.len());
    let mut rest = field;
    while let Some((&byte, after)) = rest.split_first() {
        let (decoded, used) = match (byte, after.first()) {
            (b'\\', Some(b'\\')) => (b'\\', 2),
            (b'\\', Some(b't')) => (b'\t', 2),
            (b'\\', Some(b'n')) => (b'\n', 2),
            (b'\\', Some(b'r')) => (b'\r', 2),
            (b'\\', Some(b'x')) => match after.get(1..3).and_then(from_hex) {
                Some(decoded) => (decoded[0], 4),
                None => (byte, 1),
            },
            (byte, _) => (byte, 1),
        };
        bytes.push(decoded);
        rest = &rest[used..];
    }
    bytes
}

/// A context in the hex form that the command line and HTTP use.
pub fn context_hex(context: &Context) -> String {
    hex(&encode(context))
}

/// Parses a context in hex, as `--context` takes it.
pub fn context_from_hex(text: &str) -> Option<Context> {
    decode(Bytes::from(from_hex(text.as_bytes())?)).ok()
}

/// Base64 with padding (RFC 4648, section 4). Unused bits of the last letter are not checked.
const BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, PAD.with_decode_allow_trailing_bits(true));

/// Bytes as `BASE64`.
pub fn base64(bytes: &[u8]) -> String {
    BASE64.encode(bytes)
}

/// Base64 back to bytes; padding is required.
pub fn from_base64(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text).ok()
}

/// Puts bytes into a JSON object: as `name` if they are UTF-8, else as `name_base64`.
pub fn json_bytes(object: &mut Map<String, Value>, name: &str, bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok(text) => object.insert(name.to_owned(), text.into()),
        Err(_) => object.insert(format!("{name}_base64"), base64(bytes).into()),
    };
}

/// Upper bound on the serialised length of the value that [`json_bytes`] inserts.
pub fn json_bytes_len_max(bytes: &[u8]) -> usize {
    if std::str::from_utf8(bytes).is_err() {
        return bytes.len().div_ceil(3) * 4;
    }
    let escaped = |&byte: &u8| match byte {
        b'"' | b'\\' => 2,
        ..0x20 => 6,
        _ => 1,
    };
    bytes.iter().map(escaped).sum()
}

/// The inverse of [`json_bytes`].
pub fn bytes_of_json(object: &Map<String, Value>, name: &str) -> Result<Vec<u8>, String> {
    match (object.get(name), object.get(&format!("{name}_base64"))) {
        (Some(Value::String(text)), None) => Ok(text.clone().into_bytes()),
        (None, Some(Value::String(text))) => {
            from_base64(text).ok_or_else(|| format!("\"{name}_base64\" is not base64"))
        }
        (None, None) => Err(format!("no \"{name}\"")),
        (Some(_), Some(_)) => Err(format!("both \"{name}\" and \"{name}_base64\"")),
        (Some(_), None) | (None, Some(_)) => Err(format!("\"{name}\" is not a string")),
    }
}

/// A number with a noun whose plural ends in s: `1 key`, `2 keys`.
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Parses a number of bytes: `4096`, `64K`, `2Gi`, `512mb`, `1.5GiB` or `4 GiB`. Every unit is a power of 1024, however
/// it is spelt, because `K`, `M` and `G` were released with that meaning.
///
/// # Errors
/// The text is not a size.
pub fn size(text: &str) -> Result<u64, String> {
    const PREFIXES: [char; 5] = ['k', 'm', 'g', 't', 'p'];
    let lower = text.trim().to_ascii_lowercase();
    let unsigned = lower.strip_prefix('+').unwrap_or(&lower);
    let letters = unsigned.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
    let (number, unit) = (&unsigned[..unsigned.len() - letters.len()], letters.trim_start());
    let is_unit = |&prefix: &char| matches!(unit.strip_prefix(prefix), Some("" | "i" | "b" | "ib"));
    let bytes = match PREFIXES.iter().position(is_unit) {
        Some(index) => scaled(number, 1024 << (10 * index)),
        None if matches!(unit, "" | "b") => number.parse().ok(),
        None => None,
    };
    bytes.ok_or_else(|| {
        format!("'{}' is not a size: use a number of bytes, or 64KiB, 16MiB, 1.5GiB", text.escape_debug())
    })
}

/// Multiplies a decimal number such as `1.5` by a unit, without the errors of floating point. The product is rounded
/// up, because 0 often means "no limit". The result is `None` if the text is no such number, or the product overflows.
pub fn scaled(number: &str, unit: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = format!("{whole}{fraction}");
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let divisor = 10u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let product = digits.parse::<u128>().ok()?.checked_mul(u128::from(unit))?;
    u64::try_from(product.div_ceil(divisor)).ok()
}

/// A span of time for a person: `5 s`, `1 min 36 s`, `2 h 5 min`, `3 d 4 h`.
pub fn human_span(seconds: u64) -> String {
    const UNITS: [(&str, u64); 4] = [("d", 86_400), ("h", 3600), ("min", 60), ("s", 1)];
    let largest = UNITS.iter().position(|unit| seconds >= unit.1).unwrap_or(UNITS.len() - 1);
    let mut rest = seconds;
    let mut words = Vec::new();
    for (name, unit_seconds) in UNITS.iter().skip(largest).take(2) {
        let count = rest / unit_seconds;
        rest %= unit_seconds;
        if count > 0 || words.is_empty() {
            words.push(format!("{count} {name}"));
        }
    }
    words.join(" ")
}

/// A wall time, in milliseconds since 1970, as `2026-03-01T12:00:00.000Z`.
pub fn utc(ms: u64) -> String {
    let time = calendar(ms);
    let ((year, month, day), (hour, minute, second, ms)) = (time.to_calendar_date(), time.as_hms_milli());
    format!("{year:04}-{:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{ms:03}Z", u8::from(month))
}

/// A wall time, in milliseconds since 1970, as HTTP writes it: `Sun, 01 Mar 2026 12:00:00 GMT`.
pub fn http_date(ms: u64) -> String {
    let time = calendar(ms);
    let ((year, month, day), (hour, minute, second)) = (time.to_calendar_date(), time.as_hms());
    let (weekday, month) = (time.weekday().to_string(), month.to_string());
    format!("{weekday:.3}, {day:02} {month:.3} {year:04} {hour:02}:{minute:02}:{second:02} GMT")
}

/// Converts a wall time to a UTC date. The formats have four digits for the year, so later times become the end of the
/// year 9999.
fn calendar(ms: u64) -> UtcDateTime {
    UtcDateTime::from_unix_timestamp_nanos(i128::from(ms) * 1_000_000).unwrap_or(UtcDateTime::MAX)
}

/// The JSON Lines field for a value's expiry time, in milliseconds since the Unix epoch.
pub const EXPIRY: &str = "expires_ms";

/// Writes a key and value as one line of JSON Lines, the format that `gtstore import` reads.
pub fn write_json_line(
    out: &mut dyn io::Write,
    key: &[u8],
    value: &[u8],
    expiry: Option<WallMs>,
) -> io::Result<()> {
    for (start, bytes) in [("{\"key", key), (",\"value", value)] {
        out.write_all(start.as_bytes())?;
        match std::str::from_utf8(bytes) {
            Ok(text) if text.bytes().all(|byte| byte < 0x7f) => {
                out.write_all(b"\":")?;
                serde_json::to_writer(&mut *out, text)?;
            }
            Ok(text) => write!(out, "\":{}", printable_json(&serde_json::to_string(text)?))?,
            Err(_) => write!(out, "_base64\":\"{}\"", base64(bytes))?,
        }
    }
    match expiry {
        Some(at) => writeln!(out, ",\"{EXPIRY}\":{}}}", at.0),
        None => out.write_all(b"}\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn every_value_survives_a_tab_separated_line(bytes: Vec<u8>) {
            let field = escaped(&bytes);
            prop_assert!(!field.contains(['\t', '\n', '\r']));
            prop_assert_eq!(unescaped(field.as_bytes()), bytes);
        }

        #[test]
        fn every_value_survives_base64_and_hex(bytes: Vec<u8>) {
            prop_assert_eq!(from_base64(&base64(&bytes)), Some(bytes.clone()));
            prop_assert_eq!(from_hex(hex(&bytes).as_bytes()), Some(bytes));
        }

        #[test]
        fn no_line_is_too_strange_to_read(text: String) {
            let _ = (from_base64(&text), from_hex(text.as_bytes()), context_from_hex(&text));
            unescaped(text.as_bytes());
        }
    }

    #[test]
    fn base64_is_the_one_of_the_rfc() {
        for (plain, coded) in
            [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foobar", "Zm9vYmFy")]
        {
            assert_eq!(base64(plain.as_bytes()), coded);
        }
        assert_eq!(from_base64("Zg"), None);
        assert_eq!(from_base64("Zg==Zg=="), None);
    }

    #[test]
    fn nothing_that_a_terminal_obeys_is_left_as_it_is() {
        let bytes = "é\u{1b}[31m\u{9b}2J\u{7f}".as_bytes();
        assert_eq!(escaped(bytes), "é\\x1b[31m\\xc2\\x9b2J\\x7f");
        assert_eq!(unescaped(escaped(bytes).as_bytes()), bytes);
        assert_eq!(escaped("\u{feff}k".as_bytes()), "\\xef\\xbb\\xbfk");
    }

    #[test]
    fn no_form_of_a_value_turns_a_line_around_or_begins_a_control_sequence() {
        let value = "a\u{202e}\u{2066}\u{61c}\u{9b}\u{7f}\u{1b}\r\\א";
        let mut line = Vec::new();
        write_json_line(&mut line, b"k", value.as_bytes(), None).unwrap();
        let json = String::from_utf8(line).unwrap();
        assert_eq!(serde_json::from_str::<Value>(&json).unwrap()["value"], value);
        for shown in [escaped(value.as_bytes()), printable(value.as_bytes()), json] {
            let others: String =
                shown.trim_end().chars().filter(|letter| !letter.is_ascii_graphic()).collect();
            assert_eq!(others, "א", "{shown:?}");
        }
        assert_eq!(printable(b"a\tb\\\n\x9b"), "a\tb\\\n\\x9b");
    }

    #[test]
    fn a_lone_backslash_stands_for_itself() {
        assert_eq!(unescaped(b"C:\\dir\\x"), b"C:\\dir\\x");
        assert_eq!(unescaped(b"a\\tb\\x00"), b"a\tb\0");
    }

    #[test]
    fn json_says_which_bytes_are_not_text() {
        let mut object = Map::new();
        json_bytes(&mut object, "key", b"k");
        json_bytes(&mut object, "value", &[0xff]);
        assert_eq!(Value::Object(object.clone()).to_string(), r#"{"key":"k","value_base64":"/w=="}"#);
        assert_eq!(bytes_of_json(&object, "value"), Ok(vec![0xff]));
        assert!(bytes_of_json(&object, "other").is_err());
    }

    #[test]
    fn sizes_are_readable() {
        assert_eq!(human_bytes(0), "0 B");
        assert_eq!(human_bytes(1536), "1.5 KiB");
        assert_eq!(human_bytes(3 << 30), "3.0 GiB");
    }

    #[test]
    fn spans_have_the_two_units_that_matter() {
        for (seconds, text) in [
            (0, "0 s"),
            (59, "59 s"),
            (60, "1 min"),
            (96, "1 min 36 s"),
            (7500, "2 h 5 min"),
            (273_600, "3 d 4 h"),
        ] {
            assert_eq!(human_span(seconds), text);
        }
    }

    #[test]
    fn http_names_days_and_months() {
        assert_eq!(http_date(784_111_777_000), "Sun, 06 Nov 1994 08:49:37 GMT");
        assert_eq!(http_date(0), "Thu, 01 Jan 1970 00:00:00 GMT");
    }

    #[test]
    fn times_are_those_of_the_calendar() {
        for (ms, time) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_400_001, "2000-02-29T00:00:00.001Z"),
            (1_772_366_399_999, "2026-03-01T11:59:59.999Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
            (u64::MAX, "9999-12-31T23:59:59.999Z"),
        ] {
            assert_eq!(utc(ms), time);
        }
    }
}
