//! One YAML mapping. Nested mappings give dotted keys, scalars keep their text, and lists are stored as JSON text.
//!
//! Aliases are refused: a few lines of them can stand for gigabytes.

use super::input::too_deep;
use crate::files::record::{Record, Sink, refusal_at};
use gtstore_protocol::limits::KEY_BYTES_MAX;
use gtstore_protocol::limits::cli::SETTINGS_DEPTH_MAX;
use gtstore_protocol::text::quoted;
use serde_json::Value;
use std::io;
use std::str::Chars;
use yaml_rust2::parser::{Event, Parser, Tag};
use yaml_rust2::scanner::TScalarStyle;

/// What `!!` stands for.
const CORE_TAGS: &str = "tag:yaml.org,2002:";

struct Document<'a> {
    parser: Parser<Chars<'a>>,
    /// The line of the last event.
    line: u64,
    depth: usize,
    /// The text's last line, if it has no line end.
    open_line: &'a str,
    /// How many scalars are still to come. They are counted only if `open_line` is not empty.
    scalars_left: usize,
}

pub(super) fn read(text: &str, sink: &mut Sink<'_>) -> io::Result<()> {
    let open_line = text.rsplit('\n').next().unwrap_or_default();
    let scalars_left = if open_line.is_empty() { 0 } else { count_scalars(text) };
    let mut document =
        Document { parser: Parser::new_from_str(text), line: 1, depth: 0, open_line, scalars_left };
    let mut has_mapping = false;
    loop {
        match document.next_event()? {
            Event::StreamStart | Event::DocumentStart | Event::DocumentEnd => {}
            Event::StreamEnd => return Ok(()),
            Event::Scalar(text, style, ..) if is_null(&text, style) => {}
            Event::MappingStart(..) if !std::mem::replace(&mut has_mapping, true) => {
                document.flatten("", sink)?;
            }
            Event::MappingStart(..) => return Err(document.unsupported("a second document")),
            _ => return Err(document.unsupported("something other than a mapping at its top")),
        }
    }
}

fn is_null(text: &str, style: TScalarStyle) -> bool {
    style == TScalarStyle::Plain && matches!(text, "" | "~" | "null" | "Null" | "NULL")
}

fn count_scalars(text: &str) -> usize {
    let mut parser = Parser::new_from_str(text);
    let events = std::iter::from_fn(|| parser.next_token().ok()).map(|(event, _)| event);
    events
        .take_while(|event| *event != Event::StreamEnd)
        .filter(|event| matches!(event, Event::Scalar(..)))
        .count()
}

/// The name of a tag of the core schema. The bare `!` says only that a scalar is text.
fn core_name(tag: &Tag) -> Option<&str> {
    match (tag.handle.as_str(), tag.suffix.as_str()) {
        ("", "!") => Some("!"),
        (CORE_TAGS, name) => Some(name),
        ("", whole) => whole.strip_prefix(CORE_TAGS),
        (_, _) => None,
    }
}

/// The JSON text of a plain scalar that is a boolean or a number in the core schema (YAML 1.2, 10.3.2). JSON has no
/// infinity, and leading zeros would be lost, so those stay text.
fn typed(text: &str) -> Option<String> {
    if matches!(text, "true" | "True" | "TRUE" | "false" | "False" | "FALSE") {
        return Some(text.to_ascii_lowercase());
    }
    for (prefix, radix) in [("0x", 16), ("0o", 8)] {
        if let Some(digits) = text.strip_prefix(prefix).filter(|digits| !digits.starts_with('+')) {
            return u128::from_str_radix(digits, radix).ok().map(|number| number.to_string());
        }
    }
    text.parse::<f64>().ok().filter(|_| text.contains(|letter: char| letter.is_ascii_digit()))?;
    let (sign, number) = (if text.starts_with('-') { "-" } else { "" }, text.trim_start_matches(['+', '-']));
    let (digits, exponent) = number.split_at(number.find(['e', 'E']).unwrap_or(number.len()));
    let zero_if = |is_needed| if is_needed { "0" } else { "" };
    let (before, after) = (zero_if(digits.starts_with('.')), zero_if(digits.ends_with('.')));
    let is_padded = matches!(digits.as_bytes(), [b'0', b'0'..=b'9', ..]);
    (!is_padded).then(|| format!("{sign}{before}{digits}{after}{exponent}"))
}

impl Document<'_> {
    /// Reads the rest of a mapping into the sink.
    fn flatten(&mut self, prefix: &str, sink: &mut Sink<'_>) -> io::Result<()> {
        if prefix.len() > KEY_BYTES_MAX {
            return Err(refusal_at(self.line, "the name of a mapping is longer than a key may be"));
        }
        let mut is_empty = true;
        while let Some(name) = self.next_name()? {
            is_empty = false;
            let (key, line) = (format!("{prefix}{name}"), self.line);
            match self.next_event()? {
                Event::MappingStart(..) => self.flatten(&format!("{key}."), sink)?,
                Event::Scalar(text, style, ..) if is_null(&text, style) => {
                    sink.at_line(line, Err(format!("{} is null", quoted(key.as_bytes()))))?;
                }
                Event::Scalar(text, ..) => sink.at_line(line, Ok(Record::new(key, text)))?,
                first => sink.at_line(line, Ok(Record::new(key, self.json(first)?)))?,
            }
        }
        match prefix.strip_suffix('.').filter(|_| is_empty) {
            Some(key) => sink.at_line(self.line, Ok(Record::new(key, "{}"))),
            None => Ok(()),
        }
    }

    /// The JSON text of the node that begins with an event.
    fn json(&mut self, first: Event) -> io::Result<String> {
        let mut parts = Vec::new();
        match first {
            Event::Scalar(text, style, ..) if is_null(&text, style) => Ok("null".to_owned()),
            Event::Scalar(text, TScalarStyle::Plain, ..) if let Some(json) = typed(&text) => Ok(json),
            Event::Scalar(text, ..) => Ok(Value::from(text).to_string()),
            Event::SequenceStart(..) => loop {
                match self.next_event()? {
                    Event::SequenceEnd => return Ok(format!("[{}]", parts.join(","))),
                    item => parts.push(self.json(item)?),
                }
            },
            Event::MappingStart(..) => {
                while let Some(name) = self.next_name()? {
                    let value = self.next_event()?;
                    parts.push(format!("{}:{}", Value::from(name), self.json(value)?));
                }
                Ok(format!("{{{}}}", parts.join(",")))
            }
            _ => Err(self.unsupported("an alias")),
        }
    }

    /// The next name of a mapping; `None` at its end.
    fn next_name(&mut self) -> io::Result<Option<String>> {
        match self.next_event()? {
            Event::Scalar(name, TScalarStyle::Plain, ..) if name == "<<" => {
                Err(self.unsupported("a merge key"))
            }
            Event::Scalar(name, ..) => Ok(Some(name)),
            Event::MappingEnd => Ok(None),
            _ => Err(self.unsupported("a name that is not text")),
        }
    }

    fn next_event(&mut self) -> io::Result<Event> {
        let (mut event, marker) = self.parser.next_token().map_err(|error| {
            refusal_at(error.marker().line() as u64, format!("not YAML: {}", error.info()))
        })?;
        self.line = marker.line() as u64;
        self.resolve_tag(&mut event)?;
        self.end_last_block(&mut event);
        self.depth += usize::from(matches!(event, Event::MappingStart(..) | Event::SequenceStart(..)));
        self.depth =
            self.depth.saturating_sub(matches!(event, Event::MappingEnd | Event::SequenceEnd).into());
        if self.depth > SETTINGS_DEPTH_MAX {
            return Err(too_deep(self.line));
        }
        Ok(event)
    }

    /// Replaces a scalar's core tag with the style that has the same meaning. Other tags, such as `!!binary` or
    /// `!Join`, are refused, because they mean that the text is not the value itself.
    fn resolve_tag(&self, event: &mut Event) -> io::Result<()> {
        let is_known = match event {
            Event::Scalar(_, style, _, Some(tag)) => {
                let meant = match core_name(tag) {
                    Some("str" | "!") if *style == TScalarStyle::Plain => Some(TScalarStyle::DoubleQuoted),
                    Some("str" | "!") => Some(*style),
                    Some("int" | "float" | "bool" | "null") => Some(TScalarStyle::Plain),
                    Some(_) | None => None,
                };
                meant.map(|meant| *style = meant).is_some()
            }
            Event::SequenceStart(_, Some(tag)) => matches!(core_name(tag), Some("seq" | "!")),
            Event::MappingStart(_, Some(tag)) => matches!(core_name(tag), Some("map" | "!")),
            _ => true,
        };
        if is_known { Ok(()) } else { Err(self.unsupported("a tag")) }
    }

    /// Removes the line feed that the parser adds to a block scalar at the end of a file that has no final line feed
    /// (YAML 1.2, 8.1.1.2).
    fn end_last_block(&mut self, event: &mut Event) {
        let Event::Scalar(text, style, ..) = event else { return };
        let is_last = self.scalars_left == 1;
        self.scalars_left = self.scalars_left.saturating_sub(1);
        let last_line = self.open_line.trim_start();
        if is_last
            && matches!(style, TScalarStyle::Literal | TScalarStyle::Folded)
            && !last_line.is_empty()
            && text.strip_suffix('\n').is_some_and(|rest| rest.ends_with(last_line))
        {
            text.pop();
        }
    }

    fn unsupported(&self, what: &str) -> io::Error {
        refusal_at(self.line, format!("the YAML has {what}; convert it: yq -o json FILE | gtstore import -"))
    }
}
