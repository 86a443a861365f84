//! The merge yields each key once, and knows when keys may be missing.

use super::*;
use crate::ring::{Sector, Slot};
use crate::types::{ClusterId, Dot, Epoch, Stamp};

const EVENTUAL: KeyspaceId = KeyspaceId(0);
const STRONG: KeyspaceId = KeyspaceId::FIRST_STRONG;

/// A table with five sectors, whose three copies are on these nodes in both keyspaces.
fn table_of(owners: [u32; 3]) -> Table {
    let sector =
        Sector { conf_epoch: Epoch(1), slots: owners.map(|node| Slot::Settled(NodeId(node))).to_vec() };
    let mut table = Table { sectors: vec![sector; 5], ..Table::new(ClusterId(1), 3, 1) };
    table.keyspaces.insert(STRONG, table.keyspaces[&EVENTUAL].clone());
    table
}

fn entry((position, has_value): (&Position, &bool)) -> DumpEntry {
    let sibling = (Dot::default(), Stamp::default(), has_value.then_some(1));
    DumpEntry { sector: position.0, key: position.2.clone(), siblings: vec![sibling] }
}

/// Returns the next page of up to three of a node's keys. `keys` maps each position to whether the key has a value.
fn page(keys: &BTreeMap<Position, bool>, after: Cursor) -> Page {
    let after = after.map(position);
    let entries: Vec<_> = keys.iter().filter(|key| Some(key.0) > after.as_ref()).take(3).map(entry).collect();
    let next = entries.last().map(|entry| (entry.sector, entry.key.clone()));
    (entries, next)
}

#[test]
fn each_key_comes_once_however_copies_differ_and_wherever_the_listing_is_resumed() {
    let (mut nodes, mut wanted) = (BTreeMap::<NodeId, BTreeMap<_, _>>::new(), Vec::new());
    for number in 0..400_u16 {
        let key = Key::from(format!("key{number}"));
        // Spread the keys over every possible subset of the three nodes, and make a quarter of the copies tombstones.
        for node in (0..3).filter(|node| (number / 5) >> node & 1 == 1) {
            let has_value = (number + node) % 4 != 0;
            let at = position((SectorId(number % 5), key.clone()));
            wanted.extend(has_value.then(|| at.clone()));
            nodes.entry(NodeId(node.into())).or_default().insert(at, has_value);
        }
    }
    wanted.sort();
    wanted.dedup();
    let table = table_of([1, 2, 3]);
    for resumes in [false, true] {
        let (mut merge, mut keys) = (Merge::new(nodes.keys().copied(), None, EVENTUAL), Vec::new());
        while !merge.wanted().is_empty() {
            merge
                .wanted()
                .into_iter()
                .for_each(|(node, after)| merge.add(node, Ok(page(&nodes[&node], after))));
            keys.extend(
                std::iter::from_fn(|| merge.pop(&table)).filter(|it| it.may_exist).map(|it| it.newest.key),
            );
            if resumes && merge.rest().is_some() {
                merge = Merge::new(nodes.keys().copied(), merge.rest(), EVENTUAL);
            }
        }
        assert!(keys.iter().eq(wanted.iter().map(|position| &position.2)));
        assert_eq!((merge.rest(), merge.failures().count()), (None, 0));
    }
}

#[test]
fn a_deleted_strong_key_may_exist_while_a_node_is_silent() {
    let deleted = BTreeMap::from([(position((SectorId(0), "k".into())), false)]);
    let may_exist = |keyspace, is_silent| {
        let mut merge = Merge::new([1, 2, 3].map(NodeId), None, keyspace);
        merge.add(NodeId(1), Ok(page(&deleted, None)));
        merge.add(NodeId(2), Ok(page(&deleted, None)));
        merge.add(NodeId(3), if is_silent { Err("it is down".to_owned()) } else { Ok(page(&deleted, None)) });
        merge.pop(&table_of([1, 2, 3])).unwrap().may_exist
    };
    assert!(may_exist(STRONG, true));
    assert!(!may_exist(STRONG, false) && !may_exist(EVENTUAL, true));
}

#[test]
fn a_strong_key_that_most_owners_lack_is_disputed() {
    // One letter for each of four nodes, of which the last is no owner: a value, a tombstone, no copy, or a failure.
    let is_disputed = |keyspace, copies: &str| {
        let mut merge = Merge::new([1, 2, 3, 4].map(NodeId), None, keyspace);
        for (node, copy) in (1..).map(NodeId).zip(copies.chars()) {
            let at = position((SectorId(0), "k".into()));
            let entries = Vec::from_iter("vt".contains(copy).then(|| entry((&at, &(copy == 'v')))));
            merge.add(node, if copy == 'f' { Err("it is down".to_owned()) } else { Ok((entries, None)) });
        }
        merge.pop(&table_of([1, 2, 3])).unwrap().is_disputed
    };
    for copies in ["--v-", "f-v-", "t-v-", "--vv", "---v"] {
        assert!(is_disputed(STRONG, copies) && !is_disputed(EVENTUAL, copies), "{copies}");
    }
    for copies in ["vvv-", "-vv-", "fvv-", "ffv-", "--t-"] {
        assert!(!is_disputed(STRONG, copies), "{copies}");
    }
}

#[test]
fn a_locked_strong_key_may_exist_although_it_is_listed_without_a_value() {
    let pinned = (0..).map(Stamp).find(|&stamp| is_pinned(stamp)).unwrap();
    let may_exist = |node, stamp| {
        let dot = Dot { actor: Actor { node: NodeId(node), ..Actor::default() }, seq: 1 };
        may_have_value(&DumpEntry {
            sector: SectorId(0),
            key: "k".into(),
            siblings: vec![(dot, stamp, None)],
        })
    };
    assert!(may_exist(0, pinned));
    assert!(!may_exist(0, Stamp::default()) && !may_exist(1, pinned), "tombstones, strong and eventual");
}

#[test]
fn a_page_in_another_order_or_without_progress_is_not_merged() {
    let mut keys = ["a", "b", "c"].map(|key| position((SectorId(1), Key::from(key))));
    keys.sort();
    let is_merged = |order: &[usize], next: Cursor| {
        let mut merge = Merge::new([NodeId(1)], Some(cursor(keys[0].clone())), EVENTUAL);
        merge.add(NodeId(1), Ok((order.iter().map(|&at| entry((&keys[at], &true))).collect(), next)));
        merge.failures().count() == 0
    };
    assert!(is_merged(&[1, 2], None) && !is_merged(&[2, 1], None) && !is_merged(&[0, 1], None));
    assert!(!is_merged(&[], Some(cursor(keys[0].clone()))));
}

#[test]
fn only_owners_that_keep_their_copies_meanwhile_answer_for_a_sector() {
    let (id, settings) = (KeyspaceId::default(), KeyspaceSettings::majority(3));
    let listed: BTreeSet<NodeId> = (1..=6).map(NodeId).collect();
    let table = |slots: [Slot; 3]| {
        let sector = Sector { conf_epoch: Epoch(1), slots: slots.to_vec() };
        Table { sectors: vec![sector], ..Table::new(ClusterId(1), 3, 1) }
    };
    let settled = |nodes: [u32; 3]| table(nodes.map(|node| Slot::Settled(NodeId(node))));
    let first = settled([1, 2, 3]);
    let uncertain = |last: &Table| uncertain_sectors((&first, last), (id, settings), &listed);
    assert_eq!(uncertain(&first), 0);
    assert_eq!(uncertain(&settled([1, 4, 3])), 0);
    assert_eq!(uncertain(&settled([1, 4, 5])), 1);
    let mut lowered = first.clone();
    lowered.keyspaces.get_mut(&id).unwrap().settings = KeyspaceSettings::majority(1);
    assert_eq!(uncertain(&lowered), 1, "two have dropped theirs");
    let moving = |old, new| Slot::Moving { old: NodeId(old), new: NodeId(new), since: Epoch(1) };
    assert_eq!(uncertain(&table([moving(1, 4), moving(2, 5), moving(3, 6)])), 0, "all have it yet");
    assert_eq!(uncertain_sectors((&first, &first), (id, settings), &BTreeSet::from([NodeId(1)])), 1);
}
