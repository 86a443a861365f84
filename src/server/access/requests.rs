//! Answers an [`AccessRequest`]. The door has checked its right; a server without `--tls` has no door, and no users.

use super::manager::ManagerAccess;
use super::node::NodeAccess;
use crate::limits::access::CLIENT_SEEN_LATELY_MS;
use crate::shell::door::Door;
use crate::shell::net::Net;
use crate::shell::tls::Tls;
use crate::types::{ConnId, Instant, NodeId, Now, RequestId};
use crate::wire::certs::CertsRequest;
use crate::wire::codec::DecodeError;
use bytes::Bytes;
use gtstore_cluster::access::admin::{
    AccessReply, AccessRequest, CallerInfo, Change, Posture, Refusal, Report, UserEdit,
};
use gtstore_cluster::access::caller::Caller;
use gtstore_cluster::access::certs::{Concern, Expiry};
use gtstore_cluster::access::lately::Unready;
use gtstore_cluster::access::names::NodeName;
use gtstore_cluster::access::registry::NO_USERS;
use gtstore_cluster::access::{Mode, PasswordHash};
use std::sync::Arc;

/// A request, and what the door knows about it.
pub(crate) struct Asked {
    conn: ConnId,
    id: RequestId,
    request: Result<AccessRequest, DecodeError>,
    /// `None` on a server without `--tls`.
    caller: Option<Arc<Caller>>,
    /// Whether the server has lately served anonymous clients, and clients without TLS.
    lately: (bool, bool),
    /// Gathered only if they are asked for.
    clients: Vec<Unready>,
    expiry: Option<Expiry>,
    concern: Option<Concern>,
    renewal_failure: Option<String>,
    revoked: Vec<NodeId>,
}

impl Asked {
    /// Decodes a client's request, and gathers the facts for its reply.
    pub(crate) fn of(
        door: &Door,
        net: &Net,
        now: Now,
        (conn, id): (ConnId, RequestId),
        encoded: &Bytes,
    ) -> Self {
        let request = AccessRequest::decode(encoded);
        let is_recent =
            |at: Option<Instant>| at.is_some_and(|at| now.mono < at.after_ms(CLIENT_SEEN_LATELY_MS));
        let (anonymous, plain) = door.lately();
        let clients =
            if request == Ok(AccessRequest::Clients) { door.unready(net, now.mono) } else { Vec::new() };
        Self {
            clients,
            conn,
            id,
            request,
            caller: door.caller(conn),
            lately: (is_recent(anonymous), is_recent(plain)),
            expiry: net.tls().map(|tls| Expiry::of(&tls.certificate(), &tls.issuers(), now.wall)),
            concern: net.tls().and_then(|tls| Concern::of(&tls.certificate(), &tls.issuers(), now.wall)),
            renewal_failure: net.tls().and_then(Tls::failure),
            revoked: door.revoked(now.mono),
        }
    }

    /// The reply, if this is a request that every server answers.
    fn common(
        &self,
        mode: Mode,
        is_exposed: bool,
        names: impl FnOnce() -> Vec<NodeName>,
    ) -> Result<AccessReply, &AccessRequest> {
        let (saw_anonymous, saw_plain) = self.lately;
        let caller = self.caller.as_deref();
        let posture = Posture { mode, is_exposed, saw_anonymous, saw_plain, expiry: self.expiry };
        match &self.request {
            Ok(AccessRequest::WhoAmI) => Ok(AccessReply::You(CallerInfo {
                user: caller.and_then(Caller::user).map(|user| user.as_ref().into()),
                proved_by: caller.map_or("nothing", Caller::proved_by).to_owned(),
                is_encrypted: caller.is_some_and(|caller| caller.line().is_encrypted),
            })),
            Ok(AccessRequest::Posture) => Ok(AccessReply::Posture(posture)),
            Ok(AccessRequest::Report) => {
                let (concern, renewal_failure) = (self.concern.clone(), self.renewal_failure.clone());
                Ok(AccessReply::Report(Report {
                    posture,
                    concern,
                    renewal_failure,
                    revoked: self.revoked.clone(),
                    names: names(),
                }))
            }
            Ok(AccessRequest::Clients) => Ok(AccessReply::Clients(self.clients.clone())),
            Ok(request) => Err(request),
            Err(error) => {
                Ok(AccessReply::Refused(Refusal::Invalid(format!("the request cannot be read: {error}"))))
            }
        }
    }
}

impl NodeAccess {
    /// The reply to a request.
    pub(crate) fn answer(&self, asked: &Asked) -> AccessReply {
        let elsewhere =
            |_| AccessReply::Refused(Refusal::Failed("only the manager answers this request".to_owned()));
        asked
            .common(self.list().mode, self.is_exposed(), || self.list().names().to_vec())
            .unwrap_or_else(elsewhere)
    }
}

impl ManagerAccess {
    /// The reply to a request; `None` if it is sent later, once a change is durable.
    pub(crate) fn answer(&mut self, net: &mut Net, now: Now, asked: &Asked) -> Option<AccessReply> {
        let list = Arc::clone(self.list());
        let request = match asked.common(list.mode, self.is_exposed(), || self.names()) {
            Ok(reply) => return Some(reply),
            Err(request) => request,
        };
        let to = (asked.conn, asked.id);
        let changed = match (request, &asked.caller) {
            (
                AccessRequest::WhoAmI
                | AccessRequest::Posture
                | AccessRequest::Report
                | AccessRequest::Clients
                | AccessRequest::Standing,
                _,
            ) => {
                return Some(AccessReply::Standing(self.standing()));
            }
            (AccessRequest::Certs(CertsRequest::Reach), _) => {
                return Some(AccessReply::Reach(self.reach.clone()));
            }
            (_, None) => Err(Refusal::Conflict(NO_USERS.to_owned())),
            (AccessRequest::Users, Some(_)) => {
                return Some(AccessReply::Users(
                    list.users.iter().map(|user| user.as_ref().into()).collect(),
                ));
            }
            (AccessRequest::Tokens, Some(_)) => {
                return Some(AccessReply::Tokens(list.tokens.iter().map(Into::into).collect()));
            }
            (AccessRequest::OwnPassword(hash), Some(caller)) => self
                .check_heard()
                .and_then(|()| own_password(caller, *hash))
                .and_then(|change| self.change_for(net, now, to, caller, &change)),
            (AccessRequest::Change(change), Some(caller)) => self.change_for(net, now, to, caller, change),
            (AccessRequest::Certs(asked), Some(caller)) => self.administer(net, now, to, caller, asked),
        };
        changed.err().map(AccessReply::Refused)
    }
}

/// The change of a caller's own password. It must have shown the old one: a token must not yield a login that outlasts
/// the token.
fn own_password(caller: &Caller, hash: PasswordHash) -> Result<Change, Refusal> {
    let Some(user) = caller.user().filter(|_| caller.proved_by() == "password") else {
        return Err(Refusal::Failed(
            "log in with the old password to change it, or ask an administrator".to_owned(),
        ));
    };
    if !hash.has_usual_cost() {
        return Err(Refusal::Invalid(
            "only an administrator may choose the cost of a password's hash".to_owned(),
        ));
    }
    let edit = UserEdit { password: Some(Some(hash)), ..UserEdit::default() };
    Ok(Change::SetUser { name: user.name.clone(), edit })
}
