//! Fuzzes the reader of backups. A *run* is the output of one full or incremental backup, and consists of blocks. Each
//! part of a fuzz input gives one block's kind and content, and each `HEAD` block begins another run.

use crate::input::{length, part, parts};
use gtstore_backup::{Chain, Entry, Error, Gaps, Head, SavedKeyspace, Saving, Value, summarize};
use gtstore_protocol::ring::{KeyspaceLimits, KeyspaceSettings};
use gtstore_protocol::types::{ClusterId, KeyspaceId, NodeId, WallMs};
use gtstore_protocol::wire::client::TransactionId;
use gtstore_protocol::wire::field::encode;
use std::hint::black_box;
use std::io::Cursor;
use twox_hash::XxHash3_64;

const SIGNATURE: &[u8] = b"GTSTORE-BACKUP\n";
/// The kind of an input part whose bytes are copied into the backup as they are, without a block's framing.
const RAW: u8 = 0;
const HEAD: u8 = 1;
const ENTRIES: u8 = 2;
const TAIL: u8 = 3;
/// The kind of an input part that gives a block of entries already compressed: first its uncompressed length, then the
/// compressed bytes.
const COMPRESSED: u8 = 4;

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let (strong, at) = (KeyspaceId::FIRST_STRONG, WallMs(1_800_000_000_000));
    let head = Head {
        id: 1,
        base: None,
        cluster: ClusterId(7),
        at,
        sectors: 16,
        level: None,
        keyspaces: vec![SavedKeyspace {
            id: strong,
            name: "a".into(),
            settings: KeyspaceSettings::majority(3),
        }],
        prepared: vec![TransactionId::new(1, strong, *b"ab")],
        logins: Some("users".into()),
        limits: Some(vec![(strong, KeyspaceLimits::DEFAULT)]),
        together: Some(vec![strong]),
        returning: Some(vec![strong]),
        leased: Some(vec![strong]),
    };
    let value = Value { kind: 0, version: 1, expiry: Some(at), bytes: "value".into() };
    let entries = [KeyspaceId(0), strong].map(|keyspace| Entry {
        keyspace,
        key: "k".into(),
        values: vec![value.clone()],
    });
    let (_, tail) = summarize(Cursor::new(save(&head, &entries)), "seed").expect("a whole run");
    let rest = [part(ENTRIES, &entries.each_ref().map(encode).concat()), part(TAIL, &encode(&tail))].concat();
    let run = |head: &Head| [part(HEAD, &encode(head)), rest.clone()].concat();
    let chain = [run(&head), run(&Head { id: 2, base: Some(1), ..head.clone() })].concat();
    assert_eq!(read(&runs(&chain)), entries);
    vec![run(&head), chain]
}

/// Reads the input as a chain of backups, up to the first error. Then checks that saving those entries as a new backup
/// and reading it gives the same entries.
pub(crate) fn check(input: &[u8]) {
    let runs = runs(input);
    for run in &runs {
        black_box((summarize(Cursor::new(run), "run").is_ok(), Chain::last_shard(&run[..], "run")));
    }
    let Ok(mut chain) = open(&runs) else { return };
    let entries: Vec<Entry> = std::iter::from_fn(|| chain.next_entry().ok()?).collect();
    black_box(entries.iter().map(Entry::owner).max());
    assert_eq!(read(&[save(&Head { base: None, ..chain.head().clone() }, &entries)]), entries);
}

fn runs(input: &[u8]) -> Vec<Vec<u8>> {
    let (mut runs, mut run, mut checksum) = (Vec::new(), Vec::new(), 0);
    for (kind, content) in parts(input) {
        if kind == HEAD {
            // Alternate between the two format versions. The second, which stores deletes as hashes, is used for every
            // second backup of the chain.
            let format = 1 + runs.len() as u8 % 2;
            runs.push(std::mem::replace(&mut run, [SIGNATURE, &[format]].concat()));
            checksum = 0;
        }
        let (kind, plain_bytes, stored) = match (kind, content.split_first_chunk()) {
            (RAW, _) => {
                run.extend(content);
                continue;
            }
            (COMPRESSED, Some((&plain_bytes, stored))) => (ENTRIES, plain_bytes, stored.to_vec()),
            _ => (kind, length(content), lz4_flex::block::compress(content)),
        };
        let header = [&[kind][..], &length(&stored), &plain_bytes].concat();
        checksum = XxHash3_64::oneshot_with_seed(XxHash3_64::oneshot_with_seed(checksum, &header), &stored);
        run.extend([&header[..], &checksum.to_le_bytes(), &stored].concat());
    }
    runs.into_iter().chain([run]).filter(|run| !run.is_empty()).collect()
}

fn open(runs: &[Vec<u8>]) -> Result<Chain<&[u8]>, Error> {
    Chain::open(runs.iter().map(|run| (&run[..], String::new())))
}

fn read(runs: &[Vec<u8>]) -> Vec<Entry> {
    let mut chain = open(runs).expect("whole runs");
    std::iter::from_fn(|| chain.next_entry().expect("whole runs")).collect()
}

fn save(head: &Head, entries: &[Entry]) -> Vec<u8> {
    let mut run = Vec::new();
    let saved = Saving::<&[u8], _>::new((&mut run, "run"), head, None).and_then(|mut saving| {
        entries.iter().try_for_each(|entry| saving.add(entry))?;
        saving.finish([NodeId(1)], Gaps::default())
    });
    saved.expect("memory takes every write");
    run
}
