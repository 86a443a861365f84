//! Watches on a cluster whose nodes crash, stop, stall, are partitioned, join and leave, while the watchers themselves
//! pause and lose their connections. After each period of faults, every watcher's view must equal what gets return.
//!
//! Three copies hide some bugs altogether, since another owner also reports the changed key. So one strong and one
//! eventual keyspace have a single copy.

mod clients;

use super::stage::{KEYSPACE, Stage};
use crate::climate::Climate;
use crate::insist;
use crate::process::ProcId;
use crate::swarm::Tuning;
use crate::workload::put;
use crate::world::{Deed, Outside};
use clients::{Client, Contents};
use gtstore_node::io::Input;
use gtstore_node::limits::FEED_FOLLOWED_MS;
use gtstore_protocol::client::{Answer, Call, Item};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Change, Conflict, Durability, KeyspaceSettings};
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::watch::{Subject, Watched};

const KEYSPACES: [&str; 4] = [KEYSPACE, "strong-one", "eventual", "eventual-one"];
/// Keys in each keyspace. Most are seldom written, so that a missed change is not made good by the next.
const KEYS: u64 = 60;
const HOT_KEYS: u64 = 3;
const STORMS: usize = 2;
/// One in this many seeds disconnects all watchers for longer than the nodes keep their buffers of recent changes. That
/// takes minutes of simulated time.
const ABSENT_SEEDS: u64 = 16;
const NODES_MAX: usize = 5;
/// The steps in which time passes, in microseconds: while clients write, and otherwise.
const STEP_US: (u64, u64) = (1000, 20_000);
/// How long the watchers may differ from the store after the faults have ended. It allows time for anti-entropy.
const CATCH_UP_MS: u64 = 150_000;

/// Runs the watches of one seed.
///
/// # Errors
/// The guarantee that was violated.
pub fn run_watches(seed: u64, planted: Planted) -> Result<(), String> {
    // Half of the seeds have large log segments. With small ones, compaction often removes the history that a returning
    // watcher needs. The watcher then gets all keys again (a reset), which hides any missed change.
    let segment_bytes = if seed % 4 < 2 { 4 << 10 } else { 1 << 20 };
    let tuning = Tuning { segment_bytes, reap_after_ms: 500, ..Tuning::SMALL };
    let mut stage = Stage::new(seed, 3 + (seed % 2) as usize, tuning, planted)?;
    let durability = [Durability::Sync, Durability::Os, Durability::Memory][stage.rng.index(3)];
    let eventual =
        |n| KeyspaceSettings { conflict: Conflict::Siblings, durability, ..KeyspaceSettings::majority(n) };
    let w = 1 + stage.rng.below(2) as u8;
    let settings =
        [KeyspaceSettings::strong(1, Durability::Sync), KeyspaceSettings { w, ..eventual(3) }, eventual(1)];
    KEYSPACES[1..].iter().zip(settings).try_for_each(|(name, settings)| stage.create_with(name, settings))?;
    let mut run = Run { stage, clients: Vec::new(), fault: None, writes: 0, has_left: false };
    run.work(200, false)?;
    for keyspace in KEYSPACES {
        for keys in [Watched::prefix(""), Watched::prefix("key1"), Watched::key("key0")] {
            let Stage { world, rng, .. } = &mut run.stage;
            run.clients.push(Client::new(Subject { keyspace: keyspace.to_owned(), keys }, world, rng));
        }
    }
    for _ in 0..STORMS {
        run.stage.world.begin_course(seed, &[1, 3]);
        run.stage.world.climate = Climate { crash_per_mille: 0, ..Climate::draw(&mut run.stage.rng) };
        for _ in 0..4 {
            let (busy_ms, idle_ms) = (run.stage.rng.range(50, 400), run.stage.rng.range(0, 6000));
            run.work(busy_ms, true)?;
            run.idle(idle_ms)?;
        }
        run.calm()?;
    }
    run.restart_quietly()?;
    run.lose_shown_writes()?;
    if seed % ABSENT_SEEDS == 2 {
        run.outlast_rings()?;
    }
    run.stage.finish()
}

struct Run {
    stage: Stage,
    clients: Vec<Client>,
    /// The fault that is going on, and when it ends. There is one at a time.
    fault: Option<(Fault, u64)>,
    writes: u64,
    has_left: bool,
}

enum Fault {
    Down(ProcId),
    Parted,
    /// A pause or a graceful stop, which ends by itself.
    Passing,
}

impl Run {
    fn step(&mut self, us: u64) -> Result<(), String> {
        self.stage.pass_us(us);
        for order in std::mem::take(&mut self.stage.orders) {
            match order {
                Outside::Restart(proc) if !self.stage.world.procs[proc.0].is_up() => {
                    self.stage.start(proc)?;
                }
                Outside::Operator(deed) => self.stage.world.carry_out_deed(deed),
                _ => {}
            }
        }
        let Stage { world, rng, .. } = &mut self.stage;
        self.clients.iter_mut().try_for_each(|client| client.turn(world, rng))?;
        match self.fault.take_if(|(_, until_us)| world.now_us >= *until_us) {
            Some((Fault::Down(proc), _)) => self.stage.start(proc)?,
            Some((Fault::Parted, _)) => world.blocked.clear(),
            Some((Fault::Passing, _)) | None => {}
        }
        Ok(())
    }

    fn idle(&mut self, ms: u64) -> Result<(), String> {
        (0..ms * 1000 / STEP_US.1).try_for_each(|_| self.step(STEP_US.1))
    }

    fn work(&mut self, ms: u64, is_stormy: bool) -> Result<(), String> {
        for _ in 0..ms * 1000 / STEP_US.0 {
            self.write();
            self.step(STEP_US.0)?;
            let Stage { world, rng, .. } = &mut self.stage;
            if is_stormy && rng.once_in(40) {
                let (at, until_us) = (rng.index(self.clients.len()), world.now_us + rng.range(0, 20_000_000));
                self.clients[at].send_away(until_us, !rng.once_in(4), world);
            }
            if is_stormy && self.fault.is_none() && rng.once_in(200) {
                self.strike()?;
            }
        }
        Ok(())
    }

    fn write(&mut self) {
        let rng = &mut self.stage.rng;
        let (keys, client) = (if rng.once_in(2) { HOT_KEYS } else { KEYS }, rng.index(3));
        let item = Item::new(KEYSPACES[rng.index(KEYSPACES.len())], format!("key{}", rng.below(keys)));
        self.writes += 1;
        let call = match rng.once_in(3) {
            true => Call::Delete { item, context: None },
            false => put(item, format!("{:040}", self.writes)),
        };
        self.stage.call(client, call);
    }

    fn strike(&mut self) -> Result<(), String> {
        let stage = &mut self.stage;
        let (at, ms) = (stage.rng.index(stage.nodes.len()), stage.rng.range(20, 2500));
        let proc = stage.nodes[at];
        let Some(node) = stage.world.node_id(proc) else { return Ok(()) };
        let fault = match stage.rng.below(8) {
            0 if stage.nodes.len() < NODES_MAX => return stage.join().map(drop),
            1 if at >= 3 && !std::mem::replace(&mut self.has_left, true) => {
                stage.world.order(0, Outside::Operator(Deed::Stage(Change::Leave(node))));
                stage.nodes.remove(at);
                return Ok(());
            }
            kind @ 0..=3 => {
                stage.world.crash(proc, kind == 3);
                (kind == 3).then(|| stage.world.procs[proc.0].reboot(&mut stage.rng));
                Fault::Down(proc)
            }
            4 | 5 => {
                stage.world.tell_node(proc, Input::Stop);
                Fault::Passing
            }
            6 => {
                stage.pause(at, ms);
                Fault::Passing
            }
            _ => {
                stage
                    .nodes
                    .iter()
                    .filter(|&&other| other != proc)
                    .for_each(|&other| stage.world.part(proc, other));
                Fault::Parted
            }
        };
        self.fault = Some((fault, stage.world.now_us + ms * 1000));
        Ok(())
    }

    /// Ends all faults, and waits until every watcher has what the store has.
    fn calm(&mut self) -> Result<(), String> {
        self.stage.world.climate = Climate::FAIR;
        let until_ms = self.stage.now_ms() + CATCH_UP_MS;
        while self.fault.is_some() || !self.stage.world.is_whole(self.stage.nodes.len()) {
            insist(self.stage.now_ms() < until_ms, || "the cluster does not become whole".to_owned())?;
            self.idle(100)?;
        }
        self.clients.iter_mut().for_each(|client| client.away_until_us = 0);
        let (until_ms, mut pause_ms) = (self.stage.now_ms() + CATCH_UP_MS, 1000);
        loop {
            self.idle(pause_ms)?;
            match self.compare() {
                Err(_) if self.stage.now_ms() < until_ms => pause_ms *= 2,
                compared => return compared,
            }
        }
    }

    fn compare(&mut self) -> Result<(), String> {
        for keyspace in KEYSPACES {
            let keys: Vec<Key> = (0..KEYS).map(|key| format!("key{key}").into()).collect();
            let gets = keys.iter().map(|key| Call::Get { item: Item::new(keyspace, key.clone()) }).collect();
            let mut stored = Contents::new();
            for (key, outcome) in keys.into_iter().zip(self.stage.ask_all(0, gets)) {
                if let Answer::Found { mut values, .. } =
                    outcome.map_err(|error| format!("a get fails: {error}"))?
                {
                    values.sort_by_key(|version| (version.stamp, version.dot));
                    stored.insert(key, values.into_iter().map(|version| version.value).collect());
                }
            }
            for client in self.clients.iter().filter(|client| client.subject.keyspace == keyspace) {
                let mut keys =
                    stored.keys().filter(|key| client.subject.keys.covers(key)).chain(client.contents.keys());
                if let Some(key) = keys.find(|&key| client.contents.get(key) != stored.get(key)) {
                    let (seen, there) = (client.contents.get(key), stored.get(key));
                    return Err(format!(
                        "{:?} has {seen:?} for {key:?}, and the store has {there:?}",
                        client.subject
                    ));
                }
                insist(client.is_synced, || format!("{:?} is never synced", client.subject))?;
            }
        }
        Ok(())
    }

    /// Disconnects the watchers while tombstones are removed and shards move. They stay away until the nodes' buffers
    /// of recent changes are gone, so that only a scan of the index can find the changes.
    fn outlast_rings(&mut self) -> Result<(), String> {
        self.clients.iter_mut().for_each(|client| client.send_away(u64::MAX, true, &mut self.stage.world));
        self.work(500, false)?;
        self.stage.pass(20_000);
        self.stage.join()?;
        self.stage.pass(FEED_FOLLOWED_MS);
        self.calm()
    }

    /// Stalls a node's disk while clients write and the watchers keep up, and then kills the node. The node thus loses
    /// writes that the watchers have already seen.
    fn lose_shown_writes(&mut self) -> Result<(), String> {
        let proc = self.stage.nodes[self.stage.rng.index(self.stage.nodes.len())];
        self.stage.world.procs[proc.0].disk_stalled_until = self.stage.world.now_us + 200_000;
        self.work(150, false)?;
        self.stage.world.crash(proc, false);
        self.fault = Some((Fault::Down(proc), self.stage.world.now_us + 300_000));
        self.calm()
    }

    /// Checks that the watchers of strong keys get through a crash without being sent all keys again (a reset), since
    /// that would hide every missed change.
    fn restart_quietly(&mut self) -> Result<(), String> {
        self.idle(15_000)?;
        let resets = |clients: &[Client]| -> u64 {
            clients
                .iter()
                .filter(|client| client.subject.keyspace == KEYSPACE)
                .map(|client| client.resets)
                .sum()
        };
        let (before, proc) = (resets(&self.clients), self.stage.nodes[0]);
        self.stage.world.crash(proc, false);
        self.fault = Some((Fault::Down(proc), self.stage.world.now_us + 300_000));
        self.work(100, false)?;
        self.calm()?;
        // A reset is allowed if the node has restarted more than once, since it then reports a gap in its changes. A
        // start that was killed counts as a restart.
        let may_reset = self.stage.world.procs[proc.0].had_killed_starts;
        insist(may_reset || resets(&self.clients) == before, || {
            "one crash has reset a watch of strong keys".to_owned()
        })
    }
}
