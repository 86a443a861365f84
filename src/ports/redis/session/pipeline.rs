//! One session's jobs in flight: which may overlap, and the order of their replies.
//!
//! The runner keeps the order of commands that name one and the same key, so those may always overlap. With
//! [`Order::Slot`] so may commands whose keys share no hash slot. Any other job runs alone.

use super::host::Order;
use crate::limits::{REDIS_OVERLAPPING_KEYS_MAX, REDIS_WINDOW_KEYS};
use bytes::Bytes;
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::table::Class;
use gtstore_protocol::limits::REPLY_BYTES_HIGH;
use gtstore_protocol::ring::hash_slot;
use gtstore_protocol::types::Instant;
use std::collections::VecDeque;

/// What a job may read or change.
#[derive(Debug)]
pub(super) enum Reach {
    /// One key, with its slot.
    Key(u16, Bytes),
    /// The slots of several keys.
    Slots(Vec<u16>),
    /// Anything. It counts as this many keys.
    All(usize),
}

/// A job whose reply has not been written.
#[derive(Debug)]
pub(super) struct Flight<T> {
    pub(super) reach: Reach,
    /// Memory of its request and its reply.
    pub(super) bytes: usize,
    /// The command's name, and its number of words.
    pub(super) command: (&'static str, usize),
    pub(super) started: Instant,
    /// What the session does with the reply.
    pub(super) then: T,
}

/// The jobs in flight, in the order of their requests.
#[derive(Debug)]
pub(super) struct Pipeline<T> {
    flights: VecDeque<(Flight<T>, Option<Reply>)>,
    /// The number of the first.
    first: u64,
    keys: usize,
    bytes: usize,
    /// Keys that may be in flight. It shrinks with large replies, which a client may never read.
    window: usize,
}

impl Reach {
    /// Of a job that runs alone, and whose size is not known.
    pub(super) const ALL: Self = Self::All(REDIS_OVERLAPPING_KEYS_MAX);

    pub(super) fn of(call: &Call) -> Self {
        let mut keys = call.keys();
        match (call.spec.class, keys.next(), keys.take(REDIS_OVERLAPPING_KEYS_MAX).count()) {
            (Class::Keys(_), Some(key), 0) => Self::Key(hash_slot(key), key.clone()),
            (Class::Keys(_), Some(_), ..REDIS_OVERLAPPING_KEYS_MAX) => {
                Self::Slots(call.keys().map(|key| hash_slot(key)).collect())
            }
            (Class::Keys(_) | Class::Database(_) | Class::Session(_), ..) => Self::ALL,
        }
    }

    fn slots(&self) -> Option<&[u16]> {
        match self {
            Self::Key(slot, _) => Some(std::slice::from_ref(slot)),
            Self::Slots(slots) => Some(slots),
            Self::All(_) => None,
        }
    }

    /// What it counts for in a window.
    pub(super) fn keys(&self) -> usize {
        match self {
            Self::Key(..) => 1,
            Self::Slots(slots) => slots.len(),
            Self::All(keys) => *keys,
        }
    }

    fn may_overlap(&self, other: &Self, order: Order) -> bool {
        if let (Self::Key(slot, key), Self::Key(other_slot, other_key)) = (self, other) {
            return if slot == other_slot { key == other_key } else { order == Order::Slot };
        }
        let both = self.slots().zip(other.slots()).filter(|_| order == Order::Slot);
        both.is_some_and(|(ours, theirs)| !ours.iter().any(|slot| theirs.contains(slot)))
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

    /// Keeps a job's reply until those before it are there.
    pub(super) fn finish(&mut self, number: u64, reply: Reply) {
        let at = number.checked_sub(self.first).and_then(|at| usize::try_from(at).ok());
        if let Some((flight, place)) = at.and_then(|at| self.flights.get_mut(at)) {
            let bytes = reply.weight();
            flight.bytes += bytes;
            self.bytes += bytes;
            *place = Some(reply);
        }
    }

    /// Removes the first job, if it is finished.
    pub(super) fn pop(&mut self) -> Option<(Flight<T>, Reply)> {
        let (flight, reply) = self.flights.pop_front_if(|(_, reply)| reply.is_some())?;
        self.first += 1;
        self.keys -= flight.reach.keys();
        self.bytes -= flight.bytes;
        Some((flight, reply?))
    }

    /// Adapts the window to a reply of this size.
    pub(super) fn note_reply(&mut self, bytes: usize) {
        self.window = (self.window + 1).min(REDIS_WINDOW_KEYS.1).min(REPLY_BYTES_HIGH / bytes.max(1));
    }

    /// Whether a job may join those in flight.
    pub(super) fn admits(&self, reach: &Reach, order: Order) -> bool {
        // A job that reaches everything stays in the way until its reply is written, since that may change the session.
        let is_clear = |(flight, reply): &(Flight<T>, Option<Reply>)| {
            flight.reach.may_overlap(reach, order) || (reply.is_some() && flight.reach.slots().is_some())
        };
        let has_room = self.keys < self.window && self.bytes < REPLY_BYTES_HIGH;
        reach.slots().is_some() && has_room && self.flights.iter().all(is_clear)
    }

    /// Keys that may be in flight.
    pub(super) fn window(&self) -> usize {
        self.window
    }

    pub(super) fn is_empty(&self) -> bool {
        self.flights.is_empty()
    }

    /// Memory of their requests and replies.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}
