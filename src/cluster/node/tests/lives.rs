//! Tests of how nodes detect that a peer's data directory was restored from a snapshot, and how that peer catches up.

use super::*;
use gtstore_protocol::ring::{Level, Managers};
use gtstore_protocol::wire::peer::Absence;
use gtstore_protocol::wire::peer::Heartbeat;

/// Gives node 1 a heartbeat which says that the log of `node` is durable up to `until` in its first incarnation.
fn log_of(stage: &mut Stage, node: u32, beat: u32, until: u64) {
    let lived = Lived { life: Incarnation(1), until };
    let said = Heartbeat { starts: 1, beat, lived, ..Heartbeat::default() };
    stage.answer(node, NO_ROW, PeerReply::Cluster(ClusterReply::Alive(said)));
}

/// Has `node` introduce itself after a restart, with its first incarnation's log ending at `until`. Returns the
/// incarnation that node 1 reports as missed, if any.
fn met(stage: &mut Stage, node: u32, until: u64) -> Option<Lived> {
    stage.tell(Input::LinkDown { peer: NodeId(node), lane: Lane::Foreground });
    stage.out.clear();
    let lives =
        [(5_000_000, u64::MAX), (1, until)].map(|(life, until)| Lived { life: Incarnation(life), until });
    let message = PeerRequest::Introduce { lives: lives.to_vec() };
    stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(node), request: RequestId(3), message });
    let answers = std::mem::take(&mut stage.out).into_iter().find_map(|output| match output {
        Output::PeerReply {
            message: PeerReply::Cluster(ClusterReply::Introduced(Introduction { missed, .. })),
            ..
        } => Some(missed),
        _ => None,
    });
    answers.expect("an answer")
}

#[test]
fn a_node_whose_log_is_shorter_than_it_has_said_was_put_back() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    log_of(&mut stage, 2, 1, 700);
    log_of(&mut stage, 3, 1, 700);
    assert_eq!(met(&mut stage, 2, 700), None, "a start finds at least what was durable");
    assert_eq!(met(&mut stage, 3, 699), Some(Lived { life: Incarnation(1), until: 700 }));
}

#[test]
fn how_far_a_log_was_is_known_after_a_restart() {
    let table = table(1, settled(&[1, 2, 3]));
    let mut stage = Stage::with(&table);
    log_of(&mut stage, 3, 1, 700);
    stage.now_us += 61_000_000;
    stage.tell(Input::Tick);
    stage.sync();
    let mut stage = Stage::on(stage.disk, &table);
    assert_eq!(met(&mut stage, 3, 699), Some(Lived { life: Incarnation(1), until: 700 }));
}

#[test]
fn log_positions_are_stored_with_a_new_fence_however_recently_they_were_stored() {
    let table = table(1, settled(&[1, 2, 3]));
    let mut stage = Stage::with(&table);
    stage.tell(Input::Tick);
    log_of(&mut stage, 3, 1, 700);
    stage.answer(2, NO_ROW, excluded::enforcing(1, None));
    stage.sync();
    let mut stage = Stage::on(stage.disk, &table);
    assert_eq!(met(&mut stage, 3, 699), Some(Lived { life: Incarnation(1), until: 700 }));
}

#[test]
fn a_process_that_was_put_back_with_its_memory_ends() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let life = stage.node.env.replica.identity.incarnation;
    let mut hears = |beat| {
        let lived = Lived { life, until: 0 };
        let rumors = vec![(NodeId(1), Heartbeat { starts: 1, beat, lived, ..Heartbeat::default() })];
        stage.answer(2, NO_ROW, PeerReply::Cluster(ClusterReply::Gossip { rumors }));
        std::mem::take(&mut stage.out).iter().any(|output| matches!(output, Output::Fatal(_)))
    };
    assert!(!hears(0));
    assert!(hears(9), "it has not said so much yet");
}

/// Node 2 tells node 1 that node 1's directory was restored from a snapshot. `is_sound` says that node 2 itself lacks
/// no writes.
fn behind(is_sound: bool) -> Stage {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let lived = Lived { life: Incarnation(1), until: u64::MAX };
    let missed = Some(Lived { life: Incarnation(6_000_000), until: 9 });
    stage.answer(
        2,
        NO_ROW,
        PeerReply::Cluster(ClusterReply::Introduced(Introduction {
            lives: vec![lived],
            missed,
            common: None,
            is_sound,
            ..Introduction::default()
        })),
    );
    stage
}

#[test]
fn a_node_that_was_put_back_goes_by_those_that_lack_nothing() {
    let at = (KeyspaceId(0), SectorId(0));
    let stage = behind(true);
    assert!(stage.node.env.replica.trust.is_outdated(at) && stage.node.env.replica.trust.is_in_doubt(at));
    // A peer that lacks writes itself may have less than node 1, so its copy must not replace node 1's.
    let mut stage = behind(false);
    assert!(!stage.node.env.replica.trust.is_outdated(at) && stage.node.env.replica.trust.is_in_doubt(at));
    // Node 1 goes on all the same, and lists the incarnation that node 2 knew among its former ones.
    stage.sync();
    stage.now_us += 1_000_000;
    stage.tell(Input::Tick);
    stage.sync();
    stage.now_us += 1_000_000;
    stage.tell(Input::Tick);
    let is_named = stage.out.iter().any(|output| match output {
        Output::Peer { message: PeerRequest::Introduce { lives }, .. } => {
            lives.iter().any(|lived| lived.life == Incarnation(6_000_000))
        }
        _ => false,
    });
    assert!(is_named, "{:?}", stage.out);
}

#[test]
fn a_restored_node_has_not_caught_up_with_a_peer_before_it_has_that_ones_table() {
    for (planted, is_outdated) in [(Planted::NONE, true), (Planted::one(Mutant::CatchUpUnderOldTable), false)]
    {
        // By its restored table node 1 shares no shard with node 2, which has since taken node 4's place.
        let options = Options { planted, ..options("node1") };
        let mut stage = Stage::opened(SimDisk::default(), &table(1, settled(&[1, 3, 4])), options);
        let lives = vec![Lived { life: Incarnation(1), until: u64::MAX }];
        let missed = Some(Lived { life: Incarnation(6_000_000), until: 9 });
        let introduction =
            Introduction { lives, missed, is_sound: true, epoch: Epoch(3), ..Default::default() };
        stage.answer(2, NO_ROW, ClusterReply::Introduced(introduction).into());
        for _ in 0..3 {
            stage.sync();
            stage.now_us += 1_000_000;
            stage.tell(Input::Tick);
        }
        stage.adopt(&table(3, settled(&[1, 3, 2])));
        assert_eq!(stage.node.env.replica.trust.is_outdated(place().shard()), is_outdated);
    }
}

/// Node 2, which lacks nothing, says that node 1's directory was restored. Stamps up to 950 ms were reaped.
fn tell_of_restore(stage: &mut Stage, common: Option<Incarnation>) {
    let lives = vec![Lived { life: Incarnation(1), until: u64::MAX }];
    let missed = Some(Lived { life: Incarnation(6_000_000), until: 9 });
    stage.answer(
        2,
        NO_ROW,
        ClusterReply::Introduced(Introduction {
            lives,
            missed,
            common,
            is_sound: true,
            reaped: Stamp::at(WallMs(950)),
            epoch: Epoch(1),
            ..Introduction::default()
        })
        .into(),
    );
}

/// Node 1 compares its outdated shard with node 2, which does not have the key.
fn catch_up_without_the_key(stage: &mut Stage) {
    let (request, _) = stage.compared_with(2);
    let places = vec![(place(), vec![0; 256])];
    stage.answer(2, request, CompareReply::Differ { compared: 1, apart: Vec::new(), places }.into());
    let (request, PeerRequest::List { listed, .. }) = stage.compared_with(2) else { panic!("no list") };
    let wanted = listed.iter().map(|entry| entry.key).collect();
    stage.answer(
        2,
        request,
        CompareReply::Listing { done: 1, offered: Vec::new(), wanted, reaped: Fence(0) }.into(),
    );
    stage.equal(3);
}

#[test]
fn a_copy_that_is_still_arriving_replaces_no_restored_one() {
    // Node 2 knows a later state of node 1, but is still being sent the shard. Node 3, if it is an owner, knows of no
    // restore.
    for holders in [&[][..], &[3]] {
        let moving = Slot::Moving { old: NodeId(1), new: NodeId(2), since: Epoch(1) };
        let mut stage = Stage::with(&table(1, [vec![moving], settled(holders)].concat()));
        tell_of_restore(&mut stage, None);
        stage.now_us += 1_000_000;
        stage.tell(Input::Tick);
        let (trust, shard) = (&stage.node.env.replica.trust, place().shard());
        assert!(trust.is_in_doubt(shard) && !trust.is_outdated(shard), "{holders:?}");
    }
}

#[test]
fn a_restored_copy_that_only_a_new_owner_is_ahead_of_waits_for_the_other_holder() {
    let moving = Slot::Moving { old: NodeId(1), new: NodeId(2), since: Epoch(1) };
    let mut stage = Stage::with(&table(1, [vec![moving], settled(&[3])].concat()));
    stage.sync();
    stage.node = Node::open(&mut stage.disk, options("node1")).unwrap();
    stage.out.clear();
    for lane in [Lane::Foreground, Lane::Bulk] {
        stage.tell(Input::LinkUp { peer: NodeId(2), lane });
    }
    tell_of_restore(&mut stage, None);
    let is_outdated = |stage: &mut Stage| {
        stage.now_us += 1_000_000;
        stage.tell(Input::Tick);
        stage.node.env.replica.trust.is_outdated(place().shard())
    };
    assert!(is_outdated(&mut stage));
    let is_comparison =
        |output: &Output| matches!(output, Output::Peer { message: PeerRequest::Compare { .. }, .. });
    assert!(!stage.out.iter().any(is_comparison));
    stage.link(3);
    assert!(!is_outdated(&mut stage));
}

/// Starts node 1, and has each of `sources` tell it that the shard which it was sent may lack writes. The shard's other
/// owners are node 3 and `owner`.
fn inheriting(sources: &[u32], owner: u32) -> Stage {
    let mut table = table(1, settled(&[1, 2, 3]));
    table.sectors[usize::from(place().sector.0)].slots = settled(&[1, 3, owner]);
    let mut stage = Stage::with(&table);
    for &source in sources {
        let message = PeerRequest::Doubt { place: place() };
        stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(source), request: RequestId(3), message });
        stage.sync();
    }
    assert!(stage.node.env.replica.trust.is_in_doubt(place().shard()));
    stage.out.clear();
    stage
}

fn is_sound_for_node_2(stage: &mut Stage) -> bool {
    let lives = vec![Lived { life: Incarnation(1), until: u64::MAX }];
    match stage.asked_by_peer(PeerRequest::Introduce { lives }) {
        PeerReply::Cluster(ClusterReply::Introduced(introduction)) => introduction.is_sound,
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_inherited_doubt_counts_only_towards_the_owners_of_its_shard() {
    assert!(is_sound_for_node_2(&mut inheriting(&[3], 4)));
    assert!(!is_sound_for_node_2(&mut inheriting(&[3], 2)));
}

#[test]
fn an_inherited_doubt_does_not_count_towards_its_only_source_even_after_a_restart() {
    for (sources, is_sound) in [(&[2, 2][..], true), (&[3], false), (&[2, 3], false), (&[3, 2], false)] {
        let mut stage = inheriting(sources, 2);
        assert_eq!(is_sound_for_node_2(&mut stage), is_sound, "{sources:?}");
        stage.node = Node::open(&mut stage.disk, options("node1")).unwrap();
        assert_eq!(is_sound_for_node_2(&mut stage), is_sound, "{sources:?}, restarted");
    }
}

#[test]
fn a_node_that_was_restored_itself_is_not_sound_for_the_source_of_an_inherited_doubt() {
    let mut stage = inheriting(&[2], 2);
    tell_of_restore(&mut stage, None);
    stage.sync();
    stage.node = Node::open(&mut stage.disk, options("node1")).unwrap();
    stage.out.clear();
    assert!(!is_sound_for_node_2(&mut stage));
}

#[test]
fn a_retry_is_not_confirmed_by_a_node_that_has_dropped_the_write() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    stage.ask(put(5, None, "dropped"));
    stage.now_us += 2_000_000;
    stage.tell(Input::Tick);
    stage.sync();
    stage.out.clear();
    tell_of_restore(&mut stage, None);
    catch_up_without_the_key(&mut stage);
    assert_eq!(stage.node.engine().outline(place().shard(), b"k"), None);
    stage.ask(put(5, None, "dropped"));
    assert_eq!(stage.told(), Some(DataResult::Refused(Reason::Unconfirmed)));
}

#[test]
fn a_comparison_from_before_a_shard_was_known_to_be_outdated_does_not_heal_it() {
    let mut stage = behind(false);
    stage.equal(2);
    tell_of_restore(&mut stage, None);
    assert!(stage.node.env.replica.trust.is_outdated(place().shard()));
}

#[test]
fn a_key_from_before_the_snapshot_goes_although_the_snapshot_does_not_know_that_it_met_the_peer() {
    for is_from_before in [true, false] {
        let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
        stage.ask(put(5, None, "deleted since"));
        stage.sync();
        let writer = stage.node.identity().incarnation;
        stage.node = Node::open(&mut stage.disk, options("node1")).unwrap();
        stage.out.clear();
        stage.link(3);
        for lane in [Lane::Foreground, Lane::Bulk] {
            stage.tell(Input::LinkUp { peer: NodeId(2), lane });
        }
        tell_of_restore(&mut stage, is_from_before.then_some(writer));
        catch_up_without_the_key(&mut stage);
        assert_eq!(stage.node.engine().outline(place().shard(), b"k").is_none(), is_from_before);
    }
}

#[test]
fn a_restored_node_is_told_in_which_incarnation_its_snapshot_was_taken() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    stage.tell(Input::LinkDown { peer: NodeId(2), lane: Lane::Foreground });
    let mut introduce = |lives: [u32; 3]| {
        let lives = lives.map(|life| Lived { life: Incarnation(life), until: u64::MAX }).to_vec();
        match stage.asked_by_peer(PeerRequest::Introduce { lives }) {
            PeerReply::Cluster(ClusterReply::Introduced(Introduction { missed, common, .. })) => {
                missed.and(common)
            }
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(introduce([6_000_000, 5_000_000, 1]), None);
    assert_eq!(introduce([7_000_000, 5_000_000, 1]), Some(Incarnation(5_000_000)));
}

#[test]
fn a_process_at_a_new_address_names_its_incarnation_to_no_peer_before_the_manager_admits_it() {
    let mut table = table(1, settled(&[1, 2, 3]));
    let mut stage = Stage::with(&table);
    stage.node = Node::open(&mut stage.disk, options("clone")).unwrap();
    let is_introduction =
        |output: &Output| matches!(output, Output::Peer { message: PeerRequest::Introduce { .. }, .. });
    stage.tell(Input::LinkUp { peer: NodeId(2), lane: Lane::Foreground });
    stage.now_us += 1_000_000;
    stage.tell(Input::Tick);
    assert!(!stage.out.iter().any(is_introduction));
    table.epoch = Epoch(2);
    table.members.get_mut(&NodeId(1)).unwrap().addr = "clone".to_owned();
    stage.adopt(&table);
    assert!(stage.out.iter().any(is_introduction));
}

#[test]
fn a_restored_node_keeps_a_write_that_is_too_new_to_have_been_reaped() {
    for (stamp_ms, is_kept) in [(950, false), (951, true)] {
        let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
        stage.take_copy("k", object_of(3, Stamp::at(WallMs(stamp_ms))));
        tell_of_restore(&mut stage, None);
        catch_up_without_the_key(&mut stage);
        assert_eq!(stage.node.engine().outline(place().shard(), b"k").is_some(), is_kept);
    }
}

#[test]
fn a_restored_node_drops_its_hints_at_once_debts_included() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let env = &mut stage.node.env;
    env.replica.keep_debt(place().shard(), b"k", object_of(2, Stamp(7)).context(), NodeId(3), &env.base);
    assert!(stage.node.hints_kept() > 0);
    tell_of_restore(&mut stage, None);
    assert!(!stage.node.env.replica.has_debts_of(place().shard()));
    assert!(stage.node.hints_kept() == 0 && stage.node.hints_add_up());
}

#[test]
fn a_restored_node_does_not_vouch_for_a_shard_that_it_gained_after_the_snapshot() {
    let mut stage = Stage::with(&table(1, settled(&[2, 3, 4])));
    tell_of_restore(&mut stage, None);
    stage.adopt(&table(3, settled(&[1, 2, 3])));
    let trust = &stage.node.env.replica.trust;
    assert!(trust.is_outdated(place().shard()) && trust.is_in_doubt(place().shard()));
}

#[test]
fn the_log_position_that_revealed_a_restore_is_saved_at_once() {
    let table = table(1, settled(&[1, 2, 3]));
    let mut stage = Stage::with(&table);
    let pass_a_second = |stage: &mut Stage| {
        stage.now_us += 1_000_000;
        stage.tell(Input::Tick);
        stage.sync();
    };
    pass_a_second(&mut stage);
    log_of(&mut stage, 3, 1, 700);
    assert!(met(&mut stage, 3, 699).is_some());
    pass_a_second(&mut stage);
    assert!(met(&mut Stage::on(stage.disk, &table), 3, 699).is_some());
}

#[test]
fn a_restored_node_sends_no_old_siblings_to_a_fallback_before_it_has_met_another_owner() {
    let mut table = hints::four();
    let shard = hints::place_in(&table).shard();
    table.sectors[usize::from(shard.1.0)].slots = settled(&[1, 3, 4]);
    table.keyspaces.get_mut(&KeyspaceId(0)).unwrap().settings.conflict =
        gtstore_protocol::ring::Conflict::Siblings;
    for is_restored in [false, true] {
        let mut stage = Stage::with(&table);
        stage.node.env.replica.engine.merge(
            shard,
            &terms().key,
            &object_of(3, Stamp(7)),
            gtstore_protocol::ring::Durability::Sync,
        );
        for owner in [3, 4] {
            stage.tell(Input::LinkDown { peer: NodeId(owner), lane: Lane::Foreground });
        }
        if is_restored {
            tell_of_restore(&mut stage, None);
        }
        stage.ask(put(5, None, "new"));
        stage.sync();
        let is_sent = stage.asked(2).iter().any(|asked| matches!(asked.1, PeerRequest::Store { .. }));
        assert_eq!(is_sent, !is_restored);
    }
}

#[test]
fn a_node_that_gets_its_place_back_from_a_clone_introduces_itself_again() {
    let mut table = table(1, settled(&[1, 2, 3]));
    let mut stage = Stage::with(&table);
    for (epoch, addr, introductions) in [(2, "clone", 0), (3, "node1", 3)] {
        table.epoch = Epoch(epoch);
        table.members.get_mut(&NodeId(1)).unwrap().addr = addr.to_owned();
        stage.out.clear();
        stage.adopt(&table);
        let is_introduction =
            |output: &&Output| matches!(output, Output::Peer { message: PeerRequest::Introduce { .. }, .. });
        assert_eq!(stage.out.iter().filter(is_introduction).count(), introductions);
    }
}

#[test]
fn a_replaced_process_loses_its_link_and_gets_none_until_it_answers_at_the_address() {
    let (peer, lane) = (NodeId(2), Lane::Foreground);
    let [original, clone] = [1, 7].map(|life| Lived { life: Incarnation(life), until: u64::MAX });
    let is_admitted = |stage: &mut Stage, conn, lives| {
        let message = PeerRequest::Introduce { lives };
        stage.out.clear();
        stage.tell(Input::Peer { conn: ConnId(conn), from: peer, request: NO_ROW, message });
        stage.out.iter().any(|output| matches!(output, Output::PeerReply { .. }))
    };
    let redial = |stage: &mut Stage| {
        stage.tell(Input::LinkDown { peer, lane });
        stage.tell(Input::LinkUp { peer, lane });
    };
    let closed_after_meeting = |stage: &mut Stage, lives| {
        redial(stage);
        let introduction = Introduction { lives, is_sound: true, ..Introduction::default() };
        stage.answer(2, NO_ROW, ClusterReply::Introduced(introduction).into());
        Vec::from_iter(stage.out.drain(..).filter(|output| matches!(output, Output::Close(_))))
    };
    // The second clone lacks the original's last writes.
    for until in [700, 699] {
        let stage = &mut Stage::with(&table(1, settled(&[1, 2, 3])));
        let cloned = vec![clone, Lived { until, ..original }];
        log_of(stage, 2, 1, 700);
        assert!(is_admitted(stage, 50, vec![original]));
        assert_eq!(closed_after_meeting(stage, vec![original]), []);
        assert!(is_admitted(stage, 51, cloned.clone()));
        assert_eq!(closed_after_meeting(stage, cloned), [Output::Close(ConnId(50))]);
        redial(stage);
        assert!(!is_admitted(stage, 52, vec![original]), "not even while the clone is silent");
        assert!(
            stage.out.iter().any(|it| matches!(it, Output::Peer { message: PeerRequest::Probe { .. }, .. }))
        );
        log_of(stage, 2, 2, 700);
        assert!(is_admitted(stage, 52, vec![original]));
    }
}

#[test]
fn managers_that_have_been_replaced_are_not_followed_and_are_shown_the_table() {
    let named = |epoch, since| {
        let managers = Managers { since, addrs: vec!["m:1".to_owned()] };
        Table { managers, level: Level::TEN, ..table(epoch, settled(&[1, 2, 3])) }
    };
    let mut stage = Stage::with(&named(1, 2));
    stage.adopt(&named(5, 1));
    assert_eq!(stage.node.table().unwrap().epoch, Epoch(1));
    assert!(stage.out.iter().any(|it| matches!(it, Output::Manager(NodeToManager::Table(_)))));
}

#[test]
fn a_table_that_gives_a_member_another_disk_is_refused() {
    shows(Mutant::KnowByAddress, ["epoch 1"], ["epoch 2"], |planted| {
        let options = Options { planted, ..options("node1") };
        let mut stage = Stage::opened(SimDisk::default(), &table(1, settled(&[1, 2, 3])), options);
        let mut next = table(2, settled(&[1, 2, 3]));
        next.members.get_mut(&NodeId(2)).unwrap().disk_uuid = DiskUuid(77);
        stage.adopt(&next);
        [format!("epoch {}", stage.node.table().unwrap().epoch.0)]
    });
}

#[test]
fn a_request_that_was_read_before_an_absent_peer_lost_its_link_is_dropped() {
    for (planted, is_served) in [(Planted::NONE, false), (Planted::one(Mutant::ServeClosedLink), true)] {
        let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
        stage.node.env.base.options.planted = planted;
        met(&mut stage, 2, 0);
        let (life, at) = (Incarnation(5_000_000), Instant(1));
        let message =
            PeerRequest::Absent(Absence { node: NodeId(2), life, by: NodeId(3), at, is_bypassed: true });
        stage.tell(Input::Peer { conn: ConnId(51), from: NodeId(3), request: NO_ROW, message });
        assert!(std::mem::take(&mut stage.out).contains(&Output::Close(ConnId(50))));
        let message = PeerRequest::AskTime(at);
        stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: NO_ROW, message });
        assert_eq!(stage.out.iter().any(|output| matches!(output, Output::PeerReply { .. })), is_served);
    }
}
