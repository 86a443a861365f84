//! Extracts a keyspace's current values from a log, to rescue them from a damaged directory.

use super::{dump, replay};
use crate::index::outline::{Kind, Location};
use crate::log::record::{OutlineRecord, Record};
use crate::recovery::{Recovered, RecoveryError};
use crate::storage::Storage;
use bytes::Bytes;
use gtstore_protocol::ring::Conflict;
use gtstore_protocol::types::{Dot, Key, KeyspaceId, SectorId};
use gtstore_protocol::version::{Object, Sibling};
use std::collections::{BTreeMap, BTreeSet};

/// Calls `each` for every value that a read of this replica would return. Values dropped from quarantined shards
/// are included, because no other owner may have them.
///
/// The log is read twice, so that only keys and versions are kept in memory, and not the values.
///
/// # Errors
/// As for [`recover`](crate::recover).
pub fn values(
    storage: &mut impl Storage,
    (keyspace, conflict): (KeyspaceId, Conflict),
    each: &mut impl FnMut(&Key, &Sibling),
) -> Result<Recovered, RecoveryError> {
    let mut latest = Latest::default();
    replay(storage, |location, record| latest.note(keyspace, location, record))?;
    let wanted = latest.values(conflict);
    dump(storage, &mut |_, location, record| {
        if let Record::Merge(merge) | Record::Staged(merge) = record {
            let wanted = merge.added.iter().filter(|sibling| wanted.contains(&(location, sibling.dot)));
            wanted.for_each(|sibling| each(&merge.key, sibling));
        }
    })
}

/// A keyspace's state at the end of the log.
#[derive(Default)]
struct Latest {
    /// Each sibling carries its value's location, or `None` for a tombstone.
    keys: BTreeMap<(SectorId, Key), Object<Option<Location>>>,
    /// Per sector, the log position before which its records are void.
    void_below: BTreeMap<SectorId, u64>,
}

impl Latest {
    fn note(&mut self, wanted: KeyspaceId, location: Location, record: OutlineRecord) {
        match record {
            OutlineRecord::Merge { keyspace, sector, key, context, kept, added, .. }
                if keyspace == wanted =>
            {
                // Copy the key, or it would pin the read buffer.
                let object = self.keys.entry((sector, Bytes::copy_from_slice(&key))).or_default();
                let stayed = object.siblings().iter().filter(|sibling| kept.contains(&sibling.dot)).cloned();
                let came = added.into_iter().map(|Sibling { dot, stamp, expiry, content }| {
                    let content = match content {
                        Kind::Value(_) => Some(location),
                        Kind::Tombstone | Kind::Emptied => None,
                    };
                    Sibling { dot, stamp, expiry, content }
                });
                *object = Object::from_parts(context, stayed.chain(came).collect::<Vec<_>>());
            }
            OutlineRecord::Shelf(shelf) if shelf.keyspace == wanted => {
                // Ignore it if a shard was dropped because of damage, since its records are the data to rescue. Other
                // drops of a shard still apply.
                if !shelf.needs_rebuild {
                    self.void_below.insert(shelf.sector, shelf.dropped_below);
                }
            }
            OutlineRecord::Merge { .. }
            | OutlineRecord::Shelf(_)
            | OutlineRecord::Batch { .. }
            | OutlineRecord::Commit(_)
            | OutlineRecord::Settled(_) => {}
        }
    }

    /// The location and dot of each value to output.
    fn values(&self, conflict: Conflict) -> BTreeSet<(Location, Dot)> {
        let mut values = BTreeSet::new();
        for ((sector, _), object) in &self.keys {
            let void_below = self.void_below.get(sector).copied().unwrap_or(0);
            let siblings = match conflict {
                Conflict::Lww => object.winner().map(std::slice::from_ref).unwrap_or_default(),
                Conflict::Siblings => object.siblings(),
            };
            let found = siblings.iter().filter_map(|sibling| Some((sibling.content?, sibling.dot)));
            values.extend(found.filter(|(location, _)| location.position >= void_below));
        }
        values
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::record::{MergeRecord, ShelfRecord};
    use crate::log::testing::{Log, merge};
    use gtstore_protocol::types::Stamp;
    use gtstore_protocol::version::Content;

    /// The next record, for this key and with this stamp.
    fn write(log: &mut Log, key: &'static str, kept: &[u64], stamp: u64) -> MergeRecord {
        log.seq += 1;
        let mut record = merge(log.seq, 1);
        record.sector = SectorId(0);
        record.key = Bytes::from(key);
        record.kept = kept.iter().map(|&seq| Dot { seq, ..record.added[0].dot }).collect();
        record.added[0].stamp = Stamp(stamp);
        record
    }

    fn found(log: &mut Log, conflict: Conflict) -> Vec<(Key, u64)> {
        let mut found = Vec::new();
        let keyspace = KeyspaceId(1);
        let each = &mut |key: &Key, sibling: &Sibling| found.push((key.clone(), sibling.dot.seq));
        values(&mut log.disk, (keyspace, conflict), each).unwrap();
        found
    }

    #[test]
    fn of_each_key_the_values_are_told_that_a_read_would_give() {
        let mut log = Log::new(1000);
        let mut records = vec![
            write(&mut log, "replaced", &[], 1),
            write(&mut log, "replaced", &[], 2),
            write(&mut log, "concurrent", &[], 9),
            write(&mut log, "concurrent", &[3], 5),
            write(&mut log, "deleted", &[], 1),
            write(&mut log, "deleted", &[], 2),
            write(&mut log, "elsewhere", &[], 1),
        ];
        records[5].added[0].content = Content::Tombstone;
        records[6].keyspace = KeyspaceId(2);
        let request = log.batch_of(records);
        log.writer.write(&mut log.disk, &request).unwrap();
        let (replaced, concurrent) = (Bytes::from("replaced"), Bytes::from("concurrent"));
        let latest = vec![(replaced.clone(), 2), (concurrent.clone(), 3)];
        assert_eq!(found(&mut log, Conflict::Lww), latest);
        assert_eq!(found(&mut log, Conflict::Siblings), [latest, vec![(concurrent, 4)]].concat());
    }

    #[test]
    fn what_was_given_up_is_told_only_while_its_sector_waits_for_other_owners() {
        let (keyspace, sector) = (KeyspaceId(1), SectorId(0));
        for needs_rebuild in [true, false] {
            let mut latest = Latest::default();
            let location = Location { position: 100, bytes: 50 };
            let mut record = merge(1, 1);
            record.sector = sector;
            latest.note(keyspace, location, Record::Merge(record).into_outline());
            let shelf = ShelfRecord {
                keyspace,
                sector,
                fence: 0,
                dropped_below: 150,
                needs_rebuild,
                ..ShelfRecord::default()
            };
            latest.note(keyspace, Location { position: 150, bytes: 50 }, OutlineRecord::Shelf(shelf));
            assert_eq!(latest.values(Conflict::Lww).len(), usize::from(needs_rebuild));
        }
    }
}
