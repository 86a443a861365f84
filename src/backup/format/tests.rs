//! Tests that backup files are read back as they were written, and that all damage is detected.

use super::*;
use crate::{Base, Chain, Saving};
use gtstore_protocol::ring::{sector_of, tag_of};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::io::Cursor;

const SECTORS: u16 = 16;
type State = BTreeMap<(bool, u8), Vec<u8>>;

fn entries(state: &State) -> Vec<Entry> {
    let entry = |(&(is_strong, key), bytes): (&(bool, u8), &Vec<u8>)| Entry {
        keyspace: if is_strong { KeyspaceId::FIRST_STRONG } else { KeyspaceId(0) },
        key: vec![b'k', key].into(),
        values: vec![Value { kind: 0, version: is_strong.into(), expiry: None, bytes: bytes.clone().into() }],
    };
    let mut entries: Vec<Entry> = state.iter().map(entry).collect();
    entries.sort_by_key(|entry| entry.rank(SECTORS));
    entries
}

fn open(runs: &[Vec<u8>]) -> Result<Chain<&[u8]>, Error> {
    Chain::open(runs.iter().zip(1..).map(|(run, number)| (&run[..], format!("run {number}"))))
}

fn save(state: &State, base: &[Vec<u8>]) -> (Vec<u8>, Tail) {
    save_entries(&entries(state), base, Deletes::Hashed)
}

fn save_entries(entries: &[Entry], base: &[Vec<u8>], deletes: Deletes) -> (Vec<u8>, Tail) {
    let settings = KeyspaceSettings::majority(3);
    let head = Head {
        id: base.len() as u128 + 1,
        base: Some(base.len() as u128).filter(|&id| id > 0),
        cluster: ClusterId(7),
        at: WallMs(1_800_000_000_000),
        sectors: SECTORS,
        keyspaces: vec![SavedKeyspace { id: KeyspaceId(0), name: "default".to_owned(), settings }],
        prepared: Vec::new(),
        logins: None,
        limits: None,
        together: None,
        returning: None,
        leased: None,
        level: None,
    };
    let mut run = Vec::new();
    let base = open(base).ok().map(|chain| Base { chain, deletes });
    let mut saving = Saving::new((&mut run, "new"), &head, base).unwrap();
    entries.iter().for_each(|entry| saving.add(entry).unwrap());
    let (tail, _) = saving.finish([], Gaps::default()).unwrap();
    (run, tail)
}

fn read(runs: &[Vec<u8>]) -> Result<Vec<Entry>, Error> {
    let mut found = Vec::new();
    open(runs)?.verify(|entry| {
        found.push(entry.clone());
        Ok(())
    })?;
    Ok(found)
}

fn sample() -> State {
    State::from([((false, b'a'), b"one".to_vec()), ((true, b'b'), b"two".to_vec())])
}

fn state() -> impl Strategy<Value = State> {
    prop::collection::btree_map((any::<bool>(), 0..12u8), prop::collection::vec(0..2u8, 0..2), 0..20)
}

proptest! {
    #[test]
    fn a_chain_leads_to_its_last_state_and_has_only_changes(
        states in prop::collection::vec((state(), prop_oneof![Just(Deletes::Named), Just(Deletes::Hashed)]), 1..5),
    ) {
        let (mut runs, mut before) = (Vec::new(), State::new());
        for (state, deletes) in states {
            let (run, tail) = save_entries(&entries(&state), &runs, deletes);
            let written = state.iter().filter(|&(key, value)| before.get(key) != Some(value)).count();
            let deleted = before.keys().filter(|key| !state.contains_key(key)).count();
            prop_assert_eq!((tail.written, tail.deleted), (written as u64, deleted as u64));
            prop_assert_eq!(summarize(Cursor::new(&run), "run").unwrap().1, tail);
            runs.push(run);
            prop_assert_eq!(read(&runs).unwrap(), entries(&state));
            before = state;
        }
    }

    #[test]
    fn blocks_with_right_checksums_and_any_content_cause_no_panic(
        kind in 0..4u8,
        deletes in prop_oneof![Just(Deletes::Named), Just(Deletes::Hashed)],
        content in prop::collection::vec(prop_oneof![Just(0u8), Just(1), any::<u8>()], 0..80),
    ) {
        let (whole, mut run) = (save(&sample(), &[]).0, Vec::new());
        let mut blocks = BlockWriter::new(&mut run, "run", deletes).unwrap();
        blocks.write(HEAD, &encode(&RunReader::new(&whole[..], "run").unwrap().head)).unwrap();
        blocks.write(kind, &content).unwrap();
        blocks.write(TAIL, &encode(&Tail::default())).unwrap();
        prop_assert!(read(&[run]).map_or(true, |entries| entries.is_empty()));
    }
}

#[test]
fn every_flipped_bit_and_every_cut_is_refused_by_name() {
    let (run, _) = save(&sample(), &[]);
    let flipped = (0..run.len() * 8).map(|bit| {
        let mut run = run.clone();
        run[bit / 8] ^= 1 << (bit % 8);
        run
    });
    let cut = (0..run.len()).map(|length| run[..length].to_vec());
    for damaged in flipped.chain(cut).chain([[&run[..], b"x"].concat()]) {
        assert!(matches!(read(&[damaged]), Err(Error::Damaged { run, .. }) if run == "run 1"));
    }
}

#[test]
fn changes_need_the_base_that_they_were_made_from() {
    let (first, other) = (save(&sample(), &[]).0, save(&State::new(), &[]).0);
    let second = save(&sample(), &[first]).0;
    assert!(read(std::slice::from_ref(&second)).unwrap_err().to_string().contains("builds on is missing"));
    assert!(read(&[other, second]).unwrap_err().to_string().contains("run 2 does not add up"));
}

fn entry(key: &[u8], value: &'static str) -> Entry {
    let values = vec![Value { kind: 0, version: 0, expiry: None, bytes: value.into() }];
    Entry { keyspace: KeyspaceId(0), key: Bytes::copy_from_slice(key), values }
}

#[test]
fn a_hashed_delete_does_not_hold_its_key() {
    const KEY: &[u8] = b"user:q7xk2mzw@example.org";
    let base = [save_entries(&[entry(KEY, "x")], &[], Deletes::Named).0];
    let holds_key =
        |deletes| save_entries(&[], &base, deletes).0.windows(KEY.len()).any(|bytes| bytes == KEY);
    assert!(holds_key(Deletes::Named) && !holds_key(Deletes::Hashed));
}

#[test]
fn a_hashed_delete_spares_the_other_keys_of_its_bucket() {
    let mut seen = BTreeMap::new();
    let mut twins = (0u32..)
        .map(|number| Bytes::from(number.to_string()))
        .find_map(|key| {
            Some([seen.insert((sector_of(&key, SECTORS.into()), tag_of(&key)), key.clone())?, key])
        })
        .unwrap();
    twins.sort();
    let [low, high] = &twins;
    let states = [
        vec![entry(low, "1"), entry(high, "1")],
        vec![entry(low, "2")],
        vec![entry(high, "3")],
        vec![entry(low, "4"), entry(high, "3")],
        vec![],
    ];
    let mut runs = Vec::new();
    for state in states {
        runs.push(save_entries(&state, &runs, Deletes::Hashed).0);
        assert_eq!(read(&runs).unwrap(), state);
    }
}

/// Backups are kept for years, so a released format must stay readable. The compressor's output may change, so only
/// reading is tested against fixed bytes.
#[test]
fn a_released_run_is_read() {
    let released = include_str!("released.hex").split_whitespace().collect::<String>();
    let byte = |at| u8::from_str_radix(&released[at..at + 2], 16).unwrap();
    let written: String = save(&sample(), &[]).0.iter().map(|byte| format!("{byte:02x}")).collect();
    let run: Vec<u8> = (0..released.len()).step_by(2).map(byte).collect();
    assert_eq!(read(&[run]).ok(), Some(entries(&sample())), "this build writes {written}");
}
