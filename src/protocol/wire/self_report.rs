//! What a node knows about its readiness, clock, disk and reaping, for `/readyz`, `/metrics`, `health` and `status`.

use super::activity::KeyName;
use super::field::{Clipped, List, Plain, Trailing};
use super::layout::{enums, structs};
use crate::limits::{KEYSPACES_MAX, MEMBERS_MAX, SECTORS_MAX};
use crate::memory::{MemoryFigures, Pressure};
use crate::types::{KeyspaceId, NodeId, SectorId, Shard};
use std::collections::BTreeSet;

/// A node's report on itself.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SelfReport {
    /// Whether the node refuses new requests because it is about to exit.
    pub is_stopping: bool,
    /// The peers with which the node has yet to connect and compare copies, including those that are down.
    pub awaited: Vec<NodeId>,
    /// The number of strong shards in which the node does not vote yet because it may have lost data. Shards with an
    /// owner that is down are not counted.
    pub learners: u32,
    /// The peers whose round-trip time is above the supported limit, each with that time in milliseconds.
    pub too_far: Vec<(NodeId, u32)>,
    /// The node's clock minus the median of the cluster's clocks, in milliseconds; `None` until it has read another
    /// clock.
    pub clock_offset_ms: Option<i64>,
    /// The manager's clock minus the median of the cluster's clocks, in milliseconds; `None` without a recent reading.
    pub manager_clock_offset_ms: Option<i64>,
    /// The state of tombstone reaping in the shards that the node leads.
    pub backlog: Backlog,
    /// Conditions that keep the node from serving, or soon will.
    pub condition: Condition,
    /// The node's memory; `None` if the node or the program that asks is of release 0.2.0 or older.
    pub memory: Option<MemoryFigures>,
    /// The Redis commands that the node has recently refused for exceeding a limit; `None` if there are none. This
    /// field follows `memory` in the encoding, so it can be sent only if `memory` is sent too.
    pub redis_refusals: Option<Vec<RedisRefusal>>,
}

/// The latest Redis command that was refused for exceeding one kind of limit.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RedisRefusal {
    /// The name of that kind of limit, as it appears in the metric that counts refusals.
    pub limit: String,
    /// How many commands this limit has refused recently. The count restarts after `REDIS_REFUSALS_KEPT_MS` without a
    /// refusal.
    pub count: u64,
    /// How long ago this command was refused, in milliseconds.
    pub age_ms: u64,
    /// The command's name; empty if the request was too large to be read.
    pub command: String,
    /// The command's key, which is empty if it has none or the caller may not see it.
    pub name: KeyName,
    /// The error that the client got.
    pub error: String,
}

/// The most entries that a decoder accepts in `redis_refusals`. There is one for each kind of limit, and there are
/// fewer kinds than this.
const REFUSALS_MAX: usize = 32;
type Text = Clipped<256>;

/// The progress of removing tombstones and expired values (reaping) in the shards that a node leads.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Backlog {
    /// Deleted and expired keys that were due and could not be reaped, as of the latest scan.
    pub waiting: u64,
    /// The keys that were removed for good, or whose version vectors were trimmed, since the node started.
    pub reaped: u64,
    /// The members that hold up the removal of tombstones.
    pub awaited: Vec<NodeId>,
    /// The members that have been down for so long that tombstones are removed without them.
    pub excluded: Vec<NodeId>,
}

/// The part of a node's report that older programs cannot decode.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Condition {
    /// The number of deleted and expired keys that the node holds.
    pub dead_keys: u64,
    /// How long writes have waited without any sync finishing, in milliseconds; 0 unless that counts as a stall.
    pub disk_stall_ms: u64,
    /// For how long tombstones that are due for removal have been waiting, in milliseconds.
    pub backlog_ms: u64,
    /// The age of the oldest prepared transaction that the node reports, in milliseconds.
    pub prepared_age_ms: u64,
    /// The strong shards in which the node does not vote, because it may have lost writes.
    pub learning: Shards,
    /// The shards that the node does not serve, because they are damaged or outdated.
    pub withheld: Shards,
    /// The age of the last complete backup that the node took part in, in milliseconds.
    pub backup_age_ms: Option<u64>,
}

/// A set of shards, approximated by all combinations of its keyspaces and its sectors so that it stays small.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Shards {
    /// The keyspaces, in ascending order.
    pub keyspaces: Vec<KeyspaceId>,
    /// The sectors, in ascending order.
    pub sectors: Vec<SectorId>,
}

structs! {
    SelfReport {
        is_stopping, awaited: List<MEMBERS_MAX>, learners, too_far: List<MEMBERS_MAX>, clock_offset_ms,
        manager_clock_offset_ms, backlog, condition, memory: Trailing<Plain>,
        redis_refusals: Trailing<List<REFUSALS_MAX>>,
    }
    RedisRefusal { limit: Text, count, age_ms, command: Text, name, error: Text }
    MemoryFigures { budget_bytes, used_bytes, key_bytes, cache_bytes, used_bytes_max, pressure }
    Backlog { waiting, reaped, awaited: List<MEMBERS_MAX>, excluded: List<MEMBERS_MAX> }
    Condition { dead_keys, disk_stall_ms, backlog_ms, prepared_age_ms, learning, withheld, backup_age_ms }
    Shards { keyspaces: List<KEYSPACES_MAX>, sectors: List<SECTORS_MAX> }
}

enums! {
    Pressure, "memory pressure" { 0 => Ample, 1 => Tight, 2 => Short, 3 => Scarce, 4 => Last }
}

impl Shards {
    /// Whether the set has a shard.
    #[must_use]
    pub fn contains(&self, (keyspace, sector): Shard) -> bool {
        self.keyspaces.binary_search(&keyspace).is_ok() && self.sectors.binary_search(&sector).is_ok()
    }
}

impl FromIterator<Shard> for Shards {
    fn from_iter<I: IntoIterator<Item = Shard>>(shards: I) -> Self {
        let (keyspaces, sectors): (BTreeSet<_>, BTreeSet<_>) = shards.into_iter().unzip();
        Self { keyspaces: keyspaces.into_iter().collect(), sectors: sectors.into_iter().collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::client::ClientReply;
    use bytes::Bytes;

    #[test]
    fn a_report_is_read_as_written_and_a_truncated_one_is_refused() {
        let (awaited, clock_offset_ms) = (vec![NodeId(2), NodeId(7)], Some(-10_800_000));
        let learning = Shards::from_iter([(KeyspaceId(9), SectorId(4)), (KeyspaceId(9), SectorId(1))]);
        let condition = Condition { dead_keys: 5, learning, ..Condition::default() };
        let report = SelfReport { awaited, learners: 3, clock_offset_ms, condition, ..SelfReport::default() };
        let ClientReply::Table(bytes) = report.to_reply(true) else { panic!("another reply") };
        for length in 0..bytes.len() {
            assert_eq!(SelfReport::from_reply(ClientReply::Table(bytes.slice(..length))), None);
        }
        assert_eq!(SelfReport::from_reply(ClientReply::Table(bytes)), Some(report));
    }

    #[test]
    fn an_older_program_gets_the_report_that_it_knows() {
        let condition = Condition { dead_keys: 5, ..Condition::default() };
        let report = SelfReport { condition, ..SelfReport::default() };
        assert_eq!(report.to_reply(false), ClientReply::Table(Bytes::from_static(&[0; 39])));
    }

    #[test]
    fn the_memory_follows_the_report_that_older_programs_know() {
        let memory =
            Some(MemoryFigures { used_bytes: 7, pressure: Pressure::Short, ..MemoryFigures::default() });
        let report = SelfReport { memory, ..SelfReport::default() };
        assert_eq!(report.to_reply(false), SelfReport::default().to_reply(false));
        assert_eq!(SelfReport::from_reply(report.to_reply(true)).as_ref(), Some(&report));

        let report = SelfReport { redis_refusals: Some(vec![RedisRefusal::default()]), ..report };
        assert_eq!(report.to_reply(false), SelfReport::default().to_reply(false));
        assert_eq!(SelfReport::from_reply(report.to_reply(true)), Some(report));
    }
}
