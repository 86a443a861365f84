//! A parsed command, and running it, for the command line and the interactive shell alike.

use super::ask::{name_keyspace, with_names};
use super::exit::{CommandResult, Exit, Failure};
use super::interrupt::{self, Muted};
use super::keys::print_conflict;
use super::options::{Format, Globals, Program};
use super::output::Output;
use super::screen::Wrapped;
use super::stdout::Messages;
use gtstore_client::{Key, Store};
use std::io::Write;

/// A command with its arguments, ready to run.
pub(crate) struct Command {
    pub(crate) runs: Runs,
    pub(crate) prints: Prints,
    /// The key that the command writes, if it writes exactly one. The JSON output for a conflict names this key.
    pub(crate) key: Option<Key>,
    pub(crate) stdin: Stdin,
    pub(crate) contact: Contact,
    /// Whether the command moves many keys. It then sends them to their owners, unless `--routing` says otherwise.
    pub(crate) is_bulk: bool,
}

pub(crate) enum Runs {
    OnStore(OnStore),
    /// The command needs neither a cluster nor a login.
    Alone(Alone),
    /// The command is a program of its own, which can run only outside the interactive shell.
    Program(Program),
}

type OnStore = Box<dyn FnOnce(&mut Store, &mut Output<'_>) -> CommandResult>;
type Alone = Box<dyn FnOnce(&Globals, &mut Output<'_>) -> CommandResult>;

/// What a command's output is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prints {
    /// Keys, values or secrets. All other output is wrapped for a terminal.
    Data,
    /// Sentences and tables.
    Report,
    /// The output only describes the result, which the exit code already gives.
    Verdict,
    /// Like `Verdict`, for a write. The write may have been applied even if the command was interrupted.
    Change,
}

/// What a command reads from standard input. This matters because the interactive shell reads its commands from there
/// too.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stdin {
    Nothing,
    /// The command reads data, which may be the rest of a script that is piped into the shell.
    Data,
    /// The command reads a transaction. In the shell, the transaction must be given as an argument instead.
    Transaction,
}

/// How the cluster is contacted before a command, outside the interactive shell.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Contact {
    Once,
    /// The command waits for managers that have just been started.
    Patiently,
    /// The cluster is not contacted first, because the command keeps running while the cluster does not answer.
    Never,
}

impl Command {
    fn new(prints: Prints, runs: Runs) -> Self {
        Self { runs, prints, key: None, stdin: Stdin::Nothing, contact: Contact::Once, is_bulk: false }
    }

    pub(crate) fn data(run: impl FnOnce(&mut Store, &mut Output<'_>) -> CommandResult + 'static) -> Self {
        Self::new(Prints::Data, Runs::OnStore(Box::new(run)))
    }

    pub(crate) fn report(run: impl FnOnce(&mut Store, &mut Output<'_>) -> CommandResult + 'static) -> Self {
        Self::new(Prints::Report, Runs::OnStore(Box::new(run)))
    }

    pub(crate) fn change(run: impl FnOnce(&mut Store, &mut Output<'_>) -> CommandResult + 'static) -> Self {
        Self::new(Prints::Change, Runs::OnStore(Box::new(run)))
    }

    /// A command that writes one key.
    pub(crate) fn write(
        key: Key,
        run: impl FnOnce(&mut Store, &mut Output<'_>, &Key) -> CommandResult + 'static,
    ) -> Self {
        Self { key: Some(key.clone()), ..Self::change(move |store, out| run(store, out, &key)) }
    }

    pub(crate) fn alone(
        prints: Prints,
        run: impl FnOnce(&Globals, &mut Output<'_>) -> CommandResult + 'static,
    ) -> Self {
        Self::new(prints, Runs::Alone(Box::new(run)))
    }

    pub(crate) fn program(program: Program) -> Self {
        Self::new(Prints::Report, Runs::Program(program))
    }
}

/// Runs one command against a store, and flushes its output.
pub(super) fn execute(
    store: &mut Store,
    globals: &Globals,
    out: &mut dyn Write,
    command: Command,
) -> CommandResult {
    let Command { runs, prints, key, .. } = command;
    let out = &mut Muted(out);
    let out: &mut dyn Write =
        if matches!(prints, Prints::Verdict | Prints::Change) { &mut Messages(out) } else { out };
    let wraps = globals.format == Format::Table && prints != Prints::Data;
    let out: &mut dyn Write = if wraps { &mut Wrapped::new(out) } else { out };
    let out = &mut Output::new(globals.format, out);
    let done = match runs {
        Runs::OnStore(run) => run(store, out),
        Runs::Alone(run) => run(globals, out),
        Runs::Program(_) => Err(Failure::usage("run this in another terminal, not inside the shell")),
    };
    let done = done.or_else(|failure| {
        print_conflict(out, key.as_ref(), &failure)?;
        let keyspace = store.options().keyspace.clone();
        let mut failure = name_keyspace(store, &[&keyspace], failure);
        if globals.format == Format::Table && failure.exit != Exit::Interrupted {
            failure.text = with_names(store, &failure.text);
        }
        Err(failure)
    });
    let flushed = out.flush();
    if interrupt::is_raised() && !done.as_ref().is_err_and(|failure| failure.exit == Exit::Interrupted) {
        let writes = prints == Prints::Change;
        let text =
            if writes { "interrupted; what was already sent may have been applied" } else { "interrupted" };
        return Err(Failure::new(Exit::Interrupted, text));
    }
    done.and_then(|()| Ok(flushed?))
}
