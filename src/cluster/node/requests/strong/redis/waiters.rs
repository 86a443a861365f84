//! Wakes blocked Redis commands, at the leader of their keys (`docs/design/blocking.md`).
//!
//! ```text
//! the port's notes --> each key's leader: its lines --a flight with the key has landed--> the ids of those to wake
//! ```
//! Lines are only in memory. They only decide when a command is tried, so losing one costs its waiters time and their
//! order, and nothing else.

use super::line::{Line, Origin};
use crate::base::{NO_ROW, Requester};
use crate::env::Env;
use crate::invariants::ensure;
use crate::io::{Lane, Output};
use crate::limits::{WAITER_TURN_MS, WAITERS_MAX};
use crate::requests::strong::Strong;
use crate::requests::strong::jobs::cell::{Cells, State};
use bytes::Bytes;
use gtstore_engine::HashedKey;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant, Key, KeyspaceId, NodeId};
use gtstore_protocol::wire::peer::{Awaited, ClusterReply, PeerRequest, WAIT_NOTES_MAX, WaitNote};
use gtstore_values::commands::count_awaited;
use gtstore_values::register::Register;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub struct Waiters {
    lines: BTreeMap<Key, Vec<KeyLine>>,
    /// The number of waiters in all lines.
    count: usize,
    /// The keys whose values or lines have changed since the last [`wake`](Self::wake).
    changed: BTreeSet<Key>,
    /// When leases and turns are next checked for expiry.
    pub look_at: Option<Instant>,
}

/// One queue of blocked commands at a key. A key has a queue for each keyspace and for each thing that commands wait
/// for.
#[derive(Debug)]
struct KeyLine {
    keyspace: KeyspaceId,
    awaited: Awaited,
    line: Line,
}

impl KeyLine {
    fn is_for(&self, keyspace: KeyspaceId, awaited: Awaited) -> bool {
        self.keyspace == keyspace && self.awaited == awaited
    }
}

impl Strong {
    /// Passes the Redis port's notices about its blocked commands to the leaders of their keys. Notices for a leader
    /// that cannot be reached are dropped.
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
                self.on_wait_notes(leader, None, notes, env);
            } else if env.reaches(leader) {
                for notes in notes.chunks(WAIT_NOTES_MAX) {
                    env.base.notify(leader, Lane::Foreground, PeerRequest::Wait(notes.to_vec()));
                }
            }
        }
    }

    /// Applies a node's notices about its blocked Redis commands. `conn` is the connection of that node, or `None` if
    /// it is this one.
    pub fn on_wait_notes(&mut self, node: NodeId, conn: Option<ConnId>, notes: Vec<WaitNote>, env: &mut Env) {
        let origin = Origin { node, conn };
        let waiters = &mut self.leader.waiters;
        notes.into_iter().for_each(|note| waiters.take_note(origin, &note, env));
        waiters.wake(&self.leader.cells, env);
    }
}

impl Waiters {
    /// Marks a key for the next [`wake`](Self::wake), if commands wait for it.
    #[inline]
    pub fn note_change(&mut self, key: &[u8]) {
        if let Some((key, _)) = self.lines.get_key_value(key) {
            self.changed.insert(key.clone());
        }
    }

    /// The number of a key's elements that a waiter's pop must leave to the waiters ahead of it.
    pub fn ahead_of(
        &self,
        keyspace: KeyspaceId,
        awaited: Awaited,
        key: &[u8],
        waiter: u64,
        env: &Env,
    ) -> usize {
        let line = self.lines.get(key).and_then(|lines| lines.iter().find(|it| it.is_for(keyspace, awaited)));
        let line = line.filter(|_| !env.is_planted(Mutant::OvertakeWaiters));
        line.map_or(0, |KeyLine { line, .. }| line.ahead_of(waiter, |node| env.reaches(node)))
    }

    /// Wakes the waiters for which the changed keys have something.
    #[inline]
    pub fn wake(&mut self, cells: &Cells, env: &mut Env) {
        if self.changed.is_empty() {
            return;
        }
        let mut woken: BTreeMap<Origin, Vec<u64>> = BTreeMap::new();
        for key in std::mem::take(&mut self.changed) {
            for line in self.lines.get_mut(&key).into_iter().flatten() {
                let wake = |origin, id| woken.entry(origin).or_default().push(id);
                review(line, &key, cells, env, wake);
            }
        }
        for (Origin { conn, .. }, ids) in woken {
            let Some(conn) = conn else {
                env.base.out.push(Output::Woken(ids));
                continue;
            };
            for ids in ids.chunks(WAIT_NOTES_MAX) {
                env.base.reply(Requester { conn, request: NO_ROW }, ClusterReply::Woken(ids.to_vec()));
            }
        }
    }

    /// Ends the leases and turns that are over, if it is time.
    pub fn tick(&mut self, cells: &Cells, env: &mut Env) {
        let now = env.now();
        if self.look_at.take_if(|at| *at <= now).is_none() || env.is_planted(Mutant::AwaitSilentWaiter) {
            return;
        }
        self.count = 0;
        self.lines.retain(|key, lines| {
            lines.retain_mut(|KeyLine { line, .. }| {
                self.changed.extend(line.expire(now).then(|| key.clone()));
                self.count += line.len();
                line.len() > 0
            });
            !lines.is_empty()
        });
        self.look_at = (self.count > 0).then(|| now.after_ms(WAITER_TURN_MS));
        self.wake(cells, env);
    }

    /// Checks that `count` equals the number of blocked commands in all queues.
    pub fn check_invariants(&self) -> Result<(), String> {
        let count: usize = self.lines.values().flatten().map(|it| it.line.len()).sum();
        ensure!(self.count == count, "{} waiters are counted, but the lines have {count}", self.count);
        Ok(())
    }

    fn take_note(&mut self, origin: Origin, note: &WaitNote, env: &Env) {
        let is_full = self.count >= WAITERS_MAX;
        let is_known = env.table().is_some_and(|table| table.keyspaces.contains_key(&note.keyspace));
        let may_add = note.waited_us.is_some() && !is_full && is_known && note.keyspace.is_strong();
        if may_add && !self.lines.contains_key(&note.key) {
            // A slice would keep the whole receive buffer alive.
            self.lines.insert(Key::copy_from_slice(&note.key), Vec::new());
        }
        let Some(lines) = self.lines.get_mut(&note.key) else { return };
        if may_add && !lines.iter().any(|it| it.is_for(note.keyspace, note.awaited)) {
            lines.push(KeyLine { keyspace: note.keyspace, awaited: note.awaited, line: Line::default() });
        }
        let Some(KeyLine { line, .. }) = lines.iter_mut().find(|it| it.is_for(note.keyspace, note.awaited))
        else {
            return;
        };
        let others = self.count - line.len();
        match note.waited_us {
            Some(us) if may_add || line.has(note.waiter) => line.enter(note.waiter, origin, us, env.now()),
            Some(_) => {}
            None => line.leave(note.waiter, origin.node),
        }
        self.count = others + line.len();
        lines.retain(|KeyLine { line, .. }| line.len() > 0);
        if lines.is_empty() {
            self.lines.remove(&note.key);
        }
        self.note_change(&note.key);
        self.look_at.get_or_insert(env.now().after_ms(WAITER_TURN_MS));
    }
}

/// Wakes the waiters of a line for which this node's copy of the key has something.
fn review(
    &mut KeyLine { keyspace, awaited, ref mut line }: &mut KeyLine,
    key: &Key,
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
        return line.wake_all(ballot, wake);
    }
    // A key in flight is reviewed when its flight is decided.
    let is_flying = |id| matches!(cells[id].state, State::Open(_) | State::Flying { .. });
    let Some(sibling) = sibling.filter(|_| !cells.find(hashed).is_some_and(is_flying)) else { return };
    let bytes = env.replica.engine.cached(sibling).map(Bytes::copy_from_slice);
    let register = bytes.and_then(|bytes| Register::unseal(bytes, sibling.stamp, sibling.expiry).ok());
    // If the value is on the disk, assume one element. The first waiter's pop then finds out.
    let elements = register.map_or(1, |register| {
        let count =
            register.held().stored.and_then(|stored| count_awaited(key, stored, awaited)).unwrap_or(0);
        // A locked key may still show an element that a committed pop has taken. A turn for that element would let a
        // later waiter race with an earlier one. The key is reviewed again when it is unlocked.
        if register.lock().is_some() { count.min(1) } else { count }
    });
    let until = env.now().after_ms(WAITER_TURN_MS + 2 * env.traffic.latencies.rounds.ms(env.now()));
    line.give_turns(ballot, elements, until, |node| env.reaches(node), wake);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_count_of_waiters_breaks_an_invariant() {
        let mut waiters = Waiters::default();
        assert_eq!(waiters.check_invariants(), Ok(()));
        waiters.count = 1;
        assert_eq!(waiters.check_invariants().unwrap_err(), "1 waiters are counted, but the lines have 0");
    }
}
