//! ACL WHOAMI, USERS, LIST and GETUSER. They show the cluster's users in Redis' notation, without their passwords.

use super::words::map;
use crate::redis::session::state::Context;
use bytes::Bytes;
use gtstore_access::{CHANNELS, Pattern, Rights, Role, User};
use gtstore_values::reply::Reply;

pub(super) fn run(cx: &Context<'_>, sub: &str, args: &[Bytes]) -> Reply {
    // As in a Redis without passwords, an open cluster has one user, who may do everything.
    let open = User::new(0, "default", Rights::admin());
    let users: Vec<&User> = match &cx.session.caller {
        Some(caller) => caller.list().users.iter().map(AsRef::as_ref).collect(),
        None => vec![&open],
    };
    let flags = if cx.session.caller.is_some() { "on" } else { "on nopass" };
    match (sub, args) {
        ("users", _) => Reply::bulks(users.iter().map(|user| user.name.clone().into())),
        ("list", _) => Reply::bulks(users.iter().map(|user| {
            let words = ["user", &user.name, flags, &keys(&user.rights), &commands(&user.rights)];
            words.into_iter().filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ").into()
        })),
        ("getuser", [name]) => users.iter().find(|user| *name == user.name).map_or(Reply::Nil, |user| {
            map([
                ("flags", Reply::Set(flags.split(' ').map(Reply::bulk).collect())),
                ("passwords", Reply::Array(Vec::new())),
                ("commands", Reply::bulk(commands(&user.rights))),
                ("keys", Reply::bulk(keys(&user.rights))),
                ("channels", Reply::bulk(channels(&user.rights))),
                ("selectors", Reply::Array(Vec::new())),
            ])
        }),
        _ => Reply::bulk(cx.session.user().to_owned()),
    }
}

fn keys(rights: &Rights) -> String {
    if rights.has(Role::Admin) {
        return "~*".to_owned();
    }
    let read = rights.read.iter().map(|pattern| format!("%R~{pattern}"));
    let all = read.chain(rights.write.iter().map(|pattern| format!("%W~{pattern}")));
    // Clients split a line at its spaces.
    all.map(|word| word.replace(' ', "\\x20")).collect::<Vec<_>>().join(" ")
}

/// The channels that a user may subscribe to. Redis has no notation for the right to publish alone.
fn channels(rights: &Rights) -> String {
    let word = |pattern: &Pattern| {
        let text = pattern.keyspace().is_none_or(|name| name == CHANNELS).then(|| pattern.to_string())?;
        Some(format!("&{}", text.split_once('/').map_or("*", |(_, names)| names).replace(' ', "\\x20")))
    };
    if rights.has(Role::Admin) {
        "&*".to_owned()
    } else {
        rights.read.iter().filter_map(word).collect::<Vec<_>>().join(" ")
    }
}

/// The roles, as categories of commands.
fn commands(rights: &Rights) -> String {
    if rights.has(Role::Admin) {
        return "+@all".to_owned();
    }
    rights.roles.iter().fold("+@read +@write".to_owned(), |all, role| format!("{all} +@{role}"))
}
