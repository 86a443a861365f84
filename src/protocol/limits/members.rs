//! The limits and intervals on which the manager and the storage nodes must agree.

/// If a liveness check is this late, in milliseconds, the node assumes that it was stalled itself and could not
/// hear its peers.
pub const STALL_MS: u64 = 300;
/// In a cluster of up to this many members, every node keeps connections to all others. In a larger cluster it keeps
/// them only to some neighbours. Doing that in a small cluster would save few connections.
pub const MESH_MEMBERS_MAX: usize = 16;

/// How often a node reports to the manager, in milliseconds.
pub const REPORT_MS: u64 = 500;
/// How long a manager may be silent before the other managers treat it as down, in milliseconds.
pub const GROUP_SILENT_MS: u64 = 2000;

/// How long a replica still votes on writes that were proposed before their keyspace was deleted or closed to writes
/// (sealed), in milliseconds. Writes that were in flight end within this time.
pub const FENCE_GRACE_MS: u64 = 400;
/// How long a flush, deletion or rename waits for the nodes to receive the table that closes the keyspace to writes, or
/// that replaces it, in milliseconds. It is below the five seconds after which many clients give up.
pub const FENCE_WAIT_MS: u64 = 4000;
/// The most absences of one node that another remembers. Only those of the latest outage still matter.
pub const ABSENCES_KEPT_MAX: usize = 8;
