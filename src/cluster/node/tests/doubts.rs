//! Tests of when a node that may have lost unsynced writes can confirm again that a key is absent.

use super::*;
use gtstore_engine::{FileName, Storage};
use gtstore_protocol::ring::Durability;

/// A table of three owners whose keys are written before they are acknowledged, and synced later.
fn unsynced() -> Table {
    let mut table = table(1, settled(&[1, 2, 3]));
    for keyspace in table.keyspaces.values_mut() {
        keyspace.settings.durability = Durability::Os;
    }
    table
}

impl Stage {
    /// Whether node 1 confirms that an unwritten key is absent, which it must not while it may have lost writes.
    fn vouches(&mut self) -> bool {
        self.vouches_for(place())
    }

    fn vouches_for(&mut self, place: Place) -> bool {
        self.now_us += 10_000;
        self.tell(Input::Tick);
        let time_left = TimeLeft { ttl_ms: 2000, sent_us: self.now_us };
        let (key, fence) = (Key::from_static(b"k"), Fence(0));
        let read =
            PeerRequest::Read { time_left, place, key, digest: None, kept: false, fence, enforced: fence };
        match self.asked_by_peer(read) {
            PeerReply::Read(ReadReply::Absent { vouched }) => vouched,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn absence_counts_again_when_every_other_owner_has_been_compared_with() {
    let table = unsynced();
    let mut stage = Stage::with(&table);
    assert!(stage.vouches(), "a first life has lost nothing");
    let mut stage = Stage::booted(stage.disk, &table, 2);
    assert!(!stage.vouches(), "the machine was started again");
    stage.equal(2);
    assert!(!stage.vouches(), "node 3 may have what this node has lost");
    // A restart of the process without a reboot does not end the doubt.
    let mut stage = Stage::booted(stage.disk, &table, 2);
    assert!(!stage.vouches());
    stage.equal(2);
    stage.equal(3);
    assert!(stage.vouches());
    // The end of the doubt is stored, so it survives restarts until the machine loses power again.
    stage.now_us += 10_000_000;
    stage.tell(Input::Tick);
    stage.sync();
    let mut stage = Stage::booted(stage.disk, &table, 2);
    assert!(stage.vouches());
    let mut stage = Stage::booted(stage.disk, &table, 3);
    assert!(!stage.vouches());
}

/// The simulator needs thousands of runs to find this bug, because its nodes compare their copies very soon after a
/// start.
#[test]
fn vouching_for_an_absence_after_a_loss_is_caught() {
    let table = unsynced();
    let vouches = |planted| {
        let disk = Stage::with(&table).disk;
        Stage::opened(disk, &table, Options { boot_id: 2, planted, ..options("node1") }).vouches()
    };
    assert!(!vouches(Planted::NONE));
    assert!(vouches(Planted::one(gtstore_protocol::mutant::Mutant::VouchAfterLoss)));
}

#[test]
fn what_a_failed_sync_took_is_in_doubt_until_then_however_often_the_node_is_started() {
    let table = unsynced();
    let mut stage = Stage::with(&table);
    let mut request = put(5, None, "value");
    request.terms_mut().key = Key::from_static(b"another");
    stage.ask(request);
    stage.sync();
    let mut disk = stage.disk;
    let last = disk.list().unwrap().into_iter().rfind(|file| matches!(file, FileName::Segment(_))).unwrap();
    disk.append(last, b"a record of which this is left").unwrap();
    let mut stage = Stage::on(disk, &table);
    assert!(!stage.vouches());
    let mut stage = Stage::on(stage.disk, &table);
    assert!(!stage.vouches(), "the log is whole by now, and may lack something all the same");
    [2, 3].into_iter().for_each(|owner| stage.equal(owner));
    assert!(stage.vouches());
    stage.now_us += 10_000_000;
    stage.tell(Input::Tick);
    stage.sync();
    assert!(Stage::on(stage.disk, &table).vouches());
}

#[test]
fn what_lives_in_memory_is_acknowledged_once_the_table_that_makes_this_node_an_owner_is_durable() {
    let in_memory = |epoch, slots| {
        let mut table = table(epoch, slots);
        for keyspace in table.keyspaces.values_mut() {
            keyspace.settings.durability = Durability::Memory;
        }
        table
    };
    let mut stage = Stage::with(&in_memory(1, settled(&[2, 3, 4])));
    let owners = in_memory(2, settled(&[1, 2, 3]));
    stage.adopt(&owners);
    // Node 1 stores one write for another coordinator, and coordinates one write itself.
    let place = Place { conf_epoch: Epoch(2), ..place() };
    let time_left = TimeLeft { ttl_ms: 2000, sent_us: stage.now_us };
    let (key, object) = (Key::from_static(b"theirs"), object_of(3, Stamp::at(WallMs(900))));
    let message = PeerRequest::Store {
        time_left,
        fence: Fence(0),
        owed_to: None,
        records: Records::one(place, None, &key, &object),
    };
    stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(3), request: RequestId(3), message });
    stage.ask(put(5, None, "own"));
    let (request, _) = stage.asked(2).pop().unwrap();
    stage.answer(2, request, PeerReply::STORED);
    let acknowledged = |stage: &Stage| {
        let is_one = |output: &&Output| match output {
            Output::PeerReply { message: PeerReply::Stored { .. }, .. } => true,
            Output::Reply { message: ClientReply::Data(reply), .. } => {
                matches!(reply.result, DataResult::Stored { .. })
            }
            _ => false,
        };
        stage.out.iter().filter(is_one).count()
    };
    assert_eq!(acknowledged(&stage), 0, "a next life would not know what it had");
    stage.sync();
    assert_eq!(acknowledged(&stage), 2);
    assert!(!Stage::on(stage.disk, &owners).vouches_for(place));
}

/// The table of `unsynced` at epoch 2, in which each sector's first slot is moving from node `old` to node `new`.
fn handing_over(old: u32, new: u32) -> Table {
    let mut table = unsynced();
    table.epoch = Epoch(2);
    for sector in &mut table.sectors {
        sector.conf_epoch = Epoch(2);
        sector.slots = settled(&[old, 2, 3]);
        sector.slots[0] = Slot::Moving { old: NodeId(old), new: NodeId(new), since: Epoch(2) };
    }
    table
}

#[test]
fn who_hands_on_a_copy_that_may_lack_something_says_so_before_it_counts_as_handed_over() {
    let arrived = |boot_id| {
        let first = Stage::with(&unsynced());
        let mut stage = Stage::booted(first.disk, &unsynced(), boot_id);
        stage.adopt(&handing_over(1, 4));
        stage.sync();
        let asked = stage.asked(4);
        let doubts: Vec<_> =
            asked.into_iter().filter(|(_, message)| matches!(message, PeerRequest::Doubt { .. })).collect();
        let before = stage.node.upkeep.transfers.streamed().len();
        for &(request, _) in &doubts {
            stage.answer(4, request, PeerReply::STORED);
        }
        (doubts.len(), before, stage.node.upkeep.transfers.streamed().len())
    };
    let sectors = unsynced().sectors.len();
    assert_eq!(arrived(1), (0, sectors, sectors), "nothing was lost, and there is nothing to send");
    assert_eq!(arrived(2), (sectors, 0, sectors), "the machine was started again");
}

#[test]
fn who_gets_such_a_copy_vouches_for_no_absence_before_it_has_compared_it_either() {
    let table = handing_over(4, 1);
    let place = Place { conf_epoch: Epoch(2), ..place() };
    let mut stage = Stage::with(&table);
    assert!(stage.vouches_for(place));
    let told = stage.asked_by_peer(PeerRequest::Doubt { place });
    assert_eq!(told, PeerReply::STORED);
    assert!(!stage.vouches_for(place));
    // The inherited doubt survives a restart of the process, although the machine has not rebooted.
    let mut stage = Stage::booted(stage.disk, &table, 1);
    assert!(!stage.vouches_for(place));
    [2, 3].into_iter().for_each(|owner| stage.equal(owner));
    assert!(!stage.vouches_for(place), "node 4 has the copy yet");
    stage.equal(4);
    assert!(stage.vouches_for(place));
}
