//! `gtstore import` of files that have several databases of Redis.

use super::client::Client;
use super::files::{run, says};
use crate::common::cluster::Cluster;
use crate::common::secure::text;
use std::process::Command;

/// A snapshot without a checksum. Database 0 has `k=zero` and over a megabyte more, and database 3 has `k=three`.
fn snapshot() -> Vec<u8> {
    let mut bytes = b"REDIS0009\xfe\0\0\x01k\x04zero".to_vec();
    for key in b'a'..=b'c' {
        bytes.extend([0, 1, key, 0x80].into_iter().chain(500_000_u32.to_be_bytes()));
        // Without line ends, the first 8 MiB of a pipe would be held in memory.
        bytes.extend(vec![b'\n'; 500_000]);
    }
    [&bytes[..], b"\xfe\x03\0\x01k\x05three\xff", &[0; 8]].concat()
}

/// Imports the compressed snapshot from a pipe.
fn import_piped(cluster: &Cluster, options: &str) -> (i32, String) {
    let file = cluster.path("dump.rdb");
    std::fs::write(&file, snapshot()).unwrap();
    let line = format!("gzip -c {} | \"$0\" -m {} import - {options}", text(&file), cluster.manager.addr());
    let output = Command::new("sh").args(["-c", &line, env!("CARGO_BIN_EXE_gtstore")]).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into())
}

#[test(story)]
fn each_database_of_a_snapshot_goes_into_its_own_keyspace() {
    let mut cluster = Cluster::new(1, 1);
    let (code, said) = import_piped(&cluster, "");
    assert!(code == 0 && said.contains("imported 5 values") && !said.contains("repeats"), "{said}");
    let mut client = Client::of(&mut cluster.nodes[0]);
    let answers = ["GET k", "DBSIZE", "SELECT 3", "GET k", "DBSIZE"].map(|line| client.ask(line));
    assert_eq!(answers, ["\"zero\"", "4", "OK", "\"three\"", "1"]);
    assert_eq!(run(&cluster, &["get", "k"], "").0, 3);
}

#[test]
fn databases_go_into_one_keyspace_only_if_they_are_merged_or_one_is_picked() {
    let cluster = Cluster::new(1, 1);
    says(import_piped(&cluster, "-k default"), 2, "nothing of standard input was imported");
    says(import_piped(&cluster, "-k default --database 1"), 2, "no key in database 1, only in 0, 3");
    says(import_piped(&cluster, "-k default --database all"), 2, "leave out -k");
    let (file, commands) = (cluster.path("commands"), "SET k 0\nSELECT 1\nSET k 1\n");
    std::fs::write(&file, commands).unwrap();
    says(run(&cluster, &["import", text(&file), "-k", "default"], ""), 2, "databases 0, 1");
    assert_eq!(run(&cluster, &["get", "k"], "").0, 3);
    // A pipe of commands is checked first only if it ends within half a second. Otherwise its first key is stored.
    says(run(&cluster, &["import", "-", "-k", "default"], commands), 2, "databases 0, 1");

    says(import_piped(&cluster, "-k default --database 0"), 0, "imported 4 values");
    says(run(&cluster, &["get", "k"], ""), 0, "zero");
    says(import_piped(&cluster, "--merge-databases"), 2, "name one with -k");
    says(import_piped(&cluster, "-k default --merge-databases"), 0, "1 record repeats an earlier key");
    says(run(&cluster, &["get", "k"], ""), 0, "three");
}

#[test]
fn the_databases_of_several_files_are_known_before_anything_is_stored() {
    let cluster = Cluster::new(1, 1);
    let [first, second] = [0_u8, 3].map(|database| {
        let file = cluster.path(&format!("dump{database}.rdb"));
        let parts: [&[u8]; 5] =
            [b"REDIS0009\xfe", &[database], b"\0\x01k\x03db", &[b'0' + database, 0xff], &[0; 8]];
        std::fs::write(&file, parts.concat()).unwrap();
        file
    });
    let manager = cluster.manager.addr();
    let import = ["-m", &manager, "import", text(&first), text(&second), "-k", "default"];
    says(run(&cluster, &import, ""), 2, "databases 0, 3");
    says(run(&cluster, &import[..5], ""), 0, "imported 2 values");
    assert_eq!(run(&cluster, &["get", "k"], "").0, 3);
    says(run(&cluster, &["-k", "redis-0", "get", "k"], ""), 0, "db0");
    says(run(&cluster, &["-k", "redis-3", "get", "k"], ""), 0, "db3");
}

#[test]
fn databases_above_15_are_imported_selected_counted_and_flushed() {
    let Some(redis) = super::moving::Redis::start(&["--databases", "300"]) else { return };
    super::moving::write(
        &mut redis.client(),
        "SELECT 20|SET k twenty|SELECT 255|SET k last|SELECT 256|SET k named",
    );
    let mut cluster = Cluster::new(1, 1);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(client.ask("CONFIG GET databases"), r#"["databases", "16"]"#);
    let (code, said) = super::moving::run(&cluster, &["import", &redis.url()]);
    assert!(code == 0 && said.matches("SELECT").count() == 2 && said.contains("SELECT redis-256"), "{said}");
    cluster.await_table();
    for (database, value) in [("redis-256", "named"), ("255", "last"), ("20", "twenty")] {
        assert_eq!([client.ask(&format!("SELECT {database}")), client.run("GET k").text()], ["OK", value]);
    }
    assert!(client.ask("CLIENT INFO").contains(" db=20 "));
    assert!(client.ask("INFO keyspace").contains("db255:keys=1,"));
    assert_eq!(client.ask("CONFIG GET databases"), r#"["databases", "256"]"#);
    let replies = ["SELECT 100", "SET k new", "FLUSHALL", "DBSIZE", "SELECT 255", "DBSIZE", "SELECT 256"];
    assert_eq!(
        replies.map(|it| client.ask(it)),
        ["OK", "OK", "OK", "0", "OK", "0", "-ERR DB index is out of range"]
    );
}

#[test]
fn databases_above_15_and_values_above_16_mib_wait_until_an_upgrade_is_finished() {
    let mut cluster = Cluster::at_old_level(1, 1);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(client.ask("SET k v"), "OK");
    assert!(client.ask("SELECT 16").contains("needs level 12"));
    let raise = ["keyspace", "set", "redis-0", "--max-value-bytes", "17MiB"];
    let (code, said) = super::moving::run(&cluster, &raise);
    assert!(code != 0 && said.contains("needs level 12"), "{said}");
}
