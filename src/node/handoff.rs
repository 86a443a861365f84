//! Handing hints over to those they are owed to (Dynamo, section 4.6: hinted handoff).
//!
//! ```text
//! Idle --the node answers, something is owed to it--> a walk through the shelves of hints
//!   some of one shelf --bulk link--> merged, synced, acknowledged --> forgotten here, walk goes on
//!   some that were not acknowledged --> left behind, walk goes on
//!   the walk is over --something is left--> once more, in a while
//! ```
//! Hints go to the sector's *present* owners: to the slot of the node they are owed to while it has
//! one (to both its nodes while it moves), else to all of them. One piece is out to each node at a
//! time. Sending twice harms nothing: the receiver merges; so whatever goes wrong, the piece is sent
//! again later, and is forgotten only when every receiver has acknowledged it.
//!
//! A node that becomes an owner itself of what it keeps for another does not wait for that one: its own
//! copy and the kept one would lie on one disk. It takes no copy that moves to it before others have the
//! kept one: another keeper, or, where there is none, the owners that are up, if a write takes no more. The
//! same goes for a node that leaves. A keeper refuses what it keeps for another owner already, or has no room
//! for: then the next one is asked, and if all refuse some of it, less of it at a time, down to a single write.

use super::hints::{FIRST_SHELF, HintKind, kind_of, split_name};
use super::io::{Lane, Output};
use super::load::{Then, Waiting};
use super::pending::RowId;
use super::{Node, Row};
use crate::engine::{Fetched, Loaded, Outline, Wanted};
use crate::limits::{
    HINT_RETRY_MS, HINTS_WALKED_PER_TURN, TRANSFER_CHUNK_BYTES, TRANSFER_RETRY_MS, WATCH_MS,
};
use crate::mutant::Mutant;
use crate::ring::{Durability, Slot};
use crate::types::{Epoch, Instant, Key, NodeId, Now, SectorId, Shard, Stamp};
use crate::version::{Object, VersionVector};
use crate::wire::peer::{PeerReply, PeerRequest, Place, TransferRole};
use std::collections::BTreeMap;

/// Entries of one piece.
const ENTRIES_MAX: usize = 1024;

/// How far the handing over to each node is.
#[derive(Debug, Default)]
pub(super) struct Handoffs {
    walks: BTreeMap<NodeId, Walk>,
    /// Whether something is kept of what this node owns itself, by the table of that epoch. No more comes
    /// to it under one table.
    beside_own: (Epoch, bool),
}

/// A walk through the shelves for one node.
#[derive(Debug)]
struct Walk {
    phase: Phase,
    /// Where it goes on; none: at the beginning.
    cursor: Option<Cursor>,
    /// Keepers that did not take what comes next.
    refused_by: Vec<NodeId>,
    /// Entries of the next piece, at most.
    entries_max: usize,
}

impl Default for Walk {
    fn default() -> Self {
        let (phase, cursor, refused_by) = Default::default();
        Self { phase, cursor, refused_by, entries_max: ENTRIES_MAX }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// To be gone on with, not before then.
    Idle(Instant),
    /// Values are being read from the disk.
    Reading,
    /// A piece is out.
    Sending,
}

impl Default for Phase {
    fn default() -> Self {
        Phase::Idle(Instant::default())
    }
}

/// A place on the shelves: after this name on this shelf.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Cursor {
    shelf: Shard,
    after: Option<Key>,
}

/// A piece that is out: a row of the pending table.
#[derive(Debug)]
pub(super) struct Piece {
    owed_to: NodeId,
    /// Where the walk was before it.
    from: Cursor,
    /// It is for another keeper, not for owners.
    is_to_be_kept: bool,
    /// What is forgotten when it has arrived.
    sent: Vec<Sent>,
    /// Who has not acknowledged it.
    awaited: Vec<NodeId>,
    retry_at: Instant,
}

/// A hint that was sent, as it was: it may have grown since.
#[derive(Debug)]
struct Sent {
    name: Key,
    seen: VersionVector,
    /// The highest stamp in it: one that is raised has grown as well.
    stamp: Stamp,
}

/// What the next names of a shelf come to.
enum Gathered {
    /// Objects to send, and the hints that they settle.
    Whole(Vec<(Key, Object)>, Vec<Sent>),
    /// These values first.
    OnDisk(Vec<Wanted>),
}

impl Piece {
    pub(super) fn wake(&self) -> Instant {
        self.retry_at
    }
}

impl Node {
    /// Goes on with every walk whose time has come.
    pub(super) fn hand_off(&mut self, now: Now, out: &mut Vec<Output>) {
        if !self.drop_old_hints() {
            return;
        }
        let epoch = self.table().map_or(Epoch(0), |table| table.epoch);
        if self.handoffs.beside_own.0 != epoch {
            self.handoffs.beside_own = (epoch, self.keeps_beside_own());
        }
        let creditors: Vec<NodeId> = self.ledger.creditors().collect();
        self.handoffs.walks.retain(|node, walk| walk.phase == Phase::Sending || creditors.contains(node));
        for node in creditors {
            let walk = self.handoffs.walks.entry(node).or_default();
            if matches!(walk.phase, Phase::Idle(at) if at <= now.mono) && self.can_receive(node) {
                self.hand_to(now, node, &Loaded::new(), out);
            }
        }
    }

    /// Whether it is of use to look for what is owed to a node: it answers, or others are to have it.
    fn can_receive(&self, node: NodeId) -> bool {
        let is_member = self.table().is_some_and(|table| table.present().any(|(id, _)| id == node));
        let others_are_to = self.passes_on_hints(node) || self.handoffs.beside_own.1;
        // What was owed to this node, when it was an owner, it may keep for the present ones.
        !is_member || others_are_to || node == self.me() || self.peers.is_well(node, Lane::Bulk)
    }

    /// Sends the next piece of what is owed to a node.
    fn hand_to(&mut self, now: Now, owed_to: NodeId, loaded: &Loaded, out: &mut Vec<Output>) {
        let cursor = self.handoffs.walks.get(&owed_to).and_then(|walk| walk.cursor.clone());
        let mut walked = 0;
        let first = cursor.as_ref().map_or((FIRST_SHELF, SectorId(0)), |cursor| cursor.shelf);
        let shelves: Vec<Shard> = self.engine.places(first).collect();
        for shelf in shelves {
            let after = cursor.as_ref().filter(|cursor| cursor.shelf == shelf);
            let after = after.and_then(|cursor| cursor.after.clone());
            let Some((kind, at)) = kind_of(shelf) else { continue };
            let Some(receivers) = self.receivers(kind, at, owed_to) else { continue };
            let (names, last) = self.names_for(shelf, owed_to, after.as_ref(), &mut walked);
            match self.gather(kind, shelf, at, names, loaded) {
                Gathered::OnDisk(wanted) => {
                    let deadline = now.mono.after_ms(TRANSFER_RETRY_MS);
                    self.set_walk(owed_to, Phase::Reading, Some(Cursor { shelf, after }));
                    return self
                        .wait_for(Waiting::new(Then::Piece(owed_to), loaded.clone(), deadline), wanted);
                }
                Gathered::Whole(entries, sent) => {
                    let next = last.map(|after| Cursor { shelf, after: Some(after) });
                    if !entries.is_empty() {
                        let phase = Phase::Idle(now.mono);
                        self.set_walk(owed_to, phase, next);
                        let from = Cursor { shelf, after };
                        return self.send_piece(now, owed_to, from, entries, sent, receivers, out);
                    }
                    sent.iter()
                        .for_each(|sent| self.forget_hint(shelf, &sent.name, (&sent.seen, sent.stamp)));
                    if walked >= HINTS_WALKED_PER_TURN {
                        return self.set_walk(owed_to, Phase::Idle(now.mono), next);
                    }
                }
            }
        }
        self.walk_anew(now, owed_to);
        self.handoffs.beside_own.1 = self.handoffs.beside_own.1 && self.keeps_beside_own();
    }

    fn set_walk(&mut self, owed_to: NodeId, phase: Phase, cursor: Option<Cursor>) {
        let walk = self.handoffs.walks.entry(owed_to).or_default();
        (walk.phase, walk.cursor) = (phase, cursor);
    }

    /// From the beginning, in a while.
    fn walk_anew(&mut self, now: Now, owed_to: NodeId) {
        let phase = Phase::Idle(now.mono.after_ms(HINT_RETRY_MS));
        self.handoffs.walks.insert(owed_to, Walk { phase, ..Walk::default() });
    }

    /// Who is to have what is owed to a node of a sector: its slot's nodes while it is an owner, else all
    /// owners. Where it is not to lie here until they can be reached, owners that can, or another keeper.
    /// None if nobody is to have it just now.
    fn receivers(&self, kind: HintKind, at: Shard, owed_to: NodeId) -> Option<(TransferRole, Vec<NodeId>)> {
        let table = self.table()?;
        // A keyspace that is gone has no owners.
        let (n, w) =
            table.keyspaces.get(&at.0).map_or((0, 0), |keyspace| (keyspace.settings.n, keyspace.settings.w));
        let w = usize::from(w);
        let slots = table.slots(at.1, n);
        if self.options.planted.is(Mutant::HintToExOwner) {
            return self.peers.is_up(owed_to, Lane::Bulk).then(|| (TransferRole::Owner, vec![owed_to]));
        }
        let reached = |&node: &NodeId| node == self.me() || self.peers.is_up(node, Lane::Bulk);
        // What is written while a slot moves must reach both its nodes, or counts for neither: the stream
        // may be past it. One that is given up as dead is waited for by nobody.
        let nodes_of = |slot: &Slot| slot.nodes().filter(|&node| !table.is_lost(node)).collect::<Vec<_>>();
        let is_whole = |slot: &&Slot| {
            let nodes = nodes_of(slot);
            !nodes.is_empty() && nodes.iter().all(reached)
        };
        let own_slot = slots.iter().find(|slot| slot.nodes().any(|node| node == owed_to));
        let wanted: Vec<&Slot> = own_slot.map_or_else(|| slots.iter().collect(), |slot| vec![slot]);
        if wanted.iter().all(is_whole) {
            return Some((TransferRole::Owner, wanted.into_iter().flat_map(nodes_of).collect()));
        }
        let is_to_go = self.is_leaving() || (kind == HintKind::Copy && self.owns(at));
        if !is_to_go && !table.is_lost(owed_to) {
            return None;
        }
        // One keeper in the place of another: every write stays on as many disks as it was acknowledged with.
        // Not because the node that it is owed to is given up: two keepers would send it back and forth.
        let refused_by = self.handoffs.walks.get(&owed_to).map_or(&[][..], |walk| walk.refused_by.as_slice());
        let is_free = |node: &NodeId| reached(node) && !refused_by.contains(node);
        if is_to_go && let Some(keeper) = self.fallbacks(table, at.1).find(is_free) {
            return Some((TransferRole::Keeper(owed_to), vec![keeper]));
        }
        // With as many slots as a write takes it has the copies that the keyspace promises, without the one that
        // is kept; the others get it from there. Where dead owners were given up and nobody is left to
        // keep anything, those that live are all there are: what moves must arrive before the dead ones'
        // copies can be rebuilt.
        let whole: Vec<&Slot> = slots.iter().filter(is_whole).collect();
        let living = slots.iter().filter(|slot| !nodes_of(slot).is_empty()).count();
        let is_all = (1..slots.len()).contains(&living)
            && table.fallbacks(at.1).iter().all(|&node| table.is_lost(node));
        let is_enough = whole.len() >= if is_all { w.min(living) } else { w };
        is_enough.then(|| (TransferRole::Owner, whole.into_iter().flat_map(nodes_of).collect()))
    }

    /// The next names of a shelf that are owed to a node, as many as make a piece, and the last
    /// name looked at.
    fn names_for(
        &self,
        shelf: Shard,
        owed_to: NodeId,
        after: Option<&Key>,
        walked: &mut usize,
    ) -> (Vec<(Key, Outline)>, Option<Key>) {
        let (mut names, mut last, mut bytes) = (Vec::new(), None, 0);
        let entries_max = self.handoffs.walks.get(&owed_to).map_or(ENTRIES_MAX, |walk| walk.entries_max);
        for (name, outline) in self.engine.walk(shelf, after) {
            if *walked >= HINTS_WALKED_PER_TURN || bytes > TRANSFER_CHUNK_BYTES || names.len() >= entries_max
            {
                break;
            }
            *walked += 1;
            last = Some(name.clone());
            if let Some((_, key)) = split_name(&name).filter(|&(node, _)| node == owed_to) {
                bytes += self.piece_bytes(shelf, &key, &outline);
                names.push((name, outline));
            }
        }
        (names, last)
    }

    /// Bytes that a hint takes on its way, about.
    fn piece_bytes(&self, shelf: Shard, key: &Key, outline: &Outline) -> usize {
        let values = |outline: &Outline| -> usize {
            outline.siblings().iter().map(|sibling| sibling.content.kind.value_bytes()).sum()
        };
        let own = match kind_of(shelf) {
            Some((HintKind::Debt, at)) => self.engine.outline(at, key).as_ref().map_or(0, values),
            Some((HintKind::Copy, _)) | None => values(outline),
        };
        64 + key.len() + own
    }

    /// The objects behind these names, if their values are in memory or have been read.
    fn gather(
        &mut self,
        kind: HintKind,
        shelf: Shard,
        at: Shard,
        names: Vec<(Key, Outline)>,
        loaded: &Loaded,
    ) -> Gathered {
        let (mut entries, mut sent, mut missing) = (Vec::new(), Vec::new(), Vec::new());
        for (name, outline) in names {
            let Some((_, key)) = split_name(&name) else { continue };
            let fetched = match kind {
                // Not whole, and not to be given to others before it is.
                HintKind::Debt if self.is_incomplete(at) => Fetched::Unreadable,
                HintKind::Copy => self.engine.read(shelf, &name, |_| true, loaded),
                HintKind::Debt => self.engine.read(at, &key, |_| true, loaded),
            };
            match fetched {
                Fetched::Whole(object) => entries.push((key, object)),
                // This node holds nothing of it any more: there is nothing to deliver.
                Fetched::Absent => {}
                Fetched::OnDisk(wanted) => {
                    missing.extend(wanted);
                    continue;
                }
                // An owner's own copy, which the others mend: for another time.
                Fetched::Unreadable if kind == HintKind::Debt && self.owns(at) => continue,
                // Nobody compares this one with theirs: the owners have to make up for it among
                // themselves.
                Fetched::Unreadable => {
                    self.drop_unreadable(shelf, &name, outline.context());
                    continue;
                }
            }
            sent.push(Sent { name, seen: outline.context().clone(), stamp: outline.highest_stamp() });
        }
        if missing.is_empty() { Gathered::Whole(entries, sent) } else { Gathered::OnDisk(missing) }
    }

    #[expect(clippy::too_many_arguments, reason = "the parts of a piece, whom it is for, and outputs")]
    fn send_piece(
        &mut self,
        now: Now,
        owed_to: NodeId,
        from: Cursor,
        entries: Vec<(Key, Object)>,
        sent: Vec<Sent>,
        (role, receivers): (TransferRole, Vec<NodeId>),
        out: &mut Vec<Output>,
    ) {
        let Some((_, at)) = kind_of(from.shelf) else { return };
        let Some(table) = self.table().cloned() else { return };
        let place = Place { keyspace: at.0, sector: at.1, conf_epoch: table.sector(at.1).conf_epoch };
        let durability =
            table.keyspaces.get(&at.0).map_or(Durability::Sync, |keyspace| keyspace.settings.durability);
        let mut awaited = Vec::new();
        let id = self.pending.reserve();
        for to in receivers {
            if to == self.me() {
                // In the log before the hint's end is.
                for (key, object) in &entries {
                    self.engine.merge(at, key, object, durability);
                }
                continue;
            }
            let message =
                PeerRequest::Transfer { role, place, fence: self.fences.adopted(), entries: entries.clone() };
            out.push(Output::Peer { to, lane: Lane::Bulk, request: id.into(), message });
            awaited.push(to);
        }
        if self.options.planted.is(Mutant::HintForgottenWhenSent) {
            sent.iter().for_each(|sent| self.forget_hint(from.shelf, &sent.name, (&sent.seen, sent.stamp)));
        }
        if let Some(walk) = self.handoffs.walks.get_mut(&owed_to) {
            walk.phase = Phase::Sending;
        }
        let is_to_be_kept = matches!(role, TransferRole::Keeper(_));
        let retry_at = now.mono.after_ms(TRANSFER_RETRY_MS);
        let piece = Box::new(Piece { owed_to, from, is_to_be_kept, sent, awaited, retry_at });
        if piece.awaited.is_empty() {
            // Nobody but this node is to have it, or nobody at all. The walk goes on later.
            self.pending.end(id);
            self.piece_arrived(now, &piece);
        } else {
            self.put_row_back(id, Row::Piece(piece));
        }
    }

    fn piece_arrived(&mut self, now: Now, piece: &Piece) {
        for sent in &piece.sent {
            self.forget_hint(piece.from.shelf, &sent.name, (&sent.seen, sent.stamp));
        }
        if let Some(walk) = self.handoffs.walks.get_mut(&piece.owed_to) {
            walk.phase = Phase::Idle(now.mono);
            walk.refused_by.clear();
            walk.entries_max = (walk.entries_max * 2).min(ENTRIES_MAX);
        }
    }

    /// A keeper does not take it: the next one is asked, or all of them for less of it. What nobody takes
    /// even by itself is left for the next walk, and holds up nothing that is behind it.
    fn piece_refused(&mut self, now: Now, piece: Piece, by: NodeId) {
        let Piece { owed_to, from, sent, .. } = piece;
        let Some((kind, at)) = kind_of(from.shelf) else { return };
        self.handoffs.walks.entry(owed_to).or_default().refused_by.push(by);
        let is_refused_by_all = self.receivers(kind, at, owed_to).is_none();
        let walk = self.handoffs.walks.entry(owed_to).or_default();
        walk.phase = Phase::Idle(now.mono);
        if is_refused_by_all {
            walk.refused_by.clear();
            if sent.len() <= 1 {
                // Where nobody has room, all that is kept may be refused, one by one: not without a pause.
                walk.phase = Phase::Idle(now.mono.after_ms(WATCH_MS));
                return self.look_soon(now);
            }
            walk.entries_max = sent.len() / 2;
        }
        walk.cursor = Some(from);
    }

    /// When the next walk is due, of those that would find somebody to receive what they find.
    pub(super) fn next_handoff(&self) -> Option<Instant> {
        let due = self.ledger.creditors().filter(|&node| self.can_receive(node));
        let phase = |node| self.handoffs.walks.get(&node).map_or(Phase::default(), |walk| walk.phase);
        let times = due.filter_map(|node| match phase(node) {
            Phase::Idle(at) => Some(at),
            Phase::Reading | Phase::Sending => None,
        });
        times.min()
    }

    pub(super) fn piece_reply(
        &mut self,
        now: Now,
        id: RowId,
        mut piece: Box<Piece>,
        from: NodeId,
        message: &PeerReply,
        out: &mut Vec<Output>,
    ) {
        if matches!(message, PeerReply::Stored { .. }) {
            piece.awaited.retain(|&node| node != from);
        }
        if piece.is_to_be_kept && matches!(message, PeerReply::Full | PeerReply::Overloaded) {
            self.pending.end(id);
            self.piece_refused(now, *piece, from);
            return self.hand_off(now, out);
        }
        if !piece.awaited.is_empty() {
            // Stale, behind, full or busy: it is sent again when its time comes.
            return self.put_row_back(id, Row::Piece(piece));
        }
        self.pending.end(id);
        self.piece_arrived(now, &piece);
        if self.can_receive(piece.owed_to) {
            self.hand_to(now, piece.owed_to, &Loaded::new(), out);
        }
    }

    pub(super) fn piece_lost(&mut self, now: Now, id: RowId, piece: Box<Piece>, peer: NodeId) {
        if piece.awaited.contains(&peer) {
            self.piece_wake(now, id, *piece);
        } else {
            self.put_row_back(id, Row::Piece(piece));
        }
    }

    /// It was not acknowledged in time: the walk goes on behind it, in a while.
    pub(super) fn piece_wake(&mut self, now: Now, id: RowId, piece: Piece) {
        self.pending.end(id);
        match piece.awaited.first() {
            Some(&keeper) if piece.is_to_be_kept => self.piece_refused(now, piece, keeper),
            Some(_) | None => {
                let walk = self.handoffs.walks.entry(piece.owed_to).or_default();
                walk.phase = Phase::Idle(now.mono.after_ms(HINT_RETRY_MS));
            }
        }
    }

    /// Values for a piece have been read, as far as they could be.
    pub(super) fn piece_loaded(&mut self, now: Now, owed_to: NodeId, loaded: &Loaded, out: &mut Vec<Output>) {
        let is_reading = |walk: &&Walk| walk.phase == Phase::Reading;
        if self.handoffs.walks.get(&owed_to).filter(is_reading).is_some() {
            self.hand_to(now, owed_to, loaded, out);
        }
    }

    /// Values for a piece could not be read just now.
    pub(super) fn piece_again(&mut self, now: Now, owed_to: NodeId) {
        self.walk_anew(now, owed_to);
    }
}
