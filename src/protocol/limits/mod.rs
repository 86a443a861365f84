//! The limits and intervals that this crate or several use, each with its reason. The others are in the `limits.rs` of
//! the crate that uses them. A full resource refuses work rather than grow.

pub mod access;
pub mod activity;
pub mod backup;
pub mod certs;
pub mod channels;
pub mod cli;
pub mod erasure;
pub mod tls;
pub mod watch;

use std::time::Duration;

/// Longest key in bytes. Keys live in memory on every owner.
pub const KEY_BYTES_MAX: usize = 1024;
/// Longest value in bytes, by default. Larger ones would hold up a link for too long.
pub const VALUE_BYTES_MAX: usize = 1 << 20;
/// Longest string, command and MULTI of Redis clients in bytes, unless their keyspace sets another limit. It takes the
/// pages that web frameworks cache.
pub const LARGE_VALUE_BYTES_DEFAULT: usize = 8 << 20;
/// The highest such limit. Each write of so long a value holds up the loop and a link for some 100 ms.
pub const LARGE_VALUE_BYTES_MAX: usize = 16 << 20;
/// Room for the key and the options beside the longest value, in a command or a reply.
pub const BESIDE_VALUE_BYTES: usize = 16 << 10;
/// Largest encoded batch of Redis commands, and largest restored value.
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
/// Most actors a decoder accepts in one version vector: the merge of [`REPLICAS_MAX`] copies that are each at the cap.
pub const ACTORS_MAX: usize = 4096;

/// Most replica slots of a sector.
pub const REPLICAS_MAX: usize = 7;
/// Most sectors of a cluster: Redis Cluster's count of hash slots.
pub const SECTORS_MAX: usize = 16384;
/// Sectors of a cluster unless its creator says otherwise.
pub const SECTORS_DEFAULT: u16 = 1024;
/// Most members of a cluster. Former ones make room for new ones.
pub const MEMBERS_MAX: usize = 4096;
/// Former members in the table at which the next join has the older half forgotten.
pub const FORMER_MEMBERS_MAX: usize = 128;
/// Most membership changes that can be staged at once.
pub const STAGED_MAX: usize = 256;
/// Most transfers listed in one reply.
pub const TRANSFERS_TOLD_MAX: usize = 32_768;
/// Most former incarnations that a data directory remembers and reports to peers. They must fit into one block of
/// the identity file.
pub const FORMER_LIVES_MAX: usize = 300;
/// Most keyspaces of a cluster. Each is a row in the table that every node holds.
pub const KEYSPACES_MAX: usize = 256;
/// Most keyspaces of one kind, eventual or strong, that a cluster can ever create. Ids are not used again, and have
/// three bits fewer than 16: those mark strong keyspaces and the two kinds of hints.
pub const KEYSPACE_IDS_MAX: usize = 1 << 13;
/// Ids of strong keyspaces beyond which a flush takes no new one. The rest is left to operators.
pub const FLUSH_IDS_MAX: usize = KEYSPACE_IDS_MAX / 4 * 3;
/// Draining keyspaces at which a flush adds none. They keep their data for as long as an owner is away.
pub const FLUSH_DRAINING_MAX: usize = 16;
/// Most keys that one message reports as read: 24 KiB. Further reads of that moment do not delay an eviction.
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
/// That cap for a client that knows the limits of keyspaces, and so may restore or copy a large value.
pub const LARGE_CLIENT_BODY_BYTES_MAX: usize = CLIENT_BODY_BYTES_MAX + LARGE_VALUE_BYTES_MAX;
/// Body cap of a frame between nodes: a strong keyspace's frame beside a few megabytes of others.
pub const PEER_BODY_BYTES_MAX: usize = STRONG_FRAME_BYTES_MAX + (4 << 20);
// A merged object, which has up to the cap of each copy, fits too.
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

/// Connections that a process accepts from clients. Each costs a descriptor and a buffer.
pub const CONNECTIONS_MAX: usize = 4096;
/// More bytes than this, queued for a client or in a reply to a forwarder, let smaller replies go first. It is above a
/// turn's small replies to one client.
pub const LARGE_WRITE_BYTES_MIN: usize = 64 << 10;
/// Bytes read from one socket before the next one gets its turn.
pub const READ_BYTES_PER_TURN: usize = 256 << 10;
/// Requests taken from one client per turn; the rest waits in its buffer.
pub const REQUESTS_PER_CONNECTION_PER_TURN: usize = 256;
/// Requests read from all clients per turn. They take about a millisecond, and share the cost of the turn's
/// system calls.
pub const CLIENT_REQUESTS_PER_TURN: usize = 384;
/// Reads or writes in one batch. A batch holds what one turn brings, so the cap matters only for forwarded requests.
pub const BATCH_REQUESTS_MAX: usize = CLIENT_REQUESTS_PER_TURN;
/// Keys whose memory is prefetched together: enough to hide its latency, and few enough to stay in the cache.
pub const PREFETCHED_KEYS: usize = 32;
/// Bytes of unsent replies on a connection at which reading from it stops.
pub const REPLY_BYTES_HIGH: usize = 4 << 20;
/// Most bytes queued on a link to a peer. Above it the link is closed and redialled, and its requests count as lost.
pub const LINK_BYTES_MAX: usize = 64 << 20;
/// Delay before redialling after a failure, in milliseconds: initial and maximum. It doubles each time.
pub const REDIAL_MS: (u64, u64) = (50, 1000);

/// Frames up to this size need no memory reservation, since one read from a connection is this large anyway.
pub const FRAME_BYTES_FREE: usize = 64 << 10;
/// How long a larger frame may take to arrive, from its header on.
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
/// How long an HTTP connection may be idle. A request that meets our closing fails, so the other side must close
/// first: proxies, load balancers and client pools keep idle connections for one to ten minutes.
pub const HTTP_IDLE_TIMEOUT: Duration = Duration::from_secs(620);

/// Default timeout of a request, in milliseconds.
pub const REQUEST_TTL_MS: u32 = 2000;
/// Longest timeout of a request, in milliseconds, so that pending rows are not held for long.
pub const REQUEST_TTL_MS_MAX: u32 = 60_000;
/// Most keys that one message names for removal.
pub const REAPED_AT_ONCE: usize = 4096;
/// Most shards that a fence round leaves out. They take 256 KiB in a message; with more the round fails.
pub const STRAY_SHARDS_MAX: usize = 1 << 16;
/// Headroom for copies of memory-only values, beyond 1.25 times `--cache-bytes`. In a small cache the shared pages
/// (at least one for each of 64 size classes) would use up that quarter.
pub const PINNED_BYTES_OVER: u64 = 8 << 20;

/// How long routing avoids a peer after an unanswered request, in milliseconds.
pub const PEER_SUSPECT_MS: u64 = 1000;
/// Interval between anti-entropy rounds, in milliseconds. A round costs 20 bytes per sector if nothing differs.
pub const COMPARE_EVERY_MS: u64 = 10_000;
/// Most shards in one comparison.
pub const COMPARE_PLACES_MAX: usize = 1024;
/// Most keys whose hashes one message lists: a megabyte.
pub const LISTED_KEYS_MAX: usize = 65_536;
/// Most fallbacks that one request uses.
pub const FALLBACKS_MAX: usize = 8;

/// Most heartbeats in one gossip message. In a larger cluster each message carries a different subset.
pub const GOSSIP_RUMORS_MAX: usize = 64;
/// How far ahead of wall time a remote stamp may drag a clock, in milliseconds.
pub const CLOCK_DRAG_MS_MAX: u64 = 500;

/// The compaction threshold while the disk is nearly full, so that garbage never causes a put to be refused. It is
/// above 100 because every batch has a few bytes of overhead.
pub const SPACE_PERCENT_TIGHT: u64 = 105;

/// Bytes that the loop itself hands to the file system in one turn; more goes to the log thread.
pub const LOOP_WRITE_BYTES_MAX: usize = 1 << 20;
/// Queue length of the log thread at which the process exits. Writes are refused much earlier, at
/// [`WAITING_REQUESTS_MAX`], so only a disk that has stopped altogether gets here.
pub const REQUESTS_QUEUED_MAX: usize = 2 * PENDING_ROWS_MAX;
/// Outstanding disk requests at which writes are refused. Each turn of the loop makes one or more, however small.
pub const WAITING_REQUESTS_MAX: usize = REQUESTS_QUEUED_MAX / 4;
/// Segments kept open for reading. Each costs a descriptor, of which a process often has 1024.
pub const OPEN_SEGMENTS_MAX: usize = 128;

/// Minimum, initial and maximum rate of sector transfers, which adapts to the latency of client requests.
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
/// How long a client waits for a reply or a welcome before it suspects the server, in milliseconds. More than
/// twice `FORWARD_HOP_MS`, so that a forwarder can try two coordinators.
pub const CLIENT_HOP_MS: u64 = 1000;
/// The longest round trip that is served, in milliseconds, between nodes and from a client to them. It leaves a
/// quarter of `FORWARD_HOP_MS` for the work, and a client's connect and handshake within [`CLIENT_HOP_MS`].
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
/// With `fastest` routing, one in this many requests goes to a random owner.
pub const CLIENT_EXPLORE_ONE_IN: u64 = 32;

/// Longest zone name in bytes. Every member's zone is part of the table.
pub const ZONE_BYTES_MAX: usize = 64;

/// Largest value in the log: a strong key's, its receipts, and the writes of the transaction that has locked it.
pub const STORED_VALUE_BYTES_MAX: usize = 2 * LARGE_COMMAND_BYTES_MAX + (64 << 10);
/// Largest frame of a strong keyspace: the largest value in the log, beside the keys of other requests.
pub const STRONG_FRAME_BYTES_MAX: usize = STORED_VALUE_BYTES_MAX + (8 << 20);
/// Bytes of proposals, or of forwarded Redis commands, in flight at which further large ones wait. The largest frame
/// must still fit on the link.
pub const LARGE_IN_FLIGHT_BYTES_MAX: usize = LINK_BYTES_MAX / 4;
const _: () = assert!(LARGE_IN_FLIGHT_BYTES_MAX + PEER_BODY_BYTES_MAX < LINK_BYTES_MAX);
/// Most frames that a message names: more than a leader has rows for.
pub const STRONG_FRAMES_MAX: usize = 8 * PENDING_ROWS_MAX;
/// Largest encoded command. An expected and a new value share it.
pub const COMMAND_BYTES_MAX: usize = VALUE_BYTES_MAX + 16;
/// Largest value in a reply: a client's, or the values that a transaction has read with the rest of its results.
pub const CARRIED_BYTES_MAX: usize = VALUE_BYTES_MAX + BESIDE_VALUE_BYTES;
/// How long a strong key remembers a command, so that a retry is applied once. Five times the default deadline.
pub const RECEIPT_MS: u64 = 10_000;

/// Most keys of a transaction. Each is locked and unlocked, so it costs two writes.
pub const TRANSACTION_KEYS_MAX: usize = 128;
/// Most comparisons of a transaction, and most operations of each of its branches.
pub const TRANSACTION_OPS_MAX: usize = 4 * TRANSACTION_KEYS_MAX;
/// Most prepared transactions of a keyspace. One register lists them, and is written for each.
pub const PREPARED_MAX: usize = 1024;
/// Most nodes that vote for one prepared transaction.
pub const VOTERS_MAX: usize = 32;
/// Age at which the sweep looks after a lock or an unfinished record that nobody waits for, in milliseconds.
pub const STUCK_MS: u64 = 5000;

/// Largest reply of a Redis command, in bytes of memory. It holds the longest list, a million empty elements.
pub const REDIS_REPLY_BYTES_MAX: usize = 64 << 20;
/// Work after which further Redis commands for a key are left to the next batch, in steps of about a nanosecond.
pub const REDIS_BATCH_STEPS: usize = 4_000_000;

/// Most keys of a Redis MULTI. Clients wrap whole pipelines in one. All its steps begin in one turn of the loop.
pub const REDIS_TRANSACTION_KEYS_MAX: usize = 10_000;
const _: () = assert!(REDIS_TRANSACTION_KEYS_MAX < PENDING_ROWS_MAX);
/// How long a request for a Redis command is repeated, in milliseconds. It covers a change of leader and ends before
/// clients give up, which many do after five seconds.
pub const REDIS_RETRY_MS: u64 = 4000;
const _: () = assert!(REDIS_RETRY_MS + (REQUEST_TTL_MS as u64) < RECEIPT_MS);
/// Bytes of arguments, or of replies, at which the remaining commands are left to the next batch.
pub const REDIS_BATCH_BYTES: usize = 256 << 10;
/// Most bytes of replies that the leaders hold for one transaction, which can use a sixteenth. Each key gets an equal
/// share, so the rest allows for keys of different sizes. Its values may also grow this much beyond its commands.
pub const REDIS_TRIAL_BYTES_MAX: usize = 16 * VALUE_BYTES_MAX;
/// Most keys that a scan asks of one node: a megabyte at most.
pub const SCAN_KEYS_MAX: u16 = 1000;
/// Keys and tombstones that a node walks for one page of a scan, or for an estimate: about half a millisecond.
pub const SCAN_LOOKED_MAX: usize = 4096;
