//! Memory in the terms of Redis' `maxmemory`, for INFO, CONFIG and MEMORY.
//!
//! Alerts divide `used_memory` by `maxmemory`, so the two are the figures by which writes are refused or keys are
//! evicted. Those are the selected database's size and bound, or else the memory of the fullest node and its limit.

use super::words::{map, number};
use crate::redis::session::figures::{self, Numbers, Totals, value};
use crate::redis::session::state::Context;
use gtstore_protocol::memory::{Budget, Pressure};
use gtstore_protocol::ring::{KeyspaceLimits, WhenFull};
use gtstore_protocol::types::NodeId;
use gtstore_values::reply::Reply;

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
    /// What INFO gives as `used_memory` and `maxmemory`.
    pub(super) shown: Usage,
    pub(super) policy: &'static str,
    /// The node that is closest to refusing writes for lack of memory.
    pub(super) fullest: NodeMemory,
    is_bounded: bool,
}

/// How full a database or a node is, in bytes.
#[derive(Clone, Copy, Default)]
pub(super) struct Usage {
    pub(super) used: u64,
    /// The value of `used` from which writes are refused or keys are evicted; 0 if there is none.
    pub(super) max: u64,
    pub(super) peak: u64,
    /// The part of `used` that keys take.
    pub(super) keys: u64,
}

/// The memory of one node, in bytes.
#[derive(Default)]
pub(super) struct NodeMemory {
    pub(super) node: NodeId,
    pub(super) usage: Usage,
    pub(super) budget: u64,
    pub(super) resident: u64,
    /// The cached values, which give way to all else and so do not count as used.
    pub(super) cache: u64,
    stage: Pressure,
}

impl Memory {
    pub(super) fn of(cx: &Context<'_>, totals: &Totals) -> Self {
        let nodes = totals.nodes.iter().map(|(node, gauges)| NodeMemory::of(*node, gauges));
        let share = |it: &NodeMemory| (u128::from(it.usage.used) << 32) / u128::from(it.usage.max.max(1));
        let (fullest, limits) = (nodes.max_by_key(share).unwrap_or_default(), limits(cx));
        let id = cx.host.table().and_then(|table| table.keyspace(cx.session.choices.database.keyspace()));
        let (used, peak) = id.and_then(|(id, _)| cx.host.usage(id)).unwrap_or_default();
        let shown = match limits.bytes_max {
            0 => Usage { peak: totals.most("memory.peak"), ..fullest.usage },
            max => Usage { used, max, peak, keys: used },
        };
        Self { shown, policy: limits.when_full.redis_name(), fullest, is_bounded: limits.bytes_max > 0 }
    }
}

impl NodeMemory {
    fn of(node: NodeId, gauges: &Numbers) -> Self {
        let [budget, max, used, peak, keys, cache, resident, level] =
            ["budget", "max", "used", "peak", "keys", "cache", "resident", "stage"]
                .map(|name| value(gauges, &format!("memory.{name}")));
        let (budget, max) = if budget == Budget::default().bytes { (0, 0) } else { (budget, max) };
        // A node also refuses writes below its limit: while its resident memory is high, and until it is well clear.
        let max = if stage(level).refuses_puts() { max.min(used) } else { max };
        Self { node, usage: Usage { used, max, peak, keys }, budget, resident, cache, stage: stage(level) }
    }

    pub(super) fn fragmentation(&self) -> f64 {
        self.resident as f64 / self.usage.used.saturating_add(self.cache).max(1) as f64
    }
}

/// MEMORY STATS and MEMORY DOCTOR.
pub(super) fn run(cx: &mut Context<'_>, sub: &str) -> Reply {
    match sub {
        "stats" => figures::gather(cx, true, stats),
        _ => figures::gather(cx, false, doctor),
    }
}

fn stats(cx: &Context<'_>, totals: &Totals) -> Reply {
    let Memory { shown, fullest, .. } = Memory::of(cx, totals);
    let databases =
        cx.host.table().into_iter().flat_map(|table| {
            table.databases().map(|(id, _)| totals.keys(id, table.sectors.len() as u64).keys)
        });
    let percentage = |part: u64, whole: u64| Reply::Double(100.0 * part as f64 / whole.max(1) as f64);
    map([
        ("peak.allocated", number(shown.peak)),
        ("total.allocated", number(shown.used)),
        ("overhead.total", number(shown.used.saturating_sub(shown.keys))),
        ("keys.count", number(databases.fold(0, u64::saturating_add))),
        ("dataset.bytes", number(shown.keys)),
        ("dataset.percentage", percentage(shown.keys, shown.used)),
        ("peak.percentage", percentage(shown.used, shown.peak)),
        ("fragmentation", Reply::Double(fullest.fragmentation())),
    ])
}

fn doctor(cx: &Context<'_>, totals: &Totals) -> Reply {
    let (Memory { shown, policy, is_bounded, .. }, mut text) = (Memory::of(cx, totals), String::new());
    if is_bounded {
        let (name, used, max) = (cx.session.choices.database.keyspace(), human(shown.used), human(shown.max));
        text +=
            &format!("The keyspace {name} has {used} of its bound of {max}, and its policy is {policy}.\n");
    }
    for (node, gauges) in &totals.nodes {
        let NodeMemory { usage, cache, resident, stage, .. } = NodeMemory::of(*node, gauges);
        let [used, keys, max, cache, resident] =
            [usage.used, usage.keys, usage.max, cache, resident].map(human);
        let verb = if stage.refuses_puts() {
            "is refusing writes, with a limit of"
        } else {
            "will refuse writes at"
        };
        text += &format!(
            "Node {node} uses {used}, of which keys take {keys}, and {verb} {max}. It also caches {cache} of values, \
             and {resident} are resident.\n"
        );
    }
    Reply::Text(
        text + "`gtstore health` says what to do about a node that is short of memory or disk space.\n",
    )
}

/// The limits of the selected database.
pub(super) fn limits(cx: &Context<'_>) -> KeyspaceLimits {
    let name = cx.session.choices.database.keyspace();
    cx.host.table().map_or(KeyspaceLimits::DEFAULT, |table| table.limits_named(name))
}

/// The setting `maxmemory`: the selected database's bound, or else the limit of this node.
pub(super) fn own_max(cx: &Context<'_>) -> u64 {
    let memory = cx.host.figures().memory;
    match limits(cx).bytes_max {
        0 if memory.budget_bytes != Budget::default().bytes => memory.used_bytes_max,
        bound => bound,
    }
}

/// The stage that a gauge stands for.
pub(super) fn stage(gauge: u64) -> Pressure {
    let stages = [Pressure::Ample, Pressure::Tight, Pressure::Short, Pressure::Scarce];
    stages.into_iter().find(|&stage| stage as u64 == gauge).unwrap_or(Pressure::Last)
}

/// A size as Redis prints it, such as `1.50M`.
pub(super) fn human(bytes: u64) -> String {
    let unit = [('T', 40), ('G', 30), ('M', 20), ('K', 10)].into_iter().find(|&(_, bits)| bytes >> bits > 0);
    match unit {
        Some((letter, bits)) => format!("{:.2}{letter}", bytes as f64 / (1_u64 << bits) as f64),
        None => format!("{bytes}B"),
    }
}

/// Why CONFIG SET does not take this value of `maxmemory` or `maxmemory-policy`: the command that sets it for the
/// selected database, or what is wrong with the value.
pub(super) fn why_not_set(cx: &Context<'_>, setting: &str, value: &[u8]) -> String {
    let name = cx.session.choices.database.keyspace();
    let table = cx.host.table().filter(|table| table.keyspace(name).is_some());
    let limits = limits(cx);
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
