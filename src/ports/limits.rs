//! The limits and intervals of the HTTP and Redis ports, each with its reason.

use gtstore_protocol::limits::{LARGE_VALUE_BYTES_HIGH, LARGE_VALUE_BYTES_MAX, REDIS_BATCH_BYTES};

/// Most open event streams.
pub(crate) const HTTP_STREAMS_MAX: usize = 64;
/// Most recent events kept for later subscribers.
pub(crate) const EVENTS_MAX: usize = 200;
/// The shortest time for which pages of the web console share the answer to a poll. An event ends the sharing at once.
pub(crate) const POLL_SHARED_MS_MIN: u64 = 1500;
/// The longest time for which pages share the answer to a poll.
pub(crate) const POLL_SHARED_MS_MAX: u64 = 15_000;
/// What each node adds to [`POLL_SHARED_MS_MIN`], so that a larger cluster is asked less often.
pub(crate) const POLL_SHARED_MS_PER_NODE: u64 = 100;
/// Most operations in a batch. They are all in flight at once.
pub(crate) const BATCH_OPERATIONS_MAX: usize = 1000;
/// Most JSON values in a request body: enough for a full batch with all fields, or a partition of all members. A
/// parsed value takes up to a hundred times its encoded size.
pub(crate) const HTTP_JSON_VALUES_MAX: usize = 16 * BATCH_OPERATIONS_MAX;
/// Bytes of values read for one HTTP request at which its further reads are refused. The values are all in memory
/// at once, and are encoded in one turn of the loop.
pub(crate) const HTTP_VALUE_BYTES_MAX: usize = 8 << 20;
/// Most bytes of keys and values on a page of `/v1/keys`, unless its first key has more. Such a page fits under the
/// smallest cap on the buffers of HTTP connections.
pub(crate) const HTTP_PAGE_BYTES_MAX: usize = 2 << 20;
/// How long one request goes on deleting a prefix, in milliseconds. It ends well before proxies and clients give up.
pub(crate) const HTTP_DELETION_MS: u64 = 10_000;
/// Longest name of a lock's holder over HTTP, in bytes. It is for people to read.
pub(crate) const HTTP_HOLDER_BYTES_MAX: usize = 256;
/// Requests to `/v1/redis` in flight at a server. Each takes a session.
pub(crate) const HTTP_REDIS_REQUESTS_MAX: usize = 256;
/// The most bytes that the bodies of all `/v1/redis` requests in flight may take together. The same cap applies
/// separately to their unfinished responses.
pub(crate) const HTTP_REDIS_BYTES_MAX: usize = 32 << 20;
/// The timeout of a request to `/v1/redis`, which allows for a change of leader. A pub/sub subscription over HTTP also
/// ends if it is not polled for this long.
pub(crate) const HTTP_REDIS_MS: u64 = 10_000;
/// The most attempts at a conditional `/v1/redis` request whose watched keys other clients keep changing. Each attempt
/// takes three round trips.
pub(crate) const HTTP_REDIS_ATTEMPTS_MAX: usize = 32;
/// How long a manager that relays Redis commands waits for a node to accept its connection. It also waits this much
/// longer than [`HTTP_REDIS_MS`] for the node's response.
pub(crate) const HTTP_RELAY_MS: u64 = 2000;
/// The most pub/sub subscriptions that a node keeps for clients that poll over HTTP.
pub(crate) const HTTP_LISTENERS_MAX: usize = 64;
/// The most pub/sub messages that an HTTP subscription keeps between two polls, and the most bytes kept of each. The
/// messages are for display, and this is more than a person reads.
pub(crate) const HTTP_MESSAGES_MAX: usize = 100;
pub(crate) const HTTP_MESSAGE_BYTES_MAX: usize = 4096;

/// Most bytes of one Redis request, and of the commands of one MULTI. It is well above the largest value, so that one
/// that is too large gets an error and keeps its connection.
pub(crate) const REDIS_REQUEST_BYTES_MAX: usize = LARGE_VALUE_BYTES_MAX + LARGE_VALUE_BYTES_HIGH;
/// Most arguments of a Redis request. Each takes 32 bytes of memory besides its own.
pub(crate) const REDIS_ARGUMENTS_MAX: usize = 1 << 18;
/// Longest inline command in bytes, as in Redis.
pub(crate) const REDIS_INLINE_BYTES_MAX: usize = 64 << 10;
/// The most memory for the requests of all Redis clients together. Above it, a client that has taken over
/// [`REDIS_GROWTH_BYTES`] is disconnected when it takes more.
pub(crate) const REDIS_HELD_BYTES_MAX: usize = 256 << 20;
/// The bytes that a client may add to its requests in memory once those of all clients take half of
/// [`REDIS_HELD_BYTES_MAX`]. A pipeline's job and its unparsed bytes then have 64 KiB each, so they stay below this.
pub(crate) const REDIS_GROWTH_BYTES: usize = 256 << 10;
/// Once the requests of all Redis clients take twice `REDIS_HELD_BYTES_MAX`, even a client with just over this many
/// unparsed bytes is disconnected when it sends more. Otherwise thousands of clients together could exhaust the memory
/// of a small node.
pub(crate) const REDIS_SPARED_BYTES: usize = 4 << 10;
/// Bytes of one Redis connection's pipelined commands that are gathered into a job. It is below the size of a batch, so
/// that the command which crosses it seldom needs a round trip of its own.
pub const REDIS_WINDOW_BYTES: usize = REDIS_BATCH_BYTES / 8 * 7;
/// Commands that a new Redis connection may have in flight in jobs that overlap.
pub(crate) const REDIS_OVERLAP_INITIAL: usize = 16;
/// Most commands that one Redis connection may have in flight in jobs that overlap.
pub(crate) const REDIS_OVERLAP_MAX: usize = 256;
/// Once all Redis connections together have this many keys in flight, each connection may have only one job in flight.
/// Its further commands wait in its socket.
pub(crate) const REDIS_KEYS_IN_FLIGHT_MAX: usize = 2048;
/// A Redis command with more keys than this never runs concurrently with other commands of its connection. Checking
/// their hash slots for conflicts would cost more than it saves.
pub(crate) const REDIS_OVERLAPPING_KEYS_MAX: usize = 32;
/// Pipelined Redis commands are combined into one job only until all connections together have this many keys in
/// flight. A leader may have to run them all in one turn of its event loop.
pub(crate) const REDIS_GATHERED_KEYS_MAX: usize = 8192;
/// The keys that one job may take of `REDIS_GATHERED_KEYS_MAX`, even if other connections have many in flight.
pub const REDIS_SHORT_JOB_KEYS: usize = 256;
/// A job gets more than [`REDIS_SHORT_JOB_KEYS`] only until all connections together have this many keys in flight. So
/// bulk loads leave room for short pipelines. It is a little below the keys of a batch.
pub const REDIS_LONG_JOB_KEYS: usize = 4000;
/// The most empty buffers for pipelined Redis commands that are kept for reuse.
pub(crate) const REDIS_SPARE_BUFFERS_MAX: usize = 256;
/// The largest buffer for pipelined Redis commands that is kept for reuse.
pub(crate) const REDIS_SPARE_BUFFER_BYTES_MAX: usize = 32 << 10;
/// How long Redis replies are held back so that they can be written together with the rest of their pipeline, in
/// milliseconds. A write to a socket costs a third as much as a command.
pub const REDIS_CORK_MS: u64 = 5;
/// Some Redis clients write each command of a pipeline separately. Once a command has been followed by another this
/// many times in a row before its reply, the session waits briefly for the next one and sends both together. So at most
/// one such wait in nine is wasted.
pub const REDIS_TRICKLE_STREAK: u8 = 8;
/// How long a session waits for the next command of a client that writes its pipeline command by command, in
/// milliseconds. This is the shortest time that the event loop can sleep.
pub const REDIS_TRICKLE_WAIT_MS: u64 = 1;
/// Bytes that are read ahead from a Redis client that does not read its replies yet: two million short commands.
pub(crate) const REDIS_READ_AHEAD_BYTES_MAX: usize = 64 << 20;
/// How long a blocking Redis command pauses before it retries after a transient error, in milliseconds.
pub(crate) const REDIS_POP_PAUSE_MS: u64 = 50;
/// If a client's last blocking pop was woken within this many milliseconds, its next pop waits this long for a wakeup
/// before it reads its keys. On a busy queue that saves the read.
pub const REDIS_LOOK_DELAY_MS: u64 = 20;
/// The most consecutive blocking pops of one client that delay reading their keys. Only that read detects a backlog of
/// elements, and with a backlog it is cheaper to pop at once than to register as a waiter.
pub(crate) const REDIS_LOOKS_DELAYED_MAX: u8 = 7;
/// The interval at which the keys of blocked commands are read again, and their places at the leaders are renewed, in
/// milliseconds. That bounds the delay after a lost message or a change of leader.
pub const REDIS_POLL_MS: u64 = 1000;
/// The polls of blocked commands are aligned to this many instants per [`REDIS_POLL_MS`], so that they share messages.
/// More instants would mean more messages, and fewer would mean longer turns of the event loop.
pub(crate) const REDIS_POLL_PHASES: u64 = 8;
/// The most keys for which a blocking command registers to be woken. It only polls any further keys, so that its
/// messages to the leaders stay small.
pub(crate) const REDIS_WAITED_KEYS_MAX: usize = 1024;
/// The most keys at which a node queues its blocked commands, at about a kilobyte each. A command with further keys
/// polls by itself.
pub(crate) const REDIS_QUEUES_MAX: usize = 10_240;
/// How long the slot map must be unchanged before a cluster client gets MOVED, in milliseconds, so that nodes do not
/// redirect it back and forth. If a connection is only presumed to be a cluster client's, MOVED replies also stop this
/// long after the first one, since a plain client cannot follow them.
pub const REDIS_MAP_MS: u64 = 1000;
/// The pause between two looks for a new master while a client listens for Sentinel's events, in milliseconds.
pub const SENTINEL_LOOK_MS: u64 = 100;
/// How long a new master must last before it is published, in milliseconds. After a failure, a node may name several
/// others in quick succession.
pub const SENTINEL_SETTLED_MS: u64 = 500;
/// How long a node goes on looking for a new master after a client has asked for one, in milliseconds. Clients ask
/// first and subscribe afterwards, and must not miss a change in between.
pub const SENTINEL_ASKED_MS: u64 = 1000;
/// How long a node that names no master refuses a connection's commands before it closes it, in milliseconds.
pub const SENTINEL_REFUSED_MS: u64 = 1000;
/// How long a node that names no master keeps the clients that listen for Sentinel's events, in milliseconds. It
/// outlasts an ordinary failover, because Jedis waits five seconds before it subscribes again.
pub const SENTINEL_MUTE_MS: u64 = 3000;
/// Most other sentinels that a client is told of. Some clients connect to all of them.
pub(crate) const SENTINELS_LISTED_MAX: usize = 8;
/// Most subscriptions of one connection to the sentinel's port. Its patterns are all matched in one turn.
pub(crate) const SENTINEL_SUBSCRIPTIONS_MAX: usize = 64;
/// Most subscriptions of one Redis connection. They all end in one turn.
pub(crate) const REDIS_SUBSCRIPTIONS_MAX: usize = 1 << 18;
/// The keys at which a node looks for one INFO, to tell the mean TTL and how many have expired. The databases share
/// them. It takes about a millisecond.
pub(crate) const REDIS_INFO_LOOKS_MAX: usize = 8192;
/// The least share of [`REDIS_INFO_LOOKS_MAX`] for one database.
pub(crate) const REDIS_INFO_LOOKS_MIN: usize = 128;
/// The channels of a node that INFO tells apart from those of the other nodes. Further ones count once for each node.
pub(crate) const REDIS_INFO_CHANNELS_MAX: usize = 256;
/// The approximate memory of one subscription in bytes, not counting its name.
pub(crate) const REDIS_SUBSCRIPTION_BYTES: usize = 256;
/// Unsent bytes of a subscriber above which its publishers are slowed down, if it still reads.
pub const REDIS_SUBSCRIBER_BYTES_HIGH: usize = 16 << 20;
/// Unsent bytes of a subscriber above which it is closed.
pub const REDIS_SUBSCRIBER_BYTES_MAX: usize = 64 << 20;
/// How long a subscriber that has read something counts as reading, in milliseconds.
pub(crate) const REDIS_SUBSCRIBER_READS_MS: u64 = 2000;
/// The rate, in bytes per microsecond, to which a publisher is slowed while one of its subscribers is far behind. Even
/// a Python client reads faster than that, so the subscriber catches up.
pub(crate) const REDIS_PUBLISHER_BYTES_PER_US: u64 = 1;
/// The longest pause of a publisher whose subscriber is behind.
pub(crate) const REDIS_PUBLISHER_PAUSE_MS_MAX: u64 = 500;
/// Bytes of messages in flight at which further publishers wait, so that the queues for other nodes do not overflow.
pub(crate) const REDIS_PUBLISHING_BYTES_MAX: usize = 8 << 20;
/// The CPU budget for delivering pub/sub messages in one turn of the event loop, in steps of a few nanoseconds each.
pub(crate) const REDIS_DELIVERY_STEPS_PER_TURN: usize = 1 << 20;
/// The steps that a delivery is charged for each message, subscriber or pattern that it visits.
pub(crate) const REDIS_DELIVERY_STEPS_PER_VISIT: usize = 64;
/// Most steps of matching one pattern against one channel. An ordinary pattern takes one for each letter.
pub(crate) const REDIS_MATCH_STEPS_MAX: usize = 1 << 16;
/// The delay, in milliseconds, between a channel losing its last subscriber at this node and the other nodes being sent
/// the new subscription filter. Until then they still forward that channel's messages here.
pub(crate) const REDIS_FILTER_CLEARED_MS: u64 = 1000;
/// The most memory for the keys that Redis clients track at one node. Above it, the oldest keys are invalidated.
pub(crate) const REDIS_TRACKED_BYTES_MAX: usize = 128 << 20;
/// The approximate memory of one tracked key in bytes, not counting its name and its readers.
pub(crate) const REDIS_TRACKED_KEY_BYTES: usize = 320;
/// Most prefixes that one Redis connection tracks. Each changed key is compared with all of them.
pub(crate) const REDIS_TRACKING_PREFIXES_MAX: usize = 64;
/// Client tracking long-polls each node for changed keys. This is how long the node may delay its answer while nothing
/// changes, in milliseconds. An answer only covers the time up to when its poll was sent, so what is known of an idle
/// node can be twice this old.
pub(crate) const REDIS_TRACKING_POLL_MS: u32 = 500;
/// How long a node may leave the polls for tracking unanswered before it counts as silent, in milliseconds. This bounds
/// how long a node that is cut off leaves its clients' caches stale.
pub const REDIS_TRACKING_SILENCE_MS: u64 = 3000;
/// How long the first tracked read of a database waits for all reachable nodes to answer their first poll, in
/// milliseconds, if enough have answered to report every write. A first answer that comes later empties the clients'
/// caches.
pub(crate) const REDIS_TRACKING_START_MS: u64 = 250;
/// The interval at which a command that waits for the first polls of tracking looks again, in milliseconds.
pub(crate) const REDIS_TRACKING_LOOK_MS: u64 = 1;
/// How long a database is still polled after its last tracking client has left, in milliseconds. Clients that
/// reconnect then need not wait.
pub(crate) const REDIS_TRACKING_IDLE_MS: u64 = 60_000;
/// Client tracking stops polling the nodes for a database's changed keys while this many are queued and not yet
/// processed.
pub(crate) const REDIS_TRACKING_NAMES_MAX: usize = 4096;
/// The most changed keys and invalidations that tracking handles in one turn of the event loop: a few milliseconds.
pub(crate) const REDIS_TRACKING_STEPS_PER_TURN: usize = 8192;
/// The interval at which a node probes a connection at another node that gets its invalidations, in milliseconds.
pub(crate) const REDIS_TARGET_PROBE_MS: u64 = 500;
/// Such a connection is told to drop its cache after this many milliseconds without a probe. The probing node has given
/// it up by then, so no key that it reads later is cached.
pub(crate) const REDIS_TARGET_LEASE_MS: u64 = REDIS_TRACKING_SILENCE_MS + 2 * REDIS_TARGET_PROBE_MS;
/// Most keys of one invalidation for another node. Even the longest keys then take only a megabyte.
pub(crate) const REDIS_TARGET_KEYS_MAX: usize = 1000;
/// The most tracked keys whose expiry is being asked for at once.
pub(crate) const REDIS_TRACKING_ASKS_MAX: usize = 1024;
/// A tracked key is invalidated if its expiry is still unknown after this many milliseconds.
pub(crate) const REDIS_TRACKING_EXPIRY_WAIT_MS: u64 = 1000;
/// Longest name of a Redis client or of its library, in bytes.
pub(crate) const REDIS_NAME_BYTES_MAX: usize = 256;
/// Most entries that the slow log can be set to keep.
pub(crate) const REDIS_SLOWLOG_ENTRIES_MAX: usize = 4096;

/// How long `/readyz` waits for another server, in milliseconds. Orchestrators give a probe one second.
pub(crate) const READY_WAIT_MS: u32 = 500;

/// The most votes that an HTTP follower of two-phase commit remembers. Each request takes two entries, and this covers
/// more requests than a leader has in flight.
pub(crate) const FOLLOWER_VOTES_MAX: usize = 256;

/// The first pause before a Redis command's request is repeated. It doubles with each retry.
pub(crate) const REDIS_PAUSE_MS_MIN: u64 = 2;
/// The longest pause before a Redis command's request is repeated.
pub(crate) const REDIS_PAUSE_MS_MAX: u64 = 64;
/// The longest time that the next batch of Redis commands waits for the answer to the previous batch, in milliseconds.
/// The cap keeps distant nodes and slow disks from delaying it further.
pub(crate) const REDIS_BATCH_WAIT_MS: u64 = 1;
/// The most queued scripts or multi-key commands that are committed in one transaction, and the CPU budget after which
/// no more are added, in steps of about a nanosecond. All of them are executed again whenever more data must be
/// fetched.
pub(crate) const REDIS_SHARED_WORKS_MAX: usize = 32;
pub(crate) const REDIS_SHARED_STEPS: usize = 4_000_000;
/// The most keys of a WATCH that is answered from its leader's memory. Each may cost a copy of 64 KiB.
pub(crate) const REDIS_OWN_MARKS_MAX: usize = 64;
/// How often the watch of an absent key is renewed, in milliseconds. Its mark lasts for eight seconds, so two renewals
/// in a row may fail.
pub(crate) const REDIS_WATCH_RENEWAL_MS: u64 = 2500;
/// The most values that one Redis command reads concurrently.
pub(crate) const REDIS_FETCHES_MAX: usize = 64;
/// Most bytes of values that a command combines. Decoded, a collection may take twelve times its bytes.
pub(crate) const REDIS_COMBINED_BYTES_MAX: usize = 2 * LARGE_VALUE_BYTES_HIGH;
/// The most pops of one connection whose replies are not known to have arrived, and the same while memory is low.
pub(crate) const LOANS_PER_CONNECTION_MAX: (usize, usize) = (1000, 16);
/// How long the loan of a blocking command on several keys is held after its reply has arrived, in milliseconds. Celery
/// and RQ note such a job in a later step, which would fail with the node. It is longer than the silence by which the
/// failure of another node is noticed.
pub(crate) const LOAN_HELD_MS: u64 = 1250;
/// For how long after the failure of another node a worker may still use a connection to it, in milliseconds.
pub(crate) const LOAN_EXPOSED_MS: u64 = 3000;
/// How long a loan from that time is held, in milliseconds. A worker's timeout on that connection ends sooner.
pub(crate) const LOAN_EXPOSED_HELD_MS: u64 = 10_000;
/// How often a connection renews its loans, in milliseconds. It is longer than most loans are held, and so short that
/// no owner begins to inspect them.
pub(crate) const LOAN_RENEWED_MS: u64 = 1500;
/// How long a client's kernel may delay an acknowledgement, in milliseconds. A reply that is unacknowledged for longer
/// counts as undelivered if its connection is reset. A killed connection waits this long.
pub(crate) const LOAN_ACK_DELAY_MS: u64 = 250;
/// The least and the most time before each question to the kernel about a reply that is on its way, in milliseconds.
pub(crate) const LOAN_CHECK_MS: (u64, u64) = (1, 100);
/// Bytes of replies for which a client's next request is proof enough that they have arrived. Beyond that the kernel is
/// asked, because a client may write a whole pipeline before it reads.
pub(crate) const LOAN_TRUSTED_BYTES: u64 = 16 << 10;
/// How long a release waits if the client has given no sign, and how long a failed settlement pauses, in milliseconds.
pub(crate) const LOAN_SETTLE_PAUSE_MS: u64 = 100;
/// How long a settlement that fails is repeated, in milliseconds. After that the loan is left to its owners.
pub(crate) const LOAN_SETTLE_MS: u64 = 30_000;
/// How often an owner looks for overdue loans, in milliseconds.
pub(crate) const LOAN_LOOK_MS: u64 = 1000;
/// Most loans that an owner begins to watch in one look, and most that it inspects at a time.
pub(crate) const LOANS_LOOKED_MAX: usize = 4096;
/// An owner inspects a loan once its copy has been unchanged for this many looks. Most loans end sooner.
pub(crate) const LOAN_UNCHANGED_LOOKS: usize = 2;
/// A loan is overdue when this many inspections in a row have found it unchanged.
pub(crate) const LOAN_OVERDUE_INSPECTIONS: u32 = 6;
/// The loans of a key that this many inspections have found unchanged are returned with one that is overdue. So the
/// elements of a node that has failed go back together, in their order.
pub(crate) const LOAN_ACCOMPANIES_INSPECTIONS: u32 = 4;
const _: () =
    assert!(LOAN_HELD_MS < LOAN_RENEWED_MS && LOAN_RENEWED_MS < LOAN_UNCHANGED_LOOKS as u64 * LOAN_LOOK_MS);
/// From this number of keys on, FLUSHDB replaces the keyspace with an empty one. Fewer keys are deleted one by one,
/// which is faster than telling all nodes of a new cluster table.
pub(crate) const REDIS_REPLACED_KEYS_MIN: u64 = 10_000;
/// How long after its failure a delete of FLUSHDB may still be applied, in milliseconds: a request's timeout, and a
/// margin for a leader that underestimates how long the request was on its way.
pub(crate) const REDIS_LATE_DELETE_MS: u64 = gtstore_protocol::limits::REQUEST_TTL_MS as u64 + 500;
/// Bytes of values that Redis commands hold while they wait for further keys or for their commit. Above it, the next
/// such command fails as overload.
pub(crate) const REDIS_GATHERED_BYTES_MAX: usize = 256 << 20;
/// The memory that a Redis command takes at its client's node for each key to which it sends a request of its own: the
/// key's piece of the command, the request, and the answer.
pub(crate) const REDIS_TASK_KEY_BYTES: usize = 1400;
/// The memory that one word of a Redis command takes on its way to the handler, if its client's node is also the
/// leader. It is decoded and encoded several times before a step can count it.
pub(crate) const REDIS_SENT_WORD_BYTES: usize = 200;
/// Requests for single keys that one Redis command has in flight, as FLUSHDB does.
pub(crate) const REDIS_FAN_OUT_MAX: usize = 1000;
/// Pages that one SCAN fetches before it answers with fewer keys than were asked for.
pub(crate) const SCAN_PAGES_MAX: usize = 8;
/// How long `health` shows a Redis command that a limit has refused, in milliseconds. Its alert lasts as long.
pub(crate) const REDIS_REFUSALS_KEPT_MS: u64 = 15 * 60 * 1000;
/// How long a script may wait for listings of keys, in milliseconds, beside the time that it has for its attempts.
pub(crate) const REDIS_SCRIPT_LISTING_MS: u64 = 30_000;
/// A script that has listed keys (as with KEYS or SCAN) and then uses more than this many is sent to the database's
/// leader, if all its keys have the same one. Fetching the keys to this node would take longer.
pub(crate) const REDIS_LISTED_KEYS_AT_PORT: usize = 500;
/// The most times that a script is sent to the leader under `REDIS_LISTED_KEYS_AT_PORT`. It is sent again for each
/// further listing of keys that it needs. A scan of a billion keys needs eleven, but a script whose listings depend on
/// the current time could ask for new ones for ever.
pub(crate) const REDIS_LISTED_RUNS_MAX: usize = 32;

/// The most erasures that an HTTP gateway runs or remembers. At the cap, the oldest finished one is forgotten.
pub(crate) const HTTP_ERASURES_MAX: usize = 64;

/// How long a client's connection stays open after its login has ended, in milliseconds. New requests are refused at
/// once. The time is for replies, such as that to a user who has changed its own password.
pub(crate) const ENDED_SESSION_MS: u64 = 500;
/// The longest interval between checks for sessions whose token or certificate has expired. Together with
/// [`ENDED_SESSION_MS`] it stays below a second.
pub(crate) const SESSION_LOOK_MS: u64 = 250;
/// How long a login of the web console lasts at most, in milliseconds: a long working day.
pub(crate) const TICKET_LIFETIME_MS: u64 = 12 * 3_600_000;
/// How long a login of the web console lasts without a request. An open page polls, so in effect this counts from when
/// the last page is closed.
pub(crate) const TICKET_IDLE_MS: u64 = 30 * 60_000;
/// The most logins of the web console at one server. Each takes about 300 bytes. A server remembers as many logouts.
pub(crate) const TICKETS_MAX: usize = 1024;
/// How often a login of the web console is passed to all servers while it is in use, in milliseconds. A server that has
/// missed the logout learns of it then, and each time costs a message to every server.
pub(crate) const TICKET_SHARE_MS: u64 = 5000;
/// How long a request waits while the other servers are asked for its ticket, in milliseconds. That outlasts the
/// timeouts for a silent manager and a silent node.
pub(crate) const TICKET_SEARCH_MS: u64 = 4000;
/// The most searches for an unknown ticket at the other servers that may begin within [`TICKET_SEARCH_MS`]. Anybody can
/// cause one without a login.
pub(crate) const TICKET_SEARCHES_MAX: usize = 32;
/// Most new passwords that wait for their hash. Logins wait behind them.
pub(crate) const NEW_PASSWORDS_MAX: usize = 4;
/// How long HTTP waits for its own manager's reply about access, in milliseconds. The web console waits longer.
pub(crate) const ACCESS_REPLY_MS: u64 = 7000;
/// How long a node waits for a manager's response about access, in milliseconds. The web console waits longer still.
pub(crate) const RELAYED_REPLY_MS: u32 = 7500;
/// Most requests about access that a manager serves for nodes at once.
pub(crate) const RELAYED_REQUESTS_MAX: usize = 64;
/// How long a server may take to search its audit, of up to 64 MiB.
pub(crate) const AUDIT_SEARCH_MS: u32 = 3000;
/// Default lifetime of a token.
pub const TOKEN_LIFETIME_MS_DEFAULT: u64 = 90 * 86_400_000;
/// Default time in which an invitation must be used: enough to paste it, too short to be found in old notes.
pub const INVITATION_MS: u64 = 3_600_000;
/// How long a node that was turned away for a revoked certificate is reported, in milliseconds. It redials within one
/// second.
pub(crate) const REVOKED_SHOWN_MS: u64 = 5000;
/// Most different passwords that wait to be checked. More would wait longer than their clients do.
pub(crate) const PASSWORD_CHECKS_MAX: usize = 64;
/// The most queued password checks from one host, so that a host that guesses passwords leaves room for the others.
pub(crate) const PASSWORD_CHECKS_PER_HOST_MAX: usize = 8;
/// Most right passwords that are remembered, one for each user at each host. They take about 1 MiB. A forgotten one
/// needs the slow check again.
pub(crate) const REMEMBERED_PASSWORDS_MAX: usize = 4096;
/// Most hosts that are remembered for a wrong password. Each login searches them. A forgotten one is checked at the
/// usual priority again.
pub(crate) const MISTAKEN_HOSTS_MAX: usize = 256;
/// After this many wrong passwords in a row, a host's checks get a low priority. On a busy machine they then take
/// seconds, which one typing mistake should not cause.
pub(crate) const GUESSER_MISTAKES: u8 = 3;

/// Most watches at one node, on one connection, and over HTTP, where each takes a connection.
pub(crate) const WATCHES_MAX: usize = 65_536;
pub(crate) const WATCHES_PER_CONNECTION_MAX: usize = 16_384;
pub(crate) const HTTP_WATCHES_MAX: usize = 1024;
/// How long a manager looks for a node that can serve its HTTP watches before it ends their streams, in milliseconds.
/// That is enough to give up on a hung node and try another.
pub(crate) const HTTP_WATCH_TROUBLE_MS: u64 = 10_000;
/// The memory cap for the buffered events and changed keys of all watches. Above it, a watch is dropped unless its
/// client is waiting for a reply. The client can resume from its last position.
pub(crate) const WATCH_TOTAL_BYTES_MAX: usize = 128 << 20;
/// A watch with at most this many bytes is not dropped for [`WATCH_TOTAL_BYTES_MAX`].
pub(crate) const WATCH_SPARED_BYTES_MAX: usize = 2048;
/// A watch stops polling the nodes for changes while it has this many changed keys that it has not read yet.
pub(crate) const WATCH_BACKLOG_CHANGED_MAX: usize = 4096;
/// A watch pauses its listing of all keys while it has this many keys that it has not read yet. This is below the limit
/// for changed keys, so that changes take priority.
pub(crate) const WATCH_BACKLOG_LISTED_MAX: usize = 1024;
/// Reads that a new watch may have in flight. The number is halved when values overfill a batch.
pub(crate) const WATCH_WINDOW_READS_INITIAL: usize = 16;
/// Most reads that one watch has in flight.
pub(crate) const WATCH_WINDOW_READS_MAX: usize = 256;
/// Reads in flight for all watches. The rest of the node's table of requests stays for clients.
pub(crate) const WATCH_READS_MAX: usize = 2048;
/// The most watches that are advanced in one turn of the event loop.
pub(crate) const WATCH_STEPS_PER_TURN: usize = 1024;
/// The most watches that may scan a page of keys in one turn of the event loop. Each scan takes about a millisecond.
pub(crate) const WATCH_LONG_STEPS_PER_TURN: usize = 2;
/// A watch remembers the last event of at least this many keys, to drop duplicates. Every replica reports a change, but
/// the client should see it once.
pub(crate) const WATCH_RECENT_KEYS: usize = 8192;
/// How long a watch pauses before it retries a failed request, in milliseconds. It is also the interval between checks
/// of which nodes are reachable.
pub(crate) const WATCH_PAUSE_MS: u64 = 100;
/// The least time, in milliseconds, for which a watch lets a node delay the answer to a poll while nothing changes.
/// Without it, a client with a very short timeout would make an idle watch poll all the time.
pub(crate) const WATCH_POLL_WAIT_MS_MIN: u32 = 250;
