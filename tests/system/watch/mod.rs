//! Watches and mirrors against real processes. `GTSTORE_WATCH_SCALE=10` makes them ten times as large.

mod library;
pub mod mirror;
mod ports;
mod standby;

use crate::common::cluster::Cluster;
use crate::common::from_env;
use crate::common::process::Process;
use gtstore::client::{Bytes, Store, Watch, WatchEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Each key's values, in the order of their bytes.
type Contents = BTreeMap<Bytes, Vec<Bytes>>;

/// What a watcher knows.
#[derive(Default)]
struct View {
    contents: Contents,
    listed: Option<BTreeSet<Bytes>>,
    resets: usize,
}

impl View {
    fn take(&mut self, event: WatchEvent) {
        self.listed.iter_mut().for_each(|listed| listed.extend(event.key().cloned()));
        match event {
            WatchEvent::Put { key, entry, .. } => {
                self.contents.insert(key, sorted(entry.values.into_iter().map(|it| it.value)));
            }
            WatchEvent::Deleted { key, .. } => drop(self.contents.remove(&key)),
            WatchEvent::Reset => (self.listed, self.resets) = (Some(BTreeSet::new()), self.resets + 1),
            WatchEvent::Synced => {
                self.listed.take().inspect(|listed| self.contents.retain(|key, _| listed.contains(key)));
            }
            other => panic!("{other:?}"),
        }
    }

    /// Takes events until it has these contents, and no listing is open.
    #[track_caller]
    fn reach(&mut self, watch: &mut Watch, contents: &Contents) {
        while self.listed.is_some() || self.contents != *contents {
            self.take(next(watch));
            while let Some(event) = watch.next_within(Duration::ZERO).unwrap() {
                self.take(event);
            }
        }
    }
}

fn sorted(values: impl Iterator<Item = Bytes>) -> Vec<Bytes> {
    let mut values: Vec<Bytes> = values.collect();
    values.sort();
    values
}

fn scale() -> usize {
    from_env("GTSTORE_WATCH_SCALE").unwrap_or(1) as usize
}

#[track_caller]
fn next(watch: &mut Watch) -> WatchEvent {
    watch.next_within(Duration::from_secs(60)).unwrap().unwrap()
}

/// The keys that are no collections.
fn contents(store: &mut Store) -> Contents {
    let keys: Vec<Bytes> = store.keys("").unwrap().map(|listed| listed.unwrap().key).collect();
    let entries = store.insisting(|store| store.get_many(&keys));
    let values = |entry: gtstore::client::Entry| sorted(entry.values.into_iter().map(|it| it.value));
    let found = keys.into_iter().zip(entries).filter_map(|(key, entry)| Some((key, values(entry.ok()?))));
    found.filter(|(_, values)| !values.is_empty()).collect()
}

fn fill(store: &mut Store, keys: std::ops::Range<usize>, value: &str) {
    let written = store.insisting(|store| store.put_many(keys.map(|at| (format!("key:{at}"), value))));
    assert_eq!(written.into_iter().find_map(Result::err), None);
}

/// Starts a command that runs until it is stopped.
fn start(cluster: &Cluster, args: &[&str]) -> Process {
    Process::start(env!("CARGO_BIN_EXE_gtstore"), &[&["--manager", &cluster.manager.addr()], args].concat())
}
