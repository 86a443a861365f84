//! `gtstore mirror`: a watch of one cluster whose events are written to another.
//!
//! ```text
//! take the lock -> load the record -> watch from its position -> apply each batch -> save the position each second
//!       ^------------------------ the lock is lost, or the record has changed -----------------'
//! ```
//! | file | owns |
//! |---|---|
//! | `apply` | the writes at the target |
//! | `record` | the position, which is stored at the target |
//! | `metrics` | the lag and the counts |
//! | `reports` | telling the source of them |

mod apply;
mod metrics;
mod record;
mod reports;

use crate::ask::{fitted, keyspace_name};
use crate::exit::{CommandResult, Exit, Failure, warn};
use crate::limits::{MIRROR_LEASE, MIRROR_PAUSE, MIRROR_SAVE_MS, MIRROR_WAIT_MS};
use crate::{interrupt, suggest};
use apply::Ends;
use gtstore_client::{
    Credentials, Durability, Error, ErrorKind, Key, KeyspaceSettings, Lock, Reason, Store, StoreOptions,
    Target, WatchEvent, WatchFrom, Watched,
};
use gtstore_net::{clock, random};
use gtstore_protocol::client::keyspaces::KeyspaceCall;
use gtstore_protocol::ring::{KeyspaceLimits, LimitsChoice, Table};
use gtstore_protocol::text::counted;
use gtstore_protocol::types::{Instant, KeyspaceId};
use gtstore_server::console::say;
use metrics::{Figures, Metrics};
use record::Record;
use signal_hook::consts::SIGTERM;
use std::sync::atomic::Ordering::Relaxed;

pub(crate) struct Mirror {
    /// The target's seeds.
    pub(crate) to: String,
    /// The name of the copy, if it differs.
    pub(crate) name: Option<String>,
    pub(crate) tls: Option<String>,
    pub(crate) user: Option<String>,
    pub(crate) metrics: Option<String>,
    pub(crate) replaces: bool,
    pub(crate) is_quiet: bool,
}

/// A mirror that runs.
struct Run<'a> {
    ends: Ends<'a>,
    /// The target's keyspace of records and locks.
    records: Store,
    /// The source's cluster and keyspace, as the record has them.
    source: String,
    name: String,
    /// It holds only until the first record is written.
    replaces: bool,
    figures: &'a Figures,
    is_quiet: bool,
    /// The last failure that was reported and when, unless something has succeeded since.
    warned_at: Option<(Instant, String)>,
    /// Identifies this process in the record.
    holder: String,
    /// It has lost the lock while it was writing.
    has_overstayed: bool,
}

pub(crate) fn mirror(source: &mut Store, asked: &Mirror) -> CommandResult {
    let metrics = Metrics::start(asked.metrics.as_deref())?;
    let mut run = Run::prepare(source, asked, &metrics.figures)?;
    reports::start(run.ends.source, asked, &run.name, &metrics.figures)?;
    // So that the lock is released.
    interrupt::catch()?;
    interrupt::catch_also(SIGTERM)?;
    loop {
        let failure = match run.take_turn() {
            Ok(()) => continue,
            Err(failure) => failure,
        };
        metrics.figures.is_active.store(false, Relaxed);
        interrupt::check()?;
        match failure.cause.as_deref().filter(|error| may_pass(error)) {
            Some(error) => run.rest(error)?,
            None => return Err(failure),
        }
    }
}

fn may_pass(error: &Error) -> bool {
    matches!(error.kind, ErrorKind::Failed | ErrorKind::Unknown | ErrorKind::Timeout)
}

/// It ends the turn. The next one fills an empty keyspace, and refuses any other.
fn copy_is_replaced() -> Failure {
    Error::new(ErrorKind::Failed, "the copy has been deleted, renamed or made anew").into()
}

fn credentials(asked: &Mirror) -> Result<Credentials, Failure> {
    let variable = |name| std::env::var(name).ok().filter(|value: &String| !value.is_empty());
    let credentials = asked.tls.as_ref().map(Credentials::from_dir).transpose()?.unwrap_or_default();
    Ok(match (&asked.user, variable("GTSTORE_TO_PASSWORD"), variable("GTSTORE_TO_TOKEN")) {
        (Some(user), Some(password), _) => credentials.with_password(user, password),
        (Some(_), None, _) => return Err(Failure::usage_of("mirror", "--to-user needs GTSTORE_TO_PASSWORD")),
        (None, _, Some(token)) => credentials.with_token(token),
        (None, _, None) => credentials,
    })
}

/// Makes a keyspace of the target, and waits until its nodes know of it.
fn create(store: &mut Store, settings: KeyspaceSettings, limits: LimitsChoice) -> Result<(), Error> {
    let name = keyspace_name(store.options()).to_owned();
    let call = KeyspaceCall::create(store.table(Target::Manager)?, &name, settings)?;
    store.keyspace_call(call.limited(limits)?)?;
    let until = clock::mono().after(MIRROR_LEASE);
    while store.get("?").is_err_and(|error| error.reason == Some(Reason::UnknownKeyspace))
        && clock::mono() < until
    {
        std::thread::sleep(MIRROR_PAUSE);
    }
    Ok(())
}

/// A copy gets the source's limit on values if that is raised. It gets no lower limit and no bound, with which
/// it would refuse or evict keys that the source has.
fn limits_of_copy(table: &Table, source: KeyspaceId) -> LimitsChoice {
    let bytes_max = table.limits_of(source).value_bytes_max.max(KeyspaceLimits::DEFAULT.value_bytes_max);
    LimitsChoice { value_bytes_max: Some(bytes_max), ..LimitsChoice::default() }
}

impl<'a> Run<'a> {
    /// Checks both ends, and makes the keyspaces that the target lacks.
    fn prepare(source: &'a mut Store, asked: &Mirror, figures: &'a Figures) -> Result<Self, Failure> {
        let (table, from) = (source.table(Target::Any)?, keyspace_name(source.options()).to_owned());
        let (id, keyspace) = table.keyspace(&from).ok_or_else(|| suggest::keyspace(&table, &from))?;
        let (name, credentials) = (asked.name.clone().unwrap_or_else(|| from.clone()), credentials(asked)?);
        let open = |keyspace: &str| {
            let (keyspace, timeout_ms) = (keyspace.to_owned(), source.options().timeout_ms);
            interrupt::open_store_with(
                StoreOptions { keyspace, timeout_ms, ..StoreOptions::new(&asked.to) },
                credentials.clone(),
            )
        };
        let (mut target, mut records) = (open(&name)?, open(record::KEYSPACE)?);
        let at_target = |error| Failure::of("the target", &error);
        let there = target.table(Target::Any).map_err(at_target)?;
        if there.cluster_id == table.cluster_id && name == from {
            let text = "the target is this cluster; name another with --to, or another keyspace with --as";
            return Err(Failure::usage_of("mirror", text));
        }
        if name == record::KEYSPACE {
            return Err(Failure::usage_of(
                "mirror",
                &format!("the copy cannot be {name:?}; name another with --as"),
            ));
        }
        match there.keyspace(&name) {
            None => create(&mut target, fitted(id, keyspace.settings, there.n), limits_of_copy(&table, id))
                .map_err(at_target)?,
            Some((copy, it))
                if copy.is_strong() == id.is_strong()
                    && it.settings.conflict == keyspace.settings.conflict => {}
            Some(_) => {
                let text =
                    format!("the target's keyspace {name:?} is of another kind; name a new one with --as");
                return Err(Failure::new(Exit::Conflict, text));
            }
        }
        if there.keyspace(record::KEYSPACE).is_none() {
            create(
                &mut records,
                KeyspaceSettings::strong(there.usual_n(), Durability::Sync),
                LimitsChoice::default(),
            )
            .map_err(at_target)?;
        }
        Ok(Self {
            source: source_of(&table, id),
            ends: Ends { source, target, is_strong: id.is_strong() },
            records,
            name,
            replaces: asked.replaces,
            figures,
            is_quiet: asked.is_quiet,
            warned_at: None,
            holder: format!("{:032x}", random::id()?),
            has_overstayed: false,
        })
    }

    /// Mirrors for as long as this process has the lock. Returns at once if another has it.
    fn take_turn(&mut self) -> CommandResult {
        if self.has_overstayed {
            self.undo_late_writes()?;
        }
        let Some(lock) = self.records.try_lock(format!("{}/lock", self.name), MIRROR_LEASE, MIRROR_PAUSE)?
        else {
            self.report("the lock is held, by another mirror or one that has just died");
            return interrupt::check();
        };
        let (mut record, is_empty) = self.load()?;
        self.figures.is_active.store(true, Relaxed);
        self.note(format_args!(
            "mirroring {} to the target's {}",
            keyspace_name(self.ends.source.options()),
            self.name
        ));
        let followed = self.follow(&lock, &mut record, is_empty);
        self.has_overstayed = !lock.is_held();
        followed
    }

    /// If another mirror has taken over, this one may have written over its newer states. So all keys are copied again.
    fn undo_late_writes(&mut self) -> CommandResult {
        let mut record = Record::load(&mut self.records, &self.name)?;
        if record.holder != self.holder && record.source == self.source {
            record.clear(self.source.clone(), record.copy);
            record.save(&mut self.records, None)?;
        }
        self.has_overstayed = false;
        Ok(())
    }

    /// Takes the record over. Returns it, and whether the copy is known to be empty.
    fn load(&mut self) -> Result<(Record, bool), Failure> {
        let (mut record, name) = (Record::load(&mut self.records, &self.name)?, self.name.clone());
        if record.is_barred {
            let text = format!(
                "mirrors to {name:?} are barred; at the target, 'gtstore -k mirrors del {name}' allows them, and \
                 the first then needs --replace"
            );
            return Err(Failure::new(Exit::Conflict, text));
        }
        let is_gone = || Failure::new(Exit::Conflict, format!("the target's keyspace {name:?} is gone"));
        let (copy, mut is_empty) = (self.ends.copy_id()?.ok_or_else(is_gone)?, false);
        if record.source != self.source || record.copy != copy {
            is_empty = self.ends.target.keys("")?.next().transpose()?.is_none();
            // Also under a running mirror: another keyspace may have been renamed or restored to the copy's name.
            if !is_empty && !self.replaces {
                let text = format!(
                    "the target's keyspace {name:?} has keys that are not from this keyspace. To delete or overwrite \
                     them, run this once with --replace; to keep them, name another keyspace with --as"
                );
                return Err(Failure::new(Exit::Conflict, text));
            }
            record.clear(self.source.clone(), copy);
        }
        if record.position.is_none() {
            self.figures.forget_lag();
        }
        record.holder.clone_from(&self.holder);
        record.save(&mut self.records, None)?;
        self.replaces = false;
        Ok((record, is_empty))
    }

    fn follow(&mut self, lock: &Lock, record: &mut Record, is_empty: bool) -> CommandResult {
        let mut watches = self.ends.source.watches(MIRROR_WAIT_MS)?;
        watches.begin(
            Watched::prefix(""),
            record.position.clone().map_or(WatchFrom::Present, WatchFrom::Position),
        )?;
        // A batch is made after it was asked for, so its lag counts from then at most.
        let (mut asked_at, mut save_at) = (clock::mono(), Instant(0));
        let (mut is_listing, mut may_have_strays) = (false, !is_empty);
        loop {
            let Some((_, batch)) = watches.next_batch(clock::mono().after(MIRROR_LEASE / 4))? else {
                self.report(watches.trouble().unwrap_or("the source does not answer"));
                continue;
            };
            let made_after = std::mem::replace(&mut asked_at, clock::mono());
            if batch.events.contains(&WatchEvent::Reset) {
                self.check_source()?;
                may_have_strays |= std::mem::replace(&mut is_listing, true);
                self.figures.resets.fetch_add(1, Relaxed);
                self.note("copying all keys");
            }
            apply::check(lock)?;
            if batch.events.iter().any(|event| event.key().is_some()) {
                let keys = self.write_to_copy(lock, record, |ends| ends.apply(&batch.events, lock))?;
                self.figures.keys.fetch_add(keys as u64, Relaxed);
            }
            self.end_warning();
            if batch.events.contains(&WatchEvent::Synced) {
                if std::mem::take(&mut is_listing) && std::mem::replace(&mut may_have_strays, true) {
                    self.delete_strays(lock, record)?;
                }
                self.note(format_args!(
                    "caught up, after {}",
                    counted(self.figures.keys.load(Relaxed), "key")
                ));
                save_at = Instant(0);
            }
            if is_listing {
                continue;
            }
            let lag_us = batch.lag_ms.map(|ms| u64::from(ms) * 1000);
            lag_us.inspect(|&us| self.figures.complete(Instant(made_after.0.saturating_sub(us))));
            record.position = batch.position.or(record.position.take());
            if clock::mono() >= save_at {
                self.save(record)?;
                save_at = clock::mono().after_ms(MIRROR_SAVE_MS);
            }
        }
    }

    /// Writes go by name, so each attempt first checks that no other keyspace has taken that of the copy.
    fn write_to_copy<T>(
        &mut self,
        lock: &Lock,
        record: &Record,
        write: impl Fn(&mut Ends<'_>) -> Result<T, Error>,
    ) -> Result<T, Failure> {
        self.insist(lock, |ends| (ends.copy_id()? == Some(record.copy)).then(|| write(ends)).transpose())?
            .ok_or_else(copy_is_replaced)
    }

    fn save(&mut self, record: &mut Record) -> CommandResult {
        if self.ends.copy_id()? != Some(record.copy) {
            return Err(copy_is_replaced());
        }
        let until_ms = self.figures.lag_us().map(|us| clock::wall().0.saturating_sub(us.div_ceil(1000)));
        Ok(record.save(&mut self.records, until_ms)?)
    }

    /// A source that was deleted by mistake, and made anew, must not take its copy with it.
    fn check_source(&mut self) -> CommandResult {
        let (table, name) = (self.ends.source.table(Target::Any)?, keyspace_name(self.ends.source.options()));
        if table.keyspace(name).is_some_and(|(id, _)| source_of(&table, id) == self.source) {
            return Ok(());
        }
        let text = format!(
            "{name:?} is another keyspace now: it was made anew, or emptied by a large FLUSHDB. The copy is kept; \
             run this once with --replace to drop it"
        );
        Err(Failure::new(Exit::Conflict, text))
    }

    /// After a reset, deletes the keys that the source has lost meanwhile. Asking it for each takes no memory.
    fn delete_strays(&mut self, lock: &Lock, record: &Record) -> CommandResult {
        let (mut listing, mut deleted) = (self.ends.target.listing("")?, 0);
        while let Some(page) = listing.next_page(&mut self.ends.target)? {
            let keys: Vec<Key> = page.into_iter().map(|listed| listed.key).collect();
            let strays = self.insist(lock, |ends| ends.strays(&keys))?;
            // After the reads, which go by name: a source that was made anew meanwhile lacks every key.
            self.check_source()?;
            self.write_to_copy(lock, record, |ends| ends.write(&strays))?;
            deleted += strays.len() as u64;
        }
        self.figures.keys.fetch_add(deleted, Relaxed);
        if deleted > 0 {
            warn(format_args!("deleted {} that the source lacks", counted(deleted, "key")));
        }
        Ok(())
    }

    /// Repeats a step until it succeeds, for as long as the lock is held.
    fn insist<T>(
        &mut self,
        lock: &Lock,
        step: impl Fn(&mut Ends<'_>) -> Result<T, Error>,
    ) -> Result<T, Failure> {
        loop {
            apply::check(lock)?;
            match step(&mut self.ends) {
                Ok(done) => return Ok(done),
                // A collection that is replaced while it is copied gives a conflict.
                Err(error) if may_pass(&error) || error.kind == ErrorKind::Conflict => self.rest(&error)?,
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn rest(&mut self, error: &Error) -> CommandResult {
        interrupt::check()?;
        self.report(&error.text);
        interrupt::sleep(MIRROR_PAUSE)
    }

    /// Warns of each new reason, but not more often than once in a lease.
    fn report(&mut self, why: &str) {
        let now = clock::mono();
        if self.warned_at.as_ref().is_none_or(|(at, last)| last != why && now >= at.after(MIRROR_LEASE)) {
            self.warned_at = Some((now, why.to_owned()));
            warn(format_args!("the mirror waits: {why}"));
        }
    }

    fn end_warning(&mut self) {
        if self.warned_at.take().is_some() {
            say("note: the mirror goes on");
        }
    }

    fn note(&self, text: impl std::fmt::Display) {
        if !self.is_quiet {
            say(text);
        }
    }
}

fn source_of(table: &Table, keyspace: KeyspaceId) -> String {
    format!("{}/{}", table.cluster_id, keyspace.0)
}
