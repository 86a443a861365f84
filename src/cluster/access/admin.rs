//! The requests of the command line about users, tokens, the mode and the managers, and their replies.
//! Only a backup gets hashes.

use super::certs::{Concern, Expiry};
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
    Posture,
    /// Its posture, and what is wrong with its certificate.
    Report,
    /// Who reads or writes keys here without a login or without TLS.
    Clients,
    /// Search this server's audit. Since level 10.
    Audit(Search),
    /// Which list each node holds.
    Standing,
    /// List the users.
    Users,
    /// List the tokens.
    Tokens,
    /// Get the users and tokens with their hashes, for a backup.
    Logins,
    /// Change the password with which this connection has logged in.
    OwnPassword(PasswordHash),
    /// Change the list.
    Change(Change),
    /// List or change the records about certificates.
    Certs(CertsRequest),
    /// The managers, as this one sees them.
    Managers,
    /// Make the managers at these addresses the group. It is repeated until the reply shows them, and is settled.
    SetManagers(Vec<String>),
}

/// An administrator's change of the list. Except for a drop or a revocation, a repeat is answered like the first time.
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
        /// Its user's name.
        user: String,
        note: String,
        /// How long it lasts by the manager's clock; `None` if it never ends.
        lifetime_ms: Option<u64>,
    },
    /// Remove the token with this id.
    RevokeToken(String),
    /// Close the cluster.
    Close {
        /// Clients may log in without TLS.
        allows_plain: bool,
        /// Close it even if that locks nodes out.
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
    /// To `WhoAmI`.
    You(CallerInfo),
    Posture(Posture),
    Report(Report),
    Clients(Vec<Unready>),
    Audit(Found),
    Standing(Standing),
    Users(Vec<UserInfo>),
    Tokens(Vec<TokenInfo>),
    Logins(Logins),
    /// The change is durable at the manager, in this version of the list, and on its way to the nodes.
    Changed(Version),
    /// The request was not carried out.
    Refused(Refusal),
    /// To `Certs`, once this version of the list, which has the records, is durable.
    Certs {
        reply: CertsReply,
        version: Version,
    },
    /// To [`CertsRequest::Reach`].
    Reach(Reach),
    /// Also to `SetManagers`.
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
    /// They do not: it listens on loopback.
    Loopback,
    /// It listens on all addresses, and has not been told its name.
    Unnamed,
    /// At this `HOST:PORT`.
    At(String),
}

/// Why a request was not carried out.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// It is wrong in every cluster.
    Invalid(String),
    /// It names a user or token that does not exist.
    Missing(String),
    /// It conflicts with the list or with the cluster's state.
    Conflict(String),
    /// It can succeed if it is repeated in a moment.
    NotYet(String),
    /// The server cannot do it.
    Failed(String),
}

/// Who has sent a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CallerInfo {
    /// Its user; `None` for an anonymous client or a server.
    pub user: Option<UserInfo>,
    /// `password`, `token`, `certificate` or `nothing`.
    pub proved_by: String,
    pub is_encrypted: bool,
}

/// How one server guards its ports.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Posture {
    pub mode: Mode,
    /// It lets anonymous clients in beyond loopback, and `--open` does not say that this is meant.
    pub is_exposed: bool,
    /// It has served an anonymous client lately.
    pub saw_anonymous: bool,
    /// It has served a client without TLS lately.
    pub saw_plain: bool,
    /// When its certificate ends, if it has one.
    pub expiry: Option<Expiry>,
}

/// What a server reports for `health`. [`Posture`] cannot grow, since released programs read it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Report {
    /// How it guards its ports.
    pub posture: Posture,
    /// The certificate in its chain that needs attention first.
    pub concern: Option<Concern>,
    /// Why its certificate is not replaced although it should be.
    pub renewal_failure: Option<String>,
    /// The nodes that keep dialing it with a revoked certificate.
    pub revoked: Vec<NodeId>,
    /// The nodes that are named by their certificates. The manager adds those that are named by their hosts.
    pub names: Vec<NodeName>,
}

/// The manager's view of the list's distribution.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Standing {
    pub mode: Mode,
    /// The version of the manager's list.
    pub version: Version,
    /// The keyspaces whose reads and writes are audited.
    pub audited: Vec<String>,
    /// Every member.
    pub nodes: Vec<(NodeId, Link)>,
}

/// A node's connection to the manager.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Link {
    /// It has none.
    Away,
    /// It has shown no certificate, so it is not sent the list.
    Plain,
    /// It has shown a member's certificate. The version is that of the list on its disk.
    Certified(Option<Version>),
}

/// A user, without its secrets.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UserInfo {
    pub name: String,
    /// What it may do.
    pub rights: Rights,
    /// How much it may ask.
    pub limits: Limits,
    pub has_password: bool,
}

/// A token, without its digest.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TokenInfo {
    /// Its public name.
    pub id: String,
    /// Its user's name.
    pub user: String,
    pub note: String,
    pub created: WallMs,
    /// When it ends; `None` if it never does.
    pub expires: Option<WallMs>,
}

type Name = Max<USER_NAME_BYTES_MAX>;
type Note = Max<TOKEN_NOTE_BYTES_MAX>;
type Text = Clipped<TEXT_BYTES_MAX>;
type Keyspaces = List<KEYSPACES_MAX, Max<KEYSPACE_NAME_BYTES_MAX>>;

enums! {
    AccessRequest, "access request" {
        1 => WhoAmI, 2 => Posture, 3 => Standing, 4 => Users, 5 => Tokens, 6 => OwnPassword(hash), 7 => Change(change),
        8 => Certs(request), 9 => Clients, 10 => Report, 11 => Logins, 12 => Managers,
        13 => SetManagers(addrs: List<MANAGERS_MAX, Max<ADDR_BYTES_MAX>>), 14 => Audit(search),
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
        2 => Posture(posture),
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
    Posture { mode, is_exposed, saw_anonymous, saw_plain, expiry }
    Report { posture, concern, renewal_failure: Optional<Text>, revoked: List<MEMBERS_MAX>, names: List<MEMBERS_MAX> }
    Standing { mode, version, audited: Keyspaces, nodes: List<MEMBERS_MAX> }
    UserInfo { name: Name, rights, limits, has_password }
    TokenInfo { id: Name, user: Name, note: Note, created, expires: NoneIsZero }
}

impl AccessRequest {
    /// Whether its answer needs the state of the manager's `--tls`. That is read from files, and `Reach` is polled.
    #[must_use]
    pub fn needs_issuer(&self) -> bool {
        matches!(self, Self::Certs(request) if *request != CertsRequest::Reach)
    }

    /// The message that carries it.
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
    /// The message that carries it.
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
    /// Why, and what to do.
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
