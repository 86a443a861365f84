//! `import`: opens the files, passes their records to the cluster or to a dry run, and reports the result.

use super::FAILURES_TOLD;
use super::databases::{Route, Router, keyspace_of};
use super::feed::{Event, Feed};
use super::load::{Load, Tally};
use super::read::{Origin, aof, databases_in};
use super::record::{Content, Found, Place, Record, refusal};
use super::repeats::Repeats;
use crate::exit::{CommandResult, Exit, Failure};
use crate::options::{Databases, Format, Import};
use crate::output::{Output, object};
use crate::progress::Progress;
use crate::{interrupt, terminal};
use gtstore_client::{Store, StoreOptions};
use gtstore_net::clock;
use gtstore_ports::redis::run::DATABASES;
use gtstore_protocol::limits::cli::INTERRUPT_POLL;
use gtstore_protocol::text::{counted, escaped, human_span, json_bytes, quoted};
use gtstore_server::console::say;
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// How many records a dry run shows.
const RECORDS_SHOWN: usize = 10;

/// An import under way.
struct Run<'a> {
    asked: &'a Import,
    /// The keyspace of `-k`; empty if none was named.
    chosen: String,
    /// The keyspace that records currently go to. It changes when a record comes from another Redis database.
    route: Route,
    /// The databases whose own keyspaces are known to exist.
    provided: BTreeSet<u64>,
    /// The databases of Redis in the regular files, and in the pipes so far.
    databases: BTreeSet<u64>,
    tally: Tally,
    /// Detects repeated keys; `None` under `--quiet`.
    repeats: Option<Repeats>,
    progress: Progress,
    /// The total size in bytes of the files that are finished.
    done_bytes: u64,
    /// Whether the latest key had expired. A collection's first slice decides this for all its slices.
    has_expired: bool,
}

/// Where the records of a file go.
enum Destination<'a, 'b> {
    Cluster(&'a mut Load<'b>),
    /// A dry run, which keeps the first records to show them.
    Preview(&'a mut Vec<Record>),
}

pub(crate) fn import(store: &mut Store, out: &mut Output<'_>, asked: &Import) -> CommandResult {
    let mut run = Run::begin(asked, store.options(), "importing")?;
    let ended = store.loading(|store| {
        asked.files.iter().try_for_each(|file| {
            let waker = store.waker();
            let mut load = Load::new(store)?;
            // If waking fails, the poll is broken too and reports the error.
            let ended = run.read(file, Destination::Cluster(&mut load), move || drop(waker.wake()));
            // Even after an error, the requests in flight are awaited and counted.
            let drained = load.drain(&mut run.tally);
            if interrupt::is_raised() {
                return Err(run.interrupted(file, load.first_in_flight()));
            }
            load.check_heard(name_of(file)).and(ended).and(drained)
        })
    });
    store.switch_keyspace(run.chosen.clone());
    run.progress.clear();
    if !interrupt::is_raised() {
        run.print_count(out, ended.is_ok())?;
    }
    run.conclude(out, ended)
}

/// `import FILE... --dry-run`, which needs no cluster.
pub(crate) fn dry_run(options: &StoreOptions, out: &mut Output<'_>, asked: &Import) -> CommandResult {
    let (mut run, mut first) = (Run::begin(asked, options, "reading")?, Vec::new());
    let ended = asked.files.iter().try_for_each(|file| {
        let thread = std::thread::current();
        run.read(file, Destination::Preview(&mut first), move || thread.unpark())
    });
    run.progress.clear();
    if ended.is_ok() {
        run.print_preview(out, &first)?;
    }
    run.conclude(out, ended)
}

fn name_of(file: &str) -> &str {
    if file == "-" { "standard input" } else { file }
}

fn cannot_open(file: &str, error: &io::Error) -> Failure {
    Failure::error(format!("cannot open {file}: {error}"))
}

/// Opens a file, and returns its size if it is a regular file, or else 0. `position` then tracks how many bytes of it
/// have been read.
fn open(file: &str, position: &Arc<AtomicU64>) -> Result<(Origin, u64), Failure> {
    if file == "-" {
        terminal::check_stdin()?;
        return Ok((Origin::Stream(Box::new(io::stdin())), 0));
    }
    // Opening a named pipe waits for its writer.
    let path = file.to_owned();
    let opened = interrupt::abandoning(|| File::open(path))?.map_err(|error| cannot_open(file, &error))?;
    Ok(match opened.metadata().ok().filter(fs::Metadata::is_file) {
        Some(metadata) => (Origin::File(opened, Arc::clone(position)), metadata.len()),
        None => (Origin::Stream(Box::new(opened)), 0),
    })
}

/// Scans the `regular` files (those that are not pipes) in advance, and returns the Redis databases that they have keys
/// in. It does so only if the user has named several files and a keyspace, and has not said where databases go. Fails
/// if two databases would share that keyspace, so that this is noticed before anything is imported.
fn survey<'a>(
    asked: &Import,
    regular: impl Iterator<Item = &'a str>,
    is_named: bool,
) -> Result<BTreeSet<u64>, Failure> {
    let mut all = BTreeSet::new();
    if !is_named || asked.files.len() < 2 || asked.choices.databases != Databases::Unsaid {
        return Ok(all);
    }
    for file in regular {
        let (origin, _) = open(file, &Arc::default())?;
        let (name, choices) = (file.to_owned(), asked.choices.clone());
        // The import ends at a file that cannot be read, and says why when it gets there.
        let Ok(found) = interrupt::abandoning(move || databases_in(origin, &name, &choices))? else { break };
        let mut router = Router::new(Databases::Unsaid, is_named).among(all.clone());
        let refused = |why: String| Failure::new(Exit::Usage, format!("nothing was imported: {file}: {why}"));
        router.survey(found.clone()).map_err(refused)?;
        all.extend(found);
    }
    Ok(all)
}

impl<'a> Run<'a> {
    /// Prepares the import. Fails before anything is imported if a file is missing, or is only a part of an
    /// append-only directory.
    fn begin(asked: &'a Import, options: &StoreOptions, verb: &'static str) -> Result<Self, Failure> {
        if asked.choices.databases == Databases::Each && !options.keyspace.is_empty() {
            let text = "--database all puts each database into its own redis-N, so leave out -k";
            return Err(Failure::usage_of("import", text));
        }
        if asked.choices.databases == Databases::Merged && options.keyspace.is_empty() {
            return Err(Failure::usage_of("import", "--merge-databases needs a keyspace; name one with -k"));
        }
        let size_of = |file: &String| match file.as_str() {
            "-" => Ok(None),
            _ => fs::metadata(file)
                .map(|metadata| metadata.is_file().then_some(metadata.len()))
                .map_err(|error| cannot_open(file, &error)),
        };
        let sizes: Vec<Option<u64>> = asked.files.iter().map(size_of).collect::<Result<_, _>>()?;
        for file in &asked.files {
            aof::check_path(file).map_err(|error| {
                Failure::new(Exit::Usage, format!("nothing was imported: {file}: {error}"))
            })?;
        }
        interrupt::catch()?;
        let regular = asked.files.iter().zip(&sizes).filter_map(|(file, size)| size.map(|_| file.as_str()));
        let databases = survey(asked, regular, !options.keyspace.is_empty())?;
        let progress = Progress::new(verb, "values", sizes.into_iter().sum());
        let repeats = (!asked.is_quiet).then(Repeats::default);
        Ok(Self {
            asked,
            chosen: options.keyspace.clone(),
            route: Route::Chosen,
            provided: BTreeSet::new(),
            databases,
            tally: Tally::default(),
            repeats,
            progress,
            done_bytes: 0,
            has_expired: false,
        })
    }

    /// Passes on the records of one file, until it ends or the servers stop replying.
    fn read(
        &mut self,
        file: &str,
        mut to: Destination<'_, '_>,
        wake: impl Fn() + Send + 'static,
    ) -> CommandResult {
        let (name, position) = (name_of(file), Arc::default());
        let (origin, bytes) = open(file, &position)?;
        let mut feed = Feed::start(origin, file.to_owned(), self.asked.choices.clone(), wake)?;
        if self.asked.files.len() > 1 {
            self.tally.label = format!("{name}, ");
        }
        let mut router =
            Router::new(self.asked.choices.databases, !self.chosen.is_empty()).among(self.databases.clone());
        let refused = |why: String, count| unreadable(name, &refusal(why), count);
        let mut count = 0u64;
        let notes = loop {
            interrupt::check()?;
            match (feed.next_event(), &mut to) {
                (None, Destination::Cluster(load)) => load.wait(&mut self.tally)?,
                (None, Destination::Preview(_)) => std::thread::park_timeout(INTERRUPT_POLL),
                (Some(Event::Recognised(_)), _) if self.asked.is_quiet => {}
                (Some(Event::Recognised(what)), _) => self.say(format_args!("{name} is taken for {what}")),
                (Some(Event::Checked(databases)), to) => {
                    let own = router.survey(databases).map_err(|why| refused(why, 0))?;
                    own.into_iter().try_for_each(|database| self.provide(database, to))?;
                }
                (Some(Event::Found(Found { place, database, parsed })), to) => {
                    let Some(route) = router.route(database).map_err(|why| refused(why, count))? else {
                        continue;
                    };
                    self.follow(route, to)?;
                    match parsed {
                        Ok(record) => self.take(place, record, to, name)?,
                        Err(why) => self.tally.fail(place, Exit::Usage, &why),
                    }
                    count += 1;
                    // Reading the clock for each record would show in a profile.
                    if !self.asked.is_quiet && (count < 1000 || count.is_multiple_of(16)) {
                        let at = self.done_bytes + position.load(Ordering::Relaxed);
                        self.progress.show(self.tally.stored + self.tally.there, at);
                    }
                }
                (Some(Event::Ended(ended)), _) => {
                    break ended.map_err(|error| unreadable(name, &error, count))?;
                }
            }
        };
        router.check_pick().map_err(|why| refused(why, count))?;
        notes.all.iter().for_each(|note| self.say(format_args!("gtstore: {name}: {note}")));
        let is_chosen = self.asked.choices.value.is_some() || self.asked.choices.takes_row;
        if notes.lacks_keys || (notes.has_left_out && !is_chosen) {
            self.say(format_args!("gtstore: {name}: not all of its data is imported"));
            self.tally.exit.get_or_insert(Exit::Usage);
        }
        self.databases = router.all();
        self.done_bytes += bytes;
        Ok(())
    }

    /// Makes sure that the keyspace for a Redis database exists, and prints its name the first time.
    fn provide(&mut self, database: u64, to: &mut Destination<'_, '_>) -> CommandResult {
        if !self.provided.insert(database) {
            return Ok(());
        }
        let is_new = match to {
            Destination::Cluster(load) => load.provide(database, &mut self.tally)?,
            Destination::Preview(_) => false,
        };
        let (keyspace, new) = (keyspace_of(database), if is_new { "new " } else { "" });
        if database >= DATABASES {
            self.say(format_args!(
                "database {database} goes into the {new}keyspace {keyspace}; clients must SELECT that name"
            ));
        } else if !self.asked.is_quiet {
            self.say(format_args!("database {database} goes into the {new}keyspace {keyspace}"));
        }
        Ok(())
    }

    /// Directs the following records to the keyspace of `route`.
    fn follow(&mut self, route: Route, to: &mut Destination<'_, '_>) -> CommandResult {
        if std::mem::replace(&mut self.route, route) == route {
            return Ok(());
        }
        let keyspace = match route {
            Route::Chosen => self.chosen.clone(),
            Route::Own(database) => self.provide(database, to).map(|()| keyspace_of(database))?,
        };
        match to {
            Destination::Cluster(load) => load.switch(keyspace, &mut self.tally),
            Destination::Preview(_) => Ok(()),
        }
    }

    fn take(
        &mut self,
        place: Place,
        record: Record,
        to: &mut Destination<'_, '_>,
        name: &str,
    ) -> CommandResult {
        let (is_first, is_last) = match &record.value {
            Content::String(_) => (true, true),
            Content::Slice(slice) => (slice.offset == 0, !slice.has_more),
        };
        if is_first {
            self.has_expired = record.lifetime.is_some_and(|lifetime| lifetime.left_ms(clock::wall()) == 0);
            self.tally.expired += u64::from(self.has_expired);
        }
        if self.has_expired {
            return Ok(());
        }
        let replaces = !matches!(to, Destination::Cluster(load) if !load.replaces());
        if let Some(repeats) = self.repeats.as_mut().filter(|_| is_first && replaces) {
            repeats.take(self.route, &record.key, &self.tally.label, place);
        }
        match to {
            Destination::Cluster(load) => {
                load.submit(place, record, &mut self.tally)?;
                load.check_heard(name)
            }
            Destination::Preview(first) => {
                self.tally.stored += u64::from(is_last);
                if is_first && first.len() < RECORDS_SHOWN {
                    first.push(record);
                }
                Ok(())
            }
        }
    }

    fn say(&self, line: impl std::fmt::Display) {
        self.progress.clear();
        say(line);
    }

    /// The failure for an interrupted import, which says how far it got. `in_flight` is the position of the first
    /// record whose outcome is unknown.
    fn interrupted(&self, file: &str, in_flight: Option<Place>) -> Failure {
        let open =
            in_flight.map(|place| format!("; from {place} of {} on, some may be stored", name_of(file)));
        let text = format!(
            "interrupted after storing {}{}. The import can be repeated",
            counted(self.tally.stored, "value"),
            open.unwrap_or_default()
        );
        Failure::new(Exit::Interrupted, text)
    }

    fn print_count(&self, out: &mut Output<'_>, has_ended: bool) -> CommandResult {
        let Tally { stored, there, expired, failed, .. } = self.tally;
        match out.format {
            Format::Json => {
                let line = object([
                    ("imported", stored.into()),
                    ("failed", failed.into()),
                    ("already_there", there.into()),
                    ("expired", expired.into()),
                    ("seconds", self.progress.seconds().into()),
                ]);
                out.json(line)
            }
            Format::Plain => Ok(writeln!(out, "{stored}\t{failed}\t{there}\t{expired}")?),
            // Nothing was read, so only the error is printed.
            Format::Table if !has_ended && stored + there + expired + failed == 0 => Ok(()),
            Format::Table => {
                let also = also(there, "already there") + &also(expired, "expired");
                let (values, rate) = (counted(stored, "value"), self.progress.rate(stored + there));
                Ok(writeln!(out, "imported {values}, {failed} failed{also} ({rate})")?)
            }
        }
    }

    fn print_preview(&self, out: &mut Output<'_>, first: &[Record]) -> CommandResult {
        let Tally { stored, expired, failed, .. } = self.tally;
        let mut records: Vec<Value> = Vec::new();
        for Record { key, value, lifetime } in first {
            let ttl_ms = lifetime.map(|lifetime| lifetime.left_ms(clock::wall()));
            match out.format {
                Format::Json => {
                    let mut record = Map::new();
                    json_bytes(&mut record, "key", key);
                    match value {
                        Content::String(value) => json_bytes(&mut record, "value", value),
                        Content::Slice(slice) => record.extend(object([("type", slice.kind.name().into())])),
                    }
                    record.extend(ttl_ms.map(|ms| ("ttl_ms".to_owned(), ms.into())));
                    records.push(record.into());
                }
                Format::Plain => writeln!(out, "{}\t{}", escaped(key), shown(value, escaped))?,
                Format::Table => {
                    let ttl = ttl_ms
                        .map(|ms| format!(", for {}", human_span(ms.div_ceil(1000))))
                        .unwrap_or_default();
                    writeln!(out, "  {} = {}{ttl}", quoted(key), shown(value, quoted))?;
                }
            }
        }
        match out.format {
            Format::Json => {
                let counts = [("would_import", stored), ("failed", failed), ("expired", expired)];
                let mut line = object(counts.map(|(name, count)| (name, count.into())));
                line.insert("first".to_owned(), records.into());
                out.json(line)
            }
            Format::Plain => Ok(()),
            Format::Table => {
                let (values, expired) = (counted(stored, "value"), also(expired, "expired"));
                Ok(writeln!(out, "would import {values}, {failed} failed{expired}; nothing was stored")?)
            }
        }
    }

    /// The command's result: the exit code of the first failure, and the message of what ended it.
    fn conclude(self, out: &mut dyn Write, ended: CommandResult) -> CommandResult {
        // Flush, so that the result precedes any message on standard error.
        out.flush()?;
        if let Some(note) = self.repeats.as_ref().and_then(Repeats::note) {
            say(format_args!("gtstore: {note}"));
        }
        if self.tally.failed > FAILURES_TOLD {
            say(format_args!("gtstore: {} more failed", self.tally.failed - FAILURES_TOLD));
        }
        match (self.tally.exit.filter(|_| !interrupt::is_raised()), ended) {
            (None, ended) => ended,
            (Some(exit), Ok(())) => Err(Failure::new(exit, "")),
            (Some(exit), Err(failure)) => Err(Failure { exit, ..failure }),
        }
    }
}

/// A value as a dry run prints it.
fn shown(value: &Content, show: fn(&[u8]) -> String) -> String {
    match value {
        Content::String(value) => show(value),
        Content::Slice(slice) => slice.describe(),
    }
}

fn also(count: u64, what: &str) -> String {
    if count == 0 { String::new() } else { format!(", {count} {what}") }
}

/// The failure of a file that was given up after `count` records.
fn unreadable(name: &str, error: &io::Error, count: u64) -> Failure {
    let exit = if error.kind() == ErrorKind::InvalidData { Exit::Usage } else { Exit::Error };
    let what = if count == 0 { "nothing" } else { "nothing more" };
    Failure::new(exit, format!("{what} of {name} was imported: {error}"))
}
