//! The Redis databases, for `status`, plans and the web console: each one's master and copies, and where it moves.
//! An import also asks here for the settings of a database that it creates.
//!
//! Only the nodes know which owner leads, since they choose it without the manager. So the master is the node that most
//! of them name.

use super::directory;
use super::exchange::Broadcast;
use super::finding::names;
use super::json::object;
use super::procedure::{Contact, Step, broadcast};
use super::service::Side;
use super::survey::{REPLY_TIMEOUT_MS, Survey};
use gtstore_protocol::ring::{DatabaseOptions, Level, Table};
use gtstore_protocol::types::{Epoch, KeyspaceId, NodeId, SectorId};
use gtstore_protocol::wire::operator::{OperatorReply, OperatorRequest};
use gtstore_protocol::wire::{DatabaseMove, DatabasePlan};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// Which node runs a database's commands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Master {
    Node(NodeId),
    /// The database is spread, so each node runs the commands of some of its keys.
    Several,
    /// No node can have its commands served.
    Missing,
    /// The nodes that have answered are of a release that does not say.
    Unknown,
}

/// A numbered database that exists.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Database {
    pub keyspace: KeyspaceId,
    pub name: &'static str,
    pub master: Master,
    /// The nodes that have a complete copy; empty if the database is spread.
    pub owners: BTreeSet<NodeId>,
    /// How many copies each key should have.
    pub copies: u8,
    /// The fewest copies that any key has on nodes that are up.
    pub copies_up: usize,
}

impl Master {
    /// The stable name in JSON.
    pub fn word(self) -> &'static str {
        match self {
            Self::Node(_) => "node",
            Self::Several => "several",
            Self::Missing => "none",
            Self::Unknown => "unknown",
        }
    }
}

impl Database {
    pub fn json(&self) -> Map<String, Value> {
        let master = if let Master::Node(node) = self.master { Some(node.0) } else { None };
        object([
            ("keyspace", self.name.into()),
            ("master", master.into()),
            ("led_by", self.master.word().into()),
            ("owners", self.owners.iter().map(|node| node.0).collect()),
            ("copies", self.copies.into()),
            ("copies_up", self.copies_up.into()),
        ])
    }
}

/// The databases of a surveyed cluster, as the side `best` serves them. `up` are the nodes that some server reaches.
pub(crate) fn of(survey: &Survey, best: &Side, up: &BTreeSet<NodeId>) -> Vec<Database> {
    let Some(table) = &survey.table else { return Vec::new() };
    let database = |(keyspace, name): (KeyspaceId, &'static str)| {
        let holders = |sector| table.holders_of((keyspace, sector));
        let is_together = table.homes.now.contains_key(&keyspace);
        let sectors = table.sector_ids().take(if is_together { 1 } else { usize::MAX });
        let master = match table.has_one_leader(keyspace) {
            false => Master::Several,
            true if best.no_majority.keyspaces.contains(name) => Master::Missing,
            true => named_master(survey, keyspace),
        };
        Database {
            keyspace,
            name,
            master,
            owners: holders(SectorId(0)).filter(|_| is_together).collect(),
            copies: table.copies_of(keyspace).now,
            copies_up: sectors
                .map(|it| holders(it).filter(|node| up.contains(node)).count())
                .min()
                .unwrap_or(0),
        }
    };
    table.databases().map(database).collect()
}

fn named_master(survey: &Survey, keyspace: KeyspaceId) -> Master {
    let named = survey.supplements.values().flat_map(|it| &it.masters).filter(|it| it.0 == keyspace);
    let named = Vec::from_iter(named.map(|it| it.1));
    match named.iter().max_by_key(|&node| named.iter().filter(|&other| other == node).count()) {
        Some(&node) => Master::Node(node),
        None if survey.supplements.len() < survey.views.len() => Master::Unknown,
        None => Master::Missing,
    }
}

/// What a plan does to the databases.
#[derive(Debug, Default)]
pub struct Moves(Option<Vec<(&'static str, DatabaseMove)>>);

impl Moves {
    /// Reads the manager's reply. The moves stay unknown if that is not about the plan of this `epoch`, or if the
    /// manager is of a release that does not say.
    pub fn new(reply: Result<DatabasePlan, String>, epoch: Epoch, table: &Table) -> Self {
        let named = |it: DatabaseMove| Some((table.databases().find(|known| known.0 == it.keyspace)?.1, it));
        let plan = reply.ok().filter(|plan| plan.epoch == epoch);
        Self(plan.map(|plan| plan.moves.into_iter().filter_map(named).collect()))
    }

    /// A sentence for each database that changes, with the nodes' numbers.
    pub fn sentences(&self) -> Vec<String> {
        self.0.iter().flatten().map(|(name, change)| sentence(name, change)).collect()
    }

    /// An object for each database that changes; null if that is not known.
    pub fn json(&self) -> Value {
        let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect();
        let row = |(name, change): &(&str, DatabaseMove)| {
            object([
                ("keyspace", (*name).into()),
                ("from", ids(&change.from)),
                ("to", ids(&change.to)),
                ("master", change.master.0.map(|node| node.0).into()),
                ("master_after", change.master.1.map(|node| node.0).into()),
                ("text", sentence(name, change).into()),
            ])
        };
        self.0.as_ref().map(|moves| moves.iter().map(row).collect::<Value>()).into()
    }
}

fn sentence(name: &str, DatabaseMove { from, to, master, .. }: &DatabaseMove) -> String {
    let [from_nodes, to_nodes] = [from, to].map(|nodes| names(&nodes.iter().copied().collect()));
    let copies = match (from.len(), to.len(), master) {
        (0, 0, (None, None)) => "is spread, so some of its keys move".to_owned(),
        (0, 0, _) => "stays on its nodes".to_owned(),
        (0, ..) => format!("is copied to {to_nodes}"),
        (_, 0, _) => format!("leaves {from_nodes}"),
        (..) => format!("moves from {from_nodes} to {to_nodes}"),
    };
    let master = match *master {
        (Some(old), Some(new)) if old == new => format!(", and node {old} stays its master"),
        (Some(old), Some(new)) => format!(", and node {new} replaces node {old} as its master"),
        (None, Some(new)) => format!(", and node {new} becomes its master"),
        (_, None) => String::new(),
    };
    format!("The database {name} {copies}{master}.")
}

/// Asks the nodes for their options for new databases. The result is `None` unless all that answer agree.
pub fn options(contact: &Contact) -> Step<Option<DatabaseOptions>> {
    if contact.table.as_ref().is_none_or(|table| table.level < Level::THIRTEEN) {
        return Step::Done(None);
    }
    let up = directory::nodes(&contact.status).into_iter().filter(|node| !node.is_down);
    let asked = Broadcast {
        cluster: contact.status.cluster_id,
        servers: up.map(|node| node.at).collect(),
        request: OperatorRequest::DatabaseOptions,
        timeout_ms: REPLY_TIMEOUT_MS,
    };
    broadcast(asked).map(|replies| {
        let mut options = replies.into_iter().filter_map(|reply| {
            if let Ok(OperatorReply::DatabaseOptions(options)) = reply { Some(options) } else { None }
        });
        options.next().filter(|first| options.all(|other| other == *first))
    })
}
