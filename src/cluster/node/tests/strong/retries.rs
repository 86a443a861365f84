//! A command is applied once, wherever and however late its attempts arrive.

use super::*;
use gtstore_protocol::limits::RECEIPT_MS;
use gtstore_protocol::types::{Stamp, WallMs};
use gtstore_protocol::wire::client::{DataResult, Rejection};

#[test]
fn a_retry_at_another_leader_is_applied_once() {
    shows(Mutant::NoReceipts, ["applied", "1"], ["applied", "2"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        let mut add = cluster.command(Condition::Always, Action::Add(1));
        cluster.attempt(1, &add);
        cluster.connect(&[2, 3]);
        add.attempt += 1;
        [cluster.attempt(2, &add), cluster.get(2)]
    });
}

#[test]
fn a_refused_command_stays_refused_when_its_condition_comes_true() {
    shows(Mutant::NoReceiptWhenUnmet, ["unmet", "missing"], ["unmet", "b"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        let claim = cluster.command(Condition::Absent, Action::Put("b".into()));
        let told = cluster.attempt(1, &claim);
        cluster.act(1, Action::Delete);
        cluster.attempt(1, &claim);
        [told, cluster.get(1)]
    });
}

#[test]
fn a_retry_that_outlives_its_receipt_is_not_applied() {
    shows(Mutant::NoHorizon, ["unknown", "11"], ["applied", "12"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        let mut add = cluster.command(Condition::Always, Action::Add(1));
        cluster.attempt(1, &add);
        cluster.pass(RECEIPT_MS + 3000);
        cluster.act(1, Action::Add(10));
        add.attempt += 1;
        [cluster.attempt(1, &add), cluster.get(1)]
    });
}

#[test]
fn a_late_retry_of_a_client_with_a_fast_clock_is_not_applied() {
    shows(Mutant::ReceiptBelowStamp, ["unknown", "11"], ["applied", "12"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        let mut add = cluster.command(Condition::Always, Action::Add(1));
        add.stamp = Stamp::at(WallMs(cluster.now().wall.0 + 1500));
        cluster.attempt(1, &add);
        cluster.pass(RECEIPT_MS + 3000);
        cluster.act(1, Action::Add(10));
        add.attempt += 1;
        [cluster.attempt(1, &add), cluster.get(1)]
    });
}

#[test]
fn a_client_s_wrong_clock_is_no_failed_request() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    for at in 1..=3 {
        let mut add = cluster.command(Condition::Always, Action::Add(1));
        add.stamp = Stamp::at(WallMs(cluster.now().wall.0 + 3_600_000));
        let id = cluster.submit(at, &add);
        assert_eq!(cluster.answer(id), "failed");
        assert_eq!(cluster.results[&id], DataResult::Refused(Rejection::WrongClock.into()));
        assert_eq!(cluster.node(at).statistics(WallMs(0)).work.failed, 0, "node {at}");
    }
}

#[test]
fn a_retry_that_outlives_its_key_is_not_applied() {
    shows(Mutant::NoReapedHorizon, ["unknown", "missing"], ["applied", "1"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        let mut add = cluster.command(Condition::Always, Action::Add(1));
        cluster.attempt(1, &add);
        cluster.delete_and_reap(1);
        add.attempt += 1;
        [cluster.attempt(1, &add), cluster.get(1)]
    });
}

#[test]
fn a_write_whose_votes_are_late_is_not_reported_as_failed() {
    shows(Mutant::FailAfterProposal, ["unknown", "a"], ["failed", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.hold(|message| matches!(message, (Vote, ..)));
        let put = cluster.put(1, "a");
        cluster.hold(|_| false);
        [put, cluster.get(1)]
    });
}
