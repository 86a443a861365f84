//! The gateway's own connections to other servers. This module decides nothing.

use gtstore_net::sockets::{Net, NetEvent};
use gtstore_ports::gateway::direct::{Heard, Line, Order};
use gtstore_protocol::types::ConnId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct DirectConns {
    lines: BTreeMap<ConnId, Line>,
}

impl DirectConns {
    pub(crate) fn has(&self, event: &NetEvent) -> bool {
        event.conn().is_some_and(|conn| self.lines.contains_key(&conn))
    }

    /// Translates a socket event of one of these connections into an input for the gateway.
    pub(crate) fn input(&mut self, event: NetEvent) -> Option<(Line, Heard)> {
        match event {
            NetEvent::Welcomed { conn, welcome } => {
                Some((self.lines.get(&conn)?.clone(), Heard::Welcomed(welcome)))
            }
            NetEvent::Frame { conn, frame } => Some((self.lines.get(&conn)?.clone(), Heard::Frame(frame))),
            NetEvent::Closed { conn, why } => Some((self.lines.remove(&conn)?, Heard::Closed(why))),
            NetEvent::Opened { .. }
            | NetEvent::Connected { .. }
            | NetEvent::Asked { .. }
            | NetEvent::Redis { .. }
            | NetEvent::Authenticator(_)
            | NetEvent::Drained { .. }
            | NetEvent::Woken => None,
        }
    }

    /// Closes all connections, and returns the events that the gateway must be given.
    pub(crate) fn close(&mut self, net: &mut Net) -> Vec<(Line, Heard)> {
        self.lines.keys().for_each(|&conn| net.close(conn));
        let closed = |line| (line, Heard::Closed("this server has closed the connection".to_owned()));
        std::mem::take(&mut self.lines).into_values().map(closed).collect()
    }

    pub(crate) fn carry_out(&mut self, net: &mut Net, line: Line, order: Order) {
        match (order, self.lines.iter().find_map(|(&conn, at)| (*at == line).then_some(conn))) {
            (Order::Dial(addr, hello), _) => drop(self.lines.insert(net.dial(&addr, hello), line)),
            // A failed send is ignored, because the next poll reports that the connection has closed.
            (Order::Ask(id, request), Some(conn)) => drop(net.send(conn, id, &request)),
            (Order::Relay(id, request), Some(conn)) => drop(net.send(conn, id, &request)),
            (Order::Hangup, Some(conn)) => {
                self.lines.remove(&conn);
                net.close(conn);
            }
            (Order::Ask(..) | Order::Relay(..) | Order::Hangup, None) => {}
        }
    }
}
