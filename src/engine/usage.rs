//! How much memory and disk the engine uses, and whether it can accept more writes.

use super::Engine;
use crate::ring::Durability;

/// Figures of an engine.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Figures {
    /// Keys with at least one value.
    pub keys: u64,
    /// Bytes of keys and values.
    pub bytes: u64,
    /// Bytes of the log, and how many of them are needed.
    pub log_bytes: u64,
    /// Of these, bytes of records that the index points to.
    pub live_bytes: u64,
    /// Segments of the log.
    pub segments: usize,
    /// Bytes of memory: index and cached values.
    pub memory_bytes: usize,
    /// Values that could not be read back since the start.
    pub unreadable: u64,
}

impl Engine {
    /// Whether a key found no room in the index: the process must end, for what it said it holds
    /// is in the log alone.
    #[must_use]
    pub fn is_index_full(&self) -> bool {
        self.index.is_full()
    }

    /// Whether the disk is so far behind that no more is to be written. Values in memory alone are.
    #[must_use]
    pub fn is_disk_behind(&self, durability: Durability) -> bool {
        durability != Durability::Memory && self.log.is_behind()
    }

    /// Whether no more values are to be taken that live in memory alone.
    #[must_use]
    pub fn is_memory_full(&self) -> bool {
        self.index.pinned().is_full(self.settings.cache_bytes as u64)
    }

    /// Whether not even copies of such values are that other nodes have: those have more room.
    #[must_use]
    pub fn is_memory_used_up(&self) -> bool {
        self.index.pinned().is_used_up(self.settings.cache_bytes as u64)
    }

    /// Keys with at least one value, and bytes of keys and values.
    #[must_use]
    pub fn size(&self) -> (u64, u64) {
        self.index.size()
    }

    /// Figures for people and monitoring.
    #[must_use]
    pub fn figures(&self) -> Figures {
        let ((keys, bytes), (log_bytes, live_bytes)) = (self.index.size(), self.segments.totals());
        Figures {
            keys,
            bytes,
            log_bytes,
            live_bytes,
            segments: self.segments.len(),
            memory_bytes: self.index.memory_bytes(),
            unreadable: self.unreadable,
        }
    }
}
