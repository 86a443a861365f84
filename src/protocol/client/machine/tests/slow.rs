//! Tests with servers that reply late.

use super::*;

#[test]
fn a_write_that_a_live_server_is_slow_with_is_never_repeated_but_a_read_is() {
    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    world.call(get("k"));
    let requests: Vec<_> = world.sends.drain(..).map(|send| send.1).collect();
    world.pass_ms(1100);
    assert!(world.hung_up.is_empty(), "it answered the probe");
    let (addr, read, _) = world.sent();
    assert_eq!(addr, "n2");
    world.answer("n2", read, DataResult::Missing { context: Context::default() });
    assert!(matches!(world.outcome(), Ok(Answer::Missing { .. })));
    world.answer("n1", requests[0], stored());
    assert!(matches!(world.outcome(), Ok(Answer::Stored { .. })));
    world.answer("n1", requests[1], stored());
    assert!(world.done.is_empty(), "a late answer finds no row");
}

#[test]
fn a_manager_that_is_busy_with_a_plan_is_waited_for() {
    let mut world = World::new(Routing::Forwarder);
    let request = ClientRequest::Cluster(crate::wire::client::ClusterCommand::Plan);
    world.call(Call::Ask { to: Target::Manager, request });
    let (addr, request, _) = world.sends.drain(..).next().unwrap();
    world.mute.push(addr.clone());
    world.pass_ms(1900);
    assert!(world.hung_up.is_empty() && world.sends.is_empty());
    world.tell(Input::Reply { server: world.server(&addr), request, message: ClientReply::FaultsSet });
    assert!(matches!(world.outcome(), Ok(Answer::Told(_))));
}

#[test]
fn where_all_servers_are_slow_calls_are_not_held_back() {
    for (routing, nodes) in [(Routing::Forwarder, 1), (Routing::Forwarder, 3), (Routing::Direct, 3)] {
        let mut world = World::new(routing);
        world.table = (routing == Routing::Direct).then(|| table(1, 1));
        world.contacts.truncate(nodes);
        for _ in 0..nodes {
            world.call(put("k"));
            world.pass_ms(1100);
        }
        let slow = world.sends.drain(..).count();
        assert_eq!(slow, nodes);
        world.call(put("l"));
        assert_eq!(world.sends.len(), 1, "{routing:?} among {nodes}: every node answers, if late");
        assert!(world.hung_up.is_empty());
    }
}

/// Starts a read on a node that is alive but slow, and lets the client move it to another node, which never completes
/// the handshake. Returns the request id of the first attempt.
fn read_left_with_a_slow_contact(world: &mut World) -> RequestId {
    world.mute = vec![node_addr(2), node_addr(3)];
    world.call(get("k"));
    let (addr, request, _) = world.sent();
    assert_eq!(addr, "n1");
    world.pass_ms(1100);
    assert!(world.hung_up.is_empty() && world.sends.is_empty(), "n1 answered the probe");
    assert!(world.client.servers.peer(world.server("n2")).is_some(), "n2 is dialed");
    request
}

#[test]
fn a_read_left_with_a_slow_server_is_still_answered_by_it() {
    let mut world = World::new(Routing::Forwarder);
    let request = read_left_with_a_slow_contact(&mut world);
    world.answer("n1", request, DataResult::Missing { context: Context::default() });
    assert!(matches!(world.outcome(), Ok(Answer::Missing { .. })));
    assert!(world.client.sent.is_empty() && world.client.timers.is_empty());
}

#[test]
fn a_read_of_which_a_slow_server_says_too_few_answered_ends_with_its_count() {
    let by = Provenance {
        coordinator: NodeId(1),
        answered: 1,
        fallbacks: 0,
        needed: 2,
        slots: 3,
        trace: Vec::new(),
    };
    for at_ms in [1200, 1900] {
        let mut world = World::new(Routing::Forwarder);
        let request = read_left_with_a_slow_contact(&mut world);
        world.pass_ms(at_ms - 1100);
        let reply = DataReply { by: by.clone(), result: DataResult::Refused(Reason::NoQuorum) };
        let (server, message) = (world.server("n1"), ClientReply::Data(reply));
        world.tell(Input::Reply { server, request, message });
        assert_eq!(world.done.is_empty(), at_ms < 1750, "somebody else may do better while there is time");
        world.pass_ms(2000 - at_ms);
        let error = world.outcome().unwrap_err();
        assert_eq!((error.kind, error.reason), (ErrorKind::Failed, Some(Reason::NoQuorum)), "{error}");
        assert_eq!((error.answered, error.needed, error.slots), (1, 2, 3), "{error}");
    }
}

#[test]
fn a_delete_that_a_slow_server_read_for_does_not_take_a_second_reads_answer_for_its_own() {
    let mut world = World::new(Routing::Forwarder);
    world.call(Call::Delete { item: item("k"), context: None });
    let (_, first, _) = world.sent();
    world.pass_ms(1100);
    let (addr, second, _) = world.sent();
    assert_eq!(addr, "n2");
    world.answer("n1", first, DataResult::Found { values: Vec::new(), context: seen() });
    let (addr, write, message) = world.sent();
    assert_eq!(write_of(&message).content, Content::Tombstone);
    world.answer("n2", second, DataResult::Missing { context: Context::default() });
    assert!(world.done.is_empty(), "the read is over");
    world.answer(&addr, write, stored());
    assert!(matches!(world.outcome(), Ok(Answer::Stored { .. })));
}

#[test]
fn time_in_which_the_client_stood_still_is_no_calls_time() {
    let mut world = World::new(Routing::Forwarder);
    let calls = [put("k"), get("k")];
    let calls = calls.map(|call| world.call(call));
    let requests: Vec<_> = world.sends.drain(..).map(|send| send.1).collect();
    let before = world.now.mono;
    world.now.mono = before.after_ms(60_000);
    world.tell(Input::Tick);
    assert!(world.done.is_empty() && world.hung_up.is_empty(), "the answers may have come");
    world.answer("n1", requests[0], stored());
    assert_eq!(world.done.remove(0).0, calls[0]);

    // The other read is lost with its connection, and has enough time left to be retried.
    world.close("n1");
    let (addr, _, ClientRequest::Data { time_left, .. }) = world.sends.remove(0) else { panic!("no read") };
    assert_eq!(
        (addr.as_str(), time_left.sent_us),
        ("n2", world.now.mono.0),
        "servers are told the true time"
    );
    assert!((1300..1500).contains(&time_left.ttl_ms), "{time_left:?}");
    world.mute = vec![node_addr(2)];
    world.pass_ms(1600);
    assert_eq!(world.outcome().unwrap_err().kind, ErrorKind::Timeout);
}

#[test]
fn a_write_is_not_repeated_once_nodes_may_have_forgotten_its_name() {
    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    world.sends.clear();
    world.now.mono = world.now.mono.after_ms(u64::from(REQUEST_TTL_MS_MAX) + 1);
    world.close("n1");
    assert!(world.sends.is_empty());
    assert_eq!(world.outcome().unwrap_err().kind, ErrorKind::Unknown);
}

#[test]
fn who_insists_has_calls_that_failed_for_now_asked_for_anew() {
    let mut world = World::new(Routing::Forwarder);
    world.client.insist(true);
    world.call(put("k"));
    let (_, request, first) = world.sent();
    world.answer("n1", request, DataResult::Refused(Reason::Unconfirmed));
    assert!(world.done.is_empty() && world.sends.is_empty(), "not at once");
    world.pass_ms(2 * INSIST_REST_MS);
    let (addr, request, second) = world.sent();
    assert_eq!(write_of(&second), Write { attempt: 1, ..write_of(&first) }, "under its first name");
    world.answer(&addr, request, DataResult::Refused(Reason::ValueTooLarge { max: 1 }));
    assert_eq!(world.outcome().unwrap_err().reason, Some(Reason::ValueTooLarge { max: 1 }));

    world.call(put("k"));
    world.sends.clear();
    world.pass_ms(INSIST_MS - 1);
    assert!(world.done.is_empty() && !world.sends.is_empty());
    world.pass_ms(3 * u64::from(REQUEST_TTL_MS));
    assert_eq!(world.outcome().unwrap_err().kind, ErrorKind::Unknown, "it ends");
    assert_eq!((world.client.pending(), world.client.bytes), (0, 0));
}

/// Lets a second pass, refuses all attempts that were sent, and serves one read if `serves`.
fn refuse_for_a_second(world: &mut World, reason: Rejection, serves: bool) {
    for _ in 0..10 {
        for (addr, request, _) in Vec::from_iter(world.sends.drain(..)) {
            world.answer(&addr, request, DataResult::Refused(reason.into()));
        }
        if serves && world.sends.is_empty() && world.done.is_empty() {
            world.call(get("other"));
            let (addr, request, _) = world.sent();
            world.answer(&addr, request, DataResult::Missing { context: Context::default() });
            world.outcome().unwrap();
        }
        world.pass_ms(100);
    }
}

#[test]
fn who_insists_outlasts_refusals_for_load_while_other_calls_are_served() {
    let seconds = INSIST_MS / 1000;
    for (reason, insists, lasts) in [
        (Rejection::Overloaded, true, true),
        (Rejection::OverLimit, true, true),
        (Rejection::Contended, true, true),
        (Rejection::Expired, true, true),
        (Rejection::Sealed, true, false),
        (Rejection::Overloaded, false, false),
    ] {
        let mut world = World::new(Routing::Forwarder);
        world.client.insist(insists);
        world.call(put("k"));
        (0..3 * seconds).for_each(|_| refuse_for_a_second(&mut world, reason, true));
        assert_eq!(world.done.is_empty(), lasts, "{reason:?}");
        assert_eq!(world.client.load_refusals() > 0, reason != Rejection::Sealed);
        (0..seconds + 2).for_each(|_| refuse_for_a_second(&mut world, reason, false));
        assert_eq!(world.outcome().unwrap_err().reason, Some(reason.into()), "it ends without progress");
    }
}

#[test]
fn a_read_that_is_given_up_leaves_no_request_behind_with_the_server_that_was_slow() {
    let mut world = World::new(Routing::Direct);
    world.table = Some(table(1, 1));
    world.tell(Input::Call { call: CallId(1), request: get("k"), ttl_ms: 10_000 });
    let (addr, _, _) = world.sent();
    assert_eq!(addr, "n1");
    // `n1` is the only server that can be reached, and its list of nodes to contact is empty.
    world.unreachable = ["manager", "n2", "n3", "n4"].map(str::to_owned).to_vec();
    world.contacts.clear();
    world.close("manager");
    world.pass_ms(9000);
    assert!(world.outcome().is_err());
    assert!(world.client.sent.is_empty(), "{:?}", world.client.sent);
}
