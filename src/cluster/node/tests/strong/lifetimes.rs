//! Tests that values with a TTL expire neither early nor late, and stay expired, when nodes' clocks are wrong.

use super::*;

const HOUR_MS: i64 = 3_600_000;

#[test]
fn a_value_does_not_end_early_with_a_dead_node_and_a_fast_clock() {
    shows(Mutant::ExpireByOwnClock, ["a", "missing"], ["missing", "missing"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.act(1, Action::Expire(5000));
        cluster.connect(&[1, 2]);
        cluster.host(1).clock_error_ms = HOUR_MS;
        cluster.pass(4990);
        let before = cluster.get(1);
        cluster.pass(2000);
        [before, cluster.get(1)]
    });
}

#[test]
fn a_value_does_not_end_late_with_a_dead_node_and_a_slow_clock() {
    shows(Mutant::ExpireByOwnClock, ["a", "missing"], ["a", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.act(1, Action::Expire(5000));
        cluster.connect(&[1, 2]);
        cluster.host(1).clock_error_ms = -HOUR_MS;
        cluster.pass(4990);
        let before = cluster.get(1);
        cluster.pass(2000);
        [before, cluster.get(1)]
    });
}

#[test]
fn a_value_that_has_ended_does_not_return_when_the_clocks_are_set_back() {
    shows(Mutant::MissingBeforeAccepted, ["missing", "missing"], ["missing", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.act(1, Action::Expire(500));
        cluster.pass(600);
        let first = cluster.get(1);
        (1..=3).for_each(|id| cluster.host(id).clock_error_ms = -5000);
        cluster.pass(1500);
        [first, cluster.get(1)]
    });
}
