//! Open, mixed and closed, and what each says about itself.

use super::{add_with_token, json};
use crate::common::cluster::Cluster;
use crate::common::secure::{complaint, gtstore, printed};
use crate::common::{Stop, wait_until};
use crate::http::client::Http;
use crate::http::{addr_of, http};
use gtstore::client::Store;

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

#[test(timed)]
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
        String::from_utf8_lossy(&closed.stderr).contains("node-0 served clients without a login"),
        "{closed:?}"
    );
    complaint(anybody(&["get", "key"]));
    assert_eq!(printed(gtstore(&plain, &["whoami", "-o", "plain"], "")), "ann\ttoken\tplain");
}

#[test]
fn close_lists_a_connected_anonymous_client_and_cuts_it_off_only_when_told_to() {
    let cluster = Cluster::mixed(1, 1);
    let mut anonymous = Store::connect(&cluster.manager.addr()).unwrap();
    anonymous.put("k", "v").unwrap();
    cluster.ok(&["user", "add", "ann"]);
    let listed = "127.0.0.1 (native): no login, no TLS";
    let said = complaint(cluster.run(&["security", "close"]));
    assert!(said.contains(listed) && said.contains("--yes"), "{said}");
    assert!(cluster.ok(&["security", "status"]).contains(listed));
    assert_eq!(json(&cluster, &["security", "status"])["servers"][1]["clients"][0]["address"], "127.0.0.1");
    anonymous.put("k", "v").unwrap();

    cluster.ok(&["security", "close", "--yes"]);
    assert!(anonymous.put("k", "v").is_err());
}

#[test]
fn close_notices_a_client_that_connects_anew_for_each_request() {
    let (mut cluster, stop) = (Cluster::mixed(1, 1), Stop::default());
    let addr = addr_of(&mut cluster.nodes[0]);
    let put = || assert!(Http::to(&addr).ask("PUT", "/v1/kv/k", "", b"v").status < 300);
    put();
    std::thread::scope(|scope| {
        let _stopping = stop.guard();
        scope.spawn(|| {
            wait_until("the refusal", || {
                put();
                stop.is_set().then_some(())
            });
        });
        assert!(complaint(cluster.run(&["security", "close"])).contains("127.0.0.1 (http): no login"));
    });
}

#[test]
fn close_does_not_ask_about_clients_that_use_no_keys() {
    let mut cluster = Cluster::mixed(1, 1);
    let _watcher = Store::connect(&cluster.manager.addr()).unwrap();
    let mut scraper = http(&mut cluster.nodes[0]);
    assert_eq!(scraper.get("/metrics").status, 200);
    cluster.ok(&["security", "close"]);
}
