//! The deadline that requests carry, from clients and between nodes.

use super::layout::structs;

/// The time that a request had left when it was sent.
///
/// It is never a wall-clock time. The receiver keeps the smallest difference between arrival and `sent_us` that a
/// connection has shown and subtracts any excess, so that time spent waiting in a socket counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TimeLeft {
    /// Milliseconds left at sending.
    pub ttl_ms: u32,
    /// The sender's monotonic clock at sending, in microseconds.
    pub sent_us: u64,
}

structs! { TimeLeft { ttl_ms, sent_us } }
