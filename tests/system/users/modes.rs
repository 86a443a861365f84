//! Open, mixed and closed, and what each says about itself.

use super::{add_with_token, json};
use crate::common::cluster::Cluster;
use crate::common::secure::{complaint, gtstore, printed};

#[test]
fn an_open_cluster_has_no_users_and_says_so() {
    let cluster = Cluster::new(1, 1);
    let run = |args: &[&str]| gtstore(&[("GTSTORE_MANAGER", &cluster.manager.addr())], args, "");
    assert_eq!(printed(run(&["whoami", "-o", "plain"])), "-\tnothing\tplain");
    assert!(printed(run(&["security", "status"])).contains("The cluster is open"));
    for args in [&["user", "add", "ann"][..], &["user", "list"], &["security", "close", "--force"]] {
        assert!(complaint(run(args)).contains("without --tls"), "{args:?}");
    }
    assert!(!printed(run(&["health"])).contains("open"), "loopback is no exposure");
}

#[test]
fn a_closed_cluster_is_opened_and_closed_again_only_by_an_administrator() {
    let cluster = Cluster::secure(1, 1);
    let (manager, token) = (cluster.manager.addr(), add_with_token(&cluster, "ann"));
    let anybody = |args: &[&str]| gtstore(&[("GTSTORE_MANAGER", &manager)], args, "");
    let plain =
        [("GTSTORE_MANAGER", manager.as_str()), ("GTSTORE_TOKEN", &token), ("GTSTORE_ALLOW_PLAIN", "true")];
    complaint(gtstore(&plain, &["whoami"], ""));

    cluster.ok(&["security", "open", "--yes"]);
    printed(anybody(&["put", "key", "value"]));
    assert!(complaint(anybody(&["user", "add", "eve", "--role", "admin"])).contains("role admin"));
    assert_eq!(json(&cluster, &["security", "status"])["servers"][1]["anonymous_clients"], true);

    let closed = cluster.run(&["security", "close", "--allow-plain"]);
    assert!(
        String::from_utf8_lossy(&closed.stderr).contains("node 1 served clients without a login"),
        "{closed:?}"
    );
    complaint(anybody(&["get", "key"]));
    assert_eq!(printed(gtstore(&plain, &["whoami", "-o", "plain"], "")), "ann\ttoken\tplain");
}
