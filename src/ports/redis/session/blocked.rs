//! A blocking command, from its arrival to its reply (`docs/design/redis-connections.md`, "Blocking commands").
//!
//! ```text
//! try --nothing--> enter the queues, and look --> sleep --woken, or a push--> pop --an element--> leave, and reply
//!                             ^------- a poll ------'  ^-------nothing--------'
//! ```
//! A key's leader keeps the queue of its waiters, and a *look* is a read that checks for elements. A
//! client whose last command had to wait begins with the look, since a try that finds nothing is a write. An XREADGROUP
//! always tries, because that write notes when its consumer was seen. The session starts nothing else meanwhile. Each
//! step is a job of its own, so that none begins for a client that is gone.

use super::access;
use super::loans;
use super::pipeline::{Reach, weight};
use super::pubsub;
use super::queues;
use super::refusals::Refused;
use super::sentinel;
use super::state::{Context, Stage, Then};
use super::steps::submit;
use super::timing;
use crate::limits::{
    REDIS_LOOK_DELAY_MS, REDIS_LOOKS_DELAYED_MAX, REDIS_POLL_MS, REDIS_POP_PAUSE_MS, REDIS_WAITED_KEYS_MAX,
};
use crate::redis::run::{Cause, Job, JobId, Waiter, stored_name};
use bytes::Bytes;
use gtstore_node::limits::WAITER_TURN_MS;
use gtstore_protocol::limits::KEY_BYTES_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Instant, KeyspaceId};
use gtstore_protocol::wire::peer::{Awaited, WaitNote, WaitState};
use gtstore_values::call::Call;
use gtstore_values::reply::{Fate, Reply};
use gtstore_values::table::{Flags, Keys};
use gtstore_values::timing::Spent;
use smallvec::SmallVec;

#[derive(Debug)]
pub(super) struct Blocked {
    call: Call,
    /// How long the command's latest attempt has run. Its polls are left out, since a long wait would add up to a slow
    /// command.
    pub(super) spent: Spent,
    pub(super) id: u64,
    since: Instant,
    until: Instant,
    /// The keyspace of the keys on which the command waits, once it has queued at their leaders.
    keyspace: Option<KeyspaceId>,
    /// What the command has told those leaders that it waits for.
    awaited: Awaited,
    /// The ids of its [`queues`], one for each key at which it has queued.
    pub(super) queues: SmallVec<u64, 2>,
    /// When the command was told to poll, until it sleeps again.
    polled_at: Option<Instant>,
    /// The step that is in flight. Otherwise the next step, unless a wake comes first.
    step: Step,
    due: Instant,
    pub(super) is_woken: bool,
    /// A read or a pop has found no element, so the command has to wait.
    has_found_nothing: bool,
    /// A pop after a wakeup has found nothing.
    was_woken_in_vain: bool,
    /// The command has queued at its keys' leaders without getting an element, and so counts as blocked.
    pub(super) has_slept: bool,
    /// The reply that CLIENT UNBLOCK has asked for.
    pub(super) release: Option<Reply>,
    is_abandoned: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Step {
    /// The read that fixes what `$` means in an XREAD.
    Anchor,
    /// A first attempt to pop, before the command has queued at any key's leader.
    Try,
    /// A read that checks for elements, and is made even if the timeout has passed. For an XREAD, this is the XREAD
    /// itself.
    Look,
    /// A periodic read that checks for elements, in case a wakeup was lost.
    Poll,
    /// A consumer's read after a wakeup, once it has been woken in vain. It sends no note before, so the consumer keeps
    /// its turn.
    Check,
    /// A pop after a wakeup, or an XREADGROUP after a read has found entries.
    Pop,
    /// A pop without a wakeup, because a read has found that a key exists.
    ForcedPop,
    /// A pop right behind a command of another client of this node that may bring an element.
    WithPush,
}

/// What a blocked command makes of an element that is on its way.
pub(super) enum Offer {
    /// It pops now, and takes up to this many.
    Taken(usize),
    /// It is about to get an earlier one.
    Popping,
    /// It cannot pop now, and the commands behind it must not overtake it.
    Busy,
}

impl Blocked {
    /// The bytes of memory of the command's words, which its jobs share.
    pub(super) fn bytes(&self) -> usize {
        weight(&self.call.args)
    }

    /// The notes for the leaders of the command's keys, each after its key's position.
    pub(super) fn notes(&self, state: WaitState) -> impl Iterator<Item = (usize, WaitNote)> {
        let keys = self.call.sources().take(REDIS_WAITED_KEYS_MAX).enumerate();
        keys.filter(|(_, key)| key.len() <= KEY_BYTES_MAX).filter_map(move |(position, key)| {
            let (keyspace, key, awaited) = (self.keyspace?, stored_name(key), self.awaited.clone());
            Some((position, WaitNote { keyspace, key, awaited, waiter: self.id, state }))
        })
    }

    /// Whether the command waits for a wakeup or a poll, or is polling.
    pub(super) fn sleeps(&self) -> bool {
        self.step == Step::Poll
    }

    /// Has the command poll now, if it sleeps.
    pub(super) fn poll(&mut self, now: Instant) {
        if self.sleeps() && self.polled_at.is_none() {
            (self.polled_at, self.due) = (Some(now), self.due.min(now));
        }
    }

    /// Whether the command's poll has had no answer for long.
    pub(super) fn is_poll_overdue(&self, now: Instant) -> bool {
        self.sleeps() && self.polled_at.is_some_and(|at| at.after_ms(REDIS_POLL_MS / 2) <= now)
    }

    /// Tells the command that an element is on its way. `is_idle` says that none of its steps is in flight.
    pub(super) fn offer(&mut self, is_idle: bool, now: Instant) -> Offer {
        match self.step {
            _ if self.is_woken => Offer::Popping,
            Step::Check | Step::Pop | Step::WithPush => Offer::Popping,
            Step::Look | Step::Poll if is_idle && now < self.until => {
                self.plan(Step::WithPush, now);
                Offer::Taken(if let Awaited::Entries { count, .. } = self.awaited {
                    count.max(1) as usize
                } else {
                    1
                })
            }
            Step::Anchor | Step::Try | Step::Look | Step::Poll | Step::ForcedPop => Offer::Busy,
        }
    }

    fn plan(&mut self, step: Step, due: Instant) {
        (self.step, self.due) = (step, due.min(self.until));
    }

    /// Waits for a wakeup. The command's queues say when it polls, unless it has keys that are in none.
    fn sleep(&mut self, now: Instant) {
        let due = match self.keyspace {
            Some(_) if self.queues.len() == self.call.sources().count() => self.until,
            Some(_) => queues::next_poll(now),
            // A numbered database is created by its first read. Until then no leader can wake the command.
            None => now.after_ms(REDIS_POP_PAUSE_MS),
        };
        self.polled_at = None;
        self.has_slept |= self.keyspace.is_some();
        self.plan(Step::Poll, due);
    }
}

/// Begins a command that waits for this many milliseconds. No job is in flight.
pub(super) fn begin(cx: &mut Context<'_>, call: Call, timeout_ms: u64) {
    let (now, id) = (cx.now.mono, cx.shared.waiters.new_id());
    let step = match call.anchor() {
        Some(_) => Step::Anchor,
        None if is_consumer(&call) && !cx.host.is_planted(Mutant::LookForConsumer) => Step::Try,
        None if cx.session.expects_wait && !cx.session.has_hung_up => Step::Look,
        None => Step::Try,
    };
    cx.session.blocked = Some(Box::new(Blocked {
        awaited: call.awaited(),
        call,
        spent: Spent::default(),
        id,
        since: now,
        until: now.after_ms(timeout_ms),
        keyspace: None,
        queues: SmallVec::new(),
        polled_at: None,
        step,
        due: now,
        is_woken: false,
        has_found_nothing: false,
        was_woken_in_vain: false,
        has_slept: false,
        release: None,
        is_abandoned: false,
    }));
    if !(step == Step::Look && delay_look(cx)) {
        start(cx);
    }
}

/// Whether a command is an XREADGROUP, which has an effect even if it finds nothing.
fn is_consumer(call: &Call) -> bool {
    call.spec.keys == Keys::Streams && call.spec.flags.has(Flags::WRITE)
}

/// Delays the first read of the keys, because on a busy queue the wakeup comes so soon that no read is needed. Returns
/// whether it did: the command then only queues at its keys' leaders.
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
        let is_unwanted = (is_gone || blocked.release.is_some())
            && matches!(blocked.step, Step::Pop | Step::ForcedPop | Step::WithPush);
        if is_unwanted && !std::mem::replace(&mut blocked.is_abandoned, true) {
            cx.shared.jobs.push((JobId { conn: session.conn, number: 0 }, Job::Abandon));
        }
        return None;
    }
    if is_gone {
        cx.shared.waiters.forget(session);
        session.stage = if session.stage == Stage::Open { Stage::Ended } else { session.stage };
        return None;
    }
    if blocked.is_woken && now < blocked.until {
        match blocked.awaited {
            Awaited::Element | Awaited::Member => blocked.plan(Step::Pop, now),
            // Check with a read first: most changes of a stream, such as acknowledgements, bring the reader no new
            // entry.
            Awaited::Change if blocked.step == Step::Poll => blocked.plan(Step::Look, now),
            // A leader whose copy is stale or on the disk may be wrong. A pop in vain is a write, and so wakes the
            // consumer again. After one such pop it therefore reads first.
            Awaited::Entries { .. } if matches!(blocked.step, Step::Poll | Step::Look) => {
                blocked.plan(if blocked.was_woken_in_vain { Step::Check } else { Step::Pop }, now);
            }
            Awaited::Change | Awaited::Entries { .. } => {}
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

/// When the session's blocked command takes its next step, if nothing wakes it.
pub(super) fn due(cx: &Context<'_>) -> Option<Instant> {
    let is_idle = cx.session.pipeline.is_empty();
    let blocked = cx.session.blocked.as_ref().filter(|it| is_idle && !loans::holds_back(cx, &it.call))?;
    let (pause, writes) = (cx.shared.pause, blocked.call.spec.flags.has(Flags::WRITE));
    let due = blocked.due.max(if writes { pause.writes } else { pause.all });
    Some(if blocked.step == Step::Poll { due.min(blocked.until) } else { due })
}

/// Handles the reply to a read or a pop that was made for the session's blocked command. Returns the reply for the
/// client if the wait is over.
pub(super) fn land(cx: &mut Context<'_>, reply: Reply) -> Option<Reply> {
    if cx.session.blocked.as_ref()?.sleeps() && !matches!(reply, Reply::Nil | Reply::NilArray) {
        queues::share_poll(cx);
    }
    // If this node cannot serve the command, close the connection instead of replying with an error. Job queue workers
    // reconnect after a closed connection and so find another node, but many of them exit at an error.
    if matches!(reply.fate(), Some(Fate::Transient | Fate::Unknown)) && sentinel::is_stranded(cx) {
        log::warn!(
            "the blocked Redis client at {} is closed, so that it looks for another node: this one cannot serve it",
            cx.session.peer
        );
        cx.shared.waiters.forget(cx.session);
        cx.session.stage = if cx.session.stage == Stage::Open { Stage::Ended } else { cx.session.stage };
        return None;
    }
    let (blocked, now) = (cx.session.blocked.as_mut()?, cx.now.mono);
    // As in Redis, the wait goes on if the awaited key is set to another type. LMOVE and the like are exempt, because
    // their WRONGTYPE may be about the target key, and must reach the client.
    let is_retyped =
        reply == Reply::WRONG_TYPE && blocked.has_found_nothing && !blocked.call.spec.flags.has(Flags::MOVES);
    let writes = blocked.call.spec.flags.has(Flags::WRITE);
    let is_nothing = matches!(reply, Reply::Nil | Reply::NilArray) || (is_retyped && !writes);
    let may_pass = reply.fate() == Some(Fate::Transient);
    let is_harmless = reply.fate().is_some_and(|fate| fate != Fate::Unknown)
        && !cx.host.is_planted(Mutant::FailWaiterWithPush);
    match blocked.step {
        _ if may_pass && let Some(why) = cx.host.isolation() => {
            return end(cx, pubsub::isolated(why)).map(|(_, reply)| reply);
        }
        // The push has brought nothing for this client, or has failed. An error that concerns the client too comes
        // again with its next step. Only a pop that may have taken an element must be reported.
        Step::WithPush if is_nothing || is_harmless => {
            if blocked.has_found_nothing {
                sleep_again(cx);
            } else {
                blocked.plan(Step::Look, now);
                enter(cx);
            }
        }
        step if may_pass && now < blocked.until => {
            let next = if step == Step::Try && !is_consumer(&blocked.call) { Step::Look } else { step };
            blocked.plan(next, now.after_ms(REDIS_POP_PAUSE_MS));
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
        // The entries are probably on their way to the consumers that were woken for them. Look again later, or all
        // consumers that poll at this instant would write.
        Step::Poll
            if blocked.keyspace.is_some()
                && matches!((&blocked.awaited, &reply), (Awaited::Entries { .. }, Reply::Keyed(_))) =>
        {
            blocked.plan(Step::Look, now.after_ms(WAITER_TURN_MS));
        }
        Step::Look | Step::Poll | Step::Check if writes && matches!(reply, Reply::Keyed(_)) => {
            blocked.plan(Step::Pop, now);
        }
        // A key exists. Its leader wakes this client at once, unless an earlier waiter is due the element. If no wakeup
        // comes in time, pop anyway. A command that has never found its keys empty does not time out before that.
        Step::Look | Step::Poll if reply == Reply::OK => {
            let turn_end = now.after_ms(WAITER_TURN_MS);
            if !blocked.has_found_nothing {
                blocked.until = blocked.until.max(turn_end);
            }
            blocked.has_slept = true;
            blocked.plan(Step::ForcedPop, turn_end);
        }
        step @ (Step::Check | Step::Pop | Step::ForcedPop)
            if is_nothing || (is_retyped && step == Step::ForcedPop) =>
        {
            (blocked.has_found_nothing, blocked.was_woken_in_vain) = (true, true);
            sleep_again(cx);
        }
        Step::Anchor
        | Step::Try
        | Step::Look
        | Step::Poll
        | Step::Check
        | Step::Pop
        | Step::ForcedPop
        | Step::WithPush => {
            return end(cx, reply).map(|(_, reply)| reply);
        }
    }
    None
}

/// Lets the command wait on after a pop that has brought nothing. It queues first, because its keyspace may be gone.
fn sleep_again(cx: &mut Context<'_>) {
    enter(cx);
    cx.session.blocked.iter_mut().for_each(|blocked| blocked.sleep(cx.now.mono));
}

fn start(cx: &mut Context<'_>) {
    if cx.session.blocked.as_ref().is_some_and(|blocked| matches!(blocked.step, Step::Look | Step::Poll)) {
        enter(cx);
    }
    let Some(blocked) = &mut cx.session.blocked else { return };
    let (database, mut call) = (cx.session.choices.database.clone(), blocked.call.clone());
    let (command, id) = (call.spec.name, blocked.id);
    blocked.is_woken = false;
    let job = match blocked.step {
        Step::Anchor => Job::Look(database, call.anchor().unwrap_or(call)),
        Step::Look | Step::Poll | Step::Check => Job::Look(database, call),
        step @ (Step::Try | Step::Pop | Step::ForcedPop | Step::WithPush) => {
            loans::lend(cx, &mut call, (None, 0));
            let cause = match step {
                Step::Try => Cause::Arrival,
                Step::WithPush => Cause::Push,
                Step::Anchor | Step::Look | Step::Poll | Step::Check | Step::Pop | Step::ForcedPop => {
                    Cause::Turn
                }
            };
            Job::Pop(database, call, Waiter { id, cause })
        }
    };
    submit(cx, job, (Reach::ALL, (command, 0)), Then::Blocked);
}

/// Queues the command at its keys' leaders. If it is queued already, it keeps its places, but gives up any element that
/// was reserved for it.
fn enter(cx: &mut Context<'_>) {
    let Some(blocked) = &mut cx.session.blocked else { return };
    let keyspace = cx.host.table().and_then(|table| table.keyspace(cx.session.choices.database.keyspace()));
    blocked.keyspace = keyspace.map(|(id, _)| id).filter(|id| id.is_strong());
    if blocked.awaited == Awaited::Change
        && cx.host.table().is_some_and(|table| table.level >= Level::ELEVEN)
        && let Some(entries) = blocked.call.awaited_entries()
    {
        blocked.awaited = entries;
    }
    let (waiters, now) = (&mut cx.shared.waiters, cx.now.mono);
    let enter = |(position, note): (usize, WaitNote)| {
        let after = (note.awaited == Awaited::Change).then(|| blocked.call.reads_after(position)).flatten();
        waiters.enter(note, cx.session.conn, after.map_or_else(Bytes::new, Bytes::clone), now)
    };
    let queues =
        blocked.notes(WaitState::Waiting(now.micros_since(blocked.since))).filter_map(enter).collect();
    let mut left = std::mem::replace(&mut blocked.queues, queues);
    // It leaves queues after a flush has replaced the keyspace, which concerns their other members too.
    if left != blocked.queues {
        left.retain(|id| !blocked.queues.contains(id));
        waiters.leave(blocked.id, &left);
        waiters.poll_all(&left);
    }
}

fn end(cx: &mut Context<'_>, reply: Reply) -> Option<(&'static str, Reply)> {
    let blocked = cx.session.blocked.as_ref()?;
    let name = blocked.call.spec.name;
    let refused = Refused::of(name, &reply).map(|refused| refused.about(&blocked.call));
    let is_brief = cx.now.mono < blocked.since.after_ms(REDIS_LOOK_DELAY_MS);
    cx.session.expects_wait = blocked.has_found_nothing || cx.session.delayed_looks > 0;
    cx.session.delayed_looks =
        match (is_brief && matches!(blocked.step, Step::Pop | Step::WithPush), blocked.has_found_nothing) {
            (true, true) => REDIS_LOOKS_DELAYED_MAX,
            (true, false) => cx.session.delayed_looks.saturating_sub(1),
            (false, _) => 0,
        };
    if let Some(blocked) = cx.session.blocked.take() {
        timing::of_call(cx, &blocked.call, &blocked.spent);
        cx.session.blocked = Some(blocked);
    }
    cx.shared.waiters.forget(cx.session);
    refused.into_iter().for_each(|refused| refused.count(cx));
    Some((name, reply))
}
