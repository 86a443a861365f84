//! What a node has done, in figures: for charts and for monitoring.

use crate::histogram::{BUCKETS, Histogram};
use crate::limits::{FIGURE_STEPS_MAX, MEMBERS_MAX};
use crate::types::{NodeId, WallMs};
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::field::{Field, List};
use crate::wire::layout::structs;

/// What a node has done since its start.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Figures {
    /// Clients' requests that were answered and failed.
    pub work: Work,
    /// How long other owners took to answer for their copies.
    pub copies: Histogram,
    /// Its latest steps, the oldest first.
    pub steps: Vec<FigureStep>,
    /// How long ago it heard other nodes, in milliseconds.
    pub heard: Vec<(NodeId, u32)>,
    /// When it was started: there are no steps of the time before.
    pub started: WallMs,
}

/// A stretch of time.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct FigureStep {
    /// When it ended, or will.
    pub end: WallMs,
    /// What was done in it.
    pub work: Work,
}

/// Clients' requests, each taken from its arrival to its answer.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Work {
    /// Reads that were answered.
    pub reads: Histogram,
    /// Writes that were acknowledged.
    pub writes: Histogram,
    /// Requests that the cluster could not do, or not in time; callers' mistakes are none.
    pub failed: u64,
}

impl Work {
    /// Adds what was done elsewhere.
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

/// Most buckets are empty, so only the others are written, each with its index.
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
