//! Reads JSON in five layouts: an object per line, a sequence of objects, an array, one object of keys, and the output
//! of etcd.
//!
//! `scan` cuts a document into records, so that no layout is held in memory. `fields` reads one record, and
//! `collection` one that holds a collection of Redis.

pub(in crate::files) mod collection;
mod fields;
mod scan;

use super::input::{Input, Sample};
use crate::files::record::{Record, Sink, listed, refusal, refusal_at};
use crate::limits::IMPORT_RECORD_BYTES_MAX;
use crate::options::{Choices, FileFormat};
use fields::{Fields, Writer};
use gtstore_protocol::text::quoted;
use scan::Member;
use std::io;

/// A single object with more members than this is a map of keys, even if one of them is called "key".
const RECORD_FIELDS_MAX: usize = 64;

/// How a JSON file is read.
pub(crate) struct Json {
    layout: Layout,
    fields: Fields,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Layout {
    /// One object per line. A malformed line does not affect the others.
    Lines,
    /// Objects of several lines each, as jq prints them.
    Sequence,
    Array,
    /// One object, whose names are the keys.
    Map,
    /// One object with the records in its array "kvs".
    Etcd,
}

/// Whether a text begins like JSON. A tab-separated key may begin with a brace (`{tag}key`) or be JSON itself, and
/// the sections of settings begin with a bracket.
pub(crate) fn is_json(sample: &Sample<'_>) -> bool {
    let first_line = sample.lines().next().unwrap_or_default().trim_ascii_start();
    let key = first_line.iter().position(|&byte| byte == b'\t').map(|tab| &first_line[..tab]);
    if key.is_some_and(|key| scan::is_valid(key) && !scan::is_valid(first_line)) {
        return false;
    }
    let mut tokens = sample.text.iter().filter(|byte| !byte.is_ascii_whitespace());
    match (tokens.next(), tokens.next(), tokens.next()) {
        (Some(b'{'), None | Some(b'"' | b'}' | b'\'' | b'/'), _) => true,
        (Some(b'['), None | Some(b'{' | b'"' | b']' | b'/'), _) | (Some(b'['), Some(b'['), Some(b'"')) => {
            true
        }
        (Some(b'{'), ..) => key.is_none() && (first_line.ends_with(b"}") || first_line == b"{"),
        (Some(b'['), ..) => key.is_none() && (first_line.contains(&b',') || first_line == b"["),
        _ => false,
    }
}

/// How to read the JSON that begins with `sample`.
pub(crate) fn plan(sample: &Sample<'_>, choices: &Choices) -> io::Result<Json> {
    let fields = Fields::new(choices);
    let text = sample.text.trim_ascii_start();
    let with = |layout, first: &[Member<'_>]| {
        Ok(Json { layout, fields: fields.clone().written_like(first, choices) })
    };
    if choices.format == Some(FileFormat::JsonObject) {
        return with(Layout::Map, &[]);
    }
    let element = text.strip_prefix(b"[");
    let (first, rest) = scan::members(element.unwrap_or(text));
    if sample.may_grow && rest.is_none() {
        return Err(refusal("its first object is not complete"));
    }
    if element.is_some() {
        let is_keyless = rest.is_some() && !fields.has_key(&first) && !fields.is_mentioned(text);
        return if is_keyless { Err(no_key(&first, &fields)) } else { with(Layout::Array, &first) };
    }
    let is_one_of_several = rest.is_some_and(|rest| !rest.trim_ascii().is_empty());
    let is_record = fields.has_key(&first) && (is_one_of_several || first.len() <= RECORD_FIELDS_MAX);
    // The file has one object per line if any line is a whole record. Later lines are tried too, because the first may
    // be malformed. Indented lines are skipped, since they are nested in a larger document.
    let lines = sample
        .lines()
        .enumerate()
        .filter(|(at, line)| if *at == 0 { is_record } else { line.starts_with(b"{") });
    let mut records = lines.filter_map(|(_, line)| scan::object(line).ok());
    if let Some(record) = records.find(|members| fields.has_key(members)) {
        return with(Layout::Lines, &record);
    }
    match choices.format {
        _ if is_record && rest.is_some() => with(Layout::Sequence, &first),
        _ if is_record && sample.lines().next().is_some_and(|line| line.trim_ascii() == b"{") => {
            with(Layout::Sequence, &first)
        }
        Some(FileFormat::JsonLines) => with(Layout::Lines, &[]),
        _ if is_record => with(Layout::Lines, &first),
        _ if rest.is_some_and(|rest| rest.trim_ascii_start().starts_with(b"{")) => {
            Err(no_key(&first, &fields))
        }
        _ if is_etcd(&first) => Ok(Json { layout: Layout::Etcd, fields: fields.written_by(Writer::Etcd) }),
        _ => match first.iter().find(|member| holds_records(member, &fields)) {
            Some(member) => Err(refusal(format!(
                "its records are inside the member {}: take them out, as with jq '.NAME' FILE | gtstore import -. \
                 --format json-object stores each member as one key",
                quoted(&member.name)
            ))),
            None => with(Layout::Map, &[]),
        },
    }
}

fn no_key(first: &[Member<'_>], fields: &Fields) -> io::Error {
    refusal(format!(
        "its JSON objects have no \"{}\", but {}: choose two fields with --key and --value",
        fields.key,
        listed(first.iter().map(|member| &member.name))
    ))
}

fn is_etcd(top: &[Member<'_>]) -> bool {
    let has_cluster_id =
        |header: &Member<'_>| scan::members(header.text).0.iter().any(|member| member.is("cluster_id"));
    top.iter().any(|member| member.is("header") && has_cluster_id(member))
}

fn holds_records(member: &Member<'_>, fields: &Fields) -> bool {
    let first = member.text.strip_prefix(b"[").map(|elements| scan::members(elements).0).unwrap_or_default();
    fields.has_key(&first) && first.iter().any(|member| member.is(&fields.value))
}

impl Json {
    /// Whether `--key` and `--value` apply.
    pub(crate) fn has_fields(&self) -> bool {
        self.layout != Layout::Map
    }

    pub(super) fn read(&self, input: &mut Input, sink: &mut Sink<'_>) -> io::Result<()> {
        input.skip_byte_order_mark()?;
        let mut text = Vec::new();
        match self.layout {
            Layout::Lines => {
                while let Some(line) = input.read_line_within(&mut text, IMPORT_RECORD_BYTES_MAX)? {
                    if !matches!(text.trim_ascii(), [] | [0x1a]) {
                        input.end_gap();
                        let parsed =
                            scan::object(&text).and_then(|members| self.fields.record(&members, sink));
                        sink.at_line(line, parsed)?;
                    }
                }
            }
            Layout::Sequence => {
                while scan::next_token(input)?.is_some() {
                    self.read_record(input, sink)?;
                }
            }
            Layout::Array => {
                // The file may be several arrays, such as the concatenated pages of an API's response.
                while scan::next_token(input)?.is_some() {
                    scan::each_element(input, |input| self.read_record(input, sink))?;
                }
            }
            Layout::Map => scan::each_member(input, |input, name| {
                let line = scan::read_value(input, &mut text)?;
                match scan::stored_form(&text).map_err(|why| refusal_at(line, why))? {
                    Some(value) => sink.push(Ok(Record::new(name, value))),
                    None => sink.push(Err(format!("{} is null", quoted(&name)))),
                }
            })?,
            Layout::Etcd => scan::each_member(input, |input, name| {
                if name == b"kvs" {
                    return scan::each_element(input, |input| self.read_record(input, sink));
                }
                scan::read_value(input, &mut text)?;
                if name == b"more" && text == b"true" {
                    sink.miss_keys("etcd has more keys than are in this file; ask it without --limit");
                }
                Ok(())
            })?,
        }
        match scan::next_token(input)? {
            Some(_) => Err(input.refusal("more follows the end of the JSON object")),
            None => Ok(()),
        }
    }

    /// Reads one record of a document. Malformed JSON refuses the whole document.
    fn read_record(&self, input: &mut Input, sink: &mut Sink<'_>) -> io::Result<()> {
        let mut text = Vec::new();
        let line = scan::read_value(input, &mut text)?;
        let parsed = match scan::object(&text) {
            Ok(members) => self.fields.record(&members, sink),
            Err(_) if scan::is_valid(&text) => fields::pair(&text),
            Err(why) => return Err(refusal_at(line, why)),
        };
        sink.push(parsed)
    }

    pub(super) fn describe(&self) -> String {
        let layout = match self.layout {
            Layout::Lines => "JSON Lines",
            Layout::Sequence => "JSON objects in a row",
            Layout::Array => "a JSON array",
            Layout::Map => return "one JSON object whose names are the keys".to_owned(),
            Layout::Etcd => "JSON",
        };
        format!("{layout}{}", self.fields.describe())
    }
}
