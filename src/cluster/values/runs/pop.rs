//! A blocking pop in a batch. It takes no element that another client has waited for longer
//! (`docs/design/redis-connections.md`, "Blocking commands").

use super::decode::{Batch, What};
use crate::call::Call;
use crate::commands::{Stored, count_awaited};
use bytes::Bytes;
use gtstore_protocol::wire::peer::Awaited;

#[derive(Debug)]
pub(super) struct Pop {
    pub(super) waiter: u64,
    pub(super) call: Call,
    /// For each key at which the call waits: the number of waiters that are ahead of this one.
    pub(super) ahead: Vec<usize>,
}

impl Batch {
    /// Sets how many waiters are ahead of each blocking pop. `count` is called with a key, what is awaited there, and
    /// the pop's own waiter.
    #[inline]
    pub fn line_up(&mut self, count: impl Fn(&[u8], Awaited, u64) -> usize) {
        for step in &mut self.steps {
            if let What::Pop(pop) = &mut step.what {
                pop.ahead =
                    pop.call.sources().map(|key| count(key, pop.call.awaited(), pop.waiter)).collect();
            }
        }
    }
}

impl Pop {
    /// Whether the pop must leave a key alone, because the `ahead` earlier waiters need all its elements.
    pub(super) fn leaves(&self, key: &Bytes, stored: Option<&Stored>, ahead: usize) -> bool {
        let count = stored.and_then(|stored| count_awaited(key, stored.clone(), &self.call.awaited()));
        count.is_some_and(|count| count <= ahead)
    }
}
