//! A storage node and the faults of its disk: SIGKILL under load, syncs that fail or take long, a
//! full file system. Real processes, one copy of each key, so that nothing but the node's own
//! directory can bring a write back. Only the power cut strikes a whole cluster.
//!
//! Ports come from the kernel and every wait is for a condition. What needs `strace` or root is
//! skipped with a line that says so where they are not to be had.

mod disk_kinds;
mod full_disk;
mod inspect;
mod kill;
mod power_cut;
mod slow_sync;
pub mod small_disk;
pub mod strace;
mod sync_error;
