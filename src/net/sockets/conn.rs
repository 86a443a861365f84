//! One connection: its socket and its receive and send buffers.
//!
//! ```text
//! dialed     Connecting -> AwaitsWelcome -> Asking
//! accepted   AwaitsHello -> (Knocks) -> (Held) -> Serving
//! web        Web, until closed: see `web`
//! redis      Redis, until closed: see `redis`
//! either     ... -> Closing: one last write, then the slot is free
//! ```
//! It moves bytes and splits them into frames, which [`Net`](super::Net) interprets.

use super::Flow;
use super::links::Link;
use super::redis_state::Redis;
use super::room::Pool;
use super::stream::{Reading, Stream};
use super::unauthenticated::Quota;
use super::web_state::{State, Web};
use crate::limits::{
    APPLICATION_BYTES_MAX, CLIENT_BYTES_PER_TURN, HELLO_BODY_BYTES_MAX, MESSAGES_PER_LINK_PER_TURN,
    REPLY_BODY_BYTES_MAX, STRANGER_BYTES_MAX, STRANGER_TIMEOUT,
};
use bytes::{Buf, Bytes};
use gtstore_protocol::certificate::Certificate;
use gtstore_protocol::limits::{
    CLIENT_BODY_BYTES_MAX, FRAME_BYTES_FREE, GROUP_BODY_BYTES_MAX, LARGE_CLIENT_BODY_BYTES_MAX,
    LARGE_WRITE_BYTES_MIN, LONG_BODY_BYTES_MAX, MANAGER_BODY_BYTES_MAX, PEER_BODY_BYTES_MAX,
    READ_BYTES_PER_TURN, REPLY_BYTES_HIGH, REQUESTS_PER_CONNECTION_PER_TURN,
};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::RequestId;
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::frame::{Decoder, Frame, FrameError};
use gtstore_protocol::wire::hello::{self, Hello, Role};
use gtstore_protocol::wire::pack::Packer;
use gtstore_protocol::wire::{Message, tells_table};
use mio::Interest;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

/// Chunks handed to one vectored write.
const CHUNKS_PER_WRITE: usize = 64;

/// A connection. The flags record which of [`Net`](super::Net)'s lists it is on.
#[derive(Debug)]
pub(super) struct Conn {
    pub(super) stream: Stream,
    pub(super) peer: SocketAddr,
    pub(super) opened: Instant,
    pub(super) received_bytes: u64,
    pub(super) sent_bytes: u64,
    /// The peer's verified certificate. It is parsed only in server processes.
    pub(super) certificate: Option<Arc<Certificate>>,
    /// How many times a CA had been removed when the certificate was last verified. If the count has risen since, it
    /// must be verified again: see [`Trust`](super::trust::Trust).
    pub(super) removals: u64,
    /// The limits on this connection while it has not logged in; `None` afterwards, and without TLS.
    pub(super) stranger: Option<Stranger>,
    /// Whether the server's login check has admitted this connection.
    pub(super) is_admitted: bool,
    pub(super) phase: Phase,
    /// The newest cluster level that both sides support. It is set after the handshake, and only between servers.
    pub(super) level: Option<Level>,
    /// The socket may hold bytes: set by the poll, cleared once it has been emptied.
    pub(super) readable: bool,
    /// The poll reported that the peer has stopped sending, so read until EOF.
    pub(super) is_ending: bool,
    /// Whether the connection is on a list of those to be read.
    pub(super) is_ready: bool,
    /// Whether the connection is on the list of those to be flushed.
    pub(super) is_dirty: bool,
    /// Whether the connection is on the list of those waiting for buffer memory.
    pub(super) awaits_room: bool,
    /// Whether the socket is registered with the poll for writability.
    pub(super) awaits_writable: bool,
    /// Whether this process dialed the connection, rather than accepted it.
    pub(super) is_dialed: bool,
    /// Whether both sides support per-keyspace size limits, so that a request may carry a larger value than by default.
    takes_large: bool,
    decoder: Decoder,
    /// A pack (a frame of several messages) that has only this kind of message is delivered whole instead of split.
    pub(super) packed_kind: Option<u8>,
    pub(super) writer: Writer,
    packer: Packer,
    queue: VecDeque<Bytes>,
    queue_bytes: usize,
    /// The state of a connection between two nodes, once its handshake is complete.
    pub(super) link: Option<Box<Link>>,
    /// The memory reserved for a large incoming frame.
    pub(super) arriving: Option<Arriving>,
    /// Bytes of unread replies at the last count.
    pub(super) unread: usize,
    /// A deadline, and the reply bytes that the client must read by then.
    pub(super) unread_due: (Instant, usize),
    /// Reading resumes once all replies have drained.
    pub(super) awaits_drain: bool,
}

/// The limits of a connection that has not logged in.
#[derive(Debug)]
pub(super) struct Stranger {
    pub(super) quota: Quota,
    /// Bytes that may still be read.
    pub(super) bytes: usize,
    pub(super) due: Instant,
}

impl Stranger {
    pub(super) fn new(quota: Quota) -> Self {
        Self { quota, bytes: STRANGER_BYTES_MAX, due: Instant::now() + STRANGER_TIMEOUT }
    }
}

/// The outcome of one read from the stream.
pub(super) enum Received<'a> {
    /// The bytes read. Empty if the socket was empty, or if no TLS record is complete yet.
    Bytes(&'a [u8]),
    /// The turn's budget is spent.
    Spent,
    /// The connection has not logged in, and has used up the bytes that it may send before that.
    Capped,
    /// The peer has closed its sending side.
    End,
    Broken(io::Error),
}

/// A large frame that is arriving.
#[derive(Debug)]
pub(super) struct Arriving {
    pub(super) bytes: usize,
    pub(super) pool: Pool,
    /// A deadline, and the count that `received_bytes` must have reached by then.
    pub(super) due: (Instant, u64),
}

/// The state of a connection.
#[derive(Debug)]
pub(super) enum Phase {
    /// Dialed, not yet connected.
    Connecting { hello: Hello },
    /// Dialed and connected: our Hello has been sent, or will be after the TLS handshake.
    AwaitsWelcome { hello: Hello },
    /// Dialed and welcomed: this side sends requests, and reads replies of up to `body_cap` bytes.
    Asking { body_cap: usize },
    /// Accepted: no Hello yet.
    AwaitsHello,
    /// Accepted: the Hello is waiting for the server's login check to admit the connection.
    Knocks { hello: Hello, request: RequestId },
    /// Accepted: the Hello is waiting until this process has an identity to put in its Welcome.
    Held { hello: Hello, request: RequestId },
    /// Accepted and welcomed.
    Serving { role: Role },
    /// Accepted: speaks HTTP.
    Web(Box<Web>),
    /// Accepted: speaks the Redis protocol.
    Redis(Redis),
    /// About to close. Raises no more events.
    Closing,
}

/// The bytes and frames that may still be read in this turn.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    pub(super) bytes: usize,
    pub(super) frames: usize,
}

/// The outcome of a read.
#[derive(Debug)]
pub(super) enum Step {
    /// A whole frame.
    Frame(Frame),
    /// A large frame has begun. Memory must be reserved before reading continues.
    Large,
    /// The socket is empty.
    Idle,
    /// The budget is spent; there may be more to read.
    Spent,
    /// An invalid frame.
    Bad(FrameError),
    /// The connection is gone.
    Gone(String),
}

impl Budget {
    /// The budget of a connection that is not a client's, for one turn.
    pub(super) fn of_one_turn() -> Self {
        Self { bytes: READ_BYTES_PER_TURN, frames: MESSAGES_PER_LINK_PER_TURN }
    }

    /// The budget that all clients share in a turn.
    pub(super) fn of_clients(frames: usize) -> Self {
        Self { bytes: CLIENT_BYTES_PER_TURN, frames }
    }

    /// The part of this budget that one connection may use.
    pub(super) fn share(&self) -> Self {
        Self {
            bytes: self.bytes.min(READ_BYTES_PER_TURN),
            frames: self.frames.min(REQUESTS_PER_CONNECTION_PER_TURN),
        }
    }

    /// Deducts what a connection used: `share` minus `left`.
    pub(super) fn spend(&mut self, share: Self, left: Self) {
        self.bytes -= share.bytes - left.bytes;
        self.frames -= share.frames - left.frames;
    }

    pub(super) fn is_spent(&self) -> bool {
        self.bytes == 0 || self.frames == 0
    }
}

/// Maximum request body, in bytes, from a dialer of this role.
fn request_cap(role: Role) -> usize {
    match role {
        Role::Client(_) => CLIENT_BODY_BYTES_MAX,
        Role::Peer(_) => LONG_BODY_BYTES_MAX,
        Role::PeerBulk(_) => PEER_BODY_BYTES_MAX,
        Role::Member(_) => MANAGER_BODY_BYTES_MAX,
        Role::Manager => GROUP_BODY_BYTES_MAX,
        Role::Applicant => APPLICATION_BYTES_MAX,
    }
}

/// Maximum reply body, in bytes, to a dialer of this role.
pub(super) fn reply_cap(role: Role) -> usize {
    match role {
        Role::Peer(_) => LONG_BODY_BYTES_MAX,
        Role::Client(_) | Role::PeerBulk(_) | Role::Applicant => REPLY_BODY_BYTES_MAX,
        Role::Member(_) => MANAGER_BODY_BYTES_MAX,
        Role::Manager => GROUP_BODY_BYTES_MAX,
    }
}

impl Conn {
    pub(super) fn new(stream: Stream, peer: SocketAddr, phase: Phase) -> Self {
        let is_dialed = matches!(phase, Phase::Connecting { .. });
        Self {
            stream,
            peer,
            opened: Instant::now(),
            received_bytes: 0,
            sent_bytes: 0,
            certificate: None,
            removals: 0,
            stranger: None,
            is_admitted: false,
            phase,
            level: None,
            is_dialed,
            readable: false,
            is_ending: false,
            is_ready: false,
            is_dirty: false,
            awaits_room: false,
            awaits_writable: false,
            takes_large: false,
            decoder: Decoder::default(),
            packed_kind: None,
            writer: Writer::default(),
            packer: Packer::default(),
            queue: VecDeque::new(),
            queue_bytes: 0,
            link: None,
            arriving: None,
            unread: 0,
            unread_due: (Instant::now(), 0),
            awaits_drain: false,
        }
    }

    /// Reads until a frame is whole, the socket is empty or the budget is spent.
    ///
    /// Buffered frames are returned before more bytes are read, so at most one frame plus one read is buffered.
    pub(super) fn read(&mut self, scratch: &mut [u8], budget: &mut Budget) -> Step {
        loop {
            if budget.frames == 0 {
                return Step::Spent;
            }
            match self
                .decoder
                .next_frames(self.body_cap(), self.packed_kind.map(|kind| (kind, budget.frames)))
            {
                Ok(Some(frame)) => {
                    budget.frames -= frame.messages().len();
                    return Step::Frame(frame);
                }
                Ok(None)
                    if self.arriving.is_none() && self.is_serving() && self.begun() > FRAME_BYTES_FREE =>
                {
                    return Step::Large;
                }
                Ok(None) => {}
                Err(error) => return Step::Bad(error),
            }
            if !self.readable {
                return Step::Idle;
            }
            match self.receive(scratch, budget) {
                Received::Bytes(bytes) => self.decoder.extend(bytes),
                Received::Spent => return Step::Spent,
                Received::Capped => return Step::Idle,
                Received::End => return Step::Gone("closed by the other side".to_owned()),
                Received::Broken(error) => return Step::Gone(error.to_string()),
            }
        }
    }

    /// Reads once, within the turn's budget and the byte limit of a connection that has not logged in.
    #[inline]
    pub(super) fn receive<'a>(&mut self, scratch: &'a mut [u8], budget: &mut Budget) -> Received<'a> {
        let limited = self.stranger.as_ref().filter(|_| !self.discards_input());
        let allowed = limited.map_or(usize::MAX, |stranger| stranger.bytes);
        let room = scratch.len().min(budget.bytes).min(allowed);
        if room == 0 {
            return if allowed == 0 { Received::Capped } else { Received::Spent };
        }
        let space = scratch.get_mut(..room).unwrap_or_default();
        match self.stream.read(space) {
            Ok(Some(Reading { count, cost, has_more })) => {
                budget.bytes = budget.bytes.saturating_sub(cost);
                self.received_bytes += count as u64;
                if let Some(stranger) = &mut self.stranger {
                    stranger.bytes = stranger.bytes.saturating_sub(count);
                }
                self.readable = has_more || self.is_ending;
                Received::Bytes(space.get(..count).unwrap_or_default())
            }
            Ok(None) => Received::End,
            Err(error) if [ErrorKind::WouldBlock, ErrorKind::Interrupted].contains(&error.kind()) => {
                self.readable = error.kind() == ErrorKind::Interrupted;
                Received::Bytes(&[])
            }
            Err(error) => Received::Broken(error),
        }
    }

    /// Whether the last reply is queued, so that further input is read only to be discarded. A client that is blocked
    /// in sending would otherwise never get to read that reply.
    fn discards_input(&self) -> bool {
        matches!(&self.phase, Phase::Web(web) if web.state == State::Ends)
            || matches!(&self.phase, Phase::Redis(redis) if redis.flow == Flow::Ends)
    }

    /// Queues a message.
    pub(super) fn queue(&mut self, request: RequestId, message: &impl Message) {
        self.queue_body((message.kind(), request), |out| message.encode(out));
    }

    /// Queues a message whose body is what `write` writes.
    pub(super) fn queue_body(&mut self, (kind, request): (u8, RequestId), write: impl FnOnce(&mut Writer)) {
        self.queue_tied((kind, request), Vec::new, write);
    }

    /// Queues a message that must follow the earlier ones with one of its `ties`. On a link, a long message goes to the
    /// outbox, and later ones pass it unless they are tied to it.
    #[inline]
    pub(super) fn queue_tied(
        &mut self,
        (kind, request): (u8, RequestId),
        ties: impl Fn() -> Vec<u64>,
        write: impl FnOnce(&mut Writer),
    ) {
        let Some(link) = &mut self.link else {
            return self.packer.add(&mut self.writer, (kind, request), write);
        };
        let body = if link.outbox.is_tied_to(&ties) {
            let mut body = Writer::default();
            write(&mut body);
            Some(body)
        } else {
            // A request that was refused for an old table is repeated right after the new one, and must not pass it.
            let bytes_max = if tells_table(kind) { usize::MAX } else { link.whole_bytes_max };
            self.packer.add_within(&mut self.writer, (kind, request), bytes_max, write)
        };
        if let Some(body) = body {
            link.outbox.push((kind, request), body, ties());
        }
    }

    /// Queues a message ahead of those queued while connecting.
    pub(super) fn queue_first(&mut self, request: RequestId, message: &impl Message) {
        let early = std::mem::take(&mut self.writer);
        self.queue(request, message);
        self.writer.append(&early);
    }

    /// Enables the negotiated capabilities for messages queued from now on.
    pub(super) fn agree_on(&mut self, capabilities: u64) {
        self.takes_large = capabilities & hello::LIMITS != 0;
        if capabilities & hello::PACKS != 0 {
            self.packer.turn_on();
        }
    }

    /// Finishes the frame into which queued messages are being packed. Call this before [`write`](Self::write), and
    /// before sampling [`queued`](Self::queued) to measure a write.
    pub(super) fn close_frame(&mut self) {
        self.packer.close(&mut self.writer);
    }

    /// Frees the empty buffers that are larger than `bytes_max`.
    pub(super) fn release_above(&mut self, bytes_max: usize) {
        self.writer.release_above(bytes_max);
        self.decoder.release_above(bytes_max);
    }

    /// All bytes that wait to be sent, with the long messages that are not cut into parts yet.
    pub(super) fn backlog(&self) -> usize {
        self.queued() + self.link.as_ref().map_or(0, |link| link.outbox.bytes())
    }

    /// Bytes waiting for room in the socket.
    pub(super) fn queued(&self) -> usize {
        self.writer.len() + self.queue_bytes
    }

    /// Writes what is queued until nothing is left or the socket takes no more.
    pub(super) fn write(&mut self) -> io::Result<()> {
        if self.queued() == 0 || !self.stream.is_settled() {
            return self.stream.flush();
        }
        let mut written = 0;
        if self.queue.is_empty()
            && let Some(plain) = self.writer.plain().filter(|plain| !plain.is_empty())
        {
            written = match self.stream.write(&[IoSlice::new(plain)]) {
                Err(error) if [ErrorKind::WouldBlock, ErrorKind::Interrupted].contains(&error.kind()) => 0,
                // A broken socket reports its error only once.
                outcome => outcome?,
            };
            if written == plain.len() {
                // The common case. Keep the buffer for reuse.
                self.writer.clear();
                return Ok(());
            }
        }
        let has_backlog = !self.queue.is_empty();
        if has_backlog {
            // Free the buffer's unused capacity before it joins the queue. It may stay there for long, and the cap on
            // unsent bytes counts only its length, not its capacity.
            self.writer.shrink_to_fit();
        }
        self.writer.take(|chunk| {
            self.queue_bytes += chunk.len();
            self.queue.push_back(chunk);
        });
        if has_backlog {
            // Keep no preallocated buffer while there is a backlog. The next write would shrink it as above, and the
            // freed remainders would fragment the heap.
            self.writer.release_above(0);
        }
        self.forget(written);
        while !self.queue.is_empty() {
            match self.write_many() {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => self.forget(written),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn write_many(&mut self) -> io::Result<usize> {
        let mut slices = [IoSlice::new(&[]); CHUNKS_PER_WRITE];
        let mut count = 0;
        for (slice, chunk) in slices.iter_mut().zip(&self.queue) {
            *slice = IoSlice::new(chunk);
            count += 1;
        }
        self.stream.write(slices.get(..count).unwrap_or_default())
    }

    /// Drops `written` bytes from the front of the queue.
    fn forget(&mut self, mut written: usize) {
        self.queue_bytes = self.queue_bytes.saturating_sub(written);
        while let Some(front) = self.queue.front_mut() {
            if front.len() > written {
                front.advance(written);
                return;
            }
            written -= front.len();
            self.queue.pop_front();
        }
    }

    /// Whether the connection may be read now. A serving connection is not read while its replies are backed up.
    /// Replies to our own requests are always read, so two peers with full buffers cannot deadlock.
    pub(super) fn may_read(&self) -> bool {
        match &self.phase {
            Phase::AwaitsHello | Phase::AwaitsWelcome { .. } | Phase::Asking { .. } => true,
            Phase::Serving { .. } => self.queued() <= REPLY_BYTES_HIGH,
            Phase::Web(web) => web.may_read(self.queued(), self.stranger.is_some()),
            Phase::Redis(redis) => redis.may_read(),
            Phase::Connecting { .. } | Phase::Knocks { .. } | Phase::Held { .. } | Phase::Closing => false,
        }
    }

    /// Size in bytes of the partly received frame.
    pub(super) fn begun(&self) -> usize {
        self.decoder.begun()
    }

    /// Whether bytes have been received that no frame has consumed yet.
    pub(super) fn has_undecoded(&self) -> bool {
        self.decoder.buffered() > 0
    }

    /// Whether the received bytes that have not been decoded begin with `bytes`.
    pub(super) fn begins_with(&self, bytes: &[u8]) -> bool {
        self.decoder.begins_with(bytes)
    }

    /// Whether this is a client whose queued replies count against the turn's budget for large writes.
    pub(super) fn has_large_write(&self) -> bool {
        self.queued() > LARGE_WRITE_BYTES_MIN && self.is_client()
    }

    /// Whether this is an accepted native connection past its handshake.
    pub(super) fn is_serving(&self) -> bool {
        matches!(self.phase, Phase::Serving { .. })
    }

    /// Whether this connection serves a client of the native or the Redis protocol.
    pub(super) fn serves_client(&self) -> bool {
        matches!(self.phase, Phase::Serving { role: Role::Client(_) } | Phase::Redis(_))
    }

    /// Whether this is a client, of any protocol. Clients bring new work, which can wait.
    pub(super) fn is_client(&self) -> bool {
        self.serves_client() || matches!(self.phase, Phase::Web(_))
    }

    /// Whether the socket is connected and may be written.
    pub(super) fn may_write(&self) -> bool {
        !matches!(self.phase, Phase::Connecting { .. })
    }

    /// Whether bytes wait for room in the socket.
    pub(super) fn has_unsent(&self) -> bool {
        (self.queued() > 0 && self.stream.is_settled()) || self.stream.has_unsent()
    }

    /// The readiness to poll for.
    pub(super) fn interest(&self) -> Interest {
        if self.awaits_writable { Interest::READABLE | Interest::WRITABLE } else { Interest::READABLE }
    }

    /// Whether the handshake is in progress, so that its timeout applies.
    pub(super) fn is_opening(&self) -> bool {
        match self.phase {
            Phase::Connecting { .. }
            | Phase::AwaitsWelcome { .. }
            | Phase::AwaitsHello
            | Phase::Knocks { .. }
            | Phase::Held { .. } => true,
            Phase::Asking { .. }
            | Phase::Serving { .. }
            | Phase::Web(_)
            | Phase::Redis(_)
            | Phase::Closing => false,
        }
    }

    /// Whether the event loop knows this connection and needs an event when it closes.
    pub(super) fn is_known(&self) -> bool {
        match self.phase {
            Phase::Connecting { .. }
            | Phase::AwaitsWelcome { .. }
            | Phase::Asking { .. }
            | Phase::Knocks { .. }
            | Phase::Serving { .. }
            | Phase::Web(_) => true,
            Phase::Redis(ref redis) => redis.flow != Flow::Ends && self.stream.is_settled(),
            Phase::Held { .. } => self.is_admitted,
            Phase::AwaitsHello | Phase::Closing => false,
        }
    }

    pub(super) fn body_cap(&self) -> usize {
        match self.phase {
            Phase::Asking { body_cap } => body_cap,
            Phase::Serving { role: Role::Client(_) } if self.takes_large => LARGE_CLIENT_BODY_BYTES_MAX,
            Phase::Serving { role } => request_cap(role),
            Phase::Connecting { .. }
            | Phase::AwaitsWelcome { .. }
            | Phase::AwaitsHello
            | Phase::Knocks { .. }
            | Phase::Held { .. }
            | Phase::Web(_)
            | Phase::Redis(_)
            | Phase::Closing => HELLO_BODY_BYTES_MAX,
        }
    }
}
