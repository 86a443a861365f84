//! What a seed draws: the sizes of the machines, the keyspaces, and the data that fills them.
//!
//! A disk has a few MiB. Smaller ones would say nothing about real ones, because the rules of space have floors of
//! 64 KiB. Memory fills through long keys, so that a few hundred are enough.

use crate::swarm::one_of;
use crate::world::Sizes;
use gtstore_engine::testing::Rng;
use gtstore_protocol::ring::{Durability, LostPops};

const KIB: u64 = 1 << 10;
pub(super) const MIB: u64 = 1 << 20;

/// What runs out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Shortage {
    Disk,
    Memory,
    Both,
}

#[derive(Clone, Debug)]
pub(super) struct Plan {
    /// Whether the strong keyspaces are used through the Redis port.
    pub(super) is_redis: bool,
    pub(super) shortage: Shortage,
    /// Whether processes and the network fail. Sizes change in every run.
    pub(super) has_failures: bool,
    pub(super) durability: Durability,
    pub(super) lost_pops: LostPops,
    /// The bound of the keyspace that evicts.
    pub(super) cache_bound_bytes: u64,
    pub(super) is_cache_strong: bool,
    /// Whether nearly all writes go to the keyspace that evicts, which then has no bound.
    pub(super) is_cache_flooded: bool,
    /// The size of each node's cache of values.
    pub(super) cache_bytes: usize,
    pub(super) key_bytes: usize,
    /// The range of the sizes of values.
    pub(super) value_bytes: (u64, u64),
    /// The size of the few values that are too large to be popped from a full disk; 0 if there are none.
    pub(super) large_bytes: u64,
    /// The most requests that a client has in flight.
    pub(super) depth: u64,
}

impl Plan {
    pub(super) fn draw(rng: &mut Rng, is_redis: bool) -> Self {
        let shortage = one_of(rng, &[Shortage::Disk, Shortage::Disk, Shortage::Memory, Shortage::Both]);
        let is_cache_flooded = rng.once_in(5);
        let has_large = shortage == Shortage::Disk && !is_cache_flooded && rng.once_in(3);
        Self {
            is_redis,
            shortage,
            has_failures: !rng.once_in(3),
            durability: one_of(rng, &[Durability::Sync, Durability::Sync, Durability::Os]),
            lost_pops: one_of(rng, &[LostPops::Return, LostPops::Drop]),
            cache_bound_bytes: if is_cache_flooded { 0 } else { rng.range(50 * KIB, 300 * KIB) },
            is_cache_strong: is_redis || rng.once_in(2),
            is_cache_flooded,
            cache_bytes: one_of(rng, &[0, 256 << 10, 8 << 20]),
            key_bytes: if shortage == Shortage::Disk { 8 } else { 900 },
            value_bytes: match shortage {
                Shortage::Disk => one_of(rng, &[(2 * KIB, 10 * KIB), (8 * KIB, 16 * KIB), (KIB, 30 * KIB)]),
                Shortage::Memory => (16, 200),
                Shortage::Both => (KIB, 3 * KIB),
            },
            large_bytes: if has_large { rng.range(70 * KIB, 400 * KIB) } else { 0 },
            depth: one_of(rng, &[4, 16, 64]),
        }
    }

    pub(super) fn draw_machines(&self, rng: &mut Rng) -> Vec<Sizes> {
        let nodes = one_of(rng, &[3, 3, 5]);
        // Either one node is small, or all but one, or all.
        let small_count = one_of(rng, &[1, nodes - 1, nodes, nodes]);
        let first = rng.index(nodes);
        let is_small = |at: usize| (at + first) % nodes < small_count;
        (0..nodes).map(|at| draw_machine(rng, self.shortage, is_small(at))).collect()
    }
}

/// Draws a machine. A small one has the reserve and the segments that a server would choose, or a smaller share.
pub(super) fn draw_machine(rng: &mut Rng, shortage: Shortage, is_small: bool) -> Sizes {
    let reserve_bytes = rng.range(768 * KIB, 1280 * KIB);
    let has_small_disk = is_small && shortage != Shortage::Memory;
    let has_small_memory = is_small && shortage != Shortage::Disk;
    Sizes {
        disk_bytes: if has_small_disk { reserve_bytes + rng.range(1536 * KIB, 2560 * KIB) } else { 64 * MIB },
        reserve_bytes,
        segment_bytes: reserve_bytes / one_of(rng, &[4, 4, 8, 12]),
        memory_bytes: if has_small_memory { rng.range(2 * MIB, 2560 * KIB) } else { 64 * MIB },
        buffer_bytes: 0,
    }
}
