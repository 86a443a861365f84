//! A blocking command, from its arrival to its reply (`docs/design/blocking.md`).
//!
//! ```text
//! try --nothing--> enter the lines, and look --> sleep --woken--> pop --an element--> leave the lines, and reply
//!                            ^---- each second ----'  ^--nothing--'
//! ```
//! A client whose last command had to wait begins with the look, since a try that finds nothing is a write.
//! The session starts nothing else meanwhile. Each step is a job of its own, so that none begins for a client that is
//! gone.

use super::access;
use super::pipeline::{Reach, weight};
use super::state::{Context, Session, Stage, Then};
use super::steps::submit;
use crate::limits::{
    REDIS_LOOK_DELAY_MS, REDIS_LOOKS_DELAYED_MAX, REDIS_POLL_MS, REDIS_POLL_PHASES, REDIS_POP_PAUSE_MS,
    REDIS_WAITED_KEYS_MAX,
};
use crate::redis::run::{Job, Ticket, Waiter, stored_name};
use gtstore_cluster::limits::WAITER_TURN_MS;
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::reply::{Fate, Reply};
use gtstore_cluster::values::table::Flags;
use gtstore_protocol::limits::KEY_BYTES_MAX;
use gtstore_protocol::types::{ConnId, Instant, KeyspaceId};
use gtstore_protocol::wire::peer::{Awaited, WaitNote};
use std::collections::BTreeMap;

/// The blocked commands of all sessions.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    /// Ids begin at a random number, so that those of two nodes differ.
    last_id: u64,
    /// Those that have entered lines.
    pub(super) conns: BTreeMap<u64, ConnId>,
    /// For the caller to take.
    pub(super) notes: Vec<WaitNote>,
}

#[derive(Debug)]
pub(super) struct Blocked {
    call: Call,
    id: u64,
    since: Instant,
    until: Instant,
    /// The keyspace in whose lines it stands.
    keyspace: Option<KeyspaceId>,
    /// The step that is in flight, or else the next one unless it is woken first.
    step: Step,
    due: Instant,
    pub(super) is_woken: bool,
    /// A look has shown that it has to wait.
    has_found_nothing: bool,
    /// It has been in its lines without an element, and so counts as blocked.
    pub(super) has_slept: bool,
    /// The reply that CLIENT UNBLOCK has asked for.
    pub(super) release: Option<Reply>,
    is_abandoned: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Step {
    /// The read that fixes what `$` means in an XREAD.
    Anchor,
    /// A pop before it has a place in any line.
    Try,
    /// A look that must come before the timeout. An XREAD is its own look.
    Look,
    /// A look in case no wake comes.
    Poll,
    /// A pop after a wake, or an XREADGROUP after a look that has found something.
    Pop,
    /// A pop without a wake, because a look has found a key.
    Insist,
}

impl Waiters {
    pub(super) fn new(run_id: u128) -> Self {
        Self { last_id: (run_id >> 65) as u64, ..Self::default() }
    }

    /// Takes a session's command out of its lines.
    pub(super) fn forget(&mut self, session: &mut Session) {
        if let Some(blocked) = session.blocked.take() {
            self.conns.remove(&blocked.id);
            self.notes.extend(blocked.notes(None));
        }
    }
}

impl Blocked {
    /// Its memory, which its jobs share.
    pub(super) fn bytes(&self) -> usize {
        weight(&self.call.args)
    }

    fn notes(&self, waited_us: Option<u64>) -> impl Iterator<Item = WaitNote> {
        let keys = self.call.sources().take(REDIS_WAITED_KEYS_MAX).filter(|key| key.len() <= KEY_BYTES_MAX);
        keys.filter_map(move |key| {
            let (keyspace, key, awaited) = (self.keyspace?, stored_name(key), self.call.awaited());
            Some(WaitNote { keyspace, key, awaited, waiter: self.id, waited_us })
        })
    }

    fn plan(&mut self, step: Step, due: Instant) {
        (self.step, self.due) = (step, due.min(self.until));
    }

    /// Polls fall on a few instants of each second, so that they share their messages.
    fn sleep(&mut self, now: Instant) {
        let phase_us = REDIS_POLL_MS * 1000 / REDIS_POLL_PHASES;
        // A numbered database has no lines until its first look has created it.
        let due = match self.keyspace {
            Some(_) => Instant(now.after_ms(REDIS_POLL_MS).0.next_multiple_of(phase_us)),
            None => now.after_ms(REDIS_POP_PAUSE_MS),
        };
        self.has_slept |= self.keyspace.is_some();
        self.plan(Step::Poll, due);
    }
}

/// Begins a command that waits for this many milliseconds. No job is in flight.
pub(super) fn begin(cx: &mut Context<'_>, call: Call, timeout_ms: u64) {
    let (now, waiters) = (cx.now.mono, &mut cx.shared.waiters);
    waiters.last_id += 1;
    let step = match call.anchor() {
        Some(_) => Step::Anchor,
        None if cx.session.expects_wait && !cx.session.has_hung_up => Step::Look,
        None => Step::Try,
    };
    cx.session.blocked = Some(Box::new(Blocked {
        call,
        id: waiters.last_id,
        since: now,
        until: now.after_ms(timeout_ms),
        keyspace: None,
        step,
        due: now,
        is_woken: false,
        has_found_nothing: false,
        has_slept: false,
        release: None,
        is_abandoned: false,
    }));
    if !(step == Step::Look && delay_look(cx)) {
        start(cx);
    }
}

/// On a busy queue the wake comes so soon that no look is needed. Returns whether the command only enters its lines.
fn delay_look(cx: &mut Context<'_>) -> bool {
    let is_pop = |blocked: &&mut Box<Blocked>| blocked.call.awaited() != Awaited::Change;
    let Some(blocked) = cx.session.blocked.as_mut().filter(is_pop).filter(|_| cx.session.delayed_looks > 0)
    else {
        return false;
    };
    blocked.plan(Step::Look, cx.now.mono.after_ms(REDIS_LOOK_DELAY_MS));
    blocked.has_slept = true;
    enter(cx);
    true
}

/// Takes the next step of the session's command, if that is due. Returns the command's name and its reply if it is
/// over.
pub(super) fn resume(cx: &mut Context<'_>) -> Option<(&'static str, Reply)> {
    let (session, now) = (&mut *cx.session, cx.now.mono);
    let is_gone = session.has_hung_up || session.stage != Stage::Open;
    let blocked = session.blocked.as_mut()?;
    if !session.pipeline.is_empty() {
        let is_unwanted =
            (is_gone || blocked.release.is_some()) && matches!(blocked.step, Step::Pop | Step::Insist);
        if is_unwanted && !std::mem::replace(&mut blocked.is_abandoned, true) {
            cx.shared.jobs.push((Ticket { conn: session.conn, number: 0 }, Job::Abandon));
        }
        return None;
    }
    if is_gone {
        cx.shared.waiters.forget(session);
        session.stage = if session.stage == Stage::Open { Stage::Ended } else { session.stage };
        return None;
    }
    if blocked.is_woken && now < blocked.until {
        match blocked.call.awaited() {
            Awaited::Element | Awaited::Member => blocked.plan(Step::Pop, now),
            // Most changes of a stream, such as acknowledgements, bring it nothing.
            Awaited::Change if blocked.step == Step::Poll => blocked.plan(Step::Look, now),
            Awaited::Change => {}
        }
    }
    let is_over = now >= blocked.until && blocked.step == Step::Poll;
    let (release, blocked) = (blocked.release.take(), cx.session.blocked.as_ref()?);
    let refusal = || access::refusal(cx.session, &cx.session.choices.database, &blocked.call);
    if let Some(reply) = release.or_else(refusal).or(is_over.then_some(Reply::NilArray)) {
        return end(cx, reply);
    }
    if due(cx).is_some_and(|due| due <= now) {
        start(cx);
    }
    None
}

/// When the session's command goes on by itself.
pub(super) fn due(cx: &Context<'_>) -> Option<Instant> {
    let blocked = cx.session.blocked.as_ref().filter(|_| cx.session.pipeline.is_empty())?;
    let (pause, writes) = (cx.shared.pause, blocked.call.spec.flags.has(Flags::WRITE));
    let due = blocked.due.max(if writes { pause.writes } else { pause.all });
    Some(if blocked.step == Step::Poll { due.min(blocked.until) } else { due })
}

/// Takes the outcome of a step. Returns the command's reply if it is over.
pub(super) fn land(cx: &mut Context<'_>, reply: Reply) -> Option<Reply> {
    let (blocked, now) = (cx.session.blocked.as_mut()?, cx.now.mono);
    // As in Redis, a key that gets another type does not end the wait. A move's error may be about its target.
    let is_retyped =
        reply == Reply::WRONG_TYPE && blocked.has_found_nothing && !blocked.call.spec.flags.has(Flags::MOVES);
    let writes = blocked.call.spec.flags.has(Flags::WRITE);
    let is_nothing = matches!(reply, Reply::Nil | Reply::NilArray) || (is_retyped && !writes);
    match blocked.step {
        step if reply.fate() == Some(Fate::Transient) && now < blocked.until => {
            blocked.plan(if step == Step::Try { Step::Look } else { step }, now.after_ms(REDIS_POP_PAUSE_MS));
        }
        Step::Anchor if let Some(call) = blocked.call.anchored(&reply) => {
            blocked.call = call;
            blocked.plan(Step::Look, now);
        }
        Step::Try if is_nothing => blocked.plan(Step::Look, now),
        Step::Look | Step::Poll if is_nothing => {
            blocked.has_found_nothing = true;
            blocked.sleep(now);
        }
        Step::Look | Step::Poll if writes && matches!(reply, Reply::Keyed(_)) => blocked.plan(Step::Pop, now),
        // The leader wakes it at once, unless the element is for another.
        Step::Look | Step::Poll if reply == Reply::OK => {
            blocked.has_slept = true;
            blocked.plan(Step::Insist, now.after_ms(WAITER_TURN_MS));
        }
        step @ (Step::Pop | Step::Insist) if is_nothing || (is_retyped && step == Step::Insist) => {
            blocked.has_found_nothing = true;
            blocked.sleep(now);
            enter(cx);
        }
        Step::Anchor | Step::Try | Step::Look | Step::Poll | Step::Pop | Step::Insist => {
            return end(cx, reply).map(|(_, reply)| reply);
        }
    }
    None
}

fn start(cx: &mut Context<'_>) {
    if cx.session.blocked.as_ref().is_some_and(|blocked| matches!(blocked.step, Step::Look | Step::Poll)) {
        enter(cx);
    }
    let Some(blocked) = &mut cx.session.blocked else { return };
    let (database, call) = (cx.session.choices.database.clone(), blocked.call.clone());
    let command = (call.spec.name, call.args.len());
    let job = match blocked.step {
        Step::Anchor => Job::Look(database, call.anchor().unwrap_or(call)),
        Step::Look | Step::Poll => Job::Look(database, call),
        step @ (Step::Try | Step::Pop | Step::Insist) => {
            Job::Pop(database, call, Waiter { id: blocked.id, has_turn: step != Step::Try })
        }
    };
    blocked.is_woken = false;
    submit(cx, job, (Reach::ALL, (command, 0)), Then::Blocked);
}

/// Enters the lines of its keys, or stays in them without a turn.
fn enter(cx: &mut Context<'_>) {
    let Some(blocked) = &mut cx.session.blocked else { return };
    let keyspace = cx.host.table().and_then(|table| table.keyspace(cx.session.choices.database.keyspace()));
    blocked.keyspace = keyspace.map(|(id, _)| id).filter(|id| id.is_strong());
    cx.shared.waiters.conns.insert(blocked.id, cx.session.conn);
    cx.shared.waiters.notes.extend(blocked.notes(Some(cx.now.mono.micros_since(blocked.since))));
}

fn end(cx: &mut Context<'_>, reply: Reply) -> Option<(&'static str, Reply)> {
    let blocked = cx.session.blocked.as_ref()?;
    let name = blocked.call.spec.name;
    let is_brief = cx.now.mono < blocked.since.after_ms(REDIS_LOOK_DELAY_MS);
    cx.session.expects_wait = blocked.has_found_nothing || cx.session.delayed_looks > 0;
    cx.session.delayed_looks = match (is_brief && blocked.step == Step::Pop, blocked.has_found_nothing) {
        (true, true) => REDIS_LOOKS_DELAYED_MAX,
        (true, false) => cx.session.delayed_looks.saturating_sub(1),
        (false, _) => 0,
    };
    cx.shared.waiters.forget(cx.session);
    Some((name, reply))
}
