//! The access list: one versioned document that says who may get in, and with which rights.
//!
//! The manager changes it, and every server holds a copy. A list is never changed in place once it is shared.

use super::certs::Ledger;
use super::former::Former;
use super::hashes::Digest;
use super::names::NodeName;
use super::rights::Rights;
use super::user::{ADMIN, Token, User};
use crate::limits::{TOKENS_MAX, USERS_MAX};
use gtstore_protocol::limits::{KEYSPACE_NAME_BYTES_MAX, KEYSPACES_MAX, MEMBERS_MAX};
use gtstore_protocol::types::{ClusterId, NodeId, WallMs};
use gtstore_protocol::wire::field::{List, Max, Plain, Trailing};
use gtstore_protocol::wire::layout::{enums, structs};
use std::fmt;
use std::sync::Arc;

/// Whom a server lets in.
///
/// ```text
/// Open --the manager restarts with --tls--> Mixed --security close--> Closed <-- a new cluster with --tls
///      <--all restart without --tls--------       <--security open---
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// The server runs without `--tls`: no encryption, and no logins.
    Open,
    /// Plain and encrypted connections, anonymous and logged-in clients.
    Mixed,
    /// Servers need certificates, and clients a login.
    Closed {
        /// Clients may log in without TLS.
        allows_plain: bool,
    },
}

/// Orders the lists of one cluster. The later one has the higher version.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Version {
    /// The number of changes of the mode so far. It ranks first, so that no list from before `security close` can undo
    /// that.
    pub era: u32,
    /// The number of changes of the list so far.
    pub number: u64,
    /// Random for each start of the manager. It tells apart the lists of a manager that was restored from a backup.
    pub author: u64,
}

/// Who may get in, and with which rights.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AccessList {
    /// The list's cluster; 0 in the placeholders `open` and `awaited`.
    pub cluster_id: ClusterId,
    pub version: Version,
    /// Whom servers let in.
    pub mode: Mode,
    /// The users, in the order in which they were added.
    pub users: Vec<Arc<User>>,
    /// The tokens, in the order in which they were made.
    pub tokens: Vec<Token>,
    /// Issued and revoked certificates, and invitations.
    pub certs: Ledger,
    /// The keyspaces whose reads and writes are audited.
    pub audited: Vec<String>,
    /// The certificate that each node has shown last; `None` until one has.
    pub names: Option<Vec<NodeName>>,
    /// The secrets that files must not bring back; `None` below level 13, and until there is something to record.
    pub former: Option<Former>,
}

structs! {
    Version { era, number, author }
    AccessList {
        cluster_id, version, mode, users: List<USERS_MAX>, tokens: List<TOKENS_MAX>, certs,
        audited: List<KEYSPACES_MAX, Max<KEYSPACE_NAME_BYTES_MAX>>, names: Trailing<List<MEMBERS_MAX>>,
        former: Trailing<Plain>,
    }
}

enums! {
    Mode, "mode" { 1 => Open, 2 => Mixed, 3 => Closed { allows_plain } }
}

impl Version {
    /// Whether a secure cluster has had its present mode from its first day as one.
    #[must_use]
    pub fn has_first_mode(self) -> bool {
        self.era <= 1
    }
}

impl Mode {
    /// The secure mode in which logins need TLS.
    pub const CLOSED: Self = Self::Closed { allows_plain: false };

    /// Whether every client must log in, and every server show a certificate.
    #[must_use]
    pub fn is_closed(self) -> bool {
        matches!(self, Self::Closed { .. })
    }

    /// Whether clients may connect without TLS.
    #[must_use]
    pub fn allows_plain(self) -> bool {
        self != Self::CLOSED
    }

    /// The mode's name in output.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Mixed => "mixed",
            Self::Closed { .. } => "closed",
        }
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_partly_plain = self.is_closed() && self.allows_plain();
        write!(f, "{}{}", self.name(), if is_partly_plain { ", with logins allowed without TLS" } else { "" })
    }
}

impl AccessList {
    /// The list of a server without `--tls`.
    #[must_use]
    pub fn open() -> Self {
        Self { mode: Mode::Open, ..Self::awaited() }
    }

    /// The list of a node with `--tls` that has not received one yet. It lets no client in.
    #[must_use]
    pub fn awaited() -> Self {
        Self {
            cluster_id: ClusterId(0),
            version: Version::default(),
            mode: Mode::CLOSED,
            users: Vec::new(),
            tokens: Vec::new(),
            certs: Ledger::default(),
            audited: Vec::new(),
            names: None,
            former: None,
        }
    }

    /// A cluster's first list. Its only user is the administrator.
    #[must_use]
    pub fn first(cluster_id: ClusterId, mode: Mode, author: u64) -> Self {
        let version = Version { era: u32::from(mode.is_closed()), number: 1, author };
        let users = vec![Arc::new(User::new(author.into(), ADMIN, Rights::admin()))];
        Self { cluster_id, version, mode, users, ..Self::awaited() }
    }

    /// Whether this is the placeholder for a list that is still to come. A refusal should then ask the client to try
    /// again.
    #[must_use]
    pub fn is_awaited(&self) -> bool {
        self.cluster_id == ClusterId(0) && self.mode != Mode::Open
    }

    /// This list as a node uses it that may have missed revocations. It counts as awaited, but keeps the mode and the
    /// revoked certificates.
    #[must_use]
    pub fn doubted(&self) -> Self {
        Self { cluster_id: ClusterId(0), ..self.clone() }
    }

    /// Whether the mode comes from a manager, as opposed to being that of a placeholder.
    pub(super) fn knows_mode(&self) -> bool {
        self.version != Version::default()
    }

    /// The nodes that are named by their certificates.
    #[must_use]
    pub fn names(&self) -> &[NodeName] {
        self.names.as_deref().unwrap_or_default()
    }

    /// Notes the certificates of these nodes. Forgets nodes that have gone and whose certificates are revoked or no
    /// longer recorded.
    pub fn name_nodes(&mut self, fresh: &[NodeName], is_member: impl Fn(NodeId) -> bool) {
        let names = self.names.get_or_insert_default();
        names.retain(|old| {
            let matters =
                is_member(old.node) || old.holder.is_some_and(|holder| self.certs.is_recorded(holder));
            matters && fresh.iter().all(|new| new.node != old.node)
        });
        names.extend_from_slice(fresh);
        names.sort_by_key(|named| named.node);
    }

    /// The user of this name.
    #[must_use]
    pub fn user(&self, name: &str) -> Option<&Arc<User>> {
        self.users.iter().find(|user| user.name == name)
    }

    /// The token with this digest and its user, unless it is unknown, revoked or has ended.
    #[must_use]
    pub fn token(&self, digest: &Digest, wall: WallMs) -> Option<(&Token, &Arc<User>)> {
        // The first bytes are the token's public id, so comparing them early reveals nothing.
        let is_it = |token: &&Token| token.digest.id_bytes() == digest.id_bytes() && token.digest == *digest;
        let token = self.tokens.iter().find(is_it).filter(|token| token.is_valid(wall))?;
        Some((token, self.user(&token.user)?))
    }
}
