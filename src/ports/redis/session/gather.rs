//! Takes a session's consecutive commands on keys together, as one job. The runner keeps their order. A whole MULTI
//! counts as one such command, and a PUBLISH between them is [interleaved](super::interleaved).
//!
//! The most common commands are copied straight from the bytes that have arrived, unless their rights must be checked,
//! their keys must be tracked, or a monitor is to see them.

use super::access;
use super::host::Order;
use super::interleaved::{Interleaved, Local, UNCOUNTED, may_interleave};
use super::loans;
use super::multi::{self, Closed, Multi};
use super::pipeline::Reach;
use super::pubsub;
use super::queues;
use super::redirect;
use super::scripts;
use super::state::{Context, Request, Then};
use super::steps::{begin, decode, is_strong, submit};
use super::tracking;
use crate::limits::{REDIS_GATHERED_KEYS_MAX, REDIS_LONG_JOB_KEYS, REDIS_SHORT_JOB_KEYS};
use crate::redis::run::Job;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::hash_slot;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::peer::Topic;
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use gtstore_values::runs::Commands;
use gtstore_values::table::{Class, Flags, Own};

/// Whether a command outside MULTI can be combined with its neighbours into one job. Any other command is a job of its
/// own, or is answered by the session.
pub(super) fn takes(cx: &Context<'_>, call: &Call) -> bool {
    let flags = call.spec.flags;
    let is_stale = cx.session.choices.reads_stale
        && cx.session.tracking.is_none()
        && (flags.has(Flags::GET) || (flags.has(Flags::READONLY) && !is_strong(cx)));
    matches!(call.spec.class, Class::Keys(_)) && call.timeout_ms().is_none() && !is_stale
}

/// Whether all of a session's commands must run in order, or only those that share a hash slot. If all keys have the
/// same owners, full order costs nothing and is always used.
pub(super) fn order(cx: &Context<'_>) -> Order {
    let is_one_group = || {
        let table = cx.host.table()?;
        let (id, keyspace) = table.keyspace(cx.session.choices.database.keyspace())?;
        Some(id.is_strong() && table.present().count() <= usize::from(keyspace.settings.n))
    };
    // A client with CLIENT TRACKING always gets full order. An invalidation that races with a read is repeated until no
    // read is in flight, and with overlapping jobs that moment might never come.
    if cx.shared.options.order == Order::All || cx.session.tracking.is_some() || is_one_group() == Some(true)
    {
        Order::All
    } else {
        Order::Slot
    }
}

/// Until when the command that has arrived [waits for the next one](super::trickle), if it does.
pub(super) fn await_successor(cx: &mut Context<'_>) -> Option<Instant> {
    let is_idle = cx.session.pipeline.is_empty();
    cx.session.trickle.observe(is_idle, cx.session.has_arrived());
    if !(is_idle && cx.session.trickle.is_known()) {
        return None;
    }
    cx.session.next = cx.session.next.take().or_else(|| decode(cx));
    let only = match &cx.session.next {
        Some(Request::Call(call)) if cx.session.decoder.held() == 0 => Some(call.spec.name),
        Some(_) | None => None,
    };
    cx.session.trickle.wait(only, cx.now.mono)
}

/// Submits the commands that have arrived as one job, if no job is in flight and all commands must run in order.
pub(super) fn start_all(cx: &mut Context<'_>) {
    if !(cx.session.has_arrived() && cx.session.pipeline.is_empty() && order(cx) == Order::All) {
        return;
    }
    let mut commands = cx.shared.spare_commands();
    let interleaved = extend(cx, &mut commands, None);
    if commands.len() == 1 && interleaved.is_empty() && !cx.session.has_arrived() {
        cx.session.trickle.start_alone(cx.session.latest.0);
    }
    match commands.is_empty() {
        true => cx.shared.recycle(commands),
        false => submit_commands(cx, Reach::All(commands.slots().len()), commands, interleaved),
    }
}

/// Submits a command as a job, together with the following commands on the same hash slots, which would have to wait
/// for it anyway.
pub(super) fn start_with(cx: &mut Context<'_>, mut call: Call, reach: Reach) {
    let mut commands = cx.shared.spare_commands();
    loans::lend(cx, &mut call, (None, 0));
    queues::offer(cx, None, &call);
    commands.push(&call);
    let reach = match reach {
        Reach::Slots(slots, _) => {
            extend(cx, &mut commands, Some(&slots));
            Reach::Slots(slots, commands.slots().len())
        }
        Reach::All(_) => reach,
    };
    submit_commands(cx, reach, commands, Interleaved::default());
}

fn submit_commands(cx: &mut Context<'_>, reach: Reach, commands: Box<Commands>, interleaved: Interleaved) {
    if let Some(&slot) = commands.slots().first() {
        redirect::note_slot(cx, slot);
    }
    let about = ("pipeline", commands.bytes() + interleaved.bytes());
    let then = if interleaved.is_empty() { Then::Answer } else { Then::Interleaved(Box::new(interleaved)) };
    submit(cx, Job::Commands(cx.session.choices.database.clone(), commands), (reach, about), then);
}

/// How many keys a new job may have. Long jobs share a part of the node's total, and get none while memory is tight.
fn keys_max(cx: &Context<'_>) -> usize {
    let left_of = |total: usize| total.saturating_sub(cx.shared.keys_in_flight);
    let long = if cx.shared.is_memory_low { 0 } else { left_of(REDIS_LONG_JOB_KEYS) };
    left_of(REDIS_GATHERED_KEYS_MAX).clamp(1, REDIS_SHORT_JOB_KEYS).max(long)
}

/// Adds the next commands while they may start and there is room. If there are `slots`, their keys must be in those,
/// and nothing is interleaved.
fn extend(cx: &mut Context<'_>, commands: &mut Commands, slots: Option<&[u16]>) -> Interleaved {
    let (session, shared, now, mut interleaved) =
        (&*cx.session, &*cx.shared, cx.now.mono, Interleaved::default());
    let is_paused = now < shared.pause.writes.max(shared.pause.all);
    let only_listens = session.is_sentinel || session.subscriber.only_listens(session.choices.protocol);
    if only_listens || session.is_backed_up || session.has_used_turn() || is_paused {
        return interleaved;
    }
    let is_quick = session.caller.is_none()
        && shared.activity.monitors.is_empty()
        && !session.choices.reads_stale
        && session.tracking.is_none()
        && !session.follower.as_ref().is_some_and(|follower| follower.is_stale())
        && slots.is_none();
    let room = if slots.is_some() { session.pipeline.room() } else { session.pipeline.room_alone() };
    let (count_max, keys_max, before) = (room.max(1), keys_max(cx), commands.len());
    let (mut bytes_max, mut quick) = (shared.window_bytes(), 0);
    while commands.len() < count_max
        && commands.slots().len() < keys_max
        && commands.encoded_bytes() < bytes_max
    {
        if is_quick
            && !(interleaved.has_message() && cx.host.classes().is_on())
            && cx.session.multi.is_none()
            && cx.session.next.is_none()
            && let Some(name) = cx.session.decoder.take_if(|name, words| commands.push_quick(name, words))
        {
            (cx.session.latest, cx.session.arriving_since, quick) = ((name, now), None, quick + 1);
            continue;
        }
        match cx.session.next.take().or_else(|| decode(cx)) {
            Some(Request::Call(mut call))
                if cx.session.multi.is_none()
                    && may_join(cx, &call, slots)
                    && !overtakes(cx, &interleaved, &call)
                    && let Ok(script) = scripts::find(cx, &call) =>
            {
                begin(cx, &call);
                if slots.is_none() {
                    tracking::ask_versions(cx, commands, &mut interleaved);
                }
                scripts::bind(cx, &cx.session.choices.database, &mut call, script);
                loans::lend(cx, &mut call, (None, 0));
                queues::offer(cx, None, &call);
                commands.push(&call);
                // MONITOR is to show a script's commands before the next command of its client.
                if call.spec.flags.has(Flags::SCRIPT) && !cx.shared.activity.monitors.is_empty() {
                    break;
                }
            }
            Some(Request::Call(call))
                if slots.is_none()
                    && is_local(cx, &call, commands)
                    && !overtakes(cx, &interleaved, &call) =>
            {
                begin(cx, &call);
                tracking::ask_versions(cx, commands, &mut interleaved);
                let position = commands.len();
                interleaved.push(position, begin_local(cx, call, commands));
                bytes_max = cx.shared.window_bytes().saturating_sub(interleaved.bytes());
                // Only a job can carry local commands, so the refusal of its first MULTI is answered here.
                if commands.is_empty() {
                    interleaved.run_due(cx);
                    break;
                }
            }
            other => {
                cx.session.next = other;
                break;
            }
        }
    }
    cx.shared.activity.count_starts(now, quick);
    cx.session.turn_requests += commands.len() - before;
    interleaved
}

fn may_join(cx: &Context<'_>, call: &Call, slots: Option<&[u16]>) -> bool {
    takes(cx, call)
        && slots.is_none_or(|slots| !call.reaches() && call.keys().all(|key| slots.contains(&hash_slot(key))))
        && may_start(cx, call)
}

/// Whether another client could be told of a command's effect before it gets a message from earlier in the job. That is
/// so if the command wakes a blocked client, or causes a keyspace notification. It must then wait for the next job.
fn overtakes(cx: &Context<'_>, interleaved: &Interleaved, call: &Call) -> bool {
    let is_told = |call: &Call| {
        call.spec.flags.has(Flags::WAKES) || (call.spec.flags.has(Flags::WRITE) && cx.host.classes().is_on())
    };
    interleaved.has_message()
        && !cx.host.is_planted(Mutant::OvertakeMessage)
        && match &cx.session.multi {
            Some(Multi::Queues(queue)) => {
                call.spec.own() == Some(Own::Exec) && queue.calls.iter().any(|it| is_told(&it.call))
            }
            Some(Multi::Doomed) => false,
            None => is_told(call),
        }
}

/// Whether nothing refuses a command or makes it wait.
fn may_start(cx: &Context<'_>, call: &Call) -> bool {
    let caller = cx.session.caller.as_deref();
    !redirect::is_moved(cx, call)
        && !loans::holds_back(cx, call)
        && tracking::is_ready(cx, call)
        && caller.is_none_or(|caller| caller.wait(cx.now.mono).is_none())
        && access::allows(caller, cx.session.next_database(), call)
}

/// Whether a command that cannot join these commands may be interleaved behind them. A job begins with no local
/// command, except for an EXEC which further requests follow, or whose keys may be tracked.
fn is_local(cx: &mut Context<'_>, call: &Call, commands: &Commands) -> bool {
    let (own, is_open) = (call.spec.own(), cx.session.multi.is_some());
    let fits = match own {
        Some(Own::Exec) => {
            (!commands.is_empty() || cx.session.has_arrived() || cx.session.tracking.is_some())
                && multi::may_be_gathered(cx)
        }
        _ if commands.is_empty() => false,
        Some(Own::Multi) => !is_open,
        Some(_) => may_interleave(call),
        None => is_open && matches!(call.spec.class, Class::Keys(_)) && scripts::find(cx, call).is_ok(),
    };
    fits && may_start(cx, call) && own.is_none_or(|own| pubsub::wait(cx, own).is_none())
}

/// Carries on with a command that [is interleaved](is_local). An EXEC also adds its MULTI to the commands.
fn begin_local(cx: &mut Context<'_>, call: Call, commands: &mut Commands) -> Local {
    let name = call.spec.name;
    match (call.spec.own(), &mut cx.session.multi) {
        (Some(Own::Exec), _) => match multi::close(cx, &call) {
            Ok(Closed { calls, exec, bytes, .. }) => {
                commands.push_multi(std::iter::empty(), calls.iter().map(|it| &it.call));
                Local::Exec { exec, calls, bytes }
            }
            Err(reply) => Local::Reply(name, reply),
        },
        (_, Some(multi)) => {
            let reply = multi.queue(call, false);
            if let Reply::Error(_) = reply {
                cx.shared.activity.count_rejected(name);
            }
            Local::Reply(UNCOUNTED, reply)
        }
        (Some(Own::Multi), multi @ None) => {
            *multi = Some(Multi::new(cx.session.choices.database.clone()));
            Local::Reply(name, Reply::OK)
        }
        (_, None) => {
            if let [_, channel, payload] = &call.args[..]
                && cx.host.is_planted(Mutant::PublishBeforeWrites)
            {
                let sent = pubsub::publish(cx, Topic::Channel, channel, payload);
                return Local::Reply(name, sent.err().unwrap_or(Reply::Integer(0)));
            }
            Local::Call(call)
        }
    }
}
