//! The engine's settings, fixed when it is opened.

use crate::mutant::Planted;

/// How an engine is set up.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Bytes of values held in memory.
    pub cache_bytes: usize,
    /// A segment is left for the next one at this many bytes, or up to a quarter below.
    pub segment_bytes: u64,
    /// Another number for each node: where below. With 0 always at just so many bytes.
    pub segment_salt: u64,
    /// Bytes of garbage that are let be while the disk has room.
    pub garbage_bytes: u64,
    /// Bytes of the disk that are to stay free: where there is little more, garbage goes sooner.
    pub reserve_bytes: u64,
    /// How long something must have been over before anything is dropped for it, in milliseconds in which this
    /// process ran and its clock said so.
    pub reap_after_ms: u64,
    /// Bytes a second read back to see whether they are still what was written; 0 for none.
    pub scrub_bytes_per_second: u64,
    /// A planted bug, for the simulator.
    pub planted: Planted,
}
