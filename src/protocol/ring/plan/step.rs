//! Checking and making a single move.
//!
//! Used by placement by load, by explicit moves, and by the proposal that breaks ties in [`Draft::level`].

use super::{Draft, Place};

/// The move of one slot of a sector to another node.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub(super) sector: usize,
    pub(super) place: usize,
    pub(super) to: usize,
}

impl Draft {
    pub(super) fn take(&mut self, step: Step) {
        let owner = &mut self.sectors[step.sector][step.place].owner;
        let from = std::mem::replace(owner, step.to);
        self.nodes[from].held -= 1;
        self.nodes[step.to].held += 1;
    }

    /// Whether the move is allowed: the target node has no other copy of the sector, the copy may move, and the
    /// sector's spread over zones and hosts gets no worse.
    pub(super) fn may_take(&self, step: Step) -> bool {
        if !self.is_free(step) || self.crowds_host(step) {
            return false;
        }
        let repeats = self.repeats_with(step);
        repeats <= self.limits[step.sector] || repeats <= self.repeats(self.owners(step.sector))
    }

    /// Whether the move brings a copy to a host that already has as many of the sector as it may.
    fn crowds_host(&self, step: Step) -> bool {
        let from = self.sectors[step.sector][step.place].owner;
        self.nodes[from].host != self.nodes[step.to].host
            && self.beside(step.to, self.owners(step.sector)) >= self.host_caps[step.sector]
    }

    /// How many of the sector's owners repeat a zone after the move.
    pub(super) fn repeats_with(&self, step: Step) -> usize {
        let owner = |(at, owner)| if at == step.place { step.to } else { owner };
        self.repeats(self.owners(step.sector).enumerate().map(owner))
    }

    /// Whether the copy may move, and the target node has no other copy of the sector, either planned or in the current
    /// table. A node may take back the copy that it has in the table.
    fn is_free(&self, step: Step) -> bool {
        let id = self.nodes[step.to].id;
        let place = self.sectors[step.sector][step.place];
        let was_in = |other: &Place| other.was.is_some_and(|slot| slot.nodes().any(|node| node == id));
        !place.pinned
            && self.owners(step.sector).all(|owner| owner != step.to)
            && (place.home() == Some(id) || !self.sectors[step.sector].iter().any(was_in))
    }
}
