//! The planner: chooses an owner for each replica slot while moving the least data.
//!
//! These are pure, deterministic functions from a table to the slots that should change. The manager shows and
//! applies the difference. [`plan`] takes five steps over one [`Draft`]:
//!
//! 1. *pin*: find the slots that cannot change now, and how many zones each sector can span;
//! 2. *target*: compute each member's number of copies, by weight and as zones allow;
//! 3. *assign*: give owners to sectors that have none, in step with the targets and from few sets of owners;
//! 4. *level*: bring members to their targets with the fewest moves, by a min-cost flow. A proposal breaks ties;
//! 5. *order*: choose each sector's first owner, which moves no data.
//!
//! [`plan_around`] can balance measured load instead of counts, and gives nothing to members that are away.
//! [`move_sectors`] makes an operator's explicit moves.
//!
//! A member is *eligible* to own sectors if it is joining or normal and its weight is not 0. A sector's owners
//! span N named zones, or all of them if there are fewer. A member without a zone counts as a zone of its own,
//! which no sector has to span. Within that, a host holds as few copies of a sector as the hosts allow.

mod flow;
mod gather;
mod heat;
mod hosts;
mod level;
mod network;
mod order;
mod pin;
mod share;
mod shift;
mod step;
mod target;
#[cfg(test)]
mod tests;
mod widen;

pub use shift::{MoveError, move_sectors};
pub(super) use widen::widen;

use super::{Member, Slot, Table};
use crate::splitmix::SplitMix;
use crate::types::{Epoch, NodeId, SectorId};
use gather::Proposal;
use std::collections::{BTreeMap, BTreeSet};

/// The number of initial placements to try. The planner takes the first of those that would need the fewest [extra
/// moves](Proposal::detours) if a node left later.
const ATTEMPTS: usize = 8;
/// An initial placement has enough owner sets for each node to share sectors with this many peers. With fewer peers, a
/// change of weight needs extra moves.
const PEERS: usize = 6;

/// What should change in a table.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Plan {
    /// The sectors whose slots change, with their new slots.
    pub changes: Vec<(SectorId, Vec<Slot>)>,
    /// Copies that this plan starts to move. Moves already running are not counted.
    pub moved: usize,
}

impl Plan {
    /// Whether nothing changes: the table is balanced, or cannot be improved.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }
}

/// Assigns owners to sectors that have none, and balances the others.
///
/// The plan is empty if fewer than N members are eligible, since a sector needs N distinct owners.
#[must_use]
pub fn plan(table: &Table) -> Plan {
    plan_around(table, &[], &BTreeSet::new())
}

/// Like [`plan`], but members that are `away` can neither send nor receive. They keep their sectors, even if they
/// are leaving, and get no new ones.
///
/// `heat` is the load of each sector in any unit, and counts in full for every owner; sectors past the end of the slice
/// have no load. If any load is given, a heuristic balances load instead of copies, and keeps each member's number of
/// copies between half and twice its share.
#[must_use]
pub fn plan_around(table: &Table, heat: &[u64], away: &BTreeSet<NodeId>) -> Plan {
    let Some(mut draft) = Draft::balanced(table, away) else { return Plan::default() };
    if heat.iter().all(|&heat| heat == 0) {
        draft.level();
    } else {
        draft.level_by_load(heat);
    }
    draft.order();
    draft.into_plan(table)
}

/// A node that is eligible, or that is ineligible but still owns slots.
#[derive(Clone)]
struct Node {
    id: NodeId,
    /// Relative weight; 0 if the node is ineligible.
    weight: u64,
    /// The index of the node's zone.
    zone: usize,
    /// The index of the node's host; `None` if no other member is on it.
    host: Option<usize>,
    /// Whether the node is unreachable, and so keeps its slots.
    is_away: bool,
    /// The number of copies that the node has in the planned placement.
    held: usize,
    /// The target: the node's share of slots, rounded down and up. Both are 0 if it is ineligible.
    min: usize,
    max: usize,
}

/// One of a sector's N copies in the planned placement.
#[derive(Clone, Copy)]
struct Place {
    /// The slot in the table; `None` if it is new.
    was: Option<Slot>,
    /// The index of the planned owner.
    owner: usize,
    /// Whether the owner is fixed: the slot is moving, or no node could take it over.
    pinned: bool,
}

/// The planner's working copy of the table.
#[derive(Clone)]
struct Draft {
    /// Copies per sector.
    n: usize,
    /// Eligible nodes in id order, then ineligible nodes that own slots.
    nodes: Vec<Node>,
    /// How many of `nodes` are eligible.
    eligible: usize,
    /// How many owners of a sector may be in the same zone as another of its owners.
    repeats_max: usize,
    /// How many leading slots may be reordered in a sector that holds data. A keyspace with fewer copies uses only
    /// the first slots, and would otherwise lose its data.
    span: usize,
    /// The table's epoch, in which the planned moves begin.
    epoch: Epoch,
    sectors: Vec<Vec<Place>>,
    /// For each sector, how many owners may share a zone with another owner. It is `repeats_max`, or more if copies
    /// that cannot move now force that.
    limits: Vec<usize>,
    /// How many copies of a sector one host may hold, if all of them are free to move.
    host_cap: usize,
    /// For each sector, how many of its copies one host may hold.
    host_caps: Vec<usize>,
    /// Each zone's share of slots, rounded up.
    zone_targets: BTreeMap<usize, usize>,
}

impl Place {
    /// Whether the slot is already moving, and so must be left alone.
    fn is_frozen(&self) -> bool {
        matches!(self.was, Some(Slot::Moving { .. }))
    }

    /// The slot's owner in the table, if the slot is settled.
    fn home(&self) -> Option<NodeId> {
        match self.was {
            Some(Slot::Settled(node)) => Some(node),
            Some(Slot::Moving { .. }) | None => None,
        }
    }
}

impl Draft {
    /// Starts a planned placement in which each member has its target number of copies computed, and every sector has
    /// owners. `None` if too few members may own sectors.
    fn balanced(table: &Table, away: &BTreeSet<NodeId>) -> Option<Self> {
        let mut draft = Self::new(table, away);
        if draft.eligible < draft.n {
            return None;
        }
        draft.pin();
        draft.cap_hosts();
        draft.set_targets();
        if draft.sectors.iter().all(|places| !places.is_empty()) {
            return Some(draft);
        }
        let attempts = (0..ATTEMPTS).map(|attempt| draft.clone().assigned(attempt));
        attempts.min_by_key(|it| Proposal::new(it.clone()).detours(0..it.eligible, 1))
    }

    /// Starts a planned placement that equals the table's current one.
    fn new(table: &Table, away: &BTreeSet<NodeId>) -> Self {
        let n = usize::from(table.n);
        let mut zones = BTreeMap::new();
        let mut nodes = Vec::with_capacity(table.members.len());
        let may_get = |id: &NodeId, member: &Member| member.may_own() && !away.contains(id);
        for (&id, member) in table.members.iter().filter(|(id, member)| may_get(id, member)) {
            let next = zones.len();
            // A member without a zone gets a unique index beyond the named zones.
            let alone = usize::MAX - nodes.len();
            let zone =
                if member.zone.is_empty() { alone } else { *zones.entry(&member.zone).or_insert(next) };
            let weight = u64::from(member.weight);
            nodes.push(Node { id, weight, zone, host: None, is_away: false, held: 0, min: 0, max: 0 });
        }
        let span = table.keyspaces.values().map(|keyspace| usize::from(keyspace.settings.n)).min();
        let mut draft = Self {
            n,
            eligible: nodes.len(),
            nodes,
            repeats_max: n - zones.len().min(n),
            span: span.unwrap_or(n).clamp(1, n),
            epoch: table.epoch,
            sectors: Vec::with_capacity(table.sectors.len()),
            limits: Vec::new(),
            host_cap: n,
            host_caps: Vec::new(),
            zone_targets: BTreeMap::new(),
        };
        draft.limits = vec![draft.repeats_max; table.sectors.len()];
        draft.read_slots(table, &zones, away);
        let hosts = hosts::shared_hosts(table);
        draft.nodes.iter_mut().for_each(|node| node.host = hosts.get(&node.id).copied());
        draft.host_cap = draft.lowest_cap(&[], draft.repeats_max);
        draft.host_caps = vec![draft.host_cap; table.sectors.len()];
        draft
    }

    /// Loads the table's slots. A moving slot counts for its new owner.
    fn read_slots(&mut self, table: &Table, zones: &BTreeMap<&String, usize>, away: &BTreeSet<NodeId>) {
        let mut index: BTreeMap<_, _> =
            self.nodes.iter().enumerate().map(|(at, node)| (node.id, at)).collect();
        for sector in &table.sectors {
            let mut places = Vec::with_capacity(self.n);
            for &slot in &sector.slots {
                let id = match slot {
                    Slot::Settled(node) | Slot::Moving { new: node, .. } => node,
                };
                let owner = *index.entry(id).or_insert_with(|| {
                    let member = table.members.get(&id);
                    let zone = member.and_then(|member| zones.get(&member.zone));
                    let zone = zone.copied().unwrap_or(usize::MAX - self.nodes.len());
                    // An evicted node's slots can move, because they are rebuilt from other copies.
                    let is_away = away.contains(&id) && !table.is_lost(id);
                    self.nodes.push(Node {
                        id,
                        weight: 0,
                        zone,
                        host: None,
                        is_away,
                        held: 0,
                        min: 0,
                        max: 0,
                    });
                    self.nodes.len() - 1
                });
                self.nodes[owner].held += 1;
                places.push(Place { was: Some(slot), owner, pinned: false });
            }
            self.sectors.push(places);
        }
    }

    fn owners(&self, sector: usize) -> impl Iterator<Item = usize> + Clone + '_ {
        self.sectors[sector].iter().map(|place| place.owner)
    }

    /// The index of an eligible node.
    fn index_of(&self, id: NodeId) -> Option<usize> {
        self.nodes[..self.eligible].binary_search_by_key(&id, |node| node.id).ok()
    }

    /// Assigns owners to sectors that have none. The sectors cycle through a list of owner sets, whose length is a
    /// multiple of the number of nodes, and doubles in later attempts. Each set takes the zones and members that lag
    /// furthest behind their share, so that no range of sectors goes to just a few nodes. Ties go to the node that
    /// shares the fewest sets with the other owners, and then by hash.
    fn assigned(mut self, attempt: usize) -> Self {
        let empty: Vec<_> = (0..self.sectors.len()).filter(|&at| self.sectors[at].is_empty()).collect();
        let sets =
            self.eligible * PEERS.div_ceil((self.n * (self.n - 1)).max(1)) * (1 + 2 * attempt / ATTEMPTS);
        // A node's lag is how many copies it is behind its share so far. One copy counts as `copy` units, so that what
        // a node is due per sector, the midpoint of its target range divided by the number of sectors, is an integer.
        let copy = 2 * empty.len() as i64;
        let (mut lags, mut zone_lags) = (vec![0; self.eligible], BTreeMap::<usize, i64>::new());
        let mut met = vec![vec![0; self.eligible]; self.eligible];
        for &sector in empty.iter().take(sets) {
            for (lag, node) in lags.iter_mut().zip(&self.nodes) {
                let due = (node.min + node.max).saturating_sub(2 * node.held) as i64;
                *lag += due;
                *zone_lags.entry(node.zone).or_default() += due;
            }
            for _ in 0..self.n {
                let key = |&at: &usize| {
                    let lags = [zone_lags[&self.nodes[at].zone], lags[at]].map(|lag| lag.div_euclid(copy));
                    let met: i64 = self.owners(sector).map(|owner| met[at][owner] + met[owner][at]).sum();
                    (lags, -met, mix(sector + attempt * sets, at))
                };
                let fits = |&at: &usize| self.may_join(sector, at);
                let Some(owner) = (0..self.eligible).filter(fits).max_by_key(key) else { break };
                lags[owner] -= copy;
                *zone_lags.entry(self.nodes[owner].zone).or_default() -= copy;
                self.owners(sector).for_each(|other| met[owner][other] += 1);
                self.sectors[sector].push(Place { was: None, owner, pinned: false });
            }
        }
        for (turn, &sector) in empty.iter().enumerate() {
            self.sectors[sector] = self.sectors[empty[turn % sets]].clone();
            self.sectors[sector].sort_by_key(|place| std::cmp::Reverse(mix(sector, place.owner)));
        }
        self.count_held();
        self
    }

    /// Whether a node may be added to a sector's initial owners.
    fn may_join(&self, sector: usize, node: usize) -> bool {
        let owners = || self.owners(sector);
        owners().all(|owner| owner != node)
            && self.repeats(owners().chain([node])) <= self.repeats_max
            && self.beside(node, owners()) < self.host_cap
    }

    /// How many of these owners repeat the zone of an earlier one.
    fn repeats(&self, owners: impl Iterator<Item = usize> + Clone) -> usize {
        let zones = owners.map(|owner| self.nodes[owner].zone);
        let repeated = |(at, zone)| zones.clone().take(at).any(|earlier| earlier == zone);
        zones.clone().enumerate().filter(|&entry| repeated(entry)).count()
    }

    /// Returns the changes that turn `table` into this draft.
    fn into_plan(self, table: &Table) -> Plan {
        let mut plan = Plan::default();
        let ids = (0..=u16::MAX).map(SectorId);
        for ((id, sector), places) in ids.zip(&table.sectors).zip(&self.sectors) {
            let slots: Vec<_> = places.iter().map(|place| self.slot(*place)).collect();
            if slots != sector.slots {
                let moved =
                    |place: &&Place| place.home().is_some_and(|home| home != self.nodes[place.owner].id);
                plan.moved += places.iter().filter(moved).count();
                plan.changes.push((id, slots));
            }
        }
        plan
    }

    /// Converts one planned copy to a slot of the table, which is a moving slot if data must be transferred.
    fn slot(&self, place: Place) -> Slot {
        let new = self.nodes[place.owner].id;
        match place.was {
            None => Slot::Settled(new),
            Some(Slot::Settled(old)) if old != new => Slot::Moving { old, new, since: self.epoch },
            Some(same) => same,
        }
    }
}

/// A deterministic, well-spread hash for breaking ties.
fn mix(sector: usize, node: usize) -> u64 {
    SplitMix((sector as u64) << 32 | node as u64).draw()
}
