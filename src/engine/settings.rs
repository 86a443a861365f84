//! The engine's settings, fixed when it is opened.

use gtstore_protocol::mutant::Planted;

/// How an engine is set up.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The initial capacity of the value cache, in bytes. It is also the limit on the bytes of all values of
    /// memory-only keyspaces.
    pub cache_bytes: usize,
    /// Segment size in bytes. A segment is sealed at between 75 % and 100 % of it.
    pub segment_bytes: u64,
    /// Varies the size at which segments are sealed, so that replicas do not all seal at once. It should differ between
    /// nodes. With 0, every segment is sealed at `segment_bytes`.
    pub segment_salt: u64,
    /// Bytes of garbage tolerated while the disk has space.
    pub garbage_bytes: u64,
    /// Bytes of the disk to keep free. Near this reserve, compaction starts sooner.
    pub reserve_bytes: u64,
    /// The grace period before expired data may be dropped, in milliseconds. It counts only the time during which this
    /// process was running and its wall clock showed the data as expired.
    pub reap_after_ms: u64,
    /// Read rate of the scrub, which verifies checksums; 0 disables it.
    pub scrub_bytes_per_second: u64,
    /// The bugs that the simulator injects on purpose, to check that it finds them.
    pub planted: Planted,
}
