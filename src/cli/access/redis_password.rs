//! `security password`: one password for all Redis clients, like Redis' `requirepass`.
//!
//! It is the password of the user `default`, which is who an AUTH without a name logs in as.

use super::password::{PasswordSource, new_hash};
use super::security::{confirm_cut_off, make_secure};
use super::{Changed, ask, change, random_bits, unexpected};
use crate::exit::{CommandResult, Failure};
use crate::output::Output;
use gtstore_access::admin::{AccessReply, AccessRequest, Change, UserEdit};
use gtstore_access::{DEFAULT_USER, Keys, Need, PasswordHash, Pattern, Rights, Role, User};
use gtstore_client::{Store, Target};
use gtstore_server::console::say;

pub(crate) const USER: &str = DEFAULT_USER;

/// The options of `security password`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    pub(crate) source: PasswordSource,
    /// Whether clients may log in without TLS afterwards.
    pub(crate) allows_plain: bool,
    /// Whether clients that use keys may be cut off without a question.
    pub(crate) yes: bool,
}

pub(crate) fn run(store: &mut Store, out: &mut Output<'_>, options: Options) -> CommandResult {
    let tls = if options.allows_plain { "with or without TLS" } else { "over TLS" };
    set(store, options)?.print(out, &format!("Redis clients log in with this password, {tls}"))
}

/// Reads the password, gives it to the user, and makes the cluster secure.
pub(crate) fn set(
    store: &mut Store,
    Options { source, allows_plain, yes }: Options,
) -> Result<Changed, Failure> {
    let reply = ask(store, &Target::Manager, &AccessRequest::Users)?;
    let AccessReply::Users(users) = reply else { return Err(unexpected()) };
    let missing = || match source {
        PasswordSource::Stdin => Failure::usage("no password was given"),
        PasswordSource::Terminal | PasswordSource::Nowhere => Failure::usage_of(
            "security",
            "type the password at a terminal, or pipe it in with --password-stdin",
        ),
    };
    let password = new_hash(source, "Password for Redis clients: ")?.ok_or_else(missing)?;
    confirm_cut_off(store, allows_plain, yes)?;
    let rights = users.iter().find(|user| user.name == USER).map(|user| &user.rights);
    rights.into_iter().for_each(note_missing_rights);
    change(store, change_for(password, rights.is_some())?)?;
    let changed = make_secure(store, allows_plain, false).map_err(|failure| {
        let option = if allows_plain { " --allow-plain" } else { "" };
        failure.followed_by(&format!("The password is set. Finish with 'gtstore security close{option}'."))
    })?;
    if allows_plain {
        say(
            "warning: all users may now log in without TLS. Anybody who can watch the network then sees their \
             passwords and data. Once the clients use TLS, require it with 'gtstore security close'",
        );
    }
    Ok(changed)
}

/// The change that gives the user this password, and adds the user unless it `exists`.
pub(crate) fn change_for(password: PasswordHash, exists: bool) -> Result<Change, Failure> {
    let password = Some(password);
    // Somebody may have narrowed the user's rights on purpose, so a new password does not widen them.
    if exists {
        let edit = UserEdit { password: Some(password), ..UserEdit::default() };
        return Ok(Change::SetUser { name: USER.to_owned(), edit });
    }
    Ok(Change::AddUser(User { password, ..User::new(random_bits()?, USER, first_rights()) }))
}

/// The rights with which the user is added.
pub(crate) fn first_rights() -> Rights {
    Rights { read: vec![Pattern::EVERYTHING], write: vec![Pattern::EVERYTHING], roles: vec![Role::Scripts] }
}

fn note_missing_rights(rights: &Rights) {
    let needs = [Need::Read(Keys::All), Need::Write(Keys::All), Need::Role(Role::Scripts)];
    let missing: Vec<_> =
        needs.into_iter().filter(|&need| !rights.meet(need)).map(|it| it.to_string()).collect();
    if !missing.is_empty() {
        say(format_args!(
            "note: the user {USER} keeps its rights, and lacks these: {}; see 'gtstore user set'",
            missing.join(", ")
        ));
    }
}
