//! Disk reads in flight: their purpose, and the segments that must be kept for them.

use crate::gather::ColdValue;
use crate::index::outline::Location;
use crate::{Gather, ReadId, ReadRequest, Stretch};
use gtstore_protocol::types::{Dot, Key, Shard};
use std::collections::BTreeMap;

/// Reads that are queued or in flight.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    last: u64,
    under_way: BTreeMap<ReadId, Purpose>,
    /// The values of each gather, in the log's order.
    gathers: BTreeMap<ReadId, Vec<ColdValue>>,
    /// The number of reads in flight, by segment. A segment is not removed while it has any.
    touching: BTreeMap<u64, u32>,
    indexing: bool,
    wanted: Vec<ReadRequest>,
}

/// What a read is for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    /// A request is waiting for a value.
    Value { segment: u64, location: Location, shard: Shard, key: Key, dot: Dot },
    /// Compaction rewrites the live records in this byte range of a segment.
    Compact(Stretch),
    /// The background scrub verifies the checksums in this byte range of a segment.
    Scrub(Stretch),
    /// Salvage rewrites one live record of a damaged segment.
    Salvage { stretch: Stretch, shard: Shard, key: Key },
    /// The index file of a segment is being written.
    Index { segment: u64 },
}

impl Purpose {
    fn segment(&self) -> u64 {
        match self {
            Purpose::Value { segment, .. } | Purpose::Index { segment } => *segment,
            Purpose::Compact(stretch) | Purpose::Scrub(stretch) | Purpose::Salvage { stretch, .. } => {
                stretch.segment
            }
        }
    }
}

impl Reads {
    fn next(&mut self, purpose: impl FnOnce(ReadId) -> Purpose) -> ReadId {
        self.last += 1;
        let id = ReadId(self.last);
        let purpose = purpose(id);
        *self.touching.entry(purpose.segment()).or_default() += 1;
        self.under_way.insert(id, purpose);
        id
    }

    /// Queues a disk read for the value of one sibling, and returns the read's id.
    pub(crate) fn value(&mut self, segment: u64, location: Location, of: (Shard, Key, Dot)) -> ReadId {
        let (shard, key, dot) = of;
        let id = self.next(|_| Purpose::Value { segment, location, shard, key, dot });
        let (position, length) = (location.position, location.bytes);
        self.wanted.push(ReadRequest::Value(Stretch { id, segment, position, length }));
        id
    }

    /// Queues a read of these stretches, which hold these values, and returns its id.
    pub(crate) fn gather(&mut self, mut stretches: Vec<Stretch>, values: Vec<ColdValue>) -> ReadId {
        self.last += 1;
        let id = ReadId(self.last);
        stretches.iter_mut().for_each(|stretch| stretch.id = id);
        segments_of(&values).for_each(|segment| *self.touching.entry(segment).or_default() += 1);
        self.gathers.insert(id, values);
        self.wanted.push(ReadRequest::Gather(Gather { id, stretches }));
        id
    }

    /// Completes a gather and returns its values; `None` for any other id.
    pub(crate) fn gathered(&mut self, id: ReadId) -> Option<Vec<ColdValue>> {
        let values = self.gathers.remove(&id)?;
        segments_of(&values).for_each(|segment| self.release(segment));
        Some(values)
    }

    /// Reads a stretch of a segment in the background.
    pub(crate) fn scan(
        &mut self,
        segment: u64,
        position: u64,
        length: u32,
        purpose: impl FnOnce(Stretch) -> Purpose,
    ) {
        let stretch = |id| Stretch { id, segment, position, length };
        let mut is_scrub = false;
        let id = self.next(|id| {
            let purpose = purpose(stretch(id));
            is_scrub = matches!(purpose, Purpose::Scrub(_));
            purpose
        });
        self.wanted.push(if is_scrub {
            ReadRequest::Scrub(stretch(id))
        } else {
            ReadRequest::Scan(stretch(id))
        });
    }

    /// Requests a segment's index file.
    pub(crate) fn index(&mut self, segment: u64, end: u64) {
        let id = self.next(|_| Purpose::Index { segment });
        self.indexing = true;
        self.wanted.push(ReadRequest::Index { id, segment, end });
    }

    /// Completes a read and returns its purpose; `None` for an unknown id.
    pub(crate) fn done(&mut self, id: ReadId) -> Option<Purpose> {
        let purpose = self.under_way.remove(&id)?;
        if matches!(purpose, Purpose::Index { .. }) {
            self.indexing = false;
        }
        self.release(purpose.segment());
        Some(purpose)
    }

    fn release(&mut self, segment: u64) {
        if let Some(left) = self.touching.get_mut(&segment) {
            *left -= 1;
            if *left == 0 {
                self.touching.remove(&segment);
            }
        }
    }

    /// Whether an index file is being written.
    pub(crate) fn is_indexing(&self) -> bool {
        self.indexing
    }

    /// Whether a segment is still being read.
    pub(crate) fn touches(&self, segment: u64) -> bool {
        self.touching.contains_key(&segment)
    }

    /// Takes the queued requests.
    pub(crate) fn take_wanted(&mut self) -> impl Iterator<Item = ReadRequest> {
        std::mem::take(&mut self.wanted).into_iter()
    }
}

/// The segments of values that are in the log's order.
fn segments_of(values: &[ColdValue]) -> impl Iterator<Item = u64> {
    values.chunk_by(|a, b| a.segment == b.segment).map(|of_segment| of_segment[0].segment)
}
