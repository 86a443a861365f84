//! Deals groups of sectors to leaders, so that each node leads about its share by weight. It knows nodes and groups
//! only by their indices.
//!
//! The best deal is a scheduling problem that has no fast solution, so this is a local search. It begins with the
//! present leaders, and relieves a node by the shortest chain of handovers, because each handover costs elections.

use std::cmp::Reverse;
use std::collections::VecDeque;

/// A node keeps its groups while it exceeds its share by at most one part in this many.
const TOLERATED_ONE_IN: u64 = 16;
/// A chain of handovers must leave the nodes that take a group below the relieved node by one part in this many.
const GAIN_ONE_IN: u64 = 32;
/// Most handovers that one deal considers. It bounds the manager's pause in a very large cluster.
const HANDOVERS_MAX: usize = 1 << 19;

/// The sectors that have the same holders.
pub(super) struct Group {
    /// The nodes that can lead the group. A tie goes to the earlier one.
    pub(super) holders: Vec<usize>,
    pub(super) sectors: u64,
    /// The node that leads the group now; `None` if it has served no request yet.
    pub(super) leader: Option<usize>,
}

struct Deal<'a> {
    groups: &'a [Group],
    weights: &'a [u64],
    /// For each node, the groups that it leads, and the sum of their sectors.
    led: Vec<Vec<usize>>,
    loads: Vec<u64>,
    handovers_left: usize,
}

/// A link in a chain: a group changes its leader.
#[derive(Clone, Copy)]
struct Handover {
    group: usize,
    source: usize,
    target: usize,
    /// The link in which `source` has taken a group.
    cause: Option<usize>,
}

/// For each group, its leader and the node that takes over from that. No weight may be 0, and each group must have
/// two holders or more.
pub(super) fn deal(groups: &[Group], weights: &[u64]) -> Vec<[usize; 2]> {
    let (led, loads) = (vec![Vec::new(); weights.len()], vec![0; weights.len()]);
    let mut deal = Deal { groups, weights, led, loads, handovers_left: HANDOVERS_MAX };
    let mut order = Vec::from_iter(0..groups.len());
    order.sort_by_key(|&at| (groups[at].leader.is_none(), Reverse(groups[at].sectors)));
    for at in order {
        let Group { holders, sectors, leader } = &groups[at];
        let level_with = |&node: &usize| deal.level(node, deal.loads[node] + sectors);
        let leader = leader.or_else(|| holders.iter().copied().min_by_key(level_with));
        deal.give(at, leader.unwrap_or_default());
    }
    // Groups without a leader change hands for free, so they are tried first.
    deal.even_out(|group| group.leader.is_none());
    deal.even_out(|_| true);
    deal.with_successors()
}

impl Deal<'_> {
    fn give(&mut self, group: usize, node: usize) {
        self.led[node].push(group);
        self.loads[node] += self.groups[group].sectors;
    }

    /// Relieves the nodes that exceed their share, the busiest first, until none can be relieved.
    fn even_out(&mut self, may_move: impl Fn(&Group) -> bool) {
        let share = (self.loads.iter().sum::<u64>() << 32) / self.weights.iter().sum::<u64>().max(1);
        let tolerated = share + share / TOLERATED_ONE_IN;
        let mut has_changed = true;
        while std::mem::take(&mut has_changed) {
            let mut nodes = Vec::from_iter(0..self.loads.len());
            nodes.sort_by_key(|&node| Reverse(self.level(node, self.loads[node])));
            for node in nodes {
                if self.level(node, self.loads[node]) <= tolerated {
                    continue;
                }
                for Handover { group, source, target, .. } in self.chain_from(node, &may_move) {
                    self.led[source].retain(|&other| other != group);
                    self.loads[source] -= self.groups[group].sectors;
                    self.give(group, target);
                    has_changed = true;
                }
            }
        }
    }

    /// The shortest chain in which `busy` gives a group away, and each node that takes one has room for it or passes
    /// another on. The last group may go back to `busy`. The chain is empty if there is none.
    fn chain_from(&mut self, busy: usize, may_move: impl Fn(&Group) -> bool) -> Vec<Handover> {
        let level = self.level(busy, self.loads[busy]);
        let bound = (level - level / GAIN_ONE_IN).saturating_sub(1);
        // A node is worth another visit only with a smaller group.
        let mut smallest = vec![u64::MAX; self.loads.len()];
        let (mut links, mut queue) = (Vec::<Handover>::new(), VecDeque::from([None]));
        while let Some(cause) = queue.pop_front() {
            let chain = chain_to(cause, &links);
            let sectors_of = |link: Option<&Handover>| link.map_or(0, |link| self.groups[link.group].sectors);
            let (taken, relief) = (sectors_of(chain.first()), sectors_of(chain.last()));
            let source = chain.first().map_or(busy, |link| link.target);
            for &group in self.led[source].iter().filter(|&&group| may_move(&self.groups[group])) {
                let Group { holders, sectors, .. } = &self.groups[group];
                let Some(left) = self.handovers_left.checked_sub(holders.len()) else { return Vec::new() };
                self.handovers_left = left;
                if source != busy && self.level(source, self.loads[source] + taken - sectors) > bound {
                    continue;
                }
                for &target in holders.iter().filter(|&&target| target != source) {
                    if chain.iter().any(|link| link.target == target) {
                        continue;
                    }
                    let link = Handover { group, source, target, cause };
                    let kept = self.loads[target] - if target == busy { relief } else { 0 };
                    if self.level(target, kept + sectors) <= bound {
                        return chain.into_iter().chain([link]).collect();
                    }
                    if target != busy && *sectors < smallest[target] {
                        smallest[target] = *sectors;
                        queue.push_back(Some(links.len()));
                        links.push(link);
                    }
                }
            }
        }
        Vec::new()
    }

    /// Adds a successor to each group's leader, so that a failed node's groups spread over the others.
    fn with_successors(&self) -> Vec<[usize; 2]> {
        let (mut dealt, mut loads) = (vec![[0; 2]; self.groups.len()], self.loads.clone());
        for (leader, led) in self.led.iter().enumerate() {
            let mut led = led.clone();
            led.sort_by_key(|&group| (Reverse(self.groups[group].sectors), group));
            for &group in &led {
                let Group { holders, sectors, .. } = &self.groups[group];
                let others = holders.iter().copied().filter(|&node| node != leader);
                let successor = others.min_by_key(|&node| self.level(node, loads[node] + sectors));
                dealt[group] = [leader, successor.unwrap_or(leader)];
                loads[dealt[group][1]] += sectors;
            }
            led.iter().for_each(|&group| loads[dealt[group][1]] -= self.groups[group].sectors);
        }
        dealt
    }

    /// A load relative to the node's weight.
    fn level(&self, node: usize, sectors: u64) -> u64 {
        (sectors << 32) / self.weights[node]
    }
}

/// The chain that ends with the link at `last`, in reverse.
fn chain_to(last: Option<usize>, links: &[Handover]) -> Vec<Handover> {
    std::iter::successors(last.map(|at| links[at]), |link| link.cause.map(|at| links[at])).collect()
}
