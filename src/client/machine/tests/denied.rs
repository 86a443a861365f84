//! Servers that refuse the client's login.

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
