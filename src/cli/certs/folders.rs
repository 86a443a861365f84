//! `certs init`, `join`, `renew DIR` and `show`: the commands about a certificate directory on this machine.

use crate::exit::{CommandResult, Failure, warn};
use crate::options::Format;
use crate::output::{Output, object, plain};
use crate::terminal;
use gtstore_access::certs::Invitation;
use gtstore_access::names::is_loopback;
use gtstore_admin::access::{date, kind};
use gtstore_net::tls::{CA_FILE, CERT_FILE, locate};
use gtstore_protocol::certificate::Certificate;
use gtstore_protocol::text::escaped;
use gtstore_server::certs::{self, ADMIN_FOLDER, AUTHORITY_KEY_FILE, INVITATION_VARIABLE};
use gtstore_server::config;
use gtstore_server::console::say;
use serde_json::Value;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};

pub(crate) fn init(
    out: &mut Output<'_>,
    dir: &str,
    from: Option<&str>,
    hosts: &[String],
    admin: bool,
) -> CommandResult {
    if let Some(source) = from {
        certs::copy_authority(Path::new(source), Path::new(dir)).map_err(Failure::error)?;
    }
    let is_new = !Path::new(dir).join(CA_FILE).exists();
    let made = certs::init(Path::new(dir), hosts, admin).map_err(Failure::error)?;
    if out.format != Format::Table {
        return print(out, &made);
    }
    if made.is_empty() {
        return Ok(writeln!(out, "OK, {dir} has a CA and the manager's certificate; nothing was changed")?);
    }
    for (path, certificate) in &made {
        writeln!(out, "Wrote {}: {}, until {}", path.display(), certificate.name, date(certificate.ends))?;
    }
    if !is_new {
        if made.iter().any(|(path, _)| path.ends_with(CA_FILE)) {
            writeln!(
                out,
                "\nRun 'gtstore certs renew' to hand the new {CA_FILE} to the nodes, and copy it to the clients"
            )?;
        }
        return Ok(());
    }
    let [key, admin] = [AUTHORITY_KEY_FILE, ADMIN_FOLDER].map(|name| Path::new(dir).join(name));
    let (key, admin) = (key.display(), admin.display());
    Ok(writeln!(
        out,
        "\nKeep {key} and {admin} secret: each gives all rights. Next:\n\n    \
         gtstore-manager --tls {dir} --host MACHINE\n    export GTSTORE_TLS={admin}\n    \
         gtstore certs invite node n1\n\n\
         MACHINE is this machine's name or address. Without --host, no other machine reaches the manager."
    )?)
}

pub(crate) fn join(
    out: &mut Output<'_>,
    dir: Option<&str>,
    at: Option<&[String]>,
    yes: bool,
) -> CommandResult {
    let mut invitation =
        certs::given_invitation().map_err(Failure::usage)?.map_or_else(read_invitation, Ok)?;
    if let Some(at) = at {
        invitation.managers = at.to_vec();
    }
    let dir = dir.map_or_else(|| usual_folder(&invitation), |dir| Ok(PathBuf::from(dir)))?;
    if let Ok(Some(old)) = certs::certificate_in(&dir) {
        let name = escaped(old.name.as_bytes());
        terminal::confirm(
            &format!("Replace the certificate of {name} in {}, and its key?", dir.display()),
            yes,
        )?;
    }
    let (certificate, manager) = certs::join(&dir, &invitation, &[]).map_err(Failure::error)?;
    tell(out, &dir, certificate)?;
    if invitation.is_member {
        return Ok(());
    }
    // Drop the loopback addresses that did not answer. They were meant for the inviter's machine, and may belong to
    // another cluster on this one.
    let others = invitation.managers.into_iter().filter(|addr| *addr != manager && !is_loopback(addr));
    configure(out, &dir, &[vec![manager.clone()], others.collect()].concat())
}

/// Saves the managers' addresses for later commands if `dir` is the default TLS directory, and prints the variables
/// that still have to be set. Any other directory may be meant for a program or a second cluster, so nothing is saved.
fn configure(out: &mut Output<'_>, dir: &Path, managers: &[String]) -> CommandResult {
    let is_usual = |base: &PathBuf| base.join(config::TLS_DIR).canonicalize().ok() == dir.canonicalize().ok();
    let saved = config::dir().filter(is_usual).map(|base| config::save_manager(&base, managers));
    if let Some(Err(why)) = &saved {
        out.flush()?;
        warn(why);
    }
    if out.format != Format::Table {
        return Ok(());
    }
    let (managers, saved) = (escaped(managers.join(",").as_bytes()), saved.and_then(Result::ok));
    if let Some(file) = &saved {
        writeln!(out, "{} names its cluster, {managers}", file.display())?;
    }
    writeln!(out)?;
    for (name, value) in [("GTSTORE_MANAGER", managers), ("GTSTORE_TLS", dir.display().to_string())] {
        // A variable overrides the configuration file, so one that is set differently must be changed.
        if saved.is_none() || std::env::var(name).is_ok_and(|set| !set.is_empty() && set != value) {
            writeln!(out, "    export {name}={value}")?;
        }
    }
    Ok(writeln!(out, "    gtstore whoami")?)
}

fn read_invitation() -> Result<Invitation, Failure> {
    let is_typed = io::stdin().is_terminal();
    let line = if is_typed { Some(terminal::read_hidden("Invitation: ")?) } else { terminal::read_line()? };
    let line = line.ok_or_else(|| {
        Failure::usage_of(
            "certs",
            &format!("give the invitation on standard input, or in ${INVITATION_VARIABLE}"),
        )
    })?;
    String::from_utf8_lossy(&line).parse().map_err(|why| Failure::usage_of("certs", why))
}

/// The default directory in which the command line looks for a user's certificate.
fn usual_folder(invitation: &Invitation) -> Result<PathBuf, Failure> {
    let usual = config::dir().filter(|_| !invitation.is_member).map(|dir| dir.join(config::TLS_DIR));
    usual.ok_or_else(|| {
        Failure::usage_of("certs", "name the directory for this certificate: gtstore certs join DIR")
    })
}

pub(crate) fn renew(out: &mut Output<'_>, dir: &str, managers: &[String]) -> CommandResult {
    let authorities = || certs::read_certificates(&locate(Path::new(dir), CA_FILE)).map_err(Failure::error);
    // An unreadable file is ignored here, because the renewal reports it with better advice.
    let before = authorities().unwrap_or_default();
    let certificate = certs::renew(Path::new(dir), managers).map_err(Failure::error)?;
    for new in authorities()?.iter().filter(|new| before.iter().all(|old| old.key != new.key)) {
        say(format_args!(
            "warning: {dir} now also trusts {}; check that with your administrator",
            new.fingerprint
        ));
    }
    tell(out, Path::new(dir), certificate)
}

pub(crate) fn show(out: &mut Output<'_>, path: &str) -> CommandResult {
    let path = Path::new(path);
    let mut files = [CERT_FILE, CA_FILE].map(|file| locate(path, file)).to_vec();
    files.retain(|file| file.exists());
    if files.is_empty() && path.is_dir() {
        return Err(Failure::error(format!("{} has neither {CERT_FILE} nor {CA_FILE}", path.display())));
    }
    files.extend((!path.is_dir()).then(|| path.to_owned()));
    let mut all = Vec::new();
    for file in files {
        let certificates = certs::read_certificates(&file).map_err(Failure::error)?;
        all.extend(certificates.into_iter().map(|certificate| (file.clone(), certificate)));
    }
    print(out, &all)
}

/// Reports the new certificate in a directory.
fn tell(out: &mut Output<'_>, dir: &Path, certificate: Certificate) -> CommandResult {
    if out.format != Format::Table {
        return print(out, &[(dir.join(CERT_FILE), certificate)]);
    }
    let (kind, name, ends) = (kind(certificate.is_member), certificate.name, date(certificate.ends));
    Ok(writeln!(out, "OK, {} has the certificate of the {kind} {name}, until {ends}", dir.display())?)
}

fn print(out: &mut Output<'_>, all: &[(PathBuf, Certificate)]) -> CommandResult {
    let fields = |(path, certificate): &(PathBuf, Certificate)| -> [(&str, Value); 8] {
        let is_authority = path.parent().is_some_and(|dir| *path == locate(dir, CA_FILE));
        let kind = if is_authority { "authority" } else { kind(certificate.is_member) };
        [
            ("file", path.display().to_string().into()),
            ("name", certificate.name.clone().into()),
            ("kind", kind.into()),
            ("id", certificate.id().to_string().into()),
            ("hosts", certificate.hosts.clone().into()),
            ("begins", date(certificate.begins).into()),
            ("ends", date(certificate.ends).into()),
            ("fingerprint", certificate.fingerprint.to_string().into()),
        ]
    };
    let all = all.iter().map(fields);
    match out.format {
        Format::Json => out.json(all.map(|fields| Value::from(object(fields))).collect::<Value>())?,
        Format::Plain => {
            let rows: Vec<_> =
                all.map(|fields| fields.iter().map(|(_, value)| text(value)).collect()).collect();
            out.text(&plain(&rows))?;
        }
        Format::Table => {
            let line = |(name, value): (&str, Value)| format!("{name:<12} {}\n", text(&value));
            let blocks: Vec<String> = all.map(|fields| fields.map(line).concat()).collect();
            out.text(&blocks.join("\n"))?;
        }
    }
    Ok(())
}

/// A field as text. Anybody may have written a certificate, so control characters are escaped.
fn text(value: &Value) -> String {
    let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    let items: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
    if items.is_empty() { "-".to_owned() } else { escaped(items.join(",").as_bytes()) }
}
