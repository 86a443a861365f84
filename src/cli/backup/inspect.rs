//! `backup list` and `backup verify`, which need no cluster.

use super::runs::Runs;
use super::{Meter, gaps_of, partial_keyspaces, short_id};
use crate::exit::{CommandResult, Exit, Failure};
use crate::options::Format;
use crate::output::{Output, bytes_cell, cell, cells, joined, object};
use gtstore_backup::{BASE_MISSING, Error, Head, SavedKeyspace, Tail};
use gtstore_protocol::text::{counted, utc};
use gtstore_server::console::say;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// One backup file as `backup list` shows it.
struct Row {
    number: u64,
    bytes: u64,
    summary: Option<(Head, Tail)>,
    /// Why the backup cannot be restored; `None` if it can.
    problem: Option<String>,
}

pub(crate) fn list(out: &mut Output<'_>, source: &str) -> CommandResult {
    let (runs, format) = (Runs::open(source)?, out.format);
    let mut rows: Vec<Row> = Vec::new();
    for number in runs.numbers() {
        rows.push(Row::read(&runs, number, rows.last()));
    }
    rows.iter()
        .filter_map(|row| row.problem.as_ref())
        .for_each(|problem| say(format_args!("warning: {problem}")));
    match format {
        Format::Json => out.json(object([("runs", rows.iter().map(Row::json).collect())]))?,
        Format::Table | Format::Plain => {
            let headings = ["Run", "As of (UTC)", "Has", "Keys", "Size", "Keyspaces", "Cluster"];
            out.rows(&headings, &[0, 3, 4], rows.iter().map(|row| row.cells(format)).collect())?;
        }
    }
    if rows.iter().all(|row| row.problem.is_none()) { Ok(()) } else { Err(Failure::new(Exit::Error, "")) }
}

impl Row {
    fn read(runs: &Runs, number: u64, before: Option<&Self>) -> Self {
        let usable = before.filter(|row| row.problem.is_none()).and_then(|row| row.summary.as_ref());
        let summary = runs.summary(number);
        let problem = match &summary {
            Ok((head, _)) if head.base.is_some() && head.base != usable.map(|(base, _)| base.id) => {
                Some(format!("{} {BASE_MISSING}", runs.name_of(number)))
            }
            Ok(_) => None,
            Err(error) => Some(error.to_string()),
        };
        Self { number, bytes: runs.bytes(number).unwrap_or(0), summary: summary.ok(), problem }
    }

    fn cells(&self, format: Format) -> Vec<String> {
        let summary = self.summary.as_ref();
        let time = |head: &Head| if format == Format::Table { utc(head.at.0) } else { head.at.0.to_string() };
        let has = match summary.filter(|_| self.problem.is_none()) {
            Some((_, Tail { gaps: Some(_), .. })) => "partial",
            Some((Head { base: None, .. }, _)) => "all",
            Some((Head { base: Some(_), .. }, _)) => "changes",
            None => "damaged",
        };
        let mut row = cells(&[
            &self.number,
            &cell(summary.map(|(head, _)| time(head))),
            &has,
            &cell(summary.map(|(_, tail)| tail.keys())),
            &bytes_cell(format, self.bytes),
            &cell(summary.map(|(head, tail)| contents(head, tail))),
        ]);
        // The columns of `-o plain` are fixed.
        row.extend((format == Format::Table).then(|| cell(summary.map(|(head, _)| short_id(head.cluster)))));
        row
    }

    fn json(&self) -> Value {
        let mut fields = object([("run", self.number.into()), ("bytes", self.bytes.into())]);
        fields.extend(self.summary.iter().flat_map(|(head, tail)| json_run(head, tail)));
        fields.insert("problem".to_owned(), self.problem.clone().into());
        fields.into()
    }
}

pub(crate) fn verify(out: &mut Output<'_>, source: &str, is_quiet: bool) -> CommandResult {
    let runs = Runs::open(source)?;
    // Reading an incremental backup also checks all that it builds on. Those are checked separately only after a
    // failure.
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
    let gaps =
        |&number: &u64| Some((number, runs.summary(number).ok().and_then(|it| gaps_of(&it.0, &it.1))?));
    report(out, &verdicts, &verdicts.keys().filter_map(gaps).collect())
}

/// Verifies a backup and all that it builds on, and returns its header and trailer.
pub(super) fn check(runs: &Runs, number: u64, is_quiet: bool) -> Result<(Head, Tail), Error> {
    let (head, tail) = runs.summary(number)?;
    let (mut meter, mut keys) = (Meter::new("checking", tail.keys(), is_quiet), 0);
    let tail = runs.chain(number)?.verify(|entry| {
        keys += u64::from(!entry.is_page());
        meter.count(|| (keys, keys))
    })?;
    Ok((head, tail))
}

/// Prints the result of `verify`. `gaps` says what each partial backup lacks. A partial backup fails the command only
/// if it is the latest one.
fn report(
    out: &mut Output<'_>,
    verdicts: &BTreeMap<u64, Result<(), String>>,
    gaps: &BTreeMap<u64, String>,
) -> CommandResult {
    let failed = || verdicts.iter().filter_map(|(number, verdict)| Some((number, verdict.as_ref().err()?)));
    let (all, bad) = (counted(verdicts.len() as u64, "run"), failed().count());
    let partial = |number: &u64| gaps.get(number).map(|gaps| format!("partial: {gaps}"));
    let row = |(number, verdict): (&u64, &Result<(), String>)| {
        cells(&[number, &verdict.clone().err().or_else(|| partial(number)).unwrap_or("OK".to_owned())])
    };
    let run = |(number, verdict): (&u64, &Result<(), String>)| {
        let (problem, lacks) = (verdict.clone().err().into(), gaps.get(number).cloned().into());
        Value::from(object([("run", (*number).into()), ("problem", problem), ("lacks", lacks)]))
    };
    let is_latest_partial = verdicts.keys().next_back().is_some_and(|latest| gaps.contains_key(latest));
    let is_whole = bad == 0 && !is_latest_partial;
    let json = object([("whole", is_whole.into()), ("runs", verdicts.iter().map(run).collect())]);
    let rows: Vec<_> = verdicts.iter().map(row).collect();
    let partials: String =
        gaps.iter().map(|(number, gaps)| format!("\n  run {number} is partial: {gaps}")).collect();
    if is_whole {
        return out.report(&format!("OK, {all} can be restored{partials}\n"), &rows, json);
    }
    out.report("", &rows, json)?;
    if bad == 0 {
        return Err(Failure::new(
            Exit::Partial,
            format!("no run is damaged, but the latest is partial:{partials}"),
        ));
    }
    let lines: String = failed().map(|(number, why)| format!("\n  run {number}: {why}")).collect();
    Err(Failure::error(format!("{bad} of {all} cannot be restored:{lines}{partials}")))
}

/// The names of a backup's keyspaces, and whether it has users.
fn contents(head: &Head, tail: &Tail) -> String {
    let name =
        |saved: &SavedKeyspace| saved.name.clone() + if tail.lacks(saved.id) { " (partial)" } else { "" };
    let users = match head.logins {
        Some(_) => " (and users)",
        None if tail.lacks_users() => " (users are missing)",
        None => "",
    };
    joined(head.keyspaces.iter().map(name), ", ") + users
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
        ("complete", tail.gaps.is_none().into()),
        ("partial_keyspaces", partial_keyspaces(head, tail).into()),
        ("users", head.logins.is_some().into()),
        ("missed_nodes", tail.missed.iter().map(|node| node.0).collect()),
        ("prepared", head.prepared.iter().map(ToString::to_string).collect()),
    ])
}
