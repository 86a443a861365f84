//! The caps and intervals of taking and restoring a backup, each with its reason.

use gtstore_protocol::limits::PEER_BODY_BYTES_MAX;

/// How long a backup waits by default for a shard that too few owners serve, in milliseconds: enough for a restart.
pub const PATIENCE_MS: u64 = 30_000;
/// The pause before a backup retries nodes that did not answer, in milliseconds.
pub(crate) const RETRY_MS: u64 = 200;
/// How long a node may take to answer a backup's first request, in milliseconds. After that it is left out of the
/// snapshot.
pub(crate) const GREETING_MS: u64 = 2000;
/// How long a node may take to return a page of keys, in milliseconds. Their values may all be on a slow disk. The time
/// in which pages are arriving does not count.
pub(crate) const READ_MS: u64 = 10_000;
/// How long strong requests may be paused on the first try at a snapshot: `HOLD_MS` milliseconds or `HOLD_ROUND_TRIPS`
/// round trips, whichever is longer. The pause ends earlier once the copies are checked.
pub(crate) const HOLD_MS: u64 = 100;
pub(crate) const HOLD_ROUND_TRIPS: u64 = 10;
/// The fewest tries at a snapshot before a backup gives up on shards whose owners are reachable. Each try pauses strong
/// requests for longer, and the last six use the longest pause. So a slow node gets several chances, even if the user
/// has set a short timeout.
pub(crate) const TRIES_MIN: u32 = 10;
/// Shards that are read at once, so that round trips overlap.
pub(crate) const SHARDS_AT_ONCE: usize = 24;
/// The most bytes of entries that are read ahead for one shard while earlier shards are still being written.
pub(crate) const AHEAD_BYTES: usize = 1 << 20;

/// A block of a backup file ends at this many bytes before compression. Each open file of a chain has one in memory.
pub(crate) const BLOCK_BYTES: usize = 256 << 10;
/// The largest valid block of a backup file, in bytes. A block that is just under `BLOCK_BYTES` can still take one more
/// key with all its siblings.
pub(crate) const BLOCK_BYTES_MAX: usize = BLOCK_BYTES + 2 * PEER_BODY_BYTES_MAX;

/// The most writes, and the most bytes, that a restore begins at once. Several such lots are in flight.
pub(crate) const WRITES_AT_ONCE: usize = 1024;
pub(crate) const WRITTEN_BYTES_AT_ONCE: usize = 1 << 20;
/// After this many entries without a new write, a restore waits for those in flight. Reading them takes milliseconds.
pub(crate) const IDLE_ENTRIES_MAX: usize = 4 * WRITES_AT_ONCE;
/// The most keys that a restore into a keyspace in use reads at once, to see whether they exist. All their values are
/// held in memory, and each may have a megabyte.
pub(crate) const READS_AT_ONCE: usize = 256;
