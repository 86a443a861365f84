//! The handshake that opens every connection: it negotiates the version and checks cluster and role.
//!
//! ```text
//! dialer                            listener
//!   | ---- Hello (versions, role) --> |   its first frame, at most 1 KiB
//!   | <--- Welcome (version, who) --- |   or Refused (reason), and the connection closes
//! ```
//! A client with a password or token sends it in the same frame as its Hello. `nonce` and `auth` are reserved: this
//! version sends zeros, and refuses any other `auth`.

use super::codec::{DecodeError, Reader, Writer};
use super::field::{Clipped, Field, Max};
use super::layout::{enums, messages, structs};
use crate::limits::TEXT_BYTES_MAX;
use crate::limits::tls::LOGIN_NAME_BYTES_MAX;
use crate::ring::Level;
use crate::secret::Secret;
use crate::types::{ClientId, ClusterId, Incarnation, NodeId};
use std::fmt;

/// `GTS1`, the first bytes of the body of a Hello.
const MAGIC: u32 = u32::from_le_bytes(*b"GTS1");
/// The oldest and newest protocol version spoken with clients.
pub const VERSIONS: (u16, u16) = (1, 1);
/// The oldest and newest protocol version spoken between servers.
const SERVER_VERSIONS: (u16, u16) = (Level::OLDEST.0, Level::NEWEST.0);
/// The bit of `capabilities` for reading [packs](super::pack).
pub const PACKS: u64 = 1;
/// The bit of `capabilities` that marks a client that runs inside a server process, such as the HTTP gateway's. It is
/// given the addresses that nodes use among themselves, instead of those that they advertise to clients.
pub const INSIDE: u64 = 2;
/// The bit of `capabilities` for writes whose `ttl_ms` encodes an absolute expiry time. A server without it would read
/// that as a TTL that practically never ends.
pub const EXPIRY_TIMES: u64 = 4;
/// The bit of `capabilities` for the messages of [backups](super::backup), and the action that restores a key.
pub const BACKUPS: u64 = 16;
/// The bit of `capabilities` for the messages of [watches](super::watch).
pub const WATCHES: u64 = 32;
/// The bit of `capabilities` for the limits of keyspaces in tables, and for requests with large values.
pub const LIMITS: u64 = 64;
/// The bit of `capabilities` for tables that name their [`Level`], and for an [operator's requests](super::operator).
pub const LEVELS: u64 = 128;
/// The bit of `capabilities` for what mirrors need to keep a standby copy of a keyspace: the mirror command, and
/// [watches of digests](super::watch).
pub const MIRRORS: u64 = 256;
/// The bit of `capabilities` for tables with the states of keyspaces, and for the edits that stop a keyspace's writes
/// before it is deleted or renamed.
pub const KEYSPACE_STATES: u64 = 512;
/// The bit of `capabilities` for tables with the fields that level 12 adds.
pub const LEVEL_TWELVE: u64 = 1024;
/// The bit of `capabilities` for tables that mark mirrors' copies, and for the refusal of a write to such a copy.
pub const COPIES: u64 = 2048;
/// The bit of `capabilities` that marks a client which stamps a write again if its stamp is refused. A node lowers the
/// stamps of other clients instead.
pub const RESTAMPS: u64 = 4096;
/// All capabilities of this build.
const CAPABILITIES: u64 = PACKS
    | EXPIRY_TIMES
    | BACKUPS
    | WATCHES
    | LIMITS
    | LEVELS
    | MIRRORS
    | KEYSPACE_STATES
    | LEVEL_TWELVE
    | COPIES;

/// Marks the error text of a failed dial that a retry cannot fix: a wrong login, or a certificate that is not trusted.
pub const DENIED: &str = "access denied";
/// Follows [`DENIED`] in the error text if a client that uses TLS has dialed a server that does not.
pub const NO_TLS: &str = "it does not speak TLS";

/// What a connection is for. Requests go one way only: from the dialer to the listener.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Role {
    /// A client of a node or of the manager.
    Client(ClientId),
    /// A node's link to a peer for latency-sensitive requests.
    Peer(NodeId),
    /// A node's link to a peer for transfer and repair.
    PeerBulk(NodeId),
    /// A node's connection to the manager. The id is 0 before the first join.
    Member(NodeId),
    /// A connection to the manager that asks for one certificate, and for nothing else.
    Applicant,
    /// A link between two managers.
    Manager,
}

/// The kind of server that accepted a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Server {
    /// The manager.
    Manager,
    /// A storage node.
    Node(NodeId),
}

/// The dialer's first message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Hello {
    /// The oldest and newest protocol version that the dialer supports.
    pub versions: (u16, u16),
    /// The dialer's cluster; 0 when it does not know one yet (clients, new nodes).
    pub cluster_id: ClusterId,
    /// What the connection is for.
    pub role: Role,
    /// A node's incarnation; 0 for clients.
    pub incarnation: Incarnation,
    /// Optional capabilities, one bit each. Unknown bits are ignored.
    pub capabilities: u64,
    /// Reserved for authentication.
    pub nonce: u128,
    /// Method of authentication; 0 is none.
    pub auth: u8,
    /// The dialer's monotonic clock at sending, in microseconds. The listener uses it to estimate how long the
    /// first request has waited.
    pub sent_us: u64,
}

/// A secret by which a client proves who it is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Login {
    Password { user: String, password: Secret },
    Token(Secret),
}

/// The listener's reply when it accepts a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Welcome {
    /// The version both will speak.
    pub version: u16,
    /// The listener's cluster; 0 when it does not know one yet.
    pub cluster_id: ClusterId,
    /// Whether the listener is the manager or a node.
    pub server: Server,
    /// The listener's incarnation; 0 for the manager.
    pub incarnation: Incarnation,
    /// The capabilities that both sides have.
    pub capabilities: u64,
    /// Reserved for authentication.
    pub nonce: u128,
}

/// Why a listener refuses a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RefusalCause {
    /// No protocol version in common.
    Version,
    /// The two sides belong to different clusters.
    Cluster,
    /// The login is missing or wrong, or its method is not supported.
    Auth,
    /// The listener does not serve this role, such as a peer link to the manager.
    Role,
    /// The listener is at its connection limit.
    Full,
}

/// The listener's reply when it refuses a connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refused {
    pub cause: RefusalCause,
    /// For the dialer's log: what it asked for, and what the listener supports.
    pub text: String,
}

/// The messages of the handshake.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Opening {
    /// From the dialer.
    Hello(Hello),
    /// From a dialer with a password or token, in place of a bare Hello.
    Login { hello: Hello, login: Login },
    /// From the listener: the connection is accepted.
    Welcome(Welcome),
    /// From the listener, before it closes the connection.
    Refused(Refused),
}

/// A listener's identity, against which it checks each Hello.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Identity {
    /// The listener's cluster; 0 when not known yet.
    pub cluster_id: ClusterId,
    /// Whether the listener is the manager or a node.
    pub server: Server,
    /// The listener's incarnation; 0 for the manager.
    pub incarnation: Incarnation,
    /// The protocol version (level) that the listener's cluster runs at. Servers that do not support it are refused.
    pub level: Level,
}

impl Role {
    /// The oldest and newest protocol version spoken on such a connection.
    fn versions(self) -> (u16, u16) {
        if self.is_between_servers() { SERVER_VERSIONS } else { VERSIONS }
    }

    /// Whether both ends are servers, so that the version is a [`Level`].
    #[must_use]
    pub fn is_between_servers(self) -> bool {
        match self {
            Role::Client(_) | Role::Applicant => false,
            Role::Peer(_) | Role::PeerBulk(_) | Role::Member(_) | Role::Manager => true,
        }
    }
}

impl Hello {
    /// Whether the dialer is a client that runs inside a server process, such as the HTTP gateway's.
    #[must_use]
    pub fn is_inside(&self) -> bool {
        self.capabilities & INSIDE != 0
    }

    /// Whether the dialer is a client that stamps a write again if its stamp is refused.
    #[must_use]
    pub fn restamps(&self) -> bool {
        self.capabilities & RESTAMPS != 0
    }

    /// A Hello with this build's versions and capabilities.
    #[must_use]
    pub fn new(role: Role, cluster_id: ClusterId, incarnation: Incarnation) -> Self {
        let capabilities = CAPABILITIES;
        let versions = role.versions();
        Self { versions, cluster_id, role, incarnation, capabilities, nonce: 0, auth: 0, sent_us: 0 }
    }
}

impl Identity {
    /// The listener's answer to a Hello.
    ///
    /// # Errors
    /// The refusal to send before closing.
    pub fn answer(&self, hello: &Hello) -> Result<Welcome, Refused> {
        let refuse = |cause, text| Err(Refused { cause, text });
        let (oldest, newest) = hello.role.versions();
        let version = hello.versions.1.min(newest);
        if version < hello.versions.0 || version < oldest {
            let text = format!(
                "protocol versions {}..{} are asked for, {oldest}..{newest} are spoken here",
                hello.versions.0, hello.versions.1
            );
            return refuse(RefusalCause::Version, text);
        }
        if hello.auth != 0 {
            let text = format!("authentication method {} is not spoken here", hello.auth);
            return refuse(RefusalCause::Auth, text);
        }
        if !clusters_meet(hello.cluster_id, self.cluster_id) {
            let text = format!("this is cluster {}, not {}", self.cluster_id, hello.cluster_id);
            return refuse(RefusalCause::Cluster, text);
        }
        if hello.role.is_between_servers() && version < self.level.0 {
            let text = format!(
                "the cluster has been upgraded to level {}, and a program of level {version} cannot take part any \
                 more: start the newer release",
                self.level
            );
            return refuse(RefusalCause::Version, text);
        }
        let fits = match (hello.role, self.server) {
            (Role::Client(_), _) | (Role::Member(_) | Role::Applicant | Role::Manager, Server::Manager) => {
                true
            }
            (Role::Peer(_) | Role::PeerBulk(_), Server::Node(_)) => hello.cluster_id == self.cluster_id,
            (Role::Peer(_) | Role::PeerBulk(_), Server::Manager)
            | (Role::Member(_) | Role::Applicant | Role::Manager, Server::Node(_)) => false,
        };
        if !fits {
            let text = format!("{} does not serve {}", self.server, hello.role);
            return refuse(RefusalCause::Role, text);
        }
        Ok(Welcome {
            version,
            cluster_id: self.cluster_id,
            server: self.server,
            incarnation: self.incarnation,
            capabilities: hello.capabilities & CAPABILITIES,
            nonce: 0,
        })
    }
}

/// Whether two cluster ids are compatible: equal, or one is still unknown (0).
#[must_use]
pub fn clusters_meet(a: ClusterId, b: ClusterId) -> bool {
    a == b || a.0 == 0 || b.0 == 0
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Server::Manager => f.write_str("the manager"),
            Server::Node(node) => write!(f, "node {node}"),
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Role::Client(_) => f.write_str("a client"),
            Role::Peer(node) => write!(f, "a link from node {node}"),
            Role::PeerBulk(node) => write!(f, "a bulk link from node {node}"),
            Role::Member(node) => write!(f, "a member link from node {node}"),
            Role::Manager => f.write_str("a link from a manager"),
            Role::Applicant => f.write_str("an applicant for a certificate"),
        }
    }
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cause {
            RefusalCause::Auth => write!(f, "{DENIED}: {}", self.text),
            RefusalCause::Version | RefusalCause::Cluster | RefusalCause::Role | RefusalCause::Full => {
                write!(f, "connection refused by the other side: {}", self.text)
            }
        }
    }
}

messages! {
    Opening {
        0x01 => Hello(hello: AfterMagic),
        0x02 => Welcome(welcome),
        0x03 => Refused(refused),
        // Kind 0x04 is skipped here, because it marks a frame that packs several messages.
        0x05 => Login { hello: AfterMagic, login },
    }
}

structs! {
    Hello { versions, cluster_id, role, incarnation, capabilities, nonce, auth, sent_us }
    Welcome { version, cluster_id, server, incarnation, capabilities, nonce }
    Refused { cause, text: Clipped<TEXT_BYTES_MAX> }
}

enums! {
    RefusalCause, "refusal cause" { 1 => Version, 2 => Cluster, 3 => Auth, 4 => Role, 5 => Full }
    Login, "login" { 1 => Password { user: Max<LOGIN_NAME_BYTES_MAX>, password }, 2 => Token(token) }
}

/// The encoding of a Hello in its frame: [`MAGIC`], then the fields.
struct AfterMagic;

impl Field<AfterMagic> for Hello {
    const BYTES_MIN: usize = 4 + <Self as Field>::BYTES_MIN;

    fn write(&self, out: &mut Writer) {
        out.u32(MAGIC);
        <Self as Field>::write(self, out);
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        if reader.u32()? != MAGIC {
            return Err(DecodeError::Invalid("magic"));
        }
        <Self as Field>::read(reader, name)
    }
}

/// A role is encoded as a tag byte and an id. The id takes 16 bytes for nodes as well as clients.
impl Field for Role {
    const BYTES_MIN: usize = 1 + 16;

    fn write(&self, out: &mut Writer) {
        let (role, id) = match *self {
            Role::Client(client) => (1, client.0),
            Role::Peer(node) => (2, u128::from(node.0)),
            Role::PeerBulk(node) => (3, u128::from(node.0)),
            Role::Member(node) => (4, u128::from(node.0)),
            Role::Applicant => (5, 0),
            Role::Manager => (6, 0),
        };
        out.u8(role);
        out.u128(id);
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        let role = reader.u8()?;
        let id = reader.u128()?;
        let node = || u32::try_from(id).map(NodeId).map_err(|_| DecodeError::Invalid("node id"));
        Ok(match role {
            1 => Role::Client(ClientId(id)),
            2 => Role::Peer(node()?),
            3 => Role::PeerBulk(node()?),
            4 => Role::Member(node()?),
            5 if id == 0 => Role::Applicant,
            6 if id == 0 => Role::Manager,
            _ => return Err(DecodeError::Invalid("role")),
        })
    }
}

/// A server is encoded as its node id, or as 0 for the manager.
impl Field for Server {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        out.u32(match self {
            Server::Manager => 0,
            Server::Node(node) => node.0,
        });
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        Ok(match reader.u32()? {
            0 => Server::Manager,
            node => Server::Node(NodeId(node)),
        })
    }
}
