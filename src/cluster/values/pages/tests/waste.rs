//! Tests that the removal of waste ends, keeps to its portions, and changes nothing that a command can see.

use super::*;
use crate::register::{ClusterTime, LeaderClock, Rules};
use crate::waste::{Portion, Shed, Waste, shed};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::types::WallMs;

const KEY: Bytes = Bytes::from_static(b"k");
const PORTION: Portion = Portion { bytes_max: 32 << 10, may_copy: true };

impl Shard {
    /// Removes the waste of the key `k`, from pages that are on disk. The cluster's time is known to within 100 ms.
    /// Returns the number of portions, and when there will be waste again.
    fn shed(&mut self, planted: Planted) -> (usize, Option<u64>) {
        let rules = Rules {
            time: ClusterTime { earliest: WallMs(1 + self.later_ms), latest: WallMs(101 + self.later_ms) },
            clock: LeaderClock::default(),
            value_bytes_max: VALUE_BYTES_MAX,
            redis_bytes_max: VALUE_BYTES_MAX,
            is_full: true,
            step: self.limits,
            has_reply_registers: true,
            planted,
        };
        self.cool();
        let mut portions = 0;
        loop {
            let page_cache = PageCache::new(self);
            let result = shed(&KEY, &self.keys[&KEY], PORTION, &rules, &page_cache);
            assert!(page_cache.written_bytes() <= PORTION.bytes_max);
            let (is_late, pages) = (page_cache.is_late(), page_cache.into_changes().collect());
            match result {
                _ if is_late => self.asked.take().iter().for_each(|key| _ = self.cold.remove(key)),
                Some(Shed::Portion { stored, .. }) => {
                    portions += 1;
                    self.store(vec![(KEY, stored)], pages);
                }
                Some(Shed::Nothing { next_ms }) => {
                    self.sweep();
                    return (portions, next_ms);
                }
                None => panic!("the value is damaged"),
            }
        }
    }

    fn stored_bytes(&self) -> usize {
        self.pages.values().chain([&self.keys[&KEY].bytes]).map(Bytes::len).sum()
    }

    fn waste(&self) -> Option<Waste> {
        Waste::of(&KEY, self.keys[&KEY].kind, &self.keys[&KEY].bytes)
    }
}

#[test]
fn expired_fields_go_in_portions_and_live_ones_stay() {
    // A flat hash, one that is rebuilt, one with too many live fields for that, and one whose few expired fields are
    // far larger than the average.
    for (live, expired, bytes) in [(2, 5, 10), (2, 300, 1000), (300, 300, 100), (1000, 20, 100_000)] {
        let mut shard = Shard::new(PAGE_BYTES);
        shard.fill("HSET k", 0..live, |number| format!("live{number} {number:050}"));
        shard.run("HSETEX k PX 5000 FIELDS 1 later 1");
        let (before, bytes_before) = (unordered(shard.run("HGETALL k")), shard.stored_bytes());
        for number in 0..expired {
            shard.run(&format!("HSETEX k PX 1000 FIELDS 1 f{number} {}", "v".repeat(bytes)));
        }
        assert_eq!(shard.waste(), Some(Waste::From(if shard.pages.is_empty() { 1001 } else { 0 })));
        assert_eq!(shard.shed(Planted::NONE), (0, Some(1001)));
        shard.later_ms = 1000;
        assert_eq!(shard.shed(Planted::NONE).1, Some(5001));
        assert_eq!(unordered(shard.run("HGETALL k")), before);
        assert!(shard.stored_bytes() <= bytes_before + bytes_before / 10, "{live} and {expired} fields");
        shard.later_ms = 5000;
        assert_eq!((shard.shed(Planted::NONE), shard.waste()), ((1, None), None));
    }
}

#[test]
fn a_field_stays_until_it_has_expired_by_every_clock_that_may_be_right() {
    for (planted, exists) in [(Planted::NONE, 1), (Planted::one(Mutant::ShedByLatestTime), 0)] {
        let mut shard = Shard::new(PAGE_BYTES);
        shard.run("HSET k live 1");
        shard.run("HSETEX k PX 50 FIELDS 1 soon 1");
        shard.shed(planted);
        assert_eq!(shard.run("HEXISTS k soon"), Reply::Integer(exists));
    }
}

#[test]
fn trimmed_entries_and_destroyed_groups_go_in_portions_and_the_rest_stays() {
    for kept in [0, 3, 1100] {
        let mut shard = Shard::new(PAGE_BYTES);
        (1..=3000).for_each(|id| drop(shard.run(&format!("XADD k {id}-1 f {id:02000}"))));
        for group in ["kept", "gone"] {
            shard.run(&format!("XGROUP CREATE k {group} 0"));
            shard.run(&format!("XREADGROUP GROUP {group} c COUNT 1000 STREAMS k >"));
        }
        shard.run("XGROUP DESTROY k gone");
        shard.run(&format!("XTRIM k MAXLEN {kept}"));
        let seen =
            |shard: &mut Shard| ["XRANGE k - +", "XPENDING k kept", "XINFO STREAM k"].map(|it| shard.run(it));
        let before = seen(&mut shard);
        assert_eq!(shard.shed(Planted::NONE).1, None);
        assert_eq!((seen(&mut shard), shard.waste()), (before, None));
        assert!(shard.stored_bytes() < kept * 2100 + 50_000, "{} bytes", shard.stored_bytes());
    }
}
