//! The caps and intervals of watches that clients and nodes share, each with its reason.

use super::MEMBERS_MAX;

/// Longest time for which a node holds a client's request while nothing changes, in milliseconds. Proxies close idle
/// streams after about twice as long.
pub const WATCH_WAIT_MS: u32 = 5000;
/// With this many bytes of events pending, a watch reads no further keys until its client has taken them. A larger
/// event is sent in a batch of its own.
pub const BATCH_BYTES_MAX: usize = 512 << 10;
/// Bytes that an event counts in addition to its key and values, so that many short ones also fill a batch.
pub const EVENT_OVERHEAD_BYTES: usize = 64;
/// Most events in a batch, including a `Reset` and a `Synced`, which count no bytes.
pub const BATCH_EVENTS_MAX: usize = BATCH_BYTES_MAX / EVENT_OVERHEAD_BYTES + 2;
/// Longest encoded position from which a watch can resume, in bytes. It has a header, and an offset into each node's
/// sequence of changes.
pub const POSITION_BYTES_MAX: usize = 64 + 24 * MEMBERS_MAX;
/// Most names of changed keys in one message between nodes.
pub const NAMES_MAX: usize = 1024;
