//! What a blocking command waits for, and at which keys.

use super::Call;
use crate::values::table::{Flags, Keys};
use bytes::Bytes;
use gtstore_protocol::wire::peer::Awaited;

impl Call {
    /// What ends its wait, if it blocks.
    #[must_use]
    pub fn awaited(&self) -> Awaited {
        if self.spec.keys == Keys::Streams {
            Awaited::Change
        } else if self.spec.flags.has(Flags::POPS_MEMBERS) {
            Awaited::Member
        } else {
            Awaited::Element
        }
    }

    /// The keys at which it waits. They are the first of its [`keys`](Self::keys).
    pub fn sources(&self) -> impl Iterator<Item = &Bytes> {
        self.keys().take(if self.spec.flags.has(Flags::MOVES) { 1 } else { usize::MAX })
    }
}
