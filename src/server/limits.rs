//! The limits and intervals of the server processes, each with its reason.

use gtstore_protocol::limits::PENDING_ROWS_MAX;
use std::time::Duration;

/// Most bytes of large values that wait for their turn on the links to forwarders. Most are shared with the cache.
pub(crate) const HELD_RELAY_BYTES_MAX: usize = 256 << 20;

/// Most bytes of log lines that wait for standard error: some 8,000 lines. Further lines are dropped and counted.
pub(crate) const LOG_QUEUE_BYTES_MAX: usize = 1 << 20;
/// How long a server that exits waits for its last log lines to be read.
pub(crate) const LOG_DRAIN_WITHIN: Duration = Duration::from_secs(1);
/// Log lines of one kind that are shown before the rest is only counted: enough to see how a trouble began.
pub(crate) const LOG_REPEATS_MAX: u32 = 10;
/// Interval between the counts of a repeated log line.
pub(crate) const LOG_REPEATS_WINDOW: Duration = Duration::from_secs(60);
/// Most kinds of log lines that are told apart: a line about each link of a node in a cluster of a thousand.
pub(crate) const LOG_KINDS_MAX: usize = 2048;

/// Minimum age of a tombstone before it is reaped, in milliseconds. It exceeds the lifetime of any request with
/// its retries (`REQUEST_TTL_MS_MAX`) and ordinary clock skew. Age alone never suffices. A member that is down
/// for this long is excluded from reaping: the first deletes that it has missed are then due.
pub(crate) const REAP_AFTER_MS: u64 = 600_000;

/// Most bytes of hints that a node keeps per target: ten minutes of missed writes at 100 KiB/s. Anti-entropy
/// repairs the rest.
pub(crate) const HINT_BYTES_MAX: u64 = 64 << 20;

/// Segments' worth of garbage tolerated while the disk has room. If a few keys are overwritten repeatedly, a
/// segment left alone becomes all garbage and is deleted without being read. This few barely slow down a start.
pub(crate) const GARBAGE_SEGMENTS: u64 = 4;
/// Bytes of the log that the scrub reads in a second: a terabyte in three days.
pub(crate) const SCRUB_BYTES_PER_SECOND: u64 = 4 << 20;

/// A segment of the commit log is sealed at this many bytes.
pub(crate) const SEGMENT_BYTES: u64 = 64 << 20;
/// Bytes preallocated at a time for a segment, so that a small sync rarely waits for the file system's journal.
/// Kept low for small disks; unused space is released when the segment is sealed.
pub(crate) const SEGMENT_ROOM_BYTES: u64 = 1 << 20;
/// Unsynced bytes at which the log thread syncs unasked, so that no sync takes long: a tenth of a second on a slow
/// disk.
pub(crate) const UNSYNCED_BYTES_MAX: usize = 8 << 20;
/// Queue length at which the log thread is taken to be stuck in a sync. The loop then writes records that await a
/// sync itself.
pub(crate) const REQUESTS_QUEUED_HIGH: usize = 256;
/// Smallest configurable segment size. Below it, files would outnumber records.
pub(crate) const SEGMENT_BYTES_MIN: u64 = 64 << 10;
/// Largest configurable segment size. A segment is compacted as a whole.
pub(crate) const SEGMENT_BYTES_MAX: u64 = 1 << 30;
/// Minimum and maximum of the default disk reserve, which is 1 % of the file system. Puts are refused below the
/// reserve. It only has to leave room for deletes and compaction, so it need not grow with a large disk.
pub(crate) const DISK_RESERVE_BYTES: (u64, u64) = (64 << 20, 4 << 30);
/// The default reserve is at most this fraction of the disk, so that a small disk is not all reserve.
pub(crate) const DISK_RESERVE_PART: u64 = 4;
/// By default a segment is at most this fraction of the disk, so that compaction has sealed segments to reclaim, and
/// room in the reserve to rewrite one.
pub(crate) const DISK_SEGMENT_PART: u64 = 16;
/// Minimum and maximum of the part of the reserve that is allocated in advance: enough for many deletes, and to
/// compact a segment.
pub(crate) const SPARE_BYTES: (u64, u64) = (4 << 20, SEGMENT_BYTES);
/// Space allocated in advance for the next start, whose few small writes need room on a copy-on-write file system.
pub(crate) const START_SPARE_BYTES: u64 = 1 << 20;
/// Most queued disk reads of values: more than the requests in flight can wait for.
pub(crate) const VALUE_READS_MAX: usize = 4 * PENDING_ROWS_MAX;
/// Reads of background work that may be queued. Compaction and scrubbing ask for a few at a time.
pub(crate) const BACKGROUND_READS_MAX: usize = 256;
/// Largest read that the loop itself copies out of the page cache.
pub(crate) const READ_AT_ONCE_BYTES_MAX: usize = 256 << 10;

/// Minimum interval between drops of copies that a node no longer owns, in milliseconds. Each drop starts a new
/// incarnation, and contexts grow with incarnations.
pub(crate) const LEFTOVERS_EVERY_MS: u64 = 30_000;

/// Size at which an audit file is replaced by an empty one: some 40,000 lines. One older file is kept, so the four
/// trails take at most 64 MiB.
pub(crate) const AUDIT_FILE_BYTES_MAX: u64 = 8 << 20;
/// Most entries of one trail that wait for the disk. Further ones are counted as lost, since the loop must not wait.
pub(crate) const AUDIT_QUEUE_MAX: usize = 16_384;
/// Requests for pages of the audit that may wait. A `gtstore audit` has one at a time.
pub(crate) const AUDIT_READS_MAX: usize = 16;
/// The period for which repeated refusals are counted instead of written.
pub(crate) const AUDIT_PERIOD: Duration = Duration::from_secs(10);
/// How long entries are collected for one write, so that a busy keyspace does not wake the thread for each.
pub(crate) const AUDIT_BATCH: Duration = Duration::from_millis(20);

/// Bytes of a file with an invitation, which has about 130.
pub(crate) const INVITATION_FILE_BYTES_MAX: usize = 64 << 10;

/// Interval at which a server checks whether to renew. It cannot sleep until then, since the clock may be set.
pub(crate) const RENEWAL_LOOK_MS: u64 = 250;
/// Time for one application: the connection, the handshake and the manager's sync.
pub(crate) const APPLY_WITHIN_MS: u64 = 10_000;
/// First and longest pause between a server's attempts to get a certificate.
pub(crate) const APPLY_AGAIN_MS: (u64, u64) = (250, 60_000);
/// Attempts in a row, which outlast a lost reply or a manager's start. A wrong address still shows within seconds.
pub(crate) const APPLY_ATTEMPTS: u32 = 4;

/// Most bytes read of an answer to a probe. Its reasons may name every node.
pub(crate) const PROBE_REPLY_BYTES_MAX: usize = 64 << 10;
/// Largest `config.toml` in bytes: far more than its seven keys need.
pub(crate) const CONFIG_BYTES_MAX: usize = 64 << 10;

/// After a wrong password a thread rests this many times as long as the check took. So guesses get at most a
/// tenth of its time.
pub(crate) const WRONG_PASSWORD_REST_TIMES: u32 = 9;
/// Cap on that rest in milliseconds. On a busy machine a check takes long because it waits for a processor.
pub(crate) const WRONG_PASSWORD_REST_MS_MAX: u64 = 300;
/// How much the thread for the hosts that guess yields: on a busy processor it gets a tenth of the loop's share.
pub(crate) const GUESSES_NICE: i32 = 10;
/// How long a dial may take if there are other addresses to try, in milliseconds. A paused manager accepts connections.
/// It covers the three round trips of TLS at the greatest distance, and doubles with each round of such dials.
pub(crate) const DIAL_PATIENCE_MS: u64 = 1000;

/// Bytes queued on a link from which the history waits, so that tables and heartbeats do not queue behind it.
pub(crate) const HISTORY_QUEUED_BYTES_MAX: usize = 16 << 10;
/// Most batches that wait for the history's files: 16 seconds' worth, or more.
pub(crate) const HISTORY_BATCHES_MAX: usize = 64;
/// Most bytes of a file of rows: a day of 100 nodes fits.
pub(crate) const HISTORY_FILE_BYTES_MAX: u64 = 32 << 20;
/// Most bytes of a file of events: about twice as many as are kept.
pub(crate) const HISTORY_EVENT_FILE_BYTES_MAX: u64 = 1 << 20;
