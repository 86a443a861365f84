//! Redis' pub/sub under faults. Each node has its whole Redis port.
//!
//! ```text
//! form --> a calm, in which nobody is closed --> storm --> heal --> check --> storm ...
//! ```
//! A subscriber gets each publisher's messages at most once and in order. One that is still open has got all since its
//! confirmation, unless their publisher's node has ended. `clients` has these checks, and `ports` the ports.
//! `counters` checks keyspace notifications.

mod clients;
mod counters;
mod ports;

use super::climate::Climate;
use super::insist;
use super::process::ProcId;
use super::swarm::Setup;
use super::weather::{Fault, LeftOut, Weather};
use super::world::{MANAGER, Outside, World};
use clients::Clients;
use counters::Counters;
use gtstore_cluster::limits::CHANNELS_KEPT_MS;
use gtstore_engine::testing::Rng;
use gtstore_protocol::mutant::Planted;
use ports::Ports;

const STORMS: usize = 3;
const STORM_US: u64 = 6_000_000;
/// Longest pause between two actions of clients.
const ACT_US: u64 = 40_000;
/// The time in which a healed cluster delivers what it has kept.
const REST_US: u64 = 5_000_000;
/// Time limit for the cluster to form, and to heal.
const SETTLE_US: u64 = 60_000_000;
/// The faults of disks and clocks, which pub/sub does not use.
const LEFT_OUT: [Fault; 3] = [Fault::BitRot, Fault::FullDisk, Fault::ClockJump];

struct Run {
    world: World,
    weather: Weather,
    rng: Rng,
    ports: Ports,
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
        ports: Ports::default(),
        clients: Clients::default(),
        counters: Counters::default(),
        is_stormy: false,
    };
    run.world.add("manager");
    let nodes: Vec<ProcId> = (0..=run.world.setup.n).map(|_| run.world.add_node()).collect();
    run.weather.spares.extend(nodes.last());
    run.heal(nodes.len())?;
    run.work(STORM_US / 4)?;
    insist(!run.clients.has_closed(), || "a subscriber was closed in fair weather".to_owned())?;
    for _ in 0..STORMS {
        (run.world.climate, run.is_stormy) = (storm, true);
        run.weather.schedule(&mut run.world);
        if run.rng.once_in(3) {
            // The others drop their messages for it.
            let stalled = nodes[run.rng.index(nodes.len() - 1)];
            run.world.order(0, Outside::Stall(stalled, CHANNELS_KEPT_MS * 1000 + STORM_US / 2));
        }
        run.work(STORM_US)?;
        (run.world.climate, run.is_stormy) = (fair, false);
        run.heal(nodes.len())?;
        run.clients.check(&run.world)?;
        run.counters.read_back(&mut run.ports, &run.world);
        let until_us = run.world.now_us + SETTLE_US;
        while run.counters.is_reading() && run.world.now_us < until_us {
            run.idle(ACT_US)?;
        }
        run.counters.check()?;
    }
    run.world.fatal.pop().map_or(Ok(()), Err)
}

impl Run {
    /// Lets the clients act for a time.
    fn work(&mut self, us: u64) -> Result<(), String> {
        let until_us = self.world.now_us + us;
        while self.world.now_us < until_us {
            self.clients.act(&mut self.rng, &mut self.ports, &self.world);
            self.counters.act(&mut self.rng, &mut self.ports, &self.world);
            let pause_us = self.rng.range(1, ACT_US);
            self.idle(pause_us)?;
        }
        Ok(())
    }

    /// Starts all processes but for a node that may join, and waits until they are at rest.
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
            self.ports.turn(&mut self.world);
            for (conn, text, is_closed) in self.ports.sent.drain(..) {
                self.clients.hear(conn, &text, is_closed);
                self.counters.hear(conn, &text)?;
            }
            match self.world.step() {
                Some(Outside::Fault) if self.is_stormy => self.weather.strike(&mut self.world),
                Some(Outside::PowerLoss(proc)) if self.is_stormy => {
                    self.weather.interrupt(&mut self.world, proc);
                }
                Some(Outside::Stall(proc, us)) if self.is_stormy => {
                    let process = &mut self.world.procs[proc.0];
                    process.paused_until = process.paused_until.max(self.world.now_us + us);
                }
                Some(Outside::Restart(proc)) => self.start(proc)?,
                Some(Outside::Reunite) => self.world.blocked.clear(),
                Some(_) | None => {}
            }
        }
        Ok(())
    }

    fn start(&mut self, proc: ProcId) -> Result<(), String> {
        let fresh = self.rng.any_u128();
        if !self.world.procs[proc.0].is_up() {
            self.world.start(proc, fresh).map_err(|text| format!("{proc:?} cannot start: {text}"))?;
            if proc != MANAGER {
                self.ports.add(proc, fresh, &self.world);
            }
        }
        Ok(())
    }
}
