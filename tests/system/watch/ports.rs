//! `gtstore watch` and `GET /v1/watch`, and the rights of both.

use super::{fill, next, start};
use crate::common::cluster::Cluster;
use crate::common::process::Process;
use crate::common::secure::text;
use crate::http::client::Http;
use crate::http::{addr_of, http};
use crate::redis::client::Client;
use gtstore::client::{Credentials, Durability, ErrorKind, Store, WatchEvent, WatchFrom, Watched};
use serde_json::Value;

/// The next event of a stream. `id` gets the last id on the way.
fn event(stream: &mut Http, id: &mut String) -> Value {
    let mut data = None;
    loop {
        let line = stream.line();
        assert!(!line.is_empty(), "the stream has ended");
        data = data.or(line.strip_prefix("data: ").map(|json| serde_json::from_str(json).unwrap()));
        line.strip_prefix("id: ").inspect(|text| *id = text.trim().to_owned());
        if let Some(data) = data.take_if(|_| line == "\n") {
            return data;
        }
    }
}

#[test]
fn the_command_prints_events_and_goes_on_from_a_position() {
    let mut cluster = Cluster::new(1, 1);
    let mut redis = Client::of(&mut cluster.nodes[0]);
    redis.ask("SET a:1 one");
    let plain = start(&cluster, &["watch", "--prefix", "a:", "-k", "redis-0", "-o", "plain"]);
    let json = start(&cluster, &["watch", "--prefix", "a:", "-k", "redis-0", "-o", "json"]);
    let position = json.said.after(r#"{"event":"synced","position":""#).replace("\"}", "");
    plain.said.after("synced");
    for (command, line) in [("RPUSH a:2 x", "collection\ta:2\tlist"), ("DEL a:1", "deleted\ta:1")] {
        redis.ask(command);
        plain.said.after(line);
    }
    assert_eq!(plain.said.with("")[..3], ["reset", "put\ta:1\tone", "synced"]);
    let resumed = start(&cluster, &["watch", "--prefix", "a:", "-k", "redis-0", "--from", &position]);
    resumed.said.after("synced");
    assert_eq!([resumed.said.with("deleted  a:1").len(), resumed.said.with("reset").len()], [1, 0]);
    cluster.nodes[0].kill();
    plain.logged.after("no events can come");
    cluster.start_node(0);
    Client::of(&mut cluster.nodes[0]).ask("SET a:3 three");
    plain.said.after("put\ta:3\tthree");
}

#[test]
fn a_stream_at_the_manager_outlives_its_node_and_is_resumed_at_another() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create_strong("data", Durability::Sync);
    let (mut store, mut id) = (cluster.store_in("data", 0), String::new());
    let (mut stream, target) =
        (http(&mut cluster.manager), "/v1/watch?keyspace=data&prefix=key:&from=changes");
    assert_eq!(stream.get(target).header("content-type").unwrap(), "text/event-stream");
    assert_eq!(event(&mut stream, &mut id)["event"], "synced");
    for at in 0..3 {
        cluster.nodes[at].kill();
        fill(&mut store, at..at + 1, "value");
        while event(&mut stream, &mut id)["key"] != format!("key:{at}") {}
        cluster.start_node(at);
        cluster.settle();
    }
    fill(&mut store, 3..3000, &"v".repeat(1000));
    let mut resumed = http(&mut cluster.nodes[0]);
    assert_eq!(resumed.ask("GET", target, &format!("Last-Event-ID: {id}\r\n"), b"").status, 200);
    let events =
        std::iter::repeat_with(|| event(&mut resumed, &mut id)).take_while(|it| it["event"] != "synced");
    let keys: std::collections::BTreeSet<String> = events.map(|event| event["key"].to_string()).collect();
    assert!((3..3000).all(|at| keys.contains(&format!("\"key:{at}\""))));
    store.delete_keyspace("data").unwrap();
    resumed.line_with("unknown_keyspace");
    assert!(resumed.line() == "\n" && resumed.is_closed());
}

#[test]
fn a_watch_needs_the_right_to_read_for_every_event() {
    let mut cluster = Cluster::secure(1, 1);
    cluster.ok(&["user", "add", "ann", "--read", "default/key:*", "--no-password"]);
    let tls = cluster.certify("user", "ann");
    let ann = Store::connect_with(&cluster.manager.addr(), Credentials::from_dir(&tls).unwrap()).unwrap();
    let mut wide = ann.watch(Watched::prefix("key"), WatchFrom::Present).unwrap();
    assert!(wide.next().unwrap().is_err_and(|error| error.text.contains("ann lacks a right")));
    let mut watch = ann.watch(Watched::prefix("key:"), WatchFrom::Changes).unwrap();
    assert_eq!(next(&mut watch), WatchEvent::Synced);
    let token = cluster.ok(&["token", "create", "ann", "-o", "plain"]);
    let login = format!(
        "Authorization: Bearer {}",
        token.split_whitespace().find(|it| it.starts_with("gts_")).unwrap()
    );
    let streams = [&mut cluster.nodes[0], &mut cluster.manager].map(|server| {
        let url = format!("https://{}/v1/watch?prefix=key:", addr_of(server));
        let curl =
            Process::start("curl", &["-sN", "--cacert", text(&tls.join("ca.pem")), "-H", &login, &url]);
        curl.said.after("synced");
        curl
    });
    cluster.ok(&["user", "set", "ann", "--read", "default/other"]);
    fill(&mut cluster.store(), 0..1, "secret");
    assert_eq!(watch.next().unwrap().unwrap_err().kind, ErrorKind::Refused);
    for mut curl in streams {
        curl.said.after("right_missing");
        assert!(curl.wait().success() && curl.said.with("secret").is_empty());
    }
}

#[test]
fn a_stream_ends_with_an_error_at_a_node_that_has_left_or_is_cut_off_and_at_a_manager_without_nodes() {
    let mut cluster = Cluster::new(4, 3);
    let open = |server| {
        let mut stream = http(server);
        assert_eq!(stream.get("/v1/watch?key=flag").status, 200);
        while event(&mut stream, &mut String::new())["event"] != "synced" {}
        stream
    };
    let expect_error = |mut stream: Http, why: &str, repeats_max: usize| {
        let mut error = event(&mut stream, &mut String::new());
        for _ in 0..repeats_max {
            if error["event"] != "deleted" {
                break;
            }
            error = event(&mut stream, &mut String::new());
        }
        assert!(error["code"] == "unavailable" && error["detail"].to_string().contains(why), "{error}");
        assert!(stream.is_closed());
    };
    let [alone, _, _, leaving] = &mut cluster.nodes[..] else { panic!() };
    let [alone, leaving, at_manager] = [alone, leaving, &mut cluster.manager].map(open);
    assert!(start(&cluster, &["cluster", "leave", &cluster.nodes[3].addr(), "--apply"]).wait().success());
    expect_error(leaving, "has left the cluster", 0);
    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    expect_error(alone, "too few of the others", 0);
    cluster.nodes[0].kill();
    // Each node at which the manager has resumed the watch reports the key's state again. This bound only shows
    // that the stream ends; `src/ports/service/tests/watches.rs` counts the reports on the virtual clock.
    expect_error(at_manager, "resume the watch", 100);
}
