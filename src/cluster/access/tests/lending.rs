//! Tests of a node that hears no manager: which list it borrows, and when it trusts its stored one.

use super::proof;
use crate::copy::NodeCopy;
use crate::limits::ACCESS_IN_TOUCH_MS;
use crate::sync::{Asking, ToManager, ToNode};
use crate::{AccessList, Exposure, Mode, NodeInput, Output, Version};
use gtstore_protocol::limits::access::ACCESS_ROLL_CALL_MS;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::types::{ClusterId, ConnId, Instant};
use std::sync::Arc;

const CLUSTER: ClusterId = ClusterId(7);
const START: Instant = Instant(0);
const MANAGER: ConnId = ConnId(1);

fn list(number: u64, mode: Mode) -> Arc<AccessList> {
    let first = AccessList::first(CLUSTER, mode, 1);
    Arc::new(AccessList { version: Version { number, ..first.version }, ..first })
}

fn started(mode: Mode, planted: Planted) -> NodeCopy {
    NodeCopy::open(Some(AccessList::clone(&list(1, mode))), true, Exposure::default(), planted).unwrap()
}

fn join(copy: &mut NodeCopy, now: Instant) -> Vec<Output> {
    copy.handle(now, NodeInput::Linked { conn: MANAGER, cluster_id: CLUSTER, proof: Some(proof(true)) });
    copy.handle(now, NodeInput::Joined)
}

/// A peer offers a list. Returns the number of the list that is in force afterwards.
fn offer(copy: &mut NodeCopy, now: Instant, number: u64) -> u64 {
    copy.handle(now, NodeInput::Lent(list(number, Mode::CLOSED)));
    copy.list().version.number
}

#[test]
fn a_restarted_node_lets_no_user_in_before_it_could_have_heard_of_a_revocation() {
    assert!(!started(Mode::CLOSED, Planted::one(Mutant::TrustStoredList)).admitting().is_awaited());
    let (mut joining, mut alone) =
        (started(Mode::CLOSED, Planted::NONE), started(Mode::CLOSED, Planted::NONE));
    assert!(joining.admitting().is_awaited());
    assert_eq!(join(&mut joining, START), [Output::InForce]);
    let ends = [0, ACCESS_ROLL_CALL_MS - 1, ACCESS_ROLL_CALL_MS]
        .map(|ms| alone.end_doubt_when_due(START.after_ms(ms)));
    assert_eq!(ends, [None, None, Some(Output::InForce)]);
    assert!(!joining.admitting().is_awaited() && !alone.admitting().is_awaited());
}

#[test]
fn only_a_node_of_a_secure_cluster_that_hears_no_manager_borrows_and_only_a_newer_list() {
    let (mut copy, silent) = (started(Mode::CLOSED, Planted::NONE), START.after_ms(ACCESS_IN_TOUCH_MS));
    join(&mut copy, START);
    assert_eq!(
        [offer(&mut copy, START, 3), offer(&mut copy, silent, 3), offer(&mut copy, silent, 2)],
        [1, 3, 3]
    );
    assert_eq!(offer(&mut started(Mode::Mixed, Planted::NONE), silent, 3), 1);
}

#[test]
fn a_borrowed_list_is_passed_to_nobody_and_gives_way_to_the_managers() {
    let (mut copy, later) = (started(Mode::CLOSED, Planted::NONE), START.after_ms(ACCESS_IN_TOUCH_MS));
    join(&mut copy, START);
    assert_eq!(offer(&mut copy, later, 9), 9);
    let first = list(1, Mode::CLOSED);
    assert_eq!(copy.lend(Asking { current: first.version, stored: first.version }), None);
    let fetched = copy.handle(later, NodeInput::Manager { conn: MANAGER, message: ToNode::Fetch });
    assert_eq!(fetched, [Output::Manager { conn: MANAGER, message: ToManager::List(first) }]);

    // These two messages have waited on the link since before the peer's reply.
    copy.handle(later, NodeInput::Manager { conn: MANAGER, message: ToNode::List(list(2, Mode::CLOSED)) });
    copy.handle(later, NodeInput::Answered { asked: START });
    assert_eq!(copy.list().version.number, 9);
    copy.handle(later.after_ms(2), NodeInput::Answered { asked: later.after_ms(1) });
    assert_eq!(copy.list().version.number, 2);

    let restart = later.after_ms(2 * ACCESS_IN_TOUCH_MS);
    assert_eq!(offer(&mut copy, restart, 3), 3);
    join(&mut copy, restart.after_ms(1));
    assert_eq!(copy.list().version.number, 3, "a manager that has lost its list overrules nothing");
}
