//! The coordinator of a write: makes the dot, merges here, sends to every owner at once.
//!
//! ```text
//! begin_put --dot made, merged here, sent--> Storing --W slots durable--> answered, settling
//!                                              |  W reached, but an owner holds a concurrent
//!                                              |  higher stamp (lww, first attempt): once more
//!                                              |--> Storing, with a stamp above it
//!                                              '--> replaced here meanwhile: what has replaced it
//!                                                   is waited for to be above it, then Storing
//! Storing --an owner is away--> a fallback keeps it, and counts unless the quorum is strict
//! Storing --deadline, or W out of reach, and our own copy durable--> answered "unknown", settling
//! settling --every owner has answered, or deadline--> row ends; owners that are away or refused it,
//!                                                     and for whom nobody keeps it, are owed it
//! ```
//! Before the dot is made a refusal is `Failed`: provably not applied. After it nothing is.

use super::io::{Lane, Output};
use super::keepers::Need;
use super::pending::RowId;
use super::request::{Begun, Checked};
use super::trace::Trace;
use super::{Ack, Node, ReplyTo, Row, Taken, WriteName};
use crate::engine::{Fetched, Loaded, Outline, Ticket};
use crate::limits::{
    ASKERS_MAX, FALLBACKS_MAX, HISTORY_ACTORS_DELETED_MAX, HISTORY_ACTORS_MAX, OVERTAKEN_LOOK_MS, SETTLE_MS,
    SIBLING_BYTES_MAX, SIBLINGS_MAX, STAMP_AHEAD_MS_MAX,
};
use crate::mutant::Mutant;
use crate::quorum::{Tally, Verdict};
use crate::ring::{Conflict, Durability, Table};
use crate::types::{Dot, Epoch, Fence, Instant, Key, NodeId, Now, Shard, Stamp, WallMs};
use crate::version::{Content, Context, Object, Replaces, Sibling};
use crate::wire::client::{DataReply, DataResult, Reason, Terms, TraceRole, Write};
use crate::wire::peer::{PeerReply, PeerRequest, Place, Standing, TimeLeft};
use smallvec::SmallVec;

/// How often one row pushes its table to peers that are behind.
const PUSHES_MAX: u8 = 8;

/// A write that this node coordinates.
#[derive(Debug)]
pub(super) struct Put {
    /// Who is owed the answer; none once it is given.
    to: Option<ReplyTo>,
    /// Who has asked for the same write meanwhile, and is given the same answer.
    also: Vec<ReplyTo>,
    started: Instant,
    deadline: Instant,
    /// After the answer: until when stragglers are waited for.
    settle_until: Instant,
    place: Place,
    /// Our fence when the object was read.
    fence: Fence,
    n: u8,
    durability: Durability,
    key: Key,
    /// The merged object, as every owner is to have it.
    object: Object,
    name: WriteName,
    dot: Dot,
    tally: Tally,
    strict: bool,
    /// The quorum is out of reach. That is said once our own copy is durable, so that it counts.
    is_hopeless: bool,
    stand_ins: Vec<StandIn>,
    /// The answer's context: the client's own and the new write, nothing it has not seen.
    context: Context,
    /// Whether an owner's concurrent higher stamp is to be written over, once.
    may_raise: bool,
    /// The highest such stamp reported.
    higher: Option<Stamp>,
    /// When it is to be seen whether what has replaced the write is above that by now.
    look_at: Option<Instant>,
    pushes: u8,
    trace: Trace,
}

/// A fallback that was asked to keep the write for an owner.
#[derive(Debug)]
struct StandIn {
    node: NodeId,
    absent: NodeId,
    word: Word,
}

/// What a fallback said.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Word {
    Awaited,
    /// It keeps the write, durably.
    Keeps,
    /// It will not, or is lost.
    Refuses,
}

impl Put {
    pub(super) fn wake(&self) -> Instant {
        let sooner = if self.to.is_some() { self.look_at } else { Some(self.settle_until) };
        sooner.map_or(self.deadline, |at| at.min(self.deadline))
    }

    /// Reads some of what an answer to it will need: see [`ahead`](super::ahead).
    pub(super) fn prefetch(&self) -> u64 {
        let lists =
            self.tally.slots() + self.stand_ins.len() + self.also.len() + self.object.siblings().len();
        lists as u64 ^ self.started.0 ^ self.context.stamp.0 ^ self.name.op.seq
    }

    pub(super) fn owes_answer(&self) -> bool {
        self.to.is_some()
    }

    pub(super) fn value_bytes(&self) -> usize {
        self.object.value_bytes()
    }

    /// Another attempt at this write ran elsewhere: what is above it may have come between the
    /// two, and must not be written over.
    pub(super) fn forbid_raise(&mut self) {
        self.may_raise = false;
    }

    /// Under which fence the object in hand was read.
    pub(super) fn fence(&self) -> Fence {
        self.fence
    }

    fn time_left(&self, now: Now) -> TimeLeft {
        TimeLeft { ttl_ms: self.deadline.ms_left(now.mono).max(1), sent_us: now.mono.0 }
    }

    fn message(&self, now: Now, owed_to: Option<NodeId>) -> PeerRequest {
        PeerRequest::Store {
            time_left: self.time_left(now),
            place: self.place,
            fence: self.fence,
            key: self.key.clone(),
            object: self.object.clone(),
            write: Some((self.name.op, self.dot)),
            owed_to,
        }
    }

    fn is_delete(&self) -> bool {
        let sibling = self.object.siblings().iter().find(|sibling| sibling.dot == self.dot);
        sibling.is_some_and(|sibling| sibling.content == Content::Tombstone)
    }

    /// Whether a fallback keeps it for this owner.
    fn is_kept_for(&self, owner: NodeId) -> bool {
        self.stand_ins.iter().any(|entry| entry.absent == owner && entry.word == Word::Keeps)
    }

    /// Whether a fallback was asked to keep it for this owner, and has not refused.
    fn is_stood_for(&self, owner: NodeId) -> bool {
        self.stand_ins.iter().any(|entry| entry.absent == owner && entry.word != Word::Refuses)
    }
}

impl Node {
    #[expect(
        clippy::too_many_arguments,
        reason = "a request, what was found out about it, and where to put outputs"
    )]
    pub(super) fn begin_put(
        &mut self,
        now: Now,
        to: ReplyTo,
        terms: &Terms,
        write: &Write,
        checked: &Checked,
        loaded: &Loaded,
        out: &mut Vec<Output>,
    ) -> Result<Begun, Reason> {
        let name = WriteName::new(write.op, checked.keyspace, &terms.key);
        if let Some(taken) = self.taken_before(name) {
            return self.put_again(now, to, terms, (write, name), checked, taken, loaded, out);
        }
        let need = Need::new(checked.settings.durability, write.content == Content::Tombstone);
        let may_keep = |fallback, away: &[NodeId]| self.full_keepers.may_keep(now.mono, fallback, away, need);
        if !self.can_reach_quorum_with(checked, may_keep) {
            let is_short = !self.can_reach_quorum(checked);
            return Err(if is_short { Reason::NoQuorum } else { Reason::HintsFull });
        }
        self.check_space(&write.content, checked.settings.durability)?;
        let place = (checked.keyspace, checked.sector);
        let lww = checked.settings.conflict == Conflict::Lww;
        let first = write.attempt == 0 || self.options.planted.is(Mutant::BlindRetry);
        let nothing = Context::default();
        let seen = write.context.as_ref().unwrap_or(&nothing);
        let replaces = if lww && first { Replaces::All } else { Replaces::Seen(seen) };
        let held = self.engine.outline(place, &terms.key).unwrap_or_default();
        let highest = match held.highest_stamp() {
            none if none == Stamp::default() => self.fences.reaped_stamp(),
            highest => highest,
        };
        let dead = if lww || !first {
            Vec::new()
        } else {
            self.dead_siblings((checked.keyspace, checked.sector), &held)
        };
        // Only what stays is sent on, and so must be had whole.
        let stays = |dot: Dot| match replaces {
            Replaces::All => false,
            Replaces::Seen(seen) => !seen.covers(dot) && !dead.contains(&dot),
        };
        let mut object = if held.siblings().iter().any(|sibling| stays(sibling.dot)) {
            match self.engine.read(place, &terms.key, stays, loaded) {
                Fetched::Absent => Object::default(),
                Fetched::Whole(object) => object,
                Fetched::OnDisk(wanted) => return Ok(Begun::Waits(wanted)),
                Fetched::Unreadable => return Err(Reason::Unreadable { copies: 1 }),
            }
        } else {
            Object::from_parts(held.context().clone(), Vec::new())
        };
        let dot = self.next_dot(object.context(), &seen.vector);
        let sibling = self.new_sibling(now, write, first, highest, dot);
        let (stamp, new_bytes) = (sibling.stamp, sibling.value_bytes());
        object.put(replaces, &seen.vector, sibling);
        // The new one does not count: a large value that is written a second time, because of a node that has
        // died, stands beside the one that it is to replace.
        if object.siblings().len() > SIBLINGS_MAX || object.value_bytes() - new_bytes > SIBLING_BYTES_MAX {
            return Err(Reason::TooManySiblings { max: SIBLINGS_MAX as u16 });
        }
        let max = if need.is_delete { HISTORY_ACTORS_DELETED_MAX } else { HISTORY_ACTORS_MAX };
        if object.context().entries().len() > max {
            return Err(Reason::HistoryFull { max: max as u16 });
        }
        let context = object.context_after_put(write.context.as_ref(), dot, stamp);
        let mut row = self.put_row(now, to, terms, checked, name, dot, context);
        (row.object, row.may_raise) = (object, lww && first);
        self.store(now, row, out);
        Ok(Begun::Done)
    }

    /// Siblings that say no more than that there is nothing. A new write takes their place although
    /// nobody has seen them: they would count as concurrent values for ever.
    fn dead_siblings(&self, at: Shard, held: &Outline) -> Vec<Dot> {
        // By other clocks an expired value may be there still. Where nothing has been heard of those, and
        // the key has room for half as many siblings at most, this node's own has to do.
        let values: usize = held.siblings().iter().map(|sibling| sibling.content.kind.value_bytes()).sum();
        let is_crowded = held.siblings().len() > SIBLINGS_MAX / 2 || values > SIBLING_BYTES_MAX / 2;
        let past = if is_crowded { self.engine.long_past() } else { self.reaping.agreed_past(at) };
        let dead = held.siblings().iter().filter(|sibling| sibling.is_over(past));
        dead.map(|sibling| sibling.dot).collect()
    }

    /// The dot this very write was given before, unless it is a request never seen.
    fn taken_before(&self, name: WriteName) -> Option<Taken> {
        if self.options.planted.is(Mutant::BlindRetry) {
            return None;
        }
        self.ops.get(&name).copied()
    }

    /// A repeated request: its first dot stands. If it is still being stored the answer goes to
    /// both askers, for an attempt that was held up on its way may come after the one that the
    /// client waits for; else what is held now is stored again, which confirms the first write or
    /// whatever has replaced it since.
    #[expect(
        clippy::too_many_arguments,
        reason = "a request, what was found out about it, and where to put outputs"
    )]
    fn put_again(
        &mut self,
        now: Now,
        to: ReplyTo,
        terms: &Terms,
        (write, name): (&Write, WriteName),
        checked: &Checked,
        taken: Taken,
        loaded: &Loaded,
        out: &mut Vec<Output>,
    ) -> Result<Begun, Reason> {
        if let Some(Row::Put(row)) = taken.row.and_then(|id| self.pending.get_mut(id))
            && row.name == name
            && row.owes_answer()
        {
            if row.also.len() >= ASKERS_MAX {
                row.also.remove(0);
            }
            row.also.push(to);
            return Ok(Begun::Done);
        }
        let place = (checked.keyspace, checked.sector);
        let object = match self.engine.read(place, &terms.key, |_| true, loaded) {
            Fetched::Absent => Object::default(),
            Fetched::Whole(object) => object,
            Fetched::OnDisk(wanted) => return Ok(Begun::Waits(wanted)),
            // It may have been applied, and cannot be confirmed from here.
            Fetched::Unreadable => return Err(Reason::Unconfirmed),
        };
        let sibling = object.siblings().iter().find(|sibling| sibling.dot == taken.dot);
        let stamp = sibling.map_or(write.stamp, |sibling| sibling.stamp);
        let context = object.context_after_put(write.context.as_ref(), taken.dot, stamp);
        let mut row = self.put_row(now, to, terms, checked, name, taken.dot, context);
        row.object = object;
        self.store(now, row, out);
        Ok(Begun::Done)
    }

    #[expect(clippy::too_many_arguments, reason = "the parts of a row that are known before its object is")]
    fn put_row(
        &self,
        now: Now,
        to: ReplyTo,
        terms: &Terms,
        checked: &Checked,
        name: WriteName,
        dot: Dot,
        context: Context,
    ) -> Box<Put> {
        let slots = checked.table.slots(checked.sector, checked.settings.n);
        let conf_epoch = checked.owners().conf_epoch;
        Box::new(Put {
            to: Some(to),
            also: Vec::new(),
            started: now.mono,
            deadline: checked.deadline,
            settle_until: checked.deadline,
            place: Place { keyspace: checked.keyspace, sector: checked.sector, conf_epoch },
            fence: self.fences.adopted(),
            n: checked.settings.n,
            durability: checked.settings.durability,
            key: terms.key.clone(),
            object: Object::default(),
            name,
            dot,
            tally: Tally::sloppy(slots, usize::from(checked.quorum), checked.strict, self.options.planted),
            strict: checked.strict,
            is_hopeless: false,
            stand_ins: Vec::new(),
            context: Context { key_mark: self.key_mark(checked.keyspace, &terms.key), ..context },
            may_raise: false,
            higher: None,
            look_at: None,
            pushes: 0,
            trace: Trace::new(self.me(), now.mono, terms.trace),
        })
    }

    /// The new write. Its stamp is the client's, the same in every attempt, but never below what
    /// it replaces. (A ceiling that coordinators' clocks could disagree on would give attempts at
    /// one write different stamps, and a later one could beat what replaced the first.)
    fn new_sibling(&mut self, now: Now, write: &Write, first: bool, local: Stamp, dot: Dot) -> Sibling {
        let ceiling = Stamp::at(WallMs(now.wall.0.saturating_add(STAMP_AHEAD_MS_MAX)));
        let seen = write.context.as_ref().map_or(Stamp::default(), |context| context.stamp);
        let floor = if first { seen.max(local) } else { seen };
        let stamp = write.stamp.min(ceiling).max(floor.next());
        self.clock.observe(stamp, now.wall);
        let expiry = match write.content {
            Content::Value(_) => write.ttl_ms.map(|ttl_ms| WallMs(now.wall.0.saturating_add(ttl_ms))),
            Content::Tombstone => None,
        };
        Sibling { dot, stamp, expiry, content: write.content.clone() }
    }

    /// Merges the row's object here and sends it to the other owners at once, before our own sync.
    fn store(&mut self, now: Now, row: Box<Put>, out: &mut Vec<Output>) {
        self.store_on(now, row, None, out);
    }

    /// The same, of a row whose quorum may have been decided already.
    fn store_on(&mut self, now: Now, mut row: Box<Put>, decided: Option<Verdict>, out: &mut Vec<Output>) {
        let place = row.place.shard();
        let merged = self.engine.merge(place, &row.key, &row.object, row.durability);
        let id = self.pending.reserve();
        self.ops.insert(row.name, Taken { dot: row.dot, row: Some(id) });
        let mut verdict = decided.or(self.send_stores(now, id, &mut row, out));
        // Kept past this turn: what came with the request must not pin the receive buffer.
        let dot = row.dot;
        row.object.detach_if(|held| held == dot);
        row.key = Key::copy_from_slice(&row.key);
        if self.own_is_durable(id, merged.ticket, row.durability) {
            verdict = verdict.or(self.accept_own(now, &mut row));
        }
        self.put_progress(now, id, row, verdict, out);
    }

    fn own_is_durable(&mut self, id: RowId, ticket: Ticket, durability: Durability) -> bool {
        let durability =
            if self.options.planted.is(Mutant::AckBeforeDurable) { Durability::Memory } else { durability };
        self.hold(ticket, durability, Ack::Own(id)).is_some()
    }

    fn accept_own(&self, now: Now, row: &mut Put) -> Option<Verdict> {
        row.trace.answered(now, self.me(), std::iter::once(row.dot));
        row.tally.accept(self.me())
    }

    /// Sends to every owner that has not stored it; for one that is away somebody stands in.
    fn send_stores(&mut self, now: Now, id: RowId, row: &mut Put, out: &mut Vec<Output>) -> Option<Verdict> {
        let me = self.me();
        let others: SmallVec<[NodeId; 4]> = row.tally.missing().filter(|&node| node != me).collect();
        let (mut to, mut verdict) = (SmallVec::new(), None);
        for &other in others.iter() {
            if self.peers.is_up(other, Lane::Foreground) {
                row.trace.asked(now, other, TraceRole::Replica);
                to.push(other);
            } else {
                verdict = verdict.or(self.stand_in(now, id, row, other, out));
            }
        }
        if !to.is_empty() {
            out.push(Output::Peers { to, request: id.into(), message: row.message(now, None) });
        }
        verdict
    }

    /// Has the next fallback keep the write for an owner that will not store it now. Where there is
    /// none, the owner is owed it when the row ends.
    fn stand_in(
        &self,
        now: Now,
        id: RowId,
        row: &mut Put,
        absent: NodeId,
        out: &mut Vec<Output>,
    ) -> Option<Verdict> {
        let is_asked = |node: NodeId| row.stand_ins.iter().any(|entry| entry.node == node);
        let need = Need::new(row.durability, row.is_delete());
        let may_keep = |node: NodeId| self.full_keepers.may_keep(now.mono, node, &[absent], need);
        let fallback = self
            .table()
            .filter(|table| table.sector(row.place.sector).conf_epoch == row.place.conf_epoch)
            .filter(|_| row.stand_ins.len() < FALLBACKS_MAX)
            .and_then(|table| {
                self.fallbacks(table, row.place.sector).find(|&node| !is_asked(node) && may_keep(node))
            });
        let Some(to) = fallback else { return row.tally.refuse(absent) };
        row.stand_ins.push(StandIn { node: to, absent, word: Word::Awaited });
        row.trace.asked(now, to, TraceRole::Fallback);
        let message = row.message(now, Some(absent));
        out.push(Output::Peer { to, lane: Lane::Foreground, request: id.into(), message });
        if row.strict {
            row.tally.refuse(absent)
        } else {
            row.tally.expect_stand_in(absent);
            None
        }
    }

    /// A fallback has answered, or will not.
    fn stand_in_replied(
        &self,
        now: Now,
        id: RowId,
        row: &mut Put,
        from: NodeId,
        has_it: bool,
        out: &mut Vec<Output>,
    ) -> Option<Verdict> {
        let at = row.stand_ins.iter().position(|entry| entry.node == from)?;
        let absent = row.stand_ins.get(at).map(|entry| entry.absent)?;
        let word = if has_it { Word::Keeps } else { Word::Refuses };
        row.stand_ins.iter_mut().filter(|entry| entry.node == from).for_each(|entry| entry.word = word);
        if !has_it {
            return self.stand_in(now, id, row, absent, out);
        }
        row.trace.answered(now, from, std::iter::once(row.dot));
        row.tally.stand_in(absent)
    }

    /// A fallback has no room for what an owner is owed. It may have some for another one that is away, for each
    /// has a limit of its own.
    fn stand_in_is_full(
        &mut self,
        now: Now,
        id: RowId,
        row: &mut Put,
        from: NodeId,
        out: &mut Vec<Output>,
    ) -> Option<Verdict> {
        let at = row.stand_ins.iter().position(|entry| entry.node == from)?;
        let absent = row.stand_ins.get(at).map(|entry| entry.absent)?;
        let need = Need::new(row.durability, row.is_delete());
        self.full_keepers.note(now.mono, from, absent, need);
        let is_open = |&other: &NodeId| {
            !self.reaches(other)
                && !row.is_stood_for(other)
                && self.full_keepers.may_keep(now.mono, from, &[other], need)
        };
        let Some(other) = row.tally.missing().find(is_open) else {
            return self.stand_in_replied(now, id, row, from, false, out);
        };
        if let Some(entry) = row.stand_ins.get_mut(at) {
            *entry = StandIn { node: from, absent: other, word: Word::Awaited };
        }
        row.tally.expect_stand_in(other);
        let message = row.message(now, Some(other));
        out.push(Output::Peer { to: from, lane: Lane::Foreground, request: id.into(), message });
        self.stand_in(now, id, row, absent, out)
    }

    pub(super) fn put_own_durable(&mut self, now: Now, id: RowId, mut row: Box<Put>, out: &mut Vec<Output>) {
        let verdict = self.accept_own(now, &mut row);
        self.put_progress(now, id, row, verdict, out);
    }

    pub(super) fn put_reply(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Box<Put>,
        from: NodeId,
        message: &PeerReply,
        out: &mut Vec<Output>,
    ) {
        let is_fallback = row.stand_ins.iter().any(|entry| entry.node == from);
        let verdict = match message {
            PeerReply::Stored { .. } if is_fallback => {
                self.stand_in_replied(now, id, &mut row, from, true, out)
            }
            PeerReply::Full if is_fallback => self.stand_in_is_full(now, id, &mut row, from, out),
            PeerReply::Overloaded | PeerReply::Unreadable if is_fallback => {
                self.stand_in_replied(now, id, &mut row, from, false, out)
            }
            PeerReply::Stored { standing } => {
                row.trace.answered(now, from, std::iter::once(row.dot));
                self.figures.copy_answered(now.mono.micros_since(row.started));
                match *standing {
                    Standing::Highest => {}
                    Standing::Below(stamp) => row.higher = row.higher.max(Some(stamp)),
                    Standing::Repeated => row.forbid_raise(),
                }
                row.tally.accept(from)
            }
            PeerReply::Overloaded | PeerReply::Unreadable | PeerReply::Full => {
                self.stand_in(now, id, &mut row, from, out)
            }
            PeerReply::Behind(epoch) => {
                self.push_and_send_again(now, id, &mut row, from, *epoch, out);
                None
            }
            PeerReply::Fenced { .. } => {
                self.renew_and_send_again(now, id, &mut row, from, out);
                None
            }
            // The newer table has been asked for; adopting it sends to the owners it names.
            PeerReply::Stale(_)
            | PeerReply::Introduced { .. }
            | PeerReply::Forwarded(_)
            | PeerReply::Same
            | PeerReply::Held(_)
            | PeerReply::Absent { .. }
            | PeerReply::Alive(_)
            | PeerReply::Heard { .. }
            | PeerReply::Gossip { .. }
            | PeerReply::Differ { .. }
            | PeerReply::Listing { .. }
            | PeerReply::Objects { .. }
            | PeerReply::Settled { .. }
            | PeerReply::FenceRaised { .. }
            | PeerReply::Changes(_)
            | PeerReply::Table(_) => None,
        };
        self.put_progress(now, id, row, verdict, out);
    }

    /// What was sent was read before a fence that has been raised since. Its like is read once more,
    /// under the present one: it has, or has replaced, whatever was replaced before the fence.
    fn renew_and_send_again(
        &mut self,
        now: Now,
        id: RowId,
        row: &mut Put,
        to: NodeId,
        out: &mut Vec<Output>,
    ) {
        let at = row.place.shard();
        if row.pushes >= PUSHES_MAX || !self.peers.is_up(to, Lane::Foreground) {
            return;
        }
        // Values on the disk are not waited for: anti-entropy is there for so rare a case.
        if let Fetched::Whole(object) = self.engine.read(at, &row.key, |_| true, &Loaded::new()) {
            row.pushes += 1;
            if !object.has(row.dot) {
                // Somebody has replaced it since: it must not be written above that.
                row.forbid_raise();
            }
            (row.object, row.fence) = (object, self.fences.adopted());
            let stands_in = row.stand_ins.iter().find(|entry| entry.node == to);
            let message = row.message(now, stands_in.map(|entry| entry.absent));
            out.push(Output::Peer { to, lane: Lane::Foreground, request: id.into(), message });
        }
    }

    /// The peer's table is older: it has just been pushed ours on the same link, so that the same
    /// message, sent again behind it, finds it up to date.
    fn push_and_send_again(
        &self,
        now: Now,
        id: RowId,
        row: &mut Put,
        to: NodeId,
        epoch: Epoch,
        out: &mut Vec<Output>,
    ) {
        let ours = self.table().map_or(Epoch(0), |table| table.epoch);
        if epoch < ours && row.pushes < PUSHES_MAX && self.peers.is_up(to, Lane::Foreground) {
            row.pushes += 1;
            let stands_in = row.stand_ins.iter().find(|entry| entry.node == to);
            let message = row.message(now, stands_in.map(|entry| entry.absent));
            out.push(Output::Peer { to, lane: Lane::Foreground, request: id.into(), message });
        }
    }

    fn put_progress(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Box<Put>,
        verdict: Option<Verdict>,
        out: &mut Vec<Output>,
    ) {
        match (verdict, row.higher) {
            (Some(Verdict::Reached), Some(higher))
                if row.may_raise && !self.options.planted.is(Mutant::SkipRaise) =>
            {
                return self.raise(now, id, row, higher, out);
            }
            (Some(Verdict::Reached), _) => self.put_answer(now, &mut row, None, out),
            (Some(Verdict::Unreachable), _) => row.is_hopeless = true,
            (None, _) => {}
        }
        if row.is_hopeless && !row.tally.is_missing(self.me()) {
            self.put_answer(now, &mut row, Some(Reason::Unconfirmed), out);
        }
        let is_awaited = |entry: &StandIn| entry.word == Word::Awaited && row.tally.is_missing(entry.absent);
        if row.tally.is_complete() && row.to.is_none() && !row.stand_ins.iter().any(is_awaited) {
            self.put_end(id, &row);
        } else {
            self.put_row_back(id, Row::Put(row));
        }
    }

    /// The row ends. Owners that are away or refused the write, and for whom nobody keeps it, are owed
    /// it: this node has it.
    fn put_end(&mut self, id: RowId, row: &Put) {
        self.pending.end(id);
        let me = self.me();
        // One that answers, only not yet, has been sent it and needs no second copy.
        let misses =
            |owner: NodeId| row.tally.is_refused(owner) || !self.peers.is_well(owner, Lane::Foreground);
        let owed: Vec<NodeId> = row
            .tally
            .missing()
            .filter(|&owner| owner != me && misses(owner) && !row.is_kept_for(owner))
            .collect();
        for owner in owed {
            let durability = row.durability.unsynced();
            self.owe(row.place, &row.key, row.object.context(), owner, durability);
        }
    }

    /// An owner holds a concurrent write that would win over this one although this one came later: it
    /// is given a stamp above that one's and sent once more, in a row of its own, so that late
    /// acknowledgements of the first count for nothing.
    ///
    /// CONSISTENCY.md writes it anew, under a new dot. That comes back over whatever has replaced it
    /// meanwhile elsewhere, by somebody who had read it before it was acknowledged: one write, done
    /// twice. With its own dot it is replaced wherever it has been replaced.
    ///
    /// No other write is raised for it, not even the one that has replaced it here: that may have been
    /// acknowledged before the higher one began, which would then lose for good to an older one. Its own
    /// coordinator raises it if it must be. See [`outlast`](Self::outlast).
    fn raise(&mut self, now: Now, id: RowId, mut row: Box<Put>, higher: Stamp, out: &mut Vec<Output>) {
        let place = row.place.shard();
        let outline = self.engine.outline(place, &row.key).unwrap_or_default();
        if outline.siblings().is_empty() {
            // It has been deleted, and that long ago.
            self.put_answer(now, &mut row, None, out);
            return self.put_row_back(id, Row::Put(row));
        }
        let is_held = outline.has(row.dot);
        if !is_held && outline.highest_stamp() <= higher {
            return self.outlast(now, id, row);
        }
        let Fetched::Whole(mut held) = self.engine.read(place, &row.key, |_| true, &Loaded::new()) else {
            return self.raise_fails(now, id, row, out);
        };
        if is_held {
            held.raise(row.dot, self.clock.stamp(now.wall, higher));
        }
        self.pending.end(id);
        let mut context = row.context;
        context.stamp = context.stamp.max(held.highest_stamp());
        let slots = self.slots_of(row.place, row.n);
        let tally = Tally::sloppy(&slots, row.tally.needed(), row.strict, self.options.planted);
        let (fence, stand_ins) = (self.fences.adopted(), Vec::new());
        let (may_raise, higher, look_at) = (false, None, None);
        let row = Put { object: held, fence, context, tally, stand_ins, may_raise, higher, look_at, ..*row };
        self.store(now, Box::new(row), out);
    }

    /// The write has been replaced here, by one that an older one would still win over. To say "stored" now
    /// would let a reader have the older one after it. But it is a matter of a moment: whoever coordinates
    /// what has replaced it raises that, or the next write of the key, by somebody who knows of both, is
    /// above them. If neither comes before the deadline, the outcome is unknown, as nobody can tell here
    /// whether the higher one came before this one or after.
    fn outlast(&mut self, now: Now, id: RowId, mut row: Box<Put>) {
        row.look_at = Some(now.mono.after_ms(OVERTAKEN_LOOK_MS));
        self.put_row_back(id, Row::Put(row));
    }

    /// What is held here is no longer in memory, or cannot be read: whether the write would win is not
    /// known.
    fn raise_fails(&mut self, now: Now, id: RowId, mut row: Box<Put>, out: &mut Vec<Output>) {
        self.put_answer(now, &mut row, Some(Reason::Unconfirmed), out);
        self.put_row_back(id, Row::Put(row));
    }

    fn slots_of(&self, place: Place, n: u8) -> Vec<crate::ring::Slot> {
        self.table().map(|table| table.slots(place.sector, n).to_vec()).unwrap_or_default()
    }

    /// Answers, once.
    fn put_answer(&mut self, now: Now, row: &mut Put, refused: Option<Reason>, out: &mut Vec<Output>) {
        if let Some(to) = row.to.take() {
            self.transfers.note_answer(now, row.started);
            row.settle_until = now.mono.after_ms(SETTLE_MS);
            let result = match refused {
                Some(reason) => DataResult::Refused(reason),
                None => DataResult::Stored { context: row.context.clone() },
            };
            let reply = DataReply { by: row.trace.provenance(&row.tally), result };
            for also in std::mem::take(&mut row.also) {
                self.reply(also, reply.clone(), out);
            }
            self.reply(to, reply, out);
        }
    }

    pub(super) fn put_lost(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Box<Put>,
        peer: NodeId,
        out: &mut Vec<Output>,
    ) {
        let is_lost = |entry: &StandIn| entry.node == peer && entry.word == Word::Awaited;
        let verdict = if row.stand_ins.iter().any(is_lost) {
            self.stand_in_replied(now, id, &mut row, peer, false, out)
        } else if row.tally.is_missing(peer) && !row.is_stood_for(peer) {
            self.stand_in(now, id, &mut row, peer, out)
        } else {
            None
        };
        self.put_progress(now, id, row, verdict, out);
    }

    /// The deadline: what is not confirmed by now is unknown. Before it, a write that has been replaced is
    /// looked at again.
    pub(super) fn put_wake(&mut self, now: Now, id: RowId, mut row: Box<Put>, out: &mut Vec<Output>) {
        if row.owes_answer() && now.mono < row.deadline {
            return self.put_progress(now, id, row, Some(Verdict::Reached), out);
        }
        self.put_answer(now, &mut row, Some(Reason::Unconfirmed), out);
        self.put_end(id, &row);
    }

    /// The table has changed: the same dotted object goes to the owners that it now names.
    pub(super) fn put_retarget(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Box<Put>,
        table: &Table,
        out: &mut Vec<Output>,
    ) {
        let owners = table.sector(row.place.sector);
        if owners.conf_epoch == row.place.conf_epoch {
            return self.put_row_back(id, Row::Put(row));
        }
        row.place.conf_epoch = owners.conf_epoch;
        let verdict = row.tally.retarget(table.slots(row.place.sector, row.n));
        if !row.stand_ins.is_empty() {
            // Whoever stood in may be an owner now: a late word of what it keeps for another must
            // not count for a copy of its own. A row of another name goes on.
            row.stand_ins.clear();
            self.pending.end(id);
            return self.store_on(now, row, verdict, out);
        }
        let verdict = verdict.or(self.send_stores(now, id, &mut row, out));
        self.put_progress(now, id, row, verdict, out);
    }
}
