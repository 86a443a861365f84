//! The client's state machine: finds the cluster, routes calls, retries them and reports their outcome.
//!
//! [`Client`] owns all state of calls in flight. It must never change the operation id of a write that may have been
//! applied, complete a call twice, or report an unknown outcome as known. The shell and the simulator drive it.
//!
//! Reading order: `check` (calls rejected locally), `row` (a call in flight), this file (inputs), `place`
//! (choosing a server and sending), `answer` (replies), `route` and `servers` (what is known about the
//! cluster), `budget` (retries), `time` (the clock for deadlines), `names` (operation ids), `stamps`, `strong`,
//! `bundle` (many puts in one request).
//!
//! Import and export turn on [`Client::insist`]: their calls are retried for ten seconds while nodes are down or
//! overloaded, a write under its original operation id. A call that is refused for load is retried for as long as
//! others are served. No user is waiting for any single one of those calls.
//!
//! [`crate::client`] states the rules for all other retries.

mod answer;
mod budget;
mod bundle;
mod check;
mod names;
mod place;
mod route;
mod row;
mod servers;
mod stamps;
mod strong;
#[cfg(test)]
mod tests;
mod time;

use super::error::{CHECK_ADDRESS, Error, ErrorKind, Intent};
use super::io::{Call, CallId, Input, Item, Outcome, Output, Routing, ServerId, Target};
use crate::clock::HybridClock;
use crate::limits::tls::PASSWORD_WELCOME_MS;
use crate::limits::{CLIENT_BYTES_MAX, CLIENT_CALLS_MAX, CLIENT_HOP_MS, REQUEST_TTL_MS, REQUEST_TTL_MS_MAX};
use crate::machine::Machine;
use crate::types::{ClientId, ClusterId, Instant, Now, OpId, RequestId, Stamp};
use crate::version::{Content, Context};
use crate::wire::client::{Rejection, Request, Terms, Write};
use crate::wire::hello::{Server, clusters_meet};
use budget::{Budget, Jitter};
use bundle::Bundles;
use names::Names;
use route::Route;
use row::{Applied, Job, Left, Owner, Patience, Phase, Row, RowId, Trouble};
use servers::{Dial, Link, Servers};
use stamps::Corrections;
use std::collections::{BTreeMap, BTreeSet};
use time::CallTime;

/// The settings of a [`Client`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The client's identity: 128 random bits, never used by another client.
    pub id: ClientId,
    /// The first addresses to contact, as `HOST:PORT`: managers, nodes, or both. Tried in this order.
    pub seeds: Vec<String>,
    /// How the client chooses a node for each request.
    pub routing: Routing,
    /// The default timeout of a call in milliseconds; 0 means 2 seconds.
    pub ttl_ms: u32,
    /// Seeds the random jitter of retries. Use a different number for each client.
    pub seed: u64,
}

/// The client as a state machine without I/O, for programs that run their own event loop.
///
/// Pass each [`Input`] to [`Machine::handle`] and carry out the [`Output`]s in order. Pass [`Input::Tick`] when
/// [`Machine::deadline`] is reached.
#[derive(Debug)]
pub struct Client {
    options: Options,
    clock: HybridClock,
    time: CallTime,
    jitter: Jitter,
    budget: Budget,
    /// The cluster that this client belongs to. It is fixed once known, so that two clusters are never mixed. See
    /// [`Client::belong_to`].
    cluster_id: ClusterId,
    seeds: Vec<ServerId>,
    servers: Servers,
    route: Route,
    rows: BTreeMap<RowId, Row>,
    /// For each request that awaits a reply, the id of the call in progress (row) that sent it.
    sent: BTreeMap<RequestId, RowId>,
    /// The next timer of each call in progress, ordered by time.
    timers: BTreeSet<(Instant, RowId)>,
    bytes: usize,
    last_row: u64,
    last_request: u64,
    names: Names,
    /// The names of the keyspaces that replies have shown to be strong.
    strong: BTreeSet<String>,
    corrections: Corrections,
    bundles: Bundles,
    number: u32,
    insists: bool,
    /// When a read or write last got its result.
    served_at: Instant,
    load_refusals: u64,
    yields: bool,
    is_patient: bool,
}

/// How long a call is retried after [`Client::insist`], in milliseconds from its start. By then the cluster has
/// detected which nodes are down and uses fallbacks for them.
const INSIST_MS: u64 = 10_000;
/// The shortest pause before each retry within [`INSIST_MS`], in milliseconds. Jitter adds up to as much again.
const INSIST_REST_MS: u64 = 500;

impl Client {
    /// Creates a client. It contacts no server before the first call.
    #[must_use]
    pub fn new(mut options: Options) -> Self {
        if options.ttl_ms == 0 {
            options.ttl_ms = REQUEST_TTL_MS;
        }
        let mut servers = Servers::new(options.ttl_ms);
        let seeds = options.seeds.iter().map(|addr| servers.id_of(addr)).collect();
        Self {
            clock: HybridClock::default(),
            time: CallTime::default(),
            jitter: Jitter::new(options.seed),
            budget: Budget::default(),
            cluster_id: ClusterId(0),
            seeds,
            servers,
            route: Route::new(options.routing),
            rows: BTreeMap::new(),
            sent: BTreeMap::new(),
            timers: BTreeSet::new(),
            bytes: 0,
            last_row: 0,
            last_request: 0,
            names: Names::new(options.id),
            strong: BTreeSet::new(),
            corrections: Corrections::default(),
            bundles: Bundles::default(),
            number: 0,
            insists: false,
            served_at: Instant(0),
            load_refusals: 0,
            yields: false,
            is_patient: false,
            options,
        }
    }

    /// The number of unfinished calls, including the client's own requests for contacts or a table.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.rows.len() + self.bundles.calls - self.bundles.in_flight()
    }

    /// The short display number that the cluster gave this client; 0 before the first contact.
    #[must_use]
    pub fn number(&self) -> u32 {
        self.number
    }

    /// Whether one of the seed addresses may be a manager. It is false once all of them have turned out to be storage
    /// nodes.
    #[must_use]
    pub fn has_manager(&self) -> bool {
        self.managers().next().is_some()
    }

    /// How many attempts have been refused because the cluster was too busy, or the user was over its rate limit.
    #[doc(hidden)]
    #[must_use]
    pub fn load_refusals(&self) -> u64 {
        self.load_refusals
    }

    /// Sets whether new calls are retried for [`INSIST_MS`] while nodes are down or overloaded. For import and
    /// export, which can wait longer than an interactive user. Returns the previous setting.
    #[doc(hidden)]
    pub fn insist(&mut self, insists: bool) -> bool {
        std::mem::replace(&mut self.insists, insists)
    }

    /// Sets whether new puts lose against every other write of their key, earlier or later. A restore into a
    /// last-write-wins keyspace uses this, so that it overwrites no client's write. Such a put has the lowest timestamp
    /// and is marked as a retry, so that the coordinator replaces nothing with it.
    #[doc(hidden)]
    pub fn yield_puts(&mut self, yields: bool) {
        self.yields = yields;
    }

    /// Sets whether new puts may share a request. Those that are made before the next tick then travel in bundles, and
    /// their answers have no context. For import and restore. Returns the previous setting.
    #[doc(hidden)]
    pub fn bundle_puts(&mut self, bundles: bool) -> bool {
        std::mem::replace(&mut self.bundles.is_on, bundles)
    }

    /// Sets whether a request waits at a silent server until its deadline. That is for requests or replies that may
    /// need seconds to cross a narrow link, where the reply to a probe would wait behind them.
    #[doc(hidden)]
    pub fn be_patient(&mut self, is_patient: bool) {
        self.is_patient = is_patient;
    }

    /// Replaces the seeds. A server calls this on its own client when the cluster's managers change.
    #[doc(hidden)]
    pub fn set_seeds(&mut self, seeds: Vec<String>) {
        self.seeds = seeds.iter().map(|addr| self.servers.id_of(addr)).collect();
        self.options.seeds = seeds;
    }

    /// Allows more time for each server's handshake reply, because the server first checks the client's password, which
    /// is slow. Giving up and reconnecting would only put the client at the end of the server's queue of checks.
    #[doc(hidden)]
    pub fn allow_for_password(&mut self) {
        self.servers.welcome_ms = PASSWORD_WELCOME_MS;
    }

    /// The highest stamp that the client has given a write, or has seen.
    #[doc(hidden)]
    pub fn latest_stamp(&self) -> Stamp {
        self.clock.latest()
    }

    /// Advances the client's logical clock, so that its further writes get higher timestamps than `stamp`.
    #[doc(hidden)]
    pub fn observe_stamp(&mut self, stamp: Stamp, now: Now) {
        self.clock.observe(stamp, now.wall);
    }

    /// Whether the server at this address has accepted our connection but sent no Welcome.
    #[doc(hidden)]
    pub fn hangs(&self, addr: &str) -> bool {
        self.servers.hangs(addr)
    }

    /// Whether the server at this address has turned out to be a manager.
    #[doc(hidden)]
    pub fn is_manager(&self, addr: &str) -> bool {
        self.servers.is_manager(addr)
    }

    fn call(&mut self, now: Now, call: CallId, request: Call, ttl_ms: u32, out: &mut Vec<Output>) {
        let bytes = request.payload_bytes();
        // One restored value may be as large as the cap. It does not count, or it could never be sent.
        let counted = if bytes > CLIENT_BYTES_MAX / 2 { 0 } else { bytes };
        if self.pending() >= CLIENT_CALLS_MAX || self.bytes + counted > CLIENT_BYTES_MAX {
            let text = "the client has too many calls in progress; wait for some to be answered";
            let error =
                Error { reason: Some(Rejection::Overloaded.into()), ..Error::new(ErrorKind::Failed, text) };
            return out.push(Output::Done { call, outcome: Err(error) });
        }
        let alone = if self.bundles.is_on { self.gather(now, call, request, ttl_ms) } else { Some(request) };
        let Some(request) = alone else { return };
        let job = match job_of(request) {
            Ok(job) => job,
            Err(error) => return out.push(Output::Done { call, outcome: Err(error) }),
        };
        self.bytes += bytes;
        self.budget.earn();
        self.begin(now, Owner::Caller(call), job, ttl_ms, bytes, out);
    }

    /// Creates the state (row) of a new call, and looks for a server to send it to.
    fn begin(&mut self, now: Now, owner: Owner, job: Job, ttl_ms: u32, bytes: usize, out: &mut Vec<Output>) {
        let ttl_ms = if ttl_ms == 0 { self.options.ttl_ms } else { ttl_ms }.min(REQUEST_TTL_MS_MAX);
        let insists = self.insists && matches!(owner, Owner::Caller(_) | Owner::Bundle(_));
        self.last_row += 1;
        let row = Row {
            owner,
            job,
            deadline: now.mono.after_ms(u64::from(ttl_ms)),
            ttl_ms,
            insists_until: insists.then(|| now.mono.after_ms(INSIST_MS)),
            yields: self.yields,
            shares_name: false,
            began: self.time.to_true(now.mono),
            phase: Phase::Placing,
            sent: now.mono,
            wake: now.mono,
            retries: 0,
            is_rerouted: false,
            attempts: 0,
            not_owner: 0,
            restamps: 0,
            trouble: Trouble::None,
            avoid: None,
            last_round: None,
            left: None,
            bytes,
        };
        self.place(now, RowId(self.last_row), row, out);
    }

    /// Binds the client to this cluster, unless it has one, and disconnects from servers of other clusters.
    ///
    /// The cluster is that of the first node to welcome us, or of the first manager that lists nodes. A manager
    /// without nodes does not count: it may have been started with an empty directory by mistake, and the other
    /// seeds would refuse a client of its cluster.
    fn belong_to(&mut self, now: Now, cluster_id: ClusterId, out: &mut Vec<Output>) {
        if self.cluster_id != ClusterId(0) {
            return;
        }
        self.cluster_id = cluster_id;
        for (stranger, theirs) in self.servers.strangers(cluster_id) {
            self.hang_up(now, stranger, &format!("it is of cluster {theirs}, not {cluster_id}"), out);
        }
    }

    fn welcomed(
        &mut self,
        now: Now,
        server: ServerId,
        (by, cluster_id): (Server, ClusterId),
        out: &mut Vec<Output>,
    ) {
        if !clusters_meet(cluster_id, self.cluster_id) {
            // The server belongs to another cluster. The handshake did not catch that, because the server was dialed
            // before the client knew its own cluster.
            let why = format!("it is of cluster {cluster_id}, not {}", self.cluster_id);
            return self.hang_up(now, server, &why, out);
        }
        let Some(peer) = self.servers.peer_mut(server) else { return };
        peer.cluster_id = cluster_id;
        peer.link = Link::Up;
        peer.dial = Dial::Well;
        peer.kind = Some(by);
        peer.heard = now.mono;
        if matches!(by, Server::Node(_)) {
            self.belong_to(now, cluster_id, out);
        }
        for id in self.rows_where(|row| row.is_at(server)) {
            let Some(row) = self.take(id) else { continue };
            let Phase::Waiting { direct, .. } = row.phase else {
                self.park(id, row);
                continue;
            };
            let is_wrong_kind = match by {
                Server::Node(_) => matches!(row.job, Job::Ask { to: Target::Manager, .. }),
                Server::Manager => {
                    row.terms().is_some() && !direct && !self.route.contacts().contains(&server)
                }
            };
            if is_wrong_kind {
                self.place(now, id, row, out);
            } else {
                self.send(now, id, row, server, direct, out);
            }
        }
        // Calls that still wait for the handshake of a slower server may switch to this one.
        for id in self.rows_where(|row| matches!(row.phase, Phase::Waiting { .. })) {
            if let Some(row) = self.take(id) {
                self.place_beside(now, id, row, out);
            }
        }
    }

    fn connected(&mut self, now: Now, server: ServerId) {
        if let Some(peer) = self.servers.peer_mut(server) {
            peer.connected(now);
        }
    }

    /// Handles a failed dial, or a connection that the client did not close itself.
    fn closed(&mut self, now: Now, server: ServerId, why: &str, out: &mut Vec<Output>) {
        let welcome_ms = self.servers.welcome_ms;
        if let Some(peer) = self.servers.peer_mut(server)
            && matches!(peer.link, Link::Dialing { .. })
        {
            peer.dial =
                if peer.hangs() && peer.is_overdue(now, welcome_ms) { Dial::Hangs } else { Dial::Refused };
        }
        self.lost(now, server, why, out);
    }

    /// Marks a disconnected or silent server as failed, and moves its requests to other servers.
    fn lost(&mut self, now: Now, server: ServerId, why: &str, out: &mut Vec<Output>) {
        let Some(peer) = self.servers.peer_mut(server) else { return };
        peer.failed(now, why.to_owned());
        let trouble = peer.trouble();
        for row in self.rows.values_mut() {
            if let Some(left) = row.left.take_if(|left| left.server == server) {
                self.sent.remove(&left.request);
            }
        }
        let affected = self.rows_where(|row| row.is_at(server));
        if self.route.move_on(server) {
            self.ask_contacts(now, out);
        }
        if self.route.uses_table() && self.route.table().is_some() {
            // The lost server may have left the cluster, so ask for a newer routing table.
            self.ask_table(now, out);
        }
        for id in affected {
            if let Some(mut row) = self.take(id) {
                if let Phase::Sent { request, .. } = row.phase {
                    self.sent.remove(&request);
                    row.count_attempt();
                }
                row.note_lost(trouble.clone());
                row.leave(server);
                self.place(now, id, row, out);
            }
        }
    }

    /// Handles every call in progress whose timer has expired.
    fn tick(&mut self, now: Now, out: &mut Vec<Output>) {
        self.send_gathered(now, out);
        while let Some(&(at, id)) = self.timers.first() {
            if at > now.mono {
                break;
            }
            self.timers.remove(&(at, id));
            if let Some(row) = self.rows.remove(&id) {
                self.wake(now, id, row, out);
            }
        }
    }

    fn wake(&mut self, now: Now, id: RowId, mut row: Row, out: &mut Vec<Output>) {
        if now.mono >= row.deadline {
            let error = self.deadline_error(now, &row);
            return self.finish(now, &row, Err(error), out);
        }
        row.wake = row.deadline;
        let welcome_ms = self.servers.welcome_ms;
        match row.phase {
            Phase::Placing | Phase::Resting => {
                if self.route.round.take_if(|at| *at <= now.mono).is_some() {
                    self.servers.dial_again(now);
                }
                self.place(now, id, row, out);
            }
            Phase::Classifying => self.park(id, row),
            Phase::Waiting { server, .. } => match self.servers.peer_mut(server) {
                Some(peer) if peer.is_overdue(now, welcome_ms) => {
                    let why = peer.no_welcome();
                    peer.dial = if peer.hangs() { Dial::Hangs } else { Dial::Nothing };
                    self.park(id, row);
                    self.hang_up(now, server, &why, out);
                }
                Some(_) | None => self.place_beside(now, id, row, out),
            },
            Phase::Sent { server, request, at, patience } => {
                let silent = self.servers.peer(server).is_none_or(|peer| peer.heard <= at);
                match patience {
                    Patience::Fresh => {
                        row.phase = Phase::Sent { server, request, at, patience: Patience::Probed };
                        // The remaining wait is counted from now, not from when the request was sent. The delay so far
                        // may have come from a stall of this process rather than of the server.
                        row.wake = now.mono.after_ms(CLIENT_HOP_MS / 2).min(row.deadline);
                        self.park(id, row);
                        if silent {
                            self.probe(now, server, out);
                        }
                    }
                    Patience::Probed if silent => {
                        self.park(id, row);
                        self.hang_up(now, server, "no answer in time", out);
                    }
                    // Keep waiting for this server, which has shown that it is alive. A slow strong write is queued
                    // behind other writes of its keys, and a retry elsewhere would join the same queues. If the node is
                    // cut off, it refuses by itself before the deadline. A change of the cluster also keeps waiting,
                    // because another manager would only relay it to the same leader.
                    Patience::Probed if self.is_strong_write(&row) || row.may_change_cluster() => {
                        row.phase = Phase::Sent { server, request, at: now.mono, patience: Patience::Fresh };
                        row.wake = now.mono.after_ms(CLIENT_HOP_MS / 2).min(row.deadline);
                        self.park(id, row);
                    }
                    Patience::Probed => self.doubt(now, id, row, out),
                    Patience::ToTheEnd => self.park(id, row),
                }
            }
        }
    }

    fn hang_up(&mut self, now: Now, server: ServerId, why: &str, out: &mut Vec<Output>) {
        out.push(Output::Hangup { server });
        self.lost(now, server, why, out);
    }

    /// Handles a server that replies to other requests but not to this one.
    ///
    /// New requests go elsewhere for a while. So does this one if it is safe to repeat, and the first of the
    /// two replies counts. The first attempt stays open because a coordinator that reaches too few owners can
    /// report that only at its deadline. An eventual write is not repeated while its reply may still come: the
    /// repeat would be a concurrent write.
    fn doubt(&mut self, now: Now, id: RowId, mut row: Row, out: &mut Vec<Output>) {
        let Phase::Sent { server, request, at, .. } = row.phase else { return self.park(id, row) };
        if let Some(peer) = self.servers.peer_mut(server) {
            peer.doubt(now, "no answer in time");
            row.note_lost(peer.trouble());
        }
        if self.route.move_on(server) {
            self.ask_contacts(now, out);
        }
        if !matches!(row.job, Job::Write { .. }) && self.budget.spend() {
            row.count_attempt();
            if let Some(older) = row.left.replace(Left { server, request }) {
                self.sent.remove(&older.request);
            }
            row.leave(server);
            return self.place(now, id, row, out);
        }
        row.phase = Phase::Sent { server, request, at, patience: Patience::ToTheEnd };
        self.park(id, row);
    }

    fn deadline_error(&self, now: Now, row: &Row) -> Error {
        // Do not blame a server that has not had time to reply yet.
        if let (Trouble::None, Phase::Waiting { server, .. }) = (&row.trouble, row.phase)
            && let Some(peer) = self.servers.peer(server).filter(|_| self.servers.is_slow(server, now))
        {
            let advice = peer.hangs().then(|| format!(" ({})", self.hang_advice(peer)));
            return Error::deadline(row.intent(), Some(&(peer.no_welcome() + &advice.unwrap_or_default())));
        }
        row.error()
    }

    /// Whether a write may have been applied so long ago that nodes have forgotten its operation id. Repeating
    /// it could then apply it twice.
    fn is_forgotten(&self, now: Now, row: &Row) -> bool {
        let age_us = self.time.to_true(now.mono).micros_since(row.began);
        age_us > u64::from(REQUEST_TTL_MS_MAX) * 1000 && row.intent() == Intent::WriteMaybeApplied
    }

    /// Completes a call that has been removed from `rows`. If long retries are on ([`Client::insist`]), a transient
    /// failure restarts the call instead.
    fn finish(&mut self, now: Now, row: &Row, outcome: Outcome, out: &mut Vec<Output>) {
        // The puts of a bundle are restarted one by one, so that a key that cannot be written fails no other.
        if outcome.as_ref().is_err_and(Error::may_pass)
            && self.may_restart(now, row)
            && !matches!(row.owner, Owner::Bundle(_))
        {
            self.forget_requests(row);
            let wake = self.restart_at(now);
            self.last_row += 1;
            return self.park(RowId(self.last_row), row.anew(wake));
        }
        self.end(now, row, outcome, out);
    }

    /// Whether a transient failure restarts this call.
    fn may_restart(&self, now: Now, row: &Row) -> bool {
        row.insists_until.is_some_and(|until| now.mono < until) && !self.is_forgotten(now, row)
    }

    /// Notes that a call was refused for load. If other calls are served meanwhile, this one has only lost its turn. So
    /// its [`INSIST_MS`] count from the latest result.
    fn note_load_refusal(&mut self, row: &mut Row) {
        self.load_refusals += 1;
        row.insists_until = row.insists_until.map(|until| until.max(self.served_at.after_ms(INSIST_MS)));
    }

    /// When a call that is restarted now goes on.
    fn restart_at(&mut self, now: Now) -> Instant {
        now.mono.after_ms(INSIST_REST_MS + self.jitter.below(INSIST_REST_MS))
    }

    /// Completes a call with this outcome, without any further retry.
    fn end(&mut self, now: Now, row: &Row, outcome: Outcome, out: &mut Vec<Output>) {
        self.forget_requests(row);
        self.bytes -= row.bytes;
        let mut shares_name = row.shares_name;
        match row.owner {
            Owner::Caller(call) => {
                out.push(Output::Done { call, outcome: outcome.map_err(|error| self.with_distance(error)) });
            }
            Owner::Bundle(number) => shares_name = self.end_bundle(now, (number, row), outcome, out),
            Owner::Contacts => self.contacts_told(now, outcome, out),
            Owner::Table => self.table_told(now, outcome, out),
        }
        if let Job::Write { write, applied: Applied::No | Applied::Maybe, .. } = &row.job
            && !shares_name
        {
            self.names.free(write.op);
        }
    }

    /// Adds a server's long round-trip time to the error as the likely cause, unless a server has given a reason.
    fn with_distance(&self, mut error: Error) -> Error {
        let is_silence = matches!(error.kind, ErrorKind::Timeout | ErrorKind::Unknown | ErrorKind::Failed);
        if let Some(distance) = self.servers.distance().filter(|_| is_silence && error.reason.is_none()) {
            error.text = format!("{}; {distance}", error.text.trim_end_matches(CHECK_ADDRESS));
        }
        error
    }

    /// Forgets the requests that were sent for a call, so that late replies to them are ignored.
    fn forget_requests(&mut self, row: &Row) {
        if let Phase::Sent { request, .. } = row.phase {
            self.sent.remove(&request);
        }
        if let Some(left) = row.left {
            self.sent.remove(&left.request);
        }
    }

    /// Stores a call in progress, and sets its timer to `row.wake`.
    fn park(&mut self, id: RowId, row: Row) {
        self.timers.insert((row.wake, id));
        self.rows.insert(id, row);
    }

    /// Removes a call in progress, and its timer.
    fn take(&mut self, id: RowId) -> Option<Row> {
        let row = self.rows.remove(&id)?;
        self.timers.remove(&(row.wake, id));
        Some(row)
    }

    /// The ids of the calls in progress for which `kind` is true, oldest first.
    fn rows_where(&self, kind: impl Fn(&Row) -> bool) -> Vec<RowId> {
        self.rows.iter().filter(|(_, row)| kind(row)).map(|(&id, _)| id).collect()
    }
}

impl Machine for Client {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let due = self.timers.first().map(|timer| timer.0);
        let now = Now { mono: self.time.look(now.mono, due), ..now };
        match input {
            Input::Call { call, request, ttl_ms } => self.call(now, call, request, ttl_ms, out),
            Input::Welcomed { server, by, cluster_id } => {
                self.welcomed(now, server, (by, cluster_id), out);
            }
            Input::Reply { server, request, message } => self.reply(now, server, request, message, out),
            Input::Connected { server } => self.connected(now, server),
            Input::Closed { server, why } => self.closed(now, server, &why, out),
            Input::Tick => self.tick(now, out),
        }
    }

    fn deadline(&self) -> Option<Instant> {
        let timer = self.timers.first().map(|timer| timer.0);
        timer.into_iter().chain(self.bundles.due()).min().map(|at| self.time.to_true(at))
    }
}

/// Checks a call and turns it into a job. A write gets its operation id and stamp later, when it is first sent.
fn job_of(request: Call) -> Result<Job, Error> {
    check::check(&request)?;
    let terms = |item: Item| Terms {
        keyspace: item.keyspace,
        key: item.key,
        quorum: item.quorum,
        direct: false,
        strict: item.strict,
        trace: item.trace,
    };
    Ok(match request {
        Call::Get { item } => Job::Read { terms: terms(item) },
        Call::Put { item, value, context } => {
            let ttl_ms = item.ttl_ms;
            write_job(terms(item), Content::Value(value), context, ttl_ms)
        }
        Call::Delete { item, context: Some(context) } => {
            write_job(terms(item), Content::Tombstone, Some(context), None)
        }
        Call::Delete { item, context: None } => {
            let w = item.quorum;
            Job::ReadToDelete { terms: Terms { quorum: 0, ..terms(item) }, w }
        }
        Call::Ask { request, .. } if matches!(Request::at_manager(&request), Request::Data(..)) => {
            let text = "reads and writes of keys are calls of their own: Get, Put and Delete";
            return Err(Error::new(ErrorKind::Usage, text));
        }
        Call::Ask { to, request } => Job::Ask { to, request, tried: Vec::new() },
    })
}

fn write_job(terms: Terms, content: Content, context: Option<Context>, ttl_ms: Option<u64>) -> Job {
    let (op, stamp) = (OpId::default(), Stamp::default());
    let write = Write { content, context, op, attempt: 0, stamp, ttl_ms };
    Job::Write { terms, write, applied: Applied::Unsent }
}
