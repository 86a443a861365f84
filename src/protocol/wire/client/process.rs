//! Metrics of a server process: its event loop, its disk and its use of system resources.

use crate::histogram::Histogram;
use crate::limits::TEXT_BYTES_MAX;
use crate::types::WallMs;
use crate::wire::field::Clipped;
use crate::wire::layout::structs;

/// The metrics that a server's event loop collects. Counters run from the start of the process.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ProcessFigures {
    /// When the process started.
    pub started: WallMs,
    /// CPU time used, in microseconds.
    pub cpu_us: u64,
    /// Resident memory in bytes.
    pub resident_bytes: u64,
    /// Files and sockets that are open.
    pub open_files: u64,
    /// The limit on open files and sockets.
    pub open_files_max: u64,
    /// Connections that use the binary protocol: of clients, peers and members.
    pub native_connections: u64,
    /// Connections that speak HTTP.
    pub http_connections: u64,
    /// Frames, requests, connection events and disk events that the loop has handled.
    pub events: u64,
    /// Turns of the loop that were long enough to count as stalls.
    pub stalls: u64,
    /// Bytes received on sockets.
    pub received_bytes: u64,
    /// Bytes sent on sockets.
    pub sent_bytes: u64,
    /// Bytes queued for sending, on all connections.
    pub queued_bytes: u64,
    /// The durations of the loop's turns.
    pub turns: Histogram,
    /// The durations of disk syncs.
    pub syncs: Histogram,
    /// The manager address that a storage node is connected to or dialing; empty on the manager.
    pub manager: String,
    /// Why the node is not connected to the manager; empty if it is.
    pub manager_trouble: String,
}

structs! {
    ProcessFigures {
        started, cpu_us, resident_bytes, open_files, open_files_max, native_connections, http_connections,
        events, stalls, received_bytes, sent_bytes, queued_bytes, turns, syncs,
        manager: Clipped<TEXT_BYTES_MAX>, manager_trouble: Clipped<TEXT_BYTES_MAX>,
    }
}
