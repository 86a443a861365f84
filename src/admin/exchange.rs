//! Sends an operator's requests straight to servers, and matches their replies. The client library cannot carry them.
//!
//! ```text
//! begin --> Dial --> Welcomed --the right server, with the capability--> Send --> Frame --> a reply
//!                       `--> another server, or too old ----.   Closed, or timed out --.
//!                                                            `--> NoReply <------------'
//! ```
//! There is one connection to each address, which is kept until it fails. A request waits for the Welcome, so a server
//! of an older release never gets one that it cannot read. Nothing is sent twice. The command line and the gateway
//! carry out the orders on their own sockets.

use crate::servers::{Endpoint, NoReply};
use gtstore_protocol::types::{ClusterId, Instant, NodeId, RequestId};
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{LEVELS, Server, Welcome};
use gtstore_protocol::wire::operator::OperatorRequest;
use std::collections::BTreeMap;

/// One request to several servers.
#[derive(Debug)]
pub struct Broadcast {
    /// The cluster that the Hello of a new connection names.
    pub cluster: ClusterId,
    pub servers: Vec<Endpoint>,
    pub request: OperatorRequest,
    pub timeout_ms: u32,
}

/// A server's undecoded reply. [`reply_in`](crate::servers::reply_in) decodes the frame.
pub type Reply = Result<Frame, NoReply>;

/// What the caller must do with its connection to an address.
#[derive(Clone, PartialEq, Debug)]
pub enum Order {
    /// Connect, and send a Hello that names this cluster.
    Dial(ClusterId),
    Send(RequestId, OperatorRequest),
    /// Close the connection, and report no further event of it.
    Hangup,
}

/// Orders, each with the address of its connection.
pub type Orders = Vec<(String, Order)>;

/// An event of a connection to a server.
#[derive(Clone, Debug)]
pub enum Heard {
    Welcomed(Welcome),
    Frame(Frame),
    /// The connection has failed or was closed by the server, for this reason.
    Closed(String),
}

/// The broadcasts in flight, and the connections that they share.
#[derive(Debug, Default)]
pub struct Exchange {
    /// The connections by address, each with the server's Welcome once that has arrived.
    conns: BTreeMap<String, Option<Welcome>>,
    running: BTreeMap<RequestId, Running>,
    last_id: u64,
}

#[derive(Debug)]
struct Running {
    broadcast: Broadcast,
    /// The replies so far, in the order of the broadcast's servers.
    replies: Vec<Option<Reply>>,
    due: Instant,
}

impl Exchange {
    /// Starts a broadcast, and returns the id that [`take_finished`](Self::take_finished) will give it.
    pub fn begin(&mut self, now: Instant, broadcast: Broadcast, out: &mut Orders) -> RequestId {
        self.last_id += 1;
        let id = RequestId(self.last_id);
        let mut replies = Vec::new();
        for server in &broadcast.servers {
            let welcome = self.conns.entry(server.addr.clone()).or_insert_with(|| {
                out.push((server.addr.clone(), Order::Dial(broadcast.cluster)));
                None
            });
            replies.push(welcome.and_then(|welcome| send(server, &welcome, id, &broadcast.request, out)));
        }
        let due = now.after_ms(broadcast.timeout_ms.into());
        self.running.insert(id, Running { broadcast, replies, due });
        id
    }

    /// Handles an event of the connection to `addr`.
    pub fn hear(&mut self, addr: &str, heard: &Heard, out: &mut Orders) {
        for (&id, Running { broadcast, replies, .. }) in &mut self.running {
            let servers = broadcast.servers.iter().zip(replies);
            for (server, reply) in servers.filter(|(server, reply)| reply.is_none() && server.addr == addr) {
                *reply = match heard {
                    Heard::Welcomed(welcome) => send(server, welcome, id, &broadcast.request, out),
                    Heard::Frame(frame) => (frame.request == id).then(|| Ok(frame.clone())),
                    Heard::Closed(why) => Some(Err(NoReply::Silent(why.clone()))),
                };
            }
        }
        match heard {
            // A node that has not joined yet has the id 0, and gets its real id later. Only the Welcome of a new
            // connection would show that id, so close this connection instead of keeping it for later requests.
            Heard::Welcomed(welcome) if welcome.server == Server::Node(NodeId(0)) => {
                out.push((addr.to_owned(), Order::Hangup));
                self.conns.remove(addr);
            }
            Heard::Welcomed(welcome) => drop(self.conns.insert(addr.to_owned(), Some(*welcome))),
            Heard::Closed(_) => drop(self.conns.remove(addr)),
            Heard::Frame(_) => {}
        }
    }

    /// Hangs up on the servers that are late, so that no requests queue up for them.
    pub fn expire(&mut self, now: Instant, out: &mut Orders) {
        while let Some((addr, timeout_ms)) = self.overdue(now) {
            self.hear(&addr, &Heard::Closed(format!("it has not answered within {timeout_ms} ms")), out);
            out.push((addr, Order::Hangup));
        }
    }

    /// Removes a broadcast that waits for no more servers, and returns its replies in the order of its servers.
    pub fn take_finished(&mut self) -> Option<(RequestId, Vec<Reply>)> {
        let (&id, _) = self.running.iter().find(|(_, running)| running.awaited().is_none())?;
        Some((id, self.running.remove(&id)?.replies.into_iter().flatten().collect()))
    }

    /// When [`expire`](Self::expire) must be called next; `None` if no broadcast is in flight.
    pub fn deadline(&self) -> Option<Instant> {
        self.running.values().map(|running| running.due).min()
    }

    /// The address of a server that is late, and the timeout that it has missed.
    fn overdue(&self, now: Instant) -> Option<(String, u32)> {
        let mut late = self.running.values().filter(|running| running.due <= now);
        late.find_map(|running| Some((running.awaited()?.addr.clone(), running.broadcast.timeout_ms)))
    }
}

impl Running {
    fn awaited(&self) -> Option<&Endpoint> {
        let mut servers = self.broadcast.servers.iter().zip(&self.replies);
        servers.find_map(|(server, reply)| reply.is_none().then_some(server))
    }
}

/// Sends a request if the Welcome is from the expected server, and that can read it. Otherwise returns the failure.
fn send(
    to: &Endpoint,
    welcome: &Welcome,
    id: RequestId,
    request: &OperatorRequest,
    out: &mut Orders,
) -> Option<Reply> {
    if welcome.server != to.server {
        return Some(Err(NoReply::Silent(format!("{} answers at its address", welcome.server))));
    }
    if welcome.capabilities & LEVELS == 0 {
        return Some(Err(NoReply::TooOld { capabilities: welcome.capabilities }));
    }
    out.push((to.addr.clone(), Order::Send(id, request.clone())));
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::types::Incarnation;
    use gtstore_protocol::wire::hello::LIMITS;

    fn broadcast(nodes: &[u32]) -> Broadcast {
        let at = |&node: &u32| Endpoint { server: Server::Node(NodeId(node)), addr: format!("n{node}") };
        let servers = nodes.iter().map(at).collect();
        Broadcast { cluster: ClusterId(7), servers, request: OperatorRequest::Release, timeout_ms: 100 }
    }

    fn welcome(node: u32, capabilities: u64) -> Heard {
        Heard::Welcomed(Welcome {
            version: 1,
            cluster_id: ClusterId(7),
            server: Server::Node(NodeId(node)),
            incarnation: Incarnation(1),
            capabilities,
            nonce: 0,
        })
    }

    #[test]
    fn only_the_expected_server_with_the_capability_is_sent_the_request() {
        let (mut exchange, mut out) = (Exchange::default(), Orders::new());
        let id = exchange.begin(Instant(0), broadcast(&[1, 2, 3]), &mut out);
        assert!(out.drain(..).map(|(_, order)| order).eq([7; 3].map(|id| Order::Dial(ClusterId(id)))));
        exchange.hear("n1", &welcome(1, LEVELS), &mut out);
        exchange.hear("n2", &welcome(9, LEVELS), &mut out);
        exchange.hear("n3", &welcome(3, LIMITS), &mut out);
        assert_eq!(out, [("n1".to_owned(), Order::Send(id, OperatorRequest::Release))]);
        assert!(exchange.take_finished().is_none());

        exchange.hear("n1", &Heard::Closed("reset".to_owned()), &mut out);
        let (_, replies) = exchange.take_finished().unwrap();
        let failures: Vec<_> = replies.into_iter().filter_map(Result::err).collect();
        let silent = |why: &str| NoReply::Silent(why.to_owned());
        let too_old = NoReply::TooOld { capabilities: LIMITS };
        assert_eq!(failures, [silent("reset"), silent("node 9 answers at its address"), too_old]);
        assert_eq!(out.len(), 1, "nothing is sent twice");
    }

    #[test]
    fn a_late_server_is_hung_up_on_and_dialled_again_by_the_next_request() {
        let (mut exchange, mut out) = (Exchange::default(), Orders::new());
        exchange.begin(Instant(0), broadcast(&[1]), &mut out);
        exchange.hear("n1", &welcome(1, LEVELS), &mut out);
        out.clear();
        exchange.expire(Instant(0).after_ms(99), &mut out);
        assert!(out.is_empty());
        exchange.expire(exchange.deadline().unwrap(), &mut out);
        assert!(exchange.take_finished().unwrap().1[0].is_err());
        exchange.begin(Instant(0).after_ms(100), broadcast(&[1]), &mut out);
        assert!(out.into_iter().map(|(_, order)| order).eq([Order::Hangup, Order::Dial(ClusterId(7))]));
    }
}
