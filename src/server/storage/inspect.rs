//! `--check` and `--dump`: offline inspection of a data directory.

use super::NAME;
use super::inspect_strings::{Head, assemble};
use crate::console::say;
use crate::files::Files;
use gtstore_engine::inspect::{Report, check, dump, values};
use gtstore_engine::{FileName, Location, MergeRecord, Record, Recovered, Storage};
use gtstore_net::platform::Platform;
use gtstore_node::identity::Identity;
use gtstore_node::{fence_fault, lives_fault};
use gtstore_protocol::text::{human_bytes, json_bytes, quoted, write_json_line};
use gtstore_protocol::types::{Dot, KeyspaceId, SectorId};
use gtstore_protocol::version::{Content, Sibling};
use gtstore_protocol::wire::decode_table;
use gtstore_values::commands::Kind;
use gtstore_values::register::{Register, is_reserved};
use serde_json::{Map, Value, json};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Exit code when the directory is damaged or cannot be inspected, or when a dump lacks some values.
const EXIT_DAMAGED: u8 = 1;

/// What to do with a data directory instead of running a node on it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Inspection {
    /// Verify the directory.
    Check(PathBuf),
    /// Print the directory's log records.
    Dump(PathBuf),
    /// Print the named keyspace's values, for import.
    Values(PathBuf, String),
}

impl Inspection {
    /// Runs the inspection and returns the exit code.
    pub(super) fn run(&self) -> ExitCode {
        let outcome = match self {
            Inspection::Check(path) => open(path).and_then(|files| print_check(files, path)),
            Inspection::Dump(path) => open(path).and_then(print_dump),
            Inspection::Values(path, keyspace) => open(path).and_then(|files| print_values(files, keyspace)),
        };
        match outcome {
            Ok(true) => ExitCode::SUCCESS,
            Ok(false) => ExitCode::from(EXIT_DAMAGED),
            Err(text) => {
                say(format_args!("{NAME}: {text}"));
                ExitCode::from(EXIT_DAMAGED)
            }
        }
    }
}

/// Opens and locks an existing data directory.
fn open(path: &Path) -> Result<Files, String> {
    if path.exists() && !path.is_dir() {
        return Err(format!("{} is not a directory: name a storage node's data directory", path.display()));
    }
    if !path.is_dir() {
        return Err(format!("{} is no data directory: there is no such directory", path.display()));
    }
    let is_ours = |name: &str| match FileName::from_text(name) {
        Some(FileName::Identity | FileName::Manifest | FileName::Segment(_)) => true,
        // A table file proves nothing, because a manager's directory has one too.
        Some(_) | None => false,
    };
    let mut names = std::fs::read_dir(path)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    if !names.any(|name| is_ours(&name)) {
        return Err(format!(
            "{} is no storage node's data directory: it has no identity and no log. \
             `gtstore dev --data-dir DIR` keeps one for each node, DIR/node-1 and so on",
            path.display()
        ));
    }
    Files::open(path)
}

/// Verifies the directory and prints a report. Returns whether it is intact.
fn print_check(mut files: Files, path: &Path) -> Result<bool, String> {
    if Platform::current() == Platform::Portable {
        say(format_args!(
            "note: on this system the check may read the page cache, and miss damage on the disk"
        ));
    }
    let unwritten =
        files.forget_cached().map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let mut report = check(&mut files).map_err(|error| error.to_string())?;
    check_small_files(&mut files, &mut report)?;
    let mut out = io::stdout().lock();
    let written = write_report(&mut out, &report, &unwritten, &path.display().to_string());
    finish(written).map(|()| report.is_clean() && unwritten.is_empty())
}

/// Verifies the metadata files outside the log.
fn check_small_files(files: &mut Files, report: &mut Report) -> Result<(), String> {
    let mut read = |file: FileName| {
        files.read(file).map_err(|error| format!("cannot read the {} file: {error}", file.to_text()))
    };
    if read(FileName::Identity)?.is_some_and(|bytes| Identity::decode(&bytes).is_err()) {
        report.faults.push((FileName::Identity, "it is damaged: a node cannot start here"));
    }
    if read(FileName::Fence)?.is_some_and(|bytes| fence_fault(&bytes).is_some()) {
        report.faults.push((FileName::Fence, "it is damaged: a node cannot start here"));
    }
    if read(FileName::Lives)?.is_some_and(|bytes| lives_fault(&bytes).is_some()) {
        report.faults.push((FileName::Lives, "it is damaged: the node will write it anew"));
    }
    if read(FileName::Table)?.is_some_and(|bytes| decode_table(bytes).is_err()) {
        report.faults.push((FileName::Table, "it is damaged: the node will move it aside and fetch it anew"));
    }
    Ok(())
}

/// Prints the report of a check. `unwritten` lists the files whose dirty pages could not be written back.
fn write_report(
    out: &mut impl Write,
    report: &Report,
    unwritten: &[(FileName, io::Error)],
    name: &str,
) -> io::Result<()> {
    let keys: u64 = report.keys.values().sum();
    writeln!(
        out,
        "{name}: {} segments ({} with index files), {} records, {}",
        report.segments,
        report.indexed,
        report.records,
        human_bytes(report.bytes)
    )?;
    writeln!(out, "keys with a value: {keys}")?;
    for ((keyspace, sector), keys) in report.keys.iter().filter(|entry| *entry.1 > 0) {
        writeln!(out, "  keyspace {} sector {sector}: {keys}", keyspace.0)?;
    }
    let garbage = report.bytes.saturating_sub(report.live_bytes);
    let share = garbage as f64 * 100.0 / report.bytes.max(1) as f64;
    writeln!(
        out,
        "live: {}, for compaction to free: {} ({share:.1} %)",
        human_bytes(report.live_bytes),
        human_bytes(garbage)
    )?;
    if report.torn_bytes > 0 {
        let torn = human_bytes(report.torn_bytes);
        writeln!(out, "torn tail: {torn}, never acknowledged as synced; the next start cuts it")?;
    }
    if !report.leftovers.is_empty() {
        let names: Vec<String> = report.leftovers.iter().map(|file| file.to_text()).collect();
        writeln!(out, "left by a crash, removed by the next start: {}", names.join(", "))?;
    }
    for (file, what) in &report.faults {
        writeln!(out, "damaged, nothing lost: {}: {what}", file.to_text())?;
    }
    for (file, error) in unwritten {
        let file = file.to_text();
        writeln!(out, "not written: {file}: {error}: what was written to it and never synced may be lost")?;
    }
    for damage in &report.damage {
        writeln!(out, "LOST: {damage}")?;
    }
    for (keyspace, sector) in &report.quarantined {
        writeln!(
            out,
            "in quarantine until other owners have filled it: keyspace {} sector {sector}",
            keyspace.0
        )?;
    }
    let verdict = match (report.is_clean(), report.damage.is_empty()) {
        (true, _) if unwritten.is_empty() => "clean",
        (true, _) => "nothing that was synced is damaged",
        (false, true) if report.quarantined.is_empty() => "damaged, but nothing is lost",
        (false, true) => "damaged: what was lost here comes back from other owners",
        (false, false) => {
            "damaged: a node started here serves nothing of the sectors concerned until its peers, which do, \
             have filled them again"
        }
    };
    writeln!(out, "{verdict}")
}

/// Prints every record. Returns whether the log is intact.
fn print_dump(mut files: Files) -> Result<bool, String> {
    let mut out = BufWriter::new(io::stdout().lock());
    let mut written = Ok(());
    let found = dump(&mut files, &mut |segment, location, record| {
        if written.is_ok() {
            written = writeln!(out, "{}", json_of(segment, location, &record));
        }
    })
    .map_err(|error| error.to_string())?;
    finish(written.and_then(|()| out.flush()))?;
    Ok(is_whole(&found))
}

/// Prints a keyspace's values in the format of `gtstore import`. Returns whether the log is intact.
fn print_values(mut files: Files, name: &str) -> Result<bool, String> {
    let table =
        files.read(FileName::Table).map_err(|error| format!("cannot read the table file: {error}"))?;
    let table = table.and_then(|bytes| decode_table(bytes).ok()).ok_or(
        "the table file, which says what keyspaces there are, is missing or damaged: copy that of another \
         node's directory here",
    )?;
    let Some((id, keyspace)) = table.keyspace(name) else {
        let names: Vec<&str> = table.keyspaces.values().map(|keyspace| keyspace.name.as_str()).collect();
        return Err(format!("there is no keyspace {name:?} here: there are {}", names.join(", ")));
    };
    let mut out = BufWriter::new(io::stdout().lock());
    let (mut written, mut collections, mut heads) = (Ok(()), 0, Vec::new());
    let found = values(&mut files, (id, keyspace.settings.conflict), &mut |key, sibling| {
        let (value, expiry) = match &sibling.content {
            _ if id.is_strong() => match Register::open(sibling) {
                Ok(_) if is_reserved(key) => (None, None),
                Ok(register) if register.kind == Kind::PagedString => {
                    heads.push(Head::of(key, &register));
                    (None, None)
                }
                Ok(register) if register.kind != Kind::String => {
                    collections += 1;
                    (None, None)
                }
                opened => opened.map(|it| (it.value, it.expiry)).unwrap_or_default(),
            },
            Content::Value(value) => (Some(value.clone()), sibling.expiry),
            Content::Tombstone => (None, None),
        };
        if let (Ok(()), Some(value)) = (&written, value) {
            written = write_json_line(&mut out, key, &value, expiry);
        }
    })
    .map_err(|error| error.to_string())?;
    let mut has_all_pages = true;
    assemble(&mut files, (id, keyspace.settings.conflict), &heads, &mut |key, value, expiry| match value {
        Some(value) if written.is_ok() => written = write_json_line(&mut out, key, &value, expiry),
        Some(_) => {}
        None => {
            has_all_pages = false;
            say(format_args!("{NAME}: lost: this log lacks parts of the string {}", quoted(key)));
        }
    })?;
    finish(written.and_then(|()| out.flush()))?;
    if id.is_strong() {
        say(format_args!(
            "{NAME}: note: one log cannot tell how writes of several keys ended that were under way at the stop; \
             they may be missing in whole or in part"
        ));
    }
    if collections > 0 {
        say(format_args!(
            "{NAME}: left out {collections} Redis collections; only `gtstore export` reads those"
        ));
    }
    Ok(is_whole(&found) && has_all_pages && collections == 0)
}

/// Prints any damage. Returns true if there is none.
fn is_whole(found: &Recovered) -> bool {
    found.damage.iter().for_each(|damage| say(format_args!("{NAME}: lost: {damage}")));
    found.damage.is_empty()
}

/// Turns a failure to print into an error message. A closed pipe is not an error.
fn finish(written: io::Result<()>) -> Result<(), String> {
    match written {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(format!("cannot print: {error}")),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn json_of(segment: u64, location: Location, record: &Record) -> Value {
    let mut object = Map::new();
    object.insert("segment".to_owned(), segment.into());
    object.insert("position".to_owned(), location.position.into());
    object.insert("bytes".to_owned(), location.bytes.into());
    match record {
        Record::Merge(merge) => merge_fields(&mut object, "merge", merge),
        Record::Staged(merge) => merge_fields(&mut object, "staged merge", merge),
        Record::Commit(range) => {
            object.insert("kind".to_owned(), "commit".into());
            object.insert("from".to_owned(), range.start.into());
            object.insert("to".to_owned(), range.end.into());
        }
        Record::Shelf(shelf) => {
            object.insert("kind".to_owned(), "sector".into());
            place_fields(&mut object, (shelf.keyspace, shelf.sector));
            object.insert("fence".to_owned(), shelf.fence.into());
            object.insert("dropped_below".to_owned(), shelf.dropped_below.into());
            object.insert("needs_rebuild".to_owned(), shelf.needs_rebuild.into());
            if shelf.keyspace.is_strong() {
                object.insert("promised".to_owned(), shelf.votes.promised.0.into());
                object.insert("floor".to_owned(), shelf.votes.floor.0.into());
                object.insert("learner".to_owned(), shelf.votes.is_learner.into());
            }
        }
        Record::Settled(stretch) => {
            object.insert("kind".to_owned(), "damage dealt with".into());
            object.insert("from".to_owned(), stretch.position.into());
            object.insert("to".to_owned(), stretch.end.into());
        }
        Record::Batch { watermark } => {
            object.insert("kind".to_owned(), "batch".into());
            object.insert("watermark".to_owned(), (*watermark).into());
        }
    }
    Value::Object(object)
}

fn place_fields(object: &mut Map<String, Value>, place: (KeyspaceId, SectorId)) {
    object.insert("keyspace".to_owned(), place.0.0.into());
    object.insert("sector".to_owned(), place.1.0.into());
}

fn merge_fields(object: &mut Map<String, Value>, kind: &str, merge: &MergeRecord) {
    object.insert("kind".to_owned(), kind.into());
    place_fields(object, (merge.keyspace, merge.sector));
    json_bytes(object, "key", &merge.key);
    let entries = merge.context.entries().iter();
    let dots = entries.map(|&(actor, seq)| json!(Dot { actor, seq }.to_string()));
    object.insert("context".to_owned(), dots.collect());
    object.insert("kept".to_owned(), merge.kept.iter().map(|dot| json!(dot.to_string())).collect());
    object.insert("added".to_owned(), merge.added.iter().map(sibling_fields).collect());
}

fn sibling_fields(sibling: &Sibling) -> Value {
    let mut object = Map::new();
    object.insert("dot".to_owned(), sibling.dot.to_string().into());
    object.insert("stamp".to_owned(), sibling.stamp.0.into());
    if let Some(at) = sibling.expiry {
        object.insert("expires_at_ms".to_owned(), at.0.into());
    }
    match &sibling.content {
        Content::Value(value) => json_bytes(&mut object, "value", value),
        Content::Tombstone => drop(object.insert("deleted".to_owned(), true.into())),
    }
    Value::Object(object)
}
