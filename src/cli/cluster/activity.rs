//! `clients`, `disconnect` and `follow`: who uses the cluster just now, and for what.

use super::driver::{Driver, no_manager};
use super::load::{client, duration, label, request};
use crate::ask::{ask_labels, ask_settings, ask_status, keyspace_name, with_names};
use crate::exit::{CommandResult, Exit, Failure, warn};
use crate::interrupt;
use crate::options::Format;
use crate::output::{Output, bytes_cell, plain};
use gtstore_admin::activity::{self, Answers};
use gtstore_admin::directory;
use gtstore_admin::names::Names;
use gtstore_admin::servers::NoReply;
use gtstore_admin::survey::REPLY_TIMEOUT_MS;
use gtstore_client::Store;
use gtstore_net::{clock, random};
use gtstore_protocol::ring::Level;
use gtstore_protocol::text::{bytes_of_json, counted, escaped, utc};
use gtstore_protocol::types::Health;
use gtstore_protocol::wire::activity::{Ask, KeyName};
use gtstore_protocol::wire::hello::Server;
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

const FOLLOW_EVERY: Duration = Duration::from_millis(250);

/// Puts questions about activity to the servers, and remembers which servers were left out.
pub(super) struct Poller {
    driver: Driver,
    /// The addresses of the servers that a warning has named as silent.
    silent: BTreeSet<String>,
    lacks_managers: bool,
}

impl Poller {
    pub(super) fn new(store: &mut Store) -> Result<Self, Failure> {
        Ok(Self { driver: Driver::contact(store)?, silent: BTreeSet::new(), lacks_managers: false })
    }

    /// Puts a question to the servers, and warns once of each that is silent. Fails if no server answers.
    pub(super) fn ask(&mut self, store: &mut Store, ask: Ask) -> Result<Box<Answers>, Failure> {
        let gathered = self.driver.run(store, activity::gather(&self.driver.contact, ask, None))?;
        if gathered.replies.iter().all(|(_, reply)| reply.is_err()) {
            return Err(match gathered.replies.first().map(|(_, reply)| reply) {
                Some(Err(NoReply::Refused(why))) => Failure::error(why.clone()),
                Some(Err(why)) => Failure::new(Exit::Unavailable, format!("no server answers: {why}")),
                Some(Ok(_)) | None => Failure::new(Exit::Unavailable, "the cluster has no nodes"),
            });
        }
        for (at, reply) in &gathered.replies {
            if let Err(why) = reply
                && self.silent.insert(at.addr.clone())
            {
                warn(with_names(store, &format!("{at} is left out: {why}")));
            }
        }
        self.lacks_managers |= gathered.lacks_managers;
        Ok(gathered.answers())
    }

    /// Checks that the servers know the questions of level 12, which `feature` needs.
    pub(super) fn permit(&self, feature: &str) -> Result<(), String> {
        self.driver.contact.table.as_ref().map_or(Ok(()), |table| table.level.permit(Level::TWELVE, feature))
    }

    /// Leaves out the nodes that have not answered from now on, so that no further question waits for them.
    pub(super) fn skip_silent(&mut self, answers: &Answers) {
        let is_silent =
            |node| answers.iter().any(|(server, told)| *server == Server::Node(node) && told.is_err());
        self.driver
            .contact
            .status
            .nodes
            .iter_mut()
            .filter(|row| is_silent(row.node))
            .for_each(|row| row.health = Health::Down);
    }

    /// Fetches the status again while a node is down, so that the node is asked once it is back.
    fn refresh(&mut self, store: &mut Store) {
        let status = &mut self.driver.contact.status;
        if directory::nodes(status).iter().any(|node| node.is_down)
            && let Ok(newer) = store.within_ms(REPLY_TIMEOUT_MS, ask_status)
        {
            *status = newer;
        }
    }

    pub(super) fn finish(self, out: &mut Output<'_>) -> CommandResult {
        out.flush()?;
        let silent = (!self.silent.is_empty())
            .then(|| Failure::new(Exit::Unavailable, "not all servers have answered"));
        self.lacks_managers.then(no_manager).or(silent).map_or(Ok(()), Err)
    }
}

pub(crate) fn clients(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let mut poller = Poller::new(store)?;
    let (json, format) = (activity::clients(&poller.ask(store, Ask::Clients)?), out.format);
    if format == Format::Json {
        out.json(json)?;
    } else {
        let lines = rows(&json, "clients").map(|row| {
            let sizes = ["received_bytes", "sent_bytes"]
                .map(|name| bytes_cell(format, row[name].as_u64().unwrap_or(0)));
            ["addr", "user", "protocol", "connections"]
                .map(|name| cell(&row[name]))
                .into_iter()
                .chain(sizes)
                .collect()
        });
        out.rows(
            &["Address", "User", "Protocol", "Connections", "Received", "Sent"],
            &[3, 4, 5],
            lines.collect(),
        )?;
    }
    poller.finish(out)
}

pub(crate) fn disconnect(store: &mut Store, out: &mut Output<'_>, ask: Ask) -> CommandResult {
    let mut poller = Poller::new(store)?;
    let json = activity::disconnected(&poller.ask(store, ask)?);
    let closed = json["closed"].as_u64().unwrap_or(0);
    out.report(
        &format!("OK, closed {}\n", counted(closed, "connection")),
        &[vec!["OK".to_owned(), closed.to_string()]],
        json,
    )?;
    poller.finish(out)
}

pub(crate) fn follow(store: &mut Store, out: &mut Output<'_>, prefix: &[u8], for_ms: u64) -> CommandResult {
    ask_settings(store)?;
    let ask = Ask::Follow {
        id: random::id()? as u64,
        prefix: KeyName::new(keyspace_name(store.options()), prefix),
    };
    let names = store.within_ms(REPLY_TIMEOUT_MS, |store| ask_labels(store, out.format));
    let (mut poller, until, mut has_warned) = (Poller::new(store)?, clock::mono().after_ms(for_ms), false);
    let headings = ["Time (UTC)", "Took", "Node", "Protocol", "Client", "Request"].map(str::to_owned);
    let mut header = (out.format == Format::Table).then(|| aligned(headings));
    loop {
        let json = activity::followed(&poller.ask(store, ask.clone())?);
        header.take().map_or(Ok(()), |header| out.text(&header))?;
        for row in rows(&json, "requests") {
            match out.format {
                Format::Json => out.json(row.clone())?,
                Format::Plain => out.text(&plain(&[followed_fields(row)]))?,
                Format::Table => out.text(&followed_line(row, &names))?,
            }
        }
        out.flush()?;
        if json["partial"] == true && !std::mem::replace(&mut has_warned, true) {
            warn("there are too many requests to show all, so some are left out");
        }
        if clock::mono() >= until {
            return poller.finish(out);
        }
        interrupt::sleep(FOLLOW_EVERY)?;
        poller.refresh(store);
    }
}

fn followed_fields(row: &Map<String, Value>) -> Vec<String> {
    let mut fields = vec![utc(row["at_ms"].as_u64().unwrap_or(0)), cell(&row["command"])];
    fields.push(escaped(&bytes_of_json(row, "key").unwrap_or_default()));
    fields.extend(["took_us", "node", "protocol", "addr", "user", "error"].map(|name| cell(&row[name])));
    fields
}

fn followed_line(row: &Map<String, Value>, names: &Names) -> String {
    let [at_ms, took_us] = ["at_ms", "took_us"].map(|name| row[name].as_u64().unwrap_or(0));
    let node = label(names, &row["node"]);
    aligned([utc(at_ms), duration(took_us), node, cell(&row["protocol"]), client(row), request(row)])
}

/// A line of `follow`. The widths are fixed, because each line is printed before the next is known.
fn aligned([time, took, node, protocol, client, request]: [String; 6]) -> String {
    let time_width = utc(0).len();
    format!("{time:<time_width$}  {took:>7}  {node:<6}  {protocol:<8}  {client:<21}  {request}\n")
}

pub(super) fn rows<'a>(
    json: &'a Map<String, Value>,
    name: &str,
) -> impl Iterator<Item = &'a Map<String, Value>> {
    json[name].as_array().into_iter().flatten().filter_map(Value::as_object)
}

pub(super) fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => escaped(text.as_bytes()),
        other => other.to_string(),
    }
}
