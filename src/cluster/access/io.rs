//! The access-control inputs of the manager and of a node, and their outputs, which both servers carry out in the same
//! way.

use super::asked::Asked;
use super::audit::Entry;
use super::certs::Grant;
use super::list::AccessList;
use super::sync::{ToManager, ToNode};
use bytes::Bytes;
use gtstore_protocol::certificate::Proof;
use gtstore_protocol::types::{ClusterId, ConnId, Instant, RequestId, WallMs};
use gtstore_protocol::wire::certs::{Application, Applying};
use std::sync::Arc;

/// An event about the manager's access list.
#[derive(Clone, PartialEq, Debug)]
pub enum ManagerInput {
    /// A node has connected.
    Member { conn: ConnId, proof: Proof },
    /// A node's message about its copy of the access list.
    Node { conn: ConnId, message: ToManager },
    /// A client's request. It is answered like any other.
    Asked(Box<Asked>),
    /// An application for a certificate. Nobody has checked it.
    Applied { conn: ConnId, request: RequestId, proof: Proof, application: Application },
    /// The outcome of [`Output::Sign`]: the new certificate, and all CAs that the manager trusts, as PEM.
    Signed { conn: ConnId, outcome: Result<(String, String), String> },
    /// The outcome of [`Output::Store`].
    Stored(Result<(), String>),
}

/// An event about a node's copy of the access list.
#[derive(Clone, PartialEq, Debug)]
pub enum NodeInput {
    /// The link to the manager has come up. `proof` is `None` if it has closed since.
    Linked { conn: ConnId, cluster_id: ClusterId, proof: Option<Proof> },
    /// A message for which `Node::takes_access` holds.
    Manager { conn: ConnId, message: ToNode },
    /// The manager has admitted this node on the present link.
    Joined,
    /// The manager has answered a message that this node sent at the time `asked`.
    Answered { asked: Instant },
    /// A peer's reply to [`Asking`](super::sync::Asking).
    Lent(Arc<AccessList>),
    /// The outcome of [`Output::Store`].
    Stored(Result<(), String>),
}

/// An action that a server must carry out for its access list. It is not an error if the named connection has closed.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    /// Replace the list's file durably. At most one such write is outstanding. Unlike a write of the table it may fail:
    /// the manager then reports its full disk to the administrator, and a node tries again.
    Store(Arc<AccessList>),
    /// Another access list is in force, so all sessions must be checked again.
    InForce,
    /// Send this to the manager.
    Manager { conn: ConnId, message: ToManager },
    /// Send this to a node.
    Node { conn: ConnId, message: ToNode },
    /// Reply to an applicant.
    Applicant { conn: ConnId, request: RequestId, message: Applying },
    /// Sign a certificate for an applicant's P-256 key, as of the time `at`. The answer may take any time.
    Sign { conn: ConnId, grant: Box<Grant>, public_key: Bytes, at: WallMs },
    /// Add this to the audit trail.
    Audit(Entry),
}
