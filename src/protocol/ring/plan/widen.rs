//! Widening: owners for the slots that sectors gain when a keyspace gets more copies. No existing copy moves.

use super::{Draft, Place, Plan};
use crate::ring::Table;
use std::collections::BTreeSet;

/// Fills each sector up to the table's N slots. At least N members must be eligible, and no slot may be moving.
pub(in crate::ring) fn widen(table: &Table) -> Plan {
    let mut draft = Draft::new(table, &BTreeSet::new());
    (0..draft.sectors.len()).for_each(|sector| draft.fill(sector));
    draft.count_held();
    draft.cap_hosts();
    draft.set_targets();
    draft.level();
    draft.into_plan(table)
}

impl Draft {
    /// Keeps a sector's owners fixed, and gives its additional copies to the next nodes in index order that share the
    /// fewest zones, and then hosts, with them. Sectors with the same owners get the same new ones, so that the number
    /// of distinct owner sets stays low.
    fn fill(&mut self, sector: usize) {
        self.sectors[sector].iter_mut().for_each(|place| place.pinned = true);
        let last = self.owners(sector).max().unwrap_or(0);
        for _ in self.sectors[sector].len()..self.n {
            let following = (1..=self.eligible).map(|step| (last + step) % self.eligible);
            let free = following.filter(|&node| self.owners(sector).all(|owner| owner != node));
            let best = free.min_by_key(|&node| {
                (self.repeats(self.owners(sector).chain([node])), self.beside(node, self.owners(sector)))
            });
            self.sectors[sector].extend(best.map(|owner| Place { was: None, owner, pinned: false }));
        }
        self.limits[sector] = self.repeats_max.max(self.repeats(self.owners(sector)));
    }
}
