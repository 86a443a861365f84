//! The state and deadlines of one HTTP connection. It does no I/O: `web` drives it, and has the state diagram.

use crate::limits::{HTTP_LEAVING_BYTES_MIN, HTTP_REQUEST_TIMEOUT, HTTP_RESPONSE_TIMEOUT};
use gtstore_protocol::http::Decoder;
use gtstore_protocol::limits::{HTTP_IDLE_TIMEOUT, REPLY_BYTES_HIGH};
use std::time::Instant;

/// The HTTP state of a connection.
#[derive(Debug)]
pub(super) struct Web {
    pub(super) decoder: Decoder,
    pub(super) state: State,
    /// Body size of the request in flight.
    pub(super) asked_bytes: usize,
    /// Bytes buffered at the last count.
    pub(super) held: usize,
    /// The idle or request deadline. Suspended while responses are unread.
    pub(super) due: Option<Instant>,
    /// When the connection became idle, with all responses sent.
    pub(super) idle_since: Instant,
    pub(super) unread: Option<Unread>,
    /// Whether to raise a `Drained` event once the queued bytes have been sent.
    pub(super) reports_drain: bool,
}

/// A response backlog: `bytes` more must be sent by `due`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unread {
    bytes: usize,
    pub(super) due: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    /// Waiting for the next request.
    Listens,
    /// The headers of an unauthenticated request are waiting for the login check. `expects` is set if the client is
    /// waiting for `100 Continue`.
    Knocks { expects: bool },
    /// A request is in flight.
    Answers,
    /// Streaming a response.
    Streams,
    /// Sending the last response.
    Ends,
}

impl Web {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        Self {
            decoder: Decoder::default(),
            state: State::Listens,
            asked_bytes: 0,
            held: 0,
            due: Some(now + HTTP_IDLE_TIMEOUT),
            idle_since: now,
            unread: None,
            reports_drain: false,
        }
    }

    /// Buffers received bytes. A request's timeout starts at its first byte. Leading empty lines are skipped and do not
    /// extend the deadline.
    pub(super) fn take_in(&mut self, now: Instant, bytes: &[u8]) {
        if !self.decoder.has_begun() && !bytes.iter().all(u8::is_ascii_whitespace) {
            self.due = Some(now + HTTP_REQUEST_TIMEOUT);
        }
        self.decoder.extend(bytes);
    }

    /// Updates the deadlines after a write that sent `written` bytes and left `queued`.
    pub(super) fn note_written(&mut self, now: Instant, written: usize, queued: usize) {
        let was_unread = self.unread.is_some();
        self.unread = match self.unread {
            _ if queued == 0 => None,
            Some(unread) if written < unread.bytes => {
                Some(Unread { bytes: unread.bytes - written, ..unread })
            }
            Some(_) | None => {
                let bytes = queued.min(HTTP_LEAVING_BYTES_MIN);
                Some(Unread { bytes, due: now + HTTP_RESPONSE_TIMEOUT })
            }
        };
        if self.state == State::Listens && queued == 0 && (was_unread || self.due.is_none()) {
            let limit = if self.decoder.has_begun() { HTTP_REQUEST_TIMEOUT } else { HTTP_IDLE_TIMEOUT };
            (self.due, self.idle_since) = (Some(now + limit), now);
        }
    }

    /// Whether to read more requests while `queued` bytes are unsent. A client that does not read its responses is not
    /// read from. Before its login, a client may have only one response outstanding.
    pub(super) fn may_read(&self, queued: usize, is_stranger: bool) -> bool {
        match self.state {
            State::Listens if is_stranger => queued == 0,
            State::Listens => queued <= REPLY_BYTES_HIGH,
            State::Streams | State::Ends => true,
            State::Knocks { .. } | State::Answers => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn who_reads_nothing_gets_no_more_time_by_asking_for_more() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let mut web = Web::new();
        let due = |web: &Web| web.unread.map(|unread| unread.due);
        let queued = 4 << 20;
        web.note_written(start, 100, queued);
        for at in 1..60 {
            web.note_written(start + second * at, 0, queued + 200);
        }
        assert_eq!(due(&web), Some(start + HTTP_RESPONSE_TIMEOUT));
        // The timeout restarts each time that the client has read `HTTP_LEAVING_BYTES_MIN` bytes.
        web.note_written(start + second * 50, HTTP_LEAVING_BYTES_MIN, queued);
        assert_eq!(due(&web), Some(start + second * 50 + HTTP_RESPONSE_TIMEOUT));
        web.note_written(start + second * 100, queued, 0);
        assert_eq!((due(&web), web.due), (None, Some(start + second * 100 + HTTP_IDLE_TIMEOUT)));
    }

    #[test]
    fn an_idle_connection_outlives_those_of_load_balancers() {
        let (start, longest_pool) = (Instant::now(), Duration::from_secs(600));
        let mut web = Web::new();
        assert!(web.due > Some(start + longest_pool), "opened ahead of its first request");
        web.due = None;
        web.note_written(start, 100, 0);
        assert!(web.due > Some(start + longest_pool), "after a response");
    }

    #[test]
    fn empty_lines_give_no_time() {
        let start = Instant::now();
        let mut web = Web::new();
        let due = web.due;
        for _ in 0..3 {
            web.take_in(start + HTTP_REQUEST_TIMEOUT, b"\r\n");
            assert_eq!((web.decoder.next_part(), web.due), (Ok(None), due));
        }
        web.take_in(start + HTTP_REQUEST_TIMEOUT, b"GET");
        assert_eq!(web.due, Some(start + 2 * HTTP_REQUEST_TIMEOUT));
    }
}
