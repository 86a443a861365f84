//! The part of the Redis command table for strings, keys, hashes, lists, sets and sorted sets.

use super::{
    AFTER_SUBCOMMAND, ALL, Database, Flags, Keys, ONE, PAIRS, Right, Spec, TWO, blocking, container, counted,
    database, peek, pop, range, read, store, write,
};
use crate::commands::{
    algebra, bitfield, bits, dump, expiry, field_expiry, hashes, hyperloglog, keys, lists, ranges, sets,
    sort, sorted, strings,
};

pub(super) const STRINGS: &[Spec] = &[
    write("append", 3, ONE, strings::append).with(Flags::LONE),
    write("decr", 2, ONE, strings::decr).with(Flags::LONE),
    write("decrby", 3, ONE, strings::decrby).with(Flags::LONE),
    write("delex", -2, ONE, strings::delex).with(Flags::SHRINKS),
    write("delifeq", 3, ONE, strings::delifeq).with(Flags::SHRINKS),
    read("digest", 2, ONE, strings::digest),
    read("get", 2, ONE, strings::get).with(Flags::GET),
    write("getdel", 2, ONE, strings::getdel).with(Flags::SHRINKS).with(Flags::LOOKS_UP),
    write("getex", -2, ONE, strings::getex).with(Flags::LOOKS_UP).with(Flags::SHRINKS).with(Flags::TIMES),
    read("getrange", 4, ONE, strings::getrange),
    write("getset", 3, ONE, strings::getset).with(Flags::LOOKS_UP),
    write("incr", 2, ONE, strings::incr).with(Flags::LONE),
    write("incrby", 3, ONE, strings::incrby).with(Flags::LONE),
    write("incrbyfloat", 3, ONE, strings::incrbyfloat),
    read("mget", -2, ALL, strings::mget).with(Flags::SPLITS),
    write("mset", -3, PAIRS, strings::mset).with(Flags::OVERWRITES).with(Flags::SPLITS),
    write("msetex", -4, Keys::CountedPairs, strings::msetex),
    write("msetnx", -3, PAIRS, strings::msetnx),
    write("psetex", 4, ONE, strings::psetex).with(Flags::OVERWRITES),
    write("set", -3, ONE, strings::set).with(Flags::SET),
    write("setex", 4, ONE, strings::setex).with(Flags::OVERWRITES),
    write("setnx", 3, ONE, strings::msetnx),
    write("setrange", 4, ONE, strings::setrange).with(Flags::LONE),
    read("strlen", 2, ONE, strings::strlen),
    read("substr", 4, ONE, strings::getrange),
];

pub(super) const BITS: &[Spec] = &[
    read("bitcount", -2, ONE, bits::bitcount),
    write("bitfield", -2, ONE, bitfield::bitfield),
    read("bitfield_ro", -2, ONE, bitfield::bitfield_ro),
    store("bitop", -4, range(2, -1, 1), bits::bitop),
    read("bitpos", -3, ONE, bits::bitpos),
    read("getbit", 3, ONE, bits::getbit),
    write("setbit", 4, ONE, bits::setbit),
];

pub(super) const HYPERLOGLOG: &[Spec] = &[
    write("pfadd", -2, ONE, hyperloglog::pfadd),
    read("pfcount", -2, ALL, hyperloglog::pfcount),
    store("pfmerge", -2, ALL, hyperloglog::pfmerge),
];

pub(super) const GENERIC: &[Spec] = &[
    write("copy", -3, TWO, keys::copy).with(Flags::WAKES).needing(Right::Store { target: 1 }),
    write("del", -2, ALL, keys::del)
        .with(Flags::SHRINKS)
        .with(Flags::DELETES)
        .with(Flags::SPLITS)
        .needing(Right::Delete),
    read("dump", 2, ONE, dump::dump).with(Flags::LEVEL_ELEVEN),
    read("exists", -2, ALL, keys::exists).with(Flags::SPLITS).with(Flags::OUTLINES),
    write("rename", 3, TWO, keys::rename).with(Flags::WAKES).with(Flags::SHRINKS),
    write("renamenx", 3, TWO, keys::renamenx).with(Flags::WAKES).with(Flags::SHRINKS),
    write("restore", -4, ONE, dump::restore).with(Flags::WAKES).with(Flags::LEVEL_ELEVEN),
    write("sort", -2, Keys::SourceAndStore, sort::sort)
        .with(Flags::WAKES)
        .with(Flags::REACHES)
        .needing(Right::Store { target: 1 }),
    read("sort_ro", -2, ONE, sort::sort_ro).with(Flags::REACHES),
    peek("touch", -2, ALL, keys::exists).with(Flags::SPLITS).with(Flags::OUTLINES),
    read("type", 2, ONE, keys::kind),
    write("unlink", -2, ALL, keys::del)
        .with(Flags::SHRINKS)
        .with(Flags::DELETES)
        .with(Flags::SPLITS)
        .needing(Right::Delete),
    write("expire", -3, ONE, expiry::expire).with(Flags::SHRINKS).with(Flags::TIMES),
    write("expireat", -3, ONE, expiry::expireat).with(Flags::SHRINKS).with(Flags::TIMES),
    read("expiretime", 2, ONE, expiry::expiretime).with(Flags::UNVERSIONED).with(Flags::OUTLINES),
    write("persist", 2, ONE, expiry::persist).with(Flags::SHRINKS).with(Flags::TIMES),
    write("pexpire", -3, ONE, expiry::pexpire).with(Flags::SHRINKS).with(Flags::TIMES),
    write("pexpireat", -3, ONE, expiry::pexpireat).with(Flags::SHRINKS).with(Flags::TIMES),
    read("pexpiretime", 2, ONE, expiry::pexpiretime).with(Flags::UNVERSIONED).with(Flags::OUTLINES),
    read("pttl", 2, ONE, expiry::pttl).with(Flags::UNVERSIONED).with(Flags::OUTLINES),
    read("ttl", 2, ONE, expiry::ttl).with(Flags::UNVERSIONED).with(Flags::OUTLINES),
    container("object", OBJECT),
    database("keys", 2, Flags::READONLY, Database::Keys).with(Flags::REACHES),
    database("randomkey", 1, Flags::READONLY, Database::RandomKey).with(Flags::REACHES),
    database("scan", -2, Flags::READONLY, Database::Scan),
    database("wait", 3, Flags::NONE, Database::Wait),
];

const OBJECT: &[Spec] = &[
    read("object|encoding", 3, AFTER_SUBCOMMAND, keys::object_encoding),
    read("object|freq", 3, AFTER_SUBCOMMAND, keys::object_freq),
    read("object|help", 2, Keys::None, keys::object_help),
    read("object|idletime", 3, AFTER_SUBCOMMAND, keys::object_idletime),
    peek("object|nextexpiry", 4, AFTER_SUBCOMMAND, keys::object_next_expiry)
        .with(Flags::LEVEL_ELEVEN)
        .with(Flags::UNVERSIONED),
    read("object|refcount", 3, AFTER_SUBCOMMAND, keys::object_refcount),
];

pub(super) const HASHES: &[Spec] = &[
    write("hdel", -3, ONE, hashes::hdel).with(Flags::SHRINKS),
    read("hexists", 3, ONE, hashes::hexists),
    read("hget", 3, ONE, hashes::hget),
    read("hgetall", 2, ONE, hashes::hgetall),
    write("hincrby", 4, ONE, hashes::hincrby).with(Flags::LONE),
    write("hincrbyfloat", 4, ONE, hashes::hincrbyfloat),
    read("hkeys", 2, ONE, hashes::hkeys),
    read("hlen", 2, ONE, hashes::hlen),
    read("hmget", -3, ONE, hashes::hmget),
    write("hmset", -4, ONE, hashes::hmset).with(Flags::LONE),
    read("hrandfield", -2, ONE, hashes::hrandfield),
    read("hscan", -3, ONE, hashes::hscan),
    write("hset", -4, ONE, hashes::hset).with(Flags::LONE),
    write("hsetnx", 4, ONE, hashes::hsetnx),
    read("hstrlen", 3, ONE, hashes::hstrlen),
    read("hvals", 2, ONE, hashes::hvals),
    write("hexpire", -6, ONE, field_expiry::hexpire).with(Flags::SHRINKS).with(Flags::TIMES),
    write("hexpireat", -6, ONE, field_expiry::hexpireat).with(Flags::SHRINKS).with(Flags::TIMES),
    read("hexpiretime", -5, ONE, field_expiry::hexpiretime),
    write("hgetdel", -5, ONE, field_expiry::hgetdel).with(Flags::SHRINKS),
    write("hgetex", -5, ONE, field_expiry::hgetex).with(Flags::SHRINKS).with(Flags::TIMES),
    write("hpersist", -5, ONE, field_expiry::hpersist).with(Flags::SHRINKS).with(Flags::TIMES),
    write("hpexpire", -6, ONE, field_expiry::hpexpire).with(Flags::SHRINKS).with(Flags::TIMES),
    write("hpexpireat", -6, ONE, field_expiry::hpexpireat).with(Flags::SHRINKS).with(Flags::TIMES),
    read("hpexpiretime", -5, ONE, field_expiry::hpexpiretime),
    read("hpttl", -5, ONE, field_expiry::hpttl),
    write("hsetex", -6, ONE, field_expiry::hsetex),
    read("httl", -5, ONE, field_expiry::httl),
];

pub(super) const LISTS: &[Spec] = &[
    blocking("blmove", 6, TWO, lists::blmove).with(Flags::WAKES).with(Flags::MOVES),
    pop(blocking("blmpop", -5, counted(2), lists::blmpop)),
    pop(blocking("blpop", -3, range(1, -2, 1), lists::blpop)),
    pop(blocking("brpop", -3, range(1, -2, 1), lists::brpop)),
    blocking("brpoplpush", 4, TWO, lists::brpoplpush).with(Flags::WAKES).with(Flags::MOVES),
    read("lindex", 3, ONE, lists::lindex),
    write("linsert", 5, ONE, lists::linsert),
    read("llen", 2, ONE, lists::llen),
    write("lmove", 5, TWO, lists::lmove).with(Flags::WAKES).with(Flags::MOVES),
    pop(write("lmpop", -4, counted(1), lists::lmpop)),
    pop(write("lpop", -2, ONE, lists::lpop)),
    read("lpos", -3, ONE, lists::lpos),
    write("lpush", -3, ONE, lists::lpush).with(Flags::WAKES).with(Flags::LONE),
    write("lpushx", -3, ONE, lists::lpushx),
    read("lrange", 4, ONE, lists::lrange),
    write("lrem", 4, ONE, lists::lrem).with(Flags::SHRINKS),
    write("lset", 4, ONE, lists::lset),
    write("ltrim", 4, ONE, lists::ltrim).with(Flags::SHRINKS),
    pop(write("rpop", -2, ONE, lists::rpop)),
    write("rpoplpush", 3, TWO, lists::rpoplpush).with(Flags::WAKES).with(Flags::MOVES),
    write("rpush", -3, ONE, lists::rpush).with(Flags::WAKES).with(Flags::LONE),
    write("rpushx", -3, ONE, lists::rpushx),
];

pub(super) const SETS: &[Spec] = &[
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
    write("smove", 4, TWO, sets::smove).with(Flags::SHRINKS),
    write("spop", -2, ONE, sets::spop).with(Flags::SHRINKS),
    read("srandmember", -2, ONE, sets::srandmember),
    write("srem", -3, ONE, sets::srem).with(Flags::SHRINKS),
    read("sscan", -3, ONE, sets::sscan),
    read("sunion", -2, ALL, algebra::sunion),
    store("sunionstore", -3, ALL, algebra::sunionstore),
];

pub(super) const SORTED_SETS: &[Spec] = &[
    pop(blocking("bzmpop", -5, counted(2), sorted::bzmpop)).with(Flags::POPS_MEMBERS),
    pop(blocking("bzpopmax", -3, range(1, -2, 1), sorted::bzpopmax)).with(Flags::POPS_MEMBERS),
    pop(blocking("bzpopmin", -3, range(1, -2, 1), sorted::bzpopmin)).with(Flags::POPS_MEMBERS),
    write("zadd", -4, ONE, sorted::zadd).with(Flags::WAKES),
    read("zcard", 2, ONE, sorted::zcard),
    write("zincrby", 4, ONE, sorted::zincrby).with(Flags::WAKES),
    pop(write("zmpop", -4, counted(1), sorted::zmpop)),
    read("zmscore", -3, ONE, sorted::zmscore),
    pop(write("zpopmax", -2, ONE, sorted::zpopmax)),
    pop(write("zpopmin", -2, ONE, sorted::zpopmin)),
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
    store("zrangestore", -5, TWO, ranges::zrangestore).with(Flags::WAKES),
    write("zremrangebylex", 4, ONE, ranges::zremrangebylex).with(Flags::SHRINKS),
    write("zremrangebyrank", 4, ONE, ranges::zremrangebyrank).with(Flags::SHRINKS),
    write("zremrangebyscore", 4, ONE, ranges::zremrangebyscore).with(Flags::SHRINKS),
    read("zrevrange", -4, ONE, ranges::zrevrange),
    read("zrevrangebylex", -4, ONE, ranges::zrevrangebylex),
    read("zrevrangebyscore", -4, ONE, ranges::zrevrangebyscore),
    read("zdiff", -3, counted(1), algebra::zdiff),
    store("zdiffstore", -4, Keys::TargetAndCounted, algebra::zdiffstore).with(Flags::WAKES),
    read("zinter", -3, counted(1), algebra::zinter),
    read("zintercard", -3, counted(1), algebra::zintercard),
    store("zinterstore", -4, Keys::TargetAndCounted, algebra::zinterstore).with(Flags::WAKES),
    read("zunion", -3, counted(1), algebra::zunion),
    store("zunionstore", -4, Keys::TargetAndCounted, algebra::zunionstore).with(Flags::WAKES),
];
