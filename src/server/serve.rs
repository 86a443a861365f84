//! Passes the sockets' events to the [`Service`], and carries out its outputs.

use crate::event::{Dialed, Event};
use crate::ports::checkers::Checkers;
use crate::ports::{certificate_of, web};
use crate::server::Server;
use crate::{certs, logging};
use gtstore_access::admin::AccessRequest;
use gtstore_access::certs::{Concern, Expiry};
use gtstore_net::sockets::{Flow, Net, NetEvent};
use gtstore_net::watch_conn::WatchConn;
use gtstore_node::Node;
use gtstore_ports::auth;
use gtstore_ports::redis::session::ConnAction;
use gtstore_ports::service::{Context, Output, Question, Service};
use gtstore_protocol::ring::Table;
use gtstore_protocol::transport::Unsent;
use gtstore_protocol::types::{ConnId, RequestId};
use gtstore_protocol::wire::client::{ClientReply, ProcessFigures};
use gtstore_protocol::wire::hello::{RefusalCause, Role};
use gtstore_protocol::wire::operator::OperatorRequest;
use std::fmt::Display;

impl Server {
    /// Checks logins and rights, and removes from `events` those that are refused or must wait. `table` provides
    /// keyspace names for the audit.
    pub(crate) fn screen(&mut self, table: Option<&Table>, events: &mut Vec<NetEvent>) {
        let checked: Vec<_> = self.ports.checkers.iter().flat_map(Checkers::finished).collect();
        let lag_us = self.lag_us();
        self.call(|service, cx| service.begin_turn(cx, table, &checked, lag_us, events));
        while let Some(hash) = self.ports.checkers.as_ref().and_then(Checkers::hashed) {
            self.call(|service, cx| service.hashed(cx, hash));
        }
    }

    /// Passes a socket event to the service. Returns an event if the node or manager must handle it.
    pub(crate) fn route(&mut self, event: NetEvent) -> Option<Event> {
        match event {
            NetEvent::Frame { conn, frame } if let Some(role) = self.service.role(conn) => {
                let Role::Client(_) = role else { return Some(Event::Received { conn, role, frame }) };
                if OperatorRequest::rows_of(frame.kind) > 0 {
                    return self.on_operator(conn, frame);
                }
                match self.call(|service, cx| service.requested(cx, conn, frame)) {
                    Ok(question) => return question.and_then(|question| self.complete(question)),
                    Err(error) => self.reject(conn, &error),
                }
            }
            NetEvent::Redis { conn, event } => self.service.redis(self.now, conn, event),
            NetEvent::Drained { conn } => self.call(|service, cx| service.drained(cx, conn)),
            NetEvent::Asked { conn, mut request } => {
                self.follow_certificate();
                if let Ok(request) = &mut request {
                    request.is_host_certified = web::is_host_certified(&self.net, conn, request);
                }
                self.call(|service, cx| service.asked(cx, conn, request));
            }
            NetEvent::Opened { conn, hello } => {
                self.service.opened(conn, &hello);
                return Some(Event::Opened { conn, hello });
            }
            _ if let Some(conns) = &mut self.ports.conns
                && event.conn().is_some_and(|conn| conns.has(conn)) =>
            {
                let input = conns.input(&mut self.net, event)?;
                self.call(|service, cx| service.client(cx, input));
            }
            _ if let Some(conn) = self.ports.watch_conn.as_mut().filter(|conn| conn.has(&event)) => {
                let input = conn.input(event)?;
                self.call(|service, cx| service.watch_link(cx, input));
                self.follow_certificate();
            }
            _ if self.ports.direct_conns.has(&event) => {
                let (line, heard) = self.ports.direct_conns.input(event)?;
                self.call(|service, cx| service.direct(cx, line, heard));
            }
            NetEvent::Welcomed { conn, welcome } => {
                return Some(Event::Dialed(conn, Dialed::Welcomed(welcome)));
            }
            NetEvent::Frame { conn, frame } => return Some(Event::Dialed(conn, Dialed::Frame(frame))),
            NetEvent::Closed { conn, .. } if self.service.forget(conn) => return Some(Event::Gone { conn }),
            NetEvent::Closed { conn, why } => {
                self.call(|service, cx| service.closed(cx, conn));
                return Some(Event::Dialed(conn, Dialed::Closed(why)));
            }
            // Only audit pages need handling here. Disk events and signals are checked when each turn begins.
            NetEvent::Woken => self.send_audit_pages(),
            // `screen` has already handled the login events.
            NetEvent::Connected { .. } | NetEvent::Authenticator(_) => {}
        }
        None
    }

    /// Closes an accepted connection for a protocol violation. [`Event::Gone`] follows.
    pub(crate) fn reject(&mut self, conn: ConnId, why: &dyn Display) {
        self.net.reject(conn, why);
        self.events.extend(self.service.forget(conn).then_some(Event::Gone { conn }));
    }

    /// Closes an accepted connection without a warning. [`Event::Gone`] follows.
    pub(crate) fn close(&mut self, conn: ConnId) {
        self.net.close(conn);
        self.events.extend(self.service.forget(conn).then_some(Event::Gone { conn }));
    }

    /// Replies to a client, or to a port in this process. `table` has the nodes' addresses for clients.
    pub(crate) fn reply(
        &mut self,
        table: Option<&Table>,
        conn: ConnId,
        request: RequestId,
        reply: &ClientReply,
    ) {
        if Service::is_own(conn) {
            return self.call(|service, cx| service.told(cx, conn, request, reply));
        }
        let outer = self.service.for_client(self.now, table, conn, reply);
        // A closed connection is not an error.
        self.net.send(conn, request, outer.as_ref().unwrap_or(reply));
    }

    /// Answers [`Question::Process`].
    pub(crate) fn tell_figures(
        &mut self,
        conn: ConnId,
        request: RequestId,
        figures: ProcessFigures,
        node: Option<&Node>,
    ) {
        self.service.set_metrics(conn, logging::dropped_lines(), node);
        self.reply(None, conn, request, &ClientReply::Process(Box::new(figures)));
    }

    /// Queues this turn's output on the connections: the batches of changes for watchers, and the Redis replies.
    pub(crate) fn queue_replies(&mut self) {
        self.call(Service::end_turn);
        self.service.check_deliveries(self.now.mono, |conn| self.net.delivery(conn));
        self.service.flush(|conn, replies, action| match action {
            ConnAction::Read => self.net.send_redis(conn, replies, Flow::Reads),
            ConnAction::Wait => self.net.send_redis(conn, replies, Flow::Waits),
            ConnAction::End => self.net.send_redis(conn, replies, Flow::Ends),
            ConnAction::Dismiss => self.net.dismiss_redis(conn, replies),
            ConnAction::Close => {
                self.net.close(conn);
                Unsent::default()
            }
            ConnAction::Prompt => self.net.prompt_redis(conn, replies),
            ConnAction::Reset => {
                self.net.reset_redis(conn);
                Unsent::default()
            }
        });
    }

    /// Calls the service, and carries out its outputs.
    pub(crate) fn call<T>(&mut self, call: impl FnOnce(&mut Service, &mut Context<'_>) -> T) -> T {
        let (proof, http_room) = (&|conn| self.net.proof(conn), self.net.web_room());
        let out = &mut self.ports.outputs;
        let result = call(&mut self.service, &mut Context { now: self.now, proof, http_room, out });
        if !out.is_empty() {
            self.carry_out();
        }
        result
    }

    fn carry_out(&mut self) {
        let mut outputs = std::mem::take(&mut self.ports.outputs);
        for output in outputs.drain(..) {
            let (net, ports) = (&mut self.net, &mut self.ports);
            match output {
                Output::Authenticator(output) => carry_out_auth(net, ports.checkers.as_ref(), output),
                Output::Hash { password, salt } => {
                    if let Some(checkers) = &ports.checkers {
                        checkers.hash(password, salt);
                    }
                }
                Output::Respond { conn, response } => net.respond(conn, &response),
                Output::Stream { conn, bytes } => {
                    if !net.stream(conn, &bytes) {
                        self.call(|service, cx| service.closed(cx, conn));
                    }
                }
                Output::Events { conn, bytes } => {
                    if !net.stream_events(conn, &bytes) {
                        self.call(|service, cx| service.closed(cx, conn));
                    }
                }
                Output::EndStream { conn, bytes } => net.end_stream(conn, &bytes),
                Output::Relayed { conn, request, message } => drop(net.send(conn, request, &message)),
                Output::RelayedResponse { conn, request, message } => {
                    net.send(conn, request, &*message);
                }
                Output::CloseUnheard(unheard) => net.close_unheard(unheard),
                Output::Watched { name: (conn, id), message } => drop(net.send(conn, id, &message)),
                Output::Direct(line, order) => ports.direct_conns.carry_out(net, line, order),
                Output::Link(link) => drop(ports.watch_conn.as_mut().map(|conn| conn.carry_out(net, link))),
                Output::Reply { conn, request, message } => self.reply(None, conn, request, &message),
                Output::Ask(question) => {
                    let event = self.complete(question);
                    self.events.extend(event);
                }
                // The result is ignored, because the gateway has already handled the outcomes of its calls.
                Output::Client(output) => {
                    drop(ports.conns.as_mut().map(|conns| conns.carry_out(net, output)));
                }
            }
        }
        self.ports.outputs = outputs;
    }

    /// Adds the state of the server's certificate to a request about access, and returns the request as an event. A
    /// search of the audit is started here instead, and gives no event.
    fn complete(&mut self, mut question: Question) -> Option<Event> {
        if let Question::Access(asked) = &question
            && let Ok(AccessRequest::Audit(search)) = &asked.request
        {
            self.search_audit((asked.conn, asked.id), search.clone());
            return None;
        }
        if let (Question::Access(asked), Some(tls)) = (&mut question, self.net.tls()) {
            let (certificate, issuers) = (tls.certificate(), tls.issuers());
            asked.expiry = Some(Expiry::of(&certificate, &issuers, self.now.wall));
            asked.concern = Concern::of(&certificate, &issuers, self.now.wall);
            asked.renewal_failure = tls.failure();
            let needs_issuer = asked.request.as_ref().is_ok_and(AccessRequest::needs_issuer);
            asked.issuer = needs_issuer.then(|| certs::issuer(tls));
        }
        Some(Event::Question(question))
    }

    /// Reopens the gateway's connections after a certificate renewal, as soon as they are idle. Other servers would
    /// refuse requests on them once the old certificate expires.
    pub(crate) fn follow_certificate(&mut self) {
        if certificate_of(&self.net) != self.ports.certificate && self.service.is_http_idle() {
            self.ports.certificate = certificate_of(&self.net);
            for closed in
                self.ports.conns.as_mut().map(|conns| conns.close(&mut self.net)).unwrap_or_default()
            {
                self.call(|service, cx| service.client(cx, closed));
            }
            if let Some(closed) = self.ports.watch_conn.as_ref().and_then(WatchConn::renewal) {
                self.call(|service, cx| service.watch_link(cx, closed));
            }
            for (line, closed) in self.ports.direct_conns.close(&mut self.net) {
                self.call(|service, cx| service.direct(cx, line, closed));
            }
        }
    }
}

fn carry_out_auth(net: &mut Net, checkers: Option<&Checkers>, output: auth::Output) {
    use auth::Output;
    match output {
        Output::SetClosed(is_closed) => net.set_closed(is_closed),
        Output::Admit(conn) => net.admit(conn),
        Output::Dismiss(conn) => net.dismiss(conn),
        Output::TurnAway { conn, why } if why.may_pass() => {
            net.turn_away(conn, RefusalCause::Full, why.to_string());
        }
        Output::TurnAway { conn, why } => net.turn_away(conn, RefusalCause::Auth, why.to_string()),
        Output::End { conn, why } => net.end(conn, &why),
        Output::Refuse { conn, request, message } => drop(net.send(conn, request, &message)),
        Output::Check { by, hash, password } => {
            if let Some(checkers) = checkers {
                checkers.begin(by, hash, password);
            }
        }
        // The service has already handled these outputs.
        Output::LoggedIn { .. } | Output::NewCallers => {}
    }
}
