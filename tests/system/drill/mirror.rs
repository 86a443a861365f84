//! The application goes on in a standby cluster, after `gtstore mirror promote`.

use super::shop::{self, Shop};
use super::{add_shop_user, destroy, secure_cluster};
use crate::common::cluster::Cluster;
use crate::common::process::Process;
use crate::common::secure::text;
use crate::common::wait_until;
use gtstore_net::clock;
use gtstore_protocol::text::utc;
use serde_json::Value;
use std::path::PathBuf;

/// Adds the mirror's user with the rights that the manual lists, and returns the directory with its certificate.
fn add_mirror_user(cluster: &Cluster, rights: &[&str]) -> PathBuf {
    cluster.ok(&[&["user", "add", "mirror", "--no-password"], rights].concat());
    cluster.certify("user", "mirror")
}

/// The time until which the standby is complete. Such times sort as text.
fn complete_until(standby: &Cluster) -> Option<String> {
    let record: Value =
        serde_json::from_slice(&standby.run(&["-k", "mirrors", "get", "redis-0"]).stdout).ok()?;
    record["complete_until"].as_str().map(str::to_owned)
}

#[test]
fn a_destroyed_cluster_comes_back_by_promoting_its_mirror() {
    let (mut lost, mut standby) = (secure_cluster(), secure_cluster());
    let (token, standby_token) = (add_shop_user(&lost), add_shop_user(&standby));
    let shop = Shop::open(&mut lost, &token);
    let reader = add_mirror_user(&lost, &["--read", "redis-0/*,mirrors/redis-0"]);
    let keys = "redis-0/*,mirrors/redis-0,mirrors/redis-0/lock";
    let writer = add_mirror_user(&standby, &["--read", keys, "--write", keys, "--role", "keyspaces"]);
    let (source, target) = (lost.manager.addr(), standby.manager.addr());
    let from = ["mirror", "-k", "redis-0", "-m", &source, "--tls", text(&reader)];
    let to = ["--to", &target, "--to-tls", text(&writer)];
    let mut mirror = Process::start(env!("CARGO_BIN_EXE_gtstore"), &[&from[..], &to[..]].concat());
    mirror.logged.after("caught up");

    let (promised, acknowledged_at) = (shop.work_on(10), utc(clock::wall().0));
    wait_until("a copy of those rounds", || {
        complete_until(&standby).filter(|until| *until > acknowledged_at)
    });
    shop.work_on(2);
    destroy(&mut lost);
    let last = shop.end();

    let promoted: Value =
        serde_json::from_str(&standby.ok(&["mirror", "promote", "-k", "redis-0", "-o", "json"])).unwrap();
    assert!(promoted["complete_until"].as_str().unwrap() > acknowledged_at.as_str(), "{promoted}");
    assert_eq!(mirror.wait().code(), Some(6));
    // The copy has all its replicas, so the standby can spare a node.
    standby.nodes[2].kill();
    let reached = shop::check(&mut standby, &standby_token, promised);
    assert!(reached.queue.max(reached.hash).max(reached.stream) <= last + 1, "{reached:?} is past {last}");
}
