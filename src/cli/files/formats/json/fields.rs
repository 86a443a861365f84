//! One JSON object as a record, with the conventions of redis-dump, Consul and etcd.

use super::collection;
use super::scan::{self, Member, find};
use crate::files::lifetime::{LIFETIME_FIELDS, Lifetime};
use crate::files::record::{Content, Parsed, Record, Sink};
use crate::options::{Choices, FileFormat};
use gtstore_protocol::text::{from_base64, quoted};
use gtstore_protocol::types::WallMs;

const CONSUL_FIELDS: [&str; 9] =
    ["key", "value", "flags", "namespace", "partition", "createindex", "modifyindex", "lockindex", "session"];

/// Which fields of an object are read, and how.
#[derive(Clone)]
pub(super) struct Fields {
    pub(super) key: String,
    pub(super) value: String,
    /// The names that `export` uses for bytes that are not UTF-8.
    key_base64: String,
    value_base64: String,
    writer: Writer,
    /// Whether the whole object is the value.
    takes_row: bool,
}

/// The program that wrote the objects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Writer {
    Any,
    RedisDump,
    /// Values are in base64.
    Consul,
    /// Keys and values are in base64, and an empty value is left out.
    Etcd,
}

impl Fields {
    pub(super) fn new(choices: &Choices) -> Self {
        let key = choices.key.clone().unwrap_or_else(|| "key".to_owned());
        let value = choices.value.clone().unwrap_or_else(|| "value".to_owned());
        let (key_base64, value_base64) = (format!("{key}_base64"), format!("{value}_base64"));
        Self { key, value, key_base64, value_base64, writer: Writer::Any, takes_row: choices.takes_row }
    }

    pub(super) fn written_by(self, writer: Writer) -> Self {
        Self { writer, ..self }
    }

    /// Detects the program that wrote the file from the fields of the first record, unless the user has named the
    /// fields or the format.
    pub(super) fn written_like(self, first: &[Member<'_>], choices: &Choices) -> Self {
        let has = |name| first.iter().any(|member| member.is(name));
        let is_consul = |member: &Member<'_>| CONSUL_FIELDS.iter().any(|name| member.is(name));
        self.written_by(match choices.format {
            _ if choices.names_fields() => Writer::Any,
            Some(FileFormat::JsonLines) => Writer::Any,
            _ if has("flags") && first.iter().all(is_consul) => Writer::Consul,
            _ if has("create_revision") && has("mod_revision") => Writer::Etcd,
            _ if has("db") && has("type") => Writer::RedisDump,
            _ => Writer::Any,
        })
    }

    pub(super) fn has_key(&self, members: &[Member<'_>]) -> bool {
        members.iter().any(|member| member.is(&self.key) || member.is(&self.key_base64))
    }

    /// Whether the name of the key's field occurs anywhere in a text.
    pub(super) fn is_mentioned(&self, text: &[u8]) -> bool {
        let name = format!("\"{}\":", self.key);
        text.windows(name.len()).any(|window| window == name.as_bytes())
    }

    pub(super) fn record(&self, members: &[Member<'_>], sink: &mut Sink<'_>) -> Parsed {
        if self.writer == Writer::RedisDump && !self.takes_row {
            let number = members.iter().find(|member| member.is("db"));
            sink.select(number.and_then(|member| std::str::from_utf8(member.text).ok()?.parse().ok()));
        }
        let key = bytes_of(members, (&self.key, &self.key_base64), self.writer == Writer::Etcd)?;
        let key = key.ok_or_else(|| missing(members, &self.key, "--key"))?;
        if self.takes_row {
            return Ok(Record {
                key,
                value: Content::String(scan::joined(members)?),
                lifetime: self.lifetime(members)?,
            });
        }
        let is_base64 = matches!(self.writer, Writer::Consul | Writer::Etcd);
        let value = match bytes_of(members, (&self.value, &self.value_base64), is_base64)? {
            Some(value) => Content::String(value),
            None if is_base64 => Content::String(Vec::new()),
            None => Content::Slice(
                collection::read(members)?.ok_or_else(|| missing(members, &self.value, "--value"))?,
            ),
        };
        let lifetime = self.lifetime(members)?;
        let read: &[&str] = if matches!(value, Content::Slice(_)) { &collection::FIELDS } else { &[] };
        for member in members.iter().filter(|member| !read.iter().any(|name| member.is(name))) {
            self.note_unused(member, sink);
        }
        Ok(Record { key, value, lifetime })
    }

    fn lifetime(&self, members: &[Member<'_>]) -> Result<Option<Lifetime>, String> {
        for field in LIFETIME_FIELDS.into_iter().filter(|field| field.0 != self.key && field.0 != self.value)
        {
            let Some(text) = find(members, field.0)?.map(scan::stored_form).transpose()?.flatten() else {
                continue;
            };
            // The TTL command of Redis gives 0 for a key that is about to expire, and -2 for one that has.
            if self.writer == Writer::RedisDump && matches!(text.as_slice(), b"0" | b"-2") {
                return Ok(Some(Lifetime::Until(WallMs(0))));
            }
            if let Some(lifetime) = Lifetime::parse(field, &text)? {
                return Ok(Some(lifetime));
            }
        }
        Ok(None)
    }

    /// Adds a note for the user if a member holds information that is not imported.
    fn note_unused(&self, member: &Member<'_>, sink: &mut Sink<'_>) {
        let is_zero = member.text == b"0";
        match self.writer {
            Writer::Any => {
                let read = [&self.key, &self.value, &self.key_base64, &self.value_base64].map(String::as_str);
                if !read.into_iter().chain(LIFETIME_FIELDS.map(|field| field.0)).any(|name| member.is(name)) {
                    sink.leave_out(&format!("the field {} was left out", quoted(&member.name)));
                }
            }
            Writer::RedisDump if member.is("type") && member.text != b"\"string\"" => {
                sink.note("a list, set or hash of Redis was stored as its JSON text");
            }
            Writer::Consul if member.is("flags") && !is_zero => {
                sink.leave_out("the flags of a key were left out");
            }
            Writer::Etcd if member.is("lease") && !is_zero => {
                sink.leave_out(
                    "a key had a lease, whose expiry is not in the file; it gets a TTL only from --ttl",
                );
            }
            Writer::RedisDump | Writer::Consul | Writer::Etcd => {}
        }
    }

    /// The text that follows the layout's name in the description of the file's format.
    pub(super) fn describe(&self) -> String {
        match self.writer {
            Writer::Any if self.takes_row => format!(", keys in \"{}\", whole objects as values", self.key),
            Writer::Any => format!(", keys in \"{}\", values in \"{}\"", self.key, self.value),
            Writer::RedisDump => " from redis-dump".to_owned(),
            Writer::Consul => " from Consul, values in base64".to_owned(),
            Writer::Etcd => " from etcd, keys and values in base64".to_owned(),
        }
    }
}

/// Converts an array element that is valid JSON but not an object. It must be a pair, `["key", value]`.
pub(super) fn pair(text: &[u8]) -> Parsed {
    let elements: Vec<&[u8]> = scan::elements(text).take(3).collect();
    let [key, value] = elements[..] else {
        return Err("neither an object nor a pair of key and value".to_owned());
    };
    let (key, value) =
        scan::stored_form(key)?.zip(scan::stored_form(value)?).ok_or("the key or value is null")?;
    Ok(Record::new(key, value))
}

/// The bytes of the field `name`, or the decoded bytes of the field `name_base64`. `None` if both are missing or null.
fn bytes_of(
    members: &[Member<'_>],
    (name, name_base64): (&str, &str),
    is_base64: bool,
) -> Result<Option<Vec<u8>>, String> {
    let (name, text, is_base64) = match (find(members, name)?, find(members, name_base64)?) {
        (Some(_), Some(_)) => return Err(format!("both \"{name}\" and \"{name_base64}\"")),
        (Some(text), None) => (name, text, is_base64),
        (None, Some(text)) => (name_base64, text, true),
        (None, None) => return Ok(None),
    };
    match scan::stored_form(text)? {
        Some(bytes) if is_base64 => {
            let decoded = std::str::from_utf8(&bytes).ok().and_then(from_base64);
            let advice = if name == name_base64 { "" } else { "; --format jsonl stores it as it is" };
            decoded.map(Some).ok_or_else(|| format!("\"{name}\" is not base64{advice}"))
        }
        bytes => Ok(bytes),
    }
}

fn missing(members: &[Member<'_>], name: &str, option: &str) -> String {
    if members.iter().any(|member| member.is(name)) {
        return format!("\"{name}\" is null");
    }
    format!(
        "no \"{name}\"; {option} names another field, and --format json-object takes one object's names as keys"
    )
}
