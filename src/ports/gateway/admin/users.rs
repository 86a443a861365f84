//! The handlers for users and their tokens.

use super::actions::{AccessAction, with_random};
use super::fields::Fields;
use super::{Given, ask, change, mismatch};
use crate::gateway::keys::respond;
use crate::gateway::problem::{problem, wrong};
use crate::gateway::{Answered, Next};
use crate::limits::TOKEN_LIFETIME_MS_DEFAULT;
use gtstore_access::admin::{AccessReply, AccessRequest, Change, UserEdit, UserInfo};
use gtstore_access::{Digest, Keys, Need, Pattern, Rights, Role, Token, User};
use gtstore_admin::access::{check_password, check_token_id, json_token, json_user};
use gtstore_protocol::http::Response;
use gtstore_protocol::limits::access::{PATTERNS_MAX, TOKEN_NOTE_BYTES_MAX};
use gtstore_protocol::secret::Secret;
use serde_json::{Value, json};

pub(super) fn list(_: &mut Given) -> Answered {
    ask_users(|mut users| {
        users.sort_by(|a, b| a.name.cmp(&b.name));
        respond(users.iter().map(json_user).collect::<Value>())
    })
}

pub(super) fn add(given: &mut Given) -> Answered {
    let name = user_name(&given.name)?;
    with_edit(&mut given.fields, move |edit| {
        with_random(move |[id, _]| {
            let mut user = User::new(id, &name, Rights::default());
            edit.apply(&mut user);
            change(Change::AddUser(user))
        })
    })
}

pub(super) fn set(given: &mut Given) -> Answered {
    let name = user_name(&given.name)?;
    with_edit(&mut given.fields, |edit| change(Change::SetUser { name, edit }))
}

pub(super) fn remove(given: &mut Given) -> Answered {
    change(Change::DropUser(user_name(&given.name)?))
}

/// Whether a user may read and write a key, by the rule that guards requests.
pub(super) fn check(given: &mut Given) -> Answered {
    let name = user_name(&given.params.parsed::<String>("user")?.unwrap_or_default())?;
    let keyspace: String = given.params.parsed("keyspace")?.unwrap_or_default();
    let key = given.params.take("key").ok_or_else(|| wrong("the key is missing: ?key=KEY"))?.to_vec();
    ask_users(move |users| {
        let missing = || problem(404, "not_found", &format!("there is no user {name:?}"));
        let rights = &users.iter().find(|user| user.name == name).ok_or_else(missing)?.rights;
        let verdict = |need, patterns: &[Pattern]| {
            let by = patterns.iter().find(|pattern| pattern.covers(&keyspace, &key));
            json!({ "allowed": rights.meet(need), "pattern": by.map(Pattern::to_string) })
        };
        let keys = Keys::One(&keyspace, &key);
        let (read, write) =
            (verdict(Need::Read(keys), &rights.read), verdict(Need::Write(keys), &rights.write));
        respond(json!({ "read": read, "write": write }))
    })
}

pub(super) fn list_tokens(_: &mut Given) -> Answered {
    ask(&AccessRequest::Tokens, |_, _, reply| {
        let AccessReply::Tokens(tokens) = reply else { return Err(mismatch()) };
        respond(tokens.into_iter().map(json_token).collect::<Value>())
    })
}

pub(super) fn create_token(Given { fields, .. }: &mut Given) -> Answered {
    let user = user_name(&fields.text("user")?.unwrap_or_default())?;
    let note = fields.text("note")?.unwrap_or_default();
    if note.len() > TOKEN_NOTE_BYTES_MAX {
        return Err(wrong(&format!("a note has at most {TOKEN_NOTE_BYTES_MAX} bytes")));
    }
    let lifetime_ms =
        fields.nullable("expires_ms", Fields::positive)?.unwrap_or(Some(TOKEN_LIFETIME_MS_DEFAULT));
    with_random(move |random| {
        let token = Token::secret(random);
        let digest = Digest::of(&token);
        let add = Change::AddToken { digest, user: user.clone(), note, lifetime_ms };
        ask(&AccessRequest::Change(add), move |_, _, reply| {
            let AccessReply::Changed(version) = reply else { return Err(mismatch()) };
            respond(
                json!({ "token": token.expose(), "id": digest.id(), "user": user, "version": version.number }),
            )
        })
    })
}

pub(super) fn revoke_token(given: &mut Given) -> Answered {
    change(Change::RevokeToken(check_token_id(&given.name).map_err(wrong)?))
}

fn ask_users(then: impl FnOnce(Vec<UserInfo>) -> Answered + Send + 'static) -> Answered {
    ask(&AccessRequest::Users, |_, _, reply| {
        if let AccessReply::Users(users) = reply { then(users) } else { Err(mismatch()) }
    })
}

fn user_name(name: &str) -> Result<String, Response> {
    User::check_name(name).map(|()| name.to_owned()).map_err(|why| wrong(&why))
}

/// Reads the changes to a user from the body, and continues with them once a new password, if any, is hashed.
fn with_edit(fields: &mut Fields, then: impl FnOnce(UserEdit) -> Answered + Send + 'static) -> Answered {
    let password = fields.nullable("password", Fields::text)?;
    let edit = UserEdit {
        read: fields.list("read", PATTERNS_MAX)?,
        write: fields.list("write", PATTERNS_MAX)?,
        roles: fields.list("roles", Role::ALL.len())?,
        requests_per_s: fields.nullable("requests_per_s", Fields::positive)?,
        bytes_per_s: fields.nullable("bytes_per_s", Fields::positive)?,
        password: password.as_ref().map(|_| None),
    };
    let Some(password) = password.flatten() else { return then(edit) };
    let password = Secret::new(check_password(password.as_bytes()).map_err(|why| wrong(&why))?);
    let hashed = Box::new(move |hash| then(UserEdit { password: Some(Some(hash)), ..edit }));
    with_random(move |[salt, _]| Ok(Next::Access(AccessAction::Hash(password, salt, hashed))))
}
