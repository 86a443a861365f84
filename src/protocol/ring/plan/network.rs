//! The residual network on which a [`Flow`](super::flow::Flow) works.
//!
//! ```text
//!            +-> a node alone in its zone ------------+
//!   sector --+-> sector's zone -> a node of the zone -+-> sink
//!            +-> sector's pool -^
//! ```
//!
//! A unit of flow is one copy. A sector sends one unit to each owner: directly for the first owner in a zone, and
//! through the pool for owners that repeat a zone. The pool's capacity limits those repeats. A new owner costs
//! [`MOVE`]. Any owner that is not in the proposal costs 1 more. From a node to the sink, copies are free up to its
//! target rounded down, cost [`ROOM`] up to its target rounded up, and twice that beyond. So meeting targets comes
//! first, saving moves second, and following the proposal last.
//!
//! Nodes that share a host are reached through one more vertex, the sector's host, whose capacity is the host cap.
//!
//! Arcs are not stored but derived from ownership, so 16384 sectors need only the memory for their owner lists.

use super::{Draft, Node};
use std::collections::{BTreeMap, BTreeSet};

/// The cost of moving one copy. Deviating from the heuristic's proposed owners costs 1 per copy, and must only break
/// ties. So this exceeds the number of copies in the largest table, 7 * 16384.
const MOVE: i64 = 1 << 20;
/// The cost of a copy above a node's target. It exceeds the cost of moving every copy of the largest table.
const ROOM: i64 = MOVE << 20;

/// The state of one sector in the min-cost flow.
pub(super) struct Site {
    /// Owners that the flow may replace.
    owners: Vec<usize>,
    /// Owners that must stay.
    pinned: Vec<usize>,
    /// Nodes of the sector's moving slots, which may not take another slot.
    barred: Vec<usize>,
    /// The sector's owners before the plan. Keeping a copy on one of them costs no move.
    homes: Vec<usize>,
    /// The owners that a heuristic has proposed, to keep the number of distinct owner sets low. They only break ties.
    proposed: Vec<usize>,
    /// Whether the unpinned slots hold no data, so that no change of owner is a move.
    is_new: bool,
    /// How many more owners the sector needs.
    missing: usize,
    repeats_max: usize,
    /// How many owners one host may have.
    host_cap: usize,
}

/// The state, in the min-cost flow, of a node that may own sectors.
struct Member {
    /// The node's sectors that the flow may reassign.
    sites: BTreeSet<usize>,
    /// How many of the node's copies in `sites` the flow has already routed to the sink.
    settled: usize,
    /// The node's target number of copies, rounded down (`min`) and up (`max`), without the copies that cannot move.
    min: usize,
    max: usize,
}

/// A vertex of the network.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Vertex {
    Node(usize),
    Sector(usize),
    Pool(usize),
    Zone(usize, usize),
    Host(usize, usize),
    Sink,
}

/// An arc with residual capacity.
#[derive(Clone, Copy)]
pub(super) struct Arc {
    pub(super) to: usize,
    pub(super) cost: i64,
}

pub(super) struct Network {
    sites: Vec<Site>,
    members: Vec<Member>,
    /// For each node, including ineligible ones, its index in `zones`; `None` if the node is alone in its zone.
    zone_of: Vec<Option<usize>>,
    /// For each node, its index in `hosts`; `None` if the node is alone on its host.
    host_of: Vec<Option<usize>>,
    /// The nodes and shared hosts of each zone that has more than one node.
    zones: Vec<Group>,
    /// The nodes and shared hosts that are in none of the zones in `zones`. A sector's arcs lead to them directly.
    alone: Group,
    /// The eligible members of each host that has more than one node.
    hosts: Vec<Vec<usize>>,
}

/// The nodes and shared hosts to which the arcs from one zone vertex, or directly from a sector vertex, can lead.
#[derive(Clone, Default)]
struct Group {
    /// Eligible members that are alone on their hosts.
    nodes: Vec<usize>,
    /// Shared hosts that have an eligible member.
    hosts: Vec<usize>,
}

impl Site {
    fn all(&self) -> impl Iterator<Item = usize> + Clone + '_ {
        self.owners.iter().chain(&self.pinned).copied()
    }

    fn takes(&self, node: usize) -> bool {
        self.all().all(|owner| owner != node) && !self.barred.contains(&node)
    }

    fn cost(&self, node: usize) -> i64 {
        let moves = !self.is_new && !self.homes.contains(&node);
        MOVE * i64::from(moves) + i64::from(!self.proposed.contains(&node))
    }
}

impl Network {
    /// Builds the flow network for a planned placement. The initial flow costs nothing: it consists of each member's
    /// copies that `proposal` leaves in place, up to the member's target rounded down. The other copies are excess,
    /// which the solver must route.
    pub(super) fn new(draft: &Draft, proposal: &Draft) -> Self {
        let mut sharing = BTreeMap::<usize, Vec<usize>>::new();
        for (at, node) in draft.nodes.iter().enumerate() {
            sharing.entry(node.zone).or_default().push(at);
        }
        sharing.retain(|_, nodes| nodes.len() > 1);
        let mut zone_of = vec![None; draft.nodes.len()];
        for (zone, nodes) in sharing.values().enumerate() {
            for &node in nodes {
                zone_of[node] = Some(zone);
            }
        }
        let host_of: Vec<_> = draft.nodes.iter().map(|node| node.host).collect();
        let mut network = Self {
            sites: Vec::with_capacity(draft.sectors.len()),
            members: Vec::with_capacity(draft.eligible),
            zones: vec![Group::default(); sharing.len()],
            alone: Group::default(),
            hosts: vec![Vec::new(); host_of.iter().flatten().max().map_or(0, |last| last + 1)],
            zone_of,
            host_of,
        };
        (0..draft.eligible).for_each(|node| network.add_to_group(node));
        for &Node { min, max, .. } in &draft.nodes[..draft.eligible] {
            network.members.push(Member { sites: BTreeSet::new(), settled: 0, min, max });
        }
        for sector in 0..draft.sectors.len() {
            network.add_site(draft, sector, proposal.owners(sector).collect());
        }
        for member in &mut network.members {
            member.settled = member.sites.len().min(member.min);
        }
        network
    }

    fn add_to_group(&mut self, node: usize) {
        let group = self.zone_of[node].map_or(&mut self.alone, |zone| &mut self.zones[zone]);
        let Some(host) = self.host_of[node] else { return group.nodes.push(node) };
        if self.hosts[host].is_empty() {
            group.hosts.push(host);
        }
        self.hosts[host].push(node);
    }

    fn add_site(&mut self, draft: &Draft, sector: usize, proposed: Vec<usize>) {
        let places = &draft.sectors[sector];
        let frozen = places.iter().filter(|place| place.is_frozen()).filter_map(|place| place.was);
        let mut site = Site {
            owners: Vec::with_capacity(draft.n),
            pinned: places.iter().filter(|place| place.pinned).map(|place| place.owner).collect(),
            barred: frozen.flat_map(|slot| slot.nodes()).filter_map(|id| draft.index_of(id)).collect(),
            homes: Vec::new(),
            proposed,
            is_new: places.iter().any(|place| place.was.is_none()),
            missing: 0,
            repeats_max: draft.limits[sector],
            host_cap: draft.host_caps[sector],
        };
        for &owner in &site.pinned {
            if let Some(member) = self.members.get_mut(owner) {
                member.min = member.min.saturating_sub(1);
                member.max = member.max.saturating_sub(1);
            }
        }
        let free = places.iter().filter(|place| !place.pinned).map(|place| place.owner);
        site.owners.extend(free.clone().filter(|&owner| owner < draft.eligible));
        site.homes.clone_from(&site.owners);
        site.owners.retain(|owner| site.proposed.contains(owner));
        // If too many of the sector's owners share a host or a zone, drop any one of them. The choice does not matter,
        // because the flow will find the best copy to move.
        while let Some(at) =
            site.owners.iter().position(|&owner| draft.beside(owner, site.all()) > site.host_cap)
        {
            site.owners.remove(at);
        }
        while self.repeats(&site) > site.repeats_max {
            let repeated = |&owner: &usize| self.zone_of[owner].is_some_and(|it| self.in_zone(&site, it) > 1);
            let Some(at) = site.owners.iter().position(repeated) else { break };
            site.owners.remove(at);
        }
        site.missing = free.count() - site.owners.len();
        for &owner in &site.owners {
            self.members[owner].sites.insert(sector);
        }
        self.sites.push(site);
    }

    /// For each sector, the owners that the flow has chosen. Pinned owners, which the flow may not replace, are left
    /// out.
    pub(super) fn into_owners(self) -> impl Iterator<Item = Vec<usize>> {
        self.sites.into_iter().map(|site| site.owners)
    }

    // Vertices are numbered: nodes, then each sector with its pool, zones and hosts, then the sink.

    /// The number of vertices per sector.
    fn stride(&self) -> usize {
        match self.zones.len() + self.hosts.len() {
            0 => 1,
            groups => 2 + groups,
        }
    }

    pub(super) fn sink(&self) -> usize {
        self.members.len() + self.sites.len() * self.stride()
    }

    fn vertex(&self, at: usize) -> Vertex {
        let Some(beyond) = at.checked_sub(self.members.len()) else { return Vertex::Node(at) };
        let (sector, part) = (beyond / self.stride(), beyond % self.stride());
        match part {
            _ if at == self.sink() => Vertex::Sink,
            0 => Vertex::Sector(sector),
            1 => Vertex::Pool(sector),
            zone if zone < 2 + self.zones.len() => Vertex::Zone(sector, zone - 2),
            host => Vertex::Host(sector, host - 2 - self.zones.len()),
        }
    }

    fn number(&self, vertex: Vertex) -> usize {
        let first = |sector: usize| self.members.len() + sector * self.stride();
        match vertex {
            Vertex::Node(node) => node,
            Vertex::Sector(sector) => first(sector),
            Vertex::Pool(sector) => first(sector) + 1,
            Vertex::Zone(sector, zone) => first(sector) + 2 + zone,
            Vertex::Host(sector, host) => first(sector) + 2 + self.zones.len() + host,
            Vertex::Sink => self.sink(),
        }
    }

    /// How many of a sector's owners are in a zone.
    fn in_zone(&self, site: &Site, zone: usize) -> usize {
        site.all().filter(|&owner| self.zone_of[owner] == Some(zone)).count()
    }

    /// How many of a sector's owners are on a host.
    fn on_host(&self, site: &Site, host: usize) -> usize {
        site.all().filter(|&owner| self.host_of[owner] == Some(host)).count()
    }

    /// The vertex through which a sector's copies reach a node's zone.
    fn zone_gate(&self, sector: usize, node: usize) -> Vertex {
        self.zone_of[node].map_or(Vertex::Sector(sector), |zone| Vertex::Zone(sector, zone))
    }

    /// Adds an arc to each node and each shared host of `group` that can take another copy of `sector`.
    fn enter(&self, sector: usize, group: &Group, add: &mut impl FnMut(Vertex, i64)) {
        let site = &self.sites[sector];
        for &node in group.nodes.iter().filter(|&&node| site.takes(node)) {
            add(Vertex::Node(node), site.cost(node));
        }
        for &host in group.hosts.iter().filter(|&&host| self.on_host(site, host) < site.host_cap) {
            add(Vertex::Host(sector, host), 0);
        }
    }

    /// How many owners repeat the zone of an earlier one.
    fn repeats(&self, site: &Site) -> usize {
        let zones = || site.all().map(|owner| self.zone_of[owner]);
        let repeated = |(at, zone): (usize, Option<usize>)| {
            zone.is_some() && zones().take(at).any(|earlier| earlier == zone)
        };
        zones().enumerate().filter(|&entry| repeated(entry)).count()
    }

    /// Copies at a vertex that have not reached the sink yet.
    pub(super) fn excess(&self, at: usize) -> usize {
        match self.vertex(at) {
            Vertex::Node(node) => self.members[node].sites.len() - self.members[node].settled,
            Vertex::Sector(sector) => self.sites[sector].missing,
            Vertex::Pool(_) | Vertex::Zone(..) | Vertex::Host(..) | Vertex::Sink => 0,
        }
    }

    /// The vertices with excess: sectors first, then members.
    pub(super) fn sources(&self) -> Vec<usize> {
        let sectors = (0..self.sites.len()).map(|sector| self.number(Vertex::Sector(sector)));
        sectors.chain(0..self.members.len()).filter(|&at| self.excess(at) > 0).collect()
    }

    /// The residual arcs that leave a vertex.
    pub(super) fn arcs(&self, from: usize, arcs: &mut Vec<Arc>) {
        arcs.clear();
        let mut add = |to: Vertex, cost: i64| arcs.push(Arc { to: self.number(to), cost });
        match self.vertex(from) {
            Vertex::Node(node) => {
                let member = &self.members[node];
                for &sector in &member.sites {
                    let gate = self.host_of[node]
                        .map_or(self.zone_gate(sector, node), |it| Vertex::Host(sector, it));
                    add(gate, -self.sites[sector].cost(node));
                }
                let beyond = [member.min, member.max].into_iter().filter(|&bound| member.settled >= bound);
                add(Vertex::Sink, ROOM * beyond.count() as i64);
            }
            Vertex::Sector(sector) => {
                let site = &self.sites[sector];
                self.enter(sector, &self.alone, &mut add);
                let is_open = |zone: &usize| self.in_zone(site, *zone) == 0;
                for zone in (0..self.zones.len()).filter(is_open) {
                    add(Vertex::Zone(sector, zone), 0);
                }
                if !self.zones.is_empty() && self.repeats(site) < site.repeats_max {
                    add(Vertex::Pool(sector), 0);
                }
            }
            Vertex::Pool(sector) => {
                for zone in 0..self.zones.len() {
                    add(Vertex::Zone(sector, zone), 0);
                }
                if self.repeats(&self.sites[sector]) > 0 {
                    add(Vertex::Sector(sector), 0);
                }
            }
            Vertex::Zone(sector, zone) => {
                let site = &self.sites[sector];
                self.enter(sector, &self.zones[zone], &mut add);
                let copies = self.in_zone(site, zone);
                if copies > 0 {
                    add(Vertex::Sector(sector), 0);
                }
                if copies > 1 {
                    add(Vertex::Pool(sector), 0);
                }
            }
            Vertex::Host(sector, host) => {
                let site = &self.sites[sector];
                for &node in self.hosts[host].iter().filter(|&&node| site.takes(node)) {
                    add(Vertex::Node(node), site.cost(node));
                }
                if let Some(&owner) = site.owners.iter().find(|&&owner| self.host_of[owner] == Some(host)) {
                    add(self.zone_gate(sector, owner), 0);
                }
            }
            Vertex::Sink => {}
        }
    }

    /// The residual arcs from the sink back to the members. Each undoes a member's last copy, and refunds its cost.
    /// Only the optimality check needs them.
    #[cfg(test)]
    pub(super) fn refunds(&self) -> impl Iterator<Item = Arc> + '_ {
        let arrived = self.members.iter().enumerate().filter(|entry| entry.1.settled > 0);
        arrived.map(|(to, member)| {
            let beyond = [member.min, member.max].into_iter().filter(|&bound| member.settled > bound);
            Arc { to, cost: -ROOM * beyond.count() as i64 }
        })
    }

    /// Breaks ties between equally cheap arcs, by the vertex that they lead to. Sectors with few moves come first, so
    /// that few sectors lose several owners at once. Among members, those furthest below their target come first.
    pub(super) fn preference(&self, to: usize) -> i64 {
        match self.vertex(to) {
            Vertex::Sector(sector) | Vertex::Zone(sector, _) | Vertex::Host(sector, _) => {
                let site = &self.sites[sector];
                site.owners.iter().map(|&owner| site.cost(owner) / MOVE).sum()
            }
            Vertex::Node(node) => self.members[node].settled as i64 - self.members[node].min as i64,
            Vertex::Pool(_) | Vertex::Sink => 0,
        }
    }

    /// Sends one copy along a path to the sink.
    pub(super) fn send(&mut self, path: &[usize]) {
        if let Some(&first) = path.first()
            && let Vertex::Sector(sector) = self.vertex(first)
        {
            self.sites[sector].missing -= 1;
        }
        for pair in path.windows(2) {
            match (self.vertex(pair[0]), self.vertex(pair[1])) {
                (
                    Vertex::Node(node),
                    Vertex::Sector(sector) | Vertex::Zone(sector, _) | Vertex::Host(sector, _),
                ) => {
                    self.sites[sector].owners.retain(|&owner| owner != node);
                    self.members[node].sites.remove(&sector);
                }
                (
                    Vertex::Sector(sector) | Vertex::Zone(sector, _) | Vertex::Host(sector, _),
                    Vertex::Node(node),
                ) => {
                    self.sites[sector].owners.push(node);
                    self.members[node].sites.insert(sector);
                }
                (Vertex::Node(node), Vertex::Sink) => self.members[node].settled += 1,
                _ => {}
            }
        }
    }
}
