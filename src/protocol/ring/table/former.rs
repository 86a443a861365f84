//! Former members. The table keeps those with the highest ids, so that their processes can be given the reason why they
//! are refused.
//!
//! An id below [`Table::next_node`] that the table does not list belongs to a *forgotten* member. No id is used twice.

use super::{MemberState, Table};
use crate::limits::{FORMER_MEMBERS_MAX, MEMBERS_MAX};
use crate::ring::Level;
use crate::types::NodeId;

impl Table {
    /// Makes room for a new member if the table is full. The older half of the former members is removed in one step,
    /// because after each removal nodes must be sent the whole table. Members for which `is_needed` is true are kept.
    #[doc(hidden)]
    pub fn forget_former(&mut self, is_needed: impl Fn(NodeId) -> bool) {
        let former: Vec<NodeId> = self.members.keys().copied().filter(|&node| self.is_former(node)).collect();
        let is_crowded = former.len() >= FORMER_MEMBERS_MAX || self.members.len() >= MEMBERS_MAX;
        if is_crowded && self.level >= Level::TEN {
            let kept = former.len().min(FORMER_MEMBERS_MAX) / 2;
            for node in former.iter().filter(|&&node| !is_needed(node)).take(former.len() - kept) {
                self.members.remove(node);
                self.client_addrs.remove(node);
                self.machines.remove(node);
            }
        }
    }

    /// Whether the table lists a node as one that has left, or was evicted and owns nothing.
    #[doc(hidden)]
    #[must_use]
    pub fn is_former(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|it| matches!(it.state, MemberState::Left | MemberState::Removed))
    }

    /// Whether a node was a member that the table no longer lists.
    #[doc(hidden)]
    #[must_use]
    pub fn has_forgotten(&self, node: NodeId) -> bool {
        self.level >= Level::TEN
            && (NodeId(1)..self.next_node).contains(&node)
            && !self.members.contains_key(&node)
    }
}
