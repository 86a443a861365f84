//! INFO's sections on commands: commandstats, latencystats and errorstats.
//!
//! Each node gives its counters as named figures. The sections are made from their sums over all nodes.

use crate::redis::session::activity::{Activity, TIME_BUCKETS};
use crate::redis::session::figures::Numbers;
use gtstore_values::table::{self, Flags};
use std::collections::BTreeSet;

/// Gives each of this node's figures to `add`.
pub(in crate::redis::session) fn figures(activity: &Activity, add: &mut impl FnMut(String, u64)) {
    for (name, counts) in &activity.metrics.commands {
        add(format!("cmd.{name}.calls"), counts.calls + counts.scripted);
        add(format!("cmd.{name}.failed"), counts.failed);
        add(format!("cmd.{name}.rejected"), counts.rejected);
        add(format!("cmd.{name}.ns"), counts.ran_ns);
        for (bucket, &count) in counts.times.iter().enumerate().filter(|(_, count)| **count > 0) {
            add(format!("lat.{name}.{bucket}"), count);
        }
    }
    for (code, &count) in &activity.metrics.errors_by_code {
        add(format!("err.{code}"), count);
    }
}

/// The commands that have figures.
pub(super) fn names(sums: &Numbers) -> impl Iterator<Item = &str> {
    let names = sums.keys().filter_map(|figure| Some(figure.strip_prefix("cmd.")?.rsplit_once('.')?.0));
    names.collect::<BTreeSet<_>>().into_iter()
}

pub(super) fn commands(sums: &Numbers) -> Vec<String> {
    let line = |name| {
        let [calls, failed, rejected, ns] = ["calls", "failed", "rejected", "ns"]
            .map(|figure| sums.get(&format!("cmd.{name}.{figure}")).copied().unwrap_or(0));
        let (us, each) = (ns / 1000, ns as f64 / 1000.0 / calls.max(1) as f64);
        (calls + rejected > 0).then(|| {
            format!(
                "cmdstat_{name}:calls={calls},usec={us},usec_per_call={each:.2},rejected_calls={rejected},\
                 failed_calls={failed}"
            )
        })
    };
    names(sums).filter_map(line).collect()
}

/// For each power of two at which a command's count grows: that many microseconds, and the calls that took no longer.
pub(super) fn histogram(sums: &Numbers, name: &str) -> Vec<(u64, u64)> {
    let counts = (0..TIME_BUCKETS).filter_map(|at| Some((1 << at, *sums.get(&format!("lat.{name}.{at}"))?)));
    let cumulate = |sum: &mut u64, (us, count): (u64, u64)| {
        *sum = sum.saturating_add(count);
        Some((us, *sum))
    };
    counts.filter(|&(_, count)| count > 0).scan(0, cumulate).collect()
}

/// The percentiles of each command. They are rounded up to a power of two.
pub(super) fn latencies(sums: &Numbers) -> Vec<String> {
    let line = |name| {
        let steps = histogram(sums, name);
        let all = steps.last()?.1 as f64;
        let [p50, p99, p999] = [0.5, 0.99, 0.999]
            .map(|part| steps.iter().find(|it| it.1 as f64 >= all * part).map_or(0, |it| it.0));
        Some(format!("latency_percentiles_usec_{name}:p50={p50}.000,p99={p99}.000,p99.9={p999}.000"))
    };
    names(sums).filter_map(line).collect()
}

pub(super) fn errors(sums: &Numbers) -> Vec<String> {
    let counted = sums.iter().filter(|(_, count)| **count > 0);
    counted
        .filter_map(|(figure, count)| {
            Some(format!("errorstat_{}:count={count}", figure.strip_prefix("err.")?))
        })
        .collect()
}

/// The calls of all commands, and those of the commands that may write.
pub(super) fn calls(counters: &Numbers) -> (u64, u64) {
    let writes = |name: &str| {
        let (family, sub) = name.split_once('|').unwrap_or((name, ""));
        let spec = table::find(family.as_bytes()).map(|spec| spec.subcommand(sub.as_bytes()).unwrap_or(spec));
        spec.is_some_and(|spec| spec.flags.has(Flags::WRITE))
    };
    let named =
        counters.iter().filter_map(|(name, &calls)| Some((name.strip_circumfix("cmd.", ".calls")?, calls)));
    named.fold((0, 0), |(all, writing): (u64, u64), (name, calls)| {
        (all.saturating_add(calls), writing.saturating_add(if writes(name) { calls } else { 0 }))
    })
}
