//! CLUSTER and its subcommands: the table, as a Redis Cluster client understands it.
//!
//! Each node that the client can reach is a master, and has the slots of the sectors that it leads. Other slots are
//! given to this node, which forwards their commands. So the map is only advice, and an outdated one costs one hop.
//!
//! A node that leads nothing gets one slot. Many clients remember only the nodes that have slots, and would know no
//! other when the leader fails. `redis-benchmark` refuses a cluster with only one such node.

use super::words::{map, number};
use crate::redis::run::Database;
use crate::redis::session::addresses::{Address, long_id, reachable};
use crate::redis::session::host::NOT_JOINED;
use crate::redis::session::state::Context;
use bytes::Bytes;
use gtstore_protocol::ring::{HASH_SLOTS, Table, hash_slot};
use gtstore_protocol::types::{KeyspaceId, NodeId, SectorId};
use gtstore_values::commands::integer;
use gtstore_values::reply::Reply;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::RangeInclusive;

/// Slots, each with the address of their master as MOVED gives it.
pub(in crate::redis::session) type Ranges = Vec<(RangeInclusive<u16>, String)>;

pub(super) fn run(cx: &Context<'_>, sub: &str, args: &[Bytes]) -> Result<Reply, Reply> {
    let table = || cx.host.table().ok_or(NOT_JOINED);
    Ok(match (sub, args) {
        ("keyslot", [key]) => number(hash_slot(key)),
        ("countkeysinslot", [slot]) => Reply::count(keys_in_slot(cx, table()?, integer(slot)?)?.len()),
        ("getkeysinslot", [slot, count]) => {
            let count = usize::try_from(integer(count)?);
            let count = count.map_err(|_| Reply::fixed_error("ERR Invalid slot or number of keys"))?;
            Reply::bulks(keys_in_slot(cx, table()?, integer(slot)?)?.into_iter().take(count))
        }
        ("myid", _) => Reply::bulk(long_id(table()?, cx.host.id())),
        ("info", _) => Map::new(cx, table()?).info(),
        ("slots", _) => Map::new(cx, table()?).slots(),
        ("shards", _) => Map::new(cx, table()?).shards(),
        _ => Map::new(cx, table()?).nodes(),
    })
}

/// The slots that the session's map gives to this node, and those of the others.
pub(in crate::redis::session) fn slots(cx: &Context<'_>) -> (Vec<RangeInclusive<u16>>, Ranges) {
    let (mut own, mut foreign) = (Vec::new(), Vec::new());
    if let Some(map) = cx.host.table().map(|table| Map::new(cx, table)) {
        for &(first, last, node) in &map.ranges {
            let slots = first as u16..=last as u16;
            match map.masters.get(&node).filter(|_| node != map.me) {
                Some(Address { host, port }) => foreign.push((slots, format!("{host}:{port}"))),
                None => own.push(slots),
            }
        }
    }
    (own, foreign)
}

fn keys_in_slot(cx: &Context<'_>, table: &Table, slot: i64) -> Result<Vec<Bytes>, Reply> {
    let slot = u16::try_from(slot).ok().filter(|&slot| slot < HASH_SLOTS);
    let slot = slot.ok_or(Reply::fixed_error("ERR Invalid slot"))?;
    let Some((keyspace, _)) = table.keyspace(cx.session.choices.database.keyspace()) else {
        return Ok(Vec::new());
    };
    let keys = cx.host.keys_in_slot(keyspace, slot);
    keys.ok_or(Reply::fixed_error("ERR the sector of this slot has too many keys to look through; use SCAN"))
}

/// Which node a client should ask for which slots.
struct Map<'a> {
    table: &'a Table,
    me: NodeId,
    /// The nodes that the client can reach, this one included.
    masters: BTreeMap<NodeId, Address>,
    /// First slot, last slot and master, in order. Empty until the cluster serves.
    ranges: Vec<(usize, usize, NodeId)>,
    /// The number of slots that have no healthy owner.
    failed: usize,
}

impl<'a> Map<'a> {
    fn new(cx: &Context<'_>, table: &'a Table) -> Self {
        let (me, masters) =
            (cx.host.id(), reachable(cx.host, &cx.shared.options, table, cx.session.local.ip()));
        // Numbered databases have as many copies as the default keyspace, and so the same leaders.
        let keyspace = table.keyspace(Database::default().keyspace()).map_or(KeyspaceId(0), |found| found.0);
        let width = usize::from(HASH_SLOTS) / table.sectors.len().max(1);
        let (mut ranges, mut failed) = (Vec::<(usize, usize, NodeId)>::new(), 0);
        for sector in (0..=u16::MAX).take(if table.is_serving() { table.sectors.len() } else { 0 }) {
            let leader = cx.host.leader((keyspace, SectorId(sector)));
            failed += if leader.is_none() { width } else { 0 };
            let master = leader.filter(|leader| masters.contains_key(leader)).unwrap_or(me);
            let first = usize::from(sector) * width;
            match ranges.last_mut() {
                Some((_, last, node)) if *node == master => *last += width,
                Some(_) | None => ranges.push((first, first + width - 1, master)),
            }
        }
        for &node in masters.keys() {
            let widest = (0..ranges.len()).max_by_key(|&at| ranges[at].1 - ranges[at].0);
            let leads = ranges.iter().any(|range| range.2 == node);
            if let Some(at) = widest.filter(|&at| !leads && ranges[at].0 < ranges[at].1) {
                let slot = ranges[at].1;
                ranges[at].1 -= 1;
                ranges.insert(at + 1, (slot, slot, node));
            }
        }
        Self { table, me, masters, ranges, failed }
    }

    fn ranges_of(&self, node: NodeId) -> impl Iterator<Item = (usize, usize)> {
        self.ranges.iter().filter(move |range| range.2 == node).map(|range| (range.0, range.1))
    }

    fn info(&self) -> Reply {
        let assigned = if self.ranges.is_empty() { 0 } else { usize::from(HASH_SLOTS) };
        let (failed, epoch, known) = (self.failed, self.table.epoch.0, self.masters.len());
        let size = self.masters.keys().filter(|&&node| self.ranges_of(node).next().is_some()).count();
        Reply::Text(format!(
            "cluster_state:{}\r\ncluster_slots_assigned:{assigned}\r\ncluster_slots_ok:{}\r\n\
             cluster_slots_pfail:0\r\ncluster_slots_fail:{failed}\r\ncluster_known_nodes:{known}\r\n\
             cluster_size:{size}\r\ncluster_current_epoch:{epoch}\r\ncluster_my_epoch:{epoch}\r\n",
            if assigned > failed { "ok" } else { "fail" },
            assigned - failed,
        ))
    }

    fn slots(&self) -> Reply {
        let range = |&(first, last, node): &(usize, usize, NodeId)| {
            let Address { host, port } = self.masters.get(&node)?;
            let master =
                vec![Reply::bulk(host.clone()), number(*port), Reply::bulk(long_id(self.table, node))];
            Some(Reply::Array(vec![number(first), number(last), Reply::Array(master)]))
        };
        Reply::Array(self.ranges.iter().filter_map(range).collect())
    }

    fn shards(&self) -> Reply {
        let shard = |(&node, Address { host, port }): (&NodeId, &Address)| {
            let slots = self.ranges_of(node).flat_map(|(first, last)| [number(first), number(last)]);
            let master = map([
                ("id", Reply::bulk(long_id(self.table, node))),
                ("port", number(*port)),
                ("ip", Reply::bulk(host.clone())),
                ("endpoint", Reply::bulk(host.clone())),
                ("role", Reply::bulk("master")),
                ("replication-offset", Reply::Integer(0)),
                ("health", Reply::bulk("online")),
            ]);
            map([("slots", Reply::Array(slots.collect())), ("nodes", Reply::Array(vec![master]))])
        };
        Reply::Array(self.masters.iter().map(shard).collect())
    }

    fn nodes(&self) -> Reply {
        let mut text = String::new();
        for (&node, Address { host, port }) in &self.masters {
            let (name, myself) = (long_id(self.table, node), if node == self.me { "myself," } else { "" });
            let _ =
                write!(text, "{name} {host}:{port}@0 {myself}master - 0 0 {} connected", self.table.epoch.0);
            for (first, last) in self.ranges_of(node) {
                let _ =
                    if first == last { write!(text, " {first}") } else { write!(text, " {first}-{last}") };
            }
            text.push('\n');
        }
        Reply::Text(text)
    }
}
