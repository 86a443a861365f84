//! The manager as the CA: it has certificates signed for applicants, and carries out an administrator's `certs`
//! commands.
//!
//! ```text
//! Applied --the list grants it--> Sign ... Signed --the latest list still grants it--> recorded --durable--> Issued
//! ```
//! A certificate leaves the manager only once its record is durable. It is discarded, and does not use its invitation
//! up, if its applicant has gone or its grant has ended meanwhile. Anybody may apply, so the authenticator has checked
//! nothing of an application. It has checked the caller's right for every other request.

use super::{Access, Answer, Effect, ReplyTo, Waiter};
use gtstore_access::admin::Refusal;
use gtstore_access::audit::Entry;
use gtstore_access::certs::{Grant, Issuer};
use gtstore_access::registry::{AWAITED, NO_USERS};
use gtstore_access::{AccessList, Asked, Output, Requester};
use gtstore_protocol::certificate::{Certificate, Holder, Proof};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::text::utc;
use gtstore_protocol::types::{ConnId, Instant, Now, WallMs};
use gtstore_protocol::wire::certs::{Application, Applying, CertsRequest, Terms};

/// An application for a certificate, and the connection that sent it.
#[derive(Debug)]
pub(super) struct Applicant {
    pub(super) to: ReplyTo,
    pub(super) proof: Proof,
    pub(super) application: Application,
    /// When the application arrived. It is judged as of that time, from which the certificate's dates also follow.
    pub(super) at: WallMs,
}

impl Applicant {
    /// The outputs that refuse this application: an audit entry, unless a retry may succeed, and the reply.
    fn refuse(&self, refusal: &Refusal) -> Vec<Output> {
        let mut entry = self.attribute(Entry::refused(self.action(), refusal.text()));
        if let Some(shown) = &self.proof.certificate {
            entry = entry.user(&shown.name);
        }
        let entry = (!matches!(refusal, Refusal::NotYet(_))).then_some(Output::Audit(entry));
        entry.into_iter().chain([self.to.applicant(refused(refusal))]).collect()
    }

    /// Records a signed certificate in the access list, and returns its entry for the audit log.
    fn record(&self, list: &mut AccessList, signed: &Grant) -> Result<Entry, Refusal> {
        let shown = self.proof.certificate.as_deref();
        let predecessor = list.certs.predecessor(signed);
        let grant = list.certs.grant(&self.application, shown, self.at).map_err(Refusal::Conflict)?;
        if grant != *signed {
            return Err(Refusal::NotYet("the access list has changed during the signing".to_owned()));
        }
        let Grant { holder, terms, own_hosts, invitation } = &grant;
        check_user(list, terms)?;
        let mut detail = format!("{} {holder}, until {}", kind(terms.is_member), utc(grant.ends(self.at).0));
        if !own_hosts.is_empty() {
            detail += &format!(", for {}", own_hosts.join(" "));
        }
        if let Some(id) = invitation.filter(|id| id != holder) {
            detail += &format!(", by the invitation {id}");
        }
        if let Some(id) = predecessor {
            detail += &format!(", which revokes {id}");
        }
        Ok(self.attribute(Entry::changed(self.action()).user(&terms.name).detail(detail)))
    }

    fn attribute(&self, entry: Entry) -> Entry {
        entry.from(self.proof.peer).protocol("native")
    }

    fn action(&self) -> &'static str {
        if self.application.invitation.is_some() { "certs join" } else { "certs renew" }
    }
}

impl Access {
    /// Requests the signing of a certificate for an applicant, or refuses the application.
    pub(super) fn apply(&mut self, now: Instant, applicant: Applicant) -> Vec<Output> {
        let grant = match self.decide(now, &applicant) {
            Ok(grant) => grant,
            Err(refusal) => return applicant.refuse(&refusal),
        };
        let (conn, public_key) = (applicant.to.conn, applicant.application.public_key.clone());
        let sign = Output::Sign { conn, grant: Box::new(grant.clone()), public_key, at: applicant.at };
        self.signing.insert(conn, (applicant, grant));
        vec![sign]
    }

    /// Decides whether to grant an application. This comes before the signing, so that a stranger cannot make the
    /// manager compute a signature or copy the access list.
    fn decide(&self, now: Instant, applicant: &Applicant) -> Result<Grant, Refusal> {
        let Applicant { to, proof, application, at } = applicant;
        if !proof.is_encrypted {
            return Err(Refusal::Invalid("certificates are given only over TLS".to_owned()));
        }
        if self.registry.list().is_awaited() {
            return Err(Refusal::NotYet(AWAITED.to_owned()));
        }
        if self.signing.contains_key(&to.conn) {
            return Err(Refusal::NotYet("an earlier application of this connection waits".to_owned()));
        }
        let shown = proof.certificate.as_deref();
        let grant = self.registry.list().certs.decide(application, shown, *at).map_err(Refusal::Conflict)?;
        if application.invitation.is_none() {
            self.registry.check_heard()?;
        }
        self.registry.check_ready(now)?;
        check_user(self.registry.list(), &grant.terms)?;
        self.check_succession(&grant)?;
        Ok(grant)
    }

    /// Refuses a grant that would revoke the certificate of a node that is connected.
    fn check_succession(&self, grant: &Grant) -> Result<(), Refusal> {
        let predecessor = self.registry.list().certs.predecessor(grant);
        if predecessor.is_some_and(|it| self.registry.is_connected(it))
            && !self.planted.is(Mutant::RevokeConnectedNode)
        {
            let name = &grant.terms.name;
            return Err(Refusal::Conflict(format!(
                "a node named '{name}' is still connected to the manager. If its machine has failed, that ends within \
                 two minutes; start this node again then"
            )));
        }
        Ok(())
    }

    /// Records a signed certificate, which its applicant gets once that is durable. Returns the refusal, if any.
    pub(super) fn issue(
        &mut self,
        now: Instant,
        conn: ConnId,
        signed: Result<(String, String), String>,
        out: &mut Vec<Effect>,
    ) -> Vec<Output> {
        let Some((applicant, grant)) = self.signing.remove(&conn) else { return Vec::new() };
        let changed = signed.map_err(Refusal::Failed).and_then(|(certificate, authorities)| {
            self.check_succession(&grant)?;
            let answer = Answer::Issued(applicant.to, Applying::Issued { certificate, authorities });
            let edit = |list: &mut _| Ok(Waiter { entry: Some(applicant.record(list, &grant)?), answer });
            self.registry.change(now, edit, out)
        });
        changed.err().map(|refusal| applicant.refuse(&refusal)).unwrap_or_default()
    }

    /// Carries out the request of an administrator, and answers it once that is durable.
    ///
    /// # Errors
    /// The refusal, which the caller sends.
    pub(super) fn administer(
        &mut self,
        now: Now,
        asked: &Asked,
        caller: &Requester,
        request: &CertsRequest,
        out: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        let Issuer { ca, own, group, admin } =
            asked.issuer.as_ref().ok_or_else(|| Refusal::Conflict(NO_USERS.to_owned()))?;
        if let (
            CertsRequest::Invite { .. }
            | CertsRequest::InviteNodes { .. }
            | CertsRequest::InviteStanding { .. }
            | CertsRequest::Renew,
            Err(why),
        ) = (request, ca)
        {
            return Err(Refusal::Conflict(why.clone()));
        }
        if matches!(request, CertsRequest::Revoke(id) if *id != own.id() && group.iter().any(|it| it.id() == *id))
        {
            let text = "a manager uses that certificate. Restart it with a new one, or take it out with \
                        'gtstore cluster managers'";
            return Err(Refusal::Conflict(text.to_owned()));
        }
        let to = ReplyTo { conn: asked.conn, request: asked.id };
        let edit = |list: &mut AccessList| {
            for certificate in
                [own].into_iter().chain(group).map(AsRef::as_ref).chain(admin).chain(asked.shown.as_deref())
            {
                list.certs.adopt(certificate, now.wall);
            }
            let entry = carry_out(list, own, request, now.wall)?;
            let entry = entry.map(|entry| caller.principal.attribute(caller.line, entry));
            Ok(Waiter { entry, answer: Answer::Certs(to, list.certs.reply(ca.clone().ok(), now.wall)) })
        };
        self.registry.change(now.mono, edit, out)
    }
}

/// Makes the change that a request asks for, if any, and returns its line for the audit.
fn carry_out(
    list: &mut AccessList,
    own: &Certificate,
    asked: &CertsRequest,
    now: WallMs,
) -> Result<Option<Entry>, Refusal> {
    Ok(match asked {
        CertsRequest::List | CertsRequest::Reach => None,
        CertsRequest::Invite { digest, terms, within_ms } => {
            check_user(list, terms)?;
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
        CertsRequest::InviteStanding { digest, terms, within_ms, count } => {
            let expires = WallMs(now.0.saturating_add(*within_ms));
            list.certs.invite_standing((*digest, *count), terms, expires, now).map_err(Refusal::Invalid)?;
            let detail = format!("nodes {count} {}, standing for {}", Holder::of(*digest), terms.name);
            Some(Entry::changed("certs invite").detail(detail))
        }
        CertsRequest::Renew => {
            list.certs.ask_to_renew(now);
            Some(Entry::changed("certs renew").detail("all servers"))
        }
        CertsRequest::Revoke(id) => {
            check_not_own(own, *id)?;
            list.certs.revoke(*id, now).map_err(Refusal::Conflict)?;
            Some(Entry::changed("certs revoke").detail(id))
        }
    })
}

/// Refuses to revoke the manager's own certificate. Nodes would close their links to the manager, and never hear from
/// it again.
fn check_not_own(own: &Certificate, id: Holder) -> Result<(), Refusal> {
    if own.id() != id {
        return Ok(());
    }
    let text = "the manager uses that certificate. Give it another first: remove cert.pem from its directory, and run \
                'gtstore certs init' there";
    Err(Refusal::Conflict(text.to_owned()))
}

fn check_user(list: &AccessList, Terms { name, is_member, .. }: &Terms) -> Result<(), Refusal> {
    let missing = || Refusal::Missing(format!("there is no user {name:?}; see 'gtstore help user add'"));
    if *is_member || list.user(name).is_some() { Ok(()) } else { Err(missing()) }
}

pub(super) fn refused(refusal: &Refusal) -> Applying {
    Applying::Refused { text: refusal.text().to_owned(), may_pass: matches!(refusal, Refusal::NotYet(_)) }
}

fn kind(is_member: bool) -> &'static str {
    if is_member { "server" } else { "user" }
}
