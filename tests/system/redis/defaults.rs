//! The settings of a new Redis database, however it comes to exist, and those of an old one after an upgrade.

use super::bounds::keyspace;
use super::client::Client;
use super::lost_pops::notes;
use crate::common::cluster::Cluster;
use crate::http::http;
use gtstore_protocol::ring::Level;
use serde_json::Value;

/// The durability, the placement and the lost pops of a keyspace.
fn settings(cluster: &Cluster, name: &str) -> String {
    let list: Vec<Value> = serde_json::from_str(&keyspace(cluster, "list -o json")).unwrap();
    let found = list.iter().find(|it| it["name"] == name).unwrap();
    ["durability", "placement", "lost_pops"].map(|field| found[field].as_str().unwrap()).join(" ")
}

/// Writes a key to database 0, exports it, and imports it as the new database 5.
fn import_database_5(cluster: &mut Cluster) {
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!([client.ask("SET a 1"), client.ask("SELECT 5"), client.ask("SET b 2")], ["OK"; 3]);
    let dump = cluster.path("dump.rdb").display().to_string();
    notes(cluster, &format!("export {dump}"));
    keyspace(cluster, "delete redis-5 --yes");
    notes(cluster, &format!("import {dump}"));
}

#[test]
fn a_database_has_the_same_defaults_however_it_is_created() {
    let mut cluster = Cluster::new(1, 1);
    import_database_5(&mut cluster);
    keyspace(&cluster, "create redis-1 --strong");
    assert_eq!(
        http(&mut cluster.nodes[0]).ask("PUT", "/v1/keyspaces/redis-2?strong=true", "", b"").status,
        200
    );
    keyspace(&cluster, "create jobs --strong");
    let backups = cluster.path("backups").display().to_string();
    notes(&cluster, &format!("backup create {backups}"));
    notes(&cluster, &format!("backup restore {backups} -k jobs --as redis-3"));
    notes(&cluster, &format!("backup restore {backups} -k redis-0 --as redis-4"));
    for number in 0..=5 {
        assert_eq!(
            settings(&cluster, &format!("redis-{number}")),
            "sync together return",
            "database {number}"
        );
    }
    keyspace(&cluster, "create redis-6 --strong --durability os --placement spread --lost-pops drop");
    notes(&cluster, &format!("backup create {backups}"));
    notes(&cluster, &format!("backup restore {backups} -k redis-6 --as redis-7"));
    assert_eq!(["redis-6", "redis-7"].map(|name| settings(&cluster, name)), ["os spread drop"; 2]);
}

#[test]
fn an_import_follows_the_options_of_the_nodes() {
    let mut cluster =
        Cluster::with_node_args(1, 1, &["--redis-durability", "os", "--redis-placement", "spread"]);
    import_database_5(&mut cluster);
    assert_eq!(["redis-0", "redis-5"].map(|name| settings(&cluster, name)), ["os spread return"; 2]);
}

#[test]
fn the_old_default_of_os_ends_with_the_upgrade_and_with_a_restore() {
    let durability = |cluster: &Cluster, name| settings(cluster, name).split(' ').next().unwrap().to_owned();
    for (option, expected) in [("", "sync"), (" --keep-durability", "os")] {
        let cluster = Cluster::at_level(Level::TWELVE, 1, 1);
        keyspace(&cluster, "create redis-0 --strong --durability os");
        keyspace(&cluster, "create redis-1 --strong --durability os --when-full evict");
        let backups = cluster.path("backups").display().to_string();
        notes(&cluster, &format!("backup create {backups}"));

        let said = notes(&cluster, &format!("cluster upgrade --finish{option}"));
        assert_eq!(said.contains("durability of redis-0 from os to sync"), expected == "sync", "{said}");
        assert_eq!(["redis-0", "redis-1"].map(|name| durability(&cluster, name)), [expected, "os"]);

        notes(&cluster, &format!("backup restore {backups} -k redis-0 --as redis-2"));
        notes(&cluster, &format!("backup restore {backups} -k redis-1 --as redis-3"));
        assert_eq!(["redis-2", "redis-3"].map(|name| durability(&cluster, name)), ["sync", "os"]);
    }
}
