//! HTTP connections: reads whole requests, writes responses, and times out slow clients.
//!
//! ```text
//! Listens -> Answers -> Listens ...      one request at a time, the next waits
//!                    -> Streams          an endless response
//!                    -> Ends             further input is discarded
//! Listens -> Knocks -> Listens | Ends     a stranger's body is read only after its login
//! ```
//! An ending connection lingers. If it closed while the client was still sending, the resulting TCP reset
//! could discard the response.
//!
//! Buffered bytes are capped in total as well as per connection, because there are many connections. For the same
//! reason a client that does not read times out, and further requests do not extend its deadline.

use super::conn::{Budget, Phase, Received, Stranger};
use super::unauthenticated::Quota;
use super::web_state::{State, Web};
use super::{AuthEvent, Net, NetEvent, lookup, now_if_due};
use crate::limits::{
    HTTP_LINGER, HTTP_REQUEST_TIMEOUT, HTTP_STRANGER_BYTES_MAX, HTTP_STRANGER_SHARE, HTTP_STREAM_BYTES_MAX,
};
use gtstore_protocol::http::{Decoder, Fault, Part, Request, Response};
use gtstore_protocol::limits::{HTTP_BYTES_MAX, HTTP_HEAD_BYTES_MAX};
use gtstore_protocol::types::ConnId;
use mio::net::TcpStream;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Interval between timeout checks.
const SWEEP_EVERY: Duration = Duration::from_secs(1);
/// The response to `Expect: 100-continue`.
const CONTINUE: &[u8] = b"HTTP/1.1 100 Continue\r\n\r\n";

impl Net {
    /// When to next check for timeouts, if there are HTTP connections.
    pub(super) fn web_due(&self) -> Option<Instant> {
        (self.webs > 0).then_some(self.web_sweep_at)
    }

    pub(super) fn take_in_web(&mut self, socket: TcpStream, peer: SocketAddr) {
        if self.webs >= self.webs_max && !self.free_web_place() {
            let why = format!("{} HTTP connections are open, which is the limit", self.webs);
            return self.warnings.warn_closed(peer, &why);
        }
        match self.add_accepted(socket, peer, Phase::Web(Box::new(Web::new()))) {
            Ok(_) => self.webs += 1,
            Err(error) => self.warnings.warn_closed(peer, &error),
        }
    }

    /// Frees an HTTP connection slot. Closes the longest-idle connection, or an unauthenticated one if those exceed
    /// their share or none is idle. Returns false if nothing can be closed.
    fn free_web_place(&mut self) -> bool {
        let is_within_share = self.unauthenticated.count(Quota::Http) <= self.webs_max / HTTP_STRANGER_SHARE;
        (is_within_share && self.close_idlest()) || self.evict_stranger(&[Quota::Http])
    }

    /// Closes the longest-idle connection that is past its login, so that idle clients cannot lock others out. Returns
    /// false if there is none.
    fn close_idlest(&mut self) -> bool {
        let idle = self.open_conns().filter_map(|(id, conn)| {
            let Phase::Web(web) = &conn.phase else { return None };
            let is_between = web.state == State::Listens && !web.decoder.has_begun();
            let is_idle = is_between && conn.queued() == 0 && !conn.readable;
            (is_idle && conn.stranger.is_none()).then_some((web.idle_since, id))
        });
        let idlest = idle.min().map(|(_, id)| id);
        idlest.is_some_and(|conn| self.remove(conn).is_some())
    }

    /// Reads until a request is whole, the socket is empty or the turn's share is used up.
    pub(super) fn take_web_turn(&mut self, conn: ConnId, budget: &mut Budget, events: &mut Vec<NetEvent>) {
        loop {
            let Some(found) = lookup(&mut self.conns, conn) else { return };
            let Phase::Web(web) = &mut found.phase else { return };
            let part = match web.state {
                State::Listens => web.decoder.next_part(),
                State::Knocks { .. } | State::Answers => return,
                State::Streams | State::Ends => Ok(None),
            };
            if found.stranger.is_some()
                && matches!(part, Ok(None | Some(Part::Expects)))
                && web.state == State::Listens
                && let Some(request) = web.decoder.head_without_body().cloned()
            {
                (web.state, web.due) = (State::Knocks { expects: part != Ok(None) }, None);
                budget.frames = budget.frames.saturating_sub(1);
                return events.push(NetEvent::Authenticator(AuthEvent::Head { conn, request }));
            }
            let is_capped = found.stranger.as_ref().is_some_and(|stranger| stranger.bytes == 0);
            let request = match part {
                Ok(None) if is_capped && web.state == State::Listens => Err(Fault::HEAD_TOO_LARGE),
                Ok(None) if !found.readable => return,
                Ok(None)
                    if web.state == State::Listens
                        && web.decoder.held() > HTTP_HEAD_BYTES_MAX
                        && self.web_bytes > self.room.budget.cap(HTTP_BYTES_MAX) =>
                {
                    Err(Fault::NO_ROOM)
                }
                Ok(None) => {
                    if self.read_web(conn, budget, events) {
                        continue;
                    }
                    return;
                }
                Ok(Some(Part::Expects)) => {
                    found.writer.raw(CONTINUE);
                    self.mark_dirty(conn);
                    continue;
                }
                Ok(Some(Part::Request(request))) => Ok(request),
                Err(fault) => Err(fault),
            };
            if request.is_err() {
                // The buffered bytes will never be parsed, so free them for other connections.
                web.decoder = Decoder::default();
            }
            (web.state, web.due) = (State::Answers, None);
            web.asked_bytes = request.as_ref().map_or(0, |request: &Request| request.body.len());
            budget.frames = budget.frames.saturating_sub(1);
            return events.push(NetEvent::Asked { conn, request });
        }
    }

    /// Reads once. Returns false if the connection is finished for this turn.
    fn read_web(&mut self, conn: ConnId, budget: &mut Budget, events: &mut Vec<NetEvent>) -> bool {
        let Some(found) = lookup(&mut self.conns, conn) else { return false };
        let owes_bytes = found.queued() > 0;
        let received = found.receive(&mut self.scratch, budget);
        let Phase::Web(web) = &mut found.phase else { return false };
        match received {
            Received::Bytes(bytes) => {
                if web.state == State::Listens {
                    web.take_in(Instant::now(), bytes);
                }
                return true;
            }
            Received::Spent => self.mark_ready(conn),
            Received::Capped => {}
            // The client has half-closed and may still be reading.
            Received::End if web.state != State::Streams && owes_bytes => {
                (web.state, found.readable) = (State::Ends, false);
            }
            Received::End => self.lose(conn, "closed by the other side".to_owned(), events),
            Received::Broken(error) => self.lose(conn, error.to_string(), events),
        }
        false
    }

    /// Resumes reading a request whose headers were waiting for the login check.
    pub(super) fn ask_for_body(&mut self, conn: ConnId) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        let Phase::Web(web) = &mut found.phase else { return };
        let State::Knocks { expects } = web.state else { return };
        (web.state, web.due) = (State::Listens, Some(Instant::now() + HTTP_REQUEST_TIMEOUT));
        if expects {
            found.writer.raw(CONTINUE);
            self.mark_dirty(conn);
        }
    }

    /// Recounts the bytes that an HTTP connection buffers.
    pub(super) fn weigh_web(&mut self, conn: ConnId) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        let queued = found.queued();
        let Phase::Web(web) = &mut found.phase else { return };
        let held = web.decoder.held() + web.asked_bytes + queued;
        self.web_bytes = self.web_bytes + held - std::mem::replace(&mut web.held, held);
    }

    /// Bytes that HTTP connections may still buffer in total. The caller must keep responses within this.
    #[must_use]
    pub fn web_room(&self) -> usize {
        self.room.budget.cap(HTTP_BYTES_MAX).saturating_sub(self.web_bytes)
    }

    /// Queues the response to the request in flight, for the next [`flush`](Self::flush). A closed connection is
    /// ignored.
    pub fn respond(&mut self, conn: ConnId, response: &Response) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        let Phase::Web(web) = &mut found.phase else { return };
        let has_unread_body = match web.state {
            State::Answers => false,
            State::Knocks { .. } => true,
            State::Listens | State::Streams | State::Ends => return,
        };
        web.asked_bytes = 0;
        response.write(&mut found.writer);
        let is_last = response.closes || response.streams || has_unread_body;
        web.state = match (response.streams && !response.head_only, is_last) {
            (true, _) => State::Streams,
            (false, true) => State::Ends,
            (false, false) => State::Listens,
        };
        if is_last {
            web.decoder = Decoder::default();
        }
        // The next request may be here already.
        let may_go_on = found.readable || web.decoder.has_begun();
        self.weigh_web(conn);
        self.mark_dirty(conn);
        if may_go_on {
            self.mark_ready(conn);
        }
    }

    /// Queues more of a streaming response. Returns false if the connection is closed or its reader is too far behind.
    pub fn stream(&mut self, conn: ConnId, bytes: &[u8]) -> bool {
        let Some(found) = lookup(&mut self.conns, conn) else { return false };
        let streams = matches!(&found.phase, Phase::Web(web) if web.state == State::Streams);
        if streams && found.queued() + bytes.len() > HTTP_STREAM_BYTES_MAX {
            self.remove(conn);
        }
        self.queue_streamed(conn, bytes, |_| {})
    }

    /// Like [`stream`](Self::stream), but without a limit on the backlog. The caller must wait for
    /// [`NetEvent::Drained`] before it queues more.
    pub fn stream_events(&mut self, conn: ConnId, bytes: &[u8]) -> bool {
        self.queue_streamed(conn, bytes, |web| web.reports_drain = true)
    }

    /// Ends a streaming response with these bytes.
    pub fn end_stream(&mut self, conn: ConnId, bytes: &[u8]) {
        self.queue_streamed(conn, bytes, |web| web.state = State::Ends);
    }

    fn queue_streamed(&mut self, conn: ConnId, bytes: &[u8], change: impl FnOnce(&mut Web)) -> bool {
        let Some(found) = lookup(&mut self.conns, conn) else { return false };
        match &mut found.phase {
            Phase::Web(web) if web.state == State::Streams => change(web),
            _ => return false,
        }
        found.writer.raw(bytes);
        self.weigh_web(conn);
        self.mark_dirty(conn);
        true
    }

    /// Accounts for a write of `written` bytes. Half-closes the socket once the last response is sent.
    pub(super) fn web_written(&mut self, conn: ConnId, written: usize) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        let queued = found.queued();
        let Phase::Web(web) = &mut found.phase else { return };
        let now = Instant::now();
        web.note_written(now, written, queued);
        if queued == 0 && std::mem::take(&mut web.reports_drain) {
            self.pending.push(NetEvent::Drained { conn });
        }
        if web.state == State::Ends && queued == 0 {
            web.due = Some(now + HTTP_LINGER);
            found.stream.end_writing();
        }
        if written > 0 && queued == 0 && matches!(web.state, State::Listens | State::Ends) {
            // Reset the pre-login limits after each response: a `/healthz` probe may keep its connection and never log
            // in.
            found.stranger = found.stranger.take().map(|stranger| Stranger::new(stranger.quota));
        }
        let is_stranger_behind = found.stranger.is_some() && queued > 0;
        self.weigh_web(conn);
        if is_stranger_behind && self.web_bytes > self.room.budget.scale(HTTP_STRANGER_BYTES_MAX) {
            self.end(conn, &"it has not logged in, and does not read its answers");
        }
    }

    /// Closes timed-out connections. One with a partial request gets an error response first.
    pub(super) fn sweep_webs(&mut self, events: &mut Vec<NetEvent>) {
        let Some(now) = now_if_due(self.web_due()) else { return };
        self.web_sweep_at = now + SWEEP_EVERY;
        let late = self.conns.iter_mut().filter_map(|(_, (id, conn))| {
            let Phase::Web(web) = &mut conn.as_mut()?.phase else { return None };
            let due = web.unread.map(|unread| unread.due).or(web.due);
            if due.is_none_or(|due| due > now) {
                return None;
            }
            // A client that does not read its responses would not read the error either.
            let is_slow = web.unread.is_none() && web.state == State::Listens && web.decoder.has_begun();
            if is_slow {
                (web.state, web.due) = (State::Answers, None);
            }
            let why = if web.unread.is_some() { "it does not read its answers" } else { "it asks nothing" };
            Some((*id, (!is_slow).then_some(why)))
        });
        for (conn, why) in late.collect::<Vec<_>>() {
            match why {
                Some(why) => self.lose(conn, why.to_owned(), events),
                None => events.push(NetEvent::Asked { conn, request: Err(Fault::TOO_SLOW) }),
            }
        }
    }
}
