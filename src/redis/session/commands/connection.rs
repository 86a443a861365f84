//! HELLO, AUTH, SELECT and RESET.

use super::words::{REDIS_VERSION, is, label, map, number, quote};
use crate::redis::commands::integer;
use crate::redis::reply::Reply;
use crate::redis::resp::Protocol;
use crate::redis::run::{DATABASES, Database};
use crate::redis::session::host::Host;
use crate::redis::session::state::{Choices, Context};
use bytes::Bytes;

/// `HELLO [version [AUTH user password] [SETNAME name]]`. After an error nothing has changed.
pub(super) fn hello(cx: &mut Context<'_>, args: &[Bytes]) -> Result<Reply, Reply> {
    let choices = &mut cx.session.choices;
    let protocol = match args.first().map(|version| integer(version)) {
        None => choices.protocol,
        Some(Ok(2)) => Protocol::Two,
        Some(Ok(3)) => Protocol::Three,
        Some(Ok(_)) => return Err(Reply::fixed_error("NOPROTO unsupported protocol version")),
        Some(Err(_)) => {
            return Err(Reply::fixed_error("ERR Protocol version is not an integer or out of range"));
        }
    };
    let (mut options, mut name, mut login) = (args.get(1..).unwrap_or_default(), None, None);
    while let [option, rest @ ..] = options {
        options = match rest {
            [user, _password, rest @ ..] if is(option, "auth") => {
                login = Some(user);
                rest
            }
            [word, rest @ ..] if is(option, "setname") => {
                name = Some(label(word, "Client names")?);
                rest
            }
            _ => return Err(Reply::error(format!("ERR Syntax error in HELLO option '{}'", quote(option)))),
        };
    }
    login.map(|user| log_in(user)).transpose()?;
    choices.protocol = protocol;
    if let Some(name) = name {
        choices.name = name;
    }
    Ok(map([
        ("server", Reply::bulk("redis")),
        ("version", Reply::bulk(REDIS_VERSION)),
        ("proto", Reply::Integer(protocol as i64)),
        ("id", number(cx.session.id)),
        ("mode", Reply::bulk("standalone")),
        ("role", Reply::bulk("master")),
        ("modules", Reply::Array(Vec::new())),
    ]))
}

/// `AUTH [user] password`.
pub(super) fn auth(args: &[Bytes]) -> Result<Reply, Reply> {
    match args {
        [_password] => Err(Reply::fixed_error(
            "ERR AUTH <password> called without any password configured for the default user. Are you sure your \
             configuration is correct?",
        )),
        [user, _password] => log_in(user),
        _ => Err(Reply::SYNTAX),
    }
}

/// As in a Redis without passwords, there is one user, and any password is right for it.
fn log_in(user: &[u8]) -> Result<Reply, Reply> {
    match user {
        b"default" => Ok(Reply::OK),
        _ => Err(Reply::fixed_error("WRONGPASS invalid username-password pair or user is disabled.")),
    }
}

pub(super) fn select(cx: &mut Context<'_>, word: &[u8]) -> Result<Reply, Reply> {
    cx.session.choices.database = database(cx.host, word)?;
    Ok(Reply::OK)
}

/// The database that SELECT means by a number or by the name of a keyspace.
pub(in crate::redis::session) fn database(host: &dyn Host, word: &[u8]) -> Result<Database, Reply> {
    if let Ok(number) = integer(word) {
        const NO_INT: &str = "ERR value is out of range, value must between -2147483648 and 2147483647";
        let number = i32::try_from(number).map_err(|_| Reply::fixed_error(NO_INT))?;
        let number = u8::try_from(number).ok().filter(|&number| number < DATABASES);
        return number.map(Database::Numbered).ok_or(Reply::fixed_error("ERR DB index is out of range"));
    }
    let name = std::str::from_utf8(word).ok().filter(|name| !name.is_empty());
    let found = name.and_then(|name| host.table()?.keyspace(name));
    found.map(|(_, keyspace)| Database::named(&keyspace.name)).ok_or(Reply::NOT_AN_INTEGER)
}

pub(super) fn reset(cx: &mut Context<'_>) -> Reply {
    (cx.session.choices, cx.session.multi) = (Choices::default(), None);
    cx.session.unwatch();
    cx.shared.activity.monitors.remove(&cx.session.conn);
    Reply::Status("RESET")
}
