//! Gives the times for which commands have run to the statistics, the slow log, MONITOR and the server's log.
//!
//! The times come with the replies, from the node that has run the commands. A command's words are copied only if it
//! has turned out slow.

use super::Sessions;
use super::commands;
use super::state::{Context, Session};
use crate::redis::run::{Database, DatabaseCall};
use bytes::Bytes;
use gtstore_protocol::limits::activity::STALL_US;
use gtstore_protocol::text::quoted;
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::activity::{Origin, SlowCommand};
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use gtstore_values::runs::Commands;
use gtstore_values::timing::{Brevity, Spent, shown_words};

impl Sessions {
    /// A connection's client in words, and the keyspace that it has selected.
    pub(in crate::redis) fn describe_client(&self, conn: ConnId) -> Option<(String, &str)> {
        self.sessions.get(&conn).map(|session| (client(session), session.choices.database.keyspace()))
    }
}

/// Runs a command that the session answers itself, and records its time.
pub(super) fn run_own(cx: &mut Context<'_>, call: &Call) -> Reply {
    let (lap, reply) = (cx.host.clock().map(|clock| (clock, clock())), commands::run(cx, call));
    let ns = lap.map_or(0, |(clock, began)| clock().micros_since(began) * 1000);
    cx.shared.activity.time(call.spec.name, ns, 1);
    if cx.shared.activity.slow.takes(ns) {
        log(cx, None, shown_words(call, Brevity::SLOWLOG), ns);
    }
    reply
}

/// Records the times of the first `count` of a job's commands. If they have no laps, they all have the same time, and
/// the caller adds that to the statistics as it counts them.
#[inline]
pub(super) fn of_commands(cx: &mut Context<'_>, commands: &Commands, count: usize, spent: &Spent) {
    if !spent.laps.is_empty() || cx.shared.activity.slow.takes(spent.each_ns) {
        of_each(cx, commands, count, spent);
    }
}

#[inline(never)]
fn of_each(cx: &mut Context<'_>, commands: &Commands, count: usize, spent: &Spent) {
    if !spent.laps.is_empty() {
        cx.shared.activity.time_each(commands.names().take(count).zip(spent.all_ns()));
    }
    for (at, ns) in spent.all_ns().take(count).enumerate() {
        report(cx, None, (ns, spent), || commands.call_at(at));
    }
    of_scripts(cx, spent);
}

/// Records the time of the first of a job's commands.
pub(super) fn of_first(cx: &mut Context<'_>, commands: &Commands, spent: &Spent) {
    let ns = spent.first_ns();
    commands.names().take(1).for_each(|name| cx.shared.activity.time(name, ns, 1));
    report(cx, None, (ns, spent), || commands.first_call());
}

/// Records the time of a command that was a job of its own.
pub(super) fn of_call(cx: &mut Context<'_>, call: &Call, spent: &Spent) {
    let ns = spent.first_ns();
    cx.shared.activity.time(call.spec.name, ns, 1);
    report(cx, None, (ns, spent), || Some(call.clone()));
    of_scripts(cx, spent);
}

/// Records the times of an EXEC, and counts and times the commands on keys that it has run. The EXEC is logged only if
/// none of them is, so that a MULTI of many fast commands does not stay hidden.
pub(super) fn of_exec(cx: &mut Context<'_>, calls: &[DatabaseCall], reply: &Reply, spent: &Spent) {
    let (replies, mut is_logged) =
        (if let Reply::Array(replies) = reply { &replies[..] } else { &[] }, false);
    let mut laps = spent.laps.iter().peekable();
    for (DatabaseCall { database, call }, member) in calls.iter().zip(1..) {
        let ns = laps.next_if(|lap| lap.member == member).map(|lap| u64::from(lap.us) * 1000);
        let reply = replies.get(member as usize - 1);
        if let Some(reply) = reply {
            cx.shared.activity.count_member(call.spec.name, reply);
            cx.shared.activity.time(call.spec.name, ns.unwrap_or(0), 1);
        }
        if ns.is_some() || reply.is_some() {
            is_logged |= report(cx, Some(database), (ns.unwrap_or(0), spent), || Some(call.clone()));
        }
    }
    let ns = spent.first_ns();
    cx.shared.activity.time("exec", ns, 1);
    if !is_logged {
        report(cx, None, (ns, spent), || Call::parse(vec!["EXEC".into()]).ok());
    }
    of_scripts(cx, spent);
}

/// Records the commands that scripts have called.
pub(super) fn of_scripts(cx: &mut Context<'_>, spent: &Spent) {
    if let Some(scripted) = &spent.scripted {
        cx.shared.activity.note_scripted(cx.now, &cx.session.choices.database, scripted);
    }
}

/// Puts a command into the slow log if it was slow, and into the server's log if it has stalled another node, which
/// does not know its client. Returns whether it was slow. Without a `database` it has run in the selected one.
#[inline]
fn report(
    cx: &mut Context<'_>,
    database: Option<&Database>,
    (ns, spent): (u64, &Spent),
    call: impl FnOnce() -> Option<Call>,
) -> bool {
    let (is_slow, has_stalled) = (cx.shared.activity.slow.takes(ns), spent.is_remote && ns / 1000 > STALL_US);
    let Some(call) = (is_slow || has_stalled).then(call).flatten() else { return false };
    if has_stalled {
        let ((command, key), database) = (call.describe(), database.unwrap_or(&cx.session.choices.database));
        let command = command_in_words(&command, &key.unwrap_or_default(), database.keyspace());
        log::warn!("{command} from {} has stalled its leader for {} ms", client(cx.session), ns / 1_000_000);
    }
    if is_slow {
        log(cx, database, shown_words(&call.unbound(), Brevity::SLOWLOG), ns);
    }
    is_slow
}

pub(super) fn log(cx: &mut Context<'_>, database: Option<&Database>, mut words: Vec<Bytes>, ns: u64) {
    // The quick commands have lost the client's spelling of their names, so all names are shown in capitals.
    words.iter_mut().take(1).for_each(|name| *name = name.to_ascii_uppercase().into());
    let session = &*cx.session;
    let command = SlowCommand {
        at: cx.now.wall,
        ran_us: ns / 1000,
        keyspace: database.unwrap_or(&session.choices.database).keyspace().to_owned(),
        words,
        origin: Origin { addr: session.peer.to_string(), ..session.origin() },
        client: session.shown_name(),
    };
    cx.shared.activity.slow.push(cx.host.id(), command);
}

/// Names a command and its key for the server's log.
pub(in crate::redis) fn command_in_words(command: &str, key: &[u8], keyspace: &str) -> String {
    match key {
        [] => format!("{command} in {keyspace}"),
        key => format!("{command} on the key {} of {keyspace}", quoted(key)),
    }
}

fn client(session: &Session) -> String {
    let details = [("name", session.shown_name()), ("user", session.origin().user)];
    let known = details.iter().filter(|(_, text)| !text.is_empty());
    let details = Vec::from_iter(known.map(|(what, text)| format!("{what} {}", quoted(text.as_bytes()))));
    match &details[..] {
        [] => format!("the client {}", session.peer),
        details => format!("the client {} ({})", session.peer, details.join(", ")),
    }
}
