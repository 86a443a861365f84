//! Answers an [`AccessRequest`]. The authenticator has checked the caller's right. A server without `--tls` has no
//! authenticator, and no users.

use super::{Access, Answer, Effect, ReplyTo, Waiter};
use gtstore_access::admin::{AccessReply, AccessRequest, Change, Logins, Refusal, UserEdit};
use gtstore_access::audit::Entry;
use gtstore_access::registry::NO_USERS;
use gtstore_access::{AccessList, Asked, PasswordHash, Requester, names};
use gtstore_protocol::ring::{Level, Table};
use gtstore_protocol::types::Now;
use gtstore_protocol::wire::certs::CertsRequest;
use std::sync::Arc;

impl Access {
    /// The reply to a request; `None` if it is sent later, once a change is durable. `level` is that of the durable
    /// table, which decides what the list may hold.
    pub(super) fn answer(
        &mut self,
        now: Now,
        asked: &Asked,
        table: &Table,
        level: Level,
        out: &mut Vec<Effect>,
    ) -> Option<AccessReply> {
        self.registry.expire_relayed(now.mono);
        let list = Arc::clone(self.registry.list());
        // The manager supplies the nodes' host names. A client that is given other addresses for the nodes could not
        // derive them itself.
        let names =
            || names::all(list.names(), table.present().map(|(node, member)| (node, member.addr.as_str())));
        let request = match asked.common(list.mode, self.exposure.is_exposed(list.mode), names) {
            Ok(reply) => return Some(reply),
            Err(request) => request,
        };
        let to = ReplyTo { conn: asked.conn, request: asked.id };
        let changed = match (request, &asked.caller) {
            (
                AccessRequest::WhoAmI
                | AccessRequest::SecurityStatus
                | AccessRequest::Report
                | AccessRequest::Clients
                | AccessRequest::Standing,
                _,
            ) => {
                return Some(AccessReply::Standing(self.registry.standing()));
            }
            (AccessRequest::Certs(CertsRequest::Reach), _) => {
                return Some(AccessReply::Reach(self.reach.clone()));
            }
            (AccessRequest::Managers | AccessRequest::SetManagers(_) | AccessRequest::Audit(_), _) => {
                Err(Refusal::Failed("this manager runs outside a server process".to_owned()))
            }
            (_, None) => Err(Refusal::Conflict(NO_USERS.to_owned())),
            (AccessRequest::Users, Some(_)) => {
                return Some(AccessReply::Users(
                    list.users.iter().map(|user| user.as_ref().into()).collect(),
                ));
            }
            (AccessRequest::Tokens, Some(_)) => {
                return Some(AccessReply::Tokens(list.tokens.iter().map(Into::into).collect()));
            }
            (AccessRequest::Logins, Some(_)) => {
                let users = list.users.iter().map(|user| user.as_ref().clone()).collect();
                return Some(AccessReply::Logins(Logins { users, tokens: list.tokens.clone() }));
            }
            (AccessRequest::Former, Some(_)) => {
                return Some(AccessReply::Former(list.former.clone().unwrap_or_default()));
            }
            (AccessRequest::OwnPassword(hash), Some(caller)) => self
                .registry
                .check_heard()
                .and_then(|()| own_password(caller, *hash))
                .and_then(|change| self.change_for(now, to, caller, &change, level, out)),
            (AccessRequest::Change(change), Some(caller)) => {
                self.change_for(now, to, caller, change, level, out)
            }
            (AccessRequest::Certs(request @ CertsRequest::InviteStanding { .. }), Some(caller)) => table
                .level
                .permit(Level::ELEVEN, "a standing invitation")
                .map_err(Refusal::Conflict)
                .and_then(|()| self.administer(now, asked, caller, request, out)),
            (AccessRequest::Certs(request), Some(caller)) => {
                self.administer(now, asked, caller, request, out)
            }
        };
        changed.err().map(AccessReply::Refused)
    }

    /// Makes a caller's change. Once it is durable, it is audited and answered.
    fn change_for(
        &mut self,
        now: Now,
        to: ReplyTo,
        caller: &Requester,
        change: &Change,
        level: Level,
        out: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        let by = caller
            .principal
            .user()
            .ok_or_else(|| Refusal::Failed("only a user may change the access list".to_owned()))?;
        let (command, detail) = change.words();
        let entry = caller.principal.attribute(caller.line, Entry::changed(command).detail(detail));
        let nodes = self.registry.standing().nodes;
        let edit = |list: &mut AccessList| {
            let before = list.file_secrets();
            change.apply(list, by, &nodes, now.wall)?;
            if level >= Level::THIRTEEN {
                list.note_former(before);
            }
            Ok(Waiter { entry: Some(entry), answer: Answer::Changed(to) })
        };
        self.registry.change(now.mono, edit, out)
    }
}

/// The change that sets a caller's own password. The caller must have logged in with the old password: a token must not
/// yield a login that outlasts the token.
fn own_password(caller: &Requester, hash: PasswordHash) -> Result<Change, Refusal> {
    let Some(user) = caller.principal.user().filter(|_| caller.proved_by == "password") else {
        return Err(Refusal::Failed(
            "log in with the old password to change it, or ask an administrator".to_owned(),
        ));
    };
    if !hash.has_usual_cost() {
        return Err(Refusal::Invalid(
            "only an administrator may choose the cost of a password's hash".to_owned(),
        ));
    }
    let edit = UserEdit { password: Some(Some(hash)), ..UserEdit::default() };
    Ok(Change::SetUser { name: user.name.clone(), edit })
}
