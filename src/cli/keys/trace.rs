//! `trace get|put`: runs one request, and shows its steps node by node.

use super::{Put, stood_behind, version_clause};
use crate::ask::{ask_labels, labelled};
use crate::exit::{CommandResult, Exit, Failure};
use crate::options::Format;
use crate::output::{Output, cell, joined, json_provenance, object};
use gtstore_admin::json::{json_steps, role};
use gtstore_admin::survey::REPLY_TIMEOUT_MS;
use gtstore_client::store::{entry, written};
use gtstore_client::{Answer, Call, Context, Error, Item, Provenance, Store};
use gtstore_protocol::limits::{REQUEST_TTL_MS, REQUEST_TTL_MS_MAX};
use gtstore_protocol::text::quoted;
use gtstore_protocol::wire::client::TraceStep;
use std::io::Write;
use std::time::{Duration, Instant};

/// Connecting to the cluster may take at most the request's timeout divided by this.
const MEET_SHARE: u32 = 4;

pub(crate) fn get(store: &mut Store, out: &mut Output<'_>, key: &[u8]) -> CommandResult {
    let what = format!("get {}", quoted(key));
    let call = Call::Get { item: traced(store, key, store.options().r) };
    let (entry, took) = timed(store, out, &what, call, entry)?;
    let said = match &entry.values[..] {
        [] => "not found".to_owned(),
        [one] => format!("value {}", quoted(&one.value)),
        many => {
            let all = joined(many.iter().map(|version| quoted(&version.value)), " | ");
            format!("{} concurrent values: {all}", many.len())
        }
    };
    print(store, out, &what, &said, (&entry.by, &entry.context), took)?;
    match out.format {
        _ if !entry.values.is_empty() => Ok(()),
        Format::Json => Err(Failure::new(Exit::NotFound, "")),
        Format::Table | Format::Plain => {
            Err(Failure::new(Exit::NotFound, format!("{} not found", quoted(key))))
        }
    }
}

pub(crate) fn put(store: &mut Store, out: &mut Output<'_>, key: &[u8], put: Put) -> CommandResult {
    let what = format!("put {}", quoted(key));
    let call = put.call(traced(store, key, store.options().w));
    let (written, took) = timed(store, out, &what, call, written)?;
    print(store, out, &what, "stored", (&written.by, &written.context), took)
}

fn traced(store: &Store, key: &[u8], quorum: u8) -> Item {
    Item { trace: true, ..store.item(key, quorum) }
}

/// Connects first, so that the trace does not include finding the cluster. Returns the milliseconds of the
/// timeout that remain for the traced request.
fn meet(store: &mut Store) -> u32 {
    let whole_ms = match store.options().timeout_ms {
        0 => REQUEST_TTL_MS,
        ms => ms.min(REQUEST_TTL_MS_MAX),
    };
    let started = Instant::now();
    let item = store.item("trace", 1);
    // The traced request reports any failure in more detail.
    let _ = store.within_ms(whole_ms / MEET_SHARE, |store| store.call(Call::Get { item }));
    let took_ms = u32::try_from(started.elapsed().as_millis()).unwrap_or(u32::MAX);
    whole_ms.saturating_sub(took_ms)
}

fn print(
    store: &mut Store,
    out: &mut Output<'_>,
    what: &str,
    said: &str,
    (by, context): (&Provenance, &Context),
    took: Duration,
) -> CommandResult {
    if out.format == Format::Json {
        let mut line = json_steps(what, said, &by.trace, took);
        json_provenance(&mut line, by, context);
        return out.json(line);
    }
    let head = format!(
        "{what}: {said}{} ({})",
        version_clause(context),
        labelled(store, out.format, &stood_behind(by))
    );
    print_steps(store, out, &head, &by.trace, took)
}

/// Makes a call and times it. If it fails, prints its known steps, which help to find the cause. There are none if no
/// server replied.
fn timed<T>(
    store: &mut Store,
    out: &mut Output<'_>,
    what: &str,
    call: Call,
    read: fn(Answer) -> Result<T, Error>,
) -> Result<(T, Duration), Failure> {
    let left_ms = meet(store);
    let started = Instant::now();
    let outcome = store.within_ms(left_ms, |store| store.call(call)).and_then(read);
    let took = started.elapsed();
    let error = match outcome {
        Ok(answer) => return Ok((answer, took)),
        Err(error) => error,
    };
    if !error.trace.is_empty() {
        if out.format == Format::Json {
            let mut line = json_steps(what, &error.to_string(), &error.trace, took);
            line.append(&mut object([
                ("answered", error.answered.into()),
                ("needed", error.needed.into()),
                ("replicas", error.slots.into()),
            ]));
            out.json(line)?;
        } else {
            print_steps(store, out, &format!("{what}: {}", error.kind), &error.trace, took)?;
        }
        // Flush, so that the result precedes any message on standard error.
        out.flush()?;
    }
    Err(Failure::of(&format!("trace {what}"), &error))
}

fn print_steps(
    store: &mut Store,
    out: &mut Output<'_>,
    head: &str,
    steps: &[TraceStep],
    took: Duration,
) -> CommandResult {
    if out.format == Format::Table {
        writeln!(out, "{head}\n{:.2} ms from here and back\n", took.as_secs_f64() * 1e3)?;
    }
    let is_strong = steps.iter().flat_map(|step| &step.dots).any(|dot| dot.actor == Default::default());
    let versions = if is_strong { "Version" } else { "Versions" };
    let headings = ["Role", "Node", "Asked at ms", "Answered at ms", "Took ms", versions];
    let names = store.within_ms(REPLY_TIMEOUT_MS, |store| ask_labels(store, out.format));
    out.rows(&headings, &[2, 3, 4], names.label_rows(steps.iter().map(row).collect(), &[1]))
}

fn ms(us: u32) -> String {
    format!("{:.2}", f64::from(us) / 1e3)
}

fn row(step: &TraceStep) -> Vec<String> {
    let (answered, took) = match step.answered_us {
        Some(at) => (ms(at), ms(at.saturating_sub(step.asked_us))),
        None => ("none yet".to_owned(), "-".to_owned()),
    };
    let dots = cell((!step.dots.is_empty()).then(|| joined(&step.dots, " ")));
    vec![role(step).to_owned(), step.node.to_string(), ms(step.asked_us), answered, took, dots]
}
