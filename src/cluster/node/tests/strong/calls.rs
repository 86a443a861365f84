//! Calls on the keys of a scenario, which mostly has one. They arrive as forwarded requests, so the node that is asked
//! tries to lead.

use crate::io::Input;
use crate::tests::cluster::{CALLER, Cluster, KEYSPACE};
use crate::tests::terms;
use gtstore_protocol::types::{ClientId, KeyspaceId, NodeId, OpId, RequestId, SectorId, Shard, Stamp};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{
    Action, ClientRequest, Command, Condition, DataRequest, KeyResult, Rejection, Terms, Write,
};
use gtstore_protocol::wire::peer::{PeerRequest, TimeLeft};

pub(super) const SHARD: Shard = (KeyspaceId::FIRST_STRONG, SectorId(0));

pub(super) fn terms_of(key: &[u8]) -> Terms {
    Terms { keyspace: KEYSPACE.to_owned(), key: key.to_vec().into(), ..terms() }
}

impl Cluster {
    /// Returns the value, "missing", or "failed".
    pub(super) fn get(&mut self, at: u32) -> String {
        self.get_of(at, &terms().key)
    }

    pub(super) fn get_of(&mut self, at: u32, key: &[u8]) -> String {
        let id = self.begin_get_of(at, key);
        self.answer(id)
    }

    pub(super) fn begin_get_of(&mut self, at: u32, key: &[u8]) -> RequestId {
        self.forward(at, DataRequest::Get { terms: terms_of(key) })
    }

    /// Sends a get to node `at` as a client does, and not as a forwarder. That node must then involve the leader.
    pub(super) fn get_through(&mut self, at: u32) -> String {
        let id = self.begin_get_through(at);
        self.answer(id)
    }

    pub(super) fn begin_get_through(&mut self, at: u32) -> RequestId {
        self.calls += 1;
        let (request, time_left) =
            (RequestId(self.calls), TimeLeft { ttl_ms: 2000, sent_us: self.now().mono.0 });
        let message =
            ClientRequest::Data { time_left, request: DataRequest::Get { terms: terms_of(&terms().key) } };
        self.tell(at, Input::Client { conn: CALLER, request, message });
        request
    }

    pub(super) fn put(&mut self, at: u32, value: &'static str) -> String {
        self.act(at, Action::Put(value.into()))
    }

    pub(super) fn act(&mut self, at: u32, action: Action) -> String {
        let write = self.command(Condition::Always, action);
        self.attempt(at, &write)
    }

    /// The command of a new client.
    pub(super) fn command(&mut self, condition: Condition, action: Action) -> Write {
        self.calls += 1;
        let (op, stamp) = (OpId { client: ClientId(self.calls.into()), seq: 1 }, Stamp::at(self.now().wall));
        let content = Content::Value(Command::new(condition, action).encoded());
        Write { op, attempt: 0, stamp, context: None, content, ttl_ms: None }
    }

    /// Returns "applied", "unmet", "unknown", "disk full", or "failed".
    pub(super) fn attempt(&mut self, at: u32, write: &Write) -> String {
        let id = self.begin(at, write);
        self.answer(id)
    }

    /// Sends a command, and does not wait for its answer.
    pub(super) fn begin(&mut self, at: u32, write: &Write) -> RequestId {
        self.begin_of(at, &terms().key, write)
    }

    pub(super) fn begin_of(&mut self, at: u32, key: &[u8], write: &Write) -> RequestId {
        self.forward(at, DataRequest::Put { terms: terms_of(key).for_command(), write: write.clone() })
    }

    /// Deletes the key, and waits until the node has removed its tombstone.
    pub(super) fn delete_and_reap(&mut self, at: u32) {
        assert_eq!(self.act(at, Action::Delete), "applied");
        self.until(|cluster| !cluster.stores_key(at));
    }

    pub(super) fn stores_key(&self, at: u32) -> bool {
        self.node(at).engine().count(SHARD) > 0
    }

    pub(super) fn ask_for_checkpoint(&mut self, leader: u32) {
        self.request(leader, PeerRequest::Tend { shard: SHARD, stale: Vec::new() });
    }

    fn forward(&mut self, at: u32, request: DataRequest) -> RequestId {
        let time_left = TimeLeft { ttl_ms: 2000, sent_us: self.now().mono.0 };
        self.request(at, crate::tests::forward(time_left, SHARD.0, request))
    }

    pub(in crate::tests) fn answer(&mut self, id: RequestId) -> String {
        self.until(|cluster| cluster.results.contains_key(&id));
        let text = match KeyResult::of(&self.results[&id]) {
            KeyResult::Effect(effect) => format!("{:?}", effect.status),
            KeyResult::Found(values) => String::from_utf8_lossy(&values[0].value).into_owned(),
            KeyResult::Missing => "missing".to_owned(),
            KeyResult::Refused(Rejection::DiskFull { .. }) => "disk full".to_owned(),
            KeyResult::Refused(reason) => format!("{:?}", reason.outcome()),
            KeyResult::Stored => "stored".to_owned(),
            other @ (KeyResult::Transaction(_) | KeyResult::Redis(_)) => {
                panic!("a command was answered with {other:?}")
            }
        };
        text.to_lowercase()
    }

    pub(super) fn request(&mut self, at: u32, message: PeerRequest) -> RequestId {
        self.calls += 1;
        let request = RequestId(self.calls);
        self.tell(at, Input::Peer { conn: CALLER, from: NodeId(at % 3 + 1), request, message });
        request
    }
}
