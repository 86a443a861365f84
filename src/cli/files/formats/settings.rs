//! Settings files: tells their languages apart, and reads one whole. A syntax error refuses the file.
//!
//! Sections and nested tables give dotted keys, such as `database.port`. Lists are stored as JSON text.

use super::input::{Input, Sample};
use super::{env, ini, properties, toml, yaml};
use crate::files::record::{Sink, refusal, refusal_at};
use crate::limits::IMPORT_SETTINGS_BYTES_MAX;
use crate::options::Syntax;
use std::io;

/// What a line outside any value looks like.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Shape {
    /// `[name]`
    Section,
    /// `NAME=value`
    Variable,
    /// `name = value`, or `name=value` with a name that is not valid for an environment variable.
    Assignment,
    /// `name: value`, `name:` or `---`
    Mapping,
    Other,
}

fn shape_of(line: &[u8]) -> Shape {
    let line = line.trim_ascii();
    let line = line.strip_prefix(b"export ").unwrap_or(line);
    let is_name = |byte: &&u8| byte.is_ascii_alphanumeric() || !byte.is_ascii() || b"_-./\"' ".contains(byte);
    let (name, rest) = line.split_at(line.iter().take_while(is_name).count());
    match (name, rest) {
        ([], [b'[', .., b']']) => Shape::Section,
        ([], [b'[', ..]) if has_comment_after_section(rest) => Shape::Section,
        (b"---", []) | ([_, ..], [b':'] | [b':', b' ', ..]) => Shape::Mapping,
        ([_, ..], [b'=', ..]) if name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_') => {
            Shape::Variable
        }
        ([_, ..], [b'=', ..]) => Shape::Assignment,
        (_, _) => Shape::Other,
    }
}

fn has_comment_after_section(line: &[u8]) -> bool {
    let after = line.splitn(2, |&byte| byte == b']').nth(1);
    matches!(after, Some(after @ [b' ', ..]) if matches!(after.trim_ascii(), [b';' | b'#', ..]))
}

/// The lines that are neither comments nor indented.
fn outer_lines<'a>(sample: &Sample<'a>) -> impl Iterator<Item = &'a [u8]> + use<'a> {
    sample.lines().filter(|line| !matches!(line, [b'#' | b';' | b'!' | b' ' | b'\t', ..]))
}

/// Whether the sample's first line fits `syntax`, which the file's name suggests.
pub(crate) fn begins_like(sample: &Sample<'_>, syntax: Syntax) -> bool {
    let Some(first) = outer_lines(sample).next() else { return true };
    match (syntax, shape_of(first)) {
        // These languages allow nearly any line, so only a tab-separated line rules them out.
        (Syntax::Properties | Syntax::Yaml, _) => !first.contains(&b'\t') || first.contains(&b'='),
        (Syntax::Env | Syntax::Ini | Syntax::Toml, Shape::Variable | Shape::Assignment) => true,
        (Syntax::Ini | Syntax::Toml, Shape::Section) => true,
        (Syntax::Env | Syntax::Ini | Syntax::Toml, _) => false,
    }
}

/// The language of a text, if most of its lines are settings.
pub(crate) fn guess(sample: &Sample<'_>) -> Option<Syntax> {
    let shapes: Vec<Shape> = outer_lines(sample).map(shape_of).collect();
    let count = |wanted: Shape| shapes.iter().filter(|&&shape| shape == wanted).count();
    let is_toml = || std::str::from_utf8(sample.text).is_ok_and(toml::is_valid);
    let items = outer_lines(sample).filter(|line| line.starts_with(b"- ")).count();
    match *shapes.first()? {
        Shape::Other => None,
        Shape::Mapping => (count(Shape::Mapping) + items == shapes.len()).then_some(Syntax::Yaml),
        Shape::Variable if count(Shape::Section) + count(Shape::Assignment) == 0 => {
            (count(Shape::Variable) * 2 >= shapes.len()).then_some(Syntax::Env)
        }
        Shape::Section | Shape::Variable | Shape::Assignment if is_toml() => Some(Syntax::Toml),
        Shape::Section | Shape::Variable | Shape::Assignment => {
            (count(Shape::Other) * 2 < shapes.len()).then_some(Syntax::Ini)
        }
    }
}

pub(super) fn read(syntax: Syntax, input: &mut Input, sink: &mut Sink<'_>) -> io::Result<()> {
    let (mut text, mut line) = (String::new(), Vec::new());
    while let Some(number) = input.read_line(&mut line)? {
        // No settings language allows NUL bytes, and the YAML parser would take one for the end of the text.
        if line.contains(&0) {
            return Err(refusal_at(
                number,
                "it has a NUL byte, which settings never have: the file may be damaged",
            ));
        }
        if text.len() + line.len() > IMPORT_SETTINGS_BYTES_MAX {
            return Err(refusal(format!(
                "a settings file may have at most {IMPORT_SETTINGS_BYTES_MAX} bytes; lines of KEY=VALUE can be read as \
                 a table of any length, with --separator ="
            )));
        }
        text += std::str::from_utf8(&line)
            .map_err(|_| refusal("settings must be text; name their --encoding"))?;
        text.extend((input.line > number).then_some('\n'));
    }
    match syntax {
        Syntax::Env => env::read(&text, sink),
        Syntax::Ini => ini::read(&text, sink),
        Syntax::Properties => properties::read(&text, sink),
        Syntax::Toml => toml::read(&text, sink),
        Syntax::Yaml => yaml::read(&text, sink),
    }
}

pub(super) fn describe(syntax: Syntax) -> &'static str {
    match syntax {
        Syntax::Env => "environment variables (.env)",
        Syntax::Ini => "INI settings",
        Syntax::Properties => "Java properties",
        Syntax::Toml => "TOML settings",
        Syntax::Yaml => "YAML settings",
    }
}
