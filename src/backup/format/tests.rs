//! Runs are read as they were written, and no damage goes unnoticed.

use super::*;
use crate::{Chain, Saving};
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
    };
    let mut run = Vec::new();
    let mut saving = Saving::new((&mut run, "new"), &head, open(base).ok()).unwrap();
    entries(state).iter().for_each(|entry| saving.add(entry).unwrap());
    let (tail, _) = saving.finish(Vec::new()).unwrap();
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
    fn a_chain_leads_to_its_last_state_and_has_only_changes(states in prop::collection::vec(state(), 1..5)) {
        let (mut runs, mut before) = (Vec::new(), State::new());
        for state in states {
            let (run, tail) = save(&state, &runs);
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
        content in prop::collection::vec(prop_oneof![Just(0u8), Just(1), any::<u8>()], 0..80),
    ) {
        let (whole, mut run) = (save(&sample(), &[]).0, Vec::new());
        let mut blocks = BlockWriter::new(&mut run, "run").unwrap();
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

/// People keep these bytes for years. The compressor may change, so only reading is pinned.
#[test]
fn a_released_run_is_read() {
    let released = include_str!("released.hex").split_whitespace().collect::<String>();
    let byte = |at| u8::from_str_radix(&released[at..at + 2], 16).unwrap();
    let written: String = save(&sample(), &[]).0.iter().map(|byte| format!("{byte:02x}")).collect();
    let run: Vec<u8> = (0..released.len()).step_by(2).map(byte).collect();
    assert_eq!(read(&[run]).ok(), Some(entries(&sample())), "this build writes {written}");
}
