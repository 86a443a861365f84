//! Workers take jobs from lists and a sorted set with every kind of pop, on a cluster with one group or with several.
//!
//! ```text
//! calm, with a move of the master and orderly restarts --> audit --> three times: a fault, and calm --> audit
//! ```
//! Workers wait long for slow replies, or time out and connect again. Some use a connection only once, some stop
//! reading, and some are killed. One of them takes the token of a mutex, and gives it back.
//!
//! - Each acknowledged element is delivered or still queued, and no loan is left.
//! - An element comes again only if a fault has lasted into the time between its pop and [its end](Taken::final_ms).
//! - The mutex keeps its token. It gains one only by such a fault, or by a push that its holder has repeated.

use super::stage::{Stage, TUNING};
use crate::climate::Climate;
use crate::insist;
use crate::process::ProcId;
use crate::resp::{self, Told};
use crate::world::{Outage, Outside, peer_of};
use gtstore_node::io::Input;
use gtstore_protocol::client::{Call, Target};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Durability, Edit, KeyspaceSettings, Placement};
use gtstore_protocol::types::{ConnId, KeyspaceId, NodeId, SectorId};
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

const DATABASE: &str = "redis-0";
/// The first worker uses the mutex, and the others take jobs.
const WORKERS: usize = 6;
/// The number of the element that is the mutex's token.
const TOKEN: usize = 0;
const STEP_MS: u64 = 5;
const SETTLE_MS: u64 = 120_000;
/// A returned element is back this many milliseconds after the cluster is whole again, at the latest.
const RETURNED_MS: u64 = 15_000;
/// A pop is final this many milliseconds after its reply has arrived.
const FINAL_MS: u64 = 300;
/// The same for a blocking command on several keys, whose loan is held.
const HELD_FINAL_MS: u64 = 2000;
/// What a worker sends, with the number of replies. The lists `a` and `b` may have different leaders.
const POPS: [(&str, usize); 13] = [
    ("BLMOVE a taken LEFT RIGHT 1", 1),
    ("RPOPLPUSH b taken", 1),
    ("BRPOP b 1", 1),
    ("LPOP a;LPOP a;LPOP b;LPOP b;ZPOPMIN z;LPOP a", 6),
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
    let is_spread = seed.is_multiple_of(2);
    if is_spread {
        stage.edit(DATABASE, &Edit::Place(Placement::Spread))?;
    }
    let (workers, pushes, delivered, closing, faults) = Default::default();
    let mut run = Run { stage, workers, pushes, delivered, closing, faults, repeated_pushes: 0 };
    run.push("RPUSH mutex");
    run.work(1000)?;
    if !is_spread {
        run.move_master()?;
    }
    for _ in 0..2 {
        run.work(2000)?;
        run.restart_in_order()?;
    }
    run.audit()?;
    (0..3).try_for_each(|_| run.strike())?;
    run.audit()?;
    run.stage.finish()
}

struct Run {
    stage: Stage,
    workers: [Worker; WORKERS],
    /// The connection that has pushed each element.
    pushes: Vec<ConnId>,
    /// Each time that an element has reached a worker.
    delivered: BTreeMap<usize, Vec<Taken>>,
    /// The connections that their workers have closed, each with the time at which it is reset.
    closing: Vec<(u64, ConnId)>,
    /// From when each fault has lasted until the cluster had recovered, in milliseconds.
    faults: Vec<Range<u64>>,
    /// How often the token was pushed again, because the outcome of a push was unknown.
    repeated_pushes: usize,
}

/// One delivery of an element.
#[derive(Clone, Copy, Debug)]
struct Taken {
    asked_ms: u64,
    /// From this time on the pop must be final: its reply has long arrived, or a later command has been answered.
    final_ms: u64,
}

#[derive(Clone, Default)]
struct Worker {
    conn: Option<ConnId>,
    /// The worker's last request, and when it was sent.
    request: (String, u64),
    /// How many replies the worker waits for.
    awaited: usize,
    /// Until when its replies stay in the network.
    delayed_until_ms: u64,
    /// When it gives up waiting, or when it has finished its job.
    until_ms: u64,
    /// The elements of the last request on its connection, and those of the one before.
    got: Vec<usize>,
    got_before: Vec<usize>,
    /// How often it has tried to give the token back; `None` if it has none.
    token_pushes: Option<usize>,
}

impl Taken {
    fn is_near(&self, fault: &Range<u64>) -> bool {
        fault.start < self.final_ms && self.asked_ms < fault.end
    }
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
                let push = ["LPUSH a", "RPUSH b", "ZADD z 1"][self.stage.rng.index(3)];
                self.push(push);
            }
            if self.stage.rng.once_in(200) {
                self.kill_worker();
            }
            for at in 0..WORKERS {
                self.hear(at);
                self.ask(at);
            }
            self.pass(STEP_MS)?;
        }
        Ok(())
    }

    fn push(&mut self, command: &str) {
        let conn = self.connect();
        self.stage.world.send_redis(conn, &format!("{command} e{}", self.pushes.len()));
        self.pushes.push(conn);
    }

    fn kill_worker(&mut self) {
        let (conn, world) = (self.workers[self.stage.rng.index(WORKERS)].conn, &mut self.stage.world);
        if let Some((conn, proc)) = conn.and_then(|conn| Some((conn, world.node_of(conn)?))) {
            let operator = world.connect_redis(proc);
            world.send_redis(operator, &format!("CLIENT KILL ADDR {}", peer_of(conn)));
        }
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
        if now_ms >= worker.delayed_until_ms {
            world.set_backed_up(conn, false);
        }
        let (request, asked_ms) = (&worker.request.0[..], worker.request.1);
        let is_held = ["BRPOP a b", "BLPOP b a", "BLMOVE"].iter().any(|it| request.starts_with(it));
        let taken = Taken { asked_ms, final_ms: now_ms + if is_held { HELD_FINAL_MS } else { FINAL_MS } };
        for reply in world.take_replies(conn) {
            for element in worker.got_before.drain(..).filter(|_| !matches!(reply, Reply::Error(_))) {
                let last = self.delivered.get_mut(&element).and_then(|all| all.last_mut());
                last.into_iter().for_each(|it| it.final_ms = it.final_ms.min(now_ms));
            }
            for element in elements(&reply) {
                self.delivered.entry(element).or_default().push(taken);
                worker.got.push(element);
            }
            if at == 0 && matches!(reply, Reply::Integer(_) | Reply::Array(_)) {
                worker.token_pushes = matches!(reply, Reply::Array(_)).then_some(0);
            }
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

    /// Sends a worker's next request, if it is idle.
    fn ask(&mut self, at: usize) {
        let now_ms = self.stage.now_ms();
        if self.workers[at].awaited > 0 || now_ms < self.workers[at].until_ms {
            return;
        }
        let kept = self.workers[at].conn.filter(|&conn| self.stage.world.is_connected(conn));
        let conn = kept.unwrap_or_else(|| self.connect());
        let (Stage { world, rng, .. }, worker) = (&mut self.stage, &mut self.workers[at]);
        let got = std::mem::take(&mut worker.got);
        let (request, awaited) = match (&mut worker.token_pushes, &got[..]) {
            (Some(pushes), _) => {
                self.repeated_pushes += usize::from(*pushes > 0);
                *pushes += 1;
                (format!("RPUSH mutex e{TOKEN}"), 1)
            }
            (None, _) if at == 0 => ("BLPOP mutex 0.05".to_owned(), 1),
            (None, [element]) if worker.request.0.contains("taken") => {
                (format!("LREM taken 1 e{element}"), 1)
            }
            (None, [_, ..]) if rng.once_in(3) => (["PING", "INCR done"][rng.index(2)].to_owned(), 1),
            (None, _) => {
                let (pop, awaited) = POPS[rng.index(POPS.len())];
                (pop.to_owned(), awaited)
            }
        };
        let delay_ms =
            if rng.once_in(if at == 0 { 50 } else { 10 }) { [20, 400, 12_000][rng.index(3)] } else { 0 };
        let timeout_ms =
            if worker.token_pushes.is_some() { 20_000 } else { [10, 300, 1500, 20_000][rng.index(4)] };
        world.delay_replies(conn, delay_ms > 0);
        world.set_backed_up(conn, delay_ms > 0 && rng.once_in(2));
        world.send_redis(conn, &request);
        (worker.conn, worker.request, worker.awaited) = (Some(conn), (request, now_ms), awaited);
        (worker.delayed_until_ms, worker.until_ms) = (now_ms + delay_ms, now_ms + timeout_ms);
        worker.got_before = if kept.is_some() { got } else { Vec::new() };
    }

    /// Has another owner lead the database, as SENTINEL FAILOVER does.
    fn move_master(&mut self) -> Result<(), String> {
        let (id, next) = self.other_owner().ok_or("the database has no second owner")?;
        self.stage.call_manager(Call::Ask { to: Target::Manager, request: Edit::Lead(next).request(id) });
        self.work(3000)?;
        let is_moved =
            self.stage.world.nodes().all(|(_, node)| node.leader_of((id, SectorId(0))) == Some(next));
        insist(is_moved, || "the master is not moved".to_owned())
    }

    /// The database, and one of its owners that does not lead it.
    fn other_owner(&self) -> Option<(KeyspaceId, NodeId)> {
        let (_, node) = self.stage.world.nodes().next()?;
        let shard = (node.table()?.keyspace(DATABASE)?.0, SectorId(0));
        Some((shard.0, node.table()?.holders_of(shard).find(|&it| Some(it) != node.leader_of(shard))?))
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

    /// Lets the workers go on in a calm cluster, and then through a fault, until the cluster has recovered.
    fn strike(&mut self) -> Result<(), String> {
        self.work(2 * HELD_FINAL_MS)?;
        let (proc, ms) = (self.any_node(), [300, 2000, 5000, 12_000][self.stage.rng.index(4)]);
        let (since_us, until_us) = (self.stage.world.now_us, self.stage.world.now_us + ms * 1000);
        match self.stage.rng.below(6) {
            // A node that joins is no fault.
            0 => return self.stage.join().and_then(|_| self.work(ms)),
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
        self.stage.world.climate =
            Climate { crash_per_mille: 0, clock_skew_ms: 5, ..Climate::draw(&mut self.stage.rng) };
        self.work(ms)?;
        self.stage.world.climate = Climate::FAIR;
        self.stage.world.blocked.clear();
        if !self.stage.world.procs[proc.0].is_up() {
            self.stage.start(proc)?;
        }
        let until_ms = self.stage.now_ms() + SETTLE_MS;
        while !self.stage.world.is_whole(self.stage.nodes.len()) {
            insist(self.stage.now_ms() < until_ms, || "the cluster does not recover".to_owned())?;
            self.work(100)?;
        }
        self.work(2000)?;
        self.faults.push(since_us / 1000..self.stage.now_ms());
        Ok(())
    }

    /// Lets the workers finish, and checks where each element is.
    fn audit(&mut self) -> Result<(), String> {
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
        self.stage
            .world
            .send_redis(reader, "MULTI;LRANGE a 0 -1;LRANGE b 0 -1;ZRANGE z 0 -1;LRANGE mutex 0 -1;EXEC");
        self.pass(5000)?;
        let Some(read @ Reply::Array(_)) = self.stage.world.take_replies(reader).pop() else {
            return Err("the queues cannot be read".to_owned());
        };
        let queued = elements(&read);
        let count_queued = |element| queued.iter().filter(|&&it| it == element).count();
        self.audit_mutex(count_queued(TOKEN))?;
        for (element, &conn) in self.pushes.iter().enumerate().filter(|it| it.0 != TOKEN) {
            let taken = self.delivered.get(&element).map_or(&[][..], Vec::as_slice);
            let (count, faults) = (taken.len() + count_queued(element), &self.faults);
            let told = self.stage.world.replies(conn).next().cloned().map(Told::of);
            insist(count > 0 || !matches!(told, Some(Told::Reply(Reply::Integer(_)))), || {
                format!("element {element} was acknowledged, and is neither delivered nor queued")
            })?;
            let excused = taken.iter().filter(|it| faults.iter().any(|fault| it.is_near(fault))).count();
            insist(count <= 1 + excused, || {
                format!(
                    "element {element} comes {count} times without a failure: {taken:?}, with faults at {faults:?}"
                )
            })?;
        }
        let nodes = self.stage.world.nodes();
        let left = BTreeSet::from_iter(
            nodes.flat_map(|(_, node)| node.loans(None).filter_map(|it| node.loan_ballot(it))),
        );
        insist(left.is_empty(), || format!("{} loans are left", left.len()))
    }

    fn audit_mutex(&self, queued: usize) -> Result<(), String> {
        let (holder, taken) = (&self.workers[0], self.delivered.get(&TOKEN).map_or(&[][..], Vec::as_slice));
        let tokens = queued + usize::from(holder.token_pushes.is_some());
        let near = self.faults.iter().filter(|fault| taken.iter().any(|it| it.is_near(fault))).count();
        let repeated = self.repeated_pushes + usize::from(holder.token_pushes > Some(0));
        insist((1..=1 + near + repeated).contains(&tokens), || {
            format!("the mutex has {tokens} tokens, after {near} faults and {repeated} repeated pushes")
        })
    }
}

/// The numbers of the elements in a reply.
fn elements(reply: &Reply) -> Vec<usize> {
    match resp::text(reply) {
        Some(text) => text.strip_prefix('e').and_then(|number| number.parse().ok()).into_iter().collect(),
        None => resp::items(reply).iter().flat_map(elements).collect(),
    }
}
