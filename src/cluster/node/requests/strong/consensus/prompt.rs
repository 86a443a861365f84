//! Which owners need a write at once, and which may get it with the next ones (`docs/design/strong.md`).
//!
//! For a small write, an owner's main cost is waking up to read the message. So while rounds follow each other closely,
//! a round is sent at once only to the owners whose votes decided the last one. The messages to the other owners wait a
//! moment in the send buffers. That changes neither the messages nor their order, and Paxos allows any delay.

use crate::limits::{PROMPT_KEPT_US, PROMPT_ROUND_US_MAX};
use gtstore_protocol::quorum::{Majority, Owners};
use gtstore_protocol::types::{Instant, NodeId};
use smallvec::SmallVec;

/// The owners whose votes have decided the last round, if that round was quick.
#[derive(Debug, Default)]
pub struct PromptOwners {
    nodes: SmallVec<NodeId, 4>,
    until: Instant,
}

impl PromptOwners {
    /// Notes the owners whose votes have decided a round. After a slow round none is noted, so the next round goes to
    /// all owners at once and finds the fastest.
    pub fn note(&mut self, voters: impl Iterator<Item = NodeId>, started: Instant, now: Instant) {
        self.nodes.clear();
        self.nodes.extend(voters.filter(|_| now.micros_since(started) <= PROMPT_ROUND_US_MAX));
        self.until = now.after_us(PROMPT_KEPT_US);
    }

    /// Adds a node that has forwarded a request. Its client may read that node's copy next, so it must not lag.
    pub fn add(&mut self, node: NodeId) {
        if !self.nodes.is_empty() && !self.nodes.contains(&node) {
            self.nodes.push(node);
        }
    }

    /// The owners that the next round probably does not need, if it cannot reach the `lost` ones.
    pub fn spare(&self, majority: &Majority, lost: Owners, now: Instant) -> Owners {
        let prompt = majority.select(|node| self.nodes.contains(&node)) & !lost;
        if now < self.until && majority.decides(prompt, 0) { majority.all() & !prompt } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::mutant::Planted;
    use gtstore_protocol::ring::Slot;

    #[test]
    fn an_owner_is_spare_only_right_after_the_others_have_quickly_carried_a_round() {
        let of =
            |ids: [u32; 3]| Majority::new(&ids.map(NodeId).map(Slot::Settled), |_| false, Planted::default());
        let (majority, mut prompt, now) =
            (of([1, 2, 3]), PromptOwners::default(), Instant(PROMPT_ROUND_US_MAX));
        assert_eq!(prompt.spare(&majority, 0, now), 0);
        prompt.note(majority.nodes(0b101), Instant(0), now);
        assert_eq!(prompt.spare(&majority, 0, now), 0b010);
        assert_eq!(prompt.spare(&majority, 0b100, now), 0, "one of them is lost");
        assert_eq!(prompt.spare(&of([1, 2, 4]), 0, now), 0, "they are no majority of this group");
        assert_eq!(prompt.spare(&majority, 0, now.after_us(PROMPT_KEPT_US)), 0, "writes are rare");
        prompt.add(NodeId(2));
        assert_eq!(prompt.spare(&majority, 0, now), 0, "it has forwarded a request");
        prompt.note(majority.nodes(0b101), Instant(0), now.after_us(1));
        assert_eq!(prompt.spare(&majority, 0, now.after_us(1)), 0, "the round was slow");
    }
}
