//! The table of all Redis commands: name, arity, flags, where the keys are, and what carries each out.
//!
//! Other modules read a command's flags and class, and use its name only in messages and counters. This file defines
//! the table's types, and the files beside it list the commands.

mod data;
mod pubsub;
mod scripting;
mod server;
mod streams;

pub use pubsub::PubSub;

use super::commands::Handler;
use gtstore_access::Role;
use std::sync::LazyLock;

/// One command, as COMMAND INFO describes it.
#[derive(Debug)]
pub struct Spec {
    /// The name in lower case. A subcommand's name is like `client|setname`.
    pub name: &'static str,
    /// The number of words, the name included. If negative, the least number.
    pub arity: i8,
    /// The command's properties.
    pub flags: Flags,
    /// Which words are keys.
    pub keys: Keys,
    /// What carries the command out.
    pub class: Class,
    /// The right that the command's caller needs.
    pub right: Right,
    /// The subcommands. If there are any, the second word must name one.
    pub subcommands: &'static [Spec],
}

/// What carries out a command.
#[derive(Clone, Copy, Debug)]
pub enum Class {
    /// The command is carried out by a function that uses only its keys.
    Keys(Handler),
    /// The command concerns a whole database, and so involves the whole cluster.
    Database(Database),
    /// The command is carried out by the connection's session.
    Session(Own),
}

/// The right that a command's caller needs. Every variant but `Nothing` includes a login.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Right {
    /// No right, and no login.
    Nothing,
    /// Any login.
    Login,
    /// This role.
    Role(Role),
    /// The right to read the command's keys.
    Read,
    /// The right to write the command's keys, and to read them unless it only overwrites them.
    Change,
    /// The right to write the command's keys.
    Delete,
    /// The right to write one of the command's keys, and to read the others.
    Store {
        /// The position of the written key among the command's keys.
        target: u8,
    },
    /// The right to read all keys that begin with the literal prefix of the command's pattern.
    List,
    /// The right to read the selected database.
    ReadDatabase,
    /// The right to write the selected database.
    WriteDatabase,
    /// The right to write every numbered database.
    WriteDatabases,
    /// The right to read everything, since the command shows the commands of other clients.
    ReadAll,
    /// The right to write the channel that the command publishes to, or to read those that it subscribes to or asks
    /// about.
    Channels,
}

/// The commands on a whole database.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Database {
    /// DBSIZE.
    Size,
    /// FLUSHALL.
    FlushAll,
    /// FLUSHDB.
    Flush,
    /// KEYS.
    Keys,
    /// RANDOMKEY.
    RandomKey,
    /// SCAN.
    Scan,
    /// WAIT.
    Wait,
}

/// The commands that a session carries out itself. A command with subcommands, such as CLIENT, has one variant for all
/// of them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Own {
    Acl,
    Asking,
    Auth,
    Client,
    Cluster,
    Command,
    Config,
    Debug,
    Discard,
    Echo,
    Exec,
    FunctionFlush,
    Hello,
    Help,
    Info,
    Latency,
    Memory,
    ModuleList,
    Monitor,
    Multi,
    Ping,
    PubSub(PubSub),
    Quit,
    ReadOnly,
    ReadWrite,
    Reset,
    Role,
    Script,
    Select,
    Sentinel,
    SlowLog,
    Time,
    Unwatch,
    Watch,
}

/// Which words of a command are keys. Its name is word 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Keys {
    /// The command has no keys.
    None,
    /// Keys at fixed places.
    Range {
        /// The position of the first key.
        first: u8,
        /// The position of the last key. If negative it counts from the end, where -1 is the last word.
        last: i8,
        /// The distance between two keys.
        step: u8,
    },
    /// Keys that follow their count.
    Counted {
        /// The position of the count.
        at: u8,
    },
    /// A key, a count, and that many keys.
    TargetAndCounted,
    /// A count, and that many keys with a value each.
    CountedPairs,
    /// A key, and the one behind the option STORE. Without that option the command only reads.
    SourceAndStore,
    /// Options, `STREAMS`, some keys, and an id for each.
    Streams,
}

/// A set of properties of a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Flags(u32);

impl Flags {
    /// The command touches no data.
    pub const NONE: Self = Self(0);
    /// The command may change data.
    pub const WRITE: Self = Self(1);
    /// The command reads data and changes none.
    pub const READONLY: Self = Self(2);
    /// The command may wait for an element.
    pub const BLOCKING: Self = Self(4);
    /// The command is accepted even on a full disk, so that data can be consumed there.
    pub const SHRINKS: Self = Self(1 << 3);
    /// Neither the command's reply nor its changes depend on what the keys hold.
    pub const OVERWRITES: Self = Self(1 << 4);
    /// The command only deletes its keys, which an eventual keyspace can do too.
    pub const DELETES: Self = Self(1 << 5);
    /// The command can be split into one command for each of its keys.
    pub const SPLITS: Self = Self(1 << 6);
    /// The command moves an element from one list to another.
    pub const MOVES: Self = Self(1 << 7);
    /// The command changes only TTLs. So it does not count as adding data to a full database, nor as removing data from
    /// it.
    pub const TIMES: Self = Self(1 << 27);
    /// The command waits for a sorted set, and not for a list.
    pub const POPS_MEMBERS: Self = Self(1 << 23);
    /// The command may bring an element or an entry for which a blocked command waits.
    pub const WAKES: Self = Self(1 << 20);
    /// The command takes elements from a list or a sorted set, and only its reply has them.
    pub const POPS: Self = Self(1 << 18);
    /// The command is one that nodes send for a loan. It may change that loan and leave the key unchanged.
    pub const SETTLES: Self = Self(1 << 19);
    /// The command runs a script, which may name no key.
    pub const SCRIPT: Self = Self(1 << 8);
    /// The command can be sent as a native get.
    pub const GET: Self = Self(1 << 9);
    /// The command is SET, whose options decide whether it overwrites. Without options it can be sent as a native put.
    pub const SET: Self = Self(1 << 10);
    /// The command changes its key unless it fails, and its reply has no stored value. So the key can keep that reply
    /// for a retry at no further cost, and the command needs no batch.
    pub const LONE: Self = Self(1 << 16);
    /// The command's reply may depend on the time or on its key's expiry, which change without a new version.
    pub const UNVERSIONED: Self = Self(1 << 17);
    /// The command needs to know only whether its keys exist, and when they expire if it is also
    /// [`UNVERSIONED`](Self::UNVERSIONED).
    pub const OUTLINES: Self = Self(1 << 29);
    /// The command may carry a password.
    pub const SECRET: Self = Self(1 << 11);
    /// The command may go through the whole cluster table, a sector's keys or all sessions, and so is expensive.
    pub const WALKS: Self = Self(1 << 12);
    /// A command of the session that MULTI does not queue.
    pub const NO_MULTI: Self = Self(1 << 13);
    /// The command runs even while clients are paused.
    pub const UNPAUSES: Self = Self(1 << 14);
    /// An operator's command that is not audited, because it changes nothing.
    pub const OBSERVES: Self = Self(1 << 15);
    /// The command needs feature level 11, because a leader of an earlier release could not run it.
    pub const LEVEL_ELEVEN: Self = Self(1 << 21);
    /// The command's keys count as hits and misses in INFO.
    pub const LOOKS_UP: Self = Self(1 << 26);
    /// The command may use keys that it does not name.
    pub const REACHES: Self = Self(1 << 30);
    /// The command names its script by the digest.
    pub const BY_DIGEST: Self = Self(1 << 31);

    /// Whether `flag` is in the set.
    #[must_use]
    pub fn has(self, flag: Self) -> bool {
        self.0 & flag.0 != 0
    }
}

impl Spec {
    const fn needing(self, right: Right) -> Self {
        Self { right, ..self }
    }

    const fn with(self, flag: Flags) -> Self {
        Self { flags: Flags(self.flags.0 | flag.0), ..self }
    }

    /// Which of the session's own commands this is, if any.
    #[must_use]
    pub fn own(&self) -> Option<Own> {
        if let Class::Session(own) = self.class { Some(own) } else { None }
    }

    /// The subcommand that a word names, in any case.
    #[must_use]
    pub fn subcommand(&self, word: &[u8]) -> Option<&'static Self> {
        let own_word = |spec: &Self| spec.name.as_bytes().get(self.name.len() + 1..).unwrap_or_default();
        self.subcommands.iter().find(|spec| own_word(spec).eq_ignore_ascii_case(word))
    }
}

/// Every command with its group, as Redis' documentation names it. Subcommands are in their command's row.
pub fn all() -> impl Iterator<Item = (&'static str, &'static Spec)> {
    GROUPS.iter().flat_map(|&(group, specs)| specs.iter().map(move |spec| (group, spec)))
}

/// The command that a word names, in any case.
#[must_use]
pub fn find(name: &[u8]) -> Option<&'static Spec> {
    /// A hash table with linear probing, which is at most half full.
    static BY_NAME: LazyLock<Vec<Option<(u128, &Spec)>>> = LazyLock::new(|| {
        let mut table = vec![None; (2 * all().count()).next_power_of_two()];
        for (name, spec) in all().filter_map(|(_, spec)| Some((packed(spec.name.as_bytes())?, spec))) {
            if let Some(at) = probes(name, table.len()).find(|&at| table[at].is_none()) {
                table[at] = Some((name, spec));
            }
        }
        table
    });
    let (wanted, table) = (packed(name)?, &BY_NAME[..]);
    let (_, spec) = probes(wanted, table.len()).map_while(|at| table[at]).find(|&(own, _)| own == wanted)?;
    (spec.name.len() == name.len()).then_some(spec)
}

/// A name in lower case as one number, which compares faster. No command's name has more than 16 letters.
fn packed(name: &[u8]) -> Option<u128> {
    let add = |packed: u128, letter: &u8| packed << 8 | u128::from(letter.to_ascii_lowercase());
    (name.len() <= size_of::<u128>()).then(|| name.iter().fold(0, add))
}

/// The positions at which a packed name may be in a table whose length is a power of two.
fn probes(name: u128, length: usize) -> impl Iterator<Item = usize> {
    let hash = (name as u64 ^ (name >> 64) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
    (hash as usize..).map(move |at| at & (length - 1))
}

const fn row(name: &'static str, arity: i8, class: Class) -> Spec {
    Spec { name, arity, flags: Flags::NONE, keys: Keys::None, class, right: Right::Login, subcommands: &[] }
}

const fn session(name: &'static str, arity: i8, own: Own) -> Spec {
    row(name, arity, Class::Session(own))
}

/// The table entry of a session's command that affects other clients too, and so needs the role `cluster`.
const fn operator(name: &'static str, arity: i8, own: Own) -> Spec {
    session(name, arity, own).needing(Right::Role(Role::Cluster))
}

const fn container(name: &'static str, subcommands: &'static [Spec]) -> Spec {
    Spec { subcommands, ..session(name, -2, Own::Help) }
}

const fn database(name: &'static str, arity: i8, flags: Flags, command: Database) -> Spec {
    let right = match command {
        Database::Keys | Database::Scan => Right::List,
        Database::Size | Database::RandomKey => Right::ReadDatabase,
        Database::Flush => Right::WriteDatabase,
        Database::FlushAll => Right::WriteDatabases,
        Database::Wait => Right::Login,
    };
    Spec { flags, right, ..row(name, arity, Class::Database(command)) }
}

const fn read(name: &'static str, arity: i8, keys: Keys, handler: Handler) -> Spec {
    peek(name, arity, keys, handler).with(Flags::LOOKS_UP)
}

/// The table entry of a read that is neither a hit nor a miss, because the Redis port also sends it by itself.
const fn peek(name: &'static str, arity: i8, keys: Keys, handler: Handler) -> Spec {
    Spec { flags: Flags::READONLY, keys, right: Right::Read, ..row(name, arity, Class::Keys(handler)) }
}

const fn write(name: &'static str, arity: i8, keys: Keys, handler: Handler) -> Spec {
    Spec { flags: Flags::WRITE, right: Right::Change, ..read(name, arity, keys, handler) }
}

/// The table entry of a command such as SUNIONSTORE, which writes to its first key a result computed from the others.
const fn store(name: &'static str, arity: i8, keys: Keys, handler: Handler) -> Spec {
    write(name, arity, keys, handler).needing(Right::Store { target: 0 })
}

const fn blocking(name: &'static str, arity: i8, keys: Keys, handler: Handler) -> Spec {
    write(name, arity, keys, handler).with(Flags::BLOCKING)
}

/// Marks a command that pops. It is accepted on a full disk.
const fn pop(spec: Spec) -> Spec {
    spec.with(Flags::POPS).with(Flags::SHRINKS)
}

const fn range(first: u8, last: i8, step: u8) -> Keys {
    Keys::Range { first, last, step }
}

const fn counted(at: u8) -> Keys {
    Keys::Counted { at }
}

const ONE: Keys = range(1, 1, 1);
const TWO: Keys = range(1, 2, 1);
const ALL: Keys = range(1, -1, 1);
const PAIRS: Keys = range(1, -1, 2);
const AFTER_SUBCOMMAND: Keys = range(2, 2, 1);

/// The command by which nodes settle a [loan](crate::loans). It is in no group, so clients cannot name it.
pub(crate) static SETTLE: Spec =
    write("settle", 3, ONE, crate::loans::settle).with(Flags::SHRINKS).with(Flags::SETTLES);
/// The same command with the target of a move as its second key.
pub(crate) static SETTLE_MOVE: Spec =
    write("settle", 4, TWO, crate::loans::settle).with(Flags::SHRINKS).with(Flags::SETTLES);
/// The command that [`taking`](crate::loans::taking) makes. Like a return, it runs another command.
pub(crate) static TAKE: Spec =
    write("take", 4, ONE, crate::loans::take).with(Flags::SHRINKS).with(Flags::SETTLES);

const GROUPS: &[(&str, &[Spec])] = &[
    ("string", data::STRINGS),
    ("bitmap", data::BITS),
    ("hyperloglog", data::HYPERLOGLOG),
    ("generic", data::GENERIC),
    ("hash", data::HASHES),
    ("list", data::LISTS),
    ("set", data::SETS),
    ("sorted-set", data::SORTED_SETS),
    ("stream", streams::STREAMS),
    ("scripting", scripting::SCRIPTING),
    ("pubsub", pubsub::PUBSUB),
    ("transactions", server::TRANSACTIONS),
    ("connection", server::CONNECTION),
    ("server", server::SERVER),
    ("cluster", server::CLUSTER),
    ("sentinel", server::SENTINEL),
];
