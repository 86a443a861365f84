//! Tests of the readiness of nodes and managers in made-up situations.

use super::*;
use gtstore_protocol::memory::{MemoryFigures, Pressure};
use gtstore_protocol::ring::Sector;
use gtstore_protocol::types::{ClusterId, DiskUuid, Epoch, Incarnation, KeyspaceId, SectorId};
use gtstore_protocol::wire::Vitals;
use gtstore_protocol::wire::group::{ManagerView, State};

const UP: Health = Health::Up;
const DOWN: Health = Health::Down;

/// The cluster status of `observer`, in which nodes 1, 2 and so on have these healths.
fn status(observer: u32, healths: &[Health]) -> ClusterStatus {
    let row = |(id, &health): (u32, &Health)| NodeStatus {
        node: NodeId(id),
        addr: format!("n{id}:7401"),
        zone: String::new(),
        state: MemberState::Normal,
        health,
        sectors: (1, 1),
        incarnation: Incarnation(1),
        vitals: Vitals::default(),
    };
    let nodes = (1..).zip(healths).map(row).collect();
    ClusterStatus { observer: NodeId(observer), serving: true, n: 3, nodes, ..ClusterStatus::default() }
}

/// Nodes 1, 2 and 3 own the one sector.
fn facts(healths: &[Health], awaited: &[u32]) -> Facts {
    let slots = [1, 2, 3].map(|node| Slot::Settled(NodeId(node))).to_vec();
    let sectors = vec![Sector { conf_epoch: Epoch(1), slots }];
    Facts {
        status: status(1, healths),
        table: Some(Table { sectors, ..Table::new(ClusterId(1), 3, 1) }),
        report: Some(SelfReport {
            awaited: awaited.iter().copied().map(NodeId).collect(),
            ..Default::default()
        }),
        manager: None,
        group: None,
    }
}

fn with_manager(healths: &[Health], facts: Facts) -> Facts {
    assert!(Readiness::default().needs_manager(&facts));
    Facts { manager: Some(status(0, healths)), ..facts }
}

/// Whether a node is ready in each of these successive checks, which are made `age_ms` after its start.
fn are_ready<const N: usize>(age_ms: u64, looks: [Facts; N]) -> [bool; N] {
    let mut readiness = Readiness::default();
    let now = readiness.start(Instant(1)).after_ms(age_ms);
    looks.map(|facts| readiness.judge(&facts, now).reasons.is_empty())
}

#[test]
fn a_node_waits_for_its_own_recovery_and_not_for_that_of_others() {
    let looks =
        [facts(&[UP; 3], &[2, 3]), facts(&[UP; 3], &[3]), facts(&[UP; 3], &[]), facts(&[UP; 3], &[2])];
    assert_eq!(are_ready(0, looks), [false, false, true, true]);
}

#[test]
fn a_node_that_does_not_vote_yet_or_is_stopping_is_not_ready() {
    let with = |report| Facts { report: Some(report), ..facts(&[UP; 3], &[]) };
    let learning = with(SelfReport { learners: 1, ..Default::default() });
    let stopping = with(SelfReport { is_stopping: true, ..Default::default() });
    assert_eq!(are_ready(0, [learning, facts(&[UP; 3], &[]), stopping]), [false, true, false]);
}

#[test]
fn a_dead_owner_is_not_awaited_but_one_that_others_hear_is() {
    let silent = || facts(&[UP, UP, DOWN], &[3]);
    assert_eq!(are_ready(0, [silent()]), [true], "the manager is down, too");
    assert_eq!(are_ready(0, [with_manager(&[UP, UP, DOWN], silent())]), [true]);
    assert_eq!(are_ready(0, [with_manager(&[UP; 3], silent())]), [false]);
    assert_eq!(are_ready(0, [facts(&[UP, UP, Health::CutOff], &[3])]), [false]);
}

#[test]
fn a_node_with_nothing_to_compare_still_waits_to_reach_the_owners_that_others_hear() {
    assert_eq!(are_ready(0, [facts(&[UP, UP, Health::CutOff], &[])]), [false]);
    assert_eq!(are_ready(0, [with_manager(&[UP; 3], facts(&[UP, UP, DOWN], &[]))]), [false]);
}

#[test]
fn a_node_stays_ready_while_fallbacks_make_up_a_quorum() {
    let looks = [[UP; 4], [UP, DOWN, DOWN, UP], [UP, DOWN, DOWN, DOWN], [UP; 4]].map(|all| facts(&all, &[]));
    assert_eq!(are_ready(0, looks), [true, true, false, true]);
}

#[test]
fn the_first_node_of_an_ordered_start_is_ready_if_the_manager_hears_no_other() {
    let alone = || facts(&[UP, DOWN, DOWN], &[2, 3]);
    let first = || with_manager(&[UP, DOWN, DOWN], alone());
    assert_eq!(are_ready(READY_ALONE_AFTER_MS - 1, [first()]), [false]);
    let looks = [alone(), with_manager(&[UP; 3], alone()), with_manager(&[DOWN; 3], alone()), first()];
    assert_eq!(are_ready(READY_ALONE_AFTER_MS, looks), [false, false, false, true]);
    assert_eq!(are_ready(READY_ALONE_AFTER_MS, [facts(&[UP; 3], &[]), first()]), [true, false]);
}

/// The facts of node `observer`, while node 3 is down and in `state`. Its slot is as given, and node 4 is joining.
fn after_a_loss(observer: u32, state: MemberState, slot: Slot) -> Facts {
    let mut facts = Facts { status: status(observer, &[UP, UP, DOWN, UP]), ..facts(&[], &[]) };
    facts.status.nodes[2].state = state;
    facts.status.nodes[3].state = MemberState::Joining;
    for row in &mut facts.status.nodes[2..] {
        row.sectors.0 = u16::from(slot.holder() == row.node);
    }
    facts.table.as_mut().unwrap().sectors[0].slots[2] = slot;
    facts
}

fn moving_to(new: u32) -> Slot {
    Slot::Moving { old: NodeId(3), new: NodeId(new), since: Epoch(1) }
}

#[test]
fn a_node_at_a_dead_members_address_is_ready_only_once_the_copies_are_rebuilt() {
    let at_its_address = |observer| {
        [
            (MemberState::Normal, Slot::Settled(NodeId(3))),
            (MemberState::Lost, moving_to(1)),
            (MemberState::Lost, moving_to(4)),
            (MemberState::Lost, Slot::Settled(NodeId(4))),
        ]
        .map(|(state, slot)| {
            let mut facts = after_a_loss(observer, state, slot);
            facts.status.nodes[3].addr = facts.status.nodes[2].addr.clone();
            facts
        })
    };
    assert_eq!(are_ready(0, at_its_address(4)), [false, false, false, true]);
    assert_eq!(are_ready(0, at_its_address(1)), [true; 4], "the others stay in the load balancer");
}

#[test]
fn a_node_that_was_ready_while_it_waited_is_not_while_it_replaces_another() {
    let mut learning = after_a_loss(4, MemberState::Lost, Slot::Settled(NodeId(4)));
    learning.report = Some(SelfReport { learners: 1, ..Default::default() });
    let looks = [
        after_a_loss(4, MemberState::Normal, Slot::Settled(NodeId(3))),
        after_a_loss(4, MemberState::Lost, moving_to(4)),
        learning,
        after_a_loss(4, MemberState::Lost, Slot::Settled(NodeId(4))),
    ];
    assert_eq!(are_ready(0, looks), [true, false, false, true]);
}

#[test]
fn an_ordinary_join_and_a_members_share_of_a_rebuild_leave_a_node_ready() {
    assert_eq!(are_ready(0, [after_a_loss(4, MemberState::Normal, moving_to(4))]), [true]);
    assert_eq!(are_ready(0, [after_a_loss(1, MemberState::Lost, moving_to(1))]), [true]);
}

#[test]
fn a_ready_node_notes_that_another_is_down() {
    let note = |healths: &[Health]| Readiness::default().judge(&facts(healths, &[]), Instant(1)).note;
    assert_eq!(note(&[UP; 3]), None);
    assert_eq!(note(&[UP, UP, DOWN]).unwrap(), "the copies of node 3 are missing, so stop no other node");
}

#[test]
fn a_starting_node_waits_for_a_repair_that_the_others_can_make() {
    let damaged = |healths: &[Health], elsewhere| {
        let mut facts = facts(healths, &[]);
        facts.report.as_mut().unwrap().condition.withheld =
            [(KeyspaceId(0), SectorId(0))].into_iter().collect();
        facts.status.nodes[0].vitals.damaged = 1;
        facts.status.nodes[1].vitals.damaged = elsewhere;
        facts
    };
    let looks = [damaged(&[UP; 3], 0), facts(&[UP; 3], &[]), damaged(&[UP; 3], 0)];
    assert_eq!(are_ready(0, looks), [false, true, true]);
    assert_eq!(are_ready(0, [damaged(&[UP; 3], 1)]), [true]);
    assert_eq!(are_ready(0, [damaged(&[UP, UP, DOWN], 0)]), [true]);
}

/// The nodes that hold up a drain, given those that are out of disk space and out of memory. All are ready.
fn holding_up_a_drain(healths: &[Health], no_disk: &[u32], no_memory: &[u32]) -> Vec<u32> {
    let report = |node: u32| {
        let memory = MemoryFigures { pressure: Pressure::Short, ..MemoryFigures::default() };
        Some(SelfReport { memory: no_memory.contains(&node).then_some(memory), ..Default::default() })
    };
    let holds_up = |&node: &u32| {
        let mut facts = Facts { status: status(node, healths), report: report(node), ..facts(&[], &[]) };
        no_disk.iter().for_each(|&full| facts.status.nodes[full as usize - 1].vitals.room = Room::Low);
        let verdict = Readiness::default().judge(&facts, Instant(1));
        assert!(verdict.reasons.is_empty(), "{verdict:?}");
        let Some(earlier) = facts.earlier_owners() else { return false };
        let reports: Vec<_> = (1..).take(earlier.len()).map(report).collect();
        !verdict.for_drain(&reports).reasons.is_empty()
    };
    (1..).zip(healths).filter(|it| *it.1 == UP).map(|it| it.0).filter(holds_up).collect()
}

#[test]
fn of_the_nodes_that_refuse_puts_only_the_first_holds_up_a_drain_and_none_beside_a_dead_node() {
    assert_eq!(holding_up_a_drain(&[UP; 3], &[], &[]), [0; 0]);
    assert_eq!(holding_up_a_drain(&[UP; 3], &[2], &[]), [2]);
    assert_eq!(holding_up_a_drain(&[UP; 3], &[], &[3]), [3]);
    assert_eq!(holding_up_a_drain(&[UP; 3], &[3], &[2]), [2]);
    assert_eq!(holding_up_a_drain(&[UP; 3], &[1, 2, 3], &[]), [1]);
    assert_eq!(holding_up_a_drain(&[UP; 3], &[], &[1, 2, 3]), [1]);
    assert_eq!(holding_up_a_drain(&[UP, UP, DOWN], &[1], &[2]), [0; 0]);
    assert_eq!(Verdict::default().for_drain(&[None]), Verdict::default(), "an earlier node is silent");
}

/// The facts of manager 1, whose nodes are up. Managers 1, 2 and so on have these states.
fn of_manager(states: &[State]) -> Facts {
    let view =
        |(id, &state)| ManagerView { addr: String::new(), id: DiskUuid(id), state, why: String::new() };
    let managers = (1..).zip(states).map(view).collect();
    let group = GroupView { observer: DiskUuid(1), managers, ..GroupView::default() };
    Facts { status: status(0, &[UP; 3]), report: None, group: Some(group), ..facts(&[], &[]) }
}

#[test]
fn a_manager_is_ready_once_it_votes_and_stays_so_through_a_takeover() {
    use State::{Acting, Down, Joining, Standby};
    let looks = [
        of_manager(&[]),
        of_manager(&[Joining, Acting, Standby]),
        of_manager(&[Standby, Down, Down]),
        of_manager(&[Standby, Acting, Standby]),
        of_manager(&[Standby, Down, Standby]),
        of_manager(&[Down, Acting, Standby]),
    ];
    assert_eq!(are_ready(0, looks), [false, false, false, true, true, false]);
}

#[test]
fn a_manager_with_a_new_directory_is_not_ready_before_the_group_names_it() {
    let mut facts = of_manager(&[State::Joining, State::Acting, State::Standby]);
    facts.group.as_mut().unwrap().observer = DiskUuid(4);
    assert_eq!(are_ready(0, [facts]), [false]);
}
