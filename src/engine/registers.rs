//! Stores the registers of a strong keyspace's frames, and logs those of a held frame only once.
//!
//! ```text
//! hold    | staged record | staged record | ...      ordinary merge records of another kind, which have no effect yet
//! merge   | commit: their range |                    the index now points to them
//! ```
//! Recovery applies staged records at the place of their commit, and forgets the others ([`super::recovery`]). For
//! compaction a staged record is a merge record, which is live while the index points to it, and a commit is garbage.
//! That is correct because a commit is always in the segment of its records, so that both are removed together.
//!
//! A frame that cannot be committed any more is merged with new records. That happens once its segment is sealed, and
//! after events that compare the positions of records with their own: a dropped shard, or a backup's snapshot.

use crate::index::outline::{Location, Outline};
use crate::index::prefetch::Prefetch;
use crate::log::record::{Record, Staged, register_bytes, write_register};
use crate::log::scan::records_in;
use crate::overwrite::{RecordSource, Sole};
use crate::{Engine, Found, HashedKey, ReadId, Storage, Stretch, Ticket, Votes, read_stretch};
use gtstore_protocol::limits::PREFETCHED_KEYS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, Level};
use gtstore_protocol::types::{Ballot, SectorId};
use gtstore_protocol::version::{Few, Object, Sibling};
use gtstore_protocol::wire::peer::{Entry, Envelope, Frame};
use smallvec::SmallVec;

/// The start positions of the staged frames that can still be committed, in ascending order.
#[derive(Debug, Default)]
pub(crate) struct Committable(Vec<u64>);

impl Committable {
    /// Makes every frame that is staged now be merged with new records.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// The lowest log position to which a later write may point the index, if the log ends at `end`.
    #[inline]
    pub(crate) fn floor(&self, end: u64) -> u64 {
        self.0.first().map_or(end, |&start| start.min(end))
    }

    fn has(&self, staged: Staged) -> bool {
        self.0.binary_search(&staged.start).is_ok()
    }
}

/// A register of a frame, on its way into the index.
struct Arriving<'a> {
    key: HashedKey<'a>,
    ballot: Ballot,
    envelope: Envelope<'a>,
    /// Its staged record, if that can be committed.
    staged: Option<Location>,
}

impl Engine {
    /// Logs the registers of a frame without any effect on their keys. `None` if the frame has none, or if the
    /// cluster's level does not allow such records yet.
    pub fn stage(&mut self, frame: &Frame, durability: Durability) -> Option<Staged> {
        if self.segments.level < Level::ELEVEN {
            return None;
        }
        let mut registers = frame.entries().filter_map(|entry| Some((entry, entry.envelope?))).peekable();
        registers.peek()?;
        let location = self.append_with(durability == Durability::Sync, |batch, start| {
            registers.fold(0, |bytes, (Entry { sector, ballot, key, .. }, envelope)| {
                let shard = (frame.keyspace, sector);
                bytes + write_register(batch, start + bytes, true, (shard, key), ballot, envelope)
            })
        });
        self.committable.0.push(location.position);
        Some(Staged { start: location.position, end: self.log.end() })
    }

    /// Tells that a staged frame will not be committed.
    pub fn unstage(&mut self, staged: Staged) {
        if let Ok(at) = self.committable.0.binary_search(&staged.start) {
            self.committable.0.remove(at);
        }
    }

    /// Whether staged records are in a sealed segment. Compaction does not keep them, so a frame that is still needed
    /// must then be logged in another way, before the next [`work`](Self::work).
    #[must_use]
    pub fn is_sealed_in(&self, staged: Staged) -> bool {
        staged.start < self.log.open_segment()
    }

    /// Passes the staged registers to `each`, with blocking I/O. Returns whether all of them could be read.
    pub fn read_staged(
        &mut self,
        storage: &mut impl Storage,
        Staged { start, end }: Staged,
        mut each: impl FnMut(Entry<'_>),
    ) -> bool {
        let length = end.checked_sub(start).and_then(|bytes| u32::try_from(bytes).ok());
        let Some(((segment, _), length)) = self.segments.at(start).zip(length) else { return false };
        let (stretch, mut are_registers) =
            (Stretch { id: ReadId(0), segment, position: start, length }, true);
        let reached = read_stretch(storage, &stretch).and_then(|bytes| {
            records_in(stretch, end, &bytes, |_, record| match entry_of(&record) {
                Some(entry) => each(entry),
                None => are_registers = false,
            })
        });
        are_registers && reached == Ok(end)
    }

    /// Stores those registers of a frame that `takes` accepts, given their sector, their ballot and the votes of their
    /// shard. Returns the disk request that makes them durable, or `None` if no key has changed.
    pub fn store_registers(
        &mut self,
        frame: &Frame,
        staged: Option<Staged>,
        durability: Durability,
        takes: impl Fn(SectorId, Ballot, &Votes) -> bool,
    ) -> Option<Ticket> {
        self.log.keeps_batch = staged.is_some_and(|staged| self.committable.has(staged));
        let mut next = staged.filter(|&staged| self.begin_commit(staged)).map(|staged| staged.start);
        let mut registers = frame.entries().filter_map(|Entry { sector, ballot, key, envelope }| {
            let (envelope, key) = (envelope?, HashedKey::new((frame.keyspace, sector), key));
            let staged =
                next.map(|position| Location { position, bytes: register_bytes(key.bytes, envelope) });
            next = staged.map(Location::end);
            Some(Arriving { key, ballot, envelope, staged })
        });
        let mut group = SmallVec::<_, PREFETCHED_KEYS>::new();
        let (mut committed, mut has_changed) = (None, false);
        loop {
            group.extend(registers.by_ref().take(PREFETCHED_KEYS));
            if group.is_empty() {
                break;
            }
            self.prefetch(group.iter().map(|register| (register.key, Prefetch::Leaf)));
            for register in &group {
                if takes(register.key.shard.1, register.ballot, &self.votes(register.key.shard)) {
                    has_changed |= self.store_register(register, &mut committed, durability);
                }
            }
            group.clear();
        }
        self.commit(committed, durability);
        self.log.keeps_batch = false;
        staged.into_iter().for_each(|staged| self.unstage(staged));
        has_changed.then(|| self.log.last_record())
    }

    /// Whether a commit of these records can follow in this turn. It begins the turn's batch, because a batch that is
    /// kept opens a new segment only with its first record. That would leave the records uncommittable, so they are
    /// checked again.
    fn begin_commit(&mut self, staged: Staged) -> bool {
        if self.committable.has(staged) {
            self.append_with(false, |_, _| 0);
        }
        self.committable.has(staged)
    }

    /// Stores one register, and returns whether its key has changed. `committed` is the range of staged records that
    /// the index already points to, and whose commit is not logged yet.
    #[inline]
    fn store_register(
        &mut self,
        &Arriving { key, ballot, envelope, staged }: &Arriving<'_>,
        committed: &mut Option<Staged>,
        durability: Durability,
    ) -> bool {
        let (found, Envelope { stamp, expiry, bytes }) = (self.find(key), envelope);
        let sibling = Sibling { dot: ballot.dot(), stamp, expiry, content: Some(bytes) };
        if !found.outline.as_ref().is_none_or(|held| is_older(held, ballot)) {
            return self.merge_register(key, &found, sibling, durability);
        }
        let source = match (staged, committed.as_mut()) {
            (None, _) => RecordSource::Register(ballot, envelope),
            (Some(location), Some(range))
                if range.end == location.position || self.settings.planted.is(Mutant::CommitSkipped) =>
            {
                range.end = location.end();
                RecordSource::Staged(location)
            }
            (Some(location), _) => {
                let range = Staged { start: location.position, end: location.end() };
                self.commit(committed.replace(range), durability);
                RecordSource::Staged(location)
            }
        };
        self.purge.tap(key.shard, key.bytes, || Some(stamp));
        self.name_change(key.shard, key.bytes);
        let context = [(sibling.dot.actor, sibling.dot.seq)];
        self.overwrite(
            (key.shard, key.bytes),
            &found,
            Sole { context: &context, sibling: &sibling },
            source,
            durability,
        );
        true
    }

    /// Merges a register that is not newer than the stored one. It may still replace a damaged value.
    #[cold]
    fn merge_register(
        &mut self,
        key: HashedKey<'_>,
        found: &Found,
        sibling: Sibling<Option<&[u8]>>,
        durability: Durability,
    ) -> bool {
        let object = Object::from_sorted(sibling.dot.into(), Few::inline([sibling]));
        self.merge_found((key, found), &object, None, durability).changed
    }

    fn commit(&mut self, range: Option<Staged>, durability: Durability) {
        if let Some(range) = range {
            self.append(&Record::Commit(range), durability == Durability::Sync);
        }
    }
}

/// Whether a stored object is a register of an earlier ballot.
#[inline]
fn is_older(held: &Outline, ballot: Ballot) -> bool {
    matches!(*held.context().entries(), [(actor, seq)] if actor == ballot.dot().actor && seq < ballot.0)
}

/// The frame's entry that a staged record was written for.
fn entry_of(record: &Record) -> Option<Entry<'_>> {
    let Record::Staged(merge) = record else { return None };
    let [sibling] = &merge.added[..] else { return None };
    let envelope = Envelope { stamp: sibling.stamp, expiry: sibling.expiry, bytes: sibling.content.value()? };
    Some(Entry {
        sector: merge.sector,
        ballot: Ballot(sibling.dot.seq),
        key: &merge.key,
        envelope: Some(envelope),
    })
}
