//! A blocking pop in a batch. It takes no element that a client has waited for longer (`docs/design/blocking.md`).

use super::decode::{Batch, What};
use crate::values::call::Call;
use crate::values::commands::{Stored, count_awaited};
use bytes::Bytes;
use gtstore_protocol::wire::peer::Awaited;

#[derive(Debug)]
pub(super) struct Pop {
    pub(super) waiter: u64,
    pub(super) call: Call,
    /// For each of the call's sources: the waiters that are ahead of this one.
    pub(super) ahead: Vec<usize>,
}

impl Batch {
    /// Tells each blocking pop how many waiters are ahead of it. `count` gets a key, and the pop's own waiter.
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
    /// Whether all elements of a source are for this many other waiters.
    pub(super) fn leaves(&self, key: &Bytes, stored: Option<&Stored>, ahead: usize) -> bool {
        let count = stored.and_then(|stored| count_awaited(key, stored.clone(), self.call.awaited()));
        count.is_some_and(|count| count <= ahead)
    }
}
