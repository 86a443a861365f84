//! Calls to the local node or manager: client requests without a socket.

use gtstore_protocol::client::{Answer, Call, Error, ErrorKind, Intent, Item, Outcome};
use gtstore_protocol::clock::HybridClock;
use gtstore_protocol::limits::{REQUEST_TTL_MS, REQUEST_TTL_MS_MAX};
use gtstore_protocol::types::{ClientId, Now, OpId, Stamp};
use gtstore_protocol::version::{Content, Context};
use gtstore_protocol::wire::client::{
    ClientReply, ClientRequest, DataReply, DataRequest, DataResult, Payload, Terms, Write,
};
use gtstore_protocol::wire::peer::TimeLeft;
use slab::Slab;

/// The gateway's client identity toward the local machine. It assigns ids and stamps to writes.
#[derive(Debug)]
pub(super) struct Own {
    id: ClientId,
    writes: u64,
    clock: HybridClock,
    /// Writes in flight that may be strong, each with its request until that has been restamped.
    slots: Slab<Option<ClientRequest>>,
}

impl Own {
    pub(super) fn new(id: ClientId) -> Self {
        Self { id, writes: 0, clock: HybridClock::default(), slots: Slab::new() }
    }

    /// Turns a call into a request, with the intent needed to interpret a refusal.
    pub(super) fn request(&mut self, now: Now, call: Call, ttl_ms: u32) -> (ClientRequest, Intent) {
        let ttl_ms = if ttl_ms == 0 { REQUEST_TTL_MS } else { ttl_ms.min(REQUEST_TTL_MS_MAX) };
        let time_left = TimeLeft { ttl_ms, sent_us: now.mono.0 };
        match call {
            Call::Get { item } => (
                ClientRequest::Data { time_left, request: DataRequest::Get { terms: terms(item) } },
                Intent::Read,
            ),
            Call::Put { item, value, context } => {
                self.write(now, time_left, item, Content::Value(value), context)
            }
            Call::Delete { item, context } => self.write(now, time_left, item, Content::Tombstone, context),
            Call::Ask { request, .. } => (request, Intent::Read),
        }
    }

    /// Gives a write a client id that no other write in flight has, because a strong key remembers only the latest
    /// write of each client. The default keyspace is never strong, so its plain writes need no slot.
    pub(super) fn hold(&mut self, request: &mut ClientRequest) -> Option<usize> {
        let ClientRequest::Data { request: DataRequest::Put { terms, write }, .. } = request else {
            return None;
        };
        if terms.keyspace.is_empty() && !Payload::of(terms.quorum, write.content.value()).needs_strong() {
            return None;
        }
        write.op.client = ClientId(self.id.0.wrapping_add(self.slots.vacant_key() as u128));
        Some(self.slots.insert(Some(request.clone())))
    }

    /// Frees the slot of an answered write. If it was refused because this machine's clock is wrong, it keeps its
    /// slot and is returned, once, with a new id and the cluster's time.
    pub(super) fn release_or_restamp(&mut self, slot: usize, reply: &ClientReply) -> Option<ClientRequest> {
        let mut request = self.slots.get_mut(slot)?.take();
        if let ClientReply::Data(reply) = reply
            && let Some(time) = reply.cluster_time()
            && let Some(ClientRequest::Data { request: DataRequest::Put { write, .. }, .. }) = &mut request
        {
            self.writes += 1;
            (write.op.seq, write.stamp) = (self.writes, time);
            return request;
        }
        self.slots.remove(slot);
        None
    }

    fn write(
        &mut self,
        now: Now,
        time_left: TimeLeft,
        item: Item,
        content: Content,
        context: Option<Context>,
    ) -> (ClientRequest, Intent) {
        self.writes += 1;
        let op = OpId { client: self.id, seq: self.writes };
        // A strong key's context has a version in the place of a stamp.
        let floor = context
            .as_ref()
            .filter(|context| context.version().is_none())
            .map_or(Stamp::default(), |context| context.stamp);
        let stamp = self.clock.stamp(now.wall, floor);
        let write = Write { content, context, op, attempt: 0, stamp, ttl_ms: item.ttl_ms };
        let request = DataRequest::Put { terms: terms(item), write };
        (ClientRequest::Data { time_left, request }, Intent::WriteUnapplied)
    }
}

fn terms(item: Item) -> Terms {
    let Item { keyspace, key, quorum, strict, trace, .. } = item;
    Terms { keyspace, key, quorum, direct: false, strict, trace }
}

/// Turns a reply into the call's outcome.
pub(super) fn outcome(intent: Intent, reply: ClientReply) -> Outcome {
    if let ClientReply::Error(text) = reply {
        return Err(Error::new(ErrorKind::Refused, text));
    }
    let ClientReply::Data(DataReply { by, result }) = reply else { return Ok(Answer::Told(reply)) };
    match result {
        DataResult::Stored { context } => Ok(Answer::Stored { context, by }),
        DataResult::Found { values, context } => Ok(Answer::Found { values, context, by }),
        DataResult::Missing { context } => Ok(Answer::Missing { context, by }),
        DataResult::Refused(reason) => Err(Error::refused(intent, reason.into(), &by)),
    }
}
