//! Tests of the HTTP routes for erasures. `tests/system/erasure.rs` tests a complete erasure.

use super::*;
use crate::limits::HTTP_ERASURES_MAX;

const BEGIN: &str = "/v1/erasures";
const REPORT: &str = "/v1/erasures/{id}";
const KEYS: &str = r#"{"keys":["k"],"prefixes_base64":["/w=="]}"#;

pub(super) const CASES: &[Case] = &[
    ("post", BEGIN, BEGIN, KEYS, ONE, 202),
    ("post", BEGIN, BEGIN, "{}", ONE, 400),
    ("post", BEGIN, BEGIN, r#"{"prefixes":[""]}"#, ONE, 400),
    ("post", BEGIN, BEGIN, r#"{"key":["k"]}"#, ONE, 400),
    ("post", BEGIN, BEGIN, r#"{"keys":"k"}"#, ONE, 400),
    ("post", BEGIN, BEGIN, r#"{"keys_base64":["?"]}"#, ONE, 400),
    ("post", BEGIN, "/v1/erasures?keyspace=x", KEYS, ONE, 404),
    ("post", BEGIN, BEGIN, KEYS, Node::Waits, 503),
    ("get", REPORT, "/v1/erasures/00000000000000000000000000000000", "", ONE, 404),
];

/// Starts an erasure and fetches its report, which a single-request test case cannot do. Returns the method, path and
/// status of the second request.
pub(super) fn report_after_post() -> (String, String, String) {
    let mut bench = Bench::new(ONE);
    let begun: Value = serde_json::from_slice(&bench.ask(&head("post", BEGIN), KEYS).body).unwrap();
    let response = bench.ask(&head("get", &REPORT.replace("{id}", begun["id"].as_str().unwrap())), "");
    assert_eq!(serde_json::from_slice::<Value>(&response.body).unwrap(), begun);
    ("get".to_owned(), REPORT.to_owned(), response.status.to_string())
}

#[test]
fn a_gateway_runs_no_more_erasures_than_its_cap() {
    let mut bench = Bench::new(ONE);
    let statuses = [(); HTTP_ERASURES_MAX + 1].map(|()| bench.ask(&head("post", BEGIN), KEYS).status);
    assert_eq!(statuses.split_last(), Some((&429, &[202; HTTP_ERASURES_MAX][..])));
}
