//! `certs init`: an authority, and the two certificates that no manager can sign yet.

use super::applicant::own_hosts;
use super::authority::{AUTHORITY_KEY_FILE, Authority};
use super::folder::Folder;
use crate::access::certs::Grant;
use crate::certificate::{Certificate, Holder};
use crate::limits::certs::{HOSTS_MAX, MEMBER_VALID_MS, USER_VALID_MS};
use crate::shell::clock::Clock;
use crate::shell::random;
use crate::shell::tls::{CA_FILE, CERT_FILE, KEY_FILE};
use crate::types::WallMs;
use crate::wire::certs::Terms;
use std::path::{Path, PathBuf};

/// The first administrator's name, and that of its folder inside the manager's.
pub const ADMIN_FOLDER: &str = "admin";

/// Makes what the folder lacks: the authority, and the manager's certificate. That is also replaced if it has ended, or
/// lacks one of `hosts`. The administrator's may have been moved to a safer place, so it is made only with the
/// authority, or for `admin`. Returns the files of the certificates that it has signed.
///
/// # Errors
/// The folder cannot be written, or has certificates of another authority.
pub fn init(dir: &Path, hosts: &[String], admin: bool) -> Result<Vec<(PathBuf, Certificate)>, String> {
    let (manager, now) = (Folder::open(dir)?, Clock::start().now().wall);
    let has = |file: &str| dir.join(file).exists();
    let (mut made, is_new) = (Vec::new(), !has(CA_FILE));
    let authority =
        match ([CA_FILE, CERT_FILE, KEY_FILE].into_iter().find(|file| has(file)), has(AUTHORITY_KEY_FILE)) {
            (Some(_), true) => Authority::load(dir)?,
            (Some(file), false) => {
                let dir = dir.display();
                return Err(format!(
                    "{dir} has a {file} but no {AUTHORITY_KEY_FILE}: name a new folder, or the manager's"
                ));
            }
            (None, _) => {
                let authority = Authority::create(dir, now)?;
                made.push((dir.join(CA_FILE), authority.certificate.clone()));
                authority
            }
        };
    let terms =
        Terms { name: "manager".to_owned(), is_member: true, hosts: own_hosts(), valid_ms: MEMBER_VALID_MS };
    let signed = provide(&authority, &manager, (terms, hosts), now)?;
    made.extend(signed.map(|certificate| (dir.join(CERT_FILE), certificate)));
    if !is_new && !admin {
        return Ok(made);
    }
    let dir = dir.join(ADMIN_FOLDER);
    let terms =
        Terms { name: ADMIN_FOLDER.to_owned(), is_member: false, hosts: Vec::new(), valid_ms: USER_VALID_MS };
    let signed = provide(&authority, &Folder::open(&dir)?, (terms, &[]), now)?;
    made.extend(signed.map(|certificate| (dir.join(CERT_FILE), certificate)));
    Ok(made)
}

/// Signs a certificate for the folder, unless it has one that will do. An old one passes on its holder and its names.
fn provide(
    authority: &Authority,
    folder: &Folder,
    (terms, hosts): (Terms, &[String]),
    now: WallMs,
) -> Result<Option<Certificate>, String> {
    let old = folder.certificate()?;
    if old.as_ref().is_some_and(|old| old.ends > now && hosts.iter().all(|host| old.hosts.contains(host))) {
        return Ok(None);
    }
    let holder = Holder(random::id().map_err(|error| format!("no random numbers: {error}"))?);
    let mut grant = old.as_ref().and_then(Grant::after).unwrap_or(Grant { holder, terms });
    grant.terms.hosts.retain(|host| !hosts.contains(host));
    grant.terms.hosts.extend_from_slice(hosts);
    if grant.terms.hosts.len() > HOSTS_MAX {
        return Err(format!("a certificate has at most {HOSTS_MAX} host names, this machine's own included"));
    }
    folder.install(&authority.sign(&grant, &folder.next_key()?, now)?, &authority.trusted).map(Some)
}
