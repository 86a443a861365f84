//! What a node does for loans (`docs/design/loans.md`): it tells the Redis port of those in its own copies and of its
//! peers' failures, and puts off its stop until they are settled and its peers know of the stop.

use super::Node;
use crate::limits::{STOP_FOR_OTHER_LOANS_MS, STOP_FOR_OWN_LOANS_MS};
use crate::replica::ballot_of;
use gtstore_engine::LoanName;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Level, MemberState};
use gtstore_protocol::types::{Ballot, Instant, NodeId};
use gtstore_protocol::wire::peer::Heartbeat;

/// The time between the wish to stop and the stop. A stopping node serves no request, so it could settle no loan.
#[derive(Debug, Default)]
pub(super) struct WindingDown {
    /// When the node was told to stop; `None` before that, and once it is stopping.
    since: Option<Instant>,
    /// Whether the peers have been told of the stop.
    pub(super) is_announced: bool,
    /// The peers that have not answered the announcement. A process that ends can lose what it has just sent.
    uninformed: Vec<NodeId>,
    /// Whether some strong shard will have no majority once the peers that have announced their stop are gone.
    loses_majority: bool,
    /// Whether the Redis port has loans to settle.
    pub(super) is_lending: bool,
}

impl WindingDown {
    pub(super) fn deadline(&self) -> Option<Instant> {
        let ms = if self.is_lending { STOP_FOR_OWN_LOANS_MS } else { STOP_FOR_OTHER_LOANS_MS };
        self.since.map(|since| since.after_ms(ms))
    }
}

impl Node {
    /// The loans in this node's copies, in the order of their names, from the one behind `after` on.
    pub fn loans(&self, after: Option<&LoanName>) -> impl Iterator<Item = &LoanName> + use<'_> {
        self.engine().loans(after)
    }

    /// The ballot of the last change of a loan in this node's copy; `None` if the node has no such loan, or does not
    /// own it.
    #[must_use]
    pub fn loan_ballot(&self, (keyspace, key): &LoanName) -> Option<Ballot> {
        let shard = (*keyspace, self.table()?.sector_of(key));
        let outline = self.engine().outline(shard, key).filter(|_| self.env.base.view.owns(shard))?;
        ballot_of(&outline).filter(|_| !crate::replica::is_dead(&outline, self.env.cluster_now()))
    }

    /// When a peer has last failed, as far as this node can tell: the latest time at which it has heard one that is
    /// silent now, and has not stopped in order.
    #[must_use]
    pub fn last_failure_of_peer(&self, now: Instant) -> Option<Instant> {
        let peers = &self.env.peers;
        let failed = peers.all().filter(|&peer| peers.has_failed(peer));
        let silent_ms = failed.filter_map(|peer| peers.silent_ms(peer, now)).min()?;
        Some(Instant(now.0.saturating_sub(u64::from(silent_ms) * 1000)))
    }

    /// Whether the node will soon be unable to settle loans, because it or a peer that it needs is about to stop. Its
    /// Redis port must then start no pop.
    #[must_use]
    pub fn is_winding_down(&self) -> bool {
        self.winding.since.is_some() || self.winding.loses_majority
    }

    /// Whether the node has been told to stop, and has put that off.
    pub(super) fn is_stop_pending(&self) -> bool {
        self.winding.since.is_some()
    }

    /// Stops the node as soon as loans allow, and its peers know of the stop.
    pub(super) fn stop(&mut self) {
        self.env.base.is_stopping |= self.env.is_planted(Mutant::StopWithLoans);
        self.winding.since.get_or_insert(self.env.now());
        if !self.winding.is_announced && self.env.base.view.level() >= Level::TWELVE {
            self.winding.is_announced = true;
            let heartbeat = self.heartbeat();
            self.env.peers.announce(heartbeat, &mut self.env.base);
            // The others no longer watch a node that has left the cluster.
            let is_watched = self.env.base.view.member_state() != Some(MemberState::Left);
            if is_watched && !self.env.is_planted(Mutant::StopUnheard) {
                self.winding.uninformed.extend(self.env.peers.linked());
            }
        }
        self.wind_down();
    }

    /// Takes a peer's answer to gossip as its answer to the announcement of the stop, unless it shows that the peer
    /// still has an earlier heartbeat of this node.
    pub(super) fn note_informed(&mut self, peer: NodeId, rumors: &[(NodeId, Heartbeat)]) {
        if rumors.iter().all(|(node, heartbeat)| *node != self.env.me() || heartbeat.will_stop) {
            self.winding.uninformed.retain(|&it| it != peer);
        }
    }

    /// Begins the stop that was put off, if its time has come. The node waits briefly for the loans of other nodes too,
    /// because those may have been told to stop at the same moment, and need a majority.
    pub(super) fn wind_down(&mut self) {
        if self.winding.is_lending || self.winding.loses_majority {
            self.winding.loses_majority = self.will_lose_majority();
        }
        let Some(deadline) = self.winding.deadline() else { return };
        let has_loans = self.winding.is_lending || self.loans(None).next().is_some();
        let waits = has_loans || self.winding.uninformed.iter().any(|&peer| self.env.reaches(peer));
        if self.env.base.is_stopping || !waits || self.env.now() >= deadline {
            (self.env.base.is_stopping, self.winding.since) = (true, None);
        }
    }

    fn will_lose_majority(&self) -> bool {
        let env = &self.env;
        let is_going = |peer| env.peers.heartbeat(peer).will_stop && env.reaches(peer);
        env.peers.all().any(is_going)
            && env.base.view.strong_groups().any(|shard| {
                let majority = env.base.view.majority(shard);
                let staying = majority.select(|node| env.reaches(node) && !is_going(node));
                env.reaches_majority(shard) && !majority.decides(staying, 0)
            })
    }
}
