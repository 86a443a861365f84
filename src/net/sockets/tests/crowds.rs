//! Many connections at once, and many large replies.

use super::*;
use crate::limits::LARGE_WRITE_BYTES_PER_TURN;

#[test]
fn connections_wait_in_the_accept_queue_while_the_loop_is_busy() {
    let (_server, addr) = Side::listener();
    // A connect that finds the queue full would never complete, since nothing is accepted.
    let connect = |_| Plain::connect_timeout(&addr, PATIENCE).unwrap();
    let _waiting: Vec<Plain> = (0..300).map(connect).collect();
}

#[test]
fn a_small_reply_leaves_in_its_turn_however_many_large_ones_wait() {
    const READERS: usize = 40;
    let mut server = Side::new();
    let addr = server.net.listen_http("127.0.0.1:0".parse().unwrap()).unwrap();
    let ask = |_| {
        let mut socket = Plain::connect(addr).unwrap();
        socket.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
        socket
    };
    let _sockets: Vec<Plain> = (0..=READERS).map(ask).collect();
    until(&mut server, &mut Side::new(), "all have asked", |server, _| server.seen.len() > READERS);
    let conns: Vec<ConnId> = server.seen.iter().filter_map(NetEvent::conn).collect();
    let (large, small) = (Response::new(200, "a/b", vec![0; 1 << 20]), Response::new(200, "a/b", "small"));
    conns[..READERS].iter().for_each(|&conn| server.net.respond(conn, &large));
    server.net.respond(conns[READERS], &small);
    let whole = server.net.queued(conns[0]);

    server.net.flush();
    assert_eq!(server.net.queued(conns[READERS]), 0);
    assert!(server.net.traffic().sent_bytes as usize <= LARGE_WRITE_BYTES_PER_TURN + 2 * whole);
    // The other connections get their turn to write without a new poll event.
    while conns.iter().any(|&conn| server.net.queued(conn) == whole) {
        assert_eq!(server.net.due(), Some(Duration::ZERO));
        server.turn();
    }
}
