//! Reading the strong shards as they were at one moment, while writes go on (`docs/design/backup.md`).
//!
//! A pin keeps old index entries (`index/pins.rs`), and compaction rests so that their records stay. Nothing of it is
//! stored: a restart ends every pin, and so does a disk that needs compaction for room.

use super::Engine;
use super::index::outline::Outline;
use super::index::pins::PinId;
use super::index::tree::hash_of;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Key, Shard};

/// A key as a pin has it.
#[derive(Debug)]
pub struct PinnedKey<'a> {
    pub key: &'a [u8],
    /// For [`Engine::read_outline`], in the same turn. `None` if the key is newer than the pin: it is walked all the
    /// same, so that the caller can bound its work.
    pub outline: Option<Outline>,
    tag: u32,
}

impl PinnedKey<'_> {
    /// Its share of the shard's hash root.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.outline.as_ref().map_or(0, |outline| hash_of(self.tag, outline))
    }
}

impl Engine {
    /// Pins all strong shards as they are now.
    pub fn pin(&mut self, id: PinId) {
        self.index.pins.saves_nothing = self.settings.planted.is(Mutant::NoPreImage);
        self.index.pins.begin(id, self.log.end());
    }

    /// Ends a pin, if it has not ended.
    pub fn unpin(&mut self, id: PinId) {
        self.index.pins.end(id);
    }

    /// Whether there is any pin.
    #[must_use]
    pub fn is_pinned(&self) -> bool {
        self.index.pins.is_any_open()
    }

    /// Whether a pin exists, and its records cannot all be read from the disk yet.
    #[must_use]
    pub fn is_pin_unwritten(&self, id: PinId) -> bool {
        self.index.pins.get(id).is_some_and(|pin| self.log.written_position() < pin.mark)
    }

    /// The keys of a shard from `first` on, in index order: of the pin if the shard is strong, and otherwise as they
    /// are now. `None` if the pin has ended, or the strong shard has been dropped.
    pub fn walk_pinned(
        &self,
        id: PinId,
        shard: Shard,
        first: Option<&Key>,
    ) -> Option<impl Iterator<Item = PinnedKey<'_>>> {
        let pin = match shard.0.is_strong() {
            true => Some(self.index.pins.get(id).filter(|pin| !pin.lost.contains(&shard))?),
            false => None,
        };
        Some(self.index.walk_pinned(pin, shard, first).map(|(tag, key, outline)| PinnedKey {
            key,
            outline,
            tag,
        }))
    }
}
