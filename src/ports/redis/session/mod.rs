//! The sessions of a node's Redis clients: bytes in, jobs for the cluster, replies out in the order of their requests.
//!
//! ```text
//! bytes -> Decoder -> Call --on keys or a database--> Job ... Done --> Pipeline --> replies
//!                          '--any other, or inside MULTI--> answered here ------------^
//! ```
//! A session that cannot start its next request stops decoding, and soon its socket is no longer read. So a client that
//! asks faster than the cluster answers, or never reads, takes bounded memory.
//!
//! | file | owns |
//! |---|---|
//! | `state` | one connection's session, and what all sessions share |
//! | `serve`, `answer` | when a request may start; what becomes of its reply |
//! | `gather`, `trickle` | taking consecutive commands on keys together; waiting for the next one |
//! | `interleaved` | the MULTIs and PUBLISHes among gathered commands |
//! | `steps` | what `serve` and `gather` share: decoding a request, noting it, submitting its job |
//! | `access` | what a command needs of its caller; logins |
//! | `pipeline` | jobs in flight: which may overlap, and the order of their replies |
//! | `blocked` | a blocking command, until it has an element |
//! | `queues` | the blocked commands at each key: which pops with a push, and which polls |
//! | `loans` | a popped element, until the client has it |
//! | `redirect` | which commands of cluster clients get MOVED |
//! | `sentinel` | the master that Sentinel's clients are given, and its changes |
//! | `addresses` | where clients reach the other nodes |
//! | `multi` | MULTI's queue |
//! | `scripts` | finding the script of an EVAL or EVALSHA; SCRIPT |
//! | `commands` | the commands that need no cluster |
//! | `pubsub` | subscriptions, and the messages for them |
//! | `survey` | the commands that ask every node for its part |
//! | `tracking` | the keys that clients cache, and their invalidations |
//! | `activity` | counters, MONITOR's lines |
//! | `timing`, `slowlog` | the time for which each command has run; SLOWLOG |
//! | `figures` | the numbers of all nodes that INFO prints |
//! | `refusals` | counting the commands that a limit has refused |
//! | `noting` | the commands that the node's record of activity gets |
//! | `host` | what sessions ask of their node |

mod access;
mod activity;
mod addresses;
mod answer;
mod blocked;
mod commands;
mod figures;
mod gather;
mod host;
mod interleaved;
mod loans;
mod multi;
mod noting;
mod pipeline;
mod pubsub;
mod queues;
mod redirect;
mod refusals;
mod scripts;
mod sentinel;
mod serve;
mod slowlog;
mod state;
mod steps;
mod survey;
mod timing;
mod tracking;
mod trickle;

pub(crate) use access::{audit, audit_flush, audit_script, with_needs};
pub use activity::Metrics;
pub use host::{Host, Options, Order, SentinelOptions};
pub(super) use timing::command_in_words;

use super::resp::{Fault, encode};
use super::run::{Database, Done, Job, JobId};
use super::settle::Settlement;
use crate::limits::{REDIS_GROWTH_BYTES, REDIS_HELD_BYTES_MAX, REDIS_SPARED_BYTES};
use bytes::BytesMut;
use core::net::SocketAddr;
use gtstore_access::{Caller, Refusal};
use gtstore_protocol::limits::REQUESTS_PER_CONNECTION_PER_TURN;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::transport::{Delivery, Unsent};
use gtstore_protocol::types::{ConnId, Instant, Now, RequestId};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::hello::Login;
use gtstore_protocol::wire::local::{ChannelEvent, ChannelOrder, LocalRequest};
use gtstore_protocol::wire::peer::{Names, WaitNote};
use gtstore_values::reply::Reply;
use loans::Lender;
use pubsub::Readers;
use state::{Context, LoginState, Session, Shared, Stage};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tracking::Tracker;

const UNREAD: Reply = Reply::fixed_error(
    "ERR this subscriber has left too many messages unread, and has missed later ones; connect and subscribe again",
);

/// What is to be done with a session's connection, once its replies are queued.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ConnAction {
    /// Read more bytes.
    Read,
    /// Read more bytes, and have the client's kernel acknowledge the replies without a delay.
    Prompt,
    /// Read no bytes for now.
    Wait,
    /// Close the connection after the replies.
    End,
    /// Close the connection after the replies, or without them if the client does not read them soon.
    Dismiss,
    /// Close the connection at once.
    Close,
    /// Reset the connection, so that the replies that are on their way never arrive.
    Reset,
}

/// All sessions of a node.
///
/// In each turn the caller reports what happened, calls [`run`](Self::run) and hands on the jobs until nothing is left
/// to do, and ends with [`flush`](Self::flush).
#[derive(Debug)]
pub struct Sessions {
    sessions: BTreeMap<ConnId, Box<Session>>,
    shared: Shared,
    /// The sessions that have run in this turn.
    touched: Vec<ConnId>,
    /// Each session's [`Session::wake_at`].
    timers: BTreeSet<(Instant, ConnId)>,
    /// The sum of all sessions' [`Session::counted_bytes`].
    held_bytes: usize,
}

impl Sessions {
    #[must_use]
    pub fn new(options: Options, now: Instant) -> Self {
        let (sessions, touched, timers) = Default::default();
        Self { sessions, shared: Shared::new(options, now), touched, timers, held_bytes: 0 }
    }

    /// Lowers the caps on requests, unread messages, scripts and tracked keys to suit a memory budget.
    pub fn set_budget(&mut self, budget: Budget) {
        self.shared.budget = budget;
        self.shared.scripts.set_budget(budget);
        self.shared.tracker.budget = budget;
    }

    /// Takes the most connections that the port accepts, and how many it has turned away.
    pub fn set_admission(&mut self, (clients_max, rejected): (usize, u64)) {
        let traffic = &mut self.shared.figures.traffic;
        (traffic.clients_max, traffic.rejected) = (clients_max, rejected);
    }

    /// Plants a bug for the simulator.
    pub(crate) fn plant(&mut self, planted: Planted) {
        (self.shared.tracker.planted, self.shared.lender.planted) = (planted, planted);
    }

    /// A client at `peer` has connected to `local`. Without a `caller` it may do everything.
    pub fn open(
        &mut self,
        now: Instant,
        conn: ConnId,
        (peer, local): (SocketAddr, SocketAddr),
        caller: Option<Arc<Caller>>,
    ) {
        self.shared.last_id += 1;
        self.shared.activity.metrics.accepted += 1;
        let is_sentinel = self.shared.options.sentinel.is_at(local);
        let session =
            Session { caller, is_sentinel, ..Session::new(now, (conn, self.shared.last_id), peer, local) };
        self.sessions.insert(conn, Box::new(session));
    }

    /// Opens a session without a socket, for an HTTP request.
    pub(crate) fn open_visit(
        &mut self,
        now: Instant,
        conn: ConnId,
        database: Database,
        caller: Option<Arc<Caller>>,
    ) {
        let peer = caller.as_ref().map_or(SocketAddr::from(([0; 4], 0)), |caller| caller.line().peer);
        self.open(now, conn, (peer, self.shared.options.bound), caller);
        self.update(conn, |session| {
            (session.choices.database, session.choices.name) = (database, "http".to_owned());
            session.is_visit = true;
        });
    }

    /// Ends the session of an HTTP request. Commands that it has not started never run.
    /// `is_whole` says that the response has all their replies.
    pub(crate) fn end_visit(&mut self, conn: ConnId, is_whole: bool) {
        self.update(conn, |session| {
            if is_whole {
                session.loans.on_response();
            }
            session.drop_requests();
            session.stage = Stage::Killed;
        });
    }

    /// Whether Redis clients can connect.
    pub(crate) fn is_listening(&self) -> bool {
        self.shared.options.bound.port() != 0
    }

    /// The logins that sessions have asked for; `None` logs out. Each needs its [answer](Self::answer_login), unless
    /// its connection closes.
    pub fn take_logins(&mut self) -> impl Iterator<Item = (ConnId, Option<Login>)> {
        self.shared.logins.drain(..)
    }

    /// Answers a login. After a refusal the session keeps its caller.
    pub fn answer_login(&mut self, conn: ConnId, answer: Result<Arc<Caller>, Refusal>) {
        let Some(session) = self.sessions.get_mut(&conn).filter(|it| matches!(it.login, LoginState::Asked))
        else {
            return;
        };
        session.login = LoginState::Answered(answer.map(|caller| self.shared.set_caller(session, caller)));
        self.shared.wake(session);
    }

    /// Replaces the callers, after the access list has changed or a login has ended.
    pub fn renew_callers(&mut self, caller_of: impl Fn(ConnId) -> Option<Arc<Caller>>) {
        for (&conn, session) in &mut self.sessions {
            if let Some(caller) = caller_of(conn) {
                self.shared.set_caller(session, caller);
            }
        }
    }

    /// Takes bytes that have arrived on a connection.
    pub fn receive(&mut self, conn: ConnId, bytes: BytesMut) {
        self.shared.figures.traffic.bytes[0] += bytes.len() as u64;
        let planted = self.shared.lender.planted;
        self.update(conn, |session| {
            session.decoder.extend(bytes);
            if session.loans.on_input(!session.pipeline.is_empty() || session.blocked.is_some(), planted) {
                // The kernel is asked at the end of this turn. The new commands then share a batch with the releases.
                session.turn_requests = REQUESTS_PER_CONNECTION_PER_TURN;
            }
        });
    }

    /// Lets all clients go, because they may have gone on at another node. There, a late command would undo their newer
    /// writes, or pop an element that nobody gets. A session starts nothing more, and ends when its jobs have. Those
    /// that ask for the master stay, and so do subscribers while they can only listen.
    pub fn let_clients_go(&mut self) {
        for session in self.sessions.values_mut() {
            let only_listens = session.subscriber.only_listens(session.choices.protocol);
            session.is_spared = only_listens && !session.has_arrived() && !session.is_sentinel;
            if !(session.is_sentinel || session.is_spared) {
                session.is_let_go = true;
                self.shared.wake(session);
            }
        }
    }

    /// Whether a connection has ended, at least in the direction from its client.
    pub(super) fn has_left(&self, conn: ConnId) -> bool {
        conn != Lender::CONN && self.sessions.get(&conn).is_none_or(|session| session.has_hung_up)
    }

    /// A client sends no more. The requests that have arrived are still served.
    pub fn end_input(&mut self, conn: ConnId) {
        self.update(conn, |session| {
            session.has_hung_up = true;
            session.loans.on_end_of_input();
        });
    }

    /// Takes the messages that queue blocked commands at their keys' leaders. They must be sent before the jobs of the
    /// last [`run`](Self::run), so that no change is missed between a command's read of a key and its queueing.
    #[inline]
    pub fn take_wait_notes(&mut self) -> Option<Vec<WaitNote>> {
        Some(std::mem::take(&mut self.shared.waiters.notes)).filter(|notes| !notes.is_empty())
    }

    /// A client has caught up with its replies.
    pub fn drained(&mut self, conn: ConnId) {
        self.update(conn, |session| session.is_backed_up = false);
    }

    /// Takes the outcome of a finished job.
    pub fn finish(&mut self, done: Done) {
        if done.job_id.conn == Tracker::CONN {
            return self.shared.tracker.on_outcome(done.job_id.number, done.outcome);
        }
        if done.job_id.conn == Lender::CONN {
            let conn = self.shared.lender.on_released(done.job_id.number, done.outcome);
            return conn
                .into_iter()
                .for_each(|conn| self.update(conn, |session| session.loans.releasing -= 1));
        }
        self.update(done.job_id.conn, |session| {
            if let Some(pending) = session.pipeline.get_mut(done.job_id.number) {
                pending.timed.spent = done.spent;
                pending.spot = done.spot;
            }
            session.pipeline.finish(done.job_id.number, done.outcome);
        });
    }

    /// The pub/sub requests for the node, if there are any. Call this after each [`run`](Self::run).
    #[inline]
    pub fn take_orders(&mut self, now: Instant) -> Option<Vec<ChannelOrder>> {
        Some(self.shared.hub.take_orders(now)).filter(|orders| !orders.is_empty())
    }

    /// Takes the node's pub/sub events.
    pub fn on_channels(&mut self, events: Vec<ChannelEvent>) {
        self.shared.hub.on_events(events);
    }

    /// Tells the node of its announced batches that `have_ended`. Call this when the sessions have nothing left to do,
    /// so that those batches' messages are queued. Returns whether there was such a batch.
    #[inline]
    pub(super) fn end_batches(&mut self, have_ended: impl Fn(u64) -> bool) -> bool {
        self.shared.hub.end_batches(have_ended)
    }

    /// The next poll for the changes of tracked keys. Call this after each [`run`](Self::run), until there is none.
    #[inline]
    pub fn take_poll(&mut self) -> Option<LocalRequest> {
        self.shared.tracker.take_poll()
    }

    /// Takes a node's answer to such a poll.
    pub fn on_names(&mut self, now: Instant, request: RequestId, names: &Names) {
        self.shared.tracker.on_names(now, request, names);
    }

    /// A connection has closed. As in Redis, the requests that have arrived still run, unless the client had stopped
    /// reading.
    pub fn close(&mut self, conn: ConnId) {
        let is_memory_low = self.shared.is_memory_low;
        self.update(conn, |session| {
            if std::mem::take(&mut session.is_backed_up) || session.loans.are_stuck(is_memory_low) {
                session.drop_requests();
                if session.parked.is_some() {
                    session.stage = Stage::Killed;
                }
            }
            if matches!(session.login, LoginState::Asked) {
                session.login = LoginState::Answered(Err(Refusal::NoLogin));
            }
            session.has_hung_up = true;
        });
    }

    /// Lets each session go as far as it can. Returns the jobs that they have started.
    pub fn run(&mut self, now: Now, host: &dyn Host) -> impl Iterator<Item = (JobId, Job)> {
        while let Some(&(_, conn)) = self.timers.first().filter(|timer| timer.0 <= now.mono) {
            self.timers.pop_first();
            self.update(conn, |session| session.wake_at = None);
        }
        self.shared.figures.traffic.sample(now.mono);
        self.shared.tracker.advance(now.mono, host);
        self.poll_queues(now.mono, host);
        self.run_sessions(now, host);
        if self.shared.hub.has_events() {
            self.run_hub(now, host);
            self.run_sessions(now, host);
        }
        // This follows the sessions, so that a new subscriber's master is noted in the turn in which it has subscribed.
        if self.shared.switches.deadline().is_some_and(|due| due <= now.mono) {
            let Self { sessions, touched, shared: Shared { switches, options, activity, .. }, .. } = self;
            let mut readers = Readers { now: now.mono, sessions, touched, metrics: &mut activity.metrics };
            switches.look(host, options, &mut readers);
        }
        if self.shared.tracker.targets.deadline().is_some_and(|due| due <= now.mono) {
            let Self { sessions, touched, shared: Shared { hub, activity, tracker, .. }, .. } = self;
            let mut readers = Readers { now: now.mono, sessions, touched, metrics: &mut activity.metrics };
            tracker.targets.flush(&mut readers, hub);
        }
        self.shared.tracker.ask_leaders(&mut self.shared.jobs);
        self.shared.jobs.drain(..)
    }

    /// Finds out which replies with popped elements have reached their clients, by asking about their connections. Call
    /// this before each [`flush`](Self::flush).
    pub fn check_deliveries(&mut self, now: Instant, mut delivery: impl FnMut(ConnId) -> Delivery) {
        while let Some(conn) = self.shared.lender.unchecked.pop() {
            if let Some(session) = self.sessions.get_mut(&conn) {
                self.shared.lender.on_check(session, delivery(conn), now);
                self.shared.wake(session);
            }
        }
    }

    /// Gives out the verdicts on loans. Returns whether a pop has started since the last call.
    #[inline]
    pub(super) fn take_settlements(&mut self, take: impl FnMut(Settlement)) -> bool {
        self.shared.lender.settlements.drain(..).for_each(take);
        std::mem::take(&mut self.shared.lender.has_popped)
    }

    /// Whether a session has a loan on which it has not reached a verdict.
    pub(super) fn has_loans(&self) -> bool {
        self.shared.lender.has_loans()
    }

    /// Holds pops back while the node winds down, so that no new loans arise.
    #[inline]
    pub(super) fn wind_down(&mut self, is_winding_down: bool) {
        if std::mem::replace(&mut self.shared.lender.is_winding_down, is_winding_down) != is_winding_down {
            self.sessions.values_mut().for_each(|session| self.shared.wake(session));
        }
    }

    /// Counts elements that this node has had returned to a keyspace.
    pub(super) fn count_returned(&mut self, keyspace: &str, elements: u64) {
        self.shared.activity.metrics.count_returned(keyspace, elements);
    }

    /// Ends the turn. `send` takes a connection's replies, and returns how far behind the client is with reading.
    /// A session that is backed up starts nothing until it has [`drained`](Self::drained).
    pub fn flush(&mut self, mut send: impl FnMut(ConnId, &mut Writer, ConnAction) -> Unsent) {
        self.shared.hub.end_turn();
        self.shared.tracker.end_turn();
        self.feed_monitors();
        let mut touched = std::mem::take(&mut self.touched);
        for conn in touched.drain(..) {
            let Some(session) = self.sessions.get_mut(&conn) else { continue };
            let action = match session.stage {
                Stage::Open if session.wants_bytes(&self.shared) => ConnAction::Read,
                Stage::Open => ConnAction::Wait,
                Stage::Ended if session.loans.undelivered() > 0 => ConnAction::Wait,
                Stage::Ended => ConnAction::End,
                Stage::Dismissed => ConnAction::Dismiss,
                Stage::Killed if session.loans.needs_reset => ConnAction::Reset,
                Stage::Killed if session.loans.are_on_their_way() => ConnAction::Wait,
                Stage::Killed => ConnAction::Close,
            };
            let awaits_release =
                session.loans.releasing > 0 && !self.shared.lender.planted.is(Mutant::AnswerBeforeRelease);
            let is_held = ((session.subscriber.end_turn() || awaits_release) && session.stage == Stage::Open)
                || (session.stage == Stage::Killed && action != ConnAction::Close);
            let mut has_more = (session.has_used_turn() && !is_held)
                || (session.stage.drops_requests() && session.parked.is_some());
            (session.is_touched, session.turn_requests) = (false, 0);
            let is_kept = is_held || (session.corked_until.is_some() && session.stage == Stage::Open);
            let replies = if is_kept { &mut Writer::default() } else { &mut session.out };
            let is_prompt = action == ConnAction::Read
                && !session.is_visit
                && session.loans.need_prompt_ack(replies.len());
            let action = if is_prompt { ConnAction::Prompt } else { action };
            let (added, Unsent { bytes, is_backed_up }) = (replies.len(), send(conn, replies, action));
            session.unsent_bytes = bytes;
            self.shared.figures.traffic.bytes[1] += added as u64;
            session.loans.on_output(if action == ConnAction::Close { 0 } else { added });
            let is_over = session.stage != Stage::Open;
            if session.subscriber.overflows(added, bytes, session.out.len(), self.shared.budget) && !is_over {
                log::warn!(
                    "the Redis subscriber at {} is closed: it has not read {bytes} bytes",
                    session.peer
                );
                self.shared.activity.metrics.count_closed("unread", 1);
                encode(&UNREAD, session.choices.protocol, &mut session.out);
                (session.stage, has_more) = (Stage::Dismissed, true);
            }
            if std::mem::replace(&mut session.is_backed_up, is_backed_up) != is_backed_up || has_more {
                self.shared.wake(session);
            }
            // A closed session stays until its jobs have ended, so that they count against the caps, and until its
            // loans are settled.
            if is_over && session.pipeline.is_empty() && session.loans.is_empty() {
                self.remove(conn);
            }
        }
        self.touched = touched;
    }

    /// When [`run`](Self::run) next has work, if nothing else happens.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        if self.shared.runnable.is_empty() {
            let (Shared { hub, switches, tracker, .. }, timer) = (&self.shared, self.timers.first());
            [
                timer.map(|timer| timer.0),
                hub.deadline(),
                switches.deadline(),
                tracker.deadline(),
                self.shared.waiters.deadline(),
            ]
            .into_iter()
            .flatten()
            .min()
        } else {
            Some(Instant(0))
        }
    }

    /// The figures for `/metrics`.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        Metrics {
            connections: self.sessions.len(),
            subscribers: self.sessions.values().filter(|session| session.subscriber.is_subscribed()).count(),
            held_bytes: self.held_bytes,
            ..self.shared.activity.metrics.clone()
        }
    }

    /// Acts on the node's pub/sub events and surveys, as far as the turn allows.
    fn run_hub(&mut self, now: Now, host: &dyn Host) {
        loop {
            let Self { sessions, touched, shared: Shared { hub, activity, tracker, .. }, .. } = self;
            let mut readers = Readers { now: now.mono, sessions, touched, metrics: &mut activity.metrics };
            tracker.targets.node = host.id();
            let woken = hub.run(&mut readers, &mut tracker.targets);
            woken.iter().for_each(|&conn| self.update(conn, |_| ()));
            // A reply that has had its cue goes before the next message.
            self.run_sessions(now, host);
            if !self.answer_survey(now, host) && woken.is_empty() {
                return self.conclude_surveys(now, host);
            }
        }
    }

    fn run_sessions(&mut self, now: Now, host: &dyn Host) {
        while let Some(conn) = self.next_runnable() {
            // The session is taken out of the map, so that its commands can look at the other sessions.
            let Some(mut session) = self.sessions.remove(&conn) else { continue };
            self.serve(now, host, &mut session);
            self.sessions.insert(conn, session);
        }
    }

    fn next_runnable(&mut self) -> Option<ConnId> {
        while let Some(conn) = self.shared.tracker.take_woken() {
            self.update(conn, |_| ());
        }
        self.shared.runnable.pop_front()
    }

    fn update(&mut self, conn: ConnId, change: impl FnOnce(&mut Session)) {
        if let Some(session) = self.sessions.get_mut(&conn) {
            change(session);
            self.shared.wake(session);
        }
    }

    /// Removes a session that has no job in flight.
    fn remove(&mut self, conn: ConnId) {
        let Some(mut session) = self.sessions.remove(&conn) else { return };
        self.shared.hub.forget(&mut session);
        self.shared.tracker.on_close(&mut session);
        self.held_bytes -= session.counted_bytes;
        self.shared.waiters.forget(&mut session);
        self.shared.activity.monitors.remove(&conn);
        self.shared.switches.forget(session.local, conn);
        if let Some(at) = session.wake_at {
            self.timers.remove(&(at, conn));
        }
    }

    /// Runs one session, and updates its counted memory and its timer.
    fn serve(&mut self, now: Now, host: &dyn Host, session: &mut Session) {
        session.is_runnable = false;
        // Other caps shrink once the node's memory budget is below `BUDGET_BYTES_AMPLE`. The factor 2 keeps this one at
        // its full size down to half of that, so that a node with little memory still accepts a large request.
        let held_max = self.shared.budget.cap(2 * REDIS_HELD_BYTES_MAX).min(REDIS_HELD_BYTES_MAX);
        let (is_crowded, is_packed) = (self.held_bytes > held_max, self.held_bytes > 2 * held_max);
        self.shared.is_memory_low = self.held_bytes > held_max / 2;
        let mut cx = Context { now, host, session, others: &mut self.sessions, shared: &mut self.shared };
        let wake_at = serve::serve(&mut cx).into_iter().chain(cx.session.cork(now.mono));
        let wake_at = wake_at.chain(answer::held_until(&cx)).chain(loans::tend(&mut cx)).min();
        let held = cx.session.held();
        // A pipeline's full windows exceed `REDIS_GROWTH_BYTES`. The node has taken those bytes of its own accord, so
        // only what a session takes after memory has run low counts against it.
        let granted = if cx.shared.is_memory_low { cx.session.granted_bytes.min(held) } else { held };
        cx.session.granted_bytes = granted;
        let holds_much = held - granted > REDIS_GROWTH_BYTES
            || (is_packed && cx.session.decoder.held() > REDIS_SPARED_BYTES);
        if is_crowded && holds_much && held > cx.session.counted_bytes {
            serve::refuse(&mut cx, Fault::NoRoom);
        }
        self.held_bytes = self.held_bytes + held - std::mem::replace(&mut session.counted_bytes, held);
        // A timer is only moved to an earlier time. One that fires too early just runs the session, which then sets the
        // next.
        if let Some(at) = wake_at.filter(|&at| session.wake_at.is_none_or(|set| at < set)) {
            if let Some(set) = session.wake_at.replace(at) {
                self.timers.remove(&(set, session.conn));
            }
            self.timers.insert((at, session.conn));
        }
        session.touch(&mut self.touched);
    }

    /// Gives the turn's lines to the sessions in MONITOR. One that cannot keep up is closed.
    fn feed_monitors(&mut self) {
        if self.shared.activity.lines.is_empty() {
            return;
        }
        let lines = std::mem::take(&mut self.shared.activity.lines).into();
        for conn in &self.shared.activity.monitors {
            let Some(session) = self.sessions.get_mut(conn) else { continue };
            match session.is_backed_up {
                true => session.stage = Stage::Killed,
                false => session.out.shared(&lines),
            }
            session.touch(&mut self.touched);
        }
    }
}
