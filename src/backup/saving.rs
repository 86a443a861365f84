//! Writes a backup file: a full backup with every entry, or an incremental one with the changes since a chain of
//! backups.
//!
//! The new state and the chain have their entries in the same order, so the changes are found in one pass. A key that
//! only the chain has becomes a delete, so the cluster need not keep tombstones for backups.

use crate::entry::Rank;
use crate::format::RunWriter;
use crate::{Chain, Deletes, Entry, Error, Gaps, Head, Tail};
use gtstore_protocol::types::NodeId;
use std::io::{Read, Write};

/// The chain of earlier backups that an incremental backup builds on.
pub struct Base<R> {
    pub chain: Chain<R>,
    /// How the new backup encodes deletes of keys that only the chain has.
    pub deletes: Deletes,
}

/// Writes one backup file.
pub struct Saving<R, W> {
    run: RunWriter<W>,
    sectors: u16,
    base: Option<Chain<R>>,
    /// The next entry of the base chain, which has not been compared with the new state yet.
    old: Option<(Rank, Entry)>,
    tail: Tail,
}

impl<R: Read, W: Write> Saving<R, W> {
    /// Starts the file by writing its header. `head.base` must be the id of the latest backup in `base`.
    pub fn new((out, name): (W, &str), head: &Head, base: Option<Base<R>>) -> Result<Self, Error> {
        let deletes = base.as_ref().map_or(Deletes::Named, |base| base.deletes);
        let mut base = base.map(|base| base.chain);
        let old = base.as_mut().map_or(Ok(None), Chain::next_ranked)?;
        Ok(Self {
            run: RunWriter::new(out, name, head, deletes)?,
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

    /// The number of keys in the new state so far.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.tail.keys()
    }

    /// Writes the remaining deletes and the trailer. Returns the trailer and the file's length in bytes.
    pub fn finish(
        mut self,
        missed: impl IntoIterator<Item = NodeId>,
        gaps: Gaps,
    ) -> Result<(Tail, u64), Error> {
        self.delete_before(None)?;
        let gaps = Some(gaps).filter(|gaps| *gaps != Gaps::default());
        let tail = Tail { missed: missed.into_iter().collect(), gaps, ..self.tail };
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
