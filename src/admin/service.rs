//! Works out which keys are unavailable on each side of a network partition, whatever the cause. A cluster without a
//! partition has one side.
//!
//! A side serves a shard if one of the shard's owners on that side can coordinate requests. In a strong keyspace, that
//! owner must reach a majority of voting owners. In an eventual keyspace, it must reach a quorum of owners and
//! fallbacks.

use super::sides::Hearing;
use super::survey::{Survey, answered};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::quorum::Majority;
use gtstore_protocol::ring::{Durability, KeyspaceSettings, Slot, Table};
use gtstore_protocol::types::{KeyspaceId, NodeId, Room, SectorId, Shard};
use gtstore_protocol::wire::Condition;
use std::collections::{BTreeMap, BTreeSet};

/// Nodes that hear each other, and the requests that they refuse.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Side {
    pub nodes: BTreeSet<NodeId>,
    /// The strong keys that are refused for lack of a majority.
    pub no_majority: Keys,
    /// The eventual keys that are refused, even with fallbacks.
    pub unserved: Keys,
    /// The eventual keys for which strict requests are refused. This includes the unserved keys.
    pub no_quorum: Keys,
    /// The keys that can be read, but for whose writes too few disks work.
    pub unwritable: Keys,
}

/// The keys of some keyspaces in some sectors.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Keys {
    pub sectors: BTreeSet<SectorId>,
    /// The number of sectors in the table.
    pub of: usize,
    pub keyspaces: BTreeSet<String>,
    /// How many of the sectors are affected in each of the keyspaces.
    pub(super) shares: Shares,
}

/// For each affected keyspace, by its name, the number of sectors in which it is affected.
pub(super) type Shares = BTreeMap<String, usize>;

impl Side {
    /// The sectors in which ordinary requests are refused, summed over the kinds of refusal.
    pub(super) fn refused(&self) -> usize {
        self.no_majority.sectors.len() + self.unserved.sectors.len() + self.unwritable.sectors.len()
    }
}

/// The sides of the surveyed cluster. There is always at least one.
pub(super) fn sides(survey: &Survey, rooms: &BTreeMap<NodeId, Room>) -> Vec<Side> {
    let hearing = Hearing::of(survey);
    let sides = hearing.sides().into_iter().map(|nodes| Side { nodes, ..Side::default() });
    let Some(table) = survey.table.as_ref().filter(|table| table.is_serving()) else {
        return sides.collect();
    };
    let conditions = answered(&survey.reports).map(|(node, report)| (node, &report.condition)).collect();
    let judge = Judge { table, hearing, conditions, rooms };
    let classes = judge.classes();
    sides.map(|side| classes.iter().fold(side, |side, class| judge.add_refusals(side, class))).collect()
}

/// Keyspaces that are served or refused together in every sector, so that they need to be judged only once.
struct Class<'a> {
    /// The id of any one of the keyspaces.
    id: KeyspaceId,
    settings: KeyspaceSettings,
    names: Vec<&'a str>,
}

struct Judge<'a> {
    table: &'a Table,
    hearing: Hearing,
    conditions: BTreeMap<NodeId, &'a Condition>,
    /// The nodes that refuse puts for lack of room.
    rooms: &'a BTreeMap<NodeId, Room>,
}

/// What a request asks of the owners.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Request {
    /// Needs the larger of R and W, counting only owners.
    Strict,
    /// Needs the larger of R and W, counting owners and fallbacks.
    Any,
    /// Needs W nodes whose disks accept the write.
    Put,
}

impl<'a> Judge<'a> {
    fn classes(&self) -> Vec<Class<'a>> {
        let mut classes = BTreeMap::new();
        for (&id, keyspace) in self.table.keyspaces.iter().filter(|entry| !entry.1.is_draining()) {
            let settings @ KeyspaceSettings { n, r, w, durability, .. } = keyspace.settings;
            let sets =
                self.conditions.values().flat_map(|condition| [&condition.learning, &condition.withheld]);
            let named_in: Vec<bool> = sets.map(|shards| shards.keyspaces.contains(&id)).collect();
            let next = self.table.resize.next.get(&id).map(|next| (next.n, next.r, next.w));
            let homes = (self.table.homes.now.get(&id), self.table.homes.next.get(&id));
            let class = classes.entry((id.is_strong(), n, r, w, next, homes, durability as u8, named_in));
            class.or_insert(Class { id, settings, names: Vec::new() }).names.push(&keyspace.name);
        }
        classes.into_values().collect()
    }

    fn add_refusals(&self, mut side: Side, class: &Class<'_>) -> Side {
        let mut refused: [Vec<SectorId>; 4] = Default::default();
        let [no_majority, unserved, no_quorum, unwritable] = &mut refused;
        for sector in (0..=u16::MAX).map(SectorId).take(self.table.sectors.len()) {
            let serves = |request| self.serves(&side.nodes, class, sector, request);
            let is_strict = serves(Request::Strict);
            if class.id.is_strong() && !is_strict {
                no_majority.push(sector);
                continue;
            }
            no_quorum.extend((!is_strict).then_some(sector));
            if !is_strict && !serves(Request::Any) {
                unserved.push(sector);
            } else if !serves(Request::Put) {
                unwritable.push(sector);
            }
        }
        let all = [&mut side.no_majority, &mut side.unserved, &mut side.no_quorum, &mut side.unwritable];
        for (keys, sectors) in all.into_iter().zip(refused).filter(|(_, sectors)| !sectors.is_empty()) {
            keys.of = self.table.sectors.len();
            keys.shares.extend(class.names.iter().map(|&name| (name.to_owned(), sectors.len())));
            keys.sectors.extend(sectors);
            keys.keyspaces.extend(class.names.iter().map(|&name| name.to_owned()));
        }
        side
    }

    fn serves(&self, side: &BTreeSet<NodeId>, class: &Class<'_>, sector: SectorId, request: Request) -> bool {
        let (shard, settings) = ((class.id, sector), class.settings);
        let next = self.table.resize.next.get(&class.id).copied().unwrap_or(settings);
        let slots = &*self.table.slots_of(shard);
        let is_fit = |node| {
            side.contains(&node)
                && !self.conditions.get(&node).is_some_and(|condition| condition.withheld.contains(shard))
                && (request != Request::Put || self.stores(node, settings.durability))
        };
        self.table.holders_of(shard).filter(|&holder| is_fit(holder)).any(|coordinator| {
            let counts = |node| is_fit(node) && self.hearing.hears(coordinator, node);
            let owners = |slots: &[Slot]| slots.iter().filter(|slot| slot.nodes().all(counts)).count();
            if class.id.is_strong() {
                return self.has_majority(shard, slots, owners(slots), counts);
            }
            let fallbacks = || self.table.fallbacks(sector).into_iter().filter(|&node| counts(node)).count();
            [settings, next].into_iter().all(|KeyspaceSettings { n, r, w, .. }| {
                let needed = usize::from(if request == Request::Put { w } else { r.max(w) });
                let owners = owners(self.table.slots(sector, n));
                owners >= needed || (request != Request::Strict && owners + fallbacks() >= needed)
            })
        })
    }

    /// Whether the nodes that `counts` accepts form a Paxos majority for a strong shard. `owners` is the number of the
    /// shard's replica slots whose nodes are all accepted; a moving slot has two nodes.
    fn has_majority(
        &self,
        shard: Shard,
        slots: &[Slot],
        owners: usize,
        counts: impl Fn(NodeId) -> bool,
    ) -> bool {
        owners == slots.len() || {
            let majority = Majority::joint(
                slots,
                self.table.copies_of(shard.0),
                |node| self.table.is_lost(node),
                Planted::NONE,
            );
            let is_learner = |node| self.conditions.get(&node).is_some_and(|it| it.learning.contains(shard));
            majority.decides(majority.select(counts), majority.select(is_learner))
        }
    }

    /// Whether a node's disk takes puts of this durability.
    fn stores(&self, node: NodeId, durability: Durability) -> bool {
        let is_stalled = || self.conditions.get(&node).is_some_and(|condition| condition.disk_stall_ms > 0);
        match durability {
            Durability::Sync => !self.rooms.contains_key(&node) && !is_stalled(),
            Durability::Os => !self.rooms.contains_key(&node),
            Durability::Memory => true,
        }
    }
}
