//! The door of a server with `--tls`: it knows who is on each accepted connection, and ends the sessions whose login
//! has ended. Without `--tls` it does nothing.
//!
//! ```text
//! poll --> Door::screen --> the event loop      native requests that pass are permitted already
//!            |      ^                           HTTP and Redis take a Caller, and ask it themselves
//!            v      |
//!          the threads that check passwords
//! ```
//! | file | owns |
//! |---|---|
//! | `login` | from a Hello, a header or AUTH to a session's caller |
//! | `frames` | the requests of native clients |
//! | `asked` | the facts that go with a request about access |
//! | `passwords` | the queue of passwords, and its threads |

mod asked;
mod frames;
mod login;
mod passwords;

use super::audit;
use super::net::{DoorEvent, Net, NetEvent, Proof, RedisEvent};
use crate::gateway::http::Request;
use crate::limits::door::{ENDED_SESSION_MS, REVOKED_SHOWN_MS, SESSION_LOOK_MS};
use crate::ring::Table;
use crate::types::{ConnId, Instant, NodeId, Now, WallMs};
use ahash::AHashMap;
use gtstore_cluster::access::audit::Entry;
use gtstore_cluster::access::lately::Unready;
use gtstore_cluster::access::{AccessList, Caller, Digest, Evidence, Gate, Line, Principal, Refusal, Shown};
use passwords::Passwords;
use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

pub(super) struct Door {
    /// `None` without `--tls`.
    passwords: Option<Passwords>,
    /// Whether reads and writes are served here, as on a node.
    holds_keys: bool,
    gate: Gate,
    sessions: AHashMap<ConnId, Session>,
    /// The number of sessions at which those of closed connections are dropped. Not every close raises an event.
    tidy_at: usize,
    /// When the first token or certificate of a session ends.
    first_end: Option<WallMs>,
    /// The sessions whose login has ended, and when each is closed.
    closing: VecDeque<(Instant, ConnId)>,
    look_at: Instant,
    /// When each node was last turned away for a revoked certificate.
    revoked: BTreeMap<NodeId, Instant>,
    /// HTTP requests that may go on.
    passed: Vec<NetEvent>,
    news: RedisNews,
}

/// What the Redis port has yet to learn.
#[derive(Default)]
pub(super) struct RedisNews {
    /// The answers to its logins.
    pub(super) answers: Vec<(ConnId, Result<Arc<Caller>, Refusal>)>,
    /// The callers have been replaced.
    pub(super) has_new_callers: bool,
}

/// An accepted connection.
struct Session {
    kind: Kind,
    evidence: Evidence,
    caller: Arc<Caller>,
    /// When its token or certificate ends.
    ends: Option<WallMs>,
    /// Its login has ended, and it is about to be closed.
    is_ended: bool,
}

enum Kind {
    Client,
    /// A connection of another server, in a server's role.
    Link,
    Http {
        /// The digest of the `Authorization` header that has proved the caller.
        header: Option<Digest>,
        /// What waits for a login.
        waiting: Option<Waiting>,
    },
    Redis,
}

/// An HTTP request, and whether its body is still to come.
struct Waiting {
    request: Request,
    is_head: bool,
}

impl Door {
    /// Opens the audit in `data_dir` and starts the threads, if `net` has TLS. No client gets in before
    /// [`set_list`](Self::set_list).
    pub(super) fn start(net: &Net, data_dir: &Path, holds_keys: bool) -> Result<Self, String> {
        let start = |_| {
            audit::start(data_dir)?;
            Passwords::start(&net.waker())
                .map_err(|error| format!("cannot start the threads for passwords: {error}"))
        };
        Ok(Self {
            passwords: net.tls().map(start).transpose()?,
            holds_keys,
            gate: Gate::new(audit::record),
            sessions: AHashMap::new(),
            tidy_at: 0,
            first_end: None,
            closing: VecDeque::new(),
            look_at: Instant(0),
            revoked: BTreeMap::new(),
            passed: Vec::new(),
            news: RedisNews::default(),
        })
    }

    /// Takes a new access list. From now on every session has the rights of that list, or none.
    pub(super) fn set_list(&mut self, net: &mut Net, now: Now, list: Arc<AccessList>) {
        net.set_closed(list.mode.is_closed());
        self.gate.set_list(list);
        self.review(net, now, |_| true);
    }

    /// Handles the door's own events of a turn, and takes out the requests that are refused or must wait. `table` names
    /// keyspaces for the audit.
    pub(super) fn screen(
        &mut self,
        net: &mut Net,
        now: Now,
        table: Option<&Table>,
        events: &mut Vec<NetEvent>,
    ) {
        if self.passwords.is_none() {
            return;
        }
        self.keep_time(net, now);
        self.take_checked(net, now);
        let mut passed = Vec::with_capacity(events.len());
        for event in events.drain(..) {
            match event {
                NetEvent::Frame { conn, frame } => {
                    self.screen_frame(net, now, table, (conn, frame), &mut passed);
                }
                NetEvent::Door(DoorEvent::Hello { conn, hello, login }) => {
                    self.hello(net, now, conn, hello.role, login);
                }
                NetEvent::Door(DoorEvent::Head { conn, request }) => {
                    self.http(net, now, conn, Waiting { request, is_head: true });
                }
                NetEvent::Asked { conn, request: Ok(request) } => {
                    self.http(net, now, conn, Waiting { request, is_head: false });
                }
                NetEvent::Door(DoorEvent::Untrusted { peer, why }) => {
                    audit::record(Entry::refused("handshake", why).from(peer));
                }
                NetEvent::Redis { conn, event: RedisEvent::Accepted { .. } } => {
                    self.redis(net, now, conn);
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
                | NetEvent::Woken => passed.push(event),
            }
        }
        // These come first, since the same turn may have closed their connections.
        events.append(&mut self.passed);
        events.append(&mut passed);
        if self.sessions.len() >= self.tidy_at {
            self.sessions.retain(|&conn, _| net.proof(conn).is_some());
            self.tidy_at = 2 * self.sessions.len() + 64;
        }
    }

    /// Takes what the Redis port has yet to learn.
    pub(super) fn take_redis_news(&mut self) -> RedisNews {
        std::mem::take(&mut self.news)
    }

    /// Who is on an accepted connection; `None` without `--tls`. On one that has closed it is a stranger.
    pub(super) fn caller(&self, conn: ConnId) -> Option<Arc<Caller>> {
        self.passwords.as_ref()?;
        Some(self.sessions.get(&conn).map_or_else(|| self.nobody(), |session| Arc::clone(&session.caller)))
    }

    /// When a request was last served without a login, and when without TLS.
    pub(super) fn lately(&self) -> (Option<Instant>, Option<Instant>) {
        self.gate.lately()
    }

    /// The clients that have read or written keys without a login or without TLS.
    pub(super) fn unready(&self, net: &Net, now: Instant) -> Vec<Unready> {
        let open = self.sessions.iter().filter(|&(&conn, _)| net.proof(conn).is_some());
        self.gate.unready(open.map(|(_, session)| &*session.caller), now)
    }

    /// The nodes that keep dialing this server with a revoked certificate.
    pub(super) fn revoked(&self, now: Instant) -> Vec<NodeId> {
        let recent = self.revoked.iter().filter(|(_, at)| now < at.after_ms(REVOKED_SHOWN_MS));
        recent.map(|(&node, _)| node).collect()
    }

    /// When [`screen`](Self::screen) must next be called.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.closing
            .front()
            .map(|first| first.0)
            .into_iter()
            .chain(self.first_end.map(|_| self.look_at))
            .min()
    }

    /// Begins the session of an accepted connection, as a stranger. Returns false if the connection has closed.
    fn open(&mut self, net: &Net, now: Now, conn: ConnId, kind: Kind) -> bool {
        let Some(Proof { peer, is_encrypted, certificate }) = net.proof(conn) else { return false };
        let protocol = match kind {
            Kind::Client | Kind::Link => "native",
            Kind::Http { .. } => "http",
            Kind::Redis => "redis",
        };
        let line = Line { peer, protocol, is_encrypted };
        let lapse = certificate.as_ref().and_then(|certificate| certificate.lapse(now.wall));
        let evidence = Evidence { line, certificate, lapse, login: Shown::Refused(Refusal::NoLogin) };
        let caller = Arc::new(self.gate.stranger(line, Refusal::NoLogin));
        self.sessions.insert(conn, Session { kind, evidence, caller, ends: None, is_ended: false });
        true
    }

    fn nobody(&self) -> Arc<Caller> {
        let peer = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        Arc::new(self.gate.stranger(Line { peer, protocol: "closed", is_encrypted: false }, Refusal::NoLogin))
    }

    fn keep_time(&mut self, net: &mut Net, now: Now) {
        self.gate.note_time(now.mono);
        self.look_at = now.mono.after_ms(SESSION_LOOK_MS);
        if self.first_end.is_some_and(|end| end <= now.wall) {
            self.review(net, now, |session| session.ends.is_some_and(|end| end <= now.wall));
        }
        while let Some((_, conn)) = self.closing.pop_front_if(|first| first.0 <= now.mono) {
            if self.sessions.get(&conn).is_some_and(|session| session.is_ended) {
                net.end(conn, &"its login has ended");
            }
        }
    }

    /// Judges sessions again. One that was in and no longer is, ends.
    fn review(&mut self, net: &mut Net, now: Now, is_meant: impl Fn(&Session) -> bool) {
        for (&conn, session) in self.sessions.iter_mut().filter(|(_, it)| !it.is_ended && is_meant(it)) {
            let (caller, ends) = self.gate.judge(&session.evidence, now.wall);
            let (was_in, refusal) = (session.caller.refusal().is_none(), session.kind.refusal(&caller));
            match refusal {
                Some(why) if was_in => {
                    if net.proof(conn).is_some() {
                        session.caller.audit(Entry::refused("session", why));
                    }
                    session.is_ended = true;
                    match session.kind {
                        Kind::Link => net.end(conn, &"it is no longer a member"),
                        Kind::Client | Kind::Http { .. } | Kind::Redis => {
                            self.closing.push_back((now.mono.after_ms(ENDED_SESSION_MS), conn));
                        }
                    }
                }
                // Its certificate has waited for the first list.
                None if !was_in && matches!(session.kind, Kind::Redis) => net.admit(conn),
                Some(_) | None => {}
            }
            (session.caller, session.ends) =
                (Arc::new(caller.after(&session.caller)), ends.filter(|_| !session.is_ended));
        }
        self.first_end = self.sessions.values().filter_map(|session| session.ends).min();
        self.news.has_new_callers = true;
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
