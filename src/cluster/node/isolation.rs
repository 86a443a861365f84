//! Whether this node is isolated from its cluster. Ordinary requests then fail by themselves. But a subscriber, a
//! watcher or a blocked client would wait for ever, and a publisher would reach nobody, so the ports give them an
//! error.

use super::Node;
use super::env::{Env, Fitness};
use crate::limits::CHANNELS_KEPT_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::MemberState;
use gtstore_protocol::types::{NodeId, Shard};
use std::fmt;

/// Why a node is isolated from its cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Isolation {
    /// The node has left, or has handed its sectors over and may count as gone at any moment.
    Left,
    /// Most members have been out of the node's reach for longer than they keep pub/sub messages for it.
    CutOff,
}

impl fmt::Display for Isolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Isolation::Left => "this node has left the cluster; connect to another node",
            Isolation::CutOff => {
                "this node is cut off from most of the cluster; connect to another node, and see `gtstore health`"
            }
        })
    }
}

impl Node {
    /// Why this node is isolated from its cluster, if it is.
    #[must_use]
    pub fn isolation(&self) -> Option<Isolation> {
        match self.has_left() {
            true => Some(Isolation::Left),
            false => self.env.is_cut_off_from_most().then_some(Isolation::CutOff),
        }
    }

    /// The node to which this one sends the clients that ask for a strong shard's leader. That is the leader, or this
    /// node if it reaches the leader only through another. There is none if this node is stopping or has left, or
    /// cannot have the shard's requests served.
    #[must_use]
    pub fn serving_leader_of(&self, shard: Shard) -> Option<NodeId> {
        let (env, me, majority) = (&self.env, self.env.me(), self.env.base.view.majority(shard));
        // Clients leave a silent leader later than requests do, because they must connect anew to do so.
        let is_slow = |&node: &NodeId| env.peers.may_be_slow(node, env.now());
        let leader = env.leader_of(shard).filter(is_slow).or_else(|| env.acting_leader_of(shard))?;
        // If even the best owner is apart, only this node's own links show whether somebody can lead.
        let must_lead = leader == me || env.fitness(leader, None) == Fitness::Apart;
        let heard = majority.select(|node| {
            env.hears(node) || (!must_lead && (is_slow(&node) || env.peers.relay_to(node).is_some()))
        });
        let has_majority = majority.decides(heard, 0) || env.is_planted(Mutant::NameWithoutMajority);
        let may_lead = !must_lead || env.base.view.route_of(shard).is_holder;
        let serves = has_majority && may_lead && !env.base.is_stopping && !env.has_left();
        serves.then_some(if must_lead || env.peers.relay_to(leader).is_some() { me } else { leader })
    }

    /// Whether this node is [`Isolation::Left`].
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.env.has_left()
    }
}

impl Env {
    /// Whether this node has left the cluster. The other nodes may get the table that says so before it does. So a
    /// leaving node counts as gone as soon as it owns nothing.
    pub(super) fn has_left(&self) -> bool {
        let view = &self.base.view;
        let owns = || {
            view.table().is_some_and(|table| {
                table.sectors.iter().any(|it| it.nodes(usize::MAX).any(|node| node == view.me()))
            })
        };
        let has_left = match view.member_state() {
            Some(MemberState::Leaving) => !owns(),
            state => state == Some(MemberState::Left),
        };
        has_left && !self.is_planted(Mutant::ListenAfterLeaving)
    }

    /// Whether most members have long been out of reach. Subscribers are closed in more cases than this: one live peer
    /// out of reach is enough for them to miss messages.
    fn is_cut_off_from_most(&self) -> bool {
        let is_long = |ms: u32| u64::from(ms) >= CHANNELS_KEPT_MS;
        let is_gone =
            |&peer: &_| !self.reaches(peer) && self.peers.silent_ms(peer, self.now()).is_some_and(is_long);
        let members = self.peers.all().filter(|&peer| !self.table().is_some_and(|table| table.is_lost(peer)));
        2 * members.clone().filter(is_gone).count() > 1 + members.count()
            && !self.is_planted(Mutant::ListenWhenCutOff)
    }
}
