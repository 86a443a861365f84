//! Tests of how a node's process stops when the node leaves the cluster.

use super::*;

#[test]
fn a_node_that_waits_to_join_leaves_before_it_stops_if_it_is_to() {
    let mut table = table(1, settled(&[2, 3, 4]));
    table.members.get_mut(&NodeId(1)).unwrap().state = MemberState::Waiting;
    let options = Options { leave_on_stop: true, ..options("node1") };
    let mut stage = Stage::opened(SimDisk::default(), &table, options);
    stage.tell(Input::ManagerUp);
    stage.tell(Input::Stop);
    assert!(stage.out.contains(&Output::Manager(NodeToManager::Leave)), "{:?}", stage.out);
    assert!(!stage.node.is_stopping());
}

#[test]
fn a_node_that_has_left_stops_without_an_error_when_the_next_manager_rejects_it() {
    for (state, has_left) in [(MemberState::Left, true), (MemberState::Leaving, false)] {
        let mut table = table(1, settled(&[2, 3, 4]));
        table.members.get_mut(&NodeId(1)).unwrap().state = state;
        let mut stage = Stage::with(&table);
        stage.sync();
        stage.tell(Input::ManagerUp);
        stage.node.report();
        stage.tell(Input::Manager(ManagerToNode::Rejected { text: String::new() }));
        let has_failed = stage.out.iter().any(|output| matches!(output, Output::Fatal(_)));
        assert_eq!((stage.node.is_stopping(), has_failed), (has_left, !has_left));
    }
}
