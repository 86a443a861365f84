//! Delivers hints (Dynamo, section 4.6: hinted handoff).
//!
//! ```text
//! idle --hints are owed to a node, and have receivers--> a walk through the shelves of hints
//!   a batch of one shelf --> merged, synced, acknowledged by all receivers --> removed here; the walk goes on
//!   a batch that times out --> skipped; the walk goes on after a pause
//!   the end of the shelves --hints are left--> another walk after a pause
//! ```
//! There is one walk for each node that is owed hints, with one batch in flight. [`receivers`] says where a batch goes.
//!
//! A fallback refuses a batch if it has no room, or keeps one of the writes for another owner. Then the next fallback
//! is asked. If all refuse, and the owners cannot take it either, the batch is halved, down to a single hint, which is
//! left for the next walk.

mod receivers;

use super::bulk::{self, Batch, ENTRY_OVERHEAD_BYTES, value_bytes};
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{HINT_RETRY_MS, HINTS_WALKED_PER_TURN, TRANSFER_CHUNK_BYTES, WATCH_MS};
use crate::pending::{Event, RowId, Task};
use crate::replica::{FIRST_SHELF, HintKind, kind_of, split_name};
use gtstore_engine::{Loaded, Outline};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Epoch, Instant, Key, NodeId, Shard};
use gtstore_protocol::wire::peer::{PeerReply, Refusal, TransferRole};
use receivers::{Receivers, Refusals};
use std::collections::BTreeMap;

/// Hints in one batch.
const BATCH_HINTS_MAX: usize = 1024;

/// All deliveries from this node.
#[derive(Debug, Default)]
pub struct Handoffs {
    walks: BTreeMap<NodeId, Walk>,
    /// Whether this node has hints with objects for shards that it owns by the table of `epoch`. No such hints are
    /// added until the table changes.
    has_own_shards: bool,
    epoch: Epoch,
}

/// A pass over all stored hints, which delivers those for one node.
#[derive(Debug)]
struct Walk {
    owed_to: NodeId,
    phase: Phase,
    cursor: Cursor,
    /// Fallbacks that refused the next batch.
    refusals: Refusals,
    hints_max: usize,
}

#[derive(Debug)]
enum Phase {
    /// The walk goes on at this time.
    Idle(Instant),
    /// Values are being read from the disk.
    Reading(RowId),
    Sending(Delivery),
}

/// A position in a pseudo-shard of hints, just after the name `after`.
#[derive(Clone, Debug)]
struct Cursor {
    shelf: Shard,
    after: Option<Key>,
}

/// A batch in flight.
#[derive(Debug)]
struct Delivery {
    row: RowId,
    from: Cursor,
    is_to_fallback: bool,
    hints: Vec<Hint>,
    awaited: Vec<NodeId>,
}

/// A hint as it was read. It may have grown since.
#[derive(Debug)]
struct Hint {
    name: Key,
    key: Key,
    outline: Outline,
}

impl Handoffs {
    /// Continues every walk that is due.
    pub fn deliver(&mut self, env: &mut Env) {
        if self.epoch != env.base.view.epoch() {
            self.epoch = env.base.view.epoch();
            self.has_own_shards = env.replica.has_hinted_copies_of_own(&env.base.view);
        }
        let targets: Vec<NodeId> = env.replica.ledger.targets().collect();
        self.walks.retain(|node, walk| matches!(walk.phase, Phase::Sending(_)) || targets.contains(node));
        for node in targets {
            if self.due_at(node, env).is_some_and(|at| at <= env.now()) {
                self.walk_on(node, &Loaded::new(), env);
            }
        }
    }

    pub(super) fn on(&mut self, id: RowId, event: Event, env: &mut Env) {
        let Some(walk) = self.walks.values_mut().find(|walk| walk.row() == Some(id)) else { return };
        let owed_to = walk.owed_to;
        let Phase::Sending(delivery) = &mut walk.phase else {
            match event {
                Event::Loaded(Ok(loaded)) => self.walk_on(owed_to, &loaded, env),
                Event::Loaded(Err(_)) => *walk = Walk::new(owed_to, env.now().after_ms(HINT_RETRY_MS)),
                Event::Reply(..) | Event::Lost(..) | Event::Durable | Event::TableChanged | Event::Due => {}
            }
            return;
        };
        match event {
            Event::Reply(from, PeerReply::Stored { .. }) => {
                delivery.awaited.retain(|&node| node != from);
                if walk.end_if_arrived(env) && self.has_receivers(owed_to, env) {
                    self.walk_on(owed_to, &Loaded::new(), env);
                }
            }
            Event::Reply(from, PeerReply::Refused(refusal @ (Refusal::Full | Refusal::Overloaded)))
                if delivery.is_to_fallback =>
            {
                walk.refusals.lasting.extend((refusal == Refusal::Full).then_some(from));
                walk.fail(env);
                self.deliver(env);
            }
            Event::Lost(peer, Lane::Bulk) if delivery.awaited.contains(&peer) => walk.fail(env),
            Event::Due => walk.fail(env),
            // After any other refusal the batch times out.
            Event::Reply(..) | Event::Lost(..) | Event::Loaded(_) | Event::Durable | Event::TableChanged => {}
        }
    }

    /// When the next walk is due.
    pub fn wake(&self, env: &Env) -> Option<Instant> {
        env.replica.ledger.targets().filter_map(|node| self.due_at(node, env)).min()
    }

    fn walk_on(&mut self, owed_to: NodeId, loaded: &Loaded, env: &mut Env) {
        let walk = self.walks.entry(owed_to).or_insert_with(|| Walk::new(owed_to, env.now()));
        if !walk.step(loaded, env) {
            *walk = Walk::new(owed_to, env.now().after_ms(HINT_RETRY_MS));
            self.has_own_shards = self.has_own_shards && env.replica.has_hinted_copies_of_own(&env.base.view);
        }
    }

    fn due_at(&self, node: NodeId, env: &Env) -> Option<Instant> {
        let at = match self.walks.get(&node).map(|walk| &walk.phase) {
            None => Instant::default(),
            Some(Phase::Idle(at)) => *at,
            Some(Phase::Reading(_) | Phase::Sending(_)) => return None,
        };
        self.has_receivers(node, env).then_some(at)
    }

    /// Whether a walk for a node can find receivers: the node replies, or others may take its hints. Hints owed to a
    /// former member, or to this node as a former owner, go to the present owners.
    fn has_receivers(&self, node: NodeId, env: &Env) -> bool {
        env.peers.is_well(node, Lane::Bulk)
            || self.has_own_shards
            || env.spares_hints(node)
            || env.base.view.is_leaving()
            || env.table().is_some_and(|table| table.is_lost(node))
            || env.base.view.other_members().all(|member| member != node)
    }
}

impl Cursor {
    const START: Self = Self { shelf: FIRST_SHELF, after: None };
}

impl Walk {
    fn new(owed_to: NodeId, due_at: Instant) -> Self {
        let phase = Phase::Idle(due_at);
        Self {
            owed_to,
            phase,
            cursor: Cursor::START,
            refusals: Refusals::default(),
            hints_max: BATCH_HINTS_MAX,
        }
    }

    /// Sends the next batch, has it read, or pauses after a turn's share of hints. Returns false at the end.
    fn step(&mut self, loaded: &Loaded, env: &mut Env) -> bool {
        let mut budget = HINTS_WALKED_PER_TURN;
        for shelf in env.replica.engine.places(self.cursor.shelf).collect::<Vec<_>>() {
            let Some((kind, shard)) = kind_of(shelf) else { continue };
            let from =
                Cursor { shelf, after: self.cursor.after.clone().filter(|_| shelf == self.cursor.shelf) };
            if kind == HintKind::Debt && env.spares_hints(self.owed_to) {
                if self.drop_debts(&from, &mut budget, env) {
                    continue;
                }
                return true;
            }
            let Some(receivers) = receivers::choose(shelf, self.owed_to, &self.refusals, env) else {
                continue;
            };
            let (mut hints, next) = self.next_hints(&from, &mut budget, env);
            let mut batch = Batch::default();
            hints.retain(|hint| hint.read((shelf, kind, shard), &mut batch, loaded, env));
            if batch.needs_disk() {
                self.cursor = from;
                self.phase = Phase::Reading(batch.load(Task::Handoff, loaded, env));
                return true;
            }
            if !batch.entries.is_empty() {
                self.cursor = next;
                self.phase = Phase::Sending(Delivery::send(batch, shard, receivers, (from, hints), env));
                // This node may be the only receiver.
                self.end_if_arrived(env);
                return true;
            }
            // Any hints that are left here only name keys which no longer exist, so there is nothing to deliver.
            remove(shelf, &hints, env);
            if budget == 0 {
                (self.cursor, self.phase) = (next, Phase::Idle(env.now()));
                return true;
            }
        }
        false
    }

    /// Drops one shard's key-only hints for a node that is excluded from reaping. That is safe, since they count toward
    /// no quorum. Returns false if the walk pauses there.
    fn drop_debts(&mut self, from: &Cursor, budget: &mut usize, env: &mut Env) -> bool {
        let names: Vec<Key> = env
            .replica
            .engine
            .names(from.shelf, from.after.as_ref())
            .take(*budget)
            .map(Key::copy_from_slice)
            .collect();
        *budget -= names.len();
        for name in names.iter().filter(|name| split_name(name).is_some_and(|(node, _)| node == self.owed_to))
        {
            env.replica.drop_hint(from.shelf, name, &env.base.view);
        }
        if *budget == 0 {
            self.cursor = Cursor { shelf: from.shelf, after: names.last().cloned() };
            self.phase = Phase::Idle(env.now());
        }
        *budget > 0
    }

    /// The hints for the next batch, and the position after them.
    fn next_hints(&self, from: &Cursor, budget: &mut usize, env: &Env) -> (Vec<Hint>, Cursor) {
        let (engine, mut hints, mut next, mut bytes) = (&env.replica.engine, Vec::new(), from.clone(), 0);
        for (name, outline) in engine.walk(from.shelf, from.after.as_ref()) {
            if *budget == 0 || bytes > TRANSFER_CHUNK_BYTES || hints.len() >= self.hints_max {
                break;
            }
            *budget -= 1;
            next.after = Some(name.clone());
            let Some((_, key)) = split_name(&name).filter(|(node, _)| *node == self.owed_to) else {
                continue;
            };
            bytes += ENTRY_OVERHEAD_BYTES + key.len();
            bytes += match kind_of(from.shelf) {
                Some((HintKind::Debt, shard)) => engine.outline(shard, &key).as_ref().map_or(0, value_bytes),
                Some((HintKind::Copy, _)) | None => value_bytes(&outline),
            };
            hints.push(Hint { name, key, outline });
        }
        (hints, next)
    }

    /// Removes the batch's hints if all receivers have acknowledged it. Returns whether they have.
    fn end_if_arrived(&mut self, env: &mut Env) -> bool {
        let Phase::Sending(delivery) = &self.phase else { return false };
        if !delivery.awaited.is_empty() {
            return false;
        }
        env.base.pending.end(delivery.row);
        remove(delivery.from.shelf, &delivery.hints, env);
        self.phase = Phase::Idle(env.now());
        self.refusals = Refusals::default();
        self.hints_max = (self.hints_max * 2).min(BATCH_HINTS_MAX);
        true
    }

    /// Handles a batch in flight that was refused or lost, or has timed out.
    fn fail(&mut self, env: &mut Env) {
        let now = env.now();
        let Phase::Sending(delivery) = std::mem::replace(&mut self.phase, Phase::Idle(now)) else { return };
        env.base.pending.end(delivery.row);
        if !delivery.is_to_fallback {
            // The walk goes on with another batch, which the fallbacks may take.
            self.refusals.lasting.clear();
            self.phase = Phase::Idle(now.after_ms(HINT_RETRY_MS));
            return;
        }
        self.refusals.by.extend(delivery.awaited);
        if receivers::choose(delivery.from.shelf, self.owed_to, &self.refusals, env).is_none() {
            self.refusals = Refusals::default();
            if delivery.hints.len() <= 1 {
                // Pause before the next batch. If no fallback has room, every hint is refused one by one, and the walk
                // would otherwise send them all without a break.
                self.phase = Phase::Idle(now.after_ms(WATCH_MS));
                return env.peers.schedule.check_soon(now);
            }
            self.hints_max = delivery.hints.len() / 2;
        }
        self.cursor = delivery.from;
    }

    fn row(&self) -> Option<RowId> {
        match self.phase {
            Phase::Idle(_) => None,
            Phase::Reading(row) | Phase::Sending(Delivery { row, .. }) => Some(row),
        }
    }
}

impl Delivery {
    fn send(
        batch: Batch,
        shard: Shard,
        to: Receivers,
        (from, hints): (Cursor, Vec<Hint>),
        env: &mut Env,
    ) -> Self {
        if to.nodes.contains(&env.me()) {
            // This node is a receiver itself. The objects go into its log before the hints are removed, so a crash
            // cannot lose both.
            for (key, object) in &batch.entries {
                env.replica.engine.merge(shard, key, object, env.base.view.durability(shard.0));
            }
        }
        let awaited: Vec<NodeId> = to.nodes.into_iter().filter(|&node| node != env.me()).collect();
        let message = batch.into_message(to.role, env.base.view.place(shard), env);
        let row = bulk::send(Task::Handoff, &awaited, message, env);
        if env.is_planted(Mutant::HintForgottenWhenSent) {
            remove(from.shelf, &hints, env);
        }
        Self { row, from, is_to_fallback: matches!(to.role, TransferRole::Fallback(_)), hints, awaited }
    }
}

impl Hint {
    /// Adds the hint's object to a batch. Returns false if it is unreadable.
    fn read(
        &self,
        (shelf, kind, shard): (Shard, HintKind, Shard),
        batch: &mut Batch,
        loaded: &Loaded,
        env: &mut Env,
    ) -> bool {
        let is_readable = match kind {
            HintKind::Copy => batch.read_as(&self.key, (shelf, &self.name), loaded, env),
            HintKind::Debt => !env.replica.is_incomplete(shard) && batch.read(shard, &self.key, loaded, env),
        };
        // Anti-entropy repairs an owner's own copy, so a hint that only names its key can wait. Nothing repairs any
        // other hint.
        let stays = is_readable || (kind == HintKind::Debt && env.base.view.owns(shard));
        if !stays && let Some(owed_to) = env.replica.drop_hint(shelf, &self.name, &env.base.view) {
            log::error!("a hint for node {owed_to} cannot be read from the disk, and is dropped");
        }
        is_readable
    }
}

fn remove(shelf: Shard, hints: &[Hint], env: &mut Env) {
    for hint in hints {
        env.replica.remove_delivered(shelf, &hint.name, &hint.outline, &env.base.view);
    }
}
