//! `backup prune`: removes old runs. At every moment, each run that is left can be restored.

use super::Meter;
use super::inspect::check;
use super::runs::{Directory, no_backup};
use crate::exit::{CommandResult, Failure};
use crate::interrupt;
use crate::output::{Output, cells, object};
use gtstore_backup::{Chain, Error, Head, Saving};
use gtstore_protocol::text::counted;
use signal_hook::consts::SIGTERM;
use std::fs::{self, File};
use std::num::NonZeroUsize;

/// The oldest run that stays, while it is being rewritten.
const DRAFT: &str = "pruned";

pub(crate) fn prune(out: &mut Output<'_>, path: &str, keep: NonZeroUsize, is_quiet: bool) -> CommandResult {
    interrupt::catch()?;
    interrupt::catch_also(SIGTERM)?;
    let directory = Directory::lock(path)?;
    let numbers: Vec<u64> = directory.runs.numbers().collect();
    let (old, kept) = numbers.split_at(numbers.len().saturating_sub(keep.get()));
    let first = *kept.first().ok_or_else(|| no_backup(path))?;
    if !old.is_empty() {
        let prepared =
            check_all(&directory, kept, is_quiet).and_then(|()| make_full(&directory, first, is_quiet));
        prepared.map_err(|error| {
            let _ = fs::remove_file(directory.file(DRAFT));
            Failure::from(error).followed_by("Nothing was removed.")
        })?;
    }
    // A run needs only earlier ones.
    old.iter().rev().try_for_each(|&number| directory.remove(number))?;
    let (removed, kept) = (old.len() as u64, kept.len() as u64);
    let text = format!("OK, removed {}, and kept {kept}\n", counted(removed, "run"));
    out.report(
        &text,
        &[cells(&[&"OK", &removed, &kept])],
        object([("removed", removed.into()), ("kept", kept.into())]),
    )
}

/// The old runs may be the only ones that can be restored.
fn check_all(directory: &Directory, mut kept: &[u64], is_quiet: bool) -> Result<(), Error> {
    while let Some(&last) = kept.last() {
        let chain = directory.runs.chain_of(last)?;
        check(&directory.runs, last, is_quiet)?;
        kept = &kept[..kept.len().saturating_sub(chain.len())];
    }
    Ok(())
}

/// Replaces a run with one of the same state that has every key. Later runs name only the state.
fn make_full(directory: &Directory, number: u64, is_quiet: bool) -> Result<(), Error> {
    let (head, tail) = directory.runs.summary(number)?;
    if head.base.is_none() {
        return Ok(());
    }
    let ((mut file, name), mut meter) =
        (directory.begin(DRAFT)?, Meter::new("merging", tail.keys(), is_quiet));
    let mut saving = Saving::new((&mut file, &name), &Head { base: None, ..head }, None::<Chain<File>>)?;
    directory.runs.chain(number)?.verify(|entry| {
        saving.add(entry)?;
        meter.count(|| (saving.keys(), saving.keys()))
    })?;
    saving.finish(tail.missed)?;
    directory.finish((&file, DRAFT), number)
}
