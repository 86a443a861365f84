//! The watching clients, each with its map of keys.

use crate::insist;
use crate::trouble::watcher::WatchClient;
use crate::world::World;
use bytes::Bytes;
use gtstore_engine::testing::Rng;
use gtstore_protocol::client::watcher::Watcher;
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::watch::{Batch, Subject, WatchEvent, WatchFrom};
use std::collections::{BTreeMap, BTreeSet};

const WAIT_MS: u32 = 300;

/// The values of each key, in order.
pub(super) type Contents = BTreeMap<Key, Vec<Bytes>>;

pub(super) struct Client {
    pub(super) subject: Subject,
    watch: WatchClient,
    pub(super) contents: Contents,
    /// The highest version that each strong key has had.
    versions: BTreeMap<Key, u64>,
    /// The keys received since the server began to send all keys again (a reset); `None` outside of a reset.
    listed: Option<BTreeSet<Key>>,
    pub(super) resets: u64,
    pub(super) is_synced: bool,
    /// The client is paused until this time.
    pub(super) away_until_us: u64,
}

impl Client {
    pub(super) fn new(subject: Subject, world: &mut World, rng: &mut Rng) -> Self {
        let mut watch = WatchClient::new(Watcher::new(WAIT_MS), Some(subject.keyspace.clone()));
        watch.begin(subject.clone(), WatchFrom::Present, world, rng);
        Self {
            subject,
            watch,
            contents: Contents::new(),
            versions: BTreeMap::new(),
            listed: None,
            resets: 0,
            is_synced: false,
            away_until_us: 0,
        }
    }

    /// Pauses the client until `until_us`. With `hangs_up`, it loses its connection first.
    pub(super) fn send_away(&mut self, until_us: u64, hangs_up: bool, world: &mut World) {
        self.away_until_us = until_us;
        if hangs_up {
            self.watch.break_connection(world);
        }
    }

    /// Applies the batch that has arrived and asks for the next, unless the client is paused.
    pub(super) fn turn(&mut self, world: &mut World, rng: &mut Rng) -> Result<(), String> {
        if self.away_until_us > world.now_us {
            return Ok(());
        }
        self.watch.turn(world, rng);
        self.watch.take(world, rng).map_or(Ok(()), |batch| self.take(batch.map_err(|error| error.text)?))
    }

    fn take(&mut self, batch: Batch) -> Result<(), String> {
        for event in batch.events {
            if let Some(key) = event.key() {
                insist(self.subject.keys.covers(key), || format!("{:?} is told of {key:?}", self.subject))?;
                self.listed.iter_mut().for_each(|listed| _ = listed.insert(key.clone()));
            }
            match event {
                WatchEvent::Put { key, entry, .. } => {
                    let (version, highest) =
                        (entry.version().unwrap_or(0), self.versions.entry(key.clone()).or_default());
                    insist(version >= *highest, || format!("{key:?} has gone back"))?;
                    *highest = version;
                    self.contents
                        .insert(key, entry.values.into_iter().map(|version| version.value).collect());
                }
                WatchEvent::Deleted { key, .. } => drop(self.contents.remove(&key)),
                WatchEvent::Reset => {
                    (self.listed, self.is_synced, self.resets) =
                        (Some(BTreeSet::new()), false, self.resets + 1);
                }
                WatchEvent::Synced => {
                    self.listed.take().inspect(|listed| self.contents.retain(|key, _| listed.contains(key)));
                    self.is_synced = true;
                }
                other => return Err(format!("nothing was written that gives {other:?}")),
            }
        }
        Ok(())
    }
}
