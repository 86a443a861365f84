//! The warning that the certificate with which commands log in expires soon. `health` cannot report it, because it
//! knows only the servers' certificates.

use gtstore_access::certs::is_near;
use gtstore_net::clock;
use gtstore_protocol::certificate::Certificate;
use gtstore_protocol::text::{human_span, quoted};
use gtstore_protocol::types::WallMs;
use gtstore_server::certs::certificate_in;
use gtstore_server::console::say;
use std::path::Path;

/// Warns on standard error if the user's certificate in this directory expires soon.
pub(crate) fn warn_of_expiry(dir: &Path) {
    // A file that cannot be read is reported by the login.
    let certificate = certificate_in(dir).ok().flatten();
    if let Some(warning) = certificate.and_then(|certificate| warning(dir, &certificate, clock::wall())) {
        say(format_args!("warning: {warning}"));
    }
}

fn warning(dir: &Path, certificate: &Certificate, now: WallMs) -> Option<String> {
    // Warn only of a user's certificate that is about to expire. `health` reports on servers' certificates, and a
    // certificate that has already expired makes the login fail with its own message.
    if certificate.is_member || now >= certificate.ends || !is_near(certificate, now) {
        return None;
    }
    let (name, dir) = (quoted(certificate.name.as_bytes()), dir.display());
    let left = human_span((certificate.ends.0 - now.0) / 1000);
    let remedy = match certificate.holder {
        Some(_) => format!("run 'gtstore certs renew {dir}'"),
        None => format!("replace it in {dir}"),
    };
    Some(format!("the certificate of {name} expires in {left}, and then no longer logs in; {remedy}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::limits::certs::DAY_MS;
    use gtstore_server::certs::{ADMIN_FOLDER, init};

    #[test]
    fn a_user_is_warned_in_the_last_days_of_a_certificate() {
        let root = tempfile::tempdir().unwrap();
        init(root.path(), &[], false).unwrap();
        let days_before_end = |dir: &Path, days: u64| {
            let certificate = certificate_in(dir).unwrap().unwrap();
            warning(dir, &certificate, WallMs(certificate.ends.0 - days * DAY_MS))
        };
        let admin = root.path().join(ADMIN_FOLDER);
        let said = days_before_end(&admin, 2).unwrap();
        assert!(said.contains("expires in 2 d") && said.contains("gtstore certs renew"), "{said}");
        assert_eq!(days_before_end(&admin, 15), None);
        assert_eq!(days_before_end(&admin, 0), None);
        assert_eq!(days_before_end(root.path(), 2), None, "a server renews by itself");
    }
}
