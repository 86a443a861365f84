//! The node's answers to the server's questions about access.

use super::Node;
use gtstore_access::admin::{AccessReply, Refusal};
use gtstore_access::copy::NodeCopy;
use gtstore_access::sync::ToNode;
use gtstore_access::{AccessList, Asked};
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::client::ClientReply;
use std::sync::Arc;

impl Node {
    /// Gives the node its access list, before the first input. Without one it lets nobody in.
    #[must_use]
    pub fn with_access(self, access: NodeCopy) -> Self {
        Self { access, ..self }
    }

    /// The access list in force.
    #[must_use]
    pub fn access_list(&self) -> &Arc<AccessList> {
        self.access.list()
    }

    /// Whether clients beyond loopback get in without a login, and the operator is not known to intend that.
    #[must_use]
    pub fn is_exposed(&self) -> bool {
        self.access.exposure.is_exposed(self.access_list().mode)
    }

    /// Whether a message of this kind is about the access list, and comes from a manager with a member's certificate.
    #[must_use]
    pub fn takes_access(&self, conn: ConnId, kind: u8) -> bool {
        self.access.link == Some(conn) && ToNode::rows_of(kind) > 0
    }

    /// The reply to a client's request about access.
    #[must_use]
    pub fn answer_access(&self, asked: &Asked) -> ClientReply {
        let list = self.access_list();
        let elsewhere =
            |_| AccessReply::Refused(Refusal::Failed("only the manager answers this request".to_owned()));
        asked
            .common(list.mode, self.is_exposed(), || list.names().to_vec())
            .unwrap_or_else(elsewhere)
            .message()
    }
}
