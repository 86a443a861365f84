//! The crash sweep's held frames. Their registers are staged, and later committed in whole or in part, or never.

use super::{KEYS, Run, key_bytes};
use bytes::Bytes;
use gtstore_engine::Staged;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Ballot, Epoch, KeyspaceId, SectorId, Shard, Stamp};
use gtstore_protocol::version::{Content, Object, Sibling};
use gtstore_protocol::wire::peer::{Entry, Envelope, Frame, FrameWriter};

/// The shards of the frames.
pub(super) const STRONG_PLACES: [Shard; 3] = [
    (KeyspaceId::FIRST_STRONG, SectorId(0)),
    (KeyspaceId::FIRST_STRONG, SectorId(1)),
    (KeyspaceId::FIRST_STRONG, SectorId(2)),
];
/// The number of keys in each of them. They are few, so that frames overtake each other.
pub(super) const STRONG_KEYS: u64 = KEYS / 4;

/// A frame that is logged, and not merged yet.
pub(super) struct Held {
    frame: Frame,
    staged: Option<Staged>,
    /// The number of each entry's key.
    keys: Vec<u64>,
}

impl Run {
    /// Holds a new frame, or ends one that is held.
    pub(super) fn advance_frames(&mut self) {
        if self.held.len() <= self.rng.index(2) {
            return self.hold_frame();
        }
        let held = self.held.swap_remove(self.rng.index(self.held.len()));
        match self.rng.below(12) {
            0 => held.staged.into_iter().for_each(|staged| self.engine.unstage(staged)),
            1 => {
                self.drop_shard(STRONG_PLACES[0]);
                self.merge_frame(&held);
            }
            _ => self.merge_frame(&held),
        }
    }

    fn hold_frame(&mut self) {
        self.seq += 1;
        let (mut frame, mut keys) = (FrameWriter::new(KeyspaceId::FIRST_STRONG, Epoch(1), 0), Vec::new());
        for (_, sector) in STRONG_PLACES {
            let key = self.rng.below(STRONG_KEYS);
            let value = format!("{}-{key}-{}-", sector.0, self.seq).repeat(1 + self.rng.index(6));
            let envelope = Envelope { stamp: Stamp(self.seq), expiry: None, bytes: value.as_bytes() };
            let envelope = (!self.rng.once_in(5)).then_some(envelope);
            frame.add(Entry { sector, ballot: Ballot(self.seq), key: &key_bytes(key), envelope });
            keys.push(key);
        }
        let frame = frame.finish();
        let staged = self.engine.stage(&frame, Durability::Sync);
        self.held.push(Held { frame, staged, keys });
    }

    /// Merges a frame, now and then without one of its shards.
    fn merge_frame(&mut self, Held { frame, staged, keys }: &Held) {
        let left_out = SectorId(self.rng.below(8) as u16);
        let ticket =
            self.engine.store_registers(frame, *staged, Durability::Sync, |sector, _, _| sector != left_out);
        for (Entry { sector, ballot, envelope, .. }, &key) in frame.entries().zip(keys) {
            let (place, dot) = ((frame.keyspace, sector), ballot.dot());
            let is_newer = self.present(place, key).is_none_or(|held| !held.context().covers(dot));
            if let Some(Envelope { stamp, expiry, bytes }) =
                envelope.filter(|_| is_newer && sector != left_out)
            {
                let sibling =
                    Sibling { dot, stamp, expiry, content: Content::Value(Bytes::copy_from_slice(bytes)) };
                self.record(
                    (place, key),
                    Some(Object::from_parts(dot.into(), vec![sibling])),
                    ticket.unwrap_or_default(),
                );
            }
        }
    }
}
