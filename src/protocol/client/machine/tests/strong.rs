//! Writes to strong keyspaces: their ids, stamps and retries.

use super::*;
use crate::ring::{Keyspace, KeyspaceSettings};
use crate::types::KeyspaceId;
use crate::wire::client::{Action, Command, Condition, Effect, Op, Status, Transaction, TransactionCall};

const SUM: Effect = Effect { status: Status::Applied, version: 5, number: 1 };

fn command(action: Action) -> Call {
    Command::new(Condition::Always, action).call(item("k"))
}

impl World {
    /// Answers the one request that the client has sent since the test last looked, and returns the write that it
    /// carried.
    fn answer_write(&mut self, result: DataResult) -> Write {
        let (addr, request, message) = self.sent();
        self.answer(&addr, request, result);
        write_of(&message)
    }

    fn refuse_stamp(&mut self, time: WallMs) -> Write {
        let (addr, request, sent) = self.sent();
        let message = ClientReply::Data(DataReply::wrong_clock(Provenance::default(), Stamp::at(time)));
        self.tell(Input::Reply { server: self.server(&addr), request, message });
        write_of(&sent)
    }

    fn pass_until_sent_or_done(&mut self) {
        while self.sends.is_empty() && self.done.is_empty() {
            self.pass_ms(1);
        }
    }
}

#[test]
fn writes_in_flight_have_different_client_ids_and_later_ones_reuse_them() {
    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    let first = write_of(&world.sent().2).op;
    world.call(put("k"));
    let second = world.answer_write(stored()).op;
    world.call(put("k"));
    let third = world.answer_write(stored()).op;
    assert_ne!(first.client, second.client);
    assert!(third.client == second.client && third.seq > second.seq);
}

#[test]
fn a_command_in_doubt_is_repeated_under_its_id_without_a_retry_budget() {
    let mut world = World::new(Routing::Forwarder);
    while world.client.budget.spend() {}
    world.call(command(Action::Add(1)));
    let first = world.answer_write(DataResult::Refused(Reason::Unconfirmed));
    for reason in [Reason::Overloaded, Reason::NoQuorum, Reason::Expired, Reason::Unconfirmed].repeat(2) {
        world.pass_until_sent_or_done();
        let repeat = world.answer_write(DataResult::Refused(reason));
        assert!(repeat.attempt > 0 && (repeat.op, repeat.stamp) == (first.op, first.stamp));
    }
    world.pass_until_sent_or_done();
    world.answer_write(SUM.into_result(0));
    assert_eq!(world.outcome().unwrap().effect(), Some(SUM));
}

#[test]
fn a_command_is_unknown_only_at_its_deadline_and_asking_for_a_lifetime_never_is() {
    for (action, kind) in [(Action::Add(1), ErrorKind::Unknown), (Action::Ttl, ErrorKind::Timeout)] {
        let mut world = World::new(Routing::Forwarder);
        world.call(command(action));
        world.unreachable = (1..=3).map(node_addr).collect();
        world.close("n1");
        world.pass_ms(u64::from(REQUEST_TTL_MS) - 1);
        assert_eq!(world.done, []);
        world.pass_ms(1);
        assert_eq!(world.outcome().unwrap_err().kind, kind);
    }
}

#[test]
fn a_command_stays_with_a_slow_node_until_that_says_that_it_is_cut_off() {
    let mut world = World::new(Routing::Forwarder);
    world.call(command(Action::Add(1)));
    let (slow, request, first) = world.sent();
    world.pass_ms(1200);
    assert!(world.sends.is_empty(), "a repeat would make its outcome unknown if it is refused");
    world.answer(&slow, request, DataResult::Refused(Reason::Unconfirmed));
    world.pass_until_sent_or_done();
    assert_eq!(world.answer_write(SUM.into_result(0)), Write { attempt: 1, ..write_of(&first) });
    assert_eq!(world.outcome().unwrap().effect(), Some(SUM));
}

#[test]
fn a_repeat_that_finds_the_key_changed_is_a_conflict() {
    let mut world = World::new(Routing::Forwarder);
    let context = Some(Context::of_version(u64::MAX / 2, 0));
    world.call(Call::Put { item: item("k"), value: "v".into(), context });
    assert!(write_of(&world.sent().2).stamp.wall() < WallMs(1_001_000), "a version is not a time");
    world.close("n1");
    world.answer_write(DataResult::Refused(Reason::CHANGED));
    assert_eq!(world.outcome().unwrap_err().kind, ErrorKind::Conflict);
}

#[test]
fn a_wrong_clock_is_corrected_once_and_only_for_that_keyspace() {
    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    let first = world.refuse_stamp(WallMs(5000));
    let second = world.answer_write(stored());
    assert!(second.op.seq > first.op.seq);
    assert_eq!((second.attempt, second.stamp.wall()), (0, WallMs(5000)));
    world.pass_ms(700);
    world.call(put("k"));
    assert_eq!(world.answer_write(stored()).stamp.wall(), WallMs(5700));
    world.call(Call::Put { item: Item::new("other", "k"), value: "v".into(), context: None });
    assert!(world.answer_write(stored()).stamp > first.stamp);
}

#[test]
fn a_stamp_is_replaced_only_a_few_times_and_never_in_doubt() {
    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    for _ in 0..=crate::limits::CLIENT_RETRIES_MAX {
        world.refuse_stamp(WallMs(5000));
    }
    assert_eq!(world.outcome().unwrap_err().kind, ErrorKind::Failed);
    world.call(put("k"));
    let first = write_of(&world.sent().2);
    world.close("n1");
    world.refuse_stamp(WallMs(9000));
    world.pass_until_sent_or_done();
    let repeat = world.answer_write(stored());
    assert_eq!((repeat.op, repeat.stamp), (first.op, first.stamp));
}

#[test]
fn a_plain_delete_of_a_strong_key_does_not_depend_on_the_version_it_read() {
    let mut world = World::new(Routing::Forwarder);
    world.call(Call::Delete { item: item("k"), context: None });
    let (addr, request, _) = world.sent();
    world.answer(
        &addr,
        request,
        DataResult::Found { values: Vec::new(), context: Context::of_version(5, 0) },
    );
    assert_eq!(world.answer_write(stored()).context, None);
}

#[test]
fn a_first_put_that_is_unconfirmed_is_repeated_only_if_the_table_shows_a_strong_keyspace() {
    for id in [KeyspaceId(1), KeyspaceId::FIRST_STRONG] {
        let mut world = World::new(Routing::Forwarder);
        let keyspace = Keyspace { name: "named".to_owned(), settings: KeyspaceSettings::majority(3) };
        world.table.insert(table(1, 1)).keyspaces.insert(id, keyspace);
        world.call(Call::Put { item: Item::new("named", "k"), value: "v".into(), context: None });
        let first = world.answer_write(DataResult::Refused(Reason::Unconfirmed));
        if id.is_strong() {
            world.pass_until_sent_or_done();
            assert_eq!(world.answer_write(stored()), Write { attempt: 1, ..first });
        } else {
            assert_eq!(world.outcome().unwrap_err().kind, ErrorKind::Unknown);
        }
    }
}

#[test]
fn a_transaction_stays_with_a_live_server_and_leaves_a_silent_one() {
    let mut world = World::new(Routing::Forwarder);
    let call = TransactionCall::Run(Transaction::new().then(Op::delete("k"))).call("").unwrap();
    world.tell(Input::Call { call: CallId(0), request: call, ttl_ms: 10_000 });
    let (addr, ..) = world.sent();
    world.pass_ms(4000);
    assert!(world.sends.is_empty() && world.hung_up.is_empty());
    world.mute.push(addr.clone());
    world.pass_ms(1600);
    world.sends.retain(|send| send.2 != ClientRequest::Contact);
    let (other, _, repeat) = world.sent();
    assert!(other != addr && write_of(&repeat).attempt == 1);
}

#[test]
fn a_refused_retry_keeps_its_stamp_in_any_keyspace_and_is_unknown_at_its_deadline() {
    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    let first = write_of(&world.sent().2);
    world.close("n1");
    while world.done.is_empty() {
        assert_eq!(world.refuse_stamp(WallMs(9000)).stamp, first.stamp);
        world.pass_until_sent_or_done();
    }
    assert_eq!(world.outcome().unwrap_err().kind, ErrorKind::Unknown);
}
