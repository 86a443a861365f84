//! The account of hints: how many are kept for each node, and what became of the others.

use crate::limits::HINT_OVERHEAD_BYTES;
use gtstore_engine::{Kind, Outline};
use gtstore_protocol::types::{NodeId, Shard};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Ledger {
    owed: BTreeMap<NodeId, Owed>,
    engine_bytes: u64,
    /// Other owners' shards that lack a write for which no hint is kept, until anti-entropy takes them from this list.
    pub unhinted: Vec<(NodeId, Shard)>,
    /// Set when a request needs equal copies of a shard, until anti-entropy takes note.
    pub is_repair_awaited: bool,
}

/// The counts of the hints for one node. `missed`, `delivered` and `dropped` count since this process started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Owed {
    /// Hints kept now.
    pub hints: u64,
    /// The bytes of the hints kept now, as counted against the cap.
    pub bytes: u64,
    /// Keys that needed a hint, those found at start included. Each is kept, delivered or dropped.
    pub missed: u64,
    /// Hints that arrived, or for which no receiver or object was left.
    pub delivered: u64,
    /// Hints that had no room, or became unreadable.
    pub dropped: u64,
}

/// The size of one hint: `counted` against the cap, and `bytes` in the engine's total.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Weight {
    counted: u64,
    bytes: u64,
}

impl Owed {
    /// Whether every hint is accounted for.
    pub fn adds_up(self) -> bool {
        self.missed == self.hints + self.delivered + self.dropped
    }
}

impl Weight {
    pub(super) fn of(name: &[u8], hint: &Outline) -> Self {
        let kinds = || hint.siblings().iter().map(|sibling| sibling.content.kind);
        let bytes = (name.len() + kinds().map(Kind::value_bytes).sum::<usize>()) as u64;
        let counted = HINT_OVERHEAD_BYTES + bytes + 16 * hint.context().entries().len() as u64;
        Self { counted, bytes }
    }
}

impl Ledger {
    /// Whether a hint of `bytes` fits under the cap. One that does not is counted as dropped.
    pub(super) fn admit(&mut self, node: NodeId, bytes: u64, bytes_max: u64) -> bool {
        let owed = self.owed.entry(node).or_default();
        if owed.bytes.saturating_add(bytes) <= bytes_max {
            return true;
        }
        if owed.dropped == 0 {
            log::warn!(
                "there is no room for more hints for node {node} ({} bytes are kept): anti-entropy \
                 will repair the writes that it misses from now on",
                owed.bytes
            );
        }
        owed.missed += 1;
        owed.dropped += 1;
        false
    }

    pub(super) fn note_delivered(&mut self, node: NodeId) {
        self.owed.entry(node).or_default().delivered += 1;
    }

    pub(super) fn note_dropped(&mut self, node: NodeId) {
        self.owed.entry(node).or_default().dropped += 1;
    }

    pub(super) fn note_all_dropped(&mut self) {
        self.engine_bytes = 0;
        for owed in self.owed.values_mut() {
            *owed = Owed { hints: 0, bytes: 0, dropped: owed.dropped + owed.hints, ..*owed };
        }
    }

    /// Updates the counts for a hint that was added, changed or removed.
    pub(super) fn recount(&mut self, node: NodeId, before: Option<Weight>, after: Option<Weight>) {
        let owed = self.owed.entry(node).or_default();
        owed.missed += u64::from(before.is_none() && after.is_some());
        owed.hints = owed.hints + u64::from(after.is_some()) - u64::from(before.is_some());
        let (before, after) = (before.unwrap_or_default(), after.unwrap_or_default());
        owed.bytes = owed.bytes + after.counted - before.counted;
        self.engine_bytes = self.engine_bytes + after.bytes - before.bytes;
        // Compaction empties expired values without notice, so the sums can be too high. Reset them when possible.
        if owed.hints == 0 {
            owed.bytes = 0;
        }
        if self.owed.values().all(|owed| owed.hints == 0) {
            self.engine_bytes = 0;
        }
    }

    pub fn of(&self, node: NodeId) -> Owed {
        self.owed.get(&node).copied().unwrap_or_default()
    }

    /// The nodes for which hints are kept.
    pub fn targets(&self) -> impl Iterator<Item = NodeId> {
        self.all().filter(|entry| entry.1.hints > 0).map(|entry| entry.0)
    }

    /// Every node that needed a hint since the start, in id order.
    pub fn all(&self) -> impl Iterator<Item = (NodeId, Owed)> {
        self.owed.iter().map(|(&node, &owed)| (node, owed))
    }

    /// The bytes of all hints.
    pub fn bytes(&self) -> u64 {
        self.owed.values().map(|owed| owed.bytes).sum()
    }

    /// How many of the engine's bytes are hints.
    pub fn engine_bytes(&self) -> u64 {
        self.engine_bytes
    }
}
