//! The history's caps and intervals, each with its reason.

/// Interval between two checks of the status and the table for changes.
pub(crate) const LOOK_MS: u64 = 1000;
/// Interval between messages on one link, while there is something to send.
pub(crate) const SEND_MS: u64 = 250;
/// How long the manager waits for the nodes' metrics of one interval before it sums them. A row that comes later
/// corrects the sum.
pub(crate) const SUM_DELAY_MS: u64 = 1000;
/// The most intervals whose metrics are summed per tick, and the most servers that are sent stored entries per tick.
/// The caps keep a manager's event loop responsive after an outage.
pub(crate) const SUMS_PER_TICK: usize = 64;
pub(crate) const SWEEPS_PER_TICK: usize = 8;
/// Most entries in one message: about 40 KB of rows, which delays no heartbeat.
pub(crate) const LETTER_ENTRIES_MAX: usize = 256;
/// Most new entries that are queued for one link. Beyond that the queue is dropped, and the peer is sent everything
/// again.
pub(crate) const BACKLOG_MAX: usize = 8192;
/// Most links: one for each member, and as many again for connections that have closed unnoticed.
pub(crate) const LINKS_MAX: usize = 2 * gtstore_protocol::limits::MEMBERS_MAX;
/// A server whose clock is this close to the acting manager's uses its own clock without an offset.
pub(crate) const CLOCK_SLACK_MS: u64 = 500;

/// The most that the store's `steady_time`, by which old rows are dropped, moves per check. The cap keeps a jump of the
/// wall clock from dropping the history. It is twice the interval between checks, so that `steady_time` catches up
/// after a pause.
pub(crate) const AGING_MS_MAX: u64 = 2 * LOOK_MS;

/// Most columns of a row, which leaves room for later releases.
pub(crate) const COLUMNS_MAX: usize = 64;
/// Most bytes of an entry in a file; more than an event with all its texts.
pub(crate) const RECORD_BYTES_MAX: usize = 2048;
/// Most entries in memory. It is more than `EVENTS_KEPT`, `KEYSPACES_KEPT` and `NODES_KEPT` allow together.
pub(crate) const ENTRIES_MAX: usize = 400_000;
pub(crate) const EVENTS_KEPT: usize = 4096;
/// Only this many keyspaces, the largest first, have their size recorded in each interval.
pub(crate) const KEYSPACES_KEPT: usize = 32;
/// The cluster size up to which each node's rows are kept for the full time. In a larger cluster the time shrinks in
/// proportion.
pub(crate) const NODES_KEPT: u64 = 100;
/// Up to this many members, each node gets the rows of all nodes. That traffic grows with the square of the cluster's
/// size.
pub(crate) const NODES_SHARED_MAX: u64 = 9;
/// In a cluster above `NODES_SHARED_MAX`, a node gets the rows of only this many other nodes: those that its users have
/// most recently asked for.
pub(crate) const NODES_WANTED_MAX: usize = 10;
/// Most keyspaces in one response. A chart with more lines would be unreadable.
pub(crate) const KEYSPACES_CHARTED: usize = 6;
/// The fewest one-minute rows that are needed to forecast when a disk will be full.
pub(crate) const FORECAST_ROWS_MIN: usize = 30;

/// Time for nodes and a manager to find each other, before the absence of either is recorded as an event.
pub(crate) const GRACE_MS: u64 = 3000;
/// The shortest and longest interval between the acting manager's health checks, which ask every node.
pub(crate) const CHECK_MS: (u64, u64) = (1900, 60_000);
/// Most users' requests that are held until their change is seen, or until they are sent to the acting manager.
pub(crate) const INTENTS_MAX: usize = 256;
/// How long the event for a change is held back, so that another server can report which user has requested it.
pub(crate) const INTENT_WAIT_MS: u64 = 500;
/// How many events about returned elements a node may record in quick succession, and the interval between further
/// ones. A node then makes about 100 a day at most, which is few beside `EVENTS_KEPT`.
pub(crate) const RETURN_EVENTS_BURST: u64 = 5;
pub(crate) const RETURN_EVENTS_EVERY_MS: u64 = 15 * 60_000;
/// Equal events within this time are recorded once. A request is also matched to a change only within this time.
pub(crate) const SAME_EVENT_MS: u64 = 10_000;
