//! Notifies open browser pages that something has changed. One watch serves them all.
//!
//! Every post and every follow changes a key that begins with `user_`. A page asks for a count of such changes that
//! differs from the one it knows, and then loads its data again.

use gtstore::client::{Error, SharedStore, WatchFrom, Watched};
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

/// How long a page waits for a change, which is less than the server's timeout.
const WAIT: Duration = Duration::from_secs(10);
/// The maximum number of waiting pages. Each holds a thread of the server, and most threads must stay free for other
/// requests.
const WAITING_MAX: usize = 128;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Changes {
    state: Mutex<State>,
    has_changed: Condvar,
}

#[derive(Default)]
struct State {
    count: u64,
    waiting: usize,
}

impl Changes {
    /// Counts changes for ever. The watch itself outlasts dead nodes, and ends only if it is refused.
    pub fn follow(&self, store: &SharedStore) {
        loop {
            if let Err(error) = self.count(store) {
                eprintln!("pages are not told of changes: {}", error.text);
            }
            std::thread::sleep(RETRY_PAUSE);
        }
    }

    fn count(&self, store: &SharedStore) -> Result<(), Error> {
        for event in store.with(|store| store.watch(Watched::prefix("user_"), WatchFrom::Changes))? {
            event?;
            self.state.lock().unwrap_or_else(PoisonError::into_inner).count += 1;
            self.has_changed.notify_all();
        }
        Ok(())
    }

    /// Waits until the count of changes differs from `known` or `WAIT` has passed, and returns the count. Returns
    /// `None` if too many pages are waiting already.
    pub fn after(&self, known: u64) -> Option<u64> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.waiting >= WAITING_MAX {
            return None;
        }
        state.waiting += 1;
        let waited = self.has_changed.wait_timeout_while(state, WAIT, |state| state.count == known);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.waiting -= 1;
        Some(state.count)
    }
}
