//! The manager's keys and certificates. They are files that the operator may replace at any time, so the manager asks
//! for them at each use. It never sees a private key.

use super::Grant;
use gtstore_protocol::certificate::{Certificate, Fingerprint};
use gtstore_protocol::types::WallMs;
use std::sync::Arc;

/// The directory that `--tls` names.
pub trait Issuer: std::fmt::Debug {
    /// The CA, or why nothing can be signed here.
    fn ca(&self) -> Result<Box<dyn Ca>, String>;
    /// The certificate that the manager shows.
    fn own_certificate(&self) -> Arc<Certificate>;
    /// The certificate that `certs init` has made for the first administrator, if it is still there.
    fn admin_certificate(&self) -> Option<Certificate>;
}

/// A CA with its key.
pub trait Ca {
    /// Signs a certificate for a P-256 public key, and returns it as PEM.
    fn sign(&self, grant: &Grant, public_key: &[u8], now: WallMs) -> Result<String, String>;
    /// The fingerprint of its own certificate.
    fn fingerprint(&self) -> Fingerprint;
    /// All CAs that the manager trusts, as PEM.
    fn trusted(&self) -> String;
}
