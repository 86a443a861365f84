//! The events that a watch's client has not taken yet, and the digests by which repeats are dropped.

use crate::limits::WATCH_RECENT_KEYS;
use ahash::AHashMap;
use bytes::Bytes;
use gtstore_protocol::client::Entry;
use gtstore_protocol::limits::watch::{BATCH_BYTES_MAX, EVENT_OVERHEAD_BYTES};
use gtstore_protocol::types::{Key, WallMs};
use gtstore_protocol::wire::client::{DataReply, DataResult, Rejection, Version};
use gtstore_protocol::wire::watch::{WatchEvent, digest_of_collection, digest_of_values};
use gtstore_values::commands::Kind;
use twox_hash::XxHash3_64;

#[derive(Debug, Default)]
pub(super) struct Outbox {
    events: Vec<WatchEvent>,
    bytes: usize,
    /// True if no further event may be added before the client has taken these.
    is_sealed: bool,
    /// The event for which the batch had no room. It begins the next batch. If it were read again instead, shorter
    /// values could overtake a long one for ever.
    held: Option<WatchEvent>,
    /// The digest of each key's last event, by the key's hash, in a new and an old generation.
    recent: [AHashMap<u64, u64>; 2],
}

/// What a read has found.
pub(super) struct Found {
    event: WatchEvent,
    key_hash: u64,
    /// A hash of the key's state, which is equal for equal states. It is used to drop repeats.
    digest: u64,
    /// The earliest expiry among the key's values.
    pub(super) expiry: Option<WallMs>,
}

impl Found {
    pub(super) fn of(key: Key, reply: &DataReply) -> Result<Self, Rejection> {
        let key_hash = XxHash3_64::oneshot(&key);
        let mix = |digest, numbers: [u64; 3]| {
            XxHash3_64::oneshot_with_seed(digest, numbers.map(u64::to_le_bytes).as_flattened())
        };
        if let Some((kind, version, expiry)) = reply.collection() {
            let digest = mix(key_hash, [kind.into(), version, expiry.unwrap_or_default().0]);
            let event = WatchEvent::of_collection(key, Kind::of(kind).unwrap_or_default().name(), version);
            return Ok(Self { event, key_hash, digest, expiry });
        }
        let (values, context) = match &reply.result {
            DataResult::Found { values, context } => (&values[..], context),
            DataResult::Missing { context } | DataResult::Stored { context } => (&[][..], context),
            DataResult::Refused(reason) => return Err((*reason).into()),
        };
        // Copy the values, so that they do not keep a receive buffer alive.
        let copy = |it: &Version| Version { value: Bytes::copy_from_slice(&it.value), ..*it };
        let mut values: Vec<Version> = values.iter().map(copy).collect();
        values.sort_by_key(|version| (version.stamp, version.dot));
        let digest = values.iter().fold(key_hash, |digest, it| {
            mix(digest, [it.stamp.0, XxHash3_64::oneshot(&it.value), it.expiry.unwrap_or_default().0])
        });
        let expiry = values.iter().filter_map(|version| version.expiry).min();
        let event =
            WatchEvent::of_entry(key, Entry { values, context: context.clone(), by: reply.by.clone() });
        Ok(Self { event, key_hash, digest, expiry })
    }

    /// Replaces the event with one that carries only a digest, for a watch that has asked for digests.
    pub(super) fn digested(self) -> Self {
        let digest = match &self.event {
            WatchEvent::Put { entry, .. } => {
                digest_of_values(entry.values.iter().map(|it| (&it.value[..], it.expiry)))
            }
            WatchEvent::Collection { version, .. } => digest_of_collection(*version, self.expiry),
            _ => 0,
        };
        let key = self.event.key().cloned().unwrap_or_default();
        Self { event: WatchEvent::Digest { key, digest }, ..self }
    }
}

impl Outbox {
    pub(super) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub(super) fn weight(&self) -> usize {
        self.bytes
            + self.held.as_ref().map_or(0, bytes_of)
            + self.recent.iter().map(|digests| digests.capacity() * size_of::<(u64, u64)>()).sum::<usize>()
    }

    pub(super) fn is_sealed(&self) -> bool {
        self.is_sealed
    }

    /// Adds a key's event, unless it is a repeat. Returns false if there is no room for it.
    pub(super) fn add(&mut self, found: Found) -> bool {
        // A digest of a missing key is never dropped as a duplicate. A mirror must hear of a key that it has written,
        // even if somebody has deleted the key again before this watch read it.
        let may_drop = !matches!(found.event, WatchEvent::Digest { digest: 0, .. });
        if may_drop
            && self.recent.iter().find_map(|digests| digests.get(&found.key_hash)) == Some(&found.digest)
        {
            return true;
        }
        if self.is_sealed {
            return false;
        }
        self.note(found.key_hash, found.digest);
        let bytes = bytes_of(&found.event);
        self.is_sealed = self.bytes > 0 && self.bytes + bytes > BATCH_BYTES_MAX;
        if self.is_sealed {
            self.held = Some(found.event);
        } else {
            self.bytes += bytes;
            self.events.push(found.event);
        }
        true
    }

    /// Records a key's state as already sent, without adding an event.
    pub(super) fn assume(&mut self, found: &Found) {
        self.note(found.key_hash, found.digest);
    }

    fn note(&mut self, key_hash: u64, digest: u64) {
        if self.recent[0].len() >= WATCH_RECENT_KEYS {
            self.recent.swap(0, 1);
            self.recent[0].clear();
        }
        self.recent[0].insert(key_hash, digest);
    }

    /// Replaces all events with a reset. The reset is sent in a batch of its own, so that no client gets it without its
    /// position.
    pub(super) fn reset(&mut self) {
        *self = Self { events: vec![WatchEvent::Reset], is_sealed: true, ..Self::default() };
    }

    pub(super) fn sync(&mut self) {
        self.events.push(WatchEvent::Synced);
    }

    pub(super) fn take(&mut self) -> Vec<WatchEvent> {
        (self.bytes, self.is_sealed) = (self.held.as_ref().map_or(0, bytes_of), false);
        std::mem::replace(&mut self.events, Vec::from_iter(self.held.take()))
    }
}

fn bytes_of(event: &WatchEvent) -> usize {
    event.payload_bytes() + EVENT_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(key_hash: u64, bytes: usize) -> Found {
        let event = WatchEvent::Digest { key: vec![b'k'; bytes].into(), digest: 1 };
        Found { event, key_hash, digest: 1, expiry: None }
    }

    #[test]
    fn an_event_that_does_not_fit_begins_the_next_batch() {
        let mut outbox = Outbox::default();
        assert!(outbox.add(found(1, 1)) && outbox.add(found(2, BATCH_BYTES_MAX)));
        assert!(outbox.is_sealed() && !outbox.add(found(3, 1)));
        assert_eq!(outbox.take(), [found(1, 1).event]);
        assert_eq!(outbox.take(), [found(2, BATCH_BYTES_MAX).event]);
        assert!(outbox.is_empty() && outbox.bytes == 0);
    }
}
