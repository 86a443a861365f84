//! The store's shared limits and intervals, each with its reason. A full resource refuses work rather than grow.

pub mod access;
pub mod audit;
pub mod certs;
pub mod cli;
pub mod door;
pub mod erasure;
pub mod timeouts;
pub mod tls;

use std::time::Duration;

/// Longest key in bytes. Keys live in memory on every owner.
pub const KEY_BYTES_MAX: usize = 1024;
/// Longest key that the engine stores: a hint's key also contains the id of its target node.
pub const STORED_KEY_BYTES_MAX: usize = KEY_BYTES_MAX + 4;
/// Longest value in bytes, by default. Larger ones would hold up a link for too long.
pub const VALUE_BYTES_MAX: usize = 1 << 20;
/// Longest key in bytes in a cluster of [`Profile::Gtstore`](crate::ring::Profile).
pub const PROFILE_KEY_BYTES_MAX: usize = 20;
/// Longest value in bytes in a cluster of [`Profile::Gtstore`](crate::ring::Profile).
pub const PROFILE_VALUE_BYTES_MAX: usize = 1000;

/// Most siblings a coordinator lets a key have before it refuses further puts.
pub const SIBLINGS_MAX: usize = 64;
/// Most bytes of sibling values that a coordinator allows for a key, not counting the new value.
pub const SIBLING_BYTES_MAX: usize = 1 << 20;
/// Most siblings a decoder accepts in one object: the merge of [`REPLICAS_MAX`] copies that are each at the cap.
pub const SIBLINGS_DECODED_MAX: usize = SIBLINGS_MAX * REPLICAS_MAX;
/// Most actors in a key's context after a put. An actor is one incarnation of a node; trimming keeps their number low.
pub const HISTORY_ACTORS_MAX: usize = 512;
/// Most actors a decoder accepts in one version vector: the merge of [`REPLICAS_MAX`] copies that are each at the cap.
pub const ACTORS_MAX: usize = 4096;
/// Most actors in a key's context after a delete. Above [`HISTORY_ACTORS_MAX`], because a delete ends the key's
/// history.
pub const HISTORY_ACTORS_DELETED_MAX: usize = HISTORY_ACTORS_MAX * 9 / 8;
const _: () = assert!(HISTORY_ACTORS_DELETED_MAX * REPLICAS_MAX < ACTORS_MAX);
/// Highest sequence number that a client's context may claim for an actor. No incarnation makes that many writes.
/// The range above is reserved for writes that must exceed a false claim.
pub const CLAIMED_SEQ_MAX: u64 = u64::MAX / 4;
/// Highest wall time in a client's context (the year 6429), so that a higher stamp can always be made.
pub const CLAIMED_STAMP_MS_MAX: u64 = 1 << 47;

/// Most replica slots of a sector.
pub const REPLICAS_MAX: usize = 7;
/// Replica slots of a sector unless the cluster's creator says otherwise.
pub const REPLICAS_DEFAULT: u8 = 3;
/// Most sectors of a cluster: Redis Cluster's count of hash slots.
pub const SECTORS_MAX: usize = 16384;
/// Sectors of a cluster unless its creator says otherwise.
pub const SECTORS_DEFAULT: u16 = 1024;
/// Most nodes a table names, those that left included.
pub const MEMBERS_MAX: usize = 4096;
/// Most membership changes that can be staged at once.
pub const STAGED_MAX: usize = 256;
/// Most transfers listed in one reply.
pub const TRANSFERS_TOLD_MAX: usize = 32_768;
/// How often a node saves its peers' reported log positions, in milliseconds.
pub const LIVES_KEPT_EVERY_MS: u64 = 60_000;
/// Most former incarnations that a data directory remembers and reports to peers. They must fit into one block of
/// the identity file.
pub const FORMER_LIVES_MAX: usize = 300;
/// Most keyspaces of a cluster. Each is a row in the table that every node holds.
pub const KEYSPACES_MAX: usize = 256;
/// Most keyspaces of one kind, eventual or strong, that a cluster can ever create. Ids are not used again, and have
/// three bits fewer than 16: those mark strong keyspaces and the two kinds of hints.
pub const KEYSPACE_IDS_MAX: usize = 1 << 13;
/// How long a started node waits for the manager's table before it answers from its own copy alone, in milliseconds.
/// By its stored table a name may still mean a keyspace that has been deleted or renamed.
pub const TABLE_CHECK_MS: u64 = 500;
/// Longest keyspace name in bytes.
pub const KEYSPACE_NAME_BYTES_MAX: usize = 64;
/// Longest address in bytes: a host name of 255 and a port.
pub const ADDR_BYTES_MAX: usize = 262;
/// The port of a storage node, unless another is named.
pub const NODE_PORT: u16 = 7401;
/// Longest explanation in an error message.
pub const TEXT_BYTES_MAX: usize = 512;

/// Body cap of a frame before the Hello is answered. Small, because the sender is still unknown.
pub const HELLO_BODY_BYTES_MAX: usize = 1024;
/// Body cap of a client's frame: a value, its key, a context and room for the rest.
pub const CLIENT_BODY_BYTES_MAX: usize = VALUE_BYTES_MAX + KEY_BYTES_MAX + CONTEXT_BYTES_MAX + 4096;
/// Body cap of a frame between nodes: a merged object, [`REPLICAS_MAX`] times the object cap.
pub const PEER_BODY_BYTES_MAX: usize =
    REPLICAS_MAX * (SIBLING_BYTES_MAX + VALUE_BYTES_MAX) + CLIENT_BODY_BYTES_MAX;
/// Body cap of a reply to a client: every sibling of an object, or a whole table.
pub const REPLY_BODY_BYTES_MAX: usize = PEER_BODY_BYTES_MAX;
/// Most bytes of an encoded context.
pub const CONTEXT_BYTES_MAX: usize = 32 + ACTORS_MAX * 16;
/// Body cap of a frame between a node and the manager: the largest table.
pub const MANAGER_BODY_BYTES_MAX: usize = 8 << 20;

/// Most requests in flight at a node, coordinated and forwarded together. At 1 ms each this allows over a million
/// requests a second. Beyond it, an immediate `Overloaded` serves the client better.
pub const PENDING_ROWS_MAX: usize = 16384;
/// Most pending rows that owe no reply, in addition to [`PENDING_ROWS_MAX`]. An answered put waits up to
/// [`SETTLE_MS`] for stragglers. With one stalled owner every put does, and this cap then allows 130,000 a second.
/// All rows are scanned when a link is lost.
pub const UNOWED_ROWS_MAX: usize = 4 * PENDING_ROWS_MAX;
/// Most bytes of keys and values held by requests that were forwarded or wait for a disk read. Writes coordinated
/// here are already in the engine and do not count.
pub const PENDING_BYTES_MAX: usize = 256 << 20;
/// Most write ids that a node remembers, as coordinator or replica. They let it deduplicate a repeated request,
/// and recognise a late first attempt whose retry already ran elsewhere. At 100,000 writes a second this covers
/// 2.6 seconds, more than the default timeout. The table grows on demand, to about 25 MiB.
pub const REPLY_TABLE_MAX: usize = 1 << 18;

/// Connections that a process accepts from clients. Each costs a descriptor and a buffer.
pub const CONNECTIONS_MAX: usize = 4096;
/// Connections reserved for other nodes, so that clients cannot make a node unreachable. Each peer uses two.
pub const NODE_CONNECTIONS_MAX: usize = MEMBERS_MAX;
/// Connections that may wait to be accepted on each port. After a restart all clients and nodes dial at once, and a
/// connect that finds the queue full waits a second. Linux lowers this to `net.core.somaxconn`.
pub const ACCEPT_QUEUE_MAX: i32 = 16_384;
/// More bytes than this, queued for a client or in a reply to a forwarder, let smaller replies go first. It is above a
/// turn's small replies to one client.
pub const LARGE_WRITE_BYTES_MIN: usize = 64 << 10;
/// Bytes of large replies written per turn: a millisecond or two of copying.
pub const LARGE_WRITE_BYTES_PER_TURN: usize = 2 << 20;
/// Most bytes of large values that wait for their turn on the links to forwarders. Most are shared with the cache.
pub const HELD_RELAY_BYTES_MAX: usize = 256 << 20;
/// Bytes read from one socket before the next one gets its turn.
pub const READ_BYTES_PER_TURN: usize = 256 << 10;
/// Requests taken from one client per turn; the rest waits in its buffer.
pub const REQUESTS_PER_CONNECTION_PER_TURN: usize = 256;
/// Requests read from all clients per turn. They take about a millisecond, and share the cost of the turn's
/// system calls.
pub const CLIENT_REQUESTS_PER_TURN: usize = 384;
/// Messages read from one link per turn. It covers what a turn of the peer sends even if nothing is batched.
pub const MESSAGES_PER_LINK_PER_TURN: usize = 2 * CLIENT_REQUESTS_PER_TURN;
/// Reads or writes in one batch. A batch holds what one turn brings, so the cap matters only for forwarded requests.
pub const BATCH_REQUESTS_MAX: usize = CLIENT_REQUESTS_PER_TURN;
/// A batch is sent once it has this many bytes. The receiver starts on it only when all of it has arrived.
pub const BATCH_BYTES_MAX: usize = 48 << 10;
/// A get of larger values is not batched. A batch copies values, while a single read shares them with the cache.
pub const BATCHED_VALUE_BYTES_MAX: usize = 16 << 10;
/// Keys whose memory is prefetched together: enough to hide its latency, and few enough to stay in the cache.
pub const PREFETCHED_KEYS: usize = 32;
/// Requests read per turn while most are refused for having waited too long. A refusal takes a few microseconds,
/// and the backlog only drains if refusals outpace arrivals.
pub const STALE_REQUESTS_PER_TURN: usize = 4 * CLIENT_REQUESTS_PER_TURN;
/// Bytes of unacknowledged values at which a node stops reading client requests. This allows several of the
/// largest values per peer, and is far below a link's capacity.
pub const OWED_BYTES_MAX: usize = 16 << 20;
/// Bytes read from all clients together per turn. A peer reads as much from this node in one of its turns, so few
/// writes queue between nodes, and the turn's buffers stay in the processor's cache.
pub const CLIENT_BYTES_PER_TURN: usize = READ_BYTES_PER_TURN;
/// Bytes of unsent replies on a connection at which reading from it stops.
pub const REPLY_BYTES_HIGH: usize = 4 << 20;
/// Most bytes queued on a link to a peer. Above it the link is closed and redialled, and its requests count as lost.
pub const LINK_BYTES_MAX: usize = 64 << 20;
/// How long a new connection may take to say Hello.
pub const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before redialling after a failure, in milliseconds: initial and maximum. It doubles each time.
pub const REDIAL_MS: (u64, u64) = (50, 1000);

/// Least and most time after which a dial also tries the next address of a name, in milliseconds (RFC 8305, section 5).
pub const NEXT_ADDRESS_MS: (u64, u64) = (10, 250);
/// Most host names cached or being resolved: enough for all members.
pub const NAMES_MAX: usize = 2 * MEMBERS_MAX;
/// Most concurrent name lookups. Each takes a thread, for half a minute if no DNS server answers.
pub const LOOKUPS_MAX: usize = 32;

/// Most bytes of log lines that wait for standard error: some 8,000 lines. Further lines are dropped and counted.
pub const LOG_QUEUE_BYTES_MAX: usize = 1 << 20;
/// How long a server that exits waits for its last log lines to be read.
pub const LOG_DRAIN_WITHIN: Duration = Duration::from_secs(1);
/// Log lines of one kind that are shown before the rest is only counted: enough to see how a trouble began.
pub const LOG_REPEATS_MAX: u32 = 10;
/// Interval between the counts of a repeated log line.
pub const LOG_REPEATS_WINDOW: Duration = Duration::from_secs(60);
/// Most kinds of log lines that are told apart: a line about each link of a node in a cluster of a thousand.
pub const LOG_KINDS_MAX: usize = 2048;

/// File descriptors reserved for uses other than connections: open segments and files being written.
pub const OPEN_FILES_RESERVE: u64 = OPEN_SEGMENTS_MAX as u64 + 128;
/// Frames up to this size need no memory reservation, since one read from a connection is this large anyway.
pub const FRAME_BYTES_FREE: usize = 64 << 10;
/// Most bytes of partly received large frames, for clients and for nodes separately. Further frames wait in their
/// sockets. This is over two hundred of the largest values; receiving more at once would not be faster.
pub const ARRIVING_BYTES_MAX: usize = 256 << 20;
/// How long a larger frame may take to arrive, from its header on.
pub const FRAME_TIMEOUT: Duration = Duration::from_secs(30);
/// Most bytes of replies that all clients together may leave unread. Above it, clients with unread replies are not
/// read from, and very slow readers are disconnected. At twice the cap, the client with the largest backlog is
/// disconnected.
pub const UNREAD_BYTES_MAX: usize = 512 << 20;
/// While unread replies are over their cap, a client must read [`UNREAD_BYTES_MIN`] within this time.
pub const UNREAD_TIMEOUT: Duration = Duration::from_secs(60);
/// See [`UNREAD_TIMEOUT`].
pub const UNREAD_BYTES_MIN: usize = 1 << 20;

/// Most HTTP connections. The cap is separate, so that browsers and silent connections cannot crowd out clients
/// and nodes. At the cap, the longest-idle connection is closed to admit a new one.
pub const HTTP_CONNECTIONS_MAX: usize = 2048;
/// Longest head of an HTTP request: a fully percent-encoded key of [`KEY_BYTES_MAX`], a context in hex, and a
/// browser's headers. Contexts grow with actors; one that does not fit needs the native protocol.
pub const HTTP_HEAD_BYTES_MAX: usize = 16 << 10;
/// Header lines of an HTTP request. Browsers send some 20.
pub const HTTP_HEADERS_MAX: usize = 64;
/// Largest body of an HTTP request: a value of [`VALUE_BYTES_MAX`] in base64, and room for the rest of a batch.
pub const HTTP_BODY_BYTES_MAX: usize = 2 << 20;
/// Most bytes buffered by all HTTP connections, in both directions. Above it, bodies and values larger than a
/// request head are refused. Small requests continue, and completed writes are still acknowledged.
pub const HTTP_BYTES_MAX: usize = 128 << 20;
/// How long an HTTP request may take to arrive as a whole, from its first byte on.
pub const HTTP_REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// How long an HTTP connection may be idle. A request that meets our closing fails, so the other side must close
/// first: proxies, load balancers and client pools keep idle connections for one to ten minutes.
pub const HTTP_IDLE_TIMEOUT: Duration = Duration::from_secs(620);
/// How long a client may take to read a response, or each [`HTTP_LEAVING_BYTES_MIN`] of a longer one.
pub const HTTP_RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// Bytes that a slow client must read per [`HTTP_RESPONSE_TIMEOUT`]: the largest value in a minute, or 17 kB/s.
pub const HTTP_LEAVING_BYTES_MIN: usize = VALUE_BYTES_MAX;
/// How long a closing connection is still read from, so that the client receives the final response.
pub const HTTP_LINGER: Duration = Duration::from_secs(2);
/// Most open event streams.
pub const HTTP_STREAMS_MAX: usize = 64;
/// Most recent events kept for later subscribers.
pub const EVENTS_MAX: usize = 200;
/// Most operations in a batch. They are all in flight at once.
pub const BATCH_OPERATIONS_MAX: usize = 1000;
/// Most JSON values in a request body: enough for a full batch with all fields, or a partition of all members. A
/// parsed value takes up to a hundred times its encoded size.
pub const HTTP_JSON_VALUES_MAX: usize = 16 * BATCH_OPERATIONS_MAX;
/// Bytes of values read for one HTTP request at which its further reads are refused. The values are all in memory
/// at once, and are encoded in one turn of the loop.
pub const HTTP_VALUE_BYTES_MAX: usize = 8 << 20;
/// Bytes of unsent events at which a stream is closed because its client has stopped reading.
pub const HTTP_STREAM_BYTES_MAX: usize = 256 << 10;

/// Most bytes of one Redis request, and of the commands of one MULTI. It is well above the largest value, so that one
/// that is too large gets an error and keeps its connection.
pub const REDIS_REQUEST_BYTES_MAX: usize = 8 << 20;
/// Most arguments of a Redis request. Each takes 32 bytes of memory besides its own.
pub const REDIS_ARGUMENTS_MAX: usize = 1 << 18;
/// Longest inline command in bytes, as in Redis.
pub const REDIS_INLINE_BYTES_MAX: usize = 64 << 10;
/// Most bytes of the requests of all Redis clients together. Above it, a client whose large share grows is closed.
pub const REDIS_HELD_BYTES_MAX: usize = 256 << 20;
/// Bytes of unsent replies at which a Redis client's requests wait. Far above [`REPLY_BYTES_HIGH`], because many
/// clients write a whole pipeline before they read, and would never finish.
pub const REDIS_UNSENT_BYTES_MAX: usize = 64 << 20;
/// Keys that one Redis connection may have in flight: at first, and at most.
pub const REDIS_WINDOW_KEYS: (usize, usize) = (16, 256);
/// Keys in flight for all Redis connections at which each gets one command at a time. The rest waits in the sockets.
pub const REDIS_KEYS_IN_FLIGHT_MAX: usize = 2048;
/// A Redis command with more keys does not overlap others of its connection. Comparing their slots would cost more.
pub const REDIS_OVERLAPPING_KEYS_MAX: usize = 32;
/// Fewest commands of a pipeline that run as one transaction: if all read, and otherwise. A write in a transaction
/// costs more than alone and locks its key, which pays only where round trips would dominate.
pub const REDIS_BUNDLE_CALLS_MIN: (usize, usize) = (4, 32);
/// Keys in flight up to which pipelines run as transactions. Beyond it they would fight for locks.
pub const REDIS_BUNDLED_KEYS_MAX: usize = 512;
/// How long replies wait for those to the rest of their pipeline, in milliseconds. A write to a socket costs a third of
/// a command.
pub const REDIS_CORK_MS: u64 = 5;
/// Most memory of those commands. They must stay well within the cap of a transaction.
pub const REDIS_BUNDLE_BYTES_MAX: usize = VALUE_BYTES_MAX / 4;
/// Bytes that are read ahead from a Redis client that does not read its replies yet: two million short commands.
pub const REDIS_READ_AHEAD_BYTES_MAX: usize = 64 << 20;
/// The pause between two attempts of a blocking pop, in milliseconds: initial and maximum. It doubles.
pub const REDIS_POP_PAUSE_MS: (u64, u64) = (5, 100);
/// Most keys of a sector that are looked through for those of one hash slot: a few milliseconds of the loop.
pub const SLOT_LOOKED_MAX: u64 = 1 << 15;
/// Longest name of a Redis client or of its library, in bytes.
pub const REDIS_NAME_BYTES_MAX: usize = 256;
/// Most entries that the slow log can be set to keep.
pub const REDIS_SLOWLOG_ENTRIES_MAX: usize = 4096;
/// How long an ending Redis connection is still read from, so that the client receives the last reply.
pub const REDIS_LINGER: Duration = Duration::from_secs(2);

/// Longest wait of a client's request in its socket before it is refused, in milliseconds; half the request's
/// timeout if that is less. It is below [`CLIENT_HOP_MS`], after which clients leave a silent server. It still
/// covers thousands of requests of tens of microseconds each, because a refused request is soon retried.
pub const ADMISSION_WAIT_MS: u64 = 500;
/// How long a node keeps reporting that it has shed load, in milliseconds.
pub const ADMISSION_TOLD_MS: u64 = 5000;
/// How long shedding must last before it is reported, in milliseconds. A pause of this length restarts the count.
pub const ADMISSION_BURST_MS: u64 = 1000;

/// Default timeout of a request, in milliseconds.
pub const REQUEST_TTL_MS: u32 = 2000;
/// Longest timeout of a request, in milliseconds, so that pending rows are not held for long.
pub const REQUEST_TTL_MS_MAX: u32 = 60_000;
/// Minimum and maximum delay before a read is hedged to another replica, in microseconds. Between them the delay
/// follows the latency of the fastest peers.
pub const HEDGE_DELAY_US: (u64, u64) = (2000, 30_000);
/// The hedge budget: reads needed to earn one hedge.
pub const READS_PER_HEDGE: u32 = 10;
/// Most hedges that can be saved up, so that reads in flight to a node that stalls can quickly go elsewhere.
pub const HEDGES_KEPT_MAX: u32 = 100;
/// Most keys that one message names for removal.
pub const REAPED_AT_ONCE: usize = 4096;
/// Minimum age of a tombstone before it is reaped, in milliseconds. It exceeds the lifetime of any request with
/// its retries ([`REQUEST_TTL_MS_MAX`]) and ordinary clock skew. Age alone never suffices. A member that is down
/// for this long is excluded from reaping: the first deletes that it has missed are then due.
pub const REAP_AFTER_MS: u64 = 600_000;
/// Interval between steps of the scan for keys to reap while it finds few, in milliseconds.
pub const REAP_LOOK_MS: u64 = 200;
/// That interval while it finds many, and between the removals of two batches, in milliseconds.
pub const REAP_BUSY_MS: u64 = 1;
/// Keys examined in one step of that scan: a few times the writes of one turn, in under a millisecond.
pub const REAP_LOOK_KEYS: usize = 2000;
const _: () = assert!(REAP_LOOK_KEYS <= REAPED_AT_ONCE);
/// Keys that the scan may examine at full speed for each that it finds. It speeds up until one key in this many is
/// due where it looks, which is one in twice as many overall.
pub const REAP_LOOKS_PER_FIND: usize = 16;
/// Most key lookups that the scan can save up, to cross shards in which nothing is due.
pub const REAP_LOOKS_SAVED_MAX: usize = 64 * REAP_LOOK_KEYS;
/// Pause after a full scan that found no keys to reap, in milliseconds.
pub const REAP_REST_MS: u64 = 5000;
/// Bytes of keys and contexts at which a batch of keys to reap is full.
pub const REAP_BATCH_BYTES_MAX: usize = 256 << 10;
/// Most batches that await the owners' replies. Enough that round trips do not limit the rate.
pub const REAP_AGREEING_MAX: usize = 16;
/// Most batches that a node holds until a round has fenced them. Every step of the scan looks at all of them.
pub const REAP_BATCHES_MAX: usize = 1024;
/// Most bytes of all batches that wait for a round: a quarter of a million short keys for each node and round.
pub const REAP_HELD_BYTES_MAX: usize = 32 << 20;
/// Bounds on the pause between two fence rounds, in milliseconds. A round costs every member four synced files.
pub const REAP_ROUND_PAUSE_MS: (u64, u64) = (250, 2000);
/// How long a round's leader may be silent before another node begins a round, in milliseconds.
pub const REAP_ROUND_AWAITED_MS: u64 = 4 * REAP_RETRY_MS;
/// Delay after a failed fence round, and the resend interval within a round, in milliseconds.
pub const REAP_RETRY_MS: u64 = 500;
/// Delay before a member is asked again whose older requests had not ended, in milliseconds.
pub const REAP_AGAIN_MS: u64 = 25;
/// Timeout of an agreement, and of one step of a fence round, in milliseconds.
pub const REAP_STEP_MS_MAX: u64 = 10_000;
/// Most shards that a fence round leaves out. They take 256 KiB in a message; with more the round fails.
pub const STRAY_SHARDS_MAX: usize = 1 << 16;
/// Largest accepted jump of a node's fence: two years of rounds at the highest rate.
pub const FENCE_STEP_MAX: u32 = 1 << 28;
/// Most bytes of memory-only values under 16 KiB, regardless of `--cache-bytes`. Their arena addresses 32 GiB, and
/// a value beyond that would be acknowledged but not stored.
pub const PINNED_SMALL_BYTES_MAX: u64 = 30 << 30;
/// Headroom above [`PINNED_SMALL_BYTES_MAX`] for copies from peers, so that a chunk still fits, however often it
/// is resent.
pub const PINNED_SMALL_BYTES_OVER: u64 = 1 << 30;
/// Headroom for copies of memory-only values, beyond 1.25 times `--cache-bytes`. In a small cache the shared pages
/// (at least one for each of 64 size classes) would use up that quarter.
pub const PINNED_BYTES_OVER: u64 = 8 << 20;
/// Records of removed keys in the log at which old segments are compacted to get rid of them. Such a record is
/// needed only while the log may hold an older record of its key.
pub const STATEMENTS_MAX: u64 = 1 << 16;
/// Stored keys that allow the log one more record of a removed key. Purging those records takes a pass over the
/// whole log, which must not become more frequent as the log grows.
pub const KEYS_PER_STATEMENT: u64 = 8;
/// A context is trimmed once its entries outnumber its siblings by this much.
pub const CONTEXT_GROWN: usize = 8;

/// How long an answered request goes on collecting stragglers, in milliseconds. Bounds the rows that
/// one stalled owner can tie up: see [`UNOWED_ROWS_MAX`].
pub const SETTLE_MS: u64 = 500;
/// How often a coordinator checks whether the write that replaced its own now outranks a concurrent one, in
/// milliseconds. About the duration of one write.
pub const OVERTAKEN_LOOK_MS: u64 = 5;
/// Least time that a forwarder waits for the coordinator of an eventual key before it tries the next, in milliseconds.
pub const FORWARD_HOP_MS: u64 = 400;
/// How long beyond a round trip an awaited peer may be silent before it is probed, and new eventual requests go to
/// other owners, in milliseconds. So short a silence does not justify retrying a write elsewhere.
pub const FORWARD_LOOK_MS: u64 = 50;
/// Most time that a forwarder holds back from the coordinator's deadline, in milliseconds, so that the final reply
/// can arrive. Below [`CLIENT_GRACE_MS`], which covers the whole return path.
pub const FORWARD_GRACE_MS: u32 = 50;
/// How long routing avoids a peer after an unanswered request, in milliseconds.
pub const PEER_SUSPECT_MS: u64 = 1000;
/// How long after a peer's last answer it is probed, in milliseconds.
pub const PROBE_MS: u64 = 500;
/// Minimum interval between liveness checks, in milliseconds.
pub const WATCH_MS: u64 = 100;
/// How long a peer may be silent before other peers are asked about it, in milliseconds. Allows half a second for
/// a probe's round trip.
pub const PEER_SILENT_MS: u64 = 1000;
/// Timeout for asking other peers about a silent one, in milliseconds. They are asked twice, so a peer that stops
/// answering is marked down after at most `PEER_SILENT_MS + 2 * PEER_ASK_MS + WATCH_MS`.
pub const PEER_ASK_MS: u64 = 500;
/// How long a node that starts before the others stays unready, in milliseconds. Nodes that are started together have
/// met by then.
pub const READY_ALONE_AFTER_MS: u64 = 5000;
/// How long `/readyz` waits for the manager's view, in milliseconds. Orchestrators give a probe one second.
pub const READY_MANAGER_WAIT_MS: u32 = 500;
/// How often other peers are asked again about one that stays silent, in milliseconds.
pub const PEER_ASK_AGAIN_MS: u64 = 2000;
/// How many peers are asked about a silent one (SWIM's k).
pub const PEERS_ASKED: usize = 3;
/// If a liveness check is this late, in milliseconds, the node assumes that it was stalled itself and could not
/// hear its peers.
pub const STALL_MS: u64 = 300;
/// How often a node gossips with a random peer, in milliseconds.
pub const GOSSIP_MS: u64 = 1000;
/// Most bytes of hints that a node keeps per target: ten minutes of missed writes at 100 KiB/s. Anti-entropy
/// repairs the rest.
pub const HINT_BYTES_MAX: u64 = 64 << 20;
/// Bytes charged per hint in addition to its key and values.
pub const HINT_OVERHEAD_BYTES: u64 = 64;
/// Keys looked at in one turn for hints to deliver.
pub const HINTS_WALKED_PER_TURN: usize = 1000;
/// Delay between passes over undelivered hints, in milliseconds.
pub const HINT_RETRY_MS: u64 = 1000;
/// How long a fallback that had no room for a hint is assumed to be full, in milliseconds. Meanwhile writes that
/// need it are refused. The interval is long because the write that probes it again may end as "outcome unknown",
/// and because hints rarely shrink while their target is down.
pub const KEEPER_FULL_MS: u64 = 10_000;
/// Interval between anti-entropy rounds, in milliseconds. A round costs 20 bytes per sector if nothing differs.
pub const COMPARE_EVERY_MS: u64 = 10_000;
/// Least time between two steps of a comparison, in milliseconds.
pub const COMPARE_STEP_MS: u64 = 2;
/// Delay after a failed anti-entropy step, in milliseconds.
pub const COMPARE_RETRY_MS: u64 = 1000;
/// Most shards in one comparison.
pub const COMPARE_PLACES_MAX: usize = 1024;
/// Most keys whose hashes one message lists: a megabyte.
pub const LISTED_KEYS_MAX: usize = 65_536;
/// Unanswered requests in flight above which anti-entropy yields to clients.
pub const REQUESTS_BEFORE_REPAIR: usize = 256;
/// Longest time that anti-entropy yields before taking a step anyway, in milliseconds.
pub const REPAIR_STEP_MS_MAX: u64 = 1000;
/// Most fallbacks that one request uses.
pub const FALLBACKS_MAX: usize = 8;

/// Most duplicate requests that wait for one write in flight and get its reply. The latest are kept, since a
/// client waits for only one or two of its attempts.
pub const ASKERS_MAX: usize = 4;
/// Most heartbeats in one gossip message. In a larger cluster each message carries a different subset.
pub const GOSSIP_RUMORS_MAX: usize = 64;
/// How far ahead of wall time a remote stamp may drag a clock, in milliseconds.
pub const CLOCK_DRAG_MS_MAX: u64 = 500;

/// How far a client's stamp may be ahead of the coordinator's wall time, in milliseconds: a day. No working clock
/// is that wrong, so coordinators never disagree about it. It only stops a broken client from exhausting the stamp
/// range.
pub const STAMP_AHEAD_MS_MAX: u64 = 86_400_000;

/// Log size, in percent of live data, above which compaction runs. Including the segments being written and
/// rewritten, the log then stays below twice the live data.
pub const SPACE_PERCENT_MAX: u64 = 170;
/// The compaction threshold while the disk is nearly full, so that garbage never causes a put to be refused. It is
/// above 100 because every batch has a few bytes of overhead.
pub const SPACE_PERCENT_TIGHT: u64 = 105;
/// Segments' worth of garbage tolerated while the disk has room. If a few keys are overwritten repeatedly, a
/// segment left alone becomes all garbage and is deleted without being read. This few barely slow down a start.
pub const GARBAGE_SEGMENTS: u64 = 4;
/// Bytes read at once for compaction and scrubbing: about a thousand small records, whose handling
/// takes a millisecond of the loop.
pub const SCAN_BYTES: u32 = 128 << 10;
/// Most cache chunks evicted per turn. This exceeds what one turn can read from sockets; a large value is one chunk.
pub const CACHE_CHUNKS_PER_TURN: usize = 256;
/// Bytes of the log that the scrub reads in a second: a terabyte in three days.
pub const SCRUB_BYTES_PER_SECOND: u64 = 4 << 20;
/// Least time between two rounds of the scrub, in milliseconds: a day.
pub const SCRUB_EVERY_MS: u64 = 86_400_000;
/// Keys handled per turn when finding those in a damaged log range, or removing those of dropped sectors: a tenth
/// of a millisecond.
pub const SWEEP_KEYS_PER_TURN: usize = 500;
/// Longest wait for the next turn while keys of dropped sectors remain, in milliseconds. No space is reclaimed
/// until they are gone, and an idle node has few turns.
pub const SWEEP_EVERY_MS: u64 = 1;

/// A segment of the commit log is sealed at this many bytes.
pub const SEGMENT_BYTES: u64 = 64 << 20;
/// Bytes preallocated at a time for a segment, so that a small sync rarely waits for the file system's journal.
/// Kept low for small disks; unused space is released when the segment is sealed.
pub const SEGMENT_ROOM_BYTES: u64 = 1 << 20;
/// Unsynced bytes at which the log thread syncs unasked, so that no sync takes long: a tenth of a second on a slow
/// disk.
pub const UNSYNCED_BYTES_MAX: usize = 8 << 20;
/// Bytes that the loop itself hands to the file system in one turn; more goes to the log thread.
pub const LOOP_WRITE_BYTES_MAX: usize = 1 << 20;
/// Queue length at which the log thread is taken to be stuck in a sync. The loop then writes records that await a
/// sync itself.
pub const REQUESTS_QUEUED_HIGH: usize = 256;
/// Queue length of the log thread at which the process exits. Writes are refused much earlier, at
/// [`WAITING_REQUESTS_MAX`], so only a disk that has stopped altogether gets here.
pub const REQUESTS_QUEUED_MAX: usize = 2 * PENDING_ROWS_MAX;
/// Unwritten log bytes at which writes are refused: one second of a fast disk. Nothing else bounds writes from
/// peers, whose quorums may not need this node. Each waiting value is in memory twice: in its record and in the
/// cache.
pub const WAITING_BYTES_MAX: u64 = 256 << 20;
/// Outstanding disk requests at which writes are refused. Each turn of the loop makes one or more, however small.
pub const WAITING_REQUESTS_MAX: usize = REQUESTS_QUEUED_MAX / 4;
/// Smallest configurable segment size. Below it, files would outnumber records.
pub const SEGMENT_BYTES_MIN: u64 = 64 << 10;
/// Largest configurable segment size. A segment is compacted as a whole.
pub const SEGMENT_BYTES_MAX: u64 = 1 << 30;
/// Minimum and maximum of the default disk reserve, which is 1 % of the file system. Puts are refused below the
/// reserve. It only has to leave room for deletes and compaction, so it need not grow with a large disk.
pub const DISK_RESERVE_BYTES: (u64, u64) = (64 << 20, 4 << 30);
/// The default reserve is at most this fraction of the disk, so that a small disk is not all reserve.
pub const DISK_RESERVE_PART: u64 = 4;
/// By default a segment is at most this fraction of the disk, so that compaction has sealed segments to reclaim, and
/// room in the reserve to rewrite one.
pub const DISK_SEGMENT_PART: u64 = 16;
/// Minimum and maximum of the part of the reserve that is allocated in advance: enough for many deletes, and to
/// compact a segment.
pub const SPARE_BYTES: (u64, u64) = (4 << 20, SEGMENT_BYTES);
/// Space allocated in advance for the next start, whose few small writes need room on a copy-on-write file system.
pub const START_SPARE_BYTES: u64 = 1 << 20;
/// Most queued disk reads of values: more than the requests in flight can wait for.
pub const VALUE_READS_MAX: usize = 4 * PENDING_ROWS_MAX;
/// Reads of background work that may be queued. Compaction and scrubbing ask for a few at a time.
pub const BACKGROUND_READS_MAX: usize = 256;
/// Largest read that the loop itself copies out of the page cache.
pub const READ_AT_ONCE_BYTES_MAX: usize = 256 << 10;
/// Segments kept open for reading. Each costs a descriptor, of which a process often has 1024.
pub const OPEN_SEGMENTS_MAX: usize = 128;
/// Largest body of a log record.
pub const RECORD_BYTES_MAX: usize = PEER_BODY_BYTES_MAX;

/// Bytes of objects in one transfer chunk, so that bulk never holds a link for long. A single
/// larger object travels alone.
pub const TRANSFER_CHUNK_BYTES: usize = 64 << 10;
/// Sectors that a node streams to one receiver at once, so that sending overlaps with the receiver's syncs. More
/// would only queue there, ahead of client requests.
pub const TRANSFERS_TO_ONE: usize = 4;
/// Delay before a stream that cannot go on is tried again, in milliseconds.
pub const TRANSFER_RETRY_MS: u64 = 1000;
/// Delay before a refused chunk is resent, in milliseconds. Short, because the two nodes' tables differ only briefly.
pub const TRANSFER_AGAIN_MS: u64 = 50;
/// Minimum, initial and maximum rate of sector transfers, which adapts to the latency of client requests.
pub const TRANSFER_BYTES_PER_SECOND: (u64, u64, u64) = (1 << 20, 4 << 20, 1 << 30);
/// Milliseconds per second in which transfers pause, to measure request latency without them.
pub const TRANSFER_REST_MS: u64 = 150;
/// How often a node looks for copies that it no longer owns, in milliseconds.
pub const LEFTOVERS_LOOK_MS: u64 = 1000;
/// Minimum interval between drops of copies that a node no longer owns, in milliseconds. Each drop starts a new
/// incarnation, and contexts grow with incarnations.
pub const LEFTOVERS_EVERY_MS: u64 = 30_000;
/// The pause between two searches for data of deleted keyspaces, in milliseconds.
pub const DELETED_LOOK_MS: u64 = 250;
/// Shards of a deleted keyspace that one turn drops. Each takes a log record; its keys are freed later.
pub const DELETED_SHARDS_PER_TURN: usize = 8;
/// Keys of a deleted strong keyspace that one turn searches for open transactions: a fifth of a millisecond.
pub const DRAINED_KEYS_PER_TURN: usize = 2000;
/// Length of one interval in a node's metrics history, in milliseconds.
pub const FIGURE_STEP_MS: u64 = 5000;
/// Intervals in a node's metrics history: 15 minutes, at about 700 bytes each.
pub const FIGURE_STEPS_MAX: usize = 180;
/// Most entries in one `dump` reply.
pub const DUMP_ENTRIES_MAX: usize = 1000;
/// Most keys that one page of a `dump` scans for a prefix: a fifth of a millisecond.
pub const DUMP_LOOKED_MAX: usize = 2000;
/// Most bytes in one `dump` reply.
pub const DUMP_BYTES_MAX: usize = 1 << 20;

/// Most commands and keyspace creations queued for the manager's next table. The queue is drained five times a
/// second, so it only fills while the disk is full or hangs. Entries may be large.
pub const WISHES_MAX: usize = 256;
/// How long the manager gathers joins before it plans for them together, in milliseconds.
pub const PLAN_SETTLE_MS: u64 = 200;
/// Least time between two epochs, so that tables never flood the cluster, in milliseconds.
pub const EPOCH_GAP_MS: u64 = 200;
/// Minimum interval between epochs that only record finished moves while others continue, in milliseconds. Every
/// node stores each table, and writes wait for its disk meanwhile.
pub const ARRIVALS_GAP_MS: u64 = 5000;
/// How long a restarted manager waits for the first member before it changes anything, in milliseconds. Machines
/// that boot together are not up at the same moment. The wait is bounded so that new nodes can join if all members
/// are dead.
pub const MEMBERS_AWAITED_MS: u64 = 30_000;
/// Window for counting operations per sector, in milliseconds: long enough for a steady rate, short enough to show
/// a change.
pub const HEAT_WINDOW_MS: u64 = 30_000;
/// How often a node reports to the manager, in milliseconds.
pub const REPORT_MS: u64 = 500;
/// How long a node may be silent before the manager shows it as down, in milliseconds.
pub const REPORT_STALE_MS: u64 = 2000;

/// Most calls in flight at a client. Equal to a node's limit, since more would only queue there.
pub const CLIENT_CALLS_MAX: usize = PENDING_ROWS_MAX;
/// Most unused stores that a `SharedStore` keeps. Each holds connections, which a burst of threads must give back.
pub const IDLE_STORES_MAX: usize = 64;
/// Bytes of keys and values that a client's calls may hold at once.
pub const CLIENT_BYTES_MAX: usize = 64 << 20;
/// How long a client waits for a reply or a welcome before it suspects the server, in milliseconds. More than
/// twice [`FORWARD_HOP_MS`], so that a forwarder can try two coordinators.
pub const CLIENT_HOP_MS: u64 = 1000;
/// The longest round trip that is served, in milliseconds, between nodes and from a client to them. It leaves a
/// quarter of [`FORWARD_HOP_MS`] for the work, and a client's connect and handshake within [`CLIENT_HOP_MS`].
pub const ROUND_TRIP_MS_MAX: u64 = 300;
/// How long a client waits for a welcome before it also dials another server, in milliseconds: two long-distance
/// round trips without packet loss. A client waits a third of its call timeout if that is less.
pub const CLIENT_HEDGE_MS: u64 = 300;
/// Most retries that a client may make in a burst. The sustained budget is a tenth of its requests.
pub const CLIENT_RETRY_BURST: u32 = 32;
/// Most retries of one call after refusals. A node tries every owner before it refuses, so more are unlikely to help.
pub const CLIENT_RETRIES_MAX: u8 = 4;
/// Backoff before a refused call is retried, in milliseconds: initial and maximum. It doubles, and half of it is
/// jitter.
pub const CLIENT_RETRY_MS: (u64, u64) = (20, 200);
/// Least time left for a retry to be worth making, in milliseconds.
pub const CLIENT_RETRY_WORTH_MS: u32 = 250;
/// Most time that a client waits beyond the deadline it gives to servers, in milliseconds, so that the final reply
/// can arrive.
pub const CLIENT_GRACE_MS: u32 = 100;
/// How long a client that found no server waits before it tries again, in milliseconds.
pub const CLIENT_ASK_AGAIN_MS: u64 = 100;
/// Age of its contacts at which a client asks for others when a node cannot serve it, in milliseconds.
pub const CLIENT_CONTACTS_KEPT_MS: u64 = 1000;
/// The lease of a lock, in milliseconds. A shorter one would not outlast a change of leader.
pub const LOCK_LEASE_MS: std::ops::RangeInclusive<u32> = 1000..=86_400_000;
/// A leader that looks at a lease writes what is left of it once this many milliseconds have passed. The next leader
/// goes on from there.
pub const LEASE_COUNTED_MS: u64 = 1000;
/// Pause between the reads of a client that waits for a lock, in milliseconds: initial and maximum. It doubles.
pub const LOCK_POLL_MS: (u64, u64) = (5, 100);
/// With `fastest` routing, one in this many requests goes to a random owner.
pub const CLIENT_EXPLORE_ONE_IN: u64 = 32;

/// Longest zone name in bytes. Every member's zone is part of the table.
pub const ZONE_BYTES_MAX: usize = 64;

/// Largest value in the log: a strong key's, its receipts, and the writes of the transaction that has locked it.
pub const STORED_VALUE_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX + (64 << 10);
/// Largest value in a reply: a client's, or the values that a transaction has read with the rest of its results.
pub const CARRIED_BYTES_MAX: usize = VALUE_BYTES_MAX + (16 << 10);
/// How long a strong key remembers a command, so that a retry is applied once. Five times the default deadline.
pub const RECEIPT_MS: u64 = 10_000;
/// Clients whose latest command a strong key remembers. Their receipts are written with each change: 42 KiB at most.
pub const RECEIPTS_MAX: usize = 1024;
/// Requests for one strong key that share a proposal. Their receipts must outlast the next proposal.
pub const CALLS_PER_PROPOSAL: usize = RECEIPTS_MAX / 2;
/// How far the stamp of a write to a strong key may be ahead of the cluster's time.
pub const STRONG_STAMP_AHEAD_MS: u64 = 2000;
/// When a proposal is first sent again to an owner that has not voted: at least, and at most. Between them it follows
/// the latest rounds.
pub const PROPOSE_AGAIN_MS: (u64, u64) = (400, 2000);
/// How long a leader waits for a register from its disk or its peers. Half the default deadline leaves time for both.
pub const FETCH_MS: u64 = 1000;
/// The mean pause before an election after one failed term, and after many if rounds are quick.
pub const ELECTION_PAUSE_MS: (u64, u64) = (8, 128);
/// The rounds that a rival needs for its first write. If they are slow, they set that pause.
pub const ELECTION_PAUSE_ROUNDS: u64 = 3;
/// Least time between two looks at the deadlines and pauses of all strong requests.
pub const QUEUE_LOOK_MS: u64 = 4;
/// The pause between two steps of the sweep over strong shards, and between two passes.
pub const STRONG_SWEEP_MS: (u64, u64) = (5, 1000);
/// Shards visited in one step of that sweep.
pub const STRONG_SWEEP_SHARDS: usize = 128;
/// Keys walked in one step of that sweep: about a quarter of a millisecond.
pub const STRONG_SWEEP_KEYS: usize = 2000;
/// Most bytes of keys that one checkpoint removes. Requests for its shard wait meanwhile.
pub const CHECKPOINT_KEY_BYTES_MAX: usize = 512 << 10;
/// How often the other clocks are read, if there is a strong keyspace.
pub const CLOCK_ASK_MS: u64 = 1000;
/// How often they are read otherwise, only to report clocks that differ.
pub const CLOCK_WATCH_MS: u64 = 5000;
/// A clock that is further from the cluster's is reported. Twice the error of a reading, and far above NTP's.
pub const CLOCK_OFFSET_MS_MAX: u64 = 1000;
/// A slower reading of a clock is ignored. A key may end twice this late.
pub const CLOCK_REPLY_MS_MAX: u64 = 500;
/// How long the last reading of a silent clock counts. Clocks drift apart by some 30 ms in that time.
pub const CLOCK_READING_KEPT_MS: u64 = 600_000;
/// A larger jump of the wall clock against the monotonic one voids all readings.
pub const CLOCK_STEP_MS: u64 = 250;
/// Two clocks without a third give the cluster's time if they are this close.
pub const CLOCKS_AGREE_MS: u64 = 1000;

/// Most keys of a transaction. Each is locked and unlocked, so it costs two writes.
pub const TRANSACTION_KEYS_MAX: usize = 128;
/// Most comparisons of a transaction, and most operations of each of its branches.
pub const TRANSACTION_OPS_MAX: usize = 4 * TRANSACTION_KEYS_MAX;
/// Most prepared transactions of a keyspace. One register lists them, and is written for each.
pub const PREPARED_MAX: usize = 1024;
/// How long a read, and a write, waits for a lock before its holder's record is asked, in milliseconds. The answer
/// lets a read go on, but a write only if the holder has died.
pub const LOCK_ASK_MS: (u64, u64) = (20, 250);
/// How long a record may take to answer before it is asked again, in milliseconds.
pub const INQUIRY_AGAIN_MS: u64 = 500;
/// Bounds on the age of a lock at which a request that waits for it aborts its run, in milliseconds. Between them it is
/// half the transaction's timeout, or four phases if that is more: runs that abort each other early never finish.
pub const LOCK_BREAK_MS: (u32, u32) = (1000, 5000);
/// Age at which the sweep looks after a lock or an unfinished record that nobody waits for, in milliseconds.
pub const STUCK_MS: u64 = 5000;
/// Most of those that one walk through a shard takes up.
pub const STUCK_AT_ONCE: usize = 1024;
/// How long a leader keeps a step of a transaction after its coordinator has last sent it, in milliseconds.
pub const STEP_MS: u64 = 1000;
/// Least and most time after which an unanswered step is sent again, in milliseconds. It follows the latest phases.
pub const STEP_AGAIN_MS: (u64, u64) = (400, 800);
const _: () = assert!(STEP_AGAIN_MS.1 < STEP_MS);
/// Bytes of replies to steps that a leader sends at once. Further steps that read values are refused as overload.
pub const STEP_REPLY_BYTES_MAX: usize = LINK_BYTES_MAX / 2;
/// The pause before a refused step is sent to the next owner, in milliseconds. It doubles, up to four times.
pub const STEP_PAUSE_MS: u64 = 10;
/// Failures of a step at which an undecided transaction gives up and unlocks: one for each of three owners, and one.
pub const STEP_TRIES_MAX: u8 = 4;
/// How long a node tries to unlock a transaction's keys before it leaves them to others, in milliseconds.
pub const FINISH_MS: u64 = 2000;
/// Most aborted runs that a transaction's record lists. One more ends the transaction.
pub const ABORTED_RUNS_MAX: usize = 128;
/// Age at which `health` reports a prepared transaction as a problem. A working coordinator decides far sooner.
pub const PREPARED_OVERDUE_MS: u64 = 60_000;
/// First phases that an HTTP follower remembers: two entries each for more than a leader has in flight.
pub const FOLLOWER_VOTES_MAX: usize = 256;
/// Runs of a transaction's closure before it ends as a conflict.
pub const CLOSURE_RUNS_MAX: u32 = 64;
/// The longest pause before a closure is run again, in milliseconds: initial and maximum. It doubles.
pub const CLOSURE_PAUSE_MS: (u64, u64) = (2, 100);

/// Largest reply of a Redis command, in bytes of memory. It holds the longest list, a million empty elements.
pub const REDIS_REPLY_BYTES_MAX: usize = 64 << 20;
/// Bytes of new values after which the commands of one MULTI may write no more. So much could not be committed, and
/// each short COPY would take more memory.
pub const REDIS_CHANGED_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX;
/// Work after which further Redis commands for a key are left to the next batch, in steps of about a nanosecond.
pub const REDIS_BATCH_STEPS: usize = 4_000_000;
/// Most work of one Redis command or MULTI, in those steps. Peers take a node for dead that is busy much longer.
pub const REDIS_STEPS_MAX: usize = 250_000_000;
/// Longest pattern of KEYS, MATCH and the like, in bytes. A match may take this many steps for each byte of a name.
pub const REDIS_PATTERN_BYTES_MAX: usize = KEY_BYTES_MAX;
/// Most members that SRANDMEMBER and the like draw with repetition. A short request would otherwise fill the memory.
pub const REDIS_PICKS_MAX: usize = 100_000;
/// Longest lock script in bytes, comments included: five times the longest known one. Each EVAL reads all of it.
pub const REDIS_SCRIPT_BYTES_MAX: usize = 4096;
/// Most spellings of lock scripts that a node remembers for EVALSHA. A client sends a forgotten one again.
pub const REDIS_SCRIPTS_MAX: usize = 256;

/// Most keys of a Redis MULTI. Clients wrap whole pipelines in one. All its steps begin in one turn of the loop.
pub const REDIS_TRANSACTION_KEYS_MAX: usize = 10_000;
const _: () = assert!(REDIS_TRANSACTION_KEYS_MAX < PENDING_ROWS_MAX);
/// How long a request for a Redis command is repeated, in milliseconds. It covers a change of leader and ends before
/// clients give up, which many do after five seconds.
pub const REDIS_RETRY_MS: u64 = 4000;
const _: () = assert!(REDIS_RETRY_MS + (REQUEST_TTL_MS as u64) < RECEIPT_MS);
/// The pause before such a request is repeated, in milliseconds: initial and maximum. It doubles.
pub const REDIS_PAUSE_MS: (u64, u64) = (2, 64);
/// Most Redis commands for one key that travel to its leader together.
pub const REDIS_BATCH_CALLS_MAX: usize = 1024;
/// Bytes of arguments, or of replies, at which the remaining commands are left to the next batch.
pub const REDIS_BATCH_BYTES: usize = 256 << 10;
/// Most bytes of the encoded replies to one batch. They must fit a message between nodes.
pub const REDIS_BATCH_REPLY_BYTES_MAX: usize = 8 << 20;
const _: () = assert!(REDIS_BATCH_REPLY_BYTES_MAX + VALUE_BYTES_MAX < PEER_BODY_BYTES_MAX);
/// Most bytes of replies that a key keeps for retries. They are written with each change of the key.
pub const REDIS_RECEIPT_BYTES_MAX: usize = 16 << 10;
/// Bytes of replies to keep at which the remaining writes are left to the next batch, so that four nodes' replies fit.
pub const REDIS_RECEIPT_BYTES: usize = REDIS_RECEIPT_BYTES_MAX / 4 - 64;
/// Most bytes of replies that the leaders hold for one transaction, which can use a sixteenth. Each key gets an equal
/// share, so the rest allows for keys of different sizes. Its values may also grow this much beyond its commands.
pub const REDIS_TRIAL_BYTES_MAX: usize = 16 * VALUE_BYTES_MAX;
/// Values that one Redis command reads at once.
pub const REDIS_FETCHES_MAX: usize = 64;
/// Most bytes of values that a command combines. Decoded, a collection may take twelve times its bytes.
pub const REDIS_COMBINED_BYTES_MAX: usize = 16 * VALUE_BYTES_MAX;
/// Requests for single keys that one Redis command has in flight, as FLUSHDB does.
pub const REDIS_FAN_OUT_MAX: usize = 1000;
/// How far the cluster's time may go back without WATCH missing a key that came and went, in milliseconds.
pub const REDIS_WATCH_SLACK_MS: u64 = 2000;
/// Most keys that a scan asks of one node: a megabyte at most.
pub const SCAN_KEYS_MAX: u16 = 1000;
/// Keys and tombstones that a node walks for one page of a scan, or for an estimate: about half a millisecond.
pub const SCAN_LOOKED_MAX: usize = 4096;
/// Pages that one SCAN fetches before it answers with fewer keys than were asked for.
pub const SCAN_PAGES_MAX: usize = 8;
