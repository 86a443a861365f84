//! The web console of a secure cluster's manager, from another host.

use super::hosts::{Network, addr};
use crate::common::secure::{gtstore, printed, text};
use crate::common::{MANAGER, STORAGE, installed, wait_until};

#[test]
fn a_manager_that_listens_everywhere_proves_the_address_at_which_its_nodes_reach_it() {
    let Some(curl) = installed("curl") else { return };
    let Some(network) = Network::new(2) else { return };
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| text(&dir.path().join(name)).to_owned();
    printed(gtstore(&[], &["certs", "init", &path("tls")], ""));
    let everywhere = ["--listen", "0.0.0.0:7400", "--http", "0.0.0.0:8400"];
    let manager = network.start(
        0,
        MANAGER,
        &[&["--tls", &path("tls"), "--data-dir", &path("m")], &everywhere[..]].concat(),
    );
    manager.said.after("listening on ");
    let invite =
        ["-m", &format!("{}:7400", addr(0)), "--tls", &path("tls/admin"), "certs", "invite", "node", "n1"];
    let secret = network.start(1, env!("CARGO_BIN_EXE_gtstore"), &invite).said.after("gtsi_");
    let invitation = format!("GTSTORE_INVITATION=gtsi_{secret}");
    let _node =
        network.start(1, "env", &[&invitation, STORAGE, "--tls", &path("tls-n1"), "--data-dir", &path("n1")]);

    let ask = [
        "-q",
        "-fs",
        "--noproxy",
        "*",
        "--cacert",
        &path("tls/ca.pem"),
        &format!("https://{}:8400/healthz", addr(0)),
    ];
    wait_until("the console by its address", || network.start(1, &curl, &ask).wait().success().then_some(()));
}
