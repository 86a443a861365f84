//! Status reports on the node and the cluster, for clients and heartbeats. They do not need the manager.

use super::env::Env;
use super::io::Lane;
use super::peers::{RedisPorts, Told};
use super::replica::{FIRST_SHELF, Owed};
use super::view::Shared;
use super::{DiskFigures, Node, StrongCounts};
use crate::traffic::Gauge;
use gtstore_engine::FIRST_UNCOUNTED;
use gtstore_protocol::memory::MemoryFigures;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{
    Epoch, Health, Incarnation, KeyspaceId, Lived, NodeId, Room, SectorId, Shard, Stamp, WallMs,
};
use gtstore_protocol::wire::client::{
    ClientReply, ClusterStatus, ContactInfo, Figures, HintStatus, NodeStatus,
};
use gtstore_protocol::wire::peer::Heartbeat;
use gtstore_protocol::wire::{
    Backlog, Condition, KeyspaceUse, SelfReport, StorageUse, Supplement, Vitals, client_table,
};

const _: () = assert!(FIRST_SHELF.0.0 == FIRST_UNCOUNTED.0, "the engine must not count hints as keys");

/// What `/metrics` reports of a node beyond what the client protocol carries.
#[derive(Clone, Debug)]
pub struct NodeMetrics {
    /// The node's work on strong keyspaces.
    pub strong: StrongCounts,
    /// The node's disk space.
    pub disk: DiskFigures,
    /// The node's memory.
    pub memory: MemoryFigures,
    /// The clients' requests that the node has refused as overload since it started.
    pub refused: u64,
    /// The age of the last backup that the node took part in, in milliseconds.
    pub backup_age_ms: Option<u64>,
    /// The bytes of the node's log.
    pub log_bytes: u64,
    /// The size of the node's copies of each keyspace, by name.
    pub keyspaces: Vec<(String, KeyspaceUse)>,
    /// The usage of each keyspace that has a cap on its size in bytes.
    pub bounds: Vec<BoundMetrics>,
}

/// What a node knows of a keyspace with a bound.
#[derive(Clone, Debug)]
pub struct BoundMetrics {
    /// The keyspace's name.
    pub keyspace: String,
    /// The keyspace's bound.
    pub bytes_max: u64,
    /// The bytes that count toward the bound, in the whole cluster.
    pub bytes: u64,
    /// The keys that this node has evicted.
    pub evicted: u64,
}

impl Node {
    pub(super) fn heartbeat(&self) -> Heartbeat {
        let identity = &self.env.replica.identity;
        let lived = Lived { life: identity.incarnation, until: self.engine().durable_position() };
        Heartbeat {
            starts: identity.starts,
            beat: self.env.peers.beat(),
            lived,
            long_past: self.engine().long_past(),
            enforced: self.env.replica.enforced_fence(),
            reaped: self.env.replica.reaped_stamp(),
            outdated_since: self.env.replica.outdated_since(),
            lacks_memory: self.memory_pressure().refuses_puts()
                && self.env.base.view.level() >= Level::ELEVEN,
            vitals: self.vitals(),
            is_behind: self.env.is_known_behind(),
            is_apart: self.env.is_known_apart(),
            will_stop: self.winding.is_announced,
        }
    }

    /// The bytes of the frames that this node holds, which a new leader would have to finish.
    #[must_use]
    pub fn held_frame_bytes(&self) -> u64 {
        self.env.replica.frames.bytes()
    }

    /// The node's work on strong keyspaces.
    #[must_use]
    pub fn strong_counts(&self) -> StrongCounts {
        let prepared = self.env.traffic.prepared.values();
        StrongCounts {
            learners: self.env.replica.voter.learning.len() as u64,
            prepared: prepared.clone().map(|&(count, _)| count).sum(),
            prepared_age_ms: prepared.map(|&(_, age_ms)| age_ms).max().unwrap_or(0),
            ..self.env.traffic.strong
        }
    }

    /// The node's part of `/metrics`.
    #[must_use]
    pub fn metrics(&self) -> NodeMetrics {
        let (disk, refused) = (self.env.replica.disk_figures(), self.env.traffic.admission.refused_total());
        let backup_age_ms = self.upkeep.backups.age_ms(&self.env);
        let bounds = self.env.traffic.usage.gauges.iter().filter_map(|(id, gauge)| {
            let keyspace = self.table()?.keyspaces.get(id)?.name.clone();
            let (bytes_max, bytes, evicted) = (gauge.limits.bytes_max, gauge.used, gauge.own.evicted);
            Some(BoundMetrics { keyspace, bytes_max, bytes, evicted })
        });
        let StorageUse { log_bytes, keyspaces, .. } = self.storage_use();
        let named = |it: KeyspaceUse| Some((self.table()?.keyspaces.get(&it.keyspace)?.name.clone(), it));
        let keyspaces = keyspaces.into_iter().filter_map(named).collect();
        NodeMetrics {
            strong: self.strong_counts(),
            disk,
            memory: self.env.replica.memory_figures(),
            refused,
            backup_age_ms,
            log_bytes,
            keyspaces,
            bounds: bounds.collect(),
        }
    }

    /// The disk's space, and the sums over each keyspace's shards. Shards that are arriving or have moved away do not
    /// count.
    pub(super) fn storage_use(&self) -> StorageUse {
        let (me, DiskFigures { free, size, .. }) = (self.env.me(), self.env.replica.disk_figures());
        let tables = self.table().into_iter();
        let named = tables.flat_map(|table| table.keyspaces.iter().map(move |entry| (table, entry)));
        let keyspaces = named.filter(|(_, entry)| !entry.1.is_draining()).map(|(table, (&keyspace, it))| {
            let mut sums = KeyspaceUse { keyspace, ..KeyspaceUse::default() };
            let is_held = |&shard: &Shard| {
                table.home_sector(shard).holders(it.settings.n.into()).any(|node| node == me)
            };
            for shard in table.sector_ids().map(|sector| (keyspace, sector)).filter(is_held) {
                let weight = self.engine().weight(shard);
                sums.sectors += 1;
                sums.keys += weight.keys;
                sums.bytes += weight.bytes;
            }
            sums
        });
        StorageUse {
            log_bytes: self.engine().log_bytes().0,
            free_bytes: free,
            size_bytes: size,
            keyspaces: keyspaces.collect(),
        }
    }

    /// The node that runs the commands of each Redis database that has one leader. A database is left out while this
    /// node cannot have its commands served.
    #[must_use]
    pub fn masters(&self) -> Vec<(KeyspaceId, NodeId)> {
        let Some(table) = self.table() else { return Vec::new() };
        let master = |(id, _)| {
            let shard = (id, SectorId(0));
            let named = self.serving_leader_of(shard)?;
            // A node also names itself to clients if it only passes their commands on.
            Some((id, if named == self.env.me() { self.env.acting_leader_of(shard)? } else { named }))
        };
        table.databases().filter(|&(id, _)| table.has_one_leader(id)).filter_map(master).collect()
    }

    pub(super) fn supplement(&self) -> Supplement {
        let DiskFigures { free, reserve, pressure, .. } = self.env.replica.disk_figures();
        Supplement {
            masters: self.masters(),
            disk_pressure: pressure,
            disk_free_bytes: free,
            disk_reserve_bytes: reserve,
            is_cache_churn: self.env.traffic.usage.gauges.values().any(Gauge::can_give_way),
        }
    }

    /// The peers that this node has timed, each with its round trip in microseconds.
    #[must_use]
    pub fn round_trips_us(&self) -> Vec<(NodeId, u32)> {
        self.env.peers.round_trips_us()
    }

    /// The owner that should lead a strong shard, as far as this node knows.
    #[must_use]
    pub fn leader_of(&self, shard: Shard) -> Option<NodeId> {
        self.env.leader_of(shard)
    }

    /// Maps the sectors of a keyspace to their groups. One batch can change any keys of one group.
    #[inline]
    pub fn groups_of(&self, keyspace: KeyspaceId) -> impl Fn(SectorId) -> SectorId {
        let routes = self.env.base.view.routes_of(keyspace);
        move |sector| routes.of(sector).group
    }

    /// How many subscribers would get a script's message, by a question from the number `since` on. With `None` the
    /// nodes are being asked, and the script must run again.
    #[must_use]
    pub fn receivers(&self, message: &gtstore_protocol::wire::peer::Publication, since: u64) -> Option<u32> {
        self.env.base.receivers(message, since, crate::listeners::Asker::Port)
    }

    /// The number of the next question for the [receivers](Self::receivers) of a message.
    #[must_use]
    pub fn next_question(&self) -> u64 {
        self.env.base.listeners.next_question()
    }

    /// The size of the pages of large collections.
    #[must_use]
    pub fn page_bytes(&self) -> usize {
        self.env.base.options.page_bytes
    }

    /// Whether Lua scripts may run in this process.
    #[must_use]
    pub fn runs_scripts(&self) -> bool {
        self.env.base.options.runs_scripts
    }

    /// The clock for an interpreter of scripts.
    #[must_use]
    pub fn script_clock(&self) -> Option<fn() -> gtstore_protocol::types::Instant> {
        self.env.base.options.script_clock
    }

    /// Whether the node has this planted bug, which may be a bug of its ports.
    #[inline]
    #[must_use]
    pub fn is_planted(&self, mutant: Mutant) -> bool {
        self.env.is_planted(mutant)
    }

    /// Where Redis clients reach a peer, if it has a Redis port, and is well or may only be slow.
    #[must_use]
    pub fn redis_addr_of(&self, peer: NodeId) -> Option<&str> {
        let peers = &self.env.peers;
        let is_current = peers.told(peer) != Told::Nothing && peers.may_be_slow(peer, self.env.now());
        peers.redis_ports(peer).filter(|_| is_current)?.redis.as_deref()
    }

    /// What a peer has last said of its Redis ports, even if it is down now.
    #[must_use]
    pub fn redis_ports_of(&self, peer: NodeId) -> Option<&RedisPorts> {
        self.env.peers.redis_ports(peer)
    }

    /// The state of reaping in the shards that this node leads.
    pub(super) fn backlog(&self) -> Backlog {
        let eventual = self.upkeep.reaping.backlog(&self.env);
        Backlog { waiting: eventual.waiting + self.env.traffic.strong_backlog, ..eventual }
    }

    pub(super) fn vitals(&self) -> Vitals {
        let (Env { base, replica, traffic, .. }, anti_entropy) = (&self.env, &self.upkeep.anti_entropy);
        let sectors = self.table().map_or(0, |table| table.sectors.len());
        let uncompared = replica
            .trust
            .shards_in_doubt()
            .max(replica.trust.unreaped.len())
            .max(replica.voter.learning.len())
            .max(anti_entropy.sectors_uncompared(&self.env));
        // Below feature level 11 a heartbeat has no field for lack of memory. So it is reported as low disk space, to
        // which peers react in the same way.
        let is_short_unsaid = replica.pressure().refuses_puts() && base.view.level() < Level::ELEVEN;
        Vitals {
            epoch: base.view.epoch(),
            keys: replica.engine.key_counts().0,
            bytes: replica.engine.size().1.saturating_sub(replica.ledger.engine_bytes()),
            pending: u32::try_from(base.pending.owed()).unwrap_or(u32::MAX),
            hint_bytes: replica.ledger.bytes(),
            damaged: u16::try_from(replica.engine.quarantined_sectors(sectors)).unwrap_or(u16::MAX),
            forgetful: u32::try_from(uncompared).unwrap_or(u32::MAX),
            repairs: u32::try_from(anti_entropy.repairs_left()).unwrap_or(u32::MAX),
            room: if is_short_unsaid { replica.room().max(Room::Low) } else { replica.room() },
            refused: traffic.admission.lately(base.now.mono),
        }
    }

    /// The node's report on itself. Its server adds what the ports know.
    #[must_use]
    pub fn self_report(&self) -> SelfReport {
        let Env { base, replica, peers, .. } = &self.env;
        // A learner is a shard in which this node may not vote yet. The report leaves out the learners that wait for
        // something other than the node's start: a move, the repair of a damaged copy, or an owner that is down.
        let is_held_up = |shard: Shard| {
            let is_down =
                |shared: Shared| shared.others.iter().any(|&owner| peers.health(owner) == Health::Down);
            base.view.is_arriving(shard, base.view.me())
                || replica.engine.is_quarantined(shard)
                || base.view.shared(shard).is_none_or(is_down)
        };
        let learners = replica.voter.learning.iter().filter(|&&shard| !is_held_up(shard)).count();
        let mut awaited = self.upkeep.anti_entropy.awaited(&self.env);
        // Also wait for the peers that have not replied since the start. A new member has no copies to compare, but is
        // not ready without its links.
        awaited.extend(peers.all().filter(|&peer| peers.is_awaited(peer)));
        SelfReport {
            is_stopping: base.is_stopping,
            backlog: self.backlog(),
            awaited: awaited.into_iter().collect(),
            learners: u32::try_from(learners).unwrap_or(u32::MAX),
            too_far: peers.too_far(),
            clock_offset_ms: peers.clocks.own_offset_ms(base.now),
            manager_clock_offset_ms: peers.clocks.manager_offset_ms(base.now),
            condition: self.condition(),
            memory: Some(replica.memory_figures()),
            redis_refusals: None,
        }
    }

    fn condition(&self) -> Condition {
        let Env { base, replica, .. } = &self.env;
        let is_withheld = |&shard: &Shard| replica.withholds(shard) && base.view.owns(shard);
        Condition {
            dead_keys: replica.engine.key_counts().1,
            disk_stall_ms: self.lasting.disk_stall_ms(),
            backlog_ms: self.lasting.backlog_ms,
            prepared_age_ms: self.strong_counts().prepared_age_ms,
            learning: replica.voter.learning.iter().copied().collect(),
            withheld: replica.unhealed().filter(is_withheld).collect(),
            backup_age_ms: self.upkeep.backups.age_ms(&self.env),
        }
    }

    /// A node's health and latest heartbeat, as known here.
    pub(super) fn state_of(&self, node: NodeId) -> (Health, Heartbeat) {
        if node == self.env.me() {
            return (Health::Up, self.heartbeat());
        }
        (self.env.peers.health(node), self.env.peers.heartbeat(node))
    }

    /// Begins a repair if `begin` is set, and returns the status of the latest repair.
    pub(super) fn repair(&mut self, begin: bool, sector: Option<SectorId>) -> ClientReply {
        let Some(sectors) = self.table().map(|table| table.sectors.len()) else { return not_joined() };
        if sector.is_some_and(|sector| usize::from(sector.0) >= sectors) {
            return ClientReply::Error(format!("there is no such sector: there are {sectors}, from 0 on"));
        }
        if begin {
            self.upkeep.anti_entropy.begin_repair(sector, &self.env);
        }
        ClientReply::Repair(self.upkeep.anti_entropy.repair_status())
    }

    /// Lists the nodes that a client can use: this one first, then its reachable peers.
    pub(super) fn contact(&mut self) -> ClientReply {
        self.clients = self.clients.wrapping_add(1);
        let Some(table) = self.table() else {
            return not_joined();
        };
        let me = self.env.me();
        let reached =
            table.present().filter(|&(id, _)| id != me && self.env.peers.is_up(id, Lane::Foreground));
        let own = std::iter::once((me, self.env.base.options.addr.clone()));
        let nodes = own.chain(reached.map(|(id, member)| (id, member.addr.clone()))).collect();
        let stamp = Stamp::at(self.time_for_stamps().earliest);
        ClientReply::Contact(ContactInfo { client_number: self.clients, stamp, nodes })
    }

    pub(super) fn table_since(&self, known: Epoch) -> ClientReply {
        match self.env.base.view.adopted() {
            Some(view) if view.table.epoch > known => ClientReply::Table(client_table(&view.bytes)),
            Some(view) => ClientReply::TableIsCurrent(view.table.epoch),
            None => not_joined(),
        }
    }

    pub fn cluster_status(&self) -> ClusterStatus {
        let Some(table) = self.table() else { return ClusterStatus::default() };
        let small = |count: usize| u16::try_from(count).unwrap_or(u16::MAX);
        let loads = table.loads();
        let row = |(id, member): (NodeId, &gtstore_protocol::ring::Member)| {
            let (health, heartbeat) = self.state_of(id);
            let (held, first) = loads.get(&id).copied().unwrap_or_default();
            NodeStatus {
                node: id,
                addr: member.addr.clone(),
                zone: member.zone.clone(),
                state: member.state,
                health,
                sectors: (small(held), small(first)),
                incarnation: Incarnation(heartbeat.starts),
                vitals: heartbeat.vitals,
            }
        };
        ClusterStatus {
            observer: self.env.me(),
            cluster_id: table.cluster_id,
            epoch: table.epoch,
            n: table.copies_of(KeyspaceId(0)).now,
            sectors: small(table.sectors.len()),
            serving: table.is_serving(),
            moving: small(table.moving_sectors()),
            held_up: false,
            nodes: table.present().map(row).collect(),
        }
    }

    pub fn statistics(&self, since: WallMs) -> Figures {
        let heard = |node| Some((node, self.env.peers.silent_ms(node, self.env.now())?));
        Figures {
            heard: self.env.peers.all().filter_map(heard).collect(),
            ..self.env.traffic.statistics.tell(since)
        }
    }

    pub(super) fn hint_status(&self) -> Vec<HintStatus> {
        let row = |(owed_to, owed): (NodeId, Owed)| {
            let Owed { hints, bytes, missed, delivered, dropped } = owed;
            let lacking = u32::try_from(self.upkeep.anti_entropy.gaps_of(owed_to)).unwrap_or(u32::MAX);
            HintStatus { owed_to, hints, bytes, missed, delivered, dropped, lacking }
        };
        self.env.replica.ledger.all().map(row).collect()
    }
}

fn not_joined() -> ClientReply {
    ClientReply::Error("this node has not joined a cluster yet; try again".to_owned())
}
