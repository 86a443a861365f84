//! Commands about keys. This file has `put`, `get`, `del`, `mget` and the short forms.
//!
//! `siblings` and `trace` are named after their commands. `strong` has the commands of strong keyspaces.

pub(super) mod siblings;
pub(super) mod strong;
pub(super) mod trace;

use crate::cli::exit::{CommandResult, Exit, Failure};
use crate::cli::options::{Format, Globals};
use crate::cli::output::{bare, json_provenance, json_version, object, print_json};
use crate::client::{Call, Context, Entry, Provenance, Store, Written};
use crate::limits::VALUE_BYTES_MAX;
use crate::shell::blocking;
use crate::shell::console::say;
use crate::text::{context_hex, escaped, json_bytes, quoted};
use serde_json::{Map, Value};
use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};

/// `put KEY VALUE`.
pub(crate) fn put(
    store: &mut Store,
    globals: &Globals,
    out: &mut dyn Write,
    key: &str,
    value: Vec<u8>,
) -> CommandResult {
    let written = do_put(store, globals, key, value)?;
    print_written(out, globals.format, "stored", key, &written)
}

/// Reads the value of `put --file`.
pub(crate) fn read_value(path: &str) -> Result<Vec<u8>, Failure> {
    read_input(path, VALUE_BYTES_MAX)
}

/// Reads a file, or standard input for `-`. Reads at most one byte over the limit, which is enough to have it rejected.
pub(crate) fn read_input(path: &str, bytes_max: usize) -> Result<Vec<u8>, Failure> {
    let mut value = Vec::new();
    let mut read = |file: &mut dyn Read| file.take(bytes_max as u64 + 1).read_to_end(&mut value);
    let done = if path == "-" {
        read(&mut io::stdin())
    } else {
        File::open(path).and_then(|mut file| read(&mut file))
    };
    done.map_err(|error| Failure::new(Exit::Error, format!("cannot read {path}: {error}")))?;
    Ok(value)
}

fn do_put(store: &mut Store, globals: &Globals, key: &str, bytes: Vec<u8>) -> Result<Written, Failure> {
    let result = match &globals.context {
        Some(context) => store.put_with(key, bytes, context),
        None => store.put(key, bytes),
    };
    result.map_err(|error| Failure::of(&format!("put {}", quoted(key.as_bytes())), &error))
}

/// `del KEY`.
pub(crate) fn delete(store: &mut Store, globals: &Globals, out: &mut dyn Write, key: &str) -> CommandResult {
    let result = match &globals.context {
        Some(context) => store.delete_with(key, context),
        None => store.delete(key),
    };
    let written = result.map_err(|error| Failure::of(&format!("del {}", quoted(key.as_bytes())), &error))?;
    if written.written {
        return print_written(out, globals.format, "deleted", key, &written);
    }
    Err(not_found(out, globals.format, key, &Entry { by: written.by, ..Entry::default() })?)
}

fn print_written(
    out: &mut dyn Write,
    format: Format,
    verb: &str,
    key: &str,
    written: &Written,
) -> CommandResult {
    match format {
        Format::Table => {
            let version = version_clause(&written.context);
            writeln!(out, "OK, {verb} {}{version} ({})", quoted(key.as_bytes()), stood_behind(&written.by))?;
        }
        Format::Plain => {
            let version = written.version().map(|version| format!("\t{version}")).unwrap_or_default();
            writeln!(out, "OK\t{}\t{}{version}", written.by.coordinator, context_hex(&written.context))?;
        }
        Format::Json => {
            let mut line = object([("result", verb.into())]);
            json_bytes(&mut line, "key", key.as_bytes());
            json_provenance(&mut line, &written.by, &written.context);
            print_json(out, line)?;
        }
    }
    Ok(())
}

/// `, version 7` for a strong key that has a value; otherwise empty.
fn version_clause(context: &Context) -> String {
    context
        .version()
        .filter(|&version| version > 0)
        .map(|version| format!(", version {version}"))
        .unwrap_or_default()
}

/// For a strong key that was read without a majority, a note that says so.
fn local_note(entry: &Entry) -> Option<String> {
    let is_local = entry.version().is_some() && entry.by.needed <= entry.by.slots / 2;
    let (node, version) = (entry.by.coordinator, version_clause(&entry.context));
    is_local.then(|| format!("the copy of node {node} alone{version}; it may be out of date"))
}

/// `by node 3, 2 of 3 replicas answered, 2 needed`; and how many of them were fallbacks.
pub(crate) fn stood_behind(by: &Provenance) -> String {
    let fallbacks = match by.fallbacks {
        0 => String::new(),
        1 => "; 1 of them by a fallback, for an owner that is away".to_owned(),
        count => format!("; {count} of them by fallbacks, for owners that are away"),
    };
    format!(
        "by node {}, {} of {} replicas answered, {} needed{fallbacks}",
        by.coordinator, by.answered, by.slots, by.needed
    )
}

/// `get KEY`.
pub(crate) fn get(store: &mut Store, globals: &Globals, out: &mut dyn Write, key: &str) -> CommandResult {
    print_read(out, globals, key, &do_get(store, key)?)
}

/// `get KEY --local`.
pub(crate) fn get_local(
    store: &mut Store,
    globals: &Globals,
    out: &mut dyn Write,
    key: &str,
) -> CommandResult {
    let what = format!("get {}", quoted(key.as_bytes()));
    let entry = store.get_local(key).map_err(|error| Failure::of(&what, &error))?;
    if entry.version().is_none() {
        let text = "--local needs a strong keyspace; in an eventual one, -r 1 reads a single copy";
        return Err(Failure::usage_of("get", text));
    }
    print_read(out, globals, key, &entry)
}

fn print_read(out: &mut dyn Write, globals: &Globals, key: &str, entry: &Entry) -> CommandResult {
    if entry.values.is_empty() {
        return Err(not_found(out, globals.format, key, entry)?);
    }
    match globals.format {
        Format::Table | Format::Plain => {
            for version in &entry.values {
                out.write_all(&bare(globals.format, &version.value))?;
                writeln!(out)?;
            }
            if entry.values.len() > 1 {
                say_concurrent(entry);
            }
            if entry.by.fallbacks > 0 {
                // On standard error, since the value may be redirected to a file.
                say(format_args!("({})", stood_behind(&entry.by)));
            }
            let version =
                entry.version().filter(|_| globals.format == Format::Table && io::stdout().is_terminal());
            if let Some(note) = local_note(entry).or(version.map(|version| format!("version {version}"))) {
                out.flush()?;
                say(format_args!("({note})"));
            }
        }
        Format::Json => print_json(out, json_entry(key, entry))?,
    }
    Ok(())
}

fn do_get(store: &mut Store, key: &str) -> Result<Entry, Failure> {
    store.get(key).map_err(|error| Failure::of(&format!("get {}", quoted(key.as_bytes())), &error))
}

fn say_concurrent(entry: &Entry) {
    say(format_args!(
        "{} concurrent values. To settle them, write one with the context:\n  --context {}",
        entry.values.len(),
        context_hex(&entry.context)
    ));
}

fn json_entry(key: &str, entry: &Entry) -> Map<String, Value> {
    let mut line = object([("found", (!entry.values.is_empty()).into())]);
    json_bytes(&mut line, "key", key.as_bytes());
    let values: Vec<Value> = entry.values.iter().map(json_version).collect();
    line.insert("values".to_owned(), values.into());
    json_provenance(&mut line, &entry.by, &entry.context);
    line
}

/// Reports a missing key: as JSON on standard output, otherwise on standard error.
pub(crate) fn not_found(
    out: &mut dyn Write,
    format: Format,
    key: &str,
    entry: &Entry,
) -> Result<Failure, Failure> {
    match format {
        Format::Json => {
            print_json(out, json_entry(key, entry))?;
            Ok(Failure::new(Exit::NotFound, ""))
        }
        Format::Table | Format::Plain => {
            // Mention fallbacks, since an unreachable owner may have the key.
            let by = if entry.by.fallbacks > 0 {
                format!(" ({})", stood_behind(&entry.by))
            } else {
                local_note(entry).map(|note| format!(" ({note})")).unwrap_or_default()
            };
            Ok(Failure::new(Exit::NotFound, format!("{} not found{by}", quoted(key.as_bytes()))))
        }
    }
}

/// `mget KEY...`: one line per key, in the order given. Missing keys are reported.
pub(crate) fn get_many(
    store: &mut Store,
    globals: &Globals,
    out: &mut dyn Write,
    keys: &[String],
) -> CommandResult {
    let results = store.get_many(keys);
    let mut worst: Option<Failure> = None;
    let (mut missing, mut sloppy) = (0, 0);
    for (key, result) in keys.iter().zip(results) {
        match result {
            Ok(entry) => {
                missing += usize::from(entry.values.is_empty());
                sloppy += usize::from(entry.by.fallbacks > 0);
                print_entry(out, globals.format, key, &entry)?;
            }
            Err(error) => {
                let failure = Failure::of(&format!("get {}", quoted(key.as_bytes())), &error);
                say(format_args!("gtstore: {failure}"));
                worst.get_or_insert(Failure::new(failure.exit, ""));
            }
        }
    }
    if sloppy > 0 && globals.format != Format::Json {
        let of = keys.len();
        say(format_args!("(for {sloppy} of {of} keys fallbacks answered, for owners that are away)"));
    }
    match worst {
        Some(failure) => Err(failure),
        None if missing > 0 => {
            Err(Failure::new(Exit::NotFound, format!("{missing} of {} keys not found", keys.len())))
        }
        None => Ok(()),
    }
}

fn print_entry(out: &mut dyn Write, format: Format, key: &str, entry: &Entry) -> io::Result<()> {
    match format {
        Format::Json => print_json(out, json_entry(key, entry)),
        Format::Table if entry.values.is_empty() => writeln!(out, "{}  (not found)", escaped(key.as_bytes())),
        Format::Table => {
            for version in &entry.values {
                writeln!(out, "{}  {}", escaped(key.as_bytes()), escaped(&version.value))?;
            }
            Ok(())
        }
        Format::Plain => {
            for version in &entry.values {
                writeln!(out, "{}\t{}", escaped(key.as_bytes()), escaped(&version.value))?;
            }
            Ok(())
        }
    }
}

/// The short form `--put K --val V`: prints `OK, server3`.
pub(crate) fn short_put(
    store: &mut Store,
    globals: &Globals,
    out: &mut dyn Write,
    key: &str,
    value: &str,
) -> CommandResult {
    let written = do_put(store, globals, key, value.as_bytes().to_vec())?;
    Ok(writeln!(out, "OK, server{}", written.by.coordinator)?)
}

/// The short form `--get K`: prints `K, V, server3` for each value.
pub(crate) fn short_get(
    store: &mut Store,
    globals: &Globals,
    out: &mut dyn Write,
    key: &str,
) -> CommandResult {
    let entry = do_get(store, key)?;
    if entry.values.is_empty() {
        return Err(not_found(out, globals.format, key, &entry)?);
    }
    for version in &entry.values {
        out.write_all(&bare(globals.format, key.as_bytes()))?;
        out.write_all(b", ")?;
        out.write_all(&bare(globals.format, &version.value))?;
        writeln!(out, ", server{}", entry.by.coordinator)?;
    }
    Ok(())
}

/// A put with tracing enabled.
pub(crate) fn traced_put(
    store: &mut Store,
    globals: &Globals,
    key: &str,
    value: &str,
) -> Result<Written, crate::client::Error> {
    let mut item = store.item(key, store.options().w);
    item.trace = true;
    let value = value.as_bytes().to_vec().into();
    store.call(Call::Put { item, value, context: globals.context.clone() }).and_then(blocking::written)
}

/// A get with tracing enabled.
pub(crate) fn traced_get(store: &mut Store, key: &str) -> Result<Entry, crate::client::Error> {
    let mut item = store.item(key, store.options().r);
    item.trace = true;
    store.call(Call::Get { item }).and_then(blocking::entry)
}
