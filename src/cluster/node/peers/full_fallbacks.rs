//! Fallbacks that recently had no room for a hint.
//!
//! They are not asked again for [`KEEPER_FULL_MS`], and a write that needs them is refused before it begins. Otherwise
//! it would end as "outcome unknown", because the coordinator stores it before it hears that no fallback will. The
//! first write after that time finds out whether there is room again.

use crate::limits::KEEPER_FULL_MS;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Instant, NodeId};
use std::collections::BTreeMap;

/// Until when a fallback counts as full, by fallback, absent owner and kind of room. At most four entries for each
/// pair of members.
#[derive(Debug, Default)]
pub struct FullFallbacks(BTreeMap<(NodeId, NodeId, HintRoom), Instant>);

/// The kind of room that a hint needs. A node without room for a value may have room for a tombstone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct HintRoom {
    is_memory: bool,
    is_delete: bool,
}

impl HintRoom {
    pub fn new(durability: Durability, is_delete: bool) -> Self {
        Self { is_memory: durability == Durability::Memory, is_delete }
    }
}

impl FullFallbacks {
    /// A fallback had no room for a hint for an absent owner.
    pub fn note(&mut self, now: Instant, fallback: NodeId, absent: NodeId, room: HintRoom) {
        for room in [room, HintRoom { is_delete: false, ..room }] {
            self.0.insert((fallback, absent, room), now.after_ms(KEEPER_FULL_MS));
        }
    }

    /// Whether a fallback is worth asking to keep a hint for an absent owner.
    pub fn may_keep(&self, now: Instant, fallback: NodeId, absent: NodeId, room: HintRoom) -> bool {
        self.0.get(&(fallback, absent, room)).is_none_or(|&until| until <= now)
    }
}
