//! The inputs and outputs of a storage node. Each `request` is the id that the sender of the request has chosen.

use bytes::Bytes;
use gtstore_engine::{DiskEvent, DiskRequest, ReadDone, ReadRequest};
use gtstore_protocol::transport::Load;
use gtstore_protocol::types::{ConnId, Dot, Key, NodeId, RequestId, Shard};
use gtstore_protocol::version::VersionVector;
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::backup::{BackupReply, BackupRequest};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, Rejection};
use gtstore_protocol::wire::codec::DecodeError;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::local::{ChannelEvent, FailedOver, Flushed, KeyPage, LocalRequest};
use gtstore_protocol::wire::manager::{ManagerToNode, NodeToManager};
use gtstore_protocol::wire::peer::{FORWARDED, Names, PeerReply, PeerRequest};
use std::ops::Range;

/// An event that the server, or the simulator, passes to a storage node.
#[derive(Clone, PartialEq, Debug)]
pub enum Input {
    /// A client or peer has opened a connection for its requests. Its Hello was sent at `sent_us`, in
    /// microseconds by the dialer's monotonic clock. The node keeps that time until
    /// [`Node::forget_connection`](crate::Node::forget_connection).
    Opened { conn: ConnId, sent_us: u64 },
    /// Clients' reads and writes, still encoded, singly or in packs. The node reads them in place.
    Requests(Vec<(ConnId, Frame)>),
    /// Any request of a client, decoded.
    Client { conn: ConnId, request: RequestId, message: ClientRequest },
    /// A request of a program that takes a backup.
    Backup { conn: ConnId, request: RequestId, message: BackupRequest },
    /// A request of the Redis port or of a watch in this process.
    Local(LocalRequest),
    /// A peer's request, on a link that the peer dialed.
    Peer { conn: ConnId, from: NodeId, request: RequestId, message: PeerRequest },
    /// A peer's reply, on a link that this node dialed.
    PeerReply { from: NodeId, request: RequestId, message: PeerReply },
    /// A link that this node dialed is open.
    LinkUp { peer: NodeId, lane: Lane },
    /// A link that this node dialed has closed. Its requests in flight get no reply.
    LinkDown { peer: NodeId, lane: Lane },
    /// A link that this node dialed has a backlog. It is reported every `LOAD_REPORT_MS` while that lasts.
    LinkLoaded { peer: NodeId, lane: Lane, load: Load },
    /// The connection to the manager is open.
    ManagerUp,
    /// The connection to the manager is gone.
    ManagerDown,
    /// A message from the manager.
    Manager(ManagerToNode),
    /// An event about the access list.
    Access(gtstore_access::NodeInput),
    /// Progress of disk writes, or a change in free space.
    Disk(DiskEvent),
    /// A disk read has finished or failed.
    Read(ReadDone),
    /// The end of a turn of the event loop. Its batches go to the peers, then its records to the disk. A calm turn
    /// was short and drained all sockets, so the next messages have not queued here.
    TurnEnd { is_calm: bool },
    /// The deadline has passed.
    Tick,
    /// The operator stops the process. Requests in flight are finished first.
    Stop,
}

/// An effect that a storage node requests. Effects are carried out in order.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    /// Reply to a client. A closed connection is not an error.
    Reply { conn: ConnId, request: RequestId, message: ClientReply },
    /// Reply to a program that takes a backup.
    Backup { conn: ConnId, request: RequestId, message: BackupReply },
    /// Reply to all reads or writes of a batch.
    Answers(Answers),
    /// Reply to a [`LocalRequest::Scan`] with the keys, or why they cannot be listed now.
    Page { request: RequestId, page: Result<KeyPage, Rejection> },
    /// The reply to a flush of the Redis port.
    Flushed { request: RequestId, outcome: Flushed },
    /// Reply to a [`LocalRequest::Failover`].
    FailedOver { request: RequestId, outcome: FailedOver },
    /// Reply to a [`LocalRequest::Poll`].
    Names { request: RequestId, names: Names },
    /// Pass these pub/sub events to the Redis port.
    Channels(Vec<ChannelEvent>),
    /// Reply to a [`LocalRequest::Wait`]: these waiters are to try their commands, in this order.
    Woken(Vec<u64>),
    /// Close the connection of a client whose request is malformed.
    Reject { conn: ConnId, error: DecodeError },
    /// Close a link that a peer has dialed, if it is still open.
    Close(ConnId),
    /// Reply to a peer on the link that it dialed.
    PeerReply { conn: ConnId, request: RequestId, message: PeerReply },
    /// Send a request to a peer, on an open link that this node dialed. With `may_wait` it can stay in the send buffer
    /// for a few milliseconds, to leave together with later requests.
    Peer { to: NodeId, lane: Lane, request: RequestId, message: PeerRequest, may_wait: bool },
    /// Keep a link to this peer open, and redial when it breaks. A later `Connect` replaces the address. Brief links
    /// come and go all the time, which is not worth a line in the log.
    Connect { peer: NodeId, lane: Lane, addr: String, is_brief: bool },
    /// Close a link to this peer and stop dialing it.
    Disconnect { peer: NodeId, lane: Lane },
    /// Send a message to the manager. Emitted only while connected.
    Manager(NodeToManager),
    /// The manager does not answer. If there are others, close the connection and dial the next.
    ManagerIsSilent,
    /// An effect of the access list.
    Access(gtstore_access::Output),
    /// A key was reaped or its context trimmed. It had `context`, and the siblings in `left` remain. The simulator
    /// needs this to account for acknowledged writes.
    Reaped { at: Shard, key: Key, context: VersionVector, left: Vec<Dot> },
    /// Write to the disk.
    Disk(DiskRequest),
    /// Read from the disk.
    Read(ReadRequest),
    /// The node has joined or begun a new incarnation. Links and listeners must update their Hello.
    IdentityChanged,
    /// All requests in flight are finished, and the process may exit.
    Stopped,
    /// The process must end at once, with this message and a failing exit code.
    Fatal(String),
    /// A live process at this address has this node's id. Set the directory's contents aside and start as a new node.
    Taken(String),
    /// This node has left the cluster: nothing depends on its process or its data any more.
    Left,
}

/// The replies to a batch, encoded. The body of each is `by` followed by its part of `results`.
#[derive(Clone, PartialEq, Debug)]
pub struct Answers {
    /// The encoded provenance, which all replies of the batch share.
    pub by: Bytes,
    pub results: Bytes,
    /// The receivers: clients, and peers that forwarded a request.
    pub to: Vec<Answer>,
}

/// One reply among [`Answers`].
#[derive(Clone, PartialEq, Debug)]
pub struct Answer {
    pub conn: ConnId,
    pub request: RequestId,
    pub kind: u8,
    /// This reply's range in `Answers::results`.
    pub result: Range<usize>,
}

impl Answers {
    /// The two parts of a reply's body.
    #[must_use]
    pub fn body(&self, answer: &Answer) -> [&[u8]; 2] {
        [&self.by, &self.results[answer.result.clone()]]
    }

    /// A reply as an output of its own, for a receiver in this process.
    #[must_use]
    pub fn decoded(&self, answer: &Answer) -> Output {
        let (&Answer { conn, request, kind, .. }, body) = (answer, self.body(answer).concat().into());
        let output = match kind {
            FORWARDED => {
                PeerReply::decode(kind, body).map(|message| Output::PeerReply { conn, request, message })
            }
            _ => ClientReply::decode(kind, body).map(|message| Output::Reply { conn, request, message }),
        };
        output
            .unwrap_or_else(|error| Output::Fatal(format!("this node has encoded an invalid reply: {error}")))
    }
}

/// Which of the two links to a peer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Lane {
    /// Requests that clients wait for.
    Foreground,
    /// Transfer and repair, kept apart so that client requests never queue behind them.
    Bulk,
}
