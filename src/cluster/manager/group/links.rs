//! The connections to other managers, with the last heartbeat received on each and what has been sent on it.
//!
//! Two managers usually have two connections, since each dials the other. Heartbeats go on both, and decrees and votes
//! on one, so a large table does not make its sender seem silent. A manager also dials its own address, which is how it
//! finds itself in a list.

use super::io::Output;
use super::messages::{GroupMessage, Heartbeat};
use super::record::{Ballot, Mark, Record};
use crate::limits::GROUP_LINK_IDLE_MS;
use gtstore_protocol::limits::members::GROUP_SILENT_MS;
use gtstore_protocol::types::{ConnId, DiskUuid, Instant};
use gtstore_protocol::wire::hello::clusters_meet;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Links {
    open: BTreeMap<ConnId, Link>,
    /// The addresses that are dialed, each with its last failure.
    dialed: BTreeMap<String, String>,
}

#[derive(Debug)]
struct Link {
    /// The address that this manager dialed to open the connection; `None` if the other manager opened it.
    addr: Option<String>,
    /// The peer's latest heartbeat; `None` before its first, and once it has fallen silent.
    heartbeat: Option<Heartbeat>,
    heard_at: Instant,
    sent_heartbeat: Option<Heartbeat>,
    /// The number of the newest chosen value, and the ballot of the newest proposal, that were sent on this link.
    sent: (u64, Ballot),
}

impl Links {
    pub(super) fn open(&mut self, now: Instant, conn: ConnId, addr: Option<String>) {
        if let Some(trouble) = addr.as_ref().and_then(|addr| self.dialed.get_mut(addr)) {
            trouble.clear();
        }
        self.open.insert(
            conn,
            Link { addr, heartbeat: None, heard_at: now, sent_heartbeat: None, sent: Default::default() },
        );
    }

    pub(super) fn close(&mut self, conn: ConnId) {
        self.open.remove(&conn);
    }

    pub(super) fn fail(&mut self, addr: &str, why: String) {
        if let Some(trouble) = self.dialed.get_mut(addr) {
            *trouble = why;
        }
    }

    pub(super) fn hear(&mut self, now: Instant, conn: ConnId, heartbeat: Heartbeat) {
        if let Some(link) = self.open.get_mut(&conn) {
            (link.heartbeat, link.heard_at) = (Some(heartbeat), now);
        }
    }

    /// Makes `addrs` the set of dialed addresses, and drops the links that were dialed to any other.
    pub(super) fn dial(&mut self, addrs: BTreeSet<String>, out: &mut Vec<Output>) {
        if self.dialed.keys().eq(&addrs) {
            return;
        }
        self.open.retain(|_, link| link.addr.as_ref().is_none_or(|addr| addrs.contains(addr)));
        let mut before = std::mem::take(&mut self.dialed);
        self.dialed =
            addrs.iter().map(|addr| (addr.clone(), before.remove(addr).unwrap_or_default())).collect();
        out.push(Output::Dial(addrs));
    }

    /// Forgets the heartbeats of silent managers, closes dead connections, and schedules this manager's next heartbeat.
    pub(super) fn beat(&mut self, now: Instant, out: &mut Vec<Output>) {
        self.open.retain(|&conn, link| {
            link.sent_heartbeat = None;
            link.heartbeat.take_if(|_| now >= link.heard_at.after_ms(GROUP_SILENT_MS));
            let is_dead = now >= link.heard_at.after_ms(GROUP_LINK_IDLE_MS);
            out.extend(is_dead.then_some(Output::Close(conn)));
            !is_dead
        });
    }

    /// Sends each manager what it lacks of this manager's synced Paxos state, and then the heartbeat that describes
    /// that state.
    pub(super) fn send_state(&mut self, record: &Record, own: Heartbeat, out: &mut Vec<Output>) {
        let (Mark { number, voted, .. }, mut served) = (own.mark, vec![own.start]);
        for (&conn, link) in &mut self.open {
            let mut send = |message| out.push(Output::Peer { conn, message });
            if let Some(heartbeat) =
                link.heartbeat.filter(|heartbeat| clusters_meet(heartbeat.cluster_id, own.cluster_id))
                && !served.contains(&heartbeat.start)
            {
                served.push(heartbeat.start);
                let has = link.sent.max((heartbeat.mark.number, heartbeat.mark.voted));
                if let Some(decree) = record.decree.as_ref().filter(|_| has.0 < number) {
                    send(GroupMessage::Decree(decree.clone()));
                }
                if let Some(vote) = record.vote.as_ref().filter(|_| has < (number, voted)) {
                    send(GroupMessage::Vote(vote.clone()));
                }
                link.sent = (number, voted);
            }
            if link.sent_heartbeat.replace(own) != Some(own) {
                send(GroupMessage::Heartbeat(own));
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty() && self.dialed.is_empty()
    }

    pub(super) fn has(&self, conn: ConnId) -> bool {
        self.open.contains_key(&conn)
    }

    /// The heartbeats of the managers that are not silent, each with its connection and the time of its arrival.
    pub(super) fn heartbeats(&self) -> impl Iterator<Item = (ConnId, Heartbeat, Instant)> {
        self.open.iter().filter_map(|(&conn, link)| Some((conn, link.heartbeat?, link.heard_at)))
    }

    /// The latest heartbeat of a data directory.
    pub(super) fn of(&self, id: DiskUuid) -> Option<Heartbeat> {
        let its = self.heartbeats().filter(|(_, heartbeat, _)| heartbeat.id == id);
        its.max_by_key(|&(_, Heartbeat { mark, .. }, at)| (mark.number, mark.promise, mark.voted, at))
            .map(|it| it.1)
    }

    /// Whether a process other than the sender of this heartbeat runs on a copy of the sender's data directory.
    pub(super) fn has_twin(&self, of: &Heartbeat) -> bool {
        self.heartbeats().any(|(_, heartbeat, _)| heartbeat.id == of.id && heartbeat.start != of.start)
    }

    /// The heartbeat of the manager that answers at an address.
    pub(super) fn at(&self, addr: &str) -> Option<Heartbeat> {
        self.open.values().find(|link| link.addr.as_deref() == Some(addr))?.heartbeat
    }

    /// Whether the manager at an address has been heard after this time.
    pub(super) fn has_heard(&self, addr: &str, since: Instant) -> bool {
        self.open.values().any(|link| link.addr.as_deref() == Some(addr) && link.heard_at > since)
    }

    /// Why no manager answers at an address.
    pub(super) fn trouble(&self, addr: &str) -> &str {
        self.dialed.get(addr).filter(|why| !why.is_empty()).map_or("it is silent", String::as_str)
    }
}
