//! Erases keys on a cluster with a history of writes, while nodes crash, stall and join. The receipt is checked against
//! the disks.
//!
//! The keys are overwritten, hinted, moved and read by transactions. When the driver gives its receipt, every file of
//! every node is searched for their names and values, as it is and as a power loss would leave it.

use super::stage::{KEYSPACE, Stage, failure, transact, transaction_call, with_locks};
use crate::climate::Climate;
use crate::insist;
use crate::swarm::Tuning;
use crate::workload::put;
use gtstore_engine::Storage;
use gtstore_engine::testing::SimDisk;
use gtstore_protocol::client::erasure::{Eraser, Step};
use gtstore_protocol::client::{Answer, Call, Erasure, Error, ErrorKind, Item, Outcome, Receipt};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::client::{Op, Transaction, TransactionCall, TransactionReply};
use std::collections::BTreeMap;

const NODES: usize = 5;
/// Log segments are so small that each node has many of them, and index files for them too.
const TUNING: Tuning = Tuning { segment_bytes: 4 << 10, ..Tuning::SMALL };
/// What the erased keys and their values begin with.
const SECRET: &str = "secret";
/// How many other keys are written, which must survive the erasure.
const KEPT_KEYS: u64 = 60;
/// How many times the erasure is tried under faults. If none succeeds, one more follows on a healthy cluster, and must
/// succeed.
const STORMY_ATTEMPTS: usize = 2;
const ERASURE_MS_MAX: u64 = 600_000;

/// Runs the erasure of one seed.
///
/// # Errors
/// The guarantee that was violated.
pub fn run_erasure(seed: u64, planted: Planted) -> Result<(), String> {
    let stage = Stage::new(seed, NODES, TUNING, planted)?;
    let (is_strong, by_prefix) = (seed % 2 == 1, seed % 4 >= 2);
    let keys: Vec<String> = (0..if by_prefix { 6 } else { 1 }).map(|at| format!("{SECRET}:{at}")).collect();
    let erasure = if by_prefix { Erasure::prefix(SECRET) } else { Erasure::keys(&keys) };
    let keyspace = if is_strong { KEYSPACE } else { "" };
    let mut run = Run { stage, keyspace, keys, erasure, kept: BTreeMap::new(), version: 0 };
    run.make_past()?;
    insist(run.find_secret().is_some(), || "no file has the keys before the erasure".to_owned())?;
    if seed.is_multiple_of(3) {
        run.erase_without_a_node()?;
    } else if is_strong && seed % 3 == 1 {
        run.erase_beside_a_prepared_transaction()?;
    }
    run.stage.world.begin_course(seed, &[2, 4, 3]);
    let receipt = run.erase_until_done()?;
    run.check_receipt(&receipt)?;
    run.check_future()?;
    run.stage.finish()
}

struct Run {
    stage: Stage,
    keyspace: &'static str,
    keys: Vec<String>,
    erasure: Erasure,
    /// The other keys, with their values.
    kept: BTreeMap<String, String>,
    /// The highest version that the first key has had, if it is strong.
    version: u64,
}

impl Run {
    fn make_past(&mut self) -> Result<(), String> {
        self.write_all()?;
        let absent = self.stage.owners(&self.keys[0])[1];
        self.stage.world.crash(self.stage.nodes[absent], false);
        self.stage.pass(1000);
        self.write_all()?;
        self.stage.start(self.stage.nodes[absent])?;
        self.stage.join()?;
        self.write_all()?;
        let until_ms = self.stage.now_ms() + 60_000;
        while !self.stage.world.is_whole(self.stage.nodes.len()) {
            insist(self.stage.now_ms() < until_ms, || "the join does not end".to_owned())?;
            self.stage.pass(200);
        }
        if self.keyspace == KEYSPACE {
            // These transactions read a key that will be erased, so their commit records, which are in other shards,
            // name it. The last one's coordinator dies before it has cleaned up its record.
            self.stage.allow_locks()?;
            let client = self.any_client();
            for at in 0..4 {
                let reads =
                    Transaction::new().then(Op::put(format!("note{at}"), "x")).then(Op::get(&self.keys[0]));
                self.insisting(client, &transact(with_locks(reads, at)))?;
            }
            self.restart(client, false)?;
        }
        Ok(())
    }

    /// Overwrites the keys to be erased, interleaved with writes of the keys that must stay.
    fn write_all(&mut self) -> Result<(), String> {
        for at in 0..KEPT_KEYS {
            let (key, value) = (format!("kept{at}"), format!("{:0>100}", self.stage.rng.any()));
            let client = self.any_client();
            self.insisting(client, &self.put(&key, &value))?;
            self.kept.insert(key, value);
            if at % 10 == 0 {
                self.write_secret(at as usize / 10 % self.keys.len())?;
            }
        }
        Ok(())
    }

    fn write_secret(&mut self, at: usize) -> Result<(), String> {
        let (value, client) = (format!("{SECRET} value {}", self.stage.rng.any()), self.any_client());
        if let Answer::Stored { context, .. } = self.insisting(client, &self.put(&self.keys[at], &value))?
            && at == 0
        {
            self.version = self.version.max(context.version().unwrap_or(0));
        }
        Ok(())
    }

    /// An owner is down for the whole erasure, which must fail and name it.
    fn erase_without_a_node(&mut self) -> Result<(), String> {
        let absent = self.stage.nodes[self.stage.owners(&self.keys[0])[0]];
        let name = format!("({}) is away", self.stage.world.name_of(absent));
        self.stage.world.crash(absent, false);
        match self.erase(0)? {
            Ok(receipt) => return Err(format!("a receipt although a node is away: {receipt}")),
            Err(error) => insist(error.kind == ErrorKind::Failed && error.text.contains(&name), || {
                format!("the failure does not name the node that is away: {error}")
            })?,
        }
        self.stage.start(absent)
    }

    /// An erasure must fail while a transaction is prepared. The index does not show which keys a transaction's record
    /// names, so even a transaction on another key blocks it.
    fn erase_beside_a_prepared_transaction(&mut self) -> Result<(), String> {
        let prepare = TransactionCall::Prepare(Transaction::new().then(Op::put("held", "x")));
        let reply = self.insisting(0, &transaction_call(prepare))?.transaction();
        let id = reply.and_then(TransactionReply::results).map_err(|error| error.text)?.id;
        let result = self.erase(0)?;
        insist(result.as_ref().is_err_and(|error| error.text.contains(&id.to_string())), || {
            format!("the erasure does not name the prepared transaction: {result:?}")
        })?;
        let outcome = self.stage.ask(0, transaction_call(TransactionCall::Abort(id)));
        outcome.and_then(|answer| answer.transaction()?.confirms(false)).map_err(|error| error.text)
    }

    fn erase_until_done(&mut self) -> Result<Receipt, String> {
        self.stage.world.climate = Climate { crash_per_mille: 0, ..Climate::draw(&mut self.stage.rng) };
        for _ in 0..STORMY_ATTEMPTS {
            let faults = self.stage.rng.below(4);
            if let Ok(receipt) = self.erase(faults)? {
                return Ok(receipt);
            }
        }
        self.stage.world.climate = Climate::FAIR;
        self.stage.pass(5000);
        self.erase(0)?.map_err(|error| format!("the erasure fails on a healthy cluster: {error}"))
    }

    /// Drives one erasure beside other clients' writes, with up to this many faults.
    fn erase(&mut self, mut faults: u64) -> Result<Result<Receipt, Error>, String> {
        let table =
            self.stage.world.nodes().find_map(|(_, node)| node.table()).ok_or("no node has a table")?;
        let place = (table.as_ref().clone(), self.keyspace);
        let random = [self.stage.rng.any().into(), self.stage.rng.any().into()];
        let mut eraser =
            Eraser::new(place, self.erasure.clone(), random, self.now(), self.stage.world.setup.planted)
                .map_err(|error| error.text)?;
        let (client, until_ms, mut outcomes) =
            (self.any_client(), self.stage.now_ms() + ERASURE_MS_MAX, Vec::new());
        while self.stage.now_ms() < until_ms {
            match eraser.step(self.now(), std::mem::take(&mut outcomes)) {
                Step::Call(calls) => outcomes = self.stage.ask_all(client, calls),
                Step::Pause(ms) => {
                    self.write_beside();
                    // The phase that rewrites the logs has few steps, so each is more likely to get a fault.
                    let times = if eraser.progress().step() == "rewriting" { 3 } else { 30 };
                    if faults > 0 && self.stage.rng.once_in(times) {
                        faults -= 1;
                        self.fault()?;
                    }
                    self.stage.pass(ms);
                }
                Step::Done(result) => return Ok(result),
            }
        }
        Err(format!("the erasure does not end: {}", eraser.progress()))
    }

    /// Makes one unrelated write during the erasure, so that the logs keep growing. In a strong keyspace it is a
    /// transaction.
    fn write_beside(&mut self) {
        let (client, key) = (self.any_client(), format!("busy{}", self.stage.rng.below(8)));
        let call = match self.keyspace == KEYSPACE {
            true => transact(Transaction::new().then(Op::increment(&key, 1))),
            false => self.put(&key, "x"),
        };
        self.stage.call(client, call);
    }

    fn fault(&mut self) -> Result<(), String> {
        let node = self.stage.rng.index(self.stage.nodes.len());
        match self.stage.rng.below(5) {
            0 => self.restart(node, false),
            1 => self.restart(node, true),
            2 => self.stage.join().map(drop),
            3 => self.write_secret(0),
            _ => {
                let pause_ms = self.stage.rng.range(500, 7000);
                self.stage.pause(node, pause_ms);
                Ok(())
            }
        }
    }

    fn restart(&mut self, node: usize, loses_power: bool) -> Result<(), String> {
        let proc = self.stage.nodes[node];
        self.stage.world.crash(proc, loses_power);
        if loses_power {
            self.stage.world.procs[proc.0].reboot(&mut self.stage.rng);
        }
        self.stage.start(proc)
    }

    fn check_receipt(&self, receipt: &Receipt) -> Result<(), String> {
        self.find_secret().map_or(Ok(()), |place| Err(format!("a receipt, although {place}")))?;
        insist(!format!("{receipt:?}").contains(SECRET), || "the receipt names a key".to_owned())?;
        let is_right = self.keys.iter().all(|key| receipt.covers(key)) && !receipt.covers("kept0");
        insist(is_right, || "the receipt's hashes are of other keys".to_owned())
    }

    /// Checks the time after the erasure: no key comes back even after a power loss, the other keys are intact, and
    /// versions go on rising.
    fn check_future(&mut self) -> Result<(), String> {
        self.stage.world.climate = Climate::FAIR;
        for node in 0..self.stage.nodes.len() {
            self.restart(node, true)?;
        }
        self.stage.pass(12_000);
        self.find_secret().map_or(Ok(()), |place| Err(format!("some time after the receipt, {place}")))?;
        let erased = self.keys.iter().map(|key| (key.clone(), None));
        let kept = self.kept.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
        for (key, expected) in erased.chain(kept).collect::<Vec<_>>() {
            let found = match self.insisting(0, &Call::Get { item: Item::new(self.keyspace, key.clone()) })? {
                Answer::Found { values, .. } => values.first().map(|found| found.value.clone()),
                Answer::Missing { .. } | Answer::Stored { .. } | Answer::Told(_) => None,
            };
            insist(found.as_deref() == expected.as_ref().map(String::as_bytes), || {
                format!("{key} is {found:?} after the erasure, and not {expected:?}")
            })?;
        }
        let before = std::mem::take(&mut self.version);
        self.write_secret(0)?;
        insist(self.keyspace != KEYSPACE || self.version > before, || "a version has gone back".to_owned())
    }

    /// Describes a file that still has an erased key or value, if there is one.
    fn find_secret(&self) -> Option<String> {
        let search = |mut disk: SimDisk| {
            disk.list().unwrap_or_default().into_iter().find(|&file| {
                let bytes = disk.read(file).ok().flatten().unwrap_or_default();
                bytes.windows(SECRET.len()).any(|window| window == SECRET.as_bytes())
            })
        };
        self.stage.world.procs.iter().find_map(|process| {
            let file = search(process.disk.clone()).or_else(|| search(process.disk.synced_alone()))?;
            Some(format!("{} of {} has a key or a value", file.to_text(), process.name))
        })
    }

    /// Repeats a call until it succeeds.
    fn insisting(&mut self, client: usize, call: &Call) -> Result<Answer, String> {
        let until_ms = self.stage.now_ms() + 60_000;
        loop {
            let outcome: Outcome = self.stage.ask(client, call.clone());
            let Some(why) = failure(call, &outcome) else { return outcome.map_err(|error| error.text) };
            insist(self.stage.now_ms() < until_ms, || format!("a call keeps failing: {why}"))?;
            self.stage.pass(200);
        }
    }

    /// The client of a node that is up.
    fn any_client(&mut self) -> usize {
        let is_up = |&node: &usize| self.stage.world.procs[self.stage.nodes[node].0].is_up();
        let up: Vec<usize> = (0..NODES).filter(is_up).collect();
        self.stage.rng.pick(&up).copied().unwrap_or(0)
    }

    fn put(&self, key: &str, value: &str) -> Call {
        put(Item::new(self.keyspace, key.to_owned()), value.to_owned())
    }

    fn now(&self) -> Instant {
        Instant(self.stage.world.now_us)
    }
}
