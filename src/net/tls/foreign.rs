//! The TLS settings for dialing a server that is no part of a cluster, such as a Redis that is imported. Its host name
//! is verified, and TLS 1.2 is allowed.

use super::config::{identity, roots};
use super::files::Files;
use super::pem::Pem;
use crate::whole_file;
use gtstore_protocol::limits::tls::PEM_BYTES_MAX;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, RootCertStore};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Where Debian, Red Hat, SUSE, and macOS and Alpine keep their public CAs.
const SYSTEM_FILES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Settings that trust the CAs of a TLS directory, and present its certificate if it has one. Without a directory they
/// trust the CAs in `SSL_CERT_FILE`, or else those of the system.
#[allow(deprecated, reason = "ring has no post-quantum key exchange, as docs/design/security.md says")]
pub fn foreign_config(dir: Option<&Path>) -> Result<Arc<ClientConfig>, String> {
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?;
    let Some(Files { ca, own }) = dir.map(Files::read).transpose()? else {
        return Ok(Arc::new(builder.with_root_certificates(system_roots()?).with_no_client_auth()));
    };
    let builder = builder.with_root_certificates(roots(&ca.certificates()?, &ca.name)?);
    Ok(Arc::new(match own {
        Some((cert, key)) => {
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity(&cert, &key)?)))
        }
        None => builder.with_no_client_auth(),
    }))
}

fn system_roots() -> Result<RootCertStore, String> {
    let named = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    let path = named.or_else(|| SYSTEM_FILES.into_iter().map(PathBuf::from).find(|path| path.exists()));
    let path = path.ok_or("this system has no file of public CAs; name one in SSL_CERT_FILE")?;
    let name = path.display().to_string();
    let bytes =
        whole_file::read(&path, PEM_BYTES_MAX).map_err(|error| format!("cannot read {name}: {error}"))?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(Pem::new(&name, &bytes).certificates()?);
    Ok(roots)
}
