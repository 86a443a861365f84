//! Connects the watches to their clients: native ones, and the gateway. Rights are checked for every batch.

use super::{Context, Output, Service};
use crate::gateway;
use crate::watch::{Asked, Name, Reply, Watches, need_of};
use bytes::Bytes;
use gtstore_protocol::client::watcher::{Input, Link};
use gtstore_protocol::types::{ConnId, Instant, RequestId};
use gtstore_protocol::wire::peer::Names;
use gtstore_protocol::wire::watch::{Cause, Subject, WatchEvent, WatchReply, WatchRequest};

impl Service {
    /// Handles a node's answer to a poll for changed keys, of a watch or of the Redis port.
    pub fn named(&mut self, now: Instant, request: RequestId, names: &Names) {
        if Watches::owns(request) {
            self.watches.on_names(now, request, names);
        } else if let Some(redis) = &mut self.redis {
            redis.sessions.on_names(now, request, names);
        }
    }

    /// Something has happened on the connection by which a manager's gateway watches.
    pub fn watch_link(&mut self, cx: &mut Context<'_>, input: Input) {
        self.at_gateway(cx, gateway::Input::Link(input));
    }

    /// An HTTP connection has sent its [`Output::Events`].
    pub fn drained(&mut self, cx: &mut Context<'_>, conn: ConnId) {
        let at = self.auth.caller(conn).and_then(|caller| caller.wait(cx.now.mono));
        self.at_gateway(cx, gateway::Input::Drained { conn, at: at.unwrap_or(cx.now.mono) });
    }

    pub(super) fn watch_requested(&mut self, cx: &mut Context<'_>, name: Name, request: WatchRequest) {
        let wants_digests = matches!(request, WatchRequest::NextDigests { .. });
        let (WatchRequest::Next { subject, from, wait_ms }
        | WatchRequest::NextDigests { subject, from, wait_ms }) = request
        else {
            return self.watches.end(name);
        };
        let (now, caller) = (cx.now.mono, self.auth.caller(name.0).filter(|_| name.0 != gateway::OWN));
        let first = caller.as_ref().filter(|_| !self.watches.has(name));
        let message = match first.map(|caller| caller.permit("watch", &[need_of(&subject)])) {
            Some(Err(why)) => WatchReply::Refused { cause: Cause::Forbidden, text: why.to_string() },
            _ if !self.auth.options.holds_keys => {
                WatchReply::Unavailable("the manager has no keys".to_owned())
            }
            Some(Ok(())) | None => {
                let mut asked = Asked::new(now, wait_ms, caller.and_then(|caller| caller.wait(now)));
                asked.wants_digests = wants_digests;
                return self.watches.ask(name, (subject, from), asked);
            }
        };
        cx.out.push(Output::Watched { name, message });
    }

    /// Sends the batches of watch events that have become ready in this turn of the event loop.
    pub(super) fn reply_to_watches(&mut self, cx: &mut Context<'_>) {
        for Reply { name, subject, mut message } in self.watches.take_replies(cx.now.mono) {
            if name.0 == gateway::OWN {
                self.watch_link(cx, Input::Reply(name.1, message));
                continue;
            }
            if let (Some(subject), WatchReply::Batch(batch)) = (subject, &message) {
                let bytes = batch.events.iter().map(WatchEvent::payload_bytes).sum();
                if let Err(text) = self.admit_events(cx, name.0, &subject, bytes) {
                    self.watches.end(name);
                    message = WatchReply::Refused { cause: Cause::Forbidden, text };
                }
            }
            cx.out.push(Output::Watched { name, message });
        }
    }

    /// Passes a batch of watch events from the gateway on to its HTTP connection.
    pub(super) fn stream_events(
        &mut self,
        cx: &mut Context<'_>,
        conn: ConnId,
        subject: &Subject,
        bytes: Bytes,
    ) {
        match self.admit_events(cx, conn, subject, bytes.len()) {
            Ok(()) => cx.out.push(Output::Events { conn, bytes }),
            Err(why) => self.at_gateway(cx, gateway::Input::Forbidden { conn, why }),
        }
    }

    /// Checks that a connection's caller may read these keys now, and counts a batch against its limits.
    fn admit_events(
        &self,
        cx: &Context<'_>,
        conn: ConnId,
        subject: &Subject,
        bytes: usize,
    ) -> Result<(), String> {
        let Some(caller) = self.auth.caller(conn) else { return Ok(()) };
        caller.require("watch", &[need_of(subject)]).map_err(|why| why.to_string())?;
        caller.charge(cx.now.mono, 1, bytes);
        Ok(())
    }

    /// Carries out the gateway's order for its watch link. On a node the link is not a connection, and leads straight
    /// to the node's own watches.
    pub(super) fn use_link(&mut self, cx: &mut Context<'_>, link: Link) {
        match link {
            _ if !self.auth.options.holds_keys => cx.out.push(Output::Link(link)),
            Link::Dial(_) => self.watch_link(cx, Input::Up),
            Link::Send(id, request) => self.watch_requested(cx, (gateway::OWN, id), request),
            Link::Hangup => self.watches.close(gateway::OWN),
        }
    }
}
