//! The manager's access list, with its file and its links to the nodes.

use super::file::ListFile;
use super::{Exposure, is_certified};
use crate::limits::access::NAME_AGAIN_MS;
use crate::limits::certs::COMMON_NAME_BYTES_MAX;
use crate::mutant::Planted;
use crate::ring::{MemberState, Table};
use crate::shell::net::Net;
use crate::shell::{audit, clock, random};
use crate::types::{ConnId, Epoch, Instant, NodeId, Now, RequestId};
use crate::wire::Message;
use crate::wire::codec::DecodeError;
use crate::wire::frame::Frame;
use gtstore_cluster::access::admin::{AccessReply, Change, Reach, Refusal, Standing};
use gtstore_cluster::access::audit::Entry;
use gtstore_cluster::access::caller::Caller;
use gtstore_cluster::access::file::Start;
use gtstore_cluster::access::names::{self, NodeName};
use gtstore_cluster::access::registry::{AWAITED, Input, Origin, Output, Registry};
use gtstore_cluster::access::sync::ToManager;
use gtstore_cluster::access::{AccessList, Mode, Version};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

/// What is done once a change is durable in this version, or has failed.
pub(crate) type Then = Box<dyn FnOnce(&mut Net, Result<Version, Refusal>)>;

/// The access list of the manager.
pub(crate) struct ManagerAccess {
    registry: Registry<Then>,
    file: ListFile,
    exposure: Exposure,
    pub(super) reach: Reach,
    /// The epoch of the table whose members the registry knows.
    epoch: Epoch,
    /// The names of that table's hosts. Clients cannot work them out if they are given other addresses.
    hosts: Vec<NodeName>,
    /// Nodes whose certificates the list may not have yet, and when to try next to add them.
    unnamed: Vec<NodeName>,
    name_at: Instant,
}

impl ManagerAccess {
    /// Reads the list in a data directory, or makes the first one.
    pub(crate) fn start(
        dir: &Path,
        net: &Net,
        table: &Table,
        exposure: Exposure,
        reach: Reach,
    ) -> Result<Self, String> {
        let file = ListFile::new(dir, net.waker());
        let (stored, cluster_id) = (file.read()?, table.cluster_id);
        let author = random::id().map_err(|error| format!("no random numbers: {error}"))? as u64;
        let start = Start {
            cluster_id,
            has_members: !table.members.is_empty(),
            has_tls: net.tls().is_some(),
            author,
        };
        let list = AccessList::for_manager(stored.clone(), start)?;
        if list.is_awaited() {
            log::warn!("{AWAITED}");
        } else if list.mode != Mode::Open {
            log::info!("the security mode is {}", list.mode);
            if stored.as_ref() != Some(&list) {
                file.store_now(&list)?;
            }
        } else if stored.is_none_or(|stored| stored.cluster_id != cluster_id) {
            // The note that the cluster is open matters only to a later start, so a full disk must not stop this one.
            file.store_now(&list).unwrap_or_else(|error| log::warn!("{error}"));
        }
        exposure.warn(list.mode);
        let registry =
            Registry::new(clock::mono(), list, Origin { cluster_id, author }, members(table), Planted::NONE);
        Ok(Self {
            registry,
            file,
            exposure,
            reach,
            epoch: table.epoch,
            hosts: hosts(table),
            unnamed: Vec::new(),
            name_at: Instant(0),
        })
    }

    /// A node has connected.
    pub(crate) fn opened(&mut self, net: &mut Net, now: Instant, conn: ConnId) {
        self.handle(net, now, Input::Opened { conn, is_certified: is_certified(net, conn) });
    }

    /// Whether a node's frame is for [`hear`](Self::hear).
    pub(crate) fn takes(frame: &Frame) -> bool {
        ToManager::rows_of(frame.kind) > 0
    }

    /// Handles a frame from a node.
    pub(crate) fn hear(
        &mut self,
        net: &mut Net,
        now: Instant,
        conn: ConnId,
        frame: Frame,
    ) -> Result<(), DecodeError> {
        self.handle(net, now, Input::Node(conn, ToManager::decode(frame.kind, frame.body)?));
        Ok(())
    }

    /// Handles the end of a write, and a new table. Called in every turn. Returns whether a new list is in force.
    pub(crate) fn tick(&mut self, net: &mut Net, now: Instant, table: &Table) -> bool {
        if std::mem::replace(&mut self.epoch, table.epoch) != table.epoch {
            self.hosts = hosts(table);
            self.handle(net, now, Input::Members(members(table)));
        }
        self.name_nodes(net, now, table);
        let Some(outcome) = self.file.outcome() else { return false };
        let before = Arc::clone(self.list());
        self.handle(net, now, Input::Stored(outcome));
        self.exposure.note_change(&before, self.list())
    }

    /// Feeds the registry one input, and executes its outputs.
    pub(crate) fn handle(&mut self, net: &mut Net, now: Instant, input: Input) {
        if let Input::Joined(conn, node) = input {
            self.note_name(net, now, conn, node);
        }
        let mut outputs = Vec::new();
        self.registry.handle(now, input, &mut outputs);
        self.carry_out(net, outputs);
    }

    /// Changes the list. `edit` returns what is done once the change is durable and pushed.
    ///
    /// # Errors
    /// The refusal of `edit`, or why the list cannot be changed now. The list is then unchanged.
    pub(crate) fn change(
        &mut self,
        net: &mut Net,
        now: Instant,
        edit: impl FnOnce(&mut AccessList) -> Result<Then, Refusal>,
    ) -> Result<(), Refusal> {
        let mut outputs = Vec::new();
        let changed = self.registry.change(now, edit, &mut outputs);
        self.carry_out(net, outputs);
        changed
    }

    /// Makes a caller's change. Once it is durable, it is audited and answered.
    pub(super) fn change_for(
        &mut self,
        net: &mut Net,
        now: Now,
        (conn, request): (ConnId, RequestId),
        caller: &Arc<Caller>,
        change: &Change,
    ) -> Result<(), Refusal> {
        let by = caller
            .user()
            .ok_or_else(|| Refusal::Failed("only a user may change the access list".to_owned()))?;
        let ((command, detail), author) = (change.words(), Arc::clone(caller));
        let then = move |net: &mut Net, outcome: Result<Version, Refusal>| {
            if outcome.is_ok() {
                author.changed(command, detail);
            }
            let reply = outcome.map_or_else(AccessReply::Refused, AccessReply::Changed);
            net.send(conn, request, &reply.message());
        };
        let nodes = self.standing().nodes;
        self.change(net, now.mono, |list| {
            change.apply(list, by, &nodes, now.wall).map(|()| Box::new(then) as Then)
        })
    }

    /// See [`Registry::check_heard`].
    pub(super) fn check_heard(&self) -> Result<(), Refusal> {
        self.registry.check_heard()
    }

    /// The list in force.
    pub(crate) fn list(&self) -> &Arc<AccessList> {
        self.registry.list()
    }

    /// The names of all nodes that have one.
    pub(super) fn names(&self) -> Vec<NodeName> {
        let certified = self.list().names();
        let by_host = self.hosts.iter().filter(|host| certified.iter().all(|named| named.node != host.node));
        certified.iter().chain(by_host).cloned().collect()
    }

    /// Which list each member holds.
    pub(crate) fn standing(&self) -> Standing {
        self.registry.standing()
    }

    /// Whether anybody beyond loopback gets in, and that is not known to be meant.
    pub(crate) fn is_exposed(&self) -> bool {
        self.exposure.is_exposed(self.list().mode)
    }

    /// A node has been admitted. If the cluster's CA has made its certificate, that gives it its name.
    fn note_name(&mut self, net: &Net, now: Instant, conn: ConnId, node: NodeId) {
        self.unnamed.retain(|named| named.node != node);
        if let Some(shown) = net.proof(conn).and_then(|proof| proof.certificate)
            && shown.is_member
            && shown.holder.is_some()
            && (1..=COMMON_NAME_BYTES_MAX).contains(&shown.name.len())
        {
            self.unnamed.push(NodeName { node, name: shown.name.clone(), holder: shown.holder });
            self.name_at = now;
        }
    }

    /// Adds the names that the list lacks, and forgets them once they are durable.
    fn name_nodes(&mut self, net: &mut Net, now: Instant, table: &Table) {
        self.unnamed.retain(|named| !self.registry.list().names().contains(named));
        if self.unnamed.is_empty() || now < self.name_at || !self.registry.has_heard_all(now) {
            return;
        }
        self.name_at = now.after_ms(NAME_AGAIN_MS);
        let (fresh, members) = (self.unnamed.clone(), members(table));
        // A refused or failed change is tried again.
        let _ = self.change(net, now, |list| {
            list.name_nodes(&fresh, |node| members.contains(&node));
            Ok(Box::new(|_: &mut Net, _: Result<Version, Refusal>| {}) as Then)
        });
    }

    fn carry_out(&mut self, net: &mut Net, outputs: Vec<Output<Then>>) {
        for output in outputs {
            match output {
                Output::Store(list) => self.file.store(list),
                // A closed connection is not an error.
                Output::Node(conn, message) => drop(net.send(conn, RequestId(0), &message)),
                Output::Done(then, outcome) => then(net, outcome),
                Output::Diverged(conn) => log::error!(
                    "the node at {} has a newer access list than the manager, and keeps it. Restart the manager to \
                     take that list, or remove the node's file `access` to discard it",
                    net.peer_addr(conn).map_or_else(String::new, |addr| addr.ip().to_string())
                ),
                Output::Recovered(conn, version) => {
                    let detail =
                        format!("version {} of the access list was taken from a node", version.number);
                    log::warn!("{detail}: the manager's own was older, or missing");
                    let entry = Entry::changed("recover the access list").detail(detail);
                    audit::record(match net.proof(conn) {
                        Some(proof) => entry.from(proof.peer),
                        None => entry,
                    });
                }
            }
        }
    }
}

fn hosts(table: &Table) -> Vec<NodeName> {
    names::all(&[], table.present().map(|(node, member)| (node, member.addr.as_str())))
}

/// The members that are expected to connect.
fn members(table: &Table) -> BTreeSet<NodeId> {
    let is_expected = |state| match state {
        MemberState::Waiting | MemberState::Joining | MemberState::Normal | MemberState::Leaving => true,
        MemberState::Lost | MemberState::Left | MemberState::Removed => false,
    };
    table.members.iter().filter(|(_, member)| is_expected(member.state)).map(|(&node, _)| node).collect()
}
