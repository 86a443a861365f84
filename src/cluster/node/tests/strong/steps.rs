//! Transactions in a scenario: a client's, and runs that the test coordinates itself, one step at a time.

use crate::io::Input;
use crate::limits::LOCK_BREAK_MS;
use crate::tests::cluster::{CALLER, Cluster, KEYSPACE};
use crate::tests::terms;
use bytes::Bytes;
use gtstore_protocol::ring::{Durability, KeyspaceSettings};
use gtstore_protocol::types::{KeyspaceId, NodeId, RequestId, Stamp};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{
    Action, ClientRequest, Condition, DataRequest, KeyResult, Op, Terms, Transaction, TransactionCall,
    TransactionId, TransactionReply, Write,
};
use gtstore_protocol::wire::peer::{
    Address, Commit, End, Part, PartOp, PeerRequest, Plan, Run, Step, StepId, StepReply, StepRequest,
    TimeLeft, Verdict,
};
use std::sync::Arc;

const FAR: &str = "far";

/// The key that the helpers in the module `calls` read and write.
pub(super) fn key() -> Bytes {
    terms().key
}

/// A transaction of these operations.
pub(super) fn of(ops: impl IntoIterator<Item = Op>) -> Transaction {
    ops.into_iter().map(|op| op.in_keyspace(KEYSPACE)).fold(Transaction::new(), Transaction::then)
}

/// A transaction of these operations and a read in another keyspace, which forces it to take locks.
pub(super) fn across(ops: impl IntoIterator<Item = Op>) -> TransactionCall {
    TransactionCall::Run(of(ops).then(Op::get("far").in_keyspace(FAR)))
}

fn address(key: &[u8]) -> Address {
    Address { keyspace: KeyspaceId::FIRST_STRONG, key: Bytes::copy_from_slice(key) }
}

impl Cluster {
    /// The request of a new client.
    pub(super) fn call(&mut self, call: &TransactionCall) -> Write {
        Write { content: Content::Value(call.encoded()), ..self.command(Condition::Always, Action::Delete) }
    }

    /// Adds strong keyspaces until one has the same leader as the first. A transaction [`across`] these two must take
    /// locks.
    pub(super) fn with_locks(mut self) -> Self {
        for name in ["second", "third", FAR] {
            let settings = KeyspaceSettings::strong(3, Durability::Sync);
            self.change_table(|table| assert!(table.create_keyspace(name, settings).is_ok()));
        }
        self.pass(1500);
        self
    }

    /// Sends a client's request, and does not wait for its reply.
    pub(super) fn submit(&mut self, at: u32, write: &Write) -> RequestId {
        self.submit_of(at, &key(), write)
    }

    pub(super) fn submit_of(&mut self, at: u32, key: &[u8], write: &Write) -> RequestId {
        self.calls += 1;
        let key = Bytes::copy_from_slice(key);
        let terms = Terms { keyspace: KEYSPACE.to_owned(), key, ..terms() }.for_command();
        let (request, time_left) =
            (RequestId(self.calls), TimeLeft { ttl_ms: 2000, sent_us: self.now().mono.0 });
        let message =
            ClientRequest::Data { time_left, request: DataRequest::Put { terms, write: write.clone() } };
        self.tell(at, Input::Client { conn: CALLER, request, message });
        request
    }

    /// The reply to a request; none if it was refused.
    pub(super) fn reply(&mut self, id: RequestId) -> Option<TransactionReply> {
        self.until(|cluster| cluster.results.contains_key(&id));
        let KeyResult::Transaction(reply) = KeyResult::of(&self.results[&id]) else { return None };
        Some(reply)
    }

    pub(super) fn ask(&mut self, at: u32, call: &TransactionCall) -> TransactionReply {
        let write = self.call(call);
        let id = self.submit(at, &write);
        self.reply(id).unwrap()
    }

    pub(super) fn prepare(&mut self, at: u32, op: Op) -> TransactionId {
        self.ask(at, &TransactionCall::Prepare(of([op]))).results().unwrap().id
    }

    /// Has node `at` put the key by a transaction without locks, whether or not that node is the leader so far.
    pub(super) fn put_in_frame(&mut self, at: u32, value: &'static str) {
        let (run, then) =
            (self.run(), vec![PartOp { action: Some(Action::Put(value.into())), ttl_ms: None }]);
        let parts = vec![Arc::new(Part { then, ..Part::default() })];
        let plan =
            Arc::new(Plan { keys: vec![address(&key())], parts, then: vec![0], otherwise: Vec::new() });
        let reply = self.step(at, Address::record(run.transaction), Step::Whole { run, plan });
        assert!(matches!(reply, StepReply::Decided(_)), "{reply:?}");
    }

    /// Makes the first attempt ("run") of a new transaction, with node 3 as its supposed coordinator.
    pub(super) fn run(&mut self) -> Run {
        self.calls += 1;
        let transaction =
            TransactionId::from_bits(u128::from(self.calls) << 16 | u128::from(KeyspaceId::FIRST_STRONG.0));
        Run {
            number: self.calls,
            transaction,
            stamp: Stamp::at(self.now().wall),
            node: NodeId(3),
            starts: self.node(3).env.replica.identity.starts,
            prepares: false,
            patience_ms: LOCK_BREAK_MS.0,
        }
    }

    /// Locks a key for one action. Returns the lock's stamp.
    pub(super) fn lock(&mut self, at: u32, run: Run, key: &[u8], action: Action) -> Stamp {
        let part =
            Arc::new(Part { then: vec![PartOp { action: Some(action), ttl_ms: None }], ..Part::default() });
        match self.step(at, address(key), Step::Lock { run, part, waits: false }) {
            StepReply::Tried(trial) => trial.stamp,
            other => panic!("{other:?}"),
        }
    }

    /// Tries to commit a run whose highest lock has this stamp. Returns whether it is committed.
    pub(super) fn decide(&mut self, at: u32, run: Run, locked: Stamp) -> bool {
        self.send_verdict(at, run, locked) == StepReply::Done
    }

    pub(super) fn send_verdict(&mut self, at: u32, run: Run, locked: Stamp) -> StepReply {
        let verdict = Verdict {
            run,
            commit: Some(commit(locked)),
            keys: vec![address(&key())],
            reply: Bytes::new(),
            prepared: None,
        };
        self.step(at, Address::record(run.transaction), Step::Decide(Arc::new(verdict)))
    }

    pub(super) fn apply(&mut self, at: u32, run: Run, key: &[u8], locked: Stamp) {
        self.unlock(at, run, key, End::Commit(commit(locked)));
    }

    pub(super) fn unlock(&mut self, at: u32, run: Run, key: &[u8], end: End) {
        assert_eq!(self.step(at, address(key), Step::Unlock { run: run.number, end }), StepReply::Done);
    }

    pub(super) fn step(&mut self, at: u32, address: Address, step: Step) -> StepReply {
        self.calls += 1;
        let id = StepId { row: RequestId(self.calls), at: 0 };
        self.request(
            at,
            PeerRequest::Steps(vec![StepRequest { id, address, step, wait_ms: 2000, relays: false }]),
        );
        self.until(|cluster| cluster.stepped.contains_key(&id.row));
        self.stepped[&id.row].clone()
    }
}

fn commit(locked: Stamp) -> Commit {
    Commit { version: locked.next(), succeeded: true, at: None }
}
