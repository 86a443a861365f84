//! The coordinator of a read: merges its [`own`] copy with those of R - 1 other owners. It serves the reads that
//! a [`confirm`](super::confirm) batch cannot settle.
//!
//! ```text
//! asking --R slots replied, and there is a value--> answered "found"
//!    |  --R replied, no value--> asks on until N - W + 1 owners confirm it--> answered "not found"
//!    |  --an owner is slow--> asks one more, within the budget for hedges
//!    |  --owners are absent--> asks fallbacks for their hints, unless the quorum is strict
//!    '--nobody is left to ask, or deadline--> answered "unavailable"
//! answered --all have replied, or half a second--> row ends
//! ```
//! A tombstone or an expired value says no more about later writes than absence does, so it needs as many owners.
//! Owners that reported less than the merged object are sent it: read repair.

mod copies;
mod fallbacks;
mod own;

use super::check::Checked;
use super::noting::About;
use super::request::{ReplyTo, Request, Step};
use super::trace::Trace;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{HEDGE_DELAY_US, POOL_BYTES_FREE, SETTLE_MS};
use crate::pending::{Event, Owner, RowId, Wait};
use crate::pool::Share;
use copies::{Copies, CopyId};
use fallbacks::{Fallback, State};
use gtstore_engine::Loaded;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::quorum::Tally;
use gtstore_protocol::ring::Conflict;
use gtstore_protocol::types::{Fence, Instant, Key, NodeId};
use gtstore_protocol::version::{Content, Context, Object, Sibling};
use gtstore_protocol::wire::client::{DataReply, DataResult, Rejection, TraceRole, Version};
use gtstore_protocol::wire::peer::{PeerReply, PeerRequest, ReadReply, Records, Refusal};
use own::Own;
use smallvec::SmallVec;

/// Most times that a read asks a node which replies with an older table.
const ASKS_MAX: usize = 4;

/// A read that this node coordinates.
#[derive(Debug)]
pub(super) struct Read {
    id: RowId,
    /// Where the answer goes; `None` once it is sent.
    to: Option<ReplyTo>,
    checked: Checked,
    key: Key,
    /// The fence under which the first copy was read.
    fence: Fence,
    /// The fence that this node enforced when the first copy was read.
    enforced: Fence,
    own: Own,
    copies: Copies,
    /// This read's share of the pool of memory for large values. Values from the cache need none until the read is
    /// slow.
    share: Option<Share>,
    /// Owners that were asked, once for each time.
    asked: SmallVec<NodeId, 4>,
    fallbacks: Vec<Fallback>,
    /// Slots that replied, counted toward R.
    replies: Tally,
    /// The slots whose owners sent an object or confirmed its absence, counted toward N - W + 1. That many include an
    /// owner of every acknowledged write.
    witnesses: Tally,
    /// Whether the answer came from an object, so that owners which hold less are repaired.
    is_repairing: bool,
    started: Instant,
    /// Whether all requests went out at the start, so that a reply's age is its round trip.
    is_first_round: bool,
    /// When the next hedge asks one more owner. `hedge_delay_us` is the delay that led to that time.
    hedge_at: Instant,
    hedge_delay_us: u64,
    /// After the answer, late replies are awaited until this time.
    linger_until: Instant,
    trace: Trace,
}

impl Request for Read {
    fn start(&mut self, env: &mut Env) -> Step {
        self.id = env.base.pending.begin(Owner::Requests);
        if env.now() >= self.checked.deadline {
            // The read has used up its time in a batch, and is refused. The refusal reports this node as one replica
            // that has answered.
            self.replies.accept(env.me());
            return self.on_due(env);
        }
        self.ask_first(env);
        self.advance(env)
    }

    fn on(&mut self, event: Event, env: &mut Env) -> Step {
        if self.enforced != env.replica.enforced_fence() {
            // The reaping fence has risen, so the copies collected so far may hold values whose tombstones have been
            // reaped since. Discard them: end the read if it is already answered, and otherwise start it again.
            if self.to.is_none() {
                return Step::Done;
            }
            self.restart(env);
            return self.advance(env);
        }
        let brings_copy =
            matches!(event, Event::Loaded(Ok(_)) | Event::Reply(_, PeerReply::Read(ReadReply::Held(_))));
        match event {
            Event::Reply(from, PeerReply::Read(ReadReply::Held(object)))
                if object.lacks_value(env.base.now.wall) =>
            {
                self.on_reply(from, Err(Refusal::Unreadable), env);
            }
            Event::Reply(from, PeerReply::Read(reply)) => self.on_reply(from, Ok(reply), env),
            Event::Reply(from, PeerReply::Refused(refusal)) => self.on_reply(from, Err(refusal), env),
            Event::Lost(peer, Lane::Foreground) => self.on_lost(peer, env),
            Event::Loaded(_) if matches!(self.own, Own::Held { .. }) => return Step::Wait,
            Event::Loaded(Ok(loaded)) => self.own_loaded(&loaded, env),
            Event::Loaded(Err(_)) => self.own_failed(env),
            Event::TableChanged if self.to.is_some() && !env.base.view.is_current(self.checked.place) => {
                self.restart(env);
            }
            Event::Due => {
                // Values from the cache are charged to the memory pool only now that the read is slow. The cache may
                // drop them while the read waits, and the read alone then keeps them in memory.
                let step = self.on_due(env);
                return if step == Step::Wait { self.hold_copies(env) } else { step };
            }
            Event::Reply(..) | Event::Lost(..) | Event::Durable | Event::TableChanged => return Step::Wait,
        }
        let step = self.advance(env);
        if brings_copy && step == Step::Wait { self.hold_copies(env) } else { step }
    }

    fn id(&self) -> RowId {
        self.id
    }

    fn wait(&self) -> Wait {
        let until = if self.to.is_some() { self.hedge_at } else { self.linger_until };
        Wait {
            until: until.min(self.checked.deadline),
            owed_bytes: self.to.map(|_| 0),
            fence: Some(self.fence),
            requests: 1,
        }
    }
}

impl Read {
    pub(super) fn new(
        to: ReplyTo,
        (key, is_traced): (&[u8], bool),
        checked: &Checked,
        env: &mut Env,
    ) -> Self {
        let now = env.now();
        let hedge_delay_us = env.peers.hedge_delay_us(now);
        Self {
            id: RowId::default(),
            to: Some(to),
            checked: *checked,
            key: Key::copy_from_slice(key),
            fence: env.replica.fence(),
            enforced: env.replica.enforced_fence(),
            own: Own::Nothing,
            copies: Copies::default(),
            share: None,
            asked: SmallVec::new(),
            fallbacks: Vec::new(),
            replies: checked.tally(env),
            witnesses: witnesses(checked, env),
            is_repairing: false,
            started: now,
            is_first_round: true,
            hedge_at: Instant(now.0 + hedge_delay_us),
            hedge_delay_us,
            linger_until: checked.deadline,
            trace: Trace::new(env.me(), now, is_traced),
        }
    }

    /// Reads the local copy, and asks as many other slots as the quorum needs.
    fn ask_first(&mut self, env: &mut Env) {
        let has_own = self.checked.is_holder(env) && !env.replica.withholds(self.checked.place.shard());
        self.asked.push(env.me());
        if has_own {
            self.read_own(&Loaded::new(), env);
        } else {
            self.replies.refuse(env.me());
        }
        for _ in u8::from(has_own)..self.checked.quorum.needed() {
            self.ask_one_more(env);
        }
    }

    /// Asks the next slot, or a fallback if none is left. Returns false if there is nobody to ask.
    fn ask_one_more(&mut self, env: &mut Env) -> bool {
        let Some(slot) = self.checked.next_slot(&self.asked, env) else { return self.ask_fallback(env) };
        for owner in slot.nodes() {
            if !self.asked.contains(&owner) {
                self.ask(owner, env);
            }
        }
        true
    }

    fn ask(&mut self, owner: NodeId, env: &mut Env) {
        self.asked.push(owner);
        self.send(owner, TraceRole::Replica, env);
    }

    fn send(&mut self, to: NodeId, role: TraceRole, env: &mut Env) {
        self.trace.asked(env.now(), to, role);
        let kept = role == TraceRole::Fallback;
        // If the local disk is slow, send no digest. The peer then sends its value, and does not just reply that its
        // copy is the same.
        let is_disk_late = matches!(self.own, Own::Loading { .. }) && env.now() >= self.hedge_at;
        let message = PeerRequest::Read {
            time_left: env.base.time_left(self.checked.deadline),
            place: self.checked.place,
            key: self.key.clone(),
            digest: self.own.digest().filter(|_| !kept && !is_disk_late),
            kept,
            fence: self.fence,
            enforced: self.enforced,
        };
        env.base.send(to, Lane::Foreground, self.id, message);
    }

    fn on_reply(&mut self, from: NodeId, reply: Result<ReadReply, Refusal>, env: &mut Env) {
        if self.fallbacks.iter().any(|fallback| fallback.node == from) {
            return self.on_fallback_reply(from, reply, env);
        }
        if self.is_first_round && reply.is_ok() {
            let took_us = env.now().micros_since(self.started);
            env.peers.hedges.answered(from, took_us);
            env.traffic.statistics.copy_answered(took_us, 1);
        }
        match reply {
            Ok(ReadReply::Same) => self.on_same(from, env),
            Ok(ReadReply::Held(object)) => {
                let copy = self.copies.add(object);
                self.take_as_own(copy, env);
                self.count(from, Some(copy), true, env);
            }
            Ok(ReadReply::Absent { vouched }) => self.count(from, None, vouched, env),
            Err(refusal @ (Refusal::Overloaded | Refusal::Unreadable | Refusal::Full)) => {
                if refusal == Refusal::Unreadable && !self.copies.unreadable.contains(&from) {
                    self.copies.unreadable.push(from);
                }
                self.replies.refuse(from);
                self.ask_one_more(env);
            }
            // The peer has an older table, or a newer reaping fence. Ask it again: this node has just sent its table,
            // or a probe that fetches the fence, on the same link, and the peer handles that first.
            Err(Refusal::Behind(_) | Refusal::Fenced)
                if self.to.is_some()
                    && self.asked.iter().filter(|&&node| node == from).count() < ASKS_MAX =>
            {
                self.is_first_round = false;
                self.ask(from, env);
            }
            // After `Stale` the newer table is fetched, which restarts the read.
            Err(Refusal::Stale(_) | Refusal::Behind(_) | Refusal::Fenced) => {}
        }
    }

    /// Counts an owner that holds this copy, or nothing.
    fn count(&mut self, owner: NodeId, copy: Option<CopyId>, is_witness: bool, env: &Env) {
        self.replies.accept(owner);
        if is_witness {
            self.witnesses.accept(owner);
        }
        self.copies.report(owner, copy);
        let siblings =
            copy.and_then(|copy| self.copies.object(copy)).map(Object::siblings).unwrap_or_default();
        self.trace.answered(env.now(), owner, siblings.iter().map(|sibling| sibling.dot));
    }

    /// Answers once the outcome is certain, repairs, and ends once no reply is awaited.
    fn advance(&mut self, env: &mut Env) -> Step {
        if self.to.is_some() && self.has_quorum() {
            let hides = env.is_planted(Mutant::AbsentBeatsHeld) && self.copies.is_absent_somewhere();
            let result = self.copies.merged().filter(|_| !hides).map(|merged| self.result(&merged, env));
            if hides || matches!(result, Some(DataResult::Found { .. })) || self.may_say_missing(env) {
                self.is_repairing = result.is_some();
                self.answer(
                    result.unwrap_or_else(|| DataResult::Missing { context: Context::default() }),
                    env,
                );
            } else {
                while self.ask_one_more(env) {}
            }
        }
        if self.to.is_some() && !self.awaits_reply() && !self.ask_one_more(env) {
            self.refuse(env);
        }
        if self.is_repairing {
            self.repair(env);
        }
        if self.to.is_some() || self.awaits_reply() { Step::Wait } else { Step::Done }
    }

    /// Charges the values that the read holds while it waits to the memory pool. If other reads have filled the pool,
    /// this read is refused as overload.
    fn hold_copies(&mut self, env: &mut Env) -> Step {
        let bytes = self.copies.bytes();
        if bytes <= self.share.as_ref().map_or(POOL_BYTES_FREE, Share::bytes) {
            return Step::Wait;
        }
        self.share = None;
        if env.base.read_pool.taken() >= env.base.pool_bytes_max {
            self.answer(DataResult::Refused(Rejection::Overloaded.into()), env);
            return Step::Done;
        }
        self.share = Some(env.base.read_pool.take(bytes));
        Step::Wait
    }

    /// Whether "not found" is certain: N - W + 1 owners have confirmed it, or all owners have replied.
    fn may_say_missing(&self, env: &Env) -> bool {
        self.witnesses.accepted() >= self.witnesses.needed()
            || self.replies.by_owners() == self.replies.slots()
            || env.is_planted(Mutant::EagerNotFound)
    }

    /// The live values of the merged object, with their context.
    fn result(&self, merged: &Object, env: &Env) -> DataResult {
        let object = match self.own {
            Own::Held { copy, .. } if env.is_planted(Mutant::IgnoreNewerReplica) => {
                self.copies.object(copy).unwrap_or(merged)
            }
            Own::Held { .. } | Own::Loading { .. } | Own::Nothing => merged,
        };
        let key_mark = env.replica.key_marks(self.checked.place.keyspace).of(&self.key);
        let context = Context { key_mark, ..object.client_context() };
        let shown = match self.checked.settings.conflict {
            Conflict::Lww => object.winner().map(std::slice::from_ref).unwrap_or_default(),
            Conflict::Siblings => object.siblings(),
        };
        let version = |&Sibling { dot, stamp, expiry, ref content }: &Sibling| match content {
            Content::Value(value) => Some(Version { dot, stamp, expiry, value: value.clone() }),
            Content::Tombstone => None,
        };
        let live = shown.iter().filter(|sibling| sibling.is_live(env.base.now.wall));
        let values: Vec<Version> = live.filter_map(version).collect();
        if values.is_empty() {
            DataResult::Missing { context }
        } else {
            DataResult::Found { values, context }
        }
    }

    fn refuse(&mut self, env: &mut Env) {
        let reason = match u8::try_from(self.copies.unreadable.len()).unwrap_or(u8::MAX) {
            0 => Rejection::NoQuorum,
            copies => Rejection::Unreadable { copies },
        };
        self.answer(DataResult::Refused(reason.into()), env);
    }

    /// Sends the answer, unless one was sent before.
    fn answer(&mut self, result: DataResult, env: &mut Env) {
        let Some(to) = self.to.take() else { return };
        env.traffic.quorum_answered(env.base.now, self.started);
        self.linger_until = env.now().after_ms(SETTLE_MS);
        // A refusal reports the count that was too low: that of the replies, or that of the owners which could confirm
        // the key's absence.
        let lacks_witnesses = matches!(result, DataResult::Refused(_)) && self.has_quorum();
        let by = self.trace.provenance(if lacks_witnesses { &self.witnesses } else { &self.replies });
        let reply = DataReply { by, result };
        to.note(env, || About::key("get", self.checked.place.keyspace, &self.key).answered(&reply));
        to.send(reply, env);
    }

    /// Sends the merged object to the owners that hold less. No acknowledgement is awaited: convergence rests on
    /// anti-entropy.
    fn repair(&mut self, env: &mut Env) {
        let Some((merged, owners)) = self.copies.take_repairs() else { return };
        let Checked { place, deadline, settings, .. } = self.checked;
        for owner in owners {
            if owner == env.me() {
                if env.replica.takes_copy((place.shard(), &self.key), &merged, false, settings.durability) {
                    env.replica.engine.merge(place.shard(), &self.key, &merged, settings.durability);
                }
            } else if env.reaches(owner) {
                let (time_left, fence) = (env.base.time_left(deadline), self.fence);
                let records = Records::one(place, None, &self.key, &merged);
                let message = PeerRequest::Store { time_left, fence, owed_to: None, records };
                env.base.send(owner, Lane::Foreground, self.id, message);
            }
        }
    }

    fn on_lost(&mut self, peer: NodeId, env: &mut Env) {
        let mut was_awaited = self.asked.contains(&peer) && !self.copies.has_reported(peer);
        if was_awaited {
            self.replies.refuse(peer);
        }
        for fallback in &mut self.fallbacks {
            if fallback.node == peer && fallback.state == State::Awaited {
                (fallback.state, was_awaited) = (State::Failed, true);
            }
        }
        if was_awaited && self.to.is_some() {
            self.ask_one_more(env);
        }
    }

    /// Handles the timer, which fires at the deadline, at the end of the wait for late replies, or when a hedge is due.
    fn on_due(&mut self, env: &mut Env) -> Step {
        let now = env.now();
        if now >= self.checked.deadline || self.to.is_none() {
            self.refuse(env);
            return Step::Done;
        }
        let awaited = self.asked.iter().filter(|&&owner| !self.copies.has_reported(owner));
        env.peers.pass_over_silent(awaited.copied(), self.started, now);
        if env.peers.hedges.has_one() && self.ask_one_more(env) {
            env.peers.hedges.take();
            self.is_first_round = false;
        }
        self.hedge_delay_us = (self.hedge_delay_us * 2).min(HEDGE_DELAY_US.1);
        self.hedge_at = Instant(now.0 + self.hedge_delay_us);
        Step::Wait
    }

    /// The sector's owners or the fence have changed, so the read starts again in a new row. Earlier replies must not
    /// count: a node that owns its slot alone now may have replied "absent" while it was still being filled.
    fn restart(&mut self, env: &mut Env) {
        self.id = env.base.pending.renew(self.id, Owner::Requests);
        self.checked.follow_table(env);
        (self.fence, self.enforced) = (env.replica.fence(), env.replica.enforced_fence());
        (self.replies, self.witnesses) = (self.checked.tally(env), witnesses(&self.checked, env));
        (self.own, self.copies, self.asked, self.fallbacks) = Default::default();
        self.is_first_round = false;
        self.ask_first(env);
    }

    fn has_quorum(&self) -> bool {
        self.replies.accepted() >= self.replies.needed()
    }

    fn awaits_reply(&self) -> bool {
        self.asked.iter().any(|&owner| self.replies.is_awaited(owner))
            || self.fallbacks.iter().any(|fallback| fallback.state == State::Awaited)
    }
}

fn witnesses(checked: &Checked, env: &Env) -> Tally {
    Tally::new(checked.slots(env), checked.witnesses(env), env.base.options.planted)
}
