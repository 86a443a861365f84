//! What `health`, the web console and the metrics say about certificates.

use super::formats::Made;
use crate::common::cluster::Cluster;
use crate::common::preload::Preload;
use crate::common::secure::{gtstore, printed, text};
use crate::common::{installed, wait_until};
use crate::http::http;
use serde_json::Value;
use std::fs;

/// Waits until `health` and the manager's console both have a finding about a certificate with these words. Neither may
/// then blame the network.
fn wait_found(cluster: &mut Cluster, words: &str) {
    wait_until(words, || {
        let command = serde_json::from_slice(&cluster.run(&["health", "-o", "json"]).stdout).ok()?;
        let console = http(&mut cluster.manager).get("/v1/cluster/health").json();
        let is_told = |health: &Value| {
            let findings = health["findings"].as_array().unwrap();
            let is_it =
                |it: &Value| it["kind"] == "certificate" && it["text"].as_str().unwrap().contains(words);
            findings.iter().any(is_it)
                && !findings.iter().any(|it| it["kind"] == "node" || it["kind"] == "split")
        };
        [command, console].iter().all(is_told).then_some(())
    });
}

#[test]
fn a_node_whose_certificate_is_revoked_is_named_as_such() {
    let mut cluster = Cluster::mixed(3, 3);
    cluster.ok(&["certs", "revoke", "node-2"]);
    wait_found(&mut cluster, "is shut out: its certificate is revoked");

    cluster.manager.kill();
    wait_until("the same without the manager", || {
        let health =
            String::from_utf8(cluster.run(&["-m", &cluster.nodes[0].addr(), "health"]).stdout).unwrap();
        (health.contains("is shut out: its certificate is revoked") && !health.contains("split"))
            .then_some(())
    });
}

#[test]
fn a_node_whose_certificate_has_expired_is_named_as_such_and_returns_with_an_invitation() {
    let mut cluster = Cluster::mixed(3, 3);
    let dir = cluster.tls("node-2");
    let join = |cluster: &Cluster, valid| {
        let invitation = cluster.ok(&["certs", "invite", "node", "again", "--valid", valid]);
        printed(gtstore(&[], &["certs", "join", text(&dir), "--yes"], &invitation));
    };
    cluster.nodes[2].kill();
    join(&cluster, "3s");
    wait_until("its end", || cluster.ok(&["certs", "list"]).contains(" ended ").then_some(()));
    cluster.start_node(2);
    wait_found(&mut cluster, "is shut out: its certificate has expired");
    join(&cluster, "1d");
    wait_until("its return", || cluster.run(&["health"]).status.success().then_some(()));
}

#[test]
fn a_renewal_that_fails_shows_until_it_succeeds() {
    let mut cluster = Cluster::mixed(1, 1);
    let obstacle = cluster.tls("node-0").join("key.pem.next.draft");
    fs::create_dir(&obstacle).unwrap();
    let is_failing = |cluster: &mut Cluster| {
        http(&mut cluster.nodes[0])
            .get("/metrics")
            .text()
            .contains("\ngtstore_certificate_renewal_failing 1\n")
    };
    assert!(!is_failing(&mut cluster));
    cluster.nodes[0].kill();
    cluster.nodes[0].add_args(&["--http-host", "new.example"]);
    cluster.start_node(0);
    wait_found(&mut cluster, "the certificate of node 1 cannot be renewed: cannot write");
    assert!(is_failing(&mut cluster));
    fs::remove_dir(obstacle).unwrap();
    wait_until("the renewal", || cluster.run(&["health"]).status.success().then_some(()));
    assert!(!is_failing(&mut cluster));
}

#[test]
fn an_intermediate_authority_that_expires_soon_is_named_and_measured() {
    let (Some(_), Some(clock)) = (installed("openssl"), Preload::new("wall")) else { return };
    let made = Made::by(
        r"sign middle middle 'basicConstraints=critical,CA:TRUE\nkeyUsage=keyCertSign'; cp my-ca.pem root.pem
          openssl req -new -key middle/key.pem -subj /CN=middle |
              openssl x509 -req -CA root.pem -CAkey my-ca.key -CAcreateserial -days 6 -extfile extensions >middle.pem
          mv middle.pem my-ca.pem; cp middle/key.pem my-ca.key; server server
          cat my-ca.pem >> server/cert.pem; cp root.pem server/ca.pem",
    );
    clock.order(&(86_400 * 11 / 2).to_string());
    let mut manager = made.unstarted_manager();
    clock.load_into(&mut manager);
    manager.start(None);
    let admin = made.path("admin");
    let run = |args: &[&str]| {
        gtstore(&[("GTSTORE_MANAGER", &manager.addr()), ("GTSTORE_TLS", text(&admin))], args, "")
    };
    let health = String::from_utf8(run(&["health"]).stdout).unwrap();
    assert!(health.contains("the CA \"middle\" above the certificate of the manager expires in"), "{health}");
    printed(run(&["security", "open", "--yes"]));
    let metrics = http(&mut manager).get("/metrics").text();
    let left = metrics.lines().find_map(|line| line.strip_prefix("gtstore_certificate_left_seconds "));
    assert_eq!(left.unwrap().parse::<u64>().unwrap().div_ceil(3600), 12);
}
