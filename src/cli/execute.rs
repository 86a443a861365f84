//! Dispatches a parsed command to its implementation, for the command line and the interactive shell alike.

use super::access;
use super::ask::name_keyspace;
use super::certs;
use super::cluster::{dump, health, heat, hints, keyspace, membership, query, ready, repair, ring, status};
use super::exit::{CommandResult, Exit, Failure};
use super::files::{export, import};
use super::interrupt::{self, Muted};
use super::keys::{self, delete, erase, list, print_conflict, siblings, strong, trace};
use super::options::{AccessAction, CertsAction, ClusterAction, Command, Format, Globals, Import};
use super::screen::Wrapped;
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
    let out = &mut Muted(out);
    let out: &mut dyn Write = if prints_messages(command) { &mut Messages(out) } else { out };
    let wraps = globals.format == Format::Table && prints_prose(command);
    let out: &mut dyn Write = if wraps { &mut Wrapped::new(out) } else { out };
    let done = dispatch(store, globals, out, command).or_else(|failure| {
        if globals.format == Format::Json {
            print_conflict(out, command.key(), &failure)?;
        }
        let keyspace = store.options().keyspace.clone();
        Err(name_keyspace(store, &[&keyspace], failure))
    });
    let flushed = out.flush();
    if interrupt::is_raised() && !done.as_ref().is_err_and(|failure| failure.exit == Exit::Interrupted) {
        let writes = prints_messages(command) && *command != Command::Health;
        let text =
            if writes { "interrupted; what was already sent may have been applied" } else { "interrupted" };
        return Err(Failure::new(Exit::Interrupted, text));
    }
    done.and_then(|()| Ok(flushed?))
}

/// Whether the output is sentences and tables, which are wrapped for a terminal. Keys and values never are.
fn prints_prose(command: &Command) -> bool {
    if let Command::Access(action) = command {
        return !matches!(**action, AccessAction::CreateToken { .. });
    }
    !matches!(
        command,
        Command::Get { .. }
            | Command::ShortGet { .. }
            | Command::GetMany { .. }
            | Command::GetAll { .. }
            | Command::Keys { .. }
            | Command::Dump { node: Some(_) }
            | Command::Import(Import { is_dry_run: true, .. })
            | Command::Export(_)
            | Command::Certs(CertsAction::Invite(_) | CertsAction::Show(_))
    )
}

/// Whether the exit code is the command's result, and its output only describes it.
fn prints_messages(command: &Command) -> bool {
    if let Command::Access(action) = command {
        return action.is_change();
    }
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
            | Command::DeleteMany { .. }
            | Command::DeletePrefix { .. }
            | Command::Strong { .. }
            | Command::Resolve { .. }
            | Command::Transaction { .. }
            | Command::Decide { .. }
            | Command::Import(Import { is_dry_run: false, .. })
            | Command::KeyspaceCreate { .. }
            | Command::KeyspaceSet { .. }
            | Command::KeyspaceRename { .. }
            | Command::KeyspaceDelete { .. }
            | Command::Certs(CertsAction::Revoke(_) | CertsAction::RenewAll)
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
        Command::Get { key, is_local, file } => {
            keys::get(store, globals, out, key, *is_local, file.as_deref())
        }
        Command::Keys { prefix } => list::keys(store, globals, out, prefix),
        Command::Delete { key } => delete::one(store, globals, out, key),
        Command::DeleteMany { keys } => delete::many(store, globals, out, keys),
        Command::DeletePrefix { prefix, yes } => delete::by_prefix(store, globals, out, prefix, *yes),
        Command::Erase { erasure, yes } => erase::erase(store, globals, out, erasure, *yes),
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
        Command::Import(asked) if asked.is_dry_run => import::dry_run(out, globals.format, asked),
        Command::Import(asked) => import::import(store, out, globals.format, asked),
        Command::Export(asked) => export::export(store, out, globals.format, asked),
        Command::Owners { key } => ring::owners(store, globals, out, key),
        Command::Dump { node: None } => dump::dump_table(store, globals, out),
        Command::Dump { node: Some(node) } => dump::dump_node(store, globals, out, *node),
        Command::Status => status::status(store, globals, out),
        Command::Ring => ring::ring(store, globals, out),
        Command::Heat => heat::heat(store, globals, out),
        Command::Hints => hints::hints(store, globals, out),
        Command::Repair(asked) => repair::repair(store, globals, out, *asked),
        Command::Health => health::health(store, globals, out),
        Command::Ready(asked) => ready::run(globals.format, out, asked),
        Command::Cluster(action) => membership::run(store, globals, out, action),
        Command::Access(action) => access::run(store, globals.format, out, action),
        Command::Certs(action) => certs::run(Some(store), globals, out, action),
        Command::Query => query::query(store, globals, out),
        Command::TraceGet { key } => trace::get(store, globals, out, key),
        Command::TracePut { key, value } => trace::put(store, globals, out, key, value),
        Command::KeyspaceCreate { name, choice } => keyspace::create(store, globals, out, name, *choice),
        Command::KeyspaceSet { name, choice } => keyspace::set(store, globals, out, name, *choice),
        Command::KeyspaceRename { name, new } => keyspace::rename(store, globals, out, name, new),
        Command::KeyspaceDelete { name, yes } => keyspace::delete(store, globals, out, name, *yes),
        Command::KeyspaceList => keyspace::list(store, globals, out),
        Command::HealthWatch => health::watch(store, globals, out),
        Command::Shell(_)
        | Command::Dev(_)
        | Command::Lock(_)
        | Command::Completions(_)
        | Command::Manual(_) => Err(Failure::usage("run this in another terminal, not inside the shell")),
    }
}
