//! Tests of certificate directories on a real disk, and of the certificates in them.

use super::testing::{Authority, subject};
use super::*;
use gtstore_protocol::certificate::{Certificate, Fingerprint, Holder, MEMBER_NAME};
use gtstore_protocol::types::WallMs;
use rcgen::{DnType, ExtendedKeyUsagePurpose, date_time_ymd};
use std::time::{Duration, Instant};

#[test]
fn a_certificate_tells_its_name_holder_hosts_and_validity() {
    let mut params = subject("node 1", &["n1.example", MEMBER_NAME, "192.0.2.1", "2001:db8::1"]);
    params.distinguished_name.push(DnType::OrganizationalUnitName, Holder(7).unit());
    // From 2050 on, a time has another encoding.
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2060, 1, 1));
    let (signed, key) = Authority::new().sign(&params);
    let key = rcgen::KeyPair::from_pem(&key).unwrap();
    let read = Certificate::read(signed.der(), MEMBER_NAME).unwrap();
    let expected = Certificate {
        name: "node 1".to_owned(),
        holder: Some(Holder(7)),
        is_member: true,
        hosts: ["192.0.2.1", "2001:db8::1", "n1.example"].map(str::to_owned).to_vec(),
        own_hosts: vec!["n1.example".to_owned()],
        begins: WallMs(1_577_836_800_000),
        ends: WallMs(2_840_140_800_000),
        fingerprint: Fingerprint::of(signed.der()),
        key: Fingerprint::of(&rcgen::PublicKeyData::subject_public_key_info(&key)),
        ..read.clone()
    };
    assert_eq!(expected.fingerprint.to_string().parse(), Ok(expected.fingerprint));
    assert_eq!(read, expected);
}

#[test]
fn neither_a_common_name_nor_a_wildcard_makes_a_member() {
    let signed = Authority::new().sign(&subject(MEMBER_NAME, &["*.gtstore.internal"])).0;
    assert!(!Certificate::read(signed.der(), MEMBER_NAME).unwrap().is_member);
}

#[test]
fn a_damaged_certificate_never_panics() {
    let der = Authority::new().sign(&subject("ann", &["a.example", "::1"])).0.der().to_vec();
    for at in 0..der.len() {
        assert!(Certificate::read(&der[..at], MEMBER_NAME).is_err());
        for byte in [0, b'0', b'9', 0x7f, 0x80, 0x88, 0xff] {
            let mut damaged = der.clone();
            damaged[at] = byte;
            let _ = Certificate::read(&damaged, MEMBER_NAME);
        }
    }
}

#[test]
fn a_folder_that_other_members_would_refuse_is_refused_at_the_start() {
    let (authority, dir) = (Authority::new(), tempfile::tempdir().unwrap());
    let why = || Tls::load(dir.path(), MEMBER_NAME).unwrap_err();
    assert!(why().contains("copy ca.pem there"), "{}", why());
    authority.fill(dir.path(), &subject("ann", &[]));
    assert!(why().contains("lacks the DNS name"), "{}", why());
    let mut params = subject("node", &[MEMBER_NAME]);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    authority.fill(dir.path(), &params);
    assert!(why().contains("for servers and clients"), "{}", why());
    authority.fill(dir.path(), &subject("node", &[MEMBER_NAME]));
    std::fs::write(dir.path().join(CA_FILE), Authority::new().pem()).unwrap();
    assert!(why().contains("must be signed by a CA"), "{}", why());
    std::fs::write(dir.path().join(KEY_FILE), authority.sign(&params).1).unwrap();
    assert!(why().contains("is not the key of"), "{}", why());
}

#[test]
fn new_files_are_taken_once_they_are_whole_and_valid() {
    let authority = Authority::new();
    let (tls, dir) = authority.member("old");
    let mut expired = subject("expired", &[MEMBER_NAME]);
    expired.not_after = date_time_ymd(2001, 1, 1);
    authority.fill(dir.path(), &expired);
    assert!(tls.reload().unwrap_err().contains("expired"));
    let (certificate, key) = authority.sign(&subject("new", &[MEMBER_NAME]));
    std::fs::write(dir.path().join(KEY_FILE), key).unwrap();
    assert!(tls.reload().is_err());
    assert_eq!(tls.certificate().name, "old");

    std::fs::write(dir.path().join(CERT_FILE), certificate.pem()).unwrap();
    let start = Instant::now();
    while tls.certificate().name != "new" {
        assert!(start.elapsed() < Duration::from_secs(20), "the new certificate is not taken");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn credentials_show_no_secret() {
    let shown = format!("{:?}", Authority::new().trusted().with_password("ann", "sesame"));
    assert!(shown.contains("ann") && !shown.contains("sesame"), "{shown}");
}

#[test]
fn a_wildcard_names_one_label() {
    let signed = Authority::new().sign(&subject("node", &["*.db.example", "N1.example"])).0;
    let certificate = Certificate::read(signed.der(), MEMBER_NAME).unwrap();
    assert!(["a.db.example", "A.DB.example", "n1.example"].iter().all(|host| certificate.names(host)));
    assert!(!["db.example", "a.b.db.example", "a.n1.example"].iter().any(|host| certificate.names(host)));
}

#[test]
fn the_chain_leads_to_the_authority_that_has_signed_and_not_to_another_of_its_name() {
    let (signer, namesake, dir) = (Authority::new(), Authority::new(), tempfile::tempdir().unwrap());
    let mut params = subject("node", &[MEMBER_NAME]);
    params.use_authority_key_identifier_extension = true;
    signer.fill(dir.path(), &params);
    std::fs::write(dir.path().join(CA_FILE), signer.pem() + &namesake.pem()).unwrap();
    let issuers = Tls::load(dir.path(), MEMBER_NAME).unwrap().issuers();
    assert_eq!(issuers.iter().map(|issuer| issuer.fingerprint).collect::<Vec<_>>(), [signer.fingerprint()]);
}

#[test]
fn a_client_takes_a_new_certificate_once_it_is_whole_and_valid() {
    let (authority, dir) = (Authority::new(), tempfile::tempdir().unwrap());
    authority.fill(dir.path(), &subject("old", &[]));
    let credentials = Credentials::from_dir(dir.path()).unwrap();
    let after_dial = || credentials.session().map(|_| credentials.generation()).unwrap();
    let mut expired = subject("expired", &[]);
    expired.not_after = date_time_ymd(2001, 1, 1);
    authority.fill(dir.path(), &expired);
    assert_eq!(after_dial(), 0);
    for file in [CERT_FILE, KEY_FILE] {
        std::fs::remove_file(dir.path().join(file)).unwrap();
        assert_eq!(after_dial(), 0);
    }
    authority.fill(dir.path(), &subject("new", &[]));
    assert_eq!([after_dial(), after_dial()], [1, 1]);
}
