//! Turns a connection's credentials into a [`Caller`], according to the current access list.
//!
//! A session keeps its [`Evidence`], and is checked again whenever the access list changes or its login expires. So one
//! rule decides both who gets in and who may stay.

use super::audit::Entry;
use super::caller::{Caller, Line, Principal, Refusal, Reports};
use super::hashes::{Digest, PasswordHash};
use super::lately::{Lately, Unready};
use super::list::AccessList;
use super::meter::Meter;
use super::rights::Limits;
use super::user::Token;
use crate::limits::USER_NAME_BYTES_MAX;
use gtstore_protocol::certificate::{Certificate, Lapse};
use gtstore_protocol::limits::access::PASSWORD_BYTES_MAX;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::{Instant, WallMs};
use gtstore_protocol::wire::hello::Login;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

/// The credentials that a connection has presented.
#[derive(Clone, Debug)]
pub struct Evidence {
    /// How the client is connected.
    pub line: Line,
    /// The certificate that TLS has verified. At the manager, TLS does not check its dates.
    pub certificate: Option<Arc<Certificate>>,
    /// Whether the certificate had expired or was not valid yet when it was shown. Later steps of the clock do not
    /// change this.
    pub lapse: Option<Lapse>,
    /// The client's login. If there is one, it decides the user instead of the certificate's name.
    pub login: Shown,
}

/// A login, without its secret.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Shown {
    /// No login was given.
    Nothing,
    /// The digest of a token.
    Token(Digest),
    /// A password that has matched this hash, of the user with this id.
    Password { user: u128, hash: PasswordHash },
    /// A login that was refused.
    Refused(Refusal),
}

/// A server's view of who may get in.
#[derive(Debug)]
pub struct Gate {
    list: Arc<AccessList>,
    /// The rate limiter of each user that has limits, by the user's id.
    meters: BTreeMap<u128, Arc<Mutex<Meter>>>,
    reports: Arc<Reports>,
    /// When a request was last served without a login, and when one was last served without TLS.
    lately: (Option<Instant>, Option<Instant>),
    /// The clients that have read or written keys without a login or without TLS.
    sources: Lately,
}

/// The login for a name and a secret that a client has sent. Many clients have no other field for a token than the
/// password's, so a secret in the form of a token is one, whatever the name.
#[must_use]
pub fn login_of(user: &[u8], secret: &[u8]) -> Login {
    // Anything longer than `max` is wrong, and stays wrong when it is cut one byte past the limit.
    let text = |bytes: &[u8], max: usize| {
        let bytes = bytes.get(..=max).unwrap_or(bytes);
        // Some HTTP clients, such as Python's requests, send ISO 8859-1.
        str::from_utf8(bytes).map_or_else(|_| bytes.iter().copied().map(char::from).collect(), str::to_owned)
    };
    let secret = Secret::new(text(secret, PASSWORD_BYTES_MAX));
    match Token::is_like(&secret) {
        true => Login::Token(secret),
        false => Login::Password { user: text(user, USER_NAME_BYTES_MAX), password: secret },
    }
}

impl Gate {
    /// A gate that lets no client in until it has a list. Its callers pass their entries to `audit`.
    #[must_use]
    pub fn new(audit: fn(Entry)) -> Self {
        let reports = Arc::new(Reports {
            audit,
            has_anonymous: false.into(),
            has_plain: false.into(),
            sources: Mutex::default(),
        });
        Self {
            list: Arc::new(AccessList::awaited()),
            meters: BTreeMap::new(),
            reports,
            lately: (None, None),
            sources: Lately::default(),
        }
    }

    /// Switches to a new access list. A user whose rate limits have changed gets a fresh rate limiter.
    pub fn set_list(&mut self, list: Arc<AccessList>) {
        let limited = list.users.iter().filter(|user| user.limits != Limits::default());
        let meters = limited.map(|user| {
            let is_same = self.list.user(&user.name).is_some_and(|before| before.limits == user.limits);
            (user.id, self.meters.get(&user.id).filter(|_| is_same).cloned().unwrap_or_default())
        });
        self.meters = meters.collect();
        self.list = list;
    }

    /// Notes the time if requests were served without a login or without TLS since the last call.
    pub fn note_time(&mut self, now: Instant) {
        let Reports { has_anonymous, has_plain, .. } = &*self.reports;
        for (flag, at) in [(has_anonymous, &mut self.lately.0), (has_plain, &mut self.lately.1)] {
            if flag.swap(false, Ordering::Relaxed) {
                *at = Some(now);
            }
        }
        for source in std::mem::take(&mut *self.reports.sources()) {
            self.sources.note(source, now);
        }
    }

    /// The clients that have read or written keys without a login or without TLS: lately, or on an open connection.
    #[must_use]
    pub fn unready<'a>(&self, connected: impl Iterator<Item = &'a Caller>, now: Instant) -> Vec<Unready> {
        let sources = connected.filter(|caller| caller.has_used_keys.load(Ordering::Relaxed));
        let sources = sources.filter(|caller| caller.refusal().is_none());
        self.sources.list(sources.map(Caller::source), now)
    }

    /// When a request was last served without a login, and when without TLS.
    #[must_use]
    pub fn lately(&self) -> (Option<Instant>, Option<Instant>) {
        self.lately
    }

    /// The current list.
    #[must_use]
    pub fn list(&self) -> &AccessList {
        &self.list
    }

    /// Authenticates a connection's credentials against the current access list. Returns the caller, and when the
    /// credentials expire.
    #[must_use]
    pub fn judge(&self, evidence: &Evidence, wall: WallMs) -> (Caller, Option<WallMs>) {
        let (principal, ends) =
            self.identify(evidence, wall).unwrap_or_else(|why| (Principal::Stranger(why), None));
        let proved_by = match (&principal, &evidence.login) {
            (Principal::Stranger(_) | Principal::Anonymous, _) => "nothing",
            (Principal::User(_), Shown::Token(_)) => "token",
            (Principal::User(_), Shown::Password { .. }) => "password",
            (Principal::User(_), Shown::Nothing | Shown::Refused(_)) | (Principal::Member, _) => {
                "certificate"
            }
        };
        let meter = principal.user().and_then(|user| self.meters.get(&user.id)).cloned();
        (Caller { principal, proved_by, meter, ..self.stranger(evidence.line, Refusal::NoLogin) }, ends)
    }

    /// A caller that is not logged in, for this reason.
    #[must_use]
    pub fn stranger(&self, line: Line, why: Refusal) -> Caller {
        let (list, reports) = (Arc::clone(&self.list), Arc::clone(&self.reports));
        Caller {
            principal: Principal::Stranger(why),
            proved_by: "nothing",
            line,
            list,
            meter: None,
            reports,
            has_used_keys: false.into(),
            has_observed: false.into(),
        }
    }

    /// Whether a password on this connection is worth the slow check.
    #[must_use]
    pub fn takes_password(&self, evidence: &Evidence, wall: WallMs) -> bool {
        let wrong = Evidence { login: Shown::Refused(Refusal::WrongLogin), ..evidence.clone() };
        self.identify(&wrong, wall) == Err(Refusal::WrongLogin)
    }

    fn identify(&self, evidence: &Evidence, wall: WallMs) -> Result<(Principal, Option<WallMs>), Refusal> {
        let (list, certificate) = (&self.list, evidence.certificate.as_deref());
        let ends = certificate.map(|certificate| list.certs.lasts_until(certificate));
        let lapse = evidence.lapse.or(ends.filter(|&ends| ends <= wall).map(|_| Lapse::Expired));
        let refusal =
            |certificate| list.certs.refusal(certificate).or(lapse.map(|it| lapsed(certificate, it)));
        if let Some(why) = certificate.and_then(refusal) {
            return Err(Refusal::Certificate(why));
        }
        if evidence.login == Shown::Nothing && certificate.is_some_and(|certificate| certificate.is_member) {
            return Ok((Principal::Member, ends));
        }
        if list.knows_mode() && !evidence.line.is_encrypted && !list.mode.allows_plain() {
            return Err(Refusal::NeedsTls);
        }
        if list.is_awaited() {
            return Err(Refusal::NotReady);
        }
        let (user, ends) = match (&evidence.login, certificate) {
            (Shown::Refused(why), _) => return Err(why.clone()),
            (Shown::Token(digest), _) => {
                let (token, user) = list.token(digest, wall).ok_or(Refusal::WrongLogin)?;
                (user, ends.into_iter().chain(token.expires).min())
            }
            (Shown::Password { user: id, hash }, _) => {
                let user = list.users.iter().find(|user| user.id == *id && user.password == Some(*hash));
                (user.ok_or(Refusal::WrongLogin)?, ends)
            }
            (Shown::Nothing, Some(certificate)) if certificate.name.is_empty() => {
                return Err(Refusal::Certificate(
                    "the certificate names no user: its subject must have exactly one common name (CN), in UTF-8",
                ));
            }
            (Shown::Nothing, Some(certificate)) => (
                list.user(&certificate.name).ok_or(Refusal::Certificate("the certificate names no user"))?,
                ends,
            ),
            (Shown::Nothing, None) if list.mode.is_closed() => return Err(Refusal::NoLogin),
            (Shown::Nothing, None) => return Ok((Principal::Anonymous, None)),
        };
        Ok((Principal::User(Arc::clone(user)), ends))
    }
}

/// The refusal of a certificate outside its dates, with the command that mends it.
fn lapsed(certificate: &Certificate, lapse: Lapse) -> &'static str {
    match (lapse, certificate.holder) {
        (Lapse::Early, None) => "the certificate is not valid yet; compare the clocks",
        (Lapse::Expired, None) => "the certificate has expired; replace it",
        (Lapse::Early, Some(_)) => {
            "the certificate is not valid yet; compare the clocks. If they are right, it was signed under a wrong one: \
             run `gtstore certs renew DIR`"
        }
        (Lapse::Expired, Some(_)) => {
            "the certificate has expired. Get a new one with `gtstore certs invite`, or for admin with \
             `gtstore certs init DIR --admin`. If it was renewed under a wrong clock, run `gtstore certs renew DIR`"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ADMIN, Keys, Mode, Need, Role};
    use gtstore_protocol::certificate::{Fingerprint, Signer};
    use gtstore_protocol::types::ClusterId;

    const NOW: WallMs = WallMs(1000);

    fn gate(list: AccessList) -> Gate {
        let mut gate = Gate::new(drop);
        gate.set_list(Arc::new(list));
        gate
    }

    /// A connection with TLS and a certificate of this name, or with neither.
    fn evidence(name: Option<&str>, login: Shown) -> Evidence {
        let certificate = name.map(|name| Certificate {
            name: name.to_owned(),
            holder: None,
            is_member: name == "server",
            hosts: Vec::new(),
            own_hosts: Vec::new(),
            subject: Signer::default(),
            issuer: Signer::default(),
            begins: WallMs(0),
            ends: WallMs(2000),
            fingerprint: Fingerprint([0; 32]),
            key: Fingerprint([0; 32]),
        });
        let line =
            Line { peer: ([192, 0, 2, 1], 1).into(), protocol: "native", is_encrypted: name.is_some() };
        Evidence { line, certificate: certificate.map(Arc::new), lapse: None, login }
    }

    /// Whether the caller with this evidence may write all keys, and whether it may manage users.
    fn may(gate: &Gate, evidence: &Evidence, wall: WallMs) -> (bool, bool) {
        let (caller, _) = gate.judge(evidence, wall);
        (caller.meets(Need::Write(Keys::All)), caller.meets(Need::Role(Role::Admin)))
    }

    #[test]
    fn in_every_mode_only_a_logged_in_administrator_manages_users() {
        let (out, serves, manages) = ((false, false), (true, false), (true, true));
        let first = |mode| AccessList::first(ClusterId(1), mode, 1);
        let wrong = || Shown::Token(Digest::of(&Secret::new("wrong")));
        let shown = [
            evidence(None, Shown::Nothing),
            evidence(None, wrong()),
            evidence(Some("server"), Shown::Nothing),
            evidence(Some(ADMIN), Shown::Nothing),
            evidence(Some(ADMIN), wrong()),
            evidence(Some("stranger"), Shown::Nothing),
        ];
        for (list, wanted) in [
            (AccessList::awaited(), [out, out, serves, out, out, out]),
            (first(Mode::Mixed), [serves, out, serves, manages, out, out]),
            (first(Mode::Closed { allows_plain: true }), [out, out, serves, manages, out, out]),
            (first(Mode::CLOSED), [out, out, serves, manages, out, out]),
        ] {
            let gate = gate(list);
            assert_eq!(shown.each_ref().map(|it| may(&gate, it, NOW)), wanted, "{}", gate.list.mode);
        }
    }

    #[test]
    fn a_session_ends_with_its_certificate() {
        let gate = gate(AccessList::first(ClusterId(1), Mode::CLOSED, 1));
        for name in [ADMIN, "server"] {
            let evidence = evidence(Some(name), Shown::Nothing);
            let ends = gate.judge(&evidence, NOW).1.unwrap();
            assert_eq!((ends, may(&gate, &evidence, ends)), (WallMs(2000), (false, false)));
        }
    }
}
