//! The candidates of one step of the scan, on their way to being reaped.
//!
//! ```text
//! agreeing --every owner that takes part has replied; keys that differ drop out--> agreed
//! agreed --a round that began afterwards, with the same members in the same tenures--> fenced --> reaped
//! ```
//! A batch that fails is dropped, and a later pass of the scan finds its keys again.

use super::scan::{Candidates, Found, Position};
use crate::env::Env;
use crate::io::Lane;
use crate::limits::REAP_STEP_MS_MAX;
use crate::pending::{Event, Owner, RowId, Task, Wait};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Epoch, Fence, NodeId, Shard, Stamp};
use gtstore_protocol::wire::peer::{FinishedRound, PeerReply, PeerRequest, Place, ReapReply, Tenure};
use std::collections::BTreeSet;

#[derive(Debug)]
pub(super) struct Batch {
    pub(super) from: Position,
    pub(super) bytes: usize,
    pub(super) phase: Phase,
    /// The epoch of the table under which the batch was begun. `excluded` has the members that were excluded then.
    pub(super) epoch: Epoch,
    pub(super) excluded: Vec<NodeId>,
    /// The keys to reap. They stay unchanged while the owners agree, because replies name keys by their index.
    candidates: Candidates,
    /// The highest stamp of each candidate, as in [`Found::stamps`].
    stamps: Vec<Stamp>,
    /// This node, and the other owners that have replied.
    confirmed: Vec<(NodeId, Tenure)>,
}

#[derive(Debug)]
pub(super) enum Phase {
    /// The owners are being asked. `differing` has the indexes, among all candidates, of those that an owner has
    /// rejected.
    Agreeing {
        row: RowId,
        awaited: Vec<NodeId>,
        differing: BTreeSet<usize>,
    },
    /// The owners have agreed. `after` is the fence that this node had promised by then.
    Agreed {
        after: Fence,
    },
    Fenced(Fence),
}

impl Batch {
    /// Asks the other owners whether they hold the same objects.
    pub(super) fn begin(found: Found, excluded: Vec<NodeId>, env: &mut Env) -> Self {
        let Found { candidates, from, bytes, stamps } = found;
        let (epoch, phase) = (env.base.view.epoch(), Phase::Agreed { after: env.replica.promised_fence() });
        let confirmed = vec![(env.me(), env.replica.tenure())];
        let mut batch = Self { from, bytes, phase, epoch, excluded, candidates, stamps, confirmed };
        let owners = batch.other_owners(env);
        if owners.is_empty() || env.is_planted(Mutant::ReapUnequal) {
            batch.agree(env);
            return batch;
        }
        let row = env.base.pending.begin(Owner::Upkeep(Task::Reap));
        env.base.pending.wait(row, Wait::until(env.now().after_ms(REAP_STEP_MS_MAX)));
        for &owner in &owners {
            let places = batch.candidates_of(owner, env);
            env.base.send(owner, Lane::Bulk, row, PeerRequest::Agree(places));
        }
        batch.phase = Phase::Agreeing { row, awaited: owners, differing: BTreeSet::new() };
        batch
    }

    /// Handles an event of the batch's pending row.
    pub(super) fn on(&mut self, event: Event, env: &mut Env) {
        match event {
            Event::Reply(from, PeerReply::Reap(ReapReply::Agreed { tenure, differ })) => {
                self.on_agreed((from, tenure), &differ, env);
            }
            Event::Lost(peer, _) if self.excluded.contains(&peer) => {}
            Event::Reply(..) | Event::Lost(..) | Event::Due => self.abandon(env),
            Event::Durable | Event::Loaded(_) | Event::TableChanged => {}
        }
    }

    /// Applies a finished fence round to the batch, if that round began after the owners had agreed on the keys.
    pub(super) fn on_round(&mut self, round: &FinishedRound, stray: &BTreeSet<Shard>, env: &Env) {
        let Phase::Agreed { after } = self.phase else { return };
        if round.fence <= after && !env.is_planted(Mutant::ReapBehindEarlierFence) {
            return;
        }
        // An owner that has restarted or become outdated since it confirmed the keys may have lost their tombstones.
        let is_kept = self.confirmed.iter().all(|owner| round.members.contains(owner))
            || env.is_planted(Mutant::ReapAfterRestart);
        let holds = is_kept && (round.epoch, &round.excluded) == (self.epoch, &self.excluded);
        self.candidates.retain(|(place, _)| holds && !stray.contains(&place.shard()));
        self.phase = Phase::Fenced(round.fence);
    }

    /// Reaps here, and tells the other owners to. Returns the number of keys.
    pub(super) fn reap(self, fence: Fence, env: &mut Env) -> usize {
        for owner in self.other_owners(env) {
            if env.peers.is_up(owner, Lane::Bulk) {
                let places = self.candidates_of(owner, env);
                env.base.notify(owner, Lane::Bulk, PeerRequest::Reap { fence, places });
            }
        }
        env.replica.reap_candidates(fence, &self.candidates, &mut env.base)
    }

    /// Drops all candidates.
    pub(super) fn abandon(&mut self, env: &mut Env) {
        self.row().into_iter().for_each(|row| env.base.pending.end(row));
        self.candidates.clear();
    }

    pub(super) fn row(&self) -> Option<RowId> {
        match self.phase {
            Phase::Agreeing { row, .. } => Some(row),
            Phase::Agreed { .. } | Phase::Fenced(_) => None,
        }
    }

    pub(super) fn keys(&self) -> usize {
        self.candidates.iter().map(|(_, candidates)| candidates.len()).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.candidates.is_empty()
    }

    fn on_agreed(&mut self, owner: (NodeId, Tenure), differ: &[u16], env: &mut Env) {
        let Phase::Agreeing { row, awaited, differing } = &mut self.phase else { return };
        let Some(at) = awaited.iter().position(|&node| node == owner.0) else { return };
        awaited.remove(at);
        self.confirmed.push(owner);
        let places = self.candidates.iter().flat_map(|(place, all)| all.iter().map(move |_| *place));
        let sent = places.enumerate().filter(|&(_, place)| takes_part(owner.0, place, env));
        let sent: Vec<usize> = sent.map(|(index, _)| index).collect();
        differing.extend(differ.iter().filter_map(|&index| sent.get(usize::from(index))));
        if awaited.is_empty() {
            env.base.pending.end(*row);
            let mut indexes = 0..;
            self.candidates.retain_mut(|(_, candidates)| {
                candidates.retain(|_| indexes.next().is_some_and(|index| !differing.contains(&index)));
                !candidates.is_empty()
            });
            differing.iter().for_each(|&index| self.stamps[index] = Stamp(0));
            self.agree(env);
        }
    }

    fn agree(&mut self, env: &mut Env) {
        // Raise the bound on reaped stamps only by the keys that all owners have agreed to. New keys are stamped above
        // that bound, so one clock that is ahead could otherwise put off all later reaping.
        env.replica.raise_reaped(std::mem::take(&mut self.stamps).into_iter().max().unwrap_or_default());
        let fence = env.replica.promised_fence().next();
        env.replica.note_reaping(&self.candidates, fence);
        self.phase = match env.is_planted(Mutant::ReapWithoutFence) {
            true => Phase::Fenced(Fence(0)),
            false => Phase::Agreed { after: env.replica.promised_fence() },
        };
    }

    fn other_owners(&self, env: &Env) -> Vec<NodeId> {
        let owns_some = |node| self.candidates.iter().any(|&(place, _)| takes_part(node, place, env));
        env.base
            .view
            .other_members()
            .filter(|&node| !self.excluded.contains(&node) && owns_some(node))
            .collect()
    }

    fn candidates_of(&self, owner: NodeId, env: &Env) -> Candidates {
        self.candidates.iter().filter(|&&(place, _)| takes_part(owner, place, env)).cloned().collect()
    }
}

fn takes_part(node: NodeId, place: Place, env: &Env) -> bool {
    let is_skipped =
        env.is_planted(Mutant::ReapWhileMoving) && env.base.view.is_arriving(place.shard(), node);
    env.base.view.is_owner(node, place.shard()) && !is_skipped
}
