//! The two-phase-commit store's programs, played byte for byte.
//!
//! The bytes are written from that store's source (`kvrequest_send`, `url_encode` and `http_response_receive` in
//! peiyongsim/KeyValueStore), not captured from a network. Each request has its own connection, no headers, and both
//! parameters. Its leader repeats the first phase's parameters in the second.

use super::{addr_of, http};
use crate::common::PATIENCE;
use crate::common::cluster::Cluster;
use crate::common::process::Server;
use crate::common::wait_until;
use gtstore_protocol::ring::Durability;
use std::io::{Read, Write};
use std::net::TcpStream;

/// The size of the buffer into which those programs read a response, with a single call.
const READ_BYTES_MAX: usize = 2147;
const FOLLOWER: [&str; 2] = ["--http-role", "follower"];

const CREATED: &str = "201 Created|";
const VOTE: &str = "202 Accepted|commit";
const ACK: &str = "204 No Content|";
const NO_KEY: &str = "500 Internal Server Error|error: no key";
const UNABLE: &str = "500 Internal Server Error|error: unable to process request";
const INVALID: &str = "500 Internal Server Error|error: invalid request";

/// Sends a request, and returns `STATUS PHRASE|BODY`. Those programs compare the phrase, and need a length.
fn call(server: &mut Server, request: &str) -> String {
    let mut stream = TcpStream::connect(addr_of(server)).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(format!("{request} HTTP/1.1\r\n\r\n").as_bytes()).unwrap();
    let mut buffer = [0; READ_BYTES_MAX];
    let length = stream.read(&mut buffer).unwrap();
    let (head, body) = std::str::from_utf8(&buffer[..length]).unwrap().split_once("\r\n\r\n").unwrap();
    head.lines()
        .filter(|line| line.starts_with("X-GTStore-Reason"))
        .for_each(|line| println!("{request}: {line}"));
    assert!(head.lines().any(|line| line == format!("Content-Length: {}", body.len())), "{head}");
    format!("{}|{body}", head.lines().next().unwrap().strip_prefix("HTTP/1.1 ").unwrap())
}

/// Plays requests, each to the node with that index, and compares the responses.
#[track_caller]
fn play(cluster: &mut Cluster, script: &[(usize, &str, &str)]) {
    for (step, &(at, request, response)) in script.iter().enumerate() {
        assert_eq!(call(&mut cluster.nodes[at], request), response, "step {step}: {request}");
    }
}

fn followers() -> Cluster {
    let cluster = Cluster::with_node_args(3, 3, &FOLLOWER);
    cluster.create_strong("s", Durability::Sync);
    cluster
}

#[test]
fn a_leader_serves_its_clients_in_an_eventual_and_in_a_strong_keyspace() {
    for args in [&[][..], &["--http-keyspace", "s"]] {
        let mut cluster = Cluster::with_node_args(3, 3, args);
        cluster.create_strong("s", Durability::Sync);
        let long = "x".repeat(1024);
        let register = format!("POST /register?key={}", cluster.nodes[1].addr().replace(':', "&val="));
        play(
            &mut cluster,
            &[
                (0, &register, CREATED),
                (0, "GET /?key=a&val=", NO_KEY),
                (0, "PUT /?key=a&val=1", CREATED),
                (1, "GET /?key=a&val=", "200 OK|1"),
                (2, "DELETE /?key=a&val=", CREATED),
                (0, "DELETE /?key=a&val=", NO_KEY),
                (0, "PUT /?key=empty&val=", CREATED),
                (0, "GET /?key=empty&val=", "200 OK|"),
                (0, &format!("PUT /?key={long}&val={long}"), CREATED),
                (0, &format!("GET /?key={long}&val="), &format!("200 OK|{long}")),
                (
                    0,
                    &format!("PUT /?key={long}x&val=1"),
                    "500 Internal Server Error|error: improper key length",
                ),
                (0, "POST /commit?key=&val=", "500 Internal Server Error|error: not implemented"),
            ],
        );
        assert_eq!(cluster.store_in("s", 0).get("empty").unwrap().value().is_some(), !args.is_empty());
    }
}

#[test]
fn a_leader_does_not_serve_until_enough_nodes_have_joined() {
    let not_full = "500 Internal Server Error|error: follower_capacity not yet full";
    play(&mut Cluster::new(1, 2), &[(0, "PUT /?key=a&val=1", not_full)]);
}

#[test]
fn two_followers_are_replicas_of_one_leader() {
    play(
        &mut followers(),
        &[
            (0, "POST /commit?key=&val=", ACK),
            (0, "PUT /?key=a&val=1", VOTE),
            (1, "PUT /?key=a&val=1", VOTE),
            (2, "POST /abort?key=a&val=1", ACK),
            (0, "GET /?key=a&val=", NO_KEY),
            (0, "POST /commit?key=a&val=1", ACK),
            (1, "POST /abort?key=a&val=1", UNABLE),
            (1, "POST /commit?key=a&val=1", ACK),
            (1, "POST /commit?key=a&val=1", ACK),
            (1, "GET /?key=a&val=", "200 OK|1"),
            // A vote to abort is followed by an abort, which is not about the commit before it.
            (0, "DELETE /?key=b&val=", NO_KEY),
            (0, "POST /abort?key=b&val=", ACK),
            (0, "POST /abort", ACK),
            (0, "DELETE /?key=a&val=", VOTE),
            (1, "DELETE /?key=a&val=", VOTE),
            (0, "POST /abort?key=a&val=", ACK),
            (1, "POST /abort?key=a&val=", ACK),
            (1, "POST /commit", UNABLE),
            (0, "GET /?key=a&val=", "200 OK|1"),
            (0, "DELETE /?key=a&val=", VOTE),
            (0, "POST /commit", ACK),
            (1, "GET /?key=a&val=", NO_KEY),
        ],
    );
}

#[test]
fn a_follower_keeps_several_votes_apart() {
    let mut cluster = followers();
    let id = http(&mut cluster.nodes[0]).ask("PUT", "/?key=c&val=3", "", b"").header("x-gtstore-transaction");
    play(
        &mut cluster,
        &[
            (0, "PUT /?key=a&val=1", VOTE),
            (0, "PUT /?key=b&val=2", VOTE),
            (0, "PUT /?key=a&val=rival", UNABLE),
            (0, "DELETE /?key=a&val=", UNABLE),
            (0, "POST /abort?key=a&val=rival", ACK),
            (0, "POST /abort?key=a&val=", ACK),
            (0, "POST /commit", INVALID),
            (0, "POST /commit?key=a&val=1", ACK),
            (0, &format!("POST /commit?key={}", id.unwrap()), ACK),
            (0, "POST /abort", ACK),
            (0, "GET /?key=a&val=", "200 OK|1"),
            (0, "GET /?key=b&val=", NO_KEY),
            (0, "GET /?key=c&val=", "200 OK|3"),
        ],
    );
}

#[test]
fn a_vote_waits_for_its_word_through_a_restart_of_every_process() {
    let mut cluster = followers();
    play(&mut cluster, &[(0, "PUT /?key=a&val=1", VOTE), (1, "PUT /?key=a&val=1", VOTE)]);
    cluster.kill_all();
    cluster.start_all();
    cluster.settle();
    wait_until("the old value", || (call(&mut cluster.nodes[1], "GET /?key=a&val=") == NO_KEY).then_some(()));
    let is_listed = |text: &String| text.contains("\"key\":\"a\"");
    wait_until("the vote", || {
        Some(http(&mut cluster.nodes[1]).get("/v1/transactions").text()).filter(is_listed)
    });
    play(
        &mut cluster,
        &[
            (1, "PUT /?key=a&val=rival", UNABLE),
            (1, "POST /abort?key=a&val=rival", ACK),
            (1, "POST /commit?key=a&val=1", ACK),
            (1, "POST /abort?key=a&val=1", UNABLE),
            (0, "POST /commit?key=a&val=1", ACK),
            (2, "GET /?key=a&val=", "200 OK|1"),
        ],
    );
}

#[test]
fn a_follower_without_a_strong_keyspace_votes_to_abort_and_says_why() {
    let mut cluster = Cluster::with_node_args(1, 1, &FOLLOWER);
    for name in ["default", "later"] {
        cluster.add_node(&[&FOLLOWER[..], &["--http-keyspace", name]].concat());
    }
    cluster.settle();
    for (node, why) in
        cluster.nodes.iter_mut().zip(["create NAME --strong", "is eventual", "create later --strong"])
    {
        let answer = http(node).ask("PUT", "/?key=a&val=1", "", b"");
        assert_eq!((answer.status, answer.text().as_str()), (500, "error: follower needs a strong keyspace"));
        assert!(answer.header("x-gtstore-reason").unwrap().contains(why), "{answer:?}");
        assert_eq!(call(node, "POST /abort?key=a&val=1"), ACK);
    }
    cluster.create_strong("sooner", Durability::Sync);
    cluster.create_strong("later", Durability::Sync);
    for (at, keyspace) in [(0, "sooner"), (2, "later")] {
        play(&mut cluster, &[(at, "PUT /?key=a&val=1", VOTE), (at, "POST /commit?key=a&val=1", ACK)]);
        assert!(cluster.store_in(keyspace, 0).get("a").unwrap().value().is_some());
    }
}
