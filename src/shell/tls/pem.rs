//! The three PEM files of a folder, and the settings of rustls that come from them.

use crate::limits::tls::PEM_BYTES_MAX;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

/// The certificates of the authorities that are trusted.
pub const CA_FILE: &str = "ca.pem";
/// The own certificate, followed by any intermediate ones.
pub const CERT_FILE: &str = "cert.pem";
/// The private key of the own certificate.
pub const KEY_FILE: &str = "key.pem";

/// Without the key exchange on P-384. It takes a millisecond of the loop, and any stranger could ask for it.
#[allow(deprecated, reason = "ring has no post-quantum key exchange, as docs/encryption.md says")]
pub(super) fn provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
    Arc::new(CryptoProvider { kx_groups, ..rustls::crypto::ring::default_provider() })
}

/// Reads one file of a folder.
pub(super) fn read(dir: &Path, file: &str) -> Result<Vec<u8>, String> {
    let (path, mut bytes) = (dir.join(file), Vec::new());
    match File::open(&path).and_then(|file| file.take(PEM_BYTES_MAX + 1).read_to_end(&mut bytes)) {
        Ok(count) if count as u64 <= PEM_BYTES_MAX => Ok(bytes),
        Ok(_) => Err(format!("{} has more than {PEM_BYTES_MAX} bytes", path.display())),
        Err(_) if dir.is_file() => {
            Err(format!("{} is a file; name the folder that has {file}", dir.display()))
        }
        Err(error) => Err(format!("cannot read {}: {error}", path.display())),
    }
}

/// The certificates in `pem`, at least one. `file` names it in errors.
pub(super) fn certificates(pem: &[u8], file: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    found.ok().filter(|found| !found.is_empty()).ok_or_else(|| format!("{file} holds no certificate in PEM"))
}

pub(super) fn roots(authorities: &[CertificateDer<'_>]) -> Result<Arc<RootCertStore>, String> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority.clone()).map_err(|error| format!("{CA_FILE} cannot be used: {error}"))?;
    }
    Ok(Arc::new(roots))
}

/// A chain of certificates with its key, which must match the first.
pub(super) fn identity(cert_pem: &[u8], key_pem: &[u8]) -> Result<CertifiedKey, String> {
    let chain = certificates(cert_pem, CERT_FILE)?;
    // The parser's error may quote a line of the key.
    let key = PrivateKeyDer::from_pem_slice(key_pem)
        .map_err(|_| format!("{KEY_FILE} holds no private key in PEM, or one with a passphrase"))?;
    CertifiedKey::from_der(chain, key, &provider()).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => format!("{KEY_FILE} is not the key of {CERT_FILE}"),
        error => format!("{CERT_FILE} and {KEY_FILE} cannot be used: {error}"),
    })
}

/// Accepts the servers that one of `roots` has signed.
pub(super) fn server_verifier(roots: Arc<RootCertStore>) -> Result<Arc<WebPkiServerVerifier>, String> {
    let built = WebPkiServerVerifier::builder_with_provider(roots, provider()).build();
    built.map_err(|error| format!("{CA_FILE} cannot be used: {error}"))
}

/// The settings of a dialer. It speaks only TLS 1.3, as every server does.
pub(super) fn client_config(
    verifier: Arc<dyn ServerCertVerifier>,
    identity: Option<CertifiedKey>,
) -> Result<Arc<ClientConfig>, String> {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let mut config = match identity {
        Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

/// Checks a member name.
pub(super) fn server_name(name: &str) -> Result<ServerName<'static>, String> {
    let parsed =
        ServerName::try_from(name.to_owned()).ok().filter(|name| matches!(name, ServerName::DnsName(_)));
    parsed.ok_or_else(|| format!("the member name must be a DNS name, not {name:?}"))
}
