//! A storage node's copy of the access list, with its file and its link to the manager.

use super::file::ListFile;
use super::{Exposure, is_certified};
use crate::mutant::Planted;
use crate::shell::net::Net;
use crate::types::{ClusterId, ConnId, Instant, RequestId};
use crate::wire::Message;
use crate::wire::codec::DecodeError;
use crate::wire::frame::Frame;
use gtstore_cluster::access::AccessList;
use gtstore_cluster::access::copy::{Input, NodeCopy, Output};
use gtstore_cluster::access::sync::ToNode;
use std::path::Path;
use std::sync::Arc;

/// The access list of a storage node.
#[derive(Debug)]
pub(crate) struct NodeAccess {
    copy: NodeCopy,
    file: ListFile,
    exposure: Exposure,
    /// The latest connection to the manager, if the manager has shown a member's certificate on it.
    link: Option<ConnId>,
}

impl NodeAccess {
    /// Reads the list in a data directory.
    pub(crate) fn start(dir: &Path, net: &Net, exposure: Exposure) -> Result<Self, String> {
        let file = ListFile::new(dir, net.waker());
        let list = AccessList::for_node(file.read()?, net.tls().is_some())?;
        if list.is_awaited() {
            log::info!("no access list yet: nobody is served until the manager has sent it, over TLS");
        }
        exposure.warn(list.mode);
        Ok(Self { copy: NodeCopy::new(list, Planted::NONE), file, exposure, link: None })
    }

    /// The link to the manager has come up.
    pub(crate) fn linked(&mut self, net: &mut Net, now: Instant, conn: ConnId, cluster_id: ClusterId) {
        self.link = Some(conn).filter(|&conn| is_certified(net, conn));
        if self.link.is_some() {
            self.handle(net, now, Input::Linked(cluster_id));
        }
    }

    /// Whether a frame is for [`hear`](Self::hear).
    pub(crate) fn takes(&self, conn: ConnId, frame: &Frame) -> bool {
        self.link == Some(conn) && ToNode::rows_of(frame.kind) > 0
    }

    /// Handles a frame from the manager. Returns whether a new list is in force.
    pub(crate) fn hear(&mut self, net: &mut Net, now: Instant, frame: Frame) -> Result<bool, DecodeError> {
        let before = Arc::clone(self.list());
        self.handle(net, now, Input::Manager(ToNode::decode(frame.kind, frame.body)?));
        Ok(self.exposure.note_change(&before, self.list()))
    }

    /// Handles the end of a write, and the deadline. Called in every turn.
    pub(crate) fn tick(&mut self, net: &mut Net, now: Instant) {
        if let Some(outcome) = self.file.outcome() {
            self.handle(net, now, Input::Stored(outcome.is_ok()));
        } else if self.deadline().is_some_and(|due| due <= now) {
            self.handle(net, now, Input::Tick);
        }
    }

    /// The list in force.
    pub(crate) fn list(&self) -> &Arc<AccessList> {
        self.copy.list()
    }

    /// Whether anybody beyond loopback gets in, and that is not known to be meant.
    pub(crate) fn is_exposed(&self) -> bool {
        self.exposure.is_exposed(self.list().mode)
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.copy.deadline()
    }

    fn handle(&mut self, net: &mut Net, now: Instant, input: Input) {
        let mut outputs = Vec::new();
        self.copy.handle(now, input, &mut outputs);
        for output in outputs {
            match output {
                Output::Store(list) => self.file.store(list),
                Output::Manager(message) => {
                    // A closed connection is not an error.
                    if let Some(conn) = self.link {
                        net.send(conn, RequestId(0), &message);
                    }
                }
            }
        }
    }
}
