//! Many connections at once, and many clients that do not read.

use crate::common::client::{Client, terms};
use crate::common::cluster::{Cluster, status_of};
use crate::common::{PATIENCE, wait_until};
use crate::http::client::Http;
use gtstore_net::clock;
use gtstore_protocol::limits::REQUEST_TTL_MS_MAX;
use gtstore_protocol::wire::client::{ClientRequest, DataRequest};
use gtstore_protocol::wire::peer::TimeLeft;
use std::io::{Read, Write};
use std::net::TcpStream;

#[test]
fn a_burst_of_connections_waits_for_a_node_that_stands_still_and_none_is_dropped() {
    let mut cluster = Cluster::new(1, 1);
    let node = cluster.nodes[0].process();
    let http = node.said.after("HTTP at http://").trim_end_matches('/').parse().unwrap();
    node.signal("STOP");
    // Beyond the accept queue a connect would not complete before the node goes on.
    let burst: Vec<_> = (0..300).map(|_| TcpStream::connect_timeout(&http, PATIENCE).unwrap()).collect();
    node.signal("CONT");
    for mut socket in burst {
        socket.write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
        let mut answer = String::new();
        socket.read_to_string(&mut answer).unwrap();
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }
}

#[test(timed)]
fn others_are_served_while_large_values_wait_for_their_readers_and_these_get_them_whole() {
    let mut cluster = Cluster::new(1, 1);
    let addr = cluster.nodes[0].process().said.after("HTTP at http://");
    let connect = || Http::to(addr.trim_end_matches('/'));
    let large: Vec<u8> = (0..1 << 20).map(|at: u32| (at % 251) as u8).collect();
    let mut other = connect();
    let mut put = |key, value: &[u8]| assert_eq!(other.ask("PUT", key, "", value).status, 200);
    put("/v1/kv/large", &large);
    let mut readers: Vec<Http> = (0..100).map(|_| connect()).collect();
    for reader in &mut readers {
        reader.send(b"GET /v1/kv/large HTTP/1.1\r\nHost: localhost\r\n\r\n");
    }
    put("/v1/kv/small", b"1");
    for mut reader in readers.into_iter().rev() {
        assert!(reader.answer("GET").body == large);
    }
}

#[test]
fn a_small_value_overtakes_large_ones_on_the_link_to_a_forwarder() {
    const LARGE: usize = 40;
    let cluster = Cluster::new(2, 1);
    let mut client = Client::of(&cluster.nodes[0].addr());
    let get = |key: &str| DataRequest::Get { terms: terms("", key) };
    let here = status_of(&cluster.nodes[0].addr()).unwrap().observer;
    let mut forwarded =
        (0..).map(|at| format!("key{at}")).filter(|key| client.data(get(key)).by.coordinator != here);
    let (large, small) = (forwarded.next().unwrap(), forwarded.next().unwrap());
    let mut store = cluster.store();
    wait_until("a put", || store.put(&large, vec![7; 1 << 20]).ok());
    client.put(&small, "1");

    let time_left = TimeLeft { ttl_ms: REQUEST_TTL_MS_MAX, sent_us: clock::mono().0 };
    let patient = |key| ClientRequest::Data { time_left, request: get(key) };
    for _ in 0..LARGE {
        client.begin(&patient(large.as_str()));
    }
    let asked = client.begin(&patient(small.as_str()));
    let before =
        std::iter::from_fn(|| Some(client.next().unwrap().0)).take_while(|&request| request != asked);
    // The kernel's buffers hold a few.
    assert!(before.count() < LARGE / 2);
}
