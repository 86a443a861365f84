//! The storage node: forwarder, coordinator and replica in one machine. It never touches a socket, a file or a clock.
//!
//! ```text
//!             Node: dispatch, intake, membership, probing, status, dump
//!                  |              |                  |
//!              requests     feed, channels        upkeep          may use all below (an Env), not each other
//!    forward, write, read, strong   transfer, handoff, anti-entropy, reaping
//!                  |                                 |
//!               replica            peers          traffic         may use the Base, not each other
//!          this node's data    the other nodes   measurements
//!                  |                 |
//!        Base: time, options, the table, pending rows, outputs
//! ```
//! Each part owns its state. Only the files of the top row see the whole node: they pass inputs on, and inform one part
//! of what has happened in another.

mod access;
mod activity;
mod base;
mod channels;
mod disk_wait;
mod dispatch;
mod drain;
mod dump;
mod env;
mod failover;
mod faults;
mod feed;
mod figures;
mod filter;
mod flush;
mod handover;
pub mod identity;
mod intake;
mod invariants;
pub mod io;
mod isolation;
mod lapse;
mod lasting;
mod leave;
pub mod limits;
mod listeners;
mod loans;
mod losses;
mod membership;
mod options;
mod peers;
mod pending;
mod pool;
mod probing;
mod replica;
mod requests;
mod returning;
mod room;
mod routes;
mod seals;
mod space;
mod status;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod timekeeping;
mod traffic;
mod upkeep;
mod view;

pub use figures::{KeyEvents, NodeFigures};
pub use filter::Bit;
pub use gtstore_engine::LoanName;
pub use isolation::Isolation;
pub use lapse::Lapses;
pub use options::Options;
pub use peers::RedisPorts;
pub use peers::lives_fault;
pub use replica::DiskFigures;
pub use replica::{fence_fault, is_accounted_for};
pub use requests::KeyCount;
pub use status::{BoundMetrics, NodeMetrics};
pub use traffic::StrongCounts;
pub use traffic::is_late;
pub use traffic::{Interest, LongCommand, Note, Pick, Sampler};

use crate::limits::{OWED_BYTES_MAX, REPLIES_BUDGET_PART, TABLE_CHECK_MS};
use base::Base;
use channels::Channels;
use drain::Drain;
use env::Env;
use failover::Failovers;
use faults::Faults;
use feed::Feed;
use flush::Flushes;
use gtstore_access::AccessList;
use gtstore_access::copy::NodeCopy;
use gtstore_engine::{Engine, Storage};
use gtstore_protocol::machine::{Machine, earliest};
use gtstore_protocol::memory::{Allowance, Budget, Pressure};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, Table};
use gtstore_protocol::types::{
    ConnId, Epoch, Fence, Health, Instant, Key, KeyspaceId, NodeId, Now, Shard, WallMs,
};
use gtstore_protocol::wire::client::Rejection;
use gtstore_protocol::wire::hello;
use gtstore_values::events::Classes;
use gtstore_values::single_key::Mark;
use handover::Handover;
use io::{Input, Output};
use lapse::Silences;
use lasting::Lasting;
use leave::Departure;
use loans::WindingDown;
use peers::{Incarnations, Peers};
use pending::Owner;
use replica::Replica;
use requests::Requests;
use std::sync::Arc;
use traffic::Traffic;
use upkeep::Upkeep;
use view::View;

/// A storage node.
#[derive(Debug)]
pub struct Node {
    requests: Requests,
    upkeep: Upkeep,
    feed: Feed,
    channels: Channels,
    env: Env,
    access: NodeCopy,
    faults: Faults,
    stage: Stage,
    departure: Departure,
    winding: WindingDown,
    drain: Drain,
    failovers: Failovers,
    flushes: Flushes,
    lasting: Lasting,
    handover: Handover,
    silences: Silences,
    is_manager_up: bool,
    /// Whether the peers were last told that this node is behind.
    is_announced_behind: bool,
    /// Whether they were last told that it has had no room for some keys.
    is_announced_lacking: bool,
    /// The number of reports sent since the last message from the manager.
    reports_unanswered: u64,
    /// When the next report to the manager is due.
    report_at: Instant,
    /// A counter that numbers clients, for display.
    clients: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// No input has come yet.
    Opened,
    Running,
    /// The log has been closed.
    Closed,
}

impl Node {
    /// Opens a data directory: begins a new incarnation durably, and recovers the log.
    ///
    /// # Errors
    /// A message that says why the directory cannot be used, and what the operator can do.
    pub fn open(storage: &mut impl Storage, options: Options) -> Result<Self, String> {
        let mut replica = Replica::open(storage, &options)?;
        let view = View::open(storage, replica.identity.node, options.planted)?;
        // The engine's manifest stores its feature level, but may have been lost. So take the level from the table.
        replica.engine.raise_level(view.level());
        let peers = Peers::new(Incarnations::read(storage)?);
        Ok(Self {
            requests: Requests::default(),
            upkeep: Upkeep::open(storage),
            feed: Feed::new(&replica),
            channels: Channels::new(replica.identity.incarnation),
            faults: Faults::new(options.allow_fault_injection),
            env: Env {
                is_behind: view.defers_leading(),
                is_apart: false,
                traffic: Traffic::new(&options),
                base: Base::new(options, view),
                replica,
                peers,
            },
            access: NodeCopy::new(AccessList::awaited()),
            stage: Stage::Opened,
            departure: Departure::default(),
            winding: WindingDown::default(),
            drain: Drain::default(),
            failovers: Failovers::default(),
            flushes: Flushes::default(),
            lasting: Lasting::default(),
            handover: Handover::default(),
            silences: Silences::default(),
            is_manager_up: false,
            is_announced_behind: false,
            is_announced_lacking: false,
            reports_unanswered: 0,
            report_at: Instant::default(),
            clients: 0,
        })
    }

    /// Takes a reading of the process's anonymous memory, which is 0 if unknown, and of its connections' buffers. The
    /// node fits its cache to it, and refuses what has no room. Returns what the buffers may take.
    pub fn note_memory(&mut self, resident_bytes: u64, buffer_bytes: u64) -> Allowance {
        self.env.replica.note_memory(resident_bytes, buffer_bytes, self.env.base.options.cache_bytes as u64);
        let allowance = self.env.replica.allowance();
        let room = allowance.buffers.bytes / REPLIES_BUDGET_PART;
        self.env.base.pool_bytes_max = base::pool_bytes_max(allowance.buffers);
        self.env.base.reply_room = usize::try_from(room).unwrap_or(usize::MAX);
        // Memory that the allocator has kept counts as taken, because a step's large buffers may not fit into it.
        let memory = self.env.replica.memory_figures();
        let taken_bytes = resident_bytes.max(memory.used_bytes + memory.cache_bytes);
        self.env.base.step_memory_bytes = base::step_memory_bytes(self.budget(), taken_bytes);
        allowance
    }

    /// The memory that one Redis command, MULTI or script may take, as of the last [reading](Self::note_memory).
    #[must_use]
    pub fn step_memory_bytes(&self) -> usize {
        self.env.base.step_memory_bytes
    }

    /// Changes the memory that the node may use. The pressure, the cache and the caps on buffers follow at the next
    /// [reading](Self::note_memory).
    pub fn set_budget(&mut self, budget: Budget) {
        self.env.base.options.budget = budget;
        self.env.base.pending_bytes_max = budget.cap(limits::PENDING_BYTES_MAX);
        self.env.replica.set_budget(budget);
    }

    /// Changes the most bytes of cached values, and of the values of `memory` keyspaces. The cache follows at the next
    /// [reading](Self::note_memory).
    pub fn set_cache_bytes(&mut self, bytes: usize) {
        self.env.base.options.cache_bytes = bytes;
        self.env.replica.engine.limit_memory_values(bytes);
    }

    /// Whether requests wait for the next [reading](Self::note_memory).
    #[must_use]
    pub fn awaits_reading(&self) -> bool {
        self.env.base.reply_room == 0
    }

    /// The memory that the node may use.
    #[must_use]
    pub fn budget(&self) -> Budget {
        self.env.base.options.budget
    }

    /// How close the node was to its budget at the last [reading](Self::note_memory).
    #[must_use]
    pub fn memory_pressure(&self) -> Pressure {
        self.env.replica.pressure()
    }

    /// How close the node's disk is to its end.
    #[must_use]
    pub fn disk_pressure(&self) -> Pressure {
        self.env.replica.disk_figures().pressure
    }

    /// Applies the options that may change while the node runs: the limits on transfers and hints, and `leave_on_stop`.
    pub fn retune(&mut self, fresh: &Options) {
        if self.env.base.options.transfer_bytes_per_second != fresh.transfer_bytes_per_second {
            self.upkeep.transfers.forget_limit(&mut self.env);
        }
        let options = &mut self.env.base.options;
        options.transfer_bytes_per_second = fresh.transfer_bytes_per_second;
        (options.hint_bytes_max, options.leave_on_stop) = (fresh.hint_bytes_max, fresh.leave_on_stop);
    }

    /// Records that a sync has failed, so that the next start doubts unsynced data. The process must then end.
    ///
    /// # Errors
    /// The file system takes no change at all.
    pub fn doubt_unsynced(&mut self, storage: &mut impl Storage) -> std::io::Result<()> {
        if self.env.is_planted(Mutant::TrustFailedSync) {
            return Ok(());
        }
        self.env.replica.identity.doubt_unsynced(storage, self.env.base.options.boot_id)
    }

    /// The node's identity for Hello. Cluster and node are 0 before it has joined.
    #[must_use]
    pub fn identity(&self) -> hello::Identity {
        let identity::Identity { cluster_id, node, incarnation, .. } = self.env.replica.identity;
        let level = self.env.base.view.level();
        hello::Identity { cluster_id, server: hello::Server::Node(node), incarnation, level }
    }

    /// The table in force here, if there is one.
    #[must_use]
    pub fn table(&self) -> Option<&Arc<Table>> {
        self.env.table()
    }

    /// An upper bound on the cluster's time when this node's clocks show `now`, if that is known.
    #[must_use]
    pub fn cluster_time(&self, now: Now) -> Option<WallMs> {
        self.env.cluster_time_at(now).map(|time| time.latest)
    }

    /// The last moment, up to `now`, at which a leader had announced a long step of a Redis command.
    #[must_use]
    pub fn last_long_step(&self, now: Instant) -> Option<Instant> {
        self.env.peers.long_steps_end().map(|end| end.min(now))
    }

    /// When this node last gave a Redis command more time because of a slow link.
    #[must_use]
    pub fn last_delay(&self) -> Instant {
        self.env.base.delayed_at
    }

    /// The table, if the node takes clients' requests.
    ///
    /// # Errors
    /// Why it does not.
    pub fn serving_table(&self) -> Result<&Table, Rejection> {
        self.env.serving_table()
    }

    /// A version number of the link to a member; `None` if the member is unreachable. The number changes whenever
    /// requests on the link may have been lost.
    #[must_use]
    pub fn link_to(&self, node: NodeId) -> Option<u32> {
        self.env.reaches(node).then(|| self.feed.losses_of(node))
    }

    /// Whether a peer answers neither this node nor those that were asked to probe it.
    #[must_use]
    pub fn is_down(&self, peer: NodeId) -> bool {
        self.env.peers.health(peer) == Health::Down
    }

    /// The keyspace notifications that are sent.
    #[must_use]
    pub fn classes(&self) -> Classes {
        self.env.base.classes
    }

    /// The number of keys in a keyspace, estimated from a sample of this node's copies.
    #[must_use]
    pub fn estimate_keys(&self, keyspace: KeyspaceId) -> u64 {
        requests::estimate_keys(keyspace, &self.env)
    }

    /// The keys of a hash slot in this node's copy; `None` if its sector has too many to look through.
    #[must_use]
    pub fn keys_in_slot(&self, keyspace: KeyspaceId, slot: u16) -> Option<Vec<Key>> {
        requests::keys_in_slot(keyspace, slot, &self.env)
    }

    /// A key's string in this node's copy of a strong keyspace, which may be stale. `Some(None)` if it has no value
    /// there, and `None` if it takes a request to tell.
    #[must_use]
    pub fn own_string(&self, keyspace: &str, key: &[u8], now: Now) -> Option<Option<&[u8]>> {
        requests::own_string(keyspace, key, now, &self.env)
    }

    /// What WATCH notes of a key in a strong keyspace, if this node leads the key and has it at hand.
    #[must_use]
    pub fn own_mark(&self, keyspace: KeyspaceId, key: &[u8], now: Now) -> Option<Mark> {
        self.requests.strong.own_mark(keyspace, key, now, &self.env)
    }

    /// A key's shard and string, if this node's read lease lets it answer a GET that has arrived before `now`. The
    /// caller must then send a `LocalRequest::LeasedGets`. `None` if it takes a request to tell.
    #[inline]
    #[must_use]
    pub fn leased_string(&self, keyspace: &str, key: &[u8], now: Now) -> Option<(Shard, Option<&[u8]>)> {
        self.requests.strong.leased_string(keyspace, key, now, &self.env)
    }

    /// Records the names of directories next to this node's log that hold another node's files. An erasure (the removal
    /// of every trace of some keys from the disk) cannot succeed while there are any, since they may hold those keys.
    pub fn set_foreign_directories(&mut self, names: Vec<String>) {
        self.upkeep.erasures.foreign = names;
    }

    /// Frees what the node keeps of an accepted connection that has closed. No request of it may follow.
    pub fn forget_connection(&mut self, conn: ConnId) {
        self.env.traffic.freshness.closed(conn);
        self.faults.closed(conn);
    }

    /// How many client requests the next turn of the loop may read. None while many bytes are in flight to other
    /// owners, because new writes would only queue behind them.
    #[must_use]
    pub fn requests_to_read(&self) -> usize {
        let is_congested = self.env.base.pending.owed_bytes() > OWED_BYTES_MAX;
        if is_congested { 0 } else { self.env.traffic.admission.requests_to_read() }
    }

    /// Resumes under the stored table, so that the node serves even if the manager is down.
    fn start(&mut self) {
        self.stage = Stage::Running;
        let env = &mut self.env;
        env.traffic.statistics.start(env.base.now.wall);
        if !env.is_planted(Mutant::TrustStoredNames) {
            env.base.table_checked_at = env.now().after_ms(TABLE_CHECK_MS);
        }
        env.replica.assess(&env.base.view);
        env.replica.count_hints();
        env.replica.voter.grants.start(&env.base);
        if env.base.has_moved() {
            log::info!(
                "this node has a new address: it contacts its peers once the manager has admitted it there"
            );
        }
        self.upkeep.anti_entropy.start(env);
        if let Some(table) = env.base.view.table() {
            env.base.renames.follow(None, table, env.base.now.mono);
            env.base.seals.follow(None, table, env.base.now.mono);
            env.peers.follow(table, env.base.view.me(), env.base.now.mono, &mut env.base.out);
            self.end_if_evicted();
            self.upkeep.transfers.follow_table(&mut self.env);
        }
    }
}

/// The accessors that the simulator's checks use.
impl Node {
    /// The number of clients' and peers' requests in flight.
    #[must_use]
    pub fn requests_in_hand(&self) -> usize {
        let is_request = |waiter: &Owner| matches!(waiter, Owner::Requests | Owner::Replica);
        self.requests.in_flight() + self.env.base.disk_waits.waiters().filter(is_request).count()
    }

    /// The bytes of all hints.
    #[must_use]
    pub fn hints_kept(&self) -> u64 {
        self.env.replica.ledger.bytes()
    }

    /// Whether every hint since the start is counted as kept, delivered or dropped.
    #[must_use]
    pub fn hints_add_up(&self) -> bool {
        self.env.replica.ledger.all().all(|(_, owed)| owed.adds_up())
    }

    /// A node's health and the epoch of its table, as far as this node knows.
    #[must_use]
    pub fn hears_of(&self, node: NodeId) -> (Health, Epoch) {
        let (health, heartbeat) = self.state_of(node);
        (health, heartbeat.vitals.epoch)
    }

    /// The storage engine.
    #[must_use]
    pub fn engine(&self) -> &Engine {
        &self.env.replica.engine
    }

    /// Whether this node's copy of a strong shard may not vote.
    #[must_use]
    pub fn is_learner(&self, shard: Shard) -> bool {
        self.engine().votes(shard).is_learner
    }

    /// Whether this node's copy of a shard counts toward every quorum: it is complete, not in doubt, and votes.
    #[must_use]
    pub fn vouches_for(&self, shard: Shard) -> bool {
        let replica = &self.env.replica;
        !(replica.is_incomplete(shard) || replica.trust.is_in_doubt(shard) || self.is_learner(shard))
    }

    /// The fence that the node has adopted, and the one that it enforces.
    pub fn fences(&self) -> (Fence, Fence) {
        (self.env.replica.fence(), self.env.replica.enforced_fence())
    }

    /// The number of keys and hints that this node has dropped because they may have been reaped without it.
    pub fn discarded(&self) -> u64 {
        self.env.replica.discarded
    }

    /// Whether an earlier incarnation may have lost unsynced writes.
    pub fn may_lack_unsynced(&self) -> bool {
        self.env.replica.trust.has_lost(Durability::Os)
    }
}

impl Machine for Node {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let first = out.len();
        self.env.base.now = now;
        std::mem::swap(out, &mut self.env.base.out);
        if self.stage == Stage::Opened {
            self.start();
        }
        self.notice_stall();
        self.notice_lapse();
        if self.faults.admit(&input) {
            self.dispatch(input);
        }
        self.env.peers.hold_unlinked(first, &mut self.env.base);
        std::mem::swap(out, &mut self.env.base.out);
        self.faults.withhold(first, out);
    }

    fn deadline(&self) -> Option<Instant> {
        earliest([
            Some(self.report_at.min(self.env.peers.schedule.wake()).min(self.upkeep.wake())),
            self.env.base.pending.next_wake(),
            self.engine().deadline(),
            self.silences.deadline(),
            self.drain.look_at,
            self.failovers.deadline(),
            self.winding.deadline(),
            self.flushes.deadline(),
            self.requests.bounds.look_at,
            self.feed.deadline(),
            self.channels.deadline(),
            self.access.deadline(),
            self.requests.strong.wake(&self.env),
        ])
    }
}
