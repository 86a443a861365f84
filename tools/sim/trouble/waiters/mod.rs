//! Blocked Redis clients on all nodes of a cluster with one group or with several.
//!
//! - In a calm, each way of filling a key serves its waiters soon and in the order of their arrival. A later pop gets
//!   nothing before them, and neither does a client that has left.
//! - An entry of a stream reaches all its readers as soon.
//! - A stalled node holds up the waiters of other nodes only for a moment.
//! - In a storm no element is given twice, or lost with a client that stays. After it nobody waits beside an element.

mod ports;

use super::stage::{Stage, TUNING};
use crate::climate::Climate;
use crate::insist;
use crate::process::ProcId;
use crate::world::Outside;
use gtstore_cluster::limits::WAITER_TURN_MS;
use gtstore_ports::limits::REDIS_POLL_MS;
use gtstore_protocol::mutant::Planted;
use ports::Ports;
use std::collections::BTreeSet;

/// The steps in which time passes, in microseconds: while something is expected soon, and otherwise.
const STEP_US: (u64, u64) = (200, 5000);
/// The time between two arrivals in a calm, in milliseconds. It is several round trips.
const GAP_MS: u64 = 20;
/// How long a calm may take to serve all waiters of a key, in milliseconds. No poll comes that early.
const SERVED_MS: u64 = REDIS_POLL_MS / 2;
const WAITERS: usize = 4;
const SETTLE_MS: u64 = 120_000;

/// Runs the blocked clients of one seed.
///
/// # Errors
/// The promise that was broken.
pub fn run_waiters(seed: u64, planted: Planted) -> Result<(), String> {
    let stage = Stage::new(seed, 3 + (seed % 3) as usize, TUNING, planted)?;
    let mut run = Run { stage, ports: Ports::default(), keys: 0 };
    run.idle(GAP_MS)?;
    (0..6).try_for_each(|_| run.serve_in_order())?;
    run.read_stream()?;
    run.stall()?;
    run.storm()?;
    run.serve_in_order()?;
    run.stage.finish()
}

struct Run {
    stage: Stage,
    ports: Ports,
    /// The keys that have been used.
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
        self.ports.turn(&mut self.stage);
        Ok(())
    }

    fn idle(&mut self, ms: u64) -> Result<(), String> {
        let step_us = if ms <= GAP_MS { STEP_US.0 } else { STEP_US.1 };
        (0..ms * 1000 / step_us).try_for_each(|_| self.step(step_us))
    }

    /// Waits until each of these connections has a reply, or the time is over.
    fn await_replies(&mut self, conns: &[usize], ms: u64) -> Result<(), String> {
        let until_ms = self.stage.now_ms() + ms;
        while self.stage.now_ms() < until_ms && conns.iter().any(|&conn| self.ports.heard(conn).is_empty()) {
            self.step(STEP_US.0)?;
        }
        Ok(())
    }

    fn any_node(&mut self) -> ProcId {
        self.stage.nodes[self.stage.rng.index(self.stage.nodes.len())]
    }

    fn send(&mut self, lines: &str) -> usize {
        let proc = self.any_node();
        self.ports.send(&self.stage, proc, lines)
    }

    fn fresh_key(&mut self) -> String {
        self.keys += 1;
        format!("key{}-{}", self.keys, self.stage.rng.below(1000))
    }

    /// A blocking command on a list, without its timeout. Its other key may be in another group.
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
        self.ports.close(gone);
        self.idle(GAP_MS)?;
        let lines = format!("{fill};{} 0", pop(self));
        let latest = self.send(&lines);
        self.await_replies(&waiters[..count], SERVED_MS)?;
        self.idle(GAP_MS)?;
        waiters.extend([gone, latest]);
        let heard: Vec<_> = waiters.iter().map(|&conn| self.ports.heard(conn)).collect();
        let mut got: Vec<_> = heard.iter().map(|heard| taken(heard).next()).collect();
        // Pops that are woken together race if their keys span groups.
        if self.stage.nodes.len() > 3 {
            got[..count].sort_unstable();
        }
        insist(got.into_iter().enumerate().all(|(at, got)| got == (at < count).then_some(at)), || {
            format!("after {lines}, the waiters, one that left and the sender have {heard:?}")
        })?;
        waiters.into_iter().for_each(|conn| self.ports.close(conn));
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
        let heard = readers.map(|conn| self.ports.heard(conn));
        insist(heard.iter().all(|heard| taken(heard).eq([0])), || {
            format!("the readers of a stream have {heard:?}")
        })
    }

    fn stall(&mut self) -> Result<(), String> {
        let key = self.fresh_key();
        let owners = self.stage.owners(&key);
        let [first, second] = [2, 1].map(|at| self.stage.nodes[owners[at]]);
        let stalled = self.ports.send(&self.stage, first, &format!("BLPOP {key} 0"));
        self.idle(GAP_MS)?;
        let next = self.ports.send(&self.stage, second, &format!("BLPOP {key} 0"));
        self.idle(GAP_MS)?;
        self.stage.pause(owners[2], 2 * REDIS_POLL_MS);
        self.ports.send(&self.stage, second, &format!("RPUSH {key} e0"));
        self.await_replies(&[next], 3 * WAITER_TURN_MS)?;
        insist(taken(self.ports.heard(next)).eq([0]), || {
            "a stalled node holds up a waiter of another".to_owned()
        })?;
        self.idle(3 * REDIS_POLL_MS)?;
        self.ports.send(&self.stage, second, &format!("RPUSH {key} e1"));
        self.await_replies(&[stalled], SERVED_MS)?;
        insist(taken(self.ports.heard(stalled)).eq([1]), || "a node is not woken after its stall".to_owned())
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
        let (ports, left) = (&self.ports, taken(self.ports.heard(rest)).count());
        let found: Vec<usize> =
            pops.iter().chain([&rest]).flat_map(|&conn| taken(ports.heard(conn))).collect();
        insist(BTreeSet::from_iter(&found).len() == found.len(), || {
            format!("some are given twice: {found:?}")
        })?;
        let is_silent = |&&conn: &&usize| ports.heard(conn).is_empty();
        let waiting = pops.iter().filter(is_silent).filter(|&&conn| ports.is_open(conn)).count();
        insist(waiting == 0 || left == 0, || format!("{waiting} clients wait beside {left} elements"))?;
        let unknown = pops.iter().filter(|&&conn| ports.heard(conn).contains("outcome unknown")).count();
        let excused = unknown + pops.iter().filter(is_silent).count() - waiting;
        let is_lost =
            |&(at, &conn): &(usize, &usize)| ports.heard(conn).starts_with(':') && !found.contains(&at);
        let lost = pushes.iter().enumerate().filter(is_lost).count();
        insist(lost <= excused, || {
            format!("{lost} elements are lost, and {excused} pops have no known outcome")
        })
    }

    /// Begins a fault. One that loses no process lasts into the next commands.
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

    /// Ends all faults, and lets the last attempts and a few polls pass.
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
fn taken(heard: &str) -> impl Iterator<Item = usize> {
    heard.lines().filter_map(|line| line.strip_prefix('e')?.parse().ok())
}
