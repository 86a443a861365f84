//! The watches of a node's clients (`docs/design/watch.md`). Replicas report which keys have changed, and this node
//! reads them with ordinary gets.
//!
//! This file routes requests and replies to the watches, and shares each turn of the loop among them.
//!
//! | file | owns |
//! |---|---|
//! | `session` | one watch: its stages, resets and positions |
//! | `source` | how far one node's names have been read |
//! | `backlog` | the keys that wait to be read |
//! | `outbox` | the events that wait for the client |
//! | `position` | the bytes of a position |

mod backlog;
mod outbox;
pub(crate) mod position;
mod session;
pub(crate) mod source;
#[cfg(test)]
mod tests;

use crate::limits::{
    WATCH_LONG_STEPS_PER_TURN, WATCH_PAUSE_MS, WATCH_READS_MAX, WATCH_SPARED_BYTES_MAX, WATCH_STEPS_PER_TURN,
    WATCH_TOTAL_BYTES_MAX, WATCHES_MAX, WATCHES_PER_CONNECTION_MAX,
};
use gtstore_access::{Keys, Need};
use gtstore_node::{Isolation, Node};
use gtstore_protocol::limits::watch::WATCH_WAIT_MS;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{ConnId, Epoch, Instant, Now, RequestId};
use gtstore_protocol::wire::client::{DataReply, DataRequest, Rejection};
use gtstore_protocol::wire::local::{KeyPage, LocalRequest};
use gtstore_protocol::wire::peer::Names;
use gtstore_protocol::wire::watch::{Batch, Cause, Subject, WatchFrom, WatchReply};
use session::Session;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The bit that marks the request ids of watches. The next 31 bits hold the watch's serial number, and the low 32 bits
/// a counter.
const OF_WATCH: u64 = 1 << 63;

/// Identifies a watch by its client's connection and request id.
pub type Name = (ConnId, RequestId);

/// All watches of one node.
#[derive(Debug, Default)]
pub struct Watches {
    planted: Planted,
    pub(crate) budget: Budget,
    watches: BTreeMap<u32, Watch>,
    serials: BTreeMap<Name, u32>,
    last_serial: u32,
    /// The number of watches on each connection that has had any. `weight` is the memory of all watches, in bytes.
    counts: BTreeMap<ConnId, usize>,
    weight: usize,
    /// Watches that were requested but have not begun, because beginning one needs the node.
    arrived: BTreeMap<Name, (Subject, WatchFrom, Asked)>,
    /// The serial numbers of the watches that have work to do, in the order in which they are advanced.
    awake: VecDeque<u32>,
    timers: BTreeSet<(Instant, u32)>,
    /// Watches whose clients may be due a reply.
    ripe: BTreeSet<u32>,
    refusals: Vec<Reply>,
    seen: Seen,
    requests: Requests,
}

#[derive(Debug)]
struct Watch {
    name: Name,
    session: Session,
    asked: Option<Asked>,
    is_awake: bool,
    timer: Option<Instant>,
    counter: u32,
    weight: usize,
}

/// A client's request for the next batch.
#[derive(Clone, Copy, Debug)]
pub struct Asked {
    /// No events are sent before this time, because the user is over its rate limit.
    not_before: Instant,
    /// How long the client waits for events, in milliseconds, and when that ends.
    wait_ms: u32,
    until: Instant,
    /// Whether events carry digests instead of values. Only the request that begins a watch decides this.
    pub wants_digests: bool,
}

/// A reply for a client.
#[derive(Debug)]
pub struct Reply {
    /// The watch.
    pub name: Name,
    /// The keys that the client must be allowed to read; `None` if the reply shows no events.
    pub subject: Option<Arc<Subject>>,
    /// The reply.
    pub message: WatchReply,
}

/// The table's epoch and the state of the links to the nodes, as last checked. Every watch is advanced when they
/// change.
#[derive(Debug, Default)]
struct Seen {
    epoch: Epoch,
    links: Vec<Option<u32>>,
    look_at: Instant,
}

/// The watches' queued requests for the node, and the budget of steps that is left in this turn.
#[derive(Debug, Default)]
struct Requests {
    queued: VecDeque<LocalRequest>,
    reads: Vec<(RequestId, DataRequest)>,
    reads_in_flight: usize,
    turn_of: Instant,
    steps_left: usize,
    long_steps_left: usize,
}

/// What one watch may use while it is advanced: the node, the time, and the shared queue and budget of requests.
struct Turn<'a> {
    now: Instant,
    node: &'a Node,
    table: &'a Table,
    serial: u32,
    counter: &'a mut u32,
    requests: &'a mut Requests,
}

impl Asked {
    /// A request that arrives now, and may wait for `wait_ms`.
    #[must_use]
    pub fn new(now: Instant, wait_ms: u32, not_before: Option<Instant>) -> Self {
        let wait_ms = wait_ms.min(WATCH_WAIT_MS);
        let until = now.after_ms(wait_ms.into());
        Self { not_before: not_before.unwrap_or(now), wait_ms, until, wants_digests: false }
    }
}

/// The right that a watch needs.
#[must_use]
pub fn need_of(Subject { keyspace, keys }: &Subject) -> Need<'_> {
    Need::Read(if keys.is_prefix {
        Keys::Prefix(keyspace, &keys.bytes)
    } else {
        Keys::One(keyspace, &keys.bytes)
    })
}

fn refusal(reason: Rejection) -> WatchReply {
    let cause = if reason == Rejection::UnknownKeyspace { Cause::UnknownKeyspace } else { Cause::Invalid };
    WatchReply::Refused { cause, text: reason.to_string() }
}

impl Watches {
    /// A node without watches.
    #[must_use]
    pub fn new(planted: Planted) -> Self {
        Self { planted, ..Self::default() }
    }

    /// The number of watches that have begun.
    #[must_use]
    pub fn count(&self) -> usize {
        self.watches.len()
    }

    /// Whether the watch has begun.
    #[must_use]
    pub fn has(&self, name: Name) -> bool {
        self.serials.contains_key(&name)
    }

    /// Whether a reply of the node is for a watch.
    #[inline]
    #[must_use]
    pub fn owns(request: RequestId) -> bool {
        request.0 & OF_WATCH != 0
    }

    /// A client wants a watch's next batch. A new watch begins at `from`.
    pub fn ask(&mut self, name: Name, (subject, from): (Subject, WatchFrom), asked: Asked) {
        match self.serials.get(&name).copied() {
            Some(serial) => self.wake(serial, |watch| watch.asked = Some(asked)),
            None => drop(self.arrived.insert(name, (subject, from, asked))),
        }
    }

    /// Forgets a watch.
    pub fn end(&mut self, name: Name) {
        self.arrived.remove(&name);
        let Some(serial) = self.serials.remove(&name) else { return };
        let Some(watch) = self.watches.remove(&serial) else { return };
        watch.timer.inspect(|&at| _ = self.timers.remove(&(at, serial)));
        self.counts.entry(name.0).and_modify(|count| *count -= 1);
        self.weight -= watch.weight;
    }

    /// Forgets the watches of a connection.
    pub fn close(&mut self, conn: ConnId) {
        let range = (conn, RequestId(0))..=(conn, RequestId(u64::MAX));
        let begun = self.serials.range(range.clone()).map(|(name, _)| *name);
        let names: Vec<Name> = begun.chain(self.arrived.range(range).map(|(name, _)| *name)).collect();
        names.into_iter().for_each(|name| self.end(name));
        self.counts.remove(&conn);
        self.refusals.retain(|reply| reply.name.0 != conn);
    }

    /// The node has answered a get.
    pub fn on_read(&mut self, now: Now, request: RequestId, reply: &DataReply) {
        self.requests.reads_in_flight = self.requests.reads_in_flight.saturating_sub(1);
        self.wake(serial_of(request), |watch| watch.session.on_read(now, request, reply));
    }

    /// The node has answered a scan.
    pub fn on_page(&mut self, now: Instant, request: RequestId, page: Result<KeyPage, Rejection>) {
        self.wake(serial_of(request), |watch| watch.session.on_page(now, request, page));
    }

    /// Handles a node's answer to a watch's poll for changed keys.
    pub fn on_names(&mut self, now: Instant, request: RequestId, names: &Names) {
        self.wake(serial_of(request), |watch| watch.session.on_names(now, request, names));
    }

    fn wake(&mut self, serial: u32, change: impl FnOnce(&mut Watch)) {
        let Some(watch) = self.watches.get_mut(&serial) else { return };
        change(watch);
        if !std::mem::replace(&mut watch.is_awake, true) {
            self.awake.push_back(serial);
        }
    }

    /// Lets the watches go on until they have a request for the node, or nothing is left to do in this turn.
    #[inline]
    pub fn advance(&mut self, now: Instant, node: &Node) -> Option<LocalRequest> {
        if self.requests.queued.is_empty() && !(self.watches.is_empty() && self.arrived.is_empty()) {
            match node.serving_table() {
                Ok(_) if node.has_left() => self.turn_away(Isolation::Left.to_string()),
                Ok(table) => self.step_all(now, node, table),
                Err(reason) => self.turn_away(reason.to_string()),
            }
        }
        self.requests.queued.pop_front()
    }

    fn step_all(&mut self, now: Instant, node: &Node, table: &Table) {
        let requests = &mut self.requests;
        if std::mem::replace(&mut requests.turn_of, now) != now {
            requests.steps_left = WATCH_STEPS_PER_TURN;
            requests.long_steps_left = WATCH_LONG_STEPS_PER_TURN;
        }
        while let Some((name, (subject, from, asked))) = self.arrived.pop_first() {
            match self.begin(name.0, (subject, &from), (table, now)) {
                Ok(session) => self.add(Watch {
                    name,
                    session: session.begun_by(&asked),
                    asked: Some(asked),
                    is_awake: false,
                    timer: None,
                    counter: 0,
                    weight: 0,
                }),
                Err(message) => self.refusals.push(Reply { name, subject: None, message }),
            }
        }
        if self.seen.look(now, node, table) {
            let serials: Vec<u32> = self.watches.keys().copied().collect();
            serials.into_iter().for_each(|serial| self.wake(serial, |_| {}));
        }
        while let Some(&(at, serial)) = self.timers.first().filter(|timer| timer.0 <= now) {
            self.timers.remove(&(at, serial));
            self.wake(serial, |watch| watch.timer = None);
        }
        while self.requests.steps_left > 0
            && let Some(serial) = self.awake.pop_front()
        {
            self.requests.steps_left -= 1;
            self.step(serial, now, node, table);
        }
        let Requests { queued, reads, .. } = &mut self.requests;
        queued.extend((!reads.is_empty()).then(|| LocalRequest::Data(std::mem::take(reads))));
    }

    fn begin(
        &self,
        conn: ConnId,
        (subject, from): (Subject, &WatchFrom),
        at: (&Table, Instant),
    ) -> Result<Session, WatchReply> {
        if self.watches.len() >= WATCHES_MAX || self.counts.get(&conn) >= Some(&WATCHES_PER_CONNECTION_MAX) {
            let text = format!(
                "a node takes {WATCHES_MAX} watches, and {WATCHES_PER_CONNECTION_MAX} of one connection; watch a \
                 prefix, or use another node"
            );
            return Err(WatchReply::Refused { cause: Cause::TooMany, text });
        }
        Session::new(subject, from, at, self.planted)
    }

    fn add(&mut self, watch: Watch) {
        loop {
            self.last_serial = (self.last_serial + 1) % (1 << 31);
            if !self.watches.contains_key(&self.last_serial) {
                break;
            }
        }
        *self.counts.entry(watch.name.0).or_default() += 1;
        self.serials.insert(watch.name, self.last_serial);
        self.watches.insert(self.last_serial, watch);
        self.wake(self.last_serial, |_| {});
    }

    fn step(&mut self, serial: u32, now: Instant, node: &Node, table: &Table) {
        let Some(watch) = self.watches.get_mut(&serial) else { return };
        watch.is_awake = false;
        let mut turn =
            Turn { now, node, table, serial, counter: &mut watch.counter, requests: &mut self.requests };
        if let Err(message) = watch.session.step(&mut turn) {
            return self.refuse(serial, message);
        }
        let weight = watch.session.weight();
        self.weight = self.weight + weight - std::mem::replace(&mut watch.weight, weight);
        if self.weight > self.budget.cap(WATCH_TOTAL_BYTES_MAX)
            && weight > WATCH_SPARED_BYTES_MAX
            && watch.asked.is_none()
        {
            let name = watch.name;
            return self.end(name);
        }
        let mut timer = watch.session.deadline(now);
        if let Some(Asked { not_before, until, .. }) = watch.asked {
            let due = if watch.session.has_events() { not_before.min(until) } else { until };
            match due <= now {
                true => drop(self.ripe.insert(serial)),
                false => timer = timer.into_iter().chain([due]).min(),
            }
        }
        if timer != watch.timer {
            watch.timer.inspect(|&at| _ = self.timers.remove(&(at, serial)));
            self.timers.extend(timer.map(|at| (at, serial)));
            watch.timer = timer;
        }
    }

    /// Ends a watch. A client that is not waiting asks again with its position, and learns the reason then.
    fn refuse(&mut self, serial: u32, message: WatchReply) {
        let Some(&Watch { name, asked, .. }) = self.watches.get(&serial) else { return };
        self.refusals.extend(asked.map(|_| Reply { name, subject: None, message }));
        self.end(name);
    }

    /// Ends all watches with "unavailable", so that their clients move to another node.
    fn turn_away(&mut self, why: String) {
        let message = WatchReply::Unavailable(why);
        let arrived = std::mem::take(&mut self.arrived).into_keys();
        self.refusals.extend(arrived.map(|name| Reply { name, subject: None, message: message.clone() }));
        while let Some(&serial) = self.watches.keys().next() {
            self.refuse(serial, message.clone());
        }
    }

    /// Takes the replies to send at the end of a turn.
    pub fn take_replies(&mut self, now: Instant) -> Vec<Reply> {
        let mut replies = std::mem::take(&mut self.refusals);
        while let Some(serial) = self.ripe.pop_first() {
            let is_cut_off = self.seen.is_cut_off();
            self.wake(serial, |watch| {
                let Some(asked) = watch.asked.take() else { return };
                let batch =
                    if now < asked.not_before { Batch::default() } else { watch.session.take_batch(now) };
                let (subject, message) =
                    (watch.session.subject.clone(), WatchReply::Batch(Batch { is_cut_off, ..batch }));
                replies.push(Reply { name: watch.name, subject: Some(subject), message });
            });
        }
        replies
    }

    /// When the next turn must begin.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        if !self.arrived.is_empty() || !(self.awake.is_empty() || self.watches.is_empty()) {
            return Some(Instant(0));
        }
        let look_at = (!self.watches.is_empty()).then_some(self.seen.look_at);
        look_at.into_iter().chain(self.timers.first().map(|timer| timer.0)).min()
    }
}

fn serial_of(request: RequestId) -> u32 {
    ((request.0 & !OF_WATCH) >> 32) as u32
}

impl Seen {
    /// Checks the epoch and the links again if that is due, and returns whether they have changed.
    fn look(&mut self, now: Instant, node: &Node, table: &Table) -> bool {
        if now < self.look_at && table.epoch == self.epoch {
            return false;
        }
        let links: Vec<_> = table.present().map(|(member, _)| node.link_to(member)).collect();
        let has_changed = table.epoch != self.epoch || links != self.links;
        *self = Self { epoch: table.epoch, links, look_at: now.after_ms(WATCH_PAUSE_MS) };
        has_changed
    }

    fn is_cut_off(&self) -> bool {
        2 * self.links.iter().flatten().count() < self.links.len()
    }
}

impl Turn<'_> {
    fn next_request(&mut self) -> RequestId {
        *self.counter = self.counter.wrapping_add(1);
        RequestId(OF_WATCH | u64::from(self.serial) << 32 | u64::from(*self.counter))
    }

    fn ask(&mut self, request: LocalRequest) {
        self.requests.queued.push_back(request);
    }

    /// Takes one expensive step, such as scanning a page of keys, from the budget for this turn of the event loop.
    /// Returns false if none is left.
    fn take_long_step(&mut self) -> bool {
        let left = self.requests.long_steps_left.checked_sub(1);
        left.map(|left| self.requests.long_steps_left = left).is_some()
    }

    fn may_read(&self) -> bool {
        self.requests.reads_in_flight < WATCH_READS_MAX
    }

    fn read(&mut self, id: RequestId, request: DataRequest) {
        self.requests.reads_in_flight += 1;
        self.requests.reads.push((id, request));
    }
}
