//! Tests that `Node::check_invariants` passes on a violation that one of the node's parts finds. The check of each part
//! is tested in that part's file.

use super::*;

#[test]
fn a_learner_in_an_eventual_keyspace_breaks_an_invariant() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    assert_eq!(stage.node.check_invariants(), Ok(()));
    stage.node.env.replica.voter.learning.insert((KeyspaceId(0), SectorId(0)));
    assert!(stage.node.check_invariants().unwrap_err().ends_with("which is not strong"));
}
