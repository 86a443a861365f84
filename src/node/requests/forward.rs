//! The forwarder: passes a client's request to an owner of its key, and to another if that fails.
//!
//! ```text
//! Asking(owner) --answer--> relayed, row ends
//!      |  link lost, hop timed out, or refused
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
//! A write that may have been applied goes on as a further *attempt*. The next coordinator merges it as concurrent, and
//! never overwrites a write that came between.

use super::check::Checked;
use super::request::{NotBegun, ReplyTo, Request, Step};
use crate::engine::Loaded;
use crate::limits::{FORWARD_GRACE_MS, FORWARD_HOP_MS, FORWARD_LOOK_MS};
use crate::node::disk_wait::DiskWait;
use crate::node::env::Env;
use crate::node::io::Lane;
use crate::node::pending::{Event, Owner, RowId, Wait};
use crate::ring::Slot;
use crate::types::{Instant, NodeId};
use crate::wire::client::{DataReply, DataRequest, DataResult, Provenance, Reason, TraceRole, TraceStep};
use crate::wire::peer::{PeerReply, PeerRequest, TimeLeft};
use smallvec::SmallVec;

/// Tries before the forwarder gives up. Prevents retry storms.
const SENDS_MAX: u8 = 4;
/// The pause before owners that failed are tried again.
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
    /// What the last coordinator counted. Its `coordinator` is 0 before one has answered.
    by: Provenance,
    sends: u8,
    /// The last refusal for lack of room, for the write or for its hint.
    no_room: Option<Reason>,
    /// The most copies that an owner found unreadable.
    unreadable: u8,
    /// Owners tried since the last pause.
    tried: SmallVec<[NodeId; 4]>,
    /// Owners that were asked and are neither answered for nor lost. One that was asked twice is here twice.
    silent: SmallVec<[NodeId; 4]>,
}

#[derive(Debug)]
enum Phase {
    /// An owner was asked. If nothing at all is heard from it until `check_at`, later requests avoid it.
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

impl Request for Forward {
    fn start(&mut self, env: &mut Env) -> Step {
        self.id = env.base.pending.begin(Owner::Requests);
        self.ask_next(env)
    }

    fn on(&mut self, event: Event, env: &mut Env) -> Step {
        match event {
            Event::Reply(from, PeerReply::Forwarded(reply)) => self.on_reply(from, reply, env),
            Event::Lost(peer, Lane::Foreground) => {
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
            // After a failed disk read the next owner is tried when the hop times out.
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
        Wait { owed_bytes: Some(self.request.payload_bytes()), ..Wait::until(until.min(deadline)) }
    }
}

impl Forward {
    /// If this node is an owner itself, `refused` says why it did not coordinate.
    pub(super) fn new(
        to: ReplyTo,
        request: DataRequest,
        checked: &Checked,
        refused: Option<Reason>,
        env: &Env,
    ) -> Box<Self> {
        let mut forward = Box::new(Self {
            to,
            request,
            checked: *checked,
            id: RowId::default(),
            phase: Phase::Pausing { until: env.now() },
            started: env.now(),
            by: checked.provenance(NodeId(0), env),
            sends: 0,
            no_room: None,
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
                self.relay(DataReply { by: self.by.clone(), result: DataResult::Refused(reason) }, env)
            }
        }
    }

    fn ask_next(&mut self, env: &mut Env) -> Step {
        self.phase = Phase::Pausing { until: env.now().after_ms(PAUSE_MS) };
        // A strong write that may have been applied is repeated until the deadline: its receipt will tell.
        if self.sends >= SENDS_MAX && !(self.checked.is_strong() && self.was_attempted()) {
            return self.listen(env);
        }
        self.sends = self.sends.saturating_add(1);
        match self.next_owner(env) {
            Some(owner) => self.ask(owner, env),
            // A link may be back after the pause, but room will not.
            None if self.no_room.is_some() => return self.fail(env),
            None => self.tried.clear(),
        }
        Step::Wait
    }

    /// Of the untried owners the leader, the first that replies promptly, or else the one that was heard last.
    fn next_owner(&self, env: &Env) -> Option<NodeId> {
        let holders = self.checked.slots(env).iter().map(Slot::holder);
        let open = holders.filter(|&node| !self.tried.contains(&node) && env.reaches(node));
        let leader = self.checked.leader(env).filter(|leader| !self.tried.contains(leader));
        leader
            .or_else(|| open.clone().find(|&node| env.trusts(node)))
            .or_else(|| open.min_by_key(|&node| env.silence_ms(node)))
    }

    fn ask(&mut self, owner: NodeId, env: &mut Env) {
        self.tried.push(owner);
        if owner == env.me() {
            self.phase = Phase::OwnTurn(Loaded::new());
            return;
        }
        self.silent.push(owner);
        let now = env.now();
        let left_ms = self.checked.deadline.ms_left(now);
        let hop_ms = FORWARD_HOP_MS.min(u64::from(left_ms / 2).max(1));
        let (check_at, until) = (now.after_ms(hop_ms.min(FORWARD_LOOK_MS)), now.after_ms(hop_ms));
        self.phase = Phase::Asking { owner, asked_at: now, check_at, until };
        let time_left = TimeLeft { ttl_ms: left_ms - (left_ms / 10).min(FORWARD_GRACE_MS), sent_us: now.0 };
        let begin_ms = u32::try_from(hop_ms).unwrap_or(u32::MAX);
        let message = PeerRequest::Forward { time_left, begin_ms, request: self.request.clone() };
        env.base.send(owner, Lane::Foreground, self.id, message);
    }

    fn listen(&mut self, env: &mut Env) -> Step {
        self.phase = Phase::Listening;
        if self.silent.is_empty() { self.fail(env) } else { Step::Wait }
    }

    fn on_reply(&mut self, from: NodeId, reply: DataReply, env: &mut Env) -> Step {
        if let Some(at) = self.silent.iter().position(|&node| node == from) {
            self.silent.remove(at);
        }
        let DataResult::Refused(reason) = reply.result else { return self.relay(reply, env) };
        // It has a receipt, so it holds for every attempt.
        if matches!(reason, Reason::CHANGED | Reason::HELD) {
            return self.relay(reply, env);
        }
        if let Reason::NotOwner(epoch) = reason {
            env.peers.compare_epoch(from, epoch, &mut env.base);
            return self.go_on_without(from, env);
        }
        if reply.by.slots > 0 {
            self.by = reply.by.clone();
        }
        // Too late to begin there is not too late elsewhere.
        if reason.may_pass() || reason == Reason::Expired {
            self.note_refusal(reason);
            self.go_on_without(from, env)
        } else if !self.is_asking(from) {
            // An owner that timed out does not speak for the one that is asked now.
            self.go_on_without(from, env)
        } else if self.was_attempted() {
            self.fail(env)
        } else {
            self.relay(reply, env)
        }
    }

    /// No further answer will come from this owner.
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
        if now >= self.checked.deadline {
            return self.fail(env);
        }
        if let Phase::Asking { owner, asked_at, ref mut check_at, until } = self.phase {
            if now >= until || !env.peers.is_heard_since(owner, asked_at) {
                env.peers.pass_over(owner, now);
            }
            if now < until {
                *check_at = until;
                return Step::Wait;
            }
            self.count_attempt();
        }
        self.ask_next(env)
    }

    /// Remembers a refusal that is the best explanation if no other owner serves the request either.
    fn note_refusal(&mut self, reason: Reason) {
        if matches!(reason, Reason::DiskFull { .. } | Reason::HintsFull) {
            self.no_room = Some(reason);
        }
        if let Reason::Unreadable { copies } = reason {
            self.unreadable = self.unreadable.max(copies);
        }
    }

    /// The present attempt is abandoned, although it may have been applied.
    fn count_attempt(&mut self) {
        if let DataRequest::Put { write, .. } = &mut self.request {
            write.attempt = write.attempt.saturating_add(1);
        }
    }

    fn fail(&self, env: &mut Env) -> Step {
        let is_put = matches!(self.request, DataRequest::Put { .. });
        let may_be_applied = self.was_attempted() || (is_put && matches!(self.phase, Phase::Asking { .. }));
        let reason = match (self.no_room, self.unreadable) {
            _ if may_be_applied => Reason::Unconfirmed,
            (Some(reason), _) => reason,
            (None, 0) => Reason::NoQuorum,
            (None, copies) => Reason::Unreadable { copies },
        };
        let by = Provenance { answered: self.answered(env), ..self.by.clone() };
        self.relay(DataReply { by, result: DataResult::Refused(reason) }, env)
    }

    fn relay(&self, mut reply: DataReply, env: &mut Env) -> Step {
        if self.request.terms().trace {
            let answered_us = u32::try_from(env.now().micros_since(self.started)).ok();
            let (node, role) = (env.me(), TraceRole::Forwarder);
            reply.by.trace.insert(0, TraceStep { node, role, asked_us: 0, answered_us, dots: Vec::new() });
        }
        self.to.send(reply, env);
        Step::Done
    }

    /// The slots that replied as a coordinator counted them, or else those not known to be silent.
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

#[cfg(test)]
mod tests;
