//! CLIENT TRACKING, CACHING, TRACKINGINFO and GETREDIR.

use super::words::{is, map};
use crate::limits::REDIS_TRACKING_PREFIXES_MAX;
use crate::redis::resp::Protocol;
use crate::redis::session::state::Context;
use crate::redis::session::tracking::{self, Mode, Tracking};
use bytes::Bytes;
use gtstore_protocol::limits::KEY_BYTES_MAX;
use gtstore_values::call::Call;
use gtstore_values::reply::Reply;
use std::collections::BTreeSet;

/// The options of CLIENT TRACKING ON.
struct Options {
    mode: Mode,
    prefixes: BTreeSet<Bytes>,
}

impl Options {
    fn parse(mut words: &[Bytes]) -> Result<Self, Reply> {
        const MODES: [(&str, Mode); 3] =
            [("optin", Mode::OptIn), ("optout", Mode::OptOut), ("bcast", Mode::Broadcast)];
        let mut options = Self { mode: Mode::Default, prefixes: BTreeSet::new() };
        while let [word, rest @ ..] = words {
            words = match (MODES.iter().find(|mode| is(word, mode.0)), rest) {
                (Some(&(_, mode)), _) if [Mode::Default, mode].contains(&options.mode) => {
                    options.mode = mode;
                    rest
                }
                (Some(_), _) => {
                    return Err(Reply::fixed_error("ERR use only one of OPTIN, OPTOUT and BCAST"));
                }
                (None, [prefix, rest @ ..]) if is(word, "prefix") => {
                    if prefix.len() > KEY_BYTES_MAX || options.prefixes.len() > REDIS_TRACKING_PREFIXES_MAX {
                        return Err(too_many_prefixes());
                    }
                    // A slice would keep the whole receive buffer alive.
                    options.prefixes.insert(Bytes::copy_from_slice(prefix));
                    rest
                }
                (None, [_, ..]) if is(word, "redirect") => return Err(NO_REDIRECT),
                (None, _) if is(word, "noloop") => return Err(NO_NOLOOP),
                (None, _) => return Err(Reply::SYNTAX),
            };
        }
        match (options.mode == Mode::Broadcast, options.prefixes.is_empty()) {
            (true, true) => options.prefixes.extend([Bytes::new()]),
            (false, false) => {
                return Err(Reply::fixed_error("ERR PREFIX option requires BCAST mode to be enabled"));
            }
            (true, false) | (false, true) => {}
        }
        Ok(options)
    }
}

const NO_REDIRECT: Reply = Reply::fixed_error(
    "ERR tracking with REDIRECT is not supported; use RESP3, which has the invalidations on the same connection",
);
const NO_NOLOOP: Reply = Reply::fixed_error(
    "ERR tracking with NOLOOP is not supported, because nodes do not learn who has changed a key; leave it out",
);

/// Whether a command may be a CLIENT TRACKING with BCAST.
pub(in crate::redis::session) fn asks_for_broadcast(call: &Call) -> bool {
    call.spec.name == "client|tracking" && call.args.iter().any(|word| is(word, "bcast"))
}

pub(super) fn run(cx: &mut Context<'_>, sub: &str, args: &[Bytes]) -> Result<Reply, Reply> {
    match (sub, args) {
        ("tracking", [switch, options @ ..]) if is(switch, "on") => turn_on(cx, Options::parse(options)?)?,
        ("tracking", [switch, ..]) if is(switch, "off") => cx.shared.tracker.forget(cx.session),
        ("caching", [answer]) => make_exception(cx, answer)?,
        ("trackinginfo", _) => return Ok(info(cx)),
        ("getredir", _) => return Ok(redirect(cx)),
        _ => return Err(Reply::SYNTAX),
    }
    Ok(Reply::OK)
}

/// Turns tracking on, or adds prefixes. After an error nothing has changed.
fn turn_on(cx: &mut Context<'_>, Options { mode, mut prefixes }: Options) -> Result<(), Reply> {
    if cx.session.choices.protocol != Protocol::Three {
        return Err(Reply::fixed_error(
            "ERR tracking needs RESP3; send HELLO 3, or set the client's protocol to 3",
        ));
    }
    let (earlier, tracker) = (cx.session.tracking, &mut cx.shared.tracker);
    if earlier.is_some_and(|earlier| earlier.mode != mode) {
        return Err(Reply::fixed_error("ERR tracking is on in another mode; send CLIENT TRACKING OFF first"));
    }
    if let Some(client) = earlier.and_then(|earlier| tracker.client(earlier.id)) {
        prefixes.extend(client.prefixes.iter().cloned());
    }
    if prefixes.len() > REDIS_TRACKING_PREFIXES_MAX {
        return Err(too_many_prefixes());
    }
    let id = earlier.map_or_else(|| tracker.add(cx.session), |earlier| earlier.id);
    cx.session.tracking = Some(Tracking { id, mode, has_exception: false });
    let database = cx.session.choices.database.clone();
    let listened = if mode == Mode::Broadcast { tracking::listen(cx, id, &database) } else { Ok(()) };
    match (&listened, cx.shared.tracker.client(id)) {
        (Ok(()), Some(client)) => client.prefixes = prefixes,
        _ if earlier.is_none() => cx.shared.tracker.forget(cx.session),
        _ => {}
    }
    listened
}

/// CLIENT CACHING.
fn make_exception(cx: &mut Context<'_>, answer: &[u8]) -> Result<(), Reply> {
    let Some(tracking) = &mut cx.session.tracking else {
        return Err(Reply::fixed_error(
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode \
             enabled",
        ));
    };
    let (mode, words) = match answer {
        _ if is(answer, "yes") => (Mode::OptIn, ["YES", "OPTIN"]),
        _ if is(answer, "no") => (Mode::OptOut, ["NO", "OPTOUT"]),
        _ => return Err(Reply::SYNTAX),
    };
    if tracking.mode != mode {
        let [answer, mode] = words;
        return Err(Reply::error(format!(
            "ERR CLIENT CACHING {answer} is only valid when tracking is enabled in {mode} mode."
        )));
    }
    tracking.has_exception = true;
    Ok(())
}

fn info(cx: &mut Context<'_>) -> Reply {
    let flags: &[&str] = match cx.session.tracking.map(|it| (it.mode, it.has_exception)) {
        None => &["off"],
        Some((Mode::Default, _)) => &["on"],
        Some((Mode::Broadcast, _)) => &["on", "bcast"],
        Some((Mode::OptIn, false)) => &["on", "optin"],
        Some((Mode::OptIn, true)) => &["on", "optin", "caching-yes"],
        Some((Mode::OptOut, false)) => &["on", "optout"],
        Some((Mode::OptOut, true)) => &["on", "optout", "caching-no"],
    };
    let client = cx.session.tracking.and_then(|tracking| cx.shared.tracker.client(tracking.id));
    let prefixes = Reply::bulks(client.map(|client| client.prefixes.clone()).unwrap_or_default());
    let flags = Reply::Set(flags.iter().map(|&flag| Reply::bulk(flag)).collect());
    map([("flags", flags), ("redirect", redirect(cx)), ("prefixes", prefixes)])
}

/// The id of the client that gets the invalidations: 0 for the session's own, and -1 without tracking.
fn redirect(cx: &Context<'_>) -> Reply {
    Reply::Integer(if cx.session.tracking.is_some() { 0 } else { -1 })
}

fn too_many_prefixes() -> Reply {
    Reply::error(format!(
        "ERR a connection tracks at most {REDIS_TRACKING_PREFIXES_MAX} prefixes, of at most {KEY_BYTES_MAX} bytes each"
    ))
}
