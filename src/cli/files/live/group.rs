//! The servers that share the source's history, and whether one of them has taken its place. It does no I/O.
//!
//! A replaced master does not know that it is replaced. But its successor was one of its replicas, and had to leave it.
//! So each server that was ever seen replicating with the source is remembered, and one that has left is asked what it
//! has become.

use super::address::Peer;
use super::doubt::Doubt;
use super::source::Info;
use super::survey::inner;
use crate::limits::{SOURCE_CHAIN_MAX, SOURCE_PEERS_MAX, SOURCE_REPLICA_LAG_S_MAX};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

/// Asks servers for their INFO over new connections, and returns an answer for each.
pub(super) type Ask<'a> = &'a dyn Fn(&[Peer]) -> Vec<io::Result<Info>>;

pub(super) struct Group {
    source: Peer,
    members: BTreeMap<Peer, Member>,
    /// The most servers that have replicated together.
    size_max: usize,
    /// The history that the source had when its address led to a server with other writes.
    repointed_in: Option<String>,
}

#[derive(Default)]
struct Member {
    contact: Contact,
    /// What its last answer has shown. It holds while the member is down, since its writes may come back with it.
    doubt: Option<Doubt>,
}

/// Whether a member's address leads to it from here. Behind NAT it may lead nowhere, or to an unrelated server, whose
/// answers and refusals would mean nothing.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum Contact {
    #[default]
    Untried,
    Works,
    Fails,
}

/// The result of an inspection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Finding {
    /// The source's replication id, for which the rest holds.
    pub(super) history: String,
    /// The offset at which a copy has all that the master had. If the master cannot be asked, this is one byte beyond
    /// its replica's offset, so that it takes a sign of life from the master to get there.
    pub(super) goal: u64,
    /// The gravest doubt.
    pub(super) doubt: Option<Doubt>,
    /// A server that has left, and whose address refuses connections. Its process has ended, or a firewall answers.
    pub(super) refusing: Option<Peer>,
}

/// The servers that replicate with the source now.
#[derive(Default)]
struct Attached {
    peers: BTreeSet<Peer>,
    /// Their number, with the source. `peers` may have the source too, under the address that its master sees.
    size: usize,
    /// The replicas that are listed for the first time, and are already cut off. They are missed from the start.
    unheard: usize,
    goal: u64,
}

impl Group {
    pub(super) fn new(source: Peer) -> Self {
        Self { source, members: BTreeMap::new(), size_max: 0, repointed_in: None }
    }

    /// Looks for a server that has taken the source's place. `info` is the source's section on replication.
    pub(super) fn inspect(&mut self, info: &Info, ask: Ask<'_>) -> Finding {
        let history = info.field("master_replid").unwrap_or_default();
        let attached = self.climb(info, history, ask);
        self.size_max = self.size_max.max(attached.size + attached.unheard);
        let is_due = |peer: &Peer, member: &Member| match member.contact {
            Contact::Untried => true,
            Contact::Works => !attached.peers.contains(peer),
            Contact::Fails => false,
        };
        let due = self.members.iter().filter(|(peer, member)| is_due(peer, member)).map(|(peer, _)| peer);
        let peers = Vec::from_iter(BTreeSet::from_iter(due.chain([&self.source])).into_iter().cloned());
        let answers = ask(&peers);
        let answers = BTreeMap::from_iter(peers.into_iter().zip(answers));

        // The address may well refuse new connections, or lead to the cluster already, to keep the writers away.
        if let Some(Ok(there)) = answers.get(&self.source)
            && there.field("gtstore_version").is_none()
            && has_other_writes(there, history)
        {
            self.repointed_in = Some(history.to_owned());
        }
        let mut doubts = Vec::from_iter(
            self.repointed_in.as_ref().filter(|then| *then == history).map(|_| Doubt::Repointed),
        );
        // A replica that restarts may come back at another address. It is not missed if the group has its size again.
        let is_whole = attached.size == self.size_max;
        let mut refusing = None;
        self.members.retain(|peer, member| {
            let is_known = answers.get(peer).is_some_and(|answer| member.learn(peer, answer, history));
            if attached.peers.contains(peer) {
                member.doubt = None;
            } else if member.doubt.is_some() {
                doubts.extend(member.doubt.clone());
            } else if is_whole {
                return answers.get(peer).is_some_and(Result::is_ok) && is_known;
            } else if !is_known {
                doubts.push(Doubt::Silent(peer.clone()));
            } else if answers.get(peer).is_some_and(Result::is_err) {
                refusing = Some(peer.clone());
            }
            true
        });
        let doubt = doubts.into_iter().min_by_key(|doubt| (!doubt.is_final(), !doubt.is_alarming()));
        Finding { history: history.to_owned(), goal: attached.goal, doubt, refusing }
    }

    /// Goes from the source up to its master, if it is a replica, and notes the replicas of each server on the way.
    fn climb(&mut self, info: &Info, history: &str, ask: Ask<'_>) -> Attached {
        let mut attached = Attached { size: 1, ..Attached::default() };
        let (mut server, mut info) = (self.source.clone(), info.clone());
        for _ in 0..SOURCE_CHAIN_MAX {
            for (replica, is_lively) in replicas(&info, &server) {
                attached.unheard += usize::from(!is_lively && !self.members.contains_key(&replica));
                self.admit(&replica);
                attached.size += usize::from(is_lively && attached.peers.insert(replica));
            }
            attached.goal = info.number("master_repl_offset").unwrap_or_default();
            if info.field("role") != Some("slave") {
                return attached;
            }
            let named = info.field("master_host").zip(info.field("master_port"));
            let Some(master) = named.and_then(|(host, port)| Peer::parse(host, port)) else { break };
            server = master.seen_from(&server);
            attached.peers.insert(server.clone());
            let Some(member) = self.admit(&server).filter(|it| it.contact != Contact::Fails) else { break };
            let answer = ask(std::slice::from_ref(&server)).pop().and_then(Result::ok);
            let answer = answer.filter(|answer| answer.field("master_replid") == Some(history));
            member.note_contact(answer.is_some());
            let Some(answer) = answer else { break };
            info = answer;
        }
        Attached { size: attached.size + 1, goal: attached.goal.saturating_add(1), ..attached }
    }

    fn admit(&mut self, peer: &Peer) -> Option<&mut Member> {
        let has_room = self.members.len() < SOURCE_PEERS_MAX || self.members.contains_key(peer);
        has_room.then(|| self.members.entry(peer.clone()).or_default())
    }
}

impl Member {
    /// The first attempt decides, because it is made while the member is known to run.
    fn note_contact(&mut self, is_reached: bool) {
        if self.contact == Contact::Untried {
            self.contact = if is_reached { Contact::Works } else { Contact::Fails };
        }
    }

    /// Takes an answer of the member. Returns whether it shows what the member is, or that its process has ended.
    fn learn(&mut self, peer: &Peer, answer: &io::Result<Info>, history: &str) -> bool {
        let is_heir = |info: &Info| info.field("master_replid2") == Some(history);
        self.note_contact(answer.as_ref().is_ok_and(|it| it.field("role") == Some("slave") || is_heir(it)));
        match answer {
            _ if self.contact == Contact::Fails => false,
            Ok(info) => {
                let is_promoted = is_heir(info) && info.field("role") == Some("master");
                let doubt = if is_promoted { Doubt::Promoted } else { Doubt::Estranged };
                self.doubt = has_other_writes(info, history).then(|| doubt(peer.clone()));
                true
            }
            Err(error) => error.kind() == ErrorKind::ConnectionRefused,
        }
    }
}

/// The replicas that `server` lists, each with whether it is still heard. A master lists one that is cut off for a
/// minute. One without a port is a program such as this import, which cannot be promoted.
fn replicas(info: &Info, server: &Peer) -> Vec<(Peer, bool)> {
    let replica = |(_, row): (&str, &str)| {
        let peer = Peer::parse(inner(row, "ip")?, inner(row, "port")?)?.seen_from(server);
        let lag_s = inner(row, "lag").and_then(|lag| lag.parse::<u64>().ok()).unwrap_or_default();
        Some((peer, inner(row, "state") != Some("online") || lag_s <= SOURCE_REPLICA_LAG_S_MAX))
    };
    info.fields().filter(|(name, _)| is_numbered(name, "slave")).filter_map(replica).collect()
}

/// Whether a server may have taken writes that are not in `history`.
fn has_other_writes(info: &Info, history: &str) -> bool {
    if info.field("master_replid") == Some(history) {
        false
    } else if info.field("master_replid2") == Some(history) {
        // The second offset is that of the first byte of its own history.
        info.number("master_repl_offset") >= info.number("second_repl_offset")
    } else {
        // A replica that has just restarted has an id of its own until it has found its master.
        info.field("master_link_status") != Some("down")
            && info.fields().any(|(name, _)| is_numbered(name, "db"))
    }
}

/// Whether a name is `stem` and a number, as `db0` is.
fn is_numbered(name: &str, stem: &str) -> bool {
    name.strip_prefix(stem).is_some_and(|number| number.parse::<u32>().is_ok())
}
