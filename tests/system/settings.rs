//! The servers' settings in real processes: their sources, reloads, and what follows from `--host`.

use crate::common::client::Client;
use crate::common::cluster::Cluster;
use crate::common::process::{Process, Server};
use crate::common::secure::{printed, text};
use crate::common::{MANAGER, STORAGE, wait_until};
use crate::http::http;
use std::process::Command;

/// The status of a request that names this host.
fn status_as(server: &mut Server, host: &str) -> u16 {
    let mut http = http(server);
    http.send(format!("GET /healthz HTTP/1.1\r\nHost: {host}\r\n\r\n").as_bytes());
    http.answer("GET").status
}

#[test(story)]
fn off_is_not_taken_for_a_directory_of_certificates() {
    let output = std::process::Command::new(crate::common::STORAGE)
        .args(["--tls", "off", "--print-config"])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(2) && said.contains("leave the setting out"), "{said}");
}

#[test]
fn a_node_runs_from_its_file_and_variables_and_leaves_those_of_clients_alone() {
    let cluster = Cluster::new(0, 1);
    let file = cluster.path("node.toml");
    let manager = cluster.manager.addr();
    std::fs::write(
        &file,
        format!("manager = '{manager}'\nlisten = '127.0.0.1:0'\ndata-dir = 'n'\nzone = 'file'"),
    )
    .unwrap();
    let config = format!("GTSTORE_NODE_CONFIG={}", text(&file));
    let variables =
        [&config, "GTSTORE_NODE_ZONE=variable", "GTSTORE_TLS=/nonexistent", "GTSTORE_NODE_PORT=tcp://x"];
    let node = Process::start("env", &[&variables[..], &[STORAGE]].concat());
    let addr = node.said.after(" ready on ");
    let seen = wait_until("its row", || cluster.status_of(&manager)?.nodes.pop());
    assert_eq!((seen.addr, seen.zone.as_str()), (addr, "variable"));
    assert!(cluster.path("n/identity").exists());
}

#[test]
fn the_printed_settings_name_their_sources_and_nothing_is_started() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("m.toml"), "# the manager\nrep = 5\nsectors = 8").unwrap();
    let mut command = Command::new(MANAGER);
    command.current_dir(&dir).env_clear().env("GTSTORE_MANAGER_SECTORS", "16");
    let all = printed(
        command.args(["--config", "m.toml", "--host", "db1", "--open", "--print-config"]).output().unwrap(),
    );
    let lines: Vec<String> =
        all.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    for line in [
        "host = \"db1\" # --host",
        "rep = 5 # m.toml, line 2",
        "sectors = 16 # $GTSTORE_MANAGER_SECTORS",
        "# http = \"0.0.0.0:8400\" # default",
        "# evict-after # default: never",
    ] {
        assert!(lines.iter().any(|printed| printed == line), "{line} in\n{all}");
    }
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 1);
}

#[test]
fn an_unknown_key_stops_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("node.toml");
    std::fs::write(&file, "zone = 'a'\nwieght = 5").unwrap();
    let mut node = Server::storage(&dir.path().join("node"), &["--config", text(&file)]);
    node.launch(Some("127.0.0.1:0"));
    assert_eq!(node.process().wait().code(), Some(2));
    node.process().logged.after("line 2: there is no setting 'wieght'; did you mean weight?");
    assert!(!node.dir.exists());
}

#[test]
fn sighup_reloads_a_whole_file_or_nothing_and_without_a_file_it_stops_the_server() {
    let mut cluster = Cluster::new(1, 1);
    let file = cluster.path("both.toml");
    let manager = cluster.manager.addr();
    for (server, manager) in [(&mut cluster.nodes[0], Some(manager.as_str())), (&mut cluster.manager, None)] {
        // The test itself may run under `nohup`.
        server.kill();
        server.under(&["env", "--default-signal=HUP"]);
        server.start(manager);
        server.process().signal("HUP");
        assert_eq!(server.process().wait().code(), Some(0));

        std::fs::write(&file, "http-host = 'old.example'").unwrap();
        server.add_args(&["--config", text(&file)]);
        server.start(manager);
        std::fs::write(&file, "http-host = 'new.example'\nlog-level = 'loud'").unwrap();
        server.process().signal("HUP");
        assert!(server.process().logged.after("are not reloaded").contains("line 2: log-level"));
        assert_eq!(["old.example", "new.example"].map(|host| status_as(server, host)), [200, 421]);

        std::fs::write(&file, "http-host = 'new.example'\nlog-level = 'warn'\nopen = true").unwrap();
        server.process().signal("HUP");
        assert_eq!(server.process().logged.after("need a restart: "), "open");
        assert!(server.process().logged.with("has reloaded").is_empty(), "that line is below the new level");
        wait_until("the new name", || (status_as(server, "new.example") == 200).then_some(()));
        assert_eq!(status_as(server, "old.example"), 421);
    }
}

#[test]
fn a_move_that_a_low_limit_holds_up_goes_on_once_the_limit_is_reloaded() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("node.toml");
    std::fs::write(&file, "transfer-bytes-per-second = 1").unwrap();
    let mut cluster = Cluster::of(0, 1, 4, &[]);
    cluster.add_node(&["--config", text(&file)]);
    cluster.settle();
    let mut client = Client::of(&cluster.nodes[0].addr());
    (0..40).for_each(|key| client.put(&format!("key{key}"), &"v".repeat(10_000)));
    cluster.add_node(&[]);
    // The first chunk is free. At a byte a second, the next one is hours away. No key arrives if the first comes before
    // the receiver's table, so wait for the sender.
    wait_until("the start of the move", || {
        let status = cluster.status_of(&cluster.manager.addr())?;
        (status.moving > 0 && status.nodes.first()?.vitals.epoch == status.epoch).then_some(())
    });
    std::fs::write(&file, "").unwrap();
    cluster.nodes[0].process().signal("HUP");
    assert!(cluster.settle().nodes.iter().all(|node| node.sectors.0 == 2));
}

#[test]
fn the_largest_value_is_the_clusters_and_no_node_can_choose_its_own() {
    let mut cluster = Cluster::of(0, 1, 4, &["--profile", "gtstore"]);
    let file = cluster.path("node.toml");
    std::fs::write(&file, "profile = 'default'").unwrap();
    let mut refused = Server::storage(&cluster.path("refused"), &["--config", text(&file)]);
    refused.launch(Some(&cluster.manager.addr()));
    refused.process().logged.after("profile is a setting of gtstore-manager");

    let mut node = Server::storage(&cluster.path("node"), &[]);
    node.under(&["env", "GTSTORE_NODE_PROFILE=default"]);
    node.start(Some(&cluster.manager.addr()));
    cluster.nodes.push(node);
    cluster.settle();
    let mut put = |bytes| http(&mut cluster.nodes[0]).ask("PUT", "/v1/kv/k", "", &vec![b'v'; bytes]).status;
    assert_eq!((put(1000) / 100, put(1001)), (2, 413));
}
