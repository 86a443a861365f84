//! The gateway's connections for an operator's requests, one to an address. This module decides nothing.

use gtstore_net::sockets::{Net, NetEvent};
use gtstore_ports::gateway::operator::{Heard, Order};
use gtstore_protocol::types::ConnId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct OperatorConns {
    addrs: BTreeMap<ConnId, String>,
}

impl OperatorConns {
    pub(crate) fn has(&self, event: &NetEvent) -> bool {
        event.conn().is_some_and(|conn| self.addrs.contains_key(&conn))
    }

    /// Translates an event of one of these connections.
    pub(crate) fn input(&mut self, event: NetEvent) -> Option<(String, Heard)> {
        match event {
            NetEvent::Welcomed { conn, welcome } => {
                Some((self.addrs.get(&conn)?.clone(), Heard::Welcomed(welcome)))
            }
            NetEvent::Frame { conn, frame } => Some((self.addrs.get(&conn)?.clone(), Heard::Frame(frame))),
            NetEvent::Closed { conn, why } => Some((self.addrs.remove(&conn)?, Heard::Closed(why))),
            NetEvent::Opened { .. }
            | NetEvent::Connected { .. }
            | NetEvent::Asked { .. }
            | NetEvent::Redis { .. }
            | NetEvent::Door(_)
            | NetEvent::Drained { .. }
            | NetEvent::Woken => None,
        }
    }

    pub(crate) fn carry_out(&mut self, net: &mut Net, addr: String, order: Order) {
        match (order, self.addrs.iter().find_map(|(&conn, at)| (*at == addr).then_some(conn))) {
            (Order::Dial(hello), _) => drop(self.addrs.insert(net.dial(&addr, hello), addr)),
            // The next poll reports a closed connection.
            (Order::Send(id, request), Some(conn)) => drop(net.send(conn, id, &request)),
            (Order::Hangup, Some(conn)) => {
                self.addrs.remove(&conn);
                net.close(conn);
            }
            (Order::Send(..) | Order::Hangup, None) => {}
        }
    }
}
