//! What a write can only do alone: raise its stamp, follow its sector to new owners, or be read under a new fence.
//!
//! Each of these replaces the write's record. So the write first leaves its batch, for a batch of its own with a new
//! row and a copy of the tally. A write also leaves if an owner refuses only some of a batch, or if the members need
//! different fallbacks. All of this is rare, so objects are decoded and copied freely here.

use super::{Member, Phase, Write};
use crate::env::Env;
use crate::io::Lane;
use crate::limits::OVERTAKEN_LOOK_MS;
use crate::pending::{Event, Owner};
use crate::requests::check::Checked;
use crate::requests::request::{Request, Step};
use crate::requests::trace::Trace;
use gtstore_engine::{Fetched, Loaded};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::quorum::Verdict;
use gtstore_protocol::types::{NodeId, Stamp};
use gtstore_protocol::version::Object;
use gtstore_protocol::wire::peer::{Exception, PeerReply, Records, Refusal};

impl Write {
    /// Takes the writes out of the batch that must handle an event alone, and passes the event to each of them.
    pub(super) fn split_for(&mut self, event: &Event, env: &mut Env) {
        let refused = |from, refusal| Event::Reply(from, PeerReply::Refused(refusal));
        match *event {
            Event::Reply(from, ref reply @ PeerReply::Stored { ref exceptions })
                if !env.is_planted(Mutant::CoverRefusal) =>
            {
                for refusal in reply.refusals() {
                    let is_refused = |member: &Member| {
                        let found = exceptions.binary_search_by_key(&member.index, |entry| entry.0.into());
                        found.is_ok_and(|at| exceptions[at].1 == Exception::Refused(refusal))
                    };
                    let members = self.take(is_refused);
                    self.split(members, env, |write, env| write.resume(from, refused(from, refusal), env));
                }
            }
            _ if self.is_alone => {}
            Event::Reply(from, PeerReply::Refused(refusal))
                if matches!(refusal, Refusal::Fenced) || !self.has_same_fallbacks(env) =>
            {
                let members = self.take(|_| true);
                self.split(members, env, |write, env| write.resume(from, refused(from, refusal), env));
            }
            Event::Lost(peer, lane @ Lane::Foreground)
                if self.involves(peer) && !self.has_same_fallbacks(env) =>
            {
                let members = self.take(|_| true);
                self.split(members, env, |write, env| write.resume(peer, Event::Lost(peer, lane), env));
            }
            Event::TableChanged => {
                let members = self.take(|member| !env.base.view.is_current(member.place));
                self.split(members, env, Write::follow_table);
            }
            Event::Reply(..) | Event::Lost(..) | Event::Durable | Event::Loaded(_) | Event::Due => {}
        }
    }

    /// Called when the quorum is reached: raises the stamps of the writes that an owner has outranked. Returns the
    /// batch's next step if no other write is left to be answered.
    pub(super) fn raise_outranked(&mut self, env: &mut Env) -> Option<Step> {
        let above = |member: &Member| member.higher.filter(|_| member.may_raise && member.to.is_some());
        let higher = self.members.iter().find_map(above).filter(|_| !env.is_planted(Mutant::SkipRaise))?;
        if self.is_alone {
            return Some(self.raise(higher, env));
        }
        let mut members = self.take(|member| above(member).is_some());
        // Go from last to first. Of several writes to one key, only the last has its stamp raised, and the earlier ones
        // wait for that.
        members.reverse();
        self.split(members, env, |write, env| write.advance(Some(Verdict::Reached), env));
        self.members.is_empty().then_some(Step::Done)
    }

    /// If the sector's owners have changed, sends the same object to the new ones.
    pub(super) fn follow_table(&mut self, env: &mut Env) -> Step {
        if env.base.view.is_current(self.checked.place) {
            return Step::Wait;
        }
        self.checked.follow_table(env);
        let object =
            self.records.at(0).and_then(|record| record.body.object().ok()).unwrap_or_default().owned();
        self.encode(&object);
        let verdict = self.tally.retarget(self.checked.slots(env), self.checked.quorum);
        if !std::mem::take(&mut self.fallbacks).is_empty() {
            // A fallback may be an owner now. Its late acknowledgement of a hint must not count as its own copy.
            return self.store_again(&object, verdict, env);
        }
        let verdict = verdict.or(self.send_to_owners(env));
        self.advance(verdict, env)
    }

    /// Reads the key's object again, because the reaping fence has been raised and peers refuse objects that were read
    /// before that. Returns false if the object's values are not in memory, or if its causal context no longer covers
    /// this write. Such cases are rare, and are left to anti-entropy.
    pub(super) fn read_under_new_fence(&mut self, env: &mut Env) -> bool {
        let dot = self.only().dot;
        let Some(object) = self.read_held(env).filter(|held| held.context().covers(dot)) else {
            return false;
        };
        if !object.has(dot) {
            // The write was replaced meanwhile, and must not be raised above its replacement.
            self.only().forbid_raise();
        }
        self.encode(&object);
        self.fence = env.replica.fence();
        true
    }

    /// Stores this write again with a stamp above `higher`. An owner holds a concurrent write with that stamp, which
    /// would win although this write came later.
    ///
    /// The write keeps its dot. Under a new dot it would come back where a client has read and replaced it meanwhile.
    ///
    /// If the write was replaced here, its replacement is not raised: that may have been acknowledged before the higher
    /// write began, which would then lose to an older one. Nor may the answer be "stored" yet, for a reader could still
    /// get the higher write. So the answer waits until the replacement's own coordinator, or the next write, has
    /// outranked the higher write. If the deadline comes first the outcome is unknown.
    fn raise(&mut self, higher: Stamp, env: &mut Env) -> Step {
        let dot = self.only().dot;
        let held = env.replica.engine.outline(self.checked.place.shard(), self.key()).unwrap_or_default();
        if held.siblings().is_empty() {
            // The key was deleted and reaped.
            self.answer_stored(env);
            return Step::Wait;
        }
        if !held.has(dot) && held.highest_stamp() <= higher {
            self.phase = Phase::Overtaken { until: env.now().after_ms(OVERTAKEN_LOOK_MS) };
            return Step::Wait;
        }
        let Some(mut object) = self.read_held(env) else {
            self.answer_unknown(self.checked.deadline, env);
            return Step::Wait;
        };
        if held.has(dot) {
            object.raise(dot, higher.next());
        }
        let member = self.only();
        (member.may_raise, member.context.stamp) = (false, member.context.stamp.max(object.highest_stamp()));
        self.encode(&object);
        (self.phase, self.fence, self.tally) = (Phase::Storing, env.replica.fence(), self.checked.tally(env));
        self.fallbacks.clear();
        self.store_again(&object, None, env)
    }

    /// Merges and sends the object under a new request id, so that replies to an earlier sending do not count.
    fn store_again(&mut self, object: &Object, decided: Option<Verdict>, env: &mut Env) -> Step {
        let Checked { place, settings, .. } = self.checked;
        // If this node has missed a round since it read the object, other siblings in it may have been reaped.
        if env.replica.check_fence(self.fence).is_ok() {
            self.ticket =
                env.replica.engine.merge(place.shard(), self.key(), object, settings.durability).ticket;
        }
        self.id = env.base.pending.renew(self.id, Owner::Requests);
        env.replica.recent.note_own(self.only().name, self.only().dot, self.id);
        self.store(decided, env)
    }

    /// Removes the writes that `leaves` picks from the batch. Their records stay, because replies name records by
    /// number.
    fn take(&mut self, leaves: impl Fn(&Member) -> bool) -> Vec<Member> {
        let taken = self.members.extract_if(.., |member| leaves(member)).collect();
        self.checked.place = self.members.first().map_or(self.checked.place, |first| first.place);
        taken
    }

    /// Gives each of these writes, which have left the batch, a batch of its own, and calls `first` on that.
    fn split(&mut self, members: Vec<Member>, env: &mut Env, first: impl Fn(&mut Write, &mut Env) -> Step) {
        for member in members {
            let mut write = self.batch_of(member, env);
            let mut step = first(&mut write, env);
            if step == Step::Wait
                && write.tally.is_missing(env.me())
                && env.replica.await_durable(
                    write.id,
                    write.ticket,
                    self.checked.settings.durability,
                    &env.base,
                )
            {
                step = write.on(Event::Durable, env);
            }
            self.split.push((write, step));
        }
    }

    fn batch_of(&self, member: Member, env: &mut Env) -> Box<Self> {
        let id = env.base.pending.begin(Owner::Requests);
        env.replica.recent.note_own(member.name, member.dot, id);
        Box::new(Self {
            id,
            checked: Checked { place: member.place, deadline: member.deadline, ..self.checked },
            records: Records { bytes: self.records.bytes.slice(member.record.clone()), ..self.records },
            members: vec![Member { index: 0, record: 0..member.record.len(), ..member }],
            is_alone: true,
            tally: self.tally.clone(),
            fallbacks: self.fallbacks.clone(),
            trace: Trace::new(env.me(), self.started, false),
            split: Vec::new(),
            ..*self
        })
    }

    /// Handles a peer's refusal or loss in a write that has just left its batch. The other peers will reply to the
    /// former batch, so they are asked again.
    fn resume(&mut self, peer: NodeId, event: Event, env: &mut Env) -> Step {
        let me = env.me();
        self.awaited().filter(|&node| node != peer && node != me).for_each(|node| self.send(node, env));
        self.on(event, env)
    }

    /// Replaces the record by one of this object, under the present configuration.
    fn encode(&mut self, object: &Object) {
        let (place, write) = (self.checked.place, self.records.at(0).and_then(|record| record.write));
        self.records = Records::one(place, write, self.key(), object);
        (self.only().place, self.only().record) = (place, 0..self.records.bytes.len());
    }

    /// The key's present object, if all its values are in memory.
    fn read_held(&self, env: &mut Env) -> Option<Object> {
        match env.replica.engine.read(self.checked.place.shard(), self.key(), |_| true, &Loaded::new()) {
            Fetched::Whole(object) => (!env.replica.withholds(self.checked.place.shard())).then_some(object),
            Fetched::Absent | Fetched::OnDisk(_) | Fetched::Unreadable => None,
        }
    }

    fn only(&mut self) -> &mut Member {
        debug_assert!(self.is_alone, "a write must leave its batch first");
        &mut self.members[0]
    }

    fn key(&self) -> &[u8] {
        self.records.at(0).map_or(&[], |record| record.key)
    }
}
