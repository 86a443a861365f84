//! `backup create`: takes a cut, and writes it to standard output or as the next run of a directory.

use super::connections::Connections;
use super::runs::{Directory, io_error};
use super::{Meter, logins};
use crate::exit::{CommandResult, Failure};
use crate::interrupt;
use crate::limits::{BACKUP_NICE, CHAIN_RUNS_MAX, CUTS_MAX};
use crate::output::{Output, cells, joined, object};
use bytes::Bytes;
use gtstore_backup::{Chain, Cut, Error, Head, Nodes, Saving, Tail, Walk};
use gtstore_client::Store;
use gtstore_net::whole_file;
use gtstore_protocol::limits::backup::CUT_KEPT_MS;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::text::{counted, human_bytes, utc};
use gtstore_protocol::types::{ClusterId, NodeId, Shard};
use gtstore_protocol::wire::backup::RESTORING;
use gtstore_server::console::say;
use signal_hook::consts::SIGTERM;
use std::fs::{self, File};
use std::io::{self, IsTerminal, Seek, Write};
use std::time::{Duration, Instant};

/// The run that is being written, and its cut.
const PARTIAL: &str = "partial";
const CUT: &str = "cut";

pub(crate) struct Create {
    /// A directory, or `-`.
    pub(crate) target: String,
    pub(crate) is_full: bool,
    pub(crate) with_users: bool,
    pub(crate) is_quiet: bool,
}

/// One `backup create`.
struct Job<'a> {
    nodes: Connections<'a>,
    logins: Option<Bytes>,
    is_quiet: bool,
}

/// What an interrupted run has saved: its chain, which is right up to a shard.
type Begun = (Chain<File>, Shard);

/// A run that is whole.
struct Saved {
    head: Head,
    tail: Tail,
    bytes: u64,
    held_us: u64,
    is_resumed: bool,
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
    let (began, logins) = (Instant::now(), asked.with_users.then(|| logins::fetch(store)).transpose()?);
    let mut job = Job { nodes: Connections::new(store)?, logins, is_quiet: asked.is_quiet };
    if asked.target == "-" {
        let saved = job.stream(out)?;
        warn(&saved);
        if !asked.is_quiet {
            say(sentence(&saved, began));
        }
        return Ok(());
    }
    let directory = Directory::make(&asked.target)?;
    let number = directory.runs.latest().unwrap_or(0).saturating_add(1);
    let saved = job.add_run(&directory, number, asked.is_full).map_err(|error| {
        let next = match error {
            Error::Interrupted | Error::Unavailable(_) => "Repeat the command to go on.",
            _ => "No run was added, and the earlier ones are as they were.",
        };
        Failure::from(error).followed_by(next)
    })?;
    warn(&saved);
    report(out, number, &saved, began)
}

impl Job<'_> {
    /// A stream cannot be taken back, so it has one cut.
    fn stream(&mut self, out: &mut dyn Write) -> Result<Saved, Error> {
        let cut = Cut::take(&mut self.nodes, Planted::NONE)?;
        let saved = self.save(&cut, (out, "standard output"), (None, None), |_| Ok(()));
        let ended = cut.end(&mut self.nodes, saved.is_ok());
        saved.and_then(|saved| ended.map(|()| saved))
    }

    /// Starts over with a new cut if the nodes lose one, and without the base if that is damaged.
    fn add_run(&mut self, directory: &Directory, number: u64, is_full: bool) -> Result<Saved, Error> {
        let cluster = self.nodes.table()?.cluster_id;
        let mut base = if is_full { Vec::new() } else { base_in(directory, cluster)? };
        let mut interrupted = self.interrupted(directory, &base, cluster)?;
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
            [PARTIAL, CUT].into_iter().for_each(|name| drop(fs::remove_file(directory.file(name))));
            // The run is whole, or has failed, whatever the nodes say now.
            let _ = cut.end(&mut self.nodes, result.is_ok());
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
        let note_missed = |missed: Vec<NodeId>| {
            let mut cut = cut.clone();
            cut.missed = missed;
            whole_file::replace(&path, &cut.encode(), 0o600).map_err(|error| io_error(&path, error))
        };
        note_missed(cut.missed.clone())?;
        let saved = self.save(cut, (&mut file, &name), (base, begun), note_missed)?;
        directory.finish((&file, PARTIAL), number).map(|()| saved)
    }

    fn save(
        &mut self,
        cut: &Cut,
        out: (&mut dyn Write, &str),
        (base, mut begun): (Option<Chain<File>>, Option<Begun>),
        note_missed: impl Fn(Vec<NodeId>) -> Result<(), Error>,
    ) -> Result<Saved, Error> {
        for skipped in cut.table.keyspaces.values().filter(|keyspace| keyspace.name.ends_with(RESTORING)) {
            say(format_args!(
                "warning: the keyspace {:?} is left out, as half restored; rename it if it is not",
                skipped.name
            ));
        }
        let first = begun.as_ref().map(|(_, shard)| *shard).unwrap_or_default();
        let mut walk = Walk::new(cut, first, &mut self.nodes, Planted::NONE);
        let head =
            Head { logins: self.logins.clone(), ..walk.head(base.as_ref().map(|base| base.head().id))? };
        let mut saving = Saving::new(out, &head, base)?;
        let mut meter = Meter::new("saving", walk.progress().1 as u64, self.is_quiet);
        while let Some(entry) = begun.as_mut().map_or(Ok(None), |(chain, _)| chain.next_before(first))? {
            saving.add(&entry)?;
            meter.count(|| (saving.keys(), 0))?;
        }
        let mut missed = walk.missed().len();
        while let Some(entry) = walk.next_entry()? {
            if std::mem::replace(&mut missed, walk.missed().len()) != missed {
                note_missed(walk.missed().iter().copied().collect())?;
            }
            saving.add(&entry)?;
            meter.count(|| (saving.keys(), walk.progress().0 as u64))?;
        }
        let (tail, bytes) = saving.finish(walk.missed().clone())?;
        Ok(Saved { head, tail, bytes, held_us: cut.held_us, is_resumed: begun.is_some() })
    }

    /// The run that an earlier command has left, if it can go on. Otherwise its cut is ended.
    fn interrupted(
        &mut self,
        directory: &Directory,
        base: &[u64],
        cluster: ClusterId,
    ) -> Result<Option<(Cut, Begun)>, Error> {
        let cut = fs::read(directory.file(CUT)).ok().and_then(|bytes| Cut::decode(bytes.into()).ok());
        let Some(cut) = cut.filter(|cut| cut.table.cluster_id == cluster) else { return Ok(None) };
        let Some(begun) = begun_in(directory, base).filter(|(chain, _)| chain.head().id == cut.id) else {
            return cut.end(&mut self.nodes, false).map(|()| None);
        };
        say(format_args!("note: going on with the interrupted backup of {}", utc(cut.at.0)));
        Ok(Some((cut, begun)))
    }
}

/// Leaves the CPU to nodes and clients on this machine. It takes a thread, because a priority cannot be raised again,
/// and neither the next cut nor the prompt may be slow.
fn at_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let lowered = || {
        let _ = rustix::process::nice(BACKUP_NICE);
        work()
    };
    std::thread::scope(|scope| scope.spawn(lowered).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The chain that the next run builds on; empty if it must have every key.
fn base_in(directory: &Directory, cluster: ClusterId) -> Result<Vec<u64>, Error> {
    let runs = &directory.runs;
    let Some(latest) = runs.latest() else { return Ok(Vec::new()) };
    match runs.summary(latest).and_then(|(head, _)| Ok((head.cluster, runs.chain_of(latest)?))) {
        Ok((saved, _)) if saved != cluster => {
            say(format_args!(
                "note: {} is of another cluster, so this run has every key",
                runs.name_of(latest)
            ));
        }
        Ok((_, chain)) if chain.len() < CHAIN_RUNS_MAX => return Ok(chain),
        Ok(_) => {
            say(format_args!("note: a chain has at most {CHAIN_RUNS_MAX} runs, so this run has every key"));
        }
        Err(damage @ Error::Damaged { .. }) => warn_of_damage(&damage),
        Err(error) => return Err(error),
    }
    Ok(Vec::new())
}

/// What the partial run has, if it has anything, builds on this base, and the nodes may still have its cut.
fn begun_in(directory: &Directory, base: &[u64]) -> Option<Begun> {
    let mut partial = File::open(directory.file(PARTIAL)).ok()?;
    let age = partial.metadata().ok()?.modified().ok()?.elapsed().ok()?;
    let shard = Chain::last_shard(&partial, PARTIAL).filter(|_| age < Duration::from_millis(CUT_KEPT_MS))?;
    partial.rewind().ok()?;
    let files = directory.runs.files(base).ok()?.into_iter().chain([(partial, PARTIAL.to_owned())]);
    Some((Chain::open(files).ok()?, shard))
}

fn warn_of_damage(damage: &Error) {
    say(format_args!("warning: {damage}. This run has every key, and does not need it"));
}

fn warn(Saved { head, tail, .. }: &Saved) {
    if !tail.missed.is_empty() {
        say(format_args!(
            "warning: not read: node {}. An eventual write that has reached no other owner is missing",
            joined(&tail.missed, ", node ")
        ));
    }
    if !head.prepared.is_empty() {
        say(format_args!(
            "warning: prepared transactions that wait for a decision, and are left out: {}",
            joined(&head.prepared, ", ")
        ));
    }
}

fn sentence(Saved { head, tail, bytes, .. }: &Saved, began: Instant) -> String {
    let changes = head
        .base
        .map(|_| format!("; {} written and {} deleted since the last run", tail.written, tail.deleted));
    format!(
        "saved {} as of {} ({}, {:.1} s){}",
        counted(tail.keys(), "key"),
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
        ("prepared", head.prepared.iter().map(ToString::to_string).collect()),
        ("seconds", began.elapsed().as_secs_f64().into()),
    ]);
    let row = cells(&[&"OK", &number, &head.at.0, &tail.keys(), &tail.written, &tail.deleted, bytes]);
    out.report(&format!("OK, run {number}: {}\n", sentence(saved, began)), &[row], json)
}
