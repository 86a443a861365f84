//! `gtstore-load` against real processes: what it counts, what it finds out, how it exits.
//!
//! Ports come from the kernel and every wait is for a condition.

use crate::common::client::Client;
use crate::common::cluster::Cluster;
use crate::common::process::{Port, Process};
use crate::common::{wait_out, wait_until};
use gtstore_protocol::ring::Durability;
use serde_json::Value;
use std::process::{Command, ExitStatus};
use std::time::Duration;
use tempfile::TempDir;

const LOAD: &str = env!("CARGO_BIN_EXE_gtstore-load");

/// A load's command line.
fn command<'a>(manager: &'a str, args: &[&'a str]) -> Vec<&'a str> {
    [&["--manager", manager, "-o", "json"], args].concat()
}

/// Runs a load to its end: how it exits, and what it tells.
fn load(cluster: &Cluster, args: &[&str]) -> (ExitStatus, Value) {
    let output = Command::new(LOAD).args(command(&cluster.manager.addr(), args)).output().unwrap();
    let told = serde_json::from_slice(&output.stdout).unwrap_or(Value::Null);
    (output.status, told)
}

#[test(story)]
fn a_load_asks_as_often_as_it_was_told_and_finds_no_fault_with_a_healthy_cluster() {
    let cluster = Cluster::new(3, 3);
    for routing in ["forwarder", "direct"] {
        let args =
            ["--ops", "3000", "--conns", "7", "--pipeline", "5", "--keys", "500", "--routing", routing];
        let (status, told) = load(&cluster, &args);
        assert!(status.success(), "{told}");
        assert_eq!((&told["operations"], &told["error_count"]), (&3000.into(), &0.into()));
        assert_eq!(told["get"]["count"].as_u64().unwrap() + told["put"]["count"].as_u64().unwrap(), 3000);
        assert!(told["put"]["p50_us"].as_u64() > Some(0) && told["ops_per_second"].as_f64() > Some(0.0));
    }
}

#[test(story)]
fn only_an_unoptimised_load_warns_of_its_figures_and_the_result_is_the_same() {
    let cluster = Cluster::new(1, 1);
    let output =
        Command::new(LOAD).args(command(&cluster.manager.addr(), &["--ops", "10"])).output().unwrap();
    let told: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(output.status.success() && told["operations"] == 10, "{output:?}");
    let logged = String::from_utf8(output.stderr).unwrap();
    let is_warning = |line: &&str| line.starts_with("warning: ") && line.contains("cargo run --release");
    let expected = usize::from(!gtstore_ports::IS_OPTIMISED);
    assert_eq!(logged.lines().filter(is_warning).count(), expected, "{logged}");
}

#[test]
fn concurrent_writes_to_few_strong_keys_all_succeed() {
    let cluster = Cluster::new(3, 3);
    cluster.create_strong("strong", Durability::Sync);
    for rest in [
        "--workload a --pipeline 16 --verify",
        "--workload f --pipeline 2 --routing direct --verify",
        "--ratio 0 --distribution sequential --ttl-ms 100",
    ] {
        let args = format!("-k strong --ops 400 --conns 3 --keys 20 {rest}");
        let (status, told) = load(&cluster, &args.split(' ').collect::<Vec<_>>());
        assert!(status.success() && told["operations"] == 400, "{rest}: {told}");
    }
    let mut store = cluster.store_in("strong", 0);
    wait_until("the last values to end", || store.get("load:0").unwrap().value().is_none().then_some(()));
}

/// What a file holds that a load has written.
fn saved(dir: &TempDir, name: &str) -> String {
    std::fs::read_to_string(dir.path().join(name)).unwrap()
}

#[test(busy)]
fn every_workload_runs_on_a_filled_store_and_all_it_wrote_is_read_back() {
    let cluster = Cluster::new(3, 3);
    for (letter, kinds, routing) in [
        ("a", ["get", "put"], "forwarder"),
        ("d", ["get", "insert"], "direct"),
        ("e", ["scan", "insert"], "direct"),
        ("e", ["scan", "insert"], "forwarder"),
        ("f", ["get", "rmw"], "forwarder"),
    ] {
        let args =
            ["--workload", letter, "--routing", routing, "--ops", "600", "--conns", "6", "--keys", "200"];
        let prefix = format!("{letter}-{routing}:");
        let further = [
            "--key-prefix",
            &prefix,
            "--value-bytes",
            "16-2K",
            "--strict",
            "--fill",
            "--verify",
            "--seed",
            "5",
        ];
        let (status, told) = load(&cluster, &[&args[..], &further].concat());
        assert!(status.success(), "{letter}: {told}");
        assert_eq!((&told["settings"]["seed"], &told["settings"]["seed_text"]), (&5.into(), &"5".into()));
        let counts = kinds.map(|kind| told[kind]["count"].as_u64().unwrap());
        assert!(
            counts.iter().all(|&count| count > 0) && counts.iter().sum::<u64>() == 600,
            "{letter}: {told}"
        );
        assert_eq!((&told["fill"]["operations"], &told["missing"]), (&200.into(), &0.into()), "{letter}");
        assert!(told["read_back"]["operations"].as_u64() >= Some(200), "{letter}: {told}");
    }
}

#[test]
fn a_write_that_somebody_takes_back_is_found_lost_though_the_load_was_ended_early() {
    let cluster = Cluster::new(3, 3);
    // Each key is put once: what is deleted stays so.
    let once = ["--keys", "100000000", "--ratio", "0", "--distribution", "sequential", "--rate", "100"];
    let args = [&["--duration", "60", "--verify"], &once[..]].concat();
    let mut load = Process::start(LOAD, &command(&cluster.manager.addr(), &args));
    let mut store = cluster.store();
    wait_until("a key", || store.get("load:0").unwrap().value().cloned());
    store.delete("load:0").unwrap();
    load.signal("INT");
    assert_eq!(load.wait().code(), Some(1));
    let told: Value =
        wait_until("what it tells", || serde_json::from_str(&load.said.with("").join("\n")).ok());
    assert_eq!((&told["error_count"], &told["read_back"]["error_count"]), (&0.into(), &1.into()), "{told}");
    assert_eq!(told["read_back"]["errors"]["lost"]["get"], 1, "{told}");
}

#[test]
fn a_sweep_is_told_rate_by_rate_in_every_form_and_can_be_compared() {
    let cluster = Cluster::new(3, 3);
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let files = [path("a.json"), path("a.csv"), path("a"), path("a.html")];
    let [json, csv, hdr, html] = &files;
    let args = ["--sweep", "500,1000", "--ops", "300", "--ratio", "1"];
    let (status, told) =
        load(&cluster, &[&args[..], &["--json", json, "--csv", csv, "--hdr", hdr, "--html", html]].concat());
    assert!(status.success(), "{told}");
    for (at, rate) in [500, 1000].into_iter().enumerate() {
        let run = &told["runs"][at];
        assert_eq!((&run["rate"], &run["operations"]), (&rate.into(), &300.into()), "{told}");
        assert!(run["ops_per_second"].as_u64() <= Some(rate * 21 / 20), "no faster than asked: {told}");
        assert!(run["get"]["service"]["p50_us"].as_u64() <= run["get"]["p50_us"].as_u64(), "{told}");
    }
    assert_eq!(serde_json::from_str::<Value>(&saved(&dir, "a.json")).unwrap(), told);
    assert_eq!(saved(&dir, "a.csv").lines().count(), 5);
    assert!(saved(&dir, "a-500-get.hgrm").contains("Total count    =          300"));
    assert!(saved(&dir, "a.html").contains("<svg"));

    let compare = |files: &[&str]| Command::new(LOAD).arg("compare").args(files).output().unwrap();
    let output = compare(&[json, json]);
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success() && text.contains("at 1000: ops/s") && text.contains(" 1.00"), "{text}");
    assert_eq!(compare(&[json]).status.code(), Some(2));
    assert_eq!(compare(&[json, csv]).status.code(), Some(1));
}

#[test]
fn a_value_that_no_load_can_have_written_is_a_wrong_answer() {
    let cluster = Cluster::new(3, 3);
    Client::of(&cluster.nodes[0].addr()).put("load:0", "somebody else's");
    let (status, told) = load(&cluster, &["--ops", "10", "--keys", "1", "--ratio", "1"]);
    assert_eq!(status.code(), Some(1));
    assert_eq!((&told["errors"]["wrong"]["get"], &told["operations"]), (&10.into(), &0.into()), "{told}");
}

#[test(alone)]
fn a_node_killed_under_load_is_seen_and_the_errors_end_within_two_seconds() {
    let mut cluster = Cluster::new(3, 3);
    let args = ["--duration", "60", "--conns", "12", "--pipeline", "4", "--ratio", "0.5", "--no-retry"];
    let mut load = Process::start(LOAD, &command(&cluster.manager.addr(), &args));
    // Its live line, once a second.
    let mut seen = 0;
    let mut live = |what: &str, is_it: fn(&str) -> bool| {
        wait_until(what, || {
            let lines = load.logged.with("");
            let at = lines.iter().skip(seen).position(|line| is_it(line))?;
            seen += at + 1;
            Some(())
        });
    };
    live("all connections", |line| line.contains("connected 12/12"));
    cluster.nodes[0].kill();
    live("errors", |line| !line.contains("errors 0 "));
    live("lost connections dialed elsewhere", |line| line.contains("connected 12/12"));
    // Time for an error that should not be.
    for _ in 0..3 {
        live("another line", |_| true);
    }
    load.signal("INT");
    assert_eq!(load.wait().code(), Some(1), "there were errors");
    let told: Value =
        wait_until("what it tells", || serde_json::from_str(&load.said.with("").join("\n")).ok());

    let errors: Vec<_> = told["errors"].as_object().unwrap().values().collect();
    let at = |error: &Value, which: &str| error[which].as_u64().unwrap();
    let first = errors.iter().map(|error| at(error, "first_us")).min().unwrap();
    let last = errors.iter().map(|error| at(error, "last_us")).max().unwrap();
    assert!(last - first < 2_000_000, "errors for {} us: {told}", last - first);
    assert_eq!(told["errors"].get("wrong"), None, "{told}");
    assert!(told["seconds"].as_f64().unwrap() > last as f64 / 1e6 + 1.0, "the load went on: {told}");
}

#[test(alone)]
fn a_node_that_stands_still_under_load_costs_no_error() {
    let mut cluster = Cluster::new(5, 3);
    let args = ["--duration", "60", "--conns", "10", "--ratio", "0.5"];
    let mut load = Process::start(LOAD, &command(&cluster.manager.addr(), &args));
    load.logged.after("connected 10/10");
    cluster.nodes[1].process().signal("STOP");
    // Longer than the verdict takes, and what was in flight then.
    for second in 1..=6 {
        wait_until("another line", || (load.logged.with("ops/s").len() >= second).then_some(()));
    }
    cluster.nodes[1].process().signal("CONT");
    load.signal("INT");
    assert_eq!(load.wait().code(), Some(0), "{:?}", load.logged.with(""));
    let told: Value =
        wait_until("what it tells", || serde_json::from_str(&load.said.with("").join("\n")).ok());
    assert!(told["asked_again"].as_u64() > Some(0), "{told}");
    assert_eq!(told["error_count"], 0, "{told}");
}

#[test]
fn a_load_that_was_held_up_begins_no_more_operations_than_it_was_told() {
    let cluster = Cluster::new(1, 1);
    let args = ["--ops", "300", "--rate", "100", "--conns", "4"];
    let mut load = Process::start(LOAD, &command(&cluster.manager.addr(), &args));
    load.logged.after("connected 4/4");
    load.signal("STOP");
    // Until well after the last of them was due, and past its time.
    wait_out(Duration::from_secs(5));
    load.signal("CONT");
    load.wait();
    let told: Value =
        wait_until("what it tells", || serde_json::from_str(&load.said.with("").join("\n")).ok());
    let (done, failed) = (told["operations"].as_u64().unwrap(), told["error_count"].as_u64().unwrap());
    assert_eq!(done + failed, 300, "{told}");
}

#[test]
fn a_wrong_command_line_exits_2_and_a_cluster_that_is_not_there_1() {
    let load = |args: &[&str]| {
        let output = Command::new(LOAD).args(args).output().unwrap();
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    };
    let (code, text) = load(&["--ratio", "2"]);
    assert!(code == Some(2) && text.contains("--ratio"), "{text}");
    let held = Port::any();
    let (code, text) = load(&["--manager", &held.addr()]);
    assert!(code == Some(1) && text.contains("Is the manager running?"), "{text}");
    let cluster = Cluster::new(1, 1);
    for wrong in [["-r", "2"], ["-k", "nowhere"]] {
        let (code, text) = load(&[&["--manager", &cluster.manager.addr()], &wrong[..]].concat());
        assert!(code == Some(2) && text.contains("keyspace"), "{wrong:?}: {text}");
    }
}

#[test]
fn a_cluster_that_is_closed_under_a_load_is_said_to_refuse_it() {
    let cluster = Cluster::mixed(1, 1);
    let manager = cluster.manager.addr();
    let mut load =
        Process::start(LOAD, &command(&manager, &["--tls", "off", "--duration", "600", "--rate", "200"]));
    wait_until("the load's first key", || (!cluster.ok(&["keys"]).is_empty()).then_some(()));
    cluster.ok(&["security", "close", "--yes"]);
    load.logged.after("refused: the cluster is secure");
    load.signal("INT");
    load.wait();
    let told: Value = serde_json::from_str(&format!("{{{}", load.said.after("{"))).unwrap();
    assert!(told["errors"].is_object() && told["errors"]["wrong"].is_null(), "{told}");
}

#[test]
fn a_missing_right_is_counted_as_refused_and_named() {
    let cluster = Cluster::secure(1, 1);
    cluster.ok(&["user", "add", "ann", "--read", "*"]);
    let (tls, manager) = (cluster.certify("user", "ann"), cluster.manager.addr());
    let args = command(&manager, &["--tls", tls.to_str().unwrap(), "--ops", "20", "--ratio", "0"]);
    let output = Command::new(LOAD).args(args).output().unwrap();
    let told: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((&told["errors"]["refused"]["put"], &told["error_count"]), (&20.into(), &20.into()), "{told}");
    assert_eq!(String::from_utf8_lossy(&output.stderr).matches("refused: ann lacks a right").count(), 1);
}
