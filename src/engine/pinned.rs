//! Reading the strong shards as they were at one moment, while writes go on (`docs/design/backup.md`).
//!
//! A *pin* is such a snapshot. It keeps old index entries (`index/pins.rs`), and compaction pauses so that their
//! records stay in the log. Pins are not stored on disk: a restart ends them all, and so does a nearly full disk that
//! needs compaction.

use super::Engine;
use super::index::outline::Outline;
use super::index::pins::PinId;
use super::index::tree::hash_of;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Key, Shard};

/// A key as it was when a backup's snapshot (pin) was taken.
#[derive(Debug)]
pub struct PinnedKey<'a> {
    pub key: &'a [u8],
    /// The key's versions, to be passed to [`Engine::read_outline`] in the same turn. `None` if the key is newer than
    /// the pin. Such keys are still listed, so that the caller can bound its work per turn.
    pub outline: Option<Outline>,
    tag: u32,
}

impl PinnedKey<'_> {
    /// This key's contribution to the root of its shard's hash tree; 0 if the key is newer than the pin.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.outline.as_ref().map_or(0, |outline| hash_of(self.tag, outline))
    }
}

impl Engine {
    /// Takes a snapshot (pin) of all strong shards as they are now. Compaction pauses until it is released.
    pub fn pin(&mut self, id: PinId) {
        self.index.pins.saves_nothing = self.settings.planted.is(Mutant::NoPreImage);
        self.index.pins.begin(id, self.log.end());
        self.committable.clear();
    }

    /// Releases a pin. Does nothing if the pin has already ended.
    pub fn unpin(&mut self, id: PinId) {
        self.index.pins.end(id);
    }

    /// Whether any backup holds a snapshot (pin).
    #[must_use]
    pub fn is_pinned(&self) -> bool {
        self.index.pins.is_any_open()
    }

    /// Whether a backup's snapshot (pin) exists, and its records cannot all be read from the disk yet.
    #[must_use]
    pub fn is_pin_unwritten(&self, id: PinId) -> bool {
        self.index.pins.get(id).is_some_and(|pin| self.log.written_position() < pin.mark)
    }

    /// The keys of a shard from `first` on, in index order. A strong shard is read as of the pin, and any other shard
    /// as it is now. For a strong shard, returns `None` if the pin has ended or the shard has been dropped.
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
