//! Many clients through all nodes at once, also while one is killed; new databases; and flushes in a row.

use super::client::{Client, Value};
use super::store::{clients, pipeline, scan};
use crate::common::cluster::Cluster;
use crate::common::gate::stopwatch;
use crate::common::{Stop, from_env, wait_until};
use std::sync::atomic::{AtomicUsize, Ordering};

const ROUNDS: usize = 60;
/// Enough that the killed node leads some of them.
const KEYS: usize = 8;

#[test(story, timed)]
fn each_command_is_applied_once_while_a_leader_is_killed() {
    let mut cluster = Cluster::new(3, 3);
    let mut workers: Vec<Client> = (0..4).map(|at| Client::of(&mut cluster.nodes[at % 2])).collect();
    assert_eq!(workers[0].ask("MSET ann 100 bob 0"), "OK");
    let done = AtomicUsize::new(0);
    let work = |at: usize, client: &mut Client| {
        let mut popped = Vec::new();
        for round in 0..ROUNDS {
            let of_key = |key| {
                [
                    format!("INCR count{key}"),
                    format!("RPUSH list{key} {at}.{round}.{key}"),
                    format!("LPOP list{key}"),
                ]
            };
            let replies = pipeline(client, &(0..KEYS).flat_map(of_key).collect::<Vec<_>>());
            let transfer = pipeline(client, &["MULTI", "DECR ann", "INCR bob", "EXEC"]);
            assert!(
                !replies.iter().chain(&transfer).any(|reply| reply.starts_with('-')),
                "{replies:?} {transfer:?}"
            );
            popped.extend(replies.into_iter().skip(2).step_by(3));
            done.fetch_add(1, Ordering::Relaxed);
        }
        popped
    };
    let mut popped: Vec<String> = std::thread::scope(|scope| {
        let threads: Vec<_> = workers
            .iter_mut()
            .enumerate()
            .map(|(at, client)| scope.spawn(move || work(at, client)))
            .collect();
        wait_until("some commands", || (done.load(Ordering::Relaxed) >= ROUNDS / 2).then_some(()));
        cluster.nodes[2].kill();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    popped.sort();
    popped.dedup();
    assert_eq!(popped.len(), 4 * ROUNDS * KEYS);
    for key in 0..KEYS {
        assert_eq!(workers[1].run(&format!("GET count{key}")).text(), (4 * ROUNDS).to_string());
    }
    assert_eq!(
        workers[1].ask("MGET ann bob"),
        format!("[\"{}\", \"{}\"]", 100 - 4 * ROUNDS as i64, 4 * ROUNDS)
    );
    assert_eq!(scan(&mut workers, "").len(), KEYS + 2, "the lists are empty");

    cluster.nodes[1].kill();
    let refused = wait_until("a node that knows that it is alone", || {
        // Such a node closes its connections when it notices that, and later each one that it has refused.
        let reply = Client::of(&mut cluster.nodes[0]).call(&["INCR", "count0"]).ok()?.to_string();
        Some(reply).filter(|reply| !reply.starts_with("-ERR outcome unknown"))
    });
    assert!(refused.starts_with("-CLUSTERDOWN"), "{refused}");
}

#[test]
fn elements_that_all_nodes_move_at_once_are_neither_lost_nor_doubled() {
    let mut cluster = Cluster::new(3, 3);
    let mut clients = clients(&mut cluster);
    let elements: Vec<String> = (0..90).map(|at| at.to_string()).collect();
    clients[0].run(&format!("RPUSH source {}", elements.join(" ")));
    std::thread::scope(|scope| {
        for client in &mut clients {
            // A consumer that always loses to the others is told to try again.
            scope.spawn(|| while client.run("LMOVE source target LEFT RIGHT") != Value::Nil {});
        }
    });
    assert_eq!(
        clients[1].run("LRANGE target 0 -1").items().iter().map(Value::text).collect::<Vec<_>>(),
        elements
    );
}

#[test(busy)]
fn a_queue_is_consumed_while_other_nodes_write_both_its_lists_without_pause() {
    let mut cluster = Cluster::new(3, 3);
    let [mut producer, mut worker, mut consumer] =
        <[Client; 3]>::try_from(clients(&mut cluster)).ok().unwrap();
    let stop = Stop::default();
    std::thread::scope(|scope| {
        let _guard = stop.guard();
        for (client, line) in [(&mut producer, "LPUSH jobs x"), (&mut worker, "LPUSH active y")] {
            let stop = &stop;
            scope.spawn(move || {
                while !stop.is_set() {
                    pipeline(client, &[line; 4]);
                }
            });
        }
        for _ in 0..20 {
            assert_eq!(consumer.ask("BRPOPLPUSH jobs active 0"), "\"x\"");
            assert_eq!(consumer.ask("BRPOP urgent jobs 0"), "[\"jobs\", \"x\"]");
        }
    });
}

#[test]
fn a_database_is_created_once_by_its_first_use_and_needs_the_manager_only_for_that() {
    let mut cluster = Cluster::new(3, 3);
    let mut clients = clients(&mut cluster);
    std::thread::scope(|scope| {
        for client in &mut clients {
            scope.spawn(|| pipeline(client, &["SELECT 7", "INCR count"]));
        }
    });
    assert_eq!(pipeline(&mut clients[0], &["GET count", "SELECT 0", "GET count"]), ["\"3\"", "OK", "nil"]);
    let made = cluster.store().keyspaces().unwrap().into_iter().filter(|keyspace| keyspace.id.is_strong());
    let made: Vec<_> =
        made.map(|keyspace| format!("{} {}", keyspace.name, keyspace.settings.durability)).collect();
    assert_eq!(made, ["redis-7 sync", "redis-0 sync"]);

    cluster.settle();
    cluster.manager.kill();
    assert_eq!(pipeline(&mut clients[1], &["FLUSHALL", "GET count", "SELECT 8"]), ["OK", "nil", "OK"]);
    assert!(clients[1].ask("GET count").contains("needs the manager"));
}

/// `GTSTORE_FLUSHES` asks for another number.
#[test(timed)]
#[allow(clippy::print_stdout, reason = "the time is for those who measure")]
fn no_value_outlives_a_flush_through_another_node() {
    let mut cluster = Cluster::of(3, 3, 1024, &[]);
    let mut clients = clients(&mut cluster);
    pipeline(&mut clients[0], &["SELECT 1", "SET other v", "SELECT 0", "SET first v"]);
    let (epoch, rounds) = (cluster.settle().epoch, from_env("GTSTORE_FLUSHES").unwrap_or(60) as usize);
    let mut times = Vec::new();
    for round in 0..rounds {
        let writes = [format!("SET k{round} v"), "INCR count".to_owned(), format!("MSET a{round} v b v")];
        assert_eq!(pipeline(&mut clients[round % 3], &writes), ["OK", "1", "OK"], "round {round}");
        let began = stopwatch();
        assert_eq!(clients[(round + 1) % 3].ask(["FLUSHDB", "FLUSHALL"][round % 2]), "OK");
        times.push(began.elapsed());
        let reads = [&format!("MGET k{round} a{round} b count"), "DBSIZE"];
        assert_eq!(
            pipeline(&mut clients[(round + 2) % 3], &reads),
            ["[nil, nil, nil, nil]", "0"],
            "round {round}"
        );
    }
    times.sort();
    println!("{rounds} flushes: median {:?}, longest {:?}", times[rounds / 2], times[rounds - 1]);
    assert_eq!(cluster.settle().epoch, epoch, "a flush needs no new table");
    assert_eq!(pipeline(&mut clients[0], &["SELECT 1", "DBSIZE"]), ["OK", "0"]);
}

#[test]
fn values_do_not_return_with_a_node_that_has_missed_their_flush() {
    let mut cluster = Cluster::new(3, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    let sets: Vec<String> = (0..100).map(|at| format!("SET k{at} v")).collect();
    pipeline(&mut client, &sets);
    cluster.nodes[2].kill();
    assert_eq!(pipeline(&mut client, &["FLUSHDB", "SET new v"]), ["OK", "OK"]);
    cluster.start_node(2);
    cluster.settle();
    cluster.nodes[0].kill();
    let mut returned = Client::of(&mut cluster.nodes[2]);
    assert_eq!(pipeline(&mut returned, &["KEYS *", "GET k1"]), ["[\"new\"]", "nil"]);
}
