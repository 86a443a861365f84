//! Servers that other hosts could use without a login run only if an operator has asked for that.

use super::hosts::{Network, addr};
use crate::common::process::Process;
use crate::common::secure::{gtstore, printed, text};
use crate::common::{MANAGER, STORAGE};

#[test]
fn a_server_beyond_loopback_needs_open_until_its_cluster_has_been_closed() {
    let Some(network) = Network::new(1) else { return };
    let (dir, host) = (tempfile::tempdir().unwrap(), addr(0));
    let path = |name: &str| text(&dir.path().join(name)).to_owned();
    let (tls, admin) = (path("tls"), path("tls/admin"));
    let manager = |args: &[&str]| {
        network.start(
            0,
            MANAGER,
            &[&["--host", &host, "--rep", "1", "--data-dir", &path("m")], args].concat(),
        )
    };
    let ask =
        |args: &[&str]| network.start(0, env!("CARGO_BIN_EXE_gtstore"), &[&["--tls", &admin], args].concat());
    let is_refused = |mut server: Process, code, remedy| {
        assert_eq!(server.wait().code(), Some(code));
        let why = server.logged.after("other machines could use this server");
        assert!(["--open", "--tls", "gtstore serve", remedy].iter().all(|word| why.contains(word)), "{why}");
    };

    is_refused(manager(&[]), 2, "help security");
    assert!(!dir.path().join("m").exists());

    // A cluster that has had a node stays open when its manager gets certificates.
    let open = manager(&["--open"]);
    network.start(0, STORAGE, &["--data-dir", &path("first")]).said.after(" ready on ");
    drop(open);
    printed(gtstore(&[], &["certs", "init", &tls], ""));
    is_refused(manager(&["--tls", &tls]), 1, "security close");

    // A node learns the mode only from the manager.
    let mixed = manager(&["--tls", &tls, "--open"]);
    mixed.said.after("listening on ");
    let invitation = ask(&["certs", "invite", "node", "n1"]).said.after("gtsi_");
    let variable = format!("GTSTORE_INVITATION=gtsi_{invitation}");
    let node = [&variable, STORAGE, "--host", &host, "--tls", &path("tls-n1"), "--data-dir", &path("first")];
    is_refused(network.start(0, "env", &node), 1, "security close");
}
