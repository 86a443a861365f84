//! This node's copy of the data: the engine, the other files of its directory, and what they may be trusted for.
//!
//! | file | owns |
//! |---|---|
//! | [`store`], [`read`] | serving a peer's writes and reads |
//! | [`vote`] | promises, registers and checkpoints of strong shards |
//! | [`grants`] | the read leases that this node has granted to leaders |
//! | [`frames`], [`frame_log`] | the frames of strong keyspaces that are held here; how they are logged |
//! | [`sync_gate`] | acknowledgements that wait for the disk |
//! | [`recent`] | the names of recent writes, so that a retry is applied once |
//! | [`hints`], [`ledger`] | writes kept for absent owners |
//! | [`space`] | the figures of the disk and the memory, by which writes are admitted |
//! | [`trust`] | shards that are damaged, outdated, or may lack writes |
//! | [`fences`], [`raise`], [`reap`] | a member's part in reaping tombstones |
//! | [`excluded`] | catching up after others have reaped without this node |
//!
//! The replica replies to peers and never asks them anything. It acknowledges a write only through the sync gate.

mod durability;
mod excluded;
mod fences;
mod frame_log;
mod frames;
mod grants;
mod hints;
mod ledger;
mod memory;
mod raise;
mod read;
mod reap;
mod recent;
mod space;
mod store;
mod sync_gate;
mod trust;
mod vote;

pub use fences::fence_fault;
pub use frame_log::FRAME_SHELF;
pub use hints::{FIRST_SHELF, HintKind, is_accounted_for, kind_of, split_name};
pub use ledger::Owed;
use raise::Joined;
pub use read::PeerRead;
pub use reap::is_dead;
pub use recent::WriteName;
pub use vote::ballot_of;

use super::base::{Base, Requester};
use super::identity::Identity;
use super::io::Output;
use super::options::Options;
use super::pending::RowId;
use bytes::Bytes;
use fences::Fences;
use frames::Frames;
use gtstore_engine::{
    Damage, DiskEvent, Engine, EngineSettings, FileName, Recovered, RecoveryError, Storage, Ticket, is_full,
};
use gtstore_protocol::limits::BATCH_REQUESTS_MAX;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Dot, Fence, Incarnation, Instant, KeyspaceId, Shard};
use gtstore_protocol::version::{KeyMarks, Object, VersionVector};
use gtstore_protocol::wire::codec::DecodeError;
use gtstore_protocol::wire::peer::{PeerReply, Refusal};
use ledger::Ledger;
use memory::Gauge;
pub(crate) use memory::Threshold;
use recent::RecentWrites;
pub use space::{DiskFigures, counts_as_data};
use std::collections::BTreeMap;
use sync_gate::SyncGate;
use trust::Trust;
use twox_hash::XxHash3_64;
use vote::Voter;

#[derive(Debug)]
pub struct Replica {
    pub engine: Engine,
    pub identity: Identity,
    pub recent: RecentWrites,
    pub ledger: Ledger,
    pub trust: Trust,
    pub voter: Voter,
    pub frames: Frames,
    /// Whether the previous process synced its log and marked its stop as orderly.
    pub has_stopped_in_order: bool,
    /// The disk request that last wrote `identity`.
    identity_ticket: Ticket,
    /// The identity of the next incarnation, while it is being written. Writing `identity` meanwhile would undo it.
    next_identity: Option<(Identity, Ticket)>,
    /// The sequence number of the last dot made by this process.
    seq: u64,
    gate: SyncGate<Ack>,
    disk: DiskFigures,
    /// The disk is ample until the engine has logged this many bytes, even if they are all of held frames.
    ample_until: u64,
    memory: Gauge,
    /// Whether this node has had no room for a strong key since it began to refuse puts.
    lacks_keys: bool,
    fences: Fences,
    /// The disk request that last wrote `fences`.
    fences_ticket: Ticket,
    joined: Joined,
    /// For each shard, an upper bound on the fences behind which keys were reaped: see
    /// [`reaped_behind`](Self::reaped_behind).
    reaped_behind: BTreeMap<Shard, Fence>,
    /// Keys and hints dropped since the start because they may have been reaped without this node.
    pub discarded: u64,
    /// When the next warning that clocks differ may be logged.
    clock_warning_at: Instant,
    /// Peers' reads that wait for the disk.
    reads: BTreeMap<RowId, PeerRead>,
    planted: Planted,
}

/// An acknowledgement that waits until its write is durable.
#[derive(Debug)]
enum Ack {
    /// The local write of a request that this node coordinates.
    Own(RowId),
    /// A reply to a peer.
    Peer(Requester, PeerReply),
}

impl Replica {
    /// Opens a data directory: begins a new incarnation durably, and recovers the log.
    pub fn open(storage: &mut impl Storage, options: &Options) -> Result<Self, String> {
        let mut raised = Identity::raise(storage, options.chance, options.boot_id, options.planted)?;
        let settings = EngineSettings {
            cache_bytes: options.cache_bytes,
            garbage_bytes: options.garbage_bytes,
            reserve_bytes: options.disk_reserve_bytes,
            segment_bytes: options.segment_bytes,
            reap_after_ms: options.reap_after_ms,
            segment_salt: raised.identity.disk_uuid.0 as u64,
            scrub_bytes_per_second: options.scrub_bytes_per_second,
            planted: options.planted,
        };
        let has_stopped_in_order = raised.identity.stopped_at.is_some();
        let opened = Engine::open_noting_holes(storage, settings, |storage| {
            raised.note_loss(storage, options.boot_id)
        });
        if matches!(&opened, Err(RecoveryError::Io(error)) if !is_full(error)) {
            // A sync may have failed. If this write fails too, the first error is still the one to report.
            let _ = raised.note_loss(storage, options.boot_id);
        }
        let (mut engine, found) = opened.map_err(|error| error.to_string())?;
        engine.set_budget(options.budget);
        raised.log_read(storage, options.boot_id, found.next_position)?;
        log_recovery(&found, engine.unsettled_damage());
        let mut replica = Self {
            frames: Frames::read(&mut engine, storage),
            engine,
            has_stopped_in_order,
            trust: Trust::new(&raised),
            voter: Voter::default(),
            identity: raised.identity,
            recent: RecentWrites::new(options.budget),
            ledger: Ledger::default(),
            identity_ticket: Ticket::default(),
            next_identity: None,
            seq: 0,
            gate: SyncGate::default(),
            disk: DiskFigures { reserve: options.disk_reserve_bytes, ..DiskFigures::default() },
            ample_until: u64::MAX,
            lacks_keys: false,
            memory: Gauge::new(options.budget),
            fences: Fences::read(storage)?,
            fences_ticket: Ticket::default(),
            joined: Joined::default(),
            reaped_behind: BTreeMap::new(),
            discarded: 0,
            clock_warning_at: Instant::default(),
            reads: BTreeMap::new(),
            planted: options.planted,
        };
        replica.resume_return();
        Ok(replica)
    }

    /// Fits everything that is sized by the memory budget to a new one.
    pub fn set_budget(&mut self, budget: Budget) {
        self.engine.set_budget(budget);
        self.recent.set_budget(budget);
        self.memory.set_budget(budget);
    }

    /// The dot for a new write. It is above all that the held object and the client's context claim of this actor: a
    /// forged context could otherwise cover writes not made yet. Such a claim affects only its own key.
    pub fn next_dot(&mut self, held: &VersionVector, seen: &VersionVector) -> Dot {
        let actor = self.identity.actor();
        self.seq += 1;
        let claimed = held.seq_of(actor).max(seen.seq_of(actor));
        Dot { actor, seq: self.seq.max(claimed.saturating_add(1)) }
    }

    /// Returns whether a pending request's local write is durable already. If not, the request gets `Event::Durable`
    /// later.
    pub fn await_durable(&mut self, row: RowId, ticket: Ticket, durability: Durability, base: &Base) -> bool {
        self.hold(Ack::Own(row), ticket, durability, base).is_some()
    }

    /// Replies to a peer once a write is durable.
    pub fn reply_when_durable(
        &mut self,
        to: Requester,
        reply: PeerReply,
        (ticket, durability): (Ticket, Durability),
        base: &mut Base,
    ) {
        if let Some(Ack::Peer(to, reply)) = self.hold(Ack::Peer(to, reply), ticket, durability, base) {
            base.reply(to, reply);
        }
    }

    pub fn on_disk(&mut self, event: DiskEvent) {
        self.engine.on_disk(event);
        self.note_disk(event);
    }

    /// Sends the peers' replies whose writes have become durable. Stops at the first of this node's own pending
    /// requests whose write has become durable, and returns its id.
    pub fn release(&mut self, base: &mut Base) -> Option<RowId> {
        loop {
            match self.gate.release(&self.engine)? {
                Ack::Own(row) => return Some(row),
                Ack::Peer(to, reply) => base.reply(to, reply),
            }
        }
    }

    /// Lets the engine do its background work, and hands the turn's records to the disk.
    pub fn end_turn(&mut self, base: &mut Base) {
        self.keep_staged_frames();
        self.engine.work(base.now);
        self.follow_disk();
        base.out.extend(self.engine.take_batch().map(Output::Disk));
        base.out.extend(self.engine.take_requests().map(Output::Disk));
        base.out.extend(self.engine.take_reads().map(Output::Read));
    }

    /// Replaces a file of the directory, ordered behind all records logged so far.
    pub fn replace_file(&mut self, name: FileName, bytes: Bytes, base: &mut Base) -> Ticket {
        base.out.extend(self.engine.take_batch().map(Output::Disk));
        base.out.push(Output::Disk(self.engine.replace(name, bytes)));
        self.engine.last_request()
    }

    pub fn store_identity(&mut self, base: &mut Base) {
        self.identity_ticket = self.replace_file(FileName::Identity, self.identity.encode(), base);
    }

    /// Writes the identity of a new incarnation, which begins once that is durable.
    pub fn prepare_incarnation(&mut self, base: &mut Base) {
        let mut identity = self.identity.clone();
        identity.begin_life(base.options.chance);
        let ticket = self.replace_file(FileName::Identity, identity.encode(), base);
        self.next_identity = Some((identity, ticket));
    }

    /// Begins the prepared incarnation if its identity is durable. Returns whether it did.
    pub fn begin_incarnation(&mut self) -> bool {
        let next = self.next_identity.take_if(|next| self.engine.is_durable(next.1, Durability::Sync));
        next.map(|(identity, _)| self.identity = identity).is_some()
    }

    /// The present incarnation, and the one that is being written.
    pub fn stored_lives(&self) -> Vec<Incarnation> {
        let next = self.next_identity.iter().map(|(next, _)| next.incarnation);
        next.chain([self.identity.incarnation]).collect()
    }

    /// Removes shards that other nodes own now.
    pub fn drop_shards(&mut self, shards: &[Shard]) {
        for shard in shards {
            self.engine.drop_shelf(*shard);
            self.voter.left_learning.remove(shard);
        }
    }

    /// Whether an acknowledgement waits for the disk.
    pub fn holds_acks(&self) -> bool {
        !self.gate.is_empty()
    }

    /// The digest by which owners tell whether they hold the same object.
    pub fn digest<C: Clone>(&self, object: &Object<C>, key: &[u8]) -> u64 {
        self.digest_under(object, XxHash3_64::oneshot(key))
    }

    /// Makes the hashes that bind a client's causal context to its key and to this cluster.
    pub fn key_marks(&self, keyspace: KeyspaceId) -> KeyMarks {
        KeyMarks::new(self.identity.cluster_id, keyspace)
    }

    #[inline]
    fn digest_under<C: Clone>(&self, object: &Object<C>, key_hash: u64) -> u64 {
        match self.planted.is(Mutant::EqualOnFirstActor) {
            true => object.digest_of_first_actor(key_hash),
            false => object.digest(key_hash),
        }
    }

    /// Holds an acknowledgement until its write is durable, or gives it back if it is.
    ///
    /// A write to a `memory` keyspace waits for the table to be durable. After a restart the node doubts the shards
    /// that its stored table names; with an older table it would take an empty shard for complete.
    fn hold(&mut self, ack: Ack, ticket: Ticket, durability: Durability, base: &Base) -> Option<Ack> {
        let durability =
            if self.planted.is(Mutant::AckBeforeDurable) { Durability::Memory } else { durability };
        let (ticket, durability) = match base.view.adopted() {
            // Wait for the table's write instead. `Os` is enough for that, because a file such as the table is replaced
            // durably by the time its write completes.
            Some(table) if durability == Durability::Memory => (table.ticket, Durability::Os),
            Some(_) | None => (ticket, durability),
        };
        self.gate.hold(&self.engine, ticket, durability, ack)
    }
}

/// Decodes the items of a peer's batch. A malformed batch is refused before any of it is served.
#[inline]
fn decode_batch<T>(items: impl Iterator<Item = Result<T, DecodeError>>) -> Result<Vec<T>, Refusal> {
    let mut all = Vec::with_capacity(items.size_hint().1.unwrap_or(0).min(BATCH_REQUESTS_MAX));
    for item in items {
        if all.len() == BATCH_REQUESTS_MAX {
            return Err(malformed(DecodeError::TooLong("batch")));
        }
        all.push(item.map_err(malformed)?);
    }
    Ok(all)
}

#[cold]
fn malformed(error: DecodeError) -> Refusal {
    log::warn!("a peer's request is refused: {error}");
    Refusal::Unreadable
}

/// Logs what recovery has found, for the operator.
fn log_recovery(found: &Recovered, unsettled: &[Damage]) {
    log::info!("read {} log records back", found.records);
    if found.cut_bytes > 0 {
        log::warn!("cut {} bytes of a torn tail off the log; none had been synced", found.cut_bytes);
    }
    if found.damage.len() > unsettled.len() {
        log::info!("the log has damage that was handled before this restart");
    }
    for damage in unsettled {
        let what = match damage.place {
            Some((keyspace, sector)) => format!("sector {sector} of keyspace {} is", keyspace.0),
            None => "nobody can say whose data it was: all sectors are".to_owned(),
        };
        log::error!(
            "the log is damaged: {} in {} at log position {}; {what} in quarantine: other owners serve what \
             this node does not, until they have filled it again",
            damage.what,
            FileName::Segment(damage.segment).to_text(),
            damage.position
        );
    }
}
