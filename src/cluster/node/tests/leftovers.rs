//! Tests of a sector that moves away from node 1, and comes back to it without a restart in between.

use super::*;
use crate::limits::LEFTOVERS_LOOK_MS;
use gtstore_engine::{FileName, Storage};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::wire::Vitals;
use gtstore_protocol::wire::peer::Heartbeat;

impl Stage {
    /// Node 1 coordinates a put, and the other owners acknowledge it. Returns the object that they were sent.
    fn write(&mut self, client: u128, value: &'static str) -> Object {
        self.ask(put(client, None, value));
        self.sync();
        let mut sent = None;
        for peer in 2..=4 {
            for (request, message) in self.asked(peer) {
                if let PeerRequest::Store { records, .. } = message {
                    sent = Some(object_in(&records));
                    self.answer(peer, request, PeerReply::STORED);
                }
            }
        }
        assert!(matches!(self.told(), Some(DataResult::Stored { .. })), "{:?}", self.out);
        sent.unwrap()
    }

    /// Has node 1 adopt a table, and hear that all other nodes have adopted it too.
    fn all_adopt(&mut self, table: &Table) {
        self.adopt(table);
        self.hear_all();
        self.sync();
    }

    /// Delivers a heartbeat from each other node, with the same table epoch as node 1's.
    fn hear_all(&mut self) {
        let vitals = Vitals { epoch: self.node.heartbeat().vitals.epoch, ..Vitals::default() };
        let beat = (self.now_us / 1000) as u32 + vitals.epoch.0 as u32;
        let saying = Heartbeat { starts: 1, beat, vitals, ..Heartbeat::default() };
        for from in (2..=4).map(NodeId) {
            let message = PeerRequest::Gossip { rumors: vec![(from, saying)] };
            self.tell(Input::Peer { conn: ConnId(50), from, request: RequestId(3), message });
        }
        self.tell(Input::Tick);
    }

    /// Runs the search for shards that have moved away twice: first it begins a new incarnation, and then it drops the
    /// shards.
    fn look_for_leftovers(&mut self) {
        for _ in 0..2 {
            self.now_us += LEFTOVERS_LOOK_MS * 1000;
            self.hear_all();
            self.sync();
        }
    }
}

/// Node 1 writes a key, loses its sector, gets it back empty, and writes again. Returns whether the first write
/// survives as a sibling at node 2. It must, since the second write has not seen it.
fn outlives_a_write_after_the_return(planted: Planted) -> bool {
    let here = table(1, settled(&[1, 2, 3]));
    let mut stage = Stage::opened(SimDisk::default(), &here, Options { planted, ..options("node1") });
    let mut at_node_2 = stage.write(5, "before");
    stage.all_adopt(&table(2, settled(&[2, 3, 4])));
    stage.look_for_leftovers();
    assert_eq!(stage.node.heartbeat().vitals.keys, 0, "the copy is still there");
    stage.all_adopt(&table(3, settled(&[1, 2, 3])));
    at_node_2.merge(&stage.write(6, "after"));
    at_node_2.siblings().len() == 2
}

#[test]
fn a_write_from_before_a_sector_went_away_is_not_covered_by_one_from_after_it_came_back() {
    assert!(outlives_a_write_after_the_return(Planted::NONE));
    assert!(
        !outlives_a_write_after_the_return(Planted::one(Mutant::DropUnderOldActor)),
        "this shows nothing"
    );
}

#[test]
fn a_backup_does_not_keep_an_eventual_shard_that_has_moved_away() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    stage.write(5, "value");
    stage.node.env.replica.engine.pin(1);
    stage.all_adopt(&table(2, settled(&[2, 3, 4])));
    stage.look_for_leftovers();
    assert!(stage.node.engine().is_pinned());
    assert_eq!(stage.node.heartbeat().vitals.keys, 0, "no node could reap in this shard");
}

#[test]
fn a_table_made_from_an_old_copy_is_refused_and_takes_nothing_away() {
    let ours = table(2, settled(&[1, 2, 3]));
    let mut stage = Stage::with(&ours);
    stage.write(5, "value");
    let others: [fn(&mut Table); 4] = [
        |table| table.keyspaces.clear(),
        |table| table.next_node = table.members.remove_entry(&NodeId(4)).unwrap().0,
        |table| table.members.get_mut(&NodeId(4)).unwrap().disk_uuid = DiskUuid(9),
        |table| table.sectors[0] = super::table(1, settled(&[2, 3, 4])).sectors[0].clone(),
    ];
    for change in others {
        let mut other = Table { epoch: Epoch(9), ..ours.clone() };
        change(&mut other);
        stage.all_adopt(&other);
        stage.look_for_leftovers();
        assert_eq!(stage.node.table().unwrap().epoch, Epoch(2), "{other:?}");
        assert_eq!(stage.node.heartbeat().vitals.keys, 1);
    }
}

#[test]
fn what_there_is_of_an_unknown_keyspace_stays() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    stage.write(5, "value");
    // The node loses its table file, and is then given a table that was made from an old copy and lacks the keyspace.
    let mut disk = stage.disk;
    disk.remove(FileName::Table).unwrap();
    let mut told = table(2, settled(&[1, 2, 3]));
    told.keyspaces.clear();
    let mut stage = Stage::on(disk, &told);
    stage.all_adopt(&told);
    stage.look_for_leftovers();
    assert_eq!(stage.node.heartbeat().vitals.keys, 1);
}
