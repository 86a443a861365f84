//! Redis commands over HTTP, at a node without a Redis port and at the manager.

use super::client::Http;
use super::http;
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use serde_json::{Value, json};

/// The replies, or the status and code of the problem.
fn post(http: &mut Http, query: &str, body: &Value) -> Value {
    let answer = http.ask("POST", &format!("/v1/redis{query}"), "", body.to_string().as_bytes());
    match (answer.header("X-GTStore-Code"), answer.json()) {
        (Some(code), _) => format!("{} {code}", answer.status).into(),
        (None, json) => json.get("replies").unwrap_or(&json).clone(),
    }
}

#[test]
fn commands_run_with_their_conditions_on_any_server_and_after_a_restart_of_the_node() {
    let mut cluster = Cluster::with_node_args(1, 1, &["--redis", "off"]);
    let (bytes, ok) = (json!({ "base64": "/wANCg==" }), json!({ "status": "OK" }));
    let mut ports = [http(&mut cluster.nodes[0]), http(&mut cluster.manager)];
    for http in &mut ports {
        let if_field = |reply: &Value| {
            let condition = json!({ "command": ["HGET", bytes, "f"], "reply": reply });
            json!({ "commands": [["DEL", bytes, "n"]], "if": [condition] })
        };
        for (body, wanted) in [
            (
                json!({ "commands": [["HSET", bytes, "f", bytes], ["HGETALL", bytes]] }),
                json!([1, ["f", bytes]]),
            ),
            (json!({ "commands": [["SET", "n", 1], ["GET", "none"]], "atomic": true }), json!([ok, null])),
            (json!({ "commands": [["DEL", "n"], ["KEYS", "*"]], "atomic": true }), json!("409 refused")),
            (json!({ "commands": [["DEL", "n"], ["BLPOP", "l", 0]] }), json!("400 needs_connection")),
            (json!({ "commands": [["CLIENT", "REPLY", "OFF"]] }), json!("400 needs_connection")),
            (json!({ "commands": [["GET"]] }), json!("400 bad_command")),
            (json!({ "commands": [[]] }), json!("400 bad_command")),
            (json!({ "commands": [["DEL", "n"]], "atomik": true }), json!("400 bad_request")),
            (if_field(&json!("other")), json!("412 condition_failed")),
            (if_field(&bytes), json!([2])),
        ] {
            assert_eq!(post(http, "", &body), wanted, "{body}");
        }
        let push = json!({ "commands": [["LPUSH", "l", "x"]] });
        assert_eq!(post(http, "?keyspace=none", &push), "404 unknown_keyspace");
        assert!(post(http, "?keyspace=default", &push)[0]["error"].as_str().unwrap().contains("strong"));
    }
    let [_, manager] = &mut ports;
    // A zero byte takes six in JSON.
    let large = json!({ "commands": [["SETRANGE", "s", 1_400_000, "x"], ["GET", "s"], ["DEL", "s"]] });
    let replies = post(manager, "", &large);
    assert!(replies[1]["error"].as_str().unwrap().starts_with("TOOLARGE") && replies[2] == 1);

    let listen = json!({ "listen": "news:*", "listener": "one" });
    assert_eq!(post(manager, "", &listen)["new"], true);
    post(manager, "", &json!({ "commands": vec![["PUBLISH", "news:a", "hello"]; 103] }));
    let heard = post(manager, "", &listen);
    assert_eq!(
        json!([heard["new"], heard["messages"][99]["message"], heard["dropped"]]),
        json!([false, "hello", 3])
    );

    cluster.nodes[0].kill();
    assert_eq!(post(manager, "", &json!({ "commands": [["GET", "n"]] })), "503 unavailable");
    cluster.start_node(0);
    wait_until("a new subscription", || (post(manager, "", &listen)["new"] == true).then_some(()));
}

#[test]
fn a_listener_that_polls_each_node_in_turn_gets_each_message_once() {
    let mut cluster = Cluster::new(2, 2);
    let mut ports: Vec<_> = cluster.nodes.iter_mut().map(http).collect();
    let listen = json!({ "listen": "news", "listener": "one" });
    // Once the nodes know that both are up, the second poll finds the subscription of the first.
    let mut tries = 0;
    let listen = wait_until("one subscription for both nodes", || {
        tries += 1;
        let mut listen = listen.clone();
        listen["listener"] = tries.to_string().into();
        let are_new: Vec<_> = ports.iter_mut().map(|http| post(http, "", &listen)["new"].as_bool()).collect();
        (are_new == [Some(true), Some(false)]).then_some(listen)
    });
    post(&mut ports[0], "", &json!({ "commands": [["PUBLISH", "news", "hello"]] }));
    let first = wait_until("the message", || post(&mut ports[0], "", &listen)["messages"].get(0).cloned());
    assert_eq!(first["message"], "hello");
    assert_eq!(post(&mut ports[1], "", &listen)["messages"], json!([]));
}
