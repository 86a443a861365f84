//! The `certs` commands. Those of `folders` need no login; those of `records` need an administrator.

mod folders;
mod records;

pub(super) use records::new_invitation;

use super::exit::{CommandResult, Exit, Failure};
use super::options::{CertsAction, Globals};
use crate::client::Store;
use crate::text::utc;
use crate::types::WallMs;
use std::io::Write;

/// Runs a command. `store` is given for those that [`needs_login`] names.
pub(super) fn run(
    store: Option<&mut Store>,
    globals: &Globals,
    out: &mut dyn Write,
    action: &CertsAction,
) -> CommandResult {
    let format = globals.format;
    match (action, store) {
        (CertsAction::Init { dir, hosts, admin }, _) => folders::init(out, format, dir, hosts, *admin),
        (CertsAction::Join { dir, at, yes }, _) => {
            folders::join(out, format, dir.as_deref(), at.as_deref(), *yes)
        }
        (CertsAction::Renew(dir), _) => folders::renew(out, globals, dir),
        (CertsAction::Show(path), _) => folders::show(out, format, path),
        (CertsAction::Invite(asked), Some(store)) => records::invite(store, out, format, asked),
        (CertsAction::List, Some(store)) => records::list(store, out, format),
        (CertsAction::RenewAll, Some(store)) => records::renew(store, out, format),
        (CertsAction::Revoke(which), Some(store)) => records::revoke(store, out, format, which),
        (
            CertsAction::Invite(_) | CertsAction::List | CertsAction::RenewAll | CertsAction::Revoke(_),
            None,
        ) => Err(failed("this command needs a cluster")),
    }
}

/// Whether a command is an administrator's request to the manager.
pub(super) fn needs_login(action: &CertsAction) -> bool {
    match action {
        CertsAction::Invite(_) | CertsAction::List | CertsAction::RenewAll | CertsAction::Revoke(_) => true,
        CertsAction::Init { .. }
        | CertsAction::Join { .. }
        | CertsAction::Renew(_)
        | CertsAction::Show(_) => false,
    }
}

fn failed(text: impl Into<String>) -> Failure {
    Failure::new(Exit::Error, text)
}

fn kind(is_member: bool) -> &'static str {
    if is_member { "server" } else { "user" }
}

/// A time to the second, as `2027-03-01T12:00:00Z`.
fn date(time: WallMs) -> String {
    utc(time.0 / 1000 * 1000).replace(".000Z", "Z")
}
