//! Tests of the readiness of node 1 in made-up situations.

use super::*;
use gtstore_protocol::ring::{MemberState, Sector, Slot};
use gtstore_protocol::types::{ClusterId, Epoch, Incarnation};
use gtstore_protocol::wire::Vitals;
use gtstore_protocol::wire::client::NodeStatus;

const UP: Health = Health::Up;
const DOWN: Health = Health::Down;

/// The cluster status of `observer`, in which nodes 1, 2 and so on have these healths.
fn status(observer: u32, healths: &[Health]) -> ClusterStatus {
    let row = |(id, &health): (u32, &Health)| NodeStatus {
        node: NodeId(id),
        addr: String::new(),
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
