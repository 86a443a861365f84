//! Which sets of owners decide for a strong shard.
//!
//! A slot counts when all its nodes have agreed as voters, and more than half of the slots decide. The slot of an
//! evicted node or of a learner does not count. If half of the slots are like that, no majority is left. All remaining
//! owners together then decide: nothing newer than their copies exists.
//!
//! While the number of copies changes, it takes a majority under both numbers.

use super::{Quorum, Slots, count_first, select};
use crate::mutant::{Mutant, Planted};
use crate::ring::{Copies, Slot};
use crate::types::NodeId;
use smallvec::SmallVec;

/// A set of a shard's owners, with one bit for each.
pub type Owners = u16;

/// The owners of a shard under one configuration.
#[derive(Clone, Debug)]
pub struct Majority {
    /// The shard's owners, without evicted nodes. A node's position here is its bit in a set of `Owners`.
    nodes: SmallVec<NodeId, 4>,
    /// For each of the N copies (slots), the nodes that store it: one, or two while it moves. The set is empty if the
    /// node with the data is evicted.
    slots: SmallVec<Owners, 8>,
    quorum: Quorum,
}

impl Majority {
    /// The majority rule for a shard with these replica slots, while its number of copies is not changing.
    pub fn new(slots: &[Slot], is_evicted: impl Fn(NodeId) -> bool, planted: Planted) -> Self {
        Self::joint(slots, Copies::steady(slots.len() as u8), is_evicted, planted)
    }

    /// The majority rule for a keyspace whose number of copies may be changing. During a change, a decision needs a
    /// majority under both the old and the new number.
    pub fn joint(
        slots: &[Slot],
        copies: Copies,
        is_evicted: impl Fn(NodeId) -> bool,
        planted: Planted,
    ) -> Self {
        let nodes = slots.iter().flat_map(Slot::nodes).filter(|&node| !is_evicted(node)).collect();
        let mut majority = Self { nodes, slots: SmallVec::new(), quorum: Quorum::majority(copies, planted) };
        for slot in slots {
            let counted = majority.select(|node| match planted.is(Mutant::NewOwnerCountsAlone) {
                true => slot.nodes().last() == Some(node),
                false => slot.nodes().any(|owner| owner == node),
            });
            majority.slots.push(if is_evicted(slot.holder()) { 0 } else { counted });
        }
        majority
    }

    /// The owners for which `is_meant` holds.
    pub fn select(&self, is_meant: impl Fn(NodeId) -> bool) -> Owners {
        self.nodes.iter().enumerate().map(|(at, &node)| Owners::from(is_meant(node)) << at).sum()
    }

    #[must_use]
    pub fn all(&self) -> Owners {
        (1 << self.nodes.len()) - 1
    }

    /// The nodes in a set.
    pub fn nodes(&self, owners: Owners) -> impl Iterator<Item = NodeId> {
        self.nodes.iter().enumerate().filter(move |(at, _)| owners >> at & 1 == 1).map(|(_, &node)| node)
    }

    /// Whether the votes of the owners in `agreed` are enough to decide. They must be a majority without the
    /// `learners`, which may have lost data, or else be all owners.
    #[must_use]
    pub fn decides(&self, agreed: Owners, learners: Owners) -> bool {
        self.count(agreed & !learners) >= self.needed() || agreed == self.all()
    }

    /// A small set of owners whose votes are enough to decide. It includes `first`, and takes the rest from
    /// `preferred`. If there is no such set, returns all owners.
    #[must_use]
    pub fn fewest(&self, first: Owners, preferred: Owners) -> Owners {
        let mut slots = self.slots.iter().filter(|&&slot| slot & preferred == slot);
        let mut chosen = first;
        while !self.decides(chosen, 0) {
            chosen |= slots.next().copied().unwrap_or(self.all());
        }
        chosen
    }

    /// How many of the N copies the votes of these owners count for. A copy that is moving counts only if both of its
    /// nodes are in the set.
    #[must_use]
    pub fn count(&self, owners: Owners) -> u8 {
        self.quorum.count(self.within(owners))
    }

    /// Whether these voters are too few to overlap every earlier majority, so that all of them may lack an acknowledged
    /// write.
    #[must_use]
    pub fn may_lack_writes(&self, voters: Owners) -> bool {
        let n = self.quorum.copies.now;
        count_first(self.within(voters), n) < n.div_ceil(2)
    }

    /// The number of slots in a majority.
    #[must_use]
    pub fn needed(&self) -> u8 {
        self.quorum.needed()
    }

    /// The number of slots.
    #[must_use]
    pub fn copies(&self) -> u8 {
        self.slots.len() as u8
    }

    fn within(&self, owners: Owners) -> Slots {
        select(&self.slots, |&slot| slot != 0 && slot & owners == slot)
    }
}
