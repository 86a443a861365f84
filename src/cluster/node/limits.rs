//! The limits and intervals of a storage node, each with its reason.

use crate::replica::Threshold;
use gtstore_protocol::limits::erasure::REST_MS;
use gtstore_protocol::limits::members::{GROUP_SILENT_MS, MESH_MEMBERS_MAX, REPORT_MS};
use gtstore_protocol::limits::{
    ACTORS_MAX, CLIENT_REQUESTS_PER_TURN, LARGE_VALUE_BYTES_HIGH, LARGE_VALUE_BYTES_MAX, LINK_BYTES_MAX,
    PENDING_ROWS_MAX, REAPED_AT_ONCE, REPLICAS_MAX, STRONG_FRAME_BYTES_MAX,
};
use gtstore_protocol::memory::Pressure;
use gtstore_values::limits::{RECEIPTS_MAX, REDIS_KEPT_REPLY_BYTES_MAX, REDIS_RUNS_BYTES};

/// Most actors in a key's context after a put. An actor is one incarnation of a node; trimming keeps their number low.
pub(crate) const HISTORY_ACTORS_MAX: usize = 512;
/// Most actors in a key's context after a delete. Above [`HISTORY_ACTORS_MAX`], because a delete ends the key's
/// history.
pub(crate) const HISTORY_ACTORS_DELETED_MAX: usize = HISTORY_ACTORS_MAX * 9 / 8;
const _: () = assert!(HISTORY_ACTORS_DELETED_MAX * REPLICAS_MAX < ACTORS_MAX);
/// Highest sequence number that a client's context may claim for an actor. No incarnation makes that many writes.
/// The range above is reserved for writes that must exceed a false claim.
pub(crate) const CLAIMED_SEQ_MAX: u64 = u64::MAX / 4;
/// Highest wall time in a client's context (the year 6429), so that a higher stamp can always be made.
pub(crate) const CLAIMED_STAMP_MS_MAX: u64 = 1 << 47;

/// How often a node saves its peers' reported log positions, in milliseconds.
pub(crate) const LIVES_KEPT_EVERY_MS: u64 = 60_000;
/// How long a node that has just started waits for the manager's table before it answers from its own copy alone, in
/// milliseconds. In its stored table, a name may still mean a keyspace that has been deleted or renamed.
pub(crate) const TABLE_CHECK_MS: u64 = 500;

/// Most pending rows that owe no reply, in addition to [`PENDING_ROWS_MAX`]. An answered put waits up to
/// [`SETTLE_MS`] for stragglers. With one stalled owner every put does, and this cap then allows 130,000 a second.
/// All rows are scanned when a link is lost.
pub(crate) const UNOWED_ROWS_MAX: usize = 4 * PENDING_ROWS_MAX;
/// Most bytes of keys and values held by requests that were forwarded or wait for a disk read. Writes coordinated
/// here are already in the engine and do not count.
pub(crate) const PENDING_BYTES_MAX: usize = 256 << 20;
/// The part of the memory budget that is set aside before the percentages of `MEMORY_STAGES` apply. 8 MiB are for the
/// program's code and the kernel's buffers, which a cgroup counts but the process's anonymous memory does not. The rest
/// is for buffers: each cap on buffers has a minimum, so on a small node the caps add up to more than the stages leave
/// free.
pub(crate) const MEMORY_RESERVE_BYTES: u64 = 24 << 20;
/// The part of [`MEMORY_RESERVE_BYTES`] that is for the program's code and the kernel's buffers.
pub(crate) const MEMORY_PROGRAM_BYTES: u64 = 8 << 20;
/// The memory that one Redis command, MULTI or script may take even on a full node, so that reads and pops go on. It is
/// the rest of [`MEMORY_RESERVE_BYTES`].
pub(crate) const STEP_MEMORY_BYTES_MIN: u64 = MEMORY_RESERVE_BYTES - MEMORY_PROGRAM_BYTES;
/// The stages of memory pressure, in ascending order, with thresholds in percent of the budget. Puts are refused from
/// `Short` on. The remaining quarter is for deletes, copies from peers, bursts between two measurements, and the page
/// cache.
pub(crate) const MEMORY_STAGES: [Threshold; 4] = [
    Threshold { pressure: Pressure::Tight, used: 60, resident: 80 },
    Threshold { pressure: Pressure::Short, used: 75, resident: 85 },
    Threshold { pressure: Pressure::Scarce, used: 80, resident: 90 },
    Threshold { pressure: Pressure::Last, used: 85, resident: 95 },
];
/// Memory beyond 4 GiB is divided by this number when the headroom above a stage of memory pressure is computed. The
/// caps on buffers stop growing at 4 GiB, and a quarter of a large machine is too much to leave unused.
pub(crate) const MEMORY_MARGIN_PART: u64 = 4;
/// Cap on the estimate of memory that is in use but that nothing counts, in percent of the budget. Unexplained memory
/// beyond this was mostly freed after a burst, and is kept by the allocator.
pub(crate) const MEMORY_UNCOUNTED_PERCENT_MAX: u64 = 15;
/// Resident memory can raise the pressure only once keys and buffers take this percentage of the budget, except at the
/// last stage. The node has logged a warning by then.
pub(crate) const MEMORY_FILLED_PERCENT: u64 = 65;
/// For this many measurements, a node with few keys refuses puts if its resident memory is at the last stage of
/// pressure. It then tries puts again. The measurements take from a second to a minute, in which most bursts end.
pub(crate) const PLATEAU_READINGS: u32 = 250;
/// Puts are refused again if resident memory grows by this percentage of the budget after the pause of
/// `PLATEAU_READINGS`. It is a small part of the memory that is left.
pub(crate) const PLATEAU_GROWTH_PERCENT_MAX: u64 = 1;
/// A stage of memory pressure ends this far below its threshold, so that it does not flip with every key.
pub(crate) const MEMORY_HYSTERESIS_PERCENT: u64 = 5;
/// Between two measurements of the node's memory, the replies that a leader builds may take the memory budget divided
/// by this number.
pub(crate) const REPLIES_BUDGET_PART: u64 = 32;
/// Cap on the pool of memory for values that waiting requests hold, in bytes. Once it is reached, further requests get
/// no share. Strong requests and reads of eventual keys each have their own pool.
pub(crate) const POOL_BYTES_MAX: usize = 256 << 20;
/// A value that a Paxos proposal writes counts this many times against `POOL_BYTES_MAX`. It is also copied into the
/// proposal, the cache and the log's buffer, and logged twice if the proposal is atomic over several keys. A reply that
/// is kept for a retry is copied in the same way.
pub(crate) const PROPOSED_COPIES: usize = 8;
/// A request may hold this many bytes of values without a share of a pool, so that it never waits behind large ones.
pub(crate) const POOL_BYTES_FREE: usize = BATCHED_VALUE_BYTES_MAX;
/// The cache grows only until the node's memory, cache included, reaches this percentage of the budget. So the cache is
/// empty well before puts are refused.
pub(crate) const CACHE_PERCENT_MAX: u64 = 65;
/// The cache stops growing once the process's resident memory reaches this percentage of the memory budget.
pub(crate) const CACHE_RESIDENT_PERCENT_MAX: u64 = 70;
/// The cache may grow to this percentage of the budget even if resident memory is high, because the process may never
/// shrink again.
pub(crate) const CACHE_PERCENT_MIN: u64 = 6;
/// Bytes of unread replies that clients which keep reading may have before they are closed, except on a small node that
/// is full. It allows one large reply beside a few others. That may be a popped element, which a closed connection
/// would lose.
pub(crate) const READERS_BYTES_MIN: u64 = 10 << 20;
/// Most write ids that a node remembers, as coordinator or replica. They let it deduplicate a repeated request,
/// and recognise a late first attempt whose retry already ran elsewhere. At 100,000 writes a second this covers
/// 2.6 seconds, more than the default timeout. The table grows on demand, to about 25 MiB.
pub(crate) const REPLY_TABLE_MAX: usize = 1 << 18;
/// A node forgets a write id after between one and two times this many milliseconds, so that the table's size follows
/// the rate of writes. A client may send a write again for as long as the longest timeout, and the last attempt may
/// take that long too.
pub(crate) const REPLY_TABLE_MS: u64 = 3 * gtstore_protocol::limits::REQUEST_TTL_MS_MAX as u64;

/// A batch is sent once it has this many bytes. The receiver starts on it only when all of it has arrived.
pub(crate) const BATCH_BYTES_MAX: usize = 48 << 10;
/// A get of larger values is not batched. A batch copies values, while a single read shares them with the cache.
pub(crate) const BATCHED_VALUE_BYTES_MAX: usize = 16 << 10;
/// Requests read per turn while most are refused for having waited too long. A refusal takes a few microseconds,
/// and the backlog only drains if refusals outpace arrivals.
pub(crate) const STALE_REQUESTS_PER_TURN: usize = 4 * CLIENT_REQUESTS_PER_TURN;
/// Bytes of unacknowledged values at which a node stops reading client requests. This allows several of the
/// largest values per peer, and is far below a link's capacity.
pub(crate) const OWED_BYTES_MAX: usize = 16 << 20;

/// Most keys of a sector that are scanned to list the keys of one hash slot: a few milliseconds of the event loop.
pub(crate) const SLOT_LOOKED_MAX: u64 = 1 << 15;

/// Longest wait of a client's request in its socket before it is refused, in milliseconds; half the request's
/// timeout if that is less. It is below `CLIENT_HOP_MS`, after which clients leave a silent server. It still
/// covers thousands of requests of tens of microseconds each, because a refused request is soon retried.
pub(crate) const ADMISSION_WAIT_MS: u64 = 500;
/// How long a node keeps reporting that it has shed load, in milliseconds.
pub(crate) const ADMISSION_TOLD_MS: u64 = 5000;
/// How long shedding must last before it is reported, in milliseconds. A pause of this length restarts the count.
pub(crate) const ADMISSION_BURST_MS: u64 = 1000;

/// Minimum and maximum delay before a read is hedged to another replica, in microseconds. Between them the delay
/// follows the latency of the fastest peers.
pub const HEDGE_DELAY_US: (u64, u64) = (2000, 30_000);
/// The hedge budget: reads needed to earn one hedge.
pub(crate) const READS_PER_HEDGE: u32 = 10;
/// Most hedges that can be saved up, so that reads in flight to a node that stalls can quickly go elsewhere.
pub(crate) const HEDGES_KEPT_MAX: u32 = 100;
/// Interval between steps of the scan for keys to reap while it finds few, in milliseconds.
pub(crate) const REAP_LOOK_MS: u64 = 200;
/// Interval between steps of the scan for keys to reap while an erasure waits for it, in milliseconds.
pub(crate) const REAP_ERASING_MS: u64 = 10;
/// Interval between steps of the scan for keys to reap while it finds many, and between the removals of two batches, in
/// milliseconds.
pub(crate) const REAP_BUSY_MS: u64 = 1;
/// Keys examined in one step of the scan for keys to reap: a few times the writes of one turn, in under a millisecond.
pub(crate) const REAP_LOOK_KEYS: usize = 2000;
const _: () = assert!(REAP_LOOK_KEYS <= REAPED_AT_ONCE);
/// For each key to reap that the scan finds, it may examine this many more keys at full speed. With a value of N, the
/// scan speeds up until 1 in N examined keys can be reaped. About 1 in 2N of all stored keys then awaits reaping,
/// because the keys just ahead of the scan have gone unexamined for twice the average time.
pub(crate) const REAP_LOOKS_PER_FIND: usize = 16;
/// Most key lookups that the reaping scan can save up, to cross shards in which nothing is due.
pub(crate) const REAP_LOOKS_SAVED_MAX: usize = 64 * REAP_LOOK_KEYS;
/// Pause after a full scan that found no keys to reap, in milliseconds.
pub(crate) const REAP_REST_MS: u64 = 5000;
/// Bytes of keys and contexts at which a batch of keys to reap is full.
pub(crate) const REAP_BATCH_BYTES_MAX: usize = 256 << 10;
/// Most batches of keys to reap that await the owners' agreement. Enough that round trips do not limit the rate.
pub(crate) const REAP_AGREEING_MAX: usize = 16;
/// Most batches of keys to reap that a node holds at once. A batch is held until a round of reaping has raised the
/// fence, after which its keys can be removed. The cap is needed because every step of the scan looks at all batches.
pub(crate) const REAP_BATCHES_MAX: usize = 1024;
/// Most bytes of keys that wait for a round of reaping: a quarter of a million short keys for each node and round.
pub(crate) const REAP_HELD_BYTES_MAX: usize = 32 << 20;
/// Least pause between two rounds that raise the fence for reaping tombstones, in milliseconds. A round costs every
/// member four synced files.
pub(crate) const REAP_ROUND_PAUSE_MS_MIN: u64 = 250;
/// Longest pause between two fence rounds, in milliseconds. Between the two bounds it follows `--reap-after`.
pub(crate) const REAP_ROUND_PAUSE_MS_MAX: u64 = 2000;
/// How long a round's leader may be silent before another node begins a round, in milliseconds.
pub(crate) const REAP_ROUND_AWAITED_MS: u64 = 4 * REAP_RETRY_MS;
/// Delay after a failed fence round, and the resend interval within a round, in milliseconds.
pub(crate) const REAP_RETRY_MS: u64 = 500;
/// Delay before a round of reaping asks a member again that still had requests from before the new fence, in
/// milliseconds.
pub(crate) const REAP_AGAIN_MS: u64 = 25;
/// Timeout for the owners' agreement on a batch to reap, and for one step of a fence round, in milliseconds.
pub(crate) const REAP_STEP_MS_MAX: u64 = 10_000;
/// Largest accepted jump of the fence, the counter of reaping rounds: two years of rounds at the highest rate.
pub(crate) const FENCE_STEP_MAX: u32 = 1 << 28;
/// A key's causal context (its version vector) is trimmed once it has at least this many more entries than the key has
/// siblings.
pub(crate) const CONTEXT_GROWN: usize = 8;

/// How long an answered request goes on collecting late replies, in milliseconds. Bounds the pending requests that one
/// stalled owner can tie up: see [`UNOWED_ROWS_MAX`].
pub(crate) const SETTLE_MS: u64 = 500;
/// How often the coordinator of an eventual write checks, in milliseconds, whether the later write that has replaced it
/// now outranks a concurrent write. It waits for that before it answers. This is about the duration of one write.
pub(crate) const OVERTAKEN_LOOK_MS: u64 = 5;
/// Least time that a forwarder waits for the coordinator of an eventual key before it tries the next, in milliseconds.
pub(crate) const FORWARD_HOP_MS: u64 = 400;
/// How long beyond a round trip an awaited peer may be silent before it is probed, and new eventual requests go to
/// other owners, in milliseconds. So short a silence does not justify retrying a write elsewhere.
pub(crate) const FORWARD_LOOK_MS: u64 = 50;
/// Most time that a forwarder holds back from the coordinator's deadline, in milliseconds, so that the final reply
/// can arrive. Below `CLIENT_GRACE_MS`, which covers the whole return path.
pub(crate) const FORWARD_GRACE_MS: u32 = 50;
/// How long after a peer's last answer it is probed, in milliseconds.
pub(crate) const PROBE_MS: u64 = 500;
/// Minimum interval between liveness checks, in milliseconds.
pub(crate) const WATCH_MS: u64 = 100;
/// How long a peer may be silent before other peers are asked about it, in milliseconds. Allows half a second for
/// a probe's round trip.
pub(crate) const PEER_SILENT_MS: u64 = 1000;
/// Timeout for asking other peers about a silent one, in milliseconds. They are asked twice, so a peer that stops
/// answering is marked down or cut off after at most `PEER_SILENT_MS + 2 * PEER_ASK_MS + WATCH_MS`.
pub(crate) const PEER_ASK_MS: u64 = 500;
/// How often other peers are asked again about one that stays silent, in milliseconds.
pub(crate) const PEER_ASK_AGAIN_MS: u64 = 2000;
/// How many peers are asked about a silent one (SWIM's k).
pub(crate) const PEERS_ASKED: usize = 3;
/// How long beyond a round trip a node may be out of touch before clients may have given it up and gone on at another,
/// in milliseconds. An idle peer is heard only every `PROBE_MS`, so a shorter silence is no sign of an outage.
pub const LAPSE_MS: u64 = PEER_SILENT_MS;
/// After a stall of this many milliseconds a node assumes that other owners have led its strong shards meanwhile. Its
/// peers have found it down by then.
pub(crate) const ABSENT_STALL_MS: u64 = 2 * PEER_SILENT_MS;
/// How often a node gossips with a random peer, in milliseconds.
pub(crate) const GOSSIP_MS: u64 = 1000;
/// In a large cluster, how many of a node's neighbours are the next members by id. Every member is watched by at least
/// this many.
pub(crate) const NEIGHBOURS_NEXT: usize = 2;
/// In a large cluster, how many of a node's neighbours are picked by hash. With four, a rumour reaches a thousand
/// members in under eight hops.
pub(crate) const NEIGHBOURS_PICKED: usize = 4;
/// Most hops of a rumour. The cap ends a rumour that is delayed for longer than nodes remember having passed it on.
pub(crate) const RUMOUR_HOPS_MAX: u8 = 16;
/// How long a peer without a permanent link is probed after another node has reported it down or asked about it, in
/// milliseconds. It outlasts the failure detector's verdict, and the time between two such questions.
pub(crate) const RUMOUR_WATCH_MS: u64 = 2 * PEER_ASK_AGAIN_MS;
/// How long an on-demand link to a peer stays open after a request, in milliseconds. It exceeds the longest request
/// timeout, so the link is not closed while a reply is still awaited.
pub(crate) const LINK_IDLE_MS: u64 = gtstore_protocol::limits::REQUEST_TTL_MS_MAX as u64 + 5000;
/// Most messages that wait for a link to open. They wait for two seconds at most.
pub(crate) const HELD_MESSAGES_MAX: usize = 16_384;
/// Round trips until a new link can be used: TCP, TLS, Hello and the introduction.
pub(crate) const DIAL_ROUND_TRIPS: u64 = 4;
/// Distant peers that are probed every [`WATCH_MS`] during a survey, in which a node checks on all of them.
pub(crate) const VISITS_AT_ONCE: usize = 8;
/// Least time between two routine probes of one distant peer, in milliseconds. A node sends at most one a second.
pub(crate) const VISIT_AGAIN_MS: u64 = 60_000;
/// Most answers to PFCOUNT that a leader remembers. Each takes 24 bytes.
pub(crate) const SKETCH_COUNTS_MAX: usize = 4096;
/// The streams whose quiet changes a leader remembers for WATCH, with about 48 bytes for each.
pub(crate) const QUIET_STREAMS_MAX: usize = 16_384;
/// Most keys that a leader walks for one count of keys, which takes about two milliseconds. The other sectors are asked
/// for again, and a sector that has more keys and needs a walk is listed instead.
pub(crate) const COUNT_LOOKS_MAX: usize = 32_768;
/// Most keys of a database that a node samples for INFO in the shards that it does not lead.
pub(crate) const FOLLOWED_LOOKS_MAX: usize = 256;
/// The sectors that a leader checks at once for a page of keys. A page of a SCAN seldom needs more.
pub(crate) const LISTED_SECTORS_AT_ONCE: usize = 32;
/// The steps of matching a pattern at which a page of a key listing ends, which take a few milliseconds.
pub(crate) const SCAN_MATCH_STEPS_MAX: usize = 1_000_000;
/// A strong shard with at least this many keys is searched for dead ones only in the parts that are due. The times of
/// its parts take 512 bytes.
pub(crate) const PARTED_SHARD_KEYS_MIN: u64 = 128;
/// Least time between two searches of all parts of such a shard that is due, in milliseconds. They find
/// the keys that have become due earlier because a setting has changed.
pub(crate) const WHOLE_WALK_MS: u64 = 60_000;
/// One page of a key listing covers no further sector once it needs replies from this many nodes.
pub(crate) const SCAN_NODES_MAX: usize = MESH_MEMBERS_MAX;
/// In a sector without a checkpoint, a listing may have to read a key to tell whether it exists, and each such read is
/// a replicated write. A page that needs more such reads than this waits for the checkpoints instead.
pub(crate) const SCAN_REWRITES_MAX: usize = 32;
/// How long a page of a key listing waits for checkpoints before it is gathered again, in milliseconds.
pub(crate) const SCAN_PAUSE_MS: u64 = 100;
/// Most times that one page of a key listing waits `SCAN_PAUSE_MS` for checkpoints. Together these waits last longer
/// than [`COMPARE_RETRY_MS`], within which the repair of unequal copies begins.
pub(crate) const SCAN_PAUSES_MAX: u8 = 15;
/// Bytes charged per hint in addition to its key and values.
pub(crate) const HINT_OVERHEAD_BYTES: u64 = 64;
/// Keys looked at in one turn for hints to deliver.
pub(crate) const HINTS_WALKED_PER_TURN: usize = 1000;
/// Delay between passes over undelivered hints, in milliseconds.
pub(crate) const HINT_RETRY_MS: u64 = 1000;
/// How long a fallback that had no room for a hint is assumed to be full, in milliseconds. Meanwhile writes that
/// need it are refused. The interval is long because the write that probes it again may end as "outcome unknown",
/// and because hints rarely shrink while their target is down.
pub(crate) const KEEPER_FULL_MS: u64 = 10_000;
/// Least time between two steps of an anti-entropy comparison, in milliseconds.
pub(crate) const COMPARE_STEP_MS: u64 = 2;
/// Most shards whose Merkle roots are summed for one peer at once: a few milliseconds of the event loop.
pub(crate) const SUMMED_SHARDS_MAX: usize = 1 << 18;
/// Delay after a failed anti-entropy step, in milliseconds.
pub(crate) const COMPARE_RETRY_MS: u64 = 1000;
/// Unanswered requests in flight above which anti-entropy yields to clients.
pub(crate) const REQUESTS_BEFORE_REPAIR: usize = 256;
/// Longest time that anti-entropy yields before taking a step anyway, in milliseconds.
pub(crate) const REPAIR_STEP_MS_MAX: u64 = 1000;

/// Most duplicate requests that wait for one write in flight and get its reply. The latest are kept, since a
/// client waits for only one or two of its attempts.
pub(crate) const WAITING_RETRIES_MAX: usize = 4;

/// How far a stamp may be ahead of the coordinator's wall time, in milliseconds: a day. No working clock is that wrong,
/// so coordinators never disagree about it. It only keeps a forwarded write from exhausting the stamp range.
pub(crate) const STAMP_AHEAD_MS_MAX: u64 = 86_400_000;

/// Bytes of objects in one transfer chunk, so that bulk never holds a link for long. A single
/// larger object travels alone.
pub(crate) const TRANSFER_CHUNK_BYTES: usize = 64 << 10;
/// Sectors that a node streams to one receiver at once, so that sending overlaps with the receiver's syncs. More
/// would only queue there, ahead of client requests.
pub(crate) const TRANSFERS_TO_ONE: usize = 4;
/// Delay before a stream that cannot go on is tried again, in milliseconds.
pub(crate) const TRANSFER_RETRY_MS: u64 = 1000;
/// Delay before a refused chunk is resent, in milliseconds. Short, because the two nodes' tables differ only briefly.
pub(crate) const TRANSFER_AGAIN_MS: u64 = 50;
/// Milliseconds per second in which transfers pause, to measure request latency without them.
pub(crate) const TRANSFER_REST_MS: u64 = 150;
/// How often a node looks for copies that it no longer owns, in milliseconds.
pub(crate) const LEFTOVERS_LOOK_MS: u64 = 1000;
/// The pause between two searches for data of deleted keyspaces, in milliseconds.
pub(crate) const DELETED_LOOK_MS: u64 = 250;
/// Shards of a deleted keyspace that one turn drops. Each takes a log record; its keys are freed later.
pub(crate) const DELETED_SHARDS_PER_TURN: usize = 8;
/// Keys of a deleted strong keyspace that one turn searches for open transactions: a fifth of a millisecond.
pub(crate) const DRAINED_KEYS_PER_TURN: usize = 2000;
/// Most keys with its prefix that one page of a `dump` meets, including the reserved ones that it leaves out.
pub(crate) const DUMP_LOOKED_MAX: usize = 2000;
/// Most bytes in one `dump` reply.
pub(crate) const DUMP_BYTES_MAX: usize = 1 << 20;
/// Bytes of one buffer for the keys of a page of a `dump`.
pub(crate) const DUMP_KEY_BUFFER_BYTES: usize = 16 << 10;

/// Window for counting operations per sector, in milliseconds: long enough for a steady rate, short enough to show
/// a change.
pub(crate) const HEAT_WINDOW_MS: u64 = 30_000;
/// Reports in a row that a manager of a group may leave unanswered before the node dials the next. By then the others
/// have replaced it.
pub(crate) const REPORTS_UNANSWERED_MAX: u64 = GROUP_SILENT_MS / REPORT_MS + 1;

/// A node asks the manager to flush a keyspace only if the manager has answered a request for its clock within this
/// many milliseconds. That shows that the manager is reachable.
pub(crate) const FLUSH_HEARD_MS: u64 = 2 * CLOCK_ASK_MS;

/// How far a keyspace may be above its bound before writes wait for evictions, in percent.
pub(crate) const BOUND_SLACK_PERCENT: u64 = 5;
/// How far evictions go below the bound, in percent, so that they come in batches. A change of this size is also
/// reported to the other nodes at once.
pub(crate) const BOUND_STEP_PERCENT: u64 = 1;
/// How often a node checks which shards of a bounded keyspace it leads, and reports their bytes, in milliseconds.
pub(crate) const BOUND_LOOK_MS: u64 = 250;
/// How often a node works out how much room it has for its caches, in milliseconds.
pub(crate) const CACHE_ROOM_LOOK_MS: u64 = 10;
/// How long an owner's report of its room for a cache holds, in milliseconds. It is repeated every `BOUND_LOOK_MS`.
pub(crate) const CACHE_ROOM_KEPT_MS: u64 = 4 * BOUND_LOOK_MS;
/// The longest time for which a node has puts wait for the room of evicted keys, in milliseconds. That room comes back
/// within seconds, unless something holds up reaping or compaction. Puts are then judged as if there were no cache.
pub(crate) const CROWDED_MS_MAX: u64 = 15_000;
/// For this long, and up to twice as long, caches go by the largest capacity that the disk has had, in milliseconds. A
/// removed segment shows as free space only a moment later, and no key is to be evicted for it.
pub(crate) const CAPACITY_KEPT_MS: u64 = 2000;
/// Least time between two reports to a leader of the keys that were read in a bounded keyspace, in milliseconds.
pub(crate) const READS_TOLD_EVERY_MS: u64 = 5;
/// Keys that the eviction's clock hand passes in one turn, in a bounded keyspace: under a millisecond.
pub(crate) const EVICT_LOOKS_PER_TURN: usize = 8192;
/// Most keys of a bounded keyspace that are evicted at once: a few milliseconds.
pub(crate) const EVICTED_AT_ONCE: usize = 2048;
/// The pause after evictions that have had no effect, in milliseconds.
pub(crate) const EVICT_REST_MS: u64 = 50;

/// Most requests for one strong key that share a Paxos proposal. A key keeps its latest `RECEIPTS_MAX` results
/// (receipts) to answer retries. With half of that number, the results of one proposal survive the next proposal.
pub(crate) const CALLS_PER_PROPOSAL: usize = RECEIPTS_MAX / 2;
/// Least and most time before a proposal is first sent again to an owner that has not voted, in milliseconds. Between
/// them the time follows the latest rounds.
pub(crate) const PROPOSE_AGAIN_MS: (u64, u64) = (400, 2000);
/// How long a leader waits for a strong key's stored state from its disk or its peers, in milliseconds. It is half the
/// default request timeout, which leaves time to try both. The time in which a link carries bytes does not count.
pub(crate) const FETCH_MS: u64 = 1000;
/// Losses of most copies of a keyspace's shards count as one event in the cluster's history if they come within this
/// many milliseconds.
pub(crate) const LOSS_EVENT_MS: u64 = 60_000;
/// How long an owner that has granted a read lease helps no other node to a term, in milliseconds. A failover may take
/// this much longer.
pub(crate) const LEASE_GRANT_MS: u64 = 250;
/// How long a leader uses a read lease, in milliseconds from its request. So an owner's clock may run a quarter faster
/// than the leader's.
pub(crate) const READ_LEASE_MS: u64 = 200;
/// The age in milliseconds from which a read has its lease renewed. The rest of the lease is left for the round trip.
pub(crate) const LEASE_RENEW_MS: u64 = READ_LEASE_MS / 2;
/// How long an owner grants a leader no lease after it has recalled one, in milliseconds. A candidate may have to wait
/// for its own grant and then for the others', and needs time for its election.
pub(crate) const LEASE_RECALL_MS: u64 = 4 * LEASE_GRANT_MS;
/// The pause in milliseconds before a candidate again asks an owner that is bound by a read lease.
pub(crate) const LEASE_LOOK_MS: u64 = 10;
// A candidate outwaits a grant within one round, and the grants of a deleted keyspace end within its grace period.
const _: () = assert!(LEASE_GRANT_MS < PROPOSE_AGAIN_MS.0);
const _: () = assert!(LEASE_GRANT_MS < gtstore_protocol::limits::members::FENCE_GRACE_MS);
/// Least and most mean pause before an election, in milliseconds. It doubles with each term that fails in a row.
pub(crate) const ELECTION_PAUSE_MS: (u64, u64) = (8, 128);
/// The round trips that a rival leader needs for its first write. If proposals are slow, the pause before an election
/// lasts this many round trips.
pub(crate) const ELECTION_PAUSE_ROUNDS: u64 = 3;
/// How long the notice that a multi-key proposal is chosen, or applied, waits to travel with another message to the
/// owners, in milliseconds. If a Paxos round takes longer it waits for one round, or its sync would hold up the next
/// write.
pub(crate) const FRAME_NEWS_MS: u64 = 4;
/// If a Paxos round takes at most this many microseconds, only the owners that decided it get the next round at once.
/// No other owner could be much faster.
pub(crate) const PROMPT_ROUND_US_MAX: u64 = 1000;
/// How long the owners that decided a quick Paxos round stay preferred, in microseconds. Writes that are further apart
/// gain nothing from delaying the messages to the other owners.
pub(crate) const PROMPT_KEPT_US: u64 = 3000;
/// How long an owner holds an unfinished multi-key proposal before it asks the leader to finish it, in milliseconds.
pub(crate) const FRAME_OVERDUE_MS: u64 = 2000;
/// Bytes of unfinished multi-key proposals at which an owner's reply to a new leader is full.
pub(crate) const FRAMES_REPLY_BYTES: usize = 1 << 20;
/// Bytes in flight at which a new leader pauses while it finishes the multi-key proposals of earlier terms. A link
/// closes when it has too much queued.
pub(crate) const SETTLED_BYTES_AT_ONCE: usize = LINK_BYTES_MAX / 16;
/// Most proposals that a new leader has in flight while it finishes the multi-key proposals of earlier terms.
pub(crate) const SETTLED_PROPOSALS_AT_ONCE: usize = 4096;
/// Bytes of changes at which a multi-key proposal takes no further request.
pub(crate) const FRAME_BYTES_FULL: usize = 2 << 20;
/// How long a node that is told to stop waits for its Redis port to settle its loans, in milliseconds. That is the
/// time for which a delivered loan is kept, and some for its release.
pub(crate) const STOP_FOR_OWN_LOANS_MS: u64 = 2000;
/// How long such a node waits while its copies have loans of other nodes, or a peer has not heard of the stop, in
/// milliseconds. Busy workers always have loans, so this is only long enough for a node that stops at the same moment.
pub(crate) const STOP_FOR_OTHER_LOANS_MS: u64 = 1500;
/// Most bytes that one request on several keys may change in a single proposal. A larger one runs as a transaction with
/// locks. A limit on values of over 16 MiB raises it by as much.
pub(crate) const JOB_BYTES_MAX: usize = LARGE_VALUE_BYTES_HIGH + (8 << 20);
const _: () = assert!(
    FRAME_BYTES_FULL + JOB_BYTES_MAX + REDIS_RUNS_BYTES + REDIS_KEPT_REPLY_BYTES_MAX + (2 << 20)
        <= STRONG_FRAME_BYTES_MAX - 2 * (LARGE_VALUE_BYTES_MAX - LARGE_VALUE_BYTES_HIGH)
);
/// Changes of up to this many bytes need no free memory, so that a full node can be drained. That is one value of
/// 16 MiB beside the rest of its batch.
pub(crate) const UNWEIGHED_BYTES_MAX: usize = LARGE_VALUE_BYTES_HIGH + REDIS_RUNS_BYTES + (1 << 20);
/// Larger changes need free memory for this many copies, which a leader was measured to take for a value of 64 MiB.
pub(crate) const WEIGHED_COPIES: usize = 6;
/// A long step is a Redis command, MULTI or script that exceeds the normal size limits (`docs/design/redis.md`,
/// "Long steps"). Its leader holds up to this many copies of its data in memory: in the script, the collection's pages,
/// the Paxos proposal, the log's buffer, the cache and the reply. So a step may be as large as the free memory divided
/// by this.
pub(crate) const LONG_STEP_COPIES: u64 = 12;
/// A long step (an oversized Redis command, MULTI or script) takes up to this many times its size on the disk: as a
/// Paxos proposal, as the collection's pages, and for their headers and tombstones. So a step may be as large as the
/// free disk space above the reserve divided by this.
pub(crate) const LONG_STEP_DISK_COPIES: u64 = 3;
/// A leader runs one long step (an oversized Redis command, MULTI or script) at a time, and announces it to its peers
/// first. For this many milliseconds after an announcement, no other request may announce one. The announced request
/// normally runs sooner; if it has not, it has probably ended.
pub(crate) const LONG_STEP_TURN_MS: u64 = 50;
/// How long a forwarder keeps waiting after the leader has finished a long step (an oversized Redis command, MULTI or
/// script), in milliseconds. The reply may be large, and take that long to arrive.
pub(crate) const LONG_STEP_REPLY_MS: u64 = 2000;
/// The least rate at which an owner is expected to log a large frame once that has arrived, in bytes per millisecond.
/// The frame is not sent again before that time.
pub(crate) const LOGGED_BYTES_PER_MS: usize = 20_000;
/// Once a long step's frame has been in transit for this many milliseconds, the step's notice is suspended until the
/// frame is about to arrive. On a fast network, the frame has arrived by then.
pub(crate) const LONG_STEP_TRANSIT_MS: u64 = 1000;
/// How often a leader that waits for a slow link gives Redis commands more time, and tells their forwarders, in
/// milliseconds. Several notices fit into the time that a command has for beginning.
pub(crate) const DELAY_NOTICE_MS: u64 = 250;
/// Most forwarded requests whose renewed time limits a node keeps. Only large requests are renewed, and this many fill
/// the queues of several links.
pub(crate) const RENEWALS_MAX: usize = 4096;
/// Upper limit on the disk reads that one strong request waits for at once. The limit starts at `JOB_LOADS_MAX`, and
/// grows with the number of values that the request has loaded so far. A request starts over after each wait, so this
/// keeps the restarts few for a large command whose data is not cached.
pub(crate) const JOB_LOADS_LATER_MAX: usize = 8192;
/// Most bytes that one request on several strong keys may read.
pub(crate) const JOB_READ_BYTES_MAX: usize = 2 * JOB_BYTES_MAX;
/// Most disk reads that one strong request waits for at once, and most pages of collections that it recovers from other
/// owners at once.
pub(crate) const JOB_LOADS_MAX: usize = 256;
/// Least time that a request on several keys waits for a transaction's lock to end, in milliseconds. After the wait it
/// runs as a transaction with locks itself. Without the wait, those locks would force the next requests to do the same.
pub(crate) const LOCK_WAIT_MS_MIN: u64 = 20;
/// If Paxos rounds are slow, a request on several keys waits for a lock as long as this many rounds take.
pub(crate) const LOCK_WAIT_ROUNDS: u64 = 3;
/// How long the background sweep over strong shards skips a keyspace that needed no work at its last pass, in
/// milliseconds. A Paxos vote by this node in the keyspace ends the pause early.
pub(crate) const STRONG_REST_MS: u64 = 30_000;
/// Least time between two comparisons of a shard's copies for requests that need its checkpoint, in milliseconds.
/// Anti-entropy makes no pauses for twice as long after each.
pub(crate) const HURRIED_COMPARE_MS: u64 = 50;
/// Most shards whose copies are compared for one attempt at such a request. Anti-entropy repairs shards in their order,
/// and comparing the later ones would only slow it down.
pub(crate) const HURRIED_SHARDS_MAX: usize = 64;
/// Least time between two checks of the deadlines and pauses of all strong requests, in milliseconds.
pub(crate) const QUEUE_LOOK_MS: u64 = 4;
/// How long a leader takes an owner to have no room for further keys, once its refusal has made a proposal fail. The
/// next attempt may end the term again.
pub(crate) const ROOMLESS_MS: u64 = 1000;
/// The pause between two steps of the sweep over strong shards, in milliseconds.
pub(crate) const STRONG_SWEEP_STEP_MS: u64 = 5;
/// The pause between two passes of the sweep over strong shards, in milliseconds.
pub(crate) const STRONG_SWEEP_PASS_MS: u64 = 1000;
/// Longest time that the background sweep over strong shards pauses for requests that wait for several shards at once,
/// in milliseconds.
pub(crate) const STRONG_SWEEP_YIELD_MS: u64 = 250;
/// Most shards with work left that one step of the sweep over strong shards visits, and most shards whose keys are
/// being walked at a time. An idle shard does not count here, but as one key toward `STRONG_SWEEP_KEYS`.
pub(crate) const STRONG_SWEEP_SHARDS: usize = 128;
/// Keys walked in one step of the sweep over strong shards: about a quarter of a millisecond.
pub(crate) const STRONG_SWEEP_KEYS: usize = 2000;
/// Most keys for which one step of the sweep over strong shards queues the removal of waste.
pub(crate) const SHED_AT_ONCE: usize = 128;
/// Most bytes of waste that a leader's jobs remove in one turn, which takes a few milliseconds.
pub(crate) const SHED_BYTES: usize = 512 << 10;
/// The same while disk space is short. A frame of that size is small enough for the last free space.
pub(crate) const SHED_BYTES_WHEN_SHORT: usize = 32 << 10;
/// The least time from a key's write, or from one job, to the next job for its waste, in milliseconds. It does not hold
/// between the portions of one removal.
pub(crate) const SHED_PAUSE_MS: u64 = 1000;
/// When the waste of a damaged value is tried again, in milliseconds.
pub(crate) const SHED_DAMAGED_MS: u64 = 60_000;
/// How long a stream keeps a few trimmed entries while there is room, in milliseconds. A stream that is trimmed with
/// each new entry always has some, and would otherwise be written twice as often.
pub(crate) const SHED_SLIGHT_MS: u64 = 300_000;
/// How long after a mirror's write a shard leaves its waste to the mirror's source, in milliseconds.
pub(crate) const SHED_MIRRORED_MS: u64 = 2 * SHED_SLIGHT_MS;
/// Most values that the surveys for waste have read from the disk in one pass of the sweep, while there is room.
pub(crate) const SURVEY_READS_PER_PASS: usize = 512;
/// The longest value that a survey decodes itself, in bytes. A longer one goes to a job, and counts as several reads.
pub(crate) const SURVEYED_BYTES_MAX: usize = 16 << 10;
/// A value that a survey decodes counts as this many keys toward `STRONG_SWEEP_KEYS`.
pub(crate) const SURVEYED_KEY_LOOKS: usize = 8;
/// Most bytes of keys that one checkpoint removes. Requests for its shard wait meanwhile.
pub(crate) const CHECKPOINT_KEY_BYTES_MAX: usize = 512 << 10;
/// How often the other nodes' clocks are read if there is a strong keyspace, in milliseconds.
pub(crate) const CLOCK_ASK_MS: u64 = 1000;
/// How often the other nodes' clocks are read without a strong keyspace, in milliseconds. The readings then serve only
/// to check stamps, and to report clocks that differ.
pub(crate) const CLOCK_WATCH_MS: u64 = 5000;
/// The size of the panel: the members of a large cluster whose clocks give its time. Four of them may be wrong.
pub(crate) const CLOCK_PANEL: usize = 9;
/// Least members of the clock panel that must answer. Among fewer, one wrong clock could decide the median.
pub(crate) const CLOCK_PANEL_MIN: usize = 3;
/// The number of relays that a node outside the clock panel asks for the time.
pub(crate) const CLOCK_RELAYS: usize = 2;
/// How much larger each tier of clock relays is than the tier that it asks. Each hop adds a round trip to the bounds on
/// the time.
pub(crate) const CLOCK_TIER_GROWTH: usize = 8;
/// How often relays are asked while none has given the time, in milliseconds.
pub(crate) const CLOCK_RELAY_AGAIN_MS: u64 = 200;
/// After asking its relays this many times in vain, a node goes by its neighbours' clocks until a relay gives the time.
pub(crate) const CLOCK_RELAY_TURNS_MAX: u8 = 25;
/// A reading of a clock that takes longer than this many milliseconds is ignored. A key may expire twice this late.
pub(crate) const CLOCK_REPLY_MS_MAX: u64 = 500;
/// How long the last reading of a silent node's clock counts, in milliseconds. Clocks drift apart by some 30 ms in that
/// time.
pub(crate) const CLOCK_READING_KEPT_MS: u64 = 600_000;
/// If the wall clock jumps against the monotonic one by more than this many milliseconds, all readings are voided.
pub(crate) const CLOCK_STEP_MS: u64 = 250;
/// If only two clocks can be read, they are trusted for the cluster's time only if they differ by at most this many
/// milliseconds. There is no third clock to show which of them is wrong.
pub(crate) const CLOCKS_AGREE_MS: u64 = 1000;

/// How long a read waits for a lock before it asks whether the lock's transaction is decided, in milliseconds. Any
/// answer lets the read go on.
pub(crate) const LOCK_ASK_READ_MS: u64 = 20;
/// How long a write waits for a lock before it asks whether the lock's transaction is decided, in milliseconds. The
/// answer lets the write go on only if that transaction's coordinator has died.
pub(crate) const LOCK_ASK_WRITE_MS: u64 = 250;
/// Delay before an unanswered question about a transaction's outcome is repeated, in milliseconds.
pub(crate) const INQUIRY_AGAIN_MS: u64 = 500;
/// Bounds on the age of a lock at which a waiting request aborts the lock's transaction, in milliseconds. Between them
/// it is half the transaction's timeout, or the time of four of its phases if that is more. Transactions that abort
/// each other early never finish.
pub(crate) const LOCK_BREAK_MS: (u32, u32) = (1000, 5000);
/// Most abandoned locks and transaction records that one scan of a shard passes on for cleanup.
pub(crate) const STUCK_AT_ONCE: usize = 1024;
/// How long a key's leader keeps a transaction's request, such as for a lock, after the coordinator has last sent it,
/// in milliseconds.
pub(crate) const STEP_MS: u64 = 1000;
/// Least and most time after which a transaction's coordinator repeats an unanswered request to a key's leader, in
/// milliseconds. Between them it follows the duration of the latest transactions' phases.
pub(crate) const STEP_AGAIN_MS: (u64, u64) = (400, 800);
const _: () = assert!(STEP_AGAIN_MS.1 < STEP_MS);
/// Bytes of replies that a leader sends to transactions' coordinators at once. Their further requests that read values
/// are refused as overload.
pub(crate) const STEP_REPLY_BYTES_MAX: usize = LINK_BYTES_MAX / 2;
/// The pause before a transaction's refused request is sent to the key's next owner, in milliseconds. It doubles, up to
/// four times.
pub(crate) const STEP_PAUSE_MS: u64 = 10;
/// Failures of one request to a key's leader at which an undecided transaction gives up and unlocks. That allows a try
/// at each of three owners, and one more.
pub(crate) const STEP_TRIES_MAX: u8 = 4;
/// How long a node tries to unlock a transaction's keys before it leaves them to others, in milliseconds.
pub(crate) const FINISH_MS: u64 = 2000;

/// Most collections whose changed pages a leader notes for mirrors, at about 200 bytes each.
pub(crate) const MIRROR_FOLLOWED_MAX: usize = 1 << 16;
/// Most changed pages that a leader notes for mirrors, at about 100 bytes each. They stand for some 200 MiB that a
/// mirror may be behind.
pub(crate) const MIRROR_CHANGES_MAX: usize = 1 << 18;
/// Most partly copied collections that a leader keeps for mirrors. A mirror fills one at a time.
pub(crate) const MIRROR_DRAFTS_MAX: usize = 256;
/// The idle time after which a leader drops a collection that a mirror has partly copied, and stops noting changes that
/// no mirror reads, in milliseconds.
pub(crate) const MIRROR_IDLE_MS: u64 = 300_000;
/// How long a forwarder waits for a silent leader that may be running the request's script, in milliseconds. A script
/// takes at most 200 ms of CPU time, which lasts longer on a busy machine. A request then has half of its time left.
pub(crate) const REDIS_SCRIPT_PATIENCE_MS: u64 = 1000;
/// Least and most time for which a leader reserves (claims) a key for a command that has met a conflict, in
/// milliseconds. Other writes wait for such claims no longer than the second figure.
pub const CLAIM_MS: (u16, u16) = (50, 1000);
/// Most keys that are claimed at one leader. Beyond this, commands run without a claim.
pub(crate) const CLAIMS_MAX: usize = 1 << 16;

/// Erasures that a node takes part in at once. Every write is checked against each. Further ones wait.
pub const ERASURES_MAX: usize = 32;
/// A node forgets an erasure that has not been asked about for this long, in milliseconds.
pub(crate) const ABANDONED_MS: u64 = 30_000;
/// Keys that an erasure's search looks at in one turn: under half a millisecond of the event loop.
pub(crate) const LOOKS_PER_TURN: usize = 2000;
/// The pause between two turns of an erasure's search, in milliseconds.
pub(crate) const LOOK_EVERY_MS: u64 = 2;
const _: () = assert!(4 * REST_MS.1 < ABANDONED_MS);

/// Latencies are kept for two windows of this length, in milliseconds. It exceeds a round with a slow disk.
pub(crate) const LATENCY_WINDOW_MS: u64 = 750;
/// How long an idle node remembers its last latencies, in milliseconds.
pub(crate) const LATENCY_KEPT_MS: u64 = 10_000;
/// A write begins only if its expected latency and a margin fit before its deadline. This caps the margin, in
/// milliseconds, at one turn of the event loop on a busy machine.
pub(crate) const RESERVE_MARGIN_MS_MAX: u64 = 200;
/// Least time that a move, a hint delivery or a repair waits for a reply, in milliseconds.
pub(crate) const BULK_WAIT_MS_MIN: u64 = 1000;
/// Most time that a move, a hint delivery or a repair waits for a reply, in milliseconds. They, and a backup, wait this
/// long for a disk read.
pub(crate) const BULK_WAIT_MS_MAX: u64 = 15_000;
/// Most bulk messages whose latency is measured at once.
pub(crate) const BULK_TIMED_MAX: usize = 16;
/// Longest wait of a PUBLISH or a SUBSCRIBE for a node that answers probes, in milliseconds. A node that answers none
/// is not awaited.
pub(crate) const CHANNELS_WAIT_MS: u64 = 1000;
/// Longest wait of a survey, such as that of INFO, for a node that answers probes, in milliseconds. Health checks send
/// INFO, often with a timeout of a second, and a command may have to wait for two rounds.
pub(crate) const SURVEY_WAIT_MS: u64 = 400;
/// Longest wait of a message for its place in the order of messages, and of later ones for an announced parcel, in
/// milliseconds. The leader or the sender may have died, and a subscriber's PING, which waits too, is a health check.
pub const ANNOUNCED_WAIT_MS: u64 = SURVEY_WAIT_MS;
/// How long the count of a channel's receivers is kept for the scripts that have asked, in milliseconds. Such a script
/// may have to wait for a further count.
pub(crate) const RECEIVERS_KEPT_MS: u64 = 2 * CHANNELS_WAIT_MS;
/// How long published messages are kept for a node that does not acknowledge them, in milliseconds, and their most
/// bytes. That bridges a stall or a broken link. Beyond it the node closes its subscribers.
pub const CHANNELS_KEPT_MS: u64 = 10_000;
pub(crate) const CHANNELS_KEPT_BYTES_MAX: usize = 64 << 20;
/// The first pause before unacknowledged pub/sub messages are sent again, in milliseconds. It doubles with each resend.
pub(crate) const CHANNELS_RESEND_MS_MIN: u64 = 400;
/// The longest pause before unacknowledged pub/sub messages are sent again, in milliseconds.
pub(crate) const CHANNELS_RESEND_MS_MAX: u64 = 1600;
/// How often pub/sub checks on its peers while a client waits for one of them, in milliseconds.
pub(crate) const CHANNELS_AWAITED_LOOK_MS: u64 = FORWARD_LOOK_MS;
/// How often pub/sub checks on its peers while no client waits, in milliseconds.
pub(crate) const CHANNELS_IDLE_LOOK_MS: u64 = 250;
/// How often a request looks whether the peer that it waits for is still heard, in milliseconds. It also spaces the
/// probes that such requests send.
pub(crate) const AWAIT_LOOK_MS: u64 = 100;
/// A peer is unresponsive once a probe has gone unanswered for this long beyond a round trip, in milliseconds. Probes
/// wait for no disk, so a slow peer answers them.
pub(crate) const UNRESPONSIVE_MS: u64 = 300;
/// How much longer a probe may go unanswered on a link that has lately been saturated, in milliseconds. Such a link
/// loses packets, and TCP needs 200 ms or more to repeat each. The peer is suspected after about that time anyway.
pub(crate) const SATURATED_SLACK_MS: u64 = PEER_SILENT_MS - UNRESPONSIVE_MS;
/// How long a link counts as saturated after a backlog has last moved on it, in milliseconds.
pub(crate) const SATURATED_MS: u64 = 2 * PEER_SILENT_MS;
/// Longest round trip that timeouts allow for, in milliseconds.
pub(crate) const ROUND_TRIP_ALLOWED_MS_MAX: u64 = 500;

/// How long a node keeps a backup's snapshot that is not verified yet, or an idle one whose place another backup needs,
/// in milliseconds. That is several times as long as a backup may hold strong requests back.
pub(crate) const UNCHECKED_CUT_MS: u64 = 5000;
/// A backup that has not read for this many milliseconds counts as interrupted.
pub(crate) const BACKUP_IDLE_MS: u64 = 20_000;
/// Most queued reads of all backups: several times what they keep in flight.
pub(crate) const BACKUP_READS_MAX: usize = 1024;
/// The rest between two turns that serve a backup while clients are served too, in milliseconds.
pub(crate) const BACKUP_REST_MS: u64 = 1;
/// Keys that a backup reads in one turn while clients are served too: about a tenth of [`BACKUP_REST_MS`].
pub(crate) const BACKUP_YIELD_KEYS: usize = 64;
/// How long a backup goes on yielding after the last client request, in milliseconds. Requests have gaps, and a backup
/// that ran at full speed in each would take the cores just before the next request.
pub(crate) const BACKUP_YIELD_MS: u64 = 20;
/// Most waits for the disk for one page of a backup. Values may leave the cache or be overwritten during each.
pub(crate) const BACKUP_LOADS_MAX: u8 = 8;

/// Most entries in one leader's queues of blocked Redis commands. A command has one entry for each of its keys. Each
/// entry may hold a key, and all are looked at in one turn. Further commands find their elements by polling.
pub(crate) const WAITERS_MAX: usize = 1 << 16;
/// How many blocked Redis commands at the front of a key's queue are considered for waking. It bounds the work for one
/// change or pop.
pub(crate) const WAITERS_LOOKED_MAX: usize = 1024;
/// How long a blocked Redis command keeps its place in a key's queue without a message from its node, in milliseconds:
/// three of its polls.
pub(crate) const WAITER_LEASE_MS: u64 = 3500;
/// How long an element is reserved for a blocked Redis command that was woken, in milliseconds, in addition to two
/// Paxos rounds. Even a busy node pops the element sooner. Reservations are also checked for expiry at this interval,
/// so a stalled node can hold up the key's other blocked commands for twice this time.
pub const WAITER_TURN_MS: u64 = 250;

/// Longest wait of a poll for a changed key, in milliseconds. The polls of a watch that has ended stay for at most this
/// long.
pub(crate) const FEED_WAIT_MS: u32 = 10_000;
/// Most polls that wait at one node: those of four nodes that are full of watches.
pub(crate) const FEED_POLLS_MAX: usize = 1 << 18;
/// Most entries of the ring of changed keys that one poll looks at: about 100 µs of the event loop.
pub(crate) const FEED_LOOKED_MAX: usize = 16_384;
/// Most pages of index walks that a node serves to watches in one turn, at a fifth of a millisecond each.
pub(crate) const FEED_WALKS_PER_TURN: usize = 8;
/// How long a keyspace's changed keys are still recorded after its last poll, in milliseconds. A watch that comes back
/// by then needs no walk of the index.
pub const FEED_FOLLOWED_MS: u64 = 600_000;
