//! The caps of Redis' pub/sub that ports and nodes share, each with its reason.

use super::{KEY_BYTES_MAX, PEER_BODY_BYTES_MAX};

/// Longest channel name in bytes. It is capped because each message's channel is matched against patterns, and exceeds
/// the longest key because a channel name may contain one.
pub const CHANNEL_BYTES_MAX: usize = 4 * KEY_BYTES_MAX;
/// Most bytes of a published message, of a PUBSUB command, and of one node's answer to it.
pub const ITEM_BYTES_MAX: usize = 8 << 20;
/// Bytes that each pub/sub message or channel name counts in addition to its length, so that many short ones also fill
/// the send window to a peer.
pub const ITEM_OVERHEAD_BYTES: usize = 64;
/// The pub/sub send window in bytes: a node sends a peer no more messages while this much is unacknowledged. Reads and
/// writes share the connection, and must not be crowded out.
pub const WINDOW_BYTES: usize = 1 << 20;
const _: () = assert!(ITEM_BYTES_MAX + 2 * WINDOW_BYTES < PEER_BODY_BYTES_MAX);
/// Most entries of any list in a batch of pub/sub messages between nodes, or in its acknowledgement.
pub const ENTRIES_MAX: usize = ITEM_BYTES_MAX / ITEM_OVERHEAD_BYTES;
/// The size in bytes of a node's subscription filter: the part for channels, and the part for patterns. The filter is
/// sent whole at each change. A node with many more subscriptions than the filter has bits is sent all messages.
pub const FILTER_BYTES: (usize, usize) = (2048, 512);
