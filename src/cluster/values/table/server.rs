//! The part of the Redis command table for transactions, connections, the server, the cluster and Sentinel.

use super::{
    AFTER_SUBCOMMAND, ALL, Class, Database, Flags, Own, Right, Spec, container, database, operator, read,
    session,
};
use crate::commands::keys;
use gtstore_access::Role;

pub(super) const TRANSACTIONS: &[Spec] = &[
    session("discard", 1, Own::Discard),
    // EXEC checks its number of arguments itself, because a wrong number also ends the transaction.
    session("exec", -1, Own::Exec),
    session("multi", 1, Own::Multi),
    session("unwatch", 1, Own::Unwatch),
    Spec { keys: ALL, right: Right::Read, ..session("watch", -2, Own::Watch) },
];

pub(super) const CONNECTION: &[Spec] = &[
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
    session("client|caching", 3, Own::Client).with(Flags::NO_MULTI),
    session("client|getname", 2, Own::Client),
    session("client|getredir", 2, Own::Client),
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
    // CLIENT TRACKING needs feature level 11, because it sends the keys' leaders OBJECT NEXTEXPIRY, which earlier
    // releases do not have.
    session("client|tracking", -3, Own::Client).with(Flags::NO_MULTI).with(Flags::LEVEL_ELEVEN),
    session("client|trackinginfo", 2, Own::Client),
    operator("client|unblock", -3, Own::Client).with(Flags::WALKS),
    operator("client|unpause", 2, Own::Client).with(Flags::UNPAUSES),
];

const ACL: &[Spec] = &[
    session("acl|getuser", 3, Own::Acl).needing(Right::Role(Role::Admin)),
    session("acl|help", 2, Own::Help),
    session("acl|list", 2, Own::Acl).needing(Right::Role(Role::Admin)),
    session("acl|users", 2, Own::Acl).needing(Right::Role(Role::Admin)),
    session("acl|whoami", 2, Own::Acl),
];

pub(super) const SERVER: &[Spec] = &[
    container("acl", ACL),
    session("debug", -2, Own::Debug),
    session("info", -1, Own::Info).with(Flags::WALKS),
    session("monitor", 1, Own::Monitor).with(Flags::NO_MULTI).needing(Right::ReadAll),
    session("role", 1, Own::Role),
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
        "latency",
        &[
            session("latency|doctor", 2, Own::Latency),
            session("latency|graph", 3, Own::Latency),
            session("latency|help", 2, Own::Help),
            session("latency|histogram", -2, Own::Latency).with(Flags::WALKS),
            session("latency|history", 3, Own::Latency),
            session("latency|latest", 2, Own::Latency),
            session("latency|reset", -2, Own::Latency),
        ],
    ),
    container(
        "memory",
        &[
            session("memory|doctor", 2, Own::Memory).with(Flags::WALKS),
            session("memory|help", 2, Own::Help),
            session("memory|stats", 2, Own::Memory).with(Flags::WALKS),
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
    database("dbsize", 1, Flags::READONLY, Database::Size).with(Flags::REACHES),
    database("flushall", -1, Flags::WRITE, Database::FlushAll),
    database("flushdb", -1, Flags::WRITE, Database::Flush).with(Flags::REACHES).with(Flags::SHRINKS),
];

const COMMAND: &[Spec] = &[
    session("command|count", 2, Own::Command),
    session("command|docs", -2, Own::Command),
    session("command|getkeys", -3, Own::Command),
    session("command|help", 2, Own::Help),
    session("command|info", -2, Own::Command),
    session("command|list", -2, Own::Command),
];

pub(super) const CLUSTER: &[Spec] = &[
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

pub(super) const SENTINEL: &[Spec] = &[container("sentinel", SENTINEL_SUBCOMMANDS)];

const SENTINEL_SUBCOMMANDS: &[Spec] = &[
    sentinel("sentinel|ckquorum", 3),
    sentinel("sentinel|failover", -3).needing(Right::Role(Role::Cluster)),
    sentinel("sentinel|get-master-addr-by-name", 3),
    session("sentinel|help", 2, Own::Help),
    sentinel("sentinel|master", 3),
    sentinel("sentinel|masters", 2),
    sentinel("sentinel|myid", 2),
    sentinel("sentinel|replicas", 3),
    sentinel("sentinel|sentinels", 3),
    sentinel("sentinel|slaves", 3),
];

const fn sentinel(name: &'static str, arity: i8) -> Spec {
    session(name, arity, Own::Sentinel).with(Flags::WALKS).with(Flags::NO_MULTI)
}
