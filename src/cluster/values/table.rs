//! The table of all Redis commands: name, arity, flags, where the keys are, and what carries each out.
//!
//! Other modules read a row's flags and class, and use its name only in messages and counters.

use super::commands::{
    Handler, algebra, bits, expiry, hashes, keys, lists, ranges, scripts, sets, sorted, strings,
};
use crate::access::Role;
use std::sync::LazyLock;

/// One command, as COMMAND INFO describes it.
#[derive(Debug)]
pub struct Spec {
    /// In lower case. A subcommand's is like `client|setname`.
    pub name: &'static str,
    /// The number of words, the name included. If negative, the least number.
    pub arity: i8,
    /// What it may do.
    pub flags: Flags,
    /// Which words are keys.
    pub keys: Keys,
    /// What carries it out.
    pub class: Class,
    /// What it needs of its caller.
    pub right: Right,
    /// If there are any, the second word must name one.
    pub subcommands: &'static [Spec],
}

/// What carries out a command.
#[derive(Clone, Copy, Debug)]
pub enum Class {
    /// A function of the named keys alone.
    Keys(Handler),
    /// The cluster, for a whole database.
    Database(Database),
    /// The connection's session.
    Session(Own),
}

/// What a command needs of its caller. All but the first include a login.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Right {
    /// Nothing.
    Nothing,
    /// Any login.
    Login,
    /// A role.
    Role(Role),
    /// To read its keys.
    Read,
    /// To write its keys, and to read them unless it only overwrites them.
    Change,
    /// To write its keys.
    Delete,
    /// To write one of its keys, and to read the others.
    Store {
        /// The position of that one among the keys.
        target: u8,
    },
    /// To read the keys that begin as its pattern does.
    List,
    /// To read the selected database.
    ReadDatabase,
    /// To write the selected database.
    WriteDatabase,
    /// To write every numbered database.
    WriteDatabases,
    /// To read everything, since it shows the commands of others.
    ReadAll,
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

/// The commands that a session carries out itself. A family's handler tells its subcommands apart by their word.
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
    ModuleList,
    Monitor,
    Multi,
    Ping,
    Quit,
    ReadOnly,
    ReadWrite,
    Reset,
    Script,
    Select,
    SlowLog,
    Time,
    Unwatch,
    Watch,
}

/// Which words of a command are keys. Its name is word 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Keys {
    /// It has no keys.
    None,
    /// Keys at fixed places.
    Range {
        /// The first key.
        first: u8,
        /// The last key. If negative it counts from the end, where -1 is the last word.
        last: i8,
        /// The distance between two keys.
        step: u8,
    },
    /// Keys that follow their count.
    Counted {
        /// The count.
        at: u8,
    },
    /// A key, a count, and that many keys.
    TargetAndCounted,
    /// A count, and that many keys with a value each.
    CountedPairs,
}

/// A set of properties of a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Flags(u16);

impl Flags {
    /// It touches no data.
    pub const NONE: Self = Self(0);
    /// It may change data.
    pub const WRITE: Self = Self(1);
    /// It reads data and changes none.
    pub const READONLY: Self = Self(2);
    /// It may wait for an element.
    pub const BLOCKING: Self = Self(4);
    /// A disk without room still takes it, so that its data can be consumed. Scripts only handle locks.
    pub const SHRINKS: Self = Self(1 << 3);
    /// Neither its reply nor its changes depend on what the keys hold.
    pub const OVERWRITES: Self = Self(1 << 4);
    /// It only deletes its keys, which an eventual keyspace can do too.
    pub const DELETES: Self = Self(1 << 5);
    /// It is equal to one such command for each of its keys.
    pub const SPLITS: Self = Self(1 << 6);
    /// It moves an element from one list to another.
    pub const MOVES: Self = Self(1 << 7);
    /// It runs a script, which may name no key.
    pub const SCRIPT: Self = Self(1 << 8);
    /// It can be sent as a native get.
    pub const GET: Self = Self(1 << 9);
    /// Its options decide whether it overwrites. Without any it can be sent as a native put.
    pub const SET: Self = Self(1 << 10);
    /// It may carry a password.
    pub const SECRET: Self = Self(1 << 11);
    /// It may walk the table, a sector or all sessions.
    pub const WALKS: Self = Self(1 << 12);
    /// A command of the session that MULTI does not queue.
    pub const NO_MULTI: Self = Self(1 << 13);
    /// It runs while clients are paused.
    pub const UNPAUSES: Self = Self(1 << 14);
    /// An operator's command that is not audited, because it changes nothing.
    pub const OBSERVES: Self = Self(1 << 15);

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

    /// Which command of the session it is, if any.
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
    static BY_NAME: LazyLock<Vec<(u128, &Spec)>> = LazyLock::new(|| {
        let mut specs: Vec<_> =
            all().filter_map(|(_, spec)| Some((packed(spec.name.as_bytes())?, spec))).collect();
        specs.sort_by_key(|&(name, _)| name);
        specs
    });
    let at = BY_NAME.binary_search_by_key(&packed(name)?, |&(name, _)| name).ok()?;
    BY_NAME.get(at).map(|&(_, spec)| spec).filter(|spec| spec.name.len() == name.len())
}

/// A name in lower case as one number, which compares faster. No command's name has more than 16 letters.
fn packed(name: &[u8]) -> Option<u128> {
    let mut letters = [0; 16];
    letters.get_mut(..name.len())?.copy_from_slice(name);
    letters.make_ascii_lowercase();
    Some(u128::from_le_bytes(letters))
}

const fn row(name: &'static str, arity: i8, class: Class) -> Spec {
    Spec { name, arity, flags: Flags::NONE, keys: Keys::None, class, right: Right::Login, subcommands: &[] }
}

const fn session(name: &'static str, arity: i8, own: Own) -> Spec {
    row(name, arity, Class::Session(own))
}

/// A command of the session that concerns other clients too.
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
    Spec { flags: Flags::READONLY, keys, right: Right::Read, ..row(name, arity, Class::Keys(handler)) }
}

const fn write(name: &'static str, arity: i8, keys: Keys, handler: Handler) -> Spec {
    Spec { flags: Flags::WRITE, right: Right::Change, ..read(name, arity, keys, handler) }
}

/// A command that replaces its first key with what it makes of the others.
const fn store(name: &'static str, arity: i8, keys: Keys, handler: Handler) -> Spec {
    write(name, arity, keys, handler).needing(Right::Store { target: 0 })
}

const fn blocking(name: &'static str, arity: i8, keys: Keys, handler: Handler) -> Spec {
    write(name, arity, keys, handler).with(Flags::BLOCKING)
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

const GROUPS: &[(&str, &[Spec])] = &[
    ("string", STRINGS),
    ("bitmap", BITS),
    ("generic", GENERIC),
    ("hash", HASHES),
    ("list", LISTS),
    ("set", SETS),
    ("sorted-set", SORTED_SETS),
    ("scripting", SCRIPTING),
    ("transactions", TRANSACTIONS),
    ("connection", CONNECTION),
    ("server", SERVER),
    ("cluster", CLUSTER),
];

const STRINGS: &[Spec] = &[
    write("append", 3, ONE, strings::append),
    write("decr", 2, ONE, strings::decr),
    write("decrby", 3, ONE, strings::decrby),
    write("delex", -2, ONE, strings::delex).with(Flags::SHRINKS),
    write("delifeq", 3, ONE, strings::delifeq).with(Flags::SHRINKS),
    read("digest", 2, ONE, strings::digest),
    read("get", 2, ONE, strings::get).with(Flags::GET),
    write("getdel", 2, ONE, strings::getdel).with(Flags::SHRINKS),
    write("getex", -2, ONE, strings::getex),
    read("getrange", 4, ONE, strings::getrange),
    write("getset", 3, ONE, strings::getset),
    write("incr", 2, ONE, strings::incr),
    write("incrby", 3, ONE, strings::incrby),
    write("incrbyfloat", 3, ONE, strings::incrbyfloat),
    read("mget", -2, ALL, strings::mget).with(Flags::SPLITS),
    write("mset", -3, PAIRS, strings::mset).with(Flags::OVERWRITES).with(Flags::SPLITS),
    write("msetex", -4, Keys::CountedPairs, strings::msetex),
    write("msetnx", -3, PAIRS, strings::msetnx),
    write("psetex", 4, ONE, strings::psetex).with(Flags::OVERWRITES),
    write("set", -3, ONE, strings::set).with(Flags::SET),
    write("setex", 4, ONE, strings::setex).with(Flags::OVERWRITES),
    write("setnx", 3, ONE, strings::msetnx),
    write("setrange", 4, ONE, strings::setrange),
    read("strlen", 2, ONE, strings::strlen),
    read("substr", 4, ONE, strings::getrange),
];

const BITS: &[Spec] = &[
    read("bitcount", -2, ONE, bits::bitcount),
    store("bitop", -4, range(2, -1, 1), bits::bitop),
    read("bitpos", -3, ONE, bits::bitpos),
    read("getbit", 3, ONE, bits::getbit),
    write("setbit", 4, ONE, bits::setbit),
];

const GENERIC: &[Spec] = &[
    write("copy", -3, TWO, keys::copy).needing(Right::Store { target: 1 }),
    write("del", -2, ALL, keys::del)
        .with(Flags::SHRINKS)
        .with(Flags::DELETES)
        .with(Flags::SPLITS)
        .needing(Right::Delete),
    read("exists", -2, ALL, keys::exists).with(Flags::SPLITS),
    write("rename", 3, TWO, keys::rename),
    write("renamenx", 3, TWO, keys::renamenx),
    read("touch", -2, ALL, keys::exists).with(Flags::SPLITS),
    read("type", 2, ONE, keys::kind),
    write("unlink", -2, ALL, keys::del)
        .with(Flags::SHRINKS)
        .with(Flags::DELETES)
        .with(Flags::SPLITS)
        .needing(Right::Delete),
    write("expire", -3, ONE, expiry::expire).with(Flags::SHRINKS),
    write("expireat", -3, ONE, expiry::expireat).with(Flags::SHRINKS),
    read("expiretime", 2, ONE, expiry::expiretime),
    write("persist", 2, ONE, expiry::persist),
    write("pexpire", -3, ONE, expiry::pexpire).with(Flags::SHRINKS),
    write("pexpireat", -3, ONE, expiry::pexpireat).with(Flags::SHRINKS),
    read("pexpiretime", 2, ONE, expiry::pexpiretime),
    read("pttl", 2, ONE, expiry::pttl),
    read("ttl", 2, ONE, expiry::ttl),
    container("object", OBJECT),
    database("keys", 2, Flags::READONLY, Database::Keys),
    database("randomkey", 1, Flags::READONLY, Database::RandomKey),
    database("scan", -2, Flags::READONLY, Database::Scan),
    database("wait", 3, Flags::NONE, Database::Wait),
];

const OBJECT: &[Spec] = &[
    read("object|encoding", 3, AFTER_SUBCOMMAND, keys::object_encoding),
    read("object|freq", 3, AFTER_SUBCOMMAND, keys::object_freq),
    read("object|help", 2, Keys::None, keys::object_help),
    read("object|idletime", 3, AFTER_SUBCOMMAND, keys::object_idletime),
    read("object|refcount", 3, AFTER_SUBCOMMAND, keys::object_refcount),
];

const HASHES: &[Spec] = &[
    write("hdel", -3, ONE, hashes::hdel).with(Flags::SHRINKS),
    read("hexists", 3, ONE, hashes::hexists),
    read("hget", 3, ONE, hashes::hget),
    read("hgetall", 2, ONE, hashes::hgetall),
    write("hincrby", 4, ONE, hashes::hincrby),
    write("hincrbyfloat", 4, ONE, hashes::hincrbyfloat),
    read("hkeys", 2, ONE, hashes::hkeys),
    read("hlen", 2, ONE, hashes::hlen),
    read("hmget", -3, ONE, hashes::hmget),
    write("hmset", -4, ONE, hashes::hmset),
    read("hrandfield", -2, ONE, hashes::hrandfield),
    read("hscan", -3, ONE, hashes::hscan),
    write("hset", -4, ONE, hashes::hset),
    write("hsetnx", 4, ONE, hashes::hsetnx),
    read("hstrlen", 3, ONE, hashes::hstrlen),
    read("hvals", 2, ONE, hashes::hvals),
];

const LISTS: &[Spec] = &[
    blocking("blmove", 6, TWO, lists::blmove).with(Flags::MOVES),
    blocking("blmpop", -5, counted(2), lists::blmpop).with(Flags::SHRINKS),
    blocking("blpop", -3, range(1, -2, 1), lists::blpop).with(Flags::SHRINKS),
    blocking("brpop", -3, range(1, -2, 1), lists::brpop).with(Flags::SHRINKS),
    blocking("brpoplpush", 4, TWO, lists::brpoplpush).with(Flags::MOVES),
    read("lindex", 3, ONE, lists::lindex),
    write("linsert", 5, ONE, lists::linsert),
    read("llen", 2, ONE, lists::llen),
    write("lmove", 5, TWO, lists::lmove).with(Flags::MOVES),
    write("lmpop", -4, counted(1), lists::lmpop).with(Flags::SHRINKS),
    write("lpop", -2, ONE, lists::lpop).with(Flags::SHRINKS),
    read("lpos", -3, ONE, lists::lpos),
    write("lpush", -3, ONE, lists::lpush),
    write("lpushx", -3, ONE, lists::lpushx),
    read("lrange", 4, ONE, lists::lrange),
    write("lrem", 4, ONE, lists::lrem).with(Flags::SHRINKS),
    write("lset", 4, ONE, lists::lset),
    write("ltrim", 4, ONE, lists::ltrim).with(Flags::SHRINKS),
    write("rpop", -2, ONE, lists::rpop).with(Flags::SHRINKS),
    write("rpoplpush", 3, TWO, lists::rpoplpush).with(Flags::MOVES),
    write("rpush", -3, ONE, lists::rpush),
    write("rpushx", -3, ONE, lists::rpushx),
];

const SETS: &[Spec] = &[
    write("sadd", -3, ONE, sets::sadd),
    read("scard", 2, ONE, sets::scard),
    read("sdiff", -2, ALL, algebra::sdiff),
    store("sdiffstore", -3, ALL, algebra::sdiffstore),
    read("sinter", -2, ALL, algebra::sinter),
    read("sintercard", -3, counted(1), algebra::sintercard),
    store("sinterstore", -3, ALL, algebra::sinterstore),
    read("sismember", 3, ONE, sets::sismember),
    read("smembers", 2, ONE, sets::smembers),
    read("smismember", -3, ONE, sets::smismember),
    write("smove", 4, TWO, sets::smove),
    write("spop", -2, ONE, sets::spop).with(Flags::SHRINKS),
    read("srandmember", -2, ONE, sets::srandmember),
    write("srem", -3, ONE, sets::srem).with(Flags::SHRINKS),
    read("sscan", -3, ONE, sets::sscan),
    read("sunion", -2, ALL, algebra::sunion),
    store("sunionstore", -3, ALL, algebra::sunionstore),
];

const SORTED_SETS: &[Spec] = &[
    blocking("bzmpop", -5, counted(2), sorted::bzmpop).with(Flags::SHRINKS),
    blocking("bzpopmax", -3, range(1, -2, 1), sorted::bzpopmax).with(Flags::SHRINKS),
    blocking("bzpopmin", -3, range(1, -2, 1), sorted::bzpopmin).with(Flags::SHRINKS),
    write("zadd", -4, ONE, sorted::zadd),
    read("zcard", 2, ONE, sorted::zcard),
    write("zincrby", 4, ONE, sorted::zincrby),
    write("zmpop", -4, counted(1), sorted::zmpop).with(Flags::SHRINKS),
    read("zmscore", -3, ONE, sorted::zmscore),
    write("zpopmax", -2, ONE, sorted::zpopmax).with(Flags::SHRINKS),
    write("zpopmin", -2, ONE, sorted::zpopmin).with(Flags::SHRINKS),
    read("zrandmember", -2, ONE, sorted::zrandmember),
    read("zrank", -3, ONE, sorted::zrank),
    write("zrem", -3, ONE, sorted::zrem).with(Flags::SHRINKS),
    read("zrevrank", -3, ONE, sorted::zrevrank),
    read("zscan", -3, ONE, sorted::zscan),
    read("zscore", 3, ONE, sorted::zscore),
    read("zcount", 4, ONE, ranges::zcount),
    read("zlexcount", 4, ONE, ranges::zlexcount),
    read("zrange", -4, ONE, ranges::zrange),
    read("zrangebylex", -4, ONE, ranges::zrangebylex),
    read("zrangebyscore", -4, ONE, ranges::zrangebyscore),
    store("zrangestore", -5, TWO, ranges::zrangestore),
    write("zremrangebylex", 4, ONE, ranges::zremrangebylex).with(Flags::SHRINKS),
    write("zremrangebyrank", 4, ONE, ranges::zremrangebyrank).with(Flags::SHRINKS),
    write("zremrangebyscore", 4, ONE, ranges::zremrangebyscore).with(Flags::SHRINKS),
    read("zrevrange", -4, ONE, ranges::zrevrange),
    read("zrevrangebylex", -4, ONE, ranges::zrevrangebylex),
    read("zrevrangebyscore", -4, ONE, ranges::zrevrangebyscore),
    read("zdiff", -3, counted(1), algebra::zdiff),
    store("zdiffstore", -4, Keys::TargetAndCounted, algebra::zdiffstore),
    read("zinter", -3, counted(1), algebra::zinter),
    read("zintercard", -3, counted(1), algebra::zintercard),
    store("zinterstore", -4, Keys::TargetAndCounted, algebra::zinterstore),
    read("zunion", -3, counted(1), algebra::zunion),
    store("zunionstore", -4, Keys::TargetAndCounted, algebra::zunionstore),
];

const SCRIPTING: &[Spec] = &[
    write("eval", -3, counted(2), scripts::eval).with(Flags::SHRINKS).with(Flags::SCRIPT),
    write("evalsha", -3, counted(2), scripts::evalsha).with(Flags::SHRINKS).with(Flags::SCRIPT),
    container("function", &[session("function|flush", -2, Own::FunctionFlush)]),
    container(
        "script",
        &[
            session("script|exists", -3, Own::Script),
            operator("script|flush", -2, Own::Script),
            session("script|load", 3, Own::Script),
        ],
    ),
];

const TRANSACTIONS: &[Spec] = &[
    session("discard", 1, Own::Discard),
    // It refuses arguments itself, because that also ends the transaction.
    session("exec", -1, Own::Exec),
    session("multi", 1, Own::Multi),
    session("unwatch", 1, Own::Unwatch),
    Spec { keys: ALL, right: Right::Read, ..session("watch", -2, Own::Watch) },
];

const CONNECTION: &[Spec] = &[
    session("auth", -2, Own::Auth).with(Flags::SECRET).needing(Right::Nothing),
    session("echo", 2, Own::Echo),
    session("hello", -1, Own::Hello).with(Flags::SECRET).needing(Right::Nothing),
    session("ping", -1, Own::Ping),
    session("quit", -1, Own::Quit).needing(Right::Nothing),
    session("reset", 1, Own::Reset).needing(Right::Nothing),
    session("select", 2, Own::Select),
    container("client", CLIENT),
];

const CLIENT: &[Spec] = &[
    session("client|getname", 2, Own::Client),
    session("client|help", 2, Own::Help),
    session("client|id", 2, Own::Client),
    session("client|info", 2, Own::Client),
    operator("client|kill", -3, Own::Client).with(Flags::WALKS),
    operator("client|list", -2, Own::Client).with(Flags::WALKS).with(Flags::OBSERVES),
    session("client|no-evict", 3, Own::Client),
    session("client|no-touch", 3, Own::Client),
    operator("client|pause", -3, Own::Client),
    session("client|reply", 3, Own::Client).with(Flags::NO_MULTI),
    session("client|setinfo", 4, Own::Client),
    session("client|setname", 3, Own::Client),
    operator("client|unpause", 2, Own::Client).with(Flags::UNPAUSES),
];

const ACL: &[Spec] = &[
    session("acl|getuser", 3, Own::Acl).needing(Right::Role(Role::Admin)),
    session("acl|help", 2, Own::Help),
    session("acl|list", 2, Own::Acl).needing(Right::Role(Role::Admin)),
    session("acl|users", 2, Own::Acl).needing(Right::Role(Role::Admin)),
    session("acl|whoami", 2, Own::Acl),
];

const SERVER: &[Spec] = &[
    container("acl", ACL),
    session("debug", -2, Own::Debug),
    session("info", -1, Own::Info).with(Flags::WALKS),
    session("monitor", 1, Own::Monitor).with(Flags::NO_MULTI).needing(Right::ReadAll),
    session("time", 1, Own::Time),
    Spec { arity: -1, class: Class::Session(Own::Command), ..container("command", COMMAND) },
    container(
        "config",
        &[
            session("config|get", -3, Own::Config),
            session("config|help", 2, Own::Help),
            operator("config|resetstat", 2, Own::Config),
            operator("config|set", -4, Own::Config),
        ],
    ),
    container(
        "memory",
        &[
            session("memory|help", 2, Own::Help),
            read("memory|usage", -3, AFTER_SUBCOMMAND, keys::memory_usage),
        ],
    ),
    container("module", &[session("module|help", 2, Own::Help), session("module|list", 2, Own::ModuleList)]),
    container(
        "slowlog",
        &[
            session("slowlog|get", -2, Own::SlowLog).needing(Right::ReadAll),
            session("slowlog|help", 2, Own::Help),
            session("slowlog|len", 2, Own::SlowLog),
            operator("slowlog|reset", 2, Own::SlowLog),
        ],
    ),
    database("dbsize", 1, Flags::READONLY, Database::Size),
    database("flushall", -1, Flags::WRITE, Database::FlushAll),
    database("flushdb", -1, Flags::WRITE, Database::Flush),
];

const COMMAND: &[Spec] = &[
    session("command|count", 2, Own::Command),
    session("command|docs", -2, Own::Command),
    session("command|getkeys", -3, Own::Command),
    session("command|help", 2, Own::Help),
    session("command|info", -2, Own::Command),
    session("command|list", -2, Own::Command),
];

const CLUSTER: &[Spec] = &[
    session("asking", 1, Own::Asking),
    session("readonly", 1, Own::ReadOnly),
    session("readwrite", 1, Own::ReadWrite),
    container("cluster", CLUSTER_SUBCOMMANDS),
];

const CLUSTER_SUBCOMMANDS: &[Spec] = &[
    session("cluster|countkeysinslot", 3, Own::Cluster).with(Flags::WALKS).needing(Right::ReadDatabase),
    session("cluster|getkeysinslot", 4, Own::Cluster).with(Flags::WALKS).needing(Right::ReadDatabase),
    session("cluster|help", 2, Own::Help).with(Flags::WALKS),
    session("cluster|info", 2, Own::Cluster).with(Flags::WALKS),
    session("cluster|keyslot", 3, Own::Cluster).with(Flags::WALKS),
    session("cluster|myid", 2, Own::Cluster).with(Flags::WALKS),
    session("cluster|nodes", 2, Own::Cluster).with(Flags::WALKS),
    session("cluster|shards", 2, Own::Cluster).with(Flags::WALKS),
    session("cluster|slots", 2, Own::Cluster).with(Flags::WALKS),
];
