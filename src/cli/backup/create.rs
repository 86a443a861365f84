//! `backup create`: takes a snapshot, and writes it to standard output or as the next backup file of a directory.

use super::connections::Connections;
use super::logins::{self, Fetched};
use super::runs::{CUT, Directory, PARTIAL, io_error};
use super::{Meter, gaps_of, is_disk_full, partial_keyspaces, short_id};
use crate::ask::with_names;
use crate::exit::{CommandResult, Exit, Failure};
use crate::interrupt;
use crate::limits::{BACKUP_NICE, CHAIN_RUNS_MAX, CUTS_MAX};
use crate::output::{Output, cells, joined, object};
use gtstore_backup::{Base, Chain, Cut, Error, Gaps, Head, Nodes, Saving, Tail, Unread, Walk};
use gtstore_client::Store;
use gtstore_net::platform::Platform;
use gtstore_net::whole_file;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Level, Table};
use gtstore_protocol::text::{counted, human_bytes, utc};
use gtstore_protocol::types::{ClusterId, Shard};
use gtstore_protocol::wire::backup::RESTORING;
use gtstore_server::console::say;
use signal_hook::consts::SIGTERM;
use std::fs::{self, File};
use std::io::{self, IsTerminal, Seek, Write};
use std::time::Instant;

pub(crate) struct Create {
    /// A directory, or `-`.
    pub(crate) target: String,
    pub(crate) is_full: bool,
    pub(crate) with_users: bool,
    /// How long to wait for nodes that are away.
    pub(crate) patience_ms: u64,
    pub(crate) is_quiet: bool,
}

/// One `backup create`.
struct Job<'a> {
    nodes: Connections<'a>,
    logins: Fetched,
    is_quiet: bool,
}

/// What an interrupted backup has saved.
struct Begun {
    chain: Chain<File>,
    /// The entries are complete for all shards before this one.
    resumes_at: Shard,
}

/// A backup file that has been written to its end.
struct Saved {
    head: Head,
    tail: Tail,
    bytes: u64,
    held_us: u64,
    is_resumed: bool,
}

impl Saved {
    /// Whether the backup lacks nothing. The nodes record only a complete backup as their last one, so the alert for
    /// overdue backups fires if all recent ones are partial.
    fn is_complete(&self) -> bool {
        self.tail.gaps.is_none()
    }
}

pub(crate) fn create(store: &mut Store, out: &mut Output<'_>, asked: &Create) -> CommandResult {
    interrupt::catch()?;
    interrupt::catch_also(SIGTERM)?;
    if asked.target == "-" && io::stdout().is_terminal() {
        return Err(Failure::usage_of(
            "backup create",
            "standard output is a terminal: redirect it, or name a directory",
        ));
    }
    let began = Instant::now();
    let logins = if asked.with_users { logins::fetch(store) } else { Fetched::default() };
    let mut job =
        Job { nodes: Connections::new(store, asked.patience_ms)?, logins, is_quiet: asked.is_quiet };
    if asked.target == "-" {
        let saved = job.stream(out)?;
        warn(store, &saved);
        if !asked.is_quiet {
            say(sentence(&saved, began));
        }
        return verdict(&saved);
    }
    let directory = Directory::make(&asked.target)?;
    let number = directory.runs.latest().unwrap_or(0).saturating_add(1);
    let saved = job.add_run(&directory, number, asked.is_full).map_err(|error| {
        let next = match error {
            Error::Interrupted | Error::Unavailable(_) => "Repeat the command to go on.",
            _ if is_disk_full(&error) => {
                "No run was added, and the earlier ones are as they were. `gtstore backup prune` makes room."
            }
            _ => "No run was added, and the earlier ones are as they were.",
        };
        Failure::from(error).followed_by(next)
    })?;
    warn(store, &saved);
    report(out, number, &saved, began)?;
    verdict(&saved)
}

impl Job<'_> {
    /// Writes a full backup to `out`. Streamed bytes cannot be taken back, so there is no retry with a new snapshot.
    fn stream(&mut self, out: &mut dyn Write) -> Result<Saved, Error> {
        let cut = Cut::take(&mut self.nodes, Planted::NONE)?;
        let saved = self.save(&cut, (out, "standard output"), (None, None), |_| Ok(()));
        let ended = cut.end(&mut self.nodes, saved.as_ref().is_ok_and(Saved::is_complete));
        saved.and_then(|saved| ended.map(|()| saved))
    }

    /// Writes backup `number` of the directory. Starts over with a new snapshot if the nodes lose theirs, and as a full
    /// backup if the one that it builds on is damaged.
    fn add_run(&mut self, directory: &Directory, number: u64, is_full: bool) -> Result<Saved, Error> {
        let table = self.nodes.table()?;
        let mut base = if is_full { Vec::new() } else { base_in(directory, &table)? };
        let mut interrupted = self.interrupted(directory, &base, table.cluster_id)?;
        let mut cuts = 0;
        loop {
            let (cut, begun) = match interrupted.take() {
                Some((cut, begun)) => (cut, Some(begun)),
                None => (Cut::take(&mut self.nodes, Planted::NONE)?, None),
            };
            let result = at_low_priority(|| self.write_run(&cut, (directory, number), &base, begun));
            if let Err(Error::Interrupted | Error::Unavailable(_)) = result {
                return result;
            }
            directory.remove_unfinished();
            // An error in releasing the snapshot is ignored, because the backup is already on disk or has already
            // failed.
            let _ = cut.end(&mut self.nodes, result.as_ref().is_ok_and(Saved::is_complete));
            cuts += 1;
            match result {
                Err(Error::CutLost(why)) if cuts < CUTS_MAX => {
                    say(format_args!("note: starting over, because {why}"));
                }
                Err(damage @ Error::Damaged { .. }) if !base.is_empty() => {
                    warn_of_damage(&damage);
                    base.clear();
                }
                result => return result,
            }
        }
    }

    fn write_run(
        &mut self,
        cut: &Cut,
        (directory, number): (&Directory, u64),
        base: &[u64],
        begun: Option<Begun>,
    ) -> Result<Saved, Error> {
        let base = (!base.is_empty()).then(|| Chain::open(directory.runs.files(base)?)).transpose()?;
        let ((mut file, name), path) = (directory.begin(PARTIAL)?, directory.file(CUT));
        let note_unread = |unread: &Unread| {
            let mut cut = cut.clone();
            cut.unread.clone_from(unread);
            whole_file::replace(&path, &cut.encode(), 0o600).map_err(|error| io_error(&path, error))
        };
        note_unread(&cut.unread)?;
        let saved = self.save(cut, (&mut file, &name), (base, begun), note_unread)?;
        directory.finish(file, PARTIAL, number).map(|()| saved)
    }

    fn save(
        &mut self,
        cut: &Cut,
        out: (&mut dyn Write, &str),
        (base, mut begun): (Option<Chain<File>>, Option<Begun>),
        note_unread: impl Fn(&Unread) -> Result<(), Error>,
    ) -> Result<Saved, Error> {
        for skipped in cut.table.keyspaces.values().filter(|keyspace| keyspace.name.ends_with(RESTORING)) {
            say(format_args!(
                "warning: the keyspace {:?} is left out, as half restored; rename it if it is not",
                skipped.name
            ));
        }
        let first = begun.as_ref().map(|begun| begun.resumes_at).unwrap_or_default();
        let mut walk = Walk::new(cut, first, &mut self.nodes, Planted::NONE);
        let head = Head {
            logins: self.logins.encoded.clone(),
            ..walk.head(base.as_ref().map(|base| base.head().id))?
        };
        let mut saving = Saving::new(out, &head, base.map(|chain| Base { chain, deletes: cut.deletes() }))?;
        let mut meter = Meter::new("saving", walk.progress().1 as u64, self.is_quiet);
        while let Some(entry) = begun.as_mut().map_or(Ok(None), |begun| begun.chain.next_before(first))? {
            saving.add(&entry)?;
            meter.count(|| (saving.keys(), 0))?;
        }
        let mut noted = cut.unread.clone();
        while let Some(entry) = walk.next_entry()? {
            // Record on disk which nodes and keyspaces could not be read, so that a resumed backup knows what its first
            // part lacks.
            if noted != *walk.unread() {
                noted.clone_from(walk.unread());
                note_unread(&noted)?;
            }
            saving.add(&entry)?;
            meter.count(|| (saving.keys(), walk.progress().0 as u64))?;
        }
        let gaps = Gaps { keyspaces: walk.partial_keyspaces(), users: self.logins.has_failed };
        let (tail, bytes) = saving.finish(walk.unread().nodes.clone(), gaps)?;
        Ok(Saved { head, tail, bytes, held_us: cut.held_us, is_resumed: begun.is_some() })
    }

    /// Returns the backup that an interrupted command has left, if it can be resumed. Otherwise releases its snapshot
    /// at the nodes.
    fn interrupted(
        &mut self,
        directory: &Directory,
        base: &[u64],
        cluster: ClusterId,
    ) -> Result<Option<(Cut, Begun)>, Error> {
        let cut = fs::read(directory.file(CUT)).ok().and_then(|bytes| Cut::decode(bytes.into()).ok());
        let Some(cut) = cut.filter(|cut| cut.table.cluster_id == cluster) else { return Ok(None) };
        let Some(begun) = begun_in(directory, base).filter(|begun| begun.chain.head().id == cut.id) else {
            return cut.end(&mut self.nodes, false).map(|()| None);
        };
        say(format_args!("note: going on with the interrupted backup of {}", utc(cut.at.0)));
        Ok(Some((cut, begun)))
    }
}

/// Runs `work` at low priority, to leave the CPU to nodes and clients on this machine. It uses a separate thread
/// because a priority cannot be raised again, and neither the next snapshot nor the prompt may be slow.
fn at_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let lowered = || {
        let _ = Platform::current().lower_thread_priority(BACKUP_NICE);
        work()
    };
    std::thread::scope(|scope| scope.spawn(lowered).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The numbers of the backups that the next one builds on. Empty if the next one must be a full backup.
fn base_in(directory: &Directory, table: &Table) -> Result<Vec<u64>, Error> {
    let runs = &directory.runs;
    let Some(latest) = runs.latest() else { return Ok(Vec::new()) };
    match runs
        .summary(latest)
        .and_then(|(head, tail)| Ok((head.cluster, tail.gaps.is_some(), runs.chain_of(latest)?)))
    {
        Ok((saved, ..)) if saved != table.cluster_id => {
            say(format_args!(
                "warning: {} is of another cluster, {}, so this run has every key. That cluster's runs are kept",
                runs.name_of(latest),
                short_id(saved)
            ));
        }
        // Release 0.2.0 cannot read a chain with a partial backup, and the cluster may still be downgraded to it.
        Ok((_, true, _)) if table.level < Level::ELEVEN => {}
        Ok((.., chain)) if chain.len() < CHAIN_RUNS_MAX => return Ok(chain),
        Ok(_) => {
            say(format_args!("note: a chain has at most {CHAIN_RUNS_MAX} runs, so this run has every key"));
        }
        Err(damage @ Error::Damaged { .. }) => warn_of_damage(&damage),
        Err(error) => return Err(error),
    }
    Ok(Vec::new())
}

/// Reads what the unfinished backup has saved. Returns `None` if it has saved nothing, does not build on `base`, or is
/// so old that the nodes no longer have its snapshot.
fn begun_in(directory: &Directory, base: &[u64]) -> Option<Begun> {
    let mut partial = File::open(directory.file(PARTIAL)).ok().filter(|_| directory.may_resume())?;
    let resumes_at = Chain::last_shard(&partial, PARTIAL)?;
    partial.rewind().ok()?;
    let files = directory.runs.files(base).ok()?.into_iter().chain([(partial, PARTIAL.to_owned())]);
    Some(Begun { chain: Chain::open(files).ok()?, resumes_at })
}

fn warn_of_damage(damage: &Error) {
    say(format_args!("warning: {damage}. This run has every key, and does not need it"));
}

fn warn(store: &mut Store, Saved { head, tail, .. }: &Saved) {
    if !tail.missed.is_empty() {
        let missed = with_names(store, &format!("node {}", joined(&tail.missed, ", node ")));
        say(format_args!(
            "warning: not read: {missed}. An eventual write that has reached no other owner is missing"
        ));
    }
    if !head.prepared.is_empty() {
        say(format_args!(
            "warning: prepared transactions that wait for a decision, and are left out: {}",
            joined(&head.prepared, ", ")
        ));
    }
}

/// Fails the command if the backup is partial. The file itself is kept.
fn verdict(Saved { head, tail, .. }: &Saved) -> CommandResult {
    let Some(gaps) = gaps_of(head, tail) else { return Ok(()) };
    let text = format!(
        "the run is partial: {gaps}. Everything else is saved. See `gtstore health`, and repeat the command when \
         the servers are back"
    );
    Err(Failure::new(Exit::Partial, text))
}

fn sentence(Saved { head, tail, bytes, .. }: &Saved, began: Instant) -> String {
    let changes = head
        .base
        .map(|_| format!("; {} written and {} deleted since the last run", tail.written, tail.deleted));
    format!(
        "saved {}{} as of {} ({}, {:.1} s){}",
        counted(tail.keys(), "key"),
        if head.logins.is_some() { " and the users" } else { "" },
        utc(head.at.0),
        human_bytes(*bytes),
        began.elapsed().as_secs_f64(),
        changes.unwrap_or_default()
    )
}

fn report(out: &mut Output<'_>, number: u64, saved: &Saved, began: Instant) -> CommandResult {
    let Saved { head, tail, bytes, held_us, is_resumed } = saved;
    let json = object([
        ("run", number.into()),
        ("at_ms", head.at.0.into()),
        ("keys", tail.keys().into()),
        ("written", tail.written.into()),
        ("deleted", tail.deleted.into()),
        ("bytes", (*bytes).into()),
        ("full", head.base.is_none().into()),
        ("resumed", (*is_resumed).into()),
        ("held_ms", (*held_us as f64 / 1e3).into()),
        ("missed_nodes", tail.missed.iter().map(|node| node.0).collect()),
        ("complete", saved.is_complete().into()),
        ("partial_keyspaces", partial_keyspaces(head, tail).into()),
        ("users", head.logins.is_some().into()),
        ("prepared", head.prepared.iter().map(ToString::to_string).collect()),
        ("seconds", began.elapsed().as_secs_f64().into()),
    ]);
    let word = if saved.is_complete() { "OK" } else { "PARTIAL" };
    let row = cells(&[&word, &number, &head.at.0, &tail.keys(), &tail.written, &tail.deleted, bytes]);
    out.report(&format!("{word}, run {number}: {}\n", sentence(saved, began)), &[row], json)
}
