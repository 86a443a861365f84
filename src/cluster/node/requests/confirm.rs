//! The fast way for reads: a batch of answers from memory, which other owners only have to confirm.
//!
//! ```text
//! draft --sealed--> asking --R slots hold the same objects--> answered
//!                      |  --an owner is slow--> asks one more, within the budget for hedges
//!                      '--a copy differs, or anything else happens--> these reads start again, each by itself
//! ```
//! An answer is encoded when its request arrives, from the same object as the digest that is sent. A later write
//! changes neither. Nothing is merged or repaired here: [`Read`](super::read::Read) does that, and a property test
//! compares the two.
//!
//! Gets of a strong keyspace use the same batches, by the rule in `strong/jobs/copy.rs`. The leader is always asked,
//! and a get that leaves its batch goes to the leader. A leader with read leases for all gets of a batch asks nobody.

use super::check::Checked;
use super::noting::About;
use super::request::{ReplyTo, Request, Step, answer_all};
use super::strong::{Strong, write_register};
use super::trace::Trace;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{BATCH_BYTES_MAX, BATCHED_VALUE_BYTES_MAX, FORWARD_LOOK_MS, HEDGE_DELAY_US};
use crate::pending::{Event, Owner, RowId, Wait};
use crate::traffic::Served;
use bytes::Bytes;
use gtstore_engine::{Found, Outline, Stored, StoredSibling};
use gtstore_protocol::limits::BATCH_REQUESTS_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::quorum::Tally;
use gtstore_protocol::ring::Conflict;
use gtstore_protocol::types::{Epoch, Fence, Instant, Key, NodeId, SectorId};
use gtstore_protocol::version::{Context, KeyMarks, Sibling};
use gtstore_protocol::wire::client::{Provenance, Rejection, write_found, write_value};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::peer::{PeerReply, PeerRequest, Question, Questions};
use smallvec::SmallVec;
use std::ops::Range;

/// The batches of reads that are being collected.
#[derive(Debug, Default)]
pub(super) struct Drafts {
    open: Vec<Draft>,
    /// The size of the last batch: its reads, and the bytes of its questions and results. The next batch preallocates
    /// that much.
    last_size: (usize, usize, usize),
}

/// Reads with the same keyspace, owners and quorum.
#[derive(Debug)]
struct Draft {
    checked: Checked,
    /// The leader of the reads' shards; none in an eventual keyspace.
    leader: Option<NodeId>,
    /// Whether this node had a read lease for each of the reads when it arrived.
    is_leased: bool,
    members: Vec<Member>,
    /// The low half of each key's hash.
    hashes: Vec<u32>,
    questions: Writer,
    results: Writer,
    fence: Fence,
    marks: KeyMarks,
}

/// One read of a batch. The reads are in the order in which the other owners are asked about them.
#[derive(Debug)]
struct Member {
    /// Where the answer goes; `None` once the read has left the batch to start again alone.
    to: Option<ReplyTo>,
    sector: SectorId,
    deadline: Instant,
    result: Range<usize>,
}

/// What became of a read that was offered to the open batches.
pub(super) enum Added {
    Collected,
    /// The read has filled its batch, which must be sent now.
    Full(Box<Confirm>),
    /// The read cannot be batched: equal copies would not settle it, or its values are large or not in memory.
    Unfit,
}

/// A batch of reads that this node coordinates.
#[derive(Debug)]
pub(super) struct Confirm {
    id: RowId,
    /// The validated request of the batch's first read, with the earliest deadline of all.
    checked: Checked,
    /// The epoch of the table in which the keyspace's name was looked up.
    epoch: Epoch,
    /// The leader of a strong keyspace, until it has replied. No other owner can stand in for it.
    awaited_leader: Option<NodeId>,
    is_leased: bool,
    members: Vec<Member>,
    /// The number of reads that have not left the batch.
    waiting: usize,
    questions: Questions,
    results: Bytes,
    /// The fence under which the answers were read. No key is reaped while an older answer may still be sent.
    fence: Fence,
    asked: SmallVec<NodeId, 4>,
    tally: Tally,
    started: Instant,
    /// When the next hedge asks one more owner. `hedge_delay_us` is the delay that led to that time.
    hedge_at: Instant,
    hedge_delay_us: u64,
    is_hedged: bool,
    /// Reads that left the batch during the last event, and must be started.
    pub(super) split: Vec<(ReplyTo, Key, Checked)>,
}

impl Drafts {
    /// Adds a read to the open batch for its owners. Encodes its answer, and the digest that the other owners are to
    /// confirm.
    #[inline]
    pub(super) fn add(
        &mut self,
        to: ReplyTo,
        key: &[u8],
        checked: &Checked,
        strong: &mut Strong,
        env: &mut Env,
    ) -> Result<Added, Rejection> {
        let open = self.open.iter().position(|draft| draft.checked.has_same_quorum(checked));
        let mut leader = None;
        if open.is_none() {
            checked.check_readable(env)?;
            // While N changes, a read needs a quorum under both the old and the new N. A batch only counts replies,
            // which cannot show that.
            if checked.quorum.copies.is_changing() {
                return Ok(Added::Unfit);
            }
            leader = checked.leader(env).filter(|&leader| env.reaches(leader) && env.hears(leader));
            // The new owner of a moving slot has to confirm, too, and may lack the key.
            if checked.is_strong() && (leader.is_none() || env.base.view.is_moving(checked.place.shard())) {
                return Ok(Added::Unfit);
            }
        }
        let at = open.unwrap_or_else(|| {
            let (members, questions, results) = std::mem::take(&mut self.last_size);
            self.open.push(Draft {
                checked: *checked,
                leader,
                is_leased: leader == Some(env.me()),
                members: Vec::with_capacity(members),
                hashes: Vec::with_capacity(members),
                questions: Writer::with_capacity(questions),
                results: Writer::with_capacity(results),
                fence: env.replica.fence(),
                marks: env.replica.key_marks(checked.place.keyspace),
            });
            self.open.len() - 1
        });
        let draft = &mut self.open[at];
        if draft.push(to, key, checked, strong, env).is_none() {
            self.open.pop_if(|draft| draft.members.is_empty());
            return Ok(Added::Unfit);
        }
        let bytes = draft.questions.len() + draft.results.len();
        let is_full = draft.members.len() >= BATCH_REQUESTS_MAX || bytes >= BATCH_BYTES_MAX;
        Ok(if is_full { Added::Full(self.seal(at, env)) } else { Added::Collected })
    }

    /// Whether a batch that is not sent yet may have a read of this request's key.
    #[inline]
    pub(super) fn has_key(&self, checked: &Checked) -> bool {
        let mut same_keyspace =
            self.open.iter().filter(|draft| draft.checked.place.keyspace == checked.place.keyspace);
        same_keyspace.any(|draft| draft.hashes.contains(&(checked.key_hash as u32)))
    }

    /// Closes the oldest open batch, and returns it to be sent.
    pub(super) fn seal_next(&mut self, env: &mut Env) -> Option<Box<Confirm>> {
        (!self.open.is_empty()).then(|| self.seal(0, env))
    }

    fn seal(&mut self, at: usize, env: &mut Env) -> Box<Confirm> {
        let Draft { checked, leader, is_leased, members, questions, results, fence, .. } =
            self.open.remove(at);
        self.last_size = (members.len(), questions.len(), results.len());
        let now = env.now();
        let awaited_leader = leader.filter(|&leader| leader != env.me());
        let hedge_delay_us = env.peers.hedge_delay_us(now);
        Box::new(Confirm {
            id: RowId::default(),
            checked,
            epoch: env.base.view.epoch(),
            awaited_leader,
            is_leased,
            waiting: members.len(),
            members,
            questions: Questions { keyspace: checked.place.keyspace, bytes: questions.into_bytes() },
            results: results.into_bytes(),
            fence,
            asked: SmallVec::new(),
            tally: checked.tally(env),
            started: now,
            hedge_at: Instant(now.0 + hedge_delay_us),
            hedge_delay_us,
            is_hedged: false,
            split: Vec::new(),
        })
    }
}

impl Draft {
    /// Encodes a read's answer and question. Returns `None` if the read is unfit for a batch.
    #[inline]
    fn push(
        &mut self,
        to: ReplyTo,
        key: &[u8],
        checked: &Checked,
        strong: &mut Strong,
        env: &mut Env,
    ) -> Option<()> {
        let (hashed, start) = (checked.key(key), self.results.len());
        let found = env.replica.engine.find(hashed);
        let digest =
            env.replica.certain_digest(hashed, &found, checked.settings.durability, env.base.now.wall)?;
        match self.leader {
            None => self.write_siblings(key, &found, checked, env)?,
            Some(leader)
                if leader == env.me() && !strong.is_chosen(hashed, &found, &env.replica, &env.base) =>
            {
                return None;
            }
            Some(_) => {
                write_register(&found, self.marks.of(key), &mut env.replica.engine, &mut self.results)?;
                self.is_leased = self.is_leased && strong.use_lease(hashed.shard, env);
            }
        }
        Question { place: checked.place, digest, key }.write(&mut self.questions);
        self.hashes.push(checked.key_hash as u32);
        self.members.push(Member {
            to: Some(to),
            sector: checked.place.sector,
            deadline: checked.deadline,
            result: start..self.results.len(),
        });
        self.checked.deadline = self.checked.deadline.min(checked.deadline);
        Some(())
    }

    /// Encodes the answer for an eventual key, unless R equal copies would not be enough to answer it.
    #[inline]
    fn write_siblings(&mut self, key: &[u8], found: &Found, checked: &Checked, env: &mut Env) -> Option<()> {
        let (wall, absent) = (env.base.now.wall, Outline::default());
        let outline = found.outline.as_ref().unwrap_or(&absent);
        let shown = match (checked.settings.conflict, outline.siblings()) {
            (Conflict::Siblings, all) | (Conflict::Lww, all @ ([] | [_])) => all,
            (Conflict::Lww, _) => std::slice::from_ref(outline.winner()?),
        };
        let is_live = |sibling: &&Sibling<Stored>| !sibling.is_over(wall);
        let (mut values, mut bytes) = (0, 0);
        for sibling in shown.iter().filter(is_live) {
            sibling.content.slot?;
            (values, bytes) = (values + 1, bytes + sibling.content.kind.value_bytes());
        }
        // "Not found" may need more owners than R.
        if bytes > BATCHED_VALUE_BYTES_MAX
            || values == 0 && checked.quorum.needed() < checked.witnesses(env).needed()
        {
            return None;
        }
        let key_mark = if found.outline.is_some() { self.marks.of(key) } else { 0 };
        write_found(&Context { key_mark, ..outline.client_context() }, values, &mut self.results);
        for sibling in shown.iter().filter(is_live) {
            write_value(sibling, env.replica.engine.cached(sibling)?, &mut self.results);
        }
        Some(())
    }
}

impl Request for Confirm {
    fn start(&mut self, env: &mut Env) -> Step {
        self.id = env.base.pending.begin(Owner::Requests);
        self.asked.push(env.me());
        if self.is_leased {
            env.traffic.strong.reads_leased += self.waiting as u64;
            return self.answer(&self.checked.leased_provenance(env), env);
        }
        if let Some(leader) = self.awaited_leader {
            self.asked.push(leader);
            let ask = PeerRequest::ConfirmChosen { epoch: self.epoch, questions: self.questions.clone() };
            env.base.send(leader, Lane::Foreground, self.id, ask);
        }
        while self.slots_asked(env) < self.tally.needed() {
            if !self.ask_one_more(env) {
                return self.dissolve(env);
            }
        }
        self.count(env.me(), env)
    }

    fn on(&mut self, event: Event, env: &mut Env) -> Step {
        match event {
            Event::Reply(from, PeerReply::Confirmed { except }) => {
                let is_leader = self.awaited_leader.take_if(|leader| *leader == from).is_some();
                if self.checked.is_strong() && !is_leader && except.len() == self.members.len() {
                    // This owner has confirmed none of the reads, so it lags or is a learner. Avoid it for a while,
                    // since asking it again would cost each get another round trip.
                    env.peers.pass_over(from, env.base.now.mono);
                }
                if !self.is_hedged {
                    let took_us = env.now().micros_since(self.started);
                    env.peers.hedges.answered(from, took_us);
                    env.traffic.statistics.copy_answered(took_us, self.waiting);
                }
                if !except.is_empty() && !env.is_planted(Mutant::ConfirmDiffering) {
                    self.split_off(|index, _| except.binary_search(&index).is_ok(), env);
                }
                self.count(from, env)
            }
            Event::Reply(_, PeerReply::Refused(_)) => self.dissolve(env),
            Event::Lost(peer, Lane::Foreground) if self.asked.contains(&peer) => self.dissolve(env),
            Event::TableChanged if self.has_lost_name(env) => self.refuse(env),
            Event::TableChanged if !self.is_current(env) => self.dissolve(env),
            Event::Due if env.now() >= self.checked.deadline => {
                let now = env.now();
                self.split_off(|_, deadline| deadline <= now, env);
                self.next_step()
            }
            Event::Due if self.checked.is_strong() => self.hedge_strong(env),
            Event::Due => self.hedge(env),
            Event::Reply(..) | Event::Lost(..) | Event::TableChanged | Event::Durable | Event::Loaded(_) => {
                Step::Wait
            }
        }
    }

    fn id(&self) -> RowId {
        self.id
    }

    fn wait(&self) -> Wait {
        let until = self.hedge_at.min(self.checked.deadline);
        Wait { until, owed_bytes: Some(0), fence: Some(self.fence), requests: self.waiting }
    }
}

impl Confirm {
    /// Asks the owners of the next slot. Returns false if no slot is left to ask.
    fn ask_one_more(&mut self, env: &mut Env) -> bool {
        let Some(slot) = self.checked.next_slot(&self.asked, env) else { return false };
        for owner in slot.nodes() {
            if !self.asked.contains(&owner) {
                self.asked.push(owner);
                env.base.send(owner, Lane::Foreground, self.id, PeerRequest::Confirm(self.questions.clone()));
            }
        }
        true
    }

    /// Counts an owner that holds the same objects for all remaining members, and answers them at R.
    fn count(&mut self, owner: NodeId, env: &mut Env) -> Step {
        if self.tally.accept(owner).is_none() || self.awaited_leader.is_some() {
            return self.next_step();
        }
        self.answer(&Trace::new(env.me(), self.started, false).provenance(&self.tally), env)
    }

    #[inline]
    fn answer(&mut self, by: &Provenance, env: &mut Env) -> Step {
        if self.checked.is_strong() {
            // The sectors' load is counted only now, because a get that leaves the batch is counted by the leader.
            let answered = self.members.iter().filter(|member| member.to.is_some());
            answered.for_each(|member| env.traffic.heat.count(env.base.now.mono, member.sector));
        }
        if env.traffic.sampler.may_pick(env.now().micros_since(self.started)) {
            self.note(env);
        }
        let requesters = self.members.iter().filter_map(|member| Some((member.to?, member.result.clone())));
        answer_all((Served::Read, self.started), by, std::mem::take(&mut self.results), requesters, env);
        Step::Done
    }

    /// Offers the remaining reads to the sampler.
    #[cold]
    fn note(&self, env: &mut Env) {
        let mut questions = self.questions.iter().flatten().enumerate();
        for (at, member) in self.members.iter().enumerate() {
            let Some(to) = &member.to else { continue };
            to.note(env, || {
                let key = questions.find(|it| it.0 == at).map(|(_, it)| (it.place.keyspace, it.key));
                About { command: "get", key, batch: self.waiting, ..About::default() }
            });
        }
    }

    fn hedge(&mut self, env: &mut Env) -> Step {
        env.peers.pass_over_silent(self.awaited(), self.started, env.now());
        if env.peers.hedges.has_one() {
            if self.ask_one_more(env) {
                env.peers.hedges.take();
                self.is_hedged = true;
            } else if self.needs_fallback(env) {
                return self.dissolve(env);
            }
        }
        self.wait_longer(env)
    }

    /// Hedges a batch of strong gets: asks one more owner without a budget, as a leader's rounds do, but never in place
    /// of the leader. The batch keeps waiting for slow owners, and is dissolved when one no longer answers probes.
    fn hedge_strong(&mut self, env: &mut Env) -> Step {
        if self.awaited_leader.is_none() {
            env.peers.pass_over_silent(self.awaited(), self.started, env.now());
            self.is_hedged |= self.ask_one_more(env);
        }
        if env.now() >= self.started.after_ms(FORWARD_LOOK_MS) {
            for owner in self.awaited() {
                env.peers.expect(owner, &mut env.base);
            }
            if !self.awaited().all(|owner| env.hears(owner)) {
                return self.dissolve(env);
            }
        }
        self.wait_longer(env)
    }

    fn wait_longer(&mut self, env: &Env) -> Step {
        self.hedge_delay_us = (self.hedge_delay_us * 2).min(HEDGE_DELAY_US.1);
        self.hedge_at = Instant(env.now().0 + self.hedge_delay_us);
        Step::Wait
    }

    fn awaited(&self) -> impl Iterator<Item = NodeId> {
        self.asked.iter().copied().filter(|&owner| self.tally.is_awaited(owner))
    }

    fn dissolve(&mut self, env: &Env) -> Step {
        self.split_off(|_, _| true, env);
        Step::Done
    }

    /// Refuses all reads of the batch, so that their clients retry. The reads cannot be restarted here, because the
    /// batch has kept only the keyspace's id, and the name that the clients used may now mean another keyspace.
    fn refuse(&mut self, env: &mut Env) -> Step {
        for to in self.members.iter_mut().filter_map(|member| member.to.take()) {
            to.send(self.checked.refusal(Rejection::NoQuorum, env), env);
        }
        Step::Done
    }

    /// Takes reads out of the batch, to start again alone. `leaves` picks them by index and deadline.
    fn split_off(&mut self, leaves: impl Fn(u16, Instant) -> bool, env: &Env) {
        for ((member, question), index) in
            self.members.iter_mut().zip(self.questions.iter().flatten()).zip(0..)
        {
            if let Some(to) = member.to.take_if(|_| leaves(index, member.deadline)) {
                let mut checked =
                    Checked { place: question.place, deadline: member.deadline, ..self.checked };
                checked.follow_table(env);
                self.split.push((to, Key::copy_from_slice(question.key), checked));
                self.waiting -= 1;
            }
        }
        let deadlines = self.members.iter().filter_map(|member| member.to.and(Some(member.deadline)));
        self.checked.deadline = deadlines.min().unwrap_or_default();
    }

    fn next_step(&self) -> Step {
        if self.waiting == 0 { Step::Done } else { Step::Wait }
    }

    /// Whether an owner is absent for which a fallback could reply. Only a [`Read`](super::read::Read) asks fallbacks.
    fn needs_fallback(&self, env: &Env) -> bool {
        !self.checked.strict
            && self.slots_asked(env) < self.tally.slots()
            && env.fallbacks(self.checked.place.sector).next().is_some()
    }

    fn slots_asked(&self, env: &Env) -> usize {
        self.checked
            .slots(env)
            .iter()
            .filter(|slot| slot.nodes().all(|node| self.asked.contains(&node)))
            .count()
    }

    /// Whether a strong keyspace may have been renamed, changed or deleted since these gets looked up its name.
    fn has_lost_name(&self, env: &Env) -> bool {
        self.checked.is_strong() && env.base.view.is_revised_since(self.checked.place.keyspace, self.epoch)
    }

    fn is_current(&self, env: &Env) -> bool {
        self.questions.iter().flatten().all(|question| env.base.view.is_current(question.place))
    }
}
