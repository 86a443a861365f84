//! Pinning: finds the slots that no plan may change now, and how many zones each sector can span.
//!
//! A moving slot is left alone, and its old node can take no other slot of the sector. A leaving member may
//! therefore have to wait, and a sector may have to stay in too few zones. A member that is away keeps its slots,
//! since it may return soon.

use super::Draft;
use std::collections::BTreeSet;

impl Draft {
    /// Marks as fixed (pinned) the copies that are already moving, and those whose owners are unreachable or cannot be
    /// replaced yet. Also sets `limits`, the number of owners of each sector that may share a zone.
    pub(super) fn pin(&mut self) {
        for sector in 0..self.sectors.len() {
            let places = &mut self.sectors[sector];
            let mut is_plain = true;
            for place in places.iter_mut() {
                place.pinned = place.is_frozen() || self.nodes[place.owner].is_away;
                is_plain &= !place.pinned && place.owner < self.eligible;
            }
            if !is_plain {
                self.limits[sector] = self.pin_with_care(sector);
            }
        }
    }

    /// Decides which of a sector's departing owners can be replaced now. As many as possible stay replaceable, provided
    /// that the sector still spans its required number of zones, or at least its current one. Returns how many owners
    /// may share a zone with another.
    fn pin_with_care(&mut self, sector: usize) -> usize {
        let now = self.repeats(self.owners(sector));
        let repeats_max = self.repeats_max.saturating_sub(self.zones_away(sector));
        let must_go: Vec<_> = (0..self.sectors[sector].len())
            .filter(|&at| {
                let place = &self.sectors[sector][at];
                !place.pinned && place.owner >= self.eligible
            })
            .collect();
        for &place in &must_go {
            if let Some(repeats) = self.fewest_repeats(sector)
                && repeats <= now.max(repeats_max)
            {
                return repeats.max(repeats_max);
            }
            self.sectors[sector][place].pinned = true;
        }
        self.fewest_repeats(sector).unwrap_or(now).max(repeats_max)
    }

    /// How many of a sector's zones have only unreachable members. The sector keeps its copy in such a zone, so the
    /// zone's absence is no reason to let two other owners share a zone.
    fn zones_away(&self, sector: usize) -> usize {
        let is_up = |zone: &usize| self.nodes[..self.eligible].iter().any(|node| node.zone == *zone);
        let away = self.owners(sector).map(|owner| &self.nodes[owner]).filter(|node| node.is_away);
        away.map(|node| node.zone).filter(|zone| !is_up(zone)).collect::<BTreeSet<_>>().len()
    }

    /// The lowest possible number of a sector's owners that share a zone with another, if all replaceable owners are
    /// chosen again. `None` if there are too few candidates.
    fn fewest_repeats(&self, sector: usize) -> Option<usize> {
        let places = &self.sectors[sector];
        let pinned = || places.iter().filter(|place| place.pinned).map(|place| place.owner);
        let frozen = places.iter().filter(|place| place.is_frozen()).filter_map(|place| place.was);
        let barred: Vec<_> = frozen.flat_map(|slot| slot.nodes()).collect();
        let taken: BTreeSet<_> = pinned().map(|owner| self.nodes[owner].zone).collect();
        let open = || self.nodes[..self.eligible].iter().filter(|node| !barred.contains(&node.id));
        let free = places.iter().filter(|place| !place.pinned).count();
        if open().count() < free {
            return None;
        }
        let zones: BTreeSet<_> = open().map(|node| node.zone).filter(|zone| !taken.contains(zone)).collect();
        Some(pinned().count() - taken.len() + free.saturating_sub(zones.len()))
    }
}
