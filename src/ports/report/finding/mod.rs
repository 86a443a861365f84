//! The problems that a cluster can have. `text` describes each, and `advice` says what to do about it.
//!
//! This is the only copy of both: `health`, `status`, `ring`, `dev`, HTTP and the page all show them.

mod advice;
mod text;

use super::service::{Keys, Side};
use super::survey::{Dial, MANAGER};
use gtstore_cluster::access::certs::Concern;
use gtstore_protocol::types::{Health, NodeId, Room};
use gtstore_protocol::wire::client::InDoubt;
use std::collections::{BTreeMap, BTreeSet};
pub(super) use text::describe;

/// One problem of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Finding {
    /// Too few nodes have joined, or sectors are still being assigned.
    NotServing { members: usize, needed: usize },
    /// The nodes form groups that do not hear each other.
    Split { sides: Vec<Side> },
    /// Eventual keys without a quorum of live owners, even with fallbacks.
    NoQuorum { keys: Keys },
    /// Sectors without a quorum of live owners that fallbacks serve. `in_all` adds those of [`Finding::NoQuorum`].
    StoodIn { sectors: usize, in_all: usize },
    /// Strong keys without a majority of live owners that vote.
    NoMajority { keys: Keys },
    /// Keys whose puts are refused, because too many of their owners' disks are full or stalled.
    NoWrites { keys: Keys },
    /// Nodes that may have lost writes do not vote in strong shards until the absent owners are back.
    Learners { nodes: BTreeSet<NodeId>, awaited: BTreeSet<NodeId> },
    /// No sync of a node's disk has finished for this long.
    DiskStalled { node: NodeId, ms: u64 },
    /// A node serves, and only the manager does not hear it.
    Unheard { node: NodeId, dials: Option<Dial> },
    /// A node is up, but we speak TLS and it does not.
    NoTls { node: NodeId },
    /// A node is up, but denies us the connection for another reason.
    Denies { node: NodeId, why: String },
    /// The manager does not answer.
    NoManager { why: String },
    /// The manager answers, but hears no node, although these nodes answer.
    ManagerCutOff { nodes: BTreeSet<NodeId>, dials: BTreeSet<Dial> },
    /// The clock of a node or of the manager is ahead of the cluster's median, or behind it if negative.
    Clock { of: NodeId, offset_ms: i64 },
    /// Deleted and expired keys are due for reaping, and stay.
    Unreaped { keys: u64, cause: Holdup },
    /// A certificate in the chain of a node or of the manager expires soon, or is outside its dates.
    Certificate { of: NodeId, concern: Concern },
    /// A node or the manager needs a new certificate, and cannot get or use one.
    Unrenewed { of: NodeId, why: String },
    /// A node's certificate is refused. `fault` is a predicate, such as "is revoked".
    ShutOut { node: NodeId, fault: String },
    /// The manager cannot store a new table.
    ManagerFull,
    /// At least one observer cannot reach a node.
    Node(Sight),
    /// Nodes that are up advertise the same address.
    SharedAddress { addr: String, nodes: BTreeSet<NodeId> },
    /// Round trips from a node to these peers are too long to be served. The longest takes `round_trip_ms`.
    TooFar { node: NodeId, peers: BTreeSet<NodeId>, round_trip_ms: u32 },
    /// A node was evicted, and its copies of `sectors` sectors remain to be rebuilt.
    GivenUp { node: NodeId, sectors: u16 },
    /// Sectors with some copies, but not all, on nodes that are up.
    Short { sectors: usize, n: u8, fewest: usize },
    /// Sectors without a copy on a live node, and their owners.
    Lost { sectors: usize, owners: BTreeSet<NodeId> },
    /// Hints are waiting for a node.
    Owed { node: NodeId, debt: Debt, waits_for: WaitsFor },
    /// Hints for a node were dropped for lack of space; `copies` of its sector copies await anti-entropy.
    Lacking { node: NodeId, copies: u64 },
    /// A live node's disk is below its reserve, or full.
    NoRoom { node: NodeId, room: Room },
    /// A node found its log damaged.
    Damaged { node: NodeId, sectors: u16 },
    /// A node is running anti-entropy after its own outage or a peer's.
    Forgetful { node: NodeId, copies: u32 },
    /// A node is overloaded and recently refused `refused` requests.
    Overloaded { node: NodeId, refused: u32 },
    /// Prepared transactions have waited too long for their decision.
    InDoubt { overdue: usize, oldest: InDoubt },
}

/// Why dead keys are not reaped.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Holdup {
    /// Reaping waits for these members.
    Members(BTreeSet<NodeId>),
    /// Reaping goes on without these members, except for the keys that they have written.
    Excluded(BTreeSet<NodeId>),
    /// The keys' sectors move, and the moves wait for these members.
    StuckMoves(BTreeSet<NodeId>),
    /// Sectors move.
    Moves,
    /// No cause is known.
    Unknown,
}

/// The hints for one node, summed over all holders.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Debt {
    pub(super) hints: u64,
    pub(super) bytes: u64,
    pub(super) holders: BTreeSet<NodeId>,
}

/// Why a node's hints have not been delivered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WaitsFor {
    /// The node is unreachable, or has only just returned.
    Return,
    /// The node is up, but its disk is full.
    Room,
    /// An operator must decide. Either the node lost its directory and will not return, or it shares a moving
    /// slot with an unreachable node, and writes to that slot are for both.
    Operator,
    /// The node was evicted, so the hints go to the other owners.
    Heirs,
}

/// One node's health as the others see it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sight {
    pub(crate) node: NodeId,
    /// Whether it is known to answer requests.
    pub(crate) answers: bool,
    /// The node that answered at its address instead.
    pub(crate) replaced_by: Option<NodeId>,
    /// The observers, grouped by the health they report. The manager is 0.
    pub(crate) seen: BTreeMap<Health, BTreeSet<NodeId>>,
}

impl Sight {
    /// Drops the opinions of all other observers.
    pub(super) fn keep_observers(&mut self, keeps: impl Fn(NodeId) -> bool) {
        self.seen.retain(|_, observers| {
            observers.retain(|&observer| keeps(observer));
            !observers.is_empty()
        });
    }

    /// Whether we or any observer can reach the node.
    pub(super) fn is_up(&self) -> bool {
        self.answers || self.seen.contains_key(&Health::Up)
    }

    /// Whether we and all observers can reach the node.
    pub(super) fn is_well(&self) -> bool {
        self.answers && self.seen.keys().all(|health| health.is_up())
    }
}

impl Finding {
    /// The stable identifier in JSON and plain output.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Finding::NotServing { .. } => "not_serving",
            Finding::NoQuorum { .. } | Finding::StoodIn { .. } => "no_quorum",
            Finding::NoMajority { .. } => "no_majority",
            Finding::Split { .. } => "split",
            Finding::NoWrites { .. } => "no_writes",
            Finding::Learners { .. } => "learners",
            Finding::DiskStalled { .. } => "disk_stalled",
            Finding::NoManager { .. } => "manager",
            Finding::ManagerCutOff { .. } => "manager_cut_off",
            Finding::Clock { .. } => "clock",
            Finding::Certificate { .. } | Finding::Unrenewed { .. } | Finding::ShutOut { .. } => {
                "certificate"
            }
            Finding::Unreaped { .. } => "unreaped",
            Finding::ManagerFull => "manager_disk",
            Finding::Node(_) | Finding::Unheard { .. } | Finding::NoTls { .. } | Finding::Denies { .. } => {
                "node"
            }
            Finding::SharedAddress { .. } => "shared_address",
            Finding::TooFar { .. } => "distance",
            Finding::GivenUp { .. } => "given_up",
            Finding::Short { .. } => "short",
            Finding::Lost { .. } => "lost",
            Finding::Owed { .. } => "hints",
            Finding::Lacking { .. } => "hints_dropped",
            Finding::NoRoom { .. } => "disk",
            Finding::Damaged { .. } => "damaged",
            Finding::Forgetful { .. } => "refilling",
            Finding::Overloaded { .. } => "overloaded",
            Finding::InDoubt { .. } => "in_doubt",
        }
    }

    /// Whether it says that ordinary requests for some keys are refused, wherever they are sent.
    pub(super) fn is_outage(&self) -> bool {
        matches!(
            self,
            Finding::NotServing { .. }
                | Finding::NoQuorum { .. }
                | Finding::NoMajority { .. }
                | Finding::NoWrites { .. }
        )
    }

    /// The node it is about, if it is about one.
    pub(crate) fn node(&self) -> Option<NodeId> {
        match self {
            Finding::Node(Sight { node, .. })
            | Finding::Unheard { node, .. }
            | Finding::NoTls { node }
            | Finding::Denies { node, .. }
            | Finding::ShutOut { node, .. }
            | Finding::DiskStalled { node, .. }
            | Finding::TooFar { node, .. }
            | Finding::GivenUp { node, .. }
            | Finding::Owed { node, .. }
            | Finding::Lacking { node, .. }
            | Finding::NoRoom { node, .. }
            | Finding::Damaged { node, .. }
            | Finding::Forgetful { node, .. }
            | Finding::Overloaded { node, .. } => Some(*node),
            Finding::Learners { nodes, .. }
            | Finding::Unreaped {
                cause: Holdup::Members(nodes) | Holdup::Excluded(nodes) | Holdup::StuckMoves(nodes),
                ..
            } => nodes.first().copied().filter(|_| nodes.len() == 1),
            Finding::Clock { of, .. } | Finding::Certificate { of, .. } | Finding::Unrenewed { of, .. } => {
                Some(*of).filter(|&of| of != MANAGER)
            }
            Finding::NotServing { .. }
            | Finding::ManagerCutOff { .. }
            | Finding::Unreaped { cause: Holdup::Moves | Holdup::Unknown, .. }
            | Finding::Split { .. }
            | Finding::NoQuorum { .. }
            | Finding::NoMajority { .. }
            | Finding::NoWrites { .. }
            | Finding::NoManager { .. }
            | Finding::ManagerFull
            | Finding::SharedAddress { .. }
            | Finding::StoodIn { .. }
            | Finding::Short { .. }
            | Finding::Lost { .. }
            | Finding::InDoubt { .. } => None,
        }
    }

    /// The number of sides, sectors, keys, hints, requests or transactions, or a time in milliseconds.
    pub(crate) fn count(&self) -> Option<u64> {
        match self {
            Finding::NoQuorum { keys } | Finding::NoMajority { keys } | Finding::NoWrites { keys } => {
                Some(keys.sectors.len() as u64)
            }
            Finding::Split { sides } => Some(sides.len() as u64),
            Finding::DiskStalled { ms, .. } => Some(*ms),
            Finding::StoodIn { sectors, .. }
            | Finding::Short { sectors, .. }
            | Finding::Lost { sectors, .. } => Some(*sectors as u64),
            Finding::InDoubt { overdue, .. } => Some(*overdue as u64),
            Finding::TooFar { round_trip_ms, .. } => Some(u64::from(*round_trip_ms)),
            Finding::Owed { debt, .. } => Some(debt.hints),
            Finding::Lacking { copies, .. } => Some(*copies),
            Finding::Overloaded { refused: count, .. } | Finding::Forgetful { copies: count, .. } => {
                Some(u64::from(*count))
            }
            Finding::Damaged { sectors, .. } | Finding::GivenUp { sectors, .. } => Some(u64::from(*sectors)),
            Finding::Unreaped { keys, .. } => Some(*keys),
            Finding::Clock { offset_ms, .. } => Some(offset_ms.unsigned_abs()),
            Finding::Certificate { concern, .. } => concern.left_s,
            Finding::NotServing { .. }
            | Finding::ManagerCutOff { .. }
            | Finding::NoManager { .. }
            | Finding::ManagerFull
            | Finding::Node(_)
            | Finding::Unheard { .. }
            | Finding::NoTls { .. }
            | Finding::Denies { .. }
            | Finding::Unrenewed { .. }
            | Finding::ShutOut { .. }
            | Finding::Learners { .. }
            | Finding::SharedAddress { .. }
            | Finding::NoRoom { .. } => None,
        }
    }
}

/// Lists the findings under a headline, then each piece of their advice once. `None` if there are no findings.
pub fn explain(findings: &[Finding]) -> Option<String> {
    (!findings.is_empty())
        .then(|| format!("Not all is well:\n{}\n{}", listed(findings), what_to_do(findings)))
}

/// One indented line for each finding.
pub(super) fn listed(findings: &[Finding]) -> String {
    findings.iter().map(|finding| format!("  {}\n", finding.text())).collect()
}

/// Each piece of the findings' advice once, in their order.
pub(super) fn what_to_do(findings: &[Finding]) -> String {
    let mut said = BTreeSet::new();
    let advice = findings.iter().map(Finding::advice).filter(|&advice| said.insert(advice));
    advice.fold("What to do:".to_owned(), |text, advice| text + "\n  " + advice)
}

/// `node 1`, or `nodes 1, 2`, or `nodes 1, 2 and the manager`.
pub(super) fn names(observers: &BTreeSet<NodeId>) -> String {
    let nodes: Vec<String> =
        observers.iter().filter(|&&node| node != MANAGER).map(ToString::to_string).collect();
    let plural = if nodes.len() == 1 { "" } else { "s" };
    match (nodes.is_empty(), observers.contains(&MANAGER)) {
        (true, _) => "the manager".to_owned(),
        (false, true) => format!("node{plural} {} and the manager", nodes.join(", ")),
        (false, false) => format!("node{plural} {}", nodes.join(", ")),
    }
}
