//! `siblings` and `resolve`: shows and resolves the concurrent versions of a key.
//!
//! Versions are numbered from 1 in the order of their write ids (dots), so every client sees the same numbers. The
//! resolving write carries the context of the preceding read, and replaces only the versions that this read returned.

use super::{confirmed_by, not_found};
use crate::exit::{CommandResult, Exit, Failure, warn};
use crate::options::{Choice, Format};
use crate::output::{Output, cell, cells, json_provenance, object, plain};
use gtstore_admin::json::json_siblings;
use gtstore_client::{Call, Context, Entry, Error, Store, Version, Written, store as blocking};
use gtstore_net::clock;
use gtstore_protocol::text::{context_hex, escaped, json_bytes, quoted, utc};
use gtstore_protocol::types::WallMs;
use std::io::Write;

/// Characters of a value shown in table output.
const SHOWN_LETTERS: usize = 40;

pub(crate) fn siblings(store: &mut Store, out: &mut Output<'_>, key: &[u8]) -> CommandResult {
    let entry = read(store, "siblings", key)?;
    if entry.values.is_empty() {
        return Err(not_found(out, key, &entry)?);
    }
    let mut rows: Vec<_> =
        (1..).zip(&entry.values).map(|(at, version)| row(out.format, at, version)).collect();
    match out.format {
        Format::Table => {
            let headings = ["No", "Version", "Written", "Expires", "Bytes", "Value"];
            out.rows(&headings, &[0, 4], rows)?;
            writeln!(out, "\nContext: {}", context_hex(&entry.context))?;
            let said = match entry.values.len() {
                1 => "One version: there is nothing to settle.".to_owned(),
                count => format!(
                    "{count} concurrent versions. To settle them: gtstore resolve KEY with --keep N, --latest, \
                     --value V or --delete; or write one with 'put --context'."
                ),
            };
            writeln!(out, "{said}")?;
        }
        Format::Plain => {
            rows.iter_mut().for_each(|row| row.push(context_hex(&entry.context)));
            out.text(&plain(&rows))?;
        }
        Format::Json => out.json(json_siblings(key, &entry))?,
    }
    Ok(())
}

/// Reads a key and sorts its versions by dot.
fn read(store: &mut Store, command: &str, key: &[u8]) -> Result<Entry, Failure> {
    let mut entry = store.get(key).map_err(|error| Failure::of_key(command, key, &error))?;
    entry.values.sort_by_key(|version| version.dot);
    Ok(entry)
}

/// The cells of one version's row: number, write id, write time, expiry, length and value.
fn row(format: Format, number: usize, version: &Version) -> Vec<String> {
    let time = |at: WallMs| match format {
        Format::Table => utc(at.0),
        Format::Plain | Format::Json => at.0.to_string(),
    };
    let value = match format {
        Format::Table => shortened(&version.value),
        Format::Plain | Format::Json => escaped(&version.value),
    };
    let (written, expires) = (time(version.stamp.wall()), cell(version.expiry.map(time)));
    cells(&[&number, &version.dot, &written, &expires, &version.value.len(), &value])
}

/// A value on one line of a table.
fn shortened(value: &[u8]) -> String {
    // A UTF-8 character has at most 4 bytes.
    let start = value.get(..4 * SHOWN_LETTERS).unwrap_or(value);
    let text = escaped(start);
    match text.char_indices().nth(SHOWN_LETTERS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

pub(crate) fn resolve(
    store: &mut Store,
    out: &mut Output<'_>,
    key: &[u8],
    choice: &Choice,
    context: Option<Context>,
) -> CommandResult {
    let seen = read(store, "resolve", key)?;
    if seen.values.is_empty() {
        return Err(not_found(out, key, &seen)?);
    }
    if context.is_some_and(|context| context != seen.context) {
        let text = format!(
            "resolve {}: its versions are no longer those of that context; nothing was written; \
             look again with 'gtstore siblings'",
            quoted(key)
        );
        return Err(Failure::new(Exit::Conflict, text));
    }
    let what = format!("resolve {}", quoted(key));
    let kept =
        chosen(&seen.values, choice).map_err(|why| Failure::new(Exit::Conflict, format!("{what}: {why}")))?;
    if seen.values.len() == 1 {
        let written = Written { written: false, context: seen.context, by: seen.by };
        let said = "nothing to settle: there is one version";
        return print_settled(store, out, key, 1, said, &written);
    }
    let (written, said) = match (kept, choice) {
        (Some(version), _) => {
            let said = format!("kept {}, {}", version.dot, quoted(&version.value));
            (keep(store, key, version, &seen.context), said)
        }
        (None, Choice::Value(value)) => {
            (store.put_with(key, value.clone(), &seen.context), format!("now {}", quoted(value.as_bytes())))
        }
        (None, Choice::Delete | Choice::KeepNumber(_) | Choice::KeepDot(_) | Choice::Latest) => {
            (store.delete_with(key, &seen.context), "deleted".to_owned())
        }
    };
    let written = written.map_err(|error| Failure::of_key("resolve", key, &error))?;
    print_settled(store, out, key, seen.values.len(), &said, &written)?;
    // Flush, so that the result precedes any message on standard error.
    out.flush()?;
    match read(store, "resolve", key) {
        Ok(after) => match come_between(&after.values, &seen.context, *choice == Choice::Delete) {
            0 => Ok(()),
            count => Err(Failure::new(
                Exit::Conflict,
                format!(
                    "{what}: what was read is settled, but {count} of the versions came in between and stay \
                     beside it; see 'gtstore siblings'"
                ),
            )),
        },
        Err(failure) => {
            warn(format_args!("settled, but whether anything came in between cannot be read: {failure}"));
            Ok(())
        }
    }
}

/// The version to keep, if the choice keeps one. `versions` is sorted by dot.
fn chosen<'a>(versions: &'a [Version], choice: &Choice) -> Result<Option<&'a Version>, String> {
    let kept = match choice {
        Choice::KeepNumber(number) => number.checked_sub(1).and_then(|at| versions.get(at)),
        Choice::KeepDot(dot) => versions.iter().find(|version| version.dot.to_string() == *dot),
        Choice::Latest => versions.iter().max_by_key(|version| (version.stamp, version.dot)),
        Choice::Value(_) | Choice::Delete => return Ok(None),
    };
    let text = || {
        format!(
            "there is no such version among the {} that the key has now; nothing was written; \
             look again with 'gtstore siblings'",
            versions.len()
        )
    };
    kept.map(Some).ok_or_else(text)
}

/// Rewrites a version with its remaining time to live.
fn keep(store: &mut Store, key: &[u8], version: &Version, context: &Context) -> Result<Written, Error> {
    let mut item = store.item(key, store.options().w);
    let now = clock::wall();
    item.ttl_ms = version.expiry.map(|at| at.0.saturating_sub(now.0).max(1));
    let (value, context) = (version.value.clone(), Some(context.clone()));
    store.call(Call::Put { item, value, context }).and_then(blocking::written)
}

/// Counts the versions that are concurrent with the resolving write.
fn come_between(after: &[Version], seen: &Context, deleted: bool) -> usize {
    let unseen = after.iter().filter(|version| !seen.vector.covers(version.dot)).count();
    if deleted { unseen } else { unseen.saturating_sub(1) }
}

fn print_settled(
    store: &mut Store,
    out: &mut Output<'_>,
    key: &[u8],
    versions: usize,
    said: &str,
    written: &Written,
) -> CommandResult {
    let (name, by) = (quoted(key), &written.by);
    let (text, word, result) = if written.written {
        (
            format!(
                "OK, settled {versions} versions of {name}: {said} ({})\n",
                confirmed_by(store, out.format, by)
            ),
            "OK",
            "settled",
        )
    } else {
        (format!("{name}: {said}\n"), "NOTHING", "nothing_to_settle")
    };
    let mut json = object([("result", result.into()), ("versions", versions.into())]);
    json_bytes(&mut json, "key", key);
    json_provenance(&mut json, by, &written.context);
    out.report(&text, &[cells(&[&word, &by.coordinator, &context_hex(&written.context)])], json)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use gtstore_protocol::types::{Actor, Dot, Incarnation, NodeId, Stamp};

    fn version(node: u32, seq: u64, stamp: u64) -> Version {
        let actor = Actor { node: NodeId(node), incarnation: Incarnation(1) };
        Version { dot: Dot { actor, seq }, stamp: Stamp(stamp), expiry: None, value: Bytes::new() }
    }

    #[test]
    fn a_version_is_chosen_by_its_number_its_name_or_its_stamp() {
        let versions = [version(1, 7, 50), version(2, 3, 90), version(3, 1, 20)];
        let at = |choice| chosen(&versions, &choice).map(|kept| kept.map(|kept| kept.dot.actor.node.0));
        assert_eq!(at(Choice::KeepNumber(1)), Ok(Some(1)));
        assert_eq!(at(Choice::KeepDot("3.1:1".to_owned())), Ok(Some(3)));
        assert_eq!(at(Choice::Latest), Ok(Some(2)));
        assert_eq!((at(Choice::Delete), at(Choice::Value(String::new()))), (Ok(None), Ok(None)));
        for gone in [Choice::KeepNumber(0), Choice::KeepNumber(4), Choice::KeepDot("3.1:2".to_owned())] {
            assert!(at(gone).unwrap_err().contains("the 3 that the key has now"));
        }
    }

    #[test]
    fn only_what_nobody_had_seen_has_come_between() {
        let (old, between, own) = (version(1, 7, 50), version(2, 3, 90), version(1, 8, 91));
        let mut seen = Context::default();
        seen.vector.add(old.dot);
        assert_eq!(come_between(std::slice::from_ref(&own), &seen, false), 0);
        assert_eq!(come_between(&[between.clone(), own], &seen, false), 1);
        assert_eq!(come_between(&[between], &seen, true), 1);
        assert_eq!(come_between(&[old], &seen, false), 0, "a copy that is behind says nothing");
    }

    #[test]
    fn a_long_value_is_cut_between_letters() {
        assert_eq!(shortened(b"short\n"), "short\\n");
        assert_eq!(shortened("é".repeat(100).as_bytes()), format!("{}...", "é".repeat(40)));
    }
}
