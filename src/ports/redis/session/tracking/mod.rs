//! Client tracking: tells a client when a key that it may have cached has changed (`docs/design/redis-connections.md`,
//! "Client tracking").
//!
//! ```text
//! all nodes --names--> Feed --> KeyTable --readers--> Client --pushes--> its session
//!                                  ^---- the keys of a command, before it runs
//! ```
//!
//! | file | owns |
//! |---|---|
//! | this one | which commands are tracked, when they may start, and when the pushes are written |
//! | `tracker` | who must hear of which change, in all sessions |
//! | `feed` | the polls for one database's changed keys, and whether they can be trusted |
//! | `keys` | the tracked keys, their readers and their expiries |
//! | `recent` | the reads that may have seen a change which is reported later |
//! | `clients` | the invalidations that each client is owed |
//! | `targets` | the connections to which REDIRECT sends invalidations |

mod clients;
mod feed;
mod keys;
mod recent;
mod targets;
mod tracker;

pub(super) use recent::ReadId;
pub(super) use targets::{TargetName, Targets};
pub(super) use tracker::Tracker;

use super::commands;
use super::interleaved::{Interleaved, Local};
use super::multi::Multi;
use super::state::{Context, Session, Stage};
use crate::redis::resp::{Protocol, encode_push};
use crate::redis::run::Database;
use clients::ClientId;
use feed::Status;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::ConnId;
use gtstore_values::call::{Access, Call};
use gtstore_values::reply::{Fate, Reply};
use gtstore_values::runs::Commands;
use gtstore_values::table::{Class, Database as Whole, Flags, Own};

/// The state of a session that has turned tracking on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tracking {
    pub(super) id: ClientId,
    pub(super) mode: Mode,
    /// CLIENT CACHING has made an exception for the next command, or for the next MULTI.
    pub(super) has_exception: bool,
    /// The CLIENT ID that REDIRECT has named; 0 without that option.
    pub(super) redirect: u64,
    pub(super) is_noloop: bool,
}

/// Which keys a client hears of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mode {
    /// The keys that it reads.
    Default,
    /// The keys that it reads after CLIENT CACHING YES.
    OptIn,
    /// The keys that it reads, except after CLIENT CACHING NO.
    OptOut,
    /// All keys with one of its prefixes.
    Broadcast,
}

impl Tracking {
    /// Whether the client may cache the reply to this command. A script counts as reading the keys that it declares.
    fn covers(self, call: &Call) -> bool {
        let reads = call.access() == Access::Read || call.spec.flags.has(Flags::SCRIPT);
        matches!(call.spec.class, Class::Keys(_)) && reads && self.has_exception == (self.mode == Mode::OptIn)
    }
}

/// Whether a command can start without [`wait`].
#[inline]
pub(super) fn is_ready(cx: &Context<'_>, call: &Call) -> bool {
    awaited(cx, call).is_none_or(|database| cx.shared.tracker.has_started(&database))
}

/// Starts the feed that a command needs, and the search for its target. Returns whether the command must wait.
#[inline]
pub(super) fn wait(cx: &mut Context<'_>, call: &Call) -> bool {
    awaited(cx, call).is_some_and(|it| cx.shared.tracker.follow(&it, cx.now.mono) == Status::Starting)
        || (call.spec.own() == Some(Own::Client) && seeks_target(cx, call))
}

/// Whether the other nodes are being asked for the target that a command names.
fn seeks_target(cx: &mut Context<'_>, call: &Call) -> bool {
    let Some(name) = commands::redirect_in(call).map(|id| TargetName::new(id, cx.session)) else {
        return false;
    };
    let may_ask = cx.host.table().is_some_and(|table| table.level >= Level::TWELVE);
    let is_known = cx.shared.tracker.targets.is_sought(&name);
    may_ask
        && (is_known || find_here(cx, &name).is_none())
        && !cx.shared.tracker.targets.seek(name, cx.now.mono)
}

/// The connection of a target, if that is at this node.
pub(super) fn find_here(cx: &Context<'_>, name: &TargetName) -> Option<ConnId> {
    let mut all = cx.others.values().map(Box::as_ref).chain([&*cx.session]);
    all.find(|session| name.is(session)).map(|session| session.conn)
}

/// The database whose feed a command needs.
#[inline]
fn awaited(cx: &Context<'_>, call: &Call) -> Option<Database> {
    let session = &*cx.session;
    match (session.tracking, call.spec.own()) {
        (_, Some(Own::Client)) => {
            commands::asks_for_broadcast(call).then(|| session.choices.database.clone())
        }
        (Some(Tracking { mode: Mode::Broadcast, .. }), Some(Own::Select)) => {
            commands::database(cx.host, call.args.get(1)?).ok()
        }
        (tracking, _) => tracking?.covers(call).then(|| session.next_database().clone()),
    }
}

/// Notes that a command starts. The commands of a MULTI count at its EXEC, since a key may change in between.
#[inline]
pub(super) fn begin(cx: &mut Context<'_>, call: &Call) {
    let Some(tracking) = cx.session.tracking else { return };
    let (tracker, now) = (&mut cx.shared.tracker, cx.now.mono);
    tracker.begun.clear();
    // Nodes do not learn who has changed a key. So NOLOOP covers only the writes that are sure to replace the value.
    let is_quiet = tracking.is_noloop && cx.session.multi.is_none() && call.access() == Access::Overwrite;
    let mut note = |database: &Database, call: &Call| {
        match call.spec.class {
            Class::Keys(_) if is_quiet => {
                call.keys().for_each(|key| tracker.overwrite(tracking.id, database, key));
            }
            Class::Keys(_) if call.access() != Access::Read => {
                call.keys().for_each(|key| tracker.invalidate(database, key));
            }
            Class::Database(Whole::Flush) => tracker.invalidate_all(database),
            Class::Database(Whole::FlushAll) => tracker.invalidate_databases(),
            Class::Keys(_) | Class::Database(_) | Class::Session(_) => {}
        }
        if tracking.covers(call) {
            call.keys().for_each(|key| tracker.track(tracking.id, database, key, now));
        }
    };
    match (call.spec.own(), &cx.session.multi) {
        (Some(Own::Exec), Some(Multi::Queues(queue))) => {
            queue.calls.iter().for_each(|it| note(&it.database, &it.call));
        }
        (Some(Own::Exec | Own::Discard), _) => {}
        (Some(Own::Client | Own::Multi), _) | (_, Some(_)) => return,
        (_, None) => note(&cx.session.choices.database, call),
    }
    end_exception(cx.session);
}

/// Adds to a job the questions for the versions of the keys that its next command newly tracks. That command must have
/// just [begun](begin).
#[inline]
pub(super) fn ask_versions(cx: &mut Context<'_>, commands: &mut Commands, interleaved: &mut Interleaved) {
    let Some(tracking) = cx.session.tracking else { return };
    let may_ask = cx.host.table().is_some_and(|table| table.level >= Level::ELEVEN);
    for name in std::mem::take(&mut cx.shared.tracker.begun).into_iter().filter(|_| may_ask) {
        let key = name.key.clone();
        if let Some(read) = cx.shared.tracker.add_recent(tracking.id, name, cx.now.mono) {
            interleaved.push(commands.len(), Local::Version(read));
            commands.push_version(&key);
        }
    }
}

/// Notes that a command is answered with an error.
pub(super) fn on_error(cx: &mut Context<'_>) {
    cx.session.tracking.iter().for_each(|tracking| cx.shared.tracker.on_error(tracking.id));
}

/// Ends what CLIENT CACHING has asked for.
pub(super) fn end_exception(session: &mut Session) {
    session.tracking.iter_mut().for_each(|tracking| tracking.has_exception = false);
}

/// Has a client in the mode BCAST hear of a database's changes.
///
/// # Errors
/// This node cannot learn of them.
pub(super) fn listen(cx: &mut Context<'_>, id: ClientId, database: &Database) -> Result<(), Reply> {
    match cx.shared.tracker.listen(id, database, cx.now.mono) {
        Status::Starting | Status::Live | Status::Absent => Ok(()),
        Status::Eventual => Err(Reply::error(format!(
            "ERR tracking with BCAST needs a strong keyspace, and '{}' is eventual",
            database.keyspace()
        ))),
        Status::Deaf => Err(Fate::Transient.fixed_error(
            "CLUSTERDOWN this node hears too few others to track keys; connect to another node, and see \
             `gtstore health`",
        )),
    }
}

/// Writes the invalidations that are due, behind the replies that were just written if the session `has_replied`. A
/// client that may have missed a change is closed once its commands in flight are answered. So is one in RESP2
/// whose target has gone, because it can be told in no other way.
#[inline]
pub(super) fn deliver(cx: &mut Context<'_>, has_replied: bool) {
    let session = &mut *cx.session;
    let Some(tracking) = session.tracking.filter(|_| session.stage == Stage::Open) else { return };
    let (is_idle, has_pushes) = (session.pipeline.is_empty(), session.choices.protocol == Protocol::Three);
    let due = cx.shared.tracker.take_due(tracking.id, has_replied, is_idle && session.blocked.is_none());
    let Some(client) = cx.shared.tracker.client(tracking.id) else { return };
    if let Some(keys) = due.filter(|_| has_pushes) {
        let before = session.out.len();
        let words = match client.is_orphan {
            true => [Reply::bulk("tracking-redir-broken"), Reply::Integer(tracking.redirect.cast_signed())],
            false => [Reply::bulk("invalidate"), keys.map_or(Reply::Nil, Reply::bulks)],
        };
        encode_push(&words, Protocol::Three, &mut session.out);
        session.caller.iter().for_each(|caller| caller.charge(cx.now.mono, 0, session.out.len() - before));
        // Only a BCAST client's invalidations count against the limit on unread bytes. In other modes a key is
        // invalidated once per read, and a client that stops reading its replies gets no further reads started, so its
        // invalidations stop by themselves.
        if tracking.mode == Mode::Broadcast {
            session.subscriber.note_fed(cx.now.mono);
        }
    }
    if (client.has_missed || (client.is_orphan && !has_pushes)) && is_idle {
        session.stage = Stage::Ended;
        cx.shared.activity.metrics.count_closed("missed", 1);
    }
}
