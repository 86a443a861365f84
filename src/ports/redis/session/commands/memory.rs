//! The bound of the selected database, in the terms of Redis' `maxmemory`, for INFO and CONFIG.

use crate::redis::session::state::Context;
use gtstore_protocol::ring::{KeyspaceLimits, WhenFull};

pub(super) struct Memory {
    /// The bound in bytes; 0 if the database has none.
    pub(super) max: u64,
    pub(super) policy: &'static str,
    /// The bytes that the database uses. Without a bound, this is the memory of the process.
    pub(super) used: u64,
    pub(super) evicted: u64,
}

impl Memory {
    pub(super) fn of(cx: &Context<'_>) -> Self {
        let name = cx.session.choices.database.keyspace();
        let table = cx.host.table();
        let limits = table.map_or(KeyspaceLimits::DEFAULT, |table| table.limits_named(name));
        let usage = table.and_then(|table| cx.host.usage(table.keyspace(name)?.0));
        let (used, evicted) = usage.unwrap_or_else(|| (cx.host.resident_bytes(), 0));
        let policy = match limits.when_full {
            WhenFull::Refuse | WhenFull::Lapsed => "noeviction",
            WhenFull::Evict => "allkeys-lru",
            WhenFull::EvictExpiring => "volatile-lru",
        };
        Self { max: limits.bytes_max, policy, used, evicted }
    }
}
