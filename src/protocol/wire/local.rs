//! What the Redis port and watches ask of the node in their process. These requests are never encoded.

use super::client::DataRequest;
use super::peer::{Item, Poll, Position, Scan, Tally, WaitNote};
use crate::ring::Durability;
use crate::types::{ConnId, Incarnation, Instant, Key, KeyspaceId, NodeId, RequestId};
use bytes::Bytes;

/// The pseudo-connection on which the node answers their reads and writes. No real one has this id.
pub const CONN: ConnId = ConnId(u64::MAX - 1);
/// The id of the deletes that the node makes itself. Nobody on that connection awaits their replies.
pub const UNAWAITED: RequestId = RequestId(u32::MAX as u64);

/// A request from the Redis port or a watch to the node in its own process.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LocalRequest {
    /// Reads and writes, each with the default timeout.
    Data(Vec<(RequestId, DataRequest)>),
    /// A page of the keys that the cluster holds.
    Scan(RequestId, Scan),
    /// Orders about Redis' pub/sub, in their order.
    Channels(Vec<ChannelOrder>),
    /// The names of keys that have changed at a node. No reply comes if the link to it breaks.
    Poll(RequestId, NodeId, Poll),
    /// Tell the leaders of keys who waits for them. The replies name the waiters that are woken.
    Wait(Vec<WaitNote>),
    /// Have the manager create this strong keyspace. The only reply is a table that has it.
    Keyspace(String, Durability),
    /// Have the manager replace this strong keyspace by an empty one.
    Flush(RequestId, KeyspaceId),
}

/// The reply to [`LocalRequest::Flush`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Flushed {
    /// No request that begins from now on reaches the old keys.
    Replaced,
    /// Nothing has been done, or will be. The keys must be deleted one by one.
    Declined,
    /// The keyspace may have been replaced, or may be yet.
    Unknown,
}

/// The reply to a scan: all keys from a position up to another. An empty page need not be the last.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyPage {
    /// In order.
    pub keys: Vec<ListedKey>,
    /// Where the next page begins; none behind the last.
    pub next: Option<Position>,
}

/// A key that has a value, or may have one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListedKey {
    pub key: Key,
    /// Otherwise only a read can tell: a transaction has locked it, or its copies differ.
    pub is_sure: bool,
}

/// What the Redis port asks of its node for pub/sub. An order with a ticket gets one [`ChannelEvent::Done`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ChannelOrder {
    /// Send an item to every node that it may concern, this one included.
    Send { ticket: Option<u64>, item: Item },
    /// Tell all nodes this node's new filter.
    Listen { ticket: Option<u64>, filter: Bytes },
    /// Set the classes of keyspace notifications at all nodes.
    Configure { ticket: u64, classes: u16 },
    /// The answer to the oldest [`ChannelEvent::Item`] without one.
    Answer(Origin, Tally),
}

/// What a node tells its Redis port about pub/sub.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ChannelEvent {
    /// An item of any node. It was published at this time or before.
    Item { origin: Origin, published: Instant, item: Item },
    /// Each node has carried an order out, or is no longer awaited.
    Done { ticket: u64, tallies: Vec<Tally> },
    /// Subscriptions that were made between these times may have missed a message.
    Missed { from: Instant, to: Instant },
}

/// An item's place in a stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Origin {
    pub node: NodeId,
    pub life: Incarnation,
    pub number: u64,
}
