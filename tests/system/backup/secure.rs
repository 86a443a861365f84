//! Backups of a secure cluster: who may take and restore them, and its users.

use super::{contents, fill, refusal, run};
use crate::common::cluster::Cluster;
use crate::common::secure::{complaint, gtstore, printed, text};
use crate::rights::hash;
use gtstore::client::{Durability, Target};
use gtstore_access::admin::{AccessReply, AccessRequest, Change, UserEdit};

#[test]
fn a_secure_cluster_is_restored_with_its_users_only_on_request() {
    let source = Cluster::secure(3, 3);
    source.create_strong("bank", Durability::Sync);
    fill(&source, "bank", 0..100, 10);
    source.ok(&["user", "add", "nightly", "--role", "backup", "--no-password"]);
    source.ok(&["user", "add", "reader", "--read", "*", "--no-password"]);
    source.ok(&["user", "add", "ann", "--read", "bank/key:1*", "--no-password"]);
    // A cheap hash, because the manager and then a node check it within the timeout of one read.
    let edit = UserEdit { password: Some(hash("correct horse")), ..UserEdit::default() };
    let request = AccessRequest::Change(Change::SetUser { name: "ann".to_owned(), edit });
    let reply = AccessReply::of(&source.store().ask(Target::Manager, request.message()).unwrap());
    assert!(matches!(reply, Some(AccessReply::Changed(_))), "{reply:?}");
    let token = source.ok(&["token", "create", "ann", "-o", "plain"]);
    let token = token.split_whitespace().find(|word| word.starts_with("gts_")).unwrap();
    let (nightly, reader) = (source.certify("user", "nightly"), source.certify("user", "reader"));
    let directory = source.path("backups");
    let create = ["backup", "create", text(&directory), "--users"];

    assert!(complaint(source.run_as(&reader, &create[..3], "")).contains("role backup"));
    printed(source.run_as(&nightly, &create, ""));
    assert_eq!(source.nodes[0].audited("cluster", "\"backup\"")["user"], "nightly");
    let beside = ["backup", "restore", text(&directory), "-k", "bank", "--as", "copy"];
    assert!(complaint(source.run_as(&nightly, &beside, "")).contains("role keyspaces"));

    let target = Cluster::secure(1, 1);
    target.ok(&beside);
    assert!(!target.ok(&["user", "list"]).contains("ann"));
    assert!(target.ok(&["backup", "restore", text(&directory), "--users"]).contains("100 keys and 3 users"));
    assert!(contents(&target, "bank") == contents(&source, "bank"));
    assert_eq!(target.ok(&["user", "list"]), source.ok(&["user", "list"]));
    let trusting = target.path("trusting");
    std::fs::create_dir(&trusting).unwrap();
    std::fs::copy(target.admin().join("ca.pem"), trusting.join("ca.pem")).unwrap();
    let manager = target.manager.addr();
    for login in
        [&[("GTSTORE_TOKEN", token)][..], &[("GTSTORE_USER", "ann"), ("GTSTORE_PASSWORD", "correct horse")]]
    {
        let env = [&[("GTSTORE_MANAGER", &manager[..]), ("GTSTORE_TLS", text(&trusting))], login].concat();
        let read = gtstore(&env, &["-k", "bank", "get", "key:10"], "");
        assert!(read.status.success(), "{read:?}");
        assert!(complaint(gtstore(&env, &["-k", "bank", "get", "key:20"], "")).contains("ann"));
    }
}

#[test]
fn a_client_without_a_login_gets_no_hashes_although_it_may_take_backups() {
    let cluster = Cluster::mixed(1, 1);
    let said = refusal(run(&cluster, &["backup", "create", text(&cluster.path("backups")), "--users"]), 8);
    assert!(said.contains("role admin") && said.contains("the users are missing"), "{said}");
}
