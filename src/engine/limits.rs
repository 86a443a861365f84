//! The limits and intervals of the storage engine, each with its reason.

use gtstore_protocol::limits::{KEY_BYTES_MAX, PEER_BODY_BYTES_MAX};

/// Longest key that the engine stores: a hint's key also contains the id of its target node.
pub(crate) const STORED_KEY_BYTES_MAX: usize = KEY_BYTES_MAX + 4;

/// Most bytes of memory-only values under 16 KiB, regardless of `--cache-bytes`. Their arena addresses 32 GiB, and
/// a value beyond that would be acknowledged but not stored.
pub(crate) const PINNED_SMALL_BYTES_MAX: u64 = 30 << 30;
/// Headroom above [`PINNED_SMALL_BYTES_MAX`] for copies from peers, so that a chunk still fits, however often it
/// is resent.
pub(crate) const PINNED_SMALL_BYTES_OVER: u64 = 1 << 30;
/// Records of removed keys in the log at which old segments are compacted to get rid of them. Such a record is
/// needed only while the log may hold an older record of its key.
pub(crate) const FORGOTTEN_MAX: u64 = 1 << 16;
/// Bytes of such records that are never worth that compaction, however small the segments are.
pub(crate) const FORGOTTEN_BYTES_MIN: u64 = 1 << 20;
/// Stored keys that allow the log one more record of a removed key. Purging those records takes a pass over the
/// whole log, which must not become more frequent as the log grows.
pub(crate) const KEYS_PER_FORGOTTEN: u64 = 8;

/// Log size, in percent of live data, above which compaction runs. Including the segments being written and
/// rewritten, the log then stays below twice the live data.
pub(crate) const SPACE_PERCENT_MAX: u64 = 170;
/// Bytes read at once for compaction and scrubbing: about a thousand small records, whose handling
/// takes a millisecond of the loop.
pub(crate) const SCAN_BYTES: u32 = 128 << 10;
/// Most cache chunks evicted per turn. This exceeds what one turn can read from sockets; a large value is one chunk.
pub(crate) const CACHE_CHUNKS_PER_TURN: usize = 256;
/// Chunks of small values that eviction may copy per turn to give them a second chance: up to ten milliseconds.
pub(crate) const CACHE_COPIES_PER_TURN: usize = 4;
/// Least time between two rounds of the scrub, in milliseconds: a day.
pub(crate) const SCRUB_EVERY_MS: u64 = 86_400_000;
/// Keys handled per turn when finding those in a damaged log range, or removing those of dropped sectors: a tenth
/// of a millisecond.
pub(crate) const SWEEP_KEYS_PER_TURN: usize = 500;
/// Longest wait for the next turn while such keys remain, in milliseconds. No space is reclaimed until they are
/// handled, and an idle node has few turns.
pub(crate) const SWEEP_EVERY_MS: u64 = 1;

/// Unwritten log bytes at which writes are refused: one second of a fast disk. Nothing else bounds writes from
/// peers, whose quorums may not need this node. Each waiting value is in memory twice: in its record and in the
/// cache.
pub(crate) const WAITING_BYTES_MAX: u64 = 256 << 20;
/// Largest body of a log record.
pub(crate) const RECORD_BYTES_MAX: usize = PEER_BODY_BYTES_MAX;

/// The ring of changed keys: the bytes of one chunk, and the most chunks. 4 MiB hold 170,000 names of 20 bytes, which
/// is more than a second of a busy node.
pub(crate) const RING_CHUNK_BYTES: usize = 16 << 10;
pub(crate) const RING_CHUNKS_MAX: usize = 256;
