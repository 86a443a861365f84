//! Every cap of the store, with its reason. What is full answers so; it never grows past these.

use std::time::Duration;

/// Longest key in bytes. Keys live in memory on every owner.
pub const KEY_BYTES_MAX: usize = 1024;
/// Longest key that the engine stores: a hint is kept under its key and the node it is owed to.
pub const STORED_KEY_BYTES_MAX: usize = KEY_BYTES_MAX + 4;
/// Longest value in bytes, by default. Larger ones would hold up a link for too long.
pub const VALUE_BYTES_MAX: usize = 1 << 20;
/// Key limit of a cluster of [`Profile::Gtstore`](crate::ring::Profile), the original assignment's.
pub const PROFILE_KEY_BYTES_MAX: usize = 20;
/// Value limit of a cluster of [`Profile::Gtstore`](crate::ring::Profile), the original assignment's.
pub const PROFILE_VALUE_BYTES_MAX: usize = 1000;

/// Most siblings a coordinator lets a key have before it refuses further puts.
pub const SIBLINGS_MAX: usize = 64;
/// Most bytes of siblings that a coordinator lets a key have beside a new one.
pub const SIBLING_BYTES_MAX: usize = 1 << 20;
/// Most siblings a decoder accepts in one object: what [`REPLICAS_MAX`] coordinators, each at
/// its own cap, can merge to.
pub const SIBLINGS_DECODED_MAX: usize = SIBLINGS_MAX * REPLICAS_MAX;
/// Most actors that a client's context, or a key's after a put, may name. Each is one life of a node;
/// trimming keeps them few.
pub const HISTORY_ACTORS_MAX: usize = 512;
/// Most actors a decoder accepts in one version vector: what [`REPLICAS_MAX`] coordinators, each at its
/// own cap, can merge to.
pub const ACTORS_MAX: usize = 4096;
/// The same after a delete, which makes an end of the key's history.
pub const HISTORY_ACTORS_DELETED_MAX: usize = HISTORY_ACTORS_MAX * 9 / 8;
const _: () = assert!(HISTORY_ACTORS_DELETED_MAX * REPLICAS_MAX < ACTORS_MAX);
/// Highest sequence that a client's context may claim of an actor. No node makes so many writes in one
/// life; what is above is left for the writes that must go above a false claim.
pub const CLAIMED_SEQ_MAX: u64 = u64::MAX / 4;
/// Highest wall time in a client's context, the year 6429: a stamp above any it claims can be made.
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
/// Changes of the membership that can be staged at once.
pub const STAGED_MAX: usize = 256;
/// Copies on their way that one answer tells of.
pub const TRANSFERS_TOLD_MAX: usize = 32_768;
/// How often a node writes down how far the others say that their logs are, in milliseconds.
pub const LIVES_KEPT_EVERY_MS: u64 = 60_000;
/// Former lives that a data directory remembers, and tells other nodes: they fit into a block of its identity file.
pub const FORMER_LIVES_MAX: usize = 300;
/// Most keyspaces of a cluster. Each is a row in the table that every node holds.
pub const KEYSPACES_MAX: usize = 256;
/// Longest keyspace name in bytes.
pub const KEYSPACE_NAME_BYTES_MAX: usize = 64;
/// Longest address in bytes: a host name of 255 and a port.
pub const ADDR_BYTES_MAX: usize = 262;
/// Longest explanation in an error message.
pub const TEXT_BYTES_MAX: usize = 512;

/// Body cap of a frame before the Hello is answered: strangers get little.
pub const HELLO_BODY_BYTES_MAX: usize = 1024;
/// Body cap of a client's frame: a value, its key, a context and room for the rest.
pub const CLIENT_BODY_BYTES_MAX: usize = VALUE_BYTES_MAX + KEY_BYTES_MAX + CONTEXT_BYTES_MAX + 4096;
/// Body cap of a frame between nodes: a merged object, [`REPLICAS_MAX`] times the object cap.
pub const PEER_BODY_BYTES_MAX: usize =
    REPLICAS_MAX * (SIBLING_BYTES_MAX + VALUE_BYTES_MAX) + CLIENT_BODY_BYTES_MAX;
/// Body cap of an answer to a client: every sibling of an object, or a whole table.
pub const REPLY_BODY_BYTES_MAX: usize = PEER_BODY_BYTES_MAX;
/// Most bytes of an encoded context.
pub const CONTEXT_BYTES_MAX: usize = 32 + ACTORS_MAX * 16;
/// Body cap of a frame between a node and the manager: the largest table.
pub const MANAGER_BODY_BYTES_MAX: usize = 8 << 20;

/// Requests a node works on at once, its own coordination and forwarding together. At 1 ms each
/// this is a million requests a second; beyond it, answering `Overloaded` at once serves better.
pub const PENDING_ROWS_MAX: usize = 16384;
/// Requests that have been answered, or that nobody waits for, beside those: a put goes on collecting
/// stragglers for [`SETTLE_MS`]. With one stalled owner all do, and 130,000 a second go on beside it. All are gone
/// through when a link is lost.
pub const UNOWED_ROWS_MAX: usize = 4 * PENDING_ROWS_MAX;
/// Bytes of keys and values that requests may hold at once which were forwarded, or wait for values from the
/// disk before they begin. (What is coordinated here is in the engine already, and is not counted.)
pub const PENDING_BYTES_MAX: usize = 256 << 20;
/// Writes that a node remembers by name, its own and those that it has a copy of: so that a repeated request gets
/// its first answer, and a first attempt that comes late is known to have been made elsewhere. At 100,000 a second,
/// as many as a node of today takes, over 2.6 seconds: more than the usual life of a request. It grows as they
/// come, to some 25 MiB.
pub const REPLY_TABLE_MAX: usize = 1 << 18;

/// Connections that a process accepts from clients. Each costs a descriptor and a buffer.
pub const CONNECTIONS_MAX: usize = 4096;
/// Places that are kept for connections from nodes beside them: however many clients there are, a node can be
/// reached by the others. Each other member has two.
pub const NODE_CONNECTIONS_MAX: usize = MEMBERS_MAX;
/// Bytes read from one socket before the next one gets its turn.
pub const READ_BYTES_PER_TURN: usize = 256 << 10;
/// Requests taken from one connection per turn; the rest waits in its buffer.
pub const REQUESTS_PER_CONNECTION_PER_TURN: usize = 256;
/// Requests taken from all clients together per turn. Each makes up to four messages between nodes, which
/// are all read in one turn, so that what has begun never queues; and the writes of a turn are shared by
/// enough requests.
pub const CLIENT_REQUESTS_PER_TURN: usize = 128;
/// The same while most of them are refused because they have waited for too long: that takes a few
/// microseconds each, and only if they are refused sooner than new ones come is there an end to it.
pub const STALE_REQUESTS_PER_TURN: usize = 512;
/// Bytes of values that a node's clients wait to have stored before it reads more requests: some of the largest
/// for each peer, and far less than a link may hold.
pub const OWED_BYTES_MAX: usize = 16 << 20;
/// Bytes read from all clients together per turn: some milliseconds of work.
pub const CLIENT_BYTES_PER_TURN: usize = 4 << 20;
/// Replies waiting on a connection before no more of its requests are read.
pub const REPLY_BYTES_HIGH: usize = 4 << 20;
/// Bytes waiting on a link to a peer before further requests to it count as unanswered at once.
pub const LINK_BYTES_MAX: usize = 64 << 20;
/// How long a new connection may take to say Hello.
pub const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// How long after a failed dial the next one is tried, at first and at most (doubling between).
pub const REDIAL_MS: (u64, u64) = (50, 1000);

/// Host names that a process knows the addresses of, or looks up: those of all members.
pub const NAMES_MAX: usize = 2 * MEMBERS_MAX;
/// Names looked up at once. Each costs a thread, for half a minute if no server of names answers.
pub const LOOKUPS_MAX: usize = 32;

/// Files that a process may need to open beside its connections: segments kept open, and what it writes.
pub const OPEN_FILES_RESERVE: u64 = OPEN_SEGMENTS_MAX as u64 + 128;
/// Bytes of a frame for which no room is needed: as much is read of each connection at once anyway.
pub const FRAME_BYTES_FREE: usize = 64 << 10;
/// Bytes of larger frames that may be arriving, those of clients and those of nodes each. What is more
/// waits in sockets. It is over two hundred of the largest values: more do not come any sooner together.
pub const ARRIVING_BYTES_MAX: usize = 256 << 20;
/// How long a larger frame may take to arrive, from its header on.
pub const FRAME_TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes of answers that clients may leave unread, all together. Beyond it nothing more is read from those
/// who have left some, and who takes next to nothing loses its connection; at twice as much, who has left most.
pub const UNREAD_BYTES_MAX: usize = 512 << 20;
/// How long a client may take for [`UNREAD_BYTES_MIN`] of its answers when they fill the memory for them.
pub const UNREAD_TIMEOUT: Duration = Duration::from_secs(60);
/// See [`UNREAD_TIMEOUT`].
pub const UNREAD_BYTES_MIN: usize = 1 << 20;

/// Connections that speak HTTP. They have a cap of their own: whoever opens pages, or opens connections
/// and says nothing, takes no place from clients and nodes. At the cap the idlest makes way for a new one.
pub const HTTP_CONNECTIONS_MAX: usize = 2048;
/// Longest head of an HTTP request: a key of [`KEY_BYTES_MAX`], every byte of it encoded to three, a
/// context as hex, and what browsers add. Contexts grow with actors; one that does not fit is for the
/// native protocol.
pub const HTTP_HEAD_BYTES_MAX: usize = 16 << 10;
/// Header lines of an HTTP request. Browsers send some 20.
pub const HTTP_HEADERS_MAX: usize = 64;
/// Largest body of an HTTP request: a value of [`VALUE_BYTES_MAX`] in base64, and room for more of a
/// batch.
pub const HTTP_BODY_BYTES_MAX: usize = 2 << 20;
/// Bytes that all HTTP connections together may hold, received and not answered yet or waiting to leave.
/// Beyond it whoever adds more than a head's worth is refused: bodies and values then find no room, while
/// small requests go on, and what was written is told.
pub const HTTP_BYTES_MAX: usize = 128 << 20;
/// How long an HTTP request may take to arrive as a whole, from its first byte on.
pub const HTTP_REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// How long an HTTP connection may be without a request, and how long an answer may take to leave, or
/// [`HTTP_LEAVING_BYTES_MIN`] of a longer one.
pub const HTTP_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Bytes of waiting answers that leave in that time if their reader is no more than slow: 17 kB a second,
/// the largest value in a minute.
pub const HTTP_LEAVING_BYTES_MIN: usize = VALUE_BYTES_MAX;
/// How long a connection that was told of its end may go on sending, so that it hears why.
pub const HTTP_LINGER: Duration = Duration::from_secs(2);
/// Connections that are told of events.
pub const HTTP_STREAMS_MAX: usize = 64;
/// Events that are kept for whoever comes later.
pub const EVENTS_MAX: usize = 200;
/// Operations of a batch: they are all in hand at once.
pub const BATCH_OPERATIONS_MAX: usize = 1000;
/// Values in a JSON body: a batch's operations with all their fields, and more than a partition of all
/// members. In memory each takes up to a hundred times the bytes that it came in.
pub const HTTP_JSON_VALUES_MAX: usize = 16 * BATCH_OPERATIONS_MAX;
/// Bytes of values that are read for one HTTP request, beyond which its further reads are refused: they
/// are in memory at once, and become one answer in one turn of the loop.
pub const HTTP_VALUE_BYTES_MAX: usize = 8 << 20;
/// Bytes of events that may wait on a connection before it ends: its reader has gone to sleep.
pub const HTTP_STREAM_BYTES_MAX: usize = 256 << 10;

/// How long a client's request may have waited in its socket, in milliseconds, or half of the time it was
/// given if that is less: one that has waited longer is refused. Below [`CLIENT_HOP_MS`], after which
/// clients leave a server that says nothing; enough for thousands of requests at a few tens of
/// microseconds each, since one that is refused is soon asked again.
pub const ADMISSION_WAIT_MS: u64 = 500;
/// For how long a node says that it has refused requests because it could not keep up, in milliseconds.
pub const ADMISSION_TOLD_MS: u64 = 5000;
/// For how long requests are refused before it is said, in milliseconds; after a pause as long it begins again.
pub const ADMISSION_BURST_MS: u64 = 1000;

/// How long a request is worth working on unless the client says otherwise, in milliseconds.
pub const REQUEST_TTL_MS: u32 = 2000;
/// The longest a request may ask for: rows must not be held for long.
pub const REQUEST_TTL_MS_MAX: u32 = 60_000;
/// How long a coordinator waits for a replica before a read asks a further one, in microseconds: at
/// least, and at most; between them it follows the fastest peers.
pub const HEDGE_DELAY_US: (u64, u64) = (2000, 30_000);
/// Of so many reads one may ask a further owner because one is slow.
pub const READS_PER_HEDGE: u32 = 10;
/// Further owners that may be asked at once after a time without need: what is in flight to a node
/// that stops is to go elsewhere soon.
pub const HEDGES_KEPT_MAX: u32 = 100;
/// Most keys settled in one fence round; the bytes of one message, [`TRANSFER_CHUNK_BYTES`], end it sooner.
pub const REAPED_AT_ONCE: usize = 4096;
/// How long a tombstone stays at least, in milliseconds: longer than any request, and any retry of it,
/// can be under way ([`REQUEST_TTL_MS_MAX`]), and than clocks differ. Time alone never suffices.
pub const REAP_AFTER_MS: u64 = 600_000;
/// How often keys are looked through for what may go, in milliseconds, and how many at a time.
pub const REAP_LOOK_MS: u64 = 100;
/// See [`REAP_LOOK_MS`].
pub const REAP_LOOK_KEYS: usize = 1000;
/// How long a leader rests when it has looked through all keys, in milliseconds.
pub const REAP_REST_MS: u64 = 5000;
/// How long a leader waits after a round that came to nothing, and how often it asks again within one,
/// in milliseconds.
pub const REAP_RETRY_MS: u64 = 500;
/// How long a step of a round may take in all, in milliseconds.
pub const REAP_STEP_MS_MAX: u64 = 10_000;
/// How far a fence may be above the one that a node has. Rounds take every member, so that none is more
/// than a few behind.
pub const FENCE_STEP_MAX: u32 = 1 << 20;
/// Bytes of small values, under 16 KiB, that may be in memory alone, whatever a node's `--cache-bytes`: the
/// arena that they share names 32 GiB, and a value beyond that would be acknowledged and not kept.
pub const PINNED_SMALL_BYTES_MAX: u64 = 30 << 30;
/// What copies of such values that peers bring may take beyond that: there is still room for one chunk of
/// them, however often its sender has to try.
pub const PINNED_SMALL_BYTES_OVER: u64 = 1 << 30;
/// Bytes that copies of values in memory alone may take beyond a node's `--cache-bytes` and a quarter of it.
/// In a small cache the pages that they share, one for each of 64 sizes at least, would take all of that.
pub const PINNED_BYTES_OVER: u64 = 8 << 20;
/// Forgotten keys that the log may speak of before old segments are compacted for their sake: a word on
/// a key that is no more is needed only while an older record of it may lie in the log.
pub const STATEMENTS_MAX: u64 = 1 << 16;
/// For each so many keys that are held the log may speak of one more that is forgotten: getting rid of them
/// takes one pass over the whole log, which must not come the more often the larger that is.
pub const KEYS_PER_STATEMENT: u64 = 8;
/// Entries of a context beyond its siblings' own from which on it is trimmed.
pub const CONTEXT_GROWN: usize = 8;

/// How long an answered request goes on collecting stragglers, in milliseconds. Bounds the rows that
/// one stalled owner can tie up: see [`UNOWED_ROWS_MAX`].
pub const SETTLE_MS: u64 = 500;
/// How often a coordinator looks whether what has replaced a write stands above an older one by now, in
/// milliseconds: as long as a further write takes.
pub const OVERTAKEN_LOOK_MS: u64 = 5;
/// How long a forwarder waits for a coordinator before it tries the next, in milliseconds.
pub const FORWARD_HOP_MS: u64 = 400;
/// How long a coordinator may be silent, to everybody, before further requests go to others, in milliseconds.
/// What it was sent has the whole hop yet: a write must not be tried elsewhere for so little.
pub const FORWARD_LOOK_MS: u64 = 50;
/// How much more time a forwarder has than it tells a coordinator, at most, in milliseconds: for the
/// coordinator's last word to arrive. Below [`CLIENT_GRACE_MS`], which is for the whole way back.
pub const FORWARD_GRACE_MS: u32 = 50;
/// How long after an unanswered request a peer is passed over in routing, in milliseconds.
pub const PEER_SUSPECT_MS: u64 = 1000;
/// How long after a peer's last answer it is probed, in milliseconds.
pub const PROBE_MS: u64 = 500;
/// Least time between two looks at the silence of peers, in milliseconds.
pub const WATCH_MS: u64 = 100;
/// How long a peer may be silent before others are asked after it, in milliseconds: a probe may
/// take half a second there and back.
pub const PEER_SILENT_MS: u64 = 1000;
/// How long those who are asked after a peer have for an answer, in milliseconds. They are asked
/// twice before the verdict: a peer that stops answering is down after at most
/// `PEER_SILENT_MS + 2 * PEER_ASK_MS + WATCH_MS`.
pub const PEER_ASK_MS: u64 = 500;
/// How often others are asked after a peer that stays silent, in milliseconds.
pub const PEER_ASK_AGAIN_MS: u64 = 2000;
/// How many are asked after a silent peer (SWIM's k).
pub const PEERS_ASKED: usize = 3;
/// How late a node may be to look at its peers before it takes it for a stall of its own, in which
/// it could have heard nobody, in milliseconds.
pub const STALL_MS: u64 = 300;
/// How often a node tells a random peer what it knows of all, in milliseconds.
pub const GOSSIP_MS: u64 = 1000;
/// Bytes of hints that a node keeps for one that is away: at 100 KiB/s of missed writes, ten
/// minutes. What is more is left to anti-entropy.
pub const HINT_BYTES_MAX: u64 = 64 << 20;
/// What a hint counts for beside its key and values.
pub const HINT_OVERHEAD_BYTES: u64 = 64;
/// Keys looked at in one turn for hints to deliver.
pub const HINTS_WALKED_PER_TURN: usize = 1000;
/// How long after a pass through all hints those that are left are tried again, in milliseconds.
pub const HINT_RETRY_MS: u64 = 1000;
/// For how long a fallback that had no room for a hint is believed to have none, in milliseconds: writes that
/// need it are refused meanwhile, and the first one after that asks it again. That one may end as "outcome
/// unknown", so not often; and while the owner is away what is kept for it hardly ever becomes less.
pub const KEEPER_FULL_MS: u64 = 10_000;
/// How often all copies are compared with those of other owners, in milliseconds, beside hints and
/// read repair. While nothing differs that is 20 bytes a sector.
pub const COMPARE_EVERY_MS: u64 = 10_000;
/// Least time between two steps of a comparison, in milliseconds.
pub const COMPARE_STEP_MS: u64 = 2;
/// How long a step of a comparison may go unanswered, and how long after that the next one is
/// begun, in milliseconds.
pub const COMPARE_RETRY_MS: u64 = 1000;
/// Sectors (of keyspaces) that one comparison is about.
pub const COMPARE_PLACES_MAX: usize = 1024;
/// Keys of which one message lists the hashes: a megabyte.
pub const LISTED_KEYS_MAX: usize = 65_536;
/// Requests in hand that wait for their answers above which comparing copies and reaping make way: clients
/// come first.
pub const REQUESTS_BEFORE_REPAIR: usize = 256;
/// How long they make way at a time, in milliseconds: then a step is taken in any case.
pub const REPAIR_STEP_MS_MAX: u64 = 1000;
/// Further nodes that one request asks to stand in for owners that are away.
pub const FALLBACKS_MAX: usize = 8;

/// Further askers for a write that is being stored, each of whom is answered: the latest ones, for a
/// client waits for one or two of its attempts.
pub const ASKERS_MAX: usize = 4;
/// Nodes that one gossip message speaks of. Of a larger cluster each message tells another part.
pub const GOSSIP_RUMORS_MAX: usize = 64;
/// How far ahead of the wall a stamp from elsewhere may drag a clock, in milliseconds.
pub const CLOCK_DRAG_MS_MAX: u64 = 500;

/// How far ahead of a coordinator's wall a client's stamp may be, in milliseconds: a day. No clock
/// in use is so wrong, so that coordinators never disagree on it; it only keeps a broken client
/// from using up the range of stamps.
pub const STAMP_AHEAD_MS_MAX: u64 = 86_400_000;

/// Size of the log, in percent of what is needed of it, above which garbage is collected. With the
/// segments that are being written and rewritten it then stays below twice that.
pub const SPACE_PERCENT_MAX: u64 = 170;
/// The same while little of the disk is free: no put is refused for want of room that garbage takes. Not
/// 100: a few bytes of each batch are never needed.
pub const SPACE_PERCENT_TIGHT: u64 = 105;
/// So many segments of garbage are let be while there is room: where few keys are written over and over, one that
/// is left alone for a while is all garbage, and goes without being read. So few cost a start next to nothing.
pub const GARBAGE_SEGMENTS: u64 = 4;
/// Bytes read at once for compaction and scrubbing: about a thousand small records, whose handling
/// takes a millisecond of the loop.
pub const SCAN_BYTES: u32 = 128 << 10;
/// Chunks of cached values that one turn may give up: more than the values that a turn's reading
/// of sockets can bring, each of the large ones being a chunk.
pub const CACHE_CHUNKS_PER_TURN: usize = 256;
/// Bytes of the log that the scrub reads in a second: a terabyte in three days.
pub const SCRUB_BYTES_PER_SECOND: u64 = 4 << 20;
/// Least time between two rounds of the scrub, in milliseconds: a day.
pub const SCRUB_EVERY_MS: u64 = 86_400_000;
/// Keys looked at in one turn when it must be found out what lay in a damaged stretch, and keys of dropped
/// sectors that one turn removes: a tenth of a millisecond.
pub const SWEEP_KEYS_PER_TURN: usize = 500;
/// How soon the next turn comes while keys of dropped sectors are left, in milliseconds: no garbage is given
/// back before they are gone, and a node without requests has few turns.
pub const SWEEP_EVERY_MS: u64 = 1;

/// A segment of the commit log is sealed at this many bytes.
pub const SEGMENT_BYTES: u64 = 64 << 20;
/// Room made at once for a segment to grow into: a sync of little then seldom waits for the file system's journal.
/// No more, for small disks: what is not needed is given back with the segment's end.
pub const SEGMENT_ROOM_BYTES: u64 = 1 << 20;
/// Bytes written and not yet synced at which the log thread syncs of itself, so that no sync has
/// much to do: a tenth of a second of a slow disk.
pub const UNSYNCED_BYTES_MAX: usize = 8 << 20;
/// Bytes that the loop itself hands to the file system in one turn; more goes to the log thread.
pub const LOOP_WRITE_BYTES_MAX: usize = 1 << 20;
/// Requests queued for the log thread beyond which the loop writes itself what waits for a sync:
/// the thread hangs in one.
pub const REQUESTS_QUEUED_HIGH: usize = 256;
/// Requests queued for the log thread at which the process gives up. Writes are refused long before, at
/// [`WAITING_REQUESTS_MAX`]: only a disk that has stopped altogether comes to this.
pub const REQUESTS_QUEUED_MAX: usize = 2 * PENDING_ROWS_MAX;
/// Bytes of the log that may wait to be written before writes are refused: a second of a fast disk. What
/// peers send is bounded by nothing else, for their quorums may do without this node; and each value waits
/// twice in memory, in its record and in the cache.
pub const WAITING_BYTES_MAX: u64 = 256 << 20;
/// The same for requests, of which each turn of the loop makes one or more, however small.
pub const WAITING_REQUESTS_MAX: usize = REQUESTS_QUEUED_MAX / 4;
/// Least bytes of a segment that can be asked for: below, files would outnumber records.
pub const SEGMENT_BYTES_MIN: u64 = 64 << 10;
/// Most bytes of a segment that can be asked for: it is compacted as a whole.
pub const SEGMENT_BYTES_MAX: u64 = 1 << 30;
/// The disk's reserve, below which puts are refused, is a hundredth of the file system but at
/// least and at most so much: room for deletes and compaction, not a share of a large disk.
pub const DISK_RESERVE_BYTES: (u64, u64) = (64 << 20, 4 << 30);
/// Values read from the disk that may be queued: more than requests in hand ever wait for.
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
/// Sectors a node streams to one receiver at once: while some chunks are synced there the next are on their
/// way. More would only wait there, before requests.
pub const TRANSFERS_TO_ONE: usize = 4;
/// How long a transfer chunk may go unanswered before it is sent again, in milliseconds.
pub const TRANSFER_RETRY_MS: u64 = 1000;
/// How soon one is sent again that was refused: two nodes were not of one table, which takes a moment.
pub const TRANSFER_AGAIN_MS: u64 = 50;
/// Bytes of moving sectors that a node sends in a second, as far as clients' requests have a say in it:
/// at least, at first, and at most.
pub const TRANSFER_BYTES_PER_SECOND: (u64, u64, u64) = (1 << 20, 4 << 20, 1 << 30);
/// How long in each second no sectors are sent, to see how requests fare without, in milliseconds.
pub const TRANSFER_REST_MS: u64 = 150;
/// How often a node looks for copies that it no longer owns, in milliseconds.
pub const LEFTOVERS_LOOK_MS: u64 = 1000;
/// Least time between two times that it gives some up, in milliseconds: each makes a new actor, and
/// contexts grow with actors.
pub const LEFTOVERS_EVERY_MS: u64 = 30_000;
/// Length of the steps in which a node counts what it does, in milliseconds.
pub const FIGURE_STEP_MS: u64 = 5000;
/// Steps that a node remembers: 15 minutes, at some 700 bytes each.
pub const FIGURE_STEPS_MAX: usize = 180;
/// Entries of a `dump` answered at once.
pub const DUMP_ENTRIES_MAX: usize = 1000;
/// Keys that one page looks at in search of a prefix: a fifth of a millisecond.
pub const DUMP_LOOKED_MAX: usize = 2000;
/// Bytes of a `dump` answered at once.
pub const DUMP_BYTES_MAX: usize = 1 << 20;

/// Commands and keyspaces that wait for the manager to store a table. It takes them all at once, five times a
/// second: more are only there while its disk is full or hangs, and may be large.
pub const WISHES_MAX: usize = 256;
/// How long the manager gathers joins before it plans for them together, in milliseconds.
pub const PLAN_SETTLE_MS: u64 = 200;
/// Least time between two epochs, so that tables never flood the cluster, in milliseconds.
pub const EPOCH_GAP_MS: u64 = 200;
/// Least time between two epochs that only say which sectors have arrived, while others are still on
/// their way, in milliseconds: every node stores each table, and writes wait for its disk meanwhile.
pub const ARRIVALS_GAP_MS: u64 = 5000;
/// How long a manager that was started waits for the first of its members before it changes anything, in
/// milliseconds: machines that start together are not up at the same moment. With all of them dead it is to
/// be of use to new ones.
pub const MEMBERS_AWAITED_MS: u64 = 30_000;
/// Over how long operations on each sector are counted together, in milliseconds: long enough for a
/// steady figure, short enough to see a change.
pub const HEAT_WINDOW_MS: u64 = 30_000;
/// How often a node reports to the manager, in milliseconds.
pub const REPORT_MS: u64 = 500;
/// How long a node may be silent before the manager shows it as down, in milliseconds.
pub const REPORT_STALE_MS: u64 = 2000;

/// Calls a client works on at once. As many as a node would: more could only wait there.
pub const CLIENT_CALLS_MAX: usize = PENDING_ROWS_MAX;
/// Bytes of keys and values that a client's calls may hold at once.
pub const CLIENT_BYTES_MAX: usize = 64 << 20;
/// How long a client waits for an answer, or a welcome, before it doubts the server, in
/// milliseconds. Above [`FORWARD_HOP_MS`] twice, so that a forwarder can try two coordinators.
pub const CLIENT_HOP_MS: u64 = 1000;
/// How long a client waits for a welcome before it tries another server beside, in milliseconds.
/// Two trips there and back: the furthest there are on Earth, if nothing is lost on the way. A client
/// whose calls are worth less than three times that waits for a third of their time.
pub const CLIENT_HEDGE_MS: u64 = 300;
/// Retries a client may make at a stretch; in the long run a tenth of its requests.
pub const CLIENT_RETRY_BURST: u32 = 32;
/// Retries of one call after refusals. A node has asked every owner before it refuses, so that
/// more would be hope.
pub const CLIENT_RETRIES_MAX: u8 = 4;
/// How long before a refused call is retried, in milliseconds, at first and at most (doubling
/// between, half of it random).
pub const CLIENT_RETRY_MS: (u64, u64) = (20, 200);
/// Least time left for a retry to be worth making, in milliseconds.
pub const CLIENT_RETRY_WORTH_MS: u32 = 250;
/// How much longer than it tells servers a client waits, at most, in milliseconds: for the last
/// word to arrive.
pub const CLIENT_GRACE_MS: u32 = 100;
/// How long a client that found nobody to ask waits before it asks again, in milliseconds.
pub const CLIENT_ASK_AGAIN_MS: u64 = 100;
/// How often a client routed by speed tries an owner at random: one request in so many.
pub const CLIENT_EXPLORE_ONE_IN: u64 = 32;

/// Longest line of an imported file, in bytes: a key and a value at their limits, every byte of
/// them escaped to six in JSON, and some room. What is longer is not such a file, and may never end.
pub const IMPORT_LINE_BYTES_MAX: usize = 8 << 20;
const _: () = assert!(IMPORT_LINE_BYTES_MAX >= (KEY_BYTES_MAX + VALUE_BYTES_MAX) * 6 + 1024);

/// Longest zone name in bytes. Every member's zone is part of the table.
pub const ZONE_BYTES_MAX: usize = 64;
