//! Min-cost flow by shortest augmenting paths.
//!
//! This is the primal-dual method (Ahuja, Magnanti, Orlin, *Network Flows*, section 9.8). Every vertex has a price
//! (potential) such that no residual arc has a negative reduced cost. Dijkstra's algorithm raises prices until a
//! path of zero reduced cost exists, and Dinic's saturates all such paths. Valid prices rule out negative cycles,
//! so the flow sent so far is optimal. The tests check the final prices.

use super::network::{Arc, Network};
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

const NEVER: usize = usize::MAX;

pub(super) struct Flow {
    pub(super) network: Network,
    prices: Vec<i64>,
}

/// A candidate for the next vertex of an augmenting path. The one with the lowest `preference` is tried first.
struct Choice {
    to: usize,
    preference: i64,
}

impl Flow {
    /// Computes the min-cost flow, in which each copy of a sector is one unit that must reach the sink through its
    /// owner. That is always feasible: a member takes any number of copies at some cost, and each sector's limits on
    /// zones can be met.
    pub(super) fn solve(network: Network) -> Self {
        // Zero prices are valid because the network's initial flow uses only zero-cost arcs.
        let mut flow = Self { prices: vec![0; network.sink() + 1], network };
        while flow.raise_prices() {
            while flow.augment() {}
        }
        flow
    }

    /// An arc's reduced cost.
    fn reduced(&self, from: usize, arc: Arc) -> i64 {
        arc.cost + self.prices[from] - self.prices[arc.to]
    }

    /// Raises prices until some copy has a path of zero reduced cost to the sink. Returns `false` if no copy or no
    /// path is left.
    fn raise_prices(&mut self) -> bool {
        let mut distance = vec![i64::MAX; self.prices.len()];
        let mut heap = BinaryHeap::new();
        for source in self.network.sources() {
            distance[source] = 0;
            heap.push(Reverse((0, source)));
        }
        let mut arcs = Vec::new();
        while let Some(Reverse((so_far, from))) = heap.pop() {
            if from == self.network.sink() {
                for (price, distance) in self.prices.iter_mut().zip(distance) {
                    *price += distance.min(so_far);
                }
                return true;
            }
            if so_far > distance[from] {
                continue;
            }
            self.network.arcs(from, &mut arcs);
            for &arc in &arcs {
                let next = so_far + self.reduced(from, arc);
                if next < distance[arc.to] {
                    distance[arc.to] = next;
                    heap.push(Reverse((next, arc.to)));
                }
            }
        }
        false
    }

    /// Sends a blocking flow along the shortest paths of zero reduced cost. Returns `false` if there is no such path.
    fn augment(&mut self) -> bool {
        let mut levels = self.levels();
        if levels[self.network.sink()] == NEVER {
            return false;
        }
        for source in self.network.sources() {
            while self.network.excess(source) > 0 {
                let Some(path) = self.path(source, &mut levels) else { break };
                self.network.send(&path);
            }
        }
        true
    }

    /// Each vertex's distance from the sources, in arcs of zero reduced cost.
    fn levels(&self) -> Vec<usize> {
        let mut levels = vec![NEVER; self.prices.len()];
        let mut queue = VecDeque::from(self.network.sources());
        for &source in &queue {
            levels[source] = 0;
        }
        let mut arcs = Vec::new();
        while let Some(from) = queue.pop_front() {
            if levels[from] >= levels[self.network.sink()] {
                break;
            }
            self.network.arcs(from, &mut arcs);
            for &arc in &arcs {
                if levels[arc.to] == NEVER && self.reduced(from, arc) == 0 {
                    levels[arc.to] = levels[from] + 1;
                    queue.push_back(arc.to);
                }
            }
        }
        levels
    }

    /// A path to the sink in the level graph. Dead ends are removed from `levels`.
    fn path(&self, source: usize, levels: &mut [usize]) -> Option<Vec<usize>> {
        let mut path = vec![source];
        let mut arcs = Vec::new();
        // For each vertex of the path, the choices that are left. Most of a sector's hosts are dead ends, and its arcs
        // would otherwise be derived again after each.
        let mut untried: Vec<Vec<Choice>> = Vec::new();
        while let Some(&from) = path.last() {
            if from == self.network.sink() {
                return Some(path);
            }
            if untried.len() < path.len() {
                self.network.arcs(from, &mut arcs);
                let goes_on = |arc: &&Arc| levels[arc.to] == path.len() && self.reduced(from, **arc) == 0;
                let choice = |arc: &Arc| Choice { to: arc.to, preference: self.network.preference(arc.to) };
                untried.push(arcs.iter().filter(goes_on).map(choice).collect());
            }
            let choices = &mut untried[path.len() - 1];
            match (0..choices.len()).min_by_key(|&at| choices[at].preference) {
                Some(at) => path.push(choices.remove(at).to),
                None => {
                    levels[from] = NEVER;
                    path.pop();
                    untried.pop();
                }
            }
        }
        None
    }

    /// Whether all copies have reached the sink and the prices prove the flow optimal.
    #[cfg(test)]
    pub(super) fn is_proved(&self) -> bool {
        let mut arcs = Vec::new();
        let holds = |from: usize| {
            self.network.arcs(from, &mut arcs);
            arcs.iter().all(|&arc| self.reduced(from, arc) >= 0)
        };
        let mut back = self.network.refunds();
        let back_holds = back.all(|arc| self.reduced(self.network.sink(), arc) >= 0);
        self.network.sources().is_empty() && back_holds && (0..self.prices.len()).all(holds)
    }
}
