//! The authenticator of a server with `--tls`. It knows who is on each accepted connection, and ends the sessions whose
//! login is no longer valid. Without `--tls` it does nothing.
//!
//! ```text
//! poll --> screen --------> the event loop      native requests that pass are permitted already
//!            |      ^                           HTTP and Redis take a Caller, and ask it themselves
//!            v      |
//!          Output: admit, refuse, end; check a password
//! ```
//! | file | owns |
//! |---|---|
//! | `io` | the authenticator's inputs and outputs |
//! | `login` | from a Hello, a header or AUTH to a session's caller |
//! | `frames` | the requests of native clients |
//! | `native` | the rights that each native request needs |
//! | `passwords` | the queue of passwords |
//! | `remembered` | the passwords that need no second slow check |
//! | `ticket_search` | the requests that wait for a ticket of another server |
//! | `ticket_text` | a ticket's text, and the login that is encrypted with it |
//! | `tickets` | the web console's logins, which outlast a connection |

mod frames;
mod io;
mod login;
pub(crate) mod native;
mod passwords;
mod remembered;
#[cfg(test)]
mod tests;
mod ticket_search;
mod ticket_text;
mod tickets;

pub use io::{Checker, Context, Options, Output};
pub(crate) use ticket_text::{issue_ticket, ticket_shown_by};
pub use tickets::Errand;

use crate::limits::{ENDED_SESSION_MS, REVOKED_SHOWN_MS, SESSION_LOOK_MS};
use ahash::AHashMap;
use gtstore_access::audit::Entry;
use gtstore_access::lately::Unready;
use gtstore_access::{AccessList, Caller, Digest, Evidence, Gate, Line, Principal, Refusal, Shown};
use gtstore_protocol::certificate::{MEMBER_NAME, Proof};
use gtstore_protocol::http::Request;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Table;
use gtstore_protocol::transport::{AuthEvent, NetEvent, RedisEvent};
use gtstore_protocol::types::{ConnId, Instant, NodeId, WallMs};
use gtstore_protocol::wire::activity::TicketId;
use passwords::Passwords;
use remembered::Remembered;
use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use ticket_search::Searches;
use tickets::Tickets;

/// The sessions of a server's accepted connections.
pub struct Authenticator {
    pub(crate) options: Options,
    passwords: Passwords,
    remembered: Remembered,
    tickets: Tickets,
    searches: Searches,
    /// The web console's login tickets that the gateway must still send to the other servers, or fetch from them.
    errands: Vec<Errand>,
    gate: Gate,
    /// The name in the certificates of servers.
    member_name: String,
    /// The session of each connection. It is a hash map because every request looks it up, so no output may depend on
    /// its order.
    sessions: AHashMap<ConnId, Session>,
    /// When the number of sessions reaches this, the sessions of closed connections are dropped. That is needed because
    /// not every close raises an event.
    tidy_at: usize,
    /// The earliest time at which the token or certificate of any session expires.
    first_end: Option<WallMs>,
    /// The sessions whose login has ended, and when each is closed.
    closing: VecDeque<(Instant, ConnId)>,
    look_at: Instant,
    /// When each node was last turned away for a revoked certificate.
    revoked: BTreeMap<NodeId, Instant>,
    /// HTTP requests whose login has been decided, and which are passed on at the end of `screen`.
    passed: Vec<NetEvent>,
}

/// An accepted connection.
struct Session {
    kind: Kind,
    evidence: Evidence,
    /// The web console's session token that the connection's last HTTP request has presented.
    ticket: Option<TicketId>,
    caller: Arc<Caller>,
    /// When the session's token or certificate expires.
    ends: Option<WallMs>,
    /// True if the login is no longer valid, and the connection is about to be closed.
    is_ended: bool,
}

enum Kind {
    Client,
    /// A connection of another server, in a server's role.
    Link,
    Http {
        /// The digest of the `Authorization` header that has proved the caller.
        header: Option<Digest>,
        /// The request that waits for its login to be decided.
        waiting: Option<Waiting>,
    },
    Redis {
        /// True while a command waits for the result of its login.
        has_asked: bool,
    },
}

/// An HTTP request, and whether its body is still to come.
struct Waiting {
    request: Request,
    is_head: bool,
}

impl Authenticator {
    /// Creates an authenticator without sessions. No client gets in before [`set_list`](Self::set_list).
    #[must_use]
    pub fn new(options: Options) -> Self {
        Self {
            options,
            passwords: Passwords::default(),
            remembered: Remembered::new(options.planted),
            tickets: Tickets::default(),
            searches: Searches::default(),
            errands: Vec::new(),
            gate: Gate::new(options.audit),
            member_name: MEMBER_NAME.to_owned(),
            sessions: AHashMap::new(),
            tidy_at: 0,
            first_end: None,
            closing: VecDeque::new(),
            look_at: Instant(0),
            revoked: BTreeMap::new(),
            passed: Vec::new(),
        }
    }

    /// Sets the name from `--member-name`, by which a manager's certificate is recognised.
    pub fn set_member_name(&mut self, name: &str) {
        name.clone_into(&mut self.member_name);
    }

    /// Takes a new access list. From now on every session has the rights of that list, or none.
    pub fn set_list(&mut self, cx: &mut Context<'_>, list: Arc<AccessList>) {
        cx.out.push(Output::SetClosed(list.mode.is_closed()));
        self.gate.set_list(list);
        let is_meant = !self.options.planted.is(Mutant::OutliveUser);
        self.review(cx, |_| is_meant);
    }

    /// Handles a turn's login events, and removes from `events` the requests that are refused or must wait. `table`
    /// names keyspaces for the audit. `checked` answers [`Output::Check`]: whether the password was right.
    pub fn screen(
        &mut self,
        cx: &mut Context<'_>,
        table: Option<&Table>,
        checked: impl IntoIterator<Item = (Checker, bool)>,
        events: &mut Vec<NetEvent>,
    ) {
        if !self.options.has_tls {
            return;
        }
        self.keep_time(cx);
        self.resume_searchers(cx);
        checked.into_iter().for_each(|(by, is_right)| self.take_checked(cx, by, is_right));
        let mut passed = Vec::with_capacity(events.len());
        for event in events.drain(..) {
            match event {
                NetEvent::Frame { conn, frame } => {
                    self.screen_frame(cx, table, (conn, frame), &mut passed);
                }
                NetEvent::Authenticator(AuthEvent::Hello { conn, hello, login }) => {
                    self.hello(cx, conn, hello.role, login);
                }
                NetEvent::Authenticator(AuthEvent::Head { conn, request }) => {
                    self.http(cx, conn, Waiting { request, is_head: true });
                }
                NetEvent::Asked { conn, request: Ok(request) } => {
                    self.http(cx, conn, Waiting { request, is_head: false });
                }
                NetEvent::Authenticator(AuthEvent::Untrusted { peer, why }) => {
                    (self.options.audit)(Entry::refused("handshake", why).from(peer));
                }
                NetEvent::Redis { conn, event: RedisEvent::Accepted { .. } } => {
                    self.redis(cx, conn);
                    passed.push(event);
                }
                NetEvent::Closed { conn, .. } => {
                    self.sessions.remove(&conn);
                    passed.push(event);
                }
                NetEvent::Opened { .. }
                | NetEvent::Connected { .. }
                | NetEvent::Welcomed { .. }
                | NetEvent::Asked { request: Err(_), .. }
                | NetEvent::Redis { .. }
                | NetEvent::Drained { .. }
                | NetEvent::Woken => passed.push(event),
            }
        }
        // The HTTP requests come first, since a later event of this turn may close their connections.
        events.append(&mut self.passed);
        events.append(&mut passed);
        if self.sessions.len() >= self.tidy_at {
            self.sessions.retain(|&conn, _| cx.is_open(conn));
            self.tidy_at = 2 * self.sessions.len() + 64;
        }
    }

    /// Who is on an accepted connection; `None` without `--tls`. For a closed connection it is a caller without rights.
    pub fn caller(&self, conn: ConnId) -> Option<Arc<Caller>> {
        let caller = || self.sessions.get(&conn).map_or_else(|| self.nobody(), |it| Arc::clone(&it.caller));
        self.options.has_tls.then(caller)
    }

    /// When a request was last served without a login, and when without TLS.
    pub fn lately(&self) -> (Option<Instant>, Option<Instant>) {
        self.gate.lately()
    }

    /// The clients that have read or written keys without a login or without TLS.
    pub fn unready(&self, now: Instant, is_open: impl Fn(ConnId) -> bool) -> Vec<Unready> {
        let open = self.sessions.iter().filter(|&(&conn, _)| is_open(conn));
        self.gate.unready(open.map(|(_, session)| &*session.caller), now)
    }

    /// The nodes that keep dialing this server with a revoked certificate.
    pub fn revoked(&self, now: Instant) -> Vec<NodeId> {
        let recent = self.revoked.iter().filter(|(_, at)| now < at.after_ms(REVOKED_SHOWN_MS));
        recent.map(|(&node, _)| node).collect()
    }

    /// When [`screen`](Self::screen) must next be called.
    pub fn deadline(&self) -> Option<Instant> {
        self.closing
            .front()
            .map(|first| first.0)
            .into_iter()
            .chain(self.first_end.map(|_| self.look_at))
            .chain(self.tickets.deadline())
            .chain(self.searches.deadline())
            .min()
    }

    /// Begins the session of an accepted connection, not yet logged in. Returns false if the connection has closed.
    fn open(&mut self, cx: &Context<'_>, conn: ConnId, kind: Kind) -> bool {
        let Some(Proof { peer, is_encrypted, certificate }) = (cx.proof)(conn) else { return false };
        let protocol = match kind {
            Kind::Client | Kind::Link => "native",
            Kind::Http { .. } => "http",
            Kind::Redis { .. } => "redis",
        };
        let line = Line { peer, protocol, is_encrypted };
        let lapse = certificate.as_ref().and_then(|certificate| certificate.lapse(cx.now.wall));
        let evidence = Evidence { line, certificate, lapse, login: Shown::Refused(Refusal::NoLogin) };
        let caller = Arc::new(self.gate.stranger(line, Refusal::NoLogin));
        self.sessions
            .insert(conn, Session { kind, evidence, ticket: None, caller, ends: None, is_ended: false });
        true
    }

    fn nobody(&self) -> Arc<Caller> {
        let peer = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        Arc::new(self.gate.stranger(Line { peer, protocol: "closed", is_encrypted: false }, Refusal::NoLogin))
    }

    fn keep_time(&mut self, cx: &mut Context<'_>) {
        self.gate.note_time(cx.now.mono);
        self.look_at = cx.now.mono.after_ms(SESSION_LOOK_MS);
        self.expire_tickets(cx);
        let wall = cx.now.wall;
        if self.first_end.is_some_and(|end| end <= wall) && !self.options.planted.is(Mutant::OutliveToken) {
            self.review(cx, |session| session.ends.is_some_and(|end| end <= wall));
        }
        while let Some((_, conn)) = self.closing.pop_front_if(|first| first.0 <= cx.now.mono) {
            let is_ended = self.sessions.get(&conn).is_some_and(|session| session.is_ended);
            if is_ended && !self.options.planted.is(Mutant::KeepEndedSession) {
                cx.end(conn, "its login has ended");
            }
        }
    }

    /// Checks the logins of the sessions that `is_meant` selects again, and ends those that are no longer valid.
    fn review(&mut self, cx: &mut Context<'_>, is_meant: impl Fn(&Session) -> bool) {
        let mut meant: Vec<_> =
            self.sessions.iter_mut().filter(|(_, it)| !it.is_ended && is_meant(it)).collect();
        meant.sort_unstable_by_key(|&(&conn, _)| conn);
        for (&conn, session) in meant {
            let (caller, ends) = self.gate.judge(&session.evidence, cx.now.wall);
            let (was_in, refusal) = (session.caller.refusal().is_none(), session.kind.refusal(&caller));
            match refusal {
                Some(why) if was_in => {
                    if cx.is_open(conn) {
                        session.caller.audit(Entry::refused("session", why));
                    }
                    session.is_ended = true;
                    match session.kind {
                        Kind::Link => cx.end(conn, "it is no longer a member"),
                        Kind::Client | Kind::Http { .. } | Kind::Redis { .. } => {
                            self.closing.push_back((cx.now.mono.after_ms(ENDED_SESSION_MS), conn));
                        }
                    }
                }
                // A Redis session is admitted late if its certificate had to wait for the first access list.
                None if !was_in && matches!(session.kind, Kind::Redis { .. }) => {
                    cx.out.push(Output::Admit(conn));
                }
                Some(_) | None => {}
            }
            (session.caller, session.ends) =
                (Arc::new(caller.after(&session.caller)), ends.filter(|_| !session.is_ended));
        }
        self.first_end = self.sessions.values().filter_map(|session| session.ends).min();
        cx.out.push(Output::NewCallers);
    }
}

impl Kind {
    /// Why a caller may not have a session of this kind.
    fn refusal(&self, caller: &Caller) -> Option<Refusal> {
        match (caller.principal(), self) {
            (Principal::Stranger(Refusal::NoLogin | Refusal::NeedsTls) | Principal::User(_), Kind::Link) => {
                Some(Refusal::NO_MEMBER)
            }
            (Principal::Stranger(why), _) => Some(why.clone()),
            (Principal::Anonymous | Principal::Member | Principal::User(_), _) => None,
        }
    }
}
