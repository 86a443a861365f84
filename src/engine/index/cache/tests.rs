//! Tests of the cache against a model of its contents.

use super::*;
use proptest::prelude::*;

#[derive(Clone, Debug)]
enum Step {
    Insert(usize),
    Pin(usize),
    Read(usize),
    Remove(usize),
    SetOwner(usize),
    /// Evicts once, with all but this number of records on disk.
    Evict(u64),
    Compact,
}

fn length() -> impl Strategy<Value = usize> {
    prop_oneof![8 => 0_usize..400, 1 => 400_usize..6000]
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        12 => length().prop_map(Step::Insert),
        1 => length().prop_map(Step::Pin),
        4 => any::<usize>().prop_map(Step::Read),
        3 => any::<usize>().prop_map(Step::Remove),
        1 => any::<usize>().prop_map(Step::SetOwner),
        1 => Just(Step::Compact),
        3 => (0_u64..20).prop_map(Step::Evict),
    ]
}

#[derive(Clone, Debug)]
struct Held {
    slot: CacheSlot,
    value: Bytes,
    position: u64,
    read: bool,
}

/// A cache and its expected contents.
struct Model {
    cache: Cache,
    held: BTreeMap<Handle, Held>,
    next: u32,
}

struct Holders<'a> {
    held: &'a mut BTreeMap<Handle, Held>,
    written: u64,
}

impl Owners for Holders<'_> {
    fn hold(&self, owner: Handle, slot: CacheSlot) -> bool {
        self.held.get(&owner).is_some_and(|held| held.slot == slot)
    }

    fn change(&mut self, owner: Handle, old: CacheSlot, new: Option<CacheSlot>) {
        let entry = self.held.get_mut(&owner).unwrap();
        assert_eq!(entry.slot, old);
        match new {
            Some(slot) => (entry.slot, entry.read) = (slot, false),
            None => {
                // Only a small value that was read must survive eviction. A large one uses up its second chance by
                // being requeued, which this model is not told about.
                let spared = entry.read && entry.value.len() < 512;
                assert!(entry.position < self.written && !spared, "{entry:?} at {}", self.written);
                self.held.remove(&owner);
            }
        }
    }
}

impl Model {
    fn new(bytes_max: usize) -> Self {
        Self { cache: Cache::new(bytes_max), held: BTreeMap::new(), next: 0 }
    }

    fn insert(&mut self, length: usize, pinned: bool) -> Handle {
        self.next += 1;
        let owner = Handle(self.next);
        let position = if pinned { PINNED } else { self.next.into() };
        let value = Bytes::from(vec![self.next as u8; length]);
        let slot = self.cache.insert(owner, &value, position).unwrap();
        assert!(self.held.values().all(|held| held.slot != slot), "{slot:?} is in use");
        self.held.insert(owner, Held { slot, value, position, read: false });
        owner
    }

    fn pick(&self, at: usize) -> Option<Handle> {
        self.held.keys().nth(at % self.held.len().max(1)).copied()
    }

    fn read(&mut self, owner: Handle) {
        let held = self.held.get_mut(&owner).unwrap();
        held.read = true;
        assert_eq!(self.cache.get(held.slot).as_ref(), Some(&held.value));
    }

    fn evict(&mut self, written: u64) -> bool {
        self.cache.evict(written, &mut Holders { held: &mut self.held, written })
    }

    fn compact(&mut self) {
        self.cache.compact_slice(&mut Holders { held: &mut self.held, written: 0 });
        self.cache.release();
    }

    fn remove(&mut self, owner: Handle) {
        if let Some(held) = self.held.remove(&owner) {
            self.cache.remove(held.slot, held.value.len());
        }
    }

    fn evict_all(&mut self, written: u64) {
        let calls = (0..100_000).take_while(|_| self.evict(written)).count();
        assert!(calls < 100_000, "eviction has no end");
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Insert(length) => drop(self.insert(length, false)),
            Step::Pin(length) => drop(self.insert(length, true)),
            Step::Read(at) => self.pick(at).into_iter().for_each(|owner| self.read(owner)),
            Step::Remove(at) => self.pick(at).into_iter().for_each(|owner| self.remove(owner)),
            Step::SetOwner(at) => {
                let Some(owner) = self.pick(at) else { return };
                let held = self.held.remove(&owner).unwrap();
                self.next += 1;
                self.cache.set_owner(held.slot, Handle(self.next));
                self.held.insert(Handle(self.next), held);
            }
            Step::Compact => self.compact(),
            Step::Evict(behind) => drop(self.evict(u64::from(self.next).saturating_sub(behind))),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn a_value_is_found_until_it_is_removed_or_its_owner_is_told(
        steps in prop::collection::vec(step(), 1..600),
    ) {
        let mut model = Model::new(0);
        for step in &steps {
            model.step(step);
        }
        for owner in model.held.keys().copied().collect::<Vec<_>>() {
            model.read(owner);
        }
        model.evict_all(u64::MAX);
        prop_assert!(model.cache.bytes <= model.cache.bytes_max);
        for owner in model.held.keys().copied().collect::<Vec<_>>() {
            model.remove(owner);
        }
        prop_assert_eq!((model.cache.bytes, model.cache.live_bytes), (0, 0));
        prop_assert!(model.cache.queue.is_empty() && model.cache.pinned_large_bytes == 0);
    }
}

#[test]
fn what_is_not_on_disk_is_not_dropped_however_full_it_is() {
    let mut model = Model::new(0);
    for _ in 0..1000 {
        model.insert(100, false);
    }
    model.evict_all(1);
    assert_eq!(model.held.len(), 1000);
    model.evict_all(1001);
    assert!(model.held.len() < 200 && model.cache.bytes <= model.cache.bytes_max);
}

#[test]
#[ignore = "slow without optimisation"]
fn what_is_read_outlives_what_is_not() {
    let mut model = Model::new(1 << 20);
    let wanted: Vec<Handle> = (0..100).map(|_| model.insert(100, false)).collect();
    for number in 0..100_000 {
        model.insert(100, false);
        if number % 100 == 0 {
            wanted.iter().for_each(|&owner| model.read(owner));
        }
        model.evict_all(u64::MAX);
    }
    assert!(model.held.len() < 10_500);
    wanted.iter().for_each(|&owner| model.read(owner));
}

#[test]
#[ignore = "slow without optimisation"]
fn values_that_were_replaced_do_not_push_out_those_that_were_not() {
    let mut model = Model::new(1 << 20);
    let still: Vec<Handle> = (0..1000).map(|_| model.insert(100, false)).collect();
    for number in 0..50_000 {
        let owner = model.insert(100, false);
        // Keep a few values, or the chunks would be freed without being evicted.
        if number % 20 != 0 {
            model.remove(owner);
        }
        model.evict_all(u64::MAX);
    }
    still.iter().for_each(|&owner| model.read(owner));
}

#[test]
fn pinned_values_are_refused_before_their_memory_has_no_more_names_and_copies_of_them_later() {
    let gib = 1_u64 << 30;
    let of = |small, large| Pinned { small, large };
    let said = |pinned: Pinned, bytes_max| (pinned.is_full(bytes_max), pinned.is_used_up(bytes_max));
    assert_eq!(said(of(29 * gib, 0), 64 * gib), (false, false));
    assert_eq!(said(of(30 * gib, 0), 64 * gib), (true, false), "there is memory, but 32 GiB are named");
    assert_eq!(said(of(31 * gib, 0), 64 * gib), (true, true));
    assert_eq!(said(of(0, 40 * gib), 64 * gib), (false, false), "large ones have names enough");
    assert_eq!(said(of(gib, 3 * gib), 4 * gib), (true, false));
    assert_eq!(said(of(gib, 8 * gib), 4 * gib), (true, true));
    assert_eq!(said(of(64 << 10, 0), 0), (true, false), "one page is no reason to refuse repair");
}

#[test]
fn pinned_values_are_counted_apart_and_stay() {
    let mut model = Model::new(0);
    let owners = [10, 400, 100_000].map(|length| model.insert(length, true));
    for _ in 0..1000 {
        model.insert(100, false);
    }
    model.evict_all(u64::MAX);
    owners.iter().for_each(|&owner| model.read(owner));
    assert!(model.cache.pinned_bytes() >= 100_410 && model.cache.bytes <= model.cache.bytes_max);
}

#[test]
fn a_few_values_among_removed_ones_do_not_keep_their_chunks() {
    let mut model = Model::new(1 << 20);
    let owners: Vec<Handle> = (0..5000).map(|_| model.insert(100, false)).collect();
    owners.iter().filter(|owner| !owner.0.is_multiple_of(50)).for_each(|&owner| model.remove(owner));
    assert!(model.cache.bytes > 500_000);
    model.compact();
    assert!(model.cache.bytes <= 3 * model.cache.chunk_bytes && !model.cache.can_shrink(0));
    // The copies are not on disk either, so even the smallest cache must keep them.
    model.cache.bytes_max = 0;
    model.evict_all(1);
    owners.iter().filter(|owner| owner.0.is_multiple_of(50)).for_each(|&owner| model.read(owner));
}
