//! Small histories that the checker must accept, and others that it must reject.

use super::*;
use gtstore_protocol::wire::client::{Effect, Status};

fn op((start_us, end_us): (u64, u64), event: Event) -> Op {
    Op { start_us, end_us, event, life: Life::Endless }
}

fn read(span: (u64, u64), value: &'static str, version: u64) -> Op {
    op(span, Event::Read((version > 0).then(|| value.into()), version))
}

fn applied(span: (u64, u64), condition: Condition, action: Action, version: u64, number: i64) -> Op {
    op(span, Event::Done(Command::new(condition, action), Effect::new(Status::Applied, version, number)))
}

fn put(span: (u64, u64), value: &'static str, version: u64) -> Op {
    applied(span, Condition::Always, Action::Put(value.into()), version, 0)
}

fn unknown(start_us: u64, action: Action) -> Op {
    op((start_us, start_us + 1), Event::Unknown(Command::new(Condition::Always, action)))
}

/// A put whose value expires at some time between 100 and 200.
fn lease() -> Op {
    Op { life: Life::Ends { from_us: 100, until_us: 200 }, ..put((0, 1), "a", 1) }
}

fn is_linear(ops: &[Op]) -> bool {
    check(ops).inspect_err(|text| assert!(text.starts_with("is not linearizable"), "{text}")).is_ok()
}

#[test]
fn a_read_may_miss_a_write_only_while_that_is_in_flight() {
    assert!(is_linear(&[put((0, 1), "a", 1), put((2, 9), "b", 2), read((4, 5), "a", 1)]));
    assert!(!is_linear(&[put((0, 1), "a", 1), put((2, 3), "b", 2), read((4, 5), "a", 1)]));
}

#[test]
fn a_write_in_flight_that_was_read_stays() {
    assert!(is_linear(&[put((0, 9), "a", 1), read((1, 4), "a", 1), read((3, 5), "", 0)]));
    assert!(!is_linear(&[put((0, 9), "a", 1), read((1, 2), "a", 1), read((3, 5), "", 0)]));
}

#[test]
fn a_value_is_not_read_before_it_is_written() {
    assert!(!is_linear(&[read((0, 1), "a", 1)]));
    assert!(!is_linear(&[read((0, 1), "a", 1), unknown(2, Action::Put("a".into()))]));
}

#[test]
fn only_one_of_two_swaps_wins() {
    for condition in [Condition::Version(1), Condition::Value("a".into())] {
        let swap = |version| applied((2, 9), condition.clone(), Action::Put("b".into()), version, 0);
        assert!(is_linear(&[put((0, 1), "a", 1), swap(2), op((2, 9), Event::Changed(1))]));
        assert!(!is_linear(&[put((0, 1), "a", 1), swap(2), swap(3)]));
    }
}

#[test]
fn a_condition_that_holds_is_not_refused() {
    let unmet = |condition| {
        let effect = Effect::new(Status::Unmet, 1, 0);
        op((2, 3), Event::Done(Command::new(condition, Action::Delete), effect))
    };
    assert!(is_linear(&[put((0, 1), "a", 1), unmet(Condition::Absent)]));
    assert!(!is_linear(&[put((0, 1), "a", 1), unmet(Condition::Exists)]));
    assert!(!is_linear(&[put((0, 1), "a", 1), op((2, 3), Event::Changed(1))]));
}

#[test]
fn an_unknown_call_takes_effect_late_or_never_but_not_twice() {
    let then_sum = |sum| {
        let add = applied((7, 8), Condition::Always, Action::Add(1), 9, sum);
        is_linear(&[unknown(0, Action::Add(1)), read((5, 6), "", 0), add])
    };
    assert_eq!([1, 2, 3].map(then_sum), [true, true, false]);
}

#[test]
fn versions_rise_across_a_delete_and_a_value_has_only_one() {
    let delete = || applied((2, 3), Condition::Always, Action::Delete, 0, 0);
    assert!(is_linear(&[put((0, 1), "a", 5), delete(), put((4, 5), "b", 6)]));
    assert!(!is_linear(&[put((0, 1), "a", 5), delete(), put((4, 5), "b", 5)]));
    assert!(!is_linear(&[unknown(0, Action::Put("a".into())), read((2, 3), "a", 5), read((4, 5), "a", 6)]));
}

#[test]
fn a_value_ends_neither_early_nor_late_and_does_not_return() {
    assert!(is_linear(&[lease(), read((150, 151), "a", 1), read((152, 153), "", 0)]));
    assert!(!is_linear(&[lease(), read((98, 99), "", 0)]));
    assert!(!is_linear(&[lease(), read((201, 202), "a", 1)]));
    assert!(!is_linear(&[lease(), read((150, 151), "", 0), read((152, 153), "a", 1)]));
}

#[test]
fn persist_removes_a_lifetime_and_append_keeps_it() {
    let persist = applied((2, 3), Condition::Always, Action::Persist, 1, 0);
    assert!(is_linear(&[lease(), persist.clone(), read((300, 301), "a", 1)]));
    assert!(!is_linear(&[lease(), persist, read((300, 301), "", 0)]));
    let append = applied((2, 3), Condition::Always, Action::Append("b".into()), 2, 2);
    assert!(!is_linear(&[lease(), append, read((300, 301), "ab", 2)]));
}

#[test]
fn a_lapse_excuses_one_step_back_and_no_more() {
    let mut ops =
        vec![put((0, 1), "a", 1), put((2, 3), "b", 2), op((4, 5), Event::Lapse), read((6, 7), "a", 1)];
    assert!(is_linear(&ops));
    ops.push(read((8, 9), "b", 2));
    assert!(!is_linear(&ops));
}

#[test]
fn unknown_puts_do_not_distract_from_the_call_that_made_a_version() {
    let mut ops: Vec<Op> = (1..60).map(|at| unknown(at, Action::Put(format!("{at}000").into()))).collect();
    ops.extend((1..60).map(|at| unknown(at, Action::Add(1))));
    ops.push(applied((100, 200), Condition::Always, Action::Add(1), 5, 7003));
    ops.extend((101..108).map(|at| applied((at, 200), Condition::Always, Action::Persist, 5, 0)));
    assert!(is_linear(&ops));
}

#[test]
fn a_hundred_unknown_appends_are_decided() {
    let then_read = |value| {
        let appends = (0..100).map(|at| unknown(at, Action::Append(format!("{at:02},").into())));
        is_linear(&appends.chain([read((200, 201), value, 1)]).collect::<Vec<_>>())
    };
    assert!(then_read("93,07,55,21,80,02,"));
    assert!(!then_read("93,07,55,21,80,07,"));
}
