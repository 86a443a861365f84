//! `import redis://HOST`: copies a running Redis or Valkey as a replica would, or by SCAN
//! (`docs/design/mirror.md`, "Moving in from a running Redis").
//!
//! ```text
//!          .-- link or scan --> contents --> survey --> values --.
//! source --+-- link --> commands --> changes --------------------+--> replica --> target --> cluster
//!          '-- source --> DUMP of doubtful keys -----------------'
//! ```
//! This file has the order of the steps, and what the user is told. `origin` finds the servers that have the keys, and
//! `reading` gets their contents. `mover` drives the replica, and `follow` feeds it the commands. `ending` decides when
//! the copy is complete, from what `sentinels` and `group` know of a failover. Without commands, `watch` does that.

mod address;
mod changes;
pub(crate) mod connection;
mod contents;
mod doubt;
mod ending;
mod follow;
mod group;
mod lag;
mod link;
mod lookout;
mod mover;
mod origin;
mod patience;
mod reading;
mod replica;
mod scan;
mod sentinels;
mod shards;
mod source;
mod survey;
mod target;
#[cfg(test)]
mod tests;
mod typed;
mod values;
mod watch;

pub(crate) use address::Address;

use crate::exit::{CommandResult, Exit, Failure};
use crate::interrupt;
use crate::limits::{SNAPSHOT_ATTEMPTS_MAX, SOURCE_PATIENCE_AT_START};
use crate::options::Format;
use crate::output::{Output, bytes_cell, cells, object};
use crate::progress::Progress;
use changes::Name;
use connection::Dialer;
use contents::{Contents, Piece};
use doubt::Doubt;
use follow::Follower;
use gtstore_client::StoreOptions;
use gtstore_protocol::limits::LARGE_VALUE_BYTES_DEFAULT;
use gtstore_protocol::ring::Level;
use gtstore_protocol::text::{counted, printable};
use gtstore_server::console::say;
use link::{Link, Received};
use lookout::Lookout;
use mover::{Counts, Mover, Stop, other_history};
use origin::{Layout, Origin};
use patience::Patience;
use reading::{Halt, Reading};
use replica::Replica;
use sentinels::Sentinels;
use signal_hook::consts::SIGTERM;
use source::{Info, Source, unless_interrupted};
use std::io::{self, ErrorKind, Write};
use std::path::PathBuf;
use std::time::Instant;
use survey::{Size, Survey, inner};
use target::Target;
use values::Room;

const WITHOUT_FOLLOW: &str = "Stop its writers, and import it without --follow";

/// The parsed command.
pub(crate) struct Live {
    pub(crate) address: Address,
    /// The directory of `--source-tls`.
    pub(crate) tls_dir: Option<PathBuf>,
    /// The only database that is copied.
    pub(crate) database: Option<u64>,
    pub(crate) follows: bool,
    pub(crate) prior: Prior,
    pub(crate) skips_unfit: bool,
    pub(crate) is_quiet: bool,
}

/// What becomes of the keys that a keyspace has before the import.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Prior {
    /// They stay, unless the source has them too.
    Kept,
    /// The import is refused if there are any.
    Refused,
    Deleted,
}

/// An import under way.
struct Run<'a> {
    asked: &'a Live,
    origin: Origin,
    /// The servers that are read.
    layout: Layout,
    /// The first of them, which is the only one with `--follow`.
    source: Source,
    counts: Counts,
    /// Looks for a server that replaces the source; `None` without `--follow`.
    lookout: Option<Lookout>,
    /// What the link of the last copy has heard of the source's sentinels.
    sentinels: Option<Sentinels>,
    /// How the source has changed, if that may have left the copy incomplete.
    change: Option<String>,
    /// A server that had to stand still, and whose INFO does not show whether it has.
    unwatched: Option<String>,
}

/// The commands behind a snapshot.
struct Following<'a> {
    link: Link,
    /// The offset of the snapshot, and when it was asked for.
    offset: u64,
    asked_at: Instant,
    /// It gets the replication id that the link had last.
    history: &'a mut Option<String>,
}

pub(crate) fn import(options: &StoreOptions, out: &mut Output<'_>, asked: &Live) -> CommandResult {
    if !options.keyspace.is_empty() && asked.database.is_none() {
        let text = "each database goes into its own redis-N, so leave out -k, or pick one with --database N";
        return Err(Failure::usage_of("import", text));
    }
    let mut origin = origin_of(asked)?;
    let layout = reach(asked, &mut origin)?;
    let (mut run, mut target) = (Run::begin(asked, origin, layout)?, Target::open(options, asked)?);
    let (clock, mut history, mut attempts) = (Progress::new("importing", "keys", None), None, 0);
    loop {
        let copied =
            if asked.follows { run.follow(&mut target, &mut history) } else { run.copy(&mut target) };
        // Only the copies that never come in step are limited.
        attempts = if std::mem::take(&mut run.counts.was_in_step) { 0 } else { attempts + 1 };
        match copied {
            Ok(()) => return run.conclude(out, &clock),
            Err(Stop::Anew(why)) if attempts < SNAPSHOT_ATTEMPTS_MAX => {
                say(format_args!("gtstore: {why}. Copying it anew"));
            }
            Err(Stop::Anew(why)) => return Err(incomplete(Failure::error(why), &target, asked)),
            Err(Stop::Doubted(doubt)) => return Err(doubted(&doubt, &run.source.dialer.address)),
            Err(Stop::Failed(failure)) => return Err(incomplete(failure, &target, asked)),
        }
    }
}

/// `import URL --dry-run`, which needs no cluster, and assumes keyspaces with the default limits.
pub(crate) fn dry_run(out: &mut Output<'_>, asked: &Live) -> CommandResult {
    let mut origin = origin_of(asked)?;
    let mut run = match reach(asked, &mut origin) {
        Ok(layout) => Run::begin(asked, origin, layout)?,
        Err(failure) => return Err(report_unread(out, asked, origin.first.as_ref(), failure)),
    };
    let room = Room { value_bytes_max: LARGE_VALUE_BYTES_DEFAULT, level: Level::NEWEST };
    let is_taken = |database| asked.database.is_none_or(|picked| picked == database);
    let survey = run.read(&|database| is_taken(database).then_some(room)).map(|(_, survey)| survey);
    let info = run.layout.info();
    let survey = survey.map_err(|failure| report_unread(out, asked, Some(&info), failure))?;
    let findings = Vec::from_iter(survey.warnings(&info).into_iter().chain(survey.flaws.iter().cloned()));
    let (fit, unfit) = (survey.total().keys - survey.unfit, survey.unfit);
    let text = format!(
        "{}would import {}, {unfit} failed; nothing was stored\n",
        lines(&findings),
        counted(fit, "value")
    );
    let json =
        object([("would_import", fit.into()), ("failed", unfit.into()), ("findings", findings.into())]);
    out.report(&text, &[cells(&[&fit, &unfit])], json)?;
    if unfit == 0 && survey.left_out(&info).is_empty() { Ok(()) } else { Err(Failure::new(Exit::Usage, "")) }
}

/// Reports what the source's INFO shows, in a dry run that cannot read its keys. Returns the failure to end with.
fn report_unread(out: &mut Output<'_>, asked: &Live, info: Option<&Info>, failure: Failure) -> Failure {
    let Some(info) = info.filter(|_| !interrupt::is_raised()) else { return failure };
    let mut survey = Survey::default();
    for (database, counts) in info.databases().filter(|it| asked.database.is_none_or(|picked| picked == it.0))
    {
        let Size { keys, .. } = survey.databases.entry(database).or_default();
        *keys = keys.saturating_add(inner(counts, "keys").and_then(|count| count.parse().ok()).unwrap_or(0));
    }
    let unchecked =
        format!("{} reports {}, which could not be checked", survey::product(info), survey.census());
    let findings = Vec::from_iter(survey.warnings(info).into_iter().chain([unchecked]));
    let reported = out.report(&lines(&findings), &[], object([("findings", findings.into())]));
    reported.and_then(|()| Ok(out.flush()?)).err().unwrap_or(failure)
}

fn lines(findings: &[String]) -> String {
    findings.iter().map(|finding| printable(finding.as_bytes()) + "\n").collect()
}

fn origin_of(asked: &Live) -> Result<Origin, Failure> {
    interrupt::catch()?;
    interrupt::catch_also(SIGTERM)?;
    Ok(Origin::new(Dialer::new(asked.address.clone(), asked.tls_dir.as_deref()).map_err(Failure::error)?))
}

/// Finds the source's servers. It waits only if one has answered, because otherwise the URL may be wrong.
fn reach(asked: &Live, origin: &mut Origin) -> Result<Layout, Failure> {
    let mut patience = Patience::new(SOURCE_PATIENCE_AT_START);
    loop {
        let borne = match origin.locate() {
            Ok(layout) => return Ok(layout),
            Err(error) if error.kind() == ErrorKind::ResourceBusy => patience.bear(error),
            Err(error) => Err(error),
        };
        borne.map_err(|error| unreadable(asked, &error))?;
    }
}

/// Adds to a failure what it means for the cluster.
fn incomplete(failure: Failure, target: &Target, asked: &Live) -> Failure {
    failure.followed_by(match target.claimed.is_empty() {
        true => "Nothing was imported.",
        false if !asked.follows => "The copy is not complete. The import can be repeated.",
        false => "The copy is not complete, so do not switch to it. Repeat the import with --flush.",
    })
}

/// The failure of a copy that equals its source, where only the user can know whether that is enough.
fn doubted(doubt: &Doubt, source: &Address) -> Failure {
    Failure::error(doubt.to_string()).followed_by(&format!(
        "The cluster has all that {source} has sent, but may lack writes that went to another server. Switch only if \
         you know that none did. Otherwise repeat the import from the present master, with --flush."
    ))
}

impl<'a> Run<'a> {
    /// Fails unless the source can be imported as asked.
    fn begin(asked: &'a Live, origin: Origin, layout: Layout) -> Result<Self, Failure> {
        let (mut source, info) = (Source::new(layout.masters[0].dialer.clone()), &layout.masters[0].info);
        let unfollowable = |what| format!("is {what}, so it cannot be followed. {WITHOUT_FOLLOW}");
        let obstacle = if info.field("gtstore_version").is_some() {
            Some("is a GTStore; use `gtstore mirror` or a backup".to_owned())
        } else if asked.follows && layout.is_cluster() {
            Some(unfollowable("a Redis Cluster"))
        } else {
            (asked.follows && info.is_old()).then(|| unfollowable("older than Redis 7.0"))
        };
        if let Some(obstacle) = obstacle {
            return Err(Failure::new(Exit::Usage, format!("{} {obstacle}", asked.address)));
        }
        if asked.follows {
            // Try the commands that `--follow` may need later, on an arbitrary key. If the source's ACL forbids one of
            // them, the import then fails now rather than halfway through.
            let any = Name { database: 0, key: "gtstore".into() };
            let tried = source.fetch(std::slice::from_ref(&any)).and_then(|_| source.group_counts(&[&any]));
            match tried.and_then(|_| source.keys_of(&["GET".into(), any.key])) {
                Err(error) if patience::is_final(&error) => return Err(unfollowed(asked, &error)),
                Ok(_) | Err(_) => {}
            }
        }
        if layout.is_cluster() {
            let masters = counted(layout.masters.len() as u64, "master");
            say(format_args!(
                "gtstore: {} is a Redis Cluster of {masters}. Its writers must stand still",
                asked.address
            ));
        }
        let lookout = asked.follows.then(|| Lookout::start(source.dialer.clone(), info)).transpose()?;
        Ok(Self {
            asked,
            origin,
            layout,
            source,
            counts: Counts::default(),
            lookout,
            sentinels: None,
            change: None,
            unwatched: None,
        })
    }

    /// Copies the keys that the source has now.
    fn copy(&mut self, target: &mut Target) -> Result<(), Stop> {
        let (contents, survey) = self.read(&|database| target.room(database))?;
        self.check(target, &survey)?;
        let (must_stand_still, was_changed) =
            (contents.is_scanned() || self.layout.is_cluster(), contents.was_changed());
        self.store(target, (contents, &survey), None)?;
        if must_stand_still {
            let change = reading::change_since(&mut self.origin, &self.layout);
            interrupt::check()?;
            let change = change.unwrap_or_else(|error| {
                Some(format!("the source cannot be asked whether it has changed: {error}"))
            });
            self.change =
                change.or_else(|| was_changed.then(|| "the source has changed during the import".to_owned()));
            self.unwatched = reading::unwatched(&self.layout).map(|master| master.dialer.address.to_string());
        }
        Ok(())
    }

    /// Copies one snapshot, and follows the changes behind it. `history` is the replication id of an earlier copy,
    /// which this one replaces.
    fn follow(&mut self, target: &mut Target, history: &mut Option<String>) -> Result<(), Stop> {
        let (asked, asked_at, master) = (self.asked, Instant::now(), &self.layout.masters[0]);
        let mut reading = Reading { asked, origin: &mut self.origin, layout: &self.layout };
        let (Received { file, position }, connection) =
            reading.snapshot(master).map_err(|halt| match halt {
                Halt::Moved => {
                    Failure::error("the source has been replaced: its sentinels have chosen another master")
                }
                Halt::Refused(error) => unfollowed(asked, &error),
                Halt::Failed(error) => unreadable(asked, &error),
            })?;
        if history.as_ref().is_some_and(|history| *history != position.history) {
            return Err(other_history().into());
        }
        let has_subscribers = master.info.number("pubsub_channels") != Some(0);
        let sentinels = Sentinels::new(master.dialer.address.aliases(), has_subscribers, Instant::now())
            .knowing(self.sentinels.as_ref());
        let offset = position.offset;
        let link = Link::open(master.dialer.clone(), connection, position, sentinels)?;
        let contents = Contents { pieces: vec![Piece::snapshot(file, None)] };
        let survey =
            self.survey(&contents, &|database| target.room(database)).map_err(|error| {
                match error.kind() {
                    ErrorKind::Unsupported => unfollowed(asked, &error),
                    _ => refused(&contents, &error),
                }
            })?;
        if history.is_none() {
            self.check(target, &survey)?;
        }
        self.store(target, (contents, &survey), Some(Following { link, offset, asked_at, history }))
    }

    /// Stores the contents in place of any earlier copy, and then follows the source if there is a link.
    fn store(
        &mut self,
        target: &mut Target,
        (contents, survey): (Contents, &Survey),
        following: Option<Following<'_>>,
    ) -> Result<(), Stop> {
        let (offset, earlier) = (following.as_ref().map_or(0, |it| it.offset), target.claimed.clone());
        self.counts.left_out = survey.left_out(&self.layout.info());
        let (link, rest) = following.map(|it| (it.link, (it.asked_at, it.history))).unzip();
        let mut mover = Mover {
            source: &mut self.source,
            target,
            counts: &mut self.counts,
            link,
            replica: Replica::new(),
            lag: None,
            progress: Progress::new("importing", "keys", None),
            is_quiet: self.asked.is_quiet,
            trouble: String::new(),
        };
        let copy = || {
            earlier.iter().try_for_each(|&database| mover.empty(database, offset))?;
            let mut databases = survey.databases.keys().chain(&self.asked.database);
            databases.try_for_each(|&database| mover.claim(database, offset))?;
            mover.load(&contents, offset, survey.total().keys)?;
            drop(contents);
            let (Some(lookout), Some((asked_at, _))) = (&mut self.lookout, &rest) else { return Ok(()) };
            Follower::new(&mut mover, lookout, *asked_at, offset, survey.stream_database).follow()
        };
        let copied = copy();
        mover.progress.clear();
        if let (Some(link), Some((_, history))) = (&mover.link, rest) {
            (*history, self.sentinels) = (Some(link.received().history), Some(link.sentinels()));
        }
        copied
    }

    /// Reads the source and surveys it. A source whose snapshot has a newer version or an unknown type is scanned.
    fn read(&mut self, room_of: &dyn Fn(u64) -> Option<Room>) -> Result<(Contents, Survey), Failure> {
        let mut unsupported = None;
        loop {
            let contents =
                reading::read(self.asked, &mut self.origin, &mut self.layout, unsupported.as_ref())
                    .map_err(|error| unreadable(self.asked, &error))?;
            match self.survey(&contents, room_of) {
                Ok(survey) => return Ok((contents, survey)),
                Err(error) if error.kind() == ErrorKind::Unsupported && unsupported.is_none() => {
                    unsupported = Some(error);
                }
                Err(error) => return Err(refused(&contents, &error)),
            }
        }
    }

    /// Reads the contents through, and says what they have.
    fn survey(&self, contents: &Contents, room_of: &dyn Fn(u64) -> Option<Room>) -> io::Result<Survey> {
        let (mut progress, mut count) = (Progress::new("checking", "keys", None), 0_u64);
        let mut tick = || {
            count += 1;
            if !self.asked.is_quiet && count.is_multiple_of(256) {
                progress.show(count, 0);
            }
            unless_interrupted(&mut io::sink())
        };
        let survey = Survey::of(contents, room_of, &mut tick);
        progress.clear();
        let (survey, what) = (survey?, contents.name());
        if !self.asked.is_quiet {
            let master = &self.layout.masters[0];
            say(format_args!(
                "{} is {}. Its {what} has {}, and {}",
                if self.layout.is_cluster() { &self.asked.address } else { &master.dialer.address },
                printable(survey::product(&master.info).as_bytes()),
                bytes_cell(Format::Table, contents.bytes()?),
                survey.census()
            ));
        }
        Ok(survey)
    }

    /// Reports what would not work or fit here. Fails if something does not fit, unless that is accepted.
    fn check(&self, target: &mut Target, survey: &Survey) -> CommandResult {
        let (shortages, leftovers) = (target.shortages(survey)?, target.leftovers(survey));
        let flaws = survey.flaws.iter().filter(|_| !self.asked.skips_unfit);
        for finding in
            survey.warnings(&self.layout.info()).iter().chain(flaws).chain(&shortages).chain(&leftovers)
        {
            say(format_args!("gtstore: {}", printable(finding.as_bytes())));
        }
        if survey.unreadable > 0 && survey.unreadable == survey.total().keys {
            return Err(Failure::error("none of the source's keys can be read"));
        }
        let unfit = survey.unfit - survey.unreadable;
        if !self.asked.skips_unfit && (unfit > 0 || !shortages.is_empty()) {
            let what = if unfit > 0 { counted(unfit, "key") } else { "the data".to_owned() };
            let text = format!(
                "{what} would not fit. `gtstore keyspace set` changes a database's limits, and --skip-unfit imports \
                 what does fit"
            );
            return Err(Failure::new(Exit::Usage, text));
        }
        survey.databases.keys().chain(&self.asked.database).try_for_each(|&database| target.check(database))
    }

    fn conclude(self, out: &mut Output<'_>, clock: &Progress) -> CommandResult {
        let Counts { keys, expired, changes, fetched, failed, left_out, .. } = self.counts;
        let lacking =
            Vec::from_iter((failed > 0).then(|| counted(failed, "key")).into_iter().chain(left_out));
        let expiries = if expired == 0 { String::new() } else { format!(", {expired} expired") };
        let mut text = format!("imported {}, {failed} failed{expiries}", counted(keys, "value"));
        text += &match self.asked.follows {
            false => format!(" ({})\n", clock.rate(keys)),
            true if !lacking.is_empty() => format!(", and then {}\n", counted(changes, "change")),
            true => format!(", and then {}. The writers can be switched\n", counted(changes, "change")),
        };
        let counts = [("imported", keys), ("failed", failed), ("already_there", 0), ("expired", expired)];
        let mut json = object(counts.map(|(name, count)| (name, count.into())));
        let more =
            [("changes", changes.into()), ("fetched", fetched.into()), ("seconds", clock.seconds().into())];
        json.extend(object(more));
        out.report(&text, &[cells(&[&keys, &failed, &0, &expired])], json)?;
        out.flush()?;
        if let Some(change) = self.change {
            return Err(Failure::error(change).followed_by(
                "The copy may differ from the source, so do not switch to it. Stop the writers, and repeat the import \
                 from the present master, with --flush.",
            ));
        }
        if let Some(server) = self.unwatched {
            let text = format!(
                "it is not known whether {server} was written during the import: its INFO counts no writes"
            );
            return Err(Failure::error(text).followed_by(
                "The cluster has what was read. Switch only if you know that all writers stood still.",
            ));
        }
        match lacking.is_empty() {
            true => Ok(()),
            false => Err(Failure::new(
                Exit::Usage,
                format!("of the source, the cluster lacks {}", lacking.join(", and ")),
            )),
        }
    }
}

/// The failure for contents that cannot be read through.
fn refused(contents: &Contents, error: &io::Error) -> Failure {
    let refused = || Failure::error(format!("the source's {} is refused: {error}", contents.name()));
    interrupt::check().err().unwrap_or_else(refused)
}

/// The failure for a source that refuses what only `--follow` needs.
fn unfollowed(asked: &Live, error: &io::Error) -> Failure {
    unreadable(asked, error).followed_by(&format!("It cannot be followed like this. {WITHOUT_FOLLOW}."))
}

fn unreadable(asked: &Live, error: &io::Error) -> Failure {
    if let Err(interrupted) = interrupt::check() {
        return interrupted;
    }
    let is_closed = matches!(error.kind(), ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset);
    let advice = if is_closed && !asked.address.is_tls { "; if it needs TLS, use rediss://" } else { "" };
    Failure::error(format!("cannot import {}: {error}{advice}", asked.address))
}
