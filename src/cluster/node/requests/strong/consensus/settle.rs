//! Settles the frames that earlier terms have left, before a new leader serves their shards (`docs/design/strong.md`).
//!
//! ```text
//! Gathering: get the frames from the owners that hold any, and be elected in all their shards
//!     --> Telling: ask for the ballots of all their keys
//!     --> Learning: store those that are known to be chosen
//!     --> Holding, Merging: propose the others again, unless a later term has overtaken them
//! ```
//! One settlement covers the shards of a keyspace that have the same holders. Any failure in it ends the terms of all
//! those shards.

use super::count::{Decision, Proposer};
use super::lead::{Leads, Standing, Unsettled};
use super::round::Rounds;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{FETCH_MS, SETTLED_BYTES_AT_ONCE, SETTLED_PROPOSALS_AT_ONCE};
use crate::pending::{Event, Owner, RowId, Transit};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Ballot, Key, KeyspaceId, NodeId, SectorId, Term};
use gtstore_protocol::wire::peer::{
    Entry, Frame, FrameId, FrameWriter, Led, Motion, PeerReply, PeerRequest, Proposal,
};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

#[derive(Debug, Default)]
pub struct Settlements {
    all: BTreeMap<u64, Settlement>,
    begun: u64,
    /// The requests for frames that are in flight.
    requests: BTreeMap<RowId, FramesRequest>,
}

#[derive(Debug)]
struct Settlement {
    id: u64,
    keyspace: KeyspaceId,
    terms: BTreeMap<SectorId, Term>,
    /// The owners that have reported frames in these sectors, and were not asked for them yet.
    unasked: BTreeMap<NodeId, Vec<SectorId>>,
    frames: BTreeMap<FrameId, Frame>,
    stage: Stage,
    /// The stage's proposals that are not sent yet.
    queued: VecDeque<Queued>,
    /// The number of requests and proposals that are in flight.
    open: usize,
}

#[derive(Debug)]
enum Stage {
    Gathering,
    /// The owners are asked for the ballots of these keys: those of all frames, in order.
    Telling(Vec<KeyBallots>),
    /// The frames that are known to be chosen are being stored. This list has the other frames, which may have been
    /// chosen, and which the next stage proposes again.
    Learning(Vec<Frame>),
    /// The frames that may have been chosen are being proposed again. This list has them, under their new ballots.
    Holding(Vec<Frame>),
    Merging,
}

#[derive(Debug)]
struct Queued {
    proposal: Proposal,
    /// For a query of a key's ballot (`Tell`): the position of that key in [`Stage::Telling`].
    at: usize,
}

/// The highest ballots of one key.
#[derive(Debug)]
struct KeyBallots {
    sector: SectorId,
    key: Key,
    /// The key's highest ballot in the gathered frames.
    in_frames: Ballot,
    /// The highest ballot that a majority of the owners has reported for the key.
    told: Ballot,
}

#[derive(Debug)]
struct FramesRequest {
    settlement: u64,
    owner: NodeId,
    sectors: Vec<SectorId>,
}

/// What is known of a frame.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Fate {
    /// The frame may have been chosen, so it must be proposed again.
    Open,
    /// The frame was merged somewhere, or a later write of its term has built on it.
    Chosen,
    /// A later term has used one of the frame's keys. If the frame was chosen, that term's leader has finished it.
    Overtaken,
}

/// Why a settlement (a new leader's finishing of earlier terms' multi-key proposals) does not go on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Halt {
    /// The settlement waits for a reply or a decision.
    Awaits,
    /// The settlement waits until a shard may hold its next election.
    Pauses,
    Settled,
    Failed,
}

impl Settlements {
    pub fn is_busy(&self) -> bool {
        !self.all.is_empty()
    }

    pub fn has(&self, row: RowId) -> bool {
        self.requests.contains_key(&row)
    }

    /// Whether a peer has been asked for frames, and has not replied.
    pub fn awaits(&self, peer: NodeId) -> bool {
        self.requests.values().any(|request| request.owner == peer)
    }

    /// Takes up the shards whose elections have found frames, and advances the settlements that are gathering. Returns
    /// whether one of them pauses, and so needs a timer.
    pub fn advance(&mut self, leads: &mut Leads, rounds: &mut Rounds, env: &mut Env) -> bool {
        leads.unsettled.retain(|unsettled| !self.take_up(unsettled, env));
        let gathering = self.all.values().filter(|it| matches!(it.stage, Stage::Gathering));
        let mut pauses = false;
        for id in gathering.map(|settlement| settlement.id).collect::<Vec<_>>() {
            let Some(settlement) = self.all.get_mut(&id) else { continue };
            settlement.ask(&mut self.requests, env);
            let halt = if settlement.open > 0 { Halt::Awaits } else { settlement.go_on(leads, rounds, env) };
            pauses |= halt == Halt::Pauses;
            self.halt(id, halt, leads, env);
        }
        pauses
    }

    /// Handles an event of a request for frames.
    pub fn on(&mut self, row: RowId, event: Event, leads: &mut Leads, env: &mut Env) {
        let reply = match (event, self.requests.get(&row)) {
            (Event::Reply(_, reply), _) => Some(reply),
            (Event::Lost(peer, Lane::Foreground), Some(request)) if peer == request.owner => None,
            (Event::Due, _) => None,
            (Event::Lost(..) | Event::Loaded(_) | Event::Durable | Event::TableChanged, _) => return,
        };
        env.base.pending.end(row);
        let Some(FramesRequest { settlement: id, owner, sectors }) = self.requests.remove(&row) else {
            return;
        };
        let Some(settlement) = self.all.get_mut(&id) else { return };
        (settlement.open, leads.has_news) = (settlement.open - 1, true);
        if !reply.is_some_and(|reply| settlement.take(owner, sectors, reply)) {
            self.halt(id, Halt::Failed, leads, env);
        }
    }

    pub fn on_decision(
        &mut self,
        id: u64,
        at: usize,
        decision: &Decision,
        leads: &mut Leads,
        rounds: &mut Rounds,
        env: &mut Env,
    ) {
        let Some(settlement) = self.all.get_mut(&id) else { return };
        if let Stage::Telling(keys) = &mut settlement.stage {
            keys[at].told = decision.reports.accepted.ballot;
        }
        settlement.open -= 1;
        let halt = match settlement.open {
            _ if !decision.is_carried() => Halt::Failed,
            0 => settlement.go_on(leads, rounds, env),
            _ => Halt::Awaits,
        };
        self.halt(id, halt, leads, env);
    }

    /// Adds a shard to the settlement for the shards with the same owners. Returns false, and adds nothing, if that has
    /// already finished collecting frames.
    fn take_up(
        &mut self,
        &Unsettled { shard: (keyspace, sector), term, ref holding }: &Unsettled,
        env: &Env,
    ) -> bool {
        let is_meant = |settlement: &&Settlement| {
            let sectors = settlement.terms.keys().copied().take(1).chain([sector]);
            settlement.keyspace == keyspace && env.base.view.have_same_holders(keyspace, sectors)
        };
        let id = self.all.values().find(is_meant).map_or(self.begun + 1, |settlement| settlement.id);
        self.begun = self.begun.max(id);
        let settlement = self.all.entry(id).or_insert_with(|| Settlement::new(id, keyspace));
        let is_gathering = matches!(settlement.stage, Stage::Gathering);
        if is_gathering {
            settlement.terms.insert(sector, term);
            for &owner in
                holding.iter().filter(|&&owner| owner == env.me() || !env.is_planted(Mutant::OwnFrames))
            {
                settlement.unasked.entry(owner).or_default().push(sector);
            }
        }
        is_gathering
    }

    fn halt(&mut self, id: u64, halt: Halt, leads: &mut Leads, env: &Env) {
        if halt >= Halt::Settled
            && let Some(Settlement { keyspace, terms, .. }) = self.all.remove(&id)
        {
            for (sector, term) in terms {
                leads.end_settling((keyspace, sector), term, halt == Halt::Settled, env);
            }
        }
    }
}

impl Settlement {
    fn new(id: u64, keyspace: KeyspaceId) -> Self {
        Self {
            id,
            keyspace,
            terms: BTreeMap::new(),
            unasked: BTreeMap::new(),
            frames: BTreeMap::new(),
            stage: Stage::Gathering,
            queued: VecDeque::new(),
            open: 0,
        }
    }

    /// Asks the owners that have reported frames to send them.
    fn ask(&mut self, requests: &mut BTreeMap<RowId, FramesRequest>, env: &mut Env) {
        // This node's own frames come first, so that no other owner sends them too.
        while let Some((owner, mut sectors)) =
            self.unasked.remove_entry(&env.me()).or_else(|| self.unasked.pop_first())
        {
            let (keyspace, known): (_, Vec<_>) = (self.keyspace, self.frames.keys().copied().collect());
            sectors.sort_unstable();
            sectors.dedup();
            if owner == env.me() {
                self.take(owner, sectors.clone(), env.replica.frames.page(keyspace, &sectors, &known));
                continue;
            }
            let (row, now) = (env.base.pending.begin(Owner::Strong), env.now());
            let timeout_ms = FETCH_MS.max(2 * env.traffic.latencies.rounds.ms(now));
            env.base.send(
                owner,
                Lane::Foreground,
                row,
                PeerRequest::Frames { keyspace, sectors: sectors.clone(), known },
            );
            env.base.pending.wait_in_transit(
                row,
                Transit { peers: vec![owner], lane: Lane::Foreground, timeout_ms },
                now,
            );
            requests.insert(row, FramesRequest { settlement: self.id, owner, sectors });
            self.open += 1;
        }
    }

    /// Adds the frames of an owner's reply. Returns false if the reply is of another kind, such as a refusal.
    fn take(&mut self, owner: NodeId, sectors: Vec<SectorId>, reply: PeerReply) -> bool {
        let PeerReply::Frames { frames, has_more } = reply else { return false };
        self.frames.extend(frames.into_iter().map(|frame| (frame.id(), frame)));
        if has_more {
            self.unasked.entry(owner).or_default().extend(sectors);
        }
        true
    }

    /// Sends the next proposals, of this stage or of the next one that has any.
    fn go_on(&mut self, leads: &mut Leads, rounds: &mut Rounds, env: &mut Env) -> Halt {
        while self.open == 0 {
            let is_lost = |(&sector, &term): (&SectorId, &Term)| {
                leads.of((self.keyspace, sector), env).settling() != Some(term)
            };
            if self.terms.iter().any(is_lost) {
                return Halt::Failed;
            }
            if !self.queued.is_empty() {
                self.send_some(rounds, env);
                continue;
            }
            self.stage = match std::mem::replace(&mut self.stage, Stage::Gathering) {
                Stage::Gathering => match self.gather(leads, rounds, env) {
                    Ok(()) => Stage::Telling(self.tell(leads, env)),
                    Err(halt) => return halt,
                },
                Stage::Telling(keys) => {
                    let fate = |frame: &Frame| fate_of(frame, &keys, env);
                    let frames =
                        std::mem::take(&mut self.frames).into_values().map(|frame| (fate(&frame), frame));
                    let frames: Vec<_> = frames.collect();
                    let of = |fate| frames.iter().filter(move |it| it.0 == fate).map(|it| &it.1);
                    of(Fate::Chosen).for_each(|frame| self.queue(frame, Motion::Learn, leads, env));
                    Stage::Learning(of(Fate::Open).cloned().collect())
                }
                Stage::Learning(open) => {
                    let renewed: Vec<_> = open.iter().map(|frame| renew(frame, leads, env)).collect();
                    renewed.iter().for_each(|frame| self.queue(frame, Motion::Adopt, leads, env));
                    Stage::Holding(renewed)
                }
                Stage::Holding(chosen) => {
                    chosen.iter().for_each(|frame| self.queue(frame, Motion::Learn, leads, env));
                    Stage::Merging
                }
                Stage::Merging => return Halt::Settled,
            };
        }
        Halt::Awaits
    }

    /// Drops the frames that need no settling, and begins elections in all shards of the other frames.
    fn gather(&mut self, leads: &mut Leads, rounds: &mut Rounds, env: &mut Env) -> Result<(), Halt> {
        let (keyspace, mut halt) = (self.keyspace, None);
        self.frames.retain(|_, frame| {
            let ballots = frame.ballots();
            if frame.epoch > env.base.view.epoch() {
                halt = Some(Halt::Failed);
                return true;
            }
            // If this node already serves one of a frame's shards, the frame needs no recovery: either it was not
            // chosen, or a majority has applied it.
            let is_served = |&(sector, ballot): &(SectorId, Ballot)| {
                leads.of((keyspace, sector), env).serving().is_some_and(|term| term >= ballot.term())
            };
            if ballots.iter().any(is_served)
                || !env.base.view.have_same_holders(keyspace, ballots.iter().map(|it| it.0))
            {
                return false;
            }
            for (sector, ballot) in ballots {
                let lead = leads.of((keyspace, sector), env);
                lead.hear_of(ballot.term(), env);
                halt = halt.max(match (lead.stand(rounds, env), lead.settling()) {
                    (_, Some(term)) => (self.terms.get(&sector) != Some(&term)).then_some(Halt::Failed),
                    (Standing::Deciding, None) if !self.terms.contains_key(&sector) => Some(Halt::Awaits),
                    (Standing::Paused, None) if !self.terms.contains_key(&sector) => Some(Halt::Pauses),
                    (_, None) => Some(Halt::Failed),
                });
            }
            true
        });
        halt.map_or(Ok(()), Err)
    }

    fn tell(&mut self, leads: &mut Leads, env: &Env) -> Vec<KeyBallots> {
        let mut ballots = BTreeMap::<_, Ballot>::new();
        for frame in self.frames.values() {
            for Entry { sector, ballot, key, .. } in frame.entries() {
                let highest = ballots.entry((sector, frame.bytes().slice_ref(key))).or_default();
                *highest = ballot.max(*highest);
            }
        }
        for (at, (sector, key)) in ballots.keys().enumerate() {
            let (keyspace, motion) = (self.keyspace, Motion::Tell(key.clone()));
            let shards = Arc::new(vec![leads.of((keyspace, *sector), env).led(false)]);
            self.queued.push_back(Queued { proposal: Proposal { keyspace, shards, motion }, at });
        }
        ballots
            .into_iter()
            .map(|((sector, key), in_frames)| KeyBallots { sector, key, in_frames, told: Ballot::default() })
            .collect()
    }

    /// Queues a motion about a frame. Some of its shards may be moving by now, so each set of owners gets a proposal.
    fn queue(&mut self, frame: &Frame, motion: fn(Frame) -> Motion, leads: &mut Leads, env: &Env) {
        let (keyspace, mut by_owners) = (self.keyspace, BTreeMap::<_, Vec<Led>>::new());
        for shard in frame.ballots().into_iter().map(|(sector, _)| (keyspace, sector)) {
            by_owners
                .entry(env.base.view.route_of(shard).owners)
                .or_default()
                .push(leads.of(shard, env).led(false));
        }
        for shards in by_owners.into_values().map(Arc::new) {
            let proposal = Proposal { keyspace, shards, motion: motion(frame.clone()) };
            self.queued.push_back(Queued { proposal, at: 0 });
        }
    }

    fn send_some(&mut self, rounds: &mut Rounds, env: &mut Env) {
        let mut bytes = 0;
        while bytes < SETTLED_BYTES_AT_ONCE
            && self.open < SETTLED_PROPOSALS_AT_ONCE
            && let Some(Queued { proposal, at }) = self.queued.pop_front()
        {
            (bytes, self.open) = (bytes + proposal.bytes(), self.open + 1);
            rounds.propose(proposal, Some(Proposer::Settlement { id: self.id, at }), env);
        }
    }
}

fn fate_of(frame: &Frame, keys: &[KeyBallots], env: &Env) -> Fate {
    let fates = frame.entries().filter_map(|Entry { sector, ballot, key, .. }| {
        let at = keys.binary_search_by(|it| (it.sector, &it.key[..]).cmp(&(sector, key))).ok()?;
        let KeyBallots { in_frames, told, .. } = keys[at];
        Some(match in_frames.max(told).term() > ballot.term() {
            true => Fate::Overtaken,
            false if told >= ballot || in_frames > ballot => Fate::Chosen,
            false => Fate::Open,
        })
    });
    match fates.max().unwrap_or(Fate::Overtaken) {
        Fate::Open if env.is_planted(Mutant::MergeUnchosen) => Fate::Chosen,
        Fate::Chosen if env.is_planted(Mutant::AdoptChosen) => Fate::Open,
        Fate::Overtaken if env.is_planted(Mutant::AdoptOvertaken) => Fate::Open,
        fate => fate,
    }
}

/// Copies a frame's entries into a new frame, under the next ballots of their shards.
fn renew(frame: &Frame, leads: &mut Leads, env: &Env) -> Frame {
    for (sector, _) in frame.ballots() {
        leads.of((frame.keyspace, sector), env).led(true);
    }
    let mut renewed = FrameWriter::new(frame.keyspace, env.base.view.epoch(), frame.bytes().len());
    for entry in frame.entries() {
        renewed
            .add(Entry { ballot: leads.of((frame.keyspace, entry.sector), env).led(false).ballot, ..entry });
    }
    renewed.finish()
}
