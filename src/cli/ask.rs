//! Blocking requests about the cluster, to one server or to many nodes at once.
//!
//! This module only sends and waits. [`survey`] decides whom to ask and reads the replies.

use super::exit::{Failure, warn};
use super::limits::NAMES_WITHIN_MS;
use super::options::Format;
use super::suggest;
use gtstore_admin::names::{Names, mentions_node};
use gtstore_admin::survey::{self, Question, REPLY_TIMEOUT_MS, Replies, RollCall, Roster};
use gtstore_client::store::unexpected;
use gtstore_client::{Call, Outcome, Reason, Store, StoreOptions, Target};
use gtstore_protocol::ring::{Keyspace, KeyspaceSettings, Table};
use gtstore_protocol::types::{Health, NodeId};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, ClusterStatus, v1};

pub(crate) fn ask_status(store: &mut Store) -> Result<ClusterStatus, Failure> {
    let reply = store.ask(Target::Any, ClientRequest::Status)?;
    let ClientReply::Status(status) = reply else { return Err(unexpected(&reply).into()) };
    Ok(status)
}

/// Whether an error message says that the managers have no acting leader.
pub(crate) fn is_leaderless(text: &str) -> bool {
    text.contains(v1::NO_MAJORITY) || text.contains(v1::TAKING_OVER)
}

/// Asks a server for the names of the nodes. If a request fails, the names that it would have given are left out.
pub(crate) fn ask_names(store: &mut Store, whom: Target) -> Names {
    let told =
        ask_one(store, whom.clone(), &survey::security()).map(|report| report.names).unwrap_or_default();
    Names::new(&told, &ask_one(store, whom, &survey::status()).unwrap_or_default())
}

/// Asks the manager for the names of the nodes. Returns none if the names in the certificates cannot be fetched,
/// because a host name could then be taken for the name of another node.
pub(crate) fn ask_certain_names(store: &mut Store) -> Names {
    let Ok(report) = ask_one(store, Target::Manager, &survey::security()) else { return Names::default() };
    Names::new(&report.names, &ask_one(store, Target::Manager, &survey::status()).unwrap_or_default())
}

/// The names that label nodes in table output. Other formats show node numbers, so no names are fetched for them.
pub(crate) fn ask_labels(store: &mut Store, format: Format) -> Names {
    if format == Format::Table { ask_names(store, Target::Any) } else { Names::default() }
}

/// A message with the names of the nodes that it mentions. It keeps their numbers if the names do not come at once.
pub(crate) fn with_names(store: &mut Store, text: &str) -> String {
    if !mentions_node(text) {
        return text.to_owned();
    }
    let names = store.within_ms(NAMES_WITHIN_MS, |store| {
        let report = ask_one(store, Target::Any, &survey::security()).ok()?;
        Some(Names::new(&report.names, &ask_one(store, Target::Any, &survey::status()).ok()?))
    });
    names.unwrap_or_default().label_text(text)
}

/// Like [`with_names`], but only in the format for people.
pub(crate) fn labelled(store: &mut Store, format: Format, text: &str) -> String {
    if format == Format::Table { with_names(store, text) } else { text.to_owned() }
}

/// The settings of the store's keyspace. Checking them up front reports an unknown keyspace or an oversized
/// quorum once rather than per key, and even if there are no keys.
pub(crate) fn ask_settings(store: &mut Store) -> Result<KeyspaceSettings, Failure> {
    settings_in(&store.table(Target::Any)?, store.options())
}

/// Like [`ask_settings`], but looks in a table that the caller already has.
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

/// The name of the keyspace that these options choose.
pub(crate) fn keyspace_name(options: &StoreOptions) -> &str {
    if options.keyspace.is_empty() { Keyspace::DEFAULT } else { &options.keyspace }
}

/// Adds the keyspace's name to an "unknown keyspace" or "not strong" error, since a node's reply lacks the name.
/// `names` are the keyspaces that the command used.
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

/// Sends a request to each of the listed nodes concurrently, and waits until each has replied or timed out.
pub(crate) fn ask_each<T>(
    store: &mut Store,
    roster: &Roster,
    question: impl Fn(NodeId) -> Question<T>,
) -> Replies<T> {
    let (calls, round) = roster.ask(question);
    round.finish(call_nodes(store, calls))
}

/// Makes calls to nodes concurrently, and returns their outcomes in the same order.
pub(crate) fn call_nodes(store: &mut Store, calls: Vec<Call>) -> Vec<Outcome> {
    let timeout_ms = match store.options().timeout_ms {
        0 => REPLY_TIMEOUT_MS,
        ms => ms.min(REPLY_TIMEOUT_MS),
    };
    store.within_ms(timeout_ms, |store| store.many(calls, |_, call| call, Ok))
}

/// Whether the cluster reports the node as down, which means that no server hears it.
pub(crate) fn is_down(status: &ClusterStatus, node: NodeId) -> bool {
    status.nodes.iter().any(|row| row.node == node && row.health == Health::Down)
}

/// Warns that a node has not replied. `what` is the information that was asked for, and `why` is the error. The error
/// is left out if the cluster already knows that the node is down, unless another node has taken its address.
pub(crate) fn warn_silent(store: &mut Store, status: &ClusterStatus, node: NodeId, what: &str, why: &str) {
    let addr = status.nodes.iter().find(|row| row.node == node).map(|row| &row.addr);
    let is_taken = status.nodes.iter().any(|row| row.node != node && Some(&row.addr) == addr);
    let text = if is_down(status, node) && !is_taken {
        format!("node {node} is down, and does not say {what}")
    } else {
        format!("node {node} does not say {what}: {why}")
    };
    warn(with_names(store, &text));
}

/// Asks each listed node for its status, to find out whether it is really at its address.
pub(crate) fn roll_call(store: &mut Store, roster: Roster) -> RollCall {
    let statuses = ask_each(store, &roster, |_| survey::status());
    RollCall::new(roster, statuses)
}

/// Asks every member that [`roll_call`] has found at its address. The other members count as not replying.
pub(crate) fn ask_members<T>(
    store: &mut Store,
    status: &ClusterStatus,
    question: fn() -> Question<T>,
) -> Replies<T> {
    let present = roll_call(store, Roster::all(status)).present;
    ask_each(store, &present, |_| question())
}
