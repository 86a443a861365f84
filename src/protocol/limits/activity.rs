//! Caps on what a server keeps and tells of its activity (`docs/design/console/activity.md`).

/// Rows of any list in a reply. With the longest keys they still fit a frame.
pub const ROWS_MAX: usize = 256;
/// A request is slow from this many microseconds on, as in Redis.
pub const SLOW_US: u64 = 10_000;
/// Slow requests that a port notes in a second. A further one must be twice as slow as all of them.
pub const SLOW_PER_SECOND: u32 = 10;
/// Slow requests that a node keeps.
pub const SLOW_KEPT_MAX: usize = 128;
/// How long it keeps each: until the morning after.
pub const SLOW_KEPT_MS: u64 = 24 * 3_600_000;
/// After this many samples in a second, a port samples half as often.
pub const SAMPLES_PER_STRIDE: u32 = 64;
/// Samples that a node keeps.
pub const SAMPLES_MAX: usize = 2048;
/// The span in which hot keys are counted.
pub const SAMPLES_KEPT_MS: u64 = 15_000;
/// A node samples and measures keys for this many milliseconds after it was asked for them.
pub const SAMPLING_MS: u64 = 60_000;
/// The length of the lists of hot and of large keys.
pub const TOP_KEYS: usize = 20;
/// Keys that one step of the search for large ones looks at.
pub const MEASURED_PER_STEP: usize = 4096;
/// The least time between those steps.
pub const STEP_MS: u64 = 200;
/// Followers of a node.
pub const FOLLOWERS_MAX: usize = 8;
/// Requests that a port notes for them in a second.
pub const FOLLOWED_PER_SECOND: u32 = 100;
/// A follower that has not asked for this long is dropped.
pub const FOLLOWER_KEPT_MS: u64 = 5000;
/// Keys of a prepared transaction whose writes are shown.
pub const HELD_KEYS_MAX: usize = 32;
/// Bytes shown of each of their values.
pub const PREVIEW_BYTES_MAX: usize = 256;
/// Mirrors that a node remembers.
pub const MIRRORS_MAX: usize = 64;
/// How long it remembers one that is silent.
pub const MIRROR_KEPT_MS: u64 = 24 * 3_600_000;
/// The time between a mirror's reports.
pub const MIRROR_REPORT_MS: u64 = 2000;
