//! Databases that are kept together on one set of owners, and are spread and gathered while they serve.

use super::bounds::keyspace;
use super::client::{Client, Value};
use super::store::{exec, pipeline};
use crate::common::cluster::Cluster;
use crate::common::secure::{gtstore, printed};
use crate::common::{Stop, wait_until};
use gtstore_protocol::wire::client::ClusterStatus;
use std::process::Output;

const KEYS: usize = 300;

fn command(cluster: &Cluster, line: &str) -> Output {
    gtstore(&[("GTSTORE_MANAGER", &cluster.manager.addr())], &Vec::from_iter(line.split(' ')), "")
}

fn refusal(cluster: &Cluster, line: &str) -> String {
    let output = command(cluster, line);
    assert!(!output.status.success(), "{line}");
    String::from_utf8(output.stderr).unwrap()
}

fn placement(cluster: &Cluster, name: &str) -> String {
    let list: serde_json::Value = serde_json::from_str(&keyspace(cluster, "list -o json")).unwrap();
    let all = list.as_array().unwrap();
    all.iter().find(|it| it["name"] == name).unwrap()["placement"].as_str().unwrap().to_owned()
}

fn fill(client: &mut Client) {
    let sets = Vec::from_iter((0..KEYS).map(|at| format!("SET key:{at} {at}")));
    assert!(pipeline(client, &sets).iter().all(|reply| reply == "OK"));
}

fn assert_filled(client: &mut Client) {
    let gets = Vec::from_iter((0..KEYS).map(|at| format!("GET key:{at}")));
    assert_eq!(pipeline(client, &gets), Vec::from_iter((0..KEYS).map(|at| format!("\"{at}\""))));
}

/// The nodes that have keys of a keyspace, once there are `count` of them.
fn holders(cluster: &Cluster, name: &str, count: usize) -> Vec<usize> {
    let holds = |&at: &usize| cluster.keys_at(&cluster.nodes[at], name).is_some_and(|keys| keys > 0);
    wait_until(&format!("keys of {name} at {count} nodes"), || {
        Some(Vec::from_iter((0..cluster.nodes.len()).filter(holds))).filter(|it| it.len() == count)
    })
}

#[test]
fn databases_take_turns_among_the_nodes_and_stay_together_through_a_flush_and_a_restore() {
    let mut cluster = Cluster::new(5, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    fill(&mut client);
    assert_eq!(client.ask("SELECT 1"), "OK");
    fill(&mut client);
    let [first, second] = ["redis-0", "redis-1"].map(|name| holders(&cluster, name, 3));
    assert_ne!(first, second);

    let backups = cluster.path("backups").display().to_string();
    printed(command(&cluster, &format!("backup create {backups}")));
    printed(command(&cluster, &format!("backup restore {backups} -k redis-0 --as redis-2")));
    cluster.await_table();
    assert_eq!(client.ask("FLUSHDB"), "OK");
    fill(&mut client);
    assert_eq!(client.ask("SELECT 2"), "OK");
    assert_filled(&mut client);
    assert_eq!(client.ask("DBSIZE"), KEYS.to_string());
    for name in ["redis-0", "redis-1", "redis-2"] {
        assert_eq!(placement(&cluster, name), "together");
        holders(&cluster, name, 3);
    }
}

#[test(busy)]
fn a_database_is_spread_and_gathered_under_load_and_outlives_the_death_of_an_owner() {
    let mut cluster = Cluster::new(5, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    fill(&mut client);
    let writers = Vec::from_iter(cluster.nodes.iter_mut().map(Client::of));
    let stop = Stop::default();
    let counts: Vec<usize> = std::thread::scope(|scope| {
        let write = |(at, mut writer): (usize, Client)| {
            let stop = &stop;
            scope.spawn(move || {
                let (push, count) =
                    (format!("RPUSH log:{at} {}", "x".repeat(100)), format!("INCR count:{at}"));
                let mut done = 0;
                while !stop.is_set() {
                    done += 1;
                    assert_eq!(exec(&mut writer, &[&push, &count]), format!("[{done}, {done}]"));
                }
                done
            })
        };
        let threads = Vec::from_iter(writers.into_iter().enumerate().map(write));
        let stopping = stop.guard();
        for (wanted, count) in [("spread", 5), ("together", 3), ("spread", 5), ("together", 3)] {
            keyspace(&cluster, &format!("set redis-0 --placement {wanted}"));
            assert_eq!(placement(&cluster, "redis-0"), wanted);
            holders(&cluster, "redis-0", count);
            assert_filled(&mut client);
        }
        drop(stopping);
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    });

    let owners = holders(&cluster, "redis-0", 3);
    cluster.nodes[owners[0]].kill();
    let mut client = Client::of(&mut cluster.nodes[owners[1]]);
    assert_filled(&mut client);
    for (at, count) in counts.into_iter().enumerate() {
        assert_eq!(client.run(&format!("LLEN log:{at}")), Value::Integer(count.try_into().unwrap()));
        assert_eq!(client.ask(&format!("GET count:{at}")), format!("\"{count}\""));
    }
}

#[test]
fn a_database_moves_whole_when_its_owners_leave() {
    let mut cluster = Cluster::new(5, 3);
    fill(&mut Client::of(&mut cluster.nodes[0]));
    let owners = holders(&cluster, "redis-0", 3);
    for &at in &owners[..2] {
        printed(command(&cluster, &format!("cluster leave {} --apply", cluster.nodes[at].addr())));
        let has_left =
            |status: &ClusterStatus| status.nodes.iter().all(|node| node.addr != cluster.nodes[at].addr());
        wait_until("the end of the move", || cluster.status_of(&cluster.manager.addr()).filter(has_left));
        cluster.nodes[at].kill();
    }
    cluster.await_table();
    cluster.nodes[owners[2]].kill();
    let other = (0..5).find(|at| !owners.contains(at)).unwrap();
    assert_filled(&mut Client::of(&mut cluster.nodes[other]));
}

#[test]
fn a_change_waits_for_a_dead_node_and_can_be_called_off() {
    let mut cluster = Cluster::new(5, 3);
    fill(&mut Client::of(&mut cluster.nodes[0]));
    let owners = holders(&cluster, "redis-0", 3);
    let mut client = Client::of(&mut cluster.nodes[owners[0]]);
    let other = (0..5).find(|at| !owners.contains(at)).unwrap();
    cluster.nodes[other].kill();
    keyspace(&cluster, "set redis-0 --placement spread --no-wait");
    assert!(keyspace(&cluster, "list -o json").contains("\"next_placement\":\"spread\""));
    assert!(refusal(&cluster, "keyspace set redis-0 --placement together").contains("cluster cancel"));
    assert_eq!(client.ask("SET meanwhile 1"), "OK");
    printed(command(&cluster, "cluster cancel"));
    assert_eq!(placement(&cluster, "redis-0"), "together");
    assert_filled(&mut client);
    assert_eq!(client.ask("GET meanwhile"), "\"1\"");
    assert_eq!(holders(&cluster, "redis-0", 3), owners);
}

#[test]
fn a_database_is_spread_if_its_node_says_so_or_an_upgrade_is_unfinished() {
    let mut cluster = Cluster::spread(4, 3);
    fill(&mut Client::of(&mut cluster.nodes[0]));
    assert_eq!(placement(&cluster, "redis-0"), "spread");
    assert!(
        refusal(&cluster, "keyspace set default --placement together").contains("only a strong keyspace")
    );

    let mut cluster = Cluster::at_old_level(4, 3);
    fill(&mut Client::of(&mut cluster.nodes[0]));
    assert!(refusal(&cluster, "keyspace set redis-0 --placement together").contains("level 11"));
    holders(&cluster, "redis-0", 4);
}
