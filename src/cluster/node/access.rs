//! The node's copy of the access list: it ties the [`NodeCopy`] to the link to the manager.

use super::{Node, io};
use crate::access::admin::{AccessReply, Refusal};
use crate::access::copy::{self, NodeCopy};
use crate::access::sync::{ToManager, ToNode};
use crate::access::{AccessList, Asked, Exposure};
use gtstore_protocol::certificate::Proof;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::types::{ClusterId, ConnId, Instant};
use gtstore_protocol::wire::client::ClientReply;
use std::sync::Arc;

/// An event about the access list.
#[derive(Clone, PartialEq, Debug)]
pub enum Input {
    /// The link to the manager has come up. `proof` is `None` if it has closed since.
    Linked { conn: ConnId, cluster_id: ClusterId, proof: Option<Proof> },
    /// A message for which [`Node::takes_access`] holds.
    Manager { conn: ConnId, message: ToNode },
    /// The outcome of [`Output::Store`]: whether the list is durable.
    Stored(bool),
}

/// An effect of the access list.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    /// Replace the list's file durably. One such write is outstanding at most. It may fail, and is then repeated.
    Store(Arc<AccessList>),
    /// Send this to the manager.
    Manager { conn: ConnId, message: ToManager },
    /// [`Node::access_list`] has changed: judge all sessions again.
    InForce,
}

/// The access list of a storage node.
#[derive(Debug)]
pub struct Access {
    copy: NodeCopy,
    exposure: Exposure,
    /// The latest connection to the manager, if the manager has shown a member's certificate on it.
    link: Option<ConnId>,
}

impl Access {
    /// Starts with the list that the data directory has. This comes before [`Node::open`], which may take long.
    ///
    /// # Errors
    /// The cluster is closed, and the node has no `--tls`.
    pub fn open(
        stored: Option<AccessList>,
        has_tls: bool,
        exposure: Exposure,
        planted: Planted,
    ) -> Result<Self, String> {
        let list = AccessList::for_node(stored, has_tls)?;
        if list.is_awaited() {
            log::info!("no access list yet: nobody is served until the manager has sent it, over TLS");
        }
        exposure.warn(list.mode);
        Ok(Self { copy: NodeCopy::new(list, planted), exposure, link: None })
    }

    /// The placeholder until [`Node::with_access`]. It lets nobody in.
    pub(super) fn awaited() -> Self {
        Self {
            copy: NodeCopy::new(AccessList::awaited(), Planted::NONE),
            exposure: Exposure::default(),
            link: None,
        }
    }

    pub(super) fn on(&mut self, now: Instant, input: Input, out: &mut Vec<io::Output>) {
        match input {
            Input::Linked { conn, cluster_id, proof } => {
                self.link = proof.is_some_and(|proof| proof.is_member()).then_some(conn);
                if self.link.is_some() {
                    self.feed(now, copy::Input::Linked(cluster_id), out);
                }
            }
            Input::Manager { conn, message } if self.link == Some(conn) => {
                self.feed(now, copy::Input::Manager(message), out);
            }
            Input::Manager { .. } => {}
            Input::Stored(is_durable) => self.feed(now, copy::Input::Stored(is_durable), out),
        }
    }

    pub(super) fn tick(&mut self, now: Instant, out: &mut Vec<io::Output>) {
        if self.deadline().is_some_and(|due| due <= now) {
            self.feed(now, copy::Input::Tick, out);
        }
    }

    /// The list in force.
    #[must_use]
    pub fn list(&self) -> &Arc<AccessList> {
        self.copy.list()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.copy.deadline()
    }

    fn feed(&mut self, now: Instant, input: copy::Input, out: &mut Vec<io::Output>) {
        let (before, mut effects) = (Arc::clone(self.list()), Vec::new());
        self.copy.handle(now, input, &mut effects);
        let outputs = effects.into_iter().filter_map(|effect| match effect {
            copy::Output::Store(list) => Some(Output::Store(list)),
            copy::Output::Manager(message) => self.link.map(|conn| Output::Manager { conn, message }),
        });
        let in_force = self.exposure.note_change(&before, self.list()).then_some(Output::InForce);
        out.extend(outputs.chain(in_force).map(io::Output::Access));
    }
}

impl Node {
    /// Gives the node its access list, before the first input.
    #[must_use]
    pub fn with_access(self, access: Access) -> Self {
        Self { access, ..self }
    }

    /// The access list in force.
    #[must_use]
    pub fn access_list(&self) -> &Arc<AccessList> {
        self.access.list()
    }

    /// Whether anybody beyond loopback gets in, and that is not known to be meant.
    #[must_use]
    pub fn is_exposed(&self) -> bool {
        self.access.exposure.is_exposed(self.access_list().mode)
    }

    /// Whether a message of this kind is about the list, and comes from a manager with a member's certificate.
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
