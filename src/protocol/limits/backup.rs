//! The caps and intervals of a backup that nodes and the command line share, each with its reason.

/// Backups that a node takes part in at once. Each may keep a second index entry for every strong key.
pub const BACKUPS_MAX: usize = 4;
/// Longest hold of strong requests in milliseconds: half of a request's usual timeout.
pub const HOLD_MS_MAX: u32 = 1000;
/// How long a node keeps a cut that nobody reads, in milliseconds. An interrupted backup can be resumed meanwhile.
pub const CUT_KEPT_MS: u64 = 600_000;
/// Keys that a node walks for one page, and in one turn: about half a millisecond of the event loop.
pub const PAGE_KEYS_MAX: usize = 256;
/// A page ends before the object that would take it beyond this many bytes of values.
pub const PAGE_BYTES: usize = 256 << 10;
