//! The `gtstore` command line. Like [`gtstore_server`] it is impure: it uses sockets, files, clocks and processes.
//!
//! Owns arguments, output formats and exit codes. Every command is a few calls of the [`Store`]. Called by
//! `src/bin/gtstore.rs`. Reports that HTTP serves too are built in [`gtstore_admin`].
//!
//! | module | owns |
//! |---|---|
//! | `commands` | the table of commands: names, options, help texts, and parsers that choose the handler |
//! | `parse`, `arguments`, `options` | turning a command line into a `Command` |
//! | `help`, `complete`, `suggest` | help and man pages; Tab; "did you mean" |
//! | `execute` | a `Command`, and running it |
//! | `keys` | put, get, keys, del, siblings, trace, watch, and the commands of strong keyspaces |
//! | `files` | import, export, and their formats |
//! | `backup` | taking, checking, pruning and restoring backups |
//! | `mirror` | keeping a copy of a keyspace in another cluster |
//! | `transaction` | mput, mget --all, txn and its syntax, tx |
//! | `lock` | a program that runs under a lock |
//! | `cluster` | status, health, repair, keyspaces, membership changes, upgrades, the audit, bug reports |
//! | `access` | whoami, users, tokens, closing the cluster |
//! | `certs` | the CA, invitations, revocations |
//! | `serve` | a manager and a node as one machine of a secure cluster |
//! | `child` | what `dev` and `serve` share to run servers |
//! | `dev` | a whole cluster on this machine |
//! | `repl`, `words` | the interactive shell, and how it splits a line |
//! | `sharded` | the words of the sharded store, for that shell |
//! | `spool` | the temporary copy of a pipe |
//! | `stdout` | standard output, and what follows when it cannot be written |
//! | `screen`, `terminal`, `interrupt` | widths and colours; questions; Ctrl-C |
//! | `credentials` | what every store of the process logs in with |
//! | `ask`, `direct` | requests about the cluster, through the store and beside it |
//! | `deletion` | the audit's note of a prefix that is about to be deleted |
//! | `output`, `progress`, `exit` | tables and JSON; progress bars; exit codes |

mod access;
mod arguments;
mod ask;
mod backup;
mod certs;
mod child;
mod cluster;
mod commands;
mod complete;
mod credentials;
mod deletion;
mod dev;
mod direct;
mod execute;
mod exit;
mod files;
mod help;
mod interrupt;
mod keys;
mod limits;
mod lock;
mod mirror;
mod options;
mod output;
mod parse;
mod progress;
mod repl;
mod screen;
mod serve;
mod sharded;
mod spool;
mod stdout;
mod suggest;
mod terminal;
mod transaction;
mod window;
mod words;

pub use files::count_snapshot_records;

use execute::{Command, Contact, Runs, execute};
use exit::{CommandResult, Exit, Failure, exit_of, tell};
use gtstore_client::{ErrorKind, Store};
use gtstore_protocol::secret::Secret;
use gtstore_server::config::{Choice, Config};
use gtstore_server::console;
use gtstore_server::settings::stray_variables;
use options::{Globals, Program};
use output::Output;
use parse::{Parsed, parse};
use screen::Screen;
use std::ffi::{OsStr, OsString};
use std::io::{IsTerminal, Write};
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use stdout::{Messages, Stdout};

/// The program's entry point. Invoked as `gtstore-manager` or `gtstore-storage` it runs that server, so `gtstore
/// dev` and `gtstore serve` need no other executable.
pub fn main(args: &[OsString]) -> ExitCode {
    gtstore_server::process::end_at_signals();
    let (name, rest) = args.split_first().map_or((OsStr::new(""), args), |(name, rest)| (name, rest));
    let name = Path::new(name).file_name().and_then(OsStr::to_str);
    if name == Some(lock::STARTER_NAME) {
        return lock::become_command(rest);
    }
    let rest = &match texts(rest) {
        Ok(texts) => texts,
        Err(failure) => return end(&failure),
    };
    serve::stop_when_orphaned();
    match name {
        Some("gtstore-manager") => return gtstore_server::manager::main(rest),
        Some("gtstore-storage") => return gtstore_server::storage::main(rest),
        Some(dev::WATCH_NAME) => return dev::watch(),
        Some(_) | None => {}
    }
    // `serve` has the servers' settings, and reads none of a client's.
    if let Some(args) = serve::arguments(rest) {
        return serve::main(args);
    }
    // Logging is off by default: socket warnings are meant for servers, and commands report their own failures.
    gtstore_server::logging::start_unqueued("off");
    let mut out = Stdout::default();
    let Err(failure) = run(rest, &mut out).and_then(|()| Ok(out.flush()?)) else { return ExitCode::SUCCESS };
    let _ = Messages(&mut out).flush();
    end(&failure)
}

fn end(failure: &Failure) -> ExitCode {
    tell(failure);
    if failure.exit == Exit::Interrupted {
        interrupt::end_process();
    }
    failure.exit.into()
}

/// Converts the arguments to text. Lossy conversion could map two different keys to one, so invalid UTF-8 is refused.
/// The exception is the command under `lock`, which is run with its original bytes.
fn texts(args: &[OsString]) -> Result<Vec<String>, Failure> {
    let texts: Vec<String> = args.iter().map(|arg| arg.to_string_lossy().into_owned()).collect();
    let Some(at) = args.iter().position(|arg| arg.to_str().is_none()) else { return Ok(texts) };
    if let Ok(Parsed::Run(_, command)) = parse(&texts, &Globals::default())
        && matches!(command.runs, Runs::Program(Program::Lock(locked)) if args.len() - at <= locked.command.len())
    {
        return Ok(texts);
    }
    let text = format!(
        "the argument {:?} is not UTF-8 text; name such a key as in --escaped 'a\\xff', and give such a value \
         with --file",
        args[at]
    );
    Err(Failure::new(Exit::Usage, text))
}

fn run(args: &[String], out: &mut dyn Write) -> CommandResult {
    let config = Config::read().map_err(Failure::usage)?;
    let mut inherited = Globals::default();
    if let Some(addrs) = config.manager() {
        inherited.store.addrs = addrs.to_vec();
    }
    if let [word, line] = args
        && word == complete::REQUEST
    {
        // Tab completion never asks for a password.
        credentials::set(config.credentials(&inherited.login, |_| Err(String::new())).unwrap_or_default());
        return complete::print(out, &inherited, line);
    }
    match parse(args, &inherited)? {
        Parsed::Help(about) => Ok(out.write_all(help::text(Screen::stdout(), about.as_deref())?.as_bytes())?),
        Parsed::Version(format) => help::version(&mut Output::new(format, out)),
        Parsed::Nothing => {
            console::show(help::text(Screen::stderr(), None)?);
            Err(Failure::new(Exit::Usage, ""))
        }
        Parsed::Run(globals, command) => start(&config, &globals, *command, out),
    }
}

/// Runs a command outside the interactive shell, where it may take over the terminal.
fn start(config: &Config, globals: &Globals, command: Command, out: &mut dyn Write) -> CommandResult {
    match command.runs {
        Runs::OnStore(_) => {
            let mut store = connect(config, globals, command.contact)?;
            execute(&mut store, globals, out, command)?;
            Ok(store.close()?)
        }
        Runs::Alone(run) => run(globals, &mut Output::new(globals.format, out)),
        Runs::Program(Program::Shell(vocabulary)) => {
            repl::run(connect(config, globals, command.contact)?, globals, out, vocabulary, None)
        }
        Runs::Program(Program::Dev(options)) => dev::run(globals, &options, out),
        Runs::Program(Program::Completions(script)) => Ok(out.write_all(script.as_bytes())?),
        Runs::Program(Program::Manual(dir)) => help::man::run(out, dir.as_deref()),
        Runs::Program(Program::Lock(locked)) if !lock::is_holder() => lock::supervise(&locked),
        Runs::Program(Program::Lock(locked)) => {
            let holder = lock::Holder::new()?;
            let mut store = connect(config, globals, command.contact)?;
            let held = holder.hold(&mut store, &locked);
            held.map_err(|failure| ask::name_keyspace(&mut store, &[&globals.store.keyspace], failure))
        }
    }
}

/// Logs in, and opens the store.
fn connect(config: &Config, globals: &Globals, contact: Contact) -> Result<Store, Failure> {
    log_in(config, &globals.login)?;
    let mut store = interrupt::open_store(globals.store.clone())?;
    if contact == Contact::Patiently {
        wait_for_start(&mut store)?;
    }
    if contact != Contact::Never {
        meet(&mut store)?;
    }
    Ok(store)
}

/// Chooses the credentials of this process, and asks for the password if it is configured nowhere.
fn log_in(config: &Config, choice: &Choice) -> CommandResult {
    for warning in stray_variables(None) {
        console::say(format_args!("warning: {warning}"));
    }
    let mut cancelled = None;
    let ask = |user: &str| {
        if !std::io::stdin().is_terminal() {
            return Err(format!(
                "there is no terminal to ask for the password of {user}: set GTSTORE_PASSWORD"
            ));
        }
        let typed = terminal::read_hidden(&format!("Password for {user}: "));
        let typed = typed.map_err(|failure| cancelled.insert(failure).to_string())?;
        Ok(Secret::new(String::from_utf8_lossy(&typed)))
    };
    let chosen = config.credentials(choice, ask);
    credentials::set(chosen.map_err(|why| cancelled.unwrap_or_else(|| Failure::usage(why)))?);
    if let Ok(Some(dir)) = config.tls_dir(choice) {
        certs::expiry::warn_of_expiry(&dir);
    }
    Ok(())
}

/// Retries until the cluster answers. It waits briefly for a manager that is not listening yet, as when a script has
/// only just started it. It waits longer if the managers run but have not yet formed their group.
fn wait_for_start(store: &mut Store) -> CommandResult {
    let (began, mut has_told) = (Instant::now(), false);
    while let Err(error) = store.contact() {
        let is_forming = are_managers_apart(&error.text);
        let is_late = began.elapsed() >= limits::MANAGER_STARTS_WITHIN;
        let may_start = error.kind == ErrorKind::Failed && !is_late;
        if !(may_start || is_forming) || began.elapsed() >= limits::MANAGERS_MEET_WITHIN {
            break;
        }
        if is_late && !std::mem::replace(&mut has_told, true) {
            console::say("waiting: the managers have not found each other yet");
        }
        interrupt::sleep(Duration::from_millis(50))?;
    }
    Ok(())
}

/// Whether an error says that a manager runs, but lacks the others. A new one has no access list until it finds them.
fn are_managers_apart(text: &str) -> bool {
    ask::is_leaderless(text) || text.contains(&gtstore_access::Refusal::NotReady.to_string())
}

/// Contacts the cluster. If nobody answers, the error says where else to ask, and how to start one.
fn meet(store: &mut Store) -> CommandResult {
    match store.contact() {
        Ok(_) => Ok(()),
        Err(error) if error.kind == ErrorKind::Failed && are_managers_apart(&error.text) => {
            let advice = "Start the managers, or wait until they have found each other. Nodes that were running \
                          still serve keys: name one, as in --manager NODE:7401.";
            Err(Failure::new(exit_of(&error), format!("{error}\n{advice}")))
        }
        Err(error) if error.kind == ErrorKind::Failed => {
            let advice = "If only the manager is down, the nodes still serve keys: name one, as in \
                          --manager NODE:7401.\n\
                          Otherwise name another address with --manager HOST[:PORT], or start a cluster with \
                          'gtstore dev'.";
            Err(Failure::new(exit_of(&error), format!("{error}\n{advice}")))
        }
        Err(error) => Err(error.into()),
    }
}
