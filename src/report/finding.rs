//! The problems that a cluster can have, each with its description and its advice.
//!
//! This is the only copy of that advice: `health`, `status`, `ring`, `dev`, HTTP and the page all show it.

use crate::limits::ROUND_TRIP_MS_MAX;
use crate::text::{human_bytes, human_span, quoted};
use crate::types::{Health, NodeId, Room};
use crate::wire::client::InDoubt;
use std::collections::{BTreeMap, BTreeSet};

/// The manager's id as an observer.
pub(super) const MANAGER: NodeId = NodeId(0);

/// One problem of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Finding {
    /// Too few nodes have joined, or sectors are still being assigned.
    NotServing { members: usize, needed: usize },
    /// Sectors without a quorum of live owners in the observer's view. Requests for their keys are refused unless
    /// fallbacks are available (`stood_in`).
    NoQuorum { sectors: usize, observer: NodeId, stood_in: bool },
    /// Sectors in which a strong keyspace has no majority of live owners.
    NoMajority { sectors: usize },
    /// The manager does not answer.
    NoManager { why: String },
    /// The manager answers, but hears no node, although these nodes answer.
    ManagerCutOff { nodes: BTreeSet<NodeId> },
    /// The clock of a node or of the manager is ahead of the cluster's median, or behind it if negative.
    Clock { of: NodeId, offset_ms: i64 },
    /// Deleted and expired keys are due for reaping, and wait for these members. `is_excluded`: reaping goes on without
    /// them, except for these keys.
    Unreaped { keys: u64, members: BTreeSet<NodeId>, is_excluded: bool },
    /// The certificate of a node or of the manager, or its authority, ends in this time.
    Certificate { of: NodeId, left_s: u64 },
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

/// The hints for one node, summed over all holders.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Debt {
    pub(super) hints: u64,
    pub(super) bytes: u64,
    pub(super) holders: BTreeSet<NodeId>,
}

/// Why a node's hints have not been delivered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WaitsFor {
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
pub(crate) struct Sight {
    pub(crate) node: NodeId,
    /// Whether it is known to answer requests.
    pub(crate) answers: bool,
    /// The node that answered at its address instead.
    pub(crate) replaced_by: Option<NodeId>,
    /// The observers, grouped by the health they report. The manager is 0.
    pub(crate) seen: BTreeMap<Health, BTreeSet<NodeId>>,
}

impl WaitsFor {
    fn advice(self) -> &'static str {
        match self {
            WaitsFor::Return => "Hints are delivered automatically when their node is back.",
            WaitsFor::Operator => {
                "Hints for a node that lost its directory, or whose sectors are moving, are delivered when that node \
                 is back or is given up: see 'gtstore help cluster replace'."
            }
            WaitsFor::Heirs => "Hints for a node that was given up go to the other owners automatically.",
            WaitsFor::Room => {
                "Hints for a node whose disk is full are delivered automatically once it has room."
            }
        }
    }
}

impl Sight {
    /// Whether we or any observer can reach the node.
    pub(super) fn is_up(&self) -> bool {
        self.answers || self.seen.contains_key(&Health::Up)
    }

    /// Whether we and all observers can reach the node.
    pub(super) fn is_well(&self) -> bool {
        self.answers && self.seen.keys().all(|health| health.is_up())
    }

    fn text(&self) -> String {
        let instead = self.replaced_by.map(|other| format!("; node {other} is at its address now"));
        self.how_it_is() + &instead.unwrap_or_default()
    }

    fn advice(&self) -> &'static str {
        if self.is_up() {
            "A node that some reach and others do not: if this lasts, check the network between them."
        } else if self.replaced_by.is_some() {
            "A node whose directory was lost has joined as a new one. The old one stays down, and its sectors \
             lack a copy until they are rebuilt: see 'gtstore help cluster replace'."
        } else {
            "A node that is down: if its process has ended, start it again from its data directory; its log says \
             why it ended. If the process exists, it is paused, hung or cut off from the network. If it is lost \
             for good, rebuild its copies: see 'gtstore help cluster replace'."
        }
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
    /// The stable identifier in JSON and plain output.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Finding::NotServing { .. } => "not_serving",
            Finding::NoQuorum { .. } => "no_quorum",
            Finding::NoMajority { .. } => "no_majority",
            Finding::NoManager { .. } => "manager",
            Finding::ManagerCutOff { .. } => "manager_cut_off",
            Finding::Clock { .. } => "clock",
            Finding::Certificate { .. } => "certificate",
            Finding::Unreaped { .. } => "unreaped",
            Finding::ManagerFull => "manager_disk",
            Finding::Node(_) => "node",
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

    /// The node it is about, if it is about one.
    pub(crate) fn node(&self) -> Option<NodeId> {
        match self {
            Finding::Node(Sight { node, .. })
            | Finding::TooFar { node, .. }
            | Finding::GivenUp { node, .. }
            | Finding::Owed { node, .. }
            | Finding::Lacking { node, .. }
            | Finding::NoRoom { node, .. }
            | Finding::Damaged { node, .. }
            | Finding::Forgetful { node, .. }
            | Finding::Overloaded { node, .. } => Some(*node),
            Finding::Unreaped { members, .. } => members.first().copied().filter(|_| members.len() == 1),
            Finding::Clock { of, .. } | Finding::Certificate { of, .. } => {
                Some(*of).filter(|&of| of != MANAGER)
            }
            Finding::NotServing { .. }
            | Finding::ManagerCutOff { .. }
            | Finding::NoQuorum { .. }
            | Finding::NoMajority { .. }
            | Finding::NoManager { .. }
            | Finding::ManagerFull
            | Finding::SharedAddress { .. }
            | Finding::Short { .. }
            | Finding::Lost { .. }
            | Finding::InDoubt { .. } => None,
        }
    }

    /// The number of sectors, hints, requests or transactions affected, or a clock's error in milliseconds.
    pub(crate) fn count(&self) -> Option<u64> {
        match self {
            Finding::NoQuorum { sectors, .. }
            | Finding::NoMajority { sectors }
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
            Finding::Certificate { left_s, .. } => Some(*left_s),
            Finding::NotServing { .. }
            | Finding::ManagerCutOff { .. }
            | Finding::NoManager { .. }
            | Finding::ManagerFull
            | Finding::Node(_)
            | Finding::SharedAddress { .. }
            | Finding::NoRoom { .. } => None,
        }
    }

    /// Describes the problem.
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
            Finding::NoMajority { sectors } => {
                format!("{} no majority of owners that are up: their strong keys are refused", have(*sectors))
            }
            Finding::NoManager { why } => format!("the manager does not answer ({why})"),
            Finding::ManagerCutOff { nodes } => {
                format!("the manager is cut off: it hears no node, but replies come from {}", names(nodes))
            }
            Finding::Unreaped { keys, members, is_excluded } => {
                let wait = if *keys == 1 { "key waits" } else { "keys wait" };
                let others = if *is_excluded { "; reaping of the others goes on" } else { "" };
                format!("{keys} deleted or expired {wait} for {}{others}", names(members))
            }
            Finding::Clock { of, offset_ms } => {
                let whose = names(&BTreeSet::from([*of]));
                let span = human_span(offset_ms.unsigned_abs().saturating_add(500) / 1000);
                let side = if *offset_ms > 0 { "ahead of" } else { "behind" };
                format!("the clock of {whose} is {span} {side} the median of the cluster's clocks")
            }
            Finding::Certificate { of, left_s } => {
                let whose = names(&BTreeSet::from([*of]));
                format!("the certificate of {whose}, or its authority, ends in {}", human_span(*left_s))
            }
            Finding::ManagerFull => "the manager can change nothing: its disk is full".to_owned(),
            Finding::Node(sight) => sight.text(),
            Finding::SharedAddress { addr, nodes } => {
                format!(
                    "{} advertise the same address, {addr}: only one of them is reached there",
                    names(nodes)
                )
            }
            Finding::TooFar { node, peers, round_trip_ms } => format!(
                "node {node} is too far from {}: a round trip takes {round_trip_ms} ms, and up to {ROUND_TRIP_MS_MAX} \
                 ms are served",
                names(peers)
            ),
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
            Finding::InDoubt { overdue: 1, oldest } => {
                format!("a prepared transaction is in doubt: {}", describe(oldest))
            }
            Finding::InDoubt { overdue, oldest } => {
                format!("{overdue} prepared transactions are in doubt; the oldest: {}", describe(oldest))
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
            Finding::NoMajority { .. } => {
                "No node stands in for the owner of a strong key. Until a majority is back, 'get --local' reads one \
                 copy, which may be old."
            }
            Finding::NoManager { .. } => {
                "Start the manager again. Reads and writes go on without it; no node can join, and no \
                 keyspace be made."
            }
            Finding::ManagerCutOff { .. } => {
                "Reads and writes go on without the manager; no node can join, and no keyspace be made. If this \
                 lasts, check the network between it and the nodes. If it has a new address, restart each node with \
                 that as '--manager'."
            }
            Finding::Unreaped { .. } => {
                "Bring the members back that deleted keys wait for, give them disk space, or replace them. Once a \
                 member has been down for --reap-after, only the keys that it has written wait, if most members and \
                 most owners of a key are up."
            }
            Finding::Clock { .. } => {
                "Set the wrong clock, and keep it right with NTP. Until then values with a lifetime may end early or \
                 late, and the wrong one of two concurrent writes may win."
            }
            Finding::Certificate { .. } => {
                "Nobody accepts a server whose certificate has ended. Run 'gtstore certs renew', or replace your own \
                 certificate in its folder; 'gtstore certs show DIR' tells what ends when."
            }
            Finding::ManagerFull => {
                "Free some space on the manager's disk: pending changes are then applied. Reads and writes go on."
            }
            Finding::Node(sight) => sight.advice(),
            Finding::SharedAddress { .. } => {
                "Nodes with the same address: restart each with one of its own that the other machines reach, with \
                 --advertise (and --advertise-clients, if it is given)."
            }
            Finding::TooFar { .. } => {
                "Forwarded requests time out between nodes that are too far apart: bring them closer together. If they \
                 are close, look for a congested link or a machine that is overloaded."
            }
            Finding::GivenUp { .. } => {
                "The copies of a node that was given up are rebuilt automatically: 'gtstore cluster transfers' shows \
                 the progress."
            }
            Finding::Short { .. } => {
                "Sectors have all their copies again when their owners are back, or their copies rebuilt."
            }
            Finding::Lost { .. } => {
                "A sector with no copy on a node that is up cannot be read until one of its owners is back."
            }
            Finding::Owed { waits_for, .. } => waits_for.advice(),
            Finding::Lacking { .. } => {
                "Writes that did not fit into the hints ('--hint-bytes') are repaired automatically when the node is \
                 back. While hints are full, a write that needs fallbacks for two owners may fail: restart or \
                 replace the node soon."
            }
            Finding::NoRoom { .. } => {
                "A node whose disk is full: free some space there, or add a node. If there is space, its log \
                 says which limit it has met. Writes are taken again without a restart; reads go on."
            }
            Finding::Damaged { .. } => {
                "The other owners serve and repair damaged sectors: keep them all up. A sector that stays in \
                 quarantine has another damaged copy, or no other copy. Save its data with 'gtstore-storage --dump \
                 DIR --keyspace NAME' and with export ('-r 1' reads a single copy), and import both, in this order, \
                 into a new cluster."
            }
            Finding::Forgetful { .. } => {
                "Stop no other node until the returned one has compared its copies, which takes a moment. Writes \
                 that it missed, or held only in memory, may exist only on the other nodes. After a loss of \
                 data it votes on strong keys again only once all their owners are up, or replaced."
            }
            Finding::Overloaded { .. } => {
                "Nodes that cannot keep up refuse requests that have waited too long, without applying them: reduce \
                 the load, or add nodes. If only one node is overloaded, 'gtstore ring --heat' shows the busiest \
                 sectors."
            }
            Finding::InDoubt { .. } => {
                "A prepared transaction refuses writes to its keys until it is decided. Find out what the program \
                 that prepared it has decided, and run 'gtstore tx commit ID' or 'gtstore tx abort ID'. 'gtstore tx \
                 list' shows them all."
            }
        }
    }
}

/// A prepared transaction's id, age and first keys.
pub(super) fn describe(prepared: &InDoubt) -> String {
    const KEYS_SHOWN: usize = 3;
    let shown = prepared.keys.iter().take(KEYS_SHOWN);
    let mut keys: Vec<String> =
        shown.map(|(keyspace, key)| format!("{} in {keyspace}", quoted(key))).collect();
    if usize::from(prepared.key_count) > keys.len() {
        keys.push(format!("{} in all", prepared.key_count));
    }
    format!("{}, prepared {} ago, keys: {}", prepared.id, human_span(prepared.age_ms / 1000), keys.join(", "))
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
