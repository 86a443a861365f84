//! One YAML mapping. Nested mappings give dotted keys, scalars keep their text, and lists are stored as JSON text.
//!
//! Aliases are refused: a few lines of them can stand for gigabytes.

use crate::cli::files::record::{Record, Sink, refusal_at};
use crate::limits::KEY_BYTES_MAX;
use crate::limits::cli::IMPORT_DEPTH_MAX;
use crate::text::quoted;
use serde_json::{Number, Value};
use std::io;
use std::str::Chars;
use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::TScalarStyle;

struct Document<'a> {
    parser: Parser<Chars<'a>>,
    /// The line of the last event.
    line: u64,
    depth: usize,
}

pub(super) fn read(text: &str, sink: &mut Sink<'_>) -> io::Result<()> {
    let mut document = Document { parser: Parser::new_from_str(text), line: 1, depth: 0 };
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
            Event::Scalar(text, TScalarStyle::Plain, ..)
                if text == "true" || text == "false" || text.parse::<Number>().is_ok() =>
            {
                Ok(text)
            }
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
        let (event, marker) = self.parser.next_token().map_err(|error| {
            refusal_at(error.marker().line() as u64, format!("not YAML: {}", error.info()))
        })?;
        self.line = marker.line() as u64;
        // Other tags, such as `!!binary`, say that the text is not the value.
        if let Event::Scalar(.., Some(tag)) = &event
            && !matches!(tag.suffix.as_str(), "str" | "int" | "float" | "bool")
        {
            return Err(self.unsupported("a tag"));
        }
        self.depth += usize::from(matches!(event, Event::MappingStart(..) | Event::SequenceStart(..)));
        self.depth =
            self.depth.saturating_sub(matches!(event, Event::MappingEnd | Event::SequenceEnd).into());
        if self.depth > IMPORT_DEPTH_MAX {
            return Err(refusal_at(self.line, format!("it is nested more than {IMPORT_DEPTH_MAX} deep")));
        }
        Ok(event)
    }

    fn unsupported(&self, what: &str) -> io::Error {
        refusal_at(self.line, format!("the YAML has {what}; convert it: yq -o json FILE | gtstore import -"))
    }
}
