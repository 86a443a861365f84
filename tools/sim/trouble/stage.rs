//! The test fixture of the scripted scenarios: a cluster on a reliable network with a strong keyspace, a client at each
//! node, and the record of their calls.

use crate::climate::Climate;
use crate::insist;
use crate::process::ProcId;
use crate::swarm::{Setup, Tuning};
use crate::workload::{create_keyspace, put};
use crate::world::{Outside, World};
use gtstore_engine::testing::Rng;
use gtstore_protocol::client::{Answer, Call, CallId, ErrorKind, Item, Outcome, Target};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Durability, Edit, KeyspaceSettings};
use gtstore_protocol::types::{KeyspaceId, Shard};
use gtstore_protocol::wire::client::{
    Action, Command, Condition, Op, Payload, Status, Transaction, TransactionCall,
};
use std::ops::Range;

pub(super) const KEYSPACE: &str = "strong";
pub(super) const FAR: &str = "far";
pub(super) const TUNING: Tuning = Tuning { cache_bytes: 1 << 20, segment_bytes: 1 << 20, ..Tuning::SMALL };

pub(super) struct Stage {
    pub(super) world: World,
    pub(super) rng: Rng,
    pub(super) nodes: Vec<ProcId>,
    /// The client of each node.
    pub(super) clients: Vec<ProcId>,
    /// The client of the manager.
    admin: ProcId,
    pub(super) calls: Vec<Made>,
    /// Restarts and operator actions that have come due. A script that causes them must carry them out.
    pub(super) orders: Vec<Outside>,
}

/// The record of one call.
pub(super) struct Made {
    pub(super) request: Call,
    pub(super) began_ms: u64,
    /// When the call ended, in milliseconds, and its outcome.
    pub(super) ended: Option<(u64, Outcome)>,
}

/// A call that has ended.
struct Ended<'a> {
    took_ms: u64,
    outcome: &'a Outcome,
    /// Why the call has not done its work; `None` if it has.
    failure: Option<String>,
}

/// A range of indexes into the record of calls.
pub(super) type Calls = Range<usize>;

impl Stage {
    pub(super) fn new(seed: u64, nodes: usize, tuning: Tuning, planted: Planted) -> Result<Self, String> {
        let mut rng = Rng::new(seed);
        let world = World::new(rng.any(), Climate::FAIR, Setup { tuning, planted, ..Setup::default() });
        let mut stage = Self::on(world, nodes, rng)?;
        stage.create(KEYSPACE)?;
        Ok(stage)
    }

    /// Forms a cluster in this world, without a strong keyspace.
    pub(super) fn on(mut world: World, nodes: usize, mut rng: Rng) -> Result<Self, String> {
        world.form(nodes, &mut rng)?;
        let clients = world.add_clients("client", 0, &mut rng);
        let admin = world.add_client("admin", "manager", 0, &mut rng);
        let procs = world.nodes().map(|(proc, _)| proc).collect();
        Ok(Self { world, rng, nodes: procs, clients, admin, calls: Vec::new(), orders: Vec::new() })
    }

    /// Makes the second keyspace that [`with_locks`] needs.
    pub(super) fn allow_locks(&mut self) -> Result<(), String> {
        self.create(FAR)
    }

    fn create(&mut self, keyspace: &str) -> Result<(), String> {
        self.create_with(keyspace, KeyspaceSettings::strong(3, Durability::Sync))
    }

    pub(super) fn create_with(&mut self, keyspace: &str, settings: KeyspaceSettings) -> Result<(), String> {
        self.administer(create_keyspace(keyspace, settings))
    }

    /// Changes a keyspace, and returns its id.
    pub(super) fn edit(&mut self, keyspace: &str, edit: &Edit) -> Result<KeyspaceId, String> {
        let found = self.world.nodes().find_map(|(_, node)| Some(node.table()?.keyspace(keyspace)?.0));
        let id = found.ok_or("no such keyspace")?;
        self.administer(Call::Ask { to: Target::Manager, request: edit.request(id) }).map(|()| id)
    }

    fn administer(&mut self, call: Call) -> Result<(), String> {
        self.clients.push(self.admin);
        self.ask(self.clients.len() - 1, call).map_err(|error| error.text)?;
        self.clients.pop();
        self.pass(3000);
        Ok(())
    }

    /// Fails if a process has ended by itself, or the world has seen a violation, such as an early acknowledgement.
    pub(super) fn finish(&self) -> Result<(), String> {
        insist(self.world.fatal.is_empty(), || self.world.fatal.join("; "))
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.world.now_us / 1000
    }

    pub(super) fn pass(&mut self, ms: u64) {
        self.pass_us(ms * 1000);
    }

    pub(super) fn pass_us(&mut self, us: u64) {
        let until_us = self.world.now_us + us;
        self.world.order(us, Outside::Fault);
        while self.world.now_us < until_us {
            self.step();
        }
    }

    /// Begins a call at the client of the node with this index.
    pub(super) fn call(&mut self, client: usize, request: Call) -> usize {
        self.call_as(self.clients[client], request)
    }

    /// Begins a call to the manager, and returns its index.
    pub(super) fn call_manager(&mut self, request: Call) -> usize {
        self.call_as(self.admin, request)
    }

    fn call_as(&mut self, client: ProcId, request: Call) -> usize {
        let call = CallId(self.calls.len() as u64);
        self.calls.push(Made { request: request.clone(), began_ms: self.now_ms(), ended: None });
        self.world.call(client, call, request);
        self.calls.len() - 1
    }

    /// Makes a call, and waits for its outcome.
    pub(super) fn ask(&mut self, client: usize, request: Call) -> Outcome {
        let call = self.call(client, request);
        self.outcome(call)
    }

    /// Makes calls together, and waits for their outcomes.
    pub(super) fn ask_all(&mut self, client: usize, requests: Vec<Call>) -> Vec<Outcome> {
        let calls: Vec<usize> = requests.into_iter().map(|request| self.call(client, request)).collect();
        calls.into_iter().map(|call| self.outcome(call)).collect()
    }

    /// A call's outcome, if it has ended.
    pub(super) fn outcome_of(&self, call: usize) -> Option<&Outcome> {
        self.calls[call].ended.as_ref().map(|(_, outcome)| outcome)
    }

    /// Waits for a call's outcome.
    pub(super) fn outcome(&mut self, call: usize) -> Outcome {
        loop {
            match &self.calls[call].ended {
                Some((_, outcome)) => return outcome.clone(),
                None => self.step(),
            }
        }
    }

    /// For `ms`, begins a call every `gap_ms` at the next client, whether or not earlier ones have ended. `make` gets
    /// the call's number.
    pub(super) fn load(&mut self, ms: u64, gap_ms: u64, make: impl Fn(usize) -> Call) -> Calls {
        let all: Vec<usize> = (0..self.clients.len()).collect();
        self.load_through(&all, ms, gap_ms, make)
    }

    /// Like [`load`](Self::load), but uses only these clients.
    pub(super) fn load_through(
        &mut self,
        clients: &[usize],
        ms: u64,
        gap_ms: u64,
        make: impl Fn(usize) -> Call,
    ) -> Calls {
        let first = self.calls.len();
        for &client in clients.iter().cycle().take((ms / gap_ms) as usize) {
            self.call(client, make(self.calls.len()));
            self.pass(gap_ms);
        }
        first..self.calls.len()
    }

    /// For `ms`, has this many callers make one call after the other. `make` gets the caller's number.
    pub(super) fn repeat(&mut self, callers: usize, ms: u64, make: impl Fn(usize) -> Call) -> Calls {
        let (first, until_ms, mut latest) = (self.calls.len(), self.now_ms() + ms, vec![None; callers]);
        while self.now_ms() < until_ms {
            for (caller, latest) in latest.iter_mut().enumerate() {
                if latest.is_none_or(|call: usize| self.calls[call].ended.is_some()) {
                    *latest = Some(self.call(caller % self.clients.len(), make(caller)));
                }
            }
            self.pass(10);
        }
        first..self.calls.len()
    }

    /// Waits until these calls have ended, and returns them.
    fn ended(&mut self, calls: Calls) -> impl Iterator<Item = Ended<'_>> {
        while self.calls[calls.clone()].iter().any(|call| call.ended.is_none()) {
            self.pass(100);
        }
        self.calls[calls].iter().filter_map(|call| {
            let (ended_ms, outcome) = call.ended.as_ref()?;
            Some(Ended {
                took_ms: ended_ms - call.began_ms,
                outcome,
                failure: failure(&call.request, outcome),
            })
        })
    }

    /// Checks that all these calls succeed, each within `within_ms`.
    pub(super) fn all_succeed(&mut self, calls: Calls, within_ms: u64, when: &str) -> Result<(), String> {
        let count = calls.len();
        let bad: Vec<_> =
            self.ended(calls).filter(|it| it.failure.is_some() || it.took_ms > within_ms).collect();
        insist(bad.is_empty(), || {
            let (took_ms, error) = (bad[0].took_ms, bad[0].failure.as_deref().unwrap_or("it succeeded"));
            format!(
                "{when}, {} of {count} calls failed or were late; the first after {took_ms} ms: {error}",
                bad.len()
            )
        })
    }

    /// How many of these calls have succeeded, and how many have an unknown outcome.
    pub(super) fn count(&mut self, calls: Calls) -> (usize, usize) {
        self.ended(calls).fold((0, 0), |(done, unknown), call| match call.outcome {
            Ok(_) => (done + usize::from(call.failure.is_none()), unknown),
            Err(error) => (done, unknown + usize::from(error.kind == ErrorKind::Unknown)),
        })
    }

    /// The elections that all nodes have begun.
    pub(super) fn elections(&self) -> u64 {
        self.world.nodes().map(|(_, node)| node.strong_counts().elections).sum()
    }

    /// The most keys that any node stores in the strong keyspace or the default one, deleted and expired keys included.
    pub(super) fn keys_held(&self, keyspace: &str) -> u64 {
        let is_wanted = |shard: &Shard| shard.0.is_strong() == (keyspace == KEYSPACE);
        let held = |node: &gtstore_node::Node| {
            let shards = node.engine().places(Shard::default()).filter(is_wanted);
            shards.map(|shard| node.engine().walk(shard, None).count() as u64).sum()
        };
        self.world.nodes().map(|(_, node)| held(node)).max().unwrap_or(0)
    }

    /// The indexes of a strong key's owners, its leader first.
    pub(super) fn owners(&self, key: &str) -> Vec<usize> {
        let Some(table) = self.world.nodes().find_map(|(_, node)| node.table()) else { return Vec::new() };
        let keyspace = table.keyspace(KEYSPACE).map(|(id, _)| id).unwrap_or_default();
        let leaders = table.leaders_of((keyspace, table.sector_of(key.as_bytes())));
        let procs = leaders.map(|node| self.world.proc_of(node));
        procs.filter_map(|proc| self.nodes.iter().position(|&node| Some(node) == proc)).collect()
    }

    /// Stops a node's process for a while.
    pub(super) fn pause(&mut self, node: usize, ms: u64) {
        self.world.pause(self.nodes[node], ms * 1000);
    }

    /// Makes every sync on every disk take this long.
    pub(super) fn set_syncs(&mut self, ms: u64) {
        self.world.procs.iter_mut().for_each(|process| process.sync_us = Some(ms * 1000));
    }

    /// Starts a node again.
    pub(super) fn start(&mut self, proc: ProcId) -> Result<(), String> {
        self.world.start(proc, self.rng.any().into())
    }

    /// Starts a further node.
    pub(super) fn join(&mut self) -> Result<ProcId, String> {
        let proc = self.world.add_node();
        self.nodes.push(proc);
        self.start(proc).map(|()| proc)
    }

    fn step(&mut self) {
        self.orders.extend(self.world.step().filter(|order| !matches!(order, Outside::Fault)));
        for (_, call, outcome) in std::mem::take(&mut self.world.done) {
            self.calls[call.0 as usize].ended = Some((self.now_ms(), outcome));
        }
    }
}

/// Why a call has not done its work; `None` if it has. The answer must be of the request's kind, and a command or
/// transaction can be answered without having been applied.
pub(super) fn failure(request: &Call, outcome: &Outcome) -> Option<String> {
    let answer = match outcome {
        Ok(answer) => answer,
        Err(error) => return Some(error.text.clone()),
    };
    let is_right = match request {
        Call::Get { .. } => matches!(answer, Answer::Found { .. } | Answer::Missing { .. }),
        Call::Delete { .. } => matches!(answer, Answer::Stored { .. }),
        Call::Ask { .. } => matches!(answer, Answer::Told(_)),
        Call::Put { item, value, .. } => match Payload::of(item.quorum, Some(&value[..])) {
            Payload::Value(_) | Payload::Tombstone => matches!(answer, Answer::Stored { .. }),
            Payload::Command(_) => answer.effect().is_some_and(|effect| effect.status == Status::Applied),
            Payload::Transaction(_) => {
                return answer.transaction().and_then(|reply| reply.results()).err().map(|error| error.text);
            }
        },
    };
    (!is_right).then(|| format!("it was answered {answer:?}"))
}

/// A command on a strong key.
pub(super) fn command(key: &str, condition: Condition, action: Action) -> Call {
    Command::new(condition, action).call(Item::new(KEYSPACE, key.to_owned()))
}

pub(super) fn get(key: &str) -> Call {
    Call::Get { item: Item::new(KEYSPACE, key.to_owned()) }
}

/// A put of a new key that expires after half a second.
pub(super) fn short_lived(keyspace: &str, number: usize) -> Call {
    put(Item { ttl_ms: Some(500), ..Item::new(keyspace, format!("short{number}")) }, "v")
}

/// A transaction in the strong keyspace.
pub(super) fn transact(transaction: Transaction) -> Call {
    transaction_call(TransactionCall::Run(transaction))
}

pub(super) fn transaction_call(call: TransactionCall) -> Call {
    call.call(KEYSPACE).unwrap_or_else(|_| get(""))
}

/// Adds a read of a unique key in another keyspace. The transaction then cannot commit in one Paxos round, and must
/// lock its keys.
pub(super) fn with_locks(transaction: Transaction, number: usize) -> Transaction {
    transaction.then(Op::get(format!("far{number}")).in_keyspace(FAR))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_of_the_auditor_fails_the_trouble() {
        let mut stage = Stage::new(1, 3, TUNING, Planted::NONE).unwrap();
        assert_eq!(stage.finish(), Ok(()));
        stage.world.fatal.push("too early".to_owned());
        assert_eq!(stage.finish(), Err("too early".to_owned()));
    }

    #[test]
    fn a_call_that_is_answered_but_not_applied_has_not_succeeded() {
        let mut stage = Stage::new(1, 3, TUNING, Planted::NONE).unwrap();
        stage.ask(0, put(Item::new(KEYSPACE, "text"), "v")).unwrap();
        for (key, is_applied) in [("number", true), ("text", false)] {
            let increment = transact(Transaction::new().then(Op::increment(key, 1)));
            for request in [command(key, Condition::Always, Action::Add(1)), increment] {
                let call = stage.call(0, request);
                assert_eq!(stage.count(call..call + 1), (usize::from(is_applied), 0));
                assert_eq!(stage.all_succeed(call..call + 1, u64::MAX, key).is_ok(), is_applied);
            }
        }
    }
}
