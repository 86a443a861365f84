//! Tests a change of users in the middle of an event-loop turn. The random runs change users only between turns.

use super::*;
use gtstore_protocol::mutant::Mutant;

/// Drops a user after the server has read that user's SET, and before it runs it. Returns the reply to the SET, and the
/// reply to a later GET of its key.
fn set_and_drop(planted: Planted) -> [Option<Told>; 2] {
    let (mut run, key) = (Run::new(0, planted).unwrap(), Key("ann", 1));
    run.demand(Protocol::Redis, key);
    let login = loop {
        run.change_users();
        let login = run.users.draw_login(&mut run.rng);
        if matches!(login, Login::Password(..)) && run.users.allows(login, Wish::Write(key), run.now().wall) {
            break login;
        }
    };
    let conn = run.connect(Protocol::Redis, login);
    run.await_replies();
    assert_eq!(run.last_told.take(), Some(Told::Done));
    run.ask(conn, Wish::Write(key));
    run.world.hear_clients(run.node);
    let nobody = Users::default().list();
    run.world.call_service(run.node, |service, cx| service.set_list(cx, nobody, false));
    run.await_replies();
    [run.last_told.take(), run.demand(Protocol::Redis, key)]
}

#[test]
fn a_redis_set_that_arrives_in_the_turn_that_drops_its_user_is_refused() {
    assert_eq!(set_and_drop(Planted::NONE), [Some(Told::Refused), Some(Told::Missing)]);
    assert_eq!(set_and_drop(Planted::one(Mutant::KeepRedisCallers)), [Some(Told::Done), Some(Told::Done)]);
}
