//! Membership changes, from the displayed plan to the result.

use super::bench::{Bench, SECTORS};
use super::*;
use crate::limits::{ARRIVALS_GAP_MS, EPOCH_GAP_MS};
use gtstore_protocol::ring::{Change, ChangeError, MemberState, Sector, Slot};
use gtstore_protocol::types::SectorId;
use gtstore_protocol::wire::Vitals;
use gtstore_protocol::wire::client::{ClientRequest, ClusterCommand, ClusterPlan};
use gtstore_protocol::wire::manager::{Arrived, NodeToManager};

#[test]
fn a_plan_for_a_dead_node_has_what_is_rebuilt_when_present_moves_are_over() {
    let mut bench = Bench::new(4);
    let held = bench.manager.table().loads()[&NodeId(2)].0;
    // The node dies while a new one is being given sectors.
    bench.join(5);
    bench.die(2);
    bench.pass(5_000);
    let moving = bench.manager.table().moves();
    assert!(moving > 0 && moving < held);

    let plan = bench.command(ClusterCommand::Stage(Change::Replace { dead: NodeId(2), by: None }));
    assert!(plan.moves as usize >= held, "{plan:?}");
    let after = |node: u32| plan.rows.iter().find(|row| row.node == NodeId(node)).unwrap().sectors.1;
    assert_eq!(after(2), 0, "nothing stays with the dead one");
    assert_eq!((1..=5).map(after).sum::<u16>(), 2 * SECTORS);
    let bytes: u64 = plan.rows.iter().map(|row| row.bytes).sum();
    assert!(bytes >= u64::from(plan.moves) * (1024 / u64::from(SECTORS)), "{plan:?}");
    assert_eq!(bench.apply().moves, plan.moves, "it is said again of what is under way");
}

#[test]
fn who_is_away_gets_nothing_and_has_its_share_once_it_is_back() {
    let mut bench = Bench::new(5);
    let before = bench.copies(1);
    bench.up.remove(&1);
    bench.pass(10_000);
    bench.command(ClusterCommand::Stage(Change::Leave(NodeId(2))));
    assert_eq!(bench.apply().obstacle, "");
    assert_eq!((bench.copies(1), bench.copies(2)), (before, 0));
    bench.command(ClusterCommand::Cancel);
    bench.command(ClusterCommand::Stage(Change::Join(NodeId(2))));
    bench.apply();

    bench.join(6);
    bench.pass(3_000);
    assert_eq!(bench.copies(1), before, "it gives nothing away either");
    bench.up.insert(1);
    bench.pass(3_000);
    assert!(bench.copies(1) <= before);
}

#[test]
fn a_new_node_that_was_away_has_its_share_once_it_is_back_also_from_a_manager_started_anew() {
    let mut bench = Bench::new(3);
    bench.connect(4);
    bench.tell(Input::Gone { conn: ConnId(4) });
    bench.pass(10_000);
    assert_eq!((bench.state(4), bench.copies(4)), (MemberState::Joining, 0));
    bench.restart();
    assert_eq!((bench.state(4), bench.copies(4)), (MemberState::Joining, 0));
    bench.join(4);
    bench.pass(3_000);
    assert!(bench.copies(4) > 0);
}

#[test]
fn what_was_placed_by_hand_stays_though_the_manager_is_started_anew_and_a_new_node_is_back() {
    let mut bench = Bench::new(3);
    bench.connect(4);
    bench.tell(Input::Gone { conn: ConnId(4) });
    bench.pass(10_000);
    let to = bench.manager.table().sector(SectorId(0)).slots[0].holder();
    bench.command(ClusterCommand::Stage(Change::Move { to, first: SectorId(0), last: SectorId(0) }));
    bench.apply();
    bench.restart();
    bench.join(4);
    bench.pass(3_000);
    assert_eq!((bench.state(4), bench.copies(4)), (MemberState::Normal, 0));
}

#[test]
fn the_plan_that_is_shown_is_the_one_that_is_applied_also_when_a_member_is_away() {
    let mut bench = Bench::new(5);
    bench.up.remove(&1);
    bench.pass(10_000);
    bench.command(ClusterCommand::Stage(Change::Leave(NodeId(2))));
    let gets = |plan: &ClusterPlan| plan.rows.iter().map(|row| (row.node, row.gets)).collect::<Vec<_>>();
    let shown = bench.command(ClusterCommand::Plan);
    assert_eq!(shown.epoch, bench.manager.table().epoch);
    assert_eq!(gets(&shown)[0], (NodeId(1), 0), "it is away");
    assert_eq!(gets(&shown), gets(&bench.apply()));
}

#[test]
fn nobody_leaves_when_too_few_are_up_to_take_over() {
    let mut bench = Bench::new(4);
    bench.up = BTreeSet::from([3, 4]);
    bench.pass(10_000);
    let plan = bench.command(ClusterCommand::Stage(Change::Leave(NodeId(3))));
    assert!(plan.obstacle.starts_with("only 1 nodes that are up would be left"), "{plan:?}");
    let epoch = bench.manager.table().epoch;
    assert!(bench.ask(ClusterCommand::Apply { epoch }).is_err());
    // A node that asks to leave waits until the others return.
    bench.command(ClusterCommand::Revert);
    let leave = || Input::Node { conn: ConnId(3), message: NodeToManager::Leave };
    bench.tell(leave());
    bench.pass(1000);
    assert_eq!(bench.state(3), MemberState::Normal);
    bench.up.insert(1);
    bench.pass(1000);
    bench.tell(leave());
    bench.pass(1000);
    assert_eq!(bench.state(3), MemberState::Leaving);
}

#[test]
fn nobody_leaves_when_half_of_the_others_are_away() {
    let mut bench = Bench::new(5);
    bench.up = BTreeSet::from([1, 2, 3]);
    bench.pass(10_000);
    let plan = bench.command(ClusterCommand::Stage(Change::Leave(NodeId(3))));
    assert!(plan.obstacle.contains("2 are up and 2 are away"), "{plan:?}");
    bench.command(ClusterCommand::Revert);
    let leave = || Input::Node { conn: ConnId(3), message: NodeToManager::Leave };
    bench.tell(leave());
    bench.pass(1000);
    assert_eq!((bench.state(3), bench.manager.table().moves()), (MemberState::Normal, 0));
    bench.up.insert(4);
    bench.pass(1000);
    let before = bench.copies(5);
    bench.tell(leave());
    bench.pass(1000);
    assert_eq!((bench.state(3), bench.copies(3), bench.copies(5)), (MemberState::Leaving, 0, before));
}

#[test]
fn who_is_away_hands_nothing_over_and_is_replaced_if_it_is_dead() {
    let mut bench = Bench::new(5);
    bench.command(ClusterCommand::Stage(Change::Leave(NodeId(3))));
    bench.up.remove(&3);
    bench.pass(10_000);
    let is_told = |text: &str| text.contains("`gtstore cluster replace 3`");
    assert!(is_told(&bench.command(ClusterCommand::Plan).obstacle), "it went after that was staged");
    let epoch = bench.manager.table().epoch;
    assert!(is_told(&bench.ask(ClusterCommand::Apply { epoch }).unwrap_err()));
    let replace = Change::Replace { dead: NodeId(3), by: None };
    let plan = bench.command(ClusterCommand::Stage(replace));
    assert_eq!((plan.obstacle.as_str(), &plan.staged[..]), ("", &[replace][..]));
    bench.command(ClusterCommand::Revert);
    for change in [Change::Leave(NodeId(3)), Change::Weight { node: NodeId(3), weight: 0 }] {
        assert!(is_told(&bench.ask(ClusterCommand::Stage(change)).unwrap_err()), "{change}");
    }
    let (first, last) = (SectorId(0), SectorId(SECTORS - 1));
    bench.command(ClusterCommand::Stage(Change::Move { to: NodeId(1), first, last }));
    let before = bench.copies(3);
    assert_eq!(bench.apply().obstacle, "");
    assert_eq!((bench.copies(1), bench.copies(3)), (usize::from(SECTORS), before));
}

#[test]
fn a_node_that_dies_while_it_is_to_add_a_zone_is_given_up_and_another_takes_its_place() {
    let zone = |node| if node < 3 { "a" } else { "b" };
    let mut bench = Bench::evicting(2, Some(5000), zone);
    bench.join(3);
    bench.join(4);
    assert_eq!((bench.copies(3), bench.copies(4)), (usize::from(SECTORS), 0));
    bench.die(3);
    bench.pass(10_000);
    assert_eq!(bench.state(3), MemberState::Removed);
    assert_eq!(bench.copies(4), usize::from(SECTORS));
}

#[test]
fn what_a_dead_zone_had_is_rebuilt_in_the_others() {
    let zone = |node| if node < 4 { "a" } else { "b" };
    let mut bench = Bench::evicting(5, Some(5000), zone);
    let held = [4, 5].map(|node| bench.copies(node));
    bench.die(4);
    bench.pass(1000);
    bench.die(5);
    bench.pass(5000);
    assert_eq!((bench.copies(4), bench.copies(5)), (0, held[1]));
    assert_eq!(bench.manager.table().moves(), held[0]);
}

#[test]
fn what_is_staged_of_a_node_that_leaves_goes_with_it() {
    let mut bench = Bench::new(4);
    bench.command(ClusterCommand::Stage(Change::Weight { node: NodeId(4), weight: 50 }));
    bench.command(ClusterCommand::Stage(Change::Weight { node: NodeId(3), weight: 90 }));
    bench.manager.table.members.get_mut(&NodeId(4)).unwrap().state = MemberState::Left;
    bench.join(5);
    assert_eq!(bench.manager.table().staged, [Change::Weight { node: NodeId(3), weight: 90 }]);
}

#[test]
fn a_weight_that_is_called_off_is_not_carried_out_by_the_next_change() {
    let mut bench = Bench::new(4);
    let weight = |bench: &Bench| bench.manager.table().members[&NodeId(1)].weight;
    bench.command(ClusterCommand::Stage(Change::Weight { node: NodeId(1), weight: 10 }));
    assert!(bench.apply().moves > 0);
    assert_eq!(weight(&bench), 10);
    bench.command(ClusterCommand::Cancel);
    assert_eq!((weight(&bench), bench.manager.table().moves()), (100, 0));
    let change = Change::Weight { node: NodeId(3), weight: 100 };
    assert_eq!(bench.command(ClusterCommand::Stage(change)).moves, 0);
    bench.command(ClusterCommand::Revert);

    // The weight change has finished, so cancelling a later change does not undo it.
    bench.command(ClusterCommand::Stage(Change::Weight { node: NodeId(1), weight: 99 }));
    bench.apply();
    bench.join(5);
    bench.pass(5_000);
    bench.command(ClusterCommand::Cancel);
    assert_eq!(weight(&bench), 99);
}

#[test]
fn a_cancel_keeps_a_joining_node_for_a_rebuild_that_is_not_planned_yet() {
    for (dead, copies) in [(MemberState::Lost, usize::from(SECTORS)), (MemberState::Normal, 0)] {
        let mut bench = Bench::new(2);
        bench.die(1);
        bench.join(3);
        bench.manager.table.members.get_mut(&NodeId(1)).unwrap().state = dead;
        bench.command(ClusterCommand::Cancel);
        bench.pass(5_000);
        assert_eq!(bench.copies(3), copies);
        assert_eq!(bench.state(3) == MemberState::Waiting, copies == 0);
    }
}

#[test]
fn what_arrives_meanwhile_is_settled_together_and_the_last_at_once() {
    let mut bench = Bench::new(4);
    bench.command(ClusterCommand::Stage(Change::Leave(NodeId(1))));
    bench.apply();
    let on_their_way = |bench: &Bench| -> Vec<Arrived> {
        let sectors = (0..).map(SectorId).zip(&bench.manager.table().sectors);
        let moving = |(sector, slots): (SectorId, &Sector)| {
            slots.slots.iter().find_map(|slot| match *slot {
                Slot::Moving { new: to, since, .. } => Some(Arrived { sector, to, since }),
                Slot::Settled(_) => None,
            })
        };
        sectors.filter_map(moving).collect()
    };
    let mut rest = on_their_way(&bench);
    let last = rest.split_off(rest.len() - 1);
    let epoch = bench.manager.table().epoch.0;
    let arrive = |bench: &mut Bench, copies: &[Arrived]| {
        let message = NodeToManager::Streamed(copies.to_vec());
        bench.tell(Input::Node { conn: ConnId(1), message });
    };
    for copy in &rest {
        arrive(&mut bench, &[*copy]);
        bench.pass(300);
    }
    bench.pass(ARRIVALS_GAP_MS);
    assert_eq!(on_their_way(&bench), last);
    let tables = bench.manager.table().epoch.0 - epoch;
    let most = rest.len() as u64 * 300 / ARRIVALS_GAP_MS + 2;
    assert!(tables <= most, "{tables} tables, and {most} would do");
    arrive(&mut bench, &last);
    bench.pass(EPOCH_GAP_MS);
    assert!(!bench.manager.table().is_moving());
}

#[test]
fn a_plan_is_not_applied_with_what_was_staged_since_it_was_looked_at() {
    let mut bench = Bench::new(4);
    let leave = |node| ClusterCommand::Stage(Change::Leave(NodeId(node)));
    let epoch = bench.command(leave(1)).epoch;
    // Both commands arrive before the next epoch is allowed.
    for (conn, command) in [(98, leave(2)), (99, ClusterCommand::Apply { epoch })] {
        let message = ClientRequest::Cluster(command);
        bench.tell(Input::Client { conn: ConnId(conn), request: RequestId(1), message });
    }
    bench.pass(EPOCH_GAP_MS);
    assert_eq!(bench.manager.table().staged.len(), 2);
    assert_eq!((bench.state(1), bench.state(2)), (MemberState::Normal, MemberState::Normal));
}

#[test]
fn a_node_that_waits_to_join_may_leave() {
    let mut bench = Bench::new(2);
    bench.connect(3);
    let message = ClientRequest::Cluster(ClusterCommand::Cancel);
    bench.tell(Input::Client { conn: ConnId(99), request: RequestId(1), message });
    bench.pass(1000);
    assert_eq!(bench.state(3), MemberState::Waiting);
    for (message, state) in
        [(NodeToManager::Leave, MemberState::Leaving), (NodeToManager::HandedOver, MemberState::Left)]
    {
        bench.tell(Input::Node { conn: ConnId(3), message });
        bench.pass(1000);
        assert_eq!(bench.state(3), state);
    }
}

#[test]
fn a_node_is_not_replaced_while_any_member_may_hear_it() {
    let mut bench = Bench::new(4);
    let replace = || ClusterCommand::Stage(Change::Replace { dead: NodeId(2), by: None });
    bench.die(2);
    bench.heard.insert(2);
    assert!(bench.ask(replace()).unwrap_err().ends_with(ChangeError::TRY_AGAIN));
    bench.pass(5000);
    assert!(bench.ask(replace()).unwrap_err().contains("node 1 hears it"));

    bench.heard.clear();
    bench.command(replace());
    bench.heard.insert(2);
    let epoch = bench.manager.table().epoch;
    assert!(bench.ask(ClusterCommand::Apply { epoch }).is_err(), "it is back since it was staged");
}

#[test]
fn a_new_node_waits_for_the_fate_of_an_owner_whose_place_only_it_can_take() {
    for is_dead in [true, false] {
        let mut bench = Bench::new(2);
        bench.die(2);
        bench.join(3);
        bench.pass(10_000);
        assert_eq!((bench.copies(3), bench.state(3)), (0, MemberState::Joining));
        if is_dead {
            bench.command(ClusterCommand::Stage(Change::Replace { dead: NodeId(2), by: None }));
            assert_eq!(bench.apply().moves, u32::from(SECTORS));
        } else {
            bench.join(2);
            assert!(bench.copies(3) > 0);
        }
    }
}

#[test]
fn an_arrival_that_is_not_settled_yet_is_void_once_its_source_is_in_the_minority() {
    let mut bench = Bench::new(5);
    bench.command(ClusterCommand::Stage(Change::Leave(NodeId(1))));
    bench.apply();
    let moves = bench.manager.table().moves();
    // The manager keeps a minimum interval between tables, so the next report arrives before it can complete these
    // moves.
    bench.deliver();
    let message = NodeToManager::Report { vitals: Vitals::default(), silent: [3, 4, 5].map(NodeId).to_vec() };
    bench.tell(Input::Node { conn: ConnId(1), message });
    bench.pass(5000);
    assert_eq!(bench.manager.table().moves(), moves);
    bench.deliver();
    bench.pass(5000);
    assert_eq!(bench.manager.table().moves(), 0);
}

#[test]
fn members_that_have_left_make_room_for_new_ones_once_the_upgrade_is_finished() {
    use gtstore_protocol::limits::{FORMER_MEMBERS_MAX, MEMBERS_MAX};
    use gtstore_protocol::ring::{Level, Member, check_descent};
    let (mut bench, last) = (Bench::new(3), MEMBERS_MAX as u32);
    let table = &mut bench.manager.table;
    for id in 4..=last {
        let disk_uuid = gtstore_protocol::types::DiskUuid(id.into());
        let former = Member { state: MemberState::Left, disk_uuid, ..table.members[&NodeId(1)].clone() };
        table.members.insert(NodeId(id), former);
    }
    (table.next_node, table.level) = (NodeId(last + 1), Level::OLDEST);
    bench.connect(last + 1);
    assert_eq!(bench.manager.table().next_node, NodeId(last + 1));

    bench.manager.table.level = Level::TEN;
    let before = bench.manager.table().clone();
    bench.join(last + 1);
    let after = bench.manager.table();
    assert_eq!(bench.state(last + 1), MemberState::Joining);
    assert_eq!(after.members.len(), 4 + FORMER_MEMBERS_MAX / 2);
    assert!(after.has_forgotten(NodeId(4)) && after.is_former(NodeId(last)));
    assert_eq!(check_descent(&before, after), Ok(()));
    assert!(check_descent(after, &before).is_err(), "an old copy would give the last id out again");
}

#[test]
fn a_member_gives_up_every_copy_although_a_move_is_applied_with_its_change() {
    let node = NodeId(5);
    let replace = Change::Replace { dead: node, by: None };
    for change in [replace, Change::Leave(node), Change::Weight { node, weight: 0 }] {
        for to in (1..5).map(NodeId) {
            let mut bench = Bench::of(Options { n: Some(5), ..Bench::options() }, 6, |_| "");
            if change == replace {
                bench.die(5);
            }
            bench.pass(10_000);
            let (first, last) = (SectorId(0), SectorId(SECTORS - 1));
            bench.command(ClusterCommand::Stage(change));
            bench.command(ClusterCommand::Stage(Change::Move { to, first, last }));
            bench.apply();
            bench.deliver();
            bench.pass(10_000);
            assert_eq!(bench.copies(5), 0, "{change:?} with a move to {to}");
        }
    }
}

#[test]
fn an_arrival_does_not_count_for_a_later_move_to_the_same_node() {
    for (planted, keeps_its_copy) in [(Planted::NONE, true), (Planted::one(Mutant::UnboundArrivals), false)] {
        let mut bench = Bench::of(Options { n: Some(1), planted, ..Bench::options() }, 2, |_| "");
        let holder = |bench: &Bench| bench.manager.table().sectors[0].slots[0].holder();
        let begin_move = |bench: &mut Bench, to| {
            bench.command(ClusterCommand::Stage(Change::Move { to, first: SectorId(0), last: SectorId(0) }));
            bench.apply();
        };
        let home = holder(&bench);
        let away = NodeId(3 - home.0);
        for to in [away, home] {
            begin_move(&mut bench, to);
            bench.deliver();
            bench.pass(10_000);
            assert_eq!(holder(&bench), to);
        }
        // No data is transferred for the third move.
        begin_move(&mut bench, away);
        bench.pass(10_000);
        assert_eq!(holder(&bench) == home, keeps_its_copy);
    }
}

#[test]
fn an_empty_disk_at_the_address_of_a_dead_member_holds_none_of_its_copies() {
    for (planted, holds_copies) in [(Planted::NONE, false), (Planted::one(Mutant::KnowByAddress), true)] {
        let mut bench = Bench::of(Options { planted, ..Bench::options() }, 3, |_| "");
        bench.die(3);
        bench.pass(10_000);
        let join = Join { disk_uuid: DiskUuid(77), addr: "n3:1".to_owned(), ..newcomer() };
        bench.tell(Input::Node { conn: ConnId(77), message: NodeToManager::Join(join) });
        bench.pass(10_000);
        let table = bench.manager.table();
        let (&id, _) = table.members.iter().find(|(_, member)| member.disk_uuid == DiskUuid(77)).unwrap();
        let mut slots = table.sectors.iter().flat_map(|sector| &sector.slots);
        assert_eq!(slots.any(|slot| slot.holder() == id), holds_copies);
    }
}
