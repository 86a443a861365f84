//! What a node does about strong shards that have lost most of their copies (`docs/design/strong.md`).
//!
//! ```text
//! an election finds too few voters --a `sync` keyspace--> unrecorded, and reported --the table has it--> repaired
//! ```
//! Clients are refused from the election on, until the table says that an operator has accepted the loss. The repair
//! does not wait for that. Other strong keyspaces go on at once, and the node notes that for its history.

use super::Node;
use super::env::Env;
use crate::limits::LOSS_EVENT_MS;
use gtstore_protocol::limits::LOST_HOLDERS_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Level, LostCopies};
use gtstore_protocol::types::{Actor, Incarnation, Instant, KeyspaceId, NodeId, SectorId, Shard};
use gtstore_protocol::wire::manager::NodeToManager;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub struct Losses {
    /// The shards that have lost most of their copies, while the table may not record that yet. Each comes with the
    /// owners whose copies are lost.
    unrecorded: BTreeMap<Shard, Vec<Actor>>,
    /// For each keyspace that keeps serving after it has lost most copies of a shard, when that last happened.
    passed: BTreeMap<KeyspaceId, Instant>,
}

impl Env {
    /// Whether a shard's keys are refused, because it has lost its majority.
    #[inline]
    pub fn refuses(&self, shard: Shard) -> bool {
        let is_refused = self.table().is_some_and(|table| table.refuses(shard)) || self.awaits_record(shard);
        is_refused && !self.is_planted(Mutant::ServeLostSectors)
    }

    /// Whether any keys of a keyspace are refused, so that a listing could leave out some that were lost.
    pub fn refuses_any(&self, id: KeyspaceId) -> bool {
        self.table().is_some_and(|table| table.unaccepted_loss(id).is_some())
            || self.base.losses.of(id).any(|(sector, _)| self.awaits_record((id, sector)))
    }

    /// Whether this node has found that a shard has lost most of its copies, and the table does not record that yet.
    /// The node does not lead the shard meanwhile, because a repair would remove the evidence.
    #[inline]
    pub fn awaits_record(&self, shard: Shard) -> bool {
        self.base.losses.unrecorded.get(&shard).is_some_and(|holders| self.needs_record(shard, holders))
    }

    /// Called when all owners of a shard have voted in an election. `learners` are those that may have lost data.
    /// Returns whether the shard has lost its majority, and must stop until the table records that.
    pub fn stop_at_loss(&mut self, shard: Shard, learners: &[NodeId]) -> bool {
        let holders = self.lost_holders(shard, learners).filter(|it| self.needs_record(shard, it));
        let Some(holders) = holders.filter(|_| !self.is_planted(Mutant::GoOnAfterLoss)) else { return false };
        log::error!(
            "most copies of sector {} of a sync keyspace were lost: its keys are refused until an operator accepts \
             that; see `gtstore health`",
            shard.1
        );
        self.base.losses.unrecorded.insert(shard, holders);
        true
    }

    /// Counts and logs that a shard goes on, although the `learners` and the evicted nodes leave it no majority.
    pub fn go_on_after_loss(&mut self, shard: Shard, learners: &[NodeId]) {
        self.traffic.strong.losses += 1;
        let Some(table) = self.table().filter(|table| !table.stops_at_loss(shard.0)) else { return };
        log::warn!(
            "most copies of sector {} of a strong keyspace were lost, or cut short by a power failure: it goes on \
             with the newest that are left",
            shard.1
        );
        if table.level >= Level::ELEVEN && self.lost_holders(shard, learners).is_some() {
            let now = self.now();
            let at = self.base.losses.passed.entry(shard.0).or_insert(now);
            *at = if now < at.after_ms(LOSS_EVENT_MS) { *at } else { now };
        }
    }

    /// The holders that have lost a shard, if they are a majority. `None` if all of them are evicted, since the manager
    /// records that loss itself.
    fn lost_holders(&self, shard: Shard, learners: &[NodeId]) -> Option<Vec<Actor>> {
        let table = self.table()?;
        let lacks = |node| table.is_lost(node) || learners.contains(&node);
        let actor = |node| match node {
            _ if table.is_lost(node) => Actor { node, incarnation: Incarnation(0) },
            _ if node == self.me() => self.replica.identity.actor(),
            _ => Actor { node, incarnation: self.peers.life_of(node).unwrap_or_default() },
        };
        let lost = || table.holders_of(shard).filter(|&it| lacks(it));
        let is_new = table.has_lost_majority(shard, lacks) && lost().any(|node| learners.contains(&node));
        is_new.then(|| lost().map(actor).collect())
    }

    fn needs_record(&self, shard: Shard, holders: &[Actor]) -> bool {
        let holders = if self.is_planted(Mutant::AcceptLaterLoss) { &[] } else { holders };
        self.table().is_some_and(|table| table.stops_at_loss(shard.0) && !table.has_recorded(shard, holders))
    }
}

impl Losses {
    fn of(&self, id: KeyspaceId) -> impl Iterator<Item = (SectorId, &Vec<Actor>)> {
        let shards = self.unrecorded.range((id, SectorId(0))..=(id, SectorId(u16::MAX)));
        shards.map(|(shard, holders)| (shard.1, holders))
    }

    /// Builds the report to the manager of a keyspace's shards that have lost their majority, and that the table does
    /// not record yet. It includes as many of them as fit within `LOST_HOLDERS_MAX` lost owners.
    fn report_of(&self, id: KeyspaceId) -> LostCopies {
        let (mut sectors, mut holders) = (Vec::new(), BTreeSet::new());
        for (sector, lost) in self.of(id) {
            if holders.len() + lost.len() <= LOST_HOLDERS_MAX {
                sectors.push(sector);
                holders.extend(lost);
            }
        }
        LostCopies { sectors: sectors.into_iter().collect(), holders: holders.into_iter().collect() }
    }
}

impl Node {
    /// The keyspaces that have gone on after a loss without stopping, each with the time at which it last did.
    #[must_use]
    pub fn passed_losses(&self) -> BTreeMap<KeyspaceId, Instant> {
        self.env.base.losses.passed.clone()
    }

    /// Reports the losses that the table lacks to the manager, and forgets those that it has recorded.
    pub(super) fn report_losses(&mut self) {
        let mut unrecorded = std::mem::take(&mut self.env.base.losses.unrecorded);
        unrecorded.retain(|&shard, holders| self.env.needs_record(shard, holders));
        let keyspaces: BTreeSet<KeyspaceId> = unrecorded.keys().map(|shard| shard.0).collect();
        self.env.base.losses.unrecorded = unrecorded;
        for keyspace in keyspaces {
            self.tell_manager(NodeToManager::Lost {
                keyspace,
                copies: self.env.base.losses.report_of(keyspace),
            });
        }
    }
}
