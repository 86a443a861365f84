//! Consensus among the managers. Each version of their state (a *decree*) is chosen by single-value Paxos, among the
//! managers that the previous decree names.
//!
//! ```text
//! a majority hears no leader --> sync a higher promise --a majority has synced it--> sync a vote with that ballot
//!                                                                ^                     | a majority has synced it
//!                                                                +------ chosen <------+
//! ```
//! Every manager merges the promises and votes that it is shown, and shows only what it has synced. So a promise works
//! as a Prepare, a vote as an Accept, and the next heartbeat as the reply to both. Timeouts decide only who tries to
//! lead.

use super::io::Output;
use super::links::Links;
use super::messages::{Heartbeat, Stance};
use super::record::{Ballot, Decree, Mark, Member, Record, Vote};
use crate::limits::{GROUP_BEAT_MS, GROUP_ROLL_CALL_MS, GROUP_TURN_MS};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::types::{ClusterId, Instant};
use gtstore_protocol::wire::hello::clusters_meet;
use std::sync::Arc;

/// How long a restarted manager waits to hear the others before it votes, in heartbeats. It is not measured by the
/// clock, so that a pause of this process does not use it up.
const ROLL_CALL_BEATS: u64 = GROUP_ROLL_CALL_MS / GROUP_BEAT_MS;

/// One manager's Paxos state, as both proposer and acceptor.
#[derive(Debug)]
pub(super) struct Paxos {
    planted: Planted,
    start: u64,
    /// The id of the cluster; 0 until the manager has a table.
    pub(super) cluster_id: ClusterId,
    pub(super) links: Links,
    /// The latest Paxos state, which is to be written to disk. `synced` is the state that the disk already holds.
    pub(super) record: Record,
    pub(super) synced: Record,
    /// The disk is full or stalled.
    pub(super) is_stalled: bool,
    /// A decree of this number is known to exist. The manager does not vote until it has that decree or a later one.
    pub(super) floor: u64,
    /// The number of heartbeats for which this manager may still wait to hear the others before it votes. The directory
    /// may be an old copy, so after a start the manager first learns what the others hold, which includes any promise
    /// or vote that it has forgotten.
    roll_call: u64,
    role: Role,
}

#[derive(Clone, Copy, Debug)]
enum Role {
    /// `vacant_since` is set while a majority hears no leader.
    Follower { vacant_since: Option<Instant> },
    /// `first` is the number of this leader's first own proposal. Once that is chosen, no proposal of an earlier leader
    /// can be.
    Leader { ballot: Ballot, first: Option<u64> },
}

impl Paxos {
    /// Starts from the Paxos state that was read from the disk.
    pub(super) fn new(record: Record, start: u64, planted: Planted) -> Self {
        Self {
            planted,
            start,
            cluster_id: record.decree.as_ref().map(|decree| decree.table.cluster_id).unwrap_or_default(),
            links: Links::default(),
            synced: record.clone(),
            record,
            is_stalled: false,
            floor: 0,
            roll_call: ROLL_CALL_BEATS,
            role: Role::Follower { vacant_since: None },
        }
    }

    /// Learns a chosen value (decree) that this manager has not proposed.
    pub(super) fn learn(&mut self, decree: Arc<Decree>) {
        let (cluster_id, is_regrouped) = (decree.table.cluster_id, decree.group != self.group());
        if clusters_meet(cluster_id, self.cluster_id) && self.record.learn(decree) {
            self.cluster_id = cluster_id;
            self.resign("another manager has had a decree chosen");
            // If this manager's directory is an old copy, it may have voted in the new group and forgotten that. So it
            // must hear the others again before it votes.
            if is_regrouped {
                self.roll_call = ROLL_CALL_BEATS;
            }
        }
    }

    /// Turns a manager that has run without Paxos into the leader of a group of one. `decree` is that group's first
    /// state, and names only this manager.
    pub(super) fn inaugurate(&mut self, decree: Decree) {
        self.record.learn(Arc::new(decree));
        self.lead(Some(0));
    }

    pub(super) fn consider(&mut self, vote: Vote) {
        let is_ignored = self.planted.is(Mutant::RollCallWithoutVote) && self.is_calling();
        if vote.decree.table.cluster_id == self.cluster_id && !is_ignored {
            self.record.consider(vote);
        }
    }

    /// When this manager tries to become leader, if a majority hears no leader until then. Lower ids go first.
    pub(super) fn contends_at(&self) -> Option<Instant> {
        let Role::Follower { vacant_since: Some(since) } = self.role else { return None };
        let goes_first = |it: &&Member| {
            it.id < self.record.id && self.heartbeat_of(it).is_some_and(|it| it.stance.votes())
        };
        Some(since.after_ms(self.group().iter().filter(goes_first).count() as u64 * GROUP_TURN_MS))
    }

    /// Tries to become leader if that is due. This happens only on a tick, which comes after all that a turn has read
    /// from the sockets. The oldest heartbeats that queued up during a pause or a partition may show a vacancy that has
    /// been filled since.
    pub(super) fn tick(&mut self, now: Instant) {
        if self.contends_at().is_some_and(|at| now >= at) {
            self.lead(None);
        }
    }

    pub(super) fn beat(&mut self, now: Instant, out: &mut Vec<Output>) {
        self.links.beat(now, out);
        self.roll_call = self.roll_call.saturating_sub(self.record.decree.is_some().into());
    }

    /// Advances the election or the open proposal as far as the other managers' heartbeats allow.
    pub(super) fn advance(&mut self, now: Instant) {
        if self.record.decree.is_none() {
            return;
        }
        let ours =
            self.links.heartbeats().filter(|(_, heartbeat, _)| heartbeat.cluster_id == self.cluster_id);
        self.record.promise =
            ours.map(|(_, heartbeat, _)| heartbeat.mark.promise).fold(self.record.promise, Ord::max);
        if self.is_calling() && self.has_heard_all() {
            self.roll_call = 0;
        }
        match self.role {
            Role::Follower { vacant_since } => self.watch(vacant_since.unwrap_or(now)),
            Role::Leader { ballot, .. } => self.drive(ballot),
        }
    }

    /// Proposes the next decree, which must follow the one that [`prepared`](Self::prepared) has returned.
    pub(super) fn propose(&mut self, decree: Decree) {
        if let Role::Leader { ballot, first } = &mut self.role {
            first.get_or_insert(decree.number);
            self.record.vote = Some(Vote { ballot: *ballot, decree: Arc::new(decree) });
        }
    }

    pub(super) fn send_state(&mut self, out: &mut Vec<Output>) {
        let heartbeat = self.heartbeat();
        let shown = if heartbeat.mark == self.synced.mark() { &self.synced } else { &self.record };
        self.links.send_state(shown, heartbeat, out);
    }

    /// The latest chosen decree, if this manager has completed Paxos phase 1 and is free to propose any value as the
    /// next one.
    pub(super) fn prepared(&self) -> Option<&Arc<Decree>> {
        let Role::Leader { ballot, .. } = self.role else { return None };
        self.record.decree.as_ref().filter(|_| self.record.vote.is_none() && self.is_promised(ballot))
    }

    /// Whether this manager is the leader, and one of its own proposals has been chosen. Only then does it serve
    /// requests.
    pub(super) fn acts(&self) -> bool {
        matches!(self.role, Role::Leader { first: Some(first), .. } if first <= self.synced.mark().number)
    }

    pub(super) fn is_outdated(&self) -> bool {
        self.synced.mark().number < self.floor
    }

    pub(super) fn is_calling(&self) -> bool {
        self.roll_call > 0 && !self.planted.is(Mutant::VoteBeforeRollCall)
    }

    pub(super) fn group(&self) -> &[Member] {
        self.record.decree.as_ref().map_or(&[], |decree| &decree.group)
    }

    /// The heartbeat that this manager sends.
    pub(super) fn heartbeat(&self) -> Heartbeat {
        let is_hasty = self.planted.is(Mutant::OwnVoteLast) && matches!(self.role, Role::Leader { .. });
        let Record { id, .. } = self.record;
        let mark = if is_hasty { self.record.mark() } else { self.synced.mark() };
        let leads = |it: &Member| {
            it.id != id && self.links.of(it.id).is_some_and(|heartbeat| heartbeat.stance.leads())
        };
        let stance = match self.role {
            _ if self.is_calling() || self.is_outdated() => Stance::Starting,
            // A leader that is the only manager keeps leading despite a stalled disk, since no other could take its
            // place.
            _ if self.is_stalled && (self.group().len() > 1 || !self.acts()) => Stance::Stalled,
            Role::Leader { .. } if self.acts() => Stance::Acts,
            Role::Leader { .. } => Stance::Contends,
            Role::Follower { .. } if self.group().iter().any(leads) => Stance::Follows,
            Role::Follower { .. } => Stance::Free,
        };
        Heartbeat { id, start: self.start, cluster_id: self.cluster_id, mark, stance }
    }

    /// A member's heartbeat, unless it is silent or two processes claim its directory.
    pub(super) fn heartbeat_of(&self, member: &Member) -> Option<Heartbeat> {
        let heartbeat =
            if member.id == self.record.id { Some(self.heartbeat()) } else { self.links.of(member.id) };
        let stranger = || self.links.at(&member.addr).filter(|_| self.planted.is(Mutant::EmptyDiskVotes));
        heartbeat.or_else(stranger).filter(|heartbeat| !self.links.has_twin(heartbeat))
    }

    /// Whether the heartbeats of a majority of the group pass a test.
    pub(super) fn has_majority(&self, holds: impl Fn(Heartbeat) -> bool) -> bool {
        self.has_majority_of(self.group(), holds)
    }

    fn has_majority_of(&self, group: &[Member], holds: impl Fn(Heartbeat) -> bool) -> bool {
        2 * group.iter().filter(|member| self.heartbeat_of(member).is_some_and(&holds)).count() > group.len()
    }

    fn is_voter(&self) -> bool {
        let own = self.group().iter().find(|member| member.id == self.record.id);
        own.and_then(|own| self.heartbeat_of(own)).is_some_and(|heartbeat| heartbeat.stance.votes())
    }

    /// Whether this manager's disk holds all that the other members have reported. A member is not waited for if
    /// another data directory now answers at its address.
    fn has_heard_all(&self) -> bool {
        let own = self.synced.mark();
        let is_merged = |Heartbeat { mark, .. }: Heartbeat| {
            let voted = if self.planted.is(Mutant::RollCallWithoutVote) { own.voted } else { mark.voted };
            (mark.number, voted) <= (own.number, own.voted) && mark.promise <= own.promise
        };
        let heard = |member: &Member| self.heartbeat_of(member).or_else(|| self.links.at(&member.addr));
        self.group().iter().all(|member| heard(member).is_some_and(is_merged))
    }

    /// Notes whether a majority hears no leader. A majority is required so that one bad link cannot depose a leader.
    fn watch(&mut self, since: Instant) {
        let is_free = |heartbeat: Heartbeat| heartbeat.stance == Stance::Free;
        let is_vacant = self.is_voter() && is_free(self.heartbeat()) && self.has_majority(is_free);
        self.role = Role::Follower { vacant_since: is_vacant.then_some(since) };
    }

    fn lead(&mut self, first: Option<u64>) {
        let ballot = Ballot { round: self.record.promise.round.saturating_add(1), start: self.start };
        (self.record.promise, self.role) = (ballot, Role::Leader { ballot, first });
    }

    /// As leader, advances the open proposal until it is chosen, or resigns if this manager can no longer lead.
    fn drive(&mut self, ballot: Ballot) {
        if self.record.promise > ballot {
            return self.resign("another manager leads");
        } else if self.group().iter().all(|member| member.id != self.record.id) {
            return self.resign("it is no longer one of the managers");
        } else if !self.is_voter() {
            return self.resign("its directory is full, stalled, out of date or in use twice");
        } else if !self.has_majority(|heartbeat| heartbeat.stance != Stance::Stalled) {
            return self.resign("it hears no majority of the managers");
        }
        let (Some(vote), own) = (self.record.vote.clone(), self.record.mark()) else { return };
        let deciders =
            if self.planted.is(Mutant::NewGroupDecides) { &vote.decree.group } else { self.group() };
        if vote.ballot == ballot {
            if self.has_majority_of(deciders, |heartbeat| heartbeat.stance.votes() && heartbeat.mark == own) {
                self.record.learn(vote.decree);
            }
        } else if self.is_promised(ballot) {
            // The stored proposal is from an earlier leader, and may already have been chosen. So Paxos requires this
            // leader to propose the same value again, under its own ballot.
            self.role = Role::Leader { ballot, first: None };
            self.record.vote = Some(Vote { ballot, ..vote });
            if let Some(last) = self.record.decree.as_ref().filter(|_| self.planted.is(Mutant::IgnoreVotes)) {
                self.propose(last.next(last.group.clone()));
            }
        }
    }

    /// Whether a majority has promised this ballot for the next decree, and none of those managers has accepted a
    /// proposal that this one lacks.
    fn is_promised(&self, ballot: Ballot) -> bool {
        let own = self.record.mark();
        let fits =
            |mark: Mark| mark.number == own.number && mark.promise == ballot && mark.voted <= own.voted;
        self.synced.mark() == own
            && self.has_majority(|heartbeat| heartbeat.stance.votes() && fits(heartbeat.mark))
    }

    fn resign(&mut self, why: &str) {
        if self.acts() {
            log::warn!("this manager stops acting: {why}");
        }
        self.role = Role::Follower { vacant_since: None };
    }
}
