//! Certificates that were signed under a wrong clock heal, or the error names a command that mends them.

use super::shown;
use crate::common::cluster::Cluster;
use crate::common::preload::Preload;
use crate::common::secure::{complaint, gtstore, printed, text};
use crate::common::wait_until;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

const DAY_S: i64 = 86_400;

/// A closed cluster whose manager has this clock, and its first `nodes` too.
fn cluster_under(clock: &Preload, nodes: usize) -> Cluster {
    let mut cluster = Cluster::secure(2, 2);
    cluster.kill_all();
    cluster
        .nodes
        .iter_mut()
        .take(nodes)
        .chain([&mut cluster.manager])
        .for_each(|server| clock.load_into(server));
    cluster.start_all();
    cluster.settle();
    cluster
}

/// Sets a clock off by some days, and waits until these servers have new certificates.
fn step(clock: &Preload, days: i64, dirs: &[PathBuf]) {
    let before: Vec<String> = dirs.iter().map(|dir| shown(dir, "begins")).collect();
    clock.order(&(days * DAY_S).to_string());
    for (dir, before) in dirs.iter().zip(before) {
        wait_until(&format!("a renewal in {}", dir.display()), || {
            (shown(dir, "begins") != before).then_some(())
        });
    }
}

fn run_under(clock: &Preload, args: &[&str]) -> Output {
    let [env, words @ ..] = clock.words();
    let mut command = Command::new(env);
    command.arg("-i").args(words).arg(env!("CARGO_BIN_EXE_gtstore")).args(args).output().unwrap()
}

fn wait_well(cluster: &Cluster) {
    wait_until("a healthy cluster", || cluster.run(&["health"]).status.success().then_some(()));
    cluster.ok(&["put", "k", "v"]);
}

#[test]
fn a_manager_whose_clock_was_ahead_or_behind_heals_by_itself() {
    let Some(clock) = Preload::new("wall") else { return };
    let cluster = cluster_under(&clock, 0);
    for days in [70, -400, 400] {
        step(&clock, days, &[cluster.tls("manager")]);
        step(&clock, 0, &[cluster.tls("manager")]);
        wait_well(&cluster);
    }
}

#[test]
fn servers_whose_clocks_were_all_wrong_heal_by_themselves_and_a_user_by_the_named_command() {
    for days in [70, -400] {
        let Some(clock) = Preload::new("wall") else { return };
        let cluster = cluster_under(&clock, 2);
        cluster.ok(&["user", "add", "ann"]);
        let (ann, manager) = (cluster.certify("user", "ann"), cluster.manager.addr());
        let servers = ["manager", "node-0", "node-1"].map(|name| cluster.tls(name));
        let renew = ["-m", &manager, "certs", "renew", text(&ann)];
        step(&clock, days, &servers);
        printed(run_under(&clock, &renew));

        step(&clock, 0, &servers);
        wait_well(&cluster);
        assert!(
            complaint(cluster.run_as(&ann, &["whoami"], "")).contains("gtstore certs renew DIR"),
            "{days}"
        );
        printed(gtstore(&[], &renew, ""));
        printed(cluster.run_as(&ann, &["whoami"], ""));
    }
}

#[test]
fn a_renewal_by_a_manager_whose_clock_is_ahead_does_not_replace_a_good_certificate() {
    let Some(clock) = Preload::new("wall") else { return };
    let cluster = cluster_under(&clock, 0);
    clock.order(&(10 * DAY_S).to_string());
    let before = shown(&cluster.admin(), "fingerprint");
    assert!(complaint(cluster.run(&["certs", "renew", text(&cluster.admin())])).contains("Set the clocks"));
    assert_eq!(shown(&cluster.admin(), "fingerprint"), before);
}

#[test]
fn init_mends_all_that_it_has_signed_under_a_wrong_clock() {
    let Some(clock) = Preload::new("wall") else { return };
    for days in [70, -4000] {
        let root = tempfile::tempdir().unwrap();
        let dir: &Path = &root.path().join("tls");
        clock.order(&(days * DAY_S).to_string());
        printed(run_under(&clock, &["certs", "init", text(dir)]));
        let key = shown(&dir.join("ca.pem"), "id");
        let init = || printed(gtstore(&[], &["certs", "init", text(dir), "--admin"], ""));
        assert_eq!(init().matches("Wrote ").count(), 3, "{days}");
        assert!(init().contains("nothing was changed"));
        assert_eq!(shown(&dir.join("ca.pem"), "id"), key, "what it has signed stays valid");
    }
}

#[test]
fn the_manager_lets_in_no_certificate_that_has_expired() {
    let Some(clock) = Preload::new("wall") else { return };
    let cluster = cluster_under(&clock, 0);
    let (invitation, old) =
        (cluster.ok(&["certs", "invite", "node", "brief", "--valid", "1h"]), cluster.tls("old"));
    printed(gtstore(&[], &["certs", "join", text(&old)], &invitation));
    let renewed = cluster.tls("renewed");
    super::copy(&old, &renewed);
    clock.order("1800");
    cluster.ok(&["certs", "renew", text(&renewed)]);
    clock.order("3700");
    printed(cluster.run_as(&renewed, &["whoami"], ""));
    for args in [&["whoami"][..], &["certs", "renew", text(&old)]] {
        let said = complaint(cluster.run_as(&old, args, ""));
        assert!(said.contains("has expired") && said.contains("certs invite"), "{said}");
    }
}
