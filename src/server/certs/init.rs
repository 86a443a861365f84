//! `certs init`: creates a CA, and the certificates of the manager and the first administrator, before any manager
//! runs.

use super::authority::{ADMIN_FOLDER, AUTHORITY_KEY_FILE, Authority};
use super::folder::{Folder, certificate_in, mend, read, write, write_key};
use super::hosts::own_hosts;
use gtstore_access::certs::{Grant, is_near};
use gtstore_net::tls::{CA_FILE, CERT_FILE, KEY_FILE, locate};
use gtstore_net::{clock, random};
use gtstore_protocol::certificate::{Certificate, Holder, MANAGER_NAME, MEMBER_NAME};
use gtstore_protocol::limits::certs::{HOSTS_MAX, MEMBER_VALID_MS, USER_VALID_MS};
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::certs::Terms;
use std::path::{Path, PathBuf};

/// Creates the CA and the manager's certificate if the directory lacks them. Either is replaced if it is outside its
/// validity period, and the manager's also if it lacks one of `hosts`. The administrator's certificate may have been
/// moved to a safer place, so it is created only along with a new CA, or if `admin` is set. Returns the certificates
/// that were signed, with their paths.
///
/// # Errors
/// The directory cannot be written, or has certificates of another CA.
pub fn init(dir: &Path, hosts: &[String], admin: bool) -> Result<Vec<(PathBuf, Certificate)>, String> {
    let (manager, now) = (Folder::open(dir)?, clock::wall());
    let has = |file| locate(dir, file).exists();
    let (mut made, is_new) = (Vec::new(), !has(CA_FILE));
    let mut authority =
        match ([CA_FILE, CERT_FILE, KEY_FILE].into_iter().find(|file| has(file)), has(AUTHORITY_KEY_FILE)) {
            (Some(_), true) => Authority::load(dir)?,
            (Some(file), false) => {
                let dir = dir.display();
                return Err(format!(
                    "{dir} has a {file} but no {AUTHORITY_KEY_FILE}: name a new directory, or the manager's"
                ));
            }
            (None, _) => {
                let authority = Authority::create(dir, now)?;
                made.push((dir.join(CA_FILE), authority.certificate.clone()));
                authority
            }
        };
    if now < authority.certificate.begins || is_near(&authority.certificate, now) {
        authority = authority.renew(dir, now)?;
        made.push((dir.join(CA_FILE), authority.certificate.clone()));
    }
    let terms = Terms {
        name: "manager".to_owned(),
        is_member: true,
        hosts: [own_hosts(&[]), vec![MANAGER_NAME.to_owned()]].concat(),
        valid_ms: MEMBER_VALID_MS,
    };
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

/// Copies the CA of a manager's directory into that of another manager, where [`init`] then signs with it.
///
/// # Errors
/// `source` has no CA, or `dir` cannot be written or has the files of another CA.
pub fn copy_authority(source: &Path, dir: &Path) -> Result<(), String> {
    let (authority, _lock) = (Authority::load(source)?, Folder::open(dir)?);
    let (key, key_path) = (read(&source.join(AUTHORITY_KEY_FILE))?, dir.join(AUTHORITY_KEY_FILE));
    let is_used = [AUTHORITY_KEY_FILE, CA_FILE, CERT_FILE].into_iter().any(|file| locate(dir, file).exists());
    if is_used && read(&key_path).ok().as_ref() != Some(&key) {
        return Err(format!("{} has other certificates already: name a new directory", dir.display()));
    }
    write_key(&key_path, &key)?;
    write(&dir.join(CA_FILE), &authority.trusted, 0o644)
}

/// Prepares the manager's certificate directory before it listens. If the manager has the CA's key, it signs itself a
/// new certificate when the old one is outside its validity period, lacks one of `hosts`, or is not a manager's.
pub(crate) fn prepare_manager(dir: &Path, hosts: &[String]) -> Result<(), String> {
    mend(dir)?;
    let is_lacking = |old: Certificate| {
        old.holder.is_some()
            && (old.lapse(clock::wall()).is_some()
                || !old.is_manager(MEMBER_NAME)
                || hosts.iter().any(|host| !old.names(host)))
    };
    if dir.join(AUTHORITY_KEY_FILE).exists() && certificate_in(dir)?.is_some_and(is_lacking) {
        match sign_own(dir, &own_hosts(hosts)) {
            Ok(new) => log::info!("has signed itself a new certificate, for {}", new.hosts.join(", ")),
            Err(why) => log::warn!("cannot renew its certificate: {why}"),
        }
    }
    Ok(())
}

/// Renews the certificate in the directory that holds the CA's key, by signing it directly.
pub(super) fn sign_own(dir: &Path, own_hosts: &[String]) -> Result<Certificate, String> {
    let (folder, authority) = (Folder::open(dir)?, Authority::load(dir)?);
    let grant = folder.certificate()?.as_ref().and_then(Grant::after);
    let mut grant = grant.ok_or_else(|| {
        format!("{0} has no certificate from its own CA; run 'gtstore certs init {0}'", dir.display())
    })?;
    // Certificates from earlier releases lack the name that identifies a manager, so add it.
    if grant.terms.hosts.len() < HOSTS_MAX && grant.terms.hosts.iter().all(|host| host != MANAGER_NAME) {
        grant.terms.hosts.push(MANAGER_NAME.to_owned());
    }
    let signed = authority.sign(&grant.with_own_hosts(own_hosts), &folder.next_key()?, clock::wall())?;
    folder.install(&signed, &authority.trusted)
}

/// Signs a certificate for the directory, unless it has a valid one with all the hosts. The new certificate keeps the
/// holder and the names of the old one.
fn provide(
    authority: &Authority,
    folder: &Folder,
    (terms, hosts): (Terms, &[String]),
    now: WallMs,
) -> Result<Option<Certificate>, String> {
    let old = folder.certificate()?;
    let next = old.as_ref().and_then(Grant::after);
    let given = next.as_ref().map(|next| &next.terms.hosts).or(old.as_ref().map(|old| &old.hosts));
    let has_hosts = given.is_some_and(|given| hosts.iter().all(|host| given.contains(host)));
    if has_hosts && old.is_some_and(|old| old.lapse(now).is_none()) {
        return Ok(None);
    }
    let holder = Holder(random::id().map_err(|error| format!("no random numbers: {error}"))?);
    let mut grant = next.unwrap_or(Grant { holder, terms, own_hosts: Vec::new(), invitation: None });
    grant.own_hosts.retain(|host| !hosts.contains(host));
    grant.terms.hosts.retain(|host| !hosts.contains(host));
    grant.terms.hosts.extend_from_slice(hosts);
    if grant.terms.hosts.len() > HOSTS_MAX {
        return Err(format!("a certificate has at most {HOSTS_MAX} host names, this machine's own included"));
    }
    folder.install(&authority.sign(&grant, &folder.next_key()?, now)?, &authority.trusted).map(Some)
}
