//! HELLO, AUTH, SELECT and RESET.

use super::words::{is, label, map, number, quote};
use crate::redis::resp::Protocol;
use crate::redis::run::Database;
use crate::redis::session::access;
use crate::redis::session::host::{Host, NOT_JOINED};
use crate::redis::session::sentinel;
use crate::redis::session::state::{Choices, Context, LoginState, Session};
use crate::redis::session::tracking::{self, Mode};
use bytes::Bytes;
use gtstore_access::{Need, login_of};
use gtstore_protocol::limits::REDIS_DATABASES_DEFAULT;
use gtstore_protocol::ring::Level;
use gtstore_protocol::wire::hello::Login;
use gtstore_values::REDIS_VERSION;
use gtstore_values::call::Call;
use gtstore_values::commands::integer;
use gtstore_values::reply::Reply;
use gtstore_values::table::Own;

/// The words of `HELLO [version [AUTH user password] [SETNAME name]]`.
struct Hello<'a> {
    protocol: Option<Protocol>,
    login: Option<(&'a [u8], &'a [u8])>,
    name: Option<String>,
}

impl<'a> Hello<'a> {
    fn parse(args: &'a [Bytes]) -> Result<Self, Reply> {
        let protocol = match args.first().map(|version| integer(version)) {
            None => None,
            Some(Ok(2)) => Some(Protocol::Two),
            Some(Ok(3)) => Some(Protocol::Three),
            Some(Ok(_)) => return Err(Reply::fixed_error("NOPROTO unsupported protocol version")),
            Some(Err(_)) => {
                return Err(Reply::fixed_error("ERR Protocol version is not an integer or out of range"));
            }
        };
        let (mut options, mut name, mut login) = (args.get(1..).unwrap_or_default(), None, None);
        while let [option, rest @ ..] = options {
            options = match rest {
                [user, password, rest @ ..] if is(option, "auth") => {
                    login = Some((&user[..], &password[..]));
                    rest
                }
                [word, rest @ ..] if is(option, "setname") => {
                    name = Some(label(word, "Client names")?);
                    rest
                }
                _ => {
                    return Err(Reply::error(format!(
                        "ERR Syntax error in HELLO option '{}'",
                        quote(option)
                    )));
                }
            };
        }
        Ok(Self { protocol, login, name })
    }
}

/// The login that a command asks for, if it asks for one. RESET asks for `None`.
pub(in crate::redis::session) fn login_in(call: &Call) -> Option<Option<Login>> {
    let (user, password) = match (call.spec.own()?, call.args.get(1..)?) {
        (Own::Reset, _) => return Some(None),
        (Own::Auth, [password]) => (&b"default"[..], &password[..]),
        (Own::Auth, [user, password]) => (&user[..], &password[..]),
        (Own::Hello, args) => Hello::parse(args).ok()?.login?,
        _ => return None,
    };
    Some(Some(login_of(user, password)))
}

/// Runs HELLO. After an error nothing has changed.
pub(super) fn hello(cx: &mut Context<'_>, args: &[Bytes]) -> Result<Reply, Reply> {
    let Hello { protocol, login, name } = Hello::parse(args)?;
    login.map(|(user, _)| log_in(cx.session, user)).transpose()?;
    let stranger =
        cx.session.caller.as_ref().filter(|it| !sentinel::is_let_in(it, cx.session, &cx.shared.options));
    if let Some(Err(why)) = stranger.map(|caller| caller.require("hello", &[Need::Login])) {
        return Err(access::error(&why));
    }
    if protocol == Some(Protocol::Two) && cx.session.tracking.is_some_and(|it| it.redirect == 0) {
        return Err(Reply::fixed_error("ERR tracking needs RESP3; send CLIENT TRACKING OFF first"));
    }
    let choices = &mut cx.session.choices;
    choices.protocol = protocol.unwrap_or(choices.protocol);
    if let Some(name) = name {
        choices.name = name;
    }
    let fields = [
        ("server", Reply::bulk("redis")),
        ("version", Reply::bulk(REDIS_VERSION)),
        ("proto", Reply::Integer(choices.protocol as i64)),
        ("id", number(cx.session.id)),
        ("mode", Reply::bulk(cx.session.mode())),
        ("role", Reply::bulk("master")),
        ("modules", Reply::Array(Vec::new())),
    ];
    Ok(map(fields.into_iter().filter(|(name, _)| !(cx.session.is_sentinel && *name == "role"))))
}

/// `AUTH [user] password`.
pub(super) fn auth(cx: &mut Context<'_>, args: &[Bytes]) -> Result<Reply, Reply> {
    match args {
        [_password] if cx.session.caller.is_none() => Err(Reply::fixed_error(
            "ERR AUTH <password> called without any password configured for the default user. Are you sure your \
             configuration is correct?",
        )),
        [user, _] | [user] => log_in(cx.session, user).map(|()| Reply::OK),
        _ => Err(Reply::SYNTAX),
    }
}

/// The outcome of a login, which the session has awaited before its command started.
fn log_in(session: &mut Session, user: &[u8]) -> Result<(), Reply> {
    match session.caller {
        Some(_) => access::take_answer(session),
        // As in a Redis without passwords, there is one user, and any password is right for it.
        None if user == b"default" => Ok(()),
        None => Err(access::WRONG_PASSWORD),
    }
}

pub(super) fn select(cx: &mut Context<'_>, word: &[u8]) -> Result<Reply, Reply> {
    let database = database(cx.host, word)?;
    if let Some(tracking) = cx.session.tracking.filter(|tracking| tracking.mode == Mode::Broadcast) {
        tracking::listen(cx, tracking.id, &database)?;
    }
    cx.session.choices.database = database;
    Ok(Reply::OK)
}

/// The database that SELECT means by a number or by the name of a keyspace.
pub(in crate::redis::session) fn database(host: &dyn Host, word: &[u8]) -> Result<Database, Reply> {
    if let Ok(number) = integer(word) {
        const NO_INT: &str = "ERR value is out of range, value must between -2147483648 and 2147483647";
        let number = i32::try_from(number).map_err(|_| Reply::fixed_error(NO_INT))?;
        let number = u8::try_from(number).map_err(|_| Reply::fixed_error("ERR DB index is out of range"))?;
        if let Some(table) = host.table().filter(|_| number >= REDIS_DATABASES_DEFAULT) {
            let permitted = table.level.permit(Level::TWELVE, "a database above 15");
            permitted.map_err(|why| Reply::error(format!("ERR DB index is out of range: {why}")))?;
        }
        return Ok(Database::Numbered(number));
    }
    let name = std::str::from_utf8(word).ok().filter(|name| !name.is_empty()).ok_or(Reply::NOT_AN_INTEGER)?;
    let found = host.table().ok_or(NOT_JOINED)?.keyspace(name);
    found.map(|(_, keyspace)| Database::named(&keyspace.name)).ok_or(Reply::NOT_AN_INTEGER)
}

pub(super) fn reset(cx: &mut Context<'_>) -> Reply {
    (cx.session.choices, cx.session.multi) = (Choices::default(), None);
    cx.session.login = LoginState::Idle;
    cx.session.unwatch();
    cx.shared.hub.forget(cx.session);
    cx.shared.tracker.forget(cx.session);
    cx.shared.activity.monitors.remove(&cx.session.conn);
    Reply::Status("RESET")
}
