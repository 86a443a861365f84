//! A slice of a collection as one JSON object, written and read:
//!
//! ```text
//! {"key":"k","type":"zset","offset":1000,"more":true,"elements":[["a",1.5],[{"base64":"/w=="},"inf"]],"expires_ms":9}
//! ```
//! The object has no "value", so a release without collections rejects the record instead of storing a string. A field
//! of a hash that expires is `[field, value, milliseconds since 1970]`.

use super::scan::{self, Member, find};
use crate::files::collection::{Element, Kind, Slice, parse_score, stream};
use crate::limits::IMPORT_ELEMENTS_MAX;
use gtstore_protocol::ring::Level;
use gtstore_protocol::text::{EXPIRY, base64, from_base64, printable_json};
use gtstore_protocol::types::WallMs;
use serde_core::de::IgnoredAny;
use std::io::{self, Write};

/// The JSON fields of a slice, apart from the key and the expiry.
pub(super) const FIELDS: [&str; 4] = ["type", "offset", "more", "elements"];

/// Writes a slice as a line.
pub(in crate::files) fn write_line(
    out: &mut Vec<u8>,
    key: &[u8],
    slice: &Slice,
    expiry: Option<WallMs>,
) -> io::Result<()> {
    match str::from_utf8(key) {
        Ok(_) => write!(out, "{{\"key\":").and_then(|()| write_bytes(out, key))?,
        Err(_) => write!(out, "{{\"key_base64\":\"{}\"", base64(key))?,
    }
    write!(out, ",\"type\":\"{}\"", slice.kind.name())?;
    if slice.offset > 0 {
        write!(out, ",\"offset\":{}", slice.offset)?;
    }
    if slice.has_more {
        out.extend(b",\"more\":true");
    }
    out.extend(b",\"elements\":[");
    for (at, element @ Element { name, value, expiry }) in slice.elements.iter().enumerate() {
        out.extend((at > 0).then_some(b','));
        if slice.kind == Kind::Stream {
            for (at, word) in element.words().into_iter().enumerate() {
                out.push(if at == 0 { b'[' } else { b',' });
                write_bytes(out, word)?;
            }
            out.push(b']');
            continue;
        }
        out.extend(value.as_ref().map(|_| b'['));
        write_bytes(out, name)?;
        let Some(value) = value else { continue };
        out.push(b',');
        // JSON has no number for infinity.
        if slice.kind == Kind::SortedSet && !value.ends_with(b"inf") {
            out.extend(value);
        } else {
            write_bytes(out, value)?;
        }
        if let Some(at) = expiry {
            write!(out, ",{}", at.0)?;
        }
        out.push(b']');
    }
    match expiry {
        Some(at) => writeln!(out, "],\"{EXPIRY}\":{}}}", at.0),
        None => writeln!(out, "]}}"),
    }
}

fn write_bytes(out: &mut Vec<u8>, bytes: &[u8]) -> io::Result<()> {
    match str::from_utf8(bytes) {
        Ok(text) => out.write_all(printable_json(&serde_json::to_string(text)?).as_bytes()),
        Err(_) => write!(out, "{{\"base64\":\"{}\"}}", base64(bytes)),
    }
}

/// Reads a slice from an object that has no "value". Returns `None` if the object lacks "type" or "elements".
pub(super) fn read(members: &[Member<'_>]) -> Result<Option<Slice>, String> {
    let (Some(kind), Some(list)) = (find(members, "type")?, find(members, "elements")?) else {
        return Ok(None);
    };
    let kind = Kind::named(&scan::string(kind).unwrap_or_default());
    let kind = kind.ok_or("\"type\" is not hash, list, set, zset or stream")?;
    let offset = find(members, "offset")?.map_or(Ok(0), serde_json::from_slice);
    let offset = offset.map_err(|_| "\"offset\" is not a count")?;
    let has_more = find(members, "more")?.map_or(Ok(false), serde_json::from_slice);
    let has_more = has_more.map_err(|_| "\"more\" is neither true nor false")?;
    if !list.starts_with(b"[") || serde_json::from_slice::<IgnoredAny>(list).is_err() {
        return Err("\"elements\" is not a JSON array".to_owned());
    }
    let mut elements = Vec::new();
    for text in scan::elements(list) {
        if elements.len() == IMPORT_ELEMENTS_MAX {
            return Err(format!(
                "more than {IMPORT_ELEMENTS_MAX} elements: split them over records with \"more\" and \"offset\""
            ));
        }
        let wrong = || format!("element {} is not {}", elements.len() + 1, form_of(kind));
        elements.push(element(kind, text).ok_or_else(wrong)?);
    }
    if elements.is_empty() {
        return Err("\"elements\" is empty, which no collection of Redis is".to_owned());
    }
    Ok(Some(Slice { kind, offset, elements, has_more }))
}

fn form_of(kind: Kind) -> &'static str {
    match kind {
        Kind::Hash => "a pair of strings, [field, value], or [field, value, expiry in milliseconds]",
        Kind::List | Kind::Set => "a string, or {\"base64\": string}",
        Kind::SortedSet => "a string and a number, [member, score]",
        Kind::Stream => {
            "an entry, [id, field, value, ...], or a stream's ids, group, consumer or pending entry"
        }
    }
}

fn element(kind: Kind, text: &[u8]) -> Option<Element> {
    if kind == Kind::Stream {
        let words =
            scan::elements(text).take(IMPORT_ELEMENTS_MAX + 1).map(bytes).collect::<Option<Vec<_>>>()?;
        let element = (words.len() <= IMPORT_ELEMENTS_MAX).then(|| Element::of_words(&words));
        return element.filter(|element| stream::restore(b"", element, Level::NEWEST).is_some());
    }
    if !kind.has_pairs() {
        return Some(Element { name: bytes(text)?, value: None, expiry: None });
    }
    let mut parts = scan::elements(text);
    let [Some(name), Some(value), expiry, None] = std::array::from_fn(|_| parts.next()) else { return None };
    let expiry = match expiry {
        Some(ms) if kind == Kind::Hash => Some(WallMs(serde_json::from_slice(ms).ok()?)),
        Some(_) => return None,
        None => None,
    };
    let value = if kind == Kind::SortedSet { parse_score(&bytes(value)?) } else { bytes(value) };
    Some(Element { name: bytes(name)?, value: Some(value?), expiry })
}

/// The bytes of a string, of an object with base64, or the digits of a number.
fn bytes(text: &[u8]) -> Option<Vec<u8>> {
    match text.first()? {
        b'-' | b'0'..=b'9' => Some(text.to_vec()),
        b'{' => match scan::members(text).0.as_slice() {
            [only] if only.is("base64") => from_base64(str::from_utf8(&scan::string(only.text).ok()?).ok()?),
            _ => None,
        },
        _ => scan::string(text).ok().map(Into::into),
    }
}
