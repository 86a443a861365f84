//! Machines are lost, wiped and added, and nothing that was acknowledged is lost.

use super::Machines;
use super::writer::Writer;
use crate::common::gate::stopwatch;
use crate::common::{Stop, wait_until};

#[test(busy)]
fn a_writing_client_loses_nothing_through_a_wiped_machine_a_fourth_one_and_a_restart_of_all() {
    let (mut machines, writer, stop) = (Machines::three(), Writer::default(), Stop::default());
    let (cluster, addrs) = (machines.cluster_id(1), [1, 2, 3].map(|number| machines.redis_addr(number)));
    std::thread::scope(|scope| {
        let _guard = stop.guard();
        scope.spawn(|| writer.run(&addrs, &stop));
        let mut step = |what: &str, nodes: usize, change: &dyn Fn(&mut Machines)| {
            writer.await_progress();
            let began = stopwatch();
            change(&mut machines);
            let ready = began.elapsed();
            machines.await_healthy(nodes);
            writer.await_progress();
            let keys = writer.check(&machines, 2);
            println!("{what}: ready after {ready:.1?}; all {keys} acknowledged keys are there");
        };
        // The first peer is the one that founds a cluster.
        step("the first machine is wiped", 3, &|machines| {
            machines.kill(&[1]);
            machines.wipe(1);
            machines.start_all(&[1]);
        });
        step("a fourth joins", 4, &|machines| machines.start_all(&[4]));
        step("all are killed at once", 4, &|machines| {
            machines.kill(&[1, 2, 3, 4]);
            machines.start_all(&[1, 2, 3, 4]);
        });
    });
    assert!((1..=4).all(|number| machines.cluster_id(number) == cluster));
    assert!(!machines.data_dir(4).join("manager").exists());
}

#[test]
fn two_wiped_machines_found_nothing_and_the_survivor_can_go_on_alone() {
    let mut machines = Machines::three();
    assert_eq!(machines.redis(3).ask("SET greeting hello"), "OK");
    let cluster = machines.cluster_id(3);
    machines.ask("repair");
    machines.kill(&[1, 2, 3]);
    let files = |machines: &Machines| {
        ["manager/table", "node/table"].map(|file| std::fs::read(machines.data_dir(3).join(file)).unwrap())
    };
    let before = files(&machines);
    for number in [1, 2] {
        machines.wipe(number);
        machines.start(number, &[]);
    }
    machines.await_log(1, &format!("{} does not answer", machines.addr(3)));
    machines.start(3, &[]);
    let advice = format!("restart {} once with --alone", machines.addr(3));
    (1..=3).for_each(|number| machines.await_log(number, &advice));
    assert!(!machines.has_founded() && files(&machines) == before);

    machines.stop(3);
    machines.start(3, &["--alone"]);
    let managers = || String::from_utf8(machines.gtstore("cluster managers -o plain").stdout).unwrap();
    wait_until("three managers", || (managers().matches("standby").count() == 2).then_some(()));
    for number in [1, 2] {
        let replace = machines.get(number).logged.after("run 'gtstore ");
        machines.ask(replace.split('\'').next().unwrap());
    }
    wait_until("the loss to be accepted", || {
        let health = String::from_utf8(machines.gtstore("health").stdout).unwrap();
        if let Some(accept) = health.split('\'').find(|part| part.starts_with("gtstore keyspace accept-loss"))
        {
            machines.gtstore(accept.trim_start_matches("gtstore "));
        }
        health.contains("All is well").then_some(())
    });
    machines.await_healthy(3);
    assert_eq!(machines.redis(1).ask("GET greeting"), r#""hello""#);
    assert!((1..=3).all(|number| machines.cluster_id(number) == cluster));
}

#[test]
fn a_node_with_data_keeps_empty_managers_from_founding_and_can_rebuild_them() {
    let mut machines = Machines::three();
    assert_eq!(machines.redis(3).ask("SET greeting hello"), "OK");
    (1..=3).for_each(|number| machines.stop(number));
    machines.wipe(1);
    for number in [2, 3] {
        std::fs::remove_dir_all(machines.data_dir(number).join("manager")).unwrap();
    }
    for number in [1, 2, 3] {
        machines.start(number, &[]);
    }
    machines.await_log(1, &format!("restart {} once with --alone", machines.addr(2)));
    assert!(!machines.has_founded());

    machines.stop(2);
    machines.start(2, &["--alone"]);
    machines.await_healthy(3);
    assert_eq!(machines.redis(1).ask("GET greeting"), r#""hello""#);
}

#[test]
fn wiped_peers_found_nothing_beside_a_machine_that_runs_only_a_node_and_can_go_on_from_it() {
    let mut machines = Machines::three();
    machines.start_all(&[4]);
    machines.await_healthy(4);
    let cluster = machines.cluster_id(4);
    let is_on_fourth = |key: &String| machines.ask(&format!("owners {key}")).contains(&machines.host(4));
    let key = (0..100).map(|number| format!("key{number}")).find(is_on_fourth).unwrap();
    machines.ask(&format!("put {key} hello -w 3"));
    machines.kill(&[1, 2, 3]);
    for number in [1, 2, 3] {
        machines.wipe(number);
    }
    for number in [1, 2, 3] {
        machines.start(number, &[]);
    }
    (1..=3).for_each(|number| machines.await_log(number, "has data, so no cluster is founded"));
    assert!(!machines.has_founded());

    machines.stop(2);
    for file in ["table", "access"] {
        let (node, manager) = (machines.data_dir(4).join("node"), machines.data_dir(2).join("manager"));
        std::fs::copy(node.join(file), manager.join(file)).unwrap();
    }
    machines.start(2, &["--alone"]);
    for number in [1, 2, 3] {
        let replace = machines.get(number).logged.after("run 'gtstore ");
        let replace = replace.split('\'').next().unwrap();
        wait_until(replace, || machines.gtstore(&format!("{replace} --yes")).status.success().then_some(()));
    }
    wait_until("the key", || {
        (machines.gtstore(&format!("get {key} -o plain")).stdout == b"hello\n").then_some(())
    });
    assert!((1..=3).all(|number| machines.cluster_id(number) == cluster));
}

#[test]
fn one_command_retires_a_lost_machine() {
    let mut machines = Machines::three();
    assert_eq!(machines.redis(1).ask("SET greeting hello"), "OK");
    let retire = format!("cluster retire {} {}", machines.addr(3), machines.addr(4));
    assert_eq!(machines.gtstore(&retire).status.code(), Some(6), "the machine runs");
    machines.kill(&[3]);
    machines.peers = vec![1, 2, 4];
    machines.start_all(&[4]);
    machines.await_log(4, "gtstore cluster retire");
    let alone = machines.gtstore(&format!("cluster retire {}", machines.host(3)));
    assert!(String::from_utf8_lossy(&alone.stderr).contains("must take its place"), "{alone:?}");

    assert!(machines.ask(&retire).contains("2 certificates revoked"));
    assert!(machines.ask(&retire).contains("0 certificates revoked"), "it can be repeated");
    machines.await_healthy(3);
    machines.peers = vec![1, 2, 3];
    machines.start(3, &[]);
    machines.await_log(3, "was retired");
    machines.kill(&[1, 3]);
    wait_until("a change by the new manager's vote", || {
        machines.gtstore("keyspace create later").status.success().then_some(())
    });
    assert_eq!(machines.redis(4).ask("GET greeting"), r#""hello""#);
}

#[test]
fn a_peer_with_a_new_address_is_told_how_to_get_its_manager_back() {
    let mut machines = Machines::three();
    assert_eq!(machines.redis(3).ask("SET greeting hello"), "OK");
    machines.stop(3);
    std::fs::rename(machines.data_dir(3), machines.data_dir(4)).unwrap();
    machines.start_all(&[4]);
    machines.await_log(4, &format!("restart it with {} in place of the old one", machines.host(4)));

    machines.stop(4);
    machines.peers = vec![1, 2, 4];
    machines.start_all(&[4]);
    let managers = format!("cluster managers {}", machines.addrs(&[1, 2, 4]).replace(',', " "));
    wait_until(&managers, || machines.gtstore(&managers).status.success().then_some(()));
    machines.await_healthy(3);
    machines.kill(&[1]);
    wait_until("a change by the moved manager's vote", || {
        machines.gtstore("keyspace create later").status.success().then_some(())
    });
    assert_eq!(machines.redis(4).ask("GET greeting"), r#""hello""#);
}
