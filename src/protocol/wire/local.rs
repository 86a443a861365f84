//! What the Redis port and watches ask of the node in their process. These requests are never encoded.

use super::client::DataRequest;
use super::peer::{Poll, Position, Scan};
use crate::ring::Durability;
use crate::types::{ConnId, Key, NodeId, RequestId};

/// The pseudo-connection on which the node answers their reads and writes. No real one has this id.
pub const CONN: ConnId = ConnId(u64::MAX - 1);

/// A request from the Redis port or a watch to the node in its own process.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LocalRequest {
    /// Reads and writes, each with the default timeout.
    Data(Vec<(RequestId, DataRequest)>),
    /// A page of the keys that the cluster holds.
    Scan(RequestId, Scan),
    /// The names of keys that have changed at a node. No reply comes if the link to it breaks.
    Poll(RequestId, NodeId, Poll),
    /// Have the manager create this strong keyspace. The only reply is a table that has it.
    Keyspace(String, Durability),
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
