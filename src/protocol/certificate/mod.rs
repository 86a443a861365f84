//! The contents of a certificate: whom it names, whether that is a member of the cluster, and when it expires.
//!
//! Nothing here verifies a signature. Trust a [`Certificate`] only if a TLS handshake has verified it.

#[cfg(feature = "programs")]
mod der;
#[cfg(feature = "programs")]
mod reading;

use crate::hex::hex;
use crate::types::WallMs;
use core::net::{IpAddr, SocketAddr};
use std::fmt;
use std::sync::Arc;

/// The DNS name in the certificate of every server, unless `--member-name` gives another.
pub const MEMBER_NAME: &str = "member.gtstore.internal";
/// The additional DNS name that marks a server's certificate as that of a manager in a replicated group of managers;
/// see [`manager_name`].
pub const MANAGER_NAME: &str = "manager.gtstore.internal";
/// A certificate names the id of its server or user in an organizational unit of the subject, after this prefix.
const HOLDER_PREFIX: &str = "holder ";

/// What the transport knows about the other side of a connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proof {
    /// The other side's address.
    pub peer: SocketAddr,
    /// Whether the connection uses TLS.
    pub is_encrypted: bool,
    /// The other side's certificate, verified against our CAs in the handshake. It may have been revoked.
    pub certificate: Option<Arc<Certificate>>,
}

impl Proof {
    /// Whether the other side has presented the certificate of a cluster member.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.certificate.as_ref().is_some_and(|certificate| certificate.is_member)
    }
}

/// The fields of an X.509 certificate that GTStore uses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Certificate {
    /// The subject's common name; empty unless it has exactly one, in UTF-8. In a client's certificate it is the user's
    /// name.
    pub name: String,
    /// The id of the server or user to which the certificate was issued. Only certificates from the cluster's own CA
    /// have one.
    pub holder: Option<Holder>,
    /// Whether the certificate has the member DNS name, and so belongs to a server.
    pub is_member: bool,
    /// The certificate's IP addresses, and its DNS names other than the member name.
    pub hosts: Vec<String>,
    /// The `hosts` that the server requested itself, which a renewal replaces. The cluster's CA writes these before the
    /// member name, and those that an administrator chose after it.
    pub own_hosts: Vec<String>,
    pub begins: WallMs,
    pub ends: WallMs,
    /// The digest of the whole certificate.
    pub fingerprint: Fingerprint,
    /// The digest of the certificate's public key.
    pub key: Fingerprint,
    /// The certificate's subject, as it appears as the issuer of the certificates that it signs.
    pub subject: Signer,
    /// The certificate's issuer.
    pub issuer: Signer,
}

/// Identifies a subject or an issuer in a certificate chain.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Signer {
    /// The digest of the distinguished name.
    name: Fingerprint,
    /// The digest of the key identifier, which tells signers of the same name apart.
    key_id: Option<Fingerprint>,
}

/// Why a certificate is not valid at some time: too early or too late.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lapse {
    Early,
    Expired,
}

/// The SHA-256 of a certificate in DER.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Fingerprint(pub [u8; 32]);

/// The id of the server or user to which a certificate was issued. A renewed certificate has the same one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Holder(pub u128);

#[cfg(not(feature = "programs"))]
impl Certificate {
    /// A stub that always fails. Only servers need to parse certificates, so a build of just the client library leaves
    /// the parser out.
    pub fn read(_der: &[u8], _member_name: &str) -> Result<Self, String> {
        Err("this build does not read certificates".to_owned())
    }
}

impl Certificate {
    /// The id by which the certificate is revoked: its holder, or else an id derived from its key. The fingerprint
    /// would not do, since anybody can turn an ECDSA signature into a second valid one.
    #[must_use]
    pub fn id(&self) -> Holder {
        self.holder.unwrap_or(Holder::of(self.key))
    }

    /// Whether the certificate lets its server vote among the managers. That takes the managers' DNS name, put there by
    /// an administrator: the name does not count if the server requested it itself.
    #[must_use]
    pub fn is_manager(&self, member_name: &str) -> bool {
        let name = manager_name(member_name);
        let has_name = |hosts: &[String]| hosts.iter().any(|host| host.eq_ignore_ascii_case(&name));
        self.is_member && has_name(&self.hosts) && !has_name(&self.own_hosts)
    }

    /// Whether the certificate is not yet valid or has expired at `now`; `None` if it is valid.
    #[must_use]
    pub fn lapse(&self, now: WallMs) -> Option<Lapse> {
        if now < self.begins { Some(Lapse::Early) } else { (now >= self.ends).then_some(Lapse::Expired) }
    }

    /// Whether the certificate is valid for this host name or address. A wildcard stands for one label (RFC 9525).
    #[must_use]
    pub fn names(&self, host: &str) -> bool {
        let parent =
            host.split_once('.').filter(|_| host.parse::<IpAddr>().is_err()).map(|(_, parent)| parent);
        self.hosts.iter().any(|name| match name.strip_prefix("*.") {
            Some(domain) => parent.is_some_and(|parent| parent.eq_ignore_ascii_case(domain)),
            None => name.eq_ignore_ascii_case(host),
        })
    }

    /// The chain of this certificate's issuers, the direct one first. As in a verifier, a trusted CA is preferred to an
    /// intermediate one. Among several certificates of one issuer, the one that expires last is used.
    #[must_use]
    pub fn issuers(&self, authorities: &[Self], intermediates: &[Self]) -> Vec<Self> {
        let (mut chain, mut last) = (Vec::new(), self);
        while !last.issuer.is(last.subject) {
            let signer = [authorities, intermediates].into_iter().find_map(|known| {
                known.iter().filter(|other| last.issuer.is(other.subject)).max_by_key(|other| other.ends)
            });
            let Some(signer) = signer.filter(|signer| !chain.contains(*signer)) else { break };
            chain.push(signer.clone());
            last = signer;
        }
        chain
    }
}

/// The DNS name that makes a member's certificate a manager's.
#[must_use]
pub fn manager_name(member_name: &str) -> String {
    if member_name == MEMBER_NAME { MANAGER_NAME.to_owned() } else { format!("manager.{member_name}") }
}

impl Signer {
    fn is(self, other: Self) -> bool {
        self.name == other.name && self.key_id.zip(other.key_id).is_none_or(|(ours, theirs)| ours == theirs)
    }
}

impl fmt::Display for Lapse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Early => "is not valid yet",
            Self::Expired => "has expired",
        })
    }
}

impl Fingerprint {
    /// The fingerprint of a certificate in DER.
    #[must_use]
    pub fn of(der: &[u8]) -> Self {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(ring::digest::digest(&ring::digest::SHA256, der).as_ref());
        Self(bytes)
    }
}

impl Holder {
    /// Derives a holder id from the digest of an invitation's secret, or of a public key.
    #[must_use]
    pub fn of(digest: Fingerprint) -> Self {
        Self(digest.0.first_chunk().copied().map_or(0, u128::from_be_bytes))
    }

    /// The organizational unit that names this holder in a subject.
    #[must_use]
    pub fn unit(self) -> String {
        format!("{HOLDER_PREFIX}{self}")
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex(&self.0))
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}
