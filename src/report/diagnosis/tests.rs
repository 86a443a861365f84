//! Findings for made-up surveys.

use super::*;
use crate::ring::{Keyspace, KeyspaceSettings, Member};
use crate::types::{ClusterId, DiskUuid, Epoch, Incarnation, KeyspaceId};
use crate::wire::Vitals;
use crate::wire::client::HintStatus;

/// How the observer sees nodes 1, 2 and so on.
fn status(healths: &[Health]) -> ClusterStatus {
    let row = |(id, &health): (u32, &Health)| NodeStatus {
        node: NodeId(id),
        addr: format!("n{id}:1"),
        zone: String::new(),
        state: MemberState::Normal,
        health,
        sectors: (4, 1),
        incarnation: Incarnation(1),
        vitals: Vitals { epoch: Epoch(1), ..Vitals::default() },
    };
    let nodes = (1..).zip(healths).map(row).collect();
    ClusterStatus { serving: true, n: 2, nodes, ..ClusterStatus::default() }
}

fn survey(seen: &[(u32, &[Health])]) -> Survey {
    let seen: BTreeMap<_, _> = seen.iter().map(|&(id, healths)| (NodeId(id), status(healths))).collect();
    Survey { status: seen.values().next().cloned().unwrap_or_default(), views: seen, ..Survey::default() }
}

fn texts(survey: &Survey) -> Vec<String> {
    diagnose(survey).iter().map(Finding::text).collect()
}

const UP: Health = Health::Up;
const DOWN: Health = Health::Down;

#[test]
fn where_everybody_is_up_to_everybody_there_is_nothing_to_say() {
    assert_eq!(diagnose(&survey(&[(1, &[UP, UP]), (2, &[UP, UP])])), []);
}

#[test]
fn a_node_that_all_find_down_is_down_and_who_differs_is_named() {
    let all = survey(&[(1, &[UP, UP, DOWN]), (2, &[UP, UP, DOWN])]);
    assert_eq!(texts(&all), ["node 3 is down, as seen by nodes 1, 2"]);
    let cut = survey(&[(1, &[UP, UP, Health::CutOff]), (2, &[UP, UP, UP]), (3, &[DOWN, UP, UP])]);
    assert_eq!(
        texts(&cut),
        ["node 1 is down to node 3; up to node 2", "node 3 is cut off to node 1; up to node 2"]
    );
}

#[test]
fn a_node_is_down_even_if_another_has_its_address() {
    let mut survey = survey(&[(1, &[UP, DOWN, UP]), (3, &[UP, DOWN, UP])]);
    survey.replaced.insert(NodeId(2), NodeId(3));
    survey.status.observer = NodeId(1);
    let slots = [1, 2].map(|node| Slot::Settled(NodeId(node))).to_vec();
    let sectors = vec![Sector { conf_epoch: Epoch(1), slots }];
    survey.table = Some(Table { sectors, ..Table::new(ClusterId(1), 2, 1) });
    let expected = [
        "node 2 is down, as seen by nodes 1, 3; node 3 is at its address now",
        "1 sector has fewer than 2 copies on nodes that are up (the fewest: 1)",
        "1 sector has no quorum of owners that are up, as seen by node 1: other nodes stand in, but not \
             for strict reads and writes",
    ];
    assert_eq!(texts(&survey), expected);
    assert!(diagnose(&survey)[0].advice().contains("see 'gtstore help cluster replace'"));
}

#[test]
fn a_strong_keyspace_needs_a_majority_of_its_own_copies() {
    for (n, expected) in [(3, None), (2, Some(Finding::NoMajority { sectors: 1 }))] {
        let slots = [1, 2, 3].map(|node| Slot::Settled(NodeId(node))).to_vec();
        let mut table =
            Table { sectors: vec![Sector { conf_epoch: Epoch(1), slots }], ..Table::new(ClusterId(1), 3, 1) };
        let locks = Keyspace { name: "locks".to_owned(), settings: KeyspaceSettings::majority(n) };
        table.keyspaces.insert(KeyspaceId::FIRST_STRONG, locks);
        let survey = Survey { table: Some(table), ..survey(&[(1, &[UP, DOWN, UP]), (3, &[UP, DOWN, UP])]) };
        assert_eq!(diagnose(&survey).into_iter().find(|finding| finding.kind() == "no_majority"), expected);
    }
}

#[test]
fn where_nothing_can_be_read_or_written_that_is_said_first() {
    // Node 3 alone finds the others down.
    let mut survey = survey(&[(1, &[UP, UP, DOWN]), (3, &[DOWN, DOWN, UP])]);
    let slots = [1, 2, 3].map(|node| Slot::Settled(NodeId(node))).to_vec();
    let sectors = vec![Sector { conf_epoch: Epoch(1), slots }; 4];
    survey.table = Some(Table { sectors, ..Table::new(ClusterId(1), 3, 1) });
    assert!(diagnose(&survey).iter().all(|finding| finding.kind() != "no_quorum"), "{:?}", texts(&survey));
    survey.status = ClusterStatus { observer: NodeId(3), ..survey.views[&NodeId(3)].clone() };
    let expected = "4 sectors have no quorum of owners that are up, as seen by node 3: reads and writes \
                        of their keys are refused";
    assert_eq!(texts(&survey)[0], expected);
    assert_eq!((diagnose(&survey)[0].kind(), diagnose(&survey)[0].count()), ("no_quorum", Some(4)));
}

#[test]
fn a_node_that_is_given_up_is_no_longer_said_to_be_down() {
    let mut survey = survey(&[(1, &[UP, DOWN])]);
    survey.status.nodes[1].state = MemberState::Lost;
    assert_eq!(texts(&survey), ["node 2 is given up as dead: its copies of 4 sectors are being rebuilt"]);
    assert_eq!(diagnose(&survey)[0].kind(), "given_up");
}

#[test]
fn nothing_is_served_before_as_many_have_joined_as_the_table_wants() {
    let mut survey = survey(&[(1, &[UP, UP, UP])]);
    survey.status.serving = false;
    survey.status.nodes[2].state = MemberState::Waiting;
    survey.table = Some(Table { members_min: 5, ..Table::new(ClusterId(1), 2, 1) });
    assert_eq!(texts(&survey)[0], "nothing is served: 2 of the 5 nodes needed have joined");
}

#[test]
fn the_manager_is_an_observer_like_others() {
    let mut survey = survey(&[(1, &[UP, DOWN])]);
    survey.manager = Some(Ok(status(&[UP, DOWN])));
    assert_eq!(texts(&survey), ["node 2 is down, as seen by node 1 and the manager"]);
    survey.manager = Some(Err("refused".to_owned()));
    assert_eq!(texts(&survey)[0], "the manager does not answer (refused)");
}

#[test]
fn sectors_are_counted_by_the_copies_that_are_up() {
    let sector = |nodes: [u32; 2]| Sector {
        conf_epoch: Epoch(1),
        slots: nodes.map(|node| Slot::Settled(NodeId(node))).to_vec(),
    };
    let up = BTreeSet::from([NodeId(1)]);
    let owners = [[1, 2], [2, 3], [1, 3], [3, 1]];
    let all = owners.map(sector);
    let owners = BTreeSet::from([NodeId(2), NodeId(3)]);
    let expected = [Finding::Lost { sectors: 1, owners }, Finding::Short { sectors: 3, n: 2, fewest: 1 }];
    assert_eq!(copies(2, &all, &up), expected);
}

#[test]
fn hints_are_added_up_by_whom_they_are_owed_to() {
    let hint = |owed_to, hints| HintStatus {
        owed_to: NodeId(owed_to),
        hints,
        bytes: 1024 * hints,
        missed: hints + 9,
        delivered: 9,
        dropped: 0,
        lacking: 0,
    };
    let mut survey = survey(&[(1, &[UP, UP]), (2, &[UP, UP])]);
    survey.hints = BTreeMap::from([(NodeId(1), vec![hint(3, 2), hint(4, 0)]), (NodeId(2), vec![hint(3, 1)])]);
    assert_eq!(texts(&survey), ["node 3 is owed 3 writes (3.0 KiB of hints, kept by nodes 1, 2)"]);
    assert!(diagnose(&survey)[0].advice().ends_with("when their node is back."));
}

#[test]
fn a_node_lacks_what_hints_had_no_room_for_until_that_has_been_compared() {
    let hint = |dropped, lacking| HintStatus {
        owed_to: NodeId(3),
        hints: 0,
        bytes: 0,
        missed: dropped,
        delivered: 0,
        dropped,
        lacking,
    };
    let mut survey = survey(&[(1, &[UP, UP]), (2, &[UP, UP])]);
    survey.hints = BTreeMap::from([(NodeId(1), vec![hint(9, 2)]), (NodeId(2), vec![hint(5, 1)])]);
    let text = "node 3 lacks writes for which hints had no room: 3 copies of sectors to compare with its own";
    assert_eq!(texts(&survey), [text]);
    assert_eq!((diagnose(&survey)[0].kind(), diagnose(&survey)[0].count()), ("hints_dropped", Some(3)));
    survey.hints = BTreeMap::from([(NodeId(1), vec![hint(9, 0)]), (NodeId(2), vec![hint(5, 0)])]);
    assert!(texts(&survey).is_empty());
}

#[test]
fn hints_are_promised_to_nobody_who_will_not_get_them() {
    let hint = HintStatus {
        owed_to: NodeId(2),
        hints: 1,
        bytes: 10,
        missed: 1,
        delivered: 0,
        dropped: 0,
        lacking: 0,
    };
    let mut survey = survey(&[(1, &[UP, UP, DOWN]), (2, &[UP, UP, DOWN])]);
    survey.hints.insert(NodeId(1), vec![hint]);
    // Node 3's directory was lost, and its sectors were given to its successor.
    let slots = vec![Slot::Moving { old: NodeId(3), new: NodeId(2), since: Epoch(1) }];
    let sectors = vec![Sector { conf_epoch: Epoch(1), slots }];
    let table = Table { sectors, ..Table::new(ClusterId(1), 1, 1) };
    survey.table = Some(table.clone());
    let advice = |survey: &Survey| diagnose(survey).last().unwrap().advice();
    assert!(advice(&survey).contains("is back or is given up"), "{}", advice(&survey));
    survey.table = None;
    assert!(advice(&survey).ends_with("when their node is back."), "{}", advice(&survey));
    survey.replaced.insert(NodeId(2), NodeId(3));
    assert!(advice(&survey).contains("is back or is given up"), "{}", advice(&survey));

    let (addr, zone, state) = (String::new(), String::new(), MemberState::Lost);
    let given_up = Member { addr, disk_uuid: DiskUuid(2), zone, weight: 100, state };
    survey.table.insert(table).members.insert(NodeId(2), given_up);
    assert!(advice(&survey).contains("go to the other owners"), "{}", advice(&survey));
}

#[test]
fn a_node_that_refuses_what_it_cannot_do_says_so_itself() {
    let mut survey = survey(&[(1, &[UP, UP]), (2, &[UP, UP])]);
    survey.views.get_mut(&NodeId(2)).unwrap().nodes[1].vitals.refused = 1200;
    assert_eq!(texts(&survey), ["node 2 cannot keep up: it has just refused 1200 requests"]);
    assert_eq!((diagnose(&survey)[0].kind(), diagnose(&survey)[0].count()), ("overloaded", Some(1200)));
    survey.views.remove(&NodeId(2));
    survey.views.get_mut(&NodeId(1)).unwrap().nodes[1].health = DOWN;
    survey.status.nodes[1].vitals.refused = 1200;
    assert_eq!(texts(&survey), ["node 2 is down, as seen by node 1"]);
}

#[test]
fn a_disk_without_room_is_told_as_its_node_finds_it_and_explains_what_is_owed_to_it() {
    let mut survey = survey(&[(1, &[UP, UP, DOWN]), (2, &[UP, UP, DOWN])]);
    survey.views.get_mut(&NodeId(2)).unwrap().nodes[1].vitals.room = Room::Low;
    let hint = HintStatus {
        owed_to: NodeId(2),
        hints: 1,
        bytes: 10,
        missed: 1,
        delivered: 0,
        dropped: 0,
        lacking: 0,
    };
    survey.hints.insert(NodeId(1), vec![hint]);
    // The disk state of a node that is down is stale.
    survey.status.nodes[2].vitals.room = Room::Full;
    let expected = [
        "node 3 is down, as seen by nodes 1, 2",
        "node 2 refuses puts: less is free on its disk than its reserve",
        "node 2 is owed 1 write (10 B of hints, kept by node 1)",
    ];
    assert_eq!(texts(&survey), expected);
    assert!(diagnose(&survey)[2].advice().ends_with("once it has room."));
}

#[test]
fn a_single_status_gets_the_advice_of_a_survey() {
    let survey = survey(&[(1, &[UP, DOWN])]);
    let seen_by_1 = ClusterStatus { observer: NodeId(1), ..survey.status.clone() };
    let findings = diagnose_status(&seen_by_1, None);
    assert_eq!(findings, diagnose(&survey));
    assert!(
        findings[0].advice().contains("If the process exists"),
        "a node that is down need not have exited"
    );

    let findings = diagnose_status(&status(&[Health::Suspected, Health::CutOff]), None);
    assert_eq!(findings.iter().map(Finding::node).collect::<Vec<_>>(), [Some(NodeId(2))]);
    assert!(findings[0].advice().contains("the network between them"));
}

#[test]
fn a_manager_that_is_cut_off_is_one_finding_and_no_lack_of_quorum() {
    let slots = [1, 2, 3].map(|node| Slot::Settled(NodeId(node))).to_vec();
    let mut table =
        Table { sectors: vec![Sector { conf_epoch: Epoch(1), slots }], ..Table::new(ClusterId(1), 3, 1) };
    let locks = Keyspace { name: "locks".to_owned(), settings: KeyspaceSettings::majority(3) };
    table.keyspaces.insert(KeyspaceId::FIRST_STRONG, locks);
    let through_manager = |seen: &[(u32, &[Health])]| Survey {
        status: status(&[DOWN; 3]),
        manager: Some(Ok(status(&[DOWN; 3]))),
        table: Some(table.clone()),
        ..survey(seen)
    };
    let kinds = |seen| diagnose(&through_manager(seen)).iter().map(Finding::kind).collect::<Vec<_>>();
    assert_eq!(kinds(&[(1, &[UP; 3]), (2, &[UP; 3]), (3, &[UP; 3])]), ["manager_cut_off"]);
    assert_eq!(kinds(&[(1, &[UP, UP, DOWN]), (2, &[UP, UP, DOWN])]), ["manager_cut_off", "node", "short"]);
    assert_eq!(kinds(&[(1, &[UP, DOWN, DOWN])])[..3], ["no_quorum", "no_majority", "manager_cut_off"]);
    assert!(!kinds(&[]).contains(&"manager_cut_off"), "all nodes are down");
}

#[test]
fn nodes_that_are_too_far_apart_are_named_with_their_round_trip() {
    let mut survey = survey(&[(1, &[UP, UP]), (2, &[UP, UP])]);
    let report = SelfReport { too_far: vec![(NodeId(2), 410)], ..SelfReport::default() };
    survey.reports.insert(NodeId(1), Ok(report));
    let expected = "node 1 is too far from node 2: a round trip takes 410 ms, and up to 300 ms are served";
    assert_eq!(texts(&survey), [expected]);
}

#[test]
fn a_wrong_clock_is_named_with_its_error() {
    let mut survey = survey(&[(1, &[UP, UP]), (2, &[UP, UP])]);
    for (node, offset_ms) in [(1, 900), (2, -10_799_998)] {
        let (clock_offset_ms, manager_clock_offset_ms) = (Some(offset_ms), Some(90_000));
        let report = SelfReport { clock_offset_ms, manager_clock_offset_ms, ..SelfReport::default() };
        survey.reports.insert(NodeId(node), Ok(report));
    }
    let expected = [
        "the clock of node 2 is 3 h behind the median of the cluster's clocks",
        "the clock of the manager is 1 min 30 s ahead of the median of the cluster's clocks",
    ];
    assert_eq!(texts(&survey), expected);
}
