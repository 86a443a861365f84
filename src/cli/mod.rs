//! The `gtstore` command line: keys, files of keys, the cluster, a shell, and a cluster of one's
//! own for trying things out.
//!
//! Owns arguments, output formats and exit codes. It decides nothing about the store: every
//! command is a few calls of the [`Store`]. Called by `src/bin/gtstore.rs`.
//!
//! | file | owns |
//! |---|---|
//! | `options` | the command line as a value |
//! | `help` | every `--help` |
//! | `keys`, `trace` | put, get, del, mget; the protocol at work |
//! | `siblings` | concurrent versions, and how they are settled |
//! | `import`, `export` | files of keys; `bulk`, `feed`, `lines`, `progress`, `target` serve them |
//! | `cluster`, `keyspace` | status, ring, owners, dump; keyspaces |
//! | `heat` | what is asked of each sector |
//! | `health`, `hints` | whether all is well; what is kept for nodes that are away |
//! | `repair` | comparing all copies now |
//! | `membership`, `plan` | who the members are and what they own: staged, shown, carried out |
//! | `transfers`, `query` | sectors on their way; the table by node |
//! | `everyone` | one question to all nodes at once |
//! | `shell` | the interactive shell |
//! | `dev` | a whole cluster on this machine |
//! | `output`, `exit` | tables and JSON; exit codes |
//!
//! What is told of a cluster over HTTP too is in `report`.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "answering the user is the job here")]

mod arguments;
mod ask;
mod cluster;
mod commands;
mod dev;
mod execute;
mod exit;
mod help;
mod keys;
mod options;
mod output;
mod parse;
mod progress;
mod repl;

use crate::client::{ErrorKind, Store};
use crate::shell::args;
use cluster::health;
use execute::execute;
use exit::{CommandResult, Exit, Failure, exit_of, tell};
use options::{Command, Globals, MANAGER_VARIABLE};
use parse::{Parsed, parse};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::ExitCode;

/// The whole program. Under the name `gtstore-manager` or `gtstore-storage` it is that server:
/// so `gtstore dev` finds the servers wherever it was built or copied to, even alone.
#[must_use]
pub fn main(args: &[String]) -> ExitCode {
    let (name, rest) = args.split_first().map_or(("gtstore", args), |(name, rest)| (name.as_str(), rest));
    match Path::new(name).file_name().and_then(|name| name.to_str()) {
        Some("gtstore-manager") => return crate::shell::manager::main(rest),
        Some("gtstore-storage") => return crate::shell::storage::main(rest),
        Some(dev::WATCH_NAME) => return dev::watch(),
        Some(_) | None => {}
    }
    // Warnings of the socket layer are for servers; here every failure is told in its place.
    env_logger::Builder::from_env(env_logger::Env::default().default_filter_or("off")).init();
    let mut out = BufWriter::new(std::io::stdout().lock());
    let result = inherited().and_then(|globals| run(rest, &globals, &mut out));
    let result = result.and_then(|()| Ok(out.flush()?));
    match result {
        Ok(()) => Exit::Ok.into(),
        Err(failure) => {
            tell(&failure);
            failure.exit.into()
        }
    }
}

/// What the environment says.
fn inherited() -> Result<Globals, Failure> {
    let mut globals = Globals::default();
    if let Ok(text) = std::env::var(MANAGER_VARIABLE)
        && !text.is_empty()
    {
        globals.store.addrs = args::addr_list(&text)
            .map_err(|why| Failure::usage(format!("the environment's {MANAGER_VARIABLE}: {why}")))?;
    }
    Ok(globals)
}

fn run(args: &[String], inherited: &Globals, out: &mut dyn Write) -> CommandResult {
    match parse(args, inherited)? {
        Parsed::Help(about) => Ok(out.write_all(help::text(about.as_deref())?.as_bytes())?),
        Parsed::Version => Ok(writeln!(out, "gtstore {}", env!("CARGO_PKG_VERSION"))?),
        Parsed::Nothing => {
            eprint!("{}", help::text(None)?);
            Err(Failure::new(Exit::Usage, ""))
        }
        Parsed::Run(globals, command) => start(&globals, &command, out),
    }
}

/// Runs a command outside the interactive shell, where it may take over the terminal.
fn start(globals: &Globals, command: &Command, out: &mut dyn Write) -> CommandResult {
    if let Command::Dev(options) = command {
        return dev::run(globals, options, out);
    }
    let mut store = Store::open(globals.store.clone())?;
    if *command == Command::HealthWatch {
        return health::watch(&mut store, globals, out);
    }
    meet(&mut store)?;
    if *command == Command::Shell {
        return repl::run(store, globals, out, None);
    }
    execute(&mut store, globals, out, command)?;
    Ok(store.close()?)
}

/// Finds the cluster. When there is none to be found, whoever types is told how to get one.
fn meet(store: &mut Store) -> CommandResult {
    match store.contact() {
        Ok(_) => Ok(()),
        Err(error) if error.kind == ErrorKind::Failed => {
            let advice =
                "Name another address with --manager HOST:PORT, or start a cluster with 'gtstore dev'.";
            Err(Failure::new(exit_of(&error), format!("{error}\n{advice}")))
        }
        Err(error) => Err(error.into()),
    }
}
