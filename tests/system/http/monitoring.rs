//! What is told to a monitoring system, and what `tools/monitoring/` makes of it.

use super::{addr_of, http};
use crate::common::cluster::Cluster;
use crate::common::process::Server;
use crate::common::{tell_left_out, wait_until};
use std::collections::BTreeSet;
use std::io::{ErrorKind, Write};
use std::process::{Command, Stdio};

const ALERTS: &str = "tools/monitoring/alerts.yml";
const DASHBOARD: &str = "tools/monitoring/grafana.json";

/// The figures that a text speaks of.
fn named(text: &str) -> BTreeSet<&str> {
    let words = text.split(|letter: char| letter != '_' && !letter.is_ascii_alphanumeric());
    words.filter(|word| word.starts_with("gtstore_") || word.starts_with("process_")).collect()
}

/// Has Prometheus' own tool judge a text; it is left out, and said so, where that is not installed.
fn check(args: &[&str], text: &str) {
    let mut command = Command::new("promtool");
    let spawned = command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut tool = match spawned.spawn() {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return tell_left_out("no promtool is installed");
        }
        tool => tool.unwrap(),
    };
    tool.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let told = tool.wait_with_output().unwrap();
    let words = String::from_utf8_lossy(&[told.stdout, told.stderr].concat()).into_owned();
    assert!(told.status.success(), "promtool {}: {words}", args.join(" "));
}

#[test]
fn alerts_and_dashboard_speak_of_figures_that_there_are() {
    let mut cluster = Cluster::new(1, 1);
    let Cluster { manager, nodes, .. } = &mut cluster;
    let mut told = String::new();
    for server in [&mut nodes[0], manager] {
        let text = http(server).get("/metrics").text();
        check(&["check", "metrics"], &text);
        told += &text;
    }
    let there = named(&told);
    for path in [ALERTS, DASHBOARD] {
        let text = std::fs::read_to_string(path).unwrap();
        let (asked, none) = (named(&text), BTreeSet::new());
        assert!(!asked.is_empty(), "{path}");
        assert_eq!(asked.difference(&there).copied().collect::<BTreeSet<_>>(), none, "{path}");
    }
    check(&["check", "rules", ALERTS], "");
}

fn targets(server: &mut Server) -> BTreeSet<String> {
    let groups = http(server).get("/v1/cluster/targets").json();
    groups.as_array().unwrap().iter().map(|group| group["targets"][0].as_str().unwrap().to_owned()).collect()
}

#[test]
fn every_process_lists_all_http_addresses_and_keeps_those_that_are_down() {
    let mut cluster = Cluster::new(2, 1);
    cluster.add_node(&["--http", "off"]);
    let status = cluster.settle();
    let Cluster { manager, nodes, .. } = &mut cluster;
    let [first, second, _] = &mut nodes[..] else { unreachable!() };
    let mut all = BTreeSet::from([addr_of(manager), addr_of(first), addr_of(second)]);
    assert_eq!((targets(manager), targets(first)), (all.clone(), all.clone()));

    let row = status.nodes.iter().position(|node| node.addr == second.addr()).unwrap();
    let gtstore = Command::new(env!("CARGO_BIN_EXE_gtstore"))
        .args(["status", "-o", "json", "-m", &manager.addr()])
        .output();
    let told: serde_json::Value = serde_json::from_slice(&gtstore.unwrap().stdout).unwrap();
    for told in [told, http(first).get("/v1/cluster/nodes").json()] {
        assert_eq!(told["nodes"][row]["http"], addr_of(second), "{told}");
        assert!(told["nodes"][2]["http"].is_null(), "{told}");
    }

    second.kill();
    manager.kill();
    wait_until("a node that is down", || {
        (http(first).get("/v1/cluster/status").json()["nodes"][row]["health"] == "down").then_some(())
    });
    assert_eq!(targets(first), all);

    cluster.start_all();
    all = BTreeSet::from([addr_of(&mut cluster.manager), addr_of(&mut cluster.nodes[0])]);
    all.insert(addr_of(&mut cluster.nodes[1]));
    wait_until("the new addresses", || (targets(&mut cluster.nodes[0]) == all).then_some(()));
}

#[test]
fn a_node_reports_the_size_of_its_disk_its_reserve_and_the_free_space() {
    let mut cluster = Cluster::with_node_args(1, 1, &["--disk-quota-bytes", "64MiB"]);
    cluster.store().put("key", vec![1; 1 << 20]).unwrap();
    let mut http = http(&mut cluster.nodes[0]);
    let mut gauge = |name: &str| -> u64 {
        let (text, start) = (http.get("/metrics").text(), format!("gtstore_disk_{name}_bytes "));
        text.lines().find_map(|line| line.strip_prefix(&start)).unwrap().parse().unwrap()
    };
    assert_eq!([gauge("size"), gauge("reserve")], [64 << 20, 16 << 20]);
    wait_until("less free space", || (60 << 20..63 << 20).contains(&gauge("free")).then_some(()));
}
