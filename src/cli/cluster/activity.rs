//! `clients`, `disconnect` and `follow`: who uses the cluster just now, and for what.

use super::servers;
use crate::ask::{ask_settings, ask_status, keyspace_name};
use crate::direct::Direct;
use crate::exit::{CommandResult, Exit, Failure, warn};
use crate::interrupt;
use crate::options::Format;
use crate::output::{Output, bytes_cell, plain};
use gtstore_client::Store;
use gtstore_net::{clock, random};
use gtstore_ports::report::activity::{self as merge, Answers};
use gtstore_ports::report::servers::{Endpoint, NoReply, nodes};
use gtstore_ports::report::survey::REPLY_TIMEOUT_MS;
use gtstore_protocol::text::{bytes_of_json, counted, escaped, utc};
use gtstore_protocol::wire::activity::{ActivityReply, Ask, KeyName};
use gtstore_protocol::wire::hello::LEVELS;
use gtstore_protocol::wire::operator::OperatorRequest;
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

const FOLLOW_EVERY: Duration = Duration::from_millis(250);

/// The servers that are asked.
struct Panel {
    direct: Direct,
    servers: Vec<Endpoint>,
    /// The addresses of those that have been reported as silent.
    silent: BTreeSet<String>,
    /// Why the managers are missing.
    missing: Option<Failure>,
}

impl Panel {
    fn new(store: &mut Store, with_managers: bool) -> Result<Self, Failure> {
        let status = ask_status(store)?;
        let (servers, missing) =
            if with_managers { servers::all(store, &status) } else { (nodes(&status).collect(), None) };
        Ok(Self {
            direct: Direct::new(status.cluster_id, LEVELS)?,
            servers,
            silent: BTreeSet::new(),
            missing,
        })
    }

    /// Fails if no server answers.
    fn ask(&mut self, ask: Ask) -> Result<Box<Answers>, Failure> {
        let replies =
            self.direct.ask(&self.servers, &OperatorRequest::Activity(Box::new(ask)), REPLY_TIMEOUT_MS)?;
        if replies.iter().all(Result::is_err) {
            return Err(match replies.first() {
                Some(Err(NoReply::Refused(why))) => Failure::error(why.clone()),
                Some(Err(why)) => Failure::new(Exit::Unavailable, format!("no server answers: {why}")),
                Some(Ok(_)) | None => Failure::new(Exit::Unavailable, "the cluster has no nodes"),
            });
        }
        let answers = self.servers.iter().zip(replies).map(|(at, reply)| {
            if let Err(why) = &reply
                && self.silent.insert(at.addr.clone())
            {
                warn(format_args!("{at} is left out: {why}"));
            }
            (at.server, reply.map(|ActivityReply::Told(told)| told).map_err(|why| why.to_string()))
        });
        Ok(answers.collect())
    }

    fn finish(self, out: &mut Output<'_>) -> CommandResult {
        out.flush()?;
        let silent = (!self.silent.is_empty())
            .then(|| Failure::new(Exit::Unavailable, "not all servers have answered"));
        self.missing.or(silent).map_or(Ok(()), Err)
    }
}

pub(crate) fn clients(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let mut panel = Panel::new(store, true)?;
    let (json, format) = (merge::clients(&panel.ask(Ask::Clients)?), out.format);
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
    panel.finish(out)
}

pub(crate) fn disconnect(store: &mut Store, out: &mut Output<'_>, ask: Ask) -> CommandResult {
    let mut panel = Panel::new(store, true)?;
    let json = merge::disconnected(&panel.ask(ask)?);
    let closed = json["closed"].as_u64().unwrap_or(0);
    out.report(
        &format!("OK, closed {}\n", counted(closed, "connection")),
        &[vec!["OK".to_owned(), closed.to_string()]],
        json,
    )?;
    panel.finish(out)
}

pub(crate) fn follow(store: &mut Store, out: &mut Output<'_>, prefix: &[u8], for_ms: u64) -> CommandResult {
    ask_settings(store)?;
    let ask = Ask::Follow {
        id: random::id()? as u64,
        prefix: KeyName::new(keyspace_name(store.options()), prefix),
    };
    let (mut panel, until, mut has_warned) =
        (Panel::new(store, false)?, clock::mono().after_ms(for_ms), false);
    loop {
        let json = merge::followed(&panel.ask(ask.clone())?);
        for row in rows(&json, "requests") {
            if out.format == Format::Json {
                out.json(row.clone())?;
                continue;
            }
            let mut line = vec![utc(row["at_ms"].as_u64().unwrap_or(0)), cell(&row["command"])];
            line.push(escaped(&bytes_of_json(row, "key").unwrap_or_default()));
            line.extend(
                ["took_us", "node", "protocol", "addr", "user", "error"].map(|name| cell(&row[name])),
            );
            out.text(&plain(&[line]))?;
        }
        out.flush()?;
        if json["partial"] == true && !std::mem::replace(&mut has_warned, true) {
            warn("there are too many requests to show all; name a longer prefix");
        }
        if clock::mono() >= until {
            return panel.finish(out);
        }
        interrupt::sleep(FOLLOW_EVERY)?;
    }
}

fn rows<'a>(json: &'a Map<String, Value>, name: &str) -> impl Iterator<Item = &'a Map<String, Value>> {
    json[name].as_array().into_iter().flatten().filter_map(Value::as_object)
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => escaped(text.as_bytes()),
        other => other.to_string(),
    }
}
