//! The client by which a port asks the machine in its own process. It names and stamps writes, and decides on repeats.
//!
//! All attempts at a write have one id, so a strong key applies it once. Such a key remembers only the latest write of
//! each client id. So writes that may be in flight to it together have different *slots*, which are added to that id.
//!
//! The Redis port repeats its requests, by [`Attempts`]. The gateway does not, since HTTP has a status for every
//! outcome. It sends a write again only if that was refused for its stamp.

use crate::limits::REDIS_PAUSE_MS;
use gtstore_protocol::client::{Answer, Call, Error, ErrorKind, Intent, Item, Outcome};
use gtstore_protocol::clock::HybridClock;
use gtstore_protocol::limits::{REDIS_RETRY_MS, REQUEST_TTL_MS, REQUEST_TTL_MS_MAX};
use gtstore_protocol::types::{ClientId, Instant, Now, OpId, Stamp, WallMs};
use gtstore_protocol::version::{Content, Context};
use gtstore_protocol::wire::client::{
    ClientReply, ClientRequest, DataReply, DataRequest, DataResult, Payload, Rejection, Retry, Terms, Write,
};
use gtstore_protocol::wire::peer::TimeLeft;
use slab::Slab;

/// One port's identity toward the local machine.
#[derive(Debug)]
pub(crate) struct Client {
    id: ClientId,
    writes: u64,
    clock: HybridClock,
    /// The calls in flight that may be strong writes, each with its request until that has been restamped.
    slots: Slab<Option<ClientRequest>>,
}

/// A call in flight.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Sent {
    Read,
    Write { slot: Option<usize> },
}

/// The attempts at one request. After one that may have been applied, every failure is "unknown".
#[derive(Default, Debug)]
pub(crate) struct Attempts {
    /// When the first was due.
    pub(crate) started: Option<Instant>,
    pub(crate) is_strong: bool,
    /// The id and the stamp of a write that has been sent.
    name: Option<(OpId, Stamp)>,
    /// The stamp that a key has asked for in the place of this node's.
    corrected: Option<Stamp>,
    pub(crate) may_be_applied: bool,
    pauses: u8,
}

impl Client {
    pub(crate) fn new(id: ClientId) -> Self {
        Self { id, writes: 0, clock: HybridClock::default(), slots: Slab::new() }
    }

    /// The next attempt at a write. A strong one is stamped with `time`, which should be the cluster's.
    pub(crate) fn write(
        &mut self,
        attempts: &mut Attempts,
        slot: usize,
        time: WallMs,
        content: Content,
        context: Option<Context>,
        ttl_ms: Option<u64>,
    ) -> Write {
        let (op, stamp) = *attempts.name.get_or_insert_with(|| {
            // A strong key's context has a version in the place of a stamp.
            let floor = context.as_ref().filter(|context| context.version().is_none());
            let stamp = match attempts.is_strong {
                true => attempts.corrected.unwrap_or(Stamp::at(time)),
                false => self.clock.stamp(time, floor.map_or(Stamp(0), |context| context.stamp)),
            };
            (self.name(slot), stamp)
        });
        Write { content, context, op, attempt: attempts.may_be_applied.into(), stamp, ttl_ms }
    }

    /// Turns a call into a request, with a timeout in milliseconds or 0 for the default.
    pub(crate) fn request(&mut self, now: Now, call: Call, ttl_ms: u32) -> (ClientRequest, Sent) {
        let ttl_ms = if ttl_ms == 0 { REQUEST_TTL_MS } else { ttl_ms.min(REQUEST_TTL_MS_MAX) };
        let data =
            |request| ClientRequest::Data { time_left: TimeLeft { ttl_ms, sent_us: now.mono.0 }, request };
        let (item, content, context) = match call {
            Call::Get { item } => return (data(DataRequest::Get { terms: terms(item) }), Sent::Read),
            Call::Ask { request, .. } => return (request, Sent::Read),
            Call::Put { item, value, context } => (item, Content::Value(value), context),
            Call::Delete { item, context } => (item, Content::Tombstone, context),
        };
        // The default keyspace is never strong, so its plain writes need no slot of their own.
        let may_be_strong =
            !item.keyspace.is_empty() || Payload::of(item.quorum, content.value()).needs_strong();
        let slot = if may_be_strong { self.slots.vacant_key() } else { 0 };
        let write = self.write(&mut Attempts::default(), slot, now.wall, content, context, item.ttl_ms);
        let request = data(DataRequest::Put { terms: terms(item), write });
        let slot = may_be_strong.then(|| self.slots.insert(Some(request.clone())));
        (request, Sent::Write { slot })
    }

    /// Frees the slot of an answered call. If it was refused because this machine's clock is wrong, it keeps its slot
    /// and is returned, once, with a new id and the cluster's time.
    pub(crate) fn release_or_restamp(&mut self, sent: Sent, reply: &ClientReply) -> Option<ClientRequest> {
        let Sent::Write { slot: Some(slot) } = sent else { return None };
        let mut request = self.slots.get_mut(slot)?.take();
        if let ClientReply::Data(reply) = reply
            && let Some(time) = reply.cluster_time()
            && let Some(ClientRequest::Data { request: DataRequest::Put { write, .. }, .. }) = &mut request
        {
            (write.op, write.stamp) = (self.name(slot), time);
            return request;
        }
        self.slots.remove(slot);
        None
    }

    fn name(&mut self, slot: usize) -> OpId {
        self.writes += 1;
        OpId { client: ClientId(self.id.0.wrapping_add(slot as u128)), seq: self.writes }
    }
}

impl Sent {
    /// Turns the reply into the call's outcome.
    pub(crate) fn outcome(self, reply: ClientReply) -> Outcome {
        if let ClientReply::Error(text) = reply {
            return Err(Error::new(ErrorKind::Refused, text));
        }
        let ClientReply::Data(DataReply { by, result }) = reply else { return Ok(Answer::Told(reply)) };
        let intent = if matches!(self, Self::Read) { Intent::Read } else { Intent::WriteUnapplied };
        match result {
            DataResult::Stored { context } => Ok(Answer::Stored { context, by }),
            DataResult::Found { values, context } => Ok(Answer::Found { values, context, by }),
            DataResult::Missing { context } => Ok(Answer::Missing { context, by }),
            DataResult::Refused(reason) => Err(Error::refused(intent, reason.into(), &by)),
        }
    }
}

impl Attempts {
    /// Takes a refusal, which may come with the stamp to use.
    pub(crate) fn refuse(&mut self, reason: Rejection, time: Option<Stamp>, writes: bool) {
        self.may_be_applied |= reason == Rejection::Unconfirmed && writes;
        if time.is_some() && !self.may_be_applied {
            (self.name, self.corrected) = (None, time);
        }
    }

    /// When to try again after a refusal, or else why the request has failed. `creates`: it names a keyspace that is
    /// created at its first use.
    pub(crate) fn next(
        &mut self,
        now: Instant,
        reason: Rejection,
        creates: bool,
    ) -> Result<Instant, Rejection> {
        let is_worth_repeating = match reason {
            // An eventual keyspace could apply it twice.
            _ if self.may_be_applied && !self.is_strong => false,
            Rejection::Stopping => false,
            // Another node may not have the table with a new keyspace yet.
            Rejection::UnknownKeyspace => creates,
            Rejection::WrongClock => !self.may_be_applied,
            _ => matches!(reason.retry(), Retry::Soon | Retry::WithTime),
        };
        let until = now.after_ms((REDIS_PAUSE_MS.0 << self.pauses.min(16)).min(REDIS_PAUSE_MS.1));
        if is_worth_repeating && until < self.started.unwrap_or(now).after_ms(REDIS_RETRY_MS) {
            self.pauses = self.pauses.saturating_add(1);
            return Ok(until);
        }
        Err(match reason {
            // It has a receipt, so it holds for every attempt.
            Rejection::Held => reason,
            _ if self.may_be_applied => Rejection::Unconfirmed,
            Rejection::Unconfirmed => Rejection::NoQuorum,
            _ => reason,
        })
    }
}

fn terms(item: Item) -> Terms {
    let Item { keyspace, key, quorum, strict, trace, .. } = item;
    Terms { keyspace, key, quorum, direct: false, strict, trace }
}
