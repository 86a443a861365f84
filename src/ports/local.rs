//! The client through which a port sends requests to the node or manager in its own process. It gives writes their ids
//! and stamps, and decides on retries.
//!
//! All attempts at a write have one id, so a strong key applies it once. Such a key remembers only the latest write of
//! each client id. So writes that may be in flight to it together have different *slots*, which are added to that id.
//!
//! The Redis port retries its requests, by [`Attempts`]. The gateway does not, since HTTP has a status for every
//! outcome. It sends a write again only if that was refused for its stamp.

use crate::limits::{REDIS_PAUSE_MS_MAX, REDIS_PAUSE_MS_MIN};
use gtstore_protocol::client::{Answer, Call, Error, ErrorKind, Intent, Item, Outcome};
use gtstore_protocol::clock::HybridClock;
use gtstore_protocol::limits::{LONG_STEP_MS, REDIS_RETRY_MS, REQUEST_TTL_MS, REQUEST_TTL_MS_MAX};
use gtstore_protocol::types::{ClientId, Instant, Now, OpId, Stamp, WallMs};
use gtstore_protocol::version::{Content, Context};
use gtstore_protocol::wire::client::{
    ClientReply, ClientRequest, DataReply, DataRequest, DataResult, Payload, Rejection, Retry, Terms, Write,
};
use gtstore_protocol::wire::peer::TimeLeft;
use slab::Slab;

/// The client through which the HTTP or Redis port sends requests to the node or manager in its own process.
#[derive(Debug)]
pub(crate) struct Client {
    id: ClientId,
    writes: u64,
    clock: HybridClock,
    /// The calls in flight that may be strong writes. Each keeps a copy of its request until it has been sent again
    /// with a new stamp.
    slots: Slab<Option<ClientRequest>>,
}

/// A call in flight.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Sent {
    Read,
    Write { slot: Option<usize> },
}

/// The retry state of one request. Once an attempt may have been applied, any failure is reported as an unknown
/// outcome.
#[derive(Default, Debug)]
pub(crate) struct Attempts {
    /// When the first attempt was due, plus `excused_ms`.
    pub(crate) started: Option<Instant>,
    /// Milliseconds that do not count toward the request's time limit, because its leader may have been busy with a
    /// very large MULTI or script (a long step). It is at most `LONG_STEP_MS`.
    excused_ms: u64,
    /// When the latest attempt was made.
    pub(crate) asked: Instant,
    pub(crate) is_strong: bool,
    /// The id and the stamp of a write that has been sent.
    name: Option<(OpId, Stamp)>,
    /// The stamp that a refusal has asked for, to be used instead of one from this node's clock.
    corrected: Option<Stamp>,
    pub(crate) may_be_applied: bool,
    pauses: u8,
}

impl Client {
    pub(crate) fn new(id: ClientId) -> Self {
        Self { id, writes: 0, clock: HybridClock::default(), slots: Slab::new() }
    }

    /// Builds the next attempt at a write. A write to a strong key gets the timestamp `time`, which should be the
    /// cluster's time.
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
            // A strong key's context holds a version instead of a timestamp, so it sets no lower bound on the new
            // timestamp.
            let floor = context.as_ref().filter(|context| context.version().is_none());
            let stamp = match attempts.is_strong {
                true => attempts.corrected.take().unwrap_or(Stamp::at(time)),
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
        // Only concurrent strong writes need distinct client ids (slots). The default keyspace is never strong.
        let may_be_strong =
            !item.keyspace.is_empty() || Payload::of(item.quorum, content.value()).needs_strong();
        let slot = if may_be_strong { self.slots.vacant_key() } else { 0 };
        let write = self.write(&mut Attempts::default(), slot, now.wall, content, context, item.ttl_ms);
        let request = data(DataRequest::Put { terms: terms(item), write });
        let slot = may_be_strong.then(|| self.slots.insert(Some(request.clone())));
        (request, Sent::Write { slot })
    }

    /// Frees the slot of an answered call. If the call was refused because this machine's clock is wrong, it keeps its
    /// slot instead, and its request is returned with a new id and the cluster's time. That happens at most once per
    /// call.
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
    /// Records a refusal. `time` is the stamp that the refusal asks the next attempt to use, if any.
    pub(crate) fn refuse(&mut self, reason: Rejection, time: Option<Stamp>, writes: bool) {
        self.may_be_applied |= reason == Rejection::Unconfirmed && writes;
        if time.is_some() && !self.may_be_applied {
            (self.name, self.corrected) = (None, time);
        }
    }

    /// Extends the request's time limit by the time up to `step_end`, during which a very large MULTI or script (a long
    /// step) may have kept its leader busy. A write that may have been applied gets no extension, because the stored
    /// result (receipt) that keeps a retry from being applied twice expires.
    pub(crate) fn outlast_long_step(&mut self, step_end: Instant) {
        let Some(started) = self.started.filter(|&started| started < step_end && !self.may_be_applied) else {
            return;
        };
        let ms = (step_end.micros_since(started) / 1000).min(LONG_STEP_MS - self.excused_ms);
        self.excused_ms += ms;
        // Clear the write's id and timestamp, so that the next attempt gets new ones. Its receipt's expiry is counted
        // from that timestamp, and would come too early with the old one.
        (self.started, self.name) = (Some(started.after_ms(ms)), None);
    }

    /// Extends the request's time limit by the time that an attempt has taken beyond its own, up to `delay_end`, when
    /// the node last gave commands more time for a slow link. A write that may have been applied gets no extension.
    pub(crate) fn outlast_slow_link(&mut self, delay_end: Instant) {
        let late_us = delay_end.micros_since(self.asked.after_ms(REQUEST_TTL_MS.into()));
        if late_us > 0 && !self.may_be_applied {
            (self.started, self.name) = (self.started.map(|started| started.after_us(late_us)), None);
        }
    }

    /// Returns when to try again after a refusal, or else why the request has failed. `creates` says that the request
    /// names a keyspace that is created at its first use.
    pub(crate) fn next(
        &mut self,
        now: Instant,
        reason: Rejection,
        creates: bool,
    ) -> Result<Instant, Rejection> {
        let is_worth_repeating = match reason {
            // An eventual keyspace could apply the write twice.
            _ if self.may_be_applied && !self.is_strong => false,
            Rejection::Stopping => false,
            // Another node may not have the table with a new keyspace yet.
            Rejection::UnknownKeyspace => creates,
            Rejection::WrongClock => !self.may_be_applied,
            _ => matches!(reason.retry(), Retry::Soon | Retry::WithTime),
        };
        let until = now.after_ms((REDIS_PAUSE_MS_MIN << self.pauses.min(16)).min(REDIS_PAUSE_MS_MAX));
        if is_worth_repeating && until < self.started.unwrap_or(now).after_ms(REDIS_RETRY_MS) {
            self.pauses = self.pauses.saturating_add(1);
            return Ok(until);
        }
        Err(self.failure(reason))
    }

    /// Why the request has failed, if it is not repeated after this refusal.
    pub(crate) fn failure(&self, reason: Rejection) -> Rejection {
        match reason {
            // `Held` (a prepared transaction holds the key) is stored with the key as this write's result. It therefore
            // proves that no earlier attempt was applied either.
            Rejection::Held => reason,
            _ if self.may_be_applied => Rejection::Unconfirmed,
            Rejection::Unconfirmed => Rejection::NoQuorum,
            _ => reason,
        }
    }
}

fn terms(item: Item) -> Terms {
    let Item { keyspace, key, quorum, strict, trace, .. } = item;
    Terms { keyspace, key, quorum, direct: false, strict, trace }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Refuses a strong write until it fails, while long steps last for `steps_ms`. Returns the whole seconds until
    /// then, and the reason.
    fn failure(first: Rejection, steps_ms: u64) -> (u64, Rejection) {
        let start = Instant::default();
        let mut attempts = Attempts { started: Some(start), is_strong: true, ..Attempts::default() };
        let mut now = start;
        attempts.refuse(first, None, true);
        loop {
            attempts.outlast_long_step(now.min(start.after_ms(steps_ms)));
            match attempts.next(now, Rejection::Overloaded, false) {
                Ok(until) => now = until,
                Err(reason) => return (now.micros_since(start).div_ceil(1_000_000), reason),
            }
        }
    }

    #[test]
    fn a_refused_request_waits_for_a_long_step_but_not_for_an_endless_row_of_them() {
        assert_eq!(failure(Rejection::Overloaded, 0), (4, Rejection::Overloaded));
        assert_eq!(failure(Rejection::Overloaded, 6000), (10, Rejection::Overloaded));
        assert_eq!(failure(Rejection::Overloaded, 600_000), (14, Rejection::Overloaded));
    }

    #[test]
    fn a_write_gets_a_new_stamp_after_a_long_step_although_its_first_was_corrected() {
        let (mut client, start) = (Client::new(ClientId(1)), Instant::default());
        let mut attempts = Attempts { started: Some(start), is_strong: true, ..Attempts::default() };
        let mut stamp_at = |attempts: &mut Attempts, ms| {
            client.write(attempts, 0, WallMs(ms), Content::Tombstone, None, None).stamp.wall().0
        };
        attempts.refuse(Rejection::WrongClock, Some(Stamp::at(WallMs(500))), true);
        assert_eq!([stamp_at(&mut attempts, 1), stamp_at(&mut attempts, 2)], [500, 500]);
        attempts.outlast_long_step(start.after_ms(9000));
        assert_eq!(stamp_at(&mut attempts, 9500), 9500);
    }

    #[test]
    fn a_request_that_is_refused_after_a_wait_for_a_slow_link_is_repeated_but_not_after_a_stall() {
        let (start, now) = (Instant::default(), Instant::default().after_ms(60_000));
        for (delay_end, is_repeated) in [(now, true), (start, false)] {
            let mut attempts = Attempts { started: Some(start), is_strong: true, ..Attempts::default() };
            attempts.outlast_slow_link(delay_end);
            assert_eq!(attempts.next(now, Rejection::Overloaded, false).is_ok(), is_repeated);
        }
    }

    #[test]
    fn a_write_that_may_have_been_applied_is_not_repeated_beyond_its_receipt() {
        assert_eq!(failure(Rejection::Unconfirmed, 600_000), (4, Rejection::Unconfirmed));
    }
}
