//! Puts staged records where they take effect: at the place of their commit (see [`registers`](crate::registers)).
//!
//! So the replay sees ordinary merge records, which may lie before the record that precedes them. Staged records whose
//! segment has no commit for them are left out.

use crate::log::record::{OutlineRecord, RecordOutline, Staged};
use bytes::Bytes;
use gtstore_protocol::limits::PREFETCHED_KEYS;
use gtstore_protocol::mutant::{Mutant, Planted};

/// The staged records of one segment that have met no commit so far, in the log's order.
#[derive(Debug)]
pub(crate) struct Commits {
    segment: u64,
    waiting: Vec<RecordOutline>,
    planted: Planted,
}

impl Commits {
    pub(crate) fn new(planted: Planted) -> Self {
        Self { segment: 0, waiting: Vec::new(), planted }
    }

    /// Takes the next records of a segment, and passes those that take effect now to `each`, in groups.
    pub(crate) fn pass(
        &mut self,
        segment: u64,
        mut records: &[RecordOutline],
        each: &mut impl FnMut(&[RecordOutline]),
    ) {
        // A segment is replayed again from its start if its index file proves invalid.
        let is_repeat = records
            .first()
            .zip(self.waiting.last())
            .is_some_and(|(next, last)| next.location <= last.location);
        if std::mem::replace(&mut self.segment, segment) != segment || is_repeat {
            self.waiting.clear();
        }
        let is_special = |told: &RecordOutline| {
            matches!(told.record, OutlineRecord::Merge { is_staged: true, .. } | OutlineRecord::Commit(_))
        };
        loop {
            let (plain, rest) =
                records.split_at(records.iter().position(is_special).unwrap_or(records.len()));
            if !plain.is_empty() {
                each(plain);
            }
            let Some((told, rest)) = rest.split_first() else { return };
            match told.record {
                OutlineRecord::Commit(range) => self.commit(range, each),
                _ if self.planted.is(Mutant::ReplayStaged) => each(&[as_merge(told)]),
                _ => self.waiting.push(as_merge(told)),
            }
            records = rest;
        }
    }

    fn commit(&mut self, Staged { start, end }: Staged, each: &mut impl FnMut(&[RecordOutline])) {
        let place_of = |position| self.waiting.partition_point(|told| told.location.position < position);
        let range = place_of(start)..place_of(end.max(start));
        self.waiting.get(range.clone()).unwrap_or_default().chunks(PREFETCHED_KEYS).for_each(each);
        self.waiting.drain(range);
    }
}

/// A staged record as an ordinary one. Its key is copied, or it would keep the whole read buffer in memory.
fn as_merge(staged: &RecordOutline) -> RecordOutline {
    let mut merge = staged.clone();
    if let OutlineRecord::Merge { key, is_staged, .. } = &mut merge.record {
        (*key, *is_staged) = (Bytes::copy_from_slice(key), false);
    }
    merge
}
