//! Tests of encrypted connections, and of how they wait for authentication.

use super::*;
use crate::limits::STRANGER_BYTES_MAX;
use crate::tls::Credentials;
use crate::tls::testing::{Authority, subject};
use gtstore_protocol::certificate::MEMBER_NAME;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::wire::hello::{DENIED, Login};
use rustls::{ClientConnection, StreamOwned};

pub(super) const LOOPBACK: &str = "127.0.0.1:0";

impl Side {
    /// Starts a secure server. Its certificate directory is deleted at once, so it never reloads its certificate.
    pub(super) fn member(authority: &Authority) -> (Self, SocketAddr) {
        let (mut side, addr) = Self::listener();
        side.net.set_tls(authority.member("node").0);
        (side, addr)
    }

    pub(super) fn client(credentials: Credentials, addr: SocketAddr) -> (Self, ConnId) {
        let mut side = Self::new();
        side.net.set_credentials(credentials);
        let conn = side.net.dial(&addr.to_string(), client_hello());
        (side, conn)
    }

    /// Takes the first event for the authenticator.
    pub(super) fn in_auth(&mut self) -> Option<AuthEvent> {
        let at = self.seen.iter().position(|event| matches!(event, NetEvent::Authenticator(_)))?;
        if let NetEvent::Authenticator(event) = self.seen.remove(at) { Some(event) } else { None }
    }

    fn redis_bytes(&self) -> usize {
        let count = |event: &NetEvent| {
            if let NetEvent::Redis { event: RedisEvent::Bytes(bytes), .. } = event { bytes.len() } else { 0 }
        };
        self.seen.iter().map(count).sum()
    }

    /// Polls until `find` returns something.
    pub(super) fn wait_for<T>(
        &mut self,
        other: &mut Side,
        mut find: impl FnMut(&mut Side) -> Option<T>,
    ) -> T {
        let mut found = None;
        until(self, other, "it is found", |side, _| {
            found = find(side);
            found.is_some()
        });
        found.unwrap()
    }

    pub(super) fn wait_for_close(&mut self, other: &mut Side) -> String {
        self.wait_for(other, |side| side.closed().first().map(|closed| closed.1.to_owned()))
    }

    /// Admits the next Hello, and waits until the client is welcomed.
    pub(super) fn let_in(&mut self, client: &mut Side) -> (ConnId, Option<Login>) {
        let AuthEvent::Hello { conn, login, .. } = self.wait_for(client, Side::in_auth) else {
            panic!("no Hello")
        };
        assert!(!self.opened().contains(&conn));
        self.net.admit(conn);
        until(self, client, "both are open", |a, b| a.opened().contains(&conn) && !b.opened().is_empty());
        (conn, login)
    }
}

/// Runs a blocking TLS client on a thread of its own.
pub(super) fn speak<T: Send + 'static>(
    authority: &Authority,
    addr: SocketAddr,
    talk: impl FnOnce(StreamOwned<ClientConnection, Plain>) -> T + Send + 'static,
) -> std::thread::JoinHandle<T> {
    let session = authority.trusted().session().unwrap().unwrap();
    std::thread::spawn(move || talk(StreamOwned::new(session, Plain::connect(addr).unwrap())))
}

/// A connection that sends the first flight of a handshake, and nothing more.
fn half_open(authority: &Authority, addr: SocketAddr) -> Plain {
    let mut socket = Plain::connect(addr).unwrap();
    authority.trusted().session().unwrap().unwrap().write_tls(&mut socket).unwrap();
    socket
}

#[test]
fn one_port_takes_certificates_passwords_and_plain_connections() {
    let authority = Authority::new();
    let (mut server, addr) = Side::member(&authority);
    let password = Login::Password { user: "bob".to_owned(), password: Secret::new("sesame") };
    for (credentials, expected) in [
        (authority.user(&authority, &subject("ann", &[])), (true, Some("ann"), None)),
        (authority.trusted().with_password("bob", "sesame"), (true, None, Some(password))),
        (Credentials::pinned(authority.fingerprint()).unwrap(), (true, None, None)),
        (Credentials::default(), (false, None, None)),
    ] {
        let (conn, login) = server.let_in(&mut Side::client(credentials, addr).0);
        let Proof { is_encrypted, certificate, .. } = server.net.proof(conn).unwrap();
        assert_eq!((is_encrypted, certificate.as_ref().map(|it| it.name.as_str()), login), expected);
    }
}

#[test]
fn a_login_of_any_length_is_not_taken_for_tls() {
    let (mut server, addr) = Side::member(&Authority::new());
    // A TLS handshake begins with the bytes 22 and 3. One of these frames begins with 22, and another with both.
    for bytes in 0..=256 {
        let credentials = Credentials::default().with_password("u".repeat(bytes), "p".repeat(512));
        let mut client = Side::client(credentials, addr).0;
        assert!(server.let_in(&mut client).1.is_some());
    }
}

#[test]
fn frames_of_every_size_cross_an_encrypted_connection_whose_socket_fills_up() {
    let authority = Authority::new();
    let (mut server, addr) = Side::member(&authority);
    let (mut client, dialed) = Side::client(authority.trusted(), addr);
    let accepted = server.let_in(&mut client).0;
    let sizes =
        [0, 1, 4000, (16 << 10) - 28, 16 << 10, (64 << 10) - 28, 64 << 10, 3, 1 << 20, 1 << 20, 1 << 20, 5];
    for (side, conn) in [(&mut client, dialed), (&mut server, accepted)] {
        for size in sizes.into_iter().cycle().take(2 * sizes.len()) {
            side.net.send(conn, RequestId(1), &blob(size));
            side.net.flush();
        }
    }
    assert!(server.net.queued(accepted) > 0, "the socket is not full");
    until(&mut server, &mut client, "all have arrived", |a, b| {
        [a, b].iter().all(|side| side.frames().len() == 2 * sizes.len())
    });
    for side in [&server, &client] {
        let mut arrived = side.frames().into_iter().zip(sizes.into_iter().cycle());
        assert!(arrived.all(|(frame, size)| frame.body[4..] == blob(size).0));
        assert!(!side.net.has_queued());
    }
    client.net.send(dialed, RequestId(2), &blob(9));
    client.net.close(dialed);
    server.wait_for_close(&mut client);
    assert_eq!(server.frames().last().unwrap().request, RequestId(2), "what precedes the end is delivered");
}

#[test]
fn a_client_tells_its_secret_to_no_server_that_it_does_not_trust() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    for ((mut server, addr), credentials, said) in [
        (Side::member(&theirs), ours.trusted(), "not signed by a CA"),
        (Side::member(&theirs), Credentials::pinned(ours.fingerprint()).unwrap(), "not signed by a CA"),
        (
            Side::member(&ours),
            ours.trusted().with_member_name("db.example").unwrap(),
            "lacks the member name",
        ),
        (Side::listener(), ours.trusted(), "does not speak TLS"),
    ] {
        let why = Side::client(credentials.with_token("ticket"), addr).0.wait_for_close(&mut server);
        assert!(why.contains(DENIED) && why.contains(said), "{why}");
        assert!(server.in_auth().is_none() && server.opened().is_empty());
    }
}

#[test]
fn a_foreign_or_expired_certificate_is_reported_on_both_sides() {
    let authority = Authority::new();
    let mut expired = subject("ann", &[]);
    expired.not_after = rcgen::date_time_ymd(2001, 1, 1);
    for (credentials, said) in [
        (authority.user(&Authority::new(), &subject("node", &[MEMBER_NAME])), "not signed by a CA"),
        (authority.user(&authority, &expired), "has expired"),
    ] {
        let (mut server, addr) = Side::member(&authority);
        let why = Side::client(credentials, addr).0.wait_for_close(&mut server);
        assert!(why.contains(DENIED) && why.contains(said), "{why}");
        assert!(matches!(server.in_auth(), Some(AuthEvent::Untrusted { why, .. }) if why.contains(said)));
    }
}

#[test]
fn a_server_dials_without_tls_only_while_its_cluster_is_open() {
    let ((mut plain, addr), (mut member, _)) = (Side::listener(), Side::member(&Authority::new()));
    member.net.dial(&addr.to_string(), client_hello());
    assert!(member.wait_for_close(&mut plain).contains("does not speak TLS"));
    member.seen.clear();

    member.net.set_closed(false);
    let conn = member.net.dial(&addr.to_string(), client_hello());
    until(&mut member, &mut plain, "it is welcomed", |member, _| member.opened() == [conn]);
    assert!(!member.net.proof(conn).unwrap().is_encrypted);
    member.net.set_closed(true);
    assert!(member.wait_for_close(&mut plain).contains("has no TLS"));
}

#[test]
fn nothing_behind_a_hello_is_taken_before_it_is_admitted() {
    let (mut server, addr) = Side::member(&Authority::new());
    let (mut client, dialed) = Side::client(Credentials::default(), addr);
    client.net.send(dialed, RequestId(1), &blob(8));
    let AuthEvent::Hello { conn, .. } = server.wait_for(&mut client, Side::in_auth) else {
        panic!("no Hello")
    };
    server.turn();
    server.net.turn_away(conn, gtstore_protocol::wire::hello::RefusalCause::Auth, "who are you".to_owned());
    assert_eq!(client.wait_for_close(&mut server), format!("{DENIED}: who are you"));
    assert!(server.frames().is_empty() && server.opened().is_empty());
}

#[test]
fn a_redis_client_is_read_only_so_far_before_its_login_and_only_so_long() {
    let authority = Authority::new();
    let (mut server, nobody) = (Side::member(&authority).0, &mut Side::new());
    let addr = server.net.listen_redis(LOOPBACK.parse().unwrap()).unwrap();
    let client = speak(&authority, addr, |mut stream| {
        stream.write_all(&[b'x'; 3 * STRANGER_BYTES_MAX]).unwrap();
        stream.read_to_end(&mut Vec::new()).unwrap()
    });
    until(&mut server, nobody, "the cap is reached", |server, _| server.redis_bytes() >= STRANGER_BYTES_MAX);
    (0..5).for_each(|_| server.turn());
    assert_eq!(server.redis_bytes(), STRANGER_BYTES_MAX);
    assert_ne!(server.net.due(), Some(Duration::ZERO), "the loop spins");
    assert!(matches!(server.seen[0], NetEvent::Redis { event: RedisEvent::Accepted { .. }, .. }));
    let conn = server.seen[0].conn().unwrap();
    server.net.admit(conn);
    until(&mut server, nobody, "the rest is read", |server, _| {
        server.redis_bytes() == 3 * STRANGER_BYTES_MAX
    });

    let _silent = Plain::connect(addr).unwrap();
    let late = server.wait_for(nobody, |server| server.net.unauthenticated.strangers().next());
    lookup(&mut server.net.conns, late).unwrap().stranger.as_mut().unwrap().due = Instant::now();
    until(&mut server, nobody, "the silent one is closed", |server, _| server.net.find(late).is_none());

    let mut goodbye = Writer::default();
    goodbye.raw(b"+OK\r\n");
    server.net.send_redis(conn, &mut goodbye, Flow::Ends);
    until(&mut server, nobody, "the client has read the end", |_, _| client.is_finished());
    assert_eq!(client.join().unwrap(), 5);
}

#[test]
fn a_guest_stays_without_a_login_and_is_read_only_so_far_between_two_replies() {
    let (mut server, nobody) = (Side::member(&Authority::new()).0, &mut Side::new());
    let [open, usual] = [(); 2].map(|()| server.net.listen_redis(LOOPBACK.parse().unwrap()).unwrap());
    server.net.allow_guests(open);
    let mut client = Plain::connect(open).unwrap();
    client.write_all(&[b'x'; 3 * STRANGER_BYTES_MAX]).unwrap();
    until(&mut server, nobody, "the cap is reached", |server, _| server.redis_bytes() >= STRANGER_BYTES_MAX);
    let (guest, mut reply) = (server.seen[0].conn().unwrap(), Writer::default());
    reply.raw(b"+OK\r\n");
    server.net.send_redis(guest, &mut reply, Flow::Reads);
    until(&mut server, nobody, "more is read", |server, _| server.redis_bytes() > STRANGER_BYTES_MAX);

    let _silent = Plain::connect(usual).unwrap();
    let late =
        server.wait_for(nobody, |server| server.net.unauthenticated.strangers().find(|&it| it != guest));
    for conn in [guest, late] {
        lookup(&mut server.net.conns, conn).unwrap().stranger.as_mut().unwrap().due = Instant::now();
    }
    until(&mut server, nobody, "the other is closed", |server, _| server.net.find(late).is_none());
    assert!(server.net.find(guest).is_some() && server.redis_bytes() <= 2 * STRANGER_BYTES_MAX);
}

#[test]
fn redis_clients_that_wait_to_be_accepted_can_be_closed() {
    let mut server = Side::new();
    let mut client = Plain::connect(server.net.listen_redis(LOOPBACK.parse().unwrap()).unwrap()).unwrap();
    server.net.with_http_only(Net::close_waiting_redis);
    assert_eq!(client.read(&mut [0]).unwrap(), 0);
}

#[test]
fn the_body_of_a_request_is_read_only_after_its_head_is_admitted() {
    let authority = Authority::new();
    let (mut server, nobody) = (Side::member(&authority).0, &mut Side::new());
    let addr = server.net.listen_http(LOOPBACK.parse().unwrap()).unwrap();
    let client = speak(&authority, addr, |mut stream| {
        stream.write_all(b"PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\n").unwrap();
        stream.write_all(&vec![b'x'; 100_000]).unwrap();
        std::io::read_to_string(stream).unwrap()
    });
    let AuthEvent::Head { conn, .. } = server.wait_for(nobody, Side::in_auth) else { panic!("no head") };
    (0..5).for_each(|_| server.turn());
    assert!(server.seen.is_empty() && server.net.web_bytes <= STRANGER_BYTES_MAX);
    server.net.admit(conn);
    let asked = server.wait_for(nobody, |server| server.seen.pop());
    assert!(matches!(asked, NetEvent::Asked { request: Ok(request), .. } if request.body.len() == 100_000));
    server.net.respond(conn, &Response { closes: true, ..Response::new(200, "text/plain", "stored") });
    until(&mut server, nobody, "the client has read the end", |_, _| client.is_finished());
    assert!(client.join().unwrap().ends_with("stored"));
}

#[test]
fn half_open_handshakes_take_no_place_from_those_who_log_in() {
    let authority = Authority::new();
    let (mut server, addr) = Side::member(&authority);
    (server.net.places.clients_max, server.net.places.nodes_max) = (4, 1);
    let redis = server.net.listen_redis(LOOPBACK.parse().unwrap()).unwrap();
    let mut early = Side::client(authority.trusted(), addr).0;
    let first = server.let_in(&mut early).0;
    let _flood: Vec<Plain> =
        [redis; 8].into_iter().chain([addr; 80]).map(|addr| half_open(&authority, addr)).collect();
    until(&mut server, &mut early, "all places are taken", |server, _| server.net.places.are_all_taken());
    server.let_in(&mut Side::client(authority.trusted(), addr).0);
    assert!(server.net.proof(first).is_some());
}

#[test]
fn a_flood_of_handshakes_does_not_hold_up_a_request() {
    let authority = Authority::new();
    let (mut server, addr) = Side::member(&authority);
    let (mut client, dialed) = Side::client(authority.trusted(), addr);
    server.let_in(&mut client);
    let _flood: Vec<Plain> = (0..60).map(|_| half_open(&authority, addr)).collect();
    until(&mut server, &mut client, "handshakes wait", |server, _| {
        server.net.unauthenticated.has_handshakes()
    });
    client.net.send(dialed, RequestId(1), &blob(8));
    until(&mut client, &mut server, "the request has arrived", |_, server| !server.frames().is_empty());
    assert!(server.net.unauthenticated.has_handshakes(), "the request has waited for all of them");
}
