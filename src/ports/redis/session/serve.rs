//! Serves one session: writes the replies that are due, and starts requests until one has to wait.
//!
//! A command that the session answers itself waits until no job is in flight. So a job's protocol and database
//! cannot change under it. Only the commands of pub/sub may overlap with each other.

use super::access;
use super::answer::{add_own_replies, answer, answer_all, land_all};
use super::blocked;
use super::commands;
use super::gather;
use super::loans;
use super::multi::{self, Closed, Multi};
use super::noting;
use super::pipeline::{Reach, weight};
use super::pubsub;
use super::redirect;
use super::refusals;
use super::scripts;
use super::sentinel;
use super::state::{Context, Request, Stage, Then};
use super::steps::{About, begin, decode, submit_calls};
use super::timing;
use super::tracking;
use crate::limits::{REDIS_KEYS_IN_FLIGHT_MAX, REDIS_REQUEST_BYTES_MAX, REDIS_TRACKING_LOOK_MS};
use crate::redis::resp::Fault;
use crate::redis::run::{DatabaseCall, Job};
use bytes::Bytes;
use gtstore_protocol::limits::{FRAME_TIMEOUT, REDIS_TRANSACTION_KEYS_MAX};
use gtstore_protocol::types::Instant;
use gtstore_values::call::Call;
use gtstore_values::lookups::Lookups;
use gtstore_values::reply::Reply;
use gtstore_values::scripts::NO_SCRIPT;
use gtstore_values::table::{Class, Database as Whole, Flags, Own, PubSub};
use gtstore_values::timing::Spent;

/// A request that cannot start yet, and when to try again. Without a time, an event will wake its session.
type Held = (Request, Option<Instant>);

/// Serves the session as far as possible. Returns when it must run again, even if nothing happens.
pub(super) fn serve(cx: &mut Context<'_>) -> Option<Instant> {
    let written = cx.session.out.len();
    land_all(cx);
    if cx.session.is_let_go {
        cx.session.drop_requests();
        if cx.session.stage == Stage::Open && cx.session.pipeline.is_empty() {
            cx.session.stage = Stage::Ended;
        }
    }
    if let Some(ended) = blocked::resume(cx) {
        answer_all(cx, None, std::iter::once(ended));
    }
    tracking::deliver(cx, cx.session.out.len() > written);
    redirect::renew(cx);
    while cx.session.stage == Stage::Open && !cx.session.is_let_go {
        if cx.session.is_spared && !cx.session.subscriber.only_listens(cx.session.choices.protocol) {
            cx.session.is_let_go = true;
            cx.shared.wake(cx.session);
            return None;
        }
        if cx.session.blocked.is_some() {
            return blocked::due(cx);
        }
        if let Some(until) = gather::await_successor(cx) {
            return Some(until);
        }
        gather::start_all(cx);
        let Some(request) = cx.session.next.take().or_else(|| decode(cx)) else {
            if cx.session.has_hung_up && cx.session.pipeline.is_empty() {
                cx.session.stage = Stage::Ended;
            }
            return cx.session.arriving_since.map(|(since, _)| since.after(FRAME_TIMEOUT));
        };
        if let Err((request, wake_at)) = start(cx, request) {
            cx.session.next = Some(request);
            return wake_at;
        }
        cx.session.turn_requests += 1;
    }
    None
}

/// Drops all requests that a session has not started. The session ends with an error, after the replies to its jobs in
/// flight.
pub(super) fn refuse(cx: &mut Context<'_>, fault: Fault) {
    cx.session.drop_requests();
    cx.session.next = Some(Request::Fault(fault));
    cx.shared.wake(cx.session);
}

fn start(cx: &mut Context<'_>, request: Request) -> Result<(), Held> {
    let is_idle = cx.session.pipeline.is_empty();
    match request {
        Request::End if is_idle => cx.session.stage = Stage::Ended,
        request @ Request::End => return Err((request, None)),
        request if cx.session.is_backed_up || cx.session.has_used_turn() => return Err((request, None)),
        Request::Call(call) => return start_call(cx, call),
        request if !is_idle => return Err((request, None)),
        Request::Invalid(reply, name) => reject(cx, name, &reply),
        Request::Fault(fault) => {
            cx.shared.activity.metrics.protocol_errors += 1;
            log::debug!("the Redis connection of {} is closed: {fault}", cx.session.peer);
            let error = Reply::error(fault.to_string());
            refusals::note(cx, "", &error);
            answer(cx, &error);
            cx.session.stage = Stage::Ended;
        }
    }
    Ok(())
}

/// Answers a refused command with an error. If a MULTI is open, its EXEC will fail.
fn reject(cx: &mut Context<'_>, name: Option<&'static str>, reply: &Reply) {
    name.into_iter().for_each(|name| cx.shared.activity.count_rejected(name));
    match &mut cx.session.multi {
        Some(multi) => *multi = Multi::Doomed,
        None => tracking::end_exception(cx.session),
    }
    answer(cx, reply);
}

/// Checks a command's rights and rate limit. Returns the command if it may start now, and `None` if it was refused and
/// answered.
fn guard(cx: &mut Context<'_>, call: Call) -> Result<Option<Call>, Held> {
    let session = &*cx.session;
    let Some(caller) = session.caller.as_deref() else { return Ok(Some(call)) };
    if let Some(at) = caller.wait(cx.now.mono) {
        return Err((Request::Call(call), Some(at)));
    }
    let login = commands::login_in(&call).filter(|login| session.multi.is_none() || login.is_none());
    let is_allowed = sentinel::allows(caller, session, &cx.shared.options, &call)
        || access::allows(Some(caller), session.next_database(), &call);
    if is_allowed && login.is_none() {
        return Ok(Some(call));
    }
    if !session.pipeline.is_empty() || login.is_some_and(|login| !access::has_answer(cx, login)) {
        return Err((Request::Call(call), None));
    }
    let Some(refusal) = access::refusal(cx.session, cx.session.next_database(), &call) else {
        return Ok(Some(call));
    };
    reject(cx, Some(call.spec.name), &refusal);
    Ok(None)
}

fn start_call(cx: &mut Context<'_>, call: Call) -> Result<(), Held> {
    if let Some(refusal) = sentinel::refusal(cx.session, &call) {
        reject(cx, Some(call.spec.name), &refusal);
        return Ok(());
    }
    if sentinel::turns_away(cx, &call) {
        log::debug!(
            "the Sentinel client at {} is closed, because this node names no master",
            cx.session.peer
        );
        cx.session.drop_requests();
        return start(cx, Request::End);
    }
    let Some(mut call) = guard(cx, call)? else { return Ok(()) };
    let (now, own) = (cx.now.mono, call.spec.own());
    if let Some(refusal) = pubsub::refusal(cx.session, &call) {
        // The subscriptions may be about to end.
        if !cx.session.pipeline.is_empty() {
            return Err((Request::Call(call), None));
        }
        reject(cx, Some(call.spec.name), &refusal);
        return Ok(());
    }
    if let Some(at) = own.and_then(|own| pubsub::wait(cx, own)) {
        return Err((Request::Call(call), Some(at)));
    }
    let writes = call.spec.flags.has(Flags::WRITE) && cx.session.multi.is_none();
    let paused_until =
        if writes || own == Some(Own::Exec) { cx.shared.pause.writes } else { cx.shared.pause.all };
    // A pause holds at all nodes, and must not keep clients from finding the master.
    let is_for_sentinel = cx.session.is_sentinel || own == Some(Own::Sentinel);
    if now < paused_until && !call.spec.flags.has(Flags::UNPAUSES) && !is_for_sentinel {
        return Err((Request::Call(call), Some(paused_until)));
    }
    if loans::holds_back(cx, &call) {
        return Err((Request::Call(call), None));
    }
    if redirect::is_moved(cx, &call) {
        if !cx.session.pipeline.is_empty() {
            return Err((Request::Call(call), None));
        }
        redirect::moved(cx, &call).into_iter().for_each(|moved| reject(cx, Some(call.spec.name), &moved));
        return Ok(());
    }
    if tracking::wait(cx, &call) {
        return Err((Request::Call(call), Some(now.after_ms(REDIS_TRACKING_LOOK_MS))));
    }
    let script = scripts::find(cx, &call);
    let is_job = cx.session.multi.is_none() && own.is_none() && script.is_ok();
    let timeout_ms = call.timeout_ms();
    let reach = if is_job && timeout_ms.is_none() { Reach::of(&call, gather::order(cx)) } else { Reach::ALL };
    // A session without a job may always start one, even above the node's limit, so that none is starved by others.
    let (pipeline, has_room) = (&cx.session.pipeline, cx.shared.keys_in_flight < REDIS_KEYS_IN_FLIGHT_MAX);
    if !(pipeline.is_empty() || (has_room && (pipeline.admits(&reach) || pubsub::overlaps(cx.session, own))))
    {
        return Err((Request::Call(call), None));
    }
    if script.as_ref().is_err_and(|error| *error == NO_SCRIPT) && scripts::look_up(cx, &call) {
        return Err((Request::Call(call), None));
    }
    begin(cx, &call);
    let is_refused = script.is_err();
    if is_job {
        scripts::bind(cx, &cx.session.choices.database, &mut call, script.ok().flatten());
    }
    match timeout_ms {
        _ if !is_job => start_own(cx, call, is_refused),
        Some(ms) => blocked::begin(cx, call, ms),
        None if gather::takes(cx, &call) => gather::start_with(cx, call, reach),
        None if let Some((reply, spent)) = read_own_copy(cx, &call) => {
            cx.shared.figures.traffic.lookups += Lookups::among(1, (reply != Reply::Nil).into());
            cx.shared.activity.metrics.times.note(0);
            timing::of_call(cx, &call, &spent);
            noting::offer_call(cx, 0, (None, &call), &reply);
            answer_all(cx, None, std::iter::once((call.spec.name, reply)));
        }
        None => {
            let (database, kept) = (cx.session.choices.database.clone(), call.clone());
            let job = match call.spec.class {
                Class::Keys(_) => Job::Stale(database, call),
                Class::Database(Whole::FlushAll) => Job::FlushAll(call, cx.session.caller.clone()),
                Class::Database(_) | Class::Session(_) => Job::Call(database, call),
            };
            submit_one(cx, job, (reach, kept), Then::Answer);
        }
    }
    Ok(())
}

/// The reply to a GET after READONLY, if no earlier command is in flight and this node has the key's value at hand.
fn read_own_copy(cx: &Context<'_>, call: &Call) -> Option<(Reply, Spent)> {
    let [_, key] = &call.args[..] else { return None };
    let is_next = call.spec.flags.has(Flags::GET) && cx.session.pipeline.is_empty();
    let lap = cx.host.clock().filter(|_| is_next).map(|clock| (clock, clock()));
    let value =
        is_next.then(|| cx.host.own_string(cx.session.choices.database.keyspace(), key, cx.now))??;
    let reply = value.map(Bytes::copy_from_slice).into();
    Some((reply, Spent::of_us(lap.map_or(0, |(clock, began)| clock().micros_since(began)))))
}

/// Starts a command that the session answers itself, a command inside MULTI, or one whose script `is_refused`. No job
/// is in flight, unless the command is one of pub/sub.
fn start_own(cx: &mut Context<'_>, call: Call, is_refused: bool) {
    let (name, own) = (call.spec.name, call.spec.own());
    let is_sentinel = !cx.shared.options.sentinel.names.is_empty();
    let is_listening = cx.session.is_listening();
    let reply = match (own, &mut cx.session.multi) {
        (Some(Own::Exec), _) => match exec(cx, &call) {
            Some(reply) => reply,
            None => return,
        },
        (Some(Own::Watch), None) => match watch(cx, &call) {
            Some(reply) => reply,
            None => return,
        },
        (Some(Own::Script), None) => match scripts::begin(cx, &call) {
            Ok(job) => {
                let job = Job::Script(cx.session.choices.database.clone(), job);
                return submit_one(cx, job, (Reach::ALL, call), Then::Answer);
            }
            Err(reply) => reply,
        },
        (Some(Own::Sentinel), None) if name == "sentinel|failover" && is_sentinel => {
            match sentinel::failover(cx, &call.args[2..]) {
                Ok(job) => return submit_one(cx, job, (Reach::ALL, call), Then::Answer),
                Err(reply) => reply,
            }
        }
        (Some(Own::Watch), Some(_)) => Reply::fixed_error("ERR WATCH inside MULTI is not allowed"),
        (Some(Own::Multi), Some(_)) => Reply::fixed_error("ERR MULTI calls can not be nested"),
        (Some(Own::Multi), multi @ None) => {
            *multi = Some(Multi::new(cx.session.choices.database.clone()));
            Reply::OK
        }
        (Some(Own::Discard), None) => Reply::fixed_error("ERR DISCARD without MULTI"),
        (Some(Own::Discard), multi @ Some(_)) => {
            *multi = None;
            cx.session.unwatch();
            Reply::OK
        }
        (Some(Own::PubSub(command @ (PubSub::Subscribe(_) | PubSub::Unsubscribe(_)))), None) => {
            // Subscriptions at the sentinel's port get only this node's own messages.
            return match cx.session.is_sentinel {
                true => pubsub::change(cx, command, &call, cx.now.mono),
                false => pubsub::change_on_cue(cx, command, call),
            };
        }
        (Some(Own::Ping), None) if is_listening => {
            let reply = timing::run_own(cx, &call);
            return pubsub::answer_on_cue(cx, name, reply);
        }
        (Some(Own::Quit | Own::Reset), _) | (_, None) => timing::run_own(cx, &call),
        (_, Some(multi)) => {
            if let (Some(Own::Select), Multi::Queues(queue), [_, word]) = (own, &mut *multi, &call.args[..])
                && let Ok(database) = commands::database(cx.host, word)
            {
                queue.database = database;
            }
            // A queued command is counted when its EXEC has run it.
            let reply = multi.queue(call, is_refused);
            if let Reply::Error(_) = reply {
                cx.shared.activity.count_rejected(name);
                refusals::note(cx, name, &reply);
            }
            return answer(cx, &reply);
        }
    };
    refusals::note(cx, name, &reply);
    let Some(reply) = pubsub::unless_deferred(cx, name, reply) else { return };
    cx.shared.activity.count(name, &reply);
    noting::offer_job(cx, 0, name, &reply);
    answer(cx, &reply);
}

/// Starts a WATCH. Returns the reply, unless it has started a job.
fn watch(cx: &mut Context<'_>, call: &Call) -> Option<Reply> {
    let (session, bytes) = (&mut *cx.session, weight(&call.args));
    let count = session.watched.len() + call.args.len() - 1;
    if count > REDIS_TRANSACTION_KEYS_MAX || session.watched_bytes + bytes > REDIS_REQUEST_BYTES_MAX {
        session.has_failed_watch = true;
        return Some(Reply::fixed_error("ERR too many keys are watched"));
    }
    session.watched_bytes += bytes;
    // A slice would keep the whole receive buffer alive.
    let keys = call.keys().map(|key| Bytes::copy_from_slice(key)).collect();
    let job = Job::Watch(session.choices.database.clone(), keys);
    submit_one(cx, job, (Reach::ALL, call.clone()), Then::Watch);
    None
}

/// Starts an EXEC. Returns the reply, unless it has started a job.
fn exec(cx: &mut Context<'_>, call: &Call) -> Option<Reply> {
    let Closed { calls, watched, exec, bytes } = match multi::close(cx, call) {
        Ok(closed) => closed,
        Err(reply) => return Some(reply),
    };
    if calls.is_empty() && watched.is_empty() {
        return Some(add_own_replies(cx, Vec::new(), exec.own));
    }
    let (about, kept) = ((Reach::ALL, (about(call).0, bytes)), calls.clone());
    let job = Job::Exec(calls, watched);
    submit_calls(cx, job, about, kept, Then::Exec(Box::new(exec)));
    None
}

/// Submits the job of a single command.
fn submit_one(cx: &mut Context<'_>, job: Job, (reach, call): (Reach, Call), then: Then) {
    let (about, database) = (about(&call), cx.session.choices.database.clone());
    submit_calls(cx, job, (reach, about), vec![DatabaseCall { database, call }], then);
}

fn about(call: &Call) -> About {
    (call.spec.name, weight(&call.args))
}
