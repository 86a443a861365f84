//! The events that a watch's client has not taken yet, and the digests by which repeats are dropped.

use crate::limits::WATCH_RECENT_KEYS;
use ahash::AHashMap;
use bytes::Bytes;
use gtstore_cluster::values::commands::Kind;
use gtstore_protocol::client::Entry;
use gtstore_protocol::limits::watch::{BATCH_BYTES_MAX, EVENT_OVERHEAD_BYTES};
use gtstore_protocol::types::{Key, WallMs};
use gtstore_protocol::wire::client::{DataReply, DataResult, Rejection, Version};
use gtstore_protocol::wire::watch::WatchEvent;
use twox_hash::XxHash3_64;

#[derive(Debug, Default)]
pub(super) struct Outbox {
    events: Vec<WatchEvent>,
    bytes: usize,
    /// Nothing more may join these events.
    is_sealed: bool,
    /// The digest of each key's last event, by the key's hash, in a new and an old generation.
    recent: [AHashMap<u64, u64>; 2],
}

/// What a read has found.
pub(super) struct Found {
    event: WatchEvent,
    key_hash: u64,
    /// Equal for equal states of one key.
    digest: u64,
    /// When its first value expires.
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
        // The copies do not keep a receive buffer alive.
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
}

impl Outbox {
    pub(super) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub(super) fn weight(&self) -> usize {
        self.bytes
            + self.recent.iter().map(|digests| digests.capacity() * size_of::<(u64, u64)>()).sum::<usize>()
    }

    pub(super) fn is_sealed(&self) -> bool {
        self.is_sealed
    }

    /// Adds a key's event, unless it is a repeat. Returns false if there is no room for it.
    pub(super) fn add(&mut self, found: Found) -> bool {
        if self.recent.iter().find_map(|digests| digests.get(&found.key_hash)) == Some(&found.digest) {
            return true;
        }
        let bytes = found.event.payload_bytes() + EVENT_OVERHEAD_BYTES;
        self.is_sealed |= self.bytes > 0 && self.bytes + bytes > BATCH_BYTES_MAX;
        if !self.is_sealed {
            self.note(found.key_hash, found.digest);
            self.bytes += bytes;
            self.events.push(found.event);
        }
        !self.is_sealed
    }

    /// Counts a state as sent, without an event.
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

    /// Replaces all with a reset. It goes alone, so that no client gets it without its position.
    pub(super) fn reset(&mut self) {
        *self = Self { events: vec![WatchEvent::Reset], is_sealed: true, ..Self::default() };
    }

    pub(super) fn sync(&mut self) {
        self.events.push(WatchEvent::Synced);
    }

    pub(super) fn take(&mut self) -> Vec<WatchEvent> {
        (self.bytes, self.is_sealed) = (0, false);
        std::mem::take(&mut self.events)
    }
}
