//! The sloppy part of a read's quorum: fallbacks are asked for the hints that they keep for absent owners.
//!
//! A fallback's reply counts toward R in the owner's place. But a fallback without a hint does not prove that the key
//! is absent.

use super::{ASKS_MAX, Read};
use crate::env::Env;
use gtstore_protocol::limits::FALLBACKS_MAX;
use gtstore_protocol::ring::Slot;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::TraceRole;
use gtstore_protocol::wire::peer::{ReadReply, Refusal};

/// A fallback that was asked in an owner's place.
#[derive(Debug)]
pub(super) struct Fallback {
    pub(super) node: NodeId,
    pub(super) state: State,
    absent: NodeId,
    asks: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    Awaited,
    Replied,
    /// The fallback has refused, or its link was lost.
    Failed,
}

impl Read {
    /// Asks a fallback in the place of an owner that is absent or has refused. Returns false if there is no such owner,
    /// or no fallback.
    pub(super) fn ask_fallback(&mut self, env: &mut Env) -> bool {
        let place = self.checked.place;
        if self.replies.is_strict()
            || self.fallbacks.len() >= FALLBACKS_MAX
            || !env.base.view.is_current(place)
        {
            return false;
        }
        let Some((slot, absent)) = self.uncovered_owner(env) else { return false };
        let is_free = |&node: &NodeId| self.fallbacks.iter().all(|fallback| fallback.node != node);
        let Some(node) = env.fallbacks(place.sector).find(is_free) else { return false };
        // The other node of a moving slot replies for itself.
        for other in slot.nodes() {
            if !self.is_away(other, env) && !self.asked.contains(&other) {
                self.ask(other, env);
            }
        }
        self.fallbacks.push(Fallback { node, state: State::Awaited, absent, asks: 1 });
        self.send(node, TraceRole::Fallback, env);
        true
    }

    pub(super) fn on_fallback_reply(
        &mut self,
        from: NodeId,
        reply: Result<ReadReply, Refusal>,
        env: &mut Env,
    ) {
        let Some(fallback) = self.fallbacks.iter_mut().find(|fallback| fallback.node == from) else { return };
        let hint = match reply {
            Ok(ReadReply::Held(object)) => Some(object),
            Ok(ReadReply::Absent { .. }) => None,
            Err(Refusal::Overloaded | Refusal::Unreadable | Refusal::Full) => {
                fallback.state = State::Failed;
                self.ask_one_more(env);
                return;
            }
            Err(Refusal::Behind(_)) if fallback.asks < ASKS_MAX => {
                fallback.asks += 1;
                return self.send(from, TraceRole::Fallback, env);
            }
            Ok(ReadReply::Same) | Err(Refusal::Stale(_) | Refusal::Behind(_) | Refusal::Fenced) => {
                return;
            }
        };
        fallback.state = State::Replied;
        self.trace.answered(
            env.now(),
            from,
            hint.iter().flat_map(|hint| hint.siblings()).map(|sibling| sibling.dot),
        );
        self.replies.stand_in(fallback.absent);
        self.copies.hints.extend(hint.filter(|hint| !self.copies.hints.contains(hint)));
    }

    /// An owner that needs a fallback, from the slot that needs the fewest: a moving slot may need two.
    fn uncovered_owner(&self, env: &Env) -> Option<(Slot, NodeId)> {
        let is_uncovered = |&owner: &NodeId| {
            let covers = |fallback: &Fallback| fallback.absent == owner && fallback.state != State::Failed;
            self.is_away(owner, env)
                && !self.fallbacks.iter().any(covers)
                && !self.copies.unreadable.contains(&owner)
        };
        let needs = |slot: &&Slot| slot.nodes().filter(is_uncovered).count();
        let slot = self.checked.slots(env).iter().filter(|slot| needs(slot) > 0).min_by_key(needs)?;
        Some((*slot, slot.nodes().find(is_uncovered)?))
    }

    fn is_away(&self, owner: NodeId, env: &Env) -> bool {
        !env.reaches(owner) || self.replies.is_refused(owner)
    }
}
