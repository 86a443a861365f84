//! The coordinator of a read: its own copy and those of R - 1 other owners, merged.
//!
//! ```text
//! begin_get --asks R-1 owners, its digest in the question--> Asking
//! Asking --R slots answered, something held--> answered, settling
//! Asking --R answered, nothing to read--> asks on, until N-W+1 owner slots have told--> "not found"
//! Asking --too slow--> asks one owner more, within a budget ([`hedges`](super::hedges))
//!        --out of reach, deadline--> "unavailable"
//!        --owners are away--> asks fallbacks what they keep for them, unless the quorum is strict
//! settling --everyone asked has answered, or half a second--> row ends
//! ```
//! Whoever answered with less than the merged object is sent it: read repair, by merge alone. Absence is never a
//! version: a replica that has nothing adds nothing. What a fallback keeps for an owner that is away counts as that
//! owner's answer; that it keeps nothing is no absence. A tombstone, or a value that has expired, says no more of
//! later writes than absence does, and it takes as many to go by it.

use super::io::{Lane, Output};
use super::load::{Then, Waiting};
use super::pending::RowId;
use super::request::{Begun, Checked};
use super::trace::Trace;
use super::{Node, ReplyTo, Row};
use crate::engine::{Fetched, Loaded};
use crate::limits::{FALLBACKS_MAX, HEDGE_DELAY_US, SETTLE_MS};
use crate::mutant::Mutant;
use crate::quorum::Tally;
use crate::ring::{Conflict, Durability, Slot, Table};
use crate::types::{ClusterId, Fence, Instant, Key, NodeId, Now, WallMs};
use crate::version::{Content, Context, Few, Object, Sibling, key_mark};
use crate::wire::client::{DataReply, DataResult, Reason, Terms, TraceRole, Version};
use crate::wire::peer::{PeerReply, PeerRequest, Place, TimeLeft};
use smallvec::SmallVec;
use std::borrow::Cow;

/// How often one node is asked the same, behind tables that it lacked.
const ASKS_MAX: u8 = 4;

/// A read that this node coordinates.
#[derive(Debug)]
pub(super) struct Get {
    /// Who is owed the answer; none once it is given.
    to: Option<ReplyTo>,
    started: Instant,
    deadline: Instant,
    /// After the answer: until when stragglers are waited for.
    settle_until: Instant,
    /// When a further owner is asked, if the answer is still owed.
    hedge_at: Instant,
    /// How long the next wait for that is, in microseconds.
    hedge_wait_us: u64,
    /// Nobody was asked but at the start.
    is_first_round: bool,
    place: Place,
    /// Our fence when the first copy was read.
    fence: Fence,
    n: u8,
    conflict: Conflict,
    durability: Durability,
    key: Key,
    /// Our copy when the question went out: what "the same" means.
    own: Own,
    asked: SmallVec<[NodeId; 4]>,
    /// Fallbacks that were asked, and the owners in whose place.
    stand_ins: Vec<StandIn>,
    /// What nodes hold, by their own word: nearly always one and the same.
    held: Few<Held>,
    /// Nodes that hold nothing.
    without: SmallVec<[NodeId; 4]>,
    /// Slots that answered, against R.
    answers: Tally,
    /// Owners' slots that have told what they hold, or vouch for holding nothing, against N - W + 1: no
    /// write that owners acknowledged is unknown to all of these.
    told: Tally,
    /// Nodes that hold something and cannot read it: no answer, but they are sent what is merged.
    unreadable: Vec<NodeId>,
    /// Something was answered: whoever holds less than all do together is sent it.
    is_repairing: bool,
    trace: Trace,
}

/// An object, and the nodes that hold just that.
#[derive(Debug)]
struct Held {
    object: Object,
    by: SmallVec<[NodeId; 4]>,
}

/// A fallback that was asked what it keeps for owners that are away.
#[derive(Debug)]
struct StandIn {
    node: NodeId,
    absent: NodeId,
    answer: Kept,
    /// How often it was asked: again behind a table that it lacked.
    asks: u8,
}

#[derive(Debug)]
enum Kept {
    Awaited,
    /// It will not say.
    Refused,
    /// What it keeps.
    Told(Option<Object>),
}

/// Our own copy, as far as it is known.
#[derive(Debug)]
enum Own {
    /// There is none, it cannot be read, or we are no owner.
    Nothing,
    /// Its values are being read from the disk. Nodes that say they hold the same wait for it.
    Loading { digest: u64, same: Vec<NodeId> },
    /// In hand: this one of the objects that are held.
    Held { digest: u64, at: usize },
}

impl Own {
    fn digest(&self) -> Option<u64> {
        match self {
            Own::Nothing => None,
            Own::Loading { digest, .. } | Own::Held { digest, .. } => Some(*digest),
        }
    }
}

impl Get {
    pub(super) fn wake(&self) -> Instant {
        if self.to.is_some() {
            self.hedge_at.min(self.deadline)
        } else {
            self.settle_until.min(self.deadline)
        }
    }

    pub(super) fn owes_answer(&self) -> bool {
        self.to.is_some()
    }

    /// Under which fence the copies in hand were read.
    pub(super) fn fence(&self) -> Fence {
        self.fence
    }

    fn is_settled(&self) -> bool {
        let is_told = |entry: &StandIn| !matches!(entry.answer, Kept::Awaited);
        let is_over = |&node: &NodeId| !self.answers.is_awaited(node);
        self.asked.iter().all(is_over) && self.stand_ins.iter().all(is_told)
    }

    /// Why it cannot be answered, once nobody is left to ask or time is up.
    fn refusal(&self) -> DataResult {
        DataResult::Refused(match u8::try_from(self.unreadable.len()).unwrap_or(u8::MAX) {
            0 => Reason::NoQuorum,
            copies => Reason::Unreadable { copies },
        })
    }

    /// Whether a node has told what it holds.
    fn has_told(&self, node: NodeId) -> bool {
        self.without.contains(&node) || self.held.iter().any(|held| held.by.contains(&node))
    }

    /// The place of an object among those that are held.
    fn place_of(&mut self, object: Object) -> usize {
        let known = self.held.iter().position(|held| held.object == object);
        known.unwrap_or_else(|| {
            self.held.push(Held { object, by: SmallVec::new() });
            self.held.len() - 1
        })
    }

    /// A node holds this one of the objects, or nothing. It may have said something else before.
    fn take_answer(&mut self, now: Now, from: NodeId, at: Option<usize>, vouched: bool) {
        self.answers.accept(from);
        if vouched {
            self.told.accept(from);
        }
        if self.has_told(from) {
            self.without.retain(|node| *node != from);
            self.held.iter_mut().for_each(|held| held.by.retain(|node| *node != from));
        }
        let held = at.and_then(|at| self.held.get_mut(at));
        let siblings = held.as_ref().map(|held| held.object.siblings()).unwrap_or_default();
        self.trace.answered(now, from, siblings.iter().map(|sibling| sibling.dot));
        match held {
            Some(held) => held.by.push(from),
            None => self.without.push(from),
        }
    }

    /// Every copy that was told, as one.
    fn merged(&self) -> Option<Cow<'_, Object>> {
        let held = self.held.iter().filter(|held| !held.by.is_empty()).map(|held| &held.object);
        let mut copies = held.chain(self.kept());
        let mut merged = Cow::Borrowed(copies.next()?);
        for copy in copies {
            merged.to_mut().merge(copy);
        }
        Some(merged)
    }

    /// What fallbacks keep for owners that are away.
    fn kept(&self) -> impl Iterator<Item = &Object> {
        self.stand_ins.iter().filter_map(|entry| match &entry.answer {
            Kept::Told(object) => object.as_ref(),
            Kept::Awaited | Kept::Refused => None,
        })
    }

    /// Whether all hold the same.
    fn is_agreed(&self) -> bool {
        let objects = self.held.iter().filter(|held| !held.by.is_empty()).count();
        objects <= 1 && self.without.is_empty() && self.unreadable.is_empty() && self.kept().next().is_none()
    }

    /// What a reader is told of an object.
    fn result(&self, object: &Object, wall: WallMs, cluster: ClusterId) -> DataResult {
        let key_mark = key_mark(cluster, self.place.keyspace, &self.key);
        let context = Context { key_mark, ..object.client_context() };
        let told = match self.conflict {
            Conflict::Lww => object.winner().map(std::slice::from_ref).unwrap_or_default(),
            Conflict::Siblings => object.siblings(),
        };
        let version = |sibling: &Sibling| match &sibling.content {
            Content::Value(value) => {
                let &Sibling { dot, stamp, expiry, .. } = sibling;
                Some(Version { dot, stamp, expiry, value: value.clone() })
            }
            Content::Tombstone => None,
        };
        let values: Vec<Version> =
            told.iter().filter(|sibling| sibling.is_live(wall)).filter_map(version).collect();
        if values.is_empty() {
            DataResult::Missing { context }
        } else {
            DataResult::Found { values, context }
        }
    }
}

impl Node {
    pub(super) fn begin_get(
        &mut self,
        now: Now,
        to: ReplyTo,
        terms: &Terms,
        checked: &Checked,
        out: &mut Vec<Output>,
    ) -> Result<Begun, Reason> {
        let me = self.me();
        let slots = checked.table.slots(checked.sector, checked.settings.n);
        if !self.can_reach_quorum(checked) {
            return Err(Reason::NoQuorum);
        }
        let settings = checked.settings;
        let told_needed = usize::from(settings.n - settings.w) + 1;
        self.hedges.read_begins();
        let hedge_wait_us = self.hedges.delay_us(now.mono, |peer| self.peers.is_well(peer, Lane::Foreground));
        let mut row = Box::new(Get {
            to: Some(to),
            started: now.mono,
            deadline: checked.deadline,
            settle_until: checked.deadline,
            hedge_at: Instant(now.mono.0 + hedge_wait_us),
            hedge_wait_us,
            is_first_round: true,
            place: Place {
                keyspace: checked.keyspace,
                sector: checked.sector,
                conf_epoch: checked.owners().conf_epoch,
            },
            fence: self.fences.adopted(),
            n: settings.n,
            conflict: settings.conflict,
            durability: settings.durability,
            key: terms.key.clone(),
            own: Own::Nothing,
            asked: [me].into_iter().collect(),
            stand_ins: Vec::new(),
            held: Few::default(),
            without: SmallVec::new(),
            answers: Tally::sloppy(slots, usize::from(checked.quorum), checked.strict, self.options.planted),
            told: Tally::new(slots, told_needed, self.options.planted),
            unreadable: Vec::new(),
            is_repairing: false,
            trace: Trace::new(me, now.mono, terms.trace),
        });
        let id = self.pending.reserve();
        self.read_own(now, id, &mut row, &Loaded::new());
        for _ in 1..checked.quorum {
            self.ask_one_more(now, id, &mut row, out);
        }
        // Kept past this turn: what came with the request must not pin the receive buffer.
        row.key = Key::copy_from_slice(&row.key);
        self.get_progress(now, id, row, out);
        Ok(Begun::Done)
    }

    /// Takes our own copy for an answer, or has its values read from the disk; the others are asked meanwhile.
    fn read_own(&mut self, now: Now, id: RowId, row: &mut Get, loaded: &Loaded) {
        let me = self.me();
        let place = row.place.shard();
        match self.engine.read(place, &row.key, |_| true, loaded) {
            Fetched::Absent => {
                let vouched = self.vouches(row.place.shard(), row.durability);
                row.take_answer(now, me, None, vouched);
            }
            Fetched::Whole(object) if !object.lacks_value(now.wall) => {
                let digest = self.digest(&object, &row.key);
                let at = row.place_of(object);
                row.own = Own::Held { digest, at };
                row.take_answer(now, me, Some(at), true);
            }
            Fetched::OnDisk(wanted) => {
                if let Some(outline) = self.engine.outline(place, &row.key) {
                    let same = Vec::new();
                    row.own = Own::Loading { digest: self.digest(&outline, &row.key), same };
                }
                self.wait_for(Waiting::new(Then::Own(id), loaded.clone(), row.deadline), wanted);
            }
            Fetched::Whole(_) | Fetched::Unreadable => {
                row.own = Own::Nothing;
                row.answers.refuse(me);
                row.unreadable.push(me);
            }
        }
    }

    /// Our own copy has been read from the disk, as far as it could be. It may have changed
    /// since the question went out; what is held now is the better answer, and whoever said
    /// "the same" of what was held then is asked again by the read repair that follows.
    pub(super) fn own_loaded(&mut self, now: Now, id: RowId, loaded: &Loaded, out: &mut Vec<Output>) {
        let Some(Row::Get(mut row)) = self.pending.take(id) else { return };
        if matches!(row.own, Own::Held { .. }) {
            return self.put_row_back(id, Row::Get(row));
        }
        let before = std::mem::replace(&mut row.own, Own::Nothing);
        self.read_own(now, id, &mut row, loaded);
        if row.to.is_some() && row.answers.is_refused(self.me()) {
            self.ask_one_more(now, id, &mut row, out);
        }
        if let Own::Loading { digest, same } = before {
            match &mut row.own {
                &mut Own::Held { digest: present, at } if present == digest => {
                    same.into_iter().for_each(|node| row.take_answer(now, node, Some(at), true));
                }
                Own::Loading { digest: present, same: waiting } if *present == digest => *waiting = same,
                // What they hold is no longer known: they are asked for all of it.
                Own::Nothing | Own::Held { .. } | Own::Loading { .. } => {
                    self.ask_again(now, id, &mut row, same, out);
                }
            }
        }
        self.get_progress(now, id, row, out);
    }

    /// Asks nodes for all that they hold which had said "the same" of a copy that is not there any more.
    fn ask_again(&self, now: Now, id: RowId, row: &mut Get, nodes: Vec<NodeId>, out: &mut Vec<Output>) {
        for node in nodes {
            if self.peers.is_up(node, Lane::Foreground) {
                self.ask(now, id, row, node, out);
            } else {
                row.answers.refuse(node);
            }
        }
    }

    /// Our own copy could not be read just now: others have to make up for it.
    pub(super) fn own_refused(&mut self, now: Now, id: RowId, out: &mut Vec<Output>) {
        let Some(Row::Get(mut row)) = self.pending.take(id) else { return };
        if matches!(row.own, Own::Held { .. }) {
            return self.put_row_back(id, Row::Get(row));
        }
        let me = self.me();
        row.answers.refuse(me);
        if let Own::Loading { same, .. } = std::mem::replace(&mut row.own, Own::Nothing) {
            self.ask_again(now, id, &mut row, same, out);
        }
        if row.to.is_some() {
            self.ask_one_more(now, id, &mut row, out);
        }
        self.get_progress(now, id, row, out);
    }

    /// Asks the next slot not asked yet, the trusted ones first. False if there is none.
    fn ask_one_more(&self, now: Now, id: RowId, row: &mut Get, out: &mut Vec<Output>) -> bool {
        let slots = self.table().map(|table| table.slots(row.place.sector, row.n)).unwrap_or_default();
        let up = |node: NodeId| node == self.me() || self.peers.is_up(node, Lane::Foreground);
        let trusted = |node: NodeId| node == self.me() || self.peers.is_trusted(node, now.mono);
        let open = |slot: &&Slot| slot.nodes().any(|node| !row.asked.contains(&node)) && slot.nodes().all(up);
        let next = slots.iter().filter(open).find(|slot| slot.nodes().all(trusted));
        // Under load all may have been late just now. One that stands still is silent for longest.
        let silence = |slot: &&Slot| slot.nodes().map(|node| self.silence_ms(node, now)).max();
        let Some(slot) = next.or_else(|| slots.iter().filter(open).min_by_key(silence)) else {
            return self.ask_fallback(now, id, row, slots, out);
        };
        for node in slot.nodes() {
            if !row.asked.contains(&node) {
                self.ask(now, id, row, node, out);
            }
        }
        true
    }

    /// Asks a fallback in the place of an owner that cannot be asked, or will not answer. False if
    /// there is no such owner, or nobody to stand in.
    fn ask_fallback(
        &self,
        now: Now,
        id: RowId,
        row: &mut Get,
        slots: &[Slot],
        out: &mut Vec<Output>,
    ) -> bool {
        if row.answers.is_strict() || row.stand_ins.len() >= FALLBACKS_MAX {
            return false;
        }
        let is_stood_for = |node: NodeId| {
            row.stand_ins.iter().any(|entry| entry.absent == node && !matches!(entry.answer, Kept::Refused))
        };
        let is_away = |node: NodeId| !self.reaches(node) || row.answers.is_refused(node);
        let lacks = |node: NodeId| is_away(node) && !is_stood_for(node) && !row.unreadable.contains(&node);
        // The slot that takes the fewest: of a moving one both nodes may be away.
        let lacking = |slot: &&Slot| slot.nodes().filter(|&node| lacks(node)).count();
        let slot = slots.iter().filter(|slot| lacking(slot) > 0).min_by_key(lacking);
        let found = slot.and_then(|slot| Some((slot, slot.nodes().find(|&node| lacks(node))?)));
        let Some((slot, absent)) = found else { return false };
        // Its other node, if it has one, answers for itself.
        let others: Vec<NodeId> =
            slot.nodes().filter(|&node| !is_away(node) && !row.asked.contains(&node)).collect();
        let is_asked = |node: NodeId| row.stand_ins.iter().any(|entry| entry.node == node);
        let fallback = self
            .table()
            .filter(|table| table.sector(row.place.sector).conf_epoch == row.place.conf_epoch)
            .and_then(|table| self.fallbacks(table, row.place.sector).find(|&node| !is_asked(node)));
        let Some(node) = fallback else { return false };
        others.into_iter().for_each(|other| self.ask(now, id, row, other, out));
        row.stand_ins.push(StandIn { node, absent, answer: Kept::Awaited, asks: 1 });
        self.send_read(now, id, row, node, TraceRole::Fallback, out);
        true
    }

    fn ask(&self, now: Now, id: RowId, row: &mut Get, to: NodeId, out: &mut Vec<Output>) {
        row.asked.push(to);
        self.send_read(now, id, row, to, TraceRole::Replica, out);
    }

    fn send_read(
        &self,
        now: Now,
        id: RowId,
        row: &mut Get,
        to: NodeId,
        role: TraceRole,
        out: &mut Vec<Output>,
    ) {
        row.trace.asked(now, to, role);
        let kept = role == TraceRole::Fallback;
        // It was our own disk that was slow: "the same" would wait for it as well.
        let is_late = matches!(row.own, Own::Loading { .. }) && now.mono >= row.hedge_at;
        let message = PeerRequest::Read {
            time_left: TimeLeft { ttl_ms: row.deadline.ms_left(now.mono).max(1), sent_us: now.mono.0 },
            place: row.place,
            key: row.key.clone(),
            digest: row.own.digest().filter(|_| !kept && !is_late),
            kept,
            fence: row.fence,
        };
        out.push(Output::Peer { to, lane: Lane::Foreground, request: id.into(), message });
    }

    pub(super) fn digest<C: Clone>(&self, object: &Object<C>, key: &[u8]) -> u64 {
        if self.options.planted.is(Mutant::EqualOnFirstActor) {
            object.digest_of_first_actor(key)
        } else {
            object.digest(key)
        }
    }

    /// What another owner holds may be what our own disk is yet to give, and what others have said is the same.
    fn take_for_own(&self, now: Now, row: &mut Get, at: usize) {
        let (Own::Loading { digest, same }, Some(held)) = (&mut row.own, row.held.get(at)) else { return };
        let digest = *digest;
        if self.digest(&held.object, &row.key) == digest {
            let same = std::mem::take(same);
            row.own = Own::Held { digest, at };
            same.into_iter().chain([self.me()]).for_each(|node| row.take_answer(now, node, Some(at), true));
        }
    }

    pub(super) fn get_reply(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Box<Get>,
        from: NodeId,
        message: PeerReply,
        out: &mut Vec<Output>,
    ) {
        let is_short = matches!(&message, PeerReply::Held(object) if object.lacks_value(now.wall));
        let message = if is_short { PeerReply::Unreadable } else { message };
        if let Some(at) = row.stand_ins.iter().position(|entry| entry.node == from) {
            self.take_kept(now, id, &mut row, at, message, out);
            return self.get_progress(now, id, row, out);
        }
        let says_what_it_holds =
            matches!(message, PeerReply::Same | PeerReply::Held(_) | PeerReply::Absent { .. });
        if row.is_first_round && says_what_it_holds {
            self.hedges.answered(from, now.mono.micros_since(row.started));
            self.figures.copy_answered(now.mono.micros_since(row.started));
        }
        match message {
            PeerReply::Same => match &mut row.own {
                &mut Own::Held { at, .. } => row.take_answer(now, from, Some(at), true),
                Own::Loading { same, .. } => same.push(from),
                // Ours turned out to be unreadable since it was asked.
                Own::Nothing => self.ask_again(now, id, &mut row, vec![from], out),
            },
            PeerReply::Held(object) => {
                let at = row.place_of(object);
                self.take_for_own(now, &mut row, at);
                row.take_answer(now, from, Some(at), true);
            }
            PeerReply::Absent { vouched } => row.take_answer(now, from, None, vouched),
            PeerReply::Overloaded | PeerReply::Unreadable | PeerReply::Full => {
                if message == PeerReply::Unreadable && !row.unreadable.contains(&from) {
                    row.unreadable.push(from);
                }
                row.answers.refuse(from);
                self.ask_one_more(now, id, &mut row, out);
            }
            // Its table is older and was just pushed ours: asked again behind that, it can answer.
            PeerReply::Behind(_)
                if row.asked.iter().filter(|&&node| node == from).count() < usize::from(ASKS_MAX) =>
            {
                row.is_first_round = false;
                self.ask(now, id, &mut row, from, out);
            }
            // The newer table has been asked for; adopting it asks the owners that it names.
            PeerReply::Stale(_)
            | PeerReply::Behind(_)
            | PeerReply::Stored { .. }
            | PeerReply::Introduced { .. }
            | PeerReply::Forwarded(_)
            | PeerReply::Alive(_)
            | PeerReply::Heard { .. }
            | PeerReply::Gossip { .. }
            | PeerReply::Differ { .. }
            | PeerReply::Listing { .. }
            | PeerReply::Objects { .. }
            | PeerReply::Settled { .. }
            | PeerReply::FenceRaised { .. }
            | PeerReply::Fenced { .. }
            | PeerReply::Changes(_)
            | PeerReply::Table(_) => {}
        }
        self.get_progress(now, id, row, out);
    }

    /// A fallback says what it keeps, or that it will not.
    fn take_kept(
        &self,
        now: Now,
        id: RowId,
        row: &mut Get,
        at: usize,
        message: PeerReply,
        out: &mut Vec<Output>,
    ) {
        let Some(entry) = row.stand_ins.get_mut(at) else { return };
        let (node, absent) = (entry.node, entry.absent);
        let object = match message {
            PeerReply::Held(object) => Some(object),
            PeerReply::Absent { .. } => None,
            PeerReply::Overloaded | PeerReply::Unreadable | PeerReply::Full => {
                entry.answer = Kept::Refused;
                self.ask_one_more(now, id, row, out);
                return;
            }
            // Its table is older and was just pushed ours: asked again behind that, it can answer.
            PeerReply::Behind(_) if entry.asks < ASKS_MAX => {
                entry.asks += 1;
                self.send_read(now, id, row, node, TraceRole::Fallback, out);
                return;
            }
            // The newer table has been asked for.
            PeerReply::Same
            | PeerReply::Stale(_)
            | PeerReply::Behind(_)
            | PeerReply::Stored { .. }
            | PeerReply::Introduced { .. }
            | PeerReply::Forwarded(_)
            | PeerReply::Alive(_)
            | PeerReply::Heard { .. }
            | PeerReply::Gossip { .. }
            | PeerReply::Differ { .. }
            | PeerReply::Listing { .. }
            | PeerReply::Objects { .. }
            | PeerReply::Settled { .. }
            | PeerReply::FenceRaised { .. }
            | PeerReply::Fenced { .. }
            | PeerReply::Changes(_)
            | PeerReply::Table(_) => return,
        };
        let siblings = object.as_ref().map(Object::siblings).unwrap_or_default();
        row.trace.answered(now, node, siblings.iter().map(|sibling| sibling.dot));
        entry.answer = Kept::Told(object);
        row.answers.stand_in(absent);
    }

    fn get_progress(&mut self, now: Now, id: RowId, mut row: Box<Get>, out: &mut Vec<Output>) {
        if row.to.is_some() && row.answers.accepted() >= row.answers.needed() {
            let blind = self.options.planted.is(Mutant::AbsentBeatsHeld);
            let hidden = blind && !row.without.is_empty();
            let merged = row.merged().filter(|_| !hidden);
            let result = self.get_result(now, &row, merged.as_deref());
            let is_something = merged.is_some();
            if hidden || !matches!(result, DataResult::Missing { .. }) || self.may_say_missing(&row) {
                row.is_repairing = is_something;
                self.get_answer(now, &mut row, result, out);
            } else {
                while self.ask_one_more(now, id, &mut row, out) {}
            }
        }
        if row.to.is_some() && row.is_settled() && !self.ask_one_more(now, id, &mut row, out) {
            let refusal = row.refusal();
            self.get_answer(now, &mut row, refusal, out);
        }
        self.read_repair(now, id, &mut row, out);
        if row.to.is_none() && row.is_settled() {
            self.pending.end(id);
        } else {
            self.put_row_back(id, Row::Get(row));
        }
    }

    /// Those who answered hold nothing that can be read: enough of them to be sure, or all there are.
    fn may_say_missing(&self, row: &Get) -> bool {
        self.options.planted.is(Mutant::EagerNotFound)
            || row.told.accepted() >= row.told.needed()
            || row.answers.by_owners() == row.answers.slots()
    }

    /// What a reader is to be told of all that is held.
    fn get_result(&self, now: Now, row: &Get, merged: Option<&Object>) -> DataResult {
        let Some(merged) = merged else { return DataResult::Missing { context: Context::default() } };
        let blind = self.options.planted.is(Mutant::IgnoreNewerReplica);
        let own = match row.own {
            Own::Held { at, .. } if blind => row.held.get(at),
            Own::Held { .. } | Own::Loading { .. } | Own::Nothing => None,
        };
        row.result(own.map_or(merged, |own| &own.object), now.wall, self.identity.cluster_id)
    }

    fn get_answer(&mut self, now: Now, row: &mut Get, result: DataResult, out: &mut Vec<Output>) {
        if let Some(to) = row.to.take() {
            self.transfers.note_answer(now, row.started);
            row.settle_until = now.mono.after_ms(SETTLE_MS);
            // R copies are there, and too few to say that there is no such key: those are what is lacking.
            let is_unsure =
                matches!(result, DataResult::Refused(_)) && row.answers.accepted() >= row.answers.needed();
            let tally = if is_unsure { &row.told } else { &row.answers };
            self.reply(to, DataReply { by: row.trace.provenance(tally), result }, out);
        }
    }

    /// Sends what all hold together to whoever answered with less. Their acknowledgement is not waited
    /// for; anti-entropy, not this, is what convergence rests on.
    fn read_repair(&mut self, now: Now, id: RowId, row: &mut Get, out: &mut Vec<Output>) {
        if !row.is_repairing || row.is_agreed() {
            return;
        }
        let Some(merged) = row.merged().map(Cow::into_owned) else { return };
        let mut less: Vec<NodeId> = std::mem::take(&mut row.without).to_vec();
        for held in row.held.iter_mut().filter(|held| held.object != merged) {
            less.extend_from_slice(&std::mem::take(&mut held.by));
        }
        let at = row.place_of(merged.clone());
        if let Some(whole) = row.held.get_mut(at) {
            less.iter().for_each(|&node| whole.by.push(node));
        }
        less.append(&mut row.unreadable);
        for node in less {
            self.repair(now, id, row, node, &merged, out);
        }
    }

    /// Merges what was read into one copy that has less.
    fn repair(
        &mut self,
        now: Now,
        id: RowId,
        row: &Get,
        node: NodeId,
        merged: &Object,
        out: &mut Vec<Output>,
    ) {
        if node == self.me() {
            if self.takes_copy(merged, row.durability) {
                let place = row.place.shard();
                self.engine.merge(place, &row.key, merged, row.durability);
            }
        } else if self.peers.is_up(node, Lane::Foreground) {
            let time_left = TimeLeft { ttl_ms: row.deadline.ms_left(now.mono).max(1), sent_us: now.mono.0 };
            let (place, fence, key, object) = (row.place, row.fence, row.key.clone(), merged.clone());
            let message =
                PeerRequest::Store { time_left, place, fence, key, object, write: None, owed_to: None };
            out.push(Output::Peer { to: node, lane: Lane::Foreground, request: id.into(), message });
        }
    }

    pub(super) fn get_lost(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Box<Get>,
        peer: NodeId,
        out: &mut Vec<Output>,
    ) {
        let waits_for = |entry: &&mut StandIn| entry.node == peer && matches!(entry.answer, Kept::Awaited);
        let stood_in = row.stand_ins.iter_mut().find(waits_for).map(|entry| entry.answer = Kept::Refused);
        let was_asked = row.asked.contains(&peer) && !row.has_told(peer);
        if was_asked || stood_in.is_some() {
            if was_asked {
                row.answers.refuse(peer);
            }
            if row.to.is_some() {
                self.ask_one_more(now, id, &mut row, out);
            }
        }
        self.get_progress(now, id, row, out);
    }

    /// The hedge, the deadline, or the end of settling.
    pub(super) fn get_wake(&mut self, now: Now, id: RowId, mut row: Box<Get>, out: &mut Vec<Output>) {
        if now.mono >= row.deadline {
            let refusal = row.refusal();
            self.get_answer(now, &mut row, refusal, out);
            return self.pending.end(id);
        }
        if row.to.is_none() {
            return self.pending.end(id);
        }
        // One that has answered others meanwhile is slow with this alone. Even the rest are not down:
        // others are asked first for a while, nothing more.
        for &node in row.asked.iter().filter(|&&node| !row.has_told(node)) {
            if !self.peers.is_heard_since(node, row.started) {
                self.peers.pass_over(node, now.mono);
            }
        }
        if self.hedges.has_one() && self.ask_one_more(now, id, &mut row, out) {
            self.hedges.take();
            row.is_first_round = false;
        }
        row.hedge_wait_us = (row.hedge_wait_us * 2).min(HEDGE_DELAY_US.1);
        row.hedge_at = Instant(now.mono.0 + row.hedge_wait_us);
        self.put_row_back(id, Row::Get(row));
    }

    /// The table has changed: the owners that it now names are asked afresh, in a row of its own.
    ///
    /// What was said under the old configuration counts for nothing. A node that was still being filled then, and is
    /// an owner of its own now, may have said "nothing here" before everything had arrived.
    pub(super) fn get_retarget(
        &mut self,
        now: Now,
        id: RowId,
        mut row: Box<Get>,
        table: &Table,
        out: &mut Vec<Output>,
    ) {
        let owners = table.sector(row.place.sector);
        if owners.conf_epoch == row.place.conf_epoch || row.to.is_none() {
            return self.put_row_back(id, Row::Get(row));
        }
        self.pending.end(id);
        let id = self.pending.reserve();
        row.place.conf_epoch = owners.conf_epoch;
        row.is_first_round = false;
        let slots = table.slots(row.place.sector, row.n);
        row.answers = row.answers.again(slots);
        row.stand_ins.clear();
        row.told = Tally::new(slots, row.told.needed(), self.options.planted);
        row.held.clear();
        row.without = SmallVec::new();
        row.unreadable.clear();
        row.asked = SmallVec::new();
        row.own = Own::Nothing;
        let me = self.me();
        if owners.holders(usize::from(row.n)).any(|node| node == me) {
            row.asked.push(me);
            self.read_own(now, id, &mut row, &Loaded::new());
        }
        for _ in 0..row.answers.needed().saturating_sub(row.answers.accepted()) {
            self.ask_one_more(now, id, &mut row, out);
        }
        self.get_progress(now, id, row, out);
    }
}
