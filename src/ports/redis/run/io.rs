//! What sessions ask of the [`Runner`](super::Runner), and what it gives back.

use crate::limits::REDIS_REPLACED_KEYS_MIN;
use bytes::Bytes;
use gtstore_access::Caller;
use gtstore_node::Node;
use gtstore_protocol::ring::{Durability, Level, Placement, Table};
use gtstore_protocol::types::{ClientId, ConnId, KeyspaceId, NodeId, Now, WallMs};
use gtstore_protocol::wire::hello::Server;
use gtstore_protocol::wire::peer::Spot;
use gtstore_values::DATABASE_NAMES;
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use gtstore_values::runs::Commands;
use gtstore_values::scripts::{Digest, Script};
use gtstore_values::single_key::{Mark, take_reply};
use gtstore_values::timing::Spent;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// How many numbered databases there are.
pub const DATABASES: u64 = gtstore_protocol::limits::REDIS_DATABASES as u64;
const _: () = assert!(DATABASES == u8::MAX as u64 + 1);

/// The runner's configuration.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The base of the client ids of this runner's writes: 128 random bits.
    pub id: ClientId,
    /// The durability of the numbered databases that this node creates.
    pub durability: Durability,
    /// Their placement.
    pub placement: Placement,
}

/// What the local node knows now.
#[derive(Clone, Copy, Debug)]
pub struct Local<'a> {
    /// The node.
    pub node: &'a Node,
    /// The node's clocks.
    pub now: Now,
    /// The node's table, once it has joined.
    pub table: Option<&'a Table>,
    /// An upper bound on the cluster's time, if that is known.
    pub time: Option<WallMs>,
    /// The number of keys from which a flush replaces the keyspace instead of deleting each key.
    pub replaced_keys_min: u64,
    /// Whether a client of this node is in MONITOR.
    pub is_monitored: bool,
}

/// The keyspace that a connection has selected.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Database {
    /// A database that has a number. Its strong keyspace is created at the first use.
    Numbered(u8),
    /// Any other keyspace.
    Named(Arc<str>),
}

/// Identifies a job, so that its outcome reaches the right request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct JobId {
    /// The client's connection.
    pub conn: ConnId,
    /// The session's own number for the job.
    pub number: u64,
}

/// Work for the cluster.
#[derive(Debug)]
pub enum Job {
    /// Commands on keys and whole MULTIs, which take effect in their order. The job ends with the replies to a prefix
    /// of them.
    Commands(Database, Box<Commands>),
    /// A command on a database.
    Call(Database, Call),
    /// FLUSHALL. It stops at a database that the caller may not write.
    FlushAll(Call, Option<Arc<Caller>>),
    /// One attempt at a blocking command. The reply is nil if the command must wait.
    Pop(Database, Call, Waiter),
    /// A read that checks whether a blocking command could go on. The reply is nil if the command must wait, and OK if
    /// it may not have to. For streams, the reply is that of the XREAD, or of the XREADGROUP's [probe](Call::probe).
    Look(Database, Call),
    /// Tells the connection's tasks to send no further request, and to end with nil. This job itself has no reply.
    Abandon,
    /// A read of one copy, after READONLY: a GET, or any read in an eventual keyspace.
    Stale(Database, Call),
    /// Work on the stored scripts, for a connection that has selected this database.
    Script(Database, ScriptJob),
    /// SENTINEL FAILOVER: another node than this one is to lead the database.
    Failover(Database, NodeId),
    /// WATCH of these keys.
    Watch(Database, Vec<Bytes>),
    /// EXEC of commands on keys. The reply is an array with one element for each, nil, or an error.
    Exec(Vec<DatabaseCall>, Vec<Watched>),
    /// A job that needs a place in the order of messages. Its batches ask their leader for one.
    Announced(Box<Job>),
}

/// A command, and the database that it runs in. A SELECT inside MULTI changes the database of the commands behind it.
#[derive(Clone, Debug)]
pub struct DatabaseCall {
    /// The database of the command's keys.
    pub database: Database,
    /// The command.
    pub call: Call,
}

/// What is asked of the stored scripts.
#[derive(Debug)]
pub enum ScriptJob {
    /// Checks a script, and stores it if the caller may. The reply is its digest.
    Load(Script, Option<Arc<Caller>>),
    /// Finds a stored script. The reply is its text, or nil.
    Find(Digest),
    /// SCRIPT EXISTS. Each item is the answer if this node knows it, or else the digest to look for. The reply is an
    /// array of the answers.
    Exists(Vec<Result<bool, Digest>>),
    /// Deletes the stored scripts, as far as the caller may.
    Flush(Option<Arc<Caller>>),
}

/// The blocked client for which a pop is attempted.
#[derive(Clone, Copy, Debug)]
pub struct Waiter {
    /// The id by which the leaders of the command's keys know the waiter.
    pub id: u64,
    /// Why the pop is sent.
    pub cause: Cause,
}

/// Why a pop is attempted, which decides what happens if no single leader can run it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cause {
    /// The command has just arrived.
    Arrival,
    /// A push is on its way. The pop is only worthwhile in the same batch, and is not tried in any other way.
    Push,
    /// The client's turn has come. So it may also pop by the fallback methods, which ignore the other waiters.
    Turn,
}

/// A key with its state at WATCH.
#[derive(Clone, Debug)]
pub struct Watched {
    /// The key's database.
    pub database: Database,
    /// The key.
    pub key: Bytes,
    pub(super) mark: Mark,
    /// For an absent key: the number of its mark, which [renewals](super::renewal) raise.
    pub(super) renewed: Option<Arc<AtomicU64>>,
    /// The keyspace that had the database's name at WATCH. The key's recorded version means nothing in another
    /// keyspace.
    pub(super) keyspace: Option<KeyspaceId>,
}

/// A finished job.
#[derive(Debug)]
pub struct Done {
    /// The id with which the job was submitted.
    pub job_id: JobId,
    /// What became of the job.
    pub outcome: Outcome,
    /// How long the job's commands have run.
    pub spent: Spent,
    /// Where its last run has begun in its batch, if it has had one.
    pub spot: Option<Spot>,
}

/// What became of a job.
#[derive(Debug)]
pub enum Outcome {
    /// The reply for the client.
    Reply(Reply),
    /// A WATCH has succeeded. The session must pass these versions of the keys with its next EXEC.
    Watched(Vec<Watched>),
    /// The job's commands, and the replies to at least the first. The others have not run, and need another job.
    Commands(Box<Commands>, Replies),
    /// The outcome of a command that may have consumed more data than its reply holds, such as an XREADGROUP whose
    /// result is unknown for one stream. RESP cannot mark a reply as incomplete, and an error would lose the data that
    /// the reply does hold. So the session sends the reply, and then closes the connection.
    Last(Box<Outcome>),
}

/// The replies to consecutive commands, with their number.
#[derive(Clone, Debug)]
pub enum Replies {
    /// This many replies, encoded as a leader has sent them.
    Encoded(usize, Bytes),
    /// This many copies of one reply.
    Same(usize, Reply),
}

impl<'a> Local<'a> {
    /// What a node knows at this time.
    #[must_use]
    pub fn of(node: &'a Node, now: Now) -> Self {
        let (table, time) = (node.table().map(AsRef::as_ref), node.cluster_time(now));
        Self { node, now, table, time, replaced_keys_min: REDIS_REPLACED_KEYS_MIN, is_monitored: false }
    }

    /// Whether this node times commands, and may ask the leaders to do so.
    pub(super) fn asks_for_times(&self) -> bool {
        self.node.command_clock().is_some() && self.table.is_some_and(|table| table.level >= Level::TWELVE)
    }
}

/// A node's id; 0 before it has joined.
pub(in crate::redis) fn id_of(node: &Node) -> NodeId {
    match node.identity().server {
        Server::Node(node) => node,
        Server::Manager => NodeId(0),
    }
}

impl Done {
    /// A job whose commands were not timed.
    #[must_use]
    pub fn untimed(job_id: JobId, outcome: Outcome) -> Self {
        Self { job_id, outcome, spent: Spent::default(), spot: None }
    }
}

impl Outcome {
    /// The bytes of memory that the outcome's replies take.
    #[must_use]
    pub fn weight(&self) -> usize {
        match self {
            Self::Reply(reply) | Self::Commands(_, Replies::Same(_, reply)) => reply.weight(),
            Self::Commands(_, Replies::Encoded(_, bytes)) => bytes.len(),
            Self::Watched(_) => 0,
            Self::Last(outcome) => outcome.weight(),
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
        gtstore_protocol::ring::database_number(name).map_or_else(|| Self::Named(name.into()), Self::Numbered)
    }

    /// The name of the database's keyspace.
    #[must_use]
    pub fn keyspace(&self) -> &str {
        match self {
            Self::Numbered(number) => DATABASE_NAMES[usize::from(*number)],
            Self::Named(name) => name,
        }
    }
}

impl Default for Database {
    fn default() -> Self {
        Self::Numbered(0)
    }
}
