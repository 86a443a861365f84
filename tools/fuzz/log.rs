//! A data directory: segments, index files and the manifest. The parts of an input write it, and an engine opens it.

use crate::input::{crc, length, part, parts, summed};
use gtstore_engine::testing::SimDisk;
use gtstore_engine::{
    BadStretch, Engine, EngineSettings, FORMAT_VERSION, FileName, Manifest, MergeRecord, Record,
    RecordOutline, ShelfRecord, Staged, Storage, index_file, inspect, read_record, recover, replace,
    write_record,
};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::types::{Actor, Dot, Incarnation, KeyspaceId, NodeId, SectorId, Stamp, WallMs};
use gtstore_protocol::version::{Content, Sibling, VersionVector};
use gtstore_protocol::wire::codec::Writer;
use std::hint::black_box;
use std::io;

// The kinds of part. Any other is appended to the segment as it is.
/// A record's shard and body.
const RECORD: u8 = 1;
/// Such a record with a wrong checksum of its body.
const DAMAGED: u8 = 2;
/// Seals the segment, and lets the engine index it.
const SEAL: u8 = 3;
/// Seals the segment, and writes an index file whose entry count and body come from this part of the input.
const INDEX: u8 = 4;
/// The fields of the manifest. Without this part it lists the sealed segments.
const MANIFEST: u8 = 5;

const SETTINGS: EngineSettings = EngineSettings {
    cache_bytes: 0,
    segment_bytes: 1000,
    segment_salt: 0,
    garbage_bytes: 0,
    reserve_bytes: 0,
    reap_after_ms: 1000,
    scrub_bytes_per_second: 0,
    planted: Planted::NONE,
};

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let dot = |seq| Dot { actor: Actor { node: NodeId(1), incarnation: Incarnation(1) }, seq };
    let merge = |keyspace, seq, content: Option<&'static str>| {
        let (expiry, content) = (
            content.map(|_| WallMs(9)),
            content.map_or(Content::Tombstone, |text| Content::Value(text.into())),
        );
        let mut context = VersionVector::default();
        context.add(dot(seq));
        let added = vec![Sibling { dot: dot(seq), stamp: Stamp(seq), expiry, content }];
        let kept = (1..seq).map(dot).collect();
        MergeRecord { keyspace, sector: SectorId(0), key: "k".into(), context, kept, added }
    };
    let seeds = [KeyspaceId(0), KeyspaceId::FIRST_STRONG].map(|keyspace| {
        let records = [
            Record::Batch { watermark: 0 },
            Record::Merge(merge(keyspace, 1, Some("value"))),
            Record::Merge(merge(keyspace, 2, None)),
            Record::Staged(merge(keyspace, 3, Some("staged"))),
            Record::Commit(Staged { start: 0, end: 1000 }),
            Record::Shelf(ShelfRecord { keyspace, dropped_below: 40, ..ShelfRecord::default() }),
            Record::Settled(BadStretch { position: 1, end: 2 }),
        ];
        let tail = records
            .map(|it| encoded(&it))
            .map(|it| part(RECORD, &[&it[12..16], &it[24..]].concat()))
            .concat();
        let sealed = [&tail[..], &part(SEAL, &[]), &tail].concat();
        let mut disk = directory(&sealed).expect("a disk without faults");
        assert!(inspect::check(&mut disk).is_ok_and(|report| report.is_clean() && report.records == 14));
        let [index, manifest] = [FileName::SegmentIndex(0), FileName::Manifest]
            .map(|file| disk.read(file).ok().flatten().expect("it was written"));
        let indexed = [tail.clone(), part(INDEX, &[&index[12..16], &index[48..]].concat())].concat();
        let listed = [sealed.clone(), part(MANIFEST, &manifest[8..manifest.len() - 4])].concat();
        [tail, sealed, indexed, listed]
    });
    seeds.concat()
}

pub(crate) fn check(input: &[u8]) {
    let mut disk = directory(input).expect("a disk without faults");
    black_box((inspect::check(&mut disk).is_ok(), Engine::open(&mut disk.clone(), SETTINGS).is_ok()));
    if parts(input).all(|(kind, _)| kind != INDEX)
        && let Some(first) = replay(&mut disk)
    {
        let mut files =
            disk.list().into_iter().flatten().filter(|it| matches!(it, FileName::SegmentIndex(_)));
        files.try_for_each(|index| disk.remove(index)).expect("a disk without faults");
        assert_eq!(replay(&mut disk), Some(first), "a second recovery, without index files");
    }
}

fn replay(disk: &mut SimDisk) -> Option<Vec<RecordOutline>> {
    let mut records = Vec::new();
    recover(disk, SETTINGS.segment_bytes, Planted::NONE, &mut |group| records.extend_from_slice(group))
        .ok()?;
    Some(records)
}

fn directory(input: &[u8]) -> io::Result<SimDisk> {
    let (mut disk, mut manifest, mut given) = (SimDisk::default(), Manifest::default(), None);
    let (version, mut end) = (FORMAT_VERSION.to_le_bytes(), 0);
    for (kind, rest) in parts(input) {
        let start = manifest.high_water;
        let (first, body) = rest.split_first_chunk().unwrap_or((&[0; 4], &[]));
        match kind {
            MANIFEST => given = Some(summed(&[b"GTSTMAN\0", rest])),
            SEAL | INDEX if start == end => {}
            SEAL | INDEX => {
                manifest.sealed.push((start, end));
                manifest.high_water = end;
                if kind == SEAL {
                    // Ignore an error: a damaged segment is left without an index file.
                    index_file::build(&mut disk, start, end).ok();
                } else {
                    let extent = [start, end, body.len() as u64].map(u64::to_le_bytes).concat();
                    let header = summed(&[b"GTSTIDX\0", &version, first, &extent, &crc(body)]);
                    disk.append(FileName::SegmentIndex(start), &[&header, body].concat())?;
                }
            }
            _ => {
                let file = FileName::Segment(start);
                if disk.length(file).is_none() {
                    disk.append(file, &summed(&[b"GTSTLOG\0", &version, &start.to_le_bytes()]))?;
                }
                let bytes = match kind {
                    RECORD => record(end, *first, crc(body), body),
                    DAMAGED => record(end, *first, [1; 4], body),
                    _ => rest.to_vec(),
                };
                disk.append(file, &bytes)?;
                end += bytes.len() as u64;
            }
        }
    }
    replace(&mut disk, FileName::Manifest, &given.map_or_else(|| manifest.encode(), Into::into))?;
    Ok(disk)
}

/// A record's bytes. If they can be read, they must survive a round trip.
fn record(position: u64, shard: [u8; 4], body_crc: [u8; 4], body: &[u8]) -> Vec<u8> {
    let bytes = [&summed(&[&length(body), &position.to_le_bytes(), &shard])[..], &body_crc, body].concat();
    if let Ok((record, _)) = read_record(&bytes.clone().into(), position) {
        assert_eq!(read_record(&encoded(&record), 0).map(|read| read.0), Ok(record));
    }
    bytes
}

fn encoded(record: &Record) -> bytes::Bytes {
    let mut out = Writer::default();
    write_record(&mut out, 0, record);
    out.into_bytes()
}
