//! Wall clocks that are hours off for a while: one node's, or all nodes' at once. Some clients' are off throughout.
//!
//! This happens when a machine boots with its hardware clock in local time, or a time server is wrong. Unexpired values
//! must reappear once the clocks are corrected. Until then reads may miss them, and new writes get a longer or shorter
//! lifetime than requested.

use super::process::ProcId;
use super::world::{Outside, World};
use gtstore_engine::testing::Rng;

/// One in this many seeds has wrong clocks.
const ONE_IN: u64 = 5;
const HOUR_MS: u64 = 3_600_000;
/// Maximum clock error in hours.
const HOURS_MAX: u64 = 12;
/// Time between errors. Longer than any pause, so that every process sees the correct time in between.
const RIGHT_US: (u64, u64) = (7_000_000, 12_000_000);

/// How far the clock of a seed's client is off, in milliseconds. In a third of the seeds, half of the clients are a
/// minute fast or slow.
pub(super) fn client_error_ms(seed: u64, client: usize) -> i64 {
    // A separate random stream, so that other seeds' runs are unchanged.
    let is_drawn = Rng::new(seed.rotate_left(19)).once_in(3);
    if is_drawn { [0, 60_000, 0, -60_000][client % 4] } else { 0 }
}

/// The schedule and history of clock errors.
#[derive(Debug)]
pub(super) struct Clocks {
    rng: Rng,
    /// The one node whose clock may stay wrong long enough for it to discard values as expired.
    pub(super) loser: Option<ProcId>,
    /// How long a clock must stay wrong before its node trusts it.
    believed_after_us: u64,
    /// The wrong clocks, with their offsets in milliseconds.
    off: Vec<(ProcId, i64)>,
    /// Start and end of each period with wrong clocks.
    spans: Vec<(u64, u64)>,
}

impl Clocks {
    /// The range of TTLs for runs with wrong clocks, in milliseconds.
    pub(super) const TTL_MS: (u64, u64) = (HOUR_MS / 2, HOURS_MAX * HOUR_MS);

    /// Returns `None` unless this seed has wrong clocks.
    pub(super) fn draw(seed: u64, reap_after_ms: u64) -> Option<Self> {
        // A separate random stream, so that other seeds' runs are unchanged.
        let mut rng = Rng::new(seed.rotate_left(13));
        let believed_after_us = reap_after_ms * 1000;
        rng.once_in(ONE_IN).then(|| Self { rng, loser: None, believed_after_us, off: vec![], spans: vec![] })
    }

    /// Skews or corrects the clocks, and schedules the next change.
    pub(super) fn change(&mut self, world: &mut World, may_lose: impl Fn(ProcId) -> bool) {
        let after_us = if self.off.is_empty() {
            self.set_wrong(world, may_lose)
        } else {
            self.set_right(world);
            self.rng.range(RIGHT_US.0, RIGHT_US.1)
        };
        world.order(after_us, Outside::Clocks);
    }

    /// Skews some clocks. Returns the duration in microseconds.
    fn set_wrong(&mut self, world: &mut World, may_lose: impl Fn(ProcId) -> bool) -> u64 {
        let nodes: Vec<ProcId> = world.nodes().map(|(proc, _)| proc).collect();
        let Some(&victim) = self.rng.pick(&nodes) else { return RIGHT_US.0 };
        let off_ms = i64::try_from(self.rng.range(1, HOURS_MAX) * HOUR_MS).unwrap_or(0);
        let off_ms = if self.rng.once_in(4) { -off_ms } else { off_ms };
        let is_long =
            self.rng.once_in(2) && self.loser.is_none_or(|loser| loser == victim) && may_lose(victim);
        let victims = if is_long || self.rng.once_in(3) { vec![victim] } else { nodes };
        world.note(|| format!("the clocks of {victims:?} are off by {off_ms} ms"));
        for proc in victims {
            world.procs[proc.0].wall_skew_ms += off_ms;
            self.off.push((proc, off_ms));
        }
        self.spans.push((world.now_us, u64::MAX));
        if is_long {
            self.loser = Some(victim);
            return self.believed_after_us * 2;
        }
        self.rng.range(self.believed_after_us / 8, self.believed_after_us * 7 / 8)
    }

    pub(super) fn set_right(&mut self, world: &mut World) {
        for (proc, off_ms) in self.off.drain(..) {
            world.procs[proc.0].wall_skew_ms -= off_ms;
        }
        let now_us = world.now_us;
        self.spans.iter_mut().for_each(|span| span.1 = span.1.min(now_us));
    }

    /// Whether some clock was off between these times.
    pub(super) fn were_off(&self, from_us: u64, until_us: u64) -> bool {
        self.spans.iter().any(|&(from, until)| from <= until_us && from_us <= until)
    }
}
