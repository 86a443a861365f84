//! Parses TOML of limited depth, for the configuration and for imports.
//!
//! The `toml` crate limits the depth of nested values and the parts of a dotted key separately. The two limits
//! multiply, and even dropping the parsed tree recurses, which could overflow the stack. The total depth is therefore
//! measured first, on the events of the same parser.

use ::toml::de::DeTable;
use gtstore_protocol::limits::cli::SETTINGS_DEPTH_MAX;
use toml_parser::Source;
use toml_parser::parser::{Event, EventKind, RecursionGuard, parse_document};

/// Why a text is refused.
pub struct Fault {
    /// The line number, starting at 1.
    pub line: u64,
    pub cause: Cause,
}

/// What is wrong on the line of a [`Fault`].
pub enum Cause {
    /// The line is nested more than [`SETTINGS_DEPTH_MAX`] levels deep.
    TooDeep,
    /// The parser's message.
    Syntax(String),
}

/// The top-level table of a text.
pub fn parse(text: &str) -> Result<DeTable<'_>, Fault> {
    if let Some(at) = too_deep_at(text) {
        return Err(Fault { line: line_at(text, at), cause: Cause::TooDeep });
    }
    DeTable::parse(text).map(|table| table.into_inner()).map_err(|error| Fault {
        line: line_at(text, error.span().map_or(0, |span| span.start)),
        cause: Cause::Syntax(error.message().to_owned()),
    })
}

/// The number of the line that has this offset.
pub(crate) fn line_at(text: &str, at: usize) -> u64 {
    1 + text.bytes().take(at).filter(|&byte| byte == b'\n').count() as u64
}

/// The offset of the first name or bracket that is nested too deep.
fn too_deep_at(text: &str) -> Option<usize> {
    // The depth of the current table or array, the depths of those around it, and the parts of the current name.
    let (mut depth, mut outer, mut parts) = (0, Vec::new(), 0);
    let mut found = None;
    let mut measure = |event: Event| {
        match event.kind() {
            EventKind::SimpleKey => parts += 1,
            EventKind::Scalar => parts = 0,
            EventKind::StdTableOpen | EventKind::ArrayTableOpen => (depth, parts) = (0, 0),
            EventKind::StdTableClose | EventKind::ArrayTableClose => depth = std::mem::take(&mut parts),
            EventKind::InlineTableOpen | EventKind::ArrayOpen => {
                outer.push(depth);
                depth += std::mem::take(&mut parts).max(1);
            }
            EventKind::InlineTableClose | EventKind::ArrayClose => {
                (depth, parts) = (outer.pop().unwrap_or(0), 0);
            }
            _ => {}
        }
        if depth + parts > SETTINGS_DEPTH_MAX {
            found.get_or_insert(event.span().start());
        }
    };
    let tokens = Source::new(text).lex().into_vec();
    parse_document(&tokens, &mut RecursionGuard::new(&mut measure, SETTINGS_DEPTH_MAX as u32), &mut ());
    found
}
