//! The users and tokens of a backup. Certificates are never in one: they belong to their cluster's CA.

use crate::access::{Changed, ask, redis_password, unexpected};
use crate::exit::{Exit, Failure};
use bytes::Bytes;
use gtstore_access::admin::{AccessReply, AccessRequest, Change, Logins, UserEdit};
use gtstore_access::registry::NO_USERS;
use gtstore_access::{ADMIN, DEFAULT_USER, Limits, MONITOR, Rights, Token, User};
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

/// The users and tokens of the backup that is being restored.
pub(super) fn read(store: &mut Store, saved: Option<Bytes>) -> Result<Logins, Failure> {
    let text = "this backup has no users: it was taken without --users, or of an open cluster";
    let saved = saved.ok_or_else(|| Failure::usage_of("backup restore", text))?;
    // A caller who may not see the cluster's users fails here, before any key is written.
    current(store)?;
    decode(saved).map_err(|error| Failure::error(format!("the backup's users cannot be read: {error}")))
}

/// Restores the saved users, and returns how many were added.
pub(super) fn apply(store: &mut Store, saved: &Logins) -> Result<u64, Failure> {
    let Plan { changes, notes } = Plan::new(saved, &current(store)?, store.contact()?.stamp.wall());
    let revokes = changes.iter().any(Change::revokes);
    let (mut users, mut last) = (0, None);
    for change in changes {
        users += u64::from(matches!(change, Change::AddUser(_)));
        let reply = ask(store, &Target::Manager, &AccessRequest::Change(change))?;
        let AccessReply::Changed(version) = reply else { return Err(unexpected()) };
        last = Some(version);
    }
    notes.iter().for_each(say);
    match last {
        Some(version) if revokes => drop(Changed::enforce(store, version)?),
        Some(version) => drop(Changed::confirm(store, version)),
        None => {}
    }
    Ok(users)
}

/// The changes that restore the users, and what the operator is told of them.
#[derive(Debug, Default)]
struct Plan {
    changes: Vec<Change>,
    notes: Vec<String>,
}

impl Plan {
    /// Adds the saved users whom the cluster lacks. An existing user stays as it is, and gets none of the saved tokens:
    /// it may have lost them since, or have wider rights than they had.
    ///
    /// The users that a new cluster makes by itself are the exception. A cluster counts as new if it has no user of the
    /// backup, since it is then neither the backup's own cluster nor one that has been restored before.
    fn new(saved: &Logins, present: &Logins, now: WallMs) -> Self {
        let mut plan = Self::default();
        let is_new = present.users.iter().all(|user| saved.users.iter().all(|it| it.id != user.id));
        let (replaced, kept): (Vec<_>, Vec<_>) =
            present.users.iter().partition(|user| is_new && is_of_serve(user));
        let stays_valid = |token: &&Token| kept.iter().any(|user| user.name == token.user);
        let kept_tokens: Vec<&Token> = present.tokens.iter().filter(stays_valid).collect();
        for User { name, .. } in replaced {
            plan.changes.push(Change::DropUser(name.clone()));
            plan.notes.push(if saved.users.iter().any(|it| it.name == *name) {
                format!("note: the user {name:?} now has the logins and rights of the backup, and no others")
            } else {
                format!("note: the user {name:?} was dropped, because the backup does not have it")
            });
        }
        for user in &saved.users {
            let is_missing = |token: &&Token| {
                token.user == user.name
                    && token.is_valid(now)
                    && kept_tokens.iter().all(|it| it.digest != token.digest)
            };
            let tokens: Vec<Change> =
                saved.tokens.iter().filter(is_missing).map(|it| add_token(it, now)).collect();
            match kept.iter().find(|it| it.name == user.name) {
                None => plan.changes.push(Change::AddUser(user.clone())),
                // This user has every right in every cluster, so none of its logins can gain one.
                Some(admin) if is_new && admin.name == ADMIN => {
                    if admin.password.is_none() && user.password.is_some() {
                        let edit = UserEdit { password: Some(user.password), ..UserEdit::default() };
                        plan.changes.push(Change::SetUser { name: user.name.clone(), edit });
                    }
                }
                Some(_) => {
                    plan.notes.push(stays(&user.name, tokens.len()));
                    continue;
                }
            }
            plan.changes.extend(tokens);
        }
        plan
    }
}

/// Whether `gtstore serve` makes this user from a file, and nobody has changed what it may do.
fn is_of_serve(user: &User) -> bool {
    let rights = match user.name.as_str() {
        DEFAULT_USER => redis_password::first_rights(),
        MONITOR => Rights::default(),
        _ => return false,
    };
    user.rights == rights && user.limits == Limits::default()
}

fn add_token(token: &Token, now: WallMs) -> Change {
    let Token { digest, user, note, expires, .. } = token.clone();
    Change::AddToken { digest, user, note, lifetime_ms: expires.map(|at| at.0.saturating_sub(now.0)) }
}

fn stays(name: &str, missing_tokens: usize) -> String {
    match missing_tokens {
        0 => format!("note: the user {name:?} exists, and stays as it is"),
        count => format!(
            "warning: the user {name:?} exists, and stays as it is, without {} of the backup",
            counted(count as u64, "token")
        ),
    }
}

fn current(store: &mut Store) -> Result<Logins, Failure> {
    let reply = ask(store, &Target::Manager, &AccessRequest::Logins)?;
    if let AccessReply::Logins(logins) = reply { Ok(logins) } else { Err(unexpected()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_access::{Digest, PasswordHash};
    use gtstore_protocol::secret::Secret;

    fn admin(id: u128) -> User {
        User::new(id, ADMIN, Rights::admin())
    }

    fn served(id: u128) -> User {
        User::new(id, DEFAULT_USER, redis_password::first_rights())
    }

    /// A backup whose users all have a password and a token, and whose `default` has lost its rights.
    fn backup() -> Logins {
        let users = [admin(1), User::new(2, DEFAULT_USER, Rights::default())];
        let token = |user: &User| Token {
            digest: Digest::of(&Secret::new(&user.name)),
            user: user.name.clone(),
            note: String::new(),
            created: WallMs(0),
            expires: Some(WallMs(9000)),
        };
        let tokens = users.iter().map(token).collect();
        Logins {
            users: users.map(|user| User { password: Some(PasswordHash::NOBODY), ..user }).into(),
            tokens,
        }
    }

    /// The commands of a restore into a cluster with these users.
    fn restore(saved: &Logins, users: Vec<User>) -> Vec<&'static str> {
        let plan = Plan::new(saved, &Logins { users, tokens: Vec::new() }, WallMs(1000));
        plan.changes.iter().map(|change| change.words().0).collect()
    }

    #[test]
    fn the_users_that_a_new_cluster_has_made_get_the_logins_of_the_backup() {
        let (saved, new) = (backup(), || vec![admin(8), served(9)]);
        assert_eq!(
            restore(&saved, new()),
            ["user drop", "user set", "token create", "user add", "token create"]
        );
        assert_eq!(restore(&Logins { users: vec![admin(1)], tokens: Vec::new() }, new()), ["user drop"]);
    }

    #[test]
    fn a_token_that_the_new_cluster_has_too_outlasts_the_replacement_of_its_user() {
        let (saved, users) = (backup(), vec![admin(8), served(9)]);
        let plan = Plan::new(&saved, &Logins { users, tokens: saved.tokens.clone() }, WallMs(1000));
        assert_eq!(plan.changes.last(), Some(&add_token(&saved.tokens[1], WallMs(1000))));
    }

    #[test]
    fn a_restore_undoes_no_revocation_of_an_existing_user() {
        let narrowed = User { rights: Rights::default(), ..served(9) };
        assert_eq!(restore(&backup(), vec![admin(8), narrowed]), ["user set", "token create"]);
        for own_or_restored in [vec![admin(1), served(9)], vec![admin(8), served(2)]] {
            assert_eq!(restore(&backup(), own_or_restored), [""; 0]);
        }
    }
}
