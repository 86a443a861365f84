//! Writes what is queued on connections.
//!
//! Copying a large value into a socket takes as long as hundreds of small requests. So clients with large replies share
//! a budget per turn, in the order in which they began to wait. Small replies and links to peers never wait for them.

use super::conn::{Conn, Phase};
use super::{Net, lookup, token};
use crate::limits::{DEFERRED_BYTES_MAX, DEFERRED_FOR, LARGE_WRITE_BYTES_PER_TURN};
use gtstore_protocol::limits::READ_BYTES_PER_TURN;
use gtstore_protocol::types::{ConnId, RequestId};
use gtstore_protocol::wire::Message;
use std::time::Instant;

impl Net {
    /// Queues a request on a dialed connection. It may pass earlier long ones that have none of its `ties`.
    /// If it `may_wait`, it goes out with the next request that may not, or within a few milliseconds.
    pub fn ask(
        &mut self,
        conn: ConnId,
        (request, message): (RequestId, &impl Message),
        ties: impl Fn() -> Vec<u64>,
        may_wait: bool,
    ) {
        let asks = |found: &&mut Conn| matches!(found.phase, Phase::Asking { .. });
        let Some(found) = lookup(&mut self.conns, conn).filter(asks) else { return };
        found.queue_tied((message.kind(), request), ties, |out| message.encode(out));
        if !may_wait || found.backlog() > DEFERRED_BYTES_MAX {
            self.mark_dirty(conn);
        } else if !self.deferred.iter().any(|&(_, other)| other == conn) {
            self.deferred.push_back((Instant::now() + DEFERRED_FOR, conn));
        }
    }

    /// Writes queued bytes, with one write per socket. Large replies beyond the budget wait for the next call.
    pub fn flush(&mut self) {
        while let Some((_, conn)) = self.deferred.pop_front_if(|(due, _)| *due <= Instant::now()) {
            self.mark_dirty(conn);
        }
        let mut dirty = std::mem::take(&mut self.dirty);
        // Keep the turn short if a peer's connection has unread data, because small replies may be waiting in it.
        let budget = if self.ready.is_empty() { LARGE_WRITE_BYTES_PER_TURN } else { READ_BYTES_PER_TURN };
        let mut large_bytes = 0;
        dirty.retain(|&conn| {
            let Some(found) = lookup(&mut self.conns, conn) else { return false };
            let (is_large, sent_bytes) = (found.has_large_write(), self.sent_bytes);
            if is_large && large_bytes >= budget as u64 {
                self.weigh_unread(conn, 0);
                return true;
            }
            found.is_dirty = false;
            self.write(conn);
            large_bytes += if is_large { self.sent_bytes - sent_bytes } else { 0 };
            false
        });
        self.has_put_off_writes = !dirty.is_empty();
        dirty.append(&mut self.dirty);
        self.dirty = dirty;
        self.make_room();
        for conn in std::mem::take(&mut self.closing) {
            self.remove(conn);
        }
    }

    /// Flushes only dialed connections, which carry requests, so that peers can work while this process writes to disk.
    /// Replies travel on accepted connections and leave with [`flush`](Self::flush).
    pub fn flush_questions(&mut self) {
        let mut dirty = std::mem::take(&mut self.dirty);
        dirty.retain(|&conn| {
            let asks = |found: &&mut Conn| matches!(found.phase, Phase::Asking { .. });
            let Some(found) = lookup(&mut self.conns, conn).filter(asks) else { return true };
            found.is_dirty = false;
            self.write(conn);
            false
        });
        dirty.append(&mut self.dirty);
        self.dirty = dirty;
    }

    /// Writes one connection's queue. A failure is reported by the next poll.
    pub(super) fn write(&mut self, conn: ConnId) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        if !found.may_write() {
            return;
        }
        let could_read = found.may_read();
        found.acknowledge_parts();
        found.close_frame();
        let mut written = 0;
        let mut outcome = loop {
            let queued = found.queued();
            let outcome = found.write();
            written += queued - found.queued();
            if outcome.is_err() || !found.cut_parts() {
                break outcome;
            }
        };
        if let Some(link) = &mut found.link {
            outcome = outcome.and(link.note_written(written, found.awaits_writable));
        }
        self.sent_bytes += written as u64;
        found.sent_bytes += written as u64;
        // Ask the poll for writability just while something is left to write.
        if outcome.is_ok() && found.has_unsent() != found.awaits_writable {
            found.awaits_writable = found.has_unsent();
            let interest = found.interest();
            outcome = self.poll.registry().reregister(&mut found.stream.socket, token(conn), interest);
        }
        self.loads.note(conn, found);
        if let Err(error) = outcome {
            self.later(|net, events| net.lose(conn, error.to_string(), events));
        } else if !could_read && self.find(conn).is_some_and(Conn::may_read) {
            // Its replies have drained: resume with the requests in the socket or decoder.
            self.mark_ready(conn);
        }
        self.weigh_unread(conn, written);
        self.web_written(conn, written);
        self.redis_written(conn);
    }
}
