//! What sessions ask of the [`Runner`](super::Runner), and what it gives back.

use bytes::Bytes;
use gtstore_cluster::values::batch::Mark;
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::reply::Reply;
use gtstore_protocol::ring::{Durability, Table};
use gtstore_protocol::types::{ClientId, ConnId, Now, WallMs};
use std::sync::Arc;

/// The numbered databases, as in Redis.
pub const DATABASES: u8 = 16;

/// The names of their keyspaces.
const NAMES: [&str; DATABASES as usize] = [
    "redis-0", "redis-1", "redis-2", "redis-3", "redis-4", "redis-5", "redis-6", "redis-7", "redis-8",
    "redis-9", "redis-10", "redis-11", "redis-12", "redis-13", "redis-14", "redis-15",
];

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
    /// Its clocks.
    pub now: Now,
    /// Its table, once it has joined.
    pub table: Option<&'a Table>,
    /// An upper bound on the cluster's time, if that is known.
    pub time: Option<WallMs>,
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
    /// A command on keys or on a database.
    Call(Database, Call),
    /// A command after READONLY. A GET then reads one copy.
    Stale(Database, Call),
    /// WATCH of these keys.
    Watch(Database, Vec<Bytes>),
    /// EXEC of commands on keys. The reply is an array with one element for each, nil, or an error.
    Exec(Vec<(Database, Call)>, Vec<Watched>),
    /// Commands of a pipeline, with one key each, as one transaction. The reply is an array, or an error for all.
    Bundle(Vec<(Database, Call)>),
}

/// A key with its state at WATCH.
#[derive(Clone, Debug)]
pub struct Watched {
    /// Its database.
    pub database: Database,
    /// The key.
    pub key: Bytes,
    pub(super) mark: Mark,
}

/// A finished job.
#[derive(Debug)]
pub struct Done {
    /// As it was submitted.
    pub ticket: Ticket,
    /// For the client.
    pub reply: Reply,
    /// After a WATCH that has succeeded: what the session must bring to EXEC.
    pub watched: Vec<Watched>,
}

impl Database {
    /// The database whose keyspace has this name.
    #[must_use]
    pub fn named(name: &str) -> Self {
        let number = (0..DATABASES).zip(NAMES).find(|&(_, numbered)| numbered == name);
        number.map_or_else(|| Self::Named(name.into()), |(number, _)| Self::Numbered(number))
    }

    /// The name of its keyspace.
    #[must_use]
    pub fn keyspace(&self) -> &str {
        match self {
            Self::Numbered(number) => NAMES[usize::from(number % DATABASES)],
            Self::Named(name) => name,
        }
    }
}

impl Default for Database {
    fn default() -> Self {
        Self::Numbered(0)
    }
}
