//! Reads many values from the disk at once, in the log's order, for backups, moves, hints and repairs.
//!
//! Records that lie close together are read as one stretch. The values are not cached, because bulk work reads each of
//! them once and would only evict those that clients use. A value that fails verification is read again by itself, and
//! only that read marks it as damaged.

use super::index::outline::{Location, Outline};
use super::log::record::value_of;
use super::read::{Loaded, Source, ValueName};
use super::{Engine, ReadDone, ReadFault, ReadId, Stretch};
use crate::limits::{GATHER_BYTES, GATHER_GAP_BYTES_MAX, GATHER_STRETCHES_MAX};
use bytes::Bytes;
use gtstore_protocol::types::{Dot, Key, Shard};
use gtstore_protocol::version::{Content, Few, Object};

/// Values that are not in memory. They must be [gathered](Engine::gather) before the engine is changed.
#[derive(Debug, Default)]
pub struct ColdValues(Vec<ColdValue>);

#[derive(Debug)]
pub(crate) struct ColdValue {
    location: Location,
    shard: Shard,
    key: Key,
    dot: Dot,
    /// The record's segment, and its offset in the bytes of its gather. Both are set when the gather is planned.
    pub(crate) segment: u64,
    offset: usize,
}

/// The result of [`Engine::read_in_bulk`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BulkRead {
    /// The object, with all its values.
    Whole(Object),
    /// Some values have been added to the [`ColdValues`]. Repeat the read when they have arrived.
    Cold,
    /// A value cannot be read.
    Unreadable,
}

/// What a gather has brought.
#[derive(Debug, Default)]
pub struct Gathered {
    /// The verified values.
    pub values: Vec<(ValueName, Bytes)>,
    /// The reads of the other values, each by itself.
    pub again: Vec<ReadId>,
}

impl ColdValues {
    /// The number of values.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether all values were in memory.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Engine {
    /// Like [`read_outline`](Self::read_outline) for all siblings, but only notes the values that are on the disk.
    pub fn read_in_bulk(
        &mut self,
        (shard, key): (Shard, &Key),
        outline: &Outline,
        loaded: &Loaded,
        cold: &mut ColdValues,
    ) -> BulkRead {
        let (mut siblings, before) = (Few::default(), cold.len());
        for sibling in outline.siblings() {
            match self.source(sibling, loaded) {
                Source::Here(content) => siblings.push(sibling.with(content)),
                Source::OnDisk(location) => {
                    cold.0.push(ColdValue {
                        location,
                        shard,
                        key: key.clone(),
                        dot: sibling.dot,
                        segment: 0,
                        offset: 0,
                    });
                }
                Source::Nowhere if self.needs_no_bytes(shard, sibling) => {
                    siblings.push(sibling.with(Content::Tombstone));
                }
                Source::Nowhere => {
                    cold.0.truncate(before);
                    return BulkRead::Unreadable;
                }
            }
        }
        if cold.len() > before {
            return BulkRead::Cold;
        }
        BulkRead::Whole(Object::from_sorted(outline.context().clone(), siblings))
    }

    /// Requests values from the disk, and returns the reads.
    pub fn gather(&mut self, ColdValues(mut cold): ColdValues) -> Vec<ReadId> {
        cold.sort_unstable_by_key(|value| value.location);
        let (mut reads, mut plan) = (Vec::new(), Plan::default());
        for mut value in cold {
            value.segment = self.segments.at(value.location.position).map_or(0, |(start, _)| start);
            let is_full = plan.stretches.len() == GATHER_STRETCHES_MAX
                || plan.bytes + value.location.bytes as usize > GATHER_BYTES;
            if is_full && !plan.values.is_empty() {
                let Plan { stretches, values, .. } = std::mem::take(&mut plan);
                reads.push(self.reads.gather(stretches, values));
            }
            plan.add(value);
        }
        if !plan.values.is_empty() {
            reads.push(self.reads.gather(plan.stretches, plan.values));
        }
        reads
    }

    /// Handles a completed read if it is a [`Gather`](crate::Gather). Any other read is for [`on_read`](Self::on_read).
    ///
    /// # Errors
    /// The disk is busy or has failed, and a later read may succeed.
    pub fn on_gathered(&mut self, done: &ReadDone) -> Option<Result<Gathered, ReadFault>> {
        let cold = self.reads.gathered(done.id)?;
        let bytes = match &done.result {
            Ok(bytes) => bytes,
            Err(fault @ (ReadFault::Busy | ReadFault::Failed)) => return Some(Err(*fault)),
            Err(ReadFault::Missing | ReadFault::Damaged) => &Bytes::new(),
        };
        let mut gathered = Gathered { values: Vec::with_capacity(cold.len()), again: Vec::new() };
        for ColdValue { location, shard, key, dot, segment, offset } in cold {
            let record = bytes.get(offset..offset + location.bytes as usize).map(|it| bytes.slice_ref(it));
            match record.and_then(|record| value_of(&record, location, shard, &key, dot).ok()) {
                Some(value) => gathered.values.push(((location.position, dot), value)),
                None => gathered.again.push(self.reads.value(segment, location, (shard, key, dot))),
            }
        }
        Some(Ok(gathered))
    }
}

/// A [`Gather`](crate::Gather) that is being put together.
#[derive(Default)]
struct Plan {
    stretches: Vec<Stretch>,
    values: Vec<ColdValue>,
    /// The length of all stretches.
    bytes: usize,
}

impl Plan {
    /// Adds a value whose record does not begin before that of the previous one. Siblings may share a record.
    fn add(&mut self, mut value: ColdValue) {
        let (Location { position, bytes: length }, segment) = (value.location, value.segment);
        let end_of = |stretch: &Stretch| stretch.position + u64::from(stretch.length);
        let is_near =
            |last: &&mut Stretch| last.segment == segment && position <= end_of(last) + GATHER_GAP_BYTES_MAX;
        if let Some(last) = self.stretches.last_mut().filter(is_near) {
            let more = value.location.end().saturating_sub(end_of(last)) as u32;
            value.offset = self.bytes - last.length as usize + (position - last.position) as usize;
            last.length += more;
            self.bytes += more as usize;
        } else {
            self.stretches.push(Stretch { id: ReadId::default(), segment, position, length });
            value.offset = self.bytes;
            self.bytes += length as usize;
        }
        self.values.push(value);
    }
}
