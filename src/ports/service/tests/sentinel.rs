//! What the listeners for `+switch-master` hear when the master goes away and returns.

use super::stage::{Client, REDIS_PORT, SENTINEL_PORT, Stage};

/// How long the listeners are watched after each event, in milliseconds. It outlasts the verdict on a silent node, and
/// a round of anti-entropy.
const WATCHED_MS: u64 = 12_000;

/// Node 1 is the master, and has a key that only nodes 1 and 3 have stored. It leaves and returns in the given ways.
#[track_caller]
fn one_switch_each_way(leave: impl FnOnce(&mut Stage), come_back: impl FnOnce(&mut Stage)) {
    let mut stage = Stage::new(3);
    let writer = stage.redis(1, REDIS_PORT);
    assert_eq!(stage.ask(writer, "SET kept old"), "+OK");
    stage.cluster.strips = |_, to| to == 2;
    assert_eq!(stage.ask(writer, "SET kept before"), "+OK");
    let listeners =
        [(2, REDIS_PORT), (2, SENTINEL_PORT), (3, REDIS_PORT), (3, SENTINEL_PORT)].map(|(node, port)| {
            let listener = stage.redis(node, port);
            assert_eq!(stage.ask(listener, "SUBSCRIBE +switch-master"), "*3 subscribe +switch-master :1");
            listener
        });

    leave(&mut stage);
    stage.cluster.strips = |_, _| false;
    all_hear_once(&mut stage, &listeners, 1, 2, "before");
    let writer = stage.redis(2, REDIS_PORT);
    assert_eq!(stage.ask(writer, "SET kept meanwhile"), "+OK");

    come_back(&mut stage);
    all_hear_once(&mut stage, &listeners, 2, 1, "meanwhile");
}

/// Each listener hears of this switch and of no other. The new master has `value` as soon as it is announced.
#[track_caller]
fn all_hear_once(stage: &mut Stage, listeners: &[Client], old: u32, new: u32, value: &str) {
    let switch = format!("*3 message +switch-master mymaster node{old} {REDIS_PORT} node{new} {REDIS_PORT}");
    assert_eq!(stage.next(listeners[0]), switch);
    let reader = stage.redis(new, REDIS_PORT);
    assert_eq!(stage.ask(reader, "GET kept"), value);
    stage.pass(WATCHED_MS);
    assert_eq!(stage.heard(listeners[0]), "");
    for &listener in &listeners[1..] {
        assert_eq!(stage.heard(listener), switch, "{listener:?}");
    }
}

#[test]
fn the_death_of_the_master_gives_one_switch_and_its_restart_one_more() {
    one_switch_each_way(|stage| stage.cluster.kill(1), |stage| stage.restart(1));
}

#[test]
fn a_pause_of_the_master_gives_one_switch_and_its_end_one_more() {
    one_switch_each_way(|stage| stage.cluster.pause(1), |stage| stage.cluster.resume(1));
}

#[test]
fn a_master_whose_links_break_gives_one_switch_and_its_return_one_more() {
    one_switch_each_way(|stage| stage.cluster.cut_off(1), Stage::connect_all);
}

#[test]
fn a_master_behind_a_silent_partition_gives_one_switch_and_its_return_one_more() {
    one_switch_each_way(
        |stage| stage.cluster.hold(|(_, from, to)| (from == 1) != (to == 1)),
        |stage| stage.cluster.hold(|_| false),
    );
}
