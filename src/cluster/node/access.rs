//! The node's answers to the server's questions about access, and the access list's way from peer to peer.

use super::Node;
use super::base::Requester;
use super::io::{Lane, Output};
use bytes::Bytes;
use gtstore_access::admin::{AccessReply, Refusal};
use gtstore_access::copy::NodeCopy;
use gtstore_access::sync::ToNode;
use gtstore_access::{AccessList, Asked, NodeInput};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{ConnId, NodeId};
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::field::{decode, encode};
use gtstore_protocol::wire::peer::{ClusterReply, PeerRequest};
use std::sync::Arc;

impl Node {
    /// Gives the node its access list, before the first input. Without one it lets nobody in.
    #[must_use]
    pub fn with_access(self, access: NodeCopy) -> Self {
        Self { access, ..self }
    }

    pub(super) fn tell_access(&mut self, input: NodeInput) {
        let outputs = self.access.handle(self.env.now(), input);
        self.env.base.out.extend(outputs.into_iter().map(Output::Access));
    }

    pub(super) fn tick_access(&mut self) {
        let now = self.env.now();
        let outputs = [self.access.store_when_due(now), self.access.end_doubt_when_due(now)];
        self.env.base.out.extend(outputs.into_iter().flatten().map(Output::Access));
    }

    /// Asks the neighbours for a newer access list, if no manager answers.
    pub(super) fn ask_peers_for_access(&mut self) {
        let (base, peers) = (&mut self.env.base, &self.env.peers);
        let Some(asking) = self.access.asking(base.now.mono).filter(|_| base.view.level() >= Level::THIRTEEN)
        else {
            return;
        };
        for peer in peers.neighbours() {
            base.notify(peer, Lane::Foreground, PeerRequest::AskAccess(encode(&asking)));
        }
    }

    /// Answers a peer that hears no manager, and tells the manager which list that peer has.
    pub(super) fn lend_access(&mut self, requester: Requester, peer: NodeId, asking: Bytes) {
        let Ok(asking) = decode(asking) else { return };
        if let Some(list) = self.access.lend(asking) {
            self.env.base.reply(requester, ClusterReply::Access(encode(list.as_ref())));
        }
        self.env.base.out.extend(self.access.relay(peer, asking).map(Output::Access));
    }

    pub(super) fn borrow_access(&mut self, list: &[u8]) {
        // The list must not pin the receive buffer.
        match decode(Bytes::copy_from_slice(list)) {
            Ok(list) => self.tell_access(NodeInput::Lent(Arc::new(list))),
            Err(error) => log::warn!("a peer's access list cannot be read: {error}"),
        }
    }

    /// The access list by which clients are let in. Just after a start it lets in no user.
    #[must_use]
    pub fn admitting_list(&self) -> Arc<AccessList> {
        self.access.admitting()
    }

    /// The newest access list that the node has.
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
