//! The caps and intervals of a backup that nodes and the command line share, each with its reason.

/// Most backups that a node takes part in at once. The cap bounds memory: each backup's snapshot keeps the old index
/// entry of every strong key that is overwritten while the backup runs.
pub const BACKUPS_MAX: usize = 4;
/// Longest time for which a backup may delay strong requests, in milliseconds: half of a request's default timeout.
pub const HOLD_MS_MAX: u32 = 1000;
/// How long a node keeps a backup's snapshot while nobody reads it, in milliseconds. An interrupted backup can be
/// resumed meanwhile.
pub const CUT_KEPT_MS: u64 = 600_000;
/// Most keys that a node scans for one page of a backup. The scan blocks the event loop, for about half a millisecond.
pub const PAGE_KEYS_MAX: usize = 256;
/// The cap on the bytes of values in one page of a backup. The page ends before the object that would exceed it.
pub const PAGE_BYTES: usize = 256 << 10;
