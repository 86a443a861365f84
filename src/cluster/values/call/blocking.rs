//! What a blocking command waits for, and at which keys.

use super::Call;
use crate::table::{Flags, Keys};
use bytes::Bytes;
use gtstore_protocol::wire::peer::Awaited;

impl Call {
    /// What ends the command's wait, if it is a blocking command.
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

    /// The keys at which a blocking command waits. They are a prefix of its [`keys`](Self::keys).
    pub fn sources(&self) -> impl Iterator<Item = &Bytes> {
        self.keys().take(if self.spec.flags.has(Flags::MOVES) { 1 } else { usize::MAX })
    }
}
