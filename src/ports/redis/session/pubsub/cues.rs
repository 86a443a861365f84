//! Gives a subscriber's replies and changes of subscriptions their places among the messages
//! (`docs/design/redis-connections.md`, "The order of messages").
//!
//! Each waits in its session's pipeline for a *cue*, which this node sends to itself as if it were a message.

use super::{enqueue, own_database};
use crate::redis::run::{JobId, Outcome};
use crate::redis::session::pipeline::{Cue, weight};
use crate::redis::session::state::{Context, Then};
use gtstore_node::Bit;
use gtstore_protocol::mutant::Mutant;
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use gtstore_values::table::PubSub;

/// Whether the session's oldest job is finished, and must wait for its cue. A subscriber's job that has messages itself
/// needs none, and could not wait: its own parcel would be sent without them.
#[inline]
pub(in crate::redis::session) fn awaits_cue(cx: &mut Context<'_>) -> bool {
    let (conn, is_listening) = (cx.session.conn, cx.session.is_listening());
    let Some((number, pending, outcome)) = cx.session.pipeline.first_finished_mut() else { return false };
    if pending.cue == Cue::Unasked
        && is_listening
        && !(pending.then.has_message() || has_script_messages(outcome))
        && !cx.host.is_planted(Mutant::AnswerWithoutCue)
    {
        pending.cue = Cue::Awaited;
        let (spot, database) = (pending.spot, own_database(cx));
        cx.shared.hub.ask_cue(JobId { conn, number }, spot, database);
        return true;
    }
    pending.cue == Cue::Awaited
}

/// Puts off the reply to a subscriber's PING, so that it follows the messages of all that has taken effect.
pub(in crate::redis::session) fn answer_on_cue(cx: &mut Context<'_>, name: &'static str, reply: Reply) {
    let job_id = enqueue(cx, (name, reply.weight()), Then::Answer, Cue::Unasked);
    cx.session.pipeline.finish(job_id.number, Outcome::Reply(reply));
    cx.shared.wake(cx.session);
}

/// Puts off a SUBSCRIBE, an UNSUBSCRIBE or the like, which runs at its cue.
pub(in crate::redis::session) fn change_on_cue(cx: &mut Context<'_>, command: PubSub, call: Call) {
    let bits = match command {
        PubSub::Subscribe(topic) => call.args[1..].iter().map(|name| Bit::of(topic, name)).collect(),
        PubSub::Unsubscribe(_) | PubSub::Publish(_) | PubSub::Names(_) | PubSub::Counts(_) => Vec::new(),
    };
    let about = (call.spec.name, weight(&call.args));
    let job_id = enqueue(cx, about, Then::Change(command, Box::new(call)), Cue::Awaited);
    cx.session.pipeline.finish(job_id.number, Outcome::Reply(Reply::OK));
    let database = own_database(cx);
    cx.shared.hub.prepare_change(job_id, bits, database);
}

fn has_script_messages(outcome: &Outcome) -> bool {
    let is_publishing = |reply: &Reply| matches!(reply, Reply::Publishing(_));
    let has_any = |reply: &Reply| {
        is_publishing(reply) || matches!(reply, Reply::Array(all) if all.iter().any(is_publishing))
    };
    match outcome {
        Outcome::Reply(reply) => has_any(reply),
        Outcome::Commands(commands, replies) => {
            commands.has_scripts() && replies.clone().any(|it| has_any(&it))
        }
        Outcome::Watched(_) | Outcome::Last(_) => false,
    }
}
