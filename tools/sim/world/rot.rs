//! Bits that flip on a disk long after they were written.

use super::World;
use crate::process::ProcId;
use gtstore_engine::testing::Rng;
use gtstore_engine::{FileName, Kind, Manifest, Outline, SEGMENT_HEADER_BYTES};
use gtstore_protocol::ring::{Durability, Slot};
use gtstore_protocol::types::{Key, KeyspaceId, SectorId, Shard};

/// The number of candidate values to try before the fault is skipped.
const TRIES: usize = 4;

/// The kind of corruption.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Rot {
    /// In a value. Detected when the value is read.
    Value,
    /// Anywhere in a segment, and in its index file. Detected during recovery.
    Log,
}

/// The location of a value in a log segment that is no longer written to.
struct Found {
    place: Shard,
    key: Key,
    segment: u64,
    /// Offsets in the segment file: start of the record, start of the value, end of both, end of the segment.
    record: u64,
    value: u64,
    end: u64,
    segment_end: u64,
}

impl World {
    /// Flips a bit of a value in a sealed segment, provided that another owner has the key durably. Alternatively flips
    /// a bit anywhere in the record or segment and one in the index file, after which all the node's copies count as
    /// lost.
    ///
    /// The manifest must list the segment, or recovery would treat the damage as a torn tail.
    ///
    /// Skipped if any keyspace has a single replica. A damaged log range could belong to any shard, so all are
    /// affected, and that keyspace could not be rebuilt.
    pub(crate) fn rot(&mut self, rng: &mut Rng, victim: ProcId) -> Option<Rot> {
        if self.node(victim)?.table()?.keyspaces.values().any(|keyspace| keyspace.settings.n == 1) {
            return None;
        }
        let mut found = self.readable_values(victim);
        for _ in 0..TRIES.min(found.len()) {
            let at = rng.index(found.len());
            let Found { place, key, segment, record, value, end, segment_end } = found.swap_remove(at);
            let index = FileName::SegmentIndex(segment);
            let index_bytes = self.procs[victim.0].disk.length(index).unwrap_or(0);
            if self.is_whole_elsewhere(victim, place, &key) {
                let is_log = index_bytes == 0 || rng.once_in(4);
                let byte = match (is_log, rng.once_in(2)) {
                    (false, _) => rng.range(value, end - 1),
                    (true, false) => rng.range(record, end - 1),
                    (true, true) => rng.range(SEGMENT_HEADER_BYTES as u64, segment_end - 1),
                };
                let bit = rng.below(8) as u8;
                self.note(|| format!("    {key:?} of {place:?} rots, at {byte} in segment {segment}"));
                let disk = &mut self.procs[victim.0].disk;
                let is_flipped = disk.flip(FileName::Segment(segment), byte, bit);
                if is_log && index_bytes > 0 {
                    disk.flip(index, rng.below(index_bytes), bit);
                }
                self.seen.flipped.push((victim, segment + byte - SEGMENT_HEADER_BYTES as u64));
                return is_flipped.then_some(if is_log { Rot::Log } else { Rot::Value });
            }
        }
        None
    }

    /// Whether a node still has a value whose record has a flipped bit. Its cache may hide that until the next start.
    pub(crate) fn has_hidden_rot(&self) -> bool {
        self.seen.flipped.iter().any(|&(proc, position)| {
            self.readable_values(proc).iter().any(|found| {
                (found.record..found.end)
                    .contains(&(position + SEGMENT_HEADER_BYTES as u64).wrapping_sub(found.segment))
            })
        })
    }

    /// Values in the sealed segments that the manifest lists.
    fn readable_values(&self, proc: ProcId) -> Vec<Found> {
        let Some(node) = self.node(proc) else { return Vec::new() };
        let Some(table) = node.table() else { return Vec::new() };
        let manifest = Manifest::read(&mut self.procs[proc.0].disk.synced_alone()).ok().flatten();
        let sealed = manifest.and_then(Result::ok).unwrap_or_default().sealed;
        let header_bytes = SEGMENT_HEADER_BYTES as u64;
        let mut found = Vec::new();
        for place in node.engine().places((KeyspaceId(0), SectorId(0))) {
            if !table.keyspaces.contains_key(&place.0) {
                continue;
            }
            for (key, outline) in node.engine().walk(place, None) {
                for sibling in outline.siblings() {
                    let Some(location) = sibling.content.location else { continue };
                    let Kind::Value(value_bytes @ 1..) = sibling.content.kind else { continue };
                    let is_of = |&&(start, end): &&(u64, u64)| (start..end).contains(&location.position);
                    if let Some(&(segment, segment_end)) = sealed.iter().find(is_of)
                        && !sibling.content.damaged
                    {
                        let record = location.position - segment + header_bytes;
                        let end = location.end() - segment + header_bytes;
                        // A record ends with a value.
                        let value = end - u64::from(value_bytes);
                        let (key, segment_end) = (key.clone(), segment_end - segment + header_bytes);
                        found.push(Found { place, key, segment, record, value, end, segment_end });
                    }
                }
            }
        }
        found
    }

    /// Whether another owner of the key, with which this node is not exchanging the sector, would hold the same version
    /// of the key after a power loss.
    fn is_whole_elsewhere(&self, proc: ProcId, place: Shard, key: &Key) -> bool {
        let Some(node) = self.node(proc) else { return false };
        let (Some(table), Some(held)) = (node.table(), node.engine().outline(place, key)) else {
            return false;
        };
        let Some(keyspace) = table.keyspaces.get(&place.0) else { return false };
        // A slot is one of the sector's N replica positions. While a slot moves it has two nodes, and one of them will
        // soon drop its copy. So the other copy must be in another slot.
        let me = self.node_id(proc);
        let slots = table.slots_of(place);
        let others = slots
            .iter()
            .take(keyspace.settings.n.into())
            .filter(|slot| slot.nodes().all(|node| Some(node) != me));
        let owners: Vec<_> = others.flat_map(Slot::nodes).collect();
        let has_it = |id: ProcId| {
            let other = self.node_id(id).is_some_and(|node| owners.contains(&node));
            let engine = if other { self.engine_after_loss(id, Durability::Sync) } else { None };
            engine.and_then(|engine| engine.outline(place, key)).is_some_and(|copy| is_same(&copy, &held))
        };
        self.all().filter(|&id| id != proc).any(has_it)
    }
}

fn is_same(copy: &Outline, held: &Outline) -> bool {
    let dots = |outline: &Outline| outline.siblings().iter().map(|sibling| sibling.dot).collect::<Vec<_>>();
    dots(copy) == dots(held) && copy.siblings().iter().all(|sibling| !sibling.content.damaged)
}
