//! Finds the keyspaces that a round can leave out, with one message to each reachable peer. A *sum* is a hash over
//! all shards of a keyspace that two nodes own, so equal sums mean that none of those differs.

use super::exchange::can_compare;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{COMPARE_RETRY_MS, SUMMED_SHARDS_MAX};
use crate::pending::{Event, Owner, RowId, Task, Wait};
use gtstore_protocol::ring::{Sector, Slot};
use gtstore_protocol::types::{KeyspaceId, NodeId, SectorId};
use gtstore_protocol::wire::peer::{CompareReply, PeerReply, PeerRequest};
use std::collections::{BTreeMap, BTreeSet};
use twox_hash::XxHash3_64;

/// What the peers have said at the start of a round.
#[derive(Debug, Default)]
pub(super) struct Sums {
    /// The pending row, while replies are awaited.
    row: Option<RowId>,
    awaited: BTreeSet<NodeId>,
    /// The keyspaces for which no peer has reported a different sum.
    equal: BTreeSet<KeyspaceId>,
}

/// The sums of keyspaces, over the shards that this node shares with a peer. Keyspaces beyond [`SUMMED_SHARDS_MAX`]
/// shards are left out, and so count as different.
pub fn shared_sums(peer: NodeId, keyspaces: &[KeyspaceId], env: &Env) -> Vec<(KeyspaceId, u64)> {
    let Some(table) = env.table() else { return Vec::new() };
    let (view, mut shared) = (&env.base.view, BTreeMap::new());
    let mut sum = |keyspace: KeyspaceId| {
        let stored = Some(table.copies_of(keyspace).stored()).filter(|&slots| slots > 0)?;
        let homes = (table.homes.now.get(&keyspace), table.homes.next.get(&keyspace));
        let sectors: &Vec<_> = shared.entry((stored, homes)).or_insert_with(|| {
            let all = (0..=u16::MAX).take(table.sectors.len()).map(SectorId);
            all.filter(|&sector| view.shares((keyspace, sector), peer)).collect()
        });
        let hash = |&sector: &SectorId| {
            let root = env.replica.engine.tree_root((keyspace, sector));
            XxHash3_64::oneshot_with_seed(sector.0.into(), &root.to_le_bytes())
        };
        Some((keyspace, sectors.iter().map(hash).fold(0, u64::wrapping_add)))
    };
    keyspaces
        .iter()
        .take(SUMMED_SHARDS_MAX / table.sectors.len().max(1))
        .filter_map(|&keyspace| sum(keyspace))
        .collect()
}

impl Sums {
    /// Asks the other owners that reply for their sums. If there is only one keyspace, nobody is asked, since it is
    /// seldom idle. Nor is anybody asked during a relocation, in which nodes share shards that share no sector.
    pub(super) fn ask(env: &mut Env) -> Self {
        let Some(table) =
            env.table().filter(|table| table.keyspaces.len() > 1 && table.homes.next.is_empty())
        else {
            return Self::default();
        };
        let is_own =
            |sector: &&Sector| sector.slots.iter().flat_map(Slot::nodes).any(|node| node == env.me());
        let slots = table.sectors.iter().filter(is_own).flat_map(|sector| &sector.slots);
        let mut awaited: BTreeSet<_> = slots.flat_map(Slot::nodes).collect();
        awaited.retain(|&node| node != env.me() && can_compare(node, env));
        if awaited.is_empty() {
            return Self::default();
        }
        let keyspaces: Vec<_> = table.keyspaces.keys().copied().collect();
        let row = env.base.pending.begin(Owner::Upkeep(Task::Compare));
        env.base.pending.wait(row, Wait::until(env.now().after_ms(COMPARE_RETRY_MS)));
        for &peer in &awaited {
            env.base.send(peer, Lane::Bulk, row, PeerRequest::AskSums(keyspaces.clone()));
        }
        Self { row: Some(row), awaited, equal: keyspaces.into_iter().collect() }
    }

    pub(super) fn has(&self, row: RowId) -> bool {
        self.row == Some(row)
    }

    /// Handles an event of the pending row. If a peer does not answer in time, all keyspaces count as different.
    pub(super) fn on(&mut self, event: Event, env: &mut Env) {
        match event {
            Event::Reply(from, PeerReply::Compare(CompareReply::Sums(theirs)))
                if self.awaited.remove(&from) =>
            {
                let ours = shared_sums(from, &Vec::from_iter(std::mem::take(&mut self.equal)), env);
                self.equal = ours.into_iter().filter(|sum| theirs.contains(sum)).map(|sum| sum.0).collect();
            }
            Event::Due => (self.awaited, self.equal) = Default::default(),
            Event::Reply(..) | Event::Lost(..) | Event::Loaded(_) | Event::Durable | Event::TableChanged => {}
        }
        if let Some(row) = self.row.take_if(|_| self.awaited.is_empty()) {
            env.base.pending.end(row);
        }
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.row.is_some()
    }

    pub(super) fn is_equal(&self, keyspace: KeyspaceId) -> bool {
        self.equal.contains(&keyspace)
    }
}
