//! Checks each shard that a node has rebuilt after a data loss, at the moment its quarantine ends and before any read.

use super::Run;
use crate::process::ProcId;
use crate::workload::Told;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::Shard;
use std::collections::{BTreeMap, BTreeSet};

/// The shards that were being rebuilt at the last check, by process and restart count.
pub(super) type Quarantines = BTreeMap<(ProcId, u64), BTreeSet<Shard>>;

impl Run {
    /// Checks each shard whose rebuild has just ended. It must have every write that more than one owner acknowledged
    /// before the node's current incarnation, since the rebuild has compared with another owner that still has such a
    /// write.
    pub(super) fn audit_rebuilds(&mut self) {
        let mut now = Quarantines::new();
        for (proc, node) in self.world.nodes() {
            // A shard is checked as soon as its rebuild ends. Under a later table the node may have become its owner
            // anew, and be empty for that reason.
            let places: BTreeSet<Shard> = node.engine().rebuilding().collect();
            if !places.is_empty() || self.quarantines.contains_key(&(proc, self.world.procs[proc.0].life)) {
                now.insert((proc, self.world.procs[proc.0].life), places);
            }
        }
        let before = std::mem::replace(&mut self.quarantines, now);
        for (of, places) in before {
            let Some(left) = self.quarantines.get(&of) else { continue };
            let lifted: Vec<Shard> = places.difference(left).copied().collect();
            lifted.into_iter().for_each(|place| self.audit_rebuild(of.0, place));
        }
        self.quarantines.retain(|_, places| !places.is_empty());
    }

    fn audit_rebuild(&mut self, proc: ProcId, place: Shard) {
        let Some(node) = self.world.node(proc) else { return };
        let Some(table) = node.table().filter(|table| self.world.owns(proc, table, place)) else { return };
        if table.keyspaces[&place.0].settings.durability != Durability::Sync {
            return;
        }
        let born_us = self.world.procs[proc.0].born_us;
        let mut lacking = Vec::new();
        for op in self.history.iter().filter(|op| op.needed > 1 && op.fallbacks == 0) {
            let Told::Stored(dot) = op.told else { continue };
            let Some((keyspace, sector, key, _)) = self.world.written.get(&dot) else { continue };
            let is_here = (*keyspace, *sector) == place && op.end_us < born_us;
            if !is_here || self.world.seen.is_reaped(*keyspace, key, dot, self.world.now_us) {
                continue;
            }
            let held = node.engine().outline(place, key);
            if !held.is_some_and(|held| held.context().covers(dot)) {
                lacking.push(format!("{:?} ({dot})", op.asked));
            }
        }
        if let Some(first) = lacking.first() {
            self.broken.push(format!(
                "node{}'s copy of {place:?} left quarantine at {} us without {first} and {} more",
                proc.0,
                self.world.now_us,
                lacking.len() - 1
            ));
        }
    }
}
