//! Servers that refuse the client's login, or take long to check it.

use super::*;

#[test]
fn a_refused_login_ends_every_call_soon_and_is_not_called_an_outage() {
    for routing in [Routing::Forwarder, Routing::Direct] {
        for request in [put("k"), Call::Ask { to: Target::Manager, request: ClientRequest::Status }] {
            let mut world = World::new(routing);
            world.denies = true;
            world.client.insist(true);
            world.call(request);
            world.pass_ms(500);
            let error = world.outcome().unwrap_err();
            assert_eq!(error.to_string(), "refused: manager: access denied: wrong password");
            world.pass_ms(10_000);
            assert!(world.dials["manager"] <= 3, "{:?}", world.dials);
        }
    }
}

#[test]
fn a_server_that_checks_a_password_slowly_is_waited_for() {
    let mut world = World::new(Routing::Forwarder);
    world.client.allow_for_password();
    world.mute = vec!["manager".to_owned()];
    world.call(Call::Ask { to: Target::Any, request: ClientRequest::Contact });
    world.pass_ms(CLIENT_HOP_MS + 500);
    world.mute.clear();
    let server = world.server("manager");
    world.tell(Input::Welcomed { server, by: Server::Manager, cluster_id: ClusterId(1) });
    assert!(world.outcome().is_ok() && world.hung_up.is_empty());
}
