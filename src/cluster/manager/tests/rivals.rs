//! Which of several processes with one data directory is admitted.

use super::*;

/// A manager whose disk is slow, and its clock.
struct SlowManager {
    manager: Manager,
    now_ms: u64,
}

impl SlowManager {
    fn new() -> Self {
        Self { manager: Manager::open(&mut SimDisk::default(), options()).unwrap(), now_ms: 0 }
    }

    fn tell(&mut self, input: Input) -> Vec<Output> {
        let now = Now { mono: Instant(self.now_ms * 1000), wall: WallMs(self.now_ms) };
        let mut out = Vec::new();
        self.manager.handle(now, input, &mut out);
        self.manager.check_invariants().unwrap();
        out
    }

    fn say(&mut self, conn: u64, message: NodeToManager) -> Vec<(u64, ManagerToNode)> {
        told(self.tell(Input::Node { conn: ConnId(conn), message }))
    }

    /// A process with the directory of [`newcomer`] joins. `life` is both its incarnation and its connection id.
    fn join(&mut self, life: u32) -> Vec<(u64, ManagerToNode)> {
        let join = Join { incarnation: Incarnation(life), addr: format!("node{life}"), ..newcomer() };
        self.say(life.into(), NodeToManager::Join(join))
    }

    fn pass(&mut self, ms: u64) -> Vec<(u64, ManagerToNode)> {
        self.now_ms += ms;
        told(self.tell(Input::Tick))
    }

    /// Completes the outstanding write of the table.
    fn sync(&mut self) -> Vec<(u64, ManagerToNode)> {
        let Some(ticket) = self.manager.storing else { return Vec::new() };
        told(self.tell(Input::Disk(DiskEvent::Synced(ticket))))
    }
}

/// Sorts by connection with `Contested` last, since it may overtake messages that wait for the disk.
fn sorted(mut said: Vec<(u64, ManagerToNode)>) -> Vec<(u64, ManagerToNode)> {
    said.sort_by_key(|told| (told.0, matches!(told.1, ManagerToNode::Contested { .. })));
    said
}

/// The messages to nodes, without tables.
fn told(out: Vec<Output>) -> Vec<(u64, ManagerToNode)> {
    let of = |output| match output {
        Output::Node { message: ManagerToNode::Table(_) | ManagerToNode::Changes(_), .. } => None,
        Output::Node { conn, message } => Some((conn.0, message)),
        _ => None,
    };
    out.into_iter().filter_map(of).collect()
}

fn joined() -> ManagerToNode {
    ManagerToNode::Joined { node: NodeId(1), cluster_id: ClusterId(7) }
}

fn contested(life: u32) -> ManagerToNode {
    ManagerToNode::Contested { rival: Incarnation(life) }
}

fn taken(life: u32) -> ManagerToNode {
    ManagerToNode::Taken { first: format!("node{life}"), life: Incarnation(life) }
}

#[test]
fn a_copy_of_a_directory_that_had_no_number_yet_is_turned_away_while_the_first_answers() {
    // Three cases: the first process is a member, its table is being stored, or its join is still queued.
    for passed in 0..3 {
        let mut slow = SlowManager::new();
        if passed == 2 {
            let other = Join { disk_uuid: DiskUuid(9), ..newcomer() };
            slow.say(9, NodeToManager::Join(other));
        }
        let mut said = slow.join(11);
        if passed == 0 {
            said.extend(slow.sync());
            slow.pass(EPOCH_GAP_MS);
        }
        said.extend(slow.join(12));
        for _ in 0..4 {
            said.extend(slow.sync());
            said.extend(slow.pass(EPOCH_GAP_MS));
        }
        said.retain(|told| told.0 != 9);
        let node = NodeId(if passed == 2 { 2 } else { 1 });
        let joined = ManagerToNode::Joined { node, cluster_id: ClusterId(7) };
        assert_eq!(sorted(said), [(11, joined), (11, contested(12))], "{passed}");
        let said = slow.say(11, NodeToManager::Here { rival: Incarnation(12) });
        assert_eq!(said, [(12, taken(11))], "{passed}");
    }
}

#[test]
fn of_several_copies_one_is_let_in_when_the_first_is_gone() {
    let mut slow = SlowManager::new();
    assert_eq!(slow.join(11), []);
    assert_eq!(slow.sync(), [(11, joined())]);
    assert_eq!(slow.join(12), [(11, contested(12))]);
    assert_eq!(slow.join(13), [(11, contested(13))]);
    slow.tell(Input::Gone { conn: ConnId(11) });
    let mut said = slow.pass(EPOCH_GAP_MS);
    said.extend(slow.sync());
    assert_eq!(sorted(said), [(12, joined()), (12, contested(13))]);
    assert_eq!(slow.say(12, NodeToManager::Here { rival: Incarnation(13) }), [(13, taken(12))]);
}

#[test]
fn a_process_that_answers_keeps_its_place_though_it_could_not_be_heard_before() {
    // Three cases: a slow table write, or a manager stall before or after it sends `Contested`.
    for (storing_ms, still_ms, still_after_ms) in [(5000, 0, 0), (0, 5000, 0), (0, 0, 5000)] {
        let mut slow = SlowManager::new();
        slow.join(11);
        (0..storing_ms / 100).for_each(|_| assert_eq!(slow.pass(100), []));
        slow.now_ms += still_ms;
        let mut said = slow.join(12);
        slow.now_ms += still_after_ms;
        said.extend(slow.pass(0));
        assert_eq!(said, [(11, contested(12))]);
        assert_eq!(slow.say(11, NodeToManager::Here { rival: Incarnation(12) }), [(12, taken(11))]);
    }
}

#[test]
fn one_that_is_silent_is_told_so_once_another_has_its_place() {
    let mut slow = SlowManager::new();
    slow.join(11);
    slow.sync();
    assert_eq!(slow.join(12), [(11, contested(12))]);
    let mut said = Vec::new();
    for _ in 0..REPORT_STALE_MS / 100 {
        assert_eq!(said, [], "it may answer yet");
        said.extend(slow.pass(100));
        said.extend(slow.sync());
    }
    let [(11, ManagerToNode::Rejected { text }), (12, ManagerToNode::Joined { .. })] = &sorted(said)[..]
    else {
        panic!("nobody, or somebody else, is let in")
    };
    assert!(text.contains("it was silent") && text.contains("node12"), "{text}");
}

#[test]
fn a_process_is_told_that_its_place_is_taken_though_the_table_of_that_moment_is_dropped() {
    let mut slow = SlowManager::new();
    slow.join(11);
    slow.sync();
    slow.join(12);
    // Make validation fail for the table that admits the second process and assigns the sector.
    slow.manager.table.sectors[0].conf_epoch = Epoch(99);
    slow.manager.plan_at = Some(Instant(REPORT_STALE_MS * 1000));
    for _ in 0..REPORT_STALE_MS / 100 {
        assert_eq!(slow.pass(100), []);
    }
    assert!(slow.manager.storing.is_none(), "it was dropped");
    let mut said = slow.pass(EPOCH_GAP_MS);
    said.extend(slow.sync());
    let said = sorted(said);
    assert!(
        matches!(said[..], [(11, ManagerToNode::Rejected { .. }), (12, ManagerToNode::Joined { .. })]),
        "{said:?}"
    );
}

#[test]
fn a_new_node_gets_the_address_of_a_member_only_if_that_one_is_silent() {
    for is_alive in [true, false] {
        let mut slow = SlowManager::new();
        slow.join(1);
        // A second node joins with the same address before the first node's admission is even stored.
        let second = Join {
            disk_uuid: DiskUuid(77),
            incarnation: Incarnation(2),
            addr: "node1".to_owned(),
            ..newcomer()
        };
        let mut said = slow.say(2, NodeToManager::Join(second));
        said.extend(slow.sync());
        assert!(said.contains(&(1, ManagerToNode::Contested { rival: Incarnation(2) })), "{said:?}");
        if is_alive {
            let said = slow.say(1, NodeToManager::Here { rival: Incarnation(2) });
            assert!(
                matches!(&said[..], [(2, ManagerToNode::Rejected { text })] if text.contains("--advertise"))
            );
        }
        for _ in 0..10 {
            slow.pass(1000);
            slow.sync();
        }
        assert_eq!(slow.manager.table().members.len(), if is_alive { 1 } else { 2 });
    }
}
