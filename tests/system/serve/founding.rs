//! A cluster is founded exactly once, and a machine that cannot join one says why.

use super::{GTSTORE, Machines};
use crate::common::wait_until;
use std::process::Command;

#[test(story)]
fn three_machines_make_a_secure_cluster_in_any_order_of_starts_and_of_names() {
    let mut machines = Machines::new();
    for (number, peers) in [(3, [3, 1, 2]), (2, [2, 3, 1]), (1, [1, 3, 2])] {
        machines.peers = peers.into();
        machines.start(number, &[]);
    }
    (1..=3).for_each(|number| machines.await_ready(number));
    assert!((2..=3).all(|number| machines.cluster_id(number) == machines.cluster_id(1)));
    let said = machines.get(2).said.clone();
    assert_eq!(said.after("Sentinels").trim(), [1, 2, 3].map(|number| machines.redis_addr(number)).join(","));
    assert_eq!(
        said.after("Redis URL").trim(),
        format!("redis://default:PASSWORD@{}", machines.redis_addr(2))
    );
    said.after("Redis writes wait for the disk");
    assert_eq!(std::fs::read_to_string(said.after("CA file").trim()).unwrap(), machines.ask("certs ca"));
    assert_eq!(machines.redis(1).ask("SET greeting hello"), "OK");
    assert_eq!(machines.ask("get greeting -k redis-0 -o plain"), "hello\n");

    let login = said.after("the token from: gtstore ");
    let token = Command::new(GTSTORE).args(login.split(' ')).output().unwrap();
    assert!(token.stdout.starts_with(b"gts_"), "{token:?}");
    let stranger =
        Command::new(GTSTORE).args(["--tls", "off", "-m", &machines.addr(1), "status"]).output().unwrap();
    assert!(!stranger.status.success());
    // A row for each server, and none for the commands that have logged in with the key.
    wait_until("six certificates", || {
        (machines.ask("certs list -o plain").lines().count() == 6).then_some(())
    });
}

#[test]
fn a_missing_peer_another_key_and_another_list_are_each_named_and_nothing_is_founded() {
    let mut machines = Machines::new();
    machines.start(1, &[]);
    machines.await_log(1, &format!("{} does not answer", machines.addr(2)));

    machines.peers = vec![2, 3, 4];
    machines.start(2, &[]);
    machines.start(3, &[]);
    machines.await_log(1, &format!("{} has --peers {}", machines.addr(2), machines.addrs(&[2, 3, 4])));

    machines.new_key();
    machines.start(4, &[]);
    machines.await_log(2, &format!("{} has another cluster key", machines.addr(4)));
    machines.await_log(4, &format!("{} has another cluster key", machines.addr(2)));
    assert!(!machines.has_founded());
}

#[test]
fn one_machine_grows_into_three_with_three_copies() {
    let mut machines = Machines::new();
    machines.peers.clear();
    // The machine with the data is not the first of the peers, which would found a new cluster.
    machines.start_all(&[2]);
    assert!(machines.get(2).said.after("Ready: ").contains("one copy"));
    assert_eq!(machines.redis(2).ask("SET greeting hello"), "OK");
    let cluster = machines.cluster_id(2);

    machines.peers = vec![1, 2, 3];
    machines.start(1, &[]);
    machines.start(3, &[]);
    machines.await_log(1, &format!("{} runs without peers. Restart it with --peers", machines.addr(2)));
    machines.stop(2);
    machines.start_all(&[2]);
    machines.await_log(2, "every key has 3 copies");
    machines.await_healthy(3);
    assert_eq!(machines.ask("cluster managers -o plain").lines().count(), 3);
    assert!(machines.cluster_id(1) == cluster && !machines.has_founded());

    machines.kill(&[2]);
    wait_until("the key without its first machine", || {
        (machines.redis(1).ask("GET greeting") == r#""hello""#).then_some(())
    });
}

#[test]
fn machines_that_each_have_founded_a_cluster_alone_are_not_merged() {
    let mut machines = Machines::new();
    machines.peers.clear();
    machines.start_all(&[1, 2]);
    for number in [1, 2] {
        assert_eq!(machines.redis(number).ask(&format!("SET mine {number}")), "OK");
        machines.stop(number);
    }
    machines.peers = vec![1, 2, 3];
    machines.start_all(&[1, 2]);
    machines.await_log(1, &format!("{} has the data of another cluster", machines.addr(2)));
    assert_eq!([1, 2].map(|number| machines.redis(number).ask("GET mine")), [r#""1""#, r#""2""#]);
}

#[test]
fn a_changed_key_is_refused_until_the_certificates_are_removed_and_the_data_stays() {
    let mut machines = Machines::three();
    assert_eq!(machines.redis(1).ask("SET greeting hello"), "OK");
    (1..=3).for_each(|number| machines.stop(number));
    machines.new_key();
    assert_eq!(machines.start(1, &[]).wait().code(), Some(1));
    machines.await_log(1, "was made with another cluster key");
    machines.running.clear();

    (1..=3).for_each(|number| std::fs::remove_dir_all(machines.data_dir(number).join("tls")).unwrap());
    machines.start_all(&[1, 2, 3]);
    assert_eq!(machines.redis(3).ask("GET greeting"), r#""hello""#);
    machines.await_healthy(3);
}
