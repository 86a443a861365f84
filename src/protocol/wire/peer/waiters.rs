//! Telling a key's leader which blocked Redis clients wait for it (`docs/design/blocking.md`).

use crate::limits::KEY_BYTES_MAX;
use crate::types::{Key, KeyspaceId};
use crate::wire::field::Max;
use crate::wire::layout::{enums, structs};

/// Most notes or waiters in one message.
pub const WAIT_NOTES_MAX: usize = 1024;

/// What a blocked command waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Awaited {
    /// An element of a list, which goes to one waiter.
    Element,
    /// A member of a sorted set, likewise.
    Member,
    /// Any change, which concerns all waiters.
    Change,
}

/// A waiter enters the line at one key, stays in it, or leaves it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WaitNote {
    pub keyspace: KeyspaceId,
    pub key: Key,
    pub awaited: Awaited,
    /// Names one blocked command in the cluster.
    pub waiter: u64,
    /// The time since that command arrived, which gives it its place at any leader. None if it leaves.
    pub waited_us: Option<u64>,
}

structs! {
    WaitNote { keyspace, key: Max<KEY_BYTES_MAX>, awaited, waiter, waited_us }
}

enums! {
    Awaited, "awaited" { 1 => Element, 2 => Member, 3 => Change }
}
