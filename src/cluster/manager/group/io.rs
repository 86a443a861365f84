//! The inputs and outputs of a [`Seat`](super::Seat).

use super::messages::GroupMessage;
use crate::access::certs::Issuer;
use crate::manager::io;
use gtstore_protocol::types::ConnId;
use std::collections::BTreeSet;

/// An event that a seat handles.
#[derive(Clone, PartialEq, Debug)]
pub enum Input {
    /// An event that a manager without a group has too. `Gone` also ends a connection to another manager.
    Manager(io::Input),
    /// A connection to a manager is open, and its certificate has been checked. It has an address if it was dialed.
    Linked { conn: ConnId, addr: Option<String> },
    /// A dial has failed, or a dialed connection has closed.
    Unreachable { addr: String, why: String },
    /// A message from another manager. A relayed request about certificates comes with the state of `--tls`.
    Peer { conn: ConnId, message: GroupMessage, issuer: Option<Box<Issuer>> },
}

/// An effect that a seat requests. Effects are carried out in order.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    /// An effect that a manager without a group has too.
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
