//! Carries out what the [`Replica`] decides: it writes the batches to the cluster, fetches from the source the keys
//! whose state in the cluster is uncertain ("doubtful"), and retries after temporary failures.

use super::changes::Name;
use super::contents::{Contents, STRAY};
use super::doubt::Doubt;
use super::lag::Lag;
use super::link::{End, Link};
use super::replica::Replica;
use super::source::Source;
use super::survey::unselectable;
use super::target::Target;
use super::values::{self, Read};
use crate::exit::{Exit, Failure, exit_of};
use crate::files::FAILURES_TOLD;
use crate::interrupt;
use crate::limits::{FETCHED_KEYS_MAX, MOVE_IN_FLIGHT_MAX, SOURCE_RETRY_AFTER, SOURCE_SILENCE_MAX};
use crate::progress::Progress;
use gtstore_client::store::IN_FLIGHT_BYTES;
use gtstore_net::clock;
use gtstore_protocol::limits::cli::INTERRUPT_POLL;
use gtstore_protocol::text::quoted;
use gtstore_server::console::say;
use gtstore_values::rdb::snapshot::{Item, Key};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

/// Copies a running Redis (the source) into the cluster: one snapshot, and with `--follow` the changes after it.
pub(super) struct Mover<'a> {
    pub(super) source: &'a mut Source,
    pub(super) target: &'a mut Target,
    pub(super) counts: &'a mut Counts,
    /// The replication stream that follows the snapshot; `None` without `--follow`.
    pub(super) link: Option<Link>,
    pub(super) replica: Replica,
    /// How far the copy is behind; `None` until the snapshot is stored.
    pub(super) lag: Option<Lag>,
    pub(super) progress: Progress,
    pub(super) is_quiet: bool,
    /// The text of the last temporary failure that was printed, so that it is not printed again at each retry.
    pub(super) trouble: String,
}

#[derive(Default)]
pub(super) struct Counts {
    /// The keys of the snapshot that were stored.
    pub(super) keys: u64,
    /// The keys of the snapshot that had expired.
    pub(super) expired: u64,
    /// The commands of the source that have changed the copy.
    pub(super) changes: u64,
    /// How often a key was fetched.
    pub(super) fetched: u64,
    /// The keys that the source has and the copy lacks.
    pub(super) failed: u64,
    /// Those of them that were at a master which does not have their slot.
    strays: u64,
    /// What else the source has and the copy lacks, each as a noun.
    pub(super) left_out: BTreeSet<String>,
    /// When the user first pressed Ctrl-C, which tells `--follow` to end once everything is copied.
    pub(super) ending_since: Option<Instant>,
    /// Whether the present copy has been in step with the source.
    pub(super) was_in_step: bool,
    told: u64,
}

/// Why the copying of the source has stopped.
pub(super) enum Stop {
    Failed(Failure),
    /// The import must start over with a new snapshot of the source. The text gives the reason.
    Anew(&'static str),
    /// The copy equals the source, but the writers may have used another server.
    Doubted(Doubt),
}

impl<T: Into<Failure>> From<T> for Stop {
    fn from(failure: T) -> Self {
        Stop::Failed(failure.into())
    }
}

impl Mover<'_> {
    /// Stores contents that have been checked, are of the source's `offset`, and have `total` keys to be stored.
    pub(super) fn load(&mut self, contents: &Contents, offset: u64, total: u64) -> Result<(), Stop> {
        let (mut seen, mut stopped) = (0, None);
        self.progress = Progress::new("importing", "keys", Some(total));
        (self.counts.keys, self.counts.expired, self.counts.strays) = (0, 0, 0);
        let walked = contents.walk(&mut |item, read| {
            let Item::Key(key) = item else { return Ok(()) };
            seen += u64::from(self.load_key(&key, read, offset, &mut stopped)?);
            if !self.is_quiet && seen % 256 == 0 {
                self.progress.show(seen, seen);
            }
            Ok(())
        });
        stopped.map_or(Ok(()), Err)?;
        walked?;
        self.settle()?;
        self.tell_rejected();
        self.counts.keys = (seen - self.counts.expired).saturating_sub(self.counts.failed);
        Ok(())
    }

    /// Makes sure that a database's keyspace is ready for the changes from `offset` on.
    pub(super) fn claim(&mut self, database: u64, offset: u64) -> Result<(), Stop> {
        if self.target.claimed.contains(&database) {
            return Ok(());
        }
        let has_keys = loop {
            match self.target.claim(database) {
                // Retry an unavailable cluster only once the snapshot is stored (`lag` is set). Before that, fail at
                // once: the cause may be a wrong address, and little work is lost by running the import again.
                Err(failure)
                    if self.lag.is_some() && matches!(failure.exit, Exit::Unavailable | Exit::Unknown) =>
                {
                    self.endure(failure, SOURCE_RETRY_AFTER)?;
                }
                claimed => break claimed?,
            }
        };
        if !self.is_quiet {
            self.say(format_args!(
                "database {database} goes into the keyspace {}",
                self.target.keyspace(database)
            ));
        }
        if let Some(warning) = unselectable(database).filter(|_| self.lag.is_some()) {
            self.say(format_args!("gtstore: {warning}"));
        }
        if has_keys { self.empty(database, offset) } else { Ok(()) }
    }

    /// Deletes the keys that a database had at `offset`.
    pub(super) fn empty(&mut self, database: u64, offset: u64) -> Result<(), Stop> {
        self.settle()?;
        while let Err(failure) = self.target.announce_emptying(database) {
            if failure.exit != Exit::Unavailable {
                return Err(failure.into());
            }
            self.endure(failure, SOURCE_RETRY_AFTER)?;
        }
        let mut names =
            Vec::from_iter(self.replica.unfit().filter(|name| name.database == database).cloned());
        let mut listing = None;
        loop {
            for name in names.drain(..) {
                self.replica.run(offset, &name, vec!["DEL".into(), name.key.clone()]);
            }
            self.settle()?;
            let page =
                listing.take().map_or_else(|| self.target.listing(database), Ok).and_then(|mut open| {
                    self.target.next_page(database, &mut open).inspect(|_| listing = Some(open))
                });
            match page {
                Ok(Some(page)) => names = page,
                Ok(None) => return Ok(()),
                Err(error) if exit_of(&error) == Exit::Unavailable => {
                    self.endure(error.into(), SOURCE_RETRY_AFTER)?;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.replica.queued_keys() >= MOVE_IN_FLIGHT_MAX || self.replica.queued_bytes() >= IN_FLIGHT_BYTES
    }

    /// Writes all queued commands to the cluster. Then it fetches from the source each key whose state in the cluster
    /// is uncertain ("doubtful") and writes that too, until no such key is left.
    pub(super) fn settle(&mut self) -> Result<(), Stop> {
        loop {
            self.look_up()?;
            let mut trouble = None;
            while self.replica.queued_keys() > 0 {
                let mut batches = self.replica.take_batches();
                let wave = self.target.run(&mut batches)?;
                batches.into_iter().zip(wave.outcomes).for_each(|(batch, it)| self.replica.report(batch, it));
                trouble = trouble.or(wave.trouble);
                self.look_up()?;
            }
            self.replica.rest();
            self.tell_rejected();
            if let Some(error) = trouble {
                // A write that was reported as failed may still be on its way. Wait until it can no longer arrive, or
                // it could overwrite the fresh value that is fetched and written next.
                self.endure(Failure::of("the cluster", &error), self.target.write_lifetime())?;
            }
            if self.replica.doubtful().next().is_none() {
                return Ok(());
            }
            self.fetch()?;
        }
    }

    /// Repeats a question to the source until it is answered.
    pub(super) fn ask<T>(
        &mut self,
        mut question: impl FnMut(&mut Source) -> io::Result<T>,
    ) -> Result<T, Stop> {
        loop {
            match question(self.source) {
                Ok(answer) => return Ok(answer),
                Err(error) => self.bear(&error)?,
            }
        }
    }

    /// Handles an error from the source. It pauses so that the caller can retry, or fails if a retry would not help.
    pub(super) fn bear(&mut self, error: &io::Error) -> Result<(), Stop> {
        let failure = Failure::error(format!("the source: {error}"));
        match error.kind() {
            _ if interrupt::is_raised() => self.look_up(),
            ErrorKind::PermissionDenied | ErrorKind::InvalidData => Err(failure.into()),
            _ if self.is_end_overdue() => Err(failure.into()),
            _ => self.endure(failure, SOURCE_RETRY_AFTER),
        }
    }

    pub(super) fn say(&self, line: impl Display) {
        self.progress.clear();
        say(line);
    }

    /// Does the periodic checks of a long wait: it handles Ctrl-C, prints the news of the replication link, and updates
    /// the progress line. Fails if the link has ended.
    pub(super) fn look_up(&mut self) -> Result<(), Stop> {
        if self.lag.is_none() || self.counts.ending_since.is_some() {
            interrupt::check()?;
        } else if interrupt::clear() {
            self.counts.ending_since = Some(Instant::now());
            self.say("ending as soon as the source's writers have stopped and all is copied; Ctrl-C again gives up");
        }
        let Some(link) = &self.link else { return Ok(()) };
        link.take_news().iter().for_each(|line| self.say(line));
        if let Some(lag) = self.lag.as_ref().filter(|_| !self.is_quiet) {
            let (seconds, bytes) = (lag.time(Instant::now()).as_secs_f64(), lag.bytes());
            self.progress
                .say(&format_args!("lag {seconds:.1} s, {bytes} bytes; {} changes", self.counts.changes));
        }
        match link.end() {
            None => Ok(()),
            Some(End::Gap) => Err(Stop::Anew(
                "the source no longer has the changes that were missed; a larger repl-backlog-size avoids that",
            )),
            Some(End::OtherHistory) => Err(other_history().into()),
            Some(End::Replaced(master)) => Err(Failure::error(format!(
                "the source has been replaced: its sentinels have made {master} the master. Import from there"
            ))
            .into()),
            Some(End::Failed(why)) => {
                Err(Failure::error(format!("the source cannot be followed: {why}")).into())
            }
        }
    }

    /// Whether to stop waiting for an unreachable source: Ctrl-C was pressed more than `SOURCE_SILENCE_MAX` ago, and
    /// the copy has not been known to be up to date for that long either.
    fn is_end_overdue(&self) -> bool {
        self.counts.ending_since.is_some_and(|since| since.elapsed() > SOURCE_SILENCE_MAX)
            && self.lag.as_ref().is_none_or(|lag| lag.time(Instant::now()) > SOURCE_SILENCE_MAX)
    }

    /// Queues a key of the contents, and returns whether its database is imported. If the copying stops meanwhile, it
    /// fails and leaves the reason in `stopped`.
    fn load_key(
        &mut self,
        key: &Key,
        read: Read<'_>,
        offset: u64,
        stopped: &mut Option<Stop>,
    ) -> io::Result<bool> {
        let Some(room) = self.target.room(key.database) else { return Ok(false) };
        let name = Name { database: key.database, key: key.name.clone() };
        // The slot's own master may have a key of this name, which must stay.
        if key.value_type == STRAY {
            self.counts.strays += 1;
            self.tell_left_out(&name, &values::flaw_of_key(key).unwrap_or_default());
            return Ok(true);
        }
        let flaw = values::copy(key, room, read, &mut |commands| {
            commands.into_iter().for_each(|words| self.replica.load(offset, &name, words));
            *stopped = self.settle_if_full().err();
            if stopped.is_some() { Err(ErrorKind::Other.into()) } else { Ok(()) }
        })?;
        match flaw {
            Some(why) => self.replica.reject(&name, why),
            None if key.expiry_ms.is_some_and(|ms| ms <= clock::wall().0) => self.counts.expired += 1,
            None => {}
        }
        Ok(true)
    }

    fn settle_if_full(&mut self) -> Result<(), Stop> {
        if self.is_full() { self.settle() } else { Ok(()) }
    }

    /// Fetches some doubtful keys, and queues their values.
    fn fetch(&mut self) -> Result<(), Stop> {
        if self.link.is_none() {
            return Err(Failure::new(Exit::Unknown, "the outcome of a write is unknown").into());
        }
        let names = Vec::from_iter(self.replica.doubtful().take(FETCHED_KEYS_MAX).cloned());
        let fetched = self.ask(|source| source.fetch(&names))?;
        // Use the fetched values only once the replication stream has reached the offset at which they were read.
        // Otherwise a failover of the source could discard writes that these values already contain.
        let offset = fetched.position.offset;
        while let Some(link) = &self.link {
            let received = link.received();
            if received.history != fetched.position.history {
                return self
                    .endure(Failure::error("the source has another replication id"), SOURCE_RETRY_AFTER);
            }
            if received.offset >= offset {
                break;
            }
            link.wait_beyond(received.offset, INTERRUPT_POLL);
            self.look_up()?;
        }
        for (name, dumped) in names.iter().zip(fetched.values) {
            let Some(room) = self.target.room(name.database) else { continue };
            match values::fetched(name, dumped, room, &mut self.counts.left_out) {
                Ok(commands) => self.replica.refresh(offset, name, commands),
                Err(why) => {
                    self.replica.refresh(offset, name, Vec::new());
                    self.replica.reject(name, why);
                }
            }
            self.counts.fetched += 1;
        }
        Ok(())
    }

    /// Prints a temporary failure, and waits for `time` so that the caller can retry. Without `--follow` there are no
    /// retries, and the failure is returned instead.
    fn endure(&mut self, failure: Failure, time: Duration) -> Result<(), Stop> {
        if self.link.is_none() {
            return Err(failure.into());
        }
        if self.trouble != failure.text {
            self.say(format_args!("gtstore: {failure}; trying again"));
            self.trouble = failure.text;
        }
        let since = Instant::now();
        while since.elapsed() < time {
            std::thread::sleep(INTERRUPT_POLL);
            self.look_up()?;
        }
        Ok(())
    }

    fn tell_rejected(&mut self) {
        self.counts.failed = self.replica.unfit().len() as u64 + self.counts.strays;
        for (name, why) in self.replica.take_rejected() {
            self.tell_left_out(&name, &why);
        }
    }

    fn tell_left_out(&mut self, Name { database, key }: &Name, why: &str) {
        self.counts.told += 1;
        if self.counts.told <= FAILURES_TOLD {
            self.say(format_args!("gtstore: {} in database {database} not imported: {why}", quoted(key)));
        }
    }
}

/// The failure for a source that is no longer the one that was copied. It may have lost its data, so the copy is kept.
pub(super) fn other_history() -> Failure {
    Failure::error(
        "the source has restarted or was replaced, and cannot say what has changed. The cluster keeps what was copied; \
         if the source or its successor has the data, import that anew",
    )
}
