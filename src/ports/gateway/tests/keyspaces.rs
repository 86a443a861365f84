//! The routes of keyspaces. The mock's cluster has one copy, and the strong keyspace "s".

use super::*;

const AT: &str = "/v1/keyspaces/{name}";
const SET: &str = "/v1/keyspaces/{name}/set";
const RENAME: &str = "/v1/keyspaces/{name}/rename";
const ACCEPT: &str = "/v1/keyspaces/{name}/accept-loss";
const MOCK: Node = Node::Follows;

pub(super) const CASES: &[Case] = &[
    ("get", AT, "/v1/keyspaces/s", "", MOCK, 200),
    ("get", AT, "/v1/keyspaces/s?x", "", MOCK, 400),
    ("get", AT, "/v1/keyspaces/t", "", MOCK, 404),
    ("put", AT, "/v1/keyspaces/t?conflict=siblings", "", MOCK, 200),
    ("put", AT, "/v1/keyspaces/s?strong=true", "", MOCK, 200),
    ("put", AT, "/v1/keyspaces/t?n=2", "", MOCK, 400),
    ("put", AT, "/v1/keyspaces/t?strong=true&r=1", "", MOCK, 400),
    ("put", AT, "/v1/keyspaces/t", r#"{"conflict":"siblings"}"#, MOCK, 400),
    ("put", AT, "/v1/keyspaces/s", "", MOCK, 409),
    ("delete", AT, "/v1/keyspaces/s", "", MOCK, 200),
    ("delete", AT, "/v1/keyspaces/default", "", MOCK, 400),
    ("delete", AT, "/v1/keyspaces/s HTTP/1.1\r\nOrigin: null", "", MOCK, 403),
    ("delete", AT, "/v1/keyspaces/t", "", MOCK, 404),
    ("post", SET, "/v1/keyspaces/default/set?durability=os", "", MOCK, 200),
    ("post", SET, "/v1/keyspaces/default/set?conflict=siblings", "", MOCK, 400),
    ("post", SET, "/v1/keyspaces/t/set?r=1", "", MOCK, 404),
    ("post", ACCEPT, "/v1/keyspaces/s/accept-loss?epoch=1", "", MOCK, 200),
    ("post", ACCEPT, "/v1/keyspaces/s/accept-loss?epoch=last", "", MOCK, 400),
    ("post", ACCEPT, "/v1/keyspaces/t/accept-loss", "", MOCK, 404),
    ("post", RENAME, "/v1/keyspaces/s/rename?to=t", "", MOCK, 200),
    ("post", RENAME, "/v1/keyspaces/s/rename", "", MOCK, 400),
    ("post", RENAME, "/v1/keyspaces/t/rename?to=u", "", MOCK, 404),
    ("post", RENAME, "/v1/keyspaces/s/rename?to=default", "", MOCK, 409),
];

#[test]
fn an_empty_name_never_stands_for_the_default_keyspace() {
    let in_body = r#"{"then":[{"op":"delete","key":"k","keyspace":""}]}"#;
    for (request, body) in [
        ("DELETE /v1/keys?keyspace=&all=true", ""),
        ("PUT /v1/kv/k?keyspace", "v"),
        ("GET /v1/watch?prefix=&keyspace=", ""),
        ("POST /v1/redis?keyspace=", r#"{"commands":[["FLUSHDB"]]}"#),
        ("POST /v1/txn?keyspace=bank", in_body),
    ] {
        let response = Bench::new(ONE).ask(&format!("{request} HTTP/1.1"), body);
        let is_told = String::from_utf8_lossy(&response.body).contains("is empty");
        assert!(response.status == 400 && is_told, "{request}: {response:?}");
    }
}
