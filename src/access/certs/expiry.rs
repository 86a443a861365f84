//! How long a server's certificate still lasts, for `health` and the metrics.

use crate::certificate::{Certificate, Fingerprint, Holder};
use crate::limits::certs::ENDS_SOON_MS;
use crate::types::WallMs;
use crate::wire::layout::structs;

/// The time until a server's certificate ends, or its authorities if they end first.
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
    /// That of a server with this certificate and these authorities.
    #[must_use]
    pub fn of(own: &Certificate, authorities: &[Certificate], now: WallMs) -> Self {
        let last = authorities.iter().max_by_key(|authority| authority.ends);
        let first = last.filter(|authority| authority.ends < own.ends).unwrap_or(own);
        let left_ms = first.ends.0.saturating_sub(now.0);
        // Short-lived certificates are renewed with a third left, so that is no cause for alarm.
        let soon_ms = ENDS_SOON_MS.min(first.ends.0.saturating_sub(first.begins.0) / 6);
        let renewable = own.holder.map(|holder| (holder, own.fingerprint));
        Self { left_s: left_ms / 1000, is_near: left_ms <= soon_ms, renewable }
    }
}
