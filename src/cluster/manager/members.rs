//! The manager's view of nodes: their connections, their latest reports, and the rules for joining.

use super::Manager;
use super::flush;
use super::io::Output;
use super::leaders;
use crate::limits::REPORT_STALE_MS;
use bytes::Bytes;
use gtstore_protocol::limits::MEMBERS_MAX;
use gtstore_protocol::limits::members::{MESH_MEMBERS_MAX, REPORT_MS};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::{DatabaseOptions, Level, Member, MemberState, Table, check_descent};
use gtstore_protocol::types::{ConnId, DiskUuid, Epoch, Incarnation, Instant, NodeId, Now, Room};
use gtstore_protocol::wire::manager::{Capacity, Join, ManagerToNode, NodeToManager};
use gtstore_protocol::wire::{Vitals, decode_table};
use std::collections::{BTreeMap, BTreeSet};

/// Time after which a node's report shows whether a peer has fallen silent, in milliseconds. It allows for the failure
/// detector's verdict and for one report interval.
const VERDICT_MS: u64 = 4000;
/// [`VERDICT_MS`] for a large cluster, where most nodes learn of a failure only by gossip.
const DISTANT_VERDICT_MS: u64 = 6000;

/// Member connections and the latest report from each.
#[derive(Clone, Debug, Default)]
pub(super) struct Members {
    seen: BTreeMap<NodeId, Seen>,
    by_conn: BTreeMap<ConnId, NodeId>,
    by_disk: BTreeMap<DiskUuid, NodeId>,
}

/// A node that has joined since this manager started.
#[derive(Clone, Debug)]
pub(super) struct Seen {
    conn: Option<ConnId>,
    /// The epoch that the node joined with, or that was last sent on this connection.
    sent_epoch: Epoch,
    joined: Instant,
    /// The epoch of a table that has the node at its present address.
    listed_at: Epoch,
    heard: Instant,
    /// Whether the node has sent a report since it joined.
    has_reported: bool,
    pub(super) vitals: Vitals,
    pub(super) space: Option<Capacity>,
    pub(super) memory: Option<Capacity>,
    /// Peers that do not answer this node, and the node itself if it is new and takes no writes.
    silent: BTreeSet<NodeId>,
    pub(super) incarnation: Incarnation,
    pub(super) starts: u32,
}

impl Members {
    pub(super) fn connections(&self) -> Vec<ConnId> {
        self.by_conn.keys().copied().collect()
    }

    /// The epoch of the table that a node has reported to be on its disk, since it last joined.
    pub(super) fn stored_epoch(&self, node: NodeId) -> Option<Epoch> {
        self.seen.get(&node).filter(|seen| seen.has_reported).map(|seen| seen.vitals.epoch)
    }

    pub(super) fn seen(&self, node: NodeId) -> Option<&Seen> {
        self.seen.get(&node)
    }

    /// Records that a member is sent the table of `epoch`. Returns the epoch it had before.
    pub(super) fn note_sent(&mut self, conn: ConnId, epoch: Epoch) -> Option<Epoch> {
        Some(std::mem::replace(&mut self.seen_on(conn)?.sent_epoch, epoch))
    }

    /// Drops former members from the next table, to make room. A node that is still connected is kept, since it has yet
    /// to learn that it has left.
    fn forget_former(&mut self, table: &Table, next: &mut Table) {
        next.forget_former(|node| self.connection(node).is_some() || !table.is_former(node));
        self.seen.retain(|&node, _| !next.has_forgotten(node));
        self.by_disk.retain(|_, node| !next.has_forgotten(*node));
    }

    fn seen_on(&mut self, conn: ConnId) -> Option<&mut Seen> {
        self.seen.get_mut(self.by_conn.get(&conn)?)
    }

    /// The member on a connection.
    pub(super) fn on_connection(&self, conn: ConnId) -> Option<NodeId> {
        self.by_conn.get(&conn).copied()
    }

    /// The node, if any, that uses the data directory of `join` on another connection and in another incarnation.
    pub(super) fn rival(&self, conn: ConnId, join: &Join) -> Option<NodeId> {
        let node = *self.by_disk.get(&join.disk_uuid)?;
        let seen = self.seen.get(&node)?;
        let is_other = seen.conn.is_some_and(|first| first != conn) && seen.incarnation != join.incarnation;
        is_other.then_some(node)
    }

    /// A member's connection.
    pub(super) fn connection(&self, node: NodeId) -> Option<ConnId> {
        self.seen.get(&node).and_then(|seen| seen.conn)
    }

    pub(super) fn is_any_connected(&self) -> bool {
        !self.by_conn.is_empty()
    }

    /// When a member was last heard; `None` if not since this manager started.
    pub(super) fn heard(&self, node: NodeId) -> Option<Instant> {
        self.seen.get(&node).map(|seen| seen.heard)
    }

    /// Whether a node is connected and has reported lately.
    pub(super) fn is_up(&self, node: NodeId, now: Instant) -> bool {
        self.seen
            .get(&node)
            .is_some_and(|seen| seen.conn.is_some() && now.micros_since(seen.heard) < REPORT_STALE_MS * 1000)
    }

    /// Whether a node has reported that none of its copies is damaged or may lack writes.
    pub(super) fn is_whole(&self, node: NodeId) -> bool {
        self.seen
            .get(&node)
            .is_some_and(|seen| seen.has_reported && seen.vitals.damaged == 0 && seen.vitals.forgetful == 0)
    }

    /// Whether a new member has reported that it takes no writes.
    pub(super) fn refuses_writes(&self, node: NodeId) -> bool {
        self.seen
            .get(&node)
            .is_some_and(|seen| seen.vitals.room != Room::Enough || seen.silent.contains(&node))
    }

    /// Whether `node` has not reported `other` as silent.
    pub(super) fn may_hear(&self, node: NodeId, other: NodeId) -> bool {
        node == other || self.seen.get(&node).is_none_or(|seen| !seen.silent.contains(&other))
    }

    /// Whether `node` is up and has heard `other` well after the manager last did.
    pub(super) fn still_hears(&self, node: NodeId, other: NodeId, now: Instant) -> bool {
        let since = self.heard(other).unwrap_or_default();
        let is_later = |seen: &Seen| seen.heard >= since.max(seen.joined).after_ms(self.verdict_ms());
        self.is_up(node, now) && self.may_hear(node, other) && self.seen.get(&node).is_some_and(is_later)
    }

    /// Whether the last report of `reporter` is recent enough to reveal a broken link to `newcomer`. Normally the
    /// report must come after the failure detector has had its time. With `is_prompt`, nodes report a new peer as
    /// silent until it answers, so any report under a table that lists the newcomer is enough.
    pub(super) fn has_reported_on(&self, reporter: NodeId, newcomer: NodeId, is_prompt: bool) -> bool {
        let Some((report, new)) = self.seen.get(&reporter).zip(self.seen.get(&newcomer)) else {
            return false;
        };
        let has_table = is_prompt && report.vitals.epoch >= new.listed_at;
        report.has_reported && (has_table || report.heard >= new.joined.after_ms(self.verdict_ms()))
    }

    /// Whether a node has connected so lately that its peers may not have reached it yet.
    pub(super) fn is_recent(&self, node: NodeId, now: Instant) -> bool {
        self.seen.get(&node).is_some_and(|seen| now < seen.joined.after_ms(self.verdict_ms() + 2 * REPORT_MS))
    }

    fn verdict_ms(&self) -> u64 {
        if self.seen.len() < MESH_MEMBERS_MAX { VERDICT_MS } else { DISTANT_VERDICT_MS }
    }

    /// Checks that a connection that is assigned to a node is that node's current one.
    pub(super) fn check_connections(&self) -> Result<(), String> {
        for (&conn, node) in &self.by_conn {
            // A connected node may be missing from `seen`, if the manager has adopted a table that no longer lists it.
            if self.seen.get(node).is_some_and(|seen| seen.conn != Some(conn)) {
                return Err(format!(
                    "connection {} is assigned to node {node}, which does not use it",
                    conn.0
                ));
            }
        }
        Ok(())
    }

    /// The lowest epoch that a connected node has durably; none if no node is connected.
    pub(super) fn lowest_epoch(&self, now: Instant) -> Option<Epoch> {
        let up = self.seen.iter().filter(|entry| self.is_up(*entry.0, now));
        up.map(|entry| entry.1.vitals.epoch).min()
    }
}

impl Manager {
    pub(super) fn on_node(&mut self, now: Now, conn: ConnId, message: NodeToManager, out: &mut Vec<Output>) {
        match message {
            NodeToManager::Join(join) => {
                self.queued.joins.retain(|waiting| waiting.0 != conn);
                if let Some(join) = self.defer_rival(now.mono, conn, join) {
                    self.queue_join(now.mono, conn, join, out);
                }
            }
            NodeToManager::Report { vitals, silent } => {
                let Some(node) = self.members.on_connection(conn) else { return };
                if let Some(seen) = self.members.seen_on(conn) {
                    seen.heard = now.mono;
                    (seen.vitals, seen.has_reported) = (vitals, true);
                    seen.silent = silent.into_iter().collect();
                }
                self.void_arrivals_in_minority(node);
                if self.left_out.contains(&node) && !self.held_back(now.mono, &self.table).contains(&node) {
                    self.left_out.remove(&node);
                    self.plan_soon(now.mono);
                }
            }
            NodeToManager::Memory(memory) => {
                if let Some(seen) = self.members.seen_on(conn) {
                    seen.memory = Some(memory);
                }
            }
            NodeToManager::Space(space) => {
                if let Some(seen) = self.members.seen_on(conn) {
                    seen.space = Some(space);
                }
            }
            NodeToManager::Streamed(arrived) => self.note_arrived(conn, &arrived),
            NodeToManager::Resizing { since, is_done } => self.note_resizing(now.mono, conn, since, is_done),
            NodeToManager::Leave => self.note_leave(conn),
            NodeToManager::Here { rival } => self.note_here(conn, rival),
            // Send only a table that is durable. A table that is still being stored is sent later, in full if
            // necessary.
            NodeToManager::WantTable => {
                let (epoch, bytes) = self.durable.clone();
                self.members.note_sent(conn, epoch);
                out.push(Output::Node { conn, message: ManagerToNode::Table(bytes) });
            }
            NodeToManager::AskTime(asked) => {
                out.push(Output::Node { conn, message: ManagerToNode::Time { asked, wall: now.wall } });
            }
            NodeToManager::Drained { epoch, keyspaces } => {
                self.note_drained(now.mono, conn, epoch, &keyspaces);
            }
            NodeToManager::WantKeyspace { name, durability, placement } => {
                let options = DatabaseOptions { durability, placement: placement.unwrap_or_default() };
                self.note_wanted(now.mono, conn, name, options);
            }
            NodeToManager::WantFlush { keyspace, .. } => out.push(flush::flushed(conn, keyspace, false)),
            NodeToManager::WantSeal { keyspace, name } => self.note_seal(now.mono, conn, keyspace, name, out),
            NodeToManager::Flush { keyspace, seal } => {
                self.note_flush(now.mono, flush::Order { conn, keyspace, seal }, out);
            }
            NodeToManager::WantLeader { keyspace, node } => {
                self.note_wanted_leader(now.mono, leaders::Wish { conn, keyspace, node }, out);
            }
            NodeToManager::Lost { keyspace, copies } => self.note_lost(now.mono, conn, keyspace, copies),
            NodeToManager::Machine { name } => self.note_machine(conn, name),
            NodeToManager::HandedOver => self.note_handed_over(conn),
            NodeToManager::Table(bytes) => self.adopt(now, bytes, out),
        }
    }

    /// Queues a join, to be decided with the next table.
    pub(super) fn queue_join(&mut self, now: Instant, conn: ConnId, join: Join, out: &mut Vec<Output>) {
        if let Some(roll_call) = &mut self.roll_call {
            roll_call.note(now, join.disk_uuid);
        }
        if join.epoch > self.table.epoch && join.node != NodeId(0) {
            log::warn!(
                "node {} has a table of epoch {}, newer than ours of {}: asking for it",
                join.node,
                join.epoch,
                self.table.epoch
            );
            self.behind = Some((conn, join.epoch));
            out.push(Output::Node { conn, message: ManagerToNode::OfferTable });
        }
        self.queued.joins.push((conn, join));
    }

    /// Adopts a member's newer table, which exists if this manager was restored from an old copy.
    fn adopt(&mut self, now: Now, bytes: Bytes, out: &mut Vec<Output>) {
        let table = match decode_table(bytes) {
            Ok(table) => table,
            Err(error) => return log::warn!("the table that was offered cannot be read: {error}"),
        };
        if table.cluster_id != self.table.cluster_id || table.epoch <= self.table.epoch {
            return;
        }
        if self.behind.is_some_and(|(_, epoch)| epoch <= table.epoch) {
            self.behind = None;
        }
        // The member's table must descend from ours. During the roll call, compare it with the table that the roll call
        // has kept: the members never saw the tables that this manager made before they connected.
        let known = self.roll_call.as_ref().map_or(&self.table, |roll_call| &roll_call.table);
        if let Err(fault) = check_descent(known, &table) {
            return log::error!(
                "a member has a table of epoch {} that is not adopted, for {fault}: another manager has made it, \
                 started from an old copy of this one's directory",
                table.epoch
            );
        }
        log::warn!("adopting the members' table of epoch {}", table.epoch);
        if let Err(fault) = check_descent(&self.table, &table) {
            log::error!("that table undoes the changes since this manager's start: {fault}");
        }
        if let Some(roll_call) = &mut self.roll_call {
            roll_call.table = table.clone();
        }
        self.plan_soon(now.mono);
        self.store(now, table, out);
    }

    pub(super) fn gone(&mut self, conn: ConnId) {
        self.queued.forget(conn);
        self.spoken.remove(&conn);
        self.rivals.retain(|rival| rival.conn != conn);
        if let Some(node) = self.members.by_conn.remove(&conn)
            && let Some(seen) = self.members.seen.get_mut(&node)
            && seen.conn == Some(conn)
        {
            seen.conn = None;
            log::info!("node {node} is no longer connected");
        }
        if self.behind.is_some_and(|(holder, _)| holder == conn) {
            // The node with the newer table may be gone for good. If it returns, it reports its epoch again.
            self.behind = None;
        }
    }

    /// Admits or rejects the queued joins. Returns the connections of the admitted nodes.
    pub(super) fn grant_joins(
        &mut self,
        now: Now,
        next: &mut Table,
        replies: &mut Vec<Output>,
    ) -> Vec<ConnId> {
        let mut joined = Vec::new();
        for (conn, join) in std::mem::take(&mut self.queued.joins) {
            let new = next.next_node;
            if join.node == NodeId(0) && next.members.values().all(|it| it.disk_uuid != join.disk_uuid) {
                self.members.forget_former(&self.table, next);
            }
            match admit(next, &join, self.planted) {
                Ok(node) => {
                    if node == new && !join.manual {
                        self.plan_soon(now.mono);
                    }
                    match &join.client_addr {
                        Some(addr) => next.client_addrs.insert(node, addr.clone()),
                        None => next.client_addrs.remove(&node),
                    };
                    self.warn_of_shared_address(now.mono, next, node);
                    let is_listed = self.table.members.get(&node).is_some_and(|it| it.addr == join.addr);
                    let listed_at = if is_listed { self.table.epoch } else { next.epoch };
                    replies.extend(self.meet(now, conn, node, listed_at, &join));
                    let cluster_id = next.cluster_id;
                    replies.push(Output::Node { conn, message: ManagerToNode::Joined { node, cluster_id } });
                    joined.push(conn);
                }
                Err(text) => {
                    log::warn!("a node at {} may not join: {text}", join.addr);
                    replies.push(Output::Node { conn, message: ManagerToNode::Rejected { text } });
                }
            }
        }
        joined
    }

    /// Logs it if a node that joins advertises the address of one that is up.
    fn warn_of_shared_address(&self, now: Instant, table: &Table, node: NodeId) {
        let addrs = |id| {
            table.members.get(&id).map(|member| &member.addr).into_iter().chain(table.client_addrs.get(&id))
        };
        for (other, _) in table.present().filter(|&(id, _)| id != node && self.members.is_up(id, now)) {
            if let Some(addr) = addrs(node).find(|addr| addrs(other).any(|theirs| theirs == *addr)) {
                log::warn!(
                    "nodes {other} and {node} both advertise {addr}, where only one of them can be reached: give each \
                     its own address with --advertise or --advertise-clients"
                );
            }
        }
    }

    /// Registers a node's connection. If an earlier process with the same directory did not answer (see `rivals`),
    /// returns the message that stops it should it resume.
    fn meet(
        &mut self,
        now: Now,
        conn: ConnId,
        node: NodeId,
        listed_at: Epoch,
        join: &Join,
    ) -> Option<Output> {
        log::info!("node {node} at {} is connected", join.addr);
        self.members.by_conn.retain(|_, known| *known != node);
        self.members.by_conn.insert(conn, node);
        self.members.by_disk.insert(join.disk_uuid, node);
        let seen = Seen {
            conn: Some(conn),
            sent_epoch: join.epoch,
            joined: now.mono,
            listed_at,
            heard: now.mono,
            has_reported: false,
            vitals: Vitals { epoch: join.epoch, ..Vitals::default() },
            space: None,
            memory: None,
            silent: BTreeSet::new(),
            incarnation: join.incarnation,
            starts: join.starts,
        };
        let before = self.members.seen.insert(node, seen)?;
        let first = before.conn.filter(|&first| first != conn && before.incarnation != join.incarnation)?;
        let text = format!(
            "it was silent, and another process has taken its place as node {node}, at {}",
            join.addr
        );
        Some(Output::Node { conn: first, message: ManagerToNode::Rejected { text } })
    }
}

/// Enters a node into the table, or finds it there. Joining twice is harmless.
fn admit(next: &mut Table, join: &Join, planted: Planted) -> Result<NodeId, String> {
    let by_disk = next.members.iter().find(|entry| entry.1.disk_uuid == join.disk_uuid).map(|entry| *entry.0);
    let by_disk = match by_disk {
        None if planted.is(Mutant::KnowByAddress) => take_for_another(next, join),
        known => known,
    };
    let node = match (join.node, by_disk) {
        (NodeId(0), Some(known)) => known,
        (NodeId(0), None) => return enter(next, join),
        (id, Some(known)) if id == known => known,
        (id, None) if next.has_forgotten(id) => {
            return Err(format!(
                "node {id} is no longer a member; its data is untouched; \
                 start it with an empty directory to join as a new node"
            ));
        }
        (id, _) => {
            return Err(format!(
                "node {id} is not known here with this data directory; \
                 start it with its own directory, or with an empty one to join as a new node"
            ));
        }
    };
    let Some(member) = next.members.get_mut(&node) else {
        return Err(format!("node {node} is not in the table"));
    };
    if member.state == MemberState::Left {
        return Err(format!(
            "node {node} has left the cluster for good; its data is untouched; \
             start it with an empty directory to join as a new node"
        ));
    }
    if matches!(member.state, MemberState::Lost | MemberState::Removed) {
        return Err(format!(
            "node {node} was evicted as dead, and its sectors are other nodes' now; its data is untouched; \
             start it with an empty directory to join as a new node"
        ));
    }
    member.addr.clone_from(&join.addr);
    member.zone.clone_from(&join.zone);
    Ok(node)
}

/// Planted bug: identifies a node by its address, so that an empty disk passes for the previous one.
fn take_for_another(next: &mut Table, join: &Join) -> Option<NodeId> {
    let is_there = |member: &Member| member.addr == join.addr && member.may_own();
    let (&node, member) = next.members.iter_mut().find(|entry| is_there(entry.1))?;
    member.disk_uuid = join.disk_uuid;
    Some(node)
}

fn enter(next: &mut Table, join: &Join) -> Result<NodeId, String> {
    if next.members.len() >= MEMBERS_MAX {
        next.level
            .permit(Level::TEN, &format!("a join after {MEMBERS_MAX} members, former ones included,"))?;
        return Err(format!("the cluster has {MEMBERS_MAX} members, the most there can be"));
    }
    let node = next.next_node;
    next.next_node = NodeId(node.0 + 1);
    let member = Member {
        addr: join.addr.clone(),
        disk_uuid: join.disk_uuid,
        zone: join.zone.clone(),
        weight: join.weight,
        state: if join.manual { MemberState::Waiting } else { MemberState::Joining },
    };
    next.members.insert(node, member);
    Ok(node)
}
