//! Tests of what the comparison with a real Redis does not cover: large counts, cached counts, and damaged values.

use super::*;
use crate::call::Call;
use gtstore_engine::testing::Rng;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use twox_hash::XxHash3_64;

fn run(view: &mut View<'_>, line: &str) -> Reply {
    Call::parse(line.split(' ').map(|word| word.to_owned().into()).collect()).unwrap().run(view)
}

fn add(view: &mut View<'_>, numbers: std::ops::Range<usize>) -> Bytes {
    run(view, &numbers.fold("PFADD k".to_owned(), |line, number| line + " " + &number.to_string()));
    view.take_changes().next().unwrap().1.unwrap().bytes
}

/// The figures are from Redis 8.8: STRLEN, DIGEST and PFCOUNT of a key with the numbers below each bound.
#[test]
fn bytes_and_counts_are_those_of_redis() {
    for (bound, bytes, digest, count) in [
        (0, 18, 0x414c_d495_6bad_15e7, 0),
        (1, 21, 0x89a4_1228_3656_4fd0, 1),
        (100, 287, 0x57e7_2720_e6b8_672c, 100),
        (1_600, 2926, 0xeb4e_3169_4396_2c9b, 1_611),
        (1_700, 12304, 0x2ae0_4f62_ad37_ec6d, 1_709),
        (60_000, 12304, 0xa07e_275a_9272_931c, 60_453),
    ] {
        let mut view = View::new(1, 1, VALUE_BYTES_MAX);
        let value = add(&mut view, 0..bound);
        assert_eq!((value.len(), XxHash3_64::oneshot(&value)), (bytes, digest), "{bound}");
        assert_eq!(run(&mut view, "PFCOUNT k"), Reply::Integer(count));
        assert_eq!(view.take_changes().count(), 0);
    }
}

#[test]
fn a_count_that_redis_has_cached_holds_until_a_change() {
    let mut view = View::new(1, 1, VALUE_BYTES_MAX);
    let mut value = add(&mut view, 0..3).to_vec();
    value[8..16].copy_from_slice(&77_u64.to_le_bytes());
    view.put_string(&"k".into(), value.into(), None).unwrap();
    let replies = ["PFADD k 1", "PFCOUNT k", "PFADD k 3", "PFCOUNT k"].map(|line| run(&mut view, line));
    assert_eq!(replies, [0, 77, 1, 4].map(Reply::Integer));
}

#[test]
fn no_bytes_in_a_sketch_cause_a_panic() {
    let (mut rng, mut refusals) = (Rng::new(1), 0);
    let values = [40, 2000].map(|bound| add(&mut View::new(1, 1, VALUE_BYTES_MAX), 0..bound));
    for _ in 0..100 {
        let (mut view, mut value) = (View::new(1, 1, VALUE_BYTES_MAX), rng.pick(&values).unwrap().to_vec());
        let at = rng.index(value.len());
        match rng.below(4) {
            0 => value.truncate(at),
            1 => value[at..].fill(0xff),
            _ => value[at] = rng.any() as u8,
        }
        view.put_string(&"k".into(), value.into(), None).unwrap();
        let replies = ["PFCOUNT k", "PFADD k a b", "PFMERGE new k"].map(|line| run(&mut view, line).fate());
        assert!(replies.iter().all(|fate| *fate == replies[0]));
        refusals += usize::from(replies[0].is_some());
    }
    assert!((20..90).contains(&refusals), "{refusals}");
}
