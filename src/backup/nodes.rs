//! How a backup reaches the cluster, and what it remembers of nodes that do not answer.

use crate::Error;
use crate::limits::{PATIENCE_MS, READ_MS, RETRY_MS};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Instant, NodeId};
use gtstore_protocol::wire::backup::{BackupRefusal, BackupReply, BackupRequest, Page};
use std::collections::{BTreeMap, BTreeSet};

/// A node's reply, or why there is none.
pub type Answer = Result<BackupReply, String>;

/// The cluster, as a backup sees it.
pub trait Nodes {
    /// The monotonic time.
    fn now(&mut self) -> Instant;

    /// The latest table that any server has. Later requests go to its addresses.
    fn table(&mut self) -> Result<Table, Error>;

    /// Sends requests together, and waits for their answers, in the same order. A node gets its requests in order.
    fn ask(&mut self, requests: Vec<(NodeId, BackupRequest)>, timeout_ms: u64) -> Result<Vec<Answer>, Error>;

    fn pause(&mut self, ms: u64) -> Result<(), Error>;

    /// A number that no other backup draws.
    fn random(&mut self) -> u128;
}

/// The nodes, for reading pages.
pub(crate) struct Owners<'a> {
    pub(crate) nodes: &'a mut dyn Nodes,
    pub(crate) table: Table,
    /// Nodes that are not asked until they are needed, each with its failure.
    pub(crate) silent: BTreeMap<NodeId, String>,
    /// Nodes that have refused a strong shard for now. They are asked for none until they are needed.
    pub(crate) busy: BTreeSet<NodeId>,
    /// Nodes whose copies of eventual keys are missing from the backup.
    pub(crate) missed: BTreeSet<NodeId>,
}

/// A node's page, or its refusal. `None` if it is silent.
pub(crate) type Sent = Option<Result<Page, BackupRefusal>>;

impl Owners<'_> {
    pub(crate) fn read(&mut self, reads: Vec<(NodeId, BackupRequest)>) -> Result<Vec<(NodeId, Sent)>, Error> {
        let asked: Vec<NodeId> = reads.iter().map(|read| read.0).collect();
        let sent = |(node, answer)| match answer {
            Ok(BackupReply::Page(page)) => (node, Some(Ok(page))),
            Ok(BackupReply::Refused(why)) => (node, Some(Err(why))),
            Ok(BackupReply::Time(_) | BackupReply::Done | BackupReply::Unchanged(_)) => (node, None),
            Err(why) => {
                self.silent.insert(node, why);
                (node, None)
            }
        };
        Ok(asked.into_iter().zip(self.nodes.ask(reads, READ_MS)?).map(sent).collect())
    }

    /// Waits a moment, and gives all nodes another chance. `since` is when the trouble began, and `what` is stuck.
    pub(crate) fn wait(&mut self, since: Instant, what: impl FnOnce() -> String) -> Result<(), Error> {
        if self.nodes.now() >= since.after_ms(PATIENCE_MS) {
            return Err(Error::Unavailable(what() + &silence(&self.silent)));
        }
        self.nodes.pause(RETRY_MS)?;
        self.silent.clear();
        self.busy.clear();
        match self.nodes.table() {
            Ok(table) if table.epoch > self.table.epoch => self.table = table,
            Ok(_) | Err(Error::Unavailable(_)) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// Names the nodes that do not answer, for the end of an error's text.
pub(crate) fn silence(silent: &BTreeMap<NodeId, String>) -> String {
    let lines: String = silent.iter().map(|(node, why)| format!("\n  node {node}: {why}")).collect();
    format!("; see `gtstore health`{lines}")
}
