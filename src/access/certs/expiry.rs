//! How long a server's certificate still lasts, for `health` and the metrics.

use crate::certificate::{Certificate, Fingerprint, Holder};
use crate::limits::certs::ENDS_SOON_MS;
use crate::types::WallMs;
use crate::wire::layout::structs;

/// The time until a server's certificate ends, or the first in its chain that ends earlier.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Expiry {
    /// By the server's own clock; 0 once it has ended.
    pub left_s: u64,
    /// Whether somebody should act.
    pub is_near: bool,
    /// The holder and the fingerprint of the certificate in use, if the cluster's authority renews it.
    pub renewable: Option<(Holder, Fingerprint)>,
}

structs! {
    Expiry { left_s, is_near, renewable }
}

impl Expiry {
    /// That of a server with this certificate, and this chain above it.
    #[must_use]
    pub fn of(own: &Certificate, issuers: &[Certificate], now: WallMs) -> Self {
        let chain = || std::iter::once(own).chain(issuers);
        let left_ms = |certificate: &Certificate| certificate.ends.0.saturating_sub(now.0);
        // Short-lived certificates are renewed with a third left, so that is no cause for alarm.
        let is_near =
            chain().any(|it| left_ms(it) <= ENDS_SOON_MS.min(it.ends.0.saturating_sub(it.begins.0) / 6));
        let renewable = own.holder.map(|holder| (holder, own.fingerprint));
        Self { left_s: chain().map(left_ms).min().unwrap_or(0) / 1000, is_near, renewable }
    }
}
