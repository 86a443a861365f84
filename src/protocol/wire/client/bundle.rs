//! A bundle: the puts of many keys in one request, as import and restore send them (`docs/design/backup.md`,
//! "Bulk work").
//!
//! It travels as an [`Action::Bundle`] on its first key. Every put has the request's operation id and stamp, and takes
//! effect by itself, so a bundle is not atomic. The reply has a [`Fate`] for each put.

use super::{Action, Command, Condition, DataResult, KeyResult, Version};
use crate::limits::KEY_BYTES_MAX;
use crate::limits::bundle::BUNDLED_VALUE_BYTES_MAX;
use crate::types::Key;
use crate::wire::field::{Max, NoneIsZero};
use crate::wire::layout::structs;
use bytes::Bytes;

/// One put of a bundle.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BundledPut {
    /// The key.
    pub key: Key,
    /// The value.
    pub value: Bytes,
    /// The TTL of the value, as in a [`Write`](super::Write).
    pub ttl_ms: Option<u64>,
    /// If the put is an [`Action::Restore`]: its kind and version.
    pub saved: Option<(u8, u64)>,
}

structs! {
    BundledPut { key: Max<KEY_BYTES_MAX>, value: Max<BUNDLED_VALUE_BYTES_MAX>, ttl_ms: NoneIsZero, saved }
}

/// What has become of one put of a bundle. The client sends a put that is not stored again by itself, under the same
/// operation id, and so learns why.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fate {
    /// A quorum has stored the put.
    Stored,
    /// No attempt has applied the put.
    Untouched,
    /// The put may have been applied.
    InDoubt,
}

impl BundledPut {
    /// The bytes of key and value.
    #[inline]
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.key.len() + self.value.len()
    }

    /// The put as a command on a strong key.
    #[inline]
    #[must_use]
    pub fn command(&self) -> Command {
        let value = self.value.clone();
        let action = match self.saved {
            Some((kind, version)) => Action::Restore { kind, value, version },
            None => Action::Put(value),
        };
        Command::new(Condition::Always, action)
    }
}

impl Fate {
    /// The fate of a put that this attempt has not applied.
    #[must_use]
    pub fn unapplied(may_be_applied: bool) -> Self {
        if may_be_applied { Self::InDoubt } else { Self::Untouched }
    }

    /// The fates of a bundle as a node sends them.
    #[must_use]
    pub fn encode(fates: impl IntoIterator<Item = Self>) -> Bytes {
        fates.into_iter().map(|fate| fate as u8).collect()
    }

    /// The fates in the reply to a bundle of `puts` puts; `None` if it is no such reply.
    #[must_use]
    pub fn decode(values: &[Version], puts: usize) -> Option<Vec<Self>> {
        let KeyResult::Redis(replies) = KeyResult::of_values(values) else { return None };
        let fate =
            |&byte: &u8| [Self::Stored, Self::Untouched, Self::InDoubt].get(usize::from(byte)).copied();
        replies.encoded().iter().map(fate).collect::<Option<Vec<_>>>().filter(|fates| fates.len() == puts)
    }

    /// The result that carries encoded fates to the client.
    #[must_use]
    pub fn result(fates: Bytes) -> DataResult {
        DataResult::of_replies(fates, true)
    }
}
