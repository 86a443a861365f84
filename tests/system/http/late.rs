//! Writes that arrive after newer ones, as after a partition.

use super::{http, status};
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use gtstore_net::clock::Clock;
use gtstore_protocol::ring::Durability;

/// The header of a write that is sent now. Returns once the clock has moved on, so that the next write is later.
fn sent_now() -> String {
    let sent = Clock::start().now().wall;
    wait_until("the next millisecond", || (Clock::start().now().wall > sent).then_some(()));
    format!("X-GTStore-Sent: {}\r\n", sent.0)
}

#[test]
fn a_write_with_its_time_of_sending_replaces_nothing_newer() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create_strong("strong", Durability::Sync);
    let Cluster { manager, nodes, .. } = &mut cluster;
    for (server, name) in [(&mut nodes[0], "a"), (manager, "b")] {
        let mut http = http(server);
        for keyspace in ["default", "strong"] {
            let key = format!("/v1/kv/{name}?timeout_ms=60000&keyspace={keyspace}");
            assert_eq!(http.ask("PUT", &key, &sent_now(), b"first").status, 200);
            let late = sent_now();
            assert_eq!(http.ask("PUT", &key, "", b"newer").status, 200);
            for method in ["PUT", "DELETE"] {
                assert_eq!(status(&http.ask(method, &key, &late, b"")), (412, "superseded".to_owned()));
            }
            assert_eq!(http.get(&key).text(), "newer");
        }
        let (key, late) = (format!("/v1/kv/{name}?timeout_ms=60000"), sent_now());
        assert_eq!(http.ask("DELETE", &key, "", b"").status, 200);
        assert_eq!(http.ask("PUT", &key, &late, b"late").status, 412);
        assert_eq!(http.get(&key).status, 404);
    }
}
