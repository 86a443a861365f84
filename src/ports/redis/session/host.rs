//! What sessions are told about their node, and what they can ask of it.

use core::net::SocketAddr;
use gtstore_cluster::values::events::Classes;
use gtstore_protocol::ring::{Durability, Table};
use gtstore_protocol::types::{Key, KeyspaceId, NodeId, Shard};

/// The sessions' configuration.
#[derive(Clone, Debug)]
pub struct Options {
    /// Where the port is bound; at port 0 if it is off, and the sessions serve only HTTP.
    pub bound: SocketAddr,
    /// Where clients reach it, `HOST:PORT`.
    pub addr: String,
    /// Of the numbered databases that this node creates.
    pub durability: Durability,
    /// Which commands of a connection take effect in their order.
    pub order: Order,
    /// The operating system's id of the process.
    pub pid: u32,
    /// Random, and new with each start.
    pub run_id: u128,
}

/// Which commands of one connection take effect in the order in which they were sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Order {
    /// All, as in Redis.
    All,
    /// Those whose keys share a hash slot. The others overlap, which is faster.
    Slot,
}

/// The local node and its process. Every answer is from local knowledge, and takes bounded time.
pub trait Host {
    /// The node's id; 0 before it has joined.
    fn id(&self) -> NodeId;

    /// Its table, once it has joined.
    fn table(&self) -> Option<&Table>;

    /// The owner that should lead a shard, if any is well.
    fn leader(&self, shard: Shard) -> Option<NodeId>;

    /// Where Redis clients reach a peer, if it is well and has a Redis port.
    fn redis_addr(&self, peer: NodeId) -> Option<&str>;

    /// About how many keys a keyspace has in the cluster, and how many of them expire.
    fn estimate_keys(&self, keyspace: KeyspaceId) -> (u64, u64);

    /// About how many bytes a keyspace has in the cluster, and how many keys were evicted; `None` without a bound.
    fn usage(&self, keyspace: KeyspaceId) -> Option<(u64, u64)>;

    /// The keys of a hash slot in this node's copy; `None` if its sector has too many to look through.
    fn keys_in_slot(&self, keyspace: KeyspaceId, slot: u16) -> Option<Vec<Key>>;

    /// Whether it runs Lua scripts.
    fn runs_scripts(&self) -> bool;

    /// The keyspace notifications that are sent.
    fn classes(&self) -> Classes;

    /// Processor time of the process, in microseconds.
    fn cpu_us(&self) -> u64;

    /// Resident memory of the process.
    fn resident_bytes(&self) -> u64;
}
