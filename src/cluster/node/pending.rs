//! The bounded table of work in flight: one row for each request, batch, bulk message or disk read.
//!
//! The table hands out ids, keeps the timers, and counts the rows that a client waits for. The state of the work stays
//! with the row's [`Owner`], to which the node passes each [`Event`]. An id carries a generation, so a late or
//! duplicate reply to a row that has ended finds nothing.

use super::io::Lane;
use gtstore_engine::Loaded;
use gtstore_protocol::types::{Fence, Instant, NodeId, RequestId};
use gtstore_protocol::wire::client::Rejection;
use gtstore_protocol::wire::peer::PeerReply;
use std::collections::BTreeSet;

/// A row of the table: slot and generation. It is also the request id of the row's messages to peers. The default
/// names no row.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct RowId {
    slot: u32,
    generation: u32,
}

/// The part of the node that handles a row's events.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Owner {
    /// A client's request that this node forwards or coordinates.
    Requests,
    /// The requests and proposals of strong keyspaces.
    Strong,
    /// A transaction that this node coordinates or finishes.
    Transactions,
    /// A peer's read of the local copy.
    Replica,
    /// Background work.
    Upkeep(Task),
    /// A wait for values from the disk, on behalf of one of the others.
    Disk,
}

/// The kinds of background work that have rows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Task {
    /// Streaming a sector to a new owner.
    Transfer,
    /// Reading a page for a backup.
    Backup,
    /// Delivering hints.
    Handoff,
    /// Comparing copies with another owner.
    Compare,
    /// Serving objects to an owner that compares its copies with ours.
    Fetch,
    /// Leading a round that reaps tombstones.
    Reap,
}

/// What can happen to a request or other work in the pending table.
#[derive(Debug)]
pub enum Event {
    /// A peer replied to a message with the row's id.
    Reply(NodeId, PeerReply),
    /// No more replies will come from this peer on this lane. Sent to every row.
    Lost(NodeId, Lane),
    /// The row's local write is durable.
    Durable,
    /// The values that the row needs were read from the disk, or could not be.
    Loaded(Result<Loaded, Rejection>),
    /// A newer table was adopted. Sent to every row.
    TableChanged,
    /// The row's timer has fired.
    Due,
}

/// What the table knows of a row between two events.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    /// When the row's timer fires.
    pub until: Instant,
    /// Set while a client awaits the answer: the bytes that must be stored before the answer.
    pub owed_bytes: Option<usize>,
    /// Set if the request runs a quorum: the reaping fence under which it read the objects that it holds. No tombstone
    /// is reaped under a later fence until it has ended.
    pub fence: Option<Fence>,
    /// The number of requests in the row. Caps count these, so a batch counts as much as its requests would alone.
    pub requests: usize,
}

#[derive(Debug)]
pub struct Pending {
    slots: Vec<Slot>,
    free: Vec<u32>,
    timers: BTreeSet<(Instant, RowId)>,
    /// The cap on the requests that a client waits for. `others_max` caps all other requests.
    owed_max: usize,
    others_max: usize,
    owed: usize,
    others: usize,
    owed_bytes: usize,
    /// The number of rows that deliver hints.
    deliveries: usize,
    /// A planted bug: ids are used again.
    reuse_ids: bool,
}

#[derive(Debug, Default)]
struct Slot {
    generation: u32,
    /// None while the slot is free.
    owner: Option<Owner>,
    timer: Option<Instant>,
    owed_bytes: Option<usize>,
    fence: Option<Fence>,
    requests: usize,
    transit: Option<Box<Transit>>,
}

/// The links on which a row's message and its replies travel. The row's timeout counts from when they last had a
/// backlog.
#[derive(Debug)]
pub struct Transit {
    pub peers: Vec<NodeId>,
    pub lane: Lane,
    pub timeout_ms: u64,
}

impl RowId {
    /// A small number that no other live row has, to index a vector with.
    pub fn index(self) -> usize {
        self.slot as usize
    }
}

impl From<RowId> for RequestId {
    fn from(id: RowId) -> Self {
        RequestId(u64::from(id.generation) << 32 | u64::from(id.slot))
    }
}

impl From<RequestId> for RowId {
    fn from(id: RequestId) -> Self {
        // Each half of the u64 fits a u32, so the casts lose nothing.
        Self { slot: (id.0 & 0xffff_ffff) as u32, generation: (id.0 >> 32) as u32 }
    }
}

impl Wait {
    /// The state of a row that only has a timer.
    pub fn until(until: Instant) -> Self {
        Self { until, owed_bytes: None, fence: None, requests: 1 }
    }
}

impl Pending {
    pub fn new(owed_max: usize, others_max: usize, reuse_ids: bool) -> Self {
        let (slots, free, timers) = Default::default();
        Self {
            slots,
            free,
            timers,
            owed_max,
            others_max,
            owed: 0,
            others: 0,
            owed_bytes: 0,
            deliveries: 0,
            reuse_ids,
        }
    }

    /// Adds a row. It has no timer before [`wait`](Self::wait) is called.
    pub fn begin(&mut self, owner: Owner) -> RowId {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot { generation: 1, ..Slot::default() });
            u32::try_from(self.slots.len() - 1).unwrap_or(u32::MAX)
        });
        let entry = &mut self.slots[slot as usize];
        entry.owner = Some(owner);
        self.deliveries += usize::from(owner == Owner::Upkeep(Task::Handoff));
        RowId { slot, generation: entry.generation }
    }

    /// Ends a row, if it exists, and begins another in its place. Replies to the old id then find nothing.
    pub fn renew(&mut self, id: RowId, owner: Owner) -> RowId {
        self.end(id);
        self.begin(owner)
    }

    /// Records what a row waits for, in place of what it waited for before.
    pub fn wait(&mut self, id: RowId, wait: Wait) {
        let Some(slot) = self.slot_mut(id) else { return };
        (slot.fence, slot.transit) = (wait.fence, None);
        let timer = slot.timer.replace(wait.until);
        let owed_before = std::mem::replace(&mut slot.owed_bytes, wait.owed_bytes);
        let requests_before = std::mem::replace(&mut slot.requests, wait.requests);
        self.count((requests_before, owed_before), (wait.requests, wait.owed_bytes));
        if timer != Some(wait.until) {
            timer.map(|at| self.timers.remove(&(at, id)));
            self.timers.insert((wait.until, id));
        }
    }

    /// Like [`wait`](Self::wait), for a row that awaits replies and has a timeout that follows their links.
    pub fn wait_in_transit(&mut self, id: RowId, transit: Transit, since: Instant) {
        self.wait(id, Wait::until(since.after_ms(transit.timeout_ms)));
        if let Some(slot) = self.slot_mut(id) {
            slot.transit = Some(Box::new(transit));
        }
    }

    /// Takes the links that a row's timeout follows, if it does.
    pub fn take_transit(&mut self, id: RowId) -> Option<Transit> {
        self.slot_mut(id)?.transit.take().map(|transit| *transit)
    }

    /// Ends a row: its id will never find anything again.
    pub fn end(&mut self, id: RowId) {
        // Skip generation 0, which is reserved for the default id that names no row.
        let generation = id.generation.wrapping_add(u32::from(!self.reuse_ids)).max(1);
        let Some(slot) = self.slot_mut(id) else { return };
        let ended = std::mem::replace(slot, Slot { generation, ..Slot::default() });
        ended.timer.map(|at| self.timers.remove(&(at, id)));
        self.count((ended.requests, ended.owed_bytes), (0, None));
        self.deliveries -= usize::from(ended.owner == Some(Owner::Upkeep(Task::Handoff)));
        self.free.push(id.slot);
    }

    /// The next row whose timer has fired. Its owner must end it or have it wait again.
    pub fn pop_due(&mut self, now: Instant) -> Option<RowId> {
        self.next_wake().filter(|&at| at <= now)?;
        let (_, id) = self.timers.pop_first()?;
        self.slot_mut(id)?.timer = None;
        Some(id)
    }

    /// The owner of a row; none once it has ended.
    pub fn owner(&self, id: RowId) -> Option<Owner> {
        self.slots.get(id.index()).filter(|slot| slot.generation == id.generation)?.owner
    }

    /// When the first timer fires.
    pub fn next_wake(&self) -> Option<Instant> {
        self.timers.first().map(|timer| timer.0)
    }

    /// The number of rows.
    #[cfg(test)]
    pub fn rows(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    /// The number of requests that a client waits for.
    pub fn owed(&self) -> usize {
        self.owed
    }

    /// The bytes that the requests which clients wait for must store before they answer.
    pub fn owed_bytes(&self) -> usize {
        self.owed_bytes
    }

    /// Whether hints are on their way to another node.
    pub fn is_delivering(&self) -> bool {
        self.deliveries > 0
    }

    /// Whether the requests that no client waits for have reached half of their cap.
    pub fn is_crowded(&self) -> bool {
        self.others >= self.others_max / 2
    }

    /// Whether one of the two caps is reached.
    pub fn is_full(&self) -> bool {
        self.owed >= self.owed_max || self.others >= self.others_max
    }

    /// All rows, in slot order. Walks the table, so it is for rare events: a lost link, a new table.
    pub fn ids(&self) -> Vec<RowId> {
        let used = self.slots.iter().zip(0..).filter(|(entry, _)| entry.owner.is_some());
        used.map(|(entry, slot)| RowId { slot, generation: entry.generation }).collect()
    }

    /// The oldest fence under which a running quorum read its objects; none if no quorum runs. Walks the table.
    pub fn oldest_fence(&self) -> Option<Fence> {
        self.slots.iter().filter_map(|slot| slot.fence).min()
    }

    /// Updates the totals when a row's requests and owed bytes change.
    fn count(&mut self, before: (usize, Option<usize>), after: (usize, Option<usize>)) {
        *(if before.1.is_some() { &mut self.owed } else { &mut self.others }) -= before.0;
        *(if after.1.is_some() { &mut self.owed } else { &mut self.others }) += after.0;
        self.owed_bytes = self.owed_bytes + after.1.unwrap_or(0) - before.1.unwrap_or(0);
    }

    fn slot_mut(&mut self, id: RowId) -> Option<&mut Slot> {
        self.slots.get_mut(id.index()).filter(|slot| slot.owner.is_some() && slot.generation == id.generation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWED: Wait = Wait { until: Instant(10), owed_bytes: Some(5), fence: None, requests: 1 };

    fn add(pending: &mut Pending, wait: Wait) -> RowId {
        let id = pending.begin(Owner::Requests);
        pending.wait(id, wait);
        id
    }

    #[test]
    fn a_late_reply_finds_nothing_rather_than_another_row() {
        let mut pending = Pending::new(2, 2, false);
        let first = add(&mut pending, OWED);
        assert_eq!(pending.owner(RowId::default()), None);
        pending.end(first);
        let second = add(&mut pending, OWED);
        assert_eq!((pending.owner(first), pending.owner(second)), (None, Some(Owner::Requests)));
        assert_eq!(RowId::from(RequestId::from(second)), second);
    }

    #[test]
    fn timers_fire_in_order_and_once() {
        let mut pending = Pending::new(8, 8, false);
        let ids = [30, 10, 20].map(|at| add(&mut pending, Wait::until(Instant(at))));
        assert_eq!(pending.next_wake(), Some(Instant(10)));
        assert_eq!([(); 3].map(|()| pending.pop_due(Instant(20))), [Some(ids[1]), Some(ids[2]), None]);
        assert_eq!(pending.rows(), 3);
    }

    #[test]
    fn rows_that_a_client_waits_for_are_counted_until_they_answer_or_end() {
        let mut pending = Pending::new(8, 8, false);
        let ids = [(); 3].map(|()| add(&mut pending, OWED));
        assert_eq!((pending.owed(), pending.owed_bytes()), (3, 15));
        pending.wait(ids[0], Wait::until(Instant(10)));
        pending.end(ids[0]);
        assert_eq!(pending.owed(), 2);
        pending.end(ids[1]);
        pending.end(ids[1]);
        assert_eq!((pending.owed(), pending.owed_bytes(), pending.rows()), (1, 5, 1));
    }

    #[test]
    fn a_row_holds_its_fence_back_until_it_ends() {
        let mut pending = Pending::new(8, 8, false);
        let ids = [Some(4), Some(3), None].map(|at| add(&mut pending, Wait { fence: at.map(Fence), ..OWED }));
        assert_eq!(pending.oldest_fence(), Some(Fence(3)));
        pending.end(ids[1]);
        assert_eq!(pending.oldest_fence(), Some(Fence(4)));
        pending.end(ids[0]);
        assert_eq!(pending.oldest_fence(), None);
    }

    #[test]
    fn rows_that_have_answered_count_against_a_cap_of_their_own() {
        let mut pending = Pending::new(1, 2, false);
        assert!(!pending.is_full());
        let id = add(&mut pending, OWED);
        assert!(pending.is_full());
        pending.wait(id, Wait::until(Instant(10)));
        assert!(!pending.is_full());
        pending.wait(id, Wait { requests: 2, ..Wait::until(Instant(10)) });
        assert!(pending.is_full(), "a batch counts as its members");
    }
}
