//! Disks that hang or fill up.

use super::calls::SHARD;
use super::steps::{across, key};
use super::*;
use crate::Options;
use crate::io::Input;
use crate::tests::options;
use gtstore_engine::DiskEvent;
use gtstore_protocol::types::{NodeId, RequestId};
use gtstore_protocol::wire::client::Op;

#[test]
fn a_hanging_disk_and_one_refusal_hold_a_write_up_for_a_second_at_most() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.host(3).is_stalled = true;
    cluster.tell(2, Input::Disk(DiskEvent::Full));
    let (add, deadline) =
        (cluster.command(Condition::Always, Action::Add(1)), cluster.now().mono.after_ms(1000));
    let id = cluster.begin(1, &add);
    cluster.pass(50);
    assert!(!cluster.results.contains_key(&id));
    cluster.tell(2, Input::Disk(DiskEvent::Room));
    assert_eq!([cluster.answer(id), cluster.get(1)], ["applied", "1"]);
    assert!(cluster.now().mono <= deadline);
}

#[test]
fn with_most_owners_below_the_reserve_puts_are_refused_and_gets_and_deletes_go_on() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.put(1, "a");
    (2..=3).for_each(|id| cluster.tell(id, Input::Disk(DiskEvent::Free(999))));
    cluster.pass(2000);
    assert_eq!([cluster.put(1, "b"), cluster.get(1)], ["disk full", "a"]);
    assert_eq!([cluster.act(1, Action::Delete), cluster.get(1)], ["applied", "missing"]);
}

#[test]
fn an_owner_that_is_not_needed_keeps_its_reserve_for_the_day_on_which_it_is() {
    shows(Mutant::VoteWhenSpare, ["not stored", "a"], ["stored", "a"], |planted| {
        let mut cluster = Cluster::with_reserve(planted);
        cluster.leave_free(3, 700_000);
        assert_eq!(cluster.put(1, "a"), "applied");
        cluster.pass(100);
        let stored = if cluster.stores_key(3) { "stored" } else { "not stored" };
        cluster.kill(1);
        cluster.pass(3000);
        [stored.to_owned(), cluster.get(2)]
    });
}

#[test]
fn an_owner_at_the_last_stage_helps_a_new_leader_to_serve_the_keys_that_it_has() {
    shows(Mutant::RefuseRewrites, ["a", "applied"], ["failed", "applied"], |planted| {
        let mut cluster = Cluster::with_reserve(planted);
        assert_eq!(cluster.put(1, "a"), "applied");
        cluster.leave_free(3, 400_000);
        // Node 3 misses this key, so the next leader makes no checkpoint, and writes each key again.
        let write = cluster.command(Condition::Always, Action::Put("b".into()));
        let id = cluster.begin_of(1, b"other", &write);
        assert_eq!(cluster.answer(id), "applied");
        cluster.kill(1);
        cluster.pass(3000);
        [cluster.get(2), cluster.act(2, Action::Delete)]
    });
}

#[test]
fn a_needed_owner_at_the_last_stage_takes_the_lock_of_a_transaction_that_deletes() {
    shows(Mutant::RefuseLocks, ["deleted"], ["failed"], |planted| {
        let mut cluster = Cluster::with_reserve(planted).with_locks();
        assert_eq!(cluster.put(1, "a"), "applied");
        cluster.leave_free(3, 400_000);
        cluster.kill(2);
        cluster.pass(3000);
        let take = cluster.call(&across([Op::get(key()), Op::delete(key())]));
        let id = cluster.submit(1, &take);
        let has_run = cluster.reply(id).is_some_and(|reply| reply.results().is_ok());
        [if has_run && cluster.get(1) == "missing" { "deleted" } else { "failed" }.to_owned()]
    });
}

#[test]
fn a_key_that_a_needed_owner_has_no_room_for_is_refused_and_leaves_the_term_alone() {
    shows(
        Mutant::RewriteWithoutRoom,
        ["disk full", "same term", "a"],
        ["failed", "new terms", "a"],
        |planted| {
            let mut cluster = Cluster::with_reserve(planted);
            assert_eq!(cluster.put(1, "a"), "applied");
            cluster.leave_free(3, 400_000);
            let id = cluster.begin_put("missed", 1);
            assert_eq!(cluster.answer(id), "applied");
            cluster.kill(1);
            cluster.pass(3000);
            cluster.get_of(2, b"missed");
            assert_eq!(cluster.get(2), "a");
            let before = cluster.elections(2);
            let [answer, value] = [cluster.get_of(2, b"missed"), cluster.get(2)];
            [answer, if cluster.elections(2) == before { "same term" } else { "new terms" }.to_owned(), value]
        },
    );
}

#[test]
fn an_owner_that_has_stalled_stops_at_its_stage_although_all_writes_come_in_one_turn() {
    shows(Mutant::StageOfLastTurn, ["1"], ["12"], |planted| {
        let mut cluster = Cluster::with_reserve(planted);
        assert_eq!(cluster.get(1), "missing");
        cluster.leave_free(3, 755_000);
        cluster.pause(3);
        for number in 0..20 {
            let id = cluster.begin_put(&format!("key{number}"), 10_000);
            assert_eq!(cluster.answer(id), "applied");
        }
        cluster.resume(3);
        [cluster.node(3).engine().count(SHARD).to_string()]
    });
}

#[test]
fn an_owner_holds_only_as_many_frames_as_it_has_space_to_merge() {
    shows(Mutant::SpendOwedSpace, ["2"], ["3"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        assert_eq!(cluster.put(1, "a"), "applied");
        cluster.leave_free(2, 800_000);
        cluster.hold(|(kind, _, _)| kind == Vote);
        for key in ["one", "two", "three", "four"] {
            let push = cluster.on_jobs(&format!("RPUSH {key} {}", "j".repeat(100_000)));
            cluster.begin_of(1, key.as_bytes(), &push);
            cluster.settle();
        }
        [cluster.node(2).env.replica.frames.arrivals.to_string()]
    });
}

#[test]
fn a_large_frame_leaves_compaction_the_space_for_a_segment() {
    shows(Mutant::SpendCompactionSpace, ["0"], ["1"], |planted| {
        let options = Options { planted, segment_bytes: 1 << 20, ..options("") };
        let mut cluster = Cluster::with(3, 3, Durability::Sync, options);
        cluster.leave_free(2, 1_400_000);
        let id = cluster.begin_put("large", 100_000);
        assert_eq!(cluster.answer(id), "applied");
        cluster.pass(100);
        [cluster.node(2).engine().count(SHARD).to_string()]
    });
}

#[test]
fn a_leader_keeps_its_term_while_an_owner_that_it_needs_waits_for_compaction() {
    shows(Mutant::EndTermOnWait, ["applied", "same term"], ["applied", "new terms"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        assert_eq!(cluster.put(1, "a"), "applied");
        // Compaction cannot look at what is not synced.
        cluster.host(2).is_stalled = true;
        let id = cluster.begin_put("unsynced", 10_000);
        assert_eq!(cluster.answer(id), "applied");
        cluster.tell(2, Input::Disk(DiskEvent::Free(20_000)));
        cluster.kill(3);
        cluster.pass(100);
        let (before, delete) = (cluster.elections(1), cluster.command(Condition::Always, Action::Delete));
        let id = cluster.begin(1, &delete);
        cluster.settle();
        cluster.host(2).is_stalled = false;
        let answer = cluster.answer(id);
        [answer, if cluster.elections(1) == before { "same term" } else { "new terms" }.to_owned()]
    });
}

#[test]
fn a_node_that_has_returned_leads_again_although_a_full_peer_cannot_take_its_keys() {
    shows(Mutant::BehindFullPeer, ["leads"], ["follows"], |planted| {
        let options = Options { planted, disk_reserve_bytes: 1_000_000, ..options("") };
        let mut cluster = Cluster::with(3, 3, Durability::Os, options);
        cluster.repairs = true;
        cluster.leave_free(3, 400_000);
        assert_eq!(cluster.put(1, "a"), "applied");
        cluster.cut_power(1);
        cluster.connect(&[1, 2, 3]);
        cluster.pass(10_000);
        [if cluster.node(2).leader_of(SHARD) == Some(NodeId(1)) { "leads" } else { "follows" }.to_owned()]
    });
}

#[test]
fn dead_keys_stay_on_an_owner_whose_disk_has_no_room_for_their_removal() {
    shows(Mutant::ReapWithoutRoom, ["room is left"], ["no room is left"], |planted| {
        let mut cluster = Cluster::with_reserve(planted);
        for action in [Action::Put("a".into()), Action::Delete] {
            for number in 0..100 {
                let write = cluster.command(Condition::Always, action.clone());
                let id = cluster.begin_of(1, format!("{number:01000}").as_bytes(), &write);
                assert_eq!(cluster.answer(id), "applied");
            }
        }
        cluster.leave_free(3, 1_000_000);
        cluster.tell(3, Input::Disk(DiskEvent::Free(50_000)));
        let logged = cluster.node(3).engine().logged_bytes();
        cluster.pass(12_000);
        assert_eq!(cluster.node(1).engine().key_counts(), (0, 0));
        let has_room = cluster.node(3).engine().logged_bytes() - logged < 50_000;
        [if has_room { "room is left" } else { "no room is left" }.to_owned()]
    });
}

#[test]
fn full_owners_that_have_missed_different_tombstones_reap_them_all() {
    shows(Mutant::RefuseNeededTombstones, ["0", "0"], ["1", "1"], |planted| {
        let mut cluster = Cluster::with_reserve(planted);
        for (key, other) in [(b"a", 2), (b"b", 3)] {
            cluster.connect(&[1, other]);
            for action in [Action::Put("a".into()), Action::Delete] {
                let write = cluster.command(Condition::Always, action);
                let id = cluster.begin_of(1, key, &write);
                assert_eq!(cluster.answer(id), "applied");
            }
        }
        cluster.connect(&[1, 2, 3]);
        [2, 3].into_iter().for_each(|id| cluster.leave_free(id, 400_000));
        cluster.repairs = true;
        cluster.pass(60_000);
        [2, 3].map(|id| cluster.node(id).engine().count(SHARD).to_string())
    });
}

#[test]
fn of_full_owners_one_leads_that_has_missed_no_key() {
    shows(Mutant::LeadWithoutKeys, ["node 2 leads"], ["node 1 leads"], |planted| {
        let mut cluster = Cluster::with_reserve(planted);
        cluster.leave_free(1, 400_000);
        assert_eq!(cluster.put(2, "a"), "applied");
        [2, 3].into_iter().for_each(|id| cluster.leave_free(id, 900_000));
        [format!("node {} leads", cluster.node(3).leader_of(calls::SHARD).unwrap())]
    });
}

impl Cluster {
    /// Asks node 1 to store a value of this length.
    pub(super) fn begin_put(&mut self, key: &str, length: usize) -> RequestId {
        let put = self.command(Condition::Always, Action::Put(vec![b'v'; length].into()));
        self.begin_of(1, key.as_bytes(), &put)
    }

    fn elections(&self, id: u32) -> u64 {
        self.node(id).strong_counts().elections
    }

    /// Three nodes whose disks have a reserve of a million bytes.
    pub(super) fn with_reserve(planted: Planted) -> Self {
        Self::with(3, 3, Durability::Sync, Options { planted, disk_reserve_bytes: 1_000_000, ..options("") })
    }

    /// Reports the free bytes of a node's disk, and lets its peers hear of it.
    fn leave_free(&mut self, id: u32, bytes: u64) {
        self.tell(id, Input::Disk(DiskEvent::Free(bytes)));
        self.pass(2000);
    }
}
