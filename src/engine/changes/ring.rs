//! A ring buffer of the most recently changed keys, with consecutive sequence numbers. The oldest are overwritten.

use crate::limits::{RING_CHUNK_BYTES, RING_CHUNKS_MAX};
use gtstore_protocol::types::KeyspaceId;
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(super) struct Ring {
    chunks: VecDeque<Chunk>,
    /// Entries with a sequence number below this one have been discarded.
    pub(super) floor: u64,
    /// The sequence number of the next entry.
    pub(super) end: u64,
}

/// A block of changed keys with consecutive sequence numbers, starting at `first`.
#[derive(Debug, Default)]
struct Chunk {
    first: u64,
    /// The records of the chunk's changes lie at or after this log position.
    log: u64,
    /// Each key's keyspace, and the offset in `bytes` at which the key ends.
    entries: Vec<(KeyspaceId, u16)>,
    bytes: Vec<u8>,
}

/// A changed key.
#[derive(Clone, Copy, Debug)]
pub struct Name<'a> {
    /// The sequence number of this change in the ring.
    pub number: u64,
    /// The records of this change and of all later ones lie at or after this log position.
    pub log: u64,
    /// The key's keyspace.
    pub keyspace: KeyspaceId,
    /// The key.
    pub key: &'a [u8],
}

impl Ring {
    pub(super) fn push(&mut self, keyspace: KeyspaceId, key: &[u8], log: u64) {
        if !self.chunks.back().is_some_and(|chunk| chunk.end() == self.end && chunk.has_room_for(key)) {
            self.begin_chunk(log);
        }
        let Some(chunk) = self.chunks.back_mut() else { return };
        chunk.bytes.extend_from_slice(key);
        chunk.entries.push((keyspace, chunk.bytes.len() as u16));
        self.end += 1;
    }

    fn begin_chunk(&mut self, log: u64) {
        let oldest = (self.chunks.len() >= RING_CHUNKS_MAX).then(|| self.chunks.pop_front()).flatten();
        self.floor = oldest.as_ref().map_or(self.floor, Chunk::end);
        let Chunk { mut entries, mut bytes, .. } = oldest.unwrap_or_default();
        entries.clear();
        bytes.clear();
        self.chunks.push_back(Chunk { first: self.end, log, entries, bytes });
    }

    /// Skips one sequence number and returns the next. The result is higher than every watch position handed out so
    /// far.
    pub(super) fn skip(&mut self) -> u64 {
        self.end += 1;
        self.end
    }

    /// An estimate of the memory used, in bytes. A chunk's offsets and its unused capacity take about as much as its
    /// keys.
    pub(super) fn bytes(&self) -> usize {
        self.chunks.len() * 2 * RING_CHUNK_BYTES
    }

    /// Discards all entries and frees their memory.
    pub(super) fn clear(&mut self) {
        (self.chunks, self.floor) = (VecDeque::new(), self.end);
    }

    /// The changed keys from sequence number `number` on.
    pub(super) fn since(&self, number: u64) -> impl Iterator<Item = Name<'_>> {
        let first = self.chunks.partition_point(|chunk| chunk.end() <= number);
        self.chunks.range(first..).flat_map(move |chunk| {
            (number.saturating_sub(chunk.first) as usize..chunk.entries.len()).map(|at| chunk.name(at))
        })
    }
}

impl Chunk {
    fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    fn has_room_for(&self, key: &[u8]) -> bool {
        self.bytes.len() + key.len() + size_of_val(&self.entries[..]) <= RING_CHUNK_BYTES
    }

    fn name(&self, at: usize) -> Name<'_> {
        let (start, (keyspace, end)) =
            (at.checked_sub(1).map_or(0, |at| self.entries[at].1), self.entries[at]);
        let key = &self.bytes[start.into()..end.into()];
        Name { number: self.first + at as u64, log: self.log, keyspace, key }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_has_every_name_from_its_floor_on_and_stays_bounded() {
        let (mut ring, key) = (Ring::default(), |number: u64| format!("{number:0100}"));
        for _ in 0..100_000 {
            if ring.end % 30_000 == 7 {
                ring.skip();
            }
            ring.push(KeyspaceId(1), key(ring.end).as_bytes(), ring.end * 10);
        }
        assert!(ring.floor > 0 && ring.chunks.len() == RING_CHUNKS_MAX);
        for from in [ring.floor, 90_007, 90_008, ring.end - 1, ring.end] {
            let expected = (from..ring.end).filter(|number| number % 30_000 != 7);
            assert!(ring.since(from).map(|name| name.number).eq(expected), "from {from}");
            assert!(
                ring.since(from).all(|it| it.key == key(it.number).as_bytes() && it.log <= it.number * 10)
            );
        }
    }
}
