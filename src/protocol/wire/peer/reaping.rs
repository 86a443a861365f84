//! The contents of the messages that reap tombstones (`docs/design/replication.md`, "Tombstones and fences").

use crate::limits::{KEY_BYTES_MAX, MEMBERS_MAX, STRAY_SHARDS_MAX};
use crate::types::{Epoch, Fence, Incarnation, Key, NodeId, Shard, Stamp};
use crate::version::VersionVector;
use crate::wire::field::{List, Max};
use crate::wire::layout::{enums, structs};

/// A key to garbage-collect. Either it has only tombstones and expired values, or its version vector has grown and is
/// to be trimmed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReapCandidate {
    pub key: Key,
    /// The hash of the key's object, computed as for reads, by which owners check that their copies are identical.
    pub digest: u64,
    pub context: VersionVector,
    /// True if the key is kept, and only its context is trimmed. The leader decides this: if each owner used its own
    /// clock, some would reap the key and the others would bring it back.
    pub stays: bool,
}

/// A period in which a node is sure to keep its tombstones. It ends with a restart, and when the node finds that its
/// copies are outdated.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Tenure {
    pub incarnation: Incarnation,
    /// How often the node's copies have become outdated since it started.
    pub setbacks: u32,
}

/// Identifies a fence round. Such a round raises a cluster-wide counter, the fence, so that all nodes refuse objects
/// read before it and tombstones can be removed. If two rounds ask for the same fence, only one gets it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RoundId {
    /// The table's epoch. The round is valid only for that table's members.
    pub epoch: Epoch,
    pub leader: NodeId,
    /// The leader's incarnation.
    pub incarnation: Incarnation,
    /// The round's sequence number among those that this leader has started.
    pub number: u32,
}

/// One of the three steps by which every node raises its fence, the counter that invalidates objects read before
/// tombstones are removed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FenceStep {
    /// Take part in no other round with this fence or a lower one.
    Promise,
    /// Mark the objects that are read from now on with the round's new fence number.
    Adopt,
    /// Refuse objects that are marked with an older fence number, because they could revive deleted keys.
    Enforce,
}

/// The request by which the leader of a round of tombstone removal asks a node to take the round's next step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FenceRequest {
    pub round: RoundId,
    pub step: FenceStep,
    pub fence: Fence,
    /// The members that take no part, in id order.
    pub excluded: Vec<NodeId>,
    /// The highest fence number that any node was already enforcing when it agreed to take part in this round.
    pub enforced: Fence,
    /// The highest timestamp of the tombstones that may be removed after this round or an earlier one.
    pub reaped: Stamp,
}

/// Whether a member has taken a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FenceVerdict {
    /// The member has taken the step, durably.
    Done,
    /// The member has not finished the step, and must be asked again.
    NotYet,
    /// The round cannot go on.
    Refused,
}

/// A member's reply to a [`FenceRequest`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FenceReply {
    pub verdict: FenceVerdict,
    pub tenure: Tenure,
    /// The highest round number (fence) that the node has promised. It takes part in no other round up to that number.
    pub promised: Fence,
    /// The node refuses objects that were read before the round with this number (fence).
    pub enforced: Fence,
    /// The highest timestamp of a tombstone that the node knows to be removed, or is about to remove.
    pub reaped: Stamp,
    /// Set after the round's last step. It lists the shards of which the node has data besides an owner's copy, such as
    /// hints or a former owner's copy. That data could revive deleted keys, so these shards keep their tombstones.
    pub stray: Vec<Shard>,
}

/// A completed round that prepares the removal of tombstones. Every node that took part now refuses objects that were
/// read before it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FinishedRound {
    pub epoch: Epoch,
    pub fence: Fence,
    /// The members that took part.
    pub members: Vec<(NodeId, Tenure)>,
    /// The members that took no part, in id order.
    pub excluded: Vec<NodeId>,
    /// The shards whose tombstones must not be removed after this round. Some node has data of them besides an owner's
    /// copy, such as hints, which could revive deleted keys.
    pub stray: Vec<Shard>,
}

structs! {
    ReapCandidate { key: Max<KEY_BYTES_MAX>, digest, context, stays }
    Tenure { incarnation, setbacks }
    RoundId { epoch, leader, incarnation, number }
    FenceRequest { round, step, fence, excluded: List<MEMBERS_MAX>, enforced, reaped }
    FenceReply { verdict, tenure, promised, enforced, reaped, stray: List<STRAY_SHARDS_MAX> }
    FinishedRound {
        epoch, fence, members: List<MEMBERS_MAX>, excluded: List<MEMBERS_MAX>, stray: List<STRAY_SHARDS_MAX>,
    }
}

enums! {
    FenceStep, "fence step" { 0 => Adopt, 1 => Enforce, 2 => Promise }
    FenceVerdict, "fence verdict" { 0 => Done, 1 => NotYet, 2 => Refused }
}
