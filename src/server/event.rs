//! The events that the loop in `turn` passes to the driver of a node or a manager.

use gtstore_engine::DiskEvent;
use gtstore_manager::io::Finish;
use gtstore_ports::service::Question;
use gtstore_protocol::types::{ConnId, RequestId};
use gtstore_protocol::wire::activity::Ask;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{Hello, Role, Welcome};
use gtstore_protocol::wire::local::LocalRequest;

/// An event for the driver of a node or a manager.
pub(super) enum Event {
    /// Clients' reads and writes, still encoded. Only for a node.
    Requests(Vec<(ConnId, Frame)>),
    /// A request of the Redis port. Only for a node.
    Local(LocalRequest),
    /// Any other request of a client or of the gateway.
    Question(Question),
    /// A question about this server's activity.
    Activity((ConnId, RequestId), Box<Ask>),
    /// An operator asks to finish an upgrade.
    FinishUpgrade { conn: ConnId, request: RequestId, finish: Finish },
    /// An import asks for this node's options for new Redis databases.
    DatabaseOptions { conn: ConnId, request: RequestId },
    /// An operator asks for the round-trip times to this node's peers.
    RoundTrips { conn: ConnId, request: RequestId },
    /// An accepted connection has completed its handshake.
    Opened { conn: ConnId, hello: Hello },
    /// A frame on an accepted connection that is not a client's.
    Received { conn: ConnId, role: Role, frame: Frame },
    /// An accepted connection has closed or was rejected.
    Gone { conn: ConnId },
    /// An event of a connection that the driver may have dialed.
    Dialed(ConnId, Dialed),
    /// Progress of disk writes, or a change in free space.
    Disk(DiskEvent),
    /// The outcome of a write of the access list.
    Stored(Result<(), String>),
    /// The outcome of signing the certificate that was requested on this connection.
    Signed { conn: ConnId, outcome: Result<(String, String), String> },
    /// A stop signal has arrived.
    Stop,
}

/// An event of a dialed connection.
pub(super) enum Dialed {
    Welcomed(Welcome),
    Frame(Frame),
    /// The connection has closed. The text is the reason, for display.
    Closed(String),
}
