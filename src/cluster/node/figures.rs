//! The node's part of Redis' INFO: what has happened to its keys, how many it has, and how full it is.

use super::Node;
use super::requests::{KeyCount, count_keys};
use gtstore_protocol::memory::{MemoryFigures, Pressure};
use gtstore_protocol::types::KeyspaceId;
use gtstore_values::lookups::Lookups;

/// What has happened since the node's start to the keys that it has led.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyEvents {
    /// The keys that Redis commands have read.
    pub lookups: Lookups,
    /// The strong keys that were removed because of their TTL.
    pub expired: u64,
    pub evicted: u64,
}

/// The state of one node.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeFigures {
    pub keys: KeyEvents,
    pub memory: MemoryFigures,
    /// The highest value that the memory's `used_bytes` has had.
    pub peak_bytes: u64,
    pub disk: Pressure,
    pub log_bytes: u64,
    /// The age of the last complete backup that the node took part in, in milliseconds.
    pub backup_age_ms: Option<u64>,
    pub is_backing_up: bool,
}

impl Node {
    #[must_use]
    pub fn figures(&self) -> NodeFigures {
        let (backup_age_ms, running) = self.backups();
        NodeFigures {
            keys: self.env.traffic.keys,
            memory: self.env.replica.memory_figures(),
            peak_bytes: self.env.replica.memory_peak_bytes(),
            disk: self.disk_pressure(),
            log_bytes: self.engine().log_bytes().0,
            backup_age_ms,
            is_backing_up: !running.is_empty(),
        }
    }

    /// The keys of a strong keyspace in the shards that this node leads, and in its other copies. It looks at no more
    /// than about `looks` keys of each.
    #[must_use]
    pub fn count_keys(&self, keyspace: KeyspaceId, looks: usize) -> [KeyCount; 2] {
        count_keys(keyspace, looks, &self.env)
    }

    /// For a keyspace with a bound: the bytes that count toward it in the whole cluster, and their highest value.
    #[must_use]
    pub fn usage(&self, keyspace: KeyspaceId) -> Option<(u64, u64)> {
        self.env.traffic.usage.gauges.get(&keyspace).map(|gauge| (gauge.used, gauge.peak))
    }
}
