//! The sessions' configuration, and what they can ask of their node.

use core::net::SocketAddr;
use gtstore_node::{Isolation, KeyCount, NodeFigures, RedisPorts};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, Table};
use gtstore_protocol::types::{Instant, Key, KeyspaceId, NodeId, Now, Shard};
use gtstore_values::events::Classes;
use gtstore_values::reply::{Fate, Reply};

/// The answer to a command that needs the table, while the node has none.
pub(super) const NOT_JOINED: Reply =
    Fate::Transient.fixed_error("CLUSTERDOWN this node has not joined a cluster yet");

/// The sessions' configuration.
#[derive(Clone, Debug)]
pub struct Options {
    /// The address to which the port is bound. Its port is 0 if the Redis port is off, and the sessions serve only
    /// HTTP.
    pub bound: SocketAddr,
    /// The address at which clients reach the port, as `HOST:PORT`.
    pub addr: String,
    /// The durability of the numbered databases that this node creates.
    pub durability: Durability,
    /// Which commands of a connection take effect in their order.
    pub order: Order,
    /// Whether the port presents the nodes as a Redis Cluster. Otherwise it is a plain Redis in every answer.
    pub is_cluster: bool,
    /// How the node answers as a sentinel.
    pub sentinel: SentinelOptions,
    /// The operating system's id of the process.
    pub pid: u32,
    /// The `run_id` of INFO: random, and new with each start.
    pub run_id: u128,
}

/// How a node answers as a sentinel.
#[derive(Clone, Debug)]
pub struct SentinelOptions {
    /// The names of the masters. Without any, the node is no sentinel.
    pub names: Vec<String>,
    /// The address of the port that is only a sentinel, if there is one.
    pub bound: Option<SocketAddr>,
    /// Whether that port wants a login in a secure cluster.
    pub needs_login: bool,
}

impl SentinelOptions {
    /// The position of a master's name among `names`.
    pub(super) fn position_of(&self, word: &[u8]) -> Option<usize> {
        self.names.iter().position(|name| name.as_bytes() == word)
    }

    /// Whether a client that has connected to `local` is at the sentinel's own port.
    pub(super) fn is_at(&self, local: SocketAddr) -> bool {
        let has_ip = |bound: SocketAddr| bound.ip().is_unspecified() || bound.ip() == local.ip();
        self.bound.is_some_and(|bound| bound.port() == local.port() && has_ip(bound))
    }
}

impl Default for SentinelOptions {
    /// The master name `mymaster`, which the examples of Sentinel clients use, and no separate sentinel port.
    fn default() -> Self {
        Self { names: vec!["mymaster".to_owned()], bound: None, needs_login: true }
    }
}

/// Which commands of one connection take effect in the order in which they were sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Order {
    /// All commands keep their order, as in Redis.
    All,
    /// Commands whose keys share a hash slot keep their order. The others overlap, which is faster.
    Slot,
}

/// The local node and its process. Every answer is from local knowledge, and takes bounded time.
pub trait Host {
    /// The node's id; 0 before it has joined.
    fn id(&self) -> NodeId;

    /// The node's table, once it has joined.
    fn table(&self) -> Option<&Table>;

    /// Why the node is cut off from its cluster, if it is.
    fn isolation(&self) -> Option<Isolation>;

    /// When another node has last failed, if one is silent now. An orderly stop is no failure.
    fn last_failure_of_peer(&self, now: Instant) -> Option<Instant>;

    /// The owner that should lead a shard, if any owner is healthy.
    fn leader(&self, shard: Shard) -> Option<NodeId>;

    /// The node that serves the clients of a shard best, which is its leader if this node reaches that. `None` if this
    /// node cannot have them served, because it is stopping, has left, or reaches no majority of the shard's owners.
    fn serving_leader(&self, shard: Shard) -> Option<NodeId>;

    /// A number that changes whenever requests to a node may have been lost; `None` if the node is unreachable.
    fn link_to(&self, node: NodeId) -> Option<u32>;

    /// Whether a peer is known to be down. A node that is cut off from its cluster knows that of no peer.
    fn is_down(&self, peer: NodeId) -> bool;

    /// Where Redis clients reach a peer, if it is healthy and has a Redis port.
    fn redis_addr(&self, peer: NodeId) -> Option<&str>;

    /// What a peer has last said of its Redis ports, even if it is down now.
    fn redis_ports(&self, peer: NodeId) -> Option<&RedisPorts>;

    /// Whether the node has this planted bug.
    fn is_planted(&self, mutant: Mutant) -> bool;

    /// The keys of a database in the shards that this node leads, and in its other copies. It looks at no more than
    /// about `looks` keys of each.
    fn count_keys(&self, keyspace: KeyspaceId, looks: usize) -> [KeyCount; 2];

    /// The bytes that a keyspace has in the cluster, and their highest value; `None` if the keyspace has no bound.
    fn usage(&self, keyspace: KeyspaceId) -> Option<(u64, u64)>;

    /// This node's part of INFO.
    fn figures(&self) -> NodeFigures;

    /// The keys of a hash slot in this node's copy; `None` if its sector has too many to look through.
    fn keys_in_slot(&self, keyspace: KeyspaceId, slot: u16) -> Option<Vec<Key>>;

    /// A key's string in this node's copy of a strong keyspace, which may be stale. `Some(None)` if it has no value
    /// there, and `None` if it takes a request to tell.
    fn own_string(&self, keyspace: &str, key: &[u8], now: Now) -> Option<Option<&[u8]>>;

    /// The clock that times commands; `None` if they are not timed.
    fn clock(&self) -> Option<gtstore_values::timing::Clock> {
        None
    }

    /// Whether the node runs Lua scripts.
    fn runs_scripts(&self) -> bool;

    /// The keyspace notifications that are sent.
    fn classes(&self) -> Classes;

    /// CPU time of the process in user mode and in the kernel, in microseconds.
    fn cpu_us(&self) -> (u64, u64);

    /// Resident memory of the process, in bytes.
    fn resident_bytes(&self) -> u64;
}
