//! Compares the engine with a map, under enough keys that entries and cached values move while they are changed.

use super::*;
use crate::testing::{Rng, carry_out_read};
use std::collections::BTreeMap;

const KEYS: u64 = 12_000;
const IN_MEMORY: Shard = (KeyspaceId(1), SectorId(0));

struct Model {
    bench: Bench,
    objects: BTreeMap<u64, Object>,
    rng: Rng,
    seq: u64,
    /// The number of turns that ended in the middle of a pass that moves entries.
    moving_turns: usize,
}

fn model_settings() -> EngineSettings {
    EngineSettings {
        cache_bytes: 1 << 20,
        segment_bytes: 1 << 19,
        reap_after_ms: u64::MAX,
        scrub_bytes_per_second: 0,
        ..settings()
    }
}

fn place(number: u64) -> (Shard, Key, Durability) {
    let shard = [SHARD, OTHER, IN_MEMORY][number as usize % 3];
    let durability = if shard == IN_MEMORY { Durability::Memory } else { Durability::Os };
    (shard, format!("{number:100}").into(), durability)
}

impl Model {
    fn write(&mut self, number: u64) {
        self.seq += 1;
        let (rng, seq) = (&mut self.rng, self.seq);
        let repeats = if rng.once_in(300) { 1200 } else { [2, 2, 30][rng.index(3)] };
        let expiry = rng.once_in(4).then(|| WallMs(rng.range(1000, 9000)));
        let content = match expiry {
            None if rng.once_in(10) => Content::Tombstone,
            None | Some(_) => Content::Value(seq.to_le_bytes().repeat(repeats).into()),
        };
        let actor = Actor { node: NodeId(1 + rng.index(2) as u32), incarnation: Incarnation(1) };
        let sibling = Sibling { dot: Dot { actor, seq }, stamp: Stamp(seq), expiry, content };
        let held = self.objects.entry(number).or_default();
        // A write that has not seen the key may leave it with two siblings.
        let seen = if rng.once_in(5) { VersionVector::default() } else { held.context().clone() };
        let object = Object::from_parts(seen, vec![sibling]);
        held.merge(&object);
        let (shard, key, durability) = place(number);
        self.bench.engine.merge(shard, &key, &object, durability);
    }

    fn forget(&mut self, number: u64) {
        let Some(object) = self.objects.remove(&number) else { return };
        let (shard, key, durability) = place(number);
        assert!(self.bench.engine.forget(shard, &key, object.context(), durability).changed);
    }

    fn check(&mut self, number: u64) {
        let ((shard, key, _), mut loaded) = (place(number), Loaded::new());
        let Bench { engine, disk, .. } = &mut self.bench;
        let found = loop {
            match engine.read(shard, &key, |_| true, &loaded) {
                Fetched::Whole(object) => break Some(object),
                Fetched::Absent => break None,
                Fetched::Unreadable => panic!("key {number} is unreadable"),
                Fetched::OnDisk(_) => {}
            }
            for request in engine.take_reads().collect::<Vec<_>>() {
                let done = engine.on_read(carry_out_read(disk, &request));
                loaded.extend(done.map(|(name, value)| (name, value.unwrap())));
            }
        };
        assert_eq!(found.as_ref(), self.objects.get(&number), "key {number}");
    }

    /// Runs random reads, writes and removals that touch most keys. Of every thousand changes, about `forgets` remove
    /// the key. The disk lags, so some cached values are not on it yet.
    fn wave(&mut self, forgets: u64) {
        for step in 0..2 * KEYS {
            let number = self.rng.below(KEYS);
            match self.rng.once_in(5) {
                true => self.check(number),
                false if self.rng.chance(forgets) => self.forget(number),
                false => self.write(number),
            }
            if step % 200 == 0 {
                self.bench.turn_before_sync();
                self.moving_turns += usize::from(self.bench.engine.index.is_defragmenting());
                if self.rng.once_in(3) {
                    self.bench.sync();
                }
            }
            if step % 2000 == 0 {
                self.bench.engine.index.audit();
                self.bench.wall = WallMs(self.rng.range(1000, 9000));
                self.bench.engine.set_cache_bytes([0, 1 << 20, 1 << 30][self.rng.index(3)]);
            }
        }
        (0..KEYS).for_each(|number| self.check(number));
    }

    fn lose(&mut self, shard: Shard) {
        self.objects.retain(|&number, _| place(number).0 != shard);
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn every_key_keeps_its_object_while_entries_and_values_move() {
    let bench = Bench::open_with(SimDisk::default(), model_settings());
    let mut model = Model { bench, objects: BTreeMap::new(), rng: Rng::new(1), seq: 0, moving_turns: 0 };
    for _ in 0..3 {
        model.wave(50);
        model.wave(950);
        model.bench.engine.drop_shelf(OTHER);
        model.lose(OTHER);
        model.wave(500);
        model.bench.turn();
        model.bench = Bench::open_with(std::mem::take(&mut model.bench.disk), model_settings());
        model.lose(IN_MEMORY);
        (0..KEYS).for_each(|number| model.check(number));
    }
    assert!(model.moving_turns >= 6, "entries moved in only {} turns", model.moving_turns);
}
