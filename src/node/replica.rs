//! The replica: stores and tells one copy, when sender and receiver agree on who owns the sector.
//!
//! Also the dispatch of everything else that a peer asks.

use super::anti_entropy::Fetching;
use super::io::Output;
use super::load::{Then, Waiting};
use super::{Ack, Node, ReplyTo, Row, Taken, WriteName};
use crate::engine::{Fetched, Loaded, Outline, Ticket, Wanted};
use crate::mutant::Mutant;
use crate::ring::{Durability, KeyspaceSettings, Table};
use crate::types::{ConnId, Dot, Epoch, Fence, Instant, Key, NodeId, Now, OpId, RequestId, Shard};
use crate::version::{Content, Object};
use crate::wire::peer::{PeerReply, PeerRequest, Place, Standing, TimeLeft, TransferRole};
use std::sync::Arc;

/// A peer's question for what is held of a key.
#[derive(Debug)]
pub(super) struct Tell {
    pub(super) conn: ConnId,
    pub(super) request: RequestId,
    place: Place,
    key: Key,
    /// Of the asker's own copy: one that is equal need not be sent.
    digest: Option<u64>,
    /// What is asked for is what this node keeps for others.
    kept: bool,
    deadline: Instant,
}

impl Node {
    pub(super) fn on_peer(
        &mut self,
        now: Now,
        conn: ConnId,
        from: NodeId,
        request: RequestId,
        message: PeerRequest,
        out: &mut Vec<Output>,
    ) {
        let reply = match message {
            PeerRequest::Introduce { lives } => self.meet(from, &lives),
            PeerRequest::Forward { time_left, begin_ms, request: data } => {
                let begin = TimeLeft { ttl_ms: begin_ms, ..time_left };
                let in_time = self.freshness.deadline(conn, now.mono, begin).is_some();
                let deadline = self.freshness.deadline(conn, now.mono, time_left).filter(|_| in_time);
                return self.begin(now, ReplyTo::Forwarder { conn, request }, data, deadline, out);
            }
            PeerRequest::Store { time_left, place, fence, key, object, write, owed_to } => {
                // An owner's own copy is merged however late it is, although nobody waits for the answer any
                // more. Its coordinator takes it for sent, and owes it to nobody: left out, it would have
                // to be found and fetched by comparing copies, which costs far more. So no work is shed
                // by that; what a node cannot do is refused before it has begun (`admission`), or when the
                // disk is behind.
                let in_time = self.freshness.deadline(conn, now.mono, time_left).is_some();
                if !in_time && owed_to.is_some() {
                    return;
                }
                match (self.passes(fence), owed_to) {
                    (Err(refusal), _) => Some(refusal),
                    (Ok(()), None) => self.store_copy(now, (conn, request), place, &key, &object, write),
                    (Ok(()), Some(owed_to)) => {
                        self.store_hints((conn, request), (place, fence), &[(key, object)], owed_to, false)
                    }
                }
            }
            PeerRequest::Read { time_left, place, key, digest, kept, fence } => {
                let Some(deadline) = self.freshness.deadline(conn, now.mono, time_left) else { return };
                if kept && fence > self.fences.adopted() {
                    // What is kept here may have been read before that fence.
                    return out.push(Output::PeerReply { conn, request, message: PeerReply::Overloaded });
                }
                let tell = Tell { conn, request, place, key, digest, kept, deadline };
                self.tell_copy(tell, &Loaded::new())
            }
            PeerRequest::Transfer { role, place, fence, entries } => match (self.passes(fence), role) {
                (Err(refusal), _) => Some(refusal),
                // The other keeper would forget its copy: of two there would be one.
                (Ok(()), TransferRole::Keeper(owed_to))
                    if self.keeps_for_another(place, &entries, owed_to) =>
                {
                    Some(PeerReply::Full)
                }
                (Ok(()), TransferRole::Keeper(owed_to)) => {
                    self.store_hints((conn, request), (place, fence), &entries, owed_to, true)
                }
                (Ok(()), TransferRole::Owner | TransferRole::NewOwner) => {
                    self.store_chunk((conn, request), role, place, &entries)
                }
            },
            PeerRequest::Doubt { place } => self.take_doubt((conn, request), place, out),
            PeerRequest::Settle { reap, fence, places } => {
                let (reply, ticket) = self.settle((reap, fence), &places, out);
                match ticket {
                    Some(ticket) => self.hold_reply((conn, request), ticket, Durability::Sync, reply),
                    None => Some(reply),
                }
            }
            PeerRequest::RaiseFence { round, step, fence, sectors } => {
                let (reply, ticket) = self.raise_fence(from, (round, step, fence), &sectors, out);
                self.hold_reply((conn, request), ticket, Durability::Sync, reply)
            }
            PeerRequest::Probe { epoch } => {
                self.compare_epoch(from, epoch, out);
                Some(PeerReply::Alive(self.own_saying()))
            }
            PeerRequest::AskAfter { node } => {
                Some(PeerReply::Heard { node, ms_ago: self.peers.heard_ms_ago(node, now.mono) })
            }
            PeerRequest::Gossip { rumors } => {
                self.hear_rumors(&rumors, out);
                Some(PeerReply::Gossip { rumors: self.rumors() })
            }
            PeerRequest::Compare { places } => Some(self.compare_roots(&places)),
            PeerRequest::List { place, leaves, listed } => Some(self.compare_lists(place, &leaves, &listed)),
            PeerRequest::Fetch { place, keys } => {
                self.tell_objects(now, Fetching::new((conn, request), place, keys), &Loaded::new())
            }
            PeerRequest::FetchTable => self.view.as_ref().map(|view| PeerReply::Table(view.bytes.clone())),
            PeerRequest::FetchChanges { since } => self.view.as_ref().map(|view| match view.changes(since) {
                Some(changes) => PeerReply::Changes(changes),
                None => PeerReply::Table(view.bytes.clone()),
            }),
            PeerRequest::PushTable(bytes) => return self.adopt_bytes(now, bytes, out),
            PeerRequest::PushChanges(changes) => return self.changes_told(now, from, &changes, out),
        };
        if let Some(message) = reply {
            out.push(Output::PeerReply { conn, request, message });
        }
    }

    /// Whether a data message may be acted on: both sides must have the sector's present owners,
    /// and this node must be one of them.
    pub(super) fn agree(&self, place: Place, key: Option<&Key>) -> Result<KeyspaceSettings, PeerReply> {
        let settings = self.agree_on(place, key)?;
        let is_owner = self.table().is_some_and(|table| {
            let mut owners = table.sector(place.sector).nodes(usize::from(settings.n));
            owners.any(|node| node == self.me())
        });
        if is_owner || self.options.planted.is(Mutant::AcceptOldOwners) {
            Ok(settings)
        } else {
            Err(self.stale())
        }
    }

    /// Whether its own copy of a place is not whole, and so nothing is answered or coordinated from it.
    pub(super) fn withholds(&self, at: Shard) -> bool {
        self.is_incomplete(at) && !self.options.planted.is(Mutant::ServeQuarantined)
    }

    /// Whether this node is an owner of a place by the table in force.
    pub(super) fn owns(&self, (keyspace, sector): Shard) -> bool {
        let n = |table: &Arc<Table>| Some(usize::from(table.keyspaces.get(&keyspace)?.settings.n));
        let owners =
            self.table().and_then(|table| Some((table.sectors.get(usize::from(sector.0))?, n(table)?)));
        owners.is_some_and(|(owners, n)| owners.nodes(n).any(|node| node == self.me()))
    }

    fn stale(&self) -> PeerReply {
        PeerReply::Stale(self.table().map_or(Epoch(0), |table| table.epoch))
    }

    /// Whether both sides have the sector's present owners, whoever they are.
    fn agree_on(&self, place: Place, key: Option<&Key>) -> Result<KeyspaceSettings, PeerReply> {
        let Some(table) = self.table() else { return Err(PeerReply::Behind(Epoch(0))) };
        let owners = table.sector(place.sector);
        if place.conf_epoch < owners.conf_epoch && !self.options.planted.is(Mutant::AcceptOldOwners) {
            return Err(PeerReply::Stale(table.epoch));
        }
        if place.conf_epoch > owners.conf_epoch {
            return Err(PeerReply::Behind(table.epoch));
        }
        let Some(keyspace) = table.keyspaces.get(&place.keyspace) else {
            return Err(PeerReply::Behind(table.epoch));
        };
        let right_sector = key.is_none_or(|key| table.sector_of(key) == place.sector);
        if right_sector { Ok(keyspace.settings) } else { Err(PeerReply::Stale(table.epoch)) }
    }

    /// Keeps writes for an owner that is away, being none itself. What `comes_from_keeper` may be owed to a
    /// former owner: until the present ones can have it.
    fn store_hints(
        &mut self,
        to: (ConnId, RequestId),
        (place, fence): (Place, Fence),
        entries: &[(Key, Object)],
        owed_to: NodeId,
        comes_from_keeper: bool,
    ) -> Option<PeerReply> {
        // What it will hand over is to be behind the fence that it marks it with, or that fence is not to
        // be enforced.
        if fence < self.fences.adopted() {
            self.fences.void_round();
        }
        let settings = match self.agree_on(place, None) {
            Ok(settings) => settings,
            Err(refusal) => return Some(refusal),
        };
        let table = Arc::clone(self.table()?);
        let owners: Vec<NodeId> = table.sector(place.sector).nodes(usize::from(settings.n)).collect();
        let is_here = entries.iter().all(|(key, _)| table.sector_of(key) == place.sector);
        let may_be_owed = comes_from_keeper || owners.contains(&owed_to);
        if !is_here || !may_be_owed || owners.contains(&self.me()) {
            return Some(self.stale());
        }
        if self.engine.is_disk_behind(settings.durability) {
            return Some(PeerReply::Overloaded);
        }
        let mut ticket = Ticket::default();
        for (key, object) in entries {
            if !self.may_keep_hints() || !self.has_space_for(object, None, settings.durability) {
                return Some(PeerReply::Full);
            }
            let Some(kept) = self.keep_copy(place, key, object, owed_to, settings.durability) else {
                return Some(PeerReply::Full);
            };
            ticket = ticket.max(kept.ticket);
        }
        let early = self.options.planted.is(Mutant::HintBeforeDurable);
        let durability = if early { Durability::Memory } else { settings.durability };
        self.hold_reply(to, ticket, durability, PeerReply::Stored { standing: Standing::Highest })
    }

    /// Tells what is kept of a key for owners that are away.
    fn tell_kept(&mut self, tell: Tell, loaded: &Loaded) -> Option<PeerReply> {
        if let Err(refusal) = self.agree_on(tell.place, Some(&tell.key)) {
            return Some(refusal);
        }
        match self.kept_copies(tell.place, &tell.key, loaded) {
            Fetched::Whole(object) => Some(PeerReply::Held(object)),
            Fetched::OnDisk(wanted) => self.tell_later(tell, loaded, wanted),
            // Of what owners hold it knows nothing.
            Fetched::Absent | Fetched::Unreadable => Some(PeerReply::Absent { vouched: false }),
        }
    }

    fn tell_later(&mut self, tell: Tell, loaded: &Loaded, wanted: Vec<Wanted>) -> Option<PeerReply> {
        if self.pending.is_full() {
            return Some(PeerReply::Overloaded);
        }
        let deadline = tell.deadline;
        let tell = Tell { key: Key::copy_from_slice(&tell.key), ..tell };
        self.wait_for(Waiting::new(Then::Tell(tell), loaded.clone(), deadline), wanted);
        None
    }

    /// Merges a copy; the acknowledgement goes once it is durable. Returns an answer to give now.
    fn store_copy(
        &mut self,
        now: Now,
        to: (ConnId, RequestId),
        place: Place,
        key: &Key,
        object: &Object,
        write: Option<(OpId, Dot)>,
    ) -> Option<PeerReply> {
        let settings = match self.agree(place, Some(key)) {
            Ok(settings) => settings,
            Err(refusal) => return Some(refusal),
        };
        let at = place.shard();
        if self.is_outdated(at) {
            // What it has is about to be replaced by another owner's copy.
            return Some(PeerReply::Overloaded);
        }
        if self.options.planted.is(Mutant::DropReplicaWrite) {
            return Some(PeerReply::Stored { standing: Standing::Highest });
        }
        if self.engine.is_disk_behind(settings.durability) {
            return Some(PeerReply::Overloaded);
        }
        if !self.has_space_for(object, write.map(|(_, dot)| dot), settings.durability) {
            return Some(PeerReply::Full);
        }
        self.clock.observe(object.highest_stamp(), now.wall);
        let name = |op| WriteName::new(op, place.keyspace, key);
        let repeated = write.is_some_and(|(op, dot)| !self.remember(name(op), dot));
        let merged = self.engine.merge(at, key, object, settings.durability);
        let standing = match write {
            Some(_) if repeated => Standing::Repeated,
            Some((_, dot)) if !merged.replaced => {
                let held = self.engine.outline(at, key);
                held.map_or(Standing::Highest, |held| standing_of(&held, object, dot))
            }
            // There is nothing beside it.
            Some(_) | None => Standing::Highest,
        };
        if self.options.planted.is(Mutant::ForgetTombstones)
            && object.siblings().iter().all(|sibling| sibling.content == Content::Tombstone)
        {
            self.engine.forget(at, key, object.context(), settings.durability);
        }
        let unwaited = !merged.changed && self.options.planted.is(Mutant::AckUnchangedAtOnce);
        let durability = if unwaited { Durability::Memory } else { settings.durability };
        self.hold_reply(to, merged.ticket, durability, PeerReply::Stored { standing })
    }

    /// Remembers a write's dot. False if it is known under another, by another attempt elsewhere.
    fn remember(&mut self, name: WriteName, dot: Dot) -> bool {
        let new = Taken { dot, row: None };
        match self.ops.insert_new(name, new) {
            // Of one coordinator: the same, or written once more above what it was below.
            Some(taken) if taken.dot.actor != dot.actor => {
                if let Some(Row::Put(row)) = taken.row.and_then(|id| self.pending.get_mut(id)) {
                    row.forbid_raise();
                }
                false
            }
            Some(taken) => {
                *taken = new;
                true
            }
            None => true,
        }
    }

    pub(super) fn hold_reply(
        &mut self,
        (conn, request): (ConnId, RequestId),
        ticket: Ticket,
        durability: Durability,
        message: PeerReply,
    ) -> Option<PeerReply> {
        let durability =
            if self.options.planted.is(Mutant::AckBeforeDurable) { Durability::Memory } else { durability };
        match self.hold(ticket, durability, Ack::Peer { conn, request, message })? {
            Ack::Peer { message, .. } => Some(message),
            Ack::Own(_) => None,
        }
    }

    /// Holds an acknowledgement of a copy until it may go; gives it back if that is now.
    ///
    /// What lives in memory alone waits for the table in force to be durable. The next life doubts what it has
    /// of the places that its table names: with an earlier one it would take an empty copy for whole.
    pub(super) fn hold(&mut self, ticket: Ticket, durability: Durability, ack: Ack) -> Option<Ack> {
        let (ticket, durability) = match (durability, &self.view) {
            // A file that was replaced is durable as soon as it is written.
            (Durability::Memory, Some(view)) => (view.ticket, Durability::Os),
            (Durability::Memory, None) | (Durability::Os | Durability::Sync, _) => (ticket, durability),
        };
        self.gate.hold(&self.engine, ticket, durability, ack)
    }

    /// Tells what is held of a key, now or when its values have been read from the disk.
    pub(super) fn tell_copy(&mut self, tell: Tell, loaded: &Loaded) -> Option<PeerReply> {
        if tell.kept {
            return self.tell_kept(tell, loaded);
        }
        let place = tell.place.shard();
        let settings = match self.agree(tell.place, Some(&tell.key)) {
            Ok(settings) => settings,
            Err(refusal) => return Some(refusal),
        };
        if self.withholds(place) {
            return Some(PeerReply::Unreadable);
        }
        let Some(outline) = self.engine.outline(place, &tell.key) else {
            return Some(PeerReply::Absent { vouched: self.vouches(place, settings.durability) });
        };
        if outline.siblings().iter().any(|sibling| sibling.is_lost(self.now.wall)) {
            // Not "the same", although the writes are: the asker is to send what we lack.
            return Some(PeerReply::Unreadable);
        }
        if tell.digest == Some(self.digest(&outline, &tell.key)) {
            return Some(PeerReply::Same);
        }
        match self.engine.read(place, &tell.key, |_| true, loaded) {
            Fetched::Whole(object) => Some(PeerReply::Held(object)),
            Fetched::OnDisk(wanted) => self.tell_later(tell, loaded, wanted),
            Fetched::Absent | Fetched::Unreadable => Some(PeerReply::Unreadable),
        }
    }

    /// Merges a piece of a sector: of one that is moving here, or of what this node lacks.
    fn store_chunk(
        &mut self,
        to: (ConnId, RequestId),
        role: TransferRole,
        place: Place,
        entries: &[(Key, Object)],
    ) -> Option<PeerReply> {
        let settings = match self.agree(place, None) {
            Ok(settings) => settings,
            Err(refusal) => return Some(refusal),
        };
        let at = place.shard();
        if self.engine.is_disk_behind(settings.durability) || self.is_outdated(at) {
            return Some(PeerReply::Full);
        }
        if role == TransferRole::NewOwner
            && self.keeps_copies_of(at)
            && !self.options.planted.is(Mutant::OwnBesideKept)
        {
            // Its own copy beside what it keeps for an owner that is away would be two on one disk, and the
            // old owner's would go. What it keeps is on its way to the others.
            return Some(PeerReply::Full);
        }
        // A moved copy is synced whatever the keyspace's own durability: the old one will be given up.
        let early = self.options.planted.is(Mutant::ChunkBeforeDurable);
        let durability = match settings.durability {
            Durability::Sync | Durability::Os if !early => Durability::Sync,
            Durability::Sync | Durability::Os | Durability::Memory => Durability::Memory,
        };
        let (mut ticket, mut all) = (Ticket::default(), true);
        for (key, object) in entries {
            // An owner's copies were counted when the table was made: they may go below the reserve.
            if self.takes_copy(object, settings.durability) {
                ticket = ticket.max(self.engine.merge(at, key, object, durability).ticket);
            } else {
                all = false;
            }
        }
        if !all {
            return Some(PeerReply::Full);
        }
        self.hold_reply(to, ticket, durability, PeerReply::Stored { standing: Standing::Highest })
    }
}

/// How the write `dot`, which `object` brings, stands among what is held. A write that is no
/// longer held has been seen and replaced by somebody, and must not be written over that.
fn standing_of(held: &Outline, object: &Object, dot: Dot) -> Standing {
    let unknown = held.siblings().iter().filter(|sibling| !object.context().covers(sibling.dot));
    match unknown.map(|sibling| sibling.stamp).max() {
        // An equal stamp wins too, if its actor is higher.
        Some(stamp) if held.has(dot) && stamp >= object.highest_stamp() => Standing::Below(stamp),
        Some(_) | None => Standing::Highest,
    }
}
