//! Tests of puts that share a request.

use super::*;
use crate::ring::Level;
use crate::wire::client::bundle::Fate;
use crate::wire::client::{Action, Command};

/// A client that bundles and insists, and has the table of a cluster at this level.
fn loading(level: Level) -> World {
    let mut world = World::new(Routing::Direct);
    world.table = Some(Table { level, ..table(1, 1) });
    world.call(get("k"));
    let (addr, request, _) = world.sent();
    world.answer(&addr, request, DataResult::Missing { context: Context::default() });
    world.outcome().unwrap();
    world.client.bundle_puts(true);
    world.client.insist(true);
    world
}

/// Makes puts of these keys, and returns the requests that they become.
fn put_all(world: &mut World, keys: &[&'static str]) -> Vec<(RequestId, DataRequest)> {
    for key in keys {
        world.call(put(key));
    }
    world.pass_ms(0);
    all_sent(world)
}

fn all_sent(world: &mut World) -> Vec<(RequestId, DataRequest)> {
    let data = |(_, id, message)| match message {
        ClientRequest::Data { request, .. } => (id, request),
        other => panic!("not about a key: {other:?}"),
    };
    world.sends.drain(..).map(data).collect()
}

/// The number of puts in a request.
fn puts_in(request: &DataRequest) -> usize {
    let Content::Value(value) = write_of(request).content else { return 0 };
    match Command::decode(value).map(|command| command.action) {
        Ok(Action::Bundle { puts, .. }) => puts.len(),
        Ok(_) | Err(_) => 1,
    }
}

#[test]
fn only_the_puts_that_a_bundle_has_not_stored_are_sent_again_and_under_its_id() {
    let mut world = loading(Level::ELEVEN);
    let [(id, bundle)] = put_all(&mut world, &["a", "b", "c"]).try_into().unwrap();
    world.answer("n1", id, Fate::result(Fate::encode([Fate::Stored, Fate::Untouched, Fate::InDoubt])));
    world.outcome().unwrap();
    world.pass_ms(0);
    let (alone, Write { op, stamp, .. }) = (all_sent(&mut world), write_of(&bundle));
    let writes: Vec<_> =
        alone.iter().map(|(_, it)| write_of(it)).map(|it| (it.op, it.stamp, it.attempt)).collect();
    assert_eq!(writes, [(op, stamp, 0), (op, stamp, 1)]);

    world.answer("n1", alone[0].0, stored());
    let [(next, later)] = put_all(&mut world, &["d"]).try_into().unwrap();
    assert_ne!(write_of(&later).op.client, op.client, "a put in flight still has that id");
    [alone[1].0, next].into_iter().for_each(|id| world.answer("n1", id, stored()));
    assert_eq!((world.done.len(), world.client.pending(), world.client.bytes), (3, 0, 0));
}

#[test]
fn two_puts_of_one_key_never_share_an_id() {
    let sent = put_all(&mut loading(Level::ELEVEN), &["a", "b", "a"]);
    assert_eq!(Vec::from_iter(sent.iter().map(|(_, request)| puts_in(request))), [2, 1]);
    assert_ne!(write_of(&sent[0].1).op, write_of(&sent[1].1).op);
}

#[test]
fn a_reply_with_too_few_fates_stores_nothing() {
    let mut world = loading(Level::ELEVEN);
    let [(id, _)] = put_all(&mut world, &["a", "b"]).try_into().unwrap();
    world.answer("n1", id, Fate::result(Fate::encode([Fate::Stored])));
    assert_eq!((world.done.len(), world.client.pending()), (0, 2));
}

#[test]
fn puts_go_one_by_one_below_level_11_and_once_a_bundle_was_denied() {
    assert_eq!(put_all(&mut loading(Level::OLDEST), &["a", "b"]).len(), 2);

    let mut world = loading(Level::ELEVEN);
    let [(request, _)] = put_all(&mut world, &["a", "b"]).try_into().unwrap();
    let message = ClientReply::Error("ann lacks a right".to_owned());
    world.tell(Input::Reply { server: world.server("n1"), request, message });
    let sent = put_all(&mut world, &["c", "d"]);
    assert_eq!(Vec::from_iter(sent.iter().map(|(_, request)| puts_in(request))), [1; 4]);
}
