//! The interactive shell. Under `gtstore dev` it also controls the server processes.

use super::execute::execute;
use super::exit::{CommandResult, Exit, Failure, tell};
use super::options::{Command, Globals, Source, Vocabulary};
use super::parse::{Parsed, parse};
use super::{commands, help, sharded, words};
use crate::client::Store;
use rustyline::completion::{Completer, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::DefaultHistory;
use rustyline::validate::Validator;
use rustyline::{Context, Editor, Helper};
use std::cell::Cell;
use std::io::{IsTerminal, Write};
use std::path::PathBuf;

const HISTORY_LINES: usize = 1000;

/// The extra commands of a shell with a [`LocalCluster`], as help shows them.
pub(crate) const PROCESS_COMMANDS: &[&str] =
    &["kill N", "restart N", "pause N", "resume N", "partition 1,2|3,4,5", "heal", "add", "processes"];

/// A cluster whose processes the shell controls. `gtstore dev` provides one.
pub(crate) trait LocalCluster {
    /// Runs one of [`PROCESS_COMMANDS`].
    fn run(&self, words: &[String], out: &mut dyn Write) -> CommandResult;

    /// Whether a termination signal has arrived. If so, all servers have stopped when this returns.
    fn is_stopping(&self) -> bool;
}

/// Reads and runs lines until the user leaves.
///
/// On a terminal a failure is only printed; in a script the first failure becomes the exit code. `exit CODE`
/// overrides both.
///
/// Ctrl-C discards the line being typed. On an empty line it leaves, as Ctrl-D does.
pub(crate) fn run(
    store: Store,
    globals: &Globals,
    out: &mut dyn Write,
    vocabulary: Vocabulary,
    cluster: Option<&dyn LocalCluster>,
) -> CommandResult {
    let (mut store, prompt) = match vocabulary {
        Vocabulary::Own => (store, "gtstore> "),
        Vocabulary::Sharded => (sharded::open(store)?, "sharded> "),
    };
    let interactive = std::io::stdin().is_terminal();
    let mut editor: Editor<Words, DefaultHistory> = Editor::new().map_err(|error| broken(&error))?;
    editor.set_helper(Some(Words::new(vocabulary, cluster.is_some())));
    let history = history_file().filter(|_| interactive);
    if let Some(path) = &history {
        // The file does not exist on the first run.
        let _ = editor.load_history(path);
    }
    match vocabulary {
        Vocabulary::Own if interactive => writeln!(out, "Type 'help' for commands, 'exit' to leave.")?,
        Vocabulary::Own => {}
        Vocabulary::Sharded => writeln!(out, "{}", sharded::GREETING)?,
    }
    let (mut first_failure, mut asked) = (None, None);
    loop {
        out.flush()?;
        let line = match editor.readline(if interactive { prompt } else { "" }) {
            Ok(line) => line,
            Err(ReadlineError::Eof) => break,
            Err(ReadlineError::Interrupted) if editor.helper().is_some_and(|words| words.typing.get()) => {
                continue;
            }
            Err(ReadlineError::Interrupted) => {
                // `dev` prints its own message when it stops the cluster.
                if cluster.is_none() {
                    writeln!(out, "Leaving. The cluster goes on.")?;
                }
                break;
            }
            Err(error) => return Err(broken(&error)),
        };
        let _ = editor.add_history_entry(line.as_str());
        let next = match vocabulary {
            Vocabulary::Own => run_line(&mut store, globals, out, cluster, &line),
            Vocabulary::Sharded => run_sharded_line(&mut store, globals, out, cluster, &line),
        };
        if cluster.is_some_and(LocalCluster::is_stopping) {
            // Ctrl-C during the command has stopped the cluster, so the result does not matter.
            break;
        }
        match next {
            Ok(Next::Read) => {}
            Ok(Next::Leave(None)) => break,
            Ok(Next::Leave(Some(code))) => {
                asked = Some(code);
                break;
            }
            Err(failure) => {
                out.flush()?;
                tell(&failure);
                first_failure.get_or_insert(failure.exit);
            }
        }
    }
    if let Some(path) = &history {
        trim_and_save(&mut editor, path);
    }
    match (asked, first_failure.filter(|_| !interactive)) {
        (Some(0), _) | (None, None) => Ok(()),
        (Some(code), _) => Err(Failure::new(Exit::Asked(code), "")),
        (None, Some(exit)) => Err(Failure::new(exit, "")),
    }
}

/// What the shell does after a line.
enum Next {
    Read,
    /// With this exit code, if one was asked for.
    Leave(Option<u8>),
}

fn run_line(
    store: &mut Store,
    globals: &Globals,
    out: &mut dyn Write,
    cluster: Option<&dyn LocalCluster>,
    line: &str,
) -> Result<Next, Failure> {
    let words = arguments(line).map_err(Failure::usage)?;
    if let Some(next) = run_shell_word(out, cluster, &words) {
        return next;
    }
    match parse(&in_full(&words), globals)? {
        // Standard input has the shell's own lines.
        Parsed::Run(_, command) if is_txn_from_stdin(&command) => {
            let text = "in the shell, 'txn' is followed by the transaction or a file";
            return Err(Failure::usage_of("txn", text));
        }
        Parsed::Run(own, command) if own.store == *store.options() => {
            execute(store, &own, out, &command)?;
        }
        Parsed::Run(own, command) => {
            // A command with different options needs its own store.
            let mut other = Store::open(own.store.clone())?;
            execute(&mut other, &own, out, &command)?;
        }
        Parsed::Help(about) => {
            let about = about.as_deref();
            // Process commands exist only in this shell.
            if cluster.is_some() && about.is_some_and(|about| is_process_command(&[first_word(about)])) {
                writeln!(out, "In this shell alone:\n\n{}More: help dev", commands::PROCESSES)?;
                return Ok(Next::Read);
            }
            out.write_all(help::text(about)?.as_bytes())?;
            if cluster.is_some() && about.is_none() {
                writeln!(out, "\nIn this shell, too: {}", PROCESS_COMMANDS.join(", "))?;
            }
        }
        Parsed::Version => writeln!(out, "gtstore {}", env!("CARGO_PKG_VERSION"))?,
        Parsed::Nothing => return Err(Failure::usage("options alone are no command")),
    }
    Ok(Next::Read)
}

fn is_txn_from_stdin(command: &Command) -> bool {
    matches!(command, Command::Transaction { source: Source::File(path), .. } if path == "-")
}

fn run_sharded_line(
    store: &mut Store,
    globals: &Globals,
    out: &mut dyn Write,
    cluster: Option<&dyn LocalCluster>,
    line: &str,
) -> Result<Next, Failure> {
    // That prompt has no quotes: an apostrophe is part of a post.
    let words: Vec<&str> = line.split_ascii_whitespace().collect();
    let owned: Vec<String> = words.iter().map(|&word| word.to_owned()).collect();
    run_shell_word(out, cluster, &owned)
        .unwrap_or_else(|| sharded::run(store, globals, out, line, &words).map(|()| Next::Read))
}

/// Runs a line that means the same in every vocabulary: nothing, a comment, `exit`, or a command about processes.
fn run_shell_word(
    out: &mut dyn Write,
    cluster: Option<&dyn LocalCluster>,
    words: &[String],
) -> Option<Result<Next, Failure>> {
    match words.first().map(String::as_str) {
        None => Some(Ok(Next::Read)),
        Some(word) if word.starts_with('#') => Some(Ok(Next::Read)),
        Some("exit" | "quit") => Some(leave(&words[1..])),
        Some(_) if is_process_command(words) => Some(cluster?.run(words, out).map(|()| Next::Read)),
        Some(_) => None,
    }
}

/// Whether a line is one of [`PROCESS_COMMANDS`].
fn is_process_command(words: &[String]) -> bool {
    let mut firsts = PROCESS_COMMANDS.iter().filter_map(|form| form.split(' ').next());
    words.first().is_some_and(|word| firsts.any(|first| first == word))
}

fn first_word(line: &str) -> String {
    line.split(' ').next().unwrap_or(line).to_owned()
}

/// Short forms from an older system: membership changes that are applied at once.
const SHORT: &[&str] = &["join", "leave", "move"];

/// Expands a short form to `cluster NAME --apply`.
fn in_full(words: &[String]) -> Vec<String> {
    match words.split_first() {
        Some((name, rest)) if SHORT.contains(&name.as_str()) => {
            let start = ["cluster", name, "--apply"].map(str::to_owned);
            start.into_iter().chain(rest.iter().cloned()).collect()
        }
        Some(_) | None => words.to_vec(),
    }
}

/// `exit [CODE]`.
fn leave(args: &[String]) -> Result<Next, Failure> {
    match args {
        [] => Ok(Next::Leave(None)),
        [code] if code.parse::<u8>().is_ok() => Ok(Next::Leave(code.parse().ok())),
        [..] => Err(Failure::usage_of("shell", "usage: exit [CODE], with a code of 0 to 255")),
    }
}

/// A line as the arguments of a command line.
///
/// A transaction after `txn` has its own quotes and negative numbers, so it becomes one argument, as it was typed.
fn arguments(line: &str) -> Result<Vec<String>, String> {
    let words = words::of_line(line)?;
    // Users often type the program's name out of habit.
    let words =
        if words.first().is_some_and(|word| word.text == "gtstore") { &words[1..] } else { &words[..] };
    let is_option = |typed: &str| {
        typed.starts_with('-')
            && typed.trim_start_matches('-').starts_with(|first: char| first.is_alphabetic())
    };
    let (mut options, mut free, mut rest) = (Vec::new(), Vec::new(), words.iter());
    while let Some(word) = rest.next() {
        if word.typed == "--" {
            free.extend(&mut rest);
        } else if is_option(word.typed) {
            let value = commands::is_followed_by_value(word.typed).then(|| rest.next()).flatten();
            options.extend([word].into_iter().chain(value).map(|word| word.text.clone()));
        } else {
            free.push(word);
        }
    }
    match free[..] {
        [name, first, ref more @ ..]
            if name.text == "txn" && (!more.is_empty() || first.typed.starts_with('{')) =>
        {
            let typed: Vec<&str> = free[1..].iter().map(|word| word.typed).collect();
            Ok(["txn".to_owned(), typed.join(" ")].into_iter().chain(options).collect())
        }
        [..] => Ok(words.iter().map(|word| word.text.clone()).collect()),
    }
}

fn broken(error: &ReadlineError) -> Failure {
    Failure::new(Exit::Error, format!("cannot read commands: {error}"))
}

fn history_file() -> Option<PathBuf> {
    Some(PathBuf::from(std::env::var_os("HOME")?).join(".gtstore_history"))
}

fn trim_and_save(editor: &mut Editor<Words, DefaultHistory>, path: &std::path::Path) {
    use rustyline::history::History;
    let _ = editor.history_mut().set_max_len(HISTORY_LINES);
    if let Err(error) = editor.save_history(path) {
        log::debug!("history not saved to {}: {error}", path.display());
    }
}

/// Completion of commands and of their second words.
struct Words {
    vocabulary: Vocabulary,
    firsts: Vec<&'static str>,
    /// Whether the line is non-empty. `rustyline` does not report that on Ctrl-C, but it calls the hinter on
    /// every edit.
    typing: Cell<bool>,
}

impl Words {
    fn new(vocabulary: Vocabulary, with_dev: bool) -> Self {
        let mut firsts = match vocabulary {
            Vocabulary::Own => [&commands::first_words(), SHORT].concat(),
            Vocabulary::Sharded => sharded::WORDS.map(|(word, ..)| word).to_vec(),
        };
        firsts.retain(|name| !matches!(*name, "shell" | "dev"));
        firsts.extend(["help", "exit"]);
        if with_dev {
            firsts.extend(PROCESS_COMMANDS.iter().filter_map(|form| form.split(' ').next()));
        }
        firsts.sort_unstable();
        Self { vocabulary, firsts, typing: Cell::new(false) }
    }

    /// The words that may follow `before`.
    fn candidates(&self, before: &[&str]) -> Vec<&'static str> {
        match before {
            [] => self.firsts.clone(),
            ["kill" | "restart" | "pause" | "resume"] => vec!["manager"],
            [..] if self.vocabulary == Vocabulary::Sharded => Vec::new(),
            ["help"] => commands::first_words(),
            ["help", first] | [first] => commands::second_words(first),
            [..] => Vec::new(),
        }
    }
}

impl Completer for Words {
    type Candidate = Pair;

    fn complete(&self, line: &str, pos: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<Pair>)> {
        let typed = line.get(..pos).unwrap_or(line);
        let start = typed.rfind(' ').map_or(0, |at| at + 1);
        let before: Vec<&str> = typed[..start].split_whitespace().collect();
        let pairs = self.candidates(&before).into_iter().filter(|word| word.starts_with(&typed[start..]));
        let pair = |word: &str| Pair { display: word.to_owned(), replacement: format!("{word} ") };
        Ok((start, pairs.map(pair).collect()))
    }
}

impl Hinter for Words {
    type Hint = String;

    fn hint(&self, line: &str, _: usize, _: &Context<'_>) -> Option<String> {
        self.typing.set(!line.is_empty());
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
    fn a_transaction_becomes_one_argument_wherever_the_options_stand() {
        let split = |line| arguments(line).unwrap();
        let text = "incr a -3; put b '-k; x'";
        assert_eq!(split("txn incr a -3; put b '-k; x' -k 's'"), ["txn", text, "-k", "s"]);
        assert_eq!(
            split("gtstore -ks txn --prepare incr a -3; put b '-k; x'"),
            ["txn", text, "-ks", "--prepare"]
        );
        assert_eq!(split("txn -- put a -k"), ["txn", "put a -k"]);
        assert_eq!(split(r#"txn {"then":[]}"#), ["txn", r#"{"then":[]}"#]);
        assert_eq!(split("txn 'put a 1' -o json"), ["txn", "put a 1", "-o", "json"]);
        assert_eq!(split("put txn 'a b' -k s"), ["put", "txn", "a b", "-k", "s"]);
    }

    #[test]
    fn short_forms_of_changes_are_carried_out_at_once() {
        let full = |line| in_full(&arguments(line).unwrap()).join(" ");
        assert_eq!(full("leave 4 5"), "cluster leave --apply 4 5");
        assert_eq!(full("move n1:1 0 7"), "cluster move --apply n1:1 0 7");
        assert_eq!(full("put join 1"), "put join 1");
    }

    #[test]
    fn commands_and_their_second_words_are_completed() {
        let helper = Words::new(Vocabulary::Own, true);
        assert!(helper.candidates(&[]).contains(&"restart"));
        assert!(!Words::new(Vocabulary::Own, false).candidates(&[]).contains(&"restart"));
        assert_eq!(helper.candidates(&["keyspace"]), ["create", "list"]);
        assert!(helper.candidates(&["cluster"]).contains(&"transfers"));
        assert!(helper.candidates(&["get", "k"]).is_empty());
    }
}
