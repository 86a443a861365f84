//! Measures the process's memory for the node, and caps the buffers of connections by the node's budget.

use crate::limits::{MEMORY_LOOK_BYTES_PER_MS, MEMORY_LOOK_MS};
use crate::process;
use crate::server::Server;
use gtstore_node::Node;
use gtstore_protocol::memory::{MemoryFigures, Pressure};
use gtstore_protocol::types::Instant;

/// Takes readings in the turns of the event loop. It needs no timer, because memory grows only while the loop turns.
#[derive(Debug, Default)]
pub(super) struct Meter {
    look_at: Instant,
}

impl Meter {
    /// Takes a reading if one is due. Returns whether it did.
    pub(super) fn look(&mut self, server: &mut Server, node: &mut Node) -> bool {
        if server.now.mono < self.look_at && !node.awaits_reading() {
            return false;
        }
        let (budget, (least_ms, most_ms)) = (node.budget(), MEMORY_LOOK_MS);
        let pause_ms = (budget.bytes / MEMORY_LOOK_BYTES_PER_MS).clamp(least_ms, most_ms);
        self.look_at = server.now.mono.after_ms(pause_ms);
        let buffer_bytes = server.net.buffer_bytes() as u64;
        node.note_memory(process::anonymous_bytes(), buffer_bytes);
        let MemoryFigures { used_bytes, used_bytes_max, pressure, .. } = node.memory_figures();
        let (buffers, free_bytes) =
            (budget.under(pressure), (used_bytes_max + buffer_bytes).saturating_sub(used_bytes));
        server.net.set_budget(buffers, usize::try_from(free_bytes).unwrap_or(usize::MAX));
        if pressure == Pressure::Last {
            server.net.end_slow_senders();
        }
        server.service.set_budget(buffers);
        true
    }
}
