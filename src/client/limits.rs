//! The limits and intervals of the blocking client, each with its reason.

/// Most unused stores that a `SharedStore` keeps. Each holds connections, which a burst of threads must give back.
pub(crate) const IDLE_STORES_MAX: usize = 64;
/// The lease of a lock, in milliseconds. A shorter one would not outlast a change of leader.
pub(crate) const LOCK_LEASE_MS: std::ops::RangeInclusive<u32> = 1000..=86_400_000;
/// Pause between the reads of a client that waits for a lock, in milliseconds: initial and maximum. It doubles.
pub(crate) const LOCK_POLL_MS: (u64, u64) = (5, 100);

/// Runs of a transaction's closure before it ends as a conflict.
pub(crate) const CLOSURE_RUNS_MAX: u32 = 64;
/// The longest pause before a closure is run again, in milliseconds: initial and maximum. It doubles.
pub(crate) const CLOSURE_PAUSE_MS: (u64, u64) = (2, 100);
/// How long a contender waits for its watch before it tries anyway, in milliseconds. The watch may be between nodes.
pub(crate) const LOCK_WATCHED_MS: u64 = 1000;
