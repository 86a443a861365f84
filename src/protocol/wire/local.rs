//! Requests from the Redis port and from watches to the node in the same process. They are never encoded.

use super::client::DataRequest;
use super::peer::{Item, KeyFilter, Poll, Position, Scan, Spot, Survey, Tally, WaitNote};
use crate::ring::{Durability, Placement};
use crate::types::{ConnId, Incarnation, Instant, Key, KeyspaceId, NodeId, RequestId, Shard};
use bytes::Bytes;

/// The id of the pseudo-connection on which the node answers local reads and writes. No real connection has this id.
pub const CONN: ConnId = ConnId(u64::MAX - 1);
/// The id of the pseudo-connection on which the HTTP port asks the server in its process. No socket has this id.
pub const HTTP_CONN: ConnId = ConnId(0);
/// The request id of the deletes that the node itself makes to evict keys. Nothing waits for their replies.
pub const UNAWAITED: RequestId = RequestId(u32::MAX as u64);

/// A request from the Redis port or a watch to the node in its own process.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LocalRequest {
    /// Reads and writes, each with the default timeout.
    Data(Vec<(RequestId, DataRequest)>),
    /// Get a page of the cluster's keys that pass a filter. Its prefix needs level 11, and its pattern level 12.
    Scan(RequestId, Scan, KeyFilter),
    /// Pub/sub operations, to be carried out in order.
    Channels(Vec<ChannelOrder>),
    /// Ask a node for the names of the keys that have changed there. No reply comes if the link to that node breaks.
    Poll(RequestId, NodeId, Poll),
    /// Tell the leaders of some keys which blocked Redis commands, such as BLPOP, wait for those keys. The replies name
    /// the commands to wake.
    Wait(Vec<WaitNote>),
    /// Whether the Redis port has popped elements whose loans it has yet to settle. A node does not stop meanwhile.
    Lending(bool),
    /// The Redis port has answered GETs of these keys from the node's read lease. The node counts them, and renews it.
    LeasedGets(Vec<(Shard, Key)>),
    /// Keep these writes from running, unless they have run. They wait for a slow link, and their clients have left.
    GiveUp(Vec<RequestId>),
    /// Have the manager create this strong keyspace. There is no reply: the keyspace appears in a later table.
    Keyspace(String, Durability, Placement),
    /// Have the manager make another owner the leader of this keyspace.
    Failover {
        /// The id for the reply.
        request: RequestId,
        /// The keyspace.
        keyspace: KeyspaceId,
        /// The node that is not to lead any more.
        from: NodeId,
    },
    /// Have the manager replace this strong keyspace by an empty one.
    Flush {
        /// The id for the reply.
        request: RequestId,
        /// The keyspace.
        keyspace: KeyspaceId,
        /// The name by which the client knows the keyspace. The flush is declined if it has another by now.
        name: String,
    },
}

/// The reply to [`LocalRequest::Failover`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FailedOver {
    /// This node's table has the new leader.
    Done,
    /// This node already waits for a failover of the keyspace.
    InProgress,
    /// No other owner is fit to lead, and has a Redis port.
    NoSuccessor,
    /// The leader stays, for this reason.
    Refused(String),
    /// The manager has not answered, and may yet move the leader.
    Unknown,
}

/// The reply to [`LocalRequest::Flush`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Flushed {
    /// The keyspace has been replaced: no request that starts from now on sees the old keys.
    Replaced,
    /// The keyspace has not been replaced, and will not be. The keys must be deleted one by one.
    Declined,
    /// The keyspace may have been replaced, or may still be. It accepts no writes until that is decided.
    Unknown,
}

/// The reply to a scan: all keys from a position up to another. An empty page need not be the last.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyPage {
    /// The keys, in scan order.
    pub keys: Vec<ListedKey>,
    /// Where the next page begins; `None` on the last page.
    pub next: Option<Position>,
}

/// A key that has a value, or may have one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListedKey {
    pub key: Key,
    /// True if the key certainly has a value. If false, only a read can tell: a transaction has locked the key, or its
    /// copies differ.
    pub is_sure: bool,
}

/// A pub/sub operation that the Redis front end asks of the node in its process. If it has a `ticket`, the node reports
/// its completion with one [`ChannelEvent::Done`] that has that ticket.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ChannelOrder {
    /// Send a PUBSUB query or an invalidation to every node that it may concern, this one included.
    Send { ticket: Option<u64>, item: Item },
    /// The same for a published message or a cue, which waits for its place in the order of messages. That is its
    /// `spot` if its job has run in an announced batch. Otherwise the leader of `database` gives it the next place.
    Queue { ticket: Option<u64>, item: Item, spot: Option<Spot>, database: KeyspaceId, is_change: bool },
    /// All items of this [announced](ChannelEvent::Announced) batch are queued.
    EndBatch(u64),
    /// Ask the other nodes for their parts of a command that covers all nodes.
    Survey { ticket: u64, question: Survey },
    /// Send this node's new subscription filter to all nodes.
    Listen { ticket: Option<u64>, filter: Bytes },
    /// Set the classes of keyspace notifications at all nodes.
    Configure { ticket: u64, classes: u16 },
    /// The answer to the oldest [`ChannelEvent::Item`] that has not been answered yet.
    Answer(Origin, Tally),
}

/// A pub/sub event that a node reports to its Redis port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ChannelEvent {
    /// A message, a PUBSUB query or a survey from any node. `published` is an upper bound on when it was sent.
    Item { origin: Origin, published: Instant, item: Item },
    /// The operation with this ticket is complete: each node has carried it out, or is no longer waited for.
    Done { ticket: u64, tallies: Vec<Tally> },
    /// Subscriptions that were made between these times may have missed a message.
    Missed { from: Instant, to: Instant },
    /// A leader has announced this node's batch with this seed.
    Announced(u64),
}

/// The sender of a pub/sub item, and the item's number in that sender's stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Origin {
    pub node: NodeId,
    pub life: Incarnation,
    pub number: u64,
}
