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

mod ask;
mod cluster;
mod dev;
mod exit;
mod help;
mod keys;
mod options;
mod output;
mod progress;
mod repl;

use crate::client::{ErrorKind, Store};
use crate::shell::args;
use cluster::{dump, health, heat, hints, keyspace, membership, query, repair, ring, status};
use exit::{CommandResult, Exit, Failure, exit_of};
pub(crate) use keys::lines::write_json_line;
use keys::{export, import, siblings, trace};
use options::{Command, Globals, MANAGER_VARIABLE, Parsed, parse};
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

/// A failure, on standard error.
fn tell(failure: &Failure) {
    if !failure.text.is_empty() {
        eprintln!("gtstore: {failure}");
    }
}

fn run(args: &[String], inherited: &Globals, out: &mut dyn Write) -> CommandResult {
    match parse(args, inherited)? {
        Parsed::Help(about) => Ok(out.write_all(help::text(about.as_deref())?.as_bytes())?),
        Parsed::Version => Ok(writeln!(out, "gtstore {}", env!("CARGO_PKG_VERSION"))?),
        Parsed::Nothing => {
            eprint!("{}", help::text(None)?);
            Err(Failure::new(Exit::Usage, ""))
        }
        Parsed::Run(globals, command) => match *command {
            Command::Dev(options) => dev::run(&globals, &options, out),
            Command::Shell => {
                let mut store = Store::open(globals.store.clone())?;
                // Better to hear now that nobody is there.
                meet(&mut store)?;
                repl::run(store, &globals, out, None)
            }
            Command::HealthWatch => health::watch(&mut Store::open(globals.store.clone())?, &globals, out),
            command => {
                let mut store = Store::open(globals.store.clone())?;
                meet(&mut store)?;
                execute(&mut store, &globals, out, &command)?;
                Ok(store.close()?)
            }
        },
    }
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

/// Runs one command against a store.
fn execute(store: &mut Store, globals: &Globals, out: &mut dyn Write, command: &Command) -> CommandResult {
    match command {
        Command::Put { key, value } => keys::put(store, globals, out, key, value.as_bytes().to_vec()),
        Command::PutFile { key, path } => keys::put(store, globals, out, key, keys::read_value(path)?),
        Command::Get { key } => keys::get(store, globals, out, key),
        Command::Delete { key } => keys::delete(store, globals, out, key),
        Command::GetMany { keys } => keys::get_many(store, globals, out, keys),
        Command::AssignedPut { key, value } => keys::assigned_put(store, globals, out, key, value),
        Command::AssignedGet { key } => keys::assigned_get(store, globals, out, key),
        Command::Siblings { key } => siblings::siblings(store, globals, out, key),
        Command::Resolve { key, choice } => siblings::resolve(store, globals, out, key, choice),
        Command::Import { file, format } => import::import(store, out, globals.format, file, *format),
        Command::Export { file, format } => export::export(store, out, file, *format),
        Command::Owners { key } => ring::owners(store, globals, out, key),
        Command::Dump { node: None } => dump::dump_table(store, globals, out),
        Command::Dump { node: Some(node) } => dump::dump_node(store, globals, out, *node),
        Command::Status => status::status(store, globals, out),
        Command::Ring => ring::ring(store, globals, out),
        Command::Heat => heat::heat(store, globals, out),
        Command::Hints => hints::hints(store, globals, out),
        Command::Repair(asked) => repair::repair(store, globals, out, *asked),
        Command::Health => health::health(store, globals, out),
        Command::Cluster(action) => membership::run(store, globals, out, action),
        Command::Query => query::query(store, globals, out),
        Command::TraceGet { key } => trace::get(store, globals, out, key),
        Command::TracePut { key, value } => trace::put(store, globals, out, key, value),
        Command::KeyspaceCreate(new) => keyspace::create(store, globals, out, new),
        Command::KeyspaceList => keyspace::list(store, globals, out),
        // Leaving the shell of a dev cluster would end that cluster.
        Command::HealthWatch => {
            let text = "it watches until Ctrl-C, which has another meaning in the shell: look once with 'health', or \
                        type this in another terminal:";
            let program = std::env::args().next().unwrap_or_else(|| "gtstore".to_owned());
            let addrs = store.options().addrs.join(",");
            Err(Failure::new(Exit::Usage, format!("{text}\n  {program} health --watch -m {addrs}")))
        }
        Command::Shell | Command::Dev(_) => {
            Err(Failure::usage("this is started from another terminal, not from inside the shell"))
        }
    }
}
