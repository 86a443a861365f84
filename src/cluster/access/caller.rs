//! The rights check of all three protocols: a [`Caller`] is asked whether it meets a request's [`Need`]s.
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

/// The value of `proved_by` for the user of a request that another server has relayed.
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

/// The state that all callers of a server share: the audit's sink, and notes about insecure clients.
#[derive(Debug)]
pub(super) struct Reports {
    pub(super) audit: fn(Entry),
    /// Whether a request was served without a login since this was last cleared. `has_plain` is for one without TLS.
    pub(super) has_anonymous: AtomicBool,
    pub(super) has_plain: AtomicBool,
    /// The clients that have read or written keys without a login or without TLS since this was last cleared.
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
    /// The client's address.
    pub peer: SocketAddr,
    /// The client's protocol: `native`, `http` or `redis`.
    pub protocol: &'static str,
    pub is_encrypted: bool,
}

/// A principal on one connection, under one version of the access list.
pub struct Caller {
    pub(super) principal: Principal,
    pub(super) proved_by: &'static str,
    pub(super) line: Line,
    pub(super) list: Arc<AccessList>,
    /// The rate limiter, if the user has limits. All connections of the user share it.
    pub(super) meter: Option<Arc<Mutex<Meter>>>,
    pub(super) reports: Arc<Reports>,
    /// Whether this caller has read or written keys without a login or without TLS.
    pub(super) has_used_keys: AtomicBool,
    /// Whether one of this caller's polls for the names of keys has been audited.
    pub(super) has_observed: AtomicBool,
}

/// Who has sent a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Requester {
    pub principal: Principal,
    /// How the sender has logged in: `password`, `token`, `certificate` or `nothing`.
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

    /// Decides on a poll whose answer may name any key. Only the first poll is audited, like the start of a MONITOR.
    /// Otherwise an open web console would push the other lines out of the audit.
    pub fn permit_observing(&self, action: &'static str) -> Result<(), Refusal> {
        let needs = [Need::Read(Keys::All)];
        self.require(action, &needs)?;
        if !self.has_observed.swap(true, Ordering::Relaxed) {
            self.note(action, &needs);
        }
        Ok(())
    }

    /// Decides on the deletion of all keys with a prefix before any is deleted, and audits it either way.
    pub fn permit_deletion(&self, keyspace: &str, prefix: &[u8]) -> Result<(), Refusal> {
        let keys = Keys::Prefix(keyspace, prefix);
        self.require("delete", &[Need::Write(keys), Need::Read(keys)])?;
        self.changed_cluster("delete prefix", keys);
        Ok(())
    }

    /// Like [`permit_observing`](Self::permit_observing), for an answer that leaves the keys out instead of failing.
    #[must_use]
    pub fn may_observe(&self, action: &'static str) -> bool {
        self.meets(Need::Read(Keys::All)) && self.permit_observing(action).is_ok()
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

    /// Whether this caller meets a need.
    #[must_use]
    pub fn meets(&self, need: Need<'_>) -> bool {
        match &self.principal {
            Principal::Stranger(_) => need == Need::Nothing,
            Principal::Anonymous | Principal::Member => need != Need::Role(Role::Admin),
            Principal::User(_) if matches!(need, Need::Role(Role::Admin)) && self.is_relayed() => false,
            Principal::User(user) => user.rights.meet(need),
        }
    }

    /// Notes that a permitted request begins: records a client without login or TLS, and audits keys of audited
    /// keyspaces.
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

    /// Carries over from `earlier`, the same connection's caller under the previous access list, whether it has used
    /// keys without a login or without TLS.
    #[must_use]
    pub fn after(self, earlier: &Self) -> Self {
        Self { has_used_keys: earlier.has_used_keys.load(Ordering::Relaxed).into(), ..self }
    }

    /// A copy of this caller without rate limits, for work that has been counted against them already.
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

    /// The caller for a request that another server relays for `user`. The user's rights can only narrow the server's,
    /// and the audit log names the server.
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

    /// Whether a server has relayed the request on behalf of the user.
    #[must_use]
    pub fn is_relayed(&self) -> bool {
        self.proved_by == RELAYED
    }

    /// Audits a change of the cluster that this caller has asked for, and was allowed.
    pub fn changed_cluster(&self, action: &'static str, detail: impl Display) {
        self.audit(Entry::changed_cluster(action).detail(detail));
    }

    /// Audits an entry under this caller's name and address.
    pub fn audit(&self, entry: Entry) {
        let principal = if self.is_relayed() { &Principal::Member } else { &self.principal };
        (self.reports.audit)(principal.attribute(self.line, entry));
    }

    /// What the manager and the node need to know about this caller to answer a request about access.
    #[must_use]
    pub fn requester(&self) -> Requester {
        Requester { principal: self.principal.clone(), proved_by: self.proved_by, line: self.line }
    }

    /// Whether this caller has rate limits.
    #[must_use]
    pub fn has_limits(&self) -> bool {
        self.meter.is_some()
    }

    /// When this caller may send its next request, if it is over its rate limits.
    #[must_use]
    pub fn wait(&self, now: Instant) -> Option<Instant> {
        self.meter()?.wait(now)
    }

    /// Counts requests and bytes against this caller's rate limits.
    pub fn charge(&self, now: Instant, requests: usize, bytes: usize) {
        if let (Some(mut meter), Some(user)) = (self.meter(), self.user()) {
            meter.charge(now, user.limits, requests, bytes);
        }
    }

    /// Who this caller is.
    #[must_use]
    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// Whether this caller is let in without a login.
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        matches!(self.principal, Principal::Anonymous)
    }

    /// The user, if this caller is one.
    #[must_use]
    pub fn user(&self) -> Option<&Arc<User>> {
        self.principal.user()
    }

    /// Why this caller is not logged in, if it is a `Stranger`.
    #[must_use]
    pub fn refusal(&self) -> Option<&Refusal> {
        if let Principal::Stranger(why) = &self.principal { Some(why) } else { None }
    }

    /// The user's name, or a word in brackets, which no user's name can be.
    #[must_use]
    pub fn name(&self) -> &str {
        self.principal.name()
    }

    /// How this caller is connected.
    #[must_use]
    pub fn line(&self) -> Line {
        self.line
    }

    /// The access list from which this caller was made.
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
    pub fn user(&self) -> Option<&Arc<User>> {
        if let Self::User(user) = self { Some(user) } else { None }
    }

    /// Puts this principal's name and the client's address on an audit entry. A `Stranger` has no name.
    pub fn attribute(&self, line: Line, entry: Entry) -> Entry {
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
    /// The refusal of a connection that claims to be a server's and has no member's certificate. No password or token
    /// can replace that certificate.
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
                "the cluster is secure: connect with TLS, and log in; if `gtstore serve` runs it, give `gtstore` the \
                 option --cluster-key FILE; see `gtstore help security`"
            }
            Self::Certificate(why) => why,
            Self::NotReady => "this server has not received the access list yet; try again, and see its log",
            Self::Busy => "too many passwords wait to be checked; try again, or use a token",
            Self::Lacks { user, need } => return write!(f, "{user}{LACKS_RIGHT}{need}"),
        })
    }
}

/// Leaves out the access list, which is large and holds hashes.
impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Caller").field("name", &self.name()).field("line", &self.line).finish_non_exhaustive()
    }
}
