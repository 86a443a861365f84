//! The caps of Redis' pub/sub that ports and nodes share, each with its reason.

use super::{KEY_BYTES_MAX, PEER_BODY_BYTES_MAX};

/// Longest name of a channel, in bytes. Each message's channel is matched against patterns, and may contain a key.
pub const CHANNEL_BYTES_MAX: usize = 4 * KEY_BYTES_MAX;
/// Most bytes of a published message, of a PUBSUB command, and of one node's answer to it.
pub const ITEM_BYTES_MAX: usize = 8 << 20;
/// What an item or a name weighs beside its bytes, so that short ones fill a window too.
pub const ITEM_OVERHEAD_BYTES: usize = 64;
/// Bytes of items at which a node sends a peer no more until they are acknowledged. Requests share that link.
pub const WINDOW_BYTES: usize = 1 << 20;
const _: () = assert!(ITEM_BYTES_MAX + 2 * WINDOW_BYTES < PEER_BODY_BYTES_MAX);
/// Most entries of any list in a post or a receipt.
pub const ENTRIES_MAX: usize = ITEM_BYTES_MAX / ITEM_OVERHEAD_BYTES;
/// Bytes of a node's filter for channels, and for patterns. It is sent whole at each change. A node with many more
/// subscriptions than it has bits is sent all messages.
pub const FILTER_BYTES: (usize, usize) = (2048, 512);
