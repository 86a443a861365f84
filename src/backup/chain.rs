//! Reads a *chain*: a full backup and the incremental backups that follow it. Each of these files is called a *run*.
//!
//! All runs have their entries in the same order, so [`Chain`] merges them in one pass, with one block of each in
//! memory.

use crate::entry::{Bucket, Name, Rank, salted_hash};
use crate::format::RunReader;
use crate::{Entry, Error, Head, Tail};
use gtstore_protocol::types::Shard;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

/// The error text that follows the name of an incremental backup whose base is missing.
pub const BASE_MISSING: &str = "has only changes, and the run that it builds on is missing";

/// Reads the state that results from applying a full backup and its incremental backups.
pub struct Chain<R> {
    /// The header of the latest backup in the chain.
    head: Head,
    runs: Vec<RunReader<R>>,
    /// The next entry of each backup file. Among entries of the same key, the latest backup's sorts first.
    next: BTreeMap<(Rank, Reverse<usize>), Entry>,
    /// The bucket (shard and hash tag) of the entry read last.
    bucket: Option<Bucket>,
    /// The hashes of the keys deleted in the current bucket, by the index of the backup that deletes them.
    deleted: BTreeMap<usize, BTreeSet<u64>>,
    /// The totals of the entries returned so far, to be compared with the last backup's trailer.
    counted: Tail,
}

impl<R: Read> Chain<R> {
    /// Opens the backup files of a chain, each with its name for error messages. The full backup must come first.
    pub fn open(inputs: impl IntoIterator<Item = (R, String)>) -> Result<Self, Error> {
        let mut runs: Vec<RunReader<R>> = Vec::new();
        for (input, name) in inputs {
            let (run, before) = (RunReader::new(input, &name)?, runs.last().map(|run| &run.head));
            if run.head.base != before.map(|it| it.id)
                || before.is_some_and(|it| it.sectors != run.head.sectors)
            {
                return Err(run.damage(BASE_MISSING));
            }
            runs.push(run);
        }
        let head = runs.last().ok_or_else(|| Error::Refused("there is no backup".to_owned()))?.head.clone();
        let (next, bucket, deleted, counted) = Default::default();
        let mut chain = Self { head, runs, next, bucket, deleted, counted };
        (0..chain.runs.len()).try_for_each(|at| chain.advance(at))?;
        Ok(chain)
    }

    /// The header of the latest backup in the chain.
    #[must_use]
    pub fn head(&self) -> &Head {
        &self.head
    }

    /// The next entry. Returns `None` only when all files have been read completely and the totals match.
    pub fn next_entry(&mut self) -> Result<Option<Entry>, Error> {
        Ok(self.next_ranked()?.map(|(_, entry)| entry))
    }

    /// Reads and verifies the remaining entries, passing each to `show`. Returns the trailer of the latest backup.
    pub fn verify(mut self, mut show: impl FnMut(&Entry) -> Result<(), Error>) -> Result<Tail, Error> {
        while let Some(entry) = self.next_entry()? {
            show(&entry)?;
        }
        Ok(self.runs.pop().and_then(|run| run.tail).unwrap_or_default())
    }

    /// The last shard that an interrupted backup file has entries of, which is where the backup must resume.
    pub fn last_shard(input: R, name: &str) -> Option<Shard> {
        let mut run = RunReader::new(input, name).ok()?;
        std::iter::from_fn(|| run.next().ok().flatten()).last().map(|(rank, _)| rank.bucket.shard)
    }

    /// The next entry, if its shard sorts before `shard`. It never reads past an entry of `shard`, so an interrupted
    /// file can be read up to there.
    pub fn next_before(&mut self, shard: Shard) -> Result<Option<Entry>, Error> {
        while self.next.first_key_value().is_some_and(|((rank, _), _)| rank.bucket.shard < shard) {
            if let Some((_, entry)) = self.take_first()?.filter(|(_, entry)| !entry.values.is_empty()) {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    pub(crate) fn next_ranked(&mut self) -> Result<Option<(Rank, Entry)>, Error> {
        while let Some((rank, entry)) = self.take_first()? {
            if !entry.values.is_empty() {
                self.counted.count(&entry);
                return Ok(Some((rank, entry)));
            }
        }
        match self.runs.last() {
            Some(run) if run.tail.as_ref().is_none_or(|tail| tail.totals != self.counted.totals) => Err(run
                .damage("does not add up: its keys and those of its base are not the ones that were saved")),
            Some(_) | None => Ok(None),
        }
    }

    /// Takes the newest entry of the next key, which may be a delete, and skips that key's older entries.
    fn take_first(&mut self) -> Result<Option<(Rank, Entry)>, Error> {
        let Some(((rank, Reverse(at)), mut entry)) = self.next.pop_first() else { return Ok(None) };
        self.advance(at)?;
        if self.bucket.replace(rank.bucket) != Some(rank.bucket) {
            self.deleted.clear();
        }
        if let Name::Hash(hash) = rank.name {
            self.deleted.entry(at).or_default().insert(hash);
            return Ok(Some((rank, entry)));
        }
        while let Some(older) = self.next.first_entry().filter(|older| older.key().0 == rank) {
            let ((_, Reverse(at)), _) = older.remove_entry();
            self.advance(at)?;
        }
        let mut later = self.deleted.range(at + 1..);
        if later.any(|(&run, hashes)| hashes.contains(&salted_hash(&entry.key, self.runs[run].head.id))) {
            entry.values.clear();
        }
        Ok(Some((rank, entry)))
    }

    fn advance(&mut self, at: usize) -> Result<(), Error> {
        self.next.extend(self.runs[at].next()?.map(|(rank, entry)| ((rank, Reverse(at)), entry)));
        Ok(())
    }
}
