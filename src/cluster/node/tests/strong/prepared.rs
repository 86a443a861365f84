//! A prepared transaction holds its keys until it is decided by hand, and is decided once.

use super::steps::{key, of};
use super::*;
use crate::tests::cluster::Kind;
use gtstore_protocol::limits::RECEIPT_MS;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::TransactionCall::{self, Abort, Commit, List, Run, Vote};
use gtstore_protocol::wire::client::{Op, TransactionReply};
use std::time::Duration;

fn word(reply: &TransactionReply) -> String {
    format!("{reply:?}").to_lowercase()
}

#[test]
fn it_waits_through_sweeps_and_power_cuts() {
    let wrong =
        [(Mutant::ReapPinned, ["notprepared", "missing"]), (Mutant::BreakPrepared, ["committed", "missing"])];
    for (bug, wrong) in wrong {
        shows(bug, ["committed", "a"], wrong, |planted| {
            let mut cluster = Cluster::of_three(planted);
            let id = cluster.prepare(2, Op::put(key(), "a"));
            cluster.pass(2 * RECEIPT_MS);
            (1..=3).for_each(|at| cluster.cut_power(at));
            [word(&cluster.ask(3, &Commit(id))), cluster.get(1)]
        });
    }
}

#[test]
fn the_first_decision_stands() {
    shows(Mutant::ResolveTwice, ["committed", "committed"], ["committed", "aborted"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        let id = cluster.prepare(2, Op::put(key(), "a"));
        [Commit(id), Abort(id)].map(|call| word(&cluster.ask(3, &call)))
    });
}

#[test]
fn reads_get_the_old_value_and_a_refused_write_stays_refused() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.put(1, "a");
    let id = cluster.prepare(2, Op::put(key(), "b"));
    let write = cluster.command(Condition::Always, Action::Put("c".into()));
    assert_eq!([cluster.get(1), cluster.attempt(1, &write)], ["a", "conflict"]);
    assert_eq!(
        cluster.ask(3, &Run(of([Op::put("other", "c"), Op::delete(key())]))),
        TransactionReply::Blocked(id)
    );
    let read = cluster.ask(3, &Run(of([Op::get("other"), Op::get(key())]))).results().unwrap();
    assert_eq!([&read.ops[0].value, &read.ops[1].value], [&None, &Some("a".into())]);
    assert_eq!(cluster.ask(3, &Abort(id)), TransactionReply::Aborted);
    assert_eq!([cluster.attempt(1, &write), cluster.get(1)], ["conflict", "a"]);
}

#[test]
fn a_held_value_does_not_expire() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.ask(2, &Run(of([Op::put(key(), "a").with_ttl(Duration::from_secs(1))])));
    let id = cluster.prepare(2, Op::get(key()));
    cluster.pass(2 * RECEIPT_MS);
    assert_eq!(cluster.get(1), "a");
    cluster.ask(2, &Commit(id));
    assert_eq!(cluster.get(1), "missing");
}

#[test]
fn voters_for_the_same_write_share_a_transaction_which_is_listed_and_counted() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let vote = |value| Vote(of([Op::put(key(), value)]));
    let id = cluster.ask(2, &vote("a")).results().unwrap().id;
    assert_eq!(cluster.ask(3, &vote("a")).results().unwrap().id, id);
    assert_eq!(cluster.ask(1, &vote("b")), TransactionReply::Blocked(id));
    cluster.pass(3000);
    let TransactionReply::Listed(listed) = cluster.ask(1, &List) else { panic!("no list") };
    let [only] = &listed[..] else { panic!("{listed:?}") };
    assert_eq!((only.id, &only.voters[..], &only.keys[0].1), (id, &[NodeId(2), NodeId(3)][..], &key()));
    assert!((2900..3100).contains(&only.age_ms), "{only:?}");
    assert_eq!([1, 2, 3].map(|at| cluster.node(at).strong_counts().prepared), [1, 0, 0]);
    cluster.ask(1, &Commit(id));
    assert_eq!(cluster.ask(1, &List), TransactionReply::Listed(Vec::new()));
    cluster.until(|cluster| cluster.node(1).strong_counts().prepared == 0);
}

#[test]
fn a_read_of_a_held_key_and_a_busy_one_is_answered() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.ask(2, &Run(of([Op::put("held", "a"), Op::put("kept", "b")])));
    cluster.ask(2, &TransactionCall::Prepare(of([Op::delete("held"), Op::delete("kept")])));
    let read = cluster.call(&Run(of([Op::get("held"), Op::get("kept"), Op::get(key())])));
    cluster.hold(|message| matches!(message, (Kind::Stepped, 1, 3)));
    let id = cluster.submit(3, &read);
    // Keep changing the key, so that it differs each time the transaction reads it.
    for _ in 0..30 {
        let add = cluster.command(Condition::Always, Action::Add(1));
        cluster.begin(1, &add);
        cluster.pass(10);
        cluster.deliver_held_once();
    }
    assert!(cluster.results.contains_key(&id), "the read has starved");
    let read = cluster.reply(id).unwrap().results().unwrap();
    assert_eq!([&read.ops[0].value, &read.ops[1].value], [&Some("a".into()), &Some("b".into())]);
}
