//! `backup prune`: removes the backups that no [`History`] keeps. At every moment, each one that is left can be
//! restored.

use super::inspect::check;
use super::runs::{Catalog, Directory, Runs, no_backup};
use super::spare::Spare;
use super::{Meter, is_disk_full, short_id};
use crate::exit::{CommandResult, Exit, Failure};
use crate::interrupt;
use crate::output::{Output, cells, joined, object};
use gtstore_backup::{Error, Head, History, Saving};
use gtstore_protocol::text::{counted, human_bytes};
use gtstore_server::console::say;
use signal_hook::consts::SIGTERM;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::num::NonZeroUsize;

/// The name of the temporary file into which a kept incremental backup is rewritten as a full one.
pub(super) const DRAFT: &str = "pruned";

pub(crate) struct Prune {
    pub(crate) directory: String,
    /// How many of each cluster's latest backups are kept; `None` keeps all.
    pub(crate) keep: Option<NonZeroUsize>,
    /// From `--forget`: a prefix of the id of a cluster whose backups are all removed.
    pub(crate) forget: Option<String>,
    /// From `--spare`: a directory on another disk, where backups are merged if the backup directory is full.
    pub(crate) spare: Option<String>,
    /// From `--allow-shrink`: the run from before a cluster has lost most of its keys goes like any other.
    pub(crate) allows_shrink: bool,
    pub(crate) is_quiet: bool,
}

/// One `backup prune`.
struct Pruning<'a> {
    directory: Directory,
    asked: &'a Prune,
}

pub(crate) fn prune(out: &mut Output<'_>, asked: &Prune) -> CommandResult {
    interrupt::catch()?;
    interrupt::catch_also(SIGTERM)?;
    let mut pruning = Pruning { directory: Directory::lock(&asked.directory)?, asked };
    let before = pruning.directory.runs.numbers().count() as u64;
    if before == 0 {
        return Err(no_backup(&asked.directory));
    }
    let result = pruning.run();
    let kept = pruning.directory.runs.numbers().count() as u64;
    let removed = before.saturating_sub(kept);
    result.map_err(|failure| match removed {
        0 => failure.followed_by("Nothing was removed."),
        _ => failure.followed_by(&format!("Removed before that: {}.", counted(removed, "run"))),
    })?;
    let text = format!("OK, removed {}, and kept {kept}\n", counted(removed, "run"));
    out.report(
        &text,
        &[cells(&[&"OK", &removed, &kept])],
        object([("removed", removed.into()), ("kept", kept.into())]),
    )
}

impl Pruning<'_> {
    fn run(&mut self) -> CommandResult {
        let Catalog { mut histories, unknown } = self.directory.runs.catalog();
        for error in unknown {
            // After an I/O error, the unreadable file may be intact and depend on the other backups, so stop.
            let Error::Damaged { .. } = error else { return Err(error.into()) };
            say(format_args!(
                "warning: {error}. Its cluster is unknown, so it stays until you delete the file"
            ));
        }
        let _ = fs::remove_file(self.directory.file(DRAFT));
        if !self.directory.may_resume() {
            self.directory.remove_unfinished();
        }
        if let Some(start) = &self.asked.forget {
            self.forget(start, &mut histories)?;
        }
        for History { cluster, runs } in histories.iter().rev().skip(1) {
            let (id, last) = (short_id(*cluster), runs.last().map_or(0, |run| run.number));
            say(format_args!(
                "note: run {last} is the last of another cluster, {id}, whose runs are counted by themselves; \
                 --forget {id} removes them"
            ));
        }
        let Some(count) = self.asked.keep else { return Ok(()) };
        // Prune every cluster even if one fails, so that one cluster's damaged backups do not let another's fill the
        // disk.
        let results: Vec<CommandResult> = histories.iter().map(|history| self.thin(history, count)).collect();
        results.into_iter().collect()
    }

    /// Removes all backups of the cluster whose id begins with `start`, provided that another cluster has a backup that
    /// can be restored.
    fn forget(&mut self, start: &str, histories: &mut Vec<History>) -> CommandResult {
        let all = joined(histories.iter().map(|history| short_id(history.cluster)), ", ");
        let named: Vec<History> =
            histories.extract_if(.., |it| it.cluster.to_string().starts_with(start)).collect();
        let [history] = &named[..] else {
            let text = format!(
                "{start:?} does not name one cluster of {}; it has runs of {all}",
                self.asked.directory
            );
            return Err(Failure::new(Exit::NotFound, text));
        };
        let Some(left) = histories.iter().rev().find_map(History::last_complete) else {
            let text =
                format!("no other cluster has a complete run in {}; take one first", self.asked.directory);
            return Err(Failure::new(Exit::Conflict, text));
        };
        check(&self.directory.runs, left.number, self.asked.is_quiet)?;
        Ok(self.remove_unneeded(history, &BTreeSet::new())?)
    }

    /// Removes one cluster's backups, except the latest `count` and those that have data which these lack.
    fn thin(&mut self, history: &History, count: NonZeroUsize) -> CommandResult {
        let mut kept = history.kept(count);
        for number in kept.iter().rev().skip(count.get()) {
            say(format_args!("note: run {number} stays too, because later runs are partial"));
        }
        if let Some(run) = history.last_before_shrinking().filter(|_| !self.asked.allows_shrink)
            && kept.insert(run.number)
        {
            say(format_args!(
                "note: run {} stays too, because all later runs have under half as many keys. If those keys were \
                 meant to go, add --allow-shrink",
                run.number
            ));
        }
        if kept.len() == history.runs.len() {
            return Ok(());
        }
        self.check_all(kept.clone())?;
        // Each removal makes room for the next merge.
        self.remove_unneeded(history, &kept)?;
        for &number in &kept {
            let mut old = self.directory.runs.chain_of(number)?;
            old.retain(|earlier| !kept.contains(earlier));
            if !old.is_empty() {
                self.make_full(number, &old)?;
                self.remove_unneeded(history, &kept)?;
            }
        }
        Ok(())
    }

    /// Verifies the backups that will be kept. If they are damaged, the old ones may be the only ones that can be
    /// restored.
    fn check_all(&self, mut unchecked: BTreeSet<u64>) -> Result<(), Error> {
        while let Some(last) = unchecked.pop_last() {
            check(&self.directory.runs, last, self.asked.is_quiet)?;
            let chain = self.directory.runs.chain_of(last)?;
            unchecked.retain(|number| !chain.contains(number));
        }
        Ok(())
    }

    /// Removes the backups of a cluster that no kept backup builds on. A backup builds only on earlier ones, so the
    /// latest is removed first.
    fn remove_unneeded(&mut self, history: &History, kept: &BTreeSet<u64>) -> Result<(), Error> {
        let mut unneeded: BTreeSet<u64> = self.directory.runs.numbers().collect();
        unneeded.retain(|&number| history.runs.iter().any(|run| run.number == number));
        for &last in kept.iter().rev() {
            if unneeded.contains(&last) {
                let chain = self.directory.runs.chain_of(last)?;
                unneeded.retain(|number| !chain.contains(number));
            }
        }
        unneeded.into_iter().rev().try_for_each(|number| self.directory.remove(number))
    }

    /// Replaces an incremental backup with a full one of the same state. Later backups stay valid, because they refer
    /// to their base only by the id of its state. `old` are the backups that are then no longer needed.
    fn make_full(&mut self, number: u64, old: &[u64]) -> CommandResult {
        let Self { directory, asked } = self;
        let merged = directory.begin(DRAFT).and_then(|(mut file, name)| {
            merge(&directory.runs, number, (&mut file, &name), asked.is_quiet)?;
            directory.finish(file, DRAFT, number)
        });
        let Err(error) = merged else { return Ok(()) };
        let _ = fs::remove_file(directory.file(DRAFT));
        match &asked.spare {
            _ if !is_disk_full(&error) => Err(error.into()),
            Some(place) => {
                Spare::write(place, &directory.runs, number, asked.is_quiet)?.bring_back(directory, old)
            }
            None => {
                let (_, tail) = directory.runs.summary(number)?;
                let bytes = tail.totals.iter().fold(0, |sum, (_, totals)| totals.bytes.saturating_add(sum));
                Err(Failure::error(format!(
                    "add --spare DIR, with a directory on another disk: {} has no room to merge run {number} with the \
                     runs before it. The result has {} before compression",
                    asked.directory,
                    human_bytes(bytes)
                )))
            }
        }
    }
}

/// Merges a backup and those that it builds on into one full backup. Returns its length in bytes.
pub(super) fn merge(runs: &Runs, number: u64, out: (&mut File, &str), is_quiet: bool) -> Result<u64, Error> {
    let (head, tail) = runs.summary(number)?;
    let mut meter = Meter::new("merging", tail.keys(), is_quiet);
    let mut saving = Saving::<File, _>::new(out, &Head { base: None, ..head }, None)?;
    runs.chain(number)?.verify(|entry| {
        saving.add(entry)?;
        meter.count(|| (saving.keys(), saving.keys()))
    })?;
    saving.finish(tail.missed, tail.gaps.unwrap_or_default()).map(|(_, bytes)| bytes)
}
