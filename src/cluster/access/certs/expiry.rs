//! How long a server's certificate still lasts, for `health` and the metrics.

use crate::limits::ENDS_SOON_MS;
use gtstore_protocol::certificate::{Certificate, Fingerprint, Holder};
use gtstore_protocol::limits::certs::COMMON_NAME_BYTES_MAX;
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::field::{Clipped, Optional};
use gtstore_protocol::wire::layout::structs;

/// The time until a server's certificate ends, or the first in its chain that ends earlier.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Expiry {
    /// Seconds left, by the server's own clock; 0 once the certificate has expired.
    pub left_s: u64,
    /// Whether the expiry is near enough that an operator should act.
    pub is_near: bool,
    /// The holder and the fingerprint of the certificate in use, if the cluster's authority renews it.
    pub renewable: Option<(Holder, Fingerprint)>,
}

structs! {
    Expiry { left_s, is_near, renewable }
}

/// A certificate in a server's chain that needs an operator's attention.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Concern {
    /// The name of the CA; `None` if it is the server's own certificate.
    pub issuer: Option<String>,
    /// Seconds until the certificate expires, by the server's own clock; `None` if it is not valid yet.
    pub left_s: Option<u64>,
}

structs! {
    Concern { issuer: Optional<Clipped<COMMON_NAME_BYTES_MAX>>, left_s }
}

impl Expiry {
    /// The expiry of a server's certificate `own`, and of the chain of `issuers` above it.
    #[must_use]
    pub fn of(own: &Certificate, issuers: &[Certificate], now: WallMs) -> Self {
        let chain = || std::iter::once(own).chain(issuers);
        Self {
            left_s: chain().map(|it| left_ms(it, now)).min().unwrap_or(0) / 1000,
            is_near: chain().any(|it| is_near(it, now)),
            renewable: own.holder.map(|holder| (holder, own.fingerprint)),
        }
    }
}

impl Concern {
    /// The most urgent concern about a server's certificate `own` and the chain of `issuers` above it.
    #[must_use]
    pub fn of(own: &Certificate, issuers: &[Certificate], now: WallMs) -> Option<Self> {
        let chain = std::iter::once((None, own)).chain(issuers.iter().map(|it| (Some(it.name.clone()), it)));
        let concerns = chain
            .filter(|(_, it)| now < it.begins || is_near(it, now))
            .map(|(issuer, it)| Self { issuer, left_s: (now >= it.begins).then(|| left_ms(it, now) / 1000) });
        concerns.min_by_key(|concern| concern.left_s)
    }
}

fn left_ms(certificate: &Certificate, now: WallMs) -> u64 {
    certificate.ends.0.saturating_sub(now.0)
}

/// Whether a certificate has expired, or soon will. A short-lived one is renewed when a third of its lifetime is left,
/// so it counts only once a sixth is left.
#[must_use]
pub fn is_near(certificate: &Certificate, now: WallMs) -> bool {
    left_ms(certificate, now) <= ENDS_SOON_MS.min(left_ms(certificate, certificate.begins) / 6)
}
