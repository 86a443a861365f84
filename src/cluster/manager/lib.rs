//! The manager: it admits members, assigns their ids, and is the only author of the table.
//!
//! It is off the data path, so reads and writes continue while it is down. Its durable state is the table and the
//! [`access`] list, and both are stored by `Manager::persist`. The table changes in one way:
//!
//! ```text
//! queued changes (joins, keyspaces, operator commands, finished moves, a plan that is due)
//!   --previous table durable, minimum interval passed--> one new table with all of them
//!   --on disk--> table sent to all members, requests answered
//! ```
//! A table is never published before it is durable: a manager that forgot an epoch would make a different table
//! with the same number. There are at most five epochs a second, so that tables never flood the cluster. See
//! `docs/design/membership.md`, "Tables and moves". With several managers, [`group`] makes these writes durable.

mod absence;
pub mod access;
mod durability;
mod eviction;
mod flush;
pub mod group;
mod invariants;
pub mod io;
mod keyspaces;
mod leaders;
pub mod limits;
mod losses;
mod machines;
mod members;
mod membership;
mod newcomers;
mod outlook;
mod resize;
mod rivals;
mod roll_call;
mod room;
mod seals;
mod status;
mod succession;
#[cfg(test)]
mod tests;
mod upgrade;

use crate::limits::{EPOCH_GAP_MS, PLAN_SETTLE_MS, QUEUED_CHANGES_MAX, REPLICAS_DEFAULT};
use access::Access;
use bytes::Bytes;
use eviction::Silences;
use flush::Flush;
use gtstore_access::AccessList;
use gtstore_engine::{DiskEvent, DiskRequest, FileName, Storage, Ticket, replace};
use gtstore_protocol::clock::HybridClock;
use gtstore_protocol::limits::{REQUEST_TTL_MS_MAX, SECTORS_DEFAULT};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::{Ages, Fault, Level, Managers, MemberState, Profile, Table, validate};
use gtstore_protocol::types::{ClusterId, ConnId, Epoch, Instant, KeyspaceId, NodeId, Now, RequestId};
use gtstore_protocol::wire::client::{ClientReply, ClusterCommand};
use gtstore_protocol::wire::manager::{Join, ManagerToNode};
use gtstore_protocol::wire::{decode_table, encode_table, table_level, table_sum};
use io::{Input, Output};
use keyspaces::{Granted, KeyspaceChange};
use members::Members;
use membership::{Arrivals, FormerWeights};
use newcomers::Newcomers;
use rivals::Rival;
use roll_call::RollCall;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

/// The error for a request that expired while waiting for the disk.
const TOO_LATE: &str = "the manager could store nothing for a minute, and has not done this: ask again";

/// The manager's options. Cluster settings define a new cluster. An existing cluster must match them, because they
/// cannot change.
#[derive(Clone, Debug)]
pub struct Options {
    /// Copies per sector; defaults to [`REPLICAS_DEFAULT`] in a new cluster.
    pub n: Option<u8>,
    /// Number of sectors (Q); defaults to [`SECTORS_DEFAULT`] in a new cluster.
    pub sectors: Option<u16>,
    /// Key and value limits; defaults to [`Profile::Default`] in a new cluster.
    pub profile: Option<Profile>,
    /// Members required before a new cluster serves; at least N.
    pub members_min: Option<u16>,
    /// Milliseconds of silence after which a member is evicted and its sectors are rebuilt on the others. With
    /// `None`, only an operator evicts.
    pub evict_after_ms: Option<u64>,
    /// Whether that eviction may drop the keys of keyspaces with one copy.
    pub evicts_single_copies: bool,
    /// A random id, used if the cluster is new.
    pub fresh_cluster: ClusterId,
    /// The bugs that the simulator injects on purpose, to check that it finds them.
    pub planted: Planted,
}

/// The manager.
#[derive(Debug)]
pub struct Manager {
    planted: Planted,
    table: Table,
    bytes: Bytes,
    ages: Ages,
    /// The epoch and encoding of the latest durable table. Requests for the table get this one.
    durable: (Epoch, Bytes),
    /// The newest epoch that has been announced to a member. Only `check_invariants` reads it.
    published_epoch: Epoch,
    /// The outstanding disk request that stores the table.
    storing: Option<Ticket>,
    next_ticket: Ticket,
    /// Whether writes are waiting for disk space.
    is_disk_full: bool,
    access: Access,
    /// The current group of managers. If the table names another, the next table corrects that.
    managers: Managers,
    /// Whether another manager of the group is silent, so that one more failure could cost the majority and block
    /// changes for hours.
    is_group_short: bool,
    members: Members,
    /// The newest protocol level that the node on each member connection supports.
    spoken: BTreeMap<ConnId, Level>,
    rivals: Vec<Rival>,
    evict_after_ms: Option<u64>,
    evicts_single_copies: bool,
    silences: Silences,
    newcomers: Newcomers,
    /// Since when the manager has run without a break: its start, or the end of its last stall.
    awake_since: Option<Instant>,
    /// When the last input came.
    awake_at: Instant,
    /// Present after a start, until a majority of members has connected.
    roll_call: Option<RollCall>,
    arrivals: Arrivals,
    resized: resize::Resized,
    queued: QueuedChanges,
    /// The measured load of each sector for a staged balance by load, after the checksum by which the staged change
    /// refers to this measurement.
    measured: (u32, Vec<u64>),
    former_weights: FormerWeights,
    /// Members that got nothing in the last plan because they were away. Their return triggers a new plan.
    left_out: BTreeSet<NodeId>,
    /// When the next table may be made.
    epoch_at: Instant,
    /// When the planner runs next, if something changed.
    plan_at: Option<Instant>,
    /// Set while a member holds a newer table. No table is made until that one has been fetched.
    behind: Option<(ConnId, Epoch)>,
    granted: Vec<Granted>,
    seal_holders: Vec<seals::Holder>,
    flushes: Vec<Flush>,
    /// For each deleted keyspace, the nodes that have found no open transaction in it, and under which table epoch.
    drained: BTreeMap<(KeyspaceId, NodeId), Epoch>,
    clock: HybridClock,
    /// Contact requests answered. Rotates the contact nodes, and numbers clients for display.
    contacts: u32,
    stopping: bool,
}

/// A part of the manager's durable state.
enum State {
    /// The current table.
    Table,
    Access(Arc<AccessList>),
}

/// Changes queued for the next table.
#[derive(Debug, Default)]
struct QueuedChanges {
    joins: Vec<(ConnId, Join)>,
    keyspaces: Vec<KeyspaceChange>,
    commands: Vec<(ReplyAddress, ClusterCommand)>,
    /// Requests to finish an upgrade.
    levels: Vec<(ReplyAddress, io::Finish)>,
    /// The machines that members have named.
    machines: BTreeMap<NodeId, String>,
    /// Leaving members that have handed everything over.
    handed_over: BTreeSet<NodeId>,
    /// Members that want to leave, and their connections.
    leaves: BTreeMap<NodeId, ConnId>,
    /// Messages to send once the table being stored is durable.
    sent_when_durable: Vec<Output>,
}

/// A client that waits for a reply.
#[derive(Clone, Copy, Debug)]
struct ReplyAddress {
    conn: ConnId,
    request: RequestId,
    since: Instant,
}

impl ReplyAddress {
    fn reply(self, message: ClientReply) -> Output {
        Output::Reply { conn: self.conn, request: self.request, message }
    }

    /// Whether the client must have timed out, so that carrying out its request would be a surprise.
    fn has_given_up(self, now: Instant) -> bool {
        now.micros_since(self.since) > u64::from(REQUEST_TTL_MS_MAX) * 1000
    }
}

impl QueuedChanges {
    fn is_empty(&self) -> bool {
        self.joins.is_empty()
            && self.keyspaces.is_empty()
            && self.commands.is_empty()
            && self.levels.is_empty()
            && self.machines.is_empty()
            && self.handed_over.is_empty()
            && self.leaves.is_empty()
    }

    /// Whether the queue of client requests is full.
    fn is_full(&self) -> bool {
        self.keyspaces.len() + self.commands.len() + self.levels.len() >= QUEUED_CHANGES_MAX
    }

    /// Drops the requests of a closed connection.
    fn forget(&mut self, conn: ConnId) {
        self.joins.retain(|waiting| waiting.0 != conn);
        self.keyspaces.retain(|change| change.conn() != Some(conn));
        self.levels.retain(|waiting| waiting.0.conn != conn);
        self.commands.retain(|waiting| waiting.0.conn != conn);
    }
}

impl Options {
    fn new_cluster(&self) -> Table {
        let n = self.n.unwrap_or(REPLICAS_DEFAULT);
        let table = Table::new(self.fresh_cluster, n, self.sectors.unwrap_or(SECTORS_DEFAULT));
        let members_min = self.members_min.unwrap_or_default().max(table.members_min);
        Table { profile: self.profile.unwrap_or_default(), members_min, ..table }
    }

    /// Checks that the given cluster settings match the existing table.
    fn check(&self, table: &Table) -> Result<(), String> {
        fn same<T: PartialEq + Display>(option: &str, said: Option<T>, is: T) -> Result<(), String> {
            match said.filter(|said| *said != is) {
                None => Ok(()),
                Some(said) => Err(format!(
                    "--{option} {said} was given, but the cluster in this directory was made with \
                     --{option} {is}, which cannot change; leave the option out, or make a new cluster \
                     in an empty --data-dir"
                )),
            }
        }
        // The options of the first start stay valid when the number of copies has changed.
        let first_n = table.first_n(KeyspaceId(0));
        if let Some(n) = self.n.filter(|&n| n != first_n && table.resize.epoch == Epoch(0)) {
            return Err(format!(
                "--rep {n} was given, but the cluster in this directory was made with --rep {first_n}; leave the \
                 option out, and then run `gtstore cluster copies {n}`"
            ));
        }
        same("sectors", self.sectors.map(usize::from), table.sectors.len())?;
        let members_min = self.members_min.map(|least| least.max(u16::from(first_n)));
        same("min-nodes", members_min, table.members_min)?;
        same("profile", self.profile, table.profile)
    }
}

/// Whether this file belongs in a manager's directory. The table file may have been copied from a storage node,
/// which is how a lost manager is recovered.
fn is_managers(file: FileName) -> bool {
    match file {
        FileName::Table
        | FileName::TableDraft
        | FileName::TableDamaged(_)
        | FileName::Decree
        | FileName::DecreeDraft => true,
        FileName::Segment(_)
        | FileName::SegmentDraft(_)
        | FileName::SegmentIndex(_)
        | FileName::SegmentIndexDraft(_)
        | FileName::Manifest
        | FileName::ManifestDraft
        | FileName::Identity
        | FileName::IdentityDraft
        | FileName::SyncFailed
        | FileName::Fence
        | FileName::FenceDraft
        | FileName::Lives
        | FileName::LivesDraft
        | FileName::LastBackup
        | FileName::LastBackupDraft => false,
    }
}

/// The table in a manager's directory, and its bytes.
fn read_table(storage: &mut impl Storage) -> Result<Option<(Table, Bytes)>, String> {
    let files = storage.list().map_err(|error| format!("the data directory: {error}"))?;
    if !files.into_iter().all(is_managers) {
        return Err("the data directory is a storage node's: give the manager one of its own with \
                        --data-dir; nothing here was changed"
            .to_owned());
    }
    let read = storage.read(FileName::Table).map_err(|error| format!("the table file: {error}"))?;
    let Some(bytes) = read else { return Ok(None) };
    let level = table_level(&bytes);
    if level > Level::NEWEST {
        return Err(format!("the table file is of level {level}: start the newer release that wrote it"));
    }
    let table = decode_table(bytes.clone()).map_err(|error| {
        format!("the table file: {error}; restore it from a copy: it holds all the manager knows")
    })?;
    Ok(Some((table, bytes)))
}

impl Manager {
    /// Opens a data directory, or creates a cluster in an empty one.
    ///
    /// # Errors
    /// A message that says why the directory is unusable and what the operator can do.
    pub fn open(storage: &mut impl Storage, options: Options) -> Result<Self, String> {
        let (table, read) = read_table(storage)?.unzip();
        table.iter().try_for_each(|table| options.check(table))?;
        let table = table.unwrap_or_else(|| options.new_cluster());
        let bytes = encode_table(&table);
        // An unchanged table is not rewritten, so that the manager starts on a full disk. Its directory entry may
        // not have been synced before a crash, though.
        let is_there = read.as_ref() == Some(&bytes);
        if is_there { storage.sync_directory() } else { replace(storage, FileName::Table, &bytes) }
            .map_err(|error| format!("the table file cannot be written: {error}"))?;
        Ok(Self::new(table, options))
    }

    /// Starts with a table that is durable.
    fn new(table: Table, options: Options) -> Self {
        let bytes = encode_table(&table);
        // Replan only for unfinished changes, so that an operator's moves and cancellations stay in effect.
        let is_unfinished = !table.is_serving()
            || table.members.values().any(|member| match member.state {
                MemberState::Joining | MemberState::Leaving | MemberState::Lost => true,
                MemberState::Waiting | MemberState::Normal | MemberState::Left | MemberState::Removed => {
                    false
                }
            });
        let roll_call = RollCall::of(&table).filter(|_| !options.planted.is(Mutant::TellBeforeDurable));
        Self {
            planted: options.planted,
            durable: (table.epoch, bytes.clone()),
            published_epoch: Epoch(0),
            ages: Ages::new(&table),
            access: Access::awaited(&table),
            managers: table.managers.clone(),
            is_group_short: false,
            table,
            bytes,
            storing: None,
            next_ticket: Ticket(1),
            is_disk_full: false,
            members: Members::default(),
            spoken: BTreeMap::new(),
            rivals: Vec::new(),
            evict_after_ms: options.evict_after_ms,
            evicts_single_copies: options.evicts_single_copies,
            silences: Silences::default(),
            newcomers: Newcomers::default(),
            awake_since: None,
            awake_at: Instant::default(),
            roll_call,
            arrivals: Arrivals::default(),
            resized: BTreeMap::new(),
            queued: QueuedChanges::default(),
            measured: (0, Vec::new()),
            former_weights: FormerWeights::default(),
            left_out: BTreeSet::new(),
            epoch_at: Instant::default(),
            plan_at: is_unfinished.then(Instant::default),
            behind: None,
            granted: Vec::new(),
            seal_holders: Vec::new(),
            flushes: Vec::new(),
            drained: BTreeMap::new(),
            clock: HybridClock::default(),
            contacts: 0,
            stopping: false,
        }
    }

    /// The latest table, durable or about to be.
    #[must_use]
    pub fn table(&self) -> &Table {
        &self.table
    }

    /// Makes the next table, if changes are queued and a new epoch is allowed now.
    fn work(&mut self, now: Now, out: &mut Vec<Output>) {
        if self.storing.is_some() || self.behind.is_some() {
            return;
        }
        self.roll_call.take_if(|roll_call| roll_call.is_over());
        if self.next_table_at().is_none_or(|at| now.mono < at) {
            return;
        }
        let mut next = self.table.clone();
        next.epoch = Epoch(next.epoch.0 + 1);
        next.managers.clone_from(&self.managers);
        let mut replies = Vec::new();
        let before_joins =
            (!self.queued.joins.is_empty()).then(|| (self.queued.joins.clone(), self.members.clone()));
        let joined = self.grant_joins(now, &mut next, &mut replies);
        self.grant_keyspaces(now, &mut next, &mut replies);
        self.lift_idle_seals(&mut next);
        self.record_machines(now.mono, &mut next);
        self.settle_arrived(&mut next);
        let done = self.carry_out(now, &mut next);
        self.grant_leaves(now, &mut next, &mut replies);
        self.tend_joins(now.mono, &mut next);
        self.evict(now, &mut next, &mut replies);
        self.record_evictions(&mut next);
        self.end_resize(now.mono, &mut next);
        self.plan_when_due(now, &mut next);
        self.retire(&mut next);
        self.grant_levels(now.mono, &mut next, &mut replies);
        next.deal_leaders(&self.table);
        let same = Table { epoch: self.table.epoch, ..next.clone() } == self.table;
        for (reply_to, result) in done {
            replies.push(reply_to.reply(match result {
                Ok(()) => ClientReply::Plan(self.plan_from(now.mono, if same { &self.table } else { &next })),
                Err(error) => ClientReply::Error(error.to_string()),
            }));
        }
        if same {
            // The table is unchanged, because the keyspace already had the requested settings. So the reply waits only
            // until the nodes have the current epoch.
            for wait in self.granted.iter_mut().filter(|wait| wait.epoch == next.epoch) {
                wait.epoch = self.table.epoch;
            }
            out.append(&mut replies);
            joined.into_iter().for_each(|conn| self.send_table(conn, out));
            return;
        }
        if let Err(fault) = validate(&self.table, &next, &self.away(now.mono, &next)) {
            // The new table is invalid and is discarded. Put its joins back in the queue for a later table, because a
            // node sends its join only once per connection.
            if let Some(before) = before_joins {
                (self.queued.joins, self.members) = before;
            }
            return self.drop_table(now, &next, fault, replies, out);
        }
        log::info!("making the table of epoch {}", next.epoch);
        self.queued.sent_when_durable.append(&mut replies);
        self.store(now, next, out);
    }

    /// Discards a table that failed validation, and refuses the client requests that went into it.
    fn drop_table(
        &mut self,
        now: Now,
        next: &Table,
        fault: Fault,
        replies: Vec<Output>,
        out: &mut Vec<Output>,
    ) {
        log::error!("an invalid table was planned, and is dropped: {fault}");
        self.epoch_at = now.mono.after_ms(EPOCH_GAP_MS);
        let refusal = ClientReply::Error(format!("this cannot be done now: {fault}; nothing was changed"));
        for output in replies {
            if let Output::Reply { conn, request, .. } = output {
                out.push(Output::Reply { conn, request, message: refusal.clone() });
            }
        }
        let dropped = self.granted.extract_if(.., |wait| wait.epoch == next.epoch);
        out.extend(dropped.map(|wait| wait.reply_to.reply(refusal.clone())));
    }

    /// When the next table is due; `None` if nothing is to change, or a table is still being stored or fetched.
    fn next_table_at(&self) -> Option<Instant> {
        let is_outdated =
            self.table.managers != self.managers || self.idle_seals(&self.table).next().is_some();
        let queued_at = (!self.queued.is_empty() || is_outdated).then(Instant::default);
        let times = [queued_at, self.plan_at, self.evict_at(), self.arrivals.due, self.newcomers.check_at];
        let due = times.into_iter().flatten().min()?;
        (self.storing.is_none() && self.behind.is_none())
            .then(|| due.max(self.epoch_at).max(self.begins_at()))
    }

    /// Makes `next` the current table and writes it to disk. It is published once it is durable.
    fn store(&mut self, now: Now, next: Table, out: &mut Vec<Output>) {
        self.bytes = encode_table(&next);
        self.ages = std::mem::take(&mut self.ages).following(&self.table, &next);
        self.table = next;
        self.epoch_at = now.mono.after_ms(EPOCH_GAP_MS);
        self.settle_soon();
        self.persist(State::Table, out);
        if self.planted.is(Mutant::TellBeforeDurable) {
            self.publish(out);
        }
    }

    /// Requests the write of a part of the state. Nothing else writes while the manager runs, and no part is published
    /// before its write has been confirmed, except an access list recovered from a node, which is durable there.
    fn persist(&mut self, state: State, out: &mut Vec<Output>) {
        out.push(match state {
            State::Table => {
                let ticket = self.next_ticket;
                self.next_ticket = Ticket(ticket.0 + 1);
                self.storing = Some(ticket);
                Output::Disk(DiskRequest::Replace {
                    ticket,
                    file: FileName::Table,
                    bytes: self.bytes.clone(),
                })
            }
            State::Access(list) => Output::Access(gtstore_access::Output::Store(list)),
        });
    }

    fn publish(&mut self, out: &mut Vec<Output>) {
        out.append(&mut self.queued.sent_when_durable);
        self.members.connections().into_iter().for_each(|conn| self.send_table(conn, out));
    }

    /// Sends a member the table, as a delta from the member's epoch if possible.
    fn send_table(&mut self, conn: ConnId, out: &mut Vec<Output>) {
        self.published_epoch = self.table.epoch;
        let changes = |since| self.ages.changes(&self.table, table_sum(&self.bytes), since);
        let message = match self.members.note_sent(conn, self.table.epoch).and_then(changes) {
            _ if let Some(bytes) = self.table_by_link(conn) => ManagerToNode::Table(bytes),
            Some(changes) => ManagerToNode::Changes(changes),
            None => ManagerToNode::Table(self.bytes.clone()),
        };
        out.push(Output::Node { conn, message });
    }

    fn on_disk(&mut self, now: Now, event: DiskEvent, out: &mut Vec<Output>) {
        let done = match event {
            DiskEvent::Synced(done) => done,
            DiskEvent::Full | DiskEvent::Room => return self.is_disk_full = event == DiskEvent::Full,
            DiskEvent::Written(_) | DiskEvent::Free(_) | DiskEvent::Size(_) => return,
        };
        if self.storing.is_some_and(|ticket| ticket <= done) {
            self.storing = None;
            self.durable = (self.table.epoch, self.bytes.clone());
            self.publish(out);
            self.work(now, out);
        }
    }

    /// Runs the planner after a pause, in which further changes can gather.
    fn plan_soon(&mut self, now: Instant) {
        self.plan_at = Some(now.after_ms(PLAN_SETTLE_MS));
    }

    /// Spreads the sectors over the members, unless sectors are moving: one plan at a time.
    fn plan_when_due(&mut self, now: Now, next: &mut Table) {
        if self.plan_at.is_none_or(|at| at > now.mono) {
            return;
        }
        if next.is_moving() {
            // Try again until the moves have finished.
            return self.plan_soon(now.mono);
        }
        self.plan_at = None;
        let first = !next.is_serving();
        if first && next.eligible().count() < usize::from(next.members_min) {
            return log::info!("waiting for members: {} of {}", next.eligible().count(), next.members_min);
        }
        if !first && self.may_come(now.mono) {
            self.plan_at = Some(self.known_at());
            return;
        }
        if !first && (self.is_successor_awaited(now.mono, next) || self.awaits_newcomer(now.mono, next)) {
            return self.plan_soon(now.mono);
        }
        // The first placement includes members that are away, since the cluster can serve without them.
        let placed = if first {
            Ok((outlook::placed(next, &BTreeSet::new()), BTreeSet::new()))
        } else {
            self.planned(now.mono, &self.table, next, |away| Ok(outlook::placed(next, away)))
        };
        let Ok((mut placed, mut left_out)) = placed else { return };
        left_out.extend(self.spare_weak_sectors(now.mono, next, &mut placed));
        if self.hold_back_joiners(now.mono, &placed, next) {
            return self.plan_soon(now.mono);
        }
        log::info!(
            "sectors are placed over {} members: {} copies move",
            placed.present().count(),
            placed.moves()
        );
        (*next, self.left_out) = (placed, left_out);
        if next.is_moving() {
            self.plan_soon(now.mono);
        }
    }
}

impl Machine for Manager {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let first = out.len();
        self.stay_awake(now.mono);
        self.count_silence(now.mono);
        match input {
            Input::Client { conn, request, message } => {
                self.on_client(now, ReplyAddress { conn, request, since: now.mono }, message, out);
            }
            Input::Node { conn, message } => self.on_node(now, conn, message, out),
            Input::Gone { conn } => {
                self.access_gone(now.mono, conn, out);
                self.gone(conn);
            }
            Input::Access(input) => self.on_access(now, input, out),
            Input::Upgrade(input) => self.on_upgrade(now.mono, input, out),
            Input::Disk(event) => self.on_disk(now, event, out),
            Input::Tick => {}
            Input::Stop => self.stopping = true,
        }
        self.settle_rivals(now.mono, out);
        self.work(now, out);
        // Check the competing joins again: `work` may have admitted a node whose directory or address another process
        // claims.
        self.settle_rivals(now.mono, out);
        self.answer_granted(now, out);
        self.answer_seals(now.mono, out);
        self.answer_flushes(now.mono, out);
        self.follow_members(now.mono, first, out);
        if self.stopping && self.storing.is_none() {
            out.push(Output::Stopped);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        let stored = self.granted.iter().filter(|wait| wait.epoch <= self.durable.0);
        let granted = stored.map(|wait| wait.until).min();
        let sealed = self.seal_holders.iter().map(seals::Holder::deadline).min();
        let flushed = self.flushes.iter().map(|flush| flush.fence.deadline()).min();
        [granted, sealed, flushed, self.next_table_at(), self.rivals_at()].into_iter().flatten().min()
    }
}
