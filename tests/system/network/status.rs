//! Where `status` looks for the manager that a node dials over loopback.

use super::hosts::{Network, addr};
use crate::common::{MANAGER, STORAGE, wait_until};

#[test]
fn a_dead_manager_is_named_by_its_host_though_the_node_beside_it_dials_loopback() {
    let Some(network) = Network::new(2) else { return };
    let (dir, host) = (tempfile::tempdir().unwrap(), addr(0));
    let start = |program, name: &str, args: &[&str]| {
        let data = dir.path().join(name);
        network.start(
            0,
            program,
            &[&["--host", &host, "--open", "--data-dir", data.to_str().unwrap()], args].concat(),
        )
    };
    let manager = start(MANAGER, "manager", &["--rep", "1"]);
    manager.said.after("listening on ");
    let node = start(STORAGE, "node", &[]);
    node.said.after(" ready on ");
    manager.signal("KILL");

    for seeds in [format!("{host},{host}:7401"), format!("{host}:7401")] {
        let why = wait_until("the finding", || {
            let mut health =
                network.start(1, env!("CARGO_BIN_EXE_gtstore"), &["health", "--details", "-m", &seeds]);
            (health.wait().code() == Some(7)).then(|| health.said.after("the manager does not answer ("))
        });
        assert!(why.contains(&format!("{host}:7400")) && !why.contains("127.0.0.1"), "{seeds}: {why}");
    }
}

#[test]
fn a_manager_on_loopback_is_found_on_its_own_host_through_the_nodes_outer_address() {
    let Some(network) = Network::new(1) else { return };
    let (dir, host) = (tempfile::tempdir().unwrap(), addr(0));
    let data = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let manager = network.start(0, MANAGER, &["--rep", "1", "--data-dir", &data("manager")]);
    manager.said.after("listening on ");
    let node = network.start(0, STORAGE, &["--host", &host, "--open", "--data-dir", &data("node")]);
    node.said.after(" ready on ");
    manager.signal("KILL");

    let why = wait_until("the finding", || {
        let seed = format!("{host}:7401");
        let mut health =
            network.start(0, env!("CARGO_BIN_EXE_gtstore"), &["health", "--details", "-m", &seed]);
        (health.wait().code() == Some(7)).then(|| health.said.after("the manager does not answer ("))
    });
    assert!(why.contains("127.0.0.1:7400"), "{why}");
}
