//! The inputs and outputs of a [`GroupMember`](super::GroupMember).

use super::messages::GroupMessage;
use crate::io;
use gtstore_access::certs::Issuer;
use gtstore_protocol::types::ConnId;
use std::collections::BTreeSet;

/// An event that a group member handles.
#[derive(Clone, PartialEq, Debug)]
pub enum Input {
    /// An input of the manager itself. `Gone` also reports the end of a connection to another manager.
    Manager(io::Input),
    /// A connection to a manager is open, and its certificate has been checked. It has an address if it was dialed.
    Linked { conn: ConnId, addr: Option<String> },
    /// A dial has failed, or a dialed connection has closed.
    Unreachable { addr: String, why: String },
    /// A message from another manager. If it relays a request about certificates, `issuer` describes this manager's own
    /// TLS setup.
    Peer { conn: ConnId, message: GroupMessage, issuer: Option<Box<Issuer>> },
}

/// An effect that a group member requests. Effects are carried out in order.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    /// An output of the manager itself.
    Manager(io::Output),
    /// Keep a connection to each of these addresses, and close those to others. No event follows for the closed ones.
    Dial(BTreeSet<String>),
    /// Send a message to another manager.
    Peer { conn: ConnId, message: GroupMessage },
    /// Close a connection of any kind. A dialed one is dialed again.
    Close(ConnId),
    /// End the process with this error.
    Fatal(String),
}
