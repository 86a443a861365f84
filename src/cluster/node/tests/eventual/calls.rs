//! A client's calls on the key of a scenario.

use crate::io::Input;
use crate::tests::cluster::{CALLER, Cluster};
use crate::tests::terms;
use gtstore_protocol::types::{ClientId, KeyspaceId, OpId, RequestId, Shard, Stamp};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::client::{ClientRequest, DATA_REQUEST, DataRequest, Terms, Write};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::peer::TimeLeft;

impl Cluster {
    /// Returns the value, "missing", or "failed".
    pub(super) fn fetch(&mut self, at: u32) -> String {
        self.fetch_with(at, terms())
    }

    pub(super) fn fetch_with(&mut self, at: u32, terms: Terms) -> String {
        self.serve(at, DataRequest::Get { terms })
    }

    #[track_caller]
    pub(super) fn store(&mut self, at: u32, value: &'static str) {
        let write = self.new_write(Content::Value(value.into()));
        assert_eq!(self.send_write(at, terms(), write), "stored");
    }

    #[track_caller]
    pub(super) fn remove(&mut self, at: u32) {
        let write = self.new_write(Content::Tombstone);
        assert_eq!(self.send_write(at, terms(), write), "stored");
    }

    /// Makes a write from a new client, with a later timestamp than all earlier writes.
    pub(super) fn new_write(&mut self, content: Content) -> Write {
        self.pass(10);
        self.calls += 1;
        let (op, stamp) = (OpId { client: ClientId(self.calls.into()), seq: 1 }, Stamp::at(self.now().wall));
        Write { op, attempt: 0, stamp, context: None, content, ttl_ms: None }
    }

    /// Returns "stored", "unknown", or "failed".
    pub(super) fn send_write(&mut self, at: u32, terms: Terms, write: Write) -> String {
        self.serve(at, DataRequest::Put { terms, write })
    }

    pub(super) fn shard(&self) -> Shard {
        (KeyspaceId(0), self.node(1).table().unwrap().sector_of(&terms().key))
    }

    /// Whether a node has the key's value or its tombstone.
    pub(super) fn has_key(&self, at: u32) -> bool {
        self.node(at).engine().outline(self.shard(), &terms().key).is_some()
    }

    /// Hands a node a request that was sent at `sent_us`, as the frame in which it comes from a socket.
    pub(super) fn send_frame(&mut self, at: u32, sent_us: u64, request: DataRequest) -> RequestId {
        self.calls += 1;
        let (id, mut body) = (RequestId(self.calls), Writer::default());
        ClientRequest::Data { time_left: TimeLeft { ttl_ms: 2000, sent_us }, request }.encode(&mut body);
        let frame = Frame { kind: DATA_REQUEST, request: id, body: body.into_bytes() };
        self.tell(at, Input::Requests(vec![(CALLER, frame)]));
        id
    }

    fn serve(&mut self, at: u32, request: DataRequest) -> String {
        let id = self.send_frame(at, self.now().mono.0, request);
        self.answer(id)
    }
}
