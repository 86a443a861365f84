//! Rivals: processes that join with a data directory that another incarnation already uses.
//!
//! A restarted node may join before its old connection has closed. That looks like a second process with the same
//! directory: a cloned machine (perhaps cloned before its first join), or a directory shared by two hosts. Two
//! processes must not answer for one copy, so the rival is rejected while the first process answers:
//!
//! ```text
//! Join with the directory of a queued join --> rival, waits until the first process is connected
//! Join with the directory of a connected node, in another incarnation --> rival; the first is sent Contested
//!   its connection closes, or it is silent for REPORT_STALE_MS --> the rival is admitted, the first is stopped
//!   it replies Here                                            --> the rival is rejected
//! ```
//! Only `Here` proves that the first process is alive, since other messages may have been sent before it died. Its
//! silence counts from `Contested` on: before that the manager may have been stalled, or too busy to take its
//! reports.
//!
//! A node that joins with the address of another member is a rival of that member in the same way. It may be the
//! successor of a node that has lost its disk, or have a copy of that node's configuration.

use super::Manager;
use super::io::Output;
use crate::limits::REPORT_STALE_MS;
use gtstore_protocol::types::{ConnId, Incarnation, Instant, NodeId};
use gtstore_protocol::wire::manager::{Join, ManagerToNode};

/// A deferred join.
#[derive(Debug)]
pub(super) struct Rival {
    pub(super) conn: ConnId,
    join: Join,
    /// The connection on which the first process was sent `Contested`, and when.
    asked: Option<(ConnId, Instant)>,
    /// Whether the first process has replied `Here`.
    is_refuted: bool,
}

/// The decision about a joining process that claims the directory or address of another (the first) process.
enum Verdict {
    /// The first process has not been admitted yet, or may be about to connect.
    Waits,
    /// The first process is this node, and has not replied yet.
    Asks(NodeId),
    LetIn,
    /// The first process is this node, and has replied.
    TurnedAway(NodeId),
}

impl Manager {
    /// Defers a join if another process may use its data directory or its address. Otherwise returns the join.
    pub(super) fn defer_rival(&mut self, now: Instant, conn: ConnId, join: Join) -> Option<Join> {
        self.rivals.retain(|rival| rival.conn != conn);
        let is_first = |(first, waiting): &(ConnId, Join)| {
            *first != conn && waiting.incarnation != join.incarnation && waiting.disk_uuid == join.disk_uuid
        };
        let is_contested = self.first_of(conn, &join).is_some()
            || self.queued.joins.iter().any(is_first)
            || self.is_address_unsettled(now, &join);
        if !is_contested {
            return Some(join);
        }
        self.rivals.push(Rival { conn, join, asked: None, is_refuted: false });
        None
    }

    /// The connected node whose data directory or address a joining process claims.
    fn first_of(&self, conn: ConnId, join: &Join) -> Option<NodeId> {
        let is_connected = |&node: &NodeId| self.members.connection(node).is_some();
        self.members.rival(conn, join).or_else(|| self.others_at(join).find(is_connected))
    }

    /// The other members that are listed at the address of a joining node. There are none if the joining node is itself
    /// listed at that address already, because it may then keep the address.
    fn others_at(&self, join: &Join) -> impl Iterator<Item = NodeId> {
        let there = || self.table.present().filter(|(_, member)| member.addr == join.addr);
        let is_its_own = there().any(|(_, member)| member.disk_uuid == join.disk_uuid);
        there().map(|(node, _)| node).filter(move |_| !is_its_own)
    }

    /// Whether another node with a join's address waits to be admitted, or has not had the time to connect.
    fn is_address_unsettled(&self, now: Instant, join: &Join) -> bool {
        let is_other =
            |(_, other): &(ConnId, Join)| other.addr == join.addr && other.disk_uuid != join.disk_uuid;
        self.queued.joins.iter().any(is_other) || (now < self.known_at() && self.awaits_member_at(join))
    }

    fn awaits_member_at(&self, join: &Join) -> bool {
        self.others_at(join).any(|node| self.members.seen(node).is_none())
    }

    /// Records a node's `Here` reply to `Contested`.
    pub(super) fn note_here(&mut self, conn: ConnId, rival: Incarnation) {
        let is_it = |other: &&mut Rival| {
            other.asked.is_some_and(|asked| asked.0 == conn) && other.join.incarnation == rival
        };
        self.rivals.iter_mut().filter(is_it).for_each(|rival| rival.is_refuted = true);
    }

    /// Decides the deferred joins. A process that claims another's directory or address is admitted if the other is
    /// gone, and rejected if the other has replied.
    pub(super) fn settle_rivals(&mut self, now: Instant, out: &mut Vec<Output>) {
        for mut rival in std::mem::take(&mut self.rivals) {
            match self.judge(now, &rival) {
                Verdict::Waits => self.rivals.push(rival),
                Verdict::Asks(node) => {
                    let asked = rival.asked.map(|asked| asked.0);
                    if let Some(conn) = self.members.connection(node).filter(|&first| asked != Some(first)) {
                        rival.asked = Some((conn, now));
                        let message = ManagerToNode::Contested { rival: rival.join.incarnation };
                        out.push(Output::Node { conn, message });
                    }
                    self.rivals.push(rival);
                }
                // Any further processes that claim this directory or address now compete with the one that is admitted
                // here.
                Verdict::LetIn => self.queue_join(now, rival.conn, rival.join, out),
                Verdict::TurnedAway(node) if self.members.rival(rival.conn, &rival.join).is_none() => {
                    let text = format!(
                        "node {node} runs, and advertises {} too; give this node an address of its own that the other \
                         machines reach, with --host or --advertise",
                        rival.join.addr
                    );
                    log::warn!("a node may not join: {text}");
                    out.push(Output::Node { conn: rival.conn, message: ManagerToNode::Rejected { text } });
                }
                Verdict::TurnedAway(node) => {
                    let first = self.table.members.get(&node).map_or("", |member| member.addr.as_str());
                    log::warn!(
                        "a second process has the data directory of node {node}, at {}: it is turned away, for the one \
                         at {first} answers",
                        rival.join.addr
                    );
                    let life = self.members.seen(node).map(|seen| seen.incarnation).unwrap_or_default();
                    let message = ManagerToNode::Taken { first: first.to_owned(), life };
                    out.push(Output::Node { conn: rival.conn, message });
                }
            }
        }
    }

    fn judge(&self, now: Instant, rival: &Rival) -> Verdict {
        let is_queued = self.queued.joins.iter().any(|(_, first)| first.disk_uuid == rival.join.disk_uuid);
        if is_queued || self.is_address_unsettled(now, &rival.join) {
            return Verdict::Waits;
        }
        match self.first_of(rival.conn, &rival.join) {
            Some(node) if rival.is_refuted => Verdict::TurnedAway(node),
            Some(_) if self.silent_at(rival).is_some_and(|at| at <= now) => Verdict::LetIn,
            Some(node) => Verdict::Asks(node),
            None => Verdict::LetIn,
        }
    }

    /// When the first process times out if it stays silent; `None` before it is sent `Contested`.
    fn silent_at(&self, rival: &Rival) -> Option<Instant> {
        let first = self.first_of(rival.conn, &rival.join)?;
        let (_, asked_at) = rival.asked?;
        let since = asked_at.max(self.members.heard(first)?).max(self.awake_since?);
        Some(since.after_ms(REPORT_STALE_MS))
    }

    /// The earliest time at which a contested process times out.
    pub(super) fn rivals_at(&self) -> Option<Instant> {
        let known_at = self.known_at();
        let awaits_member =
            self.awake_at < known_at && self.rivals.iter().any(|rival| self.awaits_member_at(&rival.join));
        self.rivals
            .iter()
            .filter_map(|rival| self.silent_at(rival))
            .chain(awaits_member.then_some(known_at))
            .min()
    }
}
