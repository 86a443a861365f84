//! The caps and intervals of watches that clients and nodes share, each with its reason.

use super::MEMBERS_MAX;

/// Longest time for which a node holds a client's request while nothing changes, in milliseconds. Proxies close quiet
/// streams after about twice as long.
pub const WATCH_WAIT_MS: u32 = 5000;
/// Bytes of events at which a watch reads no further keys until its client has taken them. A larger event goes alone.
pub const BATCH_BYTES_MAX: usize = 512 << 10;
/// What an event weighs beside its key and values, so that short ones fill a batch too.
pub const EVENT_OVERHEAD_BYTES: usize = 64;
/// Most events in a batch, with a reset and a sync, which weigh nothing.
pub const BATCH_EVENTS_MAX: usize = BATCH_BYTES_MAX / EVENT_OVERHEAD_BYTES + 2;
/// Longest position in bytes: a head, and a place in the changes of every node.
pub const POSITION_BYTES_MAX: usize = 64 + 24 * MEMBERS_MAX;
/// Most names of changed keys in one message between nodes.
pub const NAMES_MAX: usize = 1024;
