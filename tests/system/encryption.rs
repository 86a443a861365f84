//! TLS between real processes, with our own clients and with those of other projects.

use crate::common::cluster::Cluster;
use crate::common::installed;
use crate::common::secure::{complaint, gtstore, printed, text};
use gtstore::client::{Credentials, Durability, ErrorKind, SharedStore, Store, StoreOptions};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// A closed cluster, a token of the user `ann`, and a folder with only the authority.
fn with_token(nodes: usize) -> (Cluster, String, PathBuf) {
    let cluster = Cluster::secure(nodes, nodes);
    cluster.ok(&["user", "add", "ann", "--read", "*/*", "--write", "*/*"]);
    let (token, trust) = (cluster.ok(&["token", "create", "ann"]), cluster.path("trust"));
    fs::create_dir(&trust).unwrap();
    fs::copy(cluster.admin().join("ca.pem"), trust.join("ca.pem")).unwrap();
    (cluster, token, trust)
}

/// Many records long, and more than a socket takes at once.
fn large() -> String {
    (0..120_000).map(|at| format!("{at:07},")).collect()
}

#[test(story)]
fn the_library_logs_in_with_every_store_that_it_makes() {
    let (cluster, token, trust) = with_token(3);
    cluster.create_strong("locks", Durability::Os);
    let (addr, trusting) = (cluster.manager.addr(), Credentials::from_dir(trust).unwrap());
    let options = StoreOptions { keyspace: "locks".to_owned(), ..StoreOptions::new(&addr) };
    let shared = SharedStore::open_with(options, trusting.clone().with_token(&token)).unwrap();
    // The first store is in use, so the put gets a second one. The lock has a third.
    shared
        .with(|store| shared.put("k", large()).and(store.lock("l", Duration::from_secs(30))?.release()))
        .unwrap();
    assert!(shared.get("k").unwrap().value().is_some_and(|value| *value == large()));

    let wrong = Store::connect_with(&addr, trusting.with_token("guess")).unwrap_err();
    assert_eq!(wrong.kind, ErrorKind::Refused, "{wrong}");
    let bare = Store::connect_with(&addr, Credentials::default().with_token(token)).unwrap_err();
    assert_eq!(bare.kind, ErrorKind::Usage, "{bare}");
}

#[test]
fn the_command_line_and_the_load_generator_take_their_login_from_the_configuration() {
    let (cluster, token, trust) = with_token(1);
    let (file, env) = (trust.join("config.toml"), [("GTSTORE_CONFIG", text(&trust))]);
    fs::write(&file, format!("manager = {:?}\ntls = '.'\ntoken = {token:?}\n", cluster.manager.addr()))
        .unwrap();
    fs::set_permissions(&file, PermissionsExt::from_mode(0o644)).unwrap();
    assert!(complaint(gtstore(&env, &["whoami"], "")).contains("chmod 600"));
    fs::set_permissions(&file, PermissionsExt::from_mode(0o600)).unwrap();

    assert!(printed(gtstore(&env, &["whoami"], "")).contains("ann"));
    assert!(printed(gtstore(&env, &["--tls", text(&cluster.admin()), "whoami"], "")).contains("admin"));
    assert!(complaint(gtstore(&env, &["--tls", "off", "get", "k"], "")).contains("access denied"));
    assert!(complaint(gtstore(&env, &["--user", "bob", "get", "k"], "")).contains("GTSTORE_PASSWORD"));
    let mut load = Command::new(env!("CARGO_BIN_EXE_gtstore-load"));
    load.env_clear().envs(env).args(["--ops", "200", "--conns", "4", "--pipeline", "8", "--verify"]);
    printed(load.output().unwrap());
}

#[test]
fn curl_and_redis_cli_verify_a_server_by_its_address() {
    let (Some(curl), Some(redis_cli)) = (installed("curl"), installed("redis-cli")) else { return };
    let (mut cluster, token, trust) = with_token(1);
    let (ca, value) = (trust.join("ca.pem"), trust.join("value"));
    fs::write(&value, large()).unwrap();
    let said = &cluster.nodes[0].process().said;
    let (url, redis) = (said.after("HTTP at ") + "v1/kv/k", said.after("Redis protocol at 127.0.0.1:"));
    assert!(url.starts_with("https://"), "{url}");

    for version in ["1.2", "1.3"] {
        let ask = |more: &[&str]| {
            let mut command = Command::new(&curl);
            command.args(["-q", "-fsS", "--noproxy", "*", "--cacert", text(&ca), "--tls-max", version]);
            printed(command.args(["--oauth2-bearer", &token, &url]).args(more).output().unwrap())
        };
        ask(&["--upload-file", text(&value)]);
        assert!(ask(&[]) == large());
    }
    let admin = cluster.admin();
    let ask = |more: &[&str]| {
        let mut command = Command::new(&redis_cli);
        command.args(["-h", "127.0.0.1", "-p", &redis, "--tls", "--cacert", text(&ca)]);
        command.arg("--cert").arg(admin.join("cert.pem")).arg("--key").arg(admin.join("key.pem"));
        printed(command.args(more).stdin(fs::File::open(&value).unwrap()).output().unwrap())
    };
    assert_eq!(ask(&["-x", "set", "k"]), "OK");
    assert!(ask(&["get", "k"]) == large());
}
