//! A node's request statistics, for charts and monitoring.

use crate::histogram::{BUCKETS, Histogram};
use crate::limits::{FIGURE_STEPS_MAX, MEMBERS_MAX};
use crate::types::{NodeId, WallMs};
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::field::{Field, List};
use crate::wire::layout::structs;

/// A node's request statistics since it started.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Figures {
    /// Totals of client requests.
    pub work: Work,
    /// The latency of requests to other replicas.
    pub copies: Histogram,
    /// The most recent intervals, oldest first.
    pub steps: Vec<FigureStep>,
    /// For each other node, the milliseconds since it was last heard from.
    pub heard: Vec<(NodeId, u32)>,
    /// When the node started. There are no earlier intervals.
    pub started: WallMs,
}

/// The statistics of one interval.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct FigureStep {
    /// The end of the interval, which may be in the future.
    pub end: WallMs,
    /// The client requests in the interval.
    pub work: Work,
}

/// Counts and latencies of client requests, measured from arrival to reply.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Work {
    /// Reads that were answered.
    pub reads: Histogram,
    /// Writes that were acknowledged.
    pub writes: Histogram,
    /// Requests that failed or timed out through the cluster's fault. Callers' mistakes are not counted.
    pub failed: u64,
}

impl Work {
    /// Adds the counts of `other`.
    pub fn add(&mut self, other: &Self) {
        self.reads.add(&other.reads);
        self.writes.add(&other.writes);
        self.failed = self.failed.saturating_add(other.failed);
    }
}

structs! {
    Figures { work, copies, steps: List<FIGURE_STEPS_MAX>, heard: List<MEMBERS_MAX>, started }
    FigureStep { end, work }
    Work { reads, writes, failed }
}

/// Most buckets are empty, so only the non-empty ones are written, each with its index.
impl Field for Histogram {
    const BYTES_MIN: usize = 1 + 8;

    fn write(&self, out: &mut Writer) {
        let used = || (0u8..).zip(self.counts()).filter(|entry| *entry.1 > 0);
        out.u8(u8::try_from(used().count()).unwrap_or(u8::MAX));
        for (bucket, &count) in used() {
            out.u8(bucket);
            out.u64(count);
        }
        out.u64(self.sum_us());
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        let mut counts = [0; BUCKETS];
        let mut least = 0;
        for _ in 0..reader.u8()? {
            let bucket = usize::from(reader.u8()?);
            let count = counts.get_mut(bucket).filter(|_| bucket >= least);
            *count.ok_or(DecodeError::Invalid("bucket"))? = reader.u64()?;
            least = bucket + 1;
        }
        Ok(Histogram::from_parts(counts, reader.u64()?))
    }
}
