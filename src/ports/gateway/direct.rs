//! The gateway's own connections to other servers, for the messages that its embedded client does not carry.

use super::{Gateway, Output};
use gtstore_protocol::types::{ClusterId, Incarnation, RequestId};
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{Hello, INSIDE, Role, Welcome};
use gtstore_protocol::wire::operator::OperatorRequest;
use gtstore_protocol::wire::relay::RelayRequest;

/// What a connection is for. The two share none, since a late poll ends its connection, and must not cut off a write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Line {
    /// An operator's requests to this address.
    Operator(String),
    /// The Redis commands that a manager has a node run.
    Relay,
}

/// What the shell is to do with a connection.
#[derive(Clone, PartialEq, Debug)]
pub enum Order {
    Dial(String, Hello),
    Ask(RequestId, OperatorRequest),
    Relay(RequestId, RelayRequest),
    /// No [`Heard::Closed`] follows.
    Hangup,
}

/// An event of a connection.
#[derive(Clone, Debug)]
pub enum Heard {
    Welcomed(Welcome),
    Frame(Frame),
    Closed(String),
}

impl Gateway {
    pub(super) fn dial(&self, line: Line, addr: &str, cluster: ClusterId) -> Output {
        let mut hello = Hello::new(Role::Client(self.client_id()), cluster, Incarnation(0));
        hello.capabilities |= INSIDE;
        Output::Direct(line, Order::Dial(addr.to_owned(), hello))
    }
}
