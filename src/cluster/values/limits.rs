//! The limits of registers, Redis commands and scripts, each with its reason.

use gtstore_protocol::limits::{
    BESIDE_VALUE_BYTES, KEY_BYTES_MAX, LARGE_VALUE_BYTES_HIGH, PEER_BODY_BYTES_MAX, VALUE_BYTES_MAX,
};

/// The interval at which a leader stores the remaining time of a lock's lease, in milliseconds, provided that the key
/// is accessed. After a failover, the next leader counts on from the stored time.
pub(crate) const LEASE_COUNTED_MS: u64 = 1000;

/// Most clients for which a strong key keeps the result of their latest command, to answer retries. These results are
/// written with each change of the key: 42 KiB at most.
pub const RECEIPTS_MAX: usize = 1024;
/// How far the stamp of a write to a strong key may be ahead of the cluster's time.
pub const STRONG_STAMP_AHEAD_MS: u64 = 2000;

/// Most aborted attempts that a transaction's record lists. One more ends the transaction.
pub(crate) const ABORTED_RUNS_MAX: usize = 128;

/// Bytes of new values after which the commands of one MULTI may write no more, unless a single value may be longer.
/// More could not be committed, and each further COPY, however short the command, would take more memory.
pub(crate) const REDIS_CHANGED_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX;
/// Most work of one Redis command or MULTI in a short step, in steps of about a nanosecond. If a node is busy for much
/// longer without notice, its peers take it for dead.
pub(crate) const REDIS_STEPS_MAX: usize = 250_000_000;
/// The work that a long step may do for each byte of its size, in steps of about a nanosecond. Moving a byte from a
/// sorted set to a list through a script takes about that much.
pub(crate) const LONG_STEPS_PER_BYTE: usize = 8;
/// A long step (a very large command, MULTI or script) may use as many keys as its size limit divided by this number of
/// bytes. That is about the memory that one key takes at the leader while the step runs.
pub(crate) const LONG_STEP_BYTES_PER_KEY: usize = 1024;
/// The size of a collection's pages in bytes, and of the largest collection that stays in its key's value.
pub const PAGE_BYTES: usize = 1024;
/// Most bytes of collection pages that a short step reads, which takes some 30 ms. That is twice what its reply can
/// hold.
pub(crate) const PAGES_READ_BYTES_MAX: usize = 16 << 20;
/// Most bytes of collection pages that a short step writes, beside one large element.
pub(crate) const PAGES_WRITTEN_BYTES_MAX: usize = 6 << 20;
/// A string's pages are this many times as large as a collection's. They are never searched, and a get reads them all.
pub(crate) const STRING_PAGE_FACTOR: usize = 4;
/// The smallest page of a string in bytes, which bounds the number of pages that a forged head can have.
pub(crate) const STRING_PAGE_BYTES_MIN: usize = 64;
/// A string of up to this many pages stays flat, since a page and a head would save little.
pub(crate) const FLAT_STRING_PAGES_MAX: usize = 4;
/// A string moves into a page when its TTL is renewed, if it has more bytes than a collection's page divided by this
/// number. A head with its padding would be no smaller than a shorter string.
pub(crate) const RENEWED_STRING_PART: usize = 4;
/// The largest page of such a string in bytes. One page then fits the reply to a fetch.
pub(crate) const RENEWED_PAGE_BYTES_MAX: usize = 512 << 10;
/// A dense HyperLogLog's pages have the size of a collection's divided by this number. A PFADD writes one of them, and
/// each takes an entry of the index.
pub(crate) const SKETCH_PAGE_PART: usize = 2;
/// A PFADD of more elements than this reads all pages of its sketch, and not one for each element.
pub(crate) const SKETCH_PROBES_MAX: usize = 16;
/// Most bytes of changed pages that a short step has after a leader has turned a flat string into pages. That is room
/// for a string of 16 MiB under a key of usual length. A higher limit on values raises it in proportion.
pub(crate) const CONVERTED_BYTES_MAX: usize = LARGE_VALUE_BYTES_HIGH + (1 << 20);
/// A string that one step has written more often than this is flat for the rest of the step. Each change of a page
/// copies it and keeps the old one for an undo, while a flat string is changed in place.
pub(crate) const PAGED_STRING_WRITES_MAX: u32 = 2048;
/// A pop that must wait for the disk also asks for this many pages behind its elements, since more pops will follow.
pub(crate) const POPPED_PAGES_AHEAD: usize = 32;
/// A removal from a large collection rebuilds it from the remaining entries if it removes more bytes than the first
/// number, and leaves at most the second.
pub(crate) const REBUILT_BYTES: (usize, usize) = (64 << 10, 1 << 20);
/// The latest expiry of a field of a hash in milliseconds since 1970, as in Redis. It is stored in six bytes.
pub const FIELD_EXPIRY_MS_MAX: u64 = (1 << 46) - 1;
/// Expired fields that a write to a hash removes beyond the number that it changes, so their backlog shrinks.
pub(crate) const PURGED_FIELDS_MIN: usize = 4;
/// Removing expired hash fields stops once a command or MULTI has written this many bytes of pages, which leaves room
/// for further commands.
pub(crate) const PURGING_BYTES_MAX: usize = PAGES_WRITTEN_BYTES_MAX / 3;
/// Expired fields that are removed between two checks of [`PURGING_BYTES_MAX`].
pub(crate) const PURGED_AT_ONCE: usize = 64;
/// The least that an expired field counts toward a portion of waste, in bytes. Its removal writes a page of its own,
/// and a share of the pages above that.
pub(crate) const SHED_FIELD_BYTES_MIN: usize = 2 * PAGE_BYTES;
/// Most bytes of collection pages that a mirror reads in one request. The key's leader gathers them without yielding to
/// other requests.
pub(crate) const MIRROR_READ_BYTES_MAX: usize = 512 << 10;
/// The changed pages of a collection are tracked for a mirror only if it has at least this many pages. A smaller one is
/// copied whole each time, since a change would touch nearly all of its pages anyway.
pub(crate) const MIRROR_FOLLOWED_PAGES_MIN: usize = 8;
/// The tombstones of collection pages become due for removal together, at this interval in milliseconds, because each
/// removal pass scans their whole shard.
pub(crate) const PAGES_REAPED_EVERY_MS: u64 = 5000;
/// A stream is trimmed in steps of at most this many entries and about this many bytes, as in Redis.
pub(crate) const STREAM_TRIM_STEP: (usize, usize) = (100, 4096);
/// Most entries that a trim with `~` removes unless it has a LIMIT, as in Redis.
pub(crate) const STREAM_TRIM_LIMIT: usize = 10_000;
/// Most bytes of trimmed stream entries, and of a destroyed consumer group's records, that one write deletes. This
/// leaves room in the Paxos proposal for the write itself.
pub(crate) const STREAM_RECLAIMED_BYTES: usize = 2 << 20;
/// Bytes of entries and new records at which XREAD and XREADGROUP end their reply, so that any backlog can be read.
pub(crate) const STREAM_READ_BYTES: usize = 3 << 20;
/// Longest name of a group or a consumer in bytes. Each pending entry stores its consumer's name twice.
pub const STREAM_NAME_BYTES_MAX: usize = 1024;
/// Largest listpack or ziplist of a snapshot or a payload in bytes. Each is held in memory whole. Redis normally keeps
/// them to a few KiB.
pub(crate) const RDB_PACKED_BYTES_MAX: usize = 4 * LARGE_VALUE_BYTES_HIGH;
/// Most bytes of memory for the templates of a snapshot's hashes, which are held until its end.
pub(crate) const RDB_TEMPLATES_BYTES_MAX: usize = 256 << 20;
/// Most bytes of memory for the decoded value of a RESTORE. A compressed payload may grow a hundredfold.
pub(crate) const RESTORED_BYTES_MAX: usize = gtstore_protocol::limits::REDIS_REPLY_BYTES_MAX;
/// The highest COUNT that has an effect in HSCAN, SSCAN and ZSCAN.
pub(crate) const SCANNED_ENTRIES_MAX: usize = 10_000;
/// Longest pattern of KEYS, MATCH and the like, in bytes. A match may take this many steps for each byte of a name.
pub(crate) const REDIS_PATTERN_BYTES_MAX: usize = KEY_BYTES_MAX;
/// Most members that SRANDMEMBER and the like draw with repetition. A short request would otherwise fill the memory.
pub(crate) const REDIS_PICKS_MAX: usize = 100_000;
/// Longest script in bytes. It must fit a batch.
pub(crate) const REDIS_SCRIPT_BYTES_MAX: usize = gtstore_lua::limits::SCRIPT_BYTES_MAX;
/// Bytes of scripts that a node keeps in memory, as texts and again compiled. One that was dropped is fetched again.
pub(crate) const REDIS_SCRIPTS_BYTES: usize = 16 << 20;
/// Most work of a script in a long step, in steps of about a nanosecond. A simple instruction is charged several times
/// its cost, so this allows what Redis runs in a second.
pub(crate) const REDIS_LONG_SCRIPT_STEPS_MAX: usize = 4_000_000_000;
/// Most work of a script with the commands that it calls in a short step, in steps of about a nanosecond. The node
/// serves nobody else meanwhile.
pub(crate) const REDIS_SCRIPT_STEPS_MAX: usize = 100_000_000;
/// Most memory that a script takes, in bytes.
pub(crate) const REDIS_SCRIPT_MEMORY_BYTES_MAX: usize = 64 << 20;
/// Most bytes of one command that a script calls. Each argument is copied, so a script could otherwise exhaust the
/// memory by passing one long string many times. A higher limit on values raises it.
pub(crate) const REDIS_SCRIPT_CALL_BYTES_MAX: usize = 16 << 20;
/// Most bytes of the messages that a script publishes. They travel with its reply.
pub(crate) const REDIS_SCRIPT_PUBLISHED_BYTES_MAX: usize = 4 << 20;
/// Most levels of arrays in a reply. Each takes a frame of the stack.
pub(crate) const REDIS_REPLY_DEPTH_MAX: u8 = 64;

/// Most bytes of the encoded replies to one batch or single-key action, unless one value may be longer. They must fit a
/// message.
pub const REDIS_BATCH_REPLY_BYTES_MAX: usize = 8 << 20;
const _: () = assert!(REDIS_BATCH_REPLY_BYTES_MAX + VALUE_BYTES_MAX < PEER_BODY_BYTES_MAX);
/// Most commands of a batch that are timed one by one, including those inside a MULTI.
pub(crate) const TIMED_COMMANDS_MAX: usize = 1 << 15;
/// MONITOR is given about this many bytes of the commands that a batch's scripts call. The others are only counted.
pub(crate) const SHOWN_SCRIPT_BYTES_MAX: usize = 256 << 10;
/// A command that runs for this many microseconds is remembered for its turn, in case that turn ends as a stall.
pub(crate) const LONG_COMMAND_US: u64 = 20_000;
/// Longest encoded reply that a batch keeps for a retry, in bytes. It has room for a string of the default maximum.
pub const REDIS_KEPT_REPLY_BYTES_MAX: usize = REDIS_BATCH_REPLY_BYTES_MAX + BESIDE_VALUE_BYTES;
/// Most bytes of replies that a key's register keeps for retries. They are written again with each change of the key,
/// so further replies get registers of their own.
pub const REDIS_RECEIPT_BYTES_MAX: usize = 16 << 10;
/// If fewer bytes than this are left for the replies that a batch keeps for a retry, a connection's next write is left
/// to the next batch, unless the replies may outgrow the receipt. Replies to reads never take these bytes.
pub(crate) const REDIS_RECEIPT_BYTES: usize = REDIS_RECEIPT_BYTES_MAX / 4;
/// Most pipelines (runs of one connection's commands) in one batch. Each takes a row in the result that is kept for a
/// retry.
pub(crate) const REDIS_BATCH_RUNS_MAX: usize = 1024;
/// Most keys that a batch of several commands names. Its leader reads them all in one turn.
pub(crate) const REDIS_BATCH_KEYS: usize = 4096;
/// The commands of one connection that are sent although a leader has just run fewer, and the most reads that go to
/// several groups at once. Sending this many in vain costs little.
pub(crate) const REDIS_SHORT_RUN_COMMANDS: usize = 256;
/// Bytes of replies, or of changed keys, at which a batch stops. The remaining commands are left to the next batch.
pub const REDIS_RUNS_BYTES: usize = 2 << 20;
/// Most bytes of the keys that one batch of pipelined commands changes. They must fit into one Paxos proposal. A
/// higher limit on values raises it.
pub(crate) const REDIS_RUNS_CHANGED_BYTES_MAX: usize = LARGE_VALUE_BYTES_HIGH + (4 << 20);
/// A SET of a value this long goes as a put of its own, so that it is not copied with a batch.
pub(crate) const REDIS_LARGE_SET_BYTES: usize = 16 << 10;
/// How far the cluster's time may step back, in milliseconds, without WATCH missing a key that was created and deleted
/// again.
pub(crate) const REDIS_WATCH_SLACK_MS: u64 = 2000;
/// The encoded replies of a step count toward its memory once they have this many bytes. Decoded, fewer take at most
/// about a MiB.
pub const UNCOUNTED_REPLY_BYTES: usize = 64 << 10;
/// The entries that a command reads at once if it needs none of them for long, as DUMP does.
pub(crate) const ENTRIES_AT_ONCE: usize = 16_384;
/// XREAD and XREADGROUP end their reply at the step's free memory divided by this number, if that is less than
/// [`STREAM_READ_BYTES`]. One stored byte may be an empty word, which takes that much memory in a reply.
pub(crate) const STREAM_READ_MEMORY_PART: usize = 48;
/// The longest element that a push may give back as the token of a mutex, in bytes. Pushes of longer ones, such as most
/// jobs, read no loans.
pub(crate) const TOKEN_BYTES_MAX: usize = 64;
/// The most loans that such a push reads. A mutex has one.
pub(crate) const TOKEN_LOANS_MAX: usize = 8;
/// Most keys that a batch names if it asks for a long step. A request has no more words.
pub(crate) const LONG_BATCH_KEYS_MAX: usize = 1 << 18;
