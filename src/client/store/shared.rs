//! A store that threads can share: a pool of [`Store`]s with one clock for their stamps.
//!
//! Each call runs on its caller's thread with a store to itself, so no call waits for another. The pool's lock is held
//! only to take a store and to put it back.

use super::{Credentials, Store, StoreOptions};
use crate::limits::IDLE_STORES_MAX;
use crate::{Context, Entry, Error, IntoValue, Receipt, Stamp, Written};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A client that any number of threads can use at once. Its clones share its connections.
///
/// It keeps as many [`Store`]s as there were concurrent calls, up to 64 while they are idle. Its writes are ordered as
/// those of one store are: a write that begins after another has returned gets a later stamp.
///
/// ```no_run
/// # fn main() -> Result<(), gtstore::client::Error> {
/// let store = gtstore::client::SharedStore::connect("127.0.0.1:7400")?;
/// let other = store.clone();
/// let worker = std::thread::spawn(move || other.put("from", "the worker"));
/// store.with(|store| store.put_many([("a", "1"), ("b", "2")]).into_iter().collect::<Result<Vec<_>, _>>())?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct SharedStore(Arc<Pool>);

#[derive(Debug)]
struct Pool {
    options: StoreOptions,
    credentials: Credentials,
    idle: Mutex<Idle>,
}

#[derive(Debug)]
struct Idle {
    /// The idle stores. The one returned last is reused first, so that few connections serve a light load.
    stores: Vec<Store>,
    /// The highest write timestamp that any store of the pool has issued or seen. Without it, two writes through
    /// different stores in the same millisecond could be ordered wrongly.
    latest: Stamp,
}

impl SharedStore {
    /// Like [`Store::connect`].
    ///
    /// # Errors
    /// No server replies at any of the addresses.
    pub fn connect(addrs: &str) -> Result<Self, Error> {
        Store::connect(addrs).map(Self::around)
    }

    /// Like [`Store::open`].
    ///
    /// # Errors
    /// No address was given, or the operating system could not provide a poller or random bytes.
    pub fn open(options: StoreOptions) -> Result<Self, Error> {
        Store::open(options).map(Self::around)
    }

    /// Like [`Store::open_with`].
    ///
    /// # Errors
    /// As for [`Store::open_with`].
    pub fn open_with(options: StoreOptions, credentials: Credentials) -> Result<Self, Error> {
        Store::open_with(options, credentials).map(Self::around)
    }

    /// Runs `work` with a store from the pool, so that it can use any method of [`Store`]. Calls that it submits and
    /// does not collect are abandoned.
    ///
    /// # Errors
    /// The error of `work`, or that of [`Store::open`] if all stores are in use and no further one can be made.
    pub fn with<T, E: From<Error>>(&self, work: impl FnOnce(&mut Store) -> Result<T, E>) -> Result<T, E> {
        let (store, latest) = {
            let mut idle = self.idle();
            (idle.stores.pop(), idle.latest)
        };
        let mut store =
            store.map_or_else(|| Store::open_with(self.0.options.clone(), self.0.credentials.clone()), Ok)?;
        store.client.observe_stamp(latest, store.clock.now());
        let result = work(&mut store);
        let is_reusable = store.in_flight == 0 && store.done.is_empty() && store.options == self.0.options;
        let mut idle = self.idle();
        idle.latest = idle.latest.max(store.client.latest_stamp());
        if is_reusable && idle.stores.len() < IDLE_STORES_MAX {
            idle.stores.push(store);
        }
        result
    }

    /// Like [`Store::get`].
    ///
    /// # Errors
    /// Too few replicas replied in time, or the key or options are invalid.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Entry, Error> {
        self.with(|store| store.get(key))
    }

    /// Like [`Store::put`].
    ///
    /// # Errors
    /// As for [`Store::put`].
    pub fn put(&self, key: impl AsRef<[u8]>, value: impl IntoValue) -> Result<Written, Error> {
        self.with(|store| store.put(key, value))
    }

    /// Like [`Store::put_with`].
    ///
    /// # Errors
    /// As for [`Store::put`].
    pub fn put_with(
        &self,
        key: impl AsRef<[u8]>,
        value: impl IntoValue,
        context: &Context,
    ) -> Result<Written, Error> {
        self.with(|store| store.put_with(key, value, context))
    }

    /// Like [`Store::delete`].
    ///
    /// # Errors
    /// As for [`Store::put`].
    pub fn delete(&self, key: impl AsRef<[u8]>) -> Result<Written, Error> {
        self.with(|store| store.delete(key))
    }

    /// Like [`Store::erase`].
    ///
    /// # Errors
    /// As for [`Store::erase`].
    pub fn erase<K: AsRef<[u8]>>(&self, keys: impl IntoIterator<Item = K>) -> Result<Receipt, Error> {
        self.with(|store| store.erase(keys))
    }

    /// Like [`Store::erase_prefix`].
    ///
    /// # Errors
    /// As for [`Store::erase`].
    pub fn erase_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<Receipt, Error> {
        self.with(|store| store.erase_prefix(prefix))
    }

    fn around(store: Store) -> Self {
        let (options, latest) = (store.options.clone(), store.client.latest_stamp());
        let credentials = store.credentials.clone();
        Self(Arc::new(Pool { options, credentials, idle: Mutex::new(Idle { stores: vec![store], latest }) }))
    }

    fn idle(&self) -> MutexGuard<'_, Idle> {
        self.0.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Call;

    fn shared() -> SharedStore {
        // No call is sent, so the address is never dialed.
        SharedStore::open(StoreOptions::new("127.0.0.1:0")).unwrap()
    }

    #[test]
    fn a_host_without_a_port_is_a_manager_at_its_default_port() {
        let store = SharedStore::open(StoreOptions::new("db1, ::1, db2:7401")).unwrap();
        let addrs = store.with(|store| Ok::<_, Error>(store.options().addrs.clone())).unwrap();
        assert_eq!(addrs, ["db1:7400", "[::1]:7400", "db2:7401"]);
    }

    #[test]
    fn a_store_begins_at_the_latest_stamp_of_all_others() {
        let shared = shared();
        let stamp = |store: &mut Store| Ok::<_, Error>(store.client.latest_stamp());
        let written = shared
            .with(|_| {
                shared.with(|inner| {
                    let now = inner.clock.now();
                    inner.client.observe_stamp(Stamp::at(now.wall), now);
                    stamp(inner)
                })
            })
            .unwrap();
        assert_eq!(shared.idle().stores.len(), 2);
        assert_eq!(shared.with(stamp), Ok(written), "the outer store was put back last");
    }

    #[test]
    fn no_thread_gets_the_outcomes_that_another_has_left() {
        let shared = shared();
        shared.with(|store| Ok::<_, Error>(store.submit(Call::Get { item: store.item("key", 0) }))).unwrap();
        assert_eq!(shared.with(Store::next_done), Ok(None));
    }
}
