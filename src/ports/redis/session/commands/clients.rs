//! CLIENT and its subcommands. Those about other connections cover all nodes.

use super::caching;
use super::words::{is, label, number, quote, too_many_words};
use crate::redis::run::Database;
use crate::redis::session::host::Host;
use crate::redis::session::multi::Multi;
use crate::redis::session::state::{Context, Pause, ReplyMode, Session, Shared, Stage};
use crate::redis::session::survey::{self, Asked, Part, Subject};
use crate::redis::session::tracking::Mode;
use bytes::Bytes;
use gtstore_protocol::types::{Instant, Now};
use gtstore_protocol::wire::peer::Topic;
use gtstore_values::commands::integer;
use gtstore_values::reply::Reply;
use std::collections::BTreeSet;

pub(super) fn run(cx: &mut Context<'_>, sub: &str, args: &[Bytes]) -> Result<Reply, Reply> {
    let session = &mut *cx.session;
    match (sub, args) {
        ("id", _) => return Ok(number(session.id)),
        ("getname", _) if session.choices.name.is_empty() => return Ok(Reply::Nil),
        ("getname", _) => return Ok(Reply::bulk(session.choices.name.clone())),
        ("info", _) => return Ok(Reply::Text(line(cx.now, cx.shared, cx.session))),
        ("tracking" | "caching" | "trackinginfo" | "getredir", _) => return caching::run(cx, sub, args),
        ("list" | "kill" | "unblock" | "pause" | "unpause", _) => return everywhere(cx, sub, args),
        ("setname", [name]) => session.choices.name = label(name, "Client names")?,
        ("setinfo", [field, text]) if is(field, "lib-name") => {
            session.library[0] = label(text, &quote(field))?;
        }
        ("setinfo", [field, text]) if is(field, "lib-ver") => {
            session.library[1] = label(text, &quote(field))?;
        }
        ("setinfo", [field, _]) => {
            return Err(Reply::error(format!("ERR Unrecognized option '{}'", quote(field))));
        }
        // These settings have no effect: no client is evicted for its memory, and no key for its age.
        ("no-evict" | "no-touch", [mode]) if is(mode, "on") || is(mode, "off") => {}
        ("reply", [mode]) if is(mode, "on") => session.choices.replies = ReplyMode::On,
        ("reply", [mode]) if is(mode, "off") => session.choices.replies = ReplyMode::Off,
        ("reply", [mode]) if is(mode, "skip") && session.choices.replies == ReplyMode::Off => {}
        ("reply", [mode]) if is(mode, "skip") => session.choices.replies = ReplyMode::Skip(2),
        _ => return Err(Reply::SYNTAX),
    }
    Ok(Reply::OK)
}

/// A subcommand that concerns the connections of all nodes.
enum Order {
    /// CLIENT LIST of a type, or of some ids.
    List(Option<&'static str>, Option<BTreeSet<i64>>),
    Kill(Filter),
    /// CLIENT UNBLOCK of an id, which gets this reply.
    Unblock(i64, Reply),
    /// CLIENT PAUSE for this many milliseconds, and whether reads wait too.
    Pause(u64, bool),
    Unpause,
}

impl Order {
    fn parse(sub: &str, args: &[Bytes]) -> Result<Self, Reply> {
        Ok(match (sub, args) {
            ("list", []) => Self::List(None, None),
            ("list", [option, kind]) if is(option, "type") => Self::List(Some(kind_named(kind)?), None),
            ("list", [option, ids @ ..]) if is(option, "id") && !ids.is_empty() => {
                let ids: Result<_, _> = ids.iter().map(|id| integer(id)).collect();
                Self::List(None, Some(ids.map_err(|_| Reply::fixed_error("ERR Invalid client ID"))?))
            }
            ("kill", [addr]) => Self::Kill(Filter { peer: Some(addr.clone()), ..Filter::default() }),
            ("kill", _) => Self::Kill(Filter::parse(args)?),
            ("unblock", [id, mode @ ..]) => {
                let release = release(mode)?;
                Self::Unblock(integer(id)?, release)
            }
            ("pause", [ms]) => pause(ms, b"all")?,
            ("pause", [ms, mode]) => pause(ms, mode)?,
            ("unpause", _) => Self::Unpause,
            _ => return Err(Reply::SYNTAX),
        })
    }
}

/// Has every node carry out an [`Order`], and merges their replies.
fn everywhere(cx: &mut Context<'_>, sub: &str, args: &[Bytes]) -> Result<Reply, Reply> {
    let (order, is_by_addr) = (Order::parse(sub, args)?, args.len() == 1);
    if let Order::Kill(Filter { user: Some(user), .. }) = &order
        && user != "default"
        && cx.session.caller.is_none()
    {
        return Err(Reply::error(format!("ERR No such user '{}'", quote(user))));
    }
    // Only CLIENT KILL must know who asks. Without that, equal commands can share a round.
    let asker = if matches!(order, Order::Kill(_)) { name_of(cx.host, cx.session) } else { String::new() };
    let words = [&[Bytes::copy_from_slice(sub.as_bytes()), asker.into()], args].concat();
    Ok(survey::ask(cx, Subject::Clients, &words, move |cx, parts| {
        let (mut text, mut count) = (String::new(), 0_i64);
        for Part { reply, .. } in parts {
            match reply {
                Reply::Text(lines) => text += lines,
                Reply::Integer(more) => count = count.saturating_add(*more),
                _ => return reply.clone(),
            }
        }
        match order {
            Order::List(..) => Reply::Text(text),
            Order::Kill(filter) => {
                let count = count.saturating_add(kill_own(cx.session, &filter, cx.now.mono).into());
                // An id or an address names one client, so no other node matters once that is found.
                let is_done = count > 0 && (filter.id.is_some() || filter.peer.is_some());
                let error = survey::unconfirmed(cx.host, parts).filter(|_| !is_done);
                error.unwrap_or_else(|| killed(count, is_by_addr))
            }
            Order::Unblock(..) if count > 0 => true.into(),
            Order::Unblock(..) => survey::unconfirmed(cx.host, parts).unwrap_or_else(|| false.into()),
            Order::Pause(..) | Order::Unpause => survey::confirm(cx, parts),
        }
    }))
}

/// A node's part of an [`Order`]. The words are the subcommand, the session that has sent it, and its arguments.
pub(in crate::redis::session) fn part(asked: &mut Asked<'_>, words: &[Bytes]) -> Reply {
    let [sub, asker, args @ ..] = words else { return Reply::SYNTAX };
    let Ok(order) = Order::parse(str::from_utf8(sub).unwrap_or_default(), args) else { return Reply::SYNTAX };
    let Asked { now, host, sessions, shared } = asked;
    let open = sessions.values_mut().filter(|session| session.stage == Stage::Open);
    match order {
        Order::List(kind, ids) => {
            let is_meant = |session: &Session| {
                kind.is_none_or(|kind| kind == kind_of(session))
                    && ids.as_ref().is_none_or(|ids| ids.contains(&session.id.cast_signed()))
            };
            let mut meant: Vec<_> = open.filter(|session| is_meant(session)).collect();
            meant.sort_by_key(|session| session.id);
            Reply::Text(meant.into_iter().map(|session| line(*now, shared, session)).collect())
        }
        Order::Kill(filter) => {
            let meant =
                open.filter(|session| filter.admits(session, now.mono) && name_of(*host, session) != *asker);
            Reply::count(meant.fold(0, |count, session| {
                session.stage = Stage::Killed;
                shared.wake(session);
                count + 1
            }))
        }
        // A pop that is on its way still gives the client its element.
        Order::Unblock(id, release) => {
            let found =
                open.into_iter().find(|session| session.id.cast_signed() == id && session.is_blocked());
            let Some(session) = found else { return false.into() };
            session.blocked.iter_mut().for_each(|blocked| blocked.release = Some(release.clone()));
            shared.wake(session);
            true.into()
        }
        Order::Pause(ms, holds_reads) => {
            let (until, Pause { writes, all }) = (now.mono.after_ms(ms), &mut shared.pause);
            (*writes, *all) = (until.max(*writes), if holds_reads { until.max(*all) } else { *all });
            Reply::Integer(0)
        }
        Order::Unpause => {
            shared.pause = Pause::default();
            open.for_each(|session| shared.wake(session));
            Reply::Integer(0)
        }
    }
}

/// Ends the session that has sent a CLIENT KILL if it is meant too, and returns whether it is. It still gets its reply.
fn kill_own(own: &mut Session, filter: &Filter, now: Instant) -> bool {
    let is_meant = !filter.skips_caller && filter.admits(own, now);
    if is_meant && own.stage == Stage::Open {
        own.stage = Stage::Ended;
    }
    is_meant
}

/// The reply to a CLIENT KILL that has closed `count` sessions.
fn killed(count: i64, is_by_addr: bool) -> Reply {
    match count {
        0 if is_by_addr => Reply::fixed_error("ERR No such client"),
        _ if is_by_addr => Reply::OK,
        count => Reply::Integer(count),
    }
}

/// Tells a session from those of all nodes.
fn name_of(host: &dyn Host, session: &Session) -> String {
    format!("{} {}", host.id(), session.id)
}

fn pause(ms: &[u8], mode: &[u8]) -> Result<Order, Reply> {
    if !is(mode, "all") && !is(mode, "write") {
        return Err(Reply::fixed_error("ERR CLIENT PAUSE mode must be WRITE or ALL"));
    }
    let ms = integer(ms).map_err(|_| Reply::fixed_error("ERR timeout is not an integer or out of range"))?;
    Ok(Order::Pause(
        ms.try_into().map_err(|_| Reply::fixed_error("ERR timeout is negative"))?,
        is(mode, "all"),
    ))
}

/// The reply that a client gets from `CLIENT UNBLOCK id [TIMEOUT | ERROR]`.
fn release(mode: &[Bytes]) -> Result<Reply, Reply> {
    match mode {
        [] => Ok(Reply::NilArray),
        [mode] if is(mode, "timeout") => Ok(Reply::NilArray),
        [mode] if is(mode, "error") => {
            Ok(Reply::fixed_error("UNBLOCKED client unblocked via CLIENT UNBLOCK"))
        }
        [_] => Err(Reply::fixed_error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")),
        _ => Err(too_many_words("client|unblock")),
    }
}

/// A session's line in CLIENT LIST. Some clients fail without the fields that are always 0 here.
fn line(now: Now, shared: &Shared, session: &Session) -> String {
    let Session { id, peer, local, choices, library: [library, version], latest: (command, at), .. } =
        session;
    let [age, idle] = [session.opened, *at].map(|since| now.mono.micros_since(since) / 1_000_000);
    let flags = [
        ('O', shared.activity.monitors.contains(&session.conn)),
        ('P', session.subscriber.is_subscribed()),
        ('x', session.multi.is_some()),
        ('b', session.is_blocked()),
        ('t', session.tracking.is_some()),
        ('R', session.tracking.is_some_and(|tracking| shared.tracker.is_orphan(tracking.id))),
        ('B', session.tracking.is_some_and(|tracking| tracking.mode == Mode::Broadcast)),
        ('r', choices.reads_stale),
    ];
    let flags: String = flags.iter().filter(|flag| flag.1).map(|flag| flag.0).collect();
    let flags = if flags.is_empty() { "N" } else { &flags };
    let multi = match &session.multi {
        Some(Multi::Queues(queue)) => (queue.calls.len() + queue.own.len()).cast_signed(),
        Some(Multi::Doomed) => 0,
        None => -1,
    };
    // Clients read `db` as a number. Some refuse a field that they do not know, so `keyspace` is shown only for a named
    // keyspace.
    let (db, keyspace) = match &choices.database {
        Database::Numbered(number) => (i16::from(*number), String::new()),
        Database::Named(name) => (-1, format!(" keyspace={name}")),
    };
    let [sub, psub, ssub] =
        [Topic::Channel, Topic::Pattern, Topic::ShardChannel].map(|it| session.subscriber.count(it));
    let unread = session.unread_bytes();
    format!(
        "id={id} addr={peer} laddr={local} fd=0 name={} age={age} idle={idle} flags={flags} db={db} sub={sub} \
         psub={psub} ssub={ssub} multi={multi} qbuf={} qbuf-free=0 argv-mem=0 multi-mem={} obl=0 oll=0 omem={unread} \
         tot-mem={} events=r cmd={command} user={} redir={} resp={} lib-name={library} \
         lib-ver={version}{keyspace}\n",
        choices.name,
        session.decoder.held(),
        session.multi.as_ref().map_or(0, Multi::bytes),
        session.held() + unread,
        session.user(),
        session.tracking.map_or(-1, |tracking| tracking.redirect.cast_signed()),
        choices.protocol as u8,
    )
}

/// The conditions of CLIENT KILL, all of which must hold.
#[derive(Default)]
struct Filter {
    id: Option<u64>,
    peer: Option<Bytes>,
    local: Option<Bytes>,
    user: Option<Bytes>,
    kind: Option<&'static str>,
    /// Only older connections are meant.
    age_ms: Option<u64>,
    skips_caller: bool,
}

impl Filter {
    fn parse(args: &[Bytes]) -> Result<Self, Reply> {
        let mut filter = Self { skips_caller: true, ..Self::default() };
        for pair in args.chunks(2) {
            match pair {
                [option, id] if is(option, "id") => {
                    let id = integer(id).ok().and_then(|id| u64::try_from(id).ok()).filter(|&id| id > 0);
                    filter.id = Some(id.ok_or(Reply::fixed_error("ERR client-id should be greater than 0"))?);
                }
                [option, addr] if is(option, "addr") => filter.peer = Some(addr.clone()),
                [option, addr] if is(option, "laddr") => filter.local = Some(addr.clone()),
                [option, kind] if is(option, "type") => filter.kind = Some(kind_named(kind)?),
                [option, user] if is(option, "user") => filter.user = Some(user.clone()),
                [option, seconds] if is(option, "maxage") => {
                    let wrong = Reply::fixed_error("ERR maxage is not an integer or out of range");
                    let seconds = u64::try_from(integer(seconds).or(Err(wrong))?).ok().filter(|&it| it > 0);
                    let seconds = seconds.ok_or(Reply::fixed_error("ERR maxage should be greater than 0"))?;
                    filter.age_ms = Some(seconds.saturating_mul(1000));
                }
                [option, skips] if is(option, "skipme") && (is(skips, "yes") || is(skips, "no")) => {
                    filter.skips_caller = is(skips, "yes");
                }
                _ => return Err(Reply::SYNTAX),
            }
        }
        Ok(filter)
    }

    fn admits(&self, session: &Session, now: Instant) -> bool {
        self.kind.is_none_or(|kind| kind == kind_of(session))
            && self.age_ms.is_none_or(|ms| now.micros_since(session.opened) / 1000 >= ms)
            && self.id.is_none_or(|id| id == session.id)
            && self.user.as_ref().is_none_or(|user| user == session.user())
            && self.peer.as_ref().is_none_or(|addr| *addr == session.peer.to_string())
            && self.local.as_ref().is_none_or(|addr| *addr == session.local.to_string())
    }
}

/// The type of client that a word names. Only those of [`kind_of`] exist here.
fn kind_named(word: &[u8]) -> Result<&'static str, Reply> {
    let kind = ["normal", "master", "replica", "slave", "pubsub"].into_iter().find(|name| is(word, name));
    kind.ok_or_else(|| Reply::error(format!("ERR Unknown client type '{}'", quote(word))))
}

fn kind_of(session: &Session) -> &'static str {
    if session.subscriber.is_subscribed() { "pubsub" } else { "normal" }
}
