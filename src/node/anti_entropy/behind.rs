//! Copies that are behind another owner's: this node's directory was put back from a snapshot or a backup.
//!
//! ```text
//! another owner knows more of this node's lives ([`lives`]) --> all places shared with it are behind
//!   compared with that owner, which is gone by: what it lacks goes, what it has otherwise is taken from it
//! --> in doubt ([`doubts`]), as after a loss: merged with what every other owner has --> whole
//! ```
//! What was put back counts as lost, as if the disk had died: what was acknowledged is with the other owners.
//! It only saves the way for what is still the same. To merge it instead would bring back what was deleted since,
//! and is forgotten by now. So a copy that is behind is treated as one in quarantine: not served, not coordinated,
//! not given to others, and it takes no writes. What was named here in lives that this owner had not met stays, and is
//! merged.
//!
//! An owner that has not been met yet may know more. So all other places are in doubt meanwhile, and the missed life is
//! named as a former one only to the node that knew it, once no place is behind any more and that is durable. A start
//! before that finds itself behind again. Once nothing is in doubt any more it is a former life like all others.
//!
//! Where several nodes were put back, one that has not caught up itself is nobody to go by: what it lacks may have been
//! acknowledged, and be here alone. Places shared with it are in doubt, and a deleted key may return with them.
//!
//! [`lives`]: crate::node::lives
//! [`doubts`]: super::doubts

use super::rebuild::Sources;
use crate::engine::Outline;
use crate::limits::SWEEP_KEYS_PER_TURN;
use crate::mutant::Mutant;
use crate::node::Node;
use crate::node::hints::COPIES;
use crate::node::io::Output;
use crate::ring::Durability;
use crate::types::{Key, KeyspaceId, Lived, NodeId, Shard};
use std::collections::{BTreeMap, BTreeSet};

/// Of what this node's copies are behind, and whose.
#[derive(Debug, Default)]
pub(in crate::node) struct Behind {
    /// Other nodes that know more of this directory's lives.
    missed: BTreeMap<NodeId, Missed>,
    places: BTreeSet<Shard>,
    /// What was taken from them is being synced.
    is_ending: bool,
    /// Nodes with which this directory has caught up since, and the life that each knew.
    caught_up: BTreeMap<NodeId, Lived>,
    /// What was kept for others by then is looked through from here on, by what this node had met.
    old_hints: Option<(NodeId, Shard, Option<Key>)>,
}

/// What another node knows, and this directory lacks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Missed {
    lived: Lived,
    /// That node's copies are the ones to go by.
    is_ahead: bool,
}

impl Behind {
    pub(super) fn places(&self) -> impl Iterator<Item = Shard> {
        self.places.iter().copied()
    }

    pub(super) fn contains(&self, at: Shard) -> bool {
        self.places.contains(&at)
    }

    /// A place is no more this node's.
    pub(super) fn forget(&mut self, at: Shard) {
        self.places.remove(&at);
    }

    /// Whether a node knows a later state of this directory, so that its copies are the ones to go by.
    pub(super) fn is_ahead(&self, node: NodeId) -> bool {
        self.missed.get(&node).is_some_and(|missed| missed.is_ahead)
    }
}

impl super::AntiEntropy {
    /// Whether others know a later state of this directory.
    pub(in crate::node) fn has_missed_any(&self) -> bool {
        !self.behind.missed.is_empty()
    }

    /// The life that a node knew, and with which this directory has caught up.
    pub(in crate::node) fn caught_up_with(&self, node: NodeId) -> Option<Lived> {
        self.behind.caught_up.get(&node).copied()
    }

    /// All of them, of all nodes.
    pub(super) fn caught_up(&self) -> impl Iterator<Item = Lived> {
        self.behind.caught_up.values().copied()
    }
}

impl Node {
    /// Another node knows more of this directory's lives than there is of them here. `is_ahead`: it lacks nothing
    /// itself.
    pub(in crate::node) fn fall_behind(
        &mut self,
        node: NodeId,
        lived: Lived,
        is_ahead: bool,
        out: &mut Vec<Output>,
    ) {
        let missed = Missed { lived, is_ahead };
        if self.options.planted.is(Mutant::GoOnWhenPutBack)
            || self.anti_entropy.behind.missed.insert(node, missed) == Some(missed)
        {
            return;
        }
        let is_shared =
            |at: &Shard| is_ahead && self.sources(*at).is_some_and(|sources| sources.others.contains(&node));
        let all = self.all_owned_places();
        let shared: Vec<Shard> = all.iter().copied().filter(is_shared).collect();
        log::error!(
            "this data directory was put back to an earlier state: node {node} knows a later one. {} places are \
             brought up to date from the other owners, and serve nobody before that; all others are compared",
            shared.len()
        );
        self.anti_entropy.behind.is_ending = false;
        for at in shared {
            // It was compared with what that node had before it was known to be ahead.
            self.anti_entropy.rebuild.compared.remove(&at);
            self.anti_entropy.behind.places.insert(at);
        }
        all.into_iter().for_each(|at| self.anti_entropy.doubts.raise(at));
        if is_ahead {
            let first = (KeyspaceId(COPIES), Default::default());
            self.anti_entropy.behind.old_hints = Some((node, first, None));
        }
        if self.anti_entropy.exchange.is_some() {
            // It may be about one of them, and with an owner that is not ahead.
            self.end_exchange(self.now);
        }
        self.compare_in(0);
        self.stream_anew(self.now, out);
        self.end_behind(out);
    }

    /// Whether this node's copy of a place is not to be relied on: damaged, or behind that of another owner.
    pub(in crate::node) fn is_incomplete(&self, at: Shard) -> bool {
        self.engine.is_quarantined(at) || self.is_outdated(at)
    }

    pub(in crate::node) fn is_outdated(&self, at: Shard) -> bool {
        self.anti_entropy.behind.contains(at)
    }

    /// Whether nothing held of a key was named here in a life that a node had not met. (What came from others they have
    /// themselves. Where it lies in the log would not tell: compaction moves it.)
    fn is_old(&self, held: &Outline, to: NodeId) -> bool {
        !held.siblings().iter().any(|sibling| self.is_unmet(sibling.dot.actor, to))
    }

    /// What is held of a key in a place that is behind that of a peer goes, unless it came since.
    pub(super) fn give_up_old(&mut self, at: Shard, key: &Key, peer: NodeId, durability: Durability) {
        if let Some(held) = self.engine.outline(at, key).filter(|held| self.is_old(held, peer)) {
            self.engine.forget(at, key, held.context(), durability);
        }
    }

    /// Goes on with removing what was kept for others in an earlier state of this directory: it was delivered long
    /// ago, or is with the owners. Returns whether none of it is left, so that what is kept may be handed over.
    pub(in crate::node) fn drop_old_hints(&mut self) -> bool {
        let Some((peer, from, after)) = self.anti_entropy.behind.old_hints.take() else { return true };
        let Some(shelf) = self.engine.places(from).next() else { return true };
        let after = after.filter(|_| shelf == from);
        let held: Vec<_> = self.engine.walk(shelf, after.as_ref()).take(SWEEP_KEYS_PER_TURN).collect();
        let last = held.last().map(|(name, _)| name.clone());
        for (name, outline) in held {
            if self.is_old(&outline, peer) {
                self.drop_old_hint(shelf, &name);
            }
        }
        let next = match last {
            Some(last) => Some((peer, shelf, Some(last))),
            None => self.engine.places(shelf).find(|&next| next > shelf).map(|next| (peer, next, None)),
        };
        self.anti_entropy.behind.old_hints = next;
        self.anti_entropy.behind.old_hints.is_none()
    }

    /// A place has been compared with an owner that is ahead, or there is none any more: what may be missing yet is
    /// with the others.
    pub(super) fn catch_up(&mut self, at: Shard) {
        if self.anti_entropy.behind.places.remove(&at) {
            self.anti_entropy.doubts.raise(at);
        }
    }

    /// Whether a place that is behind has another owner to go by.
    pub(super) fn is_led(&self, sources: &Sources) -> bool {
        sources.others.iter().any(|&other| self.anti_entropy.behind.is_ahead(other))
    }

    /// Once nothing is behind any more, and that is durable, the nodes that knew better are told so.
    pub(super) fn end_behind(&mut self, out: &mut Vec<Output>) {
        let behind = &mut self.anti_entropy.behind;
        if behind.missed.is_empty() || self.leftovers.is_raising() {
            return;
        }
        let begins_to_end = behind.places.is_empty() && !std::mem::replace(&mut behind.is_ending, true);
        // The next start is to doubt what was synced, too, whomever it meets.
        if !std::mem::replace(&mut self.identity.lacks_synced, true) || begins_to_end {
            return self.store_identity(out);
        }
        let behind = &mut self.anti_entropy.behind;
        if behind.is_ending && self.engine.is_durable(self.identity_stored, Durability::Sync) {
            let met = std::mem::take(&mut behind.missed);
            behind.caught_up.extend(met.iter().map(|(&node, missed)| (node, missed.lived)));
            met.into_keys().for_each(|node| self.introduce(node, out));
        }
    }
}
