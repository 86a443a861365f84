//! The requests of the command line about users, tokens, the mode and the managers, and their replies.
//! Only a backup and an administrator get hashes.

use super::certs::{Concern, Expiry};
use super::former::Former;
use super::hashes::{Digest, PasswordHash};
use super::lately::Unready;
use super::list::{Mode, Version};
use super::names::NodeName;
use super::rights::{Limits, Pattern, Rights, Role};
use super::search::{Found, Search};
use super::user::{Token, User};
use crate::limits::{CLIENTS_LISTED_MAX, TOKENS_MAX, USER_NAME_BYTES_MAX, USERS_MAX};
use bytes::Bytes;
use gtstore_protocol::limits::access::{PATTERNS_MAX, TOKEN_NOTE_BYTES_MAX};
use gtstore_protocol::limits::{
    ADDR_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, KEYSPACES_MAX, MANAGERS_MAX, MEMBERS_MAX, TEXT_BYTES_MAX,
};
use gtstore_protocol::types::{NodeId, WallMs};
use gtstore_protocol::wire::certs::{CertsReply, CertsRequest};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, v1};
use gtstore_protocol::wire::codec::DecodeError;
use gtstore_protocol::wire::field::{Clipped, List, Max, NoneIsZero, Optional, decode, encode};
use gtstore_protocol::wire::group::GroupView;
use gtstore_protocol::wire::layout::{enums, structs};

/// A request about access. All but the first five go to the manager.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AccessRequest {
    /// Who is logged in on this connection.
    WhoAmI,
    /// How this server guards its ports.
    SecurityStatus,
    /// This server's security status, and what is wrong with its certificate.
    Report,
    /// Who reads or writes keys here without a login or without TLS.
    Clients,
    /// Search this server's audit log. Available from the cluster's feature level 10 on.
    Audit(Search),
    /// Which version of the access list each node holds.
    Standing,
    /// List the users.
    Users,
    /// List the tokens.
    Tokens,
    /// Get the users and tokens with their hashes, for a backup.
    Logins,
    /// Get the hashes of the secrets that files must not bring back. It needs level 13.
    Former,
    /// Change the password with which this connection has logged in.
    OwnPassword(PasswordHash),
    /// Change the access list.
    Change(Change),
    /// List or change the records about certificates.
    Certs(CertsRequest),
    /// The group of managers, as the answering manager sees it.
    Managers,
    /// Make the managers at these addresses the group. The client repeats this until the reply shows that group as
    /// settled.
    SetManagers(Vec<String>),
}

/// An administrator's change of the access list. A repeated change gets the same answer as the first, unless it drops a
/// user or revokes a token.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    /// Add a user.
    AddUser(User),
    /// Change a user.
    SetUser { name: String, edit: UserEdit },
    /// Remove the user of this name, with its tokens and certificates.
    DropUser(String),
    /// Add a token.
    AddToken {
        digest: Digest,
        /// The name of the token's user.
        user: String,
        note: String,
        /// The token's TTL by the manager's clock; `None` if it never expires.
        lifetime_ms: Option<u64>,
    },
    /// Remove the token with this id.
    RevokeToken(String),
    /// Make the cluster secure: clients need a login, and servers a certificate.
    Close {
        /// Clients may log in without TLS.
        allows_plain: bool,
        /// Do so even if that locks nodes out.
        is_forced: bool,
    },
    /// Let plain and anonymous connections in again.
    Open,
    /// Audit the reads and writes of exactly these keyspaces.
    Audit(Vec<String>),
}

/// The parts of a user to replace. `None` keeps a part.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct UserEdit {
    pub read: Option<Vec<Pattern>>,
    pub write: Option<Vec<Pattern>>,
    pub roles: Option<Vec<Role>>,
    pub requests_per_s: Option<Option<u32>>,
    pub bytes_per_s: Option<Option<u64>>,
    pub password: Option<Option<PasswordHash>>,
}

/// The reply to an [`AccessRequest`]. A variant with the name of a request answers that request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AccessReply {
    /// The reply to `WhoAmI`.
    You(CallerInfo),
    SecurityStatus(SecurityStatus),
    Report(Report),
    Clients(Vec<Unready>),
    Audit(Found),
    Standing(Standing),
    Users(Vec<UserInfo>),
    Tokens(Vec<TokenInfo>),
    Logins(Logins),
    Former(Former),
    /// The change is durable at the manager, in this version of the list, and on its way to the nodes.
    Changed(Version),
    /// The request was not carried out.
    Refused(Refusal),
    /// The reply to `Certs`. It is sent once `version` of the access list, which has the records, is durable.
    Certs {
        reply: CertsReply,
        version: Version,
    },
    /// The reply to [`CertsRequest::Reach`].
    Reach(Reach),
    /// The reply to `Managers` and to `SetManagers`.
    Managers(GroupView),
}

/// The users and tokens, as a backup has them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Logins {
    pub users: Vec<User>,
    pub tokens: Vec<Token>,
}

/// How other machines reach the manager.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reach {
    /// Other machines cannot reach the manager: it listens on loopback.
    Loopback,
    /// The manager listens on all addresses, and has not been given its host name.
    Unnamed,
    /// The manager is reached at this `HOST:PORT`.
    At(String),
}

/// Why a request was not carried out.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// The request would be wrong in every cluster.
    Invalid(String),
    /// The request names a user or token that does not exist.
    Missing(String),
    /// The request conflicts with the access list or with the cluster's state.
    Conflict(String),
    /// The request can succeed if it is repeated in a moment.
    NotYet(String),
    /// The server cannot carry the request out.
    Failed(String),
}

/// Who has sent a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CallerInfo {
    /// The sender's user; `None` for an anonymous client or a server.
    pub user: Option<UserInfo>,
    /// How the sender has logged in: `password`, `token`, `certificate` or `nothing`.
    pub proved_by: String,
    pub is_encrypted: bool,
}

/// How one server guards its ports.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SecurityStatus {
    pub mode: Mode,
    /// The server lets anonymous clients in beyond loopback, and was not started with `--open`.
    pub is_exposed: bool,
    /// The server has served an anonymous client lately.
    pub saw_anonymous: bool,
    /// The server has served a client without TLS lately.
    pub saw_plain: bool,
    /// When the server's certificate expires, if it has one.
    pub expiry: Option<Expiry>,
}

/// A server's report on its security, for `health`. It is a separate type because no field can be added to
/// [`SecurityStatus`]: earlier releases decode that type.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Report {
    /// How the server guards its ports.
    pub security: SecurityStatus,
    /// The certificate in the server's chain that needs attention first.
    pub concern: Option<Concern>,
    /// Why the renewal of the server's certificate is failing, if it is.
    pub renewal_failure: Option<String>,
    /// The nodes that keep dialing the server with a revoked certificate.
    pub revoked: Vec<NodeId>,
    /// The nodes that are named by their certificates. The manager adds those that are named by their hosts.
    pub names: Vec<NodeName>,
}

/// The manager's view of which version of the access list each node holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Standing {
    pub mode: Mode,
    /// The version of the manager's list.
    pub version: Version,
    /// The keyspaces whose reads and writes are audited.
    pub audited: Vec<String>,
    /// Every member, and the state of its connection to the manager.
    pub nodes: Vec<(NodeId, Link)>,
}

/// A node's connection to the manager.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Link {
    /// The node is not connected.
    Away,
    /// The node has shown no certificate, so it is not sent the access list.
    Plain,
    /// The node has shown a member's certificate, to the manager or to a node that has just passed its version on. The
    /// version is that of the access list on its disk.
    Certified(Option<Version>),
}

/// A user, without its secrets.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UserInfo {
    pub name: String,
    /// What the user may do.
    pub rights: Rights,
    /// The user's rate limits.
    pub limits: Limits,
    pub has_password: bool,
}

/// A token, without its digest.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TokenInfo {
    /// The token's public name.
    pub id: String,
    /// The name of the token's user.
    pub user: String,
    pub note: String,
    pub created: WallMs,
    /// When the token expires; `None` if it never does.
    pub expires: Option<WallMs>,
}

type Name = Max<USER_NAME_BYTES_MAX>;
type Note = Max<TOKEN_NOTE_BYTES_MAX>;
type Text = Clipped<TEXT_BYTES_MAX>;
type Keyspaces = List<KEYSPACES_MAX, Max<KEYSPACE_NAME_BYTES_MAX>>;

enums! {
    AccessRequest, "access request" {
        1 => WhoAmI, 2 => SecurityStatus, 3 => Standing, 4 => Users, 5 => Tokens, 6 => OwnPassword(hash),
        7 => Change(change), 8 => Certs(request), 9 => Clients, 10 => Report, 11 => Logins, 12 => Managers,
        13 => SetManagers(addrs: List<MANAGERS_MAX, Max<ADDR_BYTES_MAX>>), 14 => Audit(search),
        15 => Former,
    }
    Change, "access change" {
        1 => AddUser(user),
        2 => SetUser { name: Name, edit },
        3 => DropUser(name: Name),
        4 => AddToken { digest, user: Name, note: Note, lifetime_ms },
        5 => RevokeToken(id: Name),
        6 => Close { allows_plain, is_forced },
        7 => Open,
        8 => Audit(keyspaces: Keyspaces),
    }
    AccessReply, "access reply" {
        1 => You(caller),
        2 => SecurityStatus(security),
        3 => Standing(standing),
        4 => Users(users: List<USERS_MAX>),
        5 => Tokens(tokens: List<TOKENS_MAX>),
        6 => Changed(version),
        7 => Refused(refusal),
        8 => Certs { reply, version },
        9 => Clients(clients: List<CLIENTS_LISTED_MAX>),
        10 => Report(report),
        11 => Reach(reach),
        12 => Logins(logins),
        13 => Managers(view),
        14 => Audit(found),
        15 => Former(former),
    }
    Refusal, "access refusal" {
        1 => Invalid(text: Text), 2 => Missing(text: Text), 3 => Conflict(text: Text), 4 => NotYet(text: Text),
        5 => Failed(text: Text),
    }
    Reach, "reach" { 1 => Loopback, 2 => Unnamed, 3 => At(addr: Max<ADDR_BYTES_MAX>) }
    Link, "link" { 1 => Away, 2 => Plain, 3 => Certified(stored) }
}

structs! {
    UserEdit {
        read: Optional<List<PATTERNS_MAX>>, write: Optional<List<PATTERNS_MAX>>,
        roles: Optional<List<{ Role::ALL.len() }>>, requests_per_s: Optional<NoneIsZero>,
        bytes_per_s: Optional<NoneIsZero>, password,
    }
    Logins { users: List<USERS_MAX>, tokens: List<TOKENS_MAX> }
    CallerInfo { user, proved_by: Name, is_encrypted }
    SecurityStatus { mode, is_exposed, saw_anonymous, saw_plain, expiry }
    Report { security, concern, renewal_failure: Optional<Text>, revoked: List<MEMBERS_MAX>, names: List<MEMBERS_MAX> }
    Standing { mode, version, audited: Keyspaces, nodes: List<MEMBERS_MAX> }
    UserInfo { name: Name, rights, limits, has_password }
    TokenInfo { id: Name, user: Name, note: Note, created, expires: NoneIsZero }
}

impl AccessRequest {
    /// Whether the manager must load its `--tls` directory to answer this request. That is so for all requests about
    /// certificates except `Reach`, which clients poll, and which therefore must not cause file reads.
    #[must_use]
    pub fn needs_issuer(&self) -> bool {
        matches!(self, Self::Certs(request) if *request != CertsRequest::Reach)
    }

    /// The client message that carries this request.
    #[must_use]
    pub fn message(&self) -> ClientRequest {
        v1::access_request(encode(self))
    }

    /// Decodes the bytes of a [`Request::Access`](gtstore_protocol::wire::client::Request::Access).
    ///
    /// # Errors
    /// They are malformed, or ask for something that this version does not know.
    pub fn decode(encoded: &Bytes) -> Result<Self, DecodeError> {
        decode(encoded.clone())
    }
}

impl AccessReply {
    /// The client message that carries this reply.
    #[must_use]
    pub fn message(&self) -> ClientReply {
        v1::access_reply(encode(self))
    }

    /// The reply that a message carries, if it carries one.
    #[must_use]
    pub fn of(message: &ClientReply) -> Option<Self> {
        decode(v1::access_reply_in(message)?).ok()
    }
}

impl Refusal {
    /// The reason for the refusal, and what the user can do.
    #[must_use]
    pub fn text(&self) -> &str {
        let (Self::Invalid(text)
        | Self::Missing(text)
        | Self::Conflict(text)
        | Self::NotYet(text)
        | Self::Failed(text)) = self;
        text
    }
}

impl Standing {
    /// The nodes that are not known to have stored `version` or a later list of the manager.
    #[must_use]
    pub fn unconfirmed(&self, version: Version) -> Vec<(NodeId, Link)> {
        let has_it = |link| matches!(link, Link::Certified(Some(stored)) if (version..=self.version).contains(&stored));
        self.nodes.iter().copied().filter(|&(_, link)| !has_it(link)).collect()
    }
}

impl From<&User> for UserInfo {
    fn from(user: &User) -> Self {
        let (name, rights) = (user.name.clone(), user.rights.clone());
        Self { name, rights, limits: user.limits, has_password: user.password.is_some() }
    }
}

impl From<&Token> for TokenInfo {
    fn from(token: &Token) -> Self {
        let Token { user, note, created, expires, .. } = token.clone();
        Self { id: token.digest.id(), user, note, created, expires }
    }
}
