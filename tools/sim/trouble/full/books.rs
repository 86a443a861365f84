//! The record of every value that was written, and the judgement of each reply by it.
//!
//! Each value is written once, under a key of its own or to a queue, and begins with its number. A key has one request
//! in flight at a time. So the books know what each reply must be, unless a write's outcome was unknown.

use super::plan::Plan;
use crate::insist;
use bytes::Bytes;
use gtstore_protocol::ring::LostPops;

/// A failure may repeat the elements that were delivered within this many milliseconds before it.
const REPEATED_MS: u64 = 2000;
const NUMBER_DIGITS: usize = 8;

/// Where a value is stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Place {
    Strong,
    Eventual,
    /// The keyspace that evicts.
    Cache,
    /// One of the lists, which only Redis clients have.
    Queue(usize),
}

/// The queue of the large values.
pub(super) const LARGE_QUEUE: usize = 2;

/// A request. All but a pop name a value by its number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Request {
    Put(usize),
    Get(usize),
    Delete(usize),
    /// Reads and deletes a strong key in one step.
    Take(usize),
    Pop(usize),
}

/// What a client was told.
#[derive(Clone, Debug)]
pub(super) enum Said {
    /// The request was served. A read has the value, if there is one.
    Done(Option<Bytes>),
    /// The request was refused for lack of room, with this text.
    Full(String),
    /// The request has failed for another reason, and has changed nothing.
    Failed(String),
    Unknown(String),
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) place: Place,
    pub(super) bytes: usize,
    /// Whether the value may be stored. It surely is, unless the outcome of a write is unknown or it may be evicted.
    pub(super) is_stored: bool,
    /// Whether a write's outcome is unknown, so that it may take effect at any time.
    pub(super) is_unsure: bool,
    pub(super) is_busy: bool,
    /// When a pop has first delivered the value, in milliseconds.
    delivered_ms: Option<u64>,
}

pub(super) struct Books {
    pub(super) entries: Vec<Entry>,
    key_bytes: usize,
    lost_pops: LostPops,
    /// When a process or the network has first failed, in milliseconds.
    pub(super) first_failure_ms: Option<u64>,
    /// The pops that have got no answer since then.
    unknown_pops: usize,
    /// The puts that were refused for lack of room.
    pub(super) refusals: usize,
    /// The deletes and pops that have removed a value.
    pub(super) removals: usize,
}

impl Books {
    pub(super) fn new(plan: &Plan) -> Self {
        let (entries, first_failure_ms, unknown_pops, refusals, removals) = Default::default();
        let Plan { key_bytes, lost_pops, .. } = *plan;
        Self { entries, key_bytes, lost_pops, first_failure_ms, unknown_pops, refusals, removals }
    }

    /// Enters a new value, and returns the request that writes it.
    pub(super) fn add(&mut self, place: Place, bytes: u64) -> Request {
        let (is_stored, is_unsure, is_busy, delivered_ms) = Default::default();
        self.entries.push(Entry {
            place,
            bytes: bytes as usize,
            is_stored,
            is_unsure,
            is_busy,
            delivered_ms,
        });
        Request::Put(self.entries.len() - 1)
    }

    pub(super) fn place_of(&self, request: Request) -> Place {
        match request {
            Request::Put(at) | Request::Get(at) | Request::Delete(at) | Request::Take(at) => {
                self.entries[at].place
            }
            Request::Pop(queue) => Place::Queue(queue),
        }
    }

    /// The key of a request.
    pub(super) fn key(&self, request: Request) -> String {
        let name = match (self.place_of(request), request) {
            (Place::Queue(queue), _) | (_, Request::Pop(queue)) => format!("queue{queue}"),
            (_, Request::Put(at) | Request::Get(at) | Request::Delete(at) | Request::Take(at)) => {
                format!("k{at}")
            }
        };
        let padding = ".".repeat(self.key_bytes.saturating_sub(name.len()));
        name + &padding
    }

    pub(super) fn value(&self, at: usize) -> String {
        let letter = char::from(b'a' + (at % 26) as u8).to_string();
        format!("{at:0NUMBER_DIGITS$}") + &letter.repeat(self.entries[at].bytes - NUMBER_DIGITS)
    }

    /// The numbers of the values that may be stored, are wanted, and have no request in flight.
    pub(super) fn stored(&self, is_wanted: impl Fn(&Entry) -> bool) -> Vec<usize> {
        let is_meant = |entry: &Entry| entry.is_stored && !entry.is_busy && is_wanted(entry);
        (0..self.entries.len()).filter(|&at| is_meant(&self.entries[at])).collect()
    }

    pub(super) fn note_sent(&mut self, request: Request) {
        if let Request::Put(at) | Request::Get(at) | Request::Delete(at) | Request::Take(at) = request {
            self.entries[at].is_busy = true;
        }
    }

    /// Checks what a client was told, and enters it.
    pub(super) fn note_said(&mut self, request: Request, said: &Said, now_ms: u64) -> Result<(), String> {
        let (Request::Put(at) | Request::Get(at) | Request::Delete(at) | Request::Take(at)) = request else {
            self.unknown_pops +=
                usize::from(matches!(said, Said::Unknown(_)) && self.first_failure_ms.is_some());
            return if let Said::Done(Some(value)) = said { self.note_popped(value, now_ms) } else { Ok(()) };
        };
        if let (Request::Get(_) | Request::Take(_), Said::Done(value)) = (request, said) {
            self.check_read(at, value.as_deref())?;
        }
        let entry = &mut self.entries[at];
        entry.is_busy = false;
        match (request, said) {
            (Request::Put(_), Said::Full(_) | Said::Failed(_)) => {
                self.refusals += usize::from(matches!(said, Said::Full(_)));
                return insist(entry.delivered_ms.is_none(), || {
                    format!("the refused element {at} was popped")
                });
            }
            (Request::Put(_), Said::Done(_) | Said::Unknown(_)) => {
                entry.is_stored = entry.delivered_ms.is_none();
                entry.is_unsure = matches!(said, Said::Unknown(_));
            }
            (Request::Get(_) | Request::Pop(_), _) | (_, Said::Full(_) | Said::Failed(_)) => {}
            (Request::Delete(_) | Request::Take(_), Said::Unknown(_)) => entry.is_unsure = true,
            (Request::Delete(_) | Request::Take(_), Said::Done(_)) => {
                self.removals += usize::from(std::mem::take(&mut entry.is_stored));
            }
        }
        Ok(())
    }

    fn check_read(&self, at: usize, value: Option<&[u8]>) -> Result<(), String> {
        let Entry { place, is_stored, is_unsure, .. } = self.entries[at];
        match value {
            Some(value) if value != self.value(at).as_bytes() => Err(format!("key {at} has a wrong value")),
            Some(_) => insist(is_stored || is_unsure, || {
                format!("key {at} in {place:?} was refused or deleted, and is found")
            }),
            None => insist(!is_stored || is_unsure || place == Place::Cache, || {
                format!("key {at} in {place:?} was acknowledged, and is missing")
            }),
        }
    }

    fn note_popped(&mut self, value: &[u8], now_ms: u64) -> Result<(), String> {
        let number = value.get(..NUMBER_DIGITS).and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
        let at = number.filter(|&at| at < self.entries.len() && value == self.value(at).as_bytes());
        let at = at.ok_or("a pop has an element that nobody has pushed")?;
        let entry = &mut self.entries[at];
        if let Some(first_ms) = entry.delivered_ms {
            let is_near_failure = self.first_failure_ms.is_some_and(|ms| ms <= first_ms + REPEATED_MS);
            return insist(is_near_failure && self.lost_pops == LostPops::Return, || {
                format!("element {at} comes twice without cause, at {first_ms} ms and at {now_ms} ms")
            });
        }
        insist(entry.is_stored || entry.is_busy, || format!("the refused element {at} was popped"))?;
        (entry.delivered_ms, entry.is_stored) = (Some(now_ms), false);
        self.removals += 1;
        Ok(())
    }

    /// Checks that the queues, which are empty now, have delivered every acknowledged element. A keyspace that drops
    /// lost pops may lose one for each pop that has got no answer after a failure.
    pub(super) fn check_delivered(&self) -> Result<(), String> {
        let lost = self.stored(|entry| matches!(entry.place, Place::Queue(_)) && !entry.is_unsure);
        let excused = if self.lost_pops == LostPops::Drop { self.unknown_pops } else { 0 };
        insist(lost.len() <= excused, || {
            format!("the elements {lost:?} were acknowledged and never delivered; {excused} may be lost")
        })
    }
}
