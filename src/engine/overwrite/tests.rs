//! Applies the same merges, in any order, to an engine that takes the fast path and to one that never does, and
//! compares them.

use super::*;
use crate::testing::SimDisk;
use crate::{DiskEvent, EngineSettings, Figures, HashedKey, Kind, Loaded};
use gtstore_protocol::types::{
    Actor, Dot, Epoch, Incarnation, Key, KeyspaceId, NodeId, SectorId, Stamp, WallMs,
};
use gtstore_protocol::version::{Content, Object, Replaces, Sibling};
use gtstore_protocol::wire::peer::{Place, Records};
use proptest::prelude::*;
use proptest::{collection, option, sample};

const SHARD: Shard = (KeyspaceId(0), SectorId(3));

/// A value or a tombstone, with or without an expiry. Values fall on both sides of the cache's size threshold.
fn sibling() -> impl Strategy<Value = Sibling> {
    let expiry = option::of((0..10_000_000_u64).prop_map(WallMs));
    (1..6_u32, 1..400_u64, any::<u64>(), expiry, option::weighted(0.8, prop_oneof![Just(40), 0..3000_usize]))
        .prop_map(|(node, seq, stamp, expiry, length)| Sibling {
            dot: Dot { actor: Actor { node: NodeId(node), incarnation: Incarnation(1) }, seq },
            stamp: Stamp(stamp),
            expiry,
            content: length
                .map_or(Content::Tombstone, |length| Content::Value(vec![seq as u8; length].into())),
        })
}

/// Each step is a key, its siblings, and whether the first sibling's writer had read the key.
///
/// The fast path may reuse the cache slot of a value of equal length, after which the two engines would evict different
/// values. So there are two modes. With a small cache, such steps are left out and the slots are compared. With a large
/// cache (`reuses_slots`), only the values are compared.
fn compare(steps: Vec<(u8, Vec<Sibling>, bool)>, durability: Durability, reuses_slots: bool) {
    let cache_bytes = if reuses_slots { 1 << 20 } else { 0 };
    let settings = EngineSettings { cache_bytes, ..crate::tests::settings() };
    let open = || Engine::open(&mut SimDisk::default(), settings).unwrap().0;
    let (mut fast, mut general) = (open(), open());
    for (key, mut siblings, has_read) in steps {
        let key = Key::from(vec![key; 1 + usize::from(key) * 9]);
        let before = general.outline(SHARD, &key);
        let mut object = Object::default();
        if has_read {
            let seen = before.clone().unwrap_or_default().context().clone();
            let mut sibling = siblings.remove(0);
            sibling.dot.seq += seen.seq_of(sibling.dot.actor);
            object.put(Replaces::All, &seen, sibling);
        } else {
            // The first sibling only contributes its dot to the version vector. This also generates objects without any
            // sibling.
            object = Object::from_parts(siblings.remove(0).dot.into(), siblings);
        }
        if let (Some([old]), [new]) = (before.as_ref().map(Outline::siblings), object.siblings())
            && old.content.slot.is_some()
            && old.content.kind == Kind::of(&new.borrowed())
            && !reuses_slots
        {
            continue;
        }
        let place = Place { keyspace: SHARD.0, sector: SHARD.1, conf_epoch: Epoch(1) };
        let (records, hashed) = (Records::one(place, None, &key, &object), HashedKey::new(SHARD, &key));
        let body = records.iter().next().unwrap().unwrap().body;
        // Half of the keys are merged together with their encoded record, as when a coordinator has sent it.
        let encoded = (key[0] % 2 == 0).then_some(body);
        let merged =
            fast.merge_found((hashed, &fast.find(hashed)), &body.object().unwrap(), encoded, durability);
        let expected = general.merge_general((SHARD, &key), before.as_ref(), &object.borrowed(), durability);
        assert!(merged.replaced || !has_read, "the fast path was not taken");
        assert_eq!((merged.ticket, merged.changed), (expected.ticket, expected.changed));

        let [found, expected] = [&mut fast, &mut general].map(|engine| {
            let requests: Vec<_> = engine.take_batch().chain(engine.take_requests()).collect();
            engine.on_disk(DiskEvent::Synced(engine.last_request()));
            engine.index.shrink(engine.log.written_position());
            let compared = |sibling: &Sibling<Stored>| Stored {
                slot: sibling.content.slot.filter(|_| !reuses_slots),
                ..sibling.content
            };
            let outlines: Vec<_> =
                engine.walk(SHARD, None).map(|(key, held)| (key, held.map(compared))).collect();
            let read: Vec<_> =
                outlines.iter().map(|(key, _)| engine.read(SHARD, key, |_| true, &Loaded::new())).collect();
            let memory_bytes = if reuses_slots { 0 } else { engine.figures().memory_bytes };
            let valueless: Vec<_> = engine.valueless.iter().collect();
            let books = format!("{:?}", (&engine.segments, valueless, &engine.emptied));
            (
                requests,
                read,
                outlines,
                books,
                engine.tree_leaves(SHARD),
                Figures { memory_bytes, ..engine.figures() },
            )
        });
        assert_eq!(found, expected);
    }
}

proptest! {
    #[test]
    #[ignore = "slow without optimisation"]
    fn the_fast_path_leaves_the_same_log_index_and_cache_as_the_general_one(
        steps in collection::vec((0..16_u8, collection::vec(sibling(), 1..4), any::<bool>()), 1..80),
        durability in sample::select(&[Durability::Sync, Durability::Os, Durability::Memory]),
    ) {
compare(steps.clone(), durability, false);
compare(steps, durability, true);
    }
}
