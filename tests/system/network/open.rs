//! Servers that other hosts can reach without a login say so.

use super::hosts::{Network, addr};
use crate::common::wait_until;

#[test]
fn a_server_that_is_open_beyond_loopback_says_so_unless_that_is_meant() {
    let Some(network) = Network::new(1) else { return };
    let (dir, manager) = (tempfile::tempdir().unwrap(), format!("{}:7400", addr(0)));
    let start = |program, name: &str, args: &[&str]| {
        let data = dir.path().join(name);
        network.start(0, program, &[&["--data-dir", data.to_str().unwrap()], args].concat())
    };
    let storage = |name, port: u16, more: &[&str]| {
        let listen = format!("{}:{port}", addr(0));
        let args = [&["--manager", &manager, "--listen", &listen, "--machine", name], more].concat();
        let node = start(env!("CARGO_BIN_EXE_gtstore-storage"), name, &args);
        node.said.after(" ready on ");
        node
    };
    let first =
        start(env!("CARGO_BIN_EXE_gtstore-manager"), "manager", &["--listen", &manager, "--rep", "2"]);
    let (exposed, meant) = (storage("one", 7401, &[]), storage("two", 7402, &["--open"]));
    first.logged.after("is OPEN");
    exposed.logged.after("is OPEN");
    let health = wait_until("a healthy cluster", || {
        let mut health = network.start(0, env!("CARGO_BIN_EXE_gtstore"), &["health", "--manager", &manager]);
        health.wait().success().then_some(health)
    });
    health.said.after("anybody who reaches node 1 and the manager");
    assert!(meant.logged.with("is OPEN").is_empty());
}
