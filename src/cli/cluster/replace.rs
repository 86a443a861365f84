//! What the command line does around an eviction: it checks that the node is silent, asks before last copies are lost,
//! and names the certificate that stays valid.

use crate::ask::{ask_each, ask_names, ask_one};
use crate::exit::CommandResult;
use crate::output::joined;
use crate::terminal;
use gtstore_admin::eviction::{self, losses};
use gtstore_admin::survey;
use gtstore_client::{Store, Target};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::NodeId;
use std::collections::BTreeSet;

/// Why these nodes must not be evicted, if one of them answers.
pub(super) fn answering(store: &mut Store, table: &Table, dead: &BTreeSet<NodeId>) -> Option<String> {
    eviction::answering(table, &ask_each(store, &eviction::suspects(table, dead), |_| survey::status()))
}

/// Asks the user if evicting `dead` drops the last complete copy of some keys.
///
/// # Errors
/// The answer is not yes, or there is no terminal to ask at.
pub(super) fn confirm_loss(
    store: &mut Store,
    table: &Table,
    dead: &BTreeSet<NodeId>,
    yes: bool,
) -> CommandResult {
    if yes || dead.is_empty() {
        return Ok(());
    }
    let others = eviction::survivors(table, dead);
    let losses = losses(table, dead, &ask_each(store, &others, |_| survey::self_report()));
    if losses.is_empty() {
        return Ok(());
    }
    let question = format!(
        "No other node has a complete copy of:\n  {}\nLose those keys for good?",
        joined(&losses, "\n  ")
    );
    terminal::confirm(&question, false)
}

/// What to do about the certificates of evicted nodes, if the cluster has any.
pub(super) fn certificate_note(store: &mut Store, dead: &BTreeSet<NodeId>) -> Option<String> {
    dead.first()?;
    ask_one(store, Target::Manager, &survey::security()).ok()?.security.expiry?;
    let names = ask_names(store, Target::Manager);
    eviction::certificate_note(&names, dead)
}
