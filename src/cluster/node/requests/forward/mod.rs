//! The forwarder: passes a client's request to an owner of its key, and to another if that fails.
//!
//! ```text
//! Asking(owner) --answer--> relayed, row ends
//!      |  link lost, refused, or waited for in vain
//!      v
//! next owner --none left--> Pausing --> first owner again, SENDS_MAX tries in all
//!      |  all tries used
//!      v
//! Listening --late answer of an earlier owner--> relayed
//!           --all refused or lost, or deadline--> refused
//! ```
//! An owner that timed out may still answer, and may be the only one that knows how many replicas replied, so it is
//! listened to until the end. It is given a slightly earlier deadline, so that its last answer arrives before ours is
//! due.
//!
//! The forwarder gives up on the coordinator of an eventual key when that takes far longer than forwarded requests
//! lately did. It gives up on the leader of a strong shard only when that is unresponsive or cannot lead. However slow
//! or busy the leader is, the next owner would be no faster, and would take the term from it for all keys of the shard.
//! A leader answers no probe while it runs a script, so it gets longer for a request with one: the script would
//! otherwise hold up two owners at once.
//!
//! The time in which the link carries a large request, or large replies, is no reason to try another owner. The
//! request's time limits are [renewed](renewals) meanwhile. A Redis command also outlasts its deadline while the link
//! carries bytes, or while its leader says that another link does. Only the client's own node decides that, and a relay
//! follows its renewals.
//!
//! If this node and the leader are a majority, this node confirms a strong read itself, and the leader asks nobody.
//!
//! A write that may have been applied goes on as a further *attempt*. The next coordinator merges it as concurrent, and
//! never overwrites a write that came between.

mod renewals;

pub use renewals::{Renewals, TimeLimits};

use super::check::Checked;
use super::noting::{About, command_of};
use super::request::{NotBegun, ReplyTo, Request, Step};
use crate::disk_wait::DiskWait;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{
    AWAIT_LOOK_MS, FORWARD_GRACE_MS, FORWARD_HOP_MS, FORWARD_LOOK_MS, LONG_STEP_REPLY_MS,
    REDIS_SCRIPT_PATIENCE_MS,
};
use crate::pending::{Event, Owner, RowId, Wait};
use gtstore_engine::Loaded;
use gtstore_protocol::limits::links::WHOLE_BYTES_MAX;
use gtstore_protocol::limits::{LONG_STEP_MS, REPLICAS_MAX, REQUEST_TTL_MS, VALUE_BYTES_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Instant, NodeId, Room};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::v1::Payload;
use gtstore_protocol::wire::client::{
    Action, Command, DataReply, DataRequest, DataResult, Provenance, Rejection, TraceRole, TraceStep, Write,
};
use gtstore_protocol::wire::local;
use gtstore_protocol::wire::peer::{Led, PeerReply, PeerRequest, TimeLeft};
use gtstore_values::runs::Batch;
use smallvec::SmallVec;
use std::sync::Arc;

/// Tries before the forwarder gives up. Prevents retry storms.
const SENDS_MAX: u8 = 4;
/// The pause before owners that failed are tried again, in milliseconds.
const PAUSE_MS: u64 = 50;

/// A request that is forwarded to a coordinator.
#[derive(Debug)]
pub(super) struct Forward {
    pub(super) to: ReplyTo,
    pub(super) request: DataRequest,
    pub(super) checked: Checked,
    id: RowId,
    phase: Phase,
    started: Instant,
    /// When the owner that is asked last got the request's time limits, with the request or in a renewal.
    renewed_at: Instant,
    /// When the request last got more time because of a slow link, or else when it started.
    delayed_at: Instant,
    /// What the last coordinator counted. Its `coordinator` is 0 before one has answered.
    by: Provenance,
    sends: u8,
    /// The last refusal for lack of room, for the write or for its hint.
    no_room: Option<Rejection>,
    /// Whether this is a write whose client may have gone on elsewhere. It gets no more time.
    is_stopped: bool,
    /// Whether the leader has said that it is overloaded.
    is_overloaded: bool,
    /// Whether this is a strong read to whose answer this node may still add its own vote.
    may_confirm: bool,
    /// The highest number of unreadable copies of the key that any owner has reported in a refusal.
    unreadable: u8,
    /// Owners tried since the last pause.
    tried: SmallVec<NodeId, 4>,
    /// The owners that were asked, and have neither answered nor lost their link. An owner that was asked twice is here
    /// twice.
    silent: SmallVec<NodeId, 4>,
}

#[derive(Debug)]
enum Phase {
    /// An owner was asked, or a relay to the leader. At `check_at` the forwarder checks whether that node is still
    /// heard. At `until` it gives up on that node in any case.
    Asking { owner: NodeId, asked_at: Instant, check_at: Instant, until: Instant },
    /// No owner is left to ask just now.
    Pausing { until: Instant },
    /// This node is the next owner to try, with these values from its disk.
    OwnTurn(Loaded),
    /// This node is to coordinate, and reads the siblings that the write keeps. Nothing is applied yet.
    Reading { until: Instant },
    /// No more owners are asked, but those that were may still answer.
    Listening,
}

/// The time that an owner gets for a request.
struct Allowance {
    time_left: TimeLeft,
    begin_ms: u32,
    /// When the forwarder gives up on that owner.
    until: Instant,
}

impl Request for Forward {
    fn start(&mut self, env: &mut Env) -> Step {
        self.id = env.base.pending.begin(Owner::Requests);
        self.ask_next(env)
    }

    fn on(&mut self, event: Event, env: &mut Env) -> Step {
        match event {
            Event::Reply(from, PeerReply::Forwarded(reply)) => self.on_reply(from, reply, env),
            Event::Reply(from, PeerReply::Unconfirmed { reply, shards }) => {
                self.confirm(from, reply, shards, env)
            }
            Event::Reply(from, PeerReply::Delayed) if self.is_asking(from) => {
                if self.outlast_delay(env) {
                    self.renew(env);
                }
                Step::Wait
            }
            Event::Lost(peer, Lane::Foreground) | Event::Reply(peer, PeerReply::Returned) => {
                self.silent.retain(|node| *node != peer);
                if self.is_asking(peer) {
                    self.count_attempt();
                }
                self.go_on_without(peer, env)
            }
            Event::Loaded(Ok(loaded)) if matches!(self.phase, Phase::Reading { .. }) => {
                self.phase = Phase::OwnTurn(loaded);
                Step::Wait
            }
            Event::Due => self.on_due(env),
            // After a failed disk read, the next owner is tried when this try times out.
            Event::Reply(..) | Event::Lost(..) | Event::Loaded(_) | Event::Durable | Event::TableChanged => {
                Step::Wait
            }
        }
    }

    fn id(&self) -> RowId {
        self.id
    }

    fn wait(&self) -> Wait {
        let deadline = self.checked.deadline;
        let until = match self.phase {
            Phase::Asking { check_at: at, .. }
            | Phase::Pausing { until: at }
            | Phase::Reading { until: at } => at,
            Phase::OwnTurn(_) | Phase::Listening => deadline,
        };
        // The Redis port caps its larger commands itself, and other clients must still be read while those travel.
        Wait {
            owed_bytes: Some(self.request.payload_bytes().min(VALUE_BYTES_MAX)),
            ..Wait::until(until.min(deadline))
        }
    }
}

impl Forward {
    /// A request to be forwarded. If this node is an owner itself, `refused` says why it did not coordinate.
    pub(super) fn new(
        to: ReplyTo,
        request: DataRequest,
        checked: &Checked,
        refused: Option<Rejection>,
        env: &Env,
    ) -> Box<Self> {
        let mut forward = Box::new(Self {
            may_confirm: checked.needs_leader() && is_second_vote(checked, env) && is_read(&request),
            to,
            request,
            checked: *checked,
            id: RowId::default(),
            phase: Phase::Pausing { until: env.now() },
            started: env.now(),
            renewed_at: env.now(),
            delayed_at: env.now(),
            by: checked.provenance(NodeId(0), env),
            sends: 0,
            no_room: None,
            is_stopped: false,
            is_overloaded: false,
            unreadable: 0,
            tried: SmallVec::new(),
            silent: SmallVec::new(),
        });
        if let Some(reason) = refused {
            forward.tried.push(env.me());
            forward.note_refusal(reason);
        }
        forward
    }

    /// If this node is the next owner to try, returns the values read for that. The caller then tries to coordinate,
    /// and calls [`own_turn_ended`](Self::own_turn_ended).
    pub(super) fn take_own_turn(&mut self) -> Option<Loaded> {
        let Phase::OwnTurn(loaded) = &mut self.phase else { return None };
        let loaded = std::mem::take(loaded);
        self.phase = Phase::Listening;
        Some(loaded)
    }

    pub(super) fn own_turn_ended(
        &mut self,
        begun: Result<(), NotBegun>,
        loaded: &Loaded,
        env: &mut Env,
    ) -> Step {
        match begun {
            Ok(()) => Step::Done,
            Err(NotBegun::OnDisk(wanted)) => {
                self.phase = Phase::Reading { until: env.now().after_ms(FORWARD_HOP_MS) };
                let wait = DiskWait::new(Owner::Requests, loaded, &wanted, self.checked.deadline);
                env.base.wait_for_disk(wait.for_row(self.id));
                Step::Wait
            }
            Err(NotBegun::Refused(reason)) if reason.may_pass() => {
                self.note_refusal(reason);
                self.ask_next(env)
            }
            Err(NotBegun::Refused(_)) if self.was_attempted() => self.fail(env),
            Err(NotBegun::Refused(reason)) => {
                self.relay(DataReply { by: self.by.clone(), result: DataResult::Refused(reason.into()) }, env)
            }
        }
    }

    /// If this is a write, no further owner runs it, and its time limits are not renewed. The receipt of a strong write
    /// is still looked for.
    pub(super) fn stop_write(&mut self) {
        if !matches!(self.request, DataRequest::Put { .. }) || is_read(&self.request) {
            return;
        }
        self.is_stopped = true;
        if self.checked.is_strong() {
            self.checked.only_recalls = true;
        } else {
            self.sends = SENDS_MAX;
        }
    }

    /// At a relay, takes over the deadline that the client's node has last given the request.
    #[inline]
    pub(super) fn follow_renewals(&mut self, renewals: &Renewals, env: &Env) {
        if let ReplyTo::Forwarder(of) = self.to
            && let Some(deadline) = renewals.deadline_of(of).filter(|&later| later > self.checked.deadline)
        {
            self.put_off(deadline, env.now());
        }
    }

    fn ask_next(&mut self, env: &mut Env) -> Step {
        self.phase = Phase::Pausing { until: env.now().after_ms(PAUSE_MS) };
        // After a stall, a refusal or a lost link may be handled before the timer that has come due meanwhile.
        if env.now() >= self.checked.deadline && self.sends > 0 {
            return self.fail(env);
        }
        // A strong write that may have been applied is repeated until the deadline. Its receipt reveals the outcome.
        if self.sends >= SENDS_MAX && !(self.checked.is_strong() && self.was_attempted()) {
            return self.listen(env);
        }
        self.sends = self.sends.saturating_add(1);
        if !env.base.view.is_current(self.checked.place) {
            self.checked.follow_table(env);
        }
        match self.next_owner(env) {
            Some(owner) => self.ask(owner, env),
            // A lost link may be back after the pause, but disk space will not.
            None if self.no_room.is_some() => return self.fail(env),
            None => self.tried.clear(),
        }
        Step::Wait
    }

    /// The next untried owner to ask: the leader, or the first that replies promptly, or else the one that was heard
    /// last.
    fn next_owner(&self, env: &Env) -> Option<NodeId> {
        // A node that relays a request uses no second relay, so requests cannot go in circles.
        let is_within_reach = |&node: &NodeId| env.reaches(node) || matches!(self.to, ReplyTo::Client { .. });
        let leader = self.checked.leader(env).filter(|it| !self.tried.contains(it)).filter(is_within_reach);
        if leader.is_some() {
            return leader;
        }
        let holders: SmallVec<NodeId, REPLICAS_MAX> = match self.checked.needs_leader() {
            true => env.base.view.leaders(self.checked.place.shard()).collect(),
            false => self.checked.holders(env).collect(),
        };
        let is_relayed = |node| {
            self.checked.needs_leader() && is_within_reach(&node) && env.peers.relay_to(node).is_some()
        };
        let untried = holders.iter().copied().filter(|node| !self.tried.contains(node));
        let open = untried.filter(|&node| env.reaches(node) || is_relayed(node));
        // All forwarders must pick the same stand-in for a leader. So they take the first owner that answers probes,
        // however slow it is.
        let is_prompt =
            |&node: &NodeId| if self.checked.needs_leader() { env.hears(node) } else { env.trusts(node) };
        open.clone().find(is_prompt).or_else(|| open.min_by_key(|&node| env.silence_ms(node)))
    }

    fn ask(&mut self, owner: NodeId, env: &mut Env) {
        self.tried.push(owner);
        if owner == env.me() {
            self.phase = Phase::OwnTurn(Loaded::new());
            return;
        }
        let relay = env.peers.relay_to(owner);
        let owner = relay.unwrap_or(owner);
        if self.silent.is_empty() && self.sends > 1 {
            // Use a new id, so that a duplicate of an earlier refusal is not taken for the answer to this send, which
            // may be applied.
            self.id = env.base.pending.renew(self.id, Owner::Requests);
        }
        self.silent.push(owner);
        let (now, Allowance { time_left, begin_ms, until }) = (env.now(), self.allowance(owner, env));
        let check_at = until.min(now.after_ms(FORWARD_LOOK_MS + env.peers.round_trip_ms(owner)));
        (self.phase, self.renewed_at) = (Phase::Asking { owner, asked_at: now, check_at, until }, now);
        let message = PeerRequest::Forward {
            time_left,
            begin_ms,
            keyspace: self.checked.place.keyspace,
            only_recalls: self.checked.only_recalls,
            relays: relay.is_some(),
            confirms: self.may_confirm && relay.is_none(),
            request: self.request.clone(),
        };
        env.base.send(owner, Lane::Foreground, self.id, message);
    }

    /// The time that an owner gets from now on.
    fn allowance(&self, owner: NodeId, env: &Env) -> Allowance {
        let (now, round_trip_ms) = (env.now(), env.peers.round_trip_ms(owner));
        let left_ms = self.checked.deadline.ms_left(now);
        let half_ms = u64::from(left_ms / 2).max(1);
        let until = match self.stays_with_leader(env) {
            true => self.checked.deadline,
            false if env.is_planted(Mutant::LeaveSlowLeader) => now.after_ms(FORWARD_HOP_MS.min(half_ms)),
            false => {
                let usual_ms = env.traffic.latencies.forwards.ms(now) * 3 / 2;
                now.after_ms(usual_ms.max(FORWARD_HOP_MS + round_trip_ms).min(half_ms))
            }
        };
        let return_ms = (left_ms / 10).min(FORWARD_GRACE_MS) + round_trip_ms.min(half_ms / 2) as u32;
        let time_left = TimeLeft { ttl_ms: left_ms - return_ms, sent_us: now.0 };
        Allowance { time_left, begin_ms: FORWARD_HOP_MS.min(half_ms) as u32, until }
    }

    fn stays_with_leader(&self, env: &Env) -> bool {
        self.checked.needs_leader() && !env.is_planted(Mutant::LeaveSlowLeader)
    }

    fn listen(&mut self, env: &mut Env) -> Step {
        self.phase = Phase::Listening;
        if self.silent.is_empty() { self.fail(env) } else { Step::Wait }
    }

    /// Adds this node's vote to the leader's answer to a read, or else has the leader ask the other owners.
    fn confirm(&mut self, from: NodeId, reply: DataReply, shards: Arc<Vec<Led>>, env: &mut Env) -> Step {
        let majority = env.base.view.majority(self.checked.place.shard());
        let holds = majority.decides(majority.select(|node| node == from || node == env.me()), 0)
            && env.replica.confirms(self.checked.place.keyspace, shards, &env.base);
        if holds || env.is_planted(Mutant::ReadWithoutConfirm) {
            return self.on_reply(from, reply, env);
        }
        // This node could not confirm the read. The try does not count toward the limit, because the leader did answer.
        self.sends -= u8::from(std::mem::take(&mut self.may_confirm));
        self.silent.retain(|node| *node != from);
        self.tried.retain(|node| *node != from);
        self.go_on_without(from, env)
    }

    fn on_reply(&mut self, from: NodeId, reply: DataReply, env: &mut Env) -> Step {
        if let Some(at) = self.silent.iter().position(|&node| node == from) {
            self.silent.remove(at);
        }
        let DataResult::Refused(reason) = reply.result else {
            if !self.checked.is_strong() && self.tried.first() == Some(&from) {
                env.traffic.latencies.forwards.note(self.started, env.base.now.mono);
            }
            return self.relay(reply, env);
        };
        let reason = Rejection::from(reason);
        // The leader has stored this refusal with the key, so every attempt of the write gets the same one.
        if matches!(reason, Rejection::Changed | Rejection::Held) {
            return self.relay(reply, env);
        }
        if matches!(reason, Rejection::Contended | Rejection::Sealed) && !self.was_attempted() {
            return self.relay(reply, env);
        }
        if let Rejection::NotOwner(epoch) = reason {
            env.peers.compare_epoch(from, epoch, &mut env.base);
            return self.go_on_without(from, env);
        }
        if reply.by.slots > 0 {
            self.by = reply.by.clone();
        }
        let is_busy = matches!(reason, Rejection::Overloaded | Rejection::Expired | Rejection::Contended);
        if is_busy && self.stays_with_leader(env) && self.is_asking(from) {
            self.is_overloaded = reason == Rejection::Overloaded;
            self.ask_leader_again(env)
        } else if is_busy || (reason.may_pass() && !self.is_full_everywhere(from, reason, env)) {
            // A request that came too late to begin at that owner may still be in time at another.
            self.note_refusal(reason);
            self.go_on_without(from, env)
        } else if !self.is_asking(from) {
            // The refusal of an owner that timed out does not decide for the owner that is being asked now.
            self.go_on_without(from, env)
        } else if self.was_attempted() {
            self.fail(env)
        } else {
            self.relay(reply, env)
        }
    }

    /// Handles a leader's refusal for overload. The leader is asked again after a growing pause, but only in the first
    /// third of the request's time. Later it would still begin the request, however little time is left to finish it.
    fn ask_leader_again(&mut self, env: &mut Env) -> Step {
        let now = env.now();
        let pause_ms = PAUSE_MS.max(now.micros_since(self.delayed_at) / 1000 / 4);
        self.phase = Phase::Pausing { until: now.after_ms(pause_ms) };
        self.tried.pop();
        let is_late = 2 * now.micros_since(self.delayed_at) >= self.checked.deadline.micros_since(now);
        if is_late && !self.was_attempted() { self.listen(env) } else { Step::Wait }
    }

    /// Goes on after it has become clear that no further answer will come from the owner `gone`.
    fn go_on_without(&mut self, gone: NodeId, env: &mut Env) -> Step {
        match self.phase {
            Phase::Asking { owner, .. } if owner == gone => self.ask_next(env),
            Phase::Listening => self.listen(env),
            Phase::Asking { .. } | Phase::Pausing { .. } | Phase::OwnTurn(_) | Phase::Reading { .. } => {
                Step::Wait
            }
        }
    }

    fn on_due(&mut self, env: &mut Env) -> Step {
        let now = env.now();
        self.outlast_long_step(env);
        self.follow_link(env);
        if now >= self.checked.deadline {
            return self.fail(env);
        }
        if let Phase::Asking { owner, asked_at, until, .. } = self.phase {
            if now >= until || !env.peers.is_heard_since(owner, asked_at) {
                env.peers.pass_over(owner, now);
            }
            // An eventual write must not begin after its own retry. So the forwarder does not try another owner until
            // the time in which this one may begin the write (`begin_ms`) is over.
            let leaves_at =
                if self.stays_with_leader(env) { asked_at } else { self.renewed_at.after_ms(FORWARD_HOP_MS) };
            let check_at =
                if until <= leaves_at { until } else { env.peers.expect(owner, &mut env.base).min(until) };
            let check_at = if self.is_large() { check_at.min(now.after_ms(AWAIT_LOOK_MS)) } else { check_at };
            let is_heard = now < leaves_at || env.hears(owner) || self.may_be_running(asked_at, env);
            let is_stranded = !is_heard && !self.has_alternative(owner, env);
            // The client of a strong write stays with a node that answers, so fail while it still has time to ask
            // another node.
            if is_stranded && self.is_strong_write() && self.checked.is_half_spent(self.delayed_at, now) {
                return self.fail(env);
            }
            if now < until && (is_heard || is_stranded) {
                self.phase = Phase::Asking { owner, asked_at, check_at, until };
                return Step::Wait;
            }
            self.count_attempt();
        }
        self.ask_next(env)
    }

    /// Stays with an owner whose link carries this large request, or replies that may include its answer.
    fn follow_link(&mut self, env: &mut Env) {
        let Phase::Asking { owner, .. } = self.phase else { return };
        let renews = self.is_large()
            && env.is_sending_to(owner)
            && env.base.view.level() >= Level::TWELVE
            && !env.is_planted(Mutant::ForwardWithoutRenewal);
        let is_receiving = env.now() < env.peers.backlog(owner, Lane::Foreground).receiving_until;
        let is_awaited = self.may_get_time(env) && env.now() < self.checked.deadline;
        if !((renews || is_receiving) && is_awaited && env.hears(owner)) {
            return;
        }
        self.outlast_delay(env);
        let later = self.allowance(owner, env).until;
        if let Phase::Asking { until, .. } = &mut self.phase {
            *until = later.max(*until);
        }
        if renews {
            self.renew(env);
        }
    }

    /// Sends the owner that is asked the request's time limits, as they are now.
    fn renew(&mut self, env: &mut Env) {
        let Phase::Asking { owner, asked_at, .. } = self.phase else { return };
        let Allowance { time_left, begin_ms, .. } = self.allowance(owner, env);
        self.renewed_at = env.now();
        let renewal = PeerRequest::Renew { first_sent_us: asked_at.0, time_left, begin_ms };
        env.base.send(owner, Lane::Foreground, self.id, renewal);
    }

    /// Gives a request of a Redis client its whole time again, or at a relay tells the client's node of the delay.
    /// Returns whether it has. Other requests keep the timeout that their caller has chosen.
    fn outlast_delay(&mut self, env: &mut Env) -> bool {
        let now = env.now();
        // If the deadline has passed, this node has stalled, and the client may have gone on elsewhere.
        if !self.may_get_time(env) || now >= self.checked.deadline {
            return false;
        }
        match self.to {
            ReplyTo::Client { requester, .. } if requester.conn == local::CONN => env.base.delayed_at = now,
            ReplyTo::Forwarder(to) if env.base.view.level() >= Level::TWELVE => {
                env.base.reply(to, PeerReply::Delayed);
                if !env.is_planted(Mutant::OutliveForwarder) {
                    return true;
                }
            }
            ReplyTo::Client { .. } | ReplyTo::Forwarder(_) | ReplyTo::Bundle(_) => return false,
        }
        self.put_off(self.checked.deadline.max(now.after_ms(REQUEST_TTL_MS.into())), now);
        true
    }

    fn may_get_time(&self, env: &Env) -> bool {
        !self.is_stopped || env.is_planted(Mutant::RenewStoppedWrite)
    }

    fn put_off(&mut self, deadline: Instant, now: Instant) {
        (self.checked.deadline, self.delayed_at) = (deadline, now);
        if let Phase::Asking { until, .. } = &mut self.phase {
            *until = deadline;
        }
    }

    /// Whether the request may travel in parts. Its message is somewhat longer than its key and value.
    fn is_large(&self) -> bool {
        self.request.payload_bytes() > WHOLE_BYTES_MAX / 2
    }

    /// Puts the deadline off while the leader is busy with a long step, which may be this request's own.
    fn outlast_long_step(&mut self, env: &Env) {
        let (now, soon) = (env.now(), env.now().after_ms(LONG_STEP_REPLY_MS));
        if let Phase::Asking { owner, until, .. } = &mut self.phase
            && self.checked.deadline < soon
            && now < self.delayed_at.after_ms(LONG_STEP_MS)
            && env.peers.is_busy(*owner, now)
            && is_redis(&self.request)
        {
            (self.checked.deadline, *until) = (soon, soon);
        }
    }

    /// Whether the request's own script may be why its leader is silent.
    fn may_be_running(&self, asked_at: Instant, env: &Env) -> bool {
        env.base.options.script_clock.is_some()
            && env.now() < asked_at.after_ms(REDIS_SCRIPT_PATIENCE_MS)
            && has_script(&self.request)
    }

    fn is_strong_write(&self) -> bool {
        self.checked.is_strong() && matches!(self.request, DataRequest::Put { .. })
    }

    /// Whether any owner other than the `silent` one is heard.
    fn has_alternative(&self, silent: NodeId, env: &Env) -> bool {
        self.checked.holders(env).any(|node| node != silent && env.hears(node))
    }

    /// Whether a leader has refused a strong request for room that a majority of the owners lacks. Asking them would
    /// only start an election. If the leader can write nothing at all, though, they may still take a delete.
    fn is_full_everywhere(&self, leader: NodeId, reason: Rejection, env: &Env) -> bool {
        matches!(reason, Rejection::DiskFull { .. } | Rejection::OutOfMemory)
            && self.checked.is_strong()
            && env.peers.heartbeat(leader).vitals.room != Room::Full
            && env.shortage_of_owners(self.checked.place.shard()).is_some()
    }

    /// Remembers a refusal that is the best explanation if no other owner serves the request either.
    fn note_refusal(&mut self, reason: Rejection) {
        if matches!(reason, Rejection::DiskFull { .. } | Rejection::OutOfMemory | Rejection::HintsFull) {
            self.no_room = Some(reason);
        }
        if let Rejection::Unreadable { copies } = reason {
            self.unreadable = self.unreadable.max(copies);
        }
    }

    /// Counts the present attempt at a write as abandoned, although it may have been applied.
    fn count_attempt(&mut self) {
        if let DataRequest::Put { write, .. } = &mut self.request {
            write.attempt = write.attempt.saturating_add(1);
        }
    }

    fn fail(&self, env: &mut Env) -> Step {
        let is_put = matches!(self.request, DataRequest::Put { .. });
        let may_be_applied = self.was_attempted() || (is_put && matches!(self.phase, Phase::Asking { .. }));
        let reason = match (self.no_room, self.unreadable) {
            _ if may_be_applied => Rejection::Unconfirmed,
            (Some(reason), _) => reason,
            (None, 0) if self.is_overloaded => Rejection::Overloaded,
            (None, 0) => Rejection::NoQuorum,
            (None, copies) => Rejection::Unreadable { copies },
        };
        let by = Provenance { answered: self.answered(env), ..self.by.clone() };
        self.relay(DataReply { by, result: DataResult::Refused(reason.into()) }, env)
    }

    fn relay(&self, mut reply: DataReply, env: &mut Env) -> Step {
        if self.request.terms().trace {
            let answered_us = u32::try_from(env.now().micros_since(self.started)).ok();
            let (node, role) = (env.me(), TraceRole::Forwarder);
            reply.by.trace.insert(0, TraceStep { node, role, asked_us: 0, answered_us, dots: Vec::new() });
        }
        self.to.note(env, || {
            let request = self.request.borrowed();
            About::key(command_of(request.payload()), self.checked.place.keyspace, request.key)
                .answered(&reply)
        });
        self.to.send(reply, env);
        Step::Done
    }

    /// The number of slots that replied, as a coordinator counted them, or else of those not known to be silent.
    fn answered(&self, env: &Env) -> u8 {
        if self.by.coordinator != NodeId(0) {
            return self.by.answered;
        }
        let replies = |node: NodeId| env.reaches(node) && !self.silent.contains(&node);
        let count = self.checked.slots(env).iter().filter(|slot| slot.nodes().all(replies)).count();
        u8::try_from(count).unwrap_or(u8::MAX).saturating_sub(self.unreadable)
    }

    fn is_asking(&self, node: NodeId) -> bool {
        matches!(self.phase, Phase::Asking { owner, .. } if owner == node)
    }

    /// Whether an earlier attempt at this write may have been applied.
    fn was_attempted(&self) -> bool {
        matches!(&self.request, DataRequest::Put { write, .. } if write.attempt > 0)
    }
}

/// Whether this node can supply the second vote for a strong read: it holds a usable copy, is no learner, and a
/// majority of the shard's owners is two. The leader's vote and this node's are then a majority.
fn is_second_vote(checked: &Checked, env: &Env) -> bool {
    let (shard, replica) = (checked.place.shard(), &env.replica);
    let is_voter =
        checked.route.is_holder && !replica.withholds(shard) && !replica.engine.votes(shard).is_learner;
    is_voter && checked.quorum.needed() == 2 && !env.base.view.is_moving(shard)
}

/// Whether a request only reads, and wants no trace of the owners that have voted.
fn is_read(request: &DataRequest) -> bool {
    let is_reading = |write: &Write| match &write.content {
        Content::Value(value) => Command::decode(value.clone()).is_ok_and(|command| command.is_read()),
        Content::Tombstone => false,
    };
    !request.terms().trace
        && match request {
            DataRequest::Get { .. } => true,
            DataRequest::Put { write, .. } => request.borrowed().is_command() && is_reading(write),
        }
}

/// Whether a request is a batch of Redis commands.
fn is_redis(request: &DataRequest) -> bool {
    matches!(request.borrowed().payload(), Some(Payload::Command(encoded)) if Command::is_redis(encoded))
}

/// Whether a request is a Redis batch with a script, or with another command that may use keys that it does not
/// declare.
fn has_script(request: &DataRequest) -> bool {
    let DataRequest::Put { write: Write { content: Content::Value(value), .. }, .. } = request else {
        return false;
    };
    request.borrowed().is_command()
        && matches!(Command::decode(value.clone()), Ok(Command { action: Action::Redis { batch, .. }, .. })
            if Batch::decode(&batch).is_some_and(|batch| batch.reaches()))
}

#[cfg(test)]
mod tests;
