//! Splits typed text into words as sh does: blanks, single and double quotes, backslashes (POSIX, XCU 2.2). Nothing
//! is expanded. Used by the interactive shell and by the syntax of transactions.

use crate::limits::SCRIPT_WORDS_MAX;
use std::iter::Peekable;
use std::str::CharIndices;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Word<'a> {
    /// The word without its quotes and backslashes.
    pub(super) text: String,
    /// The word as it was typed.
    pub(super) typed: &'a str,
    /// The byte offset of the word in the text.
    pub(super) start: usize,
}

pub(super) fn of_line(line: &str) -> Result<Vec<Word<'_>>, String> {
    split(line, false)
}

/// The words of a script. Each `;` and line feed is a word of its own, and `#` before a word begins a comment.
pub(super) fn of_script(script: &str) -> Result<Vec<Word<'_>>, String> {
    split(script, true)
}

/// Refuses a text with more words than any command takes.
pub(super) fn check_count(words: usize) -> Result<(), String> {
    if words > SCRIPT_WORDS_MAX {
        return Err(format!("the text is over the limit of {SCRIPT_WORDS_MAX} words"));
    }
    Ok(())
}

fn split(all: &str, is_script: bool) -> Result<Vec<Word<'_>>, String> {
    let is_blank = |letter| matches!(letter, ' ' | '\t') || is_script && letter == '\r';
    let is_separator = |letter| is_script && matches!(letter, ';' | '\n');
    let (mut words, mut letters) = (Vec::new(), all.char_indices().peekable());
    while let Some(&(start, first)) = letters.peek() {
        let mut text = String::new();
        if all[start..].starts_with("\\\n") {
            letters.nth(1);
            continue;
        } else if is_blank(first) {
            letters.next();
            continue;
        } else if is_script && first == '#' {
            while letters.next_if(|&(_, letter)| letter != '\n').is_some() {}
            continue;
        } else if is_separator(first) {
            text.extend(letters.next().map(|(_, separator)| separator));
        } else {
            while let Some((_, letter)) = letters.next_if(|&(_, next)| !is_blank(next) && !is_separator(next))
            {
                match letter {
                    '\'' | '"' => read_quoted(&mut letters, letter, &mut text)?,
                    '\\' => match letters.next().ok_or("nothing after the last backslash")?.1 {
                        '\n' => {}
                        escaped => text.push(escaped),
                    },
                    other => text.push(other),
                }
            }
        }
        let end = letters.peek().map_or(all.len(), |&(end, _)| end);
        words.push(Word { text, typed: &all[start..end], start });
        check_count(words.len())?;
    }
    Ok(words)
}

/// Appends to `text` what stands before the closing quote.
fn read_quoted(
    letters: &mut Peekable<CharIndices<'_>>,
    quote: char,
    text: &mut String,
) -> Result<(), String> {
    let mut next = || letters.next().map(|(_, letter)| letter).ok_or_else(|| format!("no closing {quote}"));
    loop {
        match next()? {
            end if end == quote => return Ok(()),
            '\\' if quote == '"' => match next()? {
                escaped @ ('"' | '\\' | '$' | '`') => text.push(escaped),
                '\n' => {}
                other => text.extend(['\\', other]),
            },
            other => text.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(words: Result<Vec<Word<'_>>, String>) -> Vec<String> {
        words.unwrap().into_iter().map(|word| word.text).collect()
    }

    #[test]
    fn lines_are_split_as_sh_does() {
        let split = |line| texts(of_line(line));
        assert_eq!(split("put k 'a b' \"c \\\" d\" e\\ f"), ["put", "k", "a b", "c \" d", "e f"]);
        assert_eq!(split(r#""\$5 \` \n" '\$' \$"#), ["$5 ` \\n", "\\$", "$"]);
        assert_eq!(split("a\\\nb \\\n \"c\\\nd\""), ["ab", "cd"]);
        assert_eq!(split("put k ''"), ["put", "k", ""]);
        assert_eq!(split("put k;1 #é"), ["put", "k;1", "#é"]);
        assert_eq!(split("  "), Vec::<String>::new());
        assert!(of_line("put 'k").is_err() && of_line("put k\\").is_err());
    }

    #[test]
    fn a_script_has_separators_and_comments_outside_quotes() {
        let script = "a;b#1 ';\n#' # it's over\r\nc\r\n";
        assert_eq!(texts(of_script(script)), ["a", ";", "b#1", ";\n#", "\n", "c", "\n"]);
    }
}
