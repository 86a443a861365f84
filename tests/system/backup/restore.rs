//! What a restore brings back, into which clusters, and what it refuses.

use super::{contents, fill, json, keyspace_names, refusal, run, spawn};
use crate::common::cluster::Cluster;
use crate::common::secure::{gtstore, printed, text};
use crate::common::wait_until;
use crate::faults::small_disk::SmallDisk;
use crate::redis::client::Client as Redis;
use gtstore::client::{
    Action, Bytes, Command, Condition, Conflict, Durability, ErrorKind, KeyspaceSettings, Op, Transaction,
};
use gtstore_backup::{Chain, Entry, Gaps, Head, Saving};
use gtstore_protocol::limits::SIBLINGS_MAX;
use std::io::{Cursor, Write};
use std::path::PathBuf;
use std::time::Duration;

const ELEMENTS: usize = 3000;
/// Commands whose replies describe all collections.
const LOOKS: [&str; 11] = [
    "HGETALL redis:hash",
    "LRANGE redis:list 0 -1",
    "SMEMBERS redis:set",
    "ZRANGE redis:scores 0 -1 WITHSCORES",
    "HGETALL redis:small",
    "HSTRLEN redis:wide field",
    "PEXPIRETIME redis:list",
    "PEXPIRETIME redis:small",
    "HPEXPIRETIME redis:hash FIELDS 2 field7 field8",
    "HPEXPIRETIME redis:small FIELDS 1 a",
    "EXISTS redis:deleted",
];

fn redis(cluster: &mut Cluster, keyspace: &str) -> Redis {
    let mut redis = Redis::of(&mut cluster.nodes[0]);
    assert_eq!(redis.ask(&format!("SELECT {keyspace}")), "OK");
    redis
}

fn collections(cluster: &mut Cluster) -> Vec<String> {
    let mut redis = redis(cluster, "bank");
    LOOKS.iter().map(|look| redis.ask(look)).collect()
}

fn fill_everything(cluster: &mut Cluster) {
    cluster.create_strong("bank", Durability::Sync);
    cluster.create_keyspace("carts", Conflict::Siblings, Durability::Os);
    cluster.create_keyspace("cache", Conflict::Lww, Durability::Memory);
    for keyspace in ["default", "bank", "carts", "cache"] {
        fill(cluster, keyspace, 0..500, 50);
        let mut store = cluster.store_in(keyspace, 1);
        store.with_ttl(Duration::from_secs(3600)).put("session", "token").unwrap();
        store.put(b"\xff\0binary", vec![7; 1 << 20]).unwrap();
        store.put("empty", "").unwrap();
        store.put("key:1", "a second write").unwrap();
        store.delete("key:2").unwrap();
    }
    let mut redis = redis(cluster, "bank");
    let many = |each: fn(usize) -> String| (0..ELEMENTS).map(each).collect::<String>();
    let mut add = |line: &str| assert_eq!(redis.ask(line), ELEMENTS.to_string(), "{line:.20}");
    add(&format!("HSET redis:hash{}", many(|at| format!(" field{at} {at}"))));
    add(&format!("RPUSH redis:list{}", many(|at| format!(" job{at}"))));
    add(&format!("SADD redis:set{}", many(|at| format!(" member{at}"))));
    add(&format!("ZADD redis:scores{}", many(|at| format!(" {}.5 player{at}", at % 100))));
    add(&format!("RPUSH redis:deleted{}", many(|at| format!(" gone{at}"))));
    assert_eq!(redis.ask(&format!("HSET redis:wide field {}", "w".repeat((1 << 20) - 100))), "1");
    for command in
        ["HSET redis:small a 1", "EXPIRE redis:small 3600", "EXPIRE redis:list 7200", "DEL redis:deleted"]
    {
        assert_eq!(redis.ask(command), "1", "{command}");
    }
    for command in ["HEXPIRE redis:hash 1800 FIELDS 1 field7", "HEXPIRE redis:small 1800 FIELDS 1 a"] {
        assert_eq!(redis.ask(command), "[1]", "{command}");
    }
}

/// A file with a backup of the cluster, whose head and entries have been changed.
fn edited(cluster: &Cluster, edit_head: fn(&mut Head), edit_entry: fn(&mut Entry)) -> PathBuf {
    let stream = Cursor::new(run(cluster, &["backup", "create", "-"]).stdout);
    let (mut chain, path) = (Chain::open([(stream, String::new())]).unwrap(), cluster.path("edited"));
    let (mut head, file) = (chain.head().clone(), std::fs::File::create(&path).unwrap());
    edit_head(&mut head);
    let mut saving = Saving::<&[u8], _>::new((file, ""), &head, None).unwrap();
    while let Some(mut entry) = chain.next_entry().unwrap() {
        edit_entry(&mut entry);
        saving.add(&entry).unwrap();
    }
    saving.finish([], Gaps::default()).unwrap();
    path
}

#[test]
fn a_refused_restore_names_all_keyspaces_that_are_in_its_way() {
    let cluster = Cluster::new(1, 1);
    for keyspace in ["carts", "orders", "stock"] {
        cluster.create_keyspace(keyspace, Conflict::Lww, Durability::Sync);
        fill(&cluster, keyspace, 0..1, 10);
    }
    let directory = cluster.path("backups");
    json(&cluster, &["backup", "create", text(&directory)]);
    let why = refusal(run(&cluster, &["backup", "restore", text(&directory)]), 6);
    assert!(why.contains("\"carts\" has keys") && why.contains("Also refused: orders, stock."), "{why}");
}

#[test]
fn five_nodes_are_restored_into_three_and_into_one_with_collections_siblings_and_expiries() {
    let mut source = Cluster::new(5, 3);
    fill_everything(&mut source);
    let directory = source.path("backups");
    json(&source, &["backup", "create", text(&directory)]);
    assert_eq!(redis(&mut source, "bank").ask("LSET redis:list 1500 changed"), "OK");
    source.store_in("bank", 0).delete("key:3").unwrap();
    source.store().put("key:4", "changed").unwrap();
    let version = source.store_in("bank", 0).put("fence", "x").unwrap().context.version().unwrap();
    // The manager is not needed, and one owner may be away.
    source.manager.kill();
    source.nodes[4].kill();
    let at_node = ["backup", "create", text(&directory), "-o", "json", "--manager", &source.nodes[0].addr()];
    let second: serde_json::Value = serde_json::from_str(&printed(gtstore(&[], &at_node, ""))).unwrap();
    assert_eq!((&second["full"], &second["deleted"]), (&false.into(), &1.into()), "{second}");
    assert!(
        second["written"].as_u64() < Some(8) && second["missed_nodes"].as_array().unwrap().len() == 1,
        "{second}"
    );

    for copies in [3, 1] {
        let mut target = Cluster::of(copies, copies, 16, &[]);
        assert_eq!(json(&target, &["backup", "restore", text(&directory)])["keys"], second["keys"]);
        for keyspace in ["default", "bank", "carts", "cache"] {
            assert!(contents(&target, keyspace) == contents(&source, keyspace), "{keyspace} differs");
        }
        assert_eq!(contents(&target, "carts")[&b"key:1"[..]].len(), 2);
        assert!(collections(&mut target) == collections(&mut source), "the collections differ");
        assert_eq!(redis(&mut target, "bank").ask("LPOP redis:list"), "\"job0\"");
        assert!(target.store_in("bank", 0).get("fence").unwrap().context.version().unwrap() > version);
        let settings =
            target.store().keyspaces().unwrap().into_iter().find(|it| it.name == "carts").unwrap().settings;
        let majority = KeyspaceSettings::majority(copies as u8);
        assert_eq!(
            settings,
            KeyspaceSettings { conflict: Conflict::Siblings, durability: Durability::Os, ..majority }
        );
        assert_eq!(keyspace_names(&target).len(), 4);
    }
}

#[test]
fn a_prefix_is_restored_beside_living_data_and_no_key_is_ever_replaced() {
    let cluster = Cluster::new(3, 3);
    cluster.create_strong("bank", Durability::Sync);
    fill(&cluster, "bank", 0..120, 10);
    let mut store = cluster.store_in("bank", 0);
    store.with_ttl(Duration::from_secs(3)).put("key:11-brief", "x").unwrap();
    let prepared = store.prepare(Transaction::new().then(Op::put("key:11-prepared", "x"))).unwrap().id;
    let (directory, saved) = (cluster.path("backups"), store.get("key:11").unwrap().values[0].value.clone());
    assert_eq!(json(&cluster, &["backup", "create", text(&directory)])["prepared"][0], prepared.to_string());
    store.put("key:11", "living").unwrap();
    wait_until("an expiry", || store.get("key:11-brief").unwrap().values.is_empty().then_some(()));

    let restore = |more: &[&str]| run(&cluster, &[&["backup", "restore", text(&directory)], more].concat());
    assert!(refusal(restore(&[]), 6).contains("\"bank\" has keys"));
    assert!(refusal(restore(&["-k", "bnak"]), 3).contains("it has default, bank"));
    assert!(refusal(restore(&["-k", "bank", "--as", "default"]), 6).contains("another kind"));
    assert!(refusal(restore(&["--run", "9"]), 1).contains("has no run 9"));
    assert!(refusal(restore(&["-k", "bank", "--as", "old", "--users"]), 2).contains("without --users"));
    // An empty keyspace makes way.
    cluster.create_keyspace("old", Conflict::Lww, Durability::Sync);
    printed(restore(&["-k", "bank", "--prefix", "key:11", "--as", "old"]));
    let old = contents(&cluster, "old");
    assert_eq!((old.len(), &old[&b"key:11"[..]][0].0), (11, &saved));
    assert_eq!(store.get("key:11").unwrap().values[0].value, "living");
    assert_eq!(keyspace_names(&cluster), ["default", "bank", "old"]);
}

#[test]
fn what_clients_write_to_default_before_and_during_a_restore_stays() {
    const KEYS: u64 = 3000;
    let (source, target) = (Cluster::new(1, 1), Cluster::new(3, 3));
    fill(&source, "default", 0..KEYS, 10);
    let (directory, mut expected) = (source.path("backups"), contents(&source, "default"));
    json(&source, &["backup", "create", text(&directory)]);
    let mut store = target.store();
    let mut write = |number: u64| {
        let key = Bytes::from(format!("key:{number}"));
        store.insisting(|store| store.put(&key, "newer")).unwrap();
        expected.insert(key, vec![("newer".into(), None)]);
    };
    write(0);
    assert!(refusal(run(&target, &["backup", "restore", text(&directory)]), 6).contains("--merge"));
    let mut restore = spawn(&target, &["backup", "restore", text(&directory), "--merge"]);
    (1..KEYS).take_while(|_| restore.try_wait().unwrap().is_none()).for_each(write);
    assert!(printed(restore.wait_with_output().unwrap()).contains("were there already"));
    assert!(contents(&target, "default") == expected);
}

#[test]
fn a_merge_says_that_default_does_not_get_the_saved_settings() {
    let cluster = Cluster::new(1, 1);
    let directory = cluster.path("backups");
    json(&cluster, &["backup", "create", text(&directory)]);
    let merge = || refusal(run(&cluster, &["backup", "restore", text(&directory), "--merge"]), 0);
    assert!(!merge().contains("keeps its settings"));
    let settings = KeyspaceSettings { durability: Durability::Os, ..KeyspaceSettings::majority(1) };
    cluster.store().set_keyspace("default", settings).unwrap();
    assert!(merge().contains("keeps its settings"));
}

#[test]
fn an_empty_keyspace_that_makes_way_is_kept_while_a_node_does_not_know_of_that() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create_keyspace("carts", Conflict::Lww, Durability::Os);
    fill(&cluster, "default", 0..10, 10);
    let directory = cluster.path("backups");
    json(&cluster, &["backup", "create", text(&directory)]);
    cluster.nodes[2].kill();
    cluster.settle();
    let said =
        refusal(run(&cluster, &["backup", "restore", text(&directory), "-k", "default", "--as", "carts"]), 0);
    assert!(said.contains("kept as \"carts.replaced\""), "{said}");
    cluster.settle();
    assert_eq!(keyspace_names(&cluster), ["default", "carts.replaced", "carts"]);
}

#[test]
fn a_key_with_more_siblings_than_clients_can_write_is_named() {
    let cluster = Cluster::new(1, 1);
    cluster.create_keyspace("carts", Conflict::Siblings, Durability::Os);
    fill(&cluster, "carts", 0..3, 10);
    let crowd = |entry: &mut Entry| {
        if entry.key == "key:1" {
            entry.values = vec![entry.values[0].clone(); SIBLINGS_MAX + 1];
            entry.values.iter_mut().enumerate().for_each(|(at, it)| it.bytes = at.to_string().into());
        }
    };
    let file = edited(&cluster, |_| (), crowd);
    let said = refusal(run(&cluster, &["backup", "restore", text(&file), "-k", "carts", "--as", "old"]), 6);
    assert!(said.contains("lack some:\n  \"key:1\" in old"), "{said}");
    let siblings = Vec::from_iter(contents(&cluster, "old").values().map(Vec::len));
    assert_eq!(siblings, [1, SIBLINGS_MAX, 1]);
}

#[test]
fn no_version_goes_back_in_a_cluster_whose_clocks_are_behind() {
    const HOUR_MS: u64 = 3_600_000;
    let cluster = Cluster::new(1, 1);
    cluster.create_strong("bank", Durability::Os);
    fill(&cluster, "bank", 0..3, 10);
    let restore = |file: PathBuf| {
        refusal(run(&cluster, &["backup", "restore", text(&file), "-k", "bank", "--as", "old"]), 1)
    };
    let said = restore(edited(&cluster, |head| head.at.0 += HOUR_MS, |_| ()));
    assert!(said.contains("versions would go back") && said.contains("Nothing was written"), "{said}");
    let said = restore(edited(&cluster, |_| (), |entry| entry.values[0].version += HOUR_MS << 16));
    assert!(said.contains("its version would go back") && said.contains("No keyspace is half"), "{said}");
    assert_eq!(keyspace_names(&cluster), ["default", "bank"]);
}

#[test]
fn only_a_hidden_keyspace_takes_stored_values_and_a_second_restore_leaves_it_alone() {
    let cluster = Cluster::new(1, 1);
    ["bank", "old.restoring"].into_iter().for_each(|name| cluster.create_strong(name, Durability::Os));
    let action = Action::Restore { kind: 0, value: Bytes::from("stored"), version: 1 };
    let command = Command::new(Condition::Always, action.clone());
    let (mut bank, mut hidden) = (cluster.store_in("bank", 0), cluster.store_in("old.restoring", 0));
    bank.put("key", "living").unwrap();
    assert_eq!(bank.execute("key", &command).unwrap_err().kind, ErrorKind::Usage);
    let mut op = Op::put("key", "");
    op.action = Some(action);
    assert_eq!(hidden.commit(Transaction::new().then(op)).unwrap_err().kind, ErrorKind::Usage);
    hidden.execute("key", &command).unwrap();

    let directory = cluster.path("backups");
    assert_eq!(json(&cluster, &["backup", "create", text(&directory)])["keys"], 1);
    let said =
        refusal(run(&cluster, &["backup", "restore", text(&directory), "-k", "bank", "--as", "old"]), 6);
    assert!(said.contains("`gtstore keyspace delete old.restoring`"), "{said}");
    assert_eq!(hidden.get("key").unwrap().values[0].value, "stored");
}

#[test(story)]
fn a_stream_is_restored_whole_or_not_at_all() {
    let (source, target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    source.create_strong("bank", Durability::Os);
    ["default", "bank"].into_iter().for_each(|keyspace| fill(&source, keyspace, 0..1000, 400));
    let stream = run(&source, &["backup", "create", "-"]).stdout;
    let restore = |bytes: &[u8]| {
        let mut child = spawn(&target, &["backup", "restore", "-"]);
        child.stdin.take().unwrap().write_all(bytes).unwrap();
        child.wait_with_output().unwrap()
    };
    let mut flipped = stream.clone();
    flipped[stream.len() * 3 / 4] ^= 1;
    for (bytes, why) in [
        (&flipped[..], "standard input is damaged: the block at byte"),
        (&stream[..stream.len() - 1], "standard input is cut off"),
        (b"", "standard input is empty"),
        (b"{\"key\": \"a\", \"value\": \"an export\"}", "standard input is not a backup"),
    ] {
        let said = refusal(restore(bytes), 1);
        assert!(said.contains(why) && said.contains("Nothing was written"), "{said}");
        assert!(keyspace_names(&target) == ["default"] && contents(&target, "default").is_empty());
    }
    printed(restore(&stream));
    assert!(["default", "bank"].into_iter().all(|name| contents(&target, name) == contents(&source, name)));
}

#[test]
fn a_node_with_a_full_disk_ends_a_restore_and_keeps_what_it_had() {
    let Some(disk) = SmallDisk::tmpfs(24 << 20) else { return };
    let (source, mut target) = (Cluster::new(1, 1), Cluster::new(0, 1));
    source.create_strong("bank", Durability::Os);
    fill(&source, "bank", 0..60, 500_000);
    json(&source, &["backup", "create", text(&source.path("backups"))]);
    target.add_node_in(&disk.node_dir(), &[]);
    target.settle();
    target.store().put("kept", "value").unwrap();
    let output = run(&target, &["backup", "restore", text(&source.path("backups"))]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && said.contains("disk") && said.contains("No keyspace is half"),
        "{output:?}"
    );
    assert_eq!(
        (keyspace_names(&target), contents(&target, "default").len()),
        (vec!["default".to_owned()], 1)
    );
}

#[test]
fn keys_that_were_deleted_a_moment_ago_come_back_into_default() {
    let cluster = Cluster::new(3, 3);
    let directory = cluster.path("backups");
    fill(&cluster, "default", 0..20, 10);
    let saved = contents(&cluster, "default");
    json(&cluster, &["backup", "create", text(&directory)]);
    for (deletion, options) in [(&["del", "key:7"][..], &["--merge"][..]), (&["del", "--all", "--yes"], &[])]
    {
        printed(run(&cluster, deletion));
        json(&cluster, &[&["backup", "restore", text(&directory)], options].concat());
        assert!(contents(&cluster, "default") == saved, "after {deletion:?}");
    }
}
