//! A request about access as it reaches a manager or a node, and the replies that both give alike.

use super::admin::{AccessReply, AccessRequest, CallerInfo, Posture, Refusal, Report};
use super::caller::Requester;
use super::certs::{Concern, Expiry, Issuer};
use super::lately::Unready;
use super::list::Mode;
use super::names::NodeName;
use gtstore_protocol::certificate::Certificate;
use gtstore_protocol::types::{ConnId, NodeId, RequestId};
use gtstore_protocol::wire::codec::DecodeError;
use std::sync::Arc;

/// A request whose right the door has checked, and what the door knows about it.
#[derive(Clone, PartialEq, Debug)]
pub struct Asked {
    pub conn: ConnId,
    pub id: RequestId,
    pub request: Result<AccessRequest, DecodeError>,
    /// `None` on a server without `--tls`.
    pub caller: Option<Requester>,
    /// The certificate that the client has shown.
    pub shown: Option<Arc<Certificate>>,
    /// Whether the server has lately served anonymous clients.
    pub saw_anonymous: bool,
    /// Whether it has lately served clients without TLS.
    pub saw_plain: bool,
    /// Gathered only if they are asked for.
    pub clients: Vec<Unready>,
    /// Gathered only for a request about certificates.
    pub issuer: Option<Issuer>,
    pub expiry: Option<Expiry>,
    pub concern: Option<Concern>,
    pub renewal_failure: Option<String>,
    /// The nodes that keep dialing with a revoked certificate.
    pub revoked: Vec<NodeId>,
}

impl Asked {
    /// A request with nothing of what only the client's own server knows.
    #[must_use]
    pub fn bare(conn: ConnId, id: RequestId, request: AccessRequest, caller: Option<Requester>) -> Self {
        Self {
            conn,
            id,
            request: Ok(request),
            caller,
            shown: None,
            saw_anonymous: false,
            saw_plain: false,
            clients: Vec::new(),
            issuer: None,
            expiry: None,
            concern: None,
            renewal_failure: None,
            revoked: Vec::new(),
        }
    }

    /// The reply, if this is a request that every server answers.
    pub(crate) fn common(
        &self,
        mode: Mode,
        is_exposed: bool,
        names: impl FnOnce() -> Vec<NodeName>,
    ) -> Result<AccessReply, &AccessRequest> {
        let Self { saw_anonymous, saw_plain, expiry, .. } = *self;
        let caller = self.caller.as_ref();
        let posture = Posture { mode, is_exposed, saw_anonymous, saw_plain, expiry };
        match &self.request {
            Ok(AccessRequest::WhoAmI) => Ok(AccessReply::You(CallerInfo {
                user: caller.and_then(|caller| caller.principal.user()).map(|user| user.as_ref().into()),
                proved_by: caller.map_or("nothing", |caller| caller.proved_by).to_owned(),
                is_encrypted: caller.is_some_and(|caller| caller.line.is_encrypted),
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
