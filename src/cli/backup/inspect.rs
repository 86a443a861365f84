//! `backup list` and `backup verify`, which need no cluster.

use super::Meter;
use super::runs::Runs;
use crate::exit::{CommandResult, Exit, Failure};
use crate::options::Format;
use crate::output::{Output, bytes_cell, cell, cells, object};
use gtstore_backup::{BASE_MISSING, Error, Head, SavedKeyspace, Tail};
use gtstore_protocol::text::{counted, utc};
use gtstore_server::console::say;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

pub(crate) fn list(out: &mut Output<'_>, source: &str) -> CommandResult {
    let (runs, format) = (Runs::open(source)?, out.format);
    let (mut rows, mut json, mut before, mut is_whole) = (Vec::new(), Vec::new(), None, true);
    for number in runs.numbers() {
        let (summary, bytes) = (runs.summary(number), runs.bytes(number).unwrap_or(0));
        let mut fields = object([("run", number.into()), ("bytes", bytes.into())]);
        let problem = match &summary {
            Ok((head, _)) if head.base.is_some() && head.base != before => {
                Some(format!("{} {BASE_MISSING}", runs.name_of(number)))
            }
            Ok(_) => None,
            Err(error) => Some(error.to_string()),
        };
        let summary = summary.ok();
        before = summary.as_ref().map(|(head, _)| head.id).filter(|_| problem.is_none());
        let head = summary.as_ref().map(|(head, _)| head);
        let time =
            head.map(|head| if format == Format::Table { utc(head.at.0) } else { head.at.0.to_string() });
        let has = match head.filter(|_| problem.is_none()) {
            Some(Head { base: None, .. }) => "all",
            Some(Head { base: Some(_), .. }) => "changes",
            None => "damaged",
        };
        let (keys, names) = (summary.as_ref().map(|(_, tail)| tail.keys()), head.map(contents));
        rows.push(cells(&[
            &number,
            &cell(time),
            &has,
            &cell(keys),
            &bytes_cell(format, bytes),
            &cell(names),
        ]));
        fields.extend(summary.iter().flat_map(|(head, tail)| json_run(head, tail)));
        problem.iter().for_each(|problem| say(format_args!("warning: {problem}")));
        is_whole &= problem.is_none();
        fields.insert("problem".to_owned(), problem.into());
        json.push(Value::from(fields));
    }
    match format {
        Format::Json => out.json(object([("runs", json.into())]))?,
        Format::Table | Format::Plain => {
            out.rows(&["Run", "As of (UTC)", "Has", "Keys", "Size", "Keyspaces"], &[0, 3, 4], rows)?;
        }
    }
    if is_whole { Ok(()) } else { Err(Failure::new(Exit::Error, "")) }
}

pub(crate) fn verify(out: &mut Output<'_>, source: &str, is_quiet: bool) -> CommandResult {
    let runs = Runs::open(source)?;
    // One pass over a chain checks all its runs. Only after a failure are the earlier ones tried by themselves.
    let mut verdicts: BTreeMap<u64, Result<(), String>> = BTreeMap::new();
    for number in runs.numbers().rev() {
        if verdicts.contains_key(&number) {
            continue;
        }
        let chain = runs.chain_of(number).unwrap_or_else(|_| vec![number]);
        match check(&runs, number, is_quiet) {
            Ok(_) => verdicts.extend(chain.into_iter().map(|number| (number, Ok(())))),
            Err(error) => {
                let is_before =
                    |&it: &u64| matches!(&error, Error::Damaged { run, .. } if *run != runs.name_of(it));
                let affected = chain.into_iter().skip_while(is_before).chain([number]);
                verdicts.extend(affected.map(|number| (number, Err(error.to_string()))));
            }
        }
    }
    report(out, &verdicts)
}

/// Reads a run's whole chain, and returns its head and tail.
pub(super) fn check(runs: &Runs, number: u64, is_quiet: bool) -> Result<(Head, Tail), Error> {
    let (head, tail) = runs.summary(number)?;
    let (mut meter, mut keys) = (Meter::new("checking", tail.keys(), is_quiet), 0);
    let tail = runs.chain(number)?.verify(|entry| {
        keys += u64::from(!entry.is_page());
        meter.count(|| (keys, keys))
    })?;
    Ok((head, tail))
}

fn report(out: &mut Output<'_>, verdicts: &BTreeMap<u64, Result<(), String>>) -> CommandResult {
    let failed = || verdicts.iter().filter_map(|(number, verdict)| Some((number, verdict.as_ref().err()?)));
    let (all, bad) = (verdicts.len() as u64, failed().count() as u64);
    let rows: Vec<_> = verdicts
        .iter()
        .map(|(number, verdict)| cells(&[number, verdict.as_ref().err().unwrap_or(&"OK".to_owned())]))
        .collect();
    let run = |(&number, verdict): (&u64, &Result<(), String>)| {
        Value::from(object([("run", number.into()), ("problem", verdict.clone().err().into())]))
    };
    let json = object([("whole", (bad == 0).into()), ("runs", verdicts.iter().map(run).collect())]);
    if bad == 0 {
        return out.report(&format!("OK, {} can be restored\n", counted(all, "run")), &rows, json);
    }
    out.report("", &rows, json)?;
    let lines: String = failed().map(|(number, why)| format!("\n  run {number}: {why}")).collect();
    Err(Failure::error(format!("{bad} of {} cannot be restored:{lines}", counted(all, "run"))))
}

/// The names of a run's keyspaces, and whether it has users.
fn contents(head: &Head) -> String {
    let names: Vec<&str> = head.keyspaces.iter().map(|keyspace| &keyspace.name[..]).collect();
    names.join(", ") + if head.logins.is_some() { " (and users)" } else { "" }
}

fn json_run(head: &Head, tail: &Tail) -> Map<String, Value> {
    let keyspace = |SavedKeyspace { id, name, .. }: &SavedKeyspace| {
        let (name, keys) = (name.clone().into(), tail.of(*id).keys.into());
        Value::from(object([("name", name), ("strong", id.is_strong().into()), ("keys", keys)]))
    };
    object([
        ("at_ms", head.at.0.into()),
        ("cluster", head.cluster.to_string().into()),
        ("full", head.base.is_none().into()),
        ("keys", tail.keys().into()),
        ("written", tail.written.into()),
        ("deleted", tail.deleted.into()),
        ("keyspaces", head.keyspaces.iter().map(keyspace).collect()),
        ("users", head.logins.is_some().into()),
        ("missed_nodes", tail.missed.iter().map(|node| node.0).collect()),
        ("prepared", head.prepared.iter().map(ToString::to_string).collect()),
    ])
}
