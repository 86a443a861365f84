//! Requests a certificate from the manager. The first request authenticates with an invitation, and each renewal with
//! the current certificate.
//!
//! Everything here blocks. It runs in the command line, before a server's event loop starts, or on the `renewal`
//! thread.

use super::authority::AUTHORITY_KEY_FILE;
use super::folder::{Folder, mend, parse};
use super::hosts::{machine, own_hosts};
use crate::args::resolve_path;
use crate::limits::{APPLY_AGAIN_MS, APPLY_ATTEMPTS, APPLY_WITHIN_MS, INVITATION_FILE_BYTES_MAX};
use gtstore_access::certs::Invitation;
use gtstore_access::names::{is_loopback, name_at};
use gtstore_net::sockets::{Net, NetEvent};
use gtstore_net::tls::Credentials;
use gtstore_net::{clock, whole_file};
use gtstore_protocol::certificate::Certificate;
use gtstore_protocol::text::utc;
use gtstore_protocol::types::{ClusterId, Incarnation, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::certs::{Application, Applying};
use gtstore_protocol::wire::client::v1;
use gtstore_protocol::wire::hello::{Hello, Role};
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
    match (given(INVITATION_VARIABLE), given(INVITATION_FILE_VARIABLE)) {
        (Some(text), _) => {
            let invitation = text.to_string_lossy().parse().map(Some);
            invitation.map_err(|why| format!("the environment's {INVITATION_VARIABLE}: {why}"))
        }
        (None, path) => {
            path.map(|path| invitation_in(&resolve_path(Path::new(""), Path::new(&path))?)).transpose()
        }
    }
}

/// The invitation in a file.
pub(crate) fn invitation_in(path: &Path) -> Result<Invitation, String> {
    let failed =
        |why: &dyn std::fmt::Display| format!("cannot read the invitation in {}: {why}", path.display());
    let bytes = whole_file::read_any(path, INVITATION_FILE_BYTES_MAX).map_err(|error| failed(&error))?;
    String::from_utf8_lossy(&bytes).parse().map_err(|why| failed(&why))
}

/// Gets a node's certificate with an invitation, unless it has a suitable one already. A single-node invitation is not
/// used again once it has produced the certificate, so it may stay in a service's configuration. A shared invitation is
/// used only if there is no unexpired certificate, and the node is then named after its advertised address `addr`.
pub(crate) fn join_once(
    dir: &Path,
    invitation: &Invitation,
    managers: &[String],
    (addr, hosts): (&str, &[String]),
) -> Result<(), String> {
    let old = Folder::open(dir)?.certificate()?;
    let will_do = |old: &Certificate| {
        if invitation.is_shared { old.ends > clock::wall() } else { old.holder == Some(invitation.holder()) }
    };
    if old.as_ref().is_some_and(will_do) {
        return Ok(());
    }
    let mut as_node = invitation.clone();
    // Always apply as a node. If the invitation is a user's, the manager refuses it and records that in the audit.
    (as_node.is_member, as_node.managers) = (true, managers.to_vec());
    match join_at(dir, &as_node, addr, hosts) {
        Ok((new, _)) => log::info!("has got its certificate as '{}', in {}", new.name, dir.display()),
        // Continue with the old certificate: the manager may still renew one that has expired under a wrong clock.
        Err(why) if old.is_some_and(|old| invitation.is_shared || old.ends > clock::wall()) => {
            log::warn!("{why}; going on with the certificate in {}", dir.display());
        }
        Err(why) => return Err(why),
    }
    Ok(())
}

/// Fills a directory with a new key and the certificate that an invitation grants. A node's certificate also contains
/// `hosts`. Returns the certificate, and the address at which the manager answered.
///
/// # Errors
/// The directory cannot be written, no manager with the invitation's CA answers, or the manager refuses.
pub fn join(dir: &Path, invitation: &Invitation, hosts: &[String]) -> Result<(Certificate, String), String> {
    join_at(dir, invitation, &machine(), hosts)
}

fn join_at(
    dir: &Path,
    invitation: &Invitation,
    addr: &str,
    hosts: &[String],
) -> Result<(Certificate, String), String> {
    if dir.join(AUTHORITY_KEY_FILE).exists() {
        return Err(format!("{} is a manager's directory: name another", dir.display()));
    }
    let folder = Folder::open(dir)?;
    let application = Application {
        invitation: Some(invitation.secret().clone()),
        is_member: invitation.is_member,
        hosts: if invitation.is_member { own_hosts(hosts) } else { Vec::new() },
        public_key: folder.next_key()?.into(),
        name: invitation.is_shared.then(|| name_at(addr)),
    };
    let credentials = Credentials::pinned(invitation.authority).map_err(|error| error.to_string())?;
    let (certificate, authorities, manager) =
        apply(&invitation.managers, application, |net| net.set_credentials(credentials.clone()))?;
    Ok((folder.install(&certificate, &authorities)?, manager))
}

/// Renews the key and the certificate in a directory, and replaces its trusted CAs with the manager's.
///
/// # Errors
/// The directory cannot be used, no manager answers, or the manager refuses.
pub fn renew(dir: &Path, managers: &[String]) -> Result<Certificate, String> {
    mend(dir)?;
    let credentials = Credentials::from_dir(dir).map_err(|error| error.to_string())?;
    renew_by(dir, managers, &[], |net| net.set_credentials(credentials.clone()))
}

/// Like [`renew`], but `secure` configures TLS for the connection. If `hosts` is not empty, it replaces the host names
/// that the server requested before.
pub(super) fn renew_by(
    dir: &Path,
    managers: &[String],
    hosts: &[String],
    secure: impl Fn(&mut Net),
) -> Result<Certificate, String> {
    let folder = Folder::open(dir)?;
    let old =
        folder.certificate()?.ok_or_else(|| format!("{} has no certificate to renew", dir.display()))?;
    let public_key = folder.next_key()?.into();
    let application = Application {
        invitation: None,
        is_member: old.is_member,
        hosts: hosts.to_vec(),
        public_key,
        name: None,
    };
    let (certificate, authorities, _) = apply(managers, application, secure)?;
    let now = clock::wall();
    // Refuse a new certificate that is invalid by our clock, because it would replace one that may still work.
    if let Some(lapse) =
        parse("the new certificate", certificate.as_bytes())?.first().and_then(|new| new.lapse(now))
    {
        return Err(format!(
            "the new certificate {lapse} by this machine's clock, which says {}, and is not used. Set the clocks here \
             and at the manager, and renew again",
            utc(now.0)
        ));
    }
    folder.install(&certificate, &authorities)
}

/// Tries each manager address in turn, for a few rounds. Returns the new certificate and the trusted CAs as PEM, and
/// the address that answered.
fn apply(
    managers: &[String],
    application: Application,
    secure: impl Fn(&mut Net),
) -> Result<(String, String, String), String> {
    let is_stray = application.invitation.is_some() && managers.iter().all(|addr| is_loopback(addr));
    let (apply, mut troubles) = (Applying::Apply(application), Vec::new());
    for attempt in 0..APPLY_ATTEMPTS {
        if attempt > 0 {
            std::thread::sleep(Duration::from_millis(APPLY_AGAIN_MS.0 << attempt));
            troubles.clear();
        }
        for addr in managers {
            let referred = |why: String| {
                v1::acting_in(&why).map_or(Err(why.clone()), |acting| ask(acting, &apply, &secure))
            };
            let why = match ask(addr, &apply, &secure).or_else(referred) {
                Ok(Applying::Issued { certificate, authorities }) => {
                    return Ok((certificate, authorities, addr.clone()));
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
    let advice = ". That is this machine. If the manager is on another, name it: with --manager for a node, or with \
                  --at for 'gtstore certs join'";
    let advice = if is_stray { advice } else { "" };
    Err(format!("cannot ask the manager for a certificate at {}{advice}", troubles.join("; ")))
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
