//! Logins: turns a Hello, an `Authorization` header or a Redis AUTH into the caller of a session.
//!
//! ```text
//! hello, http, redis --> prove -a new password-> a checker --> take_checked --> settle
//!                          '-------------anything else---------------------------^
//! ```

use super::passwords::Check;
use super::ticket_text::ticket_in;
use super::tickets::Redeemed;
use super::{Authenticator, Checker, Context, Kind, Output, Session, Waiting};
use gtstore_access::audit::Entry;
use gtstore_access::{Digest, Evidence, Principal, Refusal, Shown, User, login_of};
use gtstore_protocol::http::Header;
use gtstore_protocol::limits::MEMBERS_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::text::from_base64;
use gtstore_protocol::transport::{NetEvent, host};
use gtstore_protocol::types::{ConnId, NodeId};
use gtstore_protocol::wire::hello::{Login, Role};
use std::sync::Arc;

impl Authenticator {
    /// Answers a Hello, now or after its password is checked.
    pub(super) fn hello(&mut self, cx: &mut Context<'_>, conn: ConnId, role: Role, login: Option<Login>) {
        let kind = match role {
            // A connection that only requests a certificate needs no login. The manager checks its invitation instead.
            Role::Applicant => return cx.out.push(Output::Admit(conn)),
            Role::Client(_) => Kind::Client,
            Role::Peer(_) | Role::PeerBulk(_) | Role::Member(_) | Role::Manager => Kind::Link,
        };
        if let Role::Peer(node) = role {
            self.note_if_revoked(cx, conn, node);
        }
        let is_no_member = matches!(kind, Kind::Link) && login.is_some();
        match self.open(cx, conn, kind) {
            true if is_no_member => self.settle(cx, conn, Shown::Refused(Refusal::NO_MEMBER), None),
            true => self.prove(cx, conn, login),
            false => {}
        }
    }

    fn note_if_revoked(&mut self, cx: &Context<'_>, conn: ConnId, node: NodeId) {
        let certificate = (cx.proof)(conn).and_then(|proof| proof.certificate);
        if certificate.is_some_and(|it| it.is_member && self.gate.list().certs.is_revoked(it.id())) {
            // The node id comes from the peer's Hello and is not verified. A peer could send any number of different
            // ids, so the map needs a cap.
            if self.revoked.len() >= MEMBERS_MAX {
                self.revoked.pop_last();
            }
            self.revoked.insert(node, cx.now.mono);
        }
    }

    /// Passes an HTTP request on once its caller is known. A proxy sends the requests of many users on one connection,
    /// so each request has only the login of its own header.
    pub(super) fn http(&mut self, cx: &mut Context<'_>, conn: ConnId, asked: Waiting) {
        if !self.sessions.contains_key(&conn) {
            self.open(cx, conn, Kind::Http { header: None, waiting: None });
        }
        let Some(session) = self.sessions.get_mut(&conn) else { return };
        let Kind::Http { header, waiting } = &mut session.kind else { return };
        let text = asked.request.header(Header::Authorization);
        let text = text.map(|text| Secret::new(String::from_utf8_lossy(&text)));
        let digest = text.as_ref().map(Digest::of);
        let is_same =
            std::mem::replace(header, digest) == digest || self.options.planted.is(Mutant::KeepHttpLogin);
        // The session's caller can be reused only if no earlier request still waits for its login. While one waits,
        // `header` is already that request's, but the caller still belongs to the previous header.
        let is_known = waiting.replace(asked).is_none() && is_same && session.caller.refusal().is_none();
        if is_known {
            if let Some(id) = session.ticket {
                self.use_ticket(cx.now.mono, id);
            }
            return self.go_on(cx, conn, None);
        }
        let login = text.as_ref().map(login_in_header);
        // After a logout the browser loads the login form over the same connections, so a request with another header
        // revives the session.
        session.is_ended &= is_same || session.ticket.is_none();
        session.ticket = login.as_ref().and_then(|login| ticket_in(login.as_ref()?));
        match (login, session.ticket) {
            (Some(Some(text)), Some(id)) => {
                self.use_ticket(cx.now.mono, id);
                match self.tickets.redeem(id, &text) {
                    Redeemed::Unknown if self.await_ticket(cx.now.mono, conn, id, text.clone()) => {}
                    redeemed => self.take_redeemed(cx, conn, redeemed),
                }
            }
            (Some(None), _) => self.settle(cx, conn, Shown::Refused(Refusal::WrongLogin), None),
            (login, _) => self.prove(cx, conn, login.flatten()),
        }
    }

    /// Goes on with the login that a ticket stands for. An unknown ticket counts as no login rather than a wrong one,
    /// so that the web console can tell a restart of all servers from an expired login.
    pub(super) fn take_redeemed(&mut self, cx: &mut Context<'_>, conn: ConnId, redeemed: Redeemed) {
        match redeemed {
            Redeemed::Checked(shown) => self.settle(cx, conn, shown, None),
            Redeemed::Unchecked(login) => self.prove(cx, conn, Some(login)),
            Redeemed::Unknown => self.settle(cx, conn, Shown::Refused(Refusal::NoLogin), None),
        }
    }

    /// Begins a Redis session, with the identity that its client certificate proves, if any.
    pub(super) fn redis(&mut self, cx: &mut Context<'_>, conn: ConnId) {
        if self.open(cx, conn, Kind::Redis { has_asked: false }) {
            self.prove(cx, conn, None);
        }
    }

    /// Logs a Redis session in, or out if `login` is `None`. The result comes as [`Output::LoggedIn`].
    pub fn log_in(&mut self, cx: &mut Context<'_>, conn: ConnId, login: Option<Login>) {
        let Some(Session { kind: Kind::Redis { has_asked }, .. }) = self.sessions.get_mut(&conn) else {
            return cx.out.push(Output::LoggedIn { conn, answer: Err(Refusal::NoLogin) });
        };
        *has_asked = true;
        self.prove(cx, conn, login);
    }

    /// Decides on a login at once, or queues its password for checking.
    fn prove(&mut self, cx: &mut Context<'_>, conn: ConnId, login: Option<Login>) {
        let Some(session) = self.sessions.get(&conn) else { return };
        let shown = match login {
            None => Shown::Nothing,
            Some(Login::Token(token)) => Shown::Token(Digest::of(&token)),
            Some(Login::Password { .. }) if !self.gate.takes_password(&session.evidence, cx.now.wall) => {
                Shown::Refused(Refusal::WrongLogin)
            }
            Some(Login::Password { user: name, password }) => {
                let (host, user) = (host(session.evidence.line.peer), self.gate.list().user(&name).cloned());
                if let Some(user) = &user
                    && self.remembered.confirms(cx.now.mono, host, user, &password)
                {
                    return self.settle(cx, conn, password_of(user), Some(&name));
                }
                let check = Check { host, name, user, password, conns: vec![conn] };
                for conn in self.passwords.submit(cx, check) {
                    self.settle(cx, conn, Shown::Refused(Refusal::Busy), None);
                }
                return;
            }
        };
        self.settle(cx, conn, shown, None);
    }

    /// Decides on the logins that waited for the password that this checker has finished.
    pub(super) fn take_checked(&mut self, cx: &mut Context<'_>, by: Checker, is_right: bool) {
        let Some(Check { conns, user, host, password, .. }) = self.passwords.finish(cx, by, is_right) else {
            return;
        };
        let is_right = is_right || self.options.planted.is(Mutant::TrustAnyPassword);
        let shown = match user.as_deref() {
            Some(user) if is_right => {
                self.remembered.note_right(cx.now.mono, host, user, &password);
                password_of(user)
            }
            Some(user) => {
                self.remembered.note_wrong(host, user);
                Shown::Refused(Refusal::WrongLogin)
            }
            None => Shown::Refused(Refusal::WrongLogin),
        };
        // An unknown name is not audited: it may be a password in the wrong field.
        let name = user.as_ref().map(|user| user.name.as_str());
        conns.into_iter().for_each(|conn| self.settle(cx, conn, shown.clone(), name));
    }

    /// Decides on a login, audits a refusal, and answers the connection. `name` is the user name that was given.
    fn settle(&mut self, cx: &mut Context<'_>, conn: ConnId, login: Shown, name: Option<&str>) {
        let Some(session) = self.sessions.get_mut(&conn) else { return };
        let login = match session.ticket {
            Some(id) => self.tickets.note_checked(id, login),
            None => login,
        };
        let is_unasked = login == Shown::Nothing;
        let evidence = Evidence { login, ..session.evidence.clone() };
        let (caller, ends) = self.gate.judge(&evidence, cx.now.wall);
        let refusal = session.kind.refusal(&caller);
        // HTTP and Redis clients often connect before they log in, so a missing login is not audited for them.
        let is_told = |why: &&Refusal| match session.kind {
            Kind::Client | Kind::Link => **why != Refusal::NotReady,
            Kind::Http { .. } | Kind::Redis { .. } => !is_unasked || matches!(why, Refusal::Certificate(_)),
        };
        if let Some(why) = refusal.as_ref().filter(is_told)
            && !self.options.planted.is(Mutant::UnauditedLogin)
        {
            let mut entry =
                Entry::refused(if matches!(session.kind, Kind::Link) { "member link" } else { "login" }, why);
            if let Some(name) =
                name.or(evidence.certificate.as_ref().map(|certificate| certificate.name.as_str()))
            {
                entry = entry.user(name);
            }
            caller.audit(entry);
        }
        // As in Redis, a wrong AUTH leaves the session as it was.
        let is_kept = matches!(session.kind, Kind::Redis { .. }) && !is_unasked && refusal.is_some();
        if !is_kept {
            (session.evidence, session.caller, session.ends) = (evidence, Arc::new(caller), ends);
            session.is_ended &= refusal.is_some();
            self.first_end = self.first_end.into_iter().chain(ends).min();
        }
        let is_logout = is_unasked && matches!(session.kind, Kind::Redis { .. });
        self.go_on(cx, conn, refusal.filter(|_| !is_logout));
    }

    /// Resumes whatever has waited for a login: the handshake, the HTTP request or the Redis command.
    fn go_on(&mut self, cx: &mut Context<'_>, conn: ConnId, refusal: Option<Refusal>) {
        let Some(session) = self.sessions.get_mut(&conn) else { return };
        let is_logged_in = matches!(session.caller.principal(), Principal::Member | Principal::User(_));
        match (&mut session.kind, refusal) {
            (Kind::Client | Kind::Link, None) => cx.out.push(Output::Admit(conn)),
            (Kind::Client | Kind::Link, Some(why)) => {
                cx.out.push(Output::TurnAway { conn, why });
                session.is_ended = true;
            }
            (Kind::Http { waiting, .. }, refusal) => {
                let Some(Waiting { mut request, is_head }) = waiting.take() else { return };
                let is_admitted = is_logged_in || (is_head && refusal.is_none());
                cx.out.push(if is_admitted { Output::Admit(conn) } else { Output::Dismiss(conn) });
                // If only the headers have arrived and the login is accepted, the request comes again with its body.
                // The body of a refused request is never read.
                if !is_head || refusal.is_some() {
                    request.keeps &= !is_head;
                    self.passed.push(NetEvent::Asked { conn, request: Ok(request) });
                }
            }
            (Kind::Redis { has_asked }, refusal) => {
                cx.out.push(if is_logged_in { Output::Admit(conn) } else { Output::Dismiss(conn) });
                if std::mem::take(has_asked) {
                    let answer = refusal.map_or_else(|| Ok(Arc::clone(&session.caller)), Err);
                    cx.out.push(Output::LoggedIn { conn, answer });
                }
            }
        }
    }
}

/// The login of a client that has given this user's password.
fn password_of(user: &User) -> Shown {
    user.password.map_or(Shown::Refused(Refusal::WrongLogin), |hash| Shown::Password { user: user.id, hash })
}

/// The login of `Basic` (RFC 7617) or `Bearer` (RFC 6750).
pub(super) fn login_in_header(header: &Secret) -> Option<Login> {
    let (scheme, rest) = header.expose().split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(Login::Token(Secret::new(rest.trim())));
    }
    let pair = from_base64(rest.trim()).filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let (user, rest) = pair.split_at(pair.iter().position(|&byte| byte == b':')?);
    Some(login_of(user, rest.get(1..)?))
}
