//! Backups and restores, by the command line and against real processes.

mod bank;
mod files;
mod losses;
mod restore;
mod secure;

use crate::common::cluster::Cluster;
use crate::common::secure::{gtstore, printed, text};
use gtstore::client::{Bytes, WallMs};
use gtstore_engine::testing::Rng;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

/// Each key's values with their expiries.
type Contents = BTreeMap<Bytes, Vec<(Bytes, Option<WallMs>)>>;

fn run(cluster: &Cluster, args: &[&str]) -> Output {
    gtstore(&[], &[&["--manager", &cluster.manager.addr()], args].concat(), "")
}

/// The JSON that a command prints, which must succeed.
#[track_caller]
fn json(cluster: &Cluster, args: &[&str]) -> Value {
    serde_json::from_str(&printed(run(cluster, &[args, &["-o", "json"]].concat()))).unwrap()
}

/// Starts a command whose three streams are pipes.
fn spawn(cluster: &Cluster, args: &[&str]) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_gtstore"));
    command
        .args(["--manager", &cluster.manager.addr()])
        .args(args)
        .env_clear()
        .env("GTSTORE_CONFIG", "/nonexistent");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// The standard error of a command that must have ended with this code.
#[track_caller]
fn refusal(output: Output, code: i32) -> String {
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// Runs a command that needs no cluster.
fn offline(command: &str, directory: &Path, more: &[&str]) -> Output {
    gtstore(&[], &[&["backup", command, text(directory)], more].concat(), "")
}

fn files_in(directory: &Path) -> Vec<String> {
    let names =
        std::fs::read_dir(directory).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<String> = names.collect();
    names.sort();
    names
}

/// Writes keys whose values hardly compress.
fn fill(cluster: &Cluster, keyspace: &str, keys: std::ops::Range<u64>, value_bytes: usize) {
    let value = |key: u64| {
        let mut rng = Rng::new(key);
        let words: Vec<[u8; 8]> = (0..value_bytes.div_ceil(8)).map(|_| rng.any().to_le_bytes()).collect();
        words.as_flattened()[..value_bytes].to_vec()
    };
    let written = cluster
        .store_in(keyspace, 0)
        .insisting(|it| it.put_many(keys.map(|at| (format!("key:{at}"), value(at)))));
    assert_eq!(written.into_iter().find_map(Result::err), None);
}

/// The keys of a keyspace that are no collections.
fn contents(cluster: &Cluster, keyspace: &str) -> Contents {
    let mut store = cluster.store_in(keyspace, 0);
    let keys = store.keys("").unwrap().map(|listed| listed.unwrap().key);
    let keys: Vec<Bytes> = keys.filter(|key| !key.starts_with(b"redis:")).collect();
    let values = store.insisting(|store| store.get_many(&keys)).into_iter().map(|entry| {
        let mut values: Vec<_> = entry.unwrap().values.into_iter().map(|it| (it.value, it.expiry)).collect();
        values.sort();
        values
    });
    keys.iter().cloned().zip(values).collect()
}

fn keyspace_names(cluster: &Cluster) -> Vec<String> {
    cluster.store().keyspaces().unwrap().into_iter().map(|keyspace| keyspace.name).collect()
}
