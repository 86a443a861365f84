//! Databases that are spread over more nodes than copies: who leads them, and pipelines of reads.

use super::client::Client;
use super::store::pipeline;
use crate::common::cluster::Cluster;
use crate::common::{Stop, wait_until};
use gtstore::client::Target;
use std::collections::BTreeMap;

const KEYS: usize = 12;

#[test]
fn each_of_four_nodes_leads_a_quarter_of_the_sectors_and_serves_their_keys() {
    let mut cluster = Cluster::spread(4, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    let sets = Vec::from_iter((0..KEYS).map(|at| format!("SET key:{at} {at}")));
    assert!(pipeline(&mut client, &sets).iter().all(|reply| reply == "OK"));
    cluster.await_table();
    let table = wait_until("the manager's table", || cluster.store().table(Target::Manager).ok());
    let leader_of = |sector| table.leaders_of((table.keyspace("redis-0").unwrap().0, sector)).next().unwrap();
    let mut led = BTreeMap::<_, usize>::new();
    table.sector_ids().for_each(|sector| *led.entry(leader_of(sector)).or_default() += 1);
    assert_eq!(Vec::from_iter(led.into_values()), [table.sectors.len() / 4; 4]);

    let mut store = cluster.store_in("redis-0", 1);
    for key in (0..KEYS).map(|at| format!("key:{at}")) {
        let leader = leader_of(table.sector_of(key.as_bytes()));
        wait_until("the dealt leader", || {
            store.put(&key, "v").ok().filter(|put| put.by.coordinator == leader)
        });
    }
}

#[test]
fn pipelined_reads_see_the_writes_of_others_in_their_order() {
    let mut cluster = Cluster::spread(4, 3);
    let [mut writer, mut reader] = [0, 1].map(|at| Client::of(&mut cluster.nodes[at]));
    let increments = Vec::from_iter((0..KEYS).map(|at| format!("INCR key:{at}")));
    let gets = Vec::from_iter((0..KEYS).rev().map(|at| format!("GET key:{at}")));
    pipeline(&mut writer, &increments);
    let stop = Stop::default();
    std::thread::scope(|scope| {
        let stopping = stop.guard();
        scope.spawn(|| {
            while !stop.is_set() {
                pipeline(&mut writer, &increments);
            }
        });
        // An earlier key is never behind a later one, and is read later.
        for _ in 0..100 {
            let replies = pipeline(&mut reader, &gets);
            let counts =
                Vec::from_iter(replies.iter().map(|it| it.trim_matches('"').parse::<u64>().unwrap()));
            assert!(counts.is_sorted(), "{counts:?}");
        }
        drop(stopping);
    });
}

#[test]
fn pipelined_reads_of_any_kind_and_size_follow_the_writes_before_them_at_each_level() {
    for mut cluster in [Cluster::spread(4, 3), Cluster::at_old_level(4, 3)] {
        let mut client = Client::of(&mut cluster.nodes[0]);
        let large = "x".repeat(600_000);
        let steps = [
            ("RPUSH list:@ @ b", "2"),
            ("LRANGE list:@ 0 -1", r#"["@", "b"]"#),
            ("GET list:@", "-WRONGTYPE Operation against a key holding the wrong kind of value"),
            ("EXISTS none:@", "0"),
            ("MGET none:@ list:@", "[nil, nil]"),
            ("LPOP list:@", "\"@\""),
            ("LLEN list:@", "1"),
            (&format!("SET large:@ @{large}"), "OK"),
            ("GET large:@", &format!("\"@{large}\"")),
        ];
        let each = |text: &str| Vec::from_iter((0..KEYS).map(|at| text.replace('@', &at.to_string())));
        let lines = Vec::from_iter(steps.iter().flat_map(|(line, _)| each(line)));
        let expected = steps.iter().flat_map(|(_, reply)| each(reply));
        for ((reply, expected), line) in pipeline(&mut client, &lines).into_iter().zip(expected).zip(&lines) {
            assert!(reply == expected, "{line:.40} is answered {reply:.80}");
        }
    }
}
