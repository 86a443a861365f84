//! Maps the servers of a [`Client`](gtstore_protocol::client::Client) to socket connections.
//!
//! This module makes no decisions. The blocking client uses it with sockets of its own, and a server's HTTP gateway
//! uses it with the sockets of the server's process.

use crate::sockets::{Net, NetEvent};
use gtstore_protocol::client::{CallId, Input, Outcome, Output, ServerId};
use gtstore_protocol::types::{ClientId, ConnId, Incarnation};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::hello::{Hello, RESTAMPS, Role};
use std::collections::BTreeMap;

/// One client's connections, indexed by server and by connection.
#[derive(Debug)]
pub struct ClientConns {
    id: ClientId,
    /// Extra capability bits to set in the Hello of each new connection.
    pub capabilities: u64,
    /// The capabilities that all servers reached so far have in common; `None` before the first Welcome.
    agreed: Option<u64>,
    conns: BTreeMap<ServerId, ConnId>,
    servers: BTreeMap<ConnId, ServerId>,
}

impl ClientConns {
    /// Creates an empty map for the client `id`.
    pub fn new(id: ClientId) -> Self {
        Self { id, capabilities: 0, agreed: None, conns: BTreeMap::new(), servers: BTreeMap::new() }
    }

    /// Whether a connection belongs to this client.
    pub fn has(&self, conn: ConnId) -> bool {
        self.servers.contains_key(&conn)
    }

    /// Translates a network event into a client input. Returns `None` for other connections.
    pub fn input(&mut self, net: &mut Net, event: NetEvent) -> Option<Input> {
        let server = *self.servers.get(&event.conn()?)?;
        match event {
            NetEvent::Connected { .. } => Some(Input::Connected { server }),
            NetEvent::Welcomed { welcome, .. } => {
                self.agreed = Some(self.agreed.unwrap_or(u64::MAX) & welcome.capabilities);
                Some(Input::Welcomed { server, by: welcome.server, cluster_id: welcome.cluster_id })
            }
            NetEvent::Frame { conn, frame } => match ClientReply::decode(frame.kind, frame.body) {
                Ok(message) => Some(Input::Reply { server, request: frame.request, message }),
                Err(error) => {
                    net.reject(conn, &error);
                    self.forget(server);
                    Some(Input::Closed { server, why: error.to_string() })
                }
            },
            NetEvent::Closed { why, .. } => {
                self.forget(server);
                Some(Input::Closed { server, why })
            }
            // These events concern accepted connections or wakeups, and a client only dials.
            NetEvent::Opened { .. }
            | NetEvent::Asked { .. }
            | NetEvent::Redis { .. }
            | NetEvent::Authenticator(_)
            | NetEvent::Drained { .. }
            | NetEvent::Woken => None,
        }
    }

    /// Executes a client output. Returns the outcome if it completes a call.
    pub fn carry_out(&mut self, net: &mut Net, output: Output) -> Option<(CallId, Outcome)> {
        match output {
            Output::Dial { server, addr, cluster_id } => {
                let hello = Hello::new(Role::Client(self.id), cluster_id, Incarnation(0));
                let capabilities = hello.capabilities | RESTAMPS | self.capabilities;
                let conn = net.dial(&addr, Hello { capabilities, ..hello });
                self.conns.insert(server, conn);
                self.servers.insert(conn, server);
            }
            Output::Hangup { server } => {
                if let Some(conn) = self.forget(server) {
                    net.close(conn);
                }
            }
            Output::Send { server, request, message } => {
                if let Some(&conn) = self.conns.get(&server) {
                    // A failed send is ignored, because the next poll reports that the connection has closed.
                    net.send(conn, request, &message);
                }
            }
            Output::Done { call, outcome } => return Some((call, outcome)),
        }
        None
    }

    /// Whether at least one server has been reached, and all servers reached so far have this capability.
    pub fn servers_have(&self, capability: u64) -> bool {
        self.agreed.is_some_and(|agreed| agreed & capability != 0)
    }

    /// Closes all connections, and returns the inputs that report the closures to the client.
    pub fn close(&mut self, net: &mut Net) -> Vec<Input> {
        std::mem::take(&mut self.servers).into_keys().for_each(|conn| net.close(conn));
        let closed = |server| Input::Closed { server, why: "closed by this side".to_owned() };
        std::mem::take(&mut self.conns).into_keys().map(closed).collect()
    }

    fn forget(&mut self, server: ServerId) -> Option<ConnId> {
        let conn = self.conns.remove(&server)?;
        self.servers.remove(&conn);
        Some(conn)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::types::ClusterId;
    use gtstore_protocol::wire::hello::{EXPIRY_TIMES, PACKS, Server, Welcome};

    #[test]
    fn a_capability_counts_only_if_every_server_has_had_it() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let (mut net, mut conns) = (Net::new().unwrap(), ClientConns::new(ClientId(1)));
        let (addr, cluster_id) = (listener.local_addr().unwrap().to_string(), ClusterId(1));
        let mut seen = vec![conns.servers_have(EXPIRY_TIMES)];
        for (number, capabilities) in (0..).zip([PACKS | EXPIRY_TIMES, PACKS, PACKS | EXPIRY_TIMES]) {
            let (server, incarnation) = (ServerId(number), Incarnation(0));
            conns.carry_out(&mut net, Output::Dial { server, addr: addr.clone(), cluster_id });
            let welcome = Welcome {
                version: 1,
                cluster_id,
                server: Server::Manager,
                incarnation,
                capabilities,
                nonce: 0,
            };
            conns.input(&mut net, NetEvent::Welcomed { conn: conns.conns[&server], welcome });
            seen.push(conns.servers_have(EXPIRY_TIMES));
        }
        assert_eq!(seen, [false, true, false, false]);
    }
}
