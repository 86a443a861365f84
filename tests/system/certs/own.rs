//! Certificates of another authority, made by the commands of `docs/security.md`.

use super::shown;
use crate::common::cluster::Cluster;
use crate::common::secure::complaint;
use crate::common::{block_of, installed};
use std::process::Command;

#[test]
fn certificates_made_with_openssl_serve_and_are_revoked_by_their_key() {
    if installed("openssl").is_none() {
        return;
    }
    let cluster = Cluster::with_certificates(2, 2, |dir| {
        let script = block_of("security.md", "sh")
            + "server tls-manager\nserver tls-node-0\nserver tls-node-1\n\
               user tls-manager/admin admin\nuser tls-ann ann\n";
        let made = Command::new("sh").args(["-ec", &script]).current_dir(dir).output().unwrap();
        assert!(made.status.success(), "{made:?}");
    });
    let ann = cluster.tls("ann");
    complaint(cluster.run_as(&ann, &["put", "k", "v"], ""));
    cluster.ok(&["user", "add", "ann", "--write", "default/*"]);
    assert!(cluster.run_as(&ann, &["put", "k", "v"], "").status.success());
    cluster.ok(&["certs", "revoke", &shown(&ann, "id")]);
    assert!(complaint(cluster.run_as(&ann, &["put", "k", "v"], "")).contains("revoked"));
    assert!(complaint(cluster.run(&["certs", "invite", "node", "n3"])).contains("cannot sign"));
}
