//! A *chain* is a run with every key, and the runs that each have the changes since the one before.
//!
//! All have their entries in one order. So [`Chain`] merges them, and [`Saving`] finds the changes since them, in one
//! pass and with one block of each in memory. A key that is missing is a delete: no tombstone has to be kept for that.

use crate::entry::Rank;
use crate::format::{RunReader, RunWriter};
use crate::{Entry, Error, Head, Tail};
use gtstore_protocol::types::{NodeId, Shard};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::{Read, Write};

/// Follows the name of a run whose chain is broken.
pub const BASE_MISSING: &str = "has only changes, and the run that it builds on is missing";

/// Reads the state that a chain leads to.
pub struct Chain<R> {
    /// The last run.
    head: Head,
    runs: Vec<RunReader<R>>,
    /// The next entry of each run. Of one key, the latest run's comes first.
    next: BTreeMap<(Rank, Reverse<usize>), Entry>,
    /// Of the entries so far.
    counted: Tail,
}

/// Writes a run.
pub struct Saving<R, W> {
    run: RunWriter<W>,
    sectors: u16,
    base: Option<Chain<R>>,
    /// The base's first entry that has not been compared.
    old: Option<(Rank, Entry)>,
    tail: Tail,
}

impl<R: Read> Chain<R> {
    /// Opens runs, each with its name for errors. The one with every key comes first.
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
        let mut chain = Self { head, runs, next: BTreeMap::new(), counted: Tail::default() };
        (0..chain.runs.len()).try_for_each(|at| chain.advance(at))?;
        Ok(chain)
    }

    /// The head of the last run.
    #[must_use]
    pub fn head(&self) -> &Head {
        &self.head
    }

    /// The next entry. It returns `None` only when all runs have been read whole, and their sums agree.
    pub fn next_entry(&mut self) -> Result<Option<Entry>, Error> {
        Ok(self.next_ranked()?.map(|(_, entry)| entry))
    }

    /// Reads and checks the rest, and returns the last run's tail.
    pub fn verify(mut self, mut show: impl FnMut(&Entry) -> Result<(), Error>) -> Result<Tail, Error> {
        while let Some(entry) = self.next_entry()? {
            show(&entry)?;
        }
        Ok(self.runs.pop().and_then(|run| run.tail).unwrap_or_default())
    }

    /// For a chain whose last run was interrupted: the shard in which that has stopped.
    pub fn last_shard(input: R, name: &str) -> Option<Shard> {
        let mut run = RunReader::new(input, name).ok()?;
        std::iter::from_fn(|| run.next().ok().flatten()).last().map(|(rank, _)| rank.shard)
    }

    /// The next entry if it is before a shard. Nothing behind an entry of that shard is read.
    pub fn next_before(&mut self, shard: Shard) -> Result<Option<Entry>, Error> {
        while self.next.first_key_value().is_some_and(|((rank, _), _)| rank.shard < shard) {
            if let Some((_, entry)) = self.take_first()?.filter(|(_, entry)| !entry.values.is_empty()) {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    fn next_ranked(&mut self) -> Result<Option<(Rank, Entry)>, Error> {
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

    /// The latest entry of the first key, which may be a delete.
    fn take_first(&mut self) -> Result<Option<(Rank, Entry)>, Error> {
        let Some(((rank, Reverse(at)), entry)) = self.next.pop_first() else { return Ok(None) };
        self.advance(at)?;
        while let Some(older) = self.next.first_entry().filter(|older| older.key().0 == rank) {
            let ((_, Reverse(at)), _) = older.remove_entry();
            self.advance(at)?;
        }
        Ok(Some((rank, entry)))
    }

    fn advance(&mut self, at: usize) -> Result<(), Error> {
        self.next.extend(self.runs[at].next()?.map(|(rank, entry)| ((rank, Reverse(at)), entry)));
        Ok(())
    }
}

impl<R: Read, W: Write> Saving<R, W> {
    /// Writes the head, whose `base` must be the chain's.
    pub fn new((out, name): (W, &str), head: &Head, mut base: Option<Chain<R>>) -> Result<Self, Error> {
        let old = base.as_mut().map_or(Ok(None), Chain::next_ranked)?;
        Ok(Self {
            run: RunWriter::new(out, name, head)?,
            sectors: head.sectors,
            base,
            old,
            tail: Tail::default(),
        })
    }

    /// Takes the next entry of the new state.
    pub fn add(&mut self, entry: &Entry) -> Result<(), Error> {
        self.tail.count(entry);
        if self.old.is_some() {
            let rank = entry.rank(self.sectors);
            self.delete_before(Some(&rank))?;
            if self.take_old(|old| *old == rank)?.is_some_and(|old| old == *entry) {
                return Ok(());
            }
        }
        self.tail.written += 1;
        self.run.add(entry)
    }

    /// The keys of the new state so far.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.tail.keys()
    }

    /// Writes the tail. Returns it, and the run's length in bytes.
    pub fn finish(mut self, missed: impl IntoIterator<Item = NodeId>) -> Result<(Tail, u64), Error> {
        self.delete_before(None)?;
        let tail = Tail { missed: missed.into_iter().collect(), ..self.tail };
        self.run.finish(&tail).map(|bytes| (tail, bytes))
    }

    fn delete_before(&mut self, end: Option<&Rank>) -> Result<(), Error> {
        while let Some(old) = self.take_old(|old| end.is_none_or(|end| old < end))? {
            self.tail.deleted += 1;
            self.run.add(&Entry { values: Vec::new(), ..old })?;
        }
        Ok(())
    }

    fn take_old(&mut self, is_meant: impl Fn(&Rank) -> bool) -> Result<Option<Entry>, Error> {
        let Some((_, old)) = self.old.take_if(|old| is_meant(&old.0)) else { return Ok(None) };
        self.old = self.base.as_mut().map_or(Ok(None), Chain::next_ranked)?;
        Ok(Some(old))
    }
}
