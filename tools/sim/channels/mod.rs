//! Redis' pub/sub under faults.
//!
//! ```text
//! form --> a calm, in which nobody is closed --> storm --> heal --> check --> storm ...
//! ```
//! A subscriber gets each publisher's messages at most once and in order. A subscriber that is still connected has
//! received every message since its subscription was confirmed, unless the publisher's node has ended. `clients` has
//! these checks. `counters` checks keyspace notifications.

mod clients;
mod counters;

use super::climate::Climate;
use super::insist;
use super::process::ProcId;
use super::swarm::Setup;
use super::weather::{Fault, LeftOut, Weather};
use super::world::{MANAGER, Outside, World};
use clients::Clients;
use counters::Counters;
use gtstore_engine::testing::Rng;
use gtstore_node::limits::CHANNELS_KEPT_MS;
use gtstore_protocol::mutant::Planted;

const STORMS: usize = 3;
const STORM_US: u64 = 6_000_000;
/// Longest pause between two actions of clients.
const ACT_US: u64 = 40_000;
/// How long a healed cluster is given to deliver the messages that it has kept.
const REST_US: u64 = 5_000_000;
/// Time limit for the cluster to form, and to heal.
const SETTLE_US: u64 = 60_000_000;
/// Disk and clock faults are left out, since pub/sub uses neither disks nor wall clocks.
const LEFT_OUT: [Fault; 3] = [Fault::BitRot, Fault::FullDisk, Fault::ClockJump];

struct Run {
    world: World,
    weather: Weather,
    rng: Rng,
    clients: Clients,
    counters: Counters,
    is_stormy: bool,
}

/// Runs one seed.
///
/// # Errors
/// The first promise that is broken.
pub fn run_channels(seed: u64, planted: Planted) -> Result<(), String> {
    let mut rng = Rng::new(seed);
    let storm = Climate::draw(&mut rng);
    let fair = Climate { clock_skew_ms: storm.clock_skew_ms, ..Climate::FAIR };
    let world = World::new(rng.any(), fair, Setup { sectors: 4, planted, ..Setup::default() });
    let weather = Weather::draw(&mut rng, LeftOut { kinds: LEFT_OUT.into(), but: None });
    let mut run = Run {
        world,
        weather,
        rng,
        clients: Clients::default(),
        counters: Counters::default(),
        is_stormy: false,
    };
    run.world.add("manager");
    let nodes: Vec<ProcId> = (0..=run.world.setup.n).map(|_| run.world.add_node()).collect();
    run.weather.spares.extend(nodes.last());
    run.heal(nodes.len())?;
    run.work(STORM_US / 4)?;
    let has_closed = run.clients.has_closed(&run.world) || run.counters.has_closed(&run.world);
    insist(!has_closed, || "a subscriber was closed in fair weather".to_owned())?;
    for _ in 0..STORMS {
        (run.world.climate, run.is_stormy) = (storm, true);
        run.weather.schedule(&mut run.world);
        if run.rng.once_in(3) {
            // Stall a node for so long that the other nodes drop the messages that they keep for it.
            let stalled = nodes[run.rng.index(nodes.len() - 1)];
            run.world.order(0, Outside::Stall(stalled, CHANNELS_KEPT_MS * 1000 + STORM_US / 2));
        }
        run.work(STORM_US)?;
        (run.world.climate, run.is_stormy) = (fair, false);
        run.heal(nodes.len())?;
        run.clients.check(&run.world)?;
        run.counters.read_back(&mut run.world);
        let until_us = run.world.now_us + SETTLE_US;
        while run.counters.is_reading(&run.world) && run.world.now_us < until_us {
            run.idle(ACT_US)?;
        }
        run.counters.check(&run.world)?;
    }
    run.world.fatal.pop().map_or(Ok(()), Err)
}

impl Run {
    /// Lets the clients act for a time.
    fn work(&mut self, us: u64) -> Result<(), String> {
        let until_us = self.world.now_us + us;
        while self.world.now_us < until_us {
            self.clients.act(&mut self.rng, &mut self.world);
            self.counters.act(&mut self.rng, &mut self.world);
            let pause_us = self.rng.range(1, ACT_US);
            self.idle(pause_us)?;
        }
        Ok(())
    }

    /// Ends partitions, starts all processes except a spare node that has not joined, and waits until the cluster is at
    /// rest.
    fn heal(&mut self, nodes: usize) -> Result<(), String> {
        self.world.blocked.clear();
        for proc in (0..=nodes).map(ProcId) {
            if !self.weather.spares.contains(&proc) {
                self.start(proc)?;
            }
        }
        let until_us = self.world.now_us + SETTLE_US;
        while !self.world.is_whole(nodes - self.weather.spares.len())
            || self.world.procs.iter().any(|process| process.paused_until > self.world.now_us)
        {
            insist(self.world.now_us < until_us, || "the cluster did not become whole".to_owned())?;
            self.idle(ACT_US)?;
        }
        self.idle(REST_US)
    }

    fn idle(&mut self, us: u64) -> Result<(), String> {
        let until_us = self.world.now_us + us;
        self.world.order(us, Outside::Client(MANAGER));
        while self.world.now_us < until_us {
            match self.world.step() {
                Some(Outside::Fault) if self.is_stormy => self.weather.strike(&mut self.world),
                Some(Outside::PowerLoss(proc)) if self.is_stormy => {
                    self.weather.interrupt(&mut self.world, proc);
                }
                Some(Outside::Stall(proc, us)) if self.is_stormy => {
                    self.world.pause(proc, us);
                }
                Some(Outside::Restart(proc)) => self.start(proc)?,
                Some(Outside::Reunite) => self.world.blocked.clear(),
                Some(_) | None => {}
            }
        }
        self.clients.hear(&mut self.world)?;
        self.counters.hear(&mut self.world)
    }

    fn start(&mut self, proc: ProcId) -> Result<(), String> {
        let fresh = self.rng.any_u128();
        if !self.world.procs[proc.0].is_up() {
            self.world.start(proc, fresh).map_err(|text| format!("{proc:?} cannot start: {text}"))?;
        }
        Ok(())
    }
}

/// The nodes that are up and have joined.
fn joined_nodes(world: &World) -> Vec<ProcId> {
    world.nodes().filter(|(_, node)| node.table().is_some()).map(|(proc, _)| proc).collect()
}
