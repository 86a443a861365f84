//! What the Redis port asks of the node in its own process. These requests are never encoded.

use super::client::DataRequest;
use super::peer::Scan;
use crate::ring::Durability;
use crate::types::{ConnId, RequestId};

/// The pseudo-connection on which the node answers their reads and writes. No real one has this id.
pub const CONN: ConnId = ConnId(u64::MAX - 1);

/// See the module.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LocalRequest {
    /// Reads and writes, each with the default timeout.
    Data(Vec<(RequestId, DataRequest)>),
    /// A page of the keys that the cluster holds.
    Scan(RequestId, Scan),
    /// Have the manager create this strong keyspace. The only reply is a table that has it.
    Keyspace(String, Durability),
}
