//! Transactions over HTTP: running, preparing, listing and deciding them.

use super::client::{Answer, Http};
use super::{http, status};
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use gtstore_protocol::ring::Durability;
use serde_json::{Value, json};

fn cluster() -> Cluster {
    let cluster = Cluster::new(3, 3);
    cluster.create_strong("s", Durability::Sync);
    cluster.create_strong("t", Durability::Sync);
    cluster
}

fn post(http: &mut Http, query: &str, body: &Value) -> Answer {
    http.ask("POST", &format!("/v1/txn?keyspace=s{query}"), "", body.to_string().as_bytes())
}

#[test(story)]
fn a_transaction_takes_one_branch_across_keyspaces() {
    let mut cluster = cluster();
    let Cluster { manager, nodes, .. } = &mut cluster;
    for (server, key) in [(&mut nodes[0], "node"), (manager, "manager")] {
        let http = &mut http(server);
        let create = json!({
            "compare": [{"key": key, "exists": false}],
            "then": [
                {"op": "put", "key": key, "value": "7", "ttl_ms": 600_000},
                {"op": "incr", "key": key, "by": 3},
                {"op": "append", "keyspace": "t", "key": key, "value_base64": "/w=="},
                {"op": "persist", "key": key},
                {"op": "delete", "key": "nobody"},
            ],
            "else": [{"op": "get", "key": key}, {"op": "get", "keyspace": "t", "key": key}, {"op": "ttl", "key": key}],
        });
        let first = post(http, "", &create).json();
        let (rows, version) = (&first["results"], &first["results"][0]["version"]);
        assert_eq!(first["succeeded"], true, "{first}");
        assert_eq!(
            [&rows[1]["value"], &rows[2]["bytes"], &rows[4]["status"]],
            [&json!("10"), &json!(1), &json!(404)]
        );
        let found = json!([
            {"status": 200, "found": true, "values": [{"value": "10"}], "key": key, "version": version},
            {"status": 200, "found": true, "values": [{"value_base64": "/w=="}], "keyspace": "t", "key": key,
             "version": version},
            {"status": 200, "result": "found", "ttl_ms": null, "key": key, "version": version},
        ]);
        assert_eq!(post(http, "", &create).json(), json!({"succeeded": false, "results": found}));
        for (comparison, holds) in [
            (json!({"key": key, "value": "10"}), true),
            (json!({"key": key, "value": "9", "relation": ">"}), false),
            (json!({"key": key, "number": 9, "relation": ">"}), true),
            (json!({"key": key, "version": version}), true),
            (json!({"key": key, "version": 0}), false),
        ] {
            assert_eq!(
                post(http, "", &json!({"compare": [comparison]})).json()["succeeded"],
                holds,
                "{comparison}"
            );
        }
    }
}

#[test]
fn a_transaction_that_cannot_be_applied_changes_nothing_and_says_why() {
    let mut cluster = cluster();
    let http = &mut http(&mut cluster.nodes[0]);
    let put = |key: &str| json!({"op": "put", "key": key, "value": "text"});
    for (ops, wanted) in [
        (json!([put("a"), {"op": "incr", "key": "a"}]), (409, "not_a_number")),
        (json!([put("a"), {"op": "get", "keyspace": "default", "key": "b"}]), (400, "bad_request")),
        (json!([put("a"), {"op": "get", "keyspace": "none", "key": "b"}]), (404, "unknown_keyspace")),
        (json!([put("a"), {"op": "delete", "key_base64": "//4AdHgx"}]), (400, "reserved_key")),
        ((0..129).map(|at| put(&"a".repeat(at + 1))).collect(), (413, "transaction_too_large")),
    ] {
        assert_eq!(status(&post(http, "", &json!({"then": ops}))), (wanted.0, wanted.1.to_owned()));
        assert_eq!(http.get("/v1/kv/a?keyspace=s").status, 404);
    }
}

#[test]
fn a_prepared_transaction_is_reported_and_holds_its_key_until_it_is_decided() {
    let mut cluster = cluster();
    let (node, manager) = (&mut http(&mut cluster.nodes[0]), &mut http(&mut cluster.manager));
    for (key, word, other, afterwards) in [("a", "commit", "abort", 200), ("b", "abort", "commit", 404)] {
        let (path, put) =
            (format!("/v1/kv/{key}?keyspace=s"), json!({"then": [{"op": "put", "key": key, "value": "v"}]}));
        let prepared = post(node, "&prepare=true", &put);
        let id = prepared.header("x-gtstore-transaction").unwrap();
        assert_eq!((prepared.status, &prepared.json()["id"]), (202, &json!(id)));

        let listed = &manager.get("/v1/transactions").json()["transactions"][0];
        assert_eq!((&listed["id"], &listed["keys"]), (&json!(id), &json!([{"keyspace": "s", "key": key}])));
        assert_eq!(node.get("/v1/cluster/health").json()["prepared"][0]["id"], id);
        wait_until("a node to count it", || {
            let mut metrics = cluster.nodes.iter_mut().map(|node| http(node).get("/metrics").text());
            metrics.find(|text| text.contains("\ngtstore_transactions_prepared 1\n"))
        });
        assert_eq!(node.get(&path).status, 404);
        for refused in
            [node.ask("PUT", &path, "", b"w"), manager.ask("PUT", &path, "", b"w"), post(node, "", &put)]
        {
            assert_eq!(status(&refused), (409, "held".to_owned()));
            assert!(refused.text().contains(&id), "{}", refused.text());
        }

        let decide = |http: &mut Http, word| {
            http.ask("POST", &format!("/v1/transactions/{id}/{word}"), "", b"").status
        };
        assert_eq!([decide(manager, word), decide(node, word), decide(node, other)], [200, 200, 409]);
        assert_eq!(node.get(&path).status, afterwards);
        assert_eq!(node.get("/v1/transactions").json(), json!({"transactions": []}));
    }
}
