//! The caps and intervals of an erasure, each with its reason.

use super::KEY_BYTES_MAX;
use super::access::ACCESS_REQUEST_BYTES_MAX;

/// Most encoded bytes of keys and prefixes in one request of an erasure. It is small because a node checks the user's
/// rights to all of them in one iteration of its event loop.
pub const PART_BYTES_MAX: usize = 32 << 10;
const _: () = assert!(PART_BYTES_MAX > KEY_BYTES_MAX + 4 && PART_BYTES_MAX + 1024 < ACCESS_REQUEST_BYTES_MAX);
/// Most requests that carry the keys of one erasure. That is 4 MiB of keys, which each node holds in memory.
pub const PARTS_MAX: u16 = 128;
/// Most prefixes of one erasure. Every key that is searched or written meanwhile is compared with each.
pub const PREFIXES_MAX: usize = 64;
/// Most keys with a value that a node lists in one reply: at most 512 KiB.
pub const LIVE_KEYS_MAX: usize = 500;
/// Most reads or deletes that an erasure has in flight, as for any batch of the blocking client.
pub const CALLS_AT_ONCE: usize = 256;
/// How often an erasure asks the nodes for their progress, in milliseconds: while they search for the keys to erase,
/// and while they rewrite their logs to remove those keys from disk.
pub const POLL_MS: (u64, u64) = (20, 200);
/// The shortest and the longest pause between two searches of the nodes for copies of the erased keys, in milliseconds.
pub const REST_MS: (u64, u64) = (200, 5000);
/// How long a node may be silent or blocked before the erasure fails, in milliseconds. A restart usually takes less.
pub const TROUBLE_MS: u64 = 5000;
/// How long an erasure waits for an unfinished transaction, in milliseconds. The shard leaders resolve stuck
/// transactions sooner than that in the background, except prepared ones, which wait for a client's decision.
pub const OPEN_TRANSACTION_MS: u64 = 4 * super::STUCK_MS;
/// An erasure fails if it makes no progress for twice the expected reaping time plus this many milliseconds. The extra
/// time covers a round of anti-entropy, the delivery of hints and an election.
pub const PATIENCE_MS: u64 = 60_000;
/// How often an erasure may go back to deleting or searching before it fails. More often means that something keeps
/// writing its keys.
pub const SETBACKS_MAX: u32 = 20;
