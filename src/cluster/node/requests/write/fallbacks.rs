//! The sloppy part of a write's quorum: fallbacks keep hints for owners that are absent or refuse the write.

use super::Write;
use crate::env::Env;
use crate::peers::HintRoom;
use gtstore_protocol::limits::FALLBACKS_MAX;
use gtstore_protocol::quorum::{Verdict, select};
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::TraceRole;

/// A fallback that was asked to keep the write for an owner. No node is asked for two owners at once.
#[derive(Clone, Debug)]
pub(super) struct Fallback {
    node: NodeId,
    absent: NodeId,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Awaited,
    /// The hint is durable.
    Stored,
    /// The fallback has refused, or its link was lost.
    Failed,
}

impl Write {
    /// Asks the next fallback to keep the write for an owner. If there is none, the owner counts as having refused.
    pub(super) fn ask_fallback(&mut self, absent: NodeId, env: &mut Env) -> Option<Verdict> {
        let Some(node) = self.next_fallback(absent, env) else { return self.tally.refuse(absent) };
        self.fallbacks.push(Fallback { node, absent, state: State::Awaited });
        self.trace.asked(env.now(), node, TraceRole::Fallback);
        self.send(node, env);
        if self.checked.strict {
            return self.tally.refuse(absent);
        }
        self.tally.expect_stand_in(absent);
        None
    }

    pub(super) fn fallback_stored(&mut self, node: NodeId, env: &Env) -> Option<Verdict> {
        let absent = self.set_state(node, State::Stored)?;
        self.trace.answered(env.now(), node, self.members.iter().map(|member| member.dot));
        self.tally.stand_in(absent)
    }

    pub(super) fn fallback_failed(&mut self, node: NodeId, env: &mut Env) -> Option<Verdict> {
        let absent = self.set_state(node, State::Failed)?;
        self.ask_fallback(absent, env)
    }

    /// Handles a fallback that has no room for one owner's hints. Each owner has its own cap, so the fallback may still
    /// stand in for another.
    pub(super) fn fallback_is_full(&mut self, node: NodeId, env: &mut Env) -> Option<Verdict> {
        let absent = self.stands_in_for(node)?;
        env.peers.full_fallbacks.note(env.now(), node, absent, self.hint_room());
        let is_open = |&owner: &NodeId| {
            !env.reaches(owner) && !self.has_fallback(owner) && self.may_keep(node, owner, env)
        };
        let Some(other) = self.tally.missing().find(is_open) else { return self.fallback_failed(node, env) };
        *self.fallback_mut(node)? = Fallback { node, absent: other, state: State::Awaited };
        self.tally.expect_stand_in(other);
        self.send(node, env);
        self.ask_fallback(absent, env)
    }

    /// Handles the loss of a peer's link. If its reply was awaited, a fallback takes its place.
    pub(super) fn on_lost(&mut self, peer: NodeId, env: &mut Env) -> Option<Verdict> {
        if self.fallback_mut(peer).is_some_and(|fallback| fallback.state == State::Awaited) {
            self.fallback_failed(peer, env)
        } else if self.tally.is_missing(peer) && !self.has_fallback(peer) {
            self.ask_fallback(peer, env)
        } else {
            None
        }
    }

    /// The owner for which a node was asked to keep a hint.
    pub(super) fn stands_in_for(&self, node: NodeId) -> Option<NodeId> {
        self.fallbacks.iter().find(|fallback| fallback.node == node).map(|fallback| fallback.absent)
    }

    /// Whether a fallback has stored a hint for this owner.
    pub(super) fn is_hinted_for(&self, owner: NodeId) -> bool {
        self.fallbacks.iter().any(|fallback| fallback.absent == owner && fallback.state == State::Stored)
    }

    /// Whether a fallback's reply is awaited for an owner that still lacks the write.
    pub(super) fn awaits_fallback(&self) -> bool {
        self.fallbacks
            .iter()
            .any(|fallback| fallback.state == State::Awaited && self.tally.is_missing(fallback.absent))
    }

    /// The owners and fallbacks whose replies are awaited.
    pub(super) fn awaited(&self) -> impl Iterator<Item = NodeId> {
        let owners =
            self.tally.missing().filter(|&owner| self.tally.is_awaited(owner) && !self.has_fallback(owner));
        let fallbacks = self.fallbacks.iter().filter(|fallback| fallback.state == State::Awaited);
        owners.chain(fallbacks.map(|fallback| fallback.node))
    }

    /// Whether a node is a fallback, or an owner that has not acknowledged.
    pub(super) fn involves(&self, node: NodeId) -> bool {
        self.tally.is_missing(node) || self.stands_in_for(node).is_some()
    }

    /// Whether all sectors of the batch have the same list of fallbacks, so that one fallback can take the whole batch.
    /// A hint must go to a fallback of its own sector, because reads look for it there.
    pub(super) fn has_same_fallbacks(&self, env: &Env) -> bool {
        let first = env.base.view.fallbacks(self.checked.place.sector);
        self.members.iter().all(|member| env.base.view.fallbacks(member.place.sector) == first)
    }

    fn next_fallback(&self, absent: NodeId, env: &Env) -> Option<NodeId> {
        if self.fallbacks.len() >= FALLBACKS_MAX || !env.base.view.is_current(self.checked.place) {
            return None;
        }
        if env.spares_hints(absent) && self.owners_suffice(env) {
            return None;
        }
        let is_free = |&node: &NodeId| self.stands_in_for(node).is_none() && self.may_keep(node, absent, env);
        env.fallbacks(self.checked.place.sector).find(is_free)
    }

    /// Whether the quorum can be reached without any fallback.
    fn owners_suffice(&self, env: &Env) -> bool {
        let takes_it = |owner| env.reaches(owner) && !self.tally.is_refused(owner);
        self.checked.quorum.lack(select(self.checked.slots(env), |slot| slot.nodes().all(takes_it))) == 0
    }

    /// Sets a fallback's state. Returns the owner that it stands in for.
    fn set_state(&mut self, node: NodeId, state: State) -> Option<NodeId> {
        let fallback = self.fallback_mut(node)?;
        fallback.state = state;
        Some(fallback.absent)
    }

    fn fallback_mut(&mut self, node: NodeId) -> Option<&mut Fallback> {
        self.fallbacks.iter_mut().find(|fallback| fallback.node == node)
    }

    fn has_fallback(&self, owner: NodeId) -> bool {
        self.fallbacks.iter().any(|fallback| fallback.absent == owner && fallback.state != State::Failed)
    }

    fn may_keep(&self, node: NodeId, absent: NodeId, env: &Env) -> bool {
        env.peers.full_fallbacks.may_keep(env.now(), node, absent, self.hint_room())
    }

    fn hint_room(&self) -> HintRoom {
        HintRoom::new(self.checked.settings.durability, self.is_delete)
    }
}
