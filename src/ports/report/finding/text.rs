//! What each finding says: one line, which begins in lower case and has no full stop.

use super::{Debt, Dial, Finding, Holdup, Sight, names};
use crate::report::service::{Keys, Side};
use gtstore_cluster::access::certs::Concern;
use gtstore_protocol::limits::ROUND_TRIP_MS_MAX;
use gtstore_protocol::text::{counted, human_bytes, human_span, quoted};
use gtstore_protocol::types::{NodeId, Room};
use gtstore_protocol::wire::client::InDoubt;
use std::collections::BTreeSet;

/// Most keyspaces that a line names.
const KEYSPACES_SHOWN: usize = 4;

impl Finding {
    /// Describes the problem.
    pub(crate) fn text(&self) -> String {
        match self {
            Finding::NotServing { members, needed } if members < needed => {
                format!("nothing is served: {members} of the {needed} nodes needed have joined")
            }
            Finding::NotServing { .. } => {
                "nothing is served yet: sectors are being given to nodes".to_owned()
            }
            Finding::Split { sides } => split(sides),
            Finding::StoodIn { sectors, in_all } => stood_in(*sectors, *in_all),
            Finding::NoQuorum { keys } => format!(
                "reads and writes of {} are refused in {}: no quorum of owners is up",
                keys.keyspaces(),
                keys.share()
            ),
            Finding::NoMajority { keys } => format!(
                "the strong keys of {} are refused in {}: no majority of owners is up and votes",
                keys.keyspaces(),
                keys.share()
            ),
            Finding::NoWrites { keys } => format!(
                "puts to {} fail in {}: too few owners are up whose disks take them",
                keys.keyspaces(),
                keys.share()
            ),
            Finding::Learners { nodes, awaited } => format!(
                "{} may have lost writes, as in a power cut, and cannot vote on strong keys without {}",
                names(nodes),
                names(awaited)
            ),
            Finding::DiskStalled { node, ms } => {
                format!(
                    "the disk of node {node} is stalled: no sync has finished for {}",
                    human_span(ms / 1000)
                )
            }
            Finding::Unheard { node, dials } => {
                format!("node {node} serves, but the manager does not hear it{}", dialed(dials, "it dials"))
            }
            Finding::NoTls { node } => {
                format!("node {node} has no TLS yet, so a client with TLS cannot ask it")
            }
            Finding::Denies { node, why } => {
                format!("node {node} is up, but this check cannot log in there: {why}")
            }
            Finding::NoManager { why } => format!("the manager does not answer ({why})"),
            Finding::ManagerCutOff { nodes, dials } => format!(
                "the manager is cut off: it hears no node, but replies come from {}{}",
                names(nodes),
                dialed(dials, "they dial")
            ),
            Finding::Unreaped { keys, cause } => unreaped(*keys, cause),
            Finding::Clock { of, offset_ms } => {
                let whose = names(&BTreeSet::from([*of]));
                let span = human_span(offset_ms.unsigned_abs().saturating_add(500) / 1000);
                let side = if *offset_ms > 0 { "ahead of" } else { "behind" };
                format!("the clock of {whose} is {span} {side} the median of the cluster's clocks")
            }
            Finding::Certificate { of, concern } => certificate(*of, concern),
            Finding::Unrenewed { of, why } => {
                format!("the certificate of {} cannot be renewed: {why}", names(&BTreeSet::from([*of])))
            }
            Finding::ShutOut { node, fault } => format!("node {node} is shut out: its certificate {fault}"),
            Finding::ManagerFull => "the manager can change nothing: its disk is full or stalled".to_owned(),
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
                let sectors = counted((*sectors).into(), "sector");
                format!("node {node} is evicted: its copies of {sectors} are being rebuilt")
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
                format!(
                    "node {node} is owed {} ({bytes} of hints, kept by {holders})",
                    counted(*hints, "write")
                )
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
}

impl Sight {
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
                let by = self.seen.iter().rev().map(|(health, by)| format!("as {health} by {}", names(by)));
                let silent = if self.answers { "" } else { " did not answer this check; it" };
                format!("node {node}{silent} is seen {}", by.collect::<Vec<_>>().join(", and "))
            }
        }
    }
}

impl Keys {
    /// `512 of 1024 sectors`, or `all 1024 sectors`.
    fn share(&self) -> String {
        match self.sectors.len() {
            1 if self.of == 1 => "the one sector".to_owned(),
            all if all == self.of => format!("all {all} sectors"),
            some => format!("{some} of {} sectors", self.of),
        }
    }

    /// `keyspace a`, or `keyspaces a, b, c, d and 3 more`.
    fn keyspaces(&self) -> String {
        let shown: Vec<&str> = self.keyspaces.iter().take(KEYSPACES_SHOWN).map(String::as_str).collect();
        match (shown.as_slice(), self.keyspaces.len() - shown.len()) {
            ([one], _) => format!("keyspace {one}"),
            (_, 0) => format!("keyspaces {}", shown.join(", ")),
            (_, more) => format!("keyspaces {} and {more} more", shown.join(", ")),
        }
    }
}

impl Side {
    fn name(&self) -> String {
        format!("{{{}}}", self.nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "))
    }

    fn effect(&self) -> String {
        let kinds = [
            (&self.no_majority, "the strong keys of"),
            (&self.unserved, "the eventual keys of"),
            (&self.unwritable, "puts to"),
        ];
        let refused = kinds.iter().filter(|(keys, _)| !keys.sectors.is_empty());
        let refused: Vec<String> =
            refused.map(|(keys, what)| format!("{what} {} in {}", keys.keyspaces(), keys.share())).collect();
        if refused.is_empty() {
            "serves all keys".to_owned()
        } else {
            format!("refuses {}", refused.join(", and "))
        }
    }
}

fn split(sides: &[Side]) -> String {
    let names: Vec<String> = sides.iter().map(Side::name).collect();
    let effects: Vec<String> = sides.iter().map(Side::effect).collect();
    let effect = match effects.first().filter(|first| effects.iter().all(|other| other == *first)) {
        Some(same) => format!("each side {same}"),
        None => names
            .iter()
            .zip(&effects)
            .map(|(name, effect)| format!("{name} {effect}"))
            .collect::<Vec<_>>()
            .join("; "),
    };
    format!("the cluster is split into {}: {effect}", names.join(" and "))
}

fn stood_in(sectors: usize, in_all: usize) -> String {
    let help = match in_all - sectors {
        0 => "other nodes stand in".to_owned(),
        refused => format!(
            "some keys are refused in {refused} of them, and other nodes stand in for the other {sectors}"
        ),
    };
    format!("{} no quorum of owners that are up: {help}, but not for strict reads and writes", have(in_all))
}

fn dialed<'a>(dials: impl IntoIterator<Item = &'a Dial>, who: &str) -> String {
    let dial = |Dial { addr, trouble }: &Dial| {
        if trouble.is_empty() { addr.clone() } else { format!("{addr} ({trouble})") }
    };
    let dials: Vec<String> = dials.into_iter().map(dial).collect();
    if dials.is_empty() { String::new() } else { format!("; {who} {}", dials.join(" or ")) }
}

fn certificate(of: NodeId, Concern { issuer, left_s }: &Concern) -> String {
    let issuer = issuer.as_ref().map(|name| format!("the CA {} above ", quoted(name.as_bytes())));
    let state = match left_s {
        None => "is not valid yet".to_owned(),
        Some(0) => "has expired".to_owned(),
        Some(left_s) => format!("expires in {}", human_span(*left_s)),
    };
    format!("{}the certificate of {} {state}", issuer.unwrap_or_default(), names(&BTreeSet::from([of])))
}

fn unreaped(keys: u64, cause: &Holdup) -> String {
    let cause = match cause {
        Holdup::Members(members) => names(members),
        Holdup::Excluded(members) => format!("{}; reaping of the others goes on", names(members)),
        Holdup::StuckMoves(members) => format!("moves that cannot finish without {}", names(members)),
        Holdup::Moves => "the sectors that are moving".to_owned(),
        Holdup::Unknown => "reaping, although all members are up and no sector moves".to_owned(),
    };
    format!("{keys} deleted or expired {} for {cause}", if keys == 1 { "key waits" } else { "keys wait" })
}

/// A prepared transaction's id, age and first keys.
pub(in crate::report) fn describe(prepared: &InDoubt) -> String {
    const KEYS_SHOWN: usize = 3;
    let shown = prepared.keys.iter().take(KEYS_SHOWN);
    let mut keys: Vec<String> =
        shown.map(|(keyspace, key)| format!("{} in {keyspace}", quoted(key))).collect();
    if usize::from(prepared.key_count) > keys.len() {
        keys.push(format!("{} in all", prepared.key_count));
    }
    format!("{}, prepared {} ago, keys: {}", prepared.id, human_span(prepared.age_ms / 1000), keys.join(", "))
}

fn have(sectors: usize) -> String {
    if sectors == 1 { "1 sector has".to_owned() } else { format!("{sectors} sectors have") }
}

fn are(sectors: u16) -> String {
    if sectors == 1 { "1 sector is".to_owned() } else { format!("{sectors} sectors are") }
}
