//! A cluster at the old level, and the end of its upgrade. `bench/upgrade.sh` does it with the old programs.

use crate::common::client::Client;
use crate::common::cluster::Cluster;
use crate::common::process::{Process, Server};
use crate::common::secure::{complaint, gtstore, printed};
use crate::common::wait_until;
use gtstore_engine::Manifest;
use gtstore_protocol::ring::{Durability, Level};
use gtstore_protocol::types::{Incarnation, NodeId};
use gtstore_protocol::wire::hello::{Hello, Role};
use gtstore_protocol::wire::table_level;
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Output;

fn run(cluster: &Cluster, line: &str) -> Output {
    gtstore(&[("GTSTORE_MANAGER", &cluster.manager.addr())], &line.split(' ').collect::<Vec<_>>(), "")
}

fn json(cluster: &Cluster, line: &str) -> Value {
    serde_json::from_str(&printed(run(cluster, &format!("{line} -o json")))).unwrap()
}

/// The levels of a node's table and manifest.
fn stored(node: &Server) -> [Level; 2] {
    let read = |name| std::fs::read(node.dir.join(name)).unwrap();
    [table_level(&read("table")), Manifest::decode(&read("manifest")).unwrap().level]
}

#[test(story)]
fn an_upgrade_is_finished_only_with_every_node_and_then_shuts_old_programs_out() {
    let mut cluster = Cluster::at_old_level(3, 3);
    cluster.create_strong("bank", Durability::Sync);
    printed(run(&cluster, "-k bank put ann 30"));
    assert!(printed(run(&cluster, "status")).contains("level 9; an upgrade is unfinished"));

    cluster.nodes[0].stop();
    cluster.settle();
    assert_eq!(run(&cluster, "cluster upgrade --wait 1ms").status.code(), Some(7));
    let refused = run(&cluster, "cluster upgrade --finish");
    assert_eq!(refused.status.code(), Some(6));
    let reason = "is not connected to the manager";
    assert!(complaint(refused).contains(reason));
    let target = format!("/v1/cluster/upgrade?level={}", Level::NEWEST);
    let refused = crate::http::http(&mut cluster.manager).ask("POST", &target, "", b"");
    assert!(refused.status == 409 && refused.text().contains(reason), "{}", refused.text());
    cluster.start_all();
    assert_eq!(json(&cluster, "cluster upgrade --wait 1m")["step"], "finish");
    assert!(cluster.nodes.iter().all(|node| stored(node) == [Level::OLDEST; 2]));

    let cluster_id = cluster.settle().cluster_id;
    let old_links = || {
        [(&cluster.manager, Role::Member(NodeId(9))), (&cluster.nodes[0], Role::Peer(NodeId(9)))].map(
            |(to, role)| {
                Client::saying(
                    &to.addr(),
                    Hello { versions: (9, 9), ..Hello::new(role, cluster_id, Incarnation(1)) },
                )
            },
        )
    };
    let mut early = old_links();
    early.iter_mut().for_each(Client::await_welcome);
    let finished = format!("OK, the cluster is at level {} now", Level::NEWEST);
    assert_eq!(printed(run(&cluster, "cluster upgrade --finish")), finished);
    early.iter_mut().for_each(|link| assert_ne!(link.next().unwrap_err(), "no answer"));
    old_links()
        .iter_mut()
        .for_each(|link| assert!(link.next().unwrap_err().contains("start the newer release")));
    assert_eq!(json(&cluster, "cluster upgrade --finish")["raised"], false);
    wait_until("the stored level", || (stored(&cluster.nodes[0]) == [Level::NEWEST; 2]).then_some(()));

    // A stop and a recovery each write a manifest.
    cluster.nodes[0].stop();
    assert_eq!(stored(&cluster.nodes[0]), [Level::NEWEST; 2]);
    cluster.kill_all();
    cluster.start_all();
    assert_eq!(json(&cluster, "cluster upgrade --wait 1m")["step"], "done");
    assert_eq!(stored(&cluster.nodes[0]), [Level::NEWEST; 2]);
    assert_eq!(printed(run(&cluster, "-k bank get ann")), "30");
    let status = json(&cluster, "status");
    assert_eq!(status["level"], Level::NEWEST.0);
    assert_eq!([&status["manager_version"], &status["nodes"][2]["version"]], [env!("CARGO_PKG_VERSION"); 2]);
}

#[test]
fn every_manager_is_found_through_any_server() {
    let mut cluster = Cluster::new(1, 1);
    let first = cluster.manager.addr();
    let mut others = ["b", "c"].map(|name| Server::manager(&cluster.path(name), &["--join", &first]));
    others.iter_mut().for_each(|manager| manager.start(None));
    let [second, third] = others.each_ref().map(Server::addr);
    let found = |seed: &str| -> BTreeSet<String> {
        let rows =
            printed(gtstore(&[], &["-m", seed, "cluster", "upgrade", "--wait", "1m", "-o", "plain"], ""));
        rows.lines()
            .filter_map(|row| Some(row.strip_prefix("manager\t")?.split('\t').next()?.to_owned()))
            .collect()
    };
    printed(run(&cluster, &format!("cluster managers {first} {second} {third}")));
    for seed in [&first, &third.replace("127.0.0.1", "localhost"), &cluster.nodes[0].addr()] {
        assert_eq!(found(seed), [&first, &second, &third].map(String::clone).into(), "through {seed}");
    }
    // The first one still relays requests.
    printed(run(&cluster, &format!("cluster managers {second}")));
    assert_eq!(found(&first), [second].into());
    assert_eq!(json(&cluster, "cluster upgrade --finish")["level"], Level::NEWEST.0);

    others.iter_mut().chain([&mut cluster.manager]).for_each(Server::kill);
    let alone = printed(gtstore(&[], &["-m", &cluster.nodes[0].addr(), "cluster", "upgrade"], ""));
    assert!(alone.contains("Wait: no manager answers"), "{alone}");
}

#[test(alone)]
fn the_load_generator_has_no_error_while_a_node_restarts() {
    let mut cluster = Cluster::new(3, 3);
    let mut loads = ["forwarder", "direct"].map(|routing| {
        let line =
            format!("--manager {} --routing {routing} -c 3 -p 4 --duration 600", cluster.manager.addr());
        let load = Process::start(env!("CARGO_BIN_EXE_gtstore-load"), &line.split(' ').collect::<Vec<_>>());
        load.logged.after("errors");
        load
    });
    cluster.nodes[0].stop();
    cluster.start_all();
    cluster.settle();
    for load in &mut loads {
        load.signal("INT");
        assert!(load.wait().success(), "{:#?}", load.said.with(""));
    }
}
