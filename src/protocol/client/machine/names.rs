//! Operation ids for writes.
//!
//! A strong key remembers only the latest write of each client id. So every write in flight has a client id of its own:
//! the client's base id, plus a slot number in the upper half. The slot that was freed last is reused first, so that a
//! key has few ids to remember.

use crate::types::{ClientId, OpId};

/// Hands out operation ids.
#[derive(Debug)]
pub struct Names {
    /// The first client id that was never used.
    unused: ClientId,
    /// The client ids without a write in flight.
    free: Vec<ClientId>,
    last_seq: u64,
}

impl Names {
    pub fn new(base: ClientId) -> Self {
        Self { unused: base, free: Vec::new(), last_seq: 0 }
    }

    /// Returns a new operation id. Its client id part is used by no other write in flight.
    pub(crate) fn take(&mut self) -> OpId {
        let client = self.free.pop().unwrap_or_else(|| {
            let next = ClientId(self.unused.0.wrapping_add(1 << 64));
            std::mem::replace(&mut self.unused, next)
        });
        self.last_seq += 1;
        OpId { client, seq: self.last_seq }
    }

    /// Makes the client id in `op` available to other writes. The write that had it must not be sent again under this
    /// id.
    pub(crate) fn free(&mut self, op: OpId) {
        self.free.push(op.client);
    }
}
