//! What edits do to a table, and how nodes and clients read the result.

use super::*;
use crate::ring::{Ages, Fault, check_descent};
use crate::types::ClusterId;
use crate::wire::{client_table, decode_table, encode_table};

const USUAL: KeyspaceSettings =
    KeyspaceSettings { n: 3, r: 2, w: 2, conflict: Conflict::Lww, durability: Durability::Sync };

/// A table with the eventual keyspace "a" and the strong one "s".
fn start() -> (Table, KeyspaceId, KeyspaceId) {
    let mut table = Table::new(ClusterId(1), 3, 1);
    let eventual = table.create_keyspace("a", USUAL).unwrap();
    let strong = table.create_keyspace("s", KeyspaceSettings::strong(3, Durability::Sync)).unwrap();
    (table, eventual, strong)
}

fn edited(table: &Table, id: KeyspaceId, edit: Edit) -> Result<Table, KeyspaceError> {
    let mut next = Table { epoch: Epoch(table.epoch.0 + 1), ..table.clone() };
    next.edit_keyspace(id, &edit).map(|()| next)
}

#[test]
fn a_name_that_is_used_again_gets_a_new_id_which_a_repeated_deletion_leaves_alone() {
    let (table, eventual, strong) = start();
    for (name, id, settings) in
        [("a", eventual, USUAL), ("s", strong, KeyspaceSettings::strong(3, Durability::Sync))]
    {
        let mut next = edited(&table, id, Edit::Delete).unwrap();
        assert_eq!((next.keyspace(name), next.is_draining(id)), (None, id.is_strong()));
        next.end_draining(id);
        let mut next = decode_table(encode_table(&next)).unwrap();
        assert!(next.is_deleted(id));
        assert_eq!(next.create_keyspace(name, settings), Ok(KeyspaceId(id.0 + 1)));
        assert!(edited(&next, id, Edit::Delete).unwrap().keyspace(name).is_some());
        assert_eq!(edited(&next, id, Edit::Rename("b".to_owned())), Err(KeyspaceError::Deleted));
    }
}

#[test]
fn ids_run_out_before_they_reach_those_of_another_kind() {
    let (table, eventual, strong) = start();
    for (id, settings) in [(eventual, USUAL), (strong, KeyspaceSettings::strong(3, Durability::Sync))] {
        let mut table = edited(&table, id, Edit::Delete).unwrap();
        table.revisions.insert(KeyspaceId(id.0 | (KEYSPACE_IDS_MAX as u16 - 1)), table.revisions[&id]);
        assert!(matches!(table.create_keyspace("more", settings), Err(KeyspaceError::Limit(_))));
    }
}

#[test]
fn only_settings_that_stored_keys_allow_are_changed() {
    let (table, eventual, strong) = start();
    let unsynced = KeyspaceSettings { durability: Durability::Os, ..USUAL };
    for allowed in [KeyspaceSettings { r: 1, w: 3, ..USUAL }, unsynced] {
        assert_eq!(
            edited(&table, eventual, Edit::Set(allowed)).unwrap().keyspaces[&eventual].settings,
            allowed
        );
    }
    for (id, refused) in [
        (eventual, KeyspaceSettings { conflict: Conflict::Siblings, ..USUAL }),
        (eventual, KeyspaceSettings { durability: Durability::Memory, ..USUAL }),
        (eventual, KeyspaceSettings::strong(3, Durability::Sync)),
        (strong, KeyspaceSettings { r: 1, ..USUAL }),
        (strong, KeyspaceSettings::strong(3, Durability::Memory)),
    ] {
        assert!(
            matches!(edited(&table, id, Edit::Set(refused)), Err(KeyspaceError::Fixed(_))),
            "{refused:?}"
        );
    }
    let beyond = edited(&table, eventual, Edit::Set(KeyspaceSettings { w: 4, ..USUAL }));
    assert!(matches!(beyond, Err(KeyspaceError::Invalid(_))));
    assert!(edited(&table, strong, Edit::Set(USUAL)).unwrap().revisions.is_empty(), "nothing has changed");
}

#[test]
fn default_stays_and_names_stay_distinct() {
    let (table, eventual, _) = start();
    let rename = |name: &str| Edit::Rename(name.to_owned());
    for (id, edit) in [(KeyspaceId(0), Edit::Delete), (KeyspaceId(0), rename("b")), (eventual, rename(""))] {
        assert!(matches!(edited(&table, id, edit), Err(KeyspaceError::Invalid(_))));
    }
    assert!(matches!(edited(&table, eventual, rename("s")), Err(KeyspaceError::Exists(_))));
}

#[test]
fn a_table_from_an_old_copy_neither_deletes_nor_revives_a_keyspace() {
    let (table, id, _) = start();
    let renamed = edited(&table, id, Edit::Rename("b".to_owned())).unwrap();
    let deleted = edited(&renamed, id, Edit::Delete).unwrap();
    assert_eq!([&table, &renamed].map(|before| check_descent(before, &deleted)), [Ok(()); 2]);

    let late = |table: &Table| Table { epoch: Epoch(9), ..table.clone() };
    let mut rival = late(&Table::new(ClusterId(1), 3, 1));
    assert_eq!(rival.create_keyspace("other", USUAL), Ok(id));
    let rival = edited(&rival, id, Edit::Delete).unwrap();
    for (before, after) in [(&table, rival), (&deleted, late(&renamed)), (&renamed, late(&table))] {
        assert_eq!(check_descent(before, &after), Err(Fault::KeyspaceMissing(id)));
    }
}

#[test]
fn clients_get_the_released_format_without_what_is_deleted() {
    let (table, _, strong) = start();
    let draining = edited(&table, strong, Edit::Delete).unwrap();
    let bytes = encode_table(&draining);
    assert_eq!(decode_table(bytes.clone()).as_ref(), Ok(&draining));
    let mut plain = Table { epoch: draining.epoch, ..table.clone() };
    plain.keyspaces.remove(&strong);
    plain.returning.remove(&strong);
    assert_eq!(client_table(&bytes), client_table(&encode_table(&plain)));
    assert_eq!(Ages::new(&table).following(&table, &draining).changes(&draining, 0, table.epoch), None);
    for at in 0..bytes.len() {
        let mut damaged = bytes.to_vec();
        damaged[at] ^= 0x10;
        assert!(
            decode_table(damaged.into()).is_err() && decode_table(bytes.slice(..at)).is_err(),
            "byte {at}"
        );
    }
}

#[test]
fn a_deletion_that_a_flush_has_overtaken_is_refused_and_its_repeat_is_not() {
    let (mut table, _, origin) = start();
    (table.level, table.epoch) = (Level::ELEVEN, Epoch(5));
    let (delete, mut id) = (Edit::DeleteSealed { seal: Epoch(5), origin }, origin);
    let refusal = Err(KeyspaceError::NotNow(SEAL_LIFTED.to_owned()));
    for _ in 0..2 {
        table.seal(id).unwrap();
        let successor = table.replace_keyspace(id).unwrap();
        assert_eq!(table.edit_keyspace(id, &delete), refusal);
        table.end_draining(id);
        assert_eq!(table.edit_keyspace(id, &delete), refusal);
        id = successor;
    }
    table.seal(id).unwrap();
    assert_eq!(table.edit_keyspace(id, &delete), Ok(()));
    table.create_keyspace("s", KeyspaceSettings::strong(3, Durability::Sync)).unwrap();
    assert_eq!(table.edit_keyspace(id, &delete), Ok(()));
    assert!(table.keyspace("s").is_some());
}

#[test]
fn another_durability_of_a_strong_keyspace_ends_all_terms_and_needs_level_11() {
    let (table, _, strong) = start();
    let set = |durability| Edit::Set(KeyspaceSettings::strong(3, durability));
    let unsynced = edited(&table, strong, set(Durability::Os)).unwrap();
    let synced = edited(&unsynced, strong, set(Durability::Sync)).unwrap();
    for (before, after) in [(&table, &unsynced), (&unsynced, &synced)] {
        assert_eq!(check_descent(before, after), Ok(()));
        assert!(after.sectors.iter().all(|sector| sector.conf_epoch == after.epoch));
    }
    assert_eq!([&table, &unsynced, &synced].map(|it| it.has_become_synced(strong)), [false, false, true]);
    assert_eq!(edited(&synced, strong, set(Durability::Sync)).unwrap().sectors, synced.sectors);

    let old = Table { level: Level::TEN, ..table };
    assert!(matches!(edited(&old, strong, set(Durability::Os)), Err(KeyspaceError::NotNow(_))));
}
