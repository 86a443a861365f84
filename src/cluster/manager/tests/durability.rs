//! Tests that a strong keyspace's change to `sync` is reported as done only once every owner has stored it,
//! and which databases the finish of an upgrade changes to `sync`.

use super::bench::Bench;
use super::*;
use crate::io::{Finish, UpgradeInput};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, Edit, KeyspaceLimits, Level, WhenFull};

const JOBS: KeyspaceId = KeyspaceId::FIRST_STRONG;

fn with_unsynced_keyspace(planted: Planted) -> Bench {
    let mut bench = Bench::of(Options { planted, ..Bench::options() }, 3, |_| "");
    let settings = KeyspaceSettings::strong(2, Durability::Os);
    let message = ClientRequest::CreateKeyspace { name: "jobs".to_owned(), settings };
    bench.tell(Input::Client { conn: ConnId(98), request: RequestId(1), message });
    bench.pass(3000);
    bench
}

/// Asks for a durability, while the nodes in `storing` store each new table. Returns the error, if there is one.
fn set(bench: &mut Bench, durability: Durability, storing: &[u32]) -> Option<String> {
    let message = Edit::Set(KeyspaceSettings::strong(2, durability)).request(JOBS);
    let mut said = bench.tell(Input::Client { conn: ConnId(99), request: RequestId(1), message });
    for _ in 0..20 {
        bench.now_ms += 100;
        said.extend(bench.tell(Input::Tick));
        for node in bench.up.clone() {
            let epoch = if storing.contains(&node) { bench.manager.table().epoch } else { Epoch(1) };
            let message =
                NodeToManager::Report { vitals: Vitals { epoch, ..Vitals::default() }, silent: vec![] };
            said.extend(bench.tell(Input::Node { conn: ConnId(node.into()), message }));
        }
    }
    let reply = said.into_iter().find_map(|output| match output {
        Output::Reply { conn: ConnId(99), message, .. } => Some(message),
        _ => None,
    });
    if let ClientReply::Error(text) = reply.unwrap() { Some(text) } else { None }
}

#[test]
fn a_change_to_sync_and_its_repeats_succeed_only_once_every_owner_has_stored_it() {
    let mut bench = with_unsynced_keyspace(Planted::NONE);
    for _ in 0..2 {
        let error = set(&mut bench, Durability::Sync, &[1, 2]).unwrap();
        assert!(error.ends_with(&format!("node 3 {}", Table::SYNC_UNCONFIRMED)), "{error}");
    }
    assert_eq!(set(&mut bench, Durability::Sync, &[1, 2, 3]), None);
    bench.die(3);
    bench.pass(10_000);
    assert_eq!(set(&mut bench, Durability::Sync, &[1, 2]), None, "node 3 has confirmed before it died");

    let mut bench = with_unsynced_keyspace(Planted::one(Mutant::SyncedWithoutOwner));
    assert_eq!(set(&mut bench, Durability::Sync, &[1, 2]), None);
}

#[test]
fn while_an_owner_is_away_only_the_change_to_os_is_made() {
    let mut bench = with_unsynced_keyspace(Planted::NONE);
    assert_eq!(set(&mut bench, Durability::Sync, &[1, 2, 3]), None);
    bench.die(3);
    bench.pass(10_000);
    assert_eq!(set(&mut bench, Durability::Os, &[1, 2]), None);
    let error = set(&mut bench, Durability::Sync, &[1, 2]).unwrap();
    assert_eq!(Objection::read(&error), Objection::NotYet, "{error}");
    assert_eq!(bench.manager.table().keyspaces[&JOBS].settings.durability, Durability::Os);
}

/// Finishes the upgrade of a cluster whose keyspaces all have `os`, and returns the names of those that then sync.
fn synced_by_the_finish(keeps_durability: bool) -> Vec<String> {
    let mut bench = Bench::new(3);
    let table = &mut bench.manager.table;
    table.level = Level::TWELVE;
    for name in ["redis-0", "redis-1", "redis-200", "jobs"] {
        table.create_keyspace(name, KeyspaceSettings::strong(2, Durability::Os)).unwrap();
    }
    let limits = KeyspaceLimits { when_full: WhenFull::Evict, ..KeyspaceLimits::DEFAULT };
    table.limits.insert(table.keyspace("redis-1").unwrap().0, limits);
    for node in 1..=3 {
        bench.tell(Input::Upgrade(UpgradeInput::Speaks { conn: ConnId(node), level: Level::NEWEST }));
    }
    let finish = Finish { level: Level::NEWEST, keeps_durability };
    bench.tell(Input::Upgrade(UpgradeInput::Finish { conn: ConnId(99), request: RequestId(1), finish }));
    bench.pass(1000);
    let table = bench.manager.table();
    assert_eq!(table.level, Level::NEWEST);
    assert_eq!(table.dropping_pops().count(), 0);
    let synced = table.keyspaces.iter().filter(|(id, _)| table.has_become_synced(**id));
    synced.map(|(_, keyspace)| keyspace.name.clone()).collect()
}

#[test]
fn the_finish_syncs_the_databases_that_do_not_evict_unless_the_operator_declines() {
    assert_eq!(synced_by_the_finish(false), ["redis-0", "redis-200"]);
    assert_eq!(synced_by_the_finish(true), [""; 0]);
}
