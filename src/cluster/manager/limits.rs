//! The limits and intervals of the manager, each with its reason.

/// Replica slots of a sector unless the cluster's creator says otherwise.
pub const REPLICAS_DEFAULT: u8 = 3;

/// Most commands and keyspace creations queued for the manager's next table. The queue is drained five times a
/// second, so it only fills while the disk is full or hangs. Entries may be large.
pub(crate) const QUEUED_CHANGES_MAX: usize = 256;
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
/// How long a node may be silent before the manager shows it as down, in milliseconds.
pub const REPORT_STALE_MS: u64 = 2000;
/// How long a joining node may refuse writes or be cut off from an owner before the moves to it are cancelled, in
/// milliseconds. It outlasts a quick restart, and a cancel costs only the sectors that were in flight.
pub(crate) const JOIN_STALL_MS: u64 = 3000;
/// How often a manager sends its heartbeat to the others, in milliseconds.
pub(crate) const GROUP_BEAT_MS: u64 = 250;
/// How long a link between managers may be silent before it is closed, in milliseconds. The largest message must arrive
/// within this time.
pub(crate) const GROUP_LINK_IDLE_MS: u64 = 10_000;
/// In a takeover, a manager waits this long for each manager with a lower id before it tries to lead, in milliseconds.
pub(crate) const GROUP_TURN_MS: u64 = 500;
/// How long a restarted manager waits to hear all others before it votes, in milliseconds. They redial within a second.
pub(crate) const GROUP_ROLL_CALL_MS: u64 = 3000;
/// A manager whose disk write takes this long stops voting and acting, in milliseconds.
pub(crate) const GROUP_STALL_MS: u64 = 5000;
/// How long a manager keeps dialing the addresses of a requested new group after the last request for it, in
/// milliseconds.
pub(crate) const GROUP_INVITED_MS: u64 = 5000;
/// A standby relays only to a manager heard within this time, in milliseconds. A request that it holds back can be
/// refused, whereas the outcome of one sent to a silent manager is unknown.
pub(crate) const RELAY_HEARD_MS: u64 = 3 * GROUP_BEAT_MS;
/// How long a standby delays a client's change before relaying it, in milliseconds. After a pause or a partition, the
/// close of the client's connection may arrive right behind the request. That client has had the change made by another
/// manager, and may have undone it since.
pub(crate) const RELAY_DELAY_MS: u64 = 5;
/// How long a standby that hears no acting manager still serves keys over HTTP, in milliseconds. A takeover ends
/// sooner.
pub(crate) const STANDBY_LIST_MS: u64 = 3000;
/// How long a standby holds a request during a takeover, in milliseconds. Together with one heartbeat interval it stays
/// below `CLIENT_HOP_MS`.
pub(crate) const RELAY_HOLD_MS: u64 = 500;

/// How long a keyspace whose writes were stopped (sealed) waits for the flush, deletion or renaming that is to follow,
/// in milliseconds.
pub(crate) const SEAL_HOLD_MS: u64 = 2000;

/// Pause before the manager tries again to store the names of nodes, in milliseconds. It keeps a failing disk from
/// occupying the manager.
pub(crate) const NAME_AGAIN_MS: u64 = 5000;
