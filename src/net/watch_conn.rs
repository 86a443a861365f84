//! The one connection of a [`Watcher`](gtstore_protocol::client::watcher::Watcher). It decides nothing.

use crate::sockets::{Net, NetEvent};
use gtstore_protocol::client::watcher::{Input, Link};
use gtstore_protocol::types::{ClientId, ClusterId, ConnId, Incarnation};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::hello::{Hello, Role, Server, WATCHES};
use gtstore_protocol::wire::watch::WatchReply;

/// A connection, if one is open.
#[derive(Debug)]
pub struct WatchConn {
    id: ClientId,
    /// The cluster id of the first node reached, so that a watch never moves to another cluster at the same address.
    cluster: ClusterId,
    conn: Option<ConnId>,
}

impl WatchConn {
    /// No connection yet, for the client `id`.
    pub fn new(id: ClientId) -> Self {
        Self { id, cluster: ClusterId(0), conn: None }
    }

    /// Whether an event belongs to this connection.
    pub fn has(&self, event: &NetEvent) -> bool {
        self.conn.is_some() && event.conn() == self.conn
    }

    /// The input that makes the watcher reconnect after a certificate renewal; `None` if no connection is open. The
    /// node would otherwise end the watches when the old certificate expires.
    #[must_use]
    pub fn renewal(&self) -> Option<Input> {
        self.conn.map(|_| Input::Down("reconnecting with a renewed certificate".to_owned()))
    }

    /// Translates an event of this connection.
    pub fn input(&mut self, event: NetEvent) -> Option<Input> {
        Some(match event {
            NetEvent::Welcomed { welcome, .. } if welcome.server == Server::Manager => {
                Input::Down("only the manager can be reached".to_owned())
            }
            NetEvent::Welcomed { welcome, .. } if welcome.capabilities & WATCHES == 0 => {
                Input::Down("a node is of a release without watches".to_owned())
            }
            NetEvent::Welcomed { welcome, .. } => {
                self.cluster = welcome.cluster_id;
                Input::Up
            }
            NetEvent::Frame { frame, .. } => match WatchReply::decode(frame.kind, frame.body) {
                Ok(reply) => Input::Reply(frame.request, reply),
                Err(error) => Input::Down(error.to_string()),
            },
            NetEvent::Closed { why, .. } => {
                self.conn = None;
                Input::Down(why)
            }
            _ => return None,
        })
    }

    /// Executes an action.
    pub fn carry_out(&mut self, net: &mut Net, link: Link) {
        match link {
            Link::Dial(addr) => {
                self.conn =
                    Some(net.dial(&addr, Hello::new(Role::Client(self.id), self.cluster, Incarnation(0))));
            }
            // A failed send is ignored, because the next poll reports that the connection has closed.
            Link::Send(id, request) => drop(self.conn.map(|conn| net.send(conn, id, &request))),
            Link::Hangup => self.conn.take().into_iter().for_each(|conn| net.close(conn)),
        }
    }
}
