//! The limits and intervals of the storage engine, each with its reason.

use gtstore_protocol::limits::{KEY_BYTES_MAX, PEER_BODY_BYTES_MAX};

/// Longest key that the engine stores: a hint's key also contains the id of its target node.
pub(crate) const STORED_KEY_BYTES_MAX: usize = KEY_BYTES_MAX + 4;

/// Most bytes of memory-only values under 16 KiB, regardless of `--cache-bytes`. Their arena addresses 32 GiB, and
/// a value beyond that would be acknowledged but not stored.
pub(crate) const PINNED_SMALL_BYTES_MAX: u64 = 30 << 30;
/// Headroom in bytes above [`PINNED_SMALL_BYTES_MAX`] for memory-only values that peers send, so that a transfer still
/// fits, however often it is resent.
pub(crate) const PINNED_SMALL_BYTES_OVER: u64 = 1 << 30;
/// The number of log records that mark keys as removed for good (forgotten), above which old segments are compacted to
/// get rid of them. Such a record is needed only while the log may hold an older record of its key.
pub(crate) const FORGOTTEN_MAX: u64 = 1 << 16;
/// Records that mark keys as removed for good do not trigger compaction by their size while they take fewer bytes than
/// this, however small the segments are.
pub(crate) const FORGOTTEN_BYTES_MIN: u64 = 1 << 20;
/// For every this many stored keys, the log may hold one record that marks a key as removed for good. Dropping those
/// records takes a pass over the whole log, which must not become more frequent as the log grows.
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
/// The cache is compacted while more than one part in this many is removed values. With more parts, compaction would
/// copy more for what it frees. It must be below eight, since an eighth of a full chunk can be unused.
pub(crate) const CACHE_DEAD_PARTS: usize = 5;
/// The same while nothing is written, when copying delays nobody. It holds only for chunks of the full size, of which a
/// sixteenth can be unused.
pub(crate) const CACHE_DEAD_PARTS_IDLE: usize = 15;
/// The time without a write after which [`CACHE_DEAD_PARTS_IDLE`] holds, in milliseconds.
pub(crate) const CACHE_IDLE_AFTER_MS: u64 = 1000;
/// Cached values after which a turn stops compacting the cache: about a millisecond.
pub(crate) const CACHE_VALUES_PER_TURN: usize = 16 << 10;
/// An arena's objects are moved together once more than one part in this many of its pages is free.
pub(crate) const ARENA_FREE_PARTS: usize = 16;
/// A pool of pages or chunks grows by one part in this many of its size. It keeps about that much free memory at most,
/// and needs few of the kernel's mappings, whose number is limited.
pub(crate) const POOL_BLOCK_PARTS: usize = 32;
/// The smallest block that a pool maps. A pool that is smaller than this takes its buffers from the heap.
pub(crate) const POOL_BLOCK_BYTES_MIN: usize = 256 << 10;
/// The largest block of a pool. It is the size from which glibc maps a block separately, whatever was freed before.
pub(crate) const POOL_BLOCK_BYTES_MAX: usize = 32 << 20;
/// The bytes that a pool has moved or freed when it stops for this turn: about a millisecond.
pub(crate) const POOL_BYTES_PER_TURN: usize = 4 << 20;
/// The keys from which a shard stores the leaves of its hash tree, which then cost four bytes a key. It drops them at
/// half as many. Computing them from fewer keys takes about a tenth of a millisecond.
pub(crate) const LEAVES_KEYS_MIN: usize = 512;
/// Moving memory-only values together takes a pass over all keys. So it also waits until it frees one part in this many
/// of the index's size, which is about a byte for each key that it visits.
pub(crate) const PINNED_FREE_PARTS: usize = 64;
/// Expired memory-only values are never freed early while all such values take fewer bytes than this: a few pages.
pub(crate) const PINNED_KEPT_BYTES_MIN: usize = 256 << 10;
/// Keys that a turn visits to move index entries together, or to find expired values: about half a millisecond.
pub(crate) const TIDIED_KEYS_PER_TURN: usize = 2000;
/// Further keys that a turn visits to move index entries together, for each key that it has removed. A removed key
/// takes new memory until its record is compacted, and its entry's page is freed only near the end of a pass. So a pass
/// must end before a few percent more of the keys are gone.
pub(crate) const TIDIED_KEYS_PER_REMOVAL: usize = 32;
/// The most removals of one turn that count for this, so that the turn takes a few milliseconds at most.
pub(crate) const TIDIED_REMOVALS_MAX: usize = 1000;
/// Least pause between two sweeps for expired values, in milliseconds.
pub(crate) const EXPIRY_REST_MS: u64 = 1000;
/// The pause after a sweep for expired values is also a millisecond for this many keys that it visited. So the sweeps
/// take about 2 % of a core at most.
pub(crate) const EXPIRY_KEYS_PER_REST_MS: u64 = 100;
/// Least time between two rounds of the scrub, in milliseconds: a day.
pub(crate) const SCRUB_EVERY_MS: u64 = 86_400_000;
/// The number of keys that a background sweep handles per turn, for example to find the keys of a damaged log range or
/// to free those of dropped shards. That takes about a tenth of a millisecond.
pub(crate) const SWEEP_KEYS_PER_TURN: usize = 500;
/// The longest wait for the next turn while a background sweep has keys left, in milliseconds. No space is reclaimed
/// until the sweep ends, and an idle node has few turns otherwise.
pub(crate) const SWEEP_EVERY_MS: u64 = 1;

/// Unwritten log bytes at which writes are refused: one second of a fast disk. Nothing else bounds writes from
/// peers, whose quorums may not need this node. Each waiting value is in memory twice: in its record and in the
/// cache.
pub(crate) const WAITING_BYTES_MAX: u64 = 256 << 20;
/// The least that a small memory budget leaves of [`WAITING_BYTES_MAX`]. One large record must not put the log behind.
pub(crate) const WAITING_BYTES_MIN: u64 = 16 << 20;
/// Largest body of a log record.
pub(crate) const RECORD_BYTES_MAX: usize = PEER_BODY_BYTES_MAX;

/// The size of the ring of changed keys that watches read: the bytes per chunk, and the number of chunks. Its 4 MiB
/// hold 170,000 keys of 20 bytes, which is more than a second of writes on a busy node.
pub(crate) const RING_CHUNK_BYTES: usize = 16 << 10;
pub(crate) const RING_CHUNKS_MAX: usize = 256;
