//! `report`: one JSON document that describes a cluster for a bug report.
//!
//! The report must never contain a secret, a key or a value. A part that cannot be collected holds its error instead,
//! because a report is most needed when the cluster is unwell.

use super::driver::Driver;
use super::{dump, health, hints, keyspace, status, transfers, upgrade};
use crate::direct::NoReply;
use crate::exit::{CommandResult, Failure, warn};
use crate::interrupt;
use crate::options::Format;
use crate::output::{Output, object};
use gtstore_admin::checkup::Checkup;
use gtstore_admin::directory::NO_MANAGER;
use gtstore_admin::rounds::Listing;
use gtstore_admin::servers::json_server;
use gtstore_admin::survey::{REPLY_TIMEOUT_MS, Survey};
use gtstore_client::Store;
use gtstore_net::clock;
use gtstore_protocol::text::{human_bytes, utc};
use gtstore_protocol::wire::operator::{Diagnostics, OperatorReply, OperatorRequest, Warning};
use serde_json::{Map, Value};
use std::fs::{self, File};
use std::io::{self, Write};

/// Writes the report to a new file, or for `-` to the output.
pub(crate) fn report(store: &mut Store, out: &mut Output<'_>, path: Option<String>) -> CommandResult {
    let time = utc(clock::wall().0);
    let text = format!("{:#}\n", Value::from(collect(store, &time)?));
    interrupt::check()?;
    let path = path.unwrap_or_else(|| format!("gtstore-report-{:.15}Z.json", time.replace(['-', ':'], "")));
    if path == "-" {
        return out.text(&text);
    }
    create(&path, &text).map_err(|error| Failure::error(format!("cannot create {path}: {error}")))?;
    let done = format!(
        "OK, wrote {path} ({})\nIt has no keys, values or secrets. It does name addresses, paths and keyspaces.\n",
        human_bytes(text.len() as u64)
    );
    out.report(&done, &[vec![path.clone()]], object([("file", path.into()), ("bytes", text.len().into())]))
}

fn create(path: &str, text: &str) -> io::Result<()> {
    File::create_new(path)?.write_all(text.as_bytes()).inspect_err(|_| drop(fs::remove_file(path)))
}

fn collect(store: &mut Store, time: &str) -> Result<Map<String, Value>, Failure> {
    let mut survey = health::ask(store, Listing::Always)?;
    survey.prepared.forget_keys();
    survey.forget_refused_keys();
    Ok(object([
        ("time", time.into()),
        ("version", env!("CARGO_PKG_VERSION").into()),
        ("health", Checkup::of(&survey).json().into()),
        ("status", json_of(|out| status::print(store, out, &survey, true))),
        ("upgrade", json_of(|out| upgrade::show(store, out, None))),
        ("servers", diagnostics(store, &survey)?),
        ("keyspaces", json_of(|out| keyspace::list(store, out))),
        ("transfers", json_of(|out| transfers::transfers(store, out))),
        ("hints", json_of(|out| hints::hints(store, out))),
        ("table", json_of(|out| dump::dump_table(store, out))),
    ]))
}

/// What a command prints with `-o json`, or else its error.
fn json_of(command: impl FnOnce(&mut Output<'_>) -> CommandResult) -> Value {
    let mut printed = Vec::new();
    let failure = command(&mut Output::new(Format::Json, &mut printed)).err();
    serde_json::from_slice(&printed).unwrap_or_else(|error| {
        object([("error", failure.map_or_else(|| error.to_string(), |failure| failure.text).into())]).into()
    })
}

fn diagnostics(store: &mut Store, survey: &Survey) -> Result<Value, Failure> {
    let mut driver = Driver::after(store, survey);
    let directory = driver.directory(store)?;
    if directory.managers.is_empty() {
        warn(format_args!("the report lacks the managers: {NO_MANAGER}"));
    }
    let all = directory.endpoints();
    let replies = driver.direct()?.ask(&all, &OperatorRequest::Diagnostics, REPLY_TIMEOUT_MS)?;
    let rows = all.iter().zip(replies).map(|(at, reply)| {
        let mut json = json_server(at);
        json.extend(reply.and_then(json_diagnostics).unwrap_or_else(|why| {
            warn(format_args!("the report lacks the settings and warnings of {at}: {why}"));
            object([("error", why.to_string().into())])
        }));
        json
    });
    Ok(rows.collect())
}

fn json_diagnostics(reply: OperatorReply) -> Result<Map<String, Value>, NoReply> {
    let OperatorReply::Diagnostics(Diagnostics { platform, settings, warnings }) = reply else {
        return Err(NoReply::unexpected());
    };
    let warning = |Warning { source, count, last }| {
        object([("source", source.into()), ("count", count.into()), ("last", utc(last.0).into())])
    };
    Ok(object([
        ("platform", platform.into()),
        ("settings", settings.lines().collect()),
        ("warnings", warnings.into_iter().map(warning).collect()),
    ]))
}
