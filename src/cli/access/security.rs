//! `security status`, `close` and `open`.

use super::unready::Clients;
use super::{change, standing};
use crate::ask::{ask_members, ask_one, ask_status};
use crate::exit::{CommandResult, Failure};
use crate::options::Format;
use crate::output::{Output, cell, object};
use crate::terminal;
use gtstore_client::{Store, Target};
use gtstore_cluster::access::Mode;
use gtstore_cluster::access::admin::{Change, Link, Posture, Standing};
use gtstore_cluster::access::lately::Unready;
use gtstore_ports::report::access::json_standing;
use gtstore_ports::report::survey::{self, Replies, answered};
use gtstore_protocol::limits::access::CLIENT_SEEN_LATELY_MS;
use gtstore_protocol::text::human_span;
use gtstore_protocol::types::NodeId;
use gtstore_server::console::say;
use serde_json::Value;
use std::io::Write;

const MANAGER: NodeId = NodeId(0);

/// One server's row in `security status`. `None` is unknown.
struct Row {
    server: NodeId,
    has_certificate: Option<bool>,
    is_confirmed: bool,
    posture: Option<Posture>,
}

pub(crate) fn status(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let standing = standing(store)?;
    let rows = rows(&standing, &postures(store)?);
    let clients = Clients::ask(store)?;
    if out.format == Format::Json {
        return out.json(json_standing(&standing, rows.iter().map(|row| row.json(&clients)).collect()));
    }
    if out.format == Format::Table {
        writeln!(out, "{}", summary(&standing))?;
    }
    let headings =
        ["Server", "Mode", "Certificate", "Users up to date", "Anonymous clients", "Plain clients"];
    out.rows(&headings, &[], rows.iter().map(Row::cells).collect())?;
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
    let mode = standing(store)?.mode;
    let is_cut_off = |client: &Unready| {
        client.is_anonymous && !mode.is_closed() || client.is_plain && mode.allows_plain() && !allows_plain
    };
    if !is_forced && !yes {
        let clients = Clients::at_work(store, is_cut_off)?;
        let question = format!(
            "These clients are reading or writing keys, and would be refused:\n{}\
             Make the cluster secure and cut them off?",
            clients.lines()
        );
        terminal::confirm(&question, clients.is_empty())?;
    }
    let postures = postures(store)?;
    let changed = change(store, Change::Close { allows_plain, is_forced })?;
    let lately = human_span(CLIENT_SEEN_LATELY_MS / 1000);
    for (server, posture) in answered(&postures) {
        let lacking = match posture {
            Posture { saw_anonymous: true, mode: Mode::Mixed, .. } => "a login",
            Posture { saw_plain: true, mode, .. } if mode.allows_plain() && !allows_plain => "TLS",
            Posture { .. } => continue,
        };
        let server = if server == MANAGER { "the manager".to_owned() } else { format!("node {server}") };
        say(format!(
            "warning: {server} served clients without {lacking} in the last {lately}; they are refused now"
        ));
    }
    changed.print(out, &format!("the cluster is secure (mode {})", Mode::Closed { allows_plain }))
}

pub(crate) fn open(store: &mut Store, out: &mut Output<'_>, yes: bool) -> CommandResult {
    terminal::confirm("Let anybody who reaches a port read, write and change the cluster?", yes)?;
    change(store, Change::Open)?.print(out, "the cluster is mixed: it lets anybody in")
}

/// Asks the manager and every node how it guards its ports.
pub(crate) fn postures(store: &mut Store) -> Result<Replies<Posture>, Failure> {
    let status = ask_status(store)?;
    let mut postures = ask_members(store, &status, survey::posture);
    postures.insert(MANAGER, ask_one(store, Target::Manager, &survey::posture()));
    Ok(postures.into_iter().map(|(server, reply)| (server, reply.map(|report| report.posture))).collect())
}

fn rows(standing: &Standing, postures: &Replies<Posture>) -> Vec<Row> {
    let posture = |server| postures.get(&server).and_then(|reply| reply.as_ref().ok()).copied();
    let (has_tls, unconfirmed) = (standing.mode != Mode::Open, standing.unconfirmed(standing.version));
    let manager = Row {
        server: MANAGER,
        has_certificate: Some(has_tls),
        is_confirmed: has_tls,
        posture: posture(MANAGER),
    };
    let node = |&(server, link): &(NodeId, Link)| Row {
        server,
        has_certificate: (link != Link::Away).then_some(link != Link::Plain),
        is_confirmed: !unconfirmed.contains(&(server, link)),
        posture: posture(server),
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
    /// Whether it has served anonymous and plain clients lately. A server without `--tls` does not keep track.
    fn clients(&self) -> (Option<bool>, Option<bool>) {
        let posture = self.posture.filter(|posture| posture.mode != Mode::Open);
        posture.map(|posture| (posture.saw_anonymous, posture.saw_plain)).unzip()
    }

    fn cells(&self) -> Vec<String> {
        let yes = |known: Option<bool>| cell(known.map(|is_so| if is_so { "yes" } else { "no" }));
        vec![
            if self.server == MANAGER { "manager".to_owned() } else { self.server.to_string() },
            cell(self.posture.map(|posture| posture.mode.name())),
            yes(self.has_certificate),
            yes(Some(self.is_confirmed)),
            yes(self.clients().0),
            yes(self.clients().1),
        ]
    }

    fn json(&self, clients: &Clients) -> Value {
        Value::Object(object([
            ("node", self.server.0.into()),
            ("mode", self.posture.map(|posture| posture.mode.name()).into()),
            ("certificate", self.has_certificate.into()),
            ("confirmed", self.is_confirmed.into()),
            ("anonymous_clients", self.clients().0.into()),
            ("plain_clients", self.clients().1.into()),
            ("clients", clients.json(self.server)),
        ]))
    }
}
