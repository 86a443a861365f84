//! A node's copy of the list: it takes newer lists from the manager, has them stored, and confirms them.
//!
//! A list is in force as soon as it arrives, so that a full disk cannot keep a dropped user in. It is confirmed once it
//! is durable. The caller passes on only what comes over a link to a member's certificate.

use super::list::{AccessList, Mode, Version};
use super::sync::{ToManager, ToNode};
use crate::limits::ACCESS_STORE_RETRY_MS;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::types::{ClusterId, Instant};
use std::sync::Arc;

/// An event for a [`NodeCopy`].
#[derive(Debug)]
pub enum Input {
    /// The link to the manager of this cluster has come up.
    Linked(ClusterId),
    /// A message on that link.
    Manager(ToNode),
    /// The outcome of [`Output::Store`]: whether the list is durable.
    Stored(bool),
    /// The deadline has passed.
    Tick,
}

/// What a [`NodeCopy`] asks for.
#[derive(Debug)]
pub enum Output {
    /// Replace the file. At most one such request is outstanding.
    Store(Arc<AccessList>),
    /// Send this if the link is up.
    Manager(ToManager),
}

/// A node's copy of the list.
#[derive(Debug)]
pub struct NodeCopy {
    planted: Planted,
    current: Arc<AccessList>,
    stored: Arc<AccessList>,
    disk: Disk,
    /// The cluster of the last link. The handshake has checked it against the node's own, if it has one.
    cluster_id: ClusterId,
}

#[derive(Debug)]
enum Disk {
    Idle,
    Storing(Arc<AccessList>),
    Failed { retry_at: Instant },
}

impl NodeCopy {
    /// Starts with the list of [`AccessList::for_node`].
    #[must_use]
    pub fn new(list: AccessList, planted: Planted) -> Self {
        let (cluster_id, current) = (list.cluster_id, Arc::new(list));
        Self { planted, stored: Arc::clone(&current), current, disk: Disk::Idle, cluster_id }
    }

    /// Handles one event.
    pub fn handle(&mut self, now: Instant, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Linked(cluster_id) => {
                self.cluster_id = cluster_id;
                out.push(self.holds());
            }
            Input::Manager(ToNode::Fetch) => {
                out.push(Output::Manager(ToManager::List(Arc::clone(&self.current))));
            }
            Input::Manager(ToNode::List(list)) => {
                let is_newer = Some(list.version) > self.version_of(&self.current)
                    || self.planted.is(Mutant::TakeOlderList);
                if is_newer && list.cluster_id == self.cluster_id && list.mode != Mode::Open {
                    self.current = list;
                    out.extend(self.planted.is(Mutant::ConfirmUnstoredList).then(|| self.holds()));
                }
            }
            Input::Stored(is_durable) => match std::mem::replace(&mut self.disk, Disk::Idle) {
                Disk::Storing(list) if is_durable => {
                    self.stored = list;
                    out.push(self.holds());
                }
                Disk::Storing(_) | Disk::Idle | Disk::Failed { .. } => {
                    self.disk = Disk::Failed { retry_at: now.after_ms(ACCESS_STORE_RETRY_MS) };
                }
            },
            Input::Tick => {}
        }
        if self.deadline().is_some_and(|due| due <= now) {
            self.disk = Disk::Idle;
        }
        if matches!(self.disk, Disk::Idle) && !Arc::ptr_eq(&self.current, &self.stored) {
            self.disk = Disk::Storing(Arc::clone(&self.current));
            out.push(Output::Store(Arc::clone(&self.current)));
        }
    }

    /// The list in force.
    #[must_use]
    pub fn list(&self) -> &Arc<AccessList> {
        &self.current
    }

    /// When [`Input::Tick`] is due.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        if let Disk::Failed { retry_at } = self.disk { Some(retry_at) } else { None }
    }

    fn holds(&self) -> Output {
        let stored = if self.planted.is(Mutant::ConfirmUnstoredList) { &self.current } else { &self.stored };
        Output::Manager(ToManager::Holds {
            current: self.version_of(&self.current),
            stored: self.version_of(stored),
        })
    }

    /// A node that never finished joining may hold a list of another cluster, which does not count.
    fn version_of(&self, list: &AccessList) -> Option<Version> {
        (list.cluster_id == self.cluster_id).then_some(list.version)
    }
}
