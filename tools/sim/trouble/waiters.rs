//! Blocked Redis clients on all nodes of a cluster with one group or with several.
//!
//! - Without faults, each way of filling a key serves its waiters soon and in the order of their arrival. A later pop
//!   gets nothing before them, and neither does a client that has left.
//! - An entry of a stream reaches all its blocked readers just as soon, and one consumer of each group.
//! - A stalled node holds up the waiters of other nodes only for a moment.
//! - Under faults no element is delivered twice, or lost for a client that stays connected. Afterwards no client still
//!   waits while its list has an element.

use super::stage::{KEYSPACE, Stage, TUNING};
use crate::climate::Climate;
use crate::insist;
use crate::process::ProcId;
use crate::resp::{self, Told};
use crate::world::Outside;
use gtstore_node::limits::WAITER_TURN_MS;
use gtstore_ports::limits::REDIS_POLL_MS;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Edit, LostPops};
use gtstore_protocol::types::ConnId;
use gtstore_values::reply::Reply;
use std::collections::BTreeSet;

/// The steps in which time passes while a reply is awaited, in microseconds.
const STEP_US: u64 = 200;
/// The time between two waiters' arrivals without faults, in milliseconds. It is several round trips.
const GAP_MS: u64 = 20;
/// How long serving all waiters of a key may take without faults, in milliseconds. It is too short for polling to serve
/// them.
const SERVED_MS: u64 = REDIS_POLL_MS / 2;
const WAITERS: usize = 4;
const SETTLE_MS: u64 = 120_000;

/// Runs the blocked clients of one seed.
///
/// # Errors
/// The guarantee that was violated.
pub fn run_waiters(seed: u64, planted: Planted) -> Result<(), String> {
    let mut stage = Stage::new(seed, 3 + (seed % 3) as usize, TUNING, planted)?;
    // A returned pop could pass for one that has run twice. The scenario `queues` checks the returns.
    stage.edit(KEYSPACE, &Edit::LostPops(LostPops::Drop))?;
    let mut run = Run { stage, conns: Vec::new(), keys: 0 };
    run.idle(GAP_MS)?;
    (0..6).try_for_each(|_| run.serve_in_order())?;
    run.read_stream()?;
    run.consume()?;
    run.stall()?;
    run.storm()?;
    run.serve_in_order()?;
    run.check_errors()?;
    run.stage.finish()
}

struct Run {
    stage: Stage,
    /// Every connection so far. Each sends one pipeline.
    conns: Vec<ConnId>,
    /// How many keys have been used so far.
    keys: u64,
}

impl Run {
    fn step(&mut self, us: u64) -> Result<(), String> {
        self.stage.pass_us(us);
        for order in std::mem::take(&mut self.stage.orders) {
            match order {
                Outside::Restart(proc) if !self.stage.world.procs[proc.0].is_up() => {
                    self.stage.start(proc)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn idle(&mut self, ms: u64) -> Result<(), String> {
        self.step(ms * 1000)
    }

    /// Waits until each of these connections has a reply, or the time is over.
    fn await_replies(&mut self, conns: &[ConnId], ms: u64) -> Result<(), String> {
        let until_ms = self.stage.now_ms() + ms;
        while self.stage.now_ms() < until_ms && conns.iter().any(|&conn| self.heard(conn).is_empty()) {
            self.step(STEP_US)?;
        }
        Ok(())
    }

    fn any_node(&mut self) -> ProcId {
        self.stage.nodes[self.stage.rng.index(self.stage.nodes.len())]
    }

    /// Sends commands through any node that has the keyspace.
    fn send(&mut self, lines: &str) -> ConnId {
        let nodes = self.stage.world.nodes_with(KEYSPACE);
        let proc = self.stage.rng.pick(&nodes).copied().unwrap_or(self.stage.nodes[0]);
        self.send_at(proc, lines)
    }

    /// Opens a connection to a node, and sends it commands in the strong keyspace.
    fn send_at(&mut self, proc: ProcId, lines: &str) -> ConnId {
        let conn = self.stage.world.connect_redis(proc);
        self.stage.world.send_redis(conn, &format!("SELECT {KEYSPACE};{lines}"));
        self.conns.push(conn);
        conn
    }

    /// The replies received on a connection, except the first, which answers its SELECT.
    fn heard(&self, conn: ConnId) -> Vec<Reply> {
        self.stage.world.replies(conn).skip(1).cloned().collect()
    }

    /// Checks that no command has got an error that no fault explains.
    fn check_errors(&self) -> Result<(), String> {
        let mut replies = self.conns.iter().flat_map(|&conn| self.stage.world.replies(conn));
        let wrong = replies.find(|&reply| matches!(Told::of(reply.clone()), Told::Reply(Reply::Error(_))));
        wrong.map_or(Ok(()), |reply| Err(format!("a client was told {reply:?}")))
    }

    fn fresh_key(&mut self) -> String {
        self.keys += 1;
        format!("key{}-{}", self.keys, self.stage.rng.below(1000))
    }

    /// Draws a blocking pop from the list `key`, without its timeout argument. Some commands also name `other`, which
    /// may have another leader.
    fn list_pop(&mut self, key: &str, other: &str) -> String {
        match self.stage.rng.below(4) {
            0 => format!("BLPOP {other} {key}"),
            1 => format!("BLMOVE {key} {other}-done LEFT RIGHT"),
            _ => format!("BLPOP {key}"),
        }
    }

    fn serve_in_order(&mut self) -> Result<(), String> {
        let (key, other, spare) = (self.fresh_key(), self.fresh_key(), self.fresh_key());
        let count = 1 + self.stage.rng.index(WAITERS);
        let all = |word: fn(usize) -> String| (0..count).map(word).collect::<String>();
        let (elements, way) = (all(|at| format!(" e{at}")), self.stage.rng.below(4));
        let fill = match way {
            0 => format!("ZADD {key}{}", all(|at| format!(" {at} e{at}"))),
            1 => format!("MULTI;RPUSH {key}{elements};SET {spare} v;EXEC"),
            2 => format!("RPUSH {spare}{elements};RENAME {spare} {key}"),
            _ => format!("RPUSH {key}{elements}"),
        };
        let pop =
            |run: &mut Self| if way == 0 { format!("BZPOPMIN {key}") } else { run.list_pop(&key, &other) };
        let mut waiters = Vec::new();
        for _ in 0..=WAITERS {
            let line = pop(self) + " 0";
            waiters.push(self.send(&line));
            self.idle(GAP_MS)?;
        }
        let gone = waiters.remove(self.stage.rng.index(WAITERS));
        self.stage.world.disconnect(gone);
        self.idle(GAP_MS)?;
        let lines = format!("{fill};{} 0", pop(self));
        let latest = self.send(&lines);
        self.await_replies(&waiters[..count], SERVED_MS)?;
        self.idle(GAP_MS)?;
        waiters.push(latest);
        let heard: Vec<_> = waiters.iter().map(|&conn| self.heard(conn)).collect();
        let mut got: Vec<_> = heard.iter().map(|heard| taken(heard).first().copied()).collect();
        // With more than three nodes, a command's keys can have different leaders. Pops that are woken together then
        // race, so their order is not checked.
        if self.stage.nodes.len() > 3 {
            got[..count].sort_unstable();
        }
        insist(got.into_iter().enumerate().all(|(at, got)| got == (at < count).then_some(at)), || {
            format!("after {lines}, the waiters that stayed and the sender have {heard:?}")
        })?;
        waiters.into_iter().for_each(|conn| self.stage.world.disconnect(conn));
        Ok(())
    }

    fn read_stream(&mut self) -> Result<(), String> {
        let (key, other) = (self.fresh_key(), self.fresh_key());
        self.send(&format!("XGROUP CREATE {key} g $ MKSTREAM"));
        self.idle(5 * GAP_MS)?;
        let readers = [
            format!("XREAD BLOCK 0 STREAMS {key} $"),
            format!("XREAD BLOCK 0 STREAMS {other} {key} $ $"),
            format!("XREADGROUP GROUP g ann BLOCK 0 STREAMS {key} >"),
        ];
        let readers = readers.map(|line| self.send(&line));
        self.idle(5 * GAP_MS)?;
        self.send(&format!("XADD {key} * f e0"));
        self.await_replies(&readers, SERVED_MS)?;
        let heard = readers.map(|conn| self.heard(conn));
        insist(heard.iter().all(|heard| taken(heard) == [0]), || {
            format!("the readers of a stream have {heard:?}")
        })
    }

    /// Adds entries in bursts, for consumers that take one each and of which one leaves.
    fn consume(&mut self) -> Result<(), String> {
        let (key, other) = (self.fresh_key(), self.fresh_key());
        self.send(&format!("XGROUP CREATE {key} g $ MKSTREAM;XGROUP CREATE {other} g $ MKSTREAM"));
        self.idle(5 * GAP_MS)?;
        let mut consumers = Vec::new();
        for name in 0..=2 * WAITERS {
            let streams =
                if self.stage.rng.once_in(3) { format!("{other} {key} > >") } else { format!("{key} >") };
            consumers
                .push(self.send(&format!("XREADGROUP GROUP g c{name} COUNT 1 BLOCK 0 STREAMS {streams}")));
            self.idle(5 * GAP_MS)?;
        }
        let gone = consumers.remove(self.stage.rng.index(WAITERS));
        self.stage.world.disconnect(gone);
        self.idle(GAP_MS)?;
        let mut added = 0;
        while added < consumers.len() {
            let end = consumers.len().min(added + 1 + self.stage.rng.index(3));
            let adds = Vec::from_iter((added..end).map(|at| format!("XADD {key} * f e{at}")));
            self.send(&adds.join(";"));
            let (until_ms, mut got) = (self.stage.now_ms() + SERVED_MS, Vec::new());
            while got.len() < end && self.stage.now_ms() < until_ms {
                self.step(STEP_US)?;
                got = consumers.iter().flat_map(|&conn| taken(&self.heard(conn))).collect();
            }
            got.sort_unstable();
            insist(got.iter().copied().eq(0..end), || {
                format!("of {end} entries, the consumers of a group have {got:?}")
            })?;
            added = end;
        }
        Ok(())
    }

    fn stall(&mut self) -> Result<(), String> {
        let key = self.fresh_key();
        let owners = self.stage.owners(&key);
        let [first, second] = [2, 1].map(|at| self.stage.nodes[owners[at]]);
        let stalled = self.send_at(first, &format!("BLPOP {key} 0"));
        self.idle(GAP_MS)?;
        let next = self.send_at(second, &format!("BLPOP {key} 0"));
        self.idle(GAP_MS)?;
        self.stage.pause(owners[2], 2 * REDIS_POLL_MS);
        self.send_at(second, &format!("RPUSH {key} e0"));
        self.await_replies(&[next], 3 * WAITER_TURN_MS)?;
        insist(taken(&self.heard(next)) == [0], || "a stalled node holds up a waiter of another".to_owned())?;
        self.idle(3 * REDIS_POLL_MS)?;
        let is_let_go = !self.stage.world.is_connected(stalled) && self.heard(stalled).is_empty();
        insist(is_let_go, || "a node keeps a waiter from before its stall".to_owned())?;
        let again = self.send_at(first, &format!("BLPOP {key} 0"));
        self.idle(GAP_MS)?;
        self.send_at(second, &format!("RPUSH {key} e1"));
        self.await_replies(&[again], SERVED_MS)?;
        insist(taken(&self.heard(again)) == [1], || "a node is not woken after its stall".to_owned())
    }

    fn storm(&mut self) -> Result<(), String> {
        let (key, other, mut pops, mut pushes) = (self.fresh_key(), self.fresh_key(), Vec::new(), Vec::new());
        let storm = Climate::draw(&mut self.stage.rng);
        self.stage.world.climate = Climate { crash_per_mille: 0, clock_skew_ms: 5, ..storm };
        for _ in 0..3 {
            for _ in 0..10 {
                let line = self.list_pop(&key, &other) + [" 0", " 0", " 0.05", " 2"][self.stage.rng.index(4)];
                pops.push(self.send(&line));
                if !self.stage.rng.once_in(3) {
                    pushes.push(self.send(&format!("RPUSH {key} e{}", pushes.len())));
                }
                let ms = self.stage.rng.below(100);
                self.idle(ms)?;
            }
            self.strike()?;
        }
        self.calm()?;
        let rest = self.send(&format!("LRANGE {key} 0 -1"));
        self.await_replies(&[rest], SETTLE_MS)?;
        let heard = self.heard(rest);
        insist(matches!(heard[..], [Reply::Array(_)]), || format!("the list is read as {heard:?}"))?;
        let left = taken(&heard).len();
        let found: Vec<usize> =
            pops.iter().chain([&rest]).flat_map(|&conn| taken(&self.heard(conn))).collect();
        insist(BTreeSet::from_iter(&found).len() == found.len(), || {
            format!("some are given twice: {found:?}")
        })?;
        let is_silent = |&&conn: &&ConnId| self.heard(conn).is_empty();
        let waiting =
            pops.iter().filter(is_silent).filter(|&&conn| self.stage.world.is_connected(conn)).count();
        insist(waiting == 0 || left == 0, || format!("{waiting} clients wait beside {left} elements"))?;
        let unknown = pops
            .iter()
            .flat_map(|&conn| self.heard(conn))
            .map(Told::of)
            .filter(|told| *told == Told::Unknown)
            .count();
        let excused = unknown + pops.iter().filter(is_silent).count() - waiting;
        let is_lost = |&(at, &conn): &(usize, &ConnId)| {
            matches!(self.heard(conn)[..], [Reply::Integer(_)]) && !found.contains(&at)
        };
        let lost = pushes.iter().enumerate().filter(is_lost).count();
        insist(lost <= excused, || {
            format!("{lost} elements are lost, and {excused} pops have no known outcome")
        })
    }

    /// Injects a fault. Unless it is a crash, it is still in effect during the next commands.
    fn strike(&mut self) -> Result<(), String> {
        self.stage.world.blocked.clear();
        let (at, ms) = (self.stage.rng.index(self.stage.nodes.len()), self.stage.rng.range(50, 1500));
        let proc = self.stage.nodes[at];
        match self.stage.rng.below(4) {
            0 => drop(self.stage.join()?),
            1 => self.stage.pause(at, ms),
            2 => {
                let other = self.any_node();
                self.stage.world.part(proc, other);
            }
            _ => {
                self.stage.world.crash(proc, false);
                self.idle(ms)?;
                self.stage.start(proc)?;
            }
        }
        self.idle(GAP_MS)
    }

    /// Ends all faults, waits for the cluster to recover, and then gives the blocked clients ten polling intervals.
    fn calm(&mut self) -> Result<(), String> {
        self.stage.world.climate = Climate::FAIR;
        self.stage.world.blocked.clear();
        let until_ms = self.stage.now_ms() + SETTLE_MS;
        while !self.stage.world.is_whole(self.stage.nodes.len()) {
            insist(self.stage.now_ms() < until_ms, || "the cluster does not become whole".to_owned())?;
            self.idle(100)?;
        }
        self.idle(10 * REDIS_POLL_MS)
    }
}

/// The numbers of the elements in some replies.
fn taken(heard: &[Reply]) -> Vec<usize> {
    let numbers = |reply: &Reply| match resp::text(reply) {
        Some(text) => {
            text.strip_prefix('e').and_then(|number| number.parse::<usize>().ok()).into_iter().collect()
        }
        None => taken(resp::items(reply)),
    };
    heard.iter().flat_map(numbers).collect()
}
