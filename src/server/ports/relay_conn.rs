//! The connection by which a manager's gateway has a node run Redis commands. It decides nothing.

use gtstore_net::sockets::{Net, NetEvent};
use gtstore_ports::gateway::redis::{Heard, Link};
use gtstore_protocol::types::{ConnId, Incarnation};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::hello::{Hello, INSIDE, LEVELS, Role};
use gtstore_protocol::wire::relay::{RelayReply, RelayRequest};

/// A connection, if one is open.
#[derive(Default)]
pub(crate) struct RelayConn(Option<ConnId>);

impl RelayConn {
    pub(crate) fn has(&self, event: &NetEvent) -> bool {
        self.0.is_some() && event.conn() == self.0
    }

    /// Translates an event of this connection.
    pub(crate) fn input(&mut self, event: NetEvent) -> Option<Heard> {
        Some(match event {
            NetEvent::Welcomed { welcome, .. } if welcome.capabilities & LEVELS == 0 => {
                Heard::Down("the node is of an older release".to_owned())
            }
            NetEvent::Welcomed { .. } => Heard::Up,
            NetEvent::Frame { frame, .. } => match RelayReply::decode(frame.kind, frame.body) {
                Ok(RelayReply::Redis(served)) => Heard::Served(frame.request, served),
                Err(error) => Heard::Down(error.to_string()),
            },
            NetEvent::Closed { why, .. } => {
                self.0 = None;
                Heard::Down(why)
            }
            _ => return None,
        })
    }

    pub(crate) fn carry_out(&mut self, net: &mut Net, link: Link) {
        match link {
            Link::Dial { addr, client, cluster } => {
                let mut hello = Hello::new(Role::Client(client), cluster, Incarnation(0));
                hello.capabilities |= INSIDE;
                self.0 = Some(net.dial(&addr, hello));
            }
            // The next poll reports a closed connection.
            Link::Send(id, posted) => {
                if let Some(conn) = self.0 {
                    net.send(conn, id, &RelayRequest::Redis(posted));
                }
            }
            Link::Hangup => self.0.take().into_iter().for_each(|conn| net.close(conn)),
        }
    }
}
