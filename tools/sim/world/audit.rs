//! The auditor: checks that an acknowledged write is on as many disks as promised.
//!
//! It inspects every node at the moment the acknowledgement leaves the coordinator, so it finds an early
//! acknowledgement without needing a crash.

use super::World;
use crate::process::{ProcId, Running};
use gtstore_engine::{Engine, EngineSettings};
use gtstore_node::is_accounted_for;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Durability, Table};
use gtstore_protocol::types::{Dot, Key, KeyspaceId, SectorId};
use gtstore_protocol::wire::client::{DataReply, DataResult};
use gtstore_protocol::wire::peer::{PeerRequest, Record};
use std::collections::{BTreeMap, BTreeSet};

/// One in this many acknowledgements is audited.
const ONE_IN: u64 = 4;

/// Each write's shard and key, and when it was first sent.
pub(crate) type Written = BTreeMap<Dot, (KeyspaceId, SectorId, Key, u64)>;

impl World {
    /// Records a write's shard and key.
    pub(super) fn note_write(&mut self, message: &PeerRequest) {
        let PeerRequest::Store { records, .. } = message else { return };
        for Record { place, key, write, .. } in records.iter().flatten() {
            let Some((_, dot)) = write else { continue };
            let written = || (place.keyspace, place.sector, Key::copy_from_slice(key), self.now_us);
            self.written.entry(dot).or_insert_with(written);
        }
    }

    /// Checks, when a coordinator acknowledges a write, that W disks hold it or a later write that replaces it.
    pub(super) fn audit(&mut self, proc: ProcId, reply: &DataReply) {
        let DataResult::Stored { context } = &reply.result else { return };
        if self.node_id(proc) != Some(reply.by.coordinator) {
            // This node only forwards the reply.
            return;
        }
        let named = context.vector.entries().iter().rev().map(|&(actor, seq)| Dot { actor, seq });
        let is_its = |dot: &Dot| dot.actor.node == reply.by.coordinator;
        let Some(dot) = context.own.into_iter().chain(named).find(is_its) else { return };
        // Sampled, because an audit costs as much as simulating the rest of the write. Staleness runs keep no data on
        // disk, and a disk that is filled takes too long to recover.
        if self.legs.is_some() || !self.sizes.is_empty() || !dot.seq.is_multiple_of(ONE_IN) {
            return;
        }
        let needed = usize::from(reply.by.needed);
        let Some(node) = self.node(proc) else { return };
        let Some((keyspace, .., begun_us)) = self.written.get(&dot) else { return };
        let keyspace = node.table().and_then(|table| table.keyspaces.get(keyspace));
        let Some(durability) = keyspace.map(|keyspace| keyspace.settings.durability) else { return };
        // Also count nodes that have since lost data to corruption, or to a fault that this durability need not
        // survive.
        let had_it: BTreeSet<ProcId> = self.seen.losers_since(*begun_us, durability, None);
        let has_all = |id| !had_it.contains(&id);
        let rest = needed.saturating_sub(had_it.len());
        let copies = self.copies_of(dot, rest, has_all, durability);
        if let Some(copies) = copies.filter(|&copies| copies < rest).map(|copies| copies + had_it.len()) {
            self.fatal.push(format!(
                "write {dot} was acknowledged at {} us, and {copies} of {needed} disks account for it",
                self.now_us
            ));
        }
    }

    /// Reopens a node's engine after the worst fault that `durability` must survive: a power loss or a process crash.
    /// Returns `None` for `memory`, and if the log cannot be opened. Damage alone does not prevent opening it.
    pub(super) fn engine_after_loss(&self, proc: ProcId, durability: Durability) -> Option<Engine> {
        let settings = EngineSettings {
            garbage_bytes: 0,
            reserve_bytes: 0,
            cache_bytes: 0,
            segment_bytes: u64::MAX,
            reap_after_ms: u64::MAX,
            segment_salt: 0,
            scrub_bytes_per_second: 0,
            planted: Planted::NONE,
        };
        let disk = &self.procs[proc.0].disk;
        let mut disk = match durability {
            Durability::Sync => disk.synced_alone(),
            Durability::Os => disk.clone(),
            Durability::Memory => return None,
        };
        // Faults that are meant for the running node must not strike this recovery.
        disk.set_capacity(None);
        disk.fail_no_more();
        Engine::open(&mut disk, settings).ok().map(|opened| opened.0)
    }

    /// How many nodes now hold a write or a later one that replaces it, as a replica or as a hint.
    pub(crate) fn copies_held(&self, dot: Dot) -> Option<usize> {
        self.copies_of(dot, usize::MAX, |_| true, Durability::Memory)
    }

    /// How many of the key's current owners hold a write or a later one that replaces it. Copies on other nodes do not
    /// count, because they are never read.
    pub(crate) fn copies_of_owners(&self, dot: Dot, table: &Table) -> Option<usize> {
        let &(keyspace, sector, ..) =
            self.written.get(&dot).filter(|at| table.keyspaces.contains_key(&at.0))?;
        self.copies_of(dot, usize::MAX, |proc| self.owns(proc, table, (keyspace, sector)), Durability::Memory)
    }

    /// Counts the selected nodes that hold a write or its replacement, and still would after the worst fault that
    /// `durability` must survive. Counting stops at `enough`. A node that is down is assumed to hold it. Returns `None`
    /// for an unknown write, and for one whose tombstone was removed.
    fn copies_of(
        &self,
        dot: Dot,
        enough: usize,
        counts_at_all: impl Fn(ProcId) -> bool,
        durability: Durability,
    ) -> Option<usize> {
        let (keyspace, sector, key, _) = self.written.get(&dot)?;
        if self.seen.is_reaped(*keyspace, key, dot, self.now_us) {
            return None;
        }
        let place = (*keyspace, *sector);
        let has_it = |engine: &Engine| is_accounted_for(engine, place, key, dot);
        let is_on_disk = |id: ProcId| self.engine_after_loss(id, durability).as_ref().is_some_and(has_it);
        let counts = |id: ProcId| match &self.procs[id.0].running {
            Running::Node(node) => {
                // Check the live engine first: a write that it lacks is not on disk either.
                has_it(node.engine()) && (durability == Durability::Memory || is_on_disk(id))
            }
            Running::Down => {
                let was_node = self.procs[id.0].is_node() && self.procs[id.0].life > 0;
                was_node && !self.gone.contains_key(&id)
            }
            Running::Manager(_) | Running::Client(_) => false,
        };
        Some(self.all().filter(|&id| counts_at_all(id) && counts(id)).take(enough).count())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::climate::Climate;
    use crate::swarm::Setup;
    use crate::workload::put;
    use gtstore_engine::testing::{DiskCall, Rng};
    use gtstore_engine::{FileName, replace};
    use gtstore_protocol::client::{CallId, Item};

    #[test]
    fn a_disk_that_cannot_be_reopened_holds_no_write() {
        let (mut world, mut rng) = (World::new(1, Climate::FAIR, Setup::default()), Rng::new(1));
        world.form(3, &mut rng).unwrap();
        let client = world.add_client("client", "node1", 0, &mut rng);
        world.pass(3_000_000);
        world.call(client, CallId(0), put(Item::new("", "key"), "value"));
        world.pass(3_000_000);
        let dot = *world.written.keys().next().unwrap();
        let copies = |world: &World| {
            [Durability::Memory, Durability::Os, Durability::Sync]
                .map(|durability| world.copies_of(dot, usize::MAX, |_| true, durability).unwrap())
        };

        world.procs[1].disk.fail_next(DiskCall::SyncDirectory, std::io::ErrorKind::Other);
        assert_eq!(copies(&world), [3, 3, 3], "a fault that is yet to come costs no copy");

        // An empty manifest of version 255, with its checksum.
        let manifest = [&b"GTSTMAN\0\xff"[..], &[0; 23], &0xd378_150c_u32.to_le_bytes()].concat();
        replace(&mut world.procs[2].disk, FileName::Manifest, &manifest).unwrap();
        assert_eq!(copies(&world), [3, 2, 2]);
    }
}
