//! Connections of Redis clients: bytes in, bytes out. The caller decodes them, and says when it wants more.
//!
//! ```text
//! Reads <-> Waits       the caller has requests that it cannot start yet
//!       --> Ends        the last reply is queued; further input is discarded
//! ```
//! An ending connection lingers. If it closed while the client was still sending, the resulting TCP reset could discard
//! the last reply, which often says why the connection ends.

use super::conn::{Budget, Conn, Phase, Received, Stranger};
use super::redis_state::Redis;
use super::unauthenticated::Quota;
use super::{Flow, Net, NetEvent, RedisEvent, lookup};
use crate::limits::{REDIS_DISMISSED_FOR, REDIS_LINGER, REDIS_UNSENT_BYTES_MAX};
use crate::platform::Platform;
use gtstore_protocol::transport::{Delivery, Unsent};
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::codec::Writer;
use mio::net::TcpStream;
use std::io::{ErrorKind, Write};
use std::net::SocketAddr;
use std::time::Instant;

/// The error sent to a Redis client that exceeds the connection quota.
const TOO_MANY: &[u8] = b"-ERR max number of clients reached\r\n";

impl Conn {
    /// The `Accepted` event of a Redis connection; `None` until it is known to be plain or has finished its TLS
    /// handshake.
    pub(super) fn redis_accepted(&self, conn: ConnId) -> Option<NetEvent> {
        let Phase::Redis(Redis { local, .. }) = self.phase else { return None };
        let event = RedisEvent::Accepted { peer: self.peer, local };
        self.stream.is_settled().then_some(NetEvent::Redis { conn, event })
    }

    /// Queues the byte that [`Net::prompt_redis`] has kept back. Returns whether there was one.
    fn queue_last_byte(&mut self) -> bool {
        let Phase::Redis(redis) = &mut self.phase else { return false };
        redis.last_byte.take().map(|byte| self.writer.u8(byte)).is_some()
    }
}

impl Net {
    /// Lets the clients of the Redis listener at `bound` stay without a login. The cap on their bytes then applies
    /// between two replies.
    pub fn allow_guests(&mut self, bound: SocketAddr) {
        self.security.guests_at = Some(bound);
    }

    /// Queues replies for the next [`flush`](Self::flush), and leaves `replies` empty. Returns the size of the
    /// connection's unsent backlog.
    pub fn send_redis(&mut self, conn: ConnId, replies: &mut Writer, flow: Flow) -> Unsent {
        let Some(found) = lookup(&mut self.conns, conn) else {
            replies.clear();
            return Unsent::default();
        };
        let must_write = !replies.is_empty() || flow == Flow::Ends;
        if found.stranger.is_some()
            && !replies.is_empty()
            && found.queued() == 0
            && self.security.is_guest(found)
        {
            found.stranger = found.stranger.take().map(|stranger| Stranger::new(stranger.quota));
        }
        found.queue_last_byte();
        found.writer.append(replies);
        replies.clear();
        replies.release_above(self.room.kept_max);
        let queued = found.queued();
        let Phase::Redis(redis) = &mut found.phase else { return Unsent::default() };
        redis.flow = flow;
        redis.is_backed_up |= queued > self.room.budget.cap(REDIS_UNSENT_BYTES_MAX);
        let is_backed_up = redis.is_backed_up;
        if found.readable && found.may_read() {
            self.mark_ready(conn);
        }
        if must_write {
            self.mark_dirty(conn);
        }
        Unsent { bytes: queued, is_backed_up }
    }

    /// Like [`send_redis`](Self::send_redis), but the last byte follows in a TCP segment of its own. Linux delays the
    /// acknowledgement of one small segment by 40 ms, and acknowledges two as soon as they are read.
    pub fn prompt_redis(&mut self, conn: ConnId, replies: &mut Writer) -> Unsent {
        let bytes = std::mem::take(replies).into_bytes();
        replies.raw(&bytes[..bytes.len().saturating_sub(1)]);
        let unsent = self.send_redis(conn, replies, Flow::Reads);
        if let Some(Conn { phase: Phase::Redis(redis), .. }) = lookup(&mut self.conns, conn) {
            redis.last_byte = bytes.last().copied();
        }
        unsent
    }

    /// Queues the last replies for a client that is not reading, and ends its connection. If the client does not catch
    /// up soon, the connection is closed with those replies unsent.
    pub fn dismiss_redis(&mut self, conn: ConnId, replies: &mut Writer) -> Unsent {
        self.dismissed.push_back((Instant::now() + REDIS_DISMISSED_FOR, conn));
        self.send_redis(conn, replies, Flow::Ends)
    }

    /// Resets a Redis client's connection, which drops the replies that its machine has not acknowledged.
    pub fn reset_redis(&mut self, conn: ConnId) {
        self.pending.retain(|event| event.conn() != Some(conn));
        if let Some(gone) = self.remove(conn)
            && let Err(error) =
                socket2::SockRef::from(&gone.stream.socket).set_linger(Some(std::time::Duration::ZERO))
        {
            log::debug!("the connection with {} could not be reset: {error}", gone.peer);
        }
    }

    /// What has become of the replies that were queued for a Redis client. With TLS the count of unacknowledged bytes
    /// may be too high, but it is 0 once all has arrived. Where the kernel does not say, only the bytes that it has not
    /// taken count.
    pub fn delivery(&mut self, conn: ConnId) -> Delivery {
        let Some(found) = lookup(&mut self.conns, conn) else { return Delivery::Unknown };
        let Phase::Redis(Redis { local, .. }) = found.phase else { return Delivery::Unknown };
        let socket = &found.stream.socket;
        let in_kernel = self.send_queues.bytes(Platform::current(), local, found.peer);
        match in_kernel.or_else(|| socket.peer_addr().ok().map(|_| 0)) {
            // A session of TLS does not say how much it holds, so none of the replies can count as arrived.
            Some(_) if found.stream.has_unsent() => Delivery::Unacknowledged(usize::MAX),
            Some(bytes) => Delivery::Unacknowledged(found.queued() + bytes),
            // A reset is reported as a broken pipe only if it has followed the client's orderly close.
            None => match socket.take_error() {
                Ok(Some(error)) if error.kind() == ErrorKind::BrokenPipe => Delivery::Refused,
                Ok(_) | Err(_) => Delivery::Unknown,
            },
        }
    }

    /// The most connections of Redis clients, and how many have been turned away.
    #[must_use]
    pub fn redis_admission(&self) -> (usize, u64) {
        (self.places.redis_max(), self.places.redis_rejected)
    }

    pub(super) fn take_in_redis(&mut self, mut socket: TcpStream, peer: SocketAddr) {
        if self.places.are_all_taken() {
            self.evict_stranger(&[Quota::Native, Quota::Redis, Quota::Applicant]);
        }
        if !self.places.admits_redis() && !self.evict_stranger(&[Quota::Redis]) {
            self.places.redis_rejected += 1;
            // Best effort: the socket is closed whether or not this write succeeds.
            let _ = socket.write(TOO_MANY);
            return self.warnings.warn_closed(peer, &"the limit of clients' connections is reached");
        }
        let redis = |local| {
            Phase::Redis(Redis {
                local,
                flow: Flow::Reads,
                has_ended: false,
                is_backed_up: false,
                last_byte: None,
            })
        };
        match socket.local_addr().and_then(|local| self.add_accepted(socket, peer, redis(local))) {
            Ok(conn) => {
                self.places.accepted += 1;
                self.places.redis += 1;
                let accepted = self.find(conn).and_then(|found| found.redis_accepted(conn));
                self.pending.extend(accepted);
            }
            Err(error) => self.warnings.warn_closed(peer, &error),
        }
    }

    /// Reads a Redis connection once. One read per turn lets the caller pause the connection before more is read.
    pub(super) fn take_redis_turn(&mut self, conn: ConnId, budget: &mut Budget, events: &mut Vec<NetEvent>) {
        let Some(found) = lookup(&mut self.conns, conn).filter(|found| found.readable) else { return };
        let received = found.receive(&mut self.scratch, budget);
        let Phase::Redis(redis) = &mut found.phase else { return };
        let event = match received {
            Received::End => {
                (redis.has_ended, found.readable) = (true, false);
                RedisEvent::Ended
            }
            Received::Bytes([]) | Received::Spent if found.readable => return self.mark_ready(conn),
            Received::Bytes([]) | Received::Spent | Received::Capped => return,
            Received::Bytes(bytes) => {
                budget.frames = budget.frames.saturating_sub(1);
                RedisEvent::Bytes(bytes.into())
            }
            Received::Broken(error) => return self.lose(conn, error.to_string(), events),
        };
        if redis.flow != Flow::Ends {
            events.push(NetEvent::Redis { conn, event });
        } else if redis.has_ended {
            return self.redis_written(conn);
        }
        if found.readable {
            self.mark_ready(conn);
        }
    }

    /// Called after a write. Reports that a backlog has drained, or half-closes the socket after the last reply.
    pub(super) fn redis_written(&mut self, conn: ConnId) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        if found.queue_last_byte() {
            return self.write(conn);
        }
        let queued = found.queued();
        let Phase::Redis(redis) = &mut found.phase else { return };
        match redis.flow {
            Flow::Ends if queued > 0 => {}
            Flow::Ends if redis.has_ended => drop(self.remove(conn)),
            Flow::Ends => {
                found.stream.end_writing();
                self.lingering.push_back((Instant::now() + REDIS_LINGER, conn));
            }
            Flow::Reads | Flow::Waits => {
                if redis.is_backed_up && queued <= self.room.budget.cap(REDIS_UNSENT_BYTES_MAX) / 2 {
                    redis.is_backed_up = false;
                    self.pending.push(NetEvent::Redis { conn, event: RedisEvent::Drained });
                }
            }
        }
    }

    /// Closes the ending connections whose clients have not closed them in time.
    pub(super) fn end_lingering(&mut self) {
        let is_due = |(due, _): &mut (Instant, ConnId)| *due <= Instant::now();
        while let Some((_, conn)) =
            self.lingering.pop_front_if(is_due).or_else(|| self.dismissed.pop_front_if(is_due))
        {
            self.remove(conn);
        }
    }
}
