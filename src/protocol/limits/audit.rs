//! The caps of the audit trail, each with its reason.

use std::time::Duration;

/// Size at which an audit file is replaced by an empty one: some 40,000 lines. One older file is kept, so the four
/// trails take at most 64 MiB.
pub const AUDIT_FILE_BYTES_MAX: u64 = 8 << 20;
/// Most entries of one trail that wait for the disk. Further ones are counted as lost, since the loop must not wait.
pub const AUDIT_QUEUE_MAX: usize = 16_384;
/// Longest text in an entry, in bytes. It holds the longest key with its keyspace, if the key needs no escapes.
pub const AUDIT_DETAIL_BYTES_MAX: usize = 1200;
/// The period for which repeated refusals are counted instead of written.
pub const AUDIT_PERIOD: Duration = Duration::from_secs(10);
/// Most different refusals of one action that are written in a period. Anybody can cause them, without a login.
pub const AUDIT_REFUSALS_MAX: usize = 64;
/// How long entries are collected for one write, so that a busy keyspace does not wake the thread for each.
pub const AUDIT_BATCH: Duration = Duration::from_millis(20);
/// Most keys of one request that get a line each. One Redis command may name enough to fill a queue and a file.
pub const AUDIT_KEYS_MAX: usize = 256;
