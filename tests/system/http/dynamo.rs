//! The Dynamo clone's clients, played byte for byte.
//!
//! The bytes were not captured from a network. Routes, bodies and texts are written from the source of the clone's web
//! client, and the headers are those that Go's `net/http` sends.

use super::client::Http;
use super::{addr_of, http};
use crate::common::cluster::Cluster;
use crate::common::process::Server;
use crate::common::wait_until;
use gtstore_protocol::ring::{Conflict, Durability};
use serde_json::{Value, json};

fn call(server: &mut Server, request: &str, body: &str) -> (u16, Value) {
    let addr = addr_of(server);
    let framing = match (request.starts_with("GET"), body.len()) {
        (true, _) => String::new(),
        (false, 0) => "Content-Length: 0\r\n".to_owned(),
        (false, length) => format!("Content-Length: {length}\r\nContent-Type: application/json\r\n"),
    };
    let head = format!("{request} HTTP/1.1\r\nHost: {addr}\r\nUser-Agent: Go-http-client/1.1\r\n{framing}");
    let mut http = Http::to(&addr);
    http.send(format!("{head}Accept-Encoding: gzip\r\n\r\n{body}").as_bytes());
    let answer = http.answer("GET");
    (answer.status, answer.json())
}

/// The status, and the one field that those clients read.
fn told(server: &mut Server, request: &str, body: &str) -> (u16, Value) {
    let (status, json) = call(server, request, body);
    (status, json[if status == 200 { "message" } else { "error" }].clone())
}

#[test]
fn its_clients_find_their_messages_and_errors() {
    let mut cluster = Cluster::new(1, 1);
    let (seed, kill) = (cluster.manager.addr(), json!({"Address": cluster.nodes[0].addr()}).to_string());
    let Cluster { manager, nodes, .. } = &mut cluster;
    assert_eq!(told(manager, "PUT /put?key=foo&value=bar", ""), (200, json!("Write Successful!")));
    for server in [manager, &mut nodes[0]] {
        // The MD5 of "foo" begins with acbd18db.
        let replicas = json!([{"Value": "bar", "VectorClock": {"1": 1}}]);
        let found = json!({"Key": "foo", "ReplicaResponse": replicas, "Hashvalue": 0xacbd_18db_u32});
        assert_eq!(told(server, "GET /get?key=foo", ""), (200, found));
        let missing = json!("Key Value store does not exist in the database");
        assert_eq!(told(server, "GET /get?key=none", ""), (404, missing));
        assert_eq!(told(server, "GET /health", ""), (200, json!("ok")));
        assert_eq!(told(server, "GET /addNode?address=127.0.0.1:50052", ""), (200, json!(seed)));
        for (body, status, why) in [
            ("{", 400, "not JSON"),
            (r#"{"Address":"127.0.0.1:0"}"#, 500, "no node of this cluster"),
            (&kill, 500, "--allow-fault-injection"),
        ] {
            let told = told(server, "POST /kill", body);
            assert!(told.0 == status && told.1.as_str().unwrap().contains(why), "{body}: {told:?}");
        }
    }
}

#[test]
fn each_concurrent_value_has_its_own_entry_and_clock() {
    let mut cluster = Cluster::with_node_args(2, 2, &["--http-keyspace", "carts"]);
    cluster.create_keyspace("carts", Conflict::Siblings, Durability::Sync);
    for (node, value) in cluster.nodes.iter_mut().zip(["milk", "tea"]) {
        assert_eq!(told(node, &format!("PUT /put?key=cart&value={value}"), "").0, 200);
    }
    let (_, found) = told(&mut cluster.nodes[0], "GET /get?key=cart", "");
    let entries = found["ReplicaResponse"].as_array().unwrap();
    assert_eq!(entries.iter().map(|entry| &entry["Value"]).collect::<Vec<_>>(), ["milk", "tea"]);
    assert_ne!(entries[0]["VectorClock"], entries[1]["VectorClock"]);
}

#[test]
fn a_killed_node_refuses_until_it_is_revived_and_keeps_its_data() {
    let mut cluster = Cluster::with_node_args(3, 3, &["--allow-fault-injection"]);
    let Cluster { manager, nodes, .. } = &mut cluster;
    let order = |manager: &mut Server, route: &str, node: &Server| {
        told(manager, &format!("POST /{route}"), &json!({"Address": node.addr()}).to_string())
    };
    let wait_for_value = |server: &mut Server| {
        let found = || Some(told(server, "GET /get?key=foo", "")).filter(|told| told.0 == 200);
        assert_eq!(wait_until("the value", found).1["ReplicaResponse"][0]["Value"], "bar");
    };
    assert_eq!(http(manager).ask("PUT", "/v1/kv/foo?w=3", "", b"bar").status, 200);
    // Each in turn, so that one of them is the manager's contact.
    for node in nodes.iter_mut() {
        assert_eq!(
            order(manager, "kill", node),
            (200, json!(format!("Killed node at address: {}", node.addr())))
        );
        for request in ["GET /get?key=foo", "PUT /put?key=foo&value=lost"] {
            assert_eq!(told(node, request, ""), (500, json!("Node is dead")));
        }
        wait_for_value(manager);
        assert_eq!(order(manager, "revive", node).0, 200);
        wait_for_value(node);
    }
    for node in &nodes[1..] {
        assert_eq!(order(manager, "kill", node).0, 200);
    }
    wait_until("no quorum", || {
        (told(&mut nodes[0], "GET /get?key=foo", "") == (503, json!("Does not satisfy quorum"))).then_some(())
    });
}
