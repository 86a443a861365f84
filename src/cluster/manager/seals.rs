//! A *seal* in the cluster table stops a keyspace's writes. The manager seals a keyspace for a client or node that is
//! about to flush, delete or rename it, and lifts the seals that are no longer needed.
//!
//! ```text
//! queued --the next table--> spreading --enough nodes have that table--> held --its time is over--> forgotten
//!    '--too few are up--> refused <--they do not get it in time--'
//! ```
//! The reply promises that no write which begins later succeeds until the seal is lifted. The order that follows it is
//! an edit, or a [flush](super::flush). Requests are kept only in memory, so a manager that takes over or starts again
//! lifts all seals.

use super::io::Output;
use super::keyspaces::KeyspaceChange;
use super::{Manager, ReplyAddress};
use crate::limits::{QUEUED_CHANGES_MAX, SEAL_HOLD_MS};
use gtstore_protocol::limits::members::{FENCE_GRACE_MS, FENCE_WAIT_MS};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::quorum::Majority;
use gtstore_protocol::ring::{Edit, Table};
use gtstore_protocol::types::{ConnId, Epoch, Instant, KeyspaceId, NodeId};
use gtstore_protocol::wire::client::{ClientReply, DataReply, Reason};
use gtstore_protocol::wire::manager::ManagerToNode;

/// Who has asked to seal a keyspace, that is, to stop its writes.
#[derive(Clone, Copy, Debug)]
pub(super) enum Requester {
    /// A client, which wants to delete or rename the keyspace.
    Client(ReplyAddress),
    /// The node on this connection, which wants to flush it.
    Node(ConnId),
}

/// A request on whose behalf a keyspace's writes stay stopped (sealed).
#[derive(Debug)]
pub(super) struct Holder {
    requester: Requester,
    fence: Fence,
    /// Set once the requester has its reply: until when writes stay stopped for the flush, deletion or renaming that is
    /// to follow.
    held_until: Option<Instant>,
}

/// The wait until nodes that lack the table of `epoch` can no longer serve a keyspace under an older table.
#[derive(Debug)]
pub(super) struct Fence {
    pub(super) keyspace: KeyspaceId,
    epoch: Epoch,
    /// Set once a quorum has the table: when the grace period for proposals under older tables ends.
    closed_at: Option<Instant>,
    /// When the wait fails.
    until: Instant,
}

/// The state of a [`Fence`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fencing {
    Open,
    Closed,
    Failed,
}

impl Requester {
    /// The reply with the epoch in which the keyspace's writes were stopped, or else that too few nodes have confirmed
    /// this.
    fn reply(self, keyspace: KeyspaceId, seal: Option<Epoch>) -> Output {
        match (self, seal) {
            (Self::Client(reply_to), Some(seal)) => reply_to.reply(ClientReply::TableIsCurrent(seal)),
            (Self::Client(reply_to), None) => {
                reply_to.reply(ClientReply::Data(DataReply::refused(Reason::NoQuorum)))
            }
            (Self::Node(conn), seal) => {
                Output::Node { conn, message: ManagerToNode::Sealed { keyspace, seal } }
            }
        }
    }

    /// The reply when the table's rules forbid stopping this keyspace's writes.
    fn refusal(self, keyspace: KeyspaceId, why: String) -> Output {
        match self {
            Self::Client(reply_to) => reply_to.reply(ClientReply::Error(why)),
            Self::Node(_) => self.reply(keyspace, None),
        }
    }
}

impl Holder {
    pub(super) fn deadline(&self) -> Instant {
        self.held_until.unwrap_or_else(|| self.fence.deadline())
    }
}

impl Fence {
    pub(super) fn new(keyspace: KeyspaceId, epoch: Epoch, now: Instant) -> Self {
        Self { keyspace, epoch, closed_at: None, until: now.after_ms(FENCE_WAIT_MS) }
    }

    pub(super) fn deadline(&self) -> Instant {
        self.closed_at.map_or(self.until, |at| at.min(self.until))
    }
}

impl Manager {
    /// Queues a node's request to stop a keyspace's writes for a flush. While another manager is silent, one more fault
    /// could leave the writes stopped for hours, so the node is told to delete the keys one by one instead.
    pub(super) fn note_seal(
        &mut self,
        now: Instant,
        conn: ConnId,
        keyspace: KeyspaceId,
        name: String,
        out: &mut Vec<Output>,
    ) {
        let requester = Requester::Node(conn);
        let is_possible = self.members.on_connection(conn).is_some()
            && self.refuses_changes(now).is_none()
            && self.table.may_replace(keyspace)
            && !self.is_group_short;
        if is_possible {
            self.queued.keyspaces.push(KeyspaceChange::Seal(requester, keyspace, name));
        } else {
            out.push(requester.reply(keyspace, None));
        }
    }

    /// Marks a keyspace in the next table as sealed, which stops its writes. Returns the reply if that is refused,
    /// as it is if the keyspace no longer has this name.
    pub(super) fn grant_seal(
        &mut self,
        now: Instant,
        requester: Requester,
        keyspace: KeyspaceId,
        name: String,
        next: &mut Table,
    ) -> Option<Output> {
        // If too few nodes are up to confirm the seal, it would stop the writes at some nodes for nothing.
        let is_hopeless = !self.is_quorum(keyspace, |node| !self.is_away(node, now));
        if is_hopeless || self.seal_holders.len() >= QUEUED_CHANGES_MAX {
            return Some(requester.reply(keyspace, None));
        }
        if let Err(error) = next.edit_keyspace(keyspace, &Edit::Seal(name)) {
            return Some(requester.refusal(keyspace, error.to_string()));
        }
        let fence = Fence::new(keyspace, next.state_of(keyspace).sealed_in, now);
        self.seal_holders.push(Holder { requester, fence, held_until: None });
        None
    }

    /// Replies to the requests whose keyspace has stopped taking writes, and forgets the requests whose time is over.
    pub(super) fn answer_seals(&mut self, now: Instant, out: &mut Vec<Output>) {
        let mut holders = std::mem::take(&mut self.seal_holders);
        holders.retain_mut(|Holder { requester, fence, held_until }| {
            // The seal is gone if its table was discarded, or if another requester has flushed, deleted or renamed the
            // keyspace.
            let stands = self.table.seal_of(fence.keyspace) == Some(fence.epoch);
            if let Some(until) = held_until {
                return stands && now < *until;
            }
            let fencing = match stands {
                true if self.planted.is(Mutant::ConfirmSealEarly) && self.storing.is_none() => {
                    Fencing::Closed
                }
                true => self.advance_fence(fence, now),
                false => Fencing::Failed,
            };
            match fencing {
                Fencing::Open => {}
                Fencing::Closed => {
                    out.push(requester.reply(fence.keyspace, Some(fence.epoch)));
                    *held_until = Some(now.after_ms(SEAL_HOLD_MS));
                }
                Fencing::Failed => out.push(requester.reply(fence.keyspace, None)),
            }
            fencing != Fencing::Failed
        });
        self.seal_holders = holders;
    }

    /// Checks that the latest table has the seal of every request that is still kept.
    pub(super) fn check_seal_holders(&self) -> Result<(), String> {
        let mut fences = self.seal_holders.iter().map(|holder| &holder.fence);
        match fences.find(|fence| self.table.seal_of(fence.keyspace) != Some(fence.epoch)) {
            Some(fence) => {
                Err(format!("a seal of keyspace {} is held, but is not in the table", fence.keyspace.0))
            }
            None => Ok(()),
        }
    }

    /// The keyspaces whose writes a table has stopped (sealed), although no request needs that any more.
    pub(super) fn idle_seals(&self, table: &Table) -> impl Iterator<Item = KeyspaceId> {
        table.sealed().filter(|&id| self.seal_holders.iter().all(|holder| holder.fence.keyspace != id))
    }

    /// Lets keyspaces take writes again if no request needs their seal. This runs after the flushes and edits for the
    /// same table, which may have waited for the disk.
    pub(super) fn lift_idle_seals(&self, next: &mut Table) {
        for id in self.idle_seals(next).collect::<Vec<_>>() {
            log::info!("keyspace {} takes writes again: no order has followed its seal", id.0);
            next.lift_seal(id);
        }
    }

    /// Checks whether no node can serve the keyspace under an older table any more. That is so once all members have
    /// the fence's table. If some are silent, a quorum is enough after a grace period: the nodes of that quorum then
    /// refuse every proposal that was made under an older table.
    pub(super) fn advance_fence(&self, fence: &mut Fence, now: Instant) -> Fencing {
        if fence.epoch <= self.durable.0 {
            let epoch = fence.epoch;
            let knows = |node: NodeId| self.members.seen(node).is_some_and(|seen| seen.vitals.epoch >= epoch);
            if fence.closed_at.is_none() && self.is_quorum(fence.keyspace, knows) {
                // The margin allows for clocks that run at different rates.
                fence.closed_at = Some(now.after_ms(FENCE_GRACE_MS + FENCE_GRACE_MS / 4));
            }
            let all_know = self.table.present().all(|(node, _)| knows(node) || self.table.is_lost(node));
            if all_know || fence.closed_at.is_some_and(|at| at <= now) {
                return Fencing::Closed;
            }
        }
        if now < fence.until { Fencing::Open } else { Fencing::Failed }
    }

    /// Whether the nodes that `counts` selects are enough to stop a keyspace's writes. A strong keyspace needs a
    /// majority of each sector's owners. An eventual one may be written at a single node, so no quorum could guarantee
    /// that. For it, half of the owners are required, which shows that the manager is not the one that is cut off.
    fn is_quorum(&self, keyspace: KeyspaceId, counts: impl Fn(NodeId) -> bool) -> bool {
        let table = &self.table;
        let Some(entry) = table.keyspaces.get(&keyspace).filter(|_| table.is_serving()) else { return true };
        if !keyspace.is_strong() {
            let mut owners = table.owners();
            owners.retain(|&node| !table.is_lost(node));
            return 2 * owners.iter().filter(|&&node| counts(node)).count() >= owners.len();
        }
        table.sector_ids().all(|sector| {
            let slots = table.slots(table.home_of((keyspace, sector)), entry.settings.n);
            let majority = Majority::new(slots, |node| table.is_lost(node), self.planted);
            let owners = majority.select(&counts);
            // A sector whose owners are all evicted takes no writes.
            majority.decides(owners, 0) || slots.iter().all(|slot| table.is_lost(slot.holder()))
        })
    }
}
