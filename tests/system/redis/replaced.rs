//! `import --follow` when a failover replaces its source, and when a replica only restarts.

use super::client::Client;
use super::moving::{Redis, switch, write};
use crate::common::cluster::Cluster;
use crate::common::process::{Port, Process};
use crate::common::secure::text;
use crate::common::{installed, wait_until};

fn replica_of(master: &Redis, port: Port) -> Redis {
    let number = master.port.number().to_string();
    let args =
        ["--replicaof", "127.0.0.1", &number, "--slowlog-log-slower-than", "0", "--slowlog-max-len", "9999"];
    let replica = Redis::start_in(tempfile::tempdir().unwrap(), port, &args).unwrap();
    wait_until("the replica has the key", || (replica.client().ask("EXISTS first") == "1").then_some(()));
    replica
}

/// A master with one key, and its replica.
fn pair() -> Option<(Redis, Redis)> {
    let master = Redis::start(&[])?;
    write(&mut master.client(), "SET first 1");
    let replica = replica_of(&master, Port::any());
    Some((master, replica))
}

/// Ends a following import as a user does, and checks that it fails for this reason.
#[track_caller]
fn refuses_switch(mut import: Process, why: &str) {
    import.signal("INT");
    assert_eq!(import.wait().code(), Some(1), "{:?}", import.logged.with(""));
    import.logged.after(why);
    assert!(import.said.with("can be switched").is_empty());
}

#[test]
fn a_failover_of_sentinel_ends_the_import_before_the_old_master_is_demoted() {
    let Some((old, new)) = pair() else { return };
    let (dir, port, cluster) = (tempfile::tempdir().unwrap(), Port::any(), Cluster::new(1, 1));
    let mut import = old.followed_by(&cluster);
    let (file, own, watched) = (dir.path().join("sentinel.conf"), port.number(), old.port.number());
    let settings = format!("bind 127.0.0.1\nport {own}\nsentinel monitor shop 127.0.0.1 {watched} 1\n");
    std::fs::write(&file, settings).unwrap();
    let sentinel = Process::start(&installed("redis-server").unwrap(), &[text(&file), "--sentinel"]);
    sentinel.said.after("+monitor");
    wait_until("a hello", || old.client().ask("INFO commandstats").contains("cmdstat_publish").then_some(()));
    let mut client = Client::connect(&port.addr()).unwrap();
    wait_until("a failover", || (client.ask("SENTINEL FAILOVER shop") == "OK").then_some(()));
    assert_eq!(import.wait().code(), Some(1));
    import.logged.after(&format!("its sentinels have made {} the master", new.port.addr()));
}

#[test]
fn a_replica_that_is_promoted_while_its_master_is_paused_is_found() {
    let Some((old, new)) = pair() else { return };
    let cluster = Cluster::new(1, 1);
    let import = old.followed_by(&cluster);
    old.process.signal("STOP");
    write(&mut new.client(), "REPLICAOF NO ONE|SET later 1");
    old.process.signal("CONT");
    refuses_switch(import, &format!("the replica {} has been promoted", new.port.addr()));
}

#[test]
fn a_replica_that_restarts_or_is_gone_raises_no_alarm() {
    let Some((master, replica)) = pair() else { return };
    let (gone, cluster) = (replica_of(&master, Port::any()), Cluster::new(1, 1));
    let import = master.followed_by(&cluster);
    // The import asks each replica once while it runs, to learn whether its address works from here.
    for replica in [&replica, &gone] {
        let is_asked = || replica.client().ask("SLOWLOG GET -1").contains("\"default\"").then_some(());
        wait_until("the import has asked the replica", is_asked);
    }
    let Redis { process, port, .. } = replica;
    drop((process, gone.process));
    let _restarted = replica_of(&master, port);
    let logged = switch(import);
    assert!(!logged.contains("promoted") && !logged.contains("no longer"), "{logged}");
}

#[test]
fn a_source_that_hands_over_in_order_is_followed_as_a_replica() {
    let Some((old, new)) = pair() else { return };
    let mut cluster = Cluster::new(1, 1);
    let import = old.followed_by(&cluster);
    wait_until("the handover begins", || (old.client().ask("FAILOVER") == "OK").then_some(()));
    wait_until("the new master", || (new.client().ask("SET later 1") == "OK").then_some(()));
    switch(import);
    assert_eq!(Client::of(&mut cluster.nodes[0]).ask("GET later"), "\"1\"");
}
