//! What a certificate says: whom it names, whether that is a member of the cluster, and when it ends.
//!
//! Nothing here verifies a signature. Believe a [`Certificate`] only if a TLS handshake has proved it.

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
/// The further DNS name in the certificate of every manager of a group; see [`manager_name`].
pub const MANAGER_NAME: &str = "manager.gtstore.internal";
/// What precedes the holder's id in an organizational unit of the subject.
const HOLDER_PREFIX: &str = "holder ";

/// What the transport knows about the other side of a connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proof {
    /// Its address.
    pub peer: SocketAddr,
    /// The connection has TLS.
    pub is_encrypted: bool,
    /// Its certificate, verified against our authorities at the handshake. It may have been revoked.
    pub certificate: Option<Arc<Certificate>>,
}

impl Proof {
    /// Whether it has shown a member's certificate.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.certificate.as_ref().is_some_and(|certificate| certificate.is_member)
    }
}

/// The fields of an X.509 certificate that GTStore uses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Certificate {
    /// The subject's common name; empty unless it has exactly one, in UTF-8. It names the user, unless this is a
    /// member.
    pub name: String,
    /// The holder, if the cluster's own authority has issued it.
    pub holder: Option<Holder>,
    /// It has the member name, so it belongs to a server.
    pub is_member: bool,
    /// Its other DNS names and its IP addresses.
    pub hosts: Vec<String>,
    /// Those of its hosts that its server has asked for, which a renewal replaces. The cluster's authority writes them
    /// before the member name, and an administrator's after it.
    pub own_hosts: Vec<String>,
    pub begins: WallMs,
    pub ends: WallMs,
    /// The digest of the whole certificate.
    pub fingerprint: Fingerprint,
    /// The digest of its public key.
    pub key: Fingerprint,
    /// What the certificates that it signs call it.
    pub subject: Signer,
    /// Who has signed it.
    pub issuer: Signer,
}

/// The name of a signer in a chain.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Signer {
    /// The digest of its distinguished name.
    name: Fingerprint,
    /// The digest of its key identifier, which tells signers of the same name apart.
    key_id: Option<Fingerprint>,
}

/// How a certificate is outside its dates.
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
    /// Only servers read certificates, so the library alone is built without the parser.
    pub fn read(_der: &[u8], _member_name: &str) -> Result<Self, String> {
        Err("this build does not read certificates".to_owned())
    }
}

impl Certificate {
    /// What it is revoked by: its holder, or else an id of its key. The fingerprint would not do, since anybody can
    /// turn an ECDSA signature into a second valid one.
    #[must_use]
    pub fn id(&self) -> Holder {
        self.holder.unwrap_or(Holder::of(self.key))
    }

    /// Whether it may vote among the managers. A name that its server has asked for itself does not count.
    #[must_use]
    pub fn is_manager(&self, member_name: &str) -> bool {
        let name = manager_name(member_name);
        let has_name = |hosts: &[String]| hosts.iter().any(|host| host.eq_ignore_ascii_case(&name));
        self.is_member && has_name(&self.hosts) && !has_name(&self.own_hosts)
    }

    /// How it is outside its dates at this time, if it is.
    #[must_use]
    pub fn lapse(&self, now: WallMs) -> Option<Lapse> {
        if now < self.begins { Some(Lapse::Early) } else { (now >= self.ends).then_some(Lapse::Expired) }
    }

    /// Whether a client that dials this name or address accepts it. A wildcard stands for one label (RFC 9525).
    #[must_use]
    pub fn names(&self, host: &str) -> bool {
        let parent =
            host.split_once('.').filter(|_| host.parse::<IpAddr>().is_err()).map(|(_, parent)| parent);
        self.hosts.iter().any(|name| match name.strip_prefix("*.") {
            Some(domain) => parent.is_some_and(|parent| parent.eq_ignore_ascii_case(domain)),
            None => name.eq_ignore_ascii_case(host),
        })
    }

    /// The chain above it, its signer first. As in a verifier, a trusted authority goes before an intermediate one. Of
    /// several versions of a signer, the one that ends last counts.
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
    /// The id that follows from the digest of an invitation's secret, or of a key.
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
