//! `user`, `token` and `whoami`.

use super::{add_with_token, admits, json, run_at};
use crate::common::cluster::Cluster;
use crate::common::secure::{complaint, printed};
use crate::common::wait_until;
use gtstore::client::{Credentials, Store, Target};
use gtstore_access::admin::{AccessReply, AccessRequest, Change};
use gtstore_access::{AccessList, PasswordHash, Rights, User};
use gtstore_protocol::secret::Secret;
use serde_json::json;
use std::os::unix::fs::PermissionsExt;

#[test]
fn a_right_in_a_keyspace_that_is_not_made_yet_gets_a_note_and_no_error() {
    let cluster = Cluster::secure(1, 1);
    let output = cluster.run(&["user", "add", "ann", "--read", "carts/*,@channels/*"]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        said.starts_with("note: there is no keyspace \"carts\" yet") && said.lines().count() == 1,
        "{said}"
    );
    assert!(printed(output).starts_with("OK, added user ann"));
}

#[test]
fn a_user_is_added_changed_and_dropped() {
    let cluster = Cluster::secure(1, 1);
    let node = cluster.nodes[0].addr();
    let added =
        json(&cluster, &["user", "add", "ann", "--read", "default/*", "--write", "default/ann:*,carts/*"]);
    assert_eq!(added["unconfirmed"], json!([]));
    let token = cluster.ok(&["token", "create", "ann", "--note", "the shop"]);
    let ann = |args: &[&str]| run_at(&cluster, &node, &[("GTSTORE_TOKEN", &token)], args, "");
    assert_eq!(printed(ann(&["whoami", "-o", "plain"])), "ann\ttoken\ttls");
    printed(ann(&["put", "ann:1", "apples"]));
    assert!(complaint(ann(&["put", "bob:1", "pears"])).contains("write default/bob:1"));

    let misspelt = cluster.run(&["user", "set", "ann", "--read", "default/ann:*,cart/*,redis-3/*"]);
    assert_eq!(String::from_utf8_lossy(&misspelt.stderr).matches("there is no keyspace").count(), 1);
    for listing in [&["keys"][..], &["export", "-"]] {
        let refused = ann(listing);
        assert_eq!(refused.status.code(), Some(1), "{refused:?}");
        assert!(complaint(refused).contains("refused: ann lacks a right: read default/*"));
    }

    cluster.ok(&["user", "set", "ann", "--read", "default/*"]);
    cluster.ok(&["user", "set", "ann", "--write", "none", "--role", "keyspaces", "--bytes-per-s", "1MiB"]);
    assert!(complaint(ann(&["put", "ann:1", "plums"])).contains("write default/ann:1"));
    let listed = json!({
        "user": "ann", "password": false, "roles": ["keyspaces"], "read": ["default/*"], "write": [],
        "requests_per_s": null, "bytes_per_s": 1 << 20,
    });
    assert_eq!(json(&cluster, &["user", "list"])[1], listed);

    for (args, code) in [
        (&["user", "add", "ann"][..], 6),
        (&["user", "drop", "admin"], 6),
        (&["user", "drop", "bob"], 3),
        (&["token", "create", "bob"], 3),
        (&["token", "revoke", "0123456789ab"], 3),
        (&["user", "add", "b:ob"], 2),
        (&["user", "add", "bob", "--read", "carts"], 2),
        (&["user", "set", "ann"], 2),
        (&["user", "passwd", "ann"], 2),
        (&["security", "open"], 2),
    ] {
        assert_eq!(cluster.run(args).status.code(), Some(code), "{args:?}");
    }

    cluster.ok(&["user", "drop", "ann"]);
    cluster.ok(&["user", "add", "ann"]);
    assert!(!admits(&cluster, &node, &token), "the token of the dropped user serves the new one");
    assert_eq!(cluster.manager.audited("changes", "user drop")["user"], "admin");
}

#[test]
fn a_token_ends_when_it_is_revoked_or_expires_and_is_stored_nowhere() {
    let mut cluster = Cluster::secure(1, 1);
    let (node, token) = (cluster.nodes[0].addr(), add_with_token(&cluster, "ann"));
    assert!(admits(&cluster, &node, &token));
    for server in [&mut cluster.manager, &mut cluster.nodes[0]] {
        let file = server.dir.join("access");
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!String::from_utf8_lossy(&std::fs::read(file).unwrap()).contains(&token[4..]));
        assert!(server.process().logged.with(&token[4..]).is_empty());
    }
    assert!(!complaint(cluster.run(&["token", "revoke", &token])).contains(&token[4..]));
    let id = json(&cluster, &["token", "list"])[0]["id"].clone();
    cluster.ok(&["token", "revoke", id.as_str().unwrap()]);
    assert!(!admits(&cluster, &node, &token));

    let brief = cluster.ok(&["token", "create", "ann", "--expires", "200ms"]);
    wait_until("the token's end", || (!admits(&cluster, &node, &brief)).then_some(()));
}

/// Whether a user has this password in the manager's file. A server that is not optimised takes too long to check it.
fn has_password(cluster: &Cluster, name: &str, password: &str) -> bool {
    let list = AccessList::from_file(&std::fs::read(cluster.manager.dir.join("access")).unwrap()).unwrap();
    list.user(name)
        .unwrap()
        .password
        .is_some_and(|hash| hash.verify(&Secret::new(password), &mut Default::default()))
}

#[test]
fn a_password_is_read_from_standard_input() {
    let (cluster, add) = (Cluster::secure(1, 1), ["user", "add", "ann", "--password-stdin"]);
    assert!(complaint(cluster.run_as(&cluster.admin(), &add, "short\n")).contains("at least 8"));
    printed(cluster.run_as(&cluster.admin(), &add, "first secret\r\n"));
    assert!(has_password(&cluster, "ann", "first secret"));
    cluster.ok(&["user", "set", "ann", "--no-password"]);
    assert!(!has_password(&cluster, "ann", "first secret"));
}

#[test]
fn a_user_changes_its_own_password_only_with_the_old_one() {
    let cluster = Cluster::secure(1, 1);
    let (manager, cheap) =
        (cluster.manager.addr(), PasswordHash::new(&Secret::new("first secret"), 1, (8, 1)));
    let add = AccessRequest::Change(Change::AddUser(User {
        password: cheap,
        ..User::new(1, "ann", Rights::default())
    }));
    cluster.store().ask(Target::Manager, add.message()).unwrap();

    let authority = std::fs::read(cluster.admin().join("ca.pem")).unwrap();
    let authority = Credentials::from_pem(&authority, None).unwrap();
    let by_token = authority.clone().with_token(cluster.ok(&["token", "create", "ann"]));
    let by_password = authority.with_password("ann", "first secret");
    for (credentials, hash, why) in
        [(by_token, PasswordHash::NOBODY, "old password"), (by_password, cheap.unwrap(), "cost")]
    {
        let mut store = Store::connect_with(&manager, credentials).unwrap();
        let reply =
            AccessReply::of(&store.ask(Target::Manager, AccessRequest::OwnPassword(hash).message()).unwrap());
        assert!(
            matches!(&reply, Some(AccessReply::Refused(refusal)) if refusal.text().contains(why)),
            "{reply:?}"
        );
    }

    let login = [("GTSTORE_USER", "ann"), ("GTSTORE_PASSWORD", "first secret")];
    printed(run_at(&cluster, &manager, &login, &["user", "passwd", "--password-stdin"], "second secret\n"));
    assert!(has_password(&cluster, "ann", "second secret"));
}
