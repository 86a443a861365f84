//! The caps and intervals of long messages on the links between nodes, each with its reason.

use super::{FRAME_BYTES_FREE, VALUE_BYTES_MAX};

/// A longer message to a peer travels in parts, from level 12 on. This many bytes hold up a link of 10 Mbit/s for
/// 50 ms, which is far less than a probe may take.
pub const WHOLE_BYTES_MAX: usize = FRAME_BYTES_FREE;
/// The same for moves, repairs and hints. It is below the size of their chunks, so that the window paces those too.
pub const WHOLE_BULK_BYTES_MAX: usize = 16 << 10;
/// The longest message in parts that passes longer ones, in bytes. It holds a value of the usual limit.
pub const MEDIUM_BYTES_MAX: usize = VALUE_BYTES_MAX + (128 << 10);
/// Least and most bytes of a part, except for the last of a message. A part needs no reservation of memory at the
/// receiver.
pub const PART_BYTES: (usize, usize) = (8 << 10, 60 << 10);
const _: () = assert!(PART_BYTES.1 < FRAME_BYTES_FREE);
/// Least, first and most bytes of parts that are sent and not acknowledged. The most fills 1 Gbit/s over 130 ms.
pub const WINDOW_BYTES: (usize, usize, usize) = (2 * PART_BYTES.0, 64 << 10, 16 << 20);
/// How long the parts of one link may queue in the network before their window shrinks, in milliseconds. Probes and
/// small requests wait about this long behind them.
pub const QUEUEING_MS_MAX: u64 = 25;
/// How much a busy event loop may delay an acknowledgement, in milliseconds. TCP takes longer to repeat a lost packet.
pub const TURN_MS_MAX: u64 = 100;
/// How long a measured round trip of an empty link, and the window of an idle one, are trusted, in milliseconds. A
/// route may change.
pub const ROUND_TRIP_KEPT_MS: u64 = 10_000;
/// How often a node is told of a link that has a backlog, in milliseconds.
pub const LOAD_REPORT_MS: u64 = 50;
/// The bytes of a large request that must arrive in each `FRAME_TIMEOUT`, which is 280 kbit/s. Memory is reserved for
/// the whole request, so a sender must not keep it for ever by sending a byte now and then.
pub const ARRIVING_BYTES_MIN: usize = 1 << 20;
