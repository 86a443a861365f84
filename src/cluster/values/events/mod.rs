//! The events of Redis' keyspace notifications (`docs/design/redis-connections.md`, "Pub/sub").
//!
//! | file | owns |
//! |---|---|
//! | this one | the events' names and classes |
//! | `classes` | the setting `notify-keyspace-events` |
//! | `derive` | which events a command has caused |
//! | `journal` | the events of one atomic step |
//!
//! The events of commands that run atomically are collected in their [`PageCache`](super::pages::PageCache), so undoing
//! their changes also drops their events.

mod classes;
mod derive;
mod journal;

pub use classes::Classes;
pub(super) use derive::Before;
pub use journal::{Journal, KeyEvent};

use super::kind::Kind;
use gtstore_protocol::wire::layout::structs;

/// What has happened to a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Event {
    /// The letter of the event's class. `at` is its position in that class's row of [`NAMES`].
    class: u8,
    at: u8,
}

structs! {
    Event { class, at }
}

/// The names of the events, by class. Positions are sent between nodes, so a new name goes to the end of its row.
const NAMES: [(u8, &[&str]); 12] = [
    (b'g', &["del", "expire", "persist", "rename_from", "rename_to", "copy_to", "restore"]),
    (b'$', &["set", "incrby", "append", "incrbyfloat", "setrange", "setbit", "pfadd"]),
    (b'l', &["lpush", "rpush", "lpop", "rpop", "linsert", "lset", "lrem", "ltrim", "sortstore"]),
    (b's', &["sadd", "srem", "spop", "sinterstore", "sunionstore", "sdiffstore"]),
    (b'h', &["hset", "hincrby", "hincrbyfloat", "hdel", "hexpire", "hpersist"]),
    (b'z', SORTED_SETS),
    (b't', STREAMS),
    (b'x', &["expired"]),
    (b'e', &["evicted"]),
    (b'n', &["new"]),
    (b'o', &["overwritten"]),
    (b'c', &["type_changed"]),
];

const SORTED_SETS: &[&str] = &[
    "zadd",
    "zincr",
    "zrem",
    "zpopmin",
    "zpopmax",
    "zremrangebyscore",
    "zremrangebyrank",
    "zremrangebylex",
    "zrangestore",
    "zinterstore",
    "zunionstore",
    "zdiffstore",
];

const STREAMS: &[&str] = &[
    "xadd",
    "xtrim",
    "xdel",
    "xsetid",
    "xgroup-create",
    "xgroup-createconsumer",
    "xgroup-delconsumer",
    "xgroup-destroy",
    "xgroup-setid",
];

impl Event {
    pub const DEL: Self = Self { class: b'g', at: 0 };
    pub const EXPIRE: Self = Self { class: b'g', at: 1 };
    pub const PERSIST: Self = Self { class: b'g', at: 2 };
    pub const SET: Self = Self { class: b'$', at: 0 };
    pub const INCRBY: Self = Self { class: b'$', at: 1 };
    pub const APPEND: Self = Self { class: b'$', at: 2 };
    pub const EXPIRED: Self = Self { class: b'x', at: 0 };
    pub const EVICTED: Self = Self { class: b'e', at: 0 };
    pub const NEW: Self = Self { class: b'n', at: 0 };
    pub const OVERWRITTEN: Self = Self { class: b'o', at: 0 };
    pub const TYPE_CHANGED: Self = Self { class: b'c', at: 0 };

    /// The event's name; `None` if it was decoded from bytes that name no event.
    #[must_use]
    pub fn name(self) -> Option<&'static str> {
        NAMES.iter().find(|row| row.0 == self.class)?.1.get(usize::from(self.at)).copied()
    }

    fn named(name: &str) -> Option<Self> {
        NAMES.iter().find_map(|&(class, names)| {
            Some(Self { class, at: names.iter().position(|known| *known == name)? as u8 })
        })
    }

    /// The events of a plain SET, on a key that held a value of this kind.
    pub fn of_set(before: Option<Kind>) -> impl Iterator<Item = Self> {
        let changes_type = before.is_some_and(|kind| kind.shown() != Kind::String);
        let first = if before.is_some() { Self::OVERWRITTEN } else { Self::NEW };
        [Some(first), changes_type.then_some(Self::TYPE_CHANGED), Some(Self::SET)].into_iter().flatten()
    }
}
