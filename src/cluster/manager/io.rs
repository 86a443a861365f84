//! The manager's inputs and outputs. Each `request` is the id that the client has chosen.

use gtstore_access as access;
use gtstore_engine::{DiskEvent, DiskRequest};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{ConnId, RequestId};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest};
use gtstore_protocol::wire::manager::{ManagerToNode, NodeToManager};

/// An event that the manager handles.
#[derive(Clone, PartialEq, Debug)]
pub enum Input {
    /// A request from a client.
    Client { conn: ConnId, request: RequestId, message: ClientRequest },
    /// A message from a node, on its member connection.
    Node { conn: ConnId, message: NodeToManager },
    /// A client's or node's connection has closed.
    Gone { conn: ConnId },
    /// An event about the access list.
    Access(access::ManagerInput),
    /// An event about a rolling upgrade of the cluster's feature level.
    Upgrade(UpgradeInput),
    /// An event from the disk.
    Disk(DiskEvent),
    /// The deadline has passed.
    Tick,
    /// Finish the work in flight, then shut down.
    Stop,
}

/// An event about a rolling upgrade of the cluster's feature level.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UpgradeInput {
    /// A node has connected, and its handshake says that this is the newest feature level that it supports.
    Speaks { conn: ConnId, level: Level },
    /// An operator asks to finish the upgrade.
    Finish { conn: ConnId, request: RequestId, finish: Finish },
}

/// How an operator wants an upgrade to be finished.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Finish {
    /// The feature level to raise the cluster to.
    pub level: Level,
    /// Whether Redis databases keep the durability `os`, which they had by default below level 13.
    pub keeps_durability: bool,
}

/// An effect that the manager requests. Effects are carried out in order.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    /// Reply to a client.
    Reply { conn: ConnId, request: RequestId, message: ClientReply },
    /// Send a message to a node, on its member connection.
    Node { conn: ConnId, message: ManagerToNode },
    /// An effect of the access list.
    Access(access::Output),
    /// Submit a request to the disk.
    Disk(DiskRequest),
    /// No work is in flight, so the process may exit.
    Stopped,
}
