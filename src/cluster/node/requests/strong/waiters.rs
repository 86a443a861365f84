//! Wakes blocked Redis commands, at the leader of their keys (`docs/design/blocking.md`).
//!
//! ```text
//! the port's notes --> each key's leader: its lines --a flight with the key has landed--> the ids of those to wake
//! ```
//! Lines are only in memory. They decide when a command is tried, and a lost one costs its waiters time and their
//! order.

use super::Strong;
use super::cell::{Cells, State};
use super::line::{Line, Origin};
use crate::limits::{WAITER_TURN_MS, WAITERS_MAX};
use crate::node::base::{Asker, NO_ROW};
use crate::node::env::Env;
use crate::node::io::{Lane, Output};
use crate::register::Register;
use crate::values::commands::count_awaited;
use bytes::Bytes;
use gtstore_engine::HashedKey;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Instant, Key, KeyspaceId, NodeId};
use gtstore_protocol::wire::peer::{Awaited, ClusterReply, PeerRequest, WAIT_NOTES_MAX, WaitNote};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Waiters {
    lines: BTreeMap<Key, Vec<(KeyspaceId, Awaited, Line)>>,
    /// The waiters in all of them.
    count: usize,
    /// The keys whose values or lines have changed since the last [`wake`](Self::wake).
    changed: BTreeSet<Key>,
    /// When leases and turns are next looked at.
    pub(super) look_at: Option<Instant>,
}

impl Strong {
    /// Passes the notes of this node's Redis port to the leaders of their keys. Without a link they are dropped.
    pub fn send_wait_notes(&mut self, notes: Vec<WaitNote>, env: &mut Env) {
        let mut by_leader: BTreeMap<NodeId, Vec<WaitNote>> = BTreeMap::new();
        for note in notes {
            let shard = env.table().map(|table| (note.keyspace, table.sector_of(&note.key)));
            if let Some(leader) = shard.and_then(|shard| env.acting_leader_of(shard)) {
                by_leader.entry(leader).or_default().push(note);
            }
        }
        for (leader, notes) in by_leader {
            if leader == env.me() {
                self.on_wait_notes((leader, None), notes, env);
            } else if env.reaches(leader) {
                for notes in notes.chunks(WAIT_NOTES_MAX) {
                    env.base.notify(leader, Lane::Foreground, PeerRequest::Wait(notes.to_vec()));
                }
            }
        }
    }

    /// Takes the notes of a node, which may be this one.
    pub fn on_wait_notes(&mut self, origin: Origin, notes: Vec<WaitNote>, env: &mut Env) {
        let waiters = &mut self.leader.waiters;
        notes.into_iter().for_each(|note| waiters.take_note(origin, &note, env));
        waiters.wake(&self.leader.cells, env);
    }
}

impl Waiters {
    /// A flight with this key has landed.
    #[inline]
    pub(super) fn note_change(&mut self, key: &[u8]) {
        if let Some((key, _)) = self.lines.get_key_value(key) {
            self.changed.insert(key.clone());
        }
    }

    /// The elements of a key that a waiter's pop must leave to those ahead of it.
    pub(super) fn ahead_of(&self, name: (KeyspaceId, Awaited), key: &[u8], waiter: u64, env: &Env) -> usize {
        let line = self.lines.get(key).and_then(|lines| lines.iter().find(|it| (it.0, it.1) == name));
        let line = line.filter(|_| !env.is_planted(Mutant::OvertakeWaiters));
        line.map_or(0, |(.., line)| line.ahead_of(waiter, |node| env.reaches(node)))
    }

    /// Wakes the waiters for which the changed keys have something.
    #[inline]
    pub(super) fn wake(&mut self, cells: &Cells, env: &mut Env) {
        if self.changed.is_empty() {
            return;
        }
        let mut woken: BTreeMap<Origin, Vec<u64>> = BTreeMap::new();
        for key in std::mem::take(&mut self.changed) {
            for (keyspace, awaited, line) in self.lines.get_mut(&key).into_iter().flatten() {
                let wake = |origin, id| woken.entry(origin).or_default().push(id);
                review(line, (*keyspace, &key, *awaited), cells, env, wake);
            }
        }
        for ((_, conn), ids) in woken {
            let Some(conn) = conn else {
                env.base.out.push(Output::Woken(ids));
                continue;
            };
            for ids in ids.chunks(WAIT_NOTES_MAX) {
                env.base.reply(Asker { conn, request: NO_ROW }, ClusterReply::Woken(ids.to_vec()));
            }
        }
    }

    /// Ends the leases and turns that are over, if it is time.
    pub(super) fn tick(&mut self, cells: &Cells, env: &mut Env) {
        let now = env.now();
        if self.look_at.take_if(|at| *at <= now).is_none() || env.is_planted(Mutant::AwaitSilentWaiter) {
            return;
        }
        self.count = 0;
        self.lines.retain(|key, lines| {
            lines.retain_mut(|(.., line)| {
                self.changed.extend(line.expire(now).then(|| key.clone()));
                self.count += line.len();
                line.len() > 0
            });
            !lines.is_empty()
        });
        self.look_at = (self.count > 0).then(|| now.after_ms(WAITER_TURN_MS));
        self.wake(cells, env);
    }

    fn take_note(&mut self, origin: Origin, note: &WaitNote, env: &Env) {
        let (name, is_full) = ((note.keyspace, note.awaited), self.count >= WAITERS_MAX);
        let is_known = env.table().is_some_and(|table| table.keyspaces.contains_key(&note.keyspace));
        let may_add = note.waited_us.is_some() && !is_full && is_known && note.keyspace.is_strong();
        if may_add && !self.lines.contains_key(&note.key) {
            // A slice would keep the whole receive buffer alive.
            self.lines.insert(Key::copy_from_slice(&note.key), Vec::new());
        }
        let Some(lines) = self.lines.get_mut(&note.key) else { return };
        if may_add && !lines.iter().any(|it| (it.0, it.1) == name) {
            lines.push((note.keyspace, note.awaited, Line::default()));
        }
        let Some((.., line)) = lines.iter_mut().find(|it| (it.0, it.1) == name) else { return };
        let others = self.count - line.len();
        match note.waited_us {
            Some(us) if may_add || line.has(note.waiter) => line.enter(note.waiter, origin, us, env.now()),
            Some(_) => {}
            None => line.leave(note.waiter, origin.0),
        }
        self.count = others + line.len();
        lines.retain(|(.., line)| line.len() > 0);
        if lines.is_empty() {
            self.lines.remove(&note.key);
        }
        self.note_change(&note.key);
        self.look_at.get_or_insert(env.now().after_ms(WAITER_TURN_MS));
    }
}

/// Holds a line against this node's copy of its key.
fn review(
    line: &mut Line,
    (keyspace, key, awaited): (KeyspaceId, &Key, Awaited),
    cells: &Cells,
    env: &mut Env,
    wake: impl FnMut(Origin, u64),
) {
    let Some(sector) = env.table().map(|table| table.sector_of(key)) else { return };
    let hashed = HashedKey::new((keyspace, sector), key);
    let outline = env.replica.engine.find(hashed).outline;
    let sibling = outline.as_ref().and_then(|outline| outline.siblings().first());
    let ballot = env.replica.accepted(hashed.shard, outline.as_ref()).stored.unwrap_or_default();
    if awaited == Awaited::Change {
        return line.tell_all(ballot, wake);
    }
    // A key in flight is reviewed when it lands.
    let is_flying = |id| matches!(cells[id].state, State::Open(_) | State::Flying { .. });
    let Some(sibling) = sibling.filter(|_| !cells.find(hashed).is_some_and(is_flying)) else { return };
    let bytes = env.replica.engine.cached(sibling).map(Bytes::copy_from_slice);
    // If the value is on the disk, the first waiter finds out.
    let elements = bytes
        .and_then(|bytes| Register::unseal(bytes, sibling.stamp, sibling.expiry).ok())
        .map_or(1, |it| it.held().stored.and_then(|stored| count_awaited(key, stored, awaited)).unwrap_or(0));
    let until = env.now().after_ms(WAITER_TURN_MS + 2 * env.traffic.latencies.rounds.ms(env.now()));
    line.give_turns((ballot, elements), until, |node| env.reaches(node), wake);
}
