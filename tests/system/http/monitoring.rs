//! What is told to a monitoring system, and what `tools/monitoring/` makes of it.

use super::http;
use crate::common::cluster::Cluster;
use crate::common::tell_left_out;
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
