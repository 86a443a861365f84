//! The columns of a node's row: how each is measured, and how rows add up over nodes and over time.
//!
//! Rows hold no histograms. So the cluster's latency is that of its slowest node, and a minute's p99 is the highest p99
//! of its steps.

use super::entry::{Row, Step};
use crate::history::limits::FORECAST_ROWS_MIN;
use Fold::{Least, Most, Peak, Rate, Sum};
use gtstore_node::NodeMetrics;
use gtstore_protocol::histogram::Histogram;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::StorageUse;
use gtstore_protocol::wire::client::{ProcessFigures, Work};

/// A node's counters and gauges at one moment.
pub struct Reading {
    pub at: Instant,
    pub work: Work,
    pub node: NodeMetrics,
    pub hint_bytes: u64,
    pub process: ProcessFigures,
    pub ports: PortCounts,
}

/// What the ports have served since the start.
#[derive(Clone, Copy, Debug, Default)]
pub struct PortCounts {
    pub native: u64,
    /// The reads and writes of keys that were served over HTTP.
    pub http: u64,
    pub redis: u64,
    pub redis_errors: u64,
    pub redis_connections: u64,
}

/// How a column's values are combined over nodes. Over time they are averaged, except for `Peak`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fold {
    Sum,
    /// A sum for which a node counts as 0 while it is away. Its load has moved to other nodes, and would otherwise
    /// count twice.
    Rate,
    Most,
    Least,
    /// The maximum, over time as well as over nodes, so that a spike stays visible.
    Peak,
}

/// Two consecutive readings.
pub(crate) struct Span<'a> {
    last: &'a Reading,
    now: &'a Reading,
    /// Bytes a second by which the disk's free space has shrunk.
    fill_rate: Option<f32>,
}

type Column = (&'static str, Fold, fn(&Span<'_>) -> Option<f32>);

/// The columns of a node's row. The names are those of the HTTP API, and counts are per second. Files and messages
/// identify a column by its position, so new columns must be appended.
pub(crate) const COLUMNS: &[Column] = &[
    ("requests", Rate, |it| it.rate(requests)),
    ("disk_free_bytes", Sum, |it| Some(it.now.node.disk.free? as f32)),
    ("nodes_reporting", Sum, |_| Some(1.0)),
    ("busiest_node", Most, |it| it.rate(requests)),
    ("idlest_node", Least, |it| it.rate(requests)),
    ("reads", Rate, |it| it.rate(|it| it.work.reads.count())),
    ("writes", Rate, |it| it.rate(|it| it.work.writes.count())),
    ("native_requests", Rate, |it| it.rate(|it| it.ports.native)),
    ("http_requests", Rate, |it| it.rate(|it| it.ports.http)),
    ("redis_commands", Rate, |it| it.rate(|it| it.ports.redis)),
    ("failed", Rate, |it| it.rate(|it| it.work.failed)),
    ("overloaded", Rate, |it| it.rate(|it| it.node.refused)),
    ("redis_errors", Rate, |it| it.rate(|it| it.ports.redis_errors)),
    ("read_p50_us", Most, |it| it.quantile(0.5, |it| &it.work.reads)),
    ("read_p99_us", Peak, |it| it.quantile(0.99, |it| &it.work.reads)),
    ("write_p50_us", Most, |it| it.quantile(0.5, |it| &it.work.writes)),
    ("write_p99_us", Peak, |it| it.quantile(0.99, |it| &it.work.writes)),
    ("sync_p50_us", Most, |it| it.quantile(0.5, |it| &it.process.syncs)),
    ("sync_p99_us", Peak, |it| it.quantile(0.99, |it| &it.process.syncs)),
    ("cpu_percent", Rate, |it| it.cpu_percent()),
    ("resident_bytes", Sum, |it| Some(it.now.process.resident_bytes as f32)),
    ("log_bytes", Sum, |it| Some(it.now.node.log_bytes as f32)),
    ("disk_used_percent", Most, |it| {
        Some(100.0 - 100.0 * it.now.node.disk.free? as f32 / it.now.node.disk.size? as f32)
    }),
    ("disk_left_seconds", Least, |it| {
        Some(it.now.node.disk.free?.saturating_sub(it.now.node.disk.reserve) as f32 / it.fill_rate?)
    }),
    ("received_bytes", Rate, |it| it.rate(|it| it.process.received_bytes)),
    ("sent_bytes", Rate, |it| it.rate(|it| it.process.sent_bytes)),
    ("native_connections", Sum, |it| Some(it.now.process.native_connections as f32)),
    ("http_connections", Sum, |it| Some(it.now.process.http_connections as f32)),
    ("redis_connections", Sum, |it| Some(it.now.ports.redis_connections as f32)),
    ("hint_bytes", Sum, |it| Some(it.now.hint_bytes as f32)),
    ("elections", Rate, |it| it.rate(|it| it.node.strong.elections)),
    ("transactions", Rate, |it| it.rate(|it| it.node.strong.transactions)),
    ("transactions_aborted", Rate, |it| it.rate(|it| it.node.strong.runs_aborted)),
    ("busiest_cpu_percent", Most, |it| it.cpu_percent()),
    // 100 is the amount from which the node refuses puts. The cache is left out, since it shrinks to make room.
    ("memory_used_percent", Most, |it| {
        let memory = &it.now.node.memory;
        (memory.used_bytes_max > 0).then(|| 100.0 * memory.used_bytes as f32 / memory.used_bytes_max as f32)
    }),
    // The `disk_used_percent` from which the node refuses puts.
    ("disk_limit_percent", Least, |it| {
        Some(100.0 - 100.0 * it.now.node.disk.reserve as f32 / it.now.node.disk.size? as f32)
    }),
];
pub(crate) const REQUESTS: usize = 0;
const DISK_FREE: usize = 1;

fn requests(reading: &Reading) -> u64 {
    reading.work.reads.count() + reading.work.writes.count() + reading.work.failed
}

impl Reading {
    pub(super) fn usage(&self) -> StorageUse {
        StorageUse { keyspaces: self.node.keyspaces.iter().map(|it| it.1).collect(), ..StorageUse::default() }
    }
}

impl Span<'_> {
    fn rate(&self, count: fn(&Reading) -> u64) -> Option<f32> {
        let more = count(self.now).checked_sub(count(self.last))?;
        // Divide by at least a whole step. A node's first step is shorter, and the node has served nothing in the rest
        // of it.
        let span_us = self.now.at.micros_since(self.last.at).max(Step::Fine.ms() * 1000);
        Some(more as f32 * 1e6 / span_us as f32)
    }

    /// The process's CPU time, in percent of one core.
    fn cpu_percent(&self) -> Option<f32> {
        Some(self.rate(|it| it.process.cpu_us)? / 1e4)
    }

    fn quantile(&self, part: f64, times: fn(&Reading) -> &Histogram) -> Option<f32> {
        let mut counts = *times(self.now).counts();
        for (count, last) in counts.iter_mut().zip(times(self.last).counts()) {
            *count = count.saturating_sub(*last);
        }
        Some(Histogram::from_parts(counts, 0).quantile_us(part)? as f32)
    }
}

pub(super) fn measure(last: &Reading, now: &Reading, fill_rate: Option<f32>) -> Row {
    let span = Span { last, now, fill_rate };
    Row::of(COLUMNS.iter().map(|column| column.2(&span).unwrap_or(f32::NAN)))
}

/// The rate in bytes per second at which a node's disk fills; `None` if it does not fill, or if there are too few rows.
/// It compares the means of the earlier and later half of the rows, which evens out compactions.
pub(super) fn fill_rate<'a>(rows: impl Iterator<Item = (u64, &'a Row)>) -> Option<f32> {
    let free: Vec<_> =
        rows.filter_map(|(at, row)| Some((at as f64 / 1e3, f64::from(row.get(DISK_FREE)?)))).collect();
    let (early, late) = free.split_at(free.len() / 2);
    let pairs = early.iter().zip(late).map(|(early, late)| (late.0 - early.0, early.1 - late.1));
    let (seconds, bytes) = pairs.fold((0.0, 0.0), |sum, pair| (sum.0 + pair.0, sum.1 + pair.1));
    (free.len() >= FORECAST_ROWS_MIN && bytes > 0.0).then_some((bytes / seconds) as f32)
}

pub(super) fn over_nodes(rows: &[&Row]) -> Row {
    fold(rows, |how, values| match how {
        Sum | Rate => values.iter().sum(),
        Most | Peak => values.iter().copied().fold(f32::NAN, f32::max),
        Least => values.iter().copied().fold(f32::NAN, f32::min),
    })
}

pub(super) fn over_time(rows: &[&Row]) -> Row {
    fold(rows, |how, values| match how {
        Peak => values.iter().copied().fold(f32::NAN, f32::max),
        Rate => values.iter().sum::<f32>() / (Step::Coarse.ms() / Step::Fine.ms()) as f32,
        Sum | Most | Least => {
            (values.iter().copied().map(f64::from).sum::<f64>() / values.len() as f64) as f32
        }
    })
}

fn fold(rows: &[&Row], of: fn(Fold, &[f32]) -> f32) -> Row {
    let columns = rows.iter().map(|row| row.columns()).max().unwrap_or(0);
    Row::of(COLUMNS.iter().take(columns).enumerate().map(|(at, column)| {
        let values: Vec<f32> = rows.iter().filter_map(|row| row.get(at)).collect();
        if values.is_empty() { f32::NAN } else { of(column.1, &values) }
    }))
}
