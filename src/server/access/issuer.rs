//! The manager as the authority: it signs for applicants, and carries out an administrator's `certs` commands.
//!
//! Nothing is answered before the access list records it durably. Anybody may apply, so the door has checked nothing of
//! an application. It has checked the right of every other request.

use super::manager::{ManagerAccess, Then};
use crate::certificate::{Certificate, Holder};
use crate::shell::audit;
use crate::shell::certs::{ADMIN_FOLDER, Authority, certificate_in};
use crate::shell::net::{Net, Proof};
use crate::shell::tls::Tls;
use crate::text::utc;
use crate::types::{ConnId, Now, RequestId, WallMs};
use crate::wire::Message;
use crate::wire::certs::{Application, Applying, CertsRequest};
use crate::wire::codec::DecodeError;
use crate::wire::frame::Frame;
use gtstore_cluster::access::admin::{AccessReply, Refusal};
use gtstore_cluster::access::audit::Entry;
use gtstore_cluster::access::caller::Caller;
use gtstore_cluster::access::certs::Grant;
use gtstore_cluster::access::registry::{AWAITED, NO_USERS};
use gtstore_cluster::access::{AccessList, Version};
use std::sync::Arc;

impl ManagerAccess {
    /// Answers the frame of an applicant.
    ///
    /// # Errors
    /// The frame is no application.
    pub(crate) fn hear_applicant(
        &mut self,
        net: &mut Net,
        now: Now,
        conn: ConnId,
        frame: Frame,
    ) -> Result<(), DecodeError> {
        let Applying::Apply(application) = Applying::decode(frame.kind, frame.body)? else {
            return Err(DecodeError::Invalid("application"));
        };
        let Some(proof) = net.proof(conn) else { return Ok(()) };
        let (action, request) = (action_of(&application), frame.request);
        let Err(refusal) = self.issue(net, now, (conn, request, &proof), &application) else { return Ok(()) };
        if !matches!(refusal, Refusal::NotYet(_)) {
            let entry = Entry::refused(action, refusal.text()).from(proof.peer).protocol("native");
            audit::record(match &proof.certificate {
                Some(shown) => entry.user(&shown.name),
                None => entry,
            });
        }
        net.send(conn, request, &refused(&refusal));
        Ok(())
    }

    fn issue(
        &mut self,
        net: &mut Net,
        now: Now,
        (conn, request, proof): (ConnId, RequestId, &Proof),
        application: &Application,
    ) -> Result<(), Refusal> {
        let tls = net.tls().filter(|_| proof.is_encrypted).cloned();
        let tls = tls.ok_or_else(|| Refusal::Invalid("certificates are given only over TLS".to_owned()))?;
        if self.list().is_awaited() {
            return Err(Refusal::NotYet(AWAITED.to_owned()));
        }
        let shown = proof.certificate.as_deref();
        // A stranger must not cost a look at the disk, or a copy of the list.
        self.list().certs.decide(application, shown, now.wall).map_err(Refusal::Conflict)?;
        if application.invitation.is_none() {
            self.check_heard()?;
        }
        let authority = Authority::load(tls.dir()).map_err(Refusal::Failed)?;
        self.change(net, now.mono, |list| {
            let grant = list.certs.grant(application, shown, now.wall).map_err(Refusal::Conflict)?;
            let Grant { holder, terms, own_hosts, invitation } = &grant;
            if !terms.is_member {
                check_user(list, &terms.name)?;
            }
            let certificate =
                authority.sign(&grant, &application.public_key, now.wall).map_err(Refusal::Invalid)?;
            let mut detail =
                format!("{} {holder}, until {}", kind(terms.is_member), utc(grant.ends(now.wall).0));
            if !own_hosts.is_empty() {
                detail += &format!(", for {}", own_hosts.join(" "));
            }
            if let Some(id) = invitation.filter(|id| id != holder) {
                detail += &format!(", by the invitation {id}");
            }
            let entry = Entry::changed(action_of(application))
                .user(&terms.name)
                .from(proof.peer)
                .protocol("native")
                .detail(detail);
            let issued = Applying::Issued { certificate, authorities: authority.trusted };
            Ok(Box::new(move |net: &mut Net, outcome: Result<Version, Refusal>| {
                let reply = outcome
                    .map(|_| audit::record(entry))
                    .map_or_else(|refusal| refused(&refusal), |()| issued);
                net.send(conn, request, &reply);
            }) as Then)
        })
    }

    /// Carries out the request of an administrator, and answers it once that is durable.
    ///
    /// # Errors
    /// The refusal, which the caller sends.
    pub(super) fn administer(
        &mut self,
        net: &mut Net,
        now: Now,
        (conn, request): (ConnId, RequestId),
        caller: &Arc<Caller>,
        asked: &CertsRequest,
    ) -> Result<(), Refusal> {
        let tls = net.tls().cloned().ok_or_else(|| Refusal::Conflict(NO_USERS.to_owned()))?;
        let shown = net.proof(conn).and_then(|proof| proof.certificate);
        let authority = Authority::load(tls.dir()).map(|authority| authority.certificate.fingerprint);
        if let (
            CertsRequest::Invite { .. } | CertsRequest::InviteNodes { .. } | CertsRequest::Renew,
            Err(why),
        ) = (asked, &authority)
        {
            return Err(Refusal::Conflict(why.clone()));
        }
        let of_init = certificate_in(&tls.dir().join(ADMIN_FOLDER)).unwrap_or_default();
        self.change(net, now.mono, |list| {
            for certificate in
                [&*tls.certificate()].into_iter().chain(of_init.as_ref()).chain(shown.as_deref())
            {
                list.certs.adopt(certificate, now.wall);
            }
            let entry = carry_out(list, &tls, asked, now.wall)?;
            let caller = Arc::clone(caller);
            let reply = list.certs.reply(authority.ok(), now.wall);
            Ok(Box::new(move |net: &mut Net, outcome: Result<Version, Refusal>| {
                entry.into_iter().filter(|_| outcome.is_ok()).for_each(|entry| caller.audit(entry));
                net.send(
                    conn,
                    request,
                    &outcome
                        .map_or_else(AccessReply::Refused, |version| AccessReply::Certs { reply, version })
                        .message(),
                );
            }) as Then)
        })
    }
}

/// Makes the change that a request asks for, if any, and returns its line for the audit.
fn carry_out(
    list: &mut AccessList,
    tls: &Tls,
    asked: &CertsRequest,
    now: WallMs,
) -> Result<Option<Entry>, Refusal> {
    Ok(match asked {
        CertsRequest::List | CertsRequest::Reach => None,
        CertsRequest::Invite { digest, terms, within_ms } => {
            if !terms.is_member {
                check_user(list, &terms.name)?;
            }
            let expires = WallMs(now.0.saturating_add(*within_ms));
            list.certs.invite(*digest, terms.clone(), expires, now).map_err(Refusal::Invalid)?;
            let detail = format!("{} {} {}", kind(terms.is_member), terms.name, Holder::of(*digest));
            Some(Entry::changed("certs invite").detail(detail))
        }
        CertsRequest::InviteNodes { digest, terms, within_ms, count } => {
            let expires = WallMs(now.0.saturating_add(*within_ms));
            list.certs
                .invite_nodes((*digest, *count), terms.clone(), expires, now)
                .map_err(Refusal::Invalid)?;
            Some(Entry::changed("certs invite").detail(format!("nodes {count} {}", Holder::of(*digest))))
        }
        CertsRequest::Renew => {
            list.certs.ask_to_renew(now);
            Some(Entry::changed("certs renew").detail("all servers"))
        }
        CertsRequest::Revoke(id) => {
            check_not_own(&tls.certificate(), *id)?;
            list.certs.revoke(*id, now).map_err(Refusal::Conflict)?;
            Some(Entry::changed("certs revoke").detail(id))
        }
    })
}

/// Nodes would end their links to the manager, and never hear from it again.
fn check_not_own(own: &Certificate, id: Holder) -> Result<(), Refusal> {
    if own.id() != id {
        return Ok(());
    }
    let text = "the manager uses that certificate. Give it another first: remove cert.pem from its directory, and run \
                'gtstore certs init' there";
    Err(Refusal::Conflict(text.to_owned()))
}

fn check_user(list: &AccessList, name: &str) -> Result<(), Refusal> {
    let missing = || Refusal::Missing(format!("there is no user {name:?}; see 'gtstore help user add'"));
    list.user(name).map(drop).ok_or_else(missing)
}

fn refused(refusal: &Refusal) -> Applying {
    Applying::Refused { text: refusal.text().to_owned(), may_pass: matches!(refusal, Refusal::NotYet(_)) }
}

fn action_of(application: &Application) -> &'static str {
    if application.invitation.is_some() { "certs join" } else { "certs renew" }
}

fn kind(is_member: bool) -> &'static str {
    if is_member { "server" } else { "user" }
}
