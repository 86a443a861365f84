//! Concurrent clients see only what one Redis could show them. The checker is in `tests/histories`.

use super::client::{Client, addr_of};
use super::moving::Redis;
use crate::common::cluster::Cluster;
use crate::common::installed;
use std::process::Command;

#[track_caller]
fn run(program: &str, args: &[String]) {
    let Some(python) = installed("python3") else { return };
    let output =
        Command::new(python).arg("-B").arg(format!("tests/histories/{program}")).args(args).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}

#[track_caller]
fn check(seed: u64, mut args: Vec<String>) {
    args.extend([format!("--seed={seed}"), "--commands=12000".to_owned()]);
    run("check.py", &args);
}

#[test]
fn the_checker_tells_right_histories_from_wrong_ones() {
    run("test_model.py", &[]);
}

#[test(busy)]
fn a_real_redis_has_no_difference() {
    // `hz` is how often it looks at the timeouts of blocking pops.
    let Some(redis) = Redis::start(&["--hz", "500"]) else { return };
    check(1, vec![redis.port.addr()]);
}

#[test(alone)]
fn three_nodes_have_no_difference() {
    let mut cluster = Cluster::new(3, 3);
    assert_eq!(Client::of(&mut cluster.nodes[0]).ask("SET first use"), "OK");
    check(1, cluster.nodes.iter_mut().map(addr_of).collect());
}
