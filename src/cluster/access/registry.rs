//! The manager's registry: it changes the access list, has it stored, pushes it to the nodes, and recovers it from
//! them.
//!
//! 1. A change is made to the latest list, and waits.
//! 2. The list is stored. Changes made meanwhile share the next write.
//! 3. Only then is it in force, pushed and acknowledged: a manager that forgot a version would reuse its number.
//!
//! The manager's directory may be new or an old backup. So after a start the manager takes a newer list from a node.
//! That ends once every member has shown that it has no newer one, or ten minutes after the first member has. From then
//! on no node can change the list, not even with a stolen certificate.

use super::admin::{Link, Refusal, Standing};
use super::file::Start;
use super::list::{AccessList, Mode, Version};
use super::sync::{ToManager, ToNode};
use crate::limits::{ACCESS_IN_TOUCH_MS, ACCESS_RECOVERY_MS, ACCESS_WAITING_MAX};
use core::net::SocketAddr;
use gtstore_protocol::certificate::{Holder, Proof};
use gtstore_protocol::limits::access::ACCESS_ROLL_CALL_MS;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::types::{ConnId, Instant, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Why a manager without a list does nothing, and what its operator can do.
pub const AWAITED: &str = "the manager has a table but no access list, and serves no client until a node brings the \
                           list. If this cluster has always been open, start the manager once without --tls";

/// Why a manager without `--tls` neither lists nor changes anything.
pub const NO_USERS: &str =
    "the manager runs without --tls, so the cluster has no users; see `gtstore help security`";

/// An event for the [`Registry`].
#[derive(Debug)]
pub enum Input {
    /// A node has connected.
    Opened(ConnId, Proof),
    /// The manager has accepted the connection as that of this node.
    Joined(ConnId, NodeId),
    /// A node's message.
    Node(ConnId, ToManager),
    /// A connection has closed.
    Gone(ConnId),
    /// The table has these members now.
    Members(BTreeSet<NodeId>),
    /// The outcome of [`Output::Store`].
    Stored(Result<(), String>),
}

/// What the [`Registry`] asks for. `W` stands for a caller that waits for its change.
#[derive(Debug)]
pub enum Output<W> {
    /// Replace the file. At most one such request is outstanding.
    Store(Arc<AccessList>),
    /// Send this to a node.
    Node(ConnId, ToNode),
    /// A change is durable in this version, or has failed.
    Done(W, Result<Version, Refusal>),
    /// The newer list of the node at this address replaces the manager's.
    Recovered(SocketAddr, Version),
    /// The node at this address has a newer access list, but the time in which the manager adopts one is over. That
    /// node ignores the manager's list.
    Diverged(SocketAddr),
}

/// The manager's access list, and which version of it each node holds.
#[derive(Debug)]
pub struct Registry<W> {
    planted: Planted,
    /// The list in force. It is durable.
    stored: Arc<AccessList>,
    /// The list with all changes that wait.
    latest: Arc<AccessList>,
    storing: Option<Arc<AccessList>>,
    waiting: Vec<(Version, W)>,
    /// The facts about this start of the manager. They include the cluster id, and the random `author` that goes into
    /// the version of every list that this process makes.
    origin: Start,
    members: BTreeSet<NodeId>,
    links: BTreeMap<ConnId, NodeLink>,
    /// The versions that peers have lately passed on for members that hear no manager.
    relayed: BTreeMap<NodeId, Relayed>,
    /// Present after a start, for as long as the manager accepts a newer list from a node.
    recovery: Option<Recovery>,
}

#[derive(Debug)]
struct Recovery {
    /// Until when changes wait for members that have not connected.
    until: Instant,
    /// The members that have shown that they have no newer list.
    heard: BTreeSet<NodeId>,
    /// When the recovery ends even if members are missing; `None` until the first member is heard.
    ends: Option<Instant>,
}

#[derive(Debug)]
struct NodeLink {
    proof: Proof,
    node: Option<NodeId>,
    /// The node's versions of the list; `None` until it has reported them.
    holds: Option<Holds>,
}

#[derive(Debug)]
struct Relayed {
    stored: Version,
    until: Instant,
}

#[derive(Debug)]
struct Holds {
    /// The newest list that the node has or has been sent.
    current: Option<Version>,
    stored: Option<Version>,
}

impl<W> Registry<W> {
    /// Starts with the list of [`AccessList::for_manager`], which must be durable.
    #[must_use]
    pub fn new(
        now: Instant,
        list: AccessList,
        origin: Start,
        members: BTreeSet<NodeId>,
        planted: Planted,
    ) -> Self {
        // Recover even if the table has no members: it may be from a backup too.
        let recovery =
            Some(Recovery { until: now.after_ms(ACCESS_ROLL_CALL_MS), heard: BTreeSet::new(), ends: None });
        let stored = Arc::new(list);
        let (latest, waiting, links) = (Arc::clone(&stored), Vec::new(), BTreeMap::new());
        let relayed = BTreeMap::new();
        Self { planted, stored, latest, storing: None, waiting, origin, members, links, relayed, recovery }
    }

    /// Handles one event.
    pub fn handle(&mut self, now: Instant, input: Input, out: &mut Vec<Output<W>>) {
        self.end_recovery(now);
        match input {
            Input::Opened(conn, proof) => {
                self.links.insert(conn, NodeLink { proof, node: None, holds: None });
            }
            Input::Joined(conn, node) => {
                // The node's earlier connection may not be known to be dead yet.
                for (&other, link) in &mut self.links {
                    link.node = if other == conn { Some(node) } else { link.node.filter(|&old| old != node) };
                }
            }
            Input::Node(conn, message) => self.on_node(now, conn, message, out),
            Input::Gone(conn) => drop(self.links.remove(&conn)),
            Input::Members(members) => self.members = members,
            Input::Stored(outcome) => self.on_stored(outcome, out),
        }
        self.work(now, out);
    }

    /// Changes the list. `edit` returns the waiter, which comes back in [`Output::Done`].
    ///
    /// # Errors
    /// The refusal of `edit`, or why the list cannot be changed now. The list is then unchanged.
    pub fn change(
        &mut self,
        now: Instant,
        edit: impl FnOnce(&mut AccessList) -> Result<W, Refusal>,
        out: &mut Vec<Output<W>>,
    ) -> Result<(), Refusal> {
        self.check_ready(now)?;
        let mut list = AccessList::clone(&self.latest);
        let waiter = edit(&mut list)?;
        if list != *self.latest {
            let Version { era, number, .. } = self.latest.version;
            let is_new_era = list.mode != self.latest.mode && !self.planted.is(Mutant::RankListsByNumber);
            let era = era.saturating_add(is_new_era.into());
            list.version = Version { era, number: number.saturating_add(1), author: self.origin.author };
            self.latest = Arc::new(list);
        }
        self.waiting.push((self.latest.version, waiter));
        if self.planted.is(Mutant::AnswerUnstoredList) {
            out.extend(self.waiting.drain(..).map(|(version, waiter)| Output::Done(waiter, Ok(version))));
        }
        self.work(now, out);
        Ok(())
    }

    /// Forgets the relayed versions of nodes that have stopped asking their peers, and so may be down.
    pub fn expire_relayed(&mut self, now: Instant) {
        self.relayed.retain(|_, relayed| now < relayed.until);
    }

    /// Ends the period after a start in which the manager adopts a newer access list from a node.
    pub fn take_no_list(&mut self) {
        self.recovery = None;
    }

    /// Checks that some member has confirmed having no newer list than the manager's. Changes that no administrator has
    /// asked for wait for that, because they would let a list from a backup outrank the nodes' newer one.
    ///
    /// # Errors
    /// No member has shown yet that it has no newer list.
    pub fn check_heard(&self) -> Result<(), Refusal> {
        if self.members.is_empty() || self.recovery.as_ref().is_none_or(|recovery| recovery.ends.is_some()) {
            return Ok(());
        }
        Err(Refusal::NotYet("no node has connected with a certificate since the manager's start".to_owned()))
    }

    /// Whether no member can still bring a newer list. Changes that nobody waits for are put off until then.
    #[must_use]
    pub fn has_heard_all(&self, now: Instant) -> bool {
        let is_over =
            |it: &Recovery| it.ends.is_some_and(|ends| now >= ends || self.members.is_subset(&it.heard));
        self.recovery.as_ref().is_none_or(is_over)
    }

    /// The list in force.
    #[must_use]
    pub fn list(&self) -> &Arc<AccessList> {
        &self.stored
    }

    /// The address and the certificate, if any, of the node on this connection.
    pub fn proof(&self, conn: ConnId) -> Option<&Proof> {
        self.links.get(&conn).map(|link| &link.proof)
    }

    /// Whether a node is connected with a certificate of this holder.
    #[must_use]
    pub fn is_connected(&self, holder: Holder) -> bool {
        self.links.values().any(|link| link.proof.certificate.as_ref().is_some_and(|it| it.id() == holder))
    }

    /// Which list each member holds.
    #[must_use]
    pub fn standing(&self) -> Standing {
        let link = |link: &NodeLink| match &link.holds {
            _ if !link.proof.is_member() => Link::Plain,
            holds => Link::Certified(holds.as_ref().and_then(|holds| holds.stored)),
        };
        let links: BTreeMap<_, _> = self.links.values().filter_map(|it| Some((it.node?, link(it)))).collect();
        let nodes = self.members.iter().map(|&node| {
            let relayed = self.relayed.get(&node).map(|relayed| relayed.stored);
            let link = match links.get(&node) {
                Some(&Link::Certified(stored)) => Link::Certified(stored.max(relayed)),
                None if relayed.is_some() => Link::Certified(relayed),
                link => link.copied().unwrap_or(Link::Away),
            };
            (node, link)
        });
        let AccessList { mode, version, ref audited, .. } = *self.stored;
        Standing { mode, version, audited: audited.clone(), nodes: nodes.collect() }
    }

    /// Whether the list may be changed now.
    pub fn check_ready(&self, now: Instant) -> Result<(), Refusal> {
        if self.latest.mode == Mode::Open {
            return Err(Refusal::Conflict(NO_USERS.to_owned()));
        }
        if self.latest.is_awaited() {
            return Err(Refusal::NotYet(AWAITED.to_owned()));
        }
        if let Some(recovery) = self.recovery.as_ref().filter(|recovery| now < recovery.until) {
            let is_pending =
                |&(node, link): &(NodeId, Link)| link != Link::Plain && !recovery.heard.contains(&node);
            if self.standing().nodes.iter().any(is_pending) && !self.planted.is(Mutant::ChangeListAtOnce) {
                let text =
                    "the manager was just started, and waits for its nodes, which may know of later changes";
                return Err(Refusal::NotYet(text.to_owned()));
            }
        }
        if self.waiting.len() >= ACCESS_WAITING_MAX {
            return Err(Refusal::NotYet("too many changes wait for the manager's disk".to_owned()));
        }
        Ok(())
    }

    fn on_node(&mut self, now: Instant, conn: ConnId, message: ToManager, out: &mut Vec<Output<W>>) {
        let latest = self.version_of(&self.latest);
        let is_trusted =
            |link: &&mut NodeLink| link.proof.is_member() || self.planted.is(Mutant::TrustPlainLink);
        let Some(link) = self.links.get_mut(&conn).filter(is_trusted) else { return };
        let peer = link.proof.peer;
        let takes_lists = self.recovery.is_some() || self.planted.is(Mutant::TakeListAnyTime);
        match message {
            ToManager::Holds { current, stored } => {
                let sent = link.holds.as_ref().and_then(|holds| holds.current);
                link.holds = Some(Holds { current: current.max(sent), stored });
                if current > latest && takes_lists && !self.planted.is(Mutant::NeverFetchList) {
                    out.push(Output::Node(conn, ToNode::Fetch));
                }
                out.extend((current > latest && !takes_lists).then_some(Output::Diverged(peer)));
            }
            ToManager::Heard { node, stored } => {
                if self.members.contains(&node) {
                    self.relayed.insert(node, Relayed { stored, until: now.after_ms(ACCESS_IN_TOUCH_MS) });
                }
            }
            ToManager::List(list) => {
                let is_ours = list.cluster_id == self.origin.cluster_id && list.mode != Mode::Open;
                if !(takes_lists && is_ours && Some(list.version) > latest) {
                    return;
                }
                if let Some(recovery) = self.recovery.as_mut().filter(|_| latest.is_none()) {
                    recovery.until = now.after_ms(ACCESS_ROLL_CALL_MS);
                }
                self.fail_waiting(&Refusal::NotYet("a node has brought a newer access list".to_owned()), out);
                out.push(Output::Recovered(peer, list.version));
                self.latest = list;
            }
        }
    }

    fn on_stored(&mut self, outcome: Result<(), String>, out: &mut Vec<Output<W>>) {
        let Some(list) = self.storing.take() else { return };
        match outcome {
            Ok(()) => self.stored = list,
            // The write has failed, but this list was recovered from a node and is durable there. Put it in force
            // anyway, so that its revocations apply even while the manager's disk fails.
            Err(_) if list.version.author != self.origin.author => self.stored = list,
            Err(error) => {
                let text = format!(
                    "the manager cannot store the access list ({error}); the change is not in force, but may be after \
                     its next start"
                );
                self.fail_waiting(&Refusal::Failed(text), out);
                if self.latest.version.author == self.origin.author {
                    self.latest = Arc::clone(&self.stored);
                }
            }
        }
    }

    fn fail_waiting(&mut self, refusal: &Refusal, out: &mut Vec<Output<W>>) {
        out.extend(self.waiting.drain(..).map(|(_, waiter)| Output::Done(waiter, Err(refusal.clone()))));
    }

    /// Runs after every event: stores the latest list, sends the durable one to nodes, and answers finished changes.
    fn work(&mut self, now: Instant, out: &mut Vec<Output<W>>) {
        if self.storing.is_none() && !Arc::ptr_eq(&self.latest, &self.stored) {
            self.storing = Some(Arc::clone(&self.latest));
            out.push(Output::Store(Arc::clone(&self.latest)));
        }
        let version = self.version_of(&self.stored);
        for (&conn, link) in &mut self.links {
            let Some(holds) = link.holds.as_mut().filter(|holds| holds.current <= version) else { continue };
            if holds.current < version {
                holds.current = version;
                out.push(Output::Node(conn, ToNode::List(Arc::clone(&self.stored))));
            }
            if let (Some(recovery), Some(node), Some(_)) = (&mut self.recovery, link.node, version) {
                recovery.heard.insert(node);
                recovery.ends.get_or_insert(now.after_ms(ACCESS_RECOVERY_MS));
            }
        }
        let done = self.waiting.extract_if(.., |(awaited, _)| Some(*awaited) <= version);
        out.extend(done.map(|(awaited, waiter)| Output::Done(waiter, Ok(awaited))));
    }

    /// Ends the period in which a node's newer access list is adopted, if it is over. The initial wait for members
    /// always runs its full time, since an old table lacks the members that have joined since.
    fn end_recovery(&mut self, now: Instant) {
        self.recovery.take_if(|Recovery { until, heard, ends }| {
            ends.is_some_and(|ends| now >= ends || (now >= *until && self.members.is_subset(heard)))
        });
    }

    fn version_of(&self, list: &AccessList) -> Option<Version> {
        (list.cluster_id == self.origin.cluster_id).then_some(list.version)
    }
}
