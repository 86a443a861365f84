//! A node with a small memory budget, measured by the kernel.

use super::bounds::TAKE;
use super::client::{Client, encode};
use super::store::pipeline;
use crate::common::cluster::Cluster;
use crate::common::secure::gtstore;
use crate::common::wait_until;
use crate::http::http;

const BUDGET_BYTES: u64 = 64 << 20;
const KEYS_AT_ONCE: usize = 200;

/// Long names fill the memory with few keys.
fn keys(round: usize) -> impl Iterator<Item = String> {
    (0..KEYS_AT_ONCE).map(move |number| format!("{round}:{number:0900}"))
}

fn metric(cluster: &mut Cluster, name: &str) -> u64 {
    let metrics = http(&mut cluster.nodes[0]).get("/metrics").text();
    metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap()
}

#[test]
fn a_full_node_refuses_puts_closes_stuck_readers_is_drained_and_takes_puts_again() {
    let mut cluster = Cluster::with_node_args(1, 1, &["--memory-bytes", "64MiB"]);
    let mut client = Client::of(&mut cluster.nodes[0]);
    let big = format!("SET big {}", "b".repeat(500_000));
    // Both lists exist, because the readers below may drive the node to the stage at which it takes no new key.
    assert_eq!(pipeline(&mut client, &[&big, "RPUSH jobs s a b c", "RPUSH taken z"]), ["OK", "4", "1"]);
    let is_refused = |&round: &usize| {
        let sets: Vec<String> = keys(round).map(|key| format!("SET {key} v")).collect();
        pipeline(&mut client, &sets).iter().any(|reply| reply.starts_with("-OOM"))
    };
    let rounds = (0..BUDGET_BYTES as usize / 900 / KEYS_AT_ONCE).find(is_refused).expect("no put is refused");
    assert!(metric(&mut cluster, "gtstore_memory_key_bytes") > BUDGET_BYTES / 3);
    wait_until("health to report the memory", || {
        let health = gtstore(&[], &["--manager", &cluster.manager.addr(), "health"], "");
        String::from_utf8_lossy(&health.stdout).contains("memory").then_some(())
    });

    assert_eq!(client.call(&["EVAL", TAKE, "2", "jobs", "reserved"]).unwrap().text(), "s");

    // Together they ask for twelve times the budget.
    let mut stuck: Vec<Client> = (0..50).map(|_| Client::of(&mut cluster.nodes[0])).collect();
    stuck.iter_mut().for_each(|reader| reader.send(&encode(&["GET", "big"]).repeat(32)).unwrap());
    wait_until("the readers to be closed", || {
        (client.run("CLIENT LIST").text().lines().count() < 10).then_some(())
    });
    assert!(metric(&mut cluster, "process_resident_memory_bytes") < 2 * BUDGET_BYTES);
    drop(stuck);

    let replies =
        pipeline(&mut client, &["LMOVE jobs taken LEFT LEFT", "LPOP jobs", "BRPOP jobs 1", "DEL taken"]);
    assert_eq!(replies, ["\"a\"", "\"b\"", r#"["jobs", "c"]"#, "1"]);
    for round in 0..rounds {
        let deletes: Vec<String> = keys(round).map(|key| format!("DEL {key}")).collect();
        assert!(pipeline(&mut client, &deletes).iter().all(|reply| reply == "1"));
    }
    wait_until("room", || (client.ask("SET again 1") == "OK").then_some(()));
}

#[test]
fn a_node_with_a_small_budget_on_a_large_machine_gives_the_memory_of_large_replies_back() {
    const JOB_BYTES: usize = 7_000_000;
    let mut cluster = Cluster::with_node_args(1, 1, &["--memory-bytes", "128MiB", "--cache-bytes", "1MiB"]);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(client.ask("SET small 1"), "OK");
    let before = metric(&mut cluster, "process_resident_memory_bytes");
    let push = format!("RPUSH jobs {}", "j".repeat(JOB_BYTES));
    assert_eq!([(); 3].map(|()| client.ask(&push)), ["1", "2", "3"]);
    assert_eq!([(); 3].map(|()| client.run("LPOP jobs").text().len()), [JOB_BYTES; 3]);
    wait_until("the memory to fall", || {
        (metric(&mut cluster, "process_resident_memory_bytes") < before + 3 * JOB_BYTES as u64).then_some(())
    });
}
