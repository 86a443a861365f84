//! The limits and intervals of the HTTP and Redis ports, each with its reason.

use gtstore_protocol::limits::LARGE_VALUE_BYTES_MAX;

/// Most open event streams.
pub(crate) const HTTP_STREAMS_MAX: usize = 64;
/// Most recent events kept for later subscribers.
pub(crate) const EVENTS_MAX: usize = 200;
/// The shortest and longest time for which pages share the answer to a poll, and what each node adds to the shortest.
/// A larger cluster is asked less often; an event ends the sharing at once.
pub(crate) const POLL_SHARED_MS: (u64, u64) = (1500, 15_000);
pub(crate) const POLL_SHARED_MS_PER_NODE: u64 = 100;
/// Most operations in a batch. They are all in flight at once.
pub(crate) const BATCH_OPERATIONS_MAX: usize = 1000;
/// Most JSON values in a request body: enough for a full batch with all fields, or a partition of all members. A
/// parsed value takes up to a hundred times its encoded size.
pub(crate) const HTTP_JSON_VALUES_MAX: usize = 16 * BATCH_OPERATIONS_MAX;
/// Bytes of values read for one HTTP request at which its further reads are refused. The values are all in memory
/// at once, and are encoded in one turn of the loop.
pub(crate) const HTTP_VALUE_BYTES_MAX: usize = 8 << 20;
/// Requests to `/v1/redis` in flight at a server. Each takes a session.
pub(crate) const HTTP_REDIS_REQUESTS_MAX: usize = 256;
/// Bytes of their bodies together, and likewise of their unfinished responses.
pub(crate) const HTTP_REDIS_BYTES_MAX: usize = 32 << 20;
/// How long one may take, which allows for a change of leader; and how long a listener lasts without a poll.
pub(crate) const HTTP_REDIS_MS: u64 = 10_000;
/// How often its conditions are checked while other clients change their keys. Each time takes three round trips.
pub(crate) const HTTP_REDIS_ATTEMPTS_MAX: usize = 32;
/// How long a manager waits for a node to accept its link, and for a response beyond [`HTTP_REDIS_MS`].
pub(crate) const HTTP_RELAY_MS: u64 = 2000;
/// Subscriptions that HTTP polls, at one node.
pub(crate) const HTTP_LISTENERS_MAX: usize = 64;
/// Messages that each keeps between two polls, and the bytes kept of one: more than a person reads.
pub(crate) const HTTP_MESSAGES_MAX: usize = 100;
pub(crate) const HTTP_MESSAGE_BYTES_MAX: usize = 4096;

/// Most bytes of one Redis request, and of the commands of one MULTI. It is well above the largest value, so that one
/// that is too large gets an error and keeps its connection.
pub(crate) const REDIS_REQUEST_BYTES_MAX: usize = 2 * LARGE_VALUE_BYTES_MAX;
/// Most arguments of a Redis request. Each takes 32 bytes of memory besides its own.
pub(crate) const REDIS_ARGUMENTS_MAX: usize = 1 << 18;
/// Longest inline command in bytes, as in Redis.
pub(crate) const REDIS_INLINE_BYTES_MAX: usize = 64 << 10;
/// Most bytes of the requests of all Redis clients together. Above it, a client whose large share grows is closed.
pub(crate) const REDIS_HELD_BYTES_MAX: usize = 256 << 20;
/// Commands that one Redis connection may have in flight: at first, and at most.
pub const REDIS_WINDOW_KEYS: (usize, usize) = (16, 256);
/// Keys in flight for all Redis connections at which each gets one job at a time. The rest waits in the sockets.
pub(crate) const REDIS_KEYS_IN_FLIGHT_MAX: usize = 2048;
/// A Redis command with more keys does not overlap others of its connection. Comparing their slots would cost more.
pub(crate) const REDIS_OVERLAPPING_KEYS_MAX: usize = 32;
/// Keys in flight for all Redis connections up to which a connection's commands are gathered. A leader may have to
/// run them all in one turn.
pub(crate) const REDIS_GATHERED_KEYS_MAX: usize = 8192;
/// Buffers for gathered commands that are kept for reuse: their number, and the most bytes of each.
pub(crate) const REDIS_SPARE_COMMANDS: (usize, usize) = (256, 32 << 10);
/// How long replies wait for those to the rest of their pipeline, in milliseconds. A write to a socket costs a third of
/// a command.
pub const REDIS_CORK_MS: u64 = 5;
/// How often in a row a command must have had a successor in its flight before it waits for one. So at most one such
/// command in nine waits in vain.
pub const REDIS_TRICKLE_STREAK: u8 = 8;
/// How long it then waits, in milliseconds: the shortest time that the event loop can sleep.
pub const REDIS_TRICKLE_WAIT_MS: u64 = 1;
/// Bytes that are read ahead from a Redis client that does not read its replies yet: two million short commands.
pub(crate) const REDIS_READ_AHEAD_BYTES_MAX: usize = 64 << 20;
/// The pause of a blocking command after a step that has failed for a reason that passes, in milliseconds.
pub(crate) const REDIS_POP_PAUSE_MS: u64 = 50;
/// A client that was woken within this many milliseconds waits as long for its next wake before it looks at the keys.
pub const REDIS_LOOK_DELAY_MS: u64 = 20;
/// How many of its pops in a row do so. Only a look notices a backlog, with which it is cheaper to enter no line.
pub(crate) const REDIS_LOOKS_DELAYED_MAX: u8 = 7;
/// How often a blocked command looks at its keys and renews its places, in milliseconds. That bounds the delay after a
/// lost message or a change of leader.
pub const REDIS_POLL_MS: u64 = 1000;
/// The instants of such a period at which a node polls. More would share fewer messages, and fewer make longer turns.
pub(crate) const REDIS_POLL_PHASES: u64 = 8;
/// The keys of a blocking command at which it is woken. It only polls the others, so its notes stay small.
pub(crate) const REDIS_WAITED_KEYS_MAX: usize = 1024;
/// How long a map of slots must have lasted before a cluster client gets MOVED, in milliseconds, so that the nodes do
/// not send it to and fro. A connection that may be a plain client's gets MOVED for as long.
pub const REDIS_MAP_MS: u64 = 1000;
/// Most subscriptions of one Redis connection. They all end in one turn.
pub(crate) const REDIS_SUBSCRIPTIONS_MAX: usize = 1 << 18;
/// The memory of a subscription beside its name, about.
pub(crate) const REDIS_SUBSCRIPTION_BYTES: usize = 256;
/// Unsent bytes of a subscriber at which its publishers are slowed down if it reads, and at which it is closed.
pub const REDIS_SUBSCRIBER_BYTES: (usize, usize) = (16 << 20, 64 << 20);
/// How long a subscriber that has read something counts as reading, in milliseconds.
pub(crate) const REDIS_SUBSCRIBER_READS_MS: u64 = 2000;
/// The pace of a publisher whose subscriber is behind, in bytes per microsecond, and its longest pause in milliseconds.
/// A client in Python reads faster than that.
pub(crate) const REDIS_PUBLISHER_PACE: (u64, u64) = (1, 500);
/// Bytes of messages in flight at which further publishers wait, so that the queues for other nodes do not overflow.
pub(crate) const REDIS_PUBLISHING_BYTES_MAX: usize = 8 << 20;
/// The work that one turn spends on messages for subscribers, and what each subscriber or pattern counts. A step is a
/// few nanoseconds.
pub(crate) const REDIS_DELIVERY_STEPS: (usize, usize) = (1 << 20, 64);
/// Most steps of matching one pattern against one channel. An ordinary pattern takes one for each letter.
pub(crate) const REDIS_MATCH_STEPS_MAX: usize = 1 << 16;
/// How long other nodes may go on sending messages that have lost their last subscriber here, in milliseconds.
pub(crate) const REDIS_FILTER_CLEARED_MS: u64 = 1000;
/// Longest name of a Redis client or of its library, in bytes.
pub(crate) const REDIS_NAME_BYTES_MAX: usize = 256;
/// Most entries that the slow log can be set to keep.
pub(crate) const REDIS_SLOWLOG_ENTRIES_MAX: usize = 4096;

/// How long a node that starts before the others stays unready, in milliseconds. Nodes that are started together have
/// met by then.
pub(crate) const READY_ALONE_AFTER_MS: u64 = 5000;
/// How long `/readyz` waits for the manager's view, in milliseconds. Orchestrators give a probe one second.
pub(crate) const READY_MANAGER_WAIT_MS: u32 = 500;

/// A clock that is further from the cluster's is reported. Twice the error of a reading, and far above NTP's.
pub(crate) const CLOCK_OFFSET_MS_MAX: u64 = 1000;

/// Age at which `health` reports a prepared transaction as a problem. A working coordinator decides far sooner.
pub(crate) const PREPARED_OVERDUE_MS: u64 = 60_000;
/// First phases that an HTTP follower remembers: two entries each for more than a leader has in flight.
pub(crate) const FOLLOWER_VOTES_MAX: usize = 256;

/// The pause before a Redis command's request is repeated, in milliseconds: initial and maximum. It doubles.
pub(crate) const REDIS_PAUSE_MS: (u64, u64) = (2, 64);
/// How long after a batch of Redis commands the next may leave without its answer, in milliseconds. Distant nodes and
/// slow disks then add no more wait.
pub(crate) const REDIS_BATCH_WAIT_MS: u64 = 1;
/// Most scripts and the like that share one commit across groups, and the work after which no further one joins them,
/// in steps of about a nanosecond. They all run again for each round of keys and pages that they need.
pub(crate) const REDIS_SHARED_WORKS_MAX: usize = 32;
pub(crate) const REDIS_SHARED_STEPS: usize = 4_000_000;
/// Values that one Redis command reads at once.
pub(crate) const REDIS_FETCHES_MAX: usize = 64;
/// Most bytes of values that a command combines. Decoded, a collection may take twelve times its bytes.
pub(crate) const REDIS_COMBINED_BYTES_MAX: usize = 2 * LARGE_VALUE_BYTES_MAX;
/// Keys from which FLUSHDB has its keyspace replaced. Fewer are deleted faster than all nodes learn of a new table.
pub(crate) const REDIS_REPLACED_KEYS_MIN: u64 = 10_000;
/// Requests for single keys that one Redis command has in flight, as FLUSHDB does.
pub(crate) const REDIS_FAN_OUT_MAX: usize = 1000;
/// Pages that one SCAN fetches before it answers with fewer keys than were asked for.
pub(crate) const SCAN_PAGES_MAX: usize = 8;

/// Erasures that an HTTP gateway runs or remembers. The oldest finished one makes room.
pub(crate) const HTTP_ERASURES_MAX: usize = 64;

/// How long a client's connection stays open after its login has ended, in milliseconds. New requests are refused at
/// once. The time is for replies, such as that to a user who has changed its own password.
pub(crate) const ENDED_SESSION_MS: u64 = 500;
/// Longest pause between two looks at the wall clock, for tokens and certificates that end. With [`ENDED_SESSION_MS`]
/// it stays below a second.
pub(crate) const SESSION_LOOK_MS: u64 = 250;
/// How long a login of the web console lasts at most, in milliseconds: a long working day.
pub(crate) const TICKET_LIFETIME_MS: u64 = 12 * 3_600_000;
/// How long it lasts without a request. An open page polls, so this counts from the closing of the last one.
pub(crate) const TICKET_IDLE_MS: u64 = 30 * 60_000;
/// Most such logins at one server. Each takes about 200 bytes.
pub(crate) const TICKETS_MAX: usize = 1024;
/// Most new passwords that wait for their hash. Logins wait behind them.
pub(crate) const NEW_PASSWORDS_MAX: usize = 4;
/// How long HTTP waits for its own manager's reply about access, in milliseconds. The web console waits longer.
pub(crate) const ACCESS_REPLY_MS: u64 = 7000;
/// How long a server may take to search its audit, of up to 64 MiB.
pub(crate) const AUDIT_SEARCH_MS: u32 = 3000;
/// Default lifetime of a token.
pub const TOKEN_LIFETIME_MS_DEFAULT: u64 = 90 * 86_400_000;
/// Fewest characters of a new password.
pub(crate) const PASSWORD_CHARS_MIN: usize = 8;
/// Default time in which an invitation must be used: enough to paste it, too short to be found in old notes.
pub const INVITATION_MS: u64 = 3_600_000;
/// How long a node that was turned away for a revoked certificate is reported, in milliseconds. It redials within one
/// second.
pub(crate) const REVOKED_SHOWN_MS: u64 = 5000;
/// Most different passwords that wait to be checked. More would wait longer than their clients do.
pub(crate) const PASSWORD_CHECKS_MAX: usize = 64;
/// Most of them from one host, so that a host which guesses leaves room for the others.
pub(crate) const PASSWORD_CHECKS_PER_HOST_MAX: usize = 8;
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
/// Bytes of all watches' events and names above which those of clients that are not waiting are dropped, and the bytes
/// up to which a watch is spared. Its client goes on from its position.
pub(crate) const WATCH_BYTES_MAX: (usize, usize) = (128 << 20, 2048);
/// Names of unread keys at which a watch asks for no more: of changed keys, and of listed ones, which come second.
pub(crate) const WATCH_BACKLOG_MAX: (usize, usize) = (4096, 1024);
/// Reads that one watch has in flight: at first, and at most. The number is halved when values overfill a batch.
pub(crate) const WATCH_WINDOW_READS: (usize, usize) = (16, 256);
/// Reads in flight for all watches. The rest of the node's table of requests stays for clients.
pub(crate) const WATCH_READS_MAX: usize = 2048;
/// Watches that go on in one turn of the loop, and those of them that list or walk, which takes a millisecond.
pub(crate) const WATCH_STEPS_PER_TURN: (usize, usize) = (1024, 2);
/// Keys whose last event a watch remembers at least. Every owner names a change, and it is reported once.
pub(crate) const WATCH_RECENT_KEYS: usize = 8192;
/// The pause before a watch repeats a failed request, and between two looks at the links, in milliseconds.
pub(crate) const WATCH_PAUSE_MS: u64 = 100;
