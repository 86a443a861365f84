//! Nodes that answer but cannot serve, because they are cut off from the others.

use super::*;

/// Plays the servers' part: `n1` refuses every request for lack of a quorum, and the other nodes serve it. Returns the
/// nodes that the client asked.
fn read(world: &mut World) -> Vec<String> {
    let mut asked = Vec::new();
    world.call(get("k"));
    while world.done.is_empty() {
        for (addr, request, _) in std::mem::take(&mut world.sends) {
            let result = match addr.as_str() {
                "n1" => DataResult::Refused(Reason::NoQuorum),
                _ => DataResult::Missing { context: Context::default() },
            };
            world.answer(&addr, request, result);
            asked.push(addr);
        }
        world.pass_ms(10);
    }
    asked
}

#[test]
fn later_calls_do_not_begin_with_a_node_that_could_not_serve() {
    let mut world = World::new(Routing::Forwarder);
    assert_eq!(read(&mut world), ["n1", "n2"]);
    for _ in 0..20 {
        world.outcome().unwrap();
        world.pass_ms(500);
        assert_eq!(read(&mut world), ["n2"]);
    }
}

#[test]
fn contacts_that_are_dead_or_cut_off_are_replaced_within_two_seconds() {
    let mut world = World::new(Routing::Forwarder);
    world.contacts.truncate(2);
    world.unreachable = vec![node_addr(2)];
    read(&mut world);
    world.contacts = [1, 3, 4].map(|node| (NodeId(node), node_addr(node))).to_vec();
    let began = world.now.mono;
    while world.outcome().is_err() {
        assert!(world.now.mono < began.after_ms(2000), "it stays with n1");
        read(&mut world);
    }
}

#[test]
fn the_list_of_a_node_that_is_cut_off_does_not_replace_contacts_that_serve() {
    let mut world = World::new(Routing::Forwarder);
    world.call(get("k"));
    let (_, request, _) = world.sent();
    world.answer("n1", request, DataResult::Missing { context: Context::default() });
    world.outcome().unwrap();
    world.pass_ms(5000);
    world.contacts.truncate(1);
    for _ in 0..3 {
        read(&mut world);
        world.outcome().unwrap();
    }
    assert_eq!(world.contacts_asked, 2);
}
