//! Gets a certificate from the manager: the first with an invitation, each further one with the last.
//!
//! Everything here blocks. It runs in the command line, before a server's loop, or on the thread of `renewal`.

use super::authority::AUTHORITY_KEY_FILE;
use super::folder::{Folder, mend, read};
use crate::access::certs::{Invitation, check_host};
use crate::certificate::Certificate;
use crate::client::Credentials;
use crate::limits::certs::{APPLY_AGAIN_MS, APPLY_ATTEMPTS, APPLY_WITHIN_MS, HOSTS_MAX};
use crate::shell::clock::Clock;
use crate::shell::net::{Net, NetEvent};
use crate::types::{ClusterId, Incarnation, RequestId};
use crate::wire::Message;
use crate::wire::certs::{Application, Applying};
use crate::wire::hello::{Hello, Role};
use std::path::Path;
use std::time::{Duration, Instant};

/// The environment variable with an invitation.
pub const INVITATION_VARIABLE: &str = "GTSTORE_INVITATION";
/// The environment variable that names a file with an invitation.
pub const INVITATION_FILE_VARIABLE: &str = "GTSTORE_INVITATION_FILE";

/// The invitation in the environment, or in the file that the environment names.
///
/// # Errors
/// The file cannot be read, or the text is no invitation.
pub fn given_invitation() -> Result<Option<Invitation>, String> {
    let given = |name: &str| std::env::var_os(name).filter(|text| !text.is_empty());
    let (name, text) = match (given(INVITATION_VARIABLE), given(INVITATION_FILE_VARIABLE)) {
        (Some(text), _) => (INVITATION_VARIABLE, text.to_string_lossy().into_owned()),
        (None, Some(path)) => (INVITATION_FILE_VARIABLE, read(Path::new(&path))?),
        (None, None) => return Ok(None),
    };
    text.parse().map(Some).map_err(|why| format!("the environment's {name}: {why}"))
}

/// Joins as a node. An invitation that has filled the folder before is not used again, so it may stay
/// in a service's configuration.
pub(in crate::shell) fn join_once(
    dir: &Path,
    invitation: &Invitation,
    managers: &[String],
    hosts: &[String],
) -> Result<(), String> {
    let old = Folder::open(dir)?.certificate()?;
    if old.as_ref().is_some_and(|old| old.holder == Some(invitation.holder())) {
        return Ok(());
    }
    let mut as_node = invitation.clone();
    // The manager refuses a user's invitation, and audits that.
    (as_node.is_member, as_node.managers) = (true, managers.to_vec());
    match join(dir, &as_node, hosts) {
        Ok(new) => log::info!("has got its certificate as '{}', in {}", new.name, dir.display()),
        Err(why) if old.is_some_and(|old| old.ends > Clock::start().now().wall) => {
            log::warn!("{why}; going on with the certificate in {}", dir.display());
        }
        Err(why) => return Err(why),
    }
    Ok(())
}

/// Fills a folder with a new key and the certificate that an invitation is good for. A node's also names `hosts`.
///
/// # Errors
/// The folder cannot be written, no manager of the invitation's authority answers, or it refuses.
pub fn join(dir: &Path, invitation: &Invitation, hosts: &[String]) -> Result<Certificate, String> {
    if dir.join(AUTHORITY_KEY_FILE).exists() {
        return Err(format!("{} is a manager's folder: name another", dir.display()));
    }
    let folder = Folder::open(dir)?;
    let valid = hosts.iter().filter(|host| check_host(host).is_ok()).cloned();
    let application = Application {
        invitation: Some(invitation.secret().clone()),
        is_member: invitation.is_member,
        hosts: valid.chain(own_hosts()).take(if invitation.is_member { HOSTS_MAX } else { 0 }).collect(),
        public_key: folder.next_key()?.into(),
    };
    let credentials = Credentials::pinned(invitation.authority).map_err(|error| error.to_string())?;
    apply(&folder, &invitation.managers, application, |net| net.set_credentials(credentials.clone()))
}

/// Replaces the key and the certificate in a folder, and its authorities with the manager's.
///
/// # Errors
/// The folder cannot be used, no manager answers, or it refuses.
pub fn renew(dir: &Path, managers: &[String]) -> Result<Certificate, String> {
    mend(dir)?;
    let credentials = Credentials::from_dir(dir).map_err(|error| error.to_string())?;
    renew_by(dir, managers, |net| net.set_credentials(credentials.clone()))
}

/// Like [`renew`], on a connection whose certificate and trust `secure` sets.
pub(super) fn renew_by(
    dir: &Path,
    managers: &[String],
    secure: impl Fn(&mut Net),
) -> Result<Certificate, String> {
    let folder = Folder::open(dir)?;
    let old =
        folder.certificate()?.ok_or_else(|| format!("{} has no certificate to renew", dir.display()))?;
    if old.ends <= Clock::start().now().wall {
        return Err(format!(
            "the certificate in {} has ended: it takes a new invitation, or 'gtstore certs init' in the manager's \
             folder",
            dir.display()
        ));
    }
    let public_key = folder.next_key()?.into();
    let application =
        Application { invitation: None, is_member: old.is_member, hosts: Vec::new(), public_key };
    apply(&folder, managers, application, secure)
}

/// The names by which programs on this machine, and probably others, reach it.
pub(super) fn own_hosts() -> Vec<String> {
    let machine = read(Path::new("/proc/sys/kernel/hostname")).unwrap_or_default().trim().to_lowercase();
    let mut hosts = ["127.0.0.1", "::1", "localhost", &machine].map(str::to_owned).to_vec();
    hosts.retain(|host| check_host(host).is_ok());
    hosts.dedup();
    hosts
}

/// Asks each address in turn, a few times over, and installs the certificate of the one that is the manager's.
fn apply(
    folder: &Folder,
    managers: &[String],
    application: Application,
    secure: impl Fn(&mut Net),
) -> Result<Certificate, String> {
    let (apply, mut troubles) = (Applying::Apply(application), Vec::new());
    for attempt in 0..APPLY_ATTEMPTS {
        if attempt > 0 {
            std::thread::sleep(Duration::from_millis(APPLY_AGAIN_MS.0 << attempt));
            troubles.clear();
        }
        for addr in managers {
            let why = match ask(addr, &apply, &secure) {
                Ok(Applying::Issued { certificate, authorities }) => {
                    return folder.install(&certificate, &authorities);
                }
                Ok(Applying::Refused { text, may_pass: false }) => {
                    return Err(format!("the manager gives no certificate: {text}"));
                }
                Ok(Applying::Apply(_)) => "its reply does not match the request".to_owned(),
                Ok(Applying::Refused { text: why, may_pass: true }) | Err(why) => why,
            };
            troubles.push(format!("{addr}: {why}"));
        }
    }
    Err(format!("cannot ask the manager for a certificate at {}", troubles.join("; ")))
}

fn ask(addr: &str, apply: &Applying, secure: &impl Fn(&mut Net)) -> Result<Applying, String> {
    let (mut net, mut events) = (Net::new().map_err(|error| error.to_string())?, Vec::new());
    secure(&mut net);
    let conn = net.dial(addr, Hello::new(Role::Applicant, ClusterId(0), Incarnation(0)));
    let until = Instant::now() + Duration::from_millis(APPLY_WITHIN_MS);
    loop {
        let left = until.checked_duration_since(Instant::now()).ok_or("no answer in time")?;
        net.poll(Some(left), &mut events).map_err(|error| error.to_string())?;
        for event in events.drain(..) {
            if let NetEvent::Welcomed { .. } = event {
                net.send(conn, RequestId(1), apply);
            } else if let NetEvent::Frame { frame, .. } = event {
                return Applying::decode(frame.kind, frame.body).map_err(|error| error.to_string());
            } else if let NetEvent::Closed { why, .. } = event {
                return Err(why);
            }
        }
        net.flush();
    }
}
