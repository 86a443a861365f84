//! Runs one seed: forms the cluster, injects faults while clients call, heals the faults, and checks the results.

mod away;
mod contents;
mod ending;
mod evicting;
mod joining;
mod leaving;
mod rebuilds;
mod resizing;
mod served;
mod strong;
mod transactions;

pub(crate) use contents::value_on;

use super::checks::check;
use super::climate::Climate;
use super::clocks::{Clocks, client_error_ms};
use super::leases::Leasing;
use super::process::ProcId;
use super::strong::{Strong, StrongReport};
use super::swarm::{Mix, Setup, Space, Tuning, draw_spaces, draw_zones, one_of, thin_out};
use super::transactions::{TransactionReport, Transactions};
use super::weather::{Fault, LeftOut, Weather};
use super::workload::{Driver, Op, Told, create_keyspace};
use super::world::{MANAGER, Outside, World};
use gtstore_engine::testing::Rng;
use gtstore_protocol::client::{self, Call, CallId, Routing};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{KeyspaceSettings, Level};
use gtstore_protocol::types::{ClientId, OpId};
use rebuilds::Quarantines;
use std::collections::BTreeMap;

/// The parameters of a run.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The seed: everything else is drawn from it.
    pub seed: u64,
    /// Calls that clients make in all.
    pub ops: usize,
    /// Whether the run has a strong keyspace; `None` leaves that to the seed.
    pub strong: Option<bool>,
    /// Whether a run with a strong keyspace also has transactions; `None` leaves that to the seed.
    pub transactions: Option<bool>,
    /// The nodes at the start; `None` leaves that to the seed.
    pub nodes: Option<usize>,
    /// Whether the cluster is of the older release, and is upgraded during the faults.
    pub upgrades: bool,
    pub planted: Planted,
    /// Faults to draw but skip.
    pub left_out: LeftOut,
    /// Whether to record every event.
    pub journal: bool,
}

/// The cluster that a seed drew.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shape {
    /// How many nodes there are at the start, and how many more may join.
    pub nodes: (usize, usize),
    /// Replicas of each key.
    pub n: u8,
    pub clients: usize,
    /// Keys of each keyspace.
    pub keys: usize,
    /// Number of sectors (Q in the Dynamo paper).
    pub sectors: u16,
}

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    pub seed: u64,
    /// The cluster that the seed drew.
    pub shape: Shape,
    /// The results in the run's strong keyspace, if it had one.
    pub strong: Option<StrongReport>,
    /// The results of the run's transactions, if it had any.
    pub transactions: Option<TransactionReport>,
    /// Calls made in eventual keyspaces.
    pub ops: usize,
    /// Writes acknowledged, reads answered, writes of unknown outcome, calls that failed.
    pub outcomes: (usize, usize, usize, usize),
    /// Injected faults, counted by kind.
    pub faults: BTreeMap<Fault, u64>,
    /// Injected faults in order, each with its index in the drawn sequence. Excludes torn writes.
    pub sequence: Vec<(u64, Fault)>,
    /// How many times a deleted key was removed for good, and how many times a key's version vector was trimmed.
    pub reaped: (usize, usize),
    /// How many changes of the number of copies finished during the faults, and how many in all.
    pub resizes: (usize, usize),
    /// Events processed.
    pub events: u64,
    /// Virtual time.
    pub virtual_ms: u64,
    /// A hash of the run's events, equal for identical runs.
    pub trace_hash: u64,
    /// Violated guarantees; empty on success.
    pub broken: Vec<String>,
    /// Every event as text, with its time in microseconds. Empty unless requested.
    pub journal: Vec<String>,
}

/// The time by which the cluster must have formed.
const FORM_US: u64 = 20_000_000;
/// After healing: the time by which every key must be answered.
const HEAL_US: u64 = 60_000_000;
/// If the run has a strong keyspace, the eventual keyspaces get one in this many calls.
const EVENTUAL_ONE_IN: usize = 4;
/// The transactions' clients make the run's number of calls divided by this number, in addition to those calls.
const TRANSACTIONS_ONE_IN: usize = 4;
/// The time between two calls of a client in seeds with four times as many clients. Such a run then lasts about as long
/// as the others.
const CROWD_BEAT_US: u64 = 150_000;
/// Number of recent calls whose copies are counted before each fault.
const RECENT: usize = 60;

/// The longest time for which the servers of an upgrade switch back and forth between the releases.
const UPGRADE_TRYING_US: u64 = 6_000_000;

/// Restart delay for a process that failed to start on a full disk.
const START_AGAIN_US: u64 = 300_000;

/// Runs one seed.
#[must_use]
pub fn run(settings: Settings) -> Report {
    Run::new(settings).run()
}

struct Run {
    settings: Settings,
    shape: Shape,
    world: World,
    weather: Weather,
    clocks: Option<Clocks>,
    leasing: Option<Leasing>,
    /// Conditions during the fault phase. Not in effect while the cluster forms and heals.
    storm: Climate,
    spaces: Vec<Space>,
    mix: Mix,
    drivers: Vec<Driver>,
    history: Vec<Op>,
    strong: Option<Strong>,
    transactions: Option<Transactions>,
    broken: Vec<String>,
    quarantines: Quarantines,
    fresh: Rng,
    /// While this is set, no process restarts and no partition ends.
    is_lull: bool,
}

impl Run {
    fn new(settings: Settings) -> Self {
        let mut rng = Rng::new(settings.seed);
        let n = one_of(&mut rng, &[1, 2, 3, 3, 3, 3, 3, 5]);
        let most = 3 + usize::from(n) - usize::from(n > 3);
        let first = rng.range(u64::from(n), most as u64) as usize;
        let (n, first) = resizing::start_of(settings.seed).unwrap_or((n, first));
        let mut shape = Shape {
            nodes: (settings.nodes.unwrap_or(first), rng.index(3)),
            n,
            clients: rng.range(2, 4) as usize,
            keys: rng.range(3, 16) as usize,
            sectors: 1 << rng.range(1, 5),
        };
        let mut storm = Climate::draw(&mut rng);
        let mut weather = Weather::draw(&mut rng, settings.left_out.clone());
        if Rng::new(!settings.seed).once_in(2) {
            weather.add(Fault::Change);
        }
        // Separate random streams, so that seeds without these faults are unchanged.
        let further = [(Fault::PutBack, 11), (Fault::FailedSync, 29), (Fault::Stop, 17), (Fault::Clone, 19)];
        for (fault, turns) in further {
            if Rng::new(settings.seed.rotate_left(turns)).once_in(4) {
                weather.add(fault);
            }
        }
        let mut spaces = draw_spaces(&mut rng, n);
        // A separate random stream, so that other seeds' runs are unchanged.
        thin_out(&mut spaces, &mut Rng::new(settings.seed.rotate_left(32)), n);
        let (tuning, mut mix) = (Tuning::draw(&mut rng), Mix::draw(&mut rng));
        if Rng::new(settings.seed.rotate_left(37)).once_in(4) {
            mix.foreign_per_mille = 50;
        }
        if Rng::new(settings.seed.rotate_left(43)).once_in(3) {
            // These seeds have four times as many clients, which call at the same instants. Event-loop turns are long
            // enough for their calls to be batched.
            shape.clients *= 4;
            mix.beat_us = Some(CROWD_BEAT_US);
            storm.turn_us_max = storm.latency_us.1;
        }
        let clocks = Clocks::draw(settings.seed, tuning.reap_after_ms);
        if clocks.is_some() {
            (mix.fleeting_per_mille, mix.ttl_ms) = (500, Clocks::TTL_MS);
        }
        let mut strong = Strong::draw(settings.seed, settings.strong, n);
        if strong.is_some() {
            let mut rng = Rng::new(settings.seed.rotate_left(53));
            if rng.once_in(2) {
                weather.add(Fault::Absence);
            }
            // TTLs can be checked exactly only if the clocks agree, so half of these seeds have no skew.
            storm.clock_skew_ms *= rng.below(2);
        }
        if Rng::new(settings.seed.rotate_left(7)).once_in(4) {
            weather.add(Fault::Exclusion);
        }
        let transactions =
            strong.as_ref().and_then(|_| Transactions::draw(settings.seed, settings.transactions, n));
        let leasing = strong.as_ref().and_then(|_| Leasing::draw(settings.seed, transactions.is_none()));
        if leasing.as_ref().is_some_and(Leasing::has_wrong_clocks) {
            strong.iter_mut().for_each(Strong::drop_lifetimes);
        }
        let fresh = Rng::new(rng.any());
        let fair = Climate { clock_skew_ms: storm.clock_skew_ms, ..Climate::FAIR };
        let setup =
            Setup { n, sectors: shape.sectors, evict_after_ms: None, tuning, planted: settings.planted };
        let mut world = World::new(rng.any(), fair, setup);
        if settings.upgrades {
            let levels = [Level::OLDEST, Level::TEN, Level::ELEVEN, Level::TWELVE];
            world.use_old_release(levels[(settings.seed % 4) as usize]);
        }
        world.journal = settings.journal.then(Vec::new);
        Self {
            settings,
            shape,
            world,
            weather,
            clocks,
            leasing,
            storm,
            spaces,
            mix,
            drivers: Vec::new(),
            history: Vec::new(),
            strong,
            transactions,
            broken: Vec::new(),
            quarantines: Quarantines::new(),
            fresh,
            is_lull: false,
        }
    }

    fn run(mut self) -> Report {
        self.form();
        let mut resized_in_storm = 0;
        if self.broken.is_empty() {
            self.begin_course();
            self.weather();
            resized_in_storm = self.world.course.done;
            self.serve_in_lull();
            self.heal();
            self.count_owners();
            self.converge();
            self.converge_strong(false);
            self.count_copies(usize::MAX);
            self.demand();
            self.drain();
            self.reap_while_away();
            self.join_beside_failures();
            self.evict();
            self.leave_under_writes();
        }
        let spaces: Vec<_> = self.spaces.iter().cloned().zip(self.space_ids()).collect();
        self.broken.extend(check(&self.history, &spaces, &self.world, self.clocks.as_ref()));
        let stale_spans = self.leasing.as_ref().map_or(&[][..], |leasing| &leasing.stale_spans);
        self.broken.extend(self.strong.iter_mut().flat_map(|strong| strong.judge(&self.world, stale_spans)));
        let lapse = self.strong.as_ref().and_then(|strong| strong.lapses.first_of_any_shard());
        self.broken.extend(self.transactions.iter_mut().flat_map(|transactions| transactions.judge(lapse)));
        // Fatal errors come first. They cut the run short, so the other findings may only be their consequences.
        self.broken.splice(..0, self.world.fatal.drain(..));
        self.report(resized_in_storm)
    }

    // ---- the cluster forms -----------------------------------------------------------------

    fn form(&mut self) {
        self.world.add("manager");
        let (first, spare) = self.shape.nodes;
        // A separate random stream, so that seeds without zones, including regression seeds, are unchanged.
        let zones = draw_zones(&mut Rng::new(self.settings.seed.rotate_left(57)), first + spare);
        for (node, zone) in (1..).zip(zones) {
            let id = self.world.add_node();
            self.world.procs[id.0].zone = zone;
            if node > first {
                self.weather.spares.push(id);
            }
        }
        (0..=first).for_each(|at| self.start(ProcId(at)));
        let eventual = self.settings.ops / self.eventual_one_in();
        let each = eventual / self.shape.clients;
        for at in 0..self.shape.clients {
            let proc = self.world.add(&format!("client{at}"));
            self.world.procs[proc.0].wall_skew_ms += client_error_ms(self.settings.seed, at);
            self.drivers.push(Driver::new(proc, each));
            self.start(proc);
        }
        let formed = |run: &Self| run.world.is_whole(first);
        self.until(FORM_US, "the cluster did not form", formed);
        for space in self.spaces.clone().iter().skip(1) {
            self.make_keyspace(self.drivers[0].proc, &space.name, space.settings);
        }
        self.form_strong(self.settings.ops - eventual);
        self.form_transactions(self.settings.ops / TRANSACTIONS_ONE_IN);
    }

    fn eventual_one_in(&self) -> usize {
        if self.strong.is_some() { EVENTUAL_ONE_IN } else { 1 }
    }

    fn make_keyspace(&mut self, client: ProcId, name: &str, settings: KeyspaceSettings) {
        let outcome = self.ask(client, create_keyspace(name, settings), FORM_US);
        if !matches!(outcome, Some(Ok(_))) {
            self.broken.push(format!("the keyspace {name} could not be made: {outcome:?}"));
        }
    }

    /// Starts a process, or starts it again.
    fn start(&mut self, proc: ProcId) {
        let (fresh, seed) = (self.fresh.any_u128(), self.fresh.any());
        let process = &self.world.procs[proc.0];
        if process.is_up() || self.world.gone.contains_key(&proc) {
            return;
        }
        if proc != MANAGER && !process.is_node() {
            let routing = match seed % 4 {
                0 => Routing::Direct,
                1 => Routing::Fastest,
                _ => Routing::Forwarder,
            };
            return self.world.start_client(proc, "manager", routing, 0, seed);
        }
        match self.world.start(proc, fresh) {
            Ok(()) => {}
            // A supervisor would retry.
            Err(_) if self.world.procs[proc.0].disk.is_limited() => {
                self.world.order(START_AGAIN_US, Outside::Restart(proc));
            }
            Err(text) => self.broken.push(format!("{} cannot start: {text}", self.world.name_of(proc))),
        }
    }

    // ---- weather -------------------------------------------------------------

    fn weather(&mut self) {
        self.world.climate = self.storm;
        self.world.begin_upgrade(UPGRADE_TRYING_US);
        let pause_us = self.weather.schedule(&mut self.world);
        if self.clocks.is_some() {
            self.world.order(pause_us, Outside::Clocks);
        }
        let eventual = self.drivers.iter().map(|driver| driver.proc);
        let strong = self.strong.iter().flat_map(Strong::clients);
        for proc in eventual.chain(strong).chain(self.transactions.iter().flat_map(Transactions::clients)) {
            let pause_us = self.world.rng.below(50_000);
            self.world.order(pause_us, Outside::Client(proc));
        }
        while self.is_strong_busy()
            || self.transactions.as_ref().is_some_and(Transactions::is_busy)
            || self.drivers.iter().any(|driver| driver.left > 0 || driver.current.is_some())
        {
            self.step(true);
            self.split_at_resize();
            self.strong.iter_mut().for_each(|strong| strong.switch_durability(&mut self.world));
            self.leasing.iter_mut().for_each(|leasing| leasing.act(&mut self.world));
        }
        self.leasing.iter_mut().for_each(|leasing| leasing.end(&mut self.world));
    }

    // ---- steps -----------------------------------------------------------------------------

    fn step(&mut self, stormy: bool) {
        let event = self.world.step();
        match event {
            Some(Outside::Fault) if stormy => {
                self.count_copies(RECENT);
                self.weather.strike(&mut self.world);
            }
            Some(Outside::PowerLoss(proc)) if stormy => self.weather.interrupt(&mut self.world, proc),
            Some(Outside::Stall(proc, us)) if stormy => {
                self.world.pause(proc, us);
            }
            Some(Outside::Clocks) if stormy => self.change_clocks(),
            Some(Outside::Operator(deed)) => self.world.carry_out_deed(deed),
            Some(Outside::Restart(_) | Outside::Reunite) if self.is_lull => {}
            Some(Outside::Restart(proc)) => self.start(proc),
            Some(Outside::Reunite) => self.world.blocked.clear(),
            Some(Outside::DiskRoom(proc)) => self.world.procs[proc.0].disk.set_capacity(None),
            Some(Outside::Client(proc)) => self.next_call(proc),
            Some(Outside::Fault | Outside::PowerLoss(_) | Outside::Stall(..) | Outside::Clocks) | None => {}
        }
        for (proc, _, outcome) in std::mem::take(&mut self.world.done) {
            self.answered(proc, outcome);
        }
        self.audit_rebuilds();
        if let Some(strong) = &mut self.strong {
            strong.watch(&mut self.world, matches!(event, Some(Outside::Fault | Outside::Clocks)));
        }
    }

    /// Skews or corrects clocks. A long error can lose copies, so it is confined to the one node allowed to lose data.
    fn change_clocks(&mut self) {
        let Some(clocks) = &mut self.clocks else { return };
        let (rotten, has_others) = (self.weather.rotten, self.shape.n > 1);
        clocks.change(&mut self.world, |node| has_others && rotten.is_none_or(|rotten| rotten == node));
        if let Some(loser) = clocks.loser
            && self.weather.rotten.is_none()
        {
            self.weather.rotten = Some(loser);
            self.world.seen.note_rot(loser);
        }
    }

    fn next_call(&mut self, proc: ProcId) {
        if let Some(strong) = &mut self.strong {
            strong.next_call(proc, &mut self.world);
        }
        if let Some(transactions) = &mut self.transactions {
            transactions.next_call(proc, &mut self.world);
        }
        let (mix, keys, now_us) = (self.mix, self.shape.keys, self.world.now_us);
        let Some(driver) = self.drivers.iter_mut().find(|driver| driver.proc == proc) else { return };
        if driver.left > 0 && driver.current.is_none() {
            let input =
                driver.next(now_us, &mut self.world.rng, (&self.spaces, keys), mix, &mut self.history);
            self.world.note(|| format!("{proc:?} asks {input:?}"));
            self.world.tell_client(proc, input);
        }
    }

    fn answered(&mut self, proc: ProcId, outcome: client::Outcome) {
        let sent = self.sent_write(proc);
        let now_us = self.world.now_us;
        self.world.note(|| format!("{proc:?} is told {outcome:?}"));
        if let Some(strong) = &mut self.strong {
            strong.answered(proc, &outcome, &mut self.world);
        }
        if let Some(transactions) = &mut self.transactions {
            transactions.answered(proc, &outcome, self.weather.due_us, &mut self.world);
        }
        let Some(driver) = self.drivers.iter_mut().find(|driver| driver.proc == proc) else { return };
        driver.answered(now_us, outcome, sent, &mut self.history);
        let think_us = match self.mix.beat_us {
            Some(beat_us) => beat_us - now_us % beat_us,
            None => self.world.rng.below(60_000) * self.eventual_one_in() as u64,
        };
        self.world.order(think_us, Outside::Client(proc));
    }

    /// The write that a client's current call has sent, if any.
    fn sent_write(&self, proc: ProcId) -> Option<(OpId, gtstore_protocol::version::Context)> {
        let (op, given) = self.world.seen.last_op.get(&ClientId(proc.0 as u128))?;
        let known = self.history.iter().any(|earlier| earlier.op == Some(*op));
        (!known).then(|| (*op, given.clone()))
    }

    /// Makes one call outside the workload and waits for its answer.
    fn ask(&mut self, proc: ProcId, request: Call, within_us: u64) -> Option<client::Outcome> {
        let call = CallId(u64::MAX);
        let until = self.world.now_us + within_us;
        self.world.call(proc, call, request);
        while self.world.now_us < until {
            if let Some(at) = self.world.done.iter().position(|done| done.1 == call) {
                return Some(self.world.done.remove(at).2);
            }
            match self.world.step() {
                Some(Outside::Restart(proc)) if !self.is_lull => self.start(proc),
                Some(Outside::Operator(deed)) => self.world.carry_out_deed(deed),
                Some(
                    Outside::Fault
                    | Outside::Restart(_)
                    | Outside::PowerLoss(_)
                    | Outside::Reunite
                    | Outside::Clocks
                    | Outside::Stall(..)
                    | Outside::DiskRoom(_)
                    | Outside::Client(_),
                )
                | None => {}
            }
        }
        None
    }

    fn until(&mut self, within_us: u64, what: &str, holds: impl Fn(&Self) -> bool) {
        if !self.comes_true(within_us, holds) {
            self.broken.push(what.to_owned());
        }
    }

    /// Lets time pass until a condition holds, and returns whether that happened in time.
    fn comes_true(&mut self, within_us: u64, holds: impl Fn(&Self) -> bool) -> bool {
        let until = self.world.now_us + within_us;
        while !holds(self) {
            if self.world.now_us > until || !self.world.fatal.is_empty() {
                return false;
            }
            self.step(false);
        }
        true
    }

    fn report(mut self, resized_in_storm: usize) -> Report {
        let count = |wanted: fn(&Told) -> bool| self.history.iter().filter(|op| wanted(&op.told)).count();
        Report {
            seed: self.settings.seed,
            shape: self.shape,
            strong: self.strong.map(|strong| strong.report),
            transactions: self.transactions.map(|transactions| transactions.report),
            ops: self.history.len(),
            outcomes: (
                count(|told| matches!(told, Told::Stored(_))),
                count(|told| matches!(told, Told::Values(..))),
                count(|told| matches!(told, Told::Unknown)),
                count(|told| matches!(told, Told::Failed)),
            ),
            faults: self.weather.happened,
            sequence: self.weather.sequence,
            reaped: self.world.seen.reaped(),
            resizes: (resized_in_storm, self.world.course.done),
            events: self.world.events,
            virtual_ms: self.world.now_us / 1000,
            trace_hash: self.world.trace_hash(),
            broken: self.broken,
            journal: self.world.journal.take().unwrap_or_default(),
        }
    }
}
