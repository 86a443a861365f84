//! The guard at the Redis door: what a command needs, and how a session logs in.
//!
//! ```text
//! AUTH --> Idle --the shell takes the login--> Asked --it answers--> Answered --AUTH runs and replies--> Idle
//! ```
//! A session without a caller is of a server without `--tls`, and nothing here concerns it.

use super::pubsub;
use super::state::{Attempt, Context, Session};
use crate::redis::run::{DATABASES, Database};
use bytes::Bytes;
use gtstore_cluster::access::{Caller, Keys, Need, Refusal};
use gtstore_cluster::values::call::{Access, Call};
use gtstore_cluster::values::commands::glob;
use gtstore_cluster::values::commands::scan::Scan;
use gtstore_cluster::values::reply::{Fate, Reply};
use gtstore_cluster::values::table::{Class, Database as Whole, Right};
use gtstore_protocol::wire::hello::Login;
use smallvec::{SmallVec, smallvec};

/// Passes the needs of a command to `decide`.
pub(super) fn with_needs<T>(database: &Database, call: &Call, decide: impl FnOnce(&[Need<'_>]) -> T) -> T {
    let keyspace = database.keyspace();
    let named = || call.keys().map(|key| Keys::One(keyspace, key));
    let (pattern, numbered): (Bytes, Vec<Database>);
    let mut needs: SmallVec<[Need<'_>; 4]> = smallvec![Need::Login];
    match call.spec.right {
        Right::Nothing => needs[0] = Need::Nothing,
        Right::Login => {}
        Right::Role(role) => needs.push(Need::Role(role)),
        Right::Read => needs.extend(named().map(Need::Read)),
        Right::Delete => needs.extend(named().map(Need::Write)),
        Right::Change if call.access() == Access::Overwrite => needs.extend(named().map(Need::Write)),
        Right::Change => needs.extend(named().flat_map(|keys| [Need::Write(keys), Need::Read(keys)])),
        Right::Store { target } => {
            let need =
                |(at, keys)| if at == usize::from(target) { Need::Write(keys) } else { Need::Read(keys) };
            needs.extend(named().enumerate().map(need));
        }
        Right::List => {
            pattern = pattern_of(call);
            needs.push(Need::Read(Keys::Prefix(keyspace, glob::plain_prefix(&pattern))));
        }
        Right::ReadDatabase => needs.push(Need::Read(Keys::Prefix(keyspace, b""))),
        Right::WriteDatabase => needs.push(Need::Write(Keys::Prefix(keyspace, b""))),
        Right::WriteDatabases => {
            numbered = (0..DATABASES).map(Database::Numbered).collect();
            needs.extend(numbered.iter().map(|database| Need::Write(Keys::Prefix(database.keyspace(), b""))));
        }
        Right::Channels => needs.extend(pubsub::needs(call)),
        Right::ReadAll => needs.push(Need::Read(Keys::All)),
    }
    decide(&needs)
}

/// The pattern of KEYS or SCAN; empty if there is none.
fn pattern_of(call: &Call) -> Bytes {
    let words = call.args.get(1..).unwrap_or_default();
    let pattern = match call.spec.class {
        Class::Database(Whole::Keys) => words.first().cloned(),
        _ => Scan::parse(words, true).ok().and_then(|scan| scan.pattern),
    };
    pattern.unwrap_or_default()
}

/// Whether a command may run. It leaves no trace.
pub(super) fn allows(caller: Option<&Caller>, database: &Database, call: &Call) -> bool {
    caller
        .is_none_or(|caller| with_needs(database, call, |needs| needs.iter().all(|&need| caller.meets(need))))
}

/// The error for a command that may not run. It is audited.
pub(super) fn refusal(session: &Session, database: &Database, call: &Call) -> Option<Reply> {
    let caller = session.caller.as_ref()?;
    with_needs(database, call, |needs| caller.require(call.spec.name, needs)).err().map(|why| error(&why))
}

/// Hands a login to the shell, or `None` to log out. Returns whether the answer has come.
pub(super) fn has_answer(cx: &mut Context<'_>, login: Option<Login>) -> bool {
    if matches!(cx.session.attempt, Attempt::Idle) {
        cx.session.attempt = Attempt::Asked;
        cx.shared.logins.push((cx.session.conn, login));
    }
    matches!(cx.session.attempt, Attempt::Answered(_))
}

/// Takes the answer to the session's login.
pub(super) fn take_answer(session: &mut Session) -> Result<(), Reply> {
    match std::mem::take(&mut session.attempt) {
        Attempt::Answered(Ok(())) => Ok(()),
        Attempt::Answered(Err(Refusal::WrongLogin)) => Err(WRONG_PASSWORD),
        Attempt::Answered(Err(why)) => Err(error(&why)),
        // It was queued, and so has not asked.
        Attempt::Idle | Attempt::Asked => {
            Err(Reply::fixed_error("ERR a login is not allowed inside a transaction"))
        }
    }
}

/// Redis' reply to a wrong login.
pub(super) const WRONG_PASSWORD: Reply =
    Reply::fixed_error("WRONGPASS invalid username-password pair or user is disabled.");

/// A refusal, beginning with the word by which clients know it.
pub(super) fn error(why: &Refusal) -> Reply {
    match why {
        Refusal::NoLogin => Reply::fixed_error("NOAUTH Authentication required."),
        Refusal::WrongLogin | Refusal::NeedsTls | Refusal::Certificate(_) => {
            Reply::error(format!("NOAUTH {why}"))
        }
        Refusal::NotReady | Refusal::Busy => Fate::Transient.error(format!("TRYAGAIN {why}")),
        Refusal::Lacks { .. } => Reply::error(format!("NOPERM {why}")),
    }
}
