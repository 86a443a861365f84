//! Tests of dialing host names.

use super::*;
use std::sync::{Mutex, OnceLock};

#[test]
fn a_dial_that_fails_is_told_once() {
    let mut client = Side::new();
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let refused = client.net.dial(&free.to_string(), client_hello());
    let nonsense = client.net.dial("no port here", client_hello());
    let forgotten = client.net.dial("nor here", client_hello());
    client.net.close(forgotten);
    let start = Instant::now();
    while client.closed().len() < 2 {
        assert!(start.elapsed() < PATIENCE);
        client.turn();
    }
    let told: Vec<_> = client.closed().iter().map(|(conn, _)| *conn).collect();
    assert!(told.contains(&refused) && told.contains(&nonsense) && told.len() == 2);
}

#[test]
fn a_name_that_nobody_answers_for_holds_up_nothing_and_is_dialed_where_it_was_last() {
    /// Lookups hang while this is held.
    static SILENCE: Mutex<()> = Mutex::new(());
    static ADDR: OnceLock<SocketAddr> = OnceLock::new();
    let (mut server, addr) = Side::listener();
    ADDR.set(addr).unwrap();
    let mut client = Side::new();
    client.net.names.resolve = |name| {
        let _answers = SILENCE.lock().unwrap();
        assert_eq!(name, "n1:7401");
        Ok(VecDeque::from([*ADDR.get().unwrap()]))
    };

    let silence = SILENCE.lock().unwrap();
    let named = client.net.dial("n1:7401", client_hello());
    let given_up = client.net.dial("n1:7401", client_hello());
    let numeric = client.net.dial(&addr.to_string(), client_hello());
    until(&mut server, &mut client, "the loop goes on", |_, client| client.opened() == [numeric]);
    client.net.close(given_up);
    drop(silence);
    until(&mut server, &mut client, "the name is found", |_, client| client.opened() == [numeric, named]);

    let _silence = SILENCE.lock().unwrap();
    let again = client.net.dial("n1:7401", client_hello());
    until(&mut server, &mut client, "it is dialed again", |_, client| client.opened().contains(&again));
    assert!(client.closed().is_empty());
}

#[test]
fn a_name_that_is_not_found_in_time_ends_the_dial() {
    let mut client = Side::new();
    client.net.hello_timeout = Duration::from_millis(50);
    client.net.names.resolve = |_| {
        std::thread::park();
        Err(ErrorKind::NotFound.into())
    };
    let dialed = client.net.dial("n1:7401", client_hello());
    let start = Instant::now();
    while client.closed().is_empty() {
        assert!(start.elapsed() < PATIENCE);
        client.turn();
    }
    assert_eq!(client.closed()[0].0, dialed);
    assert!(client.closed()[0].1.contains("n1:7401"));
    assert!(client.net.conns.is_empty());
}

#[test]
fn a_name_is_reached_at_its_last_address_although_the_others_say_nothing() {
    static ADDRS: OnceLock<[SocketAddr; 3]> = OnceLock::new();
    let (mut server, addr) = Side::listener();
    // The accept queue holds one connection. Later dials get no response.
    let (full, silent) = unlistening();
    full.listen(0).unwrap();
    let _first = Plain::connect(silent).unwrap();
    let mute = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    ADDRS.set([silent, mute.local_addr().unwrap(), addr]).unwrap();
    let mut client = Side::new();
    client.net.names.resolve = |_| Ok(VecDeque::from(*ADDRS.get().unwrap()));
    client.net.hello_timeout = PATIENCE;
    let dialed = client.net.dial("n1:7401", client_hello());
    until(&mut server, &mut client, "the first dial is welcomed", |_, client| client.opened() == [dialed]);
    assert!(
        client.seen.iter().all(|event| event.conn().is_none_or(|conn| conn == dialed)),
        "{:?}",
        client.seen
    );
    assert_eq!((client.net.conns.len(), client.net.peer_addr(dialed)), (1, Some(addr)));
    client.net.send(dialed, RequestId(1), &blob(10));
    until(&mut server, &mut client, "a request arrives", |server, _| server.frames().len() == 1);
    server.net.send(server.opened()[0], RequestId(1), &blob(10));
    until(&mut server, &mut client, "its reply arrives", |_, client| client.frames().len() == 1);

    let given_up = client.net.dial("n1:7401", client_hello());
    client.turn();
    client.net.close(given_up);
    client.turn();
    assert_eq!((client.net.conns.len(), client.closed()), (1, vec![]));
}

#[test]
fn a_name_whose_addresses_all_refuse_fails_once_and_names_each() {
    static ADDRS: OnceLock<[SocketAddr; 2]> = OnceLock::new();
    let held = [unlistening(), unlistening()];
    ADDRS.set([held[0].1, held[1].1]).unwrap();
    let mut client = Side::new();
    client.net.names.resolve = |_| Ok(VecDeque::from(*ADDRS.get().unwrap()));
    let dialed = client.net.dial("n1:7401", client_hello());
    until(&mut Side::new(), &mut client, "the dial fails", |_, client| !client.closed().is_empty());
    let [(conn, why)] = client.closed()[..] else { panic!("{:?}", client.seen) };
    assert!(conn == dialed && held.iter().all(|(_, addr)| why.contains(&addr.to_string())), "{why}");
    assert!(client.net.conns.is_empty());
}

/// Binds a port without listening on it, so that it refuses connections.
fn unlistening() -> (socket2::Socket, SocketAddr) {
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
    let addr = socket.local_addr().unwrap().as_socket().unwrap();
    (socket, addr)
}
