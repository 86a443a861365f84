//! Tests of single-key actions on a register: the replies to a retry, and arbitrary bytes as input.

use super::*;
use crate::limits::REDIS_RECEIPT_BYTES_MAX;
use crate::register::LeaderClock;
use crate::register::{ClusterTime, Operation, Ran, Register, Rules};
use gtstore_protocol::limits::{STORED_VALUE_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::types::{Actor, Ballot, ClientId, Incarnation, Instant, NodeId, OpId};
use gtstore_protocol::version::{Content, Sibling};
use gtstore_protocol::wire::client::{Command, Condition};
use proptest::prelude::*;

const NOON: u64 = 1_800_000_000_000;
const RULES: Rules = Rules {
    time: ClusterTime { earliest: WallMs(NOON), latest: WallMs(NOON + 5) },
    clock: LeaderClock { id: Actor { node: NodeId(1), incarnation: Incarnation(1) }, now: Instant(0) },
    value_bytes_max: VALUE_BYTES_MAX,
    redis_bytes_max: VALUE_BYTES_MAX,
    is_full: false,
    step: crate::step::StepLimits::SHORT,
    has_reply_registers: false,
    planted: Planted::NONE,
};

fn batch(lines: &[&str]) -> Action {
    let call =
        |line: &&str| Call::parse(line.split(' ').map(|word| word.to_owned().into()).collect()).unwrap();
    Head::default().run_all(&lines.iter().map(call).collect::<Vec<_>>(), 1)
}

/// Runs a client's only operation, and then stores the register and reads it back.
fn run_as(client: u128, register: &mut Register, action: Action) -> Vec<Reply> {
    let (id, command) = (OpId { client: ClientId(client), seq: 1 }, Command::new(Condition::Always, action));
    let ran =
        register.run(&Operation { id, stamp: Stamp::at(WallMs(NOON)), command, ttl_ms: None }, &RULES, None);
    let mut sealed = Writer::default();
    let (stamp, expiry) = register.seal(&mut sealed);
    assert!(sealed.len() <= STORED_VALUE_BYTES_MAX);
    let (dot, content) = (Ballot(1).dot(), Content::Value(sealed.into_bytes()));
    assert_eq!(Register::open(&Sibling { dot, stamp, expiry, content }).unwrap(), *register);
    if let Ran::Replied { replies, .. } = ran { decode_replies(replies).collect() } else { Vec::new() }
}

#[test]
fn a_retry_gets_the_replies_and_changes_nothing() {
    let (mut register, lines) = (Register::default(), ["RPUSH k a b", "LLEN k", "LPOP k"]);
    let [two, first] = [Reply::Integer(2), Reply::bulk("a")];
    assert_eq!(run_as(1, &mut register, batch(&lines)), [two.clone(), two.clone(), first.clone()]);
    let before = register.clone();
    assert_eq!(run_as(1, &mut register, batch(&lines)), [two.clone(), two, first]);
    assert_eq!(register, before);
}

#[test]
fn without_reply_registers_the_oldest_replies_make_room_and_their_commands_do_not_run_again() {
    let (mut register, element) = (Register::default(), "x".repeat(REDIS_RECEIPT_BYTES_MAX / 3));
    run_as(9, &mut register, batch(&[&format!("RPUSH k{}", format!(" {element}").repeat(9))]));
    for client in 1..=3 {
        assert_eq!(run_as(client, &mut register, batch(&["LPOP k"])).len(), 1);
    }
    assert_eq!([1, 2, 3].map(|client| run_as(client, &mut register, batch(&["LPOP k"])).len()), [0, 1, 1]);
    assert_eq!(run_as(4, &mut register, batch(&["LLEN k"])), [Reply::Integer(6)]);
}

#[test]
fn a_value_within_the_error_of_the_clocks_lives_and_keeps_its_expiry() {
    let mut register = Register::default();
    run_as(1, &mut register, batch(&["SET k 1"]));
    register.expiry = Some(WallMs(NOON + 2));
    assert_eq!(run_as(2, &mut register, batch(&["INCR k"])), [Reply::Integer(2)]);
    assert_eq!(register.expiry, Some(WallMs(NOON + 2)));
}

#[test]
fn a_batch_that_names_a_second_key_is_refused() {
    let mut register = Register::default();
    assert_eq!(run_as(1, &mut register, batch(&["MSET k 1 other 2"])), []);
    assert_eq!(run_as(2, &mut register, batch(&["GET k"])), [Reply::Nil]);
}

proptest! {
    #[test]
    fn a_damaged_batch_causes_no_panic(damage in prop::collection::vec(any::<(usize, u8)>(), 1..4), writes: bool) {
        let Action::Redis { batch, .. } = batch(&["HSET k a 1", "PEXPIRE k 9", "HINCRBY k a 2"]) else { panic!() };
        let mut bytes = batch.to_vec();
        damage.into_iter().for_each(|(at, byte)| bytes[at % batch.len()] = byte);
        run_as(1, &mut Register::default(), Action::Redis { batch: bytes.into(), writes, grows: true });
    }
}
