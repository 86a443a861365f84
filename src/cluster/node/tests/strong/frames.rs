//! The keys of a frame change together or not at all, whoever holds it when its leader is lost.

use super::steps::{key, of};
use super::*;
use crate::io::Input;
use crate::limits::{FRAME_OVERDUE_MS, SETTLED_BYTES_AT_ONCE, STRONG_SWEEP_PASS_MS};
use crate::replica::FRAME_SHELF;
use crate::tests::cluster::KEYSPACE;
use gtstore_engine::{DiskEvent, FileName};
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{KeyspaceId, RequestId, SectorId};
use gtstore_protocol::wire::client::erasure::{Ask, Part, State};
use gtstore_protocol::wire::client::{ClientReply, Comparison, Op, TransactionCall};
use gtstore_protocol::wire::local::LocalRequest;
use gtstore_protocol::wire::peer::{Motion, Position, Scan};

/// A time in milliseconds after which a request is no longer retried.
const GIVEN_UP_MS: u64 = 2500;

impl Cluster {
    /// Has node 1 begin a transaction that appends "a" to two keys: the tests' usual key and "other".
    fn begin_pair(&mut self) -> RequestId {
        let pair = self.call(&TransactionCall::Run(of([Op::append(key(), "a"), Op::append("other", "a")])));
        self.submit(1, &pair)
    }

    pub(super) fn get_pair(&mut self, at: u32) -> [String; 2] {
        [self.get(at), self.get_of(at, b"other")]
    }

    /// A transaction on two keys is acknowledged. Nodes 1 and 3 have logged it, but only node 1 has applied it to its
    /// keys.
    fn with_unmerged_pair(planted: Planted) -> Self {
        Cluster::of_three(planted).leave_pair_unmerged()
    }

    pub(super) fn leave_pair_unmerged(mut self) -> Self {
        self.connect(&[1, 3]);
        self.strips = |motion, _| matches!(motion, Motion::Merge(_));
        let id = self.begin_pair();
        assert!(self.reply(id).is_some());
        self.pass(20);
        self
    }

    /// Only node 1 has logged a transaction on two keys. Nodes 2 and 3 differ in a third key, so that they make no
    /// checkpoint.
    fn with_unchosen_pair(planted: Planted) -> Self {
        let mut cluster = Cluster::of_three(planted);
        cluster.connect(&[1, 2]);
        cluster.ask(1, &TransactionCall::Run(of([Op::put("third", "a")])));
        cluster.pass(20);
        cluster.strips = |motion, _| matches!(motion, Motion::Hold(_));
        cluster.begin_pair();
        cluster.connect(&[]);
        cluster.strips = |_, _| false;
        cluster.pass(GIVEN_UP_MS);
        cluster
    }

    /// Nodes 2 and 3 append "b" to the first key. Then node 1 is back, and reads both.
    fn append_without_first_node(&mut self) -> [String; 2] {
        self.connect(&[2, 3]);
        self.strips = |_, _| false;
        assert_eq!(self.act(2, Action::Append("b".into())), "applied");
        self.connect(&[1, 2]);
        self.get_pair(1)
    }

    /// A transaction has put "a" and 200,000 bytes, which only node 1 has applied. Node 1 is gone, and the proposals
    /// that `strips` names keep node 2 from settling the frame.
    fn with_large_unsettled_pair(planted: Planted, strips: fn(&Motion, u32) -> bool) -> Self {
        let mut cluster = Cluster::of_three(planted);
        cluster.strips = |motion, _| matches!(motion, Motion::Merge(_));
        cluster
            .ask(1, &TransactionCall::Run(of([Op::put(key(), "a"), Op::put("other", vec![b'.'; 200_000])])));
        cluster.kill(1);
        cluster.strips = strips;
        cluster.pass(GIVEN_UP_MS);
        cluster
    }

    /// Ends all terms, and lets these nodes hold another election.
    fn elect_again(&mut self, group: &[u32]) {
        self.connect(&[]);
        self.pass(GIVEN_UP_MS);
        self.connect(group);
        self.pass(GIVEN_UP_MS);
    }

    fn holds_frames(&self, at: u32) -> bool {
        self.node(at).engine().count(FRAME_SHELF) > 0
    }
}

#[test]
fn a_transaction_is_answered_after_one_round_and_its_frame_goes_soon() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.hold(|message| matches!(message, (Vote, ..)));
    let id = cluster.begin_pair();
    cluster.pass(10);
    cluster.deliver_held_once();
    assert!(cluster.results.contains_key(&id));
    cluster.hold(|_| false);
    cluster.pass(30);
    assert_eq!([1, 2, 3].map(|at| cluster.holds_frames(at)), [false; 3]);
    cluster.connect(&[2, 3]);
    assert_eq!(cluster.get_pair(2), ["a", "a"]);
}

#[test]
fn a_key_is_reaped_although_its_shard_was_walked_while_its_frame_was_held() {
    // In the second case, another pass of the background sweep runs while the frame is merged, and marks the keyspace
    // as idle.
    for (delay_ms, merge_ms) in [(0, 0), (500, 700)] {
        shows(Mutant::WalkPastFrame, ["reaped"], ["kept"], |planted| {
            let mut cluster = Cluster::reaping_at_once(planted);
            cluster.ask(1, &TransactionCall::Run(of([Op::put(key(), "a"), Op::put("other", "a")])));
            cluster.pass(GIVEN_UP_MS + delay_ms);
            cluster.hold(|message| matches!(message, (Vote, ..)));
            let delete = cluster.call(&TransactionCall::Run(of([Op::put(key(), "b"), Op::delete("other")])));
            cluster.submit(1, &delete);
            cluster.pass(STRONG_SWEEP_PASS_MS + 10);
            cluster.deliver_held_once();
            cluster.pass(merge_ms);
            cluster.hold(|_| false);
            cluster.pass(GIVEN_UP_MS);
            assert_eq!(cluster.get_pair(1), ["b", "missing"]);
            let left = cluster.node(1).engine().outline((KeyspaceId::FIRST_STRONG, SectorId(0)), b"other");
            [if left.is_some() { "kept" } else { "reaped" }.to_owned()]
        });
    }
}

#[test]
fn a_frame_that_was_overtaken_leaves_nothing() {
    for (bug, wrong) in [(Mutant::MergeAtHold, ["b", "a"]), (Mutant::AdoptOvertaken, ["a", "a"])] {
        shows(bug, ["b", "missing"], wrong, |planted| {
            Cluster::with_unchosen_pair(planted).append_without_first_node()
        });
    }
}

#[test]
fn a_frame_that_is_found_is_chosen_before_it_is_merged() {
    shows(Mutant::MergeUnchosen, ["ab", "a"], ["b", "a"], |planted| {
        let mut cluster = Cluster::with_unchosen_pair(planted);
        cluster.strips = |motion, _| matches!(motion, Motion::Learn(_));
        cluster.connect(&[1, 2]);
        cluster.pass(GIVEN_UP_MS);
        cluster.append_without_first_node()
    });
}

#[test]
fn the_next_leader_finds_an_acknowledged_frame_at_another_owner() {
    for bug in [Mutant::OwnFrames, Mutant::ReleaseUnmerged] {
        shows(bug, ["a", "a"], ["missing", "missing"], |planted| {
            let mut cluster = Cluster::with_unmerged_pair(planted);
            cluster.connect(&[2, 3]);
            cluster.get_pair(2)
        });
    }
}

#[test]
fn a_write_that_has_built_on_a_frame_outlasts_its_settlement() {
    shows(Mutant::AdoptChosen, ["ab", "a"], ["a", "a"], |planted| {
        let mut cluster = Cluster::with_unmerged_pair(planted);
        assert_eq!(cluster.act(1, Action::Append("b".into())), "applied");
        cluster.connect(&[2, 3]);
        cluster.get_pair(2)
    });
}

#[test]
fn a_key_that_a_frame_has_read_does_not_change_before_the_frame_does() {
    shows(Mutant::FrameWithoutReads, ["waits", "missing", "a"], ["applied", "missing", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.strips = |motion, _| matches!(motion, Motion::Hold(_));
        let guarded = of([Op::put("other", "a")]).when(Comparison::absent(key()).in_keyspace(KEYSPACE));
        let (guarded, put) = (cluster.call(&TransactionCall::Run(guarded)), Action::Put("b".into()));
        let (guarded, put) = (cluster.submit(1, &guarded), cluster.command(Condition::Always, put));
        let put = cluster.begin(1, &put);
        let before = cluster.get_of(1, b"other");
        let put = if cluster.results.contains_key(&put) { "applied" } else { "waits" };
        cluster.strips = |_, _| false;
        cluster.reply(guarded);
        [put.to_owned(), before, cluster.get_of(1, b"other")]
    });
}

#[test]
fn no_checkpoint_outranks_a_frame_that_is_not_chosen_yet() {
    shows(Mutant::CheckpointOverFrame, ["a", "a"], ["missing", "missing"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.strips = |motion, _| matches!(motion, Motion::Hold(_));
        let id = cluster.begin_pair();
        cluster.ask_for_checkpoint(1);
        cluster.pass(20);
        cluster.strips = |_, _| false;
        assert!(cluster.reply(id).is_some());
        cluster.get_pair(1)
    });
}

#[test]
fn a_move_does_not_end_before_a_checkpoint_is_chosen() {
    shows(Mutant::ArriveByFirstCheckpoint, ["false"], ["true"], |planted| {
        let mut cluster = Cluster::new(4, 3, Durability::Sync, planted);
        cluster.strips = |motion, to| matches!(motion, Motion::Checkpoint { .. }) && to != 4;
        cluster.begin_move(&[1, 2, 3, 4]);
        cluster.pass(10_000);
        [cluster.has_arrived.to_string()]
    });
}

#[test]
fn a_frame_of_several_records_outlasts_a_power_cut() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let keys = ["x", "y", "z"];
    for key in keys {
        cluster.ask(1, &TransactionCall::Run(of([Op::put(key, vec![b'.'; VALUE_BYTES_MAX - 1024])])));
    }
    cluster.pass(20);
    cluster.connect(&[1, 3]);
    cluster.strips = |motion, _| matches!(motion, Motion::Merge(_));
    cluster.ask(1, &TransactionCall::Run(of(keys.map(|key| Op::append(key, "a")))));
    assert_eq!(cluster.node(3).engine().count(FRAME_SHELF), 2);
    cluster.connect(&[]);
    cluster.cut_power(3);
    cluster.connect(&[2, 3]);
    assert_eq!(keys.map(|key| cluster.get_of(2, key.as_bytes()).ends_with(".a")), [true; 3]);
}

#[test]
fn a_frame_is_logged_once_from_level_11_on() {
    for (level, times) in [(Level::TEN, 2), (Level::ELEVEN, 1)] {
        let mut cluster = Cluster::at_level(level, Planted::NONE);
        cluster.ask(1, &TransactionCall::Run(of([Op::put("x", "a")])));
        cluster.pass(20);
        let before = cluster.node(2).engine().log_end();
        cluster.ask(1, &TransactionCall::Run(of(["x", "y"].map(|key| Op::put(key, vec![b'.'; 5000])))));
        cluster.pass(20);
        assert!(!cluster.holds_frames(2));
        assert_eq!((cluster.node(2).engine().log_end() - before) / 10_000, times);
    }
}

#[test]
fn a_frame_outlasts_the_segment_in_which_it_was_staged() {
    shows(Mutant::LeaveStagedFrame, ["a", "a"], ["failed", "failed"], |planted| {
        let mut cluster = Cluster::with_unmerged_pair(planted);
        for _ in 0..12 {
            let put = cluster.command(Condition::Always, Action::Put(vec![b'.'; 30_000].into()));
            let id = cluster.begin_of(1, b"third", &put);
            assert_eq!(cluster.answer(id), "applied");
            cluster.pass(60);
        }
        assert_eq!(cluster.host(3).disk.length(FileName::Segment(0)), None, "it has not been compacted");
        cluster.connect(&[]);
        cluster.cut_power(3);
        cluster.connect(&[2, 3]);
        cluster.get_pair(2)
    });
}

#[test]
fn a_settlement_sends_a_few_megabytes_at_a_time_and_keeps_one_copy_of_each_frame() {
    // At this level each adoption is logged, which shows how many were sent.
    let mut cluster = Cluster::at_level(Level::ELEVEN, Planted::NONE);
    cluster.strips = |motion, _| matches!(motion, Motion::Hold(_));
    let keys = ["a", "b", "c", "d", "e", "f", "g", "h"];
    for key in keys {
        let put = cluster.call(&TransactionCall::Run(of([Op::put(key, vec![b'.'; VALUE_BYTES_MAX - 1024])])));
        cluster.submit(1, &put);
    }
    cluster.strips = |motion, _| matches!(motion, Motion::Hold(_) | Motion::Adopt(_));
    for _ in 0..3 {
        cluster.connect(&[]);
        cluster.pass(GIVEN_UP_MS);
        let before = cluster.node(1).engine().log_end();
        cluster.connect(&[1, 2]);
        cluster.pass(1500);
        let logged = (cluster.node(1).engine().log_end() - before) as usize;
        assert!(
            (SETTLED_BYTES_AT_ONCE..SETTLED_BYTES_AT_ONCE + 2 * VALUE_BYTES_MAX).contains(&logged),
            "{logged}"
        );
        assert_eq!(cluster.node(1).engine().count(FRAME_SHELF), 8);
    }
    cluster.strips = |_, _| false;
    cluster.pass(GIVEN_UP_MS);
    assert_eq!(keys.map(|key| cluster.get_of(1, key.as_bytes()).len()), [VALUE_BYTES_MAX - 1024; 8]);
}

#[test]
fn owners_with_space_to_merge_their_frame_settle_it_however_many_elections_fail() {
    shows(Mutant::LogAdoptedAgain, ["a"], ["failed"], |planted| {
        let mut cluster =
            Cluster::with_large_unsettled_pair(planted, |motion, _| matches!(motion, Motion::Adopt(_)));
        (2..=3).for_each(|id| cluster.tell(id, Input::Disk(DiskEvent::Free(350_000))));
        (0..5).for_each(|_| cluster.elect_again(&[2, 3]));
        cluster.strips = |_, _| false;
        cluster.pass(GIVEN_UP_MS);
        [cluster.get(2)]
    });
}

#[test]
fn a_leader_that_has_stored_a_frame_needs_no_space_to_settle_it_again() {
    shows(Mutant::ChargeStoredFrame, ["a"], ["failed"], |planted| {
        let mut cluster =
            Cluster::with_large_unsettled_pair(planted, |motion, _| matches!(motion, Motion::Learn(_)));
        cluster.tell(2, Input::Disk(DiskEvent::Free(250_000)));
        cluster.elect_again(&[2, 3]);
        cluster.strips = |_, _| false;
        cluster.pass(GIVEN_UP_MS);
        [cluster.get(2)]
    });
}

#[test]
fn below_level_12_an_adopted_frame_is_logged_whole_and_its_original_goes() {
    shows(Mutant::KeepAdoptedOriginal, ["1"], ["2"], |planted| {
        let mut cluster = Cluster::at_level(Level::ELEVEN, planted).leave_pair_unmerged();
        cluster.strips = |motion, _| matches!(motion, Motion::Learn(_));
        cluster.elect_again(&[2, 3]);
        [cluster.node(3).engine().count(FRAME_SHELF).to_string()]
    });
}

#[test]
fn the_ballots_of_each_adoption_outlast_a_power_cut() {
    // The small frame stays staged. The large one fills its segment, and so is logged whole.
    for bytes in [1, 100_000] {
        shows(Mutant::AdoptInMemory, ["kept"; 3], ["lost"; 3], |planted| {
            let mut cluster = Cluster::of_three(planted);
            cluster.strips = |motion, _| matches!(motion, Motion::Hold(_) | Motion::Adopt(_));
            let writes = of([Op::put(key(), "a"), Op::put("other", vec![b'.'; bytes])]);
            let guarded = writes.when(Comparison::absent("read").in_keyspace(KEYSPACE));
            let guarded = cluster.call(&TransactionCall::Run(guarded));
            cluster.submit(1, &guarded);
            let ballots = |cluster: &Cluster| -> Vec<_> {
                cluster.node(1).env.replica.frames.entries().map(|(_, entry)| entry.ballot).collect()
            };
            let outcomes = [1, 2, 1].map(|elections| {
                (0..elections).for_each(|_| cluster.elect_again(&[1, 2]));
                cluster.connect(&[]);
                let adopted = ballots(&cluster);
                assert_eq!(adopted.len(), 4, "one frame, with three keys and the transaction's record");
                cluster.cut_power(1);
                if ballots(&cluster) == adopted { "kept" } else { "lost" }.to_owned()
            });
            cluster.strips = |_, _| false;
            cluster.elect_again(&[1, 2]);
            assert_eq!(cluster.get_pair(1).map(|value| value.len()), [1, bytes]);
            cluster.cut_power(1);
            cluster.pass(2 * FRAME_OVERDUE_MS);
            assert!(!cluster.holds_frames(1));
            outcomes
        });
    }
}

#[test]
fn an_owner_that_has_lost_a_frame_makes_no_majority() {
    shows(Mutant::VoteWithoutFrames, ["failed", "failed"], ["missing", "missing"], |planted| {
        let mut cluster = Cluster::with_unmerged_pair(planted);
        // Append more records, so that recovery cannot mistake the damage for a torn write at the end of the log.
        for value in ["a", "b"] {
            let put = cluster.command(Condition::Always, Action::Put(value.into()));
            let id = cluster.begin_of(1, b"third", &put);
            assert_eq!(cluster.answer(id), "applied");
        }
        cluster.connect(&[]);
        cluster.damage_first_value(3, FRAME_SHELF);
        cluster.cut_power(3);
        cluster.connect(&[2, 3]);
        cluster.get_pair(2)
    });
}

#[test]
fn an_owner_that_has_missed_the_release_is_rid_of_its_frame_without_any_request() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.strips = |motion, to| matches!(motion, Motion::Merge(_) | Motion::Release(_)) && to == 3;
    cluster.begin_pair();
    cluster.pass(FRAME_OVERDUE_MS / 2);
    assert!(cluster.holds_frames(3));
    cluster.pass(FRAME_OVERDUE_MS);
    assert!(!cluster.holds_frames(3));
}

#[test]
fn listings_have_the_keys_of_an_acknowledged_frame() {
    shows(Mutant::ListWithoutFrames, ["2 listed", "2 dumped"], ["0 listed", "0 dumped"], |planted| {
        let mut cluster = Cluster::with_unmerged_pair(planted);
        cluster.hold(|message| matches!(message, (Proposal, ..)));
        cluster.connect(&[2, 3]);
        let scan = Scan {
            keyspace: KeyspaceId::FIRST_STRONG,
            from: Position::default(),
            count: 10,
            with_expired: false,
        };
        cluster.tell(2, Input::Local(LocalRequest::Scan(RequestId(0), scan, Default::default())));
        cluster.until(|cluster| cluster.page.is_some());
        let ClientReply::Dump { entries, .. } = cluster.host(3).node.dump(KEYSPACE, b"", None) else {
            panic!()
        };
        [
            format!("{} listed", cluster.page.take().unwrap().unwrap().keys.len()),
            format!("{} dumped", entries.len()),
        ]
    });
}

#[test]
fn an_erasure_finds_a_key_in_a_frame() {
    shows(Mutant::EraseWithoutFrames, ["1"], ["0"], |planted| {
        let mut cluster = Cluster::with_unmerged_pair(planted);
        let (keyspace, keyspace_id) = (KEYSPACE.to_owned(), KeyspaceId::FIRST_STRONG);
        cluster.erase(3, Ask::Select(Part { keyspace, keyspace_id, keys: vec![key()], ..Part::default() }));
        let search = Ask::Search { parts: 1, round: 1, page: 0, records_until: None };
        cluster.erase(3, search.clone());
        cluster.pass(50);
        let State::Searched { findings, .. } = cluster.erase(3, search) else { panic!() };
        [findings.copies.to_string()]
    });
}

#[test]
fn a_transaction_that_meets_a_short_lock_waits_for_it_and_takes_none() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    let run = cluster.run();
    let locked = cluster.lock(1, run, &key(), Action::Put("b".into()));
    cluster.loses = |step| matches!(step, gtstore_protocol::wire::peer::Step::Lock { .. });
    let pair = cluster.call(&TransactionCall::Run(of([Op::append(key(), "a"), Op::append("other", "a")])));
    let id = cluster.submit(2, &pair);
    cluster.pass(10);
    cluster.apply(1, run, &key(), locked);
    assert!(cluster.reply(id).is_some());
    assert_eq!(cluster.get_pair(1), ["ba", "a"]);
}
