//! The caps and intervals of an erasure, each with its reason.

use super::KEY_BYTES_MAX;
use super::access::ACCESS_REQUEST_BYTES_MAX;

/// Encoded bytes of the keys and prefixes in one request. A node checks the rights of all of them in one turn.
pub const PART_BYTES_MAX: usize = 32 << 10;
const _: () = assert!(PART_BYTES_MAX > KEY_BYTES_MAX + 4 && PART_BYTES_MAX + 1024 < ACCESS_REQUEST_BYTES_MAX);
/// Such requests for one erasure: 4 MiB of keys, which each node holds in memory.
pub const PARTS_MAX: u16 = 128;
/// Prefixes of one erasure. Every key that is searched or written meanwhile is compared with each.
pub const PREFIXES_MAX: usize = 64;
/// Keys with a value that a node names in one reply: at most 512 KiB.
pub const LIVE_KEYS_MAX: usize = 500;
/// Reads or deletes in flight, as for any batch of the blocking client.
pub const CALLS_AT_ONCE: usize = 256;
/// The pause between two questions about a search, and about a rewrite, in milliseconds.
pub const POLL_MS: (u64, u64) = (20, 200);
/// The least and the longest pause between two searches, in milliseconds.
pub const REST_MS: (u64, u64) = (200, 5000);
/// How long a node may be silent or blocked before the erasure fails, in milliseconds. A restart usually takes less.
pub const TROUBLE_MS: u64 = 5000;
/// How long a transaction may stay open, in milliseconds. The leaders' sweep ends all but prepared ones sooner.
pub const OPEN_TRANSACTION_MS: u64 = 4 * super::STUCK_MS;
/// Added to twice the time that reaping should take, before an erasure without progress fails, in milliseconds. It
/// covers a round of anti-entropy, the delivery of hints and an election.
pub const PATIENCE_MS: u64 = 60_000;
/// How often an erasure goes back to deleting or searching before it fails. Something then keeps writing its keys.
pub const SETBACKS_MAX: u32 = 20;
