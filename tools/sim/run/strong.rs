//! The part of a run for its strong keyspace, if it has one: creating the keyspace, and checking it after healing.

use super::{HEAL_US, Run};
use crate::strong::{Asked, KEYSPACE, Strong};
use gtstore_protocol::ring::KeyspaceSettings;

/// The pause before a call is repeated, or the copies are looked at again.
pub(super) const AGAIN_US: u64 = 250_000;

impl Run {
    /// Creates the keyspace, and starts clients that will make `calls` in all.
    pub(super) fn form_strong(&mut self, calls: usize) {
        let Some(strong) = &mut self.strong else { return };
        let (n, durability) = (strong.report.n, strong.report.durability);
        let clients = strong.add_clients(calls, &mut self.world);
        clients.iter().for_each(|&proc| self.start(proc));
        self.make_keyspace(clients[0], KEYSPACE, KeyspaceSettings::strong(n, durability));
    }

    /// After healing, a read and a write of every strong key must succeed.
    pub(super) fn demand_strong(&mut self) {
        let Some(strong) = &mut self.strong else { return };
        let calls: Vec<Asked> = (0..strong.report.keys).flat_map(|key| strong.last_calls(key)).collect();
        let until = self.world.now_us + HEAL_US;
        for asked in calls {
            while !self.is_answered(&asked) {
                if self.world.now_us > until {
                    return self.broken.push(format!("after healing, no answer to {asked:?}"));
                }
                self.pass(AGAIN_US);
            }
        }
    }

    /// Checks that, without any client call, all copies become equal and take part in votes. After the final calls,
    /// deleted and expired keys must also be removed.
    pub(super) fn converge_strong(&mut self, after_last_calls: bool) {
        let flaws =
            |run: &Self| run.strong.iter().flat_map(|it| it.flaws(&run.world, after_last_calls)).collect();
        let left = self.await_mended(self.world.now_us + HEAL_US, AGAIN_US, flaws);
        self.broken.extend(left);
    }

    pub(super) fn is_strong_busy(&self) -> bool {
        self.strong.as_ref().is_some_and(Strong::is_busy)
    }

    fn is_answered(&mut self, asked: &Asked) -> bool {
        let Some(strong) = &mut self.strong else { return false };
        let (answered, Some(proc)) = (strong.report.outcomes.answered, strong.clients().next()) else {
            return false;
        };
        strong.call(proc, asked.clone(), &mut self.world);
        while self.is_strong_busy() {
            self.step(false);
        }
        self.strong.as_ref().is_some_and(|strong| strong.report.outcomes.answered > answered)
    }
}
