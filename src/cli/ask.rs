//! Blocking requests about the cluster, to one server or to many nodes at once.
//!
//! This module only sends and waits. [`survey`] decides whom to ask and reads the replies.

use super::exit::{Failure, warn};
use super::options::Format;
use super::suggest;
use gtstore_client::store::unexpected;
use gtstore_client::{Call, Outcome, Reason, Store, StoreOptions, Target};
use gtstore_ports::report::names::Names;
use gtstore_ports::report::survey::{self, Question, REPLY_TIMEOUT_MS, Replies, RollCall, Roster};
use gtstore_protocol::ring::{Keyspace, KeyspaceSettings, Table};
use gtstore_protocol::types::{Health, KeyspaceId, NodeId};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, ClusterStatus, v1};

pub(crate) fn ask_status(store: &mut Store) -> Result<ClusterStatus, Failure> {
    let reply = store.ask(Target::Any, ClientRequest::Status)?;
    let ClientReply::Status(status) = reply else { return Err(unexpected(&reply).into()) };
    Ok(status)
}

/// Whether an error says that no manager acts.
pub(crate) fn is_leaderless(text: &str) -> bool {
    text.contains(v1::NO_MAJORITY) || text.contains(v1::TAKING_OVER)
}

/// Asks for the names of the nodes. A failure only leaves names out.
pub(crate) fn ask_names(store: &mut Store, whom: Target) -> Names {
    let told =
        ask_one(store, whom.clone(), &survey::posture()).map(|report| report.names).unwrap_or_default();
    Names::new(&told, &ask_one(store, whom, &survey::status()).unwrap_or_default())
}

/// The manager's names of the nodes, all or none. Without those of certificates, a host could stand for another node.
pub(crate) fn ask_certain_names(store: &mut Store) -> Names {
    let Ok(report) = ask_one(store, Target::Manager, &survey::posture()) else { return Names::default() };
    Names::new(&report.names, &ask_one(store, Target::Manager, &survey::status()).unwrap_or_default())
}

/// The names that label nodes in a table for people. Other formats have numbers there.
pub(crate) fn ask_labels(store: &mut Store, format: Format) -> Names {
    if format == Format::Table { ask_names(store, Target::Any) } else { Names::default() }
}

/// The settings of the store's keyspace. Checking them up front reports an unknown keyspace or an oversized
/// quorum once rather than per key, and even if there are no keys.
pub(crate) fn ask_settings(store: &mut Store) -> Result<KeyspaceSettings, Failure> {
    settings_in(&store.table(Target::Any)?, store.options())
}

/// Like [`ask_settings`], with a table that is at hand.
pub(crate) fn settings_in(table: &Table, options: &StoreOptions) -> Result<KeyspaceSettings, Failure> {
    let name = &options.keyspace;
    let (_, Keyspace { settings, .. }) =
        table.keyspace(name).ok_or_else(|| suggest::keyspace(table, name))?;
    if options.r > settings.n || options.w > settings.n {
        let text = format!("-r and -w are at most {}, the copies that the keyspace has of a key", settings.n);
        return Err(Failure::usage(text));
    }
    Ok(*settings)
}

/// The settings for the like of another cluster's keyspace, in a cluster with this many copies.
pub(crate) fn fitted(id: KeyspaceId, settings: KeyspaceSettings, copies: u8) -> KeyspaceSettings {
    let KeyspaceSettings { n, conflict, durability, .. } = settings;
    match n.min(copies) {
        n if id.is_strong() => KeyspaceSettings::strong(n, durability),
        fewer if fewer < n => KeyspaceSettings { conflict, durability, ..KeyspaceSettings::majority(fewer) },
        _ => settings,
    }
}

/// The keyspace that these options choose.
pub(crate) fn keyspace_name(options: &StoreOptions) -> &str {
    if options.keyspace.is_empty() { Keyspace::DEFAULT } else { &options.keyspace }
}

/// Makes a refusal about a keyspace name it, which a node's reply cannot. `names` are those that the command used.
pub(crate) fn name_keyspace(store: &mut Store, names: &[&str], failure: Failure) -> Failure {
    let must_be_strong = match failure.cause.as_ref().and_then(|cause| cause.reason) {
        Some(Reason::UnknownKeyspace) => false,
        Some(Reason::NOT_STRONG) => true,
        Some(_) | None => return failure,
    };
    let table = store.table(Target::Any).ok();
    table.and_then(|table| suggest::wrong_keyspace(&table, names, must_be_strong)).unwrap_or(failure)
}

pub(crate) fn ask_one<T>(store: &mut Store, to: Target, question: &Question<T>) -> Result<T, String> {
    question.read(store.call(question.call(to)))
}

/// Asks the nodes of a roster concurrently, and waits until each has replied or timed out.
pub(crate) fn ask_each<T>(
    store: &mut Store,
    roster: &Roster,
    question: impl Fn(NodeId) -> Question<T>,
) -> Replies<T> {
    let (calls, round) = roster.ask(question);
    round.finish(call_nodes(store, calls))
}

/// Makes a survey's calls concurrently, and returns their outcomes in the same order.
pub(crate) fn call_nodes(store: &mut Store, calls: Vec<Call>) -> Vec<Outcome> {
    let timeout_ms = match store.options().timeout_ms {
        0 => REPLY_TIMEOUT_MS,
        ms => ms.min(REPLY_TIMEOUT_MS),
    };
    store.within_ms(timeout_ms, |store| store.many(calls, |_, call| call, Ok))
}

/// Whether no server hears the node.
pub(crate) fn is_down(status: &ClusterStatus, node: NodeId) -> bool {
    status.nodes.iter().any(|row| row.node == node && row.health == Health::Down)
}

/// Warns that a node has not replied. `what` it was asked ends the sentence. Of a node that the cluster knows to be
/// down, the error of our own connection says nothing new, unless another node has taken its address.
pub(crate) fn warn_silent(status: &ClusterStatus, node: NodeId, what: &str, why: &str) {
    let addr = status.nodes.iter().find(|row| row.node == node).map(|row| &row.addr);
    let is_taken = status.nodes.iter().any(|row| row.node != node && Some(&row.addr) == addr);
    if is_down(status, node) && !is_taken {
        warn(format_args!("node {node} is down, and does not say {what}"));
    } else {
        warn(format_args!("node {node} does not say {what}: {why}"));
    }
}

/// Finds out which nodes of a roster are really at their addresses.
pub(crate) fn roll_call(store: &mut Store, roster: Roster) -> RollCall {
    let statuses = ask_each(store, &roster, |_| survey::status());
    RollCall::new(roster, statuses)
}

/// Asks every member that passes a roll call. The others count as silent.
pub(crate) fn ask_members<T>(
    store: &mut Store,
    status: &ClusterStatus,
    question: fn() -> Question<T>,
) -> Replies<T> {
    let present = roll_call(store, Roster::all(status)).present;
    ask_each(store, &present, |_| question())
}
