//! Clusters whose listed addresses cannot be reached, or are too far away.

use super::*;

/// A client outside the cluster's network: the addresses that the cluster lists refuse connections, or are silent.
/// Among the seeds, `n02` is another address of node 2.
fn outside(seeds: &[&str], are_silent: bool) -> World {
    let mut world = World::new(Routing::Forwarder);
    let seeds = seeds.iter().map(|&seed| seed.to_owned()).collect();
    world.client = Client::new(Options { seeds, ..world.client.options.clone() });
    let listed = (1..=3).map(node_addr).collect();
    *(if are_silent { &mut world.mute } else { &mut world.unreachable }) = listed;
    world
}

#[test]
fn the_node_that_was_named_serves_where_no_listed_address_is_reached() {
    for (seeds, are_silent) in
        [["n02", "manager"], ["manager", "n02"]].into_iter().flat_map(|s| [(s, false), (s, true)])
    {
        let mut world = outside(&seeds, are_silent);
        for _ in 0..5 {
            world.call(put("k"));
            world.pass_ms(350);
            let (addr, request, _) = world.sent();
            assert_eq!(addr, "n02", "{seeds:?}, {are_silent}");
            world.answer(&addr, request, stored());
            world.outcome().unwrap();
        }
    }
}

#[test]
fn a_question_for_the_named_node_goes_by_the_address_that_was_named() {
    let mut world = outside(&["n02"], false);
    world.call(Call::Ask { to: Target::Any, request: ClientRequest::Contact });
    world.call(Call::Ask { to: Target::Addr(node_addr(2)), request: ClientRequest::Status });
    assert!(matches!(&world.sends[..], [(addr, _, ClientRequest::Status)] if addr == "n02"));
}

#[test]
fn a_manager_is_not_taken_for_a_named_node() {
    let mut world = outside(&["manager", "manager too"], false);
    world.call(put("k"));
    world.pass_ms(2000);
    assert!(world.sends.is_empty(), "{:?}", world.sends);
    assert!(world.outcome().unwrap_err().text.contains("no storage node could be reached"));
}

#[test]
fn a_server_that_is_too_far_away_is_told_as_that_and_not_as_hung() {
    let mut world = World::new(Routing::Forwarder);
    world.mute.push("manager".to_owned());
    world.call(Call::Ask { to: Target::Any, request: ClientRequest::Status });
    world.pass_ms(520);
    world.tell(Input::Connected { server: world.server("manager") });
    world.pass_ms(500);
    let text = world.outcome().unwrap_err().text;
    assert!(
        text.contains("took 520 ms") && text.contains("up to 300 ms") && !text.contains("restart"),
        "{text}"
    );
}
