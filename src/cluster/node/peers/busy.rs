//! The notices of long steps (`docs/design/redis.md`, "Long steps"), during which the owners of some keys answer
//! nothing.
//!
//! The silence of those owners does not count until the leader ends its notice, or the notice expires. A closed link
//! counts at once, as ever.

use super::Peers;
use crate::env::Env;
use crate::io::Lane;
use gtstore_protocol::limits::LONG_STEP_MS;
use gtstore_protocol::ring::{Level, Slot};
use gtstore_protocol::types::{Instant, NodeId, Shard};
use gtstore_protocol::wire::peer::PeerRequest;
use std::collections::{BTreeMap, BTreeSet};

/// The announcements in force by which leaders have declared some owners busy with a long step, that is, an oversized
/// Redis command, MULTI or script.
#[derive(Debug, Default)]
pub(super) struct Notices {
    /// Each leader's notice, this node's own among them.
    by_leader: BTreeMap<NodeId, Notice>,
    /// When this node's own notice expires.
    own_until: Instant,
}

#[derive(Debug)]
struct Notice {
    owners: BTreeSet<NodeId>,
    until: Instant,
}

impl Peers {
    /// Takes a leader's notice that these owners are busy for `ms` milliseconds. It replaces that leader's last one.
    pub fn note_busy(&mut self, leader: NodeId, owners: &[NodeId], ms: u32, now: Instant) {
        let (owners, until) =
            (BTreeSet::from_iter(owners.iter().copied()), now.after_ms(LONG_STEP_MS.min(ms.into())));
        let earlier = self.notices.by_leader.remove(&leader).filter(|it| now < it.until);
        let affected = &owners | &earlier.map(|it| it.owners).unwrap_or_default();
        self.notices.by_leader.retain(|_, notice| now < notice.until);
        self.notices.by_leader.insert(leader, Notice { owners, until });
        for node in affected {
            self.excuse(node, self.busy_until(node).unwrap_or(now));
        }
    }

    /// Has a peer's silence count only from `until` on.
    fn excuse(&mut self, node: NodeId, until: Instant) {
        self.peers.entry(node).and_modify(|peer| peer.liveness.excuse(until));
    }

    /// Whether a notice says that a node, which may be this one, is busy with a long step.
    pub fn is_busy(&self, node: NodeId, now: Instant) -> bool {
        self.busy_until(node).is_some_and(|until| now < until)
    }

    /// Whether this node has announced a long step to its peers, and that announcement has neither ended nor expired.
    #[inline]
    pub fn is_announcing(&self, now: Instant) -> bool {
        now < self.notices.own_until
    }

    /// When the latest notice has ended, or will expire.
    pub fn long_steps_end(&self) -> Option<Instant> {
        self.notices.by_leader.values().map(|it| it.until).max()
    }

    fn busy_until(&self, node: NodeId) -> Option<Instant> {
        self.notices.by_leader.values().filter(|it| it.owners.contains(&node)).map(|it| it.until).max()
    }
}

impl Env {
    /// Tells all linked peers that a shard's owners are about to be busy with a long step. If an earlier announcement
    /// of this node is still in force, the new one also names the owners from that.
    pub fn announce_busy(&mut self, shard: Shard) {
        let standing = self.peers.notices.by_leader.get(&self.me()).filter(|it| self.now() < it.until);
        let mut owners = standing.map(|it| it.owners.clone()).unwrap_or_default();
        owners.extend(self.base.view.slots_of(shard).iter().flat_map(Slot::nodes));
        self.tell_busy(&Vec::from_iter(owners), LONG_STEP_MS as u32);
    }

    /// Ends this node's notice.
    pub fn end_busy(&mut self) {
        self.tell_busy(&[], 0);
    }

    fn tell_busy(&mut self, owners: &[NodeId], ms: u32) {
        if self.base.view.level() < Level::ELEVEN {
            return;
        }
        let (me, now) = (self.me(), self.now());
        self.peers.notices.own_until = now.after_ms(ms.into());
        self.peers.note_busy(me, owners, ms, now);
        for peer in self.peers.linked() {
            self.base.notify(peer, Lane::Foreground, PeerRequest::Busy { owners: owners.to_vec(), ms });
        }
    }
}
