//! What a run does if its number of copies or its placements change.
//!
//! Even seeds go from 1 to 3, 5, 3 and 1 copies, without the faults that lose a disk's data. Odd seeds begin with 3,
//! draw numbers from 2 to 5, and have all faults.

use super::Run;
use crate::resize::{LOOSE, RESIZING_SEEDS};
use crate::weather::Fault;
use crate::workload::Told;
use crate::world::{MANAGER, Outside};
use gtstore_engine::testing::Rng;

/// How long a partition lasts that begins when the number of copies changes, in microseconds. It is long enough for
/// each side to consider the other down, and to serve requests without it if its quorums allow that.
const SPLIT_US: u64 = 2_500_000;

/// The number of copies and of nodes that a seed begins with; `None` if the seed does not change its number of copies.
pub(super) fn start_of(seed: u64) -> Option<(u8, usize)> {
    (seed >= RESIZING_SEEDS).then_some(if seed.is_multiple_of(2) {
        (1, 5)
    } else {
        (3, 5 + (seed / 2 % 2) as usize)
    })
}

fn course_of(seed: u64) -> Vec<u8> {
    let mut rng = Rng::new(seed.rotate_left(23));
    let next = |n: &u8| Some(2 + (n - 2 + rng.range(1, 3) as u8) % 4);
    match start_of(seed) {
        None => Vec::new(),
        Some((1, _)) => vec![3, 5, 3, 1],
        Some((n, _)) => std::iter::successors(Some(n), next).skip(1).take(3).collect(),
    }
}

impl Run {
    pub(super) fn begin_course(&mut self) {
        let seed = self.settings.seed;
        self.world.begin_course(seed, &course_of(seed));
        if !self.world.is_on_course() {
            return;
        }
        self.weather.add(Fault::Kill);
        self.strong.iter_mut().for_each(|strong| strong.stretch(self.world.now_us));
        self.transactions.iter_mut().for_each(|transactions| transactions.stretch(self.world.now_us));
        let Some((n, _)) = start_of(seed) else { return };
        // This keyspace has R = W = 1, so its quorums stop overlapping as N grows. The checks must not assume an
        // overlap.
        self.spaces.iter_mut().filter(|space| space.name == LOOSE).for_each(|space| space.settings.n = 5);
        if n == 1 {
            // With one copy no node may lose data. Naming the manager as the only process that may lose data spares all
            // nodes.
            self.weather.rotten = Some(MANAGER);
        }
    }

    /// If the manager has just made a table with other quorums, then half the time cuts some nodes off before they get
    /// it. Clients still reach both sides.
    pub(super) fn split_at_resize(&mut self) {
        let world = &mut self.world;
        if !std::mem::take(&mut world.course.has_news) || world.rng.once_in(2) {
            return;
        }
        let nodes = Vec::from_iter(world.all().filter(|proc| world.procs[proc.0].is_node()));
        let (behind, ahead): (Vec<_>, Vec<_>) = nodes.into_iter().partition(|_| world.rng.once_in(2));
        for node in behind {
            ahead.iter().chain([&MANAGER]).for_each(|&other| world.part(node, other));
        }
        world.order(SPLIT_US, Outside::Reunite);
    }

    /// Lowers the number of copies that acknowledged writes must keep to the smallest W that the run's changes go
    /// through.
    pub(super) fn allow_fewer_copies(&mut self) {
        let Some(fewest) = course_of(self.settings.seed).into_iter().min() else { return };
        for op in self.history.iter_mut().filter(|op| matches!(op.told, Told::Stored(_))) {
            op.needed = op.needed.min(fewest / 2 + 1).min(self.spaces[op.space].settings.w);
        }
    }
}
