//! This node's blocked commands, by their keys (`docs/design/redis-connections.md`, "Blocking commands"). Each queue
//! here is this node's part of the queue that a key's leader keeps.
//!
//! ```text
//! a client of this node pushes --> the first of the queue pops in the same batch
//! each second --> one of the queue polls, and one note renews all --anything is wrong--> all of the queue poll
//! ```
//! These queues only decide when a step of [`blocked`](super::blocked) is taken.

use super::Sessions;
use super::blocked::Offer;
use super::host::Host;
use super::state::{Context, Session};
use crate::limits::{REDIS_POLL_MS, REDIS_POLL_PHASES, REDIS_QUEUES_MAX};
use crate::redis::run::Database;
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{ConnId, Instant, Key, KeyspaceId};
use gtstore_protocol::wire::peer::{Awaited, WaitNote, WaitState, digest_of_waiters};
use gtstore_values::call::Call;
use smallvec::SmallVec;
use std::collections::{BTreeMap, BTreeSet};

/// The blocked commands of all sessions.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    /// The latest id of a waiter or a queue. Ids begin at a random number, so that those of two nodes differ.
    last_id: u64,
    /// The connection of each blocked command that is queued at its keys' leaders, by the waiter's id.
    conns: BTreeMap<u64, ConnId>,
    queues: BTreeMap<u64, Queue>,
    /// The ids of the queues at each key, in any keyspace.
    at_key: BTreeMap<Key, SmallVec<u64, 1>>,
    /// The next poll of each queue.
    polls: BTreeSet<(Instant, u64)>,
    /// The queues whose members must all poll now.
    polling_all: Vec<u64>,
    /// Messages for the keys' leaders about clients that begin or stop waiting. The port takes and sends them.
    pub(super) notes: Vec<WaitNote>,
}

#[derive(Debug)]
struct Queue {
    keyspace: KeyspaceId,
    key: Key,
    awaited: Awaited,
    /// The waiters by their ids, and so in the order of their arrival.
    members: BTreeMap<u64, Member>,
    poll_at: Instant,
    /// Whether all members have been told to poll since the queue's last poll.
    has_polled_all: bool,
    /// The members with lower ids are popping already.
    next_offer: u64,
    /// How many further entries the consumer that was last offered one can take, and the time of that offer.
    spare: (usize, Instant),
}

#[derive(Debug)]
struct Member {
    conn: ConnId,
    /// The id after which an XREAD waits for entries. One poll stands only for the members that agree in this.
    after: Bytes,
}

/// When a poll is next due. Polls are aligned to a few instants of each second, so that they share messages.
pub(super) fn next_poll(now: Instant) -> Instant {
    Instant(now.after_ms(REDIS_POLL_MS).0.next_multiple_of(REDIS_POLL_MS * 1000 / REDIS_POLL_PHASES))
}

impl Waiters {
    pub(super) fn new(run_id: u128) -> Self {
        Self { last_id: (run_id >> 65) as u64, ..Self::default() }
    }

    pub(super) fn new_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Sends a note by which a waiter enters the leader's queue, and adds the waiter to this node's queue.
    /// Returns the id of that queue, or `None` if it would be one too many.
    pub(super) fn enter(&mut self, note: WaitNote, conn: ConnId, after: Bytes, now: Instant) -> Option<u64> {
        let is_it =
            |queue: &Queue| queue.keyspace == note.keyspace && queue.awaited.shares_queue(&note.awaited);
        let mut known = self.at_key.get(&note.key).into_iter().flatten().copied();
        let id = known.find(|id| self.queues.get(id).is_some_and(is_it));
        let id = id.or_else(|| (self.queues.len() < REDIS_QUEUES_MAX).then(|| self.open(&note, now)));
        if let Some(queue) = id.and_then(|id| self.queues.get_mut(&id)) {
            queue.members.insert(note.waiter, Member { conn, after });
            queue.next_offer = queue.next_offer.min(note.waiter);
        }
        self.conns.insert(note.waiter, conn);
        self.notes.push(note);
        id
    }

    /// Takes a waiter out of these queues.
    pub(super) fn leave(&mut self, waiter: u64, queues: &[u64]) {
        for id in queues {
            let Some(queue) = self.queues.get_mut(id) else { continue };
            queue.members.remove(&waiter);
            if queue.members.is_empty() {
                self.close(*id);
            }
        }
    }

    /// Drops a session's blocked command, and removes it from the queues of waiters at its keys' leaders.
    pub(super) fn forget(&mut self, session: &mut Session) {
        if let Some(blocked) = session.blocked.take() {
            self.conns.remove(&blocked.id);
            self.leave(blocked.id, &blocked.queues);
            self.notes.extend(blocked.notes(WaitState::Left).map(|(_, note)| note));
        }
    }

    /// Has all members of these queues poll, unless they have been told to since the queue's last poll.
    pub(super) fn poll_all(&mut self, queues: &[u64]) {
        for id in queues {
            if self
                .queues
                .get_mut(id)
                .is_some_and(|queue| !std::mem::replace(&mut queue.has_polled_all, true))
            {
                self.polling_all.push(*id);
            }
        }
    }

    /// When [`Sessions::poll_queues`] or the port next has work.
    #[inline]
    pub(super) fn deadline(&self) -> Option<Instant> {
        let is_due = !(self.notes.is_empty() && self.polling_all.is_empty());
        if is_due { Some(Instant(0)) } else { self.polls.first().map(|poll| poll.0) }
    }

    fn open(&mut self, note: &WaitNote, now: Instant) -> u64 {
        // Slices would keep a whole receive buffer alive.
        let (id, key, poll_at) = (self.new_id(), Key::copy_from_slice(&note.key), next_poll(now));
        let awaited = match &note.awaited {
            Awaited::Entries { group, .. } => {
                Awaited::Entries { group: Bytes::copy_from_slice(group), count: 1 }
            }
            awaited @ (Awaited::Element | Awaited::Member | Awaited::Change) => awaited.clone(),
        };
        self.at_key.entry(key.clone()).or_default().push(id);
        self.polls.insert((poll_at, id));
        let (keyspace, members, spare) = (note.keyspace, BTreeMap::new(), (0, now));
        self.queues.insert(
            id,
            Queue { keyspace, key, awaited, members, poll_at, has_polled_all: false, next_offer: 0, spare },
        );
        id
    }

    fn close(&mut self, id: u64) {
        let Some(Queue { key, poll_at, .. }) = self.queues.remove(&id) else { return };
        self.polls.remove(&(poll_at, id));
        if let Some(ids) = self.at_key.get_mut(&key) {
            ids.retain(|other| *other != id);
            if ids.is_empty() {
                self.at_key.remove(&key);
            }
        }
    }
}

impl Queue {
    /// Whether the key has a leader, and that is sure to know renewals and pops that come before their turn.
    fn is_served(&self, host: &dyn Host) -> bool {
        let table = host.table().filter(|table| table.level >= Level::TWELVE);
        table.is_some_and(|table| host.serving_leader((self.keyspace, table.sector_of(&self.key))).is_some())
    }
}

/// Has the waiters for which a starting command may bring something pop right behind it, so that both share a batch.
#[inline]
pub(super) fn offer(cx: &mut Context<'_>, database: Option<&Database>, call: &Call) {
    if cx.shared.waiters.at_key.is_empty() {
        return;
    }
    let Some(push) = call.expected_push() else { return };
    for key in call.keys().skip(push.keys_before) {
        for id in cx.shared.waiters.at_key.get(key).cloned().unwrap_or_default() {
            let name = database.unwrap_or(&cx.session.choices.database).keyspace();
            let keyspace = cx.host.table().and_then(|table| table.keyspace(name)).map(|(id, _)| id);
            let is_filled = |queue: &Queue| {
                Some(queue.keyspace) == keyspace && push.suits(&queue.awaited) && queue.is_served(cx.host)
            };
            if cx.shared.waiters.queues.get(&id).is_some_and(is_filled) {
                offer_to_queue(cx, id, push.count);
            }
        }
    }
}

/// Offers this many elements to the first members of a queue that are not popping yet.
fn offer_to_queue(cx: &mut Context<'_>, id: u64, mut count: usize) {
    let now = cx.now.mono;
    while count > 0
        && let Some(queue) = cx.shared.waiters.queues.get_mut(&id)
    {
        if queue.spare.0 > 0 && queue.spare.1 == now {
            (queue.spare.0, count) = (queue.spare.0 - 1, count - 1);
            continue;
        }
        let Some((&waiter, member)) = queue.members.range(queue.next_offer..).next() else { return };
        let Some(other) = cx.others.get_mut(&member.conn) else { return };
        let is_idle = other.pipeline.is_empty();
        match other.blocked.as_mut().map_or(Offer::Busy, |blocked| blocked.offer(is_idle, now)) {
            Offer::Busy => return,
            Offer::Popping => queue.next_offer = waiter + 1,
            Offer::Taken(most) => {
                (queue.next_offer, queue.spare) = (waiter + 1, (most, now));
                cx.shared.wake(other);
            }
        }
    }
}

impl Sessions {
    /// A leader has woken these blocked commands, which go on in this order. The id of one of this node's queues
    /// says that the leader's queue differs from it.
    pub fn wake_waiters(&mut self, ids: &[u64]) {
        for &id in ids {
            match self.shared.waiters.conns.get(&id) {
                Some(&conn) => {
                    self.update(conn, |it| it.blocked.iter_mut().for_each(|it| it.is_woken = true));
                }
                None => self.shared.waiters.poll_all(&[id]),
            }
        }
    }

    /// Starts the polls that are due.
    #[inline]
    pub(super) fn poll_queues(&mut self, now: Instant, host: &dyn Host) {
        while let Some(&(_, id)) = self.shared.waiters.polls.first().filter(|poll| poll.0 <= now) {
            self.shared.waiters.polls.pop_first();
            self.poll_queue(id, now, host);
        }
        while let Some(id) = self.shared.waiters.polling_all.pop() {
            let members =
                self.shared.waiters.queues.get(&id).into_iter().flat_map(|queue| queue.members.values());
            Vec::from_iter(members.map(|member| member.conn))
                .into_iter()
                .for_each(|conn| self.poll(conn, now));
        }
    }

    /// Has the first sleeping member of a queue poll, and renews the places of the others.
    fn poll_queue(&mut self, id: u64, now: Instant, host: &dyn Host) {
        let waiters = &mut self.shared.waiters;
        let Some(queue) = waiters.queues.get_mut(&id) else { return };
        (queue.poll_at, queue.has_polled_all) = (next_poll(now), false);
        waiters.polls.insert((queue.poll_at, id));
        // If the key has no leader, each member must learn that as soon as it would alone.
        let (mut pollers, mut may_share) = (BTreeMap::new(), queue.is_served(host));
        for member in queue.members.values() {
            let Some(blocked) = self.sessions.get(&member.conn).and_then(|it| it.blocked.as_ref()) else {
                continue;
            };
            may_share &= !blocked.is_poll_overdue(now);
            if blocked.sleeps() {
                pollers.entry(&member.after).or_insert(member.conn);
            }
        }
        let pollers = Vec::from_iter(pollers.into_values());
        if !may_share {
            return waiters.poll_all(&[id]);
        }
        if pollers.len() < queue.members.len() {
            let (key, awaited) = (queue.key.clone(), queue.awaited.clone());
            let state = WaitState::Renewed(digest_of_waiters(queue.members.keys().copied()));
            waiters.notes.push(WaitNote { keyspace: queue.keyspace, key, awaited, waiter: id, state });
        }
        pollers.into_iter().for_each(|conn| self.poll(conn, now));
    }

    fn poll(&mut self, conn: ConnId, now: Instant) {
        self.update(conn, |session| session.blocked.iter_mut().for_each(|blocked| blocked.poll(now)));
    }
}

/// Has all members of the command's queues poll. Call it when the command's own poll has found an element or has
/// failed, since that poll stood for theirs.
pub(super) fn share_poll(cx: &mut Context<'_>) {
    if let Some(blocked) = cx.session.blocked.as_ref().filter(|_| !cx.host.is_planted(Mutant::PollForOneself))
    {
        cx.shared.waiters.poll_all(&blocked.queues);
    }
}
