//! Measures the process's memory for the node, and caps the buffers of connections by the node's budget.

use crate::limits::{MEMORY_LOOK_BYTES_PER_MS, MEMORY_LOOK_MS};
use crate::server::Server;
use gtstore_net::platform::Platform;
use gtstore_node::Node;
use gtstore_protocol::memory::{Allowance, Pressure};
use gtstore_protocol::types::Instant;

/// Takes readings in the turns of the event loop. It needs no timer, because memory grows only while the loop turns.
#[derive(Debug, Default)]
pub(super) struct Meter {
    look_at: Instant,
}

impl Meter {
    /// Measures the process's memory use if a measurement is due. Returns how much memory the clients' buffers may take
    /// until the next one, or `None` if none was due.
    pub(super) fn look(&mut self, server: &mut Server, node: &mut Node) -> Option<Allowance> {
        if server.now.mono < self.look_at && !node.awaits_reading() {
            return None;
        }
        let (budget, (least_ms, most_ms)) = (node.budget(), MEMORY_LOOK_MS);
        let pause_ms = (budget.bytes / MEMORY_LOOK_BYTES_PER_MS).clamp(least_ms, most_ms);
        self.look_at = server.now.mono.after_ms(pause_ms);
        let resident_bytes = Platform::current().anonymous_bytes();
        let allowance = node.note_memory(resident_bytes, server.net.buffer_bytes() as u64);
        server.net.set_budget(allowance);
        if node.memory_pressure() == Pressure::Last {
            server.net.end_slow_senders();
        }
        server.service.set_budget(allowance.buffers);
        Some(allowance)
    }
}
