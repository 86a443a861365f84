//! The settings of rustls that come from certificates and keys.

use super::fault;
use super::pem::Pem;
use crate::limits::{AUTHORITY_NAMES_BYTES_MAX, CHAIN_BYTES_MAX};
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, Error, RootCertStore};
use std::sync::Arc;

/// The crypto provider, without key exchange on P-384. That takes a millisecond of the event loop, and any
/// unauthenticated client could request it.
#[allow(deprecated, reason = "ring has no post-quantum key exchange, as docs/design/security.md says")]
pub(super) fn provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
    Arc::new(CryptoProvider { kx_groups, ..rustls::crypto::ring::default_provider() })
}

/// Builds the store of trusted CAs. `file` is the name of their file, for error messages.
pub(super) fn roots(authorities: &[CertificateDer<'_>], file: &str) -> Result<Arc<RootCertStore>, String> {
    let mut roots = RootCertStore::empty();
    for (number, authority) in (1..).zip(authorities) {
        roots
            .add(authority.clone())
            .map_err(|error| format!("certificate {number} of {file} {}", fault::of(&error)))?;
    }
    Ok(Arc::new(roots))
}

/// A chain of certificates with its key, which must match the first.
pub(super) fn identity(cert: &Pem, key: &Pem) -> Result<CertifiedKey, String> {
    let chain = cert.certificates()?;
    if der_bytes(&chain) > CHAIN_BYTES_MAX {
        return Err(format!(
            "the {} certificates of {} have more than the {} KiB that fit into a handshake; \
             keep only the own one and its intermediate CAs",
            chain.len(),
            cert.name,
            CHAIN_BYTES_MAX >> 10
        ));
    }
    CertifiedKey::from_der(chain, key.key()?, &provider()).map_err(|error| match error {
        Error::InconsistentKeys(_) => {
            format!("{} is not the key of the first certificate in {}", key.name, cert.name)
        }
        Error::InvalidCertificate(_) => format!("{} {}", cert.name, fault::of(&error)),
        _ => format!(
            "{} holds a key that is not supported; use ECDSA (P-256, P-384), Ed25519, or RSA of 2048 to 4096 bits",
            key.name
        ),
    })
}

pub(super) fn der_bytes(chain: &[CertificateDer<'_>]) -> usize {
    chain.iter().map(|der| der.len()).sum()
}

/// A verifier that accepts server certificates signed by one of `roots`.
pub(super) fn server_verifier(roots: Arc<RootCertStore>) -> Result<Arc<WebPkiServerVerifier>, String> {
    WebPkiServerVerifier::builder_with_provider(roots, provider()).build().map_err(|error| error.to_string())
}

/// A verifier that accepts client certificates signed by one of `roots`, and also clients without a certificate.
pub(super) fn client_verifier(roots: Arc<RootCertStore>) -> Result<Arc<dyn ClientCertVerifier>, String> {
    // The CA names can be left out if they are too long. They only help a browser to choose among its certificates.
    let names_bytes: usize = roots.subjects().iter().map(|name| name.as_ref().len()).sum();
    let mut builder = WebPkiClientVerifier::builder_with_provider(roots, provider()).allow_unauthenticated();
    if names_bytes > AUTHORITY_NAMES_BYTES_MAX {
        builder = builder.clear_root_hint_subjects();
    }
    builder.build().map_err(|error| error.to_string())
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

/// Parses the member name, which is the DNS name that all servers' certificates must have.
pub fn server_name(name: &str) -> Result<ServerName<'static>, String> {
    let parsed =
        ServerName::try_from(name.to_owned()).ok().filter(|name| matches!(name, ServerName::DnsName(_)));
    parsed.ok_or_else(|| format!("the member name must be a DNS name, not {name:?}"))
}
