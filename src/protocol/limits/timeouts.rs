//! The bounds within which timeouts follow measured latencies, each with its reason.

/// Latencies are kept for two windows of this length, in milliseconds. It exceeds a round with a slow disk.
pub const LATENCY_WINDOW_MS: u64 = 750;
/// How long an idle node remembers its last latencies, in milliseconds.
pub const LATENCY_KEPT_MS: u64 = 10_000;
/// Most time that a write keeps in hand beyond its expected latency, in milliseconds: a turn of a busy machine.
pub const RESERVE_MARGIN_MS_MAX: u64 = 200;
/// Least and most time that a move, a hint delivery or a repair waits for a reply or a disk read, in milliseconds.
pub const BULK_WAIT_MS: (u64, u64) = (1000, 15_000);
/// Most bulk messages whose latency is measured at once.
pub const BULK_TIMED_MAX: usize = 16;
/// How often a request looks whether the peer that it waits for is still heard, in milliseconds. It also spaces the
/// probes that such requests send.
pub const AWAIT_LOOK_MS: u64 = 100;
/// A peer is unresponsive once a probe has gone unanswered for this long beyond a round trip, in milliseconds. Probes
/// wait for no disk, so a slow peer answers them.
pub const UNRESPONSIVE_MS: u64 = 300;
/// Longest round trip that timeouts allow for, in milliseconds.
pub const ROUND_TRIP_ALLOWED_MS_MAX: u64 = 500;
