//! The limits and intervals of the command line and of the files that it reads, each with its reason.

use gtstore_protocol::limits::{KEY_BYTES_MAX, LARGE_VALUE_BYTES_MAX, VALUE_BYTES_MAX};
use std::time::Duration;

/// How long a command waits for all nodes to confirm a change before it names those that have not.
pub(crate) const ACCESS_CONFIRM_MS: u64 = 2000;
/// How long `gtstore security close` watches a client without an open connection before it considers the client gone.
pub(crate) const CLIENT_QUIET_MS: u64 = 5000;

/// The first and the longest pause before `serve` restarts a server. The pause doubles while the server keeps exiting,
/// and starts over once it has run for longer than the longest.
pub(crate) const RESTART_PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(10));
/// How long a server whose `serve` was killed may take to stop in order.
pub(crate) const ORPHAN_STOPS_WITHIN: Duration = Duration::from_secs(4);
/// How long `serve` waits for a port that is in use. That outlasts the servers of a `serve` that was killed.
pub(crate) const PORT_FREE_WITHIN: Duration = Duration::from_secs(5);
/// The first and the longest pause between two looks of `serve` at a cluster that is not ready. Each look opens
/// connections to all peers.
pub(crate) const SURVEY_PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));
/// How long `serve` waits for a peer's answer, in milliseconds. With the connection and TLS that takes four round
/// trips, and those may take 300 ms each.
pub(crate) const SURVEY_TIMEOUT_MS: u32 = 3000;
/// How long empty peers listen for a node with data before they found a cluster. Such a node dials one of them at
/// least once a second.
pub(crate) const SURVIVORS_DIAL_WITHIN: Duration = Duration::from_millis(1500);
/// How often `serve` reports the progress of its own machine, if that keeps changing.
pub(crate) const PROGRESS_TOLD_EVERY: Duration = Duration::from_secs(5);
/// How long `serve` waits before it says what it waits for, so that an ordinary start prints no warning.
pub(crate) const WAIT_TOLD_AFTER: Duration = Duration::from_secs(4);
/// How long `serve` waits for the other machines before it tells systemd that it has started, so that a script can go
/// on to start them. That outlasts an election of the managers.
pub(crate) const STARTED_WITHOUT_PEERS_AFTER: Duration = Duration::from_secs(10);
/// How often `serve` looks whether its node's certificate has expired.
pub(crate) const CERTIFICATE_LOOK_EVERY: Duration = Duration::from_secs(10);
/// Largest file of a password or a token, in bytes. A larger one is some other file, or a device without an end.
pub(crate) const SECRET_FILE_BYTES_MAX: usize = 4 << 10;

/// Longest validity of a server's certificate that Apple's systems accept, in days.
pub(crate) const APPLE_VALID_DAYS_MAX: u64 = 825;

/// Longest line read from a terminal without a line editor, in bytes. Linux itself cuts lines at 4096.
pub(crate) const TYPED_LINE_BYTES_MAX: usize = 64 << 10;
/// Longest line of a script, and longest text of a transaction, in bytes. As in an imported line, escapes can make the
/// text several times as long as its values.
pub(crate) const SCRIPT_BYTES_MAX: usize = IMPORT_LINE_BYTES_MAX;
/// Most words in a script's line or a transaction's text, or most values if it is JSON: as many as Linux passes to a
/// program. Each takes far more memory than the two bytes that it needs in the text.
pub(crate) const SCRIPT_WORDS_MAX: usize = 1 << 18;
/// Lines that the prompt's history keeps.
pub(crate) const HISTORY_LINES_MAX: usize = 1000;
/// Longest line that is saved in the history, in bytes.
pub(crate) const HISTORY_LINE_BYTES_MAX: usize = 4096;
/// Largest history file that is used, in bytes. It is read whole. Its escapes may double a line.
pub(crate) const HISTORY_FILE_BYTES_MAX: usize = 8 << 20;
const _: () = assert!(HISTORY_FILE_BYTES_MAX > HISTORY_LINES_MAX * (2 * HISTORY_LINE_BYTES_MAX + 2));
/// Keys that `gtstore keys` sorts in memory: at most 100 MiB. More are printed in the order in which they come.
pub(crate) const KEYS_SORTED_MAX: usize = 100_000;
/// Timeout in milliseconds of a request that is only a convenience, such as fetching the keyspaces for Tab. It is short
/// because the user is waiting.
pub(crate) const HINT_TIMEOUT_MS: u32 = 500;
/// Longest line of an imported table or command file, in bytes: the largest key and value of an eventual keyspace,
/// with every byte escaped to six, and some slack. No more of a line is held in memory.
pub(crate) const IMPORT_LINE_BYTES_MAX: usize = 8 << 20;
const _: () = assert!(IMPORT_LINE_BYTES_MAX >= (KEY_BYTES_MAX + VALUE_BYTES_MAX) * 6 + 1024);
/// Longest imported JSON record or command in RESP, in bytes. It has room for the largest string that a Redis client
/// can write, with every byte escaped to six.
pub(crate) const IMPORT_RECORD_BYTES_MAX: usize = 400 << 20;
const _: () = assert!(IMPORT_RECORD_BYTES_MAX >= (KEY_BYTES_MAX + LARGE_VALUE_BYTES_MAX) * 6 + 1024);
/// Bytes at the start of an imported file that decide its format.
pub(crate) const IMPORT_HEAD_BYTES: usize = 1 << 20;
/// How long an import waits for a pipe to fill `IMPORT_HEAD_BYTES`, in milliseconds. A slow writer's first records are
/// stored that much later.
pub(crate) const IMPORT_HEAD_WAIT_MS: u64 = 500;
/// Most cells of an imported row, fields of an object or words of a command: the columns of an Excel sheet. Each takes
/// far more memory than the one byte that it needs in the file.
pub(crate) const IMPORT_COLUMNS_MAX: usize = 16_384;
/// Largest settings file in bytes. It is parsed whole, into many times its size.
pub(crate) const IMPORT_SETTINGS_BYTES_MAX: usize = 1 << 20;
/// Most bytes that are read of the manifest of an append-only directory. It has one short line for each file.
pub(crate) const IMPORT_MANIFEST_BYTES_MAX: u64 = 1 << 20;
/// Most bytes of an imported file without a record: empty lines, white space or padding, which may never end. It allows
/// for the million empty rows of a spreadsheet.
pub(crate) const IMPORT_GAP_BYTES_MAX: usize = 64 << 20;
/// How many keys an import remembers in order to report repeated ones. Their hashes take 5 MiB.
pub(crate) const IMPORT_KEYS_REMEMBERED_MAX: usize = 400_000;
/// Largest window of an imported zstd file in bytes, which the decoder holds in memory. The `zstd` program has the same
/// default limit.
pub(crate) const IMPORT_ZSTD_WINDOW_BYTES_MAX: u64 = 128 << 20;
/// Most elements of a collection in one imported JSON record. Each takes far more memory than its three bytes of text.
pub(crate) const IMPORT_ELEMENTS_MAX: usize = 100_000;
/// How often an export begins to read a collection that is replaced, or changes its leader, before it has been read.
pub(crate) const EXPORT_ATTEMPTS_MAX: usize = 8;
/// How many reads of one collection may leave changed pages behind before an export gives it up. That is twice what a
/// leader's full journal of changes takes.
pub(crate) const EXPORT_CATCH_UP_READS_MAX: usize = 1024;
/// Most elements of a collection that an import or export moves at once. One command can still change this many
/// elements scattered over a large sorted set.
pub(crate) const SLICE_ELEMENTS_MAX: usize = 1000;
/// Most elements of a Redis stream that are moved at once. Each is a command with the key in it, and a node runs them
/// all without a break.
pub(crate) const SLICE_STREAM_ELEMENTS_MAX: usize = 100;
/// Most bytes of elements in one slice of a collection. A larger element gets a slice of its own.
pub(crate) const SLICE_BYTES: usize = 128 << 10;
/// Bytes that each additional command counts toward `SLICE_BYTES`, on top of its key. Each command walks the hash's
/// trees again.
pub(crate) const SLICE_COMMAND_BYTES: usize = 192;
/// The size of the blocks that hold an import's small keys and values, in bytes. One write that is retried keeps its
/// whole block in memory.
pub(crate) const IMPORT_BLOCK_BYTES: usize = 4 << 10;
/// Bytes of records that an import reads ahead.
pub(crate) const IMPORT_QUEUE_BYTES: usize = 512 << 10;
/// Writes that an import or a restore keeps in flight: at first, and at most. Each waits for a disk sync, so no more
/// than that many are stored per sync.
pub(crate) const WINDOW_WRITES: (usize, usize) = (2048, 8192);
/// The fewest writes that an import or a restore keeps in flight, when the cluster keeps refusing some for load.
pub(crate) const WINDOW_WRITES_MIN: usize = 32;
/// More writes are kept in flight if those are answered within the first of these times, in milliseconds, and fewer if
/// they take longer than the second. Nodes refuse a request that has waited for half a second.
pub(crate) const WINDOW_ROUND_MS: (u32, u32) = (40, 100);

/// How long an import waits for a running Redis to accept a connection, and for each step of a TLS handshake.
pub(crate) const SOURCE_DIAL_WITHIN: Duration = Duration::from_secs(5);
/// How long that source may be silent before its connection counts as broken. It is Redis' own `repl-timeout`, and a
/// master pings every ten seconds.
pub(crate) const SOURCE_SILENCE_MAX: Duration = Duration::from_secs(60);
/// The pause between two attempts to reach a source. Its backlog may hold only a few seconds of writes.
pub(crate) const SOURCE_RETRY_AFTER: Duration = Duration::from_millis(200);
/// How often an import acknowledges its applied offset to the source Redis. A WAIT command of the source's clients may
/// take up to this much longer.
pub(crate) const SOURCE_ACK_EVERY: Duration = Duration::from_millis(200);
/// How often a source is asked for its offset. The lag is overstated by up to this.
pub(crate) const SOURCE_SAMPLE_EVERY: Duration = Duration::from_millis(100);
/// The lag below which a copy is announced to be in step.
pub(crate) const SOURCE_IN_STEP_LAG: Duration = Duration::from_secs(1);
/// How long the source Redis must have had no write before an import assumes that the applications have stopped
/// writing. This adds to the applications' downtime when they switch to the cluster.
pub(crate) const SOURCE_QUIET: Duration = Duration::from_millis(500);
/// How often an import looks for a server that has replaced its source. Each look opens a connection to the source.
pub(crate) const SOURCE_INSPECT_EVERY: Duration = Duration::from_secs(1);
/// How long an import whose source is quiet waits for evidence that it has not been replaced, before it fails. That is
/// three pings of a master, and longer than sentinels take to demote one.
pub(crate) const SOURCE_DOUBT_MAX: Duration = Duration::from_secs(30);
/// The longest silence of a replica in seconds with which it counts as attached. It acknowledges every second.
pub(crate) const SOURCE_REPLICA_LAG_S_MAX: u64 = 1;
/// Most servers around a source that an import remembers, and most sentinels. Each such server may take a thread.
pub(crate) const SOURCE_PEERS_MAX: usize = 64;
/// Most servers from a source up to its master. Replicas of replicas are rare, and they may name each other in a ring.
pub(crate) const SOURCE_CHAIN_MAX: usize = 8;
/// Longest host that a source may name, in bytes. DNS allows no more.
pub(crate) const SOURCE_HOST_BYTES_MAX: usize = 255;
/// The time within which a sentinel greets its master. It does so every two seconds.
pub(crate) const SENTINEL_HELLO_WITHIN: Duration = Duration::from_secs(3);
/// The time within which sentinels demote an old master that they reach. They wait eight seconds, and then act on its
/// next INFO, for which they ask every ten.
pub(crate) const SENTINEL_DEMOTES_WITHIN: Duration = Duration::from_secs(20);
/// Longest line of a source's reply in bytes. Its errors are far shorter.
pub(crate) const SOURCE_LINE_BYTES_MAX: u64 = 64 << 10;
/// Most items in all arrays of one reply or command from a source.
pub(crate) const SOURCE_REPLY_ITEMS_MAX: u64 = 1 << 24;
/// Longest bulk string from a source in bytes, which is held in memory. It may be the DUMP of a whole collection.
pub(crate) const SOURCE_BULK_BYTES_MAX: i64 = 4 << 30;
/// The most attempts to download one snapshot from the source Redis, and also the most times that an import starts over
/// without having been in step. Each attempt makes the source fork, which is expensive.
pub(crate) const SNAPSHOT_ATTEMPTS_MAX: u32 = 5;
/// How long an import that has begun to read waits for a source that is busy, unreachable or in a failover. Sentinels
/// take three minutes by default before they repeat a failover.
pub(crate) const SOURCE_PATIENCE: Duration = Duration::from_secs(300);
/// How long it waits for a source that is busy from the start. No work is lost by giving up then.
pub(crate) const SOURCE_PATIENCE_AT_START: Duration = Duration::from_secs(30);
/// Bytes of requests that a Redis runs without serving others in between. It reads 16 KiB at a time.
pub(crate) const SOURCE_PIPELINE_BYTES: usize = 8 << 10;
/// The COUNT of a SCAN, and the most keys whose values are asked for at once.
pub(crate) const SCAN_KEYS_MAX: usize = 1000;
/// About how many bytes of values a scan asks for at once. They count against the source's `maxmemory`.
pub(crate) const SCAN_BYTES: usize = 256 << 10;
/// How often a scan asks for a key's PTTL, until it knows in which millisecond the source has answered.
pub(crate) const SCAN_EXPIRY_ATTEMPTS: u32 = 4;
/// Most keys that are fetched from a source in one transaction, during which it serves nobody else.
pub(crate) const FETCHED_KEYS_MAX: usize = 128;
/// An import of a running Redis sends fewer batches at once if each takes longer than this, which is a quarter of a
/// request's time.
pub(crate) const MOVE_BATCH_WAIT: Duration = Duration::from_millis(500);
/// The lower bound on the number of batches that an import of a running Redis allows in flight when it slows down.
pub(crate) const MOVE_IN_FLIGHT_MIN: usize = 32;
/// The most writes that the import of a running Redis keeps in flight. Each waits for a disk sync, so it stores at most
/// this many per sync.
pub(crate) const MOVE_IN_FLIGHT_MAX: usize = 2048;
/// The size in bits (16 MiB) of the hashed bitmap in which an import of a running Redis remembers the keys that have
/// had a TTL. With ten million such keys, hash collisions give one in fourteen of the other keys a needless check for
/// expiry.
pub(crate) const EXPIRING_KEYS_BITS: usize = 1 << 27;

/// The most files in a chain of one full backup and its incremental ones. Each is open and has a block in memory while
/// the chain is read.
pub(crate) const CHAIN_RUNS_MAX: usize = 256;
/// The most snapshots that one `backup create` takes before it gives up, if nodes keep losing them.
pub(crate) const CUTS_MAX: u32 = 5;
/// How many writes a restore keeps in flight when it repeats those that overloaded nodes have refused: the first time,
/// and the second.
pub(crate) const RESTORE_REPEATS_IN_FLIGHT: [usize; 2] = [256, 32];
/// How long a restore waits for all nodes to learn that the empty keyspace it replaces has been renamed. A connected
/// node learns that almost at once.
pub(crate) const RENAME_WAIT: Duration = Duration::from_secs(3);
/// How long a restore waits for the cluster's clocks to pass the time of its backup, in milliseconds.
pub(crate) const CLOCK_WAIT_MS: u64 = 2000;

/// How long a mirror waits for a table or a page of keys from its target, in milliseconds. The link may be narrow.
pub(crate) const MIRROR_PAGE_MS: u32 = 30_000;
/// The least time between two warnings of a mirror about one thing, in milliseconds.
pub(crate) const MIRROR_WARN_MS: u64 = 10_000;
/// How often a mirror reads its clock while it waits for a batch, in milliseconds. Its lag is overstated by up to that.
pub(crate) const MIRROR_CLOCK_MS: u64 = 100;
/// How long `mirror promote` lets a mirror catch up by default, in milliseconds.
pub(crate) const PROMOTE_WAIT_MS: u64 = 60_000;
/// The `nice` value at which a backup into a directory is read and written.
pub(crate) const BACKUP_NICE: i32 = 19;

/// How long `certs invite` waits for a manager to listen, which a script may have started in the line before.
pub(crate) const MANAGER_STARTS_WITHIN: Duration = Duration::from_secs(3);
/// How long `certs invite` waits for managers to find each other. The DNS of Kubernetes remembers for 30 seconds that a
/// name was missing.
pub(crate) const MANAGERS_MEET_WITHIN: Duration = Duration::from_secs(60);
/// How long a message waits for the names of the nodes that it mentions, in milliseconds. It may be about an outage,
/// and numbers will do.
pub(crate) const NAMES_WITHIN_MS: u32 = 500;
/// How long each request of the search for a missed key in other keyspaces may take. The miss is reported after it.
pub(crate) const ELSEWHERE_WITHIN_MS: u32 = 500;
/// Most keyspaces in which a missed key is looked for: `default`, all Redis databases, and a few more.
pub(crate) const ELSEWHERE_KEYSPACES_MAX: usize = 24;
