//! The one guard of all three protocols: a [`Caller`] is asked whether it meets a request's [`Need`]s.
//!
//! The answer depends on the access list alone, never on the keys that exist. A caller does not change: when the list
//! does, [`Gate`](super::gate::Gate) makes a new one.

use super::audit::Entry;
use super::lately::Source;
use super::list::AccessList;
use super::meter::Meter;
use super::need::{Keys, Need};
use super::rights::Role;
use super::user::User;
use crate::limits::AUDIT_KEYS_MAX;
use core::net::SocketAddr;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::client::v1::LACKS_RIGHT;
use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// How the user of a request is proved that another server has passed on.
const RELAYED: &str = "relay";

/// Who is at the other end of a connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Principal {
    /// Not logged in, for this reason.
    Stranger(Refusal),
    /// A client without a login, while the cluster is not closed. It may do all that needs no administrator.
    Anonymous,
    /// A server of the cluster. It may do all that needs no administrator.
    Member,
    /// A user.
    User(Arc<User>),
}

/// Why a login or a request is refused.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// No login was given.
    NoLogin,
    /// The user, password or token is wrong, or has ended. The client is not told which.
    WrongLogin,
    /// The connection is not encrypted.
    NeedsTls,
    /// The certificate is not accepted, for this reason.
    Certificate(&'static str),
    /// The server has no access list yet. A later attempt may pass.
    NotReady,
    /// Too many passwords wait to be checked. A later attempt may pass.
    Busy,
    /// The caller of this name lacks a right: the first need that it does not meet.
    Lacks { user: String, need: String },
}

/// Where all callers of a server report to.
#[derive(Debug)]
pub(super) struct Reports {
    pub(super) audit: fn(Entry),
    /// A request was served without a login, and one without TLS, since these were last cleared.
    pub(super) has_anonymous: AtomicBool,
    pub(super) has_plain: AtomicBool,
    /// Who has read or written keys in one of these ways since then.
    pub(super) sources: Mutex<BTreeSet<Source>>,
}

impl Reports {
    pub(super) fn sources(&self) -> MutexGuard<'_, BTreeSet<Source>> {
        self.sources.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How a client is connected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Line {
    /// Its address.
    pub peer: SocketAddr,
    /// `native`, `http` or `redis`.
    pub protocol: &'static str,
    pub is_encrypted: bool,
}

/// A principal on one connection, under one version of the access list.
pub struct Caller {
    pub(super) principal: Principal,
    pub(super) proved_by: &'static str,
    pub(super) line: Line,
    pub(super) list: Arc<AccessList>,
    /// Shared by all connections of a user that has limits.
    pub(super) meter: Option<Arc<Mutex<Meter>>>,
    pub(super) reports: Arc<Reports>,
    /// It has read or written keys without a login or without TLS.
    pub(super) has_used_keys: AtomicBool,
    /// One of its polls for the names of keys has been noted.
    pub(super) has_observed: AtomicBool,
}

/// Who has sent a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Requester {
    pub principal: Principal,
    /// `password`, `token`, `certificate` or `nothing`.
    pub proved_by: &'static str,
    pub line: Line,
}

impl Caller {
    /// Decides on a request, and audits it if it is refused or touches an audited keyspace.
    ///
    /// # Errors
    /// As [`check`](Self::check).
    pub fn permit(&self, action: &'static str, needs: &[Need<'_>]) -> Result<(), Refusal> {
        self.require(action, needs)?;
        self.note(action, needs);
        Ok(())
    }

    /// Decides on a request, and audits it if it is refused.
    ///
    /// # Errors
    /// As [`check`](Self::check).
    pub fn require(&self, action: &'static str, needs: &[Need<'_>]) -> Result<(), Refusal> {
        self.check(needs).inspect_err(|refusal| self.audit(Entry::refused(action, refusal)))
    }

    /// Decides on a poll whose answer may name any key. Only the first is noted, as the start of a MONITOR is, or an
    /// open page would push the other lines out of the audit.
    pub(super) fn permit_observing(&self, action: &'static str) -> Result<(), Refusal> {
        let needs = [Need::Read(Keys::All)];
        self.require(action, &needs)?;
        if !self.has_observed.swap(true, Ordering::Relaxed) {
            self.note(action, &needs);
        }
        Ok(())
    }

    /// Decides on a request, and leaves no trace.
    ///
    /// # Errors
    /// The first need that is not met, or why there is no login.
    pub fn check(&self, needs: &[Need<'_>]) -> Result<(), Refusal> {
        let Some(need) = needs.iter().find(|&&need| !self.meets(need)) else { return Ok(()) };
        Err(match &self.principal {
            Principal::Stranger(why) => why.clone(),
            Principal::Anonymous | Principal::Member | Principal::User(_) => {
                Refusal::Lacks { user: self.name().to_owned(), need: need.to_string() }
            }
        })
    }

    /// Whether it meets a need.
    #[must_use]
    pub fn meets(&self, need: Need<'_>) -> bool {
        match &self.principal {
            Principal::Stranger(_) => need == Need::Nothing,
            Principal::Anonymous | Principal::Member => need != Need::Role(Role::Admin),
            Principal::User(_) if matches!(need, Need::Role(Role::Admin)) && self.is_relayed() => false,
            Principal::User(user) => user.rights.meet(need),
        }
    }

    /// Notes that a permitted request begins.
    pub fn note(&self, action: &'static str, needs: &[Need<'_>]) {
        if (!self.line.is_encrypted || self.is_anonymous()) && needs != [Need::Nothing] {
            let Reports { has_anonymous, has_plain, .. } = &*self.reports;
            has_anonymous.fetch_or(self.is_anonymous(), Ordering::Relaxed);
            has_plain.fetch_or(!self.line.is_encrypted, Ordering::Relaxed);
            if needs.iter().any(|need| matches!(need, Need::Read(_) | Need::Write(_))) {
                self.has_used_keys.store(true, Ordering::Relaxed);
                self.reports.sources().insert(self.source());
            }
        }
        if self.list.audited.is_empty() {
            return;
        }
        let is_audited = |need: &&Need<'_>| match need {
            Need::Read(keys) | Need::Write(keys) => {
                *keys == Keys::All || self.list.audited.iter().any(|name| name == keys.keyspace())
            }
            Need::Nothing | Need::Login | Need::Role(_) => false,
        };
        let (mut listed, mut more) = (BTreeSet::new(), 0);
        for need in needs.iter().filter(is_audited) {
            if listed.len() >= AUDIT_KEYS_MAX {
                more += usize::from(!listed.contains(need));
            } else if listed.insert(need) {
                self.audit(Entry::accessed(action).detail(need));
            }
        }
        if more > 0 {
            self.audit(Entry::accessed(action).detail(format_args!("and {more} more keys")));
        }
    }

    /// Takes over what is known of the same connection's caller under an earlier list.
    #[must_use]
    pub fn after(self, earlier: &Self) -> Self {
        Self { has_used_keys: earlier.has_used_keys.load(Ordering::Relaxed).into(), ..self }
    }

    /// The same caller, for work that has been counted against its limits already.
    #[must_use]
    pub fn unmetered(&self) -> Self {
        Self {
            principal: self.principal.clone(),
            list: Arc::clone(&self.list),
            meter: None,
            reports: Arc::clone(&self.reports),
            has_used_keys: false.into(),
            has_observed: false.into(),
            ..*self
        }
    }

    /// The caller for a request that a server passes on. The user's rights only narrow the server's, and the audit
    /// names the server.
    ///
    /// # Errors
    /// This caller has fewer rights than a server, or the user is not in its access list.
    pub fn on_behalf_of(&self, user: Option<&str>) -> Result<Self, Refusal> {
        match (&self.principal, user) {
            (Principal::Member, Some(name)) => {
                let principal = Principal::User(Arc::clone(self.list.user(name).ok_or(Refusal::NotReady)?));
                Ok(Self { principal, proved_by: RELAYED, ..self.unmetered() })
            }
            (Principal::Member | Principal::Anonymous, None) => Ok(self.unmetered()),
            (Principal::Stranger(_) | Principal::Anonymous | Principal::User(_), _) => {
                self.audit(Entry::refused("relay", &Refusal::NO_MEMBER));
                Err(Refusal::NO_MEMBER)
            }
        }
    }

    /// Whether a server acts for its user.
    #[must_use]
    pub fn is_relayed(&self) -> bool {
        self.proved_by == RELAYED
    }

    /// Audits a change of the cluster that it has asked for, and was allowed.
    pub fn changed_cluster(&self, action: &'static str, detail: impl Display) {
        self.audit(Entry::changed_cluster(action).detail(detail));
    }

    /// Audits an entry under its name and address.
    pub fn audit(&self, entry: Entry) {
        let principal = if self.is_relayed() { &Principal::Member } else { &self.principal };
        (self.reports.audit)(principal.attribute(self.line, entry));
    }

    /// What the manager and the node need to know of it to answer a request about access.
    #[must_use]
    pub fn requester(&self) -> Requester {
        Requester { principal: self.principal.clone(), proved_by: self.proved_by, line: self.line }
    }

    /// When it may ask again, if it is over its limits.
    #[must_use]
    pub fn wait(&self, now: Instant) -> Option<Instant> {
        self.meter()?.wait(now)
    }

    /// Counts requests and bytes against its limits.
    pub fn charge(&self, now: Instant, requests: usize, bytes: usize) {
        if let (Some(mut meter), Some(user)) = (self.meter(), self.user()) {
            meter.charge(now, user.limits, requests, bytes);
        }
    }

    /// Who it is.
    #[must_use]
    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// Whether it is let in without a login.
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        matches!(self.principal, Principal::Anonymous)
    }

    /// Its user, if it is one.
    #[must_use]
    pub fn user(&self) -> Option<&Arc<User>> {
        self.principal.user()
    }

    /// Why it is a stranger, if it is one.
    #[must_use]
    pub fn refusal(&self) -> Option<&Refusal> {
        if let Principal::Stranger(why) = &self.principal { Some(why) } else { None }
    }

    /// Its user's name, or a word in brackets, which no user's name can be.
    #[must_use]
    pub fn name(&self) -> &str {
        self.principal.name()
    }

    /// How it is connected.
    #[must_use]
    pub fn line(&self) -> Line {
        self.line
    }

    /// The access list that it was made from.
    #[must_use]
    pub fn list(&self) -> &AccessList {
        &self.list
    }

    pub(super) fn source(&self) -> Source {
        let Line { peer, protocol, is_encrypted } = self.line;
        Source::new(peer.ip(), protocol, self.is_anonymous(), !is_encrypted)
    }

    fn meter(&self) -> Option<MutexGuard<'_, Meter>> {
        Some(self.meter.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Principal {
    pub(crate) fn user(&self) -> Option<&Arc<User>> {
        if let Self::User(user) = self { Some(user) } else { None }
    }

    /// Puts its name and address on an entry. A stranger has no name.
    pub(crate) fn attribute(&self, line: Line, entry: Entry) -> Entry {
        let entry = entry.from(line.peer).protocol(line.protocol);
        if matches!(self, Self::Stranger(_)) { entry } else { entry.user(self.name()) }
    }

    fn name(&self) -> &str {
        match self {
            Self::Stranger(_) | Self::Anonymous => "(anonymous)",
            Self::Member => "(member)",
            Self::User(user) => &user.name,
        }
    }
}

impl Refusal {
    /// For a connection in a server's role without a member's certificate. No password or token can replace that.
    pub const NO_MEMBER: Self = Self::Certificate(
        "only a member's certificate lets a server in; start it with --tls, and see `gtstore certs`",
    );

    /// Whether a later attempt may pass.
    #[must_use]
    pub fn may_pass(&self) -> bool {
        matches!(self, Self::NotReady | Self::Busy)
    }
}

impl Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoLogin => "the cluster is secure: log in with a password, a token or a certificate",
            Self::WrongLogin => "the user, password or token is wrong, or has expired",
            Self::NeedsTls => {
                "the cluster is secure: connect with TLS, and log in; see `gtstore help security`"
            }
            Self::Certificate(why) => why,
            Self::NotReady => "this server has not received the access list yet; try again, and see its log",
            Self::Busy => "too many passwords wait to be checked; try again, or use a token",
            Self::Lacks { user, need } => return write!(f, "{user}{LACKS_RIGHT}{need}"),
        })
    }
}

/// Without the access list.
impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Caller").field("name", &self.name()).field("line", &self.line).finish_non_exhaustive()
    }
}
