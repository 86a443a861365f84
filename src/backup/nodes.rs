//! How a backup reaches the cluster, and what it remembers of nodes that do not answer.

use crate::limits::{READ_MS, RETRY_MS};
use crate::{Error, Unread};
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
    /// The timeout of reads counts from the last bytes that have come.
    fn ask(&mut self, requests: Vec<(NodeId, BackupRequest)>, timeout_ms: u64) -> Result<Vec<Answer>, Error>;

    fn pause(&mut self, ms: u64) -> Result<(), Error>;

    /// How long to wait for unreachable nodes, in milliseconds. After that the backup continues and is marked as
    /// partial.
    fn patience_ms(&self) -> u64;

    /// A random id that is unique to this backup attempt.
    fn random(&mut self) -> u128;
}

/// The cluster's nodes as a backup reads from them, with what it has learned about their failures.
pub(crate) struct Owners<'a> {
    pub(crate) nodes: &'a mut dyn Nodes,
    pub(crate) table: Table,
    /// Nodes that did not answer, each with the error. They are skipped until a shard cannot be read without them.
    pub(crate) silent: BTreeMap<NodeId, String>,
    /// Nodes that have temporarily refused a strong shard. They are skipped for strong shards until one cannot be read
    /// without them.
    pub(crate) busy: BTreeSet<NodeId>,
    /// Nodes that have been waited for in vain. No eventual shard waits for them again.
    pub(crate) given_up: BTreeSet<NodeId>,
    pub(crate) unread: Unread,
}

/// A node's page of keys, or its refusal. `None` if the node did not answer.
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

    /// Whether to continue without the nodes that have blocked progress since `since`. Never true if no node answers at
    /// all: the fault is then more likely on this machine, and the backup can be resumed.
    pub(crate) fn must_give_up(&mut self, since: Instant) -> bool {
        self.is_out_of_patience(since)
            && self.table.present().any(|(node, _)| !self.silent.contains_key(&node))
    }

    fn is_out_of_patience(&mut self, since: Instant) -> bool {
        self.nodes.now() >= since.after_ms(self.nodes.patience_ms())
    }

    /// Pauses briefly, then gives all nodes another chance. Fails if the wait that began at `since` has lasted too
    /// long; `what` describes the problem for the error.
    pub(crate) fn wait(&mut self, since: Instant, what: impl FnOnce() -> String) -> Result<(), Error> {
        if self.is_out_of_patience(since) {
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
