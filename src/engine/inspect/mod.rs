//! Read-only inspection of a data directory, for `gtstore-storage --check` and `--dump`.
//!
//! It runs the recovery code, so it finds what a restart would find. Unlike a restart, it reads every byte instead
//! of trusting index files.

mod values;

use super::index::outline::{Kind, Location};
use super::log::index_file::{self, BuildError, IndexFile};
use super::log::manifest::Manifest;
use super::log::record::{
    OutlineRecord, Record, RecordOutline, SEGMENT_HEADER_BYTES, SegmentHead, ShelfRecord,
};
use super::log::scan::Scan;
use super::recovery::commits::Commits;
use super::recovery::{Damage, Recovered, RecoveryError, survey};
use super::storage::{FileName, Storage};
use bytes::Bytes;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::types::{Dot, Key, KeyspaceId, SectorId};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

pub use values::values;

/// The result of checking a data directory.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Report {
    /// The number of log segments.
    pub segments: u64,
    /// The number of sealed segments with a valid index file.
    pub indexed: u64,
    /// The number of valid records.
    pub records: u64,
    /// Bytes of the segments' files.
    pub bytes: u64,
    /// Bytes of the records that are still needed; the rest is for compaction to free.
    pub live_bytes: u64,
    /// The number of keys with a value, by keyspace and sector. Expired values are included.
    pub keys: BTreeMap<(KeyspaceId, SectorId), u64>,
    /// Bytes of a torn tail, which recovery truncates. None were acknowledged as synced.
    pub torn_bytes: u64,
    /// Files left by a crash, which recovery removes.
    pub leftovers: Vec<FileName>,
    /// Damage that lost data.
    pub damage: Vec<Damage>,
    /// Shards waiting to be rebuilt from other owners.
    pub quarantined: Vec<(KeyspaceId, SectorId)>,
    /// Damaged files that lose no data, each with a description.
    pub faults: Vec<(FileName, &'static str)>,
}

impl Report {
    /// Whether nothing is damaged.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.damage.is_empty() && self.faults.is_empty() && self.quarantined.is_empty()
    }
}

/// Calls `each` with the segment, location and content of every valid record, in log order.
///
/// # Errors
/// As for [`recover`](super::recover).
pub fn dump(
    storage: &mut impl Storage,
    each: &mut impl FnMut(u64, Location, Record),
) -> Result<Recovered, RecoveryError> {
    survey(&mut DryRun(storage), each)
}

/// Like [`dump`], but gives the records as a start replays them: without values, and staged ones only if committed.
fn replay(
    storage: &mut impl Storage,
    mut each: impl FnMut(Location, OutlineRecord),
) -> Result<Recovered, RecoveryError> {
    let mut commits = Commits::new(Planted::NONE);
    dump(storage, &mut |segment, location, record| {
        commits.pass(segment, &[RecordOutline { location, record: record.into_outline() }], &mut |group| {
            group.iter().for_each(|told| each(told.location, told.record.clone()));
        });
    })
}

/// Verifies every record, every index file against its segment, and the manifest.
///
/// # Errors
/// As for [`recover`](super::recover). Damage is not an error: see [`Report`].
pub fn check(storage: &mut impl Storage) -> Result<Report, RecoveryError> {
    let mut census = Census::default();
    let found = replay(storage, |location, record| census.count(location, record))?;
    let mut report = Report { records: found.records, torn_bytes: found.cut_bytes, ..Report::default() };
    let (settled, damage) = found.damage.iter().copied().partition(|damage| census.is_settled(damage));
    report.damage = damage;
    let settled: Vec<Damage> = settled;
    let starts: BTreeSet<u64> = settled.iter().map(|damage| damage.segment).collect();
    let dropped = "the records in a damaged range were dropped; other owners restore them";
    report.faults.extend(starts.into_iter().map(|start| (FileName::Segment(start), dropped)));
    census.close(&mut report);
    let tail = found.next_position > found.segment;
    let last = tail.then_some((found.segment, found.next_position));
    for (start, end) in found.sealed.iter().copied().chain(last) {
        report.segments += 1;
        report.bytes += SEGMENT_HEADER_BYTES as u64 + (end - start);
        let file = FileName::Segment(start);
        if Scan::sealed(file, start, end).head(storage)? != SegmentHead::Good {
            report.faults.push((file, "its header is damaged"));
        }
        if !found.damage.iter().any(|damage| damage.segment == start) {
            check_whole(storage, (start, end), &mut report)?;
        } else if read_index(storage, (start, end))?.is_some_and(|index| index.is_none()) {
            report.faults.push((FileName::SegmentIndex(start), BAD_INDEX));
        }
    }
    report.leftovers = leftovers(storage, &found)?;
    Ok(report)
}

const BAD_INDEX: &str = "it is damaged, and will be written anew";

/// Reads a segment's index file. Returns `None` if there is no such file, and `Some(None)` if it is damaged.
fn read_index(storage: &mut impl Storage, segment: (u64, u64)) -> io::Result<Option<Option<IndexFile>>> {
    if storage.read_at(FileName::SegmentIndex(segment.0), 0, 1)?.is_none() {
        return Ok(None);
    }
    index_file::read(storage, segment, Planted::NONE).map(Some)
}

/// Checks a segment that has lost no data, and its index file.
fn check_whole(storage: &mut impl Storage, segment: (u64, u64), report: &mut Report) -> io::Result<()> {
    let (start, end) = segment;
    let (file, index) = (FileName::Segment(start), FileName::SegmentIndex(start));
    let encoded = match index_file::encode_segment(storage, start, end, |_, _| Ok(())) {
        Ok(encoded) => Some(encoded),
        Err(BuildError::Io(error)) => return Err(error),
        Err(BuildError::Missing | BuildError::Damaged) => {
            report.faults.push((file, "a mark between its records is damaged"));
            None
        }
    };
    match (read_index(storage, segment)?, encoded) {
        (None, _) => {}
        (Some(None), _) => report.faults.push((index, BAD_INDEX)),
        (Some(Some(found)), Some(summary)) if found.summary == summary => report.indexed += 1,
        (Some(Some(_)), _) => report.faults.push((index, "it does not describe its segment")),
    }
    Ok(())
}

/// Files that the recovered log does not need.
fn leftovers(storage: &mut impl Storage, found: &Recovered) -> io::Result<Vec<FileName>> {
    let manifest = Manifest::read(storage)?.and_then(Result::ok).unwrap_or_default();
    let listed = manifest.sealed.iter().chain(&found.sealed).map(|segment| segment.0);
    let needed: BTreeSet<u64> = listed.chain([found.segment]).collect();
    let is_leftover = |file: &FileName| match file {
        FileName::Segment(start) | FileName::SegmentIndex(start) => !needed.contains(start),
        FileName::SegmentDraft(_)
        | FileName::SegmentIndexDraft(_)
        | FileName::ManifestDraft
        | FileName::IdentityDraft
        | FileName::TableDraft
        | FileName::FenceDraft
        | FileName::LivesDraft
        | FileName::DecreeDraft
        | FileName::LastBackupDraft => true,
        FileName::Decree
        | FileName::Manifest
        | FileName::Identity
        | FileName::SyncFailed
        | FileName::Table
        | FileName::Fence
        | FileName::Lives
        | FileName::LastBackup
        | FileName::TableDamaged(_) => false,
    };
    Ok(storage.list()?.into_iter().filter(is_leftover).collect())
}

/// The state of every key at the end of the log.
#[derive(Default)]
struct Census {
    keys: BTreeMap<((KeyspaceId, SectorId), Key), Held>,
    /// Each shard's latest state record.
    shelves: BTreeMap<(KeyspaceId, SectorId), (Location, ShelfRecord)>,
    /// The damaged ranges that have been handled, by start position. Each has its end, and the location of the record
    /// that marks it as handled.
    settled: BTreeMap<u64, (u64, Location)>,
}

/// A key's last record and its siblings. Each sibling has its dot, the record that holds its content, and whether that
/// content is a value.
struct Held {
    last: Location,
    siblings: Vec<(Dot, Location, bool)>,
}

impl Census {
    fn count(&mut self, location: Location, record: OutlineRecord) {
        match record {
            OutlineRecord::Merge { keyspace, sector, key, kept, added, .. } => {
                let key = ((keyspace, sector), Bytes::copy_from_slice(&key));
                let held =
                    self.keys.entry(key).or_insert_with(|| Held { last: location, siblings: Vec::new() });
                held.last = location;
                held.siblings.retain(|sibling| kept.contains(&sibling.0));
                held.siblings.extend(added.iter().map(|sibling| match sibling.content {
                    Kind::Value(_) => (sibling.dot, location, true),
                    Kind::Tombstone | Kind::Emptied => (sibling.dot, location, false),
                }));
            }
            OutlineRecord::Shelf(shelf) => {
                self.shelves.insert((shelf.keyspace, shelf.sector), (location, shelf));
            }
            OutlineRecord::Settled(stretch) => {
                self.settled.insert(stretch.position, (stretch.end, location));
            }
            OutlineRecord::Batch { .. } | OutlineRecord::Commit(_) => {}
        }
    }

    /// Adds the live keys and bytes to the report.
    fn close(self, report: &mut Report) {
        let said = self.shelves.values().map(|shelf| shelf.0);
        let mut live: BTreeSet<Location> = said.chain(self.settled.values().map(|entry| entry.1)).collect();
        for ((shard, _), held) in &self.keys {
            if held.last.position < self.dropped(*shard) {
                continue;
            }
            live.insert(held.last);
            live.extend(held.siblings.iter().map(|sibling| sibling.1));
            *report.keys.entry(*shard).or_default() +=
                u64::from(held.siblings.iter().any(|sibling| sibling.2));
        }
        report.live_bytes = live.iter().map(|location| u64::from(location.bytes)).sum();
        let waiting = self.shelves.iter().filter(|(_, (_, shelf))| shelf.needs_rebuild);
        report.quarantined = waiting.map(|entry| *entry.0).collect();
    }

    /// The log position before which a shard's records are void.
    fn dropped(&self, shard: (KeyspaceId, SectorId)) -> u64 {
        self.shelves.get(&shard).map_or(0, |(_, shelf)| shelf.dropped_below)
    }

    /// Whether this damage has been handled by dropping every shard it could affect.
    fn is_settled(&self, damage: &Damage) -> bool {
        match damage.place {
            Some(shard) => damage.end <= self.dropped(shard),
            None => {
                let before = self.settled.range(..=damage.position).next_back();
                before.is_some_and(|(_, (end, _))| damage.end <= *end)
            }
        }
    }
}

/// A wrapper that passes reads to the storage and silently discards writes.
struct DryRun<'a, S>(&'a mut S);

impl<S: Storage> Storage for DryRun<'_, S> {
    fn append(&mut self, _: FileName, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn extend(&mut self, _: FileName, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn overwrite(&mut self, _: FileName, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn sync(&mut self, _: FileName) -> io::Result<()> {
        Ok(())
    }

    fn sync_directory(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn read(&mut self, file: FileName) -> io::Result<Option<Bytes>> {
        self.0.read(file)
    }

    fn read_at(&mut self, file: FileName, offset: u64, length: usize) -> io::Result<Option<Bytes>> {
        self.0.read_at(file, offset, length)
    }

    fn truncate(&mut self, _: FileName, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn list(&mut self) -> io::Result<Vec<FileName>> {
        self.0.list()
    }

    fn remove(&mut self, _: FileName) -> io::Result<()> {
        Ok(())
    }

    fn rename(&mut self, _: FileName, _: FileName) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::record::ShelfRecord;
    use crate::log::testing::{Log, shard};
    use crate::testing::SimDisk;
    use gtstore_protocol::types::{Actor, Incarnation, NodeId};

    /// A log of 10 records, whose first segment has an index file.
    fn log() -> Log {
        let mut log = Log::new(1000);
        log.fill(10, 80);
        log.write_manifest();
        let (start, end) = log.sealed[0];
        index_file::build(&mut log.disk, start, end).unwrap();
        log
    }

    fn contents(disk: &mut SimDisk) -> Vec<(FileName, Bytes)> {
        let files = disk.list().unwrap();
        files.into_iter().map(|file| (file, disk.read(file).unwrap().unwrap())).collect()
    }

    #[test]
    fn a_sound_directory_is_counted_and_left_as_it_is() {
        let mut log = log();
        log.put(80);
        log.disk.append(FileName::ManifestDraft, b"x").unwrap();
        log.disk.append(FileName::LastBackup, &[0; 8]).unwrap();
        let before = contents(&mut log.disk);
        let report = check(&mut log.disk).unwrap();
        assert_eq!(contents(&mut log.disk), before);
        assert!(report.is_clean(), "{report:?}");
        assert_eq!((report.segments, report.indexed, report.records), (3, 1, 22));
        let keys = BTreeMap::from([(shard(0), 3), (shard(1), 4), (shard(2), 4)]);
        assert_eq!((report.keys, report.leftovers), (keys, vec![FileName::ManifestDraft]));
        assert!(report.live_bytes < report.bytes && report.live_bytes > report.bytes / 2);
    }

    #[test]
    fn every_flipped_byte_is_found() {
        let mut log = log();
        for (file, bytes) in contents(&mut log.disk) {
            for byte in 0..bytes.len() as u64 {
                let mut disk = log.disk.clone();
                assert!(disk.flip(file, byte, 2));
                let report = check(&mut disk);
                let is_found =
                    report.as_ref().map_or(true, |report| !report.is_clean() || report.records < 20);
                assert!(is_found, "{file:?} byte {byte}: {report:?}");
            }
        }
    }

    #[test]
    fn a_torn_tail_is_no_damage() {
        let mut log = log();
        log.put(80);
        log.disk
            .truncate(
                FileName::Segment(log.segment),
                log.disk.length(FileName::Segment(log.segment)).unwrap() - 1,
            )
            .unwrap();
        let report = check(&mut log.disk).unwrap();
        assert!(report.is_clean() && report.torn_bytes > 0, "{report:?}");
    }

    #[test]
    fn an_index_file_of_other_records_is_found() {
        let mut log = log();
        let (start, _) = log.sealed[0];
        let other = {
            let mut other = Log::new(1000);
            other.seq = 100;
            other.fill(10, 80);
            index_file::build(&mut other.disk, 0, other.sealed[0].1).unwrap();
            other.disk.read(FileName::SegmentIndex(0)).unwrap().unwrap()
        };
        log.disk.remove(FileName::SegmentIndex(start)).unwrap();
        log.disk.append(FileName::SegmentIndex(start), &other).unwrap();
        let report = check(&mut log.disk).unwrap();
        assert_eq!(report.faults.len(), 1, "{report:?}");
    }

    #[test]
    fn what_is_live_is_what_keys_still_need() {
        let dot = |seq| Dot { actor: Actor { node: NodeId(1), incarnation: Incarnation(1) }, seq };
        let mut census = Census::default();
        let mut at = 0;
        let mut add = |census: &mut Census, record: OutlineRecord| {
            census.count(Location { position: at, bytes: 100 }, record);
            at += 100;
        };
        let merge = |key: &'static str, sector, kept: &[u64], added: &[(u64, Kind)]| OutlineRecord::Merge {
            keyspace: KeyspaceId(0),
            sector: SectorId(sector),
            key: Bytes::from(key),
            context: Default::default(),
            is_staged: false,
            kept: kept.iter().map(|&seq| dot(seq)).collect(),
            added: added
                .iter()
                .map(|&(seq, content)| gtstore_protocol::version::Sibling {
                    dot: dot(seq),
                    stamp: Default::default(),
                    expiry: None,
                    content,
                })
                .collect(),
        };
        add(&mut census, merge("a", 0, &[], &[(1, Kind::Value(1))]));
        add(&mut census, merge("a", 0, &[], &[(2, Kind::Value(1))])); // The first is garbage.
        add(&mut census, merge("a", 0, &[2], &[])); // This is needed for the context alone.
        add(&mut census, merge("b", 0, &[], &[(3, Kind::Tombstone)]));
        add(&mut census, merge("c", 1, &[], &[(4, Kind::Value(1))]));
        let (keyspace, sector) = (KeyspaceId(0), SectorId(1));
        let shelf = ShelfRecord { keyspace, sector, fence: 0, dropped_below: 450, ..ShelfRecord::default() };
        add(&mut census, OutlineRecord::Shelf(shelf)); // "c" is void.
        let mut report = Report::default();
        census.close(&mut report);
        assert_eq!(report.live_bytes, 400);
        assert_eq!(report.keys, BTreeMap::from([((KeyspaceId(0), SectorId(0)), 1)]));
    }
}
