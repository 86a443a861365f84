//! Pub/sub at the node that a client uses (`docs/design/redis-connections.md`, "Pub/sub"). The node carries messages
//! between ports.
//!
//! | file | owns |
//! |---|---|
//! | this one | the commands, and when they may start |
//! | `hub` | orders for the node, and its events |
//! | `registry`, `subscriber` | the subscriptions of all sessions; one session's state |
//! | `cues` | the place of a subscriber's command among the messages |
//! | `deliver` | writing messages to subscribers |
//! | `replies` | replies that are made of all nodes' tallies |

mod cues;
mod deliver;
mod hub;
mod registry;
mod replies;
mod subscriber;

pub(super) use cues::{answer_on_cue, awaits_cue, change_on_cue};
pub(super) use deliver::Readers;
pub(super) use hub::Hub;
pub(super) use subscriber::Subscriber;

use super::access;
use super::answer::answer_all;
use super::host::{NOT_JOINED, Options};
use super::pipeline::{Cue, PendingJob, Reach, Timed};
use super::refusals;
use super::sentinel;
use super::state::{Context, Session, Stage, Then};
use super::steps::About;
use crate::limits::{REDIS_BATCH_WAIT_MS, REDIS_SUBSCRIPTIONS_MAX, SENTINEL_SUBSCRIPTIONS_MAX};
use crate::redis::resp::encode_push;
use crate::redis::run::{JobId, Outcome};
use bytes::Bytes;
use gtstore_access::Caller;
use gtstore_node::Isolation;
use gtstore_protocol::types::{Instant, KeyspaceId};
use gtstore_protocol::wire::peer::{Audience, Item, Publication, Topic};
use gtstore_values::call::Call;
use gtstore_values::commands::glob;
use gtstore_values::reply::{Fate, Reply};
use gtstore_values::table::{Own, PubSub};
use gtstore_values::{is_for_sentinel, need_to_hear};
use replies::Form;

/// Runs a pub/sub command with these arguments. The caller must pass the reply through [`unless_deferred`].
pub(super) fn run(cx: &mut Context<'_>, command: PubSub, args: &[Bytes]) -> Result<Reply, Reply> {
    cx.host.table().ok_or(NOT_JOINED)?;
    if let Some(why) = cx.host.isolation() {
        return Err(isolated(why));
    }
    let (item, form) = match (command, args) {
        (PubSub::Publish(topic), [channel, payload]) => {
            (Item::Message(publication(cx, topic, channel, payload)), Form::Receivers)
        }
        (PubSub::Names(topic @ Topic::Pattern), _) => (Item::Names { topic, pattern: None }, Form::NameCount),
        (PubSub::Names(topic), _) => (
            Item::Names { topic, pattern: args.first().cloned().map(glob::checked).transpose()? },
            Form::Names,
        ),
        (PubSub::Counts(topic), _) => {
            (Item::Counts { topic, names: args.to_vec() }, Form::Counts(args.to_vec()))
        }
        (PubSub::Publish(_) | PubSub::Subscribe(_) | PubSub::Unsubscribe(_), _) => return Err(Reply::SYNTAX),
    };
    let database = own_database(cx);
    cx.shared.hub.ask(item, form, database)
}

/// Runs SUBSCRIBE, UNSUBSCRIBE or the like, which the client has `asked` for at this time. It has no reply but an
/// error, and writes a push for each name.
pub(super) fn change(cx: &mut Context<'_>, command: PubSub, call: &Call, asked: Instant) {
    let (name, names, written) = (call.spec.name, &call.args[1..], cx.session.out.len());
    let changed = match command {
        PubSub::Subscribe(topic) => add(cx, topic, call, asked),
        PubSub::Unsubscribe(topic) => {
            remove(cx, topic, names);
            Ok(())
        }
        PubSub::Publish(_) | PubSub::Names(_) | PubSub::Counts(_) => Err(Reply::SYNTAX),
    };
    if let Err(error) = changed {
        cx.shared.hub.clear_soon();
        refusals::note(cx, name, &error);
        return answer_all(cx, None, std::iter::once((name, error)));
    }
    cx.session.choices.replies.take();
    cx.session.turn_requests += names.len();
    cx.session.pipeline.note_replies(1, cx.session.out.len() - written);
    cx.shared.activity.count(name, &Reply::OK);
}

/// The session's database, whose leader orders its messages. One that does not exist has the default keyspace's id. It
/// stays the same while messages are on their way, because two leaders could swap them.
fn own_database(cx: &mut Context<'_>) -> KeyspaceId {
    if !cx.session.subscriber.has_deferred() && !cx.shared.hub.has_begun() {
        let name = cx.session.choices.database.keyspace();
        let keyspace = cx.host.table().and_then(|table| table.keyspace(name));
        cx.session.subscriber.database = keyspace.map(|(id, _)| id).unwrap_or_default();
    }
    cx.session.subscriber.database
}

/// Returns a command's reply if it can be written now. Otherwise the reply takes a place in the pipeline, where it
/// waits for other nodes, or behind replies that do.
#[inline]
pub(super) fn unless_deferred(cx: &mut Context<'_>, name: &'static str, reply: Reply) -> Option<Reply> {
    unless_deferred_as(cx, name, reply, Then::Answer)
}

/// Like [`unless_deferred`]. `then` says what becomes of the reply if it takes a place in the pipeline.
#[inline]
pub(super) fn unless_deferred_as(
    cx: &mut Context<'_>,
    name: &'static str,
    reply: Reply,
    then: Then,
) -> Option<Reply> {
    let is_awaited = cx.shared.hub.has_begun();
    if !is_awaited && cx.session.pipeline.is_empty() {
        return Some(reply);
    }
    let job_id = enqueue(cx, (name, reply.weight()), then, Cue::Given);
    if is_awaited {
        cx.session.subscriber.deferred += 1;
        cx.shared.hub.defer(job_id, reply);
    } else {
        cx.session.pipeline.finish(job_id.number, Outcome::Reply(reply));
    }
    None
}

/// Gives one of the session's own commands a place in its pipeline.
fn enqueue(cx: &mut Context<'_>, (command, bytes): About, then: Then, cue: Cue) -> JobId {
    let (reach, started, timed) = (Reach::All(1), cx.now.mono, Timed::default());
    cx.shared.keys_in_flight += reach.keys();
    let pending = PendingJob { reach, bytes, command, started, then, timed, spot: None, cue };
    JobId { conn: cx.session.conn, number: cx.session.pipeline.push(pending) }
}

/// Whether a pub/sub command may start before earlier commands have their replies. A PUBLISH may if those only wait
/// for the nodes' answers to messages, and a change of subscriptions may follow another. The node keeps their order.
pub(super) fn overlaps(session: &Session, own: Option<Own>) -> bool {
    let last = session.pipeline.last_then();
    let may_follow = match own {
        Some(Own::PubSub(PubSub::Publish(_))) => {
            session.subscriber.deferred > 0 && !matches!(last, Some(Then::Interleaved(_)))
        }
        Some(Own::PubSub(PubSub::Subscribe(_) | PubSub::Unsubscribe(_))) => {
            matches!(last, Some(Then::Change(..)))
        }
        Some(_) | None => false,
    };
    may_follow && session.pipeline.room() > 0 && session.multi.is_none()
}

/// Until when a command that may publish must wait, because of pacing, a backlog or CLIENT PAUSE.
pub(super) fn wait(cx: &Context<'_>, own: Own) -> Option<Instant> {
    let (now, is_queued) = (cx.now.mono, cx.session.multi.is_some());
    let at = match own {
        Own::Exec => cx.session.subscriber.publish_at,
        Own::PubSub(PubSub::Publish(_)) if !is_queued => publish_at(cx),
        Own::PubSub(PubSub::Names(_) | PubSub::Counts(_)) if !is_queued => room_at(cx),
        _ => now,
    };
    (now < at).then_some(at)
}

/// The earliest time at which the session may send a message.
pub(super) fn publish_at(cx: &Context<'_>) -> Instant {
    room_at(cx).max(cx.shared.pause.writes)
}

/// The earliest time at which pacing and the node's backlog let the session send a message or a query.
fn room_at(cx: &Context<'_>) -> Instant {
    let wait_ms = if cx.shared.hub.is_crowded() { REDIS_BATCH_WAIT_MS } else { 0 };
    cx.session.subscriber.publish_at.max(cx.now.mono.after_ms(wait_ms))
}

/// The error for a command that a subscriber may not send in RESP2.
#[inline]
pub(super) fn refusal(session: &Session, call: &Call) -> Option<Reply> {
    let is_allowed = || {
        matches!(
            call.spec.own(),
            Some(
                Own::Ping
                    | Own::Quit
                    | Own::Reset
                    | Own::PubSub(PubSub::Subscribe(_) | PubSub::Unsubscribe(_))
            )
        )
    };
    (session.subscriber.only_listens(session.choices.protocol) && !is_allowed()).then(|| {
        Reply::error(format!(
            "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this \
             context",
            call.spec.name
        ))
    })
}

/// Whether `caller` has the rights for all of the session's current subscriptions.
pub(super) fn may_keep(caller: &Caller, session: &Session, options: &Options) -> bool {
    sentinel::may_hear_all(caller, session, options)
        || session.subscriber.subscriptions.all().all(|(topic, name)| caller.meets(need_to_hear(topic, name)))
}

/// Publishes the messages that a script has left in its reply, and returns the rest. If the node is cut off, so that
/// they may reach nobody, the connection is closed after that reply. An error would wrongly say that the script had no
/// effect.
#[inline]
pub(super) fn without_messages(cx: &mut Context<'_>, reply: Reply) -> Reply {
    let Reply::Publishing(mut parts) = reply else { return reply };
    let reply = parts.pop().unwrap_or(Reply::Nil);
    if let Some(why) = close_if_isolated(cx) {
        log::warn!(
            "the Redis client at {} is closed, because its script has published: {why}",
            cx.session.peer
        );
    }
    for words in parts {
        if let Reply::Array(words) = words
            && let [Reply::Boolean(is_sharded), Reply::Bulk(channel), Reply::Bulk(payload)] = &words[..]
        {
            let topic = if *is_sharded { Topic::ShardChannel } else { Topic::Channel };
            cx.shared.hub.end_step();
            // The script has checked the sizes.
            let _ = publish(cx, topic, channel, payload);
        }
    }
    reply
}

/// The error for a command that needs the other nodes, while this node is cut off from them.
pub(super) fn isolated(why: Isolation) -> Reply {
    Fate::Transient.error(format!("CLUSTERDOWN {why}"))
}

/// If the node is cut off from its cluster, ends the session after its present reply, and returns the reason.
fn close_if_isolated(cx: &mut Context<'_>) -> Option<Isolation> {
    let why = cx.host.isolation()?;
    if cx.session.stage == Stage::Open {
        cx.session.stage = Stage::Ended;
        cx.shared.activity.metrics.count_closed("missed", 1);
    }
    Some(why)
}

/// Publishes a client's message, and awaits nothing.
pub(super) fn publish(
    cx: &mut Context<'_>,
    topic: Topic,
    channel: &Bytes,
    payload: &Bytes,
) -> Result<(), Reply> {
    let (message, database) = (publication(cx, topic, channel, payload), own_database(cx));
    cx.shared.hub.publish(message, database)
}

/// Makes a client's message, and counts it as published.
fn publication(cx: &mut Context<'_>, topic: Topic, channel: &Bytes, payload: &Bytes) -> Publication {
    let audience = if topic == Topic::ShardChannel { Audience::Shard } else { Audience::All };
    cx.shared.activity.metrics.published += 1;
    Publication { audience, channel: channel.clone(), payload: payload.clone() }
}

fn add(cx: &mut Context<'_>, topic: Topic, call: &Call, asked: Instant) -> Result<(), Reply> {
    let names = &call.args[1..];
    // Subscriptions at the sentinel's port get only this node's own messages, so no other node learns of them.
    let is_local = cx.session.is_sentinel;
    if !is_local {
        cx.host.table().ok_or(NOT_JOINED)?;
        // The rights may have changed while the command has waited for its cue.
        let is_allowed = |caller: &Caller| sentinel::allows(caller, cx.session, &cx.shared.options, call);
        if !cx.session.caller.as_deref().is_some_and(is_allowed) {
            access::refusal(cx.session, &cx.session.choices.database, call).map_or(Ok(()), Err)?;
        }
        // Many clients ignore an error here, and subscribe again only after a lost connection.
        if let Some(why) = close_if_isolated(cx) {
            return Err(isolated(why));
        }
    }
    for name in names {
        if topic == Topic::Pattern { glob::checked(name).map(drop) } else { hub::checked_name(name) }?;
    }
    let count_max = if is_local { SENTINEL_SUBSCRIPTIONS_MAX } else { REDIS_SUBSCRIPTIONS_MAX };
    if cx.session.subscriber.subscriptions.len() + names.len() > count_max {
        return Err(Reply::error(format!("ERR a connection has at most {count_max} subscriptions")));
    }
    for name in names {
        if is_local {
            cx.session.subscriber.subscriptions.insert(topic, name);
        } else {
            cx.shared.hub.subscribe(asked, cx.now.mono, cx.session, topic, name);
        }
        if is_local || is_for_sentinel(topic, name) {
            cx.shared.switches.listen(cx.now.mono, cx.session.local, cx.session.conn);
        }
        confirm(cx.session, ["subscribe", "psubscribe", "ssubscribe"], topic, Some(name.clone()));
    }
    Ok(())
}

/// Ends subscriptions. Without names, it ends all of the session's subscriptions of this topic.
fn remove(cx: &mut Context<'_>, topic: Topic, names: &[Bytes]) {
    const KINDS: [&str; 3] = ["unsubscribe", "punsubscribe", "sunsubscribe"];
    let own = cx.session.subscriber.subscriptions.of(topic);
    let names = if names.is_empty() { own.iter().cloned().collect() } else { names.to_vec() };
    if names.is_empty() {
        confirm(cx.session, KINDS, topic, None);
    }
    for name in names {
        cx.shared.hub.unsubscribe(cx.session.conn, &mut cx.session.subscriber, topic, &name);
        confirm(cx.session, KINDS, topic, Some(name));
    }
}

/// Writes the push that confirms a change. `kinds` has its first word for each topic.
fn confirm(session: &mut Session, kinds: [&'static str; 3], topic: Topic, name: Option<Bytes>) {
    let own = &session.subscriber;
    let count = match topic {
        Topic::Channel | Topic::Pattern => own.count(Topic::Channel) + own.count(Topic::Pattern),
        Topic::ShardChannel => own.count(topic),
    };
    let words = [Reply::bulk(kinds[topic as usize]), name.into(), Reply::count(count)];
    encode_push(&words, session.choices.protocol, &mut session.out);
}
