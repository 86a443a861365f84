//! What sessions ask of the [`Runner`](super::Runner), and what it gives back.

use crate::limits::REDIS_REPLACED_KEYS_MIN;
use bytes::Bytes;
use gtstore_cluster::node::Node;
use gtstore_cluster::values::DATABASE_NAMES;
use gtstore_cluster::values::batch::{Mark, take_reply};
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::runs::Commands;
use gtstore_cluster::values::scripts::{Digest, Script};
use gtstore_protocol::ring::{Durability, Table};
use gtstore_protocol::types::{ClientId, ConnId, KeyspaceId, NodeId, Now, WallMs};
use gtstore_protocol::wire::hello::Server;
use std::sync::Arc;

/// The numbered databases, as in Redis.
pub const DATABASES: u8 = DATABASE_NAMES.len() as u8;

/// The runner's configuration.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// 128 random bits.
    pub id: ClientId,
    /// Of the numbered databases that this node creates.
    pub durability: Durability,
}

/// What the local node knows now.
#[derive(Clone, Copy, Debug)]
pub struct Local<'a> {
    /// The node.
    pub node: &'a Node,
    /// Its clocks.
    pub now: Now,
    /// Its table, once it has joined.
    pub table: Option<&'a Table>,
    /// An upper bound on the cluster's time, if that is known.
    pub time: Option<WallMs>,
    /// Keys from which a flush replaces the keyspace. The simulator lowers it.
    pub replaced_keys_min: u64,
}

/// The keyspace that a connection has selected.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Database {
    /// One below [`DATABASES`]. Its strong keyspace is created at the first use.
    Numbered(u8),
    /// Any other keyspace.
    Named(Arc<str>),
}

/// Matches a reply to its job.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ticket {
    /// The client's connection.
    pub conn: ConnId,
    /// The session's own number for the job.
    pub number: u64,
}

/// Work for the cluster.
#[derive(Debug)]
pub enum Job {
    /// Commands on keys, which take effect in their order. The job ends with the replies to the first of them.
    Commands(Database, Box<Commands>),
    /// A command on a database.
    Call(Database, Call),
    /// One attempt at a blocking command. The reply is nil if it must wait.
    Pop(Database, Call, Waiter),
    /// A read for a blocking command. The reply is nil if it must wait, and OK if it may not have to. For streams
    /// it is that of the XREAD, or of the XREADGROUP's [probe](Call::probe).
    Look(Database, Call),
    /// The connection's job is to send no further request, and then ends with nil. This one has no reply.
    Abandon,
    /// A read of one copy, after READONLY: a GET, or any read in an eventual keyspace.
    Stale(Database, Call),
    /// Work on the stored scripts, for a connection that has selected this database.
    Script(Database, ScriptJob),
    /// WATCH of these keys.
    Watch(Database, Vec<Bytes>),
    /// EXEC of commands on keys. The reply is an array with one element for each, nil, or an error.
    Exec(Vec<(Database, Call)>, Vec<Watched>),
}

/// What is asked of the stored scripts.
#[derive(Debug)]
pub enum ScriptJob {
    /// Checks a script, and stores it if it `is_stored`. The reply is its digest.
    Load {
        script: Script,
        is_stored: bool,
    },
    /// The reply is its text, or nil.
    Find(Digest),
    /// For each script, the answer if this node has it, or else its digest. The reply is an array of the answers.
    Exists(Vec<Result<bool, Digest>>),
    Flush,
}

/// Who makes an attempt at a blocking command.
#[derive(Clone, Copy, Debug)]
pub struct Waiter {
    /// As the leaders of its keys know it.
    pub id: u64,
    /// It has stood in their lines, so it may go ways that know nothing of other waiters.
    pub has_turn: bool,
}

/// A key with its state at WATCH.
#[derive(Clone, Debug)]
pub struct Watched {
    /// Its database.
    pub database: Database,
    /// The key.
    pub key: Bytes,
    pub(super) mark: Mark,
    /// The keyspace that had the database's name. A mark means nothing in another.
    pub(super) keyspace: Option<KeyspaceId>,
}

/// A finished job.
#[derive(Debug)]
pub struct Done {
    /// As it was submitted.
    pub ticket: Ticket,
    /// What became of it.
    pub outcome: Outcome,
}

/// What became of a job.
#[derive(Debug)]
pub enum Outcome {
    /// The reply for the client.
    Reply(Reply),
    /// A WATCH has succeeded. The session must bring these to EXEC.
    Watched(Vec<Watched>),
    /// The job's commands, and the replies to at least the first. The others have not run, and need another job.
    Commands(Box<Commands>, Replies),
}

/// The replies to consecutive commands, with their number.
#[derive(Clone, Debug)]
pub enum Replies {
    /// As a leader has sent them.
    Encoded(usize, Bytes),
    /// All are equal.
    Same(usize, Reply),
}

impl<'a> Local<'a> {
    /// What a node knows at this time.
    #[must_use]
    pub fn of(node: &'a Node, now: Now) -> Self {
        let (table, time) = (node.table().map(AsRef::as_ref), node.cluster_time(now));
        Self { node, now, table, time, replaced_keys_min: REDIS_REPLACED_KEYS_MIN }
    }
}

/// A node's id; 0 before it has joined.
pub(in crate::redis) fn id_of(node: &Node) -> NodeId {
    match node.identity().server {
        Server::Node(node) => node,
        Server::Manager => NodeId(0),
    }
}

impl Outcome {
    /// The memory of its replies.
    #[must_use]
    pub fn weight(&self) -> usize {
        match self {
            Self::Reply(reply) | Self::Commands(_, Replies::Same(_, reply)) => reply.weight(),
            Self::Commands(_, Replies::Encoded(_, bytes)) => bytes.len(),
            Self::Watched(_) => 0,
        }
    }
}

impl Iterator for Replies {
    type Item = Reply;

    #[inline]
    fn next(&mut self) -> Option<Reply> {
        let (Self::Encoded(left, _) | Self::Same(left, _)) = self;
        *left = left.checked_sub(1)?;
        Some(match self {
            Self::Encoded(_, bytes) => take_reply(bytes),
            Self::Same(0, reply) => std::mem::replace(reply, Reply::Nil),
            Self::Same(_, reply) => reply.clone(),
        })
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let (Self::Encoded(left, _) | Self::Same(left, _)) = self;
        (*left, Some(*left))
    }
}

impl ExactSizeIterator for Replies {}

impl Database {
    /// The database whose keyspace has this name.
    #[must_use]
    pub fn named(name: &str) -> Self {
        let number = (0..DATABASES).zip(DATABASE_NAMES).find(|&(_, numbered)| numbered == name);
        number.map_or_else(|| Self::Named(name.into()), |(number, _)| Self::Numbered(number))
    }

    /// The name of its keyspace.
    #[must_use]
    pub fn keyspace(&self) -> &str {
        match self {
            Self::Numbered(number) => DATABASE_NAMES[usize::from(number % DATABASES)],
            Self::Named(name) => name,
        }
    }
}

impl Default for Database {
    fn default() -> Self {
        Self::Numbered(0)
    }
}
