//! Redis and HTTP clients that give a write up because their node is away, and go on at another node.
//!
//! - The write that was given up never replaces the newer one, whether it arrives during the fault or after it. That
//!   holds when the node's clocks stand still, and when it stays in touch with most nodes.
//! - A node that has only stood still, while nobody has needed it, keeps its Redis clients.

use super::stage::{KEYSPACE, Stage, TUNING};
use crate::climate::Climate;
use crate::insist;
use crate::process::ProcId;
use crate::swarm::Setup;
use crate::world::{Received, World};
use gtstore_engine::testing::Rng;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Durability, KeyspaceSettings, Placement};
use gtstore_protocol::types::{ConnId, SectorId};
use gtstore_values::reply::Reply;

const ROUNDS: usize = 4;
/// How long a client waits before it gives its write up, in milliseconds. No node is missed in less than a second.
const TIMEOUT_MS: (u64, u64) = (1200, 3000);
/// The same for an eventual write. Its node is missed only when it is found to be down.
const EVENTUAL_TIMEOUT_MS: u64 = 2500;
/// How long a write that was given up gets to take effect, in milliseconds. It outlasts all retries.
const WATCHED_MS: u64 = 6000;
/// How long a node that is in touch with most owners may take to serve a request, in milliseconds.
const SERVED_MS: u64 = 30_000;
const STEP_MS: u64 = 10;

/// Runs the clients of one seed.
///
/// # Errors
/// The guarantee that was violated.
pub fn run_late(seed: u64, planted: Planted) -> Result<(), String> {
    let mut rng = Rng::new(seed);
    let mut world =
        World::new(rng.any(), Climate::FAIR, Setup { tuning: TUNING, planted, ..Setup::default() });
    world.port_options.placement = Placement::Together;
    let mut run = Run { stage: Stage::on(world, if seed.is_multiple_of(3) { 3 } else { 5 }, rng)? };
    run.stage.create_with(KEYSPACE, KeyspaceSettings::strong(3, Durability::Sync))?;
    for way in WAYS {
        run.write(run.stage.nodes[0], way, "first", "first")?;
    }
    (0..ROUNDS).try_for_each(|round| run.round(round))?;
    run.stand_still()?;
    run.stage.finish()
}

/// How a client writes its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Way {
    /// SET, in a database that has a master.
    Redis,
    /// SET, in a keyspace that is spread over all nodes.
    SpreadRedis,
    Http,
    HttpTransaction,
    /// The write that is given up deletes a prefix, for which the node first lists the keys.
    PrefixDeletion,
    EventualHttp,
}

const WAYS: [Way; 6] =
    [Way::Redis, Way::SpreadRedis, Way::Http, Way::HttpTransaction, Way::PrefixDeletion, Way::EventualHttp];

impl Way {
    fn keyspace(self) -> &'static str {
        match self {
            Way::Redis | Way::Http | Way::HttpTransaction | Way::PrefixDeletion => "redis-0",
            Way::SpreadRedis => KEYSPACE,
            Way::EventualHttp => "default",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    /// The machine is paused, and its clocks with it.
    Freeze,
    /// The node is cut off from all others.
    Cut,
    /// Two owners of the database are cut off from all others. With five nodes, those others are the most.
    Split,
}

/// A write that its client gives up.
struct Abandoned {
    way: Way,
    key: String,
    conn: ConnId,
    /// Whether the write arrives only after the fault.
    is_late: bool,
}

struct Run {
    stage: Stage,
}

impl Run {
    fn round(&mut self, round: usize) -> Result<(), String> {
        let (owners, nodes, rng) = (self.owners(), self.stage.nodes.clone(), &mut self.stage.rng);
        let victim = if rng.once_in(2) { owners[0] } else { nodes[rng.index(nodes.len())] };
        let far = Vec::from_iter(owners.into_iter().filter(|&owner| owner != victim).take(2));
        let fault = [Fault::Freeze, Fault::Cut, Fault::Split][rng.index(3)];
        let timeout_ms = rng.range(TIMEOUT_MS.0, TIMEOUT_MS.1);
        let serves = |way: &Way| match way {
            Way::SpreadRedis => fault != Fault::Split,
            Way::EventualHttp => fault == Fault::Freeze && timeout_ms >= EVENTUAL_TIMEOUT_MS,
            Way::Redis | Way::Http | Way::HttpTransaction | Way::PrefixDeletion => true,
        };
        let mut writes = Vec::new();
        for way in WAYS.into_iter().filter(serves) {
            let (key, conn) = (format!("{way:?}{round}"), self.connect(victim, way));
            writes.push(Abandoned { way, key, conn, is_late: self.stage.rng.once_in(2) });
        }
        self.stage.pass(100);

        let since_ms = self.stage.now_ms();
        let length_ms = timeout_ms + self.stage.rng.range(1500, 4000);
        self.begin(fault, victim, &far, length_ms);
        writes.iter().filter(|it| !it.is_late).for_each(|it| self.send(it.conn, it.way, &it.key, "old"));
        self.stage.pass(timeout_ms);
        for it in &writes {
            self.write(far[0], it.way, &it.key, "new")?;
        }
        let left_ms = (since_ms + length_ms).saturating_sub(self.stage.now_ms());
        if fault == Fault::Freeze {
            insist(left_ms > 0, || format!("the writes have waited for {victim:?}, which was paused"))?;
            self.stage.pass(left_ms);
            let now_us = self.stage.world.now_us;
            self.stage.world.procs[victim.0].set_clock_rate(now_us, 1000);
        } else {
            // A split may end at once, and for one link after the other.
            let rest_ms = left_ms >> self.stage.rng.below(12);
            self.stage.pass(rest_ms);
            self.heal();
        }
        let later_us = self.stage.rng.below(length_ms * 1000) >> self.stage.rng.below(16);
        self.stage.pass_us(later_us);
        writes.iter().filter(|it| it.is_late).for_each(|it| self.send(it.conn, it.way, &it.key, "old"));
        self.stage.pass(WATCHED_MS);
        self.stage.world.procs[victim.0].wall_skew_ms +=
            if fault == Fault::Freeze { length_ms as i64 } else { 0 };

        for Abandoned { way, key, is_late, .. } in &writes {
            let value = self.read(far[0], *way, key)?;
            insist(value == "new", || {
                format!(
                    "{key} fell back to {value:?} after a {fault:?} of {victim:?}; it came late: {is_late}"
                )
            })?;
        }
        self.stage.pass(3000);
        Ok(())
    }

    fn begin(&mut self, fault: Fault, victim: ProcId, far: &[ProcId], length_ms: u64) {
        let world = &mut self.stage.world;
        if fault == Fault::Freeze {
            world.pause(victim, length_ms * 1000);
            world.procs[victim.0].set_clock_rate(world.now_us, 0);
            world.procs[victim.0].wall_skew_ms -= length_ms as i64;
            return;
        }
        let side = if fault == Fault::Cut { &[victim] } else { far };
        for &one in side {
            self.stage.nodes.iter().filter(|it| !side.contains(it)).for_each(|&other| world.part(one, other));
        }
    }

    fn heal(&mut self) {
        let gap_ms = self.stage.rng.below(2) * self.stage.rng.below(300);
        let mut links =
            Vec::from_iter(self.stage.world.blocked.iter().copied().filter(|(one, other)| one < other));
        while !links.is_empty() {
            let (one, other) = links.swap_remove(self.stage.rng.index(links.len()));
            self.stage.world.blocked.retain(|&link| link != (one, other) && link != (other, one));
            self.stage.pass(gap_ms);
        }
    }

    /// Stops the master for over a second, but ends that before any peer finds it down.
    fn stand_still(&mut self) -> Result<(), String> {
        let master = self.owners()[0];
        let conn = self.connect(master, Way::Redis);
        self.stage.pass(100);
        self.stage.world.pause(master, self.stage.rng.range(1000, 1400) * 1000);
        self.send(conn, Way::Redis, "still", "here");
        insist(is_success(&self.await_answer(conn)), || {
            "a node that was only slow has let its client go".to_owned()
        })
    }

    /// The owners of the database, its master first.
    fn owners(&self) -> Vec<ProcId> {
        let world = &self.stage.world;
        let Some(table) = world.nodes().find_map(|(_, node)| node.table()) else { return Vec::new() };
        let keyspace = table.keyspace("redis-0").map(|(id, _)| id).unwrap_or_default();
        table.leaders_of((keyspace, SectorId(0))).filter_map(|node| world.proc_of(node)).collect()
    }

    fn connect(&mut self, node: ProcId, way: Way) -> ConnId {
        match way {
            Way::Redis | Way::SpreadRedis => self.stage.world.connect_redis(node),
            Way::Http | Way::HttpTransaction | Way::PrefixDeletion | Way::EventualHttp => {
                self.stage.world.connect_http(node)
            }
        }
    }

    fn send(&mut self, conn: ConnId, way: Way, key: &str, value: &str) {
        let (world, keyspace) = (&mut self.stage.world, way.keyspace());
        match way {
            Way::Redis => world.send_redis(conn, &format!("SET {key} {value};PING")),
            Way::SpreadRedis => world.send_redis(conn, &format!("SELECT {keyspace};SET {key} {value}")),
            Way::PrefixDeletion if value == "old" => {
                world.send_http(conn, &format!("DELETE /v1/keys?keyspace={keyspace}&prefix={key}"), "", "");
            }
            Way::Http | Way::PrefixDeletion | Way::EventualHttp => {
                world.send_http(conn, &format!("PUT /v1/kv/{key}?keyspace={keyspace}"), "", value);
            }
            Way::HttpTransaction => {
                let body = format!(r#"{{"then": [{{"op": "put", "key": "{key}", "value": "{value}"}}]}}"#);
                let headers = "Content-Type: application/json\r\n";
                world.send_http(conn, &format!("POST /v1/txn?keyspace={keyspace}"), headers, &body);
            }
        }
    }

    /// Repeats a write on new connections until it is acknowledged.
    fn write(&mut self, node: ProcId, way: Way, key: &str, value: &str) -> Result<(), String> {
        let until_ms = self.stage.now_ms() + SERVED_MS;
        loop {
            let conn = self.connect(node, way);
            self.send(conn, way, key, value);
            let received = self.await_answer(conn);
            if is_success(&received) {
                return Ok(());
            }
            insist(self.stage.now_ms() < until_ms, || {
                format!("{node:?} takes no write of {key}: {received:?}")
            })?;
        }
    }

    /// Waits for one response or two Redis replies, unless the connection ends before.
    fn await_answer(&mut self, conn: ConnId) -> Vec<Received> {
        let (until_ms, mut received) = (self.stage.now_ms() + SERVED_MS, Vec::new());
        loop {
            self.stage.pass(STEP_MS);
            received.extend(self.stage.world.take_received(conn));
            let is_whole = matches!(&received[..], [Received::Http(_)] | [_, _]);
            if is_whole || !self.stage.world.is_connected(conn) || self.stage.now_ms() >= until_ms {
                return received;
            }
        }
    }

    fn read(&mut self, node: ProcId, way: Way, key: &str) -> Result<String, String> {
        let conn = self.connect(node, Way::Http);
        self.stage.world.send_http(conn, &format!("GET /v1/kv/{key}?keyspace={}", way.keyspace()), "", "");
        match &self.await_answer(conn)[..] {
            [Received::Http(response)] if response.status == 200 => {
                Ok(String::from_utf8_lossy(&response.body).into_owned())
            }
            other => Err(format!("a read of {key} gets {other:?}")),
        }
    }
}

fn is_success(received: &[Received]) -> bool {
    match received {
        [Received::Http(response)] => response.status < 300,
        [Received::Redis(first), Received::Redis(second)] => {
            [first, second].iter().all(|reply| !matches!(reply, Reply::Error(_)))
        }
        _ => false,
    }
}
