//! What common clients, browsers and proxies send, and what they need back.

use super::*;
use crate::limits::HTTP_STREAMS_MAX;
use gtstore_protocol::wire::codec::Writer;

fn text(response: &Response) -> String {
    let mut out = Writer::default();
    response.write(&mut out);
    String::from_utf8_lossy(&out.into_bytes()).into_owned()
}

#[test]
fn a_body_that_is_a_part_wrapped_or_encoded_is_refused() {
    for (header, status) in [
        ("Content-Range: bytes 6-9/10", 400),
        ("Content-Encoding: aws-chunked", 415),
        ("Content-Encoding: base64", 415),
        ("Content-Encoding: Identity", 200),
        ("Content-Type: multipart/form-data; boundary=x", 415),
        ("Content-Type: application/x-www-form-urlencoded", 200),
    ] {
        let response = Bench::new(ONE).ask(&format!("PUT /v1/kv/k HTTP/1.1\r\n{header}"), "6789");
        assert_eq!(response.status, status, "{header}");
        assert!(!text(&response).contains("warning"), "{header}");
    }
    for line in
        ["POST /v1/batch", "POST /v1/txn", "POST /v1/kv/k?op=append", "PUT /v1/cluster/faults", "POST /kill"]
    {
        for (header, status) in [("Content-Range: bytes 0-16/90", 400), ("Content-Encoding: gzip", 415)] {
            let response = Bench::new(ONE).ask(&format!("{line} HTTP/1.1\r\n{header}"), "{}");
            assert_eq!(response.status, status, "{line} {header}");
            assert!(text(&response).contains("nothing was done"), "{line} {header}");
        }
    }
}

#[test]
fn a_compressed_value_is_stored_with_a_warning() {
    let response = Bench::new(ONE).ask("PUT /v1/kv/k HTTP/1.1\r\nContent-Encoding: gzip", "...");
    assert_eq!(response.status, 200);
    assert!(text(&response).contains(r#""warning":"the value is stored compressed"#));
}

#[test]
fn a_forgotten_value_is_not_an_empty_one() {
    let applies = Node::Executes(Status::Applied);
    for (line, node) in
        [("PUT /v1/kv/k", ONE), ("POST /v1/kv/k?op=cas&old=a", applies), ("POST /v1/kv/k?op=append", applies)]
    {
        let refused = Bench::new(node).ask(&format!("{line} HTTP/1.1"), NO_BODY);
        assert_eq!((refused.status, refused.closes), (411, true), "{line}");
        assert_eq!(Bench::new(node).ask(&format!("{line} HTTP/1.1"), "").status, 200, "{line}");
    }
    for (line, node) in [("POST /v1/kv/k?op=incr", applies), ("PUT /put?key=k&value=v", ONE)] {
        assert_eq!(Bench::new(node).ask(&format!("{line} HTTP/1.1"), NO_BODY).status, 200, "{line}");
    }
}

#[test]
fn the_head_alone_tells_an_unknown_keyspace_from_a_missing_key() {
    for method in ["HEAD", "GET", "DELETE"] {
        for (node, first, code) in [
            (NONE, "HTTP/1.1 404 Not Found\r\n", "not_found"),
            (ELSEWHERE, "HTTP/1.1 404 Unknown Keyspace\r\n", "unknown_keyspace"),
        ] {
            let told = text(&Bench::new(node).ask(&format!("{method} /v1/kv/k?keyspace=x HTTP/1.1"), ""));
            assert!(
                told.starts_with(first) && told.contains(&format!("X-GTStore-Code: {code}\r\n")),
                "{told}"
            );
        }
    }
}

#[test]
fn a_kept_connection_says_so_and_for_how_long() {
    let told = text(&Bench::new(ONE).ask("GET /healthz HTTP/1.0\r\nConnection: keep-alive", ""));
    assert!(told.contains("Connection: keep-alive\r\nKeep-Alive: timeout=620\r\n"), "{told}");
    let told = text(&Bench::new(ONE).ask("GET /healthz HTTP/1.0", ""));
    assert!(told.contains("Connection: close\r\n") && !told.contains("Keep-Alive"), "{told}");
}

#[test]
fn a_health_check_with_options_is_answered_like_one_with_get() {
    for (path, node, status) in [
        ("/", Node::Waits, 200),
        ("/healthz", Node::Waits, 200),
        ("/readyz", Node::Waits, 503),
        ("/readyz", ONE, 200),
        ("/v1/kv/k", ONE, 405),
    ] {
        assert_eq!(
            Bench::new(node).ask(&format!("OPTIONS {path} HTTP/1.0"), NO_BODY).status,
            status,
            "{path}"
        );
    }
}

#[test]
fn only_an_allowed_origin_is_granted_a_preflight_and_may_read_responses() {
    let mut bench = Bench::new(NONE);
    bench.gateway.options.origins = Origins::parse("http://a.example,http://b.example").unwrap();
    let preflight = "OPTIONS /v1/kv/k HTTP/1.1\r\nAccess-Control-Request-Method: PUT";
    for (head, status) in [
        (preflight, 204),
        ("GET /v1/kv/k HTTP/1.1", 404),
        ("PUT /v1/kv/k HTTP/1.1\r\nX-GTStore-Page: 1", 200),
    ] {
        let granted = bench.ask(&format!("{head}\r\nOrigin: http://b.example"), "");
        assert_eq!(granted.status, status, "{head}");
        assert!(granted.headers.contains("Access-Control-Allow-Origin: http://b.example\r\n"), "{head}");
        let refused = bench.ask(&format!("{head}\r\nOrigin: http://c.example"), "");
        assert_eq!((refused.status, refused.headers.contains("Access-Control")), (403, false), "{head}");
    }
}

#[test]
fn a_listener_over_the_cap_is_told_to_come_back_and_then_gets_a_place() {
    let mut bench = Bench::new(ONE);
    (100..).take(HTTP_STREAMS_MAX).for_each(|conn| bench.gateway.events.listen(ConnId(conn)));
    assert_eq!(bench.ask("GET /v1/events HTTP/1.1", "").status, 503);
    let over = bench.ask("GET /v1/events HTTP/1.1\r\nAccept: text/event-stream", "");
    assert_eq!((over.status, over.content_type, over.streams), (200, "text/event-stream", false));
    assert!(over.body.ends_with(b"\nretry: 5000\n\n"));
    assert_eq!(bench.gateway.events.listeners().count(), HTTP_STREAMS_MAX);
    bench.gateway.events.gone(ConnId(100));
    assert!(bench.ask("GET /v1/events HTTP/1.1", "").streams);
}

#[test]
fn pages_share_a_poll_until_it_is_old_or_a_page_changes_something() {
    let mut bench = Bench::new(ONE);
    let asks_nodes = |bench: &mut Bench, header: &str| {
        let before = bench.gateway.last_call;
        assert_eq!(bench.ask(&format!("GET /v1/cluster/hints HTTP/1.1{header}"), "").status, 200);
        bench.gateway.last_call > before
    };
    let page = "\r\nX-GTStore-Page: 1";
    assert_eq!([page, page, ""].map(|header| asks_nodes(&mut bench, header)), [true, false, true]);
    bench.ask(&format!("POST /v1/redis HTTP/1.1{page}"), r#"{"commands":[["ping"]]}"#);
    assert!(!asks_nodes(&mut bench, page));
    bench.ask(&format!("PUT /v1/kv/k HTTP/1.1{page}"), "v");
    assert!(asks_nodes(&mut bench, page));
    bench.now.mono = bench.now.mono.after_ms(2000);
    assert!(asks_nodes(&mut bench, page));
}

#[test]
fn a_standby_whose_access_list_may_be_outdated_only_reports() {
    let mut bench = Bench::new(ONE);
    bench.gateway.list_lapses_at = Some(bench.now.mono);
    for (request, status) in [
        ("GET /v1/about", 200),
        ("GET /v1/cluster/status", 200),
        ("GET /v1/kv/k", 503),
        ("GET /v1/activity/slow", 503),
        ("POST /v1/cluster/repair", 503),
    ] {
        assert_eq!(bench.ask(&format!("{request} HTTP/1.1"), "").status, status, "{request}");
    }
}
