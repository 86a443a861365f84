//! Connections straight to servers, for the message families that a store does not carry.

use crate::exit::Failure;
use crate::{credentials, interrupt};
use gtstore_net::sockets::{Net, NetEvent};
use gtstore_net::{clock, random};
use gtstore_ports::report::servers::reply_in;
pub(crate) use gtstore_ports::report::servers::{Endpoint, NoReply};
use gtstore_protocol::limits::cli::INTERRUPT_POLL;
use gtstore_protocol::types::{ClientId, ClusterId, ConnId, Incarnation, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::hello::{Hello, Role, Server};
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) struct Direct {
    net: Net,
    hello: Hello,
    capability: u64,
    /// The connections that have answered their last request, by address.
    idle: BTreeMap<String, (Server, ConnId)>,
}

impl Direct {
    /// For servers of this cluster, and messages behind this capability.
    pub(crate) fn new(cluster: ClusterId, capability: u64) -> Result<Self, Failure> {
        let failed = |error| Failure::error(format!("cannot open connections: {error}"));
        let (mut net, id) = (Net::new().map_err(failed)?, random::id().map_err(failed)?);
        net.set_credentials(credentials::current());
        let hello = Hello::new(Role::Client(ClientId(id)), cluster, Incarnation(0));
        Ok(Self { net, hello, capability, idle: BTreeMap::new() })
    }

    /// Sends a request to servers concurrently, and returns their replies in the same order.
    pub(crate) fn ask<R: Message>(
        &mut self,
        servers: &[Endpoint],
        request: &impl Message,
        timeout_ms: u32,
    ) -> Result<Vec<Result<R, NoReply>>, Failure> {
        // This finds the idle connections that have been closed.
        self.poll(Duration::ZERO)?;
        let mut waiting: BTreeMap<ConnId, usize> =
            servers.iter().map(|to| self.begin(to, request)).zip(0..).collect();
        let late = NoReply::Silent(format!("it has not answered within {timeout_ms} ms"));
        let mut replies: Vec<_> = servers.iter().map(|_| Err(late.clone())).collect();
        let until = clock::mono().after_ms(timeout_ms.into());
        while !waiting.is_empty() {
            let left = Duration::from_micros(until.micros_since(clock::mono()));
            for event in self.poll(left.min(INTERRUPT_POLL))? {
                if let Some((&conn, &at)) = event.conn().and_then(|conn| waiting.get_key_value(&conn))
                    && let Some(reply) = self.hear(&servers[at], request, event)
                {
                    waiting.remove(&conn);
                    replies[at] = reply;
                }
            }
            // If this process has stood still, the replies are in the sockets.
            if left.is_zero() && !self.net.has_unread() {
                break;
            }
        }
        waiting.into_keys().for_each(|conn| self.net.close(conn));
        Ok(replies)
    }

    /// Like [`ask`](Self::ask), of one server.
    pub(crate) fn ask_one<R: Message>(
        &mut self,
        to: &Endpoint,
        request: &impl Message,
        timeout_ms: u32,
    ) -> Result<Result<R, NoReply>, Failure> {
        Ok(self.ask(std::slice::from_ref(to), request, timeout_ms)?.remove(0))
    }

    /// Sends the request, or dials. The Welcome then sends it.
    fn begin(&mut self, to: &Endpoint, request: &impl Message) -> ConnId {
        match self.idle.remove(&to.addr) {
            Some((server, conn)) if server == to.server && self.net.send(conn, RequestId(1), request) => conn,
            unfit => {
                unfit.into_iter().for_each(|(_, conn)| self.net.close(conn));
                self.net.dial(&to.addr, self.hello)
            }
        }
    }

    fn poll(&mut self, timeout: Duration) -> Result<Vec<NetEvent>, Failure> {
        interrupt::check()?;
        self.net.flush();
        let mut events = Vec::new();
        let polled = self.net.poll(Some(timeout), &mut events);
        polled.map(|_| events).map_err(|error| Failure::error(format!("waiting for sockets failed: {error}")))
    }

    /// Returns the outcome of a request, if this event ends it.
    fn hear<R: Message>(
        &mut self,
        from: &Endpoint,
        request: &impl Message,
        event: NetEvent,
    ) -> Option<Result<R, NoReply>> {
        match event {
            NetEvent::Welcomed { conn, welcome } => {
                let Err(unfit) = from.check(&welcome, self.capability) else {
                    self.net.send(conn, RequestId(1), request);
                    return None;
                };
                self.net.close(conn);
                Some(Err(unfit))
            }
            NetEvent::Frame { conn, frame } => {
                self.idle.insert(from.addr.clone(), (from.server, conn));
                Some(reply_in(frame))
            }
            NetEvent::Closed { why, .. } => Some(Err(NoReply::Silent(why))),
            NetEvent::Opened { .. }
            | NetEvent::Connected { .. }
            | NetEvent::Asked { .. }
            | NetEvent::Redis { .. }
            | NetEvent::Door(_)
            | NetEvent::Drained { .. }
            | NetEvent::Woken => None,
        }
    }
}
