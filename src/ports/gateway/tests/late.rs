//! Conditions of reads, and of writes that may have been delayed.

use super::{Bench, NONE, ONE};
use serde_json::Value;

/// The status of a request for one key, and the code of an error.
fn ask(bench: &mut Bench, method: &str, headers: &str) -> (u16, String) {
    let response = bench.ask(&format!("{method} /v1/kv/k HTTP/1.1\r\n{headers}"), "");
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    (response.status, body["code"].as_str().unwrap_or_default().to_owned())
}

#[test]
fn a_read_heeds_both_conditions_in_any_number_of_lines() {
    for (node, headers, status) in [
        (ONE, "If-Match: \"other\"", 412),
        (ONE, "If-Match: W/\"1.1:1\"", 412),
        (ONE, "If-Match: \"other\"\r\nif-match: \"1.1:1\"", 200),
        (ONE, "If-Match: *", 200),
        (NONE, "If-Match: *", 404),
        (ONE, "If-None-Match: W/\"1.1:1\"\r\nIf-None-Match: \"other\"", 304),
        (ONE, "If-None-Match: \"a\"\r\nIf-None-Match: \"b\", \"c\"", 200),
        (ONE, "If-Match: \"other\"\r\nIf-None-Match: \"1.1:1\"", 412),
    ] {
        assert_eq!(ask(&mut Bench::new(node), "GET", headers).0, status, "{headers}");
    }
}

#[test]
fn the_tag_of_an_eventual_key_is_no_condition_for_a_write() {
    for method in ["PUT", "DELETE"] {
        for headers in ["If-Match: \"1.1:1\"", "If-Match: 1.1:1", "If-None-Match: \"1.1:1\"", "If-Match:"] {
            let response = Bench::new(ONE).ask(&format!("{method} /v1/kv/k HTTP/1.1\r\n{headers}"), "");
            assert_eq!(response.status, 400, "{method} {headers}");
            assert!(String::from_utf8_lossy(&response.body).contains("--strong"), "{response:?}");
        }
    }
}

#[test]
fn no_change_ignores_a_condition() {
    for (request, header) in [
        ("POST /v1/batch", "If-Match: \"1\""),
        ("POST /v1/txn", "If-None-Match: *"),
        ("POST /v1/redis", "X-GTStore-Context: 00"),
        ("DELETE /v1/keyspaces/carts", "If-Match: \"1\""),
        ("PUT /v1/kv/k", "If-Unmodified-Since: Sat, 01 Jan 2000 00:00:00 GMT"),
    ] {
        let response = Bench::new(ONE).ask(&format!("{request} HTTP/1.1\r\n{header}"), "");
        let (name, _) = header.split_once(':').unwrap();
        assert!(
            response.status == 400 && String::from_utf8_lossy(&response.body).contains(name),
            "{response:?}"
        );
    }
}

#[test]
fn a_time_of_sending_must_be_recent_and_is_never_ignored() {
    let mut bench = Bench::new(ONE);
    let now = bench.now.wall.0;
    let sent = |ms: u64| format!("X-GTStore-Sent: {ms}");
    for (headers, status, code) in [
        (sent(now - 3000), 200, ""),
        (sent(now - 3001), 412, "too_old"),
        (sent(now / 1000), 412, "too_old"),
        (sent(now + 1000), 200, ""),
        (sent(u64::MAX), 400, "bad_request"),
        ("X-GTStore-Sent: today".to_owned(), 400, "bad_request"),
    ] {
        assert_eq!(ask(&mut bench, "PUT", &headers), (status, code.to_owned()), "{headers}");
    }
    assert_eq!(ask(&mut bench, "GET", &sent(0)).0, 200);
    let batch = bench.ask(&format!("POST /v1/batch HTTP/1.1\r\n{}", sent(now)), "{\"operations\":[]}");
    assert_eq!(batch.status, 400);
}
