//! An owner's part in a strong shard: it promises terms, and accepts registers and checkpoints.
//!
//! Every register enters the engine here, from a leader or as a copy from a move or a repair. So two things always
//! hold. No stored ballot has a term above the promised one. And each key is in a state that some leader proposed: its
//! register's if that is above the shard's floor, and otherwise the floor's checkpoint. The one exception is a key
//! that a later, chosen checkpoint has removed.

use super::Replica;
use crate::node::base::{Asker, Base};
use gtstore_engine::{HashedKey, Outline, Prefetch, Ticket, Votes};
use gtstore_protocol::limits::{PREFETCHED_KEYS, REAPED_AT_ONCE};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Ballot, Epoch, Key, Room, Shard};
use gtstore_protocol::version::{Few, Object, Sibling};
use gtstore_protocol::wire::peer::{
    Accepted, Envelope, Motion, PeerReply, Place, Proposal, Refusal, Report, Vote,
};
use std::collections::{BTreeMap, BTreeSet};

/// What is kept of strong shards in memory alone.
#[derive(Debug, Default)]
pub struct Voter {
    /// The disk requests that carry the latest records of strong shards: the synced ones, and all.
    synced: Ticket,
    written: Ticket,
    /// For shards that are moving here: the configuration under which a checkpoint was last accepted.
    arrived: BTreeMap<Shard, Epoch>,
    /// Shards that a move or a repair has changed since this node last had them compared.
    pub repaired: BTreeSet<Shard>,
    /// The shards in which this node is a learner.
    pub learning: BTreeSet<Shard>,
    /// Shards that need their leader's attention, each with the keys that it must write again.
    pub untended: BTreeMap<Shard, Vec<Key>>,
}

impl Voter {
    /// The disk request that makes all votes so far durable.
    pub fn ticket(&self, durability: Durability) -> Ticket {
        if durability == Durability::Sync { self.synced } else { self.written }
    }

    /// Has the shard's leader write a key again, which replaces every owner's register.
    pub fn ask_rewrite(&mut self, shard: Shard, key: &[u8]) {
        let stale = self.untended.entry(shard).or_default();
        stale.extend((stale.len() < REAPED_AT_ONCE).then(|| Key::copy_from_slice(key)));
    }

    fn note(&mut self, ticket: Ticket, durability: Durability) {
        self.written = ticket;
        if durability == Durability::Sync {
            self.synced = ticket;
        }
    }
}

impl Replica {
    /// Votes on a leader's proposals, which are of one keyspace, and replies once the votes are durable.
    pub fn vote_all(&mut self, to: Asker, proposals: &[Proposal], base: &mut Base) {
        let mut votes = Vec::with_capacity(proposals.len());
        for group in proposals.chunks(PREFETCHED_KEYS) {
            self.prefetch_accepts(group);
            votes.extend(group.iter().map(|proposal| self.vote(proposal, base)));
        }
        // Refusals do not wait, or they would pile up behind a disk that hangs.
        // "Promised" does: it may answer a repeated election, and must not overtake the first vote.
        let waits = votes.iter().any(|vote| !matches!(vote, Vote::Refused(_)));
        match proposals.iter().find(|proposal| waits && proposal.motion != Motion::Confirm) {
            Some(first) if !self.planted.is(Mutant::VoteBeforeDurable) => {
                let durability = base.view.durability(first.place.keyspace);
                self.reply_when_durable(
                    to,
                    PeerReply::Voted(votes),
                    (self.voter.ticket(durability), durability),
                    base,
                );
            }
            Some(_) | None => base.reply(to, PeerReply::Voted(votes)),
        }
    }

    /// Votes on one proposal. Unless it is a confirmation, the vote counts only once [`Voter::ticket`] is durable.
    pub fn vote(&mut self, proposal: &Proposal, base: &Base) -> Vote {
        self.try_vote(proposal, base).unwrap_or_else(Vote::Refused)
    }

    /// The state of a key that this node has accepted last, given the key's outline.
    pub fn accepted(&self, shard: Shard, outline: Option<&Outline>) -> Accepted {
        let stored = outline.and_then(ballot_of);
        Accepted { ballot: self.engine.votes(shard).floor.max(stored.unwrap_or_default()), stored }
    }

    /// Merges an object from a move, a hint or a repair. A register may be learned at any time, whatever was promised.
    /// One below the floor is stale, and its sender can only be corrected by the leader.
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
            // An equal ballot may heal a damaged value.
            Some(ballot) if self.is_above_floor(shard, ballot) || held == Some(ballot) => {
                self.promise(shard, ballot, durability);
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

    /// Removes keys that are absent in a chosen checkpoint, although this node has not accepted it. Every majority has
    /// an owner that did, and that outranks whatever this one reports of them.
    pub fn forget_dead(&mut self, shard: Shard, floor: Ballot, dead: &[Key], base: &Base) {
        let is_behind =
            shard.0.is_strong() && base.view.owns(shard) && self.engine.votes(shard).floor <= floor;
        if is_behind
            && self.room() != Room::Full
            && !self.engine.is_disk_behind(base.view.durability(shard.0))
        {
            self.remove(shard, dead, floor, base);
            self.voter.repaired.insert(shard);
        }
    }

    /// Acknowledges that these shards, which are moving here, have each accepted a checkpoint during the move.
    /// Otherwise their leaders are asked for one, and the sender must ask again.
    pub fn confirm_arrival(&mut self, to: Asker, places: &[Place], base: &mut Base) -> Result<(), Refusal> {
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

    /// Makes this node a learner in the strong shards that have come into doubt.
    pub fn stop_voting_in_doubt(&mut self) {
        for shard in std::mem::take(&mut self.trust.newly_doubted) {
            self.voter.arrived.remove(&shard);
            self.store_votes(shard, Votes { is_learner: true, ..self.engine.votes(shard) }, Durability::Sync);
        }
    }

    fn try_vote(&mut self, proposal: &Proposal, base: &Base) -> Result<Vote, Refusal> {
        let &Proposal { place, ballot, ref motion } = proposal;
        let (shard, durability) = (place.shard(), base.view.check_owner(place, None)?);
        if !place.keyspace.is_strong() || !ballot.is_valid() || self.withholds(shard) {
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
        if *motion != Motion::Confirm {
            let adds_value = matches!(motion, Motion::Accept { envelope, .. } if !envelope.is_tombstone());
            self.check_space_for_vote(adds_value, durability)?;
            self.promise(shard, ballot, durability);
        }
        let mut report = Report::Nothing;
        match motion {
            Motion::Confirm => {}
            Motion::Elect(root) | Motion::Compare(root) => {
                report = Report::Shard { is_same: *root == self.engine.tree_root(shard), reaped };
            }
            Motion::Tell(key) => {
                let mut accepted = self.accepted(shard, self.engine.outline(shard, key).as_ref());
                if self.planted.is(Mutant::TellWithoutFloor) {
                    accepted.ballot = accepted.stored.unwrap_or_default();
                }
                report = Report::Key { accepted, reaped };
            }
            Motion::Accept { key, envelope } => {
                self.accept(HashedKey::new(shard, key), ballot, envelope, durability);
            }
            &Motion::Checkpoint { root, ref dead, reaped: raised, admits } => {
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
                    self.accept_checkpoint(place, dead, votes, base);
                }
            }
        }
        Ok(Vote::Agreed { is_learner: is_learner && !self.planted.is(Mutant::LearnerVotes), report })
    }

    fn accept(&mut self, key: HashedKey<'_>, ballot: Ballot, envelope: &Envelope, durability: Durability) {
        if !self.is_above_floor(key.shard, ballot) {
            return;
        }
        let &Envelope { stamp, expiry, ref bytes } = envelope;
        let sibling = Sibling { dot: ballot.dot(), stamp, expiry, content: Some(&bytes[..]) };
        let object = Object::from_sorted(ballot.dot().into(), Few::from_buf([sibling]));
        let merged = self.engine.merge_found((key, &self.engine.find(key)), &object, None, durability);
        if merged.changed {
            self.voter.note(merged.ticket, durability);
        }
    }

    fn accept_checkpoint(&mut self, place: Place, dead: &[Key], votes: Votes, base: &Base) {
        let (shard, durability) = (place.shard(), base.view.durability(place.keyspace));
        // The floor is logged first: without it, a removed key would look as if it had never been written.
        if base.view.is_arriving(place.sector, base.view.me()) && !votes.is_learner {
            // Synced in an `os` keyspace, too, because the old owner will drop its copy.
            self.store_votes(shard, votes, Durability::Sync);
            self.voter.arrived.insert(shard, place.conf_epoch);
        } else {
            self.store_votes(shard, votes, durability);
        }
        self.remove(shard, dead, votes.floor, base);
    }

    /// Removes those of these keys whose registers are not above `floor`.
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
        match votes.is_learner {
            true => self.voter.learning.insert(shard),
            false => self.voter.learning.remove(&shard),
        };
    }

    fn is_above_floor(&self, shard: Shard, ballot: Ballot) -> bool {
        ballot > self.engine.votes(shard).floor || self.planted.is(Mutant::MergeBelowFloor)
    }

    fn prefetch_accepts(&self, group: &[Proposal]) {
        let keys = group.iter().filter_map(|proposal| {
            let Motion::Accept { key, .. } = &proposal.motion else { return None };
            Some((HashedKey::new(proposal.place.shard(), key), Prefetch::Leaf))
        });
        self.engine.prefetch(keys.collect::<smallvec::SmallVec<[_; PREFETCHED_KEYS]>>().into_iter());
    }
}

/// The ballot of a register; none for any other object.
pub fn ballot_of<C: Clone>(object: &Object<C>) -> Option<Ballot> {
    let [sibling] = object.siblings() else { return None };
    Some(Ballot(sibling.dot.seq)).filter(|ballot| ballot.dot() == sibling.dot)
}
