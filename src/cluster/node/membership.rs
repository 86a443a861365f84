//! The node's dealings with the manager: joining, reporting, and adopting tables, which peers also pass on.
//!
//! A table is adopted whole, and only if its epoch is higher than ours. It is written in order with the log, so a write
//! that is acknowledged under a table is durable with it. Two kinds of table are refused with an error in the log: a
//! different one of our epoch, and a later one that cannot descend from ours. Both come from a second manager, or from
//! one that was started with an old copy of its directory.

use super::Node;
use super::base::Requester;
use super::env::Env;
use super::io::{Lane, Output};
use super::pending::Event;
use crate::limits::REPORTS_UNANSWERED_MAX;
use bytes::Bytes;
use gtstore_access::NodeInput;
use gtstore_protocol::limits::members::REPORT_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Changes, Fault, Level, Member, MemberState, Table, check_descent};
use gtstore_protocol::types::{ClusterId, Epoch, Health, NodeId};
use gtstore_protocol::wire::hello::clusters_meet;
use gtstore_protocol::wire::manager::{Join, ManagerToNode, NodeToManager};
use gtstore_protocol::wire::peer::{ClusterReply, PeerRequest};
use gtstore_protocol::wire::{changed_table, decode_table, table_sum};
use std::cmp::Ordering;
use std::sync::Arc;

impl Node {
    pub(super) fn on_manager_up(&mut self) {
        (self.is_manager_up, self.reports_unanswered) = (true, 0);
        self.env.peers.clocks.ask_now();
        self.report_at = self.env.now().after_ms(REPORT_MS);
        let (identity, options) = (&self.env.replica.identity, &self.env.base.options);
        self.tell_manager(NodeToManager::Join(Join {
            node: identity.node,
            disk_uuid: identity.disk_uuid,
            incarnation: identity.incarnation,
            starts: identity.starts,
            addr: options.addr.clone(),
            client_addr: options.client_addr.clone(),
            zone: options.zone.clone(),
            weight: options.weight,
            epoch: self.env.base.view.epoch(),
            manual: options.manual,
        }));
    }

    pub(super) fn on_manager(&mut self, message: ManagerToNode) {
        self.reports_unanswered = 0;
        match message {
            ManagerToNode::Joined { node, cluster_id } => {
                self.tell_access(NodeInput::Joined);
                self.on_joined(node, cluster_id);
            }
            ManagerToNode::Rejected { text } => self.on_rejected(&text),
            ManagerToNode::Contested { rival } => self.tell_manager(NodeToManager::Here { rival }),
            // Another process runs as this node. It may be using this very directory, which must then be left alone.
            ManagerToNode::Taken { first, life } if self.env.replica.identity.has_lived(life) => {
                self.fail(in_use(&first, self.env.me()));
            }
            ManagerToNode::Taken { first, .. } => self.env.base.out.push(Output::Taken(first)),
            // This table comes from a manager that has been replaced by a newer group. Send it our table: it then
            // learns of that group, and closes this node's connection.
            ManagerToNode::Table(bytes)
                if decode_table(bytes.clone()).is_ok_and(|it| self.names_replaced_managers(&it)) =>
            {
                self.offer_table();
            }
            ManagerToNode::Table(bytes) => {
                self.on_table(&bytes);
                self.env.base.table_checked_at = self.env.now();
                self.report_machine();
            }
            ManagerToNode::Changes(changes) => match self.apply_changes(&changes) {
                true => self.env.base.table_checked_at = self.env.now(),
                false => self.tell_manager(NodeToManager::WantTable),
            },
            ManagerToNode::CannotLeave { text } => self.on_leave_refused(&text),
            ManagerToNode::Sealed { keyspace, seal } => self.on_sealed(keyspace, seal),
            ManagerToNode::LeaderRefused { keyspace, text } => self.on_leader_refused(keyspace, text),
            ManagerToNode::Flushed { keyspace, is_replaced } => self.on_flushed(keyspace, is_replaced),
            ManagerToNode::Time { asked, wall } => {
                self.tell_access(NodeInput::Answered { asked });
                self.flushes.manager_heard_at = Some(asked);
                self.env.peers.clocks.note(NodeId(0), asked, wall, self.env.base.now.mono);
            }
            ManagerToNode::OfferTable => self.offer_table(),
        }
    }

    /// Adopts a table from the manager or a peer, if it is newer and belongs to this cluster.
    pub(super) fn on_table(&mut self, bytes: &Bytes) {
        let table = match decode_table(bytes.clone()) {
            Ok(table) => table,
            Err(error) => return log::warn!("a received table cannot be read: {error}"),
        };
        let (identity, view) = (&self.env.replica.identity, &self.env.base.view);
        if !clusters_meet(table.cluster_id, identity.cluster_id) {
            return log::warn!("received a table of cluster {}; ignored", table.cluster_id);
        }
        if table.epoch == view.epoch() && view.adopted().is_none_or(|ours| ours.bytes != bytes) {
            return log_two_managers(table.epoch);
        }
        if table.epoch <= view.epoch() {
            return;
        }
        if let Some(other) =
            table.members.get(&identity.node).filter(|member| member.disk_uuid != identity.disk_uuid)
        {
            // A manager that had lost its latest table gave one id to two nodes.
            return self.fail(format!(
                "node {} is another one, at {}, in the cluster's table of epoch {}: this node was given \
                 an id that was taken. Move its --data-dir away and start it with an empty one, to join \
                 as a new node; gtstore-storage --dump DIR prints what it holds",
                identity.node, other.addr, table.epoch
            ));
        }
        if let Err(fault) = self.check_descent(&table) {
            return log::error!(
                "the table of epoch {} is not followed, for {fault}: its manager was started from an old copy of \
                 its directory, or this node has followed one that was. See \"an old copy\" in docs/troubleshooting.md",
                table.epoch
            );
        }
        // The bytes must not pin the receive buffer.
        self.adopt(Arc::new(table), Bytes::copy_from_slice(bytes));
    }

    /// Applies a peer's changes to the table, or asks it for the whole table.
    pub(super) fn on_peer_changes(&mut self, peer: NodeId, changes: &Changes) {
        if !self.apply_changes(changes) && self.env.peers.has_link(peer, Lane::Foreground) {
            self.env.base.notify(peer, Lane::Foreground, PeerRequest::FetchTable);
        }
    }

    /// Sends a peer the changes since an epoch if they are known, and otherwise the whole table.
    pub(super) fn send_table(&mut self, to: Requester, since: Option<Epoch>) {
        let Some(ours) = self.env.base.view.adopted() else { return };
        let changes = since.and_then(|since| ours.changes(since));
        let reply = changes.map_or_else(|| ClusterReply::Table(ours.bytes.clone()), ClusterReply::Changes);
        self.env.base.reply(to, reply);
    }

    /// Tells the manager this node's vitals and disk space, the peers that it does not hear, and its finished streams.
    pub(super) fn report(&mut self) {
        self.report_at = self.env.now().after_ms(REPORT_MS);
        self.sample_lasting();
        self.watch_manager();
        self.ask_peers_for_access();
        if !self.is_manager_up || self.env.me() == NodeId(0) {
            return;
        }
        let mut vitals = self.vitals();
        vitals.epoch = self.env.base.view.durable_table().map_or(Epoch(0), |table| table.epoch);
        let silent = self.silent_nodes();
        self.tell_manager(NodeToManager::Report { vitals, silent });
        self.report_space();
        self.report_machine();
        self.report_arrivals();
        self.report_resize();
        self.report_drained();
        self.report_losses();
        self.report_departure();
    }

    /// The peers that do not answer. Between a joining member and its peers, one that has yet to answer counts too.
    /// The manager can then take a single report as proof that the two hear each other.
    ///
    /// A joining member lists itself while its disk is stalled or its memory is short, which its vitals do not show.
    fn silent_nodes(&self) -> Vec<NodeId> {
        let (peers, me) = (&self.env.peers, self.env.me());
        let table = self.table().filter(|table| table.is_serving() && table.level >= Level::ELEVEN);
        let is_new = |node: NodeId| {
            let member = table.and_then(|table| table.members.get(&node));
            member.is_some_and(|member| member.state == MemberState::Joining)
        };
        let is_silent = |&peer: &NodeId| {
            peers.health(peer) > Health::Suspected || (peers.is_awaited(peer) && (is_new(me) || is_new(peer)))
        };
        let refuses_writes = self.lasting.disk_stall_ms() > 0 || self.env.replica.pressure().refuses_puts();
        peers.all().filter(is_silent).chain((refuses_writes && is_new(me)).then_some(me)).collect()
    }

    /// Asks the manager for a sign of life, if it belongs to a group and so may have been replaced, or if this node
    /// could miss a revocation. The connection to a paused process never breaks.
    fn watch_manager(&mut self) {
        let is_sole = self.table().is_some_and(|table| table.managers.addrs.is_empty());
        if !self.is_manager_up || (is_sole && !self.access.is_secure()) {
            return;
        }
        if !is_sole
            && self.reports_unanswered >= REPORTS_UNANSWERED_MAX
            && !self.env.is_planted(Mutant::StayWithSilentManager)
        {
            return self.env.base.out.push(Output::ManagerIsSilent);
        }
        self.reports_unanswered += 1;
        self.tell_manager(NodeToManager::AskTime(self.env.now()));
    }

    /// Tells the manager this node's machine, if the table has another. The join cannot carry it, because a node may
    /// not know the cluster's level before it has joined.
    fn report_machine(&mut self) {
        let Some(table) = self.env.table().filter(|table| table.level >= Level::ELEVEN) else { return };
        let name = &self.env.base.options.machine;
        if table.machines.get(&self.env.me()).map_or("", String::as_str) != name.as_str() {
            let name = name.clone();
            self.tell_manager(NodeToManager::Machine { name });
        }
    }

    fn report_space(&mut self) {
        if let Some(space) = self.env.replica.disk_space() {
            self.tell_manager(NodeToManager::Space(space));
        }
        if let Some(memory) =
            self.env.replica.memory_space().filter(|_| self.env.base.view.level() >= Level::ELEVEN)
        {
            self.tell_manager(NodeToManager::Memory(memory));
        }
    }

    pub(super) fn tell_manager(&mut self, message: NodeToManager) {
        self.env.base.out.push(Output::Manager(message));
    }

    /// Ends the process with an error.
    pub(super) fn fail(&mut self, text: String) {
        self.env.base.out.push(Output::Fatal(text));
    }

    fn on_joined(&mut self, node: NodeId, cluster_id: ClusterId) {
        let Env { base, replica, .. } = &mut self.env;
        let known = (replica.identity.node, replica.identity.cluster_id);
        if known == (node, cluster_id) {
            // Report at once, or the manager would go on showing the state that this node reported before its restart.
            return self.report();
        }
        if known.0 != NodeId(0) {
            return self.fail(format!(
                "this directory is node {} of cluster {}, but the manager says node {node} of cluster {cluster_id}; \
                 start with the right manager or the right --data-dir",
                known.0, known.1
            ));
        }
        (replica.identity.node, replica.identity.cluster_id) = (node, cluster_id);
        replica.store_identity(base);
        base.out.push(Output::IdentityChanged);
        log::info!("joined cluster {cluster_id} as node {node}");
        if let Some(early) = base.view.join(node) {
            self.adopt(early.table, early.bytes);
        }
        // Report the free space now, because the manager assigns sectors to this node before the first regular report
        // is due.
        self.report_space();
    }

    /// Checks that a later table has all members and keyspaces that ours has. Every node would drop the data of
    /// anything that the later table lacks.
    fn check_descent(&self, table: &Table) -> Result<(), Fault> {
        let Some(ours) = self.table() else { return Ok(()) };
        check_descent(ours, table)?;
        if self.names_replaced_managers(table) {
            return Err(Fault::Managers);
        }
        let is_replaced = |id: &NodeId, known: &Member| {
            table.members.get(id).is_some_and(|member| member.disk_uuid != known.disk_uuid)
        };
        match ours.members.iter().find(|&(id, known)| is_replaced(id, known)) {
            Some((&id, _)) if !self.env.is_planted(Mutant::KnowByAddress) => Err(Fault::MemberMissing(id)),
            Some(_) | None => Ok(()),
        }
    }

    fn names_replaced_managers(&self, table: &Table) -> bool {
        self.table().is_some_and(|ours| table.managers.since < ours.managers.since)
    }

    fn offer_table(&mut self) {
        if let Some(ours) = self.env.base.view.adopted() {
            self.tell_manager(NodeToManager::Table(ours.bytes.clone()));
        }
    }

    /// Returns false if the changes do not fit our table, so that the whole table is needed.
    fn apply_changes(&mut self, changes: &Changes) -> bool {
        let Some(ours) = self.env.base.view.adopted() else { return false };
        match changes.epoch.cmp(&ours.table.epoch) {
            Ordering::Less => {}
            Ordering::Equal if changes.sum == table_sum(&ours.bytes) => {}
            Ordering::Equal => log_two_managers(changes.epoch),
            Ordering::Greater => match changed_table(&ours.table, changes) {
                Some(bytes) => self.on_table(&bytes),
                None => return false,
            },
        }
        true
    }

    fn adopt(&mut self, table: Arc<Table>, bytes: Bytes) {
        log::info!("table of epoch {}", table.epoch);
        let Env { base, replica, peers, .. } = &mut self.env;
        let (had_moved, is_revised) = (base.has_moved(), table.revised_at() > base.view.epoch());
        replica.engine.raise_level(table.level);
        let ticket = replica.store_table(&table, bytes.clone(), base);
        peers.follow(&table, base.view.me(), base.now.mono, &mut base.out);
        base.renames.follow(base.view.table().map(AsRef::as_ref), &table, base.now.mono);
        base.seals.follow(base.view.table().map(AsRef::as_ref), &table, base.now.mono);
        base.view.adopt(table, bytes, ticket);
        replica.assess(&base.view);
        // After a change of address, introduce this node again on links that are in use: their peers may have met a
        // clone while the table had the clone's address.
        let is_open = |peer| peers.is_unmet(peer) || peers.is_linked(peer);
        let waiting: Vec<NodeId> = peers.all().filter(|&peer| had_moved && is_open(peer)).collect();
        waiting.into_iter().for_each(|peer| self.env.introduce(peer));
        if is_revised {
            let Env { base, peers, .. } = &mut self.env;
            peers.linked().for_each(|peer| peers.push_revisions(peer, base));
            self.requests.strong.forget_deleted(&mut self.env);
            self.requests.lister.forget_deleted(&self.env);
        }
        self.route_to_all(|| Event::TableChanged);
        self.settle_failovers();
    }
}

fn log_two_managers(epoch: Epoch) {
    log::error!("two different tables of epoch {epoch}: the cluster has had two managers; keeping ours");
}

/// The error for a directory that the process at `first` uses. `node` is 0 if it was copied before that one joined.
fn in_use(first: &str, node: NodeId) -> String {
    let name = if node == NodeId(0) { String::new() } else { format!(", as node {node}") };
    format!(
        "this data directory is in use by the process at {first}{name}, or was copied while that one ran. Stop that \
         one first, or give this one a directory of its own with --data-dir"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_is_in_use_is_named_after_its_node_if_that_has_a_number() {
        assert!(in_use("a:1", NodeId(4)).contains("the process at a:1, as node 4, or was copied"));
        assert!(in_use("a:1", NodeId(0)).contains("the process at a:1, or was copied"));
    }
}
