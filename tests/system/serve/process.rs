//! `serve` as a supervisor: its servers, its signals, its settings and its secrets.

use super::{GTSTORE, Machines, PASSWORD, await_end, servers_of};
use crate::common::wait_until;
use crate::redis::client::Client;
use std::fs;
use std::net::TcpListener;
use std::process::Command;

fn one(more: &[&str]) -> Machines {
    let mut machines = Machines::new();
    machines.peers.clear();
    machines.start(1, more);
    machines.await_ready(1);
    machines
}

fn kill(pid: &str) {
    assert!(Command::new("kill").args(["-KILL", pid]).status().unwrap().success());
}

#[test(story)]
fn a_server_that_dies_is_restarted_and_none_outlives_the_command() {
    let mut machines = one(&[]);
    assert_eq!(machines.redis(1).ask("SET greeting hello"), "OK");
    servers_of(machines.get(1)).iter().for_each(|pid| kill(pid));
    machines.await_log(1, "the manager has ended (signal: 9");
    machines.await_log(1, "the node has ended (signal: 9");
    wait_until("the key", || {
        (machines.gtstore("get greeting -k redis-0 -o plain").stdout == b"hello\n").then_some(())
    });

    let servers = servers_of(machines.get(1));
    assert_eq!(servers.len(), 2);
    machines.running.clear();
    machines.start_all(&[1]);
    await_end(&servers);
    assert_eq!(machines.redis(1).ask("GET greeting"), r#""hello""#);

    let logged = machines.get(1).logged.clone();
    machines.stop(1);
    let stopping =
        wait_until("both stops", || Some(logged.with("stopping: ")).filter(|lines| lines.len() == 2));
    assert!(stopping[0].starts_with("node: ") && stopping[1].starts_with("manager: "), "{stopping:?}");
}

#[test]
fn a_server_that_cannot_start_is_tried_ever_more_slowly_while_the_other_runs() {
    let mut machines = one(&[]);
    let (table, servers) = (machines.data_dir(1).join("manager/table"), servers_of(machines.get(1)));
    assert_eq!(machines.redis(1).ask("SET greeting hello"), "OK");
    let intact = fs::read(&table).unwrap();
    fs::write(&table, "damaged").unwrap();
    kill(&servers[0]);
    machines.await_log(1, "it is started again in 0.8 s");
    assert_eq!(machines.redis(1).ask("GET greeting"), r#""hello""#);
    fs::write(&table, intact).unwrap();
    wait_until("the manager", || machines.gtstore("keyspace create later").status.success().then_some(()));
    assert_eq!(servers_of(machines.get(1))[1], servers[1]);
}

#[test]
fn a_second_signal_kills_both_servers() {
    let mut machines = one(&[]);
    let servers = servers_of(machines.get(1));
    // The pause makes both signals arrive before the servers can stop in order.
    for signal in ["STOP", "TERM", "INT", "CONT"] {
        machines.get(1).signal(signal);
    }
    assert_eq!(machines.get(1).wait().code(), Some(130));
    await_end(&servers);
}

#[test]
fn secrets_follow_changed_files_and_an_unchanged_or_outdated_one_changes_nothing() {
    let mut machines = Machines::three();
    let (file, mut client) = (machines.path("token"), machines.redis(2));
    let tokens = ["0123456789abcdef", "fedcba9876543210"].map(|digits| format!("gts_{}", digits.repeat(4)));
    let log_in = |machines: &Machines, secret: &str| {
        Client::connect(&machines.redis_addr(3)).unwrap().ask(&format!("AUTH {secret}")) == "OK"
    };
    for token in &tokens {
        fs::write(&file, format!("{token}\r\n")).unwrap();
        machines.stop(1);
        machines.start(1, &["--monitor-token-file", &file]);
        machines.await_ready(1);
        wait_until("the token", || log_in(&machines, token).then_some(()));
    }
    wait_until("the end of the first token", || (!log_in(&machines, &tokens[0])).then_some(()));
    assert_eq!(client.ask("PING"), "PONG");

    fs::write(machines.path("password"), "another-password").unwrap();
    machines.stop(1);
    machines.start_all(&[1]);
    wait_until("the new password", || log_in(&machines, "another-password").then_some(()));
    assert!(!log_in(&machines, PASSWORD));
    let logged = machines.get(1).logged.with("").concat() + &machines.get(1).said.with("").concat();
    assert!(!logged.contains("another-password"));

    // Machine 2 has not been restarted since its files changed, and both secrets have been revoked by now.
    let listed = machines.ask("token list -o plain");
    machines.ask(&format!("token revoke {}", listed.split_whitespace().next().unwrap()));
    machines.ask("user drop default");
    machines.stop(2);
    machines.start(2, &["--monitor-token-file", &file]);
    machines.await_ready(2);
    machines.await_log(2, "--redis-password-file is outdated");
    assert!(!log_in(&machines, "another-password") && !log_in(&machines, &tokens[1]));
}

#[test]
fn both_servers_take_their_settings_from_one_file_and_reload_it() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("serve.toml");
    fs::write(
        &file,
        "advertise-clients = '127.0.0.1:1'\nmonitor-token-file = 'token'\nzone = 'east'\nevict-after = '1h'",
    )
    .unwrap();
    fs::write(dir.path().join("token"), format!("gts_{}", "a".repeat(64))).unwrap();
    let mut machines = one(&["--config", file.to_str().unwrap()]);
    assert!(machines.ask("status -o plain").contains("east"));
    fs::write(&file, "zone = 'east'\nevict-after = '2h'\nhint-bytes = '1MiB'").unwrap();
    machines.get(1).signal("HUP");
    machines.await_log(1, "evict-after is now 7200");
    machines.await_log(1, "hint-bytes is now \"1MiB\"");
}

#[test]
fn what_cannot_work_is_refused_with_its_remedy_before_anything_is_written() {
    let mut machines = Machines::new();
    let refusal = |machines: &Machines, more: &[&str]| {
        let output = Command::new(GTSTORE).args(machines.args(1)).args(more).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
    };
    let password = machines.path("password");
    for (more, said) in [
        (&["--sentinel-login", "off"][..], "needs --sentinel"),
        (&["--min-nodes", "1", "--rep", "3"], "fewer than the 3 copies"),
        (&["--monitor-token-file", &password], "holds no token"),
        (&["--tls", "tls"], "Unrecognized option"),
    ] {
        let (code, text) = refusal(&machines, more);
        assert!(code == 2 && text.contains(said) && !text.contains(PASSWORD), "{more:?}: {code} {text}");
    }
    fs::write(machines.path("key"), "").unwrap();
    assert!(matches!(refusal(&machines, &[]), (2, text) if text.contains("gtstore certs key")));
    assert!(!machines.data_dir(1).exists());
    machines.new_key();

    let taken = TcpListener::bind(machines.redis_addr(1)).unwrap();
    assert!(matches!(refusal(&machines, &[]), (1, text) if text.contains("another program listens")));
    drop(taken);
    fs::create_dir(machines.data_dir(1).join("storage-7401")).unwrap();
    assert!(matches!(refusal(&machines, &[]), (1, text) if text.contains("started in another way")));
    assert_eq!(fs::read_dir(machines.data_dir(1)).unwrap().count(), 1);
    fs::rename(machines.data_dir(1).join("storage-7401"), machines.data_dir(1).join("manager")).unwrap();
    assert!(matches!(refusal(&machines, &[]), (1, text) if text.contains("started in another way")));
    machines.wipe(1);
    machines.start(1, &[]).logged.after("listening on");
    assert!(matches!(refusal(&machines, &[]), (1, text) if text.contains("another 'gtstore serve' runs")));
}

#[test]
fn the_command_keeps_none_of_the_memory_that_a_new_password_is_hashed_in() {
    let mut machines = one(&[]);
    machines.stop(1);
    fs::write(machines.path("password"), "another-password").unwrap();
    machines.start_all(&[1]);
    let status = fs::read_to_string(format!("/proc/{}/status", machines.get(1).pid())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    let resident_kib: u32 = line.trim_end_matches("kB").trim().parse().unwrap();
    assert!(resident_kib < 16 * 1024, "{resident_kib} KiB, and a hash takes 19 MiB");
}
