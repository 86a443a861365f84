//! How a process is: its loop, its disk, and what the system gives it.

use crate::histogram::Histogram;
use crate::limits::TEXT_BYTES_MAX;
use crate::types::WallMs;
use crate::wire::field::Clipped;
use crate::wire::layout::structs;

/// What a process's loop knows, and no machine in it. Counts are since its start.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ProcessFigures {
    /// When it began.
    pub started: WallMs,
    /// Time that it has computed, in microseconds.
    pub cpu_us: u64,
    /// Memory that it has.
    pub resident_bytes: u64,
    /// Files and sockets that are open.
    pub open_files: u64,
    /// As many as may be.
    pub open_files_max: u64,
    /// Connections of clients, nodes and members.
    pub native_connections: u64,
    /// Connections that speak HTTP.
    pub http_connections: u64,
    /// Frames, requests and news of connections and of the disk that the loop has handled.
    pub events: u64,
    /// Turns of the loop that kept everybody waiting.
    pub stalls: u64,
    /// Bytes that came on sockets.
    pub received_bytes: u64,
    /// Bytes that left on them.
    pub sent_bytes: u64,
    /// Bytes that wait to leave, on all connections.
    pub queued_bytes: u64,
    /// How long the turns of its loop took.
    pub turns: Histogram,
    /// How long the disk took for its syncs.
    pub syncs: Histogram,
    /// Where a storage node has its manager, or looks for it; empty for the manager itself.
    pub manager: String,
    /// Why it has no connection to it; empty if it has one.
    pub manager_trouble: String,
}

structs! {
    ProcessFigures {
        started, cpu_us, resident_bytes, open_files, open_files_max, native_connections, http_connections,
        events, stalls, received_bytes, sent_bytes, queued_bytes, turns, syncs,
        manager: Clipped<TEXT_BYTES_MAX>, manager_trouble: Clipped<TEXT_BYTES_MAX>,
    }
}
