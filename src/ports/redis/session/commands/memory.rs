//! The bound and the policy of the selected database, in the terms of Redis' `maxmemory`, for INFO and CONFIG.

use crate::redis::session::state::Context;
use gtstore_protocol::ring::{KeyspaceLimits, WhenFull};

/// The units of sizes in Redis' settings.
const UNITS: [(&str, u64); 8] = [
    ("", 1),
    ("b", 1),
    ("k", 1000),
    ("kb", 1 << 10),
    ("m", 1_000_000),
    ("mb", 1 << 20),
    ("g", 1_000_000_000),
    ("gb", 1 << 30),
];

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
        let (bytes, evicted) = table.and_then(|table| cx.host.usage(table.keyspace(name)?.0)).unzip();
        let used = bytes.filter(|_| limits.bytes_max > 0).unwrap_or_else(|| cx.host.resident_bytes());
        let policy = limits.when_full.redis_name();
        Self { max: limits.bytes_max, policy, used, evicted: evicted.unwrap_or(0) }
    }
}

/// Why CONFIG SET does not take this value of `maxmemory` or `maxmemory-policy`: the command that sets it for the
/// selected database, or what is wrong with the value.
pub(super) fn why_not_set(cx: &Context<'_>, setting: &str, value: &[u8]) -> String {
    let name = cx.session.choices.database.keyspace();
    let table = cx.host.table().filter(|table| table.keyspace(name).is_some());
    let limits = table.map_or(KeyspaceLimits::DEFAULT, |table| table.limits_named(name));
    let value = str::from_utf8(value).unwrap_or_default().to_ascii_lowercase();
    let options = if setting == "maxmemory" {
        let Some(bytes) = size(&value) else { return "argument must be a memory value".to_owned() };
        format!("--max-bytes {bytes} --when-full {}", limits.when_full)
    } else {
        let Some(policy) = WhenFull::of_redis(&value) else {
            return "argument must be noeviction, or begin with allkeys- or volatile-".to_owned();
        };
        format!("--when-full {policy}")
    };
    match table {
        Some(_) => format!("use `gtstore keyspace set {name} {options}`"),
        None => {
            let durability = cx.shared.options.durability;
            format!("use `gtstore keyspace create {name} --strong --durability {durability} {options}`")
        }
    }
}

/// The bytes of a size as Redis writes it, such as `100mb`.
fn size(text: &str) -> Option<u64> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let (_, unit) = UNITS.iter().find(|unit| text.strip_prefix(number) == Some(unit.0))?;
    number.parse::<u64>().ok()?.checked_mul(*unit)
}
