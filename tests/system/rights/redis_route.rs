//! Redis commands over HTTP have the rights and the audit of the Redis port, also where a manager relays them.

use super::{Closed, bearer};
use crate::http::client::Http;
use gtstore_access::admin::Change;
use serde_json::{Value, json};

#[test]
fn a_user_has_its_own_rights_and_name_at_the_node_and_at_the_manager() {
    let mut closed = Closed::new();
    let ann = closed.user("ann", &["read KEYSPACE/ann:*", "write KEYSPACE/ann:*", "role scripts"]);
    let (bob, root) = (closed.user("bob", &["read KEYSPACE/*"]), closed.user("root", &["role admin"]));
    closed.change(Change::Audit(vec!["KEYSPACE".to_owned()]));
    for (at, server) in [&closed.cluster.nodes[0], &closed.cluster.manager].into_iter().enumerate() {
        let (mut http, key) = (Http::to(&closed.http[at]), format!("ann:{at}"));
        let mut post = |token: &str, body: Value| {
            http.ask("POST", "/v1/redis?keyspace=KEYSPACE", &bearer(token), body.to_string().as_bytes())
                .json()
        };
        let condition = json!({ "command": ["GET", "bob"], "reply": null });
        for (token, body, need) in [
            (&ann, json!({ "commands": [["INCR", key], ["DEL", "bob"]] }), "write KEYSPACE/bob"),
            (&ann, json!({ "commands": [["INCR", key]], "if": [condition] }), "read KEYSPACE/bob"),
            (&ann, json!({ "listen": "news*", "listener": "" }), "read @channels/news*"),
            (&bob, json!({ "commands": [["EVAL", "return 1", 0]] }), "role scripts"),
        ] {
            assert_eq!(post(token, body)["needs"], need);
        }
        let commands =
            json!([["INCR", key], ["ACL", "WHOAMI"], ["EVAL", "return redis.call('get', 'bob')", 0]]);
        let replies = &post(&ann, json!({ "commands": commands }))["replies"];
        assert!(replies[0] == 1 && replies[1] == "ann", "{replies}");
        assert!(replies[2]["error"].as_str().unwrap().contains("read KEYSPACE/bob"), "{replies}");
        assert_eq!(
            post(&root, json!({ "commands": [["ACL", "USERS"]] }))["status"],
            [Value::Null, 409.into()][at]
        );
        for line in [server.audited("keys", &key), server.audited("refusals", "write KEYSPACE/bob")] {
            assert!(line["user"] == "ann" && line["protocol"] == "http", "{line}");
        }
    }
    assert_eq!(closed.cluster.nodes[0].audited("keys", "ann:1")["user"], "(member)");
}

#[test]
fn a_listener_does_not_keep_a_right_that_its_user_has_lost() {
    let mut closed = Closed::new();
    let ann = bearer(&closed.user("ann", &["read @channels/*", "read redis-0/*"]));
    let (mut http, body) = (Http::to(&closed.http[0]), br#"{"listen": "__key*", "listener": "a"}"#);
    let mut is_new = || http.ask("POST", "/v1/redis", &ann, body).json()["new"] == true;
    assert_eq!([is_new(), is_new()], [true, false]);
    closed.set_rights("ann", &["read @channels/*"]);
    assert_eq!([is_new(), is_new()], [true, false]);
}
