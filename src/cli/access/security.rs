//! `security status`, `close` and `open`.

use super::unready::Clients;
use super::{Changed, change, standing};
use crate::ask::ask_members;
use crate::ask::{ask_labels, with_names};
use crate::cluster::driver::Driver;
use crate::exit::{CommandResult, Failure};
use crate::options::Format;
use crate::output::{Output, cell, object};
use crate::terminal;
use gtstore_access::Mode;
use gtstore_access::admin::{AccessReply, AccessRequest, Change, Link, SecurityStatus, Standing};
use gtstore_access::lately::Unready;
use gtstore_admin::access::json_standing;
use gtstore_admin::directory::{Directory, NO_MANAGER, ask_each};
use gtstore_admin::survey::{self, REPLY_TIMEOUT_MS, Replies, answered};
use gtstore_client::Store;
use gtstore_protocol::limits::access::CLIENT_SEEN_LATELY_MS;
use gtstore_protocol::text::human_span;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::hello::Server;
use gtstore_server::console::say;
use serde_json::Value;
use std::io::Write;

const MANAGER: NodeId = NodeId(0);

/// One server's row in `security status`. A field is `None` if its value is unknown.
struct Row {
    server: NodeId,
    has_certificate: Option<bool>,
    is_confirmed: bool,
    security: Option<SecurityStatus>,
}

pub(crate) fn status(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let standing = standing(store)?;
    let mut driver = Driver::contact(store)?;
    let servers = driver.directory(store)?;
    let rows = rows(&standing, &ask_statuses(store, &mut driver, &servers)?);
    let clients = Clients::ask(store, &mut driver, &servers)?;
    if out.format == Format::Json {
        return out.json(json_standing(&standing, rows.iter().map(|row| row.json(&clients)).collect()));
    }
    if out.format == Format::Table {
        writeln!(out, "{}", summary(&standing))?;
    }
    let headings =
        ["Server", "Mode", "Certificate", "Users up to date", "Anonymous clients", "Plain clients"];
    let names = ask_labels(store, out.format);
    let cells = |row: &Row| row.cells().iter().map(|cell| names.label_text(cell)).collect();
    out.rows(&headings, &[], names.label_rows(rows.iter().map(cells).collect(), &[0]))?;
    if out.format == Format::Table && !clients.is_empty() {
        write!(out, "\nThese clients have read or written keys:\n{}", clients.lines())?;
    }
    Ok(())
}

pub(crate) fn close(
    store: &mut Store,
    out: &mut Output<'_>,
    allows_plain: bool,
    (is_forced, yes): (bool, bool),
) -> CommandResult {
    confirm_cut_off(store, allows_plain, is_forced || yes)?;
    let changed = make_secure(store, allows_plain, is_forced)?;
    changed.print(out, &format!("the cluster is secure (mode {})", Mode::Closed { allows_plain }))
}

/// Lists the clients that use keys and that a secure cluster would refuse, and asks whether to go on.
pub(super) fn confirm_cut_off(store: &mut Store, allows_plain: bool, yes: bool) -> CommandResult {
    if yes {
        return Ok(());
    }
    let mode = standing(store)?.mode;
    let is_cut_off = |client: &Unready| {
        client.is_anonymous && !mode.is_closed() || client.is_plain && mode.allows_plain() && !allows_plain
    };
    let mut driver = Driver::contact(store)?;
    let servers = driver.directory(store)?;
    let clients = Clients::active(store, &mut driver, &servers, is_cut_off)?;
    let question = format!(
        "These clients are reading or writing keys, and would be refused:\n{}\
         Make the cluster secure and cut them off?",
        clients.lines()
    );
    terminal::confirm(&question, clients.is_empty())
}

/// Requires a login from now on, and warns of each server that has lately served clients which it now refuses.
pub(super) fn make_secure(
    store: &mut Store,
    allows_plain: bool,
    is_forced: bool,
) -> Result<Changed, Failure> {
    let security_statuses = security_statuses(store)?;
    let changed = change(store, Change::Close { allows_plain, is_forced })?;
    let lately = human_span(CLIENT_SEEN_LATELY_MS / 1000);
    for (server, security) in answered(&security_statuses) {
        let lacking = match security {
            SecurityStatus { saw_anonymous: true, mode: Mode::Mixed, .. } => "a login",
            SecurityStatus { saw_plain: true, mode, .. } if mode.allows_plain() && !allows_plain => "TLS",
            SecurityStatus { .. } => continue,
        };
        let server = if server == MANAGER { "the manager".to_owned() } else { format!("node {server}") };
        let server = with_names(store, &server);
        say(format!(
            "warning: {server} served clients without {lacking} in the last {lately}; they are refused now"
        ));
    }
    Ok(changed)
}

pub(crate) fn open(store: &mut Store, out: &mut Output<'_>, yes: bool) -> CommandResult {
    terminal::confirm("Let anybody who reaches a port read, write and change the cluster?", yes)?;
    change(store, Change::Open)?.print(out, "the cluster is mixed: it lets anybody in")
}

/// Asks every server how it guards its ports. The managers share the entry of node 0.
pub(crate) fn security_statuses(store: &mut Store) -> Result<Replies<SecurityStatus>, Failure> {
    let mut driver = Driver::contact(store)?;
    let servers = driver.directory(store)?;
    ask_statuses(store, &mut driver, &servers)
}

fn ask_statuses(
    store: &mut Store,
    driver: &mut Driver,
    servers: &Directory,
) -> Result<Replies<SecurityStatus>, Failure> {
    let reports = ask_members(store, &driver.contact.status, survey::security).into_iter();
    let mut statuses: Replies<_> = reports.map(|(node, reply)| (node, reply.map(|it| it.security))).collect();
    let replies =
        driver.run(store, ask_each(servers.managers.clone(), &AccessRequest::Report, REPLY_TIMEOUT_MS))?;
    let of_managers = replies.into_iter().filter_map(|(_, reply)| {
        if let Ok(AccessReply::Report(report)) = reply { Some(report.security) } else { None }
    });
    // The acting manager is last, so the entry is its status, together with the clients that any manager has seen.
    let merged = of_managers.reduce(|earlier, later| SecurityStatus {
        saw_anonymous: earlier.saw_anonymous || later.saw_anonymous,
        saw_plain: earlier.saw_plain || later.saw_plain,
        ..later
    });
    statuses.insert(MANAGER, merged.ok_or_else(|| NO_MANAGER.to_owned()));
    Ok(statuses)
}

fn rows(standing: &Standing, security_statuses: &Replies<SecurityStatus>) -> Vec<Row> {
    let security = |server| security_statuses.get(&server).and_then(|reply| reply.as_ref().ok()).copied();
    let (has_tls, unconfirmed) = (standing.mode != Mode::Open, standing.unconfirmed(standing.version));
    let manager = Row {
        server: MANAGER,
        has_certificate: Some(has_tls),
        is_confirmed: has_tls,
        security: security(MANAGER),
    };
    let node = |&(server, link): &(NodeId, Link)| Row {
        server,
        has_certificate: (link != Link::Away).then_some(link != Link::Plain),
        is_confirmed: !unconfirmed.contains(&(server, link)),
        security: security(server),
    };
    std::iter::once(manager).chain(standing.nodes.iter().map(node)).collect()
}

fn summary(standing: &Standing) -> String {
    let meaning = match standing.mode {
        Mode::Open => "open: anybody who reaches a port gets in. See 'gtstore help security'",
        Mode::Mixed => "mixed: logins work, but anybody still gets in until 'gtstore security close'",
        Mode::Closed { allows_plain: true } => {
            "secure (mode closed): clients must log in, and may do so without TLS"
        }
        Mode::Closed { allows_plain: false } => "secure (mode closed): clients need TLS and a login",
    };
    match standing.audited.join(", ").as_str() {
        "" => format!("The cluster is {meaning}.\n"),
        names => format!("The cluster is {meaning}.\nReads and writes are audited in: {names}.\n"),
    }
}

impl Row {
    /// Whether the server has lately served clients without a login, and clients without TLS. A server without `--tls`
    /// does not keep track.
    fn clients(&self) -> (Option<bool>, Option<bool>) {
        let security = self.security.filter(|security| security.mode != Mode::Open);
        security.map(|security| (security.saw_anonymous, security.saw_plain)).unzip()
    }

    fn cells(&self) -> Vec<String> {
        let yes = |known: Option<bool>| cell(known.map(|is_so| if is_so { "yes" } else { "no" }));
        vec![
            if self.server == MANAGER { "manager".to_owned() } else { self.server.to_string() },
            cell(self.security.map(|security| security.mode.name())),
            yes(self.has_certificate),
            yes(Some(self.is_confirmed)),
            yes(self.clients().0),
            yes(self.clients().1),
        ]
    }

    fn json(&self, clients: &Clients) -> Value {
        let server = if self.server == MANAGER { Server::Manager } else { Server::Node(self.server) };
        Value::Object(object([
            ("node", self.server.0.into()),
            ("mode", self.security.map(|security| security.mode.name()).into()),
            ("certificate", self.has_certificate.into()),
            ("confirmed", self.is_confirmed.into()),
            ("anonymous_clients", self.clients().0.into()),
            ("plain_clients", self.clients().1.into()),
            ("clients", clients.json(server)),
        ]))
    }
}
