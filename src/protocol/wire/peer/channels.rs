//! Redis' pub/sub between nodes (`docs/design/redis-connections.md`, "Pub/sub"). Each node sends each other node a
//! numbered stream of items.

use crate::limits::channels::{
    CHANNEL_BYTES_MAX, ENTRIES_MAX, FILTER_BYTES, ITEM_BYTES_MAX, ITEM_OVERHEAD_BYTES,
};
use crate::limits::{KEY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX};
use crate::types::{Incarnation, KeyspaceId, NodeId};
use crate::wire::field::{List, Max, Optional, Shared};
use crate::wire::layout::{enums, structs};
use bytes::Bytes;

/// A batch of consecutive items from one node's pub/sub stream to another node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Post {
    /// The incarnation with which the sender's process started. It identifies the stream.
    pub life: Incarnation,
    /// How many incarnations the sender has had, which rises with each restart. It tells which of two streams from one
    /// node is newer.
    pub starts: u32,
    /// The items below this number will not be sent again.
    pub floor: u64,
    /// If items below `floor` were dropped without an acknowledgement: how many milliseconds ago the latest of them was
    /// published.
    pub dropped_ms_ago: Option<u32>,
    /// The sender's subscription filter, if the receiver may not have its latest version.
    pub interest: Option<Interest>,
    /// The number of the first item.
    pub first: u64,
    /// The items, each with its age in milliseconds.
    pub items: Vec<(u32, Item)>,
}

/// The channels that may have subscribers at a node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Interest {
    /// Incremented with each change of the filter.
    pub version: u64,
    /// A bitmap of the hashes of subscribed channels and pattern prefixes; empty if there are no subscribers.
    pub filter: Bytes,
    pub notify: Notify,
}

/// The latest `notify-keyspace-events` setting that a client has made at any node. The one with the higher stamp wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Notify {
    /// Orders the settings; 0 if none has been made.
    pub stamp: u64,
    pub classes: u16,
}

/// An element of a pub/sub stream, addressed to the Redis port of the receiving node.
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
    /// Asks for the node's part of a command that covers all nodes, such as INFO. It needs level 12.
    Survey(Survey),
    /// Needs level 12. The answer is [`Tally::Counts`], with the node's id if the node has the connection.
    Invalidation(Invalidation),
    /// Says that some changes may have had no keyspace notification. It needs level 13.
    LostEvents,
    /// Ends the [announced](Announcement) parcel with this id. It needs level 13.
    Sent(u64),
    /// Asks how many subscribers would get a message, whose payload is left out. It needs level 13.
    Receivers(Publication),
    /// Marks the place of a subscriber's command among the messages. A node sends it only to itself.
    Cue(u64),
}

/// A leader's notice that a *parcel* of items comes next in the order of messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Announcement {
    /// The parcel's id.
    pub parcel: u64,
    /// The node that has the parcel's items, and sends them.
    pub sender: NodeId,
    /// The parcel has the sender's unsent items of this batch, up to this point.
    pub last: Spot,
}

/// Asks a database's leader to announce the sender's items that came with no command on keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Wish {
    pub last: Spot,
    /// Whether a client will subscribe or unsubscribe in that parcel.
    pub has_change: bool,
}

/// A point within a batch of Redis commands. Its leader and its sender count alike, so that the leader's keyspace
/// notifications and the sender's messages fall into one order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Spot {
    /// The batch's random seed. The items that came with no batch have their database's id here, and are only numbered.
    pub batch: u64,
    pub point: Point,
}

/// Counts a batch's runs, a run's commands, and a command's steps. A step ends with each command of a MULTI, and
/// before each message of a script.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Point {
    pub run: u32,
    pub command: u32,
    pub step: u64,
}

impl Point {
    /// The point behind all others.
    pub const END: Self = Self { run: u32::MAX, command: u32::MAX, step: u64::MAX };

    /// The start of a run's command.
    #[must_use]
    pub fn of(run: u32, command: usize) -> Self {
        Self { run, command: command.try_into().unwrap_or(u32::MAX), step: 0 }
    }
}

impl Spot {
    /// The spot of a database's item that came with no batch, and has this number.
    #[must_use]
    pub fn lone(database: KeyspaceId, number: u64) -> Self {
        Self { batch: database.0.into(), point: Point { step: number, ..Point::default() } }
    }

    /// The database, if this is a [lone](Self::lone) spot.
    #[must_use]
    pub fn lone_in(self) -> Option<KeyspaceId> {
        self.batch.try_into().ok().map(KeyspaceId)
    }
}

/// What a survey asks. Only the Redis ports know its meaning.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Survey {
    pub subject: u8,
    pub words: Vec<Bytes>,
}

/// The keys that a Redis connection must drop from its cache, because another one tracks them with REDIRECT. Without
/// any, it only asks whether the connection is there.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Invalidation {
    /// The node that has the connection; 0 if all nodes are asked.
    pub node: NodeId,
    /// The connection's CLIENT ID.
    pub client: u64,
    /// The user that the connection must have; empty for none.
    pub user: String,
    /// Whether all keys are meant.
    pub is_total: bool,
    pub keys: Vec<Bytes>,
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
    /// The subscribers of the message's channel, and of the patterns that match it.
    All,
    /// The subscribers of the message's shard channel.
    Shard,
    /// For a keyspace notification: like `All`, but only the subscribers that may read this key.
    Readers { keyspace: String, key: Bytes },
}

/// What a client subscribes to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Topic {
    Channel,
    Pattern,
    ShardChannel,
}

/// One node's answer to a published message, a PUBSUB query or a survey.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Tally {
    Delivered {
        count: u32,
        /// Whether one of the subscribers is still reading but is far behind, so that the publisher should slow down.
        is_behind: bool,
    },
    Names(Vec<Bytes>),
    Counts(Vec<u32>),
    /// The answer is too large to return, or too costly to find.
    TooMany,
    /// A node's part of a survey, as an encoded Redis reply.
    Part {
        node: NodeId,
        reply: Bytes,
    },
}

/// The acknowledgement of one or more [`Post`]s.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Receipt {
    /// The `life` field of the acknowledged batches: the incarnation of their sender, which identifies its stream.
    pub life: Incarnation,
    /// All items below this number have been processed.
    pub done: u64,
    /// The answers to messages and queries since the last acknowledgement, by their number in the stream. A message
    /// without an answer reached no subscriber.
    pub tallies: Vec<(u64, Tally)>,
    /// The version of the other node's subscription filter that this node currently uses to decide which messages to
    /// send it.
    pub version: Option<u64>,
    /// How many milliseconds ago this node last left out a message for the other node because of an earlier version of
    /// its subscription filter. Subscribers that were new at that time may have missed the message.
    pub withheld_ms_ago: Option<u32>,
}

impl Item {
    /// The bytes that the item counts toward send windows and buffer caps.
    #[must_use]
    pub fn bytes(&self) -> usize {
        ITEM_OVERHEAD_BYTES
            + match self {
                Self::Message(message) | Self::Receivers(message) => {
                    let guard = match &message.audience {
                        Audience::Readers { keyspace, key } => keyspace.len() + key.len(),
                        Audience::All | Audience::Shard => 0,
                    };
                    guard + message.channel.len() + message.payload.len()
                }
                Self::Names { pattern, .. } => pattern.as_ref().map_or(0, Bytes::len),
                Self::Counts { names, .. } => names.iter().map(|name| ITEM_OVERHEAD_BYTES + name.len()).sum(),
                Self::Survey(question) => question.bytes(),
                Self::LostEvents | Self::Sent(_) | Self::Cue(_) => 0,
                Self::Invalidation(Invalidation { user, keys, .. }) => {
                    user.len() + keys.iter().map(|key| ITEM_OVERHEAD_BYTES + key.len()).sum::<usize>()
                }
            }
    }
}

impl Survey {
    /// The bytes that the words count toward send windows and buffer caps.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.words.iter().map(|word| ITEM_OVERHEAD_BYTES + word.len()).sum()
    }
}

type Name = Max<CHANNEL_BYTES_MAX>;

structs! {
    Post { life, starts, floor, dropped_ms_ago, interest, first, items: List<ENTRIES_MAX> }
    Interest { version, filter: Max<{ FILTER_BYTES.0 + FILTER_BYTES.1 }>, notify }
    Notify { stamp, classes }
    Announcement { parcel, sender, last }
    Wish { last, has_change }
    Spot { batch, point }
    Point { run, command, step }
    Survey { subject, words: List<ENTRIES_MAX, Max<ITEM_BYTES_MAX>> }
    Publication { audience, channel: Name, payload: Shared<ITEM_BYTES_MAX> }
    Invalidation { node, client, user: Name, is_total, keys: List<ENTRIES_MAX, Max<KEY_BYTES_MAX>> }
    Receipt { life, done, tallies: List<ENTRIES_MAX>, version, withheld_ms_ago }
}

enums! {
    Item, "item" {
        1 => Message(message),
        2 => Names { topic, pattern: Optional<Name> },
        3 => Counts { topic, names: List<ENTRIES_MAX, Name> },
        4 => Survey(question),
        5 => Invalidation(invalidation),
        6 => LostEvents,
        7 => Sent(parcel),
        8 => Receivers(message),
        9 => Cue(ticket),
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
        5 => Part { node, reply: Shared<ITEM_BYTES_MAX> },
    }
}
