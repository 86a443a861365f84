//! Messages that report to a key's leader which blocked Redis clients wait for the key
//! (`docs/design/redis-connections.md`, "Blocking commands").

use crate::limits::KEY_BYTES_MAX;
use crate::types::{Key, KeyspaceId};
use crate::wire::field::Max;
use crate::wire::layout::{enums, structs};
use bytes::Bytes;

/// The most blocked Redis commands that one message reports or wakes.
pub const WAIT_NOTES_MAX: usize = 1024;

/// Longest name of a consumer group in a note, in bytes.
pub const WAIT_GROUP_BYTES_MAX: usize = 1024;

/// What a blocked command waits for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Awaited {
    /// An element of a list, which goes to one waiter.
    Element,
    /// A member of a sorted set, which goes to one waiter.
    Member,
    /// Any change, which concerns all waiters.
    Change,
    /// Up to `count` entries of a stream, each of which goes to one consumer of the group. It needs level 11.
    Entries { group: Bytes, count: u32 },
}

/// Reports that a blocked command enters the wait queue of one key, is still in it, or leaves it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WaitNote {
    pub keyspace: KeyspaceId,
    pub key: Key,
    pub awaited: Awaited,
    /// The id of the blocked command, unique in the cluster.
    pub waiter: u64,
    /// Microseconds since the command arrived, from which any leader derives its place in the queue. `None` if the
    /// command leaves the queue.
    pub waited_us: Option<u64>,
}

structs! {
    WaitNote { keyspace, key: Max<KEY_BYTES_MAX>, awaited, waiter, waited_us }
}

enums! {
    Awaited, "awaited" {
        1 => Element, 2 => Member, 3 => Change, 4 => Entries { group: Max<WAIT_GROUP_BYTES_MAX>, count },
    }
}
