//! Writes what is queued on connections.

use super::conn::{Conn, Phase};
use super::{Net, lookup, token};
use crate::types::ConnId;
use std::io;

impl Net {
    /// Writes queued bytes, with one write per socket.
    pub fn flush(&mut self) {
        let mut dirty = std::mem::take(&mut self.dirty);
        for conn in dirty.drain(..) {
            if let Some(found) = lookup(&mut self.conns, conn) {
                found.is_dirty = false;
                self.write(conn);
            }
        }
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
        found.close_frame();
        let queued = found.queued();
        let outcome = found.write();
        let written = queued - found.queued();
        self.sent_bytes += written as u64;
        let wants_writable = found.queued() > 0;
        let changed = wants_writable != found.awaits_writable;
        let outcome = outcome.and_then(|()| if changed { self.ask_writable(conn) } else { Ok(()) });
        if let Err(error) = outcome {
            let mut events = std::mem::take(&mut self.pending);
            self.lose(conn, error.to_string(), &mut events);
            self.pending = events;
        } else if !could_read && self.find(conn).is_some_and(Conn::may_read) {
            // Its replies have drained: resume with the requests in the socket or decoder.
            self.mark_ready(conn);
        }
        self.weigh_unread(conn, written);
        self.web_written(conn, written);
    }

    /// Asks the poll for writability just while something is left to write.
    fn ask_writable(&mut self, conn: ConnId) -> io::Result<()> {
        let Some(found) = lookup(&mut self.conns, conn) else { return Ok(()) };
        found.awaits_writable = found.queued() > 0;
        let interest = found.interest();
        self.poll.registry().reregister(&mut found.socket, token(conn), interest)
    }
}
