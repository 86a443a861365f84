//! The messages that are still on their way, although the writes that were sent with them have taken effect
//! (`docs/design/redis-connections.md`, "Messages and writes").
//!
//! ```text
//! the leader --Announced, then replies that show the writes--> this node: subscribers' replies wait
//! the client's node --the messages, then Sent----------------> they go on
//! ```

use crate::redis::run::Outcome;
use crate::redis::session::state::{Context, Then};
use gtstore_node::limits::ANNOUNCED_WAIT_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant};
use gtstore_values::reply::Reply;
use gtstore_values::table::Own;
use std::collections::{BTreeSet, VecDeque};

#[derive(Debug, Default)]
pub(in crate::redis::session) struct Announcements {
    /// How many announcements have arrived.
    pub(in crate::redis::session) count: u64,
    /// The announced batches whose messages are awaited, the oldest first.
    open: VecDeque<Open>,
    /// The batches whose messages have come before their announcements, each with the time until which it is kept.
    early: VecDeque<(u64, Instant)>,
    /// The sessions that wait.
    waiting: BTreeSet<ConnId>,
}

#[derive(Debug)]
struct Open {
    batch: u64,
    /// The announcement's place among all, from 1 on.
    number: u64,
    /// When the messages are given up, because their node may have died.
    until: Instant,
}

impl Announcements {
    /// Takes the announcement of a batch.
    pub(super) fn open(&mut self, batch: u64, now: Instant) {
        self.prune(now);
        self.count += 1;
        if let Some(at) = self.early.iter().position(|it| it.0 == batch) {
            self.early.remove(at);
        } else {
            self.open.push_back(Open { batch, number: self.count, until: now.after_ms(ANNOUNCED_WAIT_MS) });
        }
    }

    /// Notes that the messages of a batch are delivered. Returns the sessions that must look again.
    pub(super) fn close(&mut self, batch: u64, now: Instant) -> BTreeSet<ConnId> {
        self.prune(now);
        if let Some(at) = self.open.iter().position(|it| it.batch == batch) {
            self.open.remove(at);
        } else {
            self.early.push_back((batch, now.after_ms(ANNOUNCED_WAIT_MS)));
        }
        std::mem::take(&mut self.waiting)
    }

    fn prune(&mut self, now: Instant) {
        while self.open.pop_front_if(|it| it.until <= now).is_some() {}
        while self.early.pop_front_if(|it| it.1 <= now).is_some() {}
    }
}

/// Until when the replies to a subscriber's oldest job must wait, because they may show writes whose messages have not
/// arrived. A job that has messages itself never waits, since other nodes wait for those.
#[inline]
pub(in crate::redis::session) fn hold_reply(cx: &mut Context<'_>) -> Option<Instant> {
    let (then, outcome) =
        cx.session.pipeline.first_finished().filter(|_| cx.session.subscriber.is_subscribed())?;
    let is_exempt = match then {
        Then::Interleaved(local) => local.has_message(),
        Then::Exec(exec) => exec.has_message(),
        Then::Deferred => true,
        Then::Answer | Then::Rest | Then::Blocked | Then::Watch | Then::Learn(_) => false,
    };
    if is_exempt || cx.session.is_cut_short() || has_script_messages(outcome) { None } else { hold(cx) }
}

/// Until when one of the session's own commands must wait. Its client may have seen writes on another connection, and
/// a subscriber's command or any pub/sub command must then follow their messages.
#[inline]
pub(in crate::redis::session) fn hold_command(cx: &mut Context<'_>, own: Own) -> Option<Instant> {
    let is_meant = matches!(own, Own::PubSub(_)) || cx.session.subscriber.is_subscribed();
    if is_meant && cx.session.multi.is_none() && !cx.session.is_sentinel { hold(cx) } else { None }
}

/// Until when the session waits for the batches that were announced before its latest input. Later input does not
/// prolong a wait, so a steady flow of messages starves no session.
fn hold(cx: &mut Context<'_>) -> Option<Instant> {
    let (all, own) = (&mut cx.shared.hub.announcements, &mut cx.session.subscriber);
    all.prune(cx.now.mono);
    let awaited = own.awaited.take().unwrap_or(own.announced);
    let first = all
        .open
        .front()
        .filter(|it| it.number <= awaited && !cx.host.is_planted(Mutant::IgnoreAnnouncement))?;
    own.awaited = Some(awaited);
    all.waiting.insert(cx.session.conn);
    Some(first.until)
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
