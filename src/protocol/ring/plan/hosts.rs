//! How many copies of a sector one host may hold: one if there are enough hosts, and otherwise as few as possible.
//!
//! A host lies within one zone, so this cap and the spread over zones never work against each other in a sector whose
//! copies are all free to move.

use super::share::{Part, shares};
use super::{Draft, Place};
use crate::ring::Table;
use crate::types::NodeId;
use std::collections::BTreeMap;

/// Numbers the hosts that have several members, and returns the number for each of those members. A cluster on a
/// single machine has nothing to spread, and gets no numbers.
pub(super) fn shared_hosts(table: &Table) -> BTreeMap<NodeId, usize> {
    let mut hosts = BTreeMap::<_, Vec<NodeId>>::new();
    for (node, _) in table.present() {
        hosts.entry(table.host(node)).or_default().push(node);
    }
    let names = || hosts.keys().map(|host| host.map(|host| host.name));
    if names().min() == names().max() {
        return BTreeMap::new();
    }
    let shared = hosts.iter().filter(|(host, nodes)| host.is_some() && nodes.len() > 1);
    shared.enumerate().flat_map(|(at, (_, nodes))| nodes.iter().map(move |&node| (node, at))).collect()
}

impl Draft {
    /// Recomputes how many copies of a sector one host may hold, for each sector with copies that cannot move now
    /// (pinned copies). The cap may be lower than usual if an owner's host is unreachable, since that host keeps its
    /// copies. It may be higher if running moves rule out nodes that the usual cap would need.
    pub(super) fn cap_hosts(&mut self) {
        for sector in 0..self.sectors.len() {
            if self.sectors[sector].iter().any(|place| place.pinned) {
                self.host_caps[sector] = self.lowest_cap(&self.sectors[sector], self.limits[sector]);
            }
        }
    }

    /// The lowest cap on copies per host under which a sector can get N owners, of which at most `repeats_max` are in
    /// the same zone as an earlier owner. The pinned copies in `places` keep their owners, even if they exceed the cap.
    pub(super) fn lowest_cap(&self, places: &[Place], repeats_max: usize) -> usize {
        if self.nodes.iter().all(|node| node.host.is_none()) {
            return self.n;
        }
        let frozen = places.iter().filter(|place| place.is_frozen()).filter_map(|place| place.was);
        let barred: Vec<_> = frozen.flat_map(|slot| slot.nodes()).collect();
        let is_enough = |&cap: &usize| {
            let mut owners: Vec<_> = places.iter().filter(|it| it.pinned).map(|it| it.owner).collect();
            // The first pass takes only nodes in zones that have no owner yet, so that as few owners as possible share
            // a zone.
            for may_repeat in [false, true] {
                for (at, node) in self.nodes[..self.eligible].iter().enumerate() {
                    if owners.len() >= self.n {
                        break;
                    }
                    let fits = !owners.contains(&at)
                        && !barred.contains(&node.id)
                        && (may_repeat || owners.iter().all(|&owner| self.nodes[owner].zone != node.zone))
                        && self.beside(at, owners.iter().copied()) < cap;
                    if fits {
                        owners.push(at);
                    }
                }
            }
            owners.len() >= self.n && self.repeats(owners.iter().copied()) <= repeats_max
        };
        (1..self.n).find(is_enough).unwrap_or(self.n)
    }

    /// How many of `owners` are on a node's host; 0 if the node has its host to itself.
    pub(super) fn beside(&self, node: usize, owners: impl Iterator<Item = usize>) -> usize {
        let Some(host) = self.nodes[node].host else { return 0 };
        owners.filter(|&owner| self.nodes[owner].host == Some(host)).count()
    }

    /// The most copies that each eligible node should hold, rounded down and up: its part, by weight, of what its host
    /// may hold.
    pub(super) fn rooms(&self) -> Vec<(usize, usize)> {
        let sectors = self.sectors.len();
        let mut hosts = BTreeMap::<usize, Vec<usize>>::new();
        for (at, node) in self.nodes[..self.eligible].iter().enumerate() {
            if let Some(host) = node.host {
                hosts.entry(host).or_default().push(at);
            }
        }
        let mut rooms = vec![(sectors, sectors); self.eligible];
        for nodes in hosts.values().filter(|nodes| nodes.len() > self.host_cap) {
            let part = |&at: &usize| Part { weight: self.nodes[at].weight, min: 0, max: sectors };
            let parts: Vec<_> = nodes.iter().map(part).collect();
            for (&at, room) in nodes.iter().zip(shares(sectors * self.host_cap, &parts)) {
                rooms[at] = room;
            }
        }
        rooms
    }
}
