//! What an output stream can show: its width, colours, cursor movement and non-ASCII letters.
//!
//! A pipe or file has no width and gets no escape sequences, so that output for programs never depends on the
//! terminal.

use std::io::{self, Write};
use std::os::fd::AsFd;

/// The width that is assumed for a terminal that does not report its own.
pub(crate) const COLUMNS_USUAL: usize = 80;
/// Moves the cursor home and clears a screen that [redraws](Screen::redraws).
pub(crate) const CLEAR: &str = "\x1b[H\x1b[2J";
/// The smallest width that output is fitted to, even on a narrower terminal.
const COLUMNS_MIN: usize = 30;

/// The abilities of a stream. The default is a pipe.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Screen {
    /// `None` if the stream is no terminal.
    pub(crate) columns: Option<usize>,
    /// Whether the terminal obeys escape sequences that move the cursor and erase.
    pub(crate) redraws: bool,
    has_colours: bool,
    /// Whether it is a terminal that may not show UTF-8.
    pub(crate) is_ascii: bool,
}

/// A text style. The value is its SGR parameter in ECMA-48.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Style {
    Heading = 1,
    Bad = 31,
    Good = 32,
    Warning = 33,
}

impl Screen {
    pub(crate) fn stdout() -> Self {
        Self::of(io::stdout())
    }

    pub(crate) fn stderr() -> Self {
        Self::of(io::stderr())
    }

    /// Detects the abilities of a stream. Unit tests always get those of a pipe, wherever they run.
    fn of(stream: impl AsFd) -> Self {
        match rustix::termios::tcgetwinsize(stream) {
            Ok(size) if !cfg!(test) => Self::terminal(size.ws_col.into(), variable),
            Ok(_) | Err(_) => Self::default(),
        }
    }

    /// The abilities of a terminal that reports `columns` as its width, or 0 if it reports none. `variable` looks up
    /// environment variables.
    pub(crate) fn terminal(columns: usize, variable: impl Fn(&str) -> Option<String>) -> Self {
        let told = Some(columns).filter(|&columns| columns > 0).or_else(|| variable("COLUMNS")?.parse().ok());
        let redraws = !is_dumb(variable("TERM").as_deref());
        let locale = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().find_map(&variable).unwrap_or_default();
        Self {
            columns: Some(told.unwrap_or(COLUMNS_USUAL).max(COLUMNS_MIN)),
            redraws,
            has_colours: redraws && variable("NO_COLOR").is_none(),
            is_ascii: !redraws || !locale.to_ascii_lowercase().replace('-', "").contains("utf8"),
        }
    }

    pub(crate) fn paint(self, style: Style, text: &str) -> String {
        if self.has_colours { format!("\x1b[{}m{text}\x1b[0m", style as u8) } else { text.to_owned() }
    }

    /// Breaks the lines that are too wide between words. The rest of a line keeps its indentation.
    pub(crate) fn wrap(self, text: &str) -> String {
        let Some(columns) = self.columns else { return text.to_owned() };
        let fit = |line: &str| {
            let indent = line.len() - line.trim_start_matches(' ').len();
            // Indented lines are items of a list, so their continuations hang.
            wrap(line, if indent == 0 { 0 } else { indent + 2 }, columns)
        };
        text.split('\n').map(fit).collect::<Vec<_>>().join("\n")
    }
}

/// An environment variable, unless it is empty.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Whether the terminal supports no escape sequences. These are the names for which `rustyline` turns line editing off.
fn is_dumb(term: Option<&str>) -> bool {
    matches!(term, None | Some("dumb" | "emacs" | "cons25"))
}

/// Whether the terminal on standard input is one for which lines can be edited.
pub(crate) fn edits_lines() -> bool {
    !is_dumb(variable("TERM").as_deref())
}

/// The columns that a line takes. Escape sequences take none.
pub(crate) fn width(line: &str) -> usize {
    let mut parts = line.split("\x1b[");
    let first = parts.next().unwrap_or_default();
    let shown = parts.filter_map(|part| Some(part.split_once(|end: char| end.is_ascii_alphabetic())?.1));
    shown.chain([first]).map(unicode_width::UnicodeWidthStr::width).sum()
}

/// Breaks one line at blanks, and indents the continuations. A word that is too long is left whole.
pub(crate) fn wrap(line: &str, indent: usize, columns: usize) -> String {
    let (mut text, mut used) = (String::new(), 0);
    for word in line.split_inclusive(' ') {
        let shown = width(word.trim_end_matches(' '));
        if shown > 0 && used > indent && used + shown > columns {
            text.truncate(text.trim_end_matches(' ').len());
            text += &format!("\n{:indent$}", "");
            used = indent;
        }
        text += word;
        used += width(word);
    }
    text
}

/// A writer for reports, which wraps each line for the terminal. Keys and values must not pass through it.
pub(crate) struct Wrapped<'a> {
    out: &'a mut dyn Write,
    line: Vec<u8>,
}

impl<'a> Wrapped<'a> {
    pub(crate) fn new(out: &'a mut dyn Write) -> Self {
        Self { out, line: Vec::new() }
    }

    fn pass_on(&mut self, bytes: usize) -> io::Result<()> {
        let text: Vec<u8> = self.line.drain(..bytes).collect();
        self.out.write_all(Screen::stdout().wrap(&String::from_utf8_lossy(&text)).as_bytes())
    }
}

impl Write for Wrapped<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.line.extend_from_slice(bytes);
        if let Some(end) = self.line.iter().rposition(|&byte| byte == b'\n') {
            self.pass_on(end + 1)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.pass_on(self.line.len())?;
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn terminal(columns: usize, variables: &[(&str, &str)]) -> Screen {
        Screen::terminal(columns, |name| Some(variables.iter().find(|entry| entry.0 == name)?.1.to_owned()))
    }

    #[test]
    fn the_environment_says_what_a_terminal_can_show() {
        let (term, utf8) = (("TERM", "xterm"), ("LANG", "de_DE.UTF-8"));
        let able = |screen: Screen| (screen.redraws, screen.has_colours, !screen.is_ascii);
        assert_eq!(able(terminal(80, &[term, utf8])), (true, true, true));
        assert_eq!(able(terminal(80, &[term, utf8, ("NO_COLOR", "1")])), (true, false, true));
        assert_eq!(able(terminal(80, &[term, utf8, ("LC_ALL", "C")])), (true, true, false));
        assert_eq!(able(terminal(80, &[("TERM", "dumb"), utf8])), (false, false, false));
        assert_eq!(terminal(0, &[]).columns, Some(80));
        assert_eq!(terminal(0, &[("COLUMNS", "100")]).columns, Some(100));
    }

    #[test]
    fn lines_break_between_words_and_only_for_a_terminal() {
        let text = "To do:\n  start the node again from its directory\n";
        assert_eq!(terminal(30, &[]).wrap(text), "To do:\n  start the node again from\n    its directory\n");
        assert_eq!(Screen::default().wrap(text), text);
        assert_eq!(wrap("/a/long/path b", 0, 5), "/a/long/path\nb");
        assert_eq!(width("\x1b[H\x1b[31mé\x1b[0m 鍵"), 4);
    }
}
