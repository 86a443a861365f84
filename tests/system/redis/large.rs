//! Strings and MULTIs of several MiB.

use super::bounds::keyspace;
use super::client::{Client, Value};
use super::store::{clients, exec};
use crate::common::cluster::Cluster;
use crate::common::secure::{gtstore, printed};
use gtstore::client::{Reason, WatchEvent, WatchFrom, Watched};

#[test]
fn a_long_string_is_served_and_other_protocols_refuse_it_or_carry_it_whole() {
    let mut cluster = Cluster::new(3, 3);
    let (mut clients, page) = (clients(&mut cluster), "0123456789".repeat(200_000));
    assert_eq!(clients[0].ask(&format!("SET page {page} EX 1000")), "OK");
    assert_eq!(clients[1].ask(&format!("SET plain {page}")), "OK");
    assert_eq!(clients[2].ask("APPEND plain x"), "2000001");
    assert_eq!(clients[2].ask("RENAME plain other"), "OK");
    assert!(clients.iter_mut().all(|client| client.run("GET page").text() == page));
    assert!(clients[1].run("MGET page other").items()[0].text() == page);
    assert!(clients[0].ask("SETRANGE page 8388608 x").starts_with("-ERR"));

    let mut store = cluster.store_in("redis-0", 1);
    let refused = store.get("page").unwrap_err();
    assert!(refused.reason == Some(Reason::WRONG_KIND) && refused.text.contains("over 1 MiB"), "{refused}");
    let event = store.watch(Watched::key("page"), WatchFrom::Present).unwrap().next().unwrap();
    assert!(matches!(event, Ok(WatchEvent::Collection { .. })), "{event:?}");

    keyspace(&cluster, "set redis-0 --max-bytes 1GiB --max-value-bytes 3MiB");
    assert!(clients[0].ask(&format!("APPEND page {page}")).starts_with("-ERR"));
    let (manager, backups) = (cluster.manager.addr(), cluster.path("backups"));
    let run = |args: &[&str]| printed(gtstore(&[], &[&["--manager", &manager], args].concat(), ""));
    assert!(run(&["export", "-", "-k", "redis-0", "--format", "jsonl"]).contains(&page));
    run(&["backup", "create", backups.to_str().unwrap()]);
    run(&["backup", "restore", backups.to_str().unwrap(), "-k", "redis-0", "--as", "redis-1"]);
    assert_eq!(keyspace(&cluster, "list -o json").matches("\"max_value_bytes\":3145728").count(), 2);
    assert_eq!(clients[1].ask("SELECT 1"), "OK");
    assert!(clients[1].run("GET page").text() == page);
    assert!(matches!(clients[1].run("TTL page"), Value::Integer(1..=1000)));
}

/// Django's `set_many` is a MULTI of one MSET, and an EXPIRE for each key. A debug build gets fewer keys.
#[test]
fn a_multi_of_several_mib_is_one_step_in_one_group_and_across_groups() {
    let mut cluster = Cluster::spread(4, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    keyspace(&cluster, "create redis-0 --strong --durability os");
    let (value, page) = ("v".repeat(50_000), "p".repeat(1_500_000));
    for tag in ["{one}", "any"] {
        let pairs: String = (0..30).map(|at| format!(" {tag}{at} {value}")).collect();
        let mut lines = vec![format!("MSET{pairs}"), format!("SET {tag}page {page}")];
        lines.extend((0..30).map(|at| format!("EXPIRE {tag}{at} 1000")));
        let replies = exec(&mut client, &lines.iter().map(String::as_str).collect::<Vec<_>>());
        assert!(replies == format!("[OK, OK{}]", ", 1".repeat(30)), "{replies:.200}");
        assert_eq!(client.ask(&format!("STRLEN {tag}page")), "1500000");

        let sets: Vec<String> = (0..6).map(|at| format!("SET {tag}{at} {page}")).collect();
        let refusal = exec(&mut client, &sets.iter().map(String::as_str).collect::<Vec<_>>());
        assert!(refusal.starts_with("-ERR too large"), "{refusal:.200}");
        assert_eq!(client.run(&format!("GET {tag}0")).text(), value);
    }
    assert_eq!(client.ask("DBSIZE"), "62");
}
