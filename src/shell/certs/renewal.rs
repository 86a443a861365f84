//! The thread by which a server renews its certificate: when a third of its lifetime is left, or an administrator asks.
//!
//! The manager applies to itself like any node. Certificates of other authorities are left alone.

use super::applicant::renew_by;
use crate::access::AccessList;
use crate::access::certs::Grant;
use crate::certificate::Certificate;
use crate::limits::certs::APPLY_AGAIN_MS;
use crate::shell::clock::Clock;
use crate::shell::net::Net;
use crate::shell::tls::Tls;
use crate::text::utc;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

/// The loop's end of the thread, which ends when this is dropped.
pub(in crate::shell) struct Renewal(Sender<Arc<AccessList>>);

impl Renewal {
    /// Starts the thread, if the server has certificates. It begins its work with the first list.
    pub(in crate::shell) fn start(net: &Net, managers: Vec<String>) -> Result<Self, String> {
        let (sender, lists) = channel();
        if let Some(tls) = net.tls().cloned() {
            let thread = std::thread::Builder::new().name("renewal".to_owned());
            thread
                .spawn(move || keep_renewed(&tls, &managers, &lists))
                .map_err(|error| format!("cannot start the thread that renews the certificate: {error}"))?;
        }
        Ok(Self(sender))
    }

    /// Passes on a new access list, and ends the loop's links to the servers that it revokes.
    pub(in crate::shell) fn hear(&self, net: &mut Net, list: &Arc<AccessList>) {
        distrust_revoked(net, list);
        // Without certificates there is no thread.
        let _ = self.0.send(Arc::clone(list));
    }
}

fn keep_renewed(tls: &Tls, managers: &[String], lists: &Receiver<Arc<AccessList>>) {
    let Ok(mut list) = lists.recv() else { return };
    let asks = |list: &AccessList| list.certs.must_renew(&tls.certificate());
    // This stays until a renewal succeeds, since the list forgets the request even if the manager's reply is lost.
    let mut is_asked = asks(&list);
    let (mut pause_ms, mut not_before) = (APPLY_AGAIN_MS.0, Instant::now());
    loop {
        let due_in = if is_asked || asks(&list) { Duration::ZERO } else { due_in(&tls.certificate()) };
        match lists.recv_timeout(due_in.max(not_before.saturating_duration_since(Instant::now()))) {
            Ok(new) => {
                if asks(&new) && !asks(&list) {
                    (is_asked, not_before) = (true, Instant::now());
                }
                list = new;
            }
            Err(RecvTimeoutError::Timeout) => {
                let has_cause = is_asked || is_due(&tls.certificate());
                if !has_cause && !asks(&list) {
                    continue;
                }
                let is_renewed = attempt(tls, managers, &list);
                is_asked &= !is_renewed;
                // A stale list goes on asking, and a clock that is far ahead finds even the new certificate due.
                let is_settled = has_cause && is_renewed && !is_due(&tls.certificate());
                pause_ms = if is_settled { APPLY_AGAIN_MS.0 } else { (pause_ms * 2).min(APPLY_AGAIN_MS.1) };
                not_before = Instant::now() + Duration::from_millis(pause_ms);
            }
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

/// Renews, and takes the new files. Returns whether that succeeded.
fn attempt(tls: &Tls, managers: &[String], list: &Arc<AccessList>) -> bool {
    // The reply replaces the authorities, so it must not come from the holder of a revoked certificate.
    let secure = |net: &mut Net| {
        net.set_tls(tls.clone());
        distrust_revoked(net, list);
    };
    let before = tls.authorities();
    let renewed = renew_by(tls.dir(), managers, secure).and_then(|new| tls.reload().map(|()| new));
    for new in tls.authorities().iter().filter(|authority| !before.contains(authority)) {
        log::warn!("now also trusts the authority {}, from the manager's ca.pem", new.fingerprint);
    }
    match &renewed {
        Ok(new) => log::info!("has renewed its certificate, until {}", utc(new.ends.0)),
        Err(why) => {
            let ends = utc(tls.certificate().ends.0);
            log::warn!("cannot renew its certificate, which ends at {ends}: {why}; trying again");
        }
    }
    renewed.is_ok()
}

fn distrust_revoked(net: &mut Net, list: &Arc<AccessList>) {
    let list = Arc::clone(list);
    net.trust_until(move |certificate| {
        list.certs.refusal(certificate).is_none().then(|| list.certs.lasts_until(certificate))
    });
}

fn is_due(certificate: &Certificate) -> bool {
    due_in(certificate).is_zero()
}

/// The time until the renewal, but at most a minute: the clock may be set, or the files replaced.
fn due_in(certificate: &Certificate) -> Duration {
    let due =
        Grant::after(certificate).map(|grant| certificate.ends.0.saturating_sub(grant.terms.valid_ms / 3));
    let left_ms = due.unwrap_or(u64::MAX).saturating_sub(Clock::start().now().wall.0);
    Duration::from_millis(left_ms.min(APPLY_AGAIN_MS.1))
}
