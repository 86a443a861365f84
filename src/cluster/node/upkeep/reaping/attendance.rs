//! Decides which members take part in reaping, and which are excluded. It sends no messages.

use crate::env::Env;
use crate::io::Lane;
use gtstore_protocol::memory::Pressure;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Conflict, MemberState, Slot};
use gtstore_protocol::types::{NodeId, Room, Shard};

/// The members that cannot take part, in id order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Attendance {
    /// The members without which reaping goes on.
    pub(super) excluded: Vec<NodeId>,
    /// The members for which reaping waits: they are unreachable but not excluded, or have a full disk.
    pub(super) awaited: Vec<NodeId>,
}

impl Attendance {
    pub(super) fn take(env: &Env) -> Self {
        let members = || env.table().into_iter().flat_map(|table| table.present());
        let unfit: Vec<NodeId> = members().map(|(node, _)| node).filter(|&node| !is_fit(node, env)).collect();
        let (excluded, awaited): (Vec<_>, Vec<_>) =
            unfit.iter().copied().partition(|&node| env.excludes(node));
        // A majority of all members must take part, so that any two rounds share a member. A majority of the
        // established members must too, so that new members cannot outvote those that have the data.
        let has_majority = |counts: fn(MemberState) -> bool| {
            let counted = || members().filter(|(_, member)| counts(member.state));
            2 * counted().filter(|(node, _)| excluded.contains(node)).count() < counted().count()
        };
        let is_settled = |state| !matches!(state, MemberState::Joining | MemberState::Waiting);
        if excluded.is_empty() || (has_majority(|_| true) && has_majority(is_settled)) {
            Self { excluded, awaited }
        } else {
            Self { excluded: Vec::new(), awaited: unfit }
        }
    }

    /// Whether a round that excludes exactly these members can go on.
    pub(super) fn allows(&self, excluded: &[NodeId]) -> bool {
        self.awaited.is_empty() && self.excluded == excluded
    }

    /// Whether a shard's keys can be reaped. Most of its owners must take part, so that no single clock decides.
    pub(super) fn covers(&self, shard: Shard, env: &Env) -> bool {
        let slots = env.base.view.slots_of(shard);
        let excluded = slots.iter().map(Slot::holder).filter(|owner| self.excluded.contains(owner));
        self.awaited.is_empty() && 2 * excluded.count() < slots.len()
    }

    /// Whether the tombstones of a shard's deletes must stay for an excluded owner. That owner may be alone in having
    /// an earlier write of any key, which in an `lww` keyspace must lose to the delete. They do not stay in a cache, or
    /// while another owner needs their room.
    pub(super) fn keeps_deletes(&self, shard: Shard, env: &Env) -> bool {
        let owners = || env.base.view.slots_of(shard).iter().map(Slot::holder);
        let is_excluded = |owner: &NodeId| self.excluded.contains(owner);
        let Some(table) = env.table().filter(|_| owners().any(|owner| is_excluded(&owner))) else {
            return false;
        };
        let is_lww =
            table.keyspaces.get(&shard.0).is_some_and(|entry| entry.settings.conflict == Conflict::Lww);
        let has_room = env.replica.pressure().max(env.replica.disk_figures().pressure) == Pressure::Ample
            && owners().all(|owner| is_excluded(&owner) || env.shortage_at(owner).is_none());
        is_lww
            && has_room
            && !table.limits_of(shard.0).evicts()
            && !env.is_planted(Mutant::ReapDeleteWithoutOwner)
    }
}

/// Whether a member replies, and can make a fence durable.
fn is_fit(node: NodeId, env: &Env) -> bool {
    if node == env.me() {
        return env.replica.room() != Room::Full;
    }
    env.peers.is_well(node, Lane::Bulk) && env.peers.heartbeat(node).vitals.room != Room::Full
}
