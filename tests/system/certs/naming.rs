//! A node has one name, which commands and HTTP show and take.

use crate::common::cluster::Cluster;
use crate::common::secure::{complaint, gtstore, printed, text};
use crate::common::wait_until;
use crate::http::http;
use serde_json::Value;

fn names(nodes: &Value) -> Vec<Option<&str>> {
    nodes["nodes"].as_array().unwrap().iter().map(|node| node["name"].as_str()).collect()
}

#[test]
fn a_dead_node_is_shown_replaced_and_revoked_by_the_name_of_its_certificate() {
    let mut cluster = Cluster::secure(0, 2);
    for name in ["n3", "n1", "n2"] {
        let tls = cluster.certify("node", name);
        cluster.add_node(&["--tls", text(&tls)]);
        cluster.nodes.last_mut().unwrap().process().said.after(" ready on ");
    }
    cluster.settle();
    let json = |cluster: &Cluster, args: &[&str]| {
        serde_json::from_slice::<Value>(&cluster.run(&[args, &["-o", "json"]].concat()).stdout).unwrap()
    };
    let all = ["n3", "n1", "n2"].map(Some);
    let node = cluster.nodes[1].addr();
    wait_until("the names at a node", || {
        (names(&json(&cluster, &["status", "-m", &node])) == all).then_some(())
    });
    let list = json(&cluster, &["certs", "list"]);
    assert_eq!(list.as_array().unwrap().iter().find(|record| record["name"] == "n3").unwrap()["node"], 1);
    assert!(cluster.ok(&["query"]).contains("n3  127.0.0.1:"));
    for command in ["certs list", "dump", "ring", "security status"] {
        let args: Vec<&str> = command.split(' ').collect();
        assert!(cluster.ok(&args).contains("n3"), "{command}");
    }
    assert!(!cluster.ok(&["dump", "-o", "plain"]).contains("n3"));

    // A message keeps the numbers if the names do not come at once.
    wait_until("a trace with the coordinator's name", || {
        cluster.ok(&["trace", "put", "k", "v", "-w", "2"]).contains("(by node n").then_some(())
    });
    assert!(!cluster.ok(&["trace", "get", "k", "-o", "plain"]).contains("n3"));
    for (number, name) in [("1", "n3"), ("2", "n1"), ("3", "n2")] {
        assert_eq!(cluster.ok(&["dump", "--node", name]), cluster.ok(&["dump", "--node", number]));
    }
    assert!(complaint(cluster.run(&["dump", "--node", "n4"])).contains("no node named 'n4'"));
    cluster.ok(&["keyspace", "create", "s", "--strong"]);
    cluster.ok(&["-k", "s", "txn", "--prepare", "put a 1"]);
    assert!(cluster.ok(&["tx", "list"]).split_whitespace().any(|word| all.contains(&Some(word))));
    cluster.ok(&["tx", "abort", &cluster.ok(&["tx", "list", "-o", "plain"])[..32]]);

    cluster.nodes[0].kill();
    cluster.manager.kill();
    cluster.manager.start(None);
    assert_eq!(names(&json(&cluster, &["status"])), all);
    wait_until("a finding", || {
        String::from_utf8(cluster.run(&["health"]).stdout)
            .unwrap()
            .contains("node n3 has been down for ")
            .then_some(())
    });
    assert!(complaint(cluster.run(&["cluster", "leave", "n4"])).contains("no node named 'n4'"));
    let replaced = wait_until("the replacement", || {
        Some(cluster.run(&["cluster", "replace", "n3", "--apply"])).filter(|output| output.status.success())
    });
    assert!(String::from_utf8_lossy(&replaced.stderr).contains("certificate of node n3 stays valid"));
    assert!(cluster.ok(&["certs", "revoke", "n3"]).contains("revoked n3"));
}

#[test]
fn without_a_certificate_a_node_has_the_name_of_its_host() {
    let mut cluster = Cluster::new(0, 1);
    // The only node dials no peer, and clients are given its real address.
    cluster.add_node(&["--advertise", "db2.invalid:7401", "--advertise-clients", "127.0.0.1"]);
    cluster.settle();
    let manager = cluster.manager.addr();
    let run = |args: &[&str]| printed(gtstore(&[("GTSTORE_MANAGER", &manager)], args, ""));
    let status = run(&["status"]);
    assert!(status.contains("\ndb2   up "), "{status}");
    assert!(run(&["status", "--wide"]).contains("1  db2 "));
    assert!(!run(&["status", "-o", "plain"]).contains("db2"));
    assert!(run(&["cluster", "weight", "db2", "50"]).contains("node db2 weighs 50"));
    let mut node = http(&mut cluster.nodes[0]);
    for (word, status) in [("db2", 200), ("db2.invalid", 200), ("1", 200), ("db3", 404), ("0", 400)] {
        assert_eq!(node.get(&format!("/v1/history/events?node={word}")).status, status, "{word}");
    }
    let staged =
        http(&mut cluster.manager).ask("POST", "/v1/cluster/plan?change=weight&node=db2&weight=70", "", b"");
    assert_eq!(staged.status, 200);
    for path in ["/v1/cluster/status", "/v1/cluster/nodes"] {
        assert_eq!(names(&http(&mut cluster.nodes[0]).get(path).json()), [Some("db2")]);
    }
}
