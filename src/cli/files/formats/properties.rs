//! Java's `.properties`, by the rules of `java.util.Properties.load`.

use crate::files::record::{Record, Sink, refusal_at};
use std::io;

const SPACES: [char; 3] = [' ', '\t', '\x0c'];

pub(super) fn read(text: &str, sink: &mut Sink<'_>) -> io::Result<()> {
    let mut lines = (1..).zip(text.lines().map(|line| line.trim_start_matches(SPACES)));
    while let Some((number, mut line)) = lines.next() {
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        // An odd number of backslashes continues the line.
        let mut whole = String::new();
        while (line.len() - line.trim_end_matches('\\').len()) % 2 == 1 {
            whole += &line[..line.len() - 1];
            line = lines.next().map_or("", |(_, line)| line);
        }
        whole += line;
        let (name, rest) = whole.split_at(name_bytes(&whole));
        let rest = rest.trim_start_matches(SPACES);
        let value = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(SPACES);
        let (name, value) = unescaped(name)
            .zip(unescaped(value))
            .ok_or_else(|| refusal_at(number, "a \\u escape is malformed"))?;
        sink.at_line(number, Ok(Record::new(name, value)))?;
    }
    Ok(())
}

/// The length in bytes of the name that begins a line. The name ends at the first separator that is not escaped.
fn name_bytes(line: &str) -> usize {
    let mut is_escaped = false;
    let is_end = |letter: char| {
        let was_escaped = is_escaped;
        is_escaped = !was_escaped && letter == '\\';
        !was_escaped && (letter == '=' || letter == ':' || SPACES.contains(&letter))
    };
    line.find(is_end).unwrap_or(line.len())
}

fn unescaped(text: &str) -> Option<String> {
    // Escapes give UTF-16 units, of which a character may take two.
    let (mut units, mut letters) = (Vec::new(), text.chars());
    while let Some(letter) = letters.next() {
        let letter = match (letter == '\\').then(|| letters.next()).flatten() {
            None => letter,
            Some('t') => '\t',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('f') => '\x0c',
            Some('u') => {
                let (digits, rest) = letters.as_str().split_at_checked(4)?;
                units.push(u16::from_str_radix(digits, 16).ok()?);
                letters = rest.chars();
                continue;
            }
            Some(other) => other,
        };
        units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}
