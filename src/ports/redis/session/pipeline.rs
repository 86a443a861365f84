//! One session's jobs in flight: which may overlap, and the order of their replies.
//!
//! A session has one job at a time. With [`Order::Slot`] jobs may overlap if their keys share no hash slot.

use super::host::Order;
use crate::limits::{REDIS_OVERLAP_INITIAL, REDIS_OVERLAP_MAX, REDIS_OVERLAPPING_KEYS_MAX};
use crate::redis::run::{DatabaseCall, Outcome};
use bytes::Bytes;
use gtstore_protocol::limits::REPLY_BYTES_HIGH;
use gtstore_protocol::ring::hash_slot;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::peer::Spot;
use gtstore_values::call::Call;
use gtstore_values::table::Class;
use gtstore_values::timing::Spent;
use smallvec::SmallVec;
use std::collections::VecDeque;

/// Which keys a job may read or change, and how many keys it counts for against the limit on keys in flight.
#[derive(Debug)]
pub(super) enum Reach {
    /// Keys in these hash slots.
    Slots(SmallVec<u16, 4>, usize),
    /// Any key.
    All(usize),
}

/// A job whose reply has not been written.
#[derive(Debug)]
pub(super) struct PendingJob<T> {
    pub(super) reach: Reach,
    /// The bytes of memory of the job's request and reply.
    pub(super) bytes: usize,
    /// The command's name. This is unused for a job of several commands, which keeps their names.
    pub(super) command: &'static str,
    pub(super) started: Instant,
    /// What the session does with the reply.
    pub(super) then: T,
    pub(super) timed: Timed,
    /// Where the job has run in its batch, once it is finished.
    pub(super) spot: Option<Spot>,
    pub(super) cue: Cue,
}

/// Whether a reply has reached its place among a subscriber's messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cue {
    Unasked,
    Awaited,
    Given,
}

/// What the statistics and the slow log get of a job.
#[derive(Debug, Default)]
pub(super) struct Timed {
    /// The job's command, or those of its MULTI. They share their bytes with the job. This is empty for a job of
    /// pipelined commands, which come back with its outcome.
    pub(super) calls: Vec<DatabaseCall>,
    /// How long they have run, once the job is finished.
    pub(super) spent: Spent,
}

/// The jobs in flight, in the order of their requests.
#[derive(Debug)]
pub(super) struct Pipeline<T> {
    jobs: VecDeque<(PendingJob<T>, Option<Outcome>)>,
    /// The number of the oldest job.
    first: u64,
    keys: usize,
    bytes: usize,
    /// How many commands may be in flight in overlapping jobs. Each of those may get a large reply, which a client may
    /// never read, so this begins small.
    overlap: usize,
    /// How many replies like the latest fit into the bytes that a client may leave unread.
    replies_max: usize,
}

impl Reach {
    /// The value for a job that may touch an unknown number of any keys, and so runs alone.
    pub(super) const ALL: Self = Self::All(REDIS_OVERLAPPING_KEYS_MAX);

    pub(super) fn of(call: &Call, order: Order) -> Self {
        match (order, call.spec.class, call.keys().count()) {
            (Order::Slot, Class::Keys(_), keys @ 1..=REDIS_OVERLAPPING_KEYS_MAX) if !call.reaches() => {
                Self::Slots(call.keys().map(|key| hash_slot(key)).collect(), keys)
            }
            (Order::All | Order::Slot, ..) => Self::ALL,
        }
    }

    pub(super) fn keys(&self) -> usize {
        let (Self::Slots(_, keys) | Self::All(keys)) = self;
        *keys
    }

    fn may_overlap(&self, other: &Self) -> bool {
        let (Self::Slots(ours, _), Self::Slots(theirs, _)) = (self, other) else { return false };
        !ours.iter().any(|slot| theirs.contains(slot))
    }
}

impl<T> Default for Pipeline<T> {
    fn default() -> Self {
        Self {
            jobs: VecDeque::new(),
            first: 0,
            keys: 0,
            bytes: 0,
            overlap: REDIS_OVERLAP_INITIAL,
            replies_max: usize::MAX,
        }
    }
}

impl<T> Pipeline<T> {
    /// Adds a job, and returns its number.
    pub(super) fn push(&mut self, pending: PendingJob<T>) -> u64 {
        self.keys += pending.reach.keys();
        self.bytes += pending.bytes;
        self.jobs.push_back((pending, None));
        self.first + self.jobs.len() as u64 - 1
    }

    /// Puts the unexecuted commands of the job that was just removed back at the front, and returns that job's number.
    pub(super) fn resume(&mut self, pending: PendingJob<T>) -> u64 {
        self.keys += pending.reach.keys();
        self.bytes += pending.bytes;
        self.jobs.push_front((pending, None));
        self.first -= 1;
        self.first
    }

    /// Keeps a job's outcome until the jobs before it are finished too.
    pub(super) fn finish(&mut self, number: u64, outcome: Outcome) {
        let at = number.checked_sub(self.first).and_then(|at| usize::try_from(at).ok());
        if let Some((pending, place)) = at.and_then(|at| self.jobs.get_mut(at)) {
            let bytes = outcome.weight();
            pending.bytes += bytes;
            self.bytes += bytes;
            *place = Some(outcome);
        }
    }

    /// What becomes of the first job's reply, and its outcome, if it is finished.
    pub(super) fn first_finished(&self) -> Option<(&T, &Outcome)> {
        self.jobs.front().and_then(|(pending, outcome)| Some((&pending.then, outcome.as_ref()?)))
    }

    /// The first job with its number and its outcome, if it is finished.
    pub(super) fn first_finished_mut(&mut self) -> Option<(u64, &mut PendingJob<T>, &Outcome)> {
        self.jobs.front_mut().and_then(|(pending, outcome)| Some((self.first, pending, outcome.as_ref()?)))
    }

    /// Removes the first job, if it is finished.
    pub(super) fn pop(&mut self) -> Option<(PendingJob<T>, Outcome)> {
        let outcome = self.jobs.front_mut()?.1.take()?;
        Some((self.remove_first()?, outcome))
    }

    /// Removes the first job, whose outcome is taken or will never come.
    fn remove_first(&mut self) -> Option<PendingJob<T>> {
        let (pending, _) = self.jobs.pop_front()?;
        self.first += 1;
        self.keys -= pending.reach.keys();
        self.bytes -= pending.bytes;
        Some(pending)
    }

    /// Removes a job that is not in flight, and is the first or the last. Returns whether it was the first.
    pub(super) fn remove_idle(&mut self, number: u64) -> bool {
        if number == self.first {
            return self.remove_first().is_some();
        }
        if let Some((pending, _)) = self.jobs.pop_back() {
            (self.keys, self.bytes) = (self.keys - pending.reach.keys(), self.bytes - pending.bytes);
        }
        false
    }

    pub(super) fn get_mut(&mut self, number: u64) -> Option<&mut PendingJob<T>> {
        let at = usize::try_from(number.checked_sub(self.first)?).ok()?;
        self.jobs.get_mut(at).map(|(pending, _)| pending)
    }

    /// Adapts the limits to this many replies, of which the largest has this size.
    pub(super) fn note_replies(&mut self, count: usize, bytes_max: usize) {
        self.replies_max = REPLY_BYTES_HIGH / bytes_max.max(1);
        self.overlap = (self.overlap + count).min(REDIS_OVERLAP_MAX).min(self.replies_max);
    }

    /// Whether a job may join those in flight.
    pub(super) fn admits(&self, reach: &Reach) -> bool {
        self.room() > 0
            && self.bytes < REPLY_BYTES_HIGH
            && self.jobs.iter().all(|(pending, _)| pending.reach.may_overlap(reach))
    }

    /// How many more commands may overlap with those in flight.
    pub(super) fn room(&self) -> usize {
        self.overlap.saturating_sub(self.keys)
    }

    /// How many commands a job that runs alone may have, as far as their replies are concerned.
    pub(super) fn room_alone(&self) -> usize {
        self.replies_max
    }

    /// What becomes of the last job's reply.
    pub(super) fn last_then(&self) -> Option<&T> {
        self.jobs.back().map(|(pending, _)| &pending.then)
    }

    /// What becomes of the first job's reply.
    pub(super) fn first_then(&self) -> Option<&T> {
        self.jobs.front().map(|(pending, _)| &pending.then)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    /// The bytes of memory of the jobs' requests and replies.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Bytes that arguments take in memory.
pub(super) fn weight(args: &[Bytes]) -> usize {
    size_of_val(args) + args.iter().map(Bytes::len).sum::<usize>()
}
