//! The session's own commands between the gathered commands of a job, so that a MULTI or a PUBLISH does not end the job
//! (`docs/design/redis.md`, "Pipelines").
//!
//! ```text
//! the client sent    SET a   PUBLISH c   MULTI   INCR b   EXEC   GET d
//! the job has        SET a                                MULTI  GET d
//! the session does           run it      OK      QUEUED   its own commands
//! ```
//! Such a *local* command runs when the commands before it are answered. If its reply must wait for other nodes, the
//! later replies are deferred behind it, but the later local commands still run. So all messages of a job share one
//! round trip.

use super::access;
use super::answer::{add_own_replies, answer, answer_all};
use super::loans;
use super::noting;
use super::pipeline::weight;
use super::pubsub;
use super::refusals::{self, Refused};
use super::state::{Context, Then};
use super::timing;
use super::tracking::ReadId;
use crate::redis::run::{DatabaseCall, Replies};
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::Instant;
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use gtstore_values::runs::Commands;
use gtstore_values::table::{Own, PubSub};
use gtstore_values::timing::Spent;
use std::collections::VecDeque;

/// Stands for the name of a queued command, which is counted only when its EXEC has run it.
pub(super) const UNCOUNTED: &str = "";

/// The reply to a PUBLISH that is dropped. Its fate is "refused", so it does not stop the replies behind it.
const NOT_PUBLISHED: Reply = Reply::fixed_error(
    "ERR the message was not published, because this connection is being closed; publish it again",
);

/// The local commands of one job.
#[derive(Debug, Default)]
pub(super) struct Interleaved {
    /// Each local command, after the number of the job's commands that come before it.
    all: VecDeque<(usize, Local)>,
    /// How many of the job's commands are answered.
    answered: usize,
    /// How many of `all` publish a message.
    publishing: usize,
    bytes: usize,
}

#[derive(Debug)]
pub(super) enum Local {
    /// The reply to the command of this name, which the session has dealt with already.
    Reply(&'static str, Reply),
    /// A command that [may be interleaved](may_interleave).
    Call(Call),
    /// The job's next command is a MULTI with these commands on keys. All its commands take this many `bytes`.
    Exec { exec: Exec, calls: Vec<DatabaseCall>, bytes: usize },
    /// The job's next command is not the client's. It asks for the version of a key that the client is about to cache.
    Version(ReadId),
}

/// What the session needs to answer an EXEC.
#[derive(Debug)]
pub(super) struct Exec {
    /// The commands that the session runs after the commit, each with its place among all.
    pub(super) own: Vec<(usize, Call)>,
    /// How many of the commands are pops with a loan.
    pub(super) loans: usize,
    /// The first key, for the report if a limit refuses the MULTI.
    pub(super) key: Option<Bytes>,
}

/// Whether one of the session's own commands may run after later commands have started. It must change nothing that
/// those depend on, such as the database, the rights or the protocol.
pub(super) fn may_interleave(call: &Call) -> bool {
    publishes(call) || matches!(call.spec.own(), Some(Own::Ping | Own::Echo))
}

/// Until when the replies to the session's oldest job must wait, because that job has a PUBLISH which may not be sent
/// yet. Its messages are then sent together, so they exceed the node's limit by one job at most.
#[inline]
pub(super) fn must_wait(cx: &Context<'_>) -> Option<Instant> {
    let Some((Then::Interleaved(local), _)) = cx.session.pipeline.first_finished() else { return None };
    let is_waiting = local.has_message() && !cx.session.is_cut_short();
    is_waiting.then(|| pubsub::publish_at(cx)).filter(|&at| cx.now.mono < at)
}

fn publishes(call: &Call) -> bool {
    matches!(call.spec.own(), Some(Own::PubSub(PubSub::Publish(_))))
}

impl Interleaved {
    /// Adds a local command behind this many commands of the job.
    pub(super) fn push(&mut self, commands: usize, mut local: Local) {
        self.bytes += size_of::<(usize, Local)>();
        match &mut local {
            Local::Reply(..) | Local::Version(_) => {}
            Local::Call(call) => {
                // A slice would keep the whole receive buffer alive.
                call.args.iter_mut().for_each(|arg| *arg = Bytes::copy_from_slice(arg));
                self.bytes += weight(&call.args);
            }
            Local::Exec { bytes, .. } => self.bytes += *bytes,
        }
        self.publishing += usize::from(local.publishes());
        self.all.push_back((commands, local));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Whether a PUBLISH among the local commands has not run yet.
    pub(super) fn has_message(&self) -> bool {
        self.publishing > 0
    }

    /// An upper bound on the bytes of memory that the local commands take.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Answers the first commands of the job, and the local commands between and behind them.
    pub(super) fn land(
        &mut self,
        cx: &mut Context<'_>,
        commands: &mut Commands,
        replies: Replies,
        spent: &Spent,
    ) {
        timing::of_scripts(cx, spent);
        self.run_due(cx);
        for (at, reply) in replies.enumerate() {
            let spent = spent.of_command(at);
            let reply = match self.take_due(|_| true) {
                Some(Local::Exec { exec, calls, .. }) => {
                    timing::of_exec(cx, &calls, &reply, &spent);
                    calls.iter().for_each(|it| noting::offer_call(cx, 0, (None, &it.call), &reply));
                    exec.finish(cx, reply)
                }
                Some(Local::Version(read)) => {
                    cx.shared.tracker.on_version(read, Some(reply));
                    commands.pop();
                    self.answered += 1;
                    cx.shared.hub.go_to_command(at + 1);
                    self.run_due(cx);
                    continue;
                }
                Some(Local::Reply(..) | Local::Call(_)) | None => {
                    timing::of_first(cx, commands, &spent);
                    finish_command(cx, commands, reply)
                }
            };
            let Some(name) = commands.pop() else { break };
            put(cx, name, reply);
            loans::note_written(cx);
            self.answered += 1;
            cx.shared.hub.go_to_command(at + 1);
            self.run_due(cx);
        }
    }

    /// Answers the local commands that come before the job's next command.
    pub(super) fn run_due(&mut self, cx: &mut Context<'_>) {
        while let Some(local) = self.take_due(|it| matches!(it, Local::Reply(..) | Local::Call(_))) {
            let (name, reply) = match local {
                Local::Reply(name, reply) => (name, reply),
                // The client may have published newer messages at another node. The replies behind this one must still
                // be sent, since a pop's reply may have the only copy of an element.
                Local::Call(call)
                    if publishes(&call)
                        && cx.session.is_cut_short()
                        && !cx.host.is_planted(Mutant::PublishAfterLapse) =>
                {
                    (call.spec.name, NOT_PUBLISHED)
                }
                // The rights may have changed since the command was gathered.
                Local::Call(call) => match access::refusal(cx.session, &cx.session.choices.database, &call) {
                    Some(refusal) => (call.spec.name, refusal),
                    None => (call.spec.name, timing::run_own(cx, &call)),
                },
                Local::Exec { .. } | Local::Version(_) => continue,
            };
            refusals::note(cx, name, &reply);
            put(cx, name, reply);
        }
    }

    /// Takes the next local command, if all commands before it are answered and it `is_wanted`.
    fn take_due(&mut self, is_wanted: impl Fn(&Local) -> bool) -> Option<Local> {
        let (_, local) = self.all.pop_front_if(|it| it.0 == self.answered && is_wanted(&it.1))?;
        self.publishing -= usize::from(local.publishes());
        Some(local)
    }
}

impl Local {
    fn publishes(&self) -> bool {
        match self {
            Self::Reply(..) | Self::Version(_) => false,
            Self::Call(call) => publishes(call),
            Self::Exec { exec, .. } => exec.has_message(),
        }
    }
}

impl Exec {
    pub(super) fn has_message(&self) -> bool {
        self.own.iter().any(|(_, call)| publishes(call))
    }

    /// Makes the client's reply from the leader's.
    pub(super) fn finish(self, cx: &mut Context<'_>, reply: Reply) -> Reply {
        refusals::note_exec(cx, self.key, &reply);
        loans::on_exec(cx, self.loans, &reply);
        if let Reply::Array(replies) = reply { add_own_replies(cx, replies, self.own) } else { reply }
    }
}

/// Makes the client's reply to the first of these commands. A script's messages are published now, before those of any
/// later local command.
fn finish_command(cx: &mut Context<'_>, commands: &Commands, reply: Reply) -> Reply {
    if commands.first_has_loan() {
        loans::on_reply(cx, &reply);
    }
    if let Some(refused) = Refused::of("", &reply)
        && let Some(call) = commands.first_call()
    {
        refused.about(&call).count(cx);
    }
    pubsub::without_messages(cx, reply)
}

/// Writes a reply, unless it or an earlier one waits for other nodes.
fn put(cx: &mut Context<'_>, name: &'static str, reply: Reply) {
    if let Some(reply) = pubsub::unless_deferred_as(cx, name, reply, Then::Deferred) {
        write(cx, name, reply);
    }
}

/// Writes and counts the reply to a command of a job that has local commands, or to one of those.
pub(super) fn write(cx: &mut Context<'_>, name: &'static str, reply: Reply) {
    if name == UNCOUNTED { answer(cx, &reply) } else { answer_all(cx, None, std::iter::once((name, reply))) }
}
