//! The messages that carry the list between the manager and a node, on the node's connection to the manager.
//!
//! ```text
//! node                              manager
//!   | -- Holds (versions) ----------> |   when the link comes up, and after each list that it has stored
//!   | <- List ----------------------- |   at once if the node's is older, and after each change
//!   | <- Fetch ---------------------- |   if the node's is newer: the manager has lost its disk
//!   | -- List ----------------------> |
//! ```
//! These messages pass only if both sides have shown a member's certificate. Nothing is repeated, since a lost message
//! ends the connection.
//!
//! From level 13 on, a node of a secure cluster that hears no manager asks its peers instead, twice a second:
//!
//! ```text
//! node                     peer                          manager
//!   | -- Asking ----------> | -- Heard (its version) ---> |
//!   | <- the list --------- |                                 if the peer's is newer
//! ```

use super::list::{AccessList, Version};
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::layout::{messages, structs};
use std::sync::Arc;

/// From a node to the manager.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ToManager {
    /// The versions of the node's access lists. A list of another cluster than the manager's counts as `None`.
    Holds {
        /// The version of the list in force.
        current: Option<Version>,
        /// The version of the list on the node's disk.
        stored: Option<Version>,
    },
    /// The reply to `Fetch`.
    List(Arc<AccessList>),
    /// A peer that hears no manager has this version on its disk. It needs level 13.
    Heard { node: NodeId, stored: Version },
}

/// A node's question to a peer for a newer list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Asking {
    /// The version of the list in force.
    pub current: Version,
    /// The version of the list on the node's disk.
    pub stored: Version,
}

/// From the manager to a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ToNode {
    /// The list, durable at the manager.
    List(Arc<AccessList>),
    /// Asks the node to send its list.
    Fetch,
}

structs! {
    Asking { current, stored }
}

messages! {
    ToManager {
        0xa1 => Holds { current, stored },
        0xa2 => List(list),
        0xa3 => Heard { node, stored },
    }
    ToNode {
        0xb1 => List(list),
        0xb2 => Fetch,
    }
}
