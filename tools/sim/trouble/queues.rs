//! Workers take jobs from lists and a sorted set with every kind of pop, on a cluster with one group or with several.
//!
//! ```text
//! calm, with orderly restarts --> audit --> faults --> heal --> audit
//! ```
//! Workers wait long for slow replies, or time out and connect again. Some use a connection only once.
//!
//! - Each acknowledged element is delivered or still queued, and no loan is left.
//! - Without a failure no element comes twice.
//! - A failure repeats no element that its worker has had for seconds.

use super::stage::{Stage, TUNING};
use crate::climate::Climate;
use crate::insist;
use crate::process::ProcId;
use crate::resp::{self, Told};
use crate::world::{Outage, Outside};
use gtstore_node::io::Input;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Durability, KeyspaceSettings};
use gtstore_protocol::types::ConnId;
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet};

const DATABASE: &str = "redis-0";
const WORKERS: usize = 5;
const STEP_MS: u64 = 5;
const SETTLE_MS: u64 = 120_000;
/// A returned element is back this many milliseconds after the cluster is whole again, at the latest.
const RETURNED_MS: u64 = 15_000;
/// A failure may repeat the elements that were delivered within this many milliseconds before it.
const REPEATED_MS: u64 = 2000;
/// What a worker sends, with the number of replies. The lists `a` and `b` may have different leaders.
const POPS: [(&str, usize); 9] = [
    ("BRPOP a b 1", 1),
    ("BLPOP b a 0.05", 1),
    ("LPOP a 2", 1),
    ("RPOP b;RPOP a;RPOP b", 3),
    ("LMPOP 2 b a LEFT", 1),
    ("MULTI;RPOP a;LPOP b;EXEC", 4),
    ("MULTI;LMPOP 2 a b RIGHT;ZPOPMAX z;EXEC", 4),
    ("BZPOPMIN z 1", 1),
    ("ZPOPMIN z 2", 1),
];

/// Runs the workers of one seed.
///
/// # Errors
/// The guarantee that was violated.
pub fn run_queues(seed: u64, planted: Planted) -> Result<(), String> {
    let mut stage = Stage::new(seed, 3 + (seed % 3) as usize, TUNING, planted)?;
    stage.create_with(DATABASE, KeyspaceSettings::strong(3, Durability::Sync))?;
    let (workers, pushes, delivered, closing) = Default::default();
    let mut run = Run { stage, workers, pushes, delivered, closing, first_fault_ms: u64::MAX };
    for _ in 0..2 {
        run.work(3000)?;
        run.restart_in_order()?;
    }
    run.audit()?;
    run.work(2 * REPEATED_MS)?;
    run.first_fault_ms = run.stage.now_ms();
    run.stage.world.climate =
        Climate { crash_per_mille: 0, clock_skew_ms: 5, ..Climate::draw(&mut run.stage.rng) };
    (0..3).try_for_each(|_| run.strike())?;
    run.audit()?;
    run.stage.finish()
}

struct Run {
    stage: Stage,
    workers: [Worker; WORKERS],
    /// The connection that has pushed each element.
    pushes: Vec<ConnId>,
    /// When each element has reached a worker.
    delivered: BTreeMap<usize, Vec<u64>>,
    /// The connections that their workers have closed, each with the time at which it is reset.
    closing: Vec<(u64, ConnId)>,
    first_fault_ms: u64,
}

#[derive(Clone, Copy, Default)]
struct Worker {
    conn: Option<ConnId>,
    /// How many replies the worker waits for.
    awaited: usize,
    /// Until when its replies stay in the network.
    delayed_until_ms: u64,
    /// When it gives up waiting, or when it has finished its job.
    until_ms: u64,
}

impl Run {
    fn pass(&mut self, ms: u64) -> Result<(), String> {
        self.stage.pass(ms);
        for order in std::mem::take(&mut self.stage.orders) {
            match order {
                Outside::Restart(proc) if !self.stage.world.procs[proc.0].is_up() => {
                    self.stage.start(proc)?;
                }
                _ => {}
            }
        }
        let now_ms = self.stage.now_ms();
        self.closing
            .extract_if(.., |it| it.0 <= now_ms)
            .for_each(|(_, conn)| self.stage.world.disconnect(conn));
        Ok(())
    }

    /// Lets the producers and the workers go on for a while.
    fn work(&mut self, ms: u64) -> Result<(), String> {
        for _ in 0..ms / STEP_MS {
            if self.stage.rng.once_in(10) {
                let element = self.pushes.len();
                let push = ["LPUSH a", "RPUSH b", "ZADD z 1"][self.stage.rng.index(3)];
                let conn = self.connect();
                self.stage.world.send_redis(conn, &format!("{push} e{element}"));
                self.pushes.push(conn);
            }
            for at in 0..WORKERS {
                self.hear(at);
                self.pop(at);
            }
            self.pass(STEP_MS)?;
        }
        Ok(())
    }

    fn connect(&mut self) -> ConnId {
        let nodes = self.stage.world.nodes_with(DATABASE);
        let proc = self.stage.rng.pick(&nodes).copied().unwrap_or(self.stage.nodes[0]);
        self.stage.world.connect_redis(proc)
    }

    /// Takes a worker's replies, and ends its connection if that is broken or the worker gives up.
    fn hear(&mut self, at: usize) {
        let (now_ms, Stage { world, rng, .. }, worker) =
            (self.stage.now_ms(), &mut self.stage, &mut self.workers[at]);
        let Some(conn) = worker.conn.filter(|_| worker.awaited > 0) else { return };
        let is_out = world.node_of(conn).is_some_and(|proc| world.outage_of(proc).is_some());
        world.delay_replies(conn, is_out || now_ms < worker.delayed_until_ms);
        for reply in world.take_replies(conn) {
            elements(&reply).into_iter().for_each(|it| self.delivered.entry(it).or_default().push(now_ms));
            worker.awaited -= 1;
        }
        if worker.awaited == 0 {
            worker.until_ms = now_ms + if rng.once_in(20) { rng.range(500, 2500) } else { rng.below(100) };
        }
        let gives_up = worker.awaited > 0 && (now_ms >= worker.until_ms || !world.is_connected(conn));
        if gives_up || (worker.awaited == 0 && rng.once_in(8)) {
            // Whatever the node writes from now on is answered with a reset.
            world.delay_replies(conn, true);
            world.end_input(conn);
            self.closing.push((now_ms + if is_out { 5000 } else { rng.range(10, 100) }, conn));
            (worker.conn, worker.awaited) = (None, 0);
        }
    }

    /// Sends a worker's next pop, if it is idle.
    fn pop(&mut self, at: usize) {
        let (now_ms, worker) = (self.stage.now_ms(), self.workers[at]);
        if worker.awaited > 0 || now_ms < worker.until_ms {
            return;
        }
        let conn =
            worker.conn.filter(|&conn| self.stage.world.is_connected(conn)).unwrap_or_else(|| self.connect());
        let Stage { world, rng, .. } = &mut self.stage;
        let (pop, awaited) = POPS[rng.index(POPS.len())];
        let delay_ms = if rng.once_in(10) { [20, 400, 12_000][rng.index(3)] } else { 0 };
        let timeout_ms = [10, 300, 1500, 20_000][rng.index(4)];
        world.delay_replies(conn, delay_ms > 0);
        world.send_redis(conn, pop);
        self.workers[at] = Worker {
            conn: Some(conn),
            awaited,
            delayed_until_ms: now_ms + delay_ms,
            until_ms: now_ms + timeout_ms,
        };
    }

    fn any_node(&mut self) -> ProcId {
        self.stage.nodes[self.stage.rng.index(self.stage.nodes.len())]
    }

    /// Stops a node as for an upgrade, and starts it again.
    fn restart_in_order(&mut self) -> Result<(), String> {
        let (proc, until_ms) = (self.any_node(), self.stage.now_ms() + SETTLE_MS);
        let life = self.stage.world.procs[proc.0].life;
        self.stage.world.tell_node(proc, Input::Stop);
        while self.stage.world.procs[proc.0].life == life
            || !self.stage.world.is_whole(self.stage.nodes.len())
        {
            insist(self.stage.now_ms() < until_ms, || "a node does not come back from its stop".to_owned())?;
            self.work(100)?;
            if !self.stage.world.procs[proc.0].is_up() {
                self.stage.start(proc)?;
            }
        }
        Ok(())
    }

    /// Injects a fault, and lets the workers go on while it lasts and for a moment afterwards.
    fn strike(&mut self) -> Result<(), String> {
        let (proc, ms) = (self.any_node(), [300, 2000, 5000, 12_000][self.stage.rng.index(4)]);
        let (since_us, until_us) = (self.stage.world.now_us, self.stage.world.now_us + ms * 1000);
        match self.stage.rng.below(6) {
            0 => drop(self.stage.join()?),
            kind @ (1 | 2) => {
                let late_us = until_us + self.stage.rng.below(1_000_000);
                self.stage.world.begin_outage(Outage {
                    proc,
                    since_us,
                    until_us,
                    late_us,
                    is_stall: kind == 1,
                });
            }
            3 => self
                .stage
                .nodes
                .iter()
                .filter(|&&it| it != proc)
                .for_each(|&it| self.stage.world.part(proc, it)),
            _ => self.stage.world.crash(proc, self.stage.rng.once_in(2)),
        }
        self.work(ms)?;
        self.stage.world.blocked.clear();
        if !self.stage.world.procs[proc.0].is_up() {
            self.stage.start(proc)?;
        }
        self.work(2000)
    }

    /// Ends all faults, lets the workers finish, and checks where each element is.
    fn audit(&mut self) -> Result<(), String> {
        self.stage.world.climate = Climate::FAIR;
        let until_ms = self.stage.now_ms() + SETTLE_MS;
        while self.workers.iter().any(|it| it.awaited > 0)
            || !self.stage.world.is_whole(self.stage.nodes.len())
        {
            insist(self.stage.now_ms() < until_ms, || "the cluster does not become whole".to_owned())?;
            (0..WORKERS).for_each(|at| self.hear(at));
            self.pass(10 * STEP_MS)?;
        }
        (0..RETURNED_MS / 100).try_for_each(|_| self.pass(100))?;
        let reader = self.connect();
        self.stage.world.send_redis(reader, "MULTI;LRANGE a 0 -1;LRANGE b 0 -1;ZRANGE z 0 -1;EXEC");
        self.pass(5000)?;
        let Some(read @ Reply::Array(_)) = self.stage.world.take_replies(reader).pop() else {
            return Err("the queues cannot be read".to_owned());
        };
        let queued = elements(&read);
        for (element, &conn) in self.pushes.iter().enumerate() {
            let times = self.delivered.get(&element).map_or(&[][..], Vec::as_slice);
            let count = times.len() + queued.iter().filter(|&&it| it == element).count();
            let told = self.stage.world.replies(conn).next().cloned().map(Told::of);
            insist(count > 0 || !matches!(told, Some(Told::Reply(Reply::Integer(_)))), || {
                format!("element {element} was acknowledged, and is neither delivered nor queued")
            })?;
            let first_ms = times.first().map_or(self.stage.now_ms(), |ms| ms + REPEATED_MS);
            insist(count <= 1 || first_ms >= self.first_fault_ms, || {
                format!(
                    "element {element} comes {count} times without a failure; it was delivered at {times:?} ms"
                )
            })?;
        }
        let nodes = self.stage.world.nodes();
        let left = BTreeSet::from_iter(
            nodes.flat_map(|(_, node)| node.loans(None).filter_map(|it| node.loan_ballot(it))),
        );
        insist(left.is_empty(), || format!("{} loans are left", left.len()))
    }
}

/// The numbers of the elements in a reply.
fn elements(reply: &Reply) -> Vec<usize> {
    match resp::text(reply) {
        Some(text) => text.strip_prefix('e').and_then(|number| number.parse().ok()).into_iter().collect(),
        None => resp::items(reply).iter().flat_map(elements).collect(),
    }
}
