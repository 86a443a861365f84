//! Streams sectors to the nodes that are to own them (`docs/design/membership.md`, "Tables and moves").
//!
//! ```text
//! a durable table has a slot moving from this node, or from an evicted co-owner --> a stream, from the first key
//!   chunk --> the new owner merges, syncs, acknowledges --> next chunk ... --> streamed
//! streamed --reported to the manager--> the table gives the slot to the new owner --> the stream is forgotten
//! ```
//! The table must be durable here first. From then on every write goes to both nodes of the slot or counts for neither,
//! and every write acknowledged earlier with this node's help is found by the walk. So the copies need no comparison
//! before the slot is handed over. Anti-entropy evens out unacknowledged writes afterwards; before, it would fetch what
//! is yet to be sent, without regard to the pace that clients leave room for.
//!
//! A strong shard has arrived only when the new owner has also accepted a checkpoint, which proves its copy complete.
//!
//! A change of the number of copies or of a placement uses the same streams, but each first offers its hash roots, and
//! sends only the shards that differ (`docs/design/keyspaces.md`, "Changing the number of copies").
//!
//! Each receiver gets a few sectors at a time. So sectors change hands one by one, and a receiver that hangs holds up
//! no other. A stream that cannot go on is queued behind all others.
//!
//! Positions are kept in memory. A receiver that restarts is sent the rest, and a source that restarts begins its few
//! unfinished sectors again. A stored position would have to be bound to the transfer, to the receiver's incarnation
//! and to the shards that it may have dropped since.

mod cursor;
mod duties;

use super::bulk;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{TRANSFER_AGAIN_MS, TRANSFER_RETRY_MS, TRANSFERS_TO_ONE};
use crate::pending::{Event, RowId, Task, Wait};
use cursor::{Cursor, Next, Scope};
use gtstore_engine::Loaded;
use gtstore_protocol::limits::{REPLICAS_MAX, SECTORS_MAX, TRANSFERS_TOLD_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Instant, NodeId, SectorId, Shard};
use gtstore_protocol::wire::client::TransferStatus;
use gtstore_protocol::wire::manager::Arrived;
use gtstore_protocol::wire::peer::{PeerReply, PeerRequest, Refusal, TransferRole};
use std::collections::{BTreeMap, BTreeSet};

/// Once this many values have been asked of the disk in one turn, further chunks wait a millisecond. The event loop
/// itself reads the values in the page cache, at several microseconds each.
const READS_PER_TURN: usize = 500;

/// All streams from this node.
#[derive(Debug, Default)]
pub struct Transfers {
    streams: BTreeMap<Arrived, Stream>,
    /// The ready streams by receiver, in the order in which they are served.
    ready: BTreeMap<NodeId, BTreeSet<(Precedence, Arrived)>>,
    /// The messages that await their acknowledgement. `loads` has the chunks that await the disk.
    chunks: BTreeMap<RowId, Chunk>,
    loads: BTreeMap<RowId, (Arrived, Cursor)>,
    /// The time of the last turn that asked the disk for values, and their number.
    reads: (Instant, usize),
    /// When the pace allows the next chunk.
    paced_until: Option<Instant>,
    /// When the first stuck stream is tried again.
    retry_at: Option<Instant>,
    /// The last position in the queue that was given to a stream.
    turns: u64,
}

/// A stream's position in the queue, and whether it has yet to begin.
type Precedence = (u64, bool);

/// One replica slot on its way to a new owner.
#[derive(Debug)]
struct Stream {
    phase: Phase,
    start: Cursor,
    /// The stream's place in the queue. Lower turns are served first.
    turn: u64,
    /// Whether the stream is held up: the reason has been logged, and no chunk has arrived since.
    is_held_up: bool,
    /// Whether the stream returns to its start after the chunk in flight.
    starts_over: bool,
    /// Shards that were in doubt at the start, of which the new owner has not been told yet.
    doubted: Vec<Shard>,
    /// The new owner has confirmed a checkpoint of each strong shard before this one; `None` once it has for all.
    unconfirmed_from: Option<Shard>,
    keys_arrived: u64,
    keys_total: u64,
    bytes_sent: u64,
}

#[derive(Debug)]
enum Phase {
    Ready(Cursor),
    /// The next chunk's values are being read from the disk.
    Reading,
    /// A chunk awaits its acknowledgement.
    Sending,
    /// The stream is tried again at this time. This takes no pending row, because every sector of the node may be
    /// stuck.
    Stuck(Cursor, Instant),
    /// Everything is durable at the new owner.
    Streamed,
}

/// A message in flight.
#[derive(Debug)]
struct Chunk {
    slot: Arrived,
    cargo: Cargo,
    /// Where the stream goes on if the message is lost. If it arrives, the stream goes on at `next`.
    from: Cursor,
    next: Cursor,
    retry_at: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Cargo {
    Keys(u64),
    /// The question which shards the receiver needs.
    Offer,
    /// The notice that a shard is in doubt at the source.
    Doubt(Shard),
    /// The question whether some strong shards have had their checkpoints. The next question begins at this shard.
    Arrival(Option<Shard>),
}

impl Stream {
    fn new(to: NodeId, start: Cursor, env: &Env) -> Self {
        let mut stream = Self {
            phase: Phase::Ready(start.clone()),
            start: start.clone(),
            turn: 0,
            is_held_up: false,
            starts_over: false,
            // The receiver must learn which shards may lack writes here. That is not needed while the number of copies
            // changes, since the owners that may have those writes stream to it too.
            doubted: start
                .shards(env)
                .filter(|shard| !env.base.view.is_resizing(shard.0))
                .filter(|&shard| !shard.0.is_strong() && env.replica.trust.may_lack_writes(shard))
                .collect(),
            unconfirmed_from: (!env.is_planted(Mutant::MoveWithoutCheckpoint)).then(Shard::default),
            keys_arrived: 0,
            keys_total: start.shards(env).map(|shard| env.replica.engine.count(shard)).sum(),
            bytes_sent: 0,
        };
        // Even an empty sector counts as streamed only once its new owner is reachable. Otherwise a node that no peer
        // reaches could become an owner.
        if env.reaches(to) {
            stream.go_on(start, env);
        }
        stream
    }

    fn go_on(&mut self, cursor: Cursor, env: &Env) {
        let cursor = self.resume_at(cursor);
        let is_done = self.doubted.is_empty()
            && cursor.is_at_end(env)
            && self.unconfirmed(env).next().is_none()
            && !waits_for_quiet(env);
        self.phase = if is_done { Phase::Streamed } else { Phase::Ready(cursor) };
    }

    /// The strong shards whose checkpoint the new owner has yet to confirm. A shard whose holders were all evicted has
    /// no leader, and starts empty.
    fn unconfirmed(&self, env: &Env) -> impl Iterator<Item = Shard> {
        let is_open =
            |&shard: &Shard| shard.0.is_strong() && self.unconfirmed_from.is_some_and(|from| from <= shard);
        let is_held =
            |&shard: &Shard| env.base.view.route_of(shard).is_holder || env.base.view.has_other_holder(shard);
        self.start.shards(env).filter(is_open).filter(is_held)
    }

    fn resume_at(&mut self, mut cursor: Cursor) -> Cursor {
        // Use the replica slot's present index. A new table may have changed it while the chunk with this cursor was in
        // flight.
        if let Scope::Slot(rank) = self.start.scope {
            cursor.scope = Scope::Slot(rank);
        }
        if std::mem::take(&mut self.starts_over) { self.start.clone() } else { cursor }
    }

    /// Marks the stream as held up. Returns whether that is news, and so worth logging.
    fn hold_up(&mut self) -> bool {
        !std::mem::replace(&mut self.is_held_up, true)
    }

    fn precedence(&self) -> Precedence {
        (self.turn, self.bytes_sent == 0)
    }

    fn is_in_flight(&self) -> bool {
        matches!(self.phase, Phase::Sending | Phase::Reading)
    }

    fn is_streamed(&self) -> bool {
        matches!(self.phase, Phase::Streamed)
    }
}

impl Transfers {
    /// Called when the table has become durable. Begins the streams that it asks for, and forgets the others.
    pub fn follow_table(&mut self, env: &mut Env) {
        let ignores_epoch = env.is_planted(Mutant::SnapshotBeforeEpoch);
        let mut before = std::mem::take(&mut self.streams);
        for (slot, scope, turn) in duties::of_node(env) {
            // A running stream is kept only if its move began in the same epoch. One from an earlier, cancelled move
            // has missed the writes made in between.
            let same_way = |known: &Arrived| (known.sector, known.to) == (slot.sector, slot.to);
            let known = if ignores_epoch { before.keys().copied().find(same_way) } else { Some(slot) };
            let known =
                known.and_then(|known| before.remove(&known)).filter(|stream| stream.start.scope == scope);
            let new = || Stream { turn, ..Stream::new(slot.to, Cursor::start(slot.sector, scope), env) };
            self.streams.insert(slot, known.unwrap_or_else(new));
        }
        self.streams.extend(before.into_iter().filter(|(_, stream)| ignores_epoch && stream.is_streamed()));
        self.line_up_all();
        env.traffic.is_streaming = !self.streams.is_empty();
        self.stream(env);
    }

    /// Sends as many chunks as the pace and the receivers allow.
    pub fn stream(&mut self, env: &mut Env) {
        self.paced_until = None;
        self.retry_stuck(env.now());
        while !self.streams.is_empty() {
            let next_turn = (self.reads_at(env.now()) >= READS_PER_TURN).then(|| env.now().after_ms(1));
            self.paced_until = env.traffic.pace.wait(env.base.now).or(next_turn);
            if self.paced_until.is_some() {
                return;
            }
            let Some(slot) = self.take_ready(env) else { return };
            self.send_next(slot, &Loaded::new(), env);
        }
    }

    /// Ends the wait that the operator's former rate limit has caused. Under a very low limit, the next chunk may have
    /// been due in hours.
    pub fn forget_limit(&mut self, env: &mut Env) {
        env.traffic.pace.forget_limit();
        self.paced_until = self.paced_until.and(Some(env.now()));
    }

    pub fn tick(&mut self, env: &mut Env) {
        if self.wake().is_some_and(|at| at <= env.now()) {
            self.stream(env);
        }
    }

    pub(super) fn on(&mut self, id: RowId, event: Event, env: &mut Env) {
        if let Event::Loaded(loaded) = event {
            return self.on_loaded(id, loaded.ok(), env);
        }
        let Some(chunk) = self.chunks.get_mut(&id) else { return };
        let slot @ Arrived { sector, to, .. } = chunk.slot;
        match event {
            Event::Reply(from, _) if from != to => {}
            Event::Reply(_, PeerReply::Stored { .. }) => {
                self.end_chunk(id, true, env);
                self.stream(env);
            }
            Event::Reply(_, PeerReply::Confirmed { except }) if chunk.cargo == Cargo::Offer => {
                chunk.next.want(&except);
                self.end_chunk(id, true, env);
                self.stream(env);
            }
            // The receiver is not ready: it must first get checkpoints from the shards' leaders, or repair its copy. So
            // ask it again later, and stream other sectors meanwhile.
            Event::Reply(..) if matches!(chunk.cargo, Cargo::Arrival(_) | Cargo::Offer) => {
                let from = chunk.from.clone();
                env.base.pending.end(id);
                self.chunks.remove(&id);
                self.postpone(slot, from, env);
                self.stream(env);
            }
            // Room does not come back quickly, so the chunk is sent again only after a pause.
            Event::Reply(_, PeerReply::Refused(Refusal::Full))
                if let Some(stream) = self.streams.get_mut(&slot) =>
            {
                if stream.hold_up() {
                    log::warn!("node {to} does not take sector {sector} yet: it has no room, or is busy");
                }
                env.base.pending.wait(id, Wait::until(chunk.retry_at));
            }
            // Any other refusal means that the two nodes have different tables or reaping fences. They exchange those
            // within a moment, so send the chunk again soon.
            Event::Reply(..) => {
                chunk.retry_at = chunk.retry_at.min(env.now().after_ms(TRANSFER_AGAIN_MS));
                env.base.pending.wait(id, Wait::until(chunk.retry_at));
            }
            Event::Lost(peer, Lane::Bulk) if peer == to => self.end_chunk(id, false, env),
            Event::Due => {
                self.queue_last(slot);
                self.end_chunk(id, false, env);
                self.stream(env);
            }
            Event::Lost(..) | Event::Loaded(_) | Event::Durable | Event::TableChanged => {}
        }
    }

    /// Begins all streams again, because this node's copies may lack acknowledged writes.
    pub(super) fn start_over(&mut self, env: &mut Env) {
        for (slot, stream) in &mut self.streams {
            let before = std::mem::replace(stream, Stream::new(slot.to, stream.start.clone(), env));
            if before.is_in_flight() {
                (stream.phase, stream.starts_over) = (before.phase, true);
            }
        }
        self.line_up_all();
        self.stream(env);
    }

    /// The slots that have arrived completely.
    pub fn streamed(&self) -> Vec<Arrived> {
        self.streams
            .iter()
            .filter(|entry| entry.1.is_streamed() && matches!(entry.1.start.scope, Scope::Slot(_)))
            .map(|entry| *entry.0)
            .take(SECTORS_MAX)
            .collect()
    }

    /// Whether all that the durable table asks of this node has arrived.
    pub fn are_done(&self) -> bool {
        self.streams.values().all(Stream::is_streamed)
    }

    pub fn status(&self) -> Vec<TransferStatus> {
        let row = |(slot, stream): (&Arrived, &Stream)| TransferStatus {
            sector: slot.sector,
            to: slot.to,
            keys: stream.keys_arrived,
            keys_total: stream.keys_total.max(stream.keys_arrived),
            bytes: stream.bytes_sent,
            done: stream.is_streamed(),
        };
        self.streams.iter().map(row).take(TRANSFERS_TOLD_MAX).collect()
    }

    pub fn wake(&self) -> Option<Instant> {
        self.paced_until.into_iter().chain(self.retry_at).min()
    }

    pub(super) fn is_held_up(&self, sector: SectorId, to: NodeId) -> bool {
        self.streams.iter().any(|(slot, stream)| (slot.sector, slot.to) == (sector, to) && stream.is_held_up)
    }

    fn reads_at(&self, now: Instant) -> usize {
        if self.reads.0 == now { self.reads.1 } else { 0 }
    }

    /// The stream to serve next, among those whose receiver is up and can take more. A begun stream precedes a new one.
    fn take_ready(&mut self, env: &Env) -> Option<Arrived> {
        let busy =
            self.chunks.values().map(|chunk| &chunk.slot).chain(self.loads.values().map(|load| &load.0));
        let in_flight = |to| {
            let streams = busy.clone().filter(|slot| slot.to == to).filter_map(|slot| self.streams.get(slot));
            streams.filter(|stream| stream.is_in_flight()).count()
        };
        let takes_more = |to| in_flight(to) < TRANSFERS_TO_ONE && env.peers.is_up(to, Lane::Bulk);
        let firsts = self.ready.values().filter_map(BTreeSet::first);
        let &(_, slot) = firsts.filter(|(_, slot)| takes_more(slot.to)).min()?;
        self.ready.get_mut(&slot.to)?.pop_first().map(|_| slot)
    }

    /// Adds a stream to `ready`, if it is ready.
    fn line_up(&mut self, slot: Arrived) {
        if let Some(stream @ Stream { phase: Phase::Ready(_), .. }) = self.streams.get(&slot) {
            self.ready.entry(slot.to).or_default().insert((stream.precedence(), slot));
        }
    }

    fn line_up_all(&mut self) {
        self.ready.clear();
        Vec::from_iter(self.streams.keys().copied()).into_iter().for_each(|slot| self.line_up(slot));
    }

    /// Sends a ready stream's next message, or has its values read.
    fn send_next(&mut self, slot: Arrived, loaded: &Loaded, env: &mut Env) {
        let Some(stream) = self.streams.get_mut(&slot) else { return };
        let Phase::Ready(from) = &stream.phase else { return };
        let (from, sector) = (from.clone(), slot.sector);
        let retry_at = env.now().after_ms(TRANSFER_RETRY_MS);
        if env.is_planted(Mutant::SwitchWithoutStream) {
            stream.phase = Phase::Streamed;
            return;
        }
        stream.doubted.retain(|shard| !env.base.view.is_deleted(shard.0));
        if let Some(&shard) = stream.doubted.last() {
            stream.phase = Phase::Sending;
            let chunk = Chunk { slot, cargo: Cargo::Doubt(shard), next: from.clone(), from, retry_at };
            return self.send(chunk, PeerRequest::Doubt { place: env.base.view.place(shard) }, env);
        }
        match from.read(loaded, env) {
            Next::End if waits_for_quiet(env) => self.postpone(slot, from, env),
            Next::End if stream.unconfirmed(env).next().is_none() => stream.phase = Phase::Streamed,
            Next::End => {
                stream.phase = Phase::Sending;
                let places =
                    stream.unconfirmed(env).take(SECTORS_MAX).map(|shard| env.base.view.place(shard));
                let message = PeerRequest::ConfirmArrival(places.collect());
                let cargo = Cargo::Arrival(stream.unconfirmed(env).nth(SECTORS_MAX));
                self.send(Chunk { slot, cargo, next: from.clone(), from, retry_at }, message, env);
            }
            Next::Offer(roots) => {
                stream.phase = Phase::Sending;
                let message = PeerRequest::OfferCopies { roots, enforced: env.replica.enforced_fence() };
                self.send(
                    Chunk { slot, cargo: Cargo::Offer, next: from.clone(), from, retry_at },
                    message,
                    env,
                );
            }
            Next::Chunk(batch, _) if batch.needs_disk() => {
                stream.phase = Phase::Reading;
                self.reads = (env.now(), self.reads_at(env.now()) + batch.reads());
                self.loads.insert(batch.load(Task::Transfer, loaded, env), (slot, from));
            }
            Next::Chunk(batch, next) => {
                let bytes: usize =
                    batch.entries.iter().map(|(key, object)| key.len() + object.value_bytes()).sum();
                env.traffic.pace.pay(env.now(), bytes as u64, env.base.options.transfer_bytes_per_second);
                stream.bytes_sent += bytes as u64;
                stream.phase = Phase::Sending;
                let keys = batch.entries.len() as u64;
                let message =
                    batch.into_message(TransferRole::NewOwner, env.base.view.place(next.shard), env);
                self.send(Chunk { slot, cargo: Cargo::Keys(keys), from, next, retry_at }, message, env);
            }
            Next::Withheld => {
                if stream.hold_up() {
                    log::warn!(
                        "sector {sector} is handed over when other owners have filled this node's copy"
                    );
                }
                self.postpone(slot, from, env);
            }
            Next::Unreadable(key) => {
                if stream.hold_up() {
                    log::error!(
                        "sector {sector} cannot be handed over: the value of {key:?} cannot be read from the \
                         disk; it is tried again until a peer's copy has taken its place"
                    );
                }
                self.postpone(slot, from, env);
            }
        }
    }

    fn send(&mut self, chunk: Chunk, message: PeerRequest, env: &mut Env) {
        self.chunks.insert(bulk::send(Task::Transfer, &[chunk.slot.to], message, env), chunk);
    }

    fn end_chunk(&mut self, id: RowId, has_arrived: bool, env: &mut Env) {
        env.base.pending.end(id);
        let Some(chunk) = self.chunks.remove(&id) else { return };
        let Some(stream) = self.streams.get_mut(&chunk.slot) else { return };
        if has_arrived {
            stream.is_held_up = false;
            match chunk.cargo {
                Cargo::Keys(keys) => stream.keys_arrived += keys,
                Cargo::Doubt(told) => stream.doubted.retain(|&shard| shard != told),
                Cargo::Offer => {
                    stream.keys_total =
                        chunk.next.shards(env).map(|shard| env.replica.engine.count(shard)).sum();
                }
                Cargo::Arrival(next) => stream.unconfirmed_from = next,
            }
        }
        stream.go_on(if has_arrived { chunk.next } else { chunk.from }, env);
        self.line_up(chunk.slot);
    }

    fn on_loaded(&mut self, id: RowId, loaded: Option<Loaded>, env: &mut Env) {
        let Some((slot, from)) = self.loads.remove(&id) else { return };
        let stream = self.streams.get_mut(&slot).filter(|stream| matches!(stream.phase, Phase::Reading));
        match (loaded, stream) {
            (Some(loaded), Some(stream)) => {
                stream.phase = Phase::Ready(stream.resume_at(from));
                self.send_next(slot, &loaded, env);
            }
            (Some(_), None) => return,
            (None, _) => self.postpone(slot, from, env),
        }
        self.stream(env);
    }

    /// Tries a stream again later, behind all others.
    fn postpone(&mut self, slot: Arrived, from: Cursor, env: &Env) {
        self.queue_last(slot);
        if let Some(stream) = self.streams.get_mut(&slot) {
            let retry_at = env.now().after_ms(TRANSFER_RETRY_MS);
            stream.phase = Phase::Stuck(stream.resume_at(from), retry_at);
            self.retry_at.get_or_insert(retry_at);
        }
    }

    fn queue_last(&mut self, slot: Arrived) {
        // New streams get positions below the number of copies, so this one is behind all of them.
        self.turns = self.turns.max(REPLICAS_MAX as u64) + 1;
        self.streams.entry(slot).and_modify(|stream| stream.turn = self.turns);
    }

    fn retry_stuck(&mut self, now: Instant) {
        if self.retry_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        for (&slot, stream) in &mut self.streams {
            let Phase::Stuck(ref from, at) = stream.phase else { continue };
            if at <= now {
                stream.phase = Phase::Ready(from.clone());
                self.ready.entry(slot.to).or_default().insert((stream.precedence(), slot));
            } else {
                self.retry_at = Some(self.retry_at.map_or(at, |first| first.min(at)));
            }
        }
    }
}

/// Whether the stream must not end yet because of a bug that the simulator injects. With that bug, a stream ends only
/// at an instant when this node coordinates no quorum request.
fn waits_for_quiet(env: &Env) -> bool {
    env.is_planted(Mutant::WaitForEqualCopies) && env.base.pending.oldest_fence().is_some()
}
