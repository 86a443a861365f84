//! The rules by which an administrator's [`Change`] is applied to the access list, and its description for the audit.

use super::admin::{Change, Link, Refusal, UserEdit};
use super::hashes::Digest;
use super::list::{AccessList, Mode};
use super::rights::{Role, is_keyspace_name};
use super::user::{ADMIN, Token, User};
use crate::limits::{ACCESS_LIST_BYTES_MAX, TOKENS_MAX, USERS_MAX};
use gtstore_protocol::text::{human_bytes, human_span};
use gtstore_protocol::types::{NodeId, WallMs};
use gtstore_protocol::wire::field::encode;
use std::fmt::Display;
use std::sync::Arc;

impl Change {
    /// Applies this change for the user `by`, whose right the caller has checked. `nodes` are the cluster's members.
    ///
    /// # Errors
    /// It breaks a rule. `list` may then be half changed, and must be discarded.
    pub fn apply(
        &self,
        list: &mut AccessList,
        by: &User,
        nodes: &[(NodeId, Link)],
        now: WallMs,
    ) -> Result<(), Refusal> {
        // The caller's rights were checked against the list on disk, but `list` also has the changes that are not
        // stored yet. Refuse if one of those changes this user: an administrator who is being demoted could otherwise
        // undo the demotion.
        if list.user(&by.name).is_none_or(|user| **user != *by) {
            return Err(Refusal::NotYet("your user is being changed; try again".to_owned()));
        }
        let bytes_before = encode(list).len();
        match self {
            Change::AddUser(user) => add_user(list, user)?,
            Change::SetUser { name, edit } => {
                let user =
                    list.users.iter_mut().find(|user| user.name == *name).ok_or_else(|| no_user(name))?;
                edit.apply(Arc::make_mut(user));
            }
            Change::DropUser(name) => {
                list.user(name).ok_or_else(|| no_user(name))?;
                list.users.retain(|user| user.name != *name);
                list.tokens.retain(|token| token.user != *name);
                list.certs.drop_user(name, now);
                return check_admin(list, by);
            }
            Change::AddToken { digest, user, note, lifetime_ms } => {
                let expires = lifetime_ms.map(|ms| WallMs(now.0.saturating_add(ms)));
                add_token(
                    list,
                    Token { digest: *digest, user: user.clone(), note: note.clone(), created: now, expires },
                )?;
            }
            Change::RevokeToken(id) => {
                let missing =
                    || Refusal::Missing(format!("there is no token {id:?}; see `gtstore token list`"));
                list.tokens.remove(
                    list.tokens.iter().position(|token| token.digest.id() == *id).ok_or_else(missing)?,
                );
            }
            Change::Close { allows_plain, is_forced } => {
                if !(*is_forced || list.mode.is_closed()) {
                    check_certified(nodes)?;
                }
                list.mode = Mode::Closed { allows_plain: *allows_plain };
                return Ok(());
            }
            Change::Open => list.mode = Mode::Mixed,
            Change::Audit(keyspaces) => {
                if let Some(name) = keyspaces.iter().find(|name| !is_keyspace_name(name)) {
                    return Err(Refusal::Invalid(format!("{name:?} is no keyspace name")));
                }
                list.audited.clone_from(keyspaces);
            }
        }
        if encode(list).len() > bytes_before.max(ACCESS_LIST_BYTES_MAX) {
            let most = human_bytes(ACCESS_LIST_BYTES_MAX as u64);
            return Err(Refusal::Conflict(format!(
                "the access list is full at {most}; drop users or revoke tokens"
            )));
        }
        check_admin(list, by)
    }

    /// Whether this change may end a login or take a right away, and so must hold at every node before it counts as
    /// done. A forced `Close` does not wait for the nodes, since it is meant to lock some of them out.
    #[must_use]
    pub fn revokes(&self) -> bool {
        match self {
            Change::SetUser { .. } | Change::DropUser(_) | Change::RevokeToken(_) => true,
            Change::Close { is_forced, .. } => !is_forced,
            Change::AddUser(_) | Change::AddToken { .. } | Change::Open | Change::Audit(_) => false,
        }
    }

    /// The name of the command that makes this change, and what it changes, for the audit.
    #[must_use]
    pub fn words(&self) -> (&'static str, String) {
        match self {
            Change::AddUser(user) => ("user add", format!("{}{}", user.name, UserEdit::all_of(user).words())),
            Change::SetUser { name, edit } => ("user set", format!("{name}{}", edit.words())),
            Change::DropUser(name) => ("user drop", name.clone()),
            Change::AddToken { digest, user, lifetime_ms, .. } => {
                let span =
                    lifetime_ms.map_or("never".to_owned(), |ms| format!("in {}", human_span(ms / 1000)));
                ("token create", format!("{} for {user}, expires {span}", digest.id()))
            }
            Change::RevokeToken(id) => ("token revoke", id.clone()),
            Change::Close { allows_plain, is_forced } => {
                let mode = Mode::Closed { allows_plain: *allows_plain };
                ("security close", format!("{mode}{}", if *is_forced { ", forced" } else { "" }))
            }
            Change::Open => ("security open", Mode::Mixed.to_string()),
            Change::Audit(keyspaces) => ("security audit", joined(keyspaces)),
        }
    }
}

impl UserEdit {
    /// Replaces the parts of `user` that this edit sets.
    pub fn apply(&self, user: &mut User) {
        fn replace<T: Clone>(part: &mut T, new: Option<&T>) {
            if let Some(new) = new {
                part.clone_from(new);
            }
        }
        replace(&mut user.rights.read, self.read.as_ref());
        replace(&mut user.rights.write, self.write.as_ref());
        replace(&mut user.rights.roles, self.roles.as_ref());
        replace(&mut user.limits.requests_per_s, self.requests_per_s.as_ref());
        replace(&mut user.limits.bytes_per_s, self.bytes_per_s.as_ref());
        replace(&mut user.password, self.password.as_ref());
    }

    fn all_of(user: &User) -> Self {
        let User { rights, limits, password, .. } = user.clone();
        Self {
            read: Some(rights.read),
            write: Some(rights.write),
            roles: Some(rights.roles),
            requests_per_s: limits.requests_per_s.map(Some),
            bytes_per_s: limits.bytes_per_s.map(Some),
            password: password.map(Some),
        }
    }

    fn words(&self) -> String {
        let parts = [
            ("read", self.read.as_deref().map(joined)),
            ("write", self.write.as_deref().map(joined)),
            ("roles", self.roles.as_deref().map(joined)),
            ("requests a second", self.requests_per_s.map(|limit| joined(limit.as_slice()))),
            ("bytes a second", self.bytes_per_s.map(|limit| joined(limit.as_slice()))),
            ("password", self.password.map(|hash| if hash.is_some() { "set" } else { "none" }.to_owned())),
        ];
        parts.into_iter().filter_map(|(name, value)| Some(format!("; {name} {}", value?))).collect()
    }
}

/// The items with blanks between them, or `none`.
fn joined<T: Display>(items: &[T]) -> String {
    if items.is_empty() {
        "none".to_owned()
    } else {
        items.iter().map(T::to_string).collect::<Vec<_>>().join(" ")
    }
}

fn no_user(name: &str) -> Refusal {
    Refusal::Missing(format!("there is no user {name:?}; see `gtstore user list`"))
}

fn add_user(list: &mut AccessList, user: &User) -> Result<(), Refusal> {
    User::check_name(&user.name).map_err(Refusal::Invalid)?;
    match list.user(&user.name) {
        Some(there) if there.id == user.id => return Ok(()),
        Some(_) => {
            return Err(Refusal::Conflict(format!("the user {} exists; see `gtstore user set`", user.name)));
        }
        None if list.users.len() >= USERS_MAX => {
            return Err(Refusal::Conflict(format!(
                "there are {USERS_MAX} users, the most there can be; drop one"
            )));
        }
        None => list.users.push(Arc::new(user.clone())),
    }
    Ok(())
}

fn add_token(list: &mut AccessList, token: Token) -> Result<(), Refusal> {
    list.user(&token.user).ok_or_else(|| no_user(&token.user))?;
    if token.note.contains(char::is_control) {
        return Err(Refusal::Invalid("a token's note is one line of printable text".to_owned()));
    }
    let is_twin = |digest: &Digest| digest.id_bytes() == token.digest.id_bytes();
    match list.tokens.iter().find(|there| is_twin(&there.digest)) {
        Some(there) if there.digest == token.digest && there.user == token.user => return Ok(()),
        Some(_) => {
            return Err(Refusal::Conflict("another token has this id; run the command again".to_owned()));
        }
        None => {}
    }
    list.tokens.retain(|there| there.is_valid(token.created));
    if list.tokens.len() >= TOKENS_MAX {
        return Err(Refusal::Conflict(format!(
            "there are {TOKENS_MAX} tokens, the most there can be; revoke one"
        )));
    }
    list.tokens.push(token);
    Ok(())
}

/// Checks that `by` stays an administrator, and that [`ADMIN`] does: the CA's key is then always a way back in.
fn check_admin(list: &AccessList, by: &User) -> Result<(), Refusal> {
    if !list.user(ADMIN).is_some_and(|user| user.rights.has(Role::Admin)) {
        return Err(Refusal::Conflict(format!(
            "the user {ADMIN} cannot be dropped or demoted; to end its logins, revoke its certificates and tokens"
        )));
    }
    if !by.rights.has(Role::Admin) || list.user(&by.name).is_some_and(|user| user.rights.has(Role::Admin)) {
        return Ok(());
    }
    Err(Refusal::Conflict("an administrator cannot drop or demote itself; log in as another one".to_owned()))
}

/// Checks that every member is connected with a certificate, so that switching to the secure mode locks none out.
fn check_certified(nodes: &[(NodeId, Link)]) -> Result<(), Refusal> {
    /// The most nodes that the refusal names. More would not fit into its text.
    const NAMED_MAX: usize = 8;
    let trouble = |(node, link): &(NodeId, Link)| match link {
        Link::Away => Some(format!("node {node} is not connected")),
        Link::Plain => Some(format!("node {node} has no certificate")),
        Link::Certified(_) => None,
    };
    let troubles: Vec<String> = nodes.iter().filter_map(trouble).take(NAMED_MAX).collect();
    if troubles.is_empty() {
        return Ok(());
    }
    Err(Refusal::Conflict(format!(
        "the cluster was not made secure: {}. Start every node with --tls (see `gtstore security status`), or lock \
         these out with --force",
        troubles.join(", ")
    )))
}
