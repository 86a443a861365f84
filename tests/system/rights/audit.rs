//! What the audit says of changes, refusals, and the keys of a chosen keyspace.

use super::{Closed, bearer};
use crate::common::client::{terms, time_left};
use gtstore_access::admin::Change;
use gtstore_protocol::wire::client::DataRequest;
use serde_json::Value;
use std::os::unix::fs::PermissionsExt;

/// Who, by which protocol, what, and to what.
fn words(line: &Value) -> String {
    ["user", "protocol", "action", "detail"].map(|field| line[field].as_str().unwrap()).join("; ")
}

#[test]
fn the_audit_names_who_changed_who_was_refused_and_who_touched_a_chosen_keyspace() {
    let mut closed = Closed::new();
    let token = closed.user("ann", &["read *", "write KEYSPACE/ann:*", "role keyspaces"]);
    closed.change(Change::Audit(vec!["KEYSPACE".to_owned()]));
    let mut http = closed.web();
    assert_eq!(http.ask("PUT", "/v1/keyspaces/carts", &bearer(&token), b"").status, 200);
    assert_eq!(http.ask("GET", "/v1/kv/elsewhere", &bearer(&token), b"").status, 404);
    assert_eq!(http.ask("PUT", "/v1/kv/ann:1?keyspace=KEYSPACE", &bearer(&token), b"the value").status, 200);
    closed.native(&token).ask(&time_left(DataRequest::Get { terms: terms("KEYSPACE", "ann:2") })).unwrap();
    let mut redis = closed.redis(&token);
    assert_eq!(redis.ask("GET ann:3"), "nil");
    (0..1000).for_each(|_| assert!(redis.ask("DEL bob").starts_with("-NOPERM")));

    let (manager, node) = (&closed.cluster.manager, &closed.cluster.nodes[0]);
    assert_eq!(
        words(&manager.audited("cluster", "create KEYSPACE")),
        "admin; native; keyspace; create KEYSPACE"
    );
    assert_eq!(words(&node.audited("cluster", "carts")), "ann; http; keyspace; create carts");
    assert_eq!(
        words(&node.audited("refusals", "bob")),
        "ann; redis; del; ann lacks a right: write KEYSPACE/bob"
    );

    // A server that stops writes what it has only counted so far.
    let node = &mut closed.cluster.nodes[0];
    node.process().signal("TERM");
    assert!(node.process().wait().success());
    for entry in std::fs::read_dir(&node.dir).unwrap().map(Result::unwrap) {
        assert_eq!(entry.metadata().unwrap().permissions().mode() & 0o077, 0, "{entry:?} is not private");
    }
    let lines = |trail: &str| -> Vec<Value> {
        let path = node.dir.join(format!("audit/{trail}.jsonl"));
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        std::fs::read_to_string(path)
            .unwrap()
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    };
    let keys = [
        "ann; http; put; write KEYSPACE/ann:1",
        "ann; native; get; read KEYSPACE/ann:2",
        "ann; redis; get; read KEYSPACE/ann:3",
    ];
    assert_eq!(lines("keys").iter().map(words).collect::<Vec<_>>(), keys);
    let refusals = lines("refusals").into_iter().filter(|line| line["action"] == "del");
    let counts: Vec<u64> = refusals.map(|line| line["count"].as_u64().unwrap()).collect();
    assert!(counts.len() <= 8 && counts.iter().sum::<u64>() == 1000, "{counts:?}");
}

#[test]
fn repeats_hide_no_key_a_wrong_method_is_no_change_and_a_database_that_appears_is_one() {
    let mut closed = Closed::new();
    let token = closed.user("ann", &["read *", "role faults"]);
    closed.change(Change::Audit(vec!["KEYSPACE".to_owned()]));
    assert_eq!(closed.web().ask("FOO", "/kill", &bearer(&token), b"anything").status, 405);
    let mut redis = closed.redis(&token);
    let keys = (0..2000).map(|_| "padding".to_owned()).chain((0..300).map(|at| format!("key{at}")));
    redis.call(&["MGET".to_owned()].into_iter().chain(keys).collect::<Vec<_>>()).unwrap();
    assert_eq!([redis.ask("SELECT 9"), redis.ask("GET x")], ["OK", "nil"]);

    let (manager, node) = (&closed.cluster.manager, &closed.cluster.nodes[0]);
    assert_eq!(manager.audited("cluster", "create redis-9")["user"], "(member)");
    assert_eq!(node.audited("cluster", "create redis-9")["user"], "ann");
    node.audited("keys", "KEYSPACE/key254");
    assert_eq!(words(&node.audited("keys", "more keys")), "ann; redis; mget; and 45 more keys");
    let lines = |trail| {
        std::fs::read_to_string(node.dir.join(format!("audit/{trail}.jsonl"))).unwrap().lines().count()
    };
    assert_eq!(["keys", "cluster", "changes"].map(lines), [257, 1, 0]);
}

#[test]
fn every_way_to_delete_many_keys_leaves_a_line_with_its_user_and_address() {
    let mut closed = Closed::new();
    let token = closed.user("ann", &["read *", "write *"]);
    let mut redis = closed.redis(&token);
    assert_eq!([redis.ask("MULTI"), redis.ask("SET a:1 x")], ["OK", "QUEUED"]);
    assert!(redis.ask("FLUSHALL").starts_with("-ERR"), "this one destroys nothing");
    assert_eq!(["DISCARD", "FLUSHDB", "FLUSHALL", "SET a:1 x"].map(|command| redis.ask(command)), ["OK"; 4]);
    closed.cluster.ok(&["del", "-k", "KEYSPACE", "--prefix", "a:", "--yes"]);
    let mut http = closed.web();
    assert_eq!(http.ask("DELETE", "/v1/keys?keyspace=KEYSPACE&prefix=b:", &bearer(&token), b"").status, 200);

    let (manager, node) = (&closed.cluster.manager, &closed.cluster.nodes[0]);
    for (line, expected) in [
        (node.audited("cluster", "flushdb"), "ann; redis; flushdb; KEYSPACE/*"),
        (node.audited("cluster", "flushall"), "ann; redis; flushall; all numbered Redis databases"),
        (manager.audited("cluster", "KEYSPACE/a:"), "admin; native; delete prefix; KEYSPACE/a:*"),
        (node.audited("cluster", "KEYSPACE/b:"), "ann; http; delete prefix; KEYSPACE/b:*"),
    ] {
        assert_eq!(words(&line), expected);
        assert!(line["from"].as_str().unwrap().starts_with("127."), "{line}");
    }
    let lines = std::fs::read_to_string(node.dir.join("audit/cluster.jsonl")).unwrap();
    assert_eq!(lines.matches("flushall").count(), 1, "{lines}");
}
