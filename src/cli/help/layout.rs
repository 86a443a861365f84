//! The structure of a help text, and its layout for a terminal's width.
//!
//! A help text is written as plain text, at any width. The shape of each line decides which kind of block it is:
//!
//! | shape | block |
//! |---|---|
//! | before the first empty line, if the text begins with `gtstore` | synopsis, kept as it is |
//! | not indented | prose, joined with the next line unless it ends with `.` or `:` |
//! | one such line without punctuation at its end, above an indented one | heading |
//! | indented, with one gap of two or more blanks | item: a term and its description |
//! | indented further than the line above | more of that description |
//! | indented otherwise | example, kept as it is |

use crate::screen::{COLUMNS_USUAL, Screen, Style, wrap};

/// The widest that help is printed. Longer lines are hard to read, however wide the terminal is.
const COLUMNS_MAX: usize = 100;
/// The fewest columns that a description needs beside its term. With fewer, it begins on the line below.
const DESCRIPTION_MIN: usize = 24;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Block<'a> {
    Synopsis(&'a str),
    Empty,
    Heading(&'a str),
    Prose(String),
    Example(&'a str),
    /// A term and its description. `term` includes its indentation, and the description begins at `column`.
    Item {
        term: &'a str,
        column: usize,
        text: String,
    },
}

pub(super) fn blocks(text: &str) -> Vec<Block<'_>> {
    let indent_of = |line: &str| line.len() - line.trim_start().len();
    let is_closed = |prose: &str| prose.ends_with(['.', ':']);
    let (mut blocks, mut lines) = (Vec::new(), text.lines().peekable());
    while let Some(line) = lines.next_if(|line| text.starts_with("gtstore") && !line.is_empty()) {
        blocks.push(Block::Synopsis(line));
    }
    while let Some(line) = lines.next() {
        let (indent, words) = (indent_of(line), line.trim_start());
        let is_below = |above: &str| indent > indent_of(above) + 2;
        let block = match blocks.last_mut() {
            _ if line.is_empty() => Block::Empty,
            Some(Block::Prose(text)) if indent == 0 && !is_closed(text) => {
                *text += &format!(" {words}");
                continue;
            }
            Some(Block::Item { term, text, .. }) if is_below(term) => {
                *text += &format!(" {words}");
                continue;
            }
            Some(&mut Block::Example(term)) if is_below(term) && !term.contains("gtstore ") => {
                blocks.pop();
                Block::Item { term, column: indent, text: words.to_owned() }
            }
            _ if indent > 0 => item(line, indent).unwrap_or(Block::Example(line)),
            _ if !is_closed(line) && lines.peek().is_some_and(|next| indent_of(next) > 0) => {
                Block::Heading(line)
            }
            _ => Block::Prose(line.to_owned()),
        };
        blocks.push(block);
    }
    blocks
}

fn item(line: &str, indent: usize) -> Option<Block<'_>> {
    let (term, rest) = line.split_at(indent + line[indent..].find("  ")?);
    let text = rest.trim_start();
    (!text.contains("  ")).then(|| Block::Item {
        term,
        column: line.len() - text.len(),
        text: text.to_owned(),
    })
}

/// A text as it is printed on `screen`.
pub(super) fn render(screen: Screen, text: &str) -> String {
    let columns = screen.columns.unwrap_or(COLUMNS_USUAL).min(COLUMNS_MAX);
    let lines = |block| match block {
        Block::Empty => String::new(),
        Block::Synopsis(line) => screen.paint(Style::Heading, line),
        Block::Heading(line) => screen.paint(Style::Heading, &wrap(line, 0, columns)),
        Block::Example(line) => line.to_owned(),
        Block::Prose(text) => wrap(&text, 0, columns),
        Block::Item { term, column, text }
            if term.len() + 2 <= column && column + DESCRIPTION_MIN <= columns =>
        {
            wrap(&format!("{term:column$}{text}"), column, columns)
        }
        Block::Item { term, column, text } => {
            let column = if column + DESCRIPTION_MIN <= columns { column } else { 6 };
            format!("{term}\n{}", wrap(&format!("{:column$}{text}", ""), column, columns))
        }
    };
    blocks(text).into_iter().map(|block| lines(block) + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prose_and_descriptions_follow_the_width_and_examples_do_not() {
        let text = "gtstore x\n\nOne sentence that is written\non two lines.\nAnother.\n  \
                    --a   what this option\n        does, and why\n  gtstore x --a --and --a-long-example\n";
        assert_eq!(
            render(Screen::terminal(32, |_| None), text),
            "gtstore x\n\nOne sentence that is written on\ntwo lines.\nAnother.\n  \
             --a   what this option does,\n        and why\n  gtstore x --a --and --a-long-example\n"
        );
    }
}
