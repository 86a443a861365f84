//! `del`: of one key, of several, and of all that begin with a prefix.

use super::list::{none_found, walk};
use super::{not_found, print_conflict, print_written};
use crate::ask::keyspace_name;
use crate::exit::{CommandResult, Exit, Failure, tell};
use crate::options::Format;
use crate::output::{Output, object};
use crate::progress::Progress;
use crate::{credentials, deletion, interrupt, terminal};
use gtstore_client::{Call, Context, Entry, Error, Key, Reason, Store, Written, store as blocking};
use gtstore_protocol::text::{counted, quoted};
use std::collections::BTreeSet;
use std::io::Write;

/// How many of the keys the confirmation prompt shows.
const KEYS_SHOWN: usize = 5;

/// `del KEY`.
pub(crate) fn one(
    store: &mut Store,
    out: &mut Output<'_>,
    key: &[u8],
    seen: Option<Context>,
) -> CommandResult {
    let call = Call::Delete { item: store.item(key, store.options().w), context: seen };
    let result = store.call(call).and_then(blocking::written);
    print(store, out, key, result)
}

/// `del KEY KEY...`: a line for each key. The exit code is that of the first failure, or else 3 if a key was missing.
pub(crate) fn many(store: &mut Store, out: &mut Output<'_>, keys: &[Key]) -> CommandResult {
    let mut seen = BTreeSet::new();
    let keys: Vec<Key> = keys.iter().filter(|&key| seen.insert(key)).cloned().collect();
    let results = delete_each(store, &keys);
    if interrupt::is_raised() {
        return Err(Failure::new(Exit::Interrupted, "interrupted; some of the keys may have been deleted"));
    }
    let mut exits = Vec::new();
    for (key, result) in keys.iter().zip(results) {
        let Err(failure) = print(store, out, key, result) else { continue };
        if failure.cause.as_ref().is_some_and(|cause| cause.reason == Some(Reason::UnknownKeyspace)) {
            return Err(failure);
        }
        print_conflict(out, Some(key), &failure)?;
        out.flush()?;
        tell(&failure);
        exits.push(failure.exit);
    }
    let worst = exits.into_iter().min_by_key(|&exit| exit == Exit::NotFound);
    worst.map_or(Ok(()), |exit| Err(Failure::new(exit, "")))
}

/// `del --prefix PREFIX`, and `del --all` with an empty one.
pub(crate) fn by_prefix(store: &mut Store, out: &mut Output<'_>, prefix: &[u8], yes: bool) -> CommandResult {
    interrupt::catch()?;
    let deleted = if yes || ask(store, prefix, "Delete")? { delete_all(store, prefix)? } else { 0 };
    match out.format {
        Format::Table if deleted == 0 => writeln!(out, "Nothing to delete: {}", none_found(store, prefix))?,
        Format::Table => writeln!(out, "OK, deleted {}", counted(deleted, "key"))?,
        Format::Plain => writeln!(out, "OK\t{deleted}")?,
        Format::Json => out.json(object([("result", "deleted".into()), ("deleted", deleted.into())]))?,
    }
    Ok(())
}

/// Counts the keys with this prefix, and asks the user to confirm. Returns false, without asking, if there are none.
///
/// # Errors
/// The keys cannot be counted, or the user does not confirm.
pub(super) fn ask(store: &mut Store, prefix: &[u8], verb: &str) -> Result<bool, Failure> {
    let (mut count, mut first) = (0, BTreeSet::new());
    let mut progress = Progress::new("counting", "keys", None);
    let walked = walk(store, prefix, |_, keys| {
        count += keys.len() as u64;
        for key in keys {
            first.insert(key);
            if first.len() > KEYS_SHOWN {
                first.pop_last();
            }
        }
        progress.show(count, 0);
        Ok(())
    });
    progress.clear();
    walked.map_err(|failure| Failure { text: format!("{failure}\nNothing was deleted."), ..failure })?;
    if count == 0 {
        return Ok(false);
    }
    let mut lines: Vec<String> = first.iter().map(|key| format!("  {}", quoted(key))).collect();
    if let more @ 1.. = count - first.len() as u64 {
        lines.push(format!("  and {more} more"));
    }
    lines.push(format!("{verb} {} in keyspace {:?}?", counted(count, "key"), keyspace_name(store.options())));
    terminal::confirm(&lines.join("\n"), false).map(|()| true)
}

/// Deletes the keys page by page, and returns how many. It stops after a page with a failure.
fn delete_all(store: &mut Store, prefix: &[u8]) -> Result<u64, Failure> {
    let (mut deleted, mut has_begun) = (0, false);
    let mut progress = Progress::new("deleting", "keys", None);
    let walked = walk(store, prefix, |store, keys| {
        if !has_begun && !keys.is_empty() {
            deletion::announce(store, credentials::current(), prefix)?;
            has_begun = true;
        }
        let results = store.insisting(|store| delete_each(store, &keys));
        deleted += results.iter().flatten().filter(|written| written.written).count() as u64;
        progress.show(deleted, 0);
        interrupt::check()?;
        let failure = keys
            .iter()
            .zip(results)
            .find_map(|(key, result)| Some(Failure::of_key("del", key, &result.err()?)));
        failure.map_or(Ok(()), Err)
    });
    progress.clear();
    match walked {
        // Deletions that were in flight are not counted.
        Err(failure) if has_begun => {
            let so_far = counted(deleted, "key");
            let text =
                format!("{failure}\nDeleted so far: at least {so_far}. Repeat the command for the rest.");
            Err(Failure { text, ..failure })
        }
        walked => walked.map(|()| deleted),
    }
}

fn delete_each(store: &mut Store, keys: &[Key]) -> Vec<Result<Written, Error>> {
    let call = |store: &Store, key| Call::Delete { item: store.item(key, store.options().w), context: None };
    store.many(keys, call, blocking::written)
}

fn print(
    store: &mut Store,
    out: &mut Output<'_>,
    key: &[u8],
    result: Result<Written, Error>,
) -> CommandResult {
    let written = result.map_err(|error| Failure::of_key("del", key, &error))?;
    if written.written {
        return print_written(store, out, "deleted", key, &written);
    }
    Err(not_found(out, key, &Entry { by: written.by, ..Entry::default() })?)
}
