//! A node's copy of the access list: it takes newer lists from the manager, has them stored, and confirms them.
//!
//! A list is in force as soon as it arrives, so that a full disk cannot keep a dropped user in. It is confirmed once it
//! is durable. Only a manager that has shown a member's certificate is listened to.

use super::exposure::Exposure;
use super::io::{NodeInput, Output};
use super::list::{AccessList, Mode, Version};
use super::sync::{ToManager, ToNode};
use crate::limits::ACCESS_STORE_RETRY_MS;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::types::{ClusterId, ConnId, Instant};
use std::sync::Arc;

/// A node's copy of the list.
#[derive(Debug)]
pub struct NodeCopy {
    planted: Planted,
    pub exposure: Exposure,
    /// The latest connection to the manager, if the manager has shown a member's certificate on it.
    pub link: Option<ConnId>,
    current: Arc<AccessList>,
    stored: Arc<AccessList>,
    disk: Disk,
    /// The cluster id from the latest connection to the manager. The handshake has checked it against the node's own
    /// id, if the node has one.
    cluster_id: ClusterId,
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
        Ok(Self { exposure, planted, ..Self::new(list) })
    }

    pub fn new(list: AccessList) -> Self {
        let (cluster_id, current) = (list.cluster_id, Arc::new(list));
        let (planted, exposure, stored) = (Planted::NONE, Exposure::default(), Arc::clone(&current));
        Self { planted, exposure, link: None, current, stored, disk: Disk::Idle, cluster_id }
    }

    pub fn handle(&mut self, now: Instant, input: NodeInput) -> Vec<Output> {
        let (before, mut out) = (Arc::clone(&self.current), Vec::new());
        match input {
            NodeInput::Linked { conn, cluster_id, proof } => {
                self.link = proof.is_some_and(|proof| proof.is_member()).then_some(conn);
                self.cluster_id = cluster_id;
                out.extend(self.holds());
            }
            NodeInput::Manager { conn, .. } if self.link != Some(conn) => {}
            NodeInput::Manager { conn, message: ToNode::Fetch } => {
                out.push(Output::Manager { conn, message: ToManager::List(Arc::clone(&self.current)) });
            }
            NodeInput::Manager { message: ToNode::List(list), .. } => {
                let is_newer = Some(list.version) > self.version_of(&self.current)
                    || self.planted.is(Mutant::TakeOlderList);
                if is_newer && list.cluster_id == self.cluster_id && list.mode != Mode::Open {
                    self.current = list;
                    out.extend(self.holds().filter(|_| self.planted.is(Mutant::ConfirmUnstoredList)));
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
        if self.exposure.note_change(&before, &self.current) && !self.planted.is(Mutant::KeepDoorList) {
            out.push(Output::InForce);
        }
        out
    }

    /// Begins to store the list in force, unless it is durable, or a write runs or has just failed.
    pub fn store_when_due(&mut self, now: Instant) -> Option<Output> {
        if self.deadline().is_some_and(|due| due <= now) {
            self.disk = Disk::Idle;
        }
        (matches!(self.disk, Disk::Idle) && !Arc::ptr_eq(&self.current, &self.stored)).then(|| {
            self.disk = Disk::Storing(Arc::clone(&self.current));
            Output::Store(Arc::clone(&self.current))
        })
    }

    /// The list in force.
    #[must_use]
    pub fn list(&self) -> &Arc<AccessList> {
        &self.current
    }

    /// When a failed write is repeated.
    pub fn deadline(&self) -> Option<Instant> {
        if let Disk::Failed { retry_at } = self.disk { Some(retry_at) } else { None }
    }

    fn holds(&self) -> Option<Output> {
        let stored = if self.planted.is(Mutant::ConfirmUnstoredList) { &self.current } else { &self.stored };
        let message =
            ToManager::Holds { current: self.version_of(&self.current), stored: self.version_of(stored) };
        Some(Output::Manager { conn: self.link?, message })
    }

    /// The version of `list`, or `None` if it is of another cluster. A node that never finished joining may hold such a
    /// list.
    fn version_of(&self, list: &AccessList) -> Option<Version> {
        (list.cluster_id == self.cluster_id).then_some(list.version)
    }
}
