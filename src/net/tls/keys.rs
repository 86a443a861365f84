//! Builds a server's TLS settings from its files. Faults that peers or clients would reject are found here, at startup.

use super::credentials::Credentials;
use super::files::{CERT_FILE, Files, KEY_FILE};
use super::lenient::{Lenient, nearest};
use super::{config, fault};
use crate::clock;
use crate::limits::{AUTHORITIES_MAX, AUTHORITIES_SENT_MAX, CHAIN_BYTES_MAX};
use gtstore_protocol::certificate::{Certificate, Fingerprint};
use rustls::ServerConfig;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use std::sync::Arc;

/// The TLS settings built from one version of a server's certificate files.
pub struct Keys {
    pub(super) accepting: Arc<ServerConfig>,
    pub(super) dialing: Credentials,
    pub(super) certificate: Arc<Certificate>,
    /// The certificates of the CAs above this server's certificate, starting with its direct issuer.
    pub(super) issuers: Vec<Certificate>,
    pub(super) authorities: Vec<Certificate>,
    pub(super) verifier: Verifier,
    /// The number of reloads so far that have removed a CA.
    pub(super) removals: u64,
}

/// Verifies chains as a handshake does.
pub(super) struct Verifier {
    pub(super) roots: Vec<CertificateDer<'static>>,
    member_name: ServerName<'static>,
    of_servers: Arc<dyn ServerCertVerifier>,
    of_clients: Arc<dyn ClientCertVerifier>,
}

/// The side of a connection on which a certificate is shown.
#[derive(Clone, Copy, Debug)]
pub enum Side {
    Server,
    Client,
}

/// Who checks the validity period of a client's certificate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Dates {
    /// The handshake fails if the certificate has expired or is not valid yet.
    Handshake,
    /// The handshake ignores the validity period, and the caller must check it. The manager does this, so that it can
    /// renew certificates that were signed under a wrong clock.
    Caller,
}

impl Keys {
    pub(super) fn new(files: &Files, member_name: &str, dates: Dates) -> Result<Self, String> {
        let (cert, key) =
            files.own.as_ref().ok_or_else(|| format!("a server needs {CERT_FILE} and {KEY_FILE}"))?;
        let verifier = Verifier::new(files, member_name)?;
        let (identity, file) = (config::identity(cert, key)?, &cert.name);
        let (own, intermediates) = identity.cert.split_first().ok_or("there is no certificate")?;
        let certificate = Certificate::read(own, member_name).map_err(|why| format!("{file}: {why}"))?;
        if !certificate.is_member {
            return Err(format!(
                "{file} is not a server's certificate: it lacks the DNS name {member_name}. \
                 Use one that has it, or name another with --member-name"
            ));
        }
        for side in [Side::Server, Side::Client] {
            verifier.verify(side, &certificate, &identity.cert).map_err(|error| {
                let (ca, why) = (&files.ca.name, fault::of(&error));
                format!("{file} must be signed by a CA in {ca}, for servers and clients, but it {why}")
            })?;
        }
        let read = |all: &[CertificateDer<'_>]| -> Vec<Certificate> {
            all.iter().filter_map(|der| Certificate::read(der, member_name).ok()).collect()
        };
        let authorities = read(&verifier.roots);
        let issuers = certificate.issuers(&authorities, &read(intermediates));
        let of_clients = match dates {
            Dates::Handshake => Arc::clone(&verifier.of_clients),
            Dates::Caller => Arc::new(Lenient(Arc::clone(&verifier.of_clients))),
        };
        let presented = with_authorities(identity.clone(), &verifier.roots, &issuers);
        let mut accepting = ServerConfig::builder_with_provider(config::provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_client_cert_verifier(of_clients)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(presented)));
        // Disable session resumption, which would skip the check of a certificate that has expired in the meantime.
        accepting.session_storage = Arc::new(NoServerSessionStorage {});
        accepting.send_tls13_tickets = 0;
        let dialing = config::client_config(Arc::clone(&verifier.of_servers), Some(identity))?;
        Ok(Self {
            accepting: Arc::new(accepting),
            dialing: Credentials::of_member(dialing, member_name),
            certificate: Arc::new(certificate),
            issuers,
            authorities,
            verifier,
            removals: 0,
        })
    }

    /// Checks that this server's certificate is within its validity period.
    pub(super) fn check_dates(&self) -> Result<(), String> {
        self.certificate.lapse(clock::wall()).map_or(Ok(()), |lapse| Err(format!("the certificate {lapse}")))
    }

    /// Warns of CAs outside their validity period. GTStore ignores the dates of a trusted CA, but other programs do
    /// not.
    pub(super) fn warn_of_authorities(&self) {
        for authority in &self.authorities {
            if let Some(lapse) = authority.lapse(clock::wall()) {
                log::warn!(
                    "the CA {:?} {lapse}: GTStore goes on trusting it, but browsers, curl and Redis clients do not. \
                     Replace it; `gtstore certs init DIR` renews the cluster's own",
                    authority.name
                );
            }
        }
    }
}

/// Appends trusted CA certificates to a server's chain, its own issuer first. A node or user that joins by invitation
/// knows only the CA's fingerprint, and needs the certificate itself.
fn with_authorities(
    mut identity: CertifiedKey,
    roots: &[CertificateDer<'static>],
    issuers: &[Certificate],
) -> CertifiedKey {
    let mut unsent: Vec<_> = roots.iter().filter(|root| !identity.cert.contains(root)).collect();
    unsent.sort_by_cached_key(|root| {
        let fingerprint = Fingerprint::of(root);
        !issuers.iter().any(|issuer| issuer.fingerprint == fingerprint)
    });
    for root in unsent.into_iter().take(AUTHORITIES_SENT_MAX) {
        if config::der_bytes(&identity.cert) + root.len() <= CHAIN_BYTES_MAX {
            identity.cert.push(root.clone());
        }
    }
    identity
}

impl Verifier {
    fn new(files: &Files, member_name: &str) -> Result<Self, String> {
        let (roots, file) = (files.ca.certificates()?, &files.ca.name);
        if roots.len() > AUTHORITIES_MAX {
            return Err(format!(
                "{file} has {} CAs, and a server takes at most {AUTHORITIES_MAX}. Each of them could sign a login as \
                 admin: keep only those that sign for this cluster",
                roots.len()
            ));
        }
        let store = config::roots(&roots, file)?;
        Ok(Self {
            roots,
            member_name: config::server_name(member_name)?,
            of_servers: config::server_verifier(Arc::clone(&store))?,
            of_clients: config::client_verifier(store)?,
        })
    }

    /// Verifies everything but the dates of `certificate`, with which `chain` begins.
    pub(super) fn verify(
        &self,
        side: Side,
        certificate: &Certificate,
        chain: &[CertificateDer<'_>],
    ) -> Result<(), rustls::Error> {
        let (own, others) = chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
        let at = nearest(certificate, UnixTime::now());
        match side {
            Side::Server => {
                self.of_servers.verify_server_cert(own, others, &self.member_name, &[], at).map(drop)
            }
            Side::Client => self.of_clients.verify_client_cert(own, others, at).map(drop),
        }
    }
}
