//! `gtstore-storage --check` and `--dump` over the directory of a real node.

use crate::common::client::Client;
use crate::common::cluster::Cluster;
use crate::common::preload::Preload;
use crate::common::{STORAGE, wait_until};
use gtstore_protocol::ring::{Conflict, Durability};
use std::fs::File;
use std::path::Path;
use std::process::{Command, Output};

fn inspect(flag: &str, dir: &Path) -> Output {
    Command::new(STORAGE).arg(flag).arg(dir).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

#[test]
fn a_nodes_directory_is_verified_and_dumped_once_the_node_is_gone() {
    let mut cluster = Cluster::new(1, 1);
    let mut client = Client::of(&cluster.nodes[0].addr());
    for key in 0..20 {
        client.put(&format!("key{key}"), &format!("value{key}"));
    }
    let dir = cluster.nodes[0].dir.clone();
    let busy = inspect("--check", &dir);
    assert_eq!(busy.status.code(), Some(1));
    assert!(text(&busy.stderr).contains("in use by another process"));

    cluster.kill_all();
    let check = inspect("--check", &dir);
    assert_eq!(check.status.code(), Some(0), "{check:?}");
    assert!(text(&check.stdout).contains("keys with a value: 20"), "{check:?}");
    let dump = inspect("--dump", &dir);
    assert_eq!(dump.status.code(), Some(0));
    let lines = text(&dump.stdout);
    let records: Vec<serde_json::Value> =
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let record = records.iter().find(|record| record["key"] == "key7").unwrap();
    assert_eq!((&record["kind"], &record["added"][0]["value"]), (&"merge".into(), &"value7".into()));

    // A byte of a value that later batches knew to be durable.
    let position = record["position"].as_u64().unwrap() - record["segment"].as_u64().unwrap();
    let offset = 24 + position + record["bytes"].as_u64().unwrap() - 1;
    let file = dir.join(format!("log-{:016x}", record["segment"].as_u64().unwrap()));
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[usize::try_from(offset).unwrap()] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    let check = inspect("--check", &dir);
    assert_eq!(check.status.code(), Some(1));
    let sector = format!("keyspace {} sector {}", record["keyspace"], record["sector"]);
    assert!(text(&check.stdout).contains(&sector), "{check:?}");
    assert_eq!(inspect("--dump", &dir).status.code(), Some(1));
}

#[test]
fn a_file_that_the_system_cannot_write_is_told_and_the_others_are_verified() {
    let Some(disk) = Preload::new("disk") else { return };
    let mut cluster = Cluster::new(1, 1);
    Client::of(&cluster.nodes[0].addr()).put("key", "value");
    cluster.kill_all();
    disk.order("fail");
    let [program, args @ ..] = disk.words();
    let dir = &cluster.nodes[0].dir;
    let check = Command::new(program).args(args).args([STORAGE, "--check"]).arg(dir).output().unwrap();
    assert_eq!(check.status.code(), Some(1));
    let report = text(&check.stdout);
    for part in ["keys with a value: 1", "not written: identity: ", "nothing that was synced is damaged"] {
        assert!(report.contains(part), "{report}");
    }
    assert!(dir.join("sync-failed").exists(), "the next start would not learn of the failure");
}

/// Flips a bit of this value in the log, which has but one file.
fn damage(dir: &Path, value: &[u8]) {
    let path = dir.join(format!("log-{:016x}", 0));
    let mut bytes = std::fs::read(&path).unwrap();
    let at = bytes.windows(value.len()).position(|window| window == value).unwrap();
    bytes[at] ^= 1;
    std::fs::write(&path, bytes).unwrap();
}

#[test]
fn what_a_damaged_sector_without_another_copy_holds_can_be_taken_to_a_new_cluster() {
    let mut cluster = Cluster::new(1, 1);
    cluster.create_keyspace("carts", Conflict::Siblings, Durability::Sync);
    cluster.store_in("carts", 0).put("{all}0", "of another keyspace").unwrap();
    let mut store = cluster.store();
    // The tag has all keys in one sector, which one bad value puts in quarantine.
    for key in 0..20 {
        store.put(format!("{{all}}{key}"), format!("value {key}.")).unwrap();
    }
    store.put("{all}3", "later").unwrap();
    store.delete("{all}4").unwrap();
    cluster.kill_all();
    let dir = cluster.nodes[0].dir.clone();
    damage(&dir, b"value 7.");
    cluster.start_all();
    wait_until("the quarantine", || (cluster.settle().nodes[0].vitals.damaged == 1).then_some(()));
    assert!(cluster.store().get("{all}5").is_err());
    cluster.kill_all();

    let lines = dir.join("values.jsonl");
    let dump = |keyspace| {
        let args = ["--dump", dir.to_str().unwrap(), "--keyspace", keyspace];
        Command::new(STORAGE).args(args).stdout(File::create(&lines).unwrap()).output().unwrap()
    };
    let output = dump("nowhere");
    assert!(text(&output.stderr).contains("there are default, carts"), "{output:?}");
    let output = dump("default");
    assert!(text(&output.stderr).contains("lost:") && output.status.code() == Some(1), "{output:?}");
    let new = Cluster::new(1, 1);
    let import = Command::new(env!("CARGO_BIN_EXE_gtstore"))
        .args(["import", lines.to_str().unwrap(), "--manager", &new.manager.addr()])
        .output()
        .unwrap();
    assert!(text(&import.stdout).starts_with("imported 18 values, 0 failed"), "{import:?}");
    for key in 0..20 {
        let entry = new.store().get(format!("{{all}}{key}")).unwrap();
        let wanted = match key {
            3 => Some("later".to_owned()),
            4 | 7 => None,
            key => Some(format!("value {key}.")),
        };
        assert_eq!(entry.value().map(|value| text(value)), wanted, "key {key}");
    }
}

#[test]
fn what_is_no_data_directory_is_not_made_one() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("nothing");
    let output = inspect("--check", &path);
    assert_eq!(output.status.code(), Some(1));
    assert!(text(&output.stderr).contains("no such directory") && !path.exists());
}
