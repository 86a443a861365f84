//! The users and tokens of a backup. Certificates are never in one: they belong to their cluster's CA.

use crate::access::{Changed, ask, unexpected};
use crate::exit::Failure;
use bytes::Bytes;
use gtstore_client::{Store, Target};
use gtstore_cluster::access::Token;
use gtstore_cluster::access::admin::{AccessReply, AccessRequest, Change, Logins};
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::field::{decode, encode};
use gtstore_server::console::say;

/// Asks the manager for them, and encodes them.
pub(super) fn fetch(store: &mut Store) -> Result<Bytes, Failure> {
    current(store).map(|logins| encode(&logins))
}

/// The changes that add the users whom the cluster lacks. A user who exists stays as it is, and gets no old token.
pub(super) fn plan(store: &mut Store, saved: Option<Bytes>, now: WallMs) -> Result<Vec<Change>, Failure> {
    let text = "this backup has no users: it was taken without --users";
    let saved = saved.ok_or_else(|| Failure::usage_of("backup restore", text))?;
    let Logins { mut users, tokens } = decode(saved)
        .map_err(|error| Failure::error(format!("the backup's users cannot be read: {error}")))?;
    let present = current(store)?.users;
    for user in users.extract_if(.., |user| present.iter().any(|it| it.name == user.name)) {
        say(format_args!("note: the user {:?} exists, and stays as it is", user.name));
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

/// Makes the changes, and returns the number of users among them.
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
