//! Redis commands on any keys of one group, as they travel to its leader and run there (`docs/design/redis.md`).
//!
//! A *run* is one connection's consecutive commands, and a *batch* is the runs of many connections.
//!
//! ```text
//! batch   | seed u64 | keys named u32 | run ... |
//! run     | bytes u32 | command ... |
//! command | verb u8 | count u32 | (length u32 | word) ... |       a MULTI counts the guards and calls that follow it
//! ```
//! The highest bit of `keys named` asks for the commands that the batch's scripts call, for MONITOR. It needs level 12.
//! The next bit asks for the batch's place in the order of messages. It needs level 13.
//! So does the third, which asks for a long step from the start.
//!
//! | file | owns |
//! |---|---|
//! | this one | verbs, and the key to which a batch is sent |
//! | `commands` | a connection's commands, and the batch that is made of them, at the node that was asked |
//! | `decode` | reading a batch, and finding its keys |
//! | `apply` | running it |
//! | `gets` | answering one of only GETs, without copies of the values |
//! | `count` | the batch that only counts keys, for DBSIZE |
//! | `list` | the batch that only lists a page of keys |
//! | `others` | the keys that its scripts use without naming them |
//! | `pop` | what a blocking pop leaves to the clients that wait |
//! | `progress` | its replies, and how far each run has come |
//! | `referrals` | the long strings that its receipt names instead of keeping them |
//! | `scatter` | a pipeline's reads that go to several groups at once, and the check of their versions |

mod apply;
mod commands;
mod count;
mod decode;
mod gets;
mod list;
mod others;
mod pop;
mod progress;
mod referrals;
mod scatter;
#[cfg(test)]
mod tests;

pub use apply::{Ran, is_about_size};
pub use commands::{Commands, Draft, Run, Terms};
pub use count::Counted;
pub use decode::{Batch, BatchKey, KeyAccess};
pub use gets::GetReplies;
pub use list::{LeaderPage, PageWanted};
pub use others::Outside;
pub use pop::Served;
pub use progress::{Progress, count_answered, decode_progress};
pub use scatter::Scatter;

use gtstore_protocol::limits::KEY_BYTES_MAX;
use gtstore_protocol::ring::{HASH_SLOTS, tag_for_slot};
use gtstore_protocol::types::{Key, NodeId, SectorId};
use gtstore_protocol::wire::peer::Address;

/// What follows [`Address::PREFIX`] in the internal key to which a batch is sent. It is short, so that this key is
/// within every limit on key length.
const ADDRESS_MARK: &[u8] = b"-r{";

/// The bit in a batch's count of keys that asks for the commands that its scripts call.
const SHOWS_SCRIPTS: u32 = 1 << 31;
/// The bit in a batch's count of keys that asks the leader to announce the batch.
const IS_ANNOUNCED: u32 = 1 << 30;
/// The bit in a batch's count of keys that asks for a long step.
const IS_LONG: u32 = 1 << 29;

/// How a command is encoded. The *quick* commands, such as GET and SET, come first: they leave out their name, and run
/// directly on the stored values.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Verb {
    Get,
    Set,
    Incr,
    IncrBy,
    MGet,
    MSet,
    Del,
    /// Any other command, with all its words.
    Call,
    Multi,
    /// In a MULTI: a watched key, and the version that it had when it was watched.
    Guard,
    /// Before a command: the text of a script that the leader did not know.
    Text,
    /// The id of a blocked client. Its blocking pop follows as a `Call`.
    Pop,
    /// A quick command that answers the versions of its keys. It needs level 11.
    Versions,
    /// The sectors whose keys the leader is to count.
    Count,
    /// A `Pop` of a client that has not been woken. It needs level 12.
    EarlyPop,
    /// The page of keys that the leader is to list.
    List,
}

impl Verb {
    fn of(number: u8) -> Option<Self> {
        use Verb::{
            Call, Count, Del, EarlyPop, Get, Guard, Incr, IncrBy, List, MGet, MSet, Multi, Pop, Set, Text,
            Versions,
        };
        [
            Get, Set, Incr, IncrBy, MGet, MSet, Del, Call, Multi, Guard, Text, Pop, Versions, Count,
            EarlyPop, List,
        ]
        .get(usize::from(number))
        .copied()
    }

    /// The compact encoding of the command with this name, in any case, and this number of arguments, if it has one.
    #[inline]
    fn quick(name: &[u8], words: usize) -> Option<Self> {
        // Setting bit 0x20 turns an upper-case letter into lower case, and turns no other byte into a letter.
        let is = |lower: &[u8]| {
            name.len() == lower.len() && name.iter().zip(lower).all(|(letter, lower)| letter | 0x20 == *lower)
        };
        let verb = match name.len() {
            3 if is(b"get") => Verb::Get,
            3 if is(b"set") => Verb::Set,
            3 if is(b"del") => Verb::Del,
            4 if is(b"incr") => Verb::Incr,
            4 if is(b"mget") => Verb::MGet,
            4 if is(b"mset") => Verb::MSet,
            6 if is(b"incrby") => Verb::IncrBy,
            _ => return None,
        };
        verb.takes(words).then_some(verb)
    }

    /// Whether this is one of the common commands with a compact encoding, and is valid with this number of arguments.
    fn takes(self, words: usize) -> bool {
        match self {
            Verb::Get | Verb::Incr => words == 1,
            Verb::Set | Verb::IncrBy => words == 2,
            Verb::MGet | Verb::Del | Verb::Versions => words > 0,
            Verb::MSet => words > 0 && words.is_multiple_of(2),
            Verb::Call
            | Verb::Multi
            | Verb::Guard
            | Verb::Text
            | Verb::Pop
            | Verb::EarlyPop
            | Verb::Count
            | Verb::List => false,
        }
    }

    /// Whether each key of this command is followed by a value.
    fn has_values(self) -> bool {
        matches!(self, Verb::Set | Verb::IncrBy | Verb::MSet)
    }

    /// What this command does with its keys. It is meant only for the common commands that have a compact encoding.
    fn access(self) -> KeyAccess {
        match self {
            Verb::Get | Verb::MGet | Verb::Guard | Verb::Text | Verb::Versions | Verb::Count | Verb::List => {
                KeyAccess::Read
            }
            Verb::Set | Verb::MSet => KeyAccess::Overwrite,
            Verb::Incr | Verb::IncrBy | Verb::Del | Verb::Call | Verb::Multi | Verb::Pop | Verb::EarlyPop => {
                KeyAccess::Write
            }
        }
    }

    /// The Redis name of a command whose compact encoding leaves the name out.
    fn name(self) -> &'static str {
        match self {
            Verb::Get => "get",
            Verb::Set => "set",
            Verb::Incr => "incr",
            Verb::IncrBy => "incrby",
            Verb::MGet => "mget",
            Verb::MSet => "mset",
            Verb::Del => "del",
            Verb::Call
            | Verb::Multi
            | Verb::Guard
            | Verb::Text
            | Verb::Pop
            | Verb::EarlyPop
            | Verb::Versions
            | Verb::Count
            | Verb::List => "exec",
        }
    }
}

/// The internal key to which a node sends a batch for a group of shards, in a table of this many sectors. The key's
/// register keeps the batch's replies for a retry.
///
/// Batches of one node that are in flight together have different `lane` numbers.
#[must_use]
pub fn address(group: SectorId, sectors: usize, node: NodeId, lane: u32) -> Key {
    let slot = usize::from(group.0) * usize::from(HASH_SLOTS) / sectors.max(1);
    let tag = tag_for_slot(slot.try_into().unwrap_or(0));
    [Address::PREFIX, ADDRESS_MARK, &tag, b"}", &node.0.to_le_bytes(), &lane.to_le_bytes()].concat().into()
}

/// The node and the lane of an [`address`].
#[must_use]
pub fn sender_of(address: &[u8]) -> Option<(NodeId, u32)> {
    let (rest, &lane) = address.split_last_chunk()?;
    Some((NodeId(u32::from_le_bytes(*rest.last_chunk()?)), u32::from_le_bytes(lane)))
}

/// Whether a key of a strong keyspace is an [`address`].
#[must_use]
pub fn is_address(key: &[u8]) -> bool {
    key.strip_prefix(Address::PREFIX).is_some_and(|rest| rest.starts_with(ADDRESS_MARK))
}

/// Whether a batch may name a key.
#[inline]
fn is_plain_key(key: &[u8]) -> bool {
    (1..=KEY_BYTES_MAX).contains(&key.len()) && !key.starts_with(Address::PREFIX)
}
