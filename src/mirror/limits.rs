//! The limits and intervals of mirrors, each with its reason.

use gtstore_protocol::limits::REQUEST_TTL_MS;

/// The usual lease of a mirror's lock. If the mirror dies, a standby mirror or a promotion must wait this long.
pub const LEASE_MS: u32 = 10_000;
/// The time between two renewals of the lock.
pub(crate) const RENEW_MS: u64 = 2500;
/// How far the target's nodes may disagree on their cluster's time. A write's deadline is this long after its timeout,
/// and at least this long before the lease ends.
pub(crate) const SKEW_MS: u64 = 1000;
const _: () = assert!(RENEW_MS + REQUEST_TTL_MS as u64 + 2 * SKEW_MS < LEASE_MS as u64);
/// The pause before a mirror repeats what has failed.
pub const PAUSE_MS: u64 = 250;
/// How long a node may hold a watch's request. The lag of a quiet mirror shows as up to four times this, since
/// the node's own polls wait as long.
pub const WAIT_MS: u32 = 250;
/// The time between two saves of the mirror's progress. After a crash, the changes since the last save are copied
/// again.
pub(crate) const SAVE_MS: u64 = 1000;
/// The interval at which a mirror checks that its source is not a copy of its target, and retries the keys that could
/// not be copied.
pub(crate) const REVIEW_MS: u64 = 5000;
/// How long the source may be silent before it counts as lost, so that a promotion no longer waits for it.
pub(crate) const SILENCE_MS: u64 = 5000;
/// The maximum number of keyspaces that a record lists as upstream of its copy. A longer cycle of mirrors is not
/// detected.
pub(crate) const UPSTREAM_MAX: usize = 16;

/// The time that a batch (round) of calls should take to cross the link. Its timeout is several times as long.
pub(crate) const ROUND_MS: u64 = 500;
/// The size of the first batch of calls. It crosses a link of 1 Mbit/s in about `ROUND_MS`.
pub(crate) const ROUND_BYTES_FIRST: usize = 64 << 10;
pub(crate) const ROUND_BYTES_MIN: usize = 1 << 10;
/// The maximum size of a batch of calls. The client library keeps no more bytes than this in flight.
pub(crate) const ROUND_BYTES_MAX: usize = 4 << 20;
/// The maximum number of calls in a batch. Each batch costs one round trip, which limits the rate to a distant target.
pub const ROUND_CALLS_MAX: usize = 2048;
/// The estimated bytes that a call takes on the link in addition to its key and value.
pub(crate) const CALL_BYTES: usize = 128;
/// The assumed size of the reply to a get.
pub(crate) const GET_BYTES: usize = 16 << 10;
/// The maximum number of keys that the mirror fetches from the source at once with gets, as opposed to receiving them
/// from the watch. Each value may have a megabyte, and all of them are in memory at once.
pub(crate) const SOURCE_GETS_MAX: usize = 32;
/// The number of keys that the source must lack before the mirror suspects a loss. A small keyspace, such as a few
/// queues, often replaces all its keys while a mirror is away.
pub(crate) const SUSPICIOUS_STRAYS_MIN: u64 = 100;
/// The maximum size of one atomic write, as a multiple of the batch size that suits the link. A larger change is
/// uploaded in hidden parts first.
pub(crate) const WRITE_ROUNDS_MAX: usize = 16;

/// The length from which a string's digest is compared first. A shorter one is sent even if the copy may have it.
pub(crate) const COMPARED_BYTES_MIN: usize = 256;
/// The minimum number of bytes that a page counts for in an atomic write, and its overhead there in addition to its
/// contents and its key.
pub(crate) const PAGE_WEIGHT_MIN: usize = 384;
pub(crate) const PAGE_OVERHEAD_BYTES: usize = 96;
/// The maximum bytes of one collection that are held in memory for a source of an older release (below level 11). Such
/// a collection must be read whole between two of its changes, so the reading cannot pause while pages are sent to the
/// target.
pub(crate) const OLDER_READ_BYTES_MAX: usize = 64 << 20;
/// The number of attempts to copy one collection before the mirror postpones it and continues with other keys.
pub(crate) const ATTEMPTS_MAX: usize = 8;
/// The maximum number of collections for which a mirror remembers its position in the source's journal of changed
/// pages. A leader keeps journals for no more than this.
pub(crate) const CURSORS_MAX: usize = 1 << 16;
/// The maximum number of written keys that the mirror expects to see in the watch of the copy. Each takes about 100
/// bytes of memory plus the key.
pub(crate) const ECHOES_MAX: usize = 1 << 19;

/// How long a promotion repeats a call that fails.
pub(crate) const PROMOTE_PATIENCE_MS: u64 = 10_000;
/// How long a running mirror may take to get its lock again after it has released it, in milliseconds. A promotion
/// waits for that.
pub const BETWEEN_TURNS_MS: u64 = 2000;

/// The sizes by which collections are moved, in bytes. The simulator has smaller ones.
#[derive(Clone, Copy, Debug)]
pub struct Sizes {
    /// The bytes of pages that the first read of a collection asks for. It is small because many collections are read
    /// at once.
    pub first_read: usize,
    /// The bytes of pages that each further read asks for, and that one request uploads to the target.
    pub step: usize,
    /// The largest changed collection that is sent whole. A larger one is first compared with its copy, page by page.
    pub uncompared: usize,
    /// The maximum bytes of pages that are written together with the collection's key. They must fit one atomic write.
    pub atomic: usize,
}

impl Sizes {
    pub const USUAL: Self =
        Self { first_read: 64 << 10, step: 256 << 10, uncompared: 64 << 10, atomic: 4 << 20 };
}
