//! Maps the servers of a [`Client`](crate::client::Client) to socket connections.
//!
//! Decides nothing. Called by the blocking client, which has the sockets to itself, and by `web`, which
//! shares those of its process.

use super::net::{Net, NetEvent};
use crate::client::{CallId, Input, Outcome, Output, ServerId};
use crate::types::{ClientId, ConnId, Incarnation};
use crate::wire::Message;
use crate::wire::client::ClientReply;
use crate::wire::hello::{Hello, Role};
use std::collections::BTreeMap;

/// One client's connections, indexed by server and by connection.
#[derive(Debug)]
pub(super) struct ClientConns {
    id: ClientId,
    /// Further bits for the `capabilities` of each Hello.
    pub(super) capabilities: u64,
    conns: BTreeMap<ServerId, ConnId>,
    servers: BTreeMap<ConnId, ServerId>,
}

impl ClientConns {
    /// Creates an empty map for the client `id`.
    pub(super) fn new(id: ClientId) -> Self {
        Self { id, capabilities: 0, conns: BTreeMap::new(), servers: BTreeMap::new() }
    }

    /// Translates a network event into a client input. Returns `None` for other connections.
    pub(super) fn input(&mut self, net: &mut Net, event: NetEvent) -> Option<Input> {
        let server = *self.servers.get(&event.conn()?)?;
        match event {
            NetEvent::Connected { .. } => Some(Input::Connected { server }),
            NetEvent::Welcomed { welcome, .. } => {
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
            // Nobody dials a client.
            NetEvent::Opened { .. }
            | NetEvent::Asked { .. }
            | NetEvent::Redis { .. }
            | NetEvent::Door(_)
            | NetEvent::Woken => None,
        }
    }

    /// Executes a client output. Returns the outcome if it completes a call.
    pub(super) fn carry_out(&mut self, net: &mut Net, output: Output) -> Option<(CallId, Outcome)> {
        match output {
            Output::Dial { server, addr, cluster_id } => {
                let hello = Hello::new(Role::Client(self.id), cluster_id, Incarnation(0));
                let conn =
                    net.dial(&addr, Hello { capabilities: hello.capabilities | self.capabilities, ..hello });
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
                    // The next poll reports a closed connection.
                    net.send(conn, request, &message);
                }
            }
            Output::Done { call, outcome } => return Some((call, outcome)),
        }
        None
    }

    /// Closes all connections, and returns the inputs that tell the client so.
    pub(super) fn close(&mut self, net: &mut Net) -> Vec<Input> {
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
