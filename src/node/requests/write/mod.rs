//! The coordinator of a write: merges the new [`version`] here, sends it to every other owner at once, and counts.
//!
//! ```text
//! storing --W slots durable--> answered "stored"
//!    |  --an owner is absent or refuses--> a fallback keeps a hint, and counts unless the quorum is strict
//!    |  --W reached, but an owner holds a concurrent higher stamp--> storing again, with a raised stamp
//!    '--deadline, or W out of reach and the local copy durable--> answered "unknown"
//! answered --all owners have replied, or half a second--> row ends; debts are kept for owners that lack it
//! ```
//! From the local merge on, no refusal may say "not applied".

mod fallbacks;
mod version;

pub(super) use version::{held_version, new_version};

use super::check::Checked;
use super::request::{ReplyTo, Request, Step};
use super::trace::Trace;
use crate::engine::{Fetched, Loaded};
use crate::limits::{ASKERS_MAX, OVERTAKEN_LOOK_MS, SETTLE_MS};
use crate::mutant::Mutant;
use crate::node::env::Env;
use crate::node::io::{Lane, Output};
use crate::node::pending::{Event, Owner, RowId, Wait};
use crate::node::replica::WriteName;
use crate::quorum::{Tally, Verdict};
use crate::types::{Fence, Instant, Key, NodeId, Stamp};
use crate::version::Object;
use crate::wire::client::{DataReply, DataResult, Reason, Terms, TraceRole};
use crate::wire::peer::{PeerReply, PeerRequest, Refusal, Standing};
use fallbacks::Fallback;
use smallvec::SmallVec;
use version::Version;

/// How often a write is sent again to peers that refused it for an older table or a newer fence.
const RESENDS_MAX: u8 = 8;

/// A write that this node coordinates.
#[derive(Debug)]
pub(super) struct Write {
    id: RowId,
    /// None once the answer is sent.
    to: Option<ReplyTo>,
    /// Retries of the same write that came meanwhile. They get the same answer.
    also: Vec<ReplyTo>,
    checked: Checked,
    key: Key,
    name: WriteName,
    version: Version,
    /// The fence under which the object was read.
    fence: Fence,
    tally: Tally,
    fallbacks: Vec<Fallback>,
    /// The quorum is out of reach. The answer waits for the local copy, so that it is counted.
    is_hopeless: bool,
    /// The highest concurrent stamp that an owner reported.
    higher: Option<Stamp>,
    resends: u8,
    started: Instant,
    /// The deadline, the next try to raise the stamp, or the end of the wait for late replies.
    wake_at: Instant,
    trace: Trace,
}

impl Request for Write {
    fn start(&mut self, env: &mut Env) -> Step {
        self.store(None, env)
    }

    fn on(&mut self, event: Event, env: &mut Env) -> Step {
        let verdict = match event {
            Event::Durable => self.count_stored(env.me(), env),
            Event::Reply(from, PeerReply::Stored { standing }) => self.on_stored(from, standing, env),
            Event::Reply(from, PeerReply::Refused(refusal)) => self.on_refused(from, refusal, env),
            Event::Lost(peer, Lane::Foreground) => self.on_lost(peer, env),
            Event::TableChanged => return self.follow_table(env),
            // Before the deadline only a postponed raise sets the timer.
            Event::Due if self.to.is_some() && env.now() < self.checked.deadline => Some(Verdict::Reached),
            Event::Due => {
                self.answer_unknown(env);
                return self.end(env);
            }
            Event::Reply(..) | Event::Lost(..) | Event::Loaded(_) => return Step::Wait,
        };
        self.advance(verdict, env)
    }

    fn id(&self) -> RowId {
        self.id
    }

    fn wait(&self) -> Wait {
        let owed_bytes = self.to.is_some().then(|| self.version.object.value_bytes());
        Wait { until: self.wake_at.min(self.checked.deadline), owed_bytes, fence: Some(self.fence) }
    }
}

impl Write {
    pub(super) fn new(
        to: ReplyTo,
        terms: &Terms,
        name: WriteName,
        mut version: Version,
        checked: &Checked,
        env: &Env,
    ) -> Box<Self> {
        version.context.key_mark = env.replica.key_mark(checked.place.keyspace, &terms.key);
        Box::new(Self {
            id: RowId::default(),
            to: Some(to),
            also: Vec::new(),
            checked: *checked,
            key: terms.key.clone(),
            name,
            version,
            fence: env.replica.fence(),
            tally: checked.tally(env),
            fallbacks: Vec::new(),
            is_hopeless: false,
            higher: None,
            resends: 0,
            started: env.now(),
            wake_at: checked.deadline,
            trace: Trace::new(env.me(), env.now(), terms.trace),
        })
    }

    /// Adds a retry to those that await the answer. The earlier ones stay, because a delayed attempt may arrive after
    /// the one that the client waits for.
    pub(super) fn answer_also(&mut self, to: ReplyTo) {
        if self.also.len() >= ASKERS_MAX {
            self.also.remove(0);
        }
        self.also.push(to);
    }

    /// Another attempt at this write ran elsewhere. A higher write may have come between the two, and must stay higher.
    pub(super) fn forbid_raise(&mut self) {
        self.version.may_raise = false;
    }

    /// Whether this is the write of that name, and has not answered yet.
    pub(super) fn is_unanswered(&self, name: WriteName) -> bool {
        self.name == name && self.to.is_some()
    }

    /// Touches the memory that a reply will need. The result means nothing.
    pub(super) fn prefetch(&self) -> u64 {
        let lists = self.tally.slots()
            + self.fallbacks.len()
            + self.also.len()
            + self.version.object.siblings().len();
        lists as u64 ^ self.started.0 ^ self.version.context.stamp.0 ^ self.name.op.seq
    }

    /// Merges the object here, and sends it to the other owners without waiting for the local disk. It takes a new
    /// row, so that replies to an earlier sending do not count.
    fn store(&mut self, decided: Option<Verdict>, env: &mut Env) -> Step {
        let (dot, durability) = (self.version.dot, self.checked.settings.durability);
        let merged =
            env.replica.engine.merge(self.checked.place.shard(), &self.key, &self.version.object, durability);
        self.id = env.base.pending.renew(self.id, Owner::Requests);
        env.replica.recent.note_own(self.name, dot, self.id);
        let mut verdict = decided.or(self.send_to_owners(env));
        // Key and value are kept beyond this turn, and must not pin the receive buffer.
        self.version.object.detach_if(|held| held == dot);
        self.key = Key::copy_from_slice(&self.key);
        if env.replica.await_durable(self.id, merged.ticket, durability, &env.base) {
            verdict = verdict.or(self.count_stored(env.me(), env));
        }
        self.advance(verdict, env)
    }

    /// Sends the object to every owner that lacks it, or to a fallback for one that is absent.
    fn send_to_owners(&mut self, env: &mut Env) -> Option<Verdict> {
        let mut to: SmallVec<[NodeId; 4]> = self.tally.missing().filter(|&node| node != env.me()).collect();
        let mut verdict = None;
        to.retain(|&mut owner| {
            let is_up = env.reaches(owner);
            if is_up {
                self.trace.asked(env.now(), owner, TraceRole::Replica);
            } else {
                verdict = verdict.or(self.ask_fallback(owner, env));
            }
            is_up
        });
        if !to.is_empty() {
            let message = self.message(None, env);
            env.base.out.push(Output::Peers { to, request: self.id.into(), message });
        }
        verdict
    }

    fn message(&self, owed_to: Option<NodeId>, env: &Env) -> PeerRequest {
        PeerRequest::Store {
            time_left: env.base.time_left(self.checked.deadline),
            place: self.checked.place,
            fence: self.fence,
            key: self.key.clone(),
            object: self.version.object.clone(),
            write: Some((self.name.op, self.version.dot)),
            owed_to,
        }
    }

    fn on_stored(&mut self, from: NodeId, standing: Standing, env: &mut Env) -> Option<Verdict> {
        if self.stands_in_for(from).is_some() {
            return self.fallback_stored(from, env);
        }
        env.traffic.statistics.copy_answered(env.now().micros_since(self.started));
        match standing {
            Standing::Highest => {}
            Standing::Below(stamp) => self.higher = self.higher.max(Some(stamp)),
            Standing::Repeated => self.forbid_raise(),
        }
        self.count_stored(from, env)
    }

    fn count_stored(&mut self, owner: NodeId, env: &Env) -> Option<Verdict> {
        self.trace.answered(env.now(), owner, std::iter::once(self.version.dot));
        self.tally.accept(owner)
    }

    /// Answers once the quorum is decided, and ends once no reply is awaited.
    fn advance(&mut self, verdict: Option<Verdict>, env: &mut Env) -> Step {
        let raise_above =
            self.higher.filter(|_| self.version.may_raise && !env.is_planted(Mutant::SkipRaise));
        match (verdict, raise_above) {
            (Some(Verdict::Reached), Some(higher)) => return self.raise(higher, env),
            (Some(Verdict::Reached), None) => self.answer_stored(env),
            (Some(Verdict::Unreachable), _) => self.is_hopeless = true,
            (None, _) => {}
        }
        if self.is_hopeless && !self.tally.is_missing(env.me()) {
            self.answer_unknown(env);
        }
        let is_over = self.to.is_none() && self.tally.is_complete() && !self.awaits_fallback();
        if is_over { self.end(env) } else { Step::Wait }
    }

    fn answer_stored(&mut self, env: &mut Env) {
        self.answer(DataResult::Stored { context: self.version.context.clone() }, env);
    }

    fn answer_unknown(&mut self, env: &mut Env) {
        self.answer(DataResult::Refused(Reason::Unconfirmed), env);
    }

    /// Sends the answer, unless one was sent before.
    fn answer(&mut self, result: DataResult, env: &mut Env) {
        let Some(to) = self.to.take() else { return };
        env.traffic.quorum_answered(env.base.now, self.started);
        self.wake_at = env.now().after_ms(SETTLE_MS);
        let reply = DataReply { by: self.trace.provenance(&self.tally), result };
        for also in std::mem::take(&mut self.also) {
            also.send(reply.clone(), env);
        }
        to.send(reply, env);
    }

    /// Keeps a debt for each owner that is absent or refused the write, unless a fallback keeps a copy for it. An owner
    /// that is merely slow has been sent the write.
    fn end(&self, env: &mut Env) -> Step {
        for owner in self.tally.missing() {
            let lacks_it = self.tally.is_refused(owner) || !env.peers.is_well(owner, Lane::Foreground);
            if owner != env.me() && lacks_it && !self.is_hinted_for(owner) {
                let seen = self.version.object.context();
                env.replica.keep_debt(self.checked.place.shard(), &self.key, seen, owner, &env.base);
            }
        }
        Step::Done
    }

    fn on_refused(&mut self, from: NodeId, refusal: Refusal, env: &mut Env) -> Option<Verdict> {
        let is_fallback = self.stands_in_for(from).is_some();
        let may_resend = self.resends < RESENDS_MAX && env.reaches(from);
        let resends = match refusal {
            Refusal::Full if is_fallback => return self.fallback_is_full(from, env),
            Refusal::Overloaded | Refusal::Unreadable if is_fallback => {
                return self.fallback_failed(from, env);
            }
            Refusal::Overloaded | Refusal::Unreadable | Refusal::Full => return self.ask_fallback(from, env),
            // Our table has just been pushed on the same link, so it arrives first.
            Refusal::Behind(epoch) => may_resend && epoch < env.base.view.epoch(),
            Refusal::Fenced { .. } => may_resend && self.read_under_new_fence(env),
            // The newer table is being fetched. Adopting it sends the write to the owners that it names.
            Refusal::Stale(_) => false,
        };
        if resends {
            self.resends += 1;
            self.send(from, env);
        }
        None
    }

    /// Sends the object to one owner or fallback.
    fn send(&self, to: NodeId, env: &mut Env) {
        let message = self.message(self.stands_in_for(to), env);
        env.base.send(to, Lane::Foreground, self.id, message);
    }

    /// Reads the object again, because a fence was raised since. Returns false if its values are not in memory, or
    /// it no longer accounts for the write. Anti-entropy covers such rare cases.
    fn read_under_new_fence(&mut self, env: &mut Env) -> bool {
        let held = self.read_held(env).filter(|held| held.context().covers(self.version.dot));
        let Some(object) = held else { return false };
        if !object.has(self.version.dot) {
            // It was replaced meanwhile, and must not be raised above its replacement.
            self.forbid_raise();
        }
        (self.version.object, self.fence) = (object, env.replica.fence());
        true
    }

    /// An owner holds a concurrent write that would win although this one came later. This one is stored again with a
    /// stamp above it.
    ///
    /// It keeps its dot. Under a new one it would come back where a client has read and replaced it meanwhile.
    ///
    /// If it was replaced here, its replacement is not raised: that may have been acknowledged before the higher write
    /// began, which would then lose to an older one. Nor may the answer be "stored" yet, for a reader could still get
    /// the higher write. So it waits until the replacement's own coordinator, or the next write, has outranked that.
    /// If the deadline comes first the outcome is unknown.
    fn raise(&mut self, higher: Stamp, env: &mut Env) -> Step {
        let dot = self.version.dot;
        let held = env.replica.engine.outline(self.checked.place.shard(), &self.key).unwrap_or_default();
        if held.siblings().is_empty() {
            // It was deleted and reaped.
            self.answer_stored(env);
            return Step::Wait;
        }
        if !held.has(dot) && held.highest_stamp() <= higher {
            if self.to.is_some() {
                self.wake_at = env.now().after_ms(OVERTAKEN_LOOK_MS);
            }
            return Step::Wait;
        }
        let Some(mut object) = self.read_held(env) else {
            self.answer_unknown(env);
            return Step::Wait;
        };
        if held.has(dot) {
            object.raise(dot, env.replica.clock.stamp(env.base.now.wall, higher));
        }
        self.version.context.stamp = self.version.context.stamp.max(object.highest_stamp());
        (self.version.object, self.fence) = (object, env.replica.fence());
        (self.version.may_raise, self.tally) = (false, self.checked.tally(env));
        self.fallbacks.clear();
        if self.to.is_some() {
            self.wake_at = self.checked.deadline;
        }
        self.store(None, env)
    }

    /// If the sector's owners have changed, sends the same object to the new ones.
    fn follow_table(&mut self, env: &mut Env) -> Step {
        if env.base.view.is_current(self.checked.place) {
            return Step::Wait;
        }
        self.checked.place = env.base.view.place(self.checked.place.shard());
        let verdict = self.tally.retarget(self.checked.slots(env));
        if !std::mem::take(&mut self.fallbacks).is_empty() {
            // A fallback may be an owner now. Its late acknowledgement of a hint must not count as its own copy.
            return self.store(verdict, env);
        }
        let verdict = verdict.or(self.send_to_owners(env));
        self.advance(verdict, env)
    }

    /// The key's present object, if all its values are in memory.
    fn read_held(&self, env: &mut Env) -> Option<Object> {
        match env.replica.engine.read(self.checked.place.shard(), &self.key, |_| true, &Loaded::new()) {
            Fetched::Whole(object) => Some(object),
            Fetched::Absent | Fetched::OnDisk(_) | Fetched::Unreadable => None,
        }
    }
}
