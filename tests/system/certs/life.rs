//! A certificate's life: the invitation, renewals, the warning before its end, and a new authority.

use super::{give, shown};
use crate::common::cluster::Cluster;
use crate::common::process::Server;
use crate::common::secure::{complaint, gtstore, printed, text};
use crate::common::wait_until;
use crate::http::http;
use std::fs;
use std::os::unix::fs::PermissionsExt;

/// Adds a node that joins as it starts, with these options of `certs invite`.
fn add_invited(cluster: &mut Cluster, name: &str, options: &[&str]) -> String {
    let invitation = cluster.ok(&[&["certs", "invite", "node", name], options].concat());
    let mut node = Server::storage(&cluster.path(name), &["--tls", text(&cluster.tls(name))]);
    give(&mut node, &invitation);
    cluster.nodes.push(node);
    cluster.start_all();
    cluster.settle();
    invitation
}

#[test(story)]
fn a_node_starts_in_one_command_and_again_with_the_same_one() {
    let mut cluster = Cluster::secure(0, 1);
    let invitation = add_invited(&mut cluster, "n1", &["--host", "n1.example"]);
    let dir = cluster.tls("n1");
    let first = shown(&dir, "fingerprint");
    assert!(cluster.ok(&["certs", "show", text(&dir)]).contains("n1.example,127.0.0.1"));
    for secret in [dir.join("key.pem"), cluster.tls("manager").join("ca-key.pem"), dir.clone()] {
        assert_eq!(fs::metadata(secret).unwrap().permissions().mode() & 0o077, 0);
    }
    assert!(!dir.join("ca-key.pem").exists());
    assert_eq!(cluster.nodes[0].process().logged.with(&invitation), [""; 0]);
    assert_eq!(cluster.manager.audited("changes", "certs join")["user"], "n1");
    cluster.store().put("k", "v").unwrap();

    cluster.kill_all();
    cluster.start_node(0);
    cluster.settle();
    assert!(cluster.store().get("k").unwrap().value().is_some());
    assert_eq!(shown(&dir, "fingerprint"), first);
}

#[test]
fn an_invitation_is_shown_only_to_its_own_manager() {
    let (ours, other) = (Cluster::secure(0, 1), Cluster::secure(0, 1));
    let (invitation, dir) = (ours.ok(&["certs", "invite", "node", "n1"]), ours.tls("n1"));
    let astray = gtstore(&[], &["certs", "join", text(&dir), "--at", &other.manager.addr()], &invitation);
    assert!(complaint(astray).contains("cannot ask the manager"));
    printed(gtstore(&[], &["certs", "join", text(&dir)], &invitation));
}

#[test]
fn after_a_join_commands_find_the_cluster_unless_the_configuration_names_another() {
    let cluster = Cluster::secure(0, 1);
    cluster.ok(&["user", "add", "ann"]);
    let (config, manager) = (cluster.path("config"), cluster.manager.addr());
    let (file, env) = (config.join("config.toml"), [("GTSTORE_CONFIG", text(&config))]);
    let join = |more: &[&str]| {
        let invitation = cluster.ok(&["certs", "invite", "user", "ann"]);
        printed(gtstore(&env, &[&["certs", "join", "--yes"], more].concat(), &invitation))
    };
    let export = format!("export GTSTORE_MANAGER={manager}");
    assert!(join(&[text(&cluster.tls("job"))]).contains(&export) && !file.exists());

    let elsewhere = crate::common::process::Port::any();
    assert!(!join(&["--at", &format!("{manager},{}", elsewhere.addr())]).contains("export"));
    assert_eq!(std::fs::read_to_string(&file).unwrap(), format!("manager = \"{manager}\"\n"));
    assert!(printed(gtstore(&env, &["whoami"], "")).contains("ann"));

    std::fs::write(&file, "manager = 'other.invalid'").unwrap();
    assert!(join(&[]).contains(&export));
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "manager = 'other.invalid'");
}

#[test]
fn a_user_joins_without_naming_a_folder_and_its_certificate_ends_with_the_user() {
    let cluster = Cluster::secure(1, 1);
    assert!(complaint(cluster.run(&["certs", "invite", "user", "ann"])).contains("user add"));
    cluster.ok(&["user", "add", "ann"]);
    let (config, manager) = (cluster.path("config"), cluster.manager.addr());
    let ann = |args: &[&str], input: &str| {
        gtstore(&[("GTSTORE_CONFIG", text(&config)), ("GTSTORE_MANAGER", &manager)], args, input)
    };
    printed(ann(&["certs", "join"], &cluster.ok(&["certs", "invite", "user", "ann"])));
    printed(ann(&["certs", "renew", text(&config.join("tls"))], ""));
    assert!(printed(ann(&["whoami"], "")).contains("ann"));
    let second = cluster.ok(&["certs", "invite", "user", "ann"]);
    assert!(complaint(ann(&["certs", "join"], &second)).contains("--yes"));
    for command in ["list", "renew", "revoke admin", "invite node mine", "invite user admin"] {
        let args: Vec<&str> = ["certs"].into_iter().chain(command.split(' ')).collect();
        assert!(complaint(ann(&args, "")).contains("admin"), "{command}");
    }
    cluster.ok(&["user", "drop", "ann"]);
    cluster.ok(&["user", "add", "ann"]);
    assert!(complaint(ann(&["whoami"], "")).contains("dropped"));
    assert!(complaint(ann(&["certs", "renew", text(&config.join("tls"))], "")).contains("dropped"));
}

#[test]
fn a_server_renews_by_itself_and_health_tells_of_a_near_end() {
    let mut cluster = Cluster::secure(1, 1);
    cluster.ok(&["health"]);
    cluster.ok(&["security", "open", "--yes"]);
    let metrics = http(&mut cluster.manager).get("/metrics").text();
    let left = metrics.lines().find_map(|line| line.strip_prefix("gtstore_certificate_left_seconds "));
    assert_eq!(left.unwrap().parse::<u64>().unwrap().div_ceil(86_400), 90);
    add_invited(&mut cluster, "brief", &["--valid", "12s"]);
    let health = String::from_utf8(cluster.run(&["health", "-o", "plain"]).stdout).unwrap();
    assert!(health.contains("certificate\t2\t"), "{health}");
    let (dir, logged) = (cluster.tls("brief"), cluster.nodes[1].process().logged.clone());
    let first = shown(&dir, "ends");
    wait_until("a renewal", || {
        (!logged.with("has renewed").is_empty() && shown(&dir, "ends") > first).then_some(())
    });
}

#[test]
fn renew_names_a_server_that_has_got_a_certificate_but_does_not_use_it() {
    let cluster = Cluster::secure(1, 1);
    // The draft of ca.pem cannot be written, which shows only after the manager has signed.
    fs::create_dir(cluster.tls("node-0").join("ca.pem.draft")).unwrap();
    let renewed = cluster.run(&["certs", "renew"]);
    assert_eq!(renewed.status.code(), Some(4));
    assert!(complaint(renewed).contains("not renewed yet: node-0."));
}

#[test]
fn the_authority_is_replaced_while_the_cluster_runs() {
    let mut cluster = Cluster::secure(2, 2);
    let (dir, new, admin) = (cluster.tls("manager"), cluster.tls("new"), cluster.admin());
    let old = cluster.certify("node", "left-behind");
    cluster.ok(&["certs", "revoke", "left-behind"]);
    printed(gtstore(&[], &["certs", "init", text(&new)], ""));
    let [old_ca, new_ca] = [&dir, &new].map(|dir| fs::read_to_string(dir.join("ca.pem")).unwrap());
    let renew_all = |cluster: &Cluster| {
        let warned = cluster.run(&["certs", "renew", text(&admin)]);
        assert!(warned.status.success(), "{warned:?}");
        cluster.ok(&["certs", "renew"]);
        String::from_utf8(warned.stderr).unwrap()
    };
    fs::write(dir.join("ca.pem"), old_ca + &new_ca).unwrap();
    assert!(renew_all(&cluster).contains("now also trusts"));
    fs::copy(new.join("ca-key.pem"), dir.join("ca-key.pem")).unwrap();
    assert_eq!(renew_all(&cluster), "");
    fs::write(dir.join("ca.pem"), &new_ca).unwrap();
    assert_eq!(renew_all(&cluster), "");

    assert_eq!(fs::read_to_string(cluster.tls("node-1").join("ca.pem")).unwrap(), new_ca);
    cluster.kill_all();
    cluster.start_all();
    cluster.log_in();
    cluster.settle();
    fs::write(old.join("ca.pem"), &new_ca).unwrap();
    complaint(cluster.run_as(&old, &["status"], ""));
    cluster.manager.audited("refusals", "\"handshake\"");
}

#[test]
fn init_replaces_nothing_but_what_is_lost() {
    let cluster = Cluster::secure(0, 1);
    let (dir, admin) = (cluster.tls("manager"), cluster.admin());
    let init = |dir| gtstore(&[], &["certs", "init", text(dir)], "");
    assert!(printed(init(&dir)).contains("nothing was changed"));
    let cut_off = cluster.tls("cut-off");
    fs::create_dir(&cut_off).unwrap();
    fs::copy(dir.join("ca-key.pem"), cut_off.join("ca-key.pem")).unwrap();
    printed(gtstore(&[], &["certs", "init", text(&cut_off)], ""));
    assert!(complaint(init(&admin)).contains("no ca-key.pem"));
    assert!(complaint(cluster.run(&["certs", "revoke", "manager"])).contains("certs init"));
    let lost = shown(&admin, "id");
    fs::rename(&admin, cluster.tls("lost")).unwrap();
    printed(gtstore(&[], &["certs", "init", text(&dir), "--host", "m1.example"], ""));
    assert!(!admin.exists(), "one that was moved away is made again only on request");
    printed(gtstore(&[], &["certs", "init", text(&dir), "--admin"], ""));
    assert!(cluster.ok(&["certs", "revoke", text(&cluster.tls("lost"))]).contains(&lost));
    assert!(complaint(cluster.run_as(&cluster.tls("lost"), &["whoami"], "")).contains("revoked"));
    assert!(cluster.ok(&["certs", "list"]).contains(&shown(&admin, "id")));
}
