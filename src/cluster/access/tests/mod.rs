//! Tests of the access list: its rules, its bytes, and how it spreads.

mod lending;
mod rules;
mod spreading;

use gtstore_protocol::certificate::{Certificate, Fingerprint, Holder, Proof, Signer};
use gtstore_protocol::types::WallMs;
use std::sync::Arc;

/// A connection with TLS, and a member's certificate or none.
pub(crate) fn proof(is_certified: bool) -> Proof {
    let certificate = Certificate {
        name: "server".to_owned(),
        holder: Some(Holder(1)),
        is_member: true,
        hosts: Vec::new(),
        own_hosts: Vec::new(),
        subject: Signer::default(),
        issuer: Signer::default(),
        begins: WallMs(0),
        ends: WallMs(1 << 32),
        fingerprint: Fingerprint::default(),
        key: Fingerprint::default(),
    };
    let certificate = is_certified.then(|| Arc::new(certificate));
    Proof { peer: ([192, 0, 2, 1], 1).into(), is_encrypted: true, certificate }
}
