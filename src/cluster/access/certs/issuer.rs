//! The manager's `--tls` directory. The operator may replace its files at any time, so the server reads them for each
//! request about certificates.

use gtstore_protocol::certificate::{Certificate, Fingerprint};
use std::sync::Arc;

/// What the directory holds, without its private keys.
#[derive(Clone, PartialEq, Debug)]
pub struct Issuer {
    /// The fingerprint of the CA's certificate, or why nothing can be signed here.
    pub ca: Result<Fingerprint, String>,
    /// The certificate that the manager shows.
    pub own: Arc<Certificate>,
    /// The certificates of the other managers of the group that are connected.
    pub group: Vec<Arc<Certificate>>,
    /// The certificate that `certs init` has made for the first administrator, if it is still there.
    pub admin: Option<Certificate>,
}
