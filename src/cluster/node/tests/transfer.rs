//! Sectors on their way from node 1, and receivers that do not take them.

use super::*;
use crate::limits::{TRANSFER_RETRY_MS, TRANSFERS_TO_ONE};
use gtstore_protocol::ring::Durability;
use std::collections::BTreeSet;

const SECTORS: u16 = 8;
/// The keys in each sector. Three values exceed one chunk, so a sector is sent in two chunks.
const KEYS_EACH: usize = 3;
const VALUE: &str = match std::str::from_utf8(&[b'x'; 24_000]) {
    Ok(value) => value,
    Err(_) => "",
};

/// A table in which node 1 owns every sector. If `is_moving`, its replicas are moving to the nodes in `to`, in turn.
fn sectors(epoch: u64, to: &[u32], is_moving: bool) -> Table {
    let mut table = Table { sectors: Table::new(CLUSTER, 3, SECTORS).sectors, ..table(epoch, Vec::new()) };
    for (sector, &new) in table.sectors.iter_mut().zip(to.iter().cycle()) {
        sector.conf_epoch = Epoch(epoch);
        // `new` is node 3 or 4, and the other of these two is an owner already.
        sector.slots = settled(&[1, 2, 7 - new]);
        if is_moving {
            sector.slots[0] = Slot::Moving { old: NodeId(1), new: NodeId(new), since: Epoch(epoch) };
        }
    }
    table
}

/// Node 1 with keys in every sector, all of which begin to move.
fn moving(to: &[u32]) -> Stage {
    let table = sectors(1, to, false);
    let mut stage = Stage::with(&table);
    for sector in (0..SECTORS).map(SectorId) {
        let keys = (0..).map(|number: u32| Key::from(number.to_string()));
        for key in keys.filter(|key| table.sector_of(key) == sector).take(KEYS_EACH) {
            let mut request = put(5, None, VALUE);
            if let DataRequest::Put { terms, .. } = &mut request {
                terms.key = key;
            }
            stage.ask(request);
        }
    }
    stage.sync();
    stage.out.clear();
    stage.adopt(&sectors(2, to, true));
    stage.sync();
    stage
}

impl Stage {
    /// Chunks that a node was sent.
    fn chunks(&mut self, to: u32) -> Vec<(RequestId, SectorId)> {
        let chunk = |(request, message)| match message {
            PeerRequest::Transfer { place, .. } => Some((request, place.sector)),
            _ => None,
        };
        self.asked(to).into_iter().filter_map(chunk).collect()
    }

    fn later(&mut self, ms: u64) {
        self.now_us += ms * 1000;
        self.tell(Input::Tick);
    }

    /// The number of sectors that node 1 has completely streamed to node `at`.
    fn arrived(&self, at: u32) -> usize {
        self.node.upkeep.transfers.streamed().iter().filter(|copy| copy.to == NodeId(at)).count()
    }
}

fn stored() -> PeerReply {
    PeerReply::STORED
}

/// The peers with which node 1 begins an anti-entropy comparison within 30 seconds.
fn compared_with(stage: &mut Stage) -> BTreeSet<u32> {
    let mut compared = BTreeSet::new();
    for _ in 0..300 {
        for peer in [2, 3, 4] {
            stage.answer(peer, RequestId(0), PeerReply::Cluster(ClusterReply::Alive(Default::default())));
            for (request, message) in stage.asked(peer) {
                let PeerRequest::Compare { places, .. } = message else { continue };
                compared.insert(peer);
                let compared = u16::try_from(places.len()).unwrap();
                stage.answer(
                    peer,
                    request,
                    PeerReply::Compare(CompareReply::Differ { compared, apart: vec![], places: vec![] }),
                );
            }
        }
        stage.later(100);
    }
    compared
}

#[test]
fn what_is_on_its_way_is_not_fetched_by_comparing_copies() {
    assert_eq!(compared_with(&mut moving(&[3])), BTreeSet::from([2]));
    let slots = |first| vec![first, Slot::Settled(NodeId(3)), Slot::Settled(NodeId(4))];
    let arriving = Slot::Moving { old: NodeId(2), new: NodeId(1), since: Epoch(2) };
    assert_eq!(compared_with(&mut Stage::with(&table(2, slots(arriving)))), BTreeSet::new());
    assert!(!compared_with(&mut Stage::with(&table(2, slots(Slot::Settled(NodeId(1)))))).is_empty());
}

#[test]
fn a_turn_reads_the_values_of_one_large_chunk_however_many_receivers_wait() {
    const KEYS: usize = 600;
    let (table, object) = (sectors(1, &[3, 4], false), object_of(2, Stamp(1)));
    let mut stage = Stage::with(&table);
    for (sector, key) in (0..SECTORS).flat_map(|sector| (0..KEYS).map(move |key| (sector, key.to_string()))) {
        let shard = (KeyspaceId(0), SectorId(sector));
        stage.node.env.replica.engine.merge(shard, key.as_bytes(), &object, Durability::Sync);
    }
    stage.sync();
    let mut stage = Stage::on(stage.disk, &table);
    stage.adopt(&sectors(2, &[3, 4], true));
    stage.sync();
    let mut reads = Vec::new();
    for _ in 0..TRANSFER_RETRY_MS {
        reads.push(stage.wanted().iter().filter(|read| matches!(read, ReadRequest::Gather(_))).count());
        stage.later(1);
    }
    reads.retain(|&count| count > 0);
    assert_eq!(reads, [1; SECTORS as usize], "records that were written in a row make one gather");
}

#[test]
fn a_receiver_that_hangs_holds_up_no_other() {
    let mut stage = moving(&[3, 4]);
    let mut sent_in_vain = 0;
    for _ in 0..TRANSFER_RETRY_MS / 20 {
        sent_in_vain += stage.chunks(3).len();
        for (request, _) in stage.chunks(4) {
            stage.answer(4, request, stored());
        }
        stage.later(10);
    }
    assert_eq!((stage.arrived(3), stage.arrived(4)), (0, usize::from(SECTORS) / 2));
    assert_eq!(sent_in_vain, TRANSFERS_TO_ONE);
}

#[test]
fn a_receiver_without_room_is_not_sent_the_same_over_and_over() {
    let mut stage = moving(&[3]);
    let mut sent = 0;
    for _ in 0..30 {
        for (request, _) in stage.chunks(3) {
            sent += 1;
            stage.answer(3, request, PeerReply::Refused(Refusal::Full));
        }
        stage.later(10);
    }
    assert_eq!(sent, TRANSFERS_TO_ONE);
    stage.later(TRANSFER_RETRY_MS);
    assert!(!stage.chunks(3).is_empty(), "it is not tried again");
}

#[test]
fn a_sector_is_sent_whole_before_others_are_begun_and_goes_behind_them_if_it_is_not_taken() {
    let mut stage = moving(&[3]);
    let mut refused = BTreeSet::new();
    for _ in 0..10 {
        refused.extend(stage.chunks(3).into_iter().map(|(_, sector)| sector));
        stage.later(10);
    }
    assert_eq!(refused.len(), TRANSFERS_TO_ONE);
    stage.later(TRANSFER_RETRY_MS);
    let mut order = Vec::new();
    while stage.arrived(3) < usize::from(SECTORS) {
        for (request, sector) in stage.chunks(3) {
            order.push(sector);
            stage.answer(3, request, stored());
        }
        let begun =
            stage.node.upkeep.transfers.status().into_iter().filter(|copy| copy.keys > 0 && !copy.done);
        assert!(begun.count() <= TRANSFERS_TO_ONE, "{order:?}");
        stage.later(10);
    }
    assert_eq!(order.len(), 2 * usize::from(SECTORS), "{order:?}");
    let again = order.iter().position(|sector| refused.contains(sector)).unwrap();
    let begun: BTreeSet<SectorId> = order[..again].iter().copied().collect();
    assert_eq!(begun.len(), usize::from(SECTORS) - refused.len(), "{refused:?} were refused: {order:?}");
}

/// Whether node 1, which is handing a sector over, stores a write that was sent before the move began. Such a write
/// can reach its quorum without the new owner, after the stream has passed its key.
fn stores_under_old_owners(planted: Planted) -> bool {
    let options = Options { planted, ..options("node1") };
    let mut stage = Stage::opened(SimDisk::default(), &table(1, settled(&[1, 2, 3])), options);
    let moving = Slot::Moving { old: NodeId(1), new: NodeId(4), since: Epoch(2) };
    stage.adopt(&table(2, [vec![moving], settled(&[2, 3])].concat()));
    stage.take_copy("k", object_of(2, Stamp(7)));
    stage.node.engine().outline(place().shard(), b"k").is_some()
}

#[test]
fn a_write_from_before_a_move_is_refused() {
    assert!(!stores_under_old_owners(Planted::NONE));
}

#[test]
fn an_owner_that_takes_writes_from_before_a_move_is_caught() {
    assert!(stores_under_old_owners(Planted::one(gtstore_protocol::mutant::Mutant::AcceptOldOwners)));
}

#[test]
fn an_empty_sector_arrives_only_at_a_node_that_can_be_reached() {
    let mut stage = Stage::with(&sectors(1, &[3, 4], false));
    stage.tell(Input::LinkDown { peer: NodeId(4), lane: Lane::Foreground });
    stage.adopt(&sectors(2, &[3, 4], true));
    stage.sync();
    assert_eq!([stage.arrived(3), stage.arrived(4)], [4, 0]);
    stage.link(4);
    assert_eq!(stage.arrived(4), 4);
}
