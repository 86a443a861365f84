//! Bounds the cluster's time by the servers' clocks, and so bounds when each TTL expires.
//!
//! One wrong clock must not matter, so the fastest and the slowest are left out. If the others agree, no value may
//! expire early. If they are wrong too, the bounds widen by their error.

use super::model::Life;
use crate::process::Running;
use crate::world::World;

/// A value may still be read for this long after its expiry.
const LATE_MS: i64 = 2000;
/// A clock error above this counts as far ahead. It is more than the small jumps of a run add up to.
const FAR_MS: i64 = 30_000;
/// How long a node may keep using an old reading of a running server's clock, in microseconds.
const READING_US: u64 = 7_000_000;

/// The least and the greatest error of a clock, in milliseconds.
type Error = (i64, i64);

/// The errors of all servers' clocks in a period that begins at `from_us`.
#[derive(Debug)]
struct Span {
    from_us: u64,
    /// Each server's clock error, indexed by process. A server that is down keeps the error with which it was last
    /// read.
    errors: Vec<Option<Error>>,
    /// True if the cluster has only one node, which goes by its own clock.
    is_alone: bool,
}

/// The history of the servers' clocks.
#[derive(Debug, Default)]
pub(super) struct Timeline {
    spans: Vec<Span>,
}

impl Timeline {
    pub(super) fn watch(&mut self, world: &World) {
        let errors = world.procs.iter().enumerate().map(|(at, process)| match process.running {
            Running::Manager(_) | Running::Node(_) => Some((process.wall_skew_ms, process.wall_skew_ms)),
            Running::Down => error_of(at, self.between(world.now_us, world.now_us)),
            Running::Client(_) => None,
        });
        let errors: Vec<Option<Error>> = errors.collect();
        let is_alone =
            world.nodes().filter_map(|(_, node)| node.table()).any(|table| table.present().count() == 1);
        if self.spans.last().is_none_or(|last| last.errors != errors || last.is_alone != is_alone) {
            self.spans.push(Span { from_us: world.now_us, errors, is_alone });
        }
    }

    /// The earliest and latest expiry of a TTL that was set between two times.
    pub(super) fn life(&self, (start_us, end_us): (u64, u64), ttl_ms: u64) -> Life {
        let after = |at_us: u64, ms: i64| at_us.saturating_add_signed((ttl_ms as i64 + ms) * 1000);
        let [set, before_end, later] =
            [end_us, after(start_us, 0), u64::MAX].map(|until_us| self.error(start_us, until_us));
        // Clocks count whole milliseconds.
        let from_us = after(start_us, set.0 - before_end.1 - 1);
        Life::Ends { from_us, until_us: after(end_us, set.1 - later.0 + LATE_MS) }
    }

    /// Whether most clocks were ever far ahead together. Tombstones from such a period have future timestamps, and are
    /// not removed until that time really comes.
    pub(super) fn was_far_ahead(&self) -> bool {
        self.spans.iter().any(|span| self.error(span.from_us, span.from_us).1 > FAR_MS)
    }

    /// The error that the cluster's time may have between two times.
    fn error(&self, from_us: u64, until_us: u64) -> Error {
        let spans = self.between(from_us, until_us);
        let processes = 0..spans.last().map_or(0, |span| span.errors.len());
        let (mut lows, mut highs): (Vec<i64>, Vec<i64>) =
            processes.filter_map(|at| error_of(at, spans)).unzip();
        lows.sort_unstable();
        highs.sort_unstable();
        let outvoted = usize::from(!spans.iter().any(|span| span.is_alone));
        lows.into_iter().nth(outvoted).zip(highs.into_iter().nth_back(outvoted)).unwrap_or_default()
    }

    /// The periods of clock errors that can affect the nodes between two times, given that nodes keep old readings.
    fn between(&self, from_us: u64, until_us: u64) -> &[Span] {
        let first = self.spans.iter().rposition(|span| span.from_us + READING_US <= from_us).unwrap_or(0);
        &self.spans[first..self.spans.partition_point(|span| span.from_us <= until_us)]
    }
}

fn error_of(process: usize, spans: &[Span]) -> Option<Error> {
    let errors = spans.iter().filter_map(|span| *span.errors.get(process)?);
    errors.reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)))
}
