//! Dispatches a parsed command to its implementation, for the command line and the interactive shell alike.

use super::cluster::{dump, health, heat, hints, keyspace, membership, query, repair, ring, status};
use super::exit::{CommandResult, Exit, Failure};
use super::files::{export, import};
use super::keys::{self, siblings, strong, trace};
use super::options::{ClusterAction, Command, Globals};
use super::stdout::Messages;
use super::transaction::{self, prepared};
use crate::client::{self, Action, Store};
use std::io::Write;

/// Runs one command against a store, and flushes its output.
pub(super) fn execute(
    store: &mut Store,
    globals: &Globals,
    out: &mut dyn Write,
    command: &Command,
) -> CommandResult {
    let out: &mut dyn Write = if prints_messages(command) { &mut Messages(out) } else { out };
    let done = dispatch(store, globals, out, command);
    let flushed = out.flush();
    done.and_then(|()| Ok(flushed?))
}

/// Whether the exit code is the command's result, and its output only tells of it.
fn prints_messages(command: &Command) -> bool {
    if let Command::Cluster(action) = command {
        return !matches!(
            action,
            ClusterAction::Plan { balance: None, .. } | ClusterAction::Transfers { watches: false }
        );
    }
    matches!(
        command,
        Command::Put { .. }
            | Command::PutFile { .. }
            | Command::ShortPut { .. }
            | Command::TracePut { .. }
            | Command::PutAll { .. }
            | Command::Delete { .. }
            | Command::Strong { .. }
            | Command::Resolve { .. }
            | Command::Transaction { .. }
            | Command::Decide { .. }
            | Command::Import { .. }
            | Command::KeyspaceCreate(_)
            | Command::Repair(_)
            | Command::Health
    )
}

fn dispatch(store: &mut Store, globals: &Globals, out: &mut dyn Write, command: &Command) -> CommandResult {
    match command {
        Command::Put { key, value } => keys::put(store, globals, out, key, value.as_bytes().to_vec()),
        Command::PutFile { key, path, condition: None } => {
            keys::put(store, globals, out, key, keys::read_value(path)?)
        }
        Command::PutFile { key, path, condition: Some(condition) } => {
            let put = Action::Put(keys::read_value(path)?.into());
            strong::run(store, globals, out, key, &client::Command::new(condition.clone(), put))
        }
        Command::Strong { key, command } => strong::run(store, globals, out, key, command),
        Command::GetLocal { key } => keys::get_local(store, globals, out, key),
        Command::Get { key } => keys::get(store, globals, out, key),
        Command::Delete { key } => keys::delete(store, globals, out, key),
        Command::GetMany { keys } => keys::get_many(store, globals, out, keys),
        Command::GetAll { keys } => transaction::get_all(store, globals, out, keys),
        Command::PutAll { pairs } => transaction::put_all(store, globals, out, pairs),
        Command::Transaction { source, prepares } => transaction::run(store, globals, out, source, *prepares),
        Command::ListPrepared => prepared::list(store, globals, out),
        Command::Decide { prefix, commits } => prepared::decide(store, globals, out, prefix, *commits),
        Command::ShortPut { key, value } => keys::short_put(store, globals, out, key, value),
        Command::ShortGet { key } => keys::short_get(store, globals, out, key),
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
        Command::Shell(_) | Command::Dev(_) | Command::Lock(_) => {
            Err(Failure::usage("run this in another terminal, not inside the shell"))
        }
    }
}
