//! What is known of a source before anything is written: what it has, and what of that would not fit or work here.

use super::contents::{Contents, UNREADABLE};
use super::source::Info;
use super::values::{Room, flaw_of_key, flaw_of_part};
use crate::files::FAILURES_TOLD;
use crate::files::databases::keyspace_of;
use crate::output::joined;
use gtstore_ports::redis::run::DATABASES;
use gtstore_protocol::ring::WhenFull;
use gtstore_protocol::text::{counted, quoted};
use gtstore_values::call::why_left_out;
use gtstore_values::rdb::snapshot::Item;
use gtstore_values::rdb::{EVICTION_MARK, Type};
use gtstore_values::table;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// Commands of operators, replicas and monitoring. No application depends on them, so their absence is not reported.
const OPERATING: &str = "acl bgrewriteaof bgsave cluster commandlog config debug failover lastsave latency memory \
    module psync replconf replicaof save shutdown slaveof slowlog sync";
/// Modules that a server always has. If they are used, their commands and keys show it.
const BUILT_IN: [&str; 2] = ["lua", "vectorset"];
/// Further modules that save nothing but their keys.
const KEYS_ONLY: [&str; 4] = ["ReJSON", "bf", "json", "timeseries"];

/// The contents of a source.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) databases: BTreeMap<u64, Size>,
    /// How many keys cannot be stored.
    pub(super) unfit: u64,
    /// A sentence for each of the first keys that cannot be stored.
    pub(super) flaws: Vec<String>,
    /// How many of them the source has not let be read.
    pub(super) unreadable: u64,
    /// Whether a snapshot has shown a library of functions.
    has_libraries: bool,
    /// What the contents have beside their keys and values, each as a noun.
    skipped: BTreeSet<String>,
    /// The database of the commands that follow the snapshot, until one of them selects another.
    pub(super) stream_database: u64,
}

#[derive(Default, Clone, Copy)]
pub(super) struct Size {
    pub(super) keys: u64,
    /// Bytes of keys and values.
    pub(super) bytes: u64,
}

impl Survey {
    /// Reads the contents to their end, and so checks them. `room_of` gives `None` for a database that is left out.
    /// `tick` is called for each key, and its error ends the reading.
    pub(super) fn of(
        contents: &Contents,
        room_of: &dyn Fn(u64) -> Option<Room>,
        tick: &mut dyn FnMut() -> io::Result<()>,
    ) -> io::Result<Self> {
        let mut survey = Self::default();
        contents.walk(&mut |item, read| {
            tick()?;
            let key = match item {
                Item::Key(key) => key,
                Item::Fact { name, value } if name == "repl-stream-db" => {
                    survey.stream_database = String::from_utf8_lossy(&value).parse().unwrap_or(0);
                    return Ok(());
                }
                Item::Library(name) => {
                    survey.has_libraries = true;
                    survey.skip(format!("the library of functions {name}"));
                    return Ok(());
                }
                Item::LeftOut(what) => {
                    survey.skip(what);
                    return Ok(());
                }
                Item::SlotImport | Item::Fact { .. } => return Ok(()),
            };
            let Some(room) = room_of(key.database) else { return Ok(()) };
            let (mut flaw, mut bytes) = (flaw_of_key(&key), key.name.len());
            read(&mut |part| {
                flaw = flaw.take().or_else(|| flaw_of_part(&key, &part, room));
                bytes += part.bytes();
                Ok(())
            })?;
            let size = survey.databases.entry(key.database).or_default();
            *size = Size { keys: size.keys + 1, bytes: size.bytes + bytes as u64 };
            survey.unfit += u64::from(flaw.is_some());
            survey.unreadable += u64::from(key.value_type == Type::Foreign(UNREADABLE));
            if let Some(flaw) = flaw.filter(|_| survey.unfit <= FAILURES_TOLD) {
                survey.flaws.push(format!(
                    "{} in database {} does not fit: {flaw}",
                    quoted(&key.name),
                    key.database
                ));
            }
            Ok(())
        })?;
        Ok(survey)
    }

    fn skip(&mut self, what: String) {
        if (self.skipped.len() as u64) < FAILURES_TOLD {
            self.skipped.insert(what);
        }
    }

    /// What the source has beside its keys and values, and the copy will lack. A scan sees some of it only in INFO.
    pub(super) fn left_out(&self, info: &Info) -> BTreeSet<String> {
        let has = |field| info.fields().any(|it| it.0 == field && it.1 != "0");
        let libraries =
            (has("number_of_libraries") && !self.has_libraries).then_some("each library of functions");
        let marks = has("blessed_keys").then_some(EVICTION_MARK);
        libraries.into_iter().chain(marks).map(str::to_owned).chain(self.skipped.clone()).collect()
    }

    pub(super) fn total(&self) -> Size {
        let add = |sum: Size, size: &Size| Size {
            keys: sum.keys.saturating_add(size.keys),
            bytes: sum.bytes + size.bytes,
        };
        self.databases.values().fold(Size::default(), add)
    }

    /// The number of keys, in all and by database.
    pub(super) fn census(&self) -> String {
        let each = self.databases.iter().map(|(number, size)| format!("{} in database {number}", size.keys));
        let colon = if self.databases.is_empty() { "" } else { ": " };
        format!("{}{colon}{}", counted(self.total().keys, "key"), joined(each, ", "))
    }

    /// A sentence for each thing that an application of the source may use, and that it would lack here.
    pub(super) fn warnings(&self, info: &Info) -> Vec<String> {
        let mut warnings = missing_commands(info);
        let modules = joined(modules(info), ", ");
        if !modules.is_empty() {
            warnings.push(format!("the source has loaded the modules {modules}, and GTStore has no modules"));
        }
        warnings.extend(self.left_out(info).iter().map(|what| told_left_out(what)));
        warnings.extend(self.databases.keys().filter_map(|&database| unselectable(database)));
        warnings.extend(eviction(info));
        if info.field("role") == Some("slave") {
            warnings.push("the source is a replica, and may lack its master's latest writes".to_owned());
        }
        if info.field("slave_read_only") == Some("0") {
            warnings.push("the source is a writable replica, and --follow misses writes to it".to_owned());
        }
        warnings
    }
}

/// The names of the modules that the source has loaded.
fn modules(info: &Info) -> BTreeSet<&str> {
    let names = info.fields().filter(|field| field.0 == "module").filter_map(|field| inner(field.1, "name"));
    names.filter(|name| !BUILT_IN.contains(name)).collect()
}

/// A noun for each module that may have data beside its keys, which only a snapshot would show. Redis' usual builds
/// load the module `search`, so that one counts only if it may have an index.
pub(super) fn module_data(info: &Info) -> impl Iterator<Item = String> {
    let has_no_index = info.number("search_number_of_indexes") == Some(0);
    let is_harmless = move |name: &str| KEYS_ONLY.contains(&name) || name == "search" && has_no_index;
    let names = modules(info).into_iter().filter(move |name| !is_harmless(name));
    names.map(|name| format!("any data that the module {} keeps beside its keys", quoted(name.as_bytes())))
}

pub(super) fn told_left_out(what: &str) -> String {
    format!("{what} is left out, since GTStore cannot hold it")
}

/// A sentence on a database that clients cannot select by its number here.
pub(super) fn unselectable(database: u64) -> Option<String> {
    let keyspace = keyspace_of(database);
    (database >= DATABASES)
        .then(|| format!("SELECT {database} does not work here; clients must SELECT {keyspace} instead"))
}

/// The name and the version of a server, such as "Redis 7.0.15".
pub(super) fn product(info: &Info) -> String {
    match info.field("valkey_version") {
        Some(version) => format!("Valkey {version}"),
        None => format!("Redis {}", info.field("redis_version").unwrap_or("of an unknown version")),
    }
}

/// A sentence on how to evict here as the source does, if it does. It proposes no bound: `maxmemory` counts other bytes
/// and covers all databases, so a bound of that size could evict keys for which the source has room. The import does
/// not set the policy itself, because its copy must be complete.
fn eviction(info: &Info) -> Option<String> {
    let policy = info.field("maxmemory_policy").filter(|_| info.field("maxmemory") != Some("0"))?;
    let Some(when_full) = WhenFull::of_redis(policy) else {
        return Some(format!(
            "the source evicts keys ({policy}) in a way that GTStore lacks; nothing is evicted here"
        ));
    };
    let keys = match when_full {
        WhenFull::Refuse | WhenFull::Lapsed => return None,
        WhenFull::Evict => "any keys",
        WhenFull::EvictExpiring => "keys with a TTL",
    };
    let order = if policy == when_full.redis_name() { "" } else { ", though by LRU" };
    Some(format!(
        "the source evicts {keys} ({policy}); to do so here when the nodes run short of room{order}, run this for each \
         database after the move: gtstore keyspace set redis-N --when-full {when_full}"
    ))
}

/// A sentence for each command in the source's statistics that GTStore lacks.
fn missing_commands(info: &Info) -> Vec<String> {
    let mut totals = BTreeMap::<&str, u64>::new();
    for (name, count) in calls(info) {
        let total = totals.entry(name).or_default();
        *total = total.saturating_add(count);
    }
    let missing = |(name, calls): (&str, u64)| {
        let (command, subcommand) =
            name.split_once('|').map_or((name, None), |(command, word)| (command, Some(word)));
        let has_subcommand = |spec: &table::Spec| {
            spec.subcommands.is_empty()
                || subcommand.is_none_or(|word| spec.subcommand(word.as_bytes()).is_some())
        };
        let is_harmless = calls == 0 || is_operating(command);
        if is_harmless || table::find(command.as_bytes()).is_some_and(has_subcommand) {
            return None;
        }
        let why = why_left_out(name.as_bytes()).unwrap_or("GTStore lacks this command");
        Some(format!(
            "the source has run {} {}: {why}",
            name.replace('|', " ").to_uppercase(),
            counted(calls, "time")
        ))
    };
    totals.into_iter().filter_map(missing).collect()
}

/// Each command in the source's statistics, with the number of its calls.
pub(super) fn calls(info: &Info) -> impl Iterator<Item = (&str, u64)> {
    info.fields().filter_map(|(field, counts)| {
        Some((field.strip_prefix("cmdstat_")?, inner(counts, "calls")?.parse().ok()?))
    })
}

pub(super) fn is_operating(command: &str) -> bool {
    OPERATING.split(' ').any(|known| known == command)
}

/// The value of a name in a list such as `calls=1,usec=2`.
pub(super) fn inner<'a>(list: &'a str, name: &str) -> Option<&'a str> {
    list.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_policy_of_redis_becomes_one_that_evicts_no_other_keys_and_needs_no_bound() {
        let options = |policy: &str| {
            let advice = eviction(&Info(format!("maxmemory:1000\r\nmaxmemory_policy:{policy}\r\n")))?;
            Some(advice.split_once("keyspace set redis-N ")?.1.to_owned())
        };
        for policy in ["allkeys-lru", "allkeys-lfu", "allkeys-random"] {
            assert_eq!(options(policy).unwrap(), "--when-full evict");
        }
        for policy in ["volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"] {
            assert_eq!(options(policy).unwrap(), "--when-full evict-expiring");
        }
        assert_eq!(["noeviction", "unheard-of"].map(options), [None, None]);
    }

    #[test]
    fn a_module_may_have_data_of_its_own_unless_it_is_known_to_have_none() {
        let usual =
            ["vectorset", "search", "bf", "ReJSON", "timeseries"].map(|it| format!("module:name={it}\r\n"));
        let count = |more: &str| module_data(&Info(usual.concat() + more)).count();
        assert_eq!(count("search_number_of_indexes:0"), 0);
        assert_eq!(count("search_number_of_indexes:2"), 1);
        assert_eq!(count("module:name=cron,ver=1"), 2);
    }

    #[test]
    fn only_what_an_application_would_miss_is_reported() {
        let info = Info(
            "maxmemory:0\r\nmaxmemory_policy:allkeys-lru\r\nmodule:name=ReJSON,ver=1\r\nmodule:name=lua,ver=1\r\n\
             cmdstat_get:calls=9,usec=1\r\ncmdstat_geoadd:calls=2,usec=1\r\ncmdstat_client|setname:calls=1\r\n\
             cmdstat_bgsave:calls=1\r\ncmdstat_lcs:calls=0,rejected_calls=1\r\ncmdstat_function|load:calls=1\r\n"
                .to_owned(),
        );
        let warnings = Survey::default().warnings(&info);
        let wanted =
            ["FUNCTION LOAD 1 time", "GEOADD 2 times: GTStore has no geo", "the modules ReJSON, and"];
        assert_eq!(warnings.len(), wanted.len(), "{warnings:?}");
        assert!(warnings.iter().zip(wanted).all(|(warning, part)| warning.contains(part)), "{warnings:?}");
    }
}
