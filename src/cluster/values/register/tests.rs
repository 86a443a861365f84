//! What commands do to a register, and that none is applied twice.

use super::*;
use crate::call::Call;
use crate::single_key::Head;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::quorum::Majority;
use gtstore_protocol::ring::Slot;
use gtstore_protocol::types::{Ballot, ClientId, Epoch, NodeId};
use gtstore_protocol::version::{Content, Sibling};
use gtstore_protocol::wire::client::{Action, Condition};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::peer::{Envelope, PartOp};
use proptest::prelude::*;

const NOON: u64 = 1_800_000_000_000;

fn at(ms: u64) -> Rules {
    let time = ClusterTime { earliest: WallMs(NOON + ms), latest: WallMs(NOON + ms + 5) };
    Rules {
        time,
        clock: LeaderClock::default(),
        value_bytes_max: 20,
        redis_bytes_max: 20,
        is_full: false,
        step: Default::default(),
        has_reply_registers: true,
        planted: Planted::NONE,
    }
}

fn operation((client, seq): (u128, u64), ms: u64, condition: Condition, action: Action) -> Operation {
    let (id, stamp) = (OpId { client: ClientId(client), seq }, Stamp::at(WallMs(NOON + ms)));
    Operation { id, stamp, command: Command::new(condition, action), ttl_ms: None }
}

fn add(id: (u128, u64), ms: u64) -> Operation {
    operation(id, ms, Condition::Always, Action::Add(1))
}

/// Runs a command on the register as a new operation (not a retry), at the tests' fixed start time.
fn run(register: &mut Register, condition: Condition, action: Action) -> Effect {
    match register.run(&operation((9, register.changed.0), 0, condition, action), &at(0), None) {
        Ran::Now(effect) | Ran::Before(effect) => effect,
        other => panic!("{other:?}"),
    }
}

fn stored(register: &Register) -> Sibling {
    let mut bytes = Writer::default();
    let (stamp, expiry) = register.seal(&mut bytes);
    assert!(bytes.len() <= register.bytes());
    Sibling { dot: Ballot(1).dot(), stamp, expiry, content: Content::Value(bytes.into_bytes()) }
}

#[test]
fn a_command_that_is_not_applied_leaves_value_and_version() {
    for (value, condition, action, status) in [
        ("a", Condition::Absent, Action::Delete, Status::Unmet),
        ("a", Condition::Version(0), Action::Delete, Status::Unmet),
        ("a", Condition::Value("b".into()), Action::Delete, Status::Unmet),
        ("", Condition::Exists, Action::Add(1), Status::NotANumber),
        ("-2", Condition::Always, Action::Add(i64::MIN), Status::Overflow),
        ("a", Condition::Always, Action::Append(vec![0; 20].into()), Status::TooLarge),
    ] {
        let mut register = Register::default();
        let version = run(&mut register, Condition::Absent, Action::Put(value.into())).version;
        assert_eq!(run(&mut register, condition, action), Effect::new(status, version, 0));
        assert_eq!(register.value, Some(value.into()));
    }
}

#[test]
fn a_lifetime_keeps_the_version_outlasts_an_increment_and_never_ends_early() {
    let mut register = Register::default();
    assert_eq!(run(&mut register, Condition::Always, Action::Expire(100)).status, Status::Missing);
    let version = run(&mut register, Condition::Always, Action::Add(7)).version;
    assert_eq!(run(&mut register, Condition::Version(version), Action::Expire(100)).version, version);
    assert_eq!(run(&mut register, Condition::Always, Action::Add(-9)).number, -2);
    assert_eq!(run(&mut register, Condition::Always, Action::Ttl).number, 100);
    assert!(!register.expire(at(104).time), "it may have been set as late as 5 ms after noon");
    assert!(register.expire(at(105).time));
    assert!(run(&mut register, Condition::Absent, Action::Add(1)).version > version);
    assert_eq!(run(&mut register, Condition::Always, Action::Ttl).number, -1);
}

#[test]
fn a_hash_ends_with_its_last_field_and_remembers_the_expiry_of_its_key() {
    use crate::{call::Call, reply::Reply, single_key};
    let (mut register, rules) = (Register::default(), Rules { redis_bytes_max: 100, ..at(0) });
    // Returns the key's PTTL, and the TTL of its register.
    let mut after = |line: &str, native: Option<Action>| {
        let call =
            |line: &str| Call::parse(line.split(' ').map(|it| it.to_owned().into()).collect()).unwrap();
        let redis = |line| single_key::Head::default().run_all(&[call(line)], 1);
        let [_, ran] = [native.unwrap_or_else(|| redis(line)), redis("PTTL h")].map(|action| {
            register.run(&operation((9, register.changed.0), 0, Condition::Always, action), &rules, None)
        });
        let Ran::Replied { replies, .. } = ran else { panic!("{ran:?}") };
        let Some(Reply::Integer(left_ms)) = single_key::decode_replies(replies).next() else { panic!() };
        (left_ms, register.expiry.map(|at| at.0 - rules.time.latest.0))
    };
    assert_eq!(after("HSETEX h PX 100 FIELDS 1 a 1", None), (-1, Some(100)));
    assert_eq!(after("PEXPIRE h 500", None), (500, Some(100)));
    assert_eq!(after("HSET h b 2", None), (500, Some(500)));
    assert_eq!(after("HPEXPIRE h 200 FIELDS 1 b", None), (500, Some(200)));
    assert_eq!(after("", Some(Action::Expire(150))), (150, Some(150)));
    assert_eq!(after("", Some(Action::Expire(200))), (200, Some(200)));
    assert_eq!(after("", Some(Action::Persist)), (-1, Some(200)));
    assert_eq!(after("HDEL h b", None), (-1, Some(100)));
    assert_eq!(after("HPERSIST h FIELDS 1 a", None), (-1, None));
}

#[test]
fn a_delayed_attempt_at_a_refused_command_is_refused_again() {
    let (mut register, delete) =
        (Register::default(), operation((1, 1), 0, Condition::Exists, Action::Delete));
    let unmet = Effect::new(Status::Unmet, 0, 0);
    assert_eq!(register.run(&delete, &at(0), None), Ran::Now(unmet));
    register.run(&add((2, 1), 0), &at(0), None);
    assert_eq!(register.run(&delete, &at(0), None), Ran::Before(unmet));
}

#[test]
fn a_busy_client_pushes_out_no_receipt_but_a_crowd_does() {
    let mut register = Register::default();
    let others = |register: &mut Register, id: fn(u64) -> (u128, u64)| {
        (2..2000)
            .for_each(|count| assert!(matches!(register.run(&add(id(count), 0), &at(0), None), Ran::Now(_))));
        register.drop_receipts(at(0).time);
    };
    register.run(&add((0, 1), 0), &at(0), None);
    others(&mut register, |count| (1, count));
    assert!(matches!(register.run(&add((0, 1), 0), &at(0), None), Ran::Before(Effect { number: 1, .. })));
    others(&mut register, |count| (count.into(), 1));
    assert_eq!(register.receipts.len(), RECEIPTS_MAX);
    assert!(matches!(register.run(&add((0, 1), 0), &at(0), None), Ran::WrongClock(_)));
}

#[test]
fn a_client_with_a_wrong_clock_is_told_a_stamp_that_works() {
    for client_ms in [0, 7_200_000] {
        let (mut register, now) = (Register::absent(Stamp::at(WallMs(NOON + 1))), at(3_600_000));
        let Ran::WrongClock(stamp) = register.run(&add((1, 1), client_ms), &now, None) else {
            panic!("applied")
        };
        assert!(matches!(register.run(&Operation { stamp, ..add((1, 2), 0) }, &now, None), Ran::Now(_)));
    }
}

#[test]
fn a_moving_slot_needs_both_nodes_and_a_lost_majority_needs_everybody() {
    let moving = Slot::Moving { old: NodeId(3), new: NodeId(4), since: Epoch(1) };
    let slots = [Slot::Settled(NodeId(1)), Slot::Settled(NodeId(2)), moving];
    let decides = |evicted: u32, agreed: &[u32], learners: &[u32]| {
        let majority = Majority::new(&slots, |node| node.0 == evicted, Planted::NONE);
        let set = |nodes: &[u32]| majority.select(|node| nodes.contains(&node.0));
        majority.decides(set(agreed), set(learners))
    };
    assert!(decides(0, &[1, 2], &[]) && decides(0, &[1, 3, 4], &[]));
    assert!(!decides(0, &[1, 3], &[]) && !decides(0, &[1, 4], &[]) && !decides(3, &[1, 4], &[]));
    assert!(!decides(0, &[1, 2], &[2]) && !decides(0, &[1, 3, 4], &[3]));
    assert!(decides(0, &[1, 2, 3, 4], &[1, 2]) && decides(3, &[1, 2, 4], &[2]));
}

proptest! {
    #[test]
    fn no_operation_runs_twice_however_late_its_attempts_come(
        attempts in prop::collection::vec((0_u128..3, 0_u64..8, 0_u64..4000, 0..8), 0..60),
    ) {
        let (mut register, mut now_ms, mut ran) = (Register::default(), 0, Vec::new());
        for (client, seq, pause_ms, chance) in attempts {
            now_ms += pause_ms;
            if let Ran::Now(_) = register.run(&add((client, seq), seq * 3000), &at(now_ms), None) {
                prop_assert!(!ran.contains(&(client, seq)));
                ran.push((client, seq));
            }
            register.drop_receipts(at(now_ms).time);
            let sibling = stored(&register);
            prop_assert_eq!(&Register::open(&sibling).unwrap(), &register);
            let length = Envelope::value_bytes(sibling.stamp, sibling.value_bytes() as u32);
            prop_assert_eq!(length as usize, register.value.as_ref().map_or(0, Bytes::len));
            if chance == 0 {
                register = Register::absent(last_change(sibling.stamp));
            }
        }
    }

    #[test]
    fn an_envelope_is_read_only_if_its_receipts_are_there(
        bytes in prop::collection::vec(0_u8..7, 0..200),
        count in prop_oneof![0_u64..100, 0_u64..0xffff],
    ) {
        let (length, content) = (bytes.len() as u64, Content::Value(bytes.into()));
        let read = Register::open(&Sibling { stamp: Stamp(count), content, ..stored(&Register::default()) });
        // From `MEASURED` on, the register itself gives the bytes of its receipts, in two bytes.
        let least = if count < Envelope::MEASURED { count } else { 2 };
        prop_assert!(read.is_err() || 24 + least <= length);
    }
}

/// The context for commands at the leader `node`. Its monotonic clock shows `mono_ms`, and the wall clocks show
/// `wall_ms` after the tests' fixed start time.
fn led_by(node: u32, mono_ms: u64, wall_ms: u64) -> Rules {
    let id = gtstore_protocol::types::Actor { node: NodeId(node), ..Default::default() };
    Rules { clock: LeaderClock { id, now: gtstore_protocol::types::Instant(mono_ms * 1000) }, ..at(wall_ms) }
}

fn leased() -> Register {
    let mut register = Register::default();
    run(&mut register, Condition::Absent, Action::Lease { holder: "me".into(), ms: 5000 });
    register
}

#[test]
fn a_lease_ends_by_its_leaders_monotonic_clock_alone() {
    let (mut register, an_hour_ahead) = (leased(), led_by(0, 4999, 3_600_000));
    register.count_lease(&an_hour_ahead);
    assert!(!register.expire(an_hour_ahead.time));
    assert_eq!(register.expiry, Some(WallMs(an_hour_ahead.time.latest.0 + 1)));
    assert!(register.count_lease(&led_by(0, 5000, 0)) && register.value.is_none());
}

#[test]
fn the_next_leader_goes_on_from_what_was_left_of_a_lease() {
    let mut register = leased();
    assert!(!register.count_lease(&led_by(0, 900, 900)) && register.count_lease(&led_by(0, 3000, 3000)));
    let mut register = Register::open(&stored(&register)).unwrap();
    for (mono_ms, is_held) in [(700_000, true), (701_999, true), (702_000, false)] {
        register.count_lease(&led_by(2, mono_ms, 3000));
        assert_eq!(register.value.is_some(), is_held, "at {mono_ms} ms");
    }
}

#[test]
fn a_lease_goes_with_its_value_or_for_another_lifetime() {
    for (action, stays) in [
        (Action::Append("x".into()), true),
        (Action::Ttl, true),
        (Action::Put("you".into()), false),
        (Action::Persist, false),
        (Action::Expire(5000), false),
        (Action::Delete, false),
    ] {
        let mut register = leased();
        run(&mut register, Condition::Always, action.clone());
        assert_eq!(is_pinned(register.seal(&mut Writer::default()).0), stays, "{action:?}");
        assert_eq!(Register::open(&stored(&register)).as_ref(), Ok(&register));
    }
}

proptest! {
    #[test]
    fn a_plain_string_is_read_in_place_as_it_is_unsealed(
        value in proptest::option::of(proptest::collection::vec(any::<u8>(), 0..40)),
        receipts in proptest::collection::vec((0..3, 0..40_usize), 0..5),
        (is_list, is_held) in any::<(bool, bool)>(),
    ) {
        let (stamp, version) = (Stamp::at(WallMs(NOON)), u64::from(value.is_some()) * 7);
        let receipt = |(kind, bytes): (i32, usize)| {
            let kept = match kind {
                0 => Kept::Effect(Effect::new(Status::Applied, stamp.0, 0)),
                1 => Kept::Effect(Effect::new(Status::Unmet, 3, 4)),
                _ => Kept::Replies(vec![1; bytes].into()),
            };
            Receipt { client: 1, seq: 2, stamp, kept }
        };
        let register = Register {
            value: value.clone().map(Bytes::from),
            kind: if is_list { Kind::List } else { Kind::String },
            version,
            receipts: receipts.into_iter().map(receipt).collect(),
            hold: is_held.then(|| Box::new(Hold::Aborted(vec![5]))),
            ..Register::absent(Stamp(0))
        };
        let (sibling, value) = (stored(&register), value.unwrap_or_default());
        prop_assert_eq!(Register::open(&sibling), Ok(register));
        let expected = (!is_list && !is_held).then_some((version, &value[..]));
        prop_assert_eq!(plain_string(sibling.content.value().unwrap(), sibling.stamp), expected);
    }
}

#[test]
fn a_trial_fails_at_a_limit_that_its_commit_would_not_have() {
    let rules = Rules { value_bytes_max: VALUE_BYTES_MAX, redis_bytes_max: VALUE_BYTES_MAX, ..at(0) };
    let call = Call::parse(["SETRANGE", "k", "2000000", "a"].map(Bytes::from).to_vec()).unwrap();
    let action = Head { time: Some(WallMs(NOON)), ..Head::default() }.run_all(&[call], 1);
    let ops = [PartOp { action: Some(action), ttl_ms: None }];
    let failure = |rules| Register::default().run_ops(&ops, Stamp(1), &rules, None).failure;
    assert_eq!([rules, rules.unlimited()].map(failure), [Some(Status::TooLarge), None]);
}
