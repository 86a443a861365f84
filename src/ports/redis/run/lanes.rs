//! The commands that wait for one key at this node, in the order of their arrival.
//!
//! A lane has one request in flight, and all commands that come meanwhile share the next. So commands for one key keep
//! their order, and a hot key costs one message and one receipt for each round trip.

use super::ask::{Ask, What, stored_name};
use super::errors::{REPLY_LOST, UNEXPECTED, refusal};
use super::io::{Database, Done, Ticket};
use crate::limits::REDIS_BATCH_CALLS_MAX;
use gtstore_cluster::values::batch::{Head, call_bytes, decode_replies, needs_room};
use gtstore_cluster::values::call::{Access, Call};
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::table::Flags;
use gtstore_engine::lookup::Unordered;
use gtstore_protocol::limits::REDIS_BATCH_BYTES;
use gtstore_protocol::types::Key;
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{DataResult, KeyResult, Rejection};
use slab::Slab;
use smallvec::SmallVec;

#[derive(Debug, Default)]
pub(super) struct Lanes {
    lanes: Slab<Lane>,
    by_key: Unordered<(Database, Key), Option<usize>>,
    /// Those that have waiters and nothing in flight.
    pub(super) ready: Vec<usize>,
}

#[derive(Debug)]
struct Lane {
    name: (Database, Key),
    waiters: SmallVec<[Waiter; 1]>,
    /// The number of waiters, from the first, that the request in flight serves.
    sent: usize,
}

/// What waits in a lane.
#[derive(Debug)]
pub(super) enum Waiter {
    /// `is_stale`: a GET may read one copy.
    Call { ticket: Ticket, call: Call, is_stale: bool },
    /// A task, which has the lane to itself until it ends.
    Task(usize),
}

/// What a lane does next.
#[derive(Debug)]
pub(super) enum Turn {
    Ask(Ask),
    /// This waiter has left it, and holds it until it is [released](Lanes::release).
    Alone(Waiter),
}

impl Lanes {
    pub(super) fn push(&mut self, database: Database, key: &Key, waiter: Waiter) {
        let name = (database, stored_name(key));
        let id = *self.by_key.or_default(name.clone()).get_or_insert_with(|| {
            self.ready.push(self.lanes.vacant_key());
            self.lanes.insert(Lane { name, waiters: SmallVec::new(), sent: 0 })
        });
        self.lanes[id].waiters.push(waiter);
    }

    pub(super) fn database(&self, id: usize) -> &Database {
        &self.lanes[id].name.0
    }

    /// Begins a ready lane's next turn. An eventual keyspace takes no batches.
    pub(super) fn begin(&mut self, id: usize, is_eventual: bool, seed: u64) -> Turn {
        let lane = &mut self.lanes[id];
        lane.sent = if is_eventual { 0 } else { lane.batch_length() };
        let (database, key) = &lane.name;
        Turn::Ask(match &lane.waiters[..lane.sent] {
            [] => return Turn::Alone(lane.waiters.remove(0)),
            [Waiter::Call { call, is_stale, .. }] if call.spec.flags.has(Flags::GET) => {
                Ask::new(database, key, What::Get { is_of_one_copy: *is_stale })
            }
            [Waiter::Call { call, .. }] if call.spec.flags.has(Flags::SET) && call.args.len() == 3 => {
                Ask::overwrite(database, key, Content::Value(call.args[2].clone()))
            }
            waiters => {
                let calls = waiters.iter().filter_map(|waiter| waiter.call().map(|(_, call)| call));
                Ask::batch(database, key, Head { seed, ..Head::default() }.run_some(calls))
            }
        })
    }

    /// Answers the commands that a result serves. The others stay first in the lane.
    pub(super) fn answer(&mut self, id: usize, result: &DataResult, done: &mut Vec<Done>) {
        let lane = &mut self.lanes[id];
        let result = KeyResult::of(result);
        match if let KeyResult::Redis(replies) = result { Some(replies.encoded()) } else { None } {
            Some(replies) if replies.is_empty() => {
                lane.answer_first(
                    lane.sent,
                    |call| (call.access() != Access::Read).then_some(REPLY_LOST),
                    done,
                );
            }
            Some(replies) => {
                let mut replies = decode_replies(replies);
                lane.answer_first(lane.sent, |_| replies.next().flatten(), done);
            }
            None => lane.answer_first(lane.sent, |call| Some(plain_reply(call, &result)), done),
        }
        self.release(id);
    }

    /// Refuses the commands in flight, and also those behind them if the next request would fare no better.
    pub(super) fn refuse(&mut self, id: usize, reason: Rejection, done: &mut Vec<Done>) {
        let lane = &mut self.lanes[id];
        // A full disk still takes the reads and pops that have shared a batch with a push.
        let spares_others = matches!(reason, Rejection::DiskFull { .. })
            && lane.waiters[..lane.sent].iter().filter_map(Waiter::call).any(|(_, call)| needs_room(call));
        lane.answer_first(
            lane.sent,
            |call| (!spares_others || needs_room(call)).then(|| refusal(reason)),
            done,
        );
        if matches!(
            reason,
            Rejection::Unconfirmed
                | Rejection::NoQuorum
                | Rejection::NotServing { .. }
                | Rejection::UnknownKeyspace
        ) {
            let reason = if reason == Rejection::Unconfirmed { Rejection::NoQuorum } else { reason };
            lane.answer_first(usize::MAX, |_| Some(refusal(reason)), done);
        }
        self.release(id);
    }

    /// Ends a lane's turn.
    pub(super) fn release(&mut self, id: usize) {
        if self.lanes[id].waiters.is_empty() {
            self.by_key.remove(&self.lanes.remove(id).name);
        } else {
            self.ready.push(id);
        }
    }
}

impl Lane {
    /// The number of commands for the next batch.
    ///
    /// A retry runs a batch's reads again, after its writes. So a write does not join a read of its own connection.
    fn batch_length(&self) -> usize {
        if let [Waiter::Call { .. }] = self.waiters[..] {
            return 1;
        }
        let (mut readers, mut bytes) = (Vec::new(), 0);
        let calls = self.waiters.iter().take(REDIS_BATCH_CALLS_MAX).map_while(Waiter::call);
        let fitting = calls.enumerate().take_while(|&(at, (ticket, call))| {
            let is_read = call.access() == Access::Read;
            if is_read && readers.last() != Some(&ticket.conn) {
                readers.push(ticket.conn);
            }
            bytes += call_bytes(call);
            at == 0 || (bytes <= REDIS_BATCH_BYTES && (is_read || !readers.contains(&ticket.conn)))
        });
        fitting.count()
    }

    /// Of the first `count` waiters, removes the commands for which `reply_to` has a reply.
    fn answer_first(
        &mut self,
        count: usize,
        mut reply_to: impl FnMut(&Call) -> Option<Reply>,
        done: &mut Vec<Done>,
    ) {
        let mut places = 0..count;
        self.waiters.retain(|waiter| {
            let Some((ticket, call)) = places.next().and(waiter.call()) else { return true };
            let reply = reply_to(call);
            let is_kept = reply.is_none();
            done.extend(reply.map(|reply| Done { ticket, reply, watched: Vec::new() }));
            is_kept
        });
    }
}

impl Waiter {
    fn call(&self) -> Option<(Ticket, &Call)> {
        match self {
            Waiter::Call { ticket, call, .. } => Some((*ticket, call)),
            Waiter::Task(_) => None,
        }
    }
}

/// The reply to a GET or a SET that went as a plain get or put.
fn plain_reply(call: &Call, result: &KeyResult<'_>) -> Reply {
    match result {
        KeyResult::Stored => Reply::OK,
        KeyResult::Missing => Reply::Nil,
        KeyResult::Found(values) if call.spec.flags.has(Flags::GET) => {
            values.first().map(|version| version.value.clone()).into()
        }
        KeyResult::Found(_)
        | KeyResult::Effect(_)
        | KeyResult::Transaction(_)
        | KeyResult::Redis(_)
        | KeyResult::Refused(_) => UNEXPECTED,
    }
}
