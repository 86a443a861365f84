//! The problems that a cluster can have, each with its description and its advice.
//!
//! This is the only copy of that advice: `health`, `status`, `ring`, `dev`, HTTP and the page all show it.

use crate::text::human_bytes;
use crate::types::{Health, NodeId, Room};
use std::collections::{BTreeMap, BTreeSet};

/// Who the manager is among observers.
pub(super) const MANAGER: NodeId = NodeId(0);

/// One thing that is not well.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Finding {
    /// Too few nodes have joined for anything to be served, or sectors are being given out.
    NotServing { members: usize, needed: usize },
    /// Sectors with too few owners that are up, as this observer sees them: their keys are refused, unless
    /// others stand in.
    NoQuorum { sectors: usize, observer: NodeId, stood_in: bool },
    /// The manager does not answer.
    NoManager { why: String },
    /// The manager cannot store a new table.
    ManagerFull,
    /// A node is not up to everybody.
    Node(Sight),
    /// A node is given up, and what it had in so many sectors is yet to be rebuilt elsewhere.
    GivenUp { node: NodeId, sectors: u16 },
    /// Sectors with some copies, but not all, on nodes that are up.
    Short { sectors: usize, n: u8, fewest: usize },
    /// Sectors without a copy on a node that is up, and who has them.
    Lost { sectors: usize, owners: BTreeSet<NodeId> },
    /// Writes are kept for a node that has missed them.
    Owed { node: NodeId, debt: Debt, waits_for: WaitsFor },
    /// A node lacks writes for which hints had no room: so many of its copies of sectors are yet to be compared
    /// with another owner's.
    Lacking { node: NodeId, copies: u64 },
    /// The disk of a node that is up has no room for more values, or for anything.
    NoRoom { node: NodeId, room: Room },
    /// A node found its log damaged.
    Damaged { node: NodeId, sectors: u16 },
    /// A node was away, or others were, and its copies are being compared with theirs.
    Forgetful { node: NodeId, copies: u32 },
    /// A node cannot keep up with what it is asked, and has refused so many requests.
    Overloaded { node: NodeId, refused: u32 },
}

/// What all holders together keep for a node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Debt {
    pub(super) hints: u64,
    pub(super) bytes: u64,
    pub(super) holders: BTreeSet<NodeId>,
}

/// Why writes that are owed to a node have not been handed over.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WaitsFor {
    /// It is away, or has just come back.
    Return,
    /// It is up, and its disk has no room.
    Room,
    /// An operator's word. Either it is up, and shares sectors that are on their way with a node that is
    /// away, for what is written then is for both; or its directory was lost, and it will not be back.
    Operator,
    /// Nothing: it was given up, and the other owners are to have them.
    Heirs,
}

/// How a node is to the others.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Sight {
    pub(crate) node: NodeId,
    /// Whether it answered our own question.
    pub(crate) answers: bool,
    /// Who answered in its place.
    pub(crate) replaced_by: Option<NodeId>,
    /// Who sees it how; the manager is 0.
    pub(crate) seen: BTreeMap<Health, BTreeSet<NodeId>>,
}

impl Sight {
    /// Whether its copies can be had, by us or by others.
    pub(super) fn is_up(&self) -> bool {
        self.answers || self.seen.contains_key(&Health::Up)
    }

    /// Whether everybody finds it up.
    pub(super) fn is_well(&self) -> bool {
        self.answers && self.seen.keys().all(|health| health.is_up())
    }

    fn text(&self) -> String {
        let instead = self.replaced_by.map(|other| format!("; node {other} is at its address now"));
        self.how_it_is() + &instead.unwrap_or_default()
    }

    fn how_it_is(&self) -> String {
        let node = self.node;
        let mut seen = self.seen.iter().rev();
        match (seen.next(), seen.next()) {
            (None, _) => format!("node {node} does not answer"),
            (Some((health, by)), None) if !self.answers && !health.is_up() => {
                format!("node {node} is {health}, as seen by {}", names(by))
            }
            (Some(_), _) => {
                let by = self.seen.iter().rev().map(|(health, by)| format!("{health} to {}", names(by)));
                let silent = (!self.answers).then(|| "it does not answer here".to_owned());
                let all: Vec<String> = by.chain(silent).collect();
                format!("node {node} is {}", all.join("; "))
            }
        }
    }
}

impl Finding {
    /// A word for programs.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Finding::NotServing { .. } => "not_serving",
            Finding::NoQuorum { .. } => "no_quorum",
            Finding::NoManager { .. } => "manager",
            Finding::ManagerFull => "manager_disk",
            Finding::Node(_) => "node",
            Finding::GivenUp { .. } => "given_up",
            Finding::Short { .. } => "short",
            Finding::Lost { .. } => "lost",
            Finding::Owed { .. } => "hints",
            Finding::Lacking { .. } => "hints_dropped",
            Finding::NoRoom { .. } => "disk",
            Finding::Damaged { .. } => "damaged",
            Finding::Forgetful { .. } => "refilling",
            Finding::Overloaded { .. } => "overloaded",
        }
    }

    /// The node it is about, if it is about one.
    pub(crate) fn node(&self) -> Option<NodeId> {
        match self {
            Finding::Node(Sight { node, .. })
            | Finding::GivenUp { node, .. }
            | Finding::Owed { node, .. }
            | Finding::Lacking { node, .. }
            | Finding::NoRoom { node, .. }
            | Finding::Damaged { node, .. }
            | Finding::Forgetful { node, .. }
            | Finding::Overloaded { node, .. } => Some(*node),
            Finding::NotServing { .. }
            | Finding::NoQuorum { .. }
            | Finding::NoManager { .. }
            | Finding::ManagerFull
            | Finding::Short { .. }
            | Finding::Lost { .. } => None,
        }
    }

    /// Sectors, hints or requests, where it counts some.
    pub(crate) fn count(&self) -> Option<u64> {
        match self {
            Finding::NoQuorum { sectors, .. }
            | Finding::Short { sectors, .. }
            | Finding::Lost { sectors, .. } => Some(*sectors as u64),
            Finding::Owed { debt, .. } => Some(debt.hints),
            Finding::Lacking { copies, .. } => Some(*copies),
            Finding::Overloaded { refused: count, .. } | Finding::Forgetful { copies: count, .. } => {
                Some(u64::from(*count))
            }
            Finding::Damaged { sectors, .. } | Finding::GivenUp { sectors, .. } => Some(u64::from(*sectors)),
            Finding::NotServing { .. }
            | Finding::NoManager { .. }
            | Finding::ManagerFull
            | Finding::Node(_)
            | Finding::NoRoom { .. } => None,
        }
    }

    /// What is not well.
    pub(crate) fn text(&self) -> String {
        match self {
            Finding::NotServing { members, needed } if members < needed => {
                format!("nothing is served: {members} of the {needed} nodes needed have joined")
            }
            Finding::NotServing { .. } => {
                "nothing is served yet: sectors are being given to nodes".to_owned()
            }
            Finding::NoQuorum { sectors, observer, stood_in } => {
                let what = if *stood_in {
                    "other nodes stand in, but not for strict reads and writes"
                } else {
                    "reads and writes of their keys are refused"
                };
                let observer = names(&BTreeSet::from([*observer]));
                format!("{} no quorum of owners that are up, as seen by {observer}: {what}", have(*sectors))
            }
            Finding::NoManager { why } => format!("the manager does not answer ({why})"),
            Finding::ManagerFull => "the manager can change nothing: its disk is full".to_owned(),
            Finding::Node(sight) => sight.text(),
            Finding::GivenUp { node, sectors } => {
                format!("node {node} is given up as dead: its copies of {sectors} sectors are being rebuilt")
            }
            Finding::Short { sectors, n, fewest } => {
                format!(
                    "{} fewer than {n} copies on nodes that are up (the fewest: {fewest})",
                    have(*sectors)
                )
            }
            Finding::Lost { sectors, owners } => {
                format!("{} no copy on a node that is up; their owners: {}", have(*sectors), names(owners))
            }
            Finding::Owed { node, debt: Debt { hints, bytes, holders }, .. } => {
                let (bytes, holders) = (human_bytes(*bytes), names(holders));
                let writes = if *hints == 1 { "write" } else { "writes" };
                format!("node {node} is owed {hints} {writes} ({bytes} of hints, kept by {holders})")
            }
            Finding::Lacking { node, copies } => {
                let copies = if *copies == 1 { "1 copy".to_owned() } else { format!("{copies} copies") };
                format!(
                    "node {node} lacks writes for which hints had no room: {copies} of sectors to compare with its own"
                )
            }
            Finding::NoRoom { node, room: Room::Full } => {
                format!("node {node} refuses every write: its disk is full, or no file can be opened")
            }
            Finding::NoRoom { node, room: Room::Low | Room::Enough } => {
                format!("node {node} refuses puts: less is free on its disk than its reserve")
            }
            Finding::Damaged { node, sectors } => {
                format!(
                    "node {node} has found its log damaged: {} in quarantine, to be filled again",
                    are(*sectors)
                )
            }
            Finding::Forgetful { node, copies } => {
                let copies = if *copies == 1 { "1 copy".to_owned() } else { format!("{copies} copies") };
                format!(
                    "node {node} was away, or others were, and compares its copies with theirs: {copies} of sectors \
                     to go"
                )
            }
            Finding::Overloaded { node, refused } => {
                let requests = if *refused == 1 { "request" } else { "requests" };
                format!("node {node} cannot keep up: it has just refused {refused} {requests}")
            }
        }
    }

    /// What the operator can do about it.
    pub(crate) fn advice(&self) -> &'static str {
        match self {
            Finding::NotServing { members, needed } if members < needed => {
                "Start more nodes with gtstore-storage."
            }
            Finding::NotServing { .. } => "Look again in a moment.",
            Finding::NoQuorum { stood_in: true, .. } => {
                "Most reads and writes go on: other nodes stand in. Those of keys without any owner that is up, and \
                 with '--strict', wait until owners are back."
            }
            Finding::NoQuorum { .. } => {
                "Reads and writes go on once enough owners are back. Until then a key that has one copy on a node \
                 that is up can be read with '-r 1'."
            }
            Finding::NoManager { .. } => {
                "Start the manager again. Reads and writes go on without it; no node can join, and no \
                 keyspace be made."
            }
            Finding::ManagerFull => {
                "Free some space on the manager's disk: what was asked of it is done then. Reads and writes go on."
            }
            Finding::Node(sight) if sight.is_up() => {
                "A node that some reach and others do not: look again in a moment, then at the network \
                 between them."
            }
            Finding::Node(Sight { replaced_by: Some(_), .. }) => {
                "A node whose directory was lost has joined as a new one; the old one stays down, and what \
                 it had stays a copy short until it is rebuilt: see 'gtstore help cluster replace'."
            }
            Finding::Node(_) => {
                "A node that is down: if its process has ended, start it again from its data directory; the \
                 log there says why it ended. If it runs, it stands still, or the network to it is cut. If it \
                 is lost for good, have its copies rebuilt: see 'gtstore help cluster replace'."
            }
            Finding::GivenUp { .. } => {
                "What was given up is rebuilt from other copies without your doing: 'gtstore cluster transfers' \
                 shows how far that is."
            }
            Finding::Short { .. } => {
                "Sectors have all their copies again when their owners are back, or their copies rebuilt."
            }
            Finding::Lost { .. } => {
                "What has no copy on a node that is up cannot be read until one of its owners is back."
            }
            Finding::Owed { waits_for: WaitsFor::Return, .. } => {
                "Hints are handed over without your doing, once their node is back."
            }
            Finding::Owed { waits_for: WaitsFor::Operator, .. } => {
                "Hints that wait for a node whose directory was lost, or whose sectors are on their way, are handed \
                 over when that node is back, or is given up: see 'gtstore help cluster replace'."
            }
            Finding::Owed { waits_for: WaitsFor::Heirs, .. } => {
                "Hints for a node that was given up go to the other owners, without your doing."
            }
            Finding::Owed { waits_for: WaitsFor::Room, .. } => {
                "Hints owed to a node whose disk is full are handed over without your doing, once it has room."
            }
            Finding::Lacking { .. } => {
                "What hints had no room for ('--hint-bytes') comes when owners compare their copies, without your \
                 doing, once the node is back. While hints are full a write that needs others to stand in for two \
                 owners may fail: have the node back soon, or have it replaced."
            }
            Finding::NoRoom { .. } => {
                "A node whose disk is full: free some space there, or add a node. If there is space, its log \
                 says which limit it has met. Writes are taken again without a restart; reads go on."
            }
            Finding::Damaged { .. } => {
                "Other owners serve what is damaged, and fill it again: keep them up, all of them. What \
                 stays in quarantine has another damaged copy, or no other: get it out with 'gtstore-storage \
                 --dump DIR --keyspace NAME' and with export ('-r 1' reads a single copy), and import both, in \
                 this order, into a new cluster."
            }
            Finding::Forgetful { .. } => {
                "Stop no other node before one that is back has compared its copies: what it has missed, or had in \
                 memory alone, may be on the other nodes only. That takes a moment."
            }
            Finding::Overloaded { .. } => {
                "Nodes that cannot keep up refuse what has waited for too long, with nothing done, and go on with \
                 the rest: ask less, or add nodes. If all of it comes to one node, 'gtstore ring --heat' shows \
                 what is asked for most."
            }
        }
    }
}

/// Lists the findings, then each piece of their advice once. `None` if there are no findings.
pub(crate) fn explain(findings: &[Finding]) -> Option<String> {
    let advice: BTreeSet<&str> = findings.iter().map(Finding::advice).collect();
    let advice: String = advice.iter().map(|advice| format!("\n  {advice}")).collect();
    let found: String = findings.iter().map(|finding| format!("  {}\n", finding.text())).collect();
    (!findings.is_empty()).then(|| format!("Not all is well:\n{found}\nWhat to do:{advice}"))
}

fn have(sectors: usize) -> String {
    if sectors == 1 { "1 sector has".to_owned() } else { format!("{sectors} sectors have") }
}

fn are(sectors: u16) -> String {
    if sectors == 1 { "1 sector is".to_owned() } else { format!("{sectors} sectors are") }
}

/// `node 1`, or `nodes 1, 2`, or `nodes 1, 2 and the manager`.
fn names(observers: &BTreeSet<NodeId>) -> String {
    let nodes: Vec<String> =
        observers.iter().filter(|&&node| node != MANAGER).map(ToString::to_string).collect();
    let plural = if nodes.len() == 1 { "" } else { "s" };
    match (nodes.is_empty(), observers.contains(&MANAGER)) {
        (true, _) => "the manager".to_owned(),
        (false, true) => format!("node{plural} {} and the manager", nodes.join(", ")),
        (false, false) => format!("node{plural} {}", nodes.join(", ")),
    }
}
