//! The history's caps and intervals, each with its reason.

/// Interval between looks at the status and the table.
pub(crate) const LOOK_MS: u64 = 1000;
/// Interval between letters on one link, while there is something to send.
pub(crate) const SEND_MS: u64 = 250;
/// How long the sum of a step waits for the nodes' rows. A later row corrects it.
pub(crate) const SUM_DELAY_MS: u64 = 1000;
/// Most sums in one look, and most links that sweep at once. They keep a manager's turns short after an outage.
pub(crate) const SUMS_PER_TICK: usize = 64;
pub(crate) const SWEEPS_PER_TICK: usize = 8;
/// Most entries in a letter: about 40 KB of rows, which delays no heartbeat.
pub(crate) const LETTER_ENTRIES_MAX: usize = 256;
/// Most new entries that wait for one link. Beyond that it is swept again.
pub(crate) const BACKLOG_MAX: usize = 8192;
/// Most links: one for each member, and as many that have closed unnoticed.
pub(crate) const LINKS_MAX: usize = 2 * gtstore_protocol::limits::MEMBERS_MAX;
/// A clock within this of the acting manager's counts as right.
pub(crate) const CLOCK_SLACK_MS: u64 = 500;

/// The most by which rows age in one look: enough to catch up after a pause.
pub(crate) const AGING_MS_MAX: u64 = 2 * LOOK_MS;

/// Most columns of a row, which leaves room for later releases.
pub(crate) const COLUMNS_MAX: usize = 64;
/// Most bytes of an entry in a file; more than an event with all its texts.
pub(crate) const RECORD_BYTES_MAX: usize = 2048;
/// Most entries in memory: above what the next three allow together.
pub(crate) const ENTRIES_MAX: usize = 400_000;
pub(crate) const EVENTS_KEPT: usize = 4096;
/// Only this many keyspaces get a row in a step, the largest first.
pub(crate) const KEYSPACES_KEPT: usize = 32;
/// With more members, the rows of single nodes are kept for a shorter time, in proportion.
pub(crate) const NODES_KEPT: u64 = 100;
/// Up to this many members, each node gets the rows of all. That traffic grows with the square of the cluster.
pub(crate) const NODES_SHARED_MAX: u64 = 9;
/// Beyond that, a node gets the rows of the last nodes that it was asked for.
pub(crate) const NODES_WANTED_MAX: usize = 10;
/// Most keyspaces in one response. More lines cannot be told apart.
pub(crate) const KEYSPACES_CHARTED: usize = 6;
/// Minutes of rows from which a full disk is forecast.
pub(crate) const FORECAST_ROWS_MIN: usize = 30;

/// Time for nodes and a manager to find each other, before the absence of either is an event.
pub(crate) const GRACE_MS: u64 = 3000;
/// The shortest and longest interval between the acting manager's health checks, which ask every node.
pub(crate) const CHECK_MS: (u64, u64) = (1900, 60_000);
/// Most users' requests that wait for their change, or for their letter.
pub(crate) const INTENTS_MAX: usize = 256;
/// How long a change waits for word of its user from another server.
pub(crate) const INTENT_WAIT_MS: u64 = 500;
/// Equal events within this time are one, and a request explains a change within it.
pub(crate) const SAME_EVENT_MS: u64 = 10_000;
