//! The manager's verifier of clients. It checks everything but the dates of the client's own certificate.
//!
//! A certificate that was signed under a wrong clock can thus be renewed, and its holder can learn why it is refused.
//! This grants no other access, because every login and every certificate request checks the dates again later.

use gtstore_protocol::certificate::{Certificate, MEMBER_NAME};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use std::sync::Arc;
use std::time::Duration;

/// Wraps the strict verifier.
#[derive(Debug)]
pub(super) struct Lenient(pub(super) Arc<dyn ClientCertVerifier>);

/// The time within a certificate's validity period that is nearest to `now`.
pub(super) fn nearest(certificate: &Certificate, now: UnixTime) -> UnixTime {
    let seconds = now.as_secs().min(certificate.ends.0 / 1000).max(certificate.begins.0 / 1000);
    UnixTime::since_unix_epoch(Duration::from_secs(seconds))
}

impl ClientCertVerifier for Lenient {
    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let at = Certificate::read(own, MEMBER_NAME).map_or(now, |certificate| nearest(&certificate, now));
        self.0.verify_client_cert(own, others, at)
    }

    fn client_auth_mandatory(&self) -> bool {
        self.0.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, own, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, own, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
