//! Closes the connections on which a request from before an outage of this node could still arrive, and would pass for
//! a new one. A client's kernel goes on sending a request long after the client has given it up.
//!
//! The native protocol needs none of this, because its requests say when they were sent.

use super::conn::{Conn, Phase};
use super::listener::Speaks;
use super::web_state::State;
use super::{Net, NetEvent, RedisEvent};
use gtstore_protocol::transport::Unheard;
use gtstore_protocol::types::ConnId;

impl Net {
    /// Closes the connections that `unheard` names, wherever they are after their first packet.
    pub fn close_unheard(&mut self, unheard: Unheard) {
        let is_all = unheard == Unheard::All;
        for index in 0..self.listeners.len() {
            let speaks = self.listeners[index].speaks;
            if speaks == Speaks::Http && !is_all {
                self.accept_all(index);
            }
            if speaks == Speaks::Http || (is_all && speaks != Speaks::Frames) {
                self.listen_anew(index);
            }
        }
        let accepted = self.pending.iter().filter_map(|event| match event {
            NetEvent::Redis { conn, event: RedisEvent::Accepted { .. } } => Some(*conn),
            _ => None,
        });
        let is_securing = |conn: &Conn| matches!(conn.phase, Phase::Redis(_)) && !conn.stream.is_settled();
        let unknown: Vec<ConnId> = accepted.chain(self.conns_that(is_securing)).filter(|_| is_all).collect();
        unknown.into_iter().for_each(|conn| self.close(conn));
        for conn in self.conns_that(|conn| conn.awaits_http_request() && (is_all || !conn.has_unread_bytes()))
        {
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
    }

    fn has_unread_bytes(&self) -> bool {
        self.stream.socket.peek(&mut [0]).is_ok_and(|count| count > 0)
    }
}
