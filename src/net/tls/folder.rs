//! A server's certificate directory: checked at startup, and reloaded while the server runs.
//!
//! Reloaded files apply to new connections. Invalid files never replace those in use.

use super::credentials::Credentials;
use super::files::{Files, KEY_FILE, locate};
use super::keys::{Dates, Keys, Side};
use crate::limits::TLS_RELOAD_EVERY;
use gtstore_protocol::certificate::Certificate;
use rustls::ServerConnection;
use rustls::pki_types::CertificateDer;
use std::fmt;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// A server's certificate, key and trusted CAs. Clones share them.
#[derive(Clone)]
pub struct Tls(Arc<Folder>);

struct Folder {
    dir: PathBuf,
    member_name: String,
    dates: Dates,
    /// The files in use. Locked for a whole reload, so that older files cannot replace newer ones.
    files: Mutex<Files>,
    /// The TLS settings in use. The lock is held only to clone or replace them, so the event loop never waits for the
    /// disk.
    keys: Mutex<Arc<Keys>>,
    /// The host names that the server advertises to clients, which its certificate should therefore contain.
    wanted_hosts: Mutex<Vec<String>>,
    failures: Mutex<Failures>,
}

/// What keeps the certificate from being replaced.
#[derive(Default)]
struct Failures {
    /// Why the last attempt to renew has failed, while a renewal is needed.
    renewal: Option<String>,
    /// Why changed files could not be loaded, if they could not.
    reload: Option<String>,
    /// Why the next renewal will fail, while none is needed.
    obstacle: Option<String>,
}

impl Failures {
    /// The one failure to report. A predicted failure (`obstacle`) comes last, because it can last for months and must
    /// not hide a renewal or reload that has already failed.
    fn most_urgent(&self) -> Option<&str> {
        self.renewal.as_deref().or(self.reload.as_deref()).or(self.obstacle.as_deref())
    }
}

impl Tls {
    /// Reads the directory, and starts the thread that reloads it. The thread ends when the last clone is dropped.
    ///
    /// # Errors
    /// A file is missing or malformed, or the certificate is not a cluster member's signed by one of the trusted CAs.
    pub fn load(dir: &Path, member_name: &str) -> Result<Self, String> {
        Self::load_with(dir, member_name, Dates::Handshake)
    }

    pub fn load_with(dir: &Path, member_name: &str, dates: Dates) -> Result<Self, String> {
        let (files, keys) = Files::load(dir, |files| Keys::new(files, member_name, dates))?;
        // The server starts nonetheless: the clock may be set in a moment, or the files replaced.
        if let Err(why) = keys.check_dates() {
            log::error!("{}: {why}; nobody will accept it", dir.display());
        }
        keys.warn_of_authorities();
        let key = locate(dir, KEY_FILE);
        if key.metadata().is_ok_and(|found| found.permissions().mode() & 0o004 != 0) {
            log::warn!("every user of this machine may read {}; run `chmod 600` on it", key.display());
        }
        let (files, keys) = (Mutex::new(files), Mutex::new(Arc::new(keys)));
        let folder = Arc::new(Folder {
            dir: dir.to_owned(),
            member_name: member_name.to_owned(),
            dates,
            files,
            keys,
            wanted_hosts: Mutex::default(),
            failures: Mutex::default(),
        });
        let watched = Arc::downgrade(&folder);
        std::thread::Builder::new()
            .name("certificates".to_owned())
            .spawn(move || watch(&watched))
            .map_err(|error| format!("cannot start the thread that reloads certificates: {error}"))?;
        Ok(Self(folder))
    }

    /// Reloads the directory's files now, if they have changed. This reads the disk, so do not call it on the event
    /// loop.
    ///
    /// # Errors
    /// The files cannot be used. The previous ones stay in use.
    pub fn reload(&self) -> Result<(), String> {
        let mut current = lock(&self.0.files);
        let files = Files::read(self.dir())?;
        if files != *current {
            let (mut keys, old) = (Keys::new(&files, self.member_name(), self.0.dates)?, self.keys());
            keys.check_dates()?;
            keys.warn_of_authorities();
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

    /// Records a host name that the server advertises to clients, and that its certificate should contain. The next
    /// renewal adds it. If an external CA issued the certificate, a missing name is only logged.
    pub fn want_host(&self, host: String) {
        let (mut wanted, certificate) = (lock(&self.0.wanted_hosts), self.certificate());
        if wanted.contains(&host) {
            return;
        }
        let is_loopback = host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        if certificate.holder.is_none() && !certificate.names(&host) && !is_loopback {
            log::warn!(
                "the certificate in {} does not name {host}, which this server hands out: HTTP and Redis clients \
                 that dial it refuse the certificate. Add it to the alternative names",
                self.dir().display()
            );
        }
        wanted.push(host);
    }

    pub fn wanted_hosts(&self) -> Vec<String> {
        lock(&self.0.wanted_hosts).clone()
    }

    /// Records why an attempt to renew the certificate has failed, or `None` if it has not. This clears any failure
    /// that `set_renewal_obstacle` has predicted.
    pub fn set_renewal_failure(&self, why: Option<String>) {
        let mut failures = lock(&self.0.failures);
        (failures.renewal, failures.obstacle) = (why, None);
    }

    /// Records that no renewal is needed now, and why the next one will fail, if it will.
    pub fn set_renewal_obstacle(&self, why: Option<String>) {
        let mut failures = lock(&self.0.failures);
        (failures.renewal, failures.obstacle) = (None, why);
    }

    /// Why the certificate is not replaced although it should be, or else why its next renewal will fail.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        lock(&self.0.failures).most_urgent().map(str::to_owned)
    }

    /// The certificate directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.0.dir
    }

    /// The DNS name that a certificate must contain to identify a server of this cluster.
    #[must_use]
    pub fn member_name(&self) -> &str {
        &self.0.member_name
    }

    /// This server's current certificate.
    #[must_use]
    pub fn certificate(&self) -> Arc<Certificate> {
        Arc::clone(&self.keys().certificate)
    }

    /// The certificates of the CAs above this server's certificate, starting with its direct issuer.
    #[must_use]
    pub fn issuers(&self) -> Vec<Certificate> {
        self.keys().issuers.clone()
    }

    /// The certificates of the trusted CAs.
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
    pub(crate) fn session(&self) -> Result<ServerConnection, rustls::Error> {
        ServerConnection::new(Arc::clone(&self.keys().accepting))
    }

    /// The number of reloads so far that have removed a CA. When it rises, open connections must be verified again.
    pub(crate) fn removals(&self) -> u64 {
        self.keys().removals
    }

    /// Whether a currently trusted CA has signed `chain`, which begins with `certificate`.
    pub(crate) fn trusts(&self, side: Side, certificate: &Certificate, chain: &[CertificateDer<'_>]) -> bool {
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

/// Reloads the directory periodically until it is dropped. A failure is logged once, and only after two attempts in a
/// row, because files are replaced one at a time and do not match in between.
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
            let dir = tls.dir().display();
            lock(&tls.0.failures).reload =
                failure.as_ref().map(|why| format!("the files in {dir} are not taken: {why}"));
        }
        previous = failure;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_obstacle_to_the_next_renewal_hides_no_failure() {
        let mut failures = Failures::default();
        assert_eq!(failures.most_urgent(), None);
        failures.obstacle = Some("read-only".to_owned());
        assert_eq!(failures.most_urgent(), Some("read-only"));
        failures.reload = Some("corrupt".to_owned());
        assert_eq!(failures.most_urgent(), Some("corrupt"));
        failures.renewal = Some("refused".to_owned());
        assert_eq!(failures.most_urgent(), Some("refused"));
    }
}
