//! Strong keyspaces over HTTP: conditions, commands, batches, local reads and metrics.

use super::client::{Answer, Http};
use super::{http, metric, status};
use crate::common::cluster::Cluster;
use crate::common::preload::Preload;
use crate::common::{Stop, wait_until};
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::Health;
use serde_json::{Value, json};

const KEY: &str = "/v1/kv/k?keyspace=s";

fn cluster() -> Cluster {
    let cluster = Cluster::new(3, 3);
    cluster.create_strong("s", Durability::Sync);
    cluster
}

fn post(http: &mut Http, op: &str, body: &str) -> Answer {
    http.ask("POST", &format!("{KEY}&op={op}"), "", body.as_bytes())
}

fn batch(http: &mut Http, operations: Value) -> Vec<Value> {
    let body = json!({ "operations": operations }).to_string();
    http.ask("POST", "/v1/batch?keyspace=s", "", body.as_bytes()).json()["results"]
        .as_array()
        .unwrap()
        .clone()
}

/// Runs a story at a node and at the manager, whose gateways reach keys in different ways.
fn at_node_and_manager(story: fn(&mut Http)) {
    let mut cluster = cluster();
    story(&mut http(&mut cluster.nodes[0]));
    story(&mut http(&mut cluster.manager));
}

#[test]
fn a_write_is_applied_only_if_its_condition_holds() {
    at_node_and_manager(|http| {
        assert_eq!(http.ask("PUT", KEY, "If-Match: *\r\n", b"no").status, 412);
        let first = http.ask("PUT", KEY, "If-None-Match: *\r\n", b"one");
        let tag = first.header("etag").unwrap();
        assert_eq!(first.json()["version"].to_string(), tag);
        let read = http.get(KEY);
        assert_eq!(read.header("etag").unwrap(), tag);
        assert_eq!(http.ask("GET", KEY, &format!("If-None-Match: {tag}\r\n"), b"").status, 304);
        let stale = format!("If-Match: {tag}\r\n");
        let current = http.ask("PUT", KEY, &stale, b"two").header("etag").unwrap();
        let context = format!("X-GTStore-Context: {}\r\n", read.header("x-gtstore-context").unwrap());
        for condition in [&stale, &context, "If-None-Match: *\r\n"] {
            for method in ["PUT", "DELETE"] {
                let refused = http.ask(method, KEY, condition, b"");
                assert_eq!(status(&refused), (412, "condition_failed".to_owned()), "{method} {condition}");
            }
        }
        let refused = http.ask("POST", &format!("{KEY}&op=append"), &stale, b"no");
        assert_eq!((refused.status, refused.header("etag").unwrap()), (412, current.clone()));
        assert_eq!(http.get(KEY).text(), "two");
        assert_eq!(http.ask("DELETE", KEY, &format!("If-Match: {current}\r\n"), b"").status, 200);
        assert_eq!((http.get(KEY).status, http.ask("DELETE", KEY, "", b"").status), (404, 404));
        let eventual = http.ask("PUT", "/v1/kv/k", "If-None-Match: *\r\n", b"no");
        assert_eq!(status(&eventual), (400, "bad_request".to_owned()));
        assert!(eventual.text().contains("--strong"), "{}", eventual.text());
        assert_eq!(http.get("/v1/kv/k").status, 404);
    });
}

#[test]
fn each_op_reports_its_result_or_why_it_changed_nothing() {
    at_node_and_manager(|http| {
        assert_eq!(post(http, "ttl", "").status, 404);
        assert_eq!(post(http, "incr&by=5&ttl=100", "").json()["value"], "5");
        assert_eq!(post(http, "incr&by=-2", "").json()["value"], "3");
        assert!((50_000..=102_000).contains(&post(http, "ttl", "").json()["ttl_ms"].as_u64().unwrap()));
        assert_eq!(post(http, "persist", "").status, 200);
        assert_eq!(post(http, "ttl", "").json().get("ttl_ms"), Some(&Value::Null));
        assert_eq!(status(&post(http, &format!("incr&by={}", i64::MAX), "")), (409, "overflow".to_owned()));
        assert_eq!(post(http, "append", " pears").json()["bytes"], 7);
        assert_eq!(status(&post(http, "incr", "")), (409, "not_a_number".to_owned()));
        for bytes in [VALUE_BYTES_MAX, VALUE_BYTES_MAX + 1] {
            assert_eq!(post(http, "append", &"v".repeat(bytes)).status, 413);
        }
        assert_eq!(post(http, "cas&old=3", "no").status, 412);
        assert_eq!(post(http, "cas&old=3%20pears", "sold").status, 200);
        assert_eq!(http.get(KEY).text(), "sold");
        assert_eq!(http.ask("PUT", KEY, "If-Match: *\r\n", &vec![b'v'; VALUE_BYTES_MAX]).status, 200);
        assert_eq!(post(http, "expire&ttl=1", "").status, 200);
        wait_until("the key to end", || (http.ask("HEAD", KEY, "", b"").status == 404).then_some(()));
    });
}

#[test]
fn concurrent_commands_of_a_batch_are_each_applied_once() {
    at_node_and_manager(|http| {
        let rows = batch(http, vec![json!({"op": "incr", "key": "k"}); 200].into());
        let sum = |row: &Value| row["value"].as_str().unwrap_or_else(|| panic!("{row}")).parse().unwrap();
        let mut sums: Vec<u32> = rows.iter().map(sum).collect();
        sums.sort_unstable();
        assert_eq!(sums, Vec::from_iter(1..=200));
        let version = batch(http, json!([{"op": "get", "key": "k"}]))[0]["version"].clone();
        for (rival, loser) in [
            (json!({"op": "put", "key": "k", "value": "mine", "if_version": version}), 412),
            (json!({"op": "cas", "key": "k", "old": "mine", "value": "yours"}), 412),
            (json!({"op": "delete", "key": "k"}), 404),
        ] {
            let rows = batch(http, vec![rival; 5].into());
            let count = |status: u16| rows.iter().filter(|row| row["status"] == status).count();
            assert_eq!((count(200), count(loser)), (1, 4), "{rows:?}");
        }
    });
}

#[test]
fn commands_in_flight_get_their_results_although_their_leader_dies() {
    let mut cluster = cluster();
    let mut http = http(&mut cluster.nodes[0]);
    let operations: Value = (0..50).map(|key| json!({"op": "incr", "key": key.to_string()})).collect();
    let (mut sum, killed) = (0, Stop::default());
    let mut round = || {
        sum += 1;
        for row in batch(&mut http, operations.clone()) {
            assert_eq!(row["value"], sum.to_string(), "{row}");
        }
    };
    round();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let _killing = killed.guard();
            cluster.nodes[1].process().signal("KILL");
        });
        while !killed.is_set() {
            round();
        }
    });
    round();
}

#[test]
fn strong_keys_are_listed_traced_and_counted() {
    let mut cluster = cluster();
    let mut nodes: Vec<_> = cluster.nodes.iter_mut().map(http).collect();
    let http = &mut nodes[0];
    let keyspaces = http.get("/v1/keyspaces").json();
    assert_eq!([&keyspaces[0]["strong"], &keyspaces[1]["strong"]], [false, true]);
    for (method, path) in
        [("PUT", KEY), ("PUT", "/v1/kv/gone?keyspace=s"), ("DELETE", "/v1/kv/gone?keyspace=s")]
    {
        assert_eq!(http.ask(method, path, "", b"value").status, 200);
    }
    let keys = &http.get("/v1/keys?keyspace=s").json()["keys"];
    assert_eq!([&keys[0]["key"], &keys[0]["bytes"], &keys[1]], [&json!("k"), &json!(5), &Value::Null]);
    let trace = http.get("/v1/trace/k?keyspace=s").json();
    assert!(trace["steps"].as_array().unwrap().len() >= 2, "{trace}");
    let metrics: String = nodes.iter_mut().map(|node| node.get("/metrics").text()).collect();
    let writes = metrics.lines().filter(|line| line.starts_with("gtstore_strong_writes_total"));
    assert_eq!(writes.map(|line| line.split_once(' ').unwrap().1.parse::<u32>().unwrap()).sum::<u32>(), 3);
}

#[test]
fn a_node_that_returns_brings_no_deleted_key_into_a_listing() {
    let mut cluster = cluster();
    let mut store = cluster.store_in("s", 0);
    for number in 0..20 {
        store.put(format!("k{number}"), "value").unwrap();
    }
    cluster.await_replicas("s", 20);
    cluster.nodes[2].stop();
    cluster.settle();
    for number in 1..20 {
        store.delete(format!("k{number}")).unwrap();
    }
    wait_until("the tombstones to be reaped", || {
        cluster.nodes[..2].iter().all(|node| cluster.keys_at(node, "s") == Some(1)).then_some(())
    });

    cluster.start_node(2);
    cluster.settle();
    let listed: Vec<_> = store.keys("k").unwrap().map(|listed| listed.unwrap().key).collect();
    assert_eq!(listed, ["k0"]);
    let keys = &http(&mut cluster.nodes[0]).get("/v1/keys?keyspace=s").json()["keys"];
    assert_eq!([&keys[0]["key"], &keys[1]], [&json!("k0"), &Value::Null]);
}

#[test]
fn without_a_majority_only_a_local_read_is_answered_and_says_so() {
    let mut cluster = cluster();
    let (mut http, local) = (http(&mut cluster.nodes[0]), format!("{KEY}&r=1"));
    assert_eq!(http.ask("PUT", KEY, "", b"value").status, 200);
    assert_eq!(http.get(KEY).header("x-gtstore-read"), None);
    wait_until("this node's copy", || (http.get(&local).status == 200).then_some(()));
    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    cluster.settle();
    assert_eq!((http.get(KEY).status, post(&mut http, "append", "s").status), (503, 503));
    let read = http.get(&local);
    assert_eq!((read.text().as_str(), read.header("x-gtstore-read").as_deref()), ("value", Some("local")));
}

#[test]
fn a_health_check_without_a_majority_is_no_failed_request() {
    let mut cluster = cluster();
    cluster.await_table();
    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    wait_until("two nodes to be down", || {
        let status = cluster.status_of(&cluster.nodes[0].addr())?;
        (status.nodes.iter().filter(|row| row.health == Health::Down).count() == 2).then_some(())
    });
    let node = &mut cluster.nodes[0];
    let failed = metric(node, "gtstore_requests_failed_total");
    let health = http(node).get("/v1/cluster/health").json();
    assert_eq!([&health["state"], &health["prepared"]], [&json!("unavailable"), &Value::Null]);
    assert_eq!(metric(node, "gtstore_requests_failed_total"), failed);
}

#[test]
fn a_node_with_a_wrong_clock_takes_commands() {
    let Some(clock) = Preload::new("wall") else { return };
    let mut cluster = cluster();
    for (seconds_off, sum) in [("-3600", "1"), ("3600", "2")] {
        cluster.nodes[0].kill();
        clock.order(seconds_off);
        clock.load_into(&mut cluster.nodes[0]);
        cluster.start_node(0);
        cluster.settle();
        let answer = post(&mut http(&mut cluster.nodes[0]), "incr", "").json();
        assert_eq!(answer["value"], sum, "{answer}");
    }
}
