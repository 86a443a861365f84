//! The thread that renews a server's certificate. [`Cause`] lists the reasons for a renewal.
//!
//! The manager requests its certificate from itself, like any node. It cannot do so with a certificate outside its
//! validity period, and then signs a new one directly. Certificates from external CAs are left alone.

use super::applicant::renew_by;
use super::authority::AUTHORITY_KEY_FILE;
use super::hosts::own_hosts;
use super::init::sign_own;
use crate::limits::{APPLY_AGAIN_MS, RENEWAL_LOOK_MS};
use gtstore_access::AccessList;
use gtstore_access::certs::Grant;
use gtstore_net::clock;
use gtstore_net::sockets::Net;
use gtstore_net::tls::Tls;
use gtstore_protocol::certificate::Certificate;
use gtstore_protocol::text::utc;
use rustix::fs::{Access, access};
use rustix::io::Errno;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The event loop's handle to the renewal thread. The thread ends when this is dropped.
pub(crate) struct Renewal {
    lists: Sender<Arc<AccessList>>,
    managers: Arc<Mutex<Vec<String>>>,
}

/// Why a certificate is renewed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Cause {
    /// The certificate is outside its validity period: it was signed under a wrong clock, or the server was off for
    /// long.
    Lapsed,
    /// An administrator has requested a renewal.
    Asked,
    /// At most a third of the certificate's validity period is left.
    Due,
    /// The certificate lacks a host name that the server advertises.
    Hosts,
}

/// The thread's state.
struct Renewer {
    tls: Tls,
    managers: Arc<Mutex<Vec<String>>>,
    list: Arc<AccessList>,
    /// Whether an administrator has requested a renewal. It stays set until one succeeds, because the access list drops
    /// the request even if the manager's reply is lost.
    is_asked: bool,
    /// The hosts that the last renewal requested. They trigger no further renewal, or servers that share a certificate
    /// directory would replace each other's certificate forever.
    asked_hosts: Vec<String>,
    /// Whether the log has said that the certificate directory cannot be written.
    has_told_unwritable: bool,
}

impl Renewal {
    /// Starts the renewal thread if the server uses TLS. The thread waits for the first access list before it does
    /// anything.
    pub(crate) fn start(net: &Net, managers: Vec<String>) -> Result<Self, String> {
        let (sender, lists) = channel();
        let managers = Arc::new(Mutex::new(managers));
        if let Some(tls) = net.tls().cloned() {
            let managers = Arc::clone(&managers);
            let work = move || {
                let Ok(list) = lists.recv() else { return };
                let mut renewer = Renewer {
                    tls,
                    managers,
                    list,
                    is_asked: false,
                    asked_hosts: Vec::new(),
                    has_told_unwritable: false,
                };
                renewer.is_asked = renewer.list_asks();
                renewer.run(&lists);
            };
            std::thread::Builder::new()
                .name("renewal".to_owned())
                .spawn(work)
                .map_err(|error| format!("cannot start the thread that renews the certificate: {error}"))?;
        }
        Ok(Self { lists: sender, managers })
    }

    pub(crate) fn set_managers(&self, addrs: &[String]) {
        *self.managers.lock().unwrap_or_else(PoisonError::into_inner) = addrs.to_vec();
    }

    /// Passes a new access list to the thread, and closes dialed connections to servers whose certificates it revokes.
    pub(crate) fn hear(&self, net: &mut Net, list: &Arc<AccessList>) {
        distrust_revoked(net, list);
        // Without certificates there is no thread.
        let _ = self.lists.send(Arc::clone(list));
    }
}

impl Renewer {
    fn run(&mut self, lists: &Receiver<Arc<AccessList>>) {
        let (mut last_cause, mut pause_ms, mut not_before) = (None, APPLY_AGAIN_MS.0, Instant::now());
        loop {
            let cause = self.cause();
            if std::mem::replace(&mut last_cause, cause) != cause {
                (pause_ms, not_before) = (APPLY_AGAIN_MS.0, Instant::now());
            }
            match cause {
                Some(cause) if not_before <= Instant::now() => {
                    self.attempt(cause);
                    // Back off even after a success, because the cause can persist. A stale access list keeps
                    // requesting a renewal, and a clock that is far ahead finds even the new certificate due.
                    pause_ms = (pause_ms * 2).min(APPLY_AGAIN_MS.1);
                    not_before = Instant::now() + Duration::from_millis(pause_ms);
                }
                Some(_) => {}
                None => self.look_ahead(),
            }
            match lists.recv_timeout(Duration::from_millis(RENEWAL_LOOK_MS)) {
                Ok(first) => {
                    for list in std::iter::once(first).chain(lists.try_iter()) {
                        let has_asked = self.list_asks();
                        self.list = list;
                        if self.list_asks() && !has_asked {
                            (self.is_asked, last_cause) = (true, None);
                        }
                    }
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Warns if the certificate directory cannot be written, because the next renewal would then fail. This runs while
    /// no renewal is needed, so that an operator has time to fix the directory before the certificate expires.
    fn look_ahead(&mut self) {
        let certificate = self.tls.certificate();
        let dir = self.tls.dir();
        let obstacle = obstacle_to_renewal(&certificate, dir, access(dir, Access::WRITE_OK));
        if let Some(why) = obstacle.as_ref().filter(|_| !self.has_told_unwritable) {
            let ends = utc(certificate.ends.0);
            log::warn!("will not be able to renew its certificate, which expires at {ends}: {why}");
        }
        self.has_told_unwritable = obstacle.is_some();
        self.tls.set_renewal_obstacle(obstacle);
    }

    fn cause(&self) -> Option<Cause> {
        let (certificate, now) = (self.tls.certificate(), clock::wall());
        let valid_ms = Grant::after(&certificate)?.terms.valid_ms;
        let is_lacking = |host: &String| !certificate.names(host) && !self.asked_hosts.contains(host);
        if certificate.lapse(now).is_some() {
            Some(Cause::Lapsed)
        } else if self.is_asked || self.list_asks() {
            Some(Cause::Asked)
        } else if certificate.ends.0.saturating_sub(now.0) <= valid_ms / 3 {
            Some(Cause::Due)
        } else {
            self.tls.wanted_hosts().iter().any(is_lacking).then_some(Cause::Hosts)
        }
    }

    fn list_asks(&self) -> bool {
        self.list.certs.must_renew(&self.tls.certificate())
    }

    /// Renews the certificate, reloads the new files, and logs the outcome.
    fn attempt(&mut self, cause: Cause) {
        let (tls, wanted) = (&self.tls, self.tls.wanted_hosts());
        let before = tls.authorities();
        let renewed = self.renew(cause, &own_hosts(&wanted)).and_then(|new| tls.reload().map(|()| new));
        for new in tls.authorities().iter().filter(|new| before.iter().all(|old| old.key != new.key)) {
            log::warn!("now also trusts the CA {}, from the manager's ca.pem", new.fingerprint);
        }
        tls.set_renewal_failure(renewed.as_ref().err().cloned());
        match renewed {
            Ok(new) => {
                log::info!(
                    "has renewed its certificate, until {}, for {}",
                    utc(new.ends.0),
                    new.hosts.join(", ")
                );
                for host in wanted.iter().filter(|host| !new.names(host)) {
                    log::warn!(
                        "its certificate has no room for the name {host}; clients that dial it refuse it"
                    );
                }
                (self.is_asked, self.asked_hosts) = (false, wanted);
            }
            Err(why) => {
                let ends = utc(tls.certificate().ends.0);
                log::warn!("cannot renew its certificate, which expires at {ends}: {why}; trying again");
            }
        }
    }

    fn renew(&self, cause: Cause, hosts: &[String]) -> Result<Certificate, String> {
        let dir = self.tls.dir();
        if cause == Cause::Lapsed && dir.join(AUTHORITY_KEY_FILE).exists() {
            return sign_own(dir, hosts);
        }
        let managers = self.managers.lock().unwrap_or_else(PoisonError::into_inner).clone();
        // The reply replaces our trusted CAs, so it must not come from the holder of a revoked certificate.
        renew_by(dir, &managers, hosts, |net| {
            net.set_tls(self.tls.clone());
            distrust_revoked(net, &self.list);
        })
    }
}

/// Why the next renewal of `certificate` will fail, if `dir` is mounted read-only or its permissions forbid writing.
/// `writable` is the result of the check for write access to `dir`.
fn obstacle_to_renewal(certificate: &Certificate, dir: &Path, writable: Result<(), Errno>) -> Option<String> {
    // A certificate of an external CA is never renewed here, so its directory may be read-only.
    let is_renewed_here = certificate.holder.is_some();
    let error =
        writable.err().filter(|error| is_renewed_here && [Errno::ROFS, Errno::ACCESS].contains(error))?;
    Some(format!(
        "cannot write {}: {error}; make the directory writable, or use a copy that is",
        dir.display()
    ))
}

fn distrust_revoked(net: &mut Net, list: &Arc<AccessList>) {
    let list = Arc::clone(list);
    net.trust_until(move |certificate| {
        list.certs.refusal(certificate).is_none().then(|| list.certs.lasts_until(certificate))
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::{certificate_in, init};

    #[test]
    fn a_read_only_directory_is_an_obstacle_unless_the_ca_is_external() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path();
        init(dir, &[], false).unwrap();
        let own = certificate_in(dir).unwrap().unwrap();
        let external = Certificate { holder: None, ..own.clone() };
        for error in [Errno::ROFS, Errno::ACCESS] {
            assert!(obstacle_to_renewal(&own, dir, Err(error)).unwrap().starts_with("cannot write"));
            assert_eq!(obstacle_to_renewal(&external, dir, Err(error)), None);
        }
        assert_eq!(obstacle_to_renewal(&own, dir, Ok(())), None);
        // A directory is missing for a moment while it is replaced.
        assert_eq!(obstacle_to_renewal(&own, dir, Err(Errno::NOENT)), None);
    }
}
