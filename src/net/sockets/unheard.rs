//! Closes the connections on which a request from before an outage of this node could still arrive, and would pass for
//! a new one. A client's kernel goes on sending a request long after the client has given it up.
//!
//! The native protocol needs none of this, because its requests say when they were sent.

use super::conn::{Conn, Phase};
use super::listener::Speaks;
use super::web_state::State;
use super::{Net, NetEvent, RedisEvent};
use gtstore_protocol::types::ConnId;

impl Net {
    /// Closes the Redis connections that the caller has not been told of, wherever they are between their first packet
    /// and that event. Closes the HTTP connections that wait for a request or its rest.
    ///
    /// An HTTP request that is in its socket already stays. The caller knows whether it has waited there for too long.
    pub fn close_unheard(&mut self) {
        for index in 0..self.listeners.len() {
            let speaks = self.listeners[index].speaks;
            if speaks == Speaks::Http {
                self.accept_all(index);
            }
            if speaks != Speaks::Frames {
                self.listen_anew(index);
            }
        }
        let accepted = self.pending.iter().filter_map(|event| match event {
            NetEvent::Redis { conn, event: RedisEvent::Accepted { .. } } => Some(*conn),
            _ => None,
        });
        let is_securing = |conn: &Conn| matches!(conn.phase, Phase::Redis(_)) && !conn.stream.is_settled();
        let unknown: Vec<ConnId> = accepted.chain(self.conns_that(is_securing)).collect();
        unknown.into_iter().for_each(|conn| self.close(conn));
        for conn in self.conns_that(Conn::awaits_http_request) {
            self.later(|net, events| net.lose(conn, "this node has been out of touch".to_owned(), events));
        }
    }

    fn conns_that(&self, is_meant: impl Fn(&Conn) -> bool) -> Vec<ConnId> {
        self.open_conns().filter(|(_, conn)| is_meant(conn)).map(|(id, _)| id).collect()
    }
}

impl Conn {
    fn awaits_http_request(&self) -> bool {
        matches!(&self.phase, Phase::Web(web) if matches!(web.state, State::Listens | State::Knocks { .. }))
            && self.queued() == 0
            && !self.stream.socket.peek(&mut [0]).is_ok_and(|count| count > 0)
    }
}
