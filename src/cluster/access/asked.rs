//! A request about access as it reaches a manager or a node, and the replies that both give alike.

use super::admin::{AccessReply, AccessRequest, CallerInfo, Refusal, Report, SecurityStatus};
use super::caller::Requester;
use super::certs::{Concern, Expiry, Issuer};
use super::lately::Unready;
use super::list::Mode;
use super::names::NodeName;
use gtstore_protocol::certificate::Certificate;
use gtstore_protocol::types::{ConnId, NodeId, RequestId};
use gtstore_protocol::wire::codec::DecodeError;
use std::sync::Arc;

/// A request about access whose sender's right has been checked, with the server's facts that may be needed to answer
/// it.
#[derive(Clone, PartialEq, Debug)]
pub struct Asked {
    pub conn: ConnId,
    pub id: RequestId,
    pub request: Result<AccessRequest, DecodeError>,
    /// Who has sent the request; `None` on a server without `--tls`.
    pub caller: Option<Requester>,
    /// The certificate that the client has shown.
    pub shown: Option<Arc<Certificate>>,
    /// Whether the server has lately served anonymous clients.
    pub saw_anonymous: bool,
    /// Whether the server has lately served clients without TLS.
    pub saw_plain: bool,
    /// The clients without a login or without TLS. Empty unless the request asks for them.
    pub clients: Vec<Unready>,
    /// The contents of the manager's `--tls` directory. Read only for a request about certificates.
    pub issuer: Option<Issuer>,
    pub expiry: Option<Expiry>,
    pub concern: Option<Concern>,
    pub renewal_failure: Option<String>,
    /// The nodes that keep dialing with a revoked certificate.
    pub revoked: Vec<NodeId>,
}

impl Asked {
    /// Builds a request with only its content and its caller. The fields that only the server holding the client's
    /// connection can fill in, such as the certificate that was shown, are left empty.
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

    /// The reply to a request that both the manager and a node can answer, such as `WhoAmI`. Any other request is
    /// returned as the error, for the caller to answer.
    pub fn common(
        &self,
        mode: Mode,
        is_exposed: bool,
        names: impl FnOnce() -> Vec<NodeName>,
    ) -> Result<AccessReply, &AccessRequest> {
        let Self { saw_anonymous, saw_plain, expiry, .. } = *self;
        let caller = self.caller.as_ref();
        let security = SecurityStatus { mode, is_exposed, saw_anonymous, saw_plain, expiry };
        match &self.request {
            Ok(AccessRequest::WhoAmI) => Ok(AccessReply::You(CallerInfo {
                user: caller.and_then(|caller| caller.principal.user()).map(|user| user.as_ref().into()),
                proved_by: caller.map_or("nothing", |caller| caller.proved_by).to_owned(),
                is_encrypted: caller.is_some_and(|caller| caller.line.is_encrypted),
            })),
            Ok(AccessRequest::SecurityStatus) => Ok(AccessReply::SecurityStatus(security)),
            Ok(AccessRequest::Report) => {
                let (concern, renewal_failure) = (self.concern.clone(), self.renewal_failure.clone());
                Ok(AccessReply::Report(Report {
                    security,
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
