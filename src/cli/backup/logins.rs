//! The users and tokens of a backup. Certificates are never in one: they belong to their cluster's CA.

use crate::access::{Changed, ask, unexpected};
use crate::exit::{Exit, Failure};
use bytes::Bytes;
use gtstore_access::Token;
use gtstore_access::admin::{AccessReply, AccessRequest, Change, Logins};
use gtstore_access::registry::NO_USERS;
use gtstore_client::{Store, Target};
use gtstore_protocol::text::counted;
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::field::{decode, encode};
use gtstore_server::console::say;

/// The users and tokens to be saved in a new backup.
#[derive(Default)]
pub(super) struct Fetched {
    pub(super) encoded: Option<Bytes>,
    /// True if the users were requested, but the manager did not send them. The keys are saved anyway.
    pub(super) has_failed: bool,
}

/// Asks the manager for the users and tokens. An open cluster has none, which is not a failure.
pub(super) fn fetch(store: &mut Store) -> Fetched {
    match current(store) {
        Ok(logins) => Fetched { encoded: Some(encode(&logins)), has_failed: false },
        Err(failure) if failure.exit == Exit::Conflict && failure.text == NO_USERS => Fetched::default(),
        Err(failure) => {
            say(format_args!("warning: the users cannot be saved: {failure}"));
            Fetched { encoded: None, has_failed: true }
        }
    }
}

/// Returns the changes that add the saved users whom the cluster lacks. An existing user is left unchanged, and gets
/// none of the saved tokens.
pub(super) fn plan(store: &mut Store, saved: Option<Bytes>, now: WallMs) -> Result<Vec<Change>, Failure> {
    let text = "this backup has no users: it was taken without --users, or of an open cluster";
    let saved = saved.ok_or_else(|| Failure::usage_of("backup restore", text))?;
    let Logins { mut users, tokens } = decode(saved)
        .map_err(|error| Failure::error(format!("the backup's users cannot be read: {error}")))?;
    let present = current(store)?;
    let is_missing =
        |token: &Token| token.is_valid(now) && present.tokens.iter().all(|it| it.digest != token.digest);
    for user in users.extract_if(.., |user| present.users.iter().any(|it| it.name == user.name)) {
        let name = user.name;
        match tokens.iter().filter(|token| token.user == name && is_missing(token)).count() as u64 {
            0 => say(format_args!("note: the user {name:?} exists, and stays as it is")),
            count => say(format_args!(
                "warning: the user {name:?} exists, and stays as it is, without {} of the backup",
                counted(count, "token")
            )),
        }
    }
    let mut changes = Vec::new();
    for user in users {
        let own = tokens.iter().filter(|token| token.user == user.name && token.is_valid(now)).cloned();
        let add_token = |Token { digest, user, note, expires, .. }| Change::AddToken {
            digest,
            user,
            note,
            lifetime_ms: expires.map(|at: WallMs| at.0.saturating_sub(now.0)),
        };
        changes.extend([Change::AddUser(user.clone())].into_iter().chain(own.map(add_token)));
    }
    Ok(changes)
}

/// Applies the changes, and returns the number of users added.
pub(super) fn apply(store: &mut Store, changes: Vec<Change>) -> Result<u64, Failure> {
    let (mut users, mut last) = (0, None);
    for change in changes {
        users += u64::from(matches!(change, Change::AddUser(_)));
        let reply = ask(store, &Target::Manager, &AccessRequest::Change(change))?;
        let AccessReply::Changed(version) = reply else { return Err(unexpected()) };
        last = Some(version);
    }
    last.into_iter().for_each(|version| drop(Changed::confirm(store, version)));
    Ok(users)
}

fn current(store: &mut Store) -> Result<Logins, Failure> {
    let reply = ask(store, &Target::Manager, &AccessRequest::Logins)?;
    if let AccessReply::Logins(logins) = reply { Ok(logins) } else { Err(unexpected()) }
}
