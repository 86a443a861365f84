//! Tests of who is issued a certificate, and of which certificates stop being valid.

use super::*;
use crate::limits::USER_RENEWALS_PER_DAY_MAX;
use gtstore_protocol::certificate::{Certificate, Fingerprint, Holder, Signer};
use gtstore_protocol::limits::certs::{BACKDATE_MS, DAY_MS, HOLDERS_MAX};
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::certs::{Application, Terms};

const NOW: WallMs = WallMs(1_800_000_000_000);

fn later(ms: u64) -> WallMs {
    WallMs(NOW.0 + ms)
}

fn invite(ledger: &mut Ledger, name: &str, is_member: bool, chance: u8) -> Invitation {
    let invitation = Invitation::new(is_member, Fingerprint([7; 32]), vec!["m:1".to_owned()], [chance; 32]);
    let terms = Terms { name: name.to_owned(), is_member, hosts: Vec::new(), valid_ms: DAY_MS };
    ledger.invite(invitation.digest(), terms, later(1000), NOW).unwrap();
    invitation
}

fn application(invitation: &Invitation, key: u8) -> Application {
    Application {
        invitation: Some(invitation.secret().clone()),
        is_member: invitation.is_member,
        hosts: vec!["n1.example".to_owned(), "no host".to_owned()],
        public_key: vec![key; 65].into(),
        name: invitation.is_shared.then(|| format!("db{key}")),
    }
}

fn signed(grant: &Grant, now: WallMs) -> Certificate {
    Certificate {
        name: grant.terms.name.clone(),
        holder: Some(grant.holder),
        is_member: grant.terms.is_member,
        hosts: [&grant.terms.hosts[..], &grant.own_hosts].concat(),
        own_hosts: grant.own_hosts.clone(),
        subject: Signer::default(),
        issuer: Signer::default(),
        begins: WallMs(now.0 - BACKDATE_MS),
        ends: grant.ends(now),
        fingerprint: Fingerprint::of(format!("{grant:?}{now:?}").as_bytes()),
        key: Fingerprint::of(format!("key of {grant:?}{now:?}").as_bytes()),
    }
}

fn join(ledger: &mut Ledger, name: &str, is_member: bool, chance: u8) -> Certificate {
    let invitation = invite(ledger, name, is_member, chance);
    signed(&ledger.grant(&application(&invitation, 1), None, NOW).unwrap(), NOW)
}

fn renew(ledger: &mut Ledger, old: &Certificate, now: WallMs) -> Result<Certificate, String> {
    let application = Application {
        invitation: None,
        is_member: true,
        hosts: Vec::new(),
        public_key: vec![9; 65].into(),
        name: None,
    };
    ledger.grant(&application, Some(old), now).map(|grant| signed(&grant, now))
}

#[test]
fn an_invitation_survives_copying_and_no_damage() {
    let invitation = invite(&mut Ledger::default(), "n1", true, 1);
    let text = invitation.text().expose().to_owned();
    assert_eq!(format!(" {text}\n").parse(), Ok(invitation.clone()));
    assert!((0..text.len()).all(|end| text[..end].parse::<Invitation>().is_err()));
    assert!(!format!("{invitation:?}").contains(invitation.secret().expose()));
}

fn invite_nodes(ledger: &mut Ledger, count: u16, chance: u8) -> Result<Invitation, String> {
    let mut invitation = Invitation::new(true, Fingerprint([7; 32]), vec!["m:1".to_owned()], [chance; 32]);
    invitation.is_shared = true;
    let terms = Terms { name: String::new(), is_member: true, hosts: Vec::new(), valid_ms: DAY_MS };
    ledger.invite_nodes((invitation.digest(), count), terms, later(1000), NOW).map(|()| invitation)
}

#[test]
fn a_shared_invitation_serves_its_count_of_keys_however_often_requests_are_repeated() {
    let mut ledger = Ledger::default();
    let invitation = invite_nodes(&mut ledger, 2, 1).unwrap();
    assert_eq!(invitation.text().expose().parse(), Ok(invitation.clone()));
    let first = ledger.grant(&application(&invitation, 1), None, NOW).unwrap();
    let renamed = Application { name: Some("other".to_owned()), ..application(&invitation, 1) };
    assert_eq!(ledger.grant(&renamed, None, NOW).as_ref(), Ok(&first));
    renew(&mut ledger, &signed(&first, NOW), NOW).unwrap();
    invite_nodes(&mut ledger, 2, 1).unwrap();
    assert_eq!(ledger.reply(None, NOW).invited.len(), 1, "neither a repeat nor a renewal counts");

    let second = ledger.grant(&application(&invitation, 2), None, NOW).unwrap();
    assert_eq!([&first.terms.name, &second.terms.name], ["db1", "db2"]);
    assert!(first.holder != second.holder && first.holder != invitation.holder());
    assert!(
        ledger.grant(&application(&invitation, 3), None, NOW).unwrap_err().contains("all of its 2 nodes")
    );
    assert_eq!(ledger.grant(&application(&invitation, 2), None, NOW), Ok(second));
    assert!(ledger.grant(&application(&invitation, 2), None, later(1000)).unwrap_err().contains("expired"));
}

#[test]
fn a_shared_invitation_and_its_nodes_are_revoked_each_by_itself() {
    let mut ledger = Ledger::default();
    let invitation = invite_nodes(&mut ledger, 5, 1).unwrap();
    let [first, second] =
        [1, 2].map(|key| signed(&ledger.grant(&application(&invitation, key), None, NOW).unwrap(), NOW));
    ledger.revoke(first.id(), NOW).unwrap();
    assert!(ledger.grant(&application(&invitation, 1), None, NOW).unwrap_err().contains("revoked"));
    ledger.grant(&application(&invitation, 3), None, NOW).unwrap();

    ledger.revoke(invitation.holder(), NOW).unwrap();
    invite_nodes(&mut ledger, 5, 1).unwrap();
    assert!(ledger.grant(&application(&invitation, 4), None, NOW).unwrap_err().contains("revoked"));
    assert_eq!((ledger.refusal(&first).is_some(), ledger.refusal(&second)), (true, None));
}

#[test]
fn a_shared_invitation_is_bounded_and_a_refused_application_uses_none_of_it() {
    let mut ledger = Ledger::default();
    assert!(invite_nodes(&mut ledger, 0, 1).is_err() && invite_nodes(&mut ledger, 257, 1).is_err());
    let invitation = invite_nodes(&mut ledger, 1, 1).unwrap();
    for name in [None, Some(""), Some("7"), Some("nodes"), Some("a b"), Some("\u{1b}[2J")] {
        let named = Application { name: name.map(str::to_owned), ..application(&invitation, 1) };
        assert!(ledger.grant(&named, None, NOW).is_err(), "{name:?}");
    }
    assert!(
        ledger.grant(&Application { is_member: false, ..application(&invitation, 1) }, None, NOW).is_err()
    );
    ledger.grant(&application(&invitation, 2), None, NOW).unwrap();
    assert_eq!(
        [2, 3, 4, 5].map(|chance| invite_nodes(&mut ledger, 256, chance).is_ok()),
        [true, true, true, false]
    );
}

#[test]
fn an_invitation_serves_one_key_as_often_as_replies_are_lost() {
    let mut ledger = Ledger::default();
    let invitation = invite(&mut ledger, "n1", true, 1);
    let first = ledger.grant(&application(&invitation, 1), None, NOW).unwrap();
    assert_eq!((first.holder, &first.own_hosts[..]), (invitation.holder(), &["n1.example".to_owned()][..]));
    assert_eq!(ledger.grant(&application(&invitation, 1), None, NOW), Ok(first));
    assert!(ledger.grant(&application(&invitation, 2), None, NOW).unwrap_err().contains("used already"));
    assert!(ledger.grant(&application(&invitation, 1), None, later(1000)).unwrap_err().contains("expired"));
}

#[test]
fn a_users_invitation_makes_no_member_and_a_refusal_does_not_use_it_up() {
    let mut ledger = Ledger::default();
    let invitation = invite(&mut ledger, "ann", false, 1);
    let as_node = Application { is_member: true, ..application(&invitation, 1) };
    assert!(ledger.grant(&as_node, None, NOW).unwrap_err().contains("not for a node"));
    let first = signed(&ledger.grant(&application(&invitation, 2), None, NOW).unwrap(), NOW);
    let renewed = renew(&mut ledger, &first, NOW).unwrap();
    assert!(
        [first, renewed].iter().all(|certificate| !certificate.is_member && certificate.hosts.is_empty())
    );
}

#[test]
fn a_thief_cannot_renew_past_a_revocation() {
    let mut ledger = Ledger::default();
    let (stolen, other) = (join(&mut ledger, "n1", true, 1), join(&mut ledger, "n1", true, 2));
    let renewed = renew(&mut ledger, &stolen, later(5000)).unwrap();
    assert_eq!((renewed.ends, ledger.lasts_until(&stolen)), (later(5000 + DAY_MS), renewed.ends));
    ledger.revoke(stolen.id(), NOW).unwrap();
    for certificate in [&stolen, &renewed] {
        ledger.adopt(certificate, NOW);
        assert!(ledger.refusal(certificate).is_some() && renew(&mut ledger, certificate, NOW).is_err());
    }
    assert_eq!(ledger.refusal(&other), None);
}

#[test]
fn a_user_that_is_added_again_has_none_of_the_old_certificates() {
    let mut ledger = Ledger::default();
    let (old, node) = (join(&mut ledger, "ann", false, 1), join(&mut ledger, "ann", true, 2));
    let (foreign, unused) =
        (Certificate { holder: None, ..old.clone() }, invite(&mut ledger, "ann", false, 3));
    ledger.drop_user("ann", NOW);
    let new = join(&mut ledger, "ann", false, 4);
    let new_foreign = Certificate { begins: later(1), ..foreign.clone() };
    assert!(ledger.refusal(&old).is_some() && ledger.refusal(&foreign).is_some());
    assert!(ledger.grant(&application(&unused, 1), None, NOW).is_err());
    assert_eq!([&new, &new_foreign, &node].map(|certificate| ledger.refusal(certificate)), [None; 3]);
}

#[test]
fn a_dropped_users_certificate_stays_invalid_however_many_others_are_dropped() {
    let mut ledger = Ledger::default();
    let (old, bob) = (join(&mut ledger, "ann", false, 1), join(&mut ledger, "bob", false, 2));
    ledger.drop_user("ann", NOW);
    (0..=crate::limits::DROPPED_MAX).for_each(|number| ledger.drop_user(&format!("user{number}"), NOW));
    let new = join(&mut ledger, "ann", false, 3);
    assert!(ledger.refusal(&old).is_some() && renew(&mut ledger, &old, NOW).is_err());
    let unrecorded_admin = Certificate { name: "admin".to_owned(), ..old };
    let foreign = Certificate { holder: None, ..bob.clone() };
    assert_eq!([&new, &bob, &unrecorded_admin, &foreign].map(|it| ledger.refusal(it)), [None; 4]);
}

#[test]
fn only_servers_are_asked_to_renew_and_only_until_they_have() {
    let mut ledger = Ledger::default();
    let (node, user) = (join(&mut ledger, "n1", true, 1), join(&mut ledger, "ann", false, 2));
    ledger.ask_to_renew(NOW);
    assert!(ledger.must_renew(&node) && !ledger.must_renew(&user));
    renew(&mut ledger, &node, NOW).unwrap();
    assert!(!ledger.must_renew(&node));
}

#[test]
fn a_revocation_gives_way_only_after_its_certificates_have_ended() {
    let mut ledger = Ledger::default();
    let node = join(&mut ledger, "n1", true, 1);
    ledger.revoke(node.id(), NOW).unwrap();
    (1..HOLDERS_MAX).for_each(|id| ledger.revoke(Holder(id as u128), NOW).unwrap());
    assert!(ledger.revoke(Holder(0), node.ends).is_err());
    assert!(ledger.revoke(Holder(0), later(2 * DAY_MS)).is_ok());
}

#[test]
fn a_certificate_of_another_authority_stays_revoked_under_another_signature() {
    let mut ledger = Ledger::default();
    let stolen = Certificate { holder: None, ..join(&mut ledger, "ann", false, 1) };
    ledger.revoke(stolen.id(), NOW).unwrap();
    assert!(ledger.refusal(&Certificate { fingerprint: Fingerprint([0; 32]), ..stolen.clone() }).is_some());
    assert!(ledger.refusal(&Certificate { key: Fingerprint([0; 32]), ..stolen }).is_none());
}

#[test]
fn a_user_cannot_flood_the_list_with_renewals() {
    let mut ledger = Ledger::default();
    let user = Certificate { ends: later(2 * DAY_MS), ..join(&mut ledger, "ann", false, 1) };
    let renewals = (0..100).filter(|_| renew(&mut ledger, &user, NOW).is_ok()).count();
    assert_eq!(renewals + 1, usize::from(USER_RENEWALS_PER_DAY_MAX));
    assert!(renew(&mut ledger, &user, later(DAY_MS)).is_ok());
}

#[test]
fn an_end_is_near_when_renewal_is_overdue_or_the_authority_ends() {
    let own = Certificate { ends: later(90 * DAY_MS), ..join(&mut Ledger::default(), "n1", true, 1) };
    let lasting = |days| Certificate { ends: later(days * DAY_MS), ..own.clone() };
    let is_near = |own: &Certificate, authorities: &[Certificate], day| {
        Expiry::of(own, authorities, later(day * DAY_MS)).is_near
    };
    assert!(!is_near(&own, &[lasting(900)], 75) && is_near(&own, &[lasting(900)], 76));
    assert!(is_near(&own, &[lasting(30), lasting(900)], 26));
    assert!(!is_near(&lasting(6), &[lasting(900)], 4) && is_near(&lasting(6), &[lasting(900)], 5));
}

#[test]
fn a_forged_certificate_cannot_hide_behind_the_id_of_another() {
    let mut ledger = Ledger::default();
    let ann = join(&mut ledger, "ann", false, 1);
    for forged in
        [Certificate { name: "admin".to_owned(), ..ann.clone() }, Certificate { is_member: true, ..ann }]
    {
        assert!(ledger.refusal(&forged).is_some() && renew(&mut ledger, &forged, NOW).is_err());
    }
}

#[test]
fn a_holder_that_init_has_signed_for_again_is_asked_to_renew() {
    let mut ledger = Ledger::default();
    let manager = Certificate { ends: later(3 * DAY_MS), ..join(&mut ledger, "manager", true, 1) };
    ledger.adopt(&manager, later(2 * DAY_MS));
    ledger.ask_to_renew(later(2 * DAY_MS));
    assert!(ledger.must_renew(&manager));
}

#[test]
fn a_renewal_replaces_the_hosts_of_the_server_and_keeps_those_of_the_administrator() {
    let mut ledger = Ledger::default();
    let (mut node, user) = (join(&mut ledger, "n1", true, 1), join(&mut ledger, "ann", false, 2));
    node.hosts.insert(0, "given.example".to_owned());
    let hosts = ["new.example", "given.example"].map(str::to_owned).to_vec();
    let moved =
        Application { invitation: None, is_member: true, hosts, public_key: vec![9; 65].into(), name: None };
    let node = signed(&ledger.grant(&moved, Some(&node), NOW).unwrap(), NOW);
    assert_eq!(
        (&node.hosts[..], &node.own_hosts[..]),
        (&["given.example", "new.example"].map(String::from)[..], &moved.hosts[..1])
    );
    assert_eq!(renew(&mut ledger, &node, NOW).unwrap().hosts, node.hosts);
    assert_eq!(signed(&ledger.grant(&moved, Some(&user), NOW).unwrap(), NOW).hosts, [""; 0]);
}

#[test]
fn a_certificate_of_a_wrong_clock_is_renewed_and_no_other_that_has_expired() {
    let mut ledger = Ledger::default();
    let first = join(&mut ledger, "n1", true, 1);
    let past = renew(&mut ledger, &first, WallMs(NOW.0 - 400 * DAY_MS)).unwrap();
    assert!(
        renew(&mut ledger, &past, later(DAY_MS)).is_err(),
        "not beyond the end of the one that it replaced"
    );
    let healed = renew(&mut ledger, &past, NOW).unwrap();
    assert!(renew(&mut ledger, &past, NOW).unwrap_err().contains("certs invite"), "only once");

    let future = renew(&mut ledger, &healed, later(DAY_MS - 1000)).unwrap();
    assert!(renew(&mut ledger, &healed, later(DAY_MS)).is_err(), "its holder lives on, but this key is old");
    assert_eq!(renew(&mut ledger, &future, NOW).unwrap().lapse(NOW), None);
}

#[test]
fn an_expired_certificate_stays_so_when_init_signs_its_successor() {
    let mut ledger = Ledger::default();
    let expired = join(&mut ledger, "admin", false, 1);
    let now = later(3 * DAY_MS);
    let successor = signed(&Grant::after(&expired).unwrap(), now);
    ledger.adopt(&successor, now);
    assert!(renew(&mut ledger, &expired, now).unwrap_err().contains("has expired"));
    assert!(renew(&mut ledger, &successor, now).is_ok());
}

#[test]
fn a_clock_that_was_ahead_once_does_not_prolong_a_later_certificate() {
    let mut ledger = Ledger::default();
    let first = join(&mut ledger, "ann", false, 1);
    let ahead = later(400 * DAY_MS);
    let future = renew(&mut ledger, &signed(&Grant::after(&first).unwrap(), ahead), ahead).unwrap();
    let healed = renew(&mut ledger, &future, NOW).unwrap();
    assert!(renew(&mut ledger, &healed, later(2 * DAY_MS)).unwrap_err().contains("has expired"));
}

#[test]
fn dropping_a_user_ends_a_certificate_from_the_future_too() {
    let mut ledger = Ledger::default();
    let first = join(&mut ledger, "ann", false, 1);
    let future = renew(&mut ledger, &first, later(DAY_MS / 2)).unwrap();
    ledger.drop_user("ann", NOW);
    assert!(ledger.refusal(&future).is_some() && renew(&mut ledger, &future, NOW).is_err());
}
