//! An owner's part in a strong shard: it promises terms, and accepts registers, frames and checkpoints.
//!
//! Every register enters the engine here, from a leader or as a copy from a move or a repair. So two things always
//! hold. No stored ballot has a term above the promised one. And each key is in a state that some leader proposed: its
//! register's if that is above the shard's floor, and otherwise the floor's checkpoint. The one exception is a key
//! that a later, chosen checkpoint has removed.

use super::Replica;
use super::grants::Grants;
use crate::base::{Base, Requester};
use crate::invariants::ensure;
use crate::space::{Verdict, Write};
use crate::view::View;
use gtstore_engine::{Outline, Staged, Ticket, Votes};
use gtstore_protocol::limits::REAPED_AT_ONCE;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Ballot, Epoch, Key, KeyspaceId, NodeId, Room, SectorId, Shard};
use gtstore_protocol::version::Object;
use gtstore_protocol::wire::peer::{
    Accepted, Frame, Led, Motion, PeerReply, Place, Proposal, Refusal, Report, Vote, Voting,
};
use smallvec::SmallVec;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const AGREED: Vote = Vote::Agreed { is_learner: false, report: Report::Nothing };

/// An owner's state of strong shards that is kept only in memory.
#[derive(Debug, Default)]
pub struct Voter {
    /// The disk request with the latest synced record of a strong shard. `written` has the latest, synced or not.
    synced: Ticket,
    written: Ticket,
    /// The disk request that stores the most recent checkpoint which was the first for its shard in a Paxos term. A key
    /// listing relies on this node's checkpoints only once that request is durable.
    pub first_checkpoint: Ticket,
    /// For shards that move here or change their N: the configuration under which this node last accepted a checkpoint,
    /// which proves its copy complete.
    arrived: BTreeMap<Shard, Epoch>,
    /// Shards that a move or a repair has changed since this node last had them compared.
    pub repaired: BTreeSet<Shard>,
    /// The shards in which this node is a learner.
    pub learning: BTreeSet<Shard>,
    /// The shards that have moved away while this node was a learner in them.
    pub left_learning: BTreeSet<Shard>,
    /// Shards for which the leader must be asked for a checkpoint or, if keys are listed, to write those again.
    pub untended: BTreeMap<Shard, Vec<Key>>,
    /// The keyspaces in which this node has voted since the sweep last visited them.
    pub voted_in: BTreeSet<KeyspaceId>,
    pub grants: Grants,
}

/// A set of sectors.
#[derive(Default)]
struct Sectors {
    bits: SmallVec<u64, 16>,
    count: usize,
}

impl Sectors {
    #[inline]
    fn insert(&mut self, SectorId(sector): SectorId) {
        let at = usize::from(sector / 64);
        if self.bits.len() <= at {
            self.bits.resize(at + 1, 0);
        }
        (self.bits[at], self.count) = (self.bits[at] | 1 << (sector % 64), self.count + 1);
    }

    fn contains(&self, SectorId(sector): SectorId) -> bool {
        self.bits.get(usize::from(sector / 64)).is_some_and(|word| word >> (sector % 64) & 1 == 1)
    }
}

impl Voter {
    /// The disk request that makes all votes so far durable.
    pub fn ticket(&self, durability: Durability) -> Ticket {
        if durability == Durability::Sync { self.synced } else { self.written }
    }

    /// Makes further votes wait until a table that changes a keyspace's durability is on disk. Otherwise a vote that
    /// logs nothing new could rely on an earlier unsynced write. Or a restart could find the old table, and misjudge
    /// what a power failure has lost.
    pub fn await_table(&mut self, ticket: Ticket) {
        self.note(ticket, Durability::Sync);
    }

    /// Has the shard's leader write a key again, which replaces every owner's register.
    pub fn ask_rewrite(&mut self, shard: Shard, key: &[u8]) {
        let stale = self.untended.entry(shard).or_default();
        stale.extend((stale.len() < REAPED_AT_ONCE).then(|| Key::copy_from_slice(key)));
    }

    /// Checks the order of the disk requests, and the cap on stale keys. If `written` fell behind, a vote could be
    /// sent before its record is on the disk.
    pub fn check_invariants(&self) -> Result<(), String> {
        let Self { synced, written, first_checkpoint, .. } = *self;
        ensure!(synced <= written, "the last synced vote, {synced:?}, is after the last vote, {written:?}");
        ensure!(
            first_checkpoint <= written,
            "a checkpoint, {first_checkpoint:?}, is after the last vote, {written:?}"
        );
        for (shard, stale) in &self.untended {
            ensure!(stale.len() <= REAPED_AT_ONCE, "{} stale keys are queued for {shard:?}", stale.len());
        }
        // Strong keyspaces have the highest ids, so if the first shard of a set is strong, all are.
        let firsts = [
            self.learning.first(),
            self.left_learning.first(),
            self.repaired.first(),
            self.arrived.keys().next(),
        ];
        for shard in firsts.into_iter().flatten() {
            ensure!(shard.0.is_strong(), "the voter has state of {shard:?}, which is not strong");
        }
        Ok(())
    }

    fn note(&mut self, ticket: Ticket, durability: Durability) {
        self.written = self.written.max(ticket);
        if durability == Durability::Sync {
            self.synced = self.synced.max(ticket);
        }
    }
}

impl Replica {
    /// Votes on a leader's proposals, which are of one keyspace, and replies once the votes are durable. `is_spare`
    /// says that this node is short of room, and that the other owners with room are a majority.
    pub fn vote_all(
        &mut self,
        (to, leader): (Requester, NodeId),
        proposals: &[Proposal],
        is_spare: bool,
        base: &mut Base,
    ) {
        let votings: Vec<Voting> =
            proposals.iter().map(|it| self.vote_as(it, leader, Some(is_spare), base)).collect();
        // `Vote::Refused` does not wait for the disk, or such replies would pile up behind a disk that hangs.
        // `Vote::Promised`, which says that this term or a later one is already promised, does wait. It is also the
        // reply to a repeated `Elect`, and must not overtake the agreement to the first one, which waits for the disk.
        let waits = |(proposal, voting): &(&Proposal, &Voting)| {
            !matches!(proposal.motion, Motion::Confirm | Motion::Lease | Motion::Release(_))
                && voting.votes().any(|vote| !matches!(vote, Vote::Refused(_)))
        };
        match proposals.iter().zip(&votings).find(waits).map(|(proposal, _)| proposal.keyspace) {
            Some(keyspace) if !self.planted.is(Mutant::VoteBeforeDurable) => {
                let durability = base.view.durability(keyspace);
                let durable = (self.voter.ticket(durability), durability);
                self.reply_when_durable(to, PeerReply::Voted(votings), durable, base);
            }
            Some(_) | None => base.reply(to, PeerReply::Voted(votings)),
        }
    }

    /// Votes on one proposal. Unless it is a confirmation, the votes count only once [`Voter::ticket`] is durable.
    pub fn vote(&mut self, proposal: &Proposal, base: &Base) -> Voting {
        self.vote_as(proposal, base.view.me(), None, base)
    }

    /// `is_spare` is `None` for this node's own proposals.
    fn vote_as(
        &mut self,
        proposal: &Proposal,
        leader: NodeId,
        is_spare: Option<bool>,
        base: &Base,
    ) -> Voting {
        let &Proposal { keyspace, ref shards, ref motion } = proposal;
        let durability = base.view.durability(keyspace);
        let may_promise = || self.figures(durability).decide(Write::Promise).or_refuse();
        let room = match motion {
            Motion::Confirm | Motion::Lease => Ok(()),
            &Motion::Release(id) => {
                // An unmerged frame is kept, because listings must still find its keys in it.
                if self.frames.is_merged(keyspace, id) || self.planted.is(Mutant::ReleaseUnmerged) {
                    self.drop_frame(keyspace, id);
                }
                return AGREED.into();
            }
            Motion::Accept(frame) | Motion::Hold(frame) | Motion::Adopt(frame) | Motion::Learn(frame) => {
                let is_meant = if frame.keyspace == keyspace { Ok(()) } else { Err(Refusal::Unreadable) };
                is_meant.and_then(|()| self.admit_frame((motion, frame), is_spare, durability, base))
            }
            // A merge is allowed even if the disk is behind: it writes only frames that this node has agreed to hold.
            Motion::Merge(_) if self.room() != Room::Full => Ok(()),
            Motion::Elect(_) | Motion::Compare { .. } | Motion::Tell(_) | Motion::Merge(_) => may_promise(),
            Motion::Checkpoint { dead, .. } => {
                may_promise().and_then(|()| self.admit_removal(dead, durability).or_refuse())
            }
        };
        if room == Err(Refusal::Full) && is_spare == Some(true) {
            self.note_missed_key();
        }
        let (mut voting, mut agreed) = (Voting::from(AGREED), Sectors::default());
        let is_routine = room.is_ok()
            && matches!(motion, Motion::Confirm | Motion::Accept(_) | Motion::Hold(_) | Motion::Merge(_))
            && self.follows_terms(keyspace, shards, base);
        if is_routine && *motion == Motion::Confirm {
            return voting;
        }
        for (&led, at) in shards.iter().zip(0..) {
            if is_routine {
                agreed.insert(led.sector);
                continue;
            }
            let vote = self.vote_in(led, (proposal, leader), room, base).unwrap_or_else(Vote::Refused);
            if matches!(vote, Vote::Agreed { .. }) {
                agreed.insert(led.sector);
            }
            match at {
                0 => voting.vote = vote,
                _ => voting.except.extend((vote != voting.vote).then_some((at, vote))),
            }
        }
        if agreed.count == 0 || motion.only_confirms() {
            return voting;
        }
        self.voter.voted_in.insert(keyspace);
        match motion {
            Motion::Accept(frame) | Motion::Learn(frame) => self.accept(frame, None, &agreed, durability),
            Motion::Hold(frame) | Motion::Adopt(frame) => {
                let ticket = match matches!(motion, Motion::Hold(_)) {
                    true => self.hold_frame(frame, true, durability, base.now.mono),
                    false => self.adopt_frame(frame, durability, base),
                };
                if let Some(ticket) = ticket {
                    self.voter.note(ticket, durability);
                }
                if self.planted.is(Mutant::MergeAtHold) {
                    self.accept(frame, None, &agreed, durability);
                }
            }
            &Motion::Merge(id) => match self.take_to_merge(keyspace, id, agreed.count == shards.len()) {
                Some((frame, staged)) => self.accept(&frame, staged, &agreed, durability),
                None => {
                    let votes =
                        std::iter::once(&mut voting.vote).chain(voting.except.iter_mut().map(|it| &mut it.1));
                    votes
                        .filter(|vote| matches!(vote, Vote::Agreed { .. }))
                        .for_each(|vote| *vote = Vote::Differs);
                }
            },
            Motion::Elect(_) | Motion::Compare { .. } | Motion::Tell(_) | Motion::Checkpoint { .. } => {}
            Motion::Confirm | Motion::Lease | Motion::Release(_) => {}
        }
        voting
    }

    /// Whether this node confirms that the leader's terms are still current in all of these shards, that is, it has
    /// promised no later term. A learner cannot confirm that.
    pub fn confirms(&mut self, keyspace: KeyspaceId, shards: Arc<Vec<Led>>, base: &Base) -> bool {
        self.vote(&Proposal { keyspace, shards, motion: Motion::Confirm }, base)
            .votes()
            .all(|vote| vote == AGREED)
    }

    /// The state of a key that this node has accepted last, given the key's outline.
    #[inline(always)]
    pub fn accepted(&self, shard: Shard, outline: Option<&Outline>) -> Accepted {
        let stored = outline.and_then(ballot_of);
        Accepted { ballot: self.engine.votes(shard).floor.max(stored.unwrap_or_default()), stored }
    }

    /// Merges an object from a move, a hint or a repair. A register may be learned at any time, whatever was promised.
    /// A register below the floor is stale, and only the leader can correct its sender.
    pub fn merge_copy(
        &mut self,
        shard: Shard,
        key: &[u8],
        object: &Object,
        durability: Durability,
    ) -> Ticket {
        if !shard.0.is_strong() {
            return self.engine.merge(shard, key, object, durability).ticket;
        }
        let (ballot, held) =
            (ballot_of(object), self.engine.outline(shard, key).as_ref().and_then(ballot_of));
        match ballot {
            // A copy with the same ballot as the stored one is merged too, since it may replace a damaged value.
            Some(ballot) if self.is_above_floor(shard, ballot) || held == Some(ballot) => {
                self.promise(shard, ballot, durability);
                self.voter.voted_in.insert(shard.0);
                let merged = self.engine.merge(shard, key, object, durability);
                if merged.changed {
                    self.voter.repaired.insert(shard);
                    self.voter.note(merged.ticket, durability);
                }
            }
            Some(_) if ballot > held => self.voter.ask_rewrite(shard, key),
            Some(_) | None => {}
        }
        self.voter.ticket(durability)
    }

    /// Removes keys that a chosen checkpoint lacks, although this node has not accepted the checkpoint. That is safe:
    /// every majority has an owner that did accept it, whose report on these keys outranks this node's.
    pub fn forget_dead(&mut self, shard: Shard, floor: Ballot, dead: &[Key], base: &Base) {
        let is_behind =
            shard.0.is_strong() && base.view.owns(shard) && self.engine.votes(shard).floor <= floor;
        let durability = base.view.durability(shard.0);
        if !is_behind || self.figures(durability).decide(Write::Promise) != Verdict::Go {
            return;
        }
        // A repair finds the keys again whose removal has no room now.
        for key in dead {
            if self.admit_removal([key], durability) == Verdict::Go {
                self.remove(shard, std::slice::from_ref(key), floor, base);
            }
        }
        self.voter.repaired.insert(shard);
    }

    /// Acknowledges that these shards, which are moving here, are complete: each has accepted a leader's checkpoint
    /// during the move. Otherwise their leaders are asked for one, and the sender must ask again.
    pub fn confirm_arrival(
        &mut self,
        to: Requester,
        places: &[Place],
        base: &mut Base,
    ) -> Result<(), Refusal> {
        let mut outcome = Ok(());
        for &place in places {
            base.view.check_owner(place, None)?;
            if self.voter.arrived.get(&place.shard()) != Some(&place.conf_epoch) {
                self.voter.untended.entry(place.shard()).or_default();
                outcome = Err(Refusal::Overloaded);
            }
        }
        outcome.map(|()| {
            self.reply_when_durable(to, PeerReply::STORED, (self.voter.synced, Durability::Sync), base);
        })
    }

    /// Makes this node a learner in the strong shards in which it may have lost data since the last call.
    pub fn stop_voting_in_doubt(&mut self) {
        for shard in std::mem::take(&mut self.trust.newly_doubted) {
            self.voter.arrived.remove(&shard);
            self.store_votes(shard, Votes { is_learner: true, ..self.engine.votes(shard) }, Durability::Sync);
        }
    }

    /// Checks that the engine's votes agree with [`Voter::learning`] in the shards that this node owns.
    pub fn check_learners(&self, view: &View) -> Result<(), String> {
        for &shard in self.voter.learning.iter().filter(|&&shard| view.owns(shard)) {
            ensure!(self.engine.votes(shard).is_learner, "{shard:?} is listed as a learner's, but votes");
        }
        Ok(())
    }

    /// Whether this node is a voter in all these shards, and has promised just their terms. That holds for nearly every
    /// proposal, and [`vote_in`](Self::vote_in) would then agree in each without an effect.
    #[inline]
    fn follows_terms(&self, keyspace: KeyspaceId, shards: &[Led], base: &Base) -> bool {
        let routes = base.view.routes_of(keyspace);
        keyspace.is_strong()
            && shards.iter().all(|&Led { sector, conf_epoch, ballot }| {
                let Votes { promised, is_learner, .. } = self.engine.votes((keyspace, sector));
                routes.owns(sector, conf_epoch)
                    && ballot.is_valid()
                    && ballot.term() == promised
                    && !is_learner
                    && !self.withholds((keyspace, sector))
            })
    }

    /// Votes in one shard, and applies the effects on that shard alone. `room` says whether the disk would take the
    /// proposal.
    #[inline]
    fn vote_in(
        &mut self,
        led: Led,
        (Proposal { keyspace, motion, .. }, leader): (&Proposal, NodeId),
        room: Result<(), Refusal>,
        base: &Base,
    ) -> Result<Vote, Refusal> {
        let (place, ballot) = (led.place(*keyspace), led.ballot);
        let (shard, durability) = (place.shard(), base.view.check_owner(place, None)?);
        if !keyspace.is_strong() || !ballot.is_valid() || self.withholds(shard) {
            return Err(Refusal::Unreadable);
        }
        let Votes { promised, floor, reaped, is_learner } = self.engine.votes(shard);
        let is_late = match motion {
            Motion::Elect(_) if !self.planted.is(Mutant::PromiseTwice) => ballot.term() <= promised,
            _ => ballot.term() < promised && !self.planted.is(Mutant::AcceptOldTerm),
        };
        if is_late {
            return Ok(Vote::Promised(promised));
        }
        room?;
        // This node's own elections have waited for its grants before they began.
        if matches!(motion, Motion::Elect(_))
            && leader != base.view.me()
            && !self.planted.is(Mutant::ElectDespiteGrant)
            && self.voter.grants.bars(shard, leader, base)
        {
            return Ok(Vote::Leased);
        }
        if ballot.term() > promised && !motion.only_confirms() {
            self.promise(shard, ballot, durability);
        }
        let mut report = Report::Nothing;
        match *motion {
            Motion::Lease if leader != base.view.me() => {
                if let Err(vote) = self.voter.grants.grant(shard, (leader, ballot.term()), base) {
                    return Ok(vote);
                }
            }
            Motion::Confirm
            | Motion::Lease
            | Motion::Accept(_)
            | Motion::Hold(_)
            | Motion::Adopt(_)
            | Motion::Learn(_)
            | Motion::Merge(_)
            | Motion::Release(_) => {}
            Motion::Elect(root) => {
                let (is_same, holds_frame) =
                    (root == self.engine.tree_root(shard), self.frames.has_keys_of(shard));
                report = Report::Shard { is_same, reaped, holds_frame };
            }
            Motion::Compare { root, settled } => {
                self.drop_settled_frames(shard, settled);
                report = Report::Shard {
                    is_same: root == self.engine.tree_root(shard),
                    reaped,
                    holds_frame: false,
                };
            }
            Motion::Tell(ref key) => {
                let mut accepted = self.accepted(shard, self.engine.outline(shard, key).as_ref());
                if self.planted.is(Mutant::TellWithoutFloor) {
                    accepted.ballot = accepted.stored.unwrap_or_default();
                }
                report = Report::Key { accepted, reaped };
            }
            Motion::Checkpoint { root, ref dead, reaped: raised, admits, follows } => {
                let (reaped, is_learner) = (reaped.max(raised), is_learner && !admits);
                let votes =
                    Votes { promised: promised.max(ballot.term()), floor: ballot, reaped, is_learner };
                let is_new = ballot > floor;
                if is_new
                    && root != self.engine.tree_root(shard)
                    && !self.planted.is(Mutant::CheckpointUnequal)
                {
                    return Ok(Vote::Differs);
                }
                if is_new {
                    let ends_move = follows || self.planted.is(Mutant::ArriveByFirstCheckpoint);
                    self.accept_checkpoint(place, ends_move, dead, votes, base);
                }
            }
        }
        Ok(Vote::Agreed { is_learner: is_learner && !self.planted.is(Mutant::LearnerVotes), report })
    }

    /// Stores a frame's registers in these sectors. `staged` has their records, if they were logged with the frame.
    fn accept(&mut self, frame: &Frame, staged: Option<Staged>, sectors: &Sectors, durability: Durability) {
        let ignores_floor = self.planted.is(Mutant::MergeBelowFloor);
        let takes = |sector, ballot: Ballot, votes: &Votes| {
            sectors.contains(sector)
                && ballot.term() <= votes.promised
                && (ballot > votes.floor || ignores_floor)
        };
        if let Some(ticket) = self.engine.store_registers(frame, staged, durability, takes) {
            self.voter.note(ticket, durability);
        }
    }

    fn accept_checkpoint(&mut self, place: Place, ends_move: bool, dead: &[Key], votes: Votes, base: &Base) {
        let (shard, durability) = (place.shard(), base.view.durability(place.keyspace));
        let is_first = self.engine.votes(shard).floor.term() < votes.floor.term();
        // The checkpoint's ballot (the floor) is logged before the removals. Without it, a removed key would look as if
        // it had never been written.
        let is_awaited = base.view.is_resizing(shard.0) || base.view.is_arriving(shard, base.view.me());
        if ends_move && is_awaited && !votes.is_learner {
            // Synced in an `os` keyspace, too, because the old owner will drop its copy.
            self.store_votes(shard, votes, Durability::Sync);
            self.voter.arrived.insert(shard, place.conf_epoch);
        } else {
            self.store_votes(shard, votes, durability);
        }
        if is_first {
            self.voter.first_checkpoint = self.voter.ticket(durability);
        }
        self.remove(shard, dead, votes.floor, base);
    }

    /// Removes those of these keys that were last written at or below the ballot `floor`.
    fn remove(&mut self, shard: Shard, dead: &[Key], floor: Ballot, base: &Base) {
        let durability = base.view.durability(shard.0);
        for key in dead {
            let removed = self.engine.forget(shard, key, &floor.dot().into(), durability);
            self.voter.note(removed.ticket, durability);
        }
    }

    fn promise(&mut self, shard: Shard, ballot: Ballot, durability: Durability) {
        let votes = self.engine.votes(shard);
        if ballot.term() > votes.promised {
            self.store_votes(shard, Votes { promised: ballot.term(), ..votes }, durability);
        }
    }

    fn store_votes(&mut self, shard: Shard, votes: Votes, durability: Durability) {
        let ticket = self.engine.store_votes(shard, votes, durability);
        self.voter.note(ticket, durability);
        self.voter.voted_in.insert(shard.0);
        match votes.is_learner {
            true => self.voter.learning.insert(shard),
            false => self.voter.learning.remove(&shard),
        };
    }

    fn is_above_floor(&self, shard: Shard, ballot: Ballot) -> bool {
        ballot > self.engine.votes(shard).floor || self.planted.is(Mutant::MergeBelowFloor)
    }
}

/// The ballot of a register; none for any other object.
pub fn ballot_of<C: Clone>(object: &Object<C>) -> Option<Ballot> {
    let [sibling] = object.siblings() else { return None };
    Some(Ballot(sibling.dot.seq)).filter(|ballot| ballot.dot() == sibling.dot)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_request_out_of_order_or_an_eventual_learner_breaks_an_invariant() {
        let mut voter = Voter::default();
        voter.note(Ticket(5), Durability::Sync);
        voter.learning.insert((KeyspaceId::FIRST_STRONG, SectorId(0)));
        assert_eq!(voter.check_invariants(), Ok(()));
        voter.learning.insert((KeyspaceId(0), SectorId(0)));
        assert!(voter.check_invariants().unwrap_err().ends_with("which is not strong"));
        voter.written = Ticket(4);
        assert!(voter.check_invariants().unwrap_err().starts_with("the last synced vote"));
    }
}
