//! What an export or a restore reports as complete is complete.

use super::client::Client;
use super::files::says;
use super::moving::run;
use crate::common::cluster::Cluster;
use crate::common::secure::text;
use serde_json::Value;
use std::sync::atomic::{AtomicBool, Ordering};

#[test]
fn a_busy_queue_is_exported_as_it_was_at_one_instant() {
    const JOBS: usize = 5000;
    let mut cluster = Cluster::new(1, 1);
    let mut client = Client::of(&mut cluster.nodes[0]);
    let jobs = Vec::from_iter((0..JOBS).map(|at| format!("{at:0200}")));
    for part in jobs.chunks(500) {
        client.ask(&format!("RPUSH jobs {}", part.join(" ")));
    }
    let is_over = AtomicBool::new(false);
    let (code, said) = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                client.ask("LMOVE jobs jobs LEFT RIGHT");
            }
        });
        let exported = run(&cluster, &["export", "-", "-q", "-k", "redis-0"]);
        is_over.store(true, Ordering::Relaxed);
        exported
    });
    assert_eq!(code, 0, "{said}");
    let records = said.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let mut saved = Vec::from_iter(records.flat_map(|record| record["elements"].as_array().unwrap().clone()));
    let first = saved.iter().position(|job| *job == jobs[0]).unwrap();
    saved.rotate_left(first);
    assert!(saved == jobs, "{} of {JOBS} jobs, or in another order", saved.len());
}

#[test]
fn an_export_without_keys_needs_its_keyspace_named_and_keeps_an_earlier_file() {
    let mut cluster = Cluster::new(1, 1);
    assert_eq!(Client::of(&mut cluster.nodes[0]).ask("SET k v"), "OK");
    let file = cluster.path("all.jsonl");
    let export = |options: &[&str]| run(&cluster, &[&["export", text(&file)], options].concat());
    says(export(&["-k", "redis-0"]), 0, "exported 1 key");
    let good = std::fs::read(&file).unwrap();
    says(export(&["--yes"]), 2, "there are keys in redis-0");
    says(export(&["-k", "default"]), 2, "add --yes");
    assert_eq!(std::fs::read(&file).unwrap(), good);
    says(export(&["-k", "default", "--yes"]), 0, "exported 0 keys");
    assert_eq!(std::fs::read(&file).unwrap(), b"");
}

#[test]
fn the_latest_expiries_survive_a_restore_and_an_import() {
    let mut cluster = Cluster::new(1, 1);
    let mut client = Client::of(&mut cluster.nodes[0]);
    let expiries = [("string", 1 << 48), ("last", i64::MAX), ("set", i64::MAX)];
    assert_eq!([client.ask("MSET string a last b"), client.ask("SADD set c")], ["OK", "1"]);
    for (key, at) in expiries {
        assert_eq!(client.ask(&format!("PEXPIREAT {key} {at}")), "1");
    }
    let (backup, file) = (cluster.path("backup"), cluster.path("all.jsonl"));
    says(run(&cluster, &["backup", "create", text(&backup)]), 0, "OK");
    says(run(&cluster, &["backup", "restore", text(&backup), "-k", "redis-0", "--as", "redis-1"]), 0, "OK");
    says(run(&cluster, &["export", text(&file), "-k", "redis-1"]), 0, "exported 3 keys");
    assert_eq!(client.ask("DEL string last set"), "3");
    says(run(&cluster, &["import", text(&file), "-k", "redis-0"]), 0, "imported 3 values");
    for (key, at) in expiries {
        assert_eq!(client.ask(&format!("PEXPIRETIME {key}")), at.to_string(), "{key}");
    }
}
