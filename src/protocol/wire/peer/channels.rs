//! Redis' pub/sub between nodes (`docs/design/pubsub.md`). Each node sends each other node a numbered stream of items.

use crate::limits::channels::{
    CHANNEL_BYTES_MAX, ENTRIES_MAX, FILTER_BYTES, ITEM_BYTES_MAX, ITEM_OVERHEAD_BYTES,
};
use crate::limits::{KEY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX};
use crate::types::Incarnation;
use crate::wire::field::{List, Max, Optional, Shared};
use crate::wire::layout::{enums, structs};
use bytes::Bytes;

/// A part of a stream.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Post {
    /// The incarnation in which the sender's process began. It names the stream.
    pub life: Incarnation,
    /// As in a heartbeat. It orders the streams of one node.
    pub starts: u32,
    /// The items below this number will not be sent again.
    pub floor: u64,
    /// If some of those were never acknowledged: how long ago the latest was published, in milliseconds.
    pub dropped_ms_ago: Option<u32>,
    /// The sender's own, if the receiver may lack it.
    pub interest: Option<Interest>,
    /// The number of the first item.
    pub first: u64,
    /// Each with its age in milliseconds.
    pub items: Vec<(u32, Item)>,
}

/// The channels that may have subscribers at a node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Interest {
    /// It rises with each change.
    pub version: u64,
    /// A bitmap; empty if there are no subscribers.
    pub filter: Bytes,
    pub notify: Notify,
}

/// The latest `notify-keyspace-events` that a client has set at any node. The higher one holds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Notify {
    /// 0 if none has been set.
    pub stamp: u64,
    pub classes: u16,
}

/// What one node has for the Redis port of another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Item {
    Message(Publication),
    /// Asks for the names that have subscribers, and that match a pattern if there is one.
    Names {
        topic: Topic,
        pattern: Option<Bytes>,
    },
    /// Asks how many subscribers each name has.
    Counts {
        topic: Topic,
        names: Vec<Bytes>,
    },
}

/// A published message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Publication {
    pub audience: Audience,
    pub channel: Bytes,
    pub payload: Bytes,
}

/// Who gets a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Audience {
    /// The subscribers of its channel, and of the patterns that match it.
    All,
    /// The subscribers of its shard channel.
    Shard,
    /// Like the first, but only those that may read this key. It is a keyspace notification.
    Readers { keyspace: String, key: Bytes },
}

/// What a client subscribes to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Topic {
    Channel,
    Pattern,
    ShardChannel,
}

/// One node's answer to an item.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Tally {
    Delivered {
        count: u32,
        /// One of those subscribers reads, but is far behind.
        is_behind: bool,
    },
    Names(Vec<Bytes>),
    Counts(Vec<u32>),
    /// The names do not fit a receipt.
    TooMany,
}

/// The reply to posts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Receipt {
    /// That of the posts.
    pub life: Incarnation,
    /// The items below this number are dealt with.
    pub done: u64,
    /// The answers to items since the last receipt, by number. An item without one has met no subscriber.
    pub tallies: Vec<(u64, Tally)>,
    /// The version of the poster's interest that is in force.
    pub version: Option<u64>,
    /// How long ago a message was last withheld from the poster by an earlier version, in milliseconds.
    pub withheld_ms_ago: Option<u32>,
}

impl Item {
    /// What it counts toward windows and buffers.
    #[must_use]
    pub fn bytes(&self) -> usize {
        ITEM_OVERHEAD_BYTES
            + match self {
                Self::Message(message) => {
                    let guard = match &message.audience {
                        Audience::Readers { keyspace, key } => keyspace.len() + key.len(),
                        Audience::All | Audience::Shard => 0,
                    };
                    guard + message.channel.len() + message.payload.len()
                }
                Self::Names { pattern, .. } => pattern.as_ref().map_or(0, Bytes::len),
                Self::Counts { names, .. } => names.iter().map(|name| ITEM_OVERHEAD_BYTES + name.len()).sum(),
            }
    }
}

type Name = Max<CHANNEL_BYTES_MAX>;

structs! {
    Post { life, starts, floor, dropped_ms_ago, interest, first, items: List<ENTRIES_MAX> }
    Interest { version, filter: Max<{ FILTER_BYTES.0 + FILTER_BYTES.1 }>, notify }
    Notify { stamp, classes }
    Publication { audience, channel: Name, payload: Shared<ITEM_BYTES_MAX> }
    Receipt { life, done, tallies: List<ENTRIES_MAX>, version, withheld_ms_ago }
}

enums! {
    Item, "item" {
        1 => Message(message),
        2 => Names { topic, pattern: Optional<Name> },
        3 => Counts { topic, names: List<ENTRIES_MAX, Name> },
    }
    Audience, "audience" {
        1 => All,
        2 => Shard,
        3 => Readers { keyspace: Max<KEYSPACE_NAME_BYTES_MAX>, key: Max<KEY_BYTES_MAX> },
    }
    Topic, "topic" { 1 => Channel, 2 => Pattern, 3 => ShardChannel }
    Tally, "tally" {
        1 => Delivered { count, is_behind },
        2 => Names(names: List<ENTRIES_MAX, Name>),
        3 => Counts(counts: List<ENTRIES_MAX>),
        4 => TooMany,
    }
}
