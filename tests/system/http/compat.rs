//! The routes of the earlier systems, as an ordinary HTTP client sees them.

use super::http;
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use gtstore_protocol::wire::client::ClusterStatus;

#[test]
fn keys_in_the_query_of_the_root() {
    let mut cluster = Cluster::of(3, 3, 64, &["--profile", "gtstore"]);
    let Cluster { manager, nodes, .. } = &mut cluster;
    for server in [manager, &mut nodes[0]] {
        let mut http = http(server);
        let mut ask = |method: &str, target: &str| {
            let answer = http.ask(method, target, "", b"");
            (answer.status, answer.text())
        };
        let none = String::new;
        assert_eq!(ask("PUT", "/?key=caf%C3%A9&val=au%20lait+1%2B1"), (201, none()));
        assert_eq!(ask("GET", "/?key=caf%C3%A9"), (200, "au lait 1+1".to_owned()));
        assert_eq!(ask("DELETE", "/?key=caf%C3%A9"), (201, none()));
        let long = "v".repeat(1001);
        for (method, target, text) in [
            ("GET", "/?key=caf%C3%A9", "error: no key"),
            ("DELETE", "/?key=caf%C3%A9", "error: no key"),
            ("GET", "/?key=", "error: improper key length"),
            ("PUT", "/?key=123456789012345678901&val=v", "error: improper key length"),
            ("PUT", &format!("/?key=k&val={long}"), "error: value too long"),
            ("PUT", "/?key=k", "error: invalid request"),
            ("PUT", "/?val=v", "error: invalid request"),
            ("PUT", "/", "error: invalid request"),
            ("GET", "/?key=%zz", "error: invalid request"),
            ("POST", "/register?key=h", "error: invalid request"),
            ("POST", "/register?key=127.0.0.1&val=1", "error: unable to process request"),
            ("POST", "/commit", "error: not implemented"),
            ("POST", "/abort", "error: not implemented"),
        ] {
            assert_eq!(ask(method, target), (500, text.to_owned()), "{method} {target}");
        }
        for (method, target) in
            [("POST", "/?key=k&val=v"), ("GET", "/register?key=h&val=1"), ("GET", "/commit")]
        {
            assert_eq!(ask(method, target), (405, "error: invalid request".to_owned()), "{method} {target}");
        }
        assert!(ask("GET", "/").1.starts_with("<!doctype html>"));
    }
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    wait_until("a failure", || {
        let answer = http(&mut cluster.nodes[0]).ask("PUT", "/?key=k&val=v", "", b"");
        (answer.text() == "error: unable to process request").then(|| assert_eq!(answer.status, 500))
    });
}

#[test]
fn a_node_that_waits_is_registered_and_may_be_again() {
    let mut cluster = Cluster::new(1, 1);
    cluster.add_node(&["--manual"]);
    let addr = cluster.nodes[1].addr();
    let (host, port) = addr.split_once(':').unwrap();
    let mut http = http(&mut cluster.manager);
    let register = format!("/register?key={host}&val={port}");
    wait_until("the node to be known", || (http.ask("POST", &register, "", b"").status == 201).then_some(()));
    let by_name = register.replace("127.0.0.1", "localhost");
    assert_eq!(http.ask("POST", &by_name, "", b"").status, 201);
    let ClusterStatus { nodes, .. } = cluster.settle();
    assert!(nodes.iter().all(|node| node.sectors.0 > 0), "{nodes:?}");
}

#[test]
fn siblings_and_clocks_in_json() {
    let mut cluster = Cluster::new(1, 1);
    let mut http = http(&mut cluster.nodes[0]);
    let put = http.ask("PUT", "/put?key=k&value=v", "", b"");
    assert_eq!((put.status, put.json()["clock"].as_object().map(serde_json::Map::len)), (200, Some(1)));
    let got = http.get("/get?key=k").json();
    assert_eq!((&got["siblings"][0]["value"], &got["clock"]), (&"v".into(), &put.json()["clock"]));
    assert_eq!(http.get("/get?key=other").status, 404);
    assert_eq!(http.get("/health").json()["status"], "ok");
}
