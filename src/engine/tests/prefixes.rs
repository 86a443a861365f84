//! Tests that a search for a prefix finds what a walk finds, at a cost that follows the matches.

use super::*;
use crate::limits::SEARCH_LOOKS_MAX;
use gtstore_protocol::memory::Pressure;
use gtstore_protocol::mutant::Mutant;
use proptest::prelude::*;

/// An engine with one shard, and the number of its writes.
struct Keys {
    bench: Bench,
    seq: u64,
}

type Listed = Vec<(u32, Vec<u8>, Dot)>;

impl Keys {
    fn new(planted: Planted) -> Self {
        let settings =
            EngineSettings { segment_bytes: 1 << 30, garbage_bytes: 1 << 30, planted, ..settings() };
        Self { bench: Bench::open_with(SimDisk::default(), settings), seq: 0 }
    }

    fn numbered(count: u32, planted: Planted) -> Self {
        let mut keys = Self::new(planted);
        (0..count).for_each(|number| keys.put(name(number).as_bytes(), false));
        keys
    }

    /// Writes a key. An expiry makes its entry longer, so that it mostly moves.
    fn put(&mut self, key: &[u8], expires: bool) {
        self.seq += 1;
        let dot = Dot { actor: Actor { node: NodeId(1), incarnation: Incarnation(1) }, seq: self.seq };
        let (mut object, expiry) = (Object::default(), expires.then_some(WallMs(1 << 50)));
        let sibling = Sibling { dot, stamp: Stamp(self.seq), expiry, content: value(1) };
        object.put(Replaces::All, &VersionVector::default(), sibling);
        self.bench.engine.merge(SHARD, key, &object, Durability::Sync);
    }

    fn remove(&mut self, key: &[u8]) {
        let engine = &mut self.bench.engine;
        let Some(outline) = engine.outline(SHARD, key) else { return };
        assert!(
            engine.forget(SHARD, &Key::copy_from_slice(key), outline.context(), Durability::Sync).changed
        );
    }

    fn search(&mut self, search: &mut Search<'_>, after: (u32, &[u8])) -> Listed {
        self.bench.engine.prepare_search(SHARD, search, false);
        self.search_unprepared(search, after)
    }

    fn search_unprepared(&self, search: &mut Search<'_>, after: (u32, &[u8])) -> Listed {
        let met = self.bench.engine.matching(SHARD, after, search);
        met.filter_map(|met| Some((met.tag, met.key.to_vec(), met.outline?.siblings()[0].dot))).collect()
    }

    fn list(&mut self, prefix: &str) -> Listed {
        self.search(&mut Search::new(prefix.as_bytes(), 1000), (0, b""))
    }

    fn walk(&self, prefix: &[u8], after: (u32, &[u8])) -> Listed {
        let all = self.bench.engine.walk_from(SHARD, 0);
        let wanted = all.filter(|&(tag, key, _)| key.starts_with(prefix) && (tag, key) > after);
        wanted.map(|(tag, key, outline)| (tag, key.to_vec(), outline.siblings()[0].dot)).collect()
    }

    fn lists_as_it_walks(&mut self, prefix: &str) -> bool {
        self.list(prefix) == self.walk(prefix.as_bytes(), (0, b""))
    }

    fn bytes(&self) -> usize {
        self.bench.engine.index.resident_bytes()
    }
}

fn name(number: u32) -> String {
    format!("key:{number:05}")
}

#[derive(Clone, Debug)]
enum Step {
    Put(Vec<u8>, bool),
    Overwrite(usize, bool),
    Remove(usize),
    List { prefix: Vec<u8>, after: Option<usize>, wanted: usize, is_prepared: bool },
}

/// Keys that are prefixes of each other, end in the lowest or highest byte, or have a long start in common.
fn key() -> impl Strategy<Value = Vec<u8>> {
    let parts: Vec<&[u8]> = vec![b"\0", b"a", b"b", b"\xff", b"aaaaaaa", b"\0\0\0\0\0\0\0\0"];
    prop::collection::vec(prop::sample::select(parts), 1..6).prop_map(|parts| parts.concat())
}

fn step() -> impl Strategy<Value = Step> {
    let list = (key(), 0..10_usize, any::<Option<usize>>(), 1..200_usize, prop::bool::weighted(0.9));
    prop_oneof![
        (key(), any::<bool>()).prop_map(|(key, expires)| Step::Put(key, expires)),
        any::<(usize, bool)>().prop_map(|(at, expires)| Step::Overwrite(at, expires)),
        any::<usize>().prop_map(Step::Remove),
        list.prop_map(|(mut prefix, length, after, wanted, is_prepared)| {
            prefix.truncate(length);
            Step::List { prefix, after, wanted, is_prepared }
        }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn a_search_finds_what_a_walk_finds(
        mut names in prop::collection::vec(key(), 50..400),
        steps in prop::collection::vec(step(), 1..200),
    ) {
        let mut keys = Keys::new(Planted::NONE);
        names.iter().for_each(|key| keys.put(key, false));
        for step in steps {
            match step {
                Step::Put(key, expires) => {
                    keys.put(&key, expires);
                    names.push(key);
                }
                Step::Overwrite(at, expires) => keys.put(&names[at % names.len()], expires),
                Step::Remove(at) => keys.remove(&names[at % names.len()]),
                Step::List { prefix, after, wanted, is_prepared } => {
                    let after = after.map(|at| &names[at % names.len()][..]);
                    let after = after.map_or((0, &b""[..]), |key| (gtstore_protocol::ring::tag_of(key), key));
                    let search = &mut Search::new(&prefix, wanted);
                    let found = match is_prepared {
                        true => keys.search(search, after),
                        false => keys.search_unprepared(search, after),
                    };
                    prop_assert_eq!(found, keys.walk(&prefix, after));
                }
            }
        }
        keys.bench.engine.index.audit();
    }
}

#[test]
fn an_order_follows_the_entries_that_a_write_moves() {
    for planted in [Planted::NONE, Planted::one(Mutant::MoveBehindOrder)] {
        let mut keys = Keys::numbered(1000, planted);
        assert_eq!(keys.list("key:0012").len(), 10);
        (120..130).for_each(|number| keys.put(name(number).as_bytes(), true));
        assert_eq!(keys.lists_as_it_walks("key:0012"), planted == Planted::NONE);
    }
}

#[test]
fn an_order_follows_the_entries_that_defragmenting_moves() {
    for planted in [Planted::NONE, Planted::one(Mutant::MoveBehindOrder)] {
        let mut keys = Keys::numbered(20_000, planted);
        (0..20_000).step_by(3).for_each(|number| keys.remove(name(number).as_bytes()));
        let (mut is_right, before) = (keys.lists_as_it_walks("key:199"), keys.bytes());
        for _ in 0..30 {
            keys.bench.turn();
            is_right &= keys.lists_as_it_walks("key:199");
        }
        assert!(keys.bytes() < before);
        assert_eq!(is_right, planted == Planted::NONE);
        keys.bench.engine.index.audit();
    }
}

#[test]
fn an_order_takes_at_most_five_bytes_a_key_and_goes_when_the_shard_is_no_longer_listed() {
    let (mut listed, mut plain) = (Keys::numbered(4200, Planted::NONE), Keys::numbered(4200, Planted::NONE));
    assert_eq!(listed.list("key:").len(), 4200);
    listed.bench.engine.prepare_search(SHARD, &mut Search::new(b"rare", 10), true);
    assert_eq!(listed.bytes(), plain.bytes(), "neither a common prefix nor a resumed search sorts");
    assert!(listed.list("rare").is_empty());
    for number in 4200..4200 + 4200 / 8 + 1 {
        assert!((4 * 4200..=5 * 4200).contains(&(listed.bytes() - plain.bytes())));
        [&mut listed, &mut plain].into_iter().for_each(|keys| keys.put(name(number).as_bytes(), false));
    }
    assert_eq!(listed.bytes(), plain.bytes());
    (0..2).for_each(|_| assert!(listed.list("rare").is_empty()));
    assert!(listed.bytes() > plain.bytes());
    listed.bench.engine.drop_shelf(SHARD);
    assert!(listed.list("key:001").is_empty());
    listed.bench.turns(20);
    listed.bench.engine.index.audit();
}

#[test]
fn a_shard_that_changes_much_between_its_listings_is_walked_until_it_calms_down() {
    let mut keys = Keys::numbered(1000, Planted::NONE);
    let sorts_after = |changes: u32| {
        for number in 0..changes / 2 {
            keys.remove(name(number).as_bytes());
            keys.put(name(number).as_bytes(), false);
        }
        let before = keys.bytes();
        assert!(keys.lists_as_it_walks("key:0001"));
        keys.bytes() >= before + 4000
    };
    assert_eq!([0, 200, 200, 200, 20].map(sorts_after), [true, false, false, false, true]);
}

#[test]
fn a_node_that_runs_out_of_memory_stops_sorting_and_then_drops_its_orders() {
    let mut keys = Keys::numbered(1000, Planted::NONE);
    let plain = keys.bytes();
    let stages = [Pressure::Tight, Pressure::Ample, Pressure::Tight, Pressure::Short, Pressure::Tight];
    let has_order = stages.map(|pressure| {
        keys.bench.engine.set_pressure(pressure);
        assert!(keys.lists_as_it_walks("key:0001"));
        keys.bench.engine.index.audit();
        keys.bytes() > plain
    });
    assert_eq!(has_order, [false, true, true, false, false]);
}

#[test]
fn one_page_searches_hundreds_of_shards_that_have_their_orders() {
    let mut keys = Keys::numbered(5000, Planted::NONE);
    let first = &mut Search::new(b"key:00123", 10);
    assert_eq!(keys.search(first, (0, b"")).len(), 1);
    assert!(first.is_spent());
    let again = &mut Search::new(b"key:00123", 10);
    (0..300).for_each(|_| assert_eq!(keys.search(again, (0, b"")).len(), 1));
    assert!(!again.is_spent());
}

#[test]
fn a_shard_that_is_too_large_to_sort_is_walked_in_several_pages() {
    let mut keys = Keys::numbered(2 * SEARCH_LOOKS_MAX as u32 + 1000, Planted::NONE);
    let (before, mut found, mut starts) = (keys.bytes(), Vec::new(), vec![0]);
    for page in 0..3 {
        let (search, engine) = (&mut Search::new(b"key:001", 1000), &mut keys.bench.engine);
        engine.prepare_search(SHARD, search, false);
        for met in engine.matching(SHARD, (starts[page], b""), search) {
            let Some(outline) = met.outline else {
                starts.push(met.tag);
                break;
            };
            found.push((met.tag, met.key.to_vec(), outline.siblings()[0].dot));
        }
    }
    assert_eq!((starts.len(), keys.bytes()), (3, before));
    assert_eq!(found, keys.walk(b"key:001", (0, b"")));
}
