//! Measures a cluster's goodput under overload.
//!
//! ```text
//! form --> as many calls in flight as keep it busy: the peak --> three times that rate, in an open loop
//! ```
//! It runs the real state machines on a reliable network, but here a node takes time for its work. Input that arrives
//! meanwhile waits, and clients' requests are served last, as in the real event loop. A refusal takes a tenth of the
//! time of other work.

use super::climate::Climate;
use super::process::ProcId;
use super::swarm::{Setup, Tuning};
use super::workload::put;
use super::world::{MANAGER, Outside, World};
use bytes::Bytes;
use gtstore_engine::testing::Rng;
use gtstore_protocol::client::{Call, CallId, Item};
use gtstore_protocol::mutant::Planted;
use std::collections::BTreeMap;

const NODES: usize = 3;
const TUNING: Tuning = Tuning { cache_bytes: 1 << 20, ..Tuning::SMALL };
/// A node's processing time per message sent. Three nodes then serve about 300 operations a second.
const WORK_US: u64 = 3000;
/// Calls in flight while the peak is measured.
const IN_FLIGHT: u64 = 30;
/// Duration of each load, and the unmeasured warm-up in which queues fill.
const LOAD_US: u64 = 8_000_000;
const SETTLED_US: u64 = 4_000_000;
const KEYS: u64 = 1000;

/// The result of one load.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Yield {
    /// Calls made per second.
    pub asked: u64,
    /// Calls that succeeded in time, per second.
    pub done: u64,
    /// Median latency of successful calls, in milliseconds.
    pub median_ms: u64,
}

impl Yield {
    /// Whether goodput is at least 80 % of `peak`.
    #[must_use]
    pub fn holds(self, peak: Self) -> bool {
        self.done * 5 >= peak.done * 4
    }
}

/// A cluster, and a client at each node.
struct Overload {
    world: World,
    rng: Rng,
    clients: Vec<ProcId>,
    calls: u64,
    /// Start times of the calls in flight.
    begun: BTreeMap<CallId, u64>,
}

/// Measures peak throughput, then goodput at three times that rate.
///
/// # Errors
/// The cluster did not form.
pub fn overload(seed: u64, planted: Planted) -> Result<(Yield, Yield), String> {
    let mut rng = Rng::new(seed);
    let mut world =
        World::new(rng.any(), Climate::FAIR, Setup { tuning: TUNING, planted, ..Setup::default() });
    world.form(NODES, &mut rng)?;
    let clients = world.add_clients("client", 0, &mut rng);
    let mut load = Overload { world, rng, clients, calls: 0, begun: BTreeMap::new() };
    load.world.work_us = WORK_US;
    let peak = load.measure(None);
    let gap_us = 1_000_000 / (3 * peak.done.max(1));
    Ok((peak, load.measure(Some(gap_us))))
}

impl Overload {
    /// Applies load: an open loop with one call every `gap_us`, or a closed loop if `None`.
    fn measure(&mut self, gap_us: Option<u64>) -> Yield {
        let (from_us, until_us) = (self.world.now_us + SETTLED_US, self.world.now_us + LOAD_US);
        let (mut asked, mut took_ms) = (0, Vec::new());
        (0..if gap_us.is_some() { 1 } else { IN_FLIGHT }).for_each(|_| self.call());
        self.world.order(gap_us.unwrap_or(LOAD_US), Outside::Client(MANAGER));
        while self.world.now_us < until_us {
            if let (Some(Outside::Client(_)), Some(gap_us)) = (self.world.step(), gap_us) {
                self.call();
                self.world.order(gap_us, Outside::Client(MANAGER));
                asked += u64::from(self.world.now_us >= from_us);
            }
            for (_, call, outcome) in std::mem::take(&mut self.world.done) {
                let took_us = self.begun.remove(&call).map_or(0, |begun_us| self.world.now_us - begun_us);
                if outcome.is_ok() && self.world.now_us >= from_us {
                    took_ms.push(took_us / 1000);
                }
                if gap_us.is_none() {
                    self.call();
                }
            }
        }
        let seconds = (LOAD_US - SETTLED_US) / 1_000_000;
        took_ms.sort_unstable();
        let median_ms = took_ms.get(took_ms.len() / 2).copied().unwrap_or_default();
        Yield { asked: asked / seconds, done: took_ms.len() as u64 / seconds, median_ms }
    }

    /// Makes a put or a get, with equal probability, from the next client.
    fn call(&mut self) {
        self.calls += 1;
        let (call, key) = (CallId(self.calls), self.rng.below(KEYS));
        let item = Item::new("", Bytes::copy_from_slice(&key.to_be_bytes()));
        let request = if self.rng.once_in(2) { put(item, "value") } else { Call::Get { item } };
        self.begun.insert(call, self.world.now_us);
        self.world.call(self.clients[self.calls as usize % self.clients.len()], call, request);
    }
}
