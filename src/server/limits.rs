//! The limits and intervals of the server processes, each with its reason.

use gtstore_protocol::limits::PENDING_ROWS_MAX;
use std::time::Duration;

/// The most bytes of large replies that are held back on their way to nodes that forwarded the reads. Most of that
/// memory is shared with the cache.
pub(crate) const HELD_RELAY_BYTES_MAX: usize = 256 << 20;

/// Most bytes of values that are read from the disk for one turn of the event loop.
pub(crate) const READ_TURN_BYTES_MAX: usize = 64 << 20;

/// The smallest memory budget that can be set. The program, its tables and a password's hash take half of it.
pub(crate) const BUDGET_BYTES_MIN: u64 = 64 << 20;
/// If a node's memory budget is below this many bytes, it makes glibc allocate large blocks with `mmap`, so that they
/// return to the system when they are freed. That costs page faults, so a node with more memory instead lets glibc keep
/// some tens of MiB of freed blocks.
pub(crate) const TUNED_BELOW_BYTES: u64 = 1 << 30;
/// The size in bytes from which such a node allocates a block with `mmap`. It equals glibc's initial threshold.
pub(crate) const MAPPED_BYTES_MIN: usize = 128 << 10;
/// If a node's memory budget is below this many bytes, it allocates blocks with `mmap` from [`TINY_MAPPED_BYTES_MIN`]
/// bytes on. It has no room for glibc to keep the freed buffers of many connections, which have about 64 KiB each.
pub(crate) const TINY_BELOW_BYTES: u64 = 256 << 20;
pub(crate) const TINY_MAPPED_BYTES_MIN: usize = 32 << 10;
/// Sets how often a node measures its memory use: the pause in milliseconds is its memory budget divided by this
/// number. Even if memory grows by 1 GB/s, it then grows by only a sixteenth of the budget between two measurements.
pub(crate) const MEMORY_LOOK_BYTES_PER_MS: u64 = 16 << 20;
/// The shortest and the longest pause between two readings, in milliseconds. A reading takes some 20 microseconds.
pub(crate) const MEMORY_LOOK_MS: (u64, u64) = (4, 100);
/// How often a node reads the limit on its memory, in milliseconds. That takes a few small files of the kernel.
pub(crate) const MEMORY_LIMIT_LOOK_MS: u64 = 1000;
/// Below this memory budget, passwords are hashed one at a time, in 19 MiB that are set aside at the start.
pub(crate) const HASH_SHARING_BUDGET_BYTES: u64 = 512 << 20;

/// Most bytes of log lines that wait for standard error: some 8,000 lines. Further lines are dropped and counted.
pub(crate) const LOG_QUEUE_BYTES_MAX: usize = 1 << 20;
/// How long a server that exits waits for its last log lines to be read.
pub(crate) const LOG_DRAIN_WITHIN: Duration = Duration::from_secs(1);
/// The number of similar log lines that are shown before the rest are only counted. That is enough to see how a problem
/// began.
pub(crate) const LOG_REPEATS_MAX: u32 = 10;
/// The interval between the summaries that count suppressed repeats of a log line.
pub(crate) const LOG_REPEATS_WINDOW: Duration = Duration::from_secs(60);
/// The most distinct kinds of log lines that are tracked for repeats. That allows one for each connection of a node in
/// a cluster of a thousand.
pub(crate) const LOG_KINDS_MAX: usize = 2048;

/// Minimum age of a tombstone before it is reaped, in milliseconds. It exceeds the lifetime of any request with
/// its retries (`REQUEST_TTL_MS_MAX`) and ordinary clock skew. Age alone never suffices. A member that is down
/// for this long is excluded from reaping: the first deletes that it has missed are then due.
pub(crate) const REAP_AFTER_MS: u64 = 600_000;

/// Most bytes of hints that a node keeps per target: ten minutes of missed writes at 100 KiB/s. Anti-entropy
/// repairs the rest.
pub(crate) const HINT_BYTES_MAX: u64 = 64 << 20;

/// The garbage tolerated in the log while the disk has space, in segments. If a few keys are overwritten repeatedly, a
/// segment that is left alone becomes all garbage and is deleted without being read. So few extra segments barely slow
/// down startup.
pub(crate) const GARBAGE_SEGMENTS: u64 = 4;
/// Bytes of the log that the scrub reads in a second: a terabyte in three days.
pub(crate) const SCRUB_BYTES_PER_SECOND: u64 = 4 << 20;

/// A segment of the commit log is sealed at this many bytes.
pub(crate) const SEGMENT_BYTES: u64 = 64 << 20;
/// Bytes preallocated at a time for a segment, so that a small sync rarely waits for the file system's journal.
/// Kept low for small disks; unused space is released when the segment is sealed.
pub(crate) const SEGMENT_ROOM_BYTES: u64 = 1 << 20;
/// The log thread syncs by itself once this many bytes are unsynced, so that no sync takes long. This amount takes a
/// tenth of a second on a slow disk.
pub(crate) const UNSYNCED_BYTES_MAX: usize = 8 << 20;
/// The queue length at which the log thread is assumed to be blocked in a sync. The event loop then writes even the
/// records that need a sync, which it otherwise leaves to that thread.
pub(crate) const REQUESTS_QUEUED_HIGH: usize = 256;
/// Smallest configurable segment size. Below it, files would outnumber records.
pub(crate) const SEGMENT_BYTES_MIN: u64 = 64 << 10;
/// Largest configurable segment size. A segment is compacted as a whole.
pub(crate) const SEGMENT_BYTES_MAX: u64 = 1 << 30;
/// Minimum and maximum of the default disk reserve, which is 1 % of the file system. Puts are refused below the
/// reserve. It only has to leave room for deletes and compaction, so it need not grow with a large disk.
pub(crate) const DISK_RESERVE_BYTES: (u64, u64) = (64 << 20, 4 << 30);
/// The default reserve is at most the disk's size divided by this number, so that a small disk is not all reserve.
pub(crate) const DISK_RESERVE_PART: u64 = 4;
/// Minimum and maximum of the part of the reserve that is allocated in advance: enough for many deletes, and to
/// compact a segment.
pub(crate) const SPARE_BYTES: (u64, u64) = (4 << 20, SEGMENT_BYTES);
/// Space allocated in advance for the next start, whose few small writes need room on a copy-on-write file system.
pub(crate) const START_SPARE_BYTES: u64 = 1 << 20;
/// Most queued disk reads of values: more than the requests in flight can wait for.
pub(crate) const VALUE_READS_MAX: usize = 4 * PENDING_ROWS_MAX;
/// Reads of background work that may be queued. Compaction and scrubbing ask for a few at a time.
pub(crate) const BACKGROUND_READS_MAX: usize = 256;
/// How long the read of a large value may wait for a reader thread before it is given up, in milliseconds. Its request
/// has most likely timed out by then. After a burst of requests, hundreds of such reads would otherwise delay the later
/// ones.
pub(crate) const LARGE_READ_WAIT_MS: u64 = gtstore_protocol::limits::REQUEST_TTL_MS as u64;
/// Largest read that the loop itself copies out of the page cache.
pub(crate) const READ_AT_ONCE_BYTES_MAX: usize = 256 << 10;

/// Minimum interval between deletions of sector copies that a node no longer owns, in milliseconds. After each, the
/// node writes under a new incarnation, which adds an entry to version vectors.
pub(crate) const LEFTOVERS_EVERY_MS: u64 = 30_000;

/// Size at which an audit file is replaced by an empty one: some 40,000 lines. One older file is kept, so the four
/// trails take at most 64 MiB.
pub(crate) const AUDIT_FILE_BYTES_MAX: u64 = 8 << 20;
/// Most entries of one trail that wait for the disk. Further ones are counted as lost, since the loop must not wait.
pub(crate) const AUDIT_QUEUE_MAX: usize = 16_384;
/// The most requests for pages of the audit that may be queued. One `gtstore audit` command makes one at a time.
pub(crate) const AUDIT_READS_MAX: usize = 16;
/// The period for which repeated refusals are counted instead of written.
pub(crate) const AUDIT_PERIOD: Duration = Duration::from_secs(10);
/// How long entries are collected for one write, so that a busy keyspace does not wake the thread for each.
pub(crate) const AUDIT_BATCH: Duration = Duration::from_millis(20);

/// The largest invitation file that is read, in bytes. An invitation has about 130.
pub(crate) const INVITATION_FILE_BYTES_MAX: usize = 64 << 10;

/// The interval at which a server checks whether its certificate needs renewal. It cannot simply sleep until the due
/// date, because the wall clock may be changed.
pub(crate) const RENEWAL_LOOK_MS: u64 = 250;
/// The timeout of one certificate request. It covers the connect, the handshake and the manager's disk sync.
pub(crate) const APPLY_WITHIN_MS: u64 = 10_000;
/// First and longest pause between a server's attempts to get a certificate.
pub(crate) const APPLY_AGAIN_MS: (u64, u64) = (250, 60_000);
/// The number of attempts at one certificate request. They outlast a lost reply or a manager's startup, and a wrong
/// address is still reported within seconds.
pub(crate) const APPLY_ATTEMPTS: u32 = 4;

/// The most bytes read of a `/readyz` response. Its list of reasons may name every node.
pub(crate) const PROBE_REPLY_BYTES_MAX: usize = 64 << 10;
/// How long a manager waits for its vote before it tells systemd that it has started anyway. A restart takes at most
/// the 3 s of the roll call and an election. The first manager of a cluster waits in vain, and must not hold up the
/// commands that start the others.
pub(crate) const MANAGER_START_WAIT: std::time::Duration = std::time::Duration::from_secs(10);
/// Largest `config.toml` in bytes: far more than its seven keys need.
pub(crate) const CONFIG_BYTES_MAX: usize = 64 << 10;
/// The shortest cluster key, in bytes. Even as hex digits, that many hold 128 bits.
pub(crate) const CLUSTER_KEY_BYTES_MIN: usize = 32;
/// The largest file of a cluster key, in bytes. A larger one is some other file, or a device without an end.
pub(crate) const CLUSTER_KEY_BYTES_MAX: usize = 4 << 10;

/// After a wrong password, a checking thread sleeps for this multiple of the time that the check took. Password
/// guessing thus gets at most a tenth of its time.
pub(crate) const WRONG_PASSWORD_REST_TIMES: u32 = 9;
/// The longest sleep after a wrong password, in milliseconds. On a busy machine a check seems slow because it waits for
/// a CPU, which would inflate the sleep.
pub(crate) const WRONG_PASSWORD_REST_MS_MAX: u64 = 300;
/// The `nice` value of the thread that checks passwords from hosts that are guessing. On a busy CPU it gets a tenth of
/// the event loop's share.
pub(crate) const GUESSES_NICE: i32 = 10;
/// How long a dial may take if there are other addresses to try, in milliseconds. A paused manager accepts connections
/// but never answers. The timeout covers the three round trips of TLS at the greatest distance, and doubles after each
/// round of timed-out dials.
pub(crate) const DIAL_PATIENCE_MS: u64 = 1000;

/// History messages are held back while a connection has this many bytes queued, so that tables and heartbeats do not
/// queue behind them.
pub(crate) const HISTORY_QUEUED_BYTES_MAX: usize = 16 << 10;
/// Most batches that wait for the history's files: 16 seconds' worth, or more.
pub(crate) const HISTORY_BATCHES_MAX: usize = 64;
/// The largest history file of metrics, in bytes. One day of 100 nodes fits.
pub(crate) const HISTORY_FILE_BYTES_MAX: u64 = 32 << 20;
/// The largest history file of events, in bytes. It fits about twice as many events as are kept.
pub(crate) const HISTORY_EVENT_FILE_BYTES_MAX: u64 = 1 << 20;

/// For how long after the start of recovery Redis connections and HTTP writes are left waiting. Most restarts end
/// sooner, and their clients see no error.
pub(crate) const RECOVERY_WAIT: Duration = Duration::from_secs(1);
/// The pause between two closings of the Redis connections that wait during a longer recovery.
pub(crate) const RECOVERY_REDIS_LOOK: Duration = Duration::from_millis(20);
