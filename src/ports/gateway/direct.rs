//! The gateway's own connections to other servers, for the messages that its embedded client does not carry.

use super::{Gateway, Output};
pub use gtstore_admin::exchange::Heard;
use gtstore_protocol::types::{ClusterId, Incarnation, RequestId};
use gtstore_protocol::wire::hello::{Hello, INSIDE, Role};
use gtstore_protocol::wire::operator::OperatorRequest;
use gtstore_protocol::wire::relay::RelayRequest;

/// What a connection is for. The two kinds never share a connection: a poll that times out closes its connection, and
/// that must not cut off a relayed write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Line {
    /// An operator's requests to this address.
    Operator(String),
    /// The Redis commands that a manager relays to a node.
    Relay,
}

/// What the shell is to do with a connection.
#[derive(Clone, PartialEq, Debug)]
pub enum Order {
    Dial(String, Hello),
    Ask(RequestId, OperatorRequest),
    Relay(RequestId, RelayRequest),
    /// Close the connection. No [`Heard::Closed`] follows.
    Hangup,
}

impl Gateway {
    pub(super) fn dial(&self, line: Line, addr: &str, cluster: ClusterId) -> Output {
        let mut hello = Hello::new(Role::Client(self.client_id()), cluster, Incarnation(0));
        hello.capabilities |= INSIDE;
        Output::Direct(line, Order::Dial(addr.to_owned(), hello))
    }
}
