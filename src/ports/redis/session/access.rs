//! Access control at the Redis port: whether a command may run, and how a session logs in.
//!
//! ```text
//! AUTH --> Idle --the shell takes the login--> Asked --it answers--> Answered --AUTH runs and replies--> Idle
//! ```
//! A session has no caller if the server runs without `--tls`, and nothing here concerns it then.

use super::state::{Context, LoginState, Session};
use crate::redis::run::Database;
use gtstore_access::{Caller, Keys, Need, Refusal, Role};
use gtstore_protocol::wire::hello::Login;
use gtstore_values::call::Call;
use gtstore_values::reply::{Fate, Reply};
use gtstore_values::table::{Class, Database as Whole, Flags, Own, Right};

/// Whether a command may run. This check is not audited.
pub(super) fn allows(caller: Option<&Caller>, database: &Database, call: &Call) -> bool {
    caller.is_none_or(|caller| {
        with_needs(caller, database.keyspace(), call, |needs| needs.iter().all(|&need| caller.meets(need)))
    })
}

/// The error for a command that may not run. The refusal is audited.
pub(super) fn refusal(session: &Session, database: &Database, call: &Call) -> Option<Reply> {
    let caller = session.caller.as_ref()?;
    with_needs(caller, database.keyspace(), call, |needs| caller.require(call.spec.name, needs))
        .err()
        .map(|why| error(&why))
}

/// Calls `decide` with the rights that a caller needs for a command. Applications turn keyspace notifications on
/// themselves, so the right to write the database can stand in for the role that CONFIG SET needs otherwise. For
/// CLIENT LIST the right to MONITOR can, since that shows the other clients too.
pub(crate) fn with_needs<T>(
    caller: &Caller,
    keyspace: &str,
    call: &Call,
    decide: impl FnOnce(&[Need<'_>]) -> T,
) -> T {
    let sets_only_notifications = call.spec.own() == Some(Own::Config)
        && call.spec.name == "config|set"
        && call
            .args
            .iter()
            .skip(2)
            .step_by(2)
            .all(|name| name.eq_ignore_ascii_case(b"notify-keyspace-events"));
    let lists_clients = || call.spec.name == "client|list" && caller.meets(Need::Read(Keys::All));
    match call.spec.right == Right::Role(Role::Cluster) && !caller.meets(Need::Role(Role::Cluster)) {
        true if sets_only_notifications => decide(&[Need::Login, Need::Write(Keys::Prefix(keyspace, b""))]),
        true if lists_clients() => decide(&[Need::Login, Need::Read(Keys::All)]),
        true | false => call.with_needs(keyspace, decide),
    }
}

/// Audits the start of a command that may run.
pub(crate) fn audit(caller: &Caller, keyspace: &str, call: &Call) {
    call.with_needs(keyspace, |needs| caller.note(call.spec.name, needs));
    if call.spec.right == Right::Role(Role::Cluster) && !call.spec.flags.has(Flags::OBSERVES) {
        caller.changed_cluster("redis", call.spec.name.replace('|', " "));
    }
}

/// Audits a command if it empties databases. Call it only outside a MULTI, which refuses such commands.
pub(crate) fn audit_flush(caller: &Caller, keyspace: &str, call: &Call) {
    if matches!(call.spec.class, Class::Database(Whole::Flush)) {
        caller.changed_cluster(call.spec.name, Keys::Prefix(keyspace, b""));
    } else if matches!(call.spec.class, Class::Database(Whole::FlushAll)) {
        caller.changed_cluster(call.spec.name, "all numbered Redis databases");
    }
}

/// Audits the run of a command's script. Nobody knows yet which keys it will use.
pub(crate) fn audit_script(caller: &Caller, keyspace: &str, call: &Call) {
    let keys = Keys::Prefix(keyspace, b"");
    let need = if call.spec.flags.has(Flags::WRITE) { Need::Write(keys) } else { Need::Read(keys) };
    caller.note(call.spec.name, &[need]);
}

/// Hands a login to the authenticator, or `None` to log out. Returns whether the answer has come.
pub(super) fn has_answer(cx: &mut Context<'_>, login: Option<Login>) -> bool {
    if matches!(cx.session.login, LoginState::Idle) {
        cx.session.login = LoginState::Asked;
        cx.shared.logins.push((cx.session.conn, login));
    }
    matches!(cx.session.login, LoginState::Answered(_))
}

/// Takes the answer to the session's login.
pub(super) fn take_answer(session: &mut Session) -> Result<(), Reply> {
    match std::mem::take(&mut session.login) {
        LoginState::Answered(Ok(())) => Ok(()),
        LoginState::Answered(Err(Refusal::WrongLogin)) => Err(WRONG_PASSWORD),
        LoginState::Answered(Err(why)) => Err(error(&why)),
        // The command was queued in a MULTI, so no login was requested for it.
        LoginState::Idle | LoginState::Asked => {
            Err(Reply::fixed_error("ERR a login is not allowed inside a transaction"))
        }
    }
}

/// Redis' reply to a wrong login.
pub(super) const WRONG_PASSWORD: Reply =
    Reply::fixed_error("WRONGPASS invalid username-password pair or user is disabled.");

/// The error reply for a refusal. It begins with the word by which clients know it.
pub(super) fn error(why: &Refusal) -> Reply {
    match why {
        Refusal::NoLogin => Reply::fixed_error("NOAUTH Authentication required."),
        Refusal::WrongLogin | Refusal::NeedsTls | Refusal::Certificate(_) => {
            Reply::error(format!("NOAUTH {why}"))
        }
        Refusal::NotReady | Refusal::Busy => Fate::Transient.error(format!("TRYAGAIN {why}")),
        Refusal::Lacks { user, need } if *need == Need::Role(Role::Cluster).to_string() => {
            Reply::error(format!(
                "NOPERM {why}; to grant it, add it to the user's roles with `gtstore user set {user} --role ROLES`"
            ))
        }
        Refusal::Lacks { .. } => Reply::error(format!("NOPERM {why}")),
    }
}
