//! Tests of connections whose certificate stops being valid while they are open.

use super::*;
use crate::clock;
use crate::tls::testing::{Authority, subject};
use crate::tls::{CA_FILE, Tls};
use gtstore_protocol::certificate::MEMBER_NAME;
use gtstore_protocol::types::WallMs;
use tempfile::TempDir;

/// A server that `own` has signed, and that also trusts `other`.
fn trusting_both(own: &Authority, other: &Authority) -> (Side, SocketAddr, TempDir) {
    let ((mut side, addr), dir) = (Side::listener(), own.member("node").1);
    std::fs::write(dir.path().join(CA_FILE), own.pem() + &other.pem()).unwrap();
    side.net.set_tls(Tls::load(dir.path(), MEMBER_NAME).unwrap());
    (side, addr, dir)
}

fn trust_only(server: &Side, dir: &TempDir, authority: &Authority) {
    std::fs::write(dir.path().join(CA_FILE), authority.pem()).unwrap();
    server.net.tls().unwrap().reload().unwrap();
}

/// Polls until every open connection has been checked once more.
fn sweep(server: &mut Side) {
    let due = server.net.trust_due();
    until(server, &mut Side::new(), "certificates are checked", |server, _| {
        let is_checked =
            |conn: &Conn| conn.certificate.is_none() || conn.removals == server.net.security.trust.removals;
        server.net.trust_due() != due && server.net.open_conns().all(|(_, conn)| is_checked(conn))
    });
}

#[test]
fn a_revoked_server_loses_its_links_and_gets_no_new_ones() {
    let authority = Authority::new();
    let ((mut revoked, addr), (mut member, _)) = (Side::member(&authority), Side::member(&authority));
    member.net.dial(&addr.to_string(), client_hello());
    revoked.let_in(&mut member);
    let fingerprint = revoked.net.tls().unwrap().certificate().fingerprint;
    member
        .net
        .trust_until(move |certificate| (certificate.fingerprint != fingerprint).then_some(certificate.ends));
    assert!(member.wait_for_close(&mut revoked).contains("revoked"));
    member.seen.clear();
    member.net.dial(&addr.to_string(), client_hello());
    assert!(member.wait_for_close(&mut revoked).contains("revoked"));
    assert!(revoked.in_auth().is_none());
}

#[test]
fn removing_an_authority_ends_the_connections_that_rest_on_it_and_no_others() {
    let (old, new) = (Authority::new(), Authority::new());
    let (mut server, addr, dir) = trusting_both(&new, &old);
    let (ann, mut others) = (subject("ann", &[]), Vec::new());
    let [old_user, new_user, by_password] =
        [new.user(&old, &ann), new.user(&new, &ann), new.trusted()].map(|credentials| {
            let mut client = Side::client(credentials, addr).0;
            let conn = server.let_in(&mut client).0;
            others.push(client);
            conn
        });
    let [old_link, new_link] = [(&old, &new), (&new, &old)].map(|(own, other)| {
        let (mut peer, addr, _) = trusting_both(own, other);
        let conn = server.net.dial(&addr.to_string(), client_hello());
        peer.let_in(&mut server);
        until(&mut server, &mut peer, "it is welcomed", |server, _| server.opened().contains(&conn));
        others.push(peer);
        conn
    });

    trust_only(&server, &dir, &new);
    sweep(&mut server);
    let why = "the CA of its certificate is no longer trusted";
    assert_eq!(server.closed(), [(old_user, why), (old_link, why)]);
    assert!([new_user, by_password, new_link].iter().all(|&conn| server.net.proof(conn).is_some()));
    assert!(matches!(server.in_auth(), Some(AuthEvent::Untrusted { .. })));
}

#[test]
fn a_handshake_that_began_before_an_authority_was_removed_does_not_rest_on_it() {
    let (old, new) = (Authority::new(), Authority::new());
    let (mut server, addr, dir) = trusting_both(&new, &old);
    let mut client = Side::client(new.user(&old, &subject("ann", &[])), addr).0;
    until(&mut client, &mut server, "the handshake has begun", |_, server| {
        server.net.open_conns().any(|(_, conn)| conn.stream.is_in_handshake())
    });
    trust_only(&server, &dir, &new);
    sweep(&mut server);
    assert!(matches!(server.wait_for(&mut client, Side::in_auth), AuthEvent::Untrusted { .. }));
    assert!(server.in_auth().is_none());
}

#[test]
fn a_dialed_link_ends_when_the_time_of_its_certificate_is_up() {
    let authority = Authority::new();
    let ((mut peer, addr), (mut member, _)) = (Side::member(&authority), Side::member(&authority));
    let conn = member.net.dial(&addr.to_string(), client_hello());
    peer.let_in(&mut member);
    let certificate = lookup(&mut member.net.conns, conn).unwrap().certificate.as_mut().unwrap();
    Arc::make_mut(certificate).ends = clock::wall();

    // Extend the certificate's acceptance by an hour, as happens when its holder has renewed it.
    member.net.trust_until(|certificate| Some(WallMs(certificate.ends.0 + 3_600_000)));
    sweep(&mut member);
    assert!(member.closed().is_empty());

    let soon = WallMs(clock::wall().0 + 100);
    member.net.trust_until(move |_| Some(soon));
    assert!(member.wait_for_close(&mut peer).contains("has expired"));
    assert!(clock::wall() >= soon);
}
