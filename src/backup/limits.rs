//! The caps and intervals of taking and restoring a backup, each with its reason.

use gtstore_protocol::limits::PEER_BODY_BYTES_MAX;

/// How long a backup waits for a shard that too few owners serve, in milliseconds: enough for a node to restart.
pub const PATIENCE_MS: u64 = 30_000;
/// The pause before it asks again, in milliseconds.
pub(crate) const RETRY_MS: u64 = 200;
/// How long a node may take to greet, in milliseconds. It is left out of the cut after that.
pub(crate) const GREETING_MS: u64 = 2000;
/// How long a node may take for its pages, in milliseconds. They may all be on a slow disk.
pub(crate) const READ_MS: u64 = 10_000;
/// The first hold in milliseconds, and at least this many round trips. It ends once the copies are checked.
pub(crate) const HOLD_MS: u64 = 100;
pub(crate) const HOLD_ROUND_TRIPS: u64 = 10;
/// Shards that are read at once, so that round trips overlap.
pub(crate) const SHARDS_AT_ONCE: usize = 24;
/// Bytes of entries that a shard may have ready before its turn comes.
pub(crate) const AHEAD_BYTES: usize = 1 << 20;

/// A block ends at this many bytes before compression. Each open run of a chain has one in memory.
pub(crate) const BLOCK_BYTES: usize = 256 << 10;
/// The largest block: a nearly full one, and a key with all its siblings.
pub(crate) const BLOCK_BYTES_MAX: usize = BLOCK_BYTES + 2 * PEER_BODY_BYTES_MAX;

/// The writes of a restore that are handed over together, and their bytes.
pub(crate) const WRITES_AT_ONCE: usize = 16_384;
pub(crate) const WRITTEN_BYTES_AT_ONCE: usize = 8 << 20;
