//! The commands that a session answers from what its node knows. None of them changes a key.

mod acl;
mod catalog;
mod clients;
mod cluster;
mod config;
mod connection;
mod info;
mod words;

pub(super) use connection::{database, login_in};

use super::multi::cost;
use super::state::{Context, Stage};
use crate::redis::call::Call;
use crate::redis::reply::Reply;
use words::{is, too_many_words};

/// Runs a command of the session. MULTI, EXEC, DISCARD and WATCH are not among them.
pub(super) fn run(cx: &mut Context<'_>, call: &Call) -> Reply {
    let name = call.spec.name;
    let args = call.args.get(if name.contains('|') { 2 } else { 1 }..).unwrap_or_default();
    cx.session.turn_requests += cost(name) - 1;
    let outcome = match (name, args) {
        ("ping", []) => Ok(Reply::Status("PONG")),
        ("ping" | "echo", [text]) => Ok(Reply::Bulk(text.clone())),
        ("hello", _) => connection::hello(cx, args),
        ("auth", _) => connection::auth(cx, args),
        ("select", [word]) => connection::select(cx, word),
        ("reset", _) => Ok(connection::reset(cx)),
        ("quit", _) => done(|| cx.session.stage = Stage::Ended),
        ("unwatch", _) => done(|| drop(cx.session.unwatch())),
        ("readonly" | "readwrite", _) => done(|| cx.session.choices.reads_stale = name == "readonly"),
        ("asking", _) => Ok(Reply::OK),
        ("monitor", _) => done(|| cx.shared.activity.monitors.extend([cx.session.conn])),
        // Only inside MULTI, where it does not wait.
        ("wait", _) => Ok(Reply::Integer(0)),
        ("time", _) => {
            let (seconds, ms) = (cx.now.wall.0 / 1000, cx.now.wall.0 % 1000);
            Ok(Reply::bulks([seconds, ms * 1000].map(|number| number.to_string().into())))
        }
        ("info", _) => Ok(info::info(cx, args)),
        ("debug", _) => Err(Reply::fixed_error("ERR DEBUG command not allowed")),
        ("module|list", _) => Ok(Reply::Array(Vec::new())),
        ("function|flush", []) => Ok(Reply::OK),
        ("function|flush", [mode]) if is(mode, "sync") || is(mode, "async") => Ok(Reply::OK),
        ("function|flush" | "slowlog|get", [_, _, ..]) => Err(too_many_words(name)),
        ("function|flush", _) => {
            Err(Reply::fixed_error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option"))
        }
        _ => match name.split_once('|').unwrap_or((name, "")) {
            (container, "help") => Ok(catalog::help(container)),
            ("acl", sub) => Ok(acl::run(cx, sub, args)),
            ("client", sub) => clients::run(cx, sub, args),
            ("cluster", sub) => cluster::run(cx, sub, args),
            ("command", sub) => catalog::run(sub, args),
            ("config", sub) => config::run(cx, sub, args),
            ("slowlog", sub) => config::slowlog(cx, sub, args),
            ("script", _) => Ok(cx.shared.scripts.command(&call.args)),
            _ => Err(Reply::wrong_arity(name)),
        },
    };
    outcome.unwrap_or_else(|error| error)
}

fn done(change: impl FnOnce()) -> Result<Reply, Reply> {
    change();
    Ok(Reply::OK)
}
