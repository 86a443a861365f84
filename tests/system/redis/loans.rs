//! Popped elements and real sockets: which ways of leaving count as a delivery, and what a killed node gives back.

use super::client::{Client, encode};
use super::store::pipeline;
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use crate::http::{http, metric};
use socket2::SockRef;
use std::net::Shutdown;
use std::time::Duration;

const RETURNED: &str = "gtstore_redis_returned_elements_total";

/// A client of a node whose kernel takes so little that a reply of [`large`] stays on its way.
fn stalled_pop(cluster: &mut Cluster, node: usize, key: &str) -> Client {
    let mut client = Client::of(&mut cluster.nodes[node]);
    SockRef::from(client.socket()).set_recv_buffer_size(4096).unwrap();
    client.send(&encode(&["LPOP", key])).unwrap();
    client.socket().peek(&mut [0]).unwrap();
    client
}

fn large(text: &str) -> String {
    text.repeat((1 << 20) / text.len())
}

#[test]
fn a_killed_node_gives_back_what_it_has_not_delivered_and_nothing_else() {
    let mut cluster = Cluster::new(3, 3);
    let mut producer = Client::of(&mut cluster.nodes[0]);
    assert_eq!(producer.ask(&format!("RPUSH q a b c d {} f", large("e"))), "6");

    // These clients read their replies, and leave as redis-cli, nc and Jedis do.
    assert_eq!(Client::of(&mut cluster.nodes[1]).ask("BLPOP q 0"), r#"["q", "a"]"#);
    let mut nc = Client::of(&mut cluster.nodes[1]);
    nc.send(&encode(&["LPOP", "q"])).and_then(|()| nc.socket().shutdown(Shutdown::Write)).unwrap();
    assert_eq!(nc.receive().unwrap().text(), "b");
    assert!(nc.receive().is_err());
    let mut jedis = Client::of(&mut cluster.nodes[1]);
    SockRef::from(jedis.socket()).set_linger(Some(Duration::ZERO)).unwrap();
    assert_eq!(jedis.ask("LPOP q"), r#""c""#);
    drop(jedis);
    // This one stays at its job.
    let mut worker = Client::of(&mut cluster.nodes[1]);
    assert_eq!(worker.ask("LPOP q"), r#""d""#);
    let _stalled = stalled_pop(&mut cluster, 1, "q");
    assert_eq!(worker.ask("BLPOP idle 2"), "nil[]");

    cluster.nodes[1].kill();
    wait_until("the element", || (producer.ask("LLEN q") == "2").then_some(()));
    assert_eq!(producer.run("LINDEX q 0").text(), large("e"));
    wait_until("its count", || {
        let counts = [0, 2].map(|at| metric(&mut cluster.nodes[at], RETURNED));
        (counts[0] + counts[1] == 1.0).then_some(())
    });
    wait_until("its event", || {
        let events = [0, 2].map(|at| http(&mut cluster.nodes[at]).get("/v1/history/events").text());
        events.iter().any(|events| events.contains("1 popped element")).then_some(())
    });
}

#[test]
fn a_client_that_has_closed_before_its_reply_leaves_the_element_in_the_queue() {
    let mut cluster = Cluster::new(1, 1);
    let mut producer = Client::of(&mut cluster.nodes[0]);
    assert_eq!(pipeline(&mut producer, &["RPUSH q a", "CLIENT PAUSE 300 WRITE"]), ["1", "OK"]);
    Client::of(&mut cluster.nodes[0]).send(&encode(&["LPOP", "q"])).unwrap();
    wait_until("the return", || (metric(&mut cluster.nodes[0], RETURNED) == 1.0).then_some(()));
    assert_eq!(producer.ask("LRANGE q 0 -1"), r#"["a"]"#);
}
