//! Tests that a certificate is handed out only if the access list records it, whatever happens while it is being
//! signed.

use super::bench::Bench;
use crate::access::Setup;
use crate::io::{Input, Output};
use crate::{Manager, Options};
use gtstore_access::admin::{AccessRequest, Reach};
use gtstore_access::certs::{Invitation, Issuer};
use gtstore_access::{self as access, ADMIN, Asked, Exposure, Line, ManagerInput, Principal, Requester};
use gtstore_engine::testing::SimDisk;
use gtstore_protocol::certificate::{Certificate, Fingerprint, Holder, Proof, Signer};
use gtstore_protocol::limits::certs::DAY_MS;
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{ConnId, Instant, Now, RequestId, WallMs};
use gtstore_protocol::wire::certs::{Application, Applying, CertsRequest, Terms};
use std::sync::Arc;

/// A connection with TLS, on which no certificate was shown.
fn anonymous() -> Proof {
    Proof { peer: ([192, 0, 2, 1], 1).into(), is_encrypted: true, certificate: None }
}

fn managers_certificate() -> Certificate {
    Certificate {
        name: "server".to_owned(),
        holder: Some(Holder(1)),
        is_member: true,
        hosts: Vec::new(),
        own_hosts: Vec::new(),
        subject: Signer::default(),
        issuer: Signer::default(),
        begins: WallMs(0),
        ends: WallMs(1 << 32),
        fingerprint: Fingerprint::default(),
        key: Fingerprint::default(),
    }
}

/// The manager of a new secure cluster.
struct Ca(Manager);

fn invitation() -> Invitation {
    Invitation::new(true, Fingerprint::default(), Vec::new(), [1; 32])
}

impl Ca {
    fn uninviting(planted: Planted) -> Self {
        let options = Options { planted, ..Bench::options() };
        let mut manager = Manager::open(&mut SimDisk::default(), options).unwrap();
        let setup = Setup { author: 1, exposure: Exposure::default(), reach: Reach::Loopback, has_tls: true };
        manager.open_access(Instant(0), None, setup, |_| Ok(())).unwrap();
        Self(manager)
    }

    /// A manager that has issued an invitation for one node. With `is_shared`, it is of the kind that several nodes may
    /// use.
    fn new(is_shared: bool) -> Self {
        let terms = Terms { name: "n1".to_owned(), is_member: true, hosts: Vec::new(), valid_ms: DAY_MS };
        let (mut ca, digest, within_ms) = (Self::uninviting(Planted::NONE), invitation().digest(), DAY_MS);
        ca.administer(match is_shared {
            true => CertsRequest::InviteNodes { digest, terms, within_ms, count: 1 },
            false => CertsRequest::Invite { digest, terms, within_ms },
        });
        ca.store();
        ca
    }

    /// Asks for a standing invitation for one node.
    fn invite_standing(&mut self) {
        let terms = Terms { name: "db*".to_owned(), is_member: true, hosts: Vec::new(), valid_ms: DAY_MS };
        let (digest, within_ms) = (invitation().digest(), DAY_MS);
        self.administer(CertsRequest::InviteStanding { digest, terms, within_ms, count: 1 });
    }

    /// A manager at which the node db1 has got a certificate from a standing invitation. Also returns the id of that
    /// certificate's holder.
    fn with_tenant(planted: Planted) -> (Self, Holder) {
        let mut ca = Self::uninviting(planted);
        ca.invite_standing();
        ca.store();
        assert!(ca.apply(1, 1) && ca.signed(1).is_none() && ca.store());
        let issued = ca.0.access_list().certs.reply(None, WallMs(0)).issued;
        (ca, issued.iter().find(|it| it.name == "db1").unwrap().holder)
    }

    /// The node db1 connects with the certificate of this holder.
    fn connect(&mut self, conn: u64, holder: Holder) {
        let shown = Certificate { name: "db1".to_owned(), holder: Some(holder), ..managers_certificate() };
        let proof = Proof { certificate: Some(Arc::new(shown)), ..anonymous() };
        self.tell(ManagerInput::Member { conn: ConnId(conn), proof });
    }

    fn tell(&mut self, input: ManagerInput) -> Vec<access::Output> {
        let mut out = Vec::new();
        self.0.handle(Now::default(), Input::Access(input), &mut out);
        out.into_iter().filter_map(|it| if let Output::Access(it) = it { Some(it) } else { None }).collect()
    }

    fn administer(&mut self, request: CertsRequest) {
        let principal = Principal::User(Arc::clone(self.0.access_list().user(ADMIN).unwrap()));
        let line = Line { peer: anonymous().peer, protocol: "native", is_encrypted: true };
        let own = Arc::new(managers_certificate());
        self.tell(ManagerInput::Asked(Box::new(Asked {
            conn: ConnId(99),
            id: RequestId(1),
            request: Ok(AccessRequest::Certs(request)),
            caller: Some(Requester { principal, proved_by: "certificate", line }),
            shown: None,
            saw_anonymous: false,
            saw_plain: false,
            clients: Vec::new(),
            issuer: Some(Issuer { ca: Ok(Fingerprint::default()), own, group: Vec::new(), admin: None }),
            expiry: None,
            concern: None,
            renewal_failure: None,
            revoked: Vec::new(),
        })));
    }

    /// Applies for a node's certificate, with a different name on each connection. Returns whether the manager requests
    /// its signing.
    fn apply(&mut self, conn: u64, key: u8) -> bool {
        let application = Application {
            invitation: Some(invitation().secret().clone()),
            is_member: true,
            hosts: Vec::new(),
            public_key: vec![key; 65].into(),
            name: Some(format!("db{conn}")),
        };
        let (conn, request, proof) = (ConnId(conn), RequestId(1), anonymous());
        let out = self.tell(ManagerInput::Applied { conn, request, proof, application });
        matches!(out[..], [access::Output::Sign { .. }])
    }

    /// Completes the signing of a certificate. Returns the reply to the applicant, if it gets one at once.
    fn signed(&mut self, conn: u64) -> Option<Applying> {
        let outcome = Ok(("certificate".to_owned(), "authorities".to_owned()));
        reply(self.tell(ManagerInput::Signed { conn: ConnId(conn), outcome }))
    }

    /// Completes the write of the access list. Returns whether a certificate is then handed out.
    fn store(&mut self) -> bool {
        matches!(reply(self.tell(ManagerInput::Stored(Ok(())))), Some(Applying::Issued { .. }))
    }

    fn is_recorded(&self, holder: Holder) -> bool {
        self.0.access_list().certs.is_recorded(holder)
    }
}

fn reply(out: Vec<access::Output>) -> Option<Applying> {
    out.into_iter()
        .find_map(|it| if let access::Output::Applicant { message, .. } = it { Some(message) } else { None })
}

fn is_refused_for_good(reply: Option<Applying>) -> bool {
    matches!(reply, Some(Applying::Refused { may_pass: false, .. }))
}

#[test]
fn a_certificate_is_handed_out_once_its_record_is_durable() {
    let mut ca = Ca::new(false);
    assert!(ca.apply(1, 1));
    ca.administer(CertsRequest::Renew);
    ca.store();
    assert_eq!(ca.signed(1), None);
    assert!(ca.store() && ca.is_recorded(invitation().holder()));
}

#[test]
fn a_revocation_during_the_signing_counts_before_it_is_durable() {
    let mut ca = Ca::new(false);
    assert!(ca.apply(1, 1));
    ca.administer(CertsRequest::Revoke(invitation().holder()));
    assert!(is_refused_for_good(ca.signed(1)));
    assert!(!ca.store() && !ca.is_recorded(invitation().holder()));
}

#[test]
fn of_two_keys_that_are_signed_for_one_invitation_only_the_first_gets_its_certificate() {
    let mut ca = Ca::new(false);
    assert!(ca.apply(1, 1) && ca.apply(2, 2));
    assert_eq!(ca.signed(2), None);
    assert!(is_refused_for_good(ca.signed(1)));
    assert!(ca.store());
}

#[test]
fn a_certificate_with_another_name_than_its_record_is_not_handed_out() {
    let mut ca = Ca::new(true);
    assert!(ca.apply(1, 1) && ca.apply(2, 1));
    assert_eq!(ca.signed(1), None);
    assert!(matches!(ca.signed(2), Some(Applying::Refused { may_pass: true, .. })));
}

#[test]
fn an_applicant_that_has_gone_does_not_use_its_invitation_up() {
    let mut ca = Ca::new(false);
    assert!(ca.apply(1, 1));
    ca.0.handle(Now::default(), Input::Gone { conn: ConnId(1) }, &mut Vec::new());
    assert_eq!((ca.signed(1), ca.store()), (None, false));
    assert!(ca.apply(2, 2));
}

#[test]
fn a_failed_signing_does_not_use_the_invitation_up() {
    let mut ca = Ca::new(false);
    assert!(ca.apply(1, 1));
    let out = ca.tell(ManagerInput::Signed { conn: ConnId(1), outcome: Err("no CA".to_owned()) });
    assert!(matches!(out[0], access::Output::Audit(_)) && is_refused_for_good(reply(out)));
    assert!(!ca.store() && ca.apply(1, 2));
}

#[test]
fn a_connection_has_one_certificate_signed_at_a_time() {
    let mut ca = Ca::new(false);
    assert!(ca.apply(1, 1) && !ca.apply(1, 2));
}

/// Whether a node stays certified if it is connected while another key asks for its name.
fn connected_node_keeps_its_certificate(planted: Planted) -> bool {
    let (mut ca, first) = Ca::with_tenant(planted);
    ca.connect(7, first);
    if ca.apply(1, 2) {
        ca.signed(1);
        ca.store();
    }
    ca.is_recorded(first)
}

#[test]
fn a_standing_invitation_does_not_displace_a_connected_node() {
    assert!(connected_node_keeps_its_certificate(Planted::NONE));
    assert!(!connected_node_keeps_its_certificate(Planted::one(Mutant::RevokeConnectedNode)));
}

#[test]
fn a_node_that_returns_during_the_signing_keeps_its_place_until_it_has_gone() {
    let (mut ca, first) = Ca::with_tenant(Planted::NONE);
    assert!(ca.apply(1, 2));
    ca.connect(7, first);
    assert!(is_refused_for_good(ca.signed(1)) && ca.is_recorded(first));

    ca.0.handle(Now::default(), Input::Gone { conn: ConnId(7) }, &mut Vec::new());
    assert!(ca.apply(1, 2) && ca.signed(1).is_none());
    assert!(ca.is_recorded(first), "nothing is durable yet");
    let out = ca.tell(ManagerInput::Stored(Ok(())));
    assert!(format!("{out:?}").contains(&format!("which revokes {first}")), "{out:?}");
    assert!(matches!(reply(out), Some(Applying::Issued { .. })));
    assert!(ca.0.access_list().certs.is_revoked(first));
}

#[test]
fn a_standing_invitation_is_not_stored_below_level_11() {
    let mut ca = Ca::uninviting(Planted::NONE);
    ca.0.table.level = Level::TEN;
    ca.invite_standing();
    ca.store();
    assert_eq!(ca.0.access_list().certs.reply(None, WallMs(0)).invited, []);
}
