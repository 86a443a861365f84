//! Records in the table the machines that nodes name with `--machine`.

use super::Manager;
use gtstore_protocol::ring::{Level, Member, MemberState, Table};
use gtstore_protocol::types::{ConnId, Instant};

impl Manager {
    /// Queues a node's machine for the next table. The node repeats it until the table has it.
    pub(super) fn note_machine(&mut self, conn: ConnId, name: String) {
        if let Some(node) = self.members.on_connection(conn).filter(|_| self.table.level >= Level::ELEVEN) {
            self.queued.machines.insert(node, name);
        }
    }

    /// Enters the queued machines into the next table.
    ///
    /// A new node may have got sectors before it could name its machine, so the planner runs again for it. For any
    /// other node nothing moves unasked: it has only been upgraded or rescheduled, and `health` reports what follows.
    pub(super) fn record_machines(&mut self, now: Instant, next: &mut Table) {
        for (node, name) in std::mem::take(&mut self.queued.machines) {
            if name.is_empty() || !next.members.contains_key(&node) {
                next.machines.remove(&node);
                continue;
            }
            let is_first_name = next.machines.insert(node, name).is_none();
            let is_first_start = self.members.seen(node).is_some_and(|seen| seen.starts <= 1);
            let is_new = |it: &Member| it.may_own() && (is_first_start || it.state == MemberState::Joining);
            if is_first_name && next.members.get(&node).is_some_and(is_new) {
                self.plan_soon(now);
            }
        }
    }
}
