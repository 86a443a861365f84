//! Listings by prefix, in shards that are large enough to be searched by their sorted orders.
//!
//! ```text
//! fill a database --> under the seed's weather: set or delete a family of keys, and list --> heal --> list
//! ```
//! A *family* is three keys that share their first three digits. Their lengths vary, so that some index entries change
//! their size class with a write, and move.

use super::Run;
use super::workload::Op;
use crate::placement::is_placing;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::Placement;
use std::ops::Range;

const CLIENT: usize = 0;
/// With these few sectors, each shard has about 150 keys.
const SECTORS: u16 = 2;
const FAMILIES: Range<u64> = 100..200;
const ROUNDS: usize = 60;

/// Runs one seed.
///
/// # Errors
/// The guarantees that were violated.
pub fn run_prefixes(seed: u64, planted: Planted) -> Result<(), String> {
    let mut run = Run::new(seed, planted);
    run.world.setup.sectors = SECTORS;
    if is_placing(seed) {
        run.world.port_options.placement = Placement::Together;
    }
    let nodes = run.form();
    let mut families = Vec::from_iter(FAMILIES);
    for some in families.chunks(10) {
        run.demand(CLIENT, Op::Set(some.iter().flat_map(|&family| keys_of(family)).collect()));
    }
    run.world.climate = run.storm;
    run.weather.schedule(&mut run.world);
    for _ in 0..ROUNDS {
        // Keep to a few families, so that deleted keys are set again.
        let at = run.rng.index(12);
        let family = families[at];
        let write = if run.rng.once_in(2) { Op::Set } else { Op::Delete };
        if !run.attempt(write(keys_of(family))) {
            // That write may still be applied, so the outcome of a later one would not be known.
            families.swap_remove(at);
        }
        run.attempt(Op::Keys(family.to_string()));
        let wider = if run.rng.once_in(4) { Op::ALL_KEYS } else { Op::Keys((family / 10).to_string()) };
        run.attempt(wider);
    }
    run.heal(nodes);
    FAMILIES.step_by(10).for_each(|family| run.demand(CLIENT, Op::Keys((family / 10).to_string())));
    run.demand(CLIENT, Op::ALL_KEYS);
    let mut broken = run.checks.finish().broken;
    broken.append(&mut run.world.fatal);
    crate::insist(broken.is_empty(), || broken.join("\n  "))
}

fn keys_of(family: u64) -> Vec<u64> {
    (0..3).map(|member| family * 10_u64.pow(1 + (3 * family + member) as u32 % 8) + member).collect()
}

impl Run {
    /// Sends a command once, whatever faults strike. Returns whether it was answered.
    fn attempt(&mut self, op: Op) -> bool {
        let answered = self.checks.answered();
        self.clients[CLIENT].planned.push_back(vec![op]);
        while self.is_busy() {
            self.step(true);
        }
        self.checks.answered() > answered
    }
}
