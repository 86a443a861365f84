//! `security password` and `dev --redis-password`.

use super::json;
use crate::common::cluster::Cluster;
use crate::common::secure::{complaint, gtstore, printed};
use crate::common::wait_until;
use crate::redis::client::Client;
use std::process::Output;

const ODD: &str = r#"+a "b' \@${c} "#;

fn set(cluster: &Cluster, options: &[&str], input: &str) -> Output {
    cluster.run_as(
        &cluster.admin(),
        &[&["security", "password", "--password-stdin"], options].concat(),
        input,
    )
}

fn warnings(output: &Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn one_command_gives_redis_clients_a_password_with_scripts_and_notifications() {
    let mut cluster = Cluster::secure(1, 1);
    assert!(warnings(&set(&cluster, &[], &format!("{ODD}\r\n"))).contains("without TLS"));
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert!(client.ask("GET k").starts_with("-NOAUTH"));
    assert!(client.ask("AUTH guessing").starts_with("-WRONGPASS"));
    assert_eq!(client.call(&["AUTH", ODD]).unwrap().to_string(), "OK");
    wait_until("database 0", || (client.ask("SET k 1") == "OK").then_some(()));
    assert_eq!(client.call(&["EVAL", "return redis.call('incr', 'k')", "0"]).unwrap().to_string(), "2");
    assert_eq!([client.ask("CONFIG SET notify-keyspace-events Ex"), client.ask("PUBLISH a b")], ["OK", "0"]);
    assert!(client.ask("CONFIG SET notify-keyspace-events Ex slowlog-max-len 1").starts_with("-NOPERM"));

    // A new password ends the old logins, and leaves the user's rights alone.
    cluster.ok(&["user", "set", "default", "--write", "none"]);
    assert!(warnings(&set(&cluster, &[], "the-second\n")).contains("lacks these: write *"));
    assert!(client.call(&["GET", "k"]).map_or(true, |reply| reply.to_string().starts_with("-NOAUTH")));
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!([client.ask("AUTH the-second"), client.ask("GET k")], ["OK", r#""2""#]);
    assert!(client.ask("CONFIG SET notify-keyspace-events K").ends_with("write redis-0/*"));

    assert!(!warnings(&set(&cluster, &["--require-tls", "--yes"], "the-third\n")).contains("may now log in"));
    let refusal = Client::of(&mut cluster.nodes[0]).call(&["AUTH", "the-third"]);
    assert!(refusal.map_or(true, |reply| reply.to_string().contains("TLS")));
}

#[test]
fn nothing_changes_without_a_good_password_or_while_clients_would_be_cut_off() {
    let mut cluster = Cluster::mixed(1, 1);
    let said = complaint(cluster.run(&["security", "password", "on-the-command-line"]));
    assert!(said.contains("--password-stdin") && !said.contains("on-the-command-line"), "{said}");
    assert!(complaint(cluster.run(&["security", "password"])).contains("--password-stdin"));
    assert!(complaint(set(&cluster, &[], "short\n")).contains("at least 8 characters"));
    let mut anonymous = Client::of(&mut cluster.nodes[0]);
    anonymous.ask("GET k");
    assert!(complaint(set(&cluster, &[], "long enough\n")).contains("127.0.0.1 (redis): no login"));
    assert_eq!(json(&cluster, &["user", "list"]).as_array().unwrap().len(), 1);

    warnings(&set(&cluster, &["--yes"], "long enough\n"));
    assert!(Client::of(&mut cluster.nodes[0]).ask("GET k").starts_with("-NOAUTH"));
}

#[test]
fn dev_takes_the_password_from_the_first_line_of_its_input() {
    let args = ["dev", "--any-ports", "--nodes", "1", "--redis-password"];
    let said = printed(gtstore(&[], &args, "not a command\nuser list -o plain\nsecurity status\n"));
    for wanted in ["--askpass", "default\tyes\tscripts", "may do so without TLS"] {
        assert!(said.contains(wanted) && !said.contains("not a command"), "{wanted}: {said}");
    }
}
