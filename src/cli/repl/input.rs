//! Reads the shell's lines: with editing, history and Tab on a terminal that allows it, and plainly elsewhere.

use super::line::SHORT;
use crate::cli::complete::{self, Offer};
use crate::cli::exit::{Exit, Failure};
use crate::cli::options::Vocabulary;
use crate::cli::{commands, screen, sharded, terminal};
use crate::client::StoreOptions;
use crate::shell::console::show;
use rustyline::completion::{Completer, FilenameCompleter, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::DefaultHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, Editor, Helper};
use std::cell::Cell;
use std::io::{self, ErrorKind, IsTerminal};
use std::path::PathBuf;

const HISTORY_LINES: usize = 1000;

/// Where the lines come from.
pub(super) enum Input {
    Script,
    /// A terminal without escape sequences.
    Dumb,
    Edited(Box<Editor<Words, DefaultHistory>>),
}

/// What the user did at the prompt.
pub(super) enum Typed {
    Line(String),
    /// A line that is not UTF-8.
    Garbled,
    /// Ctrl-C, on a line that was empty or not.
    Cancelled {
        was_empty: bool,
    },
    /// Ctrl-D, or the end of a script.
    End,
}

impl Input {
    pub(super) fn open(words: Words) -> Result<Self, Failure> {
        if !io::stdin().is_terminal() {
            return Ok(Self::Script);
        }
        if !screen::edits_lines() {
            return Ok(Self::Dumb);
        }
        let config = Config::builder().completion_type(CompletionType::List).max_history_size(HISTORY_LINES);
        let mut editor = config.and_then(|config| Editor::with_config(config.build())).map_err(broken)?;
        editor.set_helper(Some(words));
        if let Some(path) = history_file() {
            // The file does not exist on the first run.
            let _ = editor.load_history(&path);
        }
        Ok(Self::Edited(Box::new(editor)))
    }

    pub(super) fn read(&mut self, prompt: &str) -> Result<Typed, Failure> {
        match self {
            Self::Script => {
                let line = io::stdin().lines().next().transpose().map_err(broken)?;
                Ok(line.map_or(Typed::End, Typed::Line))
            }
            Self::Dumb => {
                show(prompt);
                let ended = match terminal::read_line() {
                    Ok(Some(line)) => return Ok(String::from_utf8(line).map_or(Typed::Garbled, Typed::Line)),
                    Ok(None) => Typed::End,
                    Err(failure) if failure.exit == Exit::Interrupted => {
                        Typed::Cancelled { was_empty: false }
                    }
                    Err(failure) => return Err(failure),
                };
                show("\n");
                Ok(ended)
            }
            Self::Edited(editor) => edit(editor, prompt),
        }
    }
}

/// Whether a line has a token, an invitation, or a password where one might try it. It then stays out of the history.
fn may_hold_secret(line: &str) -> bool {
    let words: Vec<&str> = line.split_whitespace().collect();
    let is_secret = |word: &&str| ["gts_", "gtsi_", "--password"].iter().any(|start| word.starts_with(start));
    words.iter().any(is_secret) || matches!(words[..], ["user", "passwd", _, _, ..])
}

fn edit(editor: &mut Editor<Words, DefaultHistory>, prompt: &str) -> Result<Typed, Failure> {
    match editor.readline(prompt) {
        Ok(line) if may_hold_secret(&line) => Ok(Typed::Line(line)),
        Ok(line) => {
            let _ = editor.add_history_entry(line.as_str());
            // At once, so that the history outlasts a closed terminal.
            if let Some(Err(error)) = history_file().map(|path| editor.append_history(&path)) {
                log::debug!("history not saved: {error}");
            }
            Ok(Typed::Line(line))
        }
        Err(ReadlineError::Eof) => Ok(Typed::End),
        Err(ReadlineError::Interrupted | ReadlineError::Signal(_)) => {
            Ok(Typed::Cancelled { was_empty: editor.helper().is_some_and(|words| words.is_empty.get()) })
        }
        Err(ReadlineError::Io(error)) if error.kind() == ErrorKind::InvalidData => Ok(Typed::Garbled),
        Err(error) => Err(broken(error)),
    }
}

fn broken(error: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Error, format!("cannot read commands: {error}"))
}

fn history_file() -> Option<PathBuf> {
    Some(PathBuf::from(std::env::var_os("HOME")?).join(".gtstore_history"))
}

/// The words that a prompt knows, for Tab.
pub(super) struct Words {
    vocabulary: Vocabulary,
    firsts: Vec<&'static str>,
    cluster: StoreOptions,
    /// Whether the line is empty. `rustyline` does not report that on Ctrl-C, but it calls the hinter on every edit.
    is_empty: Cell<bool>,
}

/// The words that begin a line.
pub(super) fn first_words(vocabulary: Vocabulary, has_processes: bool) -> Vec<&'static str> {
    let mut firsts = match vocabulary {
        Vocabulary::Own => [&commands::first_words(), SHORT].concat(),
        Vocabulary::Sharded => sharded::WORDS.map(|(word, ..)| word).to_vec(),
    };
    firsts.retain(|name| !["shell", "dev", "lock", "completions", "man"].contains(name));
    firsts.extend(["help", "exit"]);
    firsts.extend(commands::process_words().filter(|_| has_processes));
    firsts.sort_unstable();
    firsts
}

impl Words {
    pub(super) fn new(vocabulary: Vocabulary, has_processes: bool, cluster: StoreOptions) -> Self {
        Self {
            vocabulary,
            firsts: first_words(vocabulary, has_processes),
            cluster,
            is_empty: Cell::new(true),
        }
    }

    fn offer(&self, before: &[String], word: &str) -> Offer {
        let before = before.strip_prefix(&["gtstore".to_owned()]).unwrap_or(before);
        match before {
            [] if !word.starts_with('-') => Offer::of(&self.firsts),
            [first] if ["kill", "restart", "pause", "resume"].contains(&first.as_str()) => {
                Offer::of(["manager"])
            }
            [..] if self.vocabulary == Vocabulary::Sharded => Offer::Words(Vec::new()),
            [..] => complete::offer(&self.cluster, before, word),
        }
    }
}

impl Completer for Words {
    type Candidate = Pair;

    fn complete(&self, line: &str, pos: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<Pair>)> {
        let Some((before, word)) = line.get(..pos).and_then(complete::split) else {
            return Ok((pos, Vec::new()));
        };
        let Offer::Words(words) = self.offer(&before, word) else {
            return Ok(FilenameCompleter::new().complete_path(line, pos).unwrap_or((pos, Vec::new())));
        };
        let words = words.into_iter().filter(|offered| offered.0.starts_with(word));
        let pairs = words.map(|(word, _)| Pair { replacement: format!("{word} "), display: word });
        Ok((pos - word.len(), pairs.collect()))
    }
}

impl Hinter for Words {
    type Hint = String;

    fn hint(&self, line: &str, _: usize, _: &Context<'_>) -> Option<String> {
        self.is_empty.set(line.is_empty());
        None
    }
}
impl Highlighter for Words {}
impl Validator for Words {}
impl Helper for Words {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_prompt_of_dev_offers_its_processes() {
        assert!(first_words(Vocabulary::Own, true).contains(&"restart"));
        assert!(!first_words(Vocabulary::Own, false).contains(&"restart"));
    }
}
