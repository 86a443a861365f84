//! Redis clients that cache what they read, in every mode of tracking and at every node, while the keys change in every
//! way.
//!
//! - Soon after the writes stop, each value in a cache is the store's, or its connection is closed. That holds while a
//!   fault lasts, too.
//! - Without faults no connection is closed, and values stay in the caches until their keys change.

use super::stage::{KEYSPACE, Stage, TUNING, transact};
use crate::insist;
use crate::process::ProcId;
use crate::resp::{self, Told};
use crate::workload::put;
use crate::world::Outside;
use gtstore_ports::limits::REDIS_TRACKING_SILENCE_MS;
use gtstore_protocol::client::Item;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::client::{Op, Transaction};
use gtstore_values::reply::Reply;
use std::collections::{BTreeMap, VecDeque};

/// The keys. The last one is a hash, of which clients read one field.
const KEYS: [&str; 5] = ["key0", "key1", "key2", "key3", HASH];
const HASH: &str = "keyed";
const MODES: [&str; 4] = ["ON", "ON OPTIN", "ON OPTOUT", "ON BCAST PREFIX key"];
/// The longest TTL of a key or a field, in milliseconds.
const TTL_MS_MAX: u64 = 150;
/// How long a cache may be stale without faults, in milliseconds. It is several round trips.
const STALE_MS: u64 = 100;
/// How long a cache may be stale under a fault, in milliseconds. A write may be retried for four seconds. A node may be
/// cut off just after that, which takes `REDIS_TRACKING_SILENCE_MS` to detect.
const FAULT_MS: u64 = 5000 + REDIS_TRACKING_SILENCE_MS;
const SETTLE_MS: u64 = 120_000;

/// Runs the caching clients of one seed.
///
/// # Errors
/// The guarantee that was violated.
pub fn run_caches(seed: u64, planted: Planted) -> Result<(), String> {
    let stage = Stage::new(seed, 3 + (seed % 3) as usize, TUNING, planted)?;
    let mut run = Run { stage, caches: Vec::new(), writers: Vec::new(), writes: 0 };
    // A flush at the first node replaces the keyspace. At the others it deletes the keys.
    run.stage.world.port_options.replaced_keys_min = Some(0);
    run.stage.world.crash(run.stage.nodes[0], false);
    run.calm()?;
    for (at, proc) in run.stage.nodes.clone().into_iter().enumerate() {
        (at..at + 2).for_each(|at| run.caches.push(Cache::new(proc, MODES[at % MODES.len()])));
    }
    (0..8).try_for_each(|_| run.calm_round())?;
    [1, 0].into_iter().try_for_each(|at| run.flush(at))?;
    insist(run.caches.iter().all(|cache| cache.connections == 1), || {
        "a connection is closed without a fault".to_owned()
    })?;
    run.cut_off_idle_caches()?;
    [Fault::CutOff, Fault::DeadLeader, Fault::Other]
        .into_iter()
        .try_for_each(|fault| run.round_under(fault))?;
    run.calm_round()?;
    run.stage.finish()
}

struct Run {
    stage: Stage,
    caches: Vec<Cache>,
    /// The connections of the writes since the last check, each with its number of commands.
    writers: Vec<(ConnId, usize)>,
    /// How many writes were made so far. Each writes its number.
    writes: u64,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    CutOff,
    DeadLeader,
    /// A join, a pause, a rift between two nodes, or a silent crash.
    Other,
}

/// A client that keeps each reply until it is invalidated or the connection closes.
struct Cache {
    proc: ProcId,
    mode: &'static str,
    conn: Option<ConnId>,
    /// How many connections the client has opened.
    connections: usize,
    /// One entry for each command in flight: the key if the command is a read whose reply will be cached, else `None`.
    asked: VecDeque<Option<&'static str>>,
    values: BTreeMap<&'static str, Reply>,
}

impl Cache {
    fn new(proc: ProcId, mode: &'static str) -> Self {
        Self { proc, mode, conn: None, connections: 0, asked: VecDeque::new(), values: BTreeMap::new() }
    }

    /// Reads a key, unless it is cached or being read.
    fn read(&mut self, key: &'static str, stage: &mut Stage) {
        if self.conn.is_none() && stage.world.procs[self.proc.0].is_up() {
            (self.conn, self.connections) =
                (Some(stage.world.connect_redis(self.proc)), self.connections + 1);
            self.send(&format!("HELLO 3;SELECT {KEYSPACE};CLIENT TRACKING {}", self.mode), None, stage);
        }
        if self.values.contains_key(key) || self.asked.contains(&Some(key)) {
            return;
        }
        let lines = match self.mode {
            "ON OPTIN" => format!("CLIENT CACHING YES;MULTI;PTTL {key};{};EXEC", read_of(key)),
            "ON OPTOUT" => format!("CLIENT CACHING NO;GET other;{}", read_of(key)),
            _ => read_of(key),
        };
        self.send(&lines, Some(key), stage);
    }

    /// Sends commands, of which the last reads `key`.
    fn send(&mut self, lines: &str, key: Option<&'static str>, stage: &mut Stage) {
        let Some(conn) = self.conn else { return };
        self.asked.extend(lines.matches(';').map(|_| None).chain([key]));
        stage.world.send_redis(conn, lines);
    }

    fn hear(&mut self, stage: &mut Stage) {
        let Some(conn) = self.conn else { return };
        for reply in stage.world.take_replies(conn) {
            match resp::items(&reply) {
                [kind, Reply::Nil] if resp::text(kind) == Some("invalidate") => self.values.clear(),
                [kind, keys] if resp::text(kind) == Some("invalidate") => {
                    resp::items(keys)
                        .iter()
                        .filter_map(resp::text)
                        .for_each(|key| drop(self.values.remove(key)));
                }
                // Like many real clients, this one gives up a connection after an error.
                _ if matches!(reply, Reply::Error(_)) => stage.world.disconnect(conn),
                of_exec => {
                    let value = of_exec.last().unwrap_or(&reply);
                    self.values.extend(self.asked.pop_front().flatten().map(|key| (key, value.clone())));
                }
            }
        }
        if !stage.world.is_connected(conn) {
            *self = Self { connections: self.connections, ..Self::new(self.proc, self.mode) };
        }
    }
}

impl Run {
    /// Lets time pass, and has the caches take what they are sent.
    fn pass_us(&mut self, us: u64) -> Result<(), String> {
        self.stage.pass_us(us);
        self.caches.iter_mut().for_each(|cache| cache.hear(&mut self.stage));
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

    fn pass(&mut self, ms: u64) -> Result<(), String> {
        self.pass_us(ms * 1000)
    }

    /// Sends commands on a new connection.
    fn send(&mut self, proc: ProcId, lines: &str) -> ConnId {
        let conn = self.stage.world.connect_redis(proc);
        self.stage.world.send_redis(conn, &format!("SELECT {KEYSPACE};{lines}"));
        self.writers.push((conn, 2 + lines.matches(';').count()));
        conn
    }

    /// Waits until all commands that [`send`](Self::send) has sent, and all native calls, have ended.
    fn await_writes(&mut self) -> Result<(), String> {
        let until_ms = self.stage.now_ms() + SETTLE_MS;
        loop {
            let world = &self.stage.world;
            self.writers
                .retain(|&(conn, count)| world.is_connected(conn) && world.replies(conn).count() < count);
            if self.writers.is_empty() && self.stage.calls.iter().all(|call| call.ended.is_some()) {
                return Ok(());
            }
            insist(self.stage.now_ms() < until_ms, || "a command gets no reply".to_owned())?;
            self.pass(5)?;
        }
    }

    fn write(&mut self) {
        self.writes += 1;
        let (rng, value) = (&mut self.stage.rng, self.writes);
        let (key, other, ttl_ms) = (KEYS[rng.index(4)], KEYS[rng.index(4)], rng.range(20, TTL_MS_MAX));
        let (client, at) = (rng.index(self.stage.clients.len()), rng.index(self.stage.nodes.len()));
        let lines = match rng.below(11) {
            kind @ (0 | 1) => {
                let increment = transact(Transaction::new().then(Op::increment(key, 1)));
                let native =
                    if kind == 0 { put(Item::new(KEYSPACE, key), value.to_string()) } else { increment };
                self.stage.call(client, native);
                return;
            }
            2 => format!("DEL {key}"),
            3 => format!("SET {key} {value} PX {ttl_ms}"),
            4 => format!("MULTI;SET {key} {value};INCR {other};EXEC"),
            5 => format!("EVAL redis.call('set','{key}',{value}) 0"),
            6 => format!("RENAME {key} {other}"),
            7 => format!("HSET {HASH} lasting 1 field {value}"),
            8 => format!("HSET {HASH} lasting 1 field {value};HPEXPIRE {HASH} {ttl_ms} FIELDS 1 field"),
            _ => format!("SET {key} {value}"),
        };
        if self.stage.world.procs[self.stage.nodes[at].0].is_up() {
            self.send(self.stage.nodes[at], &lines);
        }
    }

    /// Has each cache read about one in `one_in` of the keys that it lacks.
    fn read(&mut self, one_in: u64) {
        for cache in &mut self.caches {
            for key in KEYS {
                if self.stage.rng.once_in(one_in) {
                    cache.read(key, &mut self.stage);
                }
            }
        }
    }

    /// Races reads with writes for some milliseconds.
    fn race(&mut self) -> Result<(), String> {
        for _ in 0..30 {
            if self.stage.rng.once_in(3) {
                self.write();
            }
            self.read(3);
            let us = self.stage.rng.range(50, 1500);
            self.pass_us(us)?;
        }
        Ok(())
    }

    /// Has all caches read all keys, and checks that they can keep them.
    fn fill(&mut self) -> Result<(), String> {
        // A cache that has not yet heard of the last write would not read that key, and would then lose it.
        self.pass(STALE_MS)?;
        self.read(1);
        self.pass(STALE_MS)?;
        // A read may itself rewrite a key, as after an election. BCAST tells of that too, so such a client reads again.
        for cache in self.caches.iter_mut().filter(|cache| cache.mode.contains("BCAST")) {
            KEYS.into_iter().for_each(|key| cache.read(key, &mut self.stage));
        }
        self.pass(STALE_MS)?;
        // The hash is exempt, since it is not cached just after one of its fields has expired.
        let lacks = |cache: &&Cache| KEYS.iter().any(|&key| key != HASH && !cache.values.contains_key(key));
        match self.caches.iter().find(lacks) {
            Some(cache) => Err(format!("a client with {} keeps only {:?}", cache.mode, cache.values)),
            None => Ok(()),
        }
    }

    fn calm_round(&mut self) -> Result<(), String> {
        self.race()?;
        self.await_writes()?;
        self.read(2);
        self.pass(TTL_MS_MAX + STALE_MS)?;
        self.check(self.stage.nodes[0], "without a fault")?;
        self.fill()
    }

    /// Fills the caches with values, and then flushes the database at the node with this index.
    fn flush(&mut self, at: usize) -> Result<(), String> {
        let proc = self.stage.nodes[at];
        self.send(proc, "MSET key0 1 key1 1 key2 1 key3 1");
        self.await_writes()?;
        self.fill()?;
        self.send(proc, "FLUSHDB");
        self.await_writes()?;
        self.pass(STALE_MS)?;
        self.check(proc, "after a flush")
    }

    /// Cuts a node off while its clients only use their caches, so that no error of a read can warn them.
    fn cut_off_idle_caches(&mut self) -> Result<(), String> {
        self.fill()?;
        let struck = self.strike(Fault::CutOff)?;
        let sound = self.other_than(struck);
        self.send(sound, "SET key0 -1");
        self.await_writes()?;
        self.pass(REDIS_TRACKING_SILENCE_MS + 2 * STALE_MS)?;
        self.check(sound, "while a node is cut off")?;
        self.calm()
    }

    fn other_than(&self, proc: ProcId) -> ProcId {
        self.stage.nodes[usize::from(self.stage.nodes[0] == proc)]
    }

    fn round_under(&mut self, fault: Fault) -> Result<(), String> {
        self.race()?;
        self.read(1);
        self.pass(STALE_MS)?;
        self.race()?;
        let struck = self.strike(fault)?;
        for _ in 0..3 {
            self.race()?;
            let ms = self.stage.rng.below(500);
            self.pass(ms)?;
        }
        self.await_writes()?;
        self.read(2);
        self.pass(FAULT_MS)?;
        let sound = self.other_than(struck);
        self.check(sound, &format!("under the fault {fault:?}"))?;
        self.calm()?;
        self.check(sound, &format!("after the fault {fault:?}"))
    }

    /// Injects a fault, and returns the node that it has struck.
    fn strike(&mut self, fault: Fault) -> Result<ProcId, String> {
        let (nodes, ms) = (self.stage.nodes.clone(), self.stage.rng.range(50, 4000));
        let at = match fault {
            Fault::DeadLeader => self.stage.owners(KEYS[0]).first().copied().unwrap_or(0),
            Fault::CutOff | Fault::Other => self.stage.rng.index(nodes.len()),
        };
        let mut others = nodes.iter().copied().filter(|&other| other != nodes[at]);
        match (fault, self.stage.rng.below(4)) {
            (Fault::CutOff, _) => others.for_each(|other| self.stage.world.part(nodes[at], other)),
            (Fault::DeadLeader, _) => self.stage.world.crash(nodes[at], false),
            (Fault::Other, 0) => drop(self.stage.join()?),
            (Fault::Other, 1) => self.stage.pause(at, ms),
            (Fault::Other, 2) => {
                others.next_back().into_iter().for_each(|it| self.stage.world.part(nodes[at], it));
            }
            (Fault::Other, _) => {
                self.stage.world.crash(nodes[at], true);
                self.pass(ms)?;
                self.stage.start(nodes[at])?;
            }
        }
        Ok(nodes[at])
    }

    /// Ends all faults, and waits for the cluster to recover.
    fn calm(&mut self) -> Result<(), String> {
        self.stage.world.blocked.clear();
        for proc in self.stage.nodes.clone() {
            if !self.stage.world.procs[proc.0].is_up() {
                self.stage.start(proc)?;
            }
        }
        let until_ms = self.stage.now_ms() + SETTLE_MS;
        while !self.stage.world.is_whole(self.stage.nodes.len()) {
            insist(self.stage.now_ms() < until_ms, || "the cluster does not become whole".to_owned())?;
            self.pass(100)?;
        }
        self.pass(FAULT_MS)
    }

    /// Compares the caches with what a node reads. They are copied first, because that read may itself remove an
    /// expired key, and so invalidate it.
    fn check(&mut self, proc: ProcId, when: &str) -> Result<(), String> {
        let cached: Vec<_> = self.caches.iter().map(|cache| (cache.mode, cache.values.clone())).collect();
        for key in KEYS {
            let stored = self.stored(proc, key)?;
            for (mode, values) in &cached {
                insist(values.get(key).is_none_or(|value| *value == stored), || {
                    format!(
                        "{when}, a client with {mode} has {:?} for {key}, and the store {stored:?}",
                        values[key]
                    )
                })?;
            }
        }
        Ok(())
    }

    fn stored(&mut self, proc: ProcId, key: &str) -> Result<Reply, String> {
        let until_ms = self.stage.now_ms() + SETTLE_MS;
        loop {
            let conn = self.send(proc, &read_of(key));
            self.await_writes()?;
            match self.stage.world.take_replies(conn).pop().map(Told::of) {
                Some(Told::Reply(reply)) => return Ok(reply),
                told => {
                    insist(self.stage.now_ms() < until_ms, || format!("a read of {key} ends as {told:?}"))?;
                }
            }
        }
    }
}

fn read_of(key: &str) -> String {
    if key == HASH { format!("HGET {key} field") } else { format!("GET {key}") }
}
