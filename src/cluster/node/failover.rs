//! Has the manager move a keyspace's leader, for SENTINEL FAILOVER
//! (`docs/design/redis-connections.md`, "Moving the master").
//!
//! ```text
//! asked --a table has the chosen node--> done
//!   |--the manager refuses--> refused
//!   '--it is silent--> unknown
//! ```
//! This node chooses the successor, because only nodes know which owner has caught up and has a Redis port.

use super::Node;
use super::env::Fitness;
use super::io::Output;
use gtstore_protocol::limits::members::FENCE_WAIT_MS;
use gtstore_protocol::types::{Instant, KeyspaceId, NodeId, RequestId, SectorId};
use gtstore_protocol::wire::local::FailedOver;
use gtstore_protocol::wire::manager::NodeToManager;
use std::collections::BTreeMap;

const NO_MANAGER: &str =
    "moving a leader needs the manager, which this node does not reach; see `gtstore health`";

/// The failovers that wait for the manager.
#[derive(Debug, Default)]
pub(super) struct Failovers(BTreeMap<KeyspaceId, Failover>);

#[derive(Debug)]
struct Failover {
    request: RequestId,
    successor: NodeId,
    /// When the wait for the manager ends.
    until: Instant,
}

impl Failovers {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.0.values().map(|failover| failover.until).min()
    }
}

impl Node {
    /// Asks the manager to make another owner than `from` the leader of a keyspace, or answers why that cannot be done.
    pub(super) fn begin_failover(&mut self, request: RequestId, keyspace: KeyspaceId, from: NodeId) {
        match self.successor(keyspace, from) {
            Ok(successor) => {
                self.tell_manager(NodeToManager::WantLeader { keyspace, node: successor });
                let until = self.env.now().after_ms(FENCE_WAIT_MS);
                self.failovers.0.insert(keyspace, Failover { request, successor, until });
                // The port may have chosen `from` by an earlier table, and the successor may have been chosen since.
                self.settle_failovers();
            }
            Err(outcome) => self.env.base.out.push(Output::FailedOver { request, outcome }),
        }
    }

    pub(super) fn on_leader_refused(&mut self, keyspace: KeyspaceId, text: String) {
        if let Some(Failover { request, .. }) = self.failovers.0.remove(&keyspace) {
            self.env.base.out.push(Output::FailedOver { request, outcome: FailedOver::Refused(text) });
        }
    }

    /// Ends the failovers that the table shows as done, and those for which no answer will come in time.
    pub(super) fn settle_failovers(&mut self) {
        let (base, is_manager_up) = (&mut self.env.base, self.is_manager_up);
        self.failovers.0.retain(|keyspace, &mut Failover { request, successor, until }| {
            let outcome = match base.view.table().and_then(|table| table.chosen_leaders.get(keyspace)) {
                Some(&chosen) if chosen == successor => FailedOver::Done,
                _ if is_manager_up && base.now.mono < until => return true,
                _ => FailedOver::Unknown,
            };
            base.out.push(Output::FailedOver { request, outcome });
            false
        });
    }

    /// The first owner other than `from` that would lead at once, and that Redis clients can follow.
    fn successor(&self, keyspace: KeyspaceId, from: NodeId) -> Result<NodeId, FailedOver> {
        let (env, no_manager) = (&self.env, || FailedOver::Refused(NO_MANAGER.to_owned()));
        let table = env.table().ok_or_else(no_manager)?;
        table.check_leader_may_move(keyspace).map_err(|why| FailedOver::Refused(why.to_string()))?;
        if self.failovers.0.contains_key(&keyspace) {
            return Err(FailedOver::InProgress);
        }
        let is_suited = |&node: &NodeId| {
            let has_port = node == env.me() || self.redis_addr_of(node).is_some();
            node != from && has_port && matches!(env.fitness(node, Some(env.now())), Fitness::Sound)
        };
        let successor =
            table.leaders_of((keyspace, SectorId(0))).find(is_suited).ok_or(FailedOver::NoSuccessor)?;
        if self.is_manager_up { Ok(successor) } else { Err(no_manager()) }
    }
}
