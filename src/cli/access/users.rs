//! `whoami`, and `user add`, `passwd` and `list`.

use super::password::{self, PasswordSource, new_hash, new_password};
use super::{Changed, ask, change, random_bits, unexpected};
use crate::exit::{CommandResult, Failure};
use crate::options::Format;
use crate::output::{Output, bytes_cell, cell, object, plain};
use crate::{credentials, interrupt};
use gtstore_access::admin::{AccessReply, AccessRequest, CallerInfo, Change, UserEdit, UserInfo};
use gtstore_access::{Rights, User};
use gtstore_admin::access::{json_user, texts};
use gtstore_client::{Store, Target};
use serde_json::Value;
use std::io::Write;

const HEADINGS: [&str; 7] = ["User", "Password", "Roles", "Requests/s", "Bytes/s", "Read", "Write"];

pub(crate) fn add(
    store: &mut Store,
    out: &mut Output<'_>,
    (name, edit): (&str, &UserEdit),
    password: PasswordSource,
) -> CommandResult {
    super::note_missing_keyspaces(store, super::keyspaces_in(edit));
    let mut user = User::new(random_bits()?, name, Rights::default());
    edit.apply(&mut user);
    user.password = new_hash(password, &format!("Password for {name} (empty for none): "))?;
    let next = match user.password {
        Some(_) => String::new(),
        None => {
            format!(", without a password; see 'gtstore token create {name}' or 'gtstore user passwd {name}'")
        }
    };
    change(store, Change::AddUser(user))?.print(out, &format!("added user {name}{next}"))
}

pub(crate) fn passwd(
    store: &mut Store,
    out: &mut Output<'_>,
    name: Option<&str>,
    password: PasswordSource,
) -> CommandResult {
    let caller = caller(store)?;
    let name = name.map_or_else(|| own_name(&caller), |name| Ok(name.to_owned()))?;
    let missing =
        || Failure::usage_of("user", "type the password at a terminal, or pipe it in with --password-stdin");
    let secret = new_password(password, &format!("New password for {name}: "))?.ok_or_else(missing)?;
    let hash = password::hash(&secret)?;
    let done = format!("set the password of {name}");
    if caller.proved_by != "password" || own_name(&caller)? != name {
        let edit = UserEdit { password: Some(Some(hash)), ..UserEdit::default() };
        return change(store, Change::SetUser { name, edit })?.print(out, &done);
    }
    let reply = ask(store, &Target::Manager, &AccessRequest::OwnPassword(hash))?;
    let AccessReply::Changed(version) = reply else { return Err(unexpected()) };
    // The change has ended this connection's login, so the manager is asked about the nodes with the new password.
    let login = credentials::current().with_password(&name, secret.expose());
    let store = &mut interrupt::open_store_with(store.options().clone(), login)?;
    Changed::enforce(store, version)?.print(out, &format!("{done}; log in with the new one"))
}

pub(crate) fn list(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let reply = ask(store, &Target::Manager, &AccessRequest::Users)?;
    let AccessReply::Users(mut users) = reply else { return Err(unexpected()) };
    users.sort_by(|a, b| a.name.cmp(&b.name));
    if out.format == Format::Json {
        return out.json(users.iter().map(json_user).collect::<Value>());
    }
    out.rows(&HEADINGS, &[3, 4], users.iter().map(|user| row(user, out.format)).collect())
}

pub(crate) fn whoami(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let CallerInfo { user, proved_by, is_encrypted } = caller(store)?;
    let tls = if is_encrypted { "over TLS" } else { "without TLS" };
    match (out.format, user) {
        (Format::Json, user) => {
            let mut fields = user.as_ref().map_or_else(|| object([("user", Value::Null)]), json_user);
            fields.extend(object([("login", proved_by.into()), ("encrypted", is_encrypted.into())]));
            out.json(fields)?;
        }
        (Format::Plain, user) => {
            let transport = if is_encrypted { "tls" } else { "plain" }.to_owned();
            out.text(&plain(&[vec![cell(user.map(|user| user.name)), proved_by, transport]]))?;
        }
        (Format::Table, Some(user)) => {
            writeln!(out, "You are {}, by {proved_by}, {tls}.\n", user.name)?;
            out.rows(&HEADINGS, &[3, 4], vec![row(&user, out.format)])?;
        }
        (Format::Table, None) if proved_by == "certificate" => {
            writeln!(out, "You have a server's certificate.")?;
        }
        (Format::Table, None) => writeln!(out, "You are not logged in, {tls}. The server lets anybody in.")?,
    }
    Ok(())
}

/// Asks who is logged in.
pub(crate) fn caller(store: &mut Store) -> Result<CallerInfo, Failure> {
    let reply = ask(store, &Target::Any, &AccessRequest::WhoAmI)?;
    if let AccessReply::You(caller) = reply { Ok(caller) } else { Err(unexpected()) }
}

/// The caller's name, for a command that names no user.
pub(super) fn own_name(caller: &CallerInfo) -> Result<String, Failure> {
    let nobody = || Failure::usage_of("security", "you are not logged in as a user");
    caller.user.as_ref().map(|user| user.name.clone()).ok_or_else(nobody)
}

fn row(user: &UserInfo, format: Format) -> Vec<String> {
    let UserInfo { name, rights, limits, has_password } = user;
    let list = |items: Vec<String>| cell((!items.is_empty()).then(|| items.join(",")));

    vec![
        name.clone(),
        if *has_password { "yes" } else { "no" }.to_owned(),
        list(texts(&rights.roles)),
        cell(limits.requests_per_s),
        cell(limits.bytes_per_s.map(|bytes| bytes_cell(format, bytes))),
        list(texts(&rights.read)),
        list(texts(&rights.write)),
    ]
}
