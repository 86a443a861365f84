//! Those who try to become a member without the cluster's word are refused, and the audit says so.

use super::{copy, give, shown};
use crate::common::client::Client;
use crate::common::cluster::Cluster;
use crate::common::process::Server;
use crate::common::secure::{complaint, gtstore, printed, text};
use crate::common::wait_until;
use gtstore::client::Credentials;
use gtstore_protocol::types::{Incarnation, NodeId};
use gtstore_protocol::wire::client::ClientRequest;
use gtstore_protocol::wire::hello::{Hello, Role};

/// A node that is no part of the cluster, and is not started yet.
fn stranger(cluster: &Cluster, name: &str) -> Server {
    Server::storage(&cluster.path(name), &["--tls", text(&cluster.tls(name))])
}

/// Starts a node with an invitation that the manager must refuse for this reason.
fn assert_gets_nothing(cluster: &Cluster, invitation: &str, why: &str) {
    let mut node = stranger(cluster, "stranger");
    give(&mut node, invitation);
    node.launch(Some(&cluster.manager.addr()));
    assert_eq!(node.process().wait().code(), Some(1));
    node.process().logged.after(why);
    assert!(!cluster.tls("stranger").join("cert.pem").exists());
    assert_eq!(cluster.manager.audited("refusals", why)["action"], "certs join");
}

fn members(cluster: &Cluster) -> usize {
    cluster.status_of(&cluster.manager.addr()).unwrap().nodes.len()
}

#[test]
fn a_members_certificate_that_is_stolen_and_revoked_is_refused_in_both_directions() {
    let mut cluster = Cluster::secure(3, 2);
    let loot = cluster.tls("thief");
    copy(&cluster.tls("node-2"), &loot);
    cluster.ok(&["certs", "renew", text(&loot)]);
    let (manager, holder) = (cluster.manager.addr(), shown(&loot, "id"));
    printed(gtstore(&[], &["status", "--tls", text(&loot), "-m", &manager], ""));

    cluster.ok(&["certs", "revoke", "node-2"]);
    assert_eq!(cluster.manager.audited("changes", "certs revoke")["user"], "admin");
    for node in &mut cluster.nodes[..2] {
        // Its own links to the revoked node end, and so do that node's links to it.
        node.process().logged.after("its certificate is revoked; trying again");
        node.audited("refusals", "revoked");
    }
    wait_until("the revoked node to be down", || {
        let status = cluster.status_of(&cluster.nodes[0].addr())?;
        (status.nodes.iter().filter(|node| node.health.is_up()).count() == 2).then_some(())
    });
    assert!(complaint(cluster.run(&["certs", "renew", text(&loot)])).contains("revoked"));
    assert_eq!(cluster.manager.audited("refusals", "certs renew")["user"], "node-2");
    assert!(complaint(cluster.run_as(&loot, &["status"], "")).contains("revoked"));
    let mut thief = stranger(&cluster, "thief");
    thief.start(Some(&manager));
    thief.process().logged.after("revoked");
    cluster.manager.audited("refusals", "member link");
    assert_eq!(members(&cluster), 3);

    // The node itself comes back with a new invitation, and with its data.
    let invitation = cluster.ok(&["certs", "invite", "node", "node-2"]);
    cluster.nodes[2].kill();
    give(&mut cluster.nodes[2], &invitation);
    cluster.start_node(2);
    cluster.settle();
    assert_ne!(shown(&cluster.tls("node-2"), "id"), holder);
}

#[test]
fn a_foreign_node_is_refused() {
    let cluster = Cluster::secure(1, 1);
    let (manager, dir) = (cluster.manager.addr(), cluster.tls("foreign"));
    printed(gtstore(&[], &["certs", "init", text(&dir)], ""));
    // It trusts the cluster, whose authority is no secret.
    let both = [&dir, &cluster.admin()].map(|dir| std::fs::read(dir.join("ca.pem")).unwrap());
    std::fs::write(dir.join("ca.pem"), both.concat()).unwrap();
    let mut foreign = stranger(&cluster, "foreign");
    foreign.start(Some(&manager));
    cluster.manager.audited("refusals", "\"handshake\"");
    let mut plain = Server::storage(&cluster.path("plain"), &[]);
    plain.start(Some(&manager));
    cluster.manager.audited("refusals", "member link");
    assert_eq!(members(&cluster), 1);
}

#[test]
fn a_replayed_invitation_is_refused_even_after_the_managers_crash() {
    let mut cluster = Cluster::secure(1, 1);
    let invitation = cluster.ok(&["certs", "invite", "node", "n2"]);
    printed(gtstore(&[], &["certs", "join", text(&cluster.tls("n2"))], &invitation));
    cluster.manager.kill();
    cluster.start_all();
    assert_gets_nothing(&cluster, &invitation, "has been used already");
    let revoked = cluster.ok(&["certs", "invite", "node", "n3"]);
    cluster.ok(&["certs", "revoke", "n3"]);
    assert_gets_nothing(&cluster, &revoked, "is not known");
}

#[test]
fn nothing_that_a_user_has_makes_a_node() {
    let cluster = Cluster::secure(1, 1);
    let invitation = cluster.ok(&["certs", "invite", "user", "admin"]);
    assert_gets_nothing(&cluster, &invitation, "not for a node");
    let dir = cluster.tls("laptop");
    printed(gtstore(&[], &["certs", "join", text(&dir)], &invitation));
    let token = cluster.ok(&["token", "create", "admin", "-o", "plain"]);
    let authority = Credentials::from_pem(&std::fs::read(dir.join("ca.pem")).unwrap(), None).unwrap();
    let cluster_id = cluster.settle().cluster_id;
    let roles = [Role::Member(NodeId(0)), Role::Peer(NodeId(2)), Role::PeerBulk(NodeId(2))];
    for credentials in [Credentials::from_dir(&dir).unwrap(), authority.with_token(token)] {
        for (server, role) in [&cluster.manager, &cluster.nodes[0], &cluster.nodes[0]].into_iter().zip(roles)
        {
            Client::with(&server.addr(), credentials.clone()).ask(&ClientRequest::Status).unwrap();
            let hello = Hello::new(role, cluster_id, Incarnation(1));
            let why = Client::saying_with(&server.addr(), hello, credentials.clone()).next().unwrap_err();
            assert!(why.contains("certificate"), "{why}");
            server.audited("refusals", "member link");
        }
    }
    assert_eq!(members(&cluster), 1);
}
