//! One session's jobs in flight: which may overlap, and the order of their replies.
//!
//! A session has one job at a time. With [`Order::Slot`] jobs may overlap if their keys share no hash slot.

use super::host::Order;
use crate::limits::{REDIS_OVERLAPPING_KEYS_MAX, REDIS_WINDOW_KEYS};
use crate::redis::run::Outcome;
use bytes::Bytes;
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::table::Class;
use gtstore_protocol::limits::REPLY_BYTES_HIGH;
use gtstore_protocol::ring::hash_slot;
use gtstore_protocol::types::Instant;
use smallvec::SmallVec;
use std::collections::VecDeque;

/// What a job may read or change, and as how many keys it counts.
#[derive(Debug)]
pub(super) enum Reach {
    /// Keys in these hash slots.
    Slots(SmallVec<[u16; 4]>, usize),
    /// Anything.
    All(usize),
}

/// A job whose reply has not been written.
#[derive(Debug)]
pub(super) struct Flight<T> {
    pub(super) reach: Reach,
    /// Memory of its request and its reply.
    pub(super) bytes: usize,
    /// The command's name, and its number of words. Gathered commands know their own.
    pub(super) command: (&'static str, usize),
    pub(super) started: Instant,
    /// What the session does with the reply.
    pub(super) then: T,
}

/// The jobs in flight, in the order of their requests.
#[derive(Debug)]
pub(super) struct Pipeline<T> {
    flights: VecDeque<(Flight<T>, Option<Outcome>)>,
    /// The number of the first.
    first: u64,
    keys: usize,
    bytes: usize,
    /// Commands that may be in flight. It shrinks with large replies, which a client may never read.
    window: usize,
}

impl Reach {
    /// Of a job that runs alone, and whose size is not known.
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
        Self { flights: VecDeque::new(), first: 0, keys: 0, bytes: 0, window: REDIS_WINDOW_KEYS.0 }
    }
}

impl<T> Pipeline<T> {
    /// Adds a job, and returns its number.
    pub(super) fn push(&mut self, flight: Flight<T>) -> u64 {
        self.keys += flight.reach.keys();
        self.bytes += flight.bytes;
        self.flights.push_back((flight, None));
        self.first + self.flights.len() as u64 - 1
    }

    /// Puts the rest of the job that was just removed in its place, and returns its number.
    pub(super) fn resume(&mut self, flight: Flight<T>) -> u64 {
        self.keys += flight.reach.keys();
        self.bytes += flight.bytes;
        self.flights.push_front((flight, None));
        self.first -= 1;
        self.first
    }

    /// Keeps a job's outcome until those before it are there.
    pub(super) fn finish(&mut self, number: u64, outcome: Outcome) {
        let at = number.checked_sub(self.first).and_then(|at| usize::try_from(at).ok());
        if let Some((flight, place)) = at.and_then(|at| self.flights.get_mut(at)) {
            let bytes = outcome.weight();
            flight.bytes += bytes;
            self.bytes += bytes;
            *place = Some(outcome);
        }
    }

    /// Removes the first job, if it is finished.
    pub(super) fn pop(&mut self) -> Option<(Flight<T>, Outcome)> {
        let outcome = self.flights.front_mut()?.1.take()?;
        Some((self.remove_first()?, outcome))
    }

    /// Removes the first job, whose outcome is taken or will never come.
    pub(super) fn remove_first(&mut self) -> Option<Flight<T>> {
        let (flight, _) = self.flights.pop_front()?;
        self.first += 1;
        self.keys -= flight.reach.keys();
        self.bytes -= flight.bytes;
        Some(flight)
    }

    pub(super) fn first_mut(&mut self) -> Option<&mut Flight<T>> {
        self.flights.front_mut().map(|(flight, _)| flight)
    }

    /// Adapts the window to this many replies, of which the largest has this size.
    pub(super) fn note_replies(&mut self, count: usize, bytes_max: usize) {
        self.window = (self.window + count).min(REDIS_WINDOW_KEYS.1).min(REPLY_BYTES_HIGH / bytes_max.max(1));
    }

    /// Whether a job may join those in flight.
    pub(super) fn admits(&self, reach: &Reach) -> bool {
        self.room() > 0
            && self.bytes < REPLY_BYTES_HIGH
            && self.flights.iter().all(|(flight, _)| flight.reach.may_overlap(reach))
    }

    /// The commands that the window has room for.
    pub(super) fn room(&self) -> usize {
        self.window.saturating_sub(self.keys)
    }

    /// What becomes of the first job's reply.
    pub(super) fn first_then(&self) -> Option<&T> {
        self.flights.front().map(|(flight, _)| &flight.then)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.flights.is_empty()
    }

    /// Memory of their requests and replies.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Bytes that arguments take in memory.
pub(super) fn weight(args: &[Bytes]) -> usize {
    size_of_val(args) + args.iter().map(Bytes::len).sum::<usize>()
}
