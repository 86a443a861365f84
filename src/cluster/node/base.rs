//! The state that every part of the node may use: the time, the options, the table, pending rows, and the outputs.

use super::channels::News;
use super::disk_wait::{DiskWait, DiskWaits};
use super::io::{Lane, Output};
use super::listeners::{Asker, Listeners};
use super::losses::Losses;
use super::options::Options;
use super::pending::{Owner, Pending, RowId, Wait};
use super::pool::Pool;
use super::requests::Bundles;
use super::seals::Seals;
use super::view::{Renames, View};
use crate::limits::{
    MEMORY_PROGRAM_BYTES, PENDING_BYTES_MAX, POOL_BYTES_MAX, REPAIR_STEP_MS_MAX, REQUESTS_BEFORE_REPAIR,
    STEP_MEMORY_BYTES_MIN, UNOWED_ROWS_MAX,
};
use gtstore_protocol::limits::{PENDING_ROWS_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::memory::Budget;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant, KeyspaceId, NodeId, Now, RequestId};
use gtstore_protocol::wire::peer::{PeerReply, PeerRequest, Publication, TimeLeft};
use gtstore_values::events::Classes;

/// The request id of messages that have no entry in the table of pending requests. Their replies are handled by kind.
pub const NO_ROW: RequestId = RequestId(0);

#[derive(Debug)]
pub struct Base {
    /// The time of the input being handled.
    pub now: Now,
    /// The caller's list of outputs, while an input is handled.
    pub out: Vec<Output>,
    pub options: Options,
    /// [`PENDING_BYTES_MAX`], lowered to suit the memory budget.
    pub pending_bytes_max: usize,
    /// The bytes of replies that a leader may still build before the node next measures its memory use.
    pub reply_room: usize,
    /// The [`pool_bytes_max`] that suits the memory budget and the pressure on it.
    pub pool_bytes_max: usize,
    /// The [`step_memory_bytes`] as of the last reading of the memory.
    pub step_memory_bytes: usize,
    /// The values that reads of eventual keys hold while they wait for other owners.
    pub read_pool: Pool,
    pub view: View,
    pub renames: Renames,
    pub seals: Seals,
    pub losses: Losses,
    pub pending: Pending,
    pub disk_waits: DiskWaits,
    pub bundles: Bundles,
    /// The node finishes the requests in flight, and begins nothing new.
    pub is_stopping: bool,
    /// From this time on the table counts as current: the manager has sent its own, or has had time to.
    pub table_checked_at: Instant,
    /// Until this time a backup holds all strong requests back, so that the copies become equal.
    pub held_until: Instant,
    /// When a Redis command last got more time because of a slow link.
    pub delayed_at: Instant,
    /// The classes of keyspace notifications that are enabled.
    pub classes: Classes,
    pub news: News,
    /// Whether a proposal with keyspace notifications has failed in this turn. A later term may still choose it.
    pub has_lost_events: bool,
    pub listeners: Listeners,
}

/// Where the reply to a request goes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Requester {
    pub conn: ConnId,
    pub request: RequestId,
}

/// [`POOL_BYTES_MAX`], scaled down for a node with a small memory budget. The result is at least `VALUE_BYTES_MAX`.
/// That minimum is lower than those of other memory caps, because a value is copied several times on its way from the
/// disk to a client.
pub fn pool_bytes_max(budget: Budget) -> usize {
    budget.scale(POOL_BYTES_MAX).max(VALUE_BYTES_MAX)
}

/// The memory that one Redis command, MULTI or script may take at a node whose process has `taken_bytes`.
pub fn step_memory_bytes(budget: Budget, taken_bytes: u64) -> usize {
    let free = budget.bytes.saturating_sub(taken_bytes).saturating_sub(MEMORY_PROGRAM_BYTES);
    usize::try_from(free.max(STEP_MEMORY_BYTES_MIN)).unwrap_or(usize::MAX)
}

impl Base {
    pub fn new(options: Options, view: View) -> Self {
        let reuse_ids = options.planted.is(Mutant::ReuseRequestId);
        let pending = Pending::new(PENDING_ROWS_MAX, UNOWED_ROWS_MAX, reuse_ids);
        let (now, out, renames, disk_waits, table_checked_at, held_until) = Default::default();
        Self {
            pending_bytes_max: options.budget.cap(PENDING_BYTES_MAX),
            reply_room: usize::MAX,
            pool_bytes_max: pool_bytes_max(options.budget),
            step_memory_bytes: step_memory_bytes(options.budget, 0),
            read_pool: Pool::default(),
            classes: options.classes,
            news: News::default(),
            has_lost_events: false,
            listeners: Listeners::default(),
            losses: Losses::default(),
            now,
            out,
            options,
            view,
            renames,
            seals: Seals::default(),
            pending,
            disk_waits,
            bundles: Bundles::default(),
            is_stopping: false,
            table_checked_at,
            held_until,
            delayed_at: Instant::default(),
        }
    }

    /// Sends a request to a peer. The reply is passed to the pending work that `row` names.
    pub fn send(&mut self, to: NodeId, lane: Lane, row: RowId, message: PeerRequest) {
        self.out.push(Output::Peer { to, lane, request: row.into(), message, may_wait: false });
    }

    /// Sends a request to a peer without a pending row. Any reply is handled by its kind alone.
    pub fn notify(&mut self, to: NodeId, lane: Lane, message: PeerRequest) {
        self.out.push(Output::Peer { to, lane, request: NO_ROW, message, may_wait: false });
    }

    /// See [`Listeners::receivers`].
    pub fn receivers(&self, message: &Publication, since: u64, asker: Asker) -> Option<u32> {
        self.listeners.receivers(
            message,
            since,
            asker,
            (self.view.epoch(), self.view.level(), self.options.planted),
        )
    }

    /// Replies to a peer.
    pub fn reply(&mut self, to: Requester, message: impl Into<PeerReply>) {
        self.out.push(Output::PeerReply { conn: to.conn, request: to.request, message: message.into() });
    }

    /// Registers a wait for values from the disk in the table of pending work, and returns its entry there.
    pub fn wait_for_disk(&mut self, wait: DiskWait) -> RowId {
        let id = self.pending.begin(Owner::Disk);
        self.pending.wait(id, Wait { owed_bytes: wait.is_owed.then_some(0), ..Wait::until(wait.deadline) });
        self.disk_waits.insert(id, wait);
        id
    }

    /// The time left until a deadline, as a message carries it.
    pub fn time_left(&self, deadline: Instant) -> TimeLeft {
        TimeLeft { ttl_ms: deadline.ms_left(self.now.mono).max(1), sent_us: self.now.mono.0 }
    }

    /// Whether background work that last ran at `last` must yield to clients. Under constant load it still takes a
    /// step every [`REPAIR_STEP_MS_MAX`].
    pub fn yields_to_clients(&self, last: Instant) -> bool {
        self.pending.owed() > REQUESTS_BEFORE_REPAIR && self.now.mono < last.after_ms(REPAIR_STEP_MS_MAX)
    }

    /// Whether a keyspace may have been renamed or deleted while this node was down. If so, the node must not answer
    /// from its copy alone, since no peer would correct it.
    pub fn doubts_name_of(&self, keyspace: KeyspaceId) -> bool {
        keyspace != KeyspaceId(0) && self.now.mono < self.table_checked_at
    }

    /// Whether the table lists this node at another address than this process has.
    pub fn has_moved(&self) -> bool {
        let member = self.view.table().and_then(|table| table.members.get(&self.view.me()));
        member.is_some_and(|member| member.addr != self.options.addr)
    }

    #[inline]
    pub fn is_held(&self) -> bool {
        self.now.mono < self.held_until
    }

    pub fn is_planted(&self, mutant: Mutant) -> bool {
        self.options.planted.is(mutant)
    }
}
