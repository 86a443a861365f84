//! A node's copy of the access list: it takes newer lists from the manager, has them stored, and confirms them.
//!
//! A list is in force as soon as it arrives, so that a full disk cannot keep a dropped user in. It is confirmed once it
//! is durable. Only a manager that has shown a member's certificate is listened to.
//!
//! A node of a secure cluster that hears no manager *borrows* a newer list from a peer. It returns to the manager's
//! list once that sends one, and offers a borrowed list to nobody. So a peer's list never overrules a manager.
//!
//! The stored list may have missed revocations. So after its start a node of a secure cluster *doubts* it, and lets no
//! user in, until the manager has answered or the peers have had time to.

use super::exposure::Exposure;
use super::io::{NodeInput, Output};
use super::list::{AccessList, Mode, Version};
use super::sync::{Asking, ToManager, ToNode};
use crate::limits::{ACCESS_IN_TOUCH_MS, ACCESS_STORE_RETRY_MS};
use gtstore_protocol::limits::access::ACCESS_ROLL_CALL_MS;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::types::{ClusterId, ConnId, Instant, NodeId};
use std::sync::Arc;

/// A node's copy of the list.
#[derive(Debug)]
pub struct NodeCopy {
    planted: Planted,
    pub exposure: Exposure,
    /// The latest connection to the manager, if the manager has shown a member's certificate on it.
    pub link: Option<ConnId>,
    linked_at: Instant,
    /// The node has every list that the manager had at this time.
    vouched_at: Option<Instant>,
    /// The latest list from a manager or from the data directory, which came at `own_at`.
    own: Arc<AccessList>,
    own_at: Instant,
    /// `own`, or a newer list that was borrowed at `borrowed_at`.
    current: Arc<AccessList>,
    borrowed_at: Instant,
    doubt: Doubt,
    stored: Arc<AccessList>,
    disk: Disk,
    /// The cluster id from the latest connection to the manager. The handshake has checked it against the node's own
    /// id, if the node has one.
    cluster_id: ClusterId,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Doubt {
    /// The node is still being opened, so its wait has not begun.
    Opening,
    Until(Instant),
    Over,
}

#[derive(Debug)]
enum Disk {
    Idle,
    Storing(Arc<AccessList>),
    Failed { retry_at: Instant },
}

impl NodeCopy {
    /// Starts with the list that the data directory has. This comes before the node is opened, which may take long.
    ///
    /// # Errors
    /// The cluster is in the secure mode, and the node has no `--tls`.
    pub fn open(
        stored: Option<AccessList>,
        has_tls: bool,
        exposure: Exposure,
        planted: Planted,
    ) -> Result<Self, String> {
        let list = AccessList::for_node(stored, has_tls)?;
        if list.is_awaited() {
            log::info!("no access list yet: nobody is served until the manager has sent it, over TLS");
        }
        exposure.warn(list.mode);
        let is_doubted = list.mode.is_closed() && !list.is_awaited() && !planted.is(Mutant::TrustStoredList);
        let doubt = if is_doubted { Doubt::Opening } else { Doubt::Over };
        Ok(Self { planted, exposure, doubt, ..Self::new(list) })
    }

    pub fn new(list: AccessList) -> Self {
        let (cluster_id, current) = (list.cluster_id, Arc::new(list));
        Self {
            planted: Planted::NONE,
            exposure: Exposure::default(),
            link: None,
            linked_at: Instant(0),
            vouched_at: None,
            own: Arc::clone(&current),
            own_at: Instant(0),
            stored: Arc::clone(&current),
            current,
            borrowed_at: Instant(0),
            doubt: Doubt::Over,
            disk: Disk::Idle,
            cluster_id,
        }
    }

    pub fn handle(&mut self, now: Instant, input: NodeInput) -> Vec<Output> {
        let (before, had_doubt, mut out) = (Arc::clone(&self.current), self.doubt != Doubt::Over, Vec::new());
        match input {
            NodeInput::Linked { conn, cluster_id, proof } => {
                self.link = proof.is_some_and(|proof| proof.is_member()).then_some(conn);
                (self.cluster_id, self.linked_at) = (cluster_id, now);
                out.extend(self.holds());
            }
            NodeInput::Manager { conn, .. } if self.link != Some(conn) => {}
            NodeInput::Manager { conn, message: ToNode::Fetch } => {
                out.push(Output::Manager { conn, message: ToManager::List(Arc::clone(&self.own)) });
            }
            NodeInput::Manager { message: ToNode::List(list), .. } => {
                let takes_any = self.planted.is(Mutant::TakeOlderList);
                let is_ours = list.cluster_id == self.cluster_id && list.mode != Mode::Open;
                if is_ours && (takes_any || Some(list.version) > self.version_of(&self.own)) {
                    if takes_any || Some(list.version) >= self.version_of(&self.current) {
                        self.current = Arc::clone(&list);
                    }
                    (self.own, self.own_at) = (list, now);
                    out.extend(self.holds().filter(|_| self.planted.is(Mutant::ConfirmUnstoredList)));
                }
            }
            NodeInput::Joined => self.vouch(self.linked_at),
            NodeInput::Answered { asked } => self.vouch(asked),
            NodeInput::Lent(list) => {
                let is_ours = list.cluster_id == self.cluster_id && list.mode != Mode::Open;
                if is_ours && self.asking(now).is_some_and(|asking| list.version > asking.current) {
                    (self.current, self.borrowed_at) = (list, now);
                }
            }
            NodeInput::Stored(outcome) => match std::mem::replace(&mut self.disk, Disk::Idle) {
                Disk::Storing(list) if outcome.is_ok() => {
                    self.stored = list;
                    out.extend(self.holds());
                }
                Disk::Storing(_) | Disk::Idle | Disk::Failed { .. } => {
                    self.disk = Disk::Failed { retry_at: now.after_ms(ACCESS_STORE_RETRY_MS) };
                }
            },
        }
        out.extend(self.store_when_due(now));
        let is_changed = self.exposure.note_change(&before, &self.current);
        if (is_changed || (had_doubt && self.doubt == Doubt::Over)) && !self.planted.is(Mutant::KeepDoorList)
        {
            out.push(Output::InForce);
        }
        out
    }

    /// Ends the doubt of a node that has waited long enough for a manager and for its peers.
    pub fn end_doubt_when_due(&mut self, now: Instant) -> Option<Output> {
        match self.doubt {
            Doubt::Opening => self.doubt = Doubt::Until(now.after_ms(ACCESS_ROLL_CALL_MS)),
            Doubt::Until(until) if until <= now => {
                log::warn!(
                    "no manager answers, so users are let in by the newest access list that this node has found"
                );
                self.doubt = Doubt::Over;
                return Some(Output::InForce);
            }
            Doubt::Until(_) | Doubt::Over => {}
        }
        None
    }

    /// Begins to store the list in force, unless it is durable, or a write runs or has just failed.
    pub fn store_when_due(&mut self, now: Instant) -> Option<Output> {
        if matches!(self.disk, Disk::Failed { retry_at } if retry_at <= now) {
            self.disk = Disk::Idle;
        }
        (matches!(self.disk, Disk::Idle) && !Arc::ptr_eq(&self.current, &self.stored)).then(|| {
            self.disk = Disk::Storing(Arc::clone(&self.current));
            Output::Store(Arc::clone(&self.current))
        })
    }

    /// The newest list that the node has.
    #[must_use]
    pub fn list(&self) -> &Arc<AccessList> {
        &self.current
    }

    /// The list by which clients are let in. While the node doubts its list, that is one which counts as awaited: it
    /// asks users to try again, and still knows the revoked certificates.
    #[must_use]
    pub fn admitting(&self) -> Arc<AccessList> {
        match self.doubt {
            Doubt::Over => Arc::clone(&self.current),
            Doubt::Opening | Doubt::Until(_) => Arc::new(self.current.doubted()),
        }
    }

    /// The question for the peers, if this node hears no manager. Only a secure cluster has one, because only there do
    /// all peers show certificates.
    #[must_use]
    pub fn asking(&self, now: Instant) -> Option<Asking> {
        let is_in_touch = self.vouched_at.is_some_and(|at| now < at.after_ms(ACCESS_IN_TOUCH_MS));
        let asking = Asking { current: self.version_of(&self.current)?, stored: self.stored.version };
        (self.is_secure() && !is_in_touch && !self.planted.is(Mutant::NeverBorrowList)).then_some(asking)
    }

    /// The reply to a peer's question, if this node has a newer list.
    #[must_use]
    pub fn lend(&self, asking: Asking) -> Option<&Arc<AccessList>> {
        (self.is_secure() && self.own.version > asking.current).then_some(&self.own)
    }

    /// The message that tells the manager which list a peer has stored.
    #[must_use]
    pub fn relay(&self, node: NodeId, Asking { stored, .. }: Asking) -> Option<Output> {
        let conn = self.link.filter(|_| self.is_secure())?;
        Some(Output::Manager { conn, message: ToManager::Heard { node, stored } })
    }

    /// Whether the node has a list, and that list requires logins and certificates.
    #[must_use]
    pub fn is_secure(&self) -> bool {
        self.current.mode.is_closed() && !self.current.is_awaited()
    }

    /// When a failed write is repeated.
    pub fn deadline(&self) -> Option<Instant> {
        if let Disk::Failed { retry_at } = self.disk { Some(retry_at) } else { None }
    }

    /// Notes that the manager has sent all lists that it had at the time `at`. It sends a list before any later reply.
    fn vouch(&mut self, at: Instant) {
        (self.vouched_at, self.doubt) = (self.vouched_at.max(Some(at)), Doubt::Over);
        // A manager that has sent nothing since may have lost its list, and be about to recover it.
        if at > self.borrowed_at && self.own_at >= self.borrowed_at {
            self.current = Arc::clone(&self.own);
        }
    }

    fn holds(&self) -> Option<Output> {
        let stored = if self.planted.is(Mutant::ConfirmUnstoredList) { &self.current } else { &self.stored };
        let message =
            ToManager::Holds { current: self.version_of(&self.own), stored: self.version_of(stored) };
        Some(Output::Manager { conn: self.link?, message })
    }

    /// The version of `list`, or `None` if it is of another cluster. A node that never finished joining may hold such a
    /// list.
    fn version_of(&self, list: &AccessList) -> Option<Version> {
        (list.cluster_id == self.cluster_id).then_some(list.version)
    }
}
