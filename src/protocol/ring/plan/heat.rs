//! Placement by measured load.
//!
//! Balancing unequal sectors with the fewest moves is bin packing, so this uses a greedy heuristic. It repeatedly
//! moves the copy that best relieves the most loaded member. It stops when that member is near its share, no
//! single move helps, or the plan's move budget is spent.

use super::step::Step;
use super::{Draft, mix};
use std::cmp::Ordering;

/// A member with at most this percentage of its share of the load is left alone, because measured load is noisy.
const NEAR_PERCENT: u128 = 105;
/// A plan that balances load moves at most 1 / `MOVES_DIVISOR` of all copies, because the load may have changed by the
/// time they arrive.
const MOVES_DIVISOR: usize = 8;
/// A member's number of copies stays within this factor of its share, in both directions.
const COUNT_FACTOR: usize = 2;

/// A member's measured load, together with its weight.
#[derive(Clone, Copy)]
struct Load {
    heat: u128,
    weight: u64,
}

impl Load {
    /// Compares load per unit of weight.
    fn cmp(&self, other: &Self) -> Ordering {
        (self.heat * u128::from(other.weight)).cmp(&(other.heat * u128::from(self.weight)))
    }

    fn with(self, heat: u64) -> Self {
        Self { heat: self.heat + u128::from(heat), ..self }
    }

    fn without(self, heat: u64) -> Self {
        Self { heat: self.heat.saturating_sub(u128::from(heat)), ..self }
    }
}

impl Draft {
    /// Balances load, while keeping each member's number of copies within wide bounds.
    pub(super) fn level_by_load(&mut self, heat: &[u64]) {
        let sectors = self.sectors.len();
        let heat: Vec<u64> = (0..sectors).map(|at| heat.get(at).copied().unwrap_or(0)).collect();
        for node in &mut self.nodes {
            node.min = node.min.div_ceil(COUNT_FACTOR);
            node.max = (node.max * COUNT_FACTOR).min(sectors);
        }
        self.level();
        self.cool(&heat);
    }

    /// Moves copies off the most loaded member until it is near its share, or no useful move is left.
    fn cool(&mut self, heat: &[u64]) {
        let mut loads: Vec<_> =
            self.nodes[..self.eligible].iter().map(|node| Load { heat: 0, weight: node.weight }).collect();
        for (places, &heat) in self.sectors.iter().zip(heat) {
            for place in places {
                if let Some(load) = loads.get_mut(place.owner) {
                    *load = load.with(heat);
                }
            }
        }
        let total = Load {
            heat: loads.iter().map(|load| load.heat).sum(),
            weight: loads.iter().map(|load| load.weight).sum(),
        };
        for _ in 0..(self.sectors.len() * self.n).div_ceil(MOVES_DIVISOR) {
            let hottest = (0..loads.len()).max_by(|&a, &b| loads[a].cmp(&loads[b]));
            let Some(from) = hottest else { return };
            let share = Load { heat: total.heat * NEAR_PERCENT / 100, weight: total.weight };
            if loads[from].cmp(&share).is_le() {
                return;
            }
            let Some(step) = self.relief(from, heat, &loads) else { return };
            loads[from] = loads[from].without(heat[step.sector]);
            loads[step.to] = loads[step.to].with(heat[step.sector]);
            self.take(step);
        }
    }

    /// The move from this node that minimises the higher of the source's and target's loads; `None` if no move helps.
    fn relief(&self, from: usize, heat: &[u64], loads: &[Load]) -> Option<Step> {
        if self.nodes[from].held <= self.nodes[from].min {
            return None;
        }
        let open: Vec<_> =
            (0..self.eligible).filter(|&to| self.nodes[to].held < self.nodes[to].max).collect();
        let mut best: Option<(Load, Step)> = None;
        for (sector, places) in self.sectors.iter().enumerate().filter(|entry| heat[entry.0] > 0) {
            let Some(place) = places.iter().position(|place| place.owner == from) else { continue };
            let left = loads[from].without(heat[sector]);
            for &to in &open {
                let got = loads[to].with(heat[sector]);
                let after = if left.cmp(&got).is_ge() { left } else { got };
                let bar = best.map_or(loads[from], |(load, _)| load);
                let is_better = match after.cmp(&bar) {
                    Ordering::Less => true,
                    Ordering::Equal => {
                        best.is_some_and(|(_, step)| mix(sector, to) < mix(step.sector, step.to))
                    }
                    Ordering::Greater => false,
                };
                let step = Step { sector, place, to };
                if is_better && self.may_take(step) {
                    best = Some((after, step));
                }
            }
        }
        best.map(|(_, step)| step)
    }
}
