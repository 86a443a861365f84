//! A server's folder of certificates: checks it at the start, and takes new files while the server runs.
//!
//! New files serve new connections. Files that cannot be used never replace those in use.

use super::credentials::Credentials;
use super::pem::{self, CA_FILE, CERT_FILE, KEY_FILE};
use crate::certificate::Certificate;
use crate::limits::tls::{AUTHORITIES_SENT_MAX, TLS_RELOAD_EVERY};
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::{ServerConfig, ServerConnection};
use std::fmt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

/// A server's certificate, key and authorities. Clones share them.
#[derive(Clone)]
pub struct Tls(Arc<Folder>);

struct Folder {
    dir: PathBuf,
    member_name: String,
    /// The files in use. Locked for a whole reload, so that older files cannot replace newer ones.
    files: Mutex<Files>,
    /// Locked only to clone or replace it, so the loop never waits for the disk.
    keys: Mutex<Arc<Keys>>,
}

/// The contents of the folder's files.
#[derive(PartialEq)]
struct Files {
    ca: Vec<u8>,
    cert: Vec<u8>,
    key: Vec<u8>,
}

/// What is made of the files.
struct Keys {
    accepting: Arc<ServerConfig>,
    dialing: Credentials,
    certificate: Arc<Certificate>,
    authorities: Vec<Certificate>,
    verifier: Verifier,
    /// The number of reloads so far that have removed an authority.
    removals: u64,
}

/// Verifies chains as a handshake does.
struct Verifier {
    roots: Vec<CertificateDer<'static>>,
    member_name: ServerName<'static>,
    of_servers: Arc<dyn ServerCertVerifier>,
    of_clients: Arc<dyn ClientCertVerifier>,
}

/// The side of a connection on which a certificate is shown.
#[derive(Clone, Copy, Debug)]
pub(in crate::shell) enum Side {
    Server,
    Client,
}

impl Tls {
    /// Reads the folder, and starts the thread that takes new files from it. The thread ends with the last clone.
    ///
    /// # Errors
    /// A file is missing or malformed, or the certificate is not a member's by one of the authorities.
    pub fn load(dir: &Path, member_name: &str) -> Result<Self, String> {
        let files = Files::read(dir)?;
        let keys = Keys::new(&files, member_name).map_err(|why| format!("{}: {why}", dir.display()))?;
        // The server starts nonetheless: the clock may be set in a moment, or the files replaced.
        if let Err(why) = keys.check_validity() {
            log::error!("{}: {why}; nobody will accept it", dir.display());
        }
        let key = dir.join(KEY_FILE);
        if key.metadata().is_ok_and(|found| found.permissions().mode() & 0o004 != 0) {
            log::warn!("every user of this machine may read {}; run `chmod 600` on it", key.display());
        }
        let (files, keys) = (Mutex::new(files), Mutex::new(Arc::new(keys)));
        let folder =
            Arc::new(Folder { dir: dir.to_owned(), member_name: member_name.to_owned(), files, keys });
        let watched = Arc::downgrade(&folder);
        std::thread::Builder::new()
            .name("certificates".to_owned())
            .spawn(move || watch(&watched))
            .map_err(|error| format!("cannot start the thread that reloads certificates: {error}"))?;
        Ok(Self(folder))
    }

    /// Takes the folder's files now, if they have changed. This reads the disk, so keep it off the loop.
    ///
    /// # Errors
    /// The files cannot be used. The previous ones stay in use.
    pub fn reload(&self) -> Result<(), String> {
        let mut current = lock(&self.0.files);
        let files = Files::read(self.dir())?;
        if files != *current {
            let (mut keys, old) = (Keys::new(&files, self.member_name())?, self.keys());
            keys.check_validity()?;
            let removes = old.verifier.roots.iter().any(|root| !keys.verifier.roots.contains(root));
            keys.removals = old.removals + u64::from(removes);
            log::info!(
                "new files in {} are in use: certificate {}",
                self.dir().display(),
                keys.certificate.fingerprint
            );
            *lock(&self.0.keys) = Arc::new(keys);
            *current = files;
        }
        Ok(())
    }

    /// The folder.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.0.dir
    }

    /// The DNS name that makes a certificate a member's.
    #[must_use]
    pub fn member_name(&self) -> &str {
        &self.0.member_name
    }

    /// The own certificate that is in use.
    #[must_use]
    pub fn certificate(&self) -> Arc<Certificate> {
        Arc::clone(&self.keys().certificate)
    }

    /// The authorities that are trusted.
    #[must_use]
    pub fn authorities(&self) -> Vec<Certificate> {
        self.keys().authorities.clone()
    }

    /// The credentials with which this server dials now.
    #[must_use]
    pub fn credentials(&self) -> Credentials {
        self.keys().dialing.clone()
    }

    /// Begins the session of an accepted connection.
    pub(in crate::shell) fn session(&self) -> Result<ServerConnection, rustls::Error> {
        ServerConnection::new(Arc::clone(&self.keys().accepting))
    }

    /// The number of reloads so far that have removed an authority. Earlier handshakes may have relied on it.
    pub(in crate::shell) fn removals(&self) -> u64 {
        self.keys().removals
    }

    /// Whether an authority that is trusted now has signed `chain`, which begins with `certificate`.
    pub(in crate::shell) fn trusts(
        &self,
        side: Side,
        certificate: &Certificate,
        chain: &[CertificateDer<'_>],
    ) -> bool {
        self.keys().verifier.verify(side, certificate, chain).is_ok()
    }

    fn keys(&self) -> Arc<Keys> {
        Arc::clone(&lock(&self.0.keys))
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tls").field(&self.0.dir).finish()
    }
}

impl Files {
    fn read(dir: &Path) -> Result<Self, String> {
        Ok(Self {
            ca: pem::read(dir, CA_FILE)?,
            cert: pem::read(dir, CERT_FILE)?,
            key: pem::read(dir, KEY_FILE)?,
        })
    }
}

impl Keys {
    fn new(files: &Files, member_name: &str) -> Result<Self, String> {
        let authorities = pem::certificates(&files.ca, CA_FILE)?;
        let identity = pem::identity(&files.cert, &files.key)?;
        let own = identity.cert.first().ok_or("there is no certificate")?;
        let certificate = Certificate::read(own, member_name).map_err(|why| format!("{CERT_FILE}: {why}"))?;
        if !certificate.is_member {
            return Err(format!(
                "{CERT_FILE} is not a server's certificate: it lacks the DNS name {member_name}. \
                 Use one that has it, or name another with --member-name"
            ));
        }
        let roots = pem::roots(&authorities)?;
        let of_servers = pem::server_verifier(Arc::clone(&roots))?;
        let of_clients = WebPkiClientVerifier::builder_with_provider(roots, pem::provider())
            .allow_unauthenticated()
            .build()
            .map_err(|error| format!("{CA_FILE} cannot be used: {error}"))?;
        let verifier = Verifier {
            roots: authorities.clone(),
            member_name: pem::server_name(member_name)?,
            of_servers: of_servers.clone(),
            of_clients: Arc::clone(&of_clients),
        };
        // What the other members would refuse is better found here. `check_validity` is about the time.
        for side in [Side::Server, Side::Client] {
            verifier.verify(side, &certificate, &identity.cert).map_err(|error| {
                format!("{CERT_FILE} must be signed by an authority in {CA_FILE}, for servers and clients: {error}")
            })?;
        }

        // One who joins by invitation knows the authority only by its fingerprint.
        let mut presented = identity.clone();
        let unsent = authorities.iter().filter(|authority| !identity.cert.contains(authority));
        presented.cert.extend(unsent.take(AUTHORITIES_SENT_MAX).cloned());
        let mut accepting = ServerConfig::builder_with_provider(pem::provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_client_cert_verifier(of_clients)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(presented)));
        // A resumed session would skip the check of a certificate that has ended since.
        accepting.session_storage = Arc::new(NoServerSessionStorage {});
        accepting.send_tls13_tickets = 0;
        Ok(Self {
            accepting: Arc::new(accepting),
            dialing: Credentials::of_member(pem::client_config(of_servers, Some(identity))?, member_name),
            certificate: Arc::new(certificate),
            authorities: authorities
                .iter()
                .filter_map(|der| Certificate::read(der, member_name).ok())
                .collect(),
            verifier,
            removals: 0,
        })
    }

    fn check_validity(&self) -> Result<(), String> {
        match now_ms() {
            now if now < self.certificate.begins.0 => Err(format!("{CERT_FILE} is not valid yet")),
            now if now > self.certificate.ends.0 => Err(format!("{CERT_FILE} has expired")),
            _ => Ok(()),
        }
    }
}

impl Verifier {
    /// Verifies everything but the dates of `certificate`, with which `chain` begins.
    fn verify(
        &self,
        side: Side,
        certificate: &Certificate,
        chain: &[CertificateDer<'_>],
    ) -> Result<(), rustls::Error> {
        let (own, others) = chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
        let at_ms = now_ms().min(certificate.ends.0).max(certificate.begins.0);
        let at = UnixTime::since_unix_epoch(Duration::from_millis(at_ms));
        match side {
            Side::Server => {
                self.of_servers.verify_server_cert(own, others, &self.member_name, &[], at).map(drop)
            }
            Side::Client => self.of_clients.verify_client_cert(own, others, at).map(drop),
        }
    }
}

/// Reloads the folder until it is dropped. A failure is logged once, when it has lasted for two looks: files are
/// replaced one at a time, and do not match in between.
fn watch(folder: &Weak<Folder>) {
    let (mut previous, mut logged) = (None, None);
    loop {
        std::thread::sleep(TLS_RELOAD_EVERY);
        let Some(tls) = folder.upgrade().map(Tls) else { return };
        let failure = tls.reload().err();
        if failure == previous && failure != logged {
            if let Some(why) = &failure {
                log::warn!(
                    "the files in {} are not taken: {why}; the previous ones stay in use",
                    tls.dir().display()
                );
            }
            logged.clone_from(&failure);
        }
        previous = failure;
    }
}

fn now_ms() -> u64 {
    UnixTime::now().as_secs().saturating_mul(1000)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
