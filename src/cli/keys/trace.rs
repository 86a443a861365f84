//! `trace get|put`: the protocol at work, node by node.

use super::{stood_behind, traced_get, traced_put, version_clause};
use crate::ask::ask_labels;
use crate::exit::{CommandResult, Exit, Failure};
use crate::options::{Format, Globals};
use crate::output::{json_provenance, object, print_json, print_rows};
use gtstore_client::{Call, Context, Error, Provenance, Store};
use gtstore_ports::report::json::{json_steps, role};
use gtstore_ports::report::survey::REPLY_TIMEOUT_MS;
use gtstore_protocol::limits::{REQUEST_TTL_MS, REQUEST_TTL_MS_MAX};
use gtstore_protocol::text::quoted;
use gtstore_protocol::wire::client::TraceStep;
use std::io::Write;
use std::time::{Duration, Instant};

/// Connecting may use the timeout divided by this.
const MEET_SHARE: u32 = 4;

/// `trace get KEY`.
pub(crate) fn get(store: &mut Store, globals: &Globals, out: &mut dyn Write, key: &[u8]) -> CommandResult {
    let left_ms = meet(store);
    let started = Instant::now();
    let outcome = store.within_ms(left_ms, |store| traced_get(store, key));
    let took = started.elapsed();
    let what = format!("get {}", quoted(key));
    let entry = match outcome {
        Ok(entry) => entry,
        Err(error) => return Err(failed(store, out, globals.format, &what, &error, took)?),
    };
    let said = match &entry.values[..] {
        [] => "not found".to_owned(),
        [one] => format!("value {}", quoted(&one.value)),
        many => {
            let all: Vec<String> = many.iter().map(|version| quoted(&version.value)).collect();
            format!("{} concurrent values: {}", many.len(), all.join(" | "))
        }
    };
    print(store, out, globals.format, &what, &said, (&entry.by, &entry.context), took)?;
    if entry.values.is_empty() {
        let text = match globals.format {
            Format::Json => String::new(),
            Format::Table | Format::Plain => format!("{} not found", quoted(key)),
        };
        return Err(Failure::new(Exit::NotFound, text));
    }
    Ok(())
}

/// `trace put KEY VALUE`.
pub(crate) fn put(
    store: &mut Store,
    globals: &Globals,
    out: &mut dyn Write,
    key: &[u8],
    value: &str,
) -> CommandResult {
    let left_ms = meet(store);
    let started = Instant::now();
    let outcome = store.within_ms(left_ms, |store| traced_put(store, globals, key, value));
    let took = started.elapsed();
    let what = format!("put {}", quoted(key));
    let written = match outcome {
        Ok(written) => written,
        Err(error) => return Err(failed(store, out, globals.format, &what, &error, took)?),
    };
    print(store, out, globals.format, &what, "stored", (&written.by, &written.context), took)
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
    out: &mut dyn Write,
    format: Format,
    what: &str,
    said: &str,
    (by, context): (&Provenance, &Context),
    took: Duration,
) -> CommandResult {
    if format == Format::Json {
        let mut line = json_steps(what, said, &by.trace, took);
        json_provenance(&mut line, by, context);
        return Ok(print_json(out, line)?);
    }
    print_steps(
        store,
        out,
        format,
        &format!("{what}: {said}{} ({})", version_clause(context), stood_behind(by)),
        &by.trace,
        took,
    )
}

/// Prints the known steps of a failed request, which help to find the cause. There are none if no server replied.
fn failed(
    store: &mut Store,
    out: &mut dyn Write,
    format: Format,
    what: &str,
    error: &Error,
    took: Duration,
) -> Result<Failure, Failure> {
    if !error.trace.is_empty() {
        match format {
            Format::Json => {
                let mut line = json_steps(what, &error.to_string(), &error.trace, took);
                line.append(&mut object([
                    ("answered", error.answered.into()),
                    ("needed", error.needed.into()),
                    ("replicas", error.slots.into()),
                ]));
                print_json(out, line)?;
            }
            Format::Table | Format::Plain => {
                print_steps(store, out, format, &format!("{what}: {}", error.kind), &error.trace, took)?;
            }
        }
        // Flush, so that the result precedes any message on standard error.
        out.flush()?;
    }
    Ok(Failure::of(&format!("trace {what}"), error))
}

fn print_steps(
    store: &mut Store,
    out: &mut dyn Write,
    format: Format,
    head: &str,
    steps: &[TraceStep],
    took: Duration,
) -> CommandResult {
    if format == Format::Table {
        writeln!(out, "{head}\n{:.2} ms from here and back\n", took.as_secs_f64() * 1e3)?;
    }
    let is_strong = steps.iter().flat_map(|step| &step.dots).any(|dot| dot.actor == Default::default());
    let versions = if is_strong { "Version" } else { "Versions" };
    let headings = ["Role", "Node", "Asked at ms", "Answered at ms", "Took ms", versions];
    let names = store.within_ms(REPLY_TIMEOUT_MS, |store| ask_labels(store, format));
    Ok(print_rows(
        out,
        format,
        &headings,
        &[2, 3, 4],
        names.label_rows(steps.iter().map(row).collect(), &[1]),
    )?)
}

fn ms(us: u32) -> String {
    format!("{:.2}", f64::from(us) / 1e3)
}

fn row(step: &TraceStep) -> Vec<String> {
    let (answered, took) = match step.answered_us {
        Some(at) => (ms(at), ms(at.saturating_sub(step.asked_us))),
        None => ("none yet".to_owned(), "-".to_owned()),
    };
    let dots: Vec<String> = step.dots.iter().map(ToString::to_string).collect();
    let dots = if dots.is_empty() { "-".to_owned() } else { dots.join(" ") };
    vec![role(step).to_owned(), step.node.to_string(), ms(step.asked_us), answered, took, dots]
}
