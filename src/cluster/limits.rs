//! The limits and intervals of nodes and the manager, each with its reason.

use gtstore_protocol::limits::certs::DAY_MS;
use gtstore_protocol::limits::erasure::REST_MS;
use gtstore_protocol::limits::{
    ACTORS_MAX, CLIENT_REQUESTS_PER_TURN, KEY_BYTES_MAX, LARGE_VALUE_BYTES_MAX, LINK_BYTES_MAX,
    PEER_BODY_BYTES_MAX, PENDING_ROWS_MAX, REAPED_AT_ONCE, REPLICAS_MAX, STRONG_FRAME_BYTES_MAX,
    VALUE_BYTES_MAX,
};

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

/// Replica slots of a sector unless the cluster's creator says otherwise.
pub const REPLICAS_DEFAULT: u8 = 3;
/// How often a node saves its peers' reported log positions, in milliseconds.
pub(crate) const LIVES_KEPT_EVERY_MS: u64 = 60_000;
/// How long a started node waits for the manager's table before it answers from its own copy alone, in milliseconds.
/// By its stored table a name may still mean a keyspace that has been deleted or renamed.
pub(crate) const TABLE_CHECK_MS: u64 = 500;

/// Most pending rows that owe no reply, in addition to [`PENDING_ROWS_MAX`]. An answered put waits up to
/// [`SETTLE_MS`] for stragglers. With one stalled owner every put does, and this cap then allows 130,000 a second.
/// All rows are scanned when a link is lost.
pub(crate) const UNOWED_ROWS_MAX: usize = 4 * PENDING_ROWS_MAX;
/// Most bytes of keys and values held by requests that were forwarded or wait for a disk read. Writes coordinated
/// here are already in the engine and do not count.
pub(crate) const PENDING_BYTES_MAX: usize = 256 << 20;
/// Most write ids that a node remembers, as coordinator or replica. They let it deduplicate a repeated request,
/// and recognise a late first attempt whose retry already ran elsewhere. At 100,000 writes a second this covers
/// 2.6 seconds, more than the default timeout. The table grows on demand, to about 25 MiB.
pub(crate) const REPLY_TABLE_MAX: usize = 1 << 18;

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

/// Most keys of a sector that are looked through for those of one hash slot: a few milliseconds of the loop.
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
/// That interval while an erasure waits for the scan, in milliseconds.
pub(crate) const REAP_ERASING_MS: u64 = 10;
/// That interval while it finds many, and between the removals of two batches, in milliseconds.
pub(crate) const REAP_BUSY_MS: u64 = 1;
/// Keys examined in one step of that scan: a few times the writes of one turn, in under a millisecond.
pub(crate) const REAP_LOOK_KEYS: usize = 2000;
const _: () = assert!(REAP_LOOK_KEYS <= REAPED_AT_ONCE);
/// Keys that the scan may examine at full speed for each that it finds. It speeds up until one key in this many is
/// due where it looks, which is one in twice as many overall.
pub(crate) const REAP_LOOKS_PER_FIND: usize = 16;
/// Most key lookups that the scan can save up, to cross shards in which nothing is due.
pub(crate) const REAP_LOOKS_SAVED_MAX: usize = 64 * REAP_LOOK_KEYS;
/// Pause after a full scan that found no keys to reap, in milliseconds.
pub(crate) const REAP_REST_MS: u64 = 5000;
/// Bytes of keys and contexts at which a batch of keys to reap is full.
pub(crate) const REAP_BATCH_BYTES_MAX: usize = 256 << 10;
/// Most batches that await the owners' replies. Enough that round trips do not limit the rate.
pub(crate) const REAP_AGREEING_MAX: usize = 16;
/// Most batches that a node holds until a round has fenced them. Every step of the scan looks at all of them.
pub(crate) const REAP_BATCHES_MAX: usize = 1024;
/// Most bytes of all batches that wait for a round: a quarter of a million short keys for each node and round.
pub(crate) const REAP_HELD_BYTES_MAX: usize = 32 << 20;
/// Bounds on the pause between two fence rounds, in milliseconds. A round costs every member four synced files.
pub(crate) const REAP_ROUND_PAUSE_MS: (u64, u64) = (250, 2000);
/// How long a round's leader may be silent before another node begins a round, in milliseconds.
pub(crate) const REAP_ROUND_AWAITED_MS: u64 = 4 * REAP_RETRY_MS;
/// Delay after a failed fence round, and the resend interval within a round, in milliseconds.
pub(crate) const REAP_RETRY_MS: u64 = 500;
/// Delay before a member is asked again whose older requests had not ended, in milliseconds.
pub(crate) const REAP_AGAIN_MS: u64 = 25;
/// Timeout of an agreement, and of one step of a fence round, in milliseconds.
pub(crate) const REAP_STEP_MS_MAX: u64 = 10_000;
/// Largest accepted jump of a node's fence: two years of rounds at the highest rate.
pub(crate) const FENCE_STEP_MAX: u32 = 1 << 28;
/// A context is trimmed once its entries outnumber its siblings by this much.
pub(crate) const CONTEXT_GROWN: usize = 8;

/// How long an answered request goes on collecting stragglers, in milliseconds. Bounds the rows that
/// one stalled owner can tie up: see [`UNOWED_ROWS_MAX`].
pub(crate) const SETTLE_MS: u64 = 500;
/// How often a coordinator checks whether the write that replaced its own now outranks a concurrent one, in
/// milliseconds. About the duration of one write.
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
/// If a liveness check is this late, in milliseconds, the node assumes that it was stalled itself and could not
/// hear its peers.
pub(crate) const STALL_MS: u64 = 300;
/// How often a node gossips with a random peer, in milliseconds.
pub(crate) const GOSSIP_MS: u64 = 1000;
/// Most members of a cluster in which every node keeps links to all others. Neighbours would be nearly as many.
pub(crate) const MESH_MEMBERS_MAX: usize = 16;
/// Neighbours that follow a node by id, in a larger cluster. Every member is watched by at least this many.
pub(crate) const NEIGHBOURS_NEXT: usize = 2;
/// Neighbours that are picked by hash. With four, a rumour reaches a thousand members in under eight hops.
pub(crate) const NEIGHBOURS_PICKED: usize = 4;
/// Most hops of a rumour. It ends one that is delayed for longer than nodes remember it.
pub(crate) const RUMOUR_HOPS_MAX: u8 = 16;
/// How long a distant peer is probed after a rumour or a question about it, in milliseconds. It outlasts a verdict,
/// and the time between two questions.
pub(crate) const RUMOUR_WATCH_MS: u64 = 2 * PEER_ASK_AGAIN_MS;
/// How long a link to a distant peer stays open after a request, in milliseconds. No reply comes later.
pub(crate) const LINK_IDLE_MS: u64 = gtstore_protocol::limits::REQUEST_TTL_MS_MAX as u64 + 5000;
/// Most messages that wait for a link to open. They wait for two seconds at most.
pub(crate) const HELD_MESSAGES_MAX: usize = 16_384;
/// Round trips until a new link can be used: TCP, TLS, Hello and the introduction.
pub(crate) const DIAL_ROUND_TRIPS: u64 = 4;
/// Distant peers that a survey visits every [`WATCH_MS`].
pub(crate) const VISITS_AT_ONCE: usize = 8;
/// Least time between two routine visits to one peer, in milliseconds. A node makes one a second at most.
pub(crate) const VISIT_AGAIN_MS: u64 = 60_000;
/// A page of a listing covers no further sector once it asks this many nodes.
pub(crate) const SCAN_NODES_MAX: usize = MESH_MEMBERS_MAX;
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
/// Least time between two steps of a comparison, in milliseconds.
pub(crate) const COMPARE_STEP_MS: u64 = 2;
/// Most shards whose roots go into the sums for one peer: a few milliseconds of the loop.
pub(crate) const SUMMED_SHARDS_MAX: usize = 1 << 18;
/// Delay after a failed anti-entropy step, in milliseconds.
pub(crate) const COMPARE_RETRY_MS: u64 = 1000;
/// Unanswered requests in flight above which anti-entropy yields to clients.
pub(crate) const REQUESTS_BEFORE_REPAIR: usize = 256;
/// Longest time that anti-entropy yields before taking a step anyway, in milliseconds.
pub(crate) const REPAIR_STEP_MS_MAX: u64 = 1000;

/// Most duplicate requests that wait for one write in flight and get its reply. The latest are kept, since a
/// client waits for only one or two of its attempts.
pub(crate) const ASKERS_MAX: usize = 4;

/// How far a client's stamp may be ahead of the coordinator's wall time, in milliseconds: a day. No working clock
/// is that wrong, so coordinators never disagree about it. It only stops a broken client from exhausting the stamp
/// range.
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
/// Most keys that one page of a `dump` scans for a prefix: a fifth of a millisecond.
pub(crate) const DUMP_LOOKED_MAX: usize = 2000;
/// Most bytes in one `dump` reply.
pub(crate) const DUMP_BYTES_MAX: usize = 1 << 20;
/// Bytes of one buffer for the keys of such a page.
pub(crate) const DUMP_KEY_BUFFER_BYTES: usize = 16 << 10;

/// Most commands and keyspace creations queued for the manager's next table. The queue is drained five times a
/// second, so it only fills while the disk is full or hangs. Entries may be large.
pub(crate) const WISHES_MAX: usize = 256;
/// How long the manager gathers joins before it plans for them together, in milliseconds.
pub(crate) const PLAN_SETTLE_MS: u64 = 200;
/// Least time between two epochs, so that tables never flood the cluster, in milliseconds.
pub(crate) const EPOCH_GAP_MS: u64 = 200;
/// Minimum interval between epochs that only record finished moves while others continue, in milliseconds. Every
/// node stores each table, and writes wait for its disk meanwhile.
pub(crate) const ARRIVALS_GAP_MS: u64 = 5000;
/// How long a restarted manager waits for the first member before it changes anything, in milliseconds. Machines
/// that boot together are not up at the same moment. The wait is bounded so that new nodes can join if all members
/// are dead.
pub(crate) const MEMBERS_AWAITED_MS: u64 = 30_000;
/// Window for counting operations per sector, in milliseconds: long enough for a steady rate, short enough to show
/// a change.
pub(crate) const HEAT_WINDOW_MS: u64 = 30_000;
/// How often a node reports to the manager, in milliseconds.
pub(crate) const REPORT_MS: u64 = 500;
/// How long a node may be silent before the manager shows it as down, in milliseconds.
pub const REPORT_STALE_MS: u64 = 2000;
/// Reports in a row that a manager of a group may leave unanswered before the node dials the next. By then the others
/// have replaced it.
pub(crate) const REPORTS_UNANSWERED_MAX: u64 = GROUP_SILENT_MS / REPORT_MS + 1;
/// How often a manager sends its heartbeat to the others, in milliseconds.
pub(crate) const GROUP_BEAT_MS: u64 = 250;
/// How long a manager may be silent before the others go on without it, in milliseconds.
pub(crate) const GROUP_SILENT_MS: u64 = 2000;
/// How long a link between managers may be silent before it is closed, in milliseconds. The largest decree must pass.
pub(crate) const GROUP_LINK_IDLE_MS: u64 = 10_000;
/// How long a manager lets each one with a lower id go first in a takeover, in milliseconds.
pub(crate) const GROUP_TURN_MS: u64 = 500;
/// How long a restarted manager waits to hear all others before it votes, in milliseconds. They redial within a second.
pub(crate) const GROUP_ROLL_CALL_MS: u64 = 3000;
/// A manager whose write takes this long leaves the acting to another, in milliseconds.
pub(crate) const GROUP_STALL_MS: u64 = 5000;
/// How long the addresses of a wanted group are dialed after the last request for it, in milliseconds.
pub(crate) const GROUP_INVITED_MS: u64 = 5000;
/// A standby relays only to a manager heard within this time, in milliseconds. A request that it holds back can be
/// refused, whereas the outcome of one sent to a silent manager is unknown.
pub(crate) const RELAY_HEARD_MS: u64 = 3 * GROUP_BEAT_MS;
/// How long a standby holds any change, in milliseconds. After a pause or a partition the end of the connection comes
/// right behind it: its client has had it done by another manager, and may have undone it since.
pub(crate) const RELAY_DELAY_MS: u64 = 5;
/// How long a standby holds a request during a takeover, in milliseconds. With a beat it stays below `CLIENT_HOP_MS`.
pub(crate) const RELAY_HOLD_MS: u64 = 500;

/// How long an owner still votes on what was proposed before a keyspace's deletion, in milliseconds. Writes that are in
/// flight end by then.
pub(crate) const FLUSH_GRACE_MS: u64 = 400;
/// A node asks for a flush only if the manager has told it the time this lately, in milliseconds.
pub(crate) const FLUSH_HEARD_MS: u64 = 2 * CLOCK_ASK_MS;
/// How long a node waits for the manager's reply to a flush, in milliseconds. Many clients give up after five seconds.
pub(crate) const FLUSH_WAIT_MS: u64 = 4000;

/// How far a keyspace may be above its bound before writes wait for evictions, in percent.
pub(crate) const BOUND_SLACK_PERCENT: u64 = 5;
/// How far evictions go below the bound, in percent, so that they come in batches. A change of this size is also
/// reported to the other nodes at once.
pub(crate) const BOUND_STEP_PERCENT: u64 = 1;
/// How often a node looks which shards of a bounded keyspace it leads, and reports their bytes, in milliseconds.
pub(crate) const BOUND_LOOK_MS: u64 = 250;
/// Least time between two reports of the keys that were read, in milliseconds.
pub(crate) const READS_TOLD_EVERY_MS: u64 = 5;
/// Keys that the hand of a bounded keyspace passes in one turn: under a millisecond.
pub(crate) const EVICT_LOOKS_PER_TURN: usize = 8192;
/// Most keys that it evicts at once: a few milliseconds.
pub(crate) const EVICTED_AT_ONCE: usize = 2048;
/// The pause after evictions that have had no effect, in milliseconds.
pub(crate) const EVICT_REST_MS: u64 = 50;

/// A leader that looks at a lease writes what is left of it once this many milliseconds have passed. The next leader
/// goes on from there.
pub(crate) const LEASE_COUNTED_MS: u64 = 1000;

/// Clients whose latest command a strong key remembers. Their receipts are written with each change: 42 KiB at most.
pub(crate) const RECEIPTS_MAX: usize = 1024;
/// Requests for one strong key that share a proposal. Their receipts must outlast the next proposal.
pub(crate) const CALLS_PER_PROPOSAL: usize = RECEIPTS_MAX / 2;
/// How far the stamp of a write to a strong key may be ahead of the cluster's time.
pub(crate) const STRONG_STAMP_AHEAD_MS: u64 = 2000;
/// When a proposal is first sent again to an owner that has not voted: at least, and at most. Between them it follows
/// the latest rounds.
pub(crate) const PROPOSE_AGAIN_MS: (u64, u64) = (400, 2000);
/// How long a leader waits for a register from its disk or its peers. Half the default deadline leaves time for both.
pub(crate) const FETCH_MS: u64 = 1000;
/// The mean pause before an election after one failed term, and after many if rounds are quick.
pub(crate) const ELECTION_PAUSE_MS: (u64, u64) = (8, 128);
/// The rounds that a rival needs for its first write. If they are slow, they set that pause.
pub(crate) const ELECTION_PAUSE_ROUNDS: u64 = 3;
/// How long the news that a frame is chosen, or merged, waits for another message to its owners. Where rounds
/// take longer it waits for one of those, or its sync would hold up the next write.
pub(crate) const FRAME_NEWS_MS: u64 = 4;
/// The longest round after which only its voters get the next one at once. No other owner could be much faster.
pub(crate) const PROMPT_ROUND_US_MAX: u64 = 1000;
/// How soon that next round must begin. Rarer writes would find none to share a wakeup with.
pub(crate) const PROMPT_KEPT_US: u64 = 3000;
/// Age of a held frame at which its leader is reminded of it.
pub(crate) const FRAME_OVERDUE_MS: u64 = 2000;
/// Bytes of held frames at which a reply to a new leader is full.
pub(crate) const FRAMES_REPLY_BYTES: usize = 1 << 20;
/// The bytes and the number of proposals that a settlement sends at once. A link closes when it has too much queued.
pub(crate) const SETTLED_AT_ONCE: (usize, usize) = (LINK_BYTES_MAX / 16, 4096);
/// Bytes at which a frame takes no further job.
pub(crate) const FRAME_BYTES_FULL: usize = 2 << 20;
/// Most bytes that one job on several keys may change. A larger one takes the way of locks.
pub(crate) const JOB_BYTES_MAX: usize = LARGE_VALUE_BYTES_MAX + (8 << 20);
const _: () = assert!(FRAME_BYTES_FULL + JOB_BYTES_MAX + (2 << 20) <= STRONG_FRAME_BYTES_MAX);
/// Most bytes of registers that such a job may read.
pub(crate) const JOB_READ_BYTES_MAX: usize = 2 * JOB_BYTES_MAX;
/// Most reads from the disk that it waits for at once.
pub(crate) const JOB_LOADS_MAX: usize = 256;
/// How long it waits for a lock to end: this many milliseconds or rounds, whichever is longer. If it took locks itself
/// at once, so would all that follow it.
pub(crate) const JOB_PATIENCE: (u64, u64) = (20, 3);
/// How long the sweep leaves out a strong keyspace in which nothing happens, and nothing is due.
pub(crate) const STRONG_REST_MS: u64 = 30_000;
/// Least time between two looks at the deadlines and pauses of all strong requests.
pub(crate) const QUEUE_LOOK_MS: u64 = 4;
/// The pause between two steps of the sweep over strong shards, and between two passes.
pub(crate) const STRONG_SWEEP_MS: (u64, u64) = (5, 1000);
/// Longest time that one step of that sweep waits for jobs on several shards, in milliseconds.
pub(crate) const STRONG_SWEEP_YIELD_MS: u64 = 250;
/// Shards that one step of that sweep tends. One that needs nothing counts as a key.
pub(crate) const STRONG_SWEEP_SHARDS: usize = 128;
/// Keys walked in one step of that sweep: about a quarter of a millisecond.
pub(crate) const STRONG_SWEEP_KEYS: usize = 2000;
/// Most bytes of keys that one checkpoint removes. Requests for its shard wait meanwhile.
pub(crate) const CHECKPOINT_KEY_BYTES_MAX: usize = 512 << 10;
/// How often the other clocks are read, if there is a strong keyspace.
pub(crate) const CLOCK_ASK_MS: u64 = 1000;
/// How often they are read otherwise, only to report clocks that differ.
pub(crate) const CLOCK_WATCH_MS: u64 = 5000;
/// The members of a large cluster whose clocks give its time. Four of them may be wrong.
pub(crate) const CLOCK_PANEL: usize = 9;
/// Least members of that panel that must answer. Of fewer, one wrong clock could decide.
pub(crate) const CLOCK_PANEL_MIN: usize = 3;
/// The nodes that one outside the panel asks for the time.
pub(crate) const CLOCK_RELAYS: usize = 2;
/// How much larger a tier is than the one that it asks. Each hop adds a round trip to the bounds on the time.
pub(crate) const CLOCK_TIER_GROWTH: usize = 8;
/// How often relays are asked while none has given the time, in milliseconds.
pub(crate) const CLOCK_RELAY_AGAIN_MS: u64 = 200;
/// After this many such turns a node goes by its neighbours' clocks, until a relay does give the time.
pub(crate) const CLOCK_RELAY_TURNS_MAX: u8 = 25;
/// A slower reading of a clock is ignored. A key may end twice this late.
pub(crate) const CLOCK_REPLY_MS_MAX: u64 = 500;
/// How long the last reading of a silent clock counts. Clocks drift apart by some 30 ms in that time.
pub(crate) const CLOCK_READING_KEPT_MS: u64 = 600_000;
/// A larger jump of the wall clock against the monotonic one voids all readings.
pub(crate) const CLOCK_STEP_MS: u64 = 250;
/// Two clocks without a third give the cluster's time if they are this close.
pub(crate) const CLOCKS_AGREE_MS: u64 = 1000;

/// How long a read, and a write, waits for a lock before its holder's record is asked, in milliseconds. The answer
/// lets a read go on, but a write only if the holder has died.
pub(crate) const LOCK_ASK_MS: (u64, u64) = (20, 250);
/// How long a record may take to answer before it is asked again, in milliseconds.
pub(crate) const INQUIRY_AGAIN_MS: u64 = 500;
/// Bounds on the age of a lock at which a request that waits for it aborts its run, in milliseconds. Between them it is
/// half the transaction's timeout, or four phases if that is more: runs that abort each other early never finish.
pub(crate) const LOCK_BREAK_MS: (u32, u32) = (1000, 5000);
/// Most stuck locks and records that one walk through a shard takes up.
pub(crate) const STUCK_AT_ONCE: usize = 1024;
/// How long a leader keeps a step of a transaction after its coordinator has last sent it, in milliseconds.
pub(crate) const STEP_MS: u64 = 1000;
/// Least and most time after which an unanswered step is sent again, in milliseconds. It follows the latest phases.
pub(crate) const STEP_AGAIN_MS: (u64, u64) = (400, 800);
const _: () = assert!(STEP_AGAIN_MS.1 < STEP_MS);
/// Bytes of replies to steps that a leader sends at once. Further steps that read values are refused as overload.
pub(crate) const STEP_REPLY_BYTES_MAX: usize = LINK_BYTES_MAX / 2;
/// The pause before a refused step is sent to the next owner, in milliseconds. It doubles, up to four times.
pub(crate) const STEP_PAUSE_MS: u64 = 10;
/// Failures of a step at which an undecided transaction gives up and unlocks: one for each of three owners, and one.
pub(crate) const STEP_TRIES_MAX: u8 = 4;
/// How long a node tries to unlock a transaction's keys before it leaves them to others, in milliseconds.
pub(crate) const FINISH_MS: u64 = 2000;
/// Most aborted runs that a transaction's record lists. One more ends the transaction.
pub(crate) const ABORTED_RUNS_MAX: usize = 128;

/// Bytes of new values after which the commands of one MULTI may write no more, unless one value may be longer. So much
/// could not be committed, and each short COPY would take more memory.
pub(crate) const REDIS_CHANGED_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX;
/// Most work of one Redis command or MULTI, in steps of about a nanosecond. Peers take a node for dead that is busy
/// much longer.
pub(crate) const REDIS_STEPS_MAX: usize = 250_000_000;
/// The size of a collection's pages in bytes, and of the largest collection that stays in its key's value.
pub const PAGE_BYTES: usize = 1024;
/// Most bytes of pages that one atomic step reads, which takes some 30 ms. Twice what its reply can hold.
pub(crate) const PAGES_READ_BYTES_MAX: usize = 16 << 20;
/// Most bytes of pages that one atomic step writes. They must fit one frame.
pub(crate) const PAGES_WRITTEN_BYTES_MAX: usize = 6 << 20;
/// A removal of more than the first of these bytes that leaves at most the second copies the rest to new pages.
pub(crate) const REBUILT_BYTES: (usize, usize) = (64 << 10, 1 << 20);
/// The latest expiry of a field of a hash in milliseconds since 1970, as in Redis. It is stored in six bytes.
pub const FIELD_EXPIRY_MS_MAX: u64 = (1 << 46) - 1;
/// Expired fields that a write to a hash removes beyond the number that it changes, so their backlog shrinks.
pub(crate) const PURGED_FIELDS_MIN: usize = 4;
/// Bytes of written pages at which a step stops removing expired fields, which leaves room for further commands.
pub(crate) const PURGING_BYTES_MAX: usize = PAGES_WRITTEN_BYTES_MAX / 3;
/// Expired fields that are removed between two looks at that bound.
pub(crate) const PURGED_AT_ONCE: usize = 64;
/// The tombstones of pages become due together at this interval, because each time costs a walk of their shard.
pub(crate) const PAGES_REAPED_EVERY_MS: u64 = 5000;
/// A stream is trimmed in steps of at most this many entries and about this many bytes, as in Redis.
pub(crate) const STREAM_TRIM_STEP: (usize, usize) = (100, 4096);
/// Most entries that a trim with `~` removes unless it has a LIMIT, as in Redis.
pub(crate) const STREAM_TRIM_LIMIT: usize = 10_000;
/// Bytes of trimmed entries, and of a destroyed group's records, that one write deletes. They leave room in its frame.
pub(crate) const STREAM_RECLAIMED_BYTES: usize = 2 << 20;
/// Bytes of entries and new records at which XREAD and XREADGROUP end their reply, so that any backlog can be read.
pub(crate) const STREAM_READ_BYTES: usize = 3 << 20;
/// Longest name of a group or a consumer in bytes. Each pending entry has its consumer's twice.
pub(crate) const STREAM_NAME_BYTES_MAX: usize = 1024;
/// The highest COUNT of HSCAN and its kin that has an effect.
pub(crate) const SCANNED_ENTRIES_MAX: usize = 10_000;
/// Longest pattern of KEYS, MATCH and the like, in bytes. A match may take this many steps for each byte of a name.
pub(crate) const REDIS_PATTERN_BYTES_MAX: usize = KEY_BYTES_MAX;
/// Most members that SRANDMEMBER and the like draw with repetition. A short request would otherwise fill the memory.
pub(crate) const REDIS_PICKS_MAX: usize = 100_000;
/// Longest script in bytes. It must fit a batch.
pub(crate) const REDIS_SCRIPT_BYTES_MAX: usize = gtstore_lua::limits::SCRIPT_BYTES_MAX;
/// Bytes of scripts that a node keeps in memory, as texts and again compiled. One that was dropped is fetched again.
pub(crate) const REDIS_SCRIPTS_BYTES: usize = 16 << 20;
/// Most work of a script with the commands that it calls, in those steps. The node serves nobody else meanwhile.
pub(crate) const REDIS_SCRIPT_STEPS_MAX: usize = 100_000_000;
/// The most that one gap between two looks at the clock counts toward a script's time, in microseconds. So a few stalls
/// of the process do not end a short script.
pub(crate) const REDIS_SCRIPT_STALL_US: u64 = 40_000;
/// Most memory that a script takes, in bytes.
pub(crate) const REDIS_SCRIPT_MEMORY_BYTES_MAX: usize = 64 << 20;
/// Most bytes of one command that a script calls. Its words may all be one long string, of which each is a copy.
pub(crate) const REDIS_SCRIPT_CALL_BYTES_MAX: usize = 16 << 20;
/// Most bytes of the messages that a script publishes. They travel with its reply.
pub(crate) const REDIS_SCRIPT_PUBLISHED_BYTES_MAX: usize = 4 << 20;
/// Most levels of arrays in a reply. Each takes a frame of the stack.
pub(crate) const REDIS_REPLY_DEPTH_MAX: u8 = 64;
/// How long a claim on a key lasts at least and at most, in milliseconds. A write waits no longer than that for claims.
pub const CLAIM_MS: (u16, u16) = (50, 1000);
/// Most keys that are claimed at one leader. Commands that come later go without.
pub(crate) const CLAIMS_MAX: usize = 1 << 16;

/// Most bytes of the encoded replies to one batch, unless one value may be longer. They must fit a message.
pub(crate) const REDIS_BATCH_REPLY_BYTES_MAX: usize = 8 << 20;
const _: () = assert!(REDIS_BATCH_REPLY_BYTES_MAX + VALUE_BYTES_MAX < PEER_BODY_BYTES_MAX);
/// Most bytes of replies that a key keeps for retries. They are written with each change of the key.
pub(crate) const REDIS_RECEIPT_BYTES_MAX: usize = 16 << 10;
/// Room in a receipt without which a run's next write is left to the next batch. A longer reply may not be kept.
pub(crate) const REDIS_RECEIPT_BYTES: usize = REDIS_RECEIPT_BYTES_MAX / 4;
/// Most runs in one batch. Each has a row in its receipt.
pub(crate) const REDIS_BATCH_RUNS_MAX: usize = 1024;
/// Most keys that a batch of several commands names. Its leader reads them all in one turn.
pub(crate) const REDIS_BATCH_KEYS: usize = 4096;
/// Bytes of replies, or of changed keys, at which the remaining commands of runs are left to the next batch.
pub(crate) const REDIS_RUNS_BYTES: usize = 2 << 20;
/// Most bytes of the keys that one batch of runs changes. They must fit a frame.
pub(crate) const REDIS_RUNS_CHANGED_BYTES_MAX: usize = LARGE_VALUE_BYTES_MAX + (4 << 20);
/// A SET of a value this long goes as a put of its own, so that it is not copied with a batch.
pub(crate) const REDIS_LARGE_SET_BYTES: usize = 16 << 10;
/// How far the cluster's time may go back without WATCH missing a key that came and went, in milliseconds.
pub(crate) const REDIS_WATCH_SLACK_MS: u64 = 2000;

/// Most users. Every change sends the whole access list to every node.
pub(crate) const USERS_MAX: usize = 1024;
/// Longest user name in bytes: the limit of a certificate's common name.
pub(crate) const USER_NAME_BYTES_MAX: usize = 64;
/// Most tokens, of all users together.
pub(crate) const TOKENS_MAX: usize = 4096;
/// Encoded size beyond which the access list takes no more users, rights or tokens, so that a listing fits one reply.
pub(crate) const ACCESS_LIST_BYTES_MAX: usize = 1 << 20;
/// Most requests that wait for the manager's disk. More are refused.
pub(crate) const ACCESS_WAITING_MAX: usize = 1024;
/// Longest time after the first member has connected that the manager takes a node's newer list. Otherwise one dead
/// member would let a stolen certificate replace the list at any time.
pub(crate) const ACCESS_RECOVERY_MS: u64 = 10 * 60 * 1000;
/// Pause before a node tries again to store a list that its disk refused.
pub(crate) const ACCESS_STORE_RETRY_MS: u64 = 1000;
/// Pause before the manager tries again to store the names of nodes, so that a failing disk does not keep it busy.
pub(crate) const NAME_AGAIN_MS: u64 = 5000;
/// Most clients without a login or without TLS that a server remembers and lists: more than anybody reads.
pub(crate) const CLIENTS_LISTED_MAX: usize = 64;

/// The highest cost that a stored hash may have, since every login pays it on a server.
pub(crate) const PASSWORD_COST_MAX: (u32, u32) = (64 * 1024, 4);

/// Longest text in an entry, in bytes. It holds the longest key with its keyspace, if the key needs no escapes.
pub(crate) const AUDIT_DETAIL_BYTES_MAX: usize = 1200;
/// Most different refusals of one action that are written in a period. Anybody can cause them, without a login.
pub(crate) const AUDIT_REFUSALS_MAX: usize = 64;
/// Most keys of one request that get a line each. One Redis command may name enough to fill a queue and a file.
pub(crate) const AUDIT_KEYS_MAX: usize = 256;

/// `health` warns of a certificate with at most this long left. Servers renew ours with 30 days left.
pub(crate) const ENDS_SOON_MS: u64 = 14 * DAY_MS;

/// Certificates that one user's holder gets in a day. Each costs a sync on every server, and a line in the audit.
pub(crate) const USER_RENEWALS_PER_DAY_MAX: u8 = 20;
/// Dropped users whose old certificates are remembered as invalid. Beyond this the earliest is forgotten.
pub(crate) const DROPPED_MAX: usize = 4096;

/// How far a user may run ahead of its limits, in milliseconds, so that a burst within the average passes.
pub(crate) const LIMIT_BURST_MS: u64 = 1000;

/// Erasures that a node takes part in at once. Every write is checked against each. Further ones wait.
pub const ERASURES_MAX: usize = 32;
/// A node forgets an erasure that has not been asked about for this long, in milliseconds.
pub(crate) const ABANDONED_MS: u64 = 30_000;
/// Keys that a search looks at in one turn: under half a millisecond of the event loop.
pub(crate) const LOOKS_PER_TURN: usize = 2000;
/// The pause between two such turns, in milliseconds.
pub(crate) const LOOK_EVERY_MS: u64 = 2;
const _: () = assert!(4 * REST_MS.1 < ABANDONED_MS);

/// Latencies are kept for two windows of this length, in milliseconds. It exceeds a round with a slow disk.
pub(crate) const LATENCY_WINDOW_MS: u64 = 750;
/// How long an idle node remembers its last latencies, in milliseconds.
pub(crate) const LATENCY_KEPT_MS: u64 = 10_000;
/// Most time that a write keeps in hand beyond its expected latency, in milliseconds: a turn of a busy machine.
pub(crate) const RESERVE_MARGIN_MS_MAX: u64 = 200;
/// Least and most time that a move, a hint delivery or a repair waits for a reply or a disk read, in milliseconds.
pub(crate) const BULK_WAIT_MS: (u64, u64) = (1000, 15_000);
/// Most bulk messages whose latency is measured at once.
pub(crate) const BULK_TIMED_MAX: usize = 16;
/// Longest wait of a PUBLISH or a SUBSCRIBE for a node that answers probes, in milliseconds. Any other is not awaited.
pub(crate) const CHANNELS_WAIT_MS: u64 = 1000;
/// How long published messages are kept for a node that does not acknowledge them, in milliseconds, and their most
/// bytes. That bridges a stall or a broken link. Beyond it the node closes its subscribers.
pub const CHANNELS_KEPT_MS: u64 = 10_000;
pub(crate) const CHANNELS_KEPT_BYTES_MAX: usize = 64 << 20;
/// The pause before unacknowledged messages are sent again, in milliseconds: initial and maximum. It doubles.
pub(crate) const CHANNELS_RESEND_MS: (u64, u64) = (400, 1600);
/// How often pub/sub looks at its peers, in milliseconds: while a client waits for one, and otherwise.
pub(crate) const CHANNELS_LOOK_MS: (u64, u64) = (FORWARD_LOOK_MS, 250);
/// How often a request looks whether the peer that it waits for is still heard, in milliseconds. It also spaces the
/// probes that such requests send.
pub(crate) const AWAIT_LOOK_MS: u64 = 100;
/// A peer is unresponsive once a probe has gone unanswered for this long beyond a round trip, in milliseconds. Probes
/// wait for no disk, so a slow peer answers them.
pub(crate) const UNRESPONSIVE_MS: u64 = 300;
/// Longest round trip that timeouts allow for, in milliseconds.
pub(crate) const ROUND_TRIP_ALLOWED_MS_MAX: u64 = 500;

/// How long a node keeps a cut that is not checked, or an idle one whose place is needed, in milliseconds: several
/// times the longest hold.
pub(crate) const UNCHECKED_CUT_MS: u64 = 5000;
/// A backup that has not read for this many milliseconds counts as interrupted.
pub(crate) const BACKUP_IDLE_MS: u64 = 20_000;
/// Queued reads of all backups: several times what they keep in flight.
pub(crate) const BACKUP_READS_MAX: usize = 1024;
/// The rest between two turns that serve a backup while clients are served too, in milliseconds.
pub(crate) const BACKUP_REST_MS: u64 = 1;
/// Keys of a backup in such a turn: about a tenth of the rest's time.
pub(crate) const BACKUP_YIELD_KEYS: usize = 64;
/// How long after a client a backup goes on yielding, in milliseconds. Requests have gaps, and a backup that ran at
/// full speed in each would take the cores just before the next.
pub(crate) const BACKUP_YIELD_MS: u64 = 20;
/// Waits for the disk for one page of a backup. Values may leave the cache or be overwritten during each.
pub(crate) const BACKUP_LOADS_MAX: u8 = 8;

/// Most places in the lines of one leader, where a blocked Redis command has one for each key. Each may hold a key, and
/// all are looked at in one turn. Further commands find their elements by polling.
pub(crate) const WAITERS_MAX: usize = 1 << 16;
/// The first waiters of a line, among which turns are given. It bounds the work for one change or one pop.
pub(crate) const WAITERS_LOOKED_MAX: usize = 1024;
/// How long a waiter keeps its place without a word from its node, in milliseconds: three of its polls.
pub(crate) const WAITER_LEASE_MS: u64 = 3500;
/// How long an element is kept for a waiter that was woken, in milliseconds, beyond two rounds. A busy node needs
/// less, and a stalled one holds the others up for at most twice as long.
pub const WAITER_TURN_MS: u64 = 250;

/// Longest wait of a poll for a changed key, in milliseconds. A watch that has ended leaves its polls for so long.
pub const FEED_WAIT_MS: u32 = 10_000;
/// Most polls that wait at one node: those of four nodes that are full of watches.
pub(crate) const FEED_POLLS_MAX: usize = 1 << 18;
/// Names in the ring that one poll looks at: about 100 µs of the event loop.
pub(crate) const FEED_LOOKED_MAX: usize = 16_384;
/// Pages of walks that a node serves in one turn, at a fifth of a millisecond each.
pub(crate) const FEED_WALKS_PER_TURN: usize = 8;
/// How long a keyspace's changes are still named after its last poll, in milliseconds. A watch that comes back by then
/// needs no walk.
pub const FEED_FOLLOWED_MS: u64 = 600_000;
