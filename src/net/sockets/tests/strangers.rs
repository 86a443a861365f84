//! Tests of the limits that keep unauthenticated connections from taking the resources of authenticated ones.

use super::tls::{LOOPBACK, speak};
use super::*;
use crate::limits::{HTTP_STRANGER_BYTES_MAX, HTTP_STRANGER_SHARE, STRANGER_BYTES_MAX};
use crate::sockets::unauthenticated::Quota;
use crate::tls::Credentials;
use crate::tls::testing::Authority;
use gtstore_protocol::ring::Level;

const GET: &[u8] = b"GET / HTTP/1.1\r\n\r\n";

/// Starts a secure server, and returns it with its HTTP address.
fn web_server(authority: &Authority) -> (Side, SocketAddr) {
    let mut server = Side::member(authority).0;
    let addr = server.net.listen_http(LOOPBACK.parse().unwrap()).unwrap();
    (server, addr)
}

fn applicant(credentials: Credentials, addr: SocketAddr) -> Side {
    let mut side = Side::new();
    side.net.set_credentials(credentials);
    side.net.dial(&addr.to_string(), Hello::new(Role::Applicant, ClusterId(0), Incarnation(0)));
    side
}

fn as_manager((mut side, addr): (Side, SocketAddr)) -> (Side, SocketAddr) {
    side.net.set_identity(Identity {
        cluster_id: CLUSTER,
        server: Server::Manager,
        incarnation: Incarnation(1),
        level: Level::NEWEST,
    });
    (side, addr)
}

/// Sends bytes on a new connection, and returns it once the server has raised an event for it.
fn ask(server: &mut Side, addr: SocketAddr, bytes: &[u8]) -> (Plain, ConnId) {
    let mut socket = Plain::connect(addr).unwrap();
    socket.write_all(bytes).unwrap();
    let asked = |event: &NetEvent| matches!(event, NetEvent::Asked { .. });
    (socket, server.wait_for(&mut Side::new(), |server| server.seen.pop().filter(asked)?.conn()))
}

/// Shrinks a connection's send buffer, so that a response of 1 MiB does not fit.
fn narrow(server: &Side, conn: ConnId) {
    socket2::SockRef::from(&server.net.find(conn).unwrap().stream.socket)
        .set_send_buffer_size(64 << 10)
        .unwrap();
}

#[test]
fn an_applicant_without_tls_is_refused() {
    for (mut server, addr) in [Side::member(&Authority::new()), Side::listener()].map(as_manager) {
        let why = applicant(Credentials::default(), addr).wait_for_close(&mut server);
        assert!(why.contains("only over TLS") && server.seen.is_empty(), "{why}");
    }
}

#[test]
fn applicants_take_places_only_from_each_other() {
    let authority = Authority::new();
    let (mut server, addr) = as_manager(Side::member(&authority));
    server.net.places.clients_max = 8;
    let apply = |_| {
        let mut side = applicant(authority.trusted(), addr);
        (server.let_in(&mut side).0, side)
    };
    let applicants: Vec<_> = (0..10).map(apply).collect();
    let is_open: Vec<bool> = applicants.iter().map(|(conn, _)| server.net.proof(*conn).is_some()).collect();
    assert_eq!(is_open, [[false; 8].as_slice(), &[true; 2]].concat());
    let mut clients: Vec<Side> = Vec::new();
    for _ in 0..8 {
        let mut client = Side::client(authority.trusted(), addr).0;
        server.let_in(&mut client);
        clients.push(client);
    }
    // A certificate request is admitted although the clients' quota is full, and displaces no client.
    server.let_in(&mut applicant(authority.trusted(), addr));
    assert!(clients.iter().all(|client| client.closed().is_empty()));
}

#[test]
fn a_stranger_gets_its_next_response_and_more_time_only_after_it_has_read_the_last() {
    let (mut server, addr) = web_server(&Authority::new());
    let (mut socket, conn) = ask(&mut server, addr, &GET.repeat(2));
    let due = |server: &Side| server.net.find(conn).unwrap().stranger.as_ref().unwrap().due;
    let first_due = due(&server);
    narrow(&server, conn);
    server.net.respond(conn, &Response::new(200, "a/b", vec![0; 1 << 20]));
    (0..5).for_each(|_| server.turn());
    assert!(server.net.queued(conn) > 0, "the socket is not full");
    assert!(server.seen.is_empty() && due(&server) == first_due);

    let reader = std::thread::spawn(move || socket.read_exact(&mut vec![0; 1 << 20]).map(|()| socket));
    let next = server.wait_for(&mut Side::new(), |server| server.seen.pop());
    assert!(matches!(next, NetEvent::Asked { request: Ok(_), .. }) && due(&server) > first_due);
    reader.join().unwrap().unwrap();
}

#[test]
fn unread_responses_of_strangers_leave_room_for_those_of_users() {
    let (mut server, addr) = web_server(&Authority::new());
    let [user, stranger] = [(); 2].map(|()| ask(&mut server, addr, GET));
    server.net.admit(user.1);
    server.net.web_bytes += HTTP_STRANGER_BYTES_MAX;
    for conn in [user.1, stranger.1] {
        narrow(&server, conn);
        server.net.respond(conn, &Response::new(200, "a/b", vec![0; 1 << 20]));
    }
    assert!(server.wait_for_close(&mut Side::new()).contains("does not read"));
    assert!(server.net.queued(user.1) > 0 && server.net.proof(stranger.1).is_none());
}

#[test]
fn newcomers_to_a_full_port_take_their_share_from_idle_connections_and_no_more() {
    let (mut server, addr) = web_server(&Authority::new());
    let share = 6;
    server.net.webs_max = share * HTTP_STRANGER_SHARE;
    let log_in = |_| {
        let (socket, conn) = ask(&mut server, addr, GET);
        server.net.admit(conn);
        server.net.respond(conn, &Response::new(200, "a/b", ""));
        server.turn();
        socket
    };
    let _idle: Vec<Plain> = (0..share * HTTP_STRANGER_SHARE).map(log_in).collect();
    let newcomers: Vec<_> = (0..share).map(|_| ask(&mut server, addr, GET)).collect();
    assert!(newcomers.iter().all(|(_, conn)| server.net.proof(*conn).is_some()));
    let _flood: Vec<_> = (0..3 * share).map(|_| ask(&mut server, addr, GET)).collect();
    assert_eq!(
        (server.net.unauthenticated.count(Quota::Http), server.net.webs),
        (share + 1, server.net.webs_max)
    );
}

#[test]
fn a_stranger_that_is_still_sending_gets_to_read_its_refusal() {
    let authority = Authority::new();
    let (mut server, web) = web_server(&authority);
    let redis = server.net.listen_redis(LOOPBACK.parse().unwrap()).unwrap();
    for addr in [web, redis] {
        let client = speak(&authority, addr, |mut stream| {
            socket2::SockRef::from(&stream.sock).set_send_buffer_size(4 * STRANGER_BYTES_MAX)?;
            stream.write_all(b"PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n")?;
            stream.write_all(&vec![b'x'; 1_000_000])?;
            std::io::read_to_string(stream)
        });
        let conn = server.wait_for(&mut Side::new(), |server| server.seen.pop()?.conn());
        if addr == web {
            server.net.respond(conn, &Response::new(401, "text/plain", "log in"));
        } else {
            let mut refusal = Writer::default();
            refusal.raw(b"log in");
            server.net.send_redis(conn, &mut refusal, Flow::Ends);
        }
        until(&mut server, &mut Side::new(), "both have ended", |server, _| {
            client.is_finished() && server.net.find(conn).is_none()
        });
        assert!(client.join().unwrap().unwrap().ends_with("log in"));
        server.seen.clear();
    }
}
