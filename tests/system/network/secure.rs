//! A secure cluster on three hosts, by the shortest recipe.

use super::hosts::{Network, addr};
use crate::common::process::Process;
use crate::common::secure::text;
use crate::common::{MANAGER, STORAGE, installed, wait_until};

const GTSTORE: &str = env!("CARGO_BIN_EXE_gtstore");

fn finished(mut process: Process) -> Process {
    assert!(process.wait().success());
    process
}

#[test]
fn six_commands_make_a_secure_cluster_on_three_hosts() {
    let Some(network) = Network::new(3) else { return };
    let dir = tempfile::tempdir().unwrap();
    let run = |host: usize, words: &[&str]| {
        let home = dir.path().join(host.to_string());
        std::fs::create_dir_all(&home).unwrap();
        network.start(host, "env", &[&["-C", text(&home), "GTSTORE_CONFIG=/nonexistent"], words].concat())
    };
    let admin = |words: &[&str]| run(0, &[&[GTSTORE, "--tls", "tls/admin"], words].concat());
    finished(run(0, &[GTSTORE, "certs", "init", "tls"]));

    let unnamed = run(0, &[MANAGER, "--tls", "tls", "--listen", "0.0.0.0"]);
    unnamed.said.after("listening on 0.0.0.0:7400");
    finished(admin(&["certs", "invite", "node", "n"])).logged.after("works only on this machine");
    drop(unnamed);

    let manager = run(0, &[MANAGER, "--tls", "tls", "--host", &addr(0)]);
    manager.said.after("listening on 0.0.0.0:7400");
    let secret = finished(admin(&["certs", "invite", "nodes", "3"])).said.after("gtsi_");
    let invitation = format!("GTSTORE_INVITATION=gtsi_{secret}");
    let nodes =
        [0, 1, 2].map(|host| run(host, &[&invitation, STORAGE, "--tls", "tls-node", "--host", &addr(host)]));
    for (host, node) in nodes.iter().enumerate() {
        assert_eq!(node.said.after(" ready on "), format!("{}:7401", addr(host)));
        assert_eq!(node.said.after("Redis protocol at "), "0.0.0.0:7379");
    }
    wait_until("a healthy cluster", || admin(&["health"]).wait().success().then_some(()));
    finished(admin(&["put", "key", "value"]));

    let Some(curl) = installed("curl") else { return };
    for (host, port) in [(0, 8400), (1, 8401)] {
        let url = format!("https://{}:{port}/healthz", addr(host));
        finished(run(2, &[&curl, "-q", "-fsS", "--noproxy", "*", "--cacert", "tls-node/ca.pem", &url]));
    }
}
