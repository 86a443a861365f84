//! The ids by which jobs, cells and flights refer to each other.

pub type CellId = usize;
pub type FlightId = usize;

/// Names a job. Ready jobs run in the order of their ids.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct JobId {
    pub rank: Rank,
    /// The job's sequence number among all jobs of this node. It tells jobs apart that have had the same slot.
    pub arrival: u64,
    pub slot: u32,
}

/// The priority of a job. Unlocking comes first, so that one proposal ends a lock and serves the jobs that have waited
/// for it. Locking comes last, so that those jobs do not starve.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Rank {
    Unlock,
    Other,
    Lock,
}
