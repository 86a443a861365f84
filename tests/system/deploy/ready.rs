//! `gtstore ready`, what servers tell systemd, and the package's settings.

use crate::common::cluster::Cluster;
use crate::common::process::{Port, Server};
use crate::common::{MANAGER, PATIENCE, STORAGE, wait_until};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::Command;

/// The exit code and all output of `gtstore ready`.
fn ready(args: &[&str]) -> (i32, String) {
    let done = Command::new(env!("CARGO_BIN_EXE_gtstore")).arg("ready").args(args).output().unwrap();
    (done.status.code().unwrap(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
}

fn url(server: &mut Server) -> String {
    server.process().said.after("HTTP at ")
}

/// Has a server report to a socket at its next start, as under systemd.
fn supervise(server: &mut Server, path: &Path) -> UnixDatagram {
    let socket = UnixDatagram::bind(path).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    server.under(&["env", &format!("NOTIFY_SOCKET={}", path.display())]);
    socket
}

fn next_message(socket: &UnixDatagram) -> String {
    let mut message = [0; 4096];
    let count = socket.recv(&mut message).unwrap();
    String::from_utf8(message[..count].to_vec()).unwrap()
}

#[test]
fn a_secure_node_is_probed_without_a_login() {
    let mut cluster = Cluster::secure(1, 1);
    assert_eq!(ready(&[&url(&mut cluster.nodes[0]), "--wait", "30s"]), (0, "ready\n".to_owned()));
    let (code, said) = ready(&[&cluster.nodes[0].addr()]);
    assert!(code == 4 && said.contains("HTTP address"), "the native port: {code}, {said}");
}

#[test]
fn a_node_with_a_certificate_starts_with_the_packages_empty_invitation_file() {
    let mut cluster = Cluster::secure(1, 1);
    let empty = cluster.path("empty");
    std::fs::write(&empty, "").unwrap();
    cluster.nodes[0].kill();
    cluster.nodes[0].add_args(&["--invitation-file", empty.to_str().unwrap()]);
    cluster.start_node(0);
    assert_eq!(ready(&[&url(&mut cluster.nodes[0]), "--wait", "30s"]).0, 0);
}

#[test]
fn the_packages_settings_name_this_machine() {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap().trim().to_lowercase();
    for (program, file) in [(MANAGER, "manager"), (STORAGE, "storage")] {
        let file = format!("tools/package/etc/{file}.toml");
        let done = Command::new(program).args(["--config", &file, "--print-config"]).output().unwrap();
        let said = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
        let expected = if name.starts_with("localhost") {
            "no host name".to_owned()
        } else {
            format!("host = \"{name}\"")
        };
        assert!(said.contains(&expected), "{said}");
    }
}

#[test]
fn a_port_without_a_server_is_not_ready() {
    let (code, said) = ready(&[&Port::any().addr(), "--wait", "300ms"]);
    assert!(code == 4 && said.contains("Connection refused"), "{code}, {said}");
}

#[test]
fn systemd_hears_of_a_nodes_start_only_once_it_is_ready() {
    let dir = tempfile::tempdir().unwrap();
    let mut manager = Server::manager(&dir.path().join("manager"), &["--rep", "1", "--sectors", "4"]);
    let mut node = Server::storage(&dir.path().join("node"), &[]);
    let of_manager = supervise(&mut manager, &dir.path().join("manager.socket"));
    let of_node = supervise(&mut node, &dir.path().join("node.socket"));

    node.start(Some(&manager.addr()));
    let why = "not ready: this node has not joined a cluster yet";
    assert_eq!(next_message(&of_node), format!("STATUS={why}"));
    assert_eq!(ready(&[&url(&mut node)]), (7, format!("{why}\n")));

    manager.start(None);
    assert!(next_message(&of_manager).starts_with("READY=1"));
    wait_until("the node's start", || next_message(&of_node).starts_with("READY=1").then_some(()));
    assert_eq!(ready(&[&url(&mut node), "-o", "json"]).1, "{\"ready\":true,\"reasons\":[],\"note\":null}\n");
}
