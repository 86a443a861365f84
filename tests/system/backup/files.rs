//! A directory of runs, and a backup that is damaged, interrupted, out of room, or in the way of an erasure.

use super::{contents, files_in, fill, json, offline, refusal, run, spawn};
use crate::common::cluster::Cluster;
use crate::common::preload::Preload;
use crate::common::secure::{printed, text};
use crate::common::{wait_out, wait_until};
use crate::faults::small_disk::SmallDisk;
use crate::http::addr_of;
use crate::http::client::Http;
use gtstore::client::Durability;
use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

fn flip_the_middle(file: &Path) {
    let mut bytes = fs::read(file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x10;
    fs::write(file, bytes).unwrap();
}

#[test(story)]
fn runs_have_only_changes_and_pruning_keeps_every_chain_whole() {
    let mut cluster = Cluster::new(1, 1);
    let (directory, mut states, mut sizes) = (cluster.path("backups"), Vec::new(), Vec::new());
    assert_eq!(json(&cluster, &["health"])["backup_age_seconds"], serde_json::Value::Null);
    fill(&cluster, "default", 0..2000, 100);
    for round in 0..4 {
        fill(&cluster, "default", 2000 + 10 * round..2010 + 10 * round, 100);
        cluster.store().delete(format!("key:{round}")).unwrap();
        sizes.push(json(&cluster, &["backup", "create", text(&directory)])["bytes"].as_u64().unwrap());
        states.push(contents(&cluster, "default"));
    }
    assert!(sizes[1..].iter().all(|size| size * 100 < sizes[0]), "{sizes:?}");
    assert_eq!(fs::metadata(directory.join("000001.backup")).unwrap().permissions().mode() & 0o777, 0o600);

    assert_eq!(printed(offline("prune", &directory, &["--keep", "2"])), "OK, removed 2 runs, and kept 2");
    assert_eq!(files_in(&directory), ["000003.backup", "000004.backup"]);
    assert_eq!(printed(offline("verify", &directory, &[])), "OK, 2 runs can be restored");
    let listed = printed(offline("list", &directory, &["-o", "plain"]));
    assert_eq!(Vec::from_iter(listed.lines().map(|row| row.split('\t').nth(2).unwrap())), ["all", "changes"]);
    for (run, state) in [("3", &states[2]), ("4", &states[3])] {
        let name = format!("run-{run}");
        json(
            &cluster,
            &["backup", "restore", text(&directory), "--run", run, "-k", "default", "--as", &name],
        );
        assert!(contents(&cluster, &name) == *state);
    }

    cluster.nodes[0].kill();
    cluster.start_all();
    cluster.settle();
    assert!(printed(run(&cluster, &["health"])).contains("The last backup is "));
    let addr = addr_of(&mut cluster.nodes[0]);
    assert!(Http::to(&addr).get("/metrics").text().contains("\ngtstore_backup_age_seconds "));
}

#[test]
fn a_damaged_or_missing_run_is_named_and_nothing_builds_on_it() {
    let cluster = Cluster::new(1, 1);
    let directory = cluster.path("backups");
    let create = || run(&cluster, &["backup", "create", text(&directory)]);
    for round in 0..3 {
        fill(&cluster, "default", 100 * round..100 * round + 100, 100);
        printed(create());
    }
    flip_the_middle(&directory.join("000002.backup"));
    let said = refusal(offline("verify", &directory, &[]), 1);
    assert!(
        said.contains("2 of 3 runs cannot") && said.matches("000002.backup is damaged").count() == 2,
        "{said}"
    );
    let restore = ["backup", "restore", text(&directory), "-k", "default", "--as", "copy"];
    assert!(refusal(run(&cluster, &restore), 1).contains("000002.backup is damaged"));
    assert!(refusal(offline("prune", &directory, &["--keep", "1"]), 1).contains("Nothing was removed"));
    fs::rename(directory.join("000002.backup"), cluster.path("aside")).unwrap();
    assert!(refusal(offline("verify", &directory, &[]), 1).contains("the run that it builds on is missing"));
    assert!(refusal(offline("list", &directory, &[]), 1).contains("the run that it builds on is missing"));
    fs::rename(cluster.path("aside"), directory.join("000002.backup")).unwrap();

    assert!(refusal(create(), 0).contains("This run has every key"));
    assert_eq!(json(&cluster, &restore)["keys"], 300);
    printed(offline("prune", &directory, &["--keep", "1"]));
    assert_eq!(files_in(&directory), ["000004.backup"]);
    assert!(refusal(offline("verify", &cluster.path("node-0"), &[]), 3).contains("has no backup"));
}

#[test]
fn a_full_disk_ends_a_run_and_leaves_the_earlier_ones() {
    let Some(disk) = SmallDisk::tmpfs(1 << 20) else { return };
    let (cluster, directory) = (Cluster::new(1, 1), disk.node_dir());
    fill(&cluster, "default", 0..300, 1000);
    json(&cluster, &["backup", "create", text(&directory)]);
    fill(&cluster, "default", 300..1500, 1000);
    let said = refusal(run(&cluster, &["backup", "create", text(&directory)]), 1);
    assert!(said.contains("No space left") && said.contains("the earlier ones are as they were"), "{said}");
    assert_eq!(files_in(&directory), ["000001.backup"]);
    printed(offline("verify", &directory, &[]));
}

#[test]
fn a_full_disk_is_pruned_by_way_of_another_disk() {
    let Some(disk) = SmallDisk::tmpfs(1 << 20) else { return };
    let (cluster, directory) = (Cluster::new(1, 1), disk.node_dir());
    for (night, options) in [&[][..], &["--full"], &[], &[]].into_iter().enumerate() {
        fill(&cluster, "default", 0..if night < 2 { 100 } else { 50 }, 2000 + night);
        json(&cluster, &[&["backup", "create", text(&directory)], options].concat());
    }
    disk.fill();
    // A chain that no kept run needs goes without any room.
    printed(offline("prune", &directory, &["--keep", "3"]));
    disk.fill();
    let said = refusal(offline("prune", &directory, &["--keep", "2"]), 1);
    assert!(said.contains("add --spare DIR") && said.contains("Nothing was removed"), "{said}");
    let spare = tempfile::tempdir().unwrap();
    printed(offline("prune", &directory, &["--keep", "2", "--spare", text(spare.path())]));
    assert_eq!(files_in(&directory), ["000003.backup", "000004.backup"]);
    assert_eq!(files_in(spare.path()), [""; 0]);
    json(&cluster, &["backup", "create", text(&directory)]);
    json(&cluster, &["backup", "restore", text(&directory), "-k", "default", "--as", "copy"]);
    cluster.settle();
    assert!(contents(&cluster, "copy") == contents(&cluster, "default"));
}

#[test]
fn runs_are_saved_pruned_and_exported_on_a_share() {
    let Some(share) = Preload::new("share") else { return };
    let cluster = Cluster::new(1, 1);
    let (directory, export) = (cluster.path("backups"), cluster.path("export.jsonl"));
    let on_share = |args: &[&str]| {
        let [env, variables @ ..] = share.words();
        let mut command = Command::new(env);
        command.args(variables).arg(env!("CARGO_BIN_EXE_gtstore")).env("GTSTORE_CONFIG", "/nonexistent");
        printed(command.args(["--manager", &cluster.manager.addr()]).args(args).output().unwrap())
    };
    for night in 1..3 {
        fill(&cluster, "default", 0..10 * night, 10);
        on_share(&["backup", "create", text(&directory)]);
    }
    on_share(&["backup", "prune", text(&directory), "--keep", "1"]);
    on_share(&["backup", "restore", text(&directory), "-k", "default", "--as", "copy"]);
    on_share(&["export", text(&export)]);
    cluster.settle();
    assert_eq!(
        (files_in(&directory), contents(&cluster, "copy").len()),
        (vec!["000002.backup".to_owned()], 20)
    );
}

#[test]
fn a_run_names_no_deleted_key_unless_the_previous_release_must_read_it() {
    const KEY: &str = "user:q7xk2mzw@example.org";
    for (cluster, is_named) in [(Cluster::new(1, 1), false), (Cluster::at_old_level(1, 1), true)] {
        let (directory, mut store) = (cluster.path("backups"), cluster.store());
        store.put(KEY, "x").unwrap();
        store.put("other", "x").unwrap();
        json(&cluster, &["backup", "create", text(&directory)]);
        store.delete(KEY).unwrap();
        assert_eq!(json(&cluster, &["backup", "create", text(&directory)])["deleted"], 1);
        let run = fs::read(directory.join("000002.backup")).unwrap();
        assert_eq!(run.windows(KEY.len()).any(|bytes| bytes == KEY.as_bytes()), is_named);
        assert_eq!(run.starts_with(b"GTSTORE-BACKUP\n\x01"), is_named);
        let restore = ["backup", "restore", text(&directory), "-k", "default", "--as", "copy"];
        assert_eq!(json(&cluster, &restore)["keys"], 1);
    }
}

#[test(busy)]
fn a_killed_backup_goes_on_with_its_cut_although_a_node_has_died() {
    let mut cluster = Cluster::of(3, 3, 256, &[]);
    cluster.create_strong("bank", Durability::Os);
    fill(&cluster, "bank", 0..20_000, 500);
    let (directory, before) = (cluster.path("backups"), contents(&cluster, "bank"));
    let partial_bytes = || fs::metadata(directory.join("partial")).map_or(0, |file| file.len());
    wait_until("a backup that is killed half way", || {
        let _ = fs::remove_dir_all(&directory);
        let mut backup = spawn(&cluster, &["backup", "create", text(&directory)]);
        while partial_bytes() < 600_000 && backup.try_wait().unwrap().is_none() {
            // The backup has the lowest priority, so spinning here would take its CPU time.
            wait_out(Duration::from_millis(1));
        }
        let _ = backup.kill();
        backup.wait().unwrap();
        (partial_bytes() > 0 && !directory.join("000001.backup").exists()).then_some(())
    });
    assert!(refusal(offline("verify", &directory, &[]), 3).contains("has no backup"));
    fill(&cluster, "bank", 0..21_000, 20);
    cluster.nodes[1].kill();
    assert_eq!(json(&cluster, &["backup", "create", text(&directory)])["resumed"], true);
    assert_eq!(files_in(&directory), ["000001.backup"]);
    json(&cluster, &["backup", "restore", text(&directory), "-k", "bank", "--as", "copy"]);
    assert!(contents(&cluster, "copy") == before);
}

#[test]
fn an_erasure_waits_for_a_running_backup_which_stays_whole() {
    let mut cluster = Cluster::with_node_args(1, 1, &["--reap-after", "1"]);
    cluster.create_strong("bank", Durability::Os);
    fill(&cluster, "bank", 0..2000, 1000);
    // It stands still once the pipe is full.
    let (mut backup, mut stream) = (spawn(&cluster, &["backup", "create", "-"]), vec![0; 16]);
    backup.stdout.as_mut().unwrap().read_exact(&mut stream).unwrap();
    let mut erasure = spawn(&cluster, &["erase", "absent"]);
    wait_until("the rewrite", || cluster.nodes[0].process().logged.with("an erasure rewrites the log").pop());
    wait_out(Duration::from_secs(1));
    assert!(erasure.try_wait().unwrap().is_none());
    stream.extend(backup.wait_with_output().unwrap().stdout);
    assert!(printed(erasure.wait_with_output().unwrap()).contains("Not reached: finished backups"));
    fs::write(cluster.path("stream"), stream).unwrap();
    printed(offline("verify", &cluster.path("stream"), &[]));
}
