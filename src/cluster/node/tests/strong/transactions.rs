//! A transaction is applied as a whole and once, also if another node finishes it or its steps arrive late.

use super::steps::{across, key, of};
use super::*;
use crate::limits::{LOCK_ASK_READ_MS, LOCK_ASK_WRITE_MS};
use gtstore_protocol::limits::{RECEIPT_MS, STUCK_MS};
use gtstore_protocol::types::{Stamp, WallMs};
use gtstore_protocol::wire::client::{Op, TransactionCall};
use gtstore_protocol::wire::peer::{Address, End, Run, Step, StepReply, is_pinned};

/// Long enough for a record to be reaped.
const REAPED_MS: u64 = RECEIPT_MS + 5000;

fn put(value: &'static str) -> Action {
    Action::Put(value.into())
}

fn word(is_committed: bool) -> String {
    if is_committed { "committed" } else { "refused" }.to_owned()
}

#[test]
fn a_read_sees_a_commit_whose_key_is_still_locked() {
    shows(Mutant::IgnoreLocks, ["b"], ["a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        let run = cluster.run();
        let locked = cluster.lock(1, run, &key(), put("b"));
        assert!(cluster.decide(1, run, locked));
        [cluster.get(1)]
    });
}

#[test]
fn a_read_does_not_wait_for_a_decision() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.put(1, "a");
    let (run, start) = (cluster.run(), cluster.now().mono);
    let locked = cluster.lock(1, run, &key(), put("b"));
    assert_eq!(cluster.get(1), "a");
    assert!(cluster.now().mono <= start.after_ms(2 * LOCK_ASK_READ_MS));
    assert!(cluster.decide(1, run, locked));
}

#[test]
fn a_read_does_not_rely_on_an_inquiry_from_before_it() {
    shows(Mutant::TrustEarlierInquiry, ["bc"], ["a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        let run = cluster.run();
        let locked = cluster.lock(1, run, &key(), put("b"));
        let waiting = cluster.command(Condition::Always, Action::Append("c".into()));
        cluster.begin(1, &waiting);
        cluster.pass(LOCK_ASK_WRITE_MS + 10);
        assert!(cluster.decide(1, run, locked));
        [cluster.get(1)]
    });
}

#[test]
fn an_absent_record_says_nothing_of_the_next_lock() {
    shows(Mutant::AbsentIsOld, ["c"], ["a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        let (first, second) = (cluster.run(), cluster.run());
        cluster.lock(1, first, &key(), put("b"));
        cluster.hold(|message| message == (Proposal, 2, 1));
        cluster.unlock(2, first, &key(), End::Abort);
        let locked = cluster.lock(2, second, &key(), put("c"));
        assert!(cluster.decide(2, second, locked));
        [cluster.get(1)]
    });
}

#[test]
fn a_read_of_two_keys_sees_all_of_a_commit_or_nothing() {
    shows(Mutant::MultiReadOnce, ["1", "1"], ["1", "0"], |planted| {
        let mut cluster = Cluster::of_three(planted).with_locks();
        cluster.ask(2, &TransactionCall::Run(of([Op::put("x", "0"), Op::put("y", "0")])));
        let run = cluster.run();
        let first = cluster.lock(1, run, b"x", put("1"));
        let read = cluster.call(&across([Op::get("x"), Op::get("y")]));
        let id = cluster.submit(1, &read);
        assert_eq!(cluster.get(1), "missing", "meanwhile y is read, and x waits for its lock");
        let locked = first.max(cluster.lock(1, run, b"y", put("1")));
        assert!(cluster.decide(1, run, locked));
        [b"y", b"x"].into_iter().for_each(|key| cluster.apply(1, run, key, locked));
        let results = cluster.reply(id).unwrap().results().unwrap();
        [0, 1].map(|at| String::from_utf8(results.ops[at].value.clone().unwrap().into()).unwrap())
    });
}

#[test]
fn a_run_whose_lock_was_broken_cannot_commit() {
    for bug in [Mutant::UnlockBeforeAbort, Mutant::CommitOverAbort] {
        shows(bug, ["applied", "refused"], ["applied", "committed"], |planted| {
            let mut cluster = Cluster::of_three(planted);
            let (run, start) = (cluster.run(), cluster.now().mono);
            let locked = cluster.lock(1, run, &key(), put("a"));
            let told = cluster.put(1, "b");
            assert!(cluster.now().mono <= start.after_ms(u64::from(run.patience_ms) + LOCK_ASK_WRITE_MS));
            [told, word(cluster.decide(1, run, locked))]
        });
    }
}

#[test]
fn an_abort_outlasts_its_record() {
    shows(Mutant::AbortUnstamped, ["refused"], ["committed"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        let mut run = cluster.run();
        run.stamp = Stamp::at(WallMs(cluster.now().wall.0 + 1500));
        cluster.step(1, Address::record(run.transaction), Step::Ask { run, aborts: true });
        cluster.until(|cluster| !cluster.stores_key(1));
        [word(cluster.decide(1, run, run.stamp))]
    });
}

#[test]
fn a_delayed_attempt_is_not_applied_again() {
    for (bug, delay_ms) in [(Mutant::DecideTwice, 0), (Mutant::LateCommit, REAPED_MS)] {
        shows(bug, ["1"], ["2"], |planted| {
            let mut cluster = Cluster::of_three(planted).with_locks();
            let add = cluster.call(&across([Op::increment(key(), 1)]));
            for at in [2, 3] {
                let id = cluster.submit(at, &add);
                cluster.reply(id);
                cluster.pass(delay_ms);
            }
            [cluster.get(1)]
        });
    }
}

#[test]
fn a_delayed_attempt_that_runs_whole_is_not_applied_either() {
    for (first, delay_ms) in [("1", 0), ("1", REAPED_MS), ("text", 0)] {
        let mut cluster = Cluster::of_three(Planted::NONE);
        let add = cluster.call(&TransactionCall::Run(of([Op::increment(key(), 1)])));
        for (at, value) in [(2, first), (3, "2")] {
            cluster.put(1, value);
            let id = cluster.submit(at, &add);
            cluster.reply(id);
            cluster.pass(delay_ms);
        }
        assert_eq!(cluster.get(1), "2");
    }
}

#[test]
fn a_retry_gets_the_first_results() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let mut add = cluster.call(&TransactionCall::Run(of([Op::increment(key(), 1), Op::get(key())])));
    let id = cluster.submit(2, &add);
    let first = cluster.reply(id).unwrap();
    cluster.put(1, "7");
    add.attempt += 1;
    let id = cluster.submit(3, &add);
    assert_eq!((cluster.reply(id), cluster.get(1)), (Some(first), "7".to_owned()));
}

#[test]
fn a_rejected_transaction_stays_rejected_when_it_could_be_applied() {
    shows(Mutant::RejectWithoutVerdict, ["1"], ["2"], |planted| {
        let mut cluster = Cluster::of_three(planted).with_locks();
        let add = cluster.call(&across([Op::increment(key(), 1)]));
        for (at, value) in [(2, "text"), (3, "1")] {
            cluster.put(1, value);
            let id = cluster.submit(at, &add);
            cluster.reply(id);
        }
        [cluster.get(1)]
    });
}

#[test]
fn a_lock_that_comes_again_after_the_commit_writes_nothing() {
    shows(Mutant::LockAgain, ["1"], ["2"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        let run = cluster.run();
        let locked = cluster.lock(1, run, &key(), Action::Add(1));
        assert!(cluster.decide(1, run, locked));
        cluster.apply(1, run, &key(), locked);
        cluster.lock(1, run, &key(), Action::Add(1));
        [cluster.get(1)]
    });
}

#[test]
fn a_late_yield_leaves_the_next_lock_alone() {
    shows(Mutant::YieldAnyLock, ["a"], ["missing"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        let run = cluster.run();
        let first = End::Yield(cluster.lock(1, run, &key(), put("a")));
        cluster.unlock(1, run, &key(), first);
        let locked = cluster.lock(1, run, &key(), put("a"));
        cluster.unlock(1, run, &key(), first);
        assert!(cluster.decide(1, run, locked));
        [cluster.get(1)]
    });
}

#[test]
fn a_record_stays_until_its_keys_are_unlocked() {
    shows(Mutant::CloseTooEarly, ["a"], ["missing"], |planted| {
        let mut cluster = Cluster::reaping_at_once(planted).with_locks();
        cluster.loses = |step| matches!(step, Step::Unlock { .. });
        cluster.ask(4, &across([Op::put(key(), "a")]));
        cluster.pass(STUCK_MS - 1000);
        [cluster.get(1)]
    });
}

#[test]
fn what_dead_coordinators_leave_goes_without_any_request() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let (committed, undecided, mut enlisted) = (cluster.run(), cluster.run(), cluster.run());
    let locked = cluster.lock(1, committed, &key(), Action::Delete);
    assert!(cluster.decide(1, committed, locked));
    cluster.lock(1, undecided, b"other", put("a"));
    enlisted.prepares = true;
    cluster.step(1, Address::directory(enlisted.transaction.keyspace()), Step::Enlist(enlisted));
    cluster.until(|cluster| (1..=3).all(|at| !cluster.stores_key(at)));
}

#[test]
fn the_lock_of_an_unreachable_coordinator_is_broken_at_once() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let (run, start) = (cluster.run(), cluster.now().mono);
    cluster.lock(1, run, &key(), put("a"));
    cluster.connect(&[1, 2]);
    assert_eq!((cluster.put(1, "b"), cluster.now().mono), ("applied".to_owned(), start));
}

#[test]
fn transactions_that_meet_wait_for_each_other() {
    let mut cluster = Cluster::of_three(Planted::NONE).with_locks();
    let start = cluster.now().mono;
    let ids = [(1, ["x", "y", "z"]), (2, ["z", "y", "x"]), (3, ["y", "z", "x"])].map(|(at, keys)| {
        let add = cluster.call(&across(keys.map(|key| Op::increment(key, 1))));
        cluster.submit(at, &add)
    });
    let mut sums = ids.map(|id| {
        let results = cluster.reply(id).unwrap().results().unwrap();
        [0, 1, 2].map(|at| results.ops[at].number)
    });
    sums.sort_unstable();
    assert_eq!((sums, cluster.now().mono), ([[1; 3], [2; 3], [3; 3]], start));
}

#[test]
fn a_transaction_that_waits_long_keeps_its_place_and_the_leader() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let (run, elections) =
        (cluster.run(), |cluster: &Cluster| [1, 2, 3].map(|at| cluster.node(at).strong_counts().elections));
    let before = elections(&cluster);
    cluster.lock(1, run, &key(), put("a"));
    for (at, text) in [(2, "b"), (3, "c"), (1, "d")] {
        let append = cluster.call(&TransactionCall::Run(of([Op::append(key(), text)])));
        cluster.submit(at, &append);
        cluster.pass(150);
    }
    cluster.pass(run.patience_ms.into());
    assert_eq!((cluster.get(1), elections(&cluster)), ("bcd".to_owned(), before));
}

#[test]
fn a_stamp_in_the_future_leaves_nothing_behind() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let mut add = cluster.call(&TransactionCall::Run(of([Op::increment(key(), 1)])));
    add.stamp = Stamp::at(WallMs(cluster.now().wall.0 + 3_600_000));
    let id = cluster.submit(2, &add);
    assert_eq!((cluster.reply(id), cluster.stores_key(1)), (None, false));
}

#[test]
fn a_stamp_in_the_future_leaves_no_record_of_a_transaction_that_takes_locks() {
    let mut cluster = Cluster::of_three(Planted::NONE).with_locks();
    let mut add = cluster.call(&across([Op::increment(key(), 1)]));
    add.stamp = Stamp::at(WallMs(cluster.now().wall.0 + 3_600_000));
    // If the transaction took locks, another node would abort it, and the abort's record would get the future stamp.
    cluster.loses = |step| matches!(step, Step::Decide(_));
    cluster.submit(2, &add);
    cluster.pass(50);
    cluster.connect(&[1, 3]);
    assert_eq!(cluster.act(1, Action::Delete), "applied");
    cluster.until(|cluster| !cluster.stores_key(1));
}

#[test]
fn a_committed_run_is_never_told_that_it_was_aborted() {
    shows(Mutant::AbortWhenOver, ["unknown"], ["aborted"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        let run = cluster.run();
        let locked = cluster.lock(1, run, &key(), Action::Add(1));
        assert!(cluster.decide(1, run, locked));
        cluster.pass(STUCK_MS + REAPED_MS);
        // A delayed lock request of the transaction arrives, and the next write breaks that lock. The coordinator then
        // sends its commit decision again, as if the reply had been lost.
        cluster.lock(1, run, &key(), Action::Add(1));
        assert_eq!(cluster.act(1, Action::Add(10)), "applied");
        [match cluster.send_verdict(1, run, locked) {
            StepReply::WrongClock(_) => "unknown".to_owned(),
            StepReply::Undecided { is_aborted: true } => "aborted".to_owned(),
            other => panic!("{other:?}"),
        }]
    });
}

#[test]
fn a_restarted_coordinator_is_not_waited_for() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let run = gtstore_protocol::wire::peer::Run { patience_ms: 5000, ..cluster.run() };
    cluster.lock(1, run, &key(), put("a"));
    cluster.cut_power(3);
    assert_eq!(cluster.put(1, "b"), "applied");
}

#[test]
fn a_write_that_waits_for_a_lock_until_too_late_fails_and_is_not_applied_afterwards() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let run = gtstore_protocol::wire::peer::Run { patience_ms: 5000, ..cluster.run() };
    cluster.lock(1, run, &key(), Action::Put("locked".into()));
    let add = cluster.command(Condition::Always, Action::Add(1));
    assert_eq!(cluster.attempt(1, &add), "failed");
    cluster.unlock(1, run, &key(), End::Abort);
    assert_eq!(cluster.get(1), "missing");
}

#[test]
fn a_lock_that_was_left_while_all_clocks_were_ahead_goes_without_any_request() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    (1..=3).for_each(|id| cluster.host(id).clock_error_ms = 3_600_000);
    cluster.pass(3000);
    let run = Run { stamp: Stamp::at(WallMs(cluster.now().wall.0 + 3_600_000)), ..cluster.run() };
    cluster.lock(1, run, &key(), put("a"));
    // Let the background sweep schedule its next search for old locks while the clocks are still ahead.
    cluster.pass(1500);
    (1..=3).for_each(|id| cluster.host(id).clock_error_ms = 0);
    let is_locked = |cluster: &Cluster| {
        let held = cluster.node(1).engine().outline(calls::SHARD, &key());
        held.is_some_and(|held| is_pinned(held.highest_stamp()))
    };
    assert!(is_locked(&cluster));
    cluster.until(|cluster| !is_locked(cluster));
}
