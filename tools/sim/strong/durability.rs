//! A simulated operator who switches the strong keyspace between `os` and `sync` during the faults.

use super::workload::KEYSPACE;
use crate::world::{Outside, World};
use gtstore_engine::testing::Rng;
use gtstore_protocol::ring::{Durability, Edit, KeyspaceSettings};

/// One in this many seeds with a strong keyspace changes its durability.
const ONE_IN: u64 = 5;
/// The time between two requests. The manager refuses a change to `sync` while a node is away.
const PAUSE_US: (u64, u64) = (300_000, 2_500_000);
/// One in this many requests is followed by a power loss, at most this much later.
const POWER_LOSS_ONE_IN: u64 = 4;
const POWER_LOSS_US: u64 = 80_000;

#[derive(Debug)]
pub(super) struct Switcher {
    rng: Rng,
    due_us: u64,
}

impl Switcher {
    pub(super) fn draw(seed: u64) -> Option<Self> {
        // A separate random stream, so that other seeds' runs are unchanged.
        let mut rng = Rng::new(seed.rotate_left(27));
        rng.once_in(ONE_IN).then_some(Self { rng, due_us: 0 })
    }

    /// Asks for the other durability, if it is time.
    pub(super) fn act(&mut self, world: &mut World) {
        if world.now_us < self.due_us {
            return;
        }
        self.due_us = world.now_us + self.rng.range(PAUSE_US.0, PAUSE_US.1);
        let Some((id, keyspace)) = world.table().and_then(|table| table.keyspace(KEYSPACE)) else { return };
        let KeyspaceSettings { n, durability, .. } = keyspace.settings;
        let other = if durability == Durability::Os { Durability::Sync } else { Durability::Os };
        world.note(|| format!("operator: durability {other} for {KEYSPACE}"));
        world.ask_as_operator(Edit::Set(KeyspaceSettings::strong(n, other)).request(id));
        let nodes: Vec<_> = world.nodes().map(|(proc, _)| proc).collect();
        if self.rng.once_in(POWER_LOSS_ONE_IN)
            && let Some(&victim) = self.rng.pick(&nodes)
        {
            world.order(self.rng.below(POWER_LOSS_US), Outside::PowerLoss(victim));
        }
    }
}
