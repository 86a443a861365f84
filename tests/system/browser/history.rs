//! The series and events that the servers keep, through deaths and restarts.

use super::{HURRY, browser, driver::Browser, number, photograph};
use crate::common::cluster::Cluster;
use crate::common::process::Server;
use crate::common::wait_until;
use crate::http::client::Http;
use crate::http::{addr_of, http};
use crate::rights::Closed;
use gtstore_protocol::ring::Durability;
use serde_json::{Value, json};
use std::fs;

/// Fires mouse events on the first chart, each at a share of its width.
const MOUSE: &str = "const over = document.querySelector('.u-over'), box = over.getBoundingClientRect();\
    for (const [type, x] of [...arguments].map((it) => it.split(' '))) over.dispatchEvent(new MouseEvent(type,\
      { bubbles: true, clientX: box.left + box.width * x, clientY: box.top + 20, movementX: 1 }))";

fn open(browser: &Browser, server: &mut Server, path: &str) {
    browser.open("about:blank");
    browser.open(&format!("http://{}/#/{path}", addr_of(server)));
}

fn series(server: &mut Server, query: &str) -> Value {
    http(server).get(&format!("/v1/history/series?span=1{query}")).json()
}

#[test(busy)]
fn the_past_stays_as_it_was_when_a_node_dies_and_the_failure_is_marked() {
    let Some(browser) = browser() else { return };
    browser.run_first(HURRY);
    let mut cluster = Cluster::new(3, 3);
    let node = number(&cluster, &cluster.nodes[2]);
    let past = wait_until("a step with the writes of one node", || {
        http(&mut cluster.nodes[2]).ask("PUT", "/v1/kv/k", "", b"v");
        let step = series(&mut cluster.nodes[0], "");
        (step["series"]["nodes_reporting"][0] == 3 && step["series"]["writes"][0].as_f64()? > 1.0)
            .then_some(step)
    });
    let end = past["until_ms"].as_u64().unwrap();
    let shown = |server: &mut Server| {
        wait_until("the same step", || (series(server, &format!("&to={end}")) == past).then_some(()));
        open(&browser, server, &format!("metrics?from={}&to={end}", end - 60_000));
        browser.wait_for(".columns", &format!("Node {node}"));
        browser.text(".u-legend")
    };
    let before = shown(&mut cluster.manager);
    cluster.nodes[2].kill();
    open(&browser, &mut cluster.nodes[1], "events?level=bad");
    browser.wait_for(".view", &format!("Node {node} is down"));
    assert_eq!(shown(&mut cluster.nodes[1]), before);

    // A file in the place of the directory can be neither read nor written.
    let history = cluster.nodes[2].dir.join("history");
    fs::remove_dir_all(&history).unwrap();
    fs::write(&history, "damaged").unwrap();
    cluster.start_node(2);
    wait_until("the past, fetched", || {
        (series(&mut cluster.nodes[2], &format!("&to={end}"))["nodes"] == past["nodes"]).then_some(())
    });
    open(&browser, &mut cluster.nodes[2], "metrics");
    browser.wait_for(".view", "in memory only");
    wait_until("the failure's mark", || {
        let names = |x: u32| {
            browser.run(MOUSE, &["mouseenter 0", &format!("mousemove {}", f64::from(x) / 50.0)]);
            browser.run("return document.querySelector('.marked').textContent", &[]).to_string()
        };
        (0..50).rev().any(|x| names(x).contains("is down")).then_some(())
    });
    photograph(&browser, "metrics-failure");
    browser.run(MOUSE, &["mouseenter 0.2", "mousemove 0.2", "mousedown 0.2", "mousemove 0.9", "mouseup 0.9"]);
    browser.wait_for(".range", " to ");
    assert!(browser.run("return location.hash", &[]).to_string().contains("from="));
}

#[test(busy)]
fn cpu_memory_and_disk_have_a_line_for_each_node_and_one_for_the_limit() {
    let Some(browser) = browser() else { return };
    browser.run_first(HURRY);
    let mut cluster = Cluster::new(2, 2);
    cluster.add_node(&["--memory-bytes", "128MiB", "--disk-quota-bytes", "1GiB"]);
    let small = number(&cluster, &cluster.nodes[2]).to_string();
    let step = wait_until("a step of all nodes", || {
        let step = series(&mut cluster.manager, "&by_node=memory_used_percent,disk_limit_percent");
        (step["series"]["nodes_reporting"][0] == 3).then_some(step)
    });
    let of = |name: &str, node: &str| step["by_node"][name][node][0].as_f64().unwrap();
    assert!(of("memory_used_percent", &small) > of("memory_used_percent", "1"), "{step}");
    assert_eq!(step["series"]["memory_used_percent"], step["by_node"]["memory_used_percent"][&small]);
    assert!((50.0..100.0).contains(&of("disk_limit_percent", &small)), "{step}");

    let lines = "const cards = [...document.querySelectorAll('.card')];\
        const card = cards.find((it) => it.querySelector('h2')?.textContent === arguments[0]);\
        return [...card?.querySelectorAll('.u-label') ?? []].map((it) => it.textContent)";
    for (path, wanted) in [
        ("metrics", json!(["Time", "Node 1", "Node 2", "Node 3", "Limit"])),
        ("metrics?node=2", json!(["Time", "Node 2", "Limit"])),
    ] {
        open(&browser, &mut cluster.manager, path);
        for title in ["CPU", "Memory in use", "Disk in use"] {
            wait_until(title, || (browser.run(lines, &[title]) == wanted).then_some(()));
        }
    }
    open(&browser, &mut cluster.manager, "");
    browser.wait_for(&format!(".nodes a[href='#/cluster/nodes/{small}'] .gauges"), "Memory");
}

#[test(busy)]
fn events_outlast_a_restart_of_the_manager_and_damage_to_its_file() {
    let Some(browser) = browser() else { return };
    browser.run_first(HURRY);
    let mut cluster = Cluster::new(1, 1);
    cluster.create_strong("accounts", Durability::Os);
    let file = cluster.manager.dir.join("history/events");
    let bytes = wait_until("the event on the disk", || {
        fs::read(&file)
            .ok()
            .filter(|bytes| String::from_utf8_lossy(bytes).contains("created keyspace accounts"))
    });
    cluster.kill_all();
    fs::write(&file, [&bytes[..20], &bytes, &bytes[..30]].concat()).unwrap();
    cluster.manager.start(None);
    open(&browser, &mut cluster.manager, "events?range=1h");
    browser.wait_for(".view", "Keyspace accounts was created");
    browser.wait_for(".view", "has restarted");
    browser.fill("//input[@name='text']", "ACCOUNTS");
    wait_until("the filter", || (!browser.text(".view").contains("has restarted")).then_some(()));
    browser.wait_for(".view", "Keyspace accounts was created");
    browser.press("‹ Earlier");
    browser.wait_for(".view", "No events.");
}

#[test(busy)]
fn an_event_names_its_user_whichever_port_was_used_but_not_to_a_reader() {
    let Some(browser) = browser() else { return };
    browser.run_first(HURRY);
    let mut closed = Closed::new();
    let (ann, bob) = (closed.user("ann", &["role keyspaces"]), closed.user("bob", &["read *", "write *"]));
    let ask = |token: &str, method, target| {
        Http::to(&closed.http[0]).ask(method, target, &format!("Authorization: Bearer {token}\r\n"), b"")
    };
    closed.cluster.create_strong("accounts", Durability::Os);
    assert_eq!(ask(&ann, "PUT", "/v1/keyspaces/carts").status, 200);
    let mut redis = crate::redis::client::Client::of(&mut closed.cluster.nodes[0]);
    for line in ["AUTH bob bob-secret", "SELECT 3", "SET k v"] {
        assert!(redis.ask(line).contains("OK"));
    }
    browser.open(&format!("http://{}/#/events", closed.http[0]));
    browser.fill("//input[@name='secret']", &ann);
    browser.press("Log in");
    for text in ["admin created keyspace accounts", "ann created keyspace carts", "bob created keyspace"] {
        browser.wait_for(".view", text);
    }
    photograph(&browser, "events-users");
    let told = ask(&bob, "GET", "/v1/history/events").text();
    assert!(told.contains("keyspace accounts was created") && !told.contains("admin"), "{told}");
    assert!(!ask(&bob, "GET", "/v1/history/events?text=admin").text().contains("accounts"));
}
