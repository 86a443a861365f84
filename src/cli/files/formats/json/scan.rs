//! Cuts JSON into its values without parsing them, so that documents are streamed and numbers keep their digits.
//! `serde_json` decodes and checks the pieces.

use crate::files::formats::input::Input;
use crate::files::record::refusal_at;
use crate::limits::{IMPORT_COLUMNS_MAX, IMPORT_RECORD_BYTES_MAX};
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use serde_core::de::IgnoredAny;
use serde_json::Value;
use std::borrow::Cow;
use std::io;

/// A member of an object.
pub(super) struct Member<'a> {
    pub(super) name: Cow<'a, [u8]>,
    /// The value as it is in the file.
    pub(super) text: &'a [u8],
}

impl Member<'_> {
    /// Whether the member has this name, ignoring ASCII case.
    pub(super) fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name.as_bytes())
    }
}

/// The raw text of the member with this name. A name that occurs twice is an error, since it is ambiguous.
pub(super) fn find<'a>(members: &[Member<'a>], name: &str) -> Result<Option<&'a [u8]>, String> {
    let mut found = members.iter().filter(|member| member.is(name));
    match (found.next(), found.next()) {
        (Some(_), Some(_)) => Err(format!("\"{name}\" is there twice: which one is meant is not known")),
        (first, _) => Ok(first.map(|member| member.text)),
    }
}

/// Tracks strings and brackets in order to find the end of one JSON value.
#[derive(Default)]
struct Extent {
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl Extent {
    /// Scans the next bytes. If the value ends among them, returns how many of them belong to the value.
    fn end(&mut self, bytes: &[u8]) -> Option<usize> {
        for (at, &byte) in bytes.iter().enumerate() {
            let is_closed = match byte {
                _ if std::mem::take(&mut self.is_escaped) => false,
                b'"' => {
                    self.is_in_string = !self.is_in_string;
                    !self.is_in_string
                }
                _ if self.is_in_string => {
                    self.is_escaped = byte == b'\\';
                    false
                }
                b'{' | b'[' => {
                    self.depth += 1;
                    false
                }
                b'}' | b']' | b',' | b':' | b' ' | b'\t' | b'\n' | b'\r' if self.depth == 0 => {
                    return Some(at);
                }
                b'}' | b']' => {
                    self.depth -= 1;
                    true
                }
                _ => false,
            };
            if is_closed && self.depth == 0 {
                return Some(at + 1);
            }
        }
        None
    }
}

/// Returns the members of the object at the start of `text`, as far as they can be read, and the text after the object.
/// That text is `None` if the object is malformed or cut off.
pub(super) fn members(text: &[u8]) -> (Vec<Member<'_>>, Option<&[u8]>) {
    let mut members = Vec::new();
    let rest = split_object(text, &mut members);
    (members, rest)
}

fn split_object<'a>(text: &'a [u8], members: &mut Vec<Member<'a>>) -> Option<&'a [u8]> {
    let after = |text: &'a [u8], token: &[u8]| {
        text.trim_ascii_start().strip_prefix(token).map(<[u8]>::trim_ascii_start)
    };
    let split = |text: &'a [u8]| text.split_at(Extent::default().end(text).unwrap_or(text.len()));
    let mut rest = after(text, b"{")?;
    if let Some(rest) = after(rest, b"}") {
        return Some(rest);
    }
    while members.len() < IMPORT_COLUMNS_MAX {
        let (name, behind) = split(rest);
        let (text, behind) = split(after(behind, b":")?);
        members.push(Member { name: string(name).ok()?, text: Some(text).filter(|text| !text.is_empty())? });
        match after(behind, b",") {
            Some(next) => rest = next,
            None => return after(behind, b"}"),
        }
    }
    None
}

/// The members of a text that is exactly one object.
pub(super) fn object(text: &[u8]) -> Result<Vec<Member<'_>>, String> {
    match members(text) {
        (members, Some([])) => Ok(members),
        (_, _) => Err(check(text).err().unwrap_or_else(|| "not a JSON object".to_owned())),
    }
}

/// The text of an object with these members, without white space.
pub(super) fn joined(members: &[Member<'_>]) -> Result<Vec<u8>, String> {
    let mut text = vec![b'{'];
    for (at, member) in members.iter().enumerate() {
        let name = str::from_utf8(&member.name).map_err(|_| "the name of a field is not UTF-8")?;
        text.extend((at > 0).then_some(b','));
        text.extend(format!("{}:", Value::from(name)).bytes());
        text.extend(member.text);
    }
    text.push(b'}');
    Ok(stored_form(&text)?.unwrap_or_default())
}

pub(super) fn is_valid(text: &[u8]) -> bool {
    check(text).is_ok()
}

fn check(text: &[u8]) -> Result<(), String> {
    // A parsed document takes up to 36 times the memory of its text.
    if text.len() > VALUE_BYTES_MAX && compact(text).len() > VALUE_BYTES_MAX {
        return Err(format!("not JSON, or a list or object of more than {VALUE_BYTES_MAX} bytes"));
    }
    // Numbers are stored as text, so a number that overflows a float is not an error. A full parse is tried first
    // because it gives better messages for other errors.
    let checked = match serde_json::from_slice::<Value>(text) {
        Err(error) if error.to_string().starts_with("number out of range") => {
            serde_json::from_slice::<IgnoredAny>(text).map(drop)
        }
        parsed => parsed.map(drop),
    };
    checked.map_err(|error| not_json(&error))
}

/// The parser's error message without its position, which is relative to the piece and would mislead.
fn not_json(error: &serde_json::Error) -> String {
    let text = error.to_string();
    format!("not JSON: {}", text.rsplit_once(" at line ").map_or(text.as_str(), |(why, _)| why))
}

/// The bytes of a JSON string.
pub(super) fn string(text: &[u8]) -> Result<Cow<'_, [u8]>, String> {
    match text {
        [b'"', inside @ .., b'"'] if !inside.iter().any(|&byte| matches!(byte, ..b' ' | b'\\' | b'"')) => {
            Ok(Cow::Borrowed(inside))
        }
        _ => serde_json::from_slice::<String>(text)
            .map(|text| text.into_bytes().into())
            .map_err(|error| not_json(&error)),
    }
}

/// What is stored for a JSON value: a string's bytes, or else its text without white space. `None` for null.
pub(super) fn stored_form(text: &[u8]) -> Result<Option<Vec<u8>>, String> {
    match text {
        b"null" => Ok(None),
        [b'"', ..] => Ok(Some(string(text)?.into_owned())),
        _ => {
            let value = compact(text);
            // An oversized value is not checked, so that only its own record fails later, for its size.
            if value.len() <= VALUE_BYTES_MAX {
                check(text)?;
            }
            Ok(Some(value))
        }
    }
}

/// The elements of a valid array.
pub(super) fn elements(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = if text.starts_with(b"[") { text } else { &[] };
    std::iter::from_fn(move || {
        let next = rest.trim_ascii_start().get(1..)?.trim_ascii_start();
        let (element, behind) = next.split_at(Extent::default().end(next)?);
        rest = behind;
        (!element.is_empty()).then_some(element)
    })
}

fn compact(text: &[u8]) -> Vec<u8> {
    // `Extent` is used here only to know which bytes are inside strings. Its depth starts so high that the brackets of
    // the text cannot end the scan.
    let mut extent = Extent { depth: text.len() + 1, ..Extent::default() };
    let is_kept = |byte: &u8| {
        extent.end(&[*byte]);
        extent.is_in_string || !byte.is_ascii_whitespace()
    };
    text.iter().copied().filter(is_kept).collect()
}

/// Skips white space, and returns the next byte without consuming it.
pub(super) fn next_token(input: &mut Input) -> io::Result<Option<u8>> {
    loop {
        input.skip_byte_order_mark()?;
        match input.peek()?.iter().take_while(|byte| byte.is_ascii_whitespace()).count() {
            0 => return input.peek_byte(),
            spaces => input.advance(spaces),
        }
    }
}

/// Reads the text of the next value. Returns the line on which it begins.
pub(super) fn read_value(input: &mut Input, text: &mut Vec<u8>) -> io::Result<u64> {
    let token = next_token(input)?;
    if matches!(token, None | Some(b'/' | b',' | b':' | b']' | b'}')) {
        return Err(unexpected(input, token, "a value"));
    }
    let (line, mut extent) = (input.line, Extent::default());
    text.clear();
    if !input.read_until(text, IMPORT_RECORD_BYTES_MAX, |bytes| extent.end(bytes))? {
        return Err(refusal_at(line, "the JSON is cut short: the value that begins here does not end"));
    }
    input.end_gap();
    Ok(line)
}

/// Reads an array. `read` consumes one element.
pub(super) fn each_element(
    input: &mut Input,
    read: impl FnMut(&mut Input) -> io::Result<()>,
) -> io::Result<()> {
    each(input, *b"[]", read)
}

/// Reads an object. `read` is given a member's name, and consumes its value.
pub(super) fn each_member(
    input: &mut Input,
    mut read: impl FnMut(&mut Input, Vec<u8>) -> io::Result<()>,
) -> io::Result<()> {
    let mut text = Vec::new();
    each(input, *b"{}", |input| {
        let token = next_token(input)?;
        if token != Some(b'"') {
            return Err(unexpected(input, token, "a name in double quotes"));
        }
        let line = read_value(input, &mut text)?;
        let name = string(&text).map_err(|why| refusal_at(line, why))?.into_owned();
        expect(input, b':')?;
        read(input, name)
    })
}

fn each(
    input: &mut Input,
    [open, close]: [u8; 2],
    mut read: impl FnMut(&mut Input) -> io::Result<()>,
) -> io::Result<()> {
    expect(input, open)?;
    let mut is_first = true;
    while next_token(input)? != Some(close) {
        if !std::mem::take(&mut is_first) {
            expect(input, b',')?;
            if next_token(input)? == Some(close) {
                return Err(input.refusal("not JSON: trailing comma"));
            }
        }
        read(input)?;
    }
    expect(input, close)
}

fn expect(input: &mut Input, wanted: u8) -> io::Result<()> {
    let token = next_token(input)?;
    if token != Some(wanted) {
        return Err(unexpected(input, token, &format!("'{}'", char::from(wanted))));
    }
    input.advance(1);
    Ok(())
}

fn unexpected(input: &Input, token: Option<u8>, wanted: &str) -> io::Error {
    input.refusal(match token {
        None => "the JSON is cut short".to_owned(),
        Some(b'/' | b'#') => "a comment, which JSON does not allow".to_owned(),
        Some(byte) => format!("not JSON: expected {wanted}, found '{}'", byte.escape_ascii()),
    })
}
