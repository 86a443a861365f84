//! The deadline that requests carry, from clients and between nodes.

use super::layout::structs;

/// The time that a request had left when it was sent.
///
/// It is never a wall-clock time, so the two clocks need not agree. For each connection, the receiver remembers the
/// smallest difference between a request's arrival and its `sent_us`. If a request shows a larger difference, it has
/// waited that much in a socket, and the excess is subtracted from its time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TimeLeft {
    /// Milliseconds left at sending.
    pub ttl_ms: u32,
    /// The sender's monotonic clock at sending, in microseconds.
    pub sent_us: u64,
}

structs! { TimeLeft { ttl_ms, sent_us } }
