//! Users, tokens and modes, with real processes: what the commands print, and that the list outlives every server.

mod browsers;
mod commands;
mod lasting;
mod modes;
mod redis_password;

use crate::common::cluster::Cluster;
use crate::common::secure::gtstore;
use serde_json::Value;
use std::process::Output;

/// Runs a command at one server, with the authority's certificate and these variables.
fn run_at(cluster: &Cluster, addr: &str, login: &[(&str, &str)], args: &[&str], input: &str) -> Output {
    let dir = cluster.path("authority");
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::copy(cluster.tls("manager").join("ca.pem"), dir.join("ca.pem")).unwrap();
    let env = [&[("GTSTORE_MANAGER", addr), ("GTSTORE_TLS", dir.to_str().unwrap())], login].concat();
    gtstore(&env, args, input)
}

/// Whether the server at this address takes a token.
fn admits(cluster: &Cluster, addr: &str, token: &str) -> bool {
    run_at(cluster, addr, &[("GTSTORE_TOKEN", token)], &["whoami"], "").status.success()
}

/// What a command of the administrator prints in JSON.
#[track_caller]
fn json(cluster: &Cluster, args: &[&str]) -> Value {
    serde_json::from_str(&cluster.ok(&[args, &["-o", "json"]].concat())).unwrap()
}

/// Adds a user who may do nothing, and returns a token of it.
fn add_with_token(cluster: &Cluster, name: &str) -> String {
    cluster.ok(&["user", "add", name]);
    cluster.ok(&["token", "create", name])
}
