//! Redis commands under faults: each node has a [`Runner`], as its Redis port has, and clients use any of them.
//!
//! ```text
//! form --> clients' commands under the seed's weather --> heal --> a last look at all keys --> verdict
//! ```
//! This is a scenario of its own, without sockets or RESP. Its databases sync, and no fault destroys a copy, so no run
//! is excused. `workload` draws the commands, `scripts` turns some into Lua, `checks` judges their replies, and `pages`
//! what is stored. `streams` has both the commands and the checks for streams.

mod checks;
mod pages;
mod scripts;
mod streams;
mod workload;

use super::climate::Climate;
use super::process::{ProcId, Running};
use super::swarm::{Setup, Tuning};
use super::weather::{Fault, LeftOut, Weather};
use super::workload::Outcomes;
use super::world::{MANAGER, Outside, World};
use checks::{Checks, Told};
use gtstore_cluster::node::io::{Input, Output};
use gtstore_cluster::values::reply::Reply;
use gtstore_engine::testing::Rng;
use gtstore_ports::redis::run::{Database, Done, Job, Local, Options, Outcome, Runner, Ticket, Watched};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{ClientId, ConnId};
use gtstore_protocol::wire::client::ClientReply;
use std::collections::{BTreeMap, VecDeque};
use streams::{STREAMS, StreamOp};
use workload::{Op, Workload};

const CLIENTS: usize = 4;
/// Time limit for the cluster to form, and to heal.
const SETTLE_US: u64 = 60_000_000;
/// The faults that lose a copy, or that no promise here is about.
const LEFT_OUT: [Fault; 3] = [Fault::BitRot, Fault::FullDisk, Fault::ClockJump];

/// The result of a run.
#[derive(Clone, Debug, Default)]
pub struct RedisReport {
    pub outcomes: Outcomes,
    /// Violated guarantees; empty on success.
    pub broken: Vec<String>,
}

struct Run {
    world: World,
    weather: Weather,
    rng: Rng,
    ports: BTreeMap<ProcId, Port>,
    clients: Vec<Client>,
    workload: Workload,
    /// Commands that are yet to be drawn.
    left: usize,
    checks: Checks,
    /// Whether a flush of two keys has their keyspace replaced.
    replaces: bool,
}

/// The runner of one incarnation of a node.
struct Port {
    life: u64,
    runner: Runner,
    /// When the world has been asked to wake it.
    wake_us: u64,
}

#[derive(Default)]
struct Client {
    /// Each item is one pipeline.
    planned: VecDeque<Vec<Op>>,
    /// The pipeline in flight: its node, when it was sent, and its commands without a reply.
    sent: Option<(ProcId, u64, VecDeque<Op>)>,
    /// The database of that pipeline.
    database: Database,
    watched: Vec<Watched>,
    next_us: u64,
}

/// Runs one seed, with about `ops` commands.
#[must_use]
pub fn run_redis(seed: u64, ops: usize, planted: Planted) -> RedisReport {
    play(seed, ops, planted, false).0
}

/// The events of that run, for `--log`.
#[must_use]
pub fn redis_journal(seed: u64, ops: usize, planted: Planted) -> Vec<String> {
    play(seed, ops, planted, true).1
}

fn play(seed: u64, ops: usize, planted: Planted, keeps_journal: bool) -> (RedisReport, Vec<String>) {
    let mut rng = Rng::new(seed);
    let storm = Climate::draw(&mut rng);
    let (world_seed, fair) = (rng.any(), Climate { clock_skew_ms: storm.clock_skew_ms, ..Climate::FAIR });
    let weather = Weather::draw(&mut rng, LeftOut { kinds: LEFT_OUT.into(), but: None });
    let (tuning, sectors) = (Tuning::draw(&mut rng), 1 << rng.range(1, 4));
    let tuning = Tuning { page_bytes: 8 << rng.below(4), ..tuning };
    let replaces = seed % 4 == 3;
    let mut run = Run {
        world: World::new(world_seed, fair, Setup { sectors, tuning, planted, ..Setup::default() }),
        weather,
        ports: BTreeMap::new(),
        clients: (0..CLIENTS).map(|_| Client::default()).collect(),
        workload: Workload::new(rng.any()),
        left: 0,
        checks: Checks::new(replaces),
        replaces,
        rng,
    };
    run.world.journal = keeps_journal.then(Vec::new);
    let nodes = run.form();
    run.demand(0, Op::Deal);
    (0..STREAMS).for_each(|stream| run.demand(0, Op::Stream(StreamOp::Create(stream))));
    (run.world.climate, run.left) = (storm, ops);
    run.world.begin_course(seed, &[1, 3, 2, 3]);
    run.weather.schedule(&mut run.world);
    while run.left > 0 || run.is_busy() {
        run.step(true);
    }
    run.heal(nodes);
    run.workload.last_looks(CLIENTS).into_iter().for_each(|(client, op)| run.demand(client, op));
    (0..STREAMS).for_each(|stream| run.demand(0, Op::Stream(StreamOp::Audit(stream))));
    // The last orphans are left by an overwrite in a quiet shard, where nothing else calls for a walk.
    run.demand(0, Op::Churn(vec![format!("SADD last a {}", "b".repeat(100))]));
    run.idle(SETTLE_US / 4);
    run.demand(0, Op::Churn(vec!["SET last v".to_owned()]));
    run.await_pages();
    let mut report = run.checks.finish();
    report.broken.append(&mut run.world.fatal);
    (report, run.world.journal.unwrap_or_default())
}

impl Run {
    /// Starts the manager and the nodes, but for one that may join. Returns the number of nodes with that one.
    fn form(&mut self) -> usize {
        self.world.add("manager");
        let first = usize::from(self.world.setup.n) + usize::from(self.rng.once_in(2));
        let nodes: Vec<ProcId> = (0..=first).map(|_| self.world.add_node()).collect();
        self.weather.spares.extend(nodes.last());
        (0..=first).for_each(|at| self.start(ProcId(at)));
        self.settle(first);
        nodes.len()
    }

    fn heal(&mut self, nodes: usize) {
        self.world.climate = Climate::FAIR;
        self.world.blocked.clear();
        for proc in (0..=nodes).map(ProcId) {
            if !self.weather.spares.contains(&proc) {
                self.start(proc);
            }
        }
        self.settle(nodes - self.weather.spares.len());
    }

    fn settle(&mut self, nodes: usize) {
        let until_us = self.world.now_us + SETTLE_US;
        while !self.world.is_whole(nodes) {
            if self.world.now_us > until_us {
                return self.checks.blame("the cluster did not become whole".to_owned());
            }
            self.step(false);
        }
    }

    /// Waits until each copy has just the pages that it needs.
    fn await_pages(&mut self) {
        let until_us = self.world.now_us + SETTLE_US;
        while let Some(fault) = pages::fault(&self.world) {
            if self.world.now_us > until_us {
                return self.checks.blame(fault);
            }
            self.idle(SETTLE_US / 20);
        }
    }

    fn idle(&mut self, us: u64) {
        let until_us = self.world.now_us + us;
        while self.world.now_us < until_us {
            self.step(false);
        }
    }

    /// Repeats a command in fair weather until it is answered.
    fn demand(&mut self, client: usize, op: Op) {
        let (answered, until_us) = (self.checks.answered(), self.world.now_us + SETTLE_US);
        while self.checks.answered() == answered {
            if self.world.now_us > until_us {
                return self.checks.blame(format!("in fair weather, no answer to {op:?}"));
            }
            if !self.is_busy() {
                self.clients[client].planned.push_back(vec![op.clone()]);
            }
            self.step(false);
        }
    }

    fn is_busy(&self) -> bool {
        self.clients.iter().any(|client| client.sent.is_some() || !client.planned.is_empty())
    }

    fn start(&mut self, proc: ProcId) {
        let fresh = self.rng.any_u128();
        if self.world.procs[proc.0].is_up() {
            return;
        }
        if let Err(text) = self.world.start(proc, fresh) {
            return self.checks.blame(format!("{proc:?} cannot start: {text}"));
        }
        if proc != MANAGER {
            let runner = Runner::new(Options { id: ClientId(fresh), durability: Durability::Sync });
            self.ports.insert(proc, Port { life: self.world.procs[proc.0].life, runner, wake_us: 0 });
        }
    }

    fn step(&mut self, is_stormy: bool) {
        match self.world.step() {
            Some(Outside::Fault) if is_stormy => self.weather.strike(&mut self.world),
            Some(Outside::PowerLoss(proc)) if is_stormy => self.weather.interrupt(&mut self.world, proc),
            Some(Outside::Stall(proc, us)) if is_stormy => {
                let process = &mut self.world.procs[proc.0];
                process.paused_until = process.paused_until.max(self.world.now_us + us);
            }
            Some(Outside::Restart(proc)) => self.start(proc),
            Some(Outside::Reunite) => self.world.blocked.clear(),
            Some(_) | None => {}
        }
        self.ports.retain(|proc, port| self.world.procs[proc.0].life == port.life);
        (0..CLIENTS).for_each(|client| self.drive(client));
        loop {
            self.pass_replies();
            let is_due = |(&proc, port): (&ProcId, &Port)| {
                let (process, now_us) = (&self.world.procs[proc.0], self.world.now_us);
                let is_due = port.runner.is_due()
                    || port.runner.deadline().is_some_and(|at| process.at_us(at) <= now_us);
                (is_due && process.is_up() && process.paused_until <= now_us).then_some(proc)
            };
            let Some(proc) = self.ports.iter().find_map(is_due) else { return };
            self.advance(proc);
        }
    }

    /// Sends a client's next pipeline if it is time, or gives up one whose node has died.
    fn drive(&mut self, at: usize) {
        let (client, now_us) = (&mut self.clients[at], self.world.now_us);
        if let Some((_, sent_us, ops)) = client.sent.take_if(|sent| !self.ports.contains_key(&sent.0)) {
            ops.into_iter().for_each(|op| self.checks.note(at, op, (sent_us, now_us), Told::Unknown));
        }
        if client.sent.is_some() || now_us < client.next_us {
            return;
        }
        if client.planned.is_empty() && self.left > 0 {
            client.planned = self.workload.draw(at);
            self.left = self.left.saturating_sub(client.planned.iter().map(Vec::len).sum());
            if self.rng.once_in(4) {
                let pipelines = self.checks.streams.draw(&mut self.rng).into_iter();
                client.planned.extend(pipelines.map(|ops| ops.into_iter().map(Op::Stream).collect()));
            }
        }
        let choice = self.rng.index(self.ports.len());
        let Some((&proc, port)) = self.ports.iter_mut().nth(choice) else { return };
        let Some(ops) = client.planned.pop_front() else { return };
        self.world.note(|| format!("client {at} asks node{}: {ops:?}", proc.0));
        let job = Op::job_of(&ops, (self.rng.once_in(3), self.rng.once_in(3)), at, &mut client.watched);
        if let Job::Commands(database, _) = &job {
            client.database = database.clone();
        }
        port.runner.submit(Ticket { conn: ConnId(at as u64), number: 0 }, job);
        client.sent = Some((proc, now_us, ops.into()));
    }

    fn advance(&mut self, proc: ProcId) {
        let (process, now_us) = (&self.world.procs[proc.0], self.world.now_us);
        let (Some(port), Running::Node(node)) = (self.ports.get_mut(&proc), &process.running) else { return };
        let usual = Local::of(node, process.now(now_us));
        let request =
            port.runner.advance(&if self.replaces { Local { replaced_keys_min: 2, ..usual } } else { usual });
        if let Some(due_us) =
            port.runner.deadline().map(|at| process.at_us(at)).filter(|&at| at != port.wake_us)
        {
            port.wake_us = due_us;
            self.world.order(due_us.saturating_sub(now_us), Outside::Client(proc));
        }
        request.into_iter().for_each(|request| self.world.tell_node(proc, Input::Local(request)));
    }

    /// Gives the nodes' replies to their runners, and the runners' to the clients.
    fn pass_replies(&mut self) {
        for (proc, output) in std::mem::take(&mut self.world.local) {
            match (self.ports.get_mut(&proc), output) {
                (Some(port), Output::Reply { request, message: ClientReply::Data(reply), .. }) => {
                    port.runner.on_reply(request, &reply);
                }
                (Some(port), Output::Page { request, page }) => port.runner.on_page(request, page),
                (Some(port), Output::Flushed { request, outcome }) => {
                    port.runner.on_flushed(request, outcome);
                }
                _ => {}
            }
        }
        let done: Vec<Done> = self.ports.values_mut().flat_map(|port| port.runner.take_done()).collect();
        done.into_iter().for_each(|done| self.answer(done));
    }

    /// Gives a client the replies to its first commands, and sends the others again, as its session would.
    fn answer(&mut self, Done { ticket, outcome }: Done) {
        let (at, now_us) = (ticket.conn.0 as usize, self.world.now_us);
        let client = &mut self.clients[at];
        let Some((proc, sent_us, ops)) = &mut client.sent else {
            return self.checks.blame(format!("{ticket:?} is answered twice: {outcome:?}"));
        };
        let replies: Vec<Reply> = match outcome {
            Outcome::Reply(reply) => vec![reply],
            Outcome::Watched(watched) => {
                client.watched.extend(watched);
                vec![Reply::OK]
            }
            Outcome::Commands(mut commands, replies) => {
                let replies = replies.take_while(|_| commands.pop().is_some()).collect();
                if let Some(port) = self.ports.get_mut(proc).filter(|_| !commands.is_empty()) {
                    port.runner.submit(ticket, Job::Commands(client.database.clone(), commands));
                }
                replies
            }
        };
        for (reply, op) in replies.into_iter().zip(std::iter::from_fn(|| ops.pop_front())) {
            self.world.note(|| format!("client {at} is told of {op:?}: {reply:?}"));
            self.checks.note(at, op, (*sent_us, now_us), Told::of(reply));
        }
        if client.sent.take_if(|sent| sent.2.is_empty()).is_some() && client.planned.is_empty() {
            let pause_us = self.rng.below(200_000);
            client.next_us = now_us + pause_us;
            self.world.order(pause_us, Outside::Client(MANAGER));
        }
    }
}
