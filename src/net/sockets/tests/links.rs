//! Long messages on the links between nodes.

use super::*;
use gtstore_protocol::limits::links::MEDIUM_BYTES_MAX;
use gtstore_protocol::transport::Load;

const LARGE: usize = 2 * MEDIUM_BYTES_MAX;

/// A node at this level, and a peer that has dialed it `count` times.
fn linked(level: Level, count: usize) -> (Side, Side, Vec<ConnId>) {
    let identity = |id| Identity {
        cluster_id: CLUSTER,
        server: Server::Node(NodeId(id)),
        incarnation: Incarnation(1),
        level,
    };
    let ((mut node, addr), mut peer) = (Side::listener(), Side::new());
    node.net.set_identity(identity(1));
    peer.net.set_identity(identity(2));
    let hello = Hello::new(Role::Peer(NodeId(2)), CLUSTER, Incarnation(1));
    let dialed = (0..count).map(|_| peer.net.dial(&addr.to_string(), hello)).collect();
    until(&mut node, &mut peer, "all are open", |_, peer| peer.opened().len() == count);
    (node, peer, dialed)
}

fn order(side: &Side) -> Vec<u64> {
    side.frames().iter().map(|frame| frame.request.0).collect()
}

fn ask(side: &mut Side, conn: ConnId, request: u64, bytes: usize, ties: &[u64]) {
    side.net.ask(conn, (RequestId(request), &blob(bytes)), || ties.to_vec(), false);
}

fn next_load(side: &mut Side) -> Load {
    let start = Instant::now();
    loop {
        assert!(start.elapsed() < PATIENCE, "no load was reported");
        side.turn();
        if let Some((_, load)) = side.net.take_load() {
            return load;
        }
    }
}

#[test]
fn short_requests_pass_a_long_one_from_level_12_on_unless_they_are_tied_to_it() {
    for (level, expected) in [(Level::ELEVEN, [1, 2, 3]), (Level::TWELVE, [3, 1, 2])] {
        let (mut node, mut peer, dialed) = linked(level, 1);
        ask(&mut peer, dialed[0], 1, LARGE, &[7]);
        ask(&mut peer, dialed[0], 2, 10, &[7]);
        ask(&mut peer, dialed[0], 3, 10, &[8]);
        until(&mut node, &mut peer, "all came", |node, _| node.frames().len() == 3);
        assert_eq!(order(&node), expected);
        assert!(node.frames().iter().any(|frame| frame.body.slice(4..) == blob(LARGE).0));
        assert_eq!((node.net.room.due(), peer.net.queued(dialed[0])), (None, 0));
    }
}

#[test]
fn a_node_goes_on_reading_requests_while_it_sends_a_long_reply() {
    let (mut node, mut peer, dialed) = linked(Level::TWELVE, 1);
    node.net.send(node.opened()[0], RequestId(1), &blob(2 * REPLY_BYTES_HIGH));
    ask(&mut peer, dialed[0], 2, 10, &[]);
    until(&mut node, &mut peer, "the request came", |node, _| node.frames().len() == 1);
    assert!(next_load(&mut peer).is_receiving);
    until(&mut node, &mut peer, "the reply came", |_, peer| peer.frames().len() == 1);
}

#[test]
fn a_long_request_that_waits_for_memory_holds_up_no_other() {
    let (mut node, mut peer, dialed) = linked(Level::TWELVE, 2);
    let mut unended = Writer::default();
    write_frame(&mut unended, RequestId(1), &blob(LARGE));
    node.net.room.arriving_max = LARGE;
    lookup(&mut peer.net.conns, dialed[0]).unwrap().writer.raw(&unended.into_bytes()[..1000]);
    peer.net.mark_dirty(dialed[0]);
    until(&mut node, &mut peer, "the memory is taken", |node, _| node.net.room.due().is_some());
    ask(&mut peer, dialed[1], 2, LARGE, &[]);
    ask(&mut peer, dialed[1], 3, 200_000, &[]);
    until(&mut node, &mut peer, "the medium one came", |node, _| node.frames().len() == 1);
    assert!(peer.net.queued(dialed[1]) > LARGE);
    peer.net.close(dialed[0]);
    until(&mut node, &mut peer, "the large one came", |node, _| node.frames().len() == 2);
    assert_eq!((order(&node), node.net.room.due()), (vec![3, 2], None));
}

#[test]
fn a_whole_frame_does_not_wait_for_the_memory_of_the_parts_behind_it() {
    for bytes in [200_000, LARGE] {
        let (mut node, mut peer, dialed) = linked(Level::TWELVE, 1);
        node.net.room.arriving_max = 2 * LARGE;
        ask(&mut peer, dialed[0], 1, 2 * LARGE, &[]);
        until(&mut node, &mut peer, "the memory is taken", |node, _| node.net.room.due().is_some());
        write_frame(&mut lookup(&mut peer.net.conns, dialed[0]).unwrap().writer, RequestId(2), &blob(bytes));
        peer.net.mark_dirty(dialed[0]);
        until(&mut node, &mut peer, "both came", |node, _| node.frames().len() == 2);
        assert_eq!(order(&node), [2, 1]);
    }
}

#[test]
fn a_link_is_reported_while_it_has_a_backlog_and_closed_if_that_never_moves() {
    let (mut node, mut peer, dialed) = linked(Level::TWELVE, 1);
    ask(&mut peer, dialed[0], 1, 10, &[]);
    peer.net.flush();
    assert_eq!(peer.net.loads.due(), None, "a short request has set a timer");
    ask(&mut peer, dialed[0], 2, 2 * LARGE, &[]);
    let standing = Load { is_sending: true, is_far_from_end: true, ..Load::default() };
    assert_eq!(next_load(&mut peer), standing);
    until(&mut node, &mut peer, "it has begun", |node, _| node.net.room.due().is_some());
    assert!(next_load(&mut peer).has_moved);
    peer.net.room.frame_timeout = Duration::from_millis(200);
    until(&mut peer, &mut Side::new(), "it is closed", |peer, _| peer.closed().len() == 1);
    until(&mut node, &mut peer, "its memory is given back", |node, _| node.net.room.due().is_none());
}

#[test]
fn a_large_request_may_take_longer_than_the_timeout_while_it_keeps_arriving() {
    let (mut server, mut client, _, dialed) = pair();
    let frame = frame_bytes(&blob(4 << 20));
    server.net.room.frame_timeout = Duration::ZERO;
    for piece in frame.chunks(3 << 19) {
        let received_bytes = server.net.traffic().received_bytes + piece.len() as u64;
        lookup(&mut client.net.conns, dialed).unwrap().writer.raw(piece);
        client.net.mark_dirty(dialed);
        server.net.room.sweep_at = Instant::now() + PATIENCE;
        until(&mut server, &mut client, "it came", |server, _| {
            server.net.traffic().received_bytes == received_bytes
        });
        // The deadline has passed by now.
        (server.net.room.sweep_at, server.net.room.frame_timeout) = (Instant::now(), Duration::from_nanos(1));
        server.turn();
    }
    assert_eq!((server.frames().len(), server.closed()), (1, vec![]));
}
