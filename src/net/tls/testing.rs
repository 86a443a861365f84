//! A CA for tests, which signs whatever it is asked to.

use super::{CA_FILE, CERT_FILE, Credentials, KEY_FILE, Tls};
use gtstore_protocol::certificate::{Fingerprint, MEMBER_NAME};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use std::path::Path;
use tempfile::TempDir;

pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A subject with this common name and these alternative names.
pub(crate) fn subject(name: &str, hosts: &[&str]) -> CertificateParams {
    let mut params =
        CertificateParams::new(hosts.iter().map(|&host| host.to_owned()).collect::<Vec<_>>()).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

impl Authority {
    pub(crate) fn new() -> Self {
        let mut params = subject("authority", &[]);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub(crate) fn pem(&self) -> String {
        self.0.pem()
    }

    pub(crate) fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(self.0.der())
    }

    /// A new certificate, and its key in PEM.
    pub(crate) fn sign(&self, params: &CertificateParams) -> (rcgen::Certificate, String) {
        let key = KeyPair::generate().unwrap();
        (params.signed_by(&key, &self.0).unwrap(), key.serialize_pem())
    }

    /// Writes the CA, certificate and key files into a directory.
    pub(crate) fn fill(&self, dir: &Path, params: &CertificateParams) {
        let (certificate, key) = self.sign(params);
        for (file, text) in [(CA_FILE, self.pem()), (KEY_FILE, key), (CERT_FILE, certificate.pem())] {
            std::fs::write(dir.join(file), text).unwrap();
        }
    }

    /// Creates and loads a server's certificate directory.
    pub(crate) fn member(&self, name: &str) -> (Tls, TempDir) {
        let dir = tempfile::tempdir().unwrap();
        self.fill(dir.path(), &subject(name, &[MEMBER_NAME]));
        (Tls::load(dir.path(), MEMBER_NAME).unwrap(), dir)
    }

    /// The credentials of a client that trusts this CA and has no certificate.
    pub(crate) fn trusted(&self) -> Credentials {
        Credentials::from_pem(self.pem().as_bytes(), None).unwrap()
    }

    /// The credentials of a client that trusts this CA and has a certificate signed by `signer`.
    pub(crate) fn user(&self, signer: &Self, params: &CertificateParams) -> Credentials {
        let (certificate, key) = signer.sign(params);
        Credentials::from_pem(self.pem().as_bytes(), Some((certificate.pem().as_bytes(), key.as_bytes())))
            .unwrap()
    }
}
