//! Messages about certificates, sent to the manager by an administrator or by an applicant, which is a server or user
//! that wants a certificate.
//!
//! ```text
//! applicant                                        manager
//!   | -- Hello (Role::Applicant), over TLS ---------> |
//!   | -- Apply (public key; invitation or none) ----> |   none: renew the certificate of this connection
//!   | <- Issued (certificate, authorities) ---------- |   or Refused
//! ```
//! No private key is ever part of a message.

use super::field::{Clipped, List, Max, Trailing};
use super::layout::{enums, messages, structs};
use crate::certificate::{Fingerprint, Holder};
use crate::limits::TEXT_BYTES_MAX;
use crate::limits::certs::{
    COMMON_NAME_BYTES_MAX, HOLDERS_MAX, HOST_BYTES_MAX, HOSTS_MAX, INVITATIONS_MAX, PEM_BYTES_MAX,
    PUBLIC_KEY_BYTES,
};
use crate::secret::Secret;
use crate::types::WallMs;
use bytes::Bytes;

/// The name under which an invitation for several nodes is listed.
pub const SHARED_NAME: &str = "nodes";
/// The prefix that marks an entry of an invitation's `hosts` as a pattern for node names. No host name begins with it.
/// Only a standing invitation, which nodes may use again, has such a pattern. It is stored in `hosts` instead of in a
/// new field, so that released clients can still decode the record.
const PATTERN_MARK: char = '=';

/// The messages of an applicant's connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Applying {
    /// The applicant's request. It is sent once per connection.
    Apply(Application),
    /// The manager's reply, sent once the certificate is recorded in the access list.
    Issued {
        /// The new certificate, as PEM.
        certificate: String,
        /// The manager's `ca.pem`.
        authorities: String,
    },
    /// The manager's refusal.
    Refused {
        /// Why, and what to do.
        text: String,
        /// Whether the same application may succeed in a moment.
        may_pass: bool,
    },
}

/// A request for a certificate.
///
/// The request does not prove that the applicant has the private key. That is safe: an applicant that gets a
/// certificate for someone else's key only gives its own identity away.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Application {
    /// The secret of an invitation. Without one, the certificate of the connection is renewed.
    pub invitation: Option<Secret>,
    /// Whether the applicant is a server.
    pub is_member: bool,
    /// A server's own host names and addresses. A renewal without any keeps those of the old certificate.
    pub hosts: Vec<String>,
    /// The key to certify: a P-256 point.
    pub public_key: Bytes,
    /// The name that a node chooses for itself. Sent only with an invitation for several nodes.
    pub name: Option<String>,
}

/// The contents of a certificate that is to be issued.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Terms {
    /// A user's or a server's name. Empty in an invitation for several nodes, which choose their own names.
    pub name: String,
    /// Whether the certificate is for a server, rather than a user.
    pub is_member: bool,
    /// A server's host names and addresses, for browsers and Redis clients.
    pub hosts: Vec<String>,
    /// How long the certificate and each renewal are valid, in milliseconds.
    pub valid_ms: u64,
}

/// An invitation, as the manager stores it. An invitation for several nodes has one record per node, all with the same
/// digest.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Invited {
    /// The SHA-256 of the invitation's secret.
    pub digest: Fingerprint,
    /// The contents of the certificate that the invitation's bearer will get.
    pub terms: Terms,
    /// When the invitation expires.
    pub expires: WallMs,
    /// The SHA-256 of the public key that has used the invitation. That key may apply again, in case the reply was
    /// lost.
    pub used_by: Option<Fingerprint>,
}

/// A user or server to which the cluster's CA has issued certificates.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Issued {
    /// The id that all of the holder's certificates carry.
    pub holder: Holder,
    /// A user's name, or a label for a server.
    pub name: String,
    /// Whether the holder is a server.
    pub is_member: bool,
    /// When the last of the holder's certificates expires.
    pub ends: WallMs,
    /// Whether an administrator has requested a renewal that the holder has not made yet.
    pub must_renew: bool,
    /// The day on which the holder's last certificate was signed, counted from 1970, and how many it got on that day.
    pub signed: (u64, u8),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Revoked {
    /// The revoked [id](crate::certificate::Certificate::id). A certificate keeps its id when it is renewed, so one
    /// entry can revoke several certificates.
    pub id: Holder,
    /// The name in the revoked certificates; empty if it is not known.
    pub name: String,
    /// When the last of the revoked certificates expires, if that is known.
    pub ends: Option<WallMs>,
}

/// An administrator's request. Each can be repeated without harm.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CertsRequest {
    /// Asks for the holders, invitations and revocations.
    List,
    /// Records an invitation. The administrator generates the secret, and sends only its hash.
    Invite {
        /// The SHA-256 of the secret.
        digest: Fingerprint,
        /// The contents of the certificate that the invitation's bearer will get.
        terms: Terms,
        within_ms: u64,
    },
    /// Asks every server to renew its certificate now.
    Renew,
    /// Revokes certificates, or an invitation.
    Revoke(Holder),
    /// Records an invitation for several nodes.
    InviteNodes {
        /// The SHA-256 of the secret.
        digest: Fingerprint,
        /// The contents of the certificates that the invited nodes will get. The name is empty, because each node
        /// chooses its own.
        terms: Terms,
        /// How long the invitation is valid, in milliseconds.
        within_ms: u64,
        count: u16,
    },
    /// Asks for the address at which other machines reach the manager, to put it in an invitation.
    Reach,
    /// Records a standing invitation, which a node may use again after it has lost its key. It needs level 11.
    InviteStanding {
        /// The SHA-256 of the secret.
        digest: Fingerprint,
        /// The contents of the certificates. The name is the pattern that the nodes' own names must match.
        terms: Terms,
        /// How long the invitation is valid, in milliseconds.
        within_ms: u64,
        /// How many differently named nodes may hold a certificate from this invitation at the same time.
        count: u16,
    },
}

/// The manager's records, which are the reply to every [`CertsRequest`] but `Reach`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CertsReply {
    /// The fingerprint of the CA for which the manager signs; `None` if the manager has no CA key.
    pub authority: Option<Fingerprint>,
    /// The users and servers that have been issued certificates, and are not revoked.
    pub issued: Vec<Issued>,
    /// The invitations that can still be used. A standing (reusable) invitation has one record for each node that it
    /// may admit, and all of them are listed, including those that a node has already used.
    pub invited: Vec<Invited>,
    pub revoked: Vec<Revoked>,
}

impl Invited {
    /// The invitation's id. For a single applicant this also becomes the holder id of the certificate, which the
    /// applicant can compute from the secret.
    #[must_use]
    pub fn holder(&self) -> Holder {
        Holder::of(self.digest)
    }

    /// Whether the invitation is for several nodes.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.terms.name.is_empty()
    }

    /// The invitation's name in lists and messages.
    #[must_use]
    pub fn name(&self) -> &str {
        if self.is_shared() { self.pattern().unwrap_or(SHARED_NAME) } else { &self.terms.name }
    }

    /// The holder that a node with this key becomes, if the invitation is for several nodes.
    #[must_use]
    pub fn holder_for(&self, key: Fingerprint) -> Holder {
        Holder::of(Fingerprint::of(&[self.digest.0, key.0].concat()))
    }

    /// Turns an invitation for several nodes into a standing one, for the names that match `pattern`.
    #[must_use]
    pub fn standing_for(mut self, pattern: &str) -> Self {
        self.terms.hosts.push(format!("{PATTERN_MARK}{pattern}"));
        self
    }

    /// The pattern of a standing invitation; `None` for any other.
    #[must_use]
    pub fn pattern(&self) -> Option<&str> {
        self.terms.hosts.last()?.strip_prefix(PATTERN_MARK)
    }

    /// The contents of the certificate that the invitation grants.
    #[must_use]
    pub fn granted(&self) -> Terms {
        let mut terms = self.terms.clone();
        terms.hosts.retain(|host| !host.starts_with(PATTERN_MARK));
        terms
    }
}

/// The wire encoding of a certificate's name.
pub type Name = Max<COMMON_NAME_BYTES_MAX>;
type Hosts = List<HOSTS_MAX, Max<HOST_BYTES_MAX>>;

messages! {
    Applying {
        0xc1 => Apply(application),
        0xc2 => Issued { certificate: Max<PEM_BYTES_MAX>, authorities: Max<PEM_BYTES_MAX> },
        0xc3 => Refused { text: Clipped<TEXT_BYTES_MAX>, may_pass },
    }
}

structs! {
    Application { invitation, is_member, hosts: Hosts, public_key: Max<PUBLIC_KEY_BYTES>, name: Trailing<Name> }
    Terms { name: Name, is_member, hosts: Hosts, valid_ms }
    Invited { digest, terms, expires, used_by }
    Issued { holder, name: Name, is_member, ends, must_renew, signed }
    Revoked { id, name: Name, ends }
    CertsReply {
        authority, issued: List<HOLDERS_MAX>, invited: List<INVITATIONS_MAX>, revoked: List<HOLDERS_MAX>,
    }
}

enums! {
    CertsRequest, "request about certificates" {
        1 => List,
        2 => Invite { digest, terms, within_ms },
        3 => Renew,
        4 => Revoke(id),
        5 => InviteNodes { digest, terms, within_ms, count },
        6 => Reach,
        7 => InviteStanding { digest, terms, within_ms, count },
    }
}
