//! Tells open pages that something has changed. One watch serves them all.
//!
//! Every post and every follow changes a key that begins with `user_`. A page asks for a count of such changes that
//! differs from the one it knows, and then loads its data again.

use gtstore::client::{Error, SharedStore, WatchFrom, Watched};
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

/// How long a page waits for a change, which is less than the server's timeout.
const WAIT: Duration = Duration::from_secs(10);
/// Each waiting page holds a thread of the server, and most must stay for other requests.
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

    /// The count, once it differs from `known` or the wait is over. `None` if too many wait.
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
