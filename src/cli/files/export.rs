//! `export`: the keys of a keyspace, or of all Redis databases, each read by quorum, with a count at the end.

use super::FAILURES_TOLD;
use super::collection::snapshot::Reader;
use super::collection::{Element, Kind};
use super::databases::{database_of, keyspace_of};
use super::lifetime::Lifetime;
use super::record::Slicer;
use super::target::Target;
use super::writer::{self, Form, Writer};
use crate::ask::{ask_settings, ask_status};
use crate::exit::{CommandResult, Exit, Failure, exit_of};
use crate::options::{Export, Format};
use crate::output::{Output, object};
use crate::progress::Progress;
use crate::{interrupt, terminal};
use gtstore_client::store::{IN_FLIGHT, IN_FLIGHT_BYTES};
use gtstore_client::{Entry, Error, ErrorKind, ListedKey, Listing, Reason, Store};
use gtstore_protocol::text::{counted, quoted};
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::client::{Objection, Rejection};
use gtstore_server::console::say;
use gtstore_values::commands::Whole;
use gtstore_values::rdb::Server;
use std::io::{self, Write};

/// How many keys an export reads at once.
const EXPORT_BATCH: usize = 2 * IN_FLIGHT;
/// How many collections an export begins to read at once. The number is fixed, since a listing lacks their sizes.
const COLLECTIONS_AT_ONCE: usize = 64;
/// The error for a collection in a CSV or TSV export.
const NO_COLLECTIONS: &str = "the key holds a Redis collection or stream, which csv and tsv cannot carry, \
                              or a string of over 1 MiB; use --format jsonl";
/// The error for a key with siblings in a snapshot.
const NO_SIBLINGS: &str = "the key has concurrent values, and Redis has one for a key; resolve them first";
/// The export stops after this many consecutive keys without a quorum, since each further key would probably use
/// up its whole timeout too. A single sector whose owners are down rarely has this many keys.
const UNAVAILABLE_KEYS_MAX: u64 = 2 * IN_FLIGHT as u64;

#[derive(Default)]
struct Tally {
    done: u64,
    /// The number of values exported. A collection counts as one value.
    values: u64,
    /// Exported values that have a time to live.
    expiring: usize,
    /// The number of rows in which a cell was escaped, so that a spreadsheet does not run it as a formula.
    formulas: u64,
    /// The number of hashes in a snapshot that have expiring fields.
    expiring_hashes: u64,
    failed: u64,
    /// The exit code of the first failed read.
    exit: Option<Exit>,
    /// Consecutive keys without a quorum.
    unavailable: u64,
    /// Why the export ended before all keys were listed and read, if it did.
    gap: Option<String>,
    /// A node's reason for refusing the listing, if that has caused `gap`.
    objection: Option<Objection>,
}

/// `export FILE|-`: the keys of the keyspace, in sector order.
pub(crate) fn export(store: &mut Store, out: &mut Output<'_>, asked: &Export) -> CommandResult {
    let (style, chosen) = (writer::choose(asked)?, store.options().keyspace.clone());
    ask_settings(store)?;
    let mut progress = Progress::new("exporting", "keys", expected_keys(store, asked)?);
    let listings = listings(store, style.0, &asked.prefix);
    store.switch_keyspace(chosen.clone());
    let listings = listings?;
    let mut target = Target::open(out, &asked.file)?;
    let is_file = target.is_file();
    if is_file {
        // Catch Ctrl-C in order to remove the partial file. A write to a pipe may block, so there Ctrl-C keeps its
        // default effect.
        interrupt::catch()?;
    }
    let copied = Writer::new(target.writer(), style, asked.is_raw).and_then(|mut writer| {
        let mut tally = Tally::default();
        for (keyspace, listing) in listings {
            if tally.gap.is_none() && !interrupt::is_raised() {
                writer.select(database_of(&keyspace).unwrap_or(0));
                store.switch_keyspace(keyspace);
                let shown = (!asked.is_quiet).then_some(&mut progress);
                tally = store.insisting(|store| copy(store, listing, &mut writer, tally, shown))?;
            }
        }
        let expiring_hashes = writer.expiring_hashes();
        writer.finish().map(|formulas| Tally { formulas, expiring_hashes, ..tally })
    });
    store.switch_keyspace(chosen);
    progress.clear();
    let tally = match copied {
        Ok(tally) if interrupt::is_raised() => {
            let text = format!("interrupted after {}{}", counted(tally.done, "key"), target.abandon());
            return Err(Failure::new(Exit::Interrupted, text));
        }
        Ok(tally) => tally,
        Err(error) => return Err(target.discard(error)),
    };
    if tally.done == 0
        && tally.is_whole()
        && let Err(failure) = check_emptiness(store, asked, &target)
    {
        target.abandon();
        return Err(failure);
    }
    let kept =
        if tally.is_whole() { target.finish().map(|()| String::new()) } else { target.keep_partial() }?;
    tally.tell(asked, style.0, &progress);
    // On standard output the count would be mistaken for a key.
    if is_file && out.format == Format::Json {
        let counts = [("exported", tally.done), ("values", tally.values), ("failed", tally.failed)];
        let mut line = object(counts.map(|(name, count)| (name, count.into())));
        line.extend(object([("whole", tally.is_whole().into()), ("seconds", progress.seconds().into())]));
        out.json(line)?;
    }
    let (exit, why) = match (tally.gap, tally.exit) {
        (Some(gap), _) if tally.objection == Some(Objection::LacksRight) => {
            return Err(Failure::error(format!("refused: {gap}{kept}")));
        }
        (Some(gap), _) => (Exit::Unavailable, gap),
        // The format cannot carry some keys, such as a Redis collection in CSV. The cluster is healthy, and each key's
        // own message gives the cause.
        (None, Some(Exit::Usage)) => {
            return Err(Failure::new(Exit::Usage, format!("some keys cannot be exported{kept}")));
        }
        (None, Some(exit)) if tally.failed == 1 => (exit, "one key could not be read".to_owned()),
        (None, Some(exit)) => (exit, format!("{} could not be read", counted(tally.failed, "key"))),
        (None, None) => return Ok(()),
    };
    Err(Failure::new(exit, format!("{why}{kept}; see `gtstore health`")))
}

/// Begins to list the keyspaces that are exported, and leaves the last one selected. A snapshot has all Redis
/// databases, unless the user has named a keyspace.
fn listings(store: &mut Store, form: Form, prefix: &str) -> Result<Vec<(String, Listing)>, Failure> {
    let mut names = vec![store.options().keyspace.clone()];
    if matches!(form, Form::Snapshot(_)) && names[0].is_empty() {
        let mut databases = Vec::from_iter(store.keyspaces()?.iter().filter_map(|it| database_of(&it.name)));
        databases.sort_unstable();
        names = databases.into_iter().map(keyspace_of).collect();
    }
    if names.is_empty() {
        return Err(Failure::usage_of(
            "export",
            "the cluster has no Redis database; name a keyspace with -k",
        ));
    }
    let list = |name: String| {
        store.switch_keyspace(name.clone());
        Ok((name, store.listing(prefix)?))
    };
    names.into_iter().map(list).collect()
}

/// Fails unless an export without keys is meant, since it usually comes from a wrong keyspace or prefix.
fn check_emptiness(store: &mut Store, asked: &Export, target: &Target<'_>) -> CommandResult {
    if store.options().keyspace.is_empty() {
        let names = keyspaces_with_keys(store, &asked.prefix);
        store.switch_keyspace(String::new());
        let names = names?;
        if !names.is_empty() {
            let text = format!(
                "nothing was exported, but there are keys in {}; name a keyspace with -k",
                names.join(", ")
            );
            return Err(Failure::usage_of("export", &text));
        }
    }
    let question = format!("There are no keys to export. Replace {} with an empty export?", asked.file);
    terminal::confirm(&question, asked.yes || !target.replaces_content())
}

/// The keyspaces in which the user can list a key with this prefix. It leaves the last keyspace selected.
fn keyspaces_with_keys(store: &mut Store, prefix: &str) -> Result<Vec<String>, Error> {
    let mut names = Vec::new();
    for keyspace in store.keyspaces()? {
        store.switch_keyspace(keyspace.name.clone());
        match has_key(store, prefix) {
            Err(error) if Objection::of(&error) == Some(Objection::LacksRight) => {}
            has_key => names.extend(has_key?.then_some(keyspace.name)),
        }
    }
    Ok(names)
}

fn has_key(store: &mut Store, prefix: &str) -> Result<bool, Error> {
    let mut listing = store.listing(prefix)?;
    while let Some(page) = listing.next_page(store)? {
        if !page.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Estimates the number of keys from the cluster's total. Returns `None` if a keyspace or a prefix was given.
fn expected_keys(store: &mut Store, asked: &Export) -> Result<Option<u64>, Failure> {
    if !store.options().keyspace.is_empty() || !asked.prefix.is_empty() {
        return Ok(None);
    }
    let status = ask_status(store)?;
    let copies: u64 = status.nodes.iter().map(|node| node.vitals.keys).sum();
    Ok(Some(copies / u64::from(status.n.max(1))))
}

/// Reads every listed key by quorum and writes it. Only a write error is returned.
///
/// No read is in flight during a write, so a slow reader of the export cannot make one time out.
fn copy(
    store: &mut Store,
    mut listing: Listing,
    writer: &mut Writer<impl Write>,
    mut tally: Tally,
    mut progress: Option<&mut Progress>,
) -> io::Result<Tally> {
    // An error matters only to the collections, which fail with it.
    let reader = Reader::new(store);
    loop {
        let page = match listing.next_page(store) {
            Ok(Some(page)) => page,
            Ok(None) => return Ok(tally),
            Err(error) => {
                return Ok(Tally { objection: Objection::of(&error), gap: Some(error.text), ..tally });
            }
        };
        for batch in batches(&page) {
            copy_batch(store, &reader, batch, writer, &mut tally)?;
            if interrupt::is_raised() {
                return Ok(tally);
            }
            if tally.is_hopeless() {
                return Ok(Tally { gap: Some(stopped(tally.unavailable)), ..tally });
            }
        }
        if let Some(progress) = &mut progress {
            progress.show(tally.done, tally.done);
        }
    }
}

/// Reads some keys and writes them in their order, until Ctrl-C is pressed.
fn copy_batch(
    store: &mut Store,
    reader: &Result<Reader, Error>,
    batch: &[ListedKey],
    writer: &mut Writer<impl Write>,
    tally: &mut Tally,
) -> io::Result<()> {
    let results = store.get_many(batch.iter().map(|listed| &listed.key));
    let is_collection = |result: &Result<Entry, Error>| {
        result.as_ref().is_err_and(|error| error.reason == Some(Reason::WRONG_KIND))
    };
    let mut collections = batch
        .iter()
        .zip(&results)
        .filter(|(_, result)| is_collection(result))
        .map(|(listed, _)| &listed.key[..]);
    let mut opened = Vec::new().into_iter();
    for (ListedKey { key, .. }, result) in batch.iter().zip(&results) {
        let copied = match result {
            Ok(entry) if entry.values.len() > 1 && !writer.holds_siblings() => {
                Err(Error::new(ErrorKind::Usage, NO_SIBLINGS))
            }
            Ok(entry) => {
                entry
                    .values
                    .iter()
                    .try_for_each(|version| writer.write(key, &version.value, version.expiry))?;
                tally.expiring += entry.values.iter().filter(|value| value.expiry.is_some()).count();
                Ok(entry.values.len() as u64)
            }
            Err(error) if !is_collection(result) => Err(error.clone()),
            Err(_) if !writer.holds_collections() => Err(Error::new(ErrorKind::Usage, NO_COLLECTIONS)),
            Err(error) => {
                let whole = reader.clone().and_then(|reader| {
                    if opened.len() == 0 {
                        opened =
                            reader.begin(store, collections.by_ref().take(COLLECTIONS_AT_ONCE)).into_iter();
                    }
                    reader.finish(store, key, opened.next().unwrap_or_else(|| Err(error.clone()))?)
                });
                match whole {
                    Ok(Some(whole)) => write_whole(&whole, writer)?.map(u64::from),
                    Ok(None) => Ok(0),
                    Err(error) => Err(error),
                }
            }
        };
        match copied {
            Ok(values) => {
                tally.unavailable = 0;
                tally.done += u64::from(values > 0);
                tally.values += values;
            }
            Err(_) if interrupt::is_raised() => break,
            Err(error) => {
                tally.note_failure(&error);
                if tally.failed <= FAILURES_TOLD {
                    say(format_args!("gtstore: {} not exported: {error}", quoted(key)));
                }
            }
        }
    }
    Ok(())
}

/// Writes a large string, or a collection slice by slice. The inner result says whether the value had not expired, or
/// that it is damaged. The slices before the damage stay in the file, where the last one shows that more were to come.
fn write_whole(whole: &Whole, writer: &mut Writer<impl Write>) -> io::Result<Result<bool, Error>> {
    let Some(kind) = Kind::of(whole.stored.kind) else {
        let expiry = whole.stored.expiry_ms.map(WallMs);
        return writer.write(&whole.key, &whole.stored.bytes, expiry).map(|()| Ok(true));
    };
    let mut slicer = Slicer::new(whole.key.to_vec(), kind, 0, whole.expiry().map(Lifetime::Until));
    let mut written = Ok(());
    let read = whole.parts(&mut |part| {
        let full = Element::of_part(part).and_then(|element| slicer.add(element));
        if let (Ok(()), Some(record)) = (&written, full) {
            written = writer.write_record(&record);
        }
    });
    written?;
    match read {
        Ok(()) if slicer.is_empty() => Ok(Ok(false)),
        Ok(()) => writer.write_record(&slicer.finish(false)).map(|()| Ok(true)),
        Err(_) => Ok(Err(Error::new(ErrorKind::Refused, "its stored value is damaged"))),
    }
}

/// Splits a page of listed keys by count and by bytes, so that the reads of a batch finish within their timeout.
fn batches(mut page: &[ListedKey]) -> impl Iterator<Item = &[ListedKey]> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let has_room = |listed: &&ListedKey| {
            bytes += listed.value_bytes;
            bytes - listed.value_bytes < IN_FLIGHT_BYTES
        };
        let count = page.iter().take(EXPORT_BATCH).take_while(has_room).count();
        page.split_off(..count).filter(|batch| !batch.is_empty())
    })
}

/// The message for an export that stopped early.
fn stopped(keys: u64) -> String {
    format!(
        "too few owners answered for {keys} keys in a row: the export has stopped. Try again when more nodes are up, \
         or take what a single copy says of each key, which may be old: export -r 1"
    )
}

impl Tally {
    fn note_failure(&mut self, error: &Error) {
        self.failed += 1;
        let exit = exit_of(error);
        self.exit.get_or_insert(exit);
        // These rejections come from nodes that are serving, so they do not show that the cluster is down.
        let is_served = matches!(
            error.reason.map(Rejection::from),
            Some(Rejection::Unreadable { .. } | Rejection::Contended | Rejection::OverLimit)
        );
        let is_lost = exit == Exit::Unavailable && !is_served;
        self.unavailable = if is_lost { self.unavailable + 1 } else { 0 };
    }

    /// Whether the export should stop.
    fn is_hopeless(&self) -> bool {
        self.unavailable >= UNAVAILABLE_KEYS_MAX
    }

    fn is_whole(&self) -> bool {
        self.failed == 0 && self.gap.is_none()
    }

    /// Prints the count on standard error, and what the file lacks.
    fn tell(&self, asked: &Export, form: Form, progress: &Progress) {
        if form == Form::Tabs && self.expiring > 0 {
            say(format_args!(
                "gtstore: tab-separated lines cannot carry the TTL of {}: what is imported from this file \
                 never expires; --format jsonl carries it",
                counted(self.expiring as u64, "value")
            ));
        }
        if form == Form::Snapshot(Server::Redis) && self.expiring_hashes > 0 {
            say(format_args!(
                "gtstore: fields expire in {} of the hashes, so this snapshot needs Redis 7.4 or later; \
                 --format valkey writes one for Valkey 9",
                self.expiring_hashes
            ));
        }
        if asked.is_quiet && self.is_whole() {
            return;
        }
        if self.formulas > 0 {
            let how = if form == Form::Csv { "an apostrophe" } else { "an escape" };
            say(format_args!(
                "in {} of the rows, {how} keeps a spreadsheet from running a cell as a formula; import removes it, and \
                 --raw leaves it out",
                self.formulas
            ));
        }
        if asked.format.is_none() && asked.file.to_ascii_lowercase().ends_with(".json") {
            say(format_args!(
                "{} has one JSON object a line; --format json-array writes one array",
                asked.file
            ));
        }
        let but = if self.is_whole() { "" } else { ", NOT WHOLE" };
        let Self { done, values, failed, .. } = *self;
        let values = if values == done { String::new() } else { format!(" ({})", counted(values, "value")) };
        let keys = counted(done, "key");
        say(format_args!("exported {keys}{values}, {failed} failed{but} ({})", progress.rate(done)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_large_values_few_are_read_at_a_time() {
        for (value_bytes, at_once) in [(1 << 20, 4), (8 << 20, 1), (0, EXPORT_BATCH)] {
            let page = vec![ListedKey::new(b"k", [value_bytes].into_iter()).unwrap(); 1000];
            assert_eq!(batches(&page).next().unwrap().len(), at_once, "values of {value_bytes} bytes");
            assert_eq!(batches(&page).map(<[_]>::len).sum::<usize>(), 1000);
        }
    }

    #[test]
    fn an_export_stops_for_nodes_that_are_away_and_for_no_other_failure() {
        let mut tally = Tally::default();
        let error = |reason| Error { reason, ..Error::new(ErrorKind::Failed, "") };
        for _ in 0..2 * UNAVAILABLE_KEYS_MAX {
            tally.note_failure(&error(Some(Reason::Unreadable { copies: 1 })));
        }
        assert!(!tally.is_hopeless());
        for reason in [None, Some(Reason::NoQuorum)].into_iter().cycle().take(UNAVAILABLE_KEYS_MAX as usize) {
            assert!(!tally.is_hopeless());
            tally.note_failure(&error(reason));
        }
        assert!(tally.is_hopeless() && tally.exit == Some(Exit::Unavailable));
    }
}
