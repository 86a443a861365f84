//! `certs invite`, `list`, `renew` and `revoke`: the commands about the manager's records.

use super::servers::Managers;
use crate::access::{self, Changed};
use crate::ask::ask_names;
use crate::cluster::managers::ask_group;
use crate::exit::{CommandResult, Exit, Failure};
use crate::interrupt;
use crate::limits::APPLE_VALID_DAYS_MAX;
use crate::options::Format;
use crate::output::{Output, cell, joined};
use gtstore_access::Version;
use gtstore_access::admin::{AccessReply, AccessRequest, Reach};
use gtstore_access::certs::Invitation;
use gtstore_access::names::is_loopback;
use gtstore_admin::access::{Record, json_invitation};
use gtstore_admin::names::Names;
use gtstore_admin::survey::answered;
use gtstore_client::{Store, Target};
use gtstore_net::clock;
use gtstore_net::random;
use gtstore_net::tls::{CERT_FILE, locate};
use gtstore_protocol::certificate::{Fingerprint, Holder};
use gtstore_protocol::limits::certs::DAY_MS;
use gtstore_protocol::text::{counted, human_span};
use gtstore_protocol::wire::certs::{CertsReply, CertsRequest, Terms};
use gtstore_server::certs::{self, INVITATION_VARIABLE};
use gtstore_server::console::say;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::time::{Duration, Instant};

/// How long `renew` keeps waiting after the last server has renewed. A running server renews in milliseconds.
const RENEW_PATIENCE: Duration = Duration::from_secs(5);
const RENEW_POLL: Duration = Duration::from_millis(50);

/// The arguments of `certs invite`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Invite {
    pub(crate) terms: Terms,
    /// How many nodes may use the invitation; `None` if it works only once.
    pub(crate) nodes: Option<u16>,
    /// Whether a node may use the invitation again. The name in `terms` is then the pattern of the nodes' names.
    pub(crate) is_standing: bool,
    /// How long the invitation works.
    pub(crate) within_ms: u64,
    pub(crate) at: Option<Vec<String>>,
}

/// `certs invite`. Standard output has the invitation alone, so that a script can capture it.
pub(crate) fn invite(store: &mut Store, out: &mut Output<'_>, asked: &Invite) -> CommandResult {
    let invitation = new_invitation(store, asked)?;
    // Certificates are backdated, so a validity of exactly Apple's limit already exceeds it.
    if invitation.is_member && asked.terms.valid_ms >= APPLE_VALID_DAYS_MAX * DAY_MS {
        say(format_args!(
            "warning: macOS and iOS refuse a server's certificate that lasts {APPLE_VALID_DAYS_MAX} days or more; \
             servers renew by themselves, so a shorter --valid does no harm"
        ));
    }
    let (text, name) = (invitation.text(), &asked.terms.name);
    if out.format == Format::Json {
        return out.json(json_invitation(&invitation, name, asked.nodes));
    }
    writeln!(out, "{}", text.expose())?;
    out.flush()?;
    if out.format == Format::Table && io::stdout().is_terminal() {
        let within = human_span(asked.within_ms / 1000);
        let uses =
            asked.nodes.map_or("once".to_owned(), |count| format!("for {}", counted(count.into(), "node")));
        let uses = if asked.is_standing { format!("again and again {uses} named '{name}'") } else { uses };
        let next = if invitation.is_member {
            let host =
                if invitation.managers.iter().all(|addr| is_loopback(addr)) { "" } else { " --host MACHINE" };
            format!("With it in ${INVITATION_VARIABLE}, start:\n\n    gtstore-storage --tls DIR{host}")
        } else {
            format!("{name} runs this, and pastes it:\n\n    gtstore certs join")
        };
        say(format_args!("\nThis invitation is a secret, and works {uses} within {within}. {next}"));
    }
    Ok(())
}

/// Has the manager record an invitation. Its secret is made here, and the manager learns only the hash.
pub(crate) fn new_invitation(store: &mut Store, asked: &Invite) -> Result<Invitation, Failure> {
    let authority = ask(store, CertsRequest::List)?.authority.ok_or_else(|| {
        Failure::error(
            "the manager cannot sign certificates: its --tls directory has no CA from 'gtstore certs init'",
        )
    })?;
    let mut chance = [0; 32];
    for half in chance.as_chunks_mut().0 {
        *half = random::id()?.to_le_bytes();
    }
    let managers = asked.at.clone().unwrap_or_else(|| managers(store));
    let mut invitation = Invitation::new(asked.terms.is_member, authority, managers, chance);
    invitation.is_shared = asked.nodes.is_some();
    let (digest, terms, within_ms) = (invitation.digest(), asked.terms.clone(), asked.within_ms);
    let request = match asked.nodes {
        Some(count) if asked.is_standing => CertsRequest::InviteStanding { digest, terms, within_ms, count },
        Some(count) => CertsRequest::InviteNodes { digest, terms, within_ms, count },
        None => CertsRequest::Invite { digest, terms, within_ms },
    };
    ask(store, request).map_err(|failure| {
        if asked.is_standing && failure.text.contains("the request cannot be read") {
            Failure::new(
                Exit::Conflict,
                "a standing invitation needs level 11: see 'gtstore help cluster upgrade'",
            )
        } else {
            failure
        }
    })?;
    Ok(invitation)
}

/// The addresses at which the receiver of an invitation looks for the manager: those of the manager group, if any, and
/// those that this command uses. If this command has only loopback addresses, which are useless elsewhere, the address
/// that the manager advertises comes first. The loopback addresses stay, since they may be mapped ports.
fn managers(store: &mut Store) -> Vec<String> {
    let mut addrs = store.options().addrs.clone();
    if let Some(group) = ask_group(store).ok().filter(|group| group.decree > 0) {
        addrs.retain(|addr| group.managers.iter().all(|manager| manager.addr != *addr));
        return group.managers.into_iter().map(|manager| manager.addr).chain(addrs).collect();
    }
    if addrs.iter().all(|addr| is_loopback(addr)) {
        match access::ask(store, &Target::Manager, &AccessRequest::Certs(CertsRequest::Reach)) {
            Ok(AccessReply::Reach(Reach::At(addr))) => addrs.insert(0, addr),
            Ok(AccessReply::Reach(Reach::Unnamed)) => say(format_args!(
                "warning: the invitation names the manager as {}, which works only on this machine. For another, \
                 invite with --at HOST, or start the manager with --host NAME",
                addrs.join(",")
            )),
            // An older manager does not know the request.
            Ok(_) | Err(_) => {}
        }
    }
    addrs
}

pub(crate) fn list(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let records = ask_records(store)?;
    let (names, managers) = ask_users(store, out.format == Format::Table);
    print(out, &records, &names, &managers)
}

/// Fetches the manager's list of certificates, invitations and revocations. As a side effect, the manager first adds to
/// that list the certificates of the other managers that it is connected to.
pub(crate) fn ask_records(store: &mut Store) -> Result<Vec<Record>, Failure> {
    ask(store, CertsRequest::List).map(records)
}

/// `certs renew`. A server has renewed once it is seen to use another certificate, not when the manager has signed one.
pub(crate) fn renew(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let mut old = in_use(store)?;
    let mut reply = ask(store, CertsRequest::Renew)?;
    let (mut fewest, mut progress) = (usize::MAX, Instant::now());
    loop {
        let new = in_use(store)?;
        old.retain(|holder, certificate| new.get(holder).is_none_or(|now| now == certificate));
        reply.issued.iter_mut().for_each(|issued| issued.must_renew |= old.contains_key(&issued.holder));
        let waiting = reply.issued.iter().filter(|issued| issued.must_renew).count();
        if waiting < fewest {
            (fewest, progress) = (waiting, Instant::now());
        }
        if waiting == 0 || progress.elapsed() > RENEW_PATIENCE {
            break;
        }
        interrupt::sleep(RENEW_POLL)?;
        reply = ask(store, CertsRequest::List)?;
    }
    let mut servers = records(reply);
    servers.retain(|record| record.is_member == Some(true) && matches!(record.state, "valid" | "renewing"));
    let late: Vec<&Record> = servers.iter().filter(|record| record.state == "renewing").collect();
    let (names, managers) = ask_users(store, out.format == Format::Table || !late.is_empty());
    print(out, &servers, &names, &managers)?;
    if late.is_empty() {
        return Ok(());
    }
    let late = joined(late.iter().map(|record| managers.describe(record, &servers, &names)), ", ");
    let text = format!(
        "not renewed yet: {late}. A server that is down renews when it is back; one that runs logs why it cannot. \
         Revoke the certificate of one that is gone for good"
    );
    Err(Failure::new(Exit::Unavailable, text))
}

/// The fingerprint of the certificate that each answering server uses, if the cluster's CA has issued it.
fn in_use(store: &mut Store) -> Result<BTreeMap<Holder, Fingerprint>, Failure> {
    Ok(answered(&access::security_statuses(store)?)
        .filter_map(|(_, security)| security.expiry?.renewable)
        .collect())
}

pub(crate) fn revoke(store: &mut Store, out: &mut Output<'_>, which: &str) -> CommandResult {
    let id = find(&ask_records(store)?, which)?;
    let (reply, version) = change(store, CertsRequest::Revoke(id))?;
    let mut revoked = records(reply);
    revoked.retain(|record| record.id == id);
    let done = match revoked.first().filter(|record| !record.name.is_empty()) {
        Some(record) => format!("revoked {} ({id})", record.name),
        None => format!("revoked {id}, of which the manager had no record"),
    };
    Changed::enforce(store, version)?.print(out, &done)
}

pub(crate) fn revoke_id(store: &mut Store, id: Holder) -> CommandResult {
    ask(store, CertsRequest::Revoke(id)).map(drop)
}

fn ask(store: &mut Store, request: CertsRequest) -> Result<CertsReply, Failure> {
    change(store, request).map(|(reply, _)| reply)
}

/// Sends a request to the manager. Returns the resulting records, and the version of the access list that has them.
fn change(store: &mut Store, request: CertsRequest) -> Result<(CertsReply, Version), Failure> {
    let reply = access::ask(store, &Target::Manager, &AccessRequest::Certs(request))?;
    let AccessReply::Certs { reply, version } = reply else { return Err(access::unexpected()) };
    Ok((reply, version))
}

/// Resolves an id, a certificate's path or a name to a holder. A name must match exactly one holder, since a revocation
/// cannot be undone.
fn find(records: &[Record], which: &str) -> Result<Holder, Failure> {
    if let Ok(id) = which.parse() {
        return Ok(id);
    }
    if which.contains('/') && Path::new(which).exists() {
        let file = if Path::new(which).is_dir() { locate(Path::new(which), CERT_FILE) } else { which.into() };
        if let Some(certificate) = certs::read_certificates(&file).map_err(Failure::error)?.first() {
            return Ok(certificate.id());
        }
    }
    let named = || records.iter().filter(|record| record.name == which);
    let mut live: Vec<&Record> =
        named().filter(|record| !matches!(record.state, "revoked" | "ended")).collect();
    // Prefer a certificate to an open invitation of the same name: after a theft, the certificate is what is meant.
    if live.iter().any(|record| record.state != "invited") {
        live.retain(|record| record.state != "invited");
    }
    match (live.as_slice(), named().next()) {
        (&[record], _) | ([], Some(record)) => Ok(record.id),
        ([], None) => {
            let text = format!(
                "no certificate has the name '{which}'; see 'gtstore certs list'. Or give a \
                 certificate's path, as ./cert.pem. A fingerprint will not do"
            );
            Err(Failure::new(Exit::NotFound, text))
        }
        (several, _) => {
            let ids = joined(several.iter().map(|record| record.id), ", ");
            let text = format!("several have the name '{which}'; revoke each by its id: {ids}");
            Err(Failure::new(Exit::Conflict, text))
        }
    }
}

fn records(reply: CertsReply) -> Vec<Record> {
    gtstore_admin::access::records(reply, clock::wall())
}

/// Which servers use which certificates. The managers are asked only if wanted, since a dead one costs a timeout.
fn ask_users(store: &mut Store, wants_managers: bool) -> (Names, Managers) {
    let names = ask_names(store, Target::Manager);
    let group = if wants_managers { ask_group(store).ok() } else { None };
    (names, group.map(|group| Managers::ask(store, &group)).unwrap_or_default())
}

fn print(out: &mut Output<'_>, records: &[Record], names: &Names, managers: &Managers) -> CommandResult {
    if out.format == Format::Json {
        return out.json(records.iter().map(|record| record.json(names)).collect::<Value>());
    }
    let row = |record: &Record| {
        let mut row = record.fields().map(|(_, text)| cell(text)).to_vec();
        if record.is_standing && out.format == Format::Table {
            "standing".clone_into(&mut row[2]);
        }
        if let Some(left) = record.uses_left.filter(|_| out.format == Format::Table) {
            row[2] += &format!(", {left} left");
        }
        row.extend((out.format == Format::Table).then(|| cell(managers.server_of(record, names))));
        row
    };
    let rows = records.iter().map(row).collect();
    out.rows(&["Name", "Kind", "State", "Expires", "Id", "Used by"], &[], rows)
}
