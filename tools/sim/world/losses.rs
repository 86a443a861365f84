//! Simulates an operator who runs `keyspace accept-loss`. A `sync` keyspace that has lost most copies of a sector
//! refuses requests for it until then.

use super::World;
use gtstore_protocol::ring::Edit;

/// How long the operator waits before accepting a loss, and between attempts. Clients are refused meanwhile.
const ACCEPT_US: u64 = 2_000_000;

#[derive(Debug, Default)]
pub(crate) struct Acceptances {
    due_us: Option<u64>,
    /// The times at which the operator has asked the manager to accept losses.
    asked_us: Vec<u64>,
}

impl Acceptances {
    /// The first time from `from_us` on at which the operator accepted losses. A loss that happened at `from_us` or
    /// later cannot have been accepted any earlier.
    pub(crate) fn first_from(&self, from_us: u64) -> Option<u64> {
        self.asked_us.iter().copied().find(|&at_us| at_us >= from_us)
    }
}

impl World {
    /// Accepts the losses for which the manager's table refuses requests, once they have lasted for `ACCEPT_US`.
    pub(super) fn accept_losses(&mut self) {
        let Some(table) = self.table().filter(|table| !table.losses.is_empty()) else { return };
        let refused = table.losses.iter().filter(|(_, loss)| loss.is_refused);
        let requests: Vec<_> = refused.map(|(&id, loss)| Edit::AcceptLoss(loss.epoch).request(id)).collect();
        let now_us = self.now_us;
        if requests.is_empty() {
            self.acceptances.due_us = None;
        } else if *self.acceptances.due_us.get_or_insert(now_us + ACCEPT_US) <= now_us {
            self.acceptances.due_us = Some(now_us + ACCEPT_US);
            self.acceptances.asked_us.push(now_us);
            self.note(|| "operator: accepts the losses".to_owned());
            requests.into_iter().for_each(|request| self.ask_as_operator(request));
        }
    }
}
