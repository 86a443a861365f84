//! The limits and intervals that this crate uses or that several crates share, each with its reason. The others are in
//! the `limits.rs` of the crate that uses them. A full resource refuses work rather than grow.

pub mod access;
pub mod activity;
pub mod backup;
pub mod bundle;
pub mod certs;
pub mod channels;
pub mod cli;
pub mod erasure;
pub mod links;
pub mod members;
pub mod tls;
pub mod watch;

use std::time::Duration;

/// Longest key in bytes. Keys live in memory on every owner.
pub const KEY_BYTES_MAX: usize = 1024;
/// Longest value in bytes, by default. Larger ones would hold up a link for too long.
pub const VALUE_BYTES_MAX: usize = 1 << 20;
/// Longest string, command and MULTI of Redis clients in bytes, unless their keyspace sets another limit. It is large
/// enough for the pages that web frameworks cache.
pub const LARGE_VALUE_BYTES_DEFAULT: usize = 8 << 20;
/// The highest limit on Redis values that a keyspace may set below level 12, or whatever memory the nodes have, in
/// bytes. The limits of a step always allow for a value that long. Each write of one blocks the event loop and a link
/// for about 100 ms.
pub const LARGE_VALUE_BYTES_HIGH: usize = 16 << 20;
/// The highest limit on Redis values that a keyspace may set, in bytes. It has room for the archives of programs that
/// Ray keeps in Redis.
pub const LARGE_VALUE_BYTES_MAX: usize = 64 << 20;
/// A limit above [`LARGE_VALUE_BYTES_HIGH`] is set only if each node has room in its memory for this many such values.
/// A value is in memory several times while it is written, and the cache takes much of that room.
pub const LARGE_VALUE_ROOM_COPIES: u64 = 16;
/// Bytes allowed for the key and the options, in addition to the longest value, in a command or a reply.
pub const BESIDE_VALUE_BYTES: usize = 16 << 10;
/// Most bytes of the encoded Redis commands in one request, and largest restored value.
pub const LARGE_COMMAND_BYTES_MAX: usize = LARGE_VALUE_BYTES_MAX + BESIDE_VALUE_BYTES;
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
/// Most entries (node incarnations) that a decoder accepts in one version vector. It allows for the merge of
/// [`REPLICAS_MAX`] copies whose vectors each have the most entries that a coordinator permits.
pub const ACTORS_MAX: usize = 4096;

/// Most copies of a key, which is the highest replication factor N.
pub const REPLICAS_MAX: usize = 7;
/// Most sectors, the slices of the hash space that are assigned to nodes. It equals Redis Cluster's number of hash
/// slots.
pub const SECTORS_MAX: usize = 16384;
/// Sectors of a cluster unless its creator says otherwise.
pub const SECTORS_DEFAULT: u16 = 1024;
/// Most groups with one number of copies whose leaders the table records. It covers the default number of sectors,
/// before and after their moves. Above this limit no leaders are recorded, and each group keeps its default leader.
/// With more than 2,048 groups, the default leaders are spread about evenly.
pub const DEALT_GROUPS_MAX: usize = 2048;
/// Most members that the cluster's table lists. Members that have left are dropped from it to make room for new ones.
pub const MEMBERS_MAX: usize = 4096;
/// Once the table lists this many former members, the next join removes the older half of them.
pub const FORMER_MEMBERS_MAX: usize = 128;
/// Most nodes listed in the record of a keyspace's data loss. The records of all keyspaces must fit in the table.
pub const LOST_HOLDERS_MAX: usize = 1024;
/// Most membership changes that can be staged at once.
pub const STAGED_MAX: usize = 256;
/// Most transfers listed in one reply.
pub const TRANSFERS_TOLD_MAX: usize = 32_768;
/// Most former incarnations that a data directory remembers and reports to peers. A node draws a new incarnation, a
/// random id, at each start. The list must fit into one block of the identity file.
pub const FORMER_LIVES_MAX: usize = 300;
/// Most keyspaces of a cluster. Each is a row in the table that every node holds.
pub const KEYSPACES_MAX: usize = 512;
/// The number of Redis' numbered databases, which are the keyspaces `redis-0` to `redis-255`.
pub const REDIS_DATABASES: usize = 256;
/// The number of databases that Redis has by default, and that clients can select below level 12.
pub const REDIS_DATABASES_DEFAULT: u8 = 16;
/// Most keyspaces of one kind, eventual or strong, that a cluster can ever create. Ids are never reused, and have 13
/// bits: the other three of the 16 mark strong keyspaces and the two kinds of hints.
pub const KEYSPACE_IDS_MAX: usize = 1 << 13;
/// A Redis flush normally replaces a strong keyspace by an empty one with a new id. Once this many ids are used, it
/// deletes the keys one by one instead, so that the remaining ids are left for operators.
pub const FLUSH_IDS_MAX: usize = KEYSPACE_IDS_MAX / 4 * 3;
/// A keyspace that a flush has replaced is kept (draining) until its transactions have ended, which an unreachable
/// owner can delay without limit. Once this many are kept, a flush deletes keys one by one instead.
pub const FLUSH_DRAINING_MAX: usize = 16;
/// Most recently read keys that one message reports for eviction: 24 KiB. Reads beyond that are not reported, and so do
/// not protect their keys from eviction.
pub const READS_TOLD_MAX: usize = 4096;
/// Longest keyspace name in bytes.
pub const KEYSPACE_NAME_BYTES_MAX: usize = 64;
/// Longest address in bytes: a host name of 255 and a port.
pub const ADDR_BYTES_MAX: usize = 262;
/// The port of a storage node, unless another is named.
pub const NODE_PORT: u16 = 7401;
/// Longest explanation in an error message.
pub const TEXT_BYTES_MAX: usize = 512;

/// Body cap of a client's frame: a value, its key, a context and room for the rest.
pub const CLIENT_BODY_BYTES_MAX: usize = VALUE_BYTES_MAX + KEY_BYTES_MAX + CONTEXT_BYTES_MAX + 4096;
/// The largest frame body, in bytes, from a client that supports per-keyspace value limits. Such a client may restore
/// or copy a value above the usual 1 MiB.
pub const LARGE_CLIENT_BODY_BYTES_MAX: usize = CLIENT_BODY_BYTES_MAX + LARGE_VALUE_BYTES_MAX;
/// Body cap of a frame between nodes: the largest write set of a strong keyspace, plus a few megabytes of others.
pub const PEER_BODY_BYTES_MAX: usize = STRONG_FRAME_BYTES_MAX + (4 << 20);
// A merged object fits too, even if each of its copies was at the cap.
const _: () = assert!((REPLICAS_MAX + 1) * (SIBLING_BYTES_MAX + VALUE_BYTES_MAX) < PEER_BODY_BYTES_MAX);
/// Most bytes of an encoded context.
pub const CONTEXT_BYTES_MAX: usize = 32 + ACTORS_MAX * 16;
/// Body cap of a frame between a node and the manager: the largest table.
pub const MANAGER_BODY_BYTES_MAX: usize = 8 << 20;
/// Body cap of a frame between managers: the largest table and the largest access list.
pub const GROUP_BODY_BYTES_MAX: usize = 2 * MANAGER_BODY_BYTES_MAX;
/// Most managers of a cluster.
pub const MANAGERS_MAX: usize = 5;

/// Most requests in flight at a node, coordinated and forwarded together. At 1 ms each this allows over a million
/// requests a second. Beyond it, an immediate `Overloaded` serves the client better.
pub const PENDING_ROWS_MAX: usize = 16384;

/// Connections that a process accepts from native clients. Each costs a descriptor and a buffer.
pub const CONNECTIONS_MAX: usize = 4096;
/// Connections that a node accepts from Redis clients unless a setting says otherwise, as in Redis.
pub const REDIS_CLIENTS_DEFAULT: usize = 10_000;
/// The highest setting for the connections of Redis clients. CLIENT LIST and a lapse go through all in one turn.
pub const REDIS_CLIENTS_MAX: usize = 100_000;
/// Above this many bytes, a client's queued replies, or one reply to a forwarding node, count as a large socket write
/// and let smaller replies go first. The threshold is above the total of the small replies that one iteration of the
/// event loop makes for a client.
pub const LARGE_WRITE_BYTES_MIN: usize = 64 << 10;
/// Bytes read from one socket before the next one gets its turn.
pub const READ_BYTES_PER_TURN: usize = 256 << 10;
/// Most requests taken from one client in one iteration (turn) of the event loop. The rest wait in its buffer.
pub const REQUESTS_PER_CONNECTION_PER_TURN: usize = 256;
/// Most requests read from all clients in one iteration (turn) of the event loop. They take about a millisecond, and
/// share the cost of the iteration's system calls.
pub const CLIENT_REQUESTS_PER_TURN: usize = 384;
/// Most reads or writes in one batch to a replica. A batch holds the requests of one iteration of the event loop. Those
/// from clients already have this cap, so it matters only for requests forwarded by other nodes.
pub const BATCH_REQUESTS_MAX: usize = CLIENT_REQUESTS_PER_TURN;
/// Keys whose memory is prefetched together: enough to hide its latency, and few enough to stay in the cache.
pub const PREFETCHED_KEYS: usize = 32;
/// Bytes of unsent replies on a connection at which reading from it stops.
pub const REPLY_BYTES_HIGH: usize = 4 << 20;
/// Most bytes queued on a link to a peer, beside one large message. Above it the link is closed and redialled, and its
/// requests count as lost.
pub const LINK_BYTES_MAX: usize = 64 << 20;
/// Delay before redialling after a failure, in milliseconds: initial and maximum. It doubles each time.
pub const REDIAL_MS: (u64, u64) = (50, 1000);

/// Frames up to this size need no memory reservation, since one read from a connection is this large anyway.
pub const FRAME_BYTES_FREE: usize = 64 << 10;
/// How long a larger frame may take to arrive, or each [`links::ARRIVING_BYTES_MIN`] of a longer one.
pub const FRAME_TIMEOUT: Duration = Duration::from_secs(30);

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
/// The memory budget from which a node's caps on buffers have their full size. Below it they shrink in proportion.
pub const BUDGET_BYTES_AMPLE: u64 = 4 << 30;
/// The smallest size, in bytes, to which a small memory budget can shrink a cap on buffers. It still holds two HTTP
/// bodies of the largest size, or four values of 1 MiB.
pub const CAP_BYTES_MIN: usize = 4 << 20;
/// One script or reply takes at most the memory budget divided by this number, because a few may be built at once.
pub const REQUEST_BUDGET_PART: u64 = 16;
/// How long an HTTP connection may be idle before the server closes it. A request that is sent just as the server
/// closes fails, so the other side should close first. Proxies, load balancers and client pools do that after one to
/// ten minutes.
pub const HTTP_IDLE_TIMEOUT: Duration = Duration::from_secs(620);

/// Default timeout of a request, in milliseconds.
pub const REQUEST_TTL_MS: u32 = 2000;
/// Longest timeout of a request, in milliseconds, so that no request occupies a node's table of pending requests for
/// long.
pub const REQUEST_TTL_MS_MAX: u32 = 60_000;
/// The allowed lengths of a lock's lease, in milliseconds. A shorter one would not outlast a change of leader.
pub const LOCK_LEASE_MS: core::ops::RangeInclusive<u32> = 1000..=86_400_000;
/// Most deleted or expired keys that one message between nodes names for final removal.
pub const REAPED_AT_ONCE: usize = 4096;
/// Most shards that one round of tombstone removal may skip because some node has hints or a leftover copy of them.
/// Their list takes 256 KiB in a message; with more, the round fails.
pub const STRAY_SHARDS_MAX: usize = 1 << 16;
/// A replica accepts values that are kept only in memory until they take twice `--cache-bytes` plus this many bytes.
/// Without the extra, the allocator's partly filled pages (at least one for each of 64 size classes) would use up the
/// whole headroom of a small cache.
pub const PINNED_BYTES_OVER: u64 = 8 << 20;

/// How long routing avoids a peer after an unanswered request, in milliseconds.
pub const PEER_SUSPECT_MS: u64 = 1000;
/// Interval between anti-entropy rounds, in milliseconds. A round costs 20 bytes per sector if nothing differs.
pub const COMPARE_EVERY_MS: u64 = 10_000;
/// Most shards in one anti-entropy message that compares hash trees.
pub const COMPARE_PLACES_MAX: usize = 1024;
/// Most keys whose hashes one anti-entropy message lists. That many take a megabyte.
pub const LISTED_KEYS_MAX: usize = 65_536;
/// Most fallback nodes, which stand in for unreachable owners, that one request uses.
pub const FALLBACKS_MAX: usize = 8;

/// Most heartbeats in one gossip message. In a larger cluster each message carries a different subset.
pub const GOSSIP_RUMORS_MAX: usize = 64;
/// How far ahead of wall time a remote stamp may drag a clock, in milliseconds.
pub const CLOCK_DRAG_MS_MAX: u64 = 500;
/// How far the stamp of an eventual write may be ahead of the cluster's time, in milliseconds. Synchronized clocks
/// differ by much less, so their writes are never refused.
pub const STAMP_SKEW_MS_MAX: u64 = 100;
/// How long a client stamps eventual writes by the time in a refusal, in milliseconds. It then tries its own clock
/// again, because the cluster's time may have been wrong, and no node refuses a stamp that is behind.
pub const CLIENT_TIME_KEPT_MS: u64 = 60_000;

/// The compaction threshold while the disk is nearly full, as the log's size in percent of its live bytes. It is low so
/// that garbage never causes a put to be refused, but above 100 because every batch has a few bytes of overhead.
pub const SPACE_PERCENT_TIGHT: u64 = 105;

/// Most bytes that the event loop writes to the file system itself in one iteration. Larger writes go to the log
/// thread.
pub const LOOP_WRITE_BYTES_MAX: usize = 1 << 20;
/// Queue length of the log thread at which the process exits. Writes are refused much earlier, at
/// [`WAITING_REQUESTS_MAX`], so only a disk that has stopped altogether gets here.
pub const REQUESTS_QUEUED_MAX: usize = 2 * PENDING_ROWS_MAX;
/// With this many requests waiting for the disk, a node refuses writes. Each iteration of the event loop that writes
/// adds at least one such request, however few bytes it has.
pub const WAITING_REQUESTS_MAX: usize = REQUESTS_QUEUED_MAX / 4;
/// Segments kept open for reading. Each costs a descriptor, of which a process often has 1024.
pub const OPEN_SEGMENTS_MAX: usize = 128;

/// Minimum, initial and maximum rate of sector transfers. The rate adapts to the latency of client requests.
pub const TRANSFER_BYTES_PER_SECOND: (u64, u64, u64) = (1 << 20, 4 << 20, 1 << 30);
/// Length of one interval in a node's metrics history, in milliseconds.
pub const FIGURE_STEP_MS: u64 = 5000;
/// Intervals in a node's metrics history: 15 minutes, at about 700 bytes each.
pub const FIGURE_STEPS_MAX: usize = 180;
/// Most entries in one `dump` reply.
pub const DUMP_ENTRIES_MAX: usize = 1000;

/// Most calls in flight at a client. Equal to a node's limit, since more would only queue there.
pub const CLIENT_CALLS_MAX: usize = PENDING_ROWS_MAX;
/// Bytes of keys and values that a client's calls may hold at once.
pub const CLIENT_BYTES_MAX: usize = 64 << 20;
/// How long a client waits for a reply or a handshake before it suspects the server, in milliseconds. It is more than
/// twice `FORWARD_HOP_MS`, so that a node that forwards the request has time to try two coordinators.
pub const CLIENT_HOP_MS: u64 = 1000;
/// The longest network round trip that is supported, in milliseconds, between nodes and from a client to them. It
/// leaves a quarter of the forwarding timeout `FORWARD_HOP_MS` for the work, and lets a client connect and finish its
/// handshake within [`CLIENT_HOP_MS`].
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
/// When a node cannot serve a client, the client requests new contacts if its list is at least this many milliseconds
/// old.
pub const CLIENT_CONTACTS_KEPT_MS: u64 = 1000;
/// With `fastest` routing, one in this many requests goes to a random owner.
pub const CLIENT_EXPLORE_ONE_IN: u64 = 32;

/// Longest zone name in bytes. Every member's zone is part of the table.
pub const ZONE_BYTES_MAX: usize = 64;

/// Largest value in the log, in bytes. It has room for a strong key's value, the results kept to answer retries, and
/// the pending writes of a transaction that has locked the key.
pub const STORED_VALUE_BYTES_MAX: usize = 2 * LARGE_COMMAND_BYTES_MAX + (64 << 10);
/// Largest frame (write set) of a strong keyspace, in bytes: the largest value in the log, plus the keys of other
/// requests.
pub const STRONG_FRAME_BYTES_MAX: usize = STORED_VALUE_BYTES_MAX + (8 << 20);
/// The default and the highest value of `--redis-step-bytes`: what one Redis command, MULTI or script may read, change
/// and answer. It holds 100,000 jobs of 2 KiB, which Redis moves in about a second.
pub const STEP_BYTES_MAX: usize = 256 << 20;
/// Largest frame (write set) once the cluster is upgraded to level 11, in bytes. From that level on, one Redis command,
/// MULTI or script may change up to [`STEP_BYTES_MAX`] bytes.
pub const LONG_FRAME_BYTES_MAX: usize = STEP_BYTES_MAX + STRONG_FRAME_BYTES_MAX;
/// The largest body, in bytes, of a message between nodes that carries a write set of up to `LONG_FRAME_BYTES_MAX`, or
/// the replies of the Redis command, MULTI or script that made it.
pub const LONG_BODY_BYTES_MAX: usize = STEP_BYTES_MAX + PEER_BODY_BYTES_MAX;
/// How long a very large or slow Redis command, MULTI or script (a long step) may keep the owners of its keys from
/// answering, in milliseconds. Until then, other nodes do not take their silence for a failure.
pub const LONG_STEP_MS: u64 = 10_000;
/// While this many bytes of proposals, or of forwarded Redis commands, are in flight, further large ones must wait. The
/// cap leaves room in a link's queue (`LINK_BYTES_MAX`) for both kinds, beside the one large message that it allows.
pub const LARGE_IN_FLIGHT_BYTES_MAX: usize = LINK_BYTES_MAX / 4;
/// Most frames (write sets) that one message lists: more than a leader can have requests in flight.
pub const STRONG_FRAMES_MAX: usize = 8 * PENDING_ROWS_MAX;
/// Largest encoded command in bytes. In a compare-and-swap, the expected and the new value must fit in it together.
pub const COMMAND_BYTES_MAX: usize = VALUE_BYTES_MAX + 16;
/// Largest value field in a reply, in bytes. It holds either one stored value, or all results of a transaction,
/// including the values that it has read.
pub const CARRIED_BYTES_MAX: usize = VALUE_BYTES_MAX + BESIDE_VALUE_BYTES;
/// How long a strong key remembers a command, in milliseconds, so that a retry is applied only once. It is five times
/// the default timeout.
pub const RECEIPT_MS: u64 = 10_000;

/// Most keys of a transaction. Each is locked and unlocked, so it costs two writes.
pub const TRANSACTION_KEYS_MAX: usize = 128;
/// Most comparisons of a transaction, and most operations of each of its branches.
pub const TRANSACTION_OPS_MAX: usize = 4 * TRANSACTION_KEYS_MAX;
/// Most prepared transactions of a keyspace. They are listed under a single internal key, which is rewritten for each
/// of them.
pub const PREPARED_MAX: usize = 1024;
/// Most nodes that vote for one prepared transaction.
pub const VOTERS_MAX: usize = 32;
/// The age in milliseconds at which a shard's leader, in its background scan, resolves a transaction's lock or
/// unfinished record that no request is waiting for.
pub const STUCK_MS: u64 = 5000;

/// Largest reply of a Redis command, in bytes of memory. It holds the longest list, a million empty elements.
pub const REDIS_REPLY_BYTES_MAX: usize = 64 << 20;
/// Largest reply of a Redis command on one key, in bytes of memory. It holds the longest value too.
pub const REDIS_KEY_REPLY_BYTES_MAX: usize = REDIS_REPLY_BYTES_MAX + BESIDE_VALUE_BYTES;
const _: () = assert!(LARGE_COMMAND_BYTES_MAX <= REDIS_KEY_REPLY_BYTES_MAX);
/// Once a batch of Redis commands has done this much work, in steps of about a nanosecond, the remaining
/// commands are left to the next batch.
pub const REDIS_BATCH_STEPS: usize = 4_000_000;

/// Most keys of a Redis MULTI. It is high because clients wrap whole pipelines in one. It is capped because the
/// requests for all of its keys are sent in one iteration of the event loop.
pub const REDIS_TRANSACTION_KEYS_MAX: usize = 10_000;
const _: () = assert!(REDIS_TRANSACTION_KEYS_MAX < PENDING_ROWS_MAX);
/// How long a request for a Redis command is repeated, in milliseconds. It covers a change of leader and ends before
/// clients give up, which many do after five seconds.
pub const REDIS_RETRY_MS: u64 = 4000;
const _: () = assert!(REDIS_RETRY_MS + (REQUEST_TTL_MS as u64) < RECEIPT_MS);
/// Bytes of arguments, or of replies, at which the remaining commands are left to the next batch.
pub const REDIS_BATCH_BYTES: usize = 256 << 10;
/// Most bytes of replies that the keys' leaders hold for one Redis transaction before it commits. Each key gets an
/// equal share, so this is 16 times what a transaction can return, to allow for keys of different sizes. The
/// transaction's values may also grow by this much beyond the size of its commands.
pub const REDIS_TRIAL_BYTES_MAX: usize = 16 * VALUE_BYTES_MAX;
/// Most keys that a scan requests from one node for one page. Even the longest keys then take only a megabyte.
pub const SCAN_KEYS_MAX: u16 = 1000;
/// Keys and tombstones that a node walks for one page of a scan, or for an estimate: about half a millisecond.
pub const SCAN_LOOKED_MAX: usize = 4096;
