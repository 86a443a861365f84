//! What becomes of a finished job, and the writing of replies.

use super::access;
use super::blocked;
use super::interleaved::{self, Interleaved};
use super::loans;
use super::noting;
use super::pipeline::{Cue, PendingJob, Reach, Timed};
use super::pubsub;
use super::refusals::{self, Refused};
use super::scripts;
use super::sentinel;
use super::state::{Context, ReplyMode, Stage, Then};
use super::timing;
use super::tracking;
use crate::redis::resp::encode;
use crate::redis::run::{Job, JobId, Outcome, Replies};
use gtstore_protocol::limits::{READ_BYTES_PER_TURN, REDIS_REPLY_BYTES_MAX};
use gtstore_protocol::types::Instant;
use gtstore_values::call::Call;
use gtstore_values::commands::reply_too_large;
use gtstore_values::reply::{Fate, Reply};
use gtstore_values::runs::Commands;
use smallvec::SmallVec;
use std::mem::take;

/// Handles the jobs that are finished. If a job has commands left, they are submitted again, unless the client is far
/// behind with reading or is paused, or the job's messages so far are not delivered yet.
pub(super) fn land_all(cx: &mut Context<'_>) {
    loop {
        while interleaved::must_wait(cx).is_none()
            && !pubsub::awaits_cue(cx)
            && let Some((pending, outcome)) = cx.session.pipeline.pop()
        {
            cx.shared.keys_in_flight -= pending.reach.keys();
            cx.shared.hub.spot = pending.spot;
            land(cx, pending, outcome);
            cx.shared.hub.spot = None;
        }
        let is_dropped = cx.session.is_cut_short();
        let Some((job_id, _)) = cx.session.parked.take_if(|_| is_dropped) else { break };
        // Send no replies that follow. The dropped commands get none, so the client would mistake those for theirs.
        if cx.session.pipeline.remove_idle(job_id.number) {
            cx.session.choices.replies = ReplyMode::Off;
        }
    }
    // Whether the client reads is known only at the end of a turn, and a node without peers answers within one.
    let has_room = !cx.session.is_backed_up && cx.session.out.len() < READ_BYTES_PER_TURN;
    let may_go_on = has_room && parked_paused_until(cx).is_none() && !cx.session.subscriber.has_deferred();
    if let Some((job_id, commands)) = cx.session.parked.take_if(|_| may_go_on)
        && let Some(rest) = cx.session.pipeline.get_mut(job_id.number)
    {
        rest.started = cx.now.mono;
        cx.shared.keys_in_flight += rest.reach.keys();
        cx.shared.jobs.push((job_id, Job::Commands(cx.session.choices.database.clone(), commands)));
    }
}

/// Until when CLIENT PAUSE or the back-pressure on publishers keeps [`land_all`] from going on.
#[inline]
pub(super) fn held_until(cx: &Context<'_>) -> Option<Instant> {
    interleaved::must_wait(cx).into_iter().chain(parked_paused_until(cx)).min()
}

/// Until when CLIENT PAUSE holds back the commands of a job that have not run yet.
#[inline]
fn parked_paused_until(cx: &Context<'_>) -> Option<Instant> {
    let (pause, now) = (cx.shared.pause, cx.now.mono);
    let (_, commands) = cx.session.parked.as_ref().filter(|_| now < pause.writes)?;
    Some(if commands.writes() { pause.writes } else { pause.all }).filter(|&until| now < until)
}

/// Handles the outcome of the oldest job.
fn land(cx: &mut Context<'_>, mut pending: PendingJob<Then>, outcome: Outcome) {
    let reply = match outcome {
        Outcome::Commands(commands, replies) => return land_commands(cx, pending, commands, replies),
        Outcome::Last(outcome) => {
            if cx.session.is_visit {
                // An HTTP request counts as a success once it has all its replies. Withhold this reply and all later
                // ones, so that the request fails with an unknown outcome.
                cx.session.choices.replies = ReplyMode::Off;
            } else {
                land(cx, pending, *outcome);
            }
            return close_in_doubt(cx);
        }
        Outcome::Reply(reply) => reply,
        Outcome::Watched(watched) => {
            cx.session.watched.extend(watched);
            Reply::OK
        }
    };
    if let Then::Learn(digest) = pending.then {
        return scripts::learn(cx, digest, &reply);
    }
    if !matches!(pending.then, Then::Deferred | Then::Change(..)) {
        observe(cx, &mut pending, &reply);
    }
    let PendingJob { command, then, started, .. } = pending;
    cx.session.has_failed_watch |= matches!((&then, &reply), (Then::Watch, Reply::Error(_)));
    let reply = match then {
        Then::Exec(exec) => {
            let reply = exec.finish(cx, reply);
            let Some(reply) = pubsub::unless_deferred(cx, command, reply) else { return };
            reply
        }
        // A blocked command's refusal is counted when that command ends.
        Then::Blocked => {
            loans::on_reply(cx, &reply);
            let Some(reply) = blocked::land(cx, reply) else { return };
            reply
        }
        Then::Change(change, call) => return pubsub::change(cx, change, &call, started),
        Then::Deferred => {
            interleaved::write(cx, command, reply);
            return loans::note_written(cx);
        }
        Then::Answer | Then::Rest | Then::Interleaved(_) | Then::Watch | Then::Learn(_) => {
            refusals::note(cx, command, &reply);
            reply
        }
    };
    answer_all(cx, None, std::iter::once((command, reply)));
    loans::note_written(cx);
}

/// Closes the connection once its replies are sent, because the last one may lack data that its command has consumed.
fn close_in_doubt(cx: &mut Context<'_>) {
    if cx.session.stage == Stage::Open {
        log::warn!(
            "the Redis client at {} is closed, because the outcome of its XREADGROUP is unknown for one of the streams",
            cx.session.peer
        );
        cx.session.stage = Stage::Ended;
    }
}

/// Writes the replies to those of a job's pipelined commands that have run. The others are kept to be submitted again,
/// and keep the job's place in the order of replies.
fn land_commands(
    cx: &mut Context<'_>,
    mut pending: PendingJob<Then>,
    mut commands: Box<Commands>,
    replies: Replies,
) {
    let (took_us, count) = (cx.now.mono.micros_since(pending.started), replies.len());
    let spent = take(&mut pending.timed.spent);
    cx.shared.activity.metrics.times.note(took_us);
    if cx.shared.activity.sampler.may_pick(took_us) {
        noting::offer_commands(cx, took_us, &commands, &replies);
    }
    if let Then::Interleaved(mut interleaved) = pending.then {
        interleaved.land(cx, &mut commands, replies, &spent);
        loans::note_written(cx);
        return park(cx, PendingJob { then: Then::Rest, ..pending }, commands, Some(interleaved));
    }
    timing::of_commands(cx, &commands, count, &spent);
    let (mut refused, mut popped) = (Vec::new(), SmallVec::<(usize, Reply), 1>::new());
    let (has_pops, mut ends) = (cx.session.loans.undelivered() > 0, SmallVec::<usize, 1>::new());
    let named = replies.enumerate().map_while(|(at, reply)| {
        popped.extend(commands.first_has_loan().then(|| (at, reply.clone())));
        if let Some(refusal) = Refused::of("", &reply) {
            refused.extend(commands.first_call().map(|call| refusal.about(&call)));
        }
        Some((commands.pop()?, reply))
    });
    answer_each(cx, spent.laps.is_empty().then_some(spent.each_ns), named, |end| {
        ends.extend(has_pops.then_some(end));
    });
    for (at, reply) in &popped {
        loans::on_reply(cx, reply);
        loans::note_written_until(cx, ends.get(*at).copied().unwrap_or(cx.session.out.len()));
    }
    refused.into_iter().for_each(|refused| refused.count(cx));
    park(cx, pending, commands, None);
}

/// Keeps the commands of a job that have not run, if there are any. With `interleaved` commands, the job has run alone,
/// and goes behind the replies that are deferred.
fn park(
    cx: &mut Context<'_>,
    pending: PendingJob<Then>,
    commands: Box<Commands>,
    interleaved: Option<Box<Interleaved>>,
) {
    if commands.is_empty() {
        return cx.shared.recycle(commands);
    }
    let (keys, bytes) = (commands.slots().len(), commands.bytes());
    let reach = match pending.reach {
        Reach::Slots(slots, _) => Reach::Slots(slots, keys),
        Reach::All(_) => Reach::All(keys),
    };
    let (rest, pipeline) = (
        PendingJob { reach, bytes, then: Then::Rest, cue: Cue::Unasked, ..pending },
        &mut cx.session.pipeline,
    );
    let number = match interleaved {
        Some(interleaved) => pipeline.push(PendingJob {
            bytes: bytes + interleaved.bytes(),
            then: Then::Interleaved(interleaved),
            ..rest
        }),
        None => pipeline.resume(rest),
    };
    cx.session.parked = Some((JobId { conn: cx.session.conn, number }, commands));
}

/// Records how long a job has run, and offers it to the sampler with the time that its client has waited.
fn observe(cx: &mut Context<'_>, pending: &mut PendingJob<Then>, reply: &Reply) {
    let (took_us, Timed { calls, spent }) =
        (cx.now.mono.micros_since(pending.started), take(&mut pending.timed));
    cx.shared.activity.metrics.times.note(took_us);
    match (&pending.then, &calls[..]) {
        (Then::Exec(_), _) => {
            timing::of_exec(cx, &calls, reply, &spent);
            noting::offer_job(cx, took_us, pending.command, reply);
            calls.iter().for_each(|it| noting::offer_call(cx, 0, (Some(&it.database), &it.call), reply));
        }
        (_, [only]) => {
            timing::of_call(cx, &only.call, &spent);
            noting::offer_call(cx, took_us, (None, &only.call), reply);
        }
        (Then::Blocked, _) => {
            if let Some(blocked) = &mut cx.session.blocked {
                blocked.spent = spent;
            }
            noting::offer_job(cx, took_us, pending.command, reply);
        }
        // The session has run the command itself, and has timed it then.
        _ => noting::offer_job(cx, took_us, pending.command, reply),
    }
}

/// Writes and counts the replies to commands, each with the command's name. With `each_ns`, it also records that
/// each has run for that many nanoseconds.
pub(super) fn answer_all(
    cx: &mut Context<'_>,
    each_ns: Option<u64>,
    replies: impl Iterator<Item = (&'static str, Reply)>,
) {
    answer_each(cx, each_ns, replies, |_| ());
}

/// Like [`answer_all`], and tells where each reply ends in the session's output.
fn answer_each(
    cx: &mut Context<'_>,
    each_ns: Option<u64>,
    replies: impl Iterator<Item = (&'static str, Reply)>,
    mut on_end: impl FnMut(usize),
) {
    let (start, mut count, mut bytes_max) = (cx.session.out.len(), 0, 0);
    // Consecutive commands with one name are counted together.
    let (mut last, mut calls, mut failed) = ("", 0, 0);
    for (name, reply) in replies {
        if count > 0 {
            cx.shared.hub.go_to_command(count);
        }
        let reply = pubsub::without_messages(cx, reply);
        if !std::ptr::eq(name, last) {
            cx.shared.activity.count_many(last, each_ns, (calls, failed));
            (last, calls, failed) = (name, 0, 0);
        }
        (calls, failed) = (calls + 1, failed + u64::from(matches!(reply, Reply::Error(_))));
        if !matches!(reply, Reply::Error(_)) {
            cx.session.refused_since = None;
        }
        let before = cx.session.out.len();
        answer(cx, &reply);
        on_end(cx.session.out.len());
        (count, bytes_max) = (count + 1, bytes_max.max(cx.session.out.len() - before));
    }
    cx.shared.activity.count_many(last, each_ns, (calls, failed));
    cx.session.pipeline.note_replies(count, bytes_max);
    let bytes = cx.session.out.len() - start;
    cx.session.caller.iter().for_each(|caller| caller.charge(cx.now.mono, 0, bytes));
}

#[inline]
pub(super) fn answer(cx: &mut Context<'_>, reply: &Reply) {
    if let Reply::Error(error) = reply {
        cx.shared.activity.count_error(&error.text);
        tracking::on_error(cx);
        if error.fate != Fate::Refused {
            sentinel::note_refusal(cx);
        }
    }
    if cx.session.choices.replies.take() {
        encode(reply, cx.session.choices.protocol, &mut cx.session.out);
    }
}

/// Runs the commands of a MULTI that the session answers itself, and puts their replies among those from the cluster.
pub(super) fn add_own_replies(cx: &mut Context<'_>, replies: Vec<Reply>, own: Vec<(usize, Call)>) -> Reply {
    let (mut all, mut replies, mut bytes) = (Vec::new(), replies.into_iter(), 0);
    for (place, call) in own {
        let before = replies.by_ref().take(place.saturating_sub(all.len()));
        all.extend(before.map(|reply| end_member(cx, reply)));
        let reply = match access::refusal(cx.session, &cx.session.choices.database, &call) {
            Some(refusal) => refusal,
            None if bytes > REDIS_REPLY_BYTES_MAX => reply_too_large(),
            None => timing::run_own(cx, &call),
        };
        cx.shared.activity.count_member(call.spec.name, &reply);
        refusals::note(cx, call.spec.name, &reply);
        bytes += reply.weight();
        all.push(reply);
    }
    all.extend(replies.map(|reply| end_member(cx, reply)));
    Reply::Array(all)
}

/// Makes the client's reply to a MULTI's command on keys from the leader's.
fn end_member(cx: &mut Context<'_>, reply: Reply) -> Reply {
    let reply = pubsub::without_messages(cx, reply);
    cx.shared.hub.end_step();
    reply
}
